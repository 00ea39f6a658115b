/* The core thread: runs the node. Letters in; entries to the log, batches to the feed, questions to shards. */
#include "daemon/node/node_brake.h"
#include "daemon/run/run_int.h"
#include "daemon/admin/admin_standing.h"

#include "schema/runtime/rt_mem.h"

#define ROOM_CHECK_BYTES (1u << 20)
#define SMALL_ROW_BYTES 512u /* as store_fold_bytes counts them */
#define NEW_NODE_WEIGHT 4u
#define CONTACT_OLD_MS 500
#define CONTACT_POKE_MS 100
#define SMALL_TREE_BYTES (32u << 20)
#define NODE_BYTES 100u    /* beside path and data, roughly */
#define RELEASE_ROWS 1000u /* of a cut that is done with, freed in one turn */

struct core {
	struct run *run;
	bool stopping;
	bool disk_full; /* as the node knows it */
	bool applying;  /* there is more to apply, in the next turn */
	bool writing;   /* a cut is with the store thread, or held */
	struct core_installed
		*installed;          /* a state from another server, to take this one's place */
	struct store_write *held;    /* waits until the log has all of it */
	uint64_t room_bytes;         /* of log since the room on the disk was last looked at */
	uint64_t log_bytes;          /* of log since the start */
	uint64_t let_go_bytes;       /* of these the state file has for certain */
	uint64_t cut_bytes;          /* of log since the last cut */
	uint64_t written_changes;    /* of the cut that is being written */
	uint64_t checkpoint_bytes;   /* of log since the last checkpoint that was asked for */
	struct store_cut *releasing; /* one that is back, dropped a piece a turn */
	uint64_t log_first;          /* as the node knows it */
	bool marked;                 /* the folder, as one whose state is wrong */
	bool slowed; /* writes are, for the state file; it is told and counted once, until half of it is done */
	bool hurry; /* they were since the store thread last had nothing to write: it does not rest */
	struct run_brake changes_brake, log_brake;
	int64_t writing_since_ms;
	int64_t sleeps_until_ms;
	int64_t last_write_ms; /* that the cut before took */
	int64_t contact_poke_ms;
	int64_t cut_due_ms; /* when what has been folded must go; INT64_MAX for nothing */
	struct standing_teller teller;
	struct say_limiter slow_apply, slow_lock, hold, quota;
};

/* For whoever compares the sizes of what is proposed with a ZooKeeper's. */
static void note_entry(struct run *r, uint64_t bytes)
{
	uint64_t least = atomic_load_explicit(&r->entry_bytes_min, memory_order_relaxed);
	atomic_store_explicit(&r->entry_bytes, bytes, memory_order_relaxed);
	if (least == 0 || bytes < least)
		atomic_store_explicit(&r->entry_bytes_min, bytes, memory_order_relaxed);
	if (bytes > atomic_load_explicit(&r->entry_bytes_max, memory_order_relaxed))
		atomic_store_explicit(&r->entry_bytes_max, bytes, memory_order_relaxed);
}

uint64_t core_persist(struct run *r, const struct node_effects *fx)
{
	uint64_t bytes = 0;
	if (fx->write == 0)
		return 0;
	struct log_persist *job =
		rt_alloc(sizeof *job + fx->persist_count * sizeof job->records[0]);
	*job = (struct log_persist){
		.letter.kind = LOG_PERSIST,
		.write = fx->write,
		.hard_state_dirty = fx->hard_state_dirty,
		.hard_state = fx->hard_state,
		.count = fx->persist_count,
	};
	for (uint64_t i = 0; i < fx->persist_count; i++) {
		const struct raft_entry *e = node_entry(r->node, fx->persist_first + i);
		job->records[i] = (struct store_log_record){ .kind = DISK_RECORD_KIND_ENTRY,
			.term = e->term,
			.index = e->index,
			.payload = e->payload };
		bytes += DISK_RECORD_HEADER_BYTES + e->payload.len;
		note_entry(r, e->payload.len);
	}
	mail_put(&r->log_mail, &job->letter);
	return bytes;
}

void core_step(struct run *r, const struct node_event *ev)
{
	struct node_event timed = *ev;
	timed.now_ms = run_now_ms();
	timed.wall_ms = run_wall_ms();
	node_step(r->node, &timed);
}

