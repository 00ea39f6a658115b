/* What every command with many writes does for its user: it says the size first, shows its progress, and on any stop
 * says what is done, what is left and how to go on.
 *
 * The writes are a pipeline (put.h) or a series of transactions. After Ctrl-C those that were sent are awaited for a
 * moment, so that the count is exact. */
#ifndef PANDO_TOOL_BULK_H
#define PANDO_TOOL_BULK_H

#include "tools/pando/cli/progress.h"

#define BULK_TRANSACTION_BYTES 1000000 /* to try first; below the default of jute.maxbuffer */

struct put;

/* bulk_end also accepts a zeroed struct. */
struct bulk {
	struct progress progress; /* its total is 0 if that is unknown */
	const char *participle;
	uint64_t done;
	bool is_in_doubt; /* more may have been done */
};

/* `unit` and `participle` must be static, such as "nodes" and "deleted". */
void bulk_begin(
	struct bulk *b, struct app *a, uint64_t total, const char *unit, const char *participle);
void bulk_advance(struct bulk *b, uint64_t done);

/* How a transaction ended. */
struct bulk_outcome {
	int result; /* PANDO_BAD_VERSION if a condition was false; PANDO_UNKNOWN without a reply */
	size_t failed_part; /* SIZE_MAX for none */
	int64_t zxid;
};

/* Runs and frees a transaction that does `count` units. OK even if it was refused, or a status after a message if the
 * command has to stop. Sets *ret either way. */
[[nodiscard]] int bulk_commit(
	struct bulk *b, struct pando_multi *m, uint64_t count, struct bulk_outcome *ret);
/* Whether a smaller transaction may succeed. */
static inline bool bulk_is_oversized(int result)
{
	return result == PANDO_TOO_LARGE || result == PANDO_OVER_LIMIT;
}

/* Awaits the replies of a pipeline, given the status with which sending has ended. Returns that, or a new failure. */
[[nodiscard]] int bulk_drain(struct bulk *b, struct put *p, int status);

/* Returns `status`. Unless that is OK or nothing was written, prints the counts and the advice on how to continue. */
__attribute__((format(printf, 3, 4))) int bulk_end(
	struct bulk *b, int status, const char *advice, ...);

#endif
