#include "tests/lib/c/keyspace_rig.h"

#include <stdlib.h>

#include "daemon/disk/store/db/store_fold.h"
#include "schema/runtime/rt_mem.h"

#define LISTS_MAX 4096
#define ALL_PERMS 31

/* The rows that the real dirty set hands to the state file. An id of 0 marks a free place. */
struct rig_rows {
	struct disk_nodes *nodes; /* by id */
	size_t node_cap;
	struct disk_acls lists[LISTS_MAX];
	size_t list_end; /* no id is that high */
	struct disk_sessions session;
	struct feed_mark mark;
};

static struct feed_batch parts; /* only its arena */

static struct rt_slice copy(struct rt_slice s)
{
	if (s.p == NULL)
		return s;
	uint8_t *p = rt_alloc(s.len + (size_t)1);
	return rt_slice_of(memcpy(p, s.p, s.len), s.len);
}

static void drop(struct rt_slice s) { rt_free((void *)(uintptr_t)s.p); }

static void keep_node(struct rig_rows *rows, const struct store_row *row)
{
	size_t cap = rows->node_cap;
	if ((size_t)row->id >= cap) {
		rows->node_cap = 2 * (size_t)row->id;
		rows->nodes = rt_realloc(rows->nodes, rows->node_cap * sizeof *rows->nodes);
		memset(rows->nodes + cap, 0, (rows->node_cap - cap) * sizeof *rows->nodes);
	}
	struct disk_nodes *kept = &rows->nodes[row->id];
	drop(kept->name);
	drop(kept->data);
	*kept = (struct disk_nodes){ 0 };
	if (row->deleted)
		return;
	const struct store_row_node *n = &row->node;
	*kept = (struct disk_nodes){ row->id, n->parent, copy(store_row_name(row)),
		copy(rt_blob_slice(n->data)), n->acl, n->stat.czxid, n->stat.mzxid, n->stat.pzxid,
		n->stat.ctime_ms, n->stat.mtime_ms, n->stat.version, n->stat.cversion,
		n->stat.aversion, n->stat.owner, n->created, n->ttl_ms };
}

static int keep_row(void *arg, const struct store_row *row)
{
	struct rig_rows *rows = arg;
	if (row->table == STORE_TABLE_NODES) {
		keep_node(rows, row);
	} else if (row->table == STORE_TABLE_LISTS) {
		ASSERT(row->id < LISTS_MAX);
		if ((size_t)row->id >= rows->list_end)
			rows->list_end = (size_t)row->id + 1;
		drop(rows->lists[row->id].entries);
		rows->lists[row->id] = (struct disk_acls){ 0 };
		if (!row->deleted)
			rows->lists[row->id] = (struct disk_acls){ row->id,
				copy(rt_slice_of(row->list.entries, row->list.entries_len)) };
	} else if (row->table == STORE_TABLE_SESSIONS && !row->deleted) {
		rows->session = (struct disk_sessions){ .id = row->id,
			.timeout_ms = row->session.timeout_ms,
			.generation = row->session.generation,
			.number = row->session.number,
			.nonce = row->session.nonce };
	}
	return 0;
}

static void end_batch(struct keyspace_rig *r)
{
	state_seal(r->state, &r->fb);
	if (r->replica == NULL)
		return;
	store_fold_add(r->fold, &r->fb);
	ASSERT(state_digest(r->replica) == state_digest(r->state));
}

/* Returns the replica's answer, for rt_free. */
static struct rt_slice apply_to_replica(struct keyspace_rig *r, const struct state_entry *e)
{
	struct feed_batch fb;
	feed_init(&fb);
	int rc = state_apply(r->replica, e, &fb);
	ASSERT(rc == 0);
	state_seal(r->replica, &fb);
	struct rt_slice answer = fb.results[0].count > 0 ? copy(fb.results[0].v[0].body)
							 : (struct rt_slice){ 0 };
	feed_done(&fb);
	return answer;
}

