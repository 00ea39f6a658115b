#include "daemon/net/auth/auth_principal.h"

#include <regex.h>

#include "schema/errors_gen.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"

enum { GROUPS = 10 }; /* $0 to $9 */

struct rule {
	unsigned components; /* 0: DEFAULT */
	const char *format;
	const char *replacement;
	bool has_filter, has_pattern, global;
	regex_t filter, pattern;
};

struct principal_rules {
	char *text; /* a copy, cut into the rules' strings */
	size_t count;
	struct rule rules[];
};

static bool skip(char **at, const char *text)
{
	size_t len = strlen(text);
	if (strncmp(*at, text, len) != 0)
		return false;
	*at += len;
	return true;
}

/* The string up to the next `end`, which it overwrites and skips; NULL if there is none. */
static const char *cut(char **at, char end)
{
	char *start = *at, *found = strchr(start, end);
	if (found == NULL)
		return NULL;
	*found = '\0';
	*at = found + 1;
	return start;
}

/* Whether Java and POSIX agree on a regular expression: no classes such as \d, no escapes or nested sets
 * in brackets, no (?...), and no lazy or possessive repetition. */
static bool is_portable(const char *regex)
{
	bool in_brackets = false;
	for (const char *p = regex; *p != '\0'; p++) {
		if (in_brackets) {
			if (*p == '\\' || *p == '[' || strncmp(p, "&&", 2) == 0)
				return false;
			in_brackets = *p != ']';
		} else if (*p == '\\') {
			if (*++p == '\0' || strchr(".[]{}()*+?^$|\\@-", *p) == NULL)
				return false;
		} else if (strchr("(*+?}", *p) != NULL && p[1] != '\0' &&
			   strchr("?+*", p[1]) != NULL) {
			return false;
		} else {
			in_brackets = *p == '[';
		}
	}
	return true;
}

static bool compile(regex_t *ret, const char *regex)
{
	return is_portable(regex) && regcomp(ret, regex, REG_EXTENDED) == 0;
}

/* Whether every $ in a template is followed by one digit, at most `last`. */
static bool references_are_within(const char *template, size_t last)
{
	for (const char *p = strchr(template, '$'); p != NULL; p = strchr(p + 1, '$'))
		if (p[1] < '0' || p[1] > '9' || (size_t)(p[1] - '0') > last)
			return false;
	return true;
}

/* Returns what is wrong with the rule, or NULL. */
static const char *parse_rule(char **at, struct rule *rule)
{
	static const char bad_syntax[] =
		"expected DEFAULT or RULE:[N:FORMAT](REGEX)s/REGEX/REPLACEMENT/, with N 1 or 2";
	static const char bad_regex[] =
		"use a regular expression that is also a POSIX extended one, such as [0-9] for \\d";
	if (skip(at, "DEFAULT"))
		return NULL;
	rule->components = skip(at, "RULE:[1:") ? 1 : skip(at, "RULE:[2:") ? 2 : 0;
	if (rule->components == 0 || (rule->format = cut(at, ']')) == NULL)
		return bad_syntax;
	if (!references_are_within(rule->format, rule->components))
		return "its format refers to a component that the principal does not have";
	if (skip(at, "(")) {
		const char *filter = cut(at, ')');
		if (filter == NULL)
			return bad_syntax;
		rule->has_filter = compile(&rule->filter, filter);
		if (!rule->has_filter)
			return bad_regex;
	}
	if (!skip(at, "s/"))
		return NULL;
	const char *pattern = cut(at, '/');
	if (pattern == NULL || (rule->replacement = cut(at, '/')) == NULL)
		return bad_syntax;
	rule->global = skip(at, "g");
	rule->has_pattern = compile(&rule->pattern, pattern);
	if (!rule->has_pattern)
		return bad_regex;
	if (!references_are_within(rule->replacement, rule->pattern.re_nsub) ||
		strchr(rule->replacement, '\\') != NULL)
		return "its replacement has a backslash, or refers to a group that does not exist";
	return NULL;
}

int principal_rules_parse(const char *text, struct principal_rules **ret, struct rt_err *ret_err)
{
	size_t len = strlen(text), most = len / strlen("DEFAULT") + 1;
	struct principal_rules *all = rt_calloc(1, sizeof *all + most * sizeof all->rules[0]);
	all->text = memcpy(rt_alloc(len + 1), text, len + 1);
	for (char *at = all->text; *(at += strspn(at, " \t")) != '\0';) {
		ASSERT(all->count < most);
		const char *problem = parse_rule(&at, &all->rules[all->count++]);
		if (problem != NULL) {
			rt_err_set(ret_err, PANDO_EINVAL, "security.auth_to_local: rule %zu: %s",
				all->count, problem);
			principal_rules_free(all);
			return PANDO_EINVAL;
		}
	}
	*ret = all;
	return 0;
}

