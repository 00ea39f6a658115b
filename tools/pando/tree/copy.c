/* cp and mv. The whole source is read and checked first. The steps are then the creates, parents first, and for a move
 * the deletes, children first. Each step holds only if its source is still as it was read, so a move loses no write,
 * and wherever a split one stops, every value is in at least one place. A copy needs no such condition if the history
 * can give it the source as of one zxid. */
#include "tools/pando/tree/copy.h"
#include "common/policy/acl_list.h"

#include <stdlib.h>

#include "common/history/past.h"
#include "schema/runtime/rt_array.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/lib/history/history_query.h"
#include "tools/pando/lib/history/record.h"
#include "tools/pando/lib/keyspace/spelling.h"
#include "tools/pando/lib/tree/node.h"
#include "tools/pando/lib/tree/transfer.h"
#include "tools/pando/lib/tree/tree.h"
#include "tools/pando/lib/tree/walk_auto.h"
#include "tools/pando/lib/tree/write_rules.h"
#include "tools/pando/tree/quota.h"

enum {
	OPT_SPLIT = OPT_OWN,
	OPT_RESUME,
	STEP_BYTES = 120, /* besides paths, data and ACL; also covers the reply */
	HELD_BYTES_MAX = 1 << 30,
};

struct source_node {
	char *from, *to;
	struct item *item;
	struct pando_stat stat;
	enum { COPY_MISSING, COPY_SAME, COPY_OUTDATED } copy; /* from an earlier run */
	int32_t copy_version;
};

struct copy {
	struct app *app;
	bool moves, splits, resumes;
	bool has_children;
	bool is_snapshot;           /* the source was read from the history */
	bool continues_record;      /* the destination was made by the command that is resumed */
	size_t budget;              /* bytes of one transaction */
	bool is_in_hidden_keyspace; /* a refused amend has shown that the destination is in one */
	char *from, *to;
	struct source_node *nodes;
	size_t count;
	size_t done; /* steps */
	size_t transactions;
	struct bulk bulk;
	struct acl_ceiling ceiling;
	struct losses losses;
};

static size_t write_bytes(const void *copy, size_t node, bool is_delete)
{
	const struct copy *x = copy;
	const struct source_node *n = &x->nodes[node];
	size_t chroot = strlen(link_chroot(&x->app->main));
	size_t bytes = STEP_BYTES + 3 * (chroot + strlen(n->from));
	if (is_delete)
		return bytes;
	for (const struct pando_acl *e = n->item->acl; e->scheme != NULL; e++)
		bytes += 12 + strlen(e->scheme) + strlen(e->id);
	return bytes + 2 * (chroot + strlen(n->to)) + n->item->data_len;
}

#define WRITES(x) (&(struct copy_writes){ (x)->count, (x)->moves, (x)->budget, write_bytes, (x) })

static size_t step_count(const struct copy *x) { return copy_write_count(WRITES(x)); }

static const struct source_node *node_of(const struct copy *x, size_t step)
{
	return &x->nodes[copy_node_of(WRITES(x), step)];
}

/* Counts the transactions that are left, and fails if the user has not allowed so many. */
static int check_split(const struct copy *x, size_t *ret_count)
{
	*ret_count = 0;
	for (size_t step = x->done; step < step_count(x);
		step = copy_transaction_end(WRITES(x), step))
		++*ret_count;
	if (*ret_count <= 1 || x->splits)
		return OK;
	return app_fail(x->app, REFUSED,
		"%s needs %zu transactions, so others would see it half done; "
		"stop its writers, and allow that with --split",
		x->from, *ret_count);
}

/* Clients fence with versions, so a move keeps them. A copy is a new node. */
static bool has_versions(const struct copy *x, const struct pando_stat *stat)
{
	return x->moves && (stat->version > 0 || stat->aversion > 0);
}

static bool can_amend(const struct copy *x, const char *path)
{
	struct link *l = &x->app->main;
	return pando_features(l->client) & PANDO_AMEND && keyspace_of(l, path) == NULL &&
	       !x->is_in_hidden_keyspace;
}

/* ---- Reading and checking ---- */

