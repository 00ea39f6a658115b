/* The server's shard: the clients of one I/O thread. Pure: bytes, the feed and srv_conditions in; bytes and messages
 * (srv_message.h) out. daemon/core/replica/replica_shard.c has its loop.
 *
 * How a connection keeps its order: frames stay in its input buffer until their turn. A write is proposed and counted.
 * A read waits until the writes before it are answered: in a bounded queue that later writes pass (srv_defer.c), or
 * else in the input, with all that is behind it.
 *
 * Ownership: a srv_conn lives from srv_accept to srv_closed; its driver closes the socket and then calls
 * srv_closed. One thread at a time. */
#ifndef PANDO_SRV_H
#define PANDO_SRV_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "daemon/base/audit_event.h"
#include "daemon/base/digest_names.h"
#include "daemon/base/feed.h"
#include "daemon/base/pool.h"
#include "daemon/core/server/admit/srv_tenants.h"
#include "daemon/core/server/srv_latency.h"
#include "daemon/core/server/srv_message.h"
#include "daemon/core/state/view.h"
#include "schema/runtime/rt_buf.h"
#include "schema/runtime/rt_list.h"

struct srv;
struct srv_conn;

/* The root of a port's keyspace, which not everybody may read. */
struct srv_closed_root {
	const char *path;  /* NULL for none */
	const char *owner; /* SCHEME:ID, or NULL */
};
#define SRV_CLOSED_ROOTS CALLER_CLOSED_ROOTS

/* How clients log in. All zero: addauth works, and nobody has to use it. Lists are separated by commas and outlive
 * the shard. */
struct srv_auth_policy {
	const char *required_schemes; /* a client needs an identity of one of them; NULL: of none */
	const char *
		ensemble_names; /* that the scheme `ensemble` accepts; "": any; NULL: no such scheme */
	bool sasl;              /* else SASL requests get a null token */
	bool keep_failed_sasl; /* a client whose SASL login failed goes on without that identity */
	bool no_digest;        /* ACLs that name the scheme are refused */
	digest_is_nameless_fn *is_nameless; /* may be NULL */
	void (*release)(void *state); /* see srv_auth_set_state */
};

/* Who may take a backup. */
enum srv_backup_access {
	SRV_BACKUP_UNIMPLEMENTED, /* the driver cannot make one */
	SRV_BACKUP_SUPER,
	SRV_BACKUP_LOOPBACK, /* loopback connections too */
};

struct srv_config {
	uint32_t shard;
	uint32_t server_id;
	uint64_t hash_seed;
	int32_t timeout_min_ms; /* of sessions */
	int32_t timeout_max_ms;
	uint32_t frame_bytes; /* jute.maxbuffer */
	uint32_t reply_bytes; /* maxReplyBytes */
	struct srv_closed_root closed_roots[SRV_CLOSED_ROOTS];
	bool reply_bytes_given;         /* then it also bounds the pairs that are lent */
	uint32_t unread_bytes;          /* maxUnreadBytes */
	uint32_t write_bytes_in_flight; /* of one connection, as the next four */
	uint32_t watch_bytes;
	uint32_t identity_bytes; /* at most LIMIT_IDENTITY_BYTES */
	uint32_t writes_in_flight;
	uint32_t writes_in_flight_all; /* of this shard */
	uint32_t renew_steps;          /* of one slice of a client's return, see srv_renew.c */
	uint32_t key_steps;            /* of one slice of a read of keys, see LIMIT_KEY_STEPS */
	int64_t zxid;                  /* of the state when the shard begins */
	const struct srv_ring *ring;   /* shared by all shards, made with the same hash_seed */
	const char *archived_root;     /* of the keyspace whose pages the driver answers, or NULL */
	const struct key_history *key_history; /* shared by all shards */
	struct tenants *tenants; /* shared by all shards; NULL: roles' limits are ignored */
	struct pool *pool;       /* shared by all shards and ports */
	struct srv_auth_policy auth;
	bool skip_acl;
	bool exists_needs_read; /* and so do the events of one-shot watches */
	bool hide_event_zxid;   /* from all but extended connections */
	bool reconfig_enabled;
	enum srv_backup_access backup_access;
	struct audit_recorder audit;
	void (*random)(void *arg, void *ret, size_t bytes); /* for sessions' passwords */
	void *random_arg;
	bool history;        /* the driver answers history queries */
	bool inspect;        /* only the super user is served, and nothing is written */
	bool members_change; /* there is a core that can do it: else reconfig is UNIMPLEMENTED */
};

