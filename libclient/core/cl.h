/* The client as a pure machine: it calls no clock, socket, thread or random source. Time and bytes come in,
 * bytes, a wish for a connection and a time to wake come out, and the callbacks of <pando/pando.h> are called
 * on the way. libclient/loop drives it with sockets; a simulator can with anything else.
 *
 *     cl_new, cl_start
 *     for ever, and for each of the CL_LINKS slots:
 *             cl_link             which connection there should be; another id than yours: drop yours, make this one
 *             cl_opened/cl_lost   it is there; it could not be made, or broke
 *             cl_output, cl_sent  bytes to send, and how many of them went
 *             cl_room, cl_received  where to receive to, and how much came
 *             cl_tick             at cl_due_ms at the latest
 *     cl_close, cl_last_words, cl_free
 *
 * Any function that takes now_ms may call back, and a callback may call everything here but these and
 * cl_free. After each of them ask cl_over: true when a callback has closed the client, and then only
 * cl_last_words and cl_free are left.
 *
 * Requests are made by cl_make_... (cl_request.c), in any thread, and given to cl_submit, on the machine's
 * own one. */
#ifndef PANDO_LIBCLIENT_CL_H
#define PANDO_LIBCLIENT_CL_H

#include "pando/pando.h"
#include "schema/runtime/rt_codec.h"

struct cl;
struct cl_request;

enum {
	CL_PASSWD_BYTES = 16,
	CL_LINKS = 8, /* attempts to connect that may overlap */
	CL_NO_SERVER = INT32_MAX,
	CL_GRACE_MS_MIN = 100,
	CL_REFUSAL_MS = 10000, /* for so long, refused credentials may be about to be replaced */
	CL_REPLY_BYTES_MAX = (64 << 20) + (1 << 16), /* a server's largest answer, and its header */
};

/* For whoever hands requests, watches and timers from thread to thread: a link that needs no memory. The
 * machine itself looks only at `guarded`. */
struct cl_post {
	struct cl_post *next;
	uint8_t kind;
	bool posted;
	bool guarded;     /* its callback is the library's own: see cl_config.enter */
	bool dead;        /* a watch or timer: free it */
	int64_t after_ms; /* a timer: when; -1 to stop it */
};

struct cl_config {
	struct pando *handle; /* what callbacks are given */
	uint32_t servers;     /* how many there are; the driver knows their names */
	uint64_t seed;        /* of the order of servers and of pauses */
	int32_t session_timeout_ms;
	int32_t connect_timeout_ms; /* 0: the session timeout */
	int32_t grace_ms;           /* 0 for none */
	int32_t request_timeout_ms; /* or PANDO_FOREVER */
	bool read_only;
	bool renew;
	bool linearizable;  /* of the calls that are made with it */
	bool has_unordered_reads;
	int64_t session_id; /* 0, or a session to take up */
	uint8_t passwd[CL_PASSWD_BYTES];
	size_t queue_bytes;
	_Atomic size_t request_bytes; /* a driver may raise its own while other threads make requests */
	size_t reply_bytes;
	const char *chroot; /* "" or a path without a / at its end */
	uint32_t chroot_len;
	pando_state_fn *state_fn;
	void *state_arg;
	/* With it, every connection begins with a SASL login. It is called with PANDO_OK and no challenge
	 * to begin one, and then with each of the server's challenges; the driver answers each such call
	 * later with cl_login_step or cl_login_failed. Any other result is the server's refusal. */
	void (*login_fn)(void *arg, int result, const struct rt_slice *challenge);
	/* With it, every connection begins with an addauth, after any SASL login. It is called with PANDO_OK for the
	 * present SCHEME:ID, which is copied at once, or NULL if cl_login_identity will supply it. Any other result is
	 * the server's refusal. */
	const char *(*identity_fn)(void *arg, int result);
	void *login_arg;
	/* Asked before a callback runs that is not `guarded`, with the post of its watch or timer, or NULL for a
	 * request: false forbids it. leave is told when it has returned. Both may be NULL. */
	bool (*enter)(void *gate, struct cl_post *post);
	void (*leave)(void *gate, bool had_post);
	void *gate;
};

