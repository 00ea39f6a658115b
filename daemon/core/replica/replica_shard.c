/* A shard's iteration. Its order gives these guarantees: an event precedes the data that it announces, a client reads
 * its own writes, and a reply with zxid z follows every event up to z. */
#include "daemon/core/replica/replica.h"

#include "daemon/base/minmax.h"

#define STOP_ALONE_ELECTIONS 4 /* election timeouts without a leader: nobody will answer */
#define BUSY_WATCHERS 32u
#define IDLE_WATCHERS 128u
#define IDLE_WATCHERS_MAX 256u
/* R6: well within the contact of the shortest session. Beyond that many changes, other limits hold. */
#define DRAIN_MAX_US 250000
#define HEAVY_BYTES (2u << 20) /* of events, which are sent at once, so that their time is known */
#define HOLD_MAX_US 1000000
#define BACKLOG_UNLIMITED (UINT64_C(16) * LIMIT_APPLY_CHANGES)

void replica_add_shard(struct replica *r, struct replica_shard *sh, struct srv_config config)
{
	ASSERT(r->shard_count < LIMIT_IO_THREADS && atomic_load(&r->tail) == 0);
	config.shard = r->shard_count;
	config.zxid = r->node != NULL ? state_zxid(node_state(r->node)) : 0;
	config.ring = r->ring;
	config.pool = &r->pool;
	config.key_history = r->key_history;
	sh->replica = r;
	sh->srv = srv_new(&config);
	r->shards[r->shard_count++] = sh;
}

void replica_done(struct replica *r)
{
	for (uint32_t i = 0; i < r->shard_count; i++) {
		ASSERT(r->shards[i]->probes == NULL);
		for (struct run_letter *l = r->shards[i]->due_probes, *next; l != NULL; l = next) {
			next = l->next;
			srv_message_free((struct srv_message *)l);
		}
		srv_free(r->shards[i]->srv);
	}
	while (r->cleared < atomic_load(&r->tail))
		feed_done(&r->batches[r->cleared++ % LIMIT_FEED_BATCHES]);
	while (r->spare_count > 0)
		feed_done(&r->spares[--r->spare_count]);
}

void shard_begin(struct replica_shard *sh)
{
	struct replica *r = sh->replica;
	struct srv_conditions *c = &sh->given;
	r->hooks.conditions(sh, c);
	c->now_us = r->hooks.now_us(r->arg);
	c->serves = (enum srv_serving)atomic_load(&r->serves);
	c->contact_ms = atomic_load(&r->contact_ms);
	c->election_ms = atomic_load(&r->election_ms);
	c->session_floor_ms = atomic_load(&r->session_floor_ms);
	c->protect_quiet = atomic_load(&r->protect_quiet);
	c->feed_is_full = atomic_load(&r->is_full);
	c->refuse_sessions = atomic_load(&r->sessions) >= r->budget->sessions;
	pool_resize(&r->pool,
		budget_pool(r->budget, r->max_client_bytes, c->tree_bytes, c->tls_connections));
	if (atomic_load(&r->tls_connections) != c->tls_connections)
		atomic_store(&r->tls_connections, c->tls_connections);
	srv_turn(sh->srv, c);
	srv_shed(sh->srv);
}

/* However long an iteration takes, a thread that gets on with it is not hung. */
static void note_progress(struct replica_shard *sh)
{
	const struct replica *r = sh->replica;
	atomic_store_explicit(&sh->ran_us, r->hooks.now_us(r->arg), memory_order_relaxed);
}

/* R7 */
static bool flush(struct replica_shard *sh, bool is_inline, uint32_t watchers)
{
	const struct replica *r = sh->replica;
	srv_check_contact(sh->srv, r->hooks.now_us(r->arg), atomic_load(&r->contact_ms));
	return r->hooks.flush(sh, is_inline, watchers);
}

