/* Random histories of a keyspace, against a model that has an array of keys and nothing else. Every answer must equal
 * the model's byte for byte, the feed must tell exactly what changed, and a state that is loaded from its rows now and
 * then must agree with one that never is. */
#include <stdcountof.h>

#include "tests/unit/unit.h"

#include "schema/runtime/rt_rand.h"
#include "tests/lib/c/keyspace_rig.h"

#define KEY(text) { (const uint8_t *)(text), sizeof(text) - 1 }
#define LEASES 4 /* ids 1 to 3; 0 is none */
#define STEPS 500
#define OPS_MAX 4

/* In byte order. They and their neighbours meet at every rule of the mapping to paths. */
static const struct rt_slice keys[] = { KEY("\0"), KEY("%"), KEY("."), KEY("./a"), KEY("/"),
	KEY("/../a"), KEY("//"), KEY("//a"), KEY("/a"), KEY("/a\0"), KEY("/a-"), KEY("/a/"),
	KEY("/a/b"), KEY("/a/b/c"), KEY("/a/b/c/d"), KEY("/a/b0"), KEY("/a/c"), KEY("/a0"),
	KEY("/a="), KEY("/a=/b"), KEY("/b/a"), KEY("/~/a"), KEY("0"), KEY("a"), KEY("a/"),
	KEY("a/b"), KEY("a/b/c"), KEY("a0"), KEY("~/a"), KEY("\xff/\xc3\xa9") };
#define KEYS countof(keys)
static const char *const values[] = { "", "a", "ab", "b", "z" };

struct model {
	int64_t revision;
	struct keys_pair pairs[KEYS]; /* version 0: missing */
	int64_t changed[KEYS];        /* the revision of the last put or delete */
	int64_t delayed_until_ms[KEYS];
	struct keys_lease leases[LEASES]; /* id 0: missing */
	int64_t renewed[LEASES];
};

static struct keyspace_rig rig;
static struct model model;
static struct rt_rand rnd;
static int64_t last_changes[KEYS][KEYS + 1];
static uint32_t statuses_seen, failures_seen;

static uint32_t pick(uint32_t n) { return (uint32_t)rt_rand_below(&rnd, n); }
static bool is_consul(void) { return rig.space.dialect == KEYS_DIALECT_CONSUL; }

/* --- the model */

static int order(struct rt_slice a, struct rt_slice b)
{
	for (uint32_t i = 0; i < a.len && i < b.len; i++)
		if (a.p[i] != b.p[i])
			return a.p[i] - b.p[i];
	return (int)a.len - (int)b.len;
}

static bool covers(struct keys_span span, struct rt_slice key)
{
	if (span.end.len == 0)
		return order(key, span.key) == 0;
	return order(key, span.key) >= 0 &&
	       (order(span.end, keys[0]) == 0 || order(key, span.end) < 0);
}

static size_t index_of(struct rt_slice key)
{
	size_t i = 0;
	while (i < KEYS && order(keys[i], key) != 0)
		i++;
	ck_assert(i < KEYS);
	return i;
}

static bool is_in(const struct model *m, size_t i, struct keys_span span)
{
	return m->pairs[i].version != 0 && covers(span, keys[i]);
}

static int64_t number_of(const struct keys_pair *p, uint8_t target)
{
	const int64_t numbers[] = { 0, p->version, p->create_revision, p->mod_revision, 0,
		p->lease };
	return numbers[target];
}

static bool holds_for(const struct keys_compare *q, const struct keys_pair *p)
{
	int64_t sign = q->target == KEYS_TARGET_VALUE ? order(p->value, q->value)
						      : number_of(p, q->target) - q->number;
	return q->relation & (sign < 0 ? 1 : sign == 0 ? 2 : 4);
}

