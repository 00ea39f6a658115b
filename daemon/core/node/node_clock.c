/* A queue of deadlines beside a table by id. The deadlines are on a clock that is behind the monotonic one by
 * stalled_ms, so that a stall moves them all without touching one. */
#include "daemon/core/node/node_clock.h"

#include "schema/runtime/rt_hash.h"
#include "schema/runtime/rt_list.h"
#include "schema/runtime/rt_mem.h"

void clock_init(struct node_clock *c, uint64_t hash_seed)
{
	*c = (struct node_clock){ .hash_seed = hash_seed };
	rt_set_init(&c->sessions);
}

void clock_clear(struct node_clock *c)
{
	uint32_t at = 0;
	for (void *s = rt_set_each(&c->sessions, &at); s != NULL;
		s = rt_set_each(&c->sessions, &at))
		rt_free(s);
	rt_set_done(&c->sessions);
	rt_heap_done(&c->queue);
	rt_heap_done(&c->grace_queue);
}

void clock_done(struct node_clock *c) { clock_clear(c); }

static uint32_t hash_of(const struct node_clock *c, int64_t id)
{
	return (uint32_t)rt_hash_u64((uint64_t)id, c->hash_seed);
}

struct clock_session *clock_find(const struct node_clock *c, int64_t id)
{
	uint32_t hash = hash_of(c, id), at;
	struct clock_session *s = rt_set_first(&c->sessions, hash, &at);
	while (s != NULL && s->id != id)
		s = rt_set_next(&c->sessions, hash, &at);
	return s;
}

struct clock_session *clock_set(struct node_clock *c, int64_t id, uint32_t generation,
	int32_t timeout_ms, uint32_t shard, int64_t now_ms)
{
	struct clock_session *s = clock_find(c, id);
	if (s == NULL) {
		s = rt_calloc(1, sizeof *s);
		s->id = id;
		rt_set_add(&c->sessions, hash_of(c, id), s);
	}
	s->generation = generation;
	s->timeout_ms = timeout_ms;
	s->server_id = CLOCK_ANY_SERVER;
	s->shard = shard;
	s->heard_ms = 0;
	s->grace_ms = 0;
	rt_heap_remove(&c->grace_queue, &s->grace_due);
	s->alive_ms = now_ms;
	s->silent = s->owing = 0;
	s->postponed_ms = 0;
	s->asked = 0;
	rt_heap_put(&c->queue, &s->due, now_ms - c->stalled_ms + timeout_ms);
	return s;
}

void clock_begin(struct node_clock *c, int64_t now_ms)
{
	uint32_t at = 0;
	for (struct clock_session *s = rt_set_each(&c->sessions, &at); s != NULL;
		s = rt_set_each(&c->sessions, &at)) {
		s->alive_ms = now_ms;
		s->silent = s->released = s->owing = 0;
		s->postponed_ms = 0;
		s->asked = 0;
		rt_heap_put(&c->queue, &s->due, now_ms - c->stalled_ms + s->timeout_ms);
	}
}

void clock_remove(struct node_clock *c, int64_t id)
{
	struct clock_session *s = clock_find(c, id);
	if (s == NULL)
		return;
	rt_heap_remove(&c->queue, &s->due);
	rt_heap_remove(&c->grace_queue, &s->grace_due);
	rt_set_remove(&c->sessions, hash_of(c, id), s);
	rt_free(s);
}

void clock_stalled(struct node_clock *c, int64_t end_ms, int64_t length_ms)
{
	ASSERT(length_ms > 0);
	c->stalled_ms += length_ms;
	/* The oldest makes room, and its length goes to the one after it: what is forgotten errs late, never
	 * early. */
	struct clock_stall *slot = &c->stalls[c->stall_next++ % CLOCK_STALLS];
	c->stalls[c->stall_next % CLOCK_STALLS].length_ms += slot->length_ms;
	*slot = (struct clock_stall){ end_ms, length_ms };
}

bool clock_due(const struct node_clock *c, const struct clock_session *s, int64_t now_ms)
{
	return s->due.key < now_ms - c->stalled_ms;
}

static struct clock_session *earliest(const struct node_clock *c)
{
	return c->queue.count > 0 ? rt_list_entry(c->queue.v[0], struct clock_session, due) : NULL;
}

struct clock_session *clock_pop_due(struct node_clock *c, int64_t now_ms)
{
	struct clock_session *s = earliest(c);
	if (s == NULL || !clock_due(c, s, now_ms))
		return NULL;
	rt_heap_remove(&c->queue, &s->due);
	return s;
}

bool clock_heard(struct node_clock *c, struct clock_session *s, int64_t heard_ms, int64_t now_ms)
{
	s->alive_ms = heard_ms > s->alive_ms ? heard_ms : s->alive_ms;
	/* What the server slept through after that moment does not count against the session. */
	int64_t slept_ms = 0;
	for (uint32_t i = 0; i < CLOCK_STALLS; i++) {
		/* another member may have heard the client in the middle of a stall */
		int64_t after_ms = c->stalls[i].end_ms - heard_ms;
		if (after_ms > 0)
			slept_ms += after_ms < c->stalls[i].length_ms ? after_ms
								      : c->stalls[i].length_ms;
	}
	int64_t due_ms = heard_ms + slept_ms - c->stalled_ms + s->timeout_ms;
	rt_heap_put(&c->queue, &s->due, due_ms > s->due.key ? due_ms : s->due.key);
	if (due_ms >= now_ms - c->stalled_ms)
		s->asked = 0;
	return clock_due(c, s, now_ms);
}

void clock_ask_later(struct node_clock *c, struct clock_session *s, int64_t at_ms)
{
	rt_heap_put(&c->queue, &s->due, at_ms - c->stalled_ms);
}

int64_t clock_next_ms(const struct node_clock *c)
{
	const struct clock_session *s = earliest(c);
	return s != NULL ? s->due.key + c->stalled_ms + 1 : INT64_MAX;
}

void clock_grace_at(struct node_clock *c, struct clock_session *s, int64_t at_ms)
{
	rt_heap_put(&c->grace_queue, &s->grace_due, at_ms - c->stalled_ms);
}

int64_t clock_next_grace_ms(const struct node_clock *c)
{
	return c->grace_queue.count > 0 ? c->grace_queue.v[0]->key + c->stalled_ms + 1 : INT64_MAX;
}

struct clock_session *clock_pop_grace(struct node_clock *c, int64_t now_ms)
{
	if (clock_next_grace_ms(c) > now_ms)
		return NULL;
	struct rt_heap_item *first = c->grace_queue.v[0];
	rt_heap_remove(&c->grace_queue, first);
	return rt_list_entry(first, struct clock_session, grace_due);
}
