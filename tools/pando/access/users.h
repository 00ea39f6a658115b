/* The servers' accounts as the `user` and `token` commands hold them: read, edited by lines, and written back. */
#ifndef PANDO_TOOL_USERS_H
#define PANDO_TOOL_USERS_H

#include "common/policy/accounts.h"
#include "tools/pando/access/super_node.h"

struct users {
	struct super_node node;
	struct accounts *accounts; /* empty where the servers have none */
	const struct account_entry *entries;
	uint32_t count;

	/* What users_change writes: the entries that are not dropped, and `added` after the entry `after`, or last. */
	bool required;
	bool *dropped;
	const struct account_entry *after;
	struct rt_buf added;
};

/* OK, or a status after a message; users_done either way. */
int users_read(struct app *a, struct users *ret);
void users_done(struct users *u);
/* Leaves one of its entries out of what is written. */
void users_drop(struct users *u, const struct account_entry *e);

/* OK, or a status after a message, and nothing is written. */
typedef int users_edit_fn(struct app *a, struct users *u, void *arg);
/* Reads, edits and writes the accounts, again if somebody else has changed them meanwhile. */
int users_change(struct app *a, users_edit_fn *edit, void *arg);

#endif
