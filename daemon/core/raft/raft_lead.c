/* The leader's side of replication.
 *
 *     PROBING ------- it has what stands before next ------> STREAMING
 *        ^  <-- refused: something was lost, or differs ------   |
 *        |                                                       |
 *        +------- the log does not give next any more: NEEDS_STATE, until a state is installed
 *
 * D1  match < next; match is durable there, or was in an earlier life whose log now mends (then it is not counted)
 * D2  committed: what a majority has durable, when it is of this leader's own term (3.6.2) */
#include "daemon/core/raft/raft_int.h"

#include "schema/disk_gen.h"
#include "schema/runtime/rt_mem.h"

#define OWN_LEVEL 1 /* of apply: what raft writes itself every program knows */

struct own_chunk {
	struct raft_chunk chunk;
	uint8_t payload[];
};

static void own_release(struct raft_chunk *chunk) { rt_free(chunk); }

void raft_set_members_level(struct raft *r, uint8_t level) { r->members_level = level; }

uint64_t propose_own(struct raft *r, uint8_t kind, struct rt_slice body)
{
	uint32_t bytes = DISK_ENTRY_HEADER_BYTES + body.len;
	struct own_chunk *c = rt_alloc(sizeof *c + bytes);
	c->chunk = (struct raft_chunk){ .refs = 1, .release = own_release };
	struct rt_writer w = rt_writer_of(c->payload, bytes);
	struct disk_entry_header h = { .kind = kind, .level = OWN_LEVEL, .time_ms = r->wall_ms };
	if (kind == DISK_ENTRY_KIND_MEMBERS && r->members_level != 0)
		h.level = r->members_level;
	disk_entry_header_encode(&w, &h);
	rt_put_bytes(&w, body.p, body.len);
	struct rt_slice payload = rt_slice_of(c->payload, bytes);
	log_append(&r->log, r->hs.term, payload, &c->chunk,
		(struct feed_origin){ .shard = FEED_NO_SHARD });
	raft_chunk_unref(&c->chunk);
	bool valid = members_take(r, r->log.last, payload);
	ASSERT(valid);
	return r->log.last;
}

void peer_reset(struct raft *r, struct peer *p)
{
	*p = (struct peer){ .id = p->id,
		.progress = RAFT_PROBING,
		.next = r->log.last + 1,
		.fetching = p->fetching, /* the driver answers, whoever leads by then */
		.wanted = p->wanted,
		.heard_ms = r->now_ms,
		.granted_ms = r->now_ms,
		.predecessor_ms = r->now_ms,
		.life = p->life,
		.replaced_ms = p->replaced_ms };
}

/* 6.4: it begins with an entry that does nothing, so that what came before it can be committed. */
void lead(struct raft *r)
{
	r->role = RAFT_LEADER;
	r->leader = r->config.server_id + 1;
	r->has_leader = true;
	r->transferring = r->asks = r->vote_waits = false;
	if (r->contact_ms < r->campaign_ms)
		r->contact_ms = r->campaign_ms; /* a majority has answered that */
	for (uint32_t i = 0; i < r->peer_count; i++)
		peer_reset(r, r->peers[i]);
	r->term_first = r->log.last + 1;
	r->announced = 0;
	r->heartbeat_ms = r->now_ms + r->config.heartbeat_ms; /* what is sent now is one */
	propose_own(r, DISK_ENTRY_KIND_NOOP, (struct rt_slice){ 0 });
}

static uint64_t durable_at(const struct raft *r, uint32_t id)
{
	if (id == r->config.server_id)
		return r->log.durable;
	const struct peer *p = peer_of(r, id);
	return p->mending == 0 ? p->match : 0;
}

void commit_advance(struct raft *r)
{
	uint64_t index = alone(r) ? r->log.durable : members_reached(r, members_now(r), durable_at);
	if (index <= r->committed || index < r->term_first) /* D2 */
		return;
	r->committed = index;
	r->committed_ms = r->now_ms;
	members_committed(r);
}

static uint64_t heard_at(const struct raft *r, uint32_t id)
{
	const struct peer *p = id == r->config.server_id ? NULL : peer_of(r, id);
	return p == NULL ? (uint64_t)r->now_ms : p->mending == 0 ? (uint64_t)p->heard_ms : 0;
}

/* ---- sending ---- */

/* Hands over; false when that is not possible, or was not done in time. */
static bool leaves(struct raft *r)
{
	if (r->transferring)
		return r->now_ms < r->transfer_ms;
	return raft_transfer(r, RAFT_ANY_VOTER) == RAFT_DONE;
}

