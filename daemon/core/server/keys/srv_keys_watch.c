/* The watches of keyspaces: their life cycle, which of them a change concerns, and whose turn it is.
 * Clients take turns, within a client its connections, and within a connection its watches.
 *
 * Progress is sent when a watch has caught up, or all of a connection's at once. A request for it is dropped while a
 * watch has yet to reach its start, because clients resume after the revision that it names. */
#include "daemon/core/server/keys/srv_keys_watch.h"

#include "schema/runtime/rt_mem.h"

#define ALL_WATCHES (-1) /* as the id of a request for progress */
#define KNOWN_FLAGS                                                                                \
	(KEYS_WATCH_FLAG_PREVIOUS | KEYS_WATCH_FLAG_NO_PUTS | KEYS_WATCH_FLAG_NO_DELETES |         \
		KEYS_WATCH_FLAG_SIGNAL | KEYS_WATCH_FLAG_LEND)
#define WATCH_TURNS 8 /* watches that are far behind and have a turn in one pass */

/* ---- roots ---- */

static struct watched_root *root_ref(const struct key_pass *pass)
{
	struct rt_list *roots = &pass->s->keys->roots;
	struct rt_slice path = pass->space->root;
	uint32_t keyspace = pass->ks != NULL ? 1 + pass->info.id : 0;
	rt_list_each (roots, link, next) {
		struct watched_root *root = rt_list_entry(link, struct watched_root, link);
		if (root->space.dialect == pass->space->dialect &&
			rt_slice_eq(root->space.root, path)) {
			root->refs++;
			root->keyspace = keyspace; /* a snapshot can have brought it unannounced */
			return root;
		}
	}
	struct watched_root *root = rt_alloc(sizeof *root + path.len);
	*root = (struct watched_root){ .refs = 1,
		.space = { .root = { root->path, path.len }, .dialect = pass->space->dialect },
		.keyspace = keyspace };
	memcpy(root->path, path.p, path.len);
	rt_list_append(roots, &root->link);
	return root;
}

static void root_unref(struct watched_root *root)
{
	if (root == NULL || --root->refs > 0)
		return;
	rt_list_remove(&root->link);
	rt_free(root);
}

/* ---- turns ---- */

static bool has_room(const struct srv *s, const struct srv_conn *c)
{
	uint64_t unread = conn_output_bytes(c) + c->loans.bytes;
	return c->phase != CONN_FINISHED && !c->caller.paused && unread < LIMIT_TURN_REPLY_BYTES &&
	       unread <= s->config.unread_bytes;
}

/* The list whose first watch has the next turn. A page that has come goes first, or another watch would drop it. */
static const struct rt_list *next_watches(const struct conn_keys *keys)
{
	return keys->pages[PAGE_OF_WATCH].is_asked || rt_list_empty(&keys->page_watches)
		       ? &keys->due_watches
		       : &keys->page_watches;
}

static bool may_send_progress(const struct conn_keys *keys)
{
	return keys->progress_root != NULL && rt_list_empty(&keys->due_watches) &&
	       rt_list_empty(&keys->page_watches);
}

static bool has_notices(const struct conn_keys *keys)
{
	return !rt_list_empty(next_watches(keys)) || may_send_progress(keys);
}

static void schedule_client(struct srv *s, struct key_client *client)
{
	if (rt_list_empty(&client->due_conns))
		rt_list_remove(&client->due);
	else if (rt_list_empty(&client->due))
		rt_list_append(&s->keys->due_clients, &client->due);
}

static void schedule_conn(struct srv *s, struct conn_keys *keys)
{
	if (!has_notices(keys) || !has_room(s, keys->conn))
		rt_list_remove(&keys->due);
	else if (rt_list_empty(&keys->due))
		rt_list_append(&keys->client->due_conns, &keys->due);
	schedule_client(s, keys->client);
}

static void schedule_watch(struct srv *s, struct key_watch *w)
{
	if (!rt_list_empty(&w->due))
		return;
	rt_list_append(&w->conn->keys->due_watches, &w->due); /* K2: it owes a notice */
	schedule_conn(s, w->conn->keys);
}

void srv_keys_output_sent(struct srv *s, struct srv_conn *c) { schedule_conn(s, c->keys); }

bool srv_keys_wants_view(const struct srv *s) { return !rt_list_empty(&s->keys->due_clients); }

/* ---- life cycle ---- */

static uint32_t id_hash(const struct srv *s, const struct srv_conn *c, int64_t id)
{
	return (uint32_t)rt_hash_u64((uint64_t)id, rt_hash_u64(conn_token(c), s->config.hash_seed));
}

