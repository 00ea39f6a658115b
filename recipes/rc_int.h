/* Inside of the recipes. Everything here runs under the client's guard (sy_guard.h; "at home"), which public functions
 * take first. Objects have a reference of their client: it may be closed before them.
 *
 * rc_life.h has the rules for references, retries and failures. */
#ifndef PANDO_RC_INT_H
#define PANDO_RC_INT_H

#include <pando/pando.h>
#include <pthread.h>

#include "common/locks/rc_places.h"
#include "recipes/rc_foreign.h"
#include "recipes/rc_life.h"
#include "recipes/rc_sweep.h"

#define RC_UUID_TEXT 37u
/* A random UUID as text. False if the system gives no random bytes. */
__attribute__((warn_unused_result)) bool rc_uuid(char ret_text[RC_UUID_TEXT]);

/* malloc'd dir/name; NULL when there is no memory. */
char *rc_join(const char *dir, const char *name);
/* False for what no server would take as the path of a recipe: it begins with / and does not end
 * so. */
bool rc_path_ok(const char *path);
/* For constructors: each sets the thread's last error when it returns NULL or false. */
void *rc_new_error(int result, const char *text);
/* Something that the constructor needed could not be made: the client is unusable, or else memory ran out. */
void *rc_new_failed(struct pando *c);
bool rc_new_arguments_ok(struct pando *c, const char *path);

/* The machine's name. */
void rc_host(char *ret_text, size_t size);
/* Host's name and process's number: who this is when nobody says so. */
void rc_identity(char *ret_text, size_t size);
/* Milliseconds since 1970. */
int64_t rc_wall_ms(void);

/* Whether one request can create that path with all its ancestors. */
bool rc_can_create_parents(struct pando *c, const char *path);
/* Asks for path and all nodes above it to be made: to stay, or to go when they have become empty (where the server
 * knows such nodes). What is asked for later comes later. At home only. It counts as one request, whose reply has only
 * a result: PANDO_OK if the directory may exist now, else why it was refused. A directory that kazoo shares has to
 * stay, because each of kazoo's recipes creates its path only once. */
int rc_make_dir(struct pando *c, const char *path, const struct pando_acl *acl, bool stays,
	pando_done_fn *done, void *arg);

/* Makes the next read show all that was sent before: also to a server of ZooKeeper that the connection broke with,
 * and of which the next server has not heard yet. */
int rc_catch_up(struct pando *c, const char *path);
/* Reads a page of the sequential children of dir whose names contain `part`, the newest first. `after` is the `path` of
 * the previous page, or NULL for the first, which follows rc_catch_up. */
int rc_list_now(struct pando *c, const char *dir, const char *part, const char *after,
	pando_done_fn *done, void *arg);

/* --- one thing that is waited for ------------------------------------------------------------- */

/* When a recipe's timeout ends, or 0 for never; and what is left of it, as the timeout of a request. */
int64_t rc_deadline(struct pando *c, int timeout_ms);
int rc_time_left(struct pando *c, int64_t until_ms);

/* What asynchronous recipes have in common: a deadline, a watch, and one answer for the caller.
 * First member of the recipe's own struct, which comes from calloc and is freed with it. */
struct rc_op {
	struct rc_refs refs;
	struct pando *client;
	struct rc_calls calls;
	struct pando_timer *timer;
	struct pando_watch *watch;
	struct rc_backoff retry;
	struct pando_listener *listener;
	void (*look)(struct rc_op *op);  /* begins, and goes on when the watch was called */
	void (*told)(struct rc_op *op,
		const struct pando_event *event);     /* by the watch, instead; may be NULL */
	void (*ending)(struct rc_op *op, int result); /* before the caller is told; may be NULL */
	void (*clean)(struct rc_op *op);              /* frees the recipe's own; may be NULL */
	bool of_session;  /* means nothing in another session: ends with PANDO_SESSION_EXPIRED */
	bool pauses;      /* it writes, but at times has no request on its way */
	bool internal;    /* done is the library's own: it runs under the guard, and perhaps within the start */
	enum { RC_OP_RUNNING, RC_OP_STARTING, RC_OP_DECIDED } stage; /* L5 */
	int64_t until_ms; /* of rc_op_start_writing; 0: there is no limit */
	pando_result_fn *done;
	void *arg;
	struct rc_turn {
		const char *path;
		/* A ring of the client's ops on that path. The one whose turn it is stands in a tsearch(3) tree. */
		struct rc_op *before, *after; /* NULL until it has begun */
		bool has_come;
		bool has_paused; /* after the last race that it lost */
	} turn;
	int result; /* that the timer ends it with */
	bool over;
};
/* Sets it up and calls look. PANDO_OK: done will be called. Otherwise op is freed. From any thread. */
int rc_op_start(struct rc_op *op, int timeout_ms);
/* The same for what writes. No timer ends it, but each of its requests is given what is left of the time: so one that
 * was not sent by then never is, and the result of another says that nobody knows (PANDO_UNKNOWN). */
