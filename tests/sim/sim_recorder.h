/* The history of a simulated server: sim_recorder.c drives it, and sim_past.c checks its answers. */
#ifndef PANDO_SIM_RECORDER_H
#define PANDO_SIM_RECORDER_H

#include "daemon/history/history.h"
#include "tests/sim/sim_scenarios.h"

struct data;

/* The events that excuse a history for missing something. */
struct past_excuses {
	int64_t lost_zxid;    /* earlier states may be refused */
	int64_t blurred_zxid; /* paths may be unknown in the states up to this one */
	bool is_bounded;      /* the file is small or short-lived, so it is thinned and pruned */
};

/* ---- sim_recorder.c ----
 *
 * In a run without histories these do nothing, and draw no random numbers. */

static inline bool recorder_is_on(const struct sim *sim)
{
	const struct sim_scenario *script = sim->part->scenario;
	return script != NULL ? script->workload == SCENARIO_HISTORY : sim->seed % 5 == 3;
}

/* These are called when the server's disk is created and freed. */
void recorder_new(struct sim_server *s);
void recorder_free(struct sim_server *s);
/* Called before start_recover, once the process has an ensemble, in its last iteration, and at its end. */
void recorder_open(struct sim_server *s, struct data *data);
void recorder_start(struct sim_server *s);
void recorder_end(struct sim_server *s, bool is_orderly);
void recorder_close(struct sim_server *s);

/* These tell the recorder what was done to the disk. */
void recorder_loses_writes(struct sim_server *s);
/* The server has an empty disk, and so owes no history of what it had applied. */
void recorder_loses_disk(struct sim_server *s);
void recorder_sees_damage(struct sim_server *s, const char *file);

/* ---- sim_past.c ---- */

/* Asks one question of a history that has all that its server has applied, and fails the run at a wrong answer. */
void past_check(struct sim_server *s, struct history *h, const struct past_excuses *excuses,
	struct rt_rand *rand);

#endif
