/* A number that many programs count with, and a value that changes only from what somebody expects. */
#ifndef PANDO_COUNTER_H
#define PANDO_COUNTER_H

#include <pando/recipe.h>

#ifdef __cplusplus
extern "C" {
#endif
#ifdef __GNUC__
#pragma GCC visibility push(default)
#endif

/* How the number is encoded in its node. */
enum pando_counter_form {
	PANDO_COUNTER_TEXT = 0, /* decimal digits, as in kazoo's Counter */
	PANDO_COUNTER_LONG = 1, /* eight bytes: Curator's DistributedAtomicLong */
	PANDO_COUNTER_INT = 2   /* four bytes: Curator's SharedCount and DistributedAtomicInteger */
};

/* Atomically adds `by` to the number in a node and returns the new value in ret_sum, unless that is NULL. A missing
 * node is created with its parents, and like an empty one starts from 0. One client's updates of a path take turns, in
 * order. It returns PANDO_OK, an error from the server, or:
 *   PANDO_BAD_ANSWER: The node does not hold a number in that encoding.
 *   PANDO_INVALID: The sum would overflow the encoding. Nothing was changed.
 *   PANDO_TIMED_OUT: Nothing was added.
 *   PANDO_UNKNOWN: It was added once or not at all; see "Writes whose reply is lost" in libpando(3). */
int pando_counter_add(struct pando *c, const char *path, enum pando_counter_form form, int64_t by,
	int timeout_ms, int64_t *ret_sum);

/* The same; with PANDO_OK, `done` gets the sum. */
typedef void pando_counter_fn(struct pando *c, int result, int64_t sum, void *arg);
int pando_counter_add_async(struct pando *c, const char *path, enum pando_counter_form form,
	int64_t by, int timeout_ms, pando_counter_fn *done, void *arg);

/* Sets a node's data if it still equals `expected`, and otherwise returns PANDO_BAD_VERSION or PANDO_NO_NODE. If
 * `expected` is NULL, it creates the node, or returns PANDO_NODE_EXISTS. */
int pando_value_swap(struct pando *c, const char *path, const void *expected, size_t expected_len,
	const void *data, size_t data_len, int timeout_ms);
int pando_value_swap_async(struct pando *c, const char *path, const void *expected,
	size_t expected_len, const void *data, size_t data_len, int timeout_ms,
	pando_result_fn *done, void *arg);
#ifdef __GNUC__
#pragma GCC visibility pop
#endif
#ifdef __cplusplus
}
#endif
#endif
