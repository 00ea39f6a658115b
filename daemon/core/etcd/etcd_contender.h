/* One call of etcd's Lock or Campaign, as a state machine that the port and the simulator drive.
 *
 * It queues as clientv3's concurrency package does, so that both can share a lock. A contender is the key NAME/LEASE,
 * with the lease in hexadecimal. The one that was created first holds the lock, and each other waits for the one
 * before it. */
#ifndef PANDO_ETCD_CONTENDER_H
#define PANDO_ETCD_CONTENDER_H

#include "schema/keys_gen.h"
#include "schema/runtime/rt_buf.h"

enum contender_phase {
	/* In the first four phases, contender_request has a request to send. */
	CONTENDER_GRANTING,
	CONTENDER_QUEUEING,
	CONTENDER_LOOKING,
	CONTENDER_WATCHING,

	CONTENDER_WAITING, /* for the notice of watch_id */
	CONTENDER_HOLDING,
	CONTENDER_EXPIRED, /* its key has gone */
};

struct contender {
	enum contender_phase phase;
	struct keys_space space;
	int64_t lease;
	struct rt_buf key; /* begins with the name */
	uint32_t name_len;
	struct rt_buf value; /* until the key has been put */
	struct rt_buf ahead; /* the key that it waits for */
	int64_t created;     /* its key's revision */
	int64_t queued;      /* the revision at which this call put the key */
	int64_t looked;      /* and that of its last look at the queue */
	int64_t watch_id;    /* the latest */
	bool must_leave;     /* whether to delete its key if the call ends now */
};

/* If `lease` is 0, the contender first obtains one. The space's root must outlive it; the rest is copied. */
void contender_init(struct contender *c, struct keys_space space, struct rt_slice name,
	int64_t lease, struct rt_slice value);
void contender_done(struct contender *c);

static inline struct rt_slice contender_key(const struct contender *c)
{
	return rt_slice_of(c->key.p, c->key.len);
}

/* Appends the request for the current phase, and returns its opcode. */
int32_t contender_request(struct contender *c, struct rt_buf *out);
/* Takes the answer to a request that has succeeded. The reader is positioned after the answer's header. */
void contender_take_answer(struct contender *c, struct rt_reader *answer);
/* Call it when the watch fires, or a request or the watch is lost. False, which fails the call, if not yet queued. */
bool contender_look_again(struct contender *c);

/* For a call that ends: appends the KEYS_WRITE that gives up its place, and returns true, if one is due. That may be
 * applied at any later time. */
bool contender_leave(const struct contender *c, struct rt_buf *out);
/* The same for a call that has ended while CONTENDER_QUEUEING, once that answer has come. */
bool contender_undo(struct keys_space space, struct rt_reader *answer, struct rt_buf *out);

#endif
