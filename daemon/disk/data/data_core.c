/* The data directory's part of the core's turns: entries to the log, cuts of the fold to the state file, and what
 * comes back from both. */
#include "daemon/disk/data/data_int.h"

#include "daemon/base/minmax.h"
#include "schema/runtime/rt_mem.h"

#define BACKLOG_DELAY_MS 250 /* of a follower's acknowledgements: see delay_durable */
#define RELEASE_ROWS 1000u   /* of a cut that is done with, freed in one turn */

/* The core's part in installing a snapshot: see data_copy.c. */
enum install_step {
	INSTALL_IDLE,
	INSTALL_FLUSH,  /* the tree is freed once the state file has all of it */
	INSTALL_LOAD,   /* the store thread is to be told that it may load */
	INSTALL_REJECT, /* the old tree is back, and the node is to be told of the failure */
};

struct data_core {
	enum install_step install;
	struct data *data;
	struct flow flow;
	bool disk_full; /* as the node knows it */
	struct core_installed
		*installed;          /* a state from another server, to take this one's place */
	struct store_write *held;    /* waits until the log has all of it */
	struct store_cut *releasing; /* one that is back, dropped a piece a turn */
	uint64_t log_first;          /* as the node knows it */
	uint64_t cut_index;          /* of the last cut */
	uint64_t backup_index;       /* a backup waits until this entry is flushed */
	uint64_t awaited_index;      /* the same, or another member does */
	uint64_t posted_index;       /* of the last cut that went to the store thread */
	uint64_t flushed_index;      /* of the last one that came back */
	int64_t taps_due_ms;         /* when to ask the taps again about `held`; 0 for never */
	bool marked;                 /* the folder, as one whose state is wrong */
	bool unconfirmed;            /* as the node last said */
	struct say_limiter hold;
	struct budget_verdict memory; /* as last published */
	bool backlogged;              /* as the node knows it */
	bool flush_stalled;           /* likewise */
	bool nears_limits;            /* by the last verdict */
	bool pauses_apply;            /* until the flush ends */
	uint64_t store_slices;        /* at the last turn */
	bool delays;                  /* CORE_DURABLE */
	bool withholds;               /* and does so until the flush ends */
	uint64_t delayed_write;       /* that the node has not been told of; 0 for none */
	int64_t delayed_until_ms;
	/* The tree's largest size since the last checkpoint, and between that and the one before. A restart would pass
	 * through those sizes again, with the backlog in memory. */
	uint64_t peak_bytes, earlier_peak_bytes;
};

struct data_core *data_core_new(struct data *r)
{
	struct data_core *c = rt_calloc(1, sizeof *c);
	c->data = r;
	c->unconfirmed = start_is_unconfirmed(r);
	flow_init(&c->flow, &r->limits);
	return c;
}

void data_core_free(struct data_core *c)
{
	if (c == NULL)
		return;
	if (c->installed != NULL)
		installed_free(c->installed);
	if (c->held != NULL)
		store_cut_free(c->held->cut);
	rt_free(c->held);
	store_cut_free(c->releasing);
	rt_free(c);
}

static void step(struct data *r, const struct node_event *ev) { r->hooks.step(r->hooks.arg, ev); }

/* ---- to the log ---- */

/* For whoever compares the sizes of what is proposed with a ZooKeeper's. */
static void note_entry(struct data *r, uint64_t bytes)
{
	uint64_t least = atomic_load_explicit(&r->gauges.entry_bytes_min, memory_order_relaxed);
	atomic_store_explicit(&r->gauges.entry_bytes, bytes, memory_order_relaxed);
	if (least == 0 || bytes < least)
		atomic_store_explicit(&r->gauges.entry_bytes_min, bytes, memory_order_relaxed);
	if (bytes > atomic_load_explicit(&r->gauges.entry_bytes_max, memory_order_relaxed))
		atomic_store_explicit(&r->gauges.entry_bytes_max, bytes, memory_order_relaxed);
}

/* Hands to the log what a step of the node wants persisted; its bytes there. */
static uint64_t core_persist(struct data *r, const struct node_effects *fx)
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
	data_post(r, DATA_TO_LOG, &job->letter);
	return bytes;
}

