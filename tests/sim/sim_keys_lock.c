/* Clients of etcd's Lock service, with the port's own contender. They give up calls and repeat them with the same
 * lease, and what an ended call leaves to clean up is sent late, as by a stalled member. See K7 in sim_keys.h. */
#include "daemon/core/etcd/etcd_contender.h"
#include "schema/runtime/rt_mem.h"
#include "tests/lib/c/make.h"
#include "tests/sim/sim_keys.h"

#define NAME "/L"       /* before all keys of the load */
#define FIRST_LEASE 100 /* after its leases */

struct locker {
	struct contender call;
	bool is_calling;
	enum { AWAITS_NOTHING, AWAITS_CALL, AWAITS_UNDO, AWAITS_OTHER } awaits;
	int64_t lease;
	int64_t watch_id; /* the last that a call has used */
	int64_t held;     /* the revision that created the key with which it holds the lock; or 0 */
	struct rt_buf cleanup; /* that is yet to be sent */
};

struct locker *locker_new(const struct sim_client *c)
{
	struct locker *l = rt_calloc(1, sizeof *l);
	l->lease = FIRST_LEASE + c->name;
	l->watch_id = LOCKER_WATCHES;
	rt_buf_init(&l->cleanup, SIZE_MAX);
	return l;
}

static void end_call(struct locker *l)
{
	l->watch_id = l->call.watch_id;
	l->is_calling = false;
	contender_done(&l->call);
}

void locker_free(struct locker *l)
{
	if (l->is_calling)
		end_call(l);
	rt_buf_done(&l->cleanup);
	rt_free(l);
}

/* The oldest contender at that revision, or NULL. */
static const struct keys_pair *first_in_queue(const struct kmodel *m, int64_t revision)
{
	struct keys_span queue = { rt_slice_str(NAME "/"), rt_slice_str(NAME "0") };
	const struct keys_pair *first = NULL;
	for (size_t i = 0; i < m->key_count && kmodel_covers(queue, m->keys[i].name); i++) {
		const struct keys_pair *pair = kmodel_get(m, m->keys[i].name, revision);
		if (pair != NULL &&
			(first == NULL || pair->create_revision < first->create_revision))
			first = pair;
	}
	return first;
}

static bool is_first(const struct sim *sim, int64_t created, int64_t revision)
{
	const struct keys_pair *first = first_in_queue(&sim->check.model.keys, revision);
	return first != NULL && first->create_revision == created;
}

static void check_still_held(struct sim_client *c, struct locker *l)
{
	if (l->held == 0 || is_first(c->sim, l->held, KMODEL_NOW))
		return;
	if (kmodel_lease(&c->sim->check.model.keys, l->lease, l->held)->ended_zxid == 0)
		sim_fail(c->sim, "client %u loses its lock, although its lease lives", c->id);
	l->held = 0;
}

static int32_t draw_request(struct sim_client *c, struct locker *l, struct rt_buf *body)
{
	struct rt_rand *r = &c->sim->load;
	if (l->cleanup.len > 0 && sim_draw(r, 4) == 0) {
		rt_buf_slice(body, make_slice(&l->cleanup));
		rt_buf_clear(&l->cleanup);
		return WIRE_OP_PANDO_KEYS_WRITE;
	}
	if (!l->is_calling &&
		kmodel_lease(&c->sim->check.model.keys, l->lease, KMODEL_NOW) == NULL) {
		struct keys_lease lease = {
			.id = l->lease, .ttl_ms = 1000 + sim_draw(r, 5000), .note = rt_slice_str("")
		};
		MAKE(body, keys_grant_request, { keys_load_space(0), lease });
		return WIRE_OP_PANDO_KEYS_GRANT;
	}
	if (l->held != 0 && sim_draw(r, 6) == 0) {
		MAKE(body, keys_lease_request, { keys_load_space(0), l->lease });
		return WIRE_OP_PANDO_KEYS_REVOKE;
	}
	if (!l->is_calling) { /* a holder too may ask again */
		contender_init(&l->call, keys_load_space(0), rt_slice_str(NAME), l->lease,
			rt_slice_str(""));
		l->call.watch_id = l->watch_id;
		l->is_calling = true;
	}
	if (l->call.phase == CONTENDER_WAITING)
		return 0;
	l->awaits = AWAITS_CALL;
	return contender_request(&l->call, body);
}

int32_t locker_request(struct sim_client *c, struct locker *l, struct rt_buf *body)
{
	check_still_held(c, l);
	if (l->is_calling && l->cleanup.len == 0 && !c->sim->plan.healed &&
		sim_draw(&c->sim->load, 5) == 0) {
		(void)contender_leave(&l->call, &l->cleanup);
		if (l->awaits == AWAITS_CALL)
			l->awaits = l->call.phase == CONTENDER_QUEUEING ? AWAITS_UNDO
									: AWAITS_OTHER;
		end_call(l);
	}
	if (l->awaits != AWAITS_NOTHING)
		return 0;
	int32_t op = draw_request(c, l, body);
	if (op != 0 && l->awaits == AWAITS_NOTHING)
		l->awaits = AWAITS_OTHER;
	return op;
}

void locker_take_answer(struct sim_client *c, struct locker *l, struct rt_reader answer)
{
	struct keys_header h = { 0 };
	bool is_ok = keys_header_decode(&answer, &h) == 0 && h.status == KEYS_STATUS_OK;
	bool is_for_call = l->awaits == AWAITS_CALL;
	if (l->awaits == AWAITS_UNDO && is_ok)
		(void)contender_undo(keys_load_space(0), &answer, &l->cleanup);
	l->awaits = AWAITS_NOTHING;
	if (!is_for_call)
		return;
	if (is_ok)
		contender_take_answer(&l->call, &answer);
	if (l->call.phase == CONTENDER_HOLDING) {
		if (!is_first(c->sim, l->call.created, h.revision))
			sim_fail(c->sim, "client %u gets the lock, but is not first in its queue",
				c->id);
		l->held = l->call.created;
	}
	if (!is_ok || l->call.phase > CONTENDER_WAITING)
		end_call(l);
}

void locker_take_notice(struct locker *l, int64_t id)
{
	if (l->is_calling && l->call.phase == CONTENDER_WAITING && id == l->call.watch_id)
		(void)contender_look_again(&l->call);
}

void locker_hung_up(struct locker *l)
{
	l->awaits = AWAITS_NOTHING;
	if (l->is_calling && !contender_look_again(&l->call))
		end_call(l);
}

void locker_check_progress(struct sim_client *c, const struct locker *l, int64_t revision)
{
	if (l->is_calling && l->call.phase == CONTENDER_WAITING &&
		is_first(c->sim, l->call.created, revision))
		sim_fail(c->sim, "client %u is first in the lock's queue, and is not woken", c->id);
}
