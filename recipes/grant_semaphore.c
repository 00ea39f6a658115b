/* Semaphores: whoever wants a lease first takes the lock that stands before the leases, and keeps
 * it until the lease is had. So one at a time looks at the leases, however many wait: Curator's
 * InterProcessSemaphoreV2.
 *
 * How many there are is given, or stands in the node path/count, as Curator's SharedCount writes
 * it.
 *
 * A slot's number is part of its lease's name. The gate's holder waits for a free lease, picks the lowest free number,
 * and only then creates its node. Nobody else can pick meanwhile. If its gate is deleted before the create, it hears of
 * that before it can hold, since events and replies come in order. */
#include "recipes/grant_int.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/locks/lock_queue.h"

#define COUNT_BYTES 4u
#define PROBE_MS 50
#define LIMIT_BYTES sizeof(RC_LIMIT_PREFIX "2147483647-")

struct semaphore {
	struct pando_grant grant;
	int fixed; /* leases; 0: those of the node */
	char limit_text[LIMIT_BYTES]; /* for rc_limit_of; empty unless the limit is fixed */
	bool has_warned;              /* of another limit */
	char gate_infix[LIMIT_BYTES + sizeof "lock-"];
	char *count_path;
	struct pando_watch *count_watch;
	struct rc_calls calls; /* for the count and the probes */
	struct rc_claim gate;
	struct rc_claim lease;
	struct {
		struct pando_timer *timer;
		bool running;
		int32_t cversion; /* of the leases' directory, */
		int unchanged_ms; /* and for how long it has been that */
	} probe;
	struct {
		struct pando_watch *watch; /* on the leases; NULL if it wants no slot */
		int number;
		char infix[LIMIT_BYTES + sizeof RC_SLOT_PREFIX "2147483647-lease-"];
	} slot;
	char *kazoo_gate; /* NULL once it is known not to exist */
};

static struct semaphore *semaphore_of(struct pando_grant *g) { return (struct semaphore *)g; }

static void fail(struct semaphore *s, int result)
{
	s->grant.kind->drop(&s->grant);
	grant_failed(&s->grant, result);
}

/* NULL if the reply is of no interest. */
static struct semaphore *answered(void *arg, const struct pando_reply *reply)
{
	struct semaphore *s = arg;
	return rc_answered(&s->calls) && reply->result != PANDO_CLOSED ? s : NULL;
}

static void forget_requests(struct semaphore *s)
{
	rc_forget(&s->calls);
	rc_withdraw(&s->calls, s->grant.client, s, false);
	pando_timer_stop(s->probe.timer);
	s->probe.running = false;
}

/* Goes by names that were read anyway. The log's callback may drop or free the semaphore. */
static void warn_of_other_limit(struct semaphore *s, const char *const *names, size_t count)
{
	int other = s->fixed > 0 && !s->has_warned ? lock_other_limit(names, count, s->fixed) : 0;
	if (other == 0)
		return;
	char text[400];
	snprintf(text, sizeof text,
		"%.200s: this semaphore allows %d at once, but another contender allows %d, so some may "
		"wait although there is room; give all the same number",
		s->grant.path, s->fixed, other);
	s->has_warned = true;
	pando_guard_log(s->grant.client, PANDO_LOG_WARNING, text);
}

/* --- a try that finds the gate taken ---------------------------------------------------------- */

/* While leases are free, those ahead only pass through the gate, so a try waits for them. Going round the gate would
 * overtake waiters and hand out fencing tokens out of order. The try fails once the leases are all taken, or have not
 * changed for a tenth of the session timeout: the gate's holder may have died. */
static void probe_seen(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct semaphore *s = answered(arg, reply);
	if (s == NULL)
		return;
	bool exists = reply->result == PANDO_OK;
	if (exists && reply->stat->cversion != s->probe.cversion) {
		s->probe.cversion = reply->stat->cversion;
		s->probe.unchanged_ms = 0;
	}
	s->probe.unchanged_ms += PROBE_MS;
	if ((exists && (size_t)reply->stat->num_children >= s->lease.room) ||
		s->probe.unchanged_ms > pando_session_timeout(c) / 10)
		fail(s, PANDO_TIMED_OUT);
	else
		pando_timer_start(s->probe.timer, PROBE_MS);
}

