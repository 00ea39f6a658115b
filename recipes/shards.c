/* A worker of pando_shards(3). It follows the group, and claims or gives up shards to meet its quota.
 * common/locks/shard_plan.h has the decisions, and grant_shard.h the grants on which safety rests.
 *
 * S1  it claims shards only as a member, and from a listing that it has read after that of the group. So of two workers
 *     with different counts, the younger one sees either the older one or all of its claims
 * S2  only the program or a loss ends a tenure
 * S3  it lists the claims only while it is below its quota and none of its own is under way
 * S4  events only start a timer, which decides. So the program is never called from within a call of its own
 * S5  a worker that is refused leaves, or its share would have no owner. It keeps what it holds, because the others may
 *     be refused too. Before it joins again, it tests whether it may create nodes: each join makes others drain */
#include <pando/shards.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/locks/shard_plan.h"
#include "recipes/grant_shard.h"

static_assert(PANDO_SHARDS_MAX == SHARD_COUNT_MAX);

/* For each listing, so that the first of many workers that start together does not take everything. */
enum { CLAIMS_AT_ONCE = 32 };
/* After a release that nobody asked for, or a program that cannot use a shard would take it in a tight loop. */
enum { RETAKE_MS = 250 };

struct pando_shards {
	struct rc_object object;
	pando_shards_fn *fn;
	void *arg;
	int count;
	struct shard_grant *member;
	struct shard_grant **shards; /* by number; NULL until it is first claimed */
	struct rc_sweeps sweeps;
	struct pando_timer *timer; /* S4 */
	struct pando_timer *pause;
	struct pando_watch *group_watch, *claims_watch;
	struct shard_group group;
	bool knows_group; /* no change of it is unread */
	bool may_claim;   /* no older worker has another count */
	bool has_listed;  /* the claims, and nothing has changed since */
	bool must_probe;  /* S5 */
	bool is_pausing;  /* it claims nothing, for RETAKE_MS */
	bool is_leaving;
	struct rc_op *departure; /* the call of pando_shards_leave that waits */
	char *rival;             /* a node with another count */
	_Atomic int other_count;
};

struct departure {
	struct rc_op op;
	struct pando_shards *shards;
};

static void schedule(struct pando_shards *s)
{
	if (!s->object.freed)
		pando_timer_start(s->timer, 0);
}

static void on_change(void *arg)
{
	struct pando_shards *s = arg;
	s->has_listed = false;
	schedule(s);
}

static void on_paused(struct pando *c, void *arg)
{
	struct pando_shards *s = arg;
	s->is_pausing = false;
	on_change(s);
}

static void on_sweep(struct rc_refs *owner)
{
	struct pando_shards *s = (struct pando_shards *)owner;
	if (s->departure != NULL)
		schedule(s);
}

static bool is_in(const struct shard_grant *g, enum grant_phase phase)
{
	return g != NULL && g->grant.phase == phase;
}

static bool is_active(const struct pando_shards *s)
{
	return s->object.running && s->knows_group && is_in(s->member, GRANT_HELD);
}

/* --- leaving and being refused ---------------------------------------------------------------- */

static void leave_group(struct pando_shards *s)
{
	rc_forget(&s->object.calls);
	s->knows_group = false;
	for (int i = 0; i < s->count; i++)
		if (is_in(s->shards[i], GRANT_ASKING))
			grant_drop(&s->shards[i]->grant);
	grant_drop(&s->member->grant);
}

/* S5 */
static void refuse(struct pando_shards *s, int result)
{
	leave_group(s);
	rc_object_fail(&s->object, result);
}

static void refuse_count(struct pando_shards *s, const char *dir, const char *name)
{
	/* The object keeps the path of its first failure of a kind. */
	char *rival = s->object.result != PANDO_BAD_VERSION ? rc_join(dir, name) : NULL;
	if (rival != NULL) {
		free(s->rival);
		s->rival = rival;
	}
	s->other_count = rc_limit_of(name);
	leave_group(s);
	rc_object_fail_at(&s->object, PANDO_BAD_VERSION, s->rival ?: s->object.path);
}

