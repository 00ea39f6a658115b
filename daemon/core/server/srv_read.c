/* Reads: answered from the tree or from a capture of it, in one atomic step with the watches that they leave. */
#include "common/text/path.h"
#include "daemon/core/server/srv_copies.h"
#include "daemon/core/server/srv_int.h"

#include "schema/runtime/rt_mem.h"

/* What a read's function needs. */
struct reading {
	struct srv *s;
	struct srv_conn *c;
	struct read_source *source;
	struct node_image *room;
	const struct wire_request_header *h;
	struct rt_reader *body;
	uint32_t right; /* that the operation needs */
	struct access *access; /* set by refused_by_roles */
};

static struct rt_writer answer(const struct reading *q, size_t room)
{
	return reply_begin(q->s, q->c, q->h->xid, q->s->zxid, ZK_OK, room);
}

static void refuse(const struct reading *q, int32_t err)
{
	if (err == ZK_MARSHALLING_ERROR)
		request_note_undecodable(q->s, q->c, q->h->op);
	reply_error(q->s, q->c, q->h->xid, q->h->op, err);
}

struct wire_stat read_stat(const struct srv_conn *c, const struct node_image *n)
{
	return conn_is_plain(c) ? state_wire_stat(&n->stat) : state_mark_stat(&n->stat, n->ttl_ms);
}

const struct node_image *read_next_node(struct read_source *source, struct rt_slice path, struct node_image *room)
{
	if (source->capture != NULL) {
		ASSERT(source->next < source->capture->count);
		return source->capture->nodes[source->next++];
	}
	const struct znode *n = read_find(source->view, path);
	if (n == NULL)
		return NULL;
	state_image(source->view, n, room);
	return room;
}

static const struct node_image *find(const struct reading *q, struct rt_slice path)
{
	const struct node_image *n = read_next_node(q->source, path, q->room);
	n = copies_guard(&(struct copies){ q->s, q->c, q->source->view, 0 }, path, n, q->room);
	return read_masked(q->s, q->c, path, n, q->room);
}

static struct wire_stat stat_of(const struct reading *q, const struct node_image *n) { return read_stat(q->c, n); }

static bool permitted(const struct reading *q, const struct node_image *n, uint32_t perms)
{
	return access_decide(q->access, perms, n->acl);
}

/* Roles come before any look at the tree, so that a refusal is the same whether the node exists or not. True when that
 * was answered. */
static bool refused_by_roles(const struct reading *q, uint32_t rights, struct rt_slice path)
{
	*q->access = read_access(q->s, q->c, rights, path);
	if (access_report(q->s, q->c, q->access->roles, rights, path))
		return false;
	refuse(q, ZK_NO_AUTH);
	return true;
}

/* ClickHouse reads these outside its chroot to learn whether the server is its own Keeper, and gives up on any
 * error but NO_NODE. */
static bool is_keeper_probe(const struct reading *q, const struct wire_path_watch_request *r)
{
	return q->h->op == WIRE_OP_GET_DATA && !r->watch &&
	       (rt_slice_is(r->path, "/keeper/feature_flags") ||
		       rt_slice_is(r->path, "/keeper/api_version") ||
		       rt_slice_is(r->path, "/keeper/availability_zone") ||
		       rt_slice_is(r->path, "/keeper/max_request_size"));
}

/* A path and a watch flag; the node, or NULL when that was answered. */
static const struct node_image *readable_node(
	const struct reading *q, struct wire_path_watch_request *ret)
{
	if (wire_path_watch_request_decode(q->body, ret) != 0 || ret->path.p == NULL) {
		refuse(q, ZK_MARSHALLING_ERROR);
		return NULL;
	}
	bool probe = is_keeper_probe(q, ret);
	q->c->is_clickhouse |= probe;
	if (probe)
		*q->access = conn_access(q->s, q->c, q->right, ret->path);
	else if (refused_by_roles(q, q->right, ret->path))
		return NULL;
	bool hidden = q->access->roles == POLICY_REFUSED;
	const struct node_image *n = hidden ? NULL : find(q, ret->path);
	if (n == NULL)
		refuse(q, ZK_NO_NODE);
	else if (!permitted(q, n, q->right))
		refuse(q, ZK_NO_AUTH);
	else
		return n;
	return NULL;
}

