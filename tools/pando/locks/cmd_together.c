/* barrier, queue, service: what programs do together. */
#include <stdlib.h>
#include <string.h>

#include <pando/barrier.h>
#include <pando/queue.h>
#include <pando/service.h>

#include "common/services/service_record.h"
#include "schema/runtime/rt_mem.h"
#include "tools/config_file/config_file.h"
#include "tools/pando/cli/groups.h"
#include "tools/pando/cli/threaded.h"
#include "tools/pando/lib/job/job.h"
#include "tools/pando/lib/job/run.h"
#include "tools/pando/lib/tree/tree.h"
#include "tools/pando/lib/tree/walk.h"
#include "tools/pando/locks/queue_work.h"
#include "tools/pando/locks/release.h"

enum { OPT_PRIORITY = OPT_OWN, OPT_DELAY, OPT_ID, OPT_ADDRESS, OPT_PAYLOAD, OPT_TLS_PORT, OPT_REQUEUE };

/* Milliseconds of an option that is a time, or what *ret_ms was; false after a message. */
static bool time_of(struct app *a, const struct call *c, int option, int *ret_ms)
{
	const char *text = call_value(c, option);
	int64_t ms;
	if (text == NULL)
		return true;
	if (!duration_parse(text, 1000, &ms) || ms < 1 || ms > INT32_MAX) {
		app_fail(a, USAGE, "%s: expected a duration such as 10s or 2m", text);
		return false;
	}
	*ret_ms = (int)ms;
	return true;
}

/* What came of something that is waited for with app_turn, so that a command which is told to end leaves nothing in
 * the tree. Whoever has to give it up frees the object that it waits with, and is told so before its frame is gone. */
struct outcome {
	bool over;
	int result;
	struct pando_item *item;
};

static void on_result(struct pando *c, int result, void *arg)
{
	(void)c;
	*(struct outcome *)arg = (struct outcome){ .over = true, .result = result };
}

static void on_item(struct pando *c, int result, struct pando_item *item, void *arg)
{
	(void)c;
	*(struct outcome *)arg = (struct outcome){ .over = true, .result = result, .item = item };
}

/* OK, or a status after a message; o->result is still to be looked at. */
static int outcome_wait(struct app *a, struct outcome *o, int started)
{
	int r = OK;
	if (started != PANDO_OK)
		*o = (struct outcome){ .over = true, .result = started };
	while (r == OK && !o->over)
		r = app_turn(a, -1, -1);
	return r == OK ? OK : app_stopped(a, r);
}

/* --- barriers --------------------------------------------------------------------------------- */

static int barrier_said(struct app *a, int rc, const char *path)
{
	return rc == PANDO_OK ? OK
	       : rc == PANDO_TIMED_OUT
		       ? app_fail(a, REFUSED, "%s: timed out waiting at the barrier", path)
		       : app_refused(a, rc, path);
}

static int barrier_end(struct app *a, struct pando *t, int rc, const char *path)
{
	int r = rc != PANDO_NODE_EXISTS
			? barrier_said(a, rc, path)
			: app_fail(a, status_of(rc),
				  "%s exists, and may be a container, so the barrier "
				  "could lift itself; use a path of its own",
				  path);
	pando_close(t);
	return r;
}

static int barrier_set(struct app *a, const struct call *c)
{
	struct pando *t;
	int r = threaded_open(a, &t);
	return r != OK ? r
		       : barrier_end(a, t, pando_barrier_set(t, c->args[0], (int)a->timeout_ms),
				 c->args[0]);
}

static int barrier_lift(struct app *a, const struct call *c)
{
	struct pando *t;
	int r = threaded_open(a, &t);
	return r != OK ? r
		       : barrier_end(a, t, pando_barrier_lift(t, c->args[0], (int)a->timeout_ms),
				 c->args[0]);
}

static int barrier_wait(struct app *a, const struct call *c)
{
	int wait_ms = PANDO_FOREVER;
	struct outcome o = { 0 };
	int r = time_of(a, c, 'w', &wait_ms) ? app_open(a, &a->other, a->servers) : USAGE;
	if (r == OK)
		r = outcome_wait(a, &o,
			pando_barrier_wait_async(
				a->other.client, c->args[0], wait_ms, on_result, &o));
	if (r == OK)
		r = barrier_said(a, o.result, c->args[0]);
	app_close(&a->other); /* o is told before that returns */
	return r;
}

/* Nothing tells a killed participant from a live one with the same id until its session expires, so this only warns.
 * OK, or a status after a message. */
