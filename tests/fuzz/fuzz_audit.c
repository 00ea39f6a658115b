/* The audit log. The input is used three ways: as a file to verify; as a script of edits to a good log,
 * which must pass only if it still has all its lines in order; and as a client's text, which must stay
 * one line of JSON. */
#include <jansson.h>

#include "common/audit/audit_verify.h"
#include "daemon/audit/audit_format.h"
#include "schema/runtime/rt_assert.h"
#include "tests/fuzz/fuzz.h"

enum { LINES = 16 };

static struct audit_key *key;
static struct rt_buf lines[LINES];
static struct audit_head head;

static void make_log(void)
{
	ASSERT(audit_key_new(rt_slice_str("0123456789abcdef0123456789abcdef"), &key, NULL) == 0);
	for (int i = 0; i < LINES; i++) {
		rt_buf_init(&lines[i], SIZE_MAX);
		audit_line_begin(&lines[i], &head, (struct audit_position){ i, i % 2 }, i > 0);
		audit_put_what(&lines[i], "server", i % 5 == 0 ? "serverStart" : "gap", "success");
		audit_line_seal(key, &lines[i], 0, &head);
	}
}

static void check_finding(void *arg, const struct audit_finding *finding)
{
	ASSERT(finding->text[0] != '\0' && audit_finding_name(finding->kind) != NULL);
}

static uint64_t faults_of(struct rt_slice text, bool stream, size_t cut)
{
	struct audit_verifier *v = audit_verifier_new(&(struct audit_verify_options){ .key = key,
		.head = &head,
		.first_seq = 1,
		.stream = stream,
		.report = check_finding });
	audit_verify_file(v, "log");
	cut = cut < text.len ? cut : text.len;
	audit_verify_bytes(v, rt_slice_of(text.p, cut));
	audit_verify_bytes(v, rt_slice_of(text.p + cut, text.len - cut));
	uint64_t faults = audit_verify_end(v).faults;
	audit_verifier_free(v);
	return faults;
}

/* A byte below 0x80 takes the next line, one below 0xc0 any line, and the others corrupt a line. */
static void edit(const uint8_t *script, size_t len)
{
	struct rt_buf log;
	rt_buf_init(&log, SIZE_MAX);
	rt_buf_char(&log, '\n');
	bool untouched = len == LINES;
	for (size_t i = 0, next = 0; i < len && i < 400; i++) {
		size_t line = script[i] >= 0x80 && script[i] < 0xc0 ? script[i] % LINES
								    : next % LINES;
		size_t from = log.len;
		rt_buf_put(&log, lines[line].p, lines[line].len);
		if (script[i] >= 0xc0)
			log.p[from + (size_t)(script[i] - 0xc0) * (lines[line].len - 2) / 63] ^= 1;
		untouched = untouched && line == i && script[i] < 0xc0;
		next = line + 1;
	}
	struct rt_slice text = rt_slice_of(log.p, log.len);
	ASSERT((faults_of(text, false, len * 7) == 0) == untouched);
	ASSERT(faults_of(text, true, len) == 0 || !untouched);
	rt_buf_done(&log);
}

static void format(struct rt_slice text)
{
	static struct audit_format f;
	struct rt_vec encoded = { text.p, text.len, 1 };
	struct rt_buf line;
	rt_buf_init(&line, SIZE_MAX);
	rt_buf_str(&line, "{\"seq\":1");
	audit_put_event(&f, &line,
		&(struct audit_event){
			.op = (int32_t)text.len, .path = text, .identities = encoded });
	audit_put_text(&line, "cut", text, text.len / 2);
	audit_put_acl(&f, &line, encoded, 100);
	rt_buf_char(&line, '}');
	for (size_t i = 0; i < line.len; i++)
		ASSERT(line.p[i] >= ' ' && line.p[i] < 0x80);
	json_t *parsed = json_loadb(
		(const char *)line.p, line.len, JSON_ALLOW_NUL | JSON_REJECT_DUPLICATES, NULL);
	ASSERT(parsed != NULL);
	json_decref(parsed);
	rt_buf_done(&line);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t len)
{
	if (key == NULL)
		make_log();
	if (len == 0)
		return 0;
	struct rt_slice input = rt_slice_of(data, len);
	(void)faults_of(input, len % 8 == 0, data[0]);
	edit(data, len);
	format(input);
	return 0;
}