/* exists leaves its watch whether the node is there or not, and asks for no permission unless
 * existsNeedsRead is set. */
static void read_exists(const struct reading *q)
{
	struct wire_path_watch_request r;
	if (wire_path_watch_request_decode(q->body, &r) != 0 || r.path.p == NULL) {
		refuse(q, ZK_MARSHALLING_ERROR);
		return;
	}
	if (refused_by_roles(q, r.watch ? q->right : POLICY_LOOKUP, r.path))
		return;
	const struct node_image *n = find(q, r.path);
	if (n == NULL && memchr(r.path.p, '\0', r.path.len) != NULL) {
		refuse(q, ZK_BAD_ARGUMENTS); /* ZooKeeper checks this here, and in no other read */
		return;
	}
	if (n != NULL && q->s->config.exists_needs_read && !permitted(q, n, q->right)) {
		refuse(q, ZK_NO_AUTH);
		return;
	}
	if (r.watch && !watch_add(q->s, q->c, WATCH_DATA, r.path, 0)) {
		refuse(q, ZK_SYSTEM_ERROR);
		return;
	}
	if (n == NULL) {
		refuse(q, ZK_NO_NODE);
		return;
	}
	struct rt_writer w = answer(q, WIRE_STAT_BYTES);
	/* The Stat of an ancestor would show what others do below it. */
	struct access_acl acl = q->s->config.exists_needs_read ? n->acl
							       : (struct access_acl){ .world_perms = q->right };
	struct access access = read_access(q->s, q->c, q->right, r.path);
	struct wire_stat st = access_decide(&access, q->right, acl) ? stat_of(q, n) : (struct wire_stat){ 0 };
	wire_stat_encode(&w, &st);
}

void read_put_node(struct srv *s, struct srv_conn *c, int32_t xid, struct wire_get_data_response node,
	struct rt_writer *w)
{
	struct rt_slice data = node.data;
	node.data.len -= (uint32_t)reply_lent_bytes(c, xid, data);
	wire_get_data_response_encode(w, &node);
	if (node.data.len < data.len && !w->full)
		reply_lend(s, c, w->p - WIRE_STAT_BYTES, state_data_block(data));
}

static void read_data(const struct reading *q)
{
	struct wire_path_watch_request r;
	const struct node_image *n = readable_node(q, &r);
	if (n == NULL)
		return;
	struct wire_get_data_response a = { .data = n->data, .stat = stat_of(q, n) };
	size_t lent = reply_lent_bytes(q->c, q->h->xid, a.data);
	size_t room = rt_slice_size(a.data) - lent + WIRE_STAT_BYTES;
	if (!conn_admit_lending(q->s, q->c, room, lent))
		return;
	if (r.watch && !watch_add(q->s, q->c, WATCH_DATA, r.path, 0)) {
		refuse(q, ZK_SYSTEM_ERROR);
		return;
	}
	struct rt_writer w = answer(q, room);
	read_put_node(q->s, q->c, q->h->xid, a, &w);
}

size_t read_names_bytes(const struct state *view, const struct node_image *n, size_t max_bytes)
{
	if (n->node == NULL)
		return n->names.len;
	size_t names = 0;
	for (const struct znode *child = state_first_child(view, n->node);
		child != NULL && names <= max_bytes;
		child = state_next_sibling(view, child))
		names += rt_slice_size(state_node_name(child));
	return names;
}

void read_put_names(
	struct srv *s, const struct state *view, const struct node_image *n, struct rt_writer *w)
{
	s->stats.children_examined += n->stat.children;
	rt_put_u32(w, n->stat.children);
	if (n->node == NULL) {
		rt_put_bytes(w, n->names.p, n->names.len);
		return;
	}
	for (const struct znode *child = state_first_child(view, n->node); child != NULL;
		child = state_next_sibling(view, child))
		rt_put_slice(w, state_node_name(child));
}

