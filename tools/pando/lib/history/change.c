/* Showing changes. Paths, data and identities are other people's text, and always escaped. */
#include "tools/pando/lib/history/change.h"

#include "common/history/past_changeset.h"
#include "schema/runtime/rt_auto.h"
#include "tools/pando/cli/layout.h"
#include "tools/pando/lib/history/line_diff.h"
#include "tools/pando/lib/tree/node.h"

void moment_text(char *ret, int64_t unix_ms)
{
	if (unix_ms <= 0) {
		snprintf(ret, MOMENT_SIZE, "an unknown time");
		return;
	}
	text_time(ret, unix_ms, false);
	size_t len = strlen(ret);
	snprintf(ret + len, MOMENT_SIZE - len, ".%03d", (int)(unix_ms % 1000));
}

static void put_description(struct out *o, const struct pando_change *change,
	void (*put)(struct out *o, const char *text, size_t len))
{
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX / 4 };
	past_describe(&text, change);
	put(o, (const char *)text.p, text.len);
}

void change_describe(struct out *o, const struct pando_change *change)
{
	put_description(o, change, out_shown);
}

void change_show_client(struct out *o, const struct pando_change *change)
{
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX / 4 };
	past_put_client(&text, change);
	out_shown(o, (const char *)text.p, text.len);
}

static const char *type_of(const struct pando_stat *s)
{
	if (s->ephemeral_owner != 0)
		return "ephemeral";
	return s->container ? "container" : s->ttl_ms > 0 ? "ttl" : "persistent";
}

static void show_type(struct out *o, const struct pando_stat *s)
{
	out_str(o, type_of(s));
	if (s->ephemeral_owner != 0)
		out_fmt(o, " of session 0x%llx", (unsigned long long)s->ephemeral_owner);
	if (s->ttl_ms > 0) {
		out_char(o, ' ');
		past_put_duration(&o->buf, s->ttl_ms);
	}
}

static void show_acl(struct out *o, const struct pando_acl *acl)
{
	for (const struct pando_acl *entry = acl; entry != NULL && entry->scheme != NULL; entry++) {
		out_str(o, entry != acl ? "," : "");
		acl_show(o, entry, true);
	}
}

static struct rt_slice data_of(const struct pando_past_node *node)
{
	return node != NULL ? rt_slice_of(node->data, node->data_len) : rt_slice_of(NULL, 0);
}

static void show_one_version(struct out *o, const struct pando_past_node *node, bool created)
{
	ASSERT(node != NULL);
	if (!acl_is_open(node->acl)) {
		out_str(o, "    acl: ");
		show_acl(o, node->acl);
		out_char(o, '\n');
	}
	if (node->data_len > 0)
		line_diff(o, data_of(created ? NULL : node), data_of(created ? node : NULL));
}

static void show_attributes(
	struct out *o, const struct pando_past_node *from, const struct pando_past_node *to)
{
	int64_t before = from->stat->ephemeral_owner, after = to->stat->ephemeral_owner;
	if (before != after)
		out_fmt(o, "    lease: %s\n",
			before == 0  ? "attached"
			: after == 0 ? "detached"
				     : "replaced");
	if (from->key_flags != to->key_flags)
		out_fmt(o, "    flags: %llu -> %llu\n", (unsigned long long)from->key_flags,
			(unsigned long long)to->key_flags);
}

void versions_show(
	struct out *o, const struct pando_past_node *from, const struct pando_past_node *to)
{
	if (from == NULL || to == NULL) {
		show_one_version(o, to != NULL ? to : from, to != NULL);
		return;
	}
	unsigned what = past_compare(from, to);
	if (what & PAST_DIFF_TYPE) {
		out_str(o, "    type: ");
		show_type(o, from->stat);
		out_str(o, " -> ");
		show_type(o, to->stat);
		out_char(o, '\n');
	}
	if (what & PAST_DIFF_ATTRIBUTES)
		show_attributes(o, from, to);
	if (what & PAST_DIFF_ACL) {
		out_str(o, "    acl: ");
		show_acl(o, from->acl);
		out_str(o, " -> ");
		show_acl(o, to->acl);
		out_char(o, '\n');
	}
	bool has_only_attributes = what & PAST_DIFF_ATTRIBUTES &&
				   rt_slice_eq(data_of(from), data_of(to));
	if (what & PAST_DIFF_DATA && !has_only_attributes)
		line_diff(o, data_of(from), data_of(to));
}

