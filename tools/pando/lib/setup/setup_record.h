/* What pando setup records for the install scripts: the revisions and versions of each host's files, and which server
 * lines have been edited. The functions return an exit status, after a message unless it is OK. */
#ifndef PANDO_SETUP_RECORD_H
#define PANDO_SETUP_RECORD_H

#include "tools/pando/lib/setup/setup_dir.h"

/* Both have lines "server.N=VALUE": those of ensemble.conf, and those that DIR/install last knew to be in effect. */
#define SETUP_MEMBERS ".members"
#define SETUP_MEMBERS_APPLIED ".members.applied"

/* Before the hosts' files are rewritten: in a directory of an earlier release, they are the only record. */
[[nodiscard]] int setup_record_before(struct setup_dir *dir);
/* After they have been written, and after any later change to them. */
[[nodiscard]] int setup_record_after(struct setup_dir *dir);

/* Records that the host, at the revision with that digest or at none (0), had this file under that name. */
[[nodiscard]] int setup_record_fetched(struct setup_dir *dir, const struct setup_host *host,
	uint64_t revision, const char *path, const char *name);

/* Whether DIR/install has edited server lines to apply. */
bool setup_record_has_edits(const struct setup_dir *dir);

#endif
