/* What all recipes stand on: counting answers, names, sweeping. */
#include "recipes/rc_int.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

int rc_asked(struct rc_calls *calls, int result)
{
	calls->waiting += result == PANDO_OK;
	return result;
}

bool rc_answered(struct rc_calls *calls)
{
	calls->waiting--;
	if (calls->skip == 0)
		return true;
	calls->skip--;
	return false;
}

void rc_forget(struct rc_calls *calls) { calls->skip = calls->waiting; }

bool rc_uuid(char ret_text[RC_UUID_TEXT])
{
	unsigned char b[16];
	ssize_t n;
	do /* it blocks, and can be interrupted, until the kernel's pool is initialised */
		n = getrandom(b, sizeof b, 0);
	while (n < 0 && errno == EINTR);
	if (n != (ssize_t)sizeof b)
		return false;
	b[6] = (unsigned char)((b[6] & 0x0f) | 0x40); /* version 4: random */
	b[8] = (unsigned char)((b[8] & 0x3f) | 0x80);
	static const char digits[] = "0123456789abcdef";
	char *at = ret_text;
	for (int i = 0; i < 16; i++) {
		if (i == 4 || i == 6 || i == 8 || i == 10)
			*at++ = '-';
		*at++ = digits[b[i] >> 4];
		*at++ = digits[b[i] & 15];
	}
	*at = 0;
	return true;
}

bool rc_path_ok(const char *path)
{
	size_t len = path == NULL ? 0 : strlen(path);
	return len > 1 && path[0] == '/' && path[len - 1] != '/';
}

void *rc_new_error(int result, const char *text)
{
	pando_set_last_error(result, text);
	return NULL;
}

void *rc_new_failed(struct pando *c)
{
	int result = pando_may_wait(c);
	bool unusable = result == PANDO_CLOSED || result == PANDO_FORKED;
	return rc_new_error(unusable ? result : PANDO_NO_MEMORY, NULL);
}

bool rc_new_arguments_ok(struct pando *c, const char *path)
{
	if (c != NULL && rc_path_ok(path))
		return true;
	pando_set_last_error(PANDO_INVALID,
		c == NULL ? "the client is NULL" : "the path must begin with / and not end with /");
	return false;
}

char *rc_join(const char *dir, const char *name)
{
	char *path;
	return asprintf(&path, "%s/%s", dir, name) < 0 ? NULL : path;
}

void rc_host(char *ret_text, size_t size)
{
	ret_text[size - 1] = 0;
	if (gethostname(ret_text, size - 1) != 0 || ret_text[0] == 0)
		snprintf(ret_text, size, "localhost");
}

void rc_identity(char *ret_text, size_t size)
{
	char host[65];
	rc_host(host, sizeof host);
	snprintf(ret_text, size, "%s:%ld", host, (long)getpid());
}

static int make_one(struct pando *c, const char *path, const struct pando_acl *acl, bool stays)
{
	const struct pando_node container = { .acl = acl, .flags = PANDO_CONTAINER };
	const struct pando_node plain = { .acl = acl };
	/* The second is for servers that know no containers, and finds the node there otherwise. */
	int rc = stays ? PANDO_OK
		       : pando_create_async(c, path, &container, PANDO_FOREVER, NULL, NULL);
	return rc != PANDO_OK ? rc : pando_create_async(c, path, &plain, PANDO_FOREVER, NULL, NULL);
}

/* Nobody looks at the answer, so the path must be far from the server's bound on parents. */
#define ONE_REQUEST_PATH_BYTES 512

int rc_make_path(struct pando *c, const char *path, const struct pando_acl *acl, bool stays)
{
	if (pando_features(c) & PANDO_TRANSACTIONS && strlen(path) <= ONE_REQUEST_PATH_BYTES) {
		const struct pando_node node = { .acl = acl, .flags = stays ? 0 : PANDO_CONTAINER };
		return pando_create_with_parents_async(
			c, path, &node, &node, PANDO_FOREVER, NULL, NULL);
	}
	char *part = strdup(path);
	if (part == NULL)
		return PANDO_NO_MEMORY;
	int rc = PANDO_OK;
	for (char *slash = strchr(part + 1, '/'); rc == PANDO_OK && slash != NULL;
		slash = strchr(slash + 1, '/')) {
		*slash = 0;
		rc = make_one(c, part, acl, stays);
		*slash = '/';
	}
	if (rc == PANDO_OK)
		rc = make_one(c, part, acl, stays);
	free(part);
	return rc;
}

