/* Connections: their life, their buffers, and the frames in them.
 *
 * S1  a connection is in at most one of the lists ready and want_view, and in at most one place of dirty
 * S2  its writes on their way are writes[0 .. count) of the ring, oldest first, and their results come in that order
 * S3  a FINISHED connection serves nothing any more
 * S4  in.p is NULL when nothing waits in it; likewise out.p */
#include "daemon/base/minmax.h"
#include "daemon/core/server/srv_int.h"
#include "daemon/core/server/srv_withheld.h"

#include "schema/keys_gen.h"
#include "schema/runtime/rt_hash.h"
#include "schema/runtime/rt_mem.h"

#define PROPOSALS_MAX (UINT32_MAX / 2)
#define SHOWN_WATCH_PERCENT 50

const struct srv_conditions SRV_UNRESTRICTED = { .serves = SRV_ALL,
	.contact_ms = INT64_MAX,
	.memory = { .request_bytes = UINT64_MAX, .in_flight_bytes = UINT64_MAX } };

struct srv *srv_new(const struct srv_config *config)
{
	/* With another seed, no replayed change would find its watches. */
	ASSERT(config->ring == NULL || srv_ring_hash_seed(config->ring) == config->hash_seed);
	struct srv *s = rt_alloc(sizeof *s);
	memset(s, 0, sizeof *s);
	s->config = *config;
	s->digest_names.is_nameless = config->auth.is_nameless;
	s->zxid = config->zxid;
	s->given = SRV_UNRESTRICTED;
	rt_list_init(&s->undated);
	rt_list_init(&s->ready);
	rt_list_init(&s->want_view);
	rt_list_init(&s->want_bulk);
	rt_list_init(&s->want_slice);
	rt_list_init(&s->want_leader);
	rt_list_init(&s->want_growth);
	rt_list_init(&s->want_login);
	rt_list_init(&s->want_barrier);
	rt_list_init(&s->listings);
	rt_list_init(&s->borrowers);
	rt_list_init(&s->deferred.due);
	rt_list_init(&s->deferred.sliced);
	rt_list_init(&s->deferred.paused);
	rt_list_init(&s->deferred.syncing);
	dirty_init(&s->dirty);
	dirty_init(&s->dirty_internal);
	fair_init(s);
	memory_shard_init(s);
	carrier_shard_init(s);
	rt_set_init(&s->limits.sessions);
	rt_set_init(&s->by_session);
	rt_set_init(&s->watch_paths);
	rt_set_init(&s->watches);
	rt_buf_init(&s->proposals, PROPOSALS_MAX);
	return s;
}

static void conn_free(struct srv *s, struct srv_conn *c)
{
	rt_list_remove(&c->ready);
	conn_unmark_dirty(s, c);
	rt_list_remove(&c->undated);
	if (c->auth.state != NULL)
		s->config.auth.release(c->auth.state);
	limits_conn_done(s, c);
	watch_drop_conn(s, c);
	renew_done(c);
	history_conn_done(c);
	rt_blob_unref(c->command.marker);
	listing_drop(s, c);
	defer_discard(s, c);
	fair_conn_done(s, c);
	if (c->keys != NULL)
		srv_keys_conn_done(s, c);
	s->in_flight -= c->writes.count;
	s->in_flight_bytes -= c->writes.bytes;
	pool_close(&c->memory.claim);
	while (c->frames != NULL && c->in.p != NULL)
		internal_next_frame(c);
	rt_free(c->frames);
	rt_buf_done(&c->in);
	out_discard(c);
	rt_buf_done(&c->out);
	rt_buf_done(&c->ids);
	rt_free(c->decoded);
	accounts_conn_done(c);
	rt_free(c->writes.ring);
	s->conns[c->slot] = NULL;
	s->lives[c->slot]++;
	if (c->slot < s->free_slot_hint)
		s->free_slot_hint = c->slot;
	s->conn_count--;
	rt_free(c);
}

void srv_free(struct srv *s)
{
	if (s == NULL)
		return;
	for (uint32_t i = 0; i < s->conn_cap; i++)
		if (s->conns[i] != NULL)
			conn_free(s, s->conns[i]);
	watch_done(s);
	acl_memo_clear(&s->watchers_acls);
	for (struct srv_message *m; (m = srv_next_message(s)) != NULL;)
		srv_message_free(m);
	if (s->keys != NULL)
		srv_keys_shard_done(s);
	limits_done(s);
	access_done(s);
	rt_set_done(&s->by_session);
	rt_buf_done(&s->proposals);
	for (uint32_t i = 0; i < s->pool_count; i++)
		rt_free(s->pool[i]);
	rt_free(s->conns);
	rt_free(s->lives);
	rt_free(s);
}

