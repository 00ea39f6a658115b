/* What etcd's port decodes. The first byte chooses the form, and the second the type of request.
 *
 * A message must come back from JSON as it went in, and a transaction that the port accepts must become
 * one that the server can decode. */
#include <stdcountof.h>

#include "tests/fuzz/fuzz.h"

#include "daemon/front/etcd/etcd_permission.h"

enum form { FORM_PROTOBUF, FORM_JSON, FORM_GZIP, FORM_METADATA, FORMS };

static const ProtobufCMessageDescriptor *const types[] = {
	&etcdserverpb__txn_request__descriptor,
	&etcdserverpb__watch_request__descriptor,
	&etcdserverpb__lease_time_to_live_request__descriptor,
	&etcdserverpb__alarm_request__descriptor,
	&etcdserverpb__authenticate_request__descriptor,
	&v3electionpb__proclaim_request__descriptor,
};

static struct rt_slice slice_of(const struct rt_buf *b) { return rt_slice_of(b->p, b->len); }

static void check_txn(const struct keys_txn *txn);

static void check_branch(struct rt_vec ops)
{
	struct rt_reader each = rt_reader_of_vec(ops);
	for (int32_t i = 0; i < ops.count; i++) {
		struct keys_op op = { 0 };
		struct keys_txn nested = { 0 };
		ASSERT(keys_op_decode(&each, &op) == 0);
		struct rt_reader body = rt_reader_of(op.body.p, op.body.len);
		if (op.kind == KEYS_OP_KIND_RANGE)
			ASSERT(keys_range_decode(&body, &(struct keys_range){ 0 }) == 0);
		else if (op.kind == KEYS_OP_KIND_PUT)
			ASSERT(keys_put_decode(&body, &(struct keys_put){ 0 }) == 0);
		else if (op.kind == KEYS_OP_KIND_DELETE)
			ASSERT(keys_delete_decode(&body, &(struct keys_delete){ 0 }) == 0);
		else
			ASSERT(op.kind == KEYS_OP_KIND_TXN && keys_txn_decode(&body, &nested) == 0);
		ASSERT(rt_left(&body) == 0);
		check_txn(&nested);
	}
	ASSERT(rt_left(&each) == 0);
}

static void check_txn(const struct keys_txn *txn)
{
	struct rt_reader each = rt_reader_of_vec(txn->compares);
	for (int32_t i = 0; i < txn->compares.count; i++)
		ASSERT(keys_compare_decode(&each, &(struct keys_compare){ 0 }) == 0);
	ASSERT(rt_left(&each) == 0);
	check_branch(txn->success);
	check_branch(txn->failure);
}

static void check_message(struct arena *arena, const ProtobufCMessage *message)
{
	struct port_body first, second;
	port_body_init(&first, NULL, NULL, NULL);
	port_body_init(&second, NULL, NULL, NULL);
	etcd_json_encode(message, &first);
	ASSERT(etcd_json_encode(message, NULL) == first.text.len);
	struct rt_slice text = slice_of(&first.text);
	ProtobufCMessage *again = NULL;
	ASSERT(etcd_json_decode(arena, message->descriptor, &text, &again).code == GRPC_OK);
	etcd_json_encode(again, &second);
	ASSERT(text.len == 0 && rt_slice_eq(slice_of(&first.text), slice_of(&second.text)));
	port_body_done(&first);
	port_body_done(&second);

	uint8_t *packed = arena_alloc(arena, protobuf_c_message_get_packed_size(again));
	size_t len = protobuf_c_message_pack(again, packed);
	/* Only a watch's filters are packed, which no reply has. */
	if (again->descriptor != &etcdserverpb__watch_request__descriptor)
		ASSERT(etcd_protobuf_encode(again, &first) == len &&
			(len == 0 || rt_slice_eq(slice_of(&first.text), rt_slice_of(packed, len))));
	port_body_done(&first);

	bool writes;
	struct keys_txn_request request = { .space.root = rt_slice_str("/etcd") };
	if (message->descriptor == &etcdserverpb__txn_request__descriptor &&
		etcd_txn_translate((const void *)message, request.space, &first.text, &writes)
				.code == GRPC_OK) {
		struct rt_reader r = rt_reader_of(first.text.p, first.text.len);
		ASSERT(keys_txn_request_decode(&r, &request) == 0 && rt_left(&r) == 0);
		check_txn(&request.txn);
	}
	port_body_done(&first);
}

