/* The node: what happens to raft, the session clock and the state, in the only order that is right.
 *
 * N1  entries are applied in order of index, each once, only when raft says committed
 * N2  a result goes to who waits for it on this server, whoever appended the entry */
#include "daemon/base/proposals.h"
#include "daemon/core/node/node_int.h"
#include "schema/runtime/rt_hash.h"
#include "schema/runtime/rt_mem.h"

#define LEVEL_AT 1u /* of level in an encoded disk_entry_header */
#define FLAGS_AT 2u /* of flags */
#define TIME_AT 4u  /* of time_ms */
_Static_assert(DISK_ENTRY_HEADER_BYTES == TIME_AT + 8, "the time is patched into encoded entries");

struct node *node_new(const struct node_config *config, struct state *state)
{
	struct node *n = rt_alloc(sizeof *n);
	*n = (struct node){
		.config = *config,
		.state = state,
		.applied = (uint64_t)state_zxid(state),
		.last_term = config->applied_term,
		.level = config->level > 0 ? config->level : 1,
		.applied_level = config->level > 0 ? config->level : 1,
		.wall_ms = config->wall_ms,
		.time.applied_ms = config->wall_ms,
		.wake_at_ms = INT64_MAX,
		.raft_wake_ms = INT64_MAX,
		.members_index = UINT64_MAX,
		.left_ms = INT64_MIN / 2,
		.first_members = config->members.p != NULL ? rt_blob_new(config->members) : NULL,
	};
	if (n->config.budget.window_bytes == 0)
		n->config.budget = budget_divide(&config->budget);
	if (n->config.level_max == 0)
		n->config.level_max = DISK_LEVEL;
	if (n->config.heartbeat_ms == 0)
		n->config.heartbeat_ms = LIMIT_HEARTBEAT_MS;
	if (n->config.election_ms == 0)
		n->config.election_ms = LIMIT_ELECTION_MS;
	clock_init(&n->clock, config->hash_seed);
	forward_init(n, rt_hash_u64(config->hash_seed, 1));
	renewals_init(n);
	n->changes.asker = rt_hash_u64(config->hash_seed, 3) | 1;
	rt_buf_init(&n->out, UINT32_MAX / 2);
	files_note(n, config->server_id, config->lines);
	return n;
}

static void tail_pop(struct node *n)
{
	struct raft_chunk *chunk = n->tail[--n->tail_count].chunk;
	if (chunk != NULL)
		raft_chunk_unref(chunk);
}

static void tail_drop(struct node *n)
{
	while (n->tail_count > 0)
		tail_pop(n);
	rt_free(n->tail);
	n->tail = NULL;
	n->tail_cap = 0;
}

void node_free(struct node *n)
{
	if (n == NULL)
		return;
	tail_drop(n);
	forward_done(n);
	timeouts_done(n);
	renewals_done(n);
	members_done(n);
	files_done(n);
	raft_free(n->raft);
	clock_done(&n->clock);
	state_free(n->state);
	rt_blob_unref(n->first_members);
	rt_buf_done(&n->out);
	rt_free(n->reads);
	rt_free(n->letters);
	rt_free(n->messages);
	rt_free(n->asks);
	rt_free(n);
}

/* ---- apply ---- */

static void note_applied_level(struct node *n, uint32_t level)
{
	n->applied_level = level > n->applied_level ? level : n->applied_level;
	n->level = level > n->level ? level : n->level;
}

static int apply_one(struct node *n, uint64_t index, struct rt_slice payload,
	struct feed_origin origin, struct feed_batch *fb, struct rt_err *ret_err)
{
	struct state_entry e = { .index = (int64_t)index, .payload = payload, .origin = origin };
	int rc = state_apply(n->state, &e, fb);
	if (rc == PANDO_EFORMAT)
		return rt_err_set(ret_err, rc,
			"entry %llu needs a newer pandod (kind %u, level %u); install the version that wrote it, "
			"or a later one",
			(unsigned long long)index, payload.len > 0 ? payload.p[0] : 0,
			payload.len > 1 ? payload.p[1] : 0);
	if (rc != 0)
		return rt_err_set(ret_err, PANDO_ECORRUPT,
			"entry %llu has a valid checksum but cannot be decoded; keep the data directory and "
			"report this as a bug",
			(unsigned long long)index);
	n->applied = index;
	n->time.applied_ms = fb->last_time_ms;
	note_applied_level(n, payload.p[LEVEL_AT]);
	return 0;
}

