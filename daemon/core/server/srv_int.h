/* Inside of daemon/core/server. */
#ifndef PANDO_SRV_INT_H
#define PANDO_SRV_INT_H

#include "daemon/core/recent/srv_ring.h"
#include "daemon/core/server/admit/srv_window.h"
#include "daemon/core/server/srv.h"
#include "daemon/core/server/srv_callers.h"
#include "daemon/core/state/state_capture.h"
#include "schema/disk_gen.h"
#include "schema/errors_gen.h"
#include "schema/runtime/rt_heap.h"
#include "schema/runtime/rt_list.h"
#include "schema/runtime/rt_set.h"
#include "schema/wire_gen.h"

/*                 first frame            attach applied
 *      NEW ──────────────────▶ ATTACHING ──────────────▶ OPEN ──closeSession──▶ CLOSING
 *       │ four letters                                   │  ▲                     │ applied
 *       ▼                                         addauth▼  │answer               ▼
 *      WORD ───── answer ──────────────────────────▶ AUTH ──┘ ── refused ──▶   FINISHED
 *   anything, on error ───────────────────────────────────────────────────────▶ FINISHED */
enum conn_phase {
	CONN_NEW,
	CONN_WORD,      /* a four-letter word waits for its text */
	CONN_ATTACHING, /* the handshake's entry is on its way */
	CONN_OPEN,
	CONN_AUTH,     /* a credential is being looked at */
	CONN_CLOSING,  /* the session's end is on its way */
	CONN_FINISHED, /* flush, then close */
};

/* A write on its way. */
struct inflight {
	int32_t xid;
	int32_t op;
	int64_t since_ms;
	uint32_t bytes; /* of its frame */
	uint32_t input_us; /* its connection's, when it was proposed */
	uint32_t number;   /* the lower half of that in its entry */
	uint32_t reads;    /* deferred just before it, and not answered yet */
	bool windowed;     /* beyond its connection's allowance */
	bool exempt;       /* see fair_is_exempt */
};

/* What deferred reads count against the limits on them. */
struct deferred_load {
	uint32_t nodes;
	uint64_t bytes, growth_bytes;
};

/* See srv_fair.c. */
struct conn_fair {
	struct rt_list quiet; /* in fair.quiet or fair.greeted, or in none */
	int64_t quiet_until_ms;
	int64_t flooding_until_ms;
	int64_t deficit;    /* cost that is left of its turn; negative: owed to others */
	uint64_t next_cost; /* of the write that waits in fair.want_share */
	/* The connections on which its client writes, of conn_fair.sibling; NULL if this is the only one. */
	const struct rt_list *siblings;
	struct rt_list sibling;
};

struct fair {
	struct window window;
	struct rt_list want_room;      /* with a write within their allowance; longest waiting first */
	struct rt_list want_share;     /* with one beyond it; in the order of their turns */
	struct rt_list want_heavy;     /* with a heavy one, while another is in flight */
	bool has_heavy;
	const struct srv_conn *served; /* the one that is having its turn now, or NULL */
	bool share_was_last;
	bool wants_view; /* the turn of the first in want_share goes on with the tree */
	uint64_t allowance_writes; /* in flight */
	uint64_t renewals;         /* of leases, likewise */
	struct rt_list quiet;      /* of conn_fair.quiet */
	struct rt_list greeted;    /* the same for those that have only shaken hands */
	int64_t closed_until_ms;   /* quiet_until_ms of those that are gone */
};

/* See srv_limits.c. */
struct conn_limits {
	struct tenant_list tenants;
	struct rt_heap_item release; /* in limits.delayed, until its next request may be served */
	struct tenant *delayed_by;      /* meanwhile */
	bool over;                   /* its session is above a limit, and does not count */
	bool only_words;             /* its session has asked not to count: T6 in srv_limits.c */
	bool refused;                /* for that, and the connection waits for the session's end */
	bool charged;                /* its next request has been */
	size_t scanned_bytes;        /* of its input, from in_at: whole frames without a ping */
	uint64_t delay_ms;           /* of all its requests */
};

struct limits {
	struct tenant_list declared; /* those of the shard's policy */
	struct rt_set sessions;      /* that count against a tenant */
	struct rt_heap delayed;
};

/* See srv_carrier.c. */
struct own_carrier {
	struct srv_conn *conn; /* or NULL */
	bool used;             /* since the leader last asked about it */
	struct rt_list dirty;  /* has it, or is empty */
	struct rt_list waiting;
};

struct conn_backup {
	bool used;  /* the driver has to hear of the connection's end */
	bool waits; /* the request with this xid, for its answer */
	int32_t xid;
};

struct conn_history {
	bool is_asked;                  /* the driver has its request's query */
	bool is_poll;                   /* which may wait there for a change */
	struct history_query *answered; /* or has given it back */
};

/* While it has any, the connection's `in` points into the first. */
struct frame_queue {
	size_t later_bytes; /* of the others */
	uint32_t first, end, room;
	struct rt_blob *all[];
};

struct srv_conn {
	struct rt_list
		ready; /* in srv.ready, or one of its lists that begin with want_, or in none */
	struct rt_list dirty; /* in a list of dirty_conns, or in none */
	uint32_t gathered_bytes; /* its output; 0 unless it is among those watchers */
	uint32_t slot;
	uint32_t slot_life;
	enum conn_phase phase;
	bool read_only;      /* it has a session that can only read, or its own without a leader that knows of it */
	bool extended;       /* client and server have agreed on PANDO_PROTOCOL */
	bool internal;       /* see srv_internal.c */
	bool for_caller;     /* internal, and no carrier */
	bool is_clickhouse;  /* it has asked whether this server is ClickHouse's Keeper */
	struct srv_peer peer;
	void *user;

	struct rt_buf in;
	size_t in_at;               /* consumed */
	struct frame_queue *frames; /* see srv_input_frame; NULL unless that is used */
	struct rt_buf out;
	size_t out_at; /* sent */
	size_t out_frame_at; /* where the last reply_begin began its frame */
	bool waited;   /* the request at the head of its input, for a limit: counted once */
	/* The setting that last refused it something which it is likely to ask for again; static text, or NULL. */
	const char *refused_by;

	int64_t session_id;
	uint32_t generation;
	int32_t timeout_ms;
	int64_t heard_ms;
	struct rt_list undated;
	bool is_hung_up; /* its client has closed the socket, which may still have input */
	uint32_t input_us; /* when it was last read from; see srv_latency.h */

