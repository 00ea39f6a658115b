/* audit: asks servers for the heads of their audit logs, and verifies such a log. */
#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/audit/audit_files.h"
#include "common/audit/audit_verify.h"
#include "common/backup/backup.h"
#include "schema/runtime/rt_array.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "schema/runtime/rt_text.h"
#include "tools/pando/cli/app.h"
#include "tools/pando/cli/groups.h"
#include "tools/pando/lib/four.h"

enum { OPT_KEY_FILE = OPT_OWN, OPT_HEAD, OPT_FIRST, OPT_STREAM };
enum { FINDINGS_SHOWN = 100, READ_BYTES = 64 << 10 };

/* ---- audit head ---- */

/* Why there is no head; NULL if there is. */
static const char *find_head(const struct four *server, char *ret, size_t size)
{
	struct audit_head head;
	four_field(server, "zk_pando_audit_head", ret, size);
	if (audit_head_parse(rt_slice_str(ret), &head))
		return NULL;
	if (server->answer.len == 0)
		return server->trouble;
	four_field(server, "zk_version", ret, size);
	return ret[0] != '\0' ? "it keeps no audit log; see audit.enable in pando.conf(5)"
			      : "it is not serving; see pando status";
}

static int head(struct app *a, const struct call *c)
{
	struct four *servers;
	int count;
	int status = four_ask_figures(a, "mntr", NULL, &servers, &count), failed = 0;
	for (int i = 0; status == OK && i < count; i++) {
		char text[80];
		const char *why = find_head(&servers[i], text, sizeof text);
		if (why != NULL) {
			failed++;
			app_warn(a, "%s: %s", servers[i].server, why);
		} else if (a->out.json) {
			js_open(&a->out, '{');
			js_put_str(&a->out, "server", servers[i].server);
			js_put_str(&a->out, "head", text);
			js_close(&a->out, '}');
			js_end(&a->out);
		} else {
			out_fmt(&a->out, "%s %s\n", text, servers[i].server);
		}
	}
	four_done(servers, count);
	return status == OK && failed > 0 ? FAILED : status;
}

/* ---- audit verify ---- */

struct job {
	struct app *app;
	struct audit_verifier *verifier;
	uint64_t findings;
	char **names; /* of the files found in directories, which findings point to */
	size_t name_count;
};

static void print_finding(void *arg, const struct audit_finding *finding)
{
	struct job *job = arg;
	struct out *o = &job->app->out;
	if (job->findings++ >= FINDINGS_SHOWN && !o->json)
		return;
	if (o->json) {
		js_open(o, '{');
		js_put_str(o, "finding", audit_finding_name(finding->kind));
		js_put_str(o, "file", finding->file);
		js_put_i64(o, "line", (int64_t)finding->line);
		js_put_str(o, "text", finding->text);
		js_close(o, '}');
		js_end(o);
		(void)out_pace(o);
		return;
	}
	if (finding->file != NULL) {
		out_name(o, finding->file);
		out_fmt(o, ":%llu: ", (unsigned long long)finding->line);
	}
	out_fmt(o, "%s: %s\n", audit_finding_name(finding->kind), finding->text);
}

static int read_file(struct job *job, int fd, const char *name)
{
	uint8_t *bytes = rt_alloc(READ_BYTES);
	ssize_t count;
	audit_verify_file(job->verifier, name);
	while ((count = read(fd, bytes, READ_BYTES)) > 0 && !app_interrupted())
		audit_verify_bytes(job->verifier, rt_slice_of(bytes, (size_t)count));
	int error = errno;
	rt_free(bytes);
	if (app_interrupted())
		return app_stopped(job->app, INTERRUPTED);
	return count < 0 ? app_fail(job->app, FAILED, "%s: cannot read: %s", name, strerror(error))
			 : OK;
}

/* The path of a rotated file, or with NULL of the current one. It lives as long as the job. */
static const char *path_in(struct job *job, const char *dir, const uint64_t *number)
{
	struct rt_buf path;
	rt_buf_init(&path, SIZE_MAX);
	rt_buf_fmt(&path, "%s%s", dir, dir[strlen(dir) - 1] == '/' ? "" : "/");
	if (number != NULL)
		audit_files_name(*number, &path);
	else
		rt_buf_str(&path, AUDIT_FILE_NAME);
	job->names = rt_array_grow(job->names, job->name_count, sizeof *job->names);
	return job->names[job->name_count++] = rt_buf_text(&path);
}

static bool is_same_file(int fd, int other_fd)
{
	struct stat x, y;
	return fstat(fd, &x) == 0 && fstat(other_fd, &y) == 0 && x.st_dev == y.st_dev &&
	       x.st_ino == y.st_ino;
}

/* The server may rotate meanwhile. So the current file is opened first, and stands for all that is newer. */
static int read_directory(struct job *job, int dir_fd, const char *dir)
{
	const char *current = path_in(job, dir, NULL);
	int current_fd = open(current, O_RDONLY | O_CLOEXEC), status = OK;
	if (current_fd < 0 && errno != ENOENT)
		return app_fail(job->app, FAILED, "%s: cannot open: %s", current, strerror(errno));
	uint64_t *numbers = NULL;
	size_t count = 0;
	int rc = audit_files_list(dir_fd, &numbers, &count);
	if (rc != 0)
		status = app_fail(job->app, FAILED, "%s: cannot list: %s", dir, strerror(-rc));
	for (size_t i = 0; status == OK && i < count; i++) {
		const char *path = path_in(job, dir, &numbers[i]);
		int fd = open(path, O_RDONLY | O_CLOEXEC);
		if (fd < 0 && errno != ENOENT)
			status = app_fail(
				job->app, FAILED, "%s: cannot open: %s", path, strerror(errno));
		if (fd < 0)
			continue;
		if (is_same_file(fd, current_fd))
			count = i;
		else
			status = read_file(job, fd, path);
		close(fd);
	}
	if (status == OK && current_fd >= 0)
		status = read_file(job, current_fd, current);
	if (current_fd >= 0)
		close(current_fd);
	rt_free(numbers);
	return status;
}