/* Entries of an ensemble wait for START, and for the leader's word that they are committed. */
static void recover_later(struct node *n, uint64_t index, uint64_t term, struct rt_slice payload)
{
	/* it takes back what stands there, and all behind it */
	while (n->tail_count > 0 && n->tail[n->tail_count - 1].index >= index)
		tail_pop(n);
	/* Entries that the state has are kept only so that others can be sent them; a snapshot will do instead. */
	if (index <= n->applied && n->config.never_starts)
		return;
	if (index <= n->applied && n->config.budget.total_bytes != 0 &&
		n->tail_count * sizeof *n->tail > n->config.budget.work_bytes / 2)
		n->tail_count = 0;
	RT_MAKE_ROOM(n->tail, n->tail_count, n->tail_cap, 1024);
	struct node_tail *t = &n->tail[n->tail_count++];
	*t = (struct node_tail){ .index = index, .term = term };
	if (index <= n->applied)
		return;
	struct own_entry *x = own_new(payload.len);
	memcpy(x->payload, payload.p, payload.len);
	t->chunk = &x->chunk;
	t->payload = rt_slice_of(x->payload, x->bytes);
}

static int gap(uint64_t before, uint64_t behind, struct rt_err *ret_err)
{
	return rt_err_set(ret_err, PANDO_ECORRUPT,
		"log entry %llu follows entry %llu, and the entries between them are missing; restore the "
		"whole data directory from one backup",
		(unsigned long long)behind, (unsigned long long)before);
}

void node_expect(const struct node *n, const struct rt_slice *payloads, uint32_t count)
{
	struct rt_slice paths[STATE_EXPECT_MAX];
	struct path_scratch scratch[STATE_EXPECT_MAX];
	uint32_t path_count = 0;
	ASSERT(count <= STATE_EXPECT_MAX);
	for (uint32_t i = 0; i < count; i++) {
		struct rt_slice path = state_entry_path(payloads[i], &scratch[i]);
		if (path.len > 0)
			paths[path_count++] = path;
	}
	state_expect(n->state, paths, path_count);
}

int node_recover(struct node *n, uint64_t index, uint64_t term, struct rt_slice payload,
	struct feed_batch *fb, struct rt_err *ret_err)
{
	ASSERT(n->raft == NULL);
	/* who was alone, and then had others beside it, has an ensemble's log from that entry on */
	if (n->first_members != NULL || n->tail_count > 0 ||
		(payload.len > 0 && payload.p[0] == DISK_ENTRY_KIND_MEMBERS &&
			index > n->applied)) {
		recover_later(n, index, term, payload);
		return 0;
	}
	bool first = n->last_term == 0;
	n->last_term = term;
	if (index <= n->applied)
		return 0; /* the state file has it */
	if (index != n->applied + 1 && (!first || n->applied != 0))
		return gap(n->applied, index, ret_err);
	int rc = apply_one(
		n, index, payload, (struct feed_origin){ .shard = FEED_NO_SHARD }, fb, ret_err);
	if (fb->last_time_ms > n->wall_ms)
		n->wall_ms = fb->last_time_ms;
	return rc;
}

void node_recover_reset(struct node *n) { tail_drop(n); }

void node_recover_members(struct node *n, struct rt_slice members)
{
	ASSERT(n->raft == NULL && n->first_members != NULL && n->config.members_index == 0);
	rt_blob_unref(n->first_members);
	n->first_members = rt_blob_new(members);
}

int node_recover_rest(
	struct node *n, uint32_t max, bool *ret_more, struct feed_batch *fb, struct rt_err *ret_err)
{
	ASSERT(n->raft == NULL);
	uint64_t first = n->tail_count > 0 ? n->tail[0].index : n->applied + 1;
	uint64_t end = first + n->tail_count;
	if (first > n->applied + 1 && n->applied != 0)
		return gap(n->applied, first, ret_err);
	uint64_t at = n->applied + 1 > first ? n->applied + 1 : first;
	int rc = 0;
	for (; rc == 0 && max > 0 && at < end && !feed_is_full(fb); at++, max--) {
		const struct node_tail *t = &n->tail[at - first];
		if (t->index != at)
			return gap(at - 1, t->index, ret_err);
		rc = apply_one(n, t->index, t->payload,
			(struct feed_origin){ .shard = FEED_NO_SHARD }, fb, ret_err);
		n->last_term = t->term;
	}
	if (fb->last_time_ms > n->wall_ms)
		n->wall_ms = fb->last_time_ms;
	*ret_more = at < end;
	return rc;
}

bool node_leave_ensemble(struct node *n, uint64_t index, int32_t wait_ms, uint32_t *inout_cursor,
	struct feed_batch *fb)
{
	ASSERT(n->raft == NULL);
	if (state_drop_ephemerals(n->state, (int64_t)index, n->wall_ms, inout_cursor, fb))
		return true;
	state_leave_ensemble(n->state, (int64_t)index, n->wall_ms, fb);
	if (wait_ms > 0)
		state_begin_restore_wait(n->state, wait_ms);
	n->applied = index;
	return false;
}

void node_forget_members(struct node *n, uint64_t index, struct feed_batch *fb)
{
	ASSERT(n->raft == NULL);
	state_forget_members(n->state, (int64_t)index, n->wall_ms, fb);
	n->applied = index;
}

void node_seal(struct node *n, struct feed_batch *fb)
{
	state_seal(n->state, fb);
	fb->mark.term = n->last_term;
	if (!state_clock_time(n->state, &fb->mark.time_ms))
		fb->mark.time_ms = n->wall_ms;
	/* Without members, no other leader can come. */
	fb->mark.level = n->first_members == NULL ? n->level : n->applied_level;
}

