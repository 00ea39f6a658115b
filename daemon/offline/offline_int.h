/* Inside of daemon/offline. */
#ifndef PANDO_OFFLINE_INT_H
#define PANDO_OFFLINE_INT_H

#include "common/backup/backup_frame.h"
#include "daemon/conf/conf.h"

/* In the data directory, while --restore reads another one: the copy that it works on. */
#define RESTORE_COPY_NAME "state.source"

/* The first N for which neither the data directory nor the log directory has an aside-N. */
int aside_number(const struct run_conf *conf);
/* Moves dir/name, if it exists, into dir/aside-N, durably, and counts it. Prints what it did, or why it could not.
 * 0 or -1. */
int put_aside(const char *dir, const char *name, int number, int *inout_count);
/* Whether dir/name exists. */
bool is_there(const char *dir, const char *name);
/* Creates dir/name as an empty file, durably, unless it exists. */
int create_marker(const char *dir, const char *name, struct rt_err *ret_err);
/* For commands that read the data: PANDO_EINVAL if another command was interrupted there, or if there is a state file
 * whose log may only be in a dataLogDir that conf does not name. */
int require_complete_data(const struct run_conf *conf, struct rt_err *ret_err);

/* Gives the empty directory of `to` the tree and the sessions of `from`, without members. Entries after `zxid` are
 * left out; *ret_zxid is that of the tree. The new server's own zxid is one above both.
 * May repair the files of `from`. */
int found_standalone(const struct run_conf *from, const struct run_conf *to, int64_t zxid,
	int64_t *ret_zxid, struct rt_err *ret_err);

/* Creates the directory `copy`, with the state file and the log that conf names. */
int scratch_copy_data(const struct run_conf *conf, const char *copy, struct rt_err *ret_err);

struct founding;
struct staged_data {
	struct backup_origin origin;
	uint32_t level;
};
/* Stages what a backup of `from` would hold after the last entry of its log, and gives f's data the node with that
 * state. May repair the files of `from`. */
int stage_data(const struct run_conf *from, struct founding *f, struct staged_data *ret,
	struct rt_err *ret_err);

struct state;
typedef int checked_state_fn(void *arg, const struct state *s);
/* check_data, which prints its findings. If all is well, the exit status is what `use` makes of the state after the
 * log's last entry. */
int with_checked_state(const struct run_conf *conf, checked_state_fn *use, void *arg);

#endif