static void sent(struct pando_shards *s, int result)
{
	if (rc_asked(&s->object.calls, result) != PANDO_OK)
		refuse(s, result);
}

/* NULL if the reply is of no interest, or is a refusal. A missing directory has no children. */
static struct pando_shards *answered(void *arg, const struct pando_reply *reply)
{
	struct pando_shards *s = arg;
	if (!rc_object_answered(&s->object, reply))
		return NULL;
	if (reply->result == PANDO_OK || reply->result == PANDO_NO_NODE)
		return s;
	refuse(s, reply->result);
	return NULL;
}

/* The same for the children of the path. */
static struct pando_shards *listed(void *arg, const struct pando_reply *reply)
{
	struct pando_shards *s = answered(arg, reply);
	const char *rival =
		s != NULL ? shard_find_other_count(reply->names, reply->names_count, s->count)
			  : NULL;
	if (rival != NULL)
		refuse_count(s, s->object.path, rival);
	return rival == NULL ? s : NULL;
}

static const char *explain(const struct pando_shards *s, int result, char *ret_text, size_t size)
{
	if (result == PANDO_BAD_VERSION)
		(void)snprintf(ret_text, size,
			"%.200s is in use with the count %d, not %d; to change the number, stop all of its "
			"workers first",
			s->object.path, s->other_count, s->count);
	else if (result == PANDO_NODE_EXISTS)
		(void)snprintf(ret_text, size,
			"%.200s belongs to a lock or a semaphore; give the shards a path of their own",
			s->object.path);
	else
		(void)snprintf(ret_text, size, "%.200s: this worker cannot take shards: %s",
			s->object.path, pando_text(result));
	return ret_text;
}

static void log_failure(struct rc_object *o, int result)
{
	char text[400];
	if (o->on_failure == NULL && result != PANDO_CLOSED)
		pando_guard_log(o->client, PANDO_LOG_WARNING,
			explain((struct pando_shards *)o, result, text, sizeof text));
}

/* --- the shards ------------------------------------------------------------------------------- */

static void notify(struct pando_shards *s, struct shard_grant *g, enum pando_grant_event event)
{
	if (event == PANDO_GRANT_ASKED && g->is_asked)
		return;
	g->is_asked |= event == PANDO_GRANT_ASKED;
	const struct pando_shard shard = { g->name.number, g->grant.fence, &g->grant };
	RC_HOLD(&s->object.refs);
	RC_CALLBACK(s->object.client, s->fn(&shard, event, s->arg));
}

static bool is_refusal(int result)
{
	return result != PANDO_SESSION_EXPIRED && result != PANDO_CLOSED && result != PANDO_NO_NODE;
}

static void on_shard(struct pando_grant *g, enum pando_grant_event event, void *arg)
{
	struct pando_shards *s = arg;
	on_change(s);
	if (event != PANDO_GRANT_FAILED) {
		notify(s, (struct shard_grant *)g, event);
	} else if (is_refusal(g->result)) {
		s->must_probe = true;
		refuse(s, g->result);
	}
}

static struct shard_grant *new_grant(struct pando_shards *s, const char *dir,
	struct shard_name name, struct pando_grant_options options)
{
	options.arg = s;
	struct shard_grant *g = shard_grant_new(s->object.client, dir, name, &options, on_change);
	if (g != NULL)
		g->grant.sweeps.parent = &s->sweeps;
	return g;
}

/* False without memory. */
static bool claim(struct pando_shards *s, int number)
{
	const struct pando_grant *member = &s->member->grant;
	if (s->shards[number] == NULL)
		s->shards[number] = new_grant(s, s->object.path,
			(struct shard_name){ s->count, number, s->member->name.tag, 0 },
			(struct pando_grant_options){
				on_shard, .id = member->id, .acl = member->acl });
	if (is_in(s->shards[number], GRANT_IDLE))
		shard_grant_ask(s->shards[number]);
	return s->shards[number] != NULL;
}

