/* The audit log in a running server: its tap on the feed, the lock around its queue, and the thread that
 * writes. No other thread ever waits for that one's I/O. Without audit.enable the pointer is NULL, and
 * every function here accepts that. */
#ifndef PANDO_AUDIT_THREAD_H
#define PANDO_AUDIT_THREAD_H

#include "daemon/audit/audit_stats.h"
#include "daemon/base/audit_event.h"
#include "daemon/disk/data/data.h"

struct audit_thread;

/* For --check: whether audit.keyFile is usable. 0 or PANDO_E... with text. */
int audit_thread_check(const struct run_conf *conf, struct rt_err *ret_err);

/* Before start_recover: taps the feed and starts the thread, which wakes core_mail when the core should look at it
 * again. *ret is untouched without audit.enable. 0 or PANDO_E... with text. */
int audit_thread_open(const struct run_conf *conf, struct data *data, struct run_mail *core_mail,
	struct audit_thread **ret, struct rt_err *ret_err);
/* Returns the recorder through which any thread can report events. */
struct audit_recorder audit_thread_recorder(struct audit_thread *audit);
/* Once the server knows its ensemble, before core_start. */
void audit_thread_identify(struct audit_thread *audit, bool standalone);

/* The core calls it at the end of each iteration. True if the pressure has changed, so that the shards need waking. */
bool audit_thread_end_turn(struct audit_thread *audit);
/* When the core must call audit_thread_end_turn even if nothing happens; INT64_MAX for never. */
int64_t audit_thread_due_ms(const struct audit_thread *audit);
/* What the shards are to do with writes that grow the tree; from any thread. */
enum audit_pressure audit_thread_pressure(const struct audit_thread *audit);
/* How many writes the shards may have on their way together, so that their lines fit the reserve. */
uint64_t audit_thread_writes_in_flight(const struct audit_thread *audit);
/* For the core, while stopping: whether to give up the last flush of the state file, which the audit log
 * is holding back. The next start then replays the log, and recovers the lines. */
bool audit_thread_blocks_stop(struct audit_thread *audit);

/* Fills in the figures; from any thread. */
void audit_thread_stats(struct audit_thread *audit, struct audit_stats *ret);

/* Writes the last lines and ends the thread, or abandons both if the output is stuck. Later events are
 * not written. */
void audit_thread_stop(struct audit_thread *audit);
/* After audit_thread_stop, and after every thread that records events. */
void audit_thread_free(struct audit_thread *audit);

#endif
