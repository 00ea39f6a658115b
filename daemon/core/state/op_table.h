/* What the server knows about each operation. The rows are in op_table.def, which names the values
 * of these enums without their prefixes. Code that needs a property of an opcode asks op_def. */
#ifndef PANDO_OP_TABLE_H
#define PANDO_OP_TABLE_H

#include <stdbool.h>
#include <stdint.h>

#include "common/policy/policy.h"
#include "schema/wire_gen.h"

/* Whether the request's record begins with the path that it is about. */
enum op_path { OP_NO_PATH, OP_PATH };

/* The permission that an ACL, and the right that a role, must grant. One of the bits is enough. */
enum op_right {
	OP_RIGHT_NONE = 0,
	OP_RIGHT_LOOKUP = POLICY_LOOKUP, /* of a role only */
	OP_RIGHT_READ = WIRE_PERM_READ,
	OP_RIGHT_WRITE = WIRE_PERM_WRITE,
	OP_RIGHT_CREATE = WIRE_PERM_CREATE,
	OP_RIGHT_DELETE = WIRE_PERM_DELETE,
	OP_RIGHT_ADMIN = WIRE_PERM_ADMIN,
	OP_RIGHT_READ_OR_ADMIN = WIRE_PERM_READ | WIRE_PERM_ADMIN,
};

/* Which part of a shard serves an operation when it is sent alone. */
enum op_route {
	OP_ROUTE_NONE,  /* it is answered with UNIMPLEMENTED */
	OP_ROUTE_WRITE, /* it enters the log */
	OP_ROUTE_READ,  /* from the tree */
	OP_ROUTE_WATCH,
	OP_ROUTE_RENEW,
	OP_ROUTE_PING,
	OP_ROUTE_LOGIN,
	OP_ROUTE_RECONFIG,
	OP_ROUTE_BACKUP,
	OP_ROUTE_WORD,
	OP_ROUTE_HISTORY,
	OP_ROUTE_KEYS, /* from a keyspace and its past revisions */
};

/* How apply runs an operation. */
enum op_apply {
	OP_APPLY_NONE,
	OP_APPLY_STEP,   /* on one node, once the client's roles allow it; all or nothing */
	OP_APPLY_STEPS,  /* as a series of steps, which are rolled back if one fails */
	OP_APPLY_READ,   /* likewise, and a missing node rolls nothing back */
	OP_APPLY_WHOLE,  /* it names no node, and its function makes all checks */
	OP_APPLY_CHOICE, /* it has no function: the multi evaluates it */
};

/* Where a multi may hold an operation. ZooKeeper's clients expect a plain multi with reads or a setACL to be refused,
 * so those need a PANDO_IF. */
enum op_multi {
	OP_MULTI_NEVER,
	OP_MULTI_ANY,
	OP_MULTI_FIRST,
	OP_MULTI_AFTER_IF,
	OP_MULTI_AFTER_IF_OR_READ, /* or in a multiRead */
};

/* The body of its reply. */
enum op_answer {
	OP_ANSWER_NONE,
	OP_ANSWER_PATH, /* of the node that it created */
	OP_ANSWER_PATH_STAT,
	OP_ANSWER_STAT,
	OP_ANSWER_OWN, /* its function encodes it */
};

/* What its cost grows with, beside the size of the request. */
enum op_cost {
	OP_COST_BODY,     /* nothing else */
	OP_COST_NODE,     /* the data or the ACL that it returns */
	OP_COST_COPY,     /* the data of the node, which it copies */
	OP_COST_CHILDREN, /* the names that it returns */
	OP_COST_SUBTREE,  /* the nodes that it deletes */
	OP_COST_PARENTS,  /* the ancestors that it creates */
	OP_COST_SESSION,  /* the session's ephemeral nodes */
	OP_COST_PAGE,     /* one page of a longer answer, or one slice of a longer job at a time */
	OP_COST_PARTS,    /* the operations inside it */
};

/* The latency histogram that counts it. srv_op_kind_name has the labels. */
enum op_metric {
	OP_METRIC_OTHER,
	OP_METRIC_CREATE,
	OP_METRIC_DELETE,
	OP_METRIC_SET_DATA,
	OP_METRIC_SET_ACL,
	OP_METRIC_MULTI,
	OP_METRIC_CLOSE_SESSION,
	OP_METRIC_EXISTS,
	OP_METRIC_GET_DATA,
	OP_METRIC_GET_CHILDREN,
	OP_METRIC_GET_ACL,
	OP_METRIC_MULTI_READ,
	OP_METRIC_SYNC,
	OP_METRIC_KEYS_READ,
	OP_METRIC_KEYS_WRITE,
	OP_METRICS,
};

/* Positions in the table. The first is for every opcode that has no row. */
enum op_row {
	OP_ROW_UNKNOWN,
#define OP(name, request, server, apply, effect, names) OP_ROW_##name,
#include "daemon/core/state/op_table.def"
#undef OP
	OP_ROWS,
};

struct op_def {
	int32_t code; /* enum wire_op */
	uint8_t row;
	uint8_t right;
	uint8_t route;
	uint8_t apply;
	uint8_t multi;
	uint8_t level; /* the feature version from which apply knows it */
	uint8_t answer;
	uint8_t cost;
	uint8_t metric;
	bool has_path;
	bool needs_leader; /* a read-only connection may not send it */
	bool grows;        /* it can grow the tree, its ACLs or the reply cache */
	const char *record;
	const char *audit_name;
	const char *cons_name;
};

/* Opcodes lie in [OP_CODE_MIN, OP_CODE_MIN + OP_CODES). */
#define OP_CODE_MIN (-16)
#define OP_CODES 2048u

extern const struct op_def op_defs[OP_ROWS];
extern const uint8_t op_rows_by_code[OP_CODES];

/* The row of any number that a client may send. Never NULL. */
static inline const struct op_def *op_def(int32_t op)
{
	uint32_t at = (uint32_t)op - (uint32_t)OP_CODE_MIN;
	return &op_defs[at < OP_CODES ? op_rows_by_code[at] : OP_ROW_UNKNOWN];
}

/* Whether its reply begins with the path of a new node. */
static inline bool op_creates(int32_t op)
{
	return op_def(op)->answer == OP_ANSWER_PATH || op_def(op)->answer == OP_ANSWER_PATH_STAT;
}

/* Whether its reply is a Stat, or has one after that path. */
static inline bool op_answers_stat(int32_t op)
{
	return op_def(op)->answer == OP_ANSWER_STAT || op_def(op)->answer == OP_ANSWER_PATH_STAT;
}

#endif
