/* What a test of the log appended, to hold against what a recovery reads: all records in order.
 * Whatever happens, what a recovery visits must be a beginning of that list, byte for byte, and
 * at least as long as what was acknowledged. One history at a time; a failed check ends the
 * test. */
#ifndef PANDO_TESTS_LOG_HISTORY_H
#define PANDO_TESTS_LOG_HISTORY_H

#include "daemon/disk/store/log/store_log.h"
#include "tests/lib/c/sim_disk.h"

#define SEGMENT 20480u /* three batches and a mark */
#define PATH "log"
#define RECORDS_MAX 20000u
#define PAYLOAD_MAX (600u << 10)
#define LIVES_MAX 4096u

struct item {
	uint8_t kind;
	uint64_t term;
	uint64_t index;
	uint32_t len;
	uint64_t content; /* seed of the payload's bytes */
};

struct history {
	struct item v[RECORDS_MAX];
	size_t count;     /* appended */
	size_t acked;     /* of them, flushed */
	uint64_t content; /* for the next */
	struct disk_hard_state hs;
	uint32_t format; /* that the log is opened with; 0: the newest */
	uint64_t have; /* what the state file would have: the last index given to recycle */
	uint64_t have_term;
	/* What it has once a reset that is being written is there: a state file from elsewhere, which
	 * takes the old one's place then, or at the next start. 0: none. */
	uint64_t coming;
	uint64_t coming_term;
	size_t start[LIVES_MAX]; /* the first record of the segment of each life */
};

struct walk {
	const struct history *h;
	size_t seen;
	size_t told; /* ahead of that, where somebody asks for it */
	bool wrong;
};

#define OK(call) ck_assert_int_eq((call), 0)

extern struct history history;
extern uint8_t payload[PAYLOAD_MAX];       /* of the record that is being appended */
extern struct store_log_tail history_tail; /* of the last open */
extern struct rt_err history_err;

/* Nothing appended, an empty disk. */
void reset(struct sim_disk *d);

/* What add_hard_state writes. */
struct disk_hard_state hard_state_of(uint64_t term, uint32_t vote);
/* Append and remember: in the history before the call, since one that fails may have left it on
 * disk; but not when the disk is full and the log goes on. */
int add_at(struct store_log *log, uint32_t len, uint64_t term, uint64_t index);
int add(struct store_log *log, uint32_t len);
int add_hard_state(struct store_log *log, uint64_t term, uint32_t vote);
/* The state file is replaced by one that reaches up to there. */
int add_reset(struct store_log *log, uint64_t term, uint64_t index);
int flush(struct store_log *log);
int add_flush(struct store_log *log, uint32_t len);
/* Index and term of the last entry, or of what the log was reset to; 0 for none. */
uint64_t last_entry(uint64_t *ret_term);
/* Three segments with everything in them: batches, marks, a spare, hard states, entries taken
 * back. */
int small_history(struct sim_disk *d, struct store_log *log);

/* More segments, which change their lives: by recycling into spares and until there are too many,
 * held up by what is retained and pinned; entries taken back across segments that are recycled
 * then. */
int recycling_history(struct sim_disk *d, struct store_log *log);
/* A member that others have overtaken: an older term takes entries back, and a state file from
 * elsewhere replaces all, once what the log had reaches further than that, and once it does not. */
int overtaken_history(struct sim_disk *d, struct store_log *log);
/* The state file has all up to this index; recycles until there is no more to do. */
int recycle(struct store_log *log, uint64_t upto, uint64_t retain, uint64_t pin);

/* Whether the record is that item, byte for byte. */
bool item_is(const struct item *it, const struct store_log_record *r);

/* A store_log_visit_fn that compares with the history; arg is a struct walk. */
int visit(void *arg, const struct store_log_record *r);
struct store_log_options options_of(struct walk *w);
/* Where the oldest segment on the disk begins. */
struct walk walk_of(const struct sim_disk *d);
/* Opens and compares; of the history it changes only what the state file has, when that is coming.
 * At least `least` records must be there. */
int open_check(struct sim_disk *d, struct store_log **ret_log, size_t *ret_seen, size_t least);
/* The log, the history cut to what is there. */
struct store_log *must_open(struct sim_disk *d);
/* Opening fails with this code and this in its text. */
void must_refuse(struct sim_disk *d, int code, const char *word);

#endif
