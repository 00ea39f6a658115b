/* Follows the file of pando_set_auth_file, so that a session outlasts the revocation of its old password.
 *
 * A session that is resumed with a wrong password ends. So a changed password is first proved on a spare connection,
 * and until that succeeds the session keeps the old one. It then moves by reconnecting, which pandod makes safe for
 * requests in flight, and which leaves no connection that the old password has opened. */
#include <string.h>

#include "libclient/loop/lp.h"

enum { LOOK_MS = 1000, RETRY_MS_MAX = 16000 }; /* each try costs the server a slow hash */

static void take_file(struct lp_secret *identity)
{
	memcpy(identity->in_use, identity->value, sizeof identity->in_use);
}

const char *lp_rotation_identity(struct lp *lp)
{
	if (lp->identity->in_use[0] == '\0') {
		(void)lp_secret_refresh(lp->identity);
		take_file(lp->identity);
	}
	return lp->identity->in_use;
}

void lp_rotation_forget(struct lp *lp)
{
	explicit_bzero(lp->identity->in_use, sizeof lp->identity->in_use);
}

/* The job of a failed proof stays until the next, as the record of what has been tried. */
static void prove(struct lp *lp, int64_t now_ms)
{
	struct lp_rotation *r = &lp->rotation;
	bool is_repeated = r->proof != NULL && strcmp(r->proof->identity, lp->identity->value) == 0;
	if (is_repeated && now_ms < r->retry_ms)
		return;
	r->pause_ms = !is_repeated                 ? LOOK_MS
		      : r->pause_ms < RETRY_MS_MAX ? 2 * r->pause_ms
						   : RETRY_MS_MAX;
	r->retry_ms = now_ms + r->pause_ms;
	const struct lp_server *s = &lp->servers[lp->current->server];
	lp_job_free(r->proof);
	r->proof =
		lp->current->address < s->addresses
			? lp_job_new(lp, s, &s->address[lp->current->address], lp->identity->value)
			: NULL;
}

void lp_rotation_follow(struct lp *lp, struct cl *cl)
{
	struct lp_rotation *r = &lp->rotation;
	if (lp->identity == NULL)
		return;
	if (cl_session_id(cl) == 0)
		lp_rotation_forget(lp); /* there is nothing to lose */
	bool is_up = cl_state(cl) == PANDO_STATE_CONNECTED ||
		     cl_state(cl) == PANDO_STATE_RECONNECTED;
	if (!is_up || lp->current == NULL || lp->identity->in_use[0] == '\0') {
		r->look_ms = 0;
		return;
	}
	if (r->proof != NULL && lp_job_done(r->proof) && r->proof->has_succeeded) {
		memcpy(lp->identity->in_use, r->proof->identity, strlen(r->proof->identity) + 1);
		lp_job_free(r->proof);
		r->proof = NULL;
		cl_lost(cl, cl_slot(cl), lp_now_ms());
		return;
	}
	int64_t now_ms = lp_now_ms();
	if (now_ms < r->look_ms)
		return;
	r->look_ms = now_ms + LOOK_MS;
	if (strcmp(lp_secret_refresh(lp->identity), lp->identity->in_use) == 0)
		return;
	if ((cl_features(cl) & PANDO_EXACTLY_ONCE) == 0)
		take_file(lp->identity); /* ZooKeeper checks no password, and revokes none */
	else if (r->proof == NULL || lp_job_done(r->proof))
		prove(lp, now_ms);
}
