/* The model of a keyspace; see sim_keys_model.h. Revisions are zxids, since nobody raises the offset. */
#include "tests/sim/sim_keys_model.h"

#include "schema/runtime/rt_mem.h"
#include "tests/lib/c/make.h"
#include "tests/sim/sim_tree.h"

#define RESULT_BYTES (1u << 20)

/* Declares `name` and decodes a record into it. Simulated clients send only well-formed ones. */
#define DECODE(bytes, record, name)                                                                \
	struct record name;                                                                        \
	struct rt_reader name##_reader = rt_reader_of((bytes).p, (bytes).len);                     \
	if (record##_decode(&name##_reader, &(name)) != 0)                                         \
	UNREACHABLE("a request holds no " #record)

#define FOR_EACH(vector, record, name)                                                             \
	for (struct rt_reader name##s = rt_reader_of_vec(vector); name##s.p != NULL;               \
		name##s.p = NULL)                                                                  \
		for (struct record name;                                                           \
			rt_left(&name##s) > 0 && record##_decode(&name##s, &(name)) == 0;)

void kmodel_done(struct kmodel *m)
{
	rt_free(m->events);
	rt_free(m->keys);
	rt_free(m->leases);
	rt_free(m->compactions);
}

/* ---- the past ---- */

static int order(struct rt_slice a, struct rt_slice b)
{
	for (uint32_t i = 0; i < a.len && i < b.len; i++)
		if (a.p[i] != b.p[i])
			return a.p[i] < b.p[i] ? -1 : 1;
	return (a.len > b.len) - (a.len < b.len);
}

bool kmodel_covers(struct keys_span span, struct rt_slice key)
{
	if (span.end.len == 0)
		return order(key, span.key) == 0;
	bool endless = span.end.len == 1 && span.end.p[0] == 0;
	return order(key, span.key) >= 0 && (endless || order(key, span.end) < 0);
}

size_t kmodel_first_event(const struct kmodel *m, int64_t revision)
{
	size_t i = m->event_count;
	while (i > 0 && m->events[i - 1].pair.mod_revision >= revision)
		i--;
	return i;
}

int64_t kmodel_revision(const struct kmodel *m, int64_t zxid)
{
	size_t count = zxid == KMODEL_NOW ? m->event_count : kmodel_first_event(m, zxid + 1);
	return count > 0 ? m->events[count - 1].pair.mod_revision : 1;
}

int64_t kmodel_compacted(const struct kmodel *m, int64_t zxid)
{
	size_t count = m->compaction_count;
	while (count > 0 && m->compactions[count - 1].zxid > zxid)
		count--;
	return count > 0 ? m->compactions[count - 1].revision : 0;
}

/* The pair that the events up to number `at` of one key have left at that revision. */
static const struct keys_pair *pair_at(const struct kmodel *m, size_t at, int64_t revision)
{
	while (at > 0 && m->events[at - 1].pair.mod_revision > revision)
		at = m->events[at - 1].before;
	return at > 0 && !m->events[at - 1].deleted ? &m->events[at - 1].pair : NULL;
}

const struct keys_pair *kmodel_previous(const struct kmodel *m, const struct kmodel_event *event)
{
	return pair_at(m, event->before, KMODEL_NOW);
}

const struct keys_pair *kmodel_get(const struct kmodel *m, struct rt_slice key, int64_t revision)
{
	for (size_t i = 0; i < m->key_count; i++)
		if (order(m->keys[i].name, key) == 0)
			return pair_at(m, m->keys[i].latest, revision);
	return NULL;
}

/* The pair of key number i, if that lies in the span and existed then. */
static const struct keys_pair *select_pair(
	const struct kmodel *m, size_t i, struct keys_span span, int64_t revision)
{
	return kmodel_covers(span, m->keys[i].name) ? pair_at(m, m->keys[i].latest, revision)
						    : NULL;
}

struct kmodel_lease *kmodel_lease(const struct kmodel *m, int64_t id, int64_t zxid)
{
	for (size_t i = m->lease_count; i > 0; i--) {
		struct kmodel_lease *lease = &m->leases[i - 1];
		if (lease->granted.id == id && lease->granted_zxid <= zxid)
			return lease->ended_zxid == 0 || lease->ended_zxid > zxid ? lease : NULL;
	}
	return NULL;
}

bool kmodel_lease_lists(
	const struct kmodel *m, int64_t id, int64_t first, int64_t last, struct rt_vec keys)
{
	struct rt_reader listed = rt_reader_of_vec(keys);
	for (size_t i = 0; i < m->key_count; i++) {
		bool ever = false, always = true;
		/* Back from the last revision, through each event of the key since the first. */
		for (size_t at = m->keys[i].latest;; at = m->events[at - 1].before) {
			if (at > 0 && m->events[at - 1].pair.mod_revision > last)
				continue;
			const struct keys_pair *pair = pair_at(m, at, last);
			ever |= pair != NULL && pair->lease == id;
			always &= pair != NULL && pair->lease == id;
			if (at == 0 || m->events[at - 1].pair.mod_revision <= first)
				break;
		}
		struct rt_reader rest = listed;
		bool is_listed = rt_left(&rest) > 0 &&
				 rt_slice_eq(rt_get_slice(&rest), m->keys[i].name);
		if (is_listed ? !ever : always)
			return false;
		listed = is_listed ? rest : listed;
	}
	return rt_left(&listed) == 0;
}

static void add_event(struct kmodel *m, struct kmodel_event event)
{
	size_t i = 0;
	while (i < m->key_count && order(m->keys[i].name, event.pair.key) < 0)
		i++;
	if (i == m->key_count || order(m->keys[i].name, event.pair.key) != 0) {
		m->keys = rt_array_grow(m->keys, m->key_count, sizeof *m->keys);
		memmove(m->keys + i + 1, m->keys + i, (m->key_count++ - i) * sizeof *m->keys);
		m->keys[i] = (struct kmodel_key){ .name = event.pair.key };
	}
	event.before = m->keys[i].latest;
	m->events = rt_array_grow(m->events, m->event_count, sizeof *m->events);
	m->events[m->event_count++] = event;
	m->keys[i].latest = m->event_count;
}

static void delete_key(struct kmodel *m, struct rt_slice key, int64_t zxid)
{
	add_event(m, (struct kmodel_event){
			     .pair = { .key = key, .mod_revision = zxid }, .deleted = true });
}

/* ---- transactions ---- */

struct run {
	const struct kmodel *model;
	struct kmodel *writable; /* the same; NULL in a read */
	int64_t zxid;            /* of a write */
	int64_t before;          /* the revision at which it began, and that comparisons see */
	int64_t revision;        /* with its writes so far */
	int64_t compacted;
};

static bool pair_satisfies(const struct keys_pair *pair, const struct keys_compare *c)
{
	int64_t number = c->target == KEYS_TARGET_VERSION           ? pair->version
			 : c->target == KEYS_TARGET_CREATE_REVISION ? pair->create_revision
			 : c->target == KEYS_TARGET_MOD_REVISION    ? pair->mod_revision
								    : pair->lease;
	int sign = c->target == KEYS_TARGET_VALUE ? order(pair->value, c->value)
						  : (number > c->number) - (number < c->number);
	return c->relation == WIRE_COMPARE_RELATION_EQUAL     ? sign == 0
	       : c->relation == WIRE_COMPARE_RELATION_LESS    ? sign < 0
	       : c->relation == WIRE_COMPARE_RELATION_GREATER ? sign > 0
							      : sign != 0;
}

static bool holds(const struct run *run, const struct keys_compare *c)
{
	bool any = false;
	for (size_t i = 0; i < run->model->key_count; i++) {
		const struct keys_pair *pair = select_pair(run->model, i, c->span, run->before);
		if (pair != NULL && !pair_satisfies(pair, c))
			return false;
		any = any || pair != NULL;
	}
	return any ||
	       (c->target != KEYS_TARGET_VALUE && pair_satisfies(&(struct keys_pair){ 0 }, c));
}

static bool succeeds(const struct run *run, const struct keys_txn *txn)
{
	FOR_EACH (txn->compares, keys_compare, compare)
		if (!holds(run, &compare))
			return false;
	return true;
}

static enum keys_status check_put(const struct run *run, const struct keys_put *put)
{
	if ((put->flags & (KEYS_PUT_FLAG_KEEP_VALUE | KEYS_PUT_FLAG_SAME_LEASE)) != 0 &&
		kmodel_get(run->model, put->key, run->before) == NULL)
		return KEYS_STATUS_KEY_NOT_FOUND;
	if (put->lease != 0 && kmodel_lease(run->model, put->lease, KMODEL_NOW) == NULL)
		return KEYS_STATUS_LEASE_NOT_FOUND;
	return KEYS_STATUS_OK;
}

/* As in etcd, the branches that will run are checked before any of them does. */
static enum keys_status check_txn(const struct run *run, const struct keys_txn *txn)
{
	enum keys_status status = KEYS_STATUS_OK;
	FOR_EACH (succeeds(run, txn) ? txn->success : txn->failure, keys_op, op) {
		if (op.kind == KEYS_OP_KIND_PUT) {
			DECODE(op.body, keys_put, put);
			status = check_put(run, &put);
		} else if (op.kind == KEYS_OP_KIND_TXN) {
			DECODE(op.body, keys_txn, nested);
			status = check_txn(run, &nested);
		} else if (op.kind == KEYS_OP_KIND_RANGE) {
			DECODE(op.body, keys_range, range);
			if (range.revision > run->before)
				status = KEYS_STATUS_FUTURE_REVISION;
			else if (range.revision > 0 && range.revision < run->compacted)
				status = KEYS_STATUS_COMPACTED;
		}
		if (status != KEYS_STATUS_OK)
			return status;
	}
	return status;
}

static void list_add(struct make_list *list, struct keys_pair pair)
{
	MAKE(&list->bytes, keys_pair, pair);
	list->count++;
}

static void run_range(const struct run *run, const struct keys_range *q, struct rt_buf *out)
{
	const struct kmodel *m = run->model;
	struct keys_range_result result = { .revision = run->revision };
	struct make_list pairs;
	make_list_init(&pairs);
	for (size_t n = 0; n < m->key_count; n++) {
		size_t i = q->flags & KEYS_RANGE_FLAG_DESCENDING ? m->key_count - 1 - n : n;
		const struct keys_pair *found =
			select_pair(m, i, q->span, q->revision > 0 ? q->revision : run->revision);
		result.count += found != NULL;
		if (found == NULL || (q->flags & KEYS_RANGE_FLAG_COUNT_ONLY) != 0 ||
			found->mod_revision < q->min_mod_revision)
			continue;
		struct keys_pair pair = *found;
		if (q->flags & KEYS_RANGE_FLAG_KEYS_ONLY)
			pair.value = rt_slice_str("");
		result.more = q->limit > 0 && pairs.count == q->limit;
		if (!result.more)
			list_add(&pairs, pair);
	}
	result.pairs = make_vec(&pairs);
	MAKE(out, keys_range_result, result);
	rt_buf_done(&pairs.bytes);
}

static void run_put(struct run *run, const struct keys_put *q, struct rt_buf *out)
{
	const struct keys_pair *old = kmodel_get(run->model, q->key, KMODEL_NOW);
	struct kmodel_event event = { .pair = { .key = q->key,
					      .value = q->value,
					      .create_revision = run->zxid,
					      .mod_revision = run->zxid,
					      .version = 1,
					      .lease = q->lease },
		.kept_value = q->flags & KEYS_PUT_FLAG_KEEP_VALUE };
	struct make_list previous, none;
	make_list_init(&previous);
	make_list_init(&none);
	if (old != NULL) {
		event.pair.create_revision = old->create_revision;
		event.pair.version = old->version + 1;
		if (event.kept_value)
			event.pair.value = old->value;
		if (q->flags & KEYS_PUT_FLAG_SAME_LEASE)
			event.pair.lease = old->lease;
		if (q->flags & KEYS_PUT_FLAG_PREVIOUS)
			list_add(&previous, *old);
	}
	add_event(run->writable, event);
	run->revision = run->zxid;
	MAKE(out, keys_put_result, { run->revision, make_vec(&previous), make_vec(&none) });
	rt_buf_done(&previous.bytes);
}

static void run_delete(struct run *run, const struct keys_delete *q, struct rt_buf *out)
{
	int64_t deleted = 0;
	struct make_list previous;
	make_list_init(&previous);
	for (size_t i = 0; i < run->model->key_count; i++) {
		const struct keys_pair *pair = select_pair(run->model, i, q->span, KMODEL_NOW);
		if (pair == NULL)
			continue;
		if (q->previous)
			list_add(&previous, *pair);
		delete_key(run->writable, pair->key, run->zxid);
		run->revision = run->zxid;
		deleted++;
	}
	MAKE(out, keys_delete_result, { run->revision, deleted, make_vec(&previous) });
	rt_buf_done(&previous.bytes);
}

static void run_txn(struct run *run, const struct keys_txn *txn, struct rt_buf *out)
{
	bool succeeded = succeeds(run, txn);
	struct make_list results;
	struct rt_buf body;
	make_list_init(&results);
	rt_buf_init(&body, RESULT_BYTES);
	FOR_EACH (succeeded ? txn->success : txn->failure, keys_op, op) {
		rt_buf_clear(&body);
		if (op.kind == KEYS_OP_KIND_RANGE) {
			DECODE(op.body, keys_range, range);
			run_range(run, &range, &body);
		} else if (op.kind == KEYS_OP_KIND_PUT) {
			DECODE(op.body, keys_put, put);
			run_put(run, &put, &body);
		} else if (op.kind == KEYS_OP_KIND_DELETE) {
			DECODE(op.body, keys_delete, deletion);
			run_delete(run, &deletion, &body);
		} else {
			DECODE(op.body, keys_txn, nested);
			run_txn(run, &nested, &body);
		}
		MAKE(&results.bytes, keys_op_result,
			{ .kind = op.kind, .body = make_slice(&body) });
		results.count++;
	}
	MAKE(out, keys_txn_result, { succeeded, make_vec(&results) });
	rt_buf_done(&body);
	rt_buf_done(&results.bytes);
}

static enum keys_status transact(struct run run, const struct keys_txn *txn, struct rt_buf *result)
{
	run.revision = run.before;
	enum keys_status status = check_txn(&run, txn);
	if (status == KEYS_STATUS_OK)
		run_txn(&run, txn, result);
	return status;
}

enum keys_status kmodel_read(const struct kmodel *m, const struct keys_txn *txn, int64_t revision,
	int64_t compacted, struct rt_buf *result)
{
	return transact((struct run){ .model = m, .before = revision, .compacted = compacted }, txn,
		result);
}

/* ---- leases and compaction ---- */

static void put_lease_state(const struct kmodel_lease *lease, struct rt_buf *out)
{
	MAKE(out, keys_lease_state,
		{ lease->granted, lease->granted_zxid, lease->granted.ttl_ms,
			{ .p = (const uint8_t *)"" } });
}

static enum keys_status grant(
	struct kmodel *m, int64_t zxid, struct keys_lease lease, struct rt_buf *out)
{
	if (kmodel_lease(m, lease.id, KMODEL_NOW) != NULL)
		return KEYS_STATUS_LEASE_EXISTS;
	m->leases = rt_array_grow(m->leases, m->lease_count, sizeof *m->leases);
	m->leases[m->lease_count] = (struct kmodel_lease){
		.granted = lease, .granted_zxid = zxid, .renewed_zxid = zxid
	};
	put_lease_state(&m->leases[m->lease_count++], out);
	return KEYS_STATUS_OK;
}

static void end_lease(struct kmodel *m, struct kmodel_lease *lease, int64_t zxid)
{
	lease->ended_zxid = zxid;
	for (size_t i = 0; i < m->key_count; i++) {
		const struct keys_pair *pair = pair_at(m, m->keys[i].latest, KMODEL_NOW);
		if (pair != NULL && pair->lease == lease->granted.id)
			delete_key(m, pair->key, zxid);
	}
}

void kmodel_expire(struct kmodel *m, int64_t zxid, int64_t lease_id, int64_t renewed_zxid)
{
	struct kmodel_lease *lease = kmodel_lease(m, lease_id, KMODEL_NOW);
	if (lease != NULL && lease->renewed_zxid == renewed_zxid)
		end_lease(m, lease, zxid);
}

static enum keys_status renew_or_revoke(
	struct kmodel *m, int64_t zxid, int32_t op, int64_t id, struct rt_buf *out)
{
	struct kmodel_lease *lease = kmodel_lease(m, id, KMODEL_NOW);
	if (lease == NULL)
		return KEYS_STATUS_LEASE_NOT_FOUND;
	if (op == WIRE_OP_PANDO_KEYS_REVOKE) {
		end_lease(m, lease, zxid);
	} else {
		lease->renewed_zxid = zxid;
		put_lease_state(lease, out);
	}
	return KEYS_STATUS_OK;
}

static enum keys_status compact(struct kmodel *m, int64_t zxid, int64_t revision)
{
	if (revision <= kmodel_compacted(m, KMODEL_NOW))
		return KEYS_STATUS_COMPACTED;
	if (revision > kmodel_revision(m, KMODEL_NOW))
		return KEYS_STATUS_FUTURE_REVISION;
	m->compactions = rt_array_grow(m->compactions, m->compaction_count, sizeof *m->compactions);
	m->compactions[m->compaction_count++] = (struct kmodel_compaction){ zxid, revision };
	return KEYS_STATUS_OK;
}

/* ---- entries ---- */

bool kmodel_is_write(int32_t op)
{
	return op >= WIRE_OP_PANDO_KEYS_WRITE && op <= WIRE_OP_PANDO_KEYS_RENEW;
}

static enum keys_status run_write(
	struct kmodel *m, int64_t zxid, int32_t op, struct rt_slice request, struct rt_buf *out)
{
	if (op == WIRE_OP_PANDO_KEYS_WRITE) {
		DECODE(request, keys_txn_request, q);
		struct run run = { .model = m,
			.writable = m,
			.zxid = zxid,
			.before = kmodel_revision(m, KMODEL_NOW) };
		return transact(run, &q.txn, out);
	}
	if (op == WIRE_OP_PANDO_KEYS_COMPACT) {
		DECODE(request, keys_compact_request, q);
		return compact(m, zxid, q.revision);
	}
	if (op == WIRE_OP_PANDO_KEYS_GRANT) {
		DECODE(request, keys_grant_request, q);
		return grant(m, zxid, q.lease, out);
	}
	DECODE(request, keys_lease_request, q);
	return renew_or_revoke(m, zxid, op, q.id, out);
}

void kmodel_write(
	struct kmodel *m, int64_t zxid, int32_t op, struct rt_slice request, struct rt_buf *reply)
{
	struct rt_buf answer;
	rt_buf_init(&answer, RESULT_BYTES);
	enum keys_status status = run_write(m, zxid, op, request, &answer);
	m->exists = m->exists || status == KEYS_STATUS_OK;
	MAKE(reply, keys_header,
		{ (uint8_t)status, kmodel_revision(m, KMODEL_NOW),
			kmodel_compacted(m, KMODEL_NOW) });
	rt_buf_slice(reply, make_slice(&answer));
	rt_buf_done(&answer);
}
