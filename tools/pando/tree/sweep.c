/* Many matches go into one transaction, with the conditions that their nodes are unchanged, so no write can slip
 * between the check and the delete.
 *
 * Each match is also read again just before that. This keeps the changed ones from failing transaction after
 * transaction. It is all that guards a match too large for one, apart from the conditions of each piece. And ZooKeeper
 * compares only versions, which miss a node that was created again. */
#include "tools/pando/tree/sweep.h"

#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "schema/runtime/rt_text.h"
#include "tools/pando/cli/confirm.h"
#include "tools/pando/lib/history/record.h"
#include "tools/pando/lib/tree/bulk.h"
#include "tools/pando/lib/tree/node.h"
#include "tools/pando/lib/tree/put.h"

enum { PATHS_SHOWN = 10, SKIPS_SHOWN = 20, STEPS_PER_NODE = 4, STEP_BYTES = 32 };

struct sweep {
	struct app *app;
	const struct found *found;
	struct bulk bulk;
	bool has_conditions;
	bool *is_changed;   /* of each node */
	size_t reread;      /* matches */
	size_t max_bytes;   /* of a transaction */
	size_t skipped;     /* matches */
	enum status status; /* of the first of those */
};

static const char *plural(size_t count) { return count == 1 ? "" : "s"; }

/* ---- The question ---- */

static size_t show_plan(struct app *a, struct out *o, const struct found *f)
{
	size_t nodes = 0, owned = 0, shown = 0, matches = 0;
	uint64_t bytes = 0;
	for (const struct found_match *m = f->matches; m < f->matches + f->match_count; m++) {
		if (f->nodes[m->first].is_busy)
			continue;
		matches++;
		nodes += m->count;
		owned += f->nodes[m->first].stat.ephemeral_owner != 0;
		for (size_t i = m->first; i < m->first + m->count; i++)
			bytes += record_bytes((size_t)f->nodes[i].stat.data_length);
		if (o == NULL || shown++ >= PATHS_SHOWN)
			continue;
		out_str(o, "delete ");
		out_name(o, found_path(f, m->first));
		if (m->count > 1)
			out_fmt(o, ", with %zu node%s below it", m->count - 1,
				plural(m->count - 1));
		out_char(o, '\n');
	}
	if (o != NULL && matches > PATHS_SHOWN)
		out_fmt(o, "and %zu more\n", matches - PATHS_SHOWN);
	if (o != NULL)
		out_fmt(o, "%zu node%s in all\n", nodes, plural(nodes));
	if (owned > 0)
		app_warn(a,
			"live sessions or leases own %zu of them; no undo takes back what their "
			"applications do when those vanish",
			owned);
	if (nodes > 0 && record_capacity(a) == 0)
		app_warn(a, "there is no undo, because %s keeps no history",
			link_is_pandod(&a->main) ? "this server" : "ZooKeeper");
	else if (nodes > 0)
		record_check_size(a, bytes);
	return nodes;
}

static int ask_user(struct app *a, const struct found *f, bool is_confirmed, size_t *ret_nodes)
{
	bool asks = !is_confirmed && confirm_is_possible(a);
	struct out *o = asks ? &a->err : is_confirmed || a->out.json ? NULL : &a->out;
	*ret_nodes = show_plan(a, f->match_count > 0 ? o : NULL, f);
	if (is_confirmed || *ret_nodes == 0)
		return OK;
	return asks ? confirm(a, "Delete them?")
		    : app_fail(a, USAGE, "nothing was changed; confirm with --yes");
}

/* ---- Reading again ---- */

static int compare_stat(struct put_one *o, const struct pando_reply *reply)
{
	struct sweep *s = o->put->own;
	size_t node = *(size_t *)o->own;
	const struct pando_stat *old = &s->found->nodes[node].stat, *now = reply->stat;
	if (reply->result == PANDO_SESSION_EXPIRED) {
		int r = pando_exists_async(s->app->main.client, o->path, NULL, 0, put_done, o);
		return r == PANDO_OK ? PUT_AGAIN : r;
	}
	s->is_changed[node] = reply->result != PANDO_OK || now->mzxid != old->mzxid ||
			      now->pzxid != old->pzxid || now->aversion != old->aversion;
	return reply->result == PANDO_NO_NODE || reply->result == PANDO_NO_AUTH ? PANDO_OK
										: reply->result;
}

