/* Passwords and keys: reading them from files, and keeping them out of core dumps. Shared by pandod
 * and the pando command. Not for libraries, because it changes a setting of the whole process. */
#ifndef PANDO_PKI_SECRET_H
#define PANDO_PKI_SECRET_H

#include <stdbool.h>
#include <stddef.h>

#include "schema/runtime/rt_err.h"

enum { SECRET_BYTES_MAX = 1 << 20 };

enum secret_form {
	SECRET_BYTES, /* the file as it is */
	/* One line of UTF-8 text. A byte order mark and trailing line breaks are dropped; spaces count. */
	SECRET_LINE,
};

struct secret {
	char *p; /* len bytes and a NUL; NULL in a zeroed or released secret */
	size_t len;
	bool world_readable; /* everybody may read its file, which deserves a warning */
};

/* Reads a file or pipe of 1 to SECRET_BYTES_MAX bytes, after secret_forbid_core_dumps. `what` starts the error message,
 * such as "--key-file"; no message quotes the contents. Returns 0, and then the caller must call secret_done; or
 * PANDO_ENOENT, PANDO_EACCES, PANDO_EIO, PANDO_ELIMIT or PANDO_EINVAL. */
__attribute__((warn_unused_result)) int secret_read(const char *path, const char *what,
	enum secret_form form, struct secret *ret, struct rt_err *ret_err);

/* Overwrites and frees the secret. A zeroed one is fine. */
void secret_done(struct secret *secret);

/* From now on the process dumps no core, and other processes of its user cannot read its memory.
 * Call it before taking a secret from anywhere but secret_read. Programs that the process executes
 * are not affected. Does nothing if the environment has PANDO_ALLOW_CORE_DUMPS=1. Thread-safe. */
void secret_forbid_core_dumps(void);

#endif
