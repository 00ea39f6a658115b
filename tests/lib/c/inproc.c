#include "tests/lib/c/inproc_int.h"

#include "daemon/base/proposals.h"
#include "daemon/core/node/node_flow.h"
#include "schema/disk_gen.h"
#include "schema/runtime/rt_mem.h"

#define CLIENT_MAX (1u << 30)
#define TICK_MS 100

enum letter_kind { LETTER_PROPOSALS, LETTER_TOUCHES, LETTER_LEASES };

struct inproc_letter {
	enum letter_kind kind;
	uint32_t shard;
	struct raft_chunk chunk;
	struct rt_buf buf;
	struct node_touch *touches;
	size_t touch_count;
	struct lease_query *lease_query;
	struct inproc_letter *next;
};

static void letter_free(struct inproc_letter *l)
{
	rt_buf_done(&l->buf);
	rt_free(l->touches);
	rt_free(l->lease_query);
	rt_free(l);
}

static void chunk_release(struct raft_chunk *chunk)
{
	letter_free((struct inproc_letter *)(void *)((char *)chunk -
						     offsetof(struct inproc_letter, chunk)));
}

static struct inproc_letter *letter_new(struct inproc *p, enum letter_kind kind, uint32_t shard)
{
	struct inproc_letter *l = rt_calloc(1, sizeof *l);
	l->kind = kind;
	l->shard = shard;
	l->chunk = (struct raft_chunk){ .refs = 1, .release = chunk_release };
	rt_buf_init(&l->buf, UINT32_MAX / 2);
	struct inproc_letter **at = &p->letters;
	while (*at != NULL)
		at = &(*at)->next;
	*at = l;
	return l;
}

/* --- life */

static uint32_t or_else(uint32_t v, uint32_t otherwise) { return v != 0 ? v : otherwise; }

static void shards_begin(struct inproc *p)
{
	const struct inproc_config *c = &p->config;
	p->tenants = tenants_new((struct tenants_lock){ 0 });
	for (uint32_t i = 0; i < c->shards; i++) {
		struct srv_config config = {
			.shard = i,
			.server_id = or_else(c->server_id, 1),
			.hash_seed = srv_ring_hash_seed(p->ring),
			.ring = p->ring,
			.key_history = p->key_history,
			.key_steps = or_else(c->key_steps, LIMIT_KEY_STEPS),
			.tenants = p->tenants,
			.timeout_min_ms = c->timeout_min_ms != 0 ? c->timeout_min_ms : 4000,
			.timeout_max_ms = c->timeout_max_ms != 0 ? c->timeout_max_ms : 40000,
			.frame_bytes = or_else(c->frame_bytes, LIMIT_FRAME_BYTES),
			.reply_bytes = or_else(c->reply_bytes, LIMIT_REPLY_BYTES),
			.unread_bytes = LIMIT_UNREAD_BYTES,
			.write_bytes_in_flight = LIMIT_WRITE_BYTES_IN_FLIGHT,
			.watch_bytes = LIMIT_WATCH_BYTES,
			.identity_bytes = LIMIT_IDENTITY_BYTES,
			.writes_in_flight = or_else(c->writes_in_flight, LIMIT_WRITES_IN_FLIGHT),
			.writes_in_flight_all =
				or_else(c->writes_in_flight_all, LIMIT_WRITES_IN_FLIGHT_ALL),
			.renew_steps = or_else(c->renew_steps, LIMIT_RENEW_STEPS),
			.zxid = state_zxid(node_state(p->node)),
			.skip_acl = c->skip_acl,
			.reconfig_enabled = c->reconfig_enabled,
			.archived_root = c->archived_root,
			.backup_access = c->backup_access,
			.members_change = c->reconfig_enabled,
			.audit = c->audit,
		};
		p->shards[i] = srv_new(&config);
		p->fed[i] = 0;
	}
}

/* ---- other servers ---- */

static void post(struct inproc *p, const struct node_effects *fx)
{
	for (size_t i = 0; i < fx->message_count && p->config.send != NULL; i++)
		p->config.send(p->config.arg, fx->messages[i].to, fx->messages[i].bytes);
}

