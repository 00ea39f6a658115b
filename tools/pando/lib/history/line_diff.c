/* A line diff by the longest common subsequence. Past CELLS_MAX it is still correct, but no longer the shortest. */
#include "tools/pando/lib/history/line_diff.h"

#include <string.h>

#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/text.h"
#include "tools/pando/lib/secrets/secrets.h"

enum { CELLS_MAX = 4 << 20, BINARY_SHOWN = 48 };
/* What a terminal gets of each version of a value: lines, bytes of a line, and those before its first difference. */
enum { LINES_SHOWN = 40, LINE_BYTES_SHOWN = 300, CONTEXT_BYTES = 30 };

struct text_lines {
	struct rt_slice *line; /* each with its newline, if it has one */
	size_t count;
	bool binary;
	size_t differing; /* lines so far */
	bool is_abridged;
};

static struct text_lines split(struct rt_slice data)
{
	struct text_lines t = { .binary = data.p != NULL && !text_printable(data.p, data.len) };
	size_t most = 1;
	for (size_t i = 0; data.p != NULL && i < data.len; i++)
		most += data.p[i] == '\n';
	t.line = rt_calloc(most, sizeof *t.line);
	for (size_t at = 0; data.p != NULL && (at < data.len || t.count == 0);) {
		const uint8_t *end = t.binary ? NULL : memchr(data.p + at, '\n', data.len - at);
		size_t len = end != NULL ? (size_t)(end - data.p) + 1 - at : data.len - at;
		t.line[t.count++] = rt_slice_of(data.p + at, len);
		at += len;
	}
	return t;
}

static size_t character_start(struct rt_slice text, size_t at)
{
	while (at > 0 && at < text.len && (text.p[at] & 0xc0) == 0x80)
		at--;
	return at < text.len ? at : text.len;
}

static size_t common_bytes(struct rt_slice a, struct rt_slice b)
{
	size_t same = 0;
	while (same < a.len && same < b.len && a.p[same] == b.p[same])
		same++;
	return same;
}

/* Secrets are masked before the line is cut, since a part of one would not be recognised. */
static bool show_excerpt(struct out *o, struct rt_slice line, struct rt_slice other)
{
	struct out own, theirs;
	out_init(&own, -1);
	out_init(&theirs, -1);
	out_masked(&own, (const char *)line.p, line.len);
	out_masked(&theirs, (const char *)other.p, other.len);
	struct rt_slice text = rt_buf_view(&own.buf);
	size_t same = common_bytes(text, rt_buf_view(&theirs.buf));

	bool is_long = text.len > LINE_BYTES_SHOWN;
	size_t from =
		character_start(text, is_long && same > CONTEXT_BYTES ? same - CONTEXT_BYTES : 0);
	size_t to = character_start(text, from + LINE_BYTES_SHOWN);
	out_fmt(o, "%s%.*s%s", from > 0 ? "..." : "", (int)(to - from), (const char *)text.p + from,
		to < text.len ? "..." : "");
	out_done(&own);
	out_done(&theirs);
	return is_long;
}

/* The line of the other version that begins most like this one, and so is likely its counterpart. */
static struct rt_slice closest_line(struct rt_slice line, const struct text_lines *other)
{
	struct rt_slice best = rt_slice_str("");
	for (size_t i = 0, most = 0; i < other->count; i++) {
		size_t same = common_bytes(line, other->line[i]);
		if (same > most && !rt_slice_eq(line, other->line[i])) {
			most = same;
			best = other->line[i];
		}
	}
	return best;
}

static void show_line(
	struct out *o, bool added, struct text_lines *t, const struct text_lines *other, size_t i)
{
	if (++t->differing > LINES_SHOWN && o->terminal) {
		t->is_abridged = true;
		return;
	}
	struct rt_slice line = t->line[i];
	bool ends = line.len > 0 && line.p[line.len - 1] == '\n';
	out_colour(o, added ? GREEN : RED);
	out_str(o, added ? "    + " : "    - ");
	if (t->binary) {
		out_fmt(o, "(%u bytes)", line.len);
		for (size_t k = 0; k < line.len && k < BINARY_SHOWN; k++)
			out_fmt(o, "%s%02x", k == 0 ? " " : "", line.p[k]);
		out_str(o, line.len > BINARY_SHOWN ? "..." : "");
	} else if (line.len == 0) {
		out_str(o, "(empty)");
	} else if (o->terminal && line.len > LINE_BYTES_SHOWN) {
		t->is_abridged |= show_excerpt(
			o, rt_slice_of(line.p, line.len - ends), closest_line(line, other));
	} else {
		out_masked(o, (const char *)line.p, line.len - ends);
	}
	out_colour(o, PLAIN);
	out_char(o, '\n');
	out_pace(o);
}

static bool same_line(struct rt_slice a, struct rt_slice b)
{
	return a.len == b.len && memcmp(a.p, b.p, a.len) == 0;
}

/* Cell (i, k) is the length of the longest common subsequence of a from i on and b from k on. */
static uint32_t *common_lengths(const struct text_lines *a, const struct text_lines *b)
{
	size_t width = b->count + 1;
	if ((a->count + 1) * width > CELLS_MAX)
		return NULL;
	uint32_t *cells = rt_calloc((a->count + 1) * width, sizeof *cells);
	for (size_t i = a->count; i-- > 0;) {
		for (size_t k = b->count; k-- > 0;) {
			uint32_t *cell = &cells[i * width + k];
			if (same_line(a->line[i], b->line[k]))
				*cell = cell[width + 1] + 1;
			else
				*cell = cell[width] > cell[1] ? cell[width] : cell[1];
		}
	}
	return cells;
}

static void show_edits(struct out *o, struct text_lines *a, struct text_lines *b)
{
	uint32_t *cells = common_lengths(a, b);
	size_t width = b->count + 1;
	for (size_t i = 0, k = 0; i < a->count || k < b->count;) {
		bool both = i < a->count && k < b->count && cells != NULL;
		if (both && same_line(a->line[i], b->line[k])) {
			i++;
			k++;
		} else if (both ? cells[(i + 1) * width + k] >= cells[i * width + k + 1]
				: i < a->count) {
			show_line(o, false, a, b, i++);
		} else {
			show_line(o, true, b, a, k++);
		}
	}
	rt_free(cells);
}

void line_diff(struct out *o, struct rt_slice from, struct rt_slice to)
{
	struct text_lines all_a = split(from), all_b = split(to), a = all_a, b = all_b;
	for (; a.count > 0 && b.count > 0 && same_line(*a.line, *b.line); a.count--, b.count--) {
		a.line++;
		b.line++;
	}
	while (a.count > 0 && b.count > 0 && same_line(a.line[a.count - 1], b.line[b.count - 1])) {
		a.count--;
		b.count--;
	}
	show_edits(o, &a, &b);
	if (a.is_abridged || b.is_abridged) {
		out_colour(o, DIM);
		out_fmt(o,
			"    (abridged from -%zu and +%zu lines; with `| less`, diff and log show all)\n",
			a.differing, b.differing);
		out_colour(o, PLAIN);
	}
	rt_free(all_a.line);
	rt_free(all_b.line);
}
