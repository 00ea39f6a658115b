/* Pacing for a disk that limits its requests and bytes per second, as cloud volumes do. Such a disk stalls whatever
 * comes after a burst, and that must not be a sync of the log. Pure arithmetic. */
#ifndef PANDO_NODE_PACE_H
#define PANDO_NODE_PACE_H

#include <stdbool.h>
#include <stdint.h>

/* ---- Flushes of the state file ---- */

struct flush_size {
	uint64_t bytes;      /* of all its rows */
	uint64_t old_rows;   /* those that are not appended, but lie anywhere in the file */
	uint64_t file_bytes; /* of the state file */
};

/* Whether it is more work than a stop or a backup should have to wait for. */
bool pace_flush_is_long(const struct flush_size *size);
/* How long such a flush should collect changes. It rewrites a whole page for each old row, and the longer it waits, the
 * more rows share a page. 0 for a long flush. */
int64_t pace_flush_delay_ms(const struct flush_size *size);
/* The time from one slice of that flush to the next, if its changes took collected_ms to arrive. At this pace it ends
 * before as many have arrived again. */
int64_t pace_slice_period_us(const struct flush_size *size, int64_t collected_ms);
/* The bytes in the WAL that call for a checkpoint. */
uint64_t pace_checkpoint_bytes(uint64_t file_bytes);

/* ---- Flushes that saturate the volume ---- */

/* A flush that hurries takes all of a slow volume, and each sync of the log waits behind it. One that keeps to a share
 * takes longer, so the next has more rows. Those share more pages, until flushes keep up. Starts as zeros. */
struct flush_pacer {
	/* How many times as fast as the reference volume this one is; 0 if unknown, or too fast to need pacing. */
	uint32_t speed;
	/* Of the slices that have been measured since. */
	int64_t reference_us, worked_us;
};

struct flush_slice {
	uint64_t bytes, seeks;
	int64_t worked_us;
};

/* Learns the volume's speed from a slice that has not kept to a share. */
void pace_note_slice(struct flush_pacer *p, const struct flush_slice *slice);

struct flush_backlog {
	uint64_t rows, wal_bytes; /* of the last transaction */
	uint64_t dirty_rows, file_bytes;
};
/* Whether a flush that nobody waits for should keep to its share. */
bool pace_shares_volume(const struct flush_pacer *p, const struct flush_backlog *backlog);
/* If so: the least time for such a slice, and how many slices may go together up to the next sync. */
int64_t pace_shared_period_us(const struct flush_pacer *p, const struct flush_slice *slice);
uint32_t pace_shared_slices(const struct flush_pacer *p, const struct flush_slice *slice);

/* Whether a stop that has waited so long for a file of that size leaves the rest to the next start. */
bool pace_stop_is_overdue(int64_t waited_ms, uint64_t file_bytes);

/* ---- What the store thread does between two slices ---- */

/* Questions that cost a system call or take messages from a queue, so they are asked only if the answer matters. */
enum slice_question {
	SLICE_SPACE_IS_LOW,
	SLICE_WAL_MAY_GROW,   /* by another transaction */
	SLICE_WAL_MAY_DOUBLE, /* the disk has space for that, beside the most backups */
	SLICE_HAS_READERS,    /* a snapshot or a backup wants to read the file */
};

struct slice_facts {
	struct flush_slice slice; /* that has just ended */
	int64_t elapsed_us;       /* since the last slice that wrote began */
	int64_t period_us;        /* see pace_slice_period_us */
	uint32_t behind;          /* see flow_verdict */
	bool is_disk_full, is_stopping;
	bool (*ask)(void *arg, enum slice_question question);
	void *arg;

	/* The rest counts only for a slice of a flush or its checkpoint, and not for one of a snapshot. */
	struct flush_backlog backlog;
	int64_t stopping_ms;  /* for how long */
	bool is_abandoned;    /* by an earlier plan */
	bool is_staged;       /* see store_db_is_staged */
	bool may_serve_alone; /* after a restart, it may serve reads before it finds a leader */
	bool is_urgent;       /* writes stall until it ends */
	bool is_next_awaited; /* somebody waits for a later transaction */
	bool may_postpone;    /* it is a checkpoint, which a copy of the file can do without */
};

struct slice_plan {
	enum slice_action {
		SLICE_CONTINUE,
		SLICE_PAUSE,
		SLICE_SERVE_READERS, /* during the pause */
		SLICE_POSTPONE,      /* the checkpoint */
		SLICE_ABANDON,       /* the flush: the next start reads the rest from the log */
	} action;
	int64_t pause_us;
	uint32_t slices; /* that may go together up to the next sync; 0 ends the work */
};

/* p is NULL unless the slice belongs to a flush. It learns from the slice. */
struct slice_plan pace_plan_slice(struct flush_pacer *p, const struct slice_facts *f);

/* ---- Syncs of the log ---- */

/* A group commit that syncs as often as it can uses up the disk's requests, and then stalls. When that keeps happening,
 * this spaces the syncs out, so that batches grow instead. Starts as zeros. */
struct sync_pacer {
	/* The current window of observation. */
	int64_t window_began_us, stalled_us;
	uint32_t syncs, stalls;
	uint64_t largest_batch;
	uint64_t quick_syncs; /* since the last stall */
	/* The period that the last window with stalls called for, and when that window ended. */
	int64_t period_us, limited_at_us;
	/* Its largest batch, in entries: a stall shows how many writes can be outstanding. */
	uint64_t writers;
	/* The last wait, and from when on the writers can afford another. */
	int64_t wait_us, paid_at_us;
};

struct sync_sample {
	int64_t began_us, ended_us;
	uint64_t entries, bytes;
};

/* Takes note of a sync, and returns how long to wait before the next one. */
int64_t pace_sync(struct sync_pacer *p, const struct sync_sample *sync);

#endif
