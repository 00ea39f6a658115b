#include "tools/pando/locks/last_run.h"

#include <limits.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "schema/runtime/rt_mem.h"

#define SUFFIX ".last-run"

enum { UNFINISHED = -1, POLL_MS = 100 };

/* All zeros if the job has never run. */
struct record {
	int64_t fired_ms, succeeded_ms;
	bool finished;
};

static int64_t wall_now(void)
{
	struct timespec t;
	clock_gettime(CLOCK_REALTIME, &t);
	return (int64_t)t.tv_sec * 1000 + t.tv_nsec / 1000000;
}

/* For rt_free. */
static char *record_path(const struct last_run *run)
{
	size_t size = strlen(run->lock_path) + sizeof SUFFIX;
	char *path = rt_alloc(size);
	snprintf(path, size, "%s" SUFFIX, run->lock_path);
	return path;
}

/* Reads the first three keys, exactly as format_record writes them. Later releases may add keys after those. */
static bool parse_record(const char *text, struct record *record)
{
	char fired[16], succeeded[16], status[5];
	int64_t number;
	if (text == NULL ||
		sscanf(text, "{\"fired_ms\":%15[0-9],\"succeeded_ms\":%15[0-9],\"status\":%4[^,]",
			fired, succeeded, status) != 3)
		return false;
	record->finished = text_number(status, 0, 255, &number);
	return (record->finished || strcmp(status, "null") == 0) &&
	       text_number(fired, 0, INT64_MAX, &record->fired_ms) &&
	       text_number(succeeded, 0, INT64_MAX, &record->succeeded_ms);
}

static void format_record(struct out *o, const struct last_run *run, int status)
{
	char host[HOST_NAME_MAX + 1] = "", started[32], ended[32];
	gethostname(host, sizeof host - 1);
	text_time(started, run->started_ms, true);
	text_time(ended, wall_now(), true);
	js_open(o, '{');
	js_put_i64(o, "fired_ms", run->fired_ms);
	js_put_i64(o, "succeeded_ms", run->succeeded_ms);
	if (status == UNFINISHED)
		js_put_str(o, "status", NULL);
	else
		js_put_i64(o, "status", status);
	js_put_str(o, "host", host);
	js_put_str(o, "started", started);
	js_put_str(o, "ended", status == UNFINISHED ? NULL : ended);
	js_close(o, '}');
}

/* A later firing that ran while we waited covers ours too. One in the future comes from a wrong clock, and must not
 * hold the job up until then. */
static bool is_due(const struct last_run *run, const struct record *last, int64_t now_ms)
{
	bool covered = run->window_ms > 0 && last->fired_ms > 0 &&
		       run->fired_ms - last->fired_ms < run->window_ms &&
		       last->fired_ms - now_ms < run->window_ms;
	return !covered || (!last->finished && run->repeats);
}

/* This needs no sync: the session has seen the previous holder's node go, and so all that it wrote. */
static int read_record(struct app *a, const char *path, struct record *record)
{
	struct ask *k = ask_new_quiet();
	int r = ask_wait(a, k, pando_get_async(a->main.client, path, NULL, 0, ask_done, k), path);
	if (r == NO_NODE)
		r = OK;
	else if (r != OK && k->answered)
		r = app_refused(a, k->result, path);
	else if (r == OK && !parse_record(k->reply->data, record))
		r = app_fail(a, FAILED,
			"%s: not a record of --once-within, so the command was not run; "
			"delete the node, or lock another path",
			path);
	ask_free(k);
	return r;
}

static void on_written(struct pando *c, int result, void *ask)
{
	ask_done(c, &(struct pando_reply){ .result = result }, ask);
}

/* Returns an enum pando_result. Waits for as long as the lock is held, unless a new signal arrives. */
static int write_record(
	const struct last_run *run, struct pando_grant *lock, const char *path, int status)
{
	struct app *a = run->app;
	struct out o;
	out_init(&o, -1);
	format_record(&o, run, status);
	struct ask *k = ask_new();
	int result = pando_fenced_set_async(
		lock, path, o.buf.p, o.buf.len, PANDO_FOREVER, on_written, k);
	out_done(&o);
	k->answered = k->answered || result != PANDO_OK;
	bool idle = a->idle, interrupted = app_interrupted();
	a->idle = true;
	app_calm();
	while (!k->answered && pando_grant_held(lock) && app_turn(a, POLL_MS, -1) == OK)
		continue;
	a->idle = idle;
	if (interrupted)
		app_request_stop(0);
	if (result == PANDO_OK)
		result = k->answered ? k->result : PANDO_UNKNOWN;
	ask_free(k);
	return result;
}

/* ZooKeeper does not tell what became of a write whose reply was lost. This one is safe to repeat. */
static int store_record(
	const struct last_run *run, struct pando_grant *lock, const char *path, int status)
{
	enum { ATTEMPTS = 5 };
	int result = write_record(run, lock, path, status);
	for (int i = 1; i < ATTEMPTS && result == PANDO_UNKNOWN && !app_interrupted(); i++)
		result = write_record(run, lock, path, status);
	return result;
}

void last_run_fire(struct last_run *run)
{
	run->fired_ms = wall_now() - (app_now() - run->app->began_ms);
}

static int begin(struct last_run *run, struct pando_grant *lock, const char *path)
{
	struct record last = { 0 };
	int r = read_record(run->app, path, &last);
	if (r != OK)
		return r;
	run->started_ms = wall_now();
	if (!is_due(run, &last, run->started_ms)) {
		if (run->quiet)
			return REFUSED;
		return app_fail(run->app, REFUSED,
			"%s: the job has already %s; see `get %s`, or run it again with --once-within 0",
			run->lock_path, last.finished ? "run" : "been started", path);
	}
	run->succeeded_ms = last.succeeded_ms;
	if (run->window_ms == 0)
		run->fired_ms = last.fired_ms;
	int result = store_record(run, lock, path, UNFINISHED);
	if (result == PANDO_OK && !pando_grant_held(lock))
		result = PANDO_NOT_HELD;
	return result == PANDO_OK ? OK : app_refused(run->app, result, path);
}

int last_run_begin(struct last_run *run, struct pando_grant *lock)
{
	char *path = record_path(run);
	int r = begin(run, lock, path);
	rt_free(path);
	return r;
}

void last_run_end(struct last_run *run, struct pando_grant *lock, int status)
{
	char *path = record_path(run);
	if (status == OK)
		run->succeeded_ms = wall_now();
	int result = store_record(run, lock, path, status);
	if (result != PANDO_OK)
		app_warn(run->app,
			"%s: cannot record the end of the run, so a waiting host may repeat it: %s",
			path, pando_text(result));
	rt_free(path);
}
