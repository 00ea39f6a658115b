/* Clients that use libpando: its machine as it ships, on the simulated network. It promises more than the protocol
 * does, and all of it is held against the log:
 *
 *   - every write is answered, and was applied exactly once, or never, as the answer says
 *   - a watch of the whole tree is told each change once, in order, before any answer that shows it, wherever the
 *     client has been meanwhile; a one-shot watch is told the first change of its node in the same way
 *   - linearizable reads show what anybody had been told of
 *   - as long as the client may believe in its session, it lives */
#include "tests/sim/sim.h"

#include <stdio.h>

#include "libclient/core/cl.h"
#include "schema/runtime/rt_mem.h"
#include "tests/sim/sim_intent.h"
#include "tests/sim/sim_load.h"

#define ONE_NODE "/k0"
#define DOCUMENTED_TRIES 20 /* connections that may break under one request */

struct user {
	struct cl *cl;
	/* Some have a one-shot watch on ONE_NODE instead of a recursive one on everything. With both, the
	 * events of the second would hide that the server has lost the first. */
	bool is_one_shot;
	struct pando_watch *watch;
	bool watches;              /* it is set */
	bool missed;               /* it was told so */
	bool wants_watch;
	size_t event; /* number of the next one that is due: sim_check.events */
	uint32_t name;
	uint32_t asked;     /* requests on their way */
	int64_t session_id; /* the newest in which it could write */
	struct rt_list ops; /* not answered */
};

struct user_op {
	struct rt_list link;
	struct sim_client *c;
	int op; /* enum kind */
	struct load_request request;
	int64_t floor;
	int64_t asked_us;
	uint32_t connections; /* of its client, by then */
};

enum kind { USER_WRITE = 1, USER_READ, USER_WATCH };

static int64_t now_ms(const struct sim_client *c)
{
	int64_t ms = c->sim->now_us / MS;
	return c->clock_ms + ms + ms * c->ppm / 1000000;
}

/* ---- bytes ---- */

/* Follows what the machine wishes for. */
static void pump(struct sim_client *c)
{
	struct user *u = c->user;
	slots_follow(c, u->cl, now_ms(c));
	slots_send(c, u->cl, now_ms(c));
	int64_t due_ms = cl_due_ms(u->cl);
	if (due_ms == INT64_MAX || slots_have_input(c))
		return; /* what came while it slept is due already */
	int64_t in_ms = due_ms - now_ms(c);
	sim_after(c->sim, &c->due, in_ms > 0 ? in_ms * MS : 1);
}

/* What came while it slept, then what time it is; in either order. */
static void run_due(struct sim *sim, struct sim_event *event)
{
	struct sim_client *c =
		(struct sim_client *)(void *)((char *)event - offsetof(struct sim_client, due));
	if (sim_draw(&sim->turns, 2))
		cl_tick(c->user->cl, now_ms(c));
	slots_receive(c, c->user->cl, now_ms(c));
	cl_tick(c->user->cl, now_ms(c));
	pump(c);
}

void user_wake(struct sim_client *c)
{
	if (c->asleep_us > c->sim->now_us) {
		sim_at(c->sim, &c->due, c->asleep_us);
		return;
	}
	slots_receive(c, c->user->cl, now_ms(c));
	pump(c);
}

int64_t user_waits_since_us(const struct sim_client *c)
{
	struct rt_list *first = c->user->ops.next;
	return first != &c->user->ops ? rt_list_entry(first, struct user_op, link)->asked_us
				      : INT64_MAX;
}

/* ---- answers ---- */

/* The results of a session that has ended are kept for another timeout of it, by the log's time. Until the client has
 * them it writes in no other, though it may have had, and lost, others meanwhile. */
static bool results_forgotten(struct sim *sim, const struct user *u)
{
	const struct check_session *x = check_session(sim, u->session_id);
	return x != NULL && x->closed != 0 && time_results_expired(sim, x);
}

/* Whether the result is a verdict on the tree, as opposed to a request that never got that far. */
static bool was_judged(int result)
{
	return result == PANDO_OK || result == PANDO_NO_NODE || result == PANDO_NODE_EXISTS ||
	       result == PANDO_BAD_VERSION || result == PANDO_NOT_EMPTY ||
	       result == PANDO_NO_CHILDREN_FOR_EPHEMERALS || result == PANDO_NO_AUTH ||
	       result == PANDO_NEW_OWNER;
}

