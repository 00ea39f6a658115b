/* The text of a policy, one statement a line:
 *
 *     mode off|dry-run|enforce
 *     grant ROLE RIGHTS PREFIX
 *     range ROLE RIGHTS FROM TO ROOT
 *     bind ROLE SCHEME:ID
 *     limit ROLE WHAT NUMBER
 *
 * The last field is the rest of its line, since paths and certificate subjects may contain spaces. */
#include "common/policy/policy_int.h"
#include "schema/runtime/rt_hex.h"
#include "schema/runtime/rt_mem.h"

#include <stdlib.h>

#define HASH_CHARS_MIN 24u /* 128 bits in base64 */

static const char right_letters[POLICY_RIGHTS + 1] = "rwcdamsb";
static const uint32_t right_bits[POLICY_RIGHTS] = { 1, 2, 4, 8, 16, POLICY_MONITOR,
	POLICY_ADMINISTRATOR, POLICY_BACKUP };
static const char *const mode_names[] = { "off", "dry-run", "enforce" };

uint32_t policy_parse_rights(struct rt_slice letters)
{
	uint32_t rights = 0;
	for (uint32_t i = 0; i < letters.len; i++) {
		const char *at = memchr(right_letters, letters.p[i], POLICY_RIGHTS);
		if (at == NULL)
			return 0;
		rights |= right_bits[at - right_letters];
	}
	return rights;
}

void policy_show_rights(uint32_t rights, char ret[POLICY_RIGHTS + 1])
{
	for (uint32_t i = 0; i < POLICY_RIGHTS; i++)
		if ((rights & right_bits[i]) != 0)
			*ret++ = right_letters[i];
	*ret = '\0';
}

const char *policy_right_name(uint32_t rights)
{
	static const char *const names[] = { "read", "write", "create", "delete", "admin",
		"monitor", "lookup", "any write access", "administrator", "backup" };
	ASSERT(rights != 0 && rights < 2 * POLICY_BACKUP);
	return names[__builtin_ctz(rights)];
}

const char *policy_mode_name(enum policy_mode mode) { return mode_names[mode]; }

bool policy_parse_mode(struct rt_slice name, enum policy_mode *ret)
{
	for (unsigned mode = POLICY_OFF; mode <= POLICY_ENFORCE; mode++) {
		if (rt_slice_is(name, mode_names[mode])) {
			*ret = (enum policy_mode)mode;
			return true;
		}
	}
	return false;
}

struct rt_slice policy_take_until(struct rt_slice *rest, char separator)
{
	const uint8_t *end = rest->len > 0 ? memchr(rest->p, separator, rest->len) : NULL;
	struct rt_slice taken = { rest->p, end != NULL ? (uint32_t)(end - rest->p) : rest->len };
	uint32_t used = taken.len + (end != NULL ? 1 : 0);
	if (used > 0)
		*rest = (struct rt_slice){ rest->p + used, rest->len - used };
	return taken;
}

bool policy_is_alphanumeric_or(struct rt_slice text, const char *others)
{
	for (uint32_t i = 0; i < text.len; i++) {
		uint8_t c = text.p[i];
		bool letter = (c | 0x20) >= 'a' && (c | 0x20) <= 'z';
		if (!letter && !(c >= '0' && c <= '9') && memchr(others, c, strlen(others)) == NULL)
			return false;
	}
	return true;
}

static bool has_control(struct rt_slice text)
{
	for (uint32_t i = 0; i < text.len; i++)
		if (text.p[i] < 0x20 || text.p[i] == 0x7f)
			return true;
	return false;
}

/* A trailing space would be invisible in the policy's text. */
static bool ends_in_space(struct rt_slice text)
{
	return text.len > 0 && text.p[text.len - 1] == ' ';
}

const char *policy_check_role(struct rt_slice name)
{
	if (name.len == 0 || name.len > POLICY_NAME_MAX || !policy_is_alphanumeric_or(name, "._-"))
		return "a role's name has 1 to " NUMBER(
			POLICY_NAME_MAX) " letters, digits, dots, underscores or hyphens";
	return NULL;
}