uint64_t node_applied_index(const struct node *n) { return n->applied; }
uint64_t node_durable_index(const struct node *n) { return n->now.durable; }
uint64_t node_pin(const struct node *n) { return raft_pin(n->raft); }
uint64_t node_catch_up_pin(const struct node *n) { return raft_catch_up_pin(n->raft); }

/* ---- proposals ---- */

void node_propose(struct node *n, uint8_t *payload, uint32_t bytes, struct raft_chunk *chunk,
	struct feed_origin origin)
{
	ASSERT(bytes >= DISK_ENTRY_HEADER_BYTES);
	payload[LEVEL_AT] = (uint8_t)n->level;
	uint16_t flags = n->config.entry_flags | time_propose(n, raft_last_index(n->raft) + 1);
	payload[FLAGS_AT] = (uint8_t)(flags >> 8);
	payload[FLAGS_AT + 1] = (uint8_t)flags;
	rt_store64(payload + TIME_AT, (uint64_t)time_stamp_ms(n));
	timeouts_propose(n, payload, bytes);
	uint64_t index = raft_propose(n->raft, rt_slice_of(payload, bytes), chunk, origin);
	forward_note(n, index, rt_slice_of(payload, bytes));
}

static void step_proposals(struct node *n, const struct node_event *ev)
{
	size_t at = 0;
	struct proposal p;
	uint8_t *payload;
	bool leads = members_accept_clients(n) && !forward_has_unsent(n);
	while ((payload = proposals_next(ev->proposals, ev->proposals_len, &at, &p)) != NULL) {
		struct feed_origin origin = { ev->shard, p.reads_bytes, p.conn };
		n->own_bytes += p.bytes;
		if (leads)
			node_propose(n, payload, p.bytes, ev->chunk, origin);
		else
			forward_add(n, rt_slice_of(payload, p.bytes), ev->chunk, origin);
	}
}

/* ---- messages ---- */

struct rt_writer letter_more(struct node *n, size_t bytes)
{
	uint8_t *p = rt_buf_grow(&n->out, bytes);
	ASSERT(p != NULL); /* the windows bound it */
	return rt_writer_of(p, bytes);
}

/* What was given out is done with. */
static void begin_effects(struct node *n)
{
	if (!n->collected)
		return;
	n->collected = false;
	n->ask_count = n->letter_count = 0;
	rt_buf_clear(&n->out);
	if (n->out.cap > 2 * LIMIT_APPEND_WINDOW_BYTES)
		rt_buf_done(&n->out); /* a large write was forwarded */
}

struct rt_writer letter_begin(struct node *n, uint32_t to, uint8_t kind, size_t body)
{
	begin_effects(n);
	RT_MAKE_ROOM(n->letters, n->letter_count, n->letter_cap, 16);
	n->letters[n->letter_count++] = (struct node_letter){ to, n->out.len };
	struct peer_header h = {
		.kind = kind, .from = n->config.server_id, .to = to, .term = n->now.term
	};
	memcpy(h.ensemble_id, n->ensemble_id, sizeof h.ensemble_id);
	struct rt_writer w = letter_more(n, PEER_HEADER_BYTES);
	peer_header_encode(&w, &h);
	return letter_more(n, body);
}

static void step_received(struct node *n, const struct node_event *ev)
{
	struct rt_reader r = rt_reader_of(ev->message.p, ev->message.len);
	struct peer_header h;
	if (peer_header_decode(&r, &h) != 0 || h.from != ev->peer)
		return;
	links_heard(n, h.from, h.kind, r);
	if ((h.kind == PEER_MESSAGE_VOTE || h.kind == PEER_MESSAGE_READ) && n->claims.unconfirmed) /* K4 */
		return;
	if (h.kind < PEER_MESSAGE_FORWARD) {
		if (n->leads && h.term == n->now.term && members_defer_resync(n, &h, r))
			return;
		/* it may depose this leader, and take entries back at once */
		if (n->leads && h.term > n->now.term)
			forward_capture(n);
		raft_receive(n->raft, ev->message);
		return;
	}
	if (h.to != n->config.server_id ||
		memcmp(h.ensemble_id, n->ensemble_id, sizeof h.ensemble_id) != 0)
		return;
	if (h.kind == PEER_MESSAGE_FORWARD)
		forward_receive(n, &h, &r);
	else if (h.kind == PEER_MESSAGE_ASK)
		sessions_receive_ask(n, &h, &r);
	else if (h.kind == PEER_MESSAGE_TOUCHED)
		sessions_receive_touched(n, &h, &r);
	else if (h.kind == PEER_MESSAGE_CLOSED)
		grace_receive(n, &h, &r);
	else if (h.kind == PEER_MESSAGE_LEASES || h.kind == PEER_MESSAGE_LEASES_ANSWER)
		renewals_receive(n, &h, &r);
	else if (h.kind == PEER_MESSAGE_PROBE)
		probe_receive(n, &h, &r);
	else if (h.kind == PEER_MESSAGE_PROBED)
		probe_receive_reply(n, &h, &r);
	else if (h.kind == PEER_MESSAGE_SPEED || h.kind == PEER_MESSAGE_PRIORITY)
		fitness_receive(n, &h, &r);
	else if (h.kind == PEER_MESSAGE_LIMITS)
		memory_receive(n, &h, &r);
	else if (h.kind == PEER_MESSAGE_QUIET)
		quiet_receive(n, &h, &r);
	else if (h.kind == PEER_MESSAGE_STALLED)
		readiness_receive_stalled(n, &h);
	else if (h.kind == PEER_MESSAGE_ROOM)
		room_receive(n, &h, &r);
	else if (h.kind == PEER_MESSAGE_DIGEST)
		digest_receive(n, &h, &r);
	else if (h.kind == PEER_MESSAGE_RECONFIG || h.kind == PEER_MESSAGE_RECONFIG_CHECK)
		members_receive_reconfig(n, &h, &r);
	else if (h.kind == PEER_MESSAGE_RECONFIGURED)
		members_receive_reconfigured(n, &h, &r);
}

