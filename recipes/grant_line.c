/* Grants that are the first place in a line: locks, read and write locks, leadership. */
#include "recipes/grant_int.h"

#include <stdlib.h>
#include <string.h>

#include "recipes/grant_mixed.h"

struct line {
	struct pando_grant grant;
	bool write;
	const char *infix; /* Curator's */
	struct rc_claim claim;
	/* A write lock that became a read lock: the place of a reader, while that is being made and from then on. */
	struct rc_claim turned;
};

static struct line *line_of(struct pando_grant *g) { return (struct line *)g; }

static void claim_news(struct rc_claim *k, enum rc_news news, int result)
{
	struct pando_grant *g = k->owner;
	switch (news) {
	case RC_TAKEN:
		grant_mixed_start(g, k);
		grant_taken(g, k->fence, k->node, k->revoked);
		break;
	case RC_LOST:
		rc_claim_drop(&line_of(g)->turned);
		grant_mixed_stop(g);
		grant_lost(g, result);
		break;
	case RC_ASKED:
		grant_revoked(g);
		break;
	case RC_FAILED:
		rc_claim_drop(&line_of(g)->turned);
		grant_mixed_stop(g);
		grant_failed(g, result);
		break;
	}
}

/* Readers may come in only when no writer stands between our two places: one that does has its turn
 * after the first of them has gone, and would write while we read. Then the first place stays, and
 * readers wait. */
static void turned_news(struct rc_claim *k, enum rc_news news, int result)
{
	struct pando_grant *g = k->owner;
	struct line *l = line_of(g);
	switch (news) {
	case RC_TAKEN:
		rc_claim_drop(&l->claim);
		grant_moved(g, k->fence, k->node);
		if (k->revoked)
			grant_revoked(g);
		break;
	case RC_FAILED:
		if (l->claim.phase == RC_IDLE) /* else the first place stands */
			claim_news(k, news, result);
		break;
	case RC_LOST:
	case RC_ASKED:
		claim_news(k, news, result);
		break;
	}
}

static void claim_waits(struct rc_claim *k)
{
	for (size_t i = 0; i < RC_AHEAD; i++)
		grant_mixed_check(k->owner, k, k->ahead[i].name);
}

static void claim_meets(struct rc_claim *k, const char *name) { grant_mixed_check(k->owner, k, name); }

static void line_ask(struct pando_grant *g)
{
	struct line *l = line_of(g);
	enum rc_mark mark = l->claim.shared ? RC_SHARED : RC_EXCLUSIVE;
	l->claim.infix = g->kazoo ? rc_kazoo_infix(mark) : l->infix;
	l->turned.infix = g->kazoo ? rc_kazoo_infix(RC_SHARED) : "__READ__";
	l->claim.universal_infix = g->curator ? NULL : rc_universal_infix(l->infix, g->kazoo);
	l->turned.universal_infix = g->curator ? NULL : rc_universal_infix("__READ__", g->kazoo);
	l->claim.dir_stays = l->turned.dir_stays = g->kazoo;
	l->claim.waits = claim_waits;
	l->claim.meets = claim_meets;
	l->claim.foreign.path = l->turned.foreign.path = g->path;
	g->mixed.reported = false;
	l->claim.only_now = g->only_now;
	rc_claim_ask(&l->claim);
}

static void line_drop(struct pando_grant *g)
{
	grant_mixed_stop(g);
	rc_claim_drop(&line_of(g)->claim);
	rc_claim_drop(&line_of(g)->turned);
}

static void line_expired(struct pando_grant *g)
{
	grant_mixed_stop(g);
	rc_claim_expired(&line_of(g)->claim);
	rc_claim_expired(&line_of(g)->turned);
}

static void line_done(struct pando_grant *g)
{
	rc_claim_done(&line_of(g)->claim);
	rc_claim_done(&line_of(g)->turned);
}

static const struct grant_kind line_kind = {
	.ask = line_ask,
	.drop = line_drop,
	.expired = line_expired,
	.done = line_done,
};

