/* Whether enough disks have room. One server's full disk is its own trouble: the others go on, and it comes after them
 * when there is room again. When a majority cannot be made without full ones, the leader lets nothing grow: everybody's
 * clients are refused what would, before it enters the log; deletes and sessions go on in the disks' reserves. */
#include "daemon/core/node/node_int.h"

#define TELL_MS 1000

static void tell(struct node *n, uint32_t to)
{
	struct peer_room m = { .full = n->room.mine, .refuse = n->room.refuse };
	struct rt_writer w = letter_begin(n, to, PEER_MESSAGE_ROOM, peer_room_size(&m));
	peer_room_encode(&w, &m);
}

/* At the leader: the voters with room must be a majority. */
static bool too_few(const struct node *n)
{
	uint32_t voters = n->votes, with_room = n->votes && !n->room.mine;
	for (uint32_t i = 0; i < n->member_count; i++) {
		voters += n->voters >> i & 1;
		with_room += (n->voters & ~n->room.others) >> i & 1;
	}
	return with_room * 2 <= voters;
}

static void look(struct node *n, bool now)
{
	struct node_room *m = &n->room;
	now = now || m->memory != n->memory.status.verdict.full;
	m->memory = n->memory.status.verdict.full;
	if (n->now.has_leader && m->term != n->now.term) { /* the last leader's verdict may be outdated */
		m->term = n->now.term;
		now = true;
	}
	if (n->leads) {
		bool refuse = too_few(n);
		now = now || refuse != m->refuse;
		m->refuse = refuse;
	} else {
		m->others = 0; /* stale by the time this server leads again */
	}
	if (!now && n->now_ms < m->tell_ms)
		return;
	m->tell_ms = n->now_ms + TELL_MS;
	if (n->leads)
		for (uint32_t i = 0; i < n->member_count; i++)
			tell(n, n->members[i]);
	else if (n->now.has_leader)
		tell(n, n->now.leader);
}

void room_note(struct node *n, bool full)
{
	bool news = full != n->room.mine;
	n->room.mine = full;
	look(n, news);
}

void room_tick(struct node *n) { look(n, false); }

void room_receive(struct node *n, const struct peer_header *h, struct rt_reader *r)
{
	struct peer_room m;
	if (peer_room_decode(r, &m) != 0 || h->term != n->now.term)
		return;
	if (!n->leads) {
		n->room.refuse = m.refuse;
		return;
	}
	for (uint32_t i = 0; i < n->member_count; i++) {
		if (n->members[i] != h->from)
			continue;
		uint64_t bit = UINT64_C(1) << i;
		n->room.others = m.full ? n->room.others | bit : n->room.others & ~bit;
	}
	look(n, false);
}