/* As core tells the shards. */
static void tell_standing(struct inproc *p)
{
	struct node_status st;
	if (p->config.members.p == NULL && p->config.effects == NULL)
		return;
	node_status(p->node, &st);
	p->contact_ms = st.contact_ms;
	p->election_ms = st.election_ms;
	p->session_floor_ms = st.session_floor_ms;
	enum srv_serving serving = flow_serving(&st, p->config.read_only_mode);
	p->leaderless = serving != SRV_ALL;
	p->may_read = serving == SRV_READERS;
}

static void do_effects(struct inproc *p)
{
	struct node_effects fx;
	node_effects(p->node, &fx);
	disk_write(p, &fx);
	if (p->config.effects != NULL)
		p->config.effects(p->config.arg, &fx);
	post(p, &fx);
	tell_standing(p);
	p->asks = rt_realloc(p->asks, (p->ask_count + fx.ask_count + 1) * sizeof *p->asks);
	for (size_t i = 0; i < fx.ask_count; i++)
		p->asks[p->ask_count++] = fx.asks[i];
}

void inproc_step(struct inproc *p, struct node_event *ev)
{
	ev->now_ms = p->now_ms;
	ev->wall_ms = p->wall_ms;
	if (ev->kind == NODE_TICK || ev->kind == NODE_START)
		p->ticked_ms = p->now_ms;
	node_step(p->node, ev);
	do_effects(p);
}

/* pandod ticks the node in every turn. Ticking only at node_wake_at_ms is not enough, because each event postpones
 * that time: a busy node would never do its periodic work. */
static void tick_if_overdue(struct inproc *p)
{
	if (p->now_ms - p->ticked_ms >= TICK_MS)
		inproc_step(p, &(struct node_event){ .kind = NODE_TICK });
}

/* From the log alone. */
static void node_load(struct inproc *p)
{
	struct feed_batch fb;
	struct node_config config = { .server_id = or_else(p->config.server_id, 1),
		.tick_ms = TICK_MS,
		.hash_seed = p->config.seed + p->lives++,
		.entry_flags = DISK_ENTRY_FLAG_TTL,
		.members = p->config.members,
		.level_max = p->config.level_max };
	p->node = node_new(&config, state_new(p->config.seed));
	feed_init(&fb);
	uint64_t history = p->config.history_bytes;
	p->ring = srv_ring_new(history != 0 ? history : LIMIT_HISTORY_BYTES, p->config.seed, 0);
	uint64_t keys = p->config.key_history_bytes;
	p->key_history = rt_alloc(sizeof *p->key_history);
	key_history_init(p->key_history, keys != 0 ? keys : LIMIT_KEY_HISTORY_BYTES,
		node_state(p->node));
	for (size_t i = 0; i < p->log_count; i++) {
		int rc = node_recover(
			p->node, p->log[i].index, p->log[i].term, p->log[i].payload, &fb, &p->err);
		ASSERT(rc == 0);
	}
	node_seal(p->node, &fb);
	srv_ring_add(p->ring, &fb);
	key_history_add(p->key_history, &fb, node_state(p->node));
	feed_done(&fb);
	p->start = (struct node_event){ .kind = NODE_START,
		.hs = p->hard_state,
		.damaged = p->damaged,
		.folder_id = p->folder_id,
		.index = p->log_count > 0 ? p->log[p->log_count - 1].index : 0 };
}

static void node_begin(struct inproc *p)
{
	if (p->config.effects == NULL)
		node_load(p);
	inproc_step(p, &p->start);
}

struct inproc *inproc_new(const struct inproc_config *config)
{
	struct inproc *p = rt_calloc(1, sizeof *p);
	p->config = *config;
	p->config.shards = or_else(config->shards, 1);
	ASSERT(p->config.shards <= INPROC_SHARDS);
	rt_rand_seed(&p->rand, config->seed);
	p->now_ms = 1000000;
	p->contact_ms = INT64_MAX;
	p->may_read = config->read_only_mode;
	p->wall_ms = 1500000000000;
	if (!config->stopped)
		inproc_start(p);
	return p;
}

static void batches_drop(struct inproc *p)
{
	for (size_t i = 0; i < p->batch_count; i++) {
		feed_done(p->batches[i]);
		rt_free(p->batches[i]);
	}
	p->batch_count = 0;
}