static int add_node(struct copy *x, const struct walk_node *n)
{
	struct item item = item_of_node(n);
	char *to = copy_path(x->from, x->to, n->path);
	x->nodes = rt_array_grow(x->nodes, x->count, sizeof *x->nodes);
	item.path = to;
	int r = write_cap_acl(x->app, &x->ceiling, &item);
	if (item.inherits_acl)
		losses_add(&x->losses, LOSS_OPEN_ACL, n->path);
	item.has_flags &= keyspace_has_flags(&x->app->main, to);
	if (item.flags != 0 && !item.has_flags)
		losses_add(&x->losses, LOSS_FLAGS, n->path);
	x->nodes[x->count++] =
		(struct source_node){ rt_strdup(n->path), to, item_copy(&item), .stat = *n->stat };
	return r;
}

static int take_node(struct copy *x, const struct walk_node *n)
{
	if (x->moves ? n->class != NODE_DATA : !node_is_durable(n->class) && n->depth == 0)
		return app_fail(x->app, n->class == NODE_OWN ? USAGE : BAD_VERSION,
			"%s is %s, so nothing was changed; %s", n->path, node_class_text(n->class),
			n->class == NODE_OWN ? "name other nodes"
			: x->moves           ? "stop its client first, or use cp"
					     : "use get and create for its value");
	if (!node_is_durable(n->class)) {
		if (n->class != NODE_OWN)
			losses_add(&x->losses, LOSS_EPHEMERAL, n->path);
		return OK;
	}
	return tree_readable(x->app, n) ?: add_node(x, n);
}

/* False if the history cannot give all of the present source. history_state_done either way. */
static bool load_snapshot(const struct copy *x, struct history_state *ret)
{
	struct app *a = x->app;
	struct pando_history_query query = { .path = x->from,
		.scope = PANDO_SCOPE_SUBTREE,
		.flags = PANDO_WITH_DATA | PANDO_WITH_ACL };
	if (!(pando_features(a->main.client) & PANDO_AMEND) || record_capacity(a) == 0)
		return false;
	int r = history_zxid(a, NULL, NULL, &query.zxid) ?: history_state(a, query, ret);
	app_forget(a);
	for (size_t i = 0; r == OK && i < ret->state.count; i++)
		if (ret->state.nodes[i]->unreadable || ret->state.nodes[i]->unknown != 0)
			return false;
	return r == OK && ret->state.count > 0;
}

static int read_snapshot(struct copy *x)
{
	struct history_state snapshot = { 0 };
	int r = OK;
	x->is_snapshot = load_snapshot(x, &snapshot);
	for (size_t i = 0; r == OK && x->is_snapshot && i < snapshot.state.count; i++) {
		struct walk_node n = walk_node_of_past(snapshot.state.nodes[i]);
		n.depth = i > 0;
		r = take_node(x, &n);
	}
	history_state_done(&snapshot);
	return r;
}

static int read_source(struct copy *x)
{
	int r = !x->moves && x->has_children ? read_snapshot(x) : OK;
	if (x->is_snapshot)
		return r;
	AUTO(walk_freep)
	struct walk *w = walk_new(x->app, &x->app->main, x->from, WALK_WHOLE, WALK_ALL_DEPTHS);
	const struct walk_node *n;
	size_t bytes = 0;
	while (r == OK && (r = walk_next(w, &n)) == OK && n != NULL) {
		size_t count = x->count;
		r = take_node(x, n);
		bytes += x->count > count ? write_bytes(x, count, false) : 0;
		if (bytes > HELD_BYTES_MAX)
			r = app_fail(x->app, REFUSED,
				"%s has more than 1 GiB; use `dump` and `load --as`", x->from);
	}
	return r;
}

static int by_destination(const void *path, const void *node)
{
	return path_order(path, ((const struct source_node *)node)->to);
}

/* Sets *ret if the history shows that the source had the copy's value when the copy was made, or later. A recorded cp
 * may have read a snapshot, which is older than its copies, so there an earlier value counts too. */
