/* The data directory as a directory: its lock, and the marker files in it. */
#ifndef PANDO_DATA_FOLDER_H
#define PANDO_DATA_FOLDER_H

#include "daemon/conf/conf.h"
#include "daemon/disk/store/store_file.h"

/* The data folder, and the log's if that is another, made if need be, and locked against a second
 * server for as long as the descriptors (-1 for none) are open. 0 or PANDO_E... */
int folder_open(const struct run_conf *conf, int ret_lock_fds[2], struct rt_err *ret_err);
/* For who only reads: a shared lock, which a server holds against. -1 and text when one serves the folder. */
int folder_look(const struct run_conf *conf, struct rt_err *ret_err);
/* The mark of a data folder whose state is not the majority's: the entry after which that was found; 0: there is no
 * mark, or no folder. A start on it serves nobody (node_config); --set-aside takes it away with the state. */
#define FOLDER_DIFFERS_NAME "state.differs"
uint64_t folder_differs(const struct store_fs *fs, const char *dir);
/* The mark of a data directory whose server another ensemble has claimed (node_claims.c); likewise. */
#define FOLDER_CLAIMED_NAME "state.claimed"
/* The marker of a restored or imported tree that no majority has joined yet (node_claims.c). */
#define FOLDER_UNCONFIRMED_NAME "state.unconfirmed"
/* The marker of a server that began a tree, by the file below, while it required logins. */
#define FOLDER_BEGAN_WITH_LOGINS_NAME "state.began-with-logins"
/* ZooKeeper's file by which an administrator lets a server with db.autocreate=false begin a tree. */
#define FOLDER_INITIALIZE_NAME "initialize"
/* Whether there is such a file. */
bool folder_has(const struct store_fs *fs, const char *dir, const char *name);
/* Creates one that holds the number, or removes one, durably; either may have been done already. */
int folder_mark(const struct store_fs *fs, const char *dir, const char *name, uint64_t number,
	struct rt_err *ret_err);
int folder_unmark(
	const struct store_fs *fs, const char *dir, const char *name, struct rt_err *ret_err);
/* The version-2 directory of dataDir or dataLogDir, if ZooKeeper has data in one; else NULL. The caller frees it. */
char *folder_of_zookeeper(const struct run_conf *conf);
/* The state file of an ensemble that is begun anew, until it is in its place: see offline_found.h. */
#define FOLDER_ANEW_NAME "state.anew"
bool folder_is_anew(const char *dir);
/* While --set-aside fills aside-N, an empty file has that name and this suffix. Returns N, or 0 without such a file. */
#define FOLDER_UNFINISHED_SUFFIX ".unfinished"
int folder_unfinished_aside(const char *dir);
/* PANDO_EINVAL, with the command to run again, if one was interrupted and left the directory unfit for use. */
int folder_require_finished(const char *dir, struct rt_err *ret_err);
/* dir/name; the caller frees it. */
char *folder_join(const char *dir, const char *name);
/* The same, but where that is a link, its target. SQLite keeps a write-ahead log beside the target. */
char *folder_resolve(const char *dir, const char *name);
/* Where a snapshot is received and takes the state file's place: `dir`, unless that file is a link to one of the same
 * name. Beside a target with another name, the snapshot's files could be another server's. The caller frees it. */
char *folder_for_snapshots(const char *dir);

#endif
