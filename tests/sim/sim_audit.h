/* The audit log, in one run of three. The queue and the lines are real; this plays the thread and the file.
 *
 * A1  the lines name the model's creations, deletions and sets, each once and in order, with its zxid and session.
 *     That holds across a crash, which loses any number of lines that were not synced
 * A2  a gap says where it begins, and only a snapshot, corruption or a small queue explains one
 * A3  a read that is refused for its ACL, and every reconfig, has been reported before its client hears the answer */
#ifndef PANDO_SIM_AUDIT_H
#define PANDO_SIM_AUDIT_H

#include "tests/sim/sim.h"

/* Called for a new disk, which has no audit log. */
void audit_new(struct sim_server *s);
void audit_free(struct sim_server *s);

/* Called before a process's recovery, once it has an ensemble, and at its end, respectively. */
void audit_open(struct sim_server *s, struct data *data, bool may_be_corrupt);
void audit_start(struct sim_server *s);
void audit_close(struct sim_server *s);

/* A3. An event without a path has an empty one here. */
void audit_check_event(struct sim *sim, int64_t session_id, enum audit_kind kind, int32_t op,
	struct rt_slice path);

#endif
