/* why: who created, changed or deleted a node, and how a session ended. */
#include <stdcountof.h>

#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/layout.h"
#include "tools/pando/history/cmd_history.h"
#include "tools/pando/lib/history/change.h"
#include "tools/pando/lib/keyspace/leases.h"
#include "tools/pando/lib/tree/node.h"

enum { DEFAULT_COUNT = 20, COUNT_MAX = 10000, RECENT_CHANGES = 100, UUID_LEN = 36 };

/* ---- A node ---- */

/* The changes that explain a node's latest incarnation. Any of them may be NULL. */
struct timeline {
	const char *path;
	struct history_pages pages;
	struct history_scan recent;
	struct history_state now;
	const struct pando_stat *stat; /* now, or when it was deleted; NULL if it is unknown */
	const struct pando_change *deleted_before, *created, *changed, *acl, *deleted;
	char *moved_to; /* as from move_destination */
	bool is_move_exact;
	bool is_folded; /* the node is gone, and its deletion is among those that a fold stands for */
	bool deletion_hidden; /* the node is gone, but the newest change shown leaves it there */
};

static void note_change(struct timeline *s, const struct pando_change *change)
{
	s->is_folded |= s->stat == NULL && change->fold != NULL && change->fold->of_siblings &&
			change->kind != PANDO_CHANGE_DELETED;
	s->deletion_hidden |= s->stat == NULL && change->kind != PANDO_CHANGE_DELETED;
	if (s->stat == NULL && !s->deletion_hidden) {
		s->deleted = change;
		s->stat = change->before->stat;
	}
	const struct pando_past_node *node = change->after != NULL ? change->after : change->before;
	if (s->stat == NULL || node == NULL)
		return;
	const struct pando_change **slot = NULL;
	/* One transaction can create a node twice. */
	bool is_earlier = s->created != NULL && change->zxid == s->created->zxid &&
			  change->index < s->created->index;
	if (is_earlier || node->stat->czxid != s->stat->czxid)
		slot = change->kind == PANDO_CHANGE_DELETED ? &s->deleted_before : NULL;
	else if (change->kind == PANDO_CHANGE_CREATED)
		slot = &s->created;
	else if (change->kind == PANDO_CHANGE_DATA && change->zxid == s->stat->mzxid)
		slot = &s->changed;
	else if (change->kind == PANDO_CHANGE_ACL && node->stat->aversion == s->stat->aversion)
		slot = &s->acl;
	if (slot != NULL && *slot == NULL)
		*slot = change;
}

static struct history_scan scan_back(struct timeline *s, int64_t zxid)
{
	return (struct history_scan){ .query = { .path = s->path,
					      .flags = PANDO_NEWEST_FIRST | PANDO_PARTIAL,
					      .to = position_after(zxid),
					      .limit = RECENT_CHANGES },
		.keep = &s->pages };
}

static int read_back(struct app *a, struct timeline *s, struct history_scan *scan)
{
	const struct pando_change *change;
	int r = OK;
	for (int i = 0; i < RECENT_CHANGES && s->deleted_before == NULL &&
			(r = history_next(a, scan, &change)) == OK && change != NULL;
		i++)
		note_change(s, change);
	return r;
}

/* A node may have been set a million times, so older changes are found through the zxids in its Stat. */
static int read_timeline(struct app *a, struct timeline *s, int64_t zxid)
{
	int r = history_state(
		a, (struct pando_history_query){ .path = s->path, .zxid = zxid }, &s->now);
	if (r != OK)
		return r;
	s->stat = s->now.state.count > 0 ? s->now.state.nodes[0]->stat : NULL;
	s->recent = scan_back(s, zxid);
	r = read_back(a, s, &s->recent);
	if (r == OK && s->stat != NULL && s->changed == NULL && s->stat->mzxid != s->stat->czxid) {
		struct history_scan scan = scan_back(s, s->stat->mzxid);
		scan.optional = true;
		r = read_back(a, s, &scan);
	}
	if (r == OK && s->stat != NULL && s->created == NULL) {
		struct history_scan scan = scan_back(s, s->stat->czxid);
		scan.optional = true;
		r = read_back(a, s, &scan);
	}
	return r;
}

static void timeline_json(struct out *o, const struct timeline *s)
{
	const struct {
		const char *key;
		const struct pando_change *change;
	} parts[] = { { "deletedBefore", s->deleted_before }, { "created", s->created },
		{ "changed", s->changed }, { "aclChanged", s->acl }, { "deleted", s->deleted } };
	js_put_str(o, "path", s->path);
	js_put_bool(o, "exists", s->now.state.count > 0);
	if (s->moved_to != NULL)
		js_put_str(o, s->is_move_exact ? "movedTo" : "movedInto", s->moved_to);
	for (size_t i = 0; i < countof(parts); i++) {
		js_key(o, parts[i].key);
		change_json(o, parts[i].change, 0);
	}
}