/* A long listing, of which a turn makes a part. */
static void read_many_children(
	const struct reading *q, const struct node_image *n, struct rt_slice path, bool watch)
{
	/* At first it asks for about all that it will take. */
	size_t slices = q->c->listing != NULL ? 1 : n->stat.children / LIMIT_SLICE_CHILDREN;
	if (!conn_admit_slices(q->s, q->c, slices))
		return;
	switch (listing_slice(q->s, q->c, q->h, q->source->view, n)) {
	case LISTED_PART:
		break;
	case LISTED_ALL:
		if (!watch || listing_watch(q->s, q->c, path))
			break;
		listing_drop(q->s, q->c);
		refuse(q, ZK_SYSTEM_ERROR);
		break;
	case LISTED_TOO_LONG:
		q->c->watches.too_large |= watch;
		listing_drop(q->s, q->c);
		reply_too_long(q->s, q->c, q->h, q->s->config.reply_bytes);
		break;
	}
}

/* Slices always wait their turn, since their sum is unknown. So where that matters, a listing that may be modest, or
 * within a fair share, is measured and made at once. */
static bool needs_slices(const struct reading *q, const struct node_image *n)
{
	enum { WHOLE_CHILDREN = POOL_MODEST_BYTES / 4, WHOLE_BYTES = 2 * LIMIT_TURN_REPLY_BYTES };
	if (n->stat.children <= LIMIT_SLICE_CHILDREN || q->source->capture != NULL)
		return false;
	if (!pool_is_contended(q->s->config.pool) || n->stat.children > WHOLE_CHILDREN)
		return true;
	q->s->turn_bytes += n->stat.children;
	return read_names_bytes(q->source->view, n, WHOLE_BYTES) > WHOLE_BYTES;
}

static void read_children(const struct reading *q)
{
	struct wire_path_watch_request r;
	const struct node_image *n = readable_node(q, &r);
	if (n == NULL) {
		listing_drop(q->s, q->c);
		return;
	}
	if (q->c->listing != NULL || needs_slices(q, n)) {
		read_many_children(q, n, r.path, r.watch);
		return;
	}
	bool with_stat = q->h->op == WIRE_OP_GET_CHILDREN2;
	size_t room = 4 + read_names_bytes(q->source->view, n, q->s->config.reply_bytes) +
		      (with_stat ? WIRE_STAT_BYTES : 0);
	if (room > q->s->config.reply_bytes) {
		q->c->watches.too_large |= r.watch;
		reply_too_long(q->s, q->c, q->h, room);
		return;
	}
	if (!conn_admit_reply(q->s, q->c, room))
		return;
	if (r.watch && !watch_add(q->s, q->c, WATCH_CHILD, r.path, 0)) {
		refuse(q, ZK_SYSTEM_ERROR);
		return;
	}
	struct rt_writer w = answer(q, room);
	read_put_names(q->s, q->source->view, n, &w);
	if (with_stat) {
		struct wire_stat st = stat_of(q, n);
		wire_stat_encode(&w, &st);
	}
}

/* Who may not administer the node sees that a digest is there and whose, not the hash. */
struct rt_vec read_mask_acl(struct srv *s, struct rt_vec acl, struct rt_buf *room)
{
	size_t bytes = acl.bytes + (size_t)acl.count * 2 + 1; /* each id may grow by ":x" */
	rt_buf_clear(room);
	struct rt_writer w = rt_writer_of(rt_buf_grow(room, bytes), bytes);
	struct rt_reader list = rt_reader_of_vec(acl);
	struct wire_acl e;
	while (rt_left(&list) > 0 && wire_acl_decode(&list, &e) == 0) {
		bool digest = rt_slice_is(e.id.scheme, "digest");
		struct rt_slice user = digest ? digest_names_user(&s->digest_names, e.id.id)
					      : e.id.id;
		rt_put_i32(&w, e.perms);
		rt_put_slice(&w, e.id.scheme);
		rt_put_u32(&w, user.len + (digest ? 2 : 0));
		rt_put_bytes(&w, user.p, user.len);
		rt_put_bytes(&w, ":x", digest ? 2 : 0);
	}
	ASSERT(!w.full);
	return (struct rt_vec){ room->p, (uint32_t)(w.p - room->p), acl.count };
}

