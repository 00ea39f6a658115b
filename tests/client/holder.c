/* holder SERVERS SESSION_MS: asks for the lock /l, and prints each event with the time and the server. */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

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

int main(int argc, char **argv)
{
	struct pando *c;
	if (argc != 3 || pando_new(argv[1], &c) != PANDO_OK ||
		pando_set_session_timeout(c, (int)strtol(argv[2], NULL, 10)) != PANDO_OK ||
		pando_start_thread(c) != PANDO_OK)
		return 2;
	struct pando_grant_options options = { .fn = print_event, .arg = c };
	struct pando_grant *lock = pando_lock_new(c, "/l", &options);
	if (lock == NULL || pando_grant_ask(lock) != PANDO_OK)
		return 1;
	for (;;)
		pause();
}
