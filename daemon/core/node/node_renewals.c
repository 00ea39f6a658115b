/* Lease queries (daemon/base/lease_query.h): a follower passes them on, and the leader renews in its memory.
 *
 * A client relies on its lease for the TTL from when it sent the renewal. Three kinds of expiry could break that:
 *
 * R1  an earlier leader's. So the leader first applies an entry of its own term: whatever else earlier leaders have
 *     proposed can then never be committed
 * R2  a later leader's. So a majority confirms this leader after the query has arrived. The next one is then elected
 *     after the renewal was sent, and gives every lease its full TTL
 * R3  its own. So it renews no lease whose expiry it has proposed (state_renew_lease), and later ones follow the new
 *     deadline
 *
 * R4  a follower may acknowledge a revocation before the leader has applied it, so a query waits for the revocations of
 *     its leases that are in the log. Unlike a read it waits for no other entry, and so outlasts a stall of all disks
 * R5  if those entries do not commit soon, only their leases stay undecided. The query's other leases are answered
 *
 * A renewal that is repeated, or never answered, only makes a lease last longer. */
#include "daemon/core/node/node_int.h"

#include "schema/runtime/rt_array.h"
#include "schema/runtime/rt_mem.h"

#define PATIENCE_MS 30000 /* after that a shard asks again, if its client is still there */
#define STALL_MS 500      /* R5 */

struct pending {
	struct rt_list link;
	struct lease_query *query;
	uint32_t from;
	uint64_t asker, number;
	int64_t give_up_ms;
	uint64_t term;   /* in which it was last sent, or begun by this leader; 0 for none */
	int64_t sent_ms; /* or begun */
	uint64_t round;  /* the ReadIndex round that the leader has to confirm */
	uint64_t index;  /* the entry that the leader has to apply first */
};

struct revocation {
	uint64_t index;
	int64_t id;
};

void renewals_init(struct node *n)
{
	rt_list_init(&n->renewals.pending);
	rt_list_init(&n->renewals.answered);
}

static bool is_own(const struct node *n, const struct pending *p)
{
	return p->from == n->config.server_id;
}

/* Ends a query. A local shard's is returned to that shard, with the answers so far. */
static void finish(struct node *n, struct pending *p)
{
	if (is_own(n, p))
		rt_list_append(&n->renewals.answered, &p->query->link);
	else
		rt_free(p->query);
	rt_list_remove(&p->link);
	rt_free(p);
}

struct lease_query *node_next_lease_answer(struct node *n)
{
	if (rt_list_empty(&n->renewals.answered))
		return NULL;
	struct lease_query *query =
		rt_list_entry(n->renewals.answered.next, struct lease_query, link);
	rt_list_remove(&query->link);
	return query;
}

void renewals_done(struct node *n)
{
	rt_list_each (&n->renewals.pending, link, next)
		finish(n, rt_list_entry(link, struct pending, link));
	rt_list_each (&n->renewals.answered, link, next)
		rt_free(rt_list_entry(link, struct lease_query, link));
	rt_free(n->renewals.revocations);
}

static void add(
	struct node *n, struct lease_query *query, uint32_t from, uint64_t asker, uint64_t number)
{
	struct pending *p = rt_alloc(sizeof *p);
	*p = (struct pending){ .query = query,
		.from = from,
		.asker = asker,
		.number = number,
		.give_up_ms = n->now_ms + PATIENCE_MS };
	for (uint32_t i = 0; i < query->count; i++)
		query->items[i].remaining_ms = LEASE_UNCONFIRMED;
	rt_list_append(&n->renewals.pending, &p->link);
}

void renewals_ask(struct node *n, struct lease_query *query)
{
	add(n, query, n->config.server_id, n->changes.asker, ++n->renewals.number);
}

/* ---- Messages ---- */

static void send_query(struct node *n, const struct pending *p, uint32_t to, uint8_t kind)
{
	const struct lease_query *query = p->query;
	struct rt_writer w = letter_begin(
		n, to, kind, PEER_LEASES_BYTES + (size_t)query->count * PEER_LEASE_BYTES);
	peer_leases_encode(&w, &(struct peer_leases){ p->asker, p->number });
	for (const struct lease_item *x = query->items; x < query->items + query->count; x++)
		peer_lease_encode(&w, &(struct peer_lease){ x->lease.keyspace, x->lease.id,
					      x->lease.granted_zxid, x->renews, x->remaining_ms });
}

static void receive_query(
	struct node *n, uint32_t from, const struct peer_leases *m, struct rt_reader *r)
{
	struct lease_query *query =
		rt_calloc(1, lease_query_bytes((uint32_t)(rt_left(r) / PEER_LEASE_BYTES)));
	for (struct peer_lease x; peer_lease_decode(r, &x) == 0;)
		query->items[query->count++] = (struct lease_item){
			.lease = { x.keyspace, x.id, x.granted_zxid }, .renews = x.renews
		};
	add(n, query, from, m->asker, m->number);
}

/* An answer stays true, so it counts in any term. */
static void receive_answer(struct node *n, const struct peer_leases *m, struct rt_reader *r)
{
	rt_list_each (&n->renewals.pending, link, next) {
		struct pending *p = rt_list_entry(link, struct pending, link);
		if (!is_own(n, p) || p->asker != m->asker || p->number != m->number)
			continue;
		struct peer_lease x;
		for (uint32_t i = 0; i < p->query->count && peer_lease_decode(r, &x) == 0; i++)
			p->query->items[i].remaining_ms = x.remaining_ms;
		finish(n, p);
		return;
	}
}

