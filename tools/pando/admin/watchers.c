/* Each member knows only its own clients' watches, so all are asked: those that -s names, and then the rest at the
 * addresses in the member list. A reply names its member, since an address may be a load balancer's. */
#include "tools/pando/admin/watchers.h"

#include <jansson.h>

#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "schema/runtime/rt_text.h"
#include "tools/pando/admin/voters.h"
#include "tools/pando/cli/layout.h"
#include "tools/pando/lib/secrets/secrets.h"

struct survey {
	struct app *app;
	const char *path;
	struct out table;
	bool is_seen[VOTERS_IDS];
	bool has_rows, is_only_own;
};

static const char *text_of(const json_t *watch, const char *key)
{
	return json_string_value(json_object_get(watch, key));
}

static void show_json(struct out *o, const json_t *watch, int64_t member)
{
	static const char *const keys[] = { "session", "account", "client", "port", "kind", "path",
		"fromKey", "toKey", NULL };
	js_open(o, '{');
	for (const char *const *key = keys; *key != NULL; key++)
		if (json_object_get(watch, *key) != NULL)
			js_put_str(o, *key, text_of(watch, *key));
	js_put_i64(o, "member", member);
	js_close(o, '}');
	js_end(o);
}

static void show_row(struct survey *s, const json_t *watch, int64_t member)
{
	struct out *o = &s->table;
	if (!s->has_rows)
		out_fmt(o, "%-18s\t %-12s\t %-21s\t %6s\t %-9s\t %-10s\t %s\n", "SESSION",
			"ACCOUNT", "CLIENT", "MEMBER", "PORT", "KIND", "PATH");
	s->has_rows = true;
	out_fmt(o, "%-18s\t %-12s\t %-21s\t %6lld\t %-9s\t %-10s\t ",
		text_of(watch, "session") ?: "-", text_of(watch, "account") ?: "-",
		text_of(watch, "client") ?: "-", (long long)member, text_of(watch, "port") ?: "-",
		text_of(watch, "kind") ?: "-");
	out_name(o, text_of(watch, "path") ?: "-");
	if (text_of(watch, "toKey") != NULL)
		out_fmt(o, " [%s, %s)", text_of(watch, "fromKey") ?: "", text_of(watch, "toKey"));
	out_char(o, '\n');
}

static json_t *next_line(char **inout_rest)
{
	const char *line = strsep(inout_rest, "\n");
	return line != NULL ? json_loads(line, JSON_ALLOW_NUL, NULL) : NULL;
}

/* An answer that is no list is a sentence, which becomes the server's trouble. */
static void take_answer(struct survey *s, struct four *f)
{
	char *rest = f->answer.len > 0 ? (char *)f->answer.p : NULL;
	json_t *head = next_line(&rest), *id = json_object_get(head, "member");
	int64_t member = json_integer_value(id);
	if (id == NULL && f->answer.len > 0)
		(void)snprintf(f->trouble, sizeof f->trouble, "%s", (const char *)f->answer.p);
	if (id != NULL && member >= 0 && member < VOTERS_IDS && !s->is_seen[member]) {
		s->is_seen[member] = true;
		s->is_only_own |= json_is_true(json_object_get(head, "onlyOwn"));
		for (json_t *watch; (watch = next_line(&rest)) != NULL; json_decref(watch))
			if (s->app->out.json)
				show_json(&s->app->out, watch, member);
			else
				show_row(s, watch, member);
	}
	json_decref(head);
}

/* Asks these servers, and appends a line for each that has no list. */
static int ask_servers(struct survey *s, const char *servers, struct rt_buf *troubles)
{
	struct app *a = s->app;
	struct four *replies;
	const char *given = a->servers;
	int count;
	a->servers = servers;
	int r = four_ask_about(a, "wchr", s->path, &replies, &count);
	a->servers = given;
	for (int i = 0; r == OK && i < count; i++) {
		take_answer(s, &replies[i]);
		if (*replies[i].trouble != '\0')
			rt_buf_fmt(troubles, "%s: %s\n", replies[i].server, replies[i].trouble);
	}
	four_done(replies, count);
	return r;
}

/* Appends the members whose watches are missing to `unseen`. */
static int ask_all(struct survey *s, struct rt_buf *troubles, struct rt_buf *unseen)
{
	struct app *a = s->app;
	AUTO(rt_buf_done) struct rt_buf members = { .max = SIZE_MAX };
	AUTO(rt_buf_done) struct rt_buf others = { .max = SIZE_MAX };
	int r = ask_servers(s, a->servers, troubles) ?: voters_read_members(a, &members);
	if (r == NOT_ALLOWED || r == NO_NODE) {
		app_forget(a);
		rt_buf_str(unseen,
			"any that -s does not name, since you may not read the member list");
		return OK;
	}
	for (long id = 0; r == OK && id < VOTERS_IDS; id++)
		if (!s->is_seen[id])
			voters_put_address(a, &members, id, &others);
	if (r == OK && others.len > 0)
		r = ask_servers(s, rt_buf_text(&others) + 1, troubles); /* after the first comma */
	for (long id = 0; r == OK && id < VOTERS_IDS; id++) {
		rt_buf_clear(&others);
		if (!s->is_seen[id])
			voters_put_address(a, &members, id, &others);
		if (others.len > 0)
			rt_buf_fmt(unseen, "%s%ld", unseen->len > 0 ? ", " : "", id);
	}
	return r;
}

int watchers_run(struct app *a, const struct call *c)
{
	if (!link_is_pandod(&a->main))
		return app_fail(a, FAILED,
			"this needs pandod as the server; ZooKeeper has the four-letter command wchp");
	AUTO(rt_freep) char *path = full_path(link_chroot(&a->main), call_arg(c, 0, "/"));
	AUTO(rt_buf_done) struct rt_buf troubles = { .max = SIZE_MAX };
	AUTO(rt_buf_done) struct rt_buf unseen = { .max = SIZE_MAX };
	struct survey s = { a, path, .table = layout_table_begin(&a->out) };
	int r = ask_all(&s, &troubles, &unseen);
	layout_table_end(&a->out, &s.table, "l0 l4 l3 r1 l2 l0 l0", true);
	bool has_any = memchr(s.is_seen, true, sizeof s.is_seen) != NULL;
	if (r == OK && s.is_only_own)
		app_warn(a, "these are only your own watches; the others need the right m");
	if (r != OK || (has_any && unseen.len == 0))
		return r;
	for (char *rest = rt_buf_text(&troubles); *rest != '\0';)
		app_warn(a, "%s", strsep(&rest, "\n"));
	return has_any ? app_fail(a, DEGRADED,
				 "the watches at these members are missing: %s; if they are up, name them with -s",
				 rt_buf_text(&unseen))
		       : app_fail(a, NO_SERVER, "no member has listed its watches");
}
