/* The logins that the login thread has: which is checked next, which counts as a guess, and their slow hashes.
 *
 * Q1  whatever rules a password out counts against the address, unless that credential has been counted before
 * Q2  a credential is hashed once, however many clients send it
 * Q3  no login that needs no hash waits for one */
#ifndef PANDO_AUTH_QUEUE_H
#define PANDO_AUTH_QUEUE_H

#include "daemon/net/auth/auth_account.h"
#include "daemon/net/auth/auth_guesses.h"
#include "daemon/net/auth/srv_throttle.h"

/* Part of its owner's record of a login. */
struct queued_login {
	const char *address;
	struct rt_slice credential;
	bool is_sasl;
	bool names_super_user;
	int64_t refusal_delay_ms; /* 0, or the same for all */
	struct account_login account;
	enum auth_outcome outcome;
	struct throttle_attempt attempt;

	/* The rest is private to the queue. */
	struct guess guess;
	struct rt_list link;    /* in the queue's lists, or among the repeats of another */
	struct rt_list repeats; /* that wait for its hash */
	int64_t due_ms;
};

struct auth_queue_hooks {
	/* Checks all but an account's passwords, and clears account.is_checked unless those decide. */
	enum auth_outcome (*check)(struct queued_login *login, struct rt_err *ret_why);
	/* Has account_login_hash run elsewhere, and auth_queue_hashed called later. */
	void (*begin_hash)(struct queued_login *login);
	void (*log_failure)(struct queued_login *login, const char *why);
	/* The login has its outcome, and is its owner's again. */
	void (*finish)(struct queued_login *login);
};

/* The hooks must outlive the queue. It has one hash at a time for each CPU. */
struct auth_queue *auth_queue_new(const struct auth_queue_hooks *hooks, uint32_t cpus,
	int64_t longest_pause_ms, uint64_t hash_seed);
/* The logins are forgotten, not finished. */
void auth_queue_free(struct auth_queue *q);

/* The login is the queue's until it is finished or taken back. */
void auth_queue_submit(struct auth_queue *q, struct queued_login *login, int64_t now_ms);
void auth_queue_hashed(struct auth_queue *q, struct queued_login *login, int64_t now_ms);
/* Takes a login back. False if it has been finished, or soon will be. */
bool auth_queue_cancel(struct auth_queue *q, struct queued_login *login);
/* Does what is due. Returns when there will be more, or INT64_MAX. */
int64_t auth_queue_work(struct auth_queue *q, int64_t now_ms);

#endif