/* Frees the payload. */
static void apply(struct keyspace_rig *r, struct rt_buf *payload)
{
	struct state_entry e = { .index = ++r->zxid, .payload = make_slice(payload) };
	feed_clear(&r->fb);
	r->fb.provenance = true;
	r->forecast = state_forecast_deletions(r->state, e.payload, r->few_deletions);
	int rc = state_apply(r->state, &e, &r->fb);
	ASSERT(rc == 0);
	if (r->replica != NULL) {
		struct rt_slice answer = apply_to_replica(r, &e);
		ASSERT(r->fb.results[0].count == 0 ||
			rt_slice_eq(answer, r->fb.results[0].v[0].body));
		drop(answer);
	}
	end_batch(r);
	rt_buf_done(payload);
}

static struct rt_buf new_buffer(void)
{
	struct rt_buf b;
	rt_buf_init(&b, SIZE_MAX);
	return b;
}

static void open_session(struct keyspace_rig *r)
{
	struct rt_buf b = new_buffer();
	make_open(&b, r->time_ms,
		&(struct disk_entry_session_open){ .timeout_ms = 10000, .nonce = 1 });
	apply(r, &b);
	r->session_id = r->zxid;
	r->number = 0;
}

void rig_init(struct keyspace_rig *r, uint8_t dialect)
{
	*r = (struct keyspace_rig){ .state = state_new(1),
		.replica = state_new(2),
		.space = { rt_slice_str(dialect == KEYS_DIALECT_ETCD ? "/etcd" : "/consul"),
			dialect, 0 },
		.level = DISK_LEVEL,
		.time_ms = 1500000000000,
		.fold = store_fold_new(),
		.rows = rt_calloc(1, sizeof *r->rows) };
	feed_init(&r->fb);
	make_list_init(&r->identities);
	rig_login(r, NULL);
	open_session(r);
}

void rig_go_alone(struct keyspace_rig *r)
{
	state_free(r->replica);
	r->replica = NULL;
}

void rig_done(struct keyspace_rig *r)
{
	for (size_t i = 0; i < r->rows->node_cap; i++) {
		drop(r->rows->nodes[i].name);
		drop(r->rows->nodes[i].data);
	}
	for (size_t i = 0; i < r->rows->list_end; i++)
		drop(r->rows->lists[i].entries);
	rt_free(r->rows->nodes);
	rt_free(r->rows);
	store_fold_free(r->fold);
	feed_done(&r->fb);
	state_free(r->state);
	state_free(r->replica);
	rt_buf_done(&r->identities.bytes);
	feed_done(&parts);
}

void rig_login(struct keyspace_rig *r, const char *user)
{
	rt_buf_clear(&r->identities.bytes);
	r->identities.count = 0;
	make_identity(&r->identities, rt_slice_str(CALLER_HTTP), rt_slice_str(""));
	if (user != NULL && strcmp(user, POLICY_SUPER) == 0)
		make_identity(&r->identities, rt_slice_str(POLICY_SUPER), rt_slice_str(""));
	else if (user != NULL)
		make_identity(
			&r->identities, rt_slice_str("digest"), rig_text("%s:" RIG_HASH, user));
}

const struct keyspace *rig_keyspace(const struct keyspace_rig *r)
{
	const struct keyspace *ks = NULL;
	(void)keyspace_find(
		r->state, &(struct keys_space){ r->space.root, r->space.dialect, 0 }, &ks);
	return ks;
}

/* --- rows */

struct state *rig_load(const struct keyspace_rig *r, void (*edit)(struct disk_nodes *row))
{
	struct rig_rows *rows = r->rows;
	struct store_cut *cut = store_fold_cut(r->fold);
	if (cut != NULL) {
		(void)store_cut_each(cut, keep_row, rows);
		rows->mark = *store_cut_mark(cut);
		store_cut_free(cut);
	}
	struct state *s = state_new_empty((uint64_t)r->zxid);
	bool loads = state_load_session(s, &rows->session, rt_slice_str(""));
	for (size_t i = 0; i < rows->list_end; i++)
		loads = loads && (rows->lists[i].id == 0 || state_load_list(s, &rows->lists[i]));
	for (size_t i = 0; loads && i < rows->node_cap; i++) {
		struct disk_nodes row = rows->nodes[i];
		if (row.id != 0 && edit != NULL)
			edit(&row);
		loads = row.id == 0 || state_load_node(s, &row);
	}
	if (loads && state_loaded(s, rows->mark.zxid, rows->mark.next_node_id, rows->mark.digest))
		return s;
	state_free(s);
	return NULL;
}