static void check_write(const struct user_op *o, const struct pando_reply *reply)
{
	struct sim *sim = o->c->sim;
	uint32_t name = o->c->user->name;
	uint64_t number = o->request.number;
	bool applied = check_was_written(sim, name, number);
	if (number != 0 && reply->result != PANDO_UNIMPLEMENTED) /* which may never have been sent */
		check_answered(sim, name, number);
	if (reply->result == PANDO_UNKNOWN && reply->cause == PANDO_SESSION_EXPIRED &&
		results_forgotten(sim, o->c->user))
		return;
	if (reply->result == PANDO_UNKNOWN && reply->cause == PANDO_CONNECTION_LOST &&
		o->c->connections - o->connections + 1 >= DOCUMENTED_TRIES)
		return;
	if (reply->result == PANDO_UNKNOWN)
		sim_fail(sim, "client %u: what became of its write %llu is unknown", o->c->id,
			(unsigned long long)number);
	bool took_else = reply->number != 0;
	if (number != 0 && applied != (reply->result == PANDO_OK && !took_else))
		sim_fail(sim, "client %u: its write %llu was %sapplied, and answered with %d",
			o->c->id, (unsigned long long)number, applied ? "" : "not ", reply->result);
	const struct model_entry *e = model_entry(&sim->check.model, reply->zxid);
	if (was_judged(reply->result) && (e == NULL || !e->has_reply || e->result != reply->result))
		sim_fail(sim, "client %u: libpando reports %d for entry %lld, unlike the model",
			o->c->id, reply->result, (long long)reply->zxid);
	if (was_judged(reply->result) && !intent_is_logged(&o->request, e))
		sim_fail(sim, "client %u: entry %lld is not the write that libpando was given",
			o->c->id, (long long)reply->zxid);
	if (reply->result == PANDO_OK && !intent_is_reported(reply, e))
		sim_fail(sim, "client %u: what libpando reports of entry %lld is not the model's",
			o->c->id, (long long)reply->zxid);
	if (reply->result == PANDO_SYSTEM_ERROR && sim->check.healed_us != 0 &&
		o->asked_us >= sim->check.healed_us)
		sim_fail(
			sim, "client %u: a write is refused, though all disks have room", o->c->id);
	if (was_judged(reply->result) && reply->zxid <= o->floor)
		sim_fail(sim,
			"client %u: its write %llu is answered with %lld, but somebody was told of %lld before it",
			o->c->id, (unsigned long long)number, (long long)reply->zxid,
			(long long)o->floor);
	sim->check.writes++;
}

/* The tap has checked the bytes; this checks that the library hands them to the right caller. */
static bool reports(int32_t op, const struct pando_reply *reply, const struct mtree_state *node)
{
	if (node == NULL || reply->result != PANDO_OK)
		return node == NULL && reply->result == PANDO_NO_NODE;
	if (op == WIRE_OP_GET_CHILDREN)
		return reply->names_count == (size_t)node->stat.num_children;
	return intent_shows(reply->stat, node) &&
	       (op == WIRE_OP_EXISTS ||
		       rt_slice_eq(rt_slice_of(reply->data, reply->data_len), node->data));
}

static void check_read(const struct user_op *o, const struct pando_reply *reply)
{
	struct sim *sim = o->c->sim;
	const char *path = o->request.ops[0].path;
	if (!was_judged(reply->result))
		return; /* it never arrived */
	if (!reports(o->request.op, reply,
		    mtree_get(&sim->check.model.tree, rt_slice_str(path), reply->zxid)))
		sim_fail(sim,
			"client %u: what libpando reports of %s as of %lld is not the model's",
			o->c->id, path, (long long)reply->zxid);
	if (reply->zxid < o->floor)
		sim_fail(sim,
			"client %u: a linearizable read is as of %lld, but somebody had been told of %lld",
			o->c->id, (long long)reply->zxid, (long long)o->floor);
	sim->check.reads++;
}

/* The next change that its watch is owed; NULL if there is none yet. */
static const struct check_event *due_event(struct sim_client *c)
{
	struct user *u = c->user;
	const struct check_event *e;
	while ((e = check_event(c->sim, u->event)) != NULL && u->is_one_shot &&
		e->path != check_value(rt_slice_str(ONE_NODE)))
		u->event++;
	return e;
}

/* Whoever is told of a zxid has had all events up to it. */
static void check_events(struct sim_client *c, int64_t zxid)
{
	const struct user *u = c->user;
	const struct check_event *e = due_event(c);
	if (u->watches && !u->missed && e != NULL && e->zxid <= zxid)
		sim_fail(c->sim, "client %u is told of %lld, but not of the event at %lld", c->id,
			(long long)zxid, (long long)e->zxid);
}