static bool all_hold(const struct model *m, struct rt_vec compares)
{
	struct rt_reader r = rt_reader_of_vec(compares);
	bool hold = true;
	for (struct keys_compare q; rt_left(&r) > 0 && keys_compare_decode(&r, &q) == 0;) {
		bool is_empty = true;
		for (size_t i = 0; i < KEYS; i++) {
			is_empty &= !is_in(m, i, q.span);
			hold &= !is_in(m, i, q.span) || holds_for(&q, &m->pairs[i]);
		}
		if (is_empty)
			hold &= q.target != KEYS_TARGET_VALUE &&
				holds_for(&q, &(struct keys_pair){ 0 });
	}
	return hold;
}

/* All changes are made before their entry is applied. */
static void model_store(struct model *m, size_t i, struct keys_pair pair)
{
	m->changed[i] = m->revision = rig.zxid + 1;
	pair.key = keys[i];
	for (size_t v = 0; v < countof(values); v++) /* its request will be freed */
		pair.value = rt_slice_is(pair.value, values[v]) ? rt_slice_str(values[v])
								: pair.value;
	pair.mod_revision = m->revision;
	pair.version = m->pairs[i].version + 1;
	pair.create_revision = pair.version == 1 ? m->revision : m->pairs[i].create_revision;
	m->pairs[i] = pair;
}

static void model_erase(struct model *m, size_t i)
{
	m->changed[i] = m->revision = rig.zxid + 1;
	m->pairs[i] = (struct keys_pair){ 0 };
}

/* Appends a vector of them. */
static void put_pairs(struct rt_buf *out, const struct keys_pair *pairs, size_t count)
{
	rt_store32(rt_buf_grow(out, 4), (uint32_t)count);
	for (size_t i = 0; i < count; i++)
		MAKE(out, keys_pair, pairs[i]);
}

static bool goes_before(
	const struct keys_range *q, const struct keys_pair *a, const struct keys_pair *b)
{
	int64_t sign = q->sort == KEYS_TARGET_KEY ? order(a->key, b->key)
		       : q->sort == KEYS_TARGET_VALUE
			       ? order(a->value, b->value)
			       : number_of(a, q->sort) - number_of(b, q->sort);
	return q->flags & KEYS_RANGE_FLAG_DESCENDING ? sign > 0 : sign < 0;
}

static void model_range(const struct model *m, const struct keys_range *q, struct rt_buf *out)
{
	struct keys_pair found[KEYS];
	size_t count = 0, all = 0;
	for (size_t i = 0; i < KEYS; i++) {
		const struct keys_pair *p = &m->pairs[i];
		all += is_in(m, i, q->span);
		if (!is_in(m, i, q->span) || (q->flags & KEYS_RANGE_FLAG_COUNT_ONLY) ||
			p->mod_revision < q->min_mod_revision ||
			p->create_revision < q->min_create_revision ||
			(q->max_mod_revision != 0 && p->mod_revision > q->max_mod_revision) ||
			(q->max_create_revision != 0 &&
				p->create_revision > q->max_create_revision))
			continue;
		size_t at = count++;
		for (; at > 0 && goes_before(q, p, &found[at - 1]); at--)
			found[at] = found[at - 1];
		found[at] = *p;
	}
	bool more = q->limit > 0 && count > (size_t)q->limit;
	for (size_t i = 0; i < count && (q->flags & KEYS_RANGE_FLAG_KEYS_ONLY); i++)
		found[i].value.len = 0;
	MAKE(out, keys_range_result,
		{ .revision = m->revision, .count = (int64_t)all, .more = more });
	out->len -= 4;
	put_pairs(out, found, more ? (size_t)q->limit : count);
}

static void model_delete(struct model *m, const struct keys_delete *q, struct rt_buf *out)
{
	struct keys_pair found[KEYS];
	size_t count = 0;
	for (size_t i = 0; i < KEYS; i++) {
		if (!is_in(m, i, q->span))
			continue;
		found[count++] = m->pairs[i];
		model_erase(m, i);
	}
	MAKE(out, keys_delete_result, { .revision = m->revision, .deleted = (int64_t)count });
	out->len -= 4;
	put_pairs(out, found, q->previous ? count : 0);
}

