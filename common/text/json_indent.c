#include "common/text/json_indent.h"

static void break_line(const struct json_indent *indent, struct rt_buf *out)
{
	rt_buf_char(out, '\n');
	for (unsigned i = 0; i < indent->depth * indent->width; i++)
		rt_buf_char(out, ' ');
}

static void put_outside_string(struct json_indent *indent, char c, struct rt_buf *out)
{
	bool opens = c == '[' || c == '{', closes = c == ']' || c == '}';
	indent->depth -= closes;
	if (indent->has_just_opened != closes) /* an empty array or object stays on its line */
		break_line(indent, out);
	rt_buf_char(out, c);
	indent->depth += opens;
	indent->has_just_opened = opens;
	indent->is_in_string = c == '"';
	if (c == ',')
		break_line(indent, out);
	else if (c == ':')
		rt_buf_char(out, ' ');
}

void json_indent(struct json_indent *indent, struct rt_slice piece, struct rt_buf *out)
{
	for (uint32_t i = 0; i < piece.len; i++) {
		char c = (char)piece.p[i];
		if (indent->is_in_string) {
			rt_buf_char(out, c);
			indent->is_in_string = indent->is_escaped || c != '"';
			indent->is_escaped = !indent->is_escaped && c == '\\';
		} else if (c > ' ') {
			put_outside_string(indent, c, out);
		}
	}
}