static int read_argument(struct job *job, const char *path)
{
	if (strcmp(path, "-") == 0)
		return read_file(job, STDIN_FILENO, "standard input");
	struct stat st;
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return app_fail(job->app, FAILED, "%s: cannot open: %s", path, strerror(errno));
	int status = fstat(fd, &st) == 0 && S_ISDIR(st.st_mode) ? read_directory(job, fd, path)
								: read_file(job, fd, path);
	close(fd);
	return status;
}

static int print_verdict(struct job *job, const struct audit_verdict *verdict, bool has_head)
{
	struct out *o = &job->app->out;
	AUTO(rt_buf_done) struct rt_buf last = { .max = SIZE_MAX };
	audit_head_print(&verdict->last, &last);
	if (o->json) {
		js_open(o, '{');
		js_put_bool(o, "intact", verdict->faults == 0);
		js_put_i64(o, "faults", (int64_t)verdict->faults);
		js_put_i64(o, "lines", (int64_t)verdict->lines);
		js_put_i64(o, "first_seq", (int64_t)verdict->first_seq);
		js_put_i64(o, "gaps", (int64_t)verdict->gaps);
		js_put_str(o, "head", rt_buf_text(&last));
		js_close(o, '}');
		js_end(o);
	} else if (verdict->faults == 0) {
		out_fmt(o, "intact: seq %llu to %llu, recorded gaps: %llu, head %s\n",
			(unsigned long long)verdict->first_seq,
			(unsigned long long)verdict->last.seq, (unsigned long long)verdict->gaps,
			rt_buf_text(&last));
	}
	(void)out_flush(o);
	if (verdict->faults > 0)
		return app_fail(job->app, FAILED, "verification failed; faults: %llu%s",
			(unsigned long long)verdict->faults,
			job->findings > FINDINGS_SHOWN && !o->json ? " (-o json lists them all)"
								   : "");
	if (!has_head)
		app_warn(job->app, "without --head, lines removed from the end go unnoticed");
	return OK;
}

static int read_key(struct app *a, const char *path, struct audit_key **ret)
{
	struct secret secret;
	struct rt_err err;
	if (backup_key_read(path, "--key-file", &secret, &err) != 0)
		return app_fail(a, FAILED, "%s", err.text);
	if (secret.world_readable)
		app_warn(a, "--key-file %s is readable by everyone; chmod o-r it", path);
	int rc = audit_key_new(rt_slice_of(secret.p, secret.len), ret, &err);
	secret_done(&secret);
	return rc != 0 ? app_fail(a, FAILED, "%s", err.text) : OK;
}

/* Takes a whole line of `pando audit head` too. */
static bool parse_head(const char *text, struct audit_head *ret)
{
	return audit_head_parse(rt_slice_of(text, strcspn(text, " \t\r\n")), ret);
}

static int verify(struct app *a, const struct call *c)
{
	const char *head_text = call_value(c, OPT_HEAD), *first_text = call_value(c, OPT_FIRST);
	struct audit_head given;
	int64_t first = 0;
	if (!call_has(c, OPT_KEY_FILE))
		return app_fail(a, USAGE, "give the server's audit.keyFile with --key-file");
	if (head_text != NULL && !parse_head(head_text, &given))
		return app_fail(a, USAGE, "--head takes SEQ:MAC, as `pando audit head` prints it");
	if (first_text != NULL && !text_number(first_text, 1, INT64_MAX, &first))
		return app_fail(a, USAGE, "--first takes the seq of a line, from 1 on");
	struct job job = { .app = a };
	struct audit_verify_options options = { .head = head_text != NULL ? &given : NULL,
		.first_seq = (uint64_t)first,
		.stream = call_has(c, OPT_STREAM),
		.report = print_finding,
		.arg = &job };
	int status = read_key(a, call_value(c, OPT_KEY_FILE), &options.key);
	if (status != OK)
		return status;
	job.verifier = audit_verifier_new(&options);
	for (int i = 0; status == OK && i < c->n; i++)
		status = read_argument(&job, c->args[i]);
	if (status == OK) {
		struct audit_verdict verdict = audit_verify_end(job.verifier);
		status = print_verdict(&job, &verdict, options.head != NULL);
	}
	audit_verifier_free(job.verifier);
	audit_key_free(options.key);
	while (job.name_count > 0)
		rt_free(job.names[--job.name_count]);
	rt_free(job.names);
	return status;
}

static const struct opt verify_opts[] = {
	{ OPT_KEY_FILE, "key-file", "FILE", "the server's audit.keyFile" },
	{ OPT_HEAD, "head", "SEQ:MAC", "a head that the log has to contain" },
	{ OPT_FIRST, "first", "SEQ", "a line that the log has to reach back to" },
	{ OPT_STREAM, "stream", NULL, "the input is a capture of the server's standard error" },
	{ 0 },
};

static const struct cmd cmds[] = {
	{ "audit head", "", "print the head of each server's audit log, to keep elsewhere", NULL,
		head, CMD_OFFLINE | CMD_READS | CMD_VARIES, .example = "pando audit head" },
	{ "audit verify", "FILE...", "check an audit log's directory or files for tampering",
		verify_opts, verify, CMD_OFFLINE | CMD_READS | CMD_LOCAL,
		.example = "pando audit verify --help" },
	{ 0 },
};

const struct group group_audit = { "Audit log", "pando-audit", cmds, NULL };
