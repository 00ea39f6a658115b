/* The check that load and import make before they write: which items would meet a node that the policy does not let
 * them accept or replace. The destination may change afterwards, so a transfer still checks each node itself. */
#ifndef PANDO_CONFLICTS_H
#define PANDO_CONFLICTS_H

#include "tools/pando/lib/tree/transfer.h"

struct conflicts {
	struct app *app;
	enum copy_policy policy;
	struct put *put;         /* of reads */
	char *absent;            /* the root of a subtree that the destination lacks, or NULL */
	bool is_plaintext;       /* plain values may replace secrets */
	uint64_t count, exposed; /* the second are among the first */
	uint64_t history_bytes;  /* that the copy will take */
	/* The newest of the nodes that exist already, which an interrupted run may have created; or NULL. */
	char *newest;
	int64_t newest_czxid;
};

/* For the main link, whose keyspaces have been loaded. *c must stay where it is until conflicts_end. */
void conflicts_begin(
	struct conflicts *c, struct app *a, enum copy_policy policy, bool is_plaintext);
/* Starts to compare an item. OK, or a status after a message. */
[[nodiscard]] int conflicts_see(struct conflicts *c, const struct item *item);
/* Waits for the answers if `status` is OK, and cleans up. OK if the copy may begin, or a status after a message. */
[[nodiscard]] int conflicts_end(struct conflicts *c, int status);

#endif
