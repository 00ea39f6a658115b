/* What Consul's clients send. What is accepted becomes a request that apply can decode. */
#include "daemon/core/state/keys/keyspace.h"
#include "daemon/front/consul/consul_int.h"
#include "schema/runtime/rt_mem.h"
#include "tests/fuzz/fuzz.h"

static void check_txn(struct rt_slice body)
{
	struct consul_txn txn;
	struct consul_error error;
	bool good = consul_txn_parse(body, &txn, &error);
	ASSERT(good || error.status == 400 || error.status == 413);
	for (size_t i = 0; good && i < txn.count; i++)
		good = txn.ops[i].verb != CONSUL_UNKNOWN_VERB;
	if (good) {
		struct keys_space space = { rt_slice_str("/consul"), KEYS_DIALECT_CONSUL, 0 };
		struct keys_txn_request request;
		struct rt_buf encoded;
		rt_buf_init(&encoded, SIZE_MAX);
		consul_encode_ops(space, txn.ops, txn.count, &encoded);
		struct rt_reader reader = rt_reader_of(encoded.p, encoded.len);
		PORT_DECODE(&reader, keys_txn_request, &request);
		ASSERT(!keyspace_txn_check(&request).is_malformed);
		rt_buf_done(&encoded);
	}
	consul_txn_done(&txn);
}

static void check_session(struct rt_slice body)
{
	struct rt_buf note;
	struct keys_lease lease;
	struct consul_error error;
	rt_buf_init(&note, SIZE_MAX);
	if (consul_session_parse(body, "node", &note, &lease, &error)) {
		ASSERT(lease.ttl_ms == 0 || lease.ttl_ms >= 2 * CONSUL_TTL_MIN_MS);
		ASSERT(lease.lock_delay_ms >= 0 && lease.lock_delay_ms <= KEYS_LOCK_DELAY_MS);
		ASSERT(lease.note.len <= KEYS_LEASE_NOTE_BYTES);
	}
	rt_buf_done(&note);
}

/* A redirection must not lead to another, and an ID must come back as it was given. */
static void check_text(const char *path)
{
	struct rt_buf once, twice;
	int64_t lease, again;
	rt_buf_init(&once, SIZE_MAX);
	rt_buf_init(&twice, SIZE_MAX);
	consul_clean_path(path, &once);
	rt_buf_char(&once, '\0');
	consul_clean_path((const char *)once.p, &twice);
	ASSERT(rt_slice_is(rt_buf_view(&twice), (const char *)once.p));
	if (consul_parse_session_id(path + 1, &lease) && lease != CONSUL_NO_SUCH_LEASE) {
		rt_buf_clear(&once);
		consul_format_session_id(lease, &once);
		rt_buf_char(&once, '\0');
		ASSERT(consul_parse_session_id((const char *)once.p, &again) && again == lease);
	}
	rt_buf_done(&once);
	rt_buf_done(&twice);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t len)
{
	if (len == 0)
		return 0;
	char *path = rt_calloc(len + 2, 1);
	path[0] = '/';
	memcpy(path + 1, data, len);
	check_txn(rt_slice_of(data, len));
	check_session(rt_slice_of(data, len));
	check_text(path);
	rt_free(path);
	return 0;
}
