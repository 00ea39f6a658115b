/* The planner: turns facts into the steps of a procedure, or into a refusal. It is pure, and plans for hosts and
 * pods alike. docs/internals/procedures.md says how a script calls it.
 *
 * P1. No step lets a second tree be served.
 * P2. No step gives up a serving tree or a quorum unless the administrator has agreed. Unknown counts as serving.
 * P3. A run may end after any step; the same command then finishes the job.
 * P4. A refusal says how to get out of it. */
#ifndef PANDO_PLAN_H
#define PANDO_PLAN_H

#include "tools/pando/lib/plan/facts.h"

/* The comments give the host that a step needs, if any, and its argument. */
enum step_kind {
	STEP_PRINT, /* TEXT */
	STEP_ASK, /* OPTION QUESTION: end the run unless the answer is yes, which counts as --yes */
	STEP_LOOK, /* gather new facts, add `begun`, and plan again; the later steps are a forecast */
	STEP_WAIT, /* SECONDS TEXT: pause, and plan with new facts; fail once it has recurred for so long */
	STEP_FAIL, /* TEXT */

	STEP_CHECK, /* HOST: fail if its later steps can be seen to fail; changes nothing */
	STEP_TRY,   /* HOST: verify the backup there; changes nothing */
	/* [HOST] PHASE ZXID LOST...: durably, with the source and the ways back, of which `stop` leaves none.
	 * HOST is the fact `first`. */
	STEP_RECORD,
	STEP_STOP, /* HOST: also across a boot; yields tree, term, index and aside, for the next plan only */
	STEP_BACK,       /* HOST PATH: a way back, for the next record */
	STEP_DISCARD,    /* POD: delete its volume */
	STEP_QUARANTINE, /* HOST: stop it, and pandod --set-aside */
	STEP_RESTORE,    /* HOST ZXID: pandod --restore, with --after-zxid unless that is 0 */
	STEP_PROMOTE,    /* HOST: pandod --new-ensemble */
	STEP_START,      /* HOST [alone]: alone, a restored tree does not wait for a majority */
	STEP_INITIALIZE, /* HOST: allow it to bootstrap */

	/* HOST [OPTION]: run its script, which yields the fact `install`. --safe and --unsafe say whether it may
	 * restart a running server; without them it plans that itself. --restart starts a stopped one. */
	STEP_INSTALL,
	STEP_RETIRE, /* HOST: stop it for good; yields `retired` */
	STEP_RECONFIG, /* HOST ID VERSION [VALUE]: through HOST; yields `sent`, or `refused` and `error` */
	STEP_APPLIED, /* ID: durably make its wanted line the applied one */
};

struct plan_step {
	enum step_kind kind;
	const struct plan_host *host; /* in the facts, or NULL */
	size_t argument_at;
};

struct plan {
	const struct plan_facts *facts;
	struct plan_step *steps;
	size_t count, cap;
	struct rt_buf text;
	bool is_refused; /* the only step is then a STEP_FAIL */
	bool is_closed;  /* it takes no more steps */
	bool settles;    /* its wait ends by itself, so a dry run waits too */
};

/* Plans for facts->goal. The facts must outlive the plan. If a run gets past the last step, the goal is reached. */
void plan_init(struct plan *plan, const struct plan_facts *facts);
void plan_done(struct plan *plan);

/* The step's argument, which may be empty. It belongs to the plan. */
const char *plan_argument(const struct plan *plan, const struct plan_step *step);

/* Appends a line "KIND HOST ARGUMENT" for each step, with a dash for no host. For a dry run, only `check` and
 * `install` remain, which the script must make dry itself; the others become a `say` that describes them. */
void plan_print(const struct plan *plan, struct rt_buf *out);

#endif