/* Who is at the other end, as text without and with the port. */
struct srv_peer {
	char address[48];
	char name[64];
	bool loopback; /* from this machine */
	bool secure; /* it came to the port that requires TLS */
	bool logs_in_by_certificate; /* a caller of etcd's port without a token: see ACCOUNT_CERTIFICATE */
};

struct srv *srv_new(const struct srv_config *config);
void srv_free(struct srv *s); /* NULL is fine; connections too */

/* Whom this server serves: without a leader nobody, or, in read-only mode, new clients that allow it and only
 * read. */
enum srv_serving { SRV_NOBODY, SRV_READERS, SRV_ALL };

/* What the memory budget allows. Requests that it refuses are treated as with refuse_growth. */
struct srv_memory {
	bool full;                /* nothing may make the tree grow */
	uint64_t request_bytes;   /* nor may a larger request */
	uint64_t in_flight_bytes; /* of all connections' writes; above it further ones wait */
	uint64_t reply_bytes;     /* of a multiRead, if that is less than maxReplyBytes; 0 for none */
};

/* All that a shard knows of the rest of its server. */
struct srv_conditions {
	int64_t now_us; /* monotonic */

	/* From the core; see node_status and srv_contact.c. */
	enum srv_serving serves;
	int64_t contact_ms, election_ms, session_floor_ms;
	bool protect_quiet;   /* some member has quiet clients, so floods get few writes in flight */
	bool refuse_sessions; /* there are too many: handshakes for a new one are closed */
	bool feed_is_full;    /* apply waits for a shard */

	/* From the driver. */
	int64_t wall_ms;      /* only for the time that a lease has left */
	bool stop_writes;     /* none is proposed: the core is behind */
	bool throttle_writes; /* only a few small ones of quiet clients are */
	bool refuse_growth;   /* the disk is nearly full: what makes the tree grow gets SYSTEM_ERROR */
	enum audit_pressure audit_pressure; /* whether that waits for the audit log, or fails */
	bool history_is_behind; /* the writes of recorded commands wait */
	struct srv_memory memory;
	uint64_t tls_connections; /* of all shards */
	uint64_t tree_bytes;      /* as the memory budget counts them */
};
/* Those of a server that is alone and lacks nothing. */
extern const struct srv_conditions SRV_UNRESTRICTED;

/* Begins a turn, before its input. The conditions hold until the next. */
void srv_turn(struct srv *s, const struct srv_conditions *given);
/* Call srv_date_input after a turn's input and before its work, with a new reading of the clock and of contact_ms. A
 * reply promises the session for a timeout from when the request was sent, and the thread may have been paused between
 * srv_turn and reading that request. */
bool srv_has_undated_input(const struct srv *s);
void srv_date_input(struct srv *s, int64_t now_us, int64_t contact_ms);
/* Within a turn: takes the present time and contact, and cuts the connections that may no longer be served. */
void srv_check_contact(struct srv *s, int64_t now_us, int64_t contact_ms);
/* For the latency histograms, when a turn's replies are sent. */
void srv_clock_us(struct srv *s, int64_t now_us);

/* That of its configuration, and this shard's part of it. */
struct pool *srv_pool(const struct srv *s);
uint64_t srv_client_bytes(const struct srv *s);
/* Closes the connections that the pool evicts: once a turn, before its input, and between the parts of srv_feed. */
void srv_shed(struct srv *s);
/* Says that every socket has been polled, and that those that are ready will be served before the next call. Closes
 * the connections that have stalled. */
void srv_polled(struct srv *s);
/* Whether one of those has closed the connection, so that the kernel should drop its output too. */
bool srv_is_shed(const struct srv_conn *c);
/* What the kernel holds for a connection counts among its buffers. */
void srv_set_kernel_bytes(
	struct srv *s, struct srv_conn *c, size_t input_bytes, size_t output_bytes);
/* Says that its output waits for the network, which is no stall of the client's. See pool_excuse. */
void srv_note_congestion(struct srv_conn *c, uint32_t silence_ms);
/* The size of the frame at the head of its input, if that is known and part of it is missing; else 0. */
size_t srv_partial_frame_bytes(const struct srv_conn *c);

