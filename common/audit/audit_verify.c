/* Lines that are not authentic are collected until the next authentic one, whose number shows whether they
 * stand in for lines (changed) or between them (inserted). Missing numbers are reported only at the end,
 * since they may still turn up (reordered). */
#include "common/audit/audit_verify.h"

#include "common/text/utf8.h"
#include "schema/runtime/rt_mem.h"

#define HOLES 64u          /* a further hole makes the oldest count as removed */
#define RECENT_MACS 65536u /* how far back a restart may take up a stream's chain */

struct place {
	const char *file;
	uint64_t line;
};

/* A run of lines that begins at `at`. For a hole, `at` is the line after it. */
struct span {
	struct place at;
	uint64_t seq;
	uint64_t count;
};

struct audit_verifier {
	struct audit_verify_options options;
	struct audit_verdict verdict;
	struct place at;
	struct rt_buf partial; /* a line that is not complete yet */
	struct rt_buf text;

	struct span bad;   /* not authentic */
	struct span early; /* authentic, with numbers that have been passed */
	enum audit_finding_kind early_kind;
	struct span holes[HOLES];
	size_t hole_count;
	bool head_seen;

	struct audit_head restart;          /* the last serverStart */
	uint8_t (*recent)[AUDIT_MAC_BYTES]; /* of a stream, by seq */
};

const char *audit_finding_name(enum audit_finding_kind kind)
{
	static const char *const names[] = { [AUDIT_CHANGED] = "changed",
		[AUDIT_REMOVED] = "removed",
		[AUDIT_INSERTED] = "inserted",
		[AUDIT_REORDERED] = "reordered",
		[AUDIT_REPLACED] = "replaced",
		[AUDIT_TRUNCATED] = "truncated",
		[AUDIT_UNVERIFIABLE] = "unverifiable",
		[AUDIT_NOTE] = "note" };
	return names[kind];
}

struct audit_verifier *audit_verifier_new(const struct audit_verify_options *options)
{
	struct audit_verifier *v = rt_calloc(1, sizeof *v);
	v->options = *options;
	rt_buf_init(&v->partial, AUDIT_LINE_BYTES);
	rt_buf_init(&v->text, SIZE_MAX);
	if (options->stream)
		v->recent = rt_calloc(RECENT_MACS, sizeof *v->recent);
	return v;
}

void audit_verifier_free(struct audit_verifier *v)
{
	rt_buf_done(&v->partial);
	rt_buf_done(&v->text);
	rt_free(v->recent);
	rt_free(v);
}

/* ---- Findings ---- */

/* Appends to what v->text has, and reports that. */
__attribute__((format(printf, 4, 5))) static void report(struct audit_verifier *v,
	enum audit_finding_kind kind, struct place at, const char *format, ...)
{
	va_list arguments;
	va_start(arguments, format);
	rt_buf_vfmt(&v->text, format, arguments);
	va_end(arguments);
	rt_buf_char(&v->text, '\0');
	v->verdict.faults += kind != AUDIT_NOTE;
	v->options.report(v->options.arg,
		&(struct audit_finding){ kind, at.file, at.line, (const char *)v->text.p });
	rt_buf_clear(&v->text);
}

/* Reports "seq A is ..." or "seq A to B are ...". */
static void report_span(
	struct audit_verifier *v, enum audit_finding_kind kind, struct span span, const char *what)
{
	rt_buf_fmt(&v->text, "seq %llu", (unsigned long long)span.seq);
	if (span.count > 1)
		rt_buf_fmt(&v->text, " to %llu", (unsigned long long)(span.seq + span.count - 1));
	report(v, kind, span.at, " %s %s", span.count > 1 ? "are" : "is", what);
}

static void report_hole(struct audit_verifier *v, struct span hole)
{
	report_span(v, AUDIT_REMOVED, hole, "missing before this line");
}

static void report_bad(struct audit_verifier *v, enum audit_finding_kind kind)
{
	if (v->bad.count == 1)
		report(v, kind, v->bad.at, "this line was not written with this key");
	else if (v->bad.count > 1)
		report(v, kind, v->bad.at, "%llu lines from here on were not written with this key",
			(unsigned long long)v->bad.count);
	v->bad.count = 0;
}

static void report_early(struct audit_verifier *v)
{
	if (v->early.count > 0)
		report_span(v, v->early_kind, v->early,
			v->early_kind == AUDIT_REORDERED ? "here, after later lines"
							 : "here a second time");
	v->early.count = 0;
}

/* ---- Missing lines ---- */

static void add_hole(struct audit_verifier *v, struct span hole)
{
	if (hole.count == 0)
		return;
	if (v->hole_count == HOLES) {
		report_hole(v, v->holes[0]);
		memmove(v->holes, v->holes + 1, --v->hole_count * sizeof hole);
	}
	v->holes[v->hole_count++] = hole;
}

