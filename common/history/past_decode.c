/* The same code runs twice: first it only measures, and then it fills one block. */
#include "common/history/past_decode.h"

#include <string.h>

#include "common/text/command_record.h"
#include "common/text/path.h"
#include "schema/wire_gen.h"

struct block {
	uint8_t *p; /* NULL while measuring */
	size_t len;
	struct rt_slice chroot;
	bool bad;
};

static void *reserve(struct block *b, size_t bytes)
{
	size_t at = b->len;
	b->len += (bytes + 7) & ~(size_t)7;
	return b->p != NULL ? b->p + at : NULL;
}

static void *put(struct block *b, const void *from, size_t bytes)
{
	void *to = reserve(b, bytes);
	return to != NULL ? memcpy(to, from, bytes) : NULL;
}

static const char *put_text(struct block *b, struct rt_slice s)
{
	char *to = reserve(b, (size_t)s.len + 1);
	if (to != NULL && s.len > 0)
		memcpy(to, s.p, s.len);
	if (to != NULL)
		to[s.len] = 0;
	return to;
}

static size_t count_of(struct rt_vec v) { return v.count > 0 ? (size_t)v.count : 0; }

/* False if the path lies outside the chroot. */
static bool strip_chroot(struct block *b, struct rt_slice *path)
{
	uint32_t len = b->chroot.len;
	b->bad |= path->len == 0 || path->p[0] != '/' || memchr(path->p, 0, path->len) != NULL;
	if (b->bad || len == 0)
		return !b->bad;
	if (!path_is_within(*path, b->chroot))
		return false;
	*path = path->len == len ? rt_slice_str("/") : rt_slice_of(path->p + len, path->len - len);
	return true;
}

/* An ACL, or with `identities` a vector of client_info. */
static const struct pando_acl *put_acl(struct block *b, struct rt_vec v, bool identities)
{
	struct pando_acl *acl = reserve(b, (count_of(v) + 1) * sizeof *acl);
	struct rt_reader r = rt_reader_of_vec(v);
	for (size_t i = 0; i < count_of(v); i++) {
		struct wire_acl entry = { 0 };
		struct wire_client_info who = { 0 };
		b->bad |= identities ? wire_client_info_decode(&r, &who) != 0
				     : wire_acl_decode(&r, &entry) != 0;
		const char *scheme = put_text(b, identities ? who.auth_scheme : entry.id.scheme);
		const char *id = put_text(b, identities ? who.user : entry.id.id);
		if (acl != NULL)
			acl[i] = (struct pando_acl){ entry.perms, scheme, id };
	}
	if (acl != NULL)
		acl[count_of(v)] = (struct pando_acl){ 0 };
	return acl;
}

static enum pando_key_role role_of(uint8_t presence)
{
	switch (presence) {
	case WIRE_HISTORY_PRESENCE_FLAGGED_KEY:
	case WIRE_HISTORY_PRESENCE_ORPHANED_KEY:
	case WIRE_HISTORY_PRESENCE_CONTENDING_KEY:
		return PANDO_ROLE_KEY;
	case WIRE_HISTORY_PRESENCE_KEY_DIRECTORY:
		return PANDO_ROLE_DIRECTORY;
	case WIRE_HISTORY_PRESENCE_KEY_RESERVED:
		return PANDO_ROLE_RESERVED;
	default:
		return PANDO_ROLE_NONE;
	}
}

static const struct pando_past_node *put_node(
	struct block *b, const char *path, uint8_t marks, const struct wire_history_version *v)
{
	const struct wire_stat *s = &v->stat;
	bool is_key = role_of(v->exists) == PANDO_ROLE_KEY;
	int64_t ttl_ms = is_key ? 0 : v->ttl_ms;
	const struct pando_stat stat = { s->czxid, s->mzxid, s->ctime, s->mtime, s->version,
		s->cversion, s->aversion, s->ephemeral_owner, s->data_length, s->num_children,
		s->pzxid, (ttl_ms < 0), ttl_ms > 0 ? ttl_ms : 0 };
	struct pando_past_node node = { .path = path,
		.data_len = v->data.len,
		.redacted = marks & WIRE_HISTORY_MARK_REDACTED,
		.unreadable = marks & WIRE_HISTORY_MARK_UNREADABLE,
		.key_role = role_of(v->exists),
		.is_consul = marks & WIRE_HISTORY_MARK_CONSUL,
		.is_contender = v->exists == WIRE_HISTORY_PRESENCE_CONTENDING_KEY,
		.lease_ended = v->exists == WIRE_HISTORY_PRESENCE_ORPHANED_KEY,
		.key_flags = is_key ? (uint64_t)v->ttl_ms : 0 };
	node.unknown = (marks & WIRE_HISTORY_MARK_UNKNOWN ? PANDO_UNKNOWN_DATA : 0) |
		       (marks & WIRE_HISTORY_MARK_UNKNOWN_CHILDREN ? PANDO_UNKNOWN_CHILDREN : 0) |
		       (marks & WIRE_HISTORY_MARK_UNKNOWN_SUBTREE ? PANDO_UNKNOWN_SUBTREE : 0);
	node.stat = put(b, &stat, sizeof stat);
	node.data = v->data.p != NULL ? put_text(b, v->data) : NULL;
	node.acl = v->acl.count >= 0 ? put_acl(b, v->acl, false) : NULL;
	return put(b, &node, sizeof node);
}

