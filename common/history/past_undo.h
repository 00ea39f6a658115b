/* Restores by author: planning the undo of one author's changes, and listing the authors whose changes a plan takes
 * back. Both take changes one at a time and copy what they need, so a long history need not be in memory. */
#ifndef PANDO_PAST_UNDO_H
#define PANDO_PAST_UNDO_H

#include "common/history/past.h"
#include "common/history/past_id.h"

/* ---- past_authors.c ---- */

/* One session, or every client that has one identity. A client's address counts as ip:ADDRESS. */
struct past_who {
	const char *text;
	int64_t session_id; /* 0: the text is an identity */
	enum { PAST_WHO_NAMED, PAST_WHO_ID, PAST_WHO_ANYBODY } kind;
	/* With PAST_WHO_ID, only the changes of this id. Anybody can claim a command's id, so they must also have the
	 * author of its change at `zxid`: that session, or the same `text` from past_client_text. */
	struct past_id id;
	int64_t zxid;
};

/* Parses a session id such as 0x1f, or SCHEME:ID. The result points to the text. */
bool past_parse_who(const char *text, struct past_who *ret);

enum past_match { PAST_BY_OTHER, PAST_BY_AUTHOR, PAST_BY_REDACTED };

/* Whose request made the change. What the server does by itself, such as an expiry, is PAST_BY_OTHER. */
enum past_match past_match_who(const struct past_who *who, const struct pando_change *change);

/* What past_put_author appends, for rt_free. */
char *past_author_text(const struct pando_change *change);

/* Likewise for past_put_client; NULL if the change is redacted. */
char *past_client_text(const struct pando_change *change);

/* A copy in one block, for rt_free; NULL for NULL. */
struct pando_acl *past_copy_acl(const struct pando_acl *acl);

#define PAST_AUTHORS_MAX 100

struct past_author {
	char *text; /* as from past_put_author */
	int64_t session_id;
	struct pando_acl *identities;
	bool redacted;
	int64_t change_count;
};

struct past_authors {
	struct past_author *all; /* in the order in which they were met */
	size_t count;
	bool incomplete; /* there may be more; the caller also sets it, for changes that it cannot get */
	const struct past_who *only;
	const char **paths; /* that the plan writes, sorted */
	size_t path_count;
};

/* `only` is the author whose changes are undone, or NULL. It and the plan must outlive the list. */
void past_authors_init(
	struct past_authors *authors, const struct past_plan *plan, const struct past_who *only);
/* Takes each change in the subtree between the plan's two zxids, in any order. Folds are fine. */
void past_authors_add(struct past_authors *authors, const struct pando_change *change);
void past_authors_done(struct past_authors *authors);

/* ---- past_undo.c ---- */

struct past_undo {
	struct past_who who;
	unsigned flags;    /* of the plan */
	int64_t last_zxid; /* later changes are never the author's; the caller may lower it */
	bool is_move; /* the caller knows that the author's new nodes replace those that it deleted */
	size_t change_count; /* by the author */
	size_t bytes;        /* of memory, roughly, for the caller to bound */
	void *index;         /* of the tracks, by path */
	struct past_track **tracks;
	size_t track_count;
};

/* past_undo_done also accepts a zeroed struct. */
void past_undo_init(struct past_undo *undo, struct past_who who, unsigned flags);
void past_undo_done(struct past_undo *undo);

/* Takes every change in the subtree between two zxids, oldest first, with data and ACLs, and none folded. False if the
 * change may be the author's, but is redacted: there can then be no plan. */
bool past_undo_add(struct past_undo *undo, const struct pando_change *change);

/* At least what `bytes` grows by for a deleted node whose ACL is of a usual size. */
size_t past_undo_deletion_bytes(size_t path_len, size_t data_len);

/* Whether the author's last mv at this path has brought back the node as it was before the author's changes. */
bool past_undo_is_moved_back(struct past_undo *undo, const char *path);

/* As past_plan_init, given the subtree at `path` at those two zxids. Each node that the author changed returns to what
 * it was just before the author's first change, unless somebody else has changed it after that. Creating a
 * deleted parent again, without a value, is no such change. The plan points into the undo. Call it once. */
void past_undo_plan(struct past_undo *undo, const char *path, const struct past_state *then,
	const struct past_state *now, struct past_plan *ret);

#endif
