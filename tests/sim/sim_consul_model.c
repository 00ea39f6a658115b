/* Consul's keys and sessions after each entry. Consul leaves open when exactly a session expires or a lock delay ends,
 * so this model does not predict either: it sees what the first member to apply an entry has done, and checks whether
 * that was allowed. The invariants are those of sim_consul.h. */
#include <stdio.h>
#include <stdlib.h>

#include "schema/disk_gen.h"
#include "schema/errors_gen.h"
#include "schema/runtime/rt_mem.h"
#include "tests/sim/sim_consul.h"
#include "tests/sim/sim_keys.h"

#define ROUNDING_MS 10 /* each leader and each step of a clock may round by a millisecond */
#define SESSIONS_PATH SIM_KEYS_ROOT "/%leases/"

const char *const consul_keys[CONSUL_KEYS] = { "job/lock", "svc/a/lock", "svc/a/x", "svc/c/d/y",
	"svc0", "top" };

/* An entry, as it is worked out. */
struct step {
	struct sim *sim;
	struct consul_model *model;
	int64_t zxid;
	struct consul_state state;
	struct consul_changes due;
};

static void add_state(struct consul_model *m, const struct consul_state *state)
{
	m->states = rt_array_grow(m->states, m->state_count, sizeof *m->states);
	m->states[m->state_count++] = *state;
}

struct consul_model *consul_model_new(const struct sim *sim)
{
	if (!consul_is_on(sim))
		return NULL;
	struct consul_model *m = rt_calloc(1, sizeof *m);
	add_state(m, &(struct consul_state){ .revision = 1 });
	return m;
}

void consul_model_free(struct consul_model *m)
{
	if (m == NULL)
		return;
	rt_free(m->states);
	rt_free(m->sessions);
	rt_free(m->outcomes);
	rt_free(m);
}

int64_t consul_new_session_id(struct consul_model *m)
{
	m->sessions = rt_array_grow(m->sessions, m->session_count, sizeof *m->sessions);
	m->sessions[m->session_count++] = (struct consul_session){ .renewed_zxid = 0 };
	return (int64_t)m->session_count;
}

const struct consul_state *consul_state_at(const struct consul_model *m, int64_t zxid)
{
	size_t i = m->state_count - 1;
	while (i > 0 && m->states[i].revision > zxid)
		i--;
	return &m->states[i];
}

const struct consul_outcome *consul_outcome_of(const struct consul_model *m, int64_t zxid)
{
	for (size_t i = m->outcome_count; i > 0 && m->outcomes[i - 1].zxid >= zxid; i--)
		if (m->outcomes[i - 1].zxid == zxid)
			return &m->outcomes[i - 1];
	return NULL;
}

/* Simulated clients send only well-formed requests. */
static void decoded(int rc) { ASSERT(rc == 0); }

/* Whether less than so much true time lies between an earlier entry and this one, even by the fastest clock. */
static bool is_too_soon(const struct step *s, int64_t since_zxid, int64_t ms, long long *ret_age_ms)
{
	const struct check_entry *entries = s->sim->check.entries;
	*ret_age_ms = (entries[s->zxid].made_us - entries[since_zxid].made_us) / MS;
	return *ret_age_ms < ms - check_clocks_ms((int32_t)ms) - ROUNDING_MS;
}

/* ---- keys ---- */

static uint32_t key_number(struct rt_slice key)
{
	uint32_t k = 0;
	while (k < CONSUL_KEYS && !rt_slice_is(key, consul_keys[k]))
		k++;
	return k;
}

/* A write that would change nothing leaves ModifyIndex alone. */
static void store(struct step *s, uint32_t k, struct keys_pair pair)
{
	const struct keys_pair *old = &s->state.pairs[k];
	if (old->version > 0 && rt_slice_eq(pair.value, old->value) && pair.lease == old->lease &&
		pair.user_flags == old->user_flags && pair.lock_index == old->lock_index)
		return;
	pair.create_revision = old->version > 0 ? old->create_revision : s->zxid;
	pair.mod_revision = s->zxid;
	pair.version = old->version + 1;
	s->state.pairs[k] = pair;
	s->state.revision = s->state.changed[k] = s->zxid;
	s->due.puts |= 1U << k;
}

static void delete_key(struct step *s, uint32_t k)
{
	if (s->state.pairs[k].version == 0)
		return;
	s->state.pairs[k] = (struct keys_pair){ .version = 0 };
	s->state.revision = s->state.changed[k] = s->zxid;
	s->due.deletes |= 1U << k;
}

/* ---- sessions ---- */

static struct consul_session *live_session(const struct consul_model *m, int64_t id)
{
	ASSERT(id >= 1 && id <= (int64_t)m->session_count);
	return m->sessions[id - 1].renewed_zxid != 0 ? &m->sessions[id - 1] : NULL;
}

