/* PANDO_HISTORY_CHANGES: a page of the changes in a range. A page spans no gap. Its changes are all under
 * one access policy, by which the shard judges them. */
#include "daemon/history/history_int.h"

struct page {
	struct history *history;
	struct history_query *query;
	int64_t policy_zxid, next_policy_zxid; /* of its first change */
	const struct wire_history_changes_request *request;
	int64_t top_czxid;
	bool takes_folds;
	bool has_met_fold; /* that it cannot take; it is `gap` */
	struct scan scan;
	uint8_t stop; /* if the scan gets to the end of its range */
	struct wire_history_gap gap;
	struct rt_buf changes, folds;
	int32_t count, fold_count;
	/* Changes of the command or the writer that are outside the subtree, or excluded. */
	int32_t elsewhere_count;
	struct tombstone_search tombstones;
	struct incarnations incarnations;
};

static bool is_by_author(const struct wire_history_changes_request *q)
{
	return q->scope == WIRE_HISTORY_SCOPE_COMMAND || q->scope == WIRE_HISTORY_SCOPE_WRITER;
}

/* Whether the change, at whatever path, is by the command or writer that the query names. */
static bool has_author(
	const struct wire_history_changes_request *q, const struct wire_history_change *c)
{
	int64_t key;
	if (!change_is_of_node(c) && c->kind != WIRE_HISTORY_KIND_UNRECORDED)
		return false;
	if (q->scope == WIRE_HISTORY_SCOPE_COMMAND)
		return command_of_change(c, &key) && key == q->session_id;
	return q->session_id == 0
		       ? c->zxid == q->from.zxid
		       : c->session_id == q->session_id && c->cause == WIRE_CAUSE_REQUEST;
}

static bool matches(
	const struct wire_history_changes_request *q, const struct wire_history_change *c)
{
	if (is_by_author(q))
		return has_author(q, c);
	if (c->kind == WIRE_HISTORY_KIND_UNRECORDED)
		return false;
	if (!change_is_of_node(c))
		return q->scope >= WIRE_HISTORY_SCOPE_SESSION && c->session_id == q->session_id;
	if (q->scope < WIRE_HISTORY_SCOPE_SESSION)
		return scope_has(q->scope, q->path, c->path);
	return q->scope == WIRE_HISTORY_SCOPE_SESSION_ALL &&
	       (c->session_id == q->session_id || c->before.stat.ephemeral_owner == q->session_id);
}

/* Whether changes that the page is about may be among those folded into the record. */
static bool fold_concerns(const struct page *p, const struct record *r)
{
	const struct wire_history_changes_request *q = p->request;
	if (r->fold.count == 0 || q->scope == WIRE_HISTORY_SCOPE_SESSION ||
		q->scope == WIRE_HISTORY_SCOPE_COMMAND)
		return false;
	if (q->scope == WIRE_HISTORY_SCOPE_WRITER && r->change.session_id == q->session_id)
		return true;
	if (q->scope == WIRE_HISTORY_SCOPE_SESSION_ALL || q->scope == WIRE_HISTORY_SCOPE_WRITER)
		return matches(q, &r->change) || r->fold.has_other_authors;
	if (!r->fold.of_siblings || !rt_slice_eq(path_parent(r->change.path), path_parent(q->path)))
		return matches(q, &r->change);
	/* A node that is older than the fold, and still there, was not one of its new ones. */
	return p->top_czxid == 0 || p->top_czxid >= r->fold.since_zxid;
}

static struct wire_history_gap gap_of(const struct record *r)
{
	return (struct wire_history_gap){ r->change.zxid - 1, r->fold.last_zxid, r->change.time_ms,
		r->fold.last_time_ms, WIRE_GAP_REASON_FOLDED };
}

static struct keys keys_of(const struct history *h, const struct wire_history_changes_request *q)
{
	struct keys keys = { 0 };
	if (q->scope == WIRE_HISTORY_SCOPE_COMMAND) {
		keys_add_session(h, &keys, KEY_COMMAND, q->session_id);
		return keys;
	}
	if (q->scope == WIRE_HISTORY_SCOPE_WRITER && q->session_id == 0)
		return keys;
	bool has_writes = q->scope == WIRE_HISTORY_SCOPE_SESSION_ALL ||
			  q->scope == WIRE_HISTORY_SCOPE_WRITER;
	if (has_writes)
		keys = keys_of_folds(h);
	if (q->scope == WIRE_HISTORY_SCOPE_SUBTREE)
		keys = keys_of_subtree(h, q->path);
	else if (q->scope >= WIRE_HISTORY_SCOPE_SESSION)
		keys_add_session(h, &keys, KEY_SESSION, q->session_id);
	else
		keys_add_path(h, &keys, KEY_NODE, q->path);
	if (q->scope < WIRE_HISTORY_SCOPE_SESSION && q->path.len > 1)
		keys_add_path(h, &keys, KEY_CHILD_FOLD, path_parent(q->path));
	if (has_writes)
		keys_add_session(h, &keys, KEY_ACTOR, q->session_id);
	if (q->scope == WIRE_HISTORY_SCOPE_CHILDREN)
		keys_add_path(h, &keys, KEY_CHILD, q->path);
	return keys;
}

