#include "daemon/net/transport/pr_queue.h"

#include <string.h>

#include "schema/runtime/rt_assert.h"
#include "schema/runtime/rt_mem.h"

#define MIN_BYTES 4096u
#define KEPT_BYTES (12u << 20) /* of an empty buffer: enough for a full replication window */

struct pr_splice {
	struct pr_splice *next;
	uint64_t position; /* it is sent when the buffer has been sent up to here */
	struct pr_shared body;
};

static void drop_first_splice(struct pr_queue *q)
{
	struct pr_splice *s = q->first;
	q->first = s->next;
	if (q->first == NULL)
		q->last = NULL;
	s->body.release(s->body.owner);
	rt_free(s);
}

void pr_queue_clear(struct pr_queue *q)
{
	while (q->first != NULL)
		drop_first_splice(q);
	rt_free(q->buffer);
	*q = (struct pr_queue){ 0 };
}

uint8_t *pr_queue_grow(struct pr_queue *q, size_t n)
{
	size_t have = pr_queue_buffered(q);
	if (q->cap - q->end < n) {
		if (have > 0)
			memmove(q->buffer, q->buffer + q->begin, have);
		q->begin = 0;
		q->end = have;
		/* With half of the buffer free, a byte is moved at most once on average. */
		if (q->cap < 2 * (have + n)) {
			q->cap = 2 * (have + n) < MIN_BYTES ? MIN_BYTES : 2 * (have + n);
			q->buffer = rt_realloc(q->buffer, q->cap);
		}
	}
	q->end += n;
	return q->buffer + q->end - n;
}

void pr_queue_splice(struct pr_queue *q, const struct pr_shared *body)
{
	ASSERT(body->bytes.len > 0);
	struct pr_splice *s = rt_alloc(sizeof *s);
	*s = (struct pr_splice){ .position = q->position + pr_queue_buffered(q), .body = *body };
	if (q->last != NULL)
		q->last->next = s;
	else
		q->first = s;
	q->last = s;
	q->spliced_bytes += body->bytes.len;
}

static bool splice_is_next(const struct pr_queue *q)
{
	return q->first != NULL && q->first->position == q->position;
}

struct rt_slice pr_queue_peek(const struct pr_queue *q)
{
	if (splice_is_next(q))
		return q->first->body.bytes;
	size_t n = pr_queue_buffered(q);
	if (q->first != NULL)
		n = (size_t)(q->first->position - q->position);
	return n > 0 ? rt_slice_of(q->buffer + q->begin, n) : (struct rt_slice){ 0 };
}

void pr_queue_consume(struct pr_queue *q, size_t n)
{
	ASSERT(n <= pr_queue_peek(q).len);
	if (splice_is_next(q)) {
		struct rt_slice *rest = &q->first->body.bytes;
		*rest = rt_slice_of(rest->p + n, rest->len - n);
		q->spliced_bytes -= n;
		if (rest->len == 0)
			drop_first_splice(q);
	} else {
		q->begin += n;
		q->position += n;
	}
	if (q->begin == q->end)
		q->begin = q->end = 0;
	if (pr_queue_bytes(q) == 0 && q->cap > KEPT_BYTES)
		pr_queue_clear(q);
}