void renewals_receive(struct node *n, const struct peer_header *h, struct rt_reader *r)
{
	struct peer_leases m;
	if (peer_leases_decode(r, &m) != 0 || rt_left(r) / PEER_LEASE_BYTES > LEASE_QUERY_ITEMS)
		return;
	if (h->kind == PEER_MESSAGE_LEASES_ANSWER)
		receive_answer(n, &m, r);
	else if (n->leads && members_place(n, h->from) < n->member_count)
		receive_query(n, h->from, &m, r);
}

/* ---- At the leader ---- */

/* R4: brings the list of unapplied revocations up to date. It looks at each entry once, and only if a query comes. */
static void find_revocations(struct node *n)
{
	struct node_renewals *all = &n->renewals;
	size_t count = 0;
	if (all->term != n->now.term || all->scanned < n->applied) {
		all->term = n->now.term;
		all->scanned = n->applied;
		all->revocation_count = 0;
	}
	for (size_t i = 0; i < all->revocation_count; i++)
		if (all->revocations[i].index > n->applied)
			all->revocations[count++] = all->revocations[i];
	while (all->scanned < raft_last_index(n->raft)) {
		int64_t id = state_entry_revokes(raft_entry_at(n->raft, ++all->scanned)->payload);
		if (id == 0)
			continue;
		all->revocations = rt_array_grow(all->revocations, count, sizeof *all->revocations);
		all->revocations[count++] = (struct revocation){ all->scanned, id };
	}
	all->revocation_count = count;
}

static bool may_be_revoked(const struct node *n, int64_t id)
{
	for (size_t i = 0; i < n->renewals.revocation_count; i++)
		if (n->renewals.revocations[i].id == id)
			return true;
	return false;
}

static int64_t serve_item(struct node *n, const struct lease_item *item)
{
	return item->renews ? state_renew_lease(n->state, item->lease, n->now_ms)
			    : state_lease_remaining_ms(n->state, item->lease, n->now_ms);
}

/* The leases are renewed at once, so that none expires while the query waits. */
static void begin(struct node *n, struct pending *p)
{
	p->term = n->now.term;
	p->round = raft_begin_round(n->raft);
	p->index = 0;
	p->sent_ms = n->now_ms;
	find_revocations(n);
	for (uint32_t i = 0; i < p->query->count; i++) {
		const struct lease_item *item = &p->query->items[i];
		/* The entry that grants or ends the lease may not have been applied yet. */
		if (serve_item(n, item) == LEASE_UNCONFIRMED || may_be_revoked(n, item->lease.id))
			p->index = raft_last_index(n->raft);
	}
}

static void answer(struct node *n, struct pending *p)
{
	bool is_early = p->index > n->applied; /* R5 */
	for (uint32_t i = 0; i < p->query->count; i++) {
		struct lease_item *item = &p->query->items[i];
		item->remaining_ms = serve_item(n, item);
		if (is_early && (item->remaining_ms < 0 || may_be_revoked(n, item->lease.id)))
			item->remaining_ms = LEASE_UNDECIDED;
	}
	if (!is_own(n, p))
		send_query(n, p, p->from, PEER_MESSAGE_LEASES_ANSWER);
	finish(n, p);
}

/* ---- Progress ---- */

enum step { STEP_WAIT, STEP_GIVE_UP, STEP_SEND, STEP_BEGIN, STEP_ANSWER };

static enum step next_step(const struct node *n, const struct pending *p, uint64_t confirmed)
{
	if (n->now_ms >= p->give_up_ms || (!n->leads && !is_own(n, p)))
		return STEP_GIVE_UP;
	if (!n->leads) {
		bool is_due = p->term != n->now.term ||
			      n->now_ms - p->sent_ms >= n->now.election_ms;
		return n->now.has_leader && is_due ? STEP_SEND : STEP_WAIT;
	}
	if (n->last_term != n->now.term) /* R1 */
		return STEP_WAIT;
	if (p->term != n->now.term)
		return STEP_BEGIN;
	bool is_stalled = n->applied == n->now.committed && n->now_ms - p->sent_ms >= STALL_MS;
	bool has_waited = p->index <= n->applied || is_stalled;
	return p->round <= confirmed && has_waited ? STEP_ANSWER : STEP_WAIT; /* R2 */
}

void renewals_tick(struct node *n)
{
	if (rt_list_empty(&n->renewals.pending) || n->leads != raft_leads(n->raft))
		return;
	leases_applied(n, n->now_ms);
	rt_list_each (&n->renewals.pending, link, next) {
		struct pending *p = rt_list_entry(link, struct pending, link);
		if (next_step(n, p, 0) == STEP_BEGIN)
			begin(n, p);
	}
	uint64_t confirmed = raft_confirmed_round(n->raft); /* a sole voter's, at once */
	rt_list_each (&n->renewals.pending, link, next) {
		struct pending *p = rt_list_entry(link, struct pending, link);
		enum step step = next_step(n, p, confirmed);
		if (step == STEP_GIVE_UP) {
			finish(n, p);
		} else if (step == STEP_ANSWER) {
			answer(n, p);
		} else if (step == STEP_SEND) {
			p->term = n->now.term;
			p->sent_ms = n->now_ms;
			send_query(n, p, n->now.leader, PEER_MESSAGE_LEASES);
		}
	}
}

bool renewals_are_due(const struct node *n)
{
	if (!rt_list_empty(&n->renewals.answered))
		return true;
	if (rt_list_empty(&n->renewals.pending))
		return false;
	uint64_t confirmed = raft_confirmed_round(n->raft);
	rt_list_each (&n->renewals.pending, link, next)
		if (next_step(n, rt_list_entry(link, struct pending, link), confirmed) != STEP_WAIT)
			return true;
	return false;
}

int64_t renewals_wake_at_ms(const struct node *n)
{
	return rt_list_empty(&n->renewals.pending) ? INT64_MAX : n->now_ms + STALL_MS;
}