	struct rt_buf ids; /* encoded disk_identity */
	int32_t id_count;
	struct decoded_caller *decoded; /* see conn_caller; NULL until that is needed */
	uint64_t audited; /* the request, counted as in `received`, whose refusal the audit log has */

	struct listing *listing; /* of its request, when that is a long one; or NULL */
	bool reads_in_bulk; /* its last turn at the tree took more than LIMIT_LIGHT_TURN_BYTES */
	bool awaits_index;       /* its request is for a page, and the index is still being built */
	int64_t waits_since_ms; /* its handshake, or its newest barrier */

	struct { /* srv_handshake.c */
		bool with_read_only; /* the handshake had the byte */
		bool may_read_only; /* and allows a session that can only read */
		bool takes_notices;
		int64_t last_zxid_seen;
		int64_t attach_ms; /* when its open or attach was proposed; answered, that is contact with a leader */
	} handshake;
	struct { /* srv_internal.c */
		struct srv_conn *carrier; /* whose session the write being served borrows */
		struct rt_slice delegation; /* what its entry has before its body */
		int32_t withdrawn_xid; /* see srv_withdraw; 0 for none */
		bool paused; /* see srv_pause */
		const char *keys_api; /* for the audit log, once it uses a keyspace */
		bool names_session; /* that delegation does */
	} caller;
	struct { /* srv_grace.c */
		int32_t ms; /* that the client has set on this connection; 0 for none */
		bool peer_closed; /* and it has closed it, so that the grace period begins */
	} grace;
	struct { /* srv_command.c */
		struct rt_blob *marker; /* for the entries of its writes, or NULL */
		bool was_announced;
	} command;
	struct { /* srv_write.c */
		struct inflight *ring;
		uint32_t cap;
		uint32_t first;
		uint32_t count;
		uint32_t largest_bytes; /* of one, since none was in flight */
		uint64_t bytes;
		uint64_t number; /* of the last write proposed */
	} writes;
	struct { /* srv_defer.c */
		struct rt_list queue;
		struct rt_list link; /* in a list of srv.deferred, or in none */
		struct deferred_load load;
		uint32_t unattached;
		struct rt_list pause; /* in deferred.paused, until the feed has space */
		bool is_too_costly; /* the request at the head of the input, which is not priced again */
		bool is_stalled;    /* the first waits for memory, or goes on in slices */
		const struct deferred_read *answering;
		size_t admitted_bytes; /* that its reply may have without asking; SIZE_MAX for a capture */
	} deferred;
	struct { /* srv_auth.c */
		struct wire_request_header header; /* of the request that waits in CONN_AUTH */
		void *state; /* the driver's */
		struct conn_login *logins; /* see srv_accounts.c */
		uint64_t accounts_number; /* of the accounts that the driver was given */
		bool is_beside_account; /* as the driver was told */
		bool has_new_login; /* of an account, which is not in the log yet */
		int32_t owner_count; /* of the identities that its session has been given as its owner */
		uint8_t entries; /* that were proposed for its logins; writes.number counts them */
		bool doubted; /* it has refused the request once */
		bool logged_in; /* with one of the required schemes */
	} auth;
	struct { /* srv_watch.c */
		struct rt_list list; /* of struct watch */
		uint64_t count;
		uint64_t bytes;
		uint64_t told_event; /* of srv.event_number: the last that it was told of */
		uint64_t hidden_event; /* likewise, the last that was withheld from its lasting watches */
		bool has_withheld, needs_review; /* srv_withheld.c */
		uint32_t key_count; /* beside `count` */
		bool too_large; /* a watch, or the listing that it came with, has been refused for its size */
	} watches;
	struct { /* srv_output.c */
		struct rt_list all;
		struct rt_list link; /* in srv.borrowers */
		uint64_t bytes;      /* that copies would take, less sent_bytes */
		uint64_t sent_bytes; /* of the first */
		uint64_t refs_bytes;
		uint64_t pinned_bytes; /* its share of the old values that only loans keep alive */
	} loans;
	struct { /* srv_memory.c */
		struct pool_claim claim;
		size_t kernel_input_bytes, kernel_output_bytes;
		size_t event_bytes;  /* at most so much of its output was made without admission */
		size_t caller_bytes; /* see srv_set_caller_bytes */
		bool awaits_drain;   /* its next request waits until its own output is sent */
		bool has_waited;     /* its current request, for the pool */
		bool reads_little;   /* the pool was full when it last ran */
	} memory;
	struct { /* srv_full.c */
		uint32_t reserve_used;
		uint32_t last_number, last_cost; /* of the latest write that has used it */
		bool was_refused;
	} full;
	struct { /* srv_renew.c */
		uint32_t packets; /* of setWatches that have come */
		struct renewal *renewal; /* of its watches, from the first setWatches to the next other request */
		bool asked; /* it has had a request that was no auth, ping or setWatches */
	} renew;
	struct { /* srv_reconfig.c */
		uint8_t stage;
		int32_t err;
	} reconfig;
	struct { /* srv_sync.c */
		uint64_t barrier; /* the newest that a sync of its asked for */
		size_t bytes; /* of its input, from in_at: what had come by then */
	} sync;
	struct { /* for `cons` */
		int64_t since_ms;
		uint64_t received;
		uint64_t sent;
		int32_t last_op;
		int32_t last_xid;
		int64_t last_zxid;
		int64_t last_response_ms;
		uint64_t latency_count;
		uint64_t latency_sum_ms;
		uint64_t latency_last_ms;
		uint64_t latency_min_ms;
		uint64_t latency_max_ms;
	} stats;
	struct conn_fair fair;
	struct conn_limits limits;
	struct conn_backup backup;
	bool is_for_word; /* it has sent a four-letter command instead of a handshake */
	bool awaits_word; /* its request with word_xid waits for the text of a four-letter command */
	int32_t word_xid;
	struct conn_history history;
	struct conn_keys *keys;   /* NULL until it uses a keyspace */
};

enum watch_kind {
	WATCH_DATA,       /* one-shot, of exists and getData */
	WATCH_CHILD,      /* one-shot, of getChildren */
	WATCH_PERSISTENT, /* all four types of event, of the path alone */
	WATCH_RECURSIVE,  /* all but CHILDREN_CHANGED, of the path and everything below */
};
#define WATCH_KINDS 4u
#define WATCH_PACKETS ((1u << 24) - 1) /* numbers of packets begin at 1 again after it */
#define WATCH_LISTS 3u                 /* the last two kinds share one */

