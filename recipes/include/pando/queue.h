/* A queue: what is put in is worked on by one of those who take, and is not lost when that one
 * dies.
 *
 *     struct pando_item *item;
 *     while (pando_queue_take(queue, PANDO_FOREVER, &item) == PANDO_OK) {
 *             ... work on item->data, item->data_len ...
 *             pando_item_done(item, PANDO_FOREVER);
 *     }
 *
 * An item is there until somebody says that it is done: at least once, in the order of priority and
 * of putting. Who dies with an item, or loses its session, gives it back without knowing; so work
 * has to be such that doing it again does no harm, or go into the tree together with the item's end
 * (pando_item_done_in).
 *
 * The nodes are those of kazoo's LockingQueue. With pandod, taking costs the same however many items
 * and consumers wait. With ZooKeeper each consumer lists all items, which suits some thousands. */
#ifndef PANDO_QUEUE_H
#define PANDO_QUEUE_H

#include <pando/recipe.h>

#ifdef __cplusplus
extern "C" {
#endif
#ifdef __GNUC__
#pragma GCC visibility push(default)
#endif

struct pando_queue;

/* NULL on failure: see pando_last_error. */
struct pando_queue *pando_queue_new(struct pando *c, const char *path);
/* A taking that still waits ends with PANDO_CLOSED; items that were taken stay yours until their own
 * end. NULL is fine. */
void pando_queue_free(struct pando_queue *queue);

#define PANDO_QUEUE_PRIORITY 100

/* Puts an item in. priority is 0 to 999, the smallest first: PANDO_QUEUE_PRIORITY if you do not
 * mind. delay_ms: nobody gets it earlier, by the clocks of those who take. PANDO_OK: it is safe. */
int pando_queue_put(struct pando_queue *queue, const void *data, size_t data_len, int priority,
	int64_t delay_ms, int timeout_ms);
int pando_queue_put_async(struct pando_queue *queue, const void *data, size_t data_len,
	int priority, int64_t delay_ms, pando_done_fn *done, void *arg);

struct pando_item {
	const void *data; /* with a zero byte behind it */
	size_t data_len;
	int priority;
	const char *node; /* the item's own */
};

/* Takes the next. PANDO_OK: *ret_item is yours until one of the functions below ends it, or your
 * session ends. PANDO_TIMED_OUT: none came. One taking at a time for each queue object:
 * PANDO_WRONG_TIME. */
int pando_queue_take(struct pando_queue *queue, int timeout_ms, struct pando_item **ret_item);
typedef void pando_item_fn(struct pando *c, int result, struct pando_item *item, void *arg);
int pando_queue_take_async(
	struct pando_queue *queue, int timeout_ms, pando_item_fn *done, void *arg);

/* It is done: gone from the queue. PANDO_NO_NODE or PANDO_SESSION_EXPIRED: it was not yours any
 * more (the session had ended), and somebody else has it or had it. Any other: it is given back, and will
 * be worked on again. The item is freed in any case. */
int pando_item_done(struct pando_item *item, int timeout_ms);
int pando_item_done_async(struct pando_item *item, pando_done_fn *done, void *arg);

/* Adds the item's end to a multi, so that the work's result and the end happen together, or
 * neither: exactly once. Then run the multi. When it went through, free the item with pando_item_free;
 * when not, pando_item_back lets the next one try. */
int pando_item_done_in(struct pando_multi *m, const struct pando_item *item);
void pando_item_free(struct pando_item *item);

/* Gives it back: it is the next one's again. The item is freed. */
void pando_item_back(struct pando_item *item);
#ifdef __GNUC__
#pragma GCC visibility pop
#endif
#ifdef __cplusplus
}
#endif
#endif
