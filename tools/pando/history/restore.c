/* restore: returns a subtree to an earlier state, by ordinary writes that the history records like any others.
 *
 * The plan is made against the subtree at one zxid, the base. Each transaction compares the zxids of the nodes that it
 * writes with the base, so nothing is overwritten unseen. Where they fit, it compares all other nodes too, which also
 * catches a new child. Otherwise the history is asked for other writers before each transaction.
 *
 * An undo of one author compares only the nodes that it writes, since the others are their writers' business. */
#include "tools/pando/history/restore.h"

#include "schema/runtime/rt_mem.h"
#include "tools/pando/history/authors.h"
#include "tools/pando/history/change.h"
#include "tools/pando/history/cmd_history.h"
#include "tools/pando/tree/put.h"
#include "tools/pando/tree/tree.h"

enum {
	TRANSACTION_BYTES = 1000000, /* below the default of jute.maxbuffer */
	TRANSACTION_BYTES_MIN = 1000,
	OPERATION_BYTES = 40, /* at most, besides a path, data and an ACL */
	COMPARISON_BYTES = 24,
	CONFLICT = -1, /* not an exit status: a transaction found the subtree changed */
	OVERSIZED = -2 /* likewise: the server takes less than was assumed */
};

struct restore {
	struct app *app;
	const char *path;
	size_t chroot_len;
	int64_t at, base;
	int attempt;
	bool creates_root;
	struct history_state then, now;
	struct past_who by;  /* its text is NULL without --by */
	bool allows_writers; /* to nodes that the plan does not write */
	struct past_undo undo;
	struct past_plan plan;
	struct past_authors authors; /* of a dry run */
	size_t budget;               /* bytes of one transaction */
	size_t done;                 /* writes that are applied */
	size_t transactions;         /* likewise */
	size_t raised;               /* counters that a transaction has raised */
	bool is_in_doubt;            /* the last transaction may have been applied as well */
	int64_t last_zxid;
};

static bool has_system_nodes(const struct restore *x) { return x->chroot_len == 0; }

/* ---- Other writers ---- */

static int fail_changed(const struct restore *x, const struct pando_change *change)
{
	const char *outcome = x->done > 0 ? "the restore is incomplete" : "nothing was restored";
	if (change == NULL)
		return app_fail(
			x->app, BAD_VERSION, "%s was written meanwhile; %s", x->path, outcome);
	struct rt_buf text;
	rt_buf_init(&text, SIZE_MAX / 4);
	past_describe(&text, change);
	int r = app_fail(x->app, BAD_VERSION,
		"%s was written meanwhile, at zxid 0x%llx: %.*s; %s; see `log -r`, then try again",
		change->path, (unsigned long long)change->zxid, (int)text.len, (const char *)text.p,
		outcome);
	rt_buf_done(&text);
	return r;
}

static bool interferes(const struct restore *x, const struct pando_change *change)
{
	bool own = x->done > 0 && change->session_id == pando_session_id(x->app->main.client);
	return !own && past_interferes(change, has_system_nodes(x));
}

/* Fails if anybody else has written a node of the subtree after this zxid. Ephemeral nodes do not count. */
static int check_unchanged(const struct restore *x, int64_t zxid)
{
	struct history_scan scan = {
		.query = { .path = x->path,
			.scope = PANDO_SCOPE_SUBTREE,
			.from = position_after(zxid) },
		.strict = true,
	};
	const struct pando_change *change;
	int r;
	while ((r = history_next(x->app, &scan, &change)) == OK && change != NULL &&
		!interferes(x, change))
		continue;
	if (r == OK && (change != NULL || scan.hidden > 0))
		r = fail_changed(x, change);
	history_scan_done(&scan);
	return r;
}

/* ---- Transactions ---- */

static size_t guard_bytes(const struct restore *x, const char *path)
{
	return 3 * (COMPARISON_BYTES + x->chroot_len + strlen(path));
}

