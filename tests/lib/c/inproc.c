#include "tests/lib/c/inproc_int.h"

#include "schema/disk_gen.h"
#include "schema/runtime/rt_mem.h"

#define CLIENT_MAX (1u << 30)
#define TICK_MS 100
#define KEPT_MAX 128u

static const struct replica_hooks hooks;

/* Returns how many there were before. */
static size_t append(struct run_letter **list, struct srv_message *m)
{
	size_t count = 0;
	for (; *list != NULL; count++)
		list = &(*list)->next;
	m->letter.next = NULL;
	*list = &m->letter;
	return count;
}

static struct srv_message *pop(struct run_letter **list)
{
	struct run_letter *first = *list;
	*list = first->next;
	return (struct srv_message *)first;
}

static void drop_all(struct run_letter **list)
{
	while (*list != NULL)
		srv_message_free(pop(list));
}

static void hook_random(void *arg, void *ret, size_t bytes)
{
	for (size_t i = 0; i < bytes; i++)
		((uint8_t *)ret)[i] = (uint8_t)rt_rand_u64(arg);
}

/* Threads run in parallel, so at any hook another loop may get through a whole iteration. Only the tree's lock keeps
 * them apart: the core's hooks do not call this while they hold it, and readers keep the core out. */
static void preempt(struct inproc *p)
{
	if (!p->config.preempts || rt_rand_below(&p->rand, 4) != 0)
		return;
	uint32_t who = (uint32_t)rt_rand_below(&p->rand, p->config.shards + 1);
	bool is_core = who == p->config.shards, did = p->did;
	const struct inproc_loop *loop = is_core ? &p->core : &p->io[who];
	if (!loop->woken || loop->runs || (is_core && p->readers > 0))
		return;
	p->preemptions++;
	if (is_core)
		inproc_core(p);
	else if (inproc_io(p, who))
		p->io[who].woken = true;
	p->did = did;
}

/* --- life */

static uint32_t or_else(uint32_t v, uint32_t otherwise) { return v != 0 ? v : otherwise; }

static void shards_begin(struct inproc *p)
{
	const struct inproc_config *c = &p->config;
	p->replica = (struct replica){ .hooks = hooks,
		.arg = p,
		.node = p->node,
		.ring = p->ring,
		.key_history = p->key_history,
		.budget = &p->budget,
		.max_client_bytes = p->budget.client_bytes,
		.read_only_mode = c->read_only_mode };
	p->tenants = tenants_new((struct tenants_lock){ 0 });
	for (uint32_t i = 0; i < c->shards; i++) {
		struct srv_config config = {
			.server_id = or_else(c->server_id, 1),
			.hash_seed = srv_ring_hash_seed(p->ring),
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
			.skip_acl = c->skip_acl,
			.reconfig_enabled = c->reconfig_enabled,
			.archived_root = c->archived_root,
			.backup_access = c->backup_access,
			.members_change = c->reconfig_enabled,
			.audit = c->audit,
			.random = hook_random,
			.random_arg = &p->rand,
		};
		p->io[i] = (struct inproc_loop){ .woken = true };
		replica_add_shard(&p->replica, &p->io[i].shard, config);
		p->shards[i] = p->io[i].shard.srv;
	}
}

/* ---- other servers ---- */

/* Of such a server, the test says how it stands. */
static bool is_alone(const struct inproc *p)
{
	return p->config.members.p == NULL && p->config.effects == NULL;
}

/* For tests that step the node without running the core afterwards. */
static void tell_standing(struct inproc *p)
{
	struct node_status st;
	if (is_alone(p) || p->config.effects != NULL)
		return;
	node_status(p->node, &st);
	replica_publish(&p->replica, &st, false);
}

static void hook_effects(void *arg, const struct node_effects *fx)
{
	struct inproc *p = arg;
	disk_write(p, fx);
	if (p->config.effects != NULL)
		p->config.effects(p->config.arg, fx);
	for (size_t i = 0; i < fx->message_count && p->config.send != NULL; i++) {
		const struct raft_message *m = &fx->messages[i];
		struct rt_slice whole = m->bytes;
		struct rt_buf joined;
		rt_buf_init(&joined, SIZE_MAX);
		if (m->tail.len > 0) {
			rt_buf_slice(&joined, m->bytes);
			rt_buf_slice(&joined, m->tail);
			whole = rt_slice_of(joined.p, joined.len);
		}
		p->config.send(p->config.arg, m->to, whole);
		rt_buf_done(&joined);
	}
	if (p->core.runs)
		preempt(p);
}

