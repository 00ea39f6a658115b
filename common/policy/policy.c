/* Lookups. Identities become a set of roles once; a path then costs a binary search for each of its components. */
#include "common/policy/policy_int.h"

#define CONFIG_NODE "/zookeeper/config"

enum policy_mode policy_mode(const struct policy *p) { return p != NULL ? p->mode : POLICY_OFF; }

const struct policy_rule *policy_rules(const struct policy *p, uint32_t *ret_count)
{
	*ret_count = p->rule_count;
	return p->rules;
}

/* The first of the rules [low, high) whose target is not before the key. */
static uint32_t lower_bound(
	const struct policy *p, uint32_t low, uint32_t high, struct rt_slice key)
{
	ASSERT(low <= high && high <= p->rule_count);
	while (low < high) {
		uint32_t middle = low + (high - low) / 2;
		if (policy_order(p->rules[middle].target, key) < 0)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

static void add_role(struct policy_subject *who, uint32_t number)
{
	ASSERT(number < POLICY_ROLES_MAX);
	who->roles[number / 64] |= UINT64_C(1) << number % 64;
}

static void add_roles_of_name(
	const struct policy *p, const struct disk_identity *id, struct policy_subject *who)
{
	uint8_t bytes[POLICY_TARGET_MAX];
	struct rt_writer w = rt_writer_of(bytes, sizeof bytes);
	rt_put_bytes(&w, id->scheme.p, id->scheme.len);
	rt_put_u8(&w, ':');
	rt_put_bytes(&w, id->id.p, id->id.len);
	if (w.full)
		return; /* longer than any binding */
	struct rt_slice key = rt_slice_of(bytes, (size_t)(w.p - bytes));
	for (uint32_t i = lower_bound(p, p->grant_count + p->range_count, p->rule_count, key);
		i < p->rule_count && rt_slice_eq(p->rules[i].target, key); i++)
		add_role(who, p->rules[i].role_number);
}

static void add_roles_of_address(
	const struct policy *p, struct rt_slice text, struct policy_subject *who)
{
	struct ip_range address;
	if (p->address_count == 0 || !ip_parse(text, &address))
		return;
	for (uint32_t i = 0; i < p->address_count; i++)
		if (ip_within(&p->addresses[i].range, &address))
			add_role(who, p->addresses[i].role_number);
}

void policy_add_roles(const struct policy *p, struct rt_slice scheme, struct rt_slice id,
	struct policy_subject *who)
{
	if (rt_slice_is(scheme, "ip"))
		add_roles_of_address(p, id, who);
	else
		add_roles_of_name(p, &(struct disk_identity){ scheme, id }, who);
}

static bool begins_with(struct rt_slice text, struct rt_slice start)
{
	return text.len >= start.len && memcmp(text.p, start.p, start.len) == 0;
}

bool policy_covers(struct rt_slice prefix, struct rt_slice path)
{
	/* A request can name an invalid path, which the root covers too. An empty prefix covers every valid path. */
	return rt_slice_is(prefix, "/") ||
	       path_is_within(path, prefix.len > 0 ? prefix : rt_slice_str("/"));
}

static const struct policy_rule *grant_on(const struct policy *p, const struct policy_subject *who,
	uint32_t rights, struct rt_slice prefix)
{
	for (uint32_t i = lower_bound(p, 0, p->grant_count, prefix);
		i < p->grant_count && rt_slice_eq(p->rules[i].target, prefix); i++)
		if (policy_gives(&p->rules[i], who, rights))
			return &p->rules[i];
	return NULL;
}

const struct policy_rule *policy_grant_above(const struct policy *p,
	const struct policy_subject *who, uint32_t rights, struct rt_slice path)
{
	const struct policy_rule *r = grant_on(p, who, rights, rt_slice_str("/"));
	for (uint32_t end = 2; r == NULL && end <= path.len && end <= p->longest_prefix; end++)
		if (end == path.len || path.p[end] == '/')
			r = grant_on(p, who, rights, rt_slice_of(path.p, end));
	return r;
}

/* Finds a grant on the path or one of its descendants. */
static const struct policy_rule *grant_below(const struct policy *p,
	const struct policy_subject *who, uint32_t rights, struct rt_slice path)
{
	for (uint32_t i = lower_bound(p, 0, p->grant_count, path);
		i < p->grant_count && begins_with(p->rules[i].target, path); i++)
		if (policy_gives(&p->rules[i], who, rights) &&
			policy_covers(path, p->rules[i].target))
			return &p->rules[i];
	return NULL;
}

const struct policy_rule *policy_find_grant(const struct policy *p,
	const struct policy_subject *who, uint32_t rights, struct rt_slice path)
{
	bool lookup = (rights & POLICY_LOOKUP) != 0;
	if (path.len == 0)
		path = rt_slice_str("/");
	if (rt_slice_is(path, POLICY_PATH))
		return NULL;
	uint32_t within = lookup                                ? POLICY_NODE_RIGHTS
			  : (rights & POLICY_WRITE_WITHIN) != 0 ? POLICY_WRITE_RIGHTS
								: 0;
	const struct policy_rule *r = policy_grant_above(p, who, rights | within, path);
	if (r == NULL && within != 0)
		r = grant_below(p, who, within, path);
	if (r == NULL && p->range_count > 0)
		r = policy_range_on_path(p, who, rights, within, path);
	/* Client libraries watch the member list unasked, so it is open to whoever may use any part of the tree. */
	if (r == NULL && (lookup || (rights & WIRE_PERM_READ) != 0) &&
		rt_slice_is(path, CONFIG_NODE))
		r = grant_below(p, who, POLICY_NODE_RIGHTS, rt_slice_str("/"))
			    ?: policy_range_on_path(
				       p, who, 0, POLICY_NODE_RIGHTS, rt_slice_str("/"));
	return r;
}