/* A new connection. user is the driver's. */
struct srv_conn *srv_accept(struct srv *s, const struct srv_peer *peer, void *user);
/* An identity that the transport has verified; before any input. False if it does not fit. */
bool srv_conn_add_identity(struct srv_conn *c, struct rt_slice scheme, struct rt_slice id);
/* Internal connections, for code in this process (srv_internal.c). A caller's has no session, and
 * these identities beside its address: encoded disk_identity records, which are taken on trust.
 * Callers with one peer name are one client to the keyspaces (srv_keys_client.c). */
struct srv_conn *srv_accept_caller(
	struct srv *s, const struct srv_peer *peer, struct rt_slice identities, void *user);
/* Whether any of a caller's writes has been proposed. If not, none can take effect once it is closed. */
bool srv_has_written(const struct srv_conn *c);
/* Whether it is a caller's, or the shard's carrier. */
bool srv_is_internal(const struct srv_conn *c);
/* A caller has given up its requests about keys up to the one with this xid. Its xids count up from 1, and wrap after
 * INT32_MAX. Those that are neither answered nor in the log yet get CONNECTION_LOSS, with no further work. */
void srv_withdraw(struct srv_conn *c, int32_t xid);
/* Instead of srv_input, for all input of an internal connection: one whole frame with its length. The shard takes the
 * reference and serves the frame where it is. It queues any number of them, so the driver has to bound that. */
void srv_input_frame(struct srv *s, struct srv_conn *c, struct rt_blob *frame);
/* While a caller is paused, it gets no notices and none of its reads of keys begins. */
void srv_pause(struct srv *s, struct srv_conn *c, bool paused);
/* Says how much a caller has collected from earlier replies, and keeps until it has the next. */
void srv_set_caller_bytes(struct srv *s, struct srv_conn *c, size_t bytes);
/* How many times its size a caller's reply can take as JSON. */
#define SRV_CALLER_EXPANSION 6u
/* Whether the driver may take a caller's output now. If not, the connection is dirty again when there is memory. */
bool srv_may_take_output(struct srv *s, struct srv_conn *c);
/* A caller's getData or multiRead with this xid gets large data as loans, and empty data in their place. */
#define SRV_XID_BORROW INT32_MAX
/* Appends the loans (key_loan.h) that belong to a caller's output, in order, and gives them away. Each has as its
 * offset where its frame begins in srv_output, which the driver must then take whole. */
void srv_take_loans(struct srv_conn *c, struct rt_list *ret_loans);
/* As srv_next_due, which never returns an internal connection. */
struct srv_conn *srv_next_due_internal(struct srv *s, uint32_t *inout_watchers);
/* How many of those have only events. */
uint32_t srv_internal_watchers(const struct srv *s);
void *srv_conn_user(const struct srv_conn *c);
/* Whether its handshake is over, or waits for the log. */
bool srv_has_session(const struct srv_conn *c);
/* Whether it has sent a four-letter command instead. */
bool srv_is_for_word(const struct srv_conn *c);
/* Before srv_closed, if it was the client that closed or reset the connection: its grace period begins. */
void srv_peer_closed(struct srv *s, struct srv_conn *c);
/* The socket is closed: forgets its watches, tells when its session was last heard of, frees it. */
void srv_closed(struct srv *s, struct srv_conn *c);

/* Where to read to and how much; NULL when nothing may be read now: see srv_reading. */
uint8_t *srv_input_room(struct srv *s, struct srv_conn *c, size_t *ret_room);
void srv_input(struct srv *s, struct srv_conn *c, size_t bytes);
/* Whether the driver should wait for input of this connection. Can change in any call; look after the turn's
 * work, at connections that srv_next_dirty returns. */
bool srv_reading(const struct srv_conn *c);

/* A batch of the feed; in order, each until it answers true. False: clients were told so much that it has to be
 * written to them first, and who takes too little closed (srv_shed); nothing else of this shard may be called before
 * it is true. So a change that thousands watch costs no more memory than they may hold. */
bool srv_feed(struct srv *s, const struct feed_batch *batch);
/* Whether that is little work, with so little output that nothing has to be written between two calls of srv_feed. */
bool srv_feed_is_light(const struct srv *s, const struct feed_batch *batch);

/* Looks at what has arrived. With view NULL, does what needs no tree and remembers who needs one. With a
 * view (whose zxid is that of the last batch given to srv_feed), serves up to a turn's worth of reads. */
void srv_work(struct srv *s, const struct state *view);
bool srv_wants_view(const struct srv *s);

/* Whether srv_work, with a view or without, has something to do right now. */
bool srv_has_work(const struct srv *s);
/* When it will have, even if nothing arrives; INT64_MAX for never. */
int64_t srv_wake_at_ms(const struct srv *s);

