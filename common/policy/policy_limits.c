/* The statement `limit ROLE WHAT NUMBER` of a policy. */
#include "common/policy/policy_int.h"
#include "schema/runtime/rt_mem.h"

static const char *const limit_names[POLICY_LIMITS] = {
	[POLICY_SESSIONS] = "sessions",
	[POLICY_WATCHES] = "watches",
	[POLICY_REQUESTS] = "requests",
	[POLICY_WRITE_BYTES] = "write-bytes",
};

const char *policy_limit_name(enum policy_limit what) { return limit_names[what]; }

bool policy_parse_limit(struct rt_slice name, enum policy_limit *ret)
{
	for (unsigned what = 0; what < POLICY_LIMITS; what++) {
		if (rt_slice_is(name, limit_names[what])) {
			*ret = (enum policy_limit)what;
			return true;
		}
	}
	return false;
}

const struct policy_limits *policy_limits(const struct policy *p, uint32_t *ret_count)
{
	*ret_count = p != NULL ? p->limited_count : 0;
	return p != NULL ? p->limited : NULL;
}

bool policy_limits_apply(const struct policy_limits *l, const struct policy_subject *who)
{
	return l->role_number != POLICY_NO_ROLE &&
	       (who->roles[l->role_number / 64] >> l->role_number % 64 & 1) != 0;
}

uint32_t policy_level(const struct policy *p)
{
	if (p->has_named_rights)
		return POLICY_ADMINISTRATOR_LEVEL;
	if (p->range_count > 0)
		return POLICY_RANGES_LEVEL;
	if (p->binds_account)
		return ACCOUNTS_LEVEL;
	return p->limited_count > 0 ? POLICY_LIMITS_LEVEL : POLICY_LEVEL;
}

/* 0 if the text is not a valid limit. */
static uint64_t parse_number(struct rt_slice text)
{
	uint64_t number = 0;
	for (uint32_t i = 0; i < text.len; i++) {
		if (text.p[i] < '0' || text.p[i] > '9')
			return 0;
		number = number * 10 + (uint64_t)(text.p[i] - '0');
		if (number > POLICY_LIMIT_MAX)
			return 0;
	}
	return number;
}

/* The role's limits, which are inserted if it has none yet; NULL if there are too many. */
static struct policy_limits *limits_of(struct policy *p, struct rt_slice role)
{
	uint32_t i = 0;
	while (i < p->limited_count && policy_order(p->limited[i].role, role) < 0)
		i++;
	if (i < p->limited_count && rt_slice_eq(p->limited[i].role, role))
		return &p->limited[i];
	if (p->limited_count == POLICY_LIMITED_ROLES_MAX)
		return NULL;
	if (p->limited == NULL)
		p->limited = rt_calloc(POLICY_LIMITED_ROLES_MAX, sizeof *p->limited);
	memmove(p->limited + i + 1, p->limited + i, (p->limited_count++ - i) * sizeof *p->limited);
	p->limited[i] = (struct policy_limits){ .role = role, .role_number = POLICY_NO_ROLE };
	return &p->limited[i];
}

const char *policy_add_limit(
	struct policy *p, struct rt_slice role, struct rt_slice name, struct rt_slice number)
{
	enum policy_limit what;
	uint64_t most = parse_number(number);
	if (!policy_parse_limit(name, &what))
		return "a limit is on sessions, watches, requests or write-bytes";
	if (most == 0)
		return "a limit is a whole number from 1 to " NUMBER(POLICY_LIMIT_MAX);
	struct policy_limits *limits = limits_of(p, role);
	if (limits == NULL)
		return "a policy has at most " NUMBER(
			POLICY_LIMITED_ROLES_MAX) " roles with limits";
	if (limits->most[what] != 0)
		return "the role has this limit already";
	limits->most[what] = most;
	return NULL;
}

void policy_number_limits(struct policy *p)
{
	uint32_t rule = 0;
	for (struct policy_limits *l = p->limited; l != NULL && l < p->limited + p->limited_count;
		l++) {
		while (rule < p->rule_count && policy_order(p->rules[rule].role, l->role) < 0)
			rule++;
		if (rule < p->rule_count && rt_slice_eq(p->rules[rule].role, l->role))
			l->role_number = p->rules[rule].role_number;
	}
}