static int find_earlier_value(
	const struct copy *x, const struct source_node *n, const struct walk_node *copy, bool *ret)
{
	struct app *a = x->app;
	bool was_snapshot = x->continues_record && !x->moves && x->has_children;
	struct history_scan scan = { .query = { .path = n->from,
					     .flags = PANDO_NEWEST_FIRST | PANDO_PARTIAL |
						      PANDO_WITH_DATA,
					     .to = position_after(n->stat.mzxid) },
		.optional = true };
	const struct item copied = item_of_node(copy);
	const struct pando_change *change;
	int r = OK;
	while (!*ret && (r = history_next(a, &scan, &change)) == OK && change != NULL &&
		(was_snapshot || change->zxid > copy->stat->czxid))
		*ret = change->before != NULL && change->before->unknown == 0 &&
		       item_has_data(&copied, change->before->data, change->before->data_len);
	history_scan_done(&scan);
	return r;
}

/* Zxids cannot tell an outdated copy from that of another source, so a copy's value is replaced only if the history
 * shows that this source has had it. An equal copy is written again if its source was, to take over the version. */
static int match_copy(struct copy *x, const struct walk_node *copy)
{
	struct source_node *n = bsearch(copy->path, x->nodes, x->count, sizeof *n, by_destination);
	int r = n != NULL ? tree_readable(x->app, copy) : OK;
	if (n == NULL || r != OK)
		return r;
	const struct pando_stat *stat = copy->stat;
	bool is_same = item_has_data(n->item, copy->data, copy->data_len) &&
		       (!n->item->has_flags || n->item->flags == copy->flags);
	bool may_be_copy = stat->mzxid == stat->czxid && n->stat.czxid < stat->czxid;
	bool is_outdated = may_be_copy && is_same && stat->czxid < n->stat.mzxid;
	if (may_be_copy && !is_same && pando_features(x->app->main.client) & PANDO_HISTORY)
		r = find_earlier_value(x, n, copy, &is_outdated);
	if (r != OK)
		return r;
	struct copy_target target = { .data = copy_match_of(is_same),
		.flags = MATCH_SAME,
		.acl = copy_match_of(item_has_acl(n->item, copy->acl)),
		.is_outdated = is_outdated };
	if (copy->class != NODE_DATA || copy_is_conflict(copy_next(KEEP_SAME, &target)))
		return app_fail(x->app, BAD_VERSION,
			"%s differs from %s, and may be newer or from another source; "
			"check the paths, or make their data and ACLs equal, then resume",
			n->to, n->from);
	n->copy = is_outdated ? COPY_OUTDATED : COPY_SAME;
	n->copy_version = stat->version;
	return OK;
}

static int read_destination(struct copy *x)
{
	AUTO(walk_freep)
	struct walk *w = walk_new(x->app, &x->app->main, x->to, WALK_WHOLE, WALK_ALL_DEPTHS);
	const struct walk_node *n;
	int r = OK;
	walk_may_miss(w);
	while (r == OK && (r = walk_next(w, &n)) == OK && n != NULL)
		r = match_copy(x, n);
	return r;
}

static int find_paths(struct copy *x, const struct call *c)
{
	struct app *a = x->app;
	bool is_recursive = x->moves || call_has(c, 'r');
	struct pando_stat stat = { 0 };
	int result = PANDO_OK;
	int r = spelling_find(
		a, &a->main, c->args[0], is_recursive ? CMD_SUBTREE : CMD_KEY, &x->from);
	r = r ?: keyspaces_load(a, &a->main) ?: tree_stat(a, &a->main, x->from, &result, &stat);
	if (r != OK || result != PANDO_OK)
		return r ?: app_refused(a, result, x->from);
	if (!is_recursive && stat.num_children > 0)
		return app_fail(a, NOT_EMPTY, "%s has children; use -r to copy them too", x->from);
	x->has_children = stat.num_children > 0;
	bool is_key = keyspace_of(&a->main, x->from) != NULL ? names_a_key(x->from)
							     : stat.num_children == 0;
	AUTO(rt_freep) char *to = spelling_trimmed(c->args[1]);
	x->to = spelling_of_new(&a->main, to, is_key,
		spelling_is_unslashed(&a->main, x->from) &&
			!spelling_is_unslashed(&a->main, c->args[0]));
	if (path_is_within(rt_slice_str(x->to), rt_slice_str(x->from)))
		return app_fail(
			a, USAGE, "%s is within %s; choose a path outside it", x->to, x->from);
	if (*link_chroot(&a->main) == 0 &&
		(past_is_system_node(x->to) || (x->moves && past_is_system_node(x->from))))
		return app_fail(a, USAGE, "/zookeeper is the server's own; name other nodes");
	r = tree_stat(a, &a->main, x->to, &result, NULL);
	if (r == OK && result == PANDO_OK && (!x->resumes || path_is_below(x->from, x->to)))
		return app_fail(a, NODE_EXISTS,
			"%s already exists; give the whole new path, or delete it first", x->to);
	return r;
}

