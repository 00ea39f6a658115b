/* The core thread: gives the replica its clocks, its disk and the other members.
 *
 * Waking a thread costs more than a small write does. So when the core is asleep, an I/O thread with a few
 * proposals, or the log thread after an fsync, runs the core's iteration inline (core_hand). It wakes the core for
 * whatever is left, and a core that wakes for another reason waits for it to finish.
 *
 * Besides their queues, threads share:
 *
 * - The tree and the ring of recent changes. One reader-writer lock that prefers the writer. Shards read and the
 *   core writes. Only daemon/run takes it.
 * - The change feed: see replica.h.
 * - A flush batch. The store thread only reads it. Only the core counts references to znode data.
 * - Queues, the connection limiter, the tenants, the node's status, standard error. A mutex each. Only the last is
 *   taken while another is held.
 * - Counters and flags, such as "throttle writes" and "disk full". Atomics. */
#include "daemon/run/run_int.h"

#include "daemon/admin/admin_standing.h"
#include "daemon/run/run_memory.h"
#include "daemon/run/run_notify.h"
#include "schema/runtime/rt_mem.h"

#define STOP_POLL_MS 10

struct core {
	struct run *run;
	bool stopping;
	bool warned_of_roles;
	int64_t sleeps_until_ms;
	int64_t locked_us;
	struct state *replaced; /* by the snapshot that is being installed */
	struct standing_teller teller;
	struct memory_guard memory;
	struct say_limiter slow_apply, slow_lock, quota;
};

void core_step(void *arg, const struct node_event *ev)
{
	struct run *r = arg;
	struct node_event timed = *ev;
	/* Both clocks as of one moment: being descheduled between them would look like a step of the wall clock. */
	do {
		timed.now_ms = run_now_ms();
		timed.wall_ms = run_wall_ms();
	} while (run_now_ms() != timed.now_ms);
	node_step(r->data.node, &timed);
}

int64_t core_now_us(void *arg) { return run_now_us(); }

static void release_chunk(void *chunk) { raft_chunk_unref(chunk); }

static void send_message(struct run *r, const struct raft_message *m)
{
	if (m->tail.len == 0) {
		pr_send(r->pr, m->to, m->bytes);
		return;
	}
	m->chunk->refs++;
	pr_send_shared(
		r->pr, m->to, m->bytes, &(struct pr_shared){ m->tail, release_chunk, m->chunk });
}

static void do_peer_effects(struct run *r, const struct node_effects *fx)
{
	admit_effects(&r->admit, fx, run_now_ms());
	for (size_t i = 0; i < fx->message_count; i++)
		send_message(r, &fx->messages[i]);
	pr_flush(r->pr);
	if (fx->save_members)
		dynamic_save(r);
}

/* What follows from a turn's events. The messages first: a write waits for another server's disk, which gets it later
 * than this one's. */
static void do_effects(void *arg, const struct node_effects *fx)
{
	struct run *r = arg;
	if (r->pr != NULL)
		do_peer_effects(r, fx);
	data_core_effects(r->data_core, fx);
}

static void read_letter(struct core *c, struct run_letter *letter)
{
	struct run *r = c->run;
	if (letter->kind < CORE_DATA_END) {
		data_core_read(r->data_core, letter);
		return;
	}
	if (letter->kind == CORE_MESSAGE) {
		struct srv_message *m = (struct srv_message *)letter;
		if (m->kind == SRV_PROPOSALS)
			histogram_observe(
				&r->stages.queue, (uint64_t)(run_now_us() - m->proposals.read_us), 1);
		replica_receive(&r->replica, m);
		return;
	}
	if (letter->kind == CORE_HAND_OVER) { /* the first step of a shutdown */
		admit_stop(&r->admit);
		core_step(r, &(struct node_event){ .kind = NODE_HAND_OVER });
	} else if (letter->kind == CORE_SKETCH) {
		sketch_send(r, (struct core_sketch *)letter);
	} else {
		ASSERT(letter->kind == CORE_STOP);
		c->stopping = true;
	}
	rt_free(letter);
}

void run_lock_tree(struct run *r, bool writes, struct say_limiter *slow)
{
	if (writes ? os_rwlock_try_write(&r->tree) : os_rwlock_try_read(&r->tree))
		return;
	int64_t from_us = run_now_us();
	(writes ? os_rwlock_write : os_rwlock_read)(&r->tree);
	int64_t ms = (run_now_us() - from_us) / 1000;
	if (r->conf->slow_lock_ms > 0 && ms >= r->conf->slow_lock_ms) {
		atomic_fetch_add(&r->counters.slow_locks, 1);
		say_limited(slow, run_now_ms(), RUN_CONF_WARN,
			writes ? "apply waited %lld ms for the tree lock"
			       : "reads waited %lld ms for the tree lock",
			(long long)ms);
	}
}

