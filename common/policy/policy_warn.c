#include "common/policy/policy_warn.h"

#include <stdlib.h>

#include "common/policy/policy_int.h"
#include "common/text/utf8.h"
#include "schema/runtime/rt_mem.h"

#define SEE_WHOAMI "; write it as pando whoami prints it"
#define DIGITS "0123456789"

static bool is_one_of(uint8_t c, const char *set) { return memchr(set, c, strlen(set)) != NULL; }

static bool has_only(struct rt_slice text, const char *set)
{
	for (uint32_t i = 0; i < text.len; i++)
		if (!is_one_of(text.p[i], set))
			return false;
	return text.len > 0;
}

static bool contains(struct rt_slice text, const char *part)
{
	return text.len > 0 && memmem(text.p, text.len, part, strlen(part)) != NULL;
}

/* Whether the text is one of the words, which blanks separate. */
static bool is_listed(struct rt_slice text, const char *words)
{
	for (const char *word = words; *word != '\0';) {
		size_t len = strcspn(word, " ");
		if (rt_slice_eq(text, rt_slice_of(word, len)))
			return true;
		word += len + (word[len] == ' ');
	}
	return false;
}

/* ---- Subjects: the spelling of RFC 2253 that tls_format_name and Java produce ---- */

static const char *keyword_value_warning(struct rt_slice value)
{
	if (value.len > 0 && value.p[0] == '#' &&
		has_only(rt_slice_of(value.p + 1, value.len - 1), DIGITS "abcdef"))
		return NULL; /* a value that is not text */
	if (rt_slice_is(value, "*"))
		return "a subject has no wildcards; name each one in full";
	for (uint32_t i = 0; i < value.len; i++) {
		uint8_t c = value.p[i];
		if (c == '\\') {
			bool nul = i + 2 < value.len && value.p[i + 1] == '0' &&
				   value.p[i + 2] == '0';
			if (!nul &&
				(i + 1 == value.len || !is_one_of(value.p[i + 1], ",=+<>#;\"\\ ")))
				return "a subject escapes only punctuation, and has other characters in "
				       "UTF-8" SEE_WHOAMI;
			i += nul ? 2 : 1;
		} else if (c == ' ' && (i == 0 || i + 1 == value.len)) {
			return "a subject has no blanks around its commas and equals signs" SEE_WHOAMI;
		} else if (is_one_of(c, "=<>#;\"")) {
			return "a subject has commas between its parts, no quotes, and a backslash before "
			       "any of =<>#;\" in a value" SEE_WHOAMI;
		}
	}
	return NULL;
}

static const char *attribute_warning(struct rt_slice text)
{
	const uint8_t *equals = text.len > 0 ? memchr(text.p, '=', text.len) : NULL;
	if (equals == NULL || equals == text.p)
		return "each part of a subject is NAME=VALUE, as in CN=app,O=Example" SEE_WHOAMI;
	struct rt_slice name = rt_slice_of(text.p, (size_t)(equals - text.p));
	struct rt_slice value = rt_slice_of(equals + 1, text.len - name.len - 1);
	if (name.p[0] == ' ' || name.p[name.len - 1] == ' ')
		return "a subject has no blanks around its commas and equals signs" SEE_WHOAMI;
	if (is_listed(name, "CN L ST O OU C STREET DC UID"))
		return keyword_value_warning(value);
	bool has_keyword = is_listed(name,
		"2.5.4.3 2.5.4.6 2.5.4.7 2.5.4.8 2.5.4.9 2.5.4.10 2.5.4.11 "
		"0.9.2342.19200300.100.1.1 0.9.2342.19200300.100.1.25");
	if (!has_keyword && has_only(name, DIGITS ".") && value.len > 1 && value.p[0] == '#' &&
		has_only(rt_slice_of(value.p + 1, value.len - 1), DIGITS "abcdef"))
		return NULL;
	return "a subject names only CN, L, ST, O, OU, C, STREET, DC and UID, in capitals, and has "
	       "other attributes as OID=#HEX" SEE_WHOAMI;
}

const char *policy_subject_warning(struct rt_slice subject)
{
	const char *what = NULL;
	for (uint32_t begin = 0, end; what == NULL && begin <= subject.len; begin = end + 1) {
		for (end = begin; end < subject.len && !is_one_of(subject.p[end], ",+"); end++)
			end += subject.p[end] == '\\' && end + 1 < subject.len;
		what = attribute_warning(rt_slice_of(subject.p + begin, end - begin));
	}
	return what;
}

/* ---- Single lines ---- */

static const char *address_warning(struct rt_slice id)
{
	struct ip_range range;
	bool parsed = ip_parse(id, &range);
	ASSERT(parsed); /* the parser has checked it */
	for (uint32_t bit = range.bits; bit < 128; bit++)
		if ((range.bytes[bit / 8] >> (7 - bit % 8) & 1) != 0)
			return "the address has bits beyond the length after its slash, so the binding is "
			       "for the whole network; name the network, or leave the length out";
	if (rt_slice_is(id, "0.0.0.0") || rt_slice_is(id, "::"))
		return "no client has this address; bind world:anyone for all clients";
	return NULL;
}

/* Whether the base64 has the size of one of the digests that a server can be set to. */
static bool is_hash(struct rt_slice base64)
{
	uint32_t digits = 0;
	while (digits < base64.len && base64.p[digits] != '=')
		digits++;
	uint32_t bytes = digits * 3 / 4;
	return base64.len - digits <= 2 &&
	       (bytes == 20 || bytes == 28 || bytes == 32 || bytes == 48 || bytes == 64);
}

