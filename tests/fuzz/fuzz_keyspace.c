/* Entries for keyspaces. The input is a run of requests, each an opcode's place in `ops`, a length of two bytes and a
 * body. They meet two keyspaces with keys and leases. Whatever they do, two members must agree, and the state must load
 * again from its rows. */
#include <stdcountof.h>

#include "tests/fuzz/fuzz.h"

#include "tests/lib/c/keyspace_rig.h"

#define REQUESTS_MAX 16

static const int32_t ops[] = { WIRE_OP_PANDO_KEYS_WRITE, WIRE_OP_PANDO_KEYS_COMPACT,
	WIRE_OP_PANDO_KEYS_GRANT, WIRE_OP_PANDO_KEYS_REVOKE, WIRE_OP_PANDO_KEYS_RENEW,
	WIRE_OP_PANDO_KEYS_OPEN, WIRE_OP_CREATE, WIRE_OP_SET_DATA, WIRE_OP_DELETE, WIRE_OP_SET_ACL,
	WIRE_OP_MULTI };

static void fill(struct keyspace_rig *rig, const char *root, uint8_t dialect)
{
	bool is_consul = dialect == KEYS_DIALECT_CONSUL;
	struct keys_put leased = { .key = rt_slice_str("/a/b"),
		.lease = 1,
		.flags = is_consul ? KEYS_PUT_FLAG_ACQUIRE : 0 };
	rig->space = (struct keys_space){ rt_slice_str(root), dialect, 0 };
	(void)rig_grant(rig,
		(struct keys_lease){ .id = 1, .releases = is_consul, .lock_delay_ms = is_consul });
	struct rig_reply reply = rig_txn(
		rig, (struct keys_txn){
			     .success = RIG_OPS(rig_put(leased),
				     rig_put((struct keys_put){ .key = rt_slice_str("a") })) });
	ASSERT(reply.err == ZK_OK && reply.header.status == KEYS_STATUS_OK);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t len)
{
	struct keyspace_rig rig;
	rig_init(&rig, KEYS_DIALECT_ETCD);
	rig_login(&rig, "al");
	fill(&rig, "/e", KEYS_DIALECT_ETCD);
	fill(&rig, "/c", KEYS_DIALECT_CONSUL);
	struct rt_reader r = rt_reader_of(data, len);
	for (int i = 0; i < REQUESTS_MAX && rt_left(&r) > 3; i++) {
		int32_t op = ops[rt_get_u8(&r) % countof(ops)];
		size_t bytes = rt_get_u16(&r);
		bytes = bytes < rt_left(&r) ? bytes : rt_left(&r);
		struct rt_slice body = rt_slice_of(rt_take(&r, bytes), bytes);
		bool decodes = state_write_survey(
			op, body, make_vec(&rig.identities), UINT32_MAX, DISK_LEVEL)
				       .decodes;
		struct rig_reply reply = rig_request(&rig, op, body);
		ASSERT(decodes || reply.err == ZK_MARSHALLING_ERROR);
	}
	rig_reload(&rig);
	rig_done(&rig);
	return 0;
}