/* Reads the nodes of the matches up to `end`, unless that has been done. */
static int reread(struct sweep *s, size_t end)
{
	struct put *p = put_new(s->app, &s->app->main);
	struct put_one *o;
	p->judge = compare_stat;
	p->own = s;
	for (; s->reread < end && p->status == OK; s->reread++) {
		const struct found_match *m = &s->found->matches[s->reread];
		for (size_t i = m->first; i < m->first + m->count &&
					  (o = put_begin(p, found_path(s->found, i), 0)) != NULL;
			i++) {
			o->own = memcpy(rt_alloc(sizeof i), &i, sizeof i);
			put_sent(o, pando_exists_async(
					    s->app->main.client, o->path, NULL, 0, put_done, o));
		}
	}
	int r = put_end(p);
	put_free(p);
	return r;
}

/* ---- Transactions ---- */

static size_t node_bytes(const struct sweep *s, size_t node)
{
	return (s->has_conditions ? STEPS_PER_NODE : 1) *
	       (strlen(found_path(s->found, node)) + strlen(link_chroot(&s->app->main)) +
		       STEP_BYTES);
}

static size_t match_bytes(const struct sweep *s, const struct found_match *m)
{
	size_t bytes = 0;
	for (size_t i = m->first; i < m->first + m->count; i++)
		bytes += node_bytes(s, i);
	return bytes;
}

/* Children go first. In a piece of a match, a pzxid may be that of an earlier piece, but a new child still fails the
 * delete. */
static void add_deletes(
	const struct sweep *s, struct pando_multi *m, size_t first, size_t end, bool is_whole)
{
	for (size_t i = end; i-- > first;) {
		const struct pando_stat *stat = &s->found->nodes[i].stat;
		const char *path = found_path(s->found, i);
		if (s->has_conditions) {
			pando_multi_if(m, path, PANDO_FIELD_MZXID, PANDO_EQUAL, stat->mzxid);
			pando_multi_if(m, path, PANDO_FIELD_AVERSION, PANDO_EQUAL, stat->aversion);
		}
		if (s->has_conditions && (is_whole || stat->num_children == 0))
			pando_multi_if(m, path, PANDO_FIELD_PZXID, PANDO_EQUAL, stat->pzxid);
		pando_multi_delete(m, path, stat->version);
	}
}

static void skip(struct sweep *s, const struct found_match *m, enum status status, const char *why,
	size_t deleted)
{
	s->status = s->status ?: status;
	if (s->skipped++ >= SKIPS_SHOWN && deleted == 0)
		return;
	if (deleted == 0)
		app_warn(s->app, "%s was skipped: %s", found_path(s->found, m->first), why);
	else
		app_warn(s->app, "%s was left after %zu of its nodes had been deleted: %s",
			found_path(s->found, m->first), deleted, why);
}

/* Skips the match if that is all that the result concerns. */
static int skip_refused(struct sweep *s, const struct found_match *m, int result, size_t deleted)
{
	if (result == PANDO_BAD_VERSION || result == PANDO_NO_NODE || result == PANDO_NOT_EMPTY)
		skip(s, m, BAD_VERSION, "it has changed since it was read", deleted);
	else if (result == PANDO_NO_AUTH)
		skip(s, m, NOT_ALLOWED, "permission denied by an ACL or by roles", deleted);
	else
		return app_refused(s->app, result, found_path(s->found, m->first));
	return OK;
}

/* Why the match has to stay, or NULL. Static. */
static const char *objection(const struct sweep *s, const struct found_match *m)
{
	if (s->found->nodes[m->first].is_busy)
		return "it is part of a lock, and deleting it can give that two holders";
	return memchr(s->is_changed + m->first, true, m->count) != NULL
		       ? "it has changed since it was read"
		       : NULL;
}