void srv_turn(struct srv *s, const struct srv_conditions *given)
{
	struct srv_conditions before = s->given;
	s->given = *given;
	s->now_ms = given->now_us / 1000;
	s->turn_reads = 0;
	s->turn_bytes = 0;
	s->told_bytes = 0;
	srv_clock_us(s, given->now_us);
	contact_turn(s, &before);
	full_turn(s, &before);
	window_enforce(&s->fair.window, given->protect_quiet);
	bool audit_changed = given->audit_pressure != before.audit_pressure;
	if (audit_changed || (before.history_is_behind && !given->history_is_behind))
		rt_list_move(&s->ready, &s->want_growth);
	if ((audit_changed && given->audit_pressure == AUDIT_UNAVAILABLE) ||
		(given->refuse_growth && !before.refuse_growth) ||
		(given->memory.full && !before.memory.full))
		fair_release_all(s); /* a refusal needs no room */
}

uint64_t conn_token(const struct srv_conn *c) { return (uint64_t)c->slot_life << 32 | c->slot; }

struct srv_conn *conn_by_token(const struct srv *s, uint64_t token)
{
	uint32_t slot = (uint32_t)token;
	if (slot >= s->conn_cap || s->conns[slot] == NULL ||
		s->conns[slot]->slot_life != (uint32_t)(token >> 32))
		return NULL;
	return s->conns[slot];
}

static uint32_t slot_new(struct srv *s)
{
	uint32_t slot = s->free_slot_hint;
	while (slot < s->conn_cap && s->conns[slot] != NULL)
		slot++;
	if (slot == s->conn_cap) {
		uint32_t cap = s->conn_cap ? s->conn_cap * 2 : 64;
		s->conns = rt_realloc(s->conns, cap * sizeof *s->conns);
		s->lives = rt_realloc(s->lives, cap * sizeof *s->lives);
		for (uint32_t i = s->conn_cap; i < cap; i++) {
			s->conns[i] = NULL;
			s->lives[i] = 1;
		}
		s->conn_cap = cap;
	}
	s->free_slot_hint = slot + 1;
	return slot;
}

struct srv_conn *srv_accept(struct srv *s, const struct srv_peer *peer, void *user)
{
	struct srv_conn *c = rt_alloc(sizeof *c);
	memset(c, 0, sizeof *c);
	rt_list_init(&c->undated);
	rt_list_init(&c->ready);
	rt_list_init(&c->dirty);
	rt_list_init(&c->watches.list);
	rt_list_init(&c->deferred.queue);
	rt_list_init(&c->deferred.link);
	rt_list_init(&c->deferred.pause);
	rt_list_init(&c->loans.all);
	rt_list_init(&c->loans.link);
	rt_list_init(&c->fair.quiet);
	rt_list_init(&c->fair.sibling);
	pool_open(&c->memory.claim, s->branch);
	c->slot = slot_new(s);
	c->slot_life = s->lives[c->slot];
	c->phase = CONN_NEW;
	c->peer = *peer;
	c->user = user;
	c->heard_ms = c->stats.since_ms = s->now_ms;
	rt_buf_init(&c->in, (size_t)s->config.frame_bytes + 4 + LIMIT_READ_BYTES);
	rt_buf_init(&c->out, out_max_bytes(s));
	rt_buf_init(&c->ids, s->config.identity_bytes);
	conn_add_identity(c, rt_slice_str("ip"), rt_slice_str(c->peer.address));
	if (s->config.skip_acl)
		conn_add_identity(c, rt_slice_str(CALLER_SKIP_ACL), rt_slice_str(""));
	if (s->config.auth.no_digest)
		conn_add_identity(c, rt_slice_str(CALLER_NO_DIGEST), rt_slice_str(""));
	s->conns[c->slot] = c;
	s->conn_count++;
	return c;
}

void *srv_conn_user(const struct srv_conn *c) { return c->user; }
bool srv_has_session(const struct srv_conn *c) { return c->phase != CONN_NEW; }

bool conn_add_identity(struct srv_conn *c, struct rt_slice scheme, struct rt_slice id)
{
	struct disk_identity who = { scheme, id };
	struct rt_reader r = rt_reader_of(c->ids.p, c->ids.len);
	struct disk_identity other;
	while (rt_left(&r) > 0 && disk_identity_decode(&r, &other) == 0)
		if (rt_slice_eq(other.scheme, scheme) && rt_slice_eq(other.id, id))
			return true;
	size_t n = disk_identity_size(&who);
	if (c->ids.len + n > c->ids.max)
		return false;
	struct rt_writer w = rt_writer_of(rt_buf_grow(&c->ids, n), n);
	disk_identity_encode(&w, &who);
	c->id_count++;
	return true;
}

bool srv_conn_add_identity(struct srv_conn *c, struct rt_slice scheme, struct rt_slice id)
{
	ASSERT(c->phase == CONN_NEW);
	return conn_add_identity(c, scheme, id);
}

struct rt_vec conn_identities(const struct srv_conn *c)
{
	return (struct rt_vec){ c->ids.p, (uint32_t)c->ids.len, c->id_count };
}