static void process_end(struct inproc *p)
{
	for (struct inproc_client *c = p->clients; c != NULL; c = c->next)
		c->conn = NULL;
	for (uint32_t i = 0; i < p->config.shards; i++)
		srv_free(p->shards[i]);
	tenants_free(p->tenants);
	p->tenants = NULL;
	batches_drop(p);
	if (p->config.effects == NULL) {
		srv_ring_free(p->ring);
		if (p->key_history != NULL)
			key_history_done(p->key_history);
		rt_free(p->key_history);
		node_free(p->node);
	}
	while (p->letters != NULL) {
		struct inproc_letter *l = p->letters;
		p->letters = l->next;
		letter_free(l);
	}
	p->ask_count = 0;
	memset(p->barriers, 0, sizeof p->barriers);
	memset(p->shards, 0, sizeof p->shards);
	disk_jobs_drop(p);
	p->ring = NULL;
	p->key_history = NULL;
	p->node = NULL;
}

void inproc_kill(struct inproc *p, uint32_t whole, uint32_t part)
{
	process_end(p);
	/* a disk of its own has what it has: the next start reads it, and until then nobody may count on more */
	if (p->config.effects != NULL)
		whole = part = 0;
	for (; p->writes != NULL && whole > 0; whole--)
		disk_write_done(p, SIZE_MAX);
	/* the hard state comes first */
	if (p->writes != NULL && part > 0)
		disk_write_done(p, part - 1);
	while (p->writes != NULL) {
		p->writes->hard_state_dirty = false;
		disk_write_done(p, 0);
	}
}

void inproc_start(struct inproc *p)
{
	node_begin(p);
	shards_begin(p);
	if (!p->config.stopped)
		inproc_settle(p);
}

void inproc_restart(struct inproc *p)
{
	inproc_kill(p, 0, 0);
	inproc_start(p);
}

void inproc_free(struct inproc *p)
{
	inproc_kill(p, 0, 0);
	disk_cut(p, 0);
	while (p->clients != NULL) {
		struct inproc_client *c = p->clients;
		p->clients = c->next;
		rt_buf_done(&c->to_server);
		rt_buf_done(&c->received);
		rt_free(c);
	}
	rt_free(p->log);
	rt_free(p->batches);
	rt_free(p->asks);
	rt_free(p);
}

/* --- clients */

static struct inproc_client *client_new(struct inproc *p, uint32_t shard)
{
	struct inproc_client *c = rt_calloc(1, sizeof *c);
	c->p = p;
	c->shard = shard;
	c->reads = true;
	c->want_read = true;
	rt_buf_init(&c->to_server, CLIENT_MAX);
	rt_buf_init(&c->received, CLIENT_MAX);
	srv_turn(p->shards[shard], p->now_ms);
	c->next = p->clients;
	p->clients = c;
	return c;
}

struct inproc_client *inproc_connect(struct inproc *p, uint32_t shard)
{
	static const struct srv_peer peer = { .address = "127.0.0.1", .name = "127.0.0.1:40000" };
	struct inproc_client *c = client_new(p, shard);
	c->conn = srv_accept(p->shards[shard], &peer, c);
	return c;
}

struct inproc_client *inproc_connect_caller(
	struct inproc *p, uint32_t shard, const char *name, struct rt_slice identities)
{
	struct srv_peer peer = { .address = "127.0.0.1" };
	ASSERT(strlen(name) < sizeof peer.name);
	memcpy(peer.name, name, strlen(name));
	struct inproc_client *c = client_new(p, shard);
	c->conn = srv_accept_caller(p->shards[shard], &peer, identities, c);
	return c;
}

void inproc_hang_up(struct inproc_client *c)
{
	if (c->conn == NULL)
		return;
	srv_turn(c->p->shards[c->shard], c->p->now_ms);
	srv_peer_closed(c->p->shards[c->shard], c->conn);
	srv_closed(c->p->shards[c->shard], c->conn);
	c->conn = NULL;
}

