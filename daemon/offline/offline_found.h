/* Founds a new ensemble in a stopped server's data directory, atomically. --new-ensemble, --restore and
 * --import-zookeeper all end here.
 *
 *     founding_open(conf, mode, &f, &err)       locks the directory and draws new ids
 *     founding_append(f, bytes, &err)           optional: start from the bytes of an existing state file
 *     founding_db(f, &db, &meta, &err)          the staged state file, for store_db_write
 *     founding_commit(f, &err)                  makes it the directory's, with an empty log after it
 *     founding_close(f)
 *
 * The last mark written to the db decides where the ensemble starts: the first new zxid is one above its zxid, and its
 * term must be at least 1. The state must name no members. The server then starts as the only voter, and fills the
 * other servers of its configuration as they appear with empty directories; servers with other data are refused.
 *
 * The complete staged file is called FOLDER_ANEW_NAME until the commit ends. While that name exists, a server refuses
 * to start, and running the command again finishes the job. In an empty directory, an empty file takes the name from
 * the beginning, or a host that boots after a power failure would serve an empty tree. */
#ifndef PANDO_OFFLINE_FOUND_H
#define PANDO_OFFLINE_FOUND_H

#include "daemon/disk/data/data.h"

enum founding_mode {
	/* The directory is created if need be, and must hold no pando data. After an interrupted founding, the caller
	 * starts over. */
	FOUNDING_EMPTY,
	/* The commit quarantines the directory's data. After an interruption only the commit is left to do. */
	FOUNDING_REPLACE,
};

struct founding;

/* Reads no data, so call it first. Sets the umask to a server's. conf must outlive *ret. PANDO_EBUSY: a server is
 * running there; PANDO_EINVAL: FOUNDING_EMPTY, and there are data or the server is an observer. */
int founding_open(const struct run_conf *conf, enum founding_mode mode, struct founding **ret,
	struct rt_err *ret_err);
/* Discards whatever was staged and not committed, and unlocks the directory. NULL is fine. */
void founding_close(struct founding *f);

/* The directory, for start_load and the like. Whatever is put into it is freed by founding_close. */
struct data *founding_data(struct founding *f);
/* Whether a complete state file awaits founding_commit already. For FOUNDING_REPLACE. */
bool founding_is_staged(const struct founding *f);

/* Adds bytes to the end of the staged state file. Only before founding_db. */
int founding_append(struct founding *f, struct rt_slice bytes, struct rt_err *ret_err);
/* Opens the staged state file, once: what was appended, with every row verified, or else a new and empty one.
 * *ret_db remains f's. */
int founding_db(struct founding *f, struct store_db **ret_db, struct store_db_meta *ret_meta,
	struct rt_err *ret_err);
/* Adds a sealed batch to the data's fold, and clears it. The fold is written to the db when it is large, and after the
 * last batch, so little memory is needed beside the tree. */
int founding_write(
	struct founding *f, struct feed_batch *batch, bool is_last, struct rt_err *ret_err);
/* Runs node_leave_ensemble on the data's node, and writes all changes to the db. */
int founding_leave_ensemble(
	struct founding *f, uint64_t zxid, int32_t wait_ms, struct rt_err *ret_err);
/* Closes the db, and the old state file if that is open. After 0 the new ensemble is durable. Files that root creates
 * are given to the directory's owner. */
int founding_commit(struct founding *f, struct rt_err *ret_err);

/* How long the new ensemble must wait, because a client of the lost one may still believe that it holds a lock.
 * old_timeout_ms is the lost one's maxSessionTimeout, or 0 if unknown. 0 with --no-wait. */
int32_t founding_wait_ms(
	const struct run_conf *conf, const struct state *state, int32_t old_timeout_ms);
/* Appends a line for the operator, unless there is no wait. */
void founding_describe_wait(int32_t wait_ms, struct rt_buf *out);

#endif