static int warn_of_namesake(struct app *a, const char *path, const char *id)
{
	struct walk *w = walk_new(a, &a->main, path, WALK_DATA, 1);
	const struct walk_node *n;
	int r;
	walk_may_miss(w);
	while ((r = walk_next(w, &n)) == OK && n != NULL) {
		if (n->data == NULL || n->stat->ephemeral_owner == 0 || strcmp(n->data, id) != 0)
			continue;
		app_warn(a,
			"%s: session 0x%llx has already joined as \"%s\"; if that is a run that was killed, "
			"it counts until its session expires, so a round may start one short and then fail",
			path, (unsigned long long)n->stat->ephemeral_owner, id);
		break;
	}
	walk_free(w);
	return r;
}

/* `lost` is -1 beside a participant that does not track. */
static int report_round(struct app *a, const char *path, int result, int lost)
{
	if (result == PANDO_NO_NODE || result == PANDO_SESSION_EXPIRED)
		return app_fail(a, NO_SERVER,
			"%s: this participant's session expired or its node was deleted, so the others "
			"may count it as lost; repeat the round",
			path);
	if (result == PANDO_OK && lost > 0)
		return app_fail(a, FAILED,
			"%s: %d participant%s lost before finishing; repeat the round", path, lost,
			lost == 1 ? " was" : "s were");
	return barrier_said(a, result, path);
}

/* Begins together with the others, and ends when all have. */
static int barrier_join(struct app *a, const struct call *c)
{
	const char *path = c->args[0], *id = call_value(c, OPT_ID);
	int wait_ms = PANDO_FOREVER, own = OK;
	int64_t count;
	if (!text_number(c->args[1], 1, UINT32_MAX, &count))
		return app_fail(a, USAGE, "%s: expected the number of participants", c->args[1]);
	if (!time_of(a, c, 'w', &wait_ms))
		return USAGE;
	struct pando_double_barrier *b =
		pando_double_barrier_new(a->main.client, path, (unsigned)count, id);
	if (b == NULL)
		return app_refused(a, PANDO_INVALID, path);
	struct outcome in = { 0 }, out = { 0 };
	pando_double_barrier_track(b);
	int r = id != NULL ? warn_of_namesake(a, path, id) : OK;
	r = r ?: outcome_wait(a, &in, pando_double_barrier_enter_async(b, wait_ms, on_result, &in));
	r = r == OK ? barrier_said(a, in.result, path) : r;
	if (r == OK && c->rest_n > 0)
		own = run_program(a, c->rest, NULL, 0, NULL);
	if (r == OK && !app_told_to_end()) {
		r = outcome_wait(
			a, &out, pando_double_barrier_leave_async(b, PANDO_FOREVER, on_result, &out));
		r = r ?: report_round(a, path, out.result, pando_double_barrier_unfinished(b));
	}
	pando_double_barrier_free(b);
	release_confirm(a, path, RELEASE_WAITER_MS);
	return own != OK ? own : r;
}

/* --- queues ----------------------------------------------------------------------------------- */

#define NO_QUEUE "%s: invalid queue path; use a path below the root, such as /NAME"

static int queue_refused(struct app *a, int result, const char *path)
{
	if (result != PANDO_NODE_EXISTS)
		return app_refused(a, result, path);
	return app_fail(a, FAILED,
		"%s holds items of another kind of queue, such as kazoo's plain Queue, so nothing was written; "
		"choose another path, or use kazoo's LockingQueue",
		path);
}

static int queue_open(
	struct app *a, const char *path, struct pando **ret, struct pando_queue **ret_q)
{
	int r = threaded_open(a, ret);
	if (r != OK)
		return r;
	*ret_q = pando_queue_new(*ret, path);
	if (*ret_q != NULL)
		return OK;
	pando_close(*ret);
	return app_fail(a, USAGE, NO_QUEUE, path);
}

static int queue_put(struct app *a, const struct call *c)
{
	int64_t priority = PANDO_QUEUE_PRIORITY;
	int delay_ms = 0;
	const char *text = call_value(c, OPT_PRIORITY);
	if (text != NULL && !text_number(text, 0, 999, &priority))
		return app_fail(a, USAGE, "--priority %s: expected 0 (first) to 999 (last)", text);
	if (!time_of(a, c, OPT_DELAY, &delay_ms))
		return USAGE;
	struct pando *t;
	struct pando_queue *q;
	int r = queue_open(a, c->args[0], &t, &q);
	if (r != OK)
		return r;
	for (int i = 1; r == OK && i < c->n; i++) {
		int rc = pando_queue_put(q, c->args[i], strlen(c->args[i]), (int)priority, delay_ms,
			(int)a->timeout_ms);
		if (rc != PANDO_OK)
			r = queue_refused(a, rc, c->args[0]);
	}
	pando_queue_free(q);
	pando_close(t);
	return r;
}

