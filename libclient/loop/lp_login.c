/* Connects the state machine's login (core/cl_login.c) with a SASL exchange (lp_sasl.h), and with the files that hold
 * the credentials. */
#include "libclient/loop/lp.h"
#include "libclient/loop/lp_sasl.h"

/* source may be NULL. */
static void log_declined(
	struct lp *lp, const char *what, const char *detail, const struct lp_secret *source)
{
	struct lp_server *s = &lp->servers[lp->current->server];
	const char *stale = source != NULL ? source->stale.text : "";
	s->address[lp->current->address].failure = LP_DECLINED;
	lp->failed = true;
	char text[LP_TEXT_BYTES];
	lp_say(lp, text, s->host, ":", s->port, ": ", what, detail,
		*stale != '\0' ? "; the file could not be read again: " : "", stale, NULL);
	lp_set_trouble(lp, PANDO_REASON_LOGIN, text);
	lp->on_failure(lp->failure_arg, text);
}

static void log_login_failed(struct lp *lp, const char *why)
{
	log_declined(lp, "SASL login failed: ", why, lp->sasl_password);
}

const char *lp_identity_event(void *arg, int result)
{
	struct lp *lp = arg;
	if (result == PANDO_OK)
		return lp_rotation_identity(lp);
	lp_rotation_forget(lp);
	log_declined(lp, "authentication failed: the server refused the login from ",
		lp->identity->path, lp->identity);
	return NULL;
}

void lp_login_cancel(struct lp *lp)
{
	lp_exchange_free(lp->exchange);
	lp->exchange = NULL;
	lp->login_starved = false;
}

void lp_login_event(void *arg, int result, const struct rt_slice *challenge)
{
	struct lp *lp = arg;
	if (result == PANDO_UNIMPLEMENTED) {
		log_login_failed(lp, "the server is not set up for SASL");
	} else if (result != PANDO_OK) {
		log_login_failed(
			lp, lp->credentials->password != NULL
				    ? "the server refused the user name or password"
				    : "the server refused the Kerberos ticket; its log says why");
	} else if (challenge != NULL) {
		lp->login_starved = !lp_exchange_continue(lp->exchange, *challenge);
	} else {
		lp_login_cancel(lp);
		struct lp_credentials fresh = *lp->credentials;
		if (lp->sasl_password != NULL)
			fresh.password = lp_secret_refresh(lp->sasl_password);
		lp->exchange =
			lp_exchange_new(&fresh, lp->servers[lp->current->server].host, lp->wake_fd);
		lp->login_starved = lp->exchange == NULL;
	}
}

void lp_login_follow(struct lp *lp, struct cl *cl)
{
	struct lp_outcome step;
	if (lp->login_starved) {
		log_login_failed(lp, "out of memory or threads");
		lp_login_cancel(lp);
		cl_lost(cl, cl_slot(cl), lp_now_ms());
	} else if (lp->exchange == NULL || !lp_exchange_take(lp->exchange, &step)) {
		return;
	} else if (step.error != NULL) {
		log_login_failed(lp, step.error);
		cl_login_failed(cl, lp_now_ms());
	} else {
		cl_login_step(cl, step.token, step.complete, lp_now_ms());
		if (step.complete)
			lp_login_cancel(lp);
	}
}
