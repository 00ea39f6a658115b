/* multi: several changes that are one. Its lines are create, set, delete and check, as they are typed;
 * and the lines if, then and else, with which a branch can also have get, stat and ls. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/groups.h"
#include "tools/pando/cli/lines.h"
#include "tools/pando/cli/script_line.h"
#include "tools/pando/cli/shell.h"
#include "tools/pando/lib/keyspace/spelling.h"
#include "tools/pando/lib/secrets/secrets.h"
#include "tools/pando/lib/tree/container.h"
#include "tools/pando/lib/tree/guarded_set.h"
#include "tools/pando/lib/tree/node.h"
#include "tools/pando/lib/tree/path_set.h"
#include "tools/pando/tree/batch.h"

/* The lines so far. */
struct script {
	struct batch batch;
	bool from_stdin;
	struct path_set new_keys; /* that lines create by their clients' spelling */
};

static int read_create(struct app *a, struct script *s, const struct call *c, struct step *step)
{
	struct made m;
	int r = made_read(a, c, &m);
	if (r == OK && c->rest_n > 0)
		r = app_fail(a, USAGE, "-- COMMAND is not allowed in a multi");
	/* A directory has no data, so that is a key. */
	if (r == OK && m.node.data_len > 0 && m.node.flags == 0 && m.node.ttl_ms == 0 &&
		!names_a_key(m.path) && keyspace_of(&a->main, m.path) != NULL)
		r = spelling_find_key(a, m.path, false, &step->key);
	if (step->key != NULL)
		path_set_add(&s->new_keys, step->key);
	step->node = m.node;
	step->acl = m.acl;
	step->has_parents = call_has(c, 'p');
	m.acl = NULL;
	step_keep_data(step, m.node.data, m.node.data_len);
	made_done(&m);
	return r;
}

static int read_set(struct app *a, const struct call *c, struct step *step)
{
	struct rt_buf file = { 0 };
	const void *data;
	size_t len;
	if (call_has(c, OPT_ENCRYPT))
		return app_fail(a, USAGE, "in a multi, set cannot --encrypt; run it on its own");
	int r = set_read(a, c, &file, &data, &len);
	if (r == OK)
		step_keep_data(step, data, len);
	step->is_plaintext = call_has(c, OPT_PLAINTEXT);
	step->is_forced = call_has(c, OPT_FORCE_SET) || step->version != PANDO_ANY_VERSION;
	rt_buf_done(&file);
	return r;
}

static int read_check(struct app *a, const struct call *c, struct step *step)
{
	if (call_has(c, 'a') && call_has(c, 'v'))
		return app_fail(
			a, USAGE, "line %d: --absent and -v cannot be combined", step->line);
	step->is_absent = call_has(c, 'a');
	return OK;
}

static int read_delete(struct app *a, const struct call *c, struct step *step)
{
	bool may_be_lock = call_has(c, 'r') || keyspace_of(&a->main, c->args[0]) != NULL ||
			   keyspaces_are_hidden(&a->main);
	if ((call_has(c, 'f') && !may_be_lock) || call_has(c, 'n') || c->n > 1 ||
		(call_has(c, 'r') && call_has(c, 'v')))
		return app_fail(a, USAGE,
			"line %d: in a multi, delete takes only one PATH, and -v VERSION or -r",
			step->line);
	/* Under a chroot the server would do it. */
	if (call_has(c, 'r') && strcmp(c->args[0], "/") == 0)
		return app_fail(
			a, USAGE, "line %d: cannot delete /; name the nodes below it", step->line);
	step->is_recursive = call_has(c, 'r');
	step->is_forced = call_has(c, 'f');
	return limit_read(a, c, &step->limit);
}

static int add_read(struct app *a, struct batch *b, const struct call *c, int line)
{
	const char *verb = c->cmd->name;
	bool get = strcmp(verb, "get") == 0, ls = strcmp(verb, "ls") == 0;
	if (b->conditions == 0 || (!get && !ls && strcmp(verb, "stat") != 0))
		return app_fail(a, USAGE,
			"line %d: %s: a multi may contain only create, set, delete and check, "
			"and after an `if` also get, stat and ls",
			line, verb);
	for (int i = 0; i < OPTS_MAX; i++)
		if (c->value[i] != NULL)
			return app_fail(
				a, USAGE, "line %d: in a multi, %s takes no options", line, verb);
	(void)batch_add(b, line, verb, call_arg(c, 0, "/"));
	return OK;
}

static int add_call(struct app *a, struct script *s, const struct call *c, int line)
{
	const struct opt *opts = c->cmd->opts;
	if (opts != node_create_opts && opts != node_set_opts && opts != node_delete_opts &&
		opts != node_check_opts)
		return add_read(a, &s->batch, c, line);
	struct step *step = batch_add(&s->batch, line, c->cmd->name, c->args[0]);
	if (opts == node_create_opts)
		return read_create(a, s, c, step);
	int r = version_read(a, c, &step->version);
	return r != OK                   ? r
	       : opts == node_set_opts   ? read_set(a, c, step)
	       : opts == node_check_opts ? read_check(a, c, step)
					 : read_delete(a, c, step);
}

