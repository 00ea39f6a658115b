#include "common/files/durable.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/files/dirname.h"

static int sync_if_possible(int at, const char *dir)
{
	int fd = openat(at, dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (fd < 0)
		return errno == EACCES ? 0 : -errno;
	int rc = fsync(fd) == 0 || errno == EINVAL || errno == EROFS ? 0 : -errno;
	close(fd);
	return rc;
}

int durable_sync_name(const char *path)
{
	char copy[PATH_MAX];
	size_t size = strlen(path) + 1;
	if (size > sizeof copy)
		return -ENAMETOOLONG;
	memcpy(copy, path, size);
	return sync_if_possible(AT_FDCWD, dirname(copy));
}

/* Walks up through "..", which is right for relative paths and symbolic links too. */
int durable_sync_parents(const char *dir)
{
	struct stat child, parent;
	int at = open(dir, O_PATH | O_DIRECTORY | O_CLOEXEC);
	if (at < 0)
		return -errno;
	int rc = fstat(at, &child) != 0 ? -errno : 0;
	while (rc == 0) {
		int up = openat(at, "..", O_PATH | O_DIRECTORY | O_CLOEXEC);
		if (up < 0) {
			rc = errno == EACCES ? 0 : -errno;
			break;
		}
		close(at);
		at = up;
		rc = fstat(at, &parent) != 0 ? -errno : 0;
		if (rc != 0 || parent.st_dev != child.st_dev || parent.st_ino == child.st_ino)
			break;
		rc = sync_if_possible(at, ".");
		child = parent;
	}
	close(at);
	return rc;
}

int durable_mkdir(const char *dir, mode_t mode)
{
	return mkdir(dir, mode) == 0 || errno == EEXIST ? durable_sync_parents(dir) : -errno;
}

int durable_rename(const char *from, const char *to)
{
	int rc = rename(from, to) == 0 ? durable_sync_name(to) : -errno;
	return rc != 0 ? rc : durable_sync_name(from);
}

int durable_unlink(const char *path)
{
	struct stat st;
	int error = unlink(path) == 0 ? 0 : errno;
	/* A read-only file system refuses before it looks for the name. */
	if (error == EROFS && lstat(path, &st) != 0)
		error = errno;
	return error == 0 || error == ENOENT ? durable_sync_name(path) : -error;
}
