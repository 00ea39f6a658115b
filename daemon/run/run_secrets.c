#include "daemon/run/run_secrets.h"

#include "common/pki/secret.h"
#include "daemon/core/state/view.h"
#include "daemon/front/port/port_conn.h"
#include "daemon/net/auth/auth_digest.h"
#include "daemon/run/run_int.h"
#include "schema/runtime/rt_auto.h"

int secrets_open(const struct run_conf *conf, struct run_secrets *ret, struct rt_err *ret_err)
{
	struct cipher_error error;
	*ret = (struct run_secrets){ .mutex = PTHREAD_MUTEX_INITIALIZER };
	if (conf->http.keyring == NULL)
		return 0;
	secret_forbid_core_dumps();
	if (!keyring_read(conf->http.keyring, &ret->ring, &error))
		return rt_err_set(ret_err, PANDO_EINVAL, "httpKeyring: %s", error.text);
	if (ret->ring.world_readable)
		say(RUN_CONF_WARN,
			"httpKeyring: every user can read %s; restrict it with chmod o-r",
			conf->http.keyring);
	return 0;
}

void secrets_close(struct run_secrets *secrets) { keyring_done(&secrets->ring); }

static const struct keyring *lock_ring(void *arg)
{
	struct run_secrets *secrets = arg;
	struct cipher_error error;
	pthread_mutex_lock(&secrets->mutex);
	bool was_stale = secrets->is_stale;
	secrets->is_stale = !keyring_refresh(&secrets->ring, &error);
	if (secrets->is_stale && !was_stale)
		say(RUN_CONF_WARN, "httpKeyring: %s; keeping the keys that were read before",
			error.text);
	return &secrets->ring;
}

static void unlock_ring(void *arg) { pthread_mutex_unlock(&((struct run_secrets *)arg)->mutex); }

struct rt_vec run_full_identities(
	const struct run_conf *conf, struct rt_vec shown, struct rt_slice basic, struct rt_buf *out)
{
	struct rt_reader r = rt_reader_of_vec(shown);
	AUTO(rt_buf_done) struct rt_buf digest = { .max = SIZE_MAX };
	if (basic.p != NULL && run_conf_digest_algorithm(conf) != NULL &&
		digest_identity(run_conf_digest_algorithm(conf), basic, &digest, NULL) != 0)
		rt_buf_clear(&digest);
	for (struct wire_client_info one;
		rt_left(&r) > 0 && wire_client_info_decode(&r, &one) == 0;)
		RT_PUT(out, disk_identity, one.auth_scheme,
			rt_slice_is(one.auth_scheme, "digest") ? rt_slice_of(digest.p, digest.len)
							       : one.user);
	return (struct rt_vec){ out->p, (uint32_t)out->len, shown.count };
}

static bool is_granted(void *arg, struct rt_vec shown, struct rt_slice basic, const char *path)
{
	struct run *r = ((struct run_secrets *)arg)->run;
	AUTO(rt_buf_done) struct rt_buf encoded = { .max = SIZE_MAX };
	struct rt_vec identities = run_full_identities(r->conf, shown, basic, &encoded);
	os_rwlock_read(&r->tree);
	bool granted = access_may_decrypt(
		state_policy(node_state(r->data.node)), identities, rt_slice_str(path));
	os_rwlock_unlock(&r->tree);
	return granted;
}

struct api_secrets secrets_for_api(struct run_secrets *secrets)
{
	return (struct api_secrets){ secrets->run->conf->http.decrypt_roots, lock_ring, unlock_ring,
		is_granted, secrets };
}
