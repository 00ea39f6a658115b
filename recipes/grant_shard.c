#include "recipes/grant_shard.h"

#include <stdio.h>
#include <stdlib.h>

static struct shard_grant *shard_of(struct pando_grant *g) { return (struct shard_grant *)g; }

static void on_news(struct rc_claim *k, enum rc_news news, int result)
{
	struct pando_grant *g = k->owner;
	if (news == RC_TAKEN)
		grant_taken(g, k->fence, k->node, k->revoked);
	else if (news == RC_ASKED)
		grant_revoked(g);
	else
		grant_failed(g, result); /* which is a loss if it is held */
}

static void report_change(struct pando_grant *g)
{
	if (!g->freed)
		shard_of(g)->changed(g->options.arg);
}

static void on_wait(struct rc_claim *k) { report_change(k->owner); }

static void ask(struct pando_grant *g)
{
	if (shard_of(g)->may_ask)
		rc_claim_ask(&shard_of(g)->claim);
	else
		grant_failed(g, PANDO_SESSION_EXPIRED);
}

static void drop(struct pando_grant *g)
{
	rc_claim_drop(&shard_of(g)->claim);
	report_change(g);
}

static void expire(struct pando_grant *g) { rc_claim_expired(&shard_of(g)->claim); }
static void done(struct pando_grant *g) { rc_claim_done(&shard_of(g)->claim); }

static const struct grant_kind shard_kind = {
	.ask = ask, .drop = drop, .expired = expire, .done = done, .needs_token = true
};

/* Returns the end of the infix, which all claims to the shard have in common. */
static const char *shard_infix(struct shard_name name, char ret_text[SHARD_INFIX_BYTES])
{
	int len = snprintf(ret_text, SHARD_INFIX_BYTES, SHARD_OWNER_FORMAT, name.count,
		(unsigned long long)name.tag);
	size_t left = SHARD_INFIX_BYTES - (size_t)len;
	if (name.number == SHARD_WORKER)
		(void)snprintf(ret_text + len, left, SHARD_WORKER_INFIX);
	else
		(void)snprintf(ret_text + len, left, SHARD_CLAIM_INFIX "%d-", name.number);
	return ret_text + len;
}

struct shard_grant *shard_grant_new(struct pando *c, const char *dir, struct shard_name name,
	const struct pando_grant_options *options, void (*changed)(void *arg))
{
	struct shard_grant *s = calloc(1, sizeof *s);
	if (s == NULL || !grant_init(&s->grant, &shard_kind, c, dir, options))
		return NULL;
	s->grant.is_part = true;
	s->name = name;
	s->changed = changed;
	if (!grant_claim_init(&s->grant, &s->claim, dir, s->infix, on_news)) {
		grant_free(&s->grant);
		return NULL;
	}
	s->marks[0] = shard_infix(name, s->infix);
	if (name.number == SHARD_WORKER) {
		s->claim.room = 1; /* it waits for leases, of which there are none */
		return s;
	}
	(void)snprintf(s->signed_mark, sizeof s->signed_mark, "%s-", s->marks[0]);
	s->marks[1] = s->signed_mark;
	s->claim.marks = s->marks;
	s->claim.optional = true;
	s->claim.waits = on_wait;
	return s;
}

void shard_grant_ask(struct shard_grant *s)
{
	s->is_asked = false;
	s->may_ask = true;
	(void)grant_ask(&s->grant, false); /* it is refused only when the client is closed */
	s->may_ask = false;
}
