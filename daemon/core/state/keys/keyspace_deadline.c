/* When leases end, by the leader's monotonic clock. This is no part of the replicated state: apply only notes which
 * leases it has granted or renewed, and the leader then starts their time.
 *
 * D1  a deadline is at least the lease's TTL after the moment at which this member applied or served its last renewal
 * D2  an expiry that was given out stands until a renewal in the log has made it void, or this member leads again */
#include "daemon/core/state/keys/keyspace_int.h"

/* How soon an expiry is proposed again, since its entry may have been lost. */
#define AGAIN_MS 5000

void deadline_renew(struct state *s, struct lease *l, int64_t elapsed_ms)
{
	l->renewed_ms = elapsed_ms;
	if (l->ttl_ms > 0 && rt_list_empty(&l->renewed))
		rt_list_append(&s->keyspaces->renewed, &l->renewed);
}

void deadline_forget(struct state *s, struct lease *l)
{
	rt_list_remove(&l->renewed);
	rt_heap_remove(&s->keyspaces->deadlines, &l->deadline);
}

void state_suspend_leases(struct state *s)
{
	if (s->keyspaces != NULL)
		s->keyspaces->is_suspended = true;
}

static void start(struct keyspaces *all, struct lease *l, int64_t now_ms)
{
	rt_list_remove(&l->renewed);
	l->is_expiring = false; /* D2 */
	if (l->ttl_ms > 0)      /* the clock's last millisecond may be nearly over */
		rt_heap_put(&all->deadlines, &l->deadline, now_ms + l->ttl_ms + 1);
}

void state_start_leases(struct state *s, int64_t now_ms)
{
	struct keyspaces *all = s->keyspaces;
	if (all == NULL)
		return;
	for (uint32_t id = 0; all->is_suspended && id < all->count; id++) {
		uint32_t at = 0;
		for (struct lease *l; (l = rt_set_each(&all->v[id]->leases_by_id, &at)) != NULL;)
			start(all, l, now_ms);
	}
	all->is_suspended = false;
	while (!rt_list_empty(&all->renewed))
		start(all, rt_list_entry(all->renewed.next, struct lease, renewed), now_ms);
}

int64_t state_lease_deadline_ms(const struct state *s)
{
	const struct keyspaces *all = s->keyspaces;
	if (all == NULL || s->counts.leases == 0)
		return INT64_MAX;
	if (all->is_suspended || !rt_list_empty(&all->renewed))
		return INT64_MIN;
	return all->deadlines.count > 0 ? all->deadlines.v[0]->key : INT64_MAX;
}

bool state_next_lease_expiry(struct state *s, int64_t now_ms, struct disk_entry_lease_expire *ret)
{
	state_start_leases(s, now_ms); /* D1 */
	if (state_lease_deadline_ms(s) > now_ms)
		return false;
	struct rt_heap *deadlines = &s->keyspaces->deadlines;
	struct lease *l = rt_list_entry(deadlines->v[0], struct lease, deadline);
	rt_heap_put(deadlines, &l->deadline, now_ms + AGAIN_MS);
	l->is_expiring = true;
	*ret = (struct disk_entry_lease_expire){ l->keyspace->id, l->id,
		znode_created(tree_at(s, l->node)) };
	return true;
}

static struct lease *find(const struct state *s, struct lease_ref lease)
{
	const struct keyspace *ks = keyspace_at(s, lease.keyspace);
	struct lease *l = ks != NULL ? lease_find(ks, lease.id) : NULL;
	return l != NULL && tree_at(s, l->node)->czxid == lease.granted_zxid ? l : NULL;
}

int64_t state_renew_lease(struct state *s, struct lease_ref lease, int64_t now_ms)
{
	struct lease *l = find(s, lease);
	if (l == NULL || l->is_expiring) /* D2 */
		return LEASE_UNCONFIRMED;
	start(s->keyspaces, l, now_ms);
	return l->ttl_ms;
}

int64_t state_lease_remaining_ms(const struct state *s, struct lease_ref lease, int64_t now_ms)
{
	const struct lease *l = find(s, lease);
	if (l == NULL)
		return LEASE_UNCONFIRMED;
	if (l->ttl_ms == 0 || s->keyspaces->is_suspended || !rt_list_empty(&l->renewed))
		return l->ttl_ms;
	return l->is_expiring || l->deadline.key <= now_ms ? 0 : l->deadline.key - 1 - now_ms;
}

int64_t state_longest_lease_ms(const struct state *s, int64_t limit_ms)
{
	const struct keyspaces *all = s->keyspaces;
	int64_t ms = 0;
	for (uint32_t id = 0; all != NULL && id < all->count; id++) {
		uint32_t at = 0;
		for (struct lease *l; (l = rt_set_each(&all->v[id]->leases_by_id, &at)) != NULL;)
			if (l->ttl_ms > ms && l->ttl_ms <= limit_ms)
				ms = l->ttl_ms;
	}
	return ms;
}