static void read_acl(const struct reading *q)
{
	struct wire_get_acl_request r;
	if (wire_get_acl_request_decode(q->body, &r) != 0 || r.path.p == NULL) {
		refuse(q, ZK_MARSHALLING_ERROR);
		return;
	}
	if (refused_by_roles(q, q->right, r.path))
		return;
	const struct node_image *n = find(q, r.path);
	if (n == NULL) {
		refuse(q, ZK_NO_NODE);
		return;
	}
	if (!permitted(q, n, q->right)) {
		refuse(q, ZK_NO_AUTH);
		return;
	}
	struct wire_get_acl_response a = { .acl = n->acl_entries,
		.stat = stat_of(q, n) };
	if (!conn_admit_reply(q->s, q->c, rt_vec_size(a.acl)))
		return;
	struct rt_buf copy, effective;
	rt_buf_init(&copy, SIZE_MAX);
	rt_buf_init(&effective, SIZE_MAX);
	a.acl = accounts_effective_acl(q->s->accounts, a.acl, &effective);
	if (!conn_may(q->s, q->c, WIRE_PERM_ADMIN, r.path, n->acl))
		a.acl = read_mask_acl(q->s, a.acl, &copy);
	struct rt_writer w = answer(q, rt_vec_size(a.acl) + WIRE_STAT_BYTES);
	wire_get_acl_response_encode(&w, &a);
	rt_buf_done(&copy);
	rt_buf_done(&effective);
}

/* Its barrier is behind it: see srv_sync.c. The view is not older than that. */
static void read_sync(const struct reading *q)
{
	struct wire_sync_request r;
	if (wire_sync_request_decode(q->body, &r) != 0 || r.path.p == NULL) {
		refuse(q, ZK_MARSHALLING_ERROR);
		return;
	}
	struct wire_sync_response a = { .path = r.path };
	struct rt_writer w = answer(q, wire_sync_response_size(&a));
	wire_sync_response_encode(&w, &a);
}

static void read_check(const struct reading *q)
{
	struct wire_check_version_request r;
	if (wire_check_version_request_decode(q->body, &r) != 0 || r.path.p == NULL) {
		refuse(q, ZK_MARSHALLING_ERROR);
		return;
	}
	if (refused_by_roles(q, q->right, r.path))
		return;
	const struct node_image *n = find(q, r.path);
	if (!state_path_valid(r.path))
		refuse(q, ZK_BAD_ARGUMENTS);
	else if (n == NULL)
		refuse(q, ZK_NO_NODE);
	else if (!permitted(q, n, q->right))
		refuse(q, ZK_NO_AUTH);
	else if (r.version != -1 && r.version != stat_of(q, n).version)
		refuse(q, ZK_BAD_VERSION);
	else
		answer(q, 0);
}

static void read_multi(const struct reading *q)
{
	multi_read_serve(q->s, q->c, q->h, q->body, q->source);
}

/* The list of all sessions' ephemeral nodes is made in one hold of the tree's lock. */
#define LISTED_SESSIONS_MAX 50000u
#define LISTED_WORK_BYTES (8u << 20)
#define LOOKUP_BYTES 64u /* what finding a node counts as, besides its path */

struct ephemeral_list {
	const struct reading *q;
	struct rt_slice prefix;
	struct rt_buf paths;
	int32_t count;
	int32_t err;
	uint64_t last_turn_bytes; /* that the list of all sessions may reach */
};

static void put_path(struct ephemeral_list *l, struct rt_slice path)
{
	uint8_t *p = rt_buf_grow(&l->paths, rt_slice_size(path));
	if (p == NULL)
		return;
	struct rt_writer w = rt_writer_of(p, rt_slice_size(path));
	rt_put_slice(&w, path);
	l->count++;
}

