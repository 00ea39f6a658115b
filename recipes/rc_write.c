/* Writing one node: see rc_int.h. */
#include "recipes/rc_int.h"

#include <stdlib.h>
#include <string.h>

struct writing {
	struct rc_op op;
	char *path;
	const char *obstacle; /* follows the data; NULL once it is known not to exist */
	size_t len;           /* 0 if the node is only to be kept */
	char data[];
};

static void writing_clean(struct rc_op *op) { free(((struct writing *)op)->path); }

static int writing_start(struct pando *c, const char *path, const void *data, size_t len,
	const char *obstacle, void (*look)(struct rc_op *op), int timeout_ms, pando_result_fn *done,
	void *arg)
{
	if (!rc_path_ok(path))
		return PANDO_INVALID;
	size_t obstacle_size = obstacle != NULL ? strlen(obstacle) + 1 : 0;
	struct writing *w = calloc(1, sizeof *w + len + obstacle_size);
	if (w == NULL || (w->path = strdup(path)) == NULL) {
		free(w);
		return PANDO_NO_MEMORY;
	}
	w->op = (struct rc_op){
		.client = c, .look = look, .clean = writing_clean, .done = done, .arg = arg
	};
	w->len = len;
	if (len > 0)
		memcpy(w->data, data, len);
	if (obstacle != NULL)
		w->obstacle = memcpy(w->data + len, obstacle, obstacle_size);
	return rc_op_start_writing(&w->op, timeout_ms);
}

static void written(struct pando *c, const struct pando_reply *reply, void *arg)
{
	(void)c;
	struct rc_op *op = rc_op_answered(arg, reply);
	if (op != NULL)
		rc_op_finish(op, reply->result);
}

static void set_look(struct rc_op *op)
{
	struct writing *w = (struct writing *)op;
	rc_op_sent(op, pando_set_async(op->client, w->path, w->data, w->len, PANDO_ANY_VERSION,
			       rc_op_left(op), written, op));
}

static void deleted(struct pando *c, const struct pando_reply *reply, void *arg)
{
	(void)c;
	struct rc_op *op = rc_op_answered(arg, reply);
	if (op != NULL)
		rc_op_finish(op, reply->result == PANDO_NO_NODE ? PANDO_OK : reply->result);
}

static void delete_look(struct rc_op *op)
{
	rc_op_sent(op, pando_delete_async(op->client, ((struct writing *)op)->path,
			       PANDO_ANY_VERSION, rc_op_left(op), deleted, op));
}

int rc_delete_async(
	struct pando *c, const char *path, int timeout_ms, pando_result_fn *done, void *arg)
{
	return writing_start(c, path, NULL, 0, NULL, delete_look, timeout_ms, done, arg);
}

/* ZooKeeper does not show which nodes are containers. But those that recipes create as parents have no data, and have
 * had a child. There, a node that is to be kept gets this data, so that it is recognised once it has children. */
#define KEPT_TEXT "barrier"

static bool hides_containers(struct pando *c) { return !(pando_features(c) & PANDO_EXACTLY_ONCE); }

static void on_persisted(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct writing *w = (struct writing *)rc_op_answered(arg, reply);
	if (w == NULL)
		return;
	int rc = reply->result;
	if (rc == PANDO_NO_NODE || rc == PANDO_BAD_VERSION)
		w->op.look(&w->op);
	else
		rc_op_finish(&w->op,
			rc == PANDO_NO_AUTH || rc == PANDO_UNIMPLEMENTED ? PANDO_NODE_EXISTS : rc);
}

/* In place, since deleting and creating it would release those who wait for its deletion. */
static void persist(struct writing *w, const struct pando_reply *node)
{
	struct pando_multi *m = pando_multi_new(w->op.client);
	pando_multi_set(m, w->path, node->data, node->data_len, node->stat->version);
	pando_multi_amend(m, w->path, 0, 0, true);
	int rc = pando_multi_run_async(w->op.client, m, rc_op_left(&w->op), on_persisted, w);
	pando_multi_free(m);
	rc_op_sent(&w->op, rc);
}

/* Whoever gives a barrier a TTL or a session means it to end so. A container is a parent by accident. */
static bool may_vanish(struct pando *c, const struct pando_stat *stat)
{
	return stat->container ||
	       (hides_containers(c) && stat->data_length == 0 && stat->cversion != 0);
}

static void on_existing(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct writing *w = (struct writing *)rc_op_answered(arg, reply);
	if (w == NULL)
		return;
	if (reply->result == PANDO_NO_NODE)
		w->op.look(&w->op);
	else if (reply->result != PANDO_OK)
		rc_op_finish(&w->op, reply->result);
	else if (reply->stat->container && (pando_features(c) & PANDO_AMEND))
		persist(w, reply);
	else
		rc_op_finish(&w->op, may_vanish(c, reply->stat) ? PANDO_NODE_EXISTS : PANDO_OK);
}

static void put_answered(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct writing *w = (struct writing *)rc_op_answered(arg, reply);
	if (w == NULL)
		return;
	int rc = reply->result;
	if (rc == PANDO_NO_NODE)
		rc_op_make_dir(&w->op, w->path, (size_t)(strrchr(w->path, '/') - w->path), false);
	else if (rc == PANDO_NODE_EXISTS && w->len > 0)
		set_look(&w->op);
	else if (rc == PANDO_NODE_EXISTS)
		rc_op_sent(&w->op,
			pando_get_async(c, w->path, NULL, rc_op_left(&w->op), on_existing, w));
	else
		rc_op_finish(&w->op, rc);
}

static void obstacle_seen(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct writing *w = (struct writing *)rc_op_answered(arg, reply);
	if (w == NULL)
		return;
	/* A recipe needs no permission outside its own directories. */
	if (reply->result == PANDO_NO_NODE || reply->result == PANDO_NO_AUTH) {
		w->obstacle = NULL;
		w->op.look(&w->op);
	} else {
		rc_op_finish(&w->op, reply->result ?: PANDO_NODE_EXISTS);
	}
}

static void put_look(struct rc_op *op)
{
	struct writing *w = (struct writing *)op;
	if (w->obstacle != NULL) {
		rc_op_sent(op, pando_exists_async(op->client, w->obstacle, NULL, rc_op_left(op),
				       obstacle_seen, op));
		return;
	}
	struct pando_node node = { .data = w->len > 0 ? w->data : NULL, .data_len = w->len };
	if (w->len == 0 && hides_containers(op->client))
		node = (struct pando_node){ .data = KEPT_TEXT, .data_len = strlen(KEPT_TEXT) };
	rc_op_sent(op,
		pando_create_async(op->client, w->path, &node, rc_op_left(op), put_answered, op));
}

int rc_put_async(struct pando *c, const char *path, const void *data, size_t data_len,
	const char *obstacle, int timeout_ms, pando_result_fn *done, void *arg)
{
	return writing_start(c, path, data, data_len, obstacle, put_look, timeout_ms, done, arg);
}

int rc_keep_async(struct pando *c, const char *path, int timeout_ms, pando_result_fn *done, void *arg)
{
	return writing_start(c, path, NULL, 0, NULL, put_look, timeout_ms, done, arg);
}
