/* Verdicts on ACLs, so that repeating a check costs nothing. It is an exact table and no cache:
 * what a cache with collisions saves would depend on how a client numbers its ACLs. */
#include "daemon/core/state/state_int.h"
#include "schema/runtime/rt_hash.h"
#include "schema/runtime/rt_mem.h"

#define FIRST_SLOTS 16u

struct acl_verdict {
	const uint8_t *entries; /* NULL in a free slot */
	uint64_t who;
	uint32_t identity_bytes; /* a connection only ever adds identities */
	uint8_t perms;
	bool granted;
};

/* Where the key is, or belongs. */
static struct acl_verdict *slot_of(const struct acl_memo *m, const struct acl_verdict *key)
{
	ASSERT(m->count < m->size); /* or the search would not end */
	uint64_t hash = rt_hash_u64((uintptr_t)key->entries + key->perms, key->who);
	for (uint32_t i = (uint32_t)hash;; i++) {
		struct acl_verdict *v = &m->slots[i & (m->size - 1)];
		if (v->entries == NULL ||
			(v->entries == key->entries && v->who == key->who &&
				v->perms == key->perms && v->identity_bytes == key->identity_bytes))
			return v;
	}
}

static void grow(struct acl_memo *m)
{
	struct acl_verdict *old = m->slots;
	uint32_t old_size = m->size;
	m->size = old_size > 0 ? old_size * 2 : FIRST_SLOTS;
	m->slots = rt_calloc(m->size, sizeof *m->slots);
	for (uint32_t i = 0; i < old_size; i++)
		if (old[i].entries != NULL)
			*slot_of(m, &old[i]) = old[i];
	rt_free(old);
}

bool acl_memo_permits(struct acl_memo *m, uint64_t who, struct rt_slice entries, uint32_t perms,
	struct rt_vec identities, uint64_t hash_seed)
{
	ASSERT(entries.p != NULL && perms <= UINT8_MAX);
	struct acl_verdict key = { entries.p, who, identities.bytes, (uint8_t)perms, false };
	if (m->count >= m->size / 2)
		grow(m);
	struct acl_verdict *v = slot_of(m, &key);
	if (v->entries == NULL) {
		key.granted = state_list_permits(entries, perms, identities, hash_seed);
		*v = key;
		m->count++;
		m->checked_bytes += (uint64_t)entries.len + identities.bytes;
	}
	return v->granted;
}

void acl_memo_clear(struct acl_memo *m)
{
	rt_free(m->slots);
	*m = (struct acl_memo){ 0 };
}