static struct key_watch *find_watch(const struct srv *s, const struct srv_conn *c, int64_t id)
{
	uint32_t hash = id_hash(s, c, id), at;
	struct key_watch *w = rt_set_first(&s->keys->watches, hash, &at);
	while (w != NULL && (w->conn != c || w->id != id))
		w = rt_set_next(&s->keys->watches, hash, &at);
	return w;
}

static uint64_t watch_bytes(struct keys_span span)
{
	return sizeof(struct key_watch) + span.key.len + span.end.len;
}

static void leave_index(struct key_watch *w)
{
	if (w->is_indexed)
		spans_remove(&w->root->index, &w->node);
	w->is_indexed = false;
}

void key_watch_caught_up(struct key_watch *w)
{
	if (!w->is_indexed)
		spans_add(&w->root->index, &w->node);
	w->is_indexed = true;
	w->hits_taken = w->hit_count = 0;
}

void key_watch_rewind(struct key_watch *w, struct key_place place)
{
	leave_index(w);
	w->hits_taken = w->hit_count = 0;
	w->next = place;
}

static struct key_watch *watch_new(
	const struct key_pass *pass, const struct keys_watch_request *q, int64_t start_revision)
{
	struct srv *s = pass->s;
	struct conn_keys *keys = pass->c->keys;
	struct rt_slice key = q->span.key, end = q->span.end;
	uint64_t bytes = watch_bytes(q->span);
	struct key_watch *w = rt_alloc(bytes);
	*w = (struct key_watch){
		.node = { .span = { { w->bytes, key.len }, { w->bytes + key.len, end.len } },
			.ticket = rt_hash_u64(++s->keys->watches_made, s->config.hash_seed) },
		.conn = pass->c,
		.root = root_ref(pass),
		.id = q->id,
		.start_revision = start_revision,
		.created_revision = pass->info.revision,
		.next = { start_revision, 0 },
		.flags = q->flags,
	};
	struct rt_writer copy = rt_writer_of(w->bytes, (size_t)key.len + end.len);
	rt_put_bytes(&copy, key.p, key.len);
	rt_put_bytes(&copy, end.p, end.len);
	rt_list_init(&w->due);
	rt_list_append(&keys->watches, &w->on_conn);
	rt_set_add(&s->keys->watches, id_hash(s, w->conn, w->id), w);
	keys->watch_bytes += bytes;
	keys->client->watch_bytes += bytes;
	if (start_revision > keys->latest_start)
		keys->latest_start = start_revision;
	w->conn->watches.key_count++;
	s->key_watch_count++;
	return w;
}

static void watch_free(struct srv *s, struct key_watch *w)
{
	struct srv_conn *c = w->conn;
	uint64_t bytes = watch_bytes(w->node.span);
	if (c->keys->pages[PAGE_OF_WATCH].owner == w)
		page_slot_clear(&c->keys->pages[PAGE_OF_WATCH]);
	leave_index(w);
	root_unref(w->root);
	rt_list_remove(&w->due);
	rt_list_remove(&w->on_conn);
	rt_set_remove(&s->keys->watches, id_hash(s, c, w->id), w);
	c->keys->watch_bytes -= bytes;
	c->keys->client->watch_bytes -= bytes;
	c->watches.key_count--;
	s->key_watch_count--;
	if (has_limits(c))
		limits_watch_removed(s, c);
	rt_free(w);
}

void key_watch_cancel(struct srv *s, struct srv_conn *c, int64_t id)
{
	struct key_watch *w = find_watch(s, c, id);
	if (w == NULL)
		return;
	watch_free(s, w);
	schedule_conn(s, c->keys); /* progress may have waited for it */
}

void key_watches_drop(struct srv *s, struct srv_conn *c)
{
	rt_list_each (&c->keys->watches, link, next)
		watch_free(s, rt_list_entry(link, struct key_watch, on_conn));
	root_unref(c->keys->progress_root);
	c->keys->progress_root = NULL;
	schedule_conn(s, c->keys);
}

/* ---- requests ---- */

static bool admit_watch(struct srv *s, struct srv_conn *c, struct keys_span span)
{
	uint64_t used = c->keys->client->watch_bytes;
	if (used + watch_bytes(span) <= s->config.watch_bytes)
		return !has_limits(c) || limits_admit_watch(s, c, false);
	s->stats.watches_refused++;
	conn_notice(s, c, "watch refused: maxWatchBytesPerConnection reached; bytes in use",
		(int64_t)used, NOTICE_WARN);
	return false;
}

/* A signal is only a reason to read again, so it may start wherever the tree shows that it can. */
static bool starts_compacted(struct key_pass *pass, const struct keys_watch_request *q)
{
	return q->start_revision > 0 && q->start_revision < pass->info.compacted &&
	       !((q->flags & KEYS_WATCH_FLAG_SIGNAL) &&
		       pass_is_unchanged(pass, q->span, q->start_revision - 1));
}