int rc_op_start_writing(struct rc_op *op, int timeout_ms);
int rc_op_left(const struct rc_op *op);
/* Tells the caller, once. The memory goes when all answers have come: after this, op is not to be
 * touched. */
void rc_op_finish(struct rc_op *op, int result);
/* The same from the event loop, for where no callback may run. The first result counts. */
void rc_op_finish_soon(struct rc_op *op, int result);
/* Calls look after a backoff, or finishes op if there is no memory. Not for rc_op_start_writing. */
void rc_op_retry(struct rc_op *op);
/* For rc_op_start_writing: between these two it has no write on its way, so it can end at its deadline. */
void rc_op_pause(struct rc_op *op);
void rc_op_resume(struct rc_op *op);
/* For an op that pauses, and writes only if nobody else has. Its look calls this first, and goes on if it returns true.
 * Otherwise look is called when the client's earlier ops on that path have ended, or the op has ended for lack of
 * memory. The path must last as long as the op. */
bool rc_op_take_turn(struct rc_op *op, const char *path);
/* For such an op, when another client has written first: calls look, at once or after a backoff. */
void rc_op_lose_race(struct rc_op *op, int64_t pause_max_ms);
/* For the end of any op. */
void rc_op_end_turn(struct rc_op *op);
/* For rc_op_start_writing: creates the first `len` bytes of path as rc_make_dir does, and then calls look or ends with
 * the refusal. No bytes stand for a missing chroot. */
void rc_op_make_dir(struct rc_op *op, const char *path, size_t len, bool stays);
/* For answers: NULL when there is nothing to look at; a session that ended and a connection that
 * broke are seen to. */
struct rc_op *rc_op_answered(void *arg, const struct pando_reply *reply);
/* Counts a request; when it was not accepted, op is finished with that. False then. */
bool rc_op_sent(struct rc_op *op, int result);
/* A series of reads keeps up to so many requests in flight. Their replies come in order. Before such an op starts
 * again, as its `look` does after a lost connection, it calls rc_forget. */
#define RC_WINDOW 256u
/* How many replies are still to come, and wanted. */
static inline size_t rc_op_in_flight(const struct rc_op *op) { return op->calls.waiting - op->calls.skip; }

/* Locks the mutex of an object of that client. False only in the child of a fork, if a thread of the parent had it:
 * nobody will unlock it, and what it guards may be half changed. */
bool rc_lock(struct pando *c, pthread_mutex_t *mutex);

/* Initialises a condition variable for rc_wait_until, whose deadlines use the monotonic clock. */
void rc_cond_init(pthread_cond_t *cond);

/* Waits until *done, which changes under mutex with changed signalled, and says whether that came
 * in time. timeout_ms as everywhere. */
bool rc_wait_until(
	pthread_mutex_t *mutex, pthread_cond_t *changed, const bool *done, int timeout_ms);

/* Calls start with a function and an argument that make this wait until it is told a result; that
 * result. */
typedef int rc_start_fn(struct pando *c, void *what, pando_result_fn *done, void *arg);
int rc_wait(struct pando *c, rc_start_fn *start, void *what);
/* The same for what is told a number as well; that is kept with PANDO_OK. ret_number may be NULL. */
typedef void rc_number_fn(struct pando *c, int result, int64_t number, void *arg);
typedef int rc_start_number_fn(struct pando *c, void *what, rc_number_fn *done, void *arg);
int rc_wait_number(struct pando *c, rc_start_number_fn *start, void *what, int64_t *ret_number);
/* The same for a function that is about one path. */
typedef int rc_path_fn(
	struct pando *c, const char *path, int timeout_ms, pando_result_fn *done, void *arg);
int rc_wait_path(struct pando *c, rc_path_fn *start, const char *path, int timeout_ms);

/* --- writing one node ------------------------------------------------------------------------- */

/* Makes a node, and those above it if they are missing. One that is there already gets the data.
 * `obstacle` is NULL, or a node whose existence makes the call fail with PANDO_NODE_EXISTS before it writes. */
int rc_put_async(struct pando *c, const char *path, const void *data, size_t data_len,
	const char *obstacle, int timeout_ms, pando_result_fn *done, void *arg);
/* Makes sure that a node exists, and keeps its data. A container is made persistent.
 * PANDO_NODE_EXISTS: there is a container, or may be one, that cannot be changed. */
