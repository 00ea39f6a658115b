#include "tools/pando/tree/surplus.h"

#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/lib/tree/keyspaces.h"
#include "tools/pando/lib/tree/put.h"
#include "tools/pando/lib/tree/tree.h"

/* A role may hide the source's list of keyspaces, but each has a directory of leases. */
int surplus_load_keyspaces(struct app *a)
{
	int r = keyspaces_load(a, &a->other) ?: keyspaces_load(a, &a->main);
	for (size_t i = 0; r == OK && i < a->main.keyspaces->count; i++) {
		struct keyspace *ks = &a->main.keyspaces->all[i];
		char leases[sizeof ks->root + sizeof KEY_LEASES_NAME];
		(void)snprintf(leases, sizeof leases, "%s/%s", ks->root, KEY_LEASES_NAME);
		int result = PANDO_OK;
		if (keyspace_of(&a->other, ks->root) == NULL)
			r = tree_stat(a, &a->other, leases, &result, NULL);
		ks->is_only_here = result != PANDO_OK;
	}
	return r;
}

bool surplus_spares(const struct app *a, const char *path)
{
	for (size_t i = 0; i < a->main.keyspaces->count; i++) {
		const struct keyspace *ks = &a->main.keyspaces->all[i];
		if (ks->is_only_here &&
			(keyspace_of(&a->main, path) == ks || path_is_below(ks->root, path)))
			return true;
	}
	return false;
}

void surplus_init(struct surplus *s, struct app *a)
{
	s->app = a;
	rt_set_init(&s->doomed.set);
	rt_set_init(&s->needed.set);
}

void surplus_add(struct surplus *s, const struct walk_node *n)
{
	if (surplus_spares(s->app, n->path) || tree_is_there(n->path))
		return;
	if (n->class == NODE_DATA || n->class == NODE_EPHEMERAL) {
		path_set_add(&s->doomed, n->path);
		return;
	}
	AUTO(rt_freep) char *above = rt_strdup(n->path);
	for (path_up(above); !path_set_has(&s->needed, above); path_up(above))
		path_set_add(&s->needed, above);
}

int surplus_delete(struct surplus *s, uint64_t *count)
{
	AUTO(path_list_done) struct path_list list = path_set_take(&s->doomed);
	AUTO(rt_buf_done) struct rt_buf paths = { .max = SIZE_MAX / 4 };
	for (size_t i = 0; i < list.count; i++) {
		if (path_set_has(&s->needed, list.paths[i]))
			continue;
		rt_buf_put(&paths, list.paths[i], strlen(list.paths[i]) + 1);
		++*count;
	}
	return put_delete(s->app, &s->app->main, &paths, NULL, NULL);
}

void surplus_done(struct surplus *s)
{
	path_set_clear(&s->doomed);
	path_set_clear(&s->needed);
}