void inproc_forget(struct inproc_client *c)
{
	inproc_hang_up(c);
	struct inproc_client **at = &c->p->clients;
	while (*at != c)
		at = &(*at)->next;
	*at = c->next;
	rt_buf_done(&c->to_server);
	rt_buf_done(&c->received);
	rt_free(c);
}

void inproc_send(struct inproc_client *c, struct rt_slice bytes)
{
	rt_buf_slice(&c->to_server, bytes);
}

bool inproc_frame(struct inproc_client *c, struct rt_slice *ret)
{
	size_t left = c->received.len - c->received_at;
	if (left < 4)
		return false;
	const uint8_t *p = c->received.p + c->received_at;
	uint32_t n = rt_load32(p);
	if (left - 4 < n)
		return false;
	*ret = rt_slice_of(p + 4, n);
	c->received_at += 4 + (size_t)n;
	return true;
}

/* --- an I/O thread's turn */

/* At most n; with random, some of it or nothing. */
static size_t piece(struct inproc *p, size_t n)
{
	if (!p->config.random || n == 0)
		return n;
	switch (rt_rand_below(&p->rand, 4)) {
	case 0:
		return n;
	case 1:
		return (size_t)rt_rand_below(&p->rand, n < 8 ? n + 1 : 8);
	default:
		return (size_t)rt_rand_below(&p->rand, n + 1);
	}
}

static bool client_read(struct inproc *p, struct inproc_client *c)
{
	struct srv *s = p->shards[c->shard];
	size_t waiting = c->to_server.len - c->to_server_at, room;
	if (!c->want_read || waiting == 0)
		return false;
	uint8_t *to = srv_input_room(s, c->conn, &room);
	if (to == NULL)
		return false;
	size_t n = piece(p, waiting < room ? waiting : room);
	if (n == 0)
		return p->config.random; /* another time */
	memcpy(to, c->to_server.p + c->to_server_at, n);
	c->to_server_at += n;
	srv_input(s, c->conn, n);
	return true;
}

static size_t socket_room(const struct inproc_client *c)
{
	return c->reads ? SIZE_MAX : c->window_bytes;
}

/* What the driver does with a connection that has output, or may have ended, or can be read again. */
static bool client_flush(struct inproc *p, struct inproc_client *c)
{
	struct srv *s = p->shards[c->shard];
	bool did = false;
	struct rt_slice out;
	while ((out = srv_output(c->conn)).len > 0 && socket_room(c) > 0) {
		size_t n = out.len < socket_room(c) ? out.len : socket_room(c);
		n = piece(p, n);
		if (n == 0)
			break;
		rt_buf_put(&c->received, out.p, n);
		if (!c->reads)
			c->window_bytes -= n;
		srv_output_sent(s, c->conn, n);
		did = true;
	}
	c->want_write = srv_output(c->conn).len > 0;
	if (!c->want_write && srv_finished(c->conn)) {
		srv_closed(s, c->conn);
		c->conn = NULL;
		return true;
	}
	if (srv_reading(c->conn) && !c->want_read)
		did = true;
	c->want_read = srv_reading(c->conn);
	return did || (c->want_write && socket_room(c) > 0);
}

static void flush_dirty(struct inproc *p, uint32_t shard, bool *did)
{
	struct srv_conn *dirty;
	while ((dirty = srv_next_dirty(p->shards[shard])) != NULL ||
		(dirty = srv_next_dirty_internal(p->shards[shard])) != NULL)
		*did |= client_flush(p, srv_conn_user(dirty));
}

static void shed(struct inproc *p, uint32_t shard)
{
	if (p->config.client_bytes != 0)
		srv_shed(p->shards[shard], p->config.client_bytes);
}

static bool feed(struct inproc *p, uint32_t shard, const struct feed_batch *batch)
{
	struct srv *s = p->shards[shard];
	bool all = srv_feed(s, batch);
	if (srv_client_bytes(s) > p->client_bytes_peak)
		p->client_bytes_peak = srv_client_bytes(s);
	return all;
}

static bool drain(struct inproc *p, uint32_t shard)
{
	bool did = p->fed[shard] < p->batch_count;
	for (; p->fed[shard] < p->batch_count; p->fed[shard]++) {
		while (!feed(p, shard, p->batches[p->fed[shard]])) {
			p->feed_parts++;
			flush_dirty(p, shard, &did);
			shed(p, shard);
			flush_dirty(p, shard, &did);
		}
	}
	return did;
}