/* ---- barriers ---- */

static void step_barrier(struct node *n, const struct node_event *ev)
{
	RT_MAKE_ROOM(n->reads, n->read_count, n->read_cap, 16);
	n->reads[n->read_count++] = (struct node_reading){ .shard = ev->shard,
		.number = ev->number,
		.raft_number = raft_read(n->raft),
		.index = UINT64_MAX };
}

static void note_reads(struct node *n, uint64_t number, uint64_t index)
{
	for (size_t i = 0; i < n->read_count && number != 0; i++)
		if (n->reads[i].raft_number <= number && n->reads[i].index == UINT64_MAX)
			n->reads[i].index = index;
}

bool node_next_passed(struct node *n, uint32_t *ret_shard, uint64_t *ret_number)
{
	for (size_t i = n->read_count; i-- > 0;) {
		if (n->reads[i].index > n->applied)
			continue;
		*ret_shard = n->reads[i].shard;
		*ret_number = n->reads[i].number;
		/* it stands for all earlier ones of that shard */
		size_t kept = 0;
		for (size_t k = 0; k < n->read_count; k++)
			if (n->reads[k].shard != *ret_shard || n->reads[k].number > *ret_number)
				n->reads[kept++] = n->reads[k];
		n->read_count = kept;
		return true;
	}
	return false;
}

/* ---- events ---- */

/* Woken later than it asked for by more than a tick: this server stood still, and heard nobody meanwhile. */
static void note_stall(struct node *n, int64_t now_ms)
{
	if (n->wake_at_ms != INT64_MAX && now_ms - n->wake_at_ms > (int64_t)n->config.tick_ms)
		clock_stalled(&n->clock, now_ms, now_ms - n->wake_at_ms);
}

static void plan_wake(struct node *n, int64_t now_ms)
{
	n->wake_at_ms = n->clock.sessions.count > 0 ? now_ms + n->config.tick_ms : INT64_MAX;
}

static void raft_begin(struct node *n, const struct node_event *ev)
{
	struct raft_config config = { .server_id = n->config.server_id,
		.seed = n->config.hash_seed,
		.heartbeat_ms = n->config.heartbeat_ms,
		.election_ms = n->config.election_ms,
		.append_bytes = LIMIT_APPEND_BYTES,
		.large_bytes = LIMIT_LARGE_ENTRY_BYTES,
		.window_bytes = (uint32_t)n->config.budget.window_bytes,
		.cache_bytes = n->config.budget.cache_bytes,
		.overhead_bytes = LIMIT_ENTRY_OVERHEAD_BYTES };
	memcpy(config.ensemble_id, n->ensemble_id, sizeof config.ensemble_id);
	struct raft_recovered recovered = { .hard_state = ev->hs,
		.damaged = ev->damaged,
		.applied_index = n->applied,
		.applied_term = n->last_term,
		.log_index = n->applied,
		.log_term = n->last_term };
	if (n->first_members != NULL)
		recovered.members = rt_blob_slice(n->first_members);
	recovered.members_index = n->config.members_index;
	size_t from = 0;
	n->corrupt = n->tail_count > 0 && n->tail[0].index > n->applied + 1;
	/* the log may go back behind what the state has: so much can be given to others */
	if (n->tail_count > 0 && n->tail[0].index <= n->applied) {
		recovered.log_index = n->tail[0].index;
		recovered.log_term = n->tail[0].term;
		from = 1;
	}
	n->raft = raft_new(&config, &recovered);
	for (size_t i = from; i < n->tail_count && !n->corrupt; i++) {
		const struct node_tail *t = &n->tail[i];
		n->corrupt = !raft_recover(n->raft, t->index, t->term, t->payload, t->chunk);
	}
	tail_drop(n);
	n->claims.stopped = n->config.displaced;
	n->claims.unconfirmed = n->config.unconfirmed;
	n->digests.differs_index = n->config.differs_index;
	if (digest_is_wrong(n))
		raft_abstain(n->raft);
	raft_start(n->raft, ev->now_ms, time_stamp_ms(n));
}

