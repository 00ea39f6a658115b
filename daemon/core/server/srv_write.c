/* Admits writes and proposes them. Every decision here is made from the survey, and none looks into the body. */
#include "daemon/core/server/srv_int.h"

#include "daemon/core/state/keys/keyspace.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"

struct write_request write_request_of(const struct srv *s, const struct srv_conn *c,
	const struct wire_request_header *h, struct rt_slice body)
{
	struct write_request w = { .header = h,
		.body = body,
		.survey = state_write_survey(
			h->op, body, conn_identities(c), s->config.frame_bytes, s->level) };
	/* The policy's size is bounded, and whoever fills the tree must not prevent their own revocation. */
	if (w.survey.names_policy && srv_conn_is_super(s, c))
		w.survey.grows = false;
	return w;
}

static bool lacks_space(
	const struct srv *s, const struct srv_conn *c, const struct write_request *w)
{
	return w->survey.grows &&
	       ((full_refuses_growth(&s->given) && !full_reserve_covers(s, c, w)) ||
		       w->survey.memory > s->given.memory.request_bytes);
}

static bool is_of_command(const struct srv_conn *c, const struct write_request *w)
{
	return c->command.marker != NULL && w->header->op != WIRE_OP_CLOSE_SESSION;
}

/* For the audit log or the history to catch up. */
static bool waits_for_records(
	const struct srv *s, const struct srv_conn *c, const struct write_request *w)
{
	return (s->given.audit_pressure == AUDIT_BEHIND && w->survey.grows) ||
	       (s->given.history_is_behind && is_of_command(c, w));
}

/* ---- proposals ---- */

static uint32_t in_flight_bytes(uint64_t weight)
{
	return weight < LIMIT_FRAME_BYTES_MAX ? (uint32_t)weight : LIMIT_FRAME_BYTES_MAX;
}

static void inflight_push(
	struct srv *s, struct srv_conn *c, int32_t xid, int32_t op, uint64_t weight, uint32_t reads)
{
	uint32_t bytes = in_flight_bytes(weight);
	bool windowed = fair_write_begins(s, c, op, bytes);
	if (c->writes.count == 0 || bytes > c->writes.largest_bytes)
		c->writes.largest_bytes = bytes;
	if (c->writes.count == c->writes.cap) {
		uint32_t cap = c->writes.cap ? c->writes.cap * 2 : 4;
		struct inflight *ring = rt_alloc(cap * sizeof *ring);
		for (uint32_t i = 0; i < c->writes.count; i++)
			ring[i] = c->writes.ring[(c->writes.first + i) & (c->writes.cap - 1)];
		rt_free(c->writes.ring);
		c->writes.ring = ring;
		c->writes.cap = cap;
		c->writes.first = 0;
	}
	c->writes.ring[(c->writes.first + c->writes.count++) & (c->writes.cap - 1)] =
		(struct inflight){ .xid = xid,
			.op = op,
			.since_ms = s->now_ms,
			.bytes = bytes,
			.input_us = c->input_us,
			.number = (uint32_t)c->writes.number,
			.reads = reads,
			.windowed = windowed,
			.exempt = fair_is_exempt(c, op) };
	c->writes.bytes += bytes;
	s->in_flight++;
	s->in_flight_bytes += bytes;
}

/* number is NULL for a client that does not number its writes; op is that of the entry. */
static void propose_write(struct srv *s, struct srv_conn *c, const struct wire_request_header *h,
	const struct wire_write_number *number, int32_t op, struct rt_slice body, uint64_t weight)
{
	struct disk_entry_request e = {
		.session_id = c->session_id,
		.generation = c->generation,
		.number = ++c->writes.number,
		.identities = conn_identities(c),
		.op = op,
	};
	struct rt_buf plain;
	bool is_plain = c->auth.logins != NULL &&
			(op == WIRE_OP_CLOSE_SESSION || op == WIRE_OP_ERROR);
	if (is_plain) {
		rt_buf_init(&plain, SIZE_MAX);
		e.identities = accounts_plain_identities(c, &plain);
	}
	size_t proposal_at = s->proposals.len;
	struct rt_writer w = propose_begin(s, conn_token(c),
		number != NULL ? DISK_ENTRY_KIND_NUMBERED_REQUEST : DISK_ENTRY_KIND_REQUEST,
		disk_entry_request_size(&e) + (number != NULL ? WIRE_WRITE_NUMBER_BYTES : 0) +
			body.len);
	disk_entry_request_encode(&w, &e);
	if (is_plain)
		rt_buf_done(&plain);
	if (number != NULL)
		wire_write_number_encode(&w, number);
	rt_put_bytes(&w, body.p, body.len);
	ASSERT(!w.full);
	inflight_push(s, c, h->xid, op, weight,
		conn_has_deferred(c) ? defer_attach(s, c, proposal_at) : 0);
	if (h->op == WIRE_OP_CLOSE_SESSION)
		c->phase = CONN_CLOSING;
}

