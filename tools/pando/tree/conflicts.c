#include "tools/pando/tree/conflicts.h"

#include "common/secrets/cipher_text.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/lib/history/record.h"
#include "tools/pando/lib/tree/tree.h"

enum { NAMED_MAX = 20 };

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

static pando_done_fn on_read;

static void go_on(struct conflicts *c, struct put_one *o, const char *property)
{
	struct place *p = o->own;
	p->read = copy_next(c->policy, &p->target);
	if (p->read <= COPY_READ_ACL && copy_may_conflict(c->policy, &p->target)) {
		put_sent(o, transfer_read(o, p->read, on_read));
		return;
	}
	c->exposed += p->read == COPY_EXPOSES;
	if (copy_is_conflict(p->read) && c->count++ < NAMED_MAX)
		(void)transfer_fail_conflict(c->app, p->read, o->path, property);
	if (p->read == COPY_EXISTS) /* or every descendant would be reported too */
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
	} else if (c->policy != KEEP_NOTHING && tree_is_stats(o->path)) {
		finish(o);
	} else {
		struct place *p = o->own;
		p->target.is_held = node_is_held(tree_class(o->put->link, o->path, reply->stat));
		p->target.exposes_secret = may_expose(c, reply->stat);
		go_on(c, o, "");
	}
}

static void on_read(struct pando *client, const struct pando_reply *reply, void *arg)
{
	struct put_one *o = arg;
	struct conflicts *c = goes_on(o, reply->result);
	if (c == NULL)
		return;
	struct set_verdict verdict = transfer_compare(o, c->is_plaintext, reply);
	go_on(c, o, verdict.property);
}

void conflicts_begin(struct conflicts *c, struct app *a, enum copy_policy policy, bool is_plaintext)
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
		struct place *place = o->own = place_new(item);
		place->item.path = o->path;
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
