/* What the exhaustive searches of the planner share. A set of hosts is a bit mask, and host i is named "hI". */
#ifndef PANDO_TESTS_PLAN_SEARCH_H
#define PANDO_TESTS_PLAN_SEARCH_H

#include "tests/unit/unit.h"
#include "tools/pando/lib/plan/plan.h"

enum { HOSTS_MAX = 6, FOREIGN_ID = 99, ADVICE_MAX = 30 };

#define BIT(i) ((uint8_t)(1u << (i)))
#define FOR_EACH(i, mask)                                                                          \
	for (int(i) = 0; (i) < HOSTS_MAX; (i)++)                                                   \
		if (((mask) & BIT(i)) != 0)

/* How a host begins. */
enum host_kind {
	KIND_SERVING, /* if there is a quorum */
	KIND_STOPPED,
	KIND_EMPTY,
	KIND_DEAD,
	KIND_CUT_OFF, /* it runs, but only the other members reach it */
	KIND_SILENT,  /* it runs, but does not answer the script */
	KIND_FOREIGN, /* somebody else's, and serving */
	KINDS
};

struct machines {
	uint8_t reachable, running, silent, foreign;
};

/* The states that have been found, in the order of a breadth-first search. A state is bytes without padding. */
struct states {
	size_t size, count, slot_count;
	uint8_t *bytes;
	uint32_t *slots;
};

/* Adds a copy, unless it is known. */
void states_add(struct states *s, const void *state);
void states_done(struct states *s);

/* Makes host i of that kind. */
void machines_set(struct machines *m, int i, enum host_kind kind);
/* Adds host i to the facts. Returns whether its own member answers, so that the caller has to add what it says. */
bool machines_describe(const struct machines *m, int i, struct plan_facts *f);

/* The line of server `id` on host i. `variant` is 1 for an observer, and 2 for another peer port. */
struct plan_line line_of(int id, int i, int variant);
/* The hosts that a text names. */
uint8_t hosts_in(const char *text);
/* Whether `part` has more than half of `whole`. */
bool is_majority(unsigned part, unsigned whole);
/* Fails the test, with the plan. */
_Noreturn void fail_with_plan(const struct plan *p, const char *what);

#endif
