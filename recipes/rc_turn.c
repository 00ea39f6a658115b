/* Ops that read, and write what comes of it if nobody else has written meanwhile.
 *
 * A client's ops on one path take turns, in order, or each would undo the reads of all the others. One that is beaten
 * by another client pauses. */
#include <search.h>
#include <string.h>

#include "recipes/rc_int.h"

#define PAUSE_FIRST_MS 2

static int by_path(const void *a, const void *b)
{
	return strcmp(((const struct rc_op *)a)->turn.path, ((const struct rc_op *)b)->turn.path);
}

static void go_on(struct pando *c, void *arg)
{
	struct rc_op *op = arg;
	rc_op_resume(op);
	op->look(op);
}

/* False without memory. */
static bool join(struct rc_op *op, const char *path)
{
	struct rc_turn *turn = &op->turn;
	turn->path = path;
	op->retry =
		(struct rc_backoff){ pando_timer_new(op->client, go_on, op), PAUSE_FIRST_MS / 2 };
	struct rc_op **first =
		op->retry.timer != NULL ? tsearch(op, pando_guard_slot(op->client), by_path) : NULL;
	if (first == NULL)
		return false;
	turn->has_come = *first == op;
	turn->after = *first;
	turn->before = turn->has_come ? op : turn->after->turn.before;
	turn->before->turn.after = turn->after->turn.before = op;
	return true;
}

bool rc_op_take_turn(struct rc_op *op, const char *path)
{
	if (op->turn.after == NULL && !join(op, path)) {
		rc_op_finish(op, PANDO_NO_MEMORY);
		return false;
	}
	if (!op->turn.has_come)
		rc_op_pause(op);
	return op->turn.has_come;
}

/* A client that wakes up reads while a busy winner's next write is under way, and loses again. Only an attempt right
 * after a conflict starts level with the winner, so every second one does. */
void rc_op_lose_race(struct rc_op *op, int64_t pause_max_ms)
{
	op->turn.has_paused = !op->turn.has_paused;
	if (op->turn.has_paused) {
		rc_op_pause(op);
		rc_backoff_start(&op->retry, pause_max_ms);
	} else {
		op->look(op);
	}
}

/* A timer starts the next one, since a long row of immediate failures would overflow the stack. */
void rc_op_end_turn(struct rc_op *op)
{
	struct rc_op *next = op->turn.after;
	if (next == NULL)
		return;
	op->turn.before->turn.after = next;
	next->turn.before = op->turn.before;
	if (next == op) {
		tdelete(op, pando_guard_slot(op->client), by_path);
	} else if (op->turn.has_come) {
		*(struct rc_op **)tfind(op, pando_guard_slot(op->client), by_path) = next;
		next->turn.has_come = true;
		pando_timer_start(next->retry.timer, 0);
	}
}