static void tell_quota(struct core *c, const struct feed_quota *q)
{
	struct run *r = c->run;
	if (q->passed == 0 && q->refused == 0)
		return;
	atomic_fetch_add(&r->counters.quotas_passed, q->passed);
	atomic_fetch_add(&r->counters.quotas_refused, q->refused);
	say_limited(&c->quota, run_now_ms(), RUN_CONF_WARN,
		"quota of %.*s exceeded: a write would bring it to %lld %s, and the limit is %lld%s",
		q->path.len < 200 ? (int)q->path.len : 200, (const char *)q->path.p,
		(long long)q->used, q->bytes ? "bytes" : "nodes", (long long)q->limit,
		q->refused > 0 ? "; write refused" : "");
}

static void warn_of_roles(struct core *c)
{
	const struct run *r = c->run;
	if (c->warned_of_roles || policy_mode(state_policy(node_state(r->data.node))) == POLICY_OFF)
		return;
	c->warned_of_roles = true;
	if (!run_conf_has_super_user(r->conf))
		say(RUN_CONF_WARN,
			"roles are on, but this server has no super user, so they cannot be "
			"changed through it; configure one (see pando-access(1))");
}

static void write_lock(void *arg, bool locked)
{
	struct run *r = arg;
	if (locked)
		run_lock_tree(r, true, &r->core->slow_lock);
	else
		os_rwlock_unlock(&r->tree);
}

static void begin_batch(void *arg, struct feed_batch *b, bool is_snapshot)
{
	struct run *r = arg;
	struct rt_err err;
	if (!is_snapshot)
		data_taps_prepare(&r->data, b);
	run_lock_tree(r, true, &r->core->slow_lock);
	r->core->locked_us = run_now_us();
	if (is_snapshot)
		r->core->replaced = data_core_install(r->data_core, b);
	else if (node_apply(r->data.node, b, LIMIT_APPLY_ENTRIES, &err) != 0)
		run_fatal("%s", err.text);
}

static void end_batch(void *arg, const struct feed_batch *b)
{
	struct run *r = arg;
	struct core *c = r->core;
	os_rwlock_unlock(&r->tree);
	if (c->replaced != NULL) {
		bool was_stub = state_is_stub(c->replaced);
		state_free(c->replaced);
		c->replaced = NULL;
		if (!was_stub)
			heap_release();
		return;
	}
	int64_t us = run_now_us() - c->locked_us, ms = us / 1000;
	histogram_observe(&r->stages.apply, (uint64_t)us, 1);
	if (r->conf->slow_apply_ms > 0 && ms >= r->conf->slow_apply_ms) {
		atomic_fetch_add(&r->counters.slow_applies, 1);
		say_limited(&c->slow_apply, run_now_ms(), RUN_CONF_WARN,
			"slow apply: entries up to %lld took %lld ms (%u changes)",
			(long long)b->last_zxid, (long long)ms, b->change_count);
	}
	tell_quota(c, &b->quota);
	warn_of_roles(c);
	atomic_fetch_add(&r->counters.ephemerals_refused, b->ephemerals_refused);
	atomic_fetch_add(&r->counters.lists_refused, b->lists_refused);
}

static void store_batch(void *arg, const struct feed_batch *b)
{
	data_core_applied(((struct run *)arg)->data_core, b);
}

void run_standing(struct run *r, struct node_status *ret)
{
	pthread_mutex_lock(&r->standing.mutex);
	*ret = r->standing.status;
	pthread_mutex_unlock(&r->standing.mutex);
	node_status_age(ret, run_now_ms());
}

void run_starting(struct run *r, const char *why, bool is_empty)
{
	pthread_mutex_lock(&r->standing.mutex);
	r->standing.status =
		(struct node_status){ .role = NODE_LOOKING, .not_serving = why, .contact_ms = -1 };
	r->standing.status.is_empty = is_empty;
	notify_status(&r->standing.status);
	pthread_mutex_unlock(&r->standing.mutex);
}