static void ask_shards(struct run *r, const struct node_effects *fx)
{
	for (size_t i = 0; i < fx->ask_count; i++) {
		struct io_ask *ask = rt_calloc(1, sizeof *ask);
		ask->letter.kind = IO_ASK;
		ask->session_id = fx->asks[i].session_id;
		ask->generation = fx->asks[i].generation;
		mail_put(&r->ios[fx->asks[i].shard].mail, &ask->letter);
	}
}

/* Entries for another server that are no longer in memory. */
static void fetch(struct run *r, const struct raft_fetch *f)
{
	struct log_fetch *letter = rt_calloc(1, sizeof *letter);
	*letter = (struct log_fetch){ .letter.kind = LOG_FETCH,
		.peer = f->peer,
		.first = f->first,
		.last = f->last,
		.bytes = f->bytes };
	mail_put(&r->log_mail, &letter->letter);
}

/* The log has let go of its oldest entries. */
static void note_forgotten(struct core *c)
{
	uint64_t first = atomic_load(&c->run->log_first);
	if (first <= c->log_first || first - 1 > node_applied_index(c->run->node))
		return; /* the log may have begun anew behind a state that is not installed yet */
	c->log_first = first;
	core_step(c->run, &(struct node_event){ .kind = NODE_FORGET, .index = first - 1 });
}

static void do_peer_effects(struct run *r, const struct node_effects *fx)
{
	if (fx->members_changed)
		peers_update(r);
	if (!r->formed && node_applied_index(r->node) > (uint64_t)r->conf->initial_zxid)
		peers_formed(r);
	for (size_t i = 0; i < fx->message_count; i++)
		pr_send(r->pr, fx->messages[i].to, fx->messages[i].bytes);
	pr_flush(r->pr);
	for (size_t i = 0; i < fx->fetch_count; i++)
		fetch(r, &fx->fetches[i]);
	for (size_t i = 0; i < fx->want_count; i++)
		copy_ask(r, &fx->wants[i]);
	if (fx->take != NULL)
		copy_arrival(r, fx->take, &r->ids);
}

/* What follows from a turn's events. The messages first: a write waits for another server's disk, which gets it later
 * than this one's. */
static void do_effects(struct core *c)
{
	struct run *r = c->run;
	struct node_effects fx;
	node_effects(r->node, &fx);
	if (r->pr != NULL)
		do_peer_effects(r, &fx);
	uint64_t bytes = core_persist(r, &fx);
	c->log_bytes += bytes;
	c->cut_bytes += bytes;
	c->checkpoint_bytes += bytes;
	c->room_bytes += bytes;
	ask_shards(r, &fx);
	for (size_t i = 0; i < fx.want_count; i++)
		if (fx.wants[i].index > atomic_load(&r->state_index) && fx.wants[i].transfer == 0)
			c->cut_due_ms = 0; /* that server waits for the state file to have it */
}

/* A cut is in the state file: the log may forget what that has, and the cut's memory goes. */
static void stored(struct core *c, const struct store_write *w)
{
	struct run *r = c->run;
	c->writing = false;
	c->last_write_ms = run_now_ms() - c->writing_since_ms;
	c->written_changes = 0;
	r->stored_nodes = w->nodes;
	if (w->checkpointed_index >= (uint64_t)store_cut_mark(w->cut)->zxid)
		c->let_go_bytes = w->log_bytes;
	store_cut_free(c->releasing); /* hardly ever is there anything left of it */
	c->releasing = w->cut;
	atomic_store(&r->cut_bytes, 0);
	atomic_store(&r->state_index, w->checkpointed_index);
	struct run_letter *letter = rt_calloc(1, sizeof *letter);
	letter->kind = LOG_RECYCLE;
	mail_put(&r->log_mail, letter);
}

/* The state file may not have what the log does not hold for certain: a crash would leave a gap. */
static void write_cut(struct core *c)
{
	struct run *r = c->run;
	if (c->held == NULL ||
		(uint64_t)store_cut_mark(c->held->cut)->zxid > node_durable_index(r->node))
		return;
	mail_put(&r->store_mail, &c->held->letter);
	c->held = NULL;
}