/* Whether the change's path was excluded then or has been since, so that the fate of its ACLs is unknown. */
static bool was_excluded(const struct history *h, const struct wire_history_change *c)
{
	for (size_t i = 0; i < h->subtree_gaps.count; i++) {
		const struct subtree_gap *g = &h->subtree_gaps.v[i];
		if (g->gap.reason == WIRE_GAP_REASON_EXCLUDED && g->gap.last_zxid >= c->zxid &&
			path_is_within(c->path, subtree_gap_path(g)))
			return true;
	}
	return false;
}

/* The directories above a subtree come and go with its keys, and hold nothing that an undo could lose. */
static bool is_bare_ancestor(const struct wire_history_change *c, struct rt_slice top)
{
	return change_is_structural(c) && c->path.len < top.len && path_is_within(top, c->path) &&
	       c->before.stat.data_length == 0 && c->after.stat.data_length == 0;
}

/* The first change chooses the policy, so a span without changes costs no page. */
static bool shares_policy(struct page *p, int64_t zxid)
{
	struct file_row next;
	if (p->count > 0)
		return zxid >= p->policy_zxid && zxid < p->next_policy_zxid;
	p->policy_zxid = query_set_policy(p->history, p->query, zxid);
	bool has_next = !p->scan.backwards && file_get(p->history->file, TABLE_POLICIES,
						      SEEK_AT_OR_AFTER, zxid + 1, &next);
	p->next_policy_zxid = has_next ? next.id : INT64_MAX;
	return true;
}

static bool collect(void *arg, const struct record *record)
{
	struct page *p = arg;
	struct wire_history_change c = record->change;
	bool is_match = matches(p->request, &c), is_fold = fold_concerns(p, record);
	if (is_fold && !(is_match && p->takes_folds)) {
		p->has_met_fold = true;
		p->gap = gap_of(record);
		return false;
	}
	if (!is_match)
		return true;
	bool by_author = is_by_author(p->request);
	if (was_excluded(p->history, &c) ||
		(by_author && !path_is_within(c.path, p->request->path))) {
		p->elsewhere_count += by_author && !is_bare_ancestor(&c, p->request->path);
		return true;
	}
	if (!shares_policy(p, c.zxid))
		return false;
	if ((p->request->flags & WIRE_HISTORY_FLAG_COMMANDS) == 0)
		(void)command_take(&c.identities, &(struct wire_command){ 0 });
	if (c.kind == WIRE_HISTORY_KIND_CREATED &&
		p->request->scope == WIRE_HISTORY_SCOPE_CHILDREN && !is_fold &&
		c.path.len > p->request->path.len)
		c.before.stat.num_children = record->parent.parent_children + 1;
	if (!is_fold)
		c.marks &= (uint8_t)~WIRE_HISTORY_MARK_FOLDED;
	bool has_data = (p->request->flags & WIRE_HISTORY_FLAG_DATA) != 0;
	if (!has_data)
		c.before.data = c.after.data = (struct rt_slice){ 0 };
	size_t bytes = wire_history_change_size(&c) + (has_data ? record_value_bytes(record) : 0);
	if (p->count > 0 && (p->count == history_page_limit(p->request->limit) ||
				    tombstones_fill_page(&p->tombstones) ||
				    p->changes.len + bytes > WIRE_HISTORY_PAGE_BYTES))
		return false;
	if (has_data && (!values_load_old(p->history, record, &c.before.data) ||
				!values_load_new(p->history, record, &c.after.data)))
		return false;
	if (!incarnations_add(p->history, &p->incarnations, &c))
		return false;
	RT_APPEND(&p->changes, wire_history_change, &c);
	if (is_fold)
		RT_APPEND(&p->folds, wire_history_fold, &record->fold);
	p->fold_count += is_fold;
	tombstones_attach(&p->tombstones, record);
	p->count++;
	return true;
}

/* Makes the scan end at this position, if that is sooner. */
static bool shorten(struct page *p, struct wire_history_position at, uint8_t stop)
{
	struct wire_history_position *end = p->scan.backwards ? &p->scan.from : &p->scan.to;
	int order = position_compare(at, *end);
	if (p->scan.backwards ? order <= 0 : order >= 0)
		return false;
	*end = at;
	p->stop = stop;
	return true;
}

