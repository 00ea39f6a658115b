/* Having the history record each command, and what a command that writes asks of the history. A history that is off or
 * stuck must not stop such a command, so nothing here fails. */
#ifndef PANDO_TOOL_RECORD_H
#define PANDO_TOOL_RECORD_H

#include "common/history/past_changeset.h"
#include "tools/pando/cli/app.h"

/* For --resume: goes on with the command that created the node, and returns true, if that was the caller's and has the
 * same verb. No write may be outstanding. */
bool record_resume(struct app *a, const char *path);
/* Whether the changeset is a command that was given in this terminal or script, and with the caller's identities. */
bool record_is_own(struct app *a, const struct past_changeset *changeset);

/* Finds the running command's id among the session's last changes in a subtree, after a zxid. Returns how many of them
 * it has made, up to 2. */
size_t record_find_id(struct app *a, const char *path, int64_t after_zxid, struct past_id *ret);
/* After a command with CMD_BULK: if it has made several changes, tells a person how to undo it. */
void record_show_id(struct app *a);

/* The history's bound on its size; 0 if there is no history, or it does not answer within a few seconds. */
int64_t record_capacity(struct app *a);
/* Roughly how much space the history needs for one change of a node with this much data. */
uint64_t record_bytes(size_t data_len);
/* Warns, before a command writes, if the history cannot hold `bytes`, a sum of record_bytes. */
void record_check_size(struct app *a, uint64_t bytes);

#endif
