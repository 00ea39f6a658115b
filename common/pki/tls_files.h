/* Reads the files that TLS is configured with into memory. */
#ifndef PANDO_PKI_TLS_FILES_H
#define PANDO_PKI_TLS_FILES_H

#include <stddef.h>

#include "common/pki/tls_error.h"

enum { TLS_FILE_BYTES_MAX = 4 << 20, TLS_PASSWORD_BYTES = 1024 };

struct tls_file {
	char *bytes;
	size_t len;
	bool world_readable;
};

/* Reads a non-empty regular file. `what` starts an error's message. Call tls_file_done even after a failure. */
bool tls_file_read(
	const char *path, const char *what, struct tls_file *ret, struct tls_error *ret_error);
/* Overwrites and frees the bytes. */
void tls_file_done(struct tls_file *file);

/* A copy of a path, for free, that names the same file after a chdir. Links are not resolved, since
 * files are often renewed by changing one. NULL without memory. */
char *tls_file_anchor(const char *path);

/* Reads a one-line file, without its byte order mark and line ending. The caller wipes the result. */
bool tls_read_password(
	const char *path, char ret_password[TLS_PASSWORD_BYTES], struct tls_error *ret_error);

#endif