struct watch_path;

struct watch {
	struct rt_list on_path;
	struct rt_list on_conn;
	struct srv_conn *conn;
	struct watch_path *path;
	uint32_t hash;     /* of (connection, path, kind) */
	uint32_t kind : 2; /* enum watch_kind */
	uint32_t
		packet : 24; /* number of the setWatches that it came with; 0 for another request */
	/* srv_withheld.c */
	uint32_t withheld : 3;     /* the type of the event that it is owed, or 0 */
	uint32_t hides_below : 1;  /* an ACL may have withheld an event of a descendant */
	uint32_t has_opened_below : 1; /* the client has just come to read such a descendant */
	uint32_t has_lost_acl : 1; /* its node's ACL has just been set to one that refuses the client */
};

struct watch_path {
	struct rt_list watches[WATCH_LISTS]; /* by kind */
	uint32_t hash;
	uint32_t len;
	uint8_t path[];
};

/* What a change is to those who watch one path. */
struct event {
	int32_t type;    /* enum wire_event */
	int64_t zxid;    /* of the change; -1 for what stands for several */
	uint32_t number; /* as in srv_happened */
	struct rt_slice path;
	uint32_t path_hash;
	struct rt_slice readers; /* as in srv_happened */
};

#define POOL_BUFFER_BYTES (16u << 10)
#define POOL_BUFFERS 256u
#define NOTICES 64u

/* Connections that the driver has to look at (srv_dirty.c). */
struct dirty_conns {
	struct rt_list replies;
	struct rt_list watchers; /* whose only news is events */
	uint32_t watcher_count;
	uint64_t gathered_bytes;
};

struct srv {
	struct srv_config config;
	struct digest_names digest_names;
	int64_t now_ms;
	struct srv_conditions given;
	int64_t contact_due_ms; /* no connection has to be let go before */
	int64_t zxid;           /* of the last batch fed */
	struct rt_list undated; /* with input since the last srv_date_input */
	struct rt_list ready;
	struct rt_list want_view;
	struct rt_list want_bulk; /* the same for connections with reads_in_bulk */
	struct rt_list want_slice;   /* long listings, after all others */
	struct rt_list want_leader;  /* handshakes that wait for one */
	struct rt_list want_growth;  /* writes that wait for the audit log */
	struct rt_list want_login;   /* in CONN_AUTH, and not given to the driver yet */
	struct rt_list want_barrier; /* syncs; by number of their barriers */
	uint64_t barrier;            /* the newest that the driver was given */
	uint64_t barrier_passed;
	bool needs_barrier;
	struct {
		struct rt_list due, sliced, syncing, paused;
		uint64_t bytes;
	} deferred;
	struct dirty_conns dirty, dirty_internal;
	uint32_t level;          /* of apply, as of the last batch fed */
	struct srv_conn **conns; /* by slot */
	uint32_t *lives;
	uint32_t conn_cap;
	uint32_t conn_count;
	uint32_t free_slot_hint;
	struct rt_set by_session;

	struct rt_list listings; /* of struct listing */
	uint32_t listings_complete;

	struct pool_branch *branch;
	struct rt_list borrowers;
	int64_t weigh_loans_ms; /* when that is next due */

	uint64_t event_bytes; /* of all events so far */
	bool reviews_watches; /* a connection needs that */
	bool reviews_deletions;
	uint64_t awaited_paths; /* a Bloom filter of those on which a withheld deletion waits */
	size_t told_bytes; /* of events since the driver was last asked to send them */
	/* Of the batch that srv_feed is at: what was told of it, and whether part of the next change was. */
	uint32_t fed_changes;
	uint32_t fed_results;
	bool fed_part;

	struct rt_buf proposals;
	uint64_t in_flight;
	struct fair fair;
	uint32_t reserve_used; /* see srv_full.c */
	struct deleting { /* what the latest transaction has deleted so far, while the reserve is in use */
		int64_t zxid, owner;
		bool has_item;
	} deleting;
	uint64_t in_flight_bytes; /* the sum of the connections' writes_bytes */

	struct rt_set watch_paths;
	struct rt_set watches;
	uint64_t watch_count;
	uint64_t recursive_count;
	uint64_t watching;
	uint64_t event_number;  /* of what is being told, so that nobody is told twice */
	uint64_t change_number; /* event_number before the newest change was told */
	struct acl_memo watchers_acls; /* who may see the changes of the batch being fed */

	uint8_t *pool[POOL_BUFFERS];
	uint32_t pool_count;

	struct run_letter *outbox, *outbox_last; /* of struct srv_message, oldest first */
	uint32_t notice_count;                   /* among them */
	struct {
		size_t count, bytes; /* of the queries that are not answered */
	} history;

	struct policy *policy;  /* as of zxid; NULL for none */
	bool policy_known;      /* false from the start, and from a snapshot, until the next view */
	uint64_t policy_number, accounts_number; /* each grows with every change */
	struct accounts *accounts; /* like the policy, and known when that is */
	struct past_policy *past_policy;
	struct access_log *access_log;
	struct limits limits;
	struct own_carrier carrier;
	struct shard_keys *keys; /* NULL until a connection uses a keyspace */
	uint64_t key_watch_count;

	uint32_t turn_reads;
	uint64_t turn_bytes;
	struct srv_stats stats;
	struct latency latency;
	struct srv_callers callers;
};

/* srv_message.c: appends a message to the outbox, for the caller to fill in. */
struct srv_message *message_add(struct srv *s, enum srv_message_kind kind);

