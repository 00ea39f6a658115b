/* pando setup --pull: makes a directory, new or outdated, agree with the hosts.
 *
 * P1  It changes nothing on the hosts.
 * P2  Whatever it replaces goes to retired/ first, and revocations are only added.
 * P3  A host's revisions are copied last, so its install script refuses a directory that is half updated. */
#ifndef PANDO_SETUP_PULL_H
#define PANDO_SETUP_PULL_H

#include "tools/pando/lib/setup/setup_dir.h"

/* Fetches from these hosts, or without any from those of the directory, and then from all other members. Writes the
 * directory as setup_dir_write does. Returns an exit status, after a message unless it is OK; FAILED if it has had to
 * do without a member. */
[[nodiscard]] int setup_pull(struct setup_dir *dir, const struct cert_hosts *names);

#endif
