/* The handshake: a session is opened or attached by an entry of the log, and answered when that is applied. */
#include "daemon/core/server/srv_int.h"

#include "daemon/base/proposals.h"

#define READ_ONLY_SESSION (UINT64_C(1) << 55)

struct rt_writer propose_begin(struct srv *s, uint64_t token, uint8_t kind, size_t bytes)
{
	size_t n = DISK_ENTRY_HEADER_BYTES + bytes;
	ASSERT(n <= (size_t)conn_frame_bytes_max(s) + LIMIT_ENTRY_EXTRA_BYTES);
	struct rt_writer w = rt_writer_of(proposals_add(&s->proposals, (uint32_t)n, token), n);
	disk_entry_header_encode(
		&w, &(struct disk_entry_header){ .kind = kind, .level = DISK_LEVEL });
	return w;
}

/* ZooKeeper: the request is answered with a timeout within the server's bounds. */
static int32_t timeout_of(const struct srv *s, int32_t asked_ms)
{
	int64_t ms = asked_ms > s->given.session_floor_ms ? asked_ms : s->given.session_floor_ms;
	if (ms < s->config.timeout_min_ms)
		return s->config.timeout_min_ms;
	return ms > s->config.timeout_max_ms ? s->config.timeout_max_ms : (int32_t)ms;
}

/* The bits of enum wire_feature that this server offers. */
static uint32_t offered_features(const struct srv *s)
{
	uint32_t features = WIRE_FEATURE_PAGES | WIRE_FEATURE_GRACE | WIRE_FEATURE_HISTORY |
			    WIRE_FEATURE_COMMANDS | WIRE_FEATURE_NOTICES | WIRE_FEATURE_MIXED_PIPELINES |
			    WIRE_FEATURE_TRANSACTIONS | WIRE_FEATURE_KEYSPACES | WIRE_FEATURE_AMEND |
			    WIRE_FEATURE_ROLE_RANGES | WIRE_FEATURE_ALL_EPHEMERALS |
			    WIRE_FEATURE_TEMPLATES;
	if (s->level >= DISK_GUARD_LEVEL)
		features |= WIRE_FEATURE_GUARDS;
	return features;
}

static struct rt_writer frame_begin(struct srv *s, struct srv_conn *c, size_t bytes)
{
	out_reserve_buffer(s, &c->out);
	uint8_t *p = rt_buf_grow(&c->out, 4 + bytes);
	ASSERT(p != NULL); /* at most a notice was sent yet */
	rt_store32(p, (uint32_t)bytes);
	c->stats.sent++;
	s->stats.sent++;
	conn_mark_dirty(s, c);
	return rt_writer_of(p + 4, bytes);
}

static void send_notice(struct srv *s, struct srv_conn *c, int32_t notice)
{
	struct rt_writer w = frame_begin(s, c, WIRE_CONNECT_NOTICE_BYTES);
	wire_connect_notice_encode(&w, &(struct wire_connect_notice){ notice });
}

void handshake_decline(struct srv *s, struct srv_conn *c, int32_t notice)
{
	if (c->handshake.takes_notices) {
		send_notice(s, c, notice);
		conn_finish(s, c);
	} else {
		conn_cut(s, c);
	}
}

/* x is NULL for a session that is gone: timeout and session are then both 0, since clients look at either. */
static void respond(struct srv *s, struct srv_conn *c, const struct change_session *x)
{
	static const struct change_session gone;
	x = x != NULL ? x : &gone;
	struct wire_connect_response a = {
		.protocol_version = c->extended ? (int32_t)WIRE_PANDO_PROTOCOL : 0,
		.timeout_ms = x->timeout_ms,
		.session_id = x->id,
		.passwd = { x->passwd, LIMIT_PASSWD_BYTES },
		.has_read_only = c->handshake.with_read_only || c->extended,
		.read_only = c->read_only,
	};
	struct wire_connect_extension more = { .last_number = x->last_number,
		.frame_bytes = (int32_t)s->config.frame_bytes,
		.has_features = true,
		.features = offered_features(s) };
	size_t n = wire_connect_response_size(&a) +
		   (c->extended ? wire_connect_extension_size(&more) : 0);
	struct rt_writer w = frame_begin(s, c, n);
	wire_connect_response_encode(&w, &a);
	if (c->extended)
		wire_connect_extension_encode(&w, &more);
}

