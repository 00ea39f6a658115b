/* The operations that DISK_TXN_LEVEL adds to a multi: a check for absence, a recursive delete, a
 * create with parents, comparisons, reads and setACL.
 *
 * Each is a sequence of ordinary creates, deletes and checks that go through write_run. So ACLs,
 * roles, quotas, the feed and the undo log treat every node as if the client had named it. */
#ifndef PANDO_STATE_TXN_H
#define PANDO_STATE_TXN_H

#include "daemon/core/state/state_int.h"

/* How much of the limits in wire.def one multi has used. */
struct txn_budget {
	uint32_t nodes;
	uint32_t bytes;
	uint64_t auth_bytes;
	uint64_t old_data_bytes;
	struct acl_memo acls;   /* no node's ACL is freed before the multi's end */
	bool is_small;          /* see SMALL in keys.def */
	bool met_foreign_lease; /* which refused the caller's roles */
};

/* What the request may use of that limit. */
static inline uint64_t txn_limit(const struct txn_budget *budget, uint64_t limit)
{
	return budget->is_small ? limit / KEYS_SMALL_FRACTION : limit;
}

write_fn txn_check_not_exists, txn_remove_recursive, txn_create_parents, txn_read;

/* Charges c->budget. False if that exceeds what one entry may do. */
bool txn_charge(const struct op_context *c, uint64_t nodes, uint64_t bytes);

/* What a rollback returns to. */
struct txn_start {
	uint32_t changes;
	uint64_t digest;
};
/* state_multi.c: begins a transaction, whose operations run with op_context.undo. */
struct txn_start txn_begin(const struct op_context *c);
/* Commits the transaction if `keeps` is set, and otherwise rolls it back. */
void txn_end(const struct op_context *c, const struct txn_start *start, bool keeps);
/* Frees what c->budget holds. */
void txn_budget_done(const struct op_context *c);

/* Whether the operation's result rolls the multi back: any error, except that a read found no node. */
bool txn_failed(const struct write *w);

/* The last write_run that failed was only a probe: the entry's provenance is not to show it. */
void txn_forget_failure(const struct op_context *c);

/* The most that operations can do beyond what their requests show, in bytes. */
struct txn_expansion {
	struct rt_vec identities; /* these three as for state_write_survey */
	uint32_t data_bytes, level;
	uint32_t parts;             /* of a multi */
	struct write_survey survey; /* so far, and without its weights */
	uint64_t parents;           /* that they create */
	uint64_t keys;       /* the paths of the keys that they put, and of their directories */
	uint64_t answers;    /* to their reads */
	uint64_t deletes;    /* LIMIT_TXN_NODE_WEIGHT for each node */
	uint64_t copies;     /* of data, by a multi's setACL and raise */
	uint64_t acls;       /* that auth entries expand to */
	bool grows_for_good; /* by more than survey.creates_transient allows */
	bool is_heavy; /* it can go to the limits of keys.def, so it weighs the most that a write can */
};

/* state_cost.c: adds one operation to *sum. */
void txn_expand(struct txn_expansion *sum, const struct write *w);

/* state_multi.c: adds all of a multi, of both branches. False if it cannot be decoded. */
bool multi_expand(struct txn_expansion *sum, struct rt_slice body);

/* As memcmp, with a prefix before what it is a prefix of. */
int txn_bytes_order(struct rt_slice a, struct rt_slice b);

/* state_compare.c */

/* Whether every comparison has a path, and a known target and relation. */
bool compares_valid(struct rt_vec compares);

/* Whether an order, as memcmp returns it, satisfies one of enum wire_compare_relation. */
bool txn_relation_holds(uint8_t relation, int order);

/* Evaluates all comparisons. If one is not permitted, `err` says why and `first_false` which. */
struct wire_if_response compares_run(const struct op_context *c, struct rt_vec compares);

/* Finds a node for a client that wants to learn something about it. Returns a ZK_ code: OK, NO_NODE, or why the client
 * may not know. */
int txn_find_readable(const struct op_context *c, struct rt_slice path, const struct znode **ret);

#endif
