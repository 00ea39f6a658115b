/* Keeps many reads and writes in flight until its standard input ends: pipeline SERVERS PATH PASSWORD_FILE
 * It prints "running", and at the end how many of them succeeded and failed. */
#include <pando/pando.h>
#include <poll.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdio.h>

enum { PATIENCE_MS = 60000, IN_FLIGHT = 200 };

static sem_t room;
static atomic_long good, bad;

static void on_done(struct pando *, const struct pando_reply *reply, void *)
{
	atomic_fetch_add(reply->result == PANDO_OK ? &good : &bad, 1);
	sem_post(&room);
}

int main(int argc, char **argv)
{
	struct pando *c = NULL;
	if (argc != 4 || pando_connect_as(argv[1], argv[3], PATIENCE_MS, &c) != PANDO_OK ||
		pando_create(c, argv[2], NULL, PATIENCE_MS, NULL) != PANDO_OK)
		return 1;
	sem_init(&room, 0, IN_FLIGHT);
	puts("running");
	(void)fflush(stdout);
	for (unsigned i = 0; poll(&(struct pollfd){ .events = POLLIN }, 1, 0) == 0; i++) {
		sem_wait(&room);
		int result = i % 2 == 0
				     ? pando_get_async(c, argv[2], NULL, PATIENCE_MS, on_done, NULL)
				     : pando_set_async(
					       c, argv[2], "x", 1, -1, PATIENCE_MS, on_done, NULL);
		if (result != PANDO_OK)
			return 1;
	}
	for (int i = 0; i < IN_FLIGHT; i++)
		sem_wait(&room);
	printf("%ld succeeded, %ld failed\n", good, bad);
	pando_close(c);
	return 0;
}
