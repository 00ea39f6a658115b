/* Looking at what others have. */
#include "recipes/rc_int.h"

#include <pando/grant.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/locks/lock_guess.h"
#include "common/locks/lock_queue.h"

#define FRONT_PLACES 4

/* --- holders ---------------------------------------------------------------------------------- */

static void holder_done(struct pando_holder *h)
{
	free((void *)(uintptr_t)h->node);
	free((void *)(uintptr_t)h->id);
}

void pando_holders_free(struct pando_holders *all)
{
	if (all == NULL)
		return;
	for (size_t i = 0; i < all->count; i++)
		holder_done(&all->holders[i]);
	free(all->holders);
	free(all);
}

static void holders_remove(struct pando_holders *all, size_t i)
{
	holder_done(&all->holders[i]);
	all->count--;
	memmove(&all->holders[i], &all->holders[i + 1], (all->count - i) * sizeof *all->holders);
}

/* Adds the nodes of places below dir. False: no memory. */
static bool holders_add(
	struct pando_holders *all, const char *dir, const struct rc_place *places, size_t count)
{
	struct pando_holder *more =
		realloc(all->holders, (all->count + count + 1) * sizeof *all->holders);
	if (more == NULL)
		return false;
	all->holders = more;
	for (size_t i = 0; i < count; i++) {
		more[all->count] = (struct pando_holder){ .node = rc_join(dir, places[i].name) };
		if (more[all->count].node == NULL)
			return false;
		all->count++;
	}
	return true;
}

/* Puts them in their order. False: no memory. */
static bool find_holders(struct pando_holders *all, const char *path)
{
	size_t count = all->count, skipped = path[1] != 0 ? strlen(path) + 1 : 1;
	struct rc_place *places = malloc((count + 1) * sizeof *places);
	struct pando_holder *ordered = places != NULL ? malloc((count + 1) * sizeof *ordered) : NULL;
	if (ordered == NULL) {
		free(places);
		return false;
	}
	for (size_t i = 0; i < count; i++) {
		places[i] = rc_listed_place(all->holders[i].node + skipped);
		places[i].czxid = all->holders[i].fence;
		places[i].session = all->holders[i].session;
		places[i].index = i;
	}
	all->held = lock_arrange(places, &count);
	for (size_t i = 0; i < count; i++) {
		ordered[i] = all->holders[places[i].index];
		all->holders[places[i].index] = (struct pando_holder){ 0 };
	}
	for (size_t i = 0; i < all->count; i++)
		holder_done(&all->holders[i]);
	free(all->holders);
	free(places);
	all->holders = ordered;
	all->count = count;
	return true;
}

/* --- reading them ----------------------------------------------------------------------------- */

struct looking {
	struct rc_op op;
	char *path;
	/* Whose places are read: a semaphore has those with leases, and then those that wait for one. */
	enum { LINE, LEASES, LOCKS, KAZOOS_GATE } line;
	struct pando_holders *all;
	size_t seen; /* so many of them have been read, the others have only their node */
	bool whole;  /* the line is listed, not only its front */
	bool tied;   /* some have RC_LAST_NUMBER, so only their creation orders them */
	bool checks; /* whether fence is current: who waits does not matter */
	int64_t fence;
	pando_holders_fn *done;
	void *arg;
};

static void looking_clean(struct rc_op *op)
{
	struct looking *k = (struct looking *)op;
	pando_holders_free(k->all);
	free(k->path);
}

static int fence_found(const struct pando_holders *all, int64_t fence)
{
	for (size_t i = 0; i < all->held; i++)
		if (all->holders[i].fence == fence)
			return PANDO_OK;
	return PANDO_NO_NODE;
}

static void look_at_next(struct looking *k);

static void place_seen(struct pando *c, const struct pando_reply *reply, void *arg)
{
	(void)c;
	struct looking *k = (struct looking *)rc_op_answered(arg, reply);
	if (k == NULL)
		return;
	int rc = reply->result;
	bool is_ephemeral = rc == PANDO_OK && reply->stat->ephemeral_owner != 0;
	bool is_data = (rc == PANDO_OK || rc == PANDO_NO_AUTH) &&
		       lock_classify_listed(k->all->holders[k->seen].node, is_ephemeral) == LOCK_NONE;
	if (rc == PANDO_NO_NODE || is_data) {
		holders_remove(k->all, k->seen);
		rc = PANDO_OK;
	} else if (rc == PANDO_OK) {
		struct pando_holder *h = &k->all->holders[k->seen++];
		h->id = strndup(reply->data == NULL ? "" : reply->data, reply->data_len);
		h->fence = reply->stat->czxid;
		h->session = reply->stat->ephemeral_owner;
		h->since = reply->stat->ctime;
		rc = h->id == NULL ? PANDO_NO_MEMORY : PANDO_OK;
	}
	if (rc == PANDO_OK)
		look_at_next(k);
	else
		rc_op_finish(&k->op, rc);
}

static void read_line(struct looking *k);