struct run {
	struct model *now;
	const struct model *before;
	bool is_lone_op;
	bool has_failed;
	uint8_t status;
};

static void etcd_put(struct run *t, const struct keys_put *q, size_t i)
{
	const struct keys_pair *old = &t->now->pairs[i];
	bool same_lease = q->flags & KEYS_PUT_FLAG_SAME_LEASE,
	     keeps = q->flags & KEYS_PUT_FLAG_KEEP_VALUE;
	bool no_key = (same_lease || keeps) && old->version == 0;
	bool no_lease = !same_lease && t->now->leases[q->lease].id != q->lease;
	if (no_key || no_lease)
		t->status = no_key && !(no_lease && t->is_lone_op) ? KEYS_STATUS_KEY_NOT_FOUND
								   : KEYS_STATUS_LEASE_NOT_FOUND;
	else
		model_store(t->now, i,
			(struct keys_pair){ .value = keeps ? old->value : q->value,
				.lease = same_lease ? old->lease : q->lease });
}

static uint8_t consul_put(struct model *m, const struct keys_put *q, size_t i)
{
	const struct keys_pair *old = &m->pairs[i];
	struct keys_pair pair = {
		.value = q->value, .lease = old->lease, .user_flags = q->user_flags
	};
	if (q->flags & KEYS_PUT_FLAG_ACQUIRE) {
		if (rig.time_ms < m->delayed_until_ms[i])
			return KEYS_FAILURE_DELAYED;
		if (m->leases[q->lease].id == 0)
			return KEYS_FAILURE_NO_LEASE;
		if (old->lease != 0 && old->lease != q->lease)
			return KEYS_FAILURE_HELD;
		pair.lock_index = old->lock_index + (old->lease != q->lease);
		pair.lease = q->lease;
	} else if (q->flags & KEYS_PUT_FLAG_RELEASE) {
		if (old->lease == 0 || old->lease != q->lease)
			return KEYS_FAILURE_NOT_HELD;
		pair.lock_index = old->lock_index;
		pair.lease = 0;
	}
	if (old->version == 0 || order(pair.value, old->value) != 0 || pair.lease != old->lease ||
		pair.user_flags != old->user_flags || pair.lock_index != old->lock_index)
		model_store(m, i, pair);
	return KEYS_FAILURE_NONE;
}

static uint8_t model_put(struct run *t, const struct keys_put *q, struct rt_buf *out)
{
	size_t i = index_of(q->key);
	struct keys_pair old = t->now->pairs[i];
	uint8_t failure = is_consul() ? consul_put(t->now, q, i) : KEYS_FAILURE_NONE;
	if (!is_consul())
		etcd_put(t, q, i);
	if (failure != KEYS_FAILURE_NONE)
		return failure;
	struct keys_pair current = t->now->pairs[i];
	current.value = rt_slice_str("");
	rt_store64(rt_buf_grow(out, 8), (uint64_t)t->now->revision);
	put_pairs(out, &old, old.version != 0 && (q->flags & KEYS_PUT_FLAG_PREVIOUS));
	put_pairs(out, &current, is_consul());
	return KEYS_FAILURE_NONE;
}

struct any_op {
	struct keys_op op;
	struct keys_range range;
	struct keys_put put;
	struct keys_delete delete;
	struct keys_txn txn;
};

static bool next_op(struct rt_reader *r, struct any_op *ret)
{
	if (rt_left(r) == 0)
		return false;
	*ret = (struct any_op){ 0 };
	ck_assert_int_eq(keys_op_decode(r, &ret->op), 0);
	struct rt_reader body = rt_reader_of(ret->op.body.p, ret->op.body.len);
	int rc = ret->op.kind == KEYS_OP_KIND_RANGE    ? keys_range_decode(&body, &ret->range)
		 : ret->op.kind == KEYS_OP_KIND_PUT    ? keys_put_decode(&body, &ret->put)
		 : ret->op.kind == KEYS_OP_KIND_DELETE ? keys_delete_decode(&body, &ret->delete)
		 : ret->op.kind == KEYS_OP_KIND_TXN    ? keys_txn_decode(&body, &ret->txn)
						       : 0;
	return rc == 0;
}