static void refuse(struct srv *s, struct srv_conn *c)
{
	s->stats.sessions_refused++;
	conn_notice(s, c,
		"handshake answered with \"session expired\": unknown session or wrong password; session",
		c->session_id, NOTICE_INFO_HEX);
	conn_audit(s, c,
		(struct audit_event){ .kind = AUDIT_LOGIN_FAILED,
			.operation = "resumeSession",
			.err = ZK_SESSION_EXPIRED });
	respond(s, c, NULL);
	c->session_id = 0;
	conn_finish(s, c);
}

/* Never "expired" for a client that has only seen more than this server: it will try another. */
static void refuse_ahead(struct srv *s, struct srv_conn *c)
{
	s->stats.closed_ahead++;
	conn_notice(s, c,
		"handshake refused: client has seen a later zxid than this server; zxid",
		c->handshake.last_zxid_seen, NOTICE_WARN_HEX);
	c->session_id = 0;
	handshake_decline(s, c, WIRE_NOTICE_CLIENT_AHEAD);
}

static void take_random(struct srv *s, void *ret, size_t n)
{
	s->config.random(s->config.random_arg, ret, n);
}

/* Returns room for the entry's own fields, which are followed by the client's address and by its logins. */
static struct rt_writer propose_handshake(struct srv *s, struct srv_conn *c, uint8_t kind, size_t bytes)
{
	struct rt_buf hashes, identities, more;
	rt_buf_init(&hashes, SIZE_MAX);
	identities = more = hashes;
	accounts_put_logins(c, &hashes);
	struct rt_vec owner = accounts_owner_identities(c, &identities);
	c->auth.owner_count = owner.count;
	RT_PUT(&more, disk_entry_client, rt_slice_str(c->peer.address));
	if (owner.count > 0) {
		RT_PUT(&more, disk_entry_logins, .hashes = rt_slice_of(hashes.p, hashes.len), .has_lacks_watch = true);
		RT_PUT(&more, disk_entry_identities, owner);
	}
	uint8_t *fields = propose_begin(s, conn_token(c), kind, bytes + more.len).p;
	memcpy(fields + bytes, more.p, more.len);
	rt_buf_done(&hashes);
	rt_buf_done(&identities);
	rt_buf_done(&more);
	return rt_writer_of(fields, bytes);
}

static uint64_t draw_nonce(struct srv *s, const struct srv_conn *c)
{
	uint64_t nonce;
	take_random(s, &nonce, sizeof nonce);
	if (c == s->carrier.conn)
		return STATE_CARRIER_NONCE | (uint32_t)nonce;
	return c->for_caller ? STATE_HTTP_NONCE | (uint32_t)nonce : nonce;
}

static void propose_open(struct srv *s, struct srv_conn *c)
{
	struct disk_entry_session_open e = { .server_id = s->config.server_id,
		.timeout_ms = c->timeout_ms,
		.has_numbered = true,
		.numbered = c->extended };
	take_random(s, e.passwd, sizeof e.passwd);
	e.nonce = draw_nonce(s, c);
	struct rt_writer w = propose_handshake(
		s, c, DISK_ENTRY_KIND_SESSION_OPEN, disk_entry_session_open_size(&e));
	disk_entry_session_open_encode(&w, &e);
}

