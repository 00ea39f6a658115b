/* What the files of scenarios share. A wait that lasts for PATIENCE_US fails the run. */
#ifndef PANDO_SIM_SCRIPT_H
#define PANDO_SIM_SCRIPT_H

#include "tests/sim/sim.h"

#define PATIENCE_US (60 * SECOND)

#define AWAIT(sim, condition)                                                                      \
	for (int64_t end_us = (sim)->now_us + PATIENCE_US; !(condition);)                          \
	pass_before(sim, end_us, #condition)

/* ---- sim_scenarios.c ---- */

/* Runs the world for so long; or for a moment, unless end_us has come. */
void pass(struct sim *sim, int64_t us);
void pass_before(struct sim *sim, int64_t end_us, const char *awaited);
/* Both return the leader. */
struct sim_server *await_leader(struct sim *sim);
struct sim_server *start_founders(struct sim *sim);
/* Makes the leader compact its log, and leaves so many large nodes. */
void fill_log(struct sim *sim, uint32_t nodes);
/* Returns a client that has just got the lock at a follower, without a grace period, and can reach no other server. */
struct sim_client *hold_at_follower(struct sim *sim);
void await_expiry(struct sim_client *c);

/* ---- sim_takeovers.c ---- */

void resynced_holder(struct sim *sim);
void deaf_former_member(struct sim *sim);
void lost_answers(struct sim *sim);
void late_restart(struct sim *sim);
void rebooted_host(struct sim *sim);
void orderly_restart(struct sim *sim);

#endif