static bool is_keyword(const char *word)
{
	return strcmp(word, "if") == 0 || strcmp(word, "then") == 0 || strcmp(word, "else") == 0;
}

static int add_keyword(struct app *a, struct batch *b, const struct words *w, int line)
{
	const char *word = w->word[0];
	bool is_if = strcmp(word, "if") == 0, is_else = strcmp(word, "else") == 0;
	if (b->else_at != 0 || (!is_else && b->n > b->conditions) || (!is_if && b->conditions == 0))
		return app_fail(a, USAGE,
			"line %d: %s is out of place: the `if` lines come first, then the operations, "
			"then one `else`",
			line, word);
	if (is_if) {
		struct condition condition;
		int r = condition_read(a, w, line, &condition);
		if (r == OK)
			batch_add(b, line, "if", condition.path)->condition = condition;
		if (r != OK)
			return r;
		b->conditions++;
	} else if (w->n > 1) {
		return app_fail(a, USAGE, "line %d: %s must be alone on its line", line, word);
	} else if (is_else) {
		b->else_at = b->n;
	}
	return OK;
}

/* As add_call. The server cannot resolve a key that an earlier line creates. */
static int add_spelled_call(struct app *a, struct script *s, struct call *c, int line)
{
	bool is_of_node = c->n > 0 && (c->cmd->flags & (CMD_KEY | CMD_SUBTREE)) && cmd_arg_is_path(c->cmd, 0);
	char *key = is_of_node ? spelling_of_new(&a->main, c->args[0], true, false) : NULL;
	int r = spelling_resolve(a, c);
	bool exists = true;
	if (r == OK && key != NULL && path_set_has(&s->new_keys, key))
		r = spelling_is_known(a, c->args[0], false, &exists);
	if (!exists)
		c->args[0] = key;
	r = r ?: add_call(a, s, c, line);
	rt_free(key);
	return r;
}

static int add_line(struct app *a, struct script *s, const char *text, size_t len, int line)
{
	struct words w;
	struct call c = { 0 };
	int r = OK;
	if (s->from_stdin)
		shell_split(a, &w, text, len);
	else
		script_split(&w, text, len);
	if (w.open != 0)
		r = app_fail(a, USAGE, "line %d: unclosed quote (%c)", line, w.open);
	else if (w.doubt != NULL)
		r = app_fail(a, USAGE, "line %d: %s", line, w.doubt);
	else if (w.n > 0 && is_keyword(w.word[0]))
		r = add_keyword(a, &s->batch, &w, line);
	else if (w.n > 0 && app_parse(&c, NULL, w.word, w.n) != 0)
		r = app_fail(a, USAGE, "line %d: %s", line, c.error);
	else if (w.n > 0)
		r = add_spelled_call(a, s, &c, line);
	call_done(&c);
	words_done(&w);
	return r;
}

static int read_lines(struct app *a, struct script *s, const char *name)
{
	struct lines lines;
	char *text;
	size_t len;
	int r = lines_open(a, &lines, name);
	if (r == OK) /* so that only the lines about keys cost a request */
		r = keyspaces_load(a, &a->main);
	rt_set_init(&s->new_keys.set);
	s->from_stdin = lines.fd == STDIN_FILENO;
	if (r == OK && a->err.terminal && isatty(lines.fd) == 1) {
		out_in(&a->err, DIM, "Enter one operation per line, then Ctrl-D.\n");
		out_flush(&a->err);
	}
	while (r == OK && (r = lines_next(a, &lines, &text, &len)) == OK && text != NULL)
		r = add_line(a, s, text, len, (int)lines.number);
	path_set_clear(&s->new_keys);
	lines_close(&lines);
	return r;
}

static void part_json(struct out *o, const struct step *step, const struct pando_reply *part)
{
	bool get = strcmp(step->verb, "get") == 0;
	js_open(o, '{');
	js_put_str(o, "do", step->verb);
	js_put_str(o, "path", part->path != NULL ? part->path : step->path);
	if (part->result != PANDO_OK)
		js_put_str(o, "error", pando_name(part->result));
	else if (get)
		js_data(o, "data", part->data, part->data_len);
	if (part->stat != NULL)
		js_put_i64(o, "version", part->stat->version);
	if (part->stat != NULL && (get || strcmp(step->verb, "stat") == 0)) {
		js_key(o, "stat");
		stat_json(o, part->stat);
	}
	if (part->names != NULL) {
		js_key(o, "children");
		js_open(o, '[');
		for (size_t i = 0; i < part->names_count; i++)
			js_str(o, part->names[i]);
		js_close(o, ']');
	}
	js_close(o, '}');
}

