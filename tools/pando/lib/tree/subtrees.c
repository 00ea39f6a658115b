#include "tools/pando/lib/tree/subtrees.h"

#include "common/policy/own_subtree.h"
#include "common/text/path.h"
#include "schema/runtime/rt_auto.h"
#include "tools/pando/cli/ask_auto.h"

static struct path_list find(struct app *a, const char *path, bool with_missing)
{
	if (!link_is_pandod(&a->main) || *link_chroot(&a->main) != '\0')
		return (struct path_list){ 0 };
	struct path_set found;
	rt_set_init(&found.set);
	AUTO(ask_freep) struct ask *k = ask_new_quiet();
	int r = ask_wait(a, k, pando_my_subtrees_async(a->main.client, 0, ask_done, k), NULL);
	app_forget(a); /* whatever has stopped this wait stops the next too */
	for (size_t i = 0; r == OK && i < k->reply->acl_count; i++) {
		const struct pando_acl *one = &k->reply->acl[i];
		bool is_wanted = strcmp(one->scheme, POLICY_SUBTREE) == 0 ||
				 (with_missing && strcmp(one->scheme, POLICY_MISSING_SUBTREE) == 0);
		if (is_wanted && strcmp(one->id, path) != 0 &&
			path_is_within(rt_slice_str(one->id), rt_slice_str(path)))
			path_set_add(&found, one->id);
	}
	return path_set_take(&found);
}

struct path_list subtrees_below(struct app *a, const char *path) { return find(a, path, false); }
struct path_list subtrees_of_history(struct app *a) { return find(a, "/", true); }

void subtrees_suggest(struct app *a, const char *path)
{
	AUTO(path_list_done) struct path_list own = subtrees_below(a, path);
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	for (size_t i = 0; i < own.count; i++)
		rt_buf_fmt(&text, "%s%s", i > 0 ? ", " : "", own.paths[i]);
	if (own.count > 0)
		app_warn(a, "your roles may read %.*s", (int)text.len, (const char *)text.p);
}

void subtrees_suggest_instead(struct app *a, const char *path, const char *option)
{
	if (app_open(a, &a->main, a->servers) != OK)
		return;
	AUTO(path_list_done) struct path_list all = subtrees_below(a, "/");
	struct own_subtree own = { .refused = rt_slice_str(path) };
	for (size_t i = 0; i < all.count; i++)
		own_subtree_consider(
			&own, rt_slice_str(POLICY_SUBTREE), rt_slice_str(all.paths[i]));
	struct rt_slice home = own_subtree_chosen(&own);
	if (home.len > 0)
		app_warn(a, "your roles cover %.*s; use %s%.*s%s", (int)home.len,
			(const char *)home.p, option, (int)home.len, (const char *)home.p, path);
}
