/* The core's iteration: applies what is committed, and wakes the shards that it concerns. */
#include "daemon/core/replica/replica.h"

#include "daemon/base/minmax.h"

#define CONTACT_OLD_MS 500
#define CONTACT_CHECK_MS 100
#define SHARD_CHECK_MS 1000
#define SHARD_HUNG_MISSES 2
/* R4. Clients that return as fast as they are disconnected must not stop apply for good. But a busy member needs more
 * than a second to close thousands of connections. */
#define SURGE_WAIT_MS 3000

static int64_t now_ms(const struct replica *r) { return r->hooks.now_us(r->arg) / 1000; }

/* R5: apply waits while captured reads exceed a turn's replies */
static bool has_many_captures(const struct replica *r)
{
	return r->captured_bytes > LIMIT_TURN_REPLY_BYTES;
}

static uint64_t backlog_of(const struct replica *r, const struct replica_shard *sh, uint64_t tail)
{
	uint64_t changes = 0;
	for (uint64_t at = atomic_load(&sh->fed); at < tail; at++)
		changes += r->batches[at % LIMIT_FEED_BATCHES].change_count;
	return changes;
}

/* R6: the changes that the feed has room for, or 0. A shard with lasting watches is woken for every batch. */
static uint64_t space_for_events(const struct replica *r, uint64_t tail)
{
	uint64_t room = UINT64_MAX;
	for (uint32_t i = 0; i < r->shard_count; i++) {
		const struct replica_shard *sh = r->shards[i];
		uint64_t watches = atomic_load_explicit(&sh->lasting_watches, memory_order_relaxed);
		if (watches == 0)
			continue;
		uint64_t changes = backlog_of(r, sh, tail), most = atomic_load(&sh->backlog_max);
		int64_t hold_until_us = atomic_load(&sh->hold_until_us);
		if (changes * watches > LIMIT_FEED_EVENTS ||
			(hold_until_us != 0 && r->hooks.now_us(r->arg) < hold_until_us))
			return 0;
		if (most != 0)
			room = min_u64(room, most - min_u64(most, changes));
	}
	return room;
}

/* Clears the batches that all shards have seen, which hold on to old values. Returns whether the feed has space. */
static bool reclaim_batches(struct replica *r)
{
	uint64_t tail = atomic_load(&r->tail), seen = tail;
	for (uint32_t i = 0; i < r->shard_count; i++)
		seen = min_u64(seen, atomic_load(&r->shards[i]->fed));
	ASSERT(tail - r->cleared <= LIMIT_FEED_BATCHES); /* R2: no batch is reused early */
	for (; r->cleared < seen; r->cleared++) {
		struct feed_batch *b = &r->batches[r->cleared % LIMIT_FEED_BATCHES];
		atomic_fetch_sub(&r->feed_bytes, feed_bytes(b));
		r->captured_bytes -= b->captured_bytes;
		feed_clear(b);
		r->spares[r->spare_count++] = *b;
	}
	return tail - seen < LIMIT_FEED_BATCHES && atomic_load(&r->feed_bytes) < LIMIT_FEED_BYTES &&
	       !has_many_captures(r) && space_for_events(r, tail) > 0;
}

/* R3. The other shards see the batch when they next run, but none may sleep until the feed is full. */
static void wake_concerned(struct replica *r, const struct feed_batch *b, uint64_t tail)
{
	bool concerns_all = atomic_load(&r->feed_bytes) > LIMIT_FEED_BYTES / 2 ||
			    has_many_captures(r);
	for (uint32_t i = 0; i < b->change_count && !concerns_all; i++)
		concerns_all = b->changes[i].kind == CHANGE_SESSION_ATTACHED ||
			       b->changes[i].kind == CHANGE_SESSION_CLOSED ||
			       b->changes[i].kind == CHANGE_REPLACED;
	for (uint32_t i = 0; i < r->shard_count; i++) {
		struct replica_shard *sh = r->shards[i];
		uint64_t fed = atomic_load(&sh->fed);
		if (concerns_all || b->results[i].count > 0 || atomic_load(&sh->watching) ||
			(fed != UINT64_MAX && tail - fed > LIMIT_FEED_BATCHES / 2))
			r->hooks.wake_shard(sh, true);
	}
}

static struct state_counts counts_of(const struct replica *r)
{
	struct state_counts counts;
	state_counts(node_state(r->node), &counts);
	return counts;
}