static size_t write_bytes(const struct restore *x, const struct past_step *step)
{
	size_t bytes = OPERATION_BYTES + x->chroot_len + strlen(step->path);
	if (past_is_key_write(step)) /* its attributes name the path again */
		bytes *= 2;
	if (step->action == PAST_CREATE || step->action == PAST_SET_DATA)
		bytes += step->then->data_len;
	if (step->action == PAST_CREATE || step->action == PAST_SET_ACL)
		for (const struct pando_acl *e = step->then->acl; e->scheme != NULL; e++)
			bytes += 12 + strlen(e->scheme) + strlen(e->id);
	/* The server also counts such a node's data, against a limit four times as large. */
	return step->action == PAST_SET_ACL ? bytes + step->now->data_len / 4 : bytes;
}

/* Where the transaction ends that begins with this write. It has at least one. */
static size_t transaction_end(const struct restore *x, size_t first)
{
	size_t end = first;
	for (size_t bytes = guard_bytes(x, x->path); end < x->plan.write_count; end++) {
		const struct past_step *step = &x->plan.steps[end];
		bytes += write_bytes(x, step) +
			 (step->action != PAST_CREATE ? guard_bytes(x, step->path) : 0);
		if (bytes > x->budget && end > first)
			break;
	}
	return end;
}

static size_t count_transactions(const struct restore *x)
{
	size_t count = 0;
	for (size_t at = 0; at < x->plan.write_count; at = transaction_end(x, at))
		count++;
	return count;
}

static bool all_guards_fit(const struct restore *x)
{
	size_t bytes = guard_bytes(x, x->path);
	for (size_t i = 0; i < x->plan.write_count; i++)
		bytes += write_bytes(x, &x->plan.steps[i]);
	for (size_t i = 0; i < x->now.state.count; i++)
		bytes += guard_bytes(x, x->now.state.nodes[i]->path);
	return bytes <= x->budget;
}

static void add_guard(void *multi, const char *path, enum pando_field field, int64_t value)
{
	pando_multi_if(multi, path, field, PANDO_EQUAL, value);
}

static void add_key_write(const struct past_step *step, struct pando_multi *m)
{
	const struct pando_past_node *then = step->then;
	const struct pando_key_attributes attributes = { past_key_owner(then), then->key_flags };
	if (step->action == PAST_SET_DATA)
		pando_multi_set_key(
			m, step->path, then->data, then->data_len, PANDO_ANY_VERSION, &attributes);
	else
		pando_multi_create_key(m, step->path, then->data, then->data_len, then->acl,
			then->key_role == PANDO_ROLE_KEY ? &attributes : NULL);
}

static void add_write(const struct past_step *step, struct pando_multi *m)
{
	const struct pando_past_node *then = step->then;
	if (past_is_key_write(step))
		add_key_write(step, m);
	else if (step->action == PAST_DELETE)
		pando_multi_delete(m, step->path, PANDO_ANY_VERSION);
	else if (step->action == PAST_SET_DATA)
		pando_multi_set(m, step->path, then->data, then->data_len, PANDO_ANY_VERSION);
	else if (step->action == PAST_SET_ACL)
		pando_multi_set_acl(m, step->path, then->acl, PANDO_ANY_VERSION);
	else
		pando_multi_create(m, step->path,
			&(struct pando_node){ then->data, then->data_len, then->acl,
				then->stat->container ? PANDO_CONTAINER : 0, then->stat->ttl_ms });
}

