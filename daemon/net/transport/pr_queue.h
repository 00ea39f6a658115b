/* The frames waiting to be sent to one peer, in order.
 *
 * Small frames are copied into one buffer, so that a single write sends many. The body of a large frame stays where it
 * is and is spliced into the stream: copying a hundred megabytes would stall the caller for longer than a heartbeat. */
#ifndef PANDO_PR_QUEUE_H
#define PANDO_PR_QUEUE_H

#include <stddef.h>
#include <stdint.h>

#include "daemon/net/transport/pr.h"

struct pr_splice;

/* Zeroed, it is empty. */
struct pr_queue {
	uint8_t *buffer; /* [begin, end) is unsent */
	size_t cap, begin, end;
	uint64_t position; /* of `begin`, counted in all bytes that ever went through the buffer */
	struct pr_splice *first, *last;
	size_t spliced_bytes; /* unsent */
};

/* Drops what is unsent and frees everything. The queue is then empty and can be used again. */
void pr_queue_clear(struct pr_queue *q);

static inline size_t pr_queue_buffered(const struct pr_queue *q) { return q->end - q->begin; }
static inline size_t pr_queue_bytes(const struct pr_queue *q)
{
	return pr_queue_buffered(q) + q->spliced_bytes;
}

/* Appends n bytes, which the caller fills in before the next call. */
uint8_t *pr_queue_grow(struct pr_queue *q, size_t n);
/* Appends a non-empty body by reference, and releases it once it is sent or dropped. */
void pr_queue_splice(struct pr_queue *q, const struct pr_shared *body);

/* The next contiguous bytes to send; empty only when the queue is. */
struct rt_slice pr_queue_peek(const struct pr_queue *q);
/* The first n bytes of pr_queue_peek have been sent. */
void pr_queue_consume(struct pr_queue *q, size_t n);

#endif
