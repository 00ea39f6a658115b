/* Watches that wait for one change, or stay while the shell goes on. */
#include "tools/pando/lib/tree/watching.h"

#include <string.h>
#include <time.h>

#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/shell.h"
#include "tools/pando/lib/job/run.h"

const char *event_name(enum pando_event_type type)
{
	static const char *const names[] = { "?", "created", "deleted", "changed", "children",
		"missed", "ended" };
	return (size_t)type < sizeof names / sizeof names[0] ? names[type] : names[0];
}

void event_show(struct out *o, enum pando_event_type type, const char *path, int64_t zxid)
{
	char when[32];
	text_time(when, app_wall_ms(), o->json);
	if (o->json) {
		js_open(o, '{');
		js_put_str(o, "time", when);
		js_put_str(o, "event", event_name(type));
		js_put_str(o, "path", path);
		if (zxid > 0)
			js_put_i64(o, "zxid", zxid);
		return; /* the caller may add something, and closes it */
	}
	out_in(o, DIM, when);
	out_fmt(o, "  %-8s  ", event_name(type));
	out_shown(o, path, strlen(path));
}

int event_run(struct app *a, char *const *argv, const char *name, const char *node, int64_t at)
{
	char zxid[40];
	size_t len = strlen(node) + 20;
	char *event = rt_alloc(40), *path = rt_alloc(len);
	snprintf(event, 40, "PANDO_EVENT=%s", name);
	snprintf(path, len, "PANDO_PATH=%s", node);
	snprintf(zxid, sizeof zxid, "PANDO_ZXID=%lld", (long long)at);
	const char *env[] = { event, path, zxid };
	int r = run_program(a, argv, env, 3, NULL);
	rt_free(event);
	rt_free(path);
	return r;
}

/* A whole line; in the shell, above the prompt. */
static void tell(struct app *a, const struct pando_event *e)
{
	struct out *o = shell_news(a);
	shell_above(a);
	event_show(o, e->type, e->path, e->zxid);
	if (o->json)
		js_close(o, '}');
	js_end(o);
	out_flush(o);
	shell_below(a);
}

static void on_event(struct pando *c, const struct pando_event *e, void *arg)
{
	struct waiter *w = arg;
	w->fired = true;
	w->ended = e->type == PANDO_EVENT_ENDED;
	/* that the shell closes its session is no news */
	if (!w->kept || (e->type != PANDO_EVENT_ENDED && !w->app->mute_watches))
		tell(w->app, e);
	if (w->kept && (!w->lasting || e->type == PANDO_EVENT_ENDED))
		waiter_free(w);
}

struct waiter *waiter_new(struct app *a, const char *path, bool wanted)
{
	if (!wanted)
		return NULL;
	size_t len = strlen(path) + 1;
	struct waiter *w = rt_calloc(1, sizeof *w + len);
	w->app = a;
	memcpy(w->path, path, len);
	w->watch = pando_watch_new(a->main.client, on_event, w);
	if (w->watch == NULL)
		rt_panic(__FILE__, __LINE__, "out of memory");
	return w;
}

struct pando_watch *waiter_watch(const struct waiter *w) { return w != NULL ? w->watch : NULL; }

void waiter_keep(struct waiter *w)
{
	w->kept = true;
	w->next = w->app->waiters;
	w->app->waiters = w;
}

int waiter_end(struct waiter *w, int r)
{
	if (w == NULL)
		return r;
	struct app *a = w->app;
	if (r == OK && a->shell != NULL && !w->fired) {
		waiter_keep(w);
		return OK;
	}
	out_flush(&a->out);
	while (r == OK && !w->fired) {
		r = app_turn(a, -1, -1);
		if (r != OK)
			app_stopped(a, r);
	}
	if (r == OK && w->ended)
		r = app_fail(
			a, NO_SERVER, "%s: the session has ended, so the watch is gone", w->path);
	waiter_free(w);
	return r;
}

void waiter_free(struct waiter *w)
{
	for (struct waiter **p = &w->app->waiters; w->kept && *p != NULL; p = &(*p)->next) {
		if (*p == w) {
			*p = w->next;
			break;
		}
	}
	pando_watch_free(w->watch);
	rt_free(w);
}
