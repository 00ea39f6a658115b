#include "common/pki/tls_files.h"

#include <errno.h>
#include <fcntl.h>
#include <openssl/crypto.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/pki/secret_line.h"

void tls_file_done(struct tls_file *file)
{
	OPENSSL_clear_free(file->bytes, file->len);
	*file = (struct tls_file){ 0 };
}

static bool read_open_file(int fd, const char *what, struct tls_file *file, struct tls_error *error)
{
	struct stat st;
	if (fstat(fd, &st) != 0)
		return tls_fail(error, "%s: %s", what, strerror(errno));
	/* A pipe could not be read a second time, and might block a reload for ever. */
	if (!S_ISREG(st.st_mode))
		return tls_fail(error, "%s: is not a regular file", what);
	if (st.st_size > TLS_FILE_BYTES_MAX)
		return tls_fail(error, "%s: is larger than %d MiB; is it the right file?", what,
			TLS_FILE_BYTES_MAX >> 20);
	size_t size = (size_t)st.st_size;
	file->world_readable = (st.st_mode & S_IROTH) != 0;
	file->bytes = OPENSSL_malloc(size + 1);
	if (file->bytes == NULL)
		return tls_fail(error, "%s: out of memory", what);
	while (file->len < size) {
		ssize_t n = read(fd, file->bytes + file->len, size - file->len);
		if (n == 0)
			break;
		if (n < 0 && errno != EINTR)
			return tls_fail(error, "%s: %s", what, strerror(errno));
		file->len += n > 0 ? (size_t)n : 0;
	}
	if (file->len >= 2 && (memcmp(file->bytes, "\xff\xfe", 2) == 0 ||
				      memcmp(file->bytes, "\xfe\xff", 2) == 0))
		return tls_fail(error, "%s: is UTF-16; save it as UTF-8", what);
	return file->len > 0 || tls_fail(error, "%s: is empty", what);
}

bool tls_file_read(
	const char *path, const char *what, struct tls_file *ret, struct tls_error *ret_error)
{
	*ret = (struct tls_file){ 0 };
	int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY | O_NONBLOCK);
	if (fd < 0)
		return tls_fail(ret_error, "%s: %s", what, strerror(errno));
	bool ok = read_open_file(fd, what, ret, ret_error);
	close(fd);
	return ok;
}

char *tls_file_anchor(const char *path)
{
	char *directory = path[0] != '/' ? getcwd(NULL, 0) : NULL, *whole = NULL;
	/* A process may be unable to name its directory, or to pass through those above it. */
	bool usable = directory != NULL && access(directory, X_OK) == 0;
	if (asprintf(&whole, "%s%s%s", usable ? directory : "", usable ? "/" : "", path) < 0)
		whole = NULL;
	free(directory);
	return whole;
}

bool tls_read_password(
	const char *path, char ret_password[TLS_PASSWORD_BYTES], struct tls_error *ret_error)
{
	struct tls_file file;
	bool ok = tls_file_read(path, path, &file, ret_error) && file.bytes != NULL;
	const char *line = file.bytes;
	size_t len = file.len;
	if (ok && secret_narrow_to_line(&line, &len) == NULL && len > 0 &&
		len < TLS_PASSWORD_BYTES) {
		memcpy(ret_password, line, len);
		ret_password[len] = '\0';
	} else if (ok) {
		ok = tls_fail(ret_error, "%s: expected one line with a password of 1 to %d bytes",
			path, TLS_PASSWORD_BYTES - 1);
	}
	tls_file_done(&file);
	return ok;
}