void lead_tick(struct raft *r)
{
	contact_prove(r);
	if (alone(r))
		return;
	bool was_ignored = r->transferring && r->transfer_told && r->now_ms >= r->transfer_ms;
	if ((was_ignored && r->resigns && r->committed == r->log.last) || (r->abstains && !leaves(r))) {
		become_follower(r, r->hs.term);
		return;
	}
	int64_t patience_ms = 2 * r->timing.election_ms;
	if (r->now_ms - (int64_t)members_reached(r, members_now(r), heard_at) >= patience_ms) {
		become_follower(r, r->hs.term); /* 6.2: its clients should look for another one */
		return;
	}
	r->transferring = r->transferring && r->now_ms < r->transfer_ms;
	if (r->now_ms < r->heartbeat_ms)
		return;
	members_committed(r); /* who has to go tries again */
	r->heartbeat_ms = r->now_ms + r->config.heartbeat_ms;
	r->beat = true;
	for (uint32_t i = 0; i < r->peer_count; i++)
		r->peers[i]->paused = false;
}

/* A server that catches up would take all of the leader's network, disk and time that it can get. So while a write
 * waits for others, who are getting on without it, it is sent as much as is written, and half a window more each
 * heartbeat. No timer is needed: that write is committed, or a heartbeat comes. */
static uint64_t pace_bytes(const struct raft *r)
{
	uint64_t per_ms = r->config.window_bytes / 2 / (uint64_t)r->config.heartbeat_ms + 1;
	return r->log.appended_bytes + (uint64_t)r->now_ms * per_ms;
}

static bool gives_way(const struct raft *r, const struct peer *p)
{
	return p->next <= r->committed && r->committed < r->log.last &&
	       r->now_ms - r->committed_ms < r->config.heartbeat_ms &&
	       p->paced_bytes > pace_bytes(r) + r->config.window_bytes;
}

/* Up to a window can be saved up. What went while nobody waited is not held against it for long. */
static void note_pace(const struct raft *r, struct peer *p, uint32_t bytes)
{
	uint64_t least = pace_bytes(r), most = least + r->config.window_bytes;
	p->paced_bytes = bytes + (p->paced_bytes < least         ? least
					 : p->paced_bytes > most ? most
								 : p->paced_bytes);
}

static void put_entry(struct raft *r, const struct raft_entry *e, bool by_reference)
{
	struct peer_entry one = { .term = e->term, .payload = e->payload };
	if (by_reference)
		one.payload.len = 0;
	struct rt_writer w = message_more(r, peer_entry_size(&one));
	peer_entry_encode(&w, &one);
	if (!by_reference)
		return;
	/* The encoding ends with the payload's length, and the payload follows as the message's tail. */
	rt_store32(w.p - sizeof(uint32_t), e->payload.len);
	message_share(r, e);
}

/* Small messages share a flight, so the window is full before the ring is. A limit on their number would hold back a
 * follower whose syncs are slow. */
static void add_flight(const struct raft *r, struct peer *p, uint32_t bytes)
{
	struct flight *newest = &p->flights[(p->flight_first + p->flight_count - 1) % FLIGHTS_MAX];
	if (p->flight_count == 0 || newest->bytes > r->config.window_bytes / FLIGHTS_MAX) {
		ASSERT(p->flight_count < FLIGHTS_MAX);
		newest = &p->flights[(p->flight_first + p->flight_count++) % FLIGHTS_MAX];
		newest->bytes = 0;
	}
	newest->last = p->next - 1;
	newest->bytes += bytes;
	p->flight_bytes += bytes;
}

/* What stands behind next, as one message: count entries of the list, or with NULL out of memory as many as go
 * into one. */
