#include "tools/pando/locks/last_run.h"

#include <jansson.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "common/history/past.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_crc32c.h"
#include "schema/runtime/rt_mem.h"
#include "schema/runtime/rt_text.h"
#include "tools/pando/cli/ask_auto.h"
#include "tools/pando/locks/held_since.h"

enum { UNFINISHED = -1, POLL_MS = 100 };

/* Half of cron's shortest interval, and the most by which a host is taken to be late. */
enum { SAME_HOST_MS = 30000, LATE_MAX_MS = 12 * 3600 * 1000 };
/* The time that a new holder gets to record its start. */
enum { RECORDING_MS = 5000 };

/* For rt_free. */
static char *record_path(const char *lock_path)
{
	return rt_format("%s" PAST_RUN_RECORD_SUFFIX, lock_path);
}

static bool parse_record(const char *text, size_t len, struct run_record *record)
{
	json_t *object = json_loadb(text, len, 0, NULL), *status;
	json_int_t fired, succeeded;
	const char *host = "", *program = "", *checksum = "";
	bool is_valid = json_unpack(object, "{s:I s:I s:o s?s s?s s?s}", "fired_ms", &fired,
				"succeeded_ms", &succeeded, "status", &status, "host", &host,
				"program", &program, "checksum", &checksum) == 0 &&
			fired >= 0 && succeeded >= 0 &&
			(json_is_null(status) || json_is_integer(status));
	if (is_valid) {
		*record = (struct run_record){ fired, succeeded, .finished = !json_is_null(status),
			.failed = json_integer_value(status) != 0 };
		snprintf(record->host, sizeof record->host, "%s", host);
		snprintf(record->program, sizeof record->program, "%s", program);
		snprintf(record->checksum, sizeof record->checksum, "%s", checksum);
	}
	json_decref(object);
	return is_valid;
}

/* Only the host and the job are set. The checksum is short, because an argument may be a secret. */
static struct run_record own_record(const struct last_run *run)
{
	struct run_record own = { 0 };
	const char *slash = strrchr(run->command[0], '/');
	snprintf(own.program, sizeof own.program, "%s", slash ? slash + 1 : run->command[0]);
	uint32_t crc = 0;
	for (char *const *word = run->command; *word != NULL; word++)
		crc = rt_crc32c(crc, *word, strlen(*word) + 1);
	gethostname(own.host, sizeof own.host - 1);
	snprintf(own.checksum, sizeof own.checksum, "%04x", crc & 0xffff);
	return own;
}

static void format_record(struct out *o, const struct last_run *run, int status)
{
	struct run_record own = own_record(run);
	char started[32], ended[32];
	text_time(started, run->started_ms, true);
	text_time(ended, app_wall_ms(), true);
	js_open(o, '{');
	js_put_i64(o, "fired_ms", run->fired_ms);
	js_put_i64(o, "succeeded_ms", run->succeeded_ms);
	if (status == UNFINISHED)
		js_put_str(o, "status", NULL);
	else
		js_put_i64(o, "status", status);
	js_put_str(o, "host", own.host);
	js_put_str(o, "started", started);
	js_put_str(o, "ended", status == UNFINISHED ? NULL : ended);
	js_put_str(o, "program", own.program);
	js_put_str(o, "checksum", run->window_ms > 0 ? own.checksum : "");
	js_close(o, '}');
}

/* A later firing that ran while we waited covers ours too. One in the future comes from a wrong clock, and must not
 * hold the job up until then. */
static bool is_covered(const struct last_run *run, const struct run_record *last, int64_t now_ms)
{
	return run->window_ms > 0 && last->fired_ms > 0 &&
	       run->fired_ms - last->fired_ms < run->window_ms &&
	       last->fired_ms - now_ms < run->window_ms;
}

/* Kubernetes names a CronJob's pod, and so its host, NAME-MINUTE-xxxxx, after the scheduled minute since 1970. Returns
 * that time, or 0 for any other name. */
static int64_t pod_scheduled_ms(const char *host, int64_t fired_ms)
{
	const size_t len = strlen(host), suffix_len = strlen("-12345678-xxxxx");
	char minute[9];
	if (len <= suffix_len || sscanf(host + len - suffix_len, "-%8[0-9]", minute) != 1)
		return 0;
	int64_t scheduled_ms = strtoll(minute, NULL, 10) * 60000;
	return llabs(fired_ms - scheduled_ms) < LATE_MAX_MS ? scheduled_ms : 0;
}

/* Why a run that covers this firing may not stand for it, or NULL if another host has simply been first. Hosts may
 * differ in their arguments, but one host fires only once for each scheduled run. */
static const char *doubt_about(const struct last_run *run, const struct run_record *last)
{
	struct run_record own = own_record(run);
	bool is_same_host = last->checksum[0] != 0 && strcmp(own.host, last->host) == 0;
	int64_t gap_ms = run->fired_ms - last->fired_ms;
	if (last->checksum[0] != 0 && strcmp(own.checksum, last->checksum) != 0 &&
		(is_same_host || strcmp(own.program, last->program) != 0))
		return "that was another command, so give each job its own path";
	int64_t own_ms = pod_scheduled_ms(own.host, run->fired_ms),
		last_ms = pod_scheduled_ms(last->host, last->fired_ms);
	if (gap_ms >= run->window_ms - run->window_ms / 20 || gap_ms >= LATE_MAX_MS ||
		(is_same_host && gap_ms >= SAME_HOST_MS) || (last_ms > 0 && own_ms > last_ms))
		return "if that was the previous scheduled run, this one is lost: "
		       "--once-within must be at most half of the schedule's interval";
	return NULL;
}