/* False if that number was not missing. */
static bool fill_hole(struct audit_verifier *v, uint64_t seq)
{
	for (size_t i = 0; i < v->hole_count; i++) {
		struct span hole = v->holes[i];
		if (seq < hole.seq || seq - hole.seq >= hole.count)
			continue;
		memmove(v->holes + i, v->holes + i + 1, (--v->hole_count - i) * sizeof hole);
		add_hole(v, (struct span){ hole.at, hole.seq, seq - hole.seq });
		add_hole(v, (struct span){ hole.at, seq + 1, hole.seq + hole.count - seq - 1 });
		return true;
	}
	return false;
}

/* ---- Authentic lines ---- */

static bool same_mac(const uint8_t *a, const uint8_t *b)
{
	return memcmp(a, b, AUDIT_MAC_BYTES) == 0;
}

/* What a change of the key looks like: whole files that do not fit, and then a new one that does. */
static void report_other_key(struct audit_verifier *v, const struct audit_line *line)
{
	struct audit_head before = { .seq = line->head.seq - 1 };
	memcpy(before.mac, line->prev, AUDIT_MAC_BYTES);
	rt_buf_str(&v->text, "the lines before this one were not written with this key; if it was "
			     "changed, verify their files with the old key and --head ");
	audit_head_print(&before, &v->text);
	report(v, AUDIT_UNVERIFIABLE, v->at, "%s", "");
	v->bad.count = 0;
}

static void take_first(struct audit_verifier *v, const struct audit_line *line)
{
	v->verdict.first_seq = line->head.seq;
	if (v->bad.count > 0 && line->head.seq > 1 && audit_line_is(line, "newFile"))
		report_other_key(v, line);
	else if (v->bad.count > 0)
		report_bad(v, line->head.seq == 1 ? AUDIT_INSERTED : AUDIT_CHANGED);
	else if (!v->options.stream && line->head.seq > 1 && !audit_line_is(line, "newFile"))
		report(v, AUDIT_REMOVED, v->at,
			"the start of this file is missing; for a capture of standard error, add --stream");
}

static void take_later(struct audit_verifier *v, const struct audit_line *line)
{
	uint64_t next = v->verdict.last.seq + 1, missing = line->head.seq - next;
	report_early(v);
	if (missing == 0) {
		report_bad(v, AUDIT_INSERTED);
		if (!same_mac(line->prev, v->verdict.last.mac))
			report(v, AUDIT_REPLACED, v->at,
				"seq %llu does not follow from the line before it: one of the two is from another log",
				(unsigned long long)next);
	} else if (v->bad.count == missing) {
		v->bad.seq = next;
		report_span(v, AUDIT_CHANGED, v->bad, "not as the server wrote it");
		v->bad.count = 0;
	} else if (v->bad.count > 0) {
		report_span(v, AUDIT_CHANGED, (struct span){ v->bad.at, next, missing },
			"changed or missing");
		v->bad.count = 0;
	} else {
		add_hole(v, (struct span){ v->at, next, missing });
	}
}

static void take_early(struct audit_verifier *v, const struct audit_line *line)
{
	uint64_t seq = line->head.seq;
	bool was_missing = fill_hole(v, seq) || seq < v->verdict.first_seq;
	enum audit_finding_kind kind = was_missing ? AUDIT_REORDERED : AUDIT_INSERTED;
	report_bad(v, AUDIT_INSERTED);
	if (kind != v->early_kind || seq != v->early.seq + v->early.count)
		report_early(v);
	if (v->early.count++ == 0)
		v->early = (struct span){ v->at, seq, 1 };
	v->early_kind = kind;
}

/* A server cannot read back its standard error. After a crash it takes the chain up at its last
 * checkpoint, which may be a few lines behind what it had written. */
static bool resumes_stream(const struct audit_verifier *v, const struct audit_line *line)
{
	uint64_t seq = line->head.seq;
	if (!v->options.stream || seq > v->verdict.last.seq + 1 || seq < v->restart.seq ||
		v->verdict.last.seq + 1 - seq >= RECENT_MACS ||
		!audit_line_is(line, "serverStart") || same_mac(line->head.mac, v->restart.mac))
		return false;
	return seq > 1 ? same_mac(line->prev, v->recent[(seq - 1) % RECENT_MACS])
		       : v->verdict.first_seq == 1;
}

static void take_restart(struct audit_verifier *v, const struct audit_line *line)
{
	uint64_t seq = line->head.seq;
	report_early(v);
	report_bad(v, AUDIT_INSERTED);
	if (seq <= v->verdict.last.seq)
		report_span(v, AUDIT_NOTE,
			(struct span){ v->at, seq, v->verdict.last.seq + 1 - seq },
			"used again after a crash; writes may be recorded twice");
}

static void compare_with_head(struct audit_verifier *v, const struct audit_line *line)
{
	const struct audit_head *head = v->options.head;
	if (head == NULL || v->head_seen)
		return;
	bool is_head = line->head.seq == head->seq;
	if (!is_head && line->head.seq - 1 != head->seq)
		return;
	v->head_seen = same_mac(is_head ? line->head.mac : line->prev, head->mac);
}