static void part_show(struct out *o, const struct step *step, const struct pando_reply *part)
{
	out_fmt(o, "%s %s%s\n", step->verb, part->path != NULL ? part->path : step->path,
		part->result != PANDO_OK ? ": no such node" : "");
	if (part->result != PANDO_OK)
		return;
	if (strcmp(step->verb, "get") == 0)
		out_data(o, part->data, part->data_len);
	else if (strcmp(step->verb, "stat") == 0)
		stat_show(o, part->stat);
	for (size_t i = 0; i < part->names_count; i++)
		out_fmt(o, "%s\n", part->names[i]);
}

static void show_parts(struct out *o, const struct batch *b, const struct pando_reply *reply)
{
	const char *branch = reply->number == 0 ? "then" : "else";
	if (b->conditions > 0 && o->json) {
		js_open(o, '{');
		js_put_str(o, "branch", branch);
		js_key(o, "results");
	} else if (b->conditions > 0) {
		out_fmt(o, "%s\n", branch);
	}
	if (o->json)
		js_open(o, '[');
	for (size_t i = 0; i < reply->parts_count; i++)
		(o->json ? part_json : part_show)(o, &batch_branch(b, reply)[i], &reply->parts[i]);
	if (!o->json)
		return;
	js_close(o, ']');
	if (b->conditions > 0)
		js_close(o, '}');
	js_end(o);
}

static int step_failed(struct app *a, const struct step *step, int result)
{
	char path[300], why[600]; /* a long path must leave room for the reason */
	snprintf(path, sizeof path, "%.256s%s", step->path, strlen(step->path) > 256 ? "..." : "");
	if (step->refusal != NULL)
		return step_refuse(a, step);
	text_of_result(a, result, path, why, sizeof why);
	if (set_is_refused_container(result, &step->set)) {
		snprintf(why, sizeof why, "%s" CONTAINER_NEEDS CONTAINER_PERMISSIONS, path);
		result = PANDO_NO_AUTH;
	} else if (result == PANDO_NOT_EMPTY && step->is_recursive) {
		snprintf(why, sizeof why, "%s: " SUBTREE_TOO_LARGE, path);
	} else if (result == PANDO_NODE_EXISTS && strcmp(step->verb, "check") == 0) {
		snprintf(why, sizeof why, "%s: the node exists", path);
	}
	return app_fail(a, status_of(result), "line %d: %s %s; nothing was applied", step->line,
		step->verb, why);
}

/* The condition that the reply names, or NULL. */
static const struct step *condition_of(const struct batch *b, const struct pando_reply *reply)
{
	bool named = reply->number > 0 && (uint64_t)reply->number <= b->conditions;
	return named ? &b->steps[reply->number - 1] : NULL;
}

/* The part that failed, by the number of its line. */
static int tell_failure(struct app *a, const struct batch *b, const struct ask *k)
{
	int result;
	const struct step *failed = batch_failed_step(b, k->reply, &result);
	if (failed != NULL)
		return step_failed(a, failed, result);
	if (condition_of(b, k->reply) != NULL)
		return step_failed(a, condition_of(b, k->reply), k->result);
	if (k->result == PANDO_UNIMPLEMENTED)
		return app_fail(a, FAILED,
			"a multi with if, create -p, delete -r or check --absent " NEEDS_TRANSACTIONS
			"; nothing was applied");
	return app_refused(a, k->result, NULL);
}

static int show_outcome(struct app *a, const struct batch *b, const struct pando_reply *reply)
{
	const struct step *condition = condition_of(b, reply);
	show_parts(&a->out, b, reply);
	if (condition == NULL)
		return OK;
	return app_fail(a, BAD_VERSION, "line %d: the condition on %s does not hold; %s",
		condition->line, condition->path,
		reply->parts_count > 0 ? "the else branch ran" : "nothing was applied");
}

static int multi(struct app *a, const struct call *c)
{
	struct script s = { 0 };
	struct ask *k = NULL;
	int r = read_lines(a, &s, call_arg(c, 0, NULL));
	if (r == OK && s.batch.n > 0)
		r = batch_run(a, &s.batch, &k);
	if (r == OK && k != NULL)
		r = k->result == PANDO_OK ? show_outcome(a, &s.batch, k->reply)
					  : tell_failure(a, &s.batch, k);
	ask_free(k);
	batch_done(&s.batch);
	return r;
}

static const struct cmd cmds[] = {
	{ "multi", "[FILE]", "apply the operations in a file or on standard input atomically", NULL,
		multi, CMD_WRITES | CMD_BULK,
		.example = "echo 'set /demo/db multi' >operations; pando multi operations" },
	{ 0 },
};

const struct group group_multi = { "Transactions", "pando-node", cmds, NULL };