static void model_txn(struct run *t, const struct keys_txn *q, struct rt_buf *out)
{
	bool succeeds = all_hold(t->before, q->compares);
	struct rt_vec ops = succeeds ? q->success : q->failure;
	struct rt_reader r = rt_reader_of_vec(ops);
	rt_buf_char(out, (char)succeeds);
	rt_store32(rt_buf_grow(out, 4), (uint32_t)ops.count);
	for (struct any_op o; t->status == KEYS_STATUS_OK && next_op(&r, &o);) {
		struct rt_buf body;
		uint8_t failure = KEYS_FAILURE_NONE;
		rt_buf_init(&body, SIZE_MAX);
		t->is_lone_op &= o.op.kind == KEYS_OP_KIND_PUT;
		if (!all_hold(t->now, o.op.guards))
			failure = KEYS_FAILURE_GUARD;
		else if (o.op.kind == KEYS_OP_KIND_RANGE)
			model_range(t->now, &o.range, &body);
		else if (o.op.kind == KEYS_OP_KIND_PUT)
			failure = model_put(t, &o.put, &body);
		else if (o.op.kind == KEYS_OP_KIND_DELETE)
			model_delete(t->now, &o.delete, &body);
		else if (o.op.kind == KEYS_OP_KIND_TXN)
			model_txn(t, &o.txn, &body);
		t->has_failed |= failure != KEYS_FAILURE_NONE;
		failures_seen |= 1u << failure;
		MAKE(out, keys_op_result, { o.op.kind, failure, make_slice(&body) });
		rt_buf_done(&body);
	}
}

/* etcd's rule, level by level with sets, as it has it. */
struct writes {
	bool puts[KEYS], deletes[KEYS];
};

static bool has_duplicate(struct rt_vec ops, struct writes *w)
{
	bool found = false;
	struct any_op o;
	struct rt_reader r = rt_reader_of_vec(ops);
	*w = (struct writes){ 0 };
	while (next_op(&r, &o))
		for (size_t i = 0; i < KEYS && o.op.kind == KEYS_OP_KIND_DELETE; i++)
			w->deletes[i] |= order(o.delete.span.end, keys[0]) != 0 &&
					 covers(o.delete.span, keys[i]);
	for (r = rt_reader_of_vec(ops); next_op(&r, &o);) {
		struct writes then, otherwise;
		found |= o.op.kind == KEYS_OP_KIND_TXN && has_duplicate(o.txn.success, &then);
		found |= o.op.kind == KEYS_OP_KIND_TXN && has_duplicate(o.txn.failure, &otherwise);
		for (size_t i = 0; i < KEYS && o.op.kind == KEYS_OP_KIND_TXN; i++) {
			bool puts = then.puts[i] || otherwise.puts[i];
			found |= puts && (w->puts[i] || w->deletes[i]);
			w->puts[i] |= puts;
			w->deletes[i] |= then.deletes[i] || otherwise.deletes[i];
		}
	}
	for (r = rt_reader_of_vec(ops); next_op(&r, &o);) {
		if (o.op.kind != KEYS_OP_KIND_PUT)
			continue;
		size_t i = index_of(o.put.key);
		found |= w->puts[i] || w->deletes[i];
		w->puts[i] = true;
	}
	return found;
}

static void model_end_lease(int64_t id)
{
	struct keys_lease lease = model.leases[id];
	for (size_t i = 0; i < KEYS; i++) {
		struct keys_pair pair = model.pairs[i];
		if (pair.lease != id)
			continue;
		pair.lease = 0;
		model.delayed_until_ms[i] = rig.time_ms + lease.lock_delay_ms;
		if (lease.releases)
			model_store(&model, i, pair);
		else
			model_erase(&model, i);
	}
	model.leases[id].id = 0;
}