static void look_at_next(struct looking *k)
{
	for (size_t i = rc_op_in_flight(&k->op); i < RC_WINDOW && k->seen + i < k->all->count; i++)
		if (!rc_op_sent(&k->op, pando_get_async(k->op.client, k->all->holders[k->seen + i].node,
						NULL, PANDO_FOREVER, place_seen, k)))
			return;
	if (k->seen < k->all->count)
		return;
	int rc = find_holders(k->all, k->path) ? PANDO_OK : PANDO_NO_MEMORY;
	if (rc == PANDO_OK && k->checks)
		rc = fence_found(k->all, k->fence);
	if (rc == PANDO_NO_NODE && !k->whole) { /* the front does not show a semaphore */
		k->line = LEASES;
		read_line(k);
	} else {
		rc_op_finish(&k->op, rc);
	}
}

static bool is_semaphore(const struct pando_reply *names)
{
	bool leases = false;
	for (size_t i = 0; i < names->names_count; i++)
		leases = leases || strcmp(names->names[i], RC_LEASES) == 0;
	return leases;
}

/* Adds the children that are named like leases of kazoo's Semaphore. False: no memory. */
static bool add_kazoos_leases(struct looking *k, const struct pando_reply *names)
{
	bool good = true;
	for (size_t i = 0; good && i < names->names_count; i++)
		if (rc_is_kazoos_lease(names->names[i]))
			good = holders_add(k->all, k->path, &(struct rc_place){ .name = names->names[i] }, 1);
	return good;
}

/* They are the last, and without that lock they are no leases. */
static void drop_kazoos_leases(struct pando_holders *all)
{
	while (all->count > 0 && rc_is_kazoos_lease(strrchr(all->holders[all->count - 1].node, '/') + 1))
		holders_remove(all, all->count - 1);
}

/* False: no memory. */
static bool take_line(struct looking *k, const char *dir, const struct pando_reply *names)
{
	size_t count;
	/* Only a holder has a token, and it has waited for the foreign contenders. */
	int cversion = k->checks || k->line != LINE || names->stat == NULL ? 0 : names->stat->cversion;
	struct rc_place *places = rc_places(names->names, names->names_count, cversion, &count);
	if (places == NULL)
		return false;
	bool semaphore = k->line == LINE && is_semaphore(names);
	/* With who is next at a semaphore: it may have been told that it has its lease, and the server
	 * not yet that it has heard. */
	size_t held = k->line == LOCKS ? 0 : lock_count_holders(places, count);
	for (size_t i = 0; i < count; i++)
		k->tied = k->tied || places[i].number == RC_LAST_NUMBER;
	bool good = holders_add(k->all, dir, places, k->checks && !k->tied ? held : count);
	free(places);
	size_t contenders = k->all->count;
	if (good && k->line == LINE && !semaphore && !k->checks)
		good = add_kazoos_leases(k, names);
	if (!good)
		return false;
	if (k->all->count > contenders) {
		k->line = KAZOOS_GATE;
		read_line(k);
	} else if (semaphore || (k->line == LEASES && !k->checks)) {
		k->line++;
		read_line(k);
	} else {
		look_at_next(k);
	}
	return true;
}

/* For free; NULL: no memory. */
static char *line_dir(const struct looking *k)
{
	char *gate;
	if (k->line == KAZOOS_GATE)
		return asprintf(&gate, "%s" RC_KAZOO_GATE, k->path) >= 0 ? gate : NULL;
	return k->line == LINE ? strdup(k->path)
			       : rc_join(k->path, k->line == LEASES ? RC_LEASES : RC_GATE);
}

/* Whether a first page in sequence order shows all who hold the lock. */
static bool front_is_enough(const struct pando_reply *page)
{
	for (size_t i = 0; i < page->names_count; i++) {
		struct rc_place place = rc_place_of(page->names[i]);
		if (place.mark == RC_EXCLUSIVE)
			return place.number != RC_LAST_NUMBER;
	}
	return page->result != PANDO_OK || page->names_count == (size_t)page->stat->num_children;
}

/* A semaphore's leases alone do not show whether the newest is granted, so the whole semaphore is read instead. */
static void widen_to_semaphore(struct looking *k, const struct pando_reply *names)
{
	char *slash = strrchr(k->path, '/');
	if (k->line != LINE || k->checks || slash == k->path || strcmp(slash + 1, RC_LEASES) != 0)
		return;
	for (size_t i = 0; i < names->names_count && k->line == LINE; i++) {
		if (rc_place_of(names->names[i]).mark == RC_LEASE) {
			*slash = '\0';
			k->line = LEASES;
		}
	}
}

static void line_seen(struct pando *c, const struct pando_reply *reply, void *arg)
{
	(void)c;
	struct looking *k = (struct looking *)rc_op_answered(arg, reply);
	if (k == NULL)
		return;
	int rc = reply->result == PANDO_NO_NODE ? PANDO_OK : reply->result; /* nobody was there */
	if (k->line == KAZOOS_GATE && (reply->result == PANDO_NO_NODE || rc == PANDO_NO_AUTH)) {
		drop_kazoos_leases(k->all);
		look_at_next(k);
		return;
	}
	if (rc == PANDO_OK && !k->whole && !front_is_enough(reply)) {
		k->whole = true;
		read_line(k);
		return;
	}
	widen_to_semaphore(k, reply);
	char *dir = rc == PANDO_OK ? line_dir(k) : NULL;
	if (rc == PANDO_OK && (dir == NULL || !take_line(k, dir, reply)))
		rc = PANDO_NO_MEMORY;
	free(dir);
	if (rc != PANDO_OK)
		rc_op_finish(&k->op, rc);
}