static void add_to_caches(struct replica *r, const struct feed_batch *b)
{
	const struct budget *budget = r->budget;
	if (budget->lent_bytes != 0) {
		struct state_counts counts = counts_of(r);
		uint64_t tree_bytes = budget_occupied_bytes(&counts);
		srv_ring_resize(r->ring,
			budget_cache_bytes(budget, budget->watch_history_bytes, tree_bytes));
		r->key_history->max_bytes =
			budget_cache_bytes(budget, budget->key_history_bytes, tree_bytes);
	}
	srv_ring_add(r->ring, b);
	key_history_add(r->key_history, b, node_state(r->node));
}

static void apply_batch(struct replica *r, bool is_snapshot, bool is_short_of_memory)
{
	uint64_t tail = atomic_load(&r->tail);
	struct feed_batch *b = &r->batches[tail % LIMIT_FEED_BATCHES];
	/* The last one used is still in the CPU's caches. */
	if (r->spare_count > 0)
		*b = r->spares[--r->spare_count];
	else
		feed_init(b);
	b->spares_key_pasts = is_short_of_memory;
	b->max_changes = (uint32_t)min_u64(space_for_events(r, tail), LIMIT_APPLY_CHANGES + 1);
	uint64_t applied = node_applied_index(r->node);
	r->hooks.begin_batch(r->arg, b, is_snapshot);
	/* A swap changes no data, so only the shards are told. The key history would keep the old values alive. */
	bool is_swap = is_snapshot && node_applied_index(r->node) == applied;
	if (is_swap)
		key_history_clear(r->key_history);
	else
		add_to_caches(r, b);
	/* Before any shard sees the batch, so that whoever comes after the last allowed session is refused. */
	atomic_store(&r->sessions, counts_of(r).sessions);
	atomic_fetch_add(&r->feed_bytes, feed_bytes(b));
	r->captured_bytes += b->captured_bytes;
	atomic_store(&r->tail, tail + 1); /* R1: published under the write lock */
	r->hooks.end_batch(r->arg, b);
	wake_concerned(r, b, tail + 1);
	if (!is_snapshot)
		node_applied(r->node, b, now_ms(r));
	if (!is_swap)
		r->hooks.store_batch(r->arg, b);
	if (b->change_count > LIMIT_APPLY_CHANGES)
		node_applied_many(r->node, now_ms(r));
}

/* R4: a mass deletion waits until the pool has made space */
static bool may_apply(struct replica *r, bool *ret_is_short_of_memory)
{
	uint64_t bytes = node_next_surge_bytes(r->node);
	if (bytes == 0)
		return true;
	bool is_late = r->surge_deadline_ms != 0 && now_ms(r) >= r->surge_deadline_ms;
	if (pool_prepare_surge(&r->pool, bytes, now_ms(r)) || is_late) {
		*ret_is_short_of_memory = !pool_begin_surge(&r->pool, now_ms(r));
		return true;
	}
	if (r->surge_deadline_ms == 0)
		r->surge_deadline_ms = now_ms(r) + SURGE_WAIT_MS;
	for (uint32_t i = 0; i < r->shard_count; i++)
		r->hooks.wake_shard(r->shards[i], false);
	return false;
}

/* Bounded, since a start may leave very many entries, and the other members must hear from this one meanwhile. */
static void apply_ready(struct replica *r, bool has_snapshot)
{
	for (uint32_t i = 0; i < LIMIT_FEED_BATCHES && (has_snapshot || node_ready(r->node) > 0);
		i++) {
		if (!reclaim_batches(r)) {
			atomic_store(&r->is_full, true);
			/* A shard may have drained without seeing the flag. */
			if (!reclaim_batches(r))
				return;
		}
		atomic_store(&r->is_full, false);
		bool is_short_of_memory = false;
		if (!has_snapshot && !may_apply(r, &is_short_of_memory))
			return;
		r->surge_deadline_ms = 0;
		apply_batch(r, has_snapshot, is_short_of_memory);
		has_snapshot = false;
	}
}

static void age_indexes(struct replica *r)
{
	if (counts_of(r).index_bytes == 0) {
		r->age_indexes_ms = 0;
	} else if (now_ms(r) >= r->age_indexes_ms) {
		r->hooks.write_lock(r->arg, true);
		node_age_indexes(r->node);
		r->hooks.write_lock(r->arg, false);
		r->age_indexes_ms = now_ms(r) + LIMIT_INDEX_PERIOD_MS;
	}
}