/* --- requests. Each draw is a statement of its own, since compilers order those of one expression differently. */

static struct keys_span any_span(void)
{
	struct keys_span span = { .key = keys[pick(KEYS)] };
	if (pick(2) == 0)
		span.end = keys[pick(4) == 0 ? 0 : pick(KEYS)];
	return span;
}

static int64_t any_revision(void)
{
	const struct keys_pair *p = &model.pairs[pick(KEYS)];
	return pick(2) == 0 ? p->mod_revision : p->create_revision;
}

static struct rt_vec any_compares(uint32_t count)
{
	struct keys_compare v[OPS_MAX];
	for (uint32_t i = 0; i < count; i++) {
		v[i].span = any_span();
		v[i].target = (uint8_t)(1 + pick(KEYS_TARGET_LEASE));
		v[i].relation = (uint8_t)(1 + pick(WIRE_COMPARE_RELATION_GREATER_EQUAL));
		v[i].number = pick(2) == 0 ? pick(3) : any_revision();
		v[i].value = rt_slice_str(values[pick(countof(values))]);
	}
	return rig_compares(v, count);
}

static struct keys_op any_range(void)
{
	struct keys_range q = { .span = any_span() };
	int64_t *bounds[] = { &q.min_mod_revision, &q.max_mod_revision, &q.min_create_revision,
		&q.max_create_revision };
	q.limit = pick(4);
	q.sort = (uint8_t)pick(KEYS_TARGET_VALUE + 1);
	q.flags = (uint8_t)pick(pick(4) == 0 ? 8 : 4);
	for (size_t i = 0; i < countof(bounds); i++)
		*bounds[i] = pick(6) == 0 ? any_revision() : 0;
	return rig_range(q);
}

static struct keys_op any_put(void)
{
	struct keys_put q = { .key = keys[pick(KEYS)] };
	q.value = rt_slice_str(values[pick(countof(values))]);
	q.lease = pick(2) == 0 ? pick(LEASES) : 0;
	q.flags = (uint8_t)pick(!is_consul() && pick(5) == 0 ? 8 : 2);
	if (is_consul() && q.lease != 0)
		q.flags |= pick(4) == 0 ? KEYS_PUT_FLAG_RELEASE : KEYS_PUT_FLAG_ACQUIRE;
	q.user_flags = is_consul() && pick(3) == 0 ? UINT64_MAX - 1 : 0;
	return rig_put(q);
}

static struct keys_txn any_txn(uint32_t depth);

static struct rt_vec any_ops(uint32_t count, uint32_t depth)
{
	struct keys_op v[OPS_MAX];
	for (uint32_t i = 0; i < count; i++) {
		uint32_t kind = pick(depth < 3 ? 12 : 10);
		struct keys_delete delete = { .span = any_span() };
		delete.previous = pick(2) == 0;
		v[i] = kind < 6    ? any_put()
		       : kind < 9  ? any_range()
		       : kind == 9 ? rig_remove(delete)
				   : rig_nest(any_txn(depth + 1));
		if (is_consul() && pick(10) == 0)
			v[i].guards = any_compares(1);
	}
	return rig_ops(v, count);
}

static struct keys_txn any_txn(uint32_t depth)
{
	struct keys_txn q = { .compares = any_compares(pick(3)) };
	q.success = any_ops(pick(OPS_MAX), depth);
	q.failure = any_ops(pick(OPS_MAX - 1), depth);
	return q;
}

static void expect(struct rig_reply reply, uint8_t status)
{
	ck_assert_int_eq(reply.err, ZK_OK);
	ck_assert_int_eq(reply.header.status, status);
	ck_assert_int_eq(reply.header.revision, model.revision);
	statuses_seen |= 1u << status;
}

