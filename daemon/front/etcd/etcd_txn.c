/* Translates etcd's transactions into those of keys.def, and their results back. */
#include "daemon/front/etcd/etcd_codec.h"

#include <stdcountof.h>

#include "daemon/front/port/port_keys.h"

#define EMPTY_KEY etcd_status_of_keys(KEYS_STATUS_EMPTY_KEY)

/* ---- Requests ---- */

struct translation {
	struct rt_buf *out;
	bool writes;
	unsigned stale_ranges, other_ops;
};

static struct keys_span span_of(ProtobufCBinaryData key, ProtobufCBinaryData end)
{
	return (struct keys_span){ slice_of_bytes(key), slice_of_bytes(end) };
}

static struct etcd_status translate_range(
	struct translation *t, const Etcdserverpb__RangeRequest *range)
{
	/* by etcd's SortTarget */
	static const uint8_t targets[] = { KEYS_TARGET_KEY, KEYS_TARGET_VERSION,
		KEYS_TARGET_CREATE_REVISION, KEYS_TARGET_MOD_REVISION, KEYS_TARGET_VALUE };
	const unsigned descend = ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__DESCEND;
	if (range->key.len == 0)
		return EMPTY_KEY;
	if ((unsigned)range->sort_target >= countof(targets) ||
		(unsigned)range->sort_order > descend)
		return ETCD_STATUS(INVALID_ARGUMENT, "etcdserver: invalid sort option");
	unsigned flags = ((unsigned)range->sort_order == descend ? KEYS_RANGE_FLAG_DESCENDING : 0) |
			 (range->keys_only ? KEYS_RANGE_FLAG_KEYS_ONLY : 0) |
			 (range->count_only ? KEYS_RANGE_FLAG_COUNT_ONLY : 0);
	RT_PUT(t->out, keys_range, .span = span_of(range->key, range->range_end),
		.revision = range->revision, .limit = range->limit,
		.sort = targets[range->sort_target], .flags = (uint8_t)flags,
		.min_mod_revision = range->min_mod_revision,
		.max_mod_revision = range->max_mod_revision,
		.min_create_revision = range->min_create_revision,
		.max_create_revision = range->max_create_revision);
	return ETCD_OK;
}

static struct etcd_status translate_put(struct translation *t, const Etcdserverpb__PutRequest *put)
{
	if (put->key.len == 0)
		return EMPTY_KEY;
	if (put->ignore_value && put->value.len > 0)
		return ETCD_STATUS(INVALID_ARGUMENT, "etcdserver: value is provided");
	if (put->ignore_lease && put->lease != 0)
		return ETCD_STATUS(INVALID_ARGUMENT, "etcdserver: lease is provided");
	unsigned flags = (put->prev_kv ? KEYS_PUT_FLAG_PREVIOUS : 0) |
			 (put->ignore_value ? KEYS_PUT_FLAG_KEEP_VALUE : 0) |
			 (put->ignore_lease ? KEYS_PUT_FLAG_SAME_LEASE : 0);
	t->writes = true;
	RT_PUT(t->out, keys_put, .key = slice_of_bytes(put->key),
		.value = slice_of_bytes(put->value), .lease = put->lease, .flags = (uint8_t)flags);
	return ETCD_OK;
}

static struct etcd_status translate_delete(
	struct translation *t, const Etcdserverpb__DeleteRangeRequest *request)
{
	if (request->key.len == 0)
		return EMPTY_KEY;
	t->writes = true;
	RT_PUT(t->out, keys_delete, .span = span_of(request->key, request->range_end),
		.previous = request->prev_kv != 0);
	return ETCD_OK;
}

static struct etcd_status translate_compare(
	const Etcdserverpb__Compare *compare, struct keys_compare *ret)
{
	/* by etcd's CompareResult and CompareTarget */
	static const uint8_t relations[] = { WIRE_COMPARE_RELATION_EQUAL,
		WIRE_COMPARE_RELATION_GREATER, WIRE_COMPARE_RELATION_LESS,
		WIRE_COMPARE_RELATION_NOT_EQUAL };
	static const uint8_t targets[] = { KEYS_TARGET_VERSION, KEYS_TARGET_CREATE_REVISION,
		KEYS_TARGET_MOD_REVISION, KEYS_TARGET_VALUE, KEYS_TARGET_LEASE };
	if (compare->key.len == 0)
		return EMPTY_KEY;
	unsigned target = (unsigned)compare->target;
	if ((unsigned)compare->result >= countof(relations) || target >= countof(targets))
		return ETCD_STATUS(
			INVALID_ARGUMENT, "pando: a comparison has an unknown result or target");
	*ret = (struct keys_compare){ .span = span_of(compare->key, compare->range_end),
		.target = targets[target],
		.relation = relations[compare->result],
		.value = rt_slice_str("") };
	/* The operands are numbered in the order of the targets. */
	if ((unsigned)compare->target_union_case !=
		ETCDSERVERPB__COMPARE__TARGET_UNION_VERSION + target)
		return ETCD_OK;
	if (ret->target == KEYS_TARGET_VALUE)
		ret->value = slice_of_bytes(compare->value);
	else
		ret->number = compare->version; /* or another number of the union */
	return ETCD_OK;
}

