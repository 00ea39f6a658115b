/* The leader proposes the end of containers that are empty, and of nodes whose time to live is over. */
#include "daemon/core/node/node_int.h"

#include "schema/runtime/rt_auto.h"

#define MINUTE_MS 60000
#define EXPIRE_BACKLOG 1024 /* so many new candidates start a search early */
#define EXPIRE_PENDING_MAX 8192
#define EXPIRE_PAUSE_MS 20

int64_t ttl_search_at_ms(const struct node *n)
{
	if (n->config.expire_every_ms == 0 || !state_has_due(n->state))
		return INT64_MAX;
	bool piles_up = n->config.expire_per_minute == 0 && n->applied >= n->expire_index &&
			state_due_count(n->state) >= n->expire_low + EXPIRE_BACKLOG;
	int64_t at_ms = piles_up ? n->now_ms : n->expire_at_ms;
	return at_ms > n->expire_from_ms ? at_ms : n->expire_from_ms;
}

/* A restore empties the container of every election, and Curator's LeaderLatch never rejoins one that has gone. So once
 * the wait is over, clients get as long again to return, and one interval. Every member keeps this time, since any may
 * lead by then. */
static void postpone_search_after_restore(struct node *n)
{
	const struct clock_session *wait = clock_find(&n->clock, (int64_t)DISK_RESTORE_SESSION);
	if (wait != NULL)
		n->expire_from_ms = n->now_ms + wait->timeout_ms + n->config.expire_every_ms;
}

/* Proposes the end of containers and nodes with a time to live that are due: as many as fit into this minute, and
 * not so many in one step that others would wait. */
static void expire_nodes(struct node *n)
{
	int64_t now_ms = n->now_ms;
	int64_t per_minute = n->config.expire_per_minute ?: INT64_MAX;
	if (now_ms < ttl_search_at_ms(n))
		return;
	n->expire_low = state_due_count(n->state);
	if (n->applied >= n->expire_index)
		n->expire_pending = 0;
	if (n->expire_pending >= EXPIRE_PENDING_MAX) {
		n->expire_at_ms = now_ms + EXPIRE_PAUSE_MS;
		return;
	}
	int64_t time_ms;
	if (!time_for_expiry(n, &time_ms)) {
		n->expire_at_ms = now_ms + n->config.tick_ms;
		return;
	}
	if (now_ms - n->expire_minute_ms >= MINUTE_MS) {
		n->expire_minute_ms = now_ms;
		n->expire_count = 0;
	}
	AUTO(rt_buf_done) struct rt_buf path = { .max = SIZE_MAX };
	uint32_t left = LIMIT_EXPIRE_STEP;
	struct disk_entry_node_expire e = { .never_used_ms = n->config.never_used_ms };
	while (left > 0 && n->expire_count < per_minute &&
		(e.node_id = state_next_due(n->state, time_ms, n->config.never_used_ms, &path)) !=
			0) {
		struct rt_writer w;
		e.path = rt_slice_of(path.p, path.len);
		struct own_entry *x =
			own_begin(DISK_ENTRY_KIND_NODE_EXPIRE, disk_entry_node_expire_size(&e), &w);
		disk_entry_node_expire_encode(&w, &e);
		own_propose(n, x, &w);
		n->expire_count++;
		n->expire_pending++;
		n->expire_index = raft_last_index(n->raft);
		left--;
	}
	n->expire_low = state_due_count(n->state);
	n->expire_low -= n->expire_pending < n->expire_low ? n->expire_pending : n->expire_low;
	n->expire_at_ms = left == 0                       ? now_ms + 1
			  : n->expire_count >= per_minute ? n->expire_minute_ms + MINUTE_MS
							  : now_ms + n->config.expire_every_ms;
}

void ttl_lead(struct node *n)
{
	/* clients get time to set what would be due */
	n->expire_at_ms = n->now_ms + n->config.expire_every_ms;
	n->expire_low = state_due_count(n->state);
	n->expire_index = 0;
}

void ttl_tick(struct node *n)
{
	postpone_search_after_restore(n);
	if (!n->leads || !raft_accepts(n->raft))
		return;
	if (!n->claims.unconfirmed && !n->config.never_expires)
		expire_nodes(n);
	else if (ttl_search_at_ms(n) <= n->now_ms)
		ttl_lead(n); /* no client can connect to keep a node */
}
