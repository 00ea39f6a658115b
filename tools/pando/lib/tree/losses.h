/* What a copy over the protocol could not keep. load and import count it as they go and report it at the end. */
#ifndef PANDO_LOSSES_H
#define PANDO_LOSSES_H

#include "tools/pando/cli/app.h"

enum loss_kind {
	LOSS_EPHEMERAL, /* the node was skipped */
	LOSS_VERSION,   /* its version or its ACL's version differs from the source's */
	LOSS_SEQUENCE,  /* its sequence counter is lower than the source's */
	LOSS_MODE,      /* it existed already, as another kind of node */
	LOSS_ROLES,     /* the access policy, which belongs to its ensemble */
	LOSS_ACCOUNTS,  /* likewise */
	LOSS_HELD,      /* it differs, but is locked or leased at the destination */
	LOSS_FLAGS,     /* the destination's node cannot have Consul's flags */
	LOSS_OPEN_ACL,  /* it would have opened a closed keyspace */
	LOSS_KINDS
};

/* Starts as zeros; losses_done frees it. */
struct losses {
	uint64_t count[LOSS_KINDS];
	char *example[LOSS_KINDS]; /* the first path of each kind, or NULL */
	bool had_stats;    /* the source gave timestamps and zxids, which no request can set */
	bool modes_hidden; /* the source may have containers or TTL nodes that it does not reveal */
	int64_t source_zxid; /* the highest that the source is known to have used */
};

void losses_add(struct losses *l, enum loss_kind kind, const char *path);
/* Records that the source has a node with this Stat. */
void losses_see_stat(struct losses *l, const struct pando_stat *stat);

/* Prints one line per kind of loss, or with -o json the key notKept of an open object. */
void losses_report(const struct losses *l, struct out *o);
/* Prints only those lines, without the advice that follows them. Returns whether there are any. */
bool losses_list(const struct losses *l, struct out *o);
/* Warns if the main link's zxid is below the source's. Returns OK, or a status after a message. */
[[nodiscard]] int losses_check_fencing(const struct losses *l, struct app *a);

void losses_done(struct losses *l);

#endif
