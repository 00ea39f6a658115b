#include "daemon/core/recent/key_page.h"

#include "schema/runtime/rt_mem.h"

struct key_page *key_page_new(const struct key_page *question)
{
	struct rt_slice key = question->span.key, end = question->span.end;
	struct key_page *page = rt_alloc(sizeof *page + key.len + end.len);
	*page = *question;
	struct rt_writer copy = rt_writer_of(page->bytes, (size_t)key.len + end.len);
	rt_put_bytes(&copy, key.p, key.len);
	rt_put_bytes(&copy, end.p, end.len);
	page->span =
		(struct keys_span){ { page->bytes, key.len }, { page->bytes + key.len, end.len } };
	rt_list_init(&page->link);
	rt_buf_init(&page->changes, SIZE_MAX);
	return page;
}

void key_changes_done(struct rt_buf *changes)
{
	const struct key_change *ch;
	for (size_t i = 0; (ch = key_changes_at(changes, i)) != NULL; i++)
		key_change_release(ch);
	rt_buf_done(changes);
}

void key_page_free(struct key_page *page)
{
	if (page != NULL)
		key_changes_done(&page->changes);
	rt_free(page);
}