/* srv_conn.c */
uint64_t conn_token(const struct srv_conn *c);
struct srv_conn *conn_by_token(const struct srv *s, uint64_t token);
struct srv_conn *conn_by_session(const struct srv *s, int64_t session_id);
void conn_index_session(struct srv *s, struct srv_conn *c);
/* Detaches the connection from its session, and reports the client as gone, with its last contact. */
void conn_forget_session(struct srv *s, struct srv_conn *c);
void conn_mark_dirty(struct srv *s, struct srv_conn *c);
/* The same after an event, which may wait a little for others. */
void conn_mark_event(struct srv *s, struct srv_conn *c);
void dirty_init(struct dirty_conns *d);
void conn_unmark_dirty(struct srv *s, struct srv_conn *c);
void conn_mark_ready(struct srv *s, struct srv_conn *c);
/* Nothing more from this connection; what is in its output still goes out. */
void conn_finish(struct srv *s, struct srv_conn *c);
/* The same, and what waits for it is dropped: a session that is gone or elsewhere. */
void conn_cut(struct srv *s, struct srv_conn *c);
/* Cuts the connection of a terminated session, and reports when its client was last heard. */
void conn_terminate(struct srv *s, struct srv_conn *c);
enum notice_kind { NOTICE_INFO, NOTICE_WARN, NOTICE_INFO_HEX, NOTICE_WARN_HEX, NOTICE_WARN_BARE };
void conn_notice(struct srv *s, const struct srv_conn *c, const char *what, int64_t value,
	enum notice_kind kind);
/* False when it has as many as it may have. */
bool conn_add_identity(struct srv_conn *c, struct rt_slice scheme, struct rt_slice id);
struct rt_vec conn_identities(const struct srv_conn *c);
void conn_note_latency(struct srv *s, struct srv_conn *c, int64_t since_ms);
/* The longest frame that any connection may send: those of keyspaces do not depend on jute.maxbuffer. */
uint32_t conn_frame_bytes_max(const struct srv *s);
static inline size_t conn_output_bytes(const struct srv_conn *c)
{
	return c->out.len - c->out_at + (c->internal ? 0 : c->loans.bytes);
}
/* Whether its client speaks only ZooKeeper's protocol. */
static inline bool conn_is_plain(const struct srv_conn *c) { return !c->extended && !c->internal; }

static inline bool conn_has_deferred(const struct srv_conn *c) { return !rt_list_empty(&c->deferred.queue); }
/* Whether a reply to the request at the head of its input would overtake another. */
static inline bool conn_owes_replies(const struct srv_conn *c) { return c->writes.count > 0 || conn_has_deferred(c); }

static inline bool turn_is_full(const struct srv *s)
{
	return s->turn_reads >= LIMIT_TURN_READS || s->turn_bytes >= LIMIT_TURN_REPLY_BYTES;
}

/* Its next request waits because of a limit, which that counts. */
static inline void conn_note_wait(struct srv_conn *c, uint64_t *counter)
{
	*counter += !c->waited;
	c->waited = true;
}

/* Takes the first connection out of that list, and serves what can be served of it. */
void conn_run_first(struct srv *s, struct rt_list *from, const struct state *view);
/* A request that was answered elsewhere, while it was still in the input: on to the next. */
void conn_served(struct srv *s, struct srv_conn *c, const struct wire_request_header *h);

/* srv_memory.c */
void memory_shard_init(struct srv *s);
/* Resumes the connections for which there is memory again. */
void memory_work(struct srv *s);
/* Its memory may have changed. */
void conn_weigh(struct srv *s, struct srv_conn *c);
/* Whether the request at the head of the input may take so many more bytes. If not, it must be left without any
 * effect: the connection waits, and is made ready when it should try again. */
bool conn_admit(struct srv *s, struct srv_conn *c, size_t bytes);
/* The same for its reply. */
static inline bool conn_admit_reply(struct srv *s, struct srv_conn *c, size_t bytes)
{
	return bytes + c->memory.caller_bytes <= POOL_SMALL_BYTES || bytes <= c->deferred.admitted_bytes ||
	       conn_admit(s, c, bytes);
}
/* The same for one that copies and lends so much. A loan takes only what the socket holds of it. */
#define STREAMED_BYTES (128u << 10)
static inline bool conn_admit_lending(struct srv *s, struct srv_conn *c, size_t copied, size_t lent)
{
	size_t most = c->internal ? 0 : STREAMED_BYTES; /* see srv_may_take_output */
	return conn_admit_reply(s, c, copied + (lent < most ? lent : most));
}
/* The same for so many slices of a long read. */
bool conn_admit_slices(struct srv *s, struct srv_conn *c, size_t count);
/* The same for a reply whose size cannot be known beforehand, and is usually small. */
bool conn_admit_unsized(struct srv *s, struct srv_conn *c);
/* After the connection has run: makes room for the rest of a large frame, or has it wait for that, and weighs it. */
void memory_after_run(struct srv *s, struct srv_conn *c);
static inline bool conn_awaits_memory(const struct srv_conn *c)
{
	return c->memory.awaits_drain || pool_is_waiting(&c->memory.claim);
}

/* srv_reply.c: frames out. room: bytes of the body; returns a writer over exactly that, or one that is full
 * when the connection was ended because its replies pass every bound. */
struct rt_writer reply_begin(
	struct srv *s, struct srv_conn *c, int32_t xid, int64_t zxid, int32_t err, size_t room);
/* Closes a connection whose replies pile up. */
void reply_close_unread(struct srv *s, struct srv_conn *c);
/* The output at which a connection is closed. */
size_t out_max_bytes(const struct srv *s);
/* Raises that bound, until the output is drained, if the result of a write would not fit. The write has been applied,
 * and a client that lost its connection over the result would ask for it again without end. The limits on writes in
 * flight bound how far this goes. */
void out_admit_result(struct srv_conn *c, size_t body_bytes);
void reply_error(struct srv *s, struct srv_conn *c, int32_t xid, int32_t op, int32_t err);
/* SYSTEM_ERROR for an answer of so many bytes. */
void reply_too_long(
	struct srv *s, struct srv_conn *c, const struct wire_request_header *h, size_t bytes);
void reply_event(struct srv *s, struct srv_conn *c, const struct event *e);
void out_reserve_buffer(struct srv *s, struct rt_buf *b);
/* Grows a buffer to this capacity and no further, if its maximum allows that. */
void out_grow_buffer(struct rt_buf *b, size_t cap);
void out_release_buffer(struct srv *s, struct rt_buf *b);

/* srv_output.c */
/* How much of a node's data the reply to that request lends: all or nothing. */
static inline size_t reply_lent_bytes(const struct srv_conn *c, int32_t xid, struct rt_slice data)
{
	return data.len >= BLOCK_PINNABLE_BYTES && (!c->internal || xid == SRV_XID_BORROW) ? data.len : 0;
}
/* Lends a node's data to the reply that was begun last, in place of the empty buffer that ends at `place`. */
void reply_lend(struct srv *s, struct srv_conn *c, uint8_t *place, const struct rt_blob *block);
/* Takes over a loan. */
struct key_loan;
void out_add_loan(struct srv *s, struct srv_conn *c, struct key_loan *loan, size_t offset);
/* Drops so many bytes from the front of the output, or all of it. */
void out_consume(struct srv *s, struct srv_conn *c, size_t bytes);
void out_discard(struct srv_conn *c);
/* Charges the borrowers for the values that have left the tree. */
void out_weigh_loans(struct srv *s);

