/* A server for the client's machine (libclient/core) that does what the test says, good or bad, in one thread
 * and on a clock that stands still:
 *
 *     struct peer *p = peer_new(NULL);
 *     peer_accept(p, 7, -1);                    a session with id 7, as ZooKeeper gives it
 *     cl_submit(p->cl, ...);
 *     while (peer_next(p, &request)) peer_reply(p, request.xid, ...);
 *
 * Memory of the machine is counted, and can be made to fail (peer_memory). */
#ifndef PANDO_TESTS_CLIENT_PEER_H
#define PANDO_TESTS_CLIENT_PEER_H

#include "libclient/core/cl.h"
#include "schema/runtime/rt_buf.h"
#include "schema/wire_gen.h"

struct peer {
	struct cl *cl;
	int64_t now_ms;
	uint32_t link_id;
	bool open; /* the machine has a connection here */
	bool extended;
	uint32_t features; /* bits of enum wire_feature that an extended handshake announces */
	bool read_only; /* what the next handshake's answer says */
	int32_t extra_ms; /* granted on top of the session timeout that the client asks for */
	size_t piece;   /* bytes are delivered in pieces of this size; 0: at once */
	struct rt_buf got;
	size_t got_at;
	int64_t zxid; /* of the next reply */
};

struct peer_request {
	int32_t xid;
	int32_t op;
	int64_t number, answered; /* on an extended connection; else 0 */
	struct rt_slice body;
};

/* change: what is to be different from an ordinary configuration; NULL for nothing. NULL when memory fails.
 * */
struct peer *peer_new(void (*change)(struct cl_config *config));
void peer_free(struct peer *p);

/* The session's connection, or the newest attempt. The peer serves only that one, and leaves others unanswered. */
static inline struct cl_link peer_link(const struct peer *p) { return cl_link(p->cl, cl_slot(p->cl)); }

/* Takes all that the machine has to send, and gives it the connection that it wants. */
void peer_run(struct peer *p);
void peer_advance(struct peer *p, int64_t ms);

/* Answers the handshake. last_number from 0: as pandod does; -1: as ZooKeeper. session_id 0: that is over. */
void peer_answer_handshake(struct peer *p, int64_t session_id, int64_t last_number);
/* The same, and the sync with which a client resumes its session at ZooKeeper, unless a login comes first. */
void peer_accept(struct peer *p, int64_t session_id, int64_t last_number);
/* The handshake that was sent last. */
struct wire_connect_request peer_handshake(const struct peer *p);

/* The next request; the slice lives until the machine sends more. */
bool peer_next(struct peer *p, struct peer_request *ret);
/* The same, and it must be there, and be this one. */
struct peer_request peer_expect(struct peer *p, int32_t op);

/* Raw bytes; a frame; a reply with the next zxid and its body. */
void peer_bytes(struct peer *p, const void *bytes, size_t len);
void peer_frame(struct peer *p, struct rt_slice frame);
void peer_reply(struct peer *p, int32_t xid, int32_t err, struct rt_slice body);
void peer_event(struct peer *p, int64_t zxid, int32_t type, const char *path);
void peer_drop(struct peer *p);

/* A record of the schema as bytes, in memory that the next 8 calls leave alone. */
#define PEER_RECORD(type, ...)                                                                     \
	({                                                                                         \
		struct wire_##type record_ = { __VA_ARGS__ };                                      \
		struct rt_writer writer_ = peer_writer(wire_##type##_size(&record_));              \
		uint8_t *begin_ = writer_.p;                                                       \
		wire_##type##_encode(&writer_, &record_);                                          \
		rt_slice_of(begin_, (size_t)(writer_.p - begin_));                                 \
	})
struct rt_writer peer_writer(size_t bytes);

/* From now on the n-th allocation of the machine fails (from 1; 0: none), and with `all` every later one.
 * Returns how many blocks are in use: 0 when everything was given back. */
long peer_memory(long n, bool all);
/* Whether one has failed since. */
bool peer_memory_failed(void);

#endif
