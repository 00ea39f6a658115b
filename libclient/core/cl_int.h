/* The inside of the client's machine: for this folder only. */
#ifndef PANDO_LIBCLIENT_CL_INT_H
#define PANDO_LIBCLIENT_CL_INT_H

#include "libclient/core/cl.h"
#include "schema/runtime/rt_list.h"
#include "schema/runtime/rt_rand.h"
#include "schema/wire_gen.h"

enum {
	/* A frame begins with its length and the request_header; a numbered write has a write_number behind
	 * that. The room for one is kept before every body, so that a frame is never moved. */
	FRAME_HEAD = 4 + WIRE_REQUEST_HEADER_BYTES,
	NUMBER_BYTES = 16,
	FRAME_ROOM = FRAME_HEAD + NUMBER_BYTES,

	OUT_BYTES = 64 << 10,
	IN_BYTES = 64 << 10,
	WATCH_PACKET_BYTES = 128 << 10, /* far below what any server takes */

	/* So many connections in a row may break with the same request the oldest unanswered one: then it is
	 * what breaks them (too large for this server, say), and is given up. */
	TRIES_MAX = 20,

	CL_OP_WAIT = -1000, /* no operation of the protocol */
};

/* --- times (cl_due.c): a pairing heap, which needs no memory of its own */

struct cl_due {
	int64_t at_ms;
	struct cl_due *child, *next, *prev; /* prev: of the first child its parent */
	uint8_t kind;                       /* enum due_kind */
	bool set;
};
enum due_kind { DUE_REQUEST, DUE_TIMER };

/* due must not be set. */
void due_add(struct cl_due **root, struct cl_due *due, int64_t at_ms);
/* What is not set stays so. */
void due_remove(struct cl_due **root, struct cl_due *due);

/* --- requests */

/* The operations of a multi, with room for their outcomes: a write's result needs no memory when it comes. */
struct cl_parts {
	uint32_t count;
	bool reads;
	bool lists;       /* a write whose answer may have names of children */
	bool txn;         /* only a server with PANDO_TRANSACTIONS can decode it */
	bool single;      /* the caller made a single call, and gets the one part as the reply */
	bool conditional; /* the answer has the first then_count parts, or the others */
	uint32_t then_count;
	int64_t holder; /* the session whose lock fences it, or 0 */
	struct cl_part {
		int32_t op;
		bool is_fence; /* it checks the node of a lock's holder */
		bool has_stat; /* its answer has one */
		struct pando_stat stat;
	} * part;
	struct pando_reply *reply;
};

enum {
	REQUEST_WRITE = 1,  /* enters the server's log */
	REQUEST_FLYING = 2, /* its bytes are on their way on this connection */
	REQUEST_SENT = 4,   /* it went out whole on an earlier one: a write may have been applied */
	REQUEST_ANSWERED = 8,  /* the caller has its result; it only waits for the server's */
	REQUEST_ABSOLUTE = 16, /* outside of the chroot */
	REQUEST_COUNTED = 32,  /* in queue_bytes */
	REQUEST_AFTER_SYNC =
		64, /* a read that has to see all that was acknowledged before it was made */
	REQUEST_ACCEPTED = 128, /* an identity that a server has accepted */
	REQUEST_EPHEMERAL = 256, /* creates an ephemeral node */
	REQUEST_SMALL_PAGE = 512, /* if the server cuts it */
	REQUEST_ORDERED = 1024,   /* a read that must not show the writes of later calls */
	REQUEST_OVERTAKEN = 2048, /* such a write went out on a connection that has lost this read's answer */
};

enum window_kind { WINDOW_REQUESTS, WINDOW_REPLIES, WINDOWS };

