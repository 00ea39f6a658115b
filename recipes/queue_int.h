/* What the files of the queue share. queue.c has the design. */
#ifndef PANDO_QUEUE_INT_H
#define PANDO_QUEUE_INT_H

#include "recipes/rc_int.h"

struct pando_queue {
	struct rc_refs refs;
	struct pando *client;
	char *path;
	char *entries;
	char *taken;
	char *takers;
	char *later;
	char *id;
	bool is_unseen;  /* Q8: the look is on its way, and nothing has been created since */
	bool no_line;    /* this client may not join the line (Q4) */
	bool lacks_dirs; /* Q7 */
	_Atomic int dirs_result; /* the first refusal of the latest attempt to create them */
	bool freed;
	struct taking *taking;
};

/* Q8. Looks at the path, and then creates the directories or sets dirs_result. Returns whether the look was accepted,
 * as an enum pando_result. */
int queue_prepare_dirs(struct pando_queue *q);
/* Q8. Creates them now if that look is on its way, unless an earlier one has found another kind of queue. */
void queue_create_dirs_unseen(struct pando_queue *q);
/* Lets a taking go on that has waited for that look. It may call the program back. */
void queue_resume_taking(struct pando_queue *q);
/* Creates the path with its directories in one step, which fails harmlessly if it exists. So a new queue is there for
 * the client's next request, although the look of Q8 has not been answered. */
void queue_create_if_new(struct pando_queue *q);

#endif
