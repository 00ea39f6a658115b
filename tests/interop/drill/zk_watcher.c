/* ZooKeeper's C client in the drill, which prints each value of a node. Usage: zk_watcher HOSTS PATH. */
#define THREADED
#include <semaphore.h>
#include <stdio.h>
#include <zookeeper/zookeeper.h>

static sem_t changed;

static void on_event(zhandle_t *zh, int type, int state, const char *path, void *arg)
{
	if (type == ZOO_CHANGED_EVENT)
		sem_post(&changed);
}

int main(int argc, char **argv)
{
	if (argc != 3 || sem_init(&changed, 0, 0) != 0)
		return 2;
	zhandle_t *zh = zookeeper_init(argv[1], on_event, 120000, NULL, NULL, 0);
	for (;;) {
		char data[256];
		int len = sizeof data, rc = zoo_get(zh, argv[2], 1, data, &len, NULL);
		if (rc == ZCONNECTIONLOSS)
			continue;
		if (rc != ZOK || dprintf(1, "saw %.*s\n", len, data) < 0)
			return 1;
		sem_wait(&changed);
	}
}