static void fetched(struct run *r, struct core_fetched *f)
{
	core_step(r, &(struct node_event){ .kind = NODE_FETCHED,
			     .peer = f->peer,
			     .entries = f->entries,
			     .count = f->count });
	fetched_free(f);
}

/* A letter that is an event for the node and nothing else; kind 0 for the others. */
static struct node_event event_of(struct run_letter *letter)
{
	struct node_event ev = { 0 };
	if (letter->kind == CORE_TOUCHES) {
		const struct core_touches *t = (struct core_touches *)letter;
		ev.kind = NODE_TOUCHES;
		ev.shard = t->shard;
		ev.touches = t->touches;
		ev.touch_count = t->count;
	} else if (letter->kind == CORE_BARRIER) {
		ev.kind = NODE_BARRIER;
		ev.shard = ((struct core_barrier *)letter)->shard;
		ev.number = ((struct core_barrier *)letter)->number;
	} else if (letter->kind == CORE_RECONFIG) {
		const struct core_reconfig *q = (struct core_reconfig *)letter;
		ev.kind = NODE_RECONFIG;
		ev.shard = q->shard;
		ev.number = q->number;
		ev.session_id = q->session_id;
		ev.write_number = q->write_number;
		ev.message = rt_slice_of(q->body, q->bytes);
	} else if (letter->kind == CORE_HAND_OVER) {
		ev.kind = NODE_HAND_OVER;
	} else if (letter->kind == CORE_PIECE) {
		ev.kind = NODE_PIECE;
		ev.piece = &((struct core_piece *)letter)->piece;
	} else if (letter->kind == CORE_TAKEN) {
		ev.kind = NODE_TAKEN;
		ev.transfer = ((struct core_taken *)letter)->transfer;
		ev.number = ((struct core_taken *)letter)->offset;
	}
	return ev;
}

static void read_proposals(struct core *c, struct run_proposals *p)
{
	core_step(c->run, &(struct node_event){ .kind = NODE_PROPOSALS,
				  .shard = p->shard,
				  .proposals = p->buf.p,
				  .proposals_len = p->buf.len,
				  .chunk = &p->chunk });
	raft_chunk_unref(&p->chunk);
}

static void read_durable(struct core *c, const struct core_durable *d)
{
	core_step(c->run, &(struct node_event){ .kind = NODE_DURABLE, .write = d->write });
}

static void read_letter(struct core *c, struct run_letter *letter)
{
	struct node_event ev = event_of(letter);
	if (ev.kind != 0) {
		core_step(c->run, &ev);
	} else if (letter->kind == CORE_PROPOSALS) {
		read_proposals(c, (struct run_proposals *)letter);
		return; /* its entries stand in it */
	} else if (letter->kind == CORE_DURABLE) {
		read_durable(c, (struct core_durable *)letter);
	} else if (letter->kind == CORE_STORED) {
		stored(c, (struct store_write *)letter);
	} else if (letter->kind == CORE_FETCHED) {
		fetched(c->run, (struct core_fetched *)letter);
		return;
	} else if (letter->kind == CORE_INSTALLED) {
		ASSERT(c->installed == NULL);
		c->installed = (struct core_installed *)letter;
		return;
	} else {
		ASSERT(letter->kind == CORE_STOP);
		c->stopping = true;
	}
	rt_free(letter);
}

/* The shard that has seen least of the feed. */
static uint64_t feed_behind(const struct run *r)
{
	uint64_t least = UINT64_MAX;
	for (uint32_t i = 0; i < r->io_count; i++) {
		uint64_t fed = atomic_load(&r->ios[i].fed);
		least = fed < least ? fed : least;
	}
	return least;
}

/* What every shard has seen holds nothing any more, above all no data of nodes that have changed since. */
static void feed_let_go(struct run *r)
{
	uint64_t behind = feed_behind(r), tail = atomic_load(&r->feed_tail);
	behind = behind < tail ? behind : tail;
	ASSERT(tail - r->feed_cleared <= LIMIT_FEED_BATCHES);
	for (; r->feed_cleared < behind; r->feed_cleared++) {
		struct feed_batch *b = &r->feed[r->feed_cleared % LIMIT_FEED_BATCHES];
		feed_clear(b);
		r->feed_spares[r->feed_spare_count++] = *b;
		feed_init(b);
	}
}

/* The one behind the tail, with the memory that was used last: so no more of it is taken than shards are behind, and it
 * is still in the processor's caches. There has to be room. */