/* Ends the range at the first gap in its way. A start at a gap's edge is no error, since a page may end there. */
static int32_t avoid_gap(struct page *p, const struct wire_history_gap *gap)
{
	const struct scan *s = &p->scan;
	struct wire_history_position begin = position_after(gap->after_zxid),
				     end = position_after(gap->last_zxid);
	if (position_compare(end, s->from) <= 0 || position_compare(begin, s->to) >= 0)
		return ZK_OK;
	if (gap->last_zxid == SUBTREE_GAP_OPEN ||
		(s->backwards ? position_compare(s->to, end) < 0
			      : position_compare(s->from, begin) > 0))
		return ZK_HISTORY_GAP;
	if (shorten(p, s->backwards ? end : begin, WIRE_HISTORY_STOP_GAP))
		p->gap = *gap;
	return ZK_OK;
}

/* What is excluded below the path is simply not part of the history. */
static bool gap_concerns(const struct wire_history_changes_request *q, const struct subtree_gap *g)
{
	struct rt_slice path = subtree_gap_path(g);
	bool is_overload = g->gap.reason == WIRE_GAP_REASON_OVERLOAD;
	if (g->gap.reason == WIRE_GAP_REASON_PURGED) /* a purge keeps the changes */
		return false;
	if (q->scope >= WIRE_HISTORY_SCOPE_SESSION)
		return is_overload &&
		       (path.len == 0 || q->scope == WIRE_HISTORY_SCOPE_SESSION_ALL ||
			       q->scope == WIRE_HISTORY_SCOPE_WRITER);
	return path_is_within(q->path, path) || (is_overload && scope_has(q->scope, q->path, path));
}

static int32_t avoid_gaps(const struct history *h, struct page *p)
{
	int32_t err = ZK_OK;
	for (uint32_t i = 0; err == ZK_OK && i < h->gap_count; i++)
		err = avoid_gap(p, &h->gaps[i]);
	for (size_t i = 0; err == ZK_OK && i < h->subtree_gaps.count; i++)
		if (gap_concerns(p->request, &h->subtree_gaps.v[i]))
			err = avoid_gap(p, &h->subtree_gaps.v[i].gap);
	return err;
}

static bool visit_earlier(void *arg, const struct record *record)
{
	struct page *p = arg;
	p->has_met_fold = fold_concerns(p, record) &&
			  record->fold.last_zxid >= p->request->from.zxid;
	if (p->has_met_fold)
		p->gap = gap_of(record);
	return !p->has_met_fold;
}

/* Whether a fold that begins before the range has changes in it. If that takes too long to find out, it may have. */
static bool begins_in_fold(struct history *h, struct page *p)
{
	struct wire_history_position from = p->request->from;
	if (from.zxid == 0 || p->request->scope == WIRE_HISTORY_SCOPE_COMMAND)
		return false;
	struct scan earlier = { .keys = p->scan.keys,
		.from = folds_start(h, from.zxid - 1),
		.to = from,
		.backwards = true,
		.visit = visit_earlier,
		.arg = p };
	earlier.keys.needs_fold = true;
	h->work_bytes = (int64_t)h->options.work_bytes;
	if (scan_run(h, &earlier))
		return false;
	if (!p->has_met_fold)
		p->gap = (struct wire_history_gap){ .after_zxid = from.zxid - 1,
			.last_zxid = from.zxid,
			.reason = WIRE_GAP_REASON_FOLDED };
	return true;
}

static bool is_empty(const struct scan *s) { return position_compare(s->from, s->to) >= 0; }

/* Sets the range that this page can cover. */
static int32_t plan(struct history *h, struct history_query *q, struct page *p)
{
	const struct wire_history_changes_request *request = p->request;
	struct wire_history_position oldest = position_after(h->meta.oldest_zxid),
				     newest = position_after(query_newest_zxid(h, q));
	struct scan *s = &p->scan;
	s->from = request->from;
	if (q->resume_zxid > s->from.zxid)
		s->from = (struct wire_history_position){ q->resume_zxid, 0 };
	if (s->from.zxid == 0)
		s->from = s->backwards ? position_after(0) : oldest;
	bool reaches_newest = request->to.zxid == 0 || position_compare(request->to, newest) > 0;
	s->to = reaches_newest ? newest : request->to;
	p->stop = WIRE_HISTORY_STOP_END;
	if (is_empty(s))
		return ZK_OK;
	if (position_compare(s->backwards ? s->to : s->from, oldest) < 0)
		return ZK_HISTORY_PRUNED;
	if (s->backwards)
		shorten(p, oldest, WIRE_HISTORY_STOP_OLDEST);
	int32_t err = avoid_gaps(h, p);
	ASSERT(err != ZK_OK || is_empty(s) || h->file != NULL); /* H1: no change is missing */
	return err;
}