struct cl_request {
	struct rt_list in; /* the list that it stands in */
	struct cl_due due;
	struct cl_post post;
	pando_done_fn *done;
	void *arg;
	int64_t number;  /* of a write on an extended connection; 0: not given yet */
	unsigned needs;  /* bits of enum pando_feature; never sent to a server without them */
	int64_t sent_ms; /* when it was sent last */
	uint64_t end_at; /* its last byte among all of the connection */
	int64_t window_at[WINDOWS]; /* what cl_window.sent was before it */
	uint64_t serial; /* in the order in which requests were submitted */
	struct pando_watch *watch;
	struct cl_spot *spot;     /* what the watch is to be set on, once this was submitted */
	struct cl_spot *own_spot; /* made for it, in case there is none yet */
	struct cl_parts *parts;
	int32_t timeout_ms;
	int32_t op;
	int32_t xid;
	int32_t sync_xid; /* of the sync that went out before it, until that is answered; or 0 */
	int32_t why;      /* it is completed without an answer */
	uint16_t flags;
	uint16_t tries;
	uint8_t watch_kind; /* enum watch_kind */
	uint32_t body_len;
	uint32_t value_bytes; /* of those, the values of keys */
	uint32_t page_len; /* of the whole body if it asks for a page (cl_page.c); otherwise 0 */
	uint32_t bytes;  /* counted against queue_bytes */
	uint8_t frame[]; /* FRAME_ROOM, then the body */
};

/* The bit of an operation that came after ZooKeeper 3.4; 0 for the others. */
static inline uint32_t newer_op(int32_t op)
{
	if (op > WIRE_OP_MULTI && op <= WIRE_OP_MULTI_READ)
		return 1U << (op - WIRE_OP_CREATE2);
	if (op >= WIRE_OP_GET_EPHEMERALS && op <= WIRE_OP_WHO_AM_I)
		return 1U << (op - WIRE_OP_GET_EPHEMERALS + 8);
	return 0;
}

/* A request with room for a body of `len` bytes, which *w then writes. */
int request_new(const struct cl_config *config, int32_t op, size_t len, struct cl_request **ret,
	struct rt_writer *ret_w);

/* The same, where so many of those bytes are values of keys, which do not count against the limit. */
int request_with_values(const struct cl_config *config, int32_t op, size_t len, size_t value_bytes,
	struct cl_request **ret, struct rt_writer *ret_w);

/* Ends it: takes it out of all lists, calls back and frees it. An identity stays, when the server takes it.
 * */
void request_reply(struct cl *cl, struct cl_request *r, const struct pando_reply *reply);
/* The same without an answer: complete_run calls back, when all lists are in order. `why` is the result, or
 * the cause of PANDO_UNKNOWN for a write that may have been applied. */
void request_fail(struct cl *cl, struct cl_request *r, int why);
void complete_run(struct cl *cl);
/* Nobody waits for it. */
void request_drop(struct cl *cl, struct cl_request *r);

/* --- arguments on their way into a request (cl_request.c) */

/* Bytes that live while a request is encoded, mostly without an allocation. Zeroed at first. */
struct temp {
	uint8_t *p;
	uint8_t small[240];
};
/* NULL without memory. */
uint8_t *temp_get(struct temp *t, size_t bytes);
void temp_done(struct temp *t);

/* The path as the server knows it, with the chroot before it; *ret is good until temp_done. */
int path_get(
	struct temp *t, const struct cl_config *config, const char *path, struct rt_slice *ret);
int data_get(const struct cl_config *config, const void *data, size_t len, struct rt_slice *ret);
int acl_get(struct temp *t, const struct pando_acl *acl, struct rt_vec *ret);

/* What a node that is to be made is in a request. */
struct create_body {
	int32_t op;
	bool is_ephemeral;
	size_t size;
	struct wire_create_request plain;
	struct wire_create_ttl_request with_ttl;
	struct temp path, acl;
};
int create_get(struct create_body *b, const struct cl_config *config, const char *path,
	const struct pando_node *node);
void create_encode(struct rt_writer *w, const struct create_body *b);
void create_done(struct create_body *b);

/* --- watches (cl_watch.c) */

