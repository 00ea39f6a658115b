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
	struct policy_rule *rules; /* grants, then bindings; each part in policy_order of targets */
	uint32_t grant_count;
	uint32_t rule_count;
	uint32_t longest_prefix;
	struct policy_address *addresses; /* the bindings of the scheme ip, once more */
	uint32_t address_count;
	struct policy_limits *limited; /* NULL for none */
	uint32_t limited_count;
	bool binds_account;
};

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
