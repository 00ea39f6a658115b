/* Closing the records of a history to those who may not read their layers: for layers that were closed after a change,
 * and for records of libraries that made them all open. A record never gains a reader. */
#include <pando/settings.h>
#include <stdlib.h>

#include "common/policy/acl_list.h"
#include "common/settings/settings_acl.h"
#include "common/settings/settings_record.h"
#include "recipes/rc_int.h"

/* The work on one record, which has one request in flight unless it is IDLE. */
struct task {
	enum { IDLE, LIST, READ, READ_LAYER_ACL, READ_OWN_ACL, WRITE } phase;
	int64_t change;
	struct layer *layers, *layer; /* of the record; the one whose ACL is read next */
	struct common_acl acl;
	int32_t aversion;
};

struct protect {
	struct rc_op op;
	char *root;
	int64_t *changes;
	size_t count, next;
	/* Replies come in order, and each leads to its task's next request, so the tasks take turns. */
	struct task tasks[RC_WINDOW];
	size_t turn;
	bool was_refused; /* some record could not be closed */
	int64_t closed;
	pando_settings_number_fn *done;
	void *arg;
};

static void restart_task(struct task *t)
{
	layers_free(t->layers);
	t->layers = t->layer = NULL;
	common_acl_done(&t->acl);
	t->phase = READ;
}

static void take_next_record(struct protect *p, struct task *t)
{
	restart_task(t);
	if (p->next < p->count)
		t->change = p->changes[p->next++];
	else
		t->phase = IDLE;
}

static void protect_clean(struct rc_op *op)
{
	struct protect *p = (struct protect *)op;
	for (size_t i = 0; i < RC_WINDOW; i++)
		restart_task(&p->tasks[i]);
	free(p->changes);
	free(p->root);
}

/* The functions that take an answer return false without memory. */
static bool own_acl_read(struct protect *p, struct task *t, const struct pando_reply *reply)
{
	if (t->acl.entries == NULL || acl_readers_within(reply->acl, t->acl.entries)) {
		take_next_record(p, t);
		return true;
	}
	if (acl_is_masked(t->acl.entries) || acl_is_masked(reply->acl)) {
		p->was_refused = true;
		take_next_record(p, t);
		return true;
	}
	t->aversion = reply->stat->aversion;
	t->phase = WRITE;
	return common_acl_add(&t->acl, reply->acl);
}

static bool take_answer(struct protect *p, struct task *t, const struct pando_reply *reply)
{
	bool good = true, exists = reply->result == PANDO_OK;
	if (t->phase == LIST) {
		p->changes = record_numbers(reply->names, reply->names_count, INT64_MAX, &p->count);
		for (size_t i = 0; p->changes != NULL && i < RC_WINDOW; i++)
			take_next_record(p, &p->tasks[i]);
		return p->changes != NULL;
	}
	if (reply->result == PANDO_BAD_VERSION) {
		restart_task(t);
		return true;
	}
	if (reply->result == PANDO_NO_AUTH || t->phase == WRITE ||
		(!exists && t->phase != READ_LAYER_ACL)) {
		p->was_refused |= reply->result == PANDO_NO_AUTH;
		p->closed += exists;
		take_next_record(p, t);
		return true;
	}
	if (t->phase == READ_OWN_ACL)
		return own_acl_read(p, t, reply);
	if (t->phase == READ) {
		good = reply->data == NULL || take_layers(reply->data, 0, &t->layers);
		t->layer = t->layers;
	} else {
		good = !exists || common_acl_add(&t->acl, reply->acl);
		t->layer = t->layer->next;
	}
	t->phase = t->layer != NULL ? READ_LAYER_ACL : READ_OWN_ACL;
	return good;
}

static void protect_ask(struct protect *p, size_t first, size_t end);