/* Entries for another server that are no longer in memory. */
static void fetch(struct data *r, const struct raft_fetch *f)
{
	struct log_fetch *letter = rt_calloc(1, sizeof *letter);
	*letter = (struct log_fetch){ .letter.kind = LOG_FETCH,
		.peer = f->peer,
		.first = f->first,
		.last = f->last,
		.bytes = f->bytes };
	data_post(r, DATA_TO_LOG, &letter->letter);
}

static void pin_log(struct data *r)
{
	uint64_t pin = node_pin(r->node), catch_up = node_catch_up_pin(r->node);
	atomic_store(&r->gauges.pin_index, pin == UINT64_MAX ? 0 : pin);
	catch_up = catch_up == UINT64_MAX ? 0 : catch_up;
	if (atomic_load(&r->gauges.catch_up_index) == catch_up)
		return;
	atomic_store(&r->gauges.catch_up_index, catch_up);
	if (catch_up == 0)
		data_order(r, DATA_TO_LOG, LOG_RECYCLE);
}

void data_core_effects(struct data_core *c, const struct node_effects *fx)
{
	struct data *r = c->data;
	for (size_t i = 0; i < fx->fetch_count; i++)
		fetch(r, &fx->fetches[i]);
	if (fx->want_count > 0)
		pin_log(r); /* before the store thread picks a snapshot */
	for (size_t i = 0; i < fx->want_count; i++) {
		const struct raft_want *want = &fx->wants[i];
		copy_ask(r, want);
		if (want->index > atomic_load(&r->gauges.state_index) && want->transfer == 0) {
			flow_wanted(&c->flow);
			c->awaited_index = node_applied_index(r->node);
		}
	}
	if (fx->want_count > 0 || fx->take != NULL)
		flow_end_spreading(&c->flow);
	if (fx->take != NULL)
		copy_arrival(r, fx->take, &r->tail.ids);
	flow_logged(&c->flow, core_persist(r, fx));
}

/* A follower cannot stall the writes that it is sent. While its state file is so far behind that a restart would not
 * fit the memory budget, it acknowledges them late, and the leader sends only one window for each delay. If even
 * that is too fast, it acknowledges nothing. */
static void delay_durable(struct data_core *c, uint64_t write)
{
	if (c->delayed_write == 0)
		c->delayed_until_ms = run_now_ms() + BACKLOG_DELAY_MS;
	c->delayed_write = write;
}

static void tell_durable(struct data_core *c, uint64_t write)
{
	c->delayed_write = 0;
	step(c->data, &(struct node_event){ .kind = NODE_DURABLE, .write = write });
}

static int64_t durable_due_ms(const struct data_core *c)
{
	if (c->delayed_write == 0 || (c->delays && c->withholds))
		return INT64_MAX;
	return c->delays ? c->delayed_until_ms : 0;
}

/* The log has let go of its oldest entries. */
void data_core_begin_turn(struct data_core *c)
{
	if (c->delayed_write != 0 && run_now_ms() >= durable_due_ms(c))
		tell_durable(c, c->delayed_write);
	if (c->install == INSTALL_REJECT) {
		c->install = INSTALL_IDLE;
		step(c->data, &(struct node_event){ .kind = NODE_NOT_TAKEN });
	}
	uint64_t first = atomic_load(&c->data->gauges.log_first);
	if (first <= c->log_first || first - 1 > node_applied_index(c->data->node))
		return; /* the log may have begun anew behind a state that is not installed yet */
	c->log_first = first;
	step(c->data, &(struct node_event){ .kind = NODE_FORGET, .index = first - 1 });
}

/* ---- what comes back ---- */

/* A cut is in the state file: the log may forget what that has, and the cut's memory goes. */
static void stored(struct data_core *c, const struct store_write *w)
{
	struct data *r = c->data;
	bool checkpointed = w->checkpointed_index >= (uint64_t)store_cut_mark(w->cut)->zxid;
	flow_write_ends(&c->flow, checkpointed, w->log_bytes, run_now_ms());
	if (checkpointed) {
		c->earlier_peak_bytes = c->peak_bytes;
		c->peak_bytes = 0;
	}
	c->flushed_index = (uint64_t)store_cut_mark(w->cut)->zxid;
	r->stored_nodes = w->nodes;
	store_cut_free(c->releasing); /* hardly ever is there anything left of it */
	c->releasing = w->cut;
	atomic_store(&r->gauges.cut_bytes, 0);
	c->pauses_apply = false;
	node_pause_apply(r->node, false);
	atomic_store(&r->gauges.state_index, w->checkpointed_index);
	data_order(r, DATA_TO_LOG, LOG_RECYCLE);
}

