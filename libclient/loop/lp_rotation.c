/* Follows the file of pando_set_auth_file, so that a session outlasts the revocation of its old password.
 *
 * A session that is resumed with a wrong password ends. So a changed login is first proved on a spare connection, and
 * until that succeeds the session keeps the old one. For a new password of the same account it then reconnects, once
 * the requests in flight are answered. That leaves no connection that the old password has opened. A
 * password that is no account's waits until a connection is lost. A login of another account waits for the next
 * session: it may lack this one's rights, so its watches would fall silent while it keeps its locks. */
#include <string.h>

#include "common/policy/accounts.h"
#include "libclient/loop/lp.h"

enum { LOOK_MS = 1000, RETRY_MS_MAX = 16000 }; /* each try costs the server a slow hash */

static void take(struct lp_secret *identity, const char *text)
{
	memcpy(identity->in_use, text, strlen(text) + 1);
}

/* A token does not name its account, so the proof has to ask for it. */
static bool involves_token(const struct lp *lp, const char *identity)
{
	static const char start[] = "digest:" ACCOUNT_TOKEN_USER ":";
	return lp->rotation.is_pandod && (strncmp(identity, start, strlen(start)) == 0 ||
						 strcmp(lp->rotation.name, start) == 0);
}

/* Whether the session might use that login in place of its own. */
static bool is_successor(const struct lp *lp, const char *identity)
{
	const char *name = lp->rotation.name;
	return (strncmp(identity, name, strlen(name)) == 0 || involves_token(lp, identity)) &&
	       strcmp(identity, lp->identity->in_use) != 0;
}

static void start_proof(struct lp *lp)
{
	const struct lp_server *s = &lp->servers[lp->current->server];
	const char *identity = lp->identity->value;
	lp_job_free(lp->rotation.proof);
	lp->rotation.proof =
		lp->current->address < s->addresses
			? lp_job_new(lp, s, &s->address[lp->current->address], identity,
				  involves_token(lp, identity) ? lp->identity->in_use : "")
			: NULL;
}

/* Returns the identity for this connection, and notes its SCHEME:NAME:. */
static const char *log_in(struct lp *lp)
{
	const char *identity = lp->identity->in_use, *name = strchr(identity, ':') + 1;
	size_t len = (size_t)(name - identity) + strcspn(name, ":") + 1;
	len = len < sizeof lp->rotation.name ? len : sizeof lp->rotation.name - 1;
	memcpy(lp->rotation.name, identity, len);
	lp->rotation.name[len] = '\0';
	return identity;
}

/* An earlier refusal may be out of date: the super user's password changes with the server's restart. */
const char *lp_rotation_identity(struct lp *lp)
{
	const char *in_file = lp_secret_refresh(lp->identity);
	if (lp->identity->in_use[0] == '\0' ||
		(!lp->rotation.is_pandod && is_successor(lp, in_file)))
		take(lp->identity, in_file);
	lp->rotation.is_awaited = false;
	if (is_successor(lp, in_file)) {
		start_proof(lp);
		lp->rotation.is_awaited = lp->rotation.proof != NULL;
		/* Servers delay refusals, so the login cannot wait for every answer. */
		lp->rotation.look_ms = lp_now_ms() + lp->rotation.timeout_ms / 4;
	}
	return lp->rotation.is_awaited ? NULL : log_in(lp);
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
	if (is_repeated && (now_ms < r->retry_ms || r->proof->is_foreign))
		return;
	r->pause_ms = !is_repeated || r->pause_ms == 0 ? LOOK_MS
		      : r->pause_ms < RETRY_MS_MAX     ? 2 * r->pause_ms
						       : RETRY_MS_MAX;
	r->retry_ms = now_ms + r->pause_ms;
	start_proof(lp);
}

/* Returns whether the session should move to the login that has been accepted. */
static bool take_proof(struct lp *lp)
{
	struct lp_job *proof = lp->rotation.proof;
	bool should_move = proof->is_account;
	take(lp->identity, proof->identity);
	lp_job_free(proof);
	lp->rotation.proof = NULL;
	return should_move;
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
	if (is_up) {
		r->is_pandod = cl_features(cl) & PANDO_EXACTLY_ONCE;
		r->timeout_ms = cl_session_timeout_ms(cl);
		/* Or the next loss of the connection would pass for a planned one. */
		if (lp->reason == PANDO_REASON_NEW_PASSWORD)
			lp_set_trouble(lp, PANDO_REASON_NONE, "");
	}
	int64_t now_ms = lp_now_ms();
	bool is_answered = (is_up || r->is_awaited) && r->proof != NULL && lp_job_done(r->proof);
	r->should_move |= is_answered && r->proof->has_succeeded && take_proof(lp);
	r->should_move &= is_up;
	if (r->should_move && cl_drain(cl)) {
		r->should_move = false;
		lp_set_trouble(lp, PANDO_REASON_NEW_PASSWORD,
			"reconnecting to log in with a new password");
		cl_lost(cl, cl_slot(cl), now_ms);
		return;
	}
	if (r->is_awaited && !is_answered && now_ms < r->look_ms)
		return;
	if (r->is_awaited && lp->identity->in_use[0] != '\0')
		cl_login_identity(cl, log_in(lp), now_ms);
	r->is_awaited = false;
	/* ZooKeeper checks no password, and revokes none. */
	if (!is_up || !r->is_pandod || lp->current == NULL || lp->identity->in_use[0] == '\0') {
		r->look_ms = 0;
		return;
	}
	if (now_ms < r->look_ms)
		return;
	r->look_ms = now_ms + LOOK_MS;
	if (is_successor(lp, lp_secret_poll(lp->identity)) &&
		(r->proof == NULL || lp_job_done(r->proof)))
		prove(lp, now_ms);
}
