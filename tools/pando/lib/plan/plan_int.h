/* What the planner's procedures share. */
#ifndef PANDO_PLAN_INT_H
#define PANDO_PLAN_INT_H

#include "tools/pando/lib/plan/plan.h"

/* How long to wait for an election, and for a member to load or receive a large tree. */
enum { ELECTION_S = 30, CATCH_UP_S = 600 };

#define FOR_HOSTS(h, f)                                                                            \
	for (const struct plan_host *(h) = (f)->hosts; (h) < (f)->hosts + (f)->host_count; (h)++)

/* ---- plan.c. These do nothing to a closed plan, so the first refusal counts and needs no early return. ---- */

/* Adds a step without an argument. Once the run has begun, STEP_LOOK closes the plan: no forecast is needed. */
void plan_add(struct plan *p, enum step_kind kind, const struct plan_host *host);
/* Adds one with an argument. STEP_WAIT and STEP_FAIL close the plan. */
__attribute__((format(printf, 4, 5))) void plan_addf(
	struct plan *p, enum step_kind kind, const struct plan_host *host, const char *format, ...);
/* Continues the last step's argument. */
__attribute__((format(printf, 2, 3))) void plan_append(struct plan *p, const char *format, ...);
/* Drops all steps, and closes the plan. */
__attribute__((format(printf, 2, 3))) void plan_refuse(struct plan *p, const char *format, ...);
/* For the second look: waits unless the host serves. */
void plan_await(struct plan *p, const struct plan_host *host, int seconds);

/* ---- survey.c ---- */

/* One ensemble, pieced together from what its members say. */
struct survey {
	const struct plan_host *witness; /* the member that knows most, or NULL if none serves */
	struct id_set voters, serving;
	bool knows_voters; /* or else they are those of the applied lines */
};

/* The ensemble of this serving host; for NULL, the serving one to which most of the hosts belong. */
struct survey survey_of(const struct plan_facts *f, const struct plan_host *member);
/* Whether the host serves in it, by its own word or, if it gives none, by another member's. */
bool survey_serves(const struct survey *s, const struct plan_host *host);
/* Whether a majority of the voters serves. */
bool survey_has_quorum(const struct survey *s);
/* Whether enough voters serve for this member to be restarted. */
bool survey_can_spare(const struct survey *s, int id);
/* A link that the ensemble would need. */
struct missing_link {
	int from, to;
	bool is_connecting; /* some such link is, so the answer may soon change */
};
/* Whether the voters that serve, without that id, are a majority of which none reaches a majority. A link that neither
 * end reports is up. */
bool survey_lacks_link(const struct plan_facts *f, const struct survey *s, int without_id,
	struct missing_link *ret);
/* A member that serves and can be reached, if possible not the one with this id. NULL if there is none. */
const struct plan_host *survey_contact(
	const struct plan_facts *f, const struct survey *s, int avoided_id);

/* The id that the host runs with, or else that of its line; -1 without either. */
int host_id(const struct plan_host *host);
/* Whether that is the id of neither of its lines. */
bool host_has_other_id(const struct plan_host *host);
/* Whether its server has answered at all. */
bool host_answers(const struct plan_host *host);
/* Whether the two are known to have different trees. */
bool host_trees_differ(const struct plan_host *a, const struct plan_host *b);
/* Why it does not serve, for messages. */
const char *host_trouble(const struct plan_host *host);
/* Whether its wanted line is not the applied one. */
bool host_is_edited(const struct plan_host *host);
/* Whether both are known, and equal. */
bool plan_same_text(const char *a, const char *b);

/* ---- The procedures ---- */

/* GOAL_RESTORE and GOAL_SURVIVORS. */
void plan_restore(struct plan *p);
/* GOAL_REJOIN. */
void plan_rejoin(struct plan *p);
/* GOAL_BOOTSTRAP. */
void plan_bootstrap(struct plan *p);
/* GOAL_RESTART. */
void plan_restart(struct plan *p);
/* GOAL_INSTALL. */
void plan_install(struct plan *p);
/* GOAL_LINES. */
void plan_lines(struct plan *p);

#endif
