#include "tools/pando/history/authors.h"

#include "tools/pando/cli/layout.h"
#include "tools/pando/lib/history/change.h"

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
		layout_wrap(o, LAYOUT_INDENT);
	}
	if (authors->incomplete)
		out_str(o,
			"may also take back changes whose authors cannot be listed; see `log -r`\n");
}
