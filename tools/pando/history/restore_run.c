#include "tools/pando/history/restore_run.h"

#include "common/policy/acl_list.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "schema/runtime/rt_text.h"
#include "tools/pando/cli/ask_auto.h"
#include "tools/pando/cli/origin.h"
#include "tools/pando/history/changesets.h"
#include "tools/pando/history/cmd_history.h"
#include "tools/pando/lib/config_author.h"
#include "tools/pando/lib/history/record.h"
#include "tools/pando/lib/tree/tree.h"

enum { UNDO_BYTES_MAX = 1 << 30 };

/* ---- Reading ---- */

static void drop_pages(struct restore_run *run)
{
	history_prefetch_done(run->app);
	while (run->state_count > 0)
		history_pages_done(&run->pages[--run->state_count]);
}

static int read_present(struct restore_run *run)
{
	struct history_clock clock = { 0 };
	drop_pages(run);
	int r = history_clock(run->app, &clock);
	run->x.base = clock.zxid;
	return r;
}

static enum pando_history_scope scope_of(enum past_scope scope)
{
	if (scope == PAST_OF_NODE)
		return PANDO_SCOPE_NODE;
	if (scope == PAST_OF_SUBTREE)
		return PANDO_SCOPE_SUBTREE;
	return scope == PAST_OF_COMMAND ? PANDO_SCOPE_COMMAND : PANDO_SCOPE_WRITER;
}

static struct pando_history_query query_of(
	const struct restore_run *run, const struct past_read *read)
{
	struct pando_history_query query = { .path = read->path,
		.scope = scope_of(read->scope),
		.session_id = read->key,
		.flags = (read->with_values ? PANDO_WITH_DATA | PANDO_WITH_ACL : 0U) |
			 (read->with_acls ? PANDO_WITH_ACL : 0U) |
			 (read->is_survey ? PANDO_NEWEST_FIRST | PANDO_PARTIAL : 0U) };
	if (read->state != NULL) {
		query.zxid = read->zxid;
	} else {
		query.from = position_after(read->after_zxid);
		query.to = position_after(read->zxid);
	}
	return query;
}

/* A state far in the past takes several requests, and a server keeps only a few of them, so none is asked early. */
static void prefetch(const struct restore_run *run)
{
	struct past_read read;
	for (size_t ahead = 1; past_restore_peek(&run->x, ahead, &read); ahead++)
		if (read.is_survey || read.zxid == run->x.base)
			history_prefetch(run->app, query_of(run, &read), read.state != NULL);
}

static int read_state(struct restore_run *run)
{
	struct pando_history_query query = query_of(run, &run->x.read);
	struct history_state state;
	prefetch(run);
	int r = history_state(run->app, query, &state);
	ASSERT(run->state_count < 2 * run->x.options.path_count);
	run->pages[run->state_count++] = state.pages;
	*run->x.read.state = state.state;
	return r;
}

static int read_states(struct restore_run *run)
{
	struct past_read *read = &run->x.read;
	struct history_pair pair;
	int r = history_pair(run->app, read->path, read->after_zxid, read->zxid, &pair);
	ASSERT(run->state_count + 2 <= 2 * run->x.options.path_count);
	run->pages[run->state_count++] = pair.from.pages;
	run->pages[run->state_count++] = pair.to.pages;
	*read->earlier = pair.from.state;
	*read->state = pair.to.state;
	read->is_partial = pair.is_partial;
	return r;
}

static int read_changes(struct restore_run *run)
{
	struct past_read *read = &run->x.read;
	struct history_scan scan = { query_of(run, read), .strict = !read->is_survey,
		.optional = read->is_survey };
	prefetch(run);
	const struct pando_change *change;
	int r;
	while ((r = history_next(run->app, &scan, &change)) == OK && change != NULL &&
		past_restore_take(&run->x, change))
		continue;
	if (r == NO_HISTORY && read->with_values && !read->is_survey && run->x.transactions == 0)
		app_warn(run->app,
			"nothing was restored, since an undo needs every change after its start; "
			"choose a later point or a smaller subtree");
	read->hidden_count = scan.hidden;
	read->is_denied = scan.is_denied;
	past_read_end(read, scan.page);
	history_scan_done(&scan);
	return r;
}

static int read_parent(struct restore_run *run)
{
	struct pando_stat stat = { 0 };
	AUTO(rt_freep) char *parent = rt_strdup(run->x.read.path);
	path_up(parent);
	int r = tree_stat(run->app, &run->app->main, parent, &run->x.result, &stat);
	run->x.parent_owner = stat.ephemeral_owner;
	return r;
}

