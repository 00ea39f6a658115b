/* Whether any member has quiet clients, for whom all members keep their floods short
 * (server/srv_fair.c). A member that has some says so to the others, repeatedly, and once when it
 * has none any more. */
#include "daemon/core/node/node_int.h"

#define TELL_EVERY_MS 1000
#define NOTIFY_INTERVAL_MS 20 /* at least, between two messages */
#define TRUST_MS 3000         /* the sender may have gone */

void quiet_tick(struct node *n)
{
	struct node_quiet *q = &n->quiet;
	bool has = n->now_ms < q->own_until_ms;
	int64_t pause_ms = has != q->told ? NOTIFY_INTERVAL_MS : TELL_EVERY_MS;
	if ((!has && !q->told) || n->now_ms - q->told_ms < pause_ms)
		return;
	q->told = has;
	q->told_ms = n->now_ms;
	struct peer_quiet m = { .has_quiet_clients = has };
	for (uint32_t i = 0; i < n->member_count; i++) {
		if (n->members[i] == n->config.server_id)
			continue;
		struct rt_writer w =
			letter_begin(n, n->members[i], PEER_MESSAGE_QUIET, peer_quiet_size(&m));
		peer_quiet_encode(&w, &m);
	}
}

void quiet_receive(struct node *n, const struct peer_header *h, struct rt_reader *r)
{
	struct peer_quiet m;
	/* A change of members shifts their indexes. Any mix-up that this causes expires within TRUST_MS. */
	uint32_t place = members_place(n, h->from);
	if (peer_quiet_decode(r, &m) == 0 && place < n->member_count)
		n->quiet.until_ms[place] = m.has_quiet_clients ? n->now_ms + TRUST_MS : 0;
}

bool node_has_quiet_clients(const struct node *n)
{
	bool has = n->now_ms < n->quiet.own_until_ms;
	for (uint32_t i = 0; i < n->member_count && !has; i++)
		has = n->now_ms < n->quiet.until_ms[i];
	return has;
}

void node_note_quiet_clients(struct node *n, int64_t until_ms) { n->quiet.own_until_ms = until_ms; }
