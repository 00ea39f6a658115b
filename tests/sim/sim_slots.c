/* The connections of a libpando client on the simulated network, one for each slot of its state machine. */
#include "tests/sim/sim.h"

enum { INPUT_BYTES = 64 << 20 };

static struct sim_slot *slot_of(const struct sim_conn *conn)
{
	struct sim_slot *s = conn->client->slots;
	while (s->conn != conn) {
		s++;
		ASSERT(s < conn->client->slots + CL_LINKS);
	}
	return s;
}

void slots_arrived(struct sim_conn *conn, struct rt_slice bytes)
{
	rt_buf_slice(&slot_of(conn)->in, bytes);
}

void slots_ended(struct sim_conn *conn) { slot_of(conn)->has_ended = true; }

static void close_slot(struct sim_client *c, struct sim_slot *s)
{
	if (s->conn == NULL)
		return;
	if (c->conn == s->conn)
		c->conn = NULL;
	net_client_close(s->conn);
	rt_buf_done(&s->in);
	*s = (struct sim_slot){ .id = s->id };
}

void slots_close(struct sim_client *c)
{
	for (struct sim_slot *s = c->slots; s < c->slots + CL_LINKS; s++) {
		close_slot(c, s);
		s->id = 0;
	}
	c->slots_version = 0;
}

bool slots_are_current(const struct sim_client *c, const struct cl *cl)
{
	return c->slots_version == cl_links_version(cl);
}

bool slots_have_input(const struct sim_client *c)
{
	for (const struct sim_slot *s = c->slots; s < c->slots + CL_LINKS; s++)
		if (s->in.len > 0 || s->has_ended)
			return true;
	return false;
}

static void follow(struct sim_client *c, struct cl *cl, uint32_t slot, int64_t now_ms)
{
	struct sim_slot *s = &c->slots[slot];
	struct cl_link link = cl_link(cl, slot);
	if (link.id == s->id)
		return;
	close_slot(c, s);
	s->id = link.id;
	if (!link.wanted)
		return;
	rt_buf_init(&s->in, INPUT_BYTES);
	s->conn = tap_connect(c, c->only != 0 ? c->only : link.server + 1);
	c->connections += s->conn != NULL;
	if (s->conn == NULL)
		cl_lost(cl, slot, now_ms);
	else if (!s->conn->dead)
		cl_opened(cl, slot, now_ms);
}

void slots_follow(struct sim_client *c, struct cl *cl, int64_t now_ms)
{
	while (!slots_are_current(c, cl)) {
		c->slots_version = cl_links_version(cl);
		for (uint32_t slot = 0; slot < CL_LINKS; slot++)
			follow(c, cl, slot, now_ms);
	}
	c->conn = c->slots[cl_slot(cl)].conn;
}

static bool is_wanted(const struct sim_client *c, const struct cl *cl, uint32_t slot)
{
	return c->slots[slot].conn != NULL && cl_link(cl, slot).id == c->slots[slot].id;
}

void slots_receive(struct sim_client *c, struct cl *cl, int64_t now_ms)
{
	for (uint32_t slot = 0; slot < CL_LINKS; slot++) {
		struct sim_slot *s = &c->slots[slot];
		for (size_t at = 0, n; at < s->in.len && !cl_over(cl) && is_wanted(c, cl, slot);
			at += n) {
			uint8_t *to = cl_room(cl, slot, &n);
			n = s->in.len - at < n ? s->in.len - at : n;
			memcpy(to, s->in.p + at, n);
			cl_received(cl, slot, n, now_ms);
		}
		rt_buf_clear(&s->in);
		if (s->has_ended && !cl_over(cl) && is_wanted(c, cl, slot)) {
			close_slot(c, s);
			cl_lost(cl, slot, now_ms);
		}
	}
	c->conn = c->slots[cl_slot(cl)].conn;
}

void slots_send(struct sim_client *c, struct cl *cl, int64_t now_ms)
{
	const uint8_t *bytes;
	size_t len;
	for (uint32_t slot = 0; slot < CL_LINKS; slot++)
		while (is_wanted(c, cl, slot) && (len = cl_output(cl, slot, &bytes, now_ms)) > 0) {
			tap_send(c->slots[slot].conn, rt_slice_of(bytes, len));
			cl_sent(cl, slot, len);
		}
}