static struct etcd_status translate_compares(
	struct translation *t, const Etcdserverpb__TxnRequest *request)
{
	port_put_count(t->out, request->n_compare);
	for (size_t i = 0; i < request->n_compare; i++) {
		struct keys_compare c = { 0 };
		struct etcd_status status = translate_compare(request->compare[i], &c);
		if (status.code != GRPC_OK)
			return status;
		RT_PUT(t->out, keys_compare, c.span, c.target, c.relation, c.number, c.value);
	}
	return ETCD_OK;
}

static struct etcd_status translate_txn(
	struct translation *t, const Etcdserverpb__TxnRequest *request, size_t max_ops);

static struct etcd_status translate_op(
	struct translation *t, const Etcdserverpb__RequestOp *op, size_t max_ops)
{
	/* by the number of RequestOp's field */
	static const uint8_t kinds[] = { 0, KEYS_OP_KIND_RANGE, KEYS_OP_KIND_PUT,
		KEYS_OP_KIND_DELETE, KEYS_OP_KIND_TXN };
	ASSERT((unsigned)op->request_case < countof(kinds));
	uint8_t kind = kinds[op->request_case];
	bool stale = kind == KEYS_OP_KIND_RANGE && op->request_range->serializable;
	t->stale_ranges += stale;
	t->other_ops += !stale;
	RT_PUT(t->out, keys_op, .kind = kind, .body = rt_slice_str(""));
	size_t body_at = t->out->len;
	/* This is etcd's answer to an operation of no known kind. */
	struct etcd_status status = etcd_status_of_keys(KEYS_STATUS_KEY_NOT_FOUND);
	if (kind == KEYS_OP_KIND_RANGE)
		status = translate_range(t, op->request_range);
	else if (kind == KEYS_OP_KIND_PUT)
		status = translate_put(t, op->request_put);
	else if (kind == KEYS_OP_KIND_DELETE)
		status = translate_delete(t, op->request_delete_range);
	else if (kind == KEYS_OP_KIND_TXN)
		status = translate_txn(t, op->request_txn, max_ops);
	port_close_buffer(t->out, body_at);
	return status;
}

static struct etcd_status translate_branch(
	struct translation *t, Etcdserverpb__RequestOp *const *ops, size_t count, size_t max_ops)
{
	struct etcd_status status = ETCD_OK;
	port_put_count(t->out, count);
	for (size_t i = 0; i < count && status.code == GRPC_OK; i++)
		status = translate_op(t, ops[i], max_ops);
	return status;
}

static struct etcd_status translate_txn(
	struct translation *t, const Etcdserverpb__TxnRequest *request, size_t max_ops)
{
	size_t ops = request->n_success > request->n_failure ? request->n_success
							     : request->n_failure;
	ops = request->n_compare > ops ? request->n_compare : ops;
	if (ops > max_ops)
		return etcd_status_of_keys(KEYS_STATUS_TOO_MANY_OPS);
	struct etcd_status status = translate_compares(t, request);
	if (status.code == GRPC_OK)
		status = translate_branch(t, request->success, request->n_success, max_ops - ops);
	if (status.code == GRPC_OK)
		status = translate_branch(t, request->failure, request->n_failure, max_ops - ops);
	return status;
}

struct etcd_status etcd_txn_translate(const Etcdserverpb__TxnRequest *request,
	struct keys_space space, struct rt_buf *out, bool *ret_writes)
{
	struct translation t = { .out = out };
	size_t space_at = out->len, space_bytes = keys_space_size(&space);
	(void)rt_buf_grow(out, space_bytes);
	struct etcd_status status = translate_txn(&t, request, KEYS_TXN_OPS);
	if (status.code != GRPC_OK)
		return status;
	/* Our encoding is the longer one, so this spares small writes the second measurement. */
	if (t.writes && out->len > ETCD_WRITE_BYTES &&
		etcd_protobuf_encode(&request->base, NULL) > ETCD_WRITE_BYTES)
		return ETCD_TOO_LARGE;
	if (t.stale_ranges > 0 && t.other_ops == 0)
		space.flags |= KEYS_SPACE_FLAG_STALE;
	struct rt_writer w = rt_writer_of(out->p + space_at, space_bytes);
	keys_space_encode(&w, &space);
	*ret_writes = t.writes;
	return ETCD_OK;
}

/* ---- Results ---- */

Mvccpb__KeyValue *etcd_key_value(struct arena *arena, const struct keys_pair *pair)
{
	Mvccpb__KeyValue *kv = ARENA_NEW(arena, mvccpb__key_value);
	kv->key = bytes_of_slice(pair->key);
	kv->value = bytes_of_slice(pair->value);
	kv->create_revision = pair->create_revision;
	kv->mod_revision = pair->mod_revision;
	kv->version = pair->version;
	kv->lease = pair->lease;
	return kv;
}