void propose_outcome(struct srv *s, struct srv_conn *c, const struct wire_request_header *h,
	const struct wire_write_number *number, struct rt_slice outcome)
{
	propose_write(s, c, h, number, WIRE_OP_ERROR, outcome, outcome.len);
}

/* Apply may not look at a member's memory or disk, so the entry says what they allow. An answer is copied about as
 * often as a write, but what could be put can always be returned. A small write needs no such limit. */
static void propose_on_terms(struct srv *s, struct srv_conn *c, const struct write_request *w)
{
	int32_t op = WIRE_OP_PANDO_KEYS_WRITE;
	struct rt_slice body = w->body;
	bool may_grow = !lacks_space(s, c, w);
	if (may_grow && w->survey.is_small) {
		internal_propose(s, c, &op, body);
		return;
	}
	uint32_t least = 2 * KEYS_REQUEST_BYTES;
	uint32_t most = s->given.memory.request_bytes < KEYS_TXN_BYTES
				? (uint32_t)s->given.memory.request_bytes
				: KEYS_TXN_BYTES;
	size_t bytes = (size_t)body.len + KEYS_TERMS_BYTES;
	uint8_t *whole = memcpy(rt_alloc(bytes), body.p, body.len);
	keys_terms_store(
		whole + body.len, &(struct keys_terms){ most > least ? most : least, may_grow });
	internal_propose(s, c, &op, rt_slice_of(whole, bytes));
	rt_free(whole);
}

/* False if that has closed the connection. */
static bool add_marker(struct srv *s, struct srv_conn *c, const char *kind, const char *value)
{
	AUTO(rt_buf_done) struct rt_buf marker = { .max = SIZE_MAX };
	rt_buf_fmt(&marker, "%s%s", kind, value);
	bool fits = conn_add_identity(c, rt_slice_of(marker.p, marker.len), rt_slice_str(""));
	if (!fits) {
		conn_notice(s, c,
			"connection closed: its identities and its login or keyspace exceed "
			"maxIdentityBytesPerConnection",
			0, NOTICE_WARN_BARE);
		conn_cut(s, c);
	}
	return fits;
}

/* A caller may write in a session that was opened with another login, or with none. */
static bool add_logins_marker(struct srv *s, struct srv_conn *c)
{
	AUTO(rt_buf_done) struct rt_buf hashes = { .max = SIZE_MAX };
	accounts_put_logins(c, &hashes);
	rt_buf_char(&hashes, 0);
	return hashes.len == 1 || add_marker(s, c, CALLER_LOGINS, (const char *)hashes.p);
}

/* Apply may not look at the configuration, so an entry that concerns a closed root names it among its identities. */
static bool add_markers(struct srv *s, struct srv_conn *c, const struct write_request *w)
{
	for (size_t i = 0; w->survey.names_quota && i < SRV_CLOSED_ROOTS; i++) {
		const char *root = s->config.closed_roots[i].path;
		if (root != NULL && !add_marker(s, c, CALLER_CLOSED_ROOT, root))
			return false;
	}
	return w->new_root == NULL ||
	       add_marker(s, c, CALLER_OWNER, w->new_root->owner != NULL ? w->new_root->owner : "");
}

