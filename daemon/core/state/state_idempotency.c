/* Which idempotency keys are forgotten when their table is full. A retry whose key is gone is applied
 * again, so one caller must not be able to push another's keys out. Keys are counted by the address
 * that they came from, because a digest login can be made up at will.
 *
 * K1  no key is forgotten within DISK_KEYED_MIN_MS; the write that would need its space is refused
 * K2  a key is forgotten early only for its own share, or for one that holds no more than its own
 * K3  no share can fill the table, so one that floods it with young keys leaves space for the others
 * K4  every key is in one share, whose cost is the sum of its keys'
 *
 * Keys from before DISK_KEY_SHARES_LEVEL are in share 0. */
#include "daemon/core/state/state_int.h"
#include "schema/runtime/rt_hash.h"

/* The most that a key's result holds besides the answer, including the API's fingerprints. */
#define FRAMING_BYTES 128u

static uint64_t cost_of(const struct ledger *l) { return l->bytes + DISK_KEYED_KEY_BYTES; }

uint32_t keys_share_of(const struct op_context *c)
{
	struct rt_slice address = c->caller->address;
	return address.p != NULL
		       ? (uint32_t)(rt_hash(address.p, address.len, 0) % DISK_KEYED_SHARES)
		       : 0;
}

bool keys_enter(struct state *s, struct ledger *l, struct rt_slice kept)
{
	struct rt_reader r = rt_reader_of(kept.p, kept.len);
	struct disk_keyed_answer answer;
	struct disk_keyed_owner owner = { 0 };
	if (disk_keyed_answer_decode(&r, &answer) == 0 && rt_left(&r) > 0 &&
		(disk_keyed_owner_decode(&r, &owner) != 0 || owner.share >= DISK_KEYED_SHARES))
		return false;
	l->share = owner.share;
	rt_list_append(&s->key_shares[l->share].keys, &l->in_share);
	s->key_shares[l->share].cost += cost_of(l);
	s->key_cost += cost_of(l);
	return true;
}

void keys_leave(struct state *s, struct ledger *l)
{
	ASSERT(s->key_shares[l->share].cost >= cost_of(l)); /* K4 */
	ASSERT(s->key_cost >= s->key_shares[l->share].cost);
	rt_list_remove(&l->in_share);
	s->key_shares[l->share].cost -= cost_of(l);
	s->key_cost -= cost_of(l);
}

/* The share's oldest key if K1 allows forgetting it; else NULL. */
static struct ledger *forgettable(const struct op_context *c, const struct key_share *share)
{
	if (rt_list_empty(&share->keys))
		return NULL;
	struct ledger *l = rt_list_entry(share->keys.next, struct ledger, in_share);
	int64_t safe_until_ms = l->keep_until_ms - DISK_KEYED_RESULTS_MS + DISK_KEYED_MIN_MS;
	return elapsed_deadline(c->s, l->ended_zxid, safe_until_ms) < c->elapsed_ms ? l : NULL;
}

/* A key of the largest share that has one to spare, by K2; or NULL. */
static struct ledger *victim_for(const struct op_context *c, const struct key_share *own)
{
	struct ledger *victim = forgettable(c, own);
	uint64_t least_cost = own->cost + (victim != NULL);
	for (size_t i = 0; i < DISK_KEYED_SHARES; i++) {
		const struct key_share *share = &c->s->key_shares[i];
		struct ledger *l = share->cost >= least_cost ? forgettable(c, share) : NULL;
		if (l != NULL) {
			victim = l;
			least_cost = share->cost + 1;
		}
	}
	return victim;
}

bool keys_make_room(const struct op_context *c, uint32_t share, size_t bytes)
{
	ASSERT(share < DISK_KEYED_SHARES);
	const struct key_share *own = &c->s->key_shares[share];
	uint64_t cost = bytes + FRAMING_BYTES + DISK_KEYED_KEY_BYTES;
	if (bytes > DISK_KEYED_SHORT_BYTES && own->cost + cost > DISK_KEYED_LONG_BYTES)
		return false;
	for (unsigned i = 0; i < DISK_KEYED_EVICTIONS; i++) {
		struct ledger *victim;
		if (own->cost + cost > DISK_KEYED_SHARE_BYTES) /* K3 */
			victim = forgettable(c, own);
		else if (c->s->key_cost + cost > DISK_KEYED_RESULTS_BYTES)
			victim = victim_for(c, own);
		else
			return true;
		if (victim == NULL)
			return false;
		ASSERT(c->s->key_shares[victim->share].cost >= own->cost); /* K2 */
		ended_forget(c, victim);
	}
	return false;
}

void keys_check(const struct state *s)
{
	uint64_t keys = 0, total = 0;
	for (uint32_t i = 0; i < DISK_KEYED_SHARES; i++) {
		uint64_t cost = 0;
		rt_list_each (&s->key_shares[i].keys, link, next) {
			cost += cost_of(rt_list_entry(link, struct ledger, in_share));
			keys++;
		}
		ASSERT(cost == s->key_shares[i].cost); /* K4 */
		total += cost;
	}
	ASSERT(keys == s->counts.keys && total == s->key_cost);
}
