/* An ephemeral node that is kept: made, watched, and made again.
 *
 * M1  the node is ours when its owner is our session. Another's, of the same name, is waited for:
 *     two that are configured alike must not take it from each other for ever
 * M2  who is freed while its node is being made still hears of that, and takes it away */
#include "recipes/rc_int.h"

#include <pando/member.h>
#include <stdlib.h>
#include <string.h>

struct pando_member {
	struct pando *client;
	char *path;
	void *data;
	size_t data_len;
	pando_member_fn *fn;
	void *arg;
	struct pando_watch *watch;
	struct pando_listener *listener;
	struct rc_calls calls;
	bool there; /* and told */
	bool making;
	bool ours;       /* as far as is known: to be taken away, though it was not told yet */
	int64_t session; /* that makes it */
	int dir_result;  /* of the attempt to create its parent since the last create */
	bool freed;
	bool told; /* inside fn */

	pthread_mutex_t mutex;
	pthread_cond_t changed;
	bool settled; /* there, or failed */
	int result;
};

static void look(struct pando_member *m);

static void member_gone(struct pando_member *m)
{
	if (!m->freed || m->calls.waiting > 0 || m->told)
		return;
	pthread_cond_destroy(&m->changed);
	pthread_mutex_destroy(&m->mutex);
	free(m->path);
	free(m->data);
	pando_unref(m->client);
	free(m);
}

/* False when the member was freed in there. */
static bool tell(struct pando_member *m, enum pando_member_event event, int result)
{
	m->there = event == PANDO_MEMBER_THERE;
	pthread_mutex_lock(&m->mutex);
	m->settled = event != PANDO_MEMBER_GONE;
	m->result = result;
	pthread_cond_broadcast(&m->changed);
	pthread_mutex_unlock(&m->mutex);
	if (m->fn == NULL)
		return true;
	m->told = true;
	m->fn(m, event, result, m->arg);
	m->told = false;
	bool alive = !m->freed;
	member_gone(m);
	return alive;
}

static struct pando_member *answered(void *arg, const struct pando_reply *reply)
{
	struct pando_member *m = arg;
	if (!rc_answered(&m->calls)) {
		member_gone(m);
		return NULL;
	}
	/* A session's end: the listener has forgotten its requests, and begun anew; if in vain, this is the answer. */
	switch (reply->result == PANDO_UNKNOWN ? reply->cause : reply->result) {
	case PANDO_CLOSED: /* the listener tells */
		return NULL;
	case PANDO_CONNECTION_LOST:
		look(m);
		return NULL;
	default:
		return m;
	}
}

static void sent(struct pando_member *m, int result)
{
	if (rc_asked(&m->calls, result) != PANDO_OK)
		tell(m, PANDO_MEMBER_FAILED, result);
}

static void dir_created(struct pando *c, const struct pando_reply *reply, void *arg)
{
	(void)c;
	struct pando_member *m = answered(arg, reply);
	if (m != NULL)
		m->dir_result = reply->result;
}

static int create_dir(struct pando_member *m)
{
	size_t len = (size_t)(strrchr(m->path, '/') - m->path);
	if (len == 0)
		return PANDO_NO_NODE; /* the chroot is missing */
	char *dir = strndup(m->path, len);
	int rc = dir == NULL ? PANDO_NO_MEMORY : rc_make_dir(m->client, dir, NULL, dir_created, m);
	free(dir);
	return rc_asked(&m->calls, rc);
}

static void made(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct pando_member *m = arg;
	if (m->session == pando_session_id(c)) {
		m->making = false;
		m->ours = m->ours || reply->result == PANDO_OK;
		if (m->freed && reply->result == PANDO_OK) /* M2 */
			rc_sweep(c, m->path, NULL);
	}
	m = answered(m, reply);
	if (m == NULL)
		return;
	int rc = reply->result;
	if (rc == PANDO_NO_NODE)
		rc = m->dir_result != PANDO_OK ? m->dir_result : create_dir(m);
	m->dir_result = PANDO_OK;
	if (rc == PANDO_OK || rc == PANDO_NODE_EXISTS)
		look(m);
	else
		tell(m, PANDO_MEMBER_FAILED, rc);
}

static void seen(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct pando_member *m = answered(arg, reply);
	if (m == NULL)
		return;
	if (reply->result == PANDO_NO_NODE) {
		m->ours = false;
		if (m->there && !tell(m, PANDO_MEMBER_GONE, PANDO_OK))
			return;
		const struct pando_node node = {
			.data = m->data, .data_len = m->data_len, .flags = PANDO_EPHEMERAL
		};
		int rc = pando_create_async(c, m->path, &node, PANDO_FOREVER, made, m);
		m->session = pando_session_id(c);
		m->making = rc == PANDO_OK;
		sent(m, rc);
	} else if (reply->result != PANDO_OK) {
		tell(m, PANDO_MEMBER_FAILED, reply->result);
	} else {
		m->ours = reply->stat->ephemeral_owner == pando_session_id(c); /* M1 */
		if (m->ours && !m->there)
			tell(m, PANDO_MEMBER_THERE, PANDO_OK);
	}
}