static void *allocate(void *arena, size_t bytes) { return arena_alloc(arena, bytes); }

static void release_nothing(void *arena, void *p) {}

/* protobuf-c refuses varints with padding, and loses fields when it merges two values of a message, which only a
 * ProclaimRequest can have. */
static void compare_decoders(
	struct arena *arena, const ProtobufCMessage *ours, struct rt_slice input)
{
	ProtobufCAllocator allocator = { allocate, release_nothing, arena };
	ProtobufCMessage *theirs =
		protobuf_c_message_unpack(ours->descriptor, &allocator, input.len, input.p);
	if (theirs == NULL || ours->descriptor == &v3electionpb__proclaim_request__descriptor)
		return;
	struct port_body a, b;
	port_body_init(&a, NULL, NULL, NULL);
	port_body_init(&b, NULL, NULL, NULL);
	etcd_json_encode(ours, &a);
	etcd_json_encode(theirs, &b);
	ASSERT(rt_slice_eq(slice_of(&a.text), slice_of(&b.text)));
	port_body_done(&a);
	port_body_done(&b);
}

static void check_metadata(struct rt_slice text, struct rt_buf *token)
{
	int64_t ms;
	ASSERT(!etcd_parse_timeout(text, &ms) || ms >= 0);
	struct rt_buf credential, again;
	rt_buf_init(&credential, text.len);
	rt_buf_init(&again, text.len);
	static const struct accounts_key key = { { 1 } };
	if (etcd_parse_token(text, &key, &credential)) {
		ASSERT(etcd_format_token(
			&credential, credential.len % 2 == 0 ? &key : NULL, token));
		ASSERT(etcd_parse_token(slice_of(token), &key, &again));
		ASSERT(rt_slice_eq(slice_of(&credential), slice_of(&again)));
	}
	rt_buf_done(&credential);
	rt_buf_done(&again);
}

/* A grant must mean the very range that was asked for. */
static void check_permission(struct arena *arena, struct rt_slice key)
{
	struct rt_slice root = rt_slice_str("/etcd"), end = rt_slice_str("");
	if (key.len > 0 && key.p[key.len - 1] == '/') {
		char *text = arena_text(arena, key);
		text[key.len - 1]++;
		end = rt_slice_of(text, key.len);
	}
	struct policy_rule grant = permission_grant(arena, root, key, end);
	grant.rights = POLICY_NODE_RIGHTS;
	if (policy_is_range(&grant) && policy_check_range(grant.keys) != NULL)
		return;
	const Etcdserverpb__Permission *back = permission_of_grant(arena, root, &grant);
	ASSERT(back != NULL && rt_slice_eq(slice_of_bytes(back->key), key) &&
		rt_slice_eq(slice_of_bytes(back->range_end), end));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t len)
{
	if (len < 2)
		return 0;
	enum form form = data[0] % FORMS;
	const ProtobufCMessageDescriptor *type = types[data[1] % countof(types)];
	struct rt_slice input = rt_slice_of(data + 2, len - 2);
	struct arena arena;
	struct rt_buf scratch;
	ProtobufCMessage *message;
	arena_init(&arena);
	rt_buf_init(&scratch, ETCD_MESSAGE_BYTES);
	if (form == FORM_METADATA) {
		check_metadata(input, &scratch);
		check_permission(&arena, input);
	} else if (form == FORM_JSON) {
		while (etcd_json_decode(&arena, type, &input, &message).code == GRPC_OK)
			check_message(&arena, message);
	} else if (form == FORM_PROTOBUF || etcd_gunzip(input, &scratch).code == GRPC_OK) {
		input = form == FORM_GZIP ? slice_of(&scratch) : input;
		if (etcd_protobuf_decode(&arena, type, input, &message).code == GRPC_OK) {
			compare_decoders(&arena, message, input);
			check_message(&arena, message);
		}
	}
	rt_buf_done(&scratch);
	arena_done(&arena);
	return 0;
}
