/* Backup files, for pandod and the pando command. docs/internals/formats.md specifies the format.
 *
 * A server hands a backup out in parts, neither compressed nor encrypted (daemon/disk/data/data_backup.c). A writer
 * checks each part and stores it; a reader gives back the bytes of the state file.
 *
 * Functions that return an int return 0, or PANDO_E... with a text that names the file. After an error the object can
 * only be freed. */
#ifndef PANDO_BACKUP_H
#define PANDO_BACKUP_H

#include <stdio.h>

#include "common/backup/backup_frame.h"
#include "common/pki/secret.h"
#include "schema/errors_gen.h"
#include "schema/runtime/rt_buf.h"

/* ---- keys ---- */

enum { BACKUP_KEY_BYTES_MIN = 32 };

/* Reads a key file, as secret_read does. Of ASCII text, a byte order mark and the white space around it are dropped;
 * any other file counts byte for byte. PANDO_EINVAL if fewer than BACKUP_KEY_BYTES_MIN are left. */
int backup_key_read(const char *path, const char *what, struct secret *ret, struct rt_err *ret_err);
/* A number that tells keys apart without revealing them; never 0, unless OpenSSL fails. */
uint32_t backup_key_id(const struct secret *key);

/* ---- reading ---- */

struct backup_reader;

/* Reads and checks the header. `in` and `name` remain the caller's and must outlive the reader. A key (NULL: none)
 * must be given exactly if the file is encrypted, so that a plain file cannot pass for an authentic one.
 *   PANDO_ECORRUPT  no backup, corrupt or truncated
 *   PANDO_EFORMAT   from a newer release
 *   PANDO_EACCES    the key is missing, wrong or superfluous */
int backup_reader_open(FILE *in, const char *name, const struct secret *key,
	struct backup_reader **ret, struct rt_err *ret_err);
/* NULL is fine. */
void backup_reader_free(struct backup_reader *r);
/* A small file must not fill a disk. backup_reader_next fails with PANDO_ELIMIT if the state file exceeds both this
 * size and this multiple of the backup's size, unless the backup is encrypted or expansion has been allowed. */
#define BACKUP_EXPANSION_FREE_BYTES (256u << 20)
#define BACKUP_EXPANSION_MAX 1000u
void backup_reader_allow_expansion(struct backup_reader *r);
/* Both live as long as the reader. */
const struct backup_header *backup_reader_header(const struct backup_reader *r);
const struct backup_position *backup_reader_position(const struct backup_reader *r);
/* The next bytes of the state file, verified, and valid until the next call. Empty once the whole file is verified. */
int backup_reader_next(struct backup_reader *r, struct rt_slice *ret, struct rt_err *ret_err);

/* Decodes the first part that a server sent. */
int backup_origin_of(struct rt_slice first_part, struct backup_origin *ret, struct rt_err *ret_err);
/* Appends "zxid 0x..., taken 2026-01-31 12:00:00 UTC on server N". */
void backup_origin_print(const struct backup_origin *origin, struct rt_buf *out);

/* ---- writing ---- */

struct backup_writer;

struct backup_options {
	bool compress;
	const struct secret *key; /* NULL: no encryption; must outlive the writer */
};

/* Creates a temporary file with mode 0600 next to path, or to what path links to. With NULL it writes to standard
 * output. PANDO_EINVAL if path exists and is no regular file. */
int backup_writer_open(const char *path, const struct backup_options *options,
	struct backup_writer **ret, struct rt_err *ret_err);
/* Removes the temporary file unless it was committed. NULL is fine. */
void backup_writer_free(struct backup_writer *w);
/* Checks and stores the server's next part. PANDO_ECORRUPT if it was corrupt on the way. */
int backup_writer_add(struct backup_writer *w, struct rt_slice part, struct rt_err *ret_err);
/* Both describe the output file, are zeroed before the first part, and live as long as the writer. */
const struct backup_header *backup_writer_header(const struct backup_writer *w);
const struct backup_position *backup_writer_position(const struct backup_writer *w);
/* Whether the last part has been added. */
bool backup_writer_is_complete(const struct backup_writer *w);
/* Gives a complete file its final name, atomically and durably. */
int backup_writer_commit(struct backup_writer *w, struct rt_err *ret_err);

/* ---- a directory of periodic backups ----
 *
 * A series is the backups that one server made of one ensemble. All other files are left alone, so members can share
 * a directory, and a server that starts over with an empty tree never rotates the old tree's backups away. */

/* Appends the file name for a backup, and a NUL. */
void backup_series_name(const struct backup_origin *origin, struct rt_buf *out);
/* When the newest backup of origin's series was written, in milliseconds since 1970; 0 if there is none.
 * Appends its path and a NUL to `path`. */
int64_t backup_series_newest_ms(
	const char *dir, const struct backup_origin *origin, struct rt_buf *path);
/* Removes the series' backups beyond the newest `retain`, and the temporary files that crashes left of it. The backup
 * that origin describes counts as the newest. */
int backup_series_prune(
	const char *dir, const struct backup_origin *origin, size_t retain, struct rt_err *ret_err);

#endif
