/* backup: saves a consistent copy of everything that a server has, or verifies such a file. */
#include <errno.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/backup/backup.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_hex.h"
#include "tools/pando/cli/app.h"
#include "tools/pando/cli/ask_auto.h"
#include "tools/pando/cli/groups.h"
#include "tools/pando/cli/layout.h"
#include "tools/pando/lib/tree/transfer.h"

enum { OPT_CHECK = OPT_OWN, OPT_KEY_FILE, OPT_ALLOW_EXPANSION };
enum { ATTEMPTS = 3 }; /* a backup belongs to one connection, and starts over on the next */
enum { START_OVER = -1 };

struct job {
	struct app *app;
	const char *path; /* NULL: standard input or output */
	struct backup_options options;
	struct progress progress;
};

static int file_error(struct app *a, const struct rt_err *err)
{
	if (app_interrupted())
		return app_stopped(a, INTERRUPTED);
	return app_fail(a, err->code == PANDO_ENOSPC ? REFUSED : FAILED, "%s", err->text);
}

static void report_json(
	struct out *o, const char *path, const struct backup_header *h, uint64_t bytes)
{
	char ensemble[2 * sizeof h->origin.ensemble_id + 1];
	*rt_hex_encode(h->origin.ensemble_id, sizeof h->origin.ensemble_id, ensemble) = '\0';
	js_open(o, '{');
	js_put_str(o, "file", path);
	js_put_i64(o, "bytes", (int64_t)bytes);
	js_put_i64(o, "state_bytes", (int64_t)h->origin.state_bytes);
	js_put_i64(o, "zxid", (int64_t)h->origin.zxid);
	js_put_i64(o, "time", h->origin.time_ms);
	js_put_str(o, "ensemble", ensemble);
	js_put_i64(o, "server", h->origin.server_id);
	js_put_bool(o, "compressed", (h->flags & BACKUP_FLAG_ZSTD) != 0);
	js_put_bool(o, "encrypted", (h->flags & BACKUP_FLAG_AES_GCM) != 0);
	js_close(o, '}');
	js_end(o);
}

static void report(const struct job *j, struct out *o, const char *verdict,
	const struct backup_header *h, uint64_t bytes)
{
	const char *path = j->path != NULL ? j->path : "-";
	if (j->app->out.json) {
		report_json(o, path, h, bytes);
		return;
	}
	char size[32];
	AUTO(rt_buf_done) struct rt_buf origin = { .max = SIZE_MAX };
	backup_origin_print(&h->origin, &origin);
	text_bytes(size, bytes);
	out_name(o, path);
	out_fmt(o, ": %s; %.*s; %s%s%s\n", verdict, (int)origin.len, (const char *)origin.p, size,
		h->flags & BACKUP_FLAG_ZSTD ? ", compressed" : "",
		h->flags & BACKUP_FLAG_AES_GCM ? ", encrypted" : "");
	layout_wrap(o, 2);
}

static void show_progress(
	struct job *j, const struct backup_header *h, const struct backup_position *at)
{
	if (at->chunks == 0)
		j->progress.shown_ms = 0; /* show progress at once: the server has begun */
	j->progress.in_bytes = true;
	j->progress.total = h->origin.state_bytes;
	progress_show(&j->progress, at->state_bytes);
}

/* ---- --check ---- */

static int check(struct job *j, bool allow_expansion)
{
	struct app *a = j->app;
	struct backup_reader *reader = NULL;
	struct rt_err err;
	FILE *in = j->path != NULL ? fopen(j->path, "rbe") : stdin;
	if (in == NULL)
		return app_fail(a, FAILED, "%s: cannot open: %s", j->path, strerror(errno));
	int rc = backup_reader_open(
		in, j->path != NULL ? j->path : "standard input", j->options.key, &reader, &err);
	if (rc == 0 && allow_expansion)
		backup_reader_allow_expansion(reader);
	progress_begin(&j->progress, a, "check", 0);
	for (struct rt_slice bytes; rc == 0 && !app_interrupted();) {
		rc = backup_reader_next(reader, &bytes, &err);
		if (rc != 0 || bytes.len == 0)
			break;
		show_progress(j, backup_reader_header(reader), backup_reader_position(reader));
	}
	progress_end(&j->progress);
	int r = rc != 0 || app_interrupted() ? file_error(a, &err) : OK;
	if (r == OK)
		report(j, &a->out, "intact", backup_reader_header(reader),
			backup_reader_position(reader)->file_bytes);
	backup_reader_free(reader);
	if (in != stdin)
		(void)fclose(in);
	return r;
}

/* ---- Taking a backup ---- */

static int refused(struct app *a, int result)
{
	switch (result) {
	case PANDO_NO_AUTH:
		return app_fail(a, NOT_ALLOWED,
			"permission denied: authenticate as the super user, or as somebody with the right b (see "
			"pando-backup(1)); if the server has no super user, set backupFromLoopback=true "
			"there and connect to its loopback address");
	case PANDO_UNIMPLEMENTED:
		return app_fail(a, FAILED,
			"this server cannot make backups: it is a ZooKeeper; "
			"use `pando dump`, or copy a stopped member's data directory");
	case PANDO_THROTTLED_OP:
		return app_fail(a, REFUSED,
			"the server is busy with other backups; try again, or ask another member");
	case PANDO_SYSTEM_ERROR:
		return app_fail(a, REFUSED,
			"the server gave the backup up, probably for lack of disk space; its log says why");
	case PANDO_BAD_ARGUMENTS:
		return app_fail(a, NO_SERVER,
			"the backup was cut short: the connection was lost, or this command stalled "
			"for longer than the server's backupIdleTimeoutMs; try again");
	default:
		return app_refused(a, result, NULL);
	}
}