static struct feed_batch *feed_next(struct run *r, uint64_t tail)
{
	struct feed_batch *b = &r->feed[tail % LIMIT_FEED_BATCHES];
	feed_let_go(r);
	if (r->feed_spare_count > 0)
		*b = r->feed_spares[--r->feed_spare_count];
	return b;
}

static bool feed_has_room(struct run *r, uint64_t tail)
{
	uint64_t behind = feed_behind(r);
	return behind == UINT64_MAX || tail - behind < LIMIT_FEED_BATCHES;
}

/* Tells the shards that a batch concerns; the others see it when they next look at the tree, but none may
 * sleep so long that the ring fills. */
static void feed_announce(struct run *r, const struct feed_batch *b, uint64_t tail)
{
	bool sessions = false;
	for (uint32_t i = 0; i < b->change_count && !sessions; i++)
		sessions = b->changes[i].kind == CHANGE_SESSION_ATTACHED ||
			   b->changes[i].kind == CHANGE_SESSION_CLOSED ||
			   b->changes[i].kind == CHANGE_REPLACED;
	for (uint32_t i = 0; i < r->io_count; i++) {
		struct run_io *io = &r->ios[i];
		uint64_t fed = atomic_load(&io->fed);
		if (sessions || b->results[i].count > 0 || atomic_load(&io->watching) ||
			(fed != UINT64_MAX && tail - fed > LIMIT_FEED_BATCHES / 2))
			io_announce(io);
	}
}

static void lock_for_apply(struct core *c)
{
	struct run *r = c->run;
	if (pthread_rwlock_trywrlock(&r->tree) == 0)
		return;
	int64_t from_us = run_now_us();
	pthread_rwlock_wrlock(&r->tree);
	int64_t ms = (run_now_us() - from_us) / 1000;
	if (r->conf->slow_lock_ms > 0 && ms >= r->conf->slow_lock_ms) {
		atomic_fetch_add(&r->slow_locks, 1);
		say_limited(&c->slow_lock, run_now_ms(), RUN_CONF_WARN,
			"apply waited %lld ms for the tree's lock", (long long)ms);
	}
}

static void tell_quota(struct core *c, const struct feed_quota *q)
{
	struct run *r = c->run;
	if (q->passed == 0 && q->refused == 0)
		return;
	atomic_fetch_add(&r->quotas_passed, q->passed);
	atomic_fetch_add(&r->quotas_refused, q->refused);
	say_limited(&c->quota, run_now_ms(), RUN_CONF_WARN,
		"quota of %.*s exceeded: a write would make it %lld %s where %lld are allowed%s",
		q->path.len < 200 ? (int)q->path.len : 200, (const char *)q->path.p,
		(long long)q->used, q->bytes ? "bytes" : "nodes", (long long)q->limit,
		q->refused > 0 ? "; refused" : "");
}

/* Before any shard can see the batch that has made it so: whoever comes after the last one that may is refused. */
static void tell_sessions(struct run *r)
{
	struct state_counts counts;
	state_counts(node_state(r->node), &counts);
	atomic_store(&r->sessions_full, counts.sessions >= (uint64_t)r->conf->max_sessions);
}

static void apply_some(struct core *c)
{
	struct run *r = c->run;
	uint64_t tail = atomic_load(&r->feed_tail);
	struct feed_batch *b = feed_next(r, tail);
	struct rt_err err;
	lock_for_apply(c);
	int64_t from_us = run_now_us();
	int rc = node_apply(r->node, b, LIMIT_APPLY_ENTRIES, &err);
	srv_ring_add(r->ring, b);
	tell_sessions(r);
	atomic_store(&r->feed_tail, tail + 1);
	pthread_rwlock_unlock(&r->tree);
	int64_t ms = (run_now_us() - from_us) / 1000;
	if (rc != 0)
		run_fatal("%s", err.text);
	if (r->conf->slow_apply_ms > 0 && ms >= r->conf->slow_apply_ms) {
		atomic_fetch_add(&r->slow_applies, 1);
		say_limited(&c->slow_apply, run_now_ms(), RUN_CONF_WARN,
			"applying entries up to %lld took %lld ms (%u changes)",
			(long long)b->last_zxid, (long long)ms, b->change_count);
	}
	tell_quota(c, &b->quota);
	atomic_fetch_add(&r->ephemerals_refused, b->ephemerals_refused);
	atomic_fetch_add(&r->lists_refused, b->lists_refused);
	feed_announce(r, b, tail + 1);
	node_applied(r->node, b, run_now_ms());
	store_fold_add(r->fold, b);
}