/* srv_request.c */
enum served { SERVED, WAIT_WRITES, WAIT_ROOM, WAIT_SHARE, WAIT_GROWTH, WAIT_VIEW, WAIT_ANSWER, WAIT_BARRIER };
/* Counts and logs that a request is over that limit. Returns the error for the client. */
int32_t request_refuse_costly(struct srv *s, const struct srv_conn *c, enum cost_limit limit);
/* Counts and tells that a request is answered with MARSHALLING_ERROR. */
void request_note_undecodable(struct srv *s, const struct srv_conn *c, int32_t op);
enum served request_serve(
	struct srv *s, struct srv_conn *c, struct rt_slice frame, const struct state *view);

/* Counts a request that was answered, and keeps it for `cons`. */
void request_count(struct srv *s, struct srv_conn *c, const struct wire_request_header *h);

/* srv_defer.c */
/* SERVED if the request has joined the queue. Otherwise WAIT_VIEW, or WAIT_WRITES if it cannot. */
enum served defer_request(struct srv *s, struct srv_conn *c, const struct wire_request_header *h,
	struct rt_slice body, const struct state *view);
/* Gives the reads that no write follows yet to the last proposal, which is at that offset. Returns their number. */
uint32_t defer_attach(struct srv *s, struct srv_conn *c, size_t proposal_at);
/* srv_conn.c: whether further replies wait until the client has taken some. */
bool conn_awaits_reader(const struct srv *s, const struct srv_conn *c);
/* Decides that for its next request. srv_output_sent lets it go on. */
bool conn_must_drain(struct srv *s, struct srv_conn *c);
/* A request that may have waited for memory has been served. */
void conn_end_wait(struct srv *s, struct srv_conn *c);
/* Answer reads from a RESULT_READS, and a turn's worth from the tree. The first returns false if output has to be
 * sent before it is called again. */
bool defer_result(struct srv *s, struct srv_conn *c, const struct result *r);
void defer_work(struct srv *s, const struct state *view);
/* After a write of the connection has been answered, and after a barrier. */
void defer_schedule(struct srv *s, struct srv_conn *c);
void defer_barrier_passed(struct srv *s);
/* Lets the connections that a full feed has paused go on, once it has space. */
void defer_resume(struct srv *s);
/* Drops the reads of a connection that ends. */
void defer_discard(struct srv *s, struct srv_conn *c);
/* The first was a long listing, and has been answered. */
void defer_listed(struct srv *s, struct srv_conn *c);
/* The one that is being answered; false if there is none. */
bool defer_current_request(const struct srv_conn *c, int32_t *ret_op, struct rt_reader *ret_body);

/* Where a read finds its nodes: in the tree, or else in its capture. */
struct read_source {
	const struct state *view;
	const struct capture *capture;
	uint32_t next; /* of the capture's nodes */
};

/* srv_write.c */
struct write_request {
	const struct wire_request_header *header;
	struct rt_slice body;
	const struct wire_write_number *number; /* NULL unless the client numbers its writes */
	struct write_survey survey;
	const struct srv_closed_root *new_root; /* that it may create or import into; or NULL */
};
/* Surveys a write. */
struct write_request write_request_of(const struct srv *s, const struct srv_conn *c,
	const struct wire_request_header *h, struct rt_slice body);
/* Proposes a write, refuses it, or says what it waits for. write_serve surveys it first. */
enum served write_admit(struct srv *s, struct srv_conn *c, const struct write_request *w);
enum served write_serve(struct srv *s, struct srv_conn *c, const struct wire_request_header *h,
	struct rt_reader *r, bool is_numbered);
/* What became of a numbered write that this server answers itself: an error_response, and for ZK_OK the
 * answer's body. It goes through the log, since its number is used up. */
void propose_outcome(struct srv *s, struct srv_conn *c, const struct wire_request_header *h,
	const struct wire_write_number *number, struct rt_slice outcome);

/* srv_full.c */
bool full_refuses_growth(const struct srv_conditions *given);
/* Whether the write may go ahead although that is so. */
bool full_reserve_covers(
	const struct srv *s, const struct srv_conn *c, const struct write_request *w);
/* For each write without a number that is proposed, and each that is refused for lack of space. */
void full_note_admitted(struct srv *s, struct srv_conn *c, const struct write_request *w);
void full_note_result(struct srv *s, struct srv_conn *c, const struct result *r);
void full_note_deleted(struct srv *s, const struct change *ch);
void full_note_refused(const struct srv *s, struct srv_conn *c, const struct write_request *w);
/* After s->given has changed. It may close connections. */
void full_turn(struct srv *s, const struct srv_conditions *before);

/* srv_fair.c. bytes: the weight of a write while it is in flight. */
void fair_init(struct srv *s);
/* SERVED if the write may be proposed now; otherwise WAIT_ROOM or WAIT_SHARE, which go to fair_wait,
 * or WAIT_ANSWER. */
enum served fair_admit(struct srv *s, struct srv_conn *c, int32_t op, uint64_t bytes);
/* The same for the renewal of a lease, which only ever waits for its connection: WAIT_WRITES. */
enum served fair_admit_renewal(const struct srv *s, const struct srv_conn *c);
/* From now on the connection shares its allowance and its turns with the others in that list. */
void fair_join(struct srv_conn *c, struct rt_list *siblings);
void fair_wait(struct srv *s, struct srv_conn *c, enum served what);
/* Whether the write that is being proposed stands outside the limits on all writes. */
bool fair_is_exempt(const struct srv_conn *c, int32_t op);
/* Before the connection counts the write; returns inflight.windowed. */
bool fair_write_begins(struct srv *s, struct srv_conn *c, int32_t op, uint64_t bytes);
void fair_write_ends(struct srv *s, const struct inflight *w);
void fair_note_handshake(struct srv *s, struct srv_conn *c);
void fair_conn_done(struct srv *s, struct srv_conn *c);
/* Serves those that wait, as far as there is room; and whether it would serve anybody. */
void fair_work(struct srv *s, const struct state *view);
bool fair_has_work(const struct srv *s);
/* Makes all that wait ready, to ask again. */
void fair_release_all(struct srv *s);
void fair_check(const struct srv *s); /* part of srv_check */