static void probe_leases(struct semaphore *s)
{
	int rc = pando_exists_async(
		s->grant.client, s->lease.dir, NULL, PANDO_FOREVER, probe_seen, s);
	if (rc_asked(&s->calls, rc) != PANDO_OK)
		fail(s, rc);
}

static void gate_waits(struct rc_claim *k)
{
	struct semaphore *s = k->owner;
	if (s->lease.only_now && !s->probe.running) {
		s->probe.running = true;
		s->probe.unchanged_ms = 0;
		pando_timer_start(s->probe.timer, 0);
	}
	const char *ahead[RC_AHEAD] = { k->ahead[0].name ?: "", k->ahead[1].name ?: "" };
	warn_of_other_limit(s, ahead, RC_AHEAD);
}

/* --- picking a slot --------------------------------------------------------------------------- */

static void count_ask(struct semaphore *s);

static bool is_picking(const struct semaphore *s)
{
	return s->slot.watch != NULL && s->gate.phase == RC_HELD && s->lease.phase == RC_IDLE;
}

static void slots_event(struct pando *c, const struct pando_event *event, void *arg)
{
	if (event->type != PANDO_EVENT_ENDED && is_picking(arg))
		count_ask(arg);
}

static void pick_slot(struct semaphore *s, const struct pando_reply *leases)
{
	int number = lock_free_slot(leases->names, leases->names_count, s->lease.room);
	if (number >= 0) {
		s->slot.number = number;
		snprintf(s->slot.infix, sizeof s->slot.infix, "%s" RC_SLOT_PREFIX "%d-lease-",
			s->limit_text, number);
		s->lease.infix = s->slot.infix;
		rc_claim_ask(&s->lease);
	} else if (number == LOCK_NO_MEMORY) {
		fail(s, PANDO_NO_MEMORY);
	} else if (s->lease.only_now) {
		fail(s, PANDO_TIMED_OUT);
	}
}

static void slots_seen(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct semaphore *s = answered(arg, reply);
	if (s == NULL || !is_picking(s))
		return;
	RC_HOLD(&s->grant.refs);
	warn_of_other_limit(s, reply->names, reply->names_count);
	if (!is_picking(s))
		return;
	if (reply->result == PANDO_OK || reply->result == PANDO_NO_NODE)
		pick_slot(s, reply);
	else if (reply->result == PANDO_CONNECTION_LOST)
		count_ask(s);
	else
		fail(s, reply->result);
}

static void slots_ask(struct semaphore *s)
{
	int rc = pando_children_async(
		s->grant.client, s->lease.dir, s->slot.watch, PANDO_FOREVER, slots_seen, s);
	if (rc_asked(&s->calls, rc) != PANDO_OK)
		fail(s, rc);
}

/* --- how many --------------------------------------------------------------------------------- */

static void count_event(struct pando *c, const struct pando_event *event, void *arg)
{
	(void)c;
	struct semaphore *s = arg;
	/* who has a lease keeps it, whatever becomes of the number */
	if (event->type != PANDO_EVENT_ENDED && (s->lease.phase != RC_IDLE || is_picking(s)) &&
		s->lease.phase != RC_HELD)
		count_ask(s);
}

static size_t count_in(const struct pando_reply *reply)
{
	const unsigned char *b = reply->data;
	if (reply->data_len != COUNT_BYTES || b[0] > 0x7f)
		return 0;
	return (size_t)b[0] << 24 | (size_t)b[1] << 16 | (size_t)b[2] << 8 | b[3];
}

static void count_known(struct semaphore *s, size_t room)
{
	s->lease.room = room;
	if (s->probe.running) {
		probe_leases(s);
	} else if (is_picking(s)) {
		slots_ask(s);
	} else if (s->lease.phase == RC_IDLE) {
		rc_claim_ask(&s->lease);
	} else if ((size_t)s->slot.number >= room) { /* picked before the limit was lowered */
		s->grant.kind->drop(&s->grant);
		s->grant.kind->ask(&s->grant);
	} else {
		rc_claim_look(&s->lease);
	}
}

static void count_seen(struct pando *c, const struct pando_reply *reply, void *arg)
{
	(void)c;
	struct semaphore *s = answered(arg, reply);
	if (s == NULL || s->lease.phase == RC_HELD)
		return;
	size_t room = reply->result == PANDO_OK ? count_in(reply) : 0;
	if (room == 0) {
		/* nobody has said how many: that is the caller's mistake, not a reason to wait for ever */
		fail(s, reply->result == PANDO_OK ? PANDO_BAD_ANSWER : reply->result);
		return;
	}
	count_known(s, room);
}