static const char *binding_warning(struct rt_slice scheme, struct rt_slice id)
{
	if (rt_slice_is(scheme, "x509"))
		return policy_subject_warning(id);
	if (rt_slice_is(scheme, "ip"))
		return address_warning(id);
	if (is_one_of(id.p[0], " \"'"))
		return "the blank or quote after the colon is part of the name; remove it";
	if (rt_slice_is(scheme, "sasl") && contains(id, "*"))
		return "a name has no wildcards; bind each one in full";
	if (rt_slice_is(scheme, "sasl") && (contains(id, ",") || contains(id, "sasl:")))
		return "the rest of the line is one name; give each its own line, without a scheme in it";
	uint32_t hash_at = policy_digest_user(id).len + 1;
	if (rt_slice_is(scheme, "digest") &&
		!is_hash(rt_slice_of(id.p + hash_at, id.len - hash_at)))
		return "no password has a hash of this length; pando acl id prints USER:HASH";
	return NULL;
}

/* Whether the role has more rights on an ancestor, so that the grant reads like a restriction. */
static bool is_narrowing(const struct policy *p, const struct policy_rule *grant)
{
	struct policy_subject role = { 0 };
	uint32_t above = 0;
	int64_t slash = path_last_slash(grant->target);
	if (grant->target.len == 1)
		return false;
	role.roles[grant->role_number / 64] = UINT64_C(1) << grant->role_number % 64;
	struct rt_slice parent = rt_slice_of(grant->target.p, slash > 0 ? (size_t)slash : 1);
	for (uint32_t right = 1; right <= POLICY_NODE_RIGHTS; right *= 2)
		above |= policy_find_grant(p, &role, right, parent) != NULL ? right : 0;
	return (grant->rights & ~above) == 0 && grant->rights != above;
}

static const char *grant_warning(const struct policy *p, const struct policy_rule *grant)
{
	if (contains(grant->target, "*"))
		return "a prefix has no wildcards, and covers all that is below it; remove the *";
	if (contains(grant->target, " /") || contains(grant->target, ",/"))
		return "the rest of the line is one prefix; give each its own line";
	if (is_narrowing(p, grant))
		return "this grant restricts nothing, since the role has more on an ancestor and grants "
		       "only add up; narrow that one";
	return NULL;
}

static const char *line_warning(const struct policy *p, const struct policy_rule *rule)
{
	struct rt_slice scheme, id;
	if (contains(rule->target, " #"))
		return "the text after # is no comment, but part of the last field; give a comment its "
		       "own line";
	if (contains(rule->target, "\xc2\xa0") || contains(rule->target, "\xe2\x80\x8b") ||
		contains(rule->target, UTF8_BOM))
		return "the line has a no-break or zero-width space; retype it";
	if (rule->rights != 0)
		return grant_warning(p, rule);
	return policy_split_identity(rule->target, &scheme, &id) ? binding_warning(scheme, id)
								 : NULL;
}

/* ---- Roles ---- */

enum { HAS_EFFECT = 1 /* a grant or a limit */, HAS_BINDING = 2 };

static const char *role_warning(uint8_t facts)
{
	if ((facts & HAS_EFFECT) == 0)
		return "the role has no grant or limit; check its name, or add one";
	if ((facts & HAS_BINDING) == 0)
		return "the role is bound to nobody; check its name, or add a binding";
	return NULL;
}

/* A stand-in for the role's first limit, which is not among the rules. */
static struct policy_rule rule_of_limits(const struct policy_limits *limits)
{
	size_t verb = strlen("limit ");
	return (struct policy_rule){ .role = limits->role,
		.line = rt_slice_of(limits->role.p - verb, verb + limits->role.len),
		.role_number = limits->role_number };
}

static int by_line(const void *a, const void *b)
{
	const struct policy_warning *x = a, *y = b;
	return (x->rule->line.p > y->rule->line.p) - (x->rule->line.p < y->rule->line.p);
}

void policy_each_warning(const struct policy *p, policy_warning_fn *each, void *arg)
{
	uint8_t facts[POLICY_ROLES_MAX] = { 0 };
	uint32_t count = 0, line = 1, limited;
	const struct policy_limits *limits = policy_limits(p, &limited);
	struct policy_rule *of_limits = rt_calloc(limited + 1, sizeof *of_limits);
	struct policy_warning *found = rt_calloc(p->rule_count + limited + 1, sizeof *found);
	for (uint32_t i = 0; i < p->rule_count; i++)
		facts[p->rules[i].role_number] |= p->rules[i].rights != 0 ? HAS_EFFECT
									  : HAS_BINDING;
	for (uint32_t i = 0; i < limited; i++) {
		uint32_t role = limits[i].role_number;
		if (role != POLICY_NO_ROLE)
			facts[role] |= HAS_EFFECT;
		of_limits[i] = rule_of_limits(&limits[i]);
		found[count] = (struct policy_warning){ .rule = &of_limits[i],
			.what = role_warning(role != POLICY_NO_ROLE ? facts[role] : HAS_EFFECT),
			.unfinished = true };
		count += found[count].what != NULL;
	}
	for (uint32_t i = 0; i < p->rule_count; i++) {
		const struct policy_rule *rule = &p->rules[i];
		const char *what = line_warning(p, rule);
		found[count] = (struct policy_warning){ .rule = rule,
			.what = what != NULL ? what : role_warning(facts[rule->role_number]),
			.unfinished = what == NULL };
		count += found[count].what != NULL;
	}
	qsort(found, count, sizeof *found, by_line);
	const uint8_t *at = p->text;
	for (uint32_t i = 0; i < count; i++) {
		for (; at < found[i].rule->line.p; at++)
			line += *at == '\n';
		found[i].line = line;
		each(arg, &found[i]);
	}
	rt_free(found);
	rt_free(of_limits);
}
