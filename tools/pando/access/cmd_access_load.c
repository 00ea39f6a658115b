/* access load: replaces the policy with a file's, and says what that changes. */
#include "common/policy/policy_change.h"
#include "common/text/path.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_text.h"
#include "tools/pando/cli/lines.h"
#include "tools/pando/lib/access/administrators.h"
#include "tools/pando/lib/access/roles.h"

#define BLANKS " \t"

/* Servers take single spaces between fields, and none around a line. People indent and align. */
static int put_line(struct app *a, const struct lines *from, char *line, struct rt_buf *text)
{
	for (size_t len = strlen(line); len > 0 && strchr(BLANKS, line[len - 1]) != NULL; len--)
		line[len - 1] = '\0';
	line += strspn(line, BLANKS);
	if (*line == '#')
		*line = '\0';
	if (strstr(line, " #") != NULL)
		return app_fail(a, USAGE, "%s, line %llu: a comment needs a line of its own",
			from->name, (unsigned long long)from->number);
	bool four = strncmp(line, "grant", 5) == 0 || strncmp(line, "limit", 5) == 0;
	int fields = strncmp(line, "range", 5) == 0  ? 5
		     : four                          ? 3
		     : strncmp(line, "bind", 4) == 0 ? 2
						     : 1;
	for (size_t n; fields > 0 && line[n = strcspn(line, BLANKS)] != '\0'; fields--) {
		rt_buf_fmt(text, "%.*s ", (int)n, line);
		line += n + strspn(line + n, BLANKS);
	}
	rt_buf_fmt(text, "%s\n", line);
	return OK;
}

/* A line that was pasted from a web page looks right, so the parser's complaint would not help. */
static bool has_no_break_space(struct rt_slice text, unsigned line_number)
{
	const uint8_t *space = text.len > 0 ? memmem(text.p, text.len, "\xc2\xa0", 2) : NULL;
	unsigned number = 1;
	for (const uint8_t *at = text.p; space != NULL && at < space; at++)
		number += *at == '\n';
	return space != NULL && number == line_number;
}

/* *ret is NULL, after a message, unless this returns OK. */
static int read_policy(struct app *a, const char *name, struct policy **ret)
{
	struct lines lines;
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	struct policy_error error;
	char *line;
	size_t len;
	int r = lines_open(a, &lines, name);
	while (r == OK && text.len <= POLICY_BYTES_MAX &&
		(r = lines_next(a, &lines, &line, &len)) == OK && line != NULL)
		r = put_line(a, &lines, line, &text);
	*ret = r == OK ? policy_parse(rt_slice_of(text.p, text.len), &error) : NULL;
	if (r == OK && *ret == NULL && has_no_break_space(rt_buf_view(&text), error.line))
		error.what = "the line has a no-break space; retype it";
	if (r == OK && *ret == NULL)
		r = error.line > 0 ? app_fail(a, USAGE, "%s, line %u: %s", lines.name, error.line,
					     error.what)
				   : app_fail(a, USAGE, "%s: %s", lines.name, error.what);
	if (r == OK)
		roles_warn(a, *ret, lines.name, NULL);
	lines_close(&lines);
	return r;
}

struct load {
	const struct policy *policy;
	bool may_change_administrators;
	struct rt_buf *changes; /* a line for each */
};

/* Appends who has the right s or b in one draft, and not in the other. */
static void put_only_in(struct rt_buf *out, const struct policy_draft *roles,
	const struct policy_draft *other, uint32_t right, const char *verb)
{
	AUTO(path_list_done) struct path_list own = administrators_with(roles, right);
	AUTO(path_list_done) struct path_list others = administrators_with(other, right);
	for (size_t i = 0, k = 0; i < own.count; i++) {
		struct rt_slice scheme, id;
		while (k < others.count && path_order(others.paths[k], own.paths[i]) < 0)
			k++;
		if ((k < others.count && strcmp(others.paths[k], own.paths[i]) == 0) ||
			!policy_split_identity(rt_slice_str(own.paths[i]), &scheme, &id))
			continue;
		rt_buf_str(out, out->len > 0 ? ", " : "");
		policy_show_identity(out, scheme, id);
		rt_buf_fmt(out, " would %s the right %s", verb,
			right == POLICY_BACKUP ? "to take backups" : "to administer");
	}
}

/* It runs on the very version that is then replaced, so no other change can slip past the check. */
static int replace_all(struct app *a, struct policy_draft *roles, const void *arg)
{
	const struct load *load = arg;
	AUTO(rt_buf_done) struct rt_buf before = { .max = SIZE_MAX };
	AUTO(rt_buf_done) struct rt_buf after = { .max = SIZE_MAX };
	AUTO(rt_buf_done) struct rt_buf named = { .max = SIZE_MAX };
	AUTO(policy_draft_done) struct policy_draft old = { 0 };
	policy_draft_replace(&old, roles->policy);
	policy_draft_replace(roles, load->policy);
	policy_draft_print(&old, &before);
	policy_draft_print(roles, &after);
	rt_buf_clear(load->changes);
	policy_describe_change(rt_buf_view(&before), rt_buf_view(&after), "\n", load->changes);
	for (uint32_t right = POLICY_ADMINISTRATOR; right <= POLICY_BACKUP; right *= 2) {
		put_only_in(&named, roles, &old, right, "get");
		put_only_in(&named, &old, roles, right, "lose");
	}
	if (named.len == 0 || load->may_change_administrators)
		return OK;
	return app_fail(a, FAILED,
		"%s, so nothing was changed; if that is meant, add --administrators",
		rt_buf_text(&named));
}

static void show_changes(struct out *o, struct rt_buf *changes)
{
	char *rest = changes->len > 0 ? rt_buf_text(changes) : NULL;
	for (const char *line; (line = strsep(&rest, "\n")) != NULL; js_end(o)) {
		if (!o->json) {
			out_name(o, line);
			continue;
		}
		js_open(o, '{');
		js_put_str(o, "change", line);
		js_close(o, '}');
	}
}

int access_load(struct app *a, const struct call *c)
{
	struct policy *policy;
	AUTO(rt_buf_done) struct rt_buf changes = { .max = SIZE_MAX };
	AUTO(policy_draft_done) struct policy_draft roles = { 0 };
	int r = read_policy(a, c->args[0], &policy);
	const struct load load = { policy, call_has(c, 'a'), &changes };
	if (r == OK && call_has(c, 'n'))
		r = roles_read(a, &roles) ?: replace_all(a, &roles, &load);
	else if (r == OK)
		r = roles_change(a, replace_all, &load, NULL);
	if (r == OK || call_has(c, 'n'))
		show_changes(&a->out, &changes);
	policy_free(policy);
	return r;
}