const char *policy_check_prefix(struct rt_slice prefix)
{
	if (prefix.len > POLICY_TARGET_MAX)
		return "a prefix has at most " NUMBER(POLICY_TARGET_MAX) " bytes";
	if (!state_path_valid(prefix))
		return "a prefix is a valid absolute path without a slash at its end, such as /app";
	if (ends_in_space(prefix))
		return "a prefix does not end in a space";
	if (path_is_within(prefix, rt_slice_str(POLICY_PATH)))
		return "only the super user has rights on " POLICY_PATH;
	return NULL;
}

bool policy_split_identity(
	struct rt_slice identity, struct rt_slice *ret_scheme, struct rt_slice *ret_id)
{
	*ret_id = identity;
	*ret_scheme = policy_take_until(ret_id, ':');
	return ret_scheme->len < identity.len;
}

/* Any password is accepted for any user, so only the hash proves who it is. Its form is checked to keep a password
 * that was given in its place out of the policy. */
bool policy_digest_has_hash(struct rt_slice id)
{
	struct rt_slice user = policy_take_until(&id, ':');
	return user.len > 0 && id.len >= HASH_CHARS_MIN && id.len % 4 == 0 &&
	       policy_is_alphanumeric_or(id, "+/=");
}

const char *policy_check_identity(struct rt_slice identity)
{
	struct rt_slice scheme, id;
	struct ip_range range;
	if (identity.len > POLICY_TARGET_MAX)
		return "an identity has at most " NUMBER(POLICY_TARGET_MAX) " bytes";
	if (!policy_split_identity(identity, &scheme, &id) || id.len == 0 || has_control(id))
		return "an identity is SCHEME:ID, without control characters";
	if (ends_in_space(id))
		return "an identity does not end in a space";
	if (rt_slice_is(scheme, "digest"))
		return policy_digest_has_hash(id)
			       ? NULL
			       : "a digest identity is digest:USER:HASH, never the password; "
				 "pando acl id prints USER:HASH";
	if (rt_slice_is(scheme, "ip"))
		return ip_parse(id, &range) ? NULL
					    : "an ip identity is ip:ADDRESS or ip:ADDRESS/BITS";
	if (rt_slice_is(scheme, "world"))
		return rt_slice_is(id, "anyone") ? NULL : "the only world identity is world:anyone";
	if (rt_slice_is(scheme, ACCOUNT_SCHEME))
		return account_id_valid(id)
			       ? NULL
			       : "an account's identity is user:NAME; pando user list prints it";
	if (rt_slice_is(scheme, "x509") || rt_slice_is(scheme, "sasl"))
		return NULL;
	return "the scheme of an identity is user, x509, sasl, digest, ip or world";
}

struct rt_slice policy_digest_user(struct rt_slice id) { return policy_take_until(&id, ':'); }

void policy_show_identity(struct rt_buf *out, struct rt_slice scheme, struct rt_slice id)
{
	bool digest = rt_slice_is(scheme, "digest");
	rt_buf_slice(out, scheme);
	rt_buf_char(out, ':');
	rt_buf_slice(out, digest ? policy_digest_user(id) : id);
	rt_buf_str(out, digest ? ":x" : "");
}

struct parser {
	struct policy *policy;
	struct rt_buf rules; /* of struct policy_rule */
	uint32_t text_bytes, key_bytes;
	bool has_mode;
};

static bool binds_address(const struct policy_rule *r, struct ip_range *ret)
{
	struct rt_slice scheme, id;
	return r->rights == 0 && policy_split_identity(r->target, &scheme, &id) &&
	       rt_slice_is(scheme, "ip") && ip_parse(id, ret);
}

