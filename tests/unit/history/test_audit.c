/* The audit log without threads: a queue, a writer on a temporary directory, and the verifier. */
#include <fcntl.h>
#include <ftw.h>
#include <signal.h>
#include <stdcountof.h>
#include <stdio.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/audit/audit_files.h"
#include "common/audit/audit_verify.h"
#include "daemon/audit/audit_queue.h"
#include "daemon/audit/audit_writer.h"
#include "schema/errors_gen.h"
#include "schema/runtime/rt_mem.h"
#include "schema/wire_gen.h"
#include "tests/unit/unit.h"

static char dir[4096];
static struct audit_key *key;
static struct audit_writer_options options;
static size_t max_bytes;
static struct audit_writer *writer;
static struct audit_queue *queue;
static struct audit_recovery found;
static struct audit_time now;
static struct rt_buf text, findings, captured;

static void use_key(const char *secret)
{
	audit_key_free(key);
	ck_assert_int_eq(audit_key_new(rt_slice_str(secret), &key, NULL), 0);
	options.key = key;
}

static void set_up(void)
{
	const char *tmp = getenv("TMPDIR");
	snprintf(dir, sizeof dir, "%s/pando-audit-XXXXXX", tmp != NULL ? tmp : P_tmpdir);
	ck_assert(mkdtemp(dir) != NULL && chdir(dir) == 0);
	options = (struct audit_writer_options){
		.dir = ".", .file_bytes = 1 << 30, .retain_count = 3, .no_sync = true
	};
	use_key("the first key");
	max_bytes = 16 << 20;
	now = (struct audit_time){ 1000, 1700000000000 };
	rt_buf_init(&text, SIZE_MAX);
	rt_buf_init(&findings, SIZE_MAX);
	rt_buf_init(&captured, SIZE_MAX);
}

static void crash(void)
{
	audit_writer_free(writer);
	audit_queue_free(queue);
	writer = NULL;
	queue = NULL;
}

static int remove_one(const char *path, const struct stat *st, int type, struct FTW *at)
{
	return remove(path);
}

static void tear_down(void)
{
	crash();
	ck_assert_int_eq(nftw(dir, remove_one, 4, FTW_DEPTH), 0);
}

/* A new process, whose state file is at that zxid. */
static void start(int64_t zxid)
{
	crash();
	ck_assert_int_eq(audit_writer_open(&options, &writer, &found, NULL), 0);
	queue = audit_queue_new(&(struct audit_queue_options){
		.max_bytes = max_bytes, .period_ms = 1000, .recovered = found.progress });
	audit_queue_server(queue, "serverStart", rt_slice_str(""), now);
	audit_queue_begin(queue, zxid, now);
	now.wall_ms++;
}

static void identify(uint8_t ensemble, bool standalone, int64_t zxid)
{
	const uint8_t id[AUDIT_ENSEMBLE_BYTES] = { ensemble };
	audit_queue_identify(queue, &(struct audit_history){ id, standalone, zxid, zxid }, now);
}

static void write_out(bool sync)
{
	struct audit_batch batch = audit_queue_take(queue, now);
	ck_assert_int_eq(audit_writer_write(writer, &batch, now.wall_ms, NULL), 0);
	audit_queue_written(queue, &batch);
	if (sync) {
		ck_assert_int_eq(audit_writer_sync(writer, NULL), 0);
		audit_queue_synced(queue);
	}
}

/* Entries that each delete /ZXID.0, /ZXID.1 and so on. */
static void apply(int64_t first, int64_t last, int changes)
{
	struct feed_batch batch;
	feed_init(&batch);
	for (int64_t zxid = first; zxid <= last; zxid++) {
		struct feed_entry *entry = feed_entry(&batch, zxid, now.wall_ms);
		entry->cause = WIRE_CAUSE_REQUEST;
		entry->change_count = (uint32_t)changes;
		for (int i = 0; i < changes; i++) {
			char path[40];
			snprintf(path, sizeof path, "/%lld.%d", (long long)zxid, i);
			*feed_change(&batch) = (struct change){ .kind = CHANGE_DELETED,
				.zxid = zxid,
				.node.path = feed_copy(&batch, rt_slice_str(path)) };
		}
	}
	audit_queue_feed(queue, &batch, now);
	feed_done(&batch);
}

