/* The core's side of the archive: a tap (daemon/disk/data/data_tap.h) that gathers a keyspace's changes into loads. It
 * copies no value, and sends a load only when it is large, the key history needs it, or the state file is about to pass
 * it. If the archive falls behind by more than the memory allows, that is a gap. */
#ifndef PANDO_ARCHIVE_TAP_H
#define PANDO_ARCHIVE_TAP_H

#include "daemon/archive/archive.h"
#include "daemon/disk/data/data.h"

struct archive_tap {
	/* The driver sets these two before archive_tap_add. */
	struct archive_options options;
	/* Passes a load to the thread that calls archive_tap_write. */
	void (*send)(struct archive_tap *tap, struct archive_load *load);

	struct archive *archive; /* the driver may use it from start_recover on */
	atomic_ullong written_number, queued_bytes;

	/* Only the core uses the rest. */
	struct data *data;
	struct archive_load *load; /* being gathered, or NULL */
	uint64_t sent_number, synced_number;
	int64_t synced_zxid;
	int64_t revision, sent_revision, compacted, purge_zxid;
	uint64_t restrictions_version;
};

/* Between data_init and start_recover. */
void archive_tap_add(struct archive_tap *tap, struct data *data);
/* On the core: sends what it has gathered. */
void archive_tap_flush(struct archive_tap *tap);
/* Closes the archive. Call it after the core has stopped. */
void archive_tap_done(struct archive_tap *tap);
/* On the archive's thread: writes the load, and frees it. */
void archive_tap_write(struct archive_tap *tap, struct archive_load *load, int64_t wall_ms);

#endif