static int fail_transaction(const struct restore *x, const struct ask *k, size_t end)
{
	if (past_is_conflict(k->result, x->creates_root && x->done == 0))
		return CONFLICT;
	if (k->result == PANDO_TOO_LARGE && x->budget > TRANSACTION_BYTES_MIN)
		return OVERSIZED;
	if (k->result == PANDO_UNIMPLEMENTED)
		return app_fail(x->app, FAILED,
			"restore needs conditional transactions; "
			"upgrade every member, so that entryLevel is at least 5");
	size_t failed = 0;
	while (failed < k->reply->parts_count && k->reply->parts[failed].result == PANDO_OK)
		failed++;
	if (failed == k->reply->parts_count || x->done + failed >= end)
		return app_refused(x->app, k->result, x->path);
	const struct past_step *step = &x->plan.steps[x->done + failed];
	if (past_lease_refusal(step, k->result) != NULL)
		return app_fail(x->app, BAD_VERSION, "%s: %s; try again", step->path,
			past_lease_refusal(step, k->result));
	return step->action == PAST_CREATE || step->action == PAST_DELETE
		       ? app_refused_place(x->app, k->result, step->path)
		       : app_refused(x->app, k->result, step->path);
}

static int run_transaction(struct restore *x, size_t end, bool guard_all)
{
	struct pando *client = x->app->main.client;
	struct pando_multi *m = pando_multi_new(client);
	if (guard_all)
		past_guard_subtree(
			x->path, &x->now.state, has_system_nodes(x), x->attempt, add_guard, m);
	if (guard_all)
		past_guard_leased(&x->plan, add_guard, m);
	for (size_t i = x->done; !guard_all && i < end; i++)
		past_guard_step(&x->plan.steps[i], add_guard, m);
	for (size_t i = x->done; i < end; i++)
		add_write(&x->plan.steps[i], m);
	const struct past_counter *counter = past_atomic_counter(&x->plan);
	bool raises = end == x->plan.write_count && counter != NULL;
	if (raises)
		pando_multi_raise(m, counter->path, 0, 0, counter->sequence);
	struct ask *k = ask_new();
	k->quiet = true;
	int r = ask_wait(x->app, k, pando_multi_run_async(client, m, 0, ask_done, k), x->path);
	if (k->result != PANDO_OK)
		r = fail_transaction(x, k, end);
	else if (r == OK && k->reply->number != 0)
		r = CONFLICT;
	if (r == OK) {
		x->last_zxid = k->reply->zxid;
		x->done = end;
		x->raised = raises;
		x->transactions++;
	}
	x->is_in_doubt = ask_is_in_doubt(k);
	ask_free(k);
	pando_multi_free(m);
	return r;
}

static int check_atomic(const struct restore *x, bool required)
{
	size_t count = count_transactions(x);
	if (count > 1 && required)
		return app_fail(x->app, REFUSED,
			"%s: the restore needs %zu transactions; restore smaller subtrees, or leave out --atomic",
			x->path, count);
	if (count > 1)
		app_warn(x->app, "%s: the restore is not atomic: it needs %zu transactions",
			x->path, count);
	return OK;
}

static int run_writes(struct restore *x, bool atomic)
{
	int64_t checked = x->base;
	int r = OK;
	while (r == OK && x->done < x->plan.write_count) {
		bool guard_all = x->done == 0 && !x->allows_writers && all_guards_fit(x);
		int64_t previous = x->last_zxid;
		if (!guard_all && !x->allows_writers)
			r = check_unchanged(x, checked);
		if (r == OK)
			r = run_transaction(x,
				guard_all ? x->plan.write_count : transaction_end(x, x->done),
				guard_all);
		if (r == OK && previous != 0)
			checked = previous;
		if (r == OVERSIZED) {
			x->budget /= 2;
			r = x->done == 0 ? check_atomic(x, atomic) : OK;
		}
	}
	return r;
}

static int on_raised(struct put_one *o, const struct pando_reply *reply)
{
	if (reply->result != PANDO_OK)
		app_warn(o->put->app,
			"%s: its sequence number could not be restored (%s), so new children may repeat old names",
			o->path, pando_text(reply->result));
	return PANDO_OK;
}

static int raise_counters(const struct restore *x)
{
	struct put *p = put_new(x->app, &x->app->main);
	struct put_one *o;
	p->judge = on_raised;
	for (size_t i = x->raised; i < x->plan.counter_count; i++)
		if ((o = put_begin(p, x->plan.counters[i].path, 0)) != NULL)
			put_sent(o, put_raise(o, 0, 0, x->plan.counters[i].sequence));
	int r = put_end(p);
	put_free(p);
	return r;
}

