/* Several grants as one. They are asked for one after the other, in the order of their paths: two
 * who want the same meet at the first that they share, and neither has what the other waits for. */
#include "recipes/grant_int.h"

#include <stdlib.h>
#include <string.h>

struct all {
	struct pando_grant grant;
	size_t count;
	size_t had; /* the first so many are taken */
	struct pando_grant **parts;
};

static struct all *all_of(struct pando_grant *g) { return (struct all *)g; }

static void ask_next(struct all *a)
{
	int rc = grant_ask(a->parts[a->had], a->grant.only_now);
	if (rc == PANDO_OK)
		return;
	a->grant.kind->drop(&a->grant);
	grant_failed(&a->grant, rc);
}

static void part_event(struct pando_grant *part, enum pando_grant_event event, void *arg)
{
	struct all *a = arg;
	struct pando_grant *g = &a->grant;
	int result = pando_grant_result(part);
	switch (event) {
	case PANDO_GRANT_TAKEN:
		if (++a->had < a->count)
			ask_next(a);
		else
			grant_taken(g, PANDO_INVALID, NULL, false);
		break;
	case PANDO_GRANT_LOST: /* also while others are still waited for: all or none */
	case PANDO_GRANT_FAILED: {
		enum grant_phase phase = g->phase;
		g->kind->drop(g);
		if (phase == GRANT_HELD)
			grant_lost(g, result);
		else if (phase == GRANT_ASKING && event == PANDO_GRANT_LOST)
			ask_next(a);
		else if (phase == GRANT_ASKING)
			grant_failed(g, result);
		break;
	}
	case PANDO_GRANT_ASKED:
		if (g->phase == GRANT_HELD)
			grant_revoked(g);
		break;
	case PANDO_GRANT_DOUBT: /* the whole tells its own */
	case PANDO_GRANT_SURE:
		break;
	}
}

static void all_ask(struct pando_grant *g) { ask_next(all_of(g)); }

static void all_drop(struct pando_grant *g)
{
	struct all *a = all_of(g);
	a->had = 0;
	for (size_t i = a->count; i > 0; i--)
		grant_drop(a->parts[i - 1]);
}

/* The parts hear of it by themselves, before or after; what they had is gone either way. */
static void all_expired(struct pando_grant *g) { all_drop(g); }

static void all_done(struct pando_grant *g)
{
	struct all *a = all_of(g);
	for (size_t i = 0; i < a->count; i++)
		grant_free(a->parts[i]);
	free(a->parts);
}

static int all_check(struct pando_grant *g, struct pando_multi *m)
{
	struct all *a = all_of(g);
	int rc = PANDO_OK;
	for (size_t i = 0; i < a->count && rc == PANDO_OK; i++)
		rc = grant_check(a->parts[i], m);
	return rc;
}

/* Each tenure of the whole acquires all parts again, so the token of any part identifies it. */
static bool all_has_token(struct pando_grant *g, int64_t fence)
{
	struct all *a = all_of(g);
	for (size_t i = 0; i < a->count; i++)
		if (grant_has_token(a->parts[i], fence))
			return true;
	return false;
}

static const struct grant_kind all_kind = {
	.ask = all_ask,
	.drop = all_drop,
	.expired = all_expired,
	.done = all_done,
	.check = all_check,
	.has_token = all_has_token,
};

static int by_path(const void *a, const void *b)
{
	struct pando_grant *const *x = a, *const *y = b;
	return strcmp((*x)->path, (*y)->path);
}

struct pando_grant *pando_all_new(
	struct pando_grant *const *grants, size_t count, const struct pando_grant_options *options)
{
	if (count == 0)
		return rc_new_error(PANDO_INVALID, "at least one grant is needed");
	for (size_t i = 0; i < count; i++)
		if (grants[i] == NULL)
			return rc_new_error(PANDO_INVALID, "one of the grants is NULL");
	struct pando_grant **parts = malloc(count * sizeof *parts);
	if (parts == NULL)
		return rc_new_error(PANDO_NO_MEMORY, NULL);
	memcpy(parts, grants, count * sizeof *parts);
	qsort(parts, count, sizeof *parts, by_path);
	bool good = true;
	for (size_t i = 0; i < count; i++)
		good = good && parts[i]->client == parts[0]->client &&
		       (i == 0 || strcmp(parts[i]->path, parts[i - 1]->path) != 0);
	struct all *a = good ? calloc(1, sizeof *a) : NULL;
	if (a == NULL) {
		free(parts);
		return good ? rc_new_error(PANDO_NO_MEMORY, NULL)
			    : rc_new_error(PANDO_INVALID,
				      "the grants must have one client and different paths");
	}
	PANDO_GUARD(parts[0]->client);
	if (!grant_init(&a->grant, &all_kind, parts[0]->client, parts[0]->path, options)) {
		free(parts);
		return NULL;
	}
	a->grant.fence = PANDO_INVALID;
	a->count = count;
	a->parts = parts;
	for (size_t i = 0; i < count; i++) {
		parts[i]->options.fn = part_event;
		parts[i]->options.arg = a;
		parts[i]->sweeps.parent = &a->grant.sweeps;
		parts[i]->options.again = false;
		parts[i]->options.reentrant = false;
		parts[i]->is_part = true;
		parts[i]->times = 1;
		grant_drop(parts[i]); /* it must be acquired in its turn */
	}
	return &a->grant;
}
