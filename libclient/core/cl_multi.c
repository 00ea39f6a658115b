/* Several operations that are one: building the request, and the places for what comes of it.
 *
 * The operations of PANDO_TRANSACTIONS always travel inside a multi, also when they are called alone.
 * Every server knows a multi for a write, so one that cannot decode it still uses up its number, even
 * if the session has moved there with the request in flight. */
#include <string.h>

#include "libclient/core/cl_int.h"
#include "schema/keys_gen.h"

struct bytes {
	uint8_t *p;
	size_t len, cap;
};

struct pando_multi {
	const struct cl_config *config;
	int err; /* the first that was met */
	bool reads, writes, has_ephemeral, has_guard;
	struct bytes bytes;
	size_t value_bytes; /* of those, the values of keys */
	struct multi_op {
		int32_t op;
		bool is_fence;
	} *ops;
	struct {
		int32_t op;
		size_t start, end; /* in bytes, with its header */
	} guardable;    /* the last operation, not counting the attributes of a key */
	int64_t holder; /* as in struct cl_parts */
	uint32_t count, ops_cap;
	struct bytes compares;
	int32_t compare_count;
	bool has_else;
	uint32_t then_count; /* with has_else */
};

struct pando_multi *cl_multi_new(const struct cl_config *config)
{
	struct pando_multi *m = cl_alloc0(sizeof *m);
	if (m != NULL)
		m->config = config;
	return m;
}

void pando_multi_free(struct pando_multi *m)
{
	if (m == NULL)
		return;
	cl_release(m->bytes.p);
	cl_release(m->compares.p);
	cl_release(m->ops);
	cl_release(m);
}

static int fail(struct pando_multi *m, int err)
{
	if (m == NULL)
		return PANDO_NO_MEMORY;
	if (err != 0 && m->err == 0)
		m->err = err;
	return err;
}

/* Makes b longer by `len` bytes, which *ret_w then writes. */
static int bytes_grow(
	const struct pando_multi *m, struct bytes *b, size_t len, struct rt_writer *ret_w)
{
	size_t need = b->len + len;
	if (need > m->config->request_bytes + m->value_bytes)
		return PANDO_TOO_LARGE;
	if (need > b->cap) {
		uint8_t *p = cl_resize(b->p, need * 2);
		if (p == NULL)
			return PANDO_NO_MEMORY;
		b->p = p;
		b->cap = need * 2;
	}
	*ret_w = rt_writer_of(b->p + b->len, len);
	b->len = need;
	return 0;
}

/* Room for an operation with a record of `len` bytes, and its header before it. */
static int op_add(struct pando_multi *m, int32_t op, size_t len, struct rt_writer *ret_w)
{
	int err = bytes_grow(m, &m->bytes, WIRE_MULTI_HEADER_BYTES + len, ret_w);
	if (err != 0)
		return err;
	if (m->count == m->ops_cap) {
		uint32_t cap = m->ops_cap != 0 ? m->ops_cap * 2 : 8;
		struct multi_op *p = cl_resize(m->ops, cap * sizeof *p);
		if (p == NULL)
			return PANDO_NO_MEMORY;
		m->ops = p;
		m->ops_cap = cap;
	}
	m->ops[m->count++] = (struct multi_op){ .op = op };
	if (op != WIRE_OP_PANDO_KEYS_ATTRIBUTES)
		m->guardable = (typeof(m->guardable)){ op,
			m->bytes.len - len - WIRE_MULTI_HEADER_BYTES, m->bytes.len };
	wire_multi_header_encode(ret_w, &(struct wire_multi_header){ .type = op, .err = -1 });
	return 0;
}

int pando_multi_create(struct pando_multi *m, const char *path, const struct pando_node *node)
{
	if (m == NULL)
		return PANDO_NO_MEMORY;
	struct create_body b;
	struct rt_writer w;
	int err = create_get(&b, m->config, path, node);
	if (err != 0)
		return fail(m, err);
	err = op_add(m, b.op, b.size, &w);
	if (err == 0)
		create_encode(&w, &b);
	m->has_ephemeral |= b.is_ephemeral;
	create_done(&b);
	m->writes = true;
	return fail(m, err);
}

