/* All text here has been escaped for the terminal, so an escape character can only begin a sequence of our own. */
#include "tools/pando/cli/layout.h"

#include <ctype.h>
#include <string.h>

#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"

enum { COLUMNS_MAX = 16, GAP = 2 };

/* The length of the control sequence at `text`, or 0. */
static size_t control_len(const char *text)
{
	size_t len = 0;
	while (text[0] == '\033' && text[len] != 0 && !isalpha((unsigned char)text[len++]))
		continue;
	return len;
}

static size_t width_of(const char *text, size_t len)
{
	AUTO(rt_freep) char *visible = rt_calloc(1, len + 1);
	char *end = visible;
	for (const char *at = text; at < text + len; at += control_len(at) ?: 1)
		if (control_len(at) == 0 && *at != '\t' && *at != '\r')
			*end++ = *at;
	return out_width(visible);
}

static void put(struct out *o, const char *text, size_t len)
{
	out_control(o, "");
	out_bytes(o, text, len);
	o->checked = o->buf.len;
}

/* ---- Sentences ---- */

static size_t word_len(const char *text)
{
	const char *closing = text[0] == '`' ? strchr(text + 1, '`') : NULL;
	size_t quoted = closing != NULL ? (size_t)(closing - text) : 0;
	return quoted + strcspn(text + quoted, " ");
}

void layout_wrap(struct out *o, size_t indent)
{
	size_t most = (size_t)out_known_columns(o);
	if (most == 0)
		return;
	out_control(o, "");
	ASSERT(o->buf.len > 0 && o->buf.p[o->buf.len - 1] == '\n');
	o->buf.p[--o->buf.len] = 0;
	while (o->buf.len > 0 && o->buf.p[o->buf.len - 1] != '\n')
		o->buf.len--;
	AUTO(rt_freep) char *line = rt_strdup((const char *)o->buf.p + o->buf.len);
	o->checked = o->buf.len;

	size_t column = 0;
	for (const char *at = line; *at != 0;) {
		size_t spaces = strspn(at, " "), len = word_len(at + spaces);
		const char *word = at + spaces;
		size_t width = width_of(word, len);
		if (column > 0 && width > 0 && column + spaces + width > most) {
			out_char(o, '\n');
			column = 0;
			spaces = indent + width <= most && indent <= most / 2 ? indent : GAP;
		}
		out_fmt(o, "%*s", (int)spaces, "");
		put(o, word, len);
		column += spaces + width;
		at = word + len;
	}
	out_char(o, '\n');
}

/* ---- Tables ---- */

struct row {
	/* Each is [begin, end), and its text without the padding and colours around it is [first, last). */
	struct cell {
		const char *begin, *first, *last, *end;
	} cells[COLUMNS_MAX];
	size_t count;
};

struct grid {
	const char *columns;
	size_t count;
	size_t widths[COLUMNS_MAX];
	bool is_omitted[COLUMNS_MAX];
};

/* Splits the line at *at, and advances past it. False at the end of the text. */
static bool next_row(const char **at, size_t most, struct row *ret)
{
	if (strchr(*at, '\n') == NULL)
		return false;
	for (ret->count = 0; ret->count == 0 || (*at)[-1] != '\n';) {
		struct cell *c = &ret->cells[ret->count++];
		*c = (struct cell){ *at, *at, *at,
			*at + strcspn(*at, ret->count < most ? "\t\n" : "\n") };
		for (const char *p = c->begin; p < c->end; p += control_len(p) ?: 1) {
			if (*p == ' ' || control_len(p) > 0)
				continue;
			c->first = c->last == c->begin ? p : c->first;
			c->last = p + 1;
		}
		*at = c->end + 1;
	}
	return true;
}

static size_t cell_width(const struct cell *c)
{
	return width_of(c->first, (size_t)(c->last - c->first));
}