enum watch_kind { WATCH_NONE, WATCH_DATA, WATCH_EXISTS, WATCH_CHILDREN, WATCH_STAY, WATCH_DEEP };
enum { WATCH_LISTS = 4 }; /* data (and exists), children, stay, deep */

/* A path that is watched, or about to be. */
struct cl_spot {
	struct cl_spot *next_hash;
	struct rt_list all;
	struct rt_list watches[WATCH_LISTS];
	uint64_t hash;
	uint32_t pending; /* requests on their way that would set a watch here */
	uint32_t len;
	bool absolute; /* outside of the chroot */
	bool missing;  /* the node was not there when it was looked at last */
	char path[];   /* as the server knows it; a zero behind it */
};

struct pando_watch {
	struct pando *handle;
	struct cl_post post;
	struct rt_list all;     /* cl->watches, once it has joined */
	struct rt_list spot_in; /* in spot->watches[] */
	struct rt_list fire;    /* in a list of those about to be called */
	struct cl_spot *spot;   /* where it is set, or NULL */
	pando_watch_fn *fn, *on_refusal;
	void *arg;
	uint32_t refs; /* its owner's, and one of each request that has it */
	uint8_t kind;
	bool cancelled;
};

struct cl_watches {
	struct cl_spot **slots;
	uint32_t mask;
	uint32_t count;
	uint32_t deep; /* recursive watches that are set */
	struct rt_list spots;
	struct rt_list all;
	/* Events that may come again after a reconnect: those of the newest zxid, and of a replay that is not
	 * over. */
	int64_t event_zxid; /* the newest */
	int64_t since_zxid; /* events above it are asked for */
	uint8_t *seen;
	size_t seen_len, seen_cap;
	size_t seen_old,
		seen_at; /* what earlier connections told ends there; the search goes on here */
	bool replaying;
};

struct cl_spot *spot_new(struct rt_slice path, bool absolute);
void watch_ref(struct pando_watch *w);
void watch_unref(struct pando_watch *w);

/* Makes a new request set the watch, which may be NULL. 0 or PANDO_NO_MEMORY. */
int request_add_watch(
	struct cl_request *r, struct pando_watch *watch, enum watch_kind kind, struct rt_slice path);

/* A request that would set a watch is accepted: its spot becomes the one of that path. False without memory.
 * */
bool watch_begin(struct cl *cl, struct cl_request *r);
/* It ends: result as the server said, or not sent. Sets the watch if it is to be. */
void watch_end(struct cl *cl, struct cl_request *r, int result);
/* Whether a watch that stays sees all that this request's would. */
bool watch_is_covered(const struct cl_request *r);
void watch_event(struct cl *cl, const struct wire_reply_header *h, struct rt_reader *r);
/* Takes all watches off, telling them; or only those that stay. */
void watch_end_all(struct cl *cl);
void watch_end_lasting(struct cl *cl);
/* A connection has ended; all watches are on again. */
void watch_link_lost(struct cl *cl);
void watch_replayed(struct cl *cl);
/* Requests that set all watches again, at the end of list. PANDO_NO_MEMORY leaves the list as far as it came.
 * */
int watch_resume(struct cl *cl, struct rt_list *list);
/* The watches that stay are on again; what happened meanwhile is lost with a ZooKeeper. */
void watch_missed(struct cl *cl);
void watches_init(struct cl *cl);
void watches_done(struct cl *cl);

/* --- timers */

struct pando_timer {
	struct pando *handle;
	struct cl_post post;
	struct rt_list all;
	struct cl_due due;
	pando_timer_fn *fn;
	void *arg;
};
/* Its time has come: it is not set any more, and calls back. */
void timer_fire(struct cl *cl, struct pando_timer *t);

/* --- the machine */

enum phase {
	CL_IDLE,    /* not started, or ended */
	CL_DIALING, /* see cl_dial.c */
	CL_LOGIN,   /* there is a session, and the login comes before all else */
	CL_LIVE,
};

