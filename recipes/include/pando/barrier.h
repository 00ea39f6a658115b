/* Barriers and double barriers. pando_barrier(3) describes rounds, and sharing them with Curator and kazoo. */
#ifndef PANDO_BARRIER_H
#define PANDO_BARRIER_H

#include <pando/recipe.h>

#ifdef __cplusplus
extern "C" {
#endif
#ifdef __GNUC__
#pragma GCC visibility push(default)
#endif

/* Create and delete the node that is the barrier. Both succeed if there is nothing to do, and otherwise have the
 * results of the client's requests. Setting fails with PANDO_NODE_EXISTS if the barrier could lift itself; see
 * "barrier set" in pando-together(1). */
int pando_barrier_set(struct pando *c, const char *path, int timeout_ms);
int pando_barrier_set_async(
	struct pando *c, const char *path, int timeout_ms, pando_result_fn *done, void *arg);
int pando_barrier_lift(struct pando *c, const char *path, int timeout_ms);
int pando_barrier_lift_async(
	struct pando *c, const char *path, int timeout_ms, pando_result_fn *done, void *arg);

/* Blocks while the node exists, and returns when it is deleted, even if it is created again at once. It returns
 * PANDO_OK, PANDO_TIMED_OUT or an error from the server. */
int pando_barrier_wait(struct pando *c, const char *path, int timeout_ms);
int pando_barrier_wait_async(
	struct pando *c, const char *path, int timeout_ms, pando_result_fn *done, void *arg);

/* A double barrier lets no participant start until `count` have arrived, and none continue until all have finished.
 * Each participant has its own object, and in every round calls pando_double_barrier_enter before its work and
 * pando_double_barrier_leave after it. */
struct pando_double_barrier;

/* Creates a participant of the barrier at `path`. `count` is at least 1. `id` names the participant; NULL means the
 * host name and process id. It returns NULL on failure. */
struct pando_double_barrier *pando_double_barrier_new(
	struct pando *c, const char *path, unsigned count, const char *id);
/* Withdraws the participant, and ends a pending call with PANDO_CLOSED. NULL is fine. */
void pando_double_barrier_free(struct pando_double_barrier *barrier);

/* Waits until all have arrived. It returns PANDO_OK, an error from the server, or:
 *   PANDO_TIMED_OUT: The participant is neither inside the barrier nor waiting to enter.
 *   PANDO_SESSION_EXPIRED, PANDO_NO_NODE: Its session expired or someone deleted its node; enter again.
 *   PANDO_WRONG_TIME: It is already inside, or waiting to enter. */
int pando_double_barrier_enter(struct pando_double_barrier *barrier, int timeout_ms);
int pando_double_barrier_enter_async(
	struct pando_double_barrier *barrier, int timeout_ms, pando_result_fn *done, void *arg);

/* Waits until all have finished, or their sessions have ended. It returns PANDO_OK, an error from the server, or:
 *   PANDO_TIMED_OUT: The participant has left all the same.
 *   PANDO_NO_NODE: With tracking: its node was gone when it left.
 *   PANDO_WRONG_TIME: It has not entered. */
int pando_double_barrier_leave(struct pando_double_barrier *barrier, int timeout_ms);
int pando_double_barrier_leave_async(
	struct pando_double_barrier *barrier, int timeout_ms, pando_result_fn *done, void *arg);

/* If every participant calls the first before it enters, the second tells after leaving how many of that round never
 * called leave, because they died or their sessions expired, or -1 if that is not known. Tracking costs each
 * participant a write, and about two reads for each of the others. */
void pando_double_barrier_track(struct pando_double_barrier *barrier);
int pando_double_barrier_unfinished(struct pando_double_barrier *barrier);
#ifdef __GNUC__
#pragma GCC visibility pop
#endif
#ifdef __cplusplus
}
#endif
#endif
