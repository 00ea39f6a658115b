#include "schema/runtime/rt_text.h"

char *rt_format(const char *fmt, ...)
{
	struct rt_buf text = { .max = SIZE_MAX };
	va_list arguments;
	va_start(arguments, fmt);
	rt_buf_vfmt(&text, fmt, arguments);
	va_end(arguments);
	return rt_buf_text(&text);
}

char *rt_buf_text(struct rt_buf *b)
{
	bool has_room = rt_buf_reserve(b, 1);
	ASSERT(has_room);
	b->p[b->len] = '\0';
	return (char *)b->p;
}