/* srv_limits.c */
/* Finds a connection's tenants: before its first request, and whenever its identities or the policy change. */
void limits_assign(struct srv *s, struct srv_conn *c);
void limits_policy_changed(struct srv *s);
void limits_conn_closed(struct srv *s, struct srv_conn *c); /* while it still has its session */
void limits_conn_done(struct srv *s, struct srv_conn *c);
void limits_done(struct srv *s);
/* Count the connection's session after its handshake, and after a login. False: it is refused. */
bool limits_admit_session(struct srv *s, struct srv_conn *c);
bool limits_admit_login(struct srv *s, struct srv_conn *c);
/* The session counts here no more, if it came with a generation below this. */
void limits_session_left(struct srv *s, int64_t session_id, uint32_t below_generation);
void limits_forget_sessions(struct srv *s);
/* The next three are only for a connection that has tenants. renewed: the watch comes with a setWatches. */
static inline bool has_limits(const struct srv_conn *c) { return c->limits.tenants.count > 0; }
bool limits_admit_watch(struct srv *s, struct srv_conn *c, bool renewed);
void limits_watch_removed(struct srv *s, const struct srv_conn *c);
/* Whether the request at the head of the input is not to be served now. limits_work ends a wait for a rate. */
bool limits_delay_request(struct srv *s, struct srv_conn *c, int32_t op, size_t body_bytes);
bool limits_is_delayed(const struct srv_conn *c);
/* Answers the pings behind a request that is held back, for the clients that allow it. */
void limits_answer_pings(struct srv *s, struct srv_conn *c);
void limits_work(struct srv *s);
/* Fills in the last part of the info. */
void limits_describe(const struct srv_conn *c, struct srv_conn_info *info);

/* srv_access.c */
/* The connection with its roles under the shard's policy. Valid until either changes. */
const struct access_caller *conn_caller(const struct srv *s, struct srv_conn *c);
/* Begins a request of the connection, whose ACLs are charged to the turn. */
struct access conn_access(struct srv *s, struct srv_conn *c, uint32_t rights, struct rt_slice path);
/* Counts and logs a refusal by roles, also that of a dry run. Returns whether to go on. */
bool access_report(struct srv *s, struct srv_conn *c, enum policy_verdict verdict, uint32_t rights,
	struct rt_slice path);
/* Both, for a request that no ACL applies to. It makes no call where there are neither roles nor accounts. */
static inline bool access_allows(
	struct srv *s, struct srv_conn *c, uint32_t rights, struct rt_slice path)
{
	return (s->policy == NULL && s->accounts == NULL) ||
	       access_report(s, c, conn_access(s, c, rights, path).roles, rights, path);
}
/* Whether it has any of the rights on the path, under that ACL. Nothing is reported. */
bool conn_may(struct srv *s, struct srv_conn *c, uint32_t rights, struct rt_slice path, struct access_acl acl);
void access_load(struct srv *s, const struct state *view);
void access_change(struct srv *s, const struct change *ch); /* of a node */
/* Reports what apply has said of a write. c is NULL when the connection is gone. */
void access_result(struct srv *s, const struct srv_conn *c, const struct result *r);
/* Appends a client_info for each topmost existing subtree to which roles confine its reads. Returns their number. */
int32_t access_put_subtrees(struct srv *s, struct srv_conn *c, const struct state *view, struct rt_buf *out);
/* Likewise for its POLICY_OWN_RIGHT and its POLICY_OWN_LIMIT entries. */
int32_t access_put_rights(struct srv *s, struct srv_conn *c, struct rt_buf *out);
int32_t access_put_limits(struct srv *s, struct srv_conn *c, struct rt_buf *out);
void access_done(struct srv *s);

/* srv_accounts.c */
/* Takes their new text, or null, and ends the logins that it does not allow. */
void accounts_set(struct srv *s, struct rt_slice text);
/* Gives a caller the account that its certificate names, if it may have one. */
void accounts_log_in_certificate(struct srv *s, struct srv_conn *c);
void accounts_conn_done(struct srv_conn *c);
/* Appends the hashes of the passwords and tokens with which it has logged in to accounts. */
void accounts_put_logins(const struct srv_conn *c, struct rt_buf *out);
/* The identities that the owner of its session must have, encoded in `room`. */
struct rt_vec accounts_owner_identities(const struct srv_conn *c, struct rt_buf *room);
/* Has new logins recorded with the connection's session, ahead of its next write. */
void accounts_record_logins(struct srv *s, struct srv_conn *c);
/* The connection's identities, in `room`, for an entry that no ACL judges: without the digests of its passwords. */
struct rt_vec accounts_plain_identities(const struct srv_conn *c, struct rt_buf *room);
/* Closes a connection that has resumed its session with an invalid login, and has the session terminated. */
void accounts_end_session(struct srv *s, struct srv_conn *c);
/* The same for one whose watches exceed a limit that it would meet at every member. */
void conn_end_for_watches(struct srv *s, struct srv_conn *c);
/* For srv_conn_info.admitted. */
bool accounts_would_admit(const struct srv *s, const struct srv_conn *c);

/* srv_audit.c; without an audit log they do nothing. */
/* Records the event as this connection's. */
void conn_audit(const struct srv *s, const struct srv_conn *c, struct audit_event event);
/* Records that the request being served is refused, or in a dry run would be. path may be null. */
void conn_audit_denied(
	const struct srv *s, struct srv_conn *c, const char *reason, struct rt_slice path, bool dry_run);
/* For a NO_AUTH reply: unless conn_audit_denied has given another reason, an ACL has refused the request. */
void conn_audit_no_auth(const struct srv *s, struct srv_conn *c, int32_t op);

/* srv_auth.c */
/* Whether it has an identity of one of these schemes, which are separated by commas. */
bool conn_has_scheme_among(const struct srv_conn *c, const char *schemes);
/* An addauth or a step of SASL. WAIT_ANSWER when the driver has to check it. */
enum served auth_serve(struct srv *s, struct srv_conn *c, const struct wire_request_header *h,
	struct rt_reader *body);
