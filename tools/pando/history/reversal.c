#include "tools/pando/history/reversal.h"

#include <stdarg.h>
#include <stdcountof.h>
#include <stdlib.h>

#include "schema/runtime/rt_array.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_text.h"

enum { WORDS_MAX = 4, COMMANDS_MAX = 100 };

/* ---- The statements that differ between two texts of accounts or roles ---- */

struct statement {
	const char *word[WORDS_MAX]; /* "" where it has fewer */
	const char *account;         /* that it belongs to */
	bool has_new_account;        /* the other text lacks that too */
};

struct statements {
	char *text;
	struct statement *all;
	size_t count;
};

static const char *text_of(const struct pando_past_node *node)
{
	return node != NULL && node->data != NULL ? node->data : "";
}

static bool is(const struct statement *s, const char *keyword)
{
	return strcmp(s->word[0], keyword) == 0;
}

/* The last word runs to the end of the line. */
static struct statement split(char *line)
{
	struct statement s = { .word = { "", "", "", "" } };
	for (size_t i = 0; line != NULL && i < WORDS_MAX; i++) {
		line += strspn(line, " \t");
		s.word[i] = line;
		if (i == (is(&s, "map") ? 1 : is(&s, "bind") ? 2 : WORDS_MAX - 1))
			break;
		(void)strsep(&line, " \t");
	}
	return s;
}

/* The statements of one version that the other lacks. */
static struct statements only_in(
	const struct pando_past_node *node, const struct pando_past_node *other)
{
	struct past_places others = { 0 };
	for (const char *line = text_of(other); *line != 0; line += *line == '\n') {
		struct rt_slice whole = rt_slice_of(line, strcspn(line, "\n"));
		(void)past_places_add(&others, 0, whole);
		line += whole.len;
	}
	struct statements found = { .text = rt_strdup(text_of(node)) };
	struct statement owner = { .account = "" };
	for (char *rest = found.text, *line; (line = strsep(&rest, "\n")) != NULL;) {
		bool is_new = *line != 0 && !past_places_has(&others, 0, rt_slice_str(line));
		struct statement s = split(line);
		if (is(&s, "user"))
			owner = (struct statement){ .account = s.word[1],
				.has_new_account = is_new };
		s.account = owner.account;
		s.has_new_account = owner.has_new_account;
		if (is_new) {
			found.all = rt_array_grow(found.all, found.count, sizeof s);
			found.all[found.count++] = s;
		}
	}
	past_places_done(&others);
	return found;
}

static void statements_done(struct statements *list)
{
	rt_free(list->text);
	rt_free(list->all);
}

static bool grants_within(const struct area *area, const struct pando_past_node *node,
	const struct pando_past_node *other)
{
	struct statements list = only_in(node, other);
	bool does = false;
	for (size_t i = 0; i < list.count; i++)
		does |= is(&list.all[i], "grant") && list.all[i].word[3][0] == '/' &&
			area_selects(area, list.all[i].word[3]);
	statements_done(&list);
	return does;
}

/* For rt_free. */
static char *quota_target(const struct pando_change *change)
{
	struct rt_slice target = past_quota_target(change->path);
	return rt_text_of(target.p, target.len);
}

bool reversal_concerns(const struct area *area, const struct pando_change *change)
{
	if (past_system_of(change) == PAST_ROLES)
		return grants_within(area, change->before, change->after) ||
		       grants_within(area, change->after, change->before);
	AUTO(rt_freep)
	char *target = past_system_of(change) == PAST_QUOTA ? quota_target(change) : NULL;
	return target != NULL && area_selects(area, target);
}

/* ---- Commands ---- */

/* Appends a command and a zero byte. Its arguments end with NULL, and are quoted for a shell. */
__attribute__((sentinel)) static void put(struct rt_buf *out, const char *command, ...)
{
	static const char plain[] =
		"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/_-.:=+,@";
	va_list ap;
	va_start(ap, command);
	rt_buf_fmt(out, "pando %s", command);
	for (const char *word; (word = va_arg(ap, const char *)) != NULL;) {
		const char *quote = *word != 0 && word[strspn(word, plain)] == 0 ? "" : "'";
		rt_buf_fmt(out, " %s", quote);
		for (; *word != 0; word++)
			rt_buf_fmt(out, "%c%s", *word, *word == '\'' ? "\"'\"'" : "");
		rt_buf_str(out, quote);
	}
	va_end(ap);
	rt_buf_char(out, 0);
}

/* -1 for none. */
static long long limit_of(const struct pando_past_node *node, const char *field)
{
	const char *at = strstr(text_of(node), field);
	return at != NULL ? strtoll(at + strlen(field), NULL, 10) : -1;
}