static void look(struct pando_member *m)
{
	sent(m, pando_exists_async(m->client, m->path, m->watch, PANDO_FOREVER, seen, m));
}

static void member_event(struct pando *c, const struct pando_event *event, void *arg)
{
	(void)c;
	if (event->type != PANDO_EVENT_ENDED)
		look(arg);
}

static void member_state(struct pando *c, enum pando_state state, void *arg)
{
	(void)c;
	struct pando_member *m = arg;
	if (state != PANDO_STATE_EXPIRED && state != PANDO_STATE_CLOSED)
		return;
	rc_forget(&m->calls);
	m->making = m->ours = false;
	if (m->there && !tell(m, PANDO_MEMBER_GONE, PANDO_SESSION_EXPIRED))
		return;
	if (state != PANDO_STATE_CLOSED)
		look(m);
	else
		tell(m, PANDO_MEMBER_FAILED, PANDO_CLOSED);
}

static void free_at_home(void *arg)
{
	struct pando_member *m = arg;
	pando_watch_free(m->watch);
	pando_listener_free(m->listener);
	rc_forget(&m->calls);
	if (m->ours)
		rc_sweep(m->client, m->path, NULL);
	m->freed = true;
	member_gone(m);
}

void pando_member_free(struct pando_member *m)
{
	if (m != NULL)
		pando_run(m->client, free_at_home, m);
}

static void look_at_home(void *arg) { look(arg); }

struct pando_member *pando_member_new(struct pando *c, const char *path, const void *data,
	size_t data_len, pando_member_fn *fn, void *arg)
{
	if (!rc_new_arguments_ok(c, path))
		return NULL;
	struct pando_member *m = calloc(1, sizeof *m);
	if (m == NULL)
		return rc_new_failed(c);
	m->client = pando_ref(c);
	m->fn = fn;
	m->arg = arg;
	m->data_len = data_len;
	m->path = strdup(path);
	m->data = data == NULL ? NULL : malloc(data_len + 1);
	m->watch = pando_watch_new(c, member_event, m);
	m->listener = pando_listener_new(c, member_state, m);
	pthread_mutex_init(&m->mutex, NULL);
	rc_cond_init(&m->changed);
	bool good = m->path != NULL && (data == NULL || m->data != NULL) && m->watch != NULL &&
		    m->listener != NULL;
	if (m->data != NULL)
		memcpy(m->data, data, data_len);
	if (good && pando_run(c, look_at_home, m) == PANDO_OK)
		return m;
	pando_member_free(m);
	return rc_new_failed(c);
}

struct setting {
	struct pando_member *member;
	const void *data;
	size_t data_len;
	int result;
};

static void set_at_home(void *arg)
{
	struct setting *q = arg;
	struct pando_member *m = q->member;
	void *data = q->data == NULL ? NULL : malloc(q->data_len + 1);
	q->result = q->data != NULL && data == NULL ? PANDO_NO_MEMORY : PANDO_OK;
	if (q->result != PANDO_OK)
		return;
	if (data != NULL)
		memcpy(data, q->data, q->data_len);
	free(m->data);
	m->data = data;
	m->data_len = q->data_len;
	/* In order with the create, if that is on its way; else that will have the new ones, or there is somebody
	 * else's node, whose data are not ours to set. */
	if (m->making || m->ours)
		q->result = pando_set_async(m->client, m->path, data, q->data_len,
			PANDO_ANY_VERSION, PANDO_FOREVER, NULL, NULL);
}

int pando_member_set(struct pando_member *m, const void *data, size_t data_len)
{
	struct setting q = { .member = m, .data = data, .data_len = data_len };
	int rc = pando_run(m->client, set_at_home, &q);
	return rc == PANDO_OK ? q.result : rc;
}

int pando_member_wait(struct pando_member *m, int timeout_ms)
{
	int rc = pando_may_wait(m->client);
	if (rc != PANDO_OK)
		return rc;
	if (!rc_wait_until(&m->mutex, &m->changed, &m->settled, timeout_ms))
		return PANDO_TIMED_OUT;
	pthread_mutex_lock(&m->mutex);
	rc = m->result;
	pthread_mutex_unlock(&m->mutex);
	return rc;
}