/* Of the session's own nodes, those that begin with the text. */
static void put_own(void *arg, struct rt_slice path)
{
	struct ephemeral_list *l = arg;
	l->q->s->turn_bytes += path.len; /* it has been built, whether it is listed or not */
	if (path.len < l->prefix.len ||
		(l->prefix.len != 0 && memcmp(path.p, l->prefix.p, l->prefix.len) != 0))
		return;
	if (access_allows(l->q->s, l->q->c, l->q->right, path))
		put_path(l, path);
}

static bool may_work(struct ephemeral_list *l, size_t path_bytes)
{
	l->q->s->turn_bytes += LOOKUP_BYTES + path_bytes;
	if (l->err == ZK_OK && l->q->s->turn_bytes > l->last_turn_bytes)
		l->err = ZK_SYSTEM_ERROR;
	return l->err == ZK_OK;
}

/* A path names all its ancestors, so the caller must be able to find it by listing them. */
static void put_if_listable(void *arg, struct rt_slice path)
{
	struct ephemeral_list *l = arg;
	if (!may_work(l, path.len) || path.len == l->prefix.len || !path_is_within(path, l->prefix))
		return;
	for (struct rt_slice up = path_parent(path); up.len > l->prefix.len && may_work(l, up.len);
		up = path_parent(up)) {
		struct access access = read_access(l->q->s, l->q->c, WIRE_PERM_READ, up);
		if (!access_decide(&access, WIRE_PERM_READ, find(l->q, up)->acl))
			l->err = ZK_NO_AUTH;
	}
	put_path(l, path);
}

static bool put_session(void *arg, const struct state_session_info *session)
{
	struct ephemeral_list *l = arg;
	if (session->ephemerals > 0)
		state_each_own(l->q->source->view, session->id, put_if_listable, l);
	return may_work(l, 0);
}

static void list_all_sessions(struct ephemeral_list *l)
{
	const struct reading *q = l->q;
	const struct node_image *top = find(q, l->prefix);
	struct state_counts counts;
	state_counts(q->source->view, &counts);
	l->last_turn_bytes = q->s->turn_bytes + LISTED_WORK_BYTES;
	if (top == NULL)
		l->err = ZK_NO_NODE;
	else if (!permitted(q, top, WIRE_PERM_READ))
		l->err = ZK_NO_AUTH;
	else if (counts.sessions > LISTED_SESSIONS_MAX)
		l->err = ZK_SYSTEM_ERROR;
	else
		state_list_sessions(q->source->view, INT64_MIN, put_session, l);
}

static void read_ephemerals(const struct reading *q)
{
	struct wire_get_ephemerals_request r;
	struct wire_ephemerals_scope scope;
	if (wire_get_ephemerals_request_decode(q->body, &r) != 0) {
		refuse(q, ZK_MARSHALLING_ERROR);
		return;
	}
	bool of_all = wire_ephemerals_scope_decode(q->body, &scope) == 0 && scope.of_all_sessions;
	if (of_all && !state_path_valid(r.prefix_path)) {
		refuse(q, ZK_BAD_ARGUMENTS);
		return;
	}
	if (of_all && refused_by_roles(q, WIRE_PERM_READ, r.prefix_path))
		return;
	struct ephemeral_list l = { .q = q, .prefix = r.prefix_path };
	rt_buf_init(&l.paths, q->s->config.reply_bytes - 4);
	if (of_all)
		list_all_sessions(&l);
	else
		state_each_own(q->source->view, q->c->session_id, put_own, &l);
	if (l.err != ZK_OK) {
		refuse(q, l.err);
	} else if (l.paths.overflow) {
		reply_too_long(q->s, q->c, q->h, q->s->config.reply_bytes);
	} else if (conn_admit_reply(q->s, q->c, 4 + l.paths.len)) {
		struct rt_writer w = answer(q, 4 + l.paths.len);
		rt_put_i32(&w, l.count);
		rt_put_bytes(&w, l.paths.p, l.paths.len);
	}
	rt_buf_done(&l.paths);
}