static void propose(struct srv *s, struct srv_conn *c, const struct write_request *w,
	const struct wire_write_number *number)
{
	struct rt_vec own = conn_identities(c);
	int32_t op = w->header->op;
	bool is_open = add_markers(s, c, w) &&
		       (!c->caller.names_session || add_logins_marker(s, c));
	/* If its identities leave no space for the marker, the connection's writes have no command. */
	if (is_open && is_of_command(c, w))
		(void)conn_add_identity(c, rt_blob_slice(c->command.marker), rt_slice_str(""));
	if (is_open && c->for_caller && number == NULL) {
		if (op == WIRE_OP_PANDO_KEYS_WRITE)
			propose_on_terms(s, c, w);
		else
			internal_propose(s, c, &op, w->body);
		inflight_push(s, c, w->header->xid, op, w->survey.in_flight, 0);
	} else if (is_open) {
		propose_write(s, c, w->header, number, op, w->body, w->survey.in_flight);
	}
	c->ids.len = own.bytes;
	c->id_count = own.count;
}

/* ---- admission ---- */

static bool has_too_many_writes(struct srv *s, struct srv_conn *c)
{
	bool too_many = c->writes.count >= s->config.writes_in_flight ||
			c->writes.bytes > s->config.write_bytes_in_flight;
	if (too_many)
		conn_note_wait(c, &s->stats.writes_waited);
	return too_many;
}

static void note_growth_refused(struct srv *s, const struct srv_conn *c, int32_t op)
{
	s->stats.growth_refused++;
	conn_notice(s, c,
		s->given.memory.full     ? "request refused: the memory budget is used up; opcode"
		: s->given.refuse_growth ? "request refused: the disk is nearly full; opcode"
		: s->given.audit_pressure == AUDIT_UNAVAILABLE
			? "request refused: the audit log cannot be written; opcode"
			: "request refused: too large for what is left of the memory budget "
			  "(memoryBudgetBytes); opcode",
		op, NOTICE_WARN);
}

/* A numbered write may arrive in a longer frame than is allowed, so that its number can be used up. */
static bool is_too_long(const struct srv *s, const struct write_request *w)
{
	size_t bytes = (size_t)w->body.len + WIRE_REQUEST_HEADER_BYTES + WIRE_WRITE_NUMBER_BYTES;
	return w->number != NULL && bytes - w->survey.key_value_bytes > s->config.frame_bytes;
}

/* A reconfig gets here only if it cannot be served. */
static bool is_refused(const struct srv *s, const struct srv_conn *c, const struct write_request *w)
{
	return w->header->op == WIRE_OP_RECONFIG || !w->survey.decodes || is_too_long(s, w) ||
	       w->survey.limit != COST_WITHIN_LIMITS ||
	       (lacks_space(s, c, w) &&
		       !(w->survey.only_releases && w->header->op == WIRE_OP_PANDO_KEYS_WRITE));
}

/* Counts and logs the refusal, and returns its error. */
static int32_t refuse(struct srv *s, struct srv_conn *c, const struct write_request *w)
{
	struct rt_reader body = rt_reader_of(w->body.p, w->body.len);
	if (w->header->op == WIRE_OP_RECONFIG && w->number != NULL)
		return reconfig_refusal(s, c, &body);
	if (!w->survey.decodes) {
		request_note_undecodable(s, c, w->header->op);
		return ZK_MARSHALLING_ERROR;
	}
	if (is_too_long(s, w)) {
		conn_notice(s, c, "request refused: longer than jute.maxbuffer; length",
			w->body.len, NOTICE_WARN);
		return ZK_BAD_ARGUMENTS;
	}
	if (w->survey.limit != COST_WITHIN_LIMITS)
		return request_refuse_costly(s, c, w->survey.limit);
	note_growth_refused(s, c, w->header->op);
	full_note_refused(s, c, w);
	return ZK_SYSTEM_ERROR;
}

/* The error goes into both header and body. zoo_multi() of ZooKeeper's C client ignores the header, and crashes without
 * a body. kazoo raises only the header's error, and its queue would take one in the body alone for success.
 * ClickHouse gets no body: it ends its session if any bytes follow an error. */
