/* The accounts while they are edited: lines are dropped from a text and added to it. */
#ifndef PANDO_ACCOUNTS_DRAFT_H
#define PANDO_ACCOUNTS_DRAFT_H

#include "common/policy/accounts.h"

#define ACCOUNTS_EMPTY_TEXT "mode optional\n"
#define ACCOUNT_SECRET_BYTES_MAX 1024

struct accounts_draft {
	struct accounts *accounts; /* before the edit */
	const struct account_entry *entries;
	uint32_t count;
	bool has_key;
	struct accounts_key key;

	/* The result: the entries that are not dropped, and `added` after the entry `after`, or last. */
	bool required;
	bool *dropped;
	const struct account_entry *after;
	struct rt_buf added;
};

/* Copies the text. False, with *ret_error (may be NULL) set, if it is not valid. */
bool accounts_draft_init(
	struct accounts_draft *d, struct rt_slice text, struct policy_error *ret_error);
void accounts_draft_done(struct accounts_draft *d); /* a zeroed one is fine */
/* Appends the new text. Returns NULL, or what is wrong with it (static). */
const char *accounts_draft_print(struct accounts_draft *d, struct rt_buf *out);

/* Leaves one of the draft's entries out of the new text. */
void accounts_draft_drop(struct accounts_draft *d, const struct account_entry *e);
/* Leaves out all but the newest `kept` of an account's passwords. */
void accounts_draft_drop_passwords(
	struct accounts_draft *d, const struct account_entry *account, int kept);

/* Whether a password or token would stop being valid. */
bool accounts_draft_revokes(const struct accounts_draft *d);

/* At most one of the next four functions may be called on a draft. */
/* Makes the password in `line` the account's newest and, unless keeps_others, its only one. */
void accounts_draft_set_password(struct accounts_draft *d, const struct account_entry *account,
	const struct rt_buf *line, bool keeps_others);
/* Adds an account with these lines, in place of a deleted one of that name, which must have no other lines. */
void accounts_draft_add(struct accounts_draft *d, const char *name, uint32_t generation,
	const struct rt_buf *lines);
void accounts_draft_extend(
	struct accounts_draft *d, const struct account_entry *account, const struct rt_buf *lines);
void accounts_draft_delete(struct accounts_draft *d, const struct account_entry *account);

#endif
