/* What a caller may see of the history: only what roles and ACLs let it read both then and now. Addresses, identities
 * and digest hashes need ADMIN in the same way. The caller's identities are today's in both cases. */
#include "common/text/command_record.h"
#include "daemon/core/server/history/srv_history_int.h"
#include "schema/runtime/rt_auto.h"

/* The Stat of the live node. Its czxid is INT64_MAX if there is no such node. */
static struct base_stat stat_of(const struct state *view, struct rt_slice path)
{
	struct base_stat stat = { .czxid = INT64_MAX };
	const struct znode *n = path.len > 0 ? state_find(view, path) : NULL;
	if (n != NULL)
		state_node_stat(view, n, &stat);
	return stat;
}

static struct access_acl recorded(struct rt_vec acl)
{
	return (struct access_acl){ .entries = rt_slice_of(acl.p, acl.bytes) };
}

/* Moves on to the next item of the page. What was denied before a recheck stays denied. */
static void begin_item(struct viewer *v, struct rt_slice path)
{
	const struct history_query *q = v->query;
	size_t item = v->items_seen++;
	v->has_new_acl_above = false;
	v->revoked = q->is_recheck && item < q->verdict_count ? q->verdicts[item].denied : 0;
	for (; v->last_acls_seen < q->last_acl_count; v->last_acls_seen++) {
		const struct history_last_acl *last = &q->last_acls[v->last_acls_seen];
		if (last->item != item)
			break;
		if ((v->revoked & WIRE_PERM_READ) != 0)
			continue;
		ASSERT((size_t)last->entries_at + last->entries_len <= q->acl_entries.len);
		struct rt_vec acl = { .p = rt_buf_view(&q->acl_entries).p + last->entries_at,
			.bytes = last->entries_len };
		if (!conn_may(v->s, v->c, WIRE_PERM_READ, path, recorded(acl)))
			v->revoked |= WIRE_PERM_READ;
		if (last->is_own && !conn_may(v->s, v->c, WIRE_PERM_ADMIN, path, recorded(acl)))
			v->revoked |= WIRE_PERM_ADMIN;
	}
}

/* Notes what the caller got of an item, and whether the recorder may have missed the end of an ACL on its path. */
static void end_item(struct viewer *v, const struct history_query *q, struct rt_slice path,
	bool is_shown, uint8_t marks)
{
	if (q->is_recheck || q->recorded_zxid >= v->s->zxid)
		return;
	if (!is_shown ||
		(stat_of(v->view, path).czxid <= q->recorded_zxid && !v->has_new_acl_above))
		path.len = 0;
	v->needs_recheck |= path.len > 0;
	ASSERT(q->verdict_count + 1 == v->items_seen); /* a recheck finds them by position */
	uint32_t denied = (marks & WIRE_HISTORY_MARK_REDACTED) != 0 ? WIRE_PERM_ADMIN : 0;
	history_query_add_verdict(
		v->query, (struct history_verdict){ is_shown ? denied : WIRE_PERM_READ, path });
}

static bool had_role(const struct viewer *v, uint32_t right, struct rt_slice path)
{
	return access_begin(&v->then, right, path).roles != POLICY_REFUSED;
}

/* `now` is the live node whose ACL applies to the path. */
static bool may_then_and_now(const struct viewer *v, uint32_t right, struct rt_slice path,
	struct rt_vec acl, const struct znode *now)
{
	return (v->revoked & right) == 0 && had_role(v, right, path) &&
	       conn_may(v->s, v->c, right, path, recorded(acl)) && now != NULL &&
	       conn_may(v->s, v->c, right, path, state_acl(v->view, now));
}

bool viewer_may(const struct viewer *v, uint32_t right, struct rt_slice path, struct rt_vec acl)
{
	return may_then_and_now(v, right, path, acl, visibility_node_now(v->view, path));
}

struct rt_vec viewer_acl(
	struct viewer *v, unsigned slot, struct rt_vec acl, uint8_t flags, bool is_admin)
{
	if ((flags & WIRE_HISTORY_FLAG_ACL) == 0 || acl.count < 0)
		return (struct rt_vec){ .count = -1 };
	return is_admin ? acl : read_mask_acl(v->s, acl, &v->masked[slot]);
}

static bool hides_data(struct viewer *v, struct rt_slice path, struct rt_slice data)
{
	struct copies copies = { v->s, v->c, v->view, v->copies_work_bytes };
	bool hides = copies_hide_past(&copies, path, data);
	v->s->turn_bytes += copies.work_bytes - v->copies_work_bytes;
	v->copies_work_bytes = copies.work_bytes;
	return hides;
}