static void read_descendants(const struct reading *q)
{
	struct wire_get_all_children_number_request r;
	if (wire_get_all_children_number_request_decode(q->body, &r) != 0 || r.path.p == NULL) {
		refuse(q, ZK_MARSHALLING_ERROR);
		return;
	}
	if (refused_by_roles(q, q->right, r.path))
		return;
	const struct node_image *n = find(q, r.path);
	if (n == NULL) {
		refuse(q, ZK_NO_NODE);
	} else if (!permitted(q, n, q->right)) {
		refuse(q, ZK_NO_AUTH);
	} else {
		struct rt_writer w = answer(q, 4);
		rt_put_u32(&w, n->descendants);
	}
}

/* The connection's identities as a person may see them: no hashes, and nothing that only this server knows. */
static void read_who_am_i(const struct reading *q)
{
	struct rt_vec ids = conn_identities(q->c);
	struct rt_reader r = rt_reader_of_vec(ids);
	struct disk_identity who;
	uint8_t list[LIMIT_IDENTITY_BYTES];
	struct rt_writer l = rt_writer_of(list, sizeof list);
	int32_t count = 0;
	while (rt_left(&r) > 0 && disk_identity_decode(&r, &who) == 0) {
		if (caller_is_marker(who.scheme))
			continue;
		wire_client_info_encode(
			&l, &(struct wire_client_info){ who.scheme,
				    rt_slice_is(who.scheme, "digest")
					    ? digest_names_user(&q->s->digest_names, who.id)
					    : who.id });
		count++;
	}
	ASSERT(!l.full); /* no longer than the identities themselves */
	struct wire_who_am_i_request request;
	struct rt_buf subtrees;
	rt_buf_init(&subtrees, SIZE_MAX);
	count += access_put_rights(q->s, q->c, &subtrees);
	if (wire_who_am_i_request_decode(q->body, &request) == 0 && request.with_subtrees) {
		count += access_put_subtrees(q->s, q->c, q->source->view, &subtrees);
		count += access_put_limits(q->s, q->c, &subtrees);
	}
	struct rt_writer w = answer(q, 4 + (size_t)(l.p - list) + subtrees.len);
	rt_put_i32(&w, count);
	rt_put_bytes(&w, list, (size_t)(l.p - list));
	rt_put_bytes(&w, subtrees.p, subtrees.len);
	rt_buf_done(&subtrees);
}

/* What became of a session's numbered writes, for whoever knows its password. */
static void read_results(const struct reading *q)
{
	struct wire_results_request r;
	struct state_results found;
	if (wire_results_request_decode(q->body, &r) != 0) {
		refuse(q, ZK_MARSHALLING_ERROR);
		return;
	}
	if (!state_results(q->source->view, &r, LIMIT_TURN_REPLY_BYTES, &found)) {
		refuse(q, ZK_SESSION_EXPIRED);
		return;
	}
	if (!conn_admit_reply(q->s, q->c, found.bytes + 1))
		return;
	uint8_t *results = rt_alloc(found.bytes + 1);
	struct rt_writer copy = rt_writer_of(results, found.bytes);
	state_results_encode(&copy, &found);
	struct wire_results_response a = { .ended = found.ended,
		.last_number = found.last_number,
		.results = { results, (uint32_t)found.bytes, found.count } };
	size_t bytes = wire_results_response_size(&a);
	out_admit_result(q->c, bytes);
	struct rt_writer w = answer(q, bytes);
	wire_results_response_encode(&w, &a);
	rt_free(results);
}

static void read_page(const struct reading *q) { page_serve(q->s, q->c, q->h, q->body, q->source); }

void read_serve(struct srv *s, struct srv_conn *c, const struct wire_request_header *h,
	struct rt_reader *body, struct read_source *source)
{
	static void (*const functions[OP_ROWS])(const struct reading *q) = {
#define SERVER(by, function, where) function
#define OP(name, request, server, apply, effect, names) [OP_ROW_##name] = server,
#include "daemon/core/state/op_table.def"
#undef OP
	};
	const struct op_def *def = op_def(h->op);
	ASSERT(def->route == OP_ROUTE_READ);
	struct access access = { .roles = POLICY_REFUSED };
	struct node_image room;
	functions[def->row](&(struct reading){ s, c, source, &room, h, body, def->right, &access });
}