/* When this ends early, o is told its result by pando_queue_free at the latest. */
static int take_one(struct queue_worker *w, struct pando_queue *q, int wait_ms, struct outcome *o)
{
	struct app *a = w->app;
	*o = (struct outcome){ 0 };
	int r = outcome_wait(a, o, pando_queue_take_async(q, wait_ms, on_item, o));
	if (r == OK && o->result == PANDO_QUOTA_EXCEEDED)
		return app_fail(a, REFUSED,
			"%s: hard quota exceeded, and taking an item needs two nodes too; "
			"put the quota on %s/entries instead, where it stops only producers",
			w->path, w->path);
	return r != OK                 ? r
	       : o->result == PANDO_OK ? queue_work(w, o->item)
	       : o->result == PANDO_TIMED_OUT
		       ? app_fail(a, NO_NODE, "%s: timed out waiting for an item", w->path)
		       : queue_refused(a, o->result, w->path);
}

static int queue_take(struct app *a, const struct call *c)
{
	int wait_ms = PANDO_FOREVER;
	int64_t count = 1;
	const char *text = call_value(c, 'n');
	if (text != NULL && !text_number(text, 1, INT64_MAX, &count))
		return app_fail(a, USAGE, "-n %s: expected a number of items", text);
	if (!time_of(a, c, 'w', &wait_ms))
		return USAGE;
	struct queue_worker w = { .app = a,
		.path = c->args[0],
		.command = c->rest_n > 0 ? c->rest : NULL,
		.requeues = call_has(c, OPT_REQUEUE) };
	if (w.requeues && w.command == NULL)
		return app_fail(a, USAGE, "--requeue needs a command, after --");
	if (w.command != NULL && run_check_proc(a) != OK)
		return FAILED;
	struct pando_queue *q = pando_queue_new(a->main.client, c->args[0]);
	if (q == NULL)
		return app_fail(a, USAGE, NO_QUEUE, c->args[0]);
	struct outcome o;
	int r = OK;
	for (; r == OK && count > 0; count--)
		r = app_told_to_end() ? INTERRUPTED : take_one(&w, q, wait_ms, &o);
	pando_queue_free(q);
	release_confirm(a, c->args[0], c->rest_n > 0 ? RELEASE_HOLDER_MS : RELEASE_WAITER_MS);
	return r ?: w.failure;
}

/* --- services --------------------------------------------------------------------------------- */

struct registration {
	struct app *app;
	const char *path;
	struct pando_member *member; /* NULL once it is withdrawn */
	bool there, was_there;
	int result; /* why it cannot be */
};

static void on_member(struct pando_member *m, enum pando_member_event event, int result, void *arg)
{
	(void)m;
	struct registration *r = arg;
	r->there = event == PANDO_MEMBER_THERE;
	r->was_there |= r->there;
	bool refused = result == PANDO_NO_AUTH || status_of(result) == REFUSED;
	if (event == PANDO_MEMBER_FAILED && r->was_there && refused)
		job_warn(r->app, "%s: cannot register again: %s; retrying", r->path, pando_text(result));
	else if (event == PANDO_MEMBER_FAILED)
		r->result = result;
}

/* Clients must stop choosing an instance before it stops serving them. */
static void withdraw(void *arg)
{
	struct registration *reg = arg;
	if (reg->member == NULL)
		return;
	pando_member_free(reg->member);
	reg->member = NULL;
	release_confirm(reg->app, reg->path, RELEASE_WAITER_MS);
}

/* OK, or a status after a message. */
static int warn_of_same_id(struct app *a, const struct call *c)
{
	char *path;
	struct pando_stat stat;
	int result;
	MUST(asprintf(&path, "%s/%s/%s", c->args[0], c->args[1], call_value(c, OPT_ID)) >= 0);
	int r = tree_stat(a, &a->main, path, &result, &stat);
	if (r == OK && result == PANDO_OK && stat.ephemeral_owner == 0)
		app_warn(a, "%s exists and is persistent; waiting until somebody deletes it", path);
	else if (r == OK && result == PANDO_OK && stat.ephemeral_owner != pando_session_id(a->main.client))
		app_warn(a,
			"%s is registered by session 0x%llx; waiting until that ends; if it is another "
			"instance, and not an earlier run, choose another --id",
			path, (unsigned long long)stat.ephemeral_owner);
	free(path);
	return r;
}

