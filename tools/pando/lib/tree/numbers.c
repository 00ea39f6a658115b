/* Numbers of sequential nodes, in a tree that is copied. */
#include "common/policy/acl_list.h"
#include "tools/pando/lib/tree/numbers.h"

#include <stdlib.h>
#include <string.h>

#include "schema/runtime/rt_buf.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/lib/tree/put.h"
#include "tools/pando/lib/tree/tree.h"

enum {
	DIGITS = 10,
	PAIRS = 500,          /* children that one request makes and deletes */
	PAIRS_BYTES = 400000, /* of their paths, likewise */
	RAISE_MAX = 10000000, /* more than that takes minutes */
	TIMES = 1000000000, /* from here on: rather a time than a server's number, when nobody can tell */
};

/* An ancestor of the last node, or that node: its path is as much of the last one. */
struct frame {
	size_t len;
	int64_t created;
	int64_t count;   /* of its children */
	int64_t highest; /* number at the end of their names; -1: none */
};

/* A parent whose next number would be too low. */
struct low {
	char *path;
	int64_t next;
	int64_t after_highest; /* the least that keeps its present children in order */
	bool unraised;         /* the server could not do it in one request */
};

struct numbers {
	struct rt_buf last; /* path */
	struct frame *frames;
	size_t depth, room;
	struct low *low;
	size_t low_count, low_room;
};

struct numbers *numbers_new(void)
{
	struct numbers *n = rt_calloc(1, sizeof *n);
	rt_buf_init(&n->last, SIZE_MAX / 4);
	return n;
}

void numbers_free(struct numbers *n)
{
	if (n == NULL)
		return;
	for (size_t i = 0; i < n->low_count; i++)
		rt_free(n->low[i].path);
	rt_free(n->low);
	rt_free(n->frames);
	rt_buf_done(&n->last);
	rt_free(n);
}

int64_t numbers_created(int32_t cversion, int32_t num_children)
{
	/* cversion counts those deleted, too, and wraps after 2^30 of them */
	return ((uint32_t)cversion + (uint32_t)num_children) / 2;
}

bool numbers_lag(const struct pando_stat *copy, int64_t next)
{
	/* A container that has had children and has none is deleted, with its counter. */
	return numbers_created(copy->cversion, copy->num_children) < next &&
	       !(copy->container && copy->num_children == 0);
}

/* The number at the end of a name, or -1. */
static int64_t number_of(const char *name)
{
	size_t len = strlen(name);
	const char *at = name + len;
	while (at > name && at[-1] >= '0' && at[-1] <= '9')
		at--;
	return name + len - at == DIGITS ? strtoll(at, NULL, 10) : -1;
}

/* All below the deepest frame has been seen. */
static void leave(struct numbers *n)
{
	const struct frame *f = &n->frames[--n->depth];
	int64_t next = f->created >= 0 ? f->created : f->highest + 1;
	if (next <= f->count)
		return;
	RT_MAKE_ROOM(n->low, n->low_count, n->low_room, 16);
	size_t len = f->len > 0 ? f->len : 1;
	char *path = rt_alloc(len + 1);
	memcpy(path, n->last.p, len);
	path[len] = 0;
	n->low[n->low_count++] = (struct low){ path, next, f->highest + 1, false };
}

static bool is_above(const struct numbers *n, const struct frame *f, const char *path, size_t len)
{
	return len > f->len && path[f->len] == '/' && memcmp(path, n->last.p, f->len) == 0;
}

void numbers_see(struct numbers *n, const char *path, int64_t created)
{
	size_t len = strcmp(path, "/") == 0 ? 0 : strlen(path);
	while (n->depth > 0 && !is_above(n, &n->frames[n->depth - 1], path, len))
		leave(n);
	if (n->depth > 0 && !tree_is_there(path)) {
		struct frame *up = &n->frames[n->depth - 1];
		int64_t number = number_of(path + up->len + 1);
		up->count++;
		bool given = number < (up->created >= 0 ? up->created : TIMES);
		up->highest = given && number > up->highest ? number : up->highest;
	}
	RT_MAKE_ROOM(n->frames, n->depth, n->room, 16);
	n->frames[n->depth++] = (struct frame){ .len = len, .created = created, .highest = -1 };
	n->last.len = 0;
	rt_buf_put(&n->last, path, strlen(path) + 1);
}