int pando_multi_delete(struct pando_multi *m, const char *path, int version)
{
	if (m == NULL)
		return PANDO_NO_MEMORY;
	struct temp t;
	struct rt_writer w;
	struct wire_delete_request b = { .version = version };
	int err = path_get(&t, m->config, path, &b.path);
	if (err == 0)
		err = op_add(m, WIRE_OP_DELETE, wire_delete_request_size(&b), &w);
	if (err == 0)
		wire_delete_request_encode(&w, &b);
	temp_done(&t);
	m->writes = true;
	return fail(m, err);
}

int pando_multi_set(
	struct pando_multi *m, const char *path, const void *data, size_t data_len, int version)
{
	if (m == NULL)
		return PANDO_NO_MEMORY;
	struct temp t;
	struct rt_writer w;
	struct wire_set_data_request b = { .version = version };
	int err = path_get(&t, m->config, path, &b.path);
	if (err == 0)
		err = data_get(m->config, data, data_len, &b.data);
	if (err == 0)
		err = op_add(m, WIRE_OP_SET_DATA, wire_set_data_request_size(&b), &w);
	if (err == 0)
		wire_set_data_request_encode(&w, &b);
	temp_done(&t);
	m->writes = true;
	return fail(m, err);
}

static int check_add(struct pando_multi *m, int32_t op, const char *path, int version)
{
	if (m == NULL)
		return PANDO_NO_MEMORY;
	struct temp t;
	struct rt_writer w;
	struct wire_check_version_request b = { .version = version };
	int err = path_get(&t, m->config, path, &b.path);
	if (err == 0)
		err = op_add(m, op, wire_check_version_request_size(&b), &w);
	if (err == 0)
		wire_check_version_request_encode(&w, &b);
	temp_done(&t);
	m->writes = true;
	return fail(m, err);
}

int pando_multi_check(struct pando_multi *m, const char *path, int version)
{
	return check_add(m, WIRE_OP_CHECK, path, version);
}

int cl_multi_fence(struct pando_multi *m, const char *node, int64_t session_id)
{
	int err = pando_multi_check(m, node, PANDO_ANY_VERSION);
	if (err == 0) {
		m->ops[m->count - 1].is_fence = true;
		m->holder = session_id;
	}
	return err;
}

int cl_multi_refuse(struct pando_multi *m, int result) { return fail(m, result); }

int pando_multi_check_absent(struct pando_multi *m, const char *path)
{
	return check_add(m, WIRE_OP_CHECK_NOT_EXISTS, path, PANDO_ANY_VERSION);
}

static int parents_add(
	struct pando_multi *m, const struct create_body *node, const struct create_body *parents)
{
	struct rt_writer w;
	struct wire_create_parents_request b = { .node = node->with_ttl,
		.parent_data = parents->plain.data,
		.parent_acl = parents->plain.acl,
		.parent_flags = parents->plain.flags,
		.base_bytes = m->config->chroot_len };
	if (b.parent_flags != WIRE_CREATE_MODE_PERSISTENT &&
		b.parent_flags != WIRE_CREATE_MODE_CONTAINER)
		return PANDO_INVALID;
	int err = op_add(m, WIRE_OP_PANDO_CREATE_PARENTS, wire_create_parents_request_size(&b), &w);
	if (err == 0)
		wire_create_parents_request_encode(&w, &b);
	return err;
}

int pando_multi_create_with_parents(struct pando_multi *m, const char *path,
	const struct pando_node *node, const struct pando_node *parents)
{
	if (m == NULL)
		return PANDO_NO_MEMORY;
	struct create_body of_node, of_parents;
	int err = create_get(&of_node, m->config, path, node);
	if (err != 0)
		return fail(m, err);
	err = create_get(&of_parents, m->config, "/", parents);
	if (err == 0) {
		err = parents_add(m, &of_node, &of_parents);
		create_done(&of_parents);
	}
	m->has_ephemeral |= of_node.is_ephemeral;
	create_done(&of_node);
	m->writes = true;
	return fail(m, err);
}