/* Spring casts the payload of every instance to its own class. Only a hint, so whatever fails here is left unsaid. */
static void warn_of_spring(struct app *a, const struct call *c)
{
	char *path;
	MUST(asprintf(&path, "%s/%s", c->args[0], c->args[1]) >= 0);
	struct walk *w = walk_new(a, &a->main, path, WALK_DATA, 1);
	const struct walk_node *n;
	bool has_spring = false;
	while (!has_spring && walk_next(w, &n) == OK && n != NULL) {
		struct service_record s;
		has_spring = service_record_read(n->data, &s) && service_payload_is_springs(s.payload);
		service_record_done(&s);
	}
	app_forget(a);
	if (has_spring)
		app_warn(a,
			"%s has instances of Spring Cloud, whose lookup of the whole service fails on this payload; "
			"put the values into --payload '{\"@class\":\"" SERVICE_SPRING_CLASS "\",\"metadata\":{...}}'",
			path);
	walk_free(w);
	free(path);
}

/* Until it is there, and for as long as this runs; or while the command does. */
static int stay(struct app *a, const struct call *c, struct registration *reg)
{
	int r = call_has(c, OPT_ID) ? warn_of_same_id(a, c) : OK;
	if (r != OK)
		return r;
	if (call_has(c, OPT_PAYLOAD) && !service_payload_is_springs(call_value(c, OPT_PAYLOAD)))
		warn_of_spring(a, c);
	while (r == OK && reg->result == PANDO_OK && !(reg->there && c->rest_n > 0))
		r = app_turn(a, -1, -1);
	if (reg->result != PANDO_OK && r != NOT_ALLOWED)
		return app_refused(a, reg->result, c->args[0]);
	if (r == INTERRUPTED && c->rest_n == 0)
		return OK; /* that is how it ends: whether it was there already, nobody can know for certain */
	return r != OK ? app_stopped(a, r) : run_registered(a, c->rest, withdraw, reg);
}

static int service_register(struct app *a, const struct call *c)
{
	int64_t port, tls_port = 0;
	const char *tls = call_value(c, OPT_TLS_PORT);
	struct registration reg = { .app = a, .path = c->args[0] };
	if (!text_number(c->args[2], 0, 65535, &port) ||
		(tls != NULL && !text_number(tls, 1, 65535, &tls_port)))
		return app_fail(a, USAGE, "expected a port number up to 65535");
	struct pando_member *m = reg.member = pando_service_register(a->main.client, c->args[0],
		&(struct pando_service){ .name = c->args[1],
			.id = call_value(c, OPT_ID),
			.address = call_value(c, OPT_ADDRESS),
			.port = (int)port,
			.tls_port = (int)tls_port,
			.payload = call_value(c, OPT_PAYLOAD) },
		on_member, &reg);
	if (m == NULL && (c->args[1][0] == 0 || strchr(c->args[1], '/') != NULL))
		return app_fail(a, USAGE, "%s: a service name must be one word without a slash",
			c->args[1]);
	if (m == NULL && strcmp(c->args[0], "/") == 0)
		return app_fail(a, USAGE,
			"services cannot be registered directly under /; use a path such as /services");
	if (m == NULL)
		return app_fail(a, pando_last_error() == PANDO_INVALID ? USAGE : FAILED,
			"cannot register: %s", pando_last_error_text());
	int r = stay(a, c, &reg);
	if (reg.member != NULL) {
		pando_member_free(reg.member);
		release_confirm(a, c->args[0], RELEASE_HOLDER_MS);
	}
	return r;
}

static void show_service(struct out *o, const struct service_record *s)
{
	if (!o->json) {
		out_shown(o, s->name, strlen(s->name));
		bool needs_brackets = service_needs_brackets(s->address ?: "");
		out_str(o, needs_brackets ? " [" : " ");
		out_name(o, s->address ?: "");
		out_fmt(o, "%s:%d ", needs_brackets ? "]" : "", s->port > 0 ? s->port : s->tls_port);
		out_shown(o, s->id, strlen(s->id));
		out_char(o, '\n');
		return;
	}
	js_open(o, '{');
	js_put_str(o, "name", s->name);
	js_put_str(o, "id", s->id);
	js_put_str(o, "address", s->address);
	js_put_i64(o, "port", s->port);
	js_put_i64(o, "tls_port", s->tls_port);
	js_put_str(o, "payload", s->payload);
	js_close(o, '}');
	js_end(o);
}

