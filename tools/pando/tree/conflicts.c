#include "tools/pando/tree/conflicts.h"

#include "common/secrets/cipher_text.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/lib/history/record.h"
#include "tools/pando/lib/tree/keyspaces.h"
#include "tools/pando/lib/tree/tree.h"

enum { NAMED_MAX = 20 };

/* A node is read in these steps, each with its own callback, until one of them decides. */
static pando_done_fn on_stat, on_replaced, on_data, on_flags, on_acl;

static void finish(struct put_one *o)
{
	put_done(NULL, &(struct pando_reply){ .result = PANDO_OK }, o);
}

/* NULL if the node is finished. An error is no conflict: the copy reports it, or tries again. */
static struct conflicts *goes_on(struct put_one *o, int result)
{
	if (!o->put->freed && o->put->status == OK && result == PANDO_OK)
		return o->put->own;
	finish(o);
	return NULL;
}

static void found(struct conflicts *c, struct put_one *o, const char *difference)
{
	if (c->count++ < NAMED_MAX)
		(void)transfer_fail_conflict(c->app, c->policy, o->path, difference);
	if (c->policy == KEEP_NOTHING) /* or every descendant would be reported too */
		o->put->status = NODE_EXISTS;
	finish(o);
}

static bool is_absent(const struct conflicts *c, const char *path)
{
	return c->absent != NULL && path_is_below(path, c->absent);
}

static void note_existing(struct conflicts *c, const char *path, const struct pando_stat *stat)
{
	c->history_bytes += c->policy == REPLACE ? (uint64_t)stat->data_length : 0;
	if (stat->czxid <= c->newest_czxid)
		return;
	rt_free(c->newest);
	c->newest = rt_strdup(path);
	c->newest_czxid = stat->czxid;
}

static bool may_expose(const struct conflicts *c, const struct pando_stat *stat)
{
	return !c->is_plaintext && stat->data_length >= (int32_t)strlen(CIPHER_PREFIX);
}

static void on_stat(struct pando *client, const struct pando_reply *reply, void *arg)
{
	struct put_one *o = arg;
	struct conflicts *c = goes_on(o, reply->result == PANDO_NO_NODE ? PANDO_OK : reply->result);
	if (c == NULL)
		return;
	if (reply->result == PANDO_OK)
		note_existing(c, o->path, reply->stat);
	if (reply->result == PANDO_NO_NODE) {
		if (!is_absent(c, o->path)) {
			rt_free(c->absent);
			c->absent = rt_strdup(o->path);
		}
		finish(o);
	} else if (c->policy == KEEP_NOTHING) {
		found(c, o, NULL);
	} else if (tree_is_stats(o->path)) {
		finish(o);
	} else if (c->policy != REPLACE ||
		   node_is_held(tree_class(o->put->link, o->path, reply->stat))) {
		put_sent(o, pando_get_async(client, o->path, NULL, 0, on_data, o));
	} else if (may_expose(c, reply->stat)) {
		put_sent(o, pando_get_async(client, o->path, NULL, 0, on_replaced, o));
	} else {
		finish(o);
	}
}

static void on_replaced(struct pando *client, const struct pando_reply *reply, void *arg)
{
	struct put_one *o = arg;
	struct conflicts *c = goes_on(o, reply->result);
	if (c == NULL)
		return;
	struct set_verdict verdict = item_verdict(c->app, o->own, false, reply);
	c->exposed += verdict.exposes_secret;
	if (verdict.exposes_secret && c->count++ < NAMED_MAX)
		(void)exposure_fail(c->app, o->path, verdict.property);
	finish(o);
}

static void on_data(struct pando *client, const struct pando_reply *reply, void *arg)
{
	struct put_one *o = arg;
	const struct item *item = o->own;
	struct conflicts *c = goes_on(o, reply->result);
	if (c == NULL)
		return;
	if (!item_has_data(item, reply->data, reply->data_len))
		found(c, o, OTHER_DATA);
	else if (item->has_flags && keyspace_has_flags(o->put->link, o->path))
		put_sent(o, keyspace_ask_flags(o->put->link, o->path, on_flags, o));
	else
		put_sent(o, pando_get_acl_async(client, o->path, 0, on_acl, o));
}

static void on_flags(struct pando *client, const struct pando_reply *reply, void *arg)
{
	struct put_one *o = arg;
	const struct item *item = o->own;
	struct conflicts *c = goes_on(o, reply->result);
	if (c != NULL && (uint64_t)reply->number != item->flags)
		found(c, o, OTHER_DATA);
	else if (c != NULL)
		put_sent(o, pando_get_acl_async(client, o->path, 0, on_acl, o));
}

static void on_acl(struct pando *client, const struct pando_reply *reply, void *arg)
{
	struct put_one *o = arg;
	struct conflicts *c = goes_on(o, reply->result);
	if (c != NULL && !item_has_acl(o->own, reply->acl))
		found(c, o, OTHER_ACL);
	else if (c != NULL)
		finish(o);
}

void conflicts_begin(
	struct conflicts *c, struct app *a, enum transfer_policy policy, bool is_plaintext)
{
	*c = (struct conflicts){ .app = a,
		.policy = policy,
		.is_plaintext = is_plaintext,
		.put = put_new(a, &a->main) };
	c->put->own = c;
}

int conflicts_see(struct conflicts *c, const struct item *item)
{
	c->history_bytes += record_bytes(item->data_len);
	if (tree_is_there(item->path) || is_absent(c, item->path))
		return OK;
	struct put_one *o = put_begin(c->put, item->path, item->data_len);
	if (o != NULL) {
		struct item *copy = o->own = item_copy(item);
		copy->path = o->path;
		int accepted =
			pando_exists_async(c->put->link->client, o->path, NULL, 0, on_stat, o);
		if (accepted == PANDO_TOO_LARGE)
			finish(o);
		else
			put_sent(o, accepted);
	}
	return c->put->status;
}

int conflicts_end(struct conflicts *c, int status)
{
	int r = status ?: put_end(c->put);
	put_free(c->put);
	rt_free(c->absent);
	if (r == OK && c->count == 0)
		record_check_size(c->app, c->history_bytes);
	if (r == OK && c->policy == KEEP_SAME && c->newest != NULL)
		(void)record_resume(c->app, c->newest);
	rt_free(c->newest);
	if (r != OK || c->count == 0)
		return r;
	return app_fail(c->app,
		c->exposed > 0         ? FAILED
		: c->policy == REPLACE ? BAD_VERSION
				       : NODE_EXISTS,
		"%llu node%s in conflict, so nothing was written", (unsigned long long)c->count,
		c->count == 1 ? " is" : "s are");
}