static bool is_consistent(const struct wire_history_change *w)
{
	bool before = w->before.exists, after = w->after.exists;
	if (w->zxid <= 0 || w->zxid == INT64_MAX)
		return false;
	if (w->kind < WIRE_HISTORY_KIND_CREATED || w->kind > WIRE_HISTORY_KIND_ACL)
		return w->path.len > 0 ? before || after : !before && !after;
	return w->path.len > 0 && before == (w->kind != WIRE_HISTORY_KIND_CREATED) &&
	       after == (w->kind != WIRE_HISTORY_KIND_DELETED);
}

/* No clock shows more, and callers subtract these times. */
static int64_t bounded_time(int64_t ms)
{
	const int64_t most = INT64_MAX / 4;
	return ms < -most ? -most : ms > most ? most : ms;
}

static const struct pando_change *put_change(
	struct block *b, const struct wire_history_change *w, const struct wire_history_fold *f)
{
	struct pando_change c = {
		.zxid = w->zxid,
		.index = w->index,
		.time_ms = bounded_time(w->time_ms),
		.kind = (enum pando_change_kind)w->kind,
		.cause = (enum pando_cause)w->cause,
		.session_id = w->session_id,
		.redacted = w->marks & WIRE_HISTORY_MARK_REDACTED,
		.http = w->marks & WIRE_HISTORY_MARK_HTTP,
		.multi = w->op == WIRE_OP_MULTI,
		.recursive = w->op == WIRE_OP_REMOVE_RECURSIVE,
		.member = w->member,
		.timeout_ms = w->timeout_ms,
		.silence_ms = w->silence_ms,
		.child_count = w->before.exists ? 0 : w->before.stat.num_children,
	};
	c.path = w->path.len > 0 ? put_text(b, w->path) : NULL;
	c.before = w->before.exists ? put_node(b, c.path, w->marks, &w->before) : NULL;
	c.after = w->after.exists ? put_node(b, c.path, w->marks, &w->after) : NULL;
	c.address = w->address.len > 0 ? put_text(b, w->address) : NULL;
	struct rt_vec identities = w->identities;
	struct wire_command record;
	if (command_take(&identities, &record)) {
		const struct pando_command command = { record.after_zxid, record.nonce,
			record.origin, put_text(b, record.verb) };
		c.command = put(b, &command, sizeof command);
	}
	c.identities = put_acl(b, identities, true);
	const struct pando_fold fold = { f->count, f->last_zxid, bounded_time(f->last_time_ms),
		f->of_siblings, f->has_other_authors };
	c.fold = fold.count > 0 ? put(b, &fold, sizeof fold) : NULL;
	return put(b, &c, sizeof c);
}

static const struct pando_gap *put_gap(
	struct block *b, const struct wire_history_gap *w, const char *path)
{
	const struct pando_gap gap = { w->after_zxid, w->last_zxid, w->after_time_ms,
		w->last_time_ms, (enum pando_gap_reason)w->reason, path,
		w->last_zxid >= INT64_MAX - 1 };
	return put(b, &gap, sizeof gap);
}

static void put_changes(struct block *b, struct rt_reader *body, struct pando_history *h)
{
	struct wire_history_changes_response w;
	if (wire_history_changes_response_decode(body, &w) != 0 || w.hidden < 0) {
		b->bad = true;
		return;
	}
	const struct pando_change **changes = reserve(b, count_of(w.changes) * sizeof(void *));
	*h = (struct pando_history){ .stop = (enum pando_history_stop)w.stop,
		.changes = changes,
		.hidden_count = (size_t)w.hidden,
		.next = { w.next.zxid, w.next.index } };
	struct wire_history_folds more = { 0 };
	b->bad |= rt_left(body) > 0 && wire_history_folds_decode(body, &more) != 0;
	struct rt_reader r = rt_reader_of_vec(w.changes), folds = rt_reader_of_vec(more.folds);
	for (size_t i = 0; i < count_of(w.changes) && !b->bad; i++) {
		struct wire_history_change one;
		b->bad = wire_history_change_decode(&r, &one) != 0 || !is_consistent(&one);
		struct wire_history_fold fold = { 0 };
		b->bad = b->bad || (one.marks & WIRE_HISTORY_MARK_FOLDED &&
					   wire_history_fold_decode(&folds, &fold) != 0);
		if (b->bad || (one.path.len > 0 && !strip_chroot(b, &one.path))) {
			h->hidden_count++;
			continue;
		}
		const struct pando_change *change = put_change(b, &one, &fold);
		if (changes != NULL)
			changes[h->change_count++] = change;
	}
	if (w.stop == WIRE_HISTORY_STOP_GAP) {
		const struct pando_gap *gap = put_gap(b, &w.gap, NULL);
		h->gaps = put(b, &gap, sizeof(void *));
		h->gap_count = 1;
	}
}