static void fetched(struct data *r, struct core_fetched *f)
{
	step(r, &(struct node_event){ .kind = NODE_FETCHED,
			.peer = f->peer,
			.entries = f->entries,
			.count = f->count });
	fetched_free(f);
}

static void installed(struct data_core *c, struct core_installed *i)
{
	ASSERT(c->installed == NULL);
	if (i->state != NULL) {
		c->installed = i;
		return;
	}
	step(c->data, &(struct node_event){ .kind = NODE_NOT_TAKEN });
	installed_free(i);
}

static void forward_backup(struct data_core *c, struct backup_message *m)
{
	uint64_t applied = node_applied_index(c->data->node);
	if (m->part == 0) { /* there is no state file before the first entry */
		m->index = c->backup_index = c->awaited_index = applied > 0 ? applied : 1;
		flow_end_spreading(&c->flow);
	}
	m->letter.kind = STORE_BACKUP;
	data_post(c->data, DATA_TO_STORE, &m->letter);
}

void data_core_read(struct data_core *c, struct run_letter *letter)
{
	struct data *r = c->data;
	switch ((enum core_data_kind)letter->kind) {
	case CORE_DURABLE:
		flow_logged(&c->flow, ((struct core_durable *)letter)->padding_bytes);
		if (c->delays)
			delay_durable(c, ((struct core_durable *)letter)->write);
		else
			tell_durable(c, ((struct core_durable *)letter)->write);
		break;
	case CORE_STORED:
		stored(c, (struct store_write *)letter);
		break;
	case CORE_FETCHED:
		fetched(r, (struct core_fetched *)letter);
		return;
	case CORE_PIECE:
		step(r, &(struct node_event){ .kind = NODE_PIECE,
				.piece = &((struct core_piece *)letter)->piece });
		break;
	case CORE_TAKEN:
		step(r, &(struct node_event){ .kind = NODE_TAKEN,
				.transfer = ((struct core_taken *)letter)->transfer,
				.number = ((struct core_taken *)letter)->offset });
		break;
	case CORE_UNLOAD:
		c->install = state_zxid(node_state(r->node)) != 0 ? INSTALL_FLUSH : INSTALL_LOAD;
		break;
	case CORE_INSTALLED:
		installed(c, (struct core_installed *)letter);
		return;
	case CORE_BACKUP:
		forward_backup(c, (struct backup_message *)letter);
		return;
	case CORE_DATA_END:
		UNREACHABLE("a message of the driver's");
	}
	rt_free(letter);
}

/* ---- flush batches ---- */

static struct flow_dirty dirty_of(const struct data *r)
{
	return (struct flow_dirty){ .any = store_fold_zxid(r->fold) != 0,
		.rows = store_fold_rows(r->fold),
		.bytes = store_fold_bytes(r->fold),
		.changes = store_fold_changes(r->fold),
		.new_nodes = store_fold_new_nodes(r->fold),
		.recovered_rows = r->recovered.rows,
		.recovered_changes = r->recovered.changes,
		.stored_nodes = r->stored_nodes,
		.stored_bytes = atomic_load(&r->gauges.state_bytes) };
}

/* Queues what has been folded if that is due; with `now`, whenever there is anything. */
static void end_batch(struct data_core *c, bool now, int64_t now_ms)
{
	struct flow_dirty dirty = dirty_of(c->data);
	bool checkpoint;
	if (!flow_cut(&c->flow, &dirty, now, now_ms, &checkpoint))
		return;
	struct store_write *w = start_cut(c->data);
	w->log_bytes = c->flow.log_bytes;
	w->checkpoint = checkpoint;
	start_queue_cut(c->data, w);
}

static uint64_t index_of(const struct store_write *w)
{
	return (uint64_t)store_cut_mark(w->cut)->zxid;
}

/* On a full disk, even while another one is being written: D1 and D3 of data_space.c. */
static void end_batch_early(struct data_core *c)
{
	struct data *r = c->data;
	if (!c->disk_full)
		return;
	uint64_t ended = r->recovered.last != NULL ? index_of(r->recovered.last) : c->cut_index;
	uint64_t segment_end = atomic_load(&r->gauges.log_oldest_end);
	if (store_fold_bytes(r->fold) >= space_batch_bytes(r) ||
		(ended < segment_end && (uint64_t)store_fold_zxid(r->fold) >= segment_end))
		end_batch(c, true, run_now_ms());
}

