/* A second client, with a thread of its own. */
#include "tools/pando/threaded.h"

#include <string.h>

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
		rc = pando_wait(c, (int)a->timeout_ms);
	if (rc == PANDO_OK && r == OK && id != NULL)
		rc = pando_add_auth(c, scheme, id, strlen(id), (int)a->timeout_ms);
	if (rc == PANDO_TIMED_OUT) {
		char why[300];
		pando_trouble(c, why, sizeof why);
		r = app_fail(a, NO_SERVER,
			"no response from %s%s%s; check the address and that the server is running",
			a->servers, why[0] != 0 ? ": " : "", why);
	} else if (rc != PANDO_OK) {
		r = app_refused(a, rc, rc == PANDO_AUTH_FAILED ? "--auth" : NULL);
	}
	if (r != OK) {
		pando_close(c);
		return r;
	}
	app_check_session(a, c);
	*ret = c;
	return OK;
}