int pando_multi_delete_recursive(struct pando_multi *m, const char *path, unsigned limit)
{
	if (m == NULL)
		return PANDO_NO_MEMORY;
	struct temp t;
	struct rt_writer w;
	struct wire_remove_recursive_request b = { .limit = limit != 0 ? limit : UINT32_MAX };
	int err = path_get(&t, m->config, path, &b.path);
	if (err == 0)
		err = op_add(
			m, WIRE_OP_REMOVE_RECURSIVE, wire_remove_recursive_request_size(&b), &w);
	if (err == 0)
		wire_remove_recursive_request_encode(&w, &b);
	temp_done(&t);
	m->writes = true;
	return fail(m, err);
}

int pando_multi_set_acl(
	struct pando_multi *m, const char *path, const struct pando_acl *acl, int version)
{
	if (m == NULL)
		return PANDO_NO_MEMORY;
	struct temp t, list = { .p = NULL };
	struct rt_writer w;
	struct wire_set_acl_request b = { .version = version };
	int err = path_get(&t, m->config, path, &b.path);
	if (err == 0)
		err = acl_get(&list, acl, &b.acl);
	if (err == 0)
		err = op_add(m, WIRE_OP_SET_ACL, wire_set_acl_request_size(&b), &w);
	if (err == 0)
		wire_set_acl_request_encode(&w, &b);
	temp_done(&t);
	temp_done(&list);
	m->writes = true;
	return fail(m, err);
}

int pando_multi_raise(
	struct pando_multi *m, const char *path, int version, int aversion, int sequence)
{
	if (m == NULL)
		return PANDO_NO_MEMORY;
	struct temp t;
	struct rt_writer w;
	struct wire_raise_request b = {
		.version = version, .aversion = aversion, .sequence = sequence
	};
	int err = path_get(&t, m->config, path, &b.path);
	if (err == 0)
		err = op_add(m, WIRE_OP_PANDO_RAISE, wire_raise_request_size(&b), &w);
	if (err == 0)
		wire_raise_request_encode(&w, &b);
	temp_done(&t);
	m->writes = true;
	return fail(m, err);
}

int pando_multi_amend(struct pando_multi *m, const char *path, int version, int aversion, bool persists)
{
	if (m == NULL)
		return PANDO_NO_MEMORY;
	struct temp t;
	struct rt_writer w;
	struct wire_amend_request b = { .version = version, .aversion = aversion, .persists = persists };
	int err = path_get(&t, m->config, path, &b.path);
	if (err == 0)
		err = op_add(m, WIRE_OP_PANDO_AMEND, wire_amend_request_size(&b), &w);
	if (err == 0)
		wire_amend_request_encode(&w, &b);
	temp_done(&t);
	m->writes = true;
	return fail(m, err);
}

/* Turns the last operation into its guarded form, whose record goes on for `len` bytes, which *ret_w then writes. The
 * server answers it as before. */
static int guard_add(
	struct pando_multi *m, int32_t op, int32_t guarded_op, size_t len, struct rt_writer *ret_w)
{
	size_t end = m->guardable.end, after = m->bytes.len - end;
	int err = m->guardable.op != op ? PANDO_INVALID : bytes_grow(m, &m->bytes, len, ret_w);
	if (err != 0)
		return err;
	memmove(m->bytes.p + end + len, m->bytes.p + end, after);
	*ret_w = rt_writer_of(m->bytes.p + m->guardable.start, WIRE_MULTI_HEADER_BYTES);
	wire_multi_header_encode(ret_w, &(struct wire_multi_header){ .type = guarded_op, .err = -1 });
	*ret_w = rt_writer_of(m->bytes.p + end, len);
	m->guardable.op = guarded_op;
	m->has_guard = true;
	return 0;
}

