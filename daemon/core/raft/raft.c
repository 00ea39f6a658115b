/* Life, time, effects; and what a message must be like to be looked at.
 *
 * R1  applied <= committed <= last
 * R2  nothing is promised before it is durable: so every message may leave at once */
#include "daemon/core/raft/raft_int.h"

#include "schema/runtime/rt_mem.h"

#define OUT_MAX (UINT32_MAX / 2)
#define OUT_KEPT (4u << 20)

struct raft *raft_new(const struct raft_config *config, const struct raft_recovered *recovered)
{
	ASSERT(config->election_ms > config->heartbeat_ms);
	ASSERT(config->heartbeat_ms > 0);
	ASSERT(recovered->log_index <= recovered->applied_index);
	struct raft *r = rt_alloc(sizeof *r);
	*r = (struct raft){ .config = *config,
		.hs = recovered->hard_state,
		.committed = recovered->applied_index,
		.role = RAFT_FOLLOWER };
	timing_init(r);
	rt_rand_seed(&r->rand, config->seed);
	while (r->life == 0)
		r->life = rt_rand_u64(&r->rand);
	rt_buf_init(&r->out, OUT_MAX);
	log_init(&r->log, recovered->log_index, recovered->log_term);
	r->log.overhead_bytes = config->overhead_bytes;
	if (recovered->members.p != NULL) {
		members_reset(r, recovered->members_index, recovered->members);
	} else {
		struct rt_buf b;
		rt_buf_init(&b, 64);
		raft_members_encode(&b,
			&(struct raft_member){ .id = config->server_id, .votes = RAFT_VOTER }, 1,
			false);
		members_reset(r, 0, rt_slice_of(b.p, b.len));
		rt_buf_done(&b);
	}
	/* Whoever was said to know when the log is whole said it to an earlier life. */
	if (recovered->damaged || r->hs.mend_index != 0) {
		r->hs.mend_index = UINT64_MAX;
		r->hs.mend_term = 0;
		r->hs_dirty = true;
	}
	return r;
}

void raft_free(struct raft *r)
{
	if (r == NULL)
		return;
	messages_clear(r);
	log_done(&r->log);
	for (uint32_t i = 0; i < r->config_count; i++)
		rt_blob_unref(r->configs[i].encoded);
	for (uint32_t i = 0; i < r->peer_count; i++)
		rt_free(r->peers[i]);
	snapshot_receiver_done(&r->receiver);
	rt_buf_done(&r->out);
	rt_free(r->configs);
	rt_free(r->peers);
	rt_free(r->messages);
	rt_free(r->offsets);
	rt_free(r->fetches);
	rt_free(r->wants);
	rt_free(r);
}

bool raft_recover(struct raft *r, uint64_t index, uint64_t term, struct rt_slice payload,
	struct raft_chunk *chunk)
{
	ASSERT(!r->started);
	ASSERT(chunk != NULL || index <= r->committed);
	if (index != r->log.last + 1 || term < log_term(&r->log, r->log.last) || term > TERM_MAX)
		return false;
	if (index <= r->committed) {
		log_note(&r->log, index, term);
		r->log.applied = index;
		return true;
	}
	log_append(&r->log, term, payload, chunk, (struct feed_origin){ .shard = FEED_NO_SHARD });
	r->log.persisting = r->log.durable = index;
	return members_take(r, index, payload);
}

void raft_start(struct raft *r, int64_t now_ms, int64_t wall_ms)
{
	ASSERT(!r->started);
	ASSERT(r->log.last >= r->committed);
	/* entries say at least how new the term is, should the rest be damaged */
	uint64_t last_term = log_term(&r->log, r->log.last);
	if (r->hs.term < last_term)
		become_follower(r, last_term);
	r->started = true;
	r->now_ms = r->asked_ms = now_ms;
	r->wall_ms = wall_ms;
	r->ticked = true;
	r->matched = r->committed;
	election_later(r);
	if (alone(r))
		elect(r);
}

struct peer *peer_of(const struct raft *r, uint32_t id)
{
	for (uint32_t i = 0; i < r->peer_count; i++)
		if (r->peers[i]->id == id)
			return r->peers[i];
	return NULL;
}

void strange(struct raft *r, const char *why)
{
	r->strange++;
	r->strange_why = why;
}

