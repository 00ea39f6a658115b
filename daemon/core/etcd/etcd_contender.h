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
	/* These have a request. */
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
	struct rt_buf value;
	struct rt_buf ahead; /* the key that it waits for */
	int64_t created;     /* its key's revision */
	int64_t queued;      /* the revision at which this call put the key */
	int64_t looked;      /* and that of its last look at the queue */
	int64_t watch_id;    /* the latest */
	bool must_leave;     /* if the call ends now */
};

/* With the lease 0 it has one granted. The space's root must outlive it; the rest is copied. */
void contender_init(struct contender *c, struct keys_space space, struct rt_slice name,
	int64_t lease, struct rt_slice value);
void contender_done(struct contender *c);

static inline struct rt_slice contender_key(const struct contender *c)
{
	return rt_slice_of(c->key.p, c->key.len);
}

/* Appends the request of its phase, and returns the operation. */
int32_t contender_request(struct contender *c, struct rt_buf *out);
/* That has succeeded. The reader stands after the answer's header. */
void contender_take_answer(struct contender *c, struct rt_reader *answer);
/* After its watch's notice, or the loss of a request or of the watch. False if it has no place yet: the call fails. */
bool contender_look_again(struct contender *c);

/* For a call that ends: appends the KEYS_WRITE that gives up its place, and returns true, if one is due. That may be
 * applied at any later time. */
bool contender_leave(const struct contender *c, struct rt_buf *out);
/* The same for a call that has ended while CONTENDER_QUEUEING, once that answer has come. */
bool contender_undo(struct keys_space space, struct rt_reader *answer, struct rt_buf *out);

#endif