static void reply_multi_error(
	struct srv *s, struct srv_conn *c, const struct write_request *w, int32_t err)
{
	size_t each = WIRE_MULTI_HEADER_BYTES + WIRE_ERROR_RESPONSE_BYTES;
	struct rt_writer out = reply_begin(s, c, w->header->xid, s->zxid, err,
		w->survey.multi_ops * each + WIRE_MULTI_HEADER_BYTES);
	for (uint32_t i = 0; i < w->survey.multi_ops; i++) {
		wire_multi_header_encode(
			&out, &(struct wire_multi_header){ .type = WIRE_OP_ERROR, .err = err });
		wire_error_response_encode(&out, &(struct wire_error_response){ err });
	}
	wire_multi_header_encode(
		&out, &(struct wire_multi_header){ .type = -1, .done = true, .err = -1 });
	c->stats.last_xid = w->header->xid;
	c->stats.last_op = w->header->op;
}

static enum served refuse_in_order(struct srv *s, struct srv_conn *c, const struct write_request *w)
{
	if (conn_owes_replies(c))
		return WAIT_WRITES;
	int32_t err = refuse(s, c, w);
	if (w->survey.multi_ops > 0 && conn_is_plain(c) && !c->is_clickhouse)
		reply_multi_error(s, c, w, err);
	else
		reply_error(s, c, w->header->xid, w->header->op, err);
	return SERVED;
}

static void propose_refusal(struct srv *s, struct srv_conn *c, const struct write_request *w)
{
	uint8_t bytes[WIRE_ERROR_RESPONSE_BYTES];
	struct rt_writer outcome = rt_writer_of(bytes, sizeof bytes);
	wire_error_response_encode(&outcome, &(struct wire_error_response){ refuse(s, c, w) });
	propose_outcome(s, c, w->header, w->number, rt_slice_of(bytes, sizeof bytes));
}

/* The fair share comes last, since it is a turn to append now. A numbered write's refusal is an entry too. */
enum served write_admit(struct srv *s, struct srv_conn *c, const struct write_request *w)
{
	int32_t op = w->header->op;
	if (has_too_many_writes(s, c))
		return WAIT_WRITES;
	bool refused = is_refused(s, c, w);
	if (refused && w->number == NULL)
		return refuse_in_order(s, c, w);
	if (!refused && waits_for_records(s, c, w))
		return WAIT_GROWTH;
	/* Neither a result nor the events can wait once the write is in the log. */
	if (c->writes.count > 0 && pool_level(s->config.pool) == POOL_OVERDRAWN)
		return WAIT_WRITES;
	if (w->survey.in_flight > w->body.len + POOL_SMALL_BYTES && !conn_admit_unsized(s, c))
		return WAIT_ANSWER;
	enum served wait = op == WIRE_OP_PANDO_KEYS_RENEW
				   ? fair_admit_renewal(s, c)
				   : fair_admit(s, c, op, in_flight_bytes(w->survey.in_flight));
	if (wait != SERVED)
		return wait;
	if (refused) {
		propose_refusal(s, c, w);
		return SERVED;
	}
	/* A closeSession has no body of its own, and may have a number. */
	struct rt_reader r = rt_reader_of(w->body.p, w->body.len);
	struct wire_write_number number;
	bool numbered = op == WIRE_OP_CLOSE_SESSION && c->extended && !c->for_caller &&
			wire_write_number_decode(&r, &number) == 0;
	full_note_admitted(s, c, w);
	propose(s, c, w, numbered ? &number : w->number);
	return SERVED;
}

enum served write_serve(struct srv *s, struct srv_conn *c, const struct wire_request_header *h,
	struct rt_reader *r, bool is_numbered)
{
	if (has_too_many_writes(s, c))
		return WAIT_WRITES; /* without the cost of a survey */
	struct wire_write_number number;
	if (is_numbered && (wire_write_number_decode(r, &number) != 0 || number.number <= 0))
		return refuse_in_order(
			s, c, &(struct write_request){ .header = h, .body = rt_slice_str("") });
	struct write_request w = write_request_of(s, c, h, rt_slice_of(r->p, rt_left(r)));
	w.number = is_numbered ? &number : NULL;
	return write_admit(s, c, &w);
}