void raft_tick(struct raft *r, int64_t now_ms, int64_t wall_ms)
{
	if (!r->ticked) {
		messages_clear(r);
		r->fetch_count = r->want_count = 0;
		r->take = false;
		rt_buf_clear(&r->out);
		if (r->out.cap > OUT_KEPT)
			rt_buf_done(&r->out);
		r->ticked = true;
	}
	bool stood_still = now_ms - r->asked_ms > r->config.heartbeat_ms;
	r->now_ms = now_ms > r->now_ms ? now_ms : r->now_ms;
	r->wall_ms = wall_ms;
	timing_tick(r);
	if (r->role == RAFT_LEADER) {
		lead_tick(r);
	} else if (r->now_ms >= r->election_ms && log_idle(&r->log)) { /* E4 */
		/* This server stood still itself: the leader's messages may wait to be read. */
		if (stood_still && !r->spared) {
			r->spared = true;
			r->election_ms = r->now_ms + r->config.heartbeat_ms;
		} else {
			elect(r);
		}
	}
}

/* Lets go of entries that neither this server nor anybody behind it needs. */
static void release(struct raft *r)
{
	struct raft_log *l = &r->log;
	uint64_t keep = r->peer_count > 0 ? r->config.cache_bytes : 0;
	uint64_t wanted = raft_pin(r);
	/* A leader knows who is behind. Others keep what those may lack who keep up, in case that they come to lead. */
	if (r->role != RAFT_LEADER) {
		keep = keep < r->config.window_bytes ? keep : r->config.window_bytes;
		wanted = 0;
	}
	while (l->first <= l->applied && l->first <= l->durable &&
		(keep == 0 || l->applied_bytes > keep || l->first < wanted))
		log_release_first(l);
}

void raft_resize_cache(struct raft *r, uint64_t bytes)
{
	r->config.cache_bytes = bytes;
	if (r->log.applied_bytes > bytes)
		release(r);
}

void raft_durable(struct raft *r, uint64_t write)
{
	uint64_t before = r->log.durable;
	log_synced(&r->log, write);
	timing_note_durable(r, write);
	r->ack = r->ack || r->log.durable > before;
	if (r->role == RAFT_LEADER) {
		commit_advance(r);
		transfer_go_on(r);
	} else {
		fast_commit(r);
		elect_durable(r);
	}
	mend_check(r);
	release(r);
}

bool raft_accepts(const struct raft *r) { return r->role == RAFT_LEADER && !r->transferring; }

uint64_t raft_propose(struct raft *r, struct rt_slice payload, struct raft_chunk *chunk,
	struct feed_origin origin)
{
	ASSERT(raft_accepts(r));
	log_append(&r->log, r->hs.term, payload, chunk, origin);
	timing_note_entry(r, payload.len);
	return r->log.last;
}

/* ---- messages ---- */

/* A leader's message of an older term is answered, so that it learns of the newer one. */
static void depose(struct raft *r, const struct peer_header *h)
{
	struct rt_writer w = message_begin(r, h->from, PEER_MESSAGE_APPENDED, PEER_APPENDED_BYTES);
	peer_appended_encode(&w, &(struct peer_appended){ .refused = true });
	message_end(r);
}

static bool term_fits(struct raft *r, const struct peer_header *h)
{
	if (h->term > r->hs.term)
		become_follower(r, h->term);
	if (h->term == r->hs.term)
		return true;
	if (h->kind == PEER_MESSAGE_APPEND || h->kind == PEER_MESSAGE_STATE)
		depose(r, h);
	return false;
}