enum { HANDSHAKE_BYTES = 96 }; /* more than a request, or the known fields of an answer */

struct cl_handshake {
	uint8_t out[HANDSHAKE_BYTES];
	uint8_t in[2 * HANDSHAKE_BYTES]; /* the second half takes whatever a later release appends */
	size_t out_len, sent, received;
	int64_t receipt_ms; /* when the server said that it had proposed it; or 0 */
};

enum attempt_stage {
	ATTEMPT_FREE,
	ATTEMPT_DIALING,  /* the lookup and TCP */
	ATTEMPT_SECURING, /* TLS */
	ATTEMPT_SPARE,    /* open, and waiting for its turn */
	ATTEMPT_SHAKING,
	ATTEMPT_SESSION,
};

struct cl_attempt {
	struct cl_link link;
	enum attempt_stage stage;
	int64_t dialled_ms;
	int64_t since_ms, late_ms, reserved_until_ms; /* of this stage */
	int64_t slowest_ms;                           /* the longest that an earlier one took */
	struct cl_handshake handshake;
};

/* The latest answer that had rivals (D3 in cl_dial.c). */
struct cl_answer {
	uint32_t server; /* or CL_NO_SERVER */
	int64_t at_ms;
	int64_t took_ms; /* the slowest stage of its attempt */
	int64_t rivals_until_ms; /* 0 once they are closed */
};

struct cl_dial {
	struct cl_attempt attempts[CL_LINKS];
	uint32_t version, slot; /* as cl_links_version and cl_slot */
	int64_t due_ms;
	int64_t step_until_ms; /* the newest attempt's head start */
	int64_t connect_ms;    /* that the last TCP connect took */
	struct cl_answer answer;
};

struct cl_in {
	uint8_t *p;
	size_t len, at, cap;
	/* A frame that cannot be kept: its header was looked at, the rest is passed over. */
	uint64_t skip;
};

struct cl_out {
	uint8_t *p;
	size_t len, at;
	struct cl_request *writing; /* a frame that did not fit: the rest from writing_at on */
	size_t writing_at;
	uint64_t put, went; /* bytes of this connection: written here, and sent by the driver */
};

/* A session that has ended while numbered writes were unanswered: their results are asked for. */
struct cl_settle {
	struct rt_list requests; /* all that it left, in order */
	int64_t session_id;
	uint8_t passwd[CL_PASSWD_BYTES];
	int64_t from; /* the next result wanted */
};

struct cl_login {
	bool awaits_reply;
	bool sent_last; /* the reply only says whether the server agrees */
	bool awaits_identity; /* from the driver */
	bool sent_identity;
	bool succeeded_once;
	bool is_refused;   /* other threads read it */
	uint32_t refusals; /* by servers, since the last success */
	int64_t refused_since_ms;
	int64_t give_up_ms; /* the session, unless a login succeeds before; 0 while none has failed */
};

struct cl_lease {
	int64_t safe_until_ms;
	int32_t grace_ms;  /* in force with this server, or the last one; 0 for none */
	bool announced;    /* a ping on this connection has carried it */
	bool leaving;      /* the last ping takes it back */
	bool fell_silent;  /* the last server did, and no other has answered yet */
	uint8_t doublings; /* of the patience with a silent server */
	/* The rounds of syncs at a ZooKeeper; see cl_lease.c. */
	int32_t sync_xid;     /* of the one that is out, or 0 */
	int64_t touched_ms;   /* when the last round's first sync, or the handshake, was sent */
	int64_t proving_ms;   /* what the second sync will prove; 0 unless that one is out */
	int64_t round_due_ms; /* of the next */
};

/* One of the two send windows; see cl_window.c. */
struct cl_window {
	int64_t sent;
	int64_t since_ms, answered_then; /* the beginning of this period */
	int64_t last_period;             /* answered in the one before */
};