static int delete_in_pieces(struct sweep *s, const struct found_match *match)
{
	size_t end = match->first + match->count;
	while (end > match->first) {
		size_t first = end - 1, bytes = node_bytes(s, first);
		while (first > match->first && (bytes += node_bytes(s, first - 1)) <= s->max_bytes)
			first--;
		struct pando_multi *m = pando_multi_new(s->app->main.client);
		struct bulk_outcome outcome;
		add_deletes(s, m, first, end, end - first == match->count);
		int r = bulk_commit(&s->bulk, m, end - first, &outcome);
		if (r != OK)
			return r;
		if (outcome.result == PANDO_OK)
			end = first;
		else if (bulk_is_oversized(outcome.result) && end - first > 1)
			s->max_bytes = bytes / 2;
		else
			return skip_refused(
				s, match, outcome.result, match->first + match->count - end);
	}
	return OK;
}

/* Sets *ret_is_done unless the transaction was refused. */
static int delete_together(struct sweep *s, const struct found_match *first,
	const struct found_match *end, bool *ret_is_done)
{
	struct pando_multi *m = pando_multi_new(s->app->main.client);
	struct bulk_outcome outcome = { .result = PANDO_OK };
	size_t nodes = 0;
	int r = OK;
	for (const struct found_match *one = first; one < end; one++) {
		if (objection(s, one) != NULL)
			continue;
		add_deletes(s, m, one->first, one->first + one->count, true);
		nodes += one->count;
	}
	if (nodes > 0)
		r = bulk_commit(&s->bulk, m, nodes, &outcome);
	else
		pando_multi_free(m);
	if (r == OK && s->bulk.is_in_doubt)
		r = app_refused(s->app, outcome.result, NULL);
	*ret_is_done = r == OK && outcome.result == PANDO_OK;
	for (const struct found_match *one = first; *ret_is_done && one < end; one++)
		if (objection(s, one) != NULL)
			skip(s, one, BAD_VERSION, objection(s, one), 0);
	return r;
}

/* After a refusal it takes half as many matches, until the one at fault is alone. */
static int delete_all(struct sweep *s)
{
	const struct found_match *all = s->found->matches;
	int r = OK;
	for (size_t at = 0, most = SIZE_MAX / 2; r == OK && at < s->found->match_count;) {
		size_t end = at + 1, bytes = match_bytes(s, &all[at]);
		while (end < s->found->match_count && end - at < most &&
			(bytes += match_bytes(s, &all[end])) <= s->max_bytes)
			end++;
		bool is_done = true;
		if ((r = reread(s, end)) != OK)
			break;
		if (end - at == 1 && objection(s, &all[at]) == NULL)
			r = delete_in_pieces(s, &all[at]);
		else
			r = delete_together(s, all + at, all + end, &is_done);
		most = is_done ? (most < SIZE_MAX / 2 ? most * 2 : most) : (end - at) / 2;
		at = is_done ? end : at;
	}
	return r;
}

static void show_result(const struct sweep *s)
{
	struct out *o = &s->app->out;
	if (s->skipped > SKIPS_SHOWN)
		app_warn(s->app, "%zu matches were skipped in all", s->skipped);
	if (!o->json) {
		out_fmt(o, "%zu node%s deleted\n", (size_t)s->bulk.done, plural(s->bulk.done));
		return;
	}
	js_open(o, '{');
	js_put_i64(o, "deleted", (int64_t)s->bulk.done);
	js_put_i64(o, "skipped", (int64_t)s->skipped);
	js_close(o, '}');
	js_end(o);
}

int sweep_run(struct app *a, const struct found *found, bool is_confirmed)
{
	size_t nodes;
	int r = ask_user(a, found, is_confirmed, &nodes);
	if (r != OK)
		return r;
	struct sweep s = { a, found, .has_conditions = link_has_transactions(&a->main),
		.is_changed = rt_calloc(found->count + 1, sizeof(bool)),
		.max_bytes = BULK_TRANSACTION_BYTES };
	bulk_begin(&s.bulk, a, nodes, "nodes", "deleted");
	r = bulk_end(&s.bulk, delete_all(&s), "repeat the command to go on");
	if (r == OK)
		show_result(&s);
	if (r == OK && s.bulk.done > 0)
		record_show_id(a);
	rt_free(s.is_changed);
	return r ?: (int)s.status;
}