int pando_multi_guard_set(struct pando_multi *m, unsigned guards, int64_t mzxid)
{
	static_assert((unsigned)PANDO_SPARE_SECRET == WIRE_GUARD_SECRET &&
		      (unsigned)PANDO_PERSIST_CONTAINER == WIRE_GUARD_CONTAINER);
	if (m == NULL)
		return PANDO_NO_MEMORY;
	if (guards > (PANDO_SPARE_SECRET | PANDO_PERSIST_CONTAINER))
		return fail(m, PANDO_INVALID);
	struct rt_writer w;
	int err = guard_add(m, WIRE_OP_SET_DATA, WIRE_OP_PANDO_GUARDED_SET, WIRE_SET_GUARD_BYTES, &w);
	if (err == 0)
		wire_set_guard_encode(&w, &(struct wire_set_guard){ (uint8_t)guards, mzxid });
	return fail(m, err);
}

int pando_multi_guard_delete(struct pando_multi *m, int64_t zxid)
{
	if (m == NULL)
		return PANDO_NO_MEMORY;
	struct rt_writer w;
	int err = guard_add(
		m, WIRE_OP_REMOVE_RECURSIVE, WIRE_OP_PANDO_GUARDED_REMOVE, WIRE_REMOVE_GUARD_BYTES, &w);
	if (err == 0)
		wire_remove_guard_encode(&w, &(struct wire_remove_guard){ zxid });
	return fail(m, err);
}

static int value_get(struct pando_multi *m, const void *data, size_t len, struct rt_slice *ret)
{
	if (data == NULL && len != 0)
		return PANDO_INVALID;
	if (len > m->config->request_bytes + KEYS_REQUEST_BYTES - m->value_bytes)
		return PANDO_TOO_LARGE;
	m->value_bytes += len;
	*ret = rt_slice_of(data, len);
	return 0;
}

static int attributes_add(
	struct pando_multi *m, struct rt_slice path, const struct pando_key_attributes *attributes)
{
	struct rt_writer w;
	struct keys_attributes_request b = { path, (int64_t)WIRE_OWNER_KEPT, 0 };
	if (attributes != NULL)
		b = (struct keys_attributes_request){ path, attributes->owner, attributes->flags };
	int err = op_add(m, WIRE_OP_PANDO_KEYS_ATTRIBUTES, keys_attributes_request_size(&b), &w);
	if (err == 0)
		keys_attributes_request_encode(&w, &b);
	return err;
}

int pando_multi_create_key(struct pando_multi *m, const char *path, const void *data,
	size_t data_len, const struct pando_acl *acl, const struct pando_key_attributes *attributes)
{
	if (m == NULL)
		return PANDO_NO_MEMORY;
	struct create_body node;
	int err = create_get(&node, m->config, path, &(struct pando_node){ .acl = acl });
	if (err != 0)
		return fail(m, err);
	if (acl == NULL) /* the server takes an empty one for the parent's */
		node.with_ttl.acl = (struct rt_vec){ 0 };
	const struct create_body parents = { .plain.data = rt_slice_str("") };
	err = value_get(m, data, data_len, &node.with_ttl.data)
		      ?: parents_add(m, &node, &parents)
			 ?: attributes_add(m, node.with_ttl.path, attributes);
	create_done(&node);
	m->writes = true;
	return fail(m, err);
}

int pando_multi_set_key(struct pando_multi *m, const char *path, const void *data, size_t data_len,
	int version, const struct pando_key_attributes *attributes)
{
	if (m == NULL)
		return PANDO_NO_MEMORY;
	struct temp t;
	struct rt_writer w;
	struct wire_set_data_request b = { .version = version };
	int err = path_get(&t, m->config, path, &b.path) ?: value_get(m, data, data_len, &b.data);
	if (err == 0)
		err = op_add(m, WIRE_OP_SET_DATA, wire_set_data_request_size(&b), &w);
	if (err == 0) {
		wire_set_data_request_encode(&w, &b);
		err = attributes_add(m, b.path, attributes);
	}
	temp_done(&t);
	m->writes = true;
	return fail(m, err);
}