static bool send_proposals(struct inproc *p, uint32_t shard)
{
	if (!srv_has_proposals(p->shards[shard]))
		return false;
	struct inproc_letter *l = letter_new(p, LETTER_PROPOSALS, shard);
	return srv_take_proposals(p->shards[shard], &l->buf);
}

static bool send_reconfigs(struct inproc *p, uint32_t shard)
{
	bool did = false;
	for (struct srv_reconfig q; srv_next_reconfig(p->shards[shard], &q); did = true)
		inproc_step(p, &(struct node_event){ .kind = NODE_RECONFIG,
				       .shard = shard,
				       .number = q.conn,
				       .session_id = q.session_id,
				       .write_number = q.write_number,
				       .message = q.request });
	return did;
}

static struct node_touch node_touch_of(const struct srv_touch *t)
{
	return (struct node_touch){ .session_id = t->session_id,
		.generation = t->generation,
		.here = t->here,
		.silent = t->silent,
		.heard_ms = t->heard_ms,
		.grace_ms = t->grace_ms };
}

static bool send_touches(struct inproc *p, uint32_t shard)
{
	size_t count;
	const struct srv_touch *touches = srv_take_touches(p->shards[shard], &count);
	if (count == 0)
		return false;
	struct inproc_letter *l = letter_new(p, LETTER_TOUCHES, shard);
	l->touches = rt_alloc(count * sizeof *l->touches);
	l->touch_count = count;
	for (size_t i = 0; i < count; i++)
		l->touches[i] = node_touch_of(&touches[i]);
	return true;
}

/* What lies in the socket unread was said, too. */
static struct srv_touch asked(struct inproc *p, uint32_t shard, const struct node_ask *ask)
{
	struct srv *s = p->shards[shard];
	struct srv_conn *conn = srv_session_conn(s, ask->session_id);
	const struct inproc_client *c = conn != NULL ? srv_conn_user(conn) : NULL;
	if (c != NULL && c->to_server.len > c->to_server_at)
		srv_heard(s, conn);
	return srv_asked(s, ask->session_id, ask->generation);
}

static bool answer_asks(struct inproc *p, uint32_t shard)
{
	size_t left = 0;
	bool did = false;
	for (size_t i = 0; i < p->ask_count; i++) {
		if (p->asks[i].shard != shard) {
			p->asks[left++] = p->asks[i];
			continue;
		}
		struct srv_touch t = asked(p, shard, &p->asks[i]);
		struct inproc_letter *l = letter_new(p, LETTER_TOUCHES, shard);
		l->touches = rt_alloc(sizeof *l->touches);
		l->touches[0] = node_touch_of(&t);
		l->touch_count = 1;
		did = true;
	}
	p->ask_count = left;
	return did;
}

/* digest proves what it says, super is super, anything else is refused; a word is answered with itself. */
static bool answer_clients(struct inproc *p, uint32_t shard)
{
	struct srv *s = p->shards[shard];
	struct srv_auth auth;
	struct srv_word word;
	bool did = false;
	while (srv_next_auth(s, &auth)) {
		bool good = rt_slice_is(auth.scheme, "digest");
		if (good)
			good = srv_auth_add(s, auth.conn, auth.scheme, auth.credential);
		if (good && rt_slice_is(auth.credential, "super:x"))
			good = srv_auth_add(s, auth.conn, rt_slice_str("super"), rt_slice_str(""));
		srv_auth_answer(s, auth.conn, good);
		did = true;
	}
	while (srv_next_word(s, &word)) {
		srv_word_answer(s, word.conn, rt_slice_str(word.word));
		did = true;
	}
	return did;
}

static void fill_random(struct inproc *p, uint32_t shard)
{
	uint8_t bytes[64];
	while (srv_random_wanted(p->shards[shard]) >= sizeof bytes) {
		for (size_t i = 0; i < sizeof bytes; i += 8)
			rt_store64(bytes + i, rt_rand_u64(&p->rand));
		srv_give_random(p->shards[shard], bytes, sizeof bytes);
	}
}