/* ---- Writing ---- */

static void add_copy(const struct copy *x, const struct source_node *n, struct pando_multi *m)
{
	const struct item *i = n->item;
	const struct pando_key_attributes flags = { .flags = i->flags },
					  *attributes = i->has_flags ? &flags : NULL;
	bool is_of_keyspace = keyspace_of(&x->app->main, n->to) != NULL;
	if (n->copy == COPY_SAME)
		pando_multi_check(m, n->to, n->copy_version);
	else if (n->copy == COPY_OUTDATED && is_of_keyspace)
		pando_multi_set_key(m, n->to, i->data, i->data_len, n->copy_version, attributes);
	else if (n->copy == COPY_OUTDATED)
		pando_multi_set(m, n->to, i->data, i->data_len, n->copy_version);
	else if (is_of_keyspace)
		pando_multi_create_key(m, n->to, i->data, i->data_len,
			i->inherits_acl ? NULL : i->acl, attributes);
	else
		pando_multi_create(m, n->to,
			&(struct pando_node){ i->data, i->data_len, i->acl ?: OPEN_TO_ALL,
				i->container ? PANDO_CONTAINER : 0, i->ttl_ms });
	if (n->copy != COPY_SAME && has_versions(x, &n->stat) && can_amend(x, n->to))
		pando_multi_amend(m, n->to, n->stat.version, n->stat.aversion, false);
}

/* Returns how many parts the step adds to the reply. ZooKeeper can only compare versions. */
static size_t add_step(const struct copy *x, size_t step, struct pando_multi *m)
{
	struct link *l = &x->app->main;
	const struct source_node *n = node_of(x, step);
	bool has_conditions = link_has_transactions(l);
	if (has_conditions && !x->is_snapshot) {
		pando_multi_if(m, n->from, PANDO_FIELD_MZXID, PANDO_EQUAL, n->stat.mzxid);
		pando_multi_if(m, n->from, PANDO_FIELD_AVERSION, PANDO_EQUAL, n->stat.aversion);
	}
	if (step >= x->count) {
		pando_multi_delete(m, n->from, n->stat.version);
		return 1;
	}
	add_copy(x, n, m);
	if (!has_conditions)
		pando_multi_check(m, n->from, n->stat.version);
	return has_conditions ? 1 : 2;
}

static int fail_changed(const struct copy *x)
{
	return app_fail(x->app, BAD_VERSION, "%s was written meanwhile%s", x->from,
		x->done == 0 ? ", so nothing was changed; try again" : "");
}

/* `parts` has the number of each step's parts. */
static int fail_transaction(
	const struct copy *x, const struct bulk_outcome *outcome, const uint8_t *parts)
{
	size_t part = outcome->failed_part, step = x->done;
	if (part == SIZE_MAX)
		return outcome->result == PANDO_BAD_VERSION
			       ? fail_changed(x)
			       : app_refused(x->app, outcome->result, x->from);
	for (; step + 1 < step_count(x) && part >= parts[step]; step++)
		part -= parts[step];
	bool is_create = step < x->count && part == 0;
	if (!is_create &&
		(outcome->result == PANDO_NO_NODE || outcome->result == PANDO_BAD_VERSION ||
			outcome->result == PANDO_NOT_EMPTY))
		return fail_changed(x);
	const char *path = is_create ? node_of(x, step)->to : node_of(x, step)->from;
	if (outcome->result == PANDO_NO_NODE)
		return app_fail(
			x->app, NO_NODE, "%s: the parent does not exist; create it first", path);
	return app_refused_place(x->app, outcome->result, path);
}