static uint32_t session_hash(const struct srv *s, int64_t id)
{
	return (uint32_t)rt_hash_u64((uint64_t)id, s->config.hash_seed);
}

struct srv_conn *conn_by_session(const struct srv *s, int64_t session_id)
{
	uint32_t hash = session_hash(s, session_id), at;
	struct srv_conn *c = rt_set_first(&s->by_session, hash, &at);
	while (c != NULL && c->session_id != session_id)
		c = rt_set_next(&s->by_session, hash, &at);
	return c;
}

void conn_index_session(struct srv *s, struct srv_conn *c)
{
	ASSERT(c->session_id != 0);
	ASSERT(conn_by_session(s, c->session_id) == NULL);
	rt_set_add(&s->by_session, session_hash(s, c->session_id), c);
}

static void touch(struct srv *s, struct node_touch t) { message_add(s, SRV_TOUCH)->touch = t; }

/* The only way out of by_session. The connection alone knows when its client was last heard, and without that the
 * leader would expire a session that the client still relies on. */
static void detach(struct srv *s, struct srv_conn *c, struct node_touch report)
{
	if (c->session_id != 0 && conn_by_session(s, c->session_id) == c) {
		rt_set_remove(&s->by_session, session_hash(s, c->session_id), c);
		report.session_id = c->session_id;
		report.heard_ms = c->heard_ms;
		touch(s, report);
	}
	c->session_id = 0;
}

void conn_forget_session(struct srv *s, struct srv_conn *c)
{
	detach(s, c,
		(struct node_touch){ .generation = c->generation,
			.grace_ms = c->grace.peer_closed ? c->grace.ms : 0 });
}

void conn_terminate(struct srv *s, struct srv_conn *c)
{
	conn_notice(s, c, "connection closed for good: terminated session", c->session_id,
		NOTICE_INFO_HEX);
	detach(s, c, (struct node_touch){ .generation = DISK_TERMINATED_GENERATION });
	conn_cut(s, c);
}

void srv_closed(struct srv *s, struct srv_conn *c)
{
	limits_conn_closed(s, c);
	if (c->for_caller || c->refused_by != NULL)
		callers_add(&s->callers, c, accounts_would_admit(s, c), s->now_ms);
	backup_conn_closed(s, c);
	conn_forget_session(s, c);
	conn_free(s, c);
}

static size_t input_waiting(const struct srv_conn *c) { return c->in.len - c->in_at; }

/* Bytes of the frame at the head of the input, with its length; 0 while that is not known. */
static size_t frame_bytes(const struct srv_conn *c)
{
	return input_waiting(c) >= 4 ? 4 + (size_t)rt_load32(c->in.p + c->in_at) : 0;
}

/* A whole frame that was not served: the server is behind, not the client. */
static bool frame_waits(const struct srv_conn *c)
{
	size_t need = frame_bytes(c);
	return need != 0 && need <= input_waiting(c);
}

static bool request_waits(const struct srv_conn *c) { return frame_waits(c) || conn_has_deferred(c); }

size_t srv_partial_frame_bytes(const struct srv_conn *c)
{
	return frame_waits(c) ? 0 : frame_bytes(c);
}

/* Its requests wait until its client has read more. */
bool conn_awaits_reader(const struct srv *s, const struct srv_conn *c)
{
	return conn_output_bytes(c) > s->config.unread_bytes || c->memory.awaits_drain;
}

struct srv_conn *srv_session_conn(const struct srv *s, int64_t session_id)
{
	return conn_by_session(s, session_id);
}

void srv_heard(struct srv *s, struct srv_conn *c)
{
	if (!conn_awaits_reader(s, c) && !c->is_hung_up)
		c->heard_ms = s->now_ms;
}

/* A wait for memory can outlast a session, so only what arrives during it shows that the client lives. Reading is
 * contact in any case (srv_input), so no request is answered on the strength of contact from before it was sent. */
void srv_note_socket(struct srv *s, struct srv_conn *c, struct srv_socket socket)
{
	c->is_hung_up = socket.is_closed;
	if (!socket.has_input || socket.is_closed || conn_awaits_reader(s, c))
		return;
	int64_t heard_ms = s->now_ms - (c->memory.has_waited ? socket.silence_ms : 0);
	if (heard_ms > c->heard_ms)
		c->heard_ms = heard_ms;
}

