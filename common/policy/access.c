#include "common/policy/access.h"

#include "common/policy/policy_int.h"
#include "common/text/key_path.h"
#include "schema/runtime/rt_hash.h"
#include "schema/runtime/rt_mem.h"

#define FIRST_SLOTS 16u
#define QUOTAS_PATH "/zookeeper/quota"

/* ---- Roles ---- */

static bool needs_role(const struct access_caller *who)
{
	return who->policy != NULL && !who->is_super;
}

static struct access access_by(const struct access_caller *who, const struct policy_rule *grant)
{
	enum policy_mode mode = policy_mode(who->policy);
	bool is_granted = grant != NULL || who->is_super;
	return (struct access){ .caller = who,
		.grant = grant,
		.roles = is_granted || mode == POLICY_OFF ? POLICY_ALLOWED
			 : mode == POLICY_ENFORCE         ? POLICY_REFUSED
							  : POLICY_WOULD_REFUSE,
		.matches_any_role = is_granted &&
				    (mode == POLICY_ENFORCE || !who->any_role_needs_enforce) };
}

struct access access_begin(const struct access_caller *who, uint32_t rights, struct rt_slice path)
{
	if (!needs_role(who))
		return access_by(who, NULL);
	if (rt_slice_is(path, POLICY_PATH))
		return (struct access){ .caller = who, .roles = POLICY_REFUSED };
	return access_by(who, policy_find_grant(who->policy, &who->roles, rights, path));
}

struct access access_begin_read(
	const struct access_caller *who, bool has_accounts, uint32_t rights, struct rt_slice path)
{
	/* The node's ACL is not enough protection, because skipACL bypasses it. */
	if (has_accounts && !who->is_super && rt_slice_is(path, ACCOUNTS_PATH))
		return (struct access){ .caller = who, .roles = POLICY_REFUSED };
	/* Without the list of keyspaces, a team could not tell its keys and their locks from ordinary nodes. */
	if (who->has_account && (rights == WIRE_PERM_READ || rights == POLICY_LOOKUP) &&
		path_is_within(path, rt_slice_str(KEYSPACES_PATH)))
		return access_begin(who, POLICY_LOOKUP, rt_slice_str("/"));
	struct access request = access_begin(who, rights, path);
	/* Whoever may read a subtree may read its quota. */
	const uint32_t len = sizeof QUOTAS_PATH - 1;
	if (request.roles != POLICY_ALLOWED &&
		(rights == WIRE_PERM_READ || rights == POLICY_LOOKUP) && path.len > len &&
		path_is_within(path, rt_slice_str(QUOTAS_PATH)))
		return access_begin(who, rights, rt_slice_of(path.p + len, path.len - len));
	return request;
}

struct access access_begin_range(const struct access_caller *who, uint32_t rights,
	struct rt_slice directory, struct rt_slice root, struct policy_range keys)
{
	struct access whole = access_begin(who, rights, directory);
	if (whole.grant != NULL || !needs_role(who))
		return whole;
	return access_by(who, policy_cover_range(who->policy, &who->roles, rights, root, keys));
}

static bool names_include(struct rt_slice names, struct rt_slice role)
{
	for (uint32_t at = 0, end = 0; end < names.len; end++) {
		if (names.p[end] != ' ')
			continue;
		if (rt_slice_eq(rt_slice_of(names.p + at, end - at), role))
			return true;
		at = end + 1;
	}
	return false;
}

void access_put_roles_within(
	const struct access_caller *who, uint32_t rights, struct rt_slice root, struct rt_buf *out)
{
	uint32_t count;
	const struct policy_rule *rules = policy_rules(who->policy, &count);
	struct policy_subject left = who->roles;
	for (const struct policy_rule *r = rules; count-- > 0 && r->rights != 0; r++) {
		if ((r->rights & rights) == 0 || !policy_has_role(&left, r) ||
			!(policy_covers(root, r->target) || policy_covers(r->target, root)))
			continue;
		left.roles[r->role_number / 64] &= ~(UINT64_C(1) << r->role_number % 64);
		rt_buf_slice(out, r->role);
		rt_buf_char(out, ' ');
	}
}