static void protect_answered(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct protect *p = (struct protect *)rc_op_answered(arg, reply);
	if (p == NULL)
		return;
	while (p->tasks[p->turn % RC_WINDOW].phase == IDLE)
		p->turn++;
	size_t at = p->turn++ % RC_WINDOW;
	bool is_list = p->tasks[at].phase == LIST;
	int rc = reply->result;
	if (rc != PANDO_OK && rc != PANDO_NO_NODE &&
		(is_list || (rc != PANDO_NO_AUTH && rc != PANDO_BAD_VERSION)))
		rc_op_finish(&p->op, rc);
	else if (!take_answer(p, &p->tasks[at], reply))
		rc_op_finish(&p->op, PANDO_NO_MEMORY);
	else if (is_list)
		p->op.look(&p->op);
	else
		protect_ask(p, at, at + 1);
}

static int send_request(struct protect *p, const struct task *t, const char *path)
{
	struct pando *c = p->op.client;
	int left_ms = rc_op_left(&p->op);
	if (t->phase == LIST)
		return pando_children_async(c, path, NULL, left_ms, protect_answered, p);
	if (t->phase == READ)
		return pando_get_async(c, path, NULL, left_ms, protect_answered, p);
	if (t->phase != WRITE)
		return pando_get_acl_async(c, path, left_ms, protect_answered, p);
	struct pando_acl *acl = common_acl_list(&t->acl, false);
	int rc = acl == NULL ? PANDO_NO_MEMORY
			     : pando_set_acl_async(
				       c, path, acl, t->aversion, left_ms, protect_answered, p);
	free(acl);
	return rc;
}

/* Sends the requests of these tasks, or finishes if all tasks are idle. */
static void protect_ask(struct protect *p, size_t first, size_t end)
{
	for (const struct task *t = p->tasks + first; t < p->tasks + end; t++) {
		if (t->phase == IDLE)
			continue;
		char *path = t->phase == LIST             ? rc_join(p->root, "history")
			     : t->phase == READ_LAYER_ACL ? layer_path(p->root, t->layer->name)
							  : record_path(p->root, t->change);
		int rc = path == NULL ? PANDO_NO_MEMORY : send_request(p, t, path);
		free(path);
		if (!rc_op_sent(&p->op, rc))
			return;
	}
	if (rc_op_in_flight(&p->op) == 0)
		rc_op_finish(&p->op, p->was_refused ? PANDO_NO_AUTH : PANDO_OK);
}

/* A write that is sent again checks the ACL's version, so it cannot apply twice. */
static void protect_look(struct rc_op *op)
{
	struct protect *p = (struct protect *)op;
	rc_forget(&op->calls);
	p->turn = 0;
	protect_ask(p, 0, RC_WINDOW);
}

static void protect_finished(struct pando *c, int result, void *arg)
{
	const struct protect *p = arg;
	p->done(c, result, p->closed, p->arg);
}

int pando_settings_protect_async(struct pando *c, const char *root, int timeout_ms,
	pando_settings_number_fn *done, void *arg)
{
	if (!rc_path_ok(root))
		return PANDO_INVALID;
	struct protect *p = calloc(1, sizeof *p);
	if (p == NULL || (p->root = strdup(root)) == NULL) {
		free(p);
		return PANDO_NO_MEMORY;
	}
	p->tasks[0].phase = LIST;
	p->done = done;
	p->arg = arg;
	p->op = (struct rc_op){ .client = c,
		.look = protect_look,
		.clean = protect_clean,
		.done = protect_finished,
		.arg = p };
	return rc_op_start_writing(&p->op, timeout_ms);
}

struct protect_call {
	const char *root;
	int timeout_ms;
};

static int start_call(struct pando *c, void *what, rc_number_fn *done, void *arg)
{
	const struct protect_call *q = what;
	return pando_settings_protect_async(c, q->root, q->timeout_ms, done, arg);
}

int pando_settings_protect(struct pando *c, const char *root, int timeout_ms, int64_t *ret_count)
{
	struct protect_call q = { root, timeout_ms };
	return rc_wait_number(c, start_call, &q, ret_count);
}