static void count_ask(struct semaphore *s)
{
	if (s->fixed > 0) {
		count_known(s, (size_t)s->fixed);
		return;
	}
	int rc = pando_get_async(
		s->grant.client, s->count_path, s->count_watch, PANDO_FOREVER, count_seen, s);
	if (rc_asked(&s->calls, rc) != PANDO_OK)
		fail(s, rc);
}

static void probe_due(struct pando *c, void *arg) { count_ask(arg); }

/* --- the gate, then the lease ----------------------------------------------------------------- */

static void gate_news(struct rc_claim *k, enum rc_news news, int result)
{
	struct semaphore *s = k->owner;
	switch (news) {
	case RC_TAKEN:
		forget_requests(s);
		count_ask(s);
		break;
	case RC_LOST: /* somebody deleted it: stand in the line again, with all that belongs to it */
		forget_requests(s);
		rc_claim_drop(&s->lease);
		rc_claim_ask(k);
		break;
	case RC_ASKED:
		break;
	case RC_FAILED:
		fail(s, result);
		break;
	}
}

static void lease_news(struct rc_claim *k, enum rc_news news, int result)
{
	struct semaphore *s = k->owner;
	switch (news) {
	case RC_TAKEN:
		rc_claim_drop(&s->gate);
		grant_taken(&s->grant, k->fence, k->node, k->revoked);
		break;
	case RC_LOST:
		forget_requests(s);
		grant_lost(&s->grant, result);
		break;
	case RC_ASKED:
		grant_revoked(&s->grant);
		break;
	case RC_FAILED:
		gate_news(k, news, result);
		break;
	}
}

/* For free; NULL without memory. */
static char *kazoo_gate_of(const char *path)
{
	size_t size = strlen(path) + sizeof RC_KAZOO_GATE;
	char *gate = malloc(size);
	if (gate != NULL)
		snprintf(gate, size, "%s" RC_KAZOO_GATE, path);
	return gate;
}

static bool kazoo_ask(struct semaphore *s);

static void kazoo_seen(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct semaphore *s = answered(arg, reply);
	if (s == NULL)
		return;
	if (reply->result == PANDO_CONNECTION_LOST) {
		kazoo_ask(s);
	} else if (reply->result == PANDO_NO_NODE || reply->result == PANDO_NO_AUTH) {
		free(s->kazoo_gate); /* a recipe needs no permission outside its own directories */
		s->kazoo_gate = NULL;
	} else {
		fail(s, reply->result ?: PANDO_NODE_EXISTS);
	}
}

/* kazoo's Semaphore takes each child of the path for a lease. The reply precedes that of the gate's create, and so the
 * creation of any directory. False: the semaphore has failed. */
static bool kazoo_ask(struct semaphore *s)
{
	int rc = pando_exists_async(
		s->grant.client, s->kazoo_gate, NULL, PANDO_FOREVER, kazoo_seen, s);
	if (rc_asked(&s->calls, rc) != PANDO_OK)
		fail(s, rc);
	return rc == PANDO_OK;
}

static void semaphore_ask(struct pando_grant *g)
{
	struct semaphore *s = semaphore_of(g);
	s->lease.only_now = g->only_now;
	if (s->kazoo_gate == NULL || kazoo_ask(s))
		rc_claim_ask(&s->gate);
}

static void semaphore_drop(struct pando_grant *g)
{
	struct semaphore *s = semaphore_of(g);
	forget_requests(s);
	rc_claim_drop(&s->lease);
	rc_claim_drop(&s->gate);
}

static void semaphore_expired(struct pando_grant *g)
{
	struct semaphore *s = semaphore_of(g);
	forget_requests(s);
	rc_claim_expired(&s->lease);
	rc_claim_expired(&s->gate);
}

static void semaphore_done(struct pando_grant *g)
{
	struct semaphore *s = semaphore_of(g);
	rc_claim_done(&s->lease);
	rc_claim_done(&s->gate);
	pando_watch_free(s->count_watch);
	pando_timer_free(s->probe.timer);
	pando_watch_free(s->slot.watch);
	free(s->kazoo_gate);
	free(s->count_path);
}

