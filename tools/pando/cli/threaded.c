/* A second client, with a thread of its own. */
#include "tools/pando/cli/threaded.h"

#include <string.h>

#include "tools/pando/cli/login_options.h"
#include "tools/pando/cli/origin.h"
#include "tools/pando/cli/tls_options.h"

enum { POLL_MS = 100 };

/* pando_wait, but PANDO_TLS_FAILED as soon as waiting is of no use. */
static int wait_for_session(struct app *a, struct pando *c)
{
	int64_t until = app_now() + a->timeout_ms;
	int rc = PANDO_TIMED_OUT;
	for (int64_t left; rc == PANDO_TIMED_OUT && (left = until - app_now()) > 0;) {
		(void)app_report_wait(a, c, until - a->timeout_ms);
		rc = pando_tls_rejected(c) ? PANDO_TLS_FAILED
					   : pando_wait(c, left < POLL_MS ? (int)left : POLL_MS);
	}
	return rc;
}

int threaded_open(struct app *a, struct pando **ret)
{
	struct pando *c;
	char scheme[SCHEME_SIZE];
	const char *id;
	int r = app_client(a, a->servers, &c);
	if (r != OK)
		return r;
	int rc = pando_set_session_timeout(c, (int)a->session_ms);
	r = app_identity(a, scheme, &id);
	if (rc == PANDO_OK && r == OK)
		rc = pando_start_thread(c);
	if (rc == PANDO_OK && r == OK)
		rc = wait_for_session(a, c);
	if (rc == PANDO_OK && r == OK && id != NULL)
		rc = pando_add_auth(c, scheme, id, strlen(id), (int)a->timeout_ms);
	if (rc == PANDO_TIMED_OUT) {
		char why[600];
		pando_trouble(c, why, sizeof why);
		r = app_error(a, NO_SERVER, "no response from %s%s%s; %s", a->servers,
			why[0] != 0 ? ": " : "", why, tls_options_advice(c));
	} else if (rc == PANDO_TLS_FAILED) {
		r = tls_options_rejected(a, c);
	} else if (login_failed(login_options(), c)) {
		r = login_options_explain(a, c);
	} else if (rc != PANDO_OK) {
		r = app_refusal(a, rc, rc == PANDO_AUTH_FAILED ? "--auth" : NULL);
	}
	if (r != OK) {
		pando_close(c);
		return r;
	}
	app_check_session(a, c);
	origin_mark(a, c);
	*ret = c;
	return OK;
}