static void step_start(struct node *n, const struct node_event *ev)
{
	ASSERT(n->raft == NULL);
	n->knows_ms = ev->now_ms;
	/* an empty log may begin anywhere */
	if (n->last_term == 0 && n->tail_count == 0)
		n->applied = ev->index;
	if (ev->ensemble_id != NULL)
		memcpy(n->ensemble_id, ev->ensemble_id, sizeof n->ensemble_id);
	if (ev->folder_id != NULL)
		members_met(n, n->config.server_id, ev->folder_id, n->config.level_max);
	sessions_adopt(n);
	n->readiness.started_ms = ev->now_ms;
	/* A standalone server has applied its whole log while reading it. */
	n->readiness.current = n->first_members == NULL && n->tail_count == 0;
	raft_begin(n, ev);
	memory_judge(n);
	/* who is alone need not wait for anybody */
	if (n->first_members == NULL && n->config.level_max > n->level)
		n->level = n->config.level_max;
}

/* What a new leader has in its log and has not applied says what entries need, too: that never goes back. */
static void keep_level(struct node *n)
{
	/* No member is below the oldest level, so old data, imports and restores get it with their first entry. */
	if (n->level < DISK_OLDEST_LEVEL && n->config.level_max >= DISK_OLDEST_LEVEL)
		n->level = DISK_OLDEST_LEVEL;
	for (uint64_t i = n->applied + 1; i <= n->now.last_index; i++) {
		uint8_t level = raft_entry_at(n->raft, i)->payload.p[LEVEL_AT];
		n->level = level > n->level ? level : n->level;
	}
}

/* On its way through the log a server meets members of long ago, and may not be among them. */
static void note_arrival(struct node *n)
{
	if (n->arrived || !n->now.has_leader)
		return;
	sessions_admitted(n);
	if (n->arrival_index == 0)
		n->arrival_index = n->now.leader_committed;
	n->arrived = n->leads ||
		     (!n->leaves && n->arrival_index != 0 && n->now.committed >= n->arrival_index);
}

/* Looks at how raft stands now, and does what follows from a change. */
static void look(struct node *n)
{
	struct raft_status before = n->now;
	bool led = n->leads;
	raft_status(n->raft, &n->now);
	n->elections += n->has_known_leader && n->now.term != before.term;
	n->has_known_leader |= n->now.has_leader;
	n->leads = n->now.role == RAFT_LEADER;
	if (n->now.members_index != n->members_index)
		members_learn(n);
	note_arrival(n);
	if (led != n->leads)
		grace_role_changed(n);
	sessions_note_leader(n);
	if (led && !n->leads)
		forward_deposed(n);
	if (n->leads && !led) {
		keep_level(n);
		sessions_lead(n);
		ttl_lead(n);
		leases_lead(n);
		forward_lead(n);
		timeouts_lead(n);
	}
	claims_confirm(n);
	transfer_look(n, &before);
	readiness_look(n);
	forward_go_on(n);
}

static void step_piece(struct node *n, const struct raft_piece *piece)
{
	struct raft_piece full = *piece;
	if (piece->transfer != 0)
		full.members = raft_members_at(n->raft, piece->index);
	raft_piece(n->raft, &full);
}

static void step_snapshot(struct node *n, const struct node_event *ev)
{
	if (ev->kind == NODE_PIECE)
		step_piece(n, ev->piece);
	else if (ev->kind == NODE_TAKEN)
		raft_taken(n->raft, ev->transfer, ev->number);
	else
		raft_installed(n->raft, false);
	ASSERT(ev->kind != NODE_NOT_TAKEN || !state_is_stub(n->state));
}

static void step_tick(struct node *n)
{
	time_tick(n);
	probe_tick(n);
	links_tick(n);
	ttl_tick(n);
	sessions_repeat_questions(n);
	sessions_tick(n);
	renewals_tick(n);
	leases_tick(n);
	grace_tick(n);
	members_tick(n);
	readiness_tick(n);
	transfer_tick(n);
	fitness_tick(n);
	memory_tick(n);
	quiet_tick(n);
	room_tick(n);
	digest_tick(n);
}

static void step_connected(struct node *n, uint32_t peer)
{
	memory_tell(n, peer);
	probe_connected(n, peer);
	links_connected(n, peer);
	sessions_connected(n, peer, false);
	digest_soon(n);
	if (peer == n->forward.leader)
		forward_again(n);
}

static void step_receiving(struct node *n, const struct node_event *ev)
{
	links_heard(n, ev->peer, 0, (struct rt_reader){ 0 });
	raft_receiving(n->raft, ev->peer);
}

static void step_met(struct node *n, const struct node_event *ev)
{
	members_met(n, ev->peer, ev->folder_id, (uint32_t)ev->number);
	files_note(n, ev->peer, ev->message);
	if (ev->caller_life != 0)
		sessions_connected(n, ev->peer, raft_note_caller(n->raft, ev->peer, ev->caller_life));
}

