/* Nodes that stand in a line, by their names: Curator's and kazoo's, which ours are too. */
#include "recipes/rc_places.h"

#include <stdlib.h>
#include <string.h>

static const struct {
	const char *infix;
	enum rc_mark mark;
} marks[] = {
	{ "lock-", RC_EXCLUSIVE },    /* Curator: InterProcessMutex, LeaderSelector */
	{ "latch-", RC_EXCLUSIVE },   /* LeaderLatch */
	{ "__WRIT__", RC_EXCLUSIVE }, /* InterProcessReadWriteLock */
	{ "__READ__", RC_SHARED }, { "lease-", RC_LEASE }, /* InterProcessSemaphoreV2 */
	{ "__lock__", RC_EXCLUSIVE },                      /* kazoo: Lock, WriteLock, Election */
	{ "__rlock__", RC_SHARED },                        /* ReadLock */
};

/* The last number of a name, with all that belongs to it: 2147483647 is followed by negative ones
 * in ZooKeeper. */
static const char *number_of(const char *name)
{
	const char *at = name + strlen(name);
	while (at > name && at[-1] >= '0' && at[-1] <= '9')
		at--;
	return strlen(at) >= 10 ? at : NULL;
}

struct rc_place rc_place_of(const char *name)
{
	struct rc_place place = { .name = name };
	const char *number = number_of(name);
	if (number == NULL)
		return place;
	for (size_t i = 0; i < sizeof marks / sizeof *marks; i++) {
		size_t len = strlen(marks[i].infix);
		if ((size_t)(number - name) >= len &&
			memcmp(number - len, marks[i].infix, len) == 0) {
			place.mark = marks[i].mark;
			place.number = strtoll(number, NULL, 10);
		}
	}
	return place;
}

static int by_number(const void *a, const void *b)
{
	const struct rc_place *x = a, *y = b;
	return (x->number > y->number) - (x->number < y->number);
}

struct rc_place *rc_places(const char *const *names, size_t count, size_t *ret_count)
{
	*ret_count = 0;
	struct rc_place *places = malloc((count + 1) * sizeof *places);
	if (places == NULL)
		return NULL;
	size_t found = 0;
	for (size_t i = 0; i < count; i++) {
		places[found] = rc_place_of(names[i]);
		found += places[found].mark != RC_OTHER;
	}
	qsort(places, found, sizeof *places, by_number);
	*ret_count = found;
	return places;
}