static void step_txn(void)
{
	struct keys_txn q = pick(2) == 0 ? any_txn(0)
					 : (struct keys_txn){ .success = any_ops(1, 3) };
	struct model before = model;
	struct writes unused;
	struct rt_buf answer;
	struct run t = { &model, &before,
		q.compares.count == 0 && q.success.count == 1 && q.failure.count == 0, false,
		KEYS_STATUS_OK };
	rt_buf_init(&answer, SIZE_MAX);
	if (!is_consul() &&
		(has_duplicate(q.success, &unused) || has_duplicate(q.failure, &unused)))
		t.status = KEYS_STATUS_DUPLICATE_KEY;
	else
		model_txn(&t, &q, &answer);
	if (t.status != KEYS_STATUS_OK)
		rt_buf_clear(&answer);
	else if (t.has_failed)
		t.status = KEYS_STATUS_FAILED;
	if (t.status != KEYS_STATUS_OK)
		model = before;
	struct rig_reply reply = rig_txn(&rig, q);
	expect(reply, t.status);
	ck_assert(rt_slice_eq(reply.body, make_slice(&answer)));
	rt_buf_done(&answer);
}

static void step_lease(void)
{
	int64_t id = 1 + pick(LEASES - 1);
	bool exists = model.leases[id].id != 0;
	uint8_t status = exists ? KEYS_STATUS_OK : KEYS_STATUS_LEASE_NOT_FOUND;
	uint32_t kind = pick(8);
	if (kind < 5) {
		struct keys_lease lease = {
			.id = id, .ttl_ms = 5000, .releases = is_consul() && pick(2) == 0
		};
		lease.lock_delay_ms = is_consul() ? 1000 * pick(3) : 0;
		expect(rig_grant(&rig, lease), exists ? KEYS_STATUS_LEASE_EXISTS : KEYS_STATUS_OK);
		model.renewed[id] = exists ? model.renewed[id] : rig.zxid;
		model.leases[id] = exists ? model.leases[id] : lease;
	} else if (kind == 5) {
		expect(rig_lease(&rig, WIRE_OP_PANDO_KEYS_RENEW, id), status);
		model.renewed[id] = rig.zxid;
	} else if (kind == 6) {
		model_end_lease(id);
		expect(rig_lease(&rig, WIRE_OP_PANDO_KEYS_REVOKE, id), status);
	} else {
		bool is_outdated = pick(2) == 0;
		if (!is_outdated)
			model_end_lease(id);
		rig_expire(&rig, &(struct disk_entry_lease_expire){
					 0, id, model.renewed[id] - is_outdated });
	}
}

static const char *path_of(size_t i, bool of_directory)
{
	struct rt_buf b;
	rt_buf_init(&b, SIZE_MAX);
	(of_directory ? key_directory_path : key_path)(
		keyspace_key_root(rig.space.root, rig.space.dialect), keys[i], &b);
	struct rt_slice path = rig_text("%.*s", (int)b.len, (const char *)b.p);
	rt_buf_done(&b);
	return (const char *)path.p;
}

/* As a client of ZooKeeper's. Both ACLs let everybody do all, but keep directories, and mix the index's. */
static void step_znode(void)
{
	size_t i = pick(KEYS);
	struct keys_pair pair = model.pairs[i];
	const char *path = path_of(i, false), *directory = path_of(i, true);
	bool has_directory = state_find(rig.state, rt_slice_str(directory)) != NULL;
	uint32_t kind = pick(6);
	pair.value = rt_slice_str("z");
	if (kind == 0) {
		const char *target = pick(2) == 0 ? path : directory;
		(void)rig_set_acl(&rig, target, 31, pick(2) == 0 ? "al" : NULL);
	} else if (kind == 1) {
		(void)(has_directory ? rig_delete(&rig, directory)
				     : rig_create(&rig, directory, "", 0));
	} else if (pair.version != 0 && kind == 2) {
		model_erase(&model, i);
		ck_assert_int_eq(rig_delete(&rig, path).err, ZK_OK);
	} else if (has_directory) {
		model_store(&model, i, pair);
		struct rig_reply reply = pair.version != 0 ? rig_set(&rig, path, "z")
							   : rig_create(&rig, path, "z", 0);
		ck_assert_int_eq(reply.err, ZK_OK);
	} else {
		ck_assert_int_eq(rig_create(&rig, path, "z", 0).err, ZK_NO_NODE);
	}
}