static Mvccpb__KeyValue **key_values(struct arena *arena, struct rt_vec pairs, size_t *ret_count)
{
	size_t count = pairs.count > 0 ? (size_t)pairs.count : 0;
	Mvccpb__KeyValue **all = arena_pointers(arena, count);
	struct rt_reader r = rt_reader_of_vec(pairs);
	for (size_t i = 0; i < count; i++) {
		struct keys_pair pair;
		PORT_DECODE(&r, keys_pair, &pair);
		all[i] = etcd_key_value(arena, &pair);
	}
	*ret_count = count;
	return all;
}

static Mvccpb__KeyValue *only_key_value(struct arena *arena, struct rt_vec pairs)
{
	size_t count;
	Mvccpb__KeyValue **all = key_values(arena, pairs, &count);
	return count > 0 ? all[0] : NULL;
}

Mvccpb__Event *etcd_event(struct arena *arena, const struct key_item *event)
{
	Mvccpb__Event *out = ARENA_NEW(arena, mvccpb__event);
	if (event->deleted)
		out->type = MVCCPB__EVENT__EVENT_TYPE__DELETE;
	out->kv = etcd_key_value(arena, &event->pair);
	out->prev_kv = event->has_previous ? etcd_key_value(arena, &event->previous) : NULL;
	return out;
}

static Etcdserverpb__ResponseHeader *header_at(struct arena *arena, int64_t revision)
{
	Etcdserverpb__ResponseHeader *header = ARENA_NEW(arena, etcdserverpb__response_header);
	header->revision = revision;
	return header;
}

static Etcdserverpb__RangeResponse *range_response(struct arena *arena, struct rt_reader *r)
{
	struct keys_range_result result;
	PORT_DECODE(r, keys_range_result, &result);
	Etcdserverpb__RangeResponse *out = ARENA_NEW(arena, etcdserverpb__range_response);
	out->header = header_at(arena, result.revision);
	out->kvs = key_values(arena, result.pairs, &out->n_kvs);
	out->more = result.more;
	out->count = result.count;
	return out;
}

static Etcdserverpb__PutResponse *put_response(struct arena *arena, struct rt_reader *r)
{
	struct keys_put_result result;
	PORT_DECODE(r, keys_put_result, &result);
	Etcdserverpb__PutResponse *out = ARENA_NEW(arena, etcdserverpb__put_response);
	out->header = header_at(arena, result.revision);
	out->prev_kv = only_key_value(arena, result.previous);
	return out;
}

static Etcdserverpb__DeleteRangeResponse *delete_response(struct arena *arena, struct rt_reader *r)
{
	struct keys_delete_result result;
	PORT_DECODE(r, keys_delete_result, &result);
	Etcdserverpb__DeleteRangeResponse *out =
		ARENA_NEW(arena, etcdserverpb__delete_range_response);
	out->header = header_at(arena, result.revision);
	out->deleted = result.deleted;
	out->prev_kvs = key_values(arena, result.previous, &out->n_prev_kvs);
	return out;
}

static Etcdserverpb__ResponseOp *op_response(
	struct arena *arena, const struct keys_op_result *result)
{
	Etcdserverpb__ResponseOp *out = ARENA_NEW(arena, etcdserverpb__response_op);
	struct rt_reader body = rt_reader_of(result->body.p, result->body.len);
	switch (result->kind) {
	case KEYS_OP_KIND_RANGE:
		out->response_case = ETCDSERVERPB__RESPONSE_OP__RESPONSE_RESPONSE_RANGE;
		out->response_range = range_response(arena, &body);
		return out;
	case KEYS_OP_KIND_PUT:
		out->response_case = ETCDSERVERPB__RESPONSE_OP__RESPONSE_RESPONSE_PUT;
		out->response_put = put_response(arena, &body);
		return out;
	case KEYS_OP_KIND_DELETE:
		out->response_case = ETCDSERVERPB__RESPONSE_OP__RESPONSE_RESPONSE_DELETE_RANGE;
		out->response_delete_range = delete_response(arena, &body);
		return out;
	default:
		ASSERT(result->kind == KEYS_OP_KIND_TXN);
		out->response_case = ETCDSERVERPB__RESPONSE_OP__RESPONSE_RESPONSE_TXN;
		out->response_txn = etcd_txn_response(arena, &body);
		return out;
	}
}

Etcdserverpb__TxnResponse *etcd_txn_response(struct arena *arena, struct rt_reader *result)
{
	struct keys_txn_result txn;
	PORT_DECODE(result, keys_txn_result, &txn);
	Etcdserverpb__TxnResponse *out = ARENA_NEW(arena, etcdserverpb__txn_response);
	out->header = header_at(arena, 0);
	out->succeeded = txn.succeeded;
	out->n_responses = txn.results.count > 0 ? (size_t)txn.results.count : 0;
	out->responses = arena_pointers(arena, out->n_responses);
	struct rt_reader r = rt_reader_of_vec(txn.results);
	for (size_t i = 0; i < out->n_responses; i++) {
		struct keys_op_result one;
		PORT_DECODE(&r, keys_op_result, &one);
		out->responses[i] = op_response(arena, &one);
	}
	return out;
}
