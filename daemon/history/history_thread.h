/* The history's thread, and its connections to the core and the shards. A server that keeps no history has
 * NULL instead, which every function but history_thread_ask accepts. */
#ifndef PANDO_HISTORY_THREAD_H
#define PANDO_HISTORY_THREAD_H

#include "daemon/base/history_query.h"
#include "daemon/disk/data/data.h"
#include "daemon/history/history_stats.h"
#include "daemon/os/os_mail.h"

struct history_thread;

/* Takes an answered query to its shard. */
typedef void history_answer_fn(void *arg, struct history_query *q);

/* Before start_recover: reads the file and taps the feed. NULL if the history is off or cannot be used, which is
 * logged. */
struct history_thread *history_thread_open(
	const struct run_conf *conf, struct data *data, history_answer_fn *answer, void *arg);
/* Once the data directory has its ensemble, and the shards exist. */
void history_thread_start(struct history_thread *t);
/* Whether the writes of recorded commands should wait. A history that is stuck is not behind. From any thread. */
bool history_thread_is_behind(const struct history_thread *t);
/* After the core has ended: records the rest, closes the file and ends the thread. */
void history_thread_stop(struct history_thread *t);
void history_thread_free(struct history_thread *t);

/* For the core, at the end of an iteration: frees the old values that have been recorded. */
void history_thread_end_turn(struct history_thread *t);

/* From any thread. The query is the recorder's until it is answered. */
void history_thread_ask(struct history_thread *t, struct history_query *q);

/* From any thread. */
struct history_stats history_thread_stats(struct history_thread *t);

#endif
