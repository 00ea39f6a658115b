/* The form of a file that holds one password, for secret.h and tls_files.h. */
#ifndef PANDO_PKI_SECRET_LINE_H
#define PANDO_PKI_SECRET_LINE_H

#include <string.h>

#include "common/text/utf8.h"

/* Narrows a file's contents to its only line. Returns what is wrong with it, or NULL. */
static inline const char *secret_narrow_to_line(const char **text, size_t *len)
{
	size_t bom_len = utf8_bom_len(*text, *len);
	*text += bom_len;
	*len -= bom_len;
	/* Blank lines may follow. Blanks at the end of the line itself may be part of the secret. */
	for (size_t end = *len; end > 0 && memchr(" \t\r\n", (*text)[end - 1], 4) != NULL; end--)
		if ((*text)[end - 1] == '\n' || (*text)[end - 1] == '\r')
			*len = end - 1;
	if (memchr(*text, '\0', *len) != NULL)
		return "contains a NUL byte; save it as UTF-8 text";
	if (memchr(*text, '\n', *len) != NULL || memchr(*text, '\r', *len) != NULL)
		return "has more than one line; it must hold the secret and nothing else";
	return NULL;
}

#define SECRET_IDENTITY_EXPECTED                                                                   \
	"expected SCHEME:ID, such as digest:USER:PASSWORD; a file with only a password must be named USER.password"

/* `pando team add NAME >NAME.password` leaves a bare password, so the account's name is that of the file. Points
 * *ret_user into the path, and returns the name's length, or 0 if the file is not named so. */
static inline int secret_user_of_file(const char *path, const char **ret_user)
{
	const char *slash = strrchr(path, '/');
	*ret_user = slash != NULL ? slash + 1 : path;
	const char *suffix = strrchr(*ret_user, '.');
	return suffix != NULL && strcmp(suffix, ".password") == 0 ? (int)(suffix - *ret_user) : 0;
}

#endif
