/* Work queues with at-least-once delivery. pando_queue(3) has an example, the costs, and what kazoo can share. */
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

/* Creates an object for the queue at `path`. It returns NULL on failure. If a put or a take returns PANDO_NO_NODE, the
 * queue's directories were missing; they are created for the next call. If the server refuses that, the call returns
 * its reason. PANDO_NODE_EXISTS means that the path holds items of another kind of queue, such as kazoo's plain Queue;
 * nothing is written then, unless pando_queue_put_async is called before the server has first answered. */
struct pando_queue *pando_queue_new(struct pando *c, const char *path);
/* Frees the object. It ends a pending take with PANDO_CLOSED, and leaves items that were taken valid. NULL is fine. */
void pando_queue_free(struct pando_queue *queue);

/* The priority to use by default, 100. */
#define PANDO_QUEUE_PRIORITY 100

/* Enqueues an item. `priority` ranges from 0 to 999, and lower numbers are delivered first; equal ones keep their
 * order. A delay_ms holds the item back for that long, as measured by the consumers' clocks. With pandod an item is
 * enqueued exactly once; with ZooKeeper a put whose reply is lost returns PANDO_UNKNOWN. */
int pando_queue_put(struct pando_queue *queue, const void *data, size_t data_len, int priority,
	int64_t delay_ms, int timeout_ms);
int pando_queue_put_async(struct pando_queue *queue, const void *data, size_t data_len,
	int priority, int64_t delay_ms, pando_done_fn *done, void *arg);

/* An item that was taken. */
struct pando_item {
	const void *data; /* followed by a NUL byte */
	size_t data_len;
	int priority;
	const char *node; /* the path of the item's node */
};

/* Delivers the next item to one consumer. The consumer owns the item until it completes it with pando_item_done,
 * returns it with pando_item_back, or loses its session. In the last two cases another consumer gets the item. It can
 * fail with:
 *   PANDO_TIMED_OUT: No item arrived in time.
 *   PANDO_WRONG_TIME: A take is already in progress on this queue object. */
int pando_queue_take(struct pando_queue *queue, int timeout_ms, struct pando_item **ret_item);
/* The same; with PANDO_OK, `done` gets the item. */
typedef void pando_item_fn(struct pando *c, int result, struct pando_item *item, void *arg);
int pando_queue_take_async(
	struct pando_queue *queue, int timeout_ms, pando_item_fn *done, void *arg);

/* Removes the item from the queue, and frees it whatever the result. PANDO_NO_NODE or PANDO_SESSION_EXPIRED means that
 * the consumer no longer owned it. After any other failure it is given back. */
int pando_item_done(struct pando_item *item, int timeout_ms);
int pando_item_done_async(struct pando_item *item, pando_done_fn *done, void *arg);

/* Work whose result is stored in the tree can take effect exactly once. Put the result in a multi, add the item's
 * completion with pando_item_done_in, run the multi, and free the item with pando_item_free. If the consumer has lost
 * the item, for example because it was paused, the whole multi fails. When the multi fails, call pando_item_back
 * instead of freeing the item, or no other consumer will get it while your session lives. */
int pando_item_done_in(struct pando_multi *m, const struct pando_item *item);
void pando_item_free(struct pando_item *item);

/* Returns the item to the queue for the next consumer, and frees it. */
void pando_item_back(struct pando_item *item);
#ifdef __GNUC__
#pragma GCC visibility pop
#endif
#ifdef __cplusplus
}
#endif
#endif
