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

/* A lost connection causes no event unless the session expires. */
enum pando_member_event {
	PANDO_MEMBER_THERE = 1, /* the node exists, and is this member's */
	PANDO_MEMBER_GONE = 2,  /* the node is gone and will be recreated */
	/* The node cannot be created or updated, for the reason given. After a refusal the member keeps trying, and
	 * PANDO_MEMBER_THERE follows when it succeeds. */
	PANDO_MEMBER_FAILED = 3
};
typedef void pando_member_fn(
	struct pando_member *member, enum pando_member_event event, int result, void *arg);

/* Maintains an ephemeral node at `path` for as long as the program runs. It recreates the node in each new session, and
 * whenever someone deletes it. If the node exists and belongs to another session, the member waits for it to disappear.
 * It may be left over from a previous run of the same program, whose session has yet to expire. `fn` may be NULL. It
 * returns NULL on failure. */
struct pando_member *pando_member_new(struct pando *c, const char *path, const void *data,
	size_t data_len, pando_member_fn *fn, void *arg);

/* Changes the node's data. It returns PANDO_OK or PANDO_NO_MEMORY. */
int pando_member_set(struct pando_member *member, const void *data, size_t data_len);

/* Deletes the node and frees the member. NULL is fine. */
void pando_member_free(struct pando_member *member);

/* Returns PANDO_OK when the node exists, PANDO_TIMED_OUT, or the reason for the failure. */
int pando_member_wait(struct pando_member *member, int timeout_ms);
#ifdef __GNUC__
#pragma GCC visibility pop
#endif
#ifdef __cplusplus
}
#endif
#endif
