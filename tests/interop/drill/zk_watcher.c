/* ZooKeeper's C client in the drill, which prints each value of a node. Usage: zk_watcher HOSTS PATH. */
#define THREADED
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <zookeeper/zookeeper.h>

static sem_t changed;

static void on_event(zhandle_t *zh, int type, int state, const char *path, void *arg)
{
	if (type == ZOO_CHANGED_EVENT || is_unrecoverable(zh))
		sem_post(&changed);
}

/* Returns the error that has ended it. */
static int follow(zhandle_t *zh, const char *path)
{
	for (;;) {
		char data[256];
		int len = sizeof data, rc = zoo_get(zh, path, 1, data, &len, NULL);
		if (rc == ZCONNECTIONLOSS)
			continue;
		if (rc != ZOK)
			return rc;
		dprintf(1, "saw %.*s\n", len, data);
		sem_wait(&changed);
	}
}

int main(int argc, char **argv)
{
	const char *login = getenv("LOGIN"), *seconds = getenv("SESSION_SECONDS");
	if (argc != 3 || login == NULL || seconds == NULL || sem_init(&changed, 0, 0) != 0)
		return 2;
	const int timeout_ms = 1000 * (int)strtol(seconds, NULL, 10);
	for (;; sleep(1)) {
		zhandle_t *zh = zookeeper_init(argv[1], on_event, timeout_ms, NULL, NULL, 0);
		if (*login != '\0')
			zoo_add_auth(zh, "digest", login, (int)strlen(login), NULL, NULL);
		const int rc = follow(zh, argv[2]);
		if (!is_unrecoverable(zh))
			return 1;
		dprintf(1, "starting again: %s\n", zerror(rc));
		zookeeper_close(zh);
	}
}
