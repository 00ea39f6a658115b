/* holder SERVERS SESSION_MS [ITEMS]: asks for the lock /l, and prints each event with the time and the server. It also
 * asks for so many other locks at once, and prints ALL when it has them. If ITEMS is a path, it caches that
 * instead, and prints ALL when the cache is ready. */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <pando/cache.h>
#include <pando/grant.h>

static void print_event(struct pando_grant *lock, enum pando_grant_event event, void *client)
{
	static const char *const names[] = { "", "TAKEN", "DOUBT", "SURE", "LOST", "ASKED",
		"FAILED" };
	char server[300];
	pando_server(client, server, sizeof server);
	printf("%s %lld %s\n", names[event], (long long)pando_now(client), server);
	fflush(stdout);
}

static long items;

static void count_item(struct pando_grant *lock, enum pando_grant_event event, void *arg)
{
	static long taken;
	if (event == PANDO_GRANT_TAKEN && ++taken == items)
		dprintf(STDOUT_FILENO, "ALL\n");
}

int main(int argc, char **argv)
{
	struct pando *c;
	if (argc < 3 || pando_new(argv[1], &c) != PANDO_OK ||
		pando_set_session_timeout(c, (int)strtol(argv[2], NULL, 10)) != PANDO_OK ||
		pando_start_thread(c) != PANDO_OK)
		return 2;
	struct pando_grant_options options = { .fn = print_event, .arg = c };
	struct pando_grant *lock = pando_lock_new(c, "/l", &options);
	if (lock == NULL || pando_grant_ask(lock) != PANDO_OK)
		return 1;
	if (argc > 3 && argv[3][0] == '/' &&
		pando_cache_wait(pando_cache_new(c, argv[3], NULL, NULL), PANDO_FOREVER) ==
			PANDO_OK)
		dprintf(STDOUT_FILENO, "ALL\n");
	items = argc > 3 ? strtol(argv[3], NULL, 10) : 0;
	if (items > 0 && pando_wait(c, PANDO_FOREVER) != PANDO_OK) /* claims depend on the server */
		return 1;
	options.fn = count_item;
	for (long i = 0; i < items; i++) {
		char path[40];
		snprintf(path, sizeof path, "/items/%ld", i);
		if (pando_grant_ask(pando_lock_new(c, path, &options)) != PANDO_OK)
			return 1;
	}
	for (;;)
		pause();
}
