#include "tests/sim/sim_reconfig.h"

#include <stdio.h>

#include "schema/errors_gen.h"
#include "schema/runtime/rt_mem.h"
#include "tests/lib/c/make.h"
#include "tests/sim/sim_admin.h"
#include "tests/sim/sim_audit.h"

/* The plan has judged the change to be safe when it asked for it, and goes on to break other things. */
#define HANDSHAKE_US SECOND

struct sim_reconfig {
	struct inproc_client *conn;
	int64_t began_us;
	int64_t session_id; /* 0 until the request is sent */
	bool is_anonymous, is_stale, leaves;
	char line[96]; /* how the member's line begins */
	struct rt_buf body;
	int64_t done_zxid; /* of the first list since then that is as it asked; or 0 */
};

bool reconfig_begin(struct sim_server *s, uint32_t id, const struct wire_reconfig_request *q)
{
	struct rt_rand *rand = &s->sim->load;
	if (s->reconfig != NULL || server_is_foreign(s))
		return false;
	struct sim_reconfig *r = s->reconfig = rt_calloc(1, sizeof *r);
	r->began_us = s->sim->now_us;
	r->is_anonymous = sim_draw(rand, 5) == 0;
	r->is_stale = sim_draw(rand, 6) == 0;
	r->leaves = q->leaving_servers.len > 0;
	if (r->leaves)
		(void)snprintf(r->line, sizeof r->line, "server.%u=", id);
	else /* without the client port, which the list spells out */
		memcpy(r->line, q->joining_servers.p,
			strcspn((const char *)q->joining_servers.p, ";"));

	struct wire_reconfig_request request = *q;
	request.config_version = r->is_stale ? INT32_MAX : -1;
	rt_buf_init(&r->body, SIZE_MAX);
	bool as_libpando = sim_draw(rand, 2) == 0;
	if (as_libpando)
		MAKE(&r->body, wire_write_number, { .number = 1 });
	MAKE(&r->body, wire_reconfig_request, request);
	r->conn = admin_connect(s, as_libpando ? WIRE_PANDO_PROTOCOL : 0);
	return true;
}

void reconfig_end(struct sim_server *s)
{
	if (s->reconfig == NULL)
		return;
	inproc_forget(s->reconfig->conn);
	rt_buf_done(&s->reconfig->body);
	rt_free(s->reconfig);
	s->reconfig = NULL;
}

void reconfig_note_members(struct sim *sim, const struct change *ch)
{
	struct rt_slice text = rt_blob_slice(ch->node.data);
	sim->check.entries[ch->zxid].members = check_value(text);
	for (uint32_t id = 1; id <= sim->plan.servers; id++) {
		struct sim_reconfig *r = sim->servers[id].reconfig;
		if (r != NULL && r->session_id != 0 && r->done_zxid == 0 && text.p != NULL &&
			(memmem(text.p, text.len, r->line, strlen(r->line)) == NULL) == r->leaves)
			r->done_zxid = ch->zxid;
	}
}

/* What is wrong with the reply, or NULL. */
static const char *find_fault(
	const struct sim_server *s, const struct wire_reply_header *h, struct rt_reader *body)
{
	const struct sim_reconfig *r = s->reconfig;
	if ((h->err == ZK_NO_AUTH && r->is_anonymous) ||
		(h->err == ZK_BAD_VERSION && r->is_stale) || h->err == ZK_NEW_CONFIG_NO_QUORUM ||
		h->err == ZK_BAD_ARGUMENTS || h->err == ZK_SESSION_EXPIRED)
		return NULL;
	if (h->err != ZK_OK)
		return "is refused without a reason"; /* R3 */
	if (r->is_anonymous || r->is_stale)
		return "had to be refused";      /* R2 */
	struct wire_get_data_response a = { 0 }; /* R1 */
	if (wire_get_data_response_decode(body, &a) != 0 || a.stat.mzxid > h->zxid ||
		s->sim->check.entries[a.stat.mzxid].members != check_value(a.data))
		return "shows members that were never committed";
	return r->done_zxid == 0 || a.stat.mzxid < r->done_zxid ? "does not show its change" : NULL;
}

static void check_reply(
	struct sim_server *s, const struct wire_reply_header *h, struct rt_reader *body)
{
	const struct sim_reconfig *r = s->reconfig;
	const char *fault = find_fault(s, h, body);
	if (fault != NULL)
		sim_fail(s->sim, "server %u answers a reconfig of %s with code %d: it %s", s->id,
			r->line, h->err, fault);
	audit_check_event(s->sim, r->session_id, r->is_anonymous ? AUDIT_DENIED : AUDIT_ADMIN,
		WIRE_OP_RECONFIG, rt_slice_str(r->is_anonymous ? "/zookeeper/config" : ""));
	s->sim->check.reconfigs++;
}

void reconfig_poll(struct sim_server *s)
{
	struct sim_reconfig *r = s->reconfig;
	if (r == NULL)
		return;
	bool is_over = server_is_foreign(s) ||
		       (r->session_id == 0 && s->sim->now_us - r->began_us > HANDSHAKE_US);
	for (struct rt_slice frame; !is_over && inproc_frame(r->conn, &frame);) {
		struct rt_reader reply = rt_reader_of(frame.p, frame.len);
		struct wire_reply_header h;
		if (r->session_id == 0) {
			r->session_id = admin_log_in(s, r->conn, &reply, r->is_anonymous);
			admin_send(s, r->conn, WIRE_OP_RECONFIG, make_slice(&r->body));
		} else if (wire_reply_header_decode(&reply, &h) == 0 && h.xid == ADMIN_XID) {
			check_reply(s, &h, &reply);
			is_over = true;
		}
	}
	if (is_over || r->conn->conn == NULL)
		reconfig_end(s);
}
