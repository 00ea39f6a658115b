#include "tools/pando/lib/tree/patterns.h"

#include <fnmatch.h>
#include <string.h>

#include "common/text/path.h"
#include "schema/runtime/rt_array.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"

#define SPECIAL "*?[\\"

void patterns_add(struct patterns *list, const char *pattern, size_t len)
{
	list->all = rt_array_grow(list->all, list->count, sizeof *list->all);
	list->all[list->count++] = rt_text_of(pattern, len);
}

void patterns_add_literal(struct patterns *list, const char *path)
{
	AUTO(rt_freep) char *quoted = rt_alloc(2 * strlen(path) + 1);
	char *to = quoted;
	for (; *path != '\0'; *to++ = *path++)
		if (strchr(SPECIAL, *path) != NULL)
			*to++ = '\\';
	patterns_add(list, quoted, (size_t)(to - quoted));
}

void patterns_add_subtree(struct patterns *list, const char *path, size_t len)
{
	for (size_t i = list->count; i-- > 0;) {
		struct rt_slice added = rt_slice_of(path, len), other = rt_slice_str(list->all[i]);
		if (path_is_within(added, other))
			return;
		if (path_is_within(other, added)) {
			rt_free(list->all[i]);
			list->all[i] = list->all[--list->count];
		}
	}
	patterns_add(list, path, len);
}

void patterns_done(struct patterns *list)
{
	while (list->count > 0)
		rt_free(list->all[--list->count]);
	rt_free(list->all);
	list->all = NULL;
}

static size_t match(const char *pattern, const char *path)
{
	if (path_is_within(rt_slice_str(path), rt_slice_str(pattern)))
		return strlen(pattern);
	if (fnmatch(pattern, path, FNM_PATHNAME | FNM_LEADING_DIR) != 0)
		return 0;
	size_t len = 0;
	for (const char *at = pattern; *at != '\0' && path[len] != '\0'; at++)
		if (*at == '/')
			len += 1 + strcspn(path + len + 1, "/");
	return len;
}

size_t patterns_match(const struct patterns *list, const char *path)
{
	size_t shortest = 0;
	for (size_t i = 0; i < list->count; i++) {
		size_t len = match(list->all[i], path);
		if (len > 0 && (shortest == 0 || len < shortest))
			shortest = len;
	}
	return shortest;
}

size_t pattern_top(const char *pattern)
{
	size_t plain = strcspn(pattern, SPECIAL);
	return pattern[plain] == '\0' ? plain : path_parent(rt_slice_of(pattern, plain + 1)).len;
}