struct load {
	int kept;      /* held, and not asked for */
	int draining;  /* held, and asked for */
	int claimed;   /* not held yet, */
	int under_way; /* and not known to be waiting either */
};

static struct load load_of(const struct pando_shards *s)
{
	struct load load = {};
	for (int i = 0; i < s->count; i++) {
		const struct shard_grant *g = s->shards[i];
		load.kept += is_in(g, GRANT_HELD) && !g->is_asked;
		load.draining += is_in(g, GRANT_HELD) && g->is_asked;
		load.claimed += is_in(g, GRANT_ASKING);
		load.under_way += is_in(g, GRANT_ASKING) && g->claim.phase != RC_WAITING;
	}
	return load;
}

/* Negative if it has too many. */
static int lacking(const struct pando_shards *s, struct load load)
{
	int quota = s->is_leaving ? 0 : shard_quota(&s->group, s->group.rank);
	return quota - load.kept - load.claimed;
}

static void on_claims(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct pando_shards *s = listed(arg, reply);
	if (s == NULL || !is_active(s) || s->is_pausing)
		return;
	int numbers[CLAIMS_AT_ONCE], wanted = lacking(s, load_of(s));
	int count = shard_pick(&s->group, reply->names, reply->names_count,
		wanted < CLAIMS_AT_ONCE ? wanted : CLAIMS_AT_ONCE, numbers);
	bool has_memory = count >= 0;
	for (int i = 0; has_memory && i < count; i++)
		has_memory = claim(s, numbers[i]);
	if (!has_memory)
		refuse(s, PANDO_NO_MEMORY);
	else if (!s->has_listed)
		schedule(s);
}

static void drop_beaten_claims(struct pando_shards *s)
{
	for (int i = 0; i < s->count; i++) {
		struct shard_grant *g = s->shards[i];
		for (int k = 0; k < RC_AHEAD && g != NULL && g->claim.phase == RC_WAITING; k++)
			if (shard_is_peers(&s->group, g->claim.ahead[k].name))
				grant_drop(&g->grant);
	}
}

/* A claim goes before a shard that is held, and a new tenure before an old one, whose work is well under way. */
static struct shard_grant *next_to_shed(const struct pando_shards *s)
{
	struct shard_grant *newest = NULL;
	for (int i = 0; i < s->count; i++) {
		struct shard_grant *g = s->shards[i];
		if (is_in(g, GRANT_ASKING))
			return g;
		if (is_in(g, GRANT_HELD) && !g->is_asked &&
			(newest == NULL || g->grant.fence > newest->grant.fence))
			newest = g;
	}
	return newest;
}

/* A callback may do anything, so each step looks at the state again. False if there is nothing more to decide. */
static bool shed(struct pando_shards *s)
{
	while (!s->object.freed && (s->is_leaving || is_active(s))) {
		if (lacking(s, load_of(s)) >= 0)
			return true;
		struct shard_grant *g = next_to_shed(s);
		if (is_in(g, GRANT_ASKING))
			grant_drop(&g->grant);
		else
			notify(s, g, PANDO_GRANT_ASKED); /* S2 */
	}
	return false;
}

static void balance(struct pando *c, void *arg)
{
	struct pando_shards *s = arg;
	RC_HOLD(&s->object.refs);
	if (is_active(s))
		drop_beaten_claims(s);
	if (!shed(s))
		return;
	struct load load = load_of(s);
	if (s->is_leaving) {
		bool is_settled = s->sweeps.pending == 0 || s->sweeps.result != PANDO_OK;
		if (s->departure != NULL && load.draining == 0 && is_settled)
			rc_op_finish(s->departure, s->sweeps.result);
	} else if (lacking(s, load) == 0) {
		if (load.claimed == 0 && s->may_claim)
			(void)rc_object_succeed(&s->object);
	} else if (s->may_claim && !s->has_listed && !s->is_pausing && load.under_way == 0 &&
		   s->object.calls.waiting == s->object.calls.skip) { /* S3 */
		s->has_listed = true;
		sent(s, pando_children_async(
				c, s->object.path, s->claims_watch, PANDO_FOREVER, on_claims, s));
	}
}