static void note_quiet_clients(struct inproc *p)
{
	int64_t until_ms = 0;
	for (uint32_t i = 0; i < p->config.shards; i++)
		if (p->shards[i] != NULL && srv_quiet_until_ms(p->shards[i]) > until_ms)
			until_ms = srv_quiet_until_ms(p->shards[i]);
	node_note_quiet_clients(p->node, until_ms);
}

bool inproc_io(struct inproc *p, uint32_t shard)
{
	struct srv *s = p->shards[shard];
	bool did = false;
	srv_turn(s, p->now_ms);
	srv_wall_clock(s, p->wall_ms);
	shed(p, shard);
	srv_link_timing(s, p->election_ms, p->session_floor_ms);
	srv_contact(s, p->contact_ms,
		!p->leaderless ? SRV_ALL
		: p->may_read  ? SRV_READERS
			       : SRV_NOBODY);
	if (p->config.effects != NULL) {
		srv_refuse_growth(s, p->refuse_growth);
		srv_limit_memory(s, p->memory);
		srv_hold_writes(s, p->stop_writes);
		srv_throttle_writes(s, p->hold_writes);
	}
	srv_protect_quiet(s, node_has_quiet_clients(p->node));
	for (struct inproc_client *c = p->clients; c != NULL; c = c->next) {
		if (c->shard != shard || c->conn == NULL)
			continue;
		did |= client_read(p, c);
		if (c->want_write && socket_room(c) > 0)
			did |= client_flush(p, c);
	}
	/* before the questions: an attach that was applied before one was asked must be known */
	did |= drain(p, shard);
	did |= !p->config.keep_asks && answer_asks(p, shard);
	did |= srv_has_work(s);
	srv_work(s, NULL);
	if (srv_wants_view(s))
		srv_work(s, node_state(p->node));
	did |= !p->config.keep_asks && answer_clients(p, shard);
	note_quiet_clients(p);
	did |= send_proposals(p, shard);
	did |= srv_wants_barrier(s, &p->barriers[shard]);
	flush_dirty(p, shard, &did);
	did |= send_touches(p, shard);
	did |= send_reconfigs(p, shard);
	for (struct lease_query *q; (q = srv_next_lease_query(s)) != NULL; did = true)
		letter_new(p, LETTER_LEASES, shard)->lease_query = q;
	fill_random(p, shard);
	srv_check(s);
	return did || srv_has_work(s);
}

/* --- the core thread and the log */

static bool ask_barriers(struct inproc *p)
{
	bool did = false;
	for (uint32_t i = 0; i < p->config.shards; i++) {
		if (p->barriers[i] == 0)
			continue;
		inproc_step(
			p, &(struct node_event){
				   .kind = NODE_BARRIER, .shard = i, .number = p->barriers[i] });
		p->barriers[i] = 0;
		did = true;
	}
	return did;
}

static bool pass_barriers(struct inproc *p)
{
	uint32_t shard;
	uint64_t number;
	bool did = false;
	for (; node_next_passed(p->node, &shard, &number); did = true)
		srv_barrier_passed(p->shards[shard], number);
	for (struct lease_query *q; (q = node_next_lease_answer(p->node)) != NULL; did = true)
		srv_lease_answer(p->shards[q->shard], q);
	return did;
}

void inproc_publish(struct inproc *p, struct feed_batch *b)
{
	srv_ring_add(p->ring, b);
	key_history_add(p->key_history, b, node_state(p->node));
	if (p->config.applied != NULL)
		p->config.applied(p->config.arg, b);
	p->batches = rt_realloc(p->batches, (p->batch_count + 1) * sizeof *p->batches);
	p->batches[p->batch_count++] = b;
}

static bool apply_ready(struct inproc *p)
{
	bool did = false;
	while (node_ready(p->node)) {
		struct feed_batch *b = rt_alloc(sizeof *b);
		feed_init(b);
		b->provenance = p->config.provenance;
		uint32_t max = p->config.random ? 1 + (uint32_t)rt_rand_below(&p->rand, 8)
						: LIMIT_APPLY_ENTRIES;
		uint64_t next = node_applied_index(p->node) + 1;
		int rc = node_apply(p->node, b, max, &p->err);
		ASSERT(rc == 0);
		for (; p->config.applies != NULL && next <= node_applied_index(p->node); next++)
			p->config.applies(p->config.arg, node_entry(p->node, next));
		inproc_publish(p, b);
		node_applied(p->node, b, p->now_ms);
		did = true;
	}
	return did;
}

