#include "common/settings/spring_search.h"

#include <string.h>

#include "common/settings/spring_root.h"

enum { APPLICATION, PROFILE, LABEL, PLACEHOLDERS };
static const char *const placeholders[] = { "{application}", "{profile}", "{label}" };

struct match {
	const char *values[PLACEHOLDERS];
	size_t *steps;
};

static bool take_step(const struct match *m) { return *m->steps > 0 && --*m->steps > 0; }
static bool is_end(char c) { return c == '\0' || c == ','; }
static bool ends_name(char c) { return is_end(c) || c == '/'; }

static bool skip(const char **inout_text, const char *prefix)
{
	bool is_there = strncmp(*inout_text, prefix, strlen(prefix)) == 0;
	*inout_text += is_there ? strlen(prefix) : 0;
	return is_there;
}

static bool match_path(const struct match *m, const char *pattern, const char *path);
static bool match_rest(const struct match *m, const char *pattern, const char *path);

/* In these two, `rest` follows the wildcard or placeholder in the pattern. */
static bool match_wildcard(const struct match *m, const char *rest, const char *path)
{
	for (; !match_rest(m, rest, path); path++)
		if (ends_name(*path) || !take_step(m))
			return false;
	return true;
}

static bool match_value(
	const struct match *m, const char *value, const char *rest, const char *path)
{
	if (value == NULL)
		return !ends_name(*path) && match_wildcard(m, rest, path);
	for (; *value != '\0'; path++)
		if (is_end(*path) || !take_step(m) ||
			*path != (skip(&value, SPRING_SLASH) ? '/' : *value++))
			return false;
	return match_rest(m, rest, path);
}

/* Matches from a position inside a directory's name. */
static bool match_rest(const struct match *m, const char *pattern, const char *path)
{
	for (; !ends_name(*pattern) && take_step(m); pattern++, path++) {
		if (*pattern == '*')
			return match_wildcard(m, pattern + 1, path);
		for (size_t i = 0; *pattern == '{' && i < PLACEHOLDERS; i++)
			if (skip(&pattern, placeholders[i]))
				return match_value(m, m->values[i], pattern, path);
		if (ends_name(*path) || (*pattern != '?' && *pattern != *path))
			return false;
		/* The rest of a character in UTF-8. */
		while (*pattern == '?' && ((uint8_t)path[1] & 0xc0) == 0x80 && take_step(m))
			path++;
	}
	return take_step(m) && ends_name(*path) &&
	       match_path(m, pattern + (*pattern == '/'), path + (*path == '/'));
}

/* Matches from the beginning of a directory's name. */
static bool match_path(const struct match *m, const char *pattern, const char *path)
{
	if (is_end(*pattern))
		return is_end(*path);
	if (pattern[0] != '*' || pattern[1] != '*' || !ends_name(pattern[2]))
		return !is_end(*path) && match_rest(m, pattern, path);
	const char *rest = pattern + 2 + (pattern[2] == '/');
	for (const char *at = path; take_step(m); at++) {
		if ((at == path || at[-1] == '/' || is_end(*at)) && match_path(m, rest, at))
			return true;
		if (is_end(*at))
			break;
	}
	return false;
}

static const char *name_at(const struct name_list *list, size_t i)
{
	return list->count > 0 ? list->v[i] : NULL;
}

size_t spring_search_rank(struct spring_search *search, const char *folder)
{
	size_t applications = search->applications.count ?: 1,
	       profiles = search->profiles.count ?: 1;
	struct match m = { .values[LABEL] = search->label, .steps = &search->steps };
	size_t rank = 0;
	for (const char *at = search->paths; *at != '\0' && take_step(&m); at++) {
		if (at > search->paths && at[-1] != ',')
			continue;
		for (size_t i = 0; i < profiles * applications && take_step(&m); i++, rank++) {
			m.values[PROFILE] = name_at(&search->profiles, i / applications);
			m.values[APPLICATION] = name_at(&search->applications, i % applications);
			if (match_path(&m, at, folder))
				return rank;
		}
	}
	return SPRING_NOT_SEARCHED;
}