/* --- memory: every call may fail, and the library survives it */

extern struct pando_allocator cl_memory;
/* As malloc does it; alloc0 clears what it gives. */
void *cl_alloc(size_t bytes);
void *cl_alloc0(size_t bytes);
void *cl_resize(void *p, size_t bytes);
/* NULL is fine. */
void cl_release(void *p);

/* --- the machine */

/* config is copied; its chroot has to stay. NULL without memory. */
struct cl *cl_new(const struct cl_config *config);
void cl_free(struct cl *cl);

/* What it was made with. */
const struct cl_config *cl_config(const struct cl *cl);

void cl_start(struct cl *cl, int64_t now_ms);

/* The driver has numbered its servers anew: there are `count`, and `servers` has the number for each slot's
 * connection, or CL_NO_SERVER. Without memory nothing changes. It never calls back. */
void cl_set_servers(struct cl *cl, uint32_t count, const uint32_t servers[CL_LINKS]);

/* The connection that a slot should have. Drop all that are no longer wanted before sending on any. */
struct cl_link {
	uint32_t id;     /* raised for each connection that is wanted, and for its end */
	uint32_t server; /* below config.servers */
	bool wanted;     /* false: none at the moment */
	bool is_late;    /* it stays open, but the delay is worth reporting */
	bool declined;   /* the server has given the following reason */
	const char *why; /* the machine itself gave up the one before, for this reason; else NULL */
	enum pando_reason reason;
};
struct cl_link cl_link(const struct cl *cl, uint32_t slot);
/* Changes whenever a slot gets another id or becomes late. */
uint32_t cl_links_version(const struct cl *cl);
/* The slot of the session's connection, or else of the newest attempt. */
uint32_t cl_slot(const struct cl *cl);

/* Optional, before cl_opened: TCP is connected, and TLS begins if the connection is still wanted afterwards. */
void cl_securing(struct cl *cl, uint32_t slot, int64_t now_ms);
void cl_opened(struct cl *cl, uint32_t slot, int64_t now_ms);
void cl_lost(struct cl *cl, uint32_t slot, int64_t now_ms);
/* Holds new requests back until the connection is lost. True once all others are answered, so that none can fail. */
bool cl_drain(struct cl *cl);

/* Beside the session's connection: ask whether that server can write, and report it with cl_probed. */
struct cl_probe {
	bool wanted;
	uint32_t server;
};
struct cl_probe cl_probe(const struct cl *cl);
void cl_probed(struct cl *cl, bool can_write, int64_t now_ms);

/* The next token of the login, which is copied; complete: the mechanism has no more after it. */
void cl_login_step(struct cl *cl, struct rt_slice token, bool complete, int64_t now_ms);
/* The SCHEME:ID that identity_fn could not give at once. It is copied, or ignored if that login is over. */
void cl_login_identity(struct cl *cl, const char *identity, int64_t now_ms);
/* The mechanism cannot go on. */
void cl_login_failed(struct cl *cl, int64_t now_ms);
/* After cl_lost: every server has refused the client's certificate for CL_REFUSAL_MS. */
void cl_certificate_refused(struct cl *cl, int64_t now_ms);

/* Where to put what is received: one byte at least. */
uint8_t *cl_room(struct cl *cl, uint32_t slot, size_t *ret_room);
void cl_received(struct cl *cl, uint32_t slot, size_t bytes, int64_t now_ms);

/* What is to be sent; 0 bytes for nothing. Valid until the next call but cl_sent. */
size_t cl_output(struct cl *cl, uint32_t slot, const uint8_t **ret_bytes, int64_t now_ms);
void cl_sent(struct cl *cl, uint32_t slot, size_t bytes);

/* When cl_tick is due; INT64_MAX for never. */
int64_t cl_due_ms(const struct cl *cl);
void cl_tick(struct cl *cl, int64_t now_ms);

/* Completes everything with PANDO_CLOSED or PANDO_UNKNOWN, tells watches and the state callback, and makes
 * cl_over true. The second time it does nothing. */