void srv_asked(struct srv *s, int64_t session_id, uint32_t generation)
{
	struct srv_conn *c = conn_by_session(s, session_id);
	/* The leader may ask before this shard has seen the termination. Any of the session's connections counts. */
	if (c != NULL && generation == DISK_TERMINATED_GENERATION) {
		conn_terminate(s, c);
		return;
	}
	if (c == NULL || c->generation != generation) {
		touch(s, (struct node_touch){ .session_id = session_id, .generation = generation });
		return;
	}
	if (c == s->carrier.conn)
		carrier_asked(s);
	else if (request_waits(c) && !c->memory.has_waited)
		srv_heard(s, c);
	struct node_touch t = { .session_id = session_id,
		.generation = generation,
		.here = true,
		.heard_ms = c->heard_ms };
	/* milliseconds are cut: only more than the timeout is certain */
	t.silent = s->now_ms - c->heard_ms > c->timeout_ms;
	if (t.silent) {
		conn_notice(s, c, "connection closed: client was silent for its session timeout; session",
			session_id, NOTICE_INFO_HEX);
		detach(s, c, t);
		conn_cut(s, c);
		return;
	}
	touch(s, t);
}

void conn_mark_ready(struct srv *s, struct srv_conn *c)
{
	if (rt_list_empty(&c->ready)) /* S1 */
		rt_list_append(&s->ready, &c->ready);
}

void conn_finish(struct srv *s, struct srv_conn *c)
{
	c->phase = CONN_FINISHED;
	pool_cancel(&c->memory.claim);
	rt_list_remove(&c->ready);
	listing_drop(s, c);
	defer_discard(s, c);
	conn_mark_dirty(s, c);
}

void conn_cut(struct srv *s, struct srv_conn *c)
{
	out_discard(c);
	conn_finish(s, c);
}

void conn_notice(struct srv *s, const struct srv_conn *c, const char *what, int64_t value,
	enum notice_kind kind)
{
	if (s->notice_count == NOTICES)
		return; /* the driver takes them every turn and limits their rate */
	s->notice_count++;
	struct srv_message *m = message_add(s, SRV_NOTICE);
	m->is_warning = kind != NOTICE_INFO && kind != NOTICE_INFO_HEX;
	rt_buf_fmt(&m->buf, "%s: %s", c->peer.name, what);
	if (kind == NOTICE_INFO_HEX || kind == NOTICE_WARN_HEX)
		rt_buf_fmt(&m->buf, " 0x%llx", (unsigned long long)value);
	else if (kind != NOTICE_WARN_BARE)
		rt_buf_fmt(&m->buf, " %lld", (long long)value);
}

void srv_output_sent(struct srv *s, struct srv_conn *c, size_t bytes)
{
	bool paused = conn_awaits_reader(s, c);
	/* Some clients do not ping while replies arrive, so taking them is their only sign of life. */
	if (paused && bytes > 0)
		c->heard_ms = s->now_ms;
	out_consume(s, c, bytes);
	pool_progress(&c->memory.claim, bytes);
	if (c->memory.event_bytes > c->out.len - c->out_at)
		c->memory.event_bytes = c->out.len - c->out_at;
	if (c->out.len == 0)
		c->memory.awaits_drain = false;
	conn_weigh(s, c);
	if (paused && !conn_awaits_reader(s, c) && c->phase != CONN_FINISHED)
		conn_mark_ready(s, c);
	if (conn_has_deferred(c) && rt_list_empty(&c->deferred.link))
		defer_schedule(s, c);
	if (c->keys != NULL)
		srv_keys_output_sent(s, c);
}

bool srv_finished(const struct srv_conn *c) { return c->phase == CONN_FINISHED; }

/* A whole frame waits, so more input would only pile up; a longer one needs all of its bytes, once
 * srv_memory.c has made room for them. */
bool srv_reading(const struct srv_conn *c)
{
	if (c->phase == CONN_FINISHED || c->phase == CONN_WORD)
		return false;
	size_t need = frame_bytes(c);
	if (need > c->in.cap || (c->memory.reads_little && need <= input_waiting(c)))
		return input_waiting(c) < POOL_SMALL_BYTES;
	/* The pings of a connection that is held back have to be found behind its requests. */
	size_t most = limits_is_delayed(c) ? c->in.max - LIMIT_READ_BYTES : 0;
	return input_waiting(c) < LIMIT_READ_BYTES || input_waiting(c) < most || need > input_waiting(c);
}

uint8_t *srv_input_room(struct srv *s, struct srv_conn *c, size_t *ret_room)
{
	if (!srv_reading(c))
		return NULL;
	out_reserve_buffer(s, &c->in);
	if (c->in_at > 0 && c->in.cap - c->in.len < c->in.cap / 2) {
		rt_buf_drop(&c->in, c->in_at);
		c->in_at = 0;
	}
	if (c->in.cap == c->in.len) {
		size_t grow = c->in.cap < LIMIT_READ_BYTES ? c->in.cap : LIMIT_READ_BYTES;
		if (!rt_buf_reserve(&c->in, grow))
			return NULL;
	}
	/* A large frame has been admitted as a whole, so its rest need not come in turns. */
	size_t need = frame_bytes(c), rest = need > input_waiting(c) ? need - input_waiting(c) : 0;
	*ret_room = min_u64(c->in.cap - c->in.len, max_u64(rest, LIMIT_READ_BYTES));
	return c->in.p + c->in.len;
}

