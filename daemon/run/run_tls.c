/* The TLS credentials of the server, and the thread that keeps them up to date. It is a thread of
 * its own because it reads files, and has to run while the server waits for its ensemble. */
#include "daemon/run/run_int.h"

#include "daemon/run/run_notify.h"

int run_tls_open(const struct run_conf *conf, struct run_tls *tls, struct rt_err *ret_err)
{
	int result = 0;
	*tls = (struct run_tls){ 0 };
	if (conf->client_tls.key_store.path != NULL)
		result = tls_context_new(
			&conf->client_tls, TLS_CLIENTS, NULL, &tls->clients, ret_err);
	if (result == 0 && conf->peer_port != 0 &&
		(conf->ssl_quorum || conf->peer_port_unification)) {
		const char *host = run_conf_self(conf)->host;
		bool wildcard = member_is_anywhere(&(struct member){ .host = rt_slice_str(host) });
		result = tls_context_new(
			&conf->peer_tls, TLS_PEERS, wildcard ? NULL : host, &tls->peers, ret_err);
	}
	if (result == 0 && run_conf_admin_tls(conf) == &conf->peer_tls)
		result = tls_context_new(&conf->peer_tls, TLS_ADMIN, NULL, &tls->admin, ret_err);
	return result;
}

static bool is_stale(struct tls_context *context)
{
	struct tls_stats stats = { 0 };
	tls_context_stats(context, &stats);
	return stats.last_reload_failed;
}

static void refresh(struct run_tls *tls, struct tls_context *context, const char *name, bool force)
{
	struct tls_stats before, after;
	tls_context_stats(context, &before);
	tls_context_refresh(context, force);
	tls_context_stats(context, &after);
	bool failed = after.reload_failures != before.reload_failures;
	if (!failed && after.reloads == before.reloads)
		return;
	notify_reloaded(!is_stale(tls->clients) && !is_stale(tls->peers) && !is_stale(tls->admin));
	audit_record(&tls->audit, &(struct audit_event){ .kind = AUDIT_ADMIN,
					  .operation = "reloadTls",
					  .result = failed ? "failure" : NULL,
					  .detail = rt_slice_str(name) });
}

static void *reload_main(void *arg)
{
	struct run_tls *tls = arg;
	for (;;) {
		(void)mail_wait(&tls->mail, run_now_ms() + TLS_REFRESH_MS);
		if (atomic_load(&tls->stopping))
			return NULL;
		bool force = atomic_exchange(&tls->reload_wanted, false);
		if (tls->clients != NULL)
			refresh(tls, tls->clients, "clients", force);
		if (tls->peers != NULL)
			refresh(tls, tls->peers, "peers", force);
		if (tls->admin != NULL)
			refresh(tls, tls->admin, "admin", force);
	}
}

void run_tls_watch(struct run_tls *tls, struct audit_recorder audit)
{
	tls->audit = audit;
	if (tls->clients == NULL && tls->peers == NULL && tls->admin == NULL)
		return;
	mail_init(&tls->mail, NULL, NULL);
	os_thread_start(reload_main, tls, "tls-reload", &tls->thread);
	tls->watching = true;
}

void run_tls_reload(struct run_tls *tls)
{
	if (!tls->watching)
		return;
	atomic_store(&tls->reload_wanted, true);
	mail_poke(&tls->mail);
}

void run_tls_unwatch(struct run_tls *tls)
{
	if (!tls->watching)
		return;
	atomic_store(&tls->stopping, true);
	mail_poke(&tls->mail);
	pthread_join(tls->thread, NULL);
	mail_done(&tls->mail);
	tls->watching = false;
}

void run_tls_close(struct run_tls *tls)
{
	run_tls_unwatch(tls);
	tls_context_free(tls->clients);
	tls_context_free(tls->peers);
	tls_context_free(tls->admin);
}
