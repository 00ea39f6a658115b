/* The leader's side of a snapshot transfer, and the log that it keeps for one.
 *
 * S1  arrived <= sent, and the flights cover what lies between
 * S2  a chunk is sent again only when it is known to be lost. Time proves nothing, since a link may be slow. But
 *     messages arrive in order: if the receiver has answered a later heartbeat and still asks for a chunk, it is lost
 * S3  the window follows the queueing delay, so heartbeats never wait long behind chunks
 * S4  a member whose log has not synced its last entries is sent no snapshot, and no log is kept for it. It could
 *     install none before they are, and its disk may hang or be full for good */
#include "daemon/core/raft/raft_int.h"

#include "daemon/base/minmax.h"

#define WINDOW_FIRST_BYTES (64U << 10)
#define WINDOW_MIN_BYTES (8U << 10)
/* Each chunk repeats the member list, so chunks are at least this large as long as four fit the window. */
#define CHUNK_BYTES (16U << 10)
#define WINDOW_CHUNKS 8U
#define CATCH_UP_PATIENCE_MS 30000 /* without progress, after which the log is kept no longer */
#define CATCH_UP_REJECTIONS 2U     /* likewise */
#define LOAD_BYTES_PER_MS 1000U    /* of a snapshot, that even a slow member checks and loads */

static struct snapshot_sender new_sender(const struct raft *r)
{
	return (struct snapshot_sender){ .news_ms = r->now_ms,
		.window_bytes = min_u64(WINDOW_FIRST_BYTES, r->config.window_bytes),
		.base_ms = INT64_MAX };
}

void snapshot_begin(struct raft *r, struct peer *p)
{
	p->progress = RAFT_NEEDS_STATE;
	p->paused = false;
	p->flight_count = 0;
	p->flight_bytes = 0;
	p->snapshot = new_sender(r);
	p->catch_up = (struct catch_up){ .active = false };
}

uint64_t snapshot_floor(const struct raft *r, const struct peer *p)
{
	return max_u64(p->unreadable, r->log.runs[0].first);
}

/* ---- the window ---- */

static uint64_t chunk_bytes(const struct snapshot_sender *s)
{
	if (s->acknowledged && s->limit == 0)
		return s->window_bytes;
	return max_u64(s->window_bytes / WINDOW_CHUNKS, min_u64(s->window_bytes / 4, CHUNK_BYTES));
}

/* How much may be sent now. */
static uint64_t sendable_bytes(const struct snapshot_sender *s)
{
	if (s->sent_last || s->flight_count + WINDOW_CHUNKS > SNAPSHOT_FLIGHTS_MAX)
		return 0;
	if (s->limit == 0)
		return s->flight_count == 0 ? chunk_bytes(s) : 0;
	uint64_t end = min_u64(s->arrived + s->window_bytes, s->limit);
	uint64_t bytes = end > s->sent ? end - s->sent : 0;
	return bytes >= chunk_bytes(s) || s->flight_count == 0 ? bytes : 0;
}

/* The queue to aim for. With one chunk at a time the link idles between two, so those are made long. */
static int64_t target_delay_ms(const struct raft *r, const struct snapshot_sender *s)
{
	int64_t ms = s->limit == 0 ? r->config.election_ms / 2 : r->config.heartbeat_ms;
	return ms > s->base_ms / 4 ? ms : s->base_ms / 4;
}

/* S3. The window doubles in each round trip until a queue shows. From then on each round trip scales it to what the
 * link carries in the base time plus the target delay. */
static void adjust_window(
	const struct raft *r, struct snapshot_sender *s, uint64_t acked_bytes, int64_t trip_ms)
{
	uint64_t min_bytes = min_u64(WINDOW_MIN_BYTES, r->config.window_bytes);
	/* A delay that persists with the smallest window is the link's own. */
	if (trip_ms < s->base_ms || s->window_bytes == min_bytes)
		s->base_ms = trip_ms;
	int64_t delay_ms = trip_ms - s->base_ms, target_ms = target_delay_ms(r, s);
	if (delay_ms > target_ms) {
		uint64_t bytes = acked_bytes * (uint64_t)(delay_ms - target_ms) / (uint64_t)trip_ms;
		s->window_bytes =
			max_u64(s->window_bytes - min_u64(bytes, s->window_bytes), min_bytes);
		s->peak_bytes = 0;
		return;
	}
	uint64_t bytes = acked_bytes;
	if (delay_ms > target_ms / 2)
		bytes = bytes * (uint64_t)(target_ms - delay_ms) / (uint64_t)trip_ms;
	/* A window that the disk never filled says nothing about the link. */
	uint64_t max_bytes = min_u64(2 * s->peak_bytes, r->config.window_bytes);
	s->window_bytes = max_u64(s->window_bytes, min_u64(s->window_bytes + bytes, max_bytes));
}