/* Into `text`, with a NUL after it. */
static char *load(const char *name)
{
	struct stat st;
	int fd = open(name, O_RDONLY);
	ck_assert(fd >= 0 && fstat(fd, &st) == 0);
	rt_buf_clear(&text);
	char *bytes = (char *)rt_buf_grow(&text, (size_t)st.st_size + 1);
	ck_assert_int_eq(read(fd, bytes, (size_t)st.st_size), st.st_size);
	bytes[--text.len] = '\0';
	close(fd);
	return bytes;
}

static void save(const char *name, const void *bytes, size_t len)
{
	int fd = open(name, O_WRONLY | O_CREAT | O_TRUNC, 0600);
	ck_assert_int_eq(write(fd, bytes, len), (ssize_t)len);
	close(fd);
}

static int count_in(const char *all, const char *part)
{
	int count = 0;
	size_t len = strlen(all);
	for (const char *at = all;
		(at = memmem(at, len - (size_t)(at - all), part, strlen(part))) != NULL; at++)
		count++;
	return count;
}

static int count(const char *part) { return count_in(load(AUDIT_FILE_NAME), part); }

static void assert_each_once(int64_t last, int changes)
{
	const char *all = load(AUDIT_FILE_NAME);
	ck_assert_int_eq(count_in(all, "\"znode\""), last * changes);
	for (int i = 0; i < last * changes; i++) {
		char path[40];
		snprintf(path, sizeof path, "\"/%d.%d\"", i / changes + 1, i % changes);
		ck_assert_int_eq(count_in(all, path), 1);
	}
}

static void note_finding(void *arg, const struct audit_finding *finding)
{
	rt_buf_fmt(&findings, "%s@%d ", audit_finding_name(finding->kind), (int)finding->line);
}

/* The findings, as "KIND@LINE " for each. */
static const char *verify_text(const struct rt_buf *log, struct audit_verify_options o)
{
	o.key = key;
	o.report = note_finding;
	rt_buf_clear(&findings);
	struct audit_verifier *v = audit_verifier_new(&o);
	audit_verify_file(v, "log");
	audit_verify_bytes(v, rt_slice_of(log->p, log->len));
	(void)audit_verify_end(v);
	audit_verifier_free(v);
	rt_buf_char(&findings, '\0');
	return (const char *)findings.p;
}

static const char *verify(void)
{
	struct audit_head head = audit_writer_head(writer);
	load(AUDIT_FILE_NAME);
	return verify_text(&text, (struct audit_verify_options){ .head = &head });
}

/* ---- Recovery ---- */

TEST_CASE("audit", .setup = set_up, .teardown = tear_down);

TEST(test_a_crash_at_any_byte_loses_and_repeats_nothing)
{
	start(0);
	apply(1, 1, 3);
	write_out(true);
	size_t synced = strlen(load(AUDIT_FILE_NAME));
	char *checkpoint = strdup(load(AUDIT_CHECKPOINT_NAME));
	apply(2, 3, 3);
	write_out(false);
	char *whole = strdup(load(AUDIT_FILE_NAME));
	for (size_t len = synced; len <= strlen(whole); len += STEP) {
		save(AUDIT_FILE_NAME, whole, len);
		save(AUDIT_CHECKPOINT_NAME, checkpoint, strlen(checkpoint));
		start(1);
		ck_assert_int_eq(found.torn_bytes > 0, whole[len - 1] != '\n');
		write_out(false); /* and another crash, before anything is replayed */
		start(1);
		apply(2, 4, 3);
		write_out(true);
		assert_each_once(4, 3);
		ck_assert_str_eq(verify(), "");
	}
	free(whole);
	free(checkpoint);
}

TEST(test_zeros_are_torn_only_after_the_last_sync, .to = 2)
{
	start(0);
	apply(1, 2, 1);
	write_out(true);
	apply(3, 6, 1);
	write_out(false);
	memset(strstr(load(AUDIT_FILE_NAME), _i == 0 ? "/4.0" : "/1.0"), 0, 4);
	save(AUDIT_FILE_NAME, text.p, text.len);
	start(2);
	apply(3, 6, 1);
	write_out(true);
	ck_assert_str_eq(verify(), _i == 0 ? "" : "changed@3 ");
	if (_i == 0)
		assert_each_once(6, 1);
}