void cl_close(struct cl *cl, bool end_session);
bool cl_over(const struct cl *cl);

/* After cl_close: whether there are still bytes for cl_output. The server closes the connection when it has
 * them all. */
bool cl_last_words(const struct cl *cl);
/* Whether it has ever sent the create of an ephemeral node, or has resumed another client's session. */
bool cl_may_own_nodes(const struct cl *cl);

/* --- what other threads may read: each is one number, never torn */

/* As pando_state, _session_id, _session_timeout and _features. */
enum pando_state cl_state(const struct cl *cl);
int64_t cl_session_id(const struct cl *cl);
int32_t cl_session_timeout_ms(const struct cl *cl);
/* As pando_session_grace. */
int32_t cl_session_grace_ms(const struct cl *cl);
/* When the session may be over, on the clock of now_ms. */
int64_t cl_session_until_ms(const struct cl *cl);
/* That time less a safety margin: the end of pando_session_left. */
int64_t cl_session_safe_until_ms(const struct cl *cl);
unsigned cl_features(const struct cl *cl);
/* As pando_login_refused, apart from certificates. */
bool cl_login_refused(const struct cl *cl);
size_t cl_frame_bytes(const struct cl *cl); /* the server's longest request, or 0; only on the client's thread */
/* Only on the machine's thread. */
void cl_session_passwd(const struct cl *cl, uint8_t *ret_passwd);

/* --- requests */

/* Takes r over. 0, or a result with which it was refused: then r is freed and done is not called. With
 * `accepted` it was accepted before (by cl_admit, in another thread) and is answered in any case. */
int cl_submit(struct cl *cl, struct cl_request *r, bool accepted, int64_t now_ms);

/* As pando_guard_withdraw. */
unsigned cl_withdraw(struct cl *cl, const void *arg, bool writes, unsigned limit);

/* Whether there is room for one more request: counts it if so. Any thread. */
bool cl_admit(struct cl *cl, struct cl_request *r);

/* Sets what cl_make_... leaves open. timeout_ms as in pando.h. */
void cl_request_set(struct cl_request *r, int timeout_ms, pando_done_fn *done, void *arg);
/* Lets a read be repeated even if it may then show writes that were submitted after it. */
void cl_request_unorder(struct cl_request *r);
struct cl_post *cl_request_post(struct cl_request *r);
struct cl_request *cl_request_of_post(struct cl_post *post);
/* One that was never submitted; refuse tells its caller. */
void cl_request_free(struct cl_request *r);
void cl_request_refuse(struct cl_request *r, struct pando *handle, int result);
/* Bytes that are enough for a copy of the reply if this is a write; 0 for others. */
size_t cl_reply_bound(const struct cl_request *r);

/* Each makes a request: 0 and *ret, or PANDO_INVALID, PANDO_TOO_LARGE or PANDO_NO_MEMORY. */
int cl_make_create(const struct cl_config *config, const char *path, const struct pando_node *node,
	struct cl_request **ret);
int cl_make_delete(
	const struct cl_config *config, const char *path, int version, struct cl_request **ret);
int cl_make_set(const struct cl_config *config, const char *path, const void *data, size_t data_len,
	int version, struct cl_request **ret);
int cl_make_set_acl(const struct cl_config *config, const char *path, const struct pando_acl *acl,
	int version, struct cl_request **ret);
enum cl_read { CL_EXISTS, CL_GET, CL_CHILDREN, CL_GET_CONFIG };
int cl_make_read(const struct cl_config *config, enum cl_read what, const char *path,
	struct pando_watch *watch, struct cl_request **ret);
int cl_make_page(const struct cl_config *config, const char *path, const struct pando_page *page,
	struct pando_watch *watch, struct cl_request **ret);
enum cl_path_op { CL_SYNC, CL_COUNT, CL_EPHEMERALS, CL_GET_ACL };
int cl_make_path(const struct cl_config *config, enum cl_path_op what, const char *path,
	struct cl_request **ret);
int cl_make_auth(const struct cl_config *config, const char *scheme, const void *credential,
	size_t len, struct cl_request **ret);
