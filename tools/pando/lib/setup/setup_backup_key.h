/* pando setup --new-backup-key. */
#ifndef PANDO_SETUP_BACKUP_KEY_H
#define PANDO_SETUP_BACKUP_KEY_H

#include "tools/pando/lib/setup/setup_dir.h"

/* Replaces backup.key, and keeps the old key as backup-N.key, also in each host's directory, where it tells the install
 * script that the host's key may be overwritten. An ensemble without a key gets its first, and periodic backups. Call
 * setup_dir_write next, which hands out the new key. Returns an exit status, after a message unless it is OK. */
[[nodiscard]] int setup_backup_key_replace(struct setup_dir *dir);

#endif