int rc_list_now(struct pando *c, const char *dir, const char *prefix, pando_done_fn *done, void *arg)
{
	const struct pando_page page = { .prefix = prefix };
	int rc = pando_features(c) & PANDO_EXACTLY_ONCE
			 ? PANDO_OK
			 : pando_sync_async(c, dir, PANDO_FOREVER, NULL, NULL);
	return rc != PANDO_OK ? rc
			      : pando_children_page_async(c, dir, &page, NULL, PANDO_FOREVER, done, arg);
}

/* --- sweeping --------------------------------------------------------------------------------- */

#define SWEEP_PAUSE_MS 100

struct sweep {
	char *path;
	char *begins;               /* NULL: path is the node itself */
	struct pando_timer *timer;  /* to try again; NULL until that was needed */
	struct pando_listener *end; /* timers do not tell that the client was closed */
};

static void sweep_free(struct sweep *s)
{
	if (s == NULL)
		return;
	pando_timer_free(s->timer);
	pando_listener_free(s->end);
	free(s->path);
	free(s->begins);
	free(s);
}

static void sweep_ask(struct pando *c, struct sweep *s);

static void sweep_again(struct pando *c, void *arg) { sweep_ask(c, arg); }

static void sweep_state(struct pando *c, enum pando_state state, void *arg)
{
	(void)c;
	/* Both end what is to be swept: no node outlives its session. */
	if (state == PANDO_STATE_EXPIRED || state == PANDO_STATE_CLOSED)
		sweep_free(arg);
}

/* Not accepted now: there is no room, or no memory. */
static void sweep_later(struct pando *c, struct sweep *s)
{
	if (s->timer == NULL)
		s->timer = pando_timer_new(c, sweep_again, s);
	if (s->end == NULL)
		s->end = pando_listener_new(c, sweep_state, s);
	if (s->timer == NULL || s->end == NULL)
		sweep_free(s);
	else
		pando_timer_start(s->timer, SWEEP_PAUSE_MS);
}

/* What nobody can know the outcome of is done again; but not when the session, and the node with
 * it, is gone. */
static bool open_end(const struct pando_reply *reply)
{
	return reply->result == PANDO_CONNECTION_LOST ||
	       (reply->result == PANDO_UNKNOWN && reply->cause == PANDO_CONNECTION_LOST);
}

static void sweep_deleted(struct pando *c, const struct pando_reply *reply, void *arg)
{
	if (open_end(reply))
		sweep_ask(c, arg);
	else
		sweep_free(arg);
}

static void sweep_listed(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct sweep *s = arg;
	for (size_t i = 0; i < reply->names_count; i++) {
		char *path = rc_join(s->path, reply->names[i]);
		if (path != NULL)
			rc_sweep(c, path, NULL);
		free(path);
	}
	if (open_end(reply))
		sweep_ask(c, s);
	else
		sweep_free(s);
}

static void sweep_ask(struct pando *c, struct sweep *s)
{
	int rc = s->begins == NULL ? pando_delete_async(c, s->path, PANDO_ANY_VERSION,
					     PANDO_FOREVER, sweep_deleted, s)
				   : rc_list_now(c, s->path, s->begins, sweep_listed, s);
	if (rc == PANDO_QUEUE_FULL || rc == PANDO_NO_MEMORY)
		sweep_later(c, s);
	else if (rc != PANDO_OK)
		sweep_free(s);
}

void rc_sweep(struct pando *c, const char *path, const char *name_begins)
{
	struct sweep *s = calloc(1, sizeof *s);
	if (s != NULL) {
		s->path = strdup(path);
		s->begins = name_begins == NULL ? NULL : strdup(name_begins);
	}
	if (s != NULL && s->path != NULL && (name_begins == NULL || s->begins != NULL)) {
		sweep_ask(c, s);
		return;
	}
	/* no memory to remember it by: once, then, and the session's end has to do the rest */
	sweep_free(s);
	if (name_begins == NULL)
		pando_delete_async(c, path, PANDO_ANY_VERSION, PANDO_FOREVER, NULL, NULL);
}
