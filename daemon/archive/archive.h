/* The archive: the changes of etcd's keys on a member's disk, for reads and watches that begin before the key history
 * in memory (docs/internals/keyspaces.md).
 *
 *     apply --feed--> archive_tap --loads--> archive --> segments, and a sketch of the older ones
 *                              shards --pages--^
 *
 * The archive is expendable, so its failures never fail a write. It reports as missing whatever it cannot prove to be
 * intact. Nothing here starts a thread or reads a clock, and only one thread at a time may use an archive. */
#ifndef PANDO_ARCHIVE_H
#define PANDO_ARCHIVE_H

#include "daemon/core/recent/key_page.h"
#include "daemon/disk/store/store_file.h"

#define ARCHIVE_DIR_NAME "revisions"

/* What it points to must outlive the archive. */
struct archive_options {
	const struct store_fs *fs;
	const char *dir;
	const char *root;    /* of the keyspace */
	const char *exclude; /* as history.exclude; may be NULL */
	uint64_t max_bytes;
	uint64_t segment_bytes;
	int64_t max_age_ms; /* 0 for no bound */
	bool unsafe_no_sync;
	/* Returns how much more disk space the archive may take or, if negative, how much it has to free. */
	int64_t (*spare_bytes)(void *arg);
	/* A file, named within `dir`, is corrupt or lacks its end. Called whenever that is noticed; may be NULL. */
	void (*on_corrupt)(void *arg, const char *name, uint64_t offset);
	void *arg;
};

/* A batch of complete revisions for the archive, and the keyspace's state after them. */
struct archive_load {
	uint64_t number; /* from 1 */
	bool is_gap;     /* what came before it is unknown, and it has no changes */
	bool syncs;
	struct rt_buf changes; /* of struct key_change, with references */
	uint64_t bytes;        /* of memory that those may keep in use */
	int64_t revision, compacted;
	/* The list described in key_restrictions.h if it has changed, or else NULL. */
	struct rt_blob *restrictions;
	struct rt_blob *purges; /* likewise, state_purges */
};
void archive_load_free(struct archive_load *load);

struct archive;

/* Opens the archive for a state with this revision and these purges. It drops later revisions, which are replayed. */
struct archive *archive_open(
	const struct archive_options *options, int64_t revision, struct rt_slice purges);
/* Writes nothing. NULL is fine. */
void archive_close(struct archive *a);
/* Deletes the files of an archive that is no longer kept up. */
void archive_remove(const struct store_fs *fs, const char *dir);
/* Reads all files and changes none. Of the options it uses fs, dir, on_corrupt and arg. */
void archive_verify(const struct archive_options *options);
/* The restrictions that it has stored. */
struct rt_slice archive_restrictions(const struct archive *a);

/* Once this returns, the load survives a crash of the process, and its restrictions and purges survive one of the
 * machine. is_behind: many loads are waiting, so segments are not synced. */
void archive_write(
	struct archive *a, const struct archive_load *load, int64_t wall_ms, bool is_behind);
/* Prunes. To be called about once a second. */
void archive_maintain(struct archive *a, int64_t wall_ms);
/* How many bytes the archive would free on a full disk. */
uint64_t archive_prunable_bytes(const struct archive *a);
/* Answers the page, from one segment as a rule. */
void archive_read(struct archive *a, struct key_page *page);
/* If the archive lacks revisions, appends a peer_sketch to send to all other members. Call it about once a second. */
void archive_ask_peers(struct archive *a, struct rt_buf *out);
/* Takes another member's peer_sketch, and appends the answer if there is one. */
void archive_hear_peer(struct archive *a, struct rt_slice message, struct rt_buf *out);
/* The negative errno of a failure since the last call, which has emptied the archive; 0 for none. */
int archive_take_error(struct archive *a);

/* The zxid of the newest of state_purges; 0 for none. */
int64_t archive_newest_purge(struct rt_slice purges);

#endif
