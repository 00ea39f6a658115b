/* Watches of this shard's connections, by path, and who is told of a change. A connection has each (path, kind) at most
 * once, and gets one event for a change of a path, whatever watches it has there and above.
 *
 * W1  a watch_path exists as long as one of its lists is not empty
 * W2  every watch is in its path's list, its connection's list, and the set of all */
#include "daemon/core/server/srv_int.h"
#include "daemon/core/server/srv_withheld.h"

#include "schema/runtime/rt_mem.h"

#define CHEAP_CHECK_BYTES 256u /* of an ACL and identities: not worth remembering */
#define REMEMBERED_CHECKS 16384u

static struct watch_path *path_find(const struct srv *s, struct rt_slice path, uint32_t hash)
{
	uint32_t at;
	struct watch_path *p = rt_set_first(&s->watch_paths, hash, &at);
	while (p != NULL && !(p->len == path.len && memcmp(p->path, path.p, path.len) == 0))
		p = rt_set_next(&s->watch_paths, hash, &at);
	return p;
}

static uint32_t path_hash(const struct srv *s, struct rt_slice path)
{
	return srv_path_hash(path, s->config.hash_seed);
}

static struct watch_path *path_get(struct srv *s, struct rt_slice path)
{
	uint32_t hash = path_hash(s, path);
	struct watch_path *p = path_find(s, path, hash);
	if (p != NULL)
		return p;
	p = rt_alloc(sizeof *p + path.len);
	p->hash = hash;
	p->len = path.len;
	for (unsigned i = 0; i < WATCH_LISTS; i++)
		rt_list_init(&p->watches[i]);
	if (path.len != 0)
		memcpy(p->path, path.p, path.len);
	rt_set_add(&s->watch_paths, hash, p);
	return p;
}

static struct rt_list *list_of(struct watch_path *p, enum watch_kind kind)
{
	return &p->watches[kind < WATCH_LISTS ? kind : WATCH_LISTS - 1];
}

static uint32_t watch_hash(
	const struct srv_conn *c, const struct watch_path *p, enum watch_kind kind)
{
	return (uint32_t)rt_hash_u64(conn_token(c) * WATCH_KINDS + kind, p->hash);
}

static struct watch *find_at(const struct srv *s, const struct srv_conn *c,
	const struct watch_path *p, enum watch_kind kind)
{
	uint32_t hash = watch_hash(c, p, kind), at;
	struct watch *w = rt_set_first(&s->watches, hash, &at);
	while (w != NULL && !(w->conn == c && w->path == p && w->kind == kind))
		w = rt_set_next(&s->watches, hash, &at);
	return w;
}

struct watch *watch_find(
	const struct srv *s, const struct srv_conn *c, enum watch_kind kind, struct rt_slice path)
{
	const struct watch_path *p = path_find(s, path, path_hash(s, path));
	return p != NULL ? find_at(s, c, p, kind) : NULL;
}

static uint64_t watch_cost(const struct watch_path *p)
{
	return sizeof(struct watch) + sizeof *p + p->len;
}

static void path_release(struct srv *s, struct watch_path *p);

bool watch_add(struct srv *s, struct srv_conn *c, enum watch_kind kind, struct rt_slice path,
	uint32_t packet)
{
	struct watch_path *p = path_get(s, path);
	if (find_at(s, c, p, kind) != NULL)
		return true;
	/* Exact, so that the same watches fit again in any order after a reconnect. */
	if (c->watches.bytes + watch_cost(p) > s->config.watch_bytes) {
		path_release(s, p);
		c->watches.too_large = true;
		c->refused_by = "maxWatchBytesPerConnection";
		s->stats.watches_refused++;
		conn_notice(s, c, "watch refused: maxWatchBytesPerConnection reached; bytes in use",
			(int64_t)c->watches.bytes, NOTICE_WARN);
		return false;
	}
	if (has_limits(c) && !limits_admit_watch(s, c, packet != 0)) {
		c->refused_by = "role";
		path_release(s, p);
		return false;
	}
	c->watches.bytes += watch_cost(p);
	struct watch *w = rt_alloc(sizeof *w);
	*w = (struct watch){ .conn = c,
		.path = p,
		.hash = watch_hash(c, p, kind),
		.kind = kind,
		.packet = packet & WATCH_PACKETS };
	rt_list_append(list_of(p, kind), &w->on_path);
	rt_list_append(&c->watches.list, &w->on_conn);
	rt_set_add(&s->watches, w->hash, w);
	s->watch_count++;
	s->recursive_count += kind == WATCH_RECURSIVE;
	if (c->watches.count++ == 0)
		s->watching++;
	return true;
}