static int read_acl(struct restore_run *run)
{
	struct app *a = run->app;
	const char *path = run->x.read.path;
	AUTO(ask_freep) struct ask *k = ask_new_quiet();
	int r = ask_acl(a, k, &a->main, path);
	int result = run->x.result = k->result;
	run->x.world_perms = acl_perms_of(k->reply->acl, NULL);
	if (result == PANDO_NO_NODE || result == PANDO_NO_AUTH)
		return OK;
	return result == PANDO_OK ? r : app_refused(a, result, path);
}

/* ---- Writing ---- */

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
		pando_multi_create_key(m, step->path, then->data, then->data_len,
			step->inherits_acl ? NULL : then->acl,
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
			&(struct pando_node){ then->data, then->data_len,
				step->inherits_acl ? NULL : then->acl,
				then->stat->container ? PANDO_CONTAINER : 0, then->stat->ttl_ms });
	if (past_amends(step))
		pando_multi_amend(m, step->path, step->version, step->aversion, step->persists);
}

static int write_txn(struct restore_run *run)
{
	struct past_restore *x = &run->x;
	const struct past_txn *txn = &x->txn;
	if (run->bulk.progress.app == NULL)
		bulk_begin(&run->bulk, run->app, x->plan.write_count, "writes", "applied");
	run->bulk.progress.total = x->earlier_writes + x->plan.write_count;
	if (past_restore_begins_split(x))
		(void)pando_set_command(
			run->app->main.client, PAST_SPLIT_UNDO, origin_own(run->app), NULL);
	struct pando_multi *m = pando_multi_new(run->app->main.client);
	past_txn_guards(txn, add_guard, m);
	for (size_t i = 0; i < txn->step_count; i++)
		add_write(&txn->steps[i], m);
	for (size_t i = 0; i < txn->record_count; i++) {
		const struct past_record *record = &txn->records[i];
		pando_multi_create(m, record->path,
			&(struct pando_node){ record->data, record->data_len, record->acl,
				.flags = PANDO_SEQUENTIAL });
	}
	if (txn->counter != NULL)
		pando_multi_raise(m, txn->counter->path, 0, 0, txn->counter->sequence);
	struct bulk_outcome outcome;
	int r = bulk_commit(&run->bulk, m, txn->step_count, &outcome);
	x->result = outcome.result;
	x->failed_step = outcome.failed_part < txn->step_count ? &txn->steps[outcome.failed_part]
							       : NULL;
	if (x->result == PANDO_OK && txn->step_count > 0)
		x->zxid = outcome.zxid;
	if (txn->counter != NULL && txn->step_count == 0 && x->result != PANDO_OK)
		app_warn(run->app,
			"%s: its sequence number could not be restored (%s), so new children may repeat old names",
			txn->counter->path, pando_text(x->result));
	return r;
}

/* ---- Outcomes. With the status OK, app_fail warns. ---- */

static int fail_unforced(const struct restore_run *run, enum status status)
{
	const struct past_restore *x = &run->x;
	if (x->options.by != NULL)
		return app_fail(run->app, status,
			"%s: %s; check --at and --by, or confirm with --force", run->name,
			x->plan.deletes_root ? "the undo deletes it and all below it"
					     : "the undo reaches every application's nodes");
	if (x->plan.deletes_root)
		return app_fail(run->app, status,
			"%s did not exist at zxid 0x%llx, so the restore deletes it and all below it; "
			"check --at, or confirm with --force",
			run->name, (unsigned long long)x->options.at);
	return app_fail(run->app, status,
		"restoring / takes every application's nodes back to zxid 0x%llx; "
		"name a subtree, or confirm with --force",
		(unsigned long long)x->options.at);
}

static int fail_conflicts(const struct restore_run *run, enum status status)
{
	size_t count = run->x.plan.conflict_count;
	const char *first = run->x.culprit;
	return app_fail(run->app, status,
		"%s: %zu node%s in conflict%s%s, so nothing is written; "
		"--dry-run says which%s%s",
		run->name, count, count == 1 ? " is" : "s are",
		first == NULL ? ""
		: count == 1  ? ", "
			      : ", such as ",
		first ?: "",
		run->x.plan.write_count > 0 ? ", and --skip-conflicts writes the rest" : "",
		past_restore_would_reopen(&run->x)
			? "; nodes that have been closed since get their old, more open ACLs only with --reopen"
			: "");
}