static const char *parse_grant(struct parser *q, struct policy_rule *r)
{
	r->rights = policy_parse_rights(policy_take_until(&r->target, ' '));
	if (r->rights == 0)
		return "rights are letters of rwcdamsb";
	if ((r->rights & POLICY_ROOT_RIGHTS) != 0 && !rt_slice_is(r->target, "/"))
		return "the rights m, s and b can be granted only on /";
	q->policy->has_named_rights |= (r->rights & POLICY_NAMED_RIGHTS) != 0;
	if (++q->policy->grant_count > POLICY_GRANTS_MAX)
		return "a policy has at most " NUMBER(POLICY_GRANTS_MAX) " grants";
	if (r->target.len > q->policy->longest_prefix)
		q->policy->longest_prefix = r->target.len;
	return policy_check_prefix(r->target);
}

/* Reverses policy_show_key. No key is longer than its word, so the text's size is enough for all. */
static bool parse_key(struct parser *q, struct rt_slice word, struct rt_slice *ret)
{
	if (q->policy->keys == NULL)
		q->policy->keys = rt_alloc(q->text_bytes);
	uint8_t *key = q->policy->keys + q->key_bytes;
	uint32_t len = 0;
	for (uint32_t at = 0; at < word.len; at += word.p[at] == '%' ? 3 : 1, len++) {
		key[len] = word.p[at];
		if (word.p[at] == '%' &&
			(word.len - at < 3 || !rt_hex_decode(word.p + at + 1, 1, key + len)))
			return false;
	}
	q->key_bytes += len;
	*ret = rt_slice_of(key, len);
	return true;
}

static const char *parse_range(struct parser *q, struct policy_rule *r)
{
	r->rights = policy_parse_rights(policy_take_until(&r->target, ' '));
	if (r->rights == 0 || (r->rights & POLICY_ROOT_RIGHTS) != 0)
		return "rights on a range are letters of rwcda";
	if (!parse_key(q, policy_take_until(&r->target, ' '), &r->keys.from) ||
		!parse_key(q, policy_take_until(&r->target, ' '), &r->keys.to))
		return "in a key, % is followed by two hexadecimal digits";
	if (r->target.len <= 1)
		return "expected range ROLE RIGHTS FROM TO ROOT, with a keyspace's root such as /etcd";
	if (++q->policy->range_count > POLICY_RANGES_MAX)
		return "a policy has at most " NUMBER(
			POLICY_RANGES_MAX) " ranges; use prefixes that end in a slash";
	return policy_check_range(r->keys) ?: policy_check_prefix(r->target);
}

static const char *parse_binding(struct parser *q, const struct policy_rule *r)
{
	struct policy *p = q->policy;
	struct ip_range range;
	if (p->rule_count - p->grant_count - p->range_count == POLICY_BINDINGS_MAX)
		return "a policy has at most " NUMBER(POLICY_BINDINGS_MAX) " bindings";
	if (binds_address(r, &range) && ++p->address_count > POLICY_ADDRESSES_MAX)
		return "a policy has at most " NUMBER(
			POLICY_ADDRESSES_MAX) " bindings of addresses; use ranges";
	struct rt_slice id = r->target;
	p->binds_account |= rt_slice_is(policy_take_until(&id, ':'), ACCOUNT_SCHEME);
	return policy_check_identity(r->target);
}

static const char *parse_line(struct parser *q, struct rt_slice line)
{
	if (has_control(line))
		return "a line has no control characters, and ends in LF alone";
	if (line.len == 0 || line.p[0] == '#')
		return NULL;
	struct policy_rule r = { .line = line, .target = line };
	struct rt_slice verb = policy_take_until(&r.target, ' ');
	if (rt_slice_is(verb, "mode")) {
		if (q->has_mode)
			return "a policy has only one mode line";
		q->has_mode = policy_parse_mode(r.target, &q->policy->mode);
		return q->has_mode ? NULL : "the mode is off, dry-run or enforce";
	}
	bool grant = rt_slice_is(verb, "grant"), limit = rt_slice_is(verb, "limit");
	bool range = rt_slice_is(verb, "range");
	if (!grant && !range && !limit && !rt_slice_is(verb, "bind"))
		return "a line begins with mode, grant, bind, limit, range or #";
	r.role = policy_take_until(&r.target, ' ');
	const char *wrong = policy_check_role(r.role);
	if (limit) {
		struct rt_slice what = policy_take_until(&r.target, ' ');
		return wrong != NULL ? wrong : policy_add_limit(q->policy, r.role, what, r.target);
	}
	if (wrong == NULL)
		wrong = grant   ? parse_grant(q, &r)
			: range ? parse_range(q, &r)
				: parse_binding(q, &r);
	rt_buf_put(&q->rules, &r, sizeof r);
	q->policy->rule_count++;
	return wrong;
}

