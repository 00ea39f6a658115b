#include "recipes/rc_sweep.h"

#include <stdlib.h>
#include <string.h>

#include "recipes/rc_int.h"

struct sweep {
	struct rc_op op;
	struct rc_sweep what;
	char texts[];
};

static void note_result(struct rc_sweeps *sweeps, int result)
{
	if (sweeps == NULL)
		return;
	if (result != PANDO_OK || sweeps->pending == 0)
		sweeps->result = result;
	sweeps->changed(sweeps->owner);
}

static void count_end(struct rc_sweeps *sweeps, int result)
{
	if (sweeps == NULL)
		return;
	sweeps->pending--;
	note_result(sweeps, result == PANDO_SESSION_EXPIRED ? PANDO_OK : result);
	rc_unref(sweeps->owner);
}

static void on_done(struct pando *c, int result, void *arg) { count_end(arg, result); }

static void end_attempt(struct sweep *s, int result)
{
	if (result == PANDO_OK || result == PANDO_NO_NODE) {
		rc_op_finish(&s->op, PANDO_OK);
	} else if (result == PANDO_UNKNOWN) {
		s->op.look(&s->op);
	} else if (rc_may_pass(result)) {
		note_result(s->what.sweeps, result);
		rc_op_retry(&s->op);
	} else {
		rc_op_finish(&s->op, result);
	}
}

static void sent(struct sweep *s, int result)
{
	if (rc_asked(&s->op.calls, result) != PANDO_OK)
		end_attempt(s, result);
}

static int delete_nodes(
	struct pando *c, const struct rc_sweep *what, pando_done_fn *done, void *arg)
{
	if (what->proof == NULL)
		return pando_delete_async(
			c, what->path, PANDO_ANY_VERSION, PANDO_FOREVER, done, arg);
	struct pando_multi *m = pando_multi_new(c);
	if (m != NULL) {
		pando_multi_delete(m, what->proof, PANDO_ANY_VERSION);
		pando_multi_delete(m, what->path, PANDO_ANY_VERSION);
	}
	int result = pando_multi_run_async(c, m, PANDO_FOREVER, done, arg);
	pando_multi_free(m);
	return result;
}

static void go_on_without_proof(const struct sweep *s)
{
	if (s->what.proof != NULL && s->what.zxid != 0)
		rc_sweep(s->op.client, (struct rc_sweep){ .path = s->what.path,
					       .zxid = s->what.zxid,
					       .uncertain = true,
					       .sweeps = s->what.sweeps });
}

static void on_deleted(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct sweep *s = (struct sweep *)rc_op_answered(arg, reply);
	if (s == NULL)
		return;
	if (reply->parts_count > 1 && reply->parts[1].result == PANDO_NO_NODE)
		rc_sweep(c, (struct rc_sweep){ .path = s->what.proof, .sweeps = s->what.sweeps });
	else if (reply->result == PANDO_NO_NODE)
		go_on_without_proof(s);
	end_attempt(s, reply->result);
}

static void on_owner_read(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct sweep *s = (struct sweep *)rc_op_answered(arg, reply);
	if (s == NULL)
		return;
	if (reply->result == PANDO_NO_NODE)
		go_on_without_proof(s);
	if (reply->result == PANDO_OK && reply->stat->ephemeral_owner == pando_session_id(c) &&
		(s->what.zxid == 0 || reply->stat->czxid <= s->what.zxid))
		sent(s, delete_nodes(c, &s->what, on_deleted, s));
	else
		end_attempt(s, reply->result);
}

static void on_listed(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct sweep *s = (struct sweep *)rc_op_answered(arg, reply);
	if (s == NULL)
		return;
	int result = reply->result;
	for (size_t i = 0; i < reply->names_count; i++) {
		char *path = rc_join(s->what.path, reply->names[i]);
		if (path != NULL)
			rc_sweep(c, (struct rc_sweep){ .path = path, .sweeps = s->what.sweeps });
		else
			result = PANDO_NO_MEMORY;
		free(path);
	}
	if (result == PANDO_OK && reply->path != NULL)
		sent(s, rc_list_now(c, s->what.path, s->what.part, reply->path, on_listed, s));
	else
		end_attempt(s, result);
}

static int read_owner(struct sweep *s)
{
	const char *path = s->what.proof != NULL ? s->what.proof : s->what.path;
	int result = rc_catch_up(s->op.client, path);
	if (result != PANDO_OK)
		return result;
	return pando_exists_async(s->op.client, path, NULL, PANDO_FOREVER, on_owner_read, s);
}

static void attempt(struct rc_op *op)
{
	struct sweep *s = (struct sweep *)op;
	bool uncertain = s->what.uncertain;
	/* By the next attempt the node may be gone, and another session may have reused its name. */
	s->what.uncertain = true;
	if (s->what.part != NULL)
		sent(s, rc_list_now(op->client, s->what.path, s->what.part, NULL, on_listed, s));
	else
		sent(s, uncertain ? read_owner(s)
				  : delete_nodes(op->client, &s->what, on_deleted, s));
}

static int start(struct pando *c, struct rc_sweep what)
{
	enum { TEXTS = 3 };
	const char **texts[TEXTS] = { &what.path, &what.part, &what.proof };
	size_t sizes[TEXTS], bytes = 0;
	for (size_t i = 0; i < TEXTS; i++) {
		sizes[i] = *texts[i] != NULL ? strlen(*texts[i]) + 1 : 0;
		bytes += sizes[i];
	}
	struct sweep *s = calloc(1, sizeof *s + bytes);
	if (s == NULL)
		return PANDO_NO_MEMORY;
	char *to = s->texts;
	for (size_t i = 0; i < TEXTS; to += sizes[i++])
		if (*texts[i] != NULL)
			*texts[i] = memcpy(to, *texts[i], sizes[i]);
	s->what = what;
	s->op = (struct rc_op){ .client = c,
		.look = attempt,
		.of_session = true,
		.internal = true,
		.done = on_done,
		.arg = what.sweeps };
	return rc_op_start(&s->op, PANDO_FOREVER);
}

void rc_sweep(struct pando *c, struct rc_sweep what)
{
	while (what.sweeps != NULL && what.sweeps->parent != NULL)
		what.sweeps = what.sweeps->parent;
	if (what.sweeps != NULL) {
		rc_ref(what.sweeps->owner);
		what.sweeps->pending++;
	}
	int result = start(c, what);
	if (result == PANDO_OK)
		return;
	/* Without memory there is one attempt, and the session's end has to do the rest. */
	if (what.part == NULL && !what.uncertain)
		delete_nodes(c, &what, NULL, NULL);
	count_end(what.sweeps, result);
}