/* Until when this shard has quiet clients, who write little at a time (srv_fair.c). */
int64_t srv_quiet_until_ms(const struct srv *s);

/* A connection with output, or finished, or whose srv_reading may have changed; NULL when there is none. */
struct srv_conn *srv_next_dirty(struct srv *s);
/* The one that srv_next_dirty would return, without taking it. */
struct srv_conn *srv_first_dirty(const struct srv *s);
/* Whether any of those has more than events. They come first. */
bool srv_has_replies(const struct srv *s);
/* How many connections with only events a flush has to write to, and at least `least`. */
#define SRV_ALL_WATCHERS UINT32_MAX
uint32_t srv_watchers_due(const struct srv *s, uint32_t least);
/* As srv_next_dirty, but counts those down in *inout_watchers, and then leaves them unless much has gathered or
 * memory is short. */
struct srv_conn *srv_next_due(struct srv *s, uint32_t *inout_watchers);
/* The watches that may report every change of a batch. */
uint64_t srv_lasting_watches(const struct srv *s);
/* Of all watch events so far. */
uint64_t srv_event_bytes(const struct srv *s);
/* Its output, in at most `room` pieces, of which none is empty; returns their number. A caller's is one piece. */
size_t srv_output_pieces(const struct srv_conn *c, struct rt_slice *ret, size_t room);
/* The first of them, or nothing. */
struct rt_slice srv_output(const struct srv_conn *c);
void srv_output_sent(struct srv *s, struct srv_conn *c, size_t bytes);
/* Nothing more to read or serve: when the output is out, close it. */
bool srv_finished(const struct srv_conn *c);

/* The clock asks. A connection that was not heard for its session's timeout is closed with that: it is answered
 * nothing any more, so that its client never believes in a session whose end is on its way. What was read and not
 * served, because this server was slow, counts as heard now, unless it waits for memory. Call srv_note_socket
 * before. The answer is a SRV_TOUCH, which cannot overtake that of a connection's end. */
void srv_asked(struct srv *s, int64_t session_id, uint32_t generation);
/* The connection that has the session, or NULL. */
struct srv_conn *srv_session_conn(const struct srv *s, int64_t session_id);
/* What the kernel knows of a client. */
struct srv_socket {
	bool has_input; /* that was not read yet */
	bool is_closed;
	int64_t silence_ms; /* since its last bytes arrived; 0 if a full window keeps it from sending */
};
/* Records the contact that the socket shows. */
void srv_note_socket(struct srv *s, struct srv_conn *c, struct srv_socket socket);
/* Records contact now. Does not count for a client that does not read its replies. */
void srv_heard(struct srv *s, struct srv_conn *c);

/* Whether any of its logins has made the connection the super user. */
bool srv_conn_is_super(const struct srv *s, const struct srv_conn *c);

/* The driver makes identities of a SRV_LOGIN and answers, in this turn or a later one; the connection waits. */
/* Keeps the driver's state of a login with a connection that has not been released. If it is not NULL when the
 * connection is freed, it goes to the policy's release. */
void srv_auth_set_state(struct srv *s, uint64_t conn, void *state);
/* An identity that the credential proves; any number of times before the answer. False when the connection has too
 * many: refuse. */
bool srv_auth_add(struct srv *s, uint64_t conn, struct rt_slice scheme, struct rt_slice id);
/* The same for digest logins, which last only while the accounts allow them: with the password or token that has this
 * hash, or as an id that nobody has checked. REVOKED: the accounts have changed since the request. */
enum srv_login { SRV_LOGIN_ADDED, SRV_LOGIN_REVOKED, SRV_LOGIN_TOO_MANY };
enum srv_login srv_auth_add_account(
	struct srv *s, uint64_t conn, struct rt_slice hash, struct rt_slice digest_id);
enum srv_login srv_auth_add_unchecked(struct srv *s, uint64_t conn, struct rt_slice digest_id);
/* After a refusal the request may come once more, if this member's accounts were out of date. */
void srv_auth_answer(struct srv *s, uint64_t conn, bool accepted);
/* Accepts a password. A caller's reply is a sasl_response with the token that it may use instead. */
void srv_auth_accept_with_token(struct srv *s, uint64_t conn, struct rt_slice token);
/* The answer to a step of SASL, with the server's token, which may be null. */
void srv_sasl_answer(struct srv *s, uint64_t conn, bool accepted, struct rt_slice token);
/* Counts a checked attempt, whether or not its client is still there. */
void srv_auth_count(struct srv *s, bool failed, bool delayed);