static void send_append(
	struct raft *r, struct peer *p, const struct raft_entry *list, uint32_t count)
{
	uint64_t prev = p->progress == RAFT_NEEDS_STATE ? 0 : p->next - 1;
	struct peer_append m = { .prev_index = prev,
		.prev_term = prev == 0 ? 0 : log_term(&r->log, prev),
		.committed = r->committed,
		.round = r->round,
		.clock = r->now_ms,
		.heard = contact_confirm(r, p) };
	ASSERT(m.prev_term != NO_TERM);
	struct rt_writer w = message_begin(r, p->id, PEER_MESSAGE_APPEND, PEER_APPEND_BYTES);
	peer_append_encode(&w, &m);
	uint32_t bytes = 0, sent = 0;
	while (sent < count && (list != NULL || sent == 0 || bytes < r->config.append_bytes)) {
		const struct raft_entry *e = list != NULL ? &list[sent]
							  : log_at(&r->log, p->next + sent);
		bool large = r->config.large_bytes != 0 && e->payload.len >= r->config.large_bytes;
		if (large && p->progress == RAFT_PROBING)
			break; /* it may be refused */
		/* Only a message's last entry can be its tail. */
		bool last = large || (r->config.large_bytes != 0 && list == NULL &&
					     e->payload.len >= r->config.append_bytes);
		put_entry(r, e, last && e->chunk != NULL);
		bytes += e->payload.len;
		sent++;
		if (last)
			break;
	}
	message_end(r);
	p->told = true;
	p->told_commit = r->committed;
	p->told_round = r->round;
	if (p->progress == RAFT_PROBING) {
		p->paused = true;
		p->probed = p->probed || count > 0;
	}
	if (sent == 0 || p->progress != RAFT_STREAMING)
		return;
	p->next += sent;
	add_flight(r, p, bytes + r->config.overhead_bytes);
	note_pace(r, p, bytes);
}

static bool may_send(const struct raft *r, const struct peer *p)
{
	return !p->paused && p->progress != RAFT_NEEDS_STATE &&
	       p->next <= r->log.last && p->flight_bytes < r->config.window_bytes;
}

void send_last(struct raft *r, struct peer *p)
{
	if (may_send(r, p) && p->next >= r->log.first)
		send_append(r, p, NULL, (uint32_t)(r->log.last + 1 - p->next));
}

static void feed(struct raft *r, struct peer *p)
{
	if (p->progress != RAFT_NEEDS_STATE && p->next <= r->log.runs[0].first)
		snapshot_begin(r, p);
	if (p->progress == RAFT_NEEDS_STATE)
		snapshot_effects(r, p);
	/* A probe is repeated with every heartbeat until it is answered. Its entries would pile up on a slow link. */
	if (may_send(r, p) && p->progress == RAFT_PROBING && p->probed)
		send_append(r, p, NULL, 0);
	while (may_send(r, p) && !gives_way(r, p) && p->next >= r->log.first) {
		uint64_t left = r->log.last + 1 - p->next;
		send_append(r, p, NULL, left < UINT32_MAX ? (uint32_t)left : UINT32_MAX);
	}
	if (may_send(r, p) && !gives_way(r, p) && p->fetching == 0) {
		r->fetches[r->fetch_count++] = (struct raft_fetch){ .peer = p->id,
			.first = p->next,
			.last = r->log.first - 1,
			.bytes = r->config.append_bytes };
		p->fetching = p->next;
	}
	bool news = p->told_round < r->round || (!p->paused && p->told_commit < r->committed);
	if (!p->told && (r->beat || news))
		send_append(r, p, NULL, 0);
}

void lead_effects(struct raft *r)
{
	if (r->effects_cap <= r->peer_count) {
		r->effects_cap = r->peer_count + 1;
		r->fetches = rt_realloc(r->fetches, r->effects_cap * sizeof *r->fetches);
		r->wants = rt_realloc(r->wants, r->effects_cap * sizeof *r->wants);
	}
	for (uint32_t i = 0; i < r->peer_count; i++) {
		feed(r, r->peers[i]);
		fast_announce(r, r->peers[i]);
		r->peers[i]->told = false;
	}
	r->beat = false;
}

void raft_fetched(struct raft *r, uint32_t id, const struct raft_entry *entries, uint32_t count)
{
	struct peer *p = peer_of(r, id);
	if (p == NULL || p->fetching == 0)
		return;
	/* It may have turned out meanwhile that the server needs others. */
	bool needed = p->fetching == p->next;
	p->fetching = 0;
	if (r->role != RAFT_LEADER || !may_send(r, p) || !needed)
		return;
	if (count == 0) {
		p->unreadable = p->next;
		snapshot_begin(r, p);
		return;
	}
	if (entries[0].index == p->next && log_term(&r->log, p->next) == entries[0].term)
		send_append(r, p, entries, count);
}

/* ---- answers ---- */

static void flights_land(struct peer *p, uint64_t match)
{
	while (p->flight_count > 0 && p->flights[p->flight_first].last <= match) {
		p->flight_bytes -= p->flights[p->flight_first].bytes;
		p->flight_first = (p->flight_first + 1) % FLIGHTS_MAX;
		p->flight_count--;
	}
}