static void reverse_quota(struct rt_buf *out, const struct pando_change *change)
{
	static const char *const limits[][2] = { { "count=", "-n" }, { "bytes=", "-b" },
		{ "countHardLimit=", "-N" }, { "byteHardLimit=", "-B" } };
	AUTO(rt_freep) char *target = quota_target(change);
	char number[24];
	if (change->before == NULL)
		put(out, "quota delete", target, NULL);
	for (size_t i = 0; change->before != NULL && i < countof(limits); i++) {
		long long old = limit_of(change->before, limits[i][0]);
		(void)snprintf(number, sizeof number, "%lld", old);
		if (old == limit_of(change->after, limits[i][0]))
			continue;
		if (old < 0)
			put(out, "quota delete", limits[i][1], target, NULL);
		else
			put(out, "quota set", limits[i][1], number, target, NULL);
	}
}

/* The word at `at` of the statement that differs from `s` only there, or "". */
static const char *counterpart(const struct statements *list, const struct statement *s, size_t at)
{
	for (size_t i = 0; i < list->count; i++) {
		bool is_same = true;
		for (size_t k = 0; k < WORDS_MAX; k++)
			is_same &= k == at || strcmp(list->all[i].word[k], s->word[k]) == 0;
		if (is_same)
			return list->all[i].word[at];
	}
	return "";
}

static void remove_rule(struct rt_buf *out, const struct statement *s, const struct statements *old)
{
	char rights[8] = "";
	size_t count = 0;
	for (const char *c = s->word[2]; is(s, "grant") && *c != 0 && count + 1 < sizeof rights;
		c++)
		if (strchr(counterpart(old, s, 2), *c) == NULL)
			rights[count++] = *c;
	if (count > 0)
		put(out, "access revoke", s->word[1], rights, s->word[3], NULL);
	else if (is(s, "bind"))
		put(out, "access unbind", s->word[1], s->word[2], NULL);
	else if (is(s, "limit") && *counterpart(old, s, 3) == 0)
		put(out, "access limit", s->word[1], s->word[2], "none", NULL);
	else if (is(s, "mode") && *counterpart(old, s, 1) == 0 && strcmp(s->word[1], "off") != 0)
		put(out, "access mode off", NULL);
}

static bool has_range(const struct statements *list)
{
	for (size_t i = 0; i < list->count; i++)
		if (is(&list->all[i], "range"))
			return true;
	return false;
}

/* Old rules come back before new ones go, so that nobody is shut out in between. */
static void reverse_roles(struct rt_buf *out, const struct pando_change *change,
	const struct statements *old, const struct statements *new)
{
	if (change->before != NULL &&
		(has_range(old) || has_range(new) || old->count + new->count > COMMANDS_MAX)) {
		rt_buf_fmt(out,
			"pando get --at 0x%llx %s | pando access load -  # also reverses later changes of roles%c",
			(unsigned long long)change->zxid - 1, change->path, 0);
		return;
	}
	for (size_t i = 0; i < old->count; i++) {
		const char *const *word = old->all[i].word;
		if (*word[0] != '#')
			put(out, "access", word[0], word[1], *word[2] != 0 ? word[2] : NULL,
				*word[3] != 0 ? word[3] : NULL, NULL);
	}
	for (size_t i = new->count; i-- > 0;)
		remove_rule(out, &new->all[i], old);
}

static void put_map(struct rt_buf *out, const char *command, const struct statement *s)
{
	AUTO(rt_freep) char *id = rt_format("digest:%s", s->word[1]);
	put(out, command, s->account, id, NULL);
}

/* Only hashes of passwords and tokens are stored, so these commands ask for the old ones. */
static void reverse_accounts(
	struct rt_buf *out, const struct statements *old, const struct statements *new)
{
	const char *renewed = "";
	for (size_t i = 0; i < new->count; i++) {
		const struct statement *s = &new->all[i];
		if (is(s, "user"))
			put(out, "user delete", s->account, NULL);
		else if (is(s, "mode") && strcmp(s->word[1], "required") == 0)
			put(out, "user mode optional", NULL);
		else if (is(s, "token") && !s->has_new_account)
			put(out, "token revoke", s->account, s->word[2], NULL);
		else if (is(s, "map") && !s->has_new_account)
			put_map(out, "user unmap", s);
		else if (is(s, "password") && !s->has_new_account)
			put(out, "user passwd", renewed = s->account, NULL);
	}
	for (size_t i = 0; i < old->count; i++) {
		const struct statement *s = &old->all[i];
		if (is(s, "user"))
			put(out, "user add", renewed = s->account, NULL);
		else if (is(s, "mode") && strcmp(s->word[1], "required") == 0)
			put(out, "user mode required", NULL);
		else if (is(s, "token"))
			put(out, "token import", s->account, s->word[2], NULL);
		else if (is(s, "map"))
			put_map(out, "user map", s);
		else if (is(s, "password") && strcmp(renewed, s->account) != 0)
			put(out, "user passwd --keep-old", s->account, NULL);
	}
}

