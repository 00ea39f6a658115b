/* Being there: a node that says so as long as the program lives, and who else is there. */
#ifndef PANDO_MEMBER_H
#define PANDO_MEMBER_H

#include <pando/recipe.h>

#ifdef __cplusplus
extern "C" {
#endif
#ifdef __GNUC__
#pragma GCC visibility push(default)
#endif

struct pando_member;

enum pando_member_event {
	PANDO_MEMBER_THERE = 1, /* the node is there, and is ours */
	PANDO_MEMBER_GONE = 2,  /* it is not; it will be made again */
	PANDO_MEMBER_FAILED = 3 /* see the result; after a refusal it keeps trying */
};
typedef void pando_member_fn(
	struct pando_member *member, enum pando_member_event event, int result, void *arg);

/* Keeps an ephemeral node at path with these data: it is made again in a new session, and when
 * somebody deletes it. A node of the same name that another session has (an earlier life of this
 * program, perhaps) is waited for to end. fn may be NULL. NULL on failure: see pando_last_error. */
struct pando_member *pando_member_new(struct pando *c, const char *path, const void *data,
	size_t data_len, pando_member_fn *fn, void *arg);

/* Other data from now on. PANDO_OK; PANDO_NO_MEMORY. */
int pando_member_set(struct pando_member *member, const void *data, size_t data_len);

/* Takes the node away. NULL is fine. */
void pando_member_free(struct pando_member *member);

/* Waits until it is there: PANDO_OK, PANDO_TIMED_OUT, or why it failed. */
int pando_member_wait(struct pando_member *member, int timeout_ms);
#ifdef __GNUC__
#pragma GCC visibility pop
#endif
#ifdef __cplusplus
}
#endif
#endif
