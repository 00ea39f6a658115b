#include "tools/pando/tree/snapshot.h"

#include <string.h>

#include "common/text/path.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/lib/tree/tree.h"
#include "tools/pando/tree/rewind.h"

/* What is read between two looks at the history, each of which costs a sync. */
enum { WINDOW_NODES = 4096, WINDOW_BYTES = 4 << 20 };

/* A node whose descendants are being read. */
struct ancestor {
	char *path;
	int64_t unseen; /* of the children that its Stat counts */
	bool has_new_listing, has_ephemeral;
};

struct snapshot {
	struct app *app;
	const char *path;
	int64_t zxid;
	struct walk *walk;
	bool has_walked_all;
	struct rewind *rewind; /* NULL without a history */
	struct held_nodes window;
	size_t at;

	char *changed;
	struct ancestor *ancestors; /* by depth */
	size_t depth, depth_cap;
};

struct snapshot *snapshot_new(struct app *a, const char *path)
{
	struct snapshot *s = rt_alloc(sizeof *s);
	*s = (struct snapshot){ .app = a, .path = path };
	return s;
}

void snapshot_free(struct snapshot *s)
{
	if (s->walk != NULL)
		walk_free(s->walk);
	rewind_free(s->rewind);
	held_nodes_done(&s->window);
	while (s->depth > 0)
		rt_free(s->ancestors[--s->depth].path);
	rt_free(s->ancestors);
	rt_free(s->changed);
	rt_free(s);
}

/* ---- Whether the nodes are those of the zxid ---- */

static void note_changed(struct snapshot *s, const char *path)
{
	if (s->changed == NULL)
		s->changed = rt_strdup(path);
}

/* A deletion before the parent was listed shows in its pzxid, and a later one as a missing child. Locks and
 * registrations do both all the time, so a parent of ephemeral nodes is not held to that. */
static void leave_ancestors(struct snapshot *s, size_t depth)
{
	while (s->depth > depth) {
		struct ancestor *left = &s->ancestors[--s->depth];
		if ((left->has_new_listing || left->unseen != 0) && !left->has_ephemeral)
			note_changed(s, left->path);
		rt_free(left->path);
	}
}

static void note_changes(struct snapshot *s, const struct walk_node *n)
{
	bool is_ephemeral = !node_is_durable(n->class);
	while (s->depth > 0 && !path_is_within(rt_slice_str(n->path),
				       rt_slice_str(s->ancestors[s->depth - 1].path)))
		leave_ancestors(s, s->depth - 1);
	if (s->depth > 0) {
		s->ancestors[s->depth - 1].unseen--;
		s->ancestors[s->depth - 1].has_ephemeral |= is_ephemeral && n->class != NODE_OWN;
	}
	if (!is_ephemeral && !tree_is_stats(n->path) && n->stat->mzxid > s->zxid)
		note_changed(s, n->path);
	RT_MAKE_ROOM(s->ancestors, s->depth, s->depth_cap, 16);
	s->ancestors[s->depth++] = (struct ancestor){ rt_strdup(n->path), n->stat->num_children,
		n->stat->pzxid > s->zxid, is_ephemeral };
}

/* ---- Reading ---- */

/* A read-only server refuses a sync, and nothing changes there. */
static int begin(struct snapshot *s)
{
	struct link *l = &s->app->main;
	unsigned features = pando_features(l->client);
	s->zxid = INT64_MAX;
	int r = features & PANDO_READ_ONLY_SERVER ? OK : tree_zxid(s->app, l, &s->zxid);
	if (r != OK)
		return r;
	if ((features & PANDO_AMEND) && s->zxid != INT64_MAX)
		s->rewind = rewind_new(s->app, s->path, s->zxid);
	s->walk = walk_new(s->app, l, s->path, WALK_WHOLE, WALK_ALL_DEPTHS);
	return OK;
}

static int read_window(struct snapshot *s)
{
	held_nodes_done(&s->window);
	s->at = 0;
	for (size_t bytes = 0;
		s->window.count < WINDOW_NODES && bytes < WINDOW_BYTES && !s->has_walked_all;) {
		const struct walk_node *n;
		int r = walk_next(s->walk, &n);
		if (r != OK)
			return r;
		s->has_walked_all = n == NULL;
		if (n != NULL) {
			held_nodes_add(&s->window, n);
			bytes += n->data_len;
		}
	}
	return s->rewind != NULL ? rewind_apply(s->rewind, &s->window, s->has_walked_all) : OK;
}

int snapshot_next(struct snapshot *s, const struct walk_node **ret)
{
	int r = s->walk == NULL ? begin(s) : OK;
	while (r == OK && s->at == s->window.count && !s->has_walked_all)
		r = read_window(s);
	if (s->rewind != NULL && rewind_lost_path(s->rewind) != NULL)
		note_changed(s, rewind_lost_path(s->rewind));
	*ret = r == OK && s->at < s->window.count ? &s->window.all[s->at++]->node : NULL;
	if (*ret != NULL)
		note_changes(s, *ret);
	else if (r == OK)
		leave_ancestors(s, 0);
	return r;
}

const char *snapshot_changed_path(const struct snapshot *s) { return s->changed; }