/* Another server's state is in the state file, and the log goes on behind it: now in memory too. */
static void install(struct core *c)
{
	struct run *r = c->run;
	struct core_installed *i = c->installed;
	c->installed = NULL;
	if (!i->ok) {
		core_step(r, &(struct node_event){ .kind = NODE_NOT_TAKEN });
		installed_free(i);
		return;
	}
	uint64_t tail = atomic_load(&r->feed_tail);
	struct feed_batch *b = feed_next(r, tail);
	struct feed_mark mark = { .zxid = (int64_t)i->meta.applied_index,
		.term = i->meta.applied_term,
		.time_ms = i->meta.time_ms,
		.next_node_id = i->meta.next_node_id,
		.digest = i->meta.digest,
		.level = i->meta.level };
	lock_for_apply(c);
	struct state *old = node_install(r->node, i->state, &mark, b);
	srv_ring_add(r->ring, b);
	tell_sessions(r);
	atomic_store(&r->feed_tail, tail + 1);
	pthread_rwlock_unlock(&r->tree);
	i->state = old;
	installed_free(i);
	store_fold_free(r->fold);
	r->fold = store_fold_new();
	r->stored_nodes = start_count_nodes(node_state(r->node));
	feed_announce(r, b, tail + 1);
}

/* No more than the feed has room for at once: after a start there may be hundreds of thousands of entries, and the
 * other servers must hear this one in between. */
static void apply_ready(struct core *c)
{
	struct run *r = c->run;
	c->applying = false;
	for (uint32_t batches = 0; c->installed != NULL || node_ready(r->node) > 0; batches++) {
		c->applying = batches == LIMIT_FEED_BATCHES;
		if (c->applying)
			return;
		if (!feed_has_room(r, atomic_load(&r->feed_tail))) {
			atomic_store(&r->feed_full, true);
			/* a shard may have drained just before it could see that */
			if (!feed_has_room(r, atomic_load(&r->feed_tail)))
				return;
		}
		atomic_store(&r->feed_full, false);
		if (c->installed != NULL)
			install(c);
		else
			apply_some(c);
	}
}

void run_standing(struct run *r, struct node_status *ret)
{
	pthread_mutex_lock(&r->standing_mutex);
	*ret = r->standing;
	pthread_mutex_unlock(&r->standing_mutex);
}

enum srv_serving run_serves(const struct node_status *st)
{
	return st->not_serving == NULL ? SRV_ALL : st->may_read ? SRV_READERS : SRV_NOBODY;
}

static void tell_standing(struct run *r, const struct node_status *st)
{
	atomic_store(&r->contact_ms, st->contact_ms);
	pthread_mutex_lock(&r->standing_mutex);
	if (r->standing.role != st->role)
		pthread_cond_broadcast(&r->standing_changed);
	/* each turn: without the places of members that there are not */
	memcpy(&r->standing, st,
		offsetof(struct node_status, members) + st->member_count * sizeof st->members[0]);
	r->standing.may_read = st->may_read && r->conf->read_only_mode;
	int serves = (int)run_serves(&r->standing);
	pthread_mutex_unlock(&r->standing_mutex);
	if (atomic_exchange(&r->serves, serves) != serves)
		for (uint32_t i = 0; i < r->io_count; i++)
			mail_poke(&r->ios[i].mail); /* handshakes wait for it */
}

/* A restart is no remedy for a state that is wrong. */
static void mark_differs(struct core *c, const struct node_status *st)
{
	if (st->differs_index == 0 || c->marked)
		return;
	c->marked = true;
	struct store_differs *letter = rt_calloc(1, sizeof *letter);
	letter->letter.kind = STORE_DIFFERS;
	letter->index = st->differs_index;
	mail_put(&c->run->store_mail, &letter->letter);
}