static void begin_watch(struct key_pass *pass, const struct keys_watch_request *q)
{
	int64_t start = q->start_revision > 0 ? q->start_revision : pass->info.revision + 1;
	struct key_watch *w = watch_new(pass, q, start);
	if (pass_is_unchanged(pass, w->node.span, start - 1))
		key_watch_caught_up(w);
	else
		schedule_watch(pass->s, w);
}

void key_watch_serve(
	struct key_pass *pass, const struct wire_request_header *h, struct rt_slice body)
{
	struct srv *s = pass->s;
	struct srv_conn *c = pass->c;
	struct rt_reader r = rt_reader_of(body.p, body.len);
	struct keys_watch_request q;
	if (keys_watch_request_decode(&r, &q) != 0 || (q.flags & ~KNOWN_FLAGS) != 0) {
		refuse_malformed(s, c, h);
		return;
	}
	if (q.id == ALL_WATCHES || find_watch(s, c, q.id) != NULL) {
		reply_error(s, c, h->xid, h->op, ZK_BAD_ARGUMENTS);
		return;
	}
	/* One more byte names the span that begins behind a key, or ends with it. */
	if (q.span.key.len > KEYS_KEY_BYTES + 1 || q.span.end.len > KEYS_KEY_BYTES + 1) {
		pass_reply(pass, h->xid, pass_header(pass, KEYS_STATUS_KEY_TOO_LARGE), 0);
		return;
	}
	enum key_outcome access = key_watch_awaits_listing(pass, q.flags, q.span)
					  ? KEY_FOUND
					  : pass_check_span(pass, q.span);
	if (access != KEY_FOUND) {
		pass_refuse(pass, h, access);
	} else if (starts_compacted(pass, &q)) {
		pass_reply(pass, h->xid, pass_header(pass, KEYS_STATUS_OK), 0);
		key_notice_send(pass, q.id, KEYS_NOTICE_KIND_COMPACTED);
	} else if (!admit_watch(s, c, q.span)) {
		reply_error(s, c, h->xid, h->op, ZK_OVER_LIMIT);
	} else {
		begin_watch(pass, &q);
		pass_reply(pass, h->xid, pass_header(pass, KEYS_STATUS_OK), 0);
	}
}

void key_watch_ask_progress(struct key_pass *pass, int64_t id)
{
	struct conn_keys *keys = pass->c->keys;
	if (id == ALL_WATCHES) {
		struct watched_root *root = root_ref(pass);
		root_unref(keys->progress_root);
		keys->progress_root = root;
		schedule_conn(pass->s, keys);
		return;
	}
	struct key_watch *w = find_watch(pass->s, pass->c, id);
	if (w != NULL) {
		w->owes_progress = true;
		schedule_watch(pass->s, w);
	}
}

/* ---- the feed ---- */

struct hit {
	struct srv *s;
	struct key_place place;
	bool deleted;
	struct key_watch *full; /* the list of watches that had no space for the hit */
};

static void note_hit(void *arg, struct span_node *node)
{
	struct hit *hit = arg;
	struct key_watch *w = rt_list_entry(node, struct key_watch, node);
	if (hit->place.revision < w->start_revision || !key_watch_wants(w, hit->deleted)) {
		/* Visits that lead to nothing are limited too, or filters would make them free. */
		if (++w->idle_visits < KEY_WATCH_HITS)
			return;
	} else if (w->hit_count < KEY_WATCH_HITS) {
		w->hits[w->hit_count++] = hit->place;
		schedule_watch(hit->s, w);
		return;
	}
	w->next_full = hit->full;
	hit->full = w;
}

static void find_hits(
	struct srv *s, struct watched_root *root, const struct change_key *key, uint32_t number)
{
	struct hit hit = { s, { key->revision, number }, key->after == NULL, NULL };
	s->stats.key_steps += spans_each(
		root->index, keyspace_key(hit.deleted ? key->before : key->after), note_hit, &hit);
	for (struct key_watch *w = hit.full; w != NULL; w = w->next_full) {
		leave_index(w);
		w->idle_visits = 0;
		w->next = hit.place.revision < w->start_revision
				  ? (struct key_place){ w->start_revision, 0 }
				  : hit.place;
		schedule_watch(s, w);
	}
}