static void on_claims_event(struct pando *c, const struct pando_event *event, void *arg)
{
	on_change(arg);
}

/* --- the group -------------------------------------------------------------------------------- */

static void on_group(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct pando_shards *s = answered(arg, reply);
	struct shard_name own;
	if (s == NULL || !is_in(s->member, GRANT_HELD))
		return;
	shard_group_done(&s->group);
	if (!shard_name_parse(s->member->claim.node, &own)) {
		refuse(s, PANDO_BAD_ANSWER);
	} else if (!shard_group_read(reply->names, reply->names_count, own, &s->group)) {
		refuse(s, PANDO_NO_MEMORY);
	} else if (s->group.oldest_rival != NULL) {
		refuse_count(s, s->member->claim.dir, s->group.oldest_rival);
	} else {
		s->knows_group = s->group.rank >= 0; /* otherwise the loss of its node follows */
		s->may_claim = s->group.older_rival == NULL; /* S1 */
		on_change(s);
	}
}

/* Its own departure must not cut a backoff short. */
static void on_group_event(struct pando *c, const struct pando_event *event, void *arg)
{
	struct pando_shards *s = arg;
	s->knows_group = false;
	if (is_in(s->member, GRANT_HELD))
		rc_object_on_event(c, event, s);
}

static void on_member(struct pando_grant *g, enum pando_grant_event event, void *arg)
{
	struct pando_shards *s = arg;
	bool has_ended = event == PANDO_GRANT_LOST || event == PANDO_GRANT_FAILED;
	if (event == PANDO_GRANT_FAILED && g->result != PANDO_SESSION_EXPIRED)
		refuse(s, g->result);
	else if ((has_ended || event == PANDO_GRANT_TAKEN) && s->object.running)
		rc_object_restart(&s->object);
}

static void on_probed(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct pando_shards *s = answered(arg, reply);
	if (s != NULL) {
		s->must_probe = false;
		shard_grant_ask(s->member);
	}
}

/* S5. Joining takes two nodes: the member's, and a claim. */
static int probe(struct pando_shards *s)
{
	struct pando *c = s->object.client;
	const struct pando_node node = { .acl = s->member->grant.acl, .flags = PANDO_EPHEMERAL };
	struct pando_multi *m = pando_multi_new(c);
	int result = PANDO_OK;
	for (int step = 0; step < 4; step++) {
		char name[SHARD_INFIX_BYTES];
		(void)snprintf(name, sizeof name, "probe-%llx-%c",
			(unsigned long long)s->member->name.tag, 'a' + step % 2);
		char *path = rc_join(s->object.path, name);
		if (path == NULL)
			result = PANDO_NO_MEMORY;
		else if (step < 2)
			(void)pando_multi_create(m, path, &node);
		else
			(void)pando_multi_delete(m, path, PANDO_ANY_VERSION);
		free(path);
	}
	result = result ?: pando_multi_run_async(c, m, PANDO_FOREVER, on_probed, s);
	pando_multi_free(m);
	return result;
}

static void on_path_seen(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct pando_shards *s = listed(arg, reply);
	if (s == NULL)
		return;
	if (shard_path_is_taken(reply->names, reply->names_count))
		refuse(s, PANDO_NODE_EXISTS);
	else if (s->sweeps.pending > 0 && s->sweeps.result != PANDO_OK)
		refuse(s, s->sweeps.result); /* nodes that it may not delete would pile up */
	else if (s->must_probe)
		sent(s, probe(s));
	else
		shard_grant_ask(s->member);
}

static void on_kazoos_gate(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct pando_shards *s = arg;
	if (rc_object_answered(&s->object, reply) && reply->result == PANDO_OK)
		refuse(s, PANDO_NODE_EXISTS);
}