TEST(test_entries_without_lines_are_no_gap_but_unseen_ones_are)
{
	start(0);
	apply(1, 9, 0);
	write_out(false);
	ck_assert_int_eq(audit_queue_synced_zxid(queue), 0);
	write_out(true);
	ck_assert_int_eq(audit_queue_synced_zxid(queue), 9);
	start(9);
	write_out(true);
	ck_assert_int_eq(count("\"gap\""), 0);
	start(20);
	write_out(true);
	ck_assert_int_eq(count("\"reason\":\"not_recorded\",\"first_zxid\":10,"), 1);
	ck_assert_int_eq(audit_queue_synced_zxid(queue), 20);
}

TEST(test_zxids_of_other_data_are_not_taken_for_recorded, .to = 3)
{
	static const struct {
		uint8_t ensemble;
		bool standalone;
		int lines;
	} cases[] = { { 2, false, 2 }, { 1, true, 2 },
		{ 1, false, 1 } /* a member that was wiped */ };
	start(0);
	identify(1, true, 0);
	apply(1, 5, 1);
	write_out(true);
	start(0);
	identify(cases[_i].ensemble, cases[_i].standalone, 0);
	ck_assert_int_eq(audit_queue_synced_zxid(queue), cases[_i].lines == 2 ? 0 : 5);
	apply(1, 1, 1);
	write_out(true);
	ck_assert_int_eq(count("\"/1.0\""), cases[_i].lines);
	ck_assert_int_eq(count("\"newData\""), cases[_i].lines - 1);
}

TEST(test_a_restart_neither_hides_nor_trusts_tampering, .to = 2)
{
	start(0);
	apply(1, 5, 1);
	write_out(true);
	char *last = strstr(load(AUDIT_FILE_NAME), "{\"seq\":7,\"zxid\":5");
	last[strlen("{\"seq\":7,\"zxid\":")] = '9';
	save(AUDIT_FILE_NAME, text.p, _i == 0 ? (size_t)(last - (char *)text.p) : text.len);
	start(5);
	ck_assert_int_eq(found.missing_lines, 1);
	apply(6, 6, 1);
	write_out(true);
	ck_assert_int_eq(count("\"/6.0\""), 1);
	ck_assert_str_eq(verify(), _i == 0 ? "removed@7 " : "changed@7 ");
}

TEST(test_a_new_key_begins_a_new_file)
{
	start(0);
	apply(1, 5, 1);
	write_out(true);
	use_key("the second key");
	ck_assert_str_eq(verify(), "unverifiable@1 ");
	start(5);
	ck_assert(found.other_key);
	write_out(true);
	ck_assert_str_eq(verify(), "");
	ck_assert_int_eq(count("{\"seq\":8,\"last_zxid\":5,"), 1);
	rt_buf_str(&captured, load("audit-0000000000000007.log"));
	rt_buf_str(&captured, load(AUDIT_FILE_NAME));
	ck_assert_str_eq(
		verify_text(&captured, (struct audit_verify_options){ 0 }), "unverifiable@8 ");
}

TEST(test_rotation_keeps_the_newest_files_and_the_chain)
{
	options.file_bytes = 1000;
	save("audit-7.log", "", 0);
	for (int64_t zxid = 0; zxid < 60; zxid += 20) {
		start(zxid);
		apply(zxid + 1, zxid + 20, 2);
		write_out(true);
	}
	uint64_t *numbers;
	size_t files;
	struct rt_buf all, name;
	rt_buf_init(&all, SIZE_MAX);
	rt_buf_init(&name, SIZE_MAX);
	ck_assert_int_eq(audit_files_list(AT_FDCWD, &numbers, &files), 0);
	ck_assert_int_eq(files, 3);
	for (size_t i = 0; i < files; i++) {
		rt_buf_clear(&name);
		audit_files_name(numbers[i], &name);
		rt_buf_char(&name, '\0');
		rt_buf_str(&all, load((const char *)name.p));
		ck_assert(text.len >= 1000 && text.len < 1300);
	}
	rt_buf_str(&all, load(AUDIT_FILE_NAME));
	struct audit_head head = audit_writer_head(writer);
	struct audit_verify_options o = { .head = &head };
	ck_assert_str_eq(verify_text(&all, o), "");
	o.first_seq = 1;
	ck_assert_str_eq(verify_text(&all, o), "removed@0 ");
	ck_assert_int_eq(access("audit-7.log", F_OK), 0);
	rt_buf_done(&all);
	rt_buf_done(&name);
	rt_free(numbers);
}

