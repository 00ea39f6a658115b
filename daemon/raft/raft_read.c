/* Reads that see everything (6.4): whoever asks learns an index; what is read after that was applied shows all that
 * anybody was told before the question.
 *
 * Questions are numbers, and an answer to one answers all before it; so a whole turn's reads cost one question, and
 * nothing is kept for each. At the leader one question of each server is under way, later ones wait for the next.
 *
 * Q1  the index is what was committed when the round began, and a majority has answered that round in this
 *     leader's term: nobody had led after it
 * Q2  a leader does not know what is committed before an entry of its own term is (6.4)
 * Q3  a question carries the life of who asks: the answer to an earlier life's question is no answer */
#include "daemon/raft/raft_int.h"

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
	r->read_asked = (struct question){ 0 };
}

static void put_into_round(struct raft *r, struct question *q)
{
	q->round = r->round + 1;
	q->index = r->committed; /* Q1 */
}

static void lead_questions(struct raft *r)
{
	bool any = false;
	if (r->committed < r->term_first)
		return; /* Q2 */
	if (r->read_asked.number != 0)
		read_answered(r); /* members may have left whose answer it waited for */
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
	read_answered(r);
}

void read_effects(struct raft *r)
{
	r->read_given = false;
	if (r->role == RAFT_LEADER) {
		lead_questions(r);
		return;
	}
	bool lost = r->read_sent > r->read_done && r->now_ms - r->read_ms >= r->timing.election_ms;
	if (!r->has_leader || (r->read_number == r->read_sent && !lost))
		return;
	r->read_sent = r->read_number;
	r->read_ms = r->now_ms;
	struct rt_writer w = message_begin(r, r->leader - 1, PEER_MESSAGE_READ, PEER_READ_BYTES);
	peer_read_encode(&w, &(struct peer_read){ .life = r->life, .number = r->read_number });
	message_end(r);
}

static uint64_t round_of(const struct raft *r, uint32_t id)
{
	if (id == r->config.server_id)
		return r->round;
	const struct peer *p = peer_of(r, id);
	return p->mending == 0 ? p->round : 0;
}

void read_answered(struct raft *r)
{
	uint64_t round = members_reached(r, members_now(r), round_of);
	if (r->read_asked.number != 0 && r->read_asked.round <= round) {
		r->read_ready = r->read_asked.number;
		r->read_index = r->read_asked.index;
		r->read_asked = (struct question){ 0 };
	}
	for (uint32_t i = 0; i < r->peer_count; i++) {
		struct peer *p = r->peers[i];
		if (p->asked.number == 0 || p->asked.round > round)
			continue;
		struct peer_read_index m = { p->asked.life, p->asked.number, p->asked.index };
		struct rt_writer w =
			message_begin(r, p->id, PEER_MESSAGE_READ_INDEX, PEER_READ_INDEX_BYTES);
		peer_read_index_encode(&w, &m);
		message_end(r);
		p->asked = (struct question){ 0 };
	}
}

void receive_read(struct raft *r, const struct peer_header *h, const struct peer_read *m)
{
	struct peer *p = peer_of(r, h->from);
	if (r->role != RAFT_LEADER || p == NULL || m->number == 0)
		return;
	p->waiting = (struct question){ .life = m->life, .number = m->number };
}

void receive_read_index(
	struct raft *r, const struct peer_header *h, const struct peer_read_index *m)
{
	if (m->life != r->life || m->number <= r->read_done || m->number > r->read_sent)
		return; /* Q3 */
	r->read_ready = m->number;
	r->read_index = m->index;
}
