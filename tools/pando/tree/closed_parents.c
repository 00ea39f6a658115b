#include "tools/pando/tree/closed_parents.h"

#include "common/policy/acl_list.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/ask_auto.h"

enum { NAMED_MAX = 10 };

static void push(struct closed_parents *p, const char *path, const struct pando_acl *acl)
{
	RT_MAKE_ROOM(p->above, p->depth, p->cap, 16);
	p->above[p->depth++] =
		(struct closed_parent){ rt_strdup(path), item_copy(&(struct item){ .acl = acl }) };
}

static void pop(struct closed_parents *p)
{
	p->depth--;
	rt_free(p->above[p->depth].path);
	rt_free(p->above[p->depth].item);
}

/* The import copies missing parents with their ACLs too. */
static void push_ancestors(struct closed_parents *p, struct app *a, const char *top)
{
	AUTO(rt_freep) char *path = rt_strdup(top);
	for (char *end = path; (end = strchr(end + 1, '/')) != NULL; *end = '/') {
		*end = '\0';
		AUTO(ask_freep) struct ask *k = ask_new_quiet();
		if (ask_acl(a, k, &a->other, path) == OK)
			push(p, path, k->reply->acl);
	}
}

void closed_parents_see(struct closed_parents *p, struct app *a, const struct walk_node *n)
{
	if (n->acl == NULL || n->path[1] == '\0' || link_is_pandod(&a->other) ||
		!link_is_pandod(&a->main))
		return;
	if (n->depth == 0)
		push_ancestors(p, a, n->path);
	while (p->depth > 0 && !path_is_below(n->path, p->above[p->depth - 1].path))
		pop(p);
	for (size_t i = 0; i < p->depth; i++) {
		struct closed_parent *parent = &p->above[i];
		if (parent->item == NULL || acl_readers_within(n->acl, parent->item->acl))
			continue;
		if (p->count++ < NAMED_MAX)
			app_warn(a,
				"%s is closed to some who may read %s; as in ZooKeeper 3.9, their `exists` on it is "
				"refused, which stops Curator; let them read it, or set existsNeedsRead=no%s",
				parent->path, n->path,
				p->count == NAMED_MAX ? "; any further ones are not named" : "");
		rt_free(parent->item);
		parent->item = NULL;
	}
	if (n->stat->num_children > 0)
		push(p, n->path, n->acl);
}

void closed_parents_done(struct closed_parents *p)
{
	while (p->depth > 0)
		pop(p);
	rt_free(p->above);
	*p = (struct closed_parents){ 0 };
}