bool access_shares_role(
	const struct access_caller *who, struct rt_slice root, struct rt_slice names)
{
	if (access_begin(who, POLICY_WRITE_RIGHTS, root).roles != POLICY_REFUSED)
		return true;
	uint32_t count;
	const struct policy_rule *rules = policy_rules(who->policy, &count);
	for (const struct policy_rule *r = rules; count-- > 0 && r->rights != 0; r++)
		if (policy_has_role(&who->roles, r) && names_include(names, r->role))
			return true;
	return false;
}

enum policy_verdict access_to_monitor(const struct policy *p, struct rt_vec identities)
{
	struct access_caller who = caller_under(p, identities);
	return access_begin(&who, POLICY_MONITOR, rt_slice_str("/")).roles;
}

bool access_reaches(const struct policy *p, struct rt_vec identities, struct rt_slice path)
{
	struct access_caller who = caller_under(p, identities);
	return who.is_super || access_begin(&who, POLICY_LOOKUP, path).grant != NULL;
}

bool access_may_decrypt(const struct policy *p, struct rt_vec identities, struct rt_slice path)
{
	struct access_caller who = caller_under(p, identities);
	if (p == NULL || who.is_super)
		return who.is_super;
	who.roles = caller_named_roles(&who);
	for (uint32_t i = 0; i < p->grant_count; i++) {
		const struct policy_rule *grant = &p->rules[i];
		struct rt_slice name = grant->role;
		if (policy_gives(grant, &who.roles, WIRE_PERM_READ) &&
			policy_covers(grant->target, path) &&
			rt_slice_is(policy_take_until(&name, '.'), "decrypt"))
			return true;
	}
	return false;
}

/* ---- ACLs ---- */

/* Whether an entry lets an address in: the only identity that is not compared as text. */
static bool admits_address(struct rt_slice entries, uint32_t perms, struct rt_slice address)
{
	struct ip_range range, at;
	struct wire_acl a;
	bool is_address = ip_parse(address, &at);
	struct rt_reader r = rt_reader_of(entries.p, entries.len);
	while (rt_left(&r) > 0 && wire_acl_decode(&r, &a) == 0) {
		if (((uint32_t)a.perms & perms) == 0 || !rt_slice_is(a.id.scheme, "ip"))
			continue;
		if (is_address && ip_parse(a.id.id, &range) ? ip_within(&range, &at)
							    : rt_slice_eq(a.id.id, address))
			return true;
	}
	return false;
}

/* The hash depends on the scheme. Otherwise an ACL could force collisions by naming each id under another scheme. */
static uint64_t id_hash(struct rt_slice scheme, struct rt_slice id, uint64_t hash_seed)
{
	return rt_hash(id.p, id.len, hash_seed + (scheme.len > 0 ? scheme.p[0] : 0u));
}

static bool has_identity(const struct access_caller *who, const struct wire_id *id)
{
	struct rt_reader r = rt_reader_of_vec(who->identities);
	for (struct caller_identity one; caller_next_identity(who, &r, &one);)
		if (rt_slice_eq(one.scheme, id->scheme) && rt_slice_eq(one.id, id->id))
			return true;
	return false;
}

bool access_owns(const struct access_caller *who, struct rt_slice owner)
{
	struct rt_reader r = rt_reader_of(owner.p, owner.len);
	for (struct wire_acl a; rt_left(&r) > 0;)
		if (wire_acl_decode(&r, &a) != 0 || !has_identity(who, &a.id))
			return false;
	return owner.len > 0;
}

/* Both lists may have hundreds of elements, and one request may ask tens of thousands of times. So each is walked once:
 * an entry is compared with the identities only if one of them has the same hash. */