/* D4 of data_space.c. */
static uint64_t flushable_index(const struct data_core *c)
{
	uint64_t durable = node_durable_index(c->data->node);
	uint64_t index = c->cut_index <= durable ? c->cut_index : c->posted_index;
	for (const struct store_write *w = c->data->recovered.first;
		w != NULL && index_of(w) <= durable; w = (const struct store_write *)w->letter.next)
		index = index_of(w);
	return index;
}

/* ---- apply ---- */

static bool is_flushed(const struct data_core *c)
{
	return !c->flow.writing && c->data->recovered.first == NULL &&
	       store_fold_zxid(c->data->fold) == 0;
}

bool data_core_has_snapshot(const struct data_core *c)
{
	return c->installed != NULL || (c->install == INSTALL_FLUSH && is_flushed(c));
}

static struct state *unload(struct data_core *c, struct feed_batch *fb)
{
	struct node *node = c->data->node;
	ASSERT(c->install == INSTALL_FLUSH && is_flushed(c));
	store_cut_free(c->releasing);
	c->releasing = NULL;
	c->install = INSTALL_LOAD;
	return node_swap_state(node, state_new_stub(node_state(node)), fb);
}

/* At the end of a turn, when the driver has freed the old state. */
static void order_load(struct data_core *c)
{
	const struct state *state = node_state(c->data->node);
	struct store_load *order = rt_alloc(sizeof *order);
	*order = (struct store_load){ .letter.kind = STORE_LOAD,
		.freed_index = state_is_stub(state) ? (uint64_t)state_zxid(state) : 0 };
	c->install = INSTALL_IDLE;
	data_post(c->data, DATA_TO_STORE, &order->letter);
}

struct state *data_core_install(struct data_core *c, struct feed_batch *fb)
{
	struct core_installed *i = c->installed;
	if (i == NULL)
		return unload(c, fb);
	struct feed_mark mark = { .zxid = (int64_t)i->meta.applied_index,
		.term = i->meta.applied_term,
		.time_ms = i->meta.time_ms,
		.next_node_id = i->meta.next_node_id,
		.digest = i->meta.digest,
		.level = i->meta.level };
	struct state *old = i->ok ? node_install(c->data->node, i->state, &mark, fb)
				  : node_swap_state(c->data->node, i->state, fb);
	c->install = i->ok ? INSTALL_IDLE : INSTALL_REJECT;
	c->installed = NULL;
	i->state = NULL;
	installed_free(i);
	return old;
}

void data_core_applied(struct data_core *c, const struct feed_batch *fb)
{
	struct data *r = c->data;
	taps_consume(r, fb);
	if (fb->change_count == 0 || fb->changes[0].kind != CHANGE_REPLACED) {
		store_fold_add(r->fold, fb);
		end_batch_early(c);
		bool overrun = budget_old_versions_overrun(&c->flow.limits.budget,
			atomic_load(&r->gauges.cut_bytes), store_fold_bytes(r->fold));
		c->pauses_apply = overrun;
		node_pause_apply(r->node, overrun);
		if (overrun)
			flow_end_spreading(&c->flow);
		return;
	}
	/* the state file has all of a snapshot already */
	store_fold_free(r->fold);
	r->fold = store_fold_new();
	r->stored_nodes = start_count_nodes(node_state(r->node));
}

/* ---- to the state file ---- */

static bool taps_hold_cut(struct data_core *c)
{
	struct data *r = c->data;
	bool urgent = c->awaited_index > c->posted_index || c->disk_full ||
		      atomic_load(&r->gauges.hold_writes) || c->nears_limits;
	bool holds = !taps_allow_flush(r, store_cut_mark(c->held->cut)->zxid, urgent);
	c->taps_due_ms = holds ? run_now_ms() + DATA_TAP_POLL_MS : 0;
	return holds;
}

/* The state file may not have what the log does not hold for certain: a crash would leave a gap. */
static void write_cut(struct data_core *c)
{
	struct data *r = c->data;
	if (c->held == NULL ||
		(uint64_t)store_cut_mark(c->held->cut)->zxid > node_durable_index(r->node))
		return;
	if (taps_hold_cut(c))
		return;
	c->posted_index = c->cut_index;
	data_post(r, DATA_TO_STORE, &c->held->letter);
	c->held = NULL;
}

