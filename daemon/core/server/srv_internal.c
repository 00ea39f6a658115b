/* Internal connections: how code in this process acts for a caller who has no connection of its
 * own. Only srv_accept_caller makes one, so nothing that arrives on a socket can assert an
 * identity or use these operations.
 *
 * A caller's connection has the caller's address and identities, and no session. Its requests take
 * the same path as any client's. Apply recognises a write that was forwarded twice by its session
 * and number, so each write borrows those from a carrier: an internal connection that has a session
 * and no identity that counts. */
#include "daemon/core/server/srv_int.h"

#include "common/policy/accounts.h"
#include "daemon/base/contact.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_hash.h"
#include "schema/runtime/rt_mem.h"

#define KEY_BYTES 16u /* of an idempotency key */

static bool add_identities(struct srv_conn *c, struct rt_slice identities)
{
	struct rt_reader r = rt_reader_of(identities.p, identities.len);
	while (rt_left(&r) > 0) {
		struct disk_identity who;
		if (disk_identity_decode(&r, &who) != 0 ||
			!conn_add_identity(c, who.scheme, who.id))
			return false;
	}
	return true;
}

struct srv_conn *srv_accept_caller(
	struct srv *s, const struct srv_peer *peer, struct rt_slice identities, void *user)
{
	struct srv_conn *c = srv_accept(s, peer, user);
	c->internal = c->for_caller = true;
	c->in.max += conn_frame_bytes_max(s) - s->config.frame_bytes;
	c->phase = CONN_OPEN;
	/* Without a leader, a connection is served for a third of this: see srv_contact.c. */
	c->timeout_ms = (int32_t)(3 * contact_timeout_ms(s->given.session_floor_ms));
	c->read_only = contact_reads_only(s);
	if (!add_identities(c, identities)) {
		s->stats.identities_refused++;
		reply_error(s, c, 0, WIRE_OP_AUTH, ZK_AUTH_FAILED);
		conn_finish(s, c);
	} else if (contact_is_lost(s, c)) {
		conn_cut(s, c);
	} else {
		accounts_log_in_certificate(s, c);
		srv_audit_certificate(s, c);
		limits_assign(s, c);
		contact_matters(s, c);
	}
	return c;
}

static void show_first_frame(struct srv_conn *c)
{
	struct rt_blob *frame = c->frames->all[c->frames->first];
	c->frames->later_bytes -= frame->len;
	c->in = (struct rt_buf){
		.p = frame->bytes, .len = frame->len, .cap = frame->len, .max = frame->len
	};
}

void internal_next_frame(struct srv_conn *c)
{
	struct frame_queue *q = c->frames;
	rt_blob_unref(q->all[q->first++]);
	c->in = (struct rt_buf){ 0 };
	if (q->first < q->end)
		show_first_frame(c);
	else
		q->first = q->end = 0;
}

/* Replaces a full queue, or NULL, with one that has space for twice as many frames. */
static struct frame_queue *with_room(struct frame_queue *old)
{
	uint32_t count = old != NULL ? old->end - old->first : 0, room = 2 * count + 2;
	struct frame_queue *q = rt_alloc(sizeof *q + room * sizeof(struct rt_blob *));
	*q = (struct frame_queue){
		.later_bytes = old != NULL ? old->later_bytes : 0, .end = count, .room = room
	};
	for (uint32_t i = 0; i < count; i++)
		q->all[i] = old->all[old->first + i];
	rt_free(old);
	return q;
}

void srv_input_frame(struct srv *s, struct srv_conn *c, struct rt_blob *frame)
{
	ASSERT(c->internal && (c->frames != NULL || c->in.p == NULL));
	ASSERT(frame->len >= 4 && rt_load32(frame->bytes) == frame->len - 4);
	if (c->frames == NULL || c->frames->end == c->frames->room)
		c->frames = with_room(c->frames);
	c->frames->all[c->frames->end++] = frame;
	c->frames->later_bytes += frame->len;
	if (c->in.p == NULL)
		show_first_frame(c);
	srv_input(s, c, 0);
}

bool srv_has_written(const struct srv_conn *c) { return c->writes.number != 0; }

bool srv_is_internal(const struct srv_conn *c) { return c->internal; }

/* A read that names a session runs as that session's. */
static int32_t enter_session(
	struct srv_conn *c, const struct wire_delegation *d, const struct state *view)
{
	if (!state_has_session(view, d->session_id, d->passwd))
		return ZK_SESSION_EXPIRED;
	c->session_id = d->session_id;
	return ZK_OK;
}

/* If this returns ZK_OK and c->caller.carrier is still NULL, the connection waits for a carrier. */
static int32_t find_carrier(struct srv *s, struct srv_conn *c)
{
	if (c->read_only)
		return ZK_NOT_READ_ONLY;
	c->caller.carrier = carrier_borrow(s, c);
	return ZK_OK;
}

static bool has_effect(const struct wire_delegation *d)
{
	return d->session_id != 0 || d->if_mzxid >= 0 || d->key.len > 0;
}

bool internal_unwrap(struct srv *s, struct srv_conn *c, struct wire_request_header *h,
	struct rt_reader *r, const struct state *view, enum served *ret_served)
{
	ASSERT(c->internal && c->for_caller); /* never for a socket */
	c->caller.carrier = NULL;
	c->caller.names_session = false;
	if (h->op != WIRE_OP_PANDO_DELEGATED)
		return true;
	/* One at a time, so that the errors below keep their place among the replies. */
	if (c->writes.count > 0) {
		*ret_served = WAIT_WRITES;
		return false;
	}

