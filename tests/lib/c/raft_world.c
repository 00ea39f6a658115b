#include "tests/lib/c/raft_world.h"

#include "schema/disk_gen.h"
#include "schema/peer_gen.h"
#include "schema/runtime/rt_mem.h"

struct blob_chunk {
	struct raft_chunk chunk;
	struct rt_blob *blob;
};

static void blob_release(struct raft_chunk *chunk)
{
	struct blob_chunk *c = (struct blob_chunk *)(void *)chunk;
	rt_blob_unref(c->blob);
	rt_free(c);
}

static struct blob_chunk *blob_chunk_new(struct rt_blob *blob)
{
	struct blob_chunk *c = rt_alloc(sizeof *c);
	*c = (struct blob_chunk){ { .refs = 1, .release = blob_release }, blob };
	return c;
}

void world_init(struct world *w, uint64_t seed)
{
	*w = (struct world){ .lives = seed,
		.now_ms = 1000,
		.state_bytes = 40,
		.piece_bytes = 16,
		.config = { .heartbeat_ms = 100,
			.election_ms = 500,
			.append_bytes = 200,
			.window_bytes = 1000,
			.cache_bytes = 100 } };
	rt_list_init(&w->net);
	for (uint32_t id = 0; id < WORLD_SERVERS; id++) {
		struct world_server *s = &w->servers[id];
		s->id = id;
		s->clock_percent = 100;
		rt_list_init(&s->writes);
		rt_list_init(&s->jobs);
	}
}

static void message_list_done(struct rt_list *list)
{
	rt_list_each (list, it, next_link)
		world_drop(rt_list_entry(it, struct world_message, link));
}

static void state_set(struct world_state *to, struct world_state from)
{
	rt_blob_ref(from.members);
	rt_blob_unref(to->members);
	*to = from;
}

static void process_done(struct world_server *s)
{
	raft_free(s->raft);
	s->raft = NULL;
	rt_list_each (&s->writes, it, next_link) {
		rt_list_remove(it);
		rt_free(rt_list_entry(it, struct world_write, link));
	}
	rt_list_each (&s->jobs, it, next_link) {
		struct world_job *j = rt_list_entry(it, struct world_job, link);
		rt_list_remove(it);
		rt_blob_unref(j->members);
		rt_blob_unref(j->bytes);
		rt_free(j);
	}
	s->read_count = 0;
}

static void log_cut(struct world_server *s, uint64_t from)
{
	while (s->log_count > 0 && s->log_index + s->log_count >= from)
		rt_blob_unref(s->log[--s->log_count].payload);
}

void world_done(struct world *w)
{
	for (uint32_t id = 0; id < WORLD_SERVERS; id++) {
		struct world_server *s = &w->servers[id];
		process_done(s);
		log_cut(s, 0);
		rt_free(s->log);
		rt_blob_unref(s->saved.members);
	}
	message_list_done(&w->net);
	rt_blob_unref(w->members);
	safety_done(&w->safety);
}

int64_t world_clock(const struct world *w, const struct world_server *s)
{
	return s->clock_ms + w->now_ms * s->clock_percent / 100;
}

/* ---- the disk ---- */

static void disk_entry(struct world *w, struct world_server *s, const struct raft_entry *e)
{
	ASSERT(e->index > s->log_index);
	ASSERT(e->origin.conn == safety_sum(e)); /* its memory was there until now */
	log_cut(s, e->index);
	ASSERT(e->index == s->log_index + s->log_count + 1);
	safety_logs(&w->safety, s->id, e,
		s->log_count > 0 ? s->log[s->log_count - 1].term : s->log_term);
	if (s->log_count == s->log_cap) {
		s->log_cap = s->log_cap ? s->log_cap * 2 : 64;
		s->log = rt_realloc(s->log, s->log_cap * sizeof *s->log);
	}
	s->log[s->log_count++] = (struct world_entry){ e->term, rt_blob_new(e->payload) };
}

static void disk_write(
	struct world *w, struct world_server *s, const struct world_write *x, uint32_t entries)
{
	if (x->hard_state_dirty) {
		ASSERT(x->hard_state.term >= s->hard_state.term);
		bool is_private = s->hard_state.vote == s->id + 1 && s->asked_term != s->hard_state.term;
		ASSERT(x->hard_state.term > s->hard_state.term || s->hard_state.vote == 0 ||
			x->hard_state.vote == s->hard_state.vote || is_private);
		s->hard_state = x->hard_state;
		s->damaged = s->damaged && s->hard_state.mend_index == 0;
	}
	for (uint32_t i = 0; i < entries; i++)
		disk_entry(w, s, &x->entries[i]);
}

