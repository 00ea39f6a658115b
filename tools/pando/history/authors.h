/* The authors' part of restore: reading one author's changes, and naming those whose work a plan takes back. */
#ifndef PANDO_TOOL_AUTHORS_H
#define PANDO_TOOL_AUTHORS_H

#include "common/past/past_undo.h"
#include "tools/pando/history/history_query.h"
#include "tools/pando/tree/patterns.h"

/* The changes in a subtree after one zxid, up to and including another. */
struct stretch {
	const char *path;
	int64_t after_zxid, last_zxid;
	const struct patterns *only; /* or NULL for the whole subtree */
};

/* Gives the undo every change, or fails with a message: at a gap, or where a change or its author is hidden. */
int authors_read_undo(struct app *a, struct stretch stretch, struct past_undo *undo);

/* Gives the list the changes that can be had. A gap only makes it incomplete. */
int authors_read(struct app *a, struct stretch stretch, struct past_authors *authors);

/* As lines, or as the keys "authors" and "authorsComplete". */
void authors_show(struct out *o, const struct past_authors *authors);

#endif