bool inproc_core(struct inproc *p)
{
	bool did = p->letters != NULL;
	while (p->letters != NULL) {
		struct inproc_letter *l = p->letters;
		p->letters = l->next;
		struct node_event ev = { .kind = l->kind == LETTER_PROPOSALS ? NODE_PROPOSALS
						 : l->kind == LETTER_LEASES  ? NODE_LEASES
									     : NODE_TOUCHES,
			.shard = l->shard,
			.proposals = l->buf.p,
			.proposals_len = l->buf.len,
			.chunk = &l->chunk,
			.touches = l->touches,
			.touch_count = l->touch_count,
			.lease_query = l->lease_query };
		l->lease_query = NULL; /* the node takes it over */
		inproc_step(p, &ev);
		raft_chunk_unref(&l->chunk);
	}
	if (node_wake_at_ms(p->node) <= p->now_ms) {
		inproc_step(p, &(struct node_event){ .kind = NODE_TICK });
		did = true;
	}
	tick_if_overdue(p);
	did |= ask_barriers(p);
	did |= apply_ready(p);
	tell_standing(p);
	return pass_barriers(p) || did;
}

bool inproc_sync(struct inproc *p)
{
	struct node_event ev = { .kind = NODE_DURABLE };
	while (p->writes != NULL) {
		ev.write = p->writes->number;
		disk_write_check(p->writes);
		disk_write_done(p, SIZE_MAX);
	}
	if (ev.write != 0)
		inproc_step(p, &ev);
	if (!disk_jobs(p) && ev.write == 0)
		return false;
	apply_ready(p);
	pass_barriers(p);
	return true;
}

bool inproc_reconfigured(struct inproc *p, int32_t *ret_err)
{
	struct node_reconfigured a;
	if (!node_next_reconfigured(p->node, &a))
		return false;
	srv_reconfigured(p->shards[a.shard], a.number, a.err);
	*ret_err = a.err;
	return true;
}

void inproc_peer(
	struct inproc *p, enum node_event_kind kind, uint32_t peer, struct rt_slice message)
{
	inproc_step(p, &(struct node_event){
			       .kind = kind, .peer = peer, .number = peer, .message = message });
	tick_if_overdue(p);
}

void inproc_trim(struct inproc *p)
{
	for (uint32_t i = 0; i < p->config.shards; i++)
		if (p->shards[i] == NULL || p->fed[i] < p->batch_count)
			return;
	batches_drop(p);
	for (uint32_t i = 0; i < p->config.shards; i++)
		p->fed[i] = 0;
}

static bool settle_once(struct inproc *p)
{
	bool did = false;
	if (p->config.random) {
		/* anybody, any number of times: a round of it always has everybody */
		for (uint64_t n = rt_rand_below(&p->rand, 6); n > 0; n--) {
			uint64_t who = rt_rand_below(&p->rand, p->config.shards + 2);
			if (who < p->config.shards)
				inproc_io(p, (uint32_t)who);
			else if (who == p->config.shards)
				inproc_core(p);
			else
				inproc_sync(p);
		}
	}
	for (uint32_t i = 0; i < p->config.shards; i++)
		did |= p->shards[i] != NULL && inproc_io(p, i);
	did |= inproc_core(p);
	did |= inproc_sync(p);
	inproc_trim(p);
	return did;
}

void inproc_settle(struct inproc *p)
{
	uint32_t rounds = 0;
	while (settle_once(p)) {
		ASSERT(++rounds < 1000000); /* somebody is busy for nothing */
	}
}

void inproc_advance(struct inproc *p, int64_t ms)
{
	p->now_ms += ms;
	p->wall_ms += ms;
}

void inproc_live(struct inproc *p, int64_t ms)
{
	for (int64_t left = ms; left > 0; left -= TICK_MS) {
		inproc_advance(p, left < TICK_MS ? left : TICK_MS);
		inproc_settle(p);
	}
}
