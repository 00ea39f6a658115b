#include "recipes/rc_foreign.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "recipes/rc_int.h"

enum { IN_FLIGHT_MAX = 64 };

struct search {
	struct rc_op op;
	struct rc_foreign *owner; /* NULL once the search is stopped */
	char *leases;             /* the directory of the leases */
	bool has_leases, in_leases;
	char **paths; /* of the candidates, the newest of a directory first */
	size_t count, asked, answered;
};

static void clear(struct search *s)
{
	while (s->count > 0)
		free(s->paths[--s->count]);
	s->asked = s->answered = 0;
	s->has_leases = s->in_leases = false;
}

static bool counts(const struct search *s, const struct pando_stat *stat)
{
	return stat->ephemeral_owner != 0 &&
	       (s->owner->czxid == NULL || stat->czxid < *s->owner->czxid);
}

static void on_watched(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct rc_op *op = rc_op_answered(arg, reply);
	if (op != NULL && reply->result == PANDO_NO_NODE)
		op->look(op);
	else if (op != NULL && reply->result != PANDO_OK)
		rc_op_finish(op, reply->result);
}

static void report(struct search *s, const char *path)
{
	RC_HOLD(&s->op.refs);
	rc_forget(&s->op.calls);
	if (!s->owner->found(strrchr(path, '/') + 1, s->owner->arg))
		rc_op_finish(&s->op, PANDO_TIMED_OUT);
	else if (!s->op.over)
		rc_op_sent(&s->op, pando_get_async(s->op.client, path, s->op.watch, PANDO_FOREVER,
					   on_watched, s));
}

static void check_candidates(struct search *s);

static void on_stat(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct search *s = (struct search *)rc_op_answered(arg, reply);
	if (s == NULL)
		return;
	const char *path = s->paths[s->answered++];
	if (reply->result == PANDO_OK && counts(s, reply->stat))
		report(s, path);
	else if (reply->result == PANDO_OK || reply->result == PANDO_NO_NODE ||
		 reply->result == PANDO_NO_AUTH)
		check_candidates(s);
	else
		rc_op_finish(&s->op, reply->result);
}

static void check_candidates(struct search *s)
{
	while (s->asked < s->count && s->asked - s->answered < IN_FLIGHT_MAX)
		if (!rc_op_sent(&s->op, pando_exists_async(s->op.client, s->paths[s->asked++], NULL,
						PANDO_FOREVER, on_stat, s)))
			return;
	if (s->answered == s->count)
		rc_op_finish(&s->op, PANDO_OK);
}

static const char *dir_of(const struct search *s)
{
	return s->in_leases ? s->leases : s->owner->path;
}

/* False without memory. ZooKeeper's pages have no Stats, so there every numbered child is a candidate. */
static bool add_candidates(struct search *s, const struct pando_reply *page)
{
	char **paths = realloc(s->paths, (s->count + page->names_count + 1) * sizeof *paths);
	if (paths == NULL)
		return false;
	s->paths = paths;
	for (size_t i = 0; i < page->names_count; i++) {
		const struct pando_stat *stat = page->parts[i].stat;
		s->has_leases = s->has_leases || strcmp(page->names[i], RC_LEASES) == 0;
		if (rc_contender_of(page->names[i], page->stat->cversion).mark == RC_OTHER ||
			(stat != NULL && !counts(s, stat)))
			continue;
		paths[s->count] = rc_join(dir_of(s), page->names[i]);
		if (paths[s->count++] == NULL)
			return false;
	}
	return true;
}

static void read_page(struct search *s, const char *after);

static void on_page(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct search *s = (struct search *)rc_op_answered(arg, reply);
	if (s == NULL)
		return;
	/* A recipe needs no permission outside its own directories. */
	int result = reply->result == PANDO_NO_NODE || reply->result == PANDO_NO_AUTH
			     ? PANDO_OK
			     : reply->result;
	if (result != PANDO_OK || !add_candidates(s, reply)) {
		rc_op_finish(&s->op, result ?: PANDO_NO_MEMORY);
	} else if (reply->path != NULL) {
		read_page(s, reply->path);
	} else if (s->has_leases && !s->in_leases) {
		s->in_leases = true;
		read_page(s, NULL);
	} else {
		check_candidates(s);
	}
}

static void read_page(struct search *s, const char *after)
{
	const struct pando_page page = { .after = after,
		.marks = s->in_leases              ? rc_blocking_infixes(RC_LEASE)
			 : s->owner->for_semaphore ? rc_any_infix()
						   : rc_unknown_infixes(),
		.flags = PANDO_PAGE_BY_SEQUENCE | PANDO_PAGE_REVERSE | PANDO_PAGE_STAT };
	rc_op_sent(&s->op, pando_children_page_async(s->op.client, dir_of(s), &page, NULL,
				   PANDO_FOREVER, on_page, s));
}

static void look(struct rc_op *op)
{
	struct search *s = (struct search *)op;
	s->owner->running = op;
	rc_forget(&op->calls);
	clear(s);
	read_page(s, NULL);
}

static void clean(struct rc_op *op)
{
	struct search *s = (struct search *)op;
	clear(s);
	free(s->paths);
	free(s->leases);
}

static void finish(struct rc_foreign *foreign, int result)
{
	foreign->running = NULL;
	if (result != PANDO_SESSION_EXPIRED && result != PANDO_CLOSED)
		foreign->done(result, foreign->arg);
}

static void on_done(struct pando *c, int result, void *arg)
{
	const struct search *s = arg;
	if (s->owner != NULL)
		finish(s->owner, result);
}

void rc_foreign_start(struct pando *c, struct rc_foreign *foreign)
{
	assert(foreign->running == NULL);
	struct search *s = malloc(sizeof *s);
	char *leases = s != NULL ? rc_join(foreign->path, RC_LEASES) : NULL;
	if (leases == NULL) {
		free(s);
		finish(foreign, PANDO_NO_MEMORY);
		return;
	}
	*s = (struct search){ .owner = foreign,
		.leases = leases,
		.op = { .client = c,
			.look = look,
			.clean = clean,
			.of_session = true,
			.internal = true,
			.done = on_done,
			.arg = s } };
	int result = rc_op_start(&s->op, PANDO_FOREVER);
	if (result != PANDO_OK)
		finish(foreign, result);
}

void rc_foreign_stop(struct rc_foreign *foreign)
{
	struct search *s = (struct search *)foreign->running;
	if (s == NULL)
		return;
	foreign->running = NULL;
	s->owner = NULL;
	rc_op_finish(&s->op, PANDO_OK);
}