static bool take_owner(void *arg, const struct record *record)
{
	struct page *p = arg;
	const struct wire_history_change *c = &record->change;
	if (change_is_of_node(c) || c->session_id != p->request->session_id)
		return true;
	if (c->kind == WIRE_HISTORY_KIND_SESSION_ENDED && c->after.acl.count > 0)
		rt_buf_put(&p->query->session_owner, c->after.acl.p, c->after.acl.bytes);
	return false;
}

/* Only a session's last event has its whole owner, and that may be on another page. */
static void find_session_owner(struct history *h, struct page *p)
{
	struct scan last = { .from = position_after(h->meta.oldest_zxid),
		.to = position_after(h->meta.zxid),
		.backwards = true,
		.visit = take_owner,
		.arg = p };
	keys_add_session(h, &last.keys, KEY_SESSION, p->request->session_id);
	rt_buf_clear(&p->query->session_owner);
	h->work_bytes = (int64_t)h->options.work_bytes;
	(void)scan_run(h, &last);
}

int32_t answer_changes(struct history *h, struct history_query *q, int64_t now_ms)
{
	struct rt_reader r = rt_reader_of(q->request.p, q->request.len);
	struct wire_history_changes_request request = { 0 };
	if (wire_history_changes_request_decode(&r, &request) != 0)
		return ZK_MARSHALLING_ERROR;
	bool backwards = (request.flags & WIRE_HISTORY_FLAG_BACKWARDS) != 0;
	bool is_partial = (request.flags & WIRE_HISTORY_FLAG_PARTIAL) != 0;
	struct page p = { .history = h,
		.query = q,
		.request = &request,
		.top_czxid = q->top_czxid,
		.takes_folds = backwards && is_partial,
		.scan = {
			.keys = keys_of(h, &request), .backwards = backwards, .visit = collect } };
	p.scan.arg = &p;
	int32_t err = plan(h, q, &p);
	if (err != ZK_OK)
		return err;
	if (!backwards && !is_empty(&p.scan) && q->resume_zxid == 0 && begins_in_fold(h, &p))
		return ZK_HISTORY_GAP;
	rt_buf_init(&p.changes, SIZE_MAX);
	rt_buf_init(&p.folds, SIZE_MAX);
	tombstones_begin(h, q, &p.tombstones);
	bool skips_locks = backwards && (request.flags & WIRE_HISTORY_FLAG_SKIP_LOCKS) != 0;
	if (!(skips_locks ? scan_without_locks(h, &p.scan, request.path) : scan_run(h, &p.scan)))
		p.stop = p.has_met_fold ? WIRE_HISTORY_STOP_GAP : WIRE_HISTORY_STOP_MORE;
	else if (backwards && p.stop == WIRE_HISTORY_STOP_END && begins_in_fold(h, &p))
		p.stop = WIRE_HISTORY_STOP_GAP;
	if (q->needs_session_owner && p.count > 0)
		find_session_owner(h, &p);
	incarnations_trace(h, &p.incarnations, rt_buf_view(&p.changes), q);
	struct wire_history_changes_response a = {
		.changes = { p.changes.p, (uint32_t)p.changes.len, p.count },
		.hidden = p.elsewhere_count,
		.stop = p.stop,
		.next = backwards ? p.scan.to : p.scan.from,
		.gap = p.stop == WIRE_HISTORY_STOP_GAP ? p.gap : (struct wire_history_gap){ 0 },
	};
	/* Otherwise every waiting query would hold a copy of the policy, outside the budget. */
	if (p.count == 0) {
		rt_buf_done(&q->policy);
		rt_buf_init(&q->policy, SIZE_MAX);
		q->has_policy = false;
	}
	if (p.count == 0 && p.stop == WIRE_HISTORY_STOP_END && !backwards && request.to.zxid == 0 &&
		now_ms < q->wait_until_ms) {
		q->resume_zxid = a.next.zxid;
		err = ZK_LATER;
	} else {
		RT_APPEND(&q->answer, wire_history_changes_response, &a);
		struct wire_history_folds folds = { { p.folds.p, (uint32_t)p.folds.len,
			p.fold_count } };
		if (is_partial)
			RT_APPEND(&q->answer, wire_history_folds, &folds);
	}
	rt_buf_done(&p.changes);
	rt_buf_done(&p.folds);
	return err;
}