void rig_reload(struct keyspace_rig *r)
{
	struct state *loaded = rig_load(r, NULL);
	struct rt_buf before = new_buffer(), after = new_buffer();
	ASSERT(loaded != NULL);
	state_check(r->state);
	state_check(loaded);
	state_dump(r->state, &before);
	state_dump(loaded, &after);
	ASSERT(rt_slice_eq(make_slice(&before), make_slice(&after)));
	rt_buf_done(&before);
	rt_buf_done(&after);
	state_free(r->state);
	r->state = loaded;
}

void rig_restore(struct keyspace_rig *r, int64_t zxid)
{
	feed_clear(&r->fb);
	state_leave_ensemble(r->replica, zxid, r->time_ms, &r->fb);
	feed_clear(&r->fb);
	state_leave_ensemble(r->state, zxid, r->time_ms, &r->fb);
	r->zxid = zxid;
	end_batch(r);
	open_session(r);
}

/* --- requests */

struct rig_reply rig_request(struct keyspace_rig *r, int32_t op, struct rt_slice body)
{
	struct rt_buf b = new_buffer();
	make_request(&b, r->time_ms,
		&(struct disk_entry_request){
			r->session_id, 1, ++r->number, make_vec(&r->identities), op },
		body);
	b.p[1] = r->level;
	apply(r, &b);
	const struct result *result = &r->fb.results[0].v[0];
	struct rig_reply reply = { .err = r->fb.entries[0].err, .limit = result->limit };
	if (reply.err != ZK_OK || op < WIRE_OP_PANDO_KEYS_READ)
		return reply;
	struct rt_reader answer = rt_reader_of(result->body.p, result->body.len);
	int rc = keys_header_decode(&answer, &reply.header);
	ASSERT(rc == 0);
	reply.body = rt_slice_of(answer.p, rt_left(&answer));
	return reply;
}

void rig_prune(struct keyspace_rig *r)
{
	struct rt_buf b = new_buffer();
	MAKE(&b, disk_entry_header, { DISK_ENTRY_KIND_PRUNE, DISK_LEVEL, 0, r->time_ms });
	apply(r, &b);
}

void rig_expire(struct keyspace_rig *r, const struct disk_entry_lease_expire *e)
{
	struct rt_buf b = new_buffer();
	MAKE(&b, disk_entry_header, { DISK_ENTRY_KIND_LEASE_EXPIRE, DISK_LEVEL, 0, r->time_ms });
	MAKE(&b, disk_entry_lease_expire, *e);
	apply(r, &b);
}

/* Frees the buffer. */
static struct rt_slice keep(struct rt_buf *b)
{
	struct rt_slice kept = feed_copy(&parts, make_slice(b));
	rt_buf_done(b);
	return kept;
}

#define ENCODED(record, ...)                                                                       \
	__extension__({                                                                            \
		struct rt_buf b_ = new_buffer();                                                   \
		MAKE(&b_, record, __VA_ARGS__);                                                    \
		keep(&b_);                                                                         \
	})

static int64_t count_keys(const struct keyspace_rig *r)
{
	struct state_counts counts;
	state_counts(r->state, &counts);
	return (int64_t)counts.keyspace_keys;
}

/* Also checks the forecast against what apply has deleted. They may differ by the keys that the request puts. */
struct rig_reply rig_txn(struct keyspace_rig *r, struct keys_txn txn)
{
	struct keys_txn_request request = { r->space, txn };
	int64_t puts = keyspace_txn_check(&request).puts, before = count_keys(r);
	struct rig_reply reply =
		rig_request(r, WIRE_OP_PANDO_KEYS_WRITE, ENCODED(keys_txn_request, request));
	bool is_foreseen = reply.err == ZK_OK && reply.header.status == KEYS_STATUS_OK &&
			   r->few_deletions == 0 && !(r->space.flags & KEYS_SPACE_FLAG_SMALL);
	ASSERT(!is_foreseen || llabs(before - count_keys(r) - (int64_t)r->forecast.keys) <= puts);
	return reply;
}

struct rig_reply rig_grant(struct keyspace_rig *r, struct keys_lease lease)
{
	return rig_request(
		r, WIRE_OP_PANDO_KEYS_GRANT, ENCODED(keys_grant_request, { r->space, lease }));
}