/* Makes and deletes so many children under path. OK and what the server said, or a status after a message. */
static int make_and_delete(
	struct app *a, struct link *l, const char *path, int64_t count, int *ret_result)
{
	struct rt_buf child;
	rt_buf_init(&child, SIZE_MAX / 4);
	rt_buf_fmt(&child, "%s/pando-load-%llx", strcmp(path, "/") == 0 ? "" : path,
		(unsigned long long)pando_session_id(l->client));
	rt_buf_char(&child, 0);
	const char *name = (const char *)child.p;
	struct pando_multi *m = pando_multi_new(l->client);
	for (int64_t i = 0; i < count; i++) {
		pando_multi_create(m, name, &(struct pando_node){ .acl = OPEN_TO_ALL });
		pando_multi_delete(m, name, PANDO_ANY_VERSION);
	}
	struct ask *k = ask_new_quiet();
	int r = ask_wait(a, k, pando_multi_run_async(l->client, m, 0, ask_done, k), path);
	r = k->answered ? OK : r;
	*ret_result = k->result;
	pando_multi_free(m);
	rt_buf_done(&child);
	ask_free(k);
	return r;
}

/* How many children must still be created under it. OK, or a status after a message. */
static int missing(struct app *a, struct link *l, const char *path, int64_t next, int64_t *ret)
{
	struct ask *k = ask_new();
	int r = ask_wait(a, k, pando_exists_async(l->client, path, NULL, 0, ask_done, k), path);
	if (r == OK)
		*ret = next -
		       numbers_created(k->reply->stat->cversion, k->reply->stat->num_children);
	ask_free(k);
	return r;
}

/* Raises a counter with ordinary requests; sets *ret_reached. OK, or a status after a message. */
static int raise_by_children(
	struct app *a, struct link *l, const char *path, int64_t next, bool *ret_reached)
{
	enum { TRIES = 5 }; /* the connection may break at each */
	int64_t lacks = 0, at_once = PAIRS_BYTES / (2 * ((int64_t)strlen(path) + 100)) + 1;
	at_once = at_once < PAIRS ? at_once : PAIRS;
	int r = missing(a, l, path, next, &lacks);
	for (int i = 0; i < TRIES && r == OK && lacks > 0 && lacks <= RAISE_MAX; i++) {
		int result = PANDO_OK;
		for (int64_t n; r == OK && result == PANDO_OK && lacks > 0; lacks -= n) {
			n = lacks < at_once ? lacks : at_once;
			r = make_and_delete(a, l, path, n, &result);
		}
		if (r == OK)
			r = missing(a, l, path, next, &lacks);
	}
	*ret_reached = lacks <= 0;
	return r;
}

static int raise_slowly(struct app *a, struct link *l, const struct low *low, struct losses *losses)
{
	bool reached;
	int r = raise_by_children(a, l, low->path, low->next, &reached);
	if (r != OK || reached)
		return r;
	losses_add(losses, LOSS_SEQUENCE, low->path);
	r = raise_by_children(a, l, low->path, low->after_highest, &reached);
	if (r == OK && !reached)
		app_warn(a,
			"%s: could not advance the sequence counter to %lld, so new sequential nodes "
			"will sort before existing ones; its ACL forbids it, or it would take too long",
			low->path, (long long)low->after_highest);
	return r;
}

/* A parent's requests: first its Stat, then a raise if it needs one. */
struct raising {
	size_t index;
	bool sent;
};

static int judge_raise(struct put_one *o, const struct pando_reply *reply)
{
	struct raising *raising = o->own;
	struct low *low = &((struct numbers *)o->put->own)->low[raising->index];
	if (reply->result == PANDO_NO_NODE) /* a container or TTL node that has ended */
		return PANDO_OK;
	if (reply->result != PANDO_OK || raising->sent) {
		low->unraised = reply->result != PANDO_OK;
		return PANDO_OK;
	}
	if (!numbers_lag(reply->stat, low->next))
		return PANDO_OK;
	raising->sent = true;
	if (link_is_pandod(o->put->link) && low->next <= INT32_MAX &&
		put_raise(o, 0, 0, (int)low->next) == PANDO_OK)
		return PUT_AGAIN;
	low->unraised = true;
	return PANDO_OK;
}

int numbers_raise(struct numbers *n, struct app *a, struct link *l, struct losses *losses)
{
	while (n->depth > 0)
		leave(n);
	struct put *p = put_new(a, l);
	struct put_one *o;
	p->judge = judge_raise;
	p->own = n;
	for (size_t i = 0; i < n->low_count && (o = put_begin(p, n->low[i].path, 0)) != NULL; i++) {
		struct raising *raising = o->own = rt_calloc(1, sizeof *raising);
		raising->index = i;
		put_sent(o, pando_exists_async(l->client, o->path, NULL, 0, put_done, o));
	}
	int r = put_end(p);
	put_free(p);
	for (size_t i = 0; i < n->low_count && r == OK; i++)
		if (n->low[i].unraised)
			r = raise_slowly(a, l, &n->low[i], losses);
	return r;
}
