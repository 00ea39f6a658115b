/* addauth: what a credential proves. */
#include "daemon/run/run_int.h"

#include "daemon/auth/auth.h"

struct applicant {
	struct srv *srv;
	uint64_t conn;
};

static bool add_identity(void *arg, struct rt_slice scheme, struct rt_slice id)
{
	const struct applicant *who = arg;
	return srv_auth_add(who->srv, who->conn, scheme, id);
}

void auth_answer(struct run_io *io, const struct srv_auth *auth)
{
	struct applicant who = { io->srv, auth->conn };
	struct rt_err err;
	enum auth_outcome outcome = auth_check(auth->scheme, auth->credential,
		io->run->conf->super_digest, add_identity, &who, &err);
	if (outcome == AUTH_BROKEN)
		say_limited(&io->trouble, run_now_ms(), RUN_CONF_ERROR, "%s", err.text);
	if (outcome != AUTH_ACCEPTED)
		say_limited(&io->refused, run_now_ms(), RUN_CONF_WARN,
			"%s: connection closed: authentication failed", auth->peer->name);
	srv_auth_count(io->srv, outcome != AUTH_ACCEPTED, false);
	srv_auth_answer(io->srv, auth->conn, outcome == AUTH_ACCEPTED);
}