void srv_input(struct srv *s, struct srv_conn *c, size_t bytes)
{
	ASSERT(bytes <= c->in.cap - c->in.len);
	c->in.len += bytes;
	pool_progress(&c->memory.claim, bytes);
	c->input_us = s->latency.now_us;
	c->heard_ms = s->now_ms;
	if (rt_list_empty(&c->undated))
		rt_list_append(&s->undated, &c->undated);
	conn_weigh(s, c);
	if (c->phase != CONN_FINISHED)
		conn_mark_ready(s, c);
}

uint32_t conn_frame_bytes_max(const struct srv *s)
{
	uint32_t keys = WIRE_REQUEST_HEADER_BYTES + KEYS_REQUEST_BYTES;
	return s->config.frame_bytes > keys ? s->config.frame_bytes : keys;
}

/* Whether the frame at the head of the input, which is longer than jute.maxbuffer, is or may still turn out to be a
 * request that is allowed to. */
static bool is_long_keys_frame(const struct srv *s, const struct srv_conn *c)
{
	struct rt_reader r = rt_reader_of(c->in.p + c->in_at + 4, input_waiting(c) - 4);
	struct wire_request_header h;
	if (!(c->for_caller || c->extended) || c->phase != CONN_OPEN ||
		frame_bytes(c) - 4 > conn_frame_bytes_max(s))
		return false;
	if (wire_request_header_decode(&r, &h) != 0)
		return true;
	/* Only the values of keys may make a multi long: serve_numbered checks that, or the HTTP API. */
	return c->for_caller ? op_is_keys(h.op) || h.op == WIRE_OP_PANDO_DELEGATED
			     : h.op == WIRE_OP_MULTI;
}

/* The frame at the head of the input, without its length; false while it is not whole. A frame that cannot
 * be framed ends the connection: ZooKeeper's clients expect no answer. */
static bool next_frame(struct srv *s, struct srv_conn *c, struct rt_slice *ret)
{
	size_t need = frame_bytes(c);
	if (need == 0)
		return false;
	if (need - 4 > s->config.frame_bytes && !is_long_keys_frame(s, c)) {
		s->stats.frames_refused++;
		s->stats.frames_too_long++;
		if (c->phase == CONN_OPEN)
			c->refused_by = "jute.maxbuffer";
		conn_notice(s, c, "connection closed: frame is longer than jute.maxbuffer; length",
			(int64_t)(need - 4), NOTICE_WARN);
		conn_cut(s, c);
		return false;
	}
	if (need + LIMIT_READ_BYTES > c->in.max)
		c->in.max = need + LIMIT_READ_BYTES;
	if (need > input_waiting(c))
		return false;
	*ret = rt_slice_of(c->in.p + c->in_at + 4, need - 4);
	return true;
}

/* Some clients do not ping while replies arrive, however slowly their requests get memory. */
void conn_end_wait(struct srv *s, struct srv_conn *c)
{
	if (c->memory.has_waited && conn_is_plain(c) && request_waits(c))
		srv_heard(s, c);
	c->memory.has_waited = false;
}

static void frame_done(struct srv *s, struct srv_conn *c, size_t bytes)
{
	c->in_at += bytes;
	c->sync.bytes -= bytes < c->sync.bytes ? bytes : c->sync.bytes;
	c->waited = c->limits.charged = c->deferred.is_too_costly = false;
	c->limits.scanned_bytes -= bytes < c->limits.scanned_bytes ? bytes : c->limits.scanned_bytes;
	ASSERT(c->in_at <= c->in.len);
	conn_end_wait(s, c);
	if (c->in_at == c->in.len) {
		c->in_at = 0;
		c->in.len = 0;
		if (c->frames != NULL)
			internal_next_frame(c);
		else
			out_release_buffer(s, &c->in); /* S4 */
	}
}

void conn_served(struct srv *s, struct srv_conn *c, const struct wire_request_header *h)
{
	request_count(s, c, h);
	frame_done(s, c, frame_bytes(c));
	conn_mark_ready(s, c);
}

/* Says which nodes the next frames read; how many frames that are. */
static uint32_t look_ahead(const struct srv_conn *c, const struct state *view)
{
	struct rt_slice paths[STATE_EXPECT_MAX];
	uint32_t frames = 0, count = 0;
	struct rt_reader input = rt_reader_of(c->in.p + c->in_at, input_waiting(c));
	for (; frames < STATE_EXPECT_MAX; frames++) {
		struct wire_request_header h;
		struct rt_slice frame = rt_get_slice(&input);
		struct rt_reader r = rt_reader_of(frame.p, frame.len);
		if (input.bad || wire_request_header_decode(&r, &h) != 0)
			break;
		struct rt_slice path = rt_get_slice(&r);
		if (path.len > 0 && op_def(h.op)->route == OP_ROUTE_READ)
			paths[count++] = path;
	}
	state_expect(view, paths, count);
	return frames;
}