bool grant_claim_init(struct pando_grant *g, struct rc_claim *claim, const char *dir,
	const char *infix, void (*news)(struct rc_claim *claim, enum rc_news news, int result))
{
	if (!rc_claim_init(claim, &g->refs, g->client, dir))
		return false;
	claim->sweeps = &g->sweeps;
	claim->news = news;
	claim->infix = infix;
	claim->id = g->id;
	claim->acl = g->acl;
	return true;
}

static struct pando_grant *line_new(struct pando *c, const char *path, const char *infix,
	const struct pando_grant_options *options)
{
	struct line *l = calloc(1, sizeof *l);
	if (l == NULL)
		return rc_new_failed(c);
	PANDO_GUARD(c);
	if (!grant_init(&l->grant, &line_kind, c, path, options))
		return NULL;
	l->infix = infix;
	if (grant_claim_init(&l->grant, &l->claim, path, infix, claim_news) &&
		grant_claim_init(&l->grant, &l->turned, path, "__READ__", turned_news))
		return &l->grant;
	pando_grant_free(&l->grant);
	return rc_new_failed(c);
}

struct pando_grant *pando_lock_new(
	struct pando *c, const char *path, const struct pando_grant_options *options)
{
	return line_new(c, path, "lock-", options);
}

struct pando_grant *pando_leader_new(
	struct pando *c, const char *path, const struct pando_grant_options *options)
{
	return line_new(c, path, "latch-", options);
}

struct pando_grant *pando_read_lock_new(
	struct pando *c, const char *path, const struct pando_grant_options *options)
{
	struct pando_grant *g = line_new(c, path, "__READ__", options);
	if (g != NULL)
		line_of(g)->claim.shared = true;
	return g;
}

struct pando_grant *pando_write_lock_new(
	struct pando *c, const char *path, const struct pando_grant_options *options)
{
	struct pando_grant *g = line_new(c, path, "__WRIT__", options);
	if (g != NULL)
		line_of(g)->write = true;
	return g;
}

/* NULL, for which the guard's result is PANDO_INVALID, unless the grant is a line. */
static struct pando *client_of_line(const struct pando_grant *g)
{
	return g != NULL && g->kind == &line_kind ? g->client : NULL;
}

int pando_write_lock_to_read(struct pando_grant *g)
{
	PANDO_GUARD(client_of_line(g));
	struct line *l = line_of(g);
	if (guard.result != PANDO_OK || !l->write || g->phase != GRANT_HELD)
		return guard.result ?: PANDO_INVALID;
	if (l->turned.phase != RC_IDLE)
		return PANDO_OK;
	l->turned.shared = true;
	l->turned.passes = rc_claim_name(&l->claim);
	l->turned.only_now = true;
	rc_claim_ask(&l->turned);
	return PANDO_OK;
}

static int use_names(struct pando_grant *g, bool kazoo)
{
	PANDO_GUARD(client_of_line(g));
	if (guard.result != PANDO_OK || g->phase != GRANT_IDLE)
		return guard.result ?: PANDO_WRONG_TIME;
	g->kazoo = kazoo;
	g->curator = !kazoo;
	return PANDO_OK;
}

int pando_grant_use_kazoo_names(struct pando_grant *g) { return use_names(g, true); }
int pando_grant_use_curator_names(struct pando_grant *g) { return use_names(g, false); }

int pando_grant_on_mixed(struct pando_grant *g, pando_mixed_fn *fn, void *arg)
{
	struct pando *c = client_of_line(g);
	const struct pando_guard guard = pando_guard_enter(c);
	int rc = guard.result ?: g->phase != GRANT_IDLE ? PANDO_WRONG_TIME : PANDO_OK;
	bool replaces = rc == PANDO_OK && g->mixed.fn != NULL;
	if (rc == PANDO_OK) {
		g->mixed.fn = fn;
		g->mixed.arg = arg;
	}
	pando_guard_leave(&guard);
	if (replaces)
		rc_await_callback(c);
	return rc;
}
