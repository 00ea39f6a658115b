/* What all recipes stand on: names and paths. */
#include "recipes/rc_int.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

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
	int result = pando_state(c) == PANDO_STATE_CLOSED ? PANDO_CLOSED : pando_may_wait(c);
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

/* --- creating a path -------------------------------------------------------------------------- */

/* A longer path might exceed the server's bound on parents, and is created node by node. */
#define ONE_REQUEST_PATH_BYTES 512

bool rc_can_create_parents(struct pando *c, const char *path)
{
	return pando_features(c) & PANDO_TRANSACTIONS && strlen(path) <= ONE_REQUEST_PATH_BYTES;
}

/* The requests for one path, whose answers are summed up for the caller. */
struct path_creation {
	unsigned pending;
	int result;
	pando_done_fn *done; /* NULL: not all requests were accepted */
	void *arg;
};

/* A server checks the ACL before it looks whether a node exists, so a refusal counts only if nothing below that
 * node succeeds. PANDO_NO_NODE merely follows from what happened above. */
static void path_part_created(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct path_creation *creation = arg;
	bool last = --creation->pending == 0;
	int result = reply->result;
	if (result == PANDO_NODE_EXISTS || result == PANDO_UNKNOWN ||
		result == PANDO_CONNECTION_LOST || (result == PANDO_UNIMPLEMENTED && last))
		creation->result = PANDO_OK;
	else if (result != PANDO_NO_NODE && result != PANDO_UNIMPLEMENTED)
		creation->result = result;
	if (!last)
		return;
	if (creation->done != NULL)
		creation->done(
			c, &(struct pando_reply){ .result = creation->result }, creation->arg);
	free(creation);
}

static int create_part(struct pando *c, const char *path, const struct pando_node *node,
	bool with_parents, struct path_creation *creation)
{
	pando_done_fn *done = path_part_created;
	int rc = with_parents ? pando_create_with_parents_async(
					c, path, node, node, PANDO_FOREVER, done, creation)
			      : pando_create_async(c, path, node, PANDO_FOREVER, done, creation);
	if (rc == PANDO_OK)
		creation->pending++;
	return rc;
}

static int create_path(struct pando *c, const char *path, const struct pando_acl *acl, bool stays,
	struct path_creation *creation)
{
	const struct pando_node plain = { .acl = acl };
	const struct pando_node container = { .acl = acl, .flags = PANDO_CONTAINER };
	if (rc_can_create_parents(c, path))
		return create_part(c, path, stays ? &plain : &container, true, creation);
	int rc = PANDO_OK;
	for (size_t len = 0; rc == PANDO_OK && path[len] != '\0';) {
		len += 1 + strcspn(path + len + 1, "/");
		char *part = strndup(path, len);
		if (part == NULL)
			return PANDO_NO_MEMORY;
		if (!stays)
			rc = create_part(c, part, &container, false, creation);
		/* For servers that know no containers; it finds the node there otherwise. */
		if (rc == PANDO_OK)
			rc = create_part(c, part, &plain, false, creation);
		free(part);
	}
	return rc;
}

int rc_make_dir(struct pando *c, const char *path, const struct pando_acl *acl, bool stays,
	pando_done_fn *done, void *arg)
{
	struct path_creation *creation = malloc(sizeof *creation);
	if (creation == NULL)
		return PANDO_NO_MEMORY;
	*creation = (struct path_creation){ .result = PANDO_NO_NODE, .arg = arg };
	int rc = create_path(c, path, acl, stays, creation);
	if (rc == PANDO_OK)
		creation->done = done;
	else if (creation->pending == 0)
		free(creation);
	return rc;
}

int rc_catch_up(struct pando *c, const char *path)
{
	return pando_features(c) & PANDO_EXACTLY_ONCE
		       ? PANDO_OK
		       : pando_sync_async(c, path, PANDO_FOREVER, NULL, NULL);
}

int rc_list_now(struct pando *c, const char *dir, const char *part, const char *after,
	pando_done_fn *done, void *arg)
{
	const struct pando_page page = {
		.after = after, .contains = part, .flags = PANDO_PAGE_BY_SEQUENCE | PANDO_PAGE_REVERSE
	};
	int rc = after == NULL ? rc_catch_up(c, dir) : PANDO_OK;
	return rc ?: pando_children_page_async(c, dir, &page, NULL, PANDO_FOREVER, done, arg);
}