void world_crash(struct world *w, uint32_t id, uint32_t whole, uint32_t part)
{
	struct world_server *s = &w->servers[id];
	rt_list_each (&s->writes, it, next_link) {
		const struct world_write *x = rt_list_entry(it, struct world_write, link);
		if (whole == 0) {
			if (part > 0)
				disk_write(w, s, x, part - 1 < x->count ? part - 1 : x->count);
			break;
		}
		disk_write(w, s, x, x->count);
		whole--;
	}
	process_done(s);
}

void world_damage(struct world *w, uint32_t id, uint64_t from, uint64_t term)
{
	struct world_server *s = &w->servers[id];
	ASSERT(s->raft == NULL);
	log_cut(s, from);
	s->damaged = true;
	if (term < s->hard_state.term)
		s->hard_state = (struct raft_hard_state){ .term = term };
}

/* ---- life ---- */

void world_start(struct world *w, uint32_t id)
{
	struct world_server *s = &w->servers[id];
	ASSERT(s->raft == NULL);
	if (s->log_index + s->log_count < s->saved.index) { /* the rest of the log is gone */
		log_cut(s, 0);
		s->log_index = s->saved.index;
		s->log_term = s->saved.term;
	}
	struct raft_config config = w->config;
	config.server_id = id;
	config.seed = ++w->lives;
	struct raft_recovered recovered = { .hard_state = s->hard_state,
		.damaged = s->damaged,
		.applied_index = s->saved.index,
		.applied_term = s->saved.term,
		.log_index = s->log_index,
		.log_term = s->log_term,
		.members = rt_blob_slice(s->saved.members) };
	s->raft = raft_new(&config, &recovered);
	s->now = s->saved;
	s->status = (struct raft_status){ 0 };
	s->exists = true;
	for (uint32_t i = 0; i < s->log_count; i++) {
		const struct world_entry *e = &s->log[i];
		uint64_t index = s->log_index + i + 1;
		struct blob_chunk *c =
			index > s->saved.index ? blob_chunk_new(rt_blob_ref(e->payload)) : NULL;
		bool valid = raft_recover(
			s->raft, index, e->term, rt_blob_slice(e->payload), c ? &c->chunk : NULL);
		ASSERT(valid);
		if (c != NULL)
			raft_chunk_unref(&c->chunk);
	}
	raft_start(s->raft, world_clock(w, s), w->now_ms);
	world_end(w, id);
}

struct rt_blob *world_voters(uint32_t first, uint32_t last)
{
	struct raft_member list[WORLD_SERVERS];
	struct rt_buf b;
	uint32_t n = 0;
	for (uint32_t id = first; id <= last; id++)
		list[n++] = (struct raft_member){ .id = id, .votes = RAFT_VOTER };
	rt_buf_init(&b, 4096);
	raft_members_encode(&b, list, n, false);
	struct rt_blob *blob = rt_blob_new(rt_slice_of(b.p, b.len));
	rt_buf_done(&b);
	return blob;
}

void world_found(struct world *w, uint32_t n)
{
	w->members = world_voters(1, n);
	for (uint32_t id = 1; id <= n; id++) {
		w->servers[id].saved.members = rt_blob_ref(w->members);
		world_start(w, id);
	}
}

void world_join(struct world *w, uint32_t id)
{
	w->servers[id].saved.members = world_voters(1, 0);
	world_start(w, id);
}

/* ---- what must hold ---- */

static void check_reads(struct world_server *s, const struct raft_effects *fx)
{
	uint32_t kept = 0;
	ASSERT(fx->read_index <= raft_committed(s->raft)); /* or the read may never end */
	for (uint32_t i = 0; i < s->read_count; i++) {
		if (s->reads[i].number > fx->read_number) {
			s->reads[kept++] = s->reads[i];
			continue;
		}
		ASSERT(fx->read_index >= s->reads[i].floor); /* linearizable */
		s->reads_answered++;
	}
	s->read_count = kept;
}