static void propose_attach(struct srv *s, struct srv_conn *c, struct rt_slice passwd)
{
	struct disk_entry_session_attach e = { .session_id = c->session_id,
		.passwd = passwd,
		.timeout_ms = c->timeout_ms,
		.server_id = s->config.server_id,
		.has_numbered = true,
		.numbered = c->extended };
	e.nonce = draw_nonce(s, c);
	struct rt_writer w = propose_handshake(
		s, c, DISK_ENTRY_KIND_SESSION_ATTACH, disk_entry_session_attach_size(&e));
	disk_entry_session_attach_encode(&w, &e);
}

static void begin_reading(struct srv *s, struct srv_conn *c, const struct change_session *x)
{
	c->read_only = true;
	c->extended = false; /* what that promises takes the log */
	c->session_id = x->id;
	c->phase = CONN_OPEN;
	c->stats.last_op = WIRE_OP_CREATE_SESSION;
	c->stats.last_zxid = s->zxid;
	respond(s, c, x);
}

/* Without a leader: a session of this connection alone. Its id is one that no entry of the log gives, so that other
 * servers say "expired" to a client that comes to them with it. */
void handshake_read_only(struct srv *s, struct srv_conn *c)
{
	struct change_session x = { .timeout_ms = c->timeout_ms };
	if (c->handshake.last_zxid_seen > s->zxid) {
		refuse_ahead(s, c);
		return;
	}
	take_random(s, &x.id, sizeof x.id);
	take_random(s, x.passwd, sizeof x.passwd);
	x.id = (int64_t)((uint64_t)(s->config.server_id & 0x7f) << 56 | READ_ONLY_SESSION |
			 ((uint64_t)x.id & (READ_ONLY_SESSION - 1)));
	begin_reading(s, c, &x);
}

/* The same for a client that has a session in the ensemble: it reads under that name, and learns from the next leader
 * whether it still has it. */
static void read_as(struct srv *s, struct srv_conn *c, const struct wire_connect_request *q,
	const struct state *view)
{
	struct change_session x = { .id = q->session_id, .timeout_ms = c->timeout_ms };
	if (c->handshake.last_zxid_seen > s->zxid) {
		refuse_ahead(s, c);
	} else if (state_has_session(view, x.id, q->passwd)) {
		memcpy(x.passwd, q->passwd.p, sizeof x.passwd);
		begin_reading(s, c, &x);
	} else if (((uint64_t)x.id & READ_ONLY_SESSION) != 0) {
		refuse(s, c); /* it was that of an earlier connection alone */
	} else {
		conn_notice(s, c,
			"handshake refused: this server has no leader and does not know session",
			x.id, NOTICE_INFO_HEX);
		c->session_id = 0;
		conn_cut(s, c);
	}
}

/* Not for a session whose writes have numbers: what that promises takes the log. */
static bool allows_reading(const struct wire_connect_request *q)
{
	return q->read_only &&
	       (q->session_id == 0 || (uint32_t)q->protocol_version != WIRE_PANDO_PROTOCOL);
}