int rc_keep_async(
	struct pando *c, const char *path, int timeout_ms, pando_result_fn *done, void *arg);
/* PANDO_OK also when it was gone already. */
int rc_delete_async(
	struct pando *c, const char *path, int timeout_ms, pando_result_fn *done, void *arg);

/* --- places in a line ------------------------------------------------------------------------- */

enum rc_news {
	RC_TAKEN = 1,
	RC_LOST,  /* somebody deleted the node */
	RC_ASKED, /* revocation */
	RC_FAILED /* result says why; it stands in no line any more */
};

#define RC_AHEAD 2

/* One place in a line: an ephemeral node with a number, and the wait until nobody is before it. */
struct rc_claim {
	struct pando *client;
	void (*news)(struct rc_claim *claim, enum rc_news news, int result);
	/* Called whenever it has to wait, with a new before_count; may be NULL. It must not change the claim. */
	void (*waits)(struct rc_claim *claim);
	void *owner;
	struct rc_sweeps *sweeps; /* may be NULL */
	const char *infix; /* of the name, before its number */
	const char *universal_infix; /* instead, where the server has PANDO_TEMPLATES; may be NULL */
	const char *const *marks;    /* of the places that it waits for; NULL: those that its name implies */
	bool dir_stays;    /* a missing dir is created as persistent nodes */
	bool shared;       /* only exclusive places before it matter */
	const char *id;
	const struct pando_acl *acl;

	enum rc_phase {
		RC_IDLE,
		RC_MAKING,
		RC_FINDING, /* looking for the node that an unanswered create may have made */
		RC_LISTING,
		RC_WAITING,
		RC_FIRST, /* in its line, but there may be foreign contenders */
		RC_HELD
	} phase;
	char *dir;
	char *node; /* room for the longest name behind dir; "" when there is none */
	char uuid[RC_UUID_TEXT];
	int64_t fence; /* its czxid */
	struct pando_watch *own;
	/* The nearest places before it that matter, the nearest first. With room there are none, and
	 * the first watch is on the directory. */
	struct rc_ahead {
		char *name; /* NULL: there is none, or it has gone */
		struct pando_watch *watch;
	} ahead[RC_AHEAD];
	size_t before_count; /* so many of them there were when the line was last read, or more */
	bool more_ahead;     /* beyond those of `ahead` */
	bool continued;      /* the page that is awaited is not the first */
	bool nearest_watched; /* by the first page itself */
	bool stale;           /* a watch has fired since the first page */
	struct rc_calls calls;
	const char *passes; /* name of a node before it that does not matter; or NULL */
	const struct rc_claim
		*twin; /* whose UUID it has too, so that others see that they belong together */
	size_t room;   /* 0: nobody may be before it; else so many places there are in all */
	bool only_now; /* fails with PANDO_TIMED_OUT when it would have to wait */
	bool optional; /* neither creates dir, nor joins again when its node is deleted (RC_LOST) */
	int dir_result; /* of the last attempt to create dir */
	bool answered;  /* a create of this attempt has been */
	bool abandoned; /* a create that it has given up is not answered yet, */
	bool deferred;  /* and the next one waits for that */
	bool peeks;     /* K8: a page follows its create */
	bool contended; /* it was not alone in dir when it last joined */
	bool is_template;  /* its last create was one */
	bool in_container; /* when the line was last read */
	bool revoked;  /* somebody has asked for it */
	/* K7. The caller sets its path if it is to wait for those, and may ask to hear of them. */
	struct rc_foreign foreign;
	enum { RC_FOREIGN_UNKNOWN, RC_FOREIGN_SOUGHT, RC_FOREIGN_NONE } foreign_state;
	void (*meets)(struct rc_claim *claim, const char *name);
	unsigned renumbered; /* nodes given up for their number (K6) */
};

/* The claim is part of owner's memory. dir is copied; news, infix, shared, id and acl (which must live as long) are the
 * caller's to set after it. False: no memory. */
bool rc_claim_init(struct rc_claim *claim, struct rc_refs *owner, struct pando *c, const char *dir);
/* Frees what an idle or zeroed claim has. */
void rc_claim_done(struct rc_claim *claim);
/* Stands in the line: news will follow, perhaps at once. */
void rc_claim_ask(struct rc_claim *claim);
/* Looks again whether it is its turn: room has changed. */
void rc_claim_look(struct rc_claim *claim);
/* Leaves it, from any phase; no news will come. */
void rc_claim_drop(struct rc_claim *claim);
/* The session has ended, and the node with it. */
void rc_claim_expired(struct rc_claim *claim);

/* Name of the node, without its directory. */
const char *rc_claim_name(const struct rc_claim *claim);

#endif