static void done(struct pando *handle, const struct pando_reply *reply, void *arg)
{
	struct user_op *o = arg;
	struct sim_client *c = o->c;
	sim_trace(c->sim, 50 + (uint64_t)o->op, (uint64_t)reply->zxid);
	c->user->asked--;
	c->answered += was_judged(reply->result);
	if (o->op == USER_WATCH) {
		c->user->wants_watch = reply->result != PANDO_OK;
		c->user->watches = reply->result == PANDO_OK;
		if (c->user->watches)
			c->user->event = check_first_event(c->sim, reply->zxid);
	} else if (o->op == USER_READ) {
		check_read(o, reply);
		if (c->user->missed && was_judged(reply->result)) {
			c->user->event = check_first_event(c->sim, reply->zxid);
			c->user->missed = false;
		}
	} else {
		check_write(o, reply);
	}
	if (was_judged(reply->result))
		check_events(c, reply->zxid);
	if (reply->zxid > c->sim->check.told)
		c->sim->check.told = reply->zxid;
	rt_list_remove(&o->link);
	rt_free(o);
}

static void on_event(struct pando *handle, const struct pando_event *event, void *arg)
{
	struct sim_client *c = arg;
	struct user *u = c->user;
	if (event->type == PANDO_EVENT_ENDED) {
		u->watches = false;
		u->wants_watch = true;
		return;
	}
	if (event->type == PANDO_EVENT_MISSED) {
		u->missed = true; /* whatever comes next tells since when it is exact again */
		return;
	}
	if (u->missed)
		u->event = check_first_event(c->sim, event->zxid - 1);
	u->missed = false;
	const struct check_event *e = due_event(c);
	u->event++;
	/* An event without a zxid stands for all the changes that the server has forgotten. */
	bool is_summary = u->is_one_shot && event->zxid < 0;
	if (!u->watches || e == NULL || e->path != check_value(rt_slice_str(event->path)) ||
		(!is_summary && (e->zxid != event->zxid || e->type != (int)event->type)))
		sim_fail(c->sim, "client %u: event %d of %s at %lld, where %d at %lld is due",
			c->id, event->type, event->path, (long long)event->zxid,
			e != NULL ? e->type : 0, e != NULL ? (long long)e->zxid : 0);
	c->sim->check.told_events++;
	if (u->is_one_shot) {
		u->watches = false;
		u->wants_watch = true;
	}
}

/* ---- requests ---- */

static void submit(struct sim_client *c, struct cl_request *r, struct user_op o)
{
	struct user_op *op = rt_alloc(sizeof *op);
	*op = o;
	op->c = c;
	op->asked_us = c->sim->now_us;
	op->connections = c->connections;
	rt_list_append(&c->user->ops, &op->link);
	c->user->asked++;
	cl_request_set(r, 0, done, op);
	int rc = cl_submit(c->user->cl, r, false, now_ms(c));
	ASSERT(rc == 0);
}

static struct pando_node node_of(const struct load_op *o)
{
	return (struct pando_node){ .data = o->data,
		.data_len = strlen(o->data),
		.ttl_ms = o->ttl_ms,
		.flags = (o->container ? PANDO_CONTAINER : 0) |
			 (o->ephemeral ? PANDO_EPHEMERAL : 0) |
			 (o->sequential ? PANDO_SEQUENTIAL : 0) };
}

static int make_multi(
	const struct cl_config *config, const struct load_request *q, struct cl_request **ret)
{
	struct pando_multi *m = cl_multi_new(config);
	for (const struct load_op *o = q->ops; o < q->ops + q->count; o++) {
		struct pando_node node = node_of(o);
		if (o->variant && o->op == WIRE_OP_CREATE)
			pando_multi_create_with_parents(m, o->path, &node, NULL);
		else if (o->variant && o->op == WIRE_OP_DELETE)
			pando_multi_delete_recursive(m, o->path, LOAD_SUBTREE_LIMIT);
		else if (o->variant && o->op == WIRE_OP_CHECK)
			pando_multi_check_absent(m, o->path);
		else if (o->op == WIRE_OP_CREATE)
			pando_multi_create(m, o->path, &node);
		else if (o->op == WIRE_OP_SET_DATA)
			pando_multi_set(m, o->path, node.data, node.data_len, o->version);
		else if (o->op == WIRE_OP_DELETE)
			pando_multi_delete(m, o->path, o->version);
		else
			pando_multi_check(m, o->path, o->version);
		if (o->guarded && o->op == WIRE_OP_SET_DATA)
			pando_multi_guard_set(m, PANDO_PERSIST_CONTAINER, o->guard_zxid);
		else if (o->guarded)
			pando_multi_guard_delete(m, o->guard_zxid);
	}
	if (q->conditional) {
		char path[16];
		snprintf(path, sizeof path, "/k%u", q->key);
		pando_multi_if(m, path, PANDO_FIELD_MZXID, PANDO_EQUAL, q->if_mzxid);
		pando_multi_else(m);
		pando_multi_get(m, path);
	}
	int rc = cl_make_multi(config, m, ret);
	pando_multi_free(m);
	return rc;
}

