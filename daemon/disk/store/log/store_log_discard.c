#include "daemon/disk/store/log/store_log_discard.h"

#include <errno.h>

#include "daemon/disk/store/log/store_log_int.h"

static void note_segment(void *ret_name, const char *name)
{
	uint64_t life;
	if (store_log_name_parse(name, &life))
		store_log_name(life, ret_name);
}

static int remove_durably(const struct store_fs *fs, int dir, const char *name)
{
	int rc = fs->ops->remove(fs->ctx, dir, name);
	return rc == 0 || rc == -ENOENT ? fs->ops->dir_sync(fs->ctx, dir) : rc;
}

int store_log_discard(const struct store_fs *fs, const char *path, struct rt_err *ret_err)
{
	char segment[STORE_LOG_NAME_BYTES] = ""; /* such a log has one, and has recycled none */
	int dir = fs->ops->dir_open(fs->ctx, path, false);
	int rc = dir < 0 ? dir : fs->ops->dir_list(fs->ctx, dir, note_segment, segment);
	/* Remove the preallocated segment first. On its own it would look like the remains of a lost log. */
	if (rc == 0)
		rc = remove_durably(fs, dir, STORE_LOG_SPARE);
	if (rc == 0 && segment[0] != '\0')
		rc = remove_durably(fs, dir, segment);
	if (dir >= 0)
		fs->ops->close(fs->ctx, dir);
	return rc == 0 ? 0
		       : rt_err_set(ret_err, store_file_code(rc),
				 "%s: cannot remove the unused log: %s", path, store_file_text(rc));
}
