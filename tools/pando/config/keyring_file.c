#include "tools/pando/config/keyring_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <sys/file.h>
#include <unistd.h>

#include "common/files/atomic_file.h"
#include "common/files/dirname.h"
#include "common/pki/secret.h"
#include "schema/runtime/rt_text.h"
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

/* Reads ret->path, which messages call `path`. */
static int read_ring(struct app *a, const char *path, bool may_miss, struct keyring_file *ret)
{
	struct tls_error unreadable;
	struct cipher_error error;
	struct stat st;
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

int keyring_file_open(struct app *a, const char *path, bool may_miss, struct keyring_file *ret)
{
	secret_forbid_core_dumps();
	*ret = (struct keyring_file){ .path = realpath(path, NULL) ?: strdup(path),
		.directory = -1 };
	MUST(ret->path != NULL);
	return lock_directory(a, ret) ?: read_ring(a, path, may_miss, ret);
}

void keyring_file_close(struct keyring_file *f)
{
	if (f->directory >= 0)
		close(f->directory);
	keyring_done(&f->ring);
	tls_file_done(&f->text);
	free(f->path);
}

/* These two return 0 or a negative errno. */
static int write_text(
	struct atomic_file *file, struct tls_file old, struct keyring_line line, const char *lines)
{
	if (old.len == 0)
		return atomic_file_write(file, rt_slice_str(lines));
	size_t at = line.len > 0 ? line.at : old.len;
	bool is_open = line.len == 0 && old.bytes[at - 1] != '\n';
	struct rt_slice parts[] = { rt_slice_of(old.bytes, at), rt_slice_of("\n", is_open),
		rt_slice_str(lines),
		rt_slice_of(old.bytes + at + line.len, old.len - at - line.len) };
	int rc = 0;
	for (size_t i = 0; rc == 0 && i < countof(parts); i++)
		rc = atomic_file_write(file, parts[i]);
	return rc;
}

static int copy_owner_and_mode(int fd, const char *path)
{
	struct stat st;
	bool good = stat(path, &st) == 0 && fchown(fd, st.st_uid, st.st_gid) == 0 &&
		    fchmod(fd, st.st_mode & 0777) == 0;
	return good ? 0 : -errno;
}

int keyring_file_replace(
	struct app *a, const struct keyring_file *f, struct keyring_line line, const char *lines)
{
	struct atomic_file file;
	int rc = atomic_file_open(&file, f->path, 0600);
	if (rc == 0)
		rc = write_text(&file, f->text, line, lines);
	if (rc == 0 && f->exists)
		rc = copy_owner_and_mode(file.fd, f->path);
	if (rc == 0)
		rc = atomic_file_commit(&file);
	atomic_file_done(&file);
	if (rc == 0)
		return OK;
	if (file.is_in_place)
		return app_fail(a, FAILED, "%s: written, but it may not survive a crash: %s",
			f->path, strerror(-rc));
	return app_fail(
		a, FAILED, "%s: cannot write it: %s; nothing was changed", f->path, strerror(-rc));
}

static int add_retired(struct app *a, const struct keyring_file *f, const struct keyring_key *key)
{
	const struct keyring_key *known = keyring_find(&f->ring, key->name);
	if (known != NULL && memcmp(known->id, key->id, sizeof key->id) == 0)
		return OK;
	if (known != NULL || f->ring.count == KEYRING_KEYS_MAX)
		return app_fail(a, FAILED, "%s %s; rename that file, and keep it", f->path,
			known != NULL ? "has another key of this name" : "is full");
	char line[KEYRING_LINE_SIZE];
	keyring_format(key, line);
	int r = keyring_file_replace(a, f, (struct keyring_line){ 0, 0 }, line);
	explicit_bzero(line, sizeof line);
	return r;
}

/* The ring's lock on the directory covers this file too. */
int keyring_file_retire(
	struct app *a, const struct keyring_file *f, const struct keyring_key *key, char **ret_path)
{
	struct keyring_file retired = { .directory = -1 };
	retired.path = rt_format("%s.retired", f->path);
	*ret_path = strdup(retired.path);
	MUST(*ret_path != NULL);
	int r = read_ring(a, retired.path, true, &retired) ?: add_retired(a, &retired, key);
	keyring_file_close(&retired);
	return r;
}