static void tell_standing(struct run *r, const struct node_status *st)
{
	run_check_keyspaces(r, st);
	if (r->pr != NULL && atomic_load(&r->replica.election_ms) != st->election_ms)
		pr_patience(r->pr, PEER_PATIENCE_ELECTIONS * st->election_ms);
	pthread_mutex_lock(&r->standing.mutex);
	if (r->standing.status.role != st->role)
		pthread_cond_broadcast(&r->standing.changed);
	/* each turn: without the places of members that there are not */
	memcpy(&r->standing.status, st,
		offsetof(struct node_status, members) + st->member_count * sizeof st->members[0]);
	r->standing.status.may_read = st->may_read && r->conf->read_only_mode;
	notify_status(&r->standing.status);
	pthread_mutex_unlock(&r->standing.mutex);
}

static int64_t sooner(int64_t a_ms, int64_t b_ms) { return a_ms < b_ms ? a_ms : b_ms; }

/* When the core has to look again even if nothing comes. */
static int64_t wake_at_ms(const struct core *c)
{
	const struct run *r = c->run;
	int64_t ms = c->stopping ? run_now_ms() + STOP_POLL_MS : replica_wake_at_ms(&r->replica);
	ms = sooner(ms, data_core_wake_at_ms(r->data_core));
	ms = sooner(ms, audit_thread_due_ms(r->audit));
	return r->pr != NULL ? sooner(ms, pr_due_ms(r->pr)) : ms;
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

static bool begin_iteration(void *arg)
{
	struct run *r = arg;
	stages_begin_turn(&r->stages, run_now_us());
	data_core_begin_turn(r->data_core);
	return data_core_has_snapshot(r->data_core);
}

static bool end_iteration(void *arg, const struct node_status *st)
{
	struct run *r = arg;
	heap_look();
	tell_standing(r, st);
	memory_guard_check(&r->core->memory, r->data.node, st->memory.tree_bytes);
	stages_end_turn(&r->stages, st);
	int64_t now_ms = run_now_ms();
	standing_tell(&r->core->teller, st, now_ms);
	recent_sample_links(r, st, now_ms);
	bool released = data_core_end_turn(r->data_core, st);
	history_thread_end_turn(r->history);
	return audit_thread_end_turn(r->audit) || released;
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
		replica_run(&r->replica, true);
		work_left = wake_at_ms(c) < c->sleeps_until_ms;
	}
	mail_stand_down(&r->core_mail, work_left);
}

static void to_core(void *arg, struct srv_message *m, bool may_inline)
{
	struct run *r = arg;
	if (m == NULL) {
		mail_poke(&r->core_mail);
		return;
	}
	m->letter.kind = CORE_MESSAGE;
	if (may_inline)
		core_hand(r, &m->letter);
	else
		mail_put(&r->core_mail, &m->letter);
}

void core_init(struct run *r)
{
	struct replica *replica = &r->replica;
	replica->hooks = (struct replica_hooks){ .now_us = core_now_us,
		.begin_iteration = begin_iteration,
		.end_iteration = end_iteration,
		.step = core_step,
		.effects = do_effects,
		.begin_batch = begin_batch,
		.end_batch = end_batch,
		.write_lock = write_lock,
		.store_batch = store_batch,
		.to_core = to_core,
		.to_shard = relay_answer,
		.to_driver = relay_question,
		.probe_socket = tr_probe_socket };
	io_hooks(&replica->hooks);
	replica->arg = r;
	replica->node = r->data.node;
	replica->ring = r->data.ring;
	replica->key_history = &r->data.key_history;
	replica->budget = &r->data.budget;
	replica->max_client_bytes = (uint64_t)r->conf->max_client_bytes;
	replica->read_only_mode = r->conf->read_only_mode;
}

void core_start(struct run *r)
{
	struct node_event start = start_event(&r->data);
	struct node_status st;
	data_log_budget(&r->data);
	r->data_core = data_core_new(&r->data);
	core_step(r, &start);
	if (r->pr != NULL) {
		r->replica.admit = &r->admit;
		admit_start(&r->admit, r->data.node, &start, run_now_ms());
		peers_compare(r);
	}
	replica_effects(&r->replica);
	node_status(r->data.node, &st);
	tell_standing(r, &st); /* before anybody can ask */
	replica_publish(&r->replica, &st, false);
}

void *core_main(void *arg)
{
	struct core c = { .run = arg };
	memory_guard_init(&c.memory, &c.run->data.budget);
	c.run->core = &c;
	while (!c.stopping) {
		read_letters(&c, wait_for_work(&c));
		replica_run(&c.run->replica, false);
	}
	c.run->core = NULL;
	/* The end: all that was applied goes into the state file, so that the next start reads little back. */
	while (!data_core_finish(c.run->data_core) && !audit_thread_blocks_stop(c.run->audit))
		read_letters(&c, wait_for_work(&c));
	dynamic_stop(c.run);
	return NULL;
}
