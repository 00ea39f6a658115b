/* Finds peer connections that stay open and carry nothing. TCP cannot: a proxy's kernel acknowledges whatever it is
 * sent. So a connection is judged by what its peer answers, and redialled.
 *
 * A late answer proves nothing, since a slow link can have minutes of backlog in either direction. A connection is
 * given up only if there has been no answer for long, and no backlog can be the reason:
 *
 * W1  not a byte has come from the peer, although it sends probes whatever happens. Its own connection may be the dead
 *     one, so that is closed as well
 * W2  or the peer's latest probe says that not a byte reaches it
 *
 * A mistake costs only what was in flight. Nothing here concludes that the peer is dead. */
#include "daemon/core/node/node_int.h"

#define PATIENCE_ELECTIONS 4 /* these grow with round trips and large entries */
#define TICK_MS 1000

static struct node_link *find(struct node_links *links, uint32_t peer)
{
	for (uint32_t i = 0; i < links->count; i++)
		if (links->v[i].peer == peer)
			return &links->v[i];
	return NULL;
}

void links_connected(struct node *n, uint32_t peer)
{
	struct node_link *l = find(&n->links, peer);
	if (l == NULL && n->links.count < LINKS_MAX)
		l = &n->links.v[n->links.count++];
	if (l != NULL)
		*l = (struct node_link){
			.peer = peer, .heard_ms = n->now_ms, .answered_ms = n->now_ms
		};
}

static void note_answer(const struct node *n, struct node_link *l)
{
	l->answered_ms = n->now_ms;
	l->has_worked = true;
	l->peer_is_deaf = false;
}

static void note_probe(const struct node *n, struct node_link *l, struct rt_reader *r)
{
	struct peer_probe probe;
	struct peer_probe_more more = { 0 };
	if (peer_probe_decode(r, &probe) != 0 || peer_probe_more_decode(r, &more) != 0)
		return;
	if (more.deaf)
		l->peer_is_deaf = true;
	else
		note_answer(n, l);
}

void links_heard(struct node *n, uint32_t peer, uint8_t kind, struct rt_reader body)
{
	probe_heard(n, peer);
	struct node_link *l = find(&n->links, peer);
	if (l == NULL)
		return;
	l->heard_ms = n->now_ms;
	if (kind == PEER_MESSAGE_PROBE)
		note_probe(n, l, &body);
	else if (kind == PEER_MESSAGE_PROBED || kind == PEER_MESSAGE_APPENDED ||
		 kind == PEER_MESSAGE_STATE_RECEIVED)
		note_answer(n, l);
}

static bool is_unheard(const struct node *n, const struct node_link *l, int64_t patience_ms)
{
	/* W2: nothing reaches it */
	return l->peer_is_deaf && n->now_ms - l->answered_ms >= patience_ms;
}

void links_tick(struct node *n)
{
	struct node_links *links = &n->links;
	int64_t patience_ms = PROBE_LOST_MS + PATIENCE_ELECTIONS * n->now.election_ms;
	/* After a pause of this server's own, what has come meanwhile may not have been read yet. */
	bool was_paused = n->now_ms - links->tick_ms > 2 * TICK_MS;
	links->tick_ms = n->now_ms;
	for (uint32_t i = links->count; i-- > 0 && links->redial_count < LINKS_MAX;) {
		struct node_link *l = &links->v[i];
		if (was_paused)
			l->heard_ms = n->now_ms;
		bool is_silent = n->now_ms - l->heard_ms >= patience_ms; /* W1 */
		if (!is_silent && !is_unheard(n, l, patience_ms))
			continue;
		links->redials[links->redial_count++] = (struct node_redial){
			.peer = l->peer, .both_ways = is_silent, .has_worked = l->has_worked
		};
		*l = links->v[--links->count];
	}
}

int64_t links_wake_at_ms(const struct node *n)
{
	return n->links.count > 0 ? n->links.tick_ms + TICK_MS : INT64_MAX;
}
