/* Paths of znodes. */
#ifndef PANDO_TEXT_PATH_H
#define PANDO_TEXT_PATH_H

#include "schema/runtime/rt_buf.h"

/* ZooKeeper's rules for a path that a create, setData, setACL or check may name. */
bool state_path_valid(struct rt_slice path);

/* The length of the character at p, of at most `left` bytes; 0 if a path may not hold it. */
uint32_t path_char_bytes(const uint8_t *p, uint32_t left);

/* Where the last '/' is, or -1. */
int64_t path_last_slash(struct rt_slice path);
/* /, /zookeeper, /zookeeper/config and /zookeeper/quota. */
bool path_reserved(struct rt_slice path);

/* The path without its last part; empty for the root. It points into `path`. */
struct rt_slice path_parent(struct rt_slice path);

/* Whether `path` is `top` or a descendant of it. Nothing is within an empty path. */
static inline bool path_is_within(struct rt_slice path, struct rt_slice top)
{
	return top.len > 0 && path.len >= top.len && memcmp(path.p, top.p, top.len) == 0 &&
	       (top.len == 1 || path.len == top.len || path.p[top.len] == '/');
}

/* Whether `path` is a proper descendant of `ancestor`. */
static inline bool path_is_below(const char *path, const char *ancestor)
{
	return path_is_within(rt_slice_str(path), rt_slice_str(ancestor)) &&
	       strcmp(path, ancestor) != 0;
}

/* As strcmp, for the order in which each node precedes its descendants, and siblings sort by their bytes. */
static inline int path_order(const char *a, const char *b)
{
	while (*a == *b && *a != 0) {
		a++;
		b++;
	}
	int x = *a == 0 ? -1 : *a == '/' ? 0 : (uint8_t)*a;
	int y = *b == 0 ? -1 : *b == '/' ? 0 : (uint8_t)*b;
	return x - y;
}

/* The same for qsort(3) and bsearch(3), over pointers to paths. */
static inline int path_order_of_pointers(const void *a, const void *b)
{
	return path_order(*(char *const *)a, *(char *const *)b);
}

#endif