	const uint8_t *from = r->p;
	struct wire_delegation d;
	int32_t err = ZK_BAD_ARGUMENTS;
	if (wire_delegation_decode(r, &d) == 0 && r->p - from <= WIRE_DELEGATION_BYTES_MAX) {
		h->op = d.op;
		bool reads = op_def(d.op)->route == OP_ROUTE_READ;
		if (reads && view == NULL) {
			*ret_served = WAIT_VIEW;
			return false;
		}
		c->caller.delegation =
			rt_slice_of(from, has_effect(&d) ? (size_t)(r->p - from) : 0);
		c->caller.names_session = d.session_id != 0;
		if (reads)
			err = enter_session(c, &d, view);
		else if (d.op != WIRE_OP_CLOSE_SESSION || d.session_id != 0)
			err = find_carrier(s, c);
		if (!reads && err == ZK_OK && c->caller.carrier == NULL) {
			*ret_served = WAIT_ANSWER;
			return false;
		}
	}
	if (err == ZK_OK)
		return true;
	reply_error(s, c, h->xid, h->op, err);
	*ret_served = SERVED;
	return false;
}

/* Only the shard knows whether a login is an account's, so the port sends two hashes of an idempotency key: with the
 * credential and without. An account's key is made from the second. A retry may then use another of its passwords, and
 * the log gets no fast hash of one. The account's name only has to set the result apart from other callers'. */
static void scope_key(const struct srv_conn *c, struct rt_slice hashes, uint8_t ret[KEY_BYTES])
{
	ASSERT(hashes.len == 2 * KEY_BYTES);
	struct rt_reader r = rt_reader_of_vec(conn_identities(c));
	memcpy(ret, hashes.p, KEY_BYTES);
	for (struct disk_identity who; rt_left(&r) > 0 && disk_identity_decode(&r, &who) == 0;) {
		if (!rt_slice_eq(who.scheme, rt_slice_str(ACCOUNT_SCHEME)))
			continue;
		for (size_t at = 0; at < KEY_BYTES; at += sizeof(uint64_t))
			rt_store64(ret + at, rt_load64(hashes.p + KEY_BYTES + at) ^
						     rt_hash(who.id.p, who.id.len, at));
	}
}

/* The request's delegation as the log has it, encoded in `room`; empty if it has none. */
static struct rt_slice logged_delegation(
	const struct srv_conn *c, uint8_t room[WIRE_DELEGATION_BYTES_MAX])
{
	struct rt_reader r = rt_reader_of(c->caller.delegation.p, c->caller.delegation.len);
	struct rt_writer w = rt_writer_of(room, WIRE_DELEGATION_BYTES_MAX);
	struct wire_delegation d;
	uint8_t key[KEY_BYTES];
	if (c->caller.delegation.len == 0 || wire_delegation_decode(&r, &d) != 0 ||
		d.key.len != 2 * KEY_BYTES)
		return c->caller.delegation;
	scope_key(c, d.key, key);
	d.key = rt_slice_of(key, sizeof key);
	wire_delegation_encode(&w, &d);
	return rt_slice_of(room, (size_t)(w.p - room));
}

void internal_propose(struct srv *s, struct srv_conn *c, int32_t *inout_op, struct rt_slice body)
{
	struct srv_conn *carrier = c->caller.carrier;
	ASSERT(carrier != NULL);
	ASSERT(carrier->internal && !carrier->for_caller && carrier->session_id != 0);
	ASSERT(c->writes.count == 0 || op_is_keys(*inout_op));
	uint8_t room[WIRE_DELEGATION_BYTES_MAX];
	struct rt_slice delegation = logged_delegation(c, room);
	if (delegation.len > 0)
		*inout_op = WIRE_OP_PANDO_DELEGATED;
	c->writes.number = ++carrier->writes.number;
	struct rt_vec own = conn_identities(c);
	uint8_t storage[256];
	AUTO(rt_buf_done) struct rt_buf identities = { .max = SIZE_MAX };
	rt_buf_borrow(&identities, storage, sizeof storage);
	RT_PUT(&identities, disk_identity, rt_slice_str(CALLER_HTTP), rt_slice_str(""));
	rt_buf_put(&identities, own.p, own.bytes);
	struct disk_entry_request e = {
		.session_id = carrier->session_id,
		.generation = carrier->generation,
		.number = carrier->writes.number,
		.identities = { identities.p, (uint32_t)identities.len, own.count + 1 },
		.op = *inout_op,
	};
	struct rt_writer w = propose_begin(s, conn_token(c), DISK_ENTRY_KIND_REQUEST,
		disk_entry_request_size(&e) + delegation.len + body.len);
	disk_entry_request_encode(&w, &e);
	rt_put_bytes(&w, delegation.p, delegation.len);
	rt_put_bytes(&w, body.p, body.len);
	ASSERT(!w.full);
}

void internal_allow_handshake(
	struct srv *s, struct srv_conn *c, const struct wire_request_header *h)
{
	ASSERT(c->for_caller);
	int32_t err = c->read_only ? ZK_NOT_READ_ONLY : ZK_OK;
	reply_begin(s, c, h->xid, s->zxid, err, 0);
	if (err == ZK_OK && c->phase == CONN_OPEN)
		c->phase = CONN_NEW;
}