int policy_order(struct rt_slice a, struct rt_slice b)
{
	uint32_t n = a.len < b.len ? a.len : b.len;
	int order = n > 0 ? memcmp(a.p, b.p, n) : 0;
	return order != 0 ? order : (a.len > b.len) - (a.len < b.len);
}

static int by_role(const void *a, const void *b)
{
	const struct policy_rule *x = a, *y = b;
	return policy_order(x->role, y->role);
}

static int by_target(const void *a, const void *b)
{
	const struct policy_rule *x = a, *y = b;
	int order = (x->rights == 0) - (y->rights == 0);
	if (order == 0)
		order = policy_order(x->keys.from, y->keys.from);
	if (order == 0)
		order = policy_order(x->target, y->target);
	return order != 0 ? order : policy_order(x->line, y->line);
}

/* Numbers the roles and sorts the rules for lookups. NULL, or what is wrong. */
static const char *build_index(struct policy *p)
{
	if (p->rule_count == 0)
		return NULL;
	qsort(p->rules, p->rule_count, sizeof *p->rules, by_role);
	for (uint32_t i = 1; i < p->rule_count; i++)
		p->rules[i].role_number = p->rules[i - 1].role_number +
					  (by_role(&p->rules[i - 1], &p->rules[i]) != 0 ? 1 : 0);
	if (p->rules[p->rule_count - 1].role_number >= POLICY_ROLES_MAX)
		return "a policy has at most " NUMBER(POLICY_ROLES_MAX) " roles";
	policy_number_limits(p);
	qsort(p->rules, p->rule_count, sizeof *p->rules, by_target);
	p->addresses = rt_calloc(p->address_count + 1, sizeof *p->addresses);
	struct policy_address *next = p->addresses;
	for (uint32_t i = p->grant_count; i < p->rule_count; i++)
		if (binds_address(&p->rules[i], &next->range))
			next++->role_number = p->rules[i].role_number;
	ASSERT(next == p->addresses + p->address_count);
	return NULL;
}

static struct policy_error compile(struct policy *p, struct rt_slice text)
{
	if (text.len > POLICY_BYTES_MAX)
		return (struct policy_error){ 0,
			"a policy has at most " NUMBER(POLICY_BYTES_MAX) " bytes" };
	p->text = rt_alloc(text.len + (size_t)1);
	if (text.len > 0)
		memcpy(p->text, text.p, text.len);
	struct parser q = { .policy = p, .text_bytes = text.len };
	struct policy_error error = { 0 };
	rt_buf_init(&q.rules, SIZE_MAX);
	for (struct rt_slice rest = { p->text, text.len }; rest.len > 0 && error.what == NULL;) {
		error.line++;
		error.what = parse_line(&q, policy_take_until(&rest, '\n'));
	}
	p->rules = (struct policy_rule *)(void *)q.rules.p;
	if (error.what != NULL)
		return error;
	return (struct policy_error){ 0,
		q.has_mode ? build_index(p) : "a policy needs a mode line" };
}

struct policy *policy_parse(struct rt_slice text, struct policy_error *ret_error)
{
	struct policy *p = rt_calloc(1, sizeof *p);
	struct policy_error error = compile(p, text);
	if (error.what == NULL)
		return p;
	if (ret_error != NULL)
		*ret_error = error;
	policy_free(p);
	return NULL;
}

void policy_free(struct policy *p)
{
	if (p == NULL)
		return;
	rt_free(p->text);
	rt_free(p->keys);
	rt_free(p->rules);
	rt_free(p->addresses);
	rt_free(p->limited);
	rt_free(p);
}
