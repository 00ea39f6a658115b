#include "tools/pando/lib/access/roles.h"

#include <string.h>

#include "common/policy/policy_warn.h"
#include "schema/runtime/rt_auto.h"
#include "tools/pando/lib/access/shut_out.h"

#define DIGEST "digest:"

static const struct super_node_kind kind = { POLICY_PATH, "roles", "pando-access(1)",
	POLICY_EMPTY_TEXT };

static int read_node(struct app *a, struct super_node *ret_node, struct policy_draft *ret)
{
	struct policy_error error;
	*ret = (struct policy_draft){ 0 };
	int r = super_node_read(a, &kind, ret_node);
	if (r == OK && !policy_draft_init(ret, ret_node->text, &error))
		r = super_node_unparsable(a, ret_node, error);
	return r;
}

int roles_read(struct app *a, struct policy_draft *ret)
{
	struct super_node node;
	int r = read_node(a, &node, ret);
	super_node_done(&node);
	return r;
}

/* *ret_raced: somebody else was first, and nothing was written. */
static int write_text(
	struct app *a, const struct super_node *old, struct rt_slice text, bool *ret_raced)
{
	struct policy_error error;
	struct policy *checked = policy_parse(text, &error);
	if (checked == NULL)
		return app_fail(a, REFUSED, "%s", error.what);
	policy_free(checked);
	return super_node_write(a, old, text, ret_raced);
}

int roles_change(struct app *a, roles_edit_fn *edit, const void *arg, struct policy **ret)
{
	for (int attempt = 0; attempt < SUPER_NODE_ATTEMPTS; attempt++) {
		struct super_node node;
		struct policy_draft roles;
		AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
		bool raced = false;
		int r = read_node(a, &node, &roles);
		if (r == OK)
			r = edit(a, &roles, arg);
		if (r == OK) {
			policy_draft_print(&roles, &text);
			r = write_text(a, &node, rt_slice_of(text.p, text.len), &raced);
		}
		if (r == OK && !raced) {
			struct policy *written = policy_parse(rt_slice_of(text.p, text.len), NULL);
			shut_out_by_roles(a, roles.policy, written);
			if (ret != NULL)
				*ret = written;
			else
				policy_free(written);
		}
		policy_draft_done(&roles);
		super_node_done(&node);
		if (!raced)
			return r;
	}
	return app_fail(a, BAD_VERSION, "others keep changing the roles; try again");
}

struct warning_sink {
	struct app *app;
	const char *file;
	const struct policy_rule *only;
};

static void warn_of_line(void *arg, const struct policy_warning *w)
{
	const struct warning_sink *to = arg;
	const struct policy_rule *rule = w->rule;
	struct rt_slice scheme, id;
	AUTO(rt_buf_done) struct rt_buf shown = { .max = SIZE_MAX };
	if (to->only != NULL && (w->unfinished || !rt_slice_eq(rule->role, to->only->role) ||
					!rt_slice_eq(rule->target, to->only->target)))
		return;
	if (to->file != NULL) {
		rt_buf_fmt(&shown, "%s, line %u", to->file, w->line);
	} else if (rule->rights == 0 && policy_split_identity(rule->target, &scheme, &id)) {
		rt_buf_put(&shown, rule->line.p, rule->line.len - rule->target.len);
		policy_show_identity(&shown, scheme, id);
	} else {
		rt_buf_slice(&shown, rule->line);
	}
	app_warn(to->app, "%.*s: %s", (int)shown.len, (const char *)shown.p, w->what);
}

void roles_warn(struct app *a, const struct policy *policy, const char *file,
	const struct policy_rule *only)
{
	policy_each_warning(policy, warn_of_line, &(struct warning_sink){ a, file, only });
}

/* The length of digest:USER, if the pattern stands for any hash; otherwise 0. */
static size_t without_hash(const char *pattern)
{
	if (strncmp(pattern, DIGEST, strlen(DIGEST)) != 0)
		return 0;
	size_t len = strlen(DIGEST) + strcspn(pattern + strlen(DIGEST), ":");
	return len > strlen(DIGEST) && (pattern[len] == '\0' || strcmp(pattern + len, ":x") == 0)
		       ? len
		       : 0;
}

int roles_check_pattern(struct app *a, const char *pattern)
{
	const char *wrong = policy_check_identity(rt_slice_str(pattern));
	return wrong == NULL || without_hash(pattern) > 0 ? OK : app_fail(a, USAGE, "%s", wrong);
}

bool roles_binding_is(const struct policy_rule *rule, const char *pattern)
{
	size_t len = without_hash(pattern);
	if (rule->rights != 0)
		return false;
	if (len == 0)
		return rt_slice_is(rule->target, pattern);
	return rule->target.len > len && memcmp(rule->target.p, pattern, len) == 0 &&
	       rule->target.p[len] == ':';
}

void roles_show_identity(struct out *o, const struct policy_rule *binding)
{
	struct rt_slice scheme, id;
	AUTO(rt_buf_done) struct rt_buf shown = { .max = SIZE_MAX };
	bool split = policy_split_identity(binding->target, &scheme, &id);
	ASSERT(split);
	policy_show_identity(&shown, scheme, id);
	if (o->json)
		js_text(o, (const char *)shown.p, shown.len);
	else
		out_shown(o, (const char *)shown.p, shown.len);
}

static void put_key(struct out *o, const char *name, struct rt_slice key, struct rt_buf *room)
{
	rt_buf_clear(room);
	policy_show_key(room, key);
	js_key(o, name);
	js_text(o, (const char *)room->p, room->len);
}

void roles_show_target(struct out *o, const struct policy_rule *grant)
{
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	if (o->json) {
		js_key(o, "prefix");
		js_text(o, (const char *)grant->target.p, grant->target.len);
	} else {
		policy_show_target(&text, grant);
		out_shown(o, (const char *)text.p, text.len);
	}
	if (o->json && policy_is_range(grant)) {
		put_key(o, "fromKey", grant->keys.from, &text);
		put_key(o, "toKey", grant->keys.to, &text);
	}
}
