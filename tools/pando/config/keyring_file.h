/* Changing a key ring's file: atomically, durably, one program at a time, and keeping its comments, owner and mode. */
#ifndef PANDO_TOOL_KEYRING_FILE_H
#define PANDO_TOOL_KEYRING_FILE_H

#include "common/pki/tls_files.h"
#include "common/secrets/keyring.h"
#include "tools/pando/cli/app.h"

struct keyring_file {
	char *path; /* with its links resolved */
	int directory;
	bool exists;
	struct tls_file text;
	struct keyring ring;
};

/* Locks and reads the file, which with `may_miss` need not exist. OK, or a status after a message; *ret needs
 * keyring_file_close in any case. */
[[nodiscard]] int keyring_file_open(
	struct app *a, const char *path, bool may_miss, struct keyring_file *ret);
/* Replaces a line by other lines; with a `line` of length 0, appends them. f->ring stays as it was read. OK, or a
 * status after a message. */
[[nodiscard]] int keyring_file_replace(
	struct app *a, const struct keyring_file *f, struct keyring_line line, const char *lines);
/* Adds a key of the ring to the ring of its retired keys, PATH.retired, which only its owner may read. Sets *ret_path
 * to that file's name, for free. OK, or a status after a message. */
[[nodiscard]] int keyring_file_retire(struct app *a, const struct keyring_file *f,
	const struct keyring_key *key, char **ret_path);
/* Unlocks the file, and overwrites the keys in memory. */
void keyring_file_close(struct keyring_file *f);

#endif
