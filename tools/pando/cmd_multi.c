/* multi: several changes that are one. Its lines are create, set, delete and check, as they are typed. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "schema/runtime/rt_mem.h"
#include "tools/pando/groups.h"
#include "tools/pando/lines.h"
#include "tools/pando/node.h"
#include "tools/pando/shell.h"

/* One line that holds an operation. */
struct step {
	int line;
	const char *verb;
	char *path;
};

struct batch {
	struct pando_multi *multi;
	struct step *steps;
	size_t n, cap;
	bool from_stdin;
};

static void add_step(struct batch *b, int line, const char *verb, const char *path)
{
	if (b->n == b->cap) {
		b->cap = b->cap != 0 ? 2 * b->cap : 16;
		b->steps = rt_realloc(b->steps, b->cap * sizeof *b->steps);
	}
	size_t len = strlen(path) + 1;
	b->steps[b->n] = (struct step){ line, verb, rt_alloc(len) };
	memcpy(b->steps[b->n++].path, path, len);
}

static int add_create(struct app *a, struct batch *b, const struct call *c)
{
	struct made m;
	int r = made_read(a, c, &m);
	if (r == OK && (call_has(c, 'p') || c->rest_n > 0))
		r = app_fail(a, USAGE,
			"-p and -- are not allowed in a multi; create the parents on earlier lines");
	if (r == OK)
		pando_multi_create(b->multi, m.path, &m.node);
	made_done(&m);
	return r;
}

static int add_call(struct app *a, struct batch *b, const struct call *c, int line)
{
	const char *verb = c->cmd->name, *path = c->args[0];
	struct rt_buf file = { 0 };
	const void *data;
	size_t len;
	int version = PANDO_ANY_VERSION, r = OK;
	if (c->cmd->opts != node_create_opts && c->cmd->opts != node_set_opts &&
		c->cmd->opts != node_delete_opts && c->cmd->opts != node_check_opts)
		return app_fail(a, USAGE,
			"line %d: %s: a multi may contain only create, set, delete and check", line,
			verb);
	if (c->cmd->opts != node_create_opts)
		r = version_read(a, c, &version);
	if (r != OK)
		return r;
	if (c->cmd->opts == node_create_opts) {
		r = add_create(a, b, c);
	} else if (c->cmd->opts == node_set_opts) {
		r = set_read(a, c, &file, &data, &len);
		if (r == OK)
			pando_multi_set(b->multi, path, data, len, version);
		rt_buf_done(&file);
	} else if (c->cmd->opts == node_check_opts) {
		pando_multi_check(b->multi, path, version);
	} else if (call_has(c, 'r') || call_has(c, 'f') || call_has(c, 'n') || c->n > 1) {
		r = app_fail(a, USAGE,
			"line %d: in a multi, delete takes only one PATH and -v VERSION", line);
	} else {
		pando_multi_delete(b->multi, path, version);
	}
	if (r == OK)
		add_step(b, line, verb, path);
	return r;
}

static int add_line(struct app *a, struct batch *b, const char *text, size_t len, int line)
{
	struct words w;
	struct call c = { 0 };
	int r = OK;
	if (b->from_stdin)
		shell_split(a, &w, text, len);
	else
		words_split(&w, text, len);
	if (w.open != 0)
		r = app_fail(a, USAGE, "line %d: unclosed quote (%c)", line, w.open);
	else if (w.n > 0 && app_parse(&c, w.word, w.n) != 0)
		r = app_fail(a, USAGE, "line %d: %s", line, c.error);
	else if (w.n > 0)
		r = add_call(a, b, &c, line);
	call_done(&c);
	words_done(&w);
	return r;
}

static int read_lines(struct app *a, struct batch *b, const char *name)
{
	struct lines lines;
	char *text;
	size_t len;
	int r = lines_open(a, &lines, name);
	b->from_stdin = lines.fd == STDIN_FILENO;
	if (r == OK && a->err.terminal && isatty(lines.fd) == 1) {
		out_in(&a->err, DIM, "Enter one operation per line, then Ctrl-D.\n");
		out_flush(&a->err);
	}
	while (r == OK && (r = lines_next(a, &lines, &text, &len)) == OK && text != NULL)
		r = add_line(a, b, text, len, (int)lines.number);
	lines_close(&lines);
	return r;
}

static void show_parts(struct out *o, const struct batch *b, const struct pando_reply *reply)
{
	if (o->json)
		js_open(o, '[');
	for (size_t i = 0; i < b->n && i < reply->parts_count; i++) {
		const struct pando_reply *part = &reply->parts[i];
		const char *path = part->path != NULL ? part->path : b->steps[i].path;
		if (o->json) {
			js_open(o, '{');
			js_put_str(o, "do", b->steps[i].verb);
			js_put_str(o, "path", path);
			if (part->stat != NULL)
				js_put_i64(o, "version", part->stat->version);
			js_close(o, '}');
		} else {
			out_fmt(o, "%s %s\n", b->steps[i].verb, path);
		}
	}
	if (o->json) {
		js_close(o, ']');
		js_end(o);
	}
}

/* The part that failed, by the number of its line. */
static int tell_failure(struct app *a, const struct batch *b, const struct ask *k)
{
	for (size_t i = 0; i < b->n && i < k->reply->parts_count; i++) {
		int result = k->reply->parts[i].result;
		if (result == PANDO_OK || result == PANDO_RUNTIME_INCONSISTENCY)
			continue;
		char why[600];
		text_of_result(a, result, b->steps[i].path, why, sizeof why);
		return app_fail(a, status_of(result), "line %d: %s %s; nothing was applied",
			b->steps[i].line, b->steps[i].verb, why);
	}
	return app_refused(a, k->result, NULL);
}

static int multi(struct app *a, const struct call *c)
{
	struct batch b = { .multi = pando_multi_new(a->main.client) };
	int r = read_lines(a, &b, call_arg(c, 0, NULL));
	if (r == OK && b.n > 0) {
		struct ask *k = ask_new();
		k->quiet = true;
		r = ask_wait(
			a, k, pando_multi_run_async(a->main.client, b.multi, 0, ask_done, k), NULL);
		if (r == OK)
			show_parts(&a->out, &b, k->reply);
		else if (k->result != PANDO_OK)
			r = tell_failure(a, &b, k);
		ask_free(k);
	}
	for (size_t i = 0; i < b.n; i++)
		rt_free(b.steps[i].path);
	rt_free(b.steps);
	pando_multi_free(b.multi);
	return r;
}

static const struct cmd cmds[] = {
	{ "multi", "[FILE]", "apply the operations in a file or on standard input atomically", NULL,
		multi, 0 },
	{ 0 },
};

const struct group group_multi = { "Transactions", "pando-node", cmds, NULL };
