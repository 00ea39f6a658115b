/* Indents valid JSON a piece at a time, as Go's json.Indent does. Numbers and strings stay as they are written. */
#ifndef PANDO_JSON_INDENT_H
#define PANDO_JSON_INDENT_H

#include "schema/runtime/rt_buf.h"

/* Zeroed at the start of a text, except for the width. */
struct json_indent {
	unsigned width; /* spaces for each level */
	unsigned depth;
	bool is_in_string, is_escaped, has_just_opened;
};

/* Appends the next piece of the text. */
void json_indent(struct json_indent *indent, struct rt_slice piece, struct rt_buf *out);

#endif
