/* What the kinds of grants have in common, and how they differ. Everything runs at home (rc_int.h),
 * but for what the mutex guards. */
#ifndef PANDO_GRANT_INT_H
#define PANDO_GRANT_INT_H

#include <pando/grant.h>
#include <semaphore.h>

#include "recipes/rc_int.h"

enum grant_phase { GRANT_IDLE, GRANT_ASKING, GRANT_HELD };

/* A kind's part. The grant is the first member of each kind's own struct. */
struct grant_kind {
	/* grant_taken or grant_failed will follow, perhaps at once */
	void (*ask)(struct pando_grant *g);
	void (*drop)(struct pando_grant *g);    /* from any phase */
	void (*expired)(struct pando_grant *g); /* the session is gone, and its nodes */
	void (*done)(struct pando_grant *g);    /* frees what it has, after drop */
	/* Of what is more than one grant; else NULL. */
	int (*check)(struct pando_grant *g, struct pando_multi *m);
	bool (*has_token)(struct pando_grant *g, int64_t fence);
	bool needs_token; /* it may be lost and held again between two calls, as with `again` */
};

struct pando_grant {
	struct rc_refs refs;
	const struct grant_kind *kind;
	struct pando *client;
	char *path;
	char *id;
	struct pando_acl *acl; /* NULL: everybody */
	struct pando_grant_options options;
	enum grant_phase phase;
	unsigned times; /* taken, of a reentrant one */
	bool only_now;
	bool freed;
	bool is_part;  /* of a pando_all_new or a pando_shards_new, whose function its callback is */
	bool starting; /* L5: within grant_ask, */
	int failure;   /* where it has failed for this reason */
	bool rejoins;  /* after the callback for a loss, unless that drops it */
	unsigned runs; /* G4: calls of pando_grant_run, */
	pthread_t runner; /* and the thread of the first */
	struct pando_listener *listener;
	struct pando_timer *timer; /* the end of the session's time; while trying, check_try */
	struct rc_backoff retry;   /* with `again` */
	bool retrying;             /* this attempt is the timer's, and not the program's */
	struct rc_sweeps sweeps;
	struct grant_release *releases; /* that wait for those */
	/* The thread in pando_grant_take. A signal handler may post a semaphore, and nothing else. */
	struct {
		sem_t wake;
		struct pando_timer *timeout;
		bool occupied;    /* atomic: until it has left */
		bool waiting;     /* atomic: until it has its result */
		bool interrupted; /* atomic */
		int result;
	} waiter;
	bool kazoo, curator; /* its nodes have that library's names */
	struct {
		bool is_logged, keeps_path;
		pando_mixed_fn *fn;
		void *arg;
		enum rc_family family; /* of its own name */
		bool reported;
		struct rc_op *lookout;
	} mixed; /* grant_mixed.h */

	pthread_mutex_t mutex; /* guards what follows, which any thread may ask for */
	bool held;
	int result;
	int release_refusal; /* why a node that it has given up is still there */
	int64_t fence;
	const char *node;
	struct {
		unsigned depth;     /* under the guard instead, */
		bool was_overtaken; /* like this: a drop has waited for it in vain */
		bool is_quiet;      /* none is running */
		pthread_cond_t changed;
		const char *node; /* that another thread has dropped while it runs, or NULL */
	} callback;
};

/* Sets the common part up; g is zeroed memory of the kind's size. False: g is freed, and the
 * last error is set. */
bool grant_init(struct pando_grant *g, const struct grant_kind *kind, struct pando *c,
	const char *path, const struct pando_grant_options *options);

/* From the kinds. After each of them the grant may be gone. */
void grant_taken(struct pando_grant *g, int64_t fence, const char *node, bool revoked);
void grant_lost(struct pando_grant *g, int result);
void grant_failed(struct pando_grant *g, int result);
void grant_revoked(struct pando_grant *g);
/* The node that stands for it is another now. */
void grant_moved(struct pando_grant *g, int64_t fence, const char *node);

/* Whether it is held, in the tenure that has this token. */
bool grant_has_token(struct pando_grant *g, int64_t fence);
/* Why a write with this token, or with NULL without one, is refused; or PANDO_OK. */
int grant_may_fence(struct pando_grant *g, const int64_t *fence);
/* Adds the checks of a held grant's nodes to the multi. */
int grant_check(struct pando_grant *g, struct pando_multi *m);

/* As the public functions, under the guard. */
int grant_ask(struct pando_grant *g, bool only_now);
void grant_drop(struct pando_grant *g);
void grant_free(struct pando_grant *g);

/* grant_callback.c. These two go around each callback of the program, under the guard. Afterwards g may be gone. */
void grant_callback_begins(struct pando_grant *g);
void grant_callback_ended(struct pando_grant *g);
/* Enters the guard, if possible when no callback of the grant runs. The caller has a reference. */
struct pando_guard grant_guard_for_drop(struct pando_grant *g);
/* Like PANDO_GUARD, with that function. The grant may have been freed meanwhile, but its memory stays. */
#define GRANT_GUARD_FOR_DROP(g)                                                                    \
	RC_HOLD(&(g)->refs);                                                                       \
	const struct pando_guard guard __attribute__((cleanup(pando_guard_leave), unused)) =       \
		grant_guard_for_drop(g)
/* Under its mutex: its node, which a callback still sees after another thread's drop. */
const char *grant_node_for_caller(const struct pando_grant *g);

/* The callback of its sweeps. */
void grant_sweeps_changed(struct rc_refs *owner);

/* Sets up a claim of a grant in dir; news come to its own function. */
bool grant_claim_init(struct pando_grant *g, struct rc_claim *claim, const char *dir,
	const char *infix, void (*news)(struct rc_claim *claim, enum rc_news news, int result));

#endif
