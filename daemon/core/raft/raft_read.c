/* Reads that see everything (6.4): whoever asks learns an index; what is read after that was applied shows all that
 * anybody was told before the question.
 *
 * Questions are numbers, and an answer to one answers all before it; so a whole turn's reads cost one question, and
 * nothing is kept for each. At the leader one question of each server is under way, later ones wait for the next.
 *
 * Q1  the index covers what any server had committed when the round began, and a majority has answered that round in
 *     this leader's term: nobody had led after it. raft_fast.c does without the round where it can
 * Q2  a leader does not know what is committed before an entry of its own term is (6.4)
 * Q3  a question carries the life of who asks: the answer to an earlier life's question is no answer
 * Q4  an answer is held until its index is committed. Otherwise the next leader's log could end before that index, and
 *     the read would wait for ever. After a round the leader holds it, as it does for its own reads */
#include "daemon/core/raft/raft_int.h"

uint64_t raft_read(struct raft *r)
{
	if (!r->read_given)
		r->read_number++;
	r->read_given = true;
	return r->read_number;
}

void read_again(struct raft *r)
{
	r->read_sent = r->read_done;
	r->read_asked = r->read_oldest = r->read_newest = (struct question){ 0 };
}

static uint64_t round_of(const struct raft *r, uint32_t id)
{
	if (id == r->config.server_id)
		return r->round;
	const struct peer *p = peer_of(r, id);
	return p->mending == 0 ? p->round : 0;
}

bool raft_leads(const struct raft *r) { return r->role == RAFT_LEADER; }

uint64_t raft_begin_round(struct raft *r)
{
	ASSERT(raft_leads(r));
	return ++r->round;
}

uint64_t raft_confirmed_round(const struct raft *r)
{
	return raft_leads(r) ? members_reached(r, members_now(r), round_of) : 0;
}

static bool is_confirmed(const struct raft *r, const struct question *q)
{
	if (q->number == 0 || q->index > r->committed) /* Q4 */
		return false;
	return q->round <= members_reached(r, members_now(r), round_of);
}

/* Hands the answer to one of this server's own questions to the next effects. */
static void complete(struct raft *r, struct question *q)
{
	r->read_ready = q->number;
	r->read_index = q->index;
	*q = (struct question){ 0 };
}

void read_reply(struct raft *r, uint32_t to, const struct question *q)
{
	struct rt_writer w = message_begin(r, to, PEER_MESSAGE_READ_INDEX, PEER_READ_INDEX_BYTES);
	peer_read_index_encode(&w, &(struct peer_read_index){ q->life, q->number, q->index });
	message_end(r);
}

static void answer_confirmed(struct raft *r)
{
	if (is_confirmed(r, &r->read_asked))
		complete(r, &r->read_asked);
	for (uint32_t i = 0; i < r->peer_count; i++) {
		struct peer *p = r->peers[i];
		if (!is_confirmed(r, &p->asked))
			continue;
		read_reply(r, p->id, &p->asked);
		p->asked = (struct question){ 0 };
	}
}

static void put_into_round(struct raft *r, struct question *q)
{
	q->round = r->round + 1;
	q->index = fast_read_index(r); /* Q1 */
}

static void lead_questions(struct raft *r)
{
	bool any = false;
	if (r->committed < r->term_first)
		return; /* Q2 */
	answer_confirmed(r);
	if (r->read_asked.number == 0 && r->read_number > r->read_sent) {
		r->read_asked.number = r->read_sent = r->read_number;
		put_into_round(r, &r->read_asked);
		any = true;
	}
	for (uint32_t i = 0; i < r->peer_count; i++) {
		struct peer *p = r->peers[i];
		if (p->asked.number != 0 || p->waiting.number == 0)
			continue;
		p->asked = p->waiting;
		p->waiting = (struct question){ 0 };
		put_into_round(r, &p->asked);
		any = true;
	}
	if (!any)
		return;
	r->round++;
	answer_confirmed(r);
}

/* Q4. The oldest answer is kept apart, so that a stream of newer ones cannot starve its reads. */
static void complete_committed(struct raft *r)
{
	while (r->read_oldest.number != 0 && r->read_oldest.index <= r->committed) {
		complete(r, &r->read_oldest);
		r->read_oldest = r->read_newest;
		r->read_newest = (struct question){ 0 };
	}
}

void read_effects(struct raft *r)
{
	r->read_given = false;
	if (r->role == RAFT_LEADER) {
		lead_questions(r);
		return;
	}
	complete_committed(r);
	bool lost = r->read_sent > r->read_ready && r->now_ms - r->read_ms >= r->timing.election_ms;
	if (!r->has_leader || (r->read_number == r->read_sent && !lost))
		return;
	r->read_sent = r->read_number;
	r->read_ms = r->now_ms;
	fast_request_read(r);
	struct rt_writer w = message_begin(r, r->leader - 1, PEER_MESSAGE_READ, PEER_READ_BYTES);
	peer_read_encode(&w, &(struct peer_read){ .life = r->life, .number = r->read_number });
	message_end(r);
}

void receive_read(struct raft *r, const struct peer_header *h, const struct peer_read *m)
{
	struct peer *p = peer_of(r, h->from);
	if (r->role != RAFT_LEADER || p == NULL || m->number == 0)
		return;
	bool answered = p->answered.life == m->life && p->answered.number == m->number;
	p->answered = (struct question){ 0 }; /* if it asks again, the answer was lost */
	if (!answered)
		p->waiting = (struct question){ .life = m->life, .number = m->number };
}

void receive_read_index(
	struct raft *r, const struct peer_header *h, const struct peer_read_index *m)
{
	if (m->life != r->life || m->number <= r->read_done || m->number > r->read_sent)
		return; /* Q3 */
	struct question *q = r->read_oldest.number == 0 ? &r->read_oldest : &r->read_newest;
	if (m->number > r->read_oldest.number && m->number > q->number)
		*q = (struct question){ .number = m->number, .index = m->index };
}