/* ---- the status ---- */

/* The part of a gap's path that the caller may see. No record says who could list a path whose changes were dropped.
 * Excluded paths are different, since the configuration names them. */
static struct rt_slice visible_part(struct srv *s, struct srv_conn *c, const struct state *view,
	const struct wire_history_subtree_gap *g)
{
	struct rt_slice path = g->path;
	for (struct rt_slice up = path_parent(path); up.len > 0; up = path_parent(up)) {
		struct base_stat stat = stat_of(view, up);
		bool is_known = g->gap.reason == WIRE_GAP_REASON_EXCLUDED ||
				caller_passes_any_acl(conn_caller(s, c)) ||
				(stat.czxid <= g->gap.after_zxid && stat.aversion == 0);
		if (!is_known || !visibility_permits_now(s, c, view, WIRE_PERM_READ, up))
			path = up;
	}
	return path;
}

int32_t history_filter_status(struct srv *s, struct srv_conn *c, const struct state *view,
	const struct history_query *q, struct rt_buf *out)
{
	struct rt_reader answered = rt_reader_of(q->answer.p, q->answer.len);
	struct wire_history_status_response a;
	struct wire_history_subtree_gaps more;
	if (wire_history_status_response_decode(&answered, &a) != 0 ||
		wire_history_subtree_gaps_decode(&answered, &more) != 0)
		return ZK_SYSTEM_ERROR;
	AUTO(rt_buf_done) struct rt_buf shown = { .max = SIZE_MAX };
	struct rt_reader r = rt_reader_of_vec(more.gaps);
	for (struct wire_history_subtree_gap gap = { 0 };
		rt_left(&r) > 0 && wire_history_subtree_gap_decode(&r, &gap) == 0;) {
		gap.path = visible_part(s, c, view, &gap);
		RT_APPEND(&shown, wire_history_subtree_gap, &gap);
	}
	more.gaps = (struct rt_vec){ shown.p, (uint32_t)shown.len, more.gaps.count };
	RT_APPEND(out, wire_history_status_response, &a);
	RT_APPEND(out, wire_history_subtree_gaps, &more);
	return ZK_OK;
}

/* ---- changes ---- */

static bool may_for_node(const struct viewer *v, uint32_t right,
	const struct wire_history_change *c, const struct znode *now)
{
	const struct wire_history_version *any = c->before.exists ? &c->before : &c->after;
	return may_then_and_now(v, right, c->path, any->acl, now) &&
	       (c->kind != WIRE_HISTORY_KIND_ACL ||
		       conn_may(v->s, v->c, right, c->path, recorded(c->after.acl)));
}

static void note_new_acl(
	void *arg, struct visibility *k, struct srv_way level, const struct base_stat *live)
{
	struct viewer *v = arg;
	if (level.len >= v->query->top_len && level.len < k->path.len)
		v->has_new_acl_above |= live->aversion != 0;
}

/* Whether a walk of the live tree from the query's top could get to the path: an open node below a closed one is
 * protected by its name alone. Adds the cost of the lookups to *work_bytes, and refuses a path that is too deep to
 * check. */
static bool is_reachable(struct viewer *v, struct rt_slice path, size_t *work_bytes)
{
	if (path.len <= v->query->top_len)
		return true;
	struct visibility k = visibility_begin(v->s, v->c, v->view, path);
	visibility_add_tree(&k, note_new_acl, v);
	*work_bytes += k.work_bytes;
	return visibility_verdict(&k, v->query->top_len) == VISIBILITY_SHOWN;
}

/* Whether no gap hides an ACL that protects the current item. After is_reachable. */
static bool are_acls_known(const struct viewer *v, const struct wire_history_change *c)
{
	ASSERT(v->items_seen > 0);
	const struct rt_buf *lens = &v->query->survivor_lens;
	size_t at = 4 * (v->items_seen - 1);
	uint32_t len = at < lens->len ? rt_load32(lens->p + at) : 0;
	if (len == 0 || caller_passes_any_acl(&v->then))
		return true;
	return !v->has_new_acl_above &&
	       stat_of(v->view, rt_slice_of(c->path.p, len)).czxid <= c->zxid;
}

static bool acl_has_user(const struct viewer *v, struct rt_vec acl, struct rt_slice user)
{
	struct rt_reader r = rt_reader_of_vec(acl);
	for (struct wire_acl a; rt_left(&r) > 0 && wire_acl_decode(&r, &a) == 0;)
		if (rt_slice_is(a.id.scheme, "digest") &&
			rt_slice_eq(policy_digest_user(a.id.id), user))
			return digest_names_user(&v->s->digest_names, a.id.id).len > 0;
	return false;
}