/* --- checks after each step */

static bool is_pair(const struct rt_blob *block, const struct keys_pair *want)
{
	if (block == NULL || want->version == 0)
		return block == NULL && want->version == 0;
	struct keys_pair p = keyspace_pair(block);
	return rt_slice_eq(p.key, want->key) && rt_slice_eq(p.value, want->value) &&
	       p.create_revision == want->create_revision && p.mod_revision == want->mod_revision &&
	       p.version == want->version && p.lease == want->lease &&
	       p.user_flags == want->user_flags && p.lock_index == want->lock_index;
}

/* The events of each key lead from what it was to what it is. */
static void check_feed(const struct model *before)
{
	const struct change_key *last[KEYS] = { 0 };
	for (uint32_t at = 0; at < rig.fb.change_count; at++) {
		const struct change *ch = &rig.fb.changes[at];
		const struct change_key *key = change_is_node(ch) ? ch->node.key : NULL;
		if (key == NULL || ch->kind == CHANGE_ACL)
			continue;
		size_t i = index_of(keyspace_key(key->after != NULL ? key->after : key->before));
		ck_assert(key->revision == model.revision && ch->node.keyspace == 1);
		ck_assert(last[i] != NULL ? key->before == last[i]->after
					  : is_pair(key->before, &before->pairs[i]));
		last[i] = key;
	}
	for (size_t i = 0; i < KEYS; i++)
		ck_assert(last[i] != NULL ? is_pair(last[i]->after, &model.pairs[i])
					  : model.changed[i] == before->changed[i]);
}

static void check_span(size_t first, size_t end)
{
	const struct keyspace *ks = rig_keyspace(&rig);
	struct keys_span span = { keys[first], end < KEYS ? keys[end] : rt_slice_str("") };
	bool descending = pick(2) == 0;
	struct keyspace_scan scan;
	keyspace_scan_span(ks, span, descending, NULL, &scan);
	uint32_t count = 0;
	int64_t changed = 0;
	for (size_t step = 0; step < KEYS; step++) {
		size_t i = descending ? KEYS - 1 - step : step;
		ASSERT(keyspace_span_has(span, keys[i]) == covers(span, keys[i]));
		changed = covers(span, keys[i]) && model.changed[i] > changed ? model.changed[i]
									      : changed;
		count += is_in(&model, i, span);
		ASSERT(!is_in(&model, i, span) ||
			is_pair(keyspace_scan_next(&scan), &model.pairs[i]));
		if (pick(8) == 0)
			keyspace_scan_span(ks, span, descending, &keys[i], &scan);
	}
	ck_assert(keyspace_scan_next(&scan) == NULL && keyspace_count(ks, span) == count);
	int64_t last = keyspace_last_change(ks, span);
	ck_assert(last >= changed && last >= last_changes[first][end] && last <= model.revision);
	ck_assert(last == keyspace_last_change(keyspace_at(rig.replica, 0), span));
	last_changes[first][end] = last;
}

static void step(void)
{
	struct model before = model;
	uint32_t kind = pick(10);
	rig.time_ms += pick(200);
	(kind < 7 ? step_txn : kind < 8 ? step_lease : step_znode)();
	check_feed(&before);
	for (size_t i = 0; i < KEYS; i++)
		ASSERT(is_pair(keyspace_get(rig_keyspace(&rig), keys[i]), &model.pairs[i]));
	for (int i = 0; i < 4; i++) {
		size_t first = pick(KEYS);
		check_span(first, pick(KEYS + 1));
	}
	if (pick(25) == 0)
		rig_reload(&rig);
	rig_forget();
}

