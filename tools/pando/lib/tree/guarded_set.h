/* Setting a node's data under the rules of write_guard.h.
 *
 * Functions that return a status have printed a message unless that is OK. */
#ifndef PANDO_TOOL_GUARDED_SET_H
#define PANDO_TOOL_GUARDED_SET_H

#include "common/write_guard/write_guard.h"
#include "tools/pando/cli/app.h"

enum { OPT_PLAINTEXT = OPT_LONG + 251 };
#define PLAINTEXT_OPTION                                                                           \
	{ OPT_PLAINTEXT, "plaintext", NULL, "let a plain value replace an encrypted one" }

/* Makes the reads that follow show every write that was acknowledged to anybody. It does not wait. */
void set_sync(struct app *a);
/* Reads a node that is to be set. Many such requests may be on their way; each is for set_decide. */
struct ask *set_read_target(struct app *a, const char *path);
/* Waits for that read, frees it, and sets *ret. */
[[nodiscard]] int set_decide(struct app *a, struct ask *target, struct write_guard *guard,
	const struct guarded_set *set, struct set_verdict *ret);
/* The verdict on a single set of a node that has been read already. */
struct set_verdict set_verdict_on(
	const struct guarded_set *set, const struct pando_reply *node, unsigned attempt);

/* Why a plain value is refused at a path or in a layer, and what to do; for rt_free. `property` may be "". */
char *exposure_text(const char *place, const char *property);
/* Reports that. */
[[nodiscard]] int exposure_fail(struct app *a, const char *place, const char *property);

/* Sets one node. Says nothing if it is missing, but sets *ret_is_missing. Sets *ret_stat otherwise. */
[[nodiscard]] int set_guarded(struct app *a, const struct guarded_set *set, bool *ret_is_missing,
	struct pando_stat *ret_stat);

#endif
