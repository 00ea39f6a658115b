/* Asks a holder to release its grant, by writing RC_REVOKE_TEXT into its node. That overwrites the holder's id, which
 * is often a leader's address, so the id is put back if the node outlasts a wait.
 *
 * Each step reads the node and decides from what it finds, so a lost reply needs no special case. Both writes check the
 * version: they overwrite only what was read. A node that has the text already is not written, since that would keep
 * the other request, which alone knows the id, from putting it back.
 *
 * Neither write is made while a LeaderLatch is next in line (rc_may_be_curators_latch). One can arrive during the wait,
 * so each read of a node that a latch may watch is preceded by a look at its successor. A latch's own node is never
 * written: it would not react, and a program that compares the leader's id with its own would find that it does not
 * lead. */
#include <pando/grant.h>
#include <stdlib.h>
#include <string.h>

#include "recipes/rc_int.h"

#define WAIT_MS 5000

struct revocation {
	struct rc_op op;
	char *node;
	char *election; /* the parent, if a latch may watch the node */
	/* Why the node must not be written now, or PANDO_OK. */
	int obstacle;
	/* The node before our write; NULL if we have not written. */
	struct pando_reply *before;
	enum { ASKING, WAITING, RESTORING } phase;
	/* PANDO_UNKNOWN for as long as our write is in doubt. */
	int result;
};

static void clean(struct rc_op *op)
{
	struct revocation *r = (struct revocation *)op;
	pando_reply_free(r->before);
	free(r->node);
	free(r->election);
}

static void on_wait_over(struct pando *c, void *arg)
{
	struct revocation *r = arg;
	r->phase = RESTORING;
	r->op.look(&r->op);
}

/* Half of the time is kept for restoring. Nobody will release a node that has no owner. */
static void start_wait(struct revocation *r, const struct pando_stat *stat)
{
	int wait_ms = stat->ephemeral_owner != 0 ? WAIT_MS : 0, left_ms = rc_op_left(&r->op);
	if (left_ms != PANDO_FOREVER && left_ms / 2 < wait_ms)
		wait_ms = left_ms / 2;
	r->phase = WAITING;
	pando_timer_start(r->op.retry.timer, wait_ms);
}

static void on_written(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct revocation *r = (struct revocation *)rc_op_answered(arg, reply);
	if (r == NULL)
		return;
	int result = reply->result;
	bool may_be_written = result == PANDO_OK || result == PANDO_UNKNOWN;
	if (!may_be_written && result != PANDO_BAD_VERSION && result != PANDO_NO_NODE) {
		rc_op_finish(&r->op, result);
		return;
	}
	if (may_be_written && r->phase == ASKING) {
		r->result = result;
		start_wait(r, r->before->stat);
	}
	r->op.look(&r->op);
}

static void write_node(struct revocation *r, const void *data, size_t len, int32_t version)
{
	if (r->obstacle != PANDO_OK) {
		rc_op_finish(&r->op, r->phase == ASKING ? r->obstacle : PANDO_OK);
		return;
	}
	rc_op_sent(&r->op, pando_set_async(r->op.client, r->node, data, len, version,
				   rc_op_left(&r->op), on_written, r));
}

static void ask(struct revocation *r, const struct pando_reply *node)
{
	pando_reply_free(r->before);
	r->before = NULL;
	r->op.retry.timer = r->op.retry.timer ?: pando_timer_new(r->op.client, on_wait_over, r);
	bool is_asked = rc_is_revoked(node->data, node->data_len);
	if (r->op.retry.timer == NULL ||
		(!is_asked && (r->before = pando_reply_copy(node)) == NULL))
		rc_op_finish(&r->op, PANDO_NO_MEMORY);
	else if (is_asked)
		start_wait(r, node->stat);
	else
		write_node(r, RC_REVOKE_TEXT, strlen(RC_REVOKE_TEXT), node->stat->version);
}

static void restore(struct revocation *r, const struct pando_stat *now)
{
	r->result = PANDO_OK;
	if (r->before != NULL && r->before->stat->czxid == now->czxid)
		write_node(r, r->before->data, r->before->data_len, now->version);
	else
		rc_op_finish(&r->op, PANDO_OK);
}

static void on_read(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct revocation *r = (struct revocation *)rc_op_answered(arg, reply);
	if (r == NULL)
		return;
	if (reply->result == PANDO_NO_NODE && r->phase != ASKING)
		rc_op_finish(&r->op, PANDO_OK);
	else if (reply->result != PANDO_OK)
		rc_op_finish(&r->op, r->result ?: reply->result);
	else if (r->phase == ASKING)
		ask(r, reply);
	else if (!rc_is_revoked(reply->data, reply->data_len))
		rc_op_finish(&r->op, r->result);
	else if (r->phase == RESTORING)
		restore(r, reply->stat);
}

static int read_node(struct revocation *r)
{
	struct rc_op *op = &r->op;
	return pando_get_async(op->client, r->node, r->phase == RESTORING ? NULL : op->watch,
		rc_op_left(op), on_read, op);
}

static int read_successor(struct revocation *r, const char *after);

static void on_successor(struct pando *c, const struct pando_reply *page, void *arg)
{
	struct revocation *r = (struct revocation *)rc_op_answered(arg, page);
	if (r == NULL)
		return;
	bool found = page->names_count > 0;
	bool has_latch = rc_may_be_curators_latch(strrchr(r->node, '/') + 1) ||
			 (found && rc_may_be_curators_latch(page->names[0]));
	r->obstacle = has_latch ? PANDO_WRONG_TIME : page->result;
	rc_op_sent(&r->op,
		!found && page->path != NULL ? read_successor(r, page->path) : read_node(r));
}

static int read_successor(struct revocation *r, const char *after)
{
	const struct pando_page page = { .after = after,
		.marks = rc_latch_queue_infixes(),
		.limit = 1,
		.flags = PANDO_PAGE_BY_SEQUENCE };
	return pando_children_page_async(
		r->op.client, r->election, &page, NULL, rc_op_left(&r->op), on_successor, r);
}

/* An unanswered request needs no other: a read will show what is new, and a write is followed by a read. */
static void look(struct rc_op *op)
{
	struct revocation *r = (struct revocation *)op;
	if (op->calls.waiting > 0)
		return;
	int result = r->result == PANDO_UNKNOWN ? rc_catch_up(op->client, r->node) : PANDO_OK;
	if (result == PANDO_OK)
		result = r->election != NULL ? read_successor(r, strrchr(r->node, '/') + 1)
					     : read_node(r);
	rc_op_sent(op, result);
}

int pando_grant_revoke_async(
	struct pando *c, const char *node, int timeout_ms, pando_result_fn *done, void *arg)
{
	if (!rc_path_ok(node))
		return PANDO_INVALID;
	struct revocation *r = calloc(1, sizeof *r);
	if (r == NULL || (r->node = strdup(node)) == NULL) {
		free(r);
		return PANDO_NO_MEMORY;
	}
	if (rc_is_in_latch_queue(rc_place_of(node).family) &&
		(r->election = strndup(node, (size_t)(strrchr(node, '/') - node) ?: 1)) == NULL) {
		clean(&r->op);
		free(r);
		return PANDO_NO_MEMORY;
	}
	r->op = (struct rc_op){
		.client = c, .look = look, .clean = clean, .done = done, .arg = arg
	};
	r->op.pauses = true;
	return rc_op_start_writing(&r->op, timeout_ms);
}

int pando_grant_revoke(struct pando *c, const char *node, int timeout_ms)
{
	return rc_wait_path(c, pando_grant_revoke_async, node, timeout_ms);
}
