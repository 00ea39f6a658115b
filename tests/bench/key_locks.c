/* key_locks SERVERS THREADS KEYS: a load of services.py. For each number of milliseconds on standard input, the
 * threads lock and unlock random keys for that long, and it prints their rate. */
#include <err.h>
#include <pando/mutex.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "schema/runtime/rt_rand.h"

enum { MAX_THREADS = 1024, TIMEOUT_MS = 30000 };

static struct pando *client;
static uint64_t keys;
static double end_s;
static atomic_ulong locks, seed;

static double now_s(void)
{
	struct timespec now;
	clock_gettime(CLOCK_MONOTONIC, &now);
	return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

static void check(int result)
{
	if (result != PANDO_OK)
		errx(1, "%s", pando_text(result));
}

static void *lock_keys(void *unused)
{
	struct rt_rand random;
	rt_rand_seed(&random, ++seed);
	while (now_s() < end_s) {
		char path[64];
		snprintf(path, sizeof path, "/keys/%d", (int)rt_rand_below(&random, keys));
		struct pando_mutex *mutex = pando_mutex_new(client, path, NULL);
		check(mutex != NULL ? pando_mutex_lock(mutex, TIMEOUT_MS) : PANDO_NO_MEMORY);
		check(pando_mutex_unlock(mutex));
		pando_mutex_free(mutex);
		locks++;
	}
	return NULL;
}

int main(int argc, char **argv)
{
	long count = argc == 4 ? strtol(argv[2], NULL, 10) : 0;
	if (count < 1 || count > MAX_THREADS)
		errx(2, "usage: key_locks SERVERS THREADS KEYS");
	keys = strtoul(argv[3], NULL, 10);
	check(pando_connect(argv[1], TIMEOUT_MS, &client));
	for (char line[32]; fgets(line, sizeof line, stdin) != NULL; locks = 0) {
		pthread_t threads[MAX_THREADS];
		double start_s = now_s();
		end_s = start_s + strtod(line, NULL) / 1000;
		for (long i = 0; i < count; i++)
			if (pthread_create(&threads[i], NULL, lock_keys, NULL) != 0)
				errx(1, "cannot start a thread");
		for (long i = 0; i < count; i++)
			pthread_join(threads[i], NULL);
		printf("%.1f\n", (double)locks / (now_s() - start_s));
		fflush(stdout);
	}
	pando_close(client);
	return 0;
}