static bool admits(const struct access *request, uint32_t perms, struct rt_slice entries)
{
	enum { HASHES = 8192 };
	const struct access_caller *who = request->caller;
	if (caller_passes_any_acl(who))
		return true;
	uint64_t hashes[HASHES / 64] = { 0 };
	/* In ZooKeeper, the SASL user named super matches every sasl entry. */
	bool any_sasl = false;
	struct rt_reader ids = rt_reader_of_vec(who->identities);
	for (struct caller_identity one; caller_next_identity(who, &ids, &one);) {
		if (rt_slice_is(one.scheme, "ip")) {
			if (admits_address(entries, perms, one.id))
				return true;
			continue;
		}
		any_sasl |= rt_slice_is(one.scheme, "sasl") && rt_slice_is(one.id, "super");
		uint64_t h = id_hash(one.scheme, one.id, who->hash_seed) % HASHES;
		hashes[h / 64] |= UINT64_C(1) << h % 64;
	}
	struct rt_reader r = rt_reader_of(entries.p, entries.len);
	for (struct wire_acl a; rt_left(&r) > 0 && wire_acl_decode(&r, &a) == 0;) {
		if (((uint32_t)a.perms & perms) == 0 || rt_slice_is(a.id.scheme, "ip"))
			continue;
		if ((rt_slice_is(a.id.scheme, "world") && rt_slice_is(a.id.id, "anyone")) ||
			(request->matches_any_role &&
				rt_slice_is(a.id.scheme, POLICY_ROLE_SCHEME)) ||
			(any_sasl && rt_slice_is(a.id.scheme, "sasl")))
			return true;
		uint64_t h = id_hash(a.id.scheme, a.id.id, who->hash_seed) % HASHES;
		if ((hashes[h / 64] >> h % 64 & 1) != 0 && has_identity(who, &a.id))
			return true;
	}
	return false;
}

/* A memo never evicts a verdict. If it did, a client could defeat it by choosing ACLs that collide. */
struct acl_verdict {
	const uint8_t *entries; /* NULL in a free slot */
	uint64_t who;
	uint32_t identity_bytes; /* a connection only ever adds identities */
	uint8_t perms;
	bool matches_any_role, is_super; /* which change with the policy */
	bool granted;
};

/* The slot that has the key, or the free slot for it. */
static struct acl_verdict *slot_of(const struct acl_memo *m, const struct acl_verdict *key)
{
	ASSERT(m->count < m->size); /* or the search would not end */
	uint64_t hash = rt_hash_u64((uintptr_t)key->entries + key->perms, key->who);
	for (uint32_t i = (uint32_t)hash;; i++) {
		struct acl_verdict *v = &m->slots[i & (m->size - 1)];
		if (v->entries == NULL || (v->entries == key->entries && v->who == key->who &&
						  v->perms == key->perms &&
						  v->matches_any_role == key->matches_any_role &&
						  v->is_super == key->is_super &&
						  v->identity_bytes == key->identity_bytes))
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

static bool admits_remembered(const struct access *request, uint32_t perms, struct rt_slice entries)
{
	ASSERT(perms <= UINT8_MAX);
	struct acl_memo *m = request->memo;
	struct acl_verdict key = { .entries = entries.p,
		.who = request->caller->number,
		.identity_bytes = request->caller->identities.bytes,
		.perms = (uint8_t)perms,
		.matches_any_role = request->matches_any_role,
		.is_super = request->caller->is_super };
	if (m->count >= m->size / 2)
		grow(m);
	struct acl_verdict *v = slot_of(m, &key);
	if (v->entries == NULL) {
		key.granted = admits(request, perms, entries);
		*v = key;
		m->count++;
		m->checked_bytes += (uint64_t)entries.len + key.identity_bytes;
	}
	return v->granted;
}

void acl_memo_clear(struct acl_memo *m)
{
	rt_free(m->slots);
	*m = (struct acl_memo){ 0 };
}

struct access_acl access_readers(struct rt_slice readers)
{
	return (struct access_acl){ readers, readers.p == NULL ? WIRE_PERM_READ : 0 };
}

/* ---- Both ---- */

bool access_decide(const struct access *request, uint32_t perms, struct access_acl acl)
{
	if (request->roles == POLICY_REFUSED)
		return false;
	if ((acl.world_perms & perms) != 0)
		return true;
	if (acl.entries.p == NULL)
		return caller_passes_any_acl(request->caller);
	if (request->memo != NULL)
		return admits_remembered(request, perms, acl.entries);
	if (request->work_bytes != NULL)
		*request->work_bytes +=
			(uint64_t)acl.entries.len + request->caller->identities.bytes;
	return admits(request, perms, acl.entries);
}