static void feed_root(struct srv *s, struct watched_root *root, const struct feed_batch *batch)
{
	for (uint32_t i = 0; i < batch->change_count; i++) {
		const struct change *ch = &batch->changes[i];
		if (ch->kind == CHANGE_KEYSPACE) {
			if (ch->keyspace.dialect == root->space.dialect &&
				rt_slice_eq(ch->keyspace.root, root->space.root))
				root->keyspace = 1 + ch->keyspace.id;
		} else if (ch->kind == CHANGE_CREATED || ch->kind == CHANGE_DELETED ||
			   ch->kind == CHANGE_DATA) {
			if (ch->node.key != NULL && ch->node.keyspace == root->keyspace)
				find_hits(s, root, ch->node.key, i);
		}
	}
}

void srv_keys_feed(struct srv *s, const struct feed_batch *batch)
{
	rt_list_each (&s->keys->roots, link, next)
		feed_root(s, rt_list_entry(link, struct watched_root, link), batch);
}

/* ---- notices ---- */

static struct key_pass pass_of(struct srv *s, struct srv_conn *c, const struct watched_root *root,
	const struct state *view)
{
	const struct keyspace *ks = root->keyspace != 0 ? keyspace_at(view, root->keyspace - 1)
							: NULL;
	int64_t steps = 1 + s->config.key_steps / WATCH_TURNS;
	return (struct key_pass){ .s = s,
		.c = c,
		.view = view,
		.space = &root->space,
		.ks = ks,
		.info = keyspace_info(ks),
		.slice_steps = steps,
		.steps = steps };
}

/* A client resumes its watches after a progress notice's revision, so none may be sent while one has yet to start. */
static bool all_have_started(struct conn_keys *keys, struct key_pass *pass)
{
	if (keys->latest_start - 1 <= pass->info.revision)
		return true;
	keys->latest_start = 0;
	rt_list_each (&keys->watches, link, next) {
		const struct key_watch *w = rt_list_entry(link, struct key_watch, on_conn);
		if (w->start_revision > keys->latest_start)
			keys->latest_start = w->start_revision;
		pass->steps--;
	}
	return keys->latest_start - 1 <= pass->info.revision;
}

/* Gives the first of the connection's watches its turn, and returns the steps that it took. */
static int64_t run_watch(struct srv *s, struct conn_keys *keys, const struct state *view)
{
	struct key_watch *w = rt_list_entry(next_watches(keys)->next, struct key_watch, due);
	struct key_pass pass = pass_of(s, keys->conn, w->root, view);
	rt_list_remove(&w->due);
	enum watch_state state = key_watch_run(w, &pass);
	if (state == WATCH_NEEDS_PAGE && keys->pages[PAGE_OF_WATCH].owner == w)
		rt_list_append(keys->page_watches.next, &w->due); /* first, to take its page */
	else if (state == WATCH_NEEDS_PAGE)
		rt_list_append(&keys->page_watches, &w->due);
	else if (state == WATCH_BEHIND)
		rt_list_append(&keys->due_watches, &w->due);
	else if (state == WATCH_ENDED)
		watch_free(s, w);
	return pass_steps_taken(&pass);
}

/* Sends progress only if all of the connection's watches have caught up in one pass: the revision must be neither below
 * an event that has been sent nor above one that has not. */
static int64_t send_progress(struct srv *s, struct conn_keys *keys, const struct state *view)
{
	struct key_pass pass = pass_of(s, keys->conn, keys->progress_root, view);
	if (all_have_started(keys, &pass))
		key_notice_send(&pass, ALL_WATCHES, KEYS_NOTICE_KIND_PROGRESS);
	root_unref(keys->progress_root);
	keys->progress_root = NULL;
	return pass_steps_taken(&pass);
}

static int64_t run_conn(struct srv *s, struct conn_keys *keys, const struct state *view)
{
	int64_t steps = 1;
	if (!has_room(s, keys->conn))
		return steps;
	if (!rt_list_empty(next_watches(keys)))
		steps += run_watch(s, keys, view);
	if (may_send_progress(keys))
		steps += send_progress(s, keys, view);
	conn_weigh(s, keys->conn);
	return steps;
}

void srv_keys_work(struct srv *s, const struct state *view)
{
	struct rt_list *clients = &s->keys->due_clients;
	int64_t steps = 0;
	while (steps < s->config.key_steps && !rt_list_empty(clients)) {
		struct key_client *client = rt_list_entry(clients->next, struct key_client, due);
		struct conn_keys *keys =
			rt_list_entry(client->due_conns.next, struct conn_keys, due);
		rt_list_remove(&client->due);
		rt_list_remove(&keys->due);
		steps += run_conn(s, keys, view);
		schedule_conn(s, keys);
	}
	s->stats.key_steps += (uint64_t)steps;
	acl_memo_clear(&s->keys->verdicts);
	if (s->keys->events.cap > LIMIT_TURN_REPLY_BYTES)
		rt_buf_done(&s->keys->events);
}