bool conn_must_drain(struct srv *s, struct srv_conn *c)
{
	if (conn_output_bytes(c) > s->config.unread_bytes)
		conn_note_wait(c, &s->stats.unread_waits);
	c->memory.awaits_drain = conn_output_bytes(c) > POOL_SMALL_BYTES &&
				 (input_waiting(c) > 0 || conn_has_deferred(c)) &&
				 pool_level(s->config.pool) >= POOL_SHORT;
	return conn_awaits_reader(s, c);
}

static struct rt_list *view_queue(struct srv *s, const struct srv_conn *c)
{
	return c->reads_in_bulk ? &s->want_bulk : &s->want_view;
}

/* Serves what can be served of one connection. */
static void conn_run(struct srv *s, struct srv_conn *c, const struct state *view)
{
	struct rt_slice frame;
	uint32_t known = view != NULL && state_is_large(view) ? 0 : UINT32_MAX;
	uint64_t began_bytes = s->turn_bytes;
	/* The shard's conditions may be older than the stub. */
	if (view != NULL && state_is_stub(view))
		conn_cut(s, c);
	while (c->phase != CONN_FINISHED && !pool_is_waiting(&c->memory.claim) && !c->deferred.is_stalled) {
		if (view != NULL && turn_is_full(s)) {
			rt_list_append(view_queue(s, c), &c->ready);
			return;
		}
		if (conn_must_drain(s, c))
			return;
		if (c->phase == CONN_NEW && input_waiting(c) >= 4 &&
			word_begin(s, c, rt_slice_of(c->in.p + c->in_at, 4)))
			return;
		if (c->phase != CONN_NEW && c->phase != CONN_OPEN)
			return; /* what it waits for makes it ready again */
		if (!next_frame(s, c, &frame))
			return;
		if (known == 0)
			known = look_ahead(c, view);
		known -= known != 0;
		enum served served = SERVED;
		bool shaking = c->phase == CONN_NEW;
		struct rt_list *wait = shaking ? handshake_frame(s, c, frame, view) : NULL;
		if (wait != NULL) {
			rt_list_append(wait, &c->ready);
			return;
		}
		if (!shaking)
			served = request_serve(s, c, frame, view);
		if (view != NULL)
			c->reads_in_bulk = s->turn_bytes > began_bytes + LIMIT_LIGHT_TURN_BYTES;
		if (served == WAIT_VIEW && s->fair.served == c && c->fair.deficit > 0 && conn_owes_replies(c)) {
			s->fair.wants_view = true; /* or each read would end its turn */
			served = WAIT_SHARE;
		}
		if (served == WAIT_VIEW) {
			bool sliced = c->listing != NULL || c->awaits_index ||
				      (c->keys != NULL && srv_keys_is_reading(c));
			rt_list_append(sliced ? &s->want_slice : view_queue(s, c), &c->ready);
			return;
		}
		if (served == WAIT_ROOM || served == WAIT_SHARE)
			fair_wait(s, c, served);
		if (served == WAIT_GROWTH)
			rt_list_append(&s->want_growth, &c->ready);
		if (served == WAIT_BARRIER)
			rt_list_append(&s->want_barrier, &c->ready);
		if (served != SERVED)
			return; /* a write's result, or listings_answer, makes it ready again */
		frame_done(s, c, 4 + (size_t)frame.len);
	}
}

void conn_run_first(struct srv *s, struct rt_list *from, const struct state *view)
{
	struct srv_conn *c = rt_list_entry(from->next, struct srv_conn, ready);
	rt_list_remove(&c->ready);
	bool was_reading = srv_reading(c);
	conn_run(s, c, view);
	memory_after_run(s, c);
	/* the driver may have stopped reading it, or has to */
	if (!was_reading || !srv_reading(c))
		conn_mark_dirty(s, c);
}

void srv_work(struct srv *s, const struct state *view)
{
	ASSERT(view == NULL || state_zxid(view) == s->zxid);
	struct rt_list *from = view != NULL ? &s->want_view : &s->ready;
	bool bulk = view != NULL && !rt_list_empty(&s->want_bulk);
	bool slice = view != NULL && !rt_list_empty(&s->want_slice);
	if (view != NULL && !s->policy_known)
		access_load(s, view);
	if (view != NULL && s->reviews_watches)
		withheld_review(s, view);
	listings_answer(s);
	defer_resume(s);
	limits_work(s);
	memory_work(s);
	if (!rt_list_empty(&s->carrier.dirty))
		carrier_work(s);
	s->turn_bytes = 0; /* what the feed had to say before is no read's doing */
	fair_work(s, view); /* before anybody else can take the room */
	if (view != NULL) {
		s->turn_bytes = s->turn_reads = 0;
		defer_work(s, view);
	}
	s->turn_bytes = s->turn_reads = 0; /* each kind has its own budget, so that none starves */
	while (!rt_list_empty(from) && (view == NULL || !turn_is_full(s)))
		conn_run_first(s, from, view);
	s->turn_bytes = s->turn_reads = 0;
	while (bulk && !rt_list_empty(&s->want_bulk) && !turn_is_full(s))
		conn_run_first(s, &s->want_bulk, view);
	if (slice && !rt_list_empty(&s->want_slice)) {
		/* one slice a turn, however many wait, and after those who want little */
		s->turn_reads = 0;
		s->turn_bytes = 0;
		conn_run_first(s, &s->want_slice, view);
	}
	if (view != NULL && s->keys != NULL)
		srv_keys_work(s, view);
}