void change_show(struct out *o, const struct pando_change *change, unsigned details)
{
	char when[MOMENT_SIZE];
	moment_text(when, change->time_ms);
	out_colour(o, DIM);
	out_fmt(o, "%s  zxid 0x%llx  ", when, (unsigned long long)change->zxid);
	out_colour(o, PLAIN);
	if (details & CHANGE_PATH && change->path != NULL) {
		out_colour(o, BOLD);
		out_name(o, change->path);
		out_colour(o, PLAIN);
		out_str(o, "  ");
	}
	change_describe(o, change);
	if (change->command != NULL && !(details & CHANGE_PATH) && past_is_lasting(change))
		out_fmt(o, "  [%s %s]", change->command->verb,
			past_id_format(past_id_of(change)).text);
	out_char(o, '\n');
	layout_wrap(o, LAYOUT_INDENT);
	if (!(details & CHANGE_VALUES) || change->path == NULL)
		return;
	versions_show(o, change->before, change->after);
	if ((change->after != NULL ? change->after : change->before)->unknown != 0)
		out_str(o, "    (data purged, or only for the super user)\n");
}

void session_json(struct out *o, const char *key, int64_t id)
{
	char text[24];
	snprintf(text, sizeof text, "0x%llx", (unsigned long long)id);
	js_put_str(o, key, id != 0 ? text : NULL);
}

static void version_json(struct out *o, const struct pando_past_node *node, unsigned details)
{
	if (node == NULL) {
		js_null(o);
		return;
	}
	js_open(o, '{');
	if (node->unreadable || node->unknown & (PANDO_UNKNOWN_DATA | PANDO_UNKNOWN_SUBTREE)) {
		js_put_str(o, "error", node->unreadable ? "forbidden" : "unknown");
		js_close(o, '}');
		return;
	}
	bool is_leased = node->key_role == PANDO_ROLE_KEY && node->stat->ephemeral_owner != 0;
	js_put_str(o, "type", is_leased ? "leased" : type_of(node->stat));
	if (node->stat->ttl_ms > 0)
		js_put_i64(o, "ttlMs", node->stat->ttl_ms);
	if (details & CHANGE_VALUES) {
		js_data(o, "data", node->data, node->data_len);
		js_key(o, "acl");
		acl_json(o, node->acl);
	}
	js_key(o, "stat");
	stat_json(o, node->stat);
	js_close(o, '}');
}

void versions_json(struct out *o, const struct pando_past_node *from,
	const struct pando_past_node *to, unsigned details)
{
	js_key(o, "before");
	version_json(o, from, details);
	js_key(o, "after");
	version_json(o, to, details);
}

void identities_json(struct out *o, const struct pando_acl *identities)
{
	js_key(o, "identities");
	js_open(o, '[');
	for (const struct pando_acl *who = identities; who->scheme != NULL; who++) {
		AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX / 4 };
		rt_buf_fmt(&text, "%s:%s", who->scheme, who->id);
		js_text(o, (const char *)text.p, text.len);
	}
	js_close(o, ']');
}

static void client_json(struct out *o, const struct pando_change *change)
{
	session_json(o, "session", change->session_id);
	js_put_str(o, "address", change->address);
	identities_json(o, change->identities);
	js_put_bool(o, "redacted", change->redacted);
	js_put_bool(o, "http", change->http);
}

static void fold_json(struct out *o, const struct pando_fold *fold)
{
	char when[MOMENT_SIZE];
	text_time(when, fold->last_time_ms, true);
	js_key(o, "fold");
	js_open(o, '{');
	js_put_i64(o, "count", fold->count);
	js_put_i64(o, "lastZxid", fold->last_zxid);
	js_put_str(o, "lastTime", when);
	js_put_bool(o, "ofSiblings", fold->of_siblings);
	js_put_bool(o, "otherAuthors", fold->has_other_authors);
	js_close(o, '}');
}

void change_json(struct out *o, const struct pando_change *change, unsigned details)
{
	if (change == NULL) {
		js_null(o);
		return;
	}
	char when[MOMENT_SIZE];
	text_time(when, change->time_ms, true);
	js_open(o, '{');
	js_put_i64(o, "zxid", change->zxid);
	js_put_i64(o, "index", change->index);
	js_put_str(o, "time", when);
	js_put_str(o, "event", past_kind_name(change->kind));
	if (change->path != NULL)
		js_put_str(o, "path", change->path);
	js_put_str(o, "cause", past_cause_name(change->cause));
	if (change->kind == PANDO_CHANGE_DELETED)
		js_put_str(o, "ending", past_ending_name(past_ending_of(change)));
	client_json(o, change);
	if (change->command != NULL) {
		js_key(o, "command");
		js_open(o, '{');
		js_put_str(o, "id", past_id_format(past_id_of(change)).text);
		js_put_str(o, "verb", change->command->verb);
		js_close(o, '}');
	}
	if (change->member >= 0)
		js_put_i64(o, "member", change->member);
	if (change->timeout_ms > 0)
		js_put_i64(o, "timeoutMs", change->timeout_ms);
	if (change->silence_ms >= 0)
		js_put_i64(o, "silenceMs", change->silence_ms);
	if (change->fold != NULL)
		fold_json(o, change->fold);
	js_key(o, "text");
	put_description(o, change, js_text);
	if (change->path != NULL)
		versions_json(o, change->before, change->after, details);
	js_close(o, '}');
}
