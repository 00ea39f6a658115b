/* Converts a state file that cannot shrink, or is copy-on-write, while the server runs.
 * Either can be changed only in a new file, so the rows are copied to one in steps, and
 * every flush batch meanwhile is written to both. A batch has whole rows, so each row of the new
 * file is current, whichever of the two wrote it last.
 *
 * The new file is STORE_TAKE_PART, which a start deletes, until one rename puts it in the place of
 * an old file with the same state. So a crash at any point loses nothing, and no snapshot may be
 * received meanwhile.
 *
 * All return 0, or PANDO_E... with text, after which the conversion can only be freed. The old file
 * is unharmed then, unless store_db_error says otherwise. */
#ifndef PANDO_STORE_CONVERT_H
#define PANDO_STORE_CONVERT_H

#include "daemon/disk/store/db/store_db.h"

struct store_convert;

/* db is the state file in that directory, and has no staged rows. *ret is the caller's. */
__attribute__((warn_unused_result)) int store_convert_new(struct store_db *db,
	const struct store_fs *fs, const char *dir, struct store_convert **ret,
	struct rt_err *ret_err);
/* Deletes the new file, unless it was installed. NULL is fine. */
void store_convert_free(struct store_convert *c);

/* Copies about `bytes` bytes of rows, and at least one row if any is left. */
__attribute__((warn_unused_result)) int store_convert_step(
	struct store_convert *c, uint64_t bytes, struct rt_err *ret_err);
/* Must follow every write to the old file; as store_db_write_within. */
__attribute__((warn_unused_result)) int store_convert_write(struct store_convert *c,
	const struct store_cut *cut, uint64_t wal_bytes, struct rt_err *ret_err);
/* The size of the new file so far. */
uint64_t store_convert_bytes(const struct store_convert *c);
bool store_convert_is_complete(const struct store_convert *c);

/* Once the copy is complete: empties the WALs of both files. */
__attribute__((warn_unused_result)) int store_convert_finish(
	struct store_convert *c, struct rt_err *ret_err);
/* Durably replaces the old file. Call it after store_convert_finish, with the old db closed. Whatever this returns, the
 * state file can be opened again. After PANDO_ENOSPC it is the old one. After another error a crash may leave either,
 * so it must not be written to. */
__attribute__((warn_unused_result)) int store_convert_install(
	struct store_convert *c, struct rt_err *ret_err);

#endif
