/* The leader proposes the end of the keyspaces' leases (daemon/core/state/keys/keyspace_deadline.c has the deadlines).
 *
 * Unlike for a session, it need not ask the members, since every renewal comes to it (node_renewals.c). Below
 * DISK_RENEWAL_LEVEL a renewal is an entry. An expiry names the last renewal that the leader had applied, and apply
 * ignores it after a later one. */
#include "daemon/core/node/node_int.h"

/* While no client can renew, no time counts. */
static bool is_suspended(const struct node *n)
{
	return n->claims.unconfirmed || n->config.never_expires || state_in_restore_wait(n->state);
}

static bool has_deadlines(const struct node *n)
{
	return n->leads && state_lease_deadline_ms(n->state) != INT64_MAX;
}

void leases_lead(struct node *n) { state_suspend_leases(n->state); }

void leases_applied(struct node *n, int64_t now_ms)
{
	if (!has_deadlines(n))
		return;
	if (is_suspended(n))
		state_suspend_leases(n->state);
	else
		state_start_leases(n->state, now_ms);
}

/* The end of a lease, like a delete, can leave directories behind (keyspace_prune.c). */
static int64_t prune_at_ms(const struct node *n)
{
	bool may = n->leads && n->level >= DISK_PRICE_LEVEL && !is_suspended(n);
	return may ? state_prune_at_ms(n->state) : INT64_MAX;
}

static void prune(struct node *n)
{
	if (prune_at_ms(n) > n->now_ms || !raft_accepts(n->raft))
		return;
	struct rt_writer w;
	struct own_entry *x = own_begin(DISK_ENTRY_KIND_PRUNE, 0, &w);
	own_propose(n, x, &w);
	state_prune_proposed(n->state, n->now_ms);
}

void leases_tick(struct node *n)
{
	prune(n);
	leases_applied(n, n->now_ms);
	if (!has_deadlines(n) || is_suspended(n) || !raft_accepts(n->raft))
		return;
	struct disk_entry_lease_expire e;
	for (uint32_t i = 0;
		i < LIMIT_EXPIRE_STEP && state_next_lease_expiry(n->state, n->now_ms, &e); i++) {
		struct rt_writer w;
		struct own_entry *x =
			own_begin(DISK_ENTRY_KIND_LEASE_EXPIRE, DISK_ENTRY_LEASE_EXPIRE_BYTES, &w);
		disk_entry_lease_expire_encode(&w, &e);
		own_propose(n, x, &w);
	}
}

int64_t leases_wake_at_ms(const struct node *n)
{
	int64_t due_ms = prune_at_ms(n);
	if (renewals_wake_at_ms(n) < due_ms)
		due_ms = renewals_wake_at_ms(n);
	if (has_deadlines(n) && !is_suspended(n) && state_lease_deadline_ms(n->state) < due_ms)
		due_ms = state_lease_deadline_ms(n->state);
	return due_ms > n->now_ms ? due_ms : n->now_ms + 1;
}
