/* Listings of nodes with very many children. Under the tree's lock they are read a slice at a time, so that nobody
 * waits for a million names; what happens between two slices comes through the feed and is put right at the end:
 *
 *   L1  children that stay are passed exactly once: new ones are linked before all others, and none moves
 *   L2  new_names and gone hold what was created and deleted under the node since the first slice
 *   L3  a complete listing is as of srv.zxid, and is answered before the next change is looked at, so before any
 *       event that its watch is owed
 *
 * When the child that comes next is deleted between two slices, the listing begins anew; after some of that, or
 * when too much changes meanwhile, the rest is read at once. */
#include "daemon/core/server/srv_int.h"

#include "schema/runtime/rt_hash.h"
#include "schema/runtime/rt_mem.h"

#define RESTARTS 3

struct listing {
	struct rt_list link; /* in srv.listings */
	struct srv_conn *conn;
	struct wire_request_header request;
	int64_t since_ms;
	int64_t parent_id;
	struct state_place next;
	struct rt_buf names; /* as the answer has them */
	struct rt_buf ids;   /* int64_t, of the same children */
	struct rt_buf new_names;
	struct rt_buf new_ids;
	struct rt_buf gone; /* int64_t; most of them were never passed */
	uint32_t restarts;
	bool begun;
	bool complete;
	struct watch *watch; /* that the request left, or NULL */
	struct wire_stat stat;
};

static void put_child(struct rt_buf *names, struct rt_buf *ids, int64_t id, struct rt_slice name)
{
	uint8_t length[4];
	rt_store32(length, name.len);
	rt_buf_put(names, length, sizeof length);
	rt_buf_slice(names, name);
	rt_buf_put(ids, &id, sizeof id);
}

static void listing_clear(struct listing *l)
{
	rt_buf_clear(&l->names);
	rt_buf_clear(&l->ids);
	rt_buf_clear(&l->new_names);
	rt_buf_clear(&l->new_ids);
	rt_buf_clear(&l->gone);
}

static void listing_detach(struct srv *s, struct listing *l)
{
	if (l->complete)
		s->listings_complete--;
	rt_list_remove(&l->link);
	l->conn->listing = NULL;
}

static void listing_free(struct listing *l)
{
	rt_buf_done(&l->names);
	rt_buf_done(&l->ids);
	rt_buf_done(&l->new_names);
	rt_buf_done(&l->new_ids);
	rt_buf_done(&l->gone);
	rt_free(l);
}

size_t listing_bytes(const struct srv_conn *c)
{
	const struct listing *l = c->listing;
	return l != NULL
		       ? l->names.cap + l->ids.cap + l->new_names.cap + l->new_ids.cap + l->gone.cap
		       : 0;
}

void listing_drop(struct srv *s, struct srv_conn *c)
{
	struct listing *l = c->listing;
	if (l == NULL)
		return;
	listing_detach(s, l);
	listing_free(l);
}

static struct listing *listing_new(
	struct srv *s, struct srv_conn *c, const struct wire_request_header *h)
{
	struct listing *l = rt_calloc(1, sizeof *l);
	/* what could not be answered is known before it leaves a watch */
	size_t max =
		s->config.reply_bytes - 4 - (h->op == WIRE_OP_GET_CHILDREN2 ? WIRE_STAT_BYTES : 0);
	l->conn = c;
	l->request = *h;
	l->since_ms = s->now_ms;
	rt_buf_init(&l->names, max);
	rt_buf_init(&l->ids, max * 2); /* a name has at least one byte and its length */
	rt_buf_init(&l->new_names, LIMIT_LISTING_CHANGES_BYTES);
	rt_buf_init(&l->new_ids, LIMIT_LISTING_CHANGES_BYTES);
	rt_buf_init(&l->gone, LIMIT_LISTING_CHANGES_BYTES);
	rt_list_append(&s->listings, &l->link);
	c->listing = l;
	return l;
}

void listing_change(struct srv *s, const struct change *ch)
{
	const struct change_node *n = &ch->node;
	rt_list_each (&s->listings, link, next) {
		struct listing *l = rt_list_entry(link, struct listing, link);
		if (l->parent_id != n->parent_id)
			continue;
		if (ch->kind == CHANGE_CREATED)
			put_child(&l->new_names, &l->new_ids, n->id, n->name);
		else if (ch->kind == CHANGE_DELETED)
			rt_buf_put(&l->gone, &n->id, sizeof n->id);
	}
}

/* Passes children until a slice is full, or all; false when it has to begin anew. */
static bool pass_slice(struct listing *l, const struct state *view, bool all)
{
	for (uint32_t i = 0; (i < LIMIT_SLICE_CHILDREN || all) && l->next.handle != 0; i++) {
		const struct znode *child = state_child_at(view, l->next);
		if (child == NULL)
			return false;
		put_child(&l->names, &l->ids, state_node_id(child), state_node_name(child));
		if (l->names.overflow)
			return true;
		l->next = state_next_place(view, child);
	}
	return true;
}

bool listing_is_complete(const struct srv_conn *c) { return c->listing->complete; }