static int read_add(struct pando_multi *m, int32_t op, const char *path)
{
	if (m == NULL)
		return PANDO_NO_MEMORY;
	struct temp t;
	struct rt_writer w;
	struct wire_path_watch_request b = { .watch = false };
	int err = path_get(&t, m->config, path, &b.path);
	if (err == 0)
		err = op_add(m, op, wire_path_watch_request_size(&b), &w);
	if (err == 0)
		wire_path_watch_request_encode(&w, &b);
	temp_done(&t);
	m->reads = true;
	return fail(m, err);
}

int pando_multi_get(struct pando_multi *m, const char *path)
{
	return read_add(m, WIRE_OP_GET_DATA, path);
}

int pando_multi_children(struct pando_multi *m, const char *path)
{
	return read_add(m, WIRE_OP_GET_CHILDREN, path);
}

int pando_multi_exists(struct pando_multi *m, const char *path)
{
	return read_add(m, WIRE_OP_EXISTS, path);
}

/* --- conditions */

_Static_assert((int)PANDO_FIELD_VERSION == WIRE_COMPARE_TARGET_VERSION &&
		       (int)PANDO_FIELD_CHILDREN == WIRE_COMPARE_TARGET_CHILDREN &&
		       (int)PANDO_GREATER_EQUAL == WIRE_COMPARE_RELATION_GREATER_EQUAL,
	"they are sent as they are");

static int compare_add(struct pando_multi *m, const char *path, enum pando_relation relation,
	struct wire_compare *b)
{
	if (relation < PANDO_LESS || relation > PANDO_GREATER_EQUAL)
		return PANDO_INVALID;
	struct temp t;
	struct rt_writer w;
	b->relation = (uint8_t)relation;
	int err = path_get(&t, m->config, path, &b->path);
	if (err == 0)
		err = bytes_grow(m, &m->compares, wire_compare_size(b), &w);
	if (err == 0) {
		wire_compare_encode(&w, b);
		m->compare_count++;
	}
	temp_done(&t);
	return err;
}

int pando_multi_if(struct pando_multi *m, const char *path, enum pando_field field,
	enum pando_relation relation, int64_t value)
{
	if (m == NULL)
		return PANDO_NO_MEMORY;
	if ((unsigned)field > PANDO_FIELD_CHILDREN || (unsigned)field == WIRE_COMPARE_TARGET_DATA)
		return fail(m, PANDO_INVALID);
	struct wire_compare b = { .target = (uint8_t)field, .number = value };
	return fail(m, compare_add(m, path, relation, &b));
}

int pando_multi_if_data(struct pando_multi *m, const char *path, enum pando_relation relation,
	const void *data, size_t data_len)
{
	if (m == NULL)
		return PANDO_NO_MEMORY;
	struct wire_compare b = { .target = WIRE_COMPARE_TARGET_DATA };
	int err = data_get(m->config, data, data_len, &b.data);
	return fail(m, err != 0 ? err : compare_add(m, path, relation, &b));
}

int pando_multi_else(struct pando_multi *m)
{
	if (m == NULL)
		return PANDO_NO_MEMORY;
	if (m->has_else)
		return fail(m, PANDO_INVALID);
	m->has_else = true;
	m->then_count = m->count;
	return 0;
}

/* --- the request */

static bool has_op(const struct pando_multi *m, int32_t op)
{
	for (uint32_t i = 0; i < m->count; i++)
		if (m->ops[i].op == op)
			return true;
	return false;
}

/* What the answer will look like, but for the places. PANDO_INVALID: the operations do not go together. */
static int parts_describe(const struct pando_multi *m, struct cl_parts *ret)
{
	bool branches = m->compare_count > 0 || m->has_else;
	if (!branches && ((m->reads && m->writes) || has_op(m, WIRE_OP_EXISTS)))
		return PANDO_INVALID;
	/* A server takes setACL only behind a PANDO_IF, which need not compare anything. */
	bool conditional = branches || has_op(m, WIRE_OP_SET_ACL);
	*ret = (struct cl_parts){
		.reads = m->reads && !conditional,
		.lists = has_op(m, WIRE_OP_GET_CHILDREN),
		.txn = conditional || has_op(m, WIRE_OP_CHECK_NOT_EXISTS) ||
		       has_op(m, WIRE_OP_REMOVE_RECURSIVE) ||
		       has_op(m, WIRE_OP_PANDO_CREATE_PARENTS),
		.conditional = conditional,
		.holder = branches ? 0 : m->holder, /* a fence may be in the branch that does not run */
		.then_count = m->has_else ? m->then_count : m->count,
	};
	return 0;
}