/* ---- sending ---- */

/* Forgets the chunks in flight, and resumes sending at `offset`. */
static void resume_at(struct snapshot_sender *s, uint64_t offset)
{
	s->arrived = s->sent = offset;
	s->flight_count = 0;
	s->sent_last = s->expects_chunk = false;
}

void snapshot_effects(struct raft *r, struct peer *p)
{
	struct snapshot_sender *s = &p->snapshot;
	if (r->now_ms - p->heard_ms >= r->timing.election_ms)
		return;
	if (!p->catch_up.active && p->unsynced) /* S4 */
		return;
	if (!p->catch_up.active)
		p->catch_up.progress_ms = r->now_ms;
	p->catch_up.active = true;
	uint64_t bytes = sendable_bytes(s);
	bool asks = r->now_ms - s->news_ms >= r->timing.election_ms;
	if (p->wanted || r->now_ms < s->retry_ms || (bytes == 0 && !asks))
		return;
	r->wants[r->want_count++] = (struct raft_want){ .peer = p->id,
		.index = snapshot_floor(r, p),
		.transfer = s->transfer,
		.offset = s->sent,
		.bytes = (uint32_t)bytes };
	p->wanted = s->expects_chunk = true;
}

static void send_chunk(struct raft *r, struct peer *p, const struct raft_piece *piece, uint32_t len)
{
	struct snapshot_sender *s = &p->snapshot;
	uint64_t at = s->sent - piece->offset;
	struct peer_state m = { .transfer = piece->transfer,
		.index = piece->index,
		.entry_term = piece->term,
		.offset = s->sent,
		.last = piece->last && at + len == piece->bytes.len,
		.members = piece->members,
		.bytes = len > 0 ? rt_slice_of(piece->bytes.p + at, len) : rt_slice_str("") };
	struct rt_writer w = message_begin(r, p->id, PEER_MESSAGE_STATE, peer_state_size(&m));
	peer_state_encode(&w, &m);
	message_end(r);
	s->sent += len;
	s->sent_last = m.last;
	if (m.last) /* nothing shows the progress of loading */
		p->catch_up.load_ms = CATCH_UP_PATIENCE_MS + (int64_t)(s->sent / LOAD_BYTES_PER_MS);
	s->news_ms = r->now_ms;
	if (len == 0)
		return;
	ASSERT(s->flight_count < SNAPSHOT_FLIGHTS_MAX);
	s->flights[s->flight_count++] = (struct snapshot_flight){ s->sent, r->now_ms };
	s->peak_bytes = max_u64(s->peak_bytes, s->sent - s->arrived);
}

/* False if the driver's answer is outdated, or says that there is no snapshot now. */
static bool accept_chunk(struct raft *r, struct peer *p, const struct raft_piece *piece)
{
	struct snapshot_sender *s = &p->snapshot;
	if (r->role != RAFT_LEADER || p->progress != RAFT_NEEDS_STATE || !s->expects_chunk)
		return false;
	s->expects_chunk = false;
	if (piece->transfer == 0) {
		s->retry_ms = r->now_ms + 2 * r->timing.election_ms;
		return false;
	}
	if (piece->transfer == s->transfer) {
		if (piece->offset != s->sent)
			resume_at(s, piece->offset);
		return true;
	}
	if (piece->offset != 0)
		return false;
	if (s->sent_last && p->catch_up.loading == 0)
		p->catch_up.loading = s->index;
	*s = new_sender(r);
	s->transfer = piece->transfer;
	s->index = piece->index;
	if (p->catch_up.loading == 0)
		p->catch_up.progress_ms = r->now_ms;
	return true;
}

void raft_piece(struct raft *r, const struct raft_piece *piece)
{
	ASSERT(piece->index <= r->committed);
	struct peer *p = peer_of(r, piece->peer);
	if (p == NULL)
		return;
	p->wanted = false;
	if (!accept_chunk(r, p, piece))
		return;
	struct snapshot_sender *s = &p->snapshot;
	/* The window may have shrunk while the driver was reading. */
	uint64_t end = piece->offset + min_u64(piece->bytes.len, sendable_bytes(s));
	uint64_t size = s->limit == 0 ? piece->bytes.len : chunk_bytes(s) + WINDOW_CHUNKS;
	if (end == s->sent && piece->bytes.len > 0)
		return;
	do
		send_chunk(r, p, piece, (uint32_t)min_u64(size, end - s->sent));
	while (s->sent < end);
}

/* ---- acknowledgements ---- */

