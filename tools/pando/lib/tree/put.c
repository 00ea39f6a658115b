/* Many writes on the way. */
#include "tools/pando/lib/tree/put.h"

#include <string.h>

#include "schema/runtime/rt_mem.h"
#include "tools/pando/lib/tree/bulk.h"

/* A session of pando's has at most a thousand unanswered writes; the library holds the others back. */
enum { WINDOW = 2000, WINDOW_BYTES = 16 << 20 };

struct put *put_new(struct app *a, struct link *l)
{
	struct put *p = rt_calloc(1, sizeof *p);
	*p = (struct put){ .app = a, .link = l };
	return p;
}

/* Waits until at most so many, and so many bytes, are on the way. */
static int wait_until(struct put *p, size_t on_way, size_t bytes)
{
	while (p->status == OK && (p->on_way > on_way || p->bytes > bytes)) {
		int r = app_turn(p->app, -1, -1);
		if (r != OK)
			p->status = app_stopped(p->app, r);
	}
	return p->status;
}

struct put_one *put_begin(struct put *p, const char *path, size_t bytes)
{
	if (wait_until(p, WINDOW, bytes < WINDOW_BYTES ? WINDOW_BYTES - bytes : 0) != OK)
		return NULL;
	size_t len = strlen(path) + 1;
	struct put_one *o = rt_alloc(sizeof *o + len);
	*o = (struct put_one){ .put = p, .bytes = bytes };
	memcpy(o->path, path, len);
	p->on_way++;
	p->bytes += bytes;
	return o;
}

static void one_free(struct put_one *o)
{
	struct put *p = o->put;
	p->bytes -= o->bytes;
	rt_free(o->own);
	rt_free(o);
	if (--p->on_way == 0 && p->freed)
		rt_free(p);
}

void put_sent(struct put_one *o, int accepted)
{
	if (accepted == PANDO_OK)
		return;
	if (o->put->status == OK)
		o->put->status = app_refused(o->put->app, accepted, o->path);
	one_free(o);
}

void put_done(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct put_one *o = arg;
	struct put *p = o->put;
	int result = reply->result;
	if (!p->freed && p->judge != NULL)
		result = p->judge(o, reply);
	if (result == PUT_AGAIN)
		return;
	if (result == PANDO_OK)
		p->done++;
	else if (!p->freed && p->status == OK)
		p->status = app_refused(p->app, result, o->path);
	one_free(o);
}

int put_raise(struct put_one *o, int version, int aversion, int sequence)
{
	struct pando *client = o->put->link->client;
	struct pando_multi *m = pando_multi_new(client);
	pando_multi_raise(m, o->path, version, aversion, sequence);
	int accepted = pando_multi_run_async(client, m, 0, put_done, o);
	pando_multi_free(m);
	return accepted;
}

int put_end(struct put *p) { return wait_until(p, 0, 0); }

void put_free(struct put *p)
{
	if (p == NULL)
		return;
	p->freed = true;
	if (p->on_way == 0)
		rt_free(p);
}

struct deletion {
	struct put_rest *rest;
	uint64_t stayed;
};

/* Somebody else may delete there too. */
static int gone(struct put_one *o, const struct pando_reply *reply)
{
	struct deletion *d = o->put->own;
	/* The branch for another owner fails if the node is still there. */
	bool has_new_owner = reply->result == PANDO_NODE_EXISTS;
	if ((has_new_owner || reply->result == PANDO_NOT_EMPTY) && d->rest->is_allowed) {
		d->stayed++;
		return PANDO_OK;
	}
	if (reply->result == PANDO_NO_AUTH && o->put->status == OK)
		o->put->status = app_refused_place(o->put->app, reply->result, o->path);
	if (reply->result == PANDO_NOT_EMPTY && o->put->status == OK)
		o->put->status = app_fail(o->put->app, NOT_EMPTY,
			"%s has children that are new, or hidden from you; stop its writers", o->path);
	if (has_new_owner && o->put->status == OK)
		o->put->status = app_fail(o->put->app, BAD_VERSION,
			"%s keeps changing its owner, and may be a lock; stop its writers, or add --force",
			o->path);
	return reply->result == PANDO_NO_NODE ? PANDO_OK : reply->result;
}

static int send_delete(struct put_one *o, int64_t owner)
{
	struct pando *client = o->put->link->client;
	if (owner == PUT_ANY_OWNER)
		return pando_delete_async(client, o->path, PANDO_ANY_VERSION, 0, put_done, o);
	struct pando_multi *m = pando_multi_new(client);
	pando_multi_if(m, o->path, PANDO_FIELD_OWNER, PANDO_EQUAL, owner);
	pando_multi_delete(m, o->path, PANDO_ANY_VERSION);
	pando_multi_else(m);
	pando_multi_check_absent(m, o->path);
	int accepted = pando_multi_run_async(client, m, 0, put_done, o);
	pando_multi_free(m);
	return accepted;
}

int put_delete(struct app *a, struct link *l, const struct rt_buf *paths, const int64_t *owners,
	struct put_rest *rest)
{
	struct deletion d = { rest ?: &(struct put_rest){ 0 }, 0 };
	struct put *p = put_new(a, l);
	struct bulk bulk;
	uint64_t total = 0, earlier = d.rest->deleted;
	for (size_t i = 0; i < paths->len; i++)
		total += paths->p[i] == '\0';
	bulk_begin(&bulk, a, earlier + total, "nodes", "deleted");
	p->judge = gone;
	p->own = &d;
	for (size_t end = paths->len, at = total; at-- > 0;) {
		const char *last = memrchr(paths->p, 0, end - 1);
		const char *one = last != NULL ? last + 1 : (const char *)paths->p;
		struct put_one *o = put_begin(p, one, 0);
		if (o == NULL)
			break;
		put_sent(o, send_delete(o, owners != NULL ? owners[at] : PUT_ANY_OWNER));
		end = (size_t)(one - (const char *)paths->p);
		bulk_advance(&bulk, earlier + p->done);
	}
	int r = bulk_drain(&bulk, p, OK);
	d.rest->deleted = bulk.done = earlier + p->done - d.stayed;
	d.rest->is_left = d.stayed > 0;
	put_free(p);
	return bulk_end(&bulk, r, "repeat the command to go on%s",
		link_is_pandod(l) ? ", or bring them back with `undo`" : "");
}