static int parts_new(const struct pando_multi *m, const struct cl_parts *like, struct cl_parts **ret)
{
	struct cl_parts *p = cl_alloc(sizeof *p);
	if (p == NULL)
		return PANDO_NO_MEMORY;
	*ret = p; /* the request's from now on, however far this gets */
	*p = *like;
	p->part = cl_alloc0((m->count + 1) * sizeof *p->part);
	p->reply = cl_alloc0((m->count + 1) * sizeof *p->reply);
	if (p->part == NULL || p->reply == NULL)
		return PANDO_NO_MEMORY;
	p->count = m->count;
	for (uint32_t i = 0; i < m->count; i++)
		p->part[i] = (struct cl_part){ .op = m->ops[i].op, .is_fence = m->ops[i].is_fence };
	return 0;
}

int cl_make_multi(
	const struct cl_config *config, const struct pando_multi *m, struct cl_request **ret)
{
	if (m == NULL)
		return PANDO_NO_MEMORY;
	struct cl_parts parts;
	int err = m->err != 0 ? m->err : parts_describe(m, &parts);
	if (err != 0)
		return err;
	struct wire_if_request branch = {
		{ m->compares.p, (uint32_t)m->compares.len, m->compare_count }, parts.then_count
	};
	size_t len = m->bytes.len + WIRE_MULTI_HEADER_BYTES;
	if (parts.conditional)
		len += WIRE_MULTI_HEADER_BYTES + wire_if_request_size(&branch);
	struct rt_writer w;
	struct cl_request *r;
	err = request_with_values(config, parts.reads ? WIRE_OP_MULTI_READ : WIRE_OP_MULTI, len,
		m->value_bytes, &r, &w);
	if (err != 0)
		return err;
	if (m->has_ephemeral)
		r->flags |= REQUEST_EPHEMERAL;
	if (has_op(m, WIRE_OP_PANDO_KEYS_ATTRIBUTES))
		r->needs = PANDO_KEYSPACES;
	if (has_op(m, WIRE_OP_PANDO_AMEND))
		r->needs |= PANDO_AMEND;
	if (m->has_guard)
		r->needs |= PANDO_GUARDS;
	if (parts.conditional) {
		wire_multi_header_encode(
			&w, &(struct wire_multi_header){ .type = WIRE_OP_PANDO_IF, .err = -1 });
		wire_if_request_encode(&w, &branch);
	}
	rt_put_bytes(&w, m->bytes.p, m->bytes.len);
	wire_multi_header_encode(
		&w, &(struct wire_multi_header){ .type = -1, .done = true, .err = -1 });
	if (!parts.reads)
		r->flags |= REQUEST_WRITE;
	err = parts_new(m, &parts, &r->parts);
	if (err != 0)
		cl_request_free(r);
	else
		*ret = r;
	return err;
}

/* Makes the request of a multi with one operation, and frees the multi. */
static int make_single(
	const struct cl_config *config, struct pando_multi *m, struct cl_request **ret)
{
	int err = cl_make_multi(config, m, ret);
	if (err == 0)
		(*ret)->parts->single = true;
	pando_multi_free(m);
	return err;
}

int cl_make_create_with_parents(const struct cl_config *config, const char *path,
	const struct pando_node *node, const struct pando_node *parents, struct cl_request **ret)
{
	struct pando_multi *m = cl_multi_new(config);
	pando_multi_create_with_parents(m, path, node, parents);
	return make_single(config, m, ret);
}

int cl_make_delete_recursive(
	const struct cl_config *config, const char *path, unsigned limit, struct cl_request **ret)
{
	struct pando_multi *m = cl_multi_new(config);
	pando_multi_delete_recursive(m, path, limit);
	return make_single(config, m, ret);
}