/* Its log differs, or something was lost on the way. Both sides say which entry is the last that is not newer than
 * what they know of the other: so every step passes a whole term.
 *
 * Whatever was on its way behind the first that is refused is refused as well, and all of that is answered by one step:
 * a step for each would send a whole window again for each message of the last one, and so on. */
static void step_back(struct raft *r, struct peer *p, const struct peer_appended *m)
{
	if (m->prev_index <= p->match || m->prev_index >= p->next ||
		(p->progress == RAFT_PROBING && m->prev_index != p->next - 1) ||
		p->progress == RAFT_NEEDS_STATE || m->heard < p->back_ms)
		return; /* an answer to something earlier */
	p->back_ms = r->now_ms;
	uint64_t from = m->index < m->prev_index ? m->index : m->prev_index;
	uint64_t next = log_last_not_newer(&r->log, from, m->term) + 1;
	next = next < m->prev_index ? next : m->prev_index;
	p->next = next > p->match ? next : p->match + 1;
	p->progress = RAFT_PROBING;
	p->paused = p->probed = false;
	p->flight_count = 0;
	p->flight_bytes = 0;
}

/* It refuses what stands behind an entry that it had, as the leader knew before it sent that: an old copy has taken the
 * place of its log. */
static bool has_lost(const struct peer *p, const struct peer_appended *m)
{
	return m->refused && m->prev_index <= p->match && m->heard > p->match_ms;
}

/* Its log was damaged: it is not counted until an entry that was made after that is committed by the others. */
static void note_mending(struct raft *r, struct peer *p, const struct peer_appended *m)
{
	uint64_t life = m->mending;
	if (life == 0 && (p->mending == MENDS_UNTOLD || has_lost(p, m)))
		life = MENDS_UNTOLD;
	if (p->mending != life) {
		p->mending = life;
		if (life == 0)
			return;
		p->match = 0;
		if (p->progress != RAFT_NEEDS_STATE) /* a snapshot goes on: it is needed all the more */
			p->progress = RAFT_PROBING;
		p->paused = false;
		p->flight_count = 0;
		p->flight_bytes = 0;
		if (life != MENDS_UNTOLD)
			p->mend_index =
				propose_own(r, DISK_ENTRY_KIND_NOOP, (struct rt_slice){ 0 });
	}
	if (life == 0)
		return;
	struct rt_writer w = message_begin(r, p->id, PEER_MESSAGE_MEND, PEER_MEND_BYTES);
	peer_mend_encode(&w, &(struct peer_mend){ .life = life == MENDS_UNTOLD ? 0 : life,
				     .index = p->mend_index });
	message_end(r);
}

static void go_on(struct raft *r, struct peer *p, uint64_t match, uint64_t common)
{
	bool advances = match > p->match;
	if (advances) {
		p->match = match;
		p->match_ms = r->now_ms;
	}
	if (common < p->match)
		common = p->match; /* an answer that was overtaken by a later one */
	flights_land(p, p->match);
	if (p->next <= common || p->progress == RAFT_PROBING)
		p->next = common + 1; /* D1 */
	if (p->progress == RAFT_NEEDS_STATE && common < snapshot_floor(r, p)) {
		/* it has the state, but the log has moved on meanwhile: a newer one is needed */
		if (p->snapshot.transfer != 0 && common >= p->snapshot.index)
			snapshot_begin(r, p);
		return;
	}
	p->progress = RAFT_STREAMING;
	p->paused = p->probed = false;
	if (!advances)
		return;
	catch_up_note_match(r, p);
	if (r->transferring && r->transfer_to == p->id && r->transfer_renew_ms != 0)
		r->transfer_ms = r->now_ms + r->transfer_renew_ms;
}

void receive_appended(struct raft *r, const struct peer_header *h, const struct peer_appended *m)
{
	struct peer *p = peer_of(r, h->from);
	if (r->role != RAFT_LEADER || p == NULL)
		return;
	if (m->round > r->round ||
		(!m->refused && (m->index > m->prev_index || m->prev_index > r->log.last))) {
		strange(r, "reply to an append that was not sent");
		return;
	}
	if (m->mending != p->mending && m->heard < p->proof_ms)
		return; /* an earlier life's, which was overtaken: what it had may be lost */
	p->heard_ms = r->now_ms;
	if (m->round > p->round)
		p->round = m->round;
	p->unsynced = !m->refused && m->index < m->prev_index;
	contact_note_reply(r, p, m);
	note_mending(r, p, m);
	if (m->refused)
		step_back(r, p, m);
	else
		go_on(r, p, m->index, m->prev_index);
	commit_advance(r);
	transfer_go_on(r);
}