int cl_make_all_ephemerals(
	const struct cl_config *config, const char *path, struct cl_request **ret);
int cl_make_my_subtrees(const struct cl_config *config, struct cl_request **ret);
int cl_make_who_am_i(const struct cl_config *config, struct cl_request **ret);
int cl_make_backup(const struct cl_config *config, int64_t part, struct cl_request **ret);
/* Repeating it does no harm, so it is not numbered, and is sent again like a read. */
int cl_make_terminate(
	const struct cl_config *config, int64_t session_id, bool now, struct cl_request **ret);
/* Likewise. */
int cl_make_purge(const struct cl_config *config, const char *path, struct cl_request **ret);
/* Likewise. */
int cl_make_keyspace_open(const struct cl_config *config, const char *root,
	enum pando_dialect dialect, int64_t min_revision, struct cl_request **ret);
int cl_make_keyspace_query(const struct cl_config *config, const char *root,
	enum pando_dialect dialect, enum pando_keyspace_figure figure, struct cl_request **ret);
int cl_make_keyspace_flags(const struct cl_config *config, const char *root, const void *key,
	size_t key_len, struct cl_request **ret);
int cl_make_reconfig(const struct cl_config *config, const struct pando_members *members,
	struct cl_request **ret);
int cl_make_end(const struct cl_config *config, struct cl_request **ret);
/* Asks no server: it is answered as soon as there is a session. */
int cl_make_wait(const struct cl_config *config, struct cl_request **ret);
int cl_make_add_watch(const struct cl_config *config, const char *path, bool recursive,
	struct pando_watch *watch, struct cl_request **ret);
int cl_make_create_with_parents(const struct cl_config *config, const char *path,
	const struct pando_node *node, const struct pando_node *parents, struct cl_request **ret);
int cl_make_delete_recursive(
	const struct cl_config *config, const char *path, unsigned limit, struct cl_request **ret);
int cl_make_multi(
	const struct cl_config *config, const struct pando_multi *multi, struct cl_request **ret);

/* NULL without memory. config has to stay for as long as operations are added. */
struct pando_multi *cl_multi_new(const struct cl_config *config);
/* As pando_guard_fence and pando_guard_refuse_multi. */
int cl_multi_fence(struct pando_multi *m, const char *node, int64_t session_id);
int cl_multi_refuse(struct pando_multi *m, int result);

/* A copy that stands on its own, in `block` when that has room enough, else in new memory; block is freed
 * then. NULL without memory. block may be NULL. */
struct pando_reply *cl_reply_copy(const struct pando_reply *reply, void *block, size_t block_bytes);

/* --- watches and timers: made in any thread, used on the machine's */

/* Not known to the machine before cl_watch_join. */
struct pando_watch *cl_watch_new(struct pando *handle, pando_watch_fn *fn, void *arg);
void cl_watch_join(struct cl *cl, struct pando_watch *watch);
/* Cancels and frees it, whatever it is set for or on its way to be set for. Before it has joined a machine,
 * cl may be NULL; likewise with timers. */
void cl_watch_free(struct cl *cl, struct pando_watch *watch);
void cl_watch_on_refusal(struct pando_watch *watch, pando_watch_fn *fn);
struct pando *cl_watch_handle(const struct pando_watch *watch);
struct cl_post *cl_watch_post(struct pando_watch *watch);
struct pando_watch *cl_watch_of_post(struct cl_post *post);

struct pando_timer *cl_timer_new(struct pando *handle, pando_timer_fn *fn, void *arg);
/* The machine knows it from now on; again is fine. */
void cl_timer_join(struct cl *cl, struct pando_timer *timer);
void cl_timer_free(struct cl *cl, struct pando_timer *timer);
/* after_ms below 0 stops it. */
void cl_timer_set(struct cl *cl, struct pando_timer *timer, int64_t after_ms, int64_t now_ms);
struct pando *cl_timer_handle(const struct pando_timer *timer);
struct cl_post *cl_timer_post(struct pando_timer *timer);
struct pando_timer *cl_timer_of_post(struct cl_post *post);

#endif