static void take_authentic(struct audit_verifier *v, const struct audit_line *line)
{
	bool first = v->verdict.lines++ == 0;
	compare_with_head(v, line);
	v->verdict.gaps += audit_line_is(line, "gap");
	if (first) {
		take_first(v, line);
	} else if (resumes_stream(v, line)) {
		take_restart(v, line);
	} else if (line->head.seq > v->verdict.last.seq) {
		take_later(v, line);
	} else {
		take_early(v, line);
		return;
	}
	v->verdict.last = line->head;
	if (!v->options.stream)
		return;
	memcpy(v->recent[line->head.seq % RECENT_MACS], line->head.mac, AUDIT_MAC_BYTES);
	if (audit_line_is(line, "serverStart"))
		v->restart = line->head;
}

/* ---- Text into lines ---- */

/* Drops a byte order mark and trailing blanks, which copying a log may add and which carry no information. */
static struct rt_slice trimmed(struct rt_slice text)
{
	ASSERT(text.p != NULL || text.len == 0);
	text = utf8_without_bom(text);
	while (text.len > 0 && memchr(" \t\r", text.p[text.len - 1], 3) != NULL)
		text.len--;
	return text;
}

/* Whether the text is the start of a line, and nothing that a JSON reader could take for a whole one. */
static bool is_torn(struct rt_slice text)
{
	size_t common = text.len < strlen(AUDIT_LINE_START) ? text.len : strlen(AUDIT_LINE_START);
	return memcmp(text.p, AUDIT_LINE_START, common) == 0 && text.p[text.len - 1] != '}';
}

/* is_tail: the log ends with this text, and without a newline. */
static void take_line(struct audit_verifier *v, bool is_tail)
{
	struct rt_slice text = trimmed(rt_slice_of(v->partial.p, v->partial.len)), rest = text;
	bool too_long = v->partial.overflow, ours = audit_take_text(&rest, AUDIT_LINE_START);
	struct audit_line line;
	v->at.line++;
	rt_buf_clear(&v->partial);
	if ((text.len == 0 && !too_long) || (v->options.stream && !ours))
		return;
	if (!too_long && audit_line_parse(v->options.key, text, &line) && line.authentic) {
		take_authentic(v, &line);
	} else if (is_tail && !too_long && is_torn(text) && v->verdict.lines > 0) {
		report(v, AUDIT_NOTE, v->at,
			"the last line is incomplete, as while it is written or after a crash");
	} else if (v->bad.count++ == 0) {
		v->bad.at = v->at;
	}
}

static bool has_partial(const struct audit_verifier *v)
{
	return v->partial.len > 0 || v->partial.overflow;
}

void audit_verify_file(struct audit_verifier *v, const char *name)
{
	if (has_partial(v))
		take_line(v, false);
	v->at = (struct place){ name, 0 };
}

void audit_verify_bytes(struct audit_verifier *v, struct rt_slice bytes)
{
	for (size_t at = 0; at < bytes.len;) {
		const uint8_t *newline = memchr(bytes.p + at, '\n', bytes.len - at);
		size_t end = newline != NULL ? (size_t)(newline - bytes.p) : bytes.len;
		if (!v->partial.overflow)
			rt_buf_put(&v->partial, bytes.p + at, end - at);
		if (newline != NULL)
			take_line(v, false);
		at = end + 1;
	}
}

/* ---- The end ---- */

static void check_head(struct audit_verifier *v)
{
	const struct audit_head *head = v->options.head;
	const struct audit_verdict *verdict = &v->verdict;
	if (head == NULL || v->head_seen)
		return;
	if (head->seq > verdict->last.seq)
		report_span(v, AUDIT_TRUNCATED,
			(struct span){
				v->at, verdict->last.seq + 1, head->seq - verdict->last.seq },
			"missing at the end, up to the head");
	else if (head->seq < verdict->first_seq)
		report(v, AUDIT_UNVERIFIABLE, (struct place){ 0 },
			"the head, seq %llu, is older than these files; add the file that has it, or give a newer head",
			(unsigned long long)head->seq);
	else
		report(v, AUDIT_REPLACED, (struct place){ 0 },
			"seq %llu is not the head: this log was rewritten, or the head is another server's",
			(unsigned long long)head->seq);
}

struct audit_verdict audit_verify_end(struct audit_verifier *v)
{
	if (has_partial(v))
		take_line(v, true);
	if (v->verdict.lines == 0) {
		report(v, AUDIT_UNVERIFIABLE, v->bad.at, "%s",
			v->bad.count > 0
				? "no line was written with this key; check the key file, and that this is an "
				  "audit log, not compressed, reformatted or re-encoded"
				: "there is no line of an audit log");
		return v->verdict;
	}
	report_early(v);
	report_bad(v, AUDIT_CHANGED);
	for (size_t i = 0; i < v->hole_count; i++)
		report_hole(v, v->holes[i]);
	uint64_t wanted = v->options.first_seq;
	if (wanted != 0 && wanted < v->verdict.first_seq)
		report_span(v, AUDIT_REMOVED,
			(struct span){ .seq = wanted, .count = v->verdict.first_seq - wanted },
			"missing before the first file");
	check_head(v);
	return v->verdict;
}
