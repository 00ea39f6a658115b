/* A compiled policy: what its parser makes and its verdicts read. */
#ifndef PANDO_STATE_POLICY_INT_H
#define PANDO_STATE_POLICY_INT_H

#include "common/policy/accounts.h"
#include "common/text/ip.h"
#include "common/text/path.h"
#include "schema/disk_gen.h"
#include "schema/runtime/rt_assert.h"
#include "schema/wire_gen.h"

#define TEXT_OF(n) #n
#define NUMBER(n) TEXT_OF(n)

struct policy_address {
	struct ip_range range;
	uint32_t role_number;
};

struct policy {
	enum policy_mode mode;
	uint8_t *text;
	/* The decoded keys of the ranges; NULL for none. */
	uint8_t *keys;
	/* Grants on prefixes, those on ranges, then bindings; each part in policy_order of first keys and targets. */
	struct policy_rule *rules;
	uint32_t grant_count, range_count;
	uint32_t rule_count;
	uint32_t longest_prefix;
	struct policy_address *addresses; /* the bindings of the scheme ip, once more */
	uint32_t address_count;
	struct policy_limits *limited; /* NULL for none */
	uint32_t limited_count;
	bool binds_account, has_named_rights;
};

/* Whether the rule gives one of the subject's roles any of the rights. */
static inline bool policy_gives(
	const struct policy_rule *r, const struct policy_subject *who, uint32_t rights)
{
	return (r->rights & rights) != 0 && policy_has_role(who, r);
}

/* Adds the roles that are bound to an identity. */
void policy_add_roles(const struct policy *p, struct rt_slice scheme, struct rt_slice id,
	struct policy_subject *who);

/* The next three return a grant that gives the subject any of the rights, or NULL. */
/* Looks for a grant on the path or one of its ancestors. */
const struct policy_rule *policy_grant_above(const struct policy *p,
	const struct policy_subject *who, uint32_t rights, struct rt_slice path);
/* If the grants cover all of `keys` without a gap, returns the grant on the last key. */
const struct policy_rule *policy_cover_range(const struct policy *p,
	const struct policy_subject *who, uint32_t rights, struct rt_slice root,
	struct policy_range keys);
/* Looks for range grants with `rights` on all keys of the path, or with rights_within on any key at or below it. */
const struct policy_rule *policy_range_on_path(const struct policy *p,
	const struct policy_subject *who, uint32_t rights, uint32_t rights_within,
	struct rt_slice path);

/* Takes the text up to the separator, and the separator, from *rest. */
struct rt_slice policy_take_until(struct rt_slice *rest, char separator);
/* Whether the text has only ASCII letters, digits and those characters. */
bool policy_is_alphanumeric_or(struct rt_slice text, const char *others);
/* Whether a digest id has the form USER:HASH. */
bool policy_digest_has_hash(struct rt_slice id);

/* Takes the fields of a limit statement. NULL, or what is wrong (static). */
const char *policy_add_limit(
	struct policy *p, struct rt_slice role, struct rt_slice name, struct rt_slice number);
/* Gives the limits their roles' numbers. The rules must be numbered, and in the order of their roles. */
void policy_number_limits(struct policy *p);

#endif
