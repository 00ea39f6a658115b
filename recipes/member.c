/* An ephemeral node that is kept: made, watched, and made again.
 *
 * M1  the node is ours when its owner is our session. Another's, of the same name, is waited for:
 *     two that are configured alike must not take it from each other for ever
 * M2  who is freed while its node is being made takes it away if it turns out to be ours
 * M3  the data count as written from when they are sent until an answer says otherwise */
#include "recipes/rc_int.h"

#include <pando/member.h>
#include <stdlib.h>
#include <string.h>

struct pando_member {
	struct rc_object object;
	void *data;
	size_t data_len;
	pando_member_fn *fn;
	void *arg;
	struct pando_watch *watch;
	bool there;     /* and told */
	bool making;    /* since the node was last read */
	bool ours;      /* as far as is known: to be taken away, though it was not told yet */
	bool written;   /* M3 */
	int dir_result; /* of the attempt to create its parent since the last create */
};

static void tell(struct pando_member *m, enum pando_member_event event, int result)
{
	if (m->fn != NULL)
		RC_CALLBACK(m->object.client, m->fn(m, event, result, m->arg));
}

static void gone(struct pando_member *m, int result)
{
	m->making = m->ours = false;
	if (!m->there)
		return;
	m->there = false;
	rc_object_unsettle(&m->object);
	tell(m, PANDO_MEMBER_GONE, result);
}

static void dir_created(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct pando_member *m = arg;
	if (!rc_object_answered(&m->object, reply))
		return;
	m->dir_result = reply->result;
	rc_object_restart(&m->object);
}

static int create_dir(struct pando_member *m)
{
	const char *path = m->object.path;
	size_t len = (size_t)(strrchr(path, '/') - path);
	if (len == 0)
		return PANDO_NO_NODE; /* the chroot is missing */
	char *dir = strndup(path, len);
	int rc = dir == NULL ? PANDO_NO_MEMORY
			     : rc_make_dir(m->object.client, dir, NULL, false, dir_created, m);
	free(dir);
	return rc;
}

static void made(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct pando_member *m = arg;
	m->written = m->written && reply->result == PANDO_OK; /* M3 */
	if (!rc_object_answered(&m->object, reply))
		return;
	int dir_result = m->dir_result;
	m->dir_result = PANDO_OK;
	if (reply->result == PANDO_NO_NODE)
		rc_object_sent(&m->object, dir_result != PANDO_OK ? dir_result : create_dir(m));
	else if (reply->result == PANDO_OK || reply->result == PANDO_NODE_EXISTS)
		rc_object_restart(&m->object);
	else
		rc_object_fail(&m->object, reply->result);
}

static int create(struct pando_member *m)
{
	const struct pando_node node = {
		.data = m->data, .data_len = m->data_len, .flags = PANDO_EPHEMERAL
	};
	int rc =
		pando_create_async(m->object.client, m->object.path, &node, PANDO_FOREVER, made, m);
	m->making = m->written = rc == PANDO_OK;
	return rc;
}

static void data_set(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct pando_member *m = arg;
	m->written = m->written && reply->result == PANDO_OK; /* M3 */
	if (!rc_object_answered(&m->object, reply))
		return;
	if (reply->result == PANDO_OK || reply->result == PANDO_NO_NODE)
		rc_object_restart(&m->object);
	else
		rc_object_fail(&m->object, reply->result);
}

static int set_data(struct pando_member *m)
{
	int rc = pando_set_async(m->object.client, m->object.path, m->data, m->data_len,
		PANDO_ANY_VERSION, PANDO_FOREVER, data_set, m);
	m->written = rc == PANDO_OK;
	return rc;
}

static void seen(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct pando_member *m = arg;
	RC_HOLD(&m->object.refs);
	if (!rc_object_answered(&m->object, reply))
		return;
	bool missing = reply->result == PANDO_NO_NODE;
	if (!missing && reply->result != PANDO_OK) {
		rc_object_fail(&m->object, reply->result);
		return;
	}
	m->ours = !missing && reply->stat->ephemeral_owner == pando_session_id(c); /* M1 */
	if (!m->ours) {
		gone(m, PANDO_OK);
		if (missing && m->object.running)
			rc_object_sent(&m->object, create(m));
	} else if (!m->written) {
		rc_object_sent(&m->object, set_data(m));
	} else if (rc_object_succeed(&m->object)) {
		m->there = true;
		tell(m, PANDO_MEMBER_THERE, PANDO_OK);
	}
}

static void member_start(struct rc_object *o)
{
	struct pando_member *m = (struct pando_member *)o;
	rc_object_sent(o, pando_exists_async(o->client, o->path, m->watch, PANDO_FOREVER, seen, m));
}

static void member_session_ended(struct rc_object *o)
{
	gone((struct pando_member *)o, PANDO_SESSION_EXPIRED);
}

static void member_failed(struct rc_object *o, int result)
{
	struct pando_member *m = (struct pando_member *)o;
	m->there = false;
	tell(m, PANDO_MEMBER_FAILED, result);
}

static void member_stop(struct rc_object *o)
{
	struct pando_member *m = (struct pando_member *)o;
	pando_watch_free(m->watch);
	if (m->ours || m->making) /* M2 */
		rc_sweep(o->client, (struct rc_sweep){ .path = o->path, .uncertain = !m->ours });
}

static void member_destroy(struct rc_object *o) { free(((struct pando_member *)o)->data); }

static const struct rc_class member_class = {
	.start = member_start,
	.session_ended = member_session_ended,
	.failed = member_failed,
	.stop = member_stop,
	.destroy = member_destroy,
};

void pando_member_free(struct pando_member *m) { rc_object_free((struct rc_object *)m); }

struct pando_member *pando_member_new(struct pando *c, const char *path, const void *data,
	size_t data_len, pando_member_fn *fn, void *arg)
{
	if (!rc_new_arguments_ok(c, path))
		return NULL;
	struct pando_member *m = rc_object_new(&member_class, sizeof *m, c, path);
	if (m == NULL)
		return NULL;
	PANDO_GUARD(c);
	m->fn = fn;
	m->arg = arg;
	m->data_len = data_len;
	m->data = data == NULL ? NULL : malloc(data_len + 1);
	m->watch = pando_watch_new(c, rc_object_on_event, m);
	if (m->data != NULL)
		memcpy(m->data, data, data_len);
	return rc_object_start(&m->object, (data == NULL || m->data != NULL) && m->watch != NULL);
}

int pando_member_set(struct pando_member *m, const void *data, size_t data_len)
{
	PANDO_GUARD(m != NULL ? m->object.client : NULL);
	if (guard.result != PANDO_OK)
		return guard.result;
	void *copy = data == NULL ? NULL : malloc(data_len + 1);
	if (data != NULL && copy == NULL)
		return PANDO_NO_MEMORY;
	if (copy != NULL)
		memcpy(copy, data, data_len);
	free(m->data);
	m->data = copy;
	m->data_len = data_len;
	m->written = false;
	if (!m->ours || !m->object.running)
		return PANDO_OK; /* they are written when the node is next seen to be ours */
	int rc = rc_asked(&m->object.calls, set_data(m));
	if (rc != PANDO_OK && rc_may_pass(rc))
		rc_backoff_start(&m->object.retry, RC_BACKOFF_MAX_MS);
	return rc;
}

int pando_member_wait(struct pando_member *m, int timeout_ms)
{
	if (m == NULL)
		return PANDO_INVALID;
	return rc_object_wait(&m->object, timeout_ms);
}