/* Sets the widths that the columns need. Returns that of the widest row with its own padding. */
static size_t measure(struct grid *g, const char *text)
{
	size_t widest = 0;
	for (struct row row; next_row(&text, g->count, &row);) {
		size_t width = width_of(row.cells->begin, (size_t)(text - 1 - row.cells->begin));
		widest = width > widest ? width : widest;
		for (size_t i = 0; i < row.count - (row.count < g->count); i++)
			if (cell_width(&row.cells[i]) > g->widths[i])
				g->widths[i] = cell_width(&row.cells[i]);
	}
	return widest;
}

/* The most important columns choose first, so a narrow one may still fit after a wide one did not. */
static void omit_columns(struct grid *g, size_t most)
{
	size_t used = 0;
	for (const char *rank = "0987654321"; *rank != 0; rank++) {
		for (size_t i = 0; i < g->count; i++) {
			if (g->columns[3 * i + 1] != *rank)
				continue;
			g->is_omitted[i] = *rank != '0' && used + g->widths[i] > most;
			used += g->is_omitted[i] ? 0 : g->widths[i] + GAP;
		}
	}
}

static void put_controls(struct out *o, const char *at, const char *end)
{
	for (; at < end; at += control_len(at) ?: 1)
		put(o, at, control_len(at));
}

static void put_row(struct out *o, const struct grid *g, const struct row *row)
{
	size_t spaces = 0;
	for (size_t i = 0; i < row->count; i++) {
		const struct cell *c = &row->cells[i];
		bool spans = row->count < g->count && i + 1 == row->count;
		if (g->is_omitted[i] && !spans) {
			put_controls(o, c->begin, c->end);
			continue;
		}
		size_t padding = spans ? 0 : g->widths[i] - cell_width(c);
		size_t before = g->columns[3 * i] == 'r' ? padding : 0;
		out_fmt(o, "%*s", (int)(spaces + before), "");
		put_controls(o, c->begin, c->first);
		put(o, c->first, (size_t)(c->last - c->first));
		put_controls(o, c->last, c->end);
		spaces = padding - before + GAP;
	}
	out_char(o, '\n');
	layout_wrap(o, LAYOUT_INDENT);
}

static void name_omitted(struct out *o, const struct grid *g, const char *text)
{
	struct row heading;
	if (memchr(g->is_omitted, true, g->count) == NULL || !next_row(&text, g->count, &heading))
		return;
	const char *before = "a wider terminal, or a pipe, also gets ";
	out_colour(o, DIM);
	for (size_t i = 0; i < heading.count; i++) {
		const struct cell *c = &heading.cells[i];
		if (g->is_omitted[i]) {
			out_fmt(o, "%s%.*s", before, (int)(c->last - c->first), c->first);
			before = ", ";
		}
	}
	out_colour(o, PLAIN);
	out_char(o, '\n');
	layout_wrap(o, LAYOUT_INDENT);
}

struct out layout_table_begin(const struct out *o)
{
	struct out table;
	out_init(&table, -1);
	table.json = o->json;
	table.terminal = o->terminal;
	table.colours = o->colours;
	return table;
}

void layout_table_end(struct out *o, struct out *table, const char *columns, bool names_omitted)
{
	struct grid g = { columns, .count = (strlen(columns) + 1) / 3 };
	ASSERT(g.count > 0 && g.count <= COLUMNS_MAX);
	out_control(table, "");
	out_char(table, 0);
	const char *text = (const char *)table->buf.p, *at = text;
	size_t most = (size_t)out_known_columns(o);
	if (most > 0 && !o->json && measure(&g, text) > most) {
		omit_columns(&g, most);
		for (struct row row; next_row(&at, g.count, &row);)
			put_row(o, &g, &row);
	}
	for (size_t len; *at != 0; at += len + (at[len] != 0))
		put(o, at, len = strcspn(at, "\t"));
	if (names_omitted)
		name_omitted(o, &g, text);
	out_done(table);
}