TEST(test_a_failed_write_is_repeated_whole)
{
	struct rlimit limit, small;
	struct rt_err err;
	start(0);
	apply(1, 50, 1);
	signal(SIGXFSZ, SIG_IGN);
	getrlimit(RLIMIT_FSIZE, &limit);
	small = (struct rlimit){ 3001, limit.rlim_max };
	struct audit_batch batch = audit_queue_take(queue, now);
	setrlimit(RLIMIT_FSIZE, &small);
	int written = audit_writer_write(writer, &batch, 0, &err);
	setrlimit(RLIMIT_FSIZE, &limit);
	ck_assert_int_eq(written, PANDO_EIO);
	ck_assert_str_eq(err.text, "audit log: cannot write ./audit.log: File too large");
	ck_assert_int_eq(audit_writer_write(writer, &batch, 0, &err), 0);
	audit_queue_written(queue, &batch);
	write_out(true);
	assert_each_once(50, 1);
	ck_assert_str_eq(verify(), "");
}

static ssize_t capture(const void *bytes, size_t len)
{
	rt_buf_put(&captured, bytes, len);
	return (ssize_t)len;
}

TEST(test_a_stream_goes_on_from_its_checkpoint, .to = 2)
{
	options.stream = capture;
	start(0);
	apply(1, 2, 1);
	write_out(false);
	char *checkpoint = strdup(load(AUDIT_CHECKPOINT_NAME));
	apply(3, 4, 1);
	write_out(false);
	if (_i == 1) /* it never reached the disk */
		save(AUDIT_CHECKPOINT_NAME, checkpoint, strlen(checkpoint));
	free(checkpoint);
	rt_buf_str(&captured, "a line of the server's log\n");
	size_t restart = captured.len;
	start(0);
	apply(1, 5, 1);
	write_out(true);
	struct audit_head head = audit_writer_head(writer);
	struct audit_verify_options o = { .head = &head, .stream = true };
	ck_assert_str_eq(verify_text(&captured, o), _i == 0 ? "" : "note@7 ");
	ck_assert_int_eq(head.seq, 7);
	rt_buf_put(&text, captured.p + restart, captured.len - restart);
	rt_buf_put(&captured, text.p + text.len - (captured.len - restart), captured.len - restart);
	ck_assert_ptr_nonnull(strstr(verify_text(&captured, o), "inserted"));
}

/* ---- Bounds ---- */

TEST(test_the_reserve_ends_in_a_counted_gap)
{
	max_bytes = 64 << 10;
	start(0);
	int64_t zxid = 0;
	struct audit_stats stats = { 0 };
	for (; !audit_queue_is_backlogged(queue); zxid++)
		apply(zxid + 1, zxid + 1, 2);
	audit_queue_stats(queue, &stats);
	ck_assert(stats.queued_bytes < max_bytes / 4 && stats.dropped == 0);
	apply(zxid + 1, 1000, 2);
	audit_queue_event(queue, &(struct audit_event){ .kind = AUDIT_DENIED }, now);
	audit_queue_stats(queue, &stats);
	ck_assert_uint_lt(stats.queued_bytes, max_bytes + 300);
	write_out(true);
	int kept = count("\"znode\"");
	char gap[200];
	snprintf(gap, sizeof gap,
		"\"overflow\",\"first_zxid\":%d,\"lost_writes\":%d,\"lost_events\":1,",
		kept / 2 + 1, 2000 - kept);
	ck_assert_int_eq(count(gap), 1);
	ck_assert_int_eq(stats.dropped, 2001 - kept);
	ck_assert(!audit_queue_is_backlogged(queue) && audit_queue_synced_zxid(queue) == 1000);
	apply(1001, 1001, 5000); /* one entry always fits */
	write_out(true);
	ck_assert_int_eq(count("\"znode\""), kept + 5000);
	ck_assert_str_eq(verify(), "");
}

static void refuse(enum audit_kind kind, int address, int path)
{
	char from[40], what[40];
	snprintf(from, sizeof from, "fd00::%x", address);
	snprintf(what, sizeof what, "/secret/%d", path);
	audit_queue_event(queue,
		&(struct audit_event){ .kind = kind,
			.op = WIRE_OP_GET_CHILDREN2,
			.address = rt_slice_str(from),
			.path = rt_slice_str(what),
			.session_id = now.wall_ms++ },
		now);
}

