/* Workers of pando_shards(3), each with a session of its own. tests/lib/python/shard_fleet.py drives them.
 *
 *	recipes_shard_workers HOSTS PATH COUNT SESSION_MS DRAIN_MS [LOG]
 *
 * It reads the lines "join WORKER" and "leave WORKER", and prints "MICROSECONDS WORKER WHAT SHARD FENCE". A worker
 * releases one shard every DRAIN_MS, or if that is -1, each as soon as it gets it. With LOG, it keeps reporting that it
 * works on its shards, and keeps trying to create a fenced child of that node for each, even after their loss. */
#include <pando/shards.h>

#include "tests/lib/c/client_check.h"

enum { WORKERS_MAX = 1000, TICK_MS = 50 };

static struct worker {
	struct pando *client;
	struct pando_shards *shards;
	struct pando_timer *drain, *tick;
	struct pando_shard *last; /* by number */
	bool *is_asked;
	bool is_draining;
	int turn;
} workers[WORKERS_MAX];

static const char *path, *log_path;
static int count, session_ms, drain_ms;

static long long now_us(void)
{
	struct timespec t;
	clock_gettime(CLOCK_MONOTONIC, &t);
	return t.tv_sec * 1000000LL + t.tv_nsec / 1000;
}

static void print(const struct worker *w, long long us, const char *what, struct pando_shard shard)
{
	printf("%lld %d %s %d %lld\n", us, (int)(w - workers), what, shard.number,
		(long long)shard.fence);
}

/* The clock is read first, so the shard was held at that time. */
static void print_if_held(const struct worker *w, const char *what, const struct pando_shard *shard)
{
	long long us = now_us();
	if (pando_shard_held(shard))
		print(w, us, what, *shard);
}

static void release(struct worker *w, int number)
{
	print_if_held(w, "work", &w->last[number]);
	print(w, now_us(), "released", w->last[number]);
	w->is_asked[number] = false;
	pando_shard_release(&w->last[number]);
}

static void on_drain(struct pando *c, void *arg)
{
	struct worker *w = arg;
	const bool *next = memchr(w->is_asked, true, (size_t)count);
	w->is_draining = next != NULL;
	if (next != NULL) {
		release(w, (int)(next - w->is_asked));
		pando_timer_start(w->drain, drain_ms);
	}
}

static void on_tick(struct pando *c, void *arg)
{
	struct worker *w = arg;
	for (int i = 0; i < count; i++)
		print_if_held(w, "work", &w->last[i]);
	pando_timer_start(w->tick, TICK_MS);
	const struct pando_shard *shard = &w->last[w->turn++ % count];
	if (shard->grant == NULL)
		return;
	char node[200];
	snprintf(
		node, sizeof node, "%s/%d-%lld-", log_path, shard->number, (long long)shard->fence);
	struct pando_multi *m = pando_multi_new(c);
	pando_multi_check_token(m, shard->grant, shard->fence);
	pando_multi_create(m, node, &(struct pando_node){ .flags = PANDO_SEQUENTIAL });
	pando_multi_run_async(c, m, PANDO_FOREVER, NULL, NULL);
	pando_multi_free(m);
}

static void on_shard(const struct pando_shard *shard, enum pando_grant_event event, void *arg)
{
	struct worker *w = arg;
	if (event == PANDO_GRANT_TAKEN) {
		w->last[shard->number] = *shard;
		print(w, now_us(), "taken", *shard);
		if (drain_ms == -1)
			release(w, shard->number);
	} else if (event == PANDO_GRANT_LOST) {
		w->is_asked[shard->number] = false;
		print(w, now_us(), "lost", *shard);
	} else if (event == PANDO_GRANT_ASKED && drain_ms == 0) {
		release(w, shard->number);
	} else if (event == PANDO_GRANT_ASKED) {
		print(w, now_us(), "asked", *shard);
		w->is_asked[shard->number] = true;
		if (!w->is_draining)
			pando_timer_start(w->drain, drain_ms);
		w->is_draining = true;
	}
}

static void on_failure(int result, const char *node, void *arg)
{
	print(arg, now_us(), pando_name(result), (struct pando_shard){});
}

static void on_left(struct pando *c, int result, void *arg)
{
	print(arg, now_us(), result == PANDO_OK ? "left" : pando_name(result),
		(struct pando_shard){});
}

static void start(void *arg)
{
	struct worker *w = arg;
	char id[20];
	snprintf(id, sizeof id, "worker%d", (int)(w - workers));
	w->drain = pando_timer_new(w->client, on_drain, w);
	w->tick = pando_timer_new(w->client, on_tick, w);
	if (log_path != NULL)
		pando_timer_start(w->tick, TICK_MS);
	w->shards = pando_shards_new(w->client, path, count,
		&(struct pando_shards_options){ .fn = on_shard, .arg = w, .id = id });
	CHECK_IS(pando_shards_on_failure(w->shards, on_failure, w), PANDO_OK);
}

static void join(struct worker *w)
{
	w->last = calloc((size_t)count, sizeof *w->last);
	w->is_asked = calloc((size_t)count, sizeof *w->is_asked);
	CHECK_IS(pando_new(servers, &w->client) ?: pando_set_session_timeout(w->client, session_ms)
				 ?: pando_start_thread(w->client) ?: pando_run(w->client, start, w),
		PANDO_OK);
}

static void stop(void *arg)
{
	struct worker *w = arg;
	pando_timer_free(w->drain);
	pando_timer_free(w->tick);
	pando_shards_free(w->shards);
}

int main(int argc, char **argv)
{
	servers = argv[1];
	path = argv[2];
	count = (int)strtol(argv[3], NULL, 10);
	session_ms = (int)strtol(argv[4], NULL, 10);
	drain_ms = (int)strtol(argv[5], NULL, 10);
	log_path = argv[6];
	setvbuf(stdout, NULL, _IOLBF, 0);
	for (char line[40]; fgets(line, sizeof line, stdin) != NULL;) {
		struct worker *w = &workers[strtol(strchr(line, ' '), NULL, 10) % WORKERS_MAX];
		if (line[0] == 'j')
			join(w);
		else
			CHECK_IS(pando_shards_leave_async(w->shards, PANDO_FOREVER, on_left, w),
				PANDO_OK);
	}
	for (struct worker *w = workers; w < workers + WORKERS_MAX; w++) {
		if (w->client != NULL)
			pando_run(w->client, stop, w);
		pando_close(w->client);
		free(w->last);
		free(w->is_asked);
	}
	return failed != 0;
}
