#include "tools/pando/tree/bystanders.h"

#include "common/history/past_rule.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/lib/tree/tree.h"
#include "tools/pando/tree/followed.h"

void bystanders_init(struct bystanders *b, struct app *a, const char *path, bool deletes_all)
{
	bool is_whole_tree = strcmp(path, "/") == 0 && *link_chroot(&a->main) == '\0';
	b->app = is_whole_tree ? a : NULL;
	b->deletes_all = deletes_all;
	rt_set_init(&b->seen.set);
	rt_set_init(&b->reported.set);
	if (b->app != NULL)
		followed_read(a, &b->seen);
}

void bystanders_done(struct bystanders *b)
{
	path_set_clear(&b->seen);
	path_set_clear(&b->reported);
}

/* The child of the root that has the node, or that a node of a quota is about; for rt_free. NULL for the root and the
 * server's other nodes. */
static char *top_of(const char *path)
{
	if (path_is_below(path, PAST_QUOTA_ROOT))
		path += strlen(PAST_QUOTA_ROOT);
	if (path[1] == '\0' || past_is_system_node(path))
		return NULL;
	char *top = rt_strdup(path);
	*strchrnul(top + 1, '/') = '\0';
	return top;
}

/* A quota may exist without its node, and then shows nothing about the node of that name here. */
void bystanders_see(struct bystanders *b, const char *path)
{
	if (b->app == NULL)
		return;
	AUTO(rt_freep) char *top = past_is_system_node(path) ? rt_strdup(path) : top_of(path);
	if (top == NULL || path_set_has(&b->seen, top))
		return;
	path_set_add(&b->seen, top);
	if (b->is_following && !past_is_system_node(top)) {
		followed_add(b->app, top, !b->has_recorded);
		b->has_recorded = true;
	}
}

void bystanders_release(struct bystanders *b, const char *top)
{
	int result = PANDO_OK;
	if (b->app == NULL || tree_stat(b->app, &b->app->main, top, &result, NULL) != OK ||
		result != PANDO_NO_NODE)
		return;
	path_set_remove(&b->seen, top);
	followed_remove(b->app, top);
}

bool bystanders_have(struct bystanders *b, const char *path)
{
	if (b->app == NULL || b->deletes_all || path_set_has(&b->seen, path))
		return false;
	AUTO(rt_freep) char *top = top_of(path);
	bool is_other = top != NULL && !path_set_has(&b->seen, top);
	if (is_other && !path_set_has(&b->reported, top)) {
		path_set_add(&b->reported, top);
		app_warn(b->app,
			"%s is not in the source, and is left as it is; --delete would remove it",
			top);
	}
	return is_other;
}