/* Its path stays, if only for path_release. */
static void unlink_watch(struct srv *s, struct watch *w)
{
	rt_set_remove(&s->watches, w->hash, w); /* W2 */
	rt_list_remove(&w->on_path);
	rt_list_remove(&w->on_conn);
	ASSERT(s->watch_count > 0);
	s->watch_count--;
	s->recursive_count -= w->kind == WATCH_RECURSIVE;
	w->conn->watches.bytes -= watch_cost(w->path);
	if (has_limits(w->conn))
		limits_watch_removed(s, w->conn);
	if (--w->conn->watches.count == 0)
		s->watching--;
	rt_free(w);
}

static void path_release(struct srv *s, struct watch_path *p)
{
	for (unsigned i = 0; i < WATCH_LISTS; i++)
		if (!rt_list_empty(&p->watches[i]))
			return;
	rt_set_remove(&s->watch_paths, p->hash, p); /* W1 */
	rt_free(p);
}

void watch_remove(struct srv *s, struct watch *w)
{
	struct watch_path *p = w->path;
	unlink_watch(s, w);
	path_release(s, p);
}

void watch_drop_conn(struct srv *s, struct srv_conn *c)
{
	rt_list_each (&c->watches.list, link, next)
		watch_remove(s, rt_list_entry(link, struct watch, on_conn));
	ASSERT(c->watches.count == 0);
}

void watch_done(struct srv *s)
{
	ASSERT(s->watch_count == 0); /* connections are gone */
	rt_set_done(&s->watch_paths);
	rt_set_done(&s->watches);
}

/* --- who is told */

static bool lasting(const struct watch *w) { return w->kind >= WATCH_PERSISTENT; }

/* Who asks for a watch with a read has shown that it may read, or, with exists, need not; a lasting watch shows names
 * and changes that its client never asked for one by one. With existsNeedsRead, no watch may show what exists
 * would refuse; a one-shot watch then stays armed, until srv_withheld.c fires it. */
static bool may_read(struct srv *s, const struct watch *w, const struct event *e, bool past)
{
	struct srv_conn *c = w->conn;
	struct rt_slice readers = lasting(w) || s->config.exists_needs_read ? e->readers : (struct rt_slice){ 0 };
	if (readers.p == NULL)
		return access_allows(s, c, WIRE_PERM_READ, e->path);
	struct access access = conn_access(s, c, WIRE_PERM_READ, e->path);
	access.work_bytes = NULL;
	/* The batch being fed keeps its ACLs alive, and one entry can have tens of thousands of changes. */
	if (!past && readers.len + c->ids.len > CHEAP_CHECK_BYTES)
		access.memo = &s->watchers_acls;
	if (s->watchers_acls.count >= REMEMBERED_CHECKS)
		acl_memo_clear(&s->watchers_acls);
	(void)access_report(s, c, access.roles, WIRE_PERM_READ, e->path);
	return access_decide(&access, WIRE_PERM_READ, access_readers(readers));
}

/* Whether what clients were told has to be sent before more of it is made: it is much, or this one has just come half
 * the way to what one may leave unread. */