static const struct grant_kind semaphore_kind = {
	.ask = semaphore_ask,
	.drop = semaphore_drop,
	.expired = semaphore_expired,
	.done = semaphore_done,
};

struct pando_grant *pando_semaphore_new(
	struct pando *c, const char *path, int leases, const struct pando_grant_options *options)
{
	if (leases < 0)
		return rc_new_error(PANDO_INVALID, "the number of leases must not be negative");
	struct semaphore *s = calloc(1, sizeof *s);
	if (s == NULL)
		return rc_new_failed(c);
	PANDO_GUARD(c);
	if (!grant_init(&s->grant, &semaphore_kind, c, path, options))
		return NULL;
	s->calls.owner = &s->grant.refs;
	s->fixed = leases;
	if (leases > 0)
		snprintf(s->limit_text, sizeof s->limit_text, RC_LIMIT_PREFIX "%d-", leases);
	snprintf(s->gate_infix, sizeof s->gate_infix, "%slock-", s->limit_text);
	s->kazoo_gate = kazoo_gate_of(path);
	s->count_path = rc_join(path, RC_COUNT);
	s->count_watch = pando_watch_new(c, count_event, s);
	s->probe.timer = pando_timer_new(c, probe_due, s);
	char *gate = rc_join(path, "locks"), *room = rc_join(path, RC_LEASES);
	bool good = s->count_path != NULL && s->count_watch != NULL && gate != NULL &&
		    room != NULL && s->probe.timer != NULL && s->kazoo_gate != NULL &&
		    grant_claim_init(&s->grant, &s->gate, gate, s->gate_infix, gate_news) &&
		    grant_claim_init(&s->grant, &s->lease, room, "lease-", lease_news);
	free(gate);
	free(room);
	s->gate.waits = gate_waits;
	s->lease.twin = &s->gate;
	s->lease.foreign.path = s->grant.path;
	s->lease.foreign.for_semaphore = true;
	if (good)
		return &s->grant;
	pando_grant_free(&s->grant);
	return rc_new_failed(c);
}

struct pando_grant *pando_slot_new(
	struct pando *c, const char *path, int leases, const struct pando_grant_options *options)
{
	PANDO_GUARD(c);
	struct pando_grant *g = pando_semaphore_new(c, path, leases, options);
	if (g == NULL || (semaphore_of(g)->slot.watch = pando_watch_new(c, slots_event, g)) != NULL)
		return g;
	pando_grant_free(g);
	return rc_new_failed(c);
}

static int slot_of_node(const char *node)
{
	return node != NULL ? rc_slot_of(strrchr(node, '/') ?: node) : -1;
}

int pando_grant_slot(struct pando_grant *g)
{
	if (g == NULL || !rc_lock(g->client, &g->mutex))
		return -1;
	int slot = slot_of_node(grant_node_for_caller(g));
	pthread_mutex_unlock(&g->mutex);
	return slot;
}

int pando_holder_slot(const pando_holder *holder)
{
	return holder != NULL ? slot_of_node(holder->node) : -1;
}

int pando_semaphore_resize_async(struct pando *c, const char *path, int leases, int timeout_ms,
	pando_result_fn *done, void *arg)
{
	if (leases < 1 || !rc_path_ok(path))
		return PANDO_INVALID;
	unsigned n = (unsigned)leases;
	const unsigned char data[COUNT_BYTES] = { (unsigned char)(n >> 24),
		(unsigned char)(n >> 16), (unsigned char)(n >> 8), (unsigned char)n };
	char *count = rc_join(path, RC_COUNT), *gate = kazoo_gate_of(path);
	int rc = count == NULL || gate == NULL
			 ? PANDO_NO_MEMORY
			 : rc_put_async(c, count, data, sizeof data, gate, timeout_ms, done, arg);
	free(gate);
	free(count);
	return rc;
}

struct resizing {
	const char *path;
	int leases;
	int timeout_ms;
};

static int start_resizing(struct pando *c, void *what, pando_result_fn *done, void *arg)
{
	const struct resizing *r = what;
	return pando_semaphore_resize_async(c, r->path, r->leases, r->timeout_ms, done, arg);
}

int pando_semaphore_resize(struct pando *c, const char *path, int leases, int timeout_ms)
{
	return rc_wait(c, start_resizing, &(struct resizing){ path, leases, timeout_ms });
}