static int run_transaction(struct copy *x, uint8_t *parts)
{
	struct pando *client = x->app->main.client;
	struct pando_multi *m = pando_multi_new(client);
	size_t end = copy_transaction_end(WRITES(x), x->done);
	for (size_t step = x->done; step < end; step++)
		parts[step] = (uint8_t)add_step(x, step, m);
	struct bulk_outcome outcome;
	int r = bulk_commit(&x->bulk, m, end - x->done, &outcome);
	if (outcome.result == PANDO_OK) {
		x->done = end;
		x->transactions++;
	}
	if (r != OK || outcome.result == PANDO_OK)
		return r;
	if (bulk_is_oversized(outcome.result) && end - x->done > 1 && x->count > 1) {
		size_t count;
		x->budget /= 2;
		return check_split(x, &count);
	}
	if (outcome.result != PANDO_BAD_ARGUMENTS || !keyspaces_are_hidden(&x->app->main) ||
		x->is_in_hidden_keyspace)
		return fail_transaction(x, &outcome, parts);
	x->is_in_hidden_keyspace = true;
	return OK;
}

static int raise_counters(struct copy *x)
{
	struct numbers *numbers = numbers_new();
	for (size_t i = 0; i < x->count; i++)
		numbers_see(numbers, x->nodes[i].to, x->nodes[i].item->children_created);
	int r = numbers_raise(numbers, x->app, &x->app->main, &x->losses);
	numbers_free(numbers);
	return r;
}

static int write_all(struct copy *x)
{
	uint8_t *parts = rt_calloc(step_count(x), sizeof *parts);
	int r = OK;
	bulk_begin(&x->bulk, x->app, step_count(x), x->moves ? "writes" : "nodes",
		x->moves ? "applied" : "copied");
	while (r == OK && x->done < x->count)
		r = run_transaction(x, parts);
	if (r == OK && keyspace_of(&x->app->main, x->to) == NULL)
		r = raise_counters(x);
	while (r == OK && x->done < step_count(x))
		r = run_transaction(x, parts);
	rt_free(parts);
	if (x->moves && x->done == step_count(x))
		return bulk_end(&x->bulk, r, "only sequence counters may be missing at %s", x->to);
	if (x->moves && x->done >= x->count)
		return bulk_end(&x->bulk, r,
			"%s is whole, and what remains of %s may be newer; continue with --resume",
			x->to, x->from);
	if (x->moves && x->bulk.is_in_doubt)
		return bulk_end(&x->bulk, r, "if %s still exists, continue with --resume", x->from);
	return bulk_end(&x->bulk, r, "%s is untouched; continue with --resume", x->from);
}

/* ---- The commands ---- */

/* The first node with one, or NULL. */
static const char *find_secret(const struct copy *x)
{
	for (size_t i = 0; i < x->count; i++)
		if (item_has_secret(x->nodes[i].item))
			return x->nodes[i].from;
	return NULL;
}

static void warn_if_large(const struct copy *x)
{
	uint64_t bytes = 0;
	for (size_t step = 0; step < step_count(x); step++)
		bytes += record_bytes(node_of(x, step)->item->data_len);
	record_check_size(x->app, bytes);
}

/* Secrets and quotas are bound to their paths. */
static int check_bound(const struct copy *x, bool is_forced)
{
	struct app *a = x->app;
	const char *secret = find_secret(x);
	const char *nothing = x->resumes ? "nothing more" : "nothing";
	char *quota;
	int r = quota_find_within(a, x->from, &quota);
	if (r == OK && secret != NULL && !is_forced)
		r = app_fail(a, FAILED,
			"%s has a secret, which would not decrypt at the new path, so %s was moved; "
			"add --force, and then run `pando key rebind %s --from %s`",
			secret, nothing, x->to, x->from);
	if (quota != NULL && !is_forced)
		r = app_fail(a, FAILED,
			"%s has a quota, which would stay behind, so %s was moved; "
			"add --force, and then use `quota set` and `quota delete`",
			quota, nothing);
	else if (quota != NULL)
		app_warn(a, "quotas stay at %s; see `quota get`, and set them for %s", x->from,
			x->to);
	rt_free(quota);
	return r;
}