static bool brakes(struct core *c, uint64_t changes, uint64_t log_bytes)
{
	const struct run *r = c->run;
	int64_t now_ms = run_now_ms(), took_ms = c->writing ? now_ms - c->writing_since_ms : 0;
	took_ms = took_ms > c->last_write_ms ? took_ms : c->last_write_ms;
	bool for_changes =
		brake_holds(&c->changes_brake, changes, start_changes_max(r), took_ms, now_ms);
	bool for_log = brake_holds(&c->log_brake, log_bytes,
		(uint64_t)r->conf->max_pending_log_bytes, took_ms, now_ms);
	c->hurry = c->writing && (c->hurry || for_changes || for_log);
	return for_changes || for_log;
}

/* The rows of the fold, weighed by how little their waiting is worth. Large ones wait in hardly more memory than their
 * nodes take anyway. New nodes stand at the end of the file, and share no more pages however long they wait. */
static uint64_t rows_pressing(const struct run *r)
{
	uint64_t rows = store_fold_rows(r->fold);
	if (store_fold_bytes(r->fold) >= rows * SMALL_ROW_BYTES)
		return 0;
	return rows + (NEW_NODE_WEIGHT - 1) * store_fold_new_nodes(r->fold);
}

/* How far it is from one value to the other, up to BEHIND_FULL. */
static uint32_t way(uint64_t now, uint64_t from, uint64_t to)
{
	return now >= to     ? BEHIND_FULL
	       : now <= from ? 0
			     : (uint32_t)((now - from) * BEHIND_FULL / (to - from));
}

/* While it writes a cut, the store thread rests the less the nearer those behind it come to what makes writes wait; or
 * the more rows press. */
static void tell_behind(struct core *c, uint64_t changes, uint64_t log_bytes)
{
	struct run *r = c->run;
	uint64_t log_bytes_max = (uint64_t)r->conf->max_pending_log_bytes;
	uint32_t by_changes = way(changes, c->written_changes, start_changes_max(r) / 4 * 3);
	uint32_t by_log = way(log_bytes, log_bytes_max / 2, log_bytes_max / 4 * 3);
	uint32_t by_rows = way(rows_pressing(r) + r->recovered.rows, 0, 2 * LIMIT_FOLD_ROWS);
	uint32_t by_limits = by_changes > by_log ? by_changes : by_log;
	if (c->hurry)
		by_limits = BEHIND_FULL;
	atomic_store(&r->behind, by_limits > by_rows ? by_limits : by_rows);
}

/* Holds the shards' writes back while more waits in memory than there should be. */
static void watch_memory(struct core *c)
{
	struct run *r = c->run;
	struct node_status st;
	node_status(r->node, &st);
	tell_standing(r, &st);
	standing_tell(&c->teller, &st, run_now_ms());
	mark_differs(c, &st);
	atomic_store(&r->fold_rows, store_fold_rows(r->fold) + r->recovered.rows);
	atomic_store(&r->fold_bytes, store_fold_bytes(r->fold) + r->recovered.bytes);
	/* the store thread looks now and then; a fast disk is full before that */
	if (c->room_bytes > ROOM_CHECK_BYTES) {
		c->room_bytes = 0;
		if (store_room_short(r))
			atomic_store(&r->disk_full, true);
	}
	bool full = atomic_load(&r->disk_full);
	if (full != c->disk_full)
		core_step(r, &(struct node_event){ .kind = NODE_ROOM, .number = full });
	c->disk_full = full;
	atomic_store(&r->refuse_growth, st.refuse_growth);
	uint64_t pin = node_pin(r->node);
	atomic_store(&r->pin_index, pin == UINT64_MAX ? 0 : pin);
	/* writes that wait for the state file must not be what it waits for */
	uint64_t behind =
		c->writing || store_fold_zxid(r->fold) != 0 ? c->log_bytes - c->let_go_bytes : 0;
	uint64_t behind_max = (uint64_t)r->conf->max_pending_log_bytes;
	/* a start would apply them again */
	uint64_t changes = c->written_changes + r->recovered.changes + store_fold_changes(r->fold);
	uint64_t changes_max = start_changes_max(r);
	tell_behind(c, changes, behind);
	bool hold = brakes(c, changes, behind) ||
		    st.bytes_in_flight > (uint64_t)r->conf->max_pending_bytes;
	bool much = changes >= changes_max / 2 || behind >= behind_max / 2;
	if (!much)
		c->slowed = false;
	if (hold && !atomic_load(&r->hold_writes) && !c->slowed) {
		c->slowed = much;
		atomic_fetch_add(&r->writes_held, 1);
		say_limited(&c->hold, run_now_ms(), RUN_CONF_WARN,
			"the disk is behind: %llu bytes of entries, and %llu changes from %llu bytes of log, wait for "
			"it; new writes wait with them",
			(unsigned long long)st.bytes_in_flight, (unsigned long long)changes,
			(unsigned long long)behind);
	}
	if (atomic_exchange(&r->hold_writes, hold) && !hold)
		for (uint32_t i = 0; i < r->io_count; i++)
			mail_poke(&r->ios[i].mail);
}