struct rt_list *handshake_frame(
	struct srv *s, struct srv_conn *c, struct rt_slice frame, const struct state *view)
{
	struct rt_reader r = rt_reader_of(frame.p, frame.len);
	struct wire_connect_request q;
	struct wire_connect_options options = { 0 };
	if (c->waits_since_ms == 0)
		c->waits_since_ms = s->now_ms;
	bool good = wire_connect_request_decode(&r, &q) == 0;
	c->handshake.may_read_only = good && allows_reading(&q);
	c->handshake.takes_notices = good && wire_connect_options_decode(&r, &options) == 0 &&
				     (uint32_t)q.protocol_version == WIRE_PANDO_PROTOCOL;
	contact_matters(s, c);
	bool read_only = c->handshake.may_read_only && contact_reads_only(s);
	if (good && s->given.serves != SRV_ALL && !read_only)
		return &s->want_leader; /* or the next one would be flooded with what nobody waits for any more */
	if (read_only && q.session_id != 0 && view == NULL)
		return &s->want_view;
	s->stats.received++;
	c->stats.received++;
	if (!good) {
		s->stats.frames_refused++;
		conn_notice(s, c, "connection closed: first frame is not a handshake; length",
			frame.len, NOTICE_WARN);
		conn_cut(s, c);
		return NULL;
	}
	c->limits.only_words = c->handshake.takes_notices && options.only_words && q.session_id == 0;
	bool is_over = q.session_id == 0 && s->given.refuse_sessions && c != s->carrier.conn;
	/* A session of this connection alone takes no place, and shows who has taken them all. */
	read_only = read_only || (is_over && c->limits.only_words);
	if (is_over && !c->limits.only_words) {
		s->stats.sessions_over++;
		conn_notice(s, c,
			"handshake refused: maxSessions reached", 0,
			NOTICE_WARN_BARE);
		handshake_decline(s, c, WIRE_NOTICE_MAX_SESSIONS);
		return NULL;
	}
	limits_assign(s, c);
	c->handshake.with_read_only = q.has_read_only;
	c->extended = (uint32_t)q.protocol_version == WIRE_PANDO_PROTOCOL;
	c->timeout_ms = timeout_of(s, q.timeout_ms);
	c->handshake.last_zxid_seen = q.last_zxid_seen;
	c->session_id = q.session_id;
	c->phase = CONN_ATTACHING;
	c->handshake.attach_ms = s->now_ms;
	fair_note_handshake(s, c);
	if (read_only && q.session_id != 0)
		read_as(s, c, &q, view);
	else if (read_only)
		handshake_read_only(s, c);
	else if (q.session_id == 0)
		propose_open(s, c);
	else if (q.passwd.len > LIMIT_PASSWD_BYTES)
		refuse(s, c);
	else
		propose_attach(s, c, q.passwd);
	if (c->phase == CONN_ATTACHING && c->handshake.takes_notices && options.wants_receipt)
		send_notice(s, c, WIRE_NOTICE_PROPOSED);
	return NULL;
}

void handshake_close_session(struct srv *s, int64_t session_id, uint32_t generation, uint64_t number)
{
	struct disk_entry_request e = { .session_id = session_id,
		.generation = generation,
		.number = number,
		.op = WIRE_OP_CLOSE_SESSION };
	/* it has written nothing, and nobody will ask */
	struct wire_write_number n = { .number = 0, .answered = 1 };
	struct rt_writer w = propose_begin(s, NO_CONN, DISK_ENTRY_KIND_NUMBERED_REQUEST,
		disk_entry_request_size(&e) + WIRE_WRITE_NUMBER_BYTES);
	disk_entry_request_encode(&w, &e);
	wire_write_number_encode(&w, &n);
}

void handshake_result(struct srv *s, struct srv_conn *c, const struct result *r)
{
	bool opened = r->err == ZK_OK && r->session.generation == 1;
	if (c == NULL || c->phase != CONN_ATTACHING) {
		/* nobody waits for it any more, or it is a second one: it was sent again after a change of leader */
		if (opened)
			handshake_close_session(s, r->session.id, r->session.generation, 1);
		return;
	}
	if (r->err != ZK_OK) {
		refuse(s, c);
		return;
	}
	if (c->handshake.last_zxid_seen > r->zxid) {
		refuse_ahead(s, c);
		if (opened)
			handshake_close_session(s, r->session.id, r->session.generation, 1);
		return;
	}
	c->session_id = r->session.id;
	c->generation = r->session.generation;
	c->timeout_ms = r->session.timeout_ms;
	if (!limits_admit_session(s, c))
		return;
	struct srv_conn *other = conn_by_session(s, c->session_id);
	ASSERT(other == NULL); /* the attach, seen in the feed before, cut it */
	conn_index_session(s, c);
	c->phase = CONN_OPEN;
	contact_matters(s, c);
	c->stats.last_op = WIRE_OP_CREATE_SESSION;
	c->stats.last_zxid = r->zxid;
	respond(s, c, &r->session);
	conn_mark_ready(s, c);
	if (c->for_caller) { /* nothing here may keep its session alive */
		conn_forget_session(s, c);
		conn_finish(s, c);
	}
}
