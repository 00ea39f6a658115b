/* What `queue take` does with an item. */
#ifndef PANDO_TOOL_QUEUE_WORK_H
#define PANDO_TOOL_QUEUE_WORK_H

#include <pando/queue.h>

#include "tools/pando/cli/app.h"

struct queue_worker {
	struct app *app;
	const char *path;     /* of the queue */
	char *const *command; /* NULL to print the items */
	bool requeues;
	int failure;      /* the status of the first command whose item was requeued; or OK */
	int64_t pause_ms; /* after the latest such failure; 0 after a success */
};

/* Prints the item or runs the command on it, and then completes, requeues or returns it. Frees it in any case. OK if
 * the worker may go on, or else a status after a message. */
[[nodiscard]] int queue_work(struct queue_worker *w, struct pando_item *item);

#endif