/* Before it creates anything: kazoo's Semaphore would take any child for a lease. */
static int look_at_path(struct pando_shards *s)
{
	struct rc_object *o = &s->object;
	char *gate;
	if (asprintf(&gate, "%s" RC_KAZOO_GATE, o->path) < 0)
		return PANDO_NO_MEMORY;
	int result = rc_asked(&o->calls,
		pando_exists_async(o->client, gate, NULL, PANDO_FOREVER, on_kazoos_gate, s));
	free(gate);
	return result
		       ?: pando_children_async(
				  o->client, o->path, NULL, PANDO_FOREVER, on_path_seen, s);
}

static void start(struct rc_object *o)
{
	struct pando_shards *s = (struct pando_shards *)o;
	s->knows_group = false;
	if (is_in(s->member, GRANT_HELD))
		sent(s, pando_children_async(o->client, s->member->claim.dir, s->group_watch,
				PANDO_FOREVER, on_group, s));
	else if (is_in(s->member, GRANT_IDLE) && !s->is_leaving)
		sent(s, look_at_path(s));
}

/* --- creating and freeing --------------------------------------------------------------------- */

static void stop(struct rc_object *o)
{
	struct pando_shards *s = (struct pando_shards *)o;
	/* First, so that the others find their new quotas before the shards. */
	if (s->member != NULL)
		grant_free(&s->member->grant);
	for (int i = 0; i < s->count; i++)
		if (s->shards[i] != NULL)
			grant_free(&s->shards[i]->grant);
	if (s->departure != NULL)
		rc_op_finish_soon(s->departure, PANDO_CLOSED);
	pando_timer_free(s->timer);
	pando_timer_free(s->pause);
	pando_watch_free(s->group_watch);
	pando_watch_free(s->claims_watch);
}

static void destroy(struct rc_object *o)
{
	struct pando_shards *s = (struct pando_shards *)o;
	shard_group_done(&s->group);
	free(s->shards);
	free(s->rival);
}

static const struct rc_class shards_class = {
	.start = start, .failed = log_failure, .stop = stop, .destroy = destroy
};

struct pando_shards *pando_shards_new(
	struct pando *c, const char *path, int count, const struct pando_shards_options *options)
{
	char uuid[RC_UUID_TEXT];
	if (!rc_new_arguments_ok(c, path))
		return NULL;
	if (count < 1 || count > PANDO_SHARDS_MAX)
		return rc_new_error(PANDO_INVALID, "the number of shards must be from 1 to 4096");
	if (options == NULL || options->fn == NULL)
		return rc_new_error(
			PANDO_INVALID, "the options need a callback, which gets the shards");
	if (!rc_uuid(uuid))
		return rc_new_error(PANDO_SYSTEM, NULL);
	struct pando_shards *s = rc_object_new(&shards_class, sizeof *s, c, path);
	if (s == NULL)
		return NULL;
	PANDO_GUARD(c);
	s->fn = options->fn;
	s->arg = options->arg;
	s->sweeps = (struct rc_sweeps){ .owner = &s->object.refs, .changed = on_sweep };
	s->shards = calloc((size_t)count, sizeof(struct shard_grant *));
	s->count = s->shards != NULL ? count : 0;
	s->timer = pando_timer_new(c, balance, s);
	s->pause = pando_timer_new(c, on_paused, s);
	s->group_watch = pando_watch_new(c, on_group_event, s);
	s->claims_watch = pando_watch_new(c, on_claims_event, s);
	uint64_t tag = strtoull(uuid + RC_UUID_TEXT - 1 - SHARD_TAG_DIGITS, NULL, 16);
	char *dir = rc_join(path, SHARD_WORKERS);
	if (dir != NULL)
		s->member = new_grant(s, dir, (struct shard_name){ count, SHARD_WORKER, tag, 0 },
			(struct pando_grant_options){
				on_member, .id = options->id, .acl = options->acl });
	free(dir);
	return rc_object_start(&s->object,
		s->shards != NULL && s->timer != NULL && s->pause != NULL && s->member != NULL &&
			s->group_watch != NULL && s->claims_watch != NULL);
}