bool srv_idle(const struct srv *s)
{
	if (srv_has_work(s) || pool_has_waiters(s->branch) || !rt_list_empty(&s->carrier.waiting) ||
		!rt_list_empty(&s->want_barrier) || s->in_flight > 0 || s->proposals.len > 0 ||
		!rt_list_empty(&s->deferred.syncing))
		return false;
	for (uint32_t i = 0; i < s->conn_cap; i++) {
		const struct srv_conn *c = s->conns[i];
		if (c != NULL && (conn_output_bytes(c) > 0 || c->phase == CONN_ATTACHING ||
					 c->phase == CONN_AUTH || c->phase == CONN_WORD))
			return false;
	}
	return true;
}

bool srv_has_work(const struct srv *s)
{
	return !rt_list_empty(&s->ready) || fair_has_work(s) || srv_wants_view(s) ||
	       s->listings_complete > 0 || srv_wake_at_ms(s) <= s->now_ms || s->proposals.len > 0 ||
	       !rt_list_empty(&s->carrier.dirty);
}

bool srv_wants_view(const struct srv *s)
{
	/* Limits also bind clients that never read. */
	return !rt_list_empty(&s->want_view) || !rt_list_empty(&s->want_bulk) || !rt_list_empty(&s->want_slice) ||
	       !rt_list_empty(&s->deferred.due) || !rt_list_empty(&s->deferred.sliced) || s->fair.wants_view ||
	       (!s->policy_known && s->config.tenants != NULL) || s->reviews_watches ||
	       (s->keys != NULL && srv_keys_wants_view(s));
}

void srv_reset_stats(struct srv *s)
{
	struct srv_stats *t = &s->stats;
	t->received = t->sent = 0;
	t->latency_count = t->latency_sum_ms = t->latency_min_ms = t->latency_max_ms = 0;
}

void srv_reset_conns(struct srv *s)
{
	for (uint32_t i = 0; i < s->conn_cap; i++) {
		struct srv_conn *c = s->conns[i];
		if (c == NULL)
			continue;
		c->stats.received = c->stats.sent = 0;
		c->stats.latency_count = c->stats.latency_sum_ms = c->stats.latency_last_ms = 0;
		c->stats.latency_min_ms = c->stats.latency_max_ms = 0;
	}
}

uint64_t srv_lasting_watches(const struct srv *s) { return s->recursive_count; }
uint64_t srv_event_bytes(const struct srv *s) { return s->event_bytes; }

bool srv_has_watches(const struct srv *s) { return s->watch_count > 0 || s->key_watch_count > 0; }

void srv_stats(const struct srv *s, struct srv_stats *ret)
{
	*ret = s->stats;
	memcpy(ret->durations, s->latency.durations, sizeof ret->durations);
	ret->connections = s->conn_count;
	ret->outstanding = s->in_flight;
	rt_list_each (&s->want_barrier, link, next)
		ret->syncs++;
	rt_list_each (&s->deferred.syncing, link, next)
		ret->syncs++;
	ret->watches = s->watch_count;
	ret->watch_paths = s->watch_paths.count;
	ret->watching = s->watching;
	ret->key_watches = s->key_watch_count;
}

void conn_note_latency(struct srv *s, struct srv_conn *c, int64_t since_ms)
{
	uint64_t ms = s->now_ms > since_ms ? (uint64_t)(s->now_ms - since_ms) : 0;
	if (c->stats.latency_count++ == 0 || ms < c->stats.latency_min_ms)
		c->stats.latency_min_ms = ms;
	if (ms > c->stats.latency_max_ms)
		c->stats.latency_max_ms = ms;
	c->stats.latency_sum_ms += ms;
	c->stats.latency_last_ms = ms;
	c->stats.last_response_ms = s->now_ms;
	struct srv_stats *t = &s->stats;
	if (t->latency_count++ == 0 || ms < t->latency_min_ms)
		t->latency_min_ms = ms;
	if (ms > t->latency_max_ms)
		t->latency_max_ms = ms;
	t->latency_sum_ms += ms;
}