struct cl_command {
	struct wire_command record;
	uint8_t verb[WIRE_COMMAND_VERB_BYTES];
	uint64_t serial;           /* of the request that began it; 0 for none */
	uint64_t announced_serial; /* of the command that this connection knows */
	bool awaits_answer;
};

struct cl {
	struct cl_config config;
	int64_t now_ms;
	enum phase phase;
	struct cl_dial dial;
	struct cl_probe probe;
	struct rt_rand rand;
	uint32_t *order;   /* of the servers */
	uint32_t order_at; /* the next one */
	uint32_t failures; /* attempts since a request was last answered */
	uint32_t sessions_ended; /* since a request other than a login was last answered */
	int64_t pause_until_ms;
	int64_t phase_until_ms; /* the login takes that long at most */

	/* the session */
	int64_t session_id;
	uint8_t passwd[CL_PASSWD_BYTES];
	int32_t timeout_ms;
	int64_t last_zxid;  /* newest that was seen, of replies and events: for the handshake */
	int64_t reply_zxid; /* of the last reply */
	int64_t until_ms;
	struct cl_lease lease;
	enum pando_state state;
	unsigned features;
	bool extended;
	bool writable_once; /* a server that can write has this session */
	bool may_own_nodes;
	bool ending;        /* a closeSession was accepted: nothing is, behind it */
	bool over;          /* closed: see cl_last_words */
	uint64_t submitted; /* serial of the last request */
	int stopped; /* why there is no session any more, nor will be: _SESSION_EXPIRED, _CLOSED */
	int64_t told_session;    /* the one that CONNECTED was last told of */
	int64_t last_number;     /* given to a write */
	int64_t answered_number; /* the results of all numbers up to it are known */
	uint32_t frame_bytes;    /* longest request that this server takes; 0: it did not say */

	/* the connection */
	int32_t xid;
	int64_t heard_ms; /* last sign that requests are being answered */
	int64_t ping_ms;  /* since when a ping is out, or about to be; 0: none is */
	uint64_t ping_at; /* how much of this connection was before it */
	bool want_ping;
	bool ready; /* identities, watches and the results of an earlier session are behind us */
	int64_t spoke_ms; /* last frame written */
	uint64_t
		synced; /* requests up to this serial were submitted before the last sync went out */
	int32_t sync_err;  /* what the last one that was answered came to */
	uint32_t numbered; /* writes sent with a number, and not answered */
	int64_t probe_due_ms;
	uint32_t probe_pause_ms;
	/* Of a ZooKeeper, as bits of newer_op: what it has answered, and what it does not know. See I5. */
	uint32_t ops_known, ops_unknown;
	bool is_draining; /* see cl_drain */
	bool trying;    /* one that is neither is on its way */
	bool sent_away; /* it closes the connection, because of one that it does not know */
	struct cl_login login;
	struct cl_command command;
	struct cl_window windows[WINDOWS];
	struct cl_in in;
	struct cl_out out;

	struct rt_list
		first; /* to be sent before `waiting`: identities, watches, what was unanswered */
	struct rt_list waiting;    /* to be sent */
	struct rt_list sent;       /* waiting for their answers, in order */
	struct rt_list sent_auth;  /* likewise; identities and */
	struct rt_list sent_watch; /* sets of watches are answered in an order of their own */
	struct rt_list later;      /* refused with "later": again when nothing is on its way */
	struct rt_list identities;
	struct rt_list waiters;   /* CL_OP_WAIT: for a session */
	struct rt_list completed; /* result known, callback to come */
	struct cl_settle settle;
	struct cl_due *due;
	struct cl_watches watch;
	struct rt_list timers;
	struct cl_request *farewell; /* the closeSession of cl_close, made before it is needed */
	bool farewell_due;
	struct cl_request *torn; /* at cl_close half of it was out */
	size_t queue_bytes;      /* changed by all threads */

	/* names, lists and the like of the reply that is being told */
	void *scratch;
	size_t scratch_cap;
};

