/* The KV service. A Range, Put or DeleteRange is a transaction of that one operation. */
#include "daemon/front/etcd/etcd_int.h"

Etcdserverpb__TxnRequest *kv_txn_new(struct arena *arena)
{
	Etcdserverpb__TxnRequest *txn = ARENA_NEW(arena, etcdserverpb__txn_request);
	txn->compare = arena_pointers(arena, 1);
	txn->success = arena_pointers(arena, 1);
	return txn;
}

void kv_txn_require_created(
	struct arena *arena, Etcdserverpb__TxnRequest *txn, struct rt_slice key, int64_t revision)
{
	Etcdserverpb__Compare *compare = ARENA_NEW(arena, etcdserverpb__compare);
	ASSERT(txn->n_compare == 0);
	txn->compare[txn->n_compare++] = compare;
	compare->key = bytes_of_slice(key);
	compare->target = ETCDSERVERPB__COMPARE__COMPARE_TARGET__CREATE;
	compare->target_union_case = ETCDSERVERPB__COMPARE__TARGET_UNION_CREATE_REVISION;
	compare->create_revision = revision;
}

static Etcdserverpb__RequestOp *op_for(struct arena *arena, const void *request)
{
	const ProtobufCMessageDescriptor *type = ((const ProtobufCMessage *)request)->descriptor;
	Etcdserverpb__RequestOp *op = ARENA_NEW(arena, etcdserverpb__request_op);
	void *borrowed = (void *)(uintptr_t)request;
	if (type == &etcdserverpb__range_request__descriptor) {
		op->request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE;
		op->request_range = borrowed;
	} else if (type == &etcdserverpb__put_request__descriptor) {
		op->request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
		op->request_put = borrowed;
	} else if (type == &etcdserverpb__delete_range_request__descriptor) {
		op->request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE;
		op->request_delete_range = borrowed;
	} else {
		ASSERT(type == &etcdserverpb__txn_request__descriptor);
		op->request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN;
		op->request_txn = borrowed;
	}
	return op;
}

void kv_txn_then(struct arena *arena, Etcdserverpb__TxnRequest *txn, const void *request)
{
	ASSERT(txn->n_success == 0);
	txn->success[txn->n_success++] = op_for(arena, request);
}

Etcdserverpb__DeleteRangeRequest *kv_txn_delete(struct arena *arena, struct rt_slice key)
{
	Etcdserverpb__DeleteRangeRequest *request =
		ARENA_NEW(arena, etcdserverpb__delete_range_request);
	request->key = bytes_of_slice(key);
	return request;
}

/* Gives each range its loan, beginning with `next`, and returns the link after the last. */
static struct rt_list *attach_loans(
	struct arena *arena, Etcdserverpb__TxnResponse *txn, struct rt_list *next)
{
	for (size_t i = 0; i < txn->n_responses; i++) {
		Etcdserverpb__ResponseOp *op = txn->responses[i];
		if (op->response_case == ETCDSERVERPB__RESPONSE_OP__RESPONSE_RESPONSE_TXN) {
			next = attach_loans(arena, op->response_txn, next);
			continue;
		}
		ASSERT(op->response_case == ETCDSERVERPB__RESPONSE_OP__RESPONSE_RESPONSE_RANGE);
		struct key_loan *loan = rt_list_entry(next, struct key_loan, link);
		next = next->next;
		if (loan->count > 0) {
			op->response_range->kvs = etcd_lent_list(arena, loan);
			op->response_range->n_kvs = 1;
		}
	}
	return next;
}

static Etcdserverpb__TxnResponse *response_of(
	struct rpc *call, struct arena *arena, struct port_reply *reply)
{
	Etcdserverpb__TxnResponse *txn = etcd_txn_response(arena, &reply->body);
	struct rt_list *loans = port_loans(call->etcd->port);
	struct rt_list *end = call->writing ? loans->next : attach_loans(arena, txn, loans->next);
	ASSERT(end == loans);
	return txn;
}

static void on_single(struct rpc *call, struct arena *arena, struct port_reply *reply)
{
	if (!rpc_expect_ok(call, reply))
		return;
	Etcdserverpb__TxnResponse *txn = response_of(call, arena, reply);
	ASSERT(txn->n_responses == 1);
	Etcdserverpb__ResponseOp *op = txn->responses[0];
	if (op->response_case == ETCDSERVERPB__RESPONSE_OP__RESPONSE_RESPONSE_RANGE) {
		/* A long read shows the revision at which it began. */
		op->response_range->header =
			rpc_header(call, arena, op->response_range->header->revision);
		rpc_answer(call, &op->response_range->base);
	} else if (op->response_case == ETCDSERVERPB__RESPONSE_OP__RESPONSE_RESPONSE_PUT) {
		op->response_put->header = rpc_header(call, arena, reply->header.revision);
		rpc_answer(call, &op->response_put->base);
	} else {
		op->response_delete_range->header = rpc_header(call, arena, reply->header.revision);
		rpc_answer(call, &op->response_delete_range->base);
	}
}

void handle_kv_single(struct rpc *call, struct arena *arena, const void *request)
{
	Etcdserverpb__TxnRequest *txn = kv_txn_new(arena);
	kv_txn_then(arena, txn, request);
	call->borrows = true;
	rpc_ask_txn(call, arena, txn, on_single);
}

static void on_txn(struct rpc *call, struct arena *arena, struct port_reply *reply)
{
	if (!rpc_expect_ok(call, reply))
		return;
	Etcdserverpb__TxnResponse *txn = response_of(call, arena, reply);
	txn->header = rpc_header(call, arena, reply->header.revision);
	rpc_answer(call, &txn->base);
}

void handle_kv_txn(struct rpc *call, struct arena *arena, const void *request)
{
	call->borrows = true;
	rpc_ask_txn(call, arena, request, on_txn);
}

void handle_kv_compact(struct rpc *call, struct arena *arena, const void *request)
{
	const Etcdserverpb__CompactionRequest *compaction = request;
	rpc_ask(call, WIRE_OP_PANDO_KEYS_COMPACT,
		ARENA_ENCODE(
			arena, keys_compact_request, rpc_space(call, false), compaction->revision),
		rpc_answer_with_header);
}