void pando_shards_free(struct pando_shards *s) { rc_object_free((struct rc_object *)s); }

/* --- the program's calls ---------------------------------------------------------------------- */

int pando_shards_wait(struct pando_shards *s, int timeout_ms)
{
	if (s == NULL)
		return PANDO_INVALID;
	char text[400];
	RC_HOLD(&s->object.refs);
	int result = rc_object_wait(&s->object, timeout_ms);
	if (result == PANDO_BAD_VERSION || result == PANDO_NODE_EXISTS)
		pando_set_last_error(result, explain(s, result, text, sizeof text));
	return result;
}

int pando_shards_on_failure(struct pando_shards *s, pando_failure_fn *fn, void *arg)
{
	return s != NULL ? rc_object_on_failure(&s->object, fn, arg) : PANDO_INVALID;
}

int pando_shards_workers(const struct pando_shards *s)
{
	PANDO_GUARD(s != NULL ? s->object.client : NULL);
	return s != NULL && guard.result == PANDO_OK && is_in(s->member, GRANT_HELD) ? s->group.size
										     : 0;
}

bool pando_shard_held(const struct pando_shard *shard)
{
	/* In this order: tokens only rise, so the tenure that was held is this one. */
	return shard != NULL && pando_grant_held(shard->grant) &&
	       pando_grant_fence(shard->grant) == shard->fence;
}

void pando_shard_release(const struct pando_shard *shard)
{
	struct pando_grant *g = shard != NULL ? shard->grant : NULL;
	PANDO_GUARD(g != NULL ? g->client : NULL);
	if (g == NULL || guard.result != PANDO_OK || g->phase != GRANT_HELD ||
		g->fence != shard->fence)
		return;
	struct pando_shards *s = g->options.arg;
	if (!((struct shard_grant *)g)->is_asked && !s->is_pausing) {
		s->is_pausing = true;
		pando_timer_start(s->pause, RETAKE_MS);
	}
	grant_drop(g);
}

static void begin_departure(struct rc_op *op)
{
	struct pando_shards *s = ((struct departure *)op)->shards;
	s->departure = op;
	s->is_leaving = true;
	leave_group(s);
	schedule(s);
}

static void end_departure(struct rc_op *op, int result)
{
	((struct departure *)op)->shards->departure = NULL;
}

static void clean_departure(struct rc_op *op)
{
	rc_unref(&((struct departure *)op)->shards->object.refs);
}

int pando_shards_leave_async(
	struct pando_shards *s, int timeout_ms, pando_result_fn *done, void *arg)
{
	PANDO_GUARD(s != NULL ? s->object.client : NULL);
	if (s == NULL || guard.result != PANDO_OK)
		return guard.result;
	if (s->departure != NULL || s->object.freed)
		return s->object.freed ? PANDO_CLOSED : PANDO_WRONG_TIME;
	struct departure *d = malloc(sizeof *d);
	if (d == NULL)
		return PANDO_NO_MEMORY;
	*d = (struct departure){ .op = { .client = s->object.client,
					 .look = begin_departure,
					 .ending = end_departure,
					 .clean = clean_departure,
					 .done = done,
					 .arg = arg },
		.shards = s };
	rc_ref(&s->object.refs);
	return rc_op_start(&d->op, timeout_ms);
}

struct leave_call {
	struct pando_shards *shards;
	int timeout_ms;
};

static int start_leaving(struct pando *c, void *what, pando_result_fn *done, void *arg)
{
	const struct leave_call *call = what;
	return pando_shards_leave_async(call->shards, call->timeout_ms, done, arg);
}

int pando_shards_leave(struct pando_shards *s, int timeout_ms)
{
	return s != NULL ? rc_wait(s->object.client, start_leaving,
				   &(struct leave_call){ s, timeout_ms })
			 : PANDO_INVALID;
}