static void advance(struct raft *r, struct peer *p, uint64_t offset)
{
	struct snapshot_sender *s = &p->snapshot;
	uint32_t landed = 0;
	while (landed < s->flight_count && s->flights[landed].end <= offset)
		landed++;
	if (landed > 0 && offset <= s->sent)
		adjust_window(
			r, s, offset - s->arrived, r->now_ms - s->flights[landed - 1].sent_ms);
	s->flight_count -= landed;
	memmove(s->flights, s->flights + landed, s->flight_count * sizeof s->flights[0]);
	s->arrived = offset;
	if (offset > s->sent) /* the receiver got more in an earlier term of this leader */
		resume_at(s, offset);
	if (offset > s->furthest) {
		s->furthest = offset;
		p->catch_up.progress_ms = r->now_ms;
	}
}

static void go_back(struct raft *r, struct peer *p, uint64_t offset)
{
	struct snapshot_sender *s = &p->snapshot;
	bool rejected = s->sent_last && offset == 0 && s->arrived > 0;
	p->catch_up.rejections += rejected;
	resume_at(s, offset);
	if (rejected && s->index < snapshot_floor(r, p))
		*s = new_sender(r); /* the log no longer reaches back to that snapshot */
}

static void acknowledge(struct raft *r, struct peer *p, uint64_t offset, uint64_t limit)
{
	struct snapshot_sender *s = &p->snapshot;
	p->heard_ms = s->news_ms = r->now_ms;
	s->acknowledged = true;
	s->limit = limit;
	p->catch_up.loading = 0; /* while it loads one transfer, it answers no other */
	bool overtaken = s->flight_count == 0 || p->proof_ms > s->flights[0].sent_ms;
	if (offset > s->arrived)
		advance(r, p, offset);
	else if (offset < s->sent && overtaken) /* S2 */
		go_back(r, p, offset);
	ASSERT(s->arrived <= s->sent && (s->flight_count > 0) == (s->arrived < s->sent)); /* S1 */
}

/* The member, if that transfer to it is under way. */
static struct peer *receiver_of(const struct raft *r, uint32_t id, uint64_t transfer)
{
	struct peer *p = r->role == RAFT_LEADER ? peer_of(r, id) : NULL;
	if (p == NULL || p->progress != RAFT_NEEDS_STATE || transfer == 0)
		return NULL;
	return p->snapshot.transfer == transfer ? p : NULL;
}

void receive_state_received(
	struct raft *r, const struct peer_header *h, const struct peer_state_received *m)
{
	struct peer *p = receiver_of(r, h->from, m->transfer);
	if (p == NULL || m->offset > SNAPSHOT_BYTES_MAX)
		return;
	acknowledge(r, p, m->offset, m->offset + m->window_bytes);
}

/* ---- what the log has to keep ---- */

/* Catching up goes in rounds, as for a new voter (dissertation, 4.2.1), and is complete once a round is short. */
void catch_up_note_match(struct raft *r, struct peer *p)
{
	struct catch_up *c = &p->catch_up;
	if (!c->active)
		return;
	c->progress_ms = r->now_ms;
	c->rejections = 0;
	c->load_ms = 0;
	if (p->match < c->goal)
		return;
	bool short_round = c->goal != 0 && r->now_ms - c->goal_ms <= r->timing.election_ms;
	c->active = !short_round && p->match < r->log.last;
	c->goal = r->log.last;
	c->goal_ms = r->now_ms;
}

/* The first entry that the member needs; UINT64_MAX while it waits for a snapshot to begin. */
static uint64_t first_needed(const struct peer *p)
{
	if (p->progress != RAFT_NEEDS_STATE)
		return p->match + 1;
	if (p->catch_up.loading != 0)
		return p->catch_up.loading + 1;
	return p->snapshot.transfer != 0 ? p->snapshot.index + 1 : UINT64_MAX;
}

uint64_t raft_pin(const struct raft *r)
{
	uint64_t pin = UINT64_MAX;
	for (uint32_t i = 0; r->role == RAFT_LEADER && i < r->peer_count; i++)
		pin = min_u64(pin, first_needed(r->peers[i]));
	return pin;
}

uint64_t raft_catch_up_pin(const struct raft *r)
{
	uint64_t pin = UINT64_MAX;
	for (uint32_t i = 0; r->role == RAFT_LEADER && i < r->peer_count; i++) {
		const struct peer *p = r->peers[i];
		int64_t patience_ms = CATCH_UP_PATIENCE_MS + p->catch_up.load_ms;
		if (!p->catch_up.active || p->catch_up.rejections >= CATCH_UP_REJECTIONS ||
			r->now_ms - p->catch_up.progress_ms >= patience_ms)
			continue;
		/* The snapshot that the member is about to get may be of any entry that the log has. */
		uint64_t oldest = r->log.runs[0].first + 1, index = first_needed(p);
		if (index == UINT64_MAX)
			index = oldest;
		if (index >= oldest || p->progress != RAFT_NEEDS_STATE)
			pin = min_u64(pin, index);
	}
	return pin;
}