static void reverse(struct rt_buf *out, const struct pando_change *change)
{
	if (change->before != NULL && change->before->unknown != 0)
		return;
	struct statements old = only_in(change->before, change->after),
			  new = only_in(change->after, change->before);
	if (past_system_of(change) == PAST_QUOTA)
		reverse_quota(out, change);
	else if (past_system_of(change) == PAST_ROLES)
		reverse_roles(out, change, &old, &new);
	else if (past_system_of(change) == PAST_ACCOUNTS)
		reverse_accounts(out, &old, &new);
	statements_done(&old);
	statements_done(&new);
}

/* One command reverses both writes of `team add`. */
static void reverse_team(struct rt_buf *out, const struct pando_change *change)
{
	if (past_system_of(change) != PAST_ACCOUNTS ||
		(change->before != NULL && change->before->unknown != 0))
		return;
	struct statements new = only_in(change->after, change->before);
	for (size_t i = 0; i < new.count; i++)
		if (is(&new.all[i], "user"))
			put(out, "team delete", new.all[i].account, NULL);
	statements_done(&new);
}

/* ---- The refusal ---- */

static int find_commands(struct app *a, const struct past_extent *e, struct rt_buf *out)
{
	struct history_scan scan = { .query = { .path = "/zookeeper",
					     .scope = PANDO_SCOPE_SUBTREE,
					     .flags = PANDO_NEWEST_FIRST | PANDO_WITH_DATA,
					     .from = position_after(e->id.after_zxid),
					     .to = position_after(e->parts.whole.last_zxid) },
		.optional = true };
	const struct pando_change *change;
	bool adds_team = strcmp(e->changeset.verb ?: "", "team add") == 0 &&
			 e->parts.whole.system & PAST_ROLES;
	int r;
	while ((r = history_next(a, &scan, &change)) == OK && change != NULL)
		if (past_match_who(&e->changeset.who, change) != PAST_BY_OTHER)
			(adds_team ? reverse_team : reverse)(out, change);
	history_scan_done(&scan);
	if (e->region_count > 0)
		put(out, "undo", past_id_format(e->id).text, "/", NULL);
	return r;
}

static void show_commands(struct app *a, const struct rt_buf *commands)
{
	struct out *o = a->out.json ? &a->out : &a->err;
	if (a->out.json) {
		js_open(o, '{');
		js_key(o, "instead");
		js_open(o, '[');
	}
	for (size_t at = 0; at < commands->len; at += strlen((const char *)commands->p + at) + 1) {
		if (a->out.json) {
			js_str(o, (const char *)commands->p + at);
			continue;
		}
		out_str(o, "  ");
		out_name(o, (const char *)commands->p + at);
		out_char(o, '\n');
	}
	if (a->out.json) {
		js_close(o, ']');
		js_close(o, '}');
		js_end(o);
	}
	out_flush(o);
}

int reversal_refuse(struct app *a, const struct past_extent *e)
{
	unsigned system = e->parts.whole.system ?: PAST_OTHER_SYSTEM;
	const char *lasting = system & PAST_KEYSPACES ? "; a keyspace cannot be deleted"
			      : system & PAST_PURGES  ? "; purged values are gone for good"
			      : system & PAST_OTHER_SYSTEM
				      ? "; `log -r -v /zookeeper` shows what was there"
				      : "";
	AUTO(rt_buf_done) struct rt_buf commands = { .max = SIZE_MAX };
	AUTO(rt_buf_done) struct rt_buf what = { .max = SIZE_MAX };
	past_put_system(&what, system);
	int r = find_commands(a, e, &commands);
	if (r == OK) {
		r = app_fail(a, USAGE,
			"%s (%s) changed %.*s, which undo does not reverse, so nothing was changed%s%s",
			past_id_format(e->id).text, e->changeset.verb ?: "no recorded command",
			(int)what.len, (const char *)what.p, lasting,
			commands.len == 0 ? ""
			: *lasting != 0   ? "; to reverse the rest, run:"
					  : "; to reverse it, run:");
		show_commands(a, &commands);
	}
	return r;
}
