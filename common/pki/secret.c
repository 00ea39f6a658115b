#include "common/pki/secret.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/pki/secret_line.h"
#include "schema/errors_gen.h"
#include "schema/runtime/rt_assert.h"
#include "schema/runtime/rt_mem.h"

/* RLIMIT_CORE would not do: the kernel ignores it when core_pattern is a pipe. */
void secret_forbid_core_dumps(void)
{
	const char *allowed = getenv("PANDO_ALLOW_CORE_DUMPS");
	if (allowed != NULL && strcmp(allowed, "1") == 0)
		return;
	int result = prctl(PR_SET_DUMPABLE, 0UL, 0UL, 0UL, 0UL);
	ASSERT(result == 0);
}

void secret_done(struct secret *secret)
{
	if (secret->p != NULL)
		explicit_bzero(secret->p, secret->len);
	rt_free(secret->p);
	*secret = (struct secret){ 0 };
}

/* Reads one byte past the limit, to tell a full file from one that is too large. Returns an errno. */
static int read_all(const char *path, struct secret *whole)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY);
	if (fd < 0)
		return errno;
	struct stat st;
	whole->world_readable = fstat(fd, &st) == 0 && S_ISREG(st.st_mode) &&
				(st.st_mode & S_IROTH) != 0;
	int error = 0;
	while (error == 0 && whole->len <= SECRET_BYTES_MAX) {
		ssize_t n = read(fd, whole->p + whole->len, SECRET_BYTES_MAX + 1 - whole->len);
		if (n == 0)
			break;
		if (n > 0)
			whole->len += (size_t)n;
		else if (errno != EINTR)
			error = errno;
	}
	close(fd);
	return error;
}

int secret_read(const char *path, const char *what, enum secret_form form, struct secret *ret,
	struct rt_err *ret_err)
{
	secret_forbid_core_dumps();
	*ret = (struct secret){ 0 };
	/* Allocate the full size at once: growing the buffer would leave copies in freed memory. */
	struct secret whole = { .p = rt_alloc(SECRET_BYTES_MAX + 1) };
	int error = read_all(path, &whole);
	const char *text = whole.p;
	size_t len = whole.len;
	const char *wrong = form == SECRET_LINE ? secret_narrow_to_line(&text, &len) : NULL;
	int result = 0;
	if (error != 0) {
		int code = error == ENOENT ? PANDO_ENOENT : PANDO_EIO;
		result = rt_err_set(ret_err, error == EACCES ? PANDO_EACCES : code,
			"%s: cannot read %s: %s", what, path, strerror(error));
	} else if (whole.len > SECRET_BYTES_MAX) {
		result = rt_err_set(ret_err, PANDO_ELIMIT,
			"%s: %s is larger than %d bytes; is it the right file?", what, path,
			SECRET_BYTES_MAX);
	} else if (wrong != NULL || len == 0) {
		result = rt_err_set(ret_err, PANDO_EINVAL, "%s: %s %s", what, path,
			wrong != NULL ? wrong : "is empty");
	} else {
		*ret = (struct secret){ rt_alloc(len + 1), len, whole.world_readable };
		memcpy(ret->p, text, len);
		ret->p[len] = '\0';
	}
	secret_done(&whole);
	return result;
}