/* R6. The limit grows only while it holds the writers back. */
static void adapt_backlog(struct replica_shard *sh, uint64_t changes, int64_t took_us)
{
	uint64_t most = atomic_load(&sh->backlog_max);
	if (took_us > DRAIN_MAX_US)
		atomic_store(
			&sh->backlog_max, max_u64(1, changes * DRAIN_MAX_US / (uint64_t)took_us));
	else if (most != 0 && changes >= most && took_us < DRAIN_MAX_US / 2)
		atomic_store(&sh->backlog_max, 2 * most < BACKLOG_UNLIMITED ? 2 * most : 0);
}

static void end_hold(struct replica_shard *sh)
{
	const struct replica *r = sh->replica;
	int64_t until_us = atomic_load(&sh->hold_until_us);
	if (until_us == 0)
		return;
	int64_t now_us = r->hooks.now_us(r->arg);
	if (sh->ports_are_behind && now_us < until_us)
		return;
	adapt_backlog(sh, sh->drain.changes, min_i64(now_us, until_us) - sh->drain.began_us);
	atomic_store(&sh->hold_until_us, 0);
	r->hooks.to_core(r->arg, NULL, false);
}

static void drain_feed(struct replica_shard *sh)
{
	const struct replica *r = sh->replica;
	uint64_t fed = atomic_load(&sh->fed), tail = atomic_load(&r->tail);
	if (fed == tail)
		return;
	int64_t began_us = r->hooks.now_us(r->arg);
	uint64_t changes = 0, event_bytes = srv_event_bytes(sh->srv);
	bool has_sent = false;
	for (; fed < tail; fed++) {
		changes += r->batches[fed % LIMIT_FEED_BATCHES].change_count;
		/* Thousands may watch one change, so output is sent in the middle of it. */
		while (!srv_feed(sh->srv, &r->batches[fed % LIMIT_FEED_BATCHES])) {
			has_sent = true;
			note_progress(sh);
			(void)flush(sh, false, SRV_ALL_WATCHERS);
			srv_shed(sh->srv);
			/* This closes those, and frees their memory. */
			(void)flush(sh, false, SRV_ALL_WATCHERS);
		}
		if (fed + 1 < tail)
			note_progress(sh);
	}
	bool is_heavy = srv_event_bytes(sh->srv) - event_bytes >= HEAVY_BYTES;
	if (is_heavy)
		(void)flush(sh, false, SRV_ALL_WATCHERS);
	if (is_heavy && sh->ports_are_behind) {
		sh->drain.began_us = began_us;
		sh->drain.changes = changes;
		atomic_store(&sh->hold_until_us, r->hooks.now_us(r->arg) + HOLD_MAX_US);
	} else { /* without output on the way, a long drain was a pause, or one large entry */
		adapt_backlog(
			sh, changes, has_sent || is_heavy ? r->hooks.now_us(r->arg) - began_us : 0);
	}
	atomic_store(&sh->fed, tail);
	if (atomic_load(&r->is_full))
		r->hooks.to_core(r->arg, NULL, false);
}

/* A probe waits for one round of reading: what a client has sent counts, even if nobody has read it. */
static void answer_probes(struct replica_shard *sh)
{
	while (sh->due_probes != NULL) {
		struct srv_message *m = (struct srv_message *)sh->due_probes;
		sh->due_probes = m->letter.next;
		struct srv_conn *c = srv_session_conn(sh->srv, m->touch.session_id);
		if (c != NULL && !srv_is_internal(c))
			srv_note_socket(sh->srv, c, sh->replica->hooks.probe_socket(c));
		srv_asked(sh->srv, m->touch.session_id, m->touch.generation);
		srv_message_free(m);
	}
	sh->due_probes = sh->probes;
	sh->probes = NULL;
}

/* While other work comes, a flush writes to few watchers. Otherwise it takes enough to share them with
 * another thread, and then looks for requests again. */