/* Q4 in raft_read.c: only the answer to a FAST_READ may have an index that is not committed. */
static void check_read_index(const struct world *w, struct rt_slice message)
{
	struct peer_header h;
	struct peer_read_index m;
	struct rt_reader rd = rt_reader_of(message.p, message.len);
	if (peer_header_decode(&rd, &h) == 0 && h.kind == PEER_MESSAGE_READ_INDEX &&
		peer_read_index_decode(&rd, &m) == 0 && !w->delivers_fast_read)
		ASSERT(m.index <= raft_committed(w->servers[h.from].raft));
}

/* A leader applies in the turn in which it commits, so a follower that is first has taken the fast path. */
static void check_commit(struct world *w, const struct world_server *s)
{
	uint64_t index = raft_committed(s->raft);
	if (index <= w->safety.applied)
		return;
	const struct raft_entry *e = raft_entry_at(s->raft, index);
	safety_commits(s->id, s->status.term, e);
	if (s->status.role == RAFT_LEADER)
		return; /* it counts by its newest configuration, which may be later than the entry's */
	w->follower_commits++;
	safety_has_quorum(&w->safety, s->id, e, raft_members_at(s->raft, index));
}

/* ---- turns ---- */

static void send(struct world *w, struct world_message *m)
{
	rt_list_init(&m->link);
	m->at_ms = w->now_ms;
	if (w->sent != NULL)
		w->sent(w, m);
	else
		rt_list_append(&w->net, &m->link);
}

static void note_campaign(struct world_server *s, struct rt_slice message)
{
	struct rt_reader r = rt_reader_of(message.p, message.len);
	struct peer_header h;
	struct peer_vote m;
	if (peer_header_decode(&r, &h) == 0 && h.kind == PEER_MESSAGE_VOTE &&
		peer_vote_decode(&r, &m) == 0 && !m.pre)
		s->asked_term = h.term;
}

static void take_messages(struct world *w, struct world_server *s, const struct raft_effects *fx)
{
	for (uint32_t i = 0; i < fx->message_count; i++) {
		const struct raft_message *from = &fx->messages[i];
		check_read_index(w, from->bytes);
		note_campaign(s, from->bytes);
		struct world_message *m = rt_alloc(sizeof *m + from->bytes.len);
		*m = (struct world_message){
			.from = s->id, .to = from->to, .len = from->bytes.len
		};
		memcpy(m->bytes, from->bytes.p, from->bytes.len);
		send(w, m);
	}
}

static void take_write(struct world *w, struct world_server *s, const struct raft_effects *fx)
{
	if (fx->write == 0)
		return;
	struct world_write *x = rt_alloc(sizeof *x + fx->persist_count * sizeof x->entries[0]);
	*x = (struct world_write){ .at_ms = w->now_ms,
		.number = fx->write,
		.hard_state_dirty = fx->hard_state_dirty,
		.hard_state = fx->hard_state,
		.first = fx->persist_first,
		.count = (uint32_t)fx->persist_count };
	for (uint32_t i = 0; i < x->count; i++) {
		struct raft_entry *e = &x->entries[i];
		*e = *raft_entry_at(s->raft, x->first + i);
		e->origin.conn = safety_sum(e); /* nobody waits for it here */
	}
	rt_list_append(&s->writes, &x->link);
}

static struct world_job *job_new(struct world *w, struct world_server *s, enum world_job_kind kind)
{
	struct world_job *j = rt_calloc(1, sizeof *j);
	j->kind = kind;
	j->at_ms = w->now_ms;
	rt_list_append(&s->jobs, &j->link);
	return j;
}

static void take_jobs(struct world *w, struct world_server *s, const struct raft_effects *fx)
{
	for (uint32_t i = 0; i < fx->fetch_count; i++)
		job_new(w, s, WORLD_FETCH)->fetch = fx->fetches[i];
	for (uint32_t i = 0; i < fx->want_count; i++)
		job_new(w, s, WORLD_WANT)->want = fx->wants[i];
	if (fx->take == NULL)
		return;
	struct world_job *j = job_new(w, s, WORLD_TAKE);
	j->piece = *fx->take;
	j->members = rt_blob_new(fx->take->members);
	j->bytes = rt_blob_new(fx->take->bytes);
}

static void apply(struct world *w, struct world_server *s)
{
	while (s->now.index < raft_committed(s->raft) && !s->status.installing) {
		const struct raft_entry *e = raft_entry_at(s->raft, s->now.index + 1);
		(void)safety_applies(&w->safety, s->id, s->status.term, e);
		s->now.index = e->index;
		s->now.term = e->term;
	}
	if (!s->status.installing)
		raft_applied(s->raft, s->now.index);
}