static int fail_changed(const struct restore_run *run)
{
	const struct past_restore *x = &run->x;
	const char *effect = x->transactions > 0 ? "the restore is incomplete"
						 : "nothing was restored";
	if (x->culprit_change == NULL)
		return app_fail(
			run->app, BAD_VERSION, "%s was written meanwhile; %s", x->culprit, effect);
	return app_fail(run->app, BAD_VERSION,
		"%s was written meanwhile, at zxid 0x%llx: %s; %s; see `log -r`, then try again",
		x->culprit, (unsigned long long)x->culprit_zxid, x->culprit_change, effect);
}

static int fail_refused(struct app *a, const struct past_restore *x)
{
	const struct past_step *step = x->failed_step;
	if (step != NULL && past_lease_refusal(step, x->result) != NULL)
		return app_fail(a, BAD_VERSION, "%s: %s; try again", step->path,
			past_lease_refusal(step, x->result));
	return step != NULL && (step->action == PAST_CREATE || step->action == PAST_DELETE)
		       ? app_refused_place(a, x->result, x->culprit)
		       : app_refused(a, x->result, x->culprit);
}

static void put_move_remedy(struct rt_buf *out, const struct past_verdict *v)
{
	if (v->is_guess && !v->is_final) {
		rt_buf_fmt(out,
			"if the two are unrelated, go on with --skip-conflicts; otherwise undo %s",
			past_id_format(v->id).text);
		return;
	}
	if (v->risk == PAST_UNSELECTED)
		rt_buf_fmt(out, "undo %s with both paths", past_id_format(v->id).text);
	else if (v->risk == PAST_CONFLICTING && v->is_loss)
		rt_buf_fmt(out,
			"use `mv`, or undo only the source's deletion with "
			"`pando undo --skip-conflicts %s SOURCE`",
			past_id_format(v->id).text);
	else if (v->risk == PAST_MOVED_ON)
		rt_buf_fmt(out, "first undo the later change, which `why` shows");
	else if (v->risk == PAST_UNRESTORABLE)
		rt_buf_fmt(out, "see `log -r`, then restore smaller subtrees");
	else
		rt_buf_fmt(out, "if it was moved, move it back with `mv`");
	if (!v->is_final)
		rt_buf_fmt(out, ", or go on anyway with --skip-conflicts");
	else if (v->risk != PAST_UNRESTORABLE)
		rt_buf_fmt(out, "; %s is not deleted even with --skip-conflicts", v->path);
}

static int fail_moved(struct app *a, const struct past_restore *x, enum status status)
{
	AUTO(rt_freep) char *risk = past_verdict_text(&x->verdict);
	AUTO(rt_buf_done) struct rt_buf rest = { .max = SIZE_MAX };
	if (status != OK) {
		rt_buf_fmt(&rest, "; nothing %swas changed; ", x->transactions > 0 ? "more " : "");
		put_move_remedy(&rest, &x->verdict);
	} else if (x->verdict.risk == PAST_UNSELECTED) {
		rt_buf_fmt(&rest, "; `pando undo %s` reverses the whole move",
			past_id_format(x->verdict.id).text);
	}
	return app_fail(a, status, "%s%s", risk, rt_buf_text(&rest));
}

static int report_outcome(const struct restore_run *run)
{
	const struct past_restore *x = &run->x;
	struct app *a = run->app;
	switch (x->outcome) {
	case PAST_RESTORED:
		return OK;
	case PAST_NEVER_EXISTED:
		return app_fail(a, NO_NODE, "%s: no such node, now or at zxid 0x%llx", x->culprit,
			(unsigned long long)x->options.at);
	case PAST_HIDDEN_NODE:
		return app_fail(a, NOT_ALLOWED,
			"%s: you may not read it or its ACL, then or now, so nothing was restored; "
			"authenticate as someone who may, or restore other subtrees",
			x->culprit);
	case PAST_HIDDEN_AUTHOR:
		return app_fail(a, NOT_ALLOWED,
			"%s: you may not see who changed it at zxid 0x%llx, so nothing was restored; "
			"authenticate as someone with the admin permission, or give --by a session id",
			x->culprit, (unsigned long long)x->culprit_zxid);
	case PAST_HIDDEN_CHANGES:
		return app_fail(a, NOT_ALLOWED,
			"%s: you may not read %zu of the changes in it, so nothing was restored; "
			"authenticate as someone who may, or restore other subtrees",
			x->culprit, x->read.hidden_count);
	case PAST_UNDO_TOO_LARGE:
		return app_fail(a, REFUSED,
			"the undo needs more than 1 GiB of memory; restore smaller subtrees");
	case PAST_NO_PARENT:
		return app_fail(a, NO_NODE,
			"%.*s no longer exists; restore that instead, or create it first",
			(int)path_parent(rt_slice_str(x->culprit)).len, x->culprit);
	case PAST_NEEDS_FORCE:
		return fail_unforced(run, USAGE);
	case PAST_HAS_CONFLICTS:
		return fail_conflicts(run, BAD_VERSION);
	case PAST_LOSES_MOVED_NODES:
		return fail_moved(a, x, x->verdict.has_gap ? NO_HISTORY : BAD_VERSION);
	case PAST_NOT_ATOMIC:
		return app_fail(a, REFUSED,
			"%s: the restore needs %zu transactions; restore smaller subtrees, or leave out --atomic",
			run->name, past_restore_transactions(x));
	case PAST_WRITTEN_MEANWHILE:
		return fail_changed(run);
	case PAST_REFUSED:
		return fail_refused(a, x);
	}
	UNREACHABLE("outcome");
}

