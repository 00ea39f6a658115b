#include "tools/pando/locks/lock_metrics.h"

#include <string.h>
#include <time.h>

#include "common/text/utf8.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/lib/keyspace/spelling.h"
#include "tools/pando/lib/tree/path_set.h"
#include "tools/pando/locks/census.h"
#include "tools/pando/locks/last_run.h"

enum { HOLDERS, WAITERS, GUESSED, SUCCEEDED, READ_AT, METRICS };

static const struct {
	const char *name, *help;
} metrics[METRICS] = {
	[HOLDERS] = { "pando_lock_holders", "Holders of a lock, election or semaphore." },
	[WAITERS] = { "pando_lock_waiters", "Contenders that wait for it." },
	[GUESSED] = { "pando_lock_guessed",
		"1 if the holders and waiters are a guess; pando holders says why." },
	[SUCCEEDED] = { "pando_lock_last_success_timestamp_seconds",
		"When a job with --once-within last succeeded, or 0." },
	[READ_AT] = { "pando_lock_read_timestamp_seconds", "When these values were read." },
};

struct sample {
	int64_t values[METRICS]; /* -1 if unknown */
};

static int read_key_lock(struct app *a, const char *path, struct lock_summary *lock)
{
	struct spellings s = spellings_of(&a->main, path);
	struct leases leases = { 0 };
	int r = OK;
	for (size_t i = 0; r == OK && lock->holders + lock->waiters == 0 && i < s.count; i++)
		if (spelling_is_valid(&a->main, s.path[i]))
			r = key_lock_summary(a, s.path[i], &leases, lock);
	leases_done(&leases);
	spellings_done(&s);
	return r;
}

static int read_sample(struct app *a, const char *path, struct sample *ret)
{
	struct lock_summary lock = { 0 };
	struct run_record last = { 0 };
	if (!utf8_valid(path, strlen(path)))
		return app_fail(a, USAGE, "%s: a metric's label must be UTF-8", path);
	int r = keyspace_of(&a->main, path) != NULL
			? read_key_lock(a, path, &lock)
			: census_read_queue(a, path, &lock) ?: last_run_read(a, path, true, &last);
	ret->values[HOLDERS] = (int64_t)lock.holders;
	ret->values[WAITERS] = (int64_t)lock.waiters;
	ret->values[GUESSED] = lock.guess != LOCK_CERTAIN;
	/* The record lies beside the path, and so outside a grant on just that path. */
	ret->values[SUCCEEDED] = last.is_hidden ? -1 : last.succeeded_ms / 1000;
	ret->values[READ_AT] = time(NULL);
	return r;
}

static void print_value(struct out *o, const char *name, const char *path, int64_t value)
{
	out_fmt(o, "%s{path=\"", name);
	for (const char *at = path; *at != 0; at++) {
		if (strchr("\\\"\n", *at) != NULL)
			out_char(o, '\\');
		out_bytes(o, *at == '\n' ? "n" : at, 1);
	}
	out_fmt(o, "\"} %lld\n", (long long)value);
}

int lock_metrics_run(struct app *a, const struct call *c)
{
	if (a->out.json)
		return app_fail(a, USAGE, "--metrics cannot be combined with -o json");
	struct path_set unique; /* a repeated series would spoil the whole file */
	rt_set_init(&unique.set);
	for (int i = 0; i < c->n; i++)
		path_set_add(&unique, c->args[i]);
	struct path_list locks = path_set_take(&unique);
	struct sample *samples = rt_calloc(locks.count, sizeof *samples);
	int r = app_open(a, &a->main, a->servers) ?: keyspaces_load(a, &a->main);
	for (size_t i = 0; r == OK && i < locks.count; i++)
		r = read_sample(a, locks.paths[i], &samples[i]);
	for (size_t m = 0; r == OK && m < METRICS; m++) {
		const char *name = metrics[m].name;
		out_fmt(&a->out, "# HELP %s %s\n# TYPE %s gauge\n", name, metrics[m].help, name);
		for (size_t i = 0; i < locks.count; i++)
			if (samples[i].values[m] >= 0)
				print_value(&a->out, name, locks.paths[i], samples[i].values[m]);
	}
	rt_free(samples);
	path_list_done(&locks);
	return r;
}
