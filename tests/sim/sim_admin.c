#include "tests/sim/sim_admin.h"

#include "tests/lib/c/make.h"

void admin_wake_shard(struct sim_server *s, uint32_t shard)
{
	if (!s->io[shard].waits)
		sim_after(s->sim, &s->io[shard], 1);
}

struct inproc_client *admin_connect(struct sim_server *s, int32_t protocol_version)
{
	static const uint8_t no_password[16];
	struct wire_connect_request hello = { .protocol_version = protocol_version,
		.passwd = rt_slice_of(no_password, 16) };
	struct inproc_client *conn =
		inproc_connect(server_now(s), (uint32_t)sim_draw(&s->sim->load, SIM_SHARDS));
	make_connect(&conn->to_server, &hello, true);
	admin_wake_shard(s, conn->shard);
	return conn;
}

int64_t admin_log_in(struct sim_server *s, struct inproc_client *conn, struct rt_reader *handshake,
	bool is_anonymous)
{
	struct wire_connect_response a = { 0 };
	if (wire_connect_response_decode(handshake, &a) != 0 || a.session_id == 0)
		sim_fail(s->sim, "server %u gives its administrator no session", s->id);
	if (!is_anonymous) {
		struct rt_buf login;
		rt_buf_init(&login, SIZE_MAX);
		MAKE(&login, wire_auth_packet,
			{ 0, rt_slice_str("digest"), rt_slice_str("super:x") });
		make_frame(&conn->to_server, WIRE_XID_AUTH, WIRE_OP_AUTH, make_slice(&login));
		rt_buf_done(&login);
	}
	return a.session_id;
}

void admin_send(struct sim_server *s, struct inproc_client *conn, int32_t op, struct rt_slice body)
{
	make_frame(&conn->to_server, ADMIN_XID, op, body);
	admin_wake_shard(s, conn->shard);
}