/* Unlike pando_services_new, a walk needs no watches, of which a role may have few. */
static int service_list(struct app *a, const struct call *c)
{
	const char *base = c->args[0], *name = call_arg(c, 1, NULL);
	if (name != NULL && (name[0] == 0 || strchr(name, '/') != NULL))
		return app_refused(a, PANDO_INVALID, base);
	int r = app_open(a, &a->main, a->servers);
	if (r != OK)
		return r;
	struct rt_buf top;
	rt_buf_init(&top, SIZE_MAX);
	rt_buf_fmt(&top, "%s%s%s%c", base, name != NULL && base[1] != 0 ? "/" : "", name ?: "", 0);
	unsigned depth = name != NULL ? 1 : 2;
	struct walk *w = walk_new(a, &a->main, (const char *)top.p, WALK_DATA, depth);
	if (name != NULL)
		walk_may_miss(w);

	const struct walk_node *n;
	while (r == OK && (r = walk_next(w, &n)) == OK && n != NULL) {
		struct service_record s = { 0 };
		if (n->depth < depth)
			r = n->result == PANDO_OK ? OK : app_refused(a, n->result, n->path);
		else if (n->result != PANDO_OK)
			app_warn(a, "%s is left out: %s", n->path, pando_text(n->result));
		else if (!service_record_read(n->data, &s))
			app_warn(a, "%s is left out: it is not a JSON object with a name and an id", n->path);
		else if (!s.disabled)
			show_service(&a->out, &s);
		service_record_done(&s);
	}
	walk_free(w);
	rt_buf_done(&top);
	return r;
}

static const struct opt wait_opts[] = {
	{ 'w', "wait", "TIME", "give up after this time" },
	{ 0 },
};
static const struct opt join_opts[] = {
	{ 'w', "wait", "TIME", "give up if the others have not arrived within this time" },
	{ OPT_ID, "id", "TEXT", "participant name (host and process id)" },
	{ 0 },
};
static const struct opt put_opts[] = {
	{ OPT_PRIORITY, "priority", "N", "0 is delivered first, 999 last (100)" },
	{ OPT_DELAY, "delay", "TIME", "deliver it only after this time" },
	{ 0 },
};
static const struct opt take_opts[] = {
	{ 'n', "count", "N", "number of items to take (1)" },
	{ 'w', "wait", "TIME", "give up if no item arrives within this time" },
	{ OPT_REQUEUE, "requeue", NULL, "move an item whose command fails behind others, and go on" },
	{ 0 },
};
static const struct opt register_opts[] = {
	{ OPT_ADDRESS, "address", "TEXT", "address to advertise (this host's name)" },
	{ OPT_ID, "id", "TEXT", "instance id (a random UUID)" },
	{ OPT_TLS_PORT, "tls-port", "PORT", "TLS port to advertise" },
	{ OPT_PAYLOAD, "payload", "TEXT", "arbitrary text to store with the instance" },
	{ 0 },
};

static const struct cmd cmds[] = {
	{ "barrier set", "PATH", "block clients that wait on PATH", NULL, barrier_set,
		CMD_OFFLINE | CMD_WRITES,
		.example = "pando barrier set /demo/closed" },
	{ "barrier lift", "PATH", "release the clients that wait on PATH", NULL, barrier_lift,
		CMD_OFFLINE | CMD_WRITES,
		.example = "pando barrier set /demo/lifted; pando barrier lift /demo/lifted" },
	{ "barrier wait", "PATH", "wait until the barrier is lifted", wait_opts, barrier_wait,
		CMD_OFFLINE,
		.example = "pando barrier wait /demo/open" },
	{ "barrier join", "PATH N [-- COMMAND...]",
		"double barrier: start when N have joined, exit when all are done", join_opts,
		barrier_join, CMD_WRITES,
		.example = "pando barrier join /demo/round 1 -- true" },
	{ "queue put", "PATH TEXT...", "add items to a queue", put_opts, queue_put,
		CMD_OFFLINE | CMD_WRITES,
		.example = "pando queue put /demo/inbox one" },
	{ "queue take", "PATH [-- COMMAND...]", "take items, or run a command on each", take_opts,
		queue_take, CMD_WRITES,
		.example = "pando queue put /demo/jobs one; pando queue take /demo/jobs" },
	{ "service register", "PATH NAME PORT [-- COMMAND...]",
		"register a service instance while this command runs", register_opts,
		service_register, CMD_WRITES,
		.example = "pando service register /demo/services web 80 -- true" },
	{ "service list", "PATH [NAME]", "list service instances", NULL, service_list,
		CMD_OFFLINE | CMD_READS,
		.example = "pando service register /demo/listed web 80 -- true; "
			   "pando service list /demo/listed" },
	{ 0 },
};

const struct group group_together = { "Barriers, queues and services", "pando-together", cmds,
	NULL };