static void put_nodes(struct block *b, struct rt_reader *body, struct pando_history *h)
{
	struct wire_history_nodes_response w;
	if (wire_history_nodes_response_decode(body, &w) != 0) {
		b->bad = true;
		return;
	}
	const struct pando_past_node **nodes = reserve(b, count_of(w.nodes) * sizeof(void *));
	*h = (struct pando_history){ .stop = w.cursor.len > 0 ? PANDO_STOP_MORE : PANDO_STOP_END,
		.nodes = nodes,
		.node_count = count_of(w.nodes),
		.cursor = put_text(b, w.cursor),
		.cursor_len = w.cursor.len };
	struct rt_reader r = rt_reader_of_vec(w.nodes);
	for (size_t i = 0; i < h->node_count; i++) {
		struct wire_history_node one;
		if (wire_history_node_decode(&r, &one) != 0 || !strip_chroot(b, &one.path)) {
			b->bad = true;
			return;
		}
		const struct pando_past_node *node =
			put_node(b, put_text(b, one.path), one.marks, &one.version);
		if (nodes != NULL)
			nodes[i] = node;
	}
}

/* A gap at or above the chroot is reported for "/". One outside the chroot is left out. */
static void put_subtree_gaps(struct block *b, struct rt_reader *body, struct pando_history *h)
{
	struct wire_history_subtree_gaps w = { 0 };
	b->bad |= rt_left(body) > 0 && wire_history_subtree_gaps_decode(body, &w) != 0;
	if (b->bad)
		return;
	const struct pando_gap **gaps = reserve(b, count_of(w.gaps) * sizeof(void *));
	struct rt_reader r = rt_reader_of_vec(w.gaps);
	h->subtree_gaps = gaps;
	for (size_t i = 0; i < count_of(w.gaps) && !b->bad; i++) {
		struct wire_history_subtree_gap one;
		b->bad = wire_history_subtree_gap_decode(&r, &one) != 0;
		if (!b->bad && path_is_within(b->chroot, one.path))
			one.path = rt_slice_str("/");
		else if (b->bad || (one.path.len > 0 && !strip_chroot(b, &one.path)))
			continue;
		const struct pando_gap *gap = put_gap(b, &one.gap, put_text(b, one.path));
		if (gaps != NULL)
			gaps[h->subtree_gap_count++] = gap;
	}
}

static void put_status(struct block *b, struct rt_reader *body, struct pando_history *h)
{
	struct wire_history_status_response w;
	if (wire_history_status_response_decode(body, &w) != 0) {
		b->bad = true;
		return;
	}
	const struct pando_gap **gaps = reserve(b, count_of(w.gaps) * sizeof(void *));
	*h = (struct pando_history){ .stop = PANDO_STOP_END,
		.gaps = gaps,
		.gap_count = count_of(w.gaps),
		.member = (int)w.member,
		.now_ms = w.now_ms,
		.zxid_at = w.zxid_at,
		.oldest_zxid = w.oldest_zxid,
		.oldest_time_ms = w.oldest_time_ms,
		.newest_zxid = w.newest_zxid,
		.newest_time_ms = w.newest_time_ms,
		.bytes = w.bytes,
		.max_bytes = w.max_bytes,
		.max_age_ms = w.max_age_ms };
	struct rt_reader r = rt_reader_of_vec(w.gaps);
	for (size_t i = 0; i < h->gap_count; i++) {
		struct wire_history_gap one = { 0 };
		b->bad |= wire_history_gap_decode(&r, &one) != 0;
		const struct pando_gap *gap = put_gap(b, &one, NULL);
		if (gaps != NULL)
			gaps[i] = gap;
	}
	put_subtree_gaps(b, body, h);
}

static void put_history(struct block *b, int32_t op, struct rt_slice body)
{
	struct pando_history h = { 0 }, *to = reserve(b, sizeof h);
	struct rt_reader r = rt_reader_of(body.p, body.len);
	if (op == WIRE_OP_PANDO_HISTORY_CHANGES)
		put_changes(b, &r, &h);
	else if (op == WIRE_OP_PANDO_HISTORY_NODES)
		put_nodes(b, &r, &h);
	else
		put_status(b, &r, &h);
	if (to != NULL)
		*to = h;
}

int past_decode(int32_t op, struct rt_slice body, struct rt_slice chroot,
	void *(*alloc)(size_t bytes), struct pando_history **ret_history)
{
	struct block b = { .chroot = chroot };
	put_history(&b, op, body);
	if (b.bad)
		return PANDO_BAD_ANSWER;
	void *memory = alloc(b.len);
	if (memory == NULL)
		return PANDO_NO_MEMORY;
	b = (struct block){ .p = memory, .chroot = chroot };
	put_history(&b, op, body);
	*ret_history = memory;
	return PANDO_OK;
}
