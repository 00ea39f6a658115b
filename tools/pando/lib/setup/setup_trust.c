#include "tools/pando/lib/setup/setup_trust.h"

#include <stdcountof.h>

#include "schema/runtime/rt_auto.h"
#include "tools/pando/lib/setup/host_conf.h"

static const struct {
	const char *key, *crl_key;
} stores[] = {
	{ "ssl.caFile", "ssl.crlFile" },
	{ "ssl.trustStore.location", "ssl.crlFile" },
	{ "ssl.quorum.caFile", "ssl.quorum.crlFile" },
	{ "ssl.quorum.trustStore.location", "ssl.quorum.crlFile" },
};
enum { STORES = countof(stores) };

bool setup_trust_is_in(struct rt_slice settings)
{
	for (int i = 0; i < STORES; i++)
		if (conf_text_is(settings, stores[i].key, SETUP_ETC SETUP_TRUST))
			return true;
	return false;
}

/* Returns whether that has changed anything. */
static bool move_in(struct rt_buf *settings)
{
	bool moved = false;
	for (int i = 0; i < STORES; i++)
		if (conf_text_is(rt_buf_view(settings), stores[i].key, SETUP_ETC "ca.crt")) {
			conf_text_set(settings, stores[i].key, SETUP_ETC SETUP_TRUST);
			moved = true;
		}
	return moved;
}

int setup_trust_move_settings(struct setup_dir *dir, const struct crl_file *revoked)
{
	bool could_revoke = setup_dir_has(dir, NULL, "ca.key");
	for (int i = 0; i < dir->conf.count; i++)
		could_revoke &= !host_conf_is_as_found(dir, &dir->conf.hosts[i]);
	if (!setup_dir_has(dir, NULL, "ca.crt") || (!could_revoke && !crl_file_has_own(revoked)))
		return OK;
	(void)move_in(&dir->conf.text);
	int r = OK;
	for (int i = 0; r == OK && i < dir->conf.count; i++) {
		AUTO(rt_buf_done) struct rt_buf own = { .max = SIZE_MAX };
		r = host_conf_own(dir, &dir->conf.hosts[i], &own);
		if (r == OK && move_in(&own))
			r = host_conf_put(dir, &dir->conf.hosts[i], rt_buf_view(&own));
	}
	return r;
}

static bool is_used_by(const struct setup_dir *dir, const struct setup_host *host)
{
	for (int i = 0; i < STORES; i++)
		if (strcmp(host_conf_get(dir, host, stores[i].key).text, SETUP_ETC SETUP_TRUST) ==
			0)
			return true;
	return false;
}

int setup_trust_write(
	struct setup_dir *dir, const struct setup_host *host, const struct crl_file *revoked)
{
	bool has_store = is_used_by(dir, host);
	if (!has_store && !setup_dir_shares(dir, host, "ca.crt"))
		return OK;
	AUTO(tls_file_done) struct tls_file file = { 0 };
	AUTO(rt_buf_done) struct rt_buf store = { .max = SIZE_MAX };
	int r = setup_dir_load(dir, setup_path_of(dir, NULL, "ca.crt").text, &file);
	struct rt_slice cas = rt_slice_of(file.bytes, file.len);
	if (r == OK && has_store) {
		conf_text_append(&store, cas);
		r = crl_file_print(revoked, false, &store)
			    ?: setup_dir_put(dir, host, SETUP_TRUST, rt_buf_view(&store), 0600);
	}
	if (r == OK)
		r = setup_dir_put(dir, host, "ca.crt", cas, 0600);
	return r;
}

int setup_trust_check_revocable(const struct setup_dir *dir)
{
	for (int i = 0; i < STORES * dir->conf.count; i++) {
		const struct setup_host *host = &dir->conf.hosts[i / STORES];
		const char *crl_key = stores[i % STORES].crl_key;
		struct conf_value store = host_conf_get(dir, host, stores[i % STORES].key);
		if (store.is_set && strcmp(store.text, SETUP_ETC "ca.crt") != 0 &&
			strcmp(store.text, SETUP_ETC SETUP_TRUST) != 0 &&
			strcmp(host_conf_get(dir, host, crl_key).text, SETUP_ETC "crl.pem") != 0)
			return app_fail(dir->app, FAILED,
				"%s would not read the revocation list, so nothing was revoked; add "
				"%s=" SETUP_ETC "crl.pem to ensemble.conf, and run this again",
				host->name, crl_key);
	}
	return OK;
}