static void dispatch(struct node *n, const struct node_event *ev)
{
	switch (ev->kind) {
	case NODE_START:
		step_start(n, ev);
		break;
	case NODE_TICK:
		step_tick(n);
		break;
	case NODE_PROPOSALS:
		step_proposals(n, ev);
		break;
	case NODE_DURABLE:
		raft_durable(n->raft, ev->write);
		break;
	case NODE_TOUCHES:
		sessions_touched(n, ev->touches, ev->touch_count);
		break;
	case NODE_BARRIER:
		step_barrier(n, ev);
		break;
	case NODE_LEASES:
		renewals_ask(n, ev->lease_query);
		break;
	case NODE_RECEIVED:
		step_received(n, ev);
		break;
	case NODE_RECEIVING:
		step_receiving(n, ev);
		break;
	case NODE_CLAIMED:
		claims_note(n, ev->peer, ev->number != 0);
		break;
	case NODE_FLUSH_STALL:
	case NODE_FLUSH_PROGRESS:
		readiness_note_flush(n, ev);
		break;
	case NODE_BACKLOG:
		memory_note_backlog(n, ev->number != 0);
		break;
	case NODE_CONNECTED:
		step_connected(n, ev->peer);
		break;
	case NODE_LOST:
		raft_disconnected(n->raft, ev->peer);
		break;
	case NODE_FETCHED:
		raft_fetched(n->raft, ev->peer, ev->entries, ev->count);
		break;
	case NODE_PIECE:
	case NODE_TAKEN:
	case NODE_NOT_TAKEN:
		step_snapshot(n, ev);
		break;
	case NODE_FORGET:
		raft_forget(n->raft, ev->index);
		break;
	case NODE_MET:
		step_met(n, ev);
		break;
	case NODE_RECONFIG:
		members_ask(n, ev);
		break;
	case NODE_ROOM:
		room_note(n, ev->number != 0);
		break;
	case NODE_HAND_OVER:
		transfer_before_stop(n);
		break;
	}
}

void node_step(struct node *n, const struct node_event *ev)
{
	begin_effects(n);
	note_stall(n, ev->now_ms);
	n->now_ms = ev->now_ms;
	time_read(n, ev->wall_ms);
	if (n->raft != NULL)
		raft_tick(n->raft, ev->now_ms, time_stamp_ms(n));
	time_settle(n);
	dispatch(n, ev);
	look(n);
	plan_wake(n, ev->now_ms);
}

/* ---- effects ---- */

static void gather_messages(struct node *n, const struct raft_effects *raft)
{
	size_t count = raft->message_count + n->letter_count;
	if (count > n->message_cap) {
		n->message_cap = count * 2;
		n->messages = rt_realloc(n->messages, n->message_cap * sizeof *n->messages);
	}
	for (size_t i = 0; i < raft->message_count; i++)
		n->messages[i] = raft->messages[i];
	for (size_t i = 0; i < n->letter_count; i++) {
		size_t end = i + 1 < n->letter_count ? n->letters[i + 1].at : n->out.len;
		n->messages[raft->message_count + i] = (struct raft_message){
			.to = n->letters[i].to,
			.bytes = rt_slice_of(n->out.p + n->letters[i].at, end - n->letters[i].at)
		};
	}
}

void node_effects(struct node *n, struct node_effects *ret)
{
	struct raft_effects raft;
	raft_effects(n->raft, &raft);
	note_reads(n, raft.read_number, raft.read_index);
	readiness_note_read(n, raft.read_number, raft.read_index);
	gather_messages(n, &raft);
	n->raft_wake_ms = raft.wake_at_ms;
	*ret = (struct node_effects){ .write = raft.write,
		.hard_state_dirty = raft.hard_state_dirty,
		.hard_state = raft.hard_state,
		.persist_first = raft.persist_first,
		.persist_count = raft.persist_count,
		.asks = n->asks,
		.ask_count = n->ask_count,
		.messages = n->messages,
		.message_count = raft.message_count + n->letter_count,
		.fetches = raft.fetches,
		.fetch_count = raft.fetch_count,
		.wants = raft.wants,
		.want_count = raft.want_count,
		.take = raft.take,
		.redials = n->links.redials,
		.redial_count = n->links.redial_count,
		.members_changed = n->members_changed,
		.save_members = n->files.save && members_settled(n) && !n->leaves };
	n->members_changed = false;
	n->links.redial_count = 0;
	n->files.save = n->files.save && !ret->save_members;
	n->collected = true;
}