static void end_session(struct step *s, struct consul_session *session)
{
	const struct keys_lease *granted = &session->granted;
	session->renewed_zxid = 0;
	session->ended_zxid = s->zxid;
	s->due.ended = granted->id;
	for (uint32_t k = 0; k < CONSUL_LOCKS; k++) {
		struct keys_pair pair = s->state.pairs[k];
		if (pair.lease != granted->id)
			continue;
		pair.lease = 0;
		if (granted->releases)
			store(s, k, pair);
		else
			delete_key(s, k);
		if (granted->lock_delay_ms > 0) {
			s->model->locks[k].lost_zxid = s->zxid;
			s->model->locks[k].delay_ms = granted->lock_delay_ms;
		}
	}
}

/* C2 */
static void expire(struct step *s, int64_t id)
{
	struct consul_session *session = live_session(s->model, id);
	long long age_ms;
	if (session == NULL || session->granted.ttl_ms == 0)
		sim_fail(s->sim, "entry %lld expires Consul's session %lld, which cannot expire",
			(long long)s->zxid, (long long)id);
	if (is_too_soon(s, session->renewed_zxid, session->granted.ttl_ms, &age_ms))
		sim_fail(s->sim,
			"entry %lld expires Consul's session %lld after %lld ms of its TTL of %lld",
			(long long)s->zxid, (long long)id, age_ms,
			(long long)session->granted.ttl_ms);
	keys_check_expiry(s->sim, &session->granted, &session->promise, s->zxid);
	s->sim->check.leases_expired++;
	end_session(s, session);
}

static enum keys_status run_session_request(struct step *s, int32_t op, struct rt_reader *r)
{
	if (op == WIRE_OP_PANDO_KEYS_GRANT) {
		struct keys_grant_request q;
		decoded(keys_grant_request_decode(r, &q));
		s->model->sessions[q.lease.id - 1] =
			(struct consul_session){ .granted = q.lease, .renewed_zxid = s->zxid };
		s->model->exists = true;
		return KEYS_STATUS_OK;
	}
	struct keys_lease_request q;
	decoded(keys_lease_request_decode(r, &q));
	struct consul_session *session = live_session(s->model, q.id);
	if (session == NULL)
		return KEYS_STATUS_LEASE_NOT_FOUND;
	if (op == WIRE_OP_PANDO_KEYS_RENEW)
		session->renewed_zxid = s->zxid;
	else
		end_session(s, session);
	return KEYS_STATUS_OK;
}

/* ---- locks ---- */

/* C3. A delay may last longer than in true time: the log's time stands still without a leader, and once the servers
 * have had to forget steps of the clocks, they err on the long side. */
static bool may_be_delayed(const struct step *s, const struct consul_lock *lock)
{
	const struct model *log = &s->sim->check.model;
	if (lock->lost_zxid == 0)
		return false;
	int64_t age_ms = model_entry(log, s->zxid)->elapsed_ms -
			 model_entry(log, lock->lost_zxid)->elapsed_ms;
	return age_ms < lock->delay_ms + ROUNDING_MS || s->model->clock_steps > DISK_CLOCK_EPOCHS;
}

/* C3 */
static void note_new_holder(struct step *s, uint32_t k)
{
	struct consul_lock *lock = &s->model->locks[k];
	long long age_ms;
	if (lock->lost_zxid != 0 && is_too_soon(s, lock->lost_zxid, lock->delay_ms, &age_ms))
		sim_fail(s->sim, "entry %lld acquires %s after %lld ms of its lock delay of %lld",
			(long long)s->zxid, consul_keys[k], age_ms, (long long)lock->delay_ms);
	lock->acquired_zxid = s->zxid;
	s->sim->check.consul_locks++;
}

/* These return the failures that the reply may name, as in consul_outcome. */
static uint32_t acquire(struct step *s, uint32_t k, struct keys_pair pair)
{
	const struct keys_pair *old = &s->state.pairs[k];
	uint32_t delayed = may_be_delayed(s, &s->model->locks[k]) ? 1U << KEYS_FAILURE_DELAYED : 0;
	if (live_session(s->model, pair.lease) == NULL)
		return delayed | 1U << KEYS_FAILURE_NO_LEASE;
	if (old->lease != 0 && old->lease != pair.lease)
		return delayed | 1U << KEYS_FAILURE_HELD;
	if (delayed != 0 && (s->model->seen.puts >> k & 1) == 0) {
		s->sim->check.consul_delayed += old->lease == 0;
		return delayed | (old->lease != 0 ? 1U << KEYS_FAILURE_NONE : 0);
	}
	pair.lock_index = old->lock_index;
	if (old->lease == 0) {
		note_new_holder(s, k);
		pair.lock_index++;
	}
	store(s, k, pair);
	return 1U << KEYS_FAILURE_NONE;
}

static uint32_t run_put(struct step *s, const struct keys_put *q, bool may_grow)
{
	uint32_t k = key_number(q->key);
	const struct keys_pair *old = &s->state.pairs[k];
	struct keys_pair pair = {
		.key = q->key, .value = q->value, .lease = q->lease, .user_flags = q->user_flags
	};
	if (q->flags & KEYS_PUT_FLAG_ACQUIRE)
		return acquire(s, k, pair);
	if (q->flags & KEYS_PUT_FLAG_RELEASE) {
		if (old->lease != q->lease)
			return 1U << KEYS_FAILURE_NOT_HELD;
		if (!may_grow && q->value.len > old->value.len)
			return 0; /* only an error will do */
		pair.lease = 0;
		pair.lock_index = old->lock_index;
	} else {
		pair.lease = old->lease; /* locks are advisory */
	}
	store(s, k, pair);
	return 1U << KEYS_FAILURE_NONE;
}