struct raft *world_begin(struct world *w, uint32_t id)
{
	struct world_server *s = &w->servers[id];
	raft_tick(s->raft, world_clock(w, s), w->now_ms);
	return s->raft;
}

void world_end(struct world *w, uint32_t id)
{
	struct world_server *s = &w->servers[id];
	struct raft_effects fx;
	raft_effects(s->raft, &fx);
	raft_status(s->raft, &s->status);
	take_write(w, s, &fx);
	take_messages(w, s, &fx);
	take_jobs(w, s, &fx);
	s->wake_ms = fx.wake_at_ms;
	if (s->status.role == RAFT_LEADER)
		safety_leads(&w->safety, id, s->status.term, s->status.last_index);
	if (fx.read_number != 0)
		check_reads(s, &fx);
	check_commit(w, s);
	apply(w, s);
	raft_check(s->raft);
}

bool world_sync(struct world *w, uint32_t id)
{
	struct world_server *s = &w->servers[id];
	if (rt_list_empty(&s->writes))
		return false;
	struct world_write *x = rt_list_entry(s->writes.next, struct world_write, link);
	uint64_t number = x->number;
	disk_write(w, s, x, x->count);
	rt_list_remove(&x->link);
	rt_free(x);
	raft_durable(world_begin(w, id), number);
	world_end(w, id);
	return true;
}

/* ---- what log and state file are asked for ---- */

static void fetch(struct world *w, struct world_server *s, const struct raft_fetch *f)
{
	struct raft_entry list[8];
	uint32_t n = 0, bytes = 0;
	uint64_t gone = s->rotten > s->log_index ? s->rotten : s->log_index;
	for (uint64_t i = f->first; i > gone && i <= f->last && n < 8 && bytes < f->bytes; i++) {
		const struct world_entry *e = &s->log[i - s->log_index - 1];
		list[n++] = (struct raft_entry){
			.term = e->term, .index = i, .payload = rt_blob_slice(e->payload)
		};
		bytes += e->payload->len;
	}
	raft_fetched(world_begin(w, s->id), f->peer, list, n);
	world_end(w, s->id);
}

/* The saved state as bytes: something that is as long as a state. A source that went on to another state
 * meanwhile begins a new transfer. */
static void piece_of(struct world *w, struct world_server *s, const struct raft_want *want)
{
	static const uint8_t bytes[WORLD_PIECE_BYTES_MAX];
	ASSERT(w->piece_bytes <= sizeof bytes);
	uint64_t transfer = s->saved.index * 16 + s->id;
	uint64_t offset = want->transfer == transfer ? want->offset : 0;
	offset = offset < w->state_bytes ? offset : w->state_bytes;
	uint64_t left = w->state_bytes - offset;
	uint64_t most = want->bytes < w->piece_bytes ? want->bytes : w->piece_bytes;
	struct raft_piece p = { .peer = want->peer,
		.transfer = transfer,
		.index = s->saved.index,
		.term = s->saved.term,
		.offset = offset,
		.last = left <= most,
		.members = rt_blob_slice(s->saved.members),
		.bytes = rt_slice_of(bytes, left < most ? left : most) };
	if (s->saved.index == 0 || s->saved.index < want->index)
		p = (struct raft_piece){ .peer = want->peer };
	raft_piece(world_begin(w, s->id), &p);
	world_end(w, s->id);
}

static void install(struct world *w, struct world_server *s, const struct world_job *j)
{
	while (world_sync(w, s->id))
		continue; /* the log's thread does one thing after the other */
	log_cut(s, 0);
	s->log_index = j->piece.index;
	s->log_term = j->piece.term;
	state_set(&s->saved, (struct world_state){ j->piece.index, j->piece.term, j->members });
	s->now = s->saved;
	s->part_transfer = 0;
	w->installs++;
	raft_installed(world_begin(w, s->id), true);
	world_end(w, s->id);
}

static void take_piece(struct world *w, struct world_server *s, const struct world_job *j)
{
	if (s->part_transfer != j->piece.transfer || j->piece.offset == 0) {
		s->part_transfer = j->piece.transfer;
		s->part_bytes = 0;
	}
	bool fits = s->part_bytes == j->piece.offset;
	if (fits)
		s->part_bytes += j->bytes->len;
	if (fits && j->piece.last) {
		ASSERT(s->part_bytes == w->state_bytes);
		if (s->spoils_state) {
			s->spoils_state = false;
			s->part_transfer = 0;
			raft_installed(world_begin(w, s->id), false);
			world_end(w, s->id);
			return;
		}
		install(w, s, j);
		return;
	}
	raft_taken(world_begin(w, s->id), j->piece.transfer, s->part_bytes);
	world_end(w, s->id);
}