static void report(const struct copy *x, bool dry_run)
{
	struct out *o = &x->app->out;
	if (find_secret(x) != NULL)
		app_warn(x->app,
			"secrets do not decrypt at another path; run `pando key rebind %s --from %s`",
			x->to, x->from);
	if (o->json) {
		js_open(o, '{');
		js_put_str(o, "from", x->from);
		js_put_str(o, "to", x->to);
		js_put_bool(o, "dryRun", dry_run);
		js_put_i64(o, "nodes", (int64_t)x->count);
		js_put_i64(o, "transactions", (int64_t)x->transactions);
		losses_report(&x->losses, o);
		js_close(o, '}');
		js_end(o);
		return;
	}
	out_fmt(o, "%zu node%s %s%s to ", x->count, x->count == 1 ? "" : "s",
		dry_run ? "would be " : "", x->moves ? "moved" : "copied");
	out_name(o, x->to);
	out_fmt(o, " in %zu transaction%s\n", x->transactions, x->transactions == 1 ? "" : "s");
	(void)losses_list(&x->losses, o);
}

static int run(struct app *a, const struct call *c, bool moves)
{
	struct copy x = { .app = a,
		.moves = moves,
		.splits = call_has(c, OPT_SPLIT) || call_has(c, OPT_RESUME),
		.resumes = call_has(c, OPT_RESUME),
		.budget = BULK_TRANSACTION_BYTES };
	size_t planned = 0;
	a->hint = "nothing was changed";
	int r = find_paths(&x, c) ?: write_warn_of_key(a, x.from) ?: read_source(&x);
	if (r == OK && x.resumes) {
		x.continues_record = record_resume(a, x.to);
		r = read_destination(&x);
	}
	a->hint = NULL;
	r = r ?: check_split(&x, &planned);
	x.transactions = call_has(c, 'n') ? planned : 0;
	if (r == OK)
		warn_if_large(&x);
	if (r == OK && moves)
		r = check_bound(&x, call_has(c, 'f'));
	if (r == OK && !call_has(c, 'n'))
		r = write_all(&x);
	for (size_t i = 0; i < x.count; i++)
		if (has_versions(&x, &x.nodes[i].stat) && !can_amend(&x, x.nodes[i].to))
			losses_add(&x.losses, LOSS_VERSION, x.nodes[i].from);
	if (r == OK)
		report(&x, call_has(c, 'n'));
	for (size_t i = 0; i < x.count; i++) {
		rt_free(x.nodes[i].from);
		rt_free(x.nodes[i].to);
		rt_free(x.nodes[i].item);
	}
	rt_free(x.nodes);
	rt_free(x.from);
	rt_free(x.to);
	rt_free(x.ceiling.top);
	losses_done(&x.losses);
	return r;
}

int cp_run(struct app *a, const struct call *c) { return run(a, c, false); }
int mv_run(struct app *a, const struct call *c) { return run(a, c, true); }

const struct opt cp_opts[] = {
	{ 'n', "dry-run", NULL, "only say what would be done" },
	{ 'r', "recursive", NULL, "copy all descendants too" },
	{ OPT_RESUME, "resume", NULL, "continue a --split that has stopped" },
	{ OPT_SPLIT, "split", NULL, "use several transactions if one is too small" },
	{ 0 },
};
const struct opt mv_opts[] = {
	{ 'f', "force", NULL, "also if secrets would not decrypt, or quotas stay behind" },
	{ 'n', "dry-run", NULL, "only say what would be done" },
	{ OPT_RESUME, "resume", NULL, "continue a --split that has stopped" },
	{ OPT_SPLIT, "split", NULL, "use several transactions if one is too small" },
	{ 0 },
};