static void warn_if_split(struct restore_run *run)
{
	size_t count = run->has_warned ? 0 : past_restore_transactions(&run->x);
	if (count > 1)
		app_warn(run->app, "%s: the restore is not atomic: it needs %zu transactions",
			run->name, count);
	run->has_warned |= count > 1;
}

static void warn_if_large(const struct restore_run *run)
{
	uint64_t bytes = 0;
	for (size_t i = 0; i < run->x.plan.write_count; i++) {
		const struct past_step *step = &run->x.plan.steps[i];
		bytes += record_bytes((step->then != NULL ? step->then->data_len : 0) +
				      (step->now != NULL ? step->now->data_len : 0));
	}
	record_check_size(run->app, bytes);
}

int restore_run_warn(struct restore_run *run)
{
	const struct past_restore *x = &run->x;
	if (x->outcome != PAST_RESTORED)
		return OK;
	if (!x->options.force && past_needs_force(&x->plan, x->options.paths[0]))
		fail_unforced(run, OK);
	if (!x->options.skips_conflicts && x->plan.conflict_count > 0)
		fail_conflicts(run, OK);
	if (past_restore_has_risk(x) && x->attempt == 0)
		fail_moved(run->app, x, OK);
	warn_if_split(run);
	if (x->attempt == 0)
		warn_if_large(run);
	return OK;
}

/* ---- The loop ---- */

static int meet_need(struct restore_run *run)
{
	switch (run->x.need) {
	case PAST_NEED_PRESENT:
		return read_present(run);
	case PAST_NEED_STATE:
		return read_state(run);
	case PAST_NEED_STATES:
		return read_states(run);
	case PAST_NEED_CHANGES:
		return read_changes(run);
	case PAST_NEED_PARENT:
		return read_parent(run);
	case PAST_NEED_ACL:
		return read_acl(run);
	case PAST_NEED_REVIEW:
		return run->review(run);
	case PAST_NEED_WRITE:
		warn_if_split(run); /* the server may take less than the review assumed */
		return write_txn(run);
	case PAST_NEED_NOTHING:
		break;
	}
	UNREACHABLE("need");
}

int restore_run(struct restore_run *run, const struct call *c, struct past_restore_options options)
{
	options.dry_run = call_has(c, 'n');
	options.atomic = call_has(c, OPT_ATOMIC);
	options.skips_conflicts = call_has(c, OPT_SKIP_CONFLICTS);
	options.reopens = call_has(c, OPT_REOPEN);
	options.session_id = pando_session_id(run->app->main.client);
	options.author = config_author();
	options.can_amend = pando_features(run->app->main.client) & PANDO_AMEND;
	options.chroot_len = strlen(link_chroot(&run->app->main));
	options.transaction_bytes = BULK_TRANSACTION_BYTES;
	options.undo_bytes_max = UNDO_BYTES_MAX;
	for (size_t i = 0; i < (run->named != NULL ? run->named->count : 1); i++) {
		const char *path = run->named != NULL ? run->named->all[i] : options.paths[i];
		if (path[1] != 0)
			patterns_add(&run->roots, path, strlen(path));
	}
	changesets_add_roots(run->app, &run->roots);
	options.roots = run->roots.all;
	options.root_count = run->roots.count;
	run->call = c;
	run->pages = rt_calloc(2 * options.path_count, sizeof *run->pages);
	past_restore_init(&run->x, &options);
	int r = OK;
	while (run->x.need != PAST_NEED_NOTHING && (r = meet_need(run)) == OK)
		past_restore_continue(&run->x);
	return r ?: report_outcome(run);
}

void restore_run_done(struct restore_run *run)
{
	past_restore_done(&run->x);
	drop_pages(run);
	rt_free(run->pages);
	patterns_done(&run->roots);
}
