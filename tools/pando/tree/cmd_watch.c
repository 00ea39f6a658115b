/* watch: the stream of changes. */
#include <stdlib.h>
#include <string.h>

#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/groups.h"
#include "tools/pando/lib/tree/watching.h"
#include "tools/pando/tree/watch_history.h"

/* An event that waits to be shown. */
struct news {
	struct news *next;
	enum pando_event_type type;
	int64_t zxid;
	bool is_refusal;
	char path[];
};

struct stream {
	struct news *first, **end;
	struct pando_watch **watches;
	int n;
};

static void add_news(struct stream *s, const struct pando_event *e, bool is_refusal)
{
	size_t len = strlen(e->path) + 1;
	struct news *n = rt_alloc(sizeof *n + len);
	*n = (struct news){ .type = e->type, .zxid = e->zxid, .is_refusal = is_refusal };
	memcpy(n->path, e->path, len);
	*s->end = n;
	s->end = &n->next;
}

static void on_event(struct pando *, const struct pando_event *e, void *s) { add_news(s, e, false); }
static void on_refusal(struct pando *, const struct pando_event *e, void *s) { add_news(s, e, true); }

/* Its data as they are now, for -v: they may be newer than the event. */
static struct ask *read_data(struct app *a, const struct news *n)
{
	if (n->type != PANDO_EVENT_CREATED && n->type != PANDO_EVENT_CHANGED)
		return NULL;
	struct ask *k = ask_new_quiet();
	if (ask_wait(a, k, pando_get_async(a->main.client, n->path, NULL, 0, ask_done, k),
		    n->path) == OK)
		return k;
	ask_free(k);
	return NULL;
}

static int show(struct app *a, const struct call *c, const struct news *n)
{
	struct out *o = &a->out;
	struct ask *k = call_has(c, 'v') ? read_data(a, n) : NULL;
	event_show(o, n->type, n->path, n->zxid);
	if (o->json && k != NULL)
		js_data(o, "data", k->reply->data, k->reply->data_len);
	if (o->json)
		js_close(o, '}');
	else if (k != NULL && k->reply->data != NULL) {
		out_str(o, " = ");
		out_shown(o, k->reply->data, k->reply->data_len);
	}
	js_end(o);
	ask_free(k);
	return out_flush(o) == 0 ? OK : FAILED;
}

static int set_watches(struct app *a, const struct call *c, struct stream *s)
{
	int r = OK;
	s->watches = rt_calloc((size_t)c->n, sizeof(struct pando_watch *));
	for (; r == OK && s->n < c->n; s->n++) {
		const char *path = c->args[s->n];
		struct pando_watch *w = pando_watch_new(a->main.client, on_event, s);
		struct ask *k = ask_new();
		s->watches[s->n] = w;
		if (w != NULL)
			pando_watch_on_refusal(w, on_refusal);
		r = ask_wait(a, k, pando_watch_add_async(w, path, call_has(c, 'r'), 0, ask_done, k),
			path);
		ask_free(k);
	}
	return r;
}

static int watch(struct app *a, const struct call *c)
{
	int64_t count = INT64_MAX;
	const char *text = call_value(c, 'n');
	if (text != NULL && !text_number(text, 1, INT64_MAX, &count))
		return app_fail(a, USAGE, "-n %s: expected a number of events", text);
	if (call_has(c, OPT_COALESCE) && c->rest_n == 0)
		return app_fail(a, USAGE, "--coalesce needs a command, after --");
	if (call_has(c, OPT_FROM))
		return watch_history(a, c, count);
	struct stream s = { .end = &s.first };
	int r = set_watches(a, c, &s);
	if (r == OK && a->err.terminal && !a->out.json) {
		out_in(&a->err, DIM, "watching; press Ctrl-C to stop\n");
		out_flush(&a->err);
	}
	while (r == OK && count > 0) {
		struct news *n = s.first;
		if (app_told_to_end()) {
			r = INTERRUPTED;
			continue;
		}
		if (n == NULL) {
			r = app_turn(a, -1, -1);
			if (r != OK && r != INTERRUPTED)
				app_stopped(a, r);
			else if (r == INTERRUPTED && a->shell != NULL && a->out.terminal)
				out_char(&a->out, '\n'); /* behind the ^C */
			continue;
		}
		s.first = n->next;
		if (s.first == NULL)
			s.end = &s.first;
		if (n->is_refusal) {
			r = app_fail(a, NOT_ALLOWED,
				"%s: you may no longer read it, so the watch has ended; see `acl get` and "
				"`access test`",
				n->path);
			rt_free(n);
			continue;
		}
		if (call_has(c, OPT_COALESCE) && s.first != NULL && n->type != PANDO_EVENT_ENDED) {
			rt_free(n);
			continue;
		}
		r = c->rest_n > 0 ? event_run(a, c->rest, event_name(n->type), n->path, n->zxid)
				  : show(a, c, n);
		if (r == OK && n->type == PANDO_EVENT_ENDED)
			r = app_fail(a, NO_SERVER,
				"%s: the session has ended, so the watch is gone", n->path);
		rt_free(n);
		count--;
	}
	for (int i = 0; i < s.n; i++)
		pando_watch_free(s.watches[i]);
	rt_free(s.watches);
	for (struct news *n = s.first, *next; n != NULL; n = next) {
		next = n->next;
		rt_free(n);
	}
	return r;
}

static const struct opt watch_opts[] = {
	{ OPT_COALESCE, "coalesce", NULL, "run the command once for all events that are waiting" },
	{ OPT_FROM, "from", POINT, "begin after this point, with old and new values" },
	{ 'n', "count", "N", "exit after N events" },
	{ 'r', "recursive", NULL, "watch all descendants too" },
	{ 'v', "values", NULL, "also print the node's data" },
	{ 0 },
};

static const struct cmd cmds[] = {
	{ "watch", "PATH... [-- COMMAND...]", "print every change, or run a command for each",
		watch_opts, watch, CMD_SUBTREE | CMD_READS | CMD_VARIES,
		.example = "pando watch -r -n 1 --from $START /demo" },
	{ 0 },
};

const struct group group_watch = { "Watches", "pando-watch", cmds, NULL };