static uint32_t watchers_for_flush(struct replica_shard *sh, bool was_fed)
{
	bool is_busy = was_fed || srv_has_replies(sh->srv) || srv_has_work(sh->srv) ||
		       atomic_load(&sh->fed) != atomic_load(&sh->replica->tail);
	sh->idle_watchers = is_busy                  ? 0
			    : sh->idle_watchers == 0 ? IDLE_WATCHERS
						     : IDLE_WATCHERS_MAX;
	return srv_watchers_due(sh->srv, sh->idle_watchers ?: BUSY_WATCHERS);
}

static bool finish(struct replica_shard *sh, bool is_inline, uint32_t watchers)
{
	const struct replica *r = sh->replica;
	bool is_flushed = flush(sh, is_inline, watchers);
	if (!is_inline)
		end_hold(sh);
	atomic_store_explicit(
		&sh->lasting_watches, srv_lasting_watches(sh->srv), memory_order_relaxed);
	route_from_shard(sh);
	srv_clock_us(sh->srv, r->hooks.now_us(r->arg));
	/* R3: stored before `tail` is loaded */
	atomic_store(&sh->watching, srv_has_watches(sh->srv));
	return !is_flushed || srv_has_work(sh->srv) || sh->due_probes != NULL ||
	       atomic_load(&sh->fed) != atomic_load(&r->tail);
}

bool shard_run(struct replica_shard *sh)
{
	const struct replica *r = sh->replica;
	if (srv_has_undated_input(sh->srv)) {
		int64_t now_us = r->hooks.now_us(r->arg);
		srv_date_input(sh->srv, now_us, atomic_load(&r->contact_ms));
	}
	atomic_store_explicit(&sh->ran_us, sh->given.now_us, memory_order_relaxed);
	uint64_t fed = atomic_load(&sh->fed);
	drain_feed(sh); /* first: an attach that was applied before a probe must be known */
	answer_probes(sh);
	srv_work(sh->srv, NULL);
	if (srv_wants_view(sh->srv)) {
		/* R4. The pool counts evicted connections as freed, but only a flush closes them. */
		if (pool_surge_bytes(&r->pool, sh->given.now_us / 1000) > 0)
			(void)flush(sh, false, SRV_ALL_WATCHERS);
		r->hooks.read_lock(sh, true);
		drain_feed(sh); /* R1: only then has it seen every change */
		srv_work(sh->srv, node_state(r->node));
		r->hooks.read_lock(sh, false);
	}
	atomic_store_explicit(
		&sh->quiet_until_ms, srv_quiet_until_ms(sh->srv), memory_order_relaxed);
	route_from_shard(sh); /* the log can work while replies are sent */
	return finish(sh, false, watchers_for_flush(sh, fed != atomic_load(&sh->fed)));
}

bool shard_run_inline(struct replica_shard *sh)
{
	uint64_t fed = atomic_load(&sh->fed);
	const struct feed_batch *b = &sh->replica->batches[fed % LIMIT_FEED_BATCHES];
	if (fed + 1 != atomic_load(&sh->replica->tail) || !srv_feed_is_light(sh->srv, b))
		return true;
	int64_t wake_at_ms = srv_wake_at_ms(sh->srv);
	shard_begin(sh);
	while (!srv_feed(sh->srv, b))
		continue;
	atomic_store(&sh->fed, fed + 1);
	return finish(sh, true, SRV_ALL_WATCHERS) || srv_wake_at_ms(sh->srv) < wake_at_ms;
}

bool shard_may_stop(const struct replica_shard *sh)
{
	const struct srv_conditions *c = &sh->given;
	return srv_idle(sh->srv) ||
	       c->now_us / 1000 - c->contact_ms > STOP_ALONE_ELECTIONS * c->election_ms;
}

void shard_stop(struct replica_shard *sh)
{
	srv_release_sessions(sh->srv);
	(void)finish(sh, false, SRV_ALL_WATCHERS);
}
