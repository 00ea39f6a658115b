/* The authors' part of restore. */
#include "tools/pando/history/authors.h"

#include "tools/pando/history/change.h"

#define UNDO_BYTES_MAX ((size_t)1 << 30)

static struct pando_history_query query_of(struct stretch stretch, unsigned flags)
{
	return (struct pando_history_query){ .path = stretch.path,
		.scope = PANDO_SCOPE_SUBTREE,
		.flags = flags,
		.from = position_after(stretch.after_zxid),
		.to = position_after(stretch.last_zxid) };
}

static int take_change(struct app *a, struct past_undo *undo, const struct pando_change *change)
{
	if (!past_undo_add(undo, change))
		return app_fail(a, NOT_ALLOWED,
			"%s: you may not see who changed it at zxid 0x%llx, so nothing was restored; "
			"authenticate as someone with the admin permission, or give --by a session id",
			change->path, (unsigned long long)change->zxid);
	if (undo->bytes > UNDO_BYTES_MAX)
		return app_fail(a, REFUSED,
			"the undo needs more than 1 GiB of memory; restore smaller subtrees");
	return OK;
}

int authors_read_undo(struct app *a, struct stretch stretch, struct past_undo *undo)
{
	struct history_scan scan = { .query = query_of(stretch, PANDO_WITH_DATA | PANDO_WITH_ACL),
		.strict = true };
	const struct pando_change *change;
	int r = OK;
	while (r == OK && (r = history_next(a, &scan, &change)) == OK && change != NULL)
		if (stretch.only == NULL || patterns_match(stretch.only, change->path) > 0)
			r = take_change(a, undo, change);
	if (r == NO_HISTORY)
		app_warn(a,
			"nothing was restored, since an undo needs every change after its start; "
			"choose a later point or a smaller subtree");
	if (r == OK && scan.hidden > 0)
		r = app_fail(a, NOT_ALLOWED,
			"%s: you may not read %zu of the changes in it, so nothing was restored; "
			"authenticate as someone who may, or restore other subtrees",
			stretch.path, scan.hidden);
	history_scan_done(&scan);
	return r;
}

int authors_read(struct app *a, struct stretch stretch, struct past_authors *authors)
{
	struct history_scan scan = { .query = query_of(stretch, PANDO_NEWEST_FIRST | PANDO_PARTIAL),
		.optional = true };
	const struct pando_change *change;
	int r;
	while ((r = history_next(a, &scan, &change)) == OK && change != NULL)
		past_authors_add(authors, change);
	authors->incomplete |= scan.hidden > 0 || scan.page == NULL ||
			       scan.page->stop != PANDO_STOP_END;
	history_scan_done(&scan);
	return r;
}

static void author_json(struct out *o, const struct past_author *author)
{
	js_open(o, '{');
	js_put_str(o, "text", author->text);
	session_json(o, "session", author->session_id);
	identities_json(o, author->identities);
	js_put_bool(o, "redacted", author->redacted);
	js_put_i64(o, "changes", author->change_count);
	js_close(o, '}');
}

void authors_show(struct out *o, const struct past_authors *authors)
{
	if (o->json) {
		js_key(o, "authors");
		js_open(o, '[');
		for (size_t i = 0; i < authors->count; i++)
			author_json(o, &authors->all[i]);
		js_close(o, ']');
		js_put_bool(o, "authorsComplete", !authors->incomplete);
		return;
	}
	for (size_t i = 0; i < authors->count; i++) {
		const struct past_author *author = &authors->all[i];
		out_fmt(o, "would take back %lld change%s by ", (long long)author->change_count,
			author->change_count == 1 ? "" : "s");
		out_name(o, author->text);
		out_str(o, author->redacted ? ", whose identity you may not see\n" : "\n");
	}
	if (authors->incomplete)
		out_str(o,
			"may also take back changes whose authors cannot be listed; see `log -r`\n");
}