static void read_line(struct looking *k)
{
	char *dir = line_dir(k);
	const struct pando_page front = { .marks = rc_blocking_infixes(RC_EXCLUSIVE),
		.limit = FRONT_PLACES,
		.flags = PANDO_PAGE_BY_SEQUENCE };
	struct pando *c = k->op.client;
	k->whole = k->whole || k->line != LINE;
	int rc = dir == NULL ? PANDO_NO_MEMORY
		 : k->whole  ? pando_children_async(c, dir, NULL, PANDO_FOREVER, line_seen, k)
			     : pando_children_page_async(
				      c, dir, &front, NULL, PANDO_FOREVER, line_seen, k);
	free(dir);
	rc_op_sent(&k->op, rc);
}

static void synced(struct pando *c, const struct pando_reply *reply, void *arg)
{
	(void)c;
	struct looking *k = (struct looking *)rc_op_answered(arg, reply);
	if (k != NULL && reply->result != PANDO_OK)
		rc_op_finish(&k->op, reply->result);
	else if (k != NULL)
		read_line(k);
}

static void looking_look(struct rc_op *op)
{
	struct looking *k = (struct looking *)op;
	rc_forget(&op->calls);
	pando_holders_free(k->all);
	k->all = calloc(1, sizeof *k->all);
	k->line = LINE;
	k->seen = 0;
	k->whole = !k->checks;
	if (k->all == NULL)
		rc_op_finish(op, PANDO_NO_MEMORY);
	else if (k->checks)
		rc_op_sent(op, pando_sync_async(op->client, k->path, PANDO_FOREVER, synced, k));
	else
		read_line(k);
}

/* NULL: no memory. */
static struct looking *looking_new(
	struct pando *c, const char *path, pando_result_fn *done, void *arg)
{
	struct looking *k = calloc(1, sizeof *k);
	if (k == NULL || (k->path = strdup(path)) == NULL) {
		free(k);
		return NULL;
	}
	k->op = (struct rc_op){
		.client = c, .look = looking_look, .clean = looking_clean, .done = done, .arg = arg
	};
	return k;
}

int pando_fence_is_current_async(struct pando *c, const char *path, int64_t fence, int timeout_ms,
	pando_result_fn *done, void *arg)
{
	if (!rc_path_ok(path))
		return PANDO_INVALID;
	struct looking *k = looking_new(c, path, done, arg);
	if (k == NULL)
		return PANDO_NO_MEMORY;
	k->checks = true;
	k->fence = fence;
	return rc_op_start(&k->op, timeout_ms);
}

static void holders_told(struct pando *c, int result, void *arg)
{
	struct looking *k = arg;
	struct pando_holders *all = result == PANDO_OK ? k->all : NULL;
	if (all != NULL)
		k->all = NULL;
	k->done(c, result, all, k->arg);
}

int pando_grant_holders_async(
	struct pando *c, const char *path, int timeout_ms, pando_holders_fn *done, void *arg)
{
	if (!rc_path_ok(path))
		return PANDO_INVALID;
	struct looking *k = looking_new(c, path, holders_told, NULL);
	if (k == NULL)
		return PANDO_NO_MEMORY;
	k->op.arg = k;
	k->done = done;
	k->arg = arg;
	return rc_op_start(&k->op, timeout_ms);
}

/* --- the same, waiting ------------------------------------------------------------------------ */

struct question {
	const char *path;
	int64_t fence;
	int timeout_ms;
	struct pando_holders *holders;
	pando_result_fn *done;
	void *arg;
};

static int start_checking(struct pando *c, void *what, pando_result_fn *done, void *arg)
{
	const struct question *q = what;
	return pando_fence_is_current_async(c, q->path, q->fence, q->timeout_ms, done, arg);
}

int pando_fence_is_current(struct pando *c, const char *path, int64_t fence, int timeout_ms)
{
	return rc_wait(c, start_checking,
		&(struct question){ .path = path, .fence = fence, .timeout_ms = timeout_ms });
}

static void holders_come(struct pando *c, int result, struct pando_holders *holders, void *arg)
{
	struct question *q = arg;
	q->holders = holders;
	q->done(c, result, q->arg);
}

static int start_holders(struct pando *c, void *what, pando_result_fn *done, void *arg)
{
	struct question *q = what;
	q->done = done;
	q->arg = arg;
	return pando_grant_holders_async(c, q->path, q->timeout_ms, holders_come, q);
}

int pando_grant_holders(
	struct pando *c, const char *path, int timeout_ms, struct pando_holders **ret_holders)
{
	struct question q = { .path = path, .timeout_ms = timeout_ms };
	int rc = rc_wait(c, start_holders, &q);
	if (rc == PANDO_OK)
		*ret_holders = q.holders;
	return rc;
}