void srv_stats_add(struct srv_stats *sum, const struct srv_stats *one)
{
	if (one->latency_count > 0 &&
		(sum->latency_count == 0 || one->latency_min_ms < sum->latency_min_ms))
		sum->latency_min_ms = one->latency_min_ms;
	if (one->latency_max_ms > sum->latency_max_ms)
		sum->latency_max_ms = one->latency_max_ms;
	sum->received += one->received;
	sum->sent += one->sent;
	sum->latency_count += one->latency_count;
	sum->latency_sum_ms += one->latency_sum_ms;
	sum->connections += one->connections;
	sum->outstanding += one->outstanding;
	sum->syncs += one->syncs;
	sum->watches += one->watches;
	sum->watch_paths += one->watch_paths;
	sum->watching += one->watching;
	sum->key_watches += one->key_watches;
#define SHARD_COUNTER(field, ...) sum->field += one->field;
#include "daemon/base/counters.def"
	for (unsigned i = 0; i < SRV_OP_KINDS; i++)
		histogram_add(&sum->durations[i], &one->durations[i]);
}

void srv_each_conn(const struct srv *s, int64_t wall_ms, srv_conn_fn *visit, void *arg)
{
	for (uint32_t i = 0; i < s->conn_cap; i++) {
		const struct srv_conn *c = s->conns[i];
		if (c == NULL)
			continue;
		struct srv_conn_info info = {
			.peer = c->peer,
			.http = c->for_caller,
			.outstanding = c->writes.count,
			.received = c->stats.received,
			.sent = c->stats.sent,
			.session_id = c->session_id,
			.timeout_ms = c->timeout_ms,
			.last_op = op_def(c->stats.last_op)->cons_name,
			.last_xid = c->stats.last_xid,
			.last_zxid = c->stats.last_zxid,
			.established_wall_ms = wall_ms - (s->now_ms - c->stats.since_ms),
			.last_response_ms = c->stats.last_response_ms,
			.latency_last_ms = c->stats.latency_last_ms,
			.latency_min_ms = c->stats.latency_min_ms,
			.latency_avg_ms =
				c->stats.latency_count > 0 ? c->stats.latency_sum_ms / c->stats.latency_count : 0,
			.latency_max_ms = c->stats.latency_max_ms,
			.watch_percent = (uint32_t)(100 * c->watches.bytes / s->config.watch_bytes),
			.refused_by = c->refused_by,
			.admitted = accounts_would_admit(s, c),
		};
		limits_describe(c, &info);
		visit(arg, &info);
	}
}

static void list_details(const struct srv_conn_info *c, struct rt_buf *out)
{
	rt_buf_fmt(out, ",sid=0x%llx,lop=%s,est=%lld,to=%d", (unsigned long long)c->session_id,
		c->last_op, (long long)c->established_wall_ms, c->timeout_ms);
	if (c->last_xid >= 0)
		rt_buf_fmt(out, ",lcxid=0x%x", (unsigned)c->last_xid);
	rt_buf_fmt(out, ",lzxid=0x%llx,lresp=%lld,llat=%llu,minlat=%llu,avglat=%llu,maxlat=%llu",
		(unsigned long long)c->last_zxid, (long long)c->last_response_ms,
		(unsigned long long)c->latency_last_ms, (unsigned long long)c->latency_min_ms,
		(unsigned long long)c->latency_avg_ms, (unsigned long long)c->latency_max_ms);
}

struct conn_lines {
	bool brief;
	struct rt_buf *out;
};

static void list_conn(void *arg, const struct srv_conn_info *c)
{
	const struct conn_lines *lines = arg;
	rt_buf_fmt(lines->out, " /%s[%d](queued=%u,recved=%llu,sent=%llu", c->peer.name,
		c->session_id != 0 ? 1 : 0, c->outstanding, (unsigned long long)c->received,
		(unsigned long long)c->sent);
	if (!lines->brief && c->session_id != 0)
		list_details(c, lines->out);
	rt_buf_char(lines->out, ')');
	/* After the parenthesis, where programs that parse ZooKeeper's line do not look. */
	if (!lines->brief && c->http)
		rt_buf_str(lines->out, " http");
	if (!lines->brief && c->admitted)
		rt_buf_str(lines->out, " admitted");
	if (!lines->brief && c->watch_percent >= SHOWN_WATCH_PERCENT)
		rt_buf_fmt(lines->out, " watches=%u%%", c->watch_percent);
	if (!lines->brief && c->refused_by != NULL)
		rt_buf_fmt(lines->out, " refused=%s", c->refused_by);
	if (!lines->brief && c->limited_roles[0] != '\0')
		rt_buf_fmt(lines->out, " roles=%s delay=%llu", c->limited_roles,
			(unsigned long long)c->delay_ms);
	rt_buf_char(lines->out, '\n');
}

void srv_list_conns(const struct srv *s, bool brief, int64_t wall_ms, struct rt_buf *out)
{
	srv_each_conn(s, wall_ms, list_conn, &(struct conn_lines){ brief, out });
	if (!brief)
		callers_list(&s->callers, s->now_ms, out);
}