/* Whether the callback of that post goes through config.enter and config.leave. */
static inline bool is_gated(const struct cl *cl, const struct cl_post *post)
{
	return cl->config.enter != NULL && !post->guarded;
}

/* cl_reply.c: one whole frame behind its length. False when the connection makes no sense any more. */
bool reply_take(struct cl *cl, uint8_t *frame, size_t len);
/* The answer of a frame that could not be kept. */
bool reply_lost(struct cl *cl, const struct wire_reply_header *h, int why);
/* The answer of r from a body; also what PANDO_RESULTS remembered. Calls back and frees it. */
void reply_tell(struct cl *cl, struct cl_request *r, const struct wire_reply_header *h,
	uint8_t *body, size_t len);

/* cl_lease.c: a handshake has been answered, and timeout and features are set. */
void lease_begin(struct cl *cl, bool same_session);
/* The session is over. */
void lease_end(struct cl *cl);
/* The grace period if one is in force, else the session timeout. */
int32_t lease_length_ms(const struct cl *cl);
/* A request that was sent at that time has been answered; or the ping that is out. */
void lease_extend(struct cl *cl, int64_t sent_ms);
void lease_ping_answered(struct cl *cl);
/* Whether a sync takes the place of each ping, and the answer to one. */
bool lease_needs_syncs(const struct cl *cl);
void lease_sync_answered(struct cl *cl, int32_t err);
/* When to ping; and, while a ping is out, when to try another server. lease_gave_up reports that. */
int64_t lease_ping_due_ms(const struct cl *cl);
int64_t lease_give_up_ms(const struct cl *cl);
void lease_gave_up(struct cl *cl);
/* A prompt reply to what was sent at that time restores the patience. */
void lease_note_latency(struct cl *cl, int64_t sent_ms);
/* The pause before an attempt to connect: shortened so as to be back within the grace period. */
int64_t lease_limit_backoff_ms(const struct cl *cl, int64_t ms);
/* A ping is being sent. False if it has no body. */
bool lease_ping_body(struct cl *cl, struct wire_ping_request *ret);
/* The client closes, and the session is to stay: a last ping cancels the grace period. */
void lease_leave(struct cl *cl);

/* cl_window.c: a handshake has been answered; a request is being sent; whether that one may follow. */
void send_window_begin(struct cl *cl);
void send_window_enter(struct cl *cl, struct cl_request *r);
bool send_window_is_open(struct cl *cl, const struct cl_request *r);

/* A Stat as the caller gets it. */
void reply_stat(const struct cl *cl, const struct wire_stat *s, struct pando_stat *ret);

/* cl_keys.c: whether a frame of so many bytes, with those values, is within a limit. */
bool keys_frame_fits(size_t bytes, size_t value_bytes, size_t limit);
/* Sets the result and the number of a reply about a keyspace. False if it is malformed. */
bool keys_reply(struct rt_reader *body, int32_t op, struct pando_reply *reply);

/* cl_page.c: chooses the form in which a page is requested from this server. */
void page_prepare(const struct cl *cl, struct cl_request *r);
/* As reply_tell, for a page that the server has not refused. */
void page_reply(struct cl *cl, struct cl_request *r, int64_t zxid, uint8_t *body, size_t len);

/* cl_command.c: takes over the command of a request from cl_make_command. */
void command_begin(struct cl *cl, const struct cl_request *r);
/* Whether the request must wait until the server knows its command, which this then announces. */
bool command_holds_back(struct cl *cl, const struct cl_request *r);
/* The server's answer to that. False as for reply_take. */
bool command_answered(struct cl *cl, int32_t err, struct rt_reader *body);

/* cl_login.c: enters CL_LOGIN. */
void login_begin(struct cl *cl);
/* A frame in that phase. False as for reply_take. */
bool login_take(struct cl *cl, uint8_t *frame, size_t len);
/* session_lost, for a login that has failed or taken too long. */
void login_lost(struct cl *cl, const char *why);
/* After an identity that was once accepted has been refused and dropped. Ends the session if no login is left. */
void login_revoked(struct cl *cl);
/* The program offers another identity. */
void login_identity_added(struct cl *cl);
/* Whether each connection passes through CL_LOGIN. */
static inline bool login_is_set(const struct cl *cl)
{
	return cl->config.login_fn != NULL || cl->config.identity_fn != NULL;
}