/* Hands what has been folded to the store thread, when it is time or there is much of it; before that, what the start
 * has read back. */
static void cut_fold(struct data_core *c, bool now, int64_t now_ms)
{
	struct data *r = c->data;
	end_batch_early(c);
	struct flow_dirty dirty = dirty_of(r);
	c->taps_due_ms = 0;
	write_cut(c);
	if (c->releasing != NULL && store_cut_release(c->releasing, RELEASE_ROWS))
		c->releasing = NULL;
	flow_look(&c->flow, &dirty, now_ms);
	if (c->disk_full || c->marked)
		flow_end_spreading(&c->flow);
	if (c->flow.writing)
		return;
	if (r->recovered.first == NULL)
		end_batch(c, now, now_ms);
	struct store_write *w = start_next_cut(r);
	if (w == NULL)
		return;
	w->letter.kind = STORE_WRITE;
	c->cut_index = (uint64_t)store_cut_mark(w->cut)->zxid;
	atomic_store(&r->gauges.cut_bytes, store_cut_bytes(w->cut));
	flow_write_begins(&c->flow, store_cut_changes(w->cut), now_ms);
	c->held = w;
	write_cut(c);
}

/* A restart is no remedy for a state that is wrong. */
static void mark_differs(struct data_core *c, const struct node_status *st)
{
	if ((st->differs_index == 0 && !st->displaced) || c->marked)
		return;
	c->marked = true;
	struct store_differs *letter = rt_calloc(1, sizeof *letter);
	letter->letter.kind = STORE_DIFFERS;
	letter->name = st->displaced ? FOLDER_CLAIMED_NAME : FOLDER_DIFFERS_NAME;
	letter->number = st->displaced ? st->claimed_by : st->differs_index;
	data_post(c->data, DATA_TO_STORE, &letter->letter);
}

static void note_confirmation(struct data_core *c, const struct node_status *st)
{
	if (c->unconfirmed && !st->unconfirmed) {
		struct run_letter *letter = rt_calloc(1, sizeof *letter);
		letter->kind = STORE_CONFIRMED;
		data_post(c->data, DATA_TO_STORE, letter);
	}
	c->unconfirmed = st->unconfirmed;
}

static void watch_room(struct data_core *c, const struct node_status *st)
{
	struct data *r = c->data;
	if (flow_room_due(&c->flow) && space_check(r))
		atomic_store(&r->gauges.disk_full, true);
	bool full = atomic_load(&r->gauges.disk_full);
	if (full != c->disk_full)
		step(r, &(struct node_event){ .kind = NODE_ROOM, .number = full });
	c->disk_full = full;
	if (full)
		atomic_store(&r->gauges.flushable_index, flushable_index(c));
	atomic_store(&r->gauges.refuse_growth, st->refuse_growth);
}

/* A large tree or a small disk means earlier flushes. On a full disk that is D3, and deletes must not stall. */
static void limit_backlog(struct data_core *c, uint64_t tree_bytes)
{
	struct data *r = c->data;
	struct flow_limits *limits = &c->flow.limits;
	c->peak_bytes = max_u64(c->peak_bytes, tree_bytes);
	limits->budget = budget_beside(&r->budget, max_u64(c->peak_bytes, c->earlier_peak_bytes));
	limits->may_defer = r->limits.may_defer && !c->disk_full &&
			    !atomic_load(&r->gauges.space_is_low);
	limits->pending_rows = limits->budget.pending_rows;
	uint64_t on_disk = c->disk_full ? 0 : atomic_load(&r->gauges.pending_log_bytes_max);
	limits->pending_log_bytes =
		min_u64(limits->budget.pending_log_bytes, on_disk != 0 ? on_disk : UINT64_MAX);
}

static void log_stall(struct data_core *c, const struct flow_verdict *v,
	const struct node_status *st, int64_t now_ms)
{
	if (st->memory.leader_backlogged)
		say_limited(&c->hold, now_ms, RUN_CONF_WARN,
			"write stall: the leader is waiting for its state file to be flushed; "
			"new writes are throttled");
	else if (v->for_entries)
		say_limited(&c->hold, now_ms, RUN_CONF_WARN,
			"write stall: %llu bytes of entries are waiting for %s (maxPendingBytes); "
			"new writes are throttled",
			(unsigned long long)st->bytes_in_flight, flow_entries_wait_for(st));
	else
		say_limited(&c->hold, now_ms, RUN_CONF_WARN,
			"write stall: %llu changes from %llu bytes of log are waiting to be flushed to the state "
			"file (maxPendingRows, maxPendingLogBytes); new writes are throttled",
			(unsigned long long)v->changes, (unsigned long long)v->log_bytes);
}