/* Whether access by prefix lets a caller run a command that shows paths or sessions. A refusal, also that of a dry run,
 * is counted and logged. peer and command are for the log. The view may be of any zxid. */
bool srv_may_monitor(struct srv *s, const struct state *view, const char *peer,
	struct rt_vec identities, const char *command);
/* The same for the connection that waits for the word. */
bool srv_word_may_monitor(struct srv *s, const struct state *view, const struct srv_word *word);
/* Who waits for the word. The identities are valid until the next call of the shard. */
struct srv_word_caller {
	struct rt_vec identities;
	bool lacks_login; /* that the server requires */
};
struct srv_word_caller srv_word_caller(struct srv *s, const struct srv_word *word);

/* Gives the audit log an event, with the session and identities of that connection if it is still there. */
void srv_audit(struct srv *s, uint64_t conn, const struct audit_event *event);
/* Gives it the login of a new connection, if srv_conn_add_identity has added a certificate's subject. */
void srv_audit_certificate(const struct srv *s, const struct srv_conn *c);

/* True when everything that was read has been answered and sent: nothing is lost by closing. */
bool srv_idle(const struct srv *s);
/* After the last read of a stop: finishes every connection that has a session, and reports its client as gone. */
void srv_release_sessions(struct srv *s);

/* Asserts what must hold between two calls: that what is counted is there, and within its bound. It looks at every
 * connection: for tests. */
void srv_check(const struct srv *s);

/* Counters since the start (or the last reset) and numbers of now. */
struct srv_stats {
	uint64_t received;
	uint64_t sent;
	uint64_t latency_count;
	uint64_t latency_sum_ms;
	uint64_t latency_min_ms;
	uint64_t latency_max_ms;
	uint64_t connections; /* now */
	uint64_t outstanding; /* writes on their way and requests that wait, now */
	uint64_t syncs;       /* clients whose sync waits for its barrier, now */
	uint64_t watches;
	uint64_t watch_paths;
	uint64_t watching;         /* connections with a watch */
	uint64_t key_watches;    /* of keyspaces, now */
	struct histogram durations[SRV_OP_KINDS]; /* of requests; srst leaves them */
#define SHARD_COUNTER(field, ...) uint64_t field;
#include "daemon/base/counters.def"
};
void srv_stats(const struct srv *s, struct srv_stats *ret);
void srv_stats_add(struct srv_stats *sum, const struct srv_stats *one);

/* Whether anybody watches anything. */
bool srv_has_watches(const struct srv *s);

/* What crst and srst begin anew. */
void srv_reset_conns(struct srv *s);
void srv_reset_stats(struct srv *s);

/* Calls visit for each watch: the session of its connection, its path, which lives for the call. */
typedef void srv_watch_fn(void *arg, int64_t session_id, struct rt_slice path);
void srv_each_watch(const struct srv *s, srv_watch_fn *visit, void *arg);

/* A connection, as `cons` shows it. */
struct srv_conn_info {
	struct srv_peer peer;
	bool http; /* it stands for a caller of an HTTP port */
	uint32_t outstanding;
	uint64_t received, sent;
	int64_t session_id; /* 0: none, and the rest means nothing */
	int32_t timeout_ms;
	const char *last_op; /* static */
	int32_t last_xid;    /* negative: none */
	int64_t last_zxid, established_wall_ms, last_response_ms;
	uint64_t latency_last_ms, latency_min_ms, latency_avg_ms, latency_max_ms;
	/* Its roles that have limits, joined by "+", as far as they fit; and what those have done to it. */
	char limited_roles[2 * POLICY_NAME_MAX];
	uint64_t delay_ms;
	bool held;
	uint32_t watch_percent; /* of maxWatchBytesPerConnection */
	const char *refused_by; /* the limit that it last ran into, or NULL */
	bool admitted; /* it is the super user, or has a role and would keep its logins if accounts were required */
};
/* Calls visit for each connection. wall_ms: milliseconds since 1970 now. */
typedef void srv_conn_fn(void *arg, const struct srv_conn_info *info);
void srv_each_conn(const struct srv *s, int64_t wall_ms, srv_conn_fn *visit, void *arg);

/* Lines of the words that list connections: cons, and stat's shorter ones. wall_ms: milliseconds since 1970 now. */
void srv_list_conns(const struct srv *s, bool brief, int64_t wall_ms, struct rt_buf *out);

#endif