static void show_unrecorded(struct out *o, const char *verb, int64_t zxid, int64_t time_ms)
{
	char when[MOMENT_SIZE];
	moment_text(when, time_ms);
	if (zxid > 0)
		out_fmt(o, "%s  zxid 0x%llx  %s; the history does not say by whom\n", when,
			(unsigned long long)zxid, verb);
}

static void show_if(struct out *o, const struct pando_change *change)
{
	if (change != NULL)
		change_show(o, change, 0);
}

static void show_timeline(struct app *a, const struct timeline *s)
{
	struct out *o = &a->out;
	const struct pando_stat *stat = s->stat;
	out_colour(o, BOLD);
	out_name(o, s->path);
	out_colour(o, PLAIN);
	out_str(o, s->deleted != NULL ? " does not exist" : " exists");
	if (past_looks_leased(s->path, stat->ephemeral_owner)) {
		struct leases leases = { 0 };
		struct lease_name lease = lease_name_of(a, &leases, s->path, stat->ephemeral_owner,
			s->deleted != NULL ? s->deleted->zxid : 0);
		out_str(o, s->deleted != NULL ? "; it was a key of " : ", as a key of ");
		lease_show(o, &lease);
		leases_done(&leases);
	} else if (s->deleted == NULL && stat->ephemeral_owner != 0) {
		out_fmt(o, ", as an ephemeral node of session 0x%llx",
			(unsigned long long)stat->ephemeral_owner);
	}
	if (s->moved_to != NULL) {
		out_str(o, s->is_move_exact ? "; it was moved to " : "; it was part of a move to ");
		out_name(o, s->moved_to);
	}
	out_char(o, '\n');
	layout_wrap(o, LAYOUT_INDENT);
	show_if(o, s->deleted_before);
	show_if(o, s->created);
	if (s->created == NULL)
		show_unrecorded(o, "created", stat->czxid, stat->ctime);
	bool acl_first = s->acl != NULL && s->acl->zxid < stat->mzxid;
	show_if(o, acl_first ? s->acl : NULL);
	if (stat->version > 1)
		out_fmt(o, "(%d earlier change%s of its data; see `log`)\n", stat->version - 1,
			stat->version > 2 ? "s" : "");
	show_if(o, s->changed);
	if (s->changed == NULL && stat->mzxid != stat->czxid)
		show_unrecorded(o, "changed", stat->mzxid, stat->mtime);
	show_if(o, acl_first ? NULL : s->acl);
	if (s->acl == NULL && stat->aversion > 0)
		out_str(o, "(its ACL has been set too; see `log`)\n");
	show_if(o, s->deleted);
}

static int fail_unknown_node(struct app *a, const struct timeline *s)
{
	if (s->recent.hidden > 0)
		return app_fail(a, NOT_ALLOWED,
			"%s: no such node; permission denied to see how it went, by its last ACL or by roles",
			s->path);
	history_scan_warn(a, &s->recent, true);
	bool gap = s->is_folded ||
		   (s->recent.page != NULL && s->recent.page->stop == PANDO_STOP_GAP);
	if (gap)
		return app_fail(a, NO_HISTORY,
			"%s: no such node; the history does not know how it went, or whether there was one",
			s->path);
	return app_fail(
		a, NO_NODE, "%s: no such node, and the history shows no deletion of it", s->path);
}

static void show_node(
	struct app *a, const struct timeline *s, const struct lock_history *lock, int64_t count)
{
	if (a->out.json) {
		js_open(&a->out, '{');
		timeline_json(&a->out, s);
	} else {
		show_timeline(a, s);
	}
	if (lock->count > 0)
		lock_history_show(a, lock, count);
	if (a->out.json) {
		js_close(&a->out, '}');
		js_end(&a->out);
	}
	history_scan_warn(a, lock->count > 0 ? &lock->scan : &s->recent,
		s->created == NULL || lock->count > 0);
	if (s->deleted != NULL && s->recent.hidden > 0)
		app_warn(a,
			"the node may have been created and deleted again in changes that you may not read");
	if (lock->incomplete)
		app_warn(a,
			"you may not read every contender, so one that is shown as a holder may have been waiting");
}

static int why_node(struct app *a, const char *path, int64_t zxid, int64_t count)
{
	struct timeline s = { .path = path };
	struct lock_history lock = { 0 };
	int r = read_timeline(a, &s, zxid);
	s.moved_to = r == OK ? move_destination(a, s.deleted, zxid, &s.is_move_exact) : NULL;
	if (r == OK && s.stat == NULL)
		r = fail_unknown_node(a, &s);
	else if (r == OK &&
		 (r = lock_history_load(a, path, zxid, s.stat->num_children, &lock)) == OK)
		show_node(a, &s, &lock, count);
	if (r == OK && lock.count > 0)
		r = key_warn_of_delay(a, path);
	lock_history_done(&lock);
	history_state_done(&s.now);
	rt_free(s.moved_to);
	history_pages_done(&s.pages);
	return r;
}

/* ---- A session ---- */

/* Changes, newest first. */
struct change_list {
	const struct pando_change **change;
	size_t count;
	bool more; /* older ones are left out */
};

