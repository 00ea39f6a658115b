#include "tools/pando/lib/tree/path_set.h"

#include <stdlib.h>
#include <string.h>

#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_hash.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/lib/tree/tree.h"

static uint32_t hash_of(const char *path) { return (uint32_t)rt_hash(path, strlen(path), 1); }

bool path_set_has(const struct path_set *s, const char *path)
{
	uint32_t hash = hash_of(path), at;
	for (const char *known = rt_set_first(&s->set, hash, &at); known != NULL;
		known = rt_set_next(&s->set, hash, &at))
		if (strcmp(known, path) == 0)
			return true;
	return false;
}

void path_set_add(struct path_set *s, const char *path)
{
	if (!path_set_has(s, path))
		rt_set_add(&s->set, hash_of(path), rt_strdup(path));
}

void path_set_remove(struct path_set *s, const char *path)
{
	uint32_t hash = hash_of(path), at;
	char *known = rt_set_first(&s->set, hash, &at);
	while (known != NULL && strcmp(known, path) != 0)
		known = rt_set_next(&s->set, hash, &at);
	if (known != NULL)
		rt_set_remove(&s->set, hash, known);
	rt_free(known);
}

struct path_list path_set_take(struct path_set *s)
{
	struct path_list l = { .paths = rt_calloc((size_t)s->set.count + 1, sizeof(char *)) };
	uint32_t at = 0;
	for (char *path = rt_set_each(&s->set, &at); path != NULL; path = rt_set_each(&s->set, &at))
		l.paths[l.count++] = path;
	qsort(l.paths, l.count, sizeof(char *), path_order_of_pointers);
	rt_set_done(&s->set);
	rt_set_init(&s->set);
	return l;
}

void path_set_clear(struct path_set *s)
{
	AUTO(path_list_done) struct path_list l = path_set_take(s);
}

void path_list_done(struct path_list *l)
{
	for (size_t i = 0; i < l->count; i++)
		rt_free(l->paths[i]);
	rt_free(l->paths);
}