struct rig_reply rig_lease(struct keyspace_rig *r, int32_t op, int64_t id)
{
	return rig_request(r, op, ENCODED(keys_lease_request, { r->space, id }));
}

struct rig_reply rig_compact(struct keyspace_rig *r, int64_t revision)
{
	return rig_request(r, WIRE_OP_PANDO_KEYS_COMPACT,
		ENCODED(keys_compact_request, { r->space, revision }));
}

struct rig_reply rig_open(struct keyspace_rig *r, int64_t min_revision)
{
	return rig_request(
		r, WIRE_OP_PANDO_KEYS_OPEN, ENCODED(keys_open_request, { r->space, min_revision }));
}

struct rig_reply rig_create(
	struct keyspace_rig *r, const char *path, const char *data, int32_t flags)
{
	return rig_request(r, WIRE_OP_CREATE,
		ENCODED(wire_create_request,
			{ rt_slice_str(path), rt_slice_str(data), make_open_acl(), flags }));
}

struct rig_reply rig_set(struct keyspace_rig *r, const char *path, const char *data)
{
	return rig_request(r, WIRE_OP_SET_DATA,
		ENCODED(wire_set_data_request, { rt_slice_str(path), rt_slice_str(data), -1 }));
}

struct rig_reply rig_delete(struct keyspace_rig *r, const char *path)
{
	return rig_request(
		r, WIRE_OP_DELETE, ENCODED(wire_delete_request, { rt_slice_str(path), -1 }));
}

struct rig_reply rig_set_acl(
	struct keyspace_rig *r, const char *path, int32_t world_perms, const char *user)
{
	struct make_list acl;
	make_list_init(&acl);
	make_acl(&acl, world_perms, rt_slice_str("world"), rt_slice_str("anyone"));
	if (user != NULL)
		make_acl(&acl, ALL_PERMS, rt_slice_str("digest"), rig_text("%s:" RIG_HASH, user));
	struct rt_slice body =
		ENCODED(wire_set_acl_request, { rt_slice_str(path), make_vec(&acl), -1 });
	rt_buf_done(&acl.bytes);
	return rig_request(r, WIRE_OP_SET_ACL, body);
}

/* --- parts */

struct keys_op rig_put(struct keys_put put)
{
	return (struct keys_op){ .kind = KEYS_OP_KIND_PUT, .body = ENCODED(keys_put, put) };
}

struct keys_op rig_range(struct keys_range range)
{
	return (struct keys_op){ .kind = KEYS_OP_KIND_RANGE, .body = ENCODED(keys_range, range) };
}

struct keys_op rig_remove(struct keys_delete delete)
{
	return (struct keys_op){ .kind = KEYS_OP_KIND_DELETE,
		.body = ENCODED(keys_delete, delete) };
}

struct keys_op rig_nest(struct keys_txn txn)
{
	return (struct keys_op){ .kind = KEYS_OP_KIND_TXN, .body = ENCODED(keys_txn, txn) };
}

static struct rt_vec keep_vec(struct rt_buf *b, size_t count)
{
	struct rt_slice bytes = keep(b);
	return (struct rt_vec){ bytes.p, bytes.len, (int32_t)count };
}

struct rt_vec rig_ops(const struct keys_op *ops, size_t count)
{
	struct rt_buf b = new_buffer();
	for (size_t i = 0; i < count; i++)
		MAKE(&b, keys_op, ops[i]);
	return keep_vec(&b, count);
}

struct rt_vec rig_compares(const struct keys_compare *compares, size_t count)
{
	struct rt_buf b = new_buffer();
	for (size_t i = 0; i < count; i++)
		MAKE(&b, keys_compare, compares[i]);
	return keep_vec(&b, count);
}

struct rt_slice rig_text(const char *format, ...)
{
	struct rt_buf b = new_buffer();
	va_list ap;
	va_start(ap, format);
	rt_buf_vfmt(&b, format, ap);
	va_end(ap);
	rt_buf_char(&b, '\0');
	struct rt_slice text = keep(&b);
	text.len--;
	return text;
}

void rig_forget(void) { feed_clear(&parts); }
