/* Removing a log that was never used. */
#ifndef PANDO_STORE_LOG_DISCARD_H
#define PANDO_STORE_LOG_DISCARD_H

#include "daemon/disk/store/store_file.h"
#include "schema/runtime/rt_err.h"

/* Removes the log in that directory, which is closed and holds neither a vote nor an entry. A crash
 * leaves it as it was or gone. 0, or PANDO_E... with text. */
__attribute__((warn_unused_result)) int store_log_discard(
	const struct store_fs *fs, const char *path, struct rt_err *ret_err);

#endif