static int make_libpando_request(
	const struct cl_config *config, const struct load_request *q, struct cl_request **ret)
{
	const struct load_op *o = &q->ops[0];
	struct pando_node node = node_of(o);
	if (q->op == WIRE_OP_MULTI)
		return make_multi(config, q, ret);
	if (q->op == WIRE_OP_CREATE)
		return cl_make_create(config, o->path, &node, ret);
	if (q->op == WIRE_OP_SET_DATA)
		return cl_make_set(config, o->path, node.data, node.data_len, o->version, ret);
	if (q->op == WIRE_OP_DELETE)
		return cl_make_delete(config, o->path, o->version, ret);
	struct cl_config reading = *config;
	reading.linearizable = q->fresh;
	enum cl_read what = q->op == WIRE_OP_GET_DATA ? CL_GET
			    : q->op == WIRE_OP_EXISTS ? CL_EXISTS
						      : CL_CHILDREN;
	return cl_make_read(&reading, what, o->path, NULL, ret);
}

static void ask_something(struct sim_client *c)
{
	struct user *u = c->user;
	struct cl_request *r = NULL;
	struct user_op o = { .op = USER_WATCH };
	int rc;
	/* ONE_NODE may be missing for long, and other requests have to go on meanwhile. */
	if (u->wants_watch && (!u->is_one_shot || sim_draw(&c->sim->load, 2))) {
		u->wants_watch = false;
		rc = u->is_one_shot
			     ? cl_make_read(cl_config(u->cl), CL_GET, ONE_NODE, u->watch, &r)
			     : cl_make_add_watch(cl_config(u->cl), "/", true, u->watch, &r);
	} else {
		load_draw(c, &o.request);
		load_add_transactions(c, &o.request);
		o.op = o.request.is_read ? USER_READ : USER_WRITE;
		o.floor = o.op == USER_WRITE || o.request.fresh ? c->sim->check.told : 0;
		rc = make_libpando_request(cl_config(u->cl), &o.request, &r);
	}
	ASSERT(rc == 0);
	submit(c, r, o);
}

void user_act(struct sim_client *c)
{
	if (c->user->asked < CLIENT_OPS && c->pause_us > 0 && progress_admits_request(c))
		for (uint32_t left = load_draw_burst(c); left > 0 && c->user->asked < CLIENT_OPS; left--)
			ask_something(c);
	pump(c);
}

/* ---- life ---- */

static void on_state(struct pando *handle, enum pando_state state, void *arg)
{
	struct user *u = arg;
	if (state == PANDO_STATE_CONNECTED)
		u->session_id = cl_session_id(u->cl);
}

void user_begin(struct sim_client *c)
{
	struct rt_rand *r = &c->sim->load;
	struct user *u = c->user = rt_calloc(1, sizeof *u);
	u->name = c->name;
	u->is_one_shot = u->name % 3 == 0;
	u->wants_watch = true;
	rt_list_init(&u->ops);
	struct cl_config config = { .servers = c->sim->plan.servers,
		.seed = rt_rand_u64(r),
		.session_timeout_ms = c->timeout_ms,
		.request_timeout_ms = PANDO_FOREVER,
		.renew = true,
		.queue_bytes = 64 << 20,
		.request_bytes = 1048575,
		.reply_bytes = CL_REPLY_BYTES_MAX,
		.chroot = "",
		.state_fn = on_state,
		.state_arg = u };
	u->cl = cl_new(&config);
	u->watch = cl_watch_new(NULL, on_event, c);
	ASSERT(u->cl != NULL && u->watch != NULL);
	cl_watch_join(u->cl, u->watch);
	c->due.run = run_due;
	cl_start(u->cl, now_ms(c));
	pump(c);
}

/* Its machine is gone from one moment to the next: nobody is told anything. */
void user_end(struct sim_client *c)
{
	struct user *u = c->user;
	if (u == NULL)
		return;
	slots_close(c);
	sim_cancel(c->sim, &c->due);
	u->watches = false;
	c->user = NULL;
	cl_free(u->cl);
	rt_list_each (&u->ops, it, next)
		rt_free(rt_list_entry(it, struct user_op, link));
	rt_free(u);
}

int64_t user_session(const struct sim_client *c) { return cl_session_id(c->user->cl); }

bool user_believes(const struct sim_client *c, int64_t session_id)
{
	const struct user *u = c->user;
	return u != NULL && cl_session_id(u->cl) == session_id &&
	       now_ms(c) <= cl_session_until_ms(u->cl) - check_clocks_ms(cl_session_timeout_ms(u->cl));
}