/* OK, START_OVER if that is allowed, or a status after a message. */
static int copy_part(struct job *j, struct backup_writer *w, int64_t part, bool may_start_over)
{
	struct app *a = j->app;
	struct rt_err err;
	AUTO(ask_freep) struct ask *k = ask_new_quiet();
	int r = ask_wait(a, k, pando_backup_part_async(a->main.client, part, 0, ask_done, k), NULL);
	if (r == OK) {
		if (backup_writer_add(w, rt_slice_of(k->reply->data, k->reply->data_len), &err) !=
			0)
			r = file_error(a, &err);
	} else if (k->result != PANDO_OK) {
		r = k->result == PANDO_BAD_ARGUMENTS && may_start_over ? START_OVER
								       : refused(a, k->result);
	}
	return r;
}

/* Tells the server, for its metrics, that the file is safe. The backup is good even if this request fails. */
static void confirm(struct app *a, int64_t part)
{
	AUTO(ask_freep) struct ask *k = ask_new();
	if (pando_backup_part_async(a->main.client, part, 0, ask_done, k) != PANDO_OK)
		k->answered = true;
	while (!k->answered && a->main.up && app_turn(a, -1, -1) == OK)
		continue;
}

static int attempt(struct job *j, bool may_start_over)
{
	struct app *a = j->app;
	struct backup_writer *w = NULL;
	struct rt_err err;
	if (backup_writer_open(j->path, &j->options, &w, &err) != 0)
		return file_error(a, &err);
	int64_t part = 0;
	int r = app_open(a, &a->main, a->servers);
	if (r == OK && !link_is_pandod(&a->main))
		r = refused(a, PANDO_UNIMPLEMENTED);
	progress_begin(&j->progress, a, "backup", 0);
	while (r == OK && !backup_writer_is_complete(w)) {
		r = copy_part(j, w, part++, may_start_over);
		if (r == OK)
			show_progress(j, backup_writer_header(w), backup_writer_position(w));
	}
	progress_end(&j->progress);
	if (r == OK && backup_writer_commit(w, &err) != 0)
		r = file_error(a, &err);
	if (r == OK) {
		confirm(a, part);
		report(j, j->path != NULL ? &a->out : &a->err, "saved", backup_writer_header(w),
			backup_writer_position(w)->file_bytes);
		out_flush(&a->err);
	}
	backup_writer_free(w);
	return r;
}

static int take(struct job *j)
{
	struct app *a = j->app;
	if (j->path == NULL && a->out.terminal)
		return app_fail(
			a, USAGE, "a backup is binary; name a file, or redirect the output");
	app_catch(); /* so that Ctrl-C removes the temporary file */
	for (int attempts = 1;; attempts++) {
		int r = attempt(j, j->path != NULL && attempts < ATTEMPTS);
		if (r != START_OVER)
			return r;
		app_warn(a, "the backup was cut short; starting over");
	}
}

static bool is_same_file(const char *a, const char *b)
{
	struct stat x, y;
	return stat(a, &x) == 0 && stat(b, &y) == 0 && x.st_dev == y.st_dev && x.st_ino == y.st_ino;
}

static int backup(struct app *a, const struct call *c)
{
	const char *key_file = call_value(c, OPT_KEY_FILE);
	struct job j = { .app = a,
		.path = strcmp(c->args[0], "-") != 0 ? c->args[0] : NULL,
		.options.compress = call_has(c, 'z') };
	struct secret key = { 0 };
	struct rt_err err;
	if (j.path == NULL && a->shell != NULL)
		return app_fail(a, USAGE, "in the shell, name a file instead of -");
	if (key_file != NULL && j.path != NULL && is_same_file(key_file, j.path))
		return app_fail(
			a, USAGE, "%s: is the key file; name another file for the backup", j.path);
	if (key_file != NULL && backup_key_read(key_file, "--key-file", &key, &err) != 0)
		return app_fail(a, FAILED, "%s", err.text);
	if (key.world_readable)
		app_warn(a, "--key-file %s is readable by everyone; chmod o-r it", key_file);
	j.options.key = key_file != NULL ? &key : NULL;
	int r = call_has(c, OPT_CHECK) ? check(&j, call_has(c, OPT_ALLOW_EXPANSION)) : take(&j);
	secret_done(&key);
	return r;
}

static const struct opt backup_opts[] = {
	{ 'z', "compress", NULL, "compress with Zstandard" },
	{ OPT_KEY_FILE, "key-file", "FILE", "encrypt, or decrypt, with the key in this file" },
	{ OPT_CHECK, "check", NULL, "verify an existing backup; needs no server" },
	{ OPT_ALLOW_EXPANSION, "allow-expansion", NULL,
		"with --check: accept any compression ratio" },
	{ 0 },
};

static const struct cmd cmds[] = {
	{ "backup", "FILE", "save a consistent backup of the whole ensemble, or verify one",
		backup_opts, backup, CMD_OFFLINE | CMD_VARIES, .example = "pando backup whole" },
	{ 0 },
};

const struct group group_backup = { "Backup", "pando-backup", cmds, NULL };
