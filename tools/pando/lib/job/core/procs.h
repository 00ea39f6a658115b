/* Tables of processes. */
#ifndef PANDO_PROCS_H
#define PANDO_PROCS_H

#include <stdint.h>
#include <sys/types.h>

#include "schema/runtime/rt_array.h"

struct proc {
	pid_t pid;
	pid_t parent, group, session; /* 0 if unknown */
	/* As in ps(1): T is stopped, also by a tracer, and Z a zombie. ? if /proc hides it. */
	char state;
	char name[16];
	/* The page faults of the children that it has reaped, so it grows with each of them. */
	uint64_t reaped;
	/* Whether it is the watchdog of a pando that runs within the job, and of which kind of job. */
	enum { PROC_ORDINARY, PROC_SERVICES_WATCHDOG, PROC_TASKS_WATCHDOG } nested;

	/* Set by job_sort. An orphan is work by D6, or undecided while its parent's end is unknown. */
	bool is_member;
	enum proc_tie { PROC_CHILD, PROC_ORPHAN, PROC_UNDECIDED, PROC_WORK } tie;
	/* Set by job_ended. */
	enum proc_end { PROC_UNREAPED, PROC_EXITED, PROC_KILLED, PROC_UNTRACED } end;
};

/* Start with all zeros. */
struct procs {
	struct proc *items;
	size_t count;
};

/* The copy, which is valid until the next call. */
static inline struct proc *procs_add(struct procs *list, struct proc proc)
{
	list->items = rt_array_grow(list->items, list->count, sizeof *list->items);
	list->items[list->count] = proc;
	return &list->items[list->count++];
}

/* NULL if it is not there. */
static inline struct proc *procs_find(const struct procs *list, pid_t pid)
{
	for (size_t i = 0; i < list->count; i++)
		if (list->items[i].pid == pid)
			return &list->items[i];
	return NULL;
}

/* Leaves the list empty. */
static inline void procs_done(struct procs *list)
{
	rt_free(list->items);
	*list = (struct procs){ 0 };
}

#endif