static bool send_first(const struct srv *s, const struct srv_conn *c, size_t waited)
{
	size_t half = s->config.reply_bytes / 2;
	return s->told_bytes >= LIMIT_TURN_EVENT_BYTES ||
	       (waited <= half && conn_output_bytes(c) > half);
}

/* False when it was told, and that is enough for now. */
static bool fire(struct srv *s, struct watch *w, const struct event *e, bool past)
{
	struct srv_conn *c = w->conn;
	/* A connection may have a recursive watch at every level of the path. Lasting watches fire
	 * last, so the first of them decides for all. */
	if (lasting(w) && c->watches.told_event >= s->event_number)
		return true;
	if ((lasting(w) && c->watches.hidden_event == s->event_number) || !may_read(s, w, e, past)) {
		if (lasting(w))
			c->watches.hidden_event = s->event_number;
		withheld_note(s, w, e->type, e->path);
		return true;
	}
	if (past && lasting(w) && !renew_may_replay(s, w, e, true))
		return true; /* a watch further down may still be told */
	bool told = c->watches.told_event >= s->event_number || (past && renew_told(s, c, e));
	if (!lasting(w)) {
		unlink_watch(s, w);
		renew_note(s, c, e, past);
	}
	if (c->watches.told_event < s->event_number)
		c->watches.told_event = s->event_number;
	if (told || c->phase == CONN_FINISHED)
		return true;
	size_t waited = conn_output_bytes(c);
	reply_event(s, c, e);
	return past || !send_first(s, c, waited);
}

/* Watches of one kind at one path; false when there may be more of them to fire. */
static bool fire_kind(struct srv *s, struct watch_path *p, enum watch_kind kind,
	const struct event *e, const struct srv_conn *only)
{
	if (only != NULL) {
		struct watch *w = find_at(s, only, p, kind);
		return w == NULL || !renew_waits(w) || fire(s, w, e, true);
	}
	rt_list_each (list_of(p, kind), link, next) {
		struct watch *w = rt_list_entry(link, struct watch, on_path);
		if (w->kind == kind && !renew_waits(w) && !fire(s, w, e, false))
			return false;
	}
	return true;
}

/* Those of all kinds but the recursive. */
static bool fire_here(
	struct srv *s, struct watch_path *p, const struct event *e, const struct srv_conn *only)
{
	bool child = e->type == WIRE_EVENT_CHILDREN_CHANGED;
	return (child || fire_kind(s, p, WATCH_DATA, e, only)) &&
	       ((!child && e->type != WIRE_EVENT_DELETED) ||
		       fire_kind(s, p, WATCH_CHILD, e, only)) &&
	       fire_kind(s, p, WATCH_PERSISTENT, e, only);
}

/* False when it has to go on, with the same number: who was told has that number or a later one. */
static bool tell(struct srv *s, const struct event *e, const struct srv_conn *only)
{
	s->event_number++;
	struct watch_path *p = path_find(s, e->path, e->path_hash);
	if (p != NULL) {
		bool all = fire_here(s, p, e, only);
		path_release(s, p);
		if (!all)
			return false;
	}
	if (s->recursive_count == 0 || e->type == WIRE_EVENT_CHILDREN_CHANGED)
		return true;
	struct srv_way way = { 0, s->config.hash_seed };
	while (srv_way_down(e->path, &way)) {
		p = path_find(s, rt_slice_of(e->path.p, way.len), (uint32_t)way.hash);
		if (p != NULL && !fire_kind(s, p, WATCH_RECURSIVE, e, only))
			return false;
	}
	return true;
}

