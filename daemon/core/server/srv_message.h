/* The messages of a shard. An answer has the kind of its question, and a connection has one question open at a time.
 *
 * A new question needs its kind here, a call of message_add where it arises, and its cases in replica_route.c. */
#ifndef PANDO_SRV_MESSAGE_H
#define PANDO_SRV_MESSAGE_H

#include "daemon/base/letter.h"
#include "daemon/base/proposals.h"

struct srv;

enum srv_message_kind {
	/* Between a shard and the core. */
	SRV_PROPOSALS, /* buf: the writes of one iteration, whose results come by the feed */
	SRV_TOUCH,     /* touch; from the core, it asks for that of a session and generation */
	SRV_BARRIER,   /* number; answered when all that any client had seen is applied here */
	SRV_LEASES,    /* leases */
	SRV_RECONFIG,  /* buf: the request; answered with err when its outcome is in the feed */
	SRV_LAST_FOR_CORE = SRV_RECONFIG,

	/* For the driver. */
	SRV_BACKUP,   /* number: the part; answered with err and buf */
	SRV_HISTORY,  /* history */
	SRV_KEY_PAGE, /* page, for the archive */
	SRV_LOGIN,    /* auth; see srv_auth_answer */
	SRV_WORD,     /* word, and as buf its path, if any; see srv_word_answer */
	SRV_NOTICE,   /* buf: a line for the log, whose rate the driver has to limit */
	SRV_ACCESS,   /* buf: one about a refusal or a new policy, which is limited already */
};

/* In place of a part's number, says that the connection is gone and needs no answer. */
#define SRV_BACKUP_CLOSED (-1)
/* Instead of a write number: the client lacks permission, so a valid request gets ZK_NO_AUTH. */
#define SRV_RECONFIG_DENIED INT64_MIN

/* What a shard last heard of a session. */
struct node_touch {
	int64_t session_id;
	uint32_t generation; /* of the connection's attach, or the one that was asked about */
	bool here;           /* false: no connection of that session at this shard */
	bool silent;         /* here, but silent for its timeout when probed, and so disconnected */
	int64_t heard_ms; /* monotonic time of its last byte, when here or at the connection's end; else 0 */
	int32_t grace_ms; /* not 0: the client has closed the connection, and had this grace period */
};

/* An addauth or a step of SASL. What it points to is valid until the shard is next called. */
struct srv_auth {
	uint64_t conn;
	struct rt_slice scheme;
	struct rt_slice credential; /* of SASL: the token */
	bool sasl;
	const struct srv_peer *peer;
	void *state;                     /* of srv_auth_set_state */
	const struct accounts *accounts; /* valid as the slices are; NULL for none */
	bool is_of_caller;
	bool is_beside_account; /* so its name need not be known, even where accounts are required */
};

struct srv_word {
	uint64_t conn;
	char word[5];
};

struct srv_message {
	struct run_letter letter; /* for whoever queues it */
	enum srv_message_kind kind;
	uint32_t shard;
	uint64_t conn; /* the shard's token */
	int64_t number;
	int32_t err; /* a code of the protocol */
	struct rt_buf buf;
	union {
		struct {
			struct raft_chunk chunk; /* keeps the message for its entries */
			int64_t read_us;
		} proposals;
		int64_t session_id; /* of a reconfig, whose `number` is that of the write, or 0 */
		char peer[64];      /* the client that wants a backup */
		bool is_warning;    /* of a notice */
		struct node_touch touch;
		struct srv_auth auth;
		struct srv_word word;
		/* The message owns these. Whoever takes one leaves NULL. */
		struct lease_query *leases;
		struct history_query *history;
		struct key_page *page;
	};
};

struct srv_message *srv_message_new(enum srv_message_kind kind, uint32_t shard);
void srv_message_free(struct srv_message *m);
/* The shard's next message, which is then the caller's; or NULL. */
struct srv_message *srv_next_message(struct srv *s);

/* These take the answers. For a reconfig, ZK_CONNECTION_LOSS means that nobody knows, and ends the connection. */
void srv_barrier_passed(struct srv *s, uint64_t number);
void srv_lease_answer(struct srv *s, struct lease_query *query);
void srv_reconfigured(struct srv *s, uint64_t conn, int32_t err);
void srv_backup_answer(struct srv *s, uint64_t conn, int32_t err, struct rt_slice part);
void srv_history_answer(struct srv *s, struct history_query *q);
void srv_key_page_answer(struct srv *s, struct key_page *page);
void srv_word_answer(struct srv *s, uint64_t conn, struct rt_slice text);

#endif
