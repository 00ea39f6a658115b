#include "recipes/barrier_tally.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static const char *next_line(const char *line)
{
	const char *end = strchrnul(line, '\n');
	return *end != '\0' ? end + 1 : end;
}

int tally_size(const char *round)
{
	static const char ending[] = TALLY_SUFFIX "\n";
	int count = 0;
	for (const char *line = next_line(round ?: ""); *line != '\0';
		line = next_line(line), count++)
		if (memmem(line, (size_t)(next_line(line) - line), ending, strlen(ending)) == NULL)
			return 0;
	return count;
}

static void on_participant(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct tally *t = (struct tally *)rc_op_answered(arg, reply);
	if (t == NULL)
		return;
	if (reply->result != PANDO_OK && reply->result != PANDO_NO_NODE) {
		rc_op_finish(&t->op, reply->result);
	} else if (reply->result == PANDO_NO_NODE || reply->stat->version > 0) {
		t->next = next_line(t->next);
		tally_look(&t->op);
	}
}

static int watch_participant(struct tally *t)
{
	char *path;
	if (asprintf(&path, "%s/%.*s", t->path, (int)strcspn(t->next, "\n"), t->next) < 0)
		return PANDO_NO_MEMORY;
	int result =
		pando_get_async(t->op.client, path, t->op.watch, PANDO_FOREVER, on_participant, t);
	free(path);
	return result;
}

static void on_ready(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct tally *t = (struct tally *)rc_op_answered(arg, reply);
	if (t == NULL)
		return;
	if (reply->result != PANDO_OK) {
		rc_op_finish(&t->op, reply->result);
		return;
	}
	int unfinished = tally_size(t->round) - reply->stat->version;
	if (unfinished > 0 && *t->next != '\0')
		rc_op_sent(&t->op, watch_participant(t));
	else
		t->counted(&t->op, unfinished >= 0 ? unfinished : -1);
}

static void on_recorded(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct tally *t = (struct tally *)rc_op_answered(arg, reply);
	if (t == NULL)
		return;
	/* PANDO_BAD_VERSION means that an earlier attempt succeeded, and its reply was lost. */
	if (reply->result == PANDO_OK || reply->result == PANDO_BAD_VERSION)
		t->next = next_line(t->round);
	if (t->next != NULL || reply->result == PANDO_UNKNOWN)
		tally_look(&t->op);
	else if (reply->result == PANDO_NO_AUTH) /* leaving needs no right to write */
		t->counted(&t->op, -1);
	else
		rc_op_finish(&t->op, reply->result);
}

static int record(struct tally *t)
{
	struct pando_multi *m = pando_multi_new(t->op.client);
	pando_multi_set(m, t->node, t->id, strlen(t->id), 0);
	pando_multi_set(m, t->ready, t->round, strlen(t->round), PANDO_ANY_VERSION);
	int result = pando_multi_run_async(t->op.client, m, PANDO_FOREVER, on_recorded, t);
	pando_multi_free(m);
	return result;
}

void tally_look(struct rc_op *op)
{
	struct tally *t = (struct tally *)op;
	rc_forget(&op->calls);
	rc_op_sent(op, t->next == NULL ? record(t)
				       : pando_exists_async(op->client, t->ready, NULL,
						 PANDO_FOREVER, on_ready, t));
}
