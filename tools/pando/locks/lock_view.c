#include "tools/pando/locks/lock_view.h"

#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/ask_auto.h"
#include "tools/pando/lib/history/change.h"

struct reading {
	struct ask *ask;
	struct lock_view *view; /* valid until the ask is left */
};

static void on_holders(struct pando *c, int result, struct pando_holders *who, void *arg)
{
	struct reading *x = arg;
	if (x->ask->left)
		pando_holders_free(who);
	else
		x->view->queue = who;
	ask_done(c, &(struct pando_reply){ .result = result }, x->ask);
	rt_free(x);
}

void lock_view_begin(struct app *a, const char *path, struct lock_view *ret)
{
	*ret = (struct lock_view){ .listing = ask_new(), .node = ask_new_quiet() };
	struct reading *x = rt_alloc(sizeof *x);
	*x = (struct reading){ ret->listing, ret };
	int accepted =
		pando_grant_holders_async(a->main.client, path, PANDO_FOREVER, on_holders, x);
	if (accepted != PANDO_OK)
		rt_free(x);
	ask_sent(ret->listing, accepted);
	ask_sent(ret->node, pando_get_async(a->main.client, path, NULL, 0, ask_done, ret->node));
}

static int read_queue(struct app *a, const char *path, struct lock_view *view)
{
	int r = ask_wait(a, view->listing, PANDO_OK, path);
	if (view->queue != NULL)
		view->who = *view->queue;
	if (view->node->answered && view->node->result == PANDO_OK)
		view->pzxid = view->node->reply->stat->pzxid;
	struct lock_kinds kinds = { 0 };
	for (size_t i = 0; i < view->who.count; i++)
		lock_kinds_add(&kinds, rc_listed_place(view->who.holders[i].node), 1);
	if (view->who.count > 0)
		view->guess =
			lock_guess_of_queue(&kinds, lock_classify_listed(view->who.holders[0].node,
							    view->who.holders[0].session != 0));
	return r;
}

/* As ask_wait for a quiet ask, but a missing node is no failure. */
static int wait_unless_missing(struct app *a, struct ask *k, int accepted, const char *path)
{
	int r = ask_wait(a, k, accepted, path);
	if (r == OK || !k->answered)
		return r;
	return k->result == PANDO_NO_NODE ? OK : app_refused(a, k->result, path);
}

static int find_unknown_child(struct app *a, const char *path, bool *ret)
{
	const struct pando_page page = { .limit = 4 }; /* one more than a semaphore has */
	AUTO(ask_freep) struct ask *k = ask_new_quiet();
	int r = wait_unless_missing(a, k,
		pando_children_page_async(a->main.client, path, &page, NULL, 0, ask_done, k), path);
	for (size_t i = 0; r == OK && i < k->reply->names_count; i++)
		*ret |= lock_child_is_unknown(k->reply->names[i]);
	return r;
}

static int read_node(struct app *a, const char *path, struct lock_view *view)
{
	struct ask *k = view->node;
	int r = wait_unless_missing(a, k, PANDO_OK, path);
	if (r != OK || k->result != PANDO_OK)
		return r;
	const struct pando_stat *stat = view->stat = k->reply->stat;
	bool has_content = stat->data_length > 0;
	if (!has_content && stat->num_children > 0)
		r = find_unknown_child(a, path, &has_content);
	view->guess = lock_guess_of_node(path, stat->ephemeral_owner != 0, has_content);
	if (view->guess == LOCK_GUESS_OWNER) {
		view->owner = (struct pando_holder){ .node = path,
			.id = k->reply->data != NULL ? k->reply->data : "",
			.fence = stat->czxid,
			.session = stat->ephemeral_owner,
			.since = stat->ctime };
		view->who =
			(struct pando_holders){ .count = 1, .held = 1, .holders = &view->owner };
	}
	return r;
}

int lock_view_wait(struct app *a, const char *path, struct lock_view *view)
{
	int r = read_queue(a, path, view);
	return r == OK && view->who.count == 0 ? read_node(a, path, view) : r;
}

int lock_view_read(struct app *a, const char *path, struct lock_view *ret)
{
	lock_view_begin(a, path, ret);
	return lock_view_wait(a, path, ret);
}

void lock_view_done(struct lock_view *view)
{
	pando_holders_free(view->queue);
	ask_free(view->listing);
	ask_free(view->node);
}

void lock_owner_json(struct out *o, int64_t session)
{
	session_json(o, "session", session);
	if (session == 0)
		js_put_str(o, "unowned", LOCK_UNOWNED_TEXT);
}

void lock_owner_show(struct out *o, int64_t session)
{
	if (session == 0 || !o->terminal)
		return;
	out_colour(o, DIM);
	out_fmt(o, "  session 0x%llx", (unsigned long long)session);
	out_colour(o, PLAIN);
}

void lock_guess_json(struct out *o, enum lock_guess guess)
{
	if (guess != LOCK_CERTAIN)
		js_put_str(o, "guess", lock_guess_text(guess));
}