bool world_job(struct world *w, uint32_t id)
{
	struct world_server *s = &w->servers[id];
	if (rt_list_empty(&s->jobs))
		return false;
	struct world_job *j = rt_list_entry(s->jobs.next, struct world_job, link);
	rt_list_remove(&j->link);
	if (j->kind == WORLD_FETCH)
		fetch(w, s, &j->fetch);
	else if (j->kind == WORLD_WANT)
		piece_of(w, s, &j->want);
	else
		take_piece(w, s, j);
	rt_blob_unref(j->members);
	rt_blob_unref(j->bytes);
	rt_free(j);
	return true;
}

void world_save(struct world *w, uint32_t id, uint32_t keep)
{
	struct world_server *s = &w->servers[id];
	struct world_state to = s->now;
	/* the state file only has what is durable in the log */
	if (to.index > s->status.durable || to.index <= s->saved.index ||
		to.index > s->log_index + s->log_count)
		return;
	to.members = rt_blob_new(raft_members_at(s->raft, to.index));
	state_set(&s->saved, to);
	rt_blob_unref(to.members);
	uint64_t until = to.index > keep ? to.index - keep : 0;
	if (until <= s->log_index)
		return;
	uint32_t n = (uint32_t)(until - s->log_index);
	s->log_term = s->log[n - 1].term;
	for (uint32_t i = 0; i < n; i++)
		rt_blob_unref(s->log[i].payload);
	s->log_count -= n;
	memmove(s->log, s->log + n, s->log_count * sizeof *s->log);
	s->log_index = until;
	raft_forget(world_begin(w, id), until);
	world_end(w, id);
}

/* ---- others ---- */

void world_drop(struct world_message *m)
{
	rt_list_remove(&m->link);
	rt_free(m);
}

struct world_message *world_copy(const struct world_message *m)
{
	struct world_message *copy = rt_alloc(sizeof *m + m->len);
	memcpy(copy, m, sizeof *m + m->len);
	rt_list_init(&copy->link);
	return copy;
}

void world_deliver(struct world *w, struct world_message *m)
{
	rt_list_remove(&m->link);
	if (m->to < WORLD_SERVERS && w->servers[m->to].raft != NULL) {
		w->delivers_fast_read = m->bytes[0] == PEER_MESSAGE_FAST_READ;
		raft_receive(world_begin(w, m->to), rt_slice_of(m->bytes, m->len));
		world_end(w, m->to);
		w->delivers_fast_read = false;
	}
	rt_free(m);
}

uint64_t world_propose(struct world *w, uint32_t id, struct rt_slice value)
{
	return world_forward(w, id, id, value);
}

uint64_t world_forward(struct world *w, uint32_t id, uint32_t from, struct rt_slice value)
{
	struct raft *r = world_begin(w, id);
	uint64_t index = 0;
	if (raft_accepts(r)) {
		struct rt_buf b;
		rt_buf_init(&b, 1 << 20);
		struct rt_writer out = rt_writer_of(
			rt_buf_grow(&b, DISK_ENTRY_HEADER_BYTES), DISK_ENTRY_HEADER_BYTES);
		disk_entry_header_encode(
			&out, &(struct disk_entry_header){ .kind = DISK_ENTRY_KIND_REQUEST,
				      .level = DISK_LEVEL,
				      .time_ms = w->now_ms });
		rt_buf_slice(&b, value);
		struct blob_chunk *c = blob_chunk_new(rt_blob_new(rt_slice_of(b.p, b.len)));
		index = raft_propose(r, rt_blob_slice(c->blob), &c->chunk,
			(struct feed_origin){ .shard = 0, .conn = 1 });
		raft_chunk_unref(&c->chunk);
		rt_buf_done(&b);
		raft_forwarded(r, from);
	}
	world_end(w, id);
	return index;
}

void world_read(struct world *w, uint32_t id)
{
	struct world_server *s = &w->servers[id];
	uint64_t number = raft_read(world_begin(w, id));
	if (s->read_count < sizeof s->reads / sizeof *s->reads)
		s->reads[s->read_count++] = (struct world_read){ number, w->safety.applied };
	world_end(w, id);
}
