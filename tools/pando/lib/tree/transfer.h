/* Putting whole trees somewhere: what load and import share. Nodes are created with many requests on the way; what
 * exists already is judged by the policy; a progress line shows how far it is. */
#ifndef PANDO_TRANSFER_H
#define PANDO_TRANSFER_H

#include "tools/pando/lib/copy/copy_plan.h"
#include "tools/pando/lib/tree/bulk.h"
#include "tools/pando/lib/tree/guarded_set.h"
#include "tools/pando/lib/tree/numbers.h"
#include "tools/pando/lib/tree/path_set.h"
#include "tools/pando/lib/tree/put.h"
#include "tools/pando/lib/tree/walk.h"

/* A node to be put. The pointers are the caller's, for the call only. */
struct item {
	const char *path;
	const void *data; /* NULL: null */
	size_t data_len;
	const struct pando_acl *acl; /* NULL: open to all */
	bool inherits_acl;           /* instead: a new node gets its parent's, and an existing one keeps its own */
	bool container;
	int64_t ttl_ms;
	int64_t children_created; /* ever, where it comes from; -1: nobody knows */
	int32_t version, aversion; /* likewise, unless children_created is -1 */
	bool exists;               /* probably, in the destination: compare before creating */
	enum pando_dialect dialect; /* of a keyspace's root; otherwise 0 */
	int64_t revision;           /* of that keyspace, or 0 */
	bool has_flags;             /* Consul's */
	uint64_t flags;
};

/* Sets what a Stat says of an item: its kind and its counters. */
void item_set_stat(struct item *item, const struct pando_stat *stat);
/* The item for a node that was read with its data and ACL; it points into the node. */
struct item item_of_node(const struct walk_node *n);
/* Whether its data are these. */
bool item_has_data(const struct item *item, const void *data, size_t len);
/* Whether they hold an encrypted value, which is bound to its path. */
bool item_has_secret(const struct item *item);
/* Whether a node with this Stat is of the item's kind. both_reveal: both sides show containers and TTLs. */
bool item_has_mode(const struct item *item, const struct pando_stat *stat, bool both_reveal);

/* A deep copy, except for the path, in one block for rt_free. */
struct item *item_copy(const struct item *item);
/* Whether its ACL is this one of the destination's, where a deleted account shows no rights whatever was set. */
bool item_has_acl(const struct item *item, const struct pando_acl *acl);

struct transfer {
	struct app *app;
	struct put *put;
	struct numbers *numbers;
	enum copy_policy policy;
	uint64_t created, same, replaced;
	uint64_t hard_quotas; /* among the nodes that were put */
	struct path_set refused; /* for what they are, such as over a limit */
	uint64_t below_refused;
	enum status refusal; /* for the first of them; OK while there is none */
	struct bulk bulk;
	struct losses *losses; /* the caller's */
	bool is_moved; /* set by the caller if full paths change, which secrets are bound to; until the warning */
	bool keeps_paths;      /* set by the caller if they do not; only then is a keyspace created */
	bool replaces_source;  /* set by the caller if clients are to move, so that no revision may fall */
	bool is_plaintext; /* set by the caller if plain values may replace secrets */
	bool can_raise;        /* until the destination says otherwise */
	/* Set for a mirror, which prints no progress or totals, and whose destination may change under it. Called for a
	 * node that was skipped because it or its parent has just gone. */
	void (*conflict)(void *arg, const char *path);
	void *conflict_arg;
};

/* The options that choose a policy, as rows of a table, and their choice. */
#define TRANSFER_POLICY_OPTS                                                                       \
	{ 'r', "resume", NULL, "accept existing nodes whose data and ACL match" },                 \
		{ 'R', "replace", NULL, "overwrite the data and ACL of existing nodes" },          \
		PLAINTEXT_OPTION

enum copy_policy policy_of(const struct call *c);

/* An item, and what is known of the node in its place. */
struct place {
	struct item item;
	struct copy_target target;
	enum copy_step read; /* the last that was sent */
};
/* As item_copy. */
struct place *place_new(const struct item *item);
/* Sends the read of that step. Returns whether it was accepted. */
int transfer_read(struct put_one *o, enum copy_step step, pando_done_fn *done);
/* Notes its answer in the place that is o->own. After a read of the data, returns the verdict on setting them. */
struct set_verdict transfer_compare(
	const struct put_one *o, bool is_plaintext, const struct pando_reply *reply);
/* Says why an existing node is refused, and returns the status. `property` is that of a secret, or "". */
int transfer_fail_conflict(struct app *a, enum copy_step conflict, const char *path, const char *property);
/* Before an import with replaces_source: fails if a keyspace in the subtree would stay below its source's revision. */
int transfer_check_revisions(struct app *a, const char *path);

/* `total` is the number of nodes to come, or 0 if that is unknown. */
void transfer_init(struct transfer *t, struct app *a, struct link *to, enum copy_policy policy,
	uint64_t total, struct losses *losses);
/* Waits for room, then sends; of a built-in node (builtin.h) only the sequence counter is carried over. OK,
 * or a status after a message. */
int transfer_put(struct transfer *t, const struct item *one);
/* Waits for all answers, unless status says that somebody has lost patience. Returns status, or that of a failure.
 * Tells the sum and the losses when there is none, or only nodes that were refused. */
int transfer_end(struct transfer *t, int status);

#endif