/* The SRV_LOGIN of the first in want_login. */
struct srv_message *auth_take_login(struct srv *s);
/* Whether the request needs a login that the connection lacks; and what becomes of it then. */
bool auth_is_missing(const struct srv *s, struct srv_conn *c, int32_t op);
void auth_refuse_request(struct srv *s, struct srv_conn *c, const struct wire_request_header *h);

/* srv_internal.c, for callers' connections */
/* Takes the delegation off a request that has one. False when the request is not to be served now, and why. */
bool internal_unwrap(struct srv *s, struct srv_conn *c, struct wire_request_header *h,
	struct rt_reader *r, const struct state *view, enum served *ret_served);
/* Proposes a write in its carrier's session. The op becomes that of the entry. */
void internal_propose(struct srv *s, struct srv_conn *c, int32_t *inout_op, struct rt_slice body);
/* Serves PANDO_HANDSHAKE. */
void internal_allow_handshake(
	struct srv *s, struct srv_conn *c, const struct wire_request_header *h);

/* srv_carrier.c */
void carrier_shard_init(struct srv *s);
/* The shard's own carrier; or NULL, and the connection waits until there is one. */
struct srv_conn *carrier_borrow(struct srv *s, struct srv_conn *c);
/* Does for it what a driver does for other connections. Only while carrier.dirty is not empty. */
void carrier_work(struct srv *s);
/* The leader asks whether its session lives. */
void carrier_asked(struct srv *s);

/* keys/. Those that take a connection need one that has `keys`, the others a shard that has. */
static inline bool op_is_keys(int32_t op)
{
	return op >= WIRE_OP_PANDO_KEYS_READ && op <= WIRE_OP_PANDO_KEYS_OPEN; /* all but ATTRIBUTES */
}
/* For any connection. frame_bytes: as for sync_passed. */
enum served srv_keys_serve(struct srv *s, struct srv_conn *c, const struct wire_request_header *h,
	struct rt_slice body, size_t frame_bytes, const struct state *view);
/* Whether its request is a read that goes on in slices. */
bool srv_keys_is_reading(const struct srv_conn *c);
struct keys_usage {
	size_t watch_bytes, read_bytes;
};
struct keys_usage srv_keys_usage(const struct srv_conn *c);
void srv_keys_conn_done(struct srv *s, struct srv_conn *c);
void srv_keys_shard_done(struct srv *s);
/* srv_keys_watch.c */
/* Notes which watches the changes of a batch concern. */
void srv_keys_feed(struct srv *s, const struct feed_batch *batch);
/* Some of the connection's output has been sent. */
void srv_keys_output_sent(struct srv *s, struct srv_conn *c);
bool srv_keys_wants_view(const struct srv *s);
/* Sends a turn's worth of notices. */
void srv_keys_work(struct srv *s, const struct state *view);

/* srv_list.c */
enum listed { LISTED_PART, LISTED_ALL, LISTED_TOO_LONG };
/* The next part of a listing of node for the request at the head of the input. Once all of it is there, the
 * connection waits for listings_answer. */
enum listed listing_slice(struct srv *s, struct srv_conn *c, const struct wire_request_header *h,
	const struct state *view, const struct node_image *parent);
bool listing_is_complete(const struct srv_conn *c); /* of one that has a listing */
/* Leaves a complete listing's watch, until it turns out that no reply holds the listing. False: as watch_add. */
bool listing_watch(struct srv *s, struct srv_conn *c, struct rt_slice path);
size_t listing_bytes(const struct srv_conn *c);
void listing_drop(struct srv *s, struct srv_conn *c); /* none is fine */
void listing_change(struct srv *s, const struct change *ch);
/* Answers those that are complete, without the tree: before the next change. */
void listings_answer(struct srv *s);

/* srv_page.c: answers a request for a page of children, or sets awaits_index: it is to be served again. */
void page_serve(struct srv *s, struct srv_conn *c, const struct wire_request_header *h,
	struct rt_reader *body, struct read_source *source);

/* srv_contact.c */
/* Part of srv_turn. */
void contact_turn(struct srv *s, const struct srv_conditions *before);
/* The connection has begun to depend on a leader: its phase or its timeout has changed. */
void contact_matters(struct srv *s, const struct srv_conn *c);
/* Whether clients that allow it are served without a leader now. */
bool contact_reads_only(const struct srv *s);
/* Whether this server has been without a leader for too long to serve the connection. */
bool contact_is_lost(const struct srv *s, const struct srv_conn *c);

/* srv_command.c */
void command_serve(struct srv *s, struct srv_conn *c, const struct wire_request_header *h,
	struct rt_reader *body);

/* srv_grace.c */
void ping_serve(struct srv *s, struct srv_conn *c, const struct wire_request_header *h,
	struct rt_reader *body);
/* Whether the ping cancels the grace period, after which the connection is closed. */
bool ping_ends_connection(const struct srv_conn *c, struct rt_slice body);
/* A client with a grace period pings at once, perhaps before its program has logged in. Where a login is required,
 * such pings are allowed until an ordinary client would send its first. */
bool ping_may_precede_login(const struct srv *s, const struct srv_conn *c,
	const struct wire_request_header *h, const struct rt_reader *body);

/* srv_reconfig.c */
enum served reconfig_serve(struct srv *s, struct srv_conn *c, const struct wire_request_header *h,
	struct rt_reader *r, const struct state *view);
/* The error for one that this server cannot serve. */
int32_t reconfig_refusal(struct srv *s, const struct srv_conn *c, struct rt_reader *body);
/* Whether the connection's current request is a reconfig whose outcome is known. */
bool reconfig_is_answered(const struct srv_conn *c);

/* srv_backup.c. frame_bytes: as for sync_passed. */
enum served backup_serve(struct srv *s, struct srv_conn *c, const struct wire_request_header *h,
	struct rt_reader *body, size_t frame_bytes);
void backup_conn_closed(struct srv *s, const struct srv_conn *c);

/* srv_word.c. word_begin takes a connection's first four bytes, and returns false if they are no command. */
bool word_begin(struct srv *s, struct srv_conn *c, struct rt_slice bytes);
enum served word_serve(
	struct srv *s, struct srv_conn *c, const struct wire_request_header *h, struct rt_reader *body);

/* srv_history.c */
enum served history_request_serve(struct srv *s, struct srv_conn *c,
	const struct wire_request_header *h, struct rt_reader *body, const struct state *view);