static void report_skip(
	const struct last_run *run, const struct run_record *last, const char *doubt)
{
	/* Hosts that fire together leave the report of a failure to the one that ran the job. */
	bool follows_failure = last->failed && last->checksum[0] != 0 &&
			       run->fired_ms - last->fired_ms >= SAME_HOST_MS;
	if (doubt == NULL && !follows_failure && run->quiet)
		return;
	int64_t ago_ms = app_wall_ms() - last->fired_ms;
	AUTO(rt_buf_done) struct rt_buf ago = { .max = SIZE_MAX };
	past_put_duration(&ago, ago_ms > 0 ? ago_ms : 0);
	const char *done = last->failed     ? "run, and failed"
			   : last->finished ? "run"
					    : "been started";
	app_fail(run->app, REFUSED,
		"%s: the job has already %s; %s fired it %.*s ago; %s%sto run it again, use --once-within 0",
		run->lock_path, done, last->host, (int)ago.len, (const char *)ago.p, doubt ?: "",
		doubt != NULL ? "; " : "");
}

struct ask *last_run_ask(struct app *a, const char *lock_path)
{
	AUTO(rt_freep) char *path = record_path(lock_path);
	struct ask *k = ask_new_quiet();
	ask_sent(k, pando_get_async(a->main.client, path, NULL, 0, ask_done, k));
	return k;
}

int last_run_read(struct app *a, const char *lock_path, struct ask *k, bool may_be_hidden,
	struct run_record *ret)
{
	AUTO(rt_freep) char *path = record_path(lock_path);
	*ret = (struct run_record){ 0 };
	k = k ?: last_run_ask(a, lock_path);
	int r = ask_wait(a, k, PANDO_OK, path);
	ret->is_hidden = may_be_hidden && k->result == PANDO_NO_AUTH;
	if (r == NO_NODE || ret->is_hidden)
		r = OK;
	else if (r != OK && k->answered)
		r = app_refused(a, k->result, path);
	else if (r == OK && !parse_record(k->reply->data, k->reply->data_len, ret))
		r = app_fail(a, FAILED,
			"%s: not a record of --once-within; delete the node, or use another path",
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
	AUTO(ask_freep) struct ask *k = ask_new();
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
	run->fired_ms = app_wall_ms() - (app_now() - run->app->began_ms);
}

int last_run_explain_holder(const struct last_run *run)
{
	struct app *a = run->app;
	int64_t until_ms = app_now() + (run->window_ms > 0 ? RECORDING_MS : 0);
	for (;;) {
		struct run_record last;
		bool is_last_look = app_now() >= until_ms;
		int r = last_run_read(a, run->lock_path, NULL, false, &last);
		if (r != OK)
			return r;
		if (is_covered(run, &last, app_wall_ms())) {
			report_skip(run, &last, doubt_about(run, &last));
			return OK;
		}
		if (is_last_look)
			break;
		r = app_turn(a, POLL_MS, -1);
		if (r != OK)
			return app_stopped(a, r);
	}
	char since[HELD_SINCE_TEXT];
	app_fail(a, REFUSED,
		"%s: this run is skipped, because an earlier run or another program holds the lock%s; "
		"see `holders %s`",
		run->lock_path, held_since_text(a, run->lock_path, since), run->lock_path);
	return OK;
}

int last_run_begin(struct last_run *run, struct pando_grant *lock, bool *ret_skipped)
{
	/* This needs no sync: the session has seen the previous holder's node go, and so all that it wrote. */
	struct run_record last;
	int r = last_run_read(run->app, run->lock_path, NULL, false, &last);
	if (r != OK)
		return r;
	run->started_ms = app_wall_ms();
	if (is_covered(run, &last, run->started_ms)) {
		if (last.finished || !run->repeats) {
			report_skip(run, &last,
				last.finished
					? doubt_about(run, &last)
					: "that run lost the lock before it recorded its end, so it may be incomplete");
			*ret_skipped = true;
			return OK;
		}
		app_warn(run->app, "%s: running the job again, because %s did not record its end",
			run->lock_path, last.host);
	}
	run->succeeded_ms = last.succeeded_ms;
	if (run->window_ms == 0)
		run->fired_ms = last.fired_ms;
	AUTO(rt_freep) char *path = record_path(run->lock_path);
	int result = store_record(run, lock, path, UNFINISHED);
	if (result == PANDO_OK && !pando_grant_held(lock))
		result = PANDO_NOT_HELD;
	r = result == PANDO_OK ? OK : app_refused(run->app, result, path);
	return r;
}

void last_run_end(struct last_run *run, struct pando_grant *lock, int status)
{
	AUTO(rt_freep) char *path = record_path(run->lock_path);
	if (status == OK)
		run->succeeded_ms = app_wall_ms();
	int result = store_record(run, lock, path, status);
	if (result != PANDO_OK)
		app_warn(run->app,
			"%s: cannot record the end of the run, so a waiting host may repeat it: %s",
			path, pando_text(result));
}
