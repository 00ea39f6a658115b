/* A Config Server's search paths: which directories of a repository a request sees, and in what order.
 *
 * The paths are patterns with commas between them, and no slash at either end. In a pattern, ? is one character and *
 * any number of them within a directory's name, and a name of ** is any number of directories. {application}, {profile}
 * and {label} stand for the request's own, literally, except that (_) is a slash. */
#ifndef PANDO_SPRING_SEARCH_H
#define PANDO_SPRING_SEARCH_H

#include <stdint.h>

#include "common/settings/name_list.h"

/* The limit for all patterns together. It also bounds the recursion. */
#define SPRING_SEARCH_BYTES_MAX 1024u
#define SPRING_SEARCH_STEPS ((size_t)4 << 20)
#define SPRING_NOT_SEARCHED SIZE_MAX

struct spring_search {
	const char *paths;
	/* An empty list, or a label of NULL, matches any name. */
	struct name_list applications, profiles;
	const char *label;
	/* The remaining budget for matching. Once it is 0, no result is valid. */
	size_t steps;
};

/* The rank of a directory, whose path ends at a comma or NUL; a higher one takes precedence. Spring goes through the
 * patterns, for each through the profiles, and for each through the applications, and a directory keeps the place of
 * its first match. SPRING_NOT_SEARCHED if it has none. */
size_t spring_search_rank(struct spring_search *search, const char *folder);

#endif