static int collect(struct app *a, struct history_scan *scan, bool nodes, int64_t count,
	struct change_list *ret)
{
	const struct pando_change *change;
	int r;
	ret->change = rt_calloc((size_t)count, sizeof(const struct pando_change *));
	while ((r = history_next(a, scan, &change)) == OK && change != NULL) {
		if (nodes && change->path == NULL)
			continue;
		ret->more = ret->count == (size_t)count;
		if (ret->more)
			break;
		ret->change[ret->count++] = change;
	}
	return r;
}

static void show_list(struct out *o, const char *key, const struct change_list *list)
{
	if (o->json) {
		js_key(o, key);
		js_open(o, '[');
	} else if (list->more) {
		out_fmt(o, "(more %s are left out; use -n to see them)\n", key);
	}
	for (size_t i = list->count; i-- > 0;) {
		if (o->json)
			change_json(o, list->change[i], 0);
		else
			change_show(o, list->change[i], CHANGE_PATH);
	}
	if (o->json)
		js_close(o, ']');
}

static void show_session(struct out *o, int64_t id, const struct change_list *events,
	const struct change_list *nodes)
{
	bool ended = events->count > 0 && events->change[0]->kind == PANDO_CHANGE_SESSION_ENDED;
	bool terminated = events->count > 0 &&
			  events->change[0]->kind == PANDO_CHANGE_SESSION_TERMINATED;
	if (o->json) {
		js_open(o, '{');
		session_json(o, "session", id);
		js_key(o, "ended");
		change_json(o, ended ? events->change[0] : NULL, 0);
	} else {
		out_fmt(o, "session 0x%llx %s\n", (unsigned long long)id,
			ended        ? "has ended"
			: terminated ? "was terminated, and waits for its timeout"
				     : "is open");
	}
	show_list(o, "events", events);
	if (!o->json && nodes->count > 0)
		out_str(o, "\nIts last writes and ephemeral nodes:\n");
	show_list(o, "changes", nodes);
	if (o->json) {
		js_close(o, '}');
		js_end(o);
	}
}

static int fail_unknown_session(struct app *a, int64_t id, const struct history_scan *scan)
{
	history_scan_warn(a, scan, true);
	return app_fail(a, scan->hidden > 0 ? NOT_ALLOWED : NO_HISTORY,
		"the history shows nothing on session 0x%llx: it ended earlier, is open and idle, or never existed",
		(unsigned long long)id);
}

static int why_session(struct app *a, int64_t id, int64_t zxid, int64_t count)
{
	struct history_pages pages = { 0 };
	struct history_scan own = { .query = { .scope = PANDO_SCOPE_SESSION,
					    .session_id = id,
					    .flags = PANDO_NEWEST_FIRST,
					    .to = position_after(zxid),
					    .limit = (int)count + 2 },
		.keep = &pages };
	struct history_scan all = own;
	struct change_list events = { 0 }, nodes = { 0 };
	all.query.scope = PANDO_SCOPE_SESSION_ALL;
	int r = collect(a, &own, false, count, &events);
	if (r == OK)
		r = collect(a, &all, true, count, &nodes);
	/* Writes without any event are those of an open session that is older than the history. */
	if (r == OK && events.count == 0 && (nodes.count == 0 || own.hidden > 0))
		r = fail_unknown_session(a, id, &own);
	if (r == OK) {
		show_session(&a->out, id, &events, &nodes);
		history_scan_warn(a, &all,
			events.count == 0 || events.change[events.count - 1]->kind !=
						     PANDO_CHANGE_SESSION_OPENED);
	}
	rt_free(events.change);
	rt_free(nodes.change);
	history_pages_done(&pages);
	return r;
}

int why_command(struct app *a, const struct call *c)
{
	const char *session = call_value(c, OPT_SESSION), *count_text = call_value(c, 'n');
	int64_t count = DEFAULT_COUNT, id = 0, zxid;
	if ((session != NULL) == (c->n > 0))
		return app_fail(a, USAGE, "give either a PATH or --session ID");
	if (count_text != NULL && !text_number(count_text, 1, COUNT_MAX, &count))
		return app_fail(
			a, USAGE, "-n %s: expected a number up to %d", count_text, COUNT_MAX);
	if (session != NULL && strlen(session) == UUID_LEN && session[8] == '-')
		return app_fail(a, USAGE,
			"--session %s: a session of Consul's is a znode; with the default root, "
			"run why /consul/%s/%.8s%.4s%.4s",
			session, KEY_LEASES_NAME, session, session + 9, session + 14);
	if (session != NULL && !text_session_id(session, &id))
		return app_fail(a, USAGE,
			"--session %s: expected a session id such as 0x1f, as `stat` shows for ephemeralOwner",
			session);
	int r = history_zxid(a, NULL, NULL, &zxid);
	if (r != OK)
		return r;
	return session != NULL ? why_session(a, id, zxid, count)
			       : why_node(a, c->args[0], zxid, count);
}
