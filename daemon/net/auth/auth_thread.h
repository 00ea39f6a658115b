/* The login thread. It checks every credential that can be wrong, so that neither Kerberos's files nor
 * the pause after failed logins holds up an I/O thread. A connection has at most one message there. */
#ifndef PANDO_AUTH_THREAD_H
#define PANDO_AUTH_THREAD_H

#include "daemon/conf/conf.h"
#include "daemon/core/server/srv.h"
#include "daemon/os/os_mail.h"

struct login_shard;
struct run_logins;

/* Loads and logs the SASL settings, if there are any. Before other threads start. 0 or PANDO_E... */
__attribute__((warn_unused_result)) int logins_open(
	const struct run_conf *conf, struct run_logins **ret, struct rt_err *ret_err);
/* After the shards have been freed. NULL is fine. */
void logins_free(struct run_logins *logins);

/* An I/O thread's way to the login thread, which answers with a message of that kind. It lives as long as logins. */
struct login_shard *logins_attach(struct run_logins *logins, uint32_t number, struct srv *srv,
	struct run_mail *mail, int letter_kind);

/* Starts the thread. */
void logins_start(struct run_logins *logins, struct audit_recorder audit, uint64_t hash_seed);
/* Ends and joins it, once the I/O threads have ended. */
void logins_stop(struct run_logins *logins);

/* What a shard has to know of the configuration. */
struct srv_auth_policy logins_policy(const struct run_conf *conf);

/* On an I/O thread: answers a client's request or sends it to be checked, and takes the
 * message that comes back. */
void login_ask(struct login_shard *io, const struct srv_auth *request);
void login_answer(struct run_letter *letter);

#endif
