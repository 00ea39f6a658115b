/* A pool of workers on a queue.
 *
 *	workers HOST:PORT[,...] put TEXT...     enqueues one item for each text
 *	workers HOST:PORT[,...] work            processes items until the queue is empty
 *
 * The work is to count the letters of the text, and the result is stored under /app/results. The
 * result and the item's completion are one transaction: if a worker dies, another gets the item,
 * and no item has two results.
 *
 * For a secure ensemble, set PANDO_CA and PANDO_AUTH_FILE, as for the pando command.
 *
 * Compile with: cc workers.c $(pkg-config --cflags --libs libpando-recipes) */
#include <pando/queue.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PATIENCE_MS 10000

static int put(struct pando_queue *queue, char **texts)
{
	for (; *texts != NULL; texts++) {
		int result = pando_queue_put(
			queue, *texts, strlen(*texts), PANDO_QUEUE_PRIORITY, 0, PATIENCE_MS);
		if (result != PANDO_OK) {
			fprintf(stderr, "%s: %s\n", *texts, pando_text(result));
			return 1;
		}
	}
	return 0;
}

/* Returns false if the result was not stored, for example because the item was lost. */
static bool finish(struct pando *c, const struct pando_item *item)
{
	char text[100];
	int len =
		snprintf(text, sizeof text, "%.60s: %zu", (const char *)item->data, item->data_len);
	const struct pando_node node = {
		.data = text, .data_len = (size_t)len, .flags = PANDO_SEQUENTIAL
	};
	struct pando_multi *m = pando_multi_new(c);
	pando_multi_create(m, "/app/results/result-", &node);
	pando_item_done_in(m, item);
	int result = pando_multi_run(c, m, PATIENCE_MS, NULL);
	pando_multi_free(m);
	if (result == PANDO_OK)
		puts(text);
	return result == PANDO_OK;
}

static int work(struct pando *c, struct pando_queue *queue)
{
	struct pando_item *item;
	int result;
	pando_create(c, "/app", NULL, PATIENCE_MS, NULL);
	pando_create(c, "/app/results", NULL, PATIENCE_MS, NULL);
	while ((result = pando_queue_take(queue, 1000, &item)) == PANDO_OK) {
		if (finish(c, item)) {
			pando_item_free(item);
			continue;
		}
		fprintf(stderr, "%s: not completed, returned to the queue\n", item->node);
		pando_item_back(item);
		return 1;
	}
	if (result != PANDO_TIMED_OUT)
		fprintf(stderr, "/app/work: %s\n", pando_text(result));
	return result != PANDO_TIMED_OUT;
}

int main(int argc, char **argv)
{
	struct pando *c = NULL;
	bool puts_in = argc > 3 && strcmp(argv[2], "put") == 0;
	if (!puts_in && (argc != 3 || strcmp(argv[2], "work") != 0)) {
		fprintf(stderr, "usage: workers HOST:PORT[,...] put TEXT... | work\n");
		return 2;
	}
	int result = pando_connect_as(argv[1], getenv("PANDO_AUTH_FILE"), PATIENCE_MS, &c);
	if (result != PANDO_OK) {
		fprintf(stderr, "%s: %s\n", argv[1], pando_last_error_text());
		return 1;
	}
	struct pando_queue *queue = pando_queue_new(c, "/app/work");
	int status = queue == NULL ? 1 : puts_in ? put(queue, argv + 3) : work(c, queue);
	pando_queue_free(queue);
	pando_close(c);
	return status;
}