/* Release 0.2.0 recorded a credential without a colon as a name. Only the change's ACL can show that a name is one. */
static void hide_unchecked_names(struct viewer *v, struct wire_history_change *c)
{
	if (c->zxid > v->query->unchecked_names_zxid || v->then.is_super)
		return;
	struct rt_reader r = rt_reader_of_vec(c->identities);
	rt_buf_clear(&v->identities);
	for (struct wire_client_info who;
		rt_left(&r) > 0 && wire_client_info_decode(&r, &who) == 0;) {
		if (rt_slice_is(who.auth_scheme, "digest") &&
			!acl_has_user(v, (c->after.exists ? &c->after : &c->before)->acl, who.user))
			who.user = rt_slice_str("");
		RT_APPEND(&v->identities, wire_client_info, &who);
	}
	c->identities.p = v->identities.p;
	c->identities.bytes = (uint32_t)v->identities.len;
}

/* A session has no owner yet when it opens. So once it has ended, the caller owns it if it owns its last event. */
static int64_t owned_session(const struct viewer *v, int64_t id)
{
	const struct access_caller *who = conn_caller(v->s, v->c);
	struct state_session_info live;
	if (state_session_info(v->view, id, &live))
		return state_session_is_owned(v->view, id, who) ? id : 0;
	const struct rt_buf *owner = &v->query->session_owner;
	return owner->len > 0 && access_owns(who, rt_buf_view(owner)) ? id : 0;
}

static bool may_monitor(const struct viewer *v)
{
	struct rt_slice root = rt_slice_str("/");
	return had_role(v, POLICY_MONITOR, root) &&
	       conn_access(v->s, v->c, POLICY_MONITOR, root).roles != POLICY_REFUSED;
}

/* Removes what the caller may not see of a change. False if that is all of it. */
static bool redact(struct viewer *v, uint8_t flags, struct wire_history_change *c)
{
	struct rt_slice root = rt_slice_str("/");
	bool is_admin;
	if (c->kind <= WIRE_HISTORY_KIND_ACL) {
		const struct znode *now = visibility_node_now(v->view, c->path);
		if (!may_for_node(v, WIRE_PERM_READ, c, now))
			return false;
		is_admin = may_for_node(v, WIRE_PERM_ADMIN, c, now);
		if (hides_data(v, c->path, c->before.data) ||
			hides_data(v, c->path, c->after.data)) {
			c->before.data = c->after.data = (struct rt_slice){ 0 };
			c->marks |= WIRE_HISTORY_MARK_UNKNOWN;
		}
	} else {
		bool is_own = c->session_id != 0 && c->session_id == v->owned_session;
		if (c->session_id != v->c->session_id && !is_own && !may_monitor(v))
			return false;
		/* The recorder keeps the root's ACL here. */
		is_admin = is_own || viewer_may(v, WIRE_PERM_ADMIN, root, c->before.acl);
		flags = 0;
	}
	/* A standalone server's id would only puzzle the reader. */
	if (!v->s->config.members_change && c->member == (int32_t)v->s->config.server_id)
		c->member = -1;
	if (is_admin)
		hide_unchecked_names(v, c);
	c->marks |= history_mark_keyspace(v->view, flags, c->path, &c->before);
	c->marks |= history_mark_keyspace(v->view, flags, c->path, &c->after);
	c->before.acl = viewer_acl(v, 0, c->before.acl, flags, is_admin);
	c->after.acl = viewer_acl(v, 1, c->after.acl, flags, is_admin);
	if (!is_admin) {
		c->marks |= WIRE_HISTORY_MARK_REDACTED;
		c->address = rt_slice_str("");
		c->identities = command_alone(c->identities);
	}
	return true;
}

/* The server does that in its own name, at the first login on etcd's port. An undo misses nothing by not seeing it. */
static bool creates_token_key(const struct wire_history_change *c)
{
	struct rt_reader r = rt_reader_of_vec(c->identities);
	struct wire_client_info who;
	return c->kind == WIRE_HISTORY_KIND_CREATED && c->session_id == 0 &&
	       rt_slice_is(c->path, ACCOUNTS_PATH) && c->identities.count == 1 &&
	       wire_client_info_decode(&r, &who) == 0 && rt_slice_is(who.auth_scheme, POLICY_SUPER);
}