size_t history_conn_bytes(const struct srv_conn *c);
void history_conn_done(struct srv_conn *c);

/* srv_sync.c */
/* Whether the sync at the head of the input, a frame of so many bytes with its length, may be answered; if not, the
 * connection belongs into want_barrier. */
bool sync_passed(struct srv *s, struct srv_conn *c, size_t bytes);
/* The number of the barrier for a sync that has just come. */
uint64_t sync_next_barrier(struct srv *s);
/* Adds a SRV_BARRIER if any have begun to wait since the last. */
void sync_ask_barrier(struct srv *s);

/* srv_read.c */
/* A node's Stat as this connection gets it: on an extended one the owner also says what kind of node it is. */
struct wire_stat read_stat(const struct srv_conn *c, const struct node_image *n);
/* The next node that the request names, which has that path; or NULL. It may be in `room`. */
const struct node_image *read_next_node(struct read_source *source, struct rt_slice path, struct node_image *room);
/* While the accounts' node holds only the key for tokens, others than the super user read it as empty, so that an open
 * tree can be walked. So whoever uses read_access in place of conn_access must show the node through read_masked,
 * which may put its result into `room`. n may be NULL. */
struct access read_access(struct srv *s, struct srv_conn *c, uint32_t rights, struct rt_slice path);
const struct node_image *read_masked(const struct srv *s, const struct srv_conn *c,
	struct rt_slice path, const struct node_image *n, struct node_image *room);
/* The ACL with "x" for the hash of each digest id, in `room`. */
struct rt_vec read_mask_acl(struct srv *s, struct rt_vec acl, struct rt_buf *room);
/* Bytes of the names of all children, encoded; counts only until they exceed max_bytes. */
size_t read_names_bytes(const struct state *view, const struct node_image *n, size_t max_bytes);
/* Appends a node's data and Stat to the reply that was begun last, whose room is without reply_lent_bytes. */
void read_put_node(struct srv *s, struct srv_conn *c, int32_t xid, struct wire_get_data_response node,
	struct rt_writer *w);
/* The children's count and their names. */
void read_put_names(
	struct srv *s, const struct state *view, const struct node_image *n, struct rt_writer *w);
void read_serve(struct srv *s, struct srv_conn *c, const struct wire_request_header *h,
	struct rt_reader *body, struct read_source *source);

/* srv_multi_read.c */
void multi_read_serve(struct srv *s, struct srv_conn *c, const struct wire_request_header *h,
	const struct rt_reader *body, struct read_source *source);

/* srv_handshake.c */
/* The list in which it has to wait, or NULL when it was served. */
struct rt_list *handshake_frame(
	struct srv *s, struct srv_conn *c, struct rt_slice frame, const struct state *view);
/* Gives a client that waits a session of this connection alone; see contact_reads_only. */
void handshake_read_only(struct srv *s, struct srv_conn *c);
/* Closes a connection that has no session yet. A client that has asked for it is told why: enum wire_notice. */
void handshake_decline(struct srv *s, struct srv_conn *c, int32_t notice);
/* Ends, in the log, a session that has written nothing and whose client is not served here after all. */
void handshake_close_session(struct srv *s, int64_t session_id, uint32_t generation, uint64_t number);
/* c is NULL when the connection is gone. */
void handshake_result(struct srv *s, struct srv_conn *c, const struct result *r);

/* srv_watch.c */
/* False when the connection has as many as it may have. packet: see struct watch. */
bool watch_add(struct srv *s, struct srv_conn *c, enum watch_kind kind, struct rt_slice path,
	uint32_t packet);
/* The connection's, or NULL. */
struct watch *watch_find(
	const struct srv *s, const struct srv_conn *c, enum watch_kind kind, struct rt_slice path);
void watch_remove(struct srv *s, struct watch *w);
void watch_drop_conn(struct srv *s, struct srv_conn *c);
/* Tells everybody whom a change concerns. With `only` it is one of the past, and concerns those watches of that
 * connection for which renew_waits. False when that is enough for now, and it has to be called `again`, before any
 * other change, once that is sent; never with `only`. */
bool watch_change(
	struct srv *s, const struct srv_happened *h, const struct srv_conn *only, bool again);
/* True only if the change fires at most so many watches. */
bool watch_concerns_few(const struct srv *s, const struct srv_happened *h, uint32_t most);
/* Whether a lasting watch of the packets [first, end) tells the connection of such an event. */
bool watch_covers(struct srv *s, struct srv_conn *c, const struct event *e,
	uint32_t first, uint32_t end);
/* Takes a change with has_new_acl. */
void watch_acl_changed(struct srv *s, const struct change_node *node);
void watch_done(struct srv *s);
void watch_serve(struct srv *s, struct srv_conn *c, const struct wire_request_header *h,
	struct rt_reader *body);

/* srv_renew.c: setWatches and setWatches2. */
/* WAIT_VIEW when there is more to do than one turn should. */
enum served renew_serve(struct srv *s, struct srv_conn *c, const struct wire_request_header *h,
	struct rt_reader *body, const struct state *view);
/* Whether the watch is told of the past still: what happens now does not concern it yet. */
bool renew_waits(const struct watch *w);
/* A one-shot watch has told this, of the past or of now; and whether the connection has been told it for an earlier
 * packet. */
void renew_note(struct srv *s, struct srv_conn *c, const struct event *e, bool past);
/* Whether a lasting watch may be told of the change that is being replayed. If not, and `reports`, its
 * client is told once that the watched node has changed, as when the ring has lost changes. */
bool renew_may_replay(struct srv *s, const struct watch *w, const struct event *e, bool reports);
bool renew_told(struct srv *s, struct srv_conn *c, const struct event *e);
/* It may read more now than while earlier packets were told of the past. */
void renew_identified(struct srv_conn *c);
/* The client goes on to other requests, or away. */
void renew_done(struct srv_conn *c);
size_t renew_bytes(const struct srv_conn *c);

/* Proposes an entry payload of `bytes` bytes, whose result is for the connection of that token (NO_CONN for
 * nobody): room for the caller to encode into. */
#define NO_CONN 0u
struct rt_writer propose_begin(struct srv *s, uint64_t token, uint8_t kind, size_t bytes);

/* srv_internal.c: drops the first of the connection's frames, and makes the next one its input. */
void internal_next_frame(struct srv_conn *c);

#endif
