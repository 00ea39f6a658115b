#include "tests/sim/sim_intent.h"

#include <stdio.h>

#include "schema/runtime/rt_acl.h"
#include "tests/lib/c/make.h"

/* ---- requests ---- */

static void encode_variant(struct rt_buf *b, const struct load_op *o)
{
	struct rt_slice path = rt_slice_str(o->path);
	int32_t op = o->op == WIRE_OP_CREATE   ? WIRE_OP_PANDO_CREATE_PARENTS
		     : o->op == WIRE_OP_DELETE ? WIRE_OP_REMOVE_RECURSIVE
					       : WIRE_OP_CHECK_NOT_EXISTS;
	MAKE(b, wire_multi_header, { .type = op, .err = -1 });
	if (o->op == WIRE_OP_CREATE)
		MAKE(b, wire_create_parents_request,
			{ .node = { path, rt_slice_str(o->data), rt_inherited_acl(), load_mode(o),
				  0 },
				.parent_acl = rt_inherited_acl() });
	else if (o->op == WIRE_OP_DELETE)
		MAKE(b, wire_remove_recursive_request, { path, LOAD_SUBTREE_LIMIT });
	else
		MAKE(b, wire_check_version_request, { path, -1 });
}

static void encode_guarded(struct rt_buf *b, const struct load_op *o)
{
	struct rt_slice path = rt_slice_str(o->path);
	bool is_set = o->op == WIRE_OP_SET_DATA;
	MAKE(b, wire_multi_header,
		{ .type = is_set ? WIRE_OP_PANDO_GUARDED_SET : WIRE_OP_PANDO_GUARDED_REMOVE,
			.err = -1 });
	if (is_set)
		MAKE(b, wire_guarded_set_request,
			{ { path, rt_slice_str(o->data), o->version },
				{ WIRE_GUARD_CONTAINER, o->guard_zxid } });
	else
		MAKE(b, wire_guarded_remove_request,
			{ { path, LOAD_SUBTREE_LIMIT }, { o->guard_zxid } });
}

static void encode_condition(struct rt_buf *b, const struct load_request *q, struct rt_slice path)
{
	struct rt_buf compare;
	rt_buf_init(&compare, 256);
	MAKE(&compare, wire_compare,
		{ .path = path,
			.target = WIRE_COMPARE_TARGET_MZXID,
			.relation = WIRE_COMPARE_RELATION_EQUAL,
			.number = q->if_mzxid });
	MAKE(b, wire_multi_header, { .type = WIRE_OP_PANDO_IF, .err = -1 });
	MAKE(b, wire_if_request, { { compare.p, (uint32_t)compare.len, 1 }, q->count });
	rt_buf_done(&compare);
}

static void encode_multi(struct rt_buf *b, const struct load_request *q)
{
	char path[16];
	snprintf(path, sizeof path, "/k%u", q->key);
	if (q->conditional)
		encode_condition(b, q, rt_slice_str(path));
	for (const struct load_op *o = q->ops; o < q->ops + q->count; o++) {
		if (o->guarded) {
			encode_guarded(b, o);
		} else if (o->variant && o->op != WIRE_OP_SET_DATA) {
			encode_variant(b, o);
		} else {
			MAKE(b, wire_multi_header, { .type = o->op, .err = -1 });
			load_encode(b, o, false);
		}
	}
	if (q->conditional) {
		MAKE(b, wire_multi_header, { .type = WIRE_OP_GET_DATA, .err = -1 });
		MAKE(b, wire_path_watch_request, { rt_slice_str(path), false });
	}
	MAKE(b, wire_multi_header, { .type = -1, .done = true, .err = -1 });
}

bool intent_is_logged(const struct load_request *q, const struct model_entry *e)
{
	struct rt_buf b;
	rt_buf_init(&b, 4096);
	if (q->op == WIRE_OP_MULTI)
		encode_multi(&b, q);
	else
		load_encode(&b, &q->ops[0], false);
	int32_t op = q->ops[0].ttl_ms > 0      ? WIRE_OP_CREATE_TTL
		     : q->ops[0].container     ? WIRE_OP_CREATE_CONTAINER
		     : q->op == WIRE_OP_CREATE ? WIRE_OP_CREATE2
					       : q->op;
	bool same = e->op == op && rt_slice_eq(e->request, make_slice(&b));
	rt_buf_done(&b);
	return same;
}

/* ---- replies ---- */

static bool is_stat(const struct pando_stat *a, const struct wire_stat *b)
{
	return a != NULL && a->czxid == b->czxid && a->mzxid == b->mzxid && a->pzxid == b->pzxid &&
	       a->ctime == b->ctime && a->mtime == b->mtime && a->version == b->version &&
	       a->cversion == b->cversion && a->aversion == b->aversion &&
	       a->data_length == b->data_length && a->num_children == b->num_children;
}

bool intent_shows(const struct pando_stat *stat, const struct mtree_state *node)
{
	return is_stat(stat, &node->stat) && stat->ephemeral_owner == node->stat.ephemeral_owner &&
	       stat->container == node->container && stat->ttl_ms == node->ttl_ms;
}

/* Reads the answer to one operation. */
static bool is_answer(const struct pando_reply *reply, int32_t op, struct rt_reader *r)
{
	struct wire_stat stat;
	if (op == WIRE_OP_ERROR)
		return reply->result == rt_get_i32(r);
	bool creates = op == WIRE_OP_CREATE || op == WIRE_OP_CREATE2 ||
		       op == WIRE_OP_CREATE_CONTAINER || op == WIRE_OP_CREATE_TTL;
	if (reply->result != PANDO_OK ||
		(creates && (reply->path == NULL || !rt_slice_is(rt_get_slice(r), reply->path))) ||
		(op == WIRE_OP_GET_DATA &&
			!rt_slice_eq(rt_get_slice(r), rt_slice_of(reply->data, reply->data_len))))
		return false;
	bool has_stat = op == WIRE_OP_SET_DATA || op == WIRE_OP_GET_DATA ||
			(creates && op != WIRE_OP_CREATE);
	return !has_stat || (wire_stat_decode(r, &stat) == 0 && is_stat(reply->stat, &stat));
}

bool intent_is_reported(const struct pando_reply *reply, const struct model_entry *e)
{
	struct rt_reader r = rt_reader_of(e->reply.p, e->reply.len);
	if (e->op != WIRE_OP_MULTI)
		return is_answer(reply, e->op, &r);
	size_t count = 0;
	struct wire_multi_header h;
	struct wire_if_response branch;
	while (wire_multi_header_decode(&r, &h) == 0 && !h.done) {
		if (h.type == WIRE_OP_PANDO_IF) {
			if (wire_if_response_decode(&r, &branch) != 0 ||
				reply->number != branch.first_false + 1)
				return false;
		} else if (count == reply->parts_count ||
			   !is_answer(&reply->parts[count++], h.type, &r)) {
			return false;
		}
	}
	return count == reply->parts_count;
}
