/* Requests about a keyspace as a whole (schema/keys.def), and their replies. */
#include "libclient/core/cl_int.h"
#include "schema/keys_gen.h"

_Static_assert((int)PANDO_DIALECT_ETCD == KEYS_DIALECT_ETCD &&
		       (int)PANDO_DIALECT_CONSUL == KEYS_DIALECT_CONSUL,
	"they are sent as they are");

bool keys_frame_fits(size_t bytes, size_t value_bytes, size_t limit)
{
	return bytes <= limit || (bytes - value_bytes <= limit && bytes <= KEYS_REQUEST_BYTES);
}

/* *ret is valid until temp_done, which must be called even after a failure. */
static int space_get(struct temp *t, const struct cl_config *config, const char *root,
	enum pando_dialect dialect, struct keys_space *ret)
{
	*ret = (struct keys_space){ .dialect = (uint8_t)dialect };
	int err = path_get(t, config, root, &ret->root);
	bool is_known = dialect == PANDO_DIALECT_ETCD || dialect == PANDO_DIALECT_CONSUL;
	return err == 0 && (!is_known || ret->root.len > KEYS_ROOT_BYTES) ? PANDO_INVALID : err;
}

int cl_make_keyspace_open(const struct cl_config *config, const char *root,
	enum pando_dialect dialect, int64_t min_revision, struct cl_request **ret)
{
	struct temp t;
	struct rt_writer w;
	struct keys_open_request b = { .min_revision = min_revision };
	int err = space_get(&t, config, root, dialect, &b.space);
	if (err == 0)
		err = request_new(
			config, WIRE_OP_PANDO_KEYS_OPEN, keys_open_request_size(&b), ret, &w);
	if (err == 0) {
		keys_open_request_encode(&w, &b);
		(*ret)->needs = PANDO_KEYSPACES;
	}
	temp_done(&t);
	return err;
}

static int make_read(const struct cl_config *config, const char *root, enum pando_dialect dialect,
	struct rt_vec operations, struct cl_request **ret)
{
	struct temp t;
	struct rt_writer w;
	struct keys_txn_request b = { .txn.success = operations };
	int err = space_get(&t, config, root, dialect, &b.space);
	if (err == 0)
		err = request_new(
			config, WIRE_OP_PANDO_KEYS_READ, keys_txn_request_size(&b), ret, &w);
	if (err == 0) {
		keys_txn_request_encode(&w, &b);
		(*ret)->needs = PANDO_KEYSPACES;
	}
	temp_done(&t);
	return err;
}

static int make_range(const struct cl_config *config, const char *root, enum pando_dialect dialect,
	const struct keys_range *range, struct cl_request **ret)
{
	size_t body_bytes = keys_range_size(range);
	struct keys_op op = { .kind = KEYS_OP_KIND_RANGE, .body = rt_slice_str("") };
	size_t op_bytes = keys_op_size(&op) + body_bytes;
	uint8_t *room = cl_alloc(body_bytes + op_bytes);
	if (room == NULL)
		return PANDO_NO_MEMORY;
	struct rt_writer w = rt_writer_of(room, body_bytes + op_bytes);
	keys_range_encode(&w, range);
	op.body = rt_slice_of(room, body_bytes);
	keys_op_encode(&w, &op);
	ASSERT(!w.full);
	int err = make_read(config, root, dialect,
		(struct rt_vec){ room + body_bytes, (uint32_t)op_bytes, 1 }, ret);
	cl_release(room);
	return err;
}

int cl_make_keyspace_query(const struct cl_config *config, const char *root,
	enum pando_dialect dialect, enum pando_keyspace_figure figure, struct cl_request **ret)
{
	const struct rt_slice zero = rt_slice_of("", 1);
	const struct keys_range all = { .span = { zero, zero },
		.flags = KEYS_RANGE_FLAG_COUNT_ONLY };
	if (figure == PANDO_KEYSPACE_REVISION)
		return make_read(config, root, dialect, (struct rt_vec){ 0 }, ret);
	return figure == PANDO_KEYSPACE_KEYS ? make_range(config, root, dialect, &all, ret)
					     : PANDO_INVALID;
}

int cl_make_keyspace_flags(const struct cl_config *config, const char *root, const void *key,
	size_t key_len, struct cl_request **ret)
{
	if (key == NULL || key_len == 0 || key_len > KEYS_KEY_BYTES)
		return PANDO_INVALID;
	const struct keys_range one = { .span = { rt_slice_of(key, key_len), rt_slice_str("") },
		.flags = KEYS_RANGE_FLAG_KEYS_ONLY };
	return make_range(config, root, PANDO_DIALECT_CONSUL, &one, ret);
}

/* The flags of the range's pair; without one, its count. */
static bool get_figure(struct rt_vec results, int64_t *ret)
{
	struct rt_reader r = rt_reader_of_vec(results);
	struct keys_op_result op;
	struct keys_range_result range;
	if (keys_op_result_decode(&r, &op) != 0)
		return false;
	r = rt_reader_of(op.body.p, op.body.len);
	if (keys_range_result_decode(&r, &range) != 0)
		return false;
	struct keys_pair pair = { 0 };
	r = rt_reader_of_vec(range.pairs);
	if (range.pairs.count > 0 && keys_pair_decode(&r, &pair) != 0)
		return false;
	*ret = range.pairs.count > 0 ? (int64_t)pair.user_flags : range.count;
	return true;
}

bool keys_reply(struct rt_reader *body, int32_t op, struct pando_reply *reply)
{
	struct keys_header header;
	struct keys_txn_result txn;
	if (keys_header_decode(body, &header) != 0)
		return false;
	reply->number = header.revision;
	switch (header.status) {
	case KEYS_STATUS_OK:
		return op == WIRE_OP_PANDO_KEYS_OPEN ||
		       (keys_txn_result_decode(body, &txn) == 0 &&
			       (txn.results.count <= 0 || get_figure(txn.results, &reply->number)));
	case KEYS_STATUS_ROOT_TAKEN:
		reply->result = PANDO_NODE_EXISTS;
		return true;
	case KEYS_STATUS_NOT_EMPTY:
		reply->result = PANDO_NOT_EMPTY;
		return true;
	default:
		return false;
	}
}
