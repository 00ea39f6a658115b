/* The state on its way from one server to another: the bytes of the state file, as they stand after one transaction.
 *
 * Who has it, while the server goes on:
 *
 *     store_copy_new(db, fs, folder, &copy, &err)        what changes later is kept as it was
 *     store_copy_read(copy, offset, ret, len, &err)      any part, any number of times
 *     store_copy_free(copy)
 *
 * Who wants it, under names beside the state file:
 *
 *     store_take_new(fs, folder, &take, &err)            removes what an earlier attempt left in STORE_TAKE_PART
 *     store_take_piece(take, &piece, &offset, &err)      one behind the other
 *     store_take_open(take, &options, &db, &meta, &err)  after the last: whole, and checked; to be loaded
 *     store_take_adopt(take, db, &ids, &err)             made this server's own, synced: STORE_TAKE_NEXT
 *     store_log_reset                                    from here on it counts
 *     store_take_install(fs, folder, &err)               it takes the state file's place
 *
 * A crash leaves the old state with its log or the new one with its own: a start that finds STORE_TAKE_NEXT asks the
 * log (next_index of store_log_open), and calls store_take_install or store_take_drop.
 *
 * One thread, that of the state file. */
#ifndef PANDO_STORE_COPY_H
#define PANDO_STORE_COPY_H

#include "daemon/disk/store/db/store_db.h"

#define STORE_COPY_NAME "state.copy" /* gone from its folder as soon as it is made */
#define STORE_TAKE_PART "state.part"
#define STORE_TAKE_NEXT "state.next"
#define STORE_DAMAGED_NAME "state.damaged"

/* ---- who has it ---- */

struct store_copy;

/* Merges any staged rows, which an older release could not read.
 * A db may have several copies. Each takes room only for what later checkpoints write over. The
 * db may be closed, and the copy has then failed. fs must outlive it. PANDO_ENOENT: there is no state file yet;
 * PANDO_ENOSPC and PANDO_EAGAIN: later; what makes the db fail: see store_db_error. */
__attribute__((warn_unused_result)) int store_copy_new(struct store_db *db,
	const struct store_fs *fs, const char *folder, struct store_copy **ret,
	struct rt_err *ret_err);

/* Whether store_copy_new would only read the db. If so, the db's pace function may call it. */
bool store_copy_is_instant(const struct store_db *db);

struct store_copy_status {
	uint64_t index; /* the state is that after this entry */
	uint64_t term;
	uint64_t bytes; /* of all */
};
void store_copy_status(const struct store_copy *copy, struct store_copy_status *ret);

/* len bytes of it. An error, which may be one that it met during a checkpoint, is final for the copy. It harms nothing
 * else, but for PANDO_ECORRUPT: the state file has rotted. */
__attribute__((warn_unused_result)) int store_copy_read(
	struct store_copy *copy, uint64_t offset, void *ret, size_t len, struct rt_err *ret_err);
/* NULL is fine. */
void store_copy_free(struct store_copy *copy);

/* ---- who wants it ---- */

struct store_take;

struct store_piece {
	uint64_t transfer; /* number of a stream of bytes; another one begins anew */
	uint64_t offset;
	struct rt_slice bytes;
};

__attribute__((warn_unused_result)) int store_take_new(const struct store_fs *fs,
	const char *folder, struct store_take **ret, struct rt_err *ret_err);
/* What was taken is given up. NULL is fine. */
void store_take_free(struct store_take *take);

/* Keeps the piece if it goes on where its transfer was, or begins one. *ret_offset: up to where that is there now; this
 * is what has to come next. PANDO_ENOSPC: the same again later. */
__attribute__((warn_unused_result)) int store_take_piece(struct store_take *take,
	const struct store_piece *piece, uint64_t *ret_offset, struct rt_err *ret_err);

/* All of it is there: opens it as a db that can be loaded, after SQLite's own check and that of every row. Of options,
 * ids may only say the ensemble. PANDO_ECORRUPT and whatever else store_db_open says: begin anew. */
__attribute__((warn_unused_result)) int store_take_open(struct store_take *take,
	const struct store_db_options *options, struct store_db **ret_db,
	struct store_db_meta *ret_meta, struct rt_err *ret_err);

/* Closes db, in any case. After 0 the file is complete under STORE_TAKE_NEXT, durable, with these ids. */
__attribute__((warn_unused_result)) int store_take_adopt(struct store_take *take,
	struct store_db *db, const struct store_log_ids *ids, struct rt_err *ret_err);

/* For store_convert.c, in place of pieces: opens a db whose first write creates STORE_TAKE_PART. */
__attribute__((warn_unused_result)) int store_take_create(struct store_take *take,
	const struct store_db_options *options, struct store_db **ret_db, struct rt_err *ret_err);
/* Renames that file over the state file; see store_convert_install. */
__attribute__((warn_unused_result)) int store_take_replace(
	struct store_take *take, struct rt_err *ret_err);

/* Whether there is a STORE_TAKE_NEXT. */
__attribute__((warn_unused_result)) int store_take_find(
	const struct store_fs *fs, const char *folder, bool *ret, struct rt_err *ret_err);
/* Puts STORE_TAKE_NEXT in the state file's place, of which no db is open. Durable when it returns. */
__attribute__((warn_unused_result)) int store_take_install(
	const struct store_fs *fs, const char *folder, struct rt_err *ret_err);
/* Gives a state file that is damaged another name, STORE_DAMAGED_NAME, and so its WAL: others have the state, and
 * somebody may want to look. No db of it is open. Durable when it returns. */
__attribute__((warn_unused_result)) int store_take_aside(
	const struct store_fs *fs, const char *folder, struct rt_err *ret_err);
/* Removes all that a transfer may have left in the folder. */
__attribute__((warn_unused_result)) int store_take_drop(
	const struct store_fs *fs, const char *folder, struct rt_err *ret_err);

#endif