/* It counts checks and not time, since a pause of the whole process says nothing about a shard. */
static void check_shards(struct replica *r)
{
	if (now_ms(r) < r->shard_check_ms)
		return;
	r->shard_check_ms = now_ms(r) + SHARD_CHECK_MS;
	bool hangs = false;
	for (uint32_t i = 0; i < r->shard_count; i++) {
		struct replica_shard *sh = r->shards[i];
		int64_t ran_us = atomic_load(&sh->ran_us);
		bool has_stopped = atomic_load(&sh->fed) == UINT64_MAX;
		sh->seen.misses = ran_us != sh->seen.ran_us || has_stopped ? 0
									   : sh->seen.misses + 1;
		sh->seen.ran_us = ran_us;
		if (sh->seen.misses > 0)
			r->hooks.wake_shard(sh, false); /* it may only be idle */
		hangs |= sh->seen.misses >= SHARD_HUNG_MISSES;
	}
	node_note_hung_shard(r->node, hangs);
	if (!hangs && atomic_load(&r->is_full))
		node_note_busy_shards(r->node);
}

int64_t replica_oldest_shard_us(const struct replica *r)
{
	int64_t us = r->shard_count > 0 ? INT64_MAX : 0;
	for (uint32_t i = 0; i < r->shard_count; i++)
		us = min_i64(us, atomic_load(&r->shards[i]->ran_us));
	return us;
}

void replica_run(struct replica *r, bool is_inline)
{
	bool has_snapshot = r->hooks.begin_iteration(r->arg);
	int64_t quiet_until_ms = 0;
	for (uint32_t i = 0; i < r->shard_count; i++) {
		int64_t ms = atomic_load(&r->shards[i]->quiet_until_ms);
		quiet_until_ms = ms > quiet_until_ms ? ms : quiet_until_ms;
	}
	node_note_quiet_clients(r->node, quiet_until_ms);
	atomic_store_explicit(
		&r->protect_quiet, node_has_quiet_clients(r->node), memory_order_relaxed);
	node_withhold_from_tree(
		r->node, budget_withheld_bytes(r->budget, pool_watch_bytes(&r->pool),
				 atomic_load(&r->tls_connections)));
	check_shards(r);
	r->hooks.step(r->arg, &(struct node_event){ .kind = NODE_TICK });
	replica_effects(r);
	/* Inline only a few entries, or the thread's own work would wait. */
	if (!is_inline || (!has_snapshot && node_ready(r->node) <= LIMIT_STAND_IN_ENTRIES))
		apply_ready(r, has_snapshot);
	age_indexes(r);
	route_from_node(r);
	(void)reclaim_batches(r);
	struct node_status st;
	node_status(r->node, &st);
	replica_publish(r, &st, r->hooks.end_iteration(r->arg, &st));
	if (r->admit != NULL)
		admit_tick(r->admit, now_ms(r));
}

/* Without a leader, the shards have to check now and then which sessions they can still serve. */
static int64_t contact_check_at_ms(const struct replica *r, int64_t at_ms)
{
	return at_ms - atomic_load(&r->contact_ms) < CONTACT_OLD_MS ? INT64_MAX
								    : r->contact_check_ms;
}

void replica_publish(struct replica *r, const struct node_status *st, bool has_eased)
{
	atomic_store_explicit(&r->sessions, counts_of(r).sessions, memory_order_relaxed);
	atomic_store_explicit(&r->election_ms, st->election_ms, memory_order_relaxed);
	atomic_store_explicit(&r->session_floor_ms, st->session_floor_ms, memory_order_relaxed);
	atomic_store(&r->contact_ms, st->contact_ms);
	int serves = (int)flow_serving(st, r->read_only_mode);
	bool wakes = atomic_exchange(&r->serves, serves) != serves || has_eased;
	int64_t at_ms = now_ms(r);
	if (at_ms >= contact_check_at_ms(r, at_ms)) {
		r->contact_check_ms = at_ms + CONTACT_CHECK_MS;
		wakes = true;
	}
	for (uint32_t i = 0; wakes && i < r->shard_count; i++)
		r->hooks.wake_shard(r->shards[i], false);
}

int64_t replica_wake_at_ms(const struct replica *r)
{
	if (node_ready(r->node) > 0 && !atomic_load(&r->is_full))
		return r->surge_deadline_ms != 0 ? now_ms(r) + POOL_POLL_MS : 0;
	int64_t node_ms = node_wake_at_ms(r->node), check_ms = contact_check_at_ms(r, now_ms(r));
	if (r->age_indexes_ms != 0 && r->age_indexes_ms < check_ms)
		check_ms = r->age_indexes_ms;
	return node_ms < check_ms ? node_ms : check_ms;
}