TEST(test_a_flood_makes_few_lines_and_exact_counts)
{
	enum { FLOOD = 20000 };
	start(0);
	for (int i = 0; i < FLOOD; i++)
		refuse(AUDIT_DENIED, 1, i % 1000);
	refuse(AUDIT_DENIED, 2, -1); /* one address does not hide another */
	for (int i = 0; i < FLOOD; i++)
		refuse(AUDIT_DENIED, 3 + i % 5000, i % 3);
	refuse(AUDIT_LOGIN_FAILED, 1, -2); /* nor one kind another */
	now.now_ms = audit_queue_due_ms(queue);
	refuse(AUDIT_DENIED, 1, -3); /* a new period */
	write_out(true);
	ck_assert_int_eq(count("/secret/-"), 3);
	ck_assert_int_eq(
		count("\"getChildren\",\"result\":\"failure\",\"znode\":\"/secret/7\",\"count\":19,"),
		1);
	int lines = count("\"denied\""), events = lines;
	ck_assert_int_le(lines, 4 * LIMIT_AUDIT_EVENTS + 2);
	for (char *at = load(AUDIT_FILE_NAME); (at = strstr(at, "\"count\":")) != NULL;)
		events += (int)strtol(at + strlen("\"count\":"), &at, 10) - 1;
	ck_assert_int_eq(events, 2 * FLOOD + 2);
}

/* ---- The verifier ---- */

/* Digits are the lines of a log of nine; x is line 4 with another path, and y line 4 of another log. */
static const struct {
	const char *lines, *findings;
} edits[] = {
	{ "123456789", "" },
	{ "123x56789", "changed@4 " },
	{ "12356789", "removed@4 " },
	{ "3456789", "removed@1 " },
	{ "1234x56789", "inserted@5 " },
	{ "1234536789", "inserted@6 " },
	{ "123546789", "reordered@5 " },
	{ "128345679", "reordered@4 " },
	{ "124567839", "reordered@8 " },
	{ "1234567", "truncated@7 " },
	{ "12345678x", "changed@9 truncated@9 " },
	{ "123456789x", "changed@10 " },
	{ "123y56789", "replaced@4 replaced@5 " },
	{ "12x6789", "changed@3 " },
	{ "", "unverifiable@0 " },
};

static char *nine_lines(void)
{
	(void)unlink(AUDIT_FILE_NAME);
	(void)unlink(AUDIT_CHECKPOINT_NAME);
	start(0);
	apply(1, 7, 1);
	write_out(true);
	return strdup(load(AUDIT_FILE_NAME));
}

static void put_line(struct rt_buf *out, const char *log, int number)
{
	while (--number > 0)
		log = strchr(log, '\n') + 1;
	rt_buf_put(out, log, strcspn(log, "\n") + 1);
}

TEST(test_tampering_is_named, .to = countof(edits))
{
	char *other = nine_lines(), *log = nine_lines(), *forged = strdup(log);
	strstr(forged, "/2.0")[1] = '7';
	for (const char *c = edits[_i].lines; *c != '\0'; c++)
		put_line(&captured,
			*c == 'x'   ? forged
			: *c == 'y' ? other
				    : log,
			*c > '9' ? 4 : *c - '0');
	save(AUDIT_FILE_NAME, captured.p, captured.len);
	ck_assert_str_eq(verify(), edits[_i].findings);
	save(AUDIT_FILE_NAME, other, strlen(other));
	ck_assert_str_eq(verify(), "replaced@0 ");
	free(other);
	free(log);
	free(forged);
}

TEST(test_every_byte_counts)
{
	free(nine_lines());
	struct audit_head head = audit_writer_head(writer);
	for (size_t i = 0; i < text.len; i += STEP) {
		text.p[i] ^= 1;
		const char *said =
			verify_text(&text, (struct audit_verify_options){ .head = &head });
		ck_assert_msg(strstr(said, "changed") || strstr(said, "truncated"), "byte %zu: %s",
			i, said);
		text.p[i] ^= 1;
	}
}

TEST(test_only_a_fragment_may_follow_the_last_line, .to = 5)
{
	static const char *const tails[][2] = { { "{\"seq\":10,\"zx", "note@10 " },
		{ "{\"s", "note@10 " }, { "{\"seq\":10,\"znode\":\"/forged\"}", "changed@10 " },
		{ "forged", "changed@10 " }, { "\r\n \n", "" } };
	free(nine_lines());
	rt_buf_str(&text, tails[_i][0]);
	ck_assert_str_eq(verify_text(&text, (struct audit_verify_options){ 0 }), tails[_i][1]);
}