/* Few rows that change all the time: neither the log nor a start may grow for it. */
static bool cut_is_due(const struct core *c, uint64_t log_bytes_max)
{
	const struct run *r = c->run;
	return run_now_ms() >= c->cut_due_ms || c->cut_bytes >= log_bytes_max ||
	       store_fold_rows(r->fold) >= start_cut_rows(r->conf) ||
	       rows_pressing(r) >= LIMIT_FOLD_ROWS ||
	       store_fold_changes(r->fold) >= start_changes_max(r) / 2;
}

static struct store_write *cut(struct core *c, bool now)
{
	struct run *r = c->run;
	uint64_t log_bytes_max = LIMIT_CUT_SEGMENTS * (uint64_t)r->conf->log_segment_bytes;
	if (log_bytes_max > (uint64_t)r->conf->max_pending_log_bytes / 4)
		log_bytes_max = (uint64_t)r->conf->max_pending_log_bytes / 4;
	if (store_fold_zxid(r->fold) == 0 || (!now && !cut_is_due(c, log_bytes_max)))
		return NULL;
	struct store_write *w = start_cut(r);
	w->log_bytes = c->log_bytes;
	w->checkpoint = c->checkpoint_bytes >= log_bytes_max;
	c->cut_bytes = 0;
	c->checkpoint_bytes = w->checkpoint ? 0 : c->checkpoint_bytes;
	c->cut_due_ms = INT64_MAX;
	return w;
}

/* Hands what has been folded to the store thread, when it is time or there is much of it; before that, what the start
 * has read back. */
static void cut_fold(struct core *c, bool now)
{
	struct run *r = c->run;
	if (c->releasing != NULL && store_cut_release(c->releasing, RELEASE_ROWS))
		c->releasing = NULL;
	if (store_fold_zxid(r->fold) == 0)
		c->cut_due_ms = INT64_MAX;
	else if (c->cut_due_ms == INT64_MAX)
		c->cut_due_ms = run_now_ms() + r->conf->state_interval_ms;
	if (c->writing)
		return;
	struct store_write *w = start_next_cut(r);
	if (w == NULL)
		w = cut(c, now);
	if (w == NULL)
		return;
	w->letter.kind = STORE_WRITE;
	atomic_store(&r->cut_bytes, store_cut_bytes(w->cut));
	c->written_changes = store_cut_changes(w->cut);
	c->writing = true;
	c->writing_since_ms = run_now_ms();
	c->held = w;
	write_cut(c);
}

/* Tells the shards which syncs may go on. */
static void tell_passed(struct run *r)
{
	uint32_t shard;
	uint64_t number;
	while (node_next_passed(r->node, &shard, &number)) {
		struct core_barrier *letter = rt_calloc(1, sizeof *letter);
		letter->letter.kind = IO_PASSED;
		letter->number = number;
		mail_put(&r->ios[shard].mail, &letter->letter);
	}
}

static void tell_reconfigured(struct run *r)
{
	struct node_reconfigured a;
	while (node_next_reconfigured(r->node, &a)) {
		struct core_reconfig *letter = rt_calloc(1, sizeof *letter);
		letter->letter.kind = IO_RECONFIGURED;
		letter->number = a.number;
		letter->err = a.err;
		mail_put(&r->ios[a.shard].mail, &letter->letter);
	}
}