static void hook_step(void *arg, const struct node_event *ev)
{
	struct inproc *p = arg;
	struct node_event timed = *ev;
	timed.now_ms = p->now_ms;
	timed.wall_ms = p->wall_ms;
	node_step(p->node, &timed);
}

void inproc_step(struct inproc *p, struct node_event *ev)
{
	hook_step(p, ev);
	replica_effects(&p->replica);
	tell_standing(p);
	p->core.woken = true;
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

struct inproc *inproc_new(const struct inproc_config *config)
{
	struct inproc *p = rt_calloc(1, sizeof *p);
	p->config = *config;
	p->config.shards = or_else(config->shards, 1);
	ASSERT(p->config.shards <= INPROC_SHARDS);
	rt_rand_seed(&p->rand, config->seed);
	p->given = SRV_UNRESTRICTED;
	p->budget.sessions = UINT64_MAX;
	p->budget.client_bytes = config->client_bytes != 0 ? config->client_bytes : UINT64_MAX;
	p->now_ms = 1000000;
	p->contact_ms = INT64_MAX;
	p->may_read = config->read_only_mode;
	p->wall_ms = 1500000000000;
	if (!config->stopped)
		inproc_start(p);
	return p;
}

static void process_end(struct inproc *p)
{
	for (struct inproc_client *c = p->clients; c != NULL; c = c->next)
		c->conn = NULL;
	for (uint32_t i = 0; i < p->config.shards; i++)
		drop_all(&p->io[i].inbox);
	drop_all(&p->core.inbox);
	drop_all(&p->kept);
	replica_done(&p->replica);
	memset(&p->replica, 0, sizeof p->replica);
	tenants_free(p->tenants);
	p->tenants = NULL;
	if (p->config.effects == NULL) {
		srv_ring_free(p->ring);
		if (p->key_history != NULL)
			key_history_done(p->key_history);
		rt_free(p->key_history);
		node_free(p->node);
	}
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
	if (p->config.effects == NULL)
		node_load(p);
	shards_begin(p);
	inproc_step(p, &p->start);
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
	inproc_begin(p, shard);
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
	inproc_begin(c->p, c->shard);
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

size_t inproc_unsent_bytes(const struct inproc_client *c)
{
	struct rt_slice pieces[1024];
	size_t bytes = 0;
	for (size_t i = srv_output_pieces(c->conn, pieces, 1024); i > 0; i--)
		bytes += pieces[i - 1].len;
	return bytes;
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
static void take_time(struct inproc *p)
{
	p->now_ms += p->next_output_ms;
	p->next_output_ms = 0;
}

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
		take_time(p);
		if (p->bytes_per_ms > 0) {
			p->now_ms += (int64_t)((p->bytes_in_ms + n) / p->bytes_per_ms);
			p->bytes_in_ms = (p->bytes_in_ms + n) % p->bytes_per_ms;
		}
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

static bool hook_flush(struct replica_shard *sh, bool is_inline, uint32_t watchers)
{
	struct inproc *p = sh->replica->arg;
	bool is_all = true;
	preempt(p);
	if (srv_client_bytes(sh->srv) > p->client_bytes_peak)
		p->client_bytes_peak = srv_client_bytes(sh->srv);
	/* Each part of a batch is followed by two flushes, of which the first has its output. */
	p->feed_parts += sh->fed < p->replica.tail && srv_first_dirty(sh->srv) != NULL;
	if (watchers != SRV_ALL_WATCHERS)
		watchers = (watchers + 31) / 32; /* so that a few clients are a crowd */
	uint32_t internal_watchers = watchers;
	int64_t began_ms = p->now_ms;
	struct srv_conn *dirty;
	while ((dirty = srv_next_due(sh->srv, &watchers)) != NULL ||
		(dirty = srv_next_due_internal(sh->srv, &internal_watchers)) != NULL) {
		struct inproc_client *c = srv_conn_user(dirty);
		bool was_reading = c->want_read;
		if (p->on_write != NULL && srv_output(dirty).len > 0)
			p->on_write(c, began_ms);
		p->did |= client_flush(p, c);
		is_all = is_all && !c->want_write && c->want_read == was_reading;
	}
	return (is_all || !is_inline) && srv_first_dirty(sh->srv) == NULL && srv_internal_watchers(sh->srv) == 0;
}

static struct srv_socket hook_probe_socket(const struct srv_conn *conn)
{
	const struct inproc_client *c = srv_conn_user(conn);
	return (struct srv_socket){ .has_input = c->to_server.len > c->to_server_at };
}

static int64_t hook_now_us(void *arg)
{
	struct inproc *p = arg;
	for (uint32_t i = 0; p->next_output_ms > 0 && i < p->replica.shard_count; i++)
		if (p->io[i].runs && p->io[i].shard.fed < p->replica.tail)
			take_time(p);
	return p->now_ms * 1000;
}

static void hook_read_lock(struct replica_shard *sh, bool locked)
{
	struct inproc *p = sh->replica->arg;
	p->readers -= !locked;
	preempt(p);
	p->readers += locked;
}

static void hook_conditions(struct replica_shard *sh, struct srv_conditions *inout)
{
	struct inproc *p = sh->replica->arg;
	*inout = p->given;
	inout->wall_ms = p->wall_ms;
	if (!is_alone(p))
		return;
	p->replica.contact_ms = p->contact_ms;
	p->replica.election_ms = p->given.election_ms;
	p->replica.session_floor_ms = p->given.session_floor_ms;
	p->replica.serves = !p->leaderless ? SRV_ALL : p->may_read ? SRV_READERS : SRV_NOBODY;
}

/* digest proves what it says, super is super, token has an account's hash, anything else is refused. */
static void log_in(struct srv *s, const struct srv_auth *auth)
{
	bool good = rt_slice_is(auth->scheme, "digest");
	if (good)
		good = srv_auth_add(s, auth->conn, auth->scheme, auth->credential);
	if (good && rt_slice_is(auth->credential, "super:x"))
		good = srv_auth_add(s, auth->conn, rt_slice_str("super"), rt_slice_str(""));
	if (rt_slice_is(auth->scheme, ACCOUNT_TOKEN_USER))
		good = srv_auth_add_account(s, auth->conn, auth->credential, rt_slice_str("token:x")) ==
		       SRV_LOGIN_ADDED;
	srv_auth_answer(s, auth->conn, good);
}

static void hook_to_driver(struct replica_shard *sh, struct srv_message *m)
{
	struct inproc *p = sh->replica->arg;
	p->did = true;
	if (m->kind == SRV_LOGIN && !p->config.keep_asks) {
		log_in(sh->srv, &m->auth);
	} else if (m->kind == SRV_WORD && !p->config.keep_asks) {
		srv_word_answer(sh->srv, m->word.conn, rt_slice_str(m->word.word));
	} else if (p->config.message != NULL) {
		p->config.message(p->config.arg, m);
	} else {
		struct srv_message *empty = srv_message_new(m->kind, m->shard), whole = *m;
		*m = *empty;
		*empty = whole;
		if (append(&p->kept, empty) == KEPT_MAX)
			srv_message_free(pop(&p->kept));
	}
}

struct srv_message *inproc_take(struct inproc *p, uint32_t shard, enum srv_message_kind kind)
{
	for (struct run_letter **at = &p->kept; *at != NULL; at = &(*at)->next) {
		const struct srv_message *m = (struct srv_message *)*at;
		if (m->shard == shard && m->kind == kind)
			return pop(at);
	}
	return NULL;
}

void inproc_answer(struct inproc *p, struct srv_message *m)
{
	append(&p->io[m->shard].inbox, m);
	p->did = p->io[m->shard].woken = true;
}

static void hook_to_shard(void *arg, struct srv_message *m)
{
	struct inproc *p = arg;
	if (m->kind == SRV_RECONFIG && p->config.message != NULL)
		p->config.message(p->config.arg, m);
	if (m->kind == SRV_TOUCH && p->config.keep_asks)
		srv_message_free(m);
	else
		inproc_answer(p, m);
}

static bool stands_in(struct inproc *p, const struct inproc_loop *loop)
{
	return p->config.stands_in && !loop->woken && !loop->runs && rt_rand_below(&p->rand, 2);
}

static void hook_wake_shard(struct replica_shard *sh, bool may_inline)
{
	struct inproc_loop *loop = (struct inproc_loop *)sh;
	struct inproc *p = sh->replica->arg;
	if (may_inline && stands_in(p, loop)) {
		loop->runs = true;
		if (shard_run_inline(sh))
			loop->woken = true;
		loop->runs = false;
	} else {
		loop->woken = true;
	}
	if (p->core.runs)
		preempt(p);
}

void inproc_begin(struct inproc *p, uint32_t shard)
{
	shard_begin(&p->io[shard].shard);
	p->io[shard].woken = true;
}

bool inproc_io(struct inproc *p, uint32_t shard)
{
	struct inproc_loop *loop = &p->io[shard];
	int64_t now_ms = p->now_ms;
	if (loop->paused_ms != 0 && loop->paused_ms >= loop->shard.given.now_us / 1000)
		p->now_ms = loop->paused_ms;
	shard_begin(&loop->shard);
	p->now_ms = now_ms;
	loop->paused_ms = 0;
	srv_polled(loop->shard.srv);
	p->did = loop->inbox != NULL || loop->shard.fed < p->replica.tail;
	loop->woken = false;
	loop->runs = true;
	preempt(p); /* its conditions are old by the time it reads */
	for (struct inproc_client *c = p->clients; c != NULL; c = c->next) {
		if (c->shard != shard || c->conn == NULL)
			continue;
		p->did |= client_read(p, c);
		if (c->want_write && socket_room(c) > 0)
			p->did |= client_flush(p, c);
	}
	while (loop->inbox != NULL)
		shard_receive(&loop->shard, pop(&loop->inbox));
	p->did |= srv_has_work(loop->shard.srv);
	if (shard_run(&loop->shard))
		p->did = loop->woken = true;
	loop->runs = false;
	srv_check(loop->shard.srv);
	return p->did;
}

/* --- the core thread and the log */

static void hook_begin_batch(void *arg, struct feed_batch *b, bool is_snapshot)
{
	struct inproc *p = arg;
	if (is_snapshot) {
		p->config.install(p->config.arg, b);
		return;
	}
	b->provenance = p->config.provenance;
	uint32_t max = p->config.random ? 1 + (uint32_t)rt_rand_below(&p->rand, 8)
					: LIMIT_APPLY_ENTRIES;
	uint64_t next = node_applied_index(p->node) + 1;
	int rc = node_apply(p->node, b, max, &p->err);
	ASSERT(rc == 0);
	for (; p->config.applies != NULL && next <= node_applied_index(p->node); next++)
		p->config.applies(p->config.arg, node_entry(p->node, next));
}

/* All loops run on one thread. */
static void hook_write_lock(void *arg, bool locked) {}

static void hook_end_batch(void *arg, const struct feed_batch *b)
{
	((struct inproc *)arg)->did = true;
	preempt(arg);
}

static void hook_store_batch(void *arg, const struct feed_batch *b)
{
	struct inproc *p = arg;
	if (p->config.applied != NULL)
		p->config.applied(p->config.arg, b);
}

const struct feed_batch *inproc_last_batch(const struct inproc *p)
{
	const struct replica *r = &p->replica;
	return r->cleared < r->tail ? &r->batches[(r->tail - 1) % LIMIT_FEED_BATCHES] : NULL;
}

static bool hook_begin_iteration(void *arg)
{
	const struct inproc_config *c = &((struct inproc *)arg)->config;
	return c->begin_iteration != NULL && c->begin_iteration(c->arg);
}

static bool hook_end_iteration(void *arg, const struct node_status *st)
{
	const struct inproc_config *c = &((struct inproc *)arg)->config;
	preempt(arg);
	return c->end_iteration != NULL && c->end_iteration(c->arg, st);
}

static void run_core(struct inproc *p, bool is_inline)
{
	p->core.runs = true;
	replica_run(&p->replica, is_inline);
	p->core.runs = false;
}

static void hook_to_core(void *arg, struct srv_message *m, bool may_inline)
{
	struct inproc *p = arg;
	p->did = true;
	if (may_inline && p->readers == 0 && stands_in(p, &p->core)) {
		replica_receive(&p->replica, m);
		run_core(p, true);
		return;
	}
	p->core.woken = true;
	if (m != NULL && m->kind == SRV_BARRIER)
		p->barriers[m->shard] = (uint64_t)m->number;
	if (m != NULL)
		append(&p->core.inbox, m);
	preempt(p);
}

static const struct replica_hooks hooks = { .now_us = hook_now_us,
	.begin_iteration = hook_begin_iteration,
	.end_iteration = hook_end_iteration,
	.step = hook_step,
	.effects = hook_effects,
	.begin_batch = hook_begin_batch,
	.end_batch = hook_end_batch,
	.write_lock = hook_write_lock,
	.store_batch = hook_store_batch,
	.to_shard = hook_to_shard,
	.wake_shard = hook_wake_shard,
	.conditions = hook_conditions,
	.to_core = hook_to_core,
	.to_driver = hook_to_driver,
	.read_lock = hook_read_lock,
	.probe_socket = hook_probe_socket,
	.flush = hook_flush };

bool inproc_core(struct inproc *p)
{
	p->did = p->core.inbox != NULL || node_wake_at_ms(p->node) <= p->now_ms;
	p->core.woken = false;
	while (p->core.inbox != NULL)
		replica_receive(&p->replica, pop(&p->core.inbox));
	run_core(p, false);
	return p->did;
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
	run_core(p, false);
	return true;
}

void inproc_peer(
	struct inproc *p, enum node_event_kind kind, uint32_t peer, struct rt_slice message)
{
	inproc_step(p, &(struct node_event){
			       .kind = kind, .peer = peer, .number = peer, .message = message });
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