#define RECEIVE(kind)                                                                              \
	do {                                                                                       \
		struct peer_##kind m;                                                              \
		if (peer_##kind##_decode(&rd, &m) != 0 || rt_left(&rd) != 0)                       \
			strange(r, "malformed " #kind " message");                                 \
		else if (term_fits(r, &h))                                                         \
			receive_##kind(r, &h, &m);                                                 \
	} while (0)

static void receive_kind(struct raft *r, struct peer_header h, struct rt_reader rd)
{
	struct peer_vote vote;
	struct peer_append append;
	switch (h.kind) {
	case PEER_MESSAGE_VOTE:
		if (peer_vote_decode(&rd, &vote) != 0 || rt_left(&rd) != 0 ||
			vote.last_term > h.term)
			strange(r, "invalid vote request");
		else
			receive_vote(r, &h,
				&vote); /* the term counts only for who does not hear a leader */
		return;
	case PEER_MESSAGE_APPEND:
		if (peer_append_decode(&rd, &append) != 0)
			strange(r, "malformed append message");
		else if (term_fits(r, &h))
			receive_append(r, &h, &append, &rd);
		return;
	case PEER_MESSAGE_VOTED:
		RECEIVE(voted);
		return;
	case PEER_MESSAGE_APPENDED:
		RECEIVE(appended);
		return;
	case PEER_MESSAGE_CAMPAIGN:
		RECEIVE(campaign);
		return;
	case PEER_MESSAGE_READ:
		RECEIVE(read);
		return;
	case PEER_MESSAGE_READ_INDEX:
		RECEIVE(read_index);
		return;
	case PEER_MESSAGE_DURABLE:
		RECEIVE(durable);
		return;
	case PEER_MESSAGE_FAST_READ:
		RECEIVE(fast_read);
		return;
	case PEER_MESSAGE_MEND:
		RECEIVE(mend);
		return;
	case PEER_MESSAGE_STATE:
		RECEIVE(state);
		return;
	case PEER_MESSAGE_STATE_RECEIVED:
		RECEIVE(state_received);
		return;
	default:
		strange(r, "unknown message type");
	}
}

void raft_receive(struct raft *r, struct rt_slice message)
{
	struct peer_header h;
	struct rt_reader rd = rt_reader_of(message.p, message.len);
	ASSERT(r->started);
	if (peer_header_decode(&rd, &h) != 0)
		strange(r, "message has no header");
	else if (memcmp(h.ensemble_id, r->config.ensemble_id, sizeof h.ensemble_id) != 0)
		strange(r, "message is from another ensemble");
	else if (h.to != r->config.server_id || h.from == h.to)
		strange(r, "message is for another server");
	else if (h.term > TERM_MAX || h.term > r->hs.term + TERM_STEP_MAX)
		strange(r, "term is implausibly far ahead");
	else
		receive_kind(r, h, rd);
}

void raft_receiving(struct raft *r, uint32_t id)
{
	struct peer *p = peer_of(r, id);
	if (r->role == RAFT_LEADER && p != NULL) {
		p->heard_ms = r->now_ms;
	} else if (r->role == RAFT_FOLLOWER && r->has_leader && r->leader == id + 1) {
		r->heard_ms = r->now_ms;
		r->spared = false;
		election_later(r);
		/* the leader steps down unless it hears from a majority */
		r->ack = r->ack || r->now_ms - r->answered_ms >= r->config.heartbeat_ms;
	}
}

/* ---- effects ---- */

static int64_t wake_at(const struct raft *r)
{
	if (r->role == RAFT_LEADER)
		return r->peer_count > 0 ? r->heartbeat_ms : INT64_MAX;
	bool due = may_campaign(r) || r->has_leader;
	return due && log_idle(&r->log) ? r->election_ms : INT64_MAX; /* E4 */
}

void raft_effects(struct raft *r, struct raft_effects *ret)
{
	ASSERT(r->ticked);
	read_effects(r);
	if (r->role == RAFT_LEADER)
		lead_effects(r);
	else
		follow_effects(r);
	*ret = (struct raft_effects){ .hard_state_dirty = r->hs_dirty,
		.hard_state = r->hs,
		.persist_first = r->log.persisting + 1,
		.persist_count = r->log.last - r->log.persisting };
	if (ret->hard_state_dirty || ret->persist_count > 0) {
		ret->write = log_issue(&r->log);
		timing_note_write(r, ret->write);
	}
	if (r->hs_dirty)
		r->hs_write = ret->write;
	r->hs_dirty = false;
	for (uint32_t i = 0; i < r->message_count; i++)
		r->messages[i].bytes.p = r->out.p + r->offsets[i];
	ret->messages = r->messages;
	ret->message_count = r->message_count;
	ret->fetches = r->fetches;
	ret->fetch_count = r->fetch_count;
	ret->wants = r->wants;
	ret->want_count = r->want_count;
	ret->take = r->take ? &r->receiver.writing.piece : NULL;
	if (r->read_ready > r->read_done) {
		ret->read_number = r->read_done = r->read_ready;
		ret->read_index = r->read_index;
	}
	ret->wake_at_ms = r->asked_ms = wake_at(r);
	r->ticked = false;
}

uint64_t raft_last_index(const struct raft *r) { return r->log.last; }
uint64_t raft_committed(const struct raft *r) { return r->committed; }

const struct raft_entry *raft_entry_at(const struct raft *r, uint64_t index)
{
	return log_at(&r->log, index);
}

void raft_applied(struct raft *r, uint64_t index)
{
	struct raft_log *l = &r->log;
	ASSERT(index >= l->applied);
	ASSERT(index <= r->committed); /* R1 */
	while (l->applied < index)
		log_apply_next(l);
	release(r);
	raft_check(r);
}

void raft_forget(struct raft *r, uint64_t index)
{
	ASSERT(index <= r->log.applied);
	while (r->log.first <= index)
		log_release_first(&r->log);
	log_forget(&r->log, index);
	uint32_t gone = 0;
	while (gone + 1 < r->config_count && r->configs[gone + 1].index <= index)
		rt_blob_unref(r->configs[gone++].encoded);
	r->config_count -= gone;
	memmove(r->configs, r->configs + gone, r->config_count * sizeof *r->configs);
}

/* ---- how it stands ---- */

void raft_status(const struct raft *r, struct raft_status *ret)
{
	*ret = (struct raft_status){ .role = r->role,
		.has_leader = r->has_leader,
		.leader = r->has_leader ? r->leader - 1 : 0,
		.mending = r->hs.mend_index != 0,
		.installing = r->installing,
		.state_bytes = r->receiver.index > r->committed ? r->receiver.offset : 0,
		.joint = members_now(r)->joint,
		.term = r->hs.term,
		.last_index = r->log.last,
		.last_term = log_term(&r->log, r->log.last),
		.committed = r->committed,
		.leader_committed = r->leader_committed > r->committed ? r->leader_committed
								       : r->committed,
		.durable = r->log.durable,
		.members_index = members_now(r)->index,
		.bytes = r->log.bytes,
		.cached_bytes = r->log.applied_bytes,
		.election_ms = r->timing.election_ms,
		.sync_ms = r->timing.sync_ms,
		.sync_count = r->timing.sync_count,
		.strange = r->strange,
		.strange_why = r->strange_why };
}

bool raft_peer_status(const struct raft *r, uint32_t id, struct raft_peer_status *ret)
{
	const struct peer *p = r->role == RAFT_LEADER ? peer_of(r, id) : NULL;
	if (p == NULL)
		return false;
	const struct snapshot_sender *s = p->progress == RAFT_NEEDS_STATE ? &p->snapshot : NULL;
	*ret = (struct raft_peer_status){ .progress = p->progress,
		.match = p->match,
		.transfer = s != NULL ? s->transfer : 0,
		.flight_bytes = s != NULL ? s->sent - s->arrived : p->flight_bytes,
		.heard_ms = p->heard_ms,
		.granted_ms = p->granted_ms,
		.predecessor_ms = p->predecessor_ms,
		.replaced_ms = p->replaced_ms,
		.votes = (uint8_t)members_votes(members_now(r), id),
		.mending = p->mending != 0 };
	return true;
}

void raft_check(const struct raft *r)
{
	const struct raft_log *l = &r->log;
	ASSERT(l->applied <= r->committed); /* R1 */
	ASSERT(r->committed <= l->last);
	ASSERT(l->durable <= l->persisting);
	ASSERT(l->persisting <= l->last);
	ASSERT(l->first <= l->applied + 1);
	ASSERT(l->first <= l->durable + 1);
	ASSERT(l->applied_bytes <= r->config.cache_bytes || l->first > l->durable);
	ASSERT(l->runs[0].first < l->first);
	ASSERT(r->configs[0].index <= r->committed);
	if (r->role != RAFT_LEADER) {
		ASSERT(r->matched <= l->last);
		return;
	}
	ASSERT(r->hs.vote == r->config.server_id + 1);
	ASSERT(r->announced <= l->last);
	ASSERT(log_term(l, r->term_first) == r->hs.term || r->term_first <= l->runs[0].first);
	for (uint32_t i = 0; i < r->peer_count; i++) {
		const struct peer *p = r->peers[i];
		uint32_t newest = (p->flight_first + p->flight_count - 1) % FLIGHTS_MAX;
		ASSERT(p->match < p->next);
		ASSERT(p->flight_count == 0 ||
			p->flight_bytes - p->flights[newest].bytes < r->config.window_bytes);
	}
}