int64_t node_wake_at_ms(const struct node *n)
{
	if (renewals_are_due(n))
		return n->now_ms;
	int64_t due_ms = n->wake_at_ms < n->raft_wake_ms ? n->wake_at_ms : n->raft_wake_ms;
	if (links_wake_at_ms(n) < due_ms)
		due_ms = links_wake_at_ms(n);
	if (grace_wake_at_ms(n) < due_ms)
		due_ms = grace_wake_at_ms(n);
	if (readiness_wake_at_ms(n) < due_ms)
		due_ms = readiness_wake_at_ms(n);
	if (!n->leads || !raft_accepts(n->raft))
		return due_ms;
	int64_t session_ms = clock_next_ms(&n->clock);
	if (session_ms < due_ms)
		due_ms = session_ms;
	if (leases_wake_at_ms(n) < due_ms)
		due_ms = leases_wake_at_ms(n);
	if (time_wake_at_ms(n) < due_ms)
		due_ms = time_wake_at_ms(n);
	if (ttl_search_at_ms(n) < due_ms)
		due_ms = ttl_search_at_ms(n);
	return due_ms;
}

const struct raft_entry *node_entry(const struct node *n, uint64_t index)
{
	return raft_entry_at(n->raft, index);
}

uint64_t node_ready(const struct node *n)
{
	uint64_t committed = raft_committed(n->raft);
	if (n->memory.pauses_apply || state_is_stub(n->state))
		return 0;
	return n->applied < committed ? committed - n->applied : n->corrupt;
}

/* The next writes' nodes are on their way from memory before the first is applied; how many entries that are. */
static uint32_t look_ahead(const struct node *n, uint64_t committed)
{
	struct rt_slice payloads[STATE_EXPECT_MAX];
	uint32_t count = 0;
	for (; count < STATE_EXPECT_MAX && n->applied + count < committed; count++) {
		payloads[count] = raft_entry_at(n->raft, n->applied + 1 + count)->payload;
		/* other threads have had them since: up to where their paths end, as a rule */
		__builtin_prefetch(payloads[count].p);
		__builtin_prefetch(payloads[count].p + 64);
	}
	node_expect(n, payloads, count);
	return count;
}

int node_apply(struct node *n, struct feed_batch *fb, uint32_t max, struct rt_err *ret_err)
{
	uint64_t committed = raft_committed(n->raft);
	uint64_t bytes = 0;
	/* In a stream of writes even a small tree is cold: the entries push it out of the caches. */
	bool is_cold = state_is_large(n->state) || committed - n->applied >= STATE_EXPECT_MAX;
	uint32_t known = is_cold ? 0 : UINT32_MAX;
	int rc = 0;
	if (n->corrupt)
		return rt_err_set(ret_err, PANDO_ECORRUPT,
			"log entries have valid checksums but are out of sequence; keep the data directory and "
			"report this as a bug");
	for (; rc == 0 && max > 0 && n->applied < committed; max--) {
		const struct raft_entry *e = raft_entry_at(n->raft, n->applied + 1);
		if (bytes + fb->expanded_bytes > LIMIT_APPLY_BYTES || fb->captured_bytes > LIMIT_TURN_REPLY_BYTES ||
			fb->change_count >= (fb->max_changes ?: LIMIT_APPLY_CHANGES + 1) ||
			(bytes > 0 && node_next_surge_bytes(n) > 0))
			break;
		if (known == 0)
			known = look_ahead(n, committed);
		known--;
		bytes += e->payload.len;
		struct feed_origin origin = e->origin;
		if (n->forward.by_key.count > 0 || origin.reads_bytes > 0)
			origin = forward_applied(n, e, fb); /* N2 */
		if (origin.shard != FEED_NO_SHARD)
			n->own_bytes -= n->own_bytes < e->payload.len ? n->own_bytes
								      : e->payload.len;
		forward_note(n, e->index, e->payload);
		timeouts_applied(n, e->index, e->payload);
		rc = apply_one(n, e->index, e->payload, origin, fb, ret_err);
		n->last_term = rc == 0 ? e->term : n->last_term;
		if (rc == 0)
			digest_note(n);
	}
	if (fb->last_time_ms > n->wall_ms)
		n->wall_ms = fb->last_time_ms;
	node_seal(n, fb);
	return rc;
}

void node_applied(struct node *n, const struct feed_batch *fb, int64_t now_ms)
{
	note_stall(n, now_ms); /* a long apply is this server's own doing */
	for (uint32_t i = 0; i < fb->change_count; i++) {
		const struct change *ch = &fb->changes[i];
		if (ch->kind == CHANGE_SESSION_OPENED || ch->kind == CHANGE_SESSION_ATTACHED) {
			sessions_handshake(n, &ch->session, now_ms);
		} else if (ch->kind == CHANGE_SESSION_CLOSED) {
			clock_remove(&n->clock, ch->session.id);
		}
	}
	leases_applied(n, now_ms);
	readiness_applied(n, now_ms);
	raft_applied(n->raft, n->applied);
	memory_judge(n);
	plan_wake(n, now_ms);
}

void node_applied_many(struct node *n, int64_t now_ms) { raft_applied_many(n->raft, now_ms); }

