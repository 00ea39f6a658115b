/* Setting a node's data under the rules of write_guard.h.
 *
 * Functions that return a status have printed a message unless that is OK. */
#ifndef PANDO_TOOL_GUARDED_SET_H
#define PANDO_TOOL_GUARDED_SET_H

#include "common/write_guard/write_guard.h"
#include "tools/pando/cli/app.h"

#define PLAINTEXT_OPTION                                                                           \
	{ OPT_PLAINTEXT, "plaintext", NULL, "let a plain value replace an encrypted one" }

/* For one try at a write on the main link. */
struct write_guard guard_begin(const struct app *a);
/* Whether a write whose guard has lost a race may be tried again, which is until --timeout has passed since its first
 * loss. *deadline_ms begins as 0. */
bool guard_may_retry(const struct app *a, int64_t *deadline_ms);
/* Reports that it may not. `option` does without the guard. */
[[nodiscard]] int guard_fail_contended(struct app *a, const char *place, const char *option);

/* Makes the reads that follow show every write that was acknowledged to anybody. It does not wait. For ask_free. */
struct ask *set_sync(struct app *a);
/* Reads a node that is to be set. Many such requests may be on their way; each is for set_decide. */
struct ask *set_read_target(struct app *a, const char *path);
/* Waits for that read, frees it, and sets *ret. `target` is NULL if the guard needs none. */
[[nodiscard]] int set_decide(struct app *a, struct ask *target, struct write_guard *guard,
	const struct guarded_set *set, struct set_verdict *ret);
/* The verdict on a single set of a node that has been read already. */
struct set_verdict set_verdict_on(
	const struct app *a, const struct guarded_set *set, const struct pando_reply *node);
/* Adds the verdict's guard or amend to the set of this path that was added last. */
void set_add_guard(struct pando_multi *m, const char *path, const struct set_verdict *verdict);
/* Reports why the server has refused a set with that. */
[[nodiscard]] int set_refused(
	struct app *a, int result, const char *path, const struct set_verdict *verdict);
/* Whether that is because a container could not be made persistent. */
bool set_is_refused_container(int result, const struct set_verdict *verdict);

/* Why a plain value is refused at a path or in a layer, and what to do; for rt_free. `property` may be "". */
char *exposure_text(const char *place, const char *property);
/* Reports that. */
[[nodiscard]] int exposure_fail(struct app *a, const char *place, const char *property);
/* The same two for a verdict with exposes_secret. */
char *set_objection_text(const char *path, const struct set_verdict *verdict);
[[nodiscard]] int set_objection_fail(
	struct app *a, const char *path, const struct set_verdict *verdict);

/* Sets one node. Says nothing if it is missing, but sets *ret_is_missing. Sets *ret_stat otherwise. */
[[nodiscard]] int set_guarded(struct app *a, const struct guarded_set *set, bool *ret_is_missing,
	struct pando_stat *ret_stat);

#endif
