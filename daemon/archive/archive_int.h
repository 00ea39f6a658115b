/* The inside of the archive. schema/archive.def has its format, and archive.c the rules A1 to A6. */
#ifndef PANDO_ARCHIVE_INT_H
#define PANDO_ARCHIVE_INT_H

#include "daemon/archive/archive.h"
#include "daemon/archive/archive_sketch.h"

/* How often the peers are asked after a start, a gap or a missed read. It is bounded, since none may have an answer. */
#define PEER_ASKS 30u

/* Its file is named after `first` and `minute`. */
struct segment {
	struct key_place first;
	uint32_t minute; /* when it was begun, in minutes since 1970 */
	uint64_t bytes;
};

/* The file "summary". */
struct summary {
	uint32_t settings; /* a checksum of the format, the root and history.exclude */
	int64_t purge_zxid;
	int64_t missed;       /* the last revision that this member never had, or lost */
	int64_t sketch_floor; /* the same, or earlier with another member's sketch */
	struct key_place sketched;
	struct rt_buf restrictions, sketch;
};

/* An archive_record, with the place that the shards use. */
struct record {
	uint8_t kind;
	struct key_place place; /* of a mark: everything before it has been written */
	struct archive_keys keys;
	struct rt_slice readers;
	struct rt_slice before, after; /* a keys_pair without its key, or null */
};

struct archive {
	struct archive_options options;
	int dir;
	int file; /* of the last segment; -1 if the next change begins another */
	int error, last_error;
	struct segment *segments;
	size_t count;
	uint64_t bytes;
	struct key_place head;
	int64_t compacted;
	int64_t expired; /* the values of earlier revisions have been redacted for their age */
	struct summary summary;
	bool is_summary_stale;
	uint32_t asks_left;
	struct rt_buf excluded; /* a run of archive_keys */
	struct rt_buf out;      /* records for the last segment */
	struct rt_buf pairs;    /* scratch, for one record */
	struct rt_buf cache;    /* the sound frames of the segment `cached` */
	struct segment cached;
	struct key_place cached_mark;
};

static inline struct key_place segment_end(const struct archive *a, size_t index)
{
	return index + 1 < a->count ? a->segments[index + 1].first : a->head;
}

/* The first change that a segment has, or would have. */
static inline struct key_place archive_first(const struct archive *a)
{
	return a->count > 0 ? a->segments[0].first : a->head;
}

/* The last revision that has a change before that place. */
static inline int64_t revision_before(struct key_place place)
{
	return place.revision - (place.number == 0);
}

/* archive.c. Adds a segment's changes up to a revision to the sketch. False if the segment is not intact. */
bool segment_sketch(struct archive *a, size_t index, int64_t last, struct rt_buf *sketch);

/* archive_files.c. A failure to write sets a->error. */
/* Opens the directory, and lists the segments. */
void files_open(struct archive *a, bool create);
/* Reports the corrupt segments. It does not need a->head. */
void files_verify(struct archive *a);
void segment_begin(struct archive *a, struct key_place first, int64_t wall_ms);
/* Writes a->out and a mark to the last segment. */
void segment_flush(struct archive *a, struct key_place mark, bool syncs);
void segment_close(struct archive *a);
/* Deletes `count` segments, starting at `index`. */
void segments_remove(struct archive *a, size_t index, size_t count);
/* Atomically replaces the segment's file with a->out. */
void segment_replace(struct archive *a, size_t index);
/* Reads the segment's frames, which are valid until the next call. False if the segment is not intact (A2). */
bool segment_read(struct archive *a, size_t index, struct rt_reader *ret);
/* Appends to a->out. The record's readers, before and after are taken from `ch`, which may be NULL. */
void record_put(struct archive *a, const struct record *record, const struct key_change *ch);
/* False at the end. */
bool record_next(struct rt_reader *frames, struct record *ret);
/* Loads a->summary. False if its file is missing or corrupt. */
bool summary_read(struct archive *a);
void summary_write(struct archive *a);
void summary_remove(struct archive *a);

#endif