TEST(test_a_history_is_the_models, .from = KEYS_DIALECT_ETCD, .to = KEYS_DIALECT_CONSUL + 1)
{
	for (uint32_t seed = 0; seed < SEEDS(20u); seed++) {
		rt_rand_seed(&rnd, seed);
		rig_init(&rig, (uint8_t)_i);
		model = (struct model){ .revision = 1 };
		memset(last_changes, 0, sizeof last_changes);
		expect(rig_open(&rig, 0), KEYS_STATUS_OK);
		for (int i = 0; i < STEPS; i++)
			step();
		rig_done(&rig);
	}
	uint32_t rare = is_consul()
				? 1u << KEYS_STATUS_FAILED
				: 1u << KEYS_STATUS_DUPLICATE_KEY | 1u << KEYS_STATUS_KEY_NOT_FOUND;
	ck_assert_uint_eq(statuses_seen & rare, rare);
	ck_assert_uint_eq(failures_seen, is_consul() ? (2u << KEYS_FAILURE_NO_LEASE) - 1 : 1);
}

/* --- an index of several levels */

#define MANY (PANDO_CHECKS ? 2000 : 6000) /* the checks walk the whole index after each write */

static struct rt_slice numbered(uint32_t i) { return rig_text("/%02u/%04u", i / 100, i); }

static void check_many(const int64_t *changed, const bool *exists)
{
	const struct keyspace *ks = rig_keyspace(&rig);
	uint32_t first = pick(MANY), end = first + pick(MANY - first), count = 0;
	struct keys_span span = { numbered(first), numbered(end) };
	struct keyspace_scan scan;
	int64_t last = keyspace_last_change(ks, span);
	keyspace_scan_span(ks, span, true, NULL, &scan);
	for (uint32_t i = end; i-- > first; count += exists[i]) {
		ASSERT(!exists[i] ||
			rt_slice_eq(keyspace_key(keyspace_scan_next(&scan)), numbered(i)));
		ASSERT(last >= changed[i]);
	}
	ck_assert(scan.left == 0 && keyspace_count(ks, span) == count);
	ck_assert(last == keyspace_last_change(keyspace_at(rig.replica, 0), span));
}

/* It grows upwards, downwards or at random, shrinks by ranges and by single keys, and is emptied. */
TEST(test_a_large_index_keeps_its_order, .from = PANDO_CHECKS ? 2 : 0, .to = 3)
{
	static int64_t changed[MANY];
	static bool exists[MANY];
	rt_rand_seed(&rnd, (uint64_t)_i);
	rig_init(&rig, KEYS_DIALECT_ETCD);
	for (uint32_t at = 0; at < MANY * 3 / 2; at++) {
		uint32_t i = at >= MANY || _i == 2 ? pick(MANY) : _i == 0 ? at : MANY - 1 - at;
		uint32_t end = i + 1 + (at >= MANY && pick(200) == 0 ? pick(400) : 0);
		struct keys_op op = at < MANY ? rig_put((struct keys_put){ .key = numbered(i) })
					      : rig_remove((struct keys_delete){
							.span = { numbered(i), numbered(end) } });
		ASSERT(rig_txn(&rig, (struct keys_txn){ .success = rig_ops(&op, 1) })
				.header.status == KEYS_STATUS_OK);
		for (; i < end && i < MANY; i++) {
			changed[i] = at < MANY || exists[i] ? rig.zxid : changed[i];
			exists[i] = at < MANY;
		}
		if (at % 250 == 0)
			check_many(changed, exists);
		if (at % 2000 == 1999)
			rig_reload(&rig);
		rig_forget();
	}
	struct keys_op all = rig_remove((struct keys_delete){ .span = { keys[0], keys[0] } });
	(void)rig_txn(&rig, (struct keys_txn){ .success = rig_ops(&all, 1) });
	struct state_counts counts;
	state_counts(rig.state, &counts);
	ck_assert(counts.keyspace_keys == 0 && counts.keyspace_bytes == 0);
	ck_assert_uint_eq(state_descendants(state_find(rig.state, rig.space.root)), 1);
	rig_done(&rig);
}