bool watch_change(
	struct srv *s, const struct srv_happened *h, const struct srv_conn *only, bool again)
{
	if (again)
		s->event_number = s->change_number;
	else
		s->change_number = s->event_number;
	struct event e = {
		.type = h->kind == CHANGE_CREATED   ? WIRE_EVENT_CREATED
			: h->kind == CHANGE_DELETED ? WIRE_EVENT_DELETED
						    : WIRE_EVENT_DATA_CHANGED,
		.zxid = h->zxid,
		.number = h->number,
		.path = h->path,
		.path_hash = h->path_hash,
		.readers = h->readers,
	};
	if (e.type != WIRE_EVENT_DATA_CHANGED)
		withheld_node_changed(s, h->path_hash);
	if (!tell(s, &e, only))
		return false;
	if (h->parent.p == NULL)
		return true;
	e = (struct event){ .type = WIRE_EVENT_CHILDREN_CHANGED,
		.zxid = h->zxid,
		.number = h->number,
		.path = h->parent,
		.path_hash = h->parent_hash,
		.readers = h->parent_readers };
	return tell(s, &e, only);
}

static void note_acl(struct srv *s, struct rt_list *watches, const struct change_node *node, bool is_own)
{
	rt_list_each (watches, link, next) {
		struct watch *w = rt_list_entry(link, struct watch, on_path);
		if (is_own || w->kind == WATCH_RECURSIVE)
			withheld_acl_changed(s, w, node);
	}
}

void watch_acl_changed(struct srv *s, const struct change_node *node)
{
	uint32_t hash = path_hash(s, node->path);
	struct watch_path *p = path_find(s, node->path, hash);
	withheld_node_changed(s, hash);
	for (unsigned i = 0; p != NULL && i < WATCH_LISTS; i++)
		note_acl(s, &p->watches[i], node, true);
	struct srv_way way = { 0, s->config.hash_seed };
	while (s->recursive_count > 0 && srv_way_down(node->path, &way) && way.len < node->path.len) {
		p = path_find(s, rt_slice_of(node->path.p, way.len), (uint32_t)way.hash);
		if (p != NULL)
			note_acl(s, list_of(p, WATCH_RECURSIVE), node, false);
	}
}

/* Counts no further than one beyond `most`. */
static uint32_t count_at(const struct srv *s, struct rt_slice path, uint32_t hash, uint32_t most)
{
	const struct watch_path *p = path_find(s, path, hash);
	uint32_t count = 0;
	for (unsigned i = 0; p != NULL && i < WATCH_LISTS; i++)
		for (const struct rt_list *link = p->watches[i].next;
			link != &p->watches[i] && count <= most; link = link->next)
			count++;
	return count;
}

bool watch_concerns_few(const struct srv *s, const struct srv_happened *h, uint32_t most)
{
	uint32_t count = count_at(s, h->path, h->path_hash, most);
	if (h->parent.p != NULL)
		count += count_at(s, h->parent, h->parent_hash, most);
	struct srv_way way = { 0, s->config.hash_seed };
	while (s->recursive_count > 0 && count <= most && srv_way_down(h->path, &way))
		count += count_at(s, rt_slice_of(h->path.p, way.len), (uint32_t)way.hash, most);
	return count <= most;
}

bool watch_covers(struct srv *s, struct srv_conn *c, const struct event *e, uint32_t first,
	uint32_t end)
{
	if (!conn_may(s, c, WIRE_PERM_READ, e->path, access_readers(e->readers)))
		return false;
	const struct watch_path *p = path_find(s, e->path, e->path_hash);
	const struct watch *w = p != NULL ? find_at(s, c, p, WATCH_PERSISTENT) : NULL;
	if (w != NULL && w->packet >= first && w->packet < end && renew_may_replay(s, w, e, false))
		return true;
	if (s->recursive_count == 0 || e->type == WIRE_EVENT_CHILDREN_CHANGED)
		return false;
	struct srv_way way = { 0, s->config.hash_seed };
	while (srv_way_down(e->path, &way)) {
		p = path_find(s, rt_slice_of(e->path.p, way.len), (uint32_t)way.hash);
		w = p != NULL ? find_at(s, c, p, WATCH_RECURSIVE) : NULL;
		if (w != NULL && w->packet >= first && w->packet < end &&
			renew_may_replay(s, w, e, false))
			return true;
	}
	return false;
}