int32_t viewer_filter_changes(struct viewer *v, const struct history_query *q, struct rt_buf *out)
{
	struct rt_reader asked = rt_reader_of(q->request.p, q->request.len);
	struct rt_reader answered = rt_reader_of(q->answer.p, q->answer.len);
	struct wire_history_changes_request request;
	struct wire_history_changes_response a = { 0 };
	if (wire_history_changes_request_decode(&asked, &request) != 0 ||
		wire_history_changes_response_decode(&answered, &a) != 0)
		return ZK_SYSTEM_ERROR;
	struct wire_history_folds folds = { 0 };
	bool is_partial = (request.flags & WIRE_HISTORY_FLAG_PARTIAL) != 0;
	if (is_partial && wire_history_folds_decode(&answered, &folds) != 0)
		return ZK_SYSTEM_ERROR;
	if (request.scope == WIRE_HISTORY_SCOPE_SESSION ||
		request.scope == WIRE_HISTORY_SCOPE_SESSION_ALL)
		v->owned_session = owned_session(v, request.session_id);
	if (request.scope == WIRE_HISTORY_SCOPE_SESSION) {
		if (v->owned_session == 0 && request.session_id != v->c->session_id &&
			a.changes.count > 0 &&
			conn_access(v->s, v->c, POLICY_MONITOR, rt_slice_str("/")).roles ==
				POLICY_REFUSED)
			return ZK_NO_AUTH;
	}
	AUTO(rt_buf_done) struct rt_buf shown = { .max = SIZE_MAX };
	AUTO(rt_buf_done) struct rt_buf shown_folds = { .max = SIZE_MAX };
	struct rt_reader r = rt_reader_of_vec(a.changes), all_folds = rt_reader_of_vec(folds.folds);
	struct wire_history_change change;
	bool backwards = (request.flags & WIRE_HISTORY_FLAG_BACKWARDS) != 0;
	size_t work_bytes = 0;
	int32_t count = 0;
	while (rt_left(&r) > 0 && wire_history_change_decode(&r, &change) == 0) {
		/* Apply waits for the tree's lock. After a recheck, the page ends no later than it did before. */
		if (work_bytes + v->copies_work_bytes > LIMIT_HISTORY_ANCESTOR_BYTES ||
			(q->is_recheck && v->items_seen == q->verdict_count)) {
			a.stop = WIRE_HISTORY_STOP_MORE;
			a.next = (struct wire_history_position){ change.zxid,
				change.index + backwards };
			a.gap = (struct wire_history_gap){ 0 };
			break;
		}
		begin_item(v, change.path);
		bool is_shown = is_reachable(v, change.path, &work_bytes) &&
				are_acls_known(v, &change) && redact(v, request.flags, &change);
		end_item(v, q, change.path, is_shown, change.marks);
		struct wire_history_fold fold;
		if ((change.marks & WIRE_HISTORY_MARK_FOLDED) != 0 &&
			wire_history_fold_decode(&all_folds, &fold) == 0 && is_shown)
			RT_APPEND(&shown_folds, wire_history_fold, &fold);
		if (is_shown) {
			RT_APPEND(&shown, wire_history_change, &change);
			count++;
		} else if (!creates_token_key(&change)) {
			a.hidden++;
		}
	}
	v->s->turn_bytes += work_bytes;
	a.changes = (struct rt_vec){ shown.p, (uint32_t)shown.len, count };
	RT_APPEND(out, wire_history_changes_response, &a);
	folds.folds = (struct rt_vec){ shown_folds.p, (uint32_t)shown_folds.len,
		(int32_t)(shown_folds.len / WIRE_HISTORY_FOLD_BYTES) };
	if (is_partial)
		RT_APPEND(out, wire_history_folds, &folds);
	return ZK_OK;
}

/* ---- nodes ----
 *
 * As in a walk of the live tree, a name is shown only if all nodes above it, up to the path asked for, are readable. */

struct listed_nodes {
	const struct wire_history_nodes_request *request;
	struct history_cursor cursor;
	struct rt_slice closed;     /* the last unreadable node */
	struct rt_slice last, lost; /* the last new path that was listed, and that was left out */
	struct rt_buf bytes;
	int32_t count;
};

/* Whether the root of a gap is gone, and its name may be from a time when an ancestor was closed. Its parent's mark
 * says that something is unknown anyway. */
static bool is_lost_name(const struct viewer *v, const struct listed_nodes *l, struct rt_slice path)
{
	if (caller_passes_any_acl(&v->then) || state_find(v->view, path) != NULL)
		return false;
	for (path = path_parent(path); path.len >= l->request->path.len; path = path_parent(path)) {
		struct base_stat stat = stat_of(v->view, path);
		if (stat.czxid > l->request->zxid || stat.aversion != 0)
			return true;
	}
	return false;
}