void principal_rules_free(struct principal_rules *rules)
{
	if (rules == NULL)
		return;
	for (size_t i = 0; i < rules->count; i++) {
		if (rules->rules[i].has_filter)
			regfree(&rules->rules[i].filter);
		if (rules->rules[i].has_pattern)
			regfree(&rules->rules[i].pattern);
	}
	rt_free(rules->text);
	rt_free(rules);
}

/* Appends a template that references_are_within has checked. */
static void expand(const char *template, const struct rt_slice *values, struct rt_buf *out)
{
	for (const char *p = template; *p != '\0'; p++) {
		if (*p == '$')
			rt_buf_slice(out, values[*++p - '0']);
		else
			rt_buf_char(out, *p);
	}
}

static void substitute(const struct rule *rule, const char *text, struct rt_buf *out)
{
	regmatch_t match[GROUPS];
	const char *at = text;
	while (regexec(&rule->pattern, at, GROUPS, match, at != text ? REG_NOTBOL : 0) == 0) {
		struct rt_slice groups[GROUPS] = { 0 };
		for (size_t i = 0; i < GROUPS; i++)
			if (match[i].rm_so >= 0)
				groups[i] = rt_slice_of(at + match[i].rm_so,
					(size_t)(match[i].rm_eo - match[i].rm_so));
		rt_buf_put(out, at, (size_t)match[0].rm_so);
		expand(rule->replacement, groups, out);
		at += match[0].rm_eo;
		if (!rule->global || (groups[0].len == 0 && *at == '\0'))
			break;
		if (groups[0].len == 0)
			rt_buf_char(out, *at++);
	}
	rt_buf_str(out, at);
}

static bool matches_whole(const regex_t *regex, const char *text)
{
	regmatch_t match;
	return regexec(regex, text, 1, &match, 0) == 0 && match.rm_so == 0 &&
	       text[match.rm_eo] == '\0';
}

/* In the order of a format's $0, $1 and $2. */
enum { REALM, NAME, HOST, PARTS };

/* Appends the short name if the rule applies. */
static bool apply(const struct rule *rule, const struct rt_slice parts[PARTS],
	const char *default_realm, struct rt_buf *out)
{
	if (rule->components == 0) {
		bool local = rt_slice_is(parts[REALM], default_realm);
		if (local)
			rt_buf_slice(out, parts[NAME]);
		return local;
	}
	if (rule->components != (parts[HOST].p != NULL ? 2 : 1))
		return false;
	AUTO(rt_buf_done) struct rt_buf formatted = { .max = PRINCIPAL_BYTES_MAX + 1 };
	expand(rule->format, parts, &formatted);
	rt_buf_char(&formatted, '\0');
	const char *text = (const char *)formatted.p;
	bool applies = !formatted.overflow &&
		       (!rule->has_filter || matches_whole(&rule->filter, text));
	if (applies && rule->has_pattern)
		substitute(rule, text, out);
	else if (applies)
		rt_buf_str(out, text);
	return applies;
}

/* False for anything but NAME[/HOST]@REALM without escapes. */
static bool split(const char *principal, struct rt_slice parts[PARTS])
{
	const char *at = principal;
	parts[NAME] = rt_slice_of(at, strcspn(at, "/@\\"));
	at += parts[NAME].len;
	parts[HOST] = (struct rt_slice){ 0 };
	if (*at == '/') {
		parts[HOST] = rt_slice_of(at + 1, strcspn(at + 1, "/@\\"));
		at += 1 + parts[HOST].len;
	}
	if (*at != '@' || strpbrk(at + 1, "/@\\") != NULL || at[1] == '\0')
		return false;
	parts[REALM] = rt_slice_str(at + 1);
	return strlen(principal) <= PRINCIPAL_BYTES_MAX;
}

void principal_to_id(
	const struct principal_mapping *mapping, const char *principal, struct rt_buf *out)
{
	struct rt_slice parts[PARTS];
	AUTO(rt_buf_done) struct rt_buf name = { .max = PRINCIPAL_BYTES_MAX };
	if (split(principal, parts))
		for (size_t i = 0; i < mapping->rules->count; i++)
			if (apply(&mapping->rules->rules[i], parts, mapping->default_realm, &name))
				break;
	if (name.len == 0 || name.overflow || memchr(name.p, '/', name.len) != NULL ||
		memchr(name.p, '@', name.len) != NULL) {
		rt_buf_str(out, principal);
	} else {
		rt_buf_put(out, name.p, name.len);
		if (parts[HOST].p != NULL && !mapping->remove_host) {
			rt_buf_char(out, '/');
			rt_buf_slice(out, parts[HOST]);
		}
		if (!mapping->remove_realm) {
			rt_buf_char(out, '@');
			rt_buf_slice(out, parts[REALM]);
		}
	}
}