/* One put or one deletion of one key, perhaps with cas. */
static uint32_t run_write(struct step *s, struct rt_reader *r)
{
	struct keys_txn_request q;
	struct keys_op op;
	decoded(keys_txn_request_decode(r, &q));
	struct rt_reader ops = rt_reader_of_vec(q.txn.success);
	decoded(keys_op_decode(&ops, &op));
	if (op.guards.count > 0) {
		struct rt_reader guards = rt_reader_of_vec(op.guards);
		struct keys_compare cas;
		decoded(keys_compare_decode(&guards, &cas));
		if (s->state.pairs[key_number(cas.span.key)].mod_revision != cas.number)
			return 1U << KEYS_FAILURE_GUARD;
	}
	struct rt_reader body = rt_reader_of(op.body.p, op.body.len);
	if (op.kind == KEYS_OP_KIND_PUT) {
		struct keys_put put;
		decoded(keys_put_decode(&body, &put));
		return run_put(s, &put, !model_entry(&s->sim->check.model, s->zxid)->must_not_grow);
	}
	struct keys_delete deletion;
	decoded(keys_delete_decode(&body, &deletion));
	delete_key(s, key_number(deletion.span.key));
	return 1U << KEYS_FAILURE_NONE;
}

/* ---- entries ---- */

void consul_check_change(struct sim *sim, const struct change *ch)
{
	struct consul_changes *seen = &sim->check.consul->seen;
	char path[MTREE_PATH_BYTES];
	(void)snprintf(
		path, sizeof path, "%.*s", (int)ch->node.path.len, (const char *)ch->node.path.p);
	if (ch->kind == CHANGE_DELETED && strncmp(path, SESSIONS_PATH, strlen(SESSIONS_PATH)) == 0)
		seen->ended = strtoll(path + strlen(SESSIONS_PATH), NULL, 16);
	for (uint32_t k = 0; k < CONSUL_KEYS; k++) {
		(void)snprintf(path, sizeof path, SIM_KEYS_ROOT "/%s=", consul_keys[k]);
		if (rt_slice_is(ch->node.path, path))
			*(ch->kind == CHANGE_DELETED ? &seen->deletes : &seen->puts) |= 1U << k;
	}
}

static void run_request(struct step *s, const struct model_entry *e)
{
	struct consul_model *m = s->model;
	struct rt_reader r = rt_reader_of(e->request.p, e->request.len);
	struct consul_outcome outcome = { .zxid = s->zxid };
	if (e->op == WIRE_OP_PANDO_KEYS_WRITE)
		outcome.failures = run_write(s, &r);
	else
		outcome.status = run_session_request(s, e->op, &r);
	m->outcomes = rt_array_grow(m->outcomes, m->outcome_count, sizeof *m->outcomes);
	m->outcomes[m->outcome_count++] = outcome;
}

static const char *verb_for(const struct consul_changes *changes, uint32_t k)
{
	return changes->puts >> k & 1 ? "writes" : changes->deletes >> k & 1 ? "deletes" : "keeps";
}

/* C4 */
static void compare_changes(const struct step *s, const struct consul_changes *seen)
{
	if (seen->ended != s->due.ended)
		sim_fail(s->sim, "entry %lld ends Consul's session %lld, but in the model %lld",
			(long long)s->zxid, (long long)seen->ended, (long long)s->due.ended);
	for (uint32_t k = 0; k < CONSUL_KEYS; k++)
		if (((seen->puts ^ s->due.puts) | (seen->deletes ^ s->due.deletes)) >> k & 1)
			sim_fail(s->sim, "entry %lld %s Consul's key %s, but the model %s it",
				(long long)s->zxid, verb_for(seen, k), consul_keys[k],
				verb_for(&s->due, k));
}

void consul_check_entry(struct sim *sim, int64_t zxid)
{
	struct consul_model *m = sim->check.consul;
	const struct model_entry *e = model_entry(&sim->check.model, zxid);
	struct rt_reader r = rt_reader_of(e->payload, DISK_ENTRY_HEADER_BYTES);
	struct disk_entry_header h = { 0 };
	decoded(disk_entry_header_decode(&r, &h));
	m->clock_steps += (h.flags & DISK_ENTRY_FLAG_CLOCK_STEP) != 0;

	struct step s = {
		.sim = sim, .model = m, .zxid = zxid, .state = *consul_state_at(m, zxid)
	};
	if (h.kind == DISK_ENTRY_KIND_LEASE_EXPIRE && m->seen.ended != 0)
		expire(&s, m->seen.ended);
	else if (kmodel_is_write(e->op) && e->has_reply && e->err == ZK_OK)
		run_request(&s, e);
	compare_changes(&s, &m->seen);
	m->seen = (struct consul_changes){ .ended = 0 };
	if ((s.due.puts | s.due.deletes) != 0)
		add_state(m, &s.state);
}
