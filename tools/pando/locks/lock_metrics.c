#include "tools/pando/locks/lock_metrics.h"

#include <string.h>
#include <time.h>

#include "common/lock_guard/lock_tally.h"
#include "common/text/utf8.h"
#include "schema/runtime/rt_array.h"
#include "schema/runtime/rt_auto.h"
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
	size_t spellings;     /* how many paths may be its lock; the first with contenders counts */
	struct ask *last_run; /* NULL in a keyspace */
};

static void add_path(struct path_list *list, const char *path)
{
	list->paths = rt_array_grow(list->paths, list->count, sizeof *list->paths);
	list->paths[list->count++] = rt_strdup(path);
}

static int begin_sample(
	struct app *a, const char *path, struct path_list *to_read, struct sample *ret)
{
	if (!utf8_valid(path, strlen(path)))
		return app_fail(a, USAGE, "%s: a metric's label must be UTF-8", path);
	size_t before = to_read->count;
	if (keyspace_of(&a->main, path) == NULL) {
		add_path(to_read, path);
		ret->last_run = last_run_ask(a, path);
	} else {
		AUTO(spellings_done) struct spellings s = spellings_of(&a->main, path);
		for (size_t i = 0; i < s.count; i++)
			if (spelling_is_valid(&a->main, s.path[i]))
				add_path(to_read, s.path[i]);
	}
	ret->spellings = to_read->count - before;
	return OK;
}

static int read_sample(
	struct app *a, const char *path, struct census_reader *reader, struct sample *ret)
{
	struct lock_summary lock = { 0 };
	struct run_record last = { 0 };
	int r = OK;
	for (size_t i = 0; r == OK && i < ret->spellings; i++) {
		if (lock.holders + lock.waiters == 0)
			r = census_next(a, reader, &lock);
		else
			census_skip(reader);
		rt_free(lock.node);
		lock.node = NULL;
	}
	if (r == OK && ret->last_run != NULL) {
		r = last_run_read(a, path, ret->last_run, true, &last);
		ret->last_run = NULL;
	}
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
	lock_put_series(&o->buf, name, path);
	out_fmt(o, "%lld\n", (long long)value);
}

int lock_metrics_run(struct app *a, const struct call *c)
{
	if (a->out.json)
		return app_fail(a, USAGE, "--metrics cannot be combined with -o json");
	struct path_set unique; /* a repeated series would spoil the whole file */
	rt_set_init(&unique.set);
	for (int i = 0; i < c->n; i++)
		path_set_add(&unique, c->args[i]);
	AUTO(path_list_done) struct path_list locks = path_set_take(&unique);
	struct sample *samples = rt_calloc(locks.count, sizeof *samples);
	int r = app_open(a, &a->main, a->servers) ?: keyspaces_load(a, &a->main);
	struct path_list to_read = { 0 };
	struct census_reader reader = { .locks = &to_read };
	for (size_t i = 0; r == OK && i < locks.count; i++)
		r = begin_sample(a, locks.paths[i], &to_read, &samples[i]);
	for (size_t i = 0; i < locks.count; i++) {
		r = r ?: read_sample(a, locks.paths[i], &reader, &samples[i]);
		ask_free(samples[i].last_run);
	}
	census_reader_done(&reader);
	path_list_done(&to_read);

	for (size_t m = 0; r == OK && m < METRICS; m++) {
		const char *name = metrics[m].name;
		out_fmt(&a->out, "# HELP %s %s\n# TYPE %s gauge\n", name, metrics[m].help, name);
		for (size_t i = 0; i < locks.count; i++)
			if (samples[i].values[m] >= 0)
				print_value(&a->out, name, locks.paths[i], samples[i].values[m]);
	}
	rt_free(samples);
	return r;
}