static void watch_backlog(
	struct data_core *c, const struct flow_verdict *v, const struct node_status *st)
{
	bool follows = st->role == NODE_FOLLOWER || st->role == NODE_OBSERVER;
	c->delays = v->backlogged && follows && c->held == NULL;
	c->withholds = budget_backlog_overruns(&c->flow.limits.budget, v->log_bytes, v->changes);
	if (v->backlogged != c->backlogged)
		step(c->data,
			&(struct node_event){ .kind = NODE_BACKLOG, .number = v->backlogged });
	c->backlogged = v->backlogged;
	if (v->flush_stalled != c->flush_stalled)
		step(c->data, &(struct node_event){
				      .kind = NODE_FLUSH_STALL, .number = v->flush_stalled });
	c->flush_stalled = v->flush_stalled;
	uint64_t slices = atomic_load(&c->data->gauges.store_slices);
	if (c->flush_stalled && slices != c->store_slices)
		step(c->data, &(struct node_event){ .kind = NODE_FLUSH_PROGRESS });
	atomic_llong *awaited_ms = &c->data->gauges.flush_awaited_ms;
	if (!c->flow.writing)
		atomic_store_explicit(awaited_ms, 0, memory_order_relaxed);
	else if (v->hold && !v->for_entries && atomic_load(awaited_ms) == 0)
		atomic_store(awaited_ms, run_now_ms());
	c->store_slices = slices;
}

bool data_core_end_turn(struct data_core *c, const struct node_status *st)
{
	struct data *r = c->data;
	int64_t now_ms = run_now_ms();
	if (c->install == INSTALL_LOAD)
		order_load(c);
	if (c->install == INSTALL_FLUSH)
		c->awaited_index = node_applied_index(r->node);
	cut_fold(c, c->cut_index < c->backup_index || c->install == INSTALL_FLUSH, now_ms);
	if (c->flushed_index < c->awaited_index)
		flow_hurry(&c->flow);
	mark_differs(c, st);
	note_confirmation(c, st);
	struct flow_dirty dirty = dirty_of(r);
	atomic_store(&r->gauges.fold_rows, dirty.rows + r->recovered.rows);
	atomic_store(&r->gauges.fold_bytes, dirty.bytes + r->recovered.bytes);
	watch_room(c, st);
	limit_backlog(c, st->memory.occupied_bytes);
	pin_log(r);
	struct flow_verdict v = flow_judge(&c->flow, &dirty, st, now_ms);
	watch_backlog(c, &v, st);
	memory_publish(r, &st->memory, &c->memory);
	c->nears_limits = v.nears_limits;
	atomic_store(&r->gauges.behind, v.behind);
	atomic_store(&r->gauges.slice_period_us, v.slice_period_us);
	atomic_store(&r->gauges.flush_is_urgent,
		v.is_urgent || c->pauses_apply || c->marked || st->state_bytes > 0 || c->install != INSTALL_IDLE);
	atomic_store(&r->gauges.awaited_index, c->awaited_index);
	if (v.news) {
		atomic_fetch_add(&r->gauges.writes_held, 1);
		log_stall(c, &v, st, now_ms);
	}
	bool resumes = atomic_exchange(&r->gauges.stop_writes, v.stop) && !v.stop;
	return (atomic_exchange(&r->gauges.hold_writes, v.hold) && !v.hold) || resumes;
}

int64_t data_core_wake_at_ms(const struct data_core *c)
{
	if (c->install == INSTALL_REJECT)
		return 0;
	int64_t flow_ms = c->releasing != NULL ? 0 : flow_wake_at_ms(&c->flow, run_now_ms());
	if (c->taps_due_ms != 0 && c->taps_due_ms < flow_ms)
		flow_ms = c->taps_due_ms;
	return flow_ms < durable_due_ms(c) ? flow_ms : durable_due_ms(c);
}

bool data_core_finish(struct data_core *c)
{
	c->delays = false;
	if (c->delayed_write != 0)
		tell_durable(c, c->delayed_write);
	cut_fold(c, true, run_now_ms());
	return !c->flow.writing && c->releasing == NULL;
}
