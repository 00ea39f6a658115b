/* Closing the records of a history to those who may not read their layers: for layers that were closed after a change,
 * and for records of libraries that made them all open. A record never gains a reader. */
#include <pando/settings.h>
#include <stdlib.h>

#include "common/policy/acl_list.h"
#include "common/settings/settings_acl.h"
#include "common/settings/settings_record.h"
#include "recipes/rc_int.h"

struct protect {
	struct rc_op op;
	char *root;
	enum { LIST, READ, READ_LAYER_ACL, READ_OWN_ACL, WRITE } phase;
	int64_t *changes;
	size_t count, next;
	struct layer *layers, *layer; /* of the current record; the one whose ACL is read next */
	struct common_acl acl;
	int32_t aversion;
	bool was_refused; /* some record could not be closed */
	int64_t closed;
	pando_settings_number_fn *done;
	void *arg;
};

static void begin_record(struct protect *p, size_t index)
{
	layers_free(p->layers);
	p->layers = p->layer = NULL;
	common_acl_done(&p->acl);
	p->next = index;
	p->phase = READ;
}

static void protect_clean(struct rc_op *op)
{
	struct protect *p = (struct protect *)op;
	begin_record(p, 0);
	free(p->changes);
	free(p->root);
}

/* The functions that take an answer return false without memory. */
static bool own_acl_read(struct protect *p, const struct pando_reply *reply)
{
	if (p->acl.entries == NULL || acl_readers_within(reply->acl, p->acl.entries)) {
		begin_record(p, p->next + 1);
		return true;
	}
	if (acl_is_masked(p->acl.entries) || acl_is_masked(reply->acl)) {
		p->was_refused = true;
		begin_record(p, p->next + 1);
		return true;
	}
	p->aversion = reply->stat->aversion;
	p->phase = WRITE;
	return common_acl_add(&p->acl, reply->acl);
}

static bool take_answer(struct protect *p, const struct pando_reply *reply)
{
	bool good = true, exists = reply->result == PANDO_OK;
	if (p->phase == LIST) {
		p->changes = record_numbers(reply->names, reply->names_count, INT64_MAX, &p->count);
		p->phase = READ;
		return p->changes != NULL;
	}
	if (reply->result == PANDO_BAD_VERSION) {
		begin_record(p, p->next);
		return true;
	}
	if (reply->result == PANDO_NO_AUTH || p->phase == WRITE ||
		(!exists && p->phase != READ_LAYER_ACL)) {
		p->was_refused |= reply->result == PANDO_NO_AUTH;
		p->closed += exists;
		begin_record(p, p->next + 1);
		return true;
	}
	if (p->phase == READ_OWN_ACL)
		return own_acl_read(p, reply);
	if (p->phase == READ) {
		good = reply->data == NULL || take_layers(reply->data, 0, &p->layers);
		p->layer = p->layers;
	} else {
		good = !exists || common_acl_add(&p->acl, reply->acl);
		p->layer = p->layer->next;
	}
	p->phase = p->layer != NULL ? READ_LAYER_ACL : READ_OWN_ACL;
	return good;
}

static void protect_look(struct rc_op *op);

static void protect_answered(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct protect *p = (struct protect *)rc_op_answered(arg, reply);
	if (p == NULL)
		return;
	int rc = reply->result;
	if (rc != PANDO_OK && rc != PANDO_NO_NODE &&
		(p->phase == LIST || (rc != PANDO_NO_AUTH && rc != PANDO_BAD_VERSION)))
		rc_op_finish(&p->op, rc);
	else if (!take_answer(p, reply))
		rc_op_finish(&p->op, PANDO_NO_MEMORY);
	else if (p->next == p->count)
		rc_op_finish(&p->op, p->was_refused ? PANDO_NO_AUTH : PANDO_OK);
	else
		protect_look(&p->op);
}

static int send_request(struct protect *p, const char *path)
{
	struct pando *c = p->op.client;
	int left_ms = rc_op_left(&p->op);
	if (p->phase == LIST)
		return pando_children_async(c, path, NULL, left_ms, protect_answered, p);
	if (p->phase == READ)
		return pando_get_async(c, path, NULL, left_ms, protect_answered, p);
	if (p->phase != WRITE)
		return pando_get_acl_async(c, path, left_ms, protect_answered, p);
	struct pando_acl *acl = common_acl_list(&p->acl, false);
	int rc = acl == NULL ? PANDO_NO_MEMORY
			     : pando_set_acl_async(
				       c, path, acl, p->aversion, left_ms, protect_answered, p);
	free(acl);
	return rc;
}

static void protect_look(struct rc_op *op)
{
	struct protect *p = (struct protect *)op;
	char *path = p->phase == LIST             ? rc_join(p->root, "history")
		     : p->phase == READ_LAYER_ACL ? layer_path(p->root, p->layer->name)
						  : record_path(p->root, p->changes[p->next]);
	int rc = path == NULL ? PANDO_NO_MEMORY : send_request(p, path);
	free(path);
	rc_op_sent(op, rc);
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
