/* The memory budget in an ensemble. Every member holds the whole tree, so the smallest member's limit counts. Each
 * tells all others its own, and each checks its clients' writes against the least that it has been told. A member
 * that is down still counts, since it has to hold the tree when it returns. */
#include "daemon/base/minmax.h"
#include "daemon/core/node/node_int.h"

#define TELL_EVERY_MS 1000 /* a message may be lost */

/* The index of that server's limit; peer_count if it has not reported one. */
static uint32_t place_of(const struct node_memory *m, uint32_t server_id)
{
	uint32_t i = 0;
	while (i < m->peer_count && m->peers[i].server_id != server_id)
		i++;
	return i;
}

static bool is_member(const struct node *n, uint32_t server_id)
{
	return members_place(n, server_id) < n->member_count;
}

static uint64_t own_limit_bytes(const struct node *n)
{
	uint64_t limit = n->config.budget.tree_bytes - n->memory.withheld_bytes;
	return n->memory.cap_bytes != 0 ? min_u64(limit, n->memory.cap_bytes) : limit;
}

void memory_judge(struct node *n)
{
	struct node_memory *m = &n->memory;
	struct memory_status *st = &m->status;
	struct state_counts counts;
	state_counts(n->state, &counts);
	/* What a stub leaves free is for the snapshot, and must not be lent. */
	if (!state_is_stub(n->state)) {
		st->tree_bytes = budget_tree_bytes(&counts);
		st->occupied_bytes = budget_occupied_bytes(&counts);
	}
	st->limit_bytes = own_limit_bytes(n);
	st->limit_server = n->config.server_id;
	st->leader_backlogged = false;
	for (uint32_t i = 0; i < m->peer_count; i++) {
		const struct memory_peer *p = &m->peers[i];
		if (!is_member(n, p->server_id))
			continue;
		if (p->tree_bytes != 0 &&
			(st->limit_bytes == 0 || p->tree_bytes < st->limit_bytes)) {
			st->limit_bytes = p->tree_bytes;
			st->limit_server = p->server_id;
		}
		if (n->now.has_leader && n->now.leader == p->server_id)
			st->leader_backlogged = p->backlogged;
	}
	ASSERT(n->config.budget.tree_bytes == 0 ||
		(st->limit_bytes != 0 && st->limit_bytes <= n->config.budget.tree_bytes));
	st->verdict = budget_evaluate(st->tree_bytes, st->limit_bytes, &st->verdict);
}

void memory_tell(struct node *n, uint32_t to)
{
	if (n->config.budget.tree_bytes == 0 || !is_member(n, to))
		return;
	struct peer_limits m = { .tree_bytes = own_limit_bytes(n),
		.backlogged = n->memory.backlogged };
	struct rt_writer w = letter_begin(n, to, PEER_MESSAGE_LIMITS, peer_limits_size(&m));
	peer_limits_encode(&w, &m);
}

static void notify_members(struct node *n)
{
	n->memory.tell_ms = n->now_ms + TELL_EVERY_MS;
	for (uint32_t i = 0; i < n->member_count; i++)
		memory_tell(n, n->members[i]);
}

void memory_tick(struct node *n)
{
	memory_judge(n);
	const struct budget *b = &n->config.budget;
	if (b->lent_bytes != 0)
		raft_resize_cache(n->raft,
			budget_cache_bytes(b, b->cache_bytes, n->memory.status.occupied_bytes));
	if (n->now_ms >= n->memory.tell_ms)
		notify_members(n);
}

uint64_t node_next_surge_bytes(const struct node *n)
{
	if (n->corrupt || n->applied >= raft_committed(n->raft))
		return 0;
	struct rt_slice payload = raft_entry_at(n->raft, n->applied + 1)->payload;
	return budget_deletion_bytes(
		state_forecast_deletions(n->state, payload, LIMIT_APPLY_CHANGES));
}

void node_age_indexes(struct node *n) { state_age_indexes(n->state); }

void node_pause_apply(struct node *n, bool is_paused) { n->memory.pauses_apply = is_paused; }

void node_cap_tree(struct node *n, uint64_t bytes)
{
	n->memory.cap_bytes = bytes;
	n->memory.tell_ms = 0;
}

void node_withhold_from_tree(struct node *n, uint64_t bytes)
{
	ASSERT(bytes == 0 || bytes < n->config.budget.tree_bytes);
	n->memory.withheld_bytes = bytes;
}

void memory_note_backlog(struct node *n, bool backlogged)
{
	n->memory.backlogged = backlogged;
	notify_members(n);
}

void memory_receive(struct node *n, const struct peer_header *h, struct rt_reader *r)
{
	struct node_memory *m = &n->memory;
	struct peer_limits limits;
	if (peer_limits_decode(r, &limits) != 0 || !is_member(n, h->from))
		return;
	uint32_t i = place_of(m, h->from);
	if (i == NODE_MEMBERS_MAX) /* take the place of one that has left */
		for (i = 0; i < NODE_MEMBERS_MAX && is_member(n, m->peers[i].server_id);)
			i++;
	if (i == NODE_MEMBERS_MAX)
		return;
	m->peer_count += i == m->peer_count;
	m->peers[i] = (struct memory_peer){ h->from, limits.tree_bytes, limits.backlogged };
	ASSERT(place_of(m, h->from) == i); /* one place for each member */
	memory_judge(n);
}