static void publish_replacement(
	const struct node *n, const struct feed_mark *mark, struct feed_batch *fb)
{
	struct change *ch = feed_change(fb);
	ch->kind = CHANGE_REPLACED;
	ch->zxid = mark->zxid;
	fb->last_zxid = mark->zxid;
	fb->last_time_ms = mark->time_ms;
	fb->mark = *mark;
	fb->mark.level = n->applied_level;
}

struct state *node_swap_state(struct node *n, struct state *state, struct feed_batch *fb)
{
	struct state *old = n->state;
	ASSERT(n->now.installing && state_is_stub(state) != state_is_stub(old));
	ASSERT(state_zxid(state) == state_zxid(old) && state_digest(state) == state_digest(old));
	n->state = state;
	publish_replacement(n,
		&(struct feed_mark){ .zxid = state_zxid(old), .time_ms = n->time.applied_ms }, fb);
	return old;
}

struct state *node_install(
	struct node *n, struct state *state, const struct feed_mark *mark, struct feed_batch *fb)
{
	struct state *old = n->state;
	ASSERT((uint64_t)mark->zxid > n->applied);
	n->state = state;
	n->applied = (uint64_t)mark->zxid;
	n->last_term = mark->term;
	note_applied_level(n, mark->level);
	n->wall_ms = mark->time_ms > n->wall_ms ? mark->time_ms : n->wall_ms;
	n->time.applied_ms = mark->time_ms;
	raft_installed(n->raft, true);
	readiness_applied(n, n->now_ms);
	/* all clients are told to come again */
	forward_clear(n);
	n->own_bytes = 0;
	n->read_count = 0;
	sessions_adopt(n);
	memory_judge(n);
	publish_replacement(n, mark, fb);
	return old;
}

const struct state *node_state(const struct node *n) { return n->state; }

/* ---- how it stands ---- */

static enum node_role role_of(const struct node *n, bool votes)
{
	if (n->leads)
		return n->member_count == 0 ? NODE_ALONE : NODE_LEADER;
	return !n->now.has_leader ? NODE_LOOKING : votes ? NODE_FOLLOWER : NODE_OBSERVER;
}

static void status_members(const struct node *n, struct node_status *ret, bool *ret_votes)
{
	struct disk_entry_members m;
	struct rt_slice encoded = raft_members(n->raft);
	struct rt_reader r = rt_reader_of(encoded.p, encoded.len);
	*ret_votes = false;
	if (disk_entry_members_decode(&r, &m) != 0)
		return;
	struct rt_reader each = rt_reader_of_vec(m.members);
	for (int32_t i = 0; i < m.members.count; i++) {
		struct disk_member one;
		struct raft_peer_status p;
		if (disk_member_decode(&each, &one) != 0)
			return;
		struct node_member *to = &ret->members[ret->member_count++];
		*to = (struct node_member){ .server_id = one.server_id, .votes = one.votes & 1 };
		probe_status(n, to);
		if (one.server_id == n->config.server_id) {
			*ret_votes = to->votes;
			to->there = true;
			to->match = n->now.durable;
		} else if (raft_peer_status(n->raft, one.server_id, &p)) {
			to->there = n->now_ms - p.heard_ms < 2 * n->now.election_ms;
			to->behind = p.mending || p.progress != RAFT_STREAMING ||
				     !members_settled(n);
			to->match = p.match;
		}
	}
}

void node_status(const struct node *n, struct node_status *ret)
{
	struct raft_status raft;
	raft_status(n->raft, &raft);
	*ret = (struct node_status){
		.leader = n->now.has_leader ? n->now.leader : 0,
		.level = n->level,
		.digest_index = n->digests.compared,
		.digest_other = n->digests.other,
		.digest_has_other = n->digests.has_other,
		.differs_index = n->digests.differs_index,
		.mends = n->now.mending,
		.term = raft.term,
		.last_index = raft.last_index,
		.state_bytes = raft.state_bytes,
		.committed = raft.leader_committed,
		.applied = n->applied,
		.bytes_in_flight = raft.bytes + n->forward.bytes,
		.cached_bytes = raft.cached_bytes,
		.expired_sessions = n->expired_sessions,
		.grace_expired_sessions = n->grace_expired_sessions,
		.stalled_ms = n->clock.stalled_ms,
		.refuse_growth = n->room.refuse,
		.memory = n->memory.status,
		.unanswered = n->forward.by_key.count,
		.elections = n->elections,
		.handover = n->transfer.last,
		.election_ms = raft.election_ms,
		.round_trip_ms = n->probes.round_trip_ms,
		.session_floor_ms = probe_session_floor_ms(n),
		.clock_stepped_ms = n->time.stepped_ms,
		.log_ahead_ms = n->time.applied_ms > n->time.wall_ms
					? n->time.applied_ms - n->time.wall_ms
					: 0,
	};
	if (ret->bytes_in_flight > n->own_bytes)
		ret->foreign_bytes = ret->bytes_in_flight - n->own_bytes;
	bool votes;
	status_members(n, ret, &votes);
	ret->role = role_of(n, votes);
	files_status(n, ret);
	ret->members_index = raft.members_index;
	readiness_status(n, ret);
}