/* --- requests that need neither the log nor the tree */

static int32_t serve_add(struct srv *s, struct srv_conn *c, struct rt_reader *body)
{
	struct wire_add_watch_request q;
	if (wire_add_watch_request_decode(body, &q) != 0 || q.path.p == NULL ||
		(q.mode != WIRE_WATCH_MODE_PERSISTENT &&
			q.mode != WIRE_WATCH_MODE_PERSISTENT_RECURSIVE))
		return ZK_MARSHALLING_ERROR;
	if (!access_allows(s, c, op_def(WIRE_OP_ADD_WATCH)->right, q.path))
		return ZK_NO_AUTH;
	enum watch_kind kind = q.mode == WIRE_WATCH_MODE_PERSISTENT ? WATCH_PERSISTENT
								    : WATCH_RECURSIVE;
	return watch_add(s, c, kind, q.path, 0) ? ZK_OK : ZK_SYSTEM_ERROR;
}

/* Kinds of watches that a type means, as bits; 0 for none. */
static unsigned kinds_of_type(int32_t type)
{
	switch (type) {
	case WIRE_WATCHER_TYPE_CHILDREN:
		return 1u << WATCH_CHILD;
	case WIRE_WATCHER_TYPE_DATA:
		return 1u << WATCH_DATA;
	case WIRE_WATCHER_TYPE_ANY:
		return (1u << WATCH_KINDS) - 1;
	case WIRE_WATCHER_TYPE_PERSISTENT:
		return 1u << WATCH_PERSISTENT;
	case WIRE_WATCHER_TYPE_PERSISTENT_RECURSIVE:
		return 1u << WATCH_RECURSIVE;
	default:
		return 0;
	}
}

static int32_t serve_check_or_remove(
	struct srv *s, struct srv_conn *c, struct rt_reader *body, bool remove)
{
	struct wire_check_watches_request q;
	if (wire_check_watches_request_decode(body, &q) != 0 || q.path.p == NULL ||
		kinds_of_type(q.type) == 0)
		return ZK_MARSHALLING_ERROR;
	int32_t err = ZK_NO_WATCHER;
	for (unsigned kind = 0; kind < WATCH_KINDS; kind++) {
		if ((kinds_of_type(q.type) & 1u << kind) == 0)
			continue;
		struct watch *w = watch_find(s, c, (enum watch_kind)kind, q.path);
		if (w == NULL)
			continue;
		err = ZK_OK;
		if (remove)
			watch_remove(s, w);
	}
	return err;
}

void watch_serve(struct srv *s, struct srv_conn *c, const struct wire_request_header *h,
	struct rt_reader *body)
{
	bool add = h->op == WIRE_OP_ADD_WATCH;
	int32_t err = add ? serve_add(s, c, body)
			  : serve_check_or_remove(s, c, body, h->op == WIRE_OP_REMOVE_WATCHES);
	if (err == ZK_MARSHALLING_ERROR)
		request_note_undecodable(s, c, h->op);
	if (err != ZK_OK) {
		reply_error(s, c, h->xid, h->op, err);
		return;
	}
	struct wire_error_response a = { .err = ZK_OK };
	struct rt_writer w =
		reply_begin(s, c, h->xid, s->zxid, ZK_OK, add ? wire_error_response_size(&a) : 0);
	if (add)
		wire_error_response_encode(&w, &a);
}

void srv_each_watch(const struct srv *s, srv_watch_fn *visit, void *arg)
{
	uint32_t at = 0;
	for (const struct watch *w = rt_set_each(&s->watches, &at); w != NULL;
		w = rt_set_each(&s->watches, &at))
		visit(arg, w->conn->session_id, rt_slice_of(w->path->path, w->path->len));
}