/* cl_dial.c: closes all connections and enters CL_DIALING. Only dial_tick starts attempts; it is due at dial.due_ms. */
void dial_begin(struct cl *cl);
void dial_tick(struct cl *cl);
/* why is for the driver to report, or NULL. */
void dial_close(struct cl *cl, struct cl_attempt *a, enum pando_reason reason, const char *why);
void dial_close_all(struct cl *cl);
/* The server has a leader, and has proposed the handshake. */
void dial_take_receipt(struct cl *cl, struct cl_attempt *a);
/* After a handshake has resumed the session and renewed the lease. True if its connection was closed, because another
 * handshake could still move the session. */
bool dial_yields(struct cl *cl, struct cl_attempt *answered);
/* That connection carries the session from now on, and the others are closed. */
void dial_choose(struct cl *cl, struct cl_attempt *winner);
/* Draws the order of the servers. */
void dial_shuffle(struct cl *cl);
/* 100 ms, doubled each round, up to 5 s; half of it by chance. */
int64_t dial_backoff_ms(struct cl *cl, uint32_t rounds);

/* cl_handshake.c: encodes the request. The others are cl_room and cl_received for an attempt. */
void handshake_begin(const struct cl *cl, struct cl_handshake *h);
uint8_t *handshake_room(struct cl_handshake *h, size_t *ret_room);
void handshake_received(struct cl *cl, struct cl_attempt *a, size_t bytes);

/* cl_session.c: the driver's connection is to be dropped, for that reason, or is gone (NULL). Goes on with
 * the next server. */
void session_lost(struct cl *cl, enum pando_reason reason, const char *why);
/* The same, for a reason that the server has given. */
void session_declined(struct cl *cl, enum pando_reason reason, const char *why);
/* After a session has ended: fails the requests that wait for the next. */
void session_fail_waiting(struct cl *cl, int why);
/* A session that only a read-only server has seen means nothing to others. */
static inline bool session_is_resumable(const struct cl *cl)
{
	return cl->session_id != 0 && cl->writable_once;
}
/* A ZooKeeper has answered that it does not know this operation, and closes the connection: the next one. */
void session_sent_away(struct cl *cl, int32_t op);
/* The answer to the handshake. False as for reply_take. */
bool session_shaken(struct cl *cl, struct cl_attempt *attempt, uint8_t *frame, size_t len);
/* After the handshake and the login: the results of an earlier session, then session_begin. */
void session_resume(struct cl *cl);
/* What PANDO_RESULTS answered. */
void session_results(struct cl *cl, const struct wire_reply_header *h, uint8_t *body, size_t len);
/* Nothing numbered is on its way, and the server has applied the session's writes up to this one. Those behind it get
 * their numbers anew when they are sent: numbers have no gaps, and one of them may have been given up. */
void session_renumber(struct cl *cl, int64_t applied);
/* The session is there: identities, watches, then everybody's requests. */
void session_begin(struct cl *cl);
/* The part after the identities, which at ZooKeeper may have to wait for a sync. */
void session_ready(struct cl *cl);
/* No more sessions: whatever is left fails with `why`. */
void session_stop(struct cl *cl, int why);
/* The same, and watches and the state callback are told: closeSession was answered, or the login refused. */
void session_closed(struct cl *cl, int why);
void session_ended(struct cl *cl);
void session_tell(struct cl *cl, enum pando_state state);
/* A packet of watches is set again, or refused. */
void session_watches(struct cl *cl, int err);

static inline void atomic_set64(int64_t *to, int64_t v)
{
	__atomic_store_n(to, v, __ATOMIC_RELAXED);
}

#endif