bool listing_watch(struct srv *s, struct srv_conn *c, struct rt_slice path)
{
	bool added = watch_add(s, c, WATCH_CHILD, path, 0);
	c->listing->watch = added ? watch_find(s, c, WATCH_CHILD, path) : NULL;
	return added;
}

enum listed listing_slice(struct srv *s, struct srv_conn *c, const struct wire_request_header *h,
	const struct state *view, const struct node_image *parent)
{
	const struct znode *node = parent->node;
	struct listing *l = c->listing != NULL ? c->listing : listing_new(s, c, h);
	bool overrun = l->new_names.overflow || l->new_ids.overflow || l->gone.overflow;
	if (!l->begun || overrun || l->parent_id != state_node_id(node) ||
		!pass_slice(l, view, l->restarts > RESTARTS)) {
		l->restarts += l->begun ? 1 : 0;
		l->begun = true;
		l->parent_id = state_node_id(node);
		l->next = state_first_place(view, node);
		listing_clear(l);
		pass_slice(l, view, l->restarts > RESTARTS);
	}
	s->turn_bytes += LIMIT_SLICE_CHILDREN;
	if (l->names.overflow)
		return LISTED_TOO_LONG;
	if (l->next.handle != 0)
		return LISTED_PART;
	l->stat = read_stat(c, parent);
	s->stats.children_examined += (uint32_t)l->stat.num_children;
	l->complete = true;
	s->listings_complete++;
	return LISTED_ALL;
}

static uint32_t id_hash(int64_t id) { return (uint32_t)rt_hash_u64((uint64_t)id, 0); }

/* The ids of gone, to be looked up; the set points into it. */
static void index_gone(const struct listing *l, struct rt_set *ret)
{
	rt_set_init(ret);
	for (size_t at = 0; at < l->gone.len; at += sizeof(int64_t)) {
		int64_t id;
		memcpy(&id, l->gone.p + at, sizeof id);
		rt_set_add(ret, id_hash(id), l->gone.p + at);
	}
}

static bool is_gone(const struct rt_set *gone, int64_t id)
{
	uint32_t hash = id_hash(id), at;
	const void *p = rt_set_first(gone, hash, &at);
	while (p != NULL && memcmp(p, &id, sizeof id) != 0)
		p = rt_set_next(gone, hash, &at);
	return p != NULL;
}

/* Leaves in names those of children that are still there; how many. */
static int32_t keep_present(
	const struct rt_set *gone, struct rt_buf *names, const struct rt_buf *ids)
{
	size_t count = ids->len / sizeof(int64_t);
	if (gone->count == 0 || count == 0)
		return (int32_t)count;
	struct rt_reader r = rt_reader_of(names->p, names->len);
	uint8_t *to = names->p;
	int32_t kept = 0;
	for (size_t i = 0; i < count; i++) {
		struct rt_slice name = rt_get_slice(&r);
		int64_t id;
		memcpy(&id, ids->p + i * sizeof id, sizeof id);
		if (is_gone(gone, id))
			continue;
		memmove(to, name.p - 4, 4 + (size_t)name.len);
		to += 4 + (size_t)name.len;
		kept++;
	}
	names->len = (size_t)(to - names->p);
	return kept;
}

static void listing_answer(struct srv *s, struct srv_conn *c, struct listing *l)
{
	bool with_stat = l->request.op == WIRE_OP_GET_CHILDREN2;
	struct rt_set gone;
	index_gone(l, &gone);
	int32_t count = keep_present(&gone, &l->names, &l->ids) +
			keep_present(&gone, &l->new_names, &l->new_ids);
	rt_set_done(&gone);
	ASSERT(count == l->stat.num_children); /* L1, L2 */
	size_t room = 4 + l->names.len + l->new_names.len + (with_stat ? WIRE_STAT_BYTES : 0);
	if (room > s->config.reply_bytes) {
		/* children came between two slices: so an earlier watch has fired, and this one is the request's;
		 * it is still there (L3) */
		c->watches.too_large |= l->watch != NULL;
		if (l->watch != NULL)
			watch_remove(s, l->watch);
		reply_too_long(s, c, &l->request, room);
		return;
	}
	struct rt_writer w = reply_begin(s, c, l->request.xid, s->zxid, ZK_OK, room);
	rt_put_i32(&w, count);
	rt_put_bytes(&w, l->names.p, l->names.len);
	rt_put_bytes(&w, l->new_names.p, l->new_names.len);
	if (with_stat)
		wire_stat_encode(&w, &l->stat);
}

void listings_answer(struct srv *s)
{
	if (s->listings_complete == 0)
		return;
	rt_list_each (&s->listings, link, next) {
		struct listing *l = rt_list_entry(link, struct listing, link);
		struct srv_conn *c = l->conn;
		if (!l->complete)
			continue;
		listing_detach(s, l);
		listing_answer(s, c, l);
		conn_note_latency(s, c, l->since_ms);
		latency_note(&s->latency, l->request.op, c->input_us);
		if (c->deferred.is_stalled)
			defer_listed(s, c);
		else if (c->phase != CONN_FINISHED)
			conn_served(s, c, &l->request);
		listing_free(l);
	}
	ASSERT(s->listings_complete == 0);
}