/* ---- Planning and reporting ---- */

static int load(const struct restore *x, int64_t zxid, struct history_state *ret)
{
	const struct pando_history_query query = { .path = x->path,
		.scope = PANDO_SCOPE_SUBTREE,
		.flags = PANDO_WITH_DATA | PANDO_WITH_ACL,
		.zxid = zxid };
	return history_state(x->app, query, ret);
}

static int check_parent(struct app *a, const char *path)
{
	char *parent = tree_path_copy(path);
	path_up(parent);
	struct ask *k = ask_new();
	k->quiet = true;
	int r = ask_wait(
		a, k, pando_exists_async(a->main.client, parent, NULL, 0, ask_done, k), parent);
	if (k->result == PANDO_NO_NODE)
		app_fail(a, NO_NODE,
			"%s no longer exists; restore that instead, or create it first", parent);
	else if (r == OK && k->reply->stat->ephemeral_owner != 0)
		r = app_refused(a, PANDO_NO_CHILDREN_FOR_EPHEMERALS, path);
	else if (k->answered)
		r = OK;
	ask_free(k);
	rt_free(parent);
	return r;
}

static struct stretch stretch_of(const struct restore *x)
{
	return (struct stretch){ x->path, x->at, x->base, NULL };
}

static int plan_undo(struct restore *x)
{
	past_undo_done(&x->undo);
	past_undo_init(&x->undo, x->by, has_system_nodes(x));
	int r = authors_read_undo(x->app, stretch_of(x), &x->undo);
	if (r == OK)
		past_undo_plan(&x->undo, x->path, &x->then.state, &x->now.state, &x->plan);
	return r;
}

static int make_plan(struct restore *x)
{
	past_plan_done(&x->plan);
	history_state_done(&x->now);
	x->plan = (struct past_plan){ 0 };
	x->now = (struct history_state){ 0 };
	struct history_clock clock = { .zxid = x->base };
	int r = x->attempt > 0 ? history_clock(x->app, &clock) : OK;
	x->base = clock.zxid;
	if (r == OK)
		r = load(x, x->base, &x->now);
	if (r == OK && x->by.text != NULL)
		r = plan_undo(x);
	else if (r == OK)
		past_plan_init(&x->plan, &x->then.state, &x->now.state, has_system_nodes(x));
	if (r != OK)
		return r;
	if (x->now.state.count == 0 && x->then.state.count == 0 && x->undo.change_count == 0)
		return app_fail(x->app, NO_NODE, "%s: no such node, now or at zxid 0x%llx", x->path,
			(unsigned long long)x->at);
	x->creates_root = x->now.state.count == 0 &&
			  (x->by.text == NULL || x->plan.write_count > 0);
	return restore_check_plan(x->app, x->path, &x->plan, x->creates_root);
}

int restore_check_plan(
	struct app *a, const char *path, const struct past_plan *plan, bool creates_root)
{
	if (plan->hidden != NULL)
		return app_fail(a, NOT_ALLOWED,
			"%s: you may not read it or its ACL, then or now, so nothing was restored; "
			"authenticate as someone who may, or restore other subtrees",
			plan->hidden);
	/* In a keyspace the first write brings its directories back. */
	bool is_of_keyspace = plan->step_count > 0 && plan->steps[0].then != NULL &&
			      plan->steps[0].then->key_role != PANDO_ROLE_NONE;
	return creates_root && path[1] != 0 && !is_of_keyspace ? check_parent(a, path) : OK;
}

static void steps_json(struct out *o, const struct past_plan *plan)
{
	js_put_i64(o, "conflicts", (int64_t)plan->conflict_count);
	js_key(o, "steps");
	js_open(o, '[');
	for (size_t i = 0; i < plan->step_count && out_pace(o) == 0; i++) {
		js_open(o, '{');
		js_put_str(o, "action", past_action_name(plan->steps[i].action));
		js_put_str(o, "path", plan->steps[i].path);
		if (past_action_reason(plan->steps[i].action) != NULL)
			js_put_str(o, "reason", past_action_reason(plan->steps[i].action));
		js_close(o, '}');
	}
	js_close(o, ']');
}