/* While no leader is known the shards have to look now and then whom they can still vouch for. */
static void watch_contact(struct core *c)
{
	struct run *r = c->run;
	int64_t now_ms = run_now_ms();
	if (r->pr != NULL)
		peers_let_go(r);
	if (r->pr == NULL || now_ms - atomic_load(&r->contact_ms) < CONTACT_OLD_MS ||
		now_ms < c->contact_poke_ms)
		return;
	c->contact_poke_ms = now_ms + CONTACT_POKE_MS;
	for (uint32_t i = 0; i < r->io_count; i++)
		mail_poke(&r->ios[i].mail);
}

static int64_t sooner(int64_t a_ms, int64_t b_ms) { return a_ms < b_ms ? a_ms : b_ms; }

/* When the core has to look again even if nothing comes. */
static int64_t wake_at_ms(const struct core *c)
{
	const struct run *r = c->run;
	if (c->releasing != NULL || c->applying)
		return 0;
	int64_t ms = sooner(node_wake_at_ms(r->node), c->writing ? INT64_MAX : c->cut_due_ms);
	if (atomic_load(&r->hold_writes))
		ms = sooner(ms, run_now_ms() + BRAKE_STEP_MS);
	if (r->pr == NULL)
		return ms;
	if (run_now_ms() - atomic_load(&r->contact_ms) >= CONTACT_OLD_MS)
		ms = sooner(ms, c->contact_poke_ms);
	return sooner(ms, pr_due_ms(r->pr));
}

/* Letters, or something from another server, or the time. */
static struct run_letter *wait_for_work(struct core *c)
{
	struct run *r = c->run;
	int64_t until_ms = c->sleeps_until_ms = wake_at_ms(c);
	if (r->pr == NULL)
		return mail_wait(&r->core_mail, until_ms);
	pr_sleep(r->pr, mail_sleep(&r->core_mail) ? until_ms : 0);
	mail_awake(&r->core_mail);
	pr_work(r->pr);
	return mail_take(&r->core_mail);
}

static void read_letters(struct core *c, struct run_letter *letter)
{
	while (letter != NULL) {
		struct run_letter *next = letter->next;
		read_letter(c, letter);
		letter = next;
	}
}

/* Only a few entries, or its own work would wait. And only to a small tree: each thread has a heap of its own, and a
 * tree that stands in two of them may come to take its size in each. */
static bool stand_in_may_apply(const struct core *c)
{
	struct state_counts tree;
	state_counts(node_state(c->run->node), &tree);
	return c->installed == NULL && node_ready(c->run->node) <= LIMIT_STAND_IN_ENTRIES &&
	       tree.data_bytes + tree.nodes * NODE_BYTES <= SMALL_TREE_BYTES;
}

/* What follows from the letters and messages that were read. */
static void turn(struct core *c, bool stand_in)
{
	struct run *r = c->run;
	note_forgotten(c);
	core_step(r, &(struct node_event){ .kind = NODE_TICK });
	do_effects(c);
	if (!stand_in || stand_in_may_apply(c))
		apply_ready(c);
	tell_passed(r);
	tell_reconfigured(r);
	feed_let_go(r);
	heap_look();
	write_cut(c);
	cut_fold(c, false);
	watch_memory(c);
	watch_contact(c);
}

void core_hand(struct run *r, struct run_letter *letter)
{
	if (!mail_stand_in(&r->core_mail)) {
		mail_put(&r->core_mail, letter);
		return;
	}
	struct core *c = r->core;
	bool work_left = false;
	if (c == NULL) {
		mail_put(&r->core_mail, letter);
	} else {
		read_letter(c, letter);
		turn(c, true);
		work_left = node_ready(r->node) > 0 || wake_at_ms(c) < c->sleeps_until_ms;
	}
	mail_stand_down(&r->core_mail, work_left);
}

void *core_main(void *arg)
{
	struct core c = { .run = arg, .cut_due_ms = INT64_MAX };
	tell_sessions(c.run);
	c.run->core = &c;
	while (!c.stopping) {
		read_letters(&c, wait_for_work(&c));
		turn(&c, false);
	}
	c.run->core = NULL;
	/* The end: all that was applied goes into the state file, so that the next start reads little back. */
	c.applying = false;
	for (bool last = false; !last;) {
		cut_fold(&c, true);
		last = !c.writing && c.releasing == NULL;
		if (last)
			break;
		if (c.releasing == NULL)
			read_letters(&c, wait_for_work(&c));
		write_cut(&c);
	}
	return NULL;
}