static int32_t list_node(struct viewer *v, struct listed_nodes *l, struct wire_history_node *n)
{
	if (path_is_within(n->path, l->closed))
		return ZK_OK;
	const uint8_t dropped = WIRE_HISTORY_MARK_UNKNOWN_SUBTREE |
				WIRE_HISTORY_MARK_UNKNOWN_CHILDREN;
	if ((n->marks & dropped) == dropped) {
		if (is_lost_name(v, l, n->path)) {
			l->lost = n->path;
			return ZK_OK;
		}
		n->marks &= (uint8_t)~WIRE_HISTORY_MARK_UNKNOWN_CHILDREN;
	}
	bool is_new = history_cursor_precedes(l->cursor, n->path);
	if ((n->marks & WIRE_HISTORY_MARK_UNREADABLE) == 0 &&
		viewer_may(v, WIRE_PERM_READ, n->path, n->version.acl)) {
		bool is_admin = viewer_may(v, WIRE_PERM_ADMIN, n->path, n->version.acl);
		n->version.acl = viewer_acl(v, 0, n->version.acl, l->request->flags, is_admin);
		n->marks |= is_admin ? 0 : WIRE_HISTORY_MARK_REDACTED;
		if (hides_data(v, n->path, n->version.data)) {
			n->version.data = (struct rt_slice){ 0 };
			n->marks |= WIRE_HISTORY_MARK_UNKNOWN;
		}
		n->marks |= history_mark_keyspace(v->view, l->request->flags, n->path, &n->version);
	} else {
		/* A cursor below this node is forged, or a permission has been revoked since the last page. */
		bool is_skipped = l->cursor.skips_subtree && rt_slice_eq(l->cursor.path, n->path);
		if (rt_slice_eq(n->path, l->request->path) || (!is_new && !is_skipped))
			return ZK_NO_AUTH;
		l->closed = n->path;
		n->marks = WIRE_HISTORY_MARK_UNREADABLE | WIRE_HISTORY_MARK_REDACTED;
		n->version = (struct wire_history_version){ .exists = true, .acl.count = -1 };
	}
	if (is_new) {
		RT_APPEND(&l->bytes, wire_history_node, n);
		l->count++;
		l->last = n->path;
	}
	return ZK_OK;
}

int32_t viewer_filter_nodes(struct viewer *v, const struct history_query *q, struct rt_buf *out)
{
	struct rt_reader asked = rt_reader_of(q->request.p, q->request.len);
	struct rt_reader answered = rt_reader_of(q->answer.p, q->answer.len);
	struct wire_history_nodes_request request;
	struct wire_history_nodes_response a;
	if (wire_history_nodes_request_decode(&asked, &request) != 0 ||
		wire_history_nodes_response_decode(&answered, &a) != 0)
		return ZK_SYSTEM_ERROR;
	struct listed_nodes l = { .request = &request,
		.cursor = history_cursor_decode(request.cursor) };
	AUTO(rt_buf_done) struct rt_buf cursor = { .max = SIZE_MAX };
	rt_buf_init(&l.bytes, SIZE_MAX);
	int32_t err = ZK_OK;
	struct rt_reader r = rt_reader_of_vec(a.nodes);
	struct wire_history_node node;
	while (err == ZK_OK && rt_left(&r) > 0 && wire_history_node_decode(&r, &node) == 0) {
		begin_item(v, node.path);
		err = list_node(v, &l, &node);
		end_item(v, q, node.path, !path_is_within(node.path, l.closed), node.marks);
	}
	struct rt_slice next = history_cursor_decode(a.cursor).path;
	if (l.lost.len > 0 && rt_slice_eq(next, l.lost)) { /* the cursor must not name it either */
		err = l.last.len == 0 ? ZK_NO_AUTH : err;
		next = l.last;
		history_cursor_encode(&cursor, (struct history_cursor){ .path = next });
		a.cursor = rt_buf_view(&cursor);
	}
	if (path_is_within(next, l.closed)) {
		rt_buf_clear(&cursor);
		history_cursor_encode(&cursor, (struct history_cursor){ l.closed, true });
		a.cursor = rt_buf_view(&cursor);
	}
	a.nodes = (struct rt_vec){ l.bytes.p, (uint32_t)l.bytes.len, l.count };
	RT_APPEND(out, wire_history_nodes_response, &a);
	rt_buf_done(&l.bytes);
	return err;
}