void restore_show_steps(struct out *o, const struct past_plan *plan, size_t limit)
{
	if (o->json) {
		steps_json(o, plan);
		return;
	}
	size_t counts[PAST_ACTIONS] = { 0 };
	int width = plan->step_count > plan->write_count ? 14 : 7; /* "skip-ephemeral", "set-acl" */
	for (size_t i = 0; i < plan->step_count && out_pace(o) == 0; i++) {
		const struct past_step *step = &plan->steps[i];
		if (counts[step->action]++ >= limit)
			continue;
		out_fmt(o, "%-*s  ", width, past_action_name(step->action));
		out_name(o, step->path);
		if (past_action_reason(step->action) != NULL)
			out_fmt(o, "  (%s)", past_action_reason(step->action));
		out_char(o, '\n');
	}
	for (enum past_action action = 0; action < PAST_ACTIONS; action++)
		if (counts[action] > limit)
			out_fmt(o, "%-*s  %zu more, which --dry-run lists\n", width,
				past_action_name(action), counts[action] - limit);
}

static void report_json(const struct restore *x, bool dry_run, size_t transactions)
{
	struct out *o = &x->app->out;
	js_open(o, '{');
	js_put_str(o, "path", x->path);
	js_put_i64(o, "at", x->at);
	if (x->by.text != NULL)
		js_put_str(o, "by", x->by.text);
	js_put_i64(o, "base", x->base);
	js_put_bool(o, "dryRun", dry_run);
	js_put_bool(o, "needsForce", past_needs_force(&x->plan, x->path));
	js_put_i64(o, "writes", (int64_t)x->plan.write_count);
	js_put_bool(o, "atomic", transactions <= 1);
	js_put_i64(o, "transactions", (int64_t)transactions);
	if (x->done > 0)
		js_put_i64(o, "zxid", x->last_zxid);
	restore_show_steps(o, &x->plan, SIZE_MAX);
	if (dry_run)
		authors_show(o, &x->authors);
	js_close(o, '}');
	js_end(o);
}

/* The undo deletes a root that the restore has created. */
static const char *undo_option(const struct restore *x)
{
	return x->now.state.count == 0 || x->path[1] == 0 ? "--force --at" : "--at";
}

static void report_undo(const struct restore *x, bool dry_run, size_t transactions)
{
	struct out *o = &x->app->out;
	size_t writes = x->plan.write_count;
	out_str(o, dry_run ? "would undo " : "undid ");
	out_name(o, x->by.text);
	out_fmt(o, " since zxid 0x%llx with %zu write%s in %zu transaction%s; ",
		(unsigned long long)x->at, writes, writes == 1 ? "" : "s", transactions,
		transactions == 1 ? "" : "s");
	if (dry_run)
		out_str(o, "to do exactly this, use --if-unchanged-since");
	else
		out_fmt(o, "to undo that, use --by 0x%llx %s",
			(unsigned long long)pando_session_id(x->app->main.client), undo_option(x));
	out_fmt(o, " 0x%llx\n", (unsigned long long)x->base);
}

