/* The operations of a multi, and how they are sent under the rules of write_guard.h. */
#ifndef PANDO_TOOL_BATCH_H
#define PANDO_TOOL_BATCH_H

#include "common/write_guard/write_guard.h"
#include "tools/pando/tree/condition.h"

/* One line that holds an operation or a condition. It owns what it points to, except for its verb. */
struct step {
	int line;
	const char *verb;
	char *path;
	struct condition condition; /* of an `if` */
	struct pando_node node;     /* of a create; its data also of a set */
	struct pando_acl *acl;      /* what node.acl points to */
	void *data;                 /* and node.data */
	char *key;                  /* the path to create, if `path` only spells a key; or NULL */
	int version;
	unsigned limit;
	bool has_parents, is_recursive, is_absent, is_plaintext;
	bool is_forced; /* although it is part of a lock */

	/* The guards' verdict. In a branch, which may not run, a refused step is sent as a check that fails. */
	char *refusal;
	enum status refusal_status;
	struct set_verdict set;
	bool is_retried;       /* if its condition fails, which is the guard's */
	int64_t searched_zxid; /* of a recursive delete: subtree_check.zxid */
};

/* Starts zeroed. */
struct batch {
	struct step *steps;
	size_t n, cap;
	size_t conditions; /* the first steps */
	size_t else_at;    /* the first step of that branch; 0 without one */
};

/* Returns the new step, until the next call. */
struct step *batch_add(struct batch *b, int line, const char *verb, const char *path);
/* Gives it a copy of these data, which may be NULL. */
void step_keep_data(struct step *step, const void *data, size_t len);
/* Reports its refusal, and returns the status. */
[[nodiscard]] int step_refuse(struct app *a, const struct step *step);
void batch_done(struct batch *b);

/* Says nothing of the server's refusal, which *ret then has. OK, or a status after a message. *ret begins as NULL, and
 * is for ask_free. */
[[nodiscard]] int batch_run(struct app *a, struct batch *b, struct ask **ret);
/* The steps of the branch that ran: one for each part of the reply. */
const struct step *batch_branch(const struct batch *b, const struct pando_reply *reply);
/* The operation that has failed, with its result; or NULL. */
const struct step *batch_failed_step(
	const struct batch *b, const struct pando_reply *reply, int *ret_result);

#endif
