#include "tools/pando/config/keyring_file.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdlib.h>
#include <sys/file.h>
#include <unistd.h>

#include "common/pki/secret.h"
#include "tools/config_file/config_file.h"

/* The lock is on the directory, because the file is replaced. Some network file systems have no such locks. */
static int lock_directory(struct app *a, struct keyring_file *f)
{
	char *copy = strdup(f->path);
	MUST(copy != NULL);
	f->directory = open(dirname(copy), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	int error = errno;
	free(copy);
	if (f->directory < 0)
		return app_fail(
			a, FAILED, "%s: cannot open its directory: %s", f->path, strerror(error));
	if (flock(f->directory, LOCK_EX) != 0 && errno == EINTR)
		return app_stopped(a, INTERRUPTED);
	return OK;
}

int keyring_file_open(struct app *a, const char *path, bool may_miss, struct keyring_file *ret)
{
	struct tls_error unreadable;
	struct cipher_error error;
	struct stat st;
	secret_forbid_core_dumps();
	*ret = (struct keyring_file){ .path = realpath(path, NULL) ?: strdup(path),
		.directory = -1 };
	MUST(ret->path != NULL);
	int r = lock_directory(a, ret);
	if (r != OK)
		return r;
	ret->exists = lstat(ret->path, &st) == 0 || errno != ENOENT;
	if (!ret->exists && may_miss)
		return OK;
	if (!tls_file_read(ret->path, path, &ret->text, &unreadable))
		return app_fail(a, USAGE, "key ring %s", unreadable.text);
	if (!keyring_parse(path, ret->text.bytes, ret->text.len, &ret->ring, &error))
		return app_fail(a, USAGE, "key ring %s", error.text);
	if (ret->text.world_readable)
		app_warn(
			a, "every user can read the key ring %s; restrict it with chmod o-r", path);
	return OK;
}

void keyring_file_close(struct keyring_file *f)
{
	if (f->directory >= 0)
		close(f->directory);
	keyring_done(&f->ring);
	tls_file_done(&f->text);
	free(f->path);
}

static bool write_all(int fd, const char *bytes, size_t len)
{
	while (len > 0) {
		ssize_t n = write(fd, bytes, len);
		if (n < 0 && errno != EINTR)
			return false;
		bytes += n > 0 ? n : 0;
		len -= n > 0 ? (size_t)n : 0;
	}
	return true;
}

static bool write_text(int fd, struct tls_file old, struct keyring_line line, const char *lines)
{
	if (old.len == 0)
		return write_all(fd, lines, strlen(lines));
	size_t at = line.len > 0 ? line.at : old.len;
	bool is_open = line.len == 0 && old.bytes[at - 1] != '\n';
	return write_all(fd, old.bytes, at) && write_all(fd, "\n", is_open) &&
	       write_all(fd, lines, strlen(lines)) &&
	       write_all(fd, old.bytes + at + line.len, old.len - at - line.len);
}

static bool copy_owner_and_mode(int fd, const char *path)
{
	struct stat st;
	return stat(path, &st) == 0 && fchown(fd, st.st_uid, st.st_gid) == 0 &&
	       fchmod(fd, st.st_mode & 0777) == 0;
}

int keyring_file_replace(
	struct app *a, const struct keyring_file *f, struct keyring_line line, const char *lines)
{
	char *temporary;
	MUST(asprintf(&temporary, "%s.XXXXXX", f->path) >= 0);
	int fd = mkostemp(temporary, O_CLOEXEC); /* with mode 0600 */
	bool good = fd >= 0 && write_text(fd, f->text, line, lines) &&
		    (!f->exists || copy_owner_and_mode(fd, f->path)) && fsync(fd) == 0 &&
		    rename(temporary, f->path) == 0;
	int r = good ? OK
		     : app_fail(a, FAILED, "%s: cannot write it: %s; nothing was changed", f->path,
			       strerror(errno));
	if (fd >= 0 && !good)
		unlink(temporary);
	if (good && fsync(f->directory) != 0 && errno != EINVAL)
		r = app_fail(a, FAILED, "%s: written, but it may not survive a crash: %s", f->path,
			strerror(errno));
	if (fd >= 0)
		close(fd);
	free(temporary);
	return r;
}