static void report(const struct restore *x, bool dry_run)
{
	struct out *o = &x->app->out;
	size_t writes = x->plan.write_count;
	size_t transactions = dry_run ? count_transactions(x) : x->transactions;
	if (o->json) {
		report_json(x, dry_run, transactions);
		return;
	}
	restore_show_steps(o, &x->plan, SIZE_MAX);
	if (writes == 0) {
		bool leaves = x->by.text != NULL ? x->plan.step_count > 0
						 : x->plan.unknown_count > 0;
		for (size_t i = 0; i < x->plan.step_count; i++)
			leaves |= past_action_reason(x->plan.steps[i].action) != NULL;
		out_str(o, leaves ? "nothing else to restore\n" : "nothing to restore\n");
		return;
	}
	authors_show(o, &x->authors);
	if (x->by.text != NULL) {
		report_undo(x, dry_run, transactions);
		return;
	}
	out_fmt(o, "%s zxid 0x%llx with %zu write%s in %zu transaction%s; ",
		dry_run ? "would restore" : "restored", (unsigned long long)x->at, writes,
		writes == 1 ? "" : "s", transactions, transactions == 1 ? "" : "s");
	out_fmt(o, "to %s, use %s 0x%llx\n", dry_run ? "do exactly this" : "undo it",
		dry_run ? "--if-unchanged-since" : undo_option(x), (unsigned long long)x->base);
}

static int check_forced(const struct restore *x, const struct call *c)
{
	if (call_has(c, 'f') || !past_needs_force(&x->plan, x->path))
		return OK;
	/* With status OK this is a warning. */
	enum status status = call_has(c, 'n') ? OK : USAGE;
	if (x->by.text != NULL)
		return app_fail(x->app, status,
			"%s: %s; check --at and --by, or confirm with --force", x->path,
			x->plan.deletes_root ? "the undo deletes it and all below it"
					     : "the undo reaches every application's nodes");
	if (x->plan.deletes_root)
		return app_fail(x->app, status,
			"%s did not exist at zxid 0x%llx, so the restore deletes it and all below it; "
			"check --at, or confirm with --force",
			x->path, (unsigned long long)x->at);
	return app_fail(x->app, status,
		"restoring / takes every application's nodes back to zxid 0x%llx; "
		"name a subtree, or confirm with --force",
		(unsigned long long)x->at);
}

static int check_conflicts(const struct restore *x, const struct call *c)
{
	size_t count = x->plan.conflict_count;
	if (count == 0 || call_has(c, OPT_SKIP_CONFLICTS))
		return OK;
	return app_fail(x->app, call_has(c, 'n') ? OK : BAD_VERSION,
		"%s: %zu node%s in conflict, so nothing is written; "
		"--dry-run says which, and --skip-conflicts writes the rest",
		x->path, count, count == 1 ? " is" : "s are");
}

static int plan_and_run(struct restore *x, const struct call *c, int64_t since)
{
	int r = CONFLICT;
	for (; past_may_attempt(x->attempt) && r == CONFLICT && x->done == 0; x->attempt++) {
		r = make_plan(x);
		if (r == OK && since >= 0)
			r = check_unchanged(x, since);
		since = since >= 0 || x->allows_writers ? since : x->base;
		if (r == OK)
			r = check_forced(x, c);
		if (r == OK)
			r = check_conflicts(x, c) ?: check_atomic(x, call_has(c, OPT_ATOMIC));
		if (r == OK && call_has(c, 'n'))
			return OK;
		if (r == OK)
			r = run_writes(x, call_has(c, OPT_ATOMIC));
	}
	if (r == CONFLICT)
		r = (x->allows_writers ? OK : check_unchanged(x, x->base)) ?: fail_changed(x, NULL);
	if (r != OK && (x->done > 0 || x->is_in_doubt))
		app_warn(x->app,
			"%s%zu of %zu writes were applied; remove the cause and run it again, "
			"or undo them with %s 0x%llx",
			x->is_in_doubt ? "at least " : "", x->done, x->plan.write_count,
			undo_option(x), (unsigned long long)x->base);
	return r == OK ? raise_counters(x) : r;
}

static int find_authors(struct restore *x)
{
	past_authors_init(&x->authors, &x->plan, x->by.text != NULL ? &x->by : NULL);
	return x->plan.write_count > 0 ? authors_read(x->app, stretch_of(x), &x->authors) : OK;
}

static struct restore restore_of(struct app *a, const char *path)
{
	return (struct restore){ .app = a,
		.path = path,
		.chroot_len = strlen(link_chroot(&a->main)),
		.budget = TRANSACTION_BYTES };
}

