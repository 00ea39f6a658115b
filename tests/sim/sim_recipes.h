/* The recipes of libpando-recipes other than the plain lock (sim_holder.c), as they ship. In one run of three, the
 * first holders use up to three of them beside their lock:
 *
 *     sim_grants.c   semaphores, read and write locks, and several locks as one
 *     sim_queue.c    a queue
 *     sim_barrier.c  single and double barriers
 *     sim_counter.c  counters and swaps
 *     sim_group.c    members, services and a cache of them
 *     sim_settings.c settings, their changes and rollbacks
 *
 * Each file lists its invariants. They hold what a program is told against the model, which is never behind any client.
 * Once all is well, every program must also be served by each of its recipes. */
#ifndef PANDO_SIM_RECIPES_H
#define PANDO_SIM_RECIPES_H

#include "libclient/include/pando/pando.h"
#include "tests/sim/sim.h"

#define RECIPE_CLIENTS 8u /* those with lower ids take part */

/* ---- for the rest of the simulator ---- */

/* Whether this client uses recipes if it is a holder. */
bool recipes_are_used_by(const struct sim_client *c);
/* After loop_enter. recipes_close also closes the handle. */
void recipes_begin(struct sim_client *c, struct pando *handle);
void recipes_act(struct sim_client *c);
void recipes_close(struct sim_client *c, struct pando *handle);
/* The name of a recipe that has not served the client since all is well; NULL for none. */
const char *recipes_unserved(const struct sim_client *c);

void recipes_check_init(struct sim *sim);
void recipes_check_done(struct sim *sim);
/* The model has applied one more entry. */
void recipes_check_entry(struct sim *sim);

/* ---- for the recipes' own files ---- */

/* One incarnation of a client with one recipe: the first member of that recipe's struct, which begins as zeros. */
struct program {
	const struct recipe *recipe;
	struct sim *sim;
	struct sim_client *client;
	struct pando *handle;
	int64_t served_us; /* when it was last served; 0 for never */
	bool closing;      /* callbacks only clean up */
	struct program *next;
};

struct recipe {
	const char *name;
	size_t bytes; /* of its struct */
	void (*act)(struct program *p);
	/* Frees its objects. Callbacks may follow until the handle is closed. */
	void (*close)(struct program *p);
};

extern const struct recipe semaphore_recipe, rwlock_recipe, locks_recipe, queue_recipe,
	barrier_recipe, double_barrier_recipe, counter_recipe, group_recipe, settings_recipe;

/* What outlives the programs. */
struct recipes_check {
	size_t checked; /* changes of the model's tree */
	int64_t serial; /* for values that must be unique */
	struct last_grant {
		int64_t fence, exclusive_fence;
		char node[MTREE_PATH_BYTES];
	} semaphore, rwlock;
	struct queued_item *items; /* by number */
	size_t item_count;
	int32_t open_items; /* that were put, and are not done */
};

/* For each change of the model's tree, and after the last one of an entry. */
void queue_check_change(struct sim *sim, const struct mtree_change *change);
void queue_check_entry(struct sim *sim);

/* A number below `below` that is the same for the whole run. */
uint32_t recipes_constant(const struct sim *sim, const char *what, uint32_t below);

uint32_t program_draw(const struct program *p, uint32_t below);
/* A timeout for a call: often none, and always none once all is well. */
int program_draw_timeout_ms(const struct program *p);
/* Client i's program with the same recipe; NULL if it has none, or if that is p itself. */
struct program *program_peer(const struct program *p, uint32_t i);
/* Whether `other`, which may be p, still has that session for certain by its own clock. */
bool program_is_sure(const struct program *p, const struct program *other, int64_t session_id);
/* At the start of a callback. Fails the run at an error that no fault explains. False if the program is closing. */
bool program_gets_result(const struct program *p, const char *call, int result);
__attribute__((format(printf, 2, 3))) _Noreturn void program_fail(
	const struct program *p, const char *fmt, ...);

/* The model's node as of that zxid, or NULL. */
const struct mtree_state *program_node(const struct program *p, const char *path, int64_t zxid);
/* The first zxid after `after` that created, set or deleted it; INT64_MAX for none. */
int64_t program_next_change(const struct program *p, const char *path, int64_t after);

static inline bool program_all_is_well(const struct program *p)
{
	return p->sim->check.healed_us != 0;
}
static inline void program_serve(struct program *p) { p->served_us = p->sim->now_us; }
/* Once the faults have ended, a program that has been served stops, so that the others get their turn. */
static inline bool program_rests(const struct program *p)
{
	return program_all_is_well(p) && p->served_us > p->sim->check.healed_us;
}
/* No later read of this client is older. */
static inline int64_t program_seen_zxid(const struct program *p)
{
	return p->client->conn != NULL ? p->client->conn->tap.zxid : 0;
}

#endif