int restore_check_writes(struct app *a, const struct call *c, const char *name,
	const struct past_plan *plan, size_t *ret_transactions)
{
	struct restore x = restore_of(a, name);
	x.plan = *plan;
	*ret_transactions = count_transactions(&x);
	return check_conflicts(&x, c) ?: check_atomic(&x, call_has(c, OPT_ATOMIC));
}

int restore_write(struct app *a, const struct call *c, const char *name,
	const struct past_plan *plan, const char *resume, size_t *ret_transactions)
{
	struct restore x = restore_of(a, name);
	x.plan = *plan;
	x.allows_writers = true;
	int r = run_writes(&x, call_has(c, OPT_ATOMIC));
	*ret_transactions = x.transactions;
	if (r == CONFLICT)
		r = fail_changed(&x, NULL);
	if (r != OK && (x.done > 0 || x.is_in_doubt))
		app_warn(a, "%s%zu of %zu writes were applied; for the rest, use %s",
			x.is_in_doubt ? "at least " : "", x.done, plan->write_count, resume);
	return r == OK ? raise_counters(&x) : r;
}

int restore_check_known(struct app *a, const struct past_plan *plan)
{
	for (size_t i = plan->write_count; i < plan->step_count; i++)
		if (plan->steps[i].action == PAST_SKIP_UNKNOWN)
			return history_fail_unknown(a, plan->steps[i].path,
				", so the paths marked skip-unknown are not fully restored");
	return OK;
}

int restore_check_path(struct app *a, const char *path)
{
	const char *chroot = link_chroot(&a->main);
	if (!past_is_system_node(*chroot != 0 ? chroot : path))
		return OK;
	return app_fail(a, USAGE,
		"/zookeeper cannot be restored; "
		"read it with `get --at`, and use `quota`, `access` or `reconfig`");
}

int restore_read_author(struct app *a, const struct call *c, struct past_who *ret)
{
	const char *by = call_value(c, OPT_BY);
	if (by == NULL || past_parse_who(by, ret))
		return OK;
	return app_fail(a, USAGE,
		"--by %s: expected a session id such as 0x1f, or an identity such as digest:ann, "
		"as `log` shows them",
		by);
}

int restore_command(struct app *a, const struct call *c)
{
	const char *by = call_value(c, OPT_BY), *since_text = call_value(c, OPT_UNCHANGED_SINCE);
	struct restore x = restore_of(a, c->args[0]);
	int64_t since = -1;
	if (!call_has(c, OPT_AT))
		return app_fail(
			a, USAGE, "missing --at; say which state to restore, such as --at 10m");
	x.allows_writers = by != NULL && since_text == NULL;
	struct history_clock clock;
	int r = restore_check_path(a, x.path) ?: restore_read_author(a, c, &x.by);
	r = r ?: history_clock(a, &clock);
	if (r != OK)
		return r;
	x.base = clock.zxid;
	r = history_point(a, &clock, "--at", call_value(c, OPT_AT), &x.at);
	if (r == OK && since_text != NULL)
		r = history_point(a, &clock, "--if-unchanged-since", since_text, &since);
	if (r == OK)
		r = load(&x, x.at, &x.then);
	if (r == OK)
		r = plan_and_run(&x, c, since);
	if (r == OK && call_has(c, 'n'))
		r = find_authors(&x);
	if (r == OK && by != NULL && x.undo.change_count == 0)
		app_warn(a,
			"%s: no change by %s since zxid 0x%llx is recorded; `log -r` shows the authors",
			x.path, by, (unsigned long long)x.at);
	if (r == OK)
		report(&x, call_has(c, 'n'));
	r = r ?: restore_check_known(a, &x.plan);
	past_authors_done(&x.authors);
	past_plan_done(&x.plan);
	past_undo_done(&x.undo);
	history_state_done(&x.then);
	history_state_done(&x.now);
	return r;
}
