#include "daemon/core/server/srv_watchers.h"

#include "common/text/key_path.h"
#include "daemon/core/server/keys/srv_keys_watch.h"
#include "daemon/core/state/keys/keyspace.h"

struct search {
	struct rt_slice path;
	srv_watcher_fn *visit;
	void *arg;
	struct rt_buf room;
};

static void visit_nodes(struct search *q, const struct srv_conn *c, struct srv_watcher w)
{
	static const char *const kinds[WATCH_KINDS] = { "data", "children", "persistent",
		"recursive" };
	rt_list_each (&c->watches.list, link, next) {
		const struct watch *watch = rt_list_entry(link, struct watch, on_conn);
		w.path = rt_slice_of(watch->path->path, watch->path->len);
		w.kind = kinds[watch->kind];
		if (path_is_within(w.path, q->path) ||
			(watch->kind == WATCH_RECURSIVE && path_is_within(q->path, w.path)))
			q->visit(q->arg, &w);
	}
}

static bool span_reaches(struct search *q, struct key_root root, struct keys_span span)
{
	if (path_is_within(root.path, q->path))
		return true;
	rt_buf_clear(&q->room);
	enum key_path_kind kind = key_of_path(root, q->path, &q->room);
	struct rt_slice key = rt_buf_view(&q->room);
	if (kind == KEY_PATH_INVALID)
		return false;
	/* A span meets the keys with a prefix if it holds the prefix itself, or begins among them. */
	return keyspace_span_has(span, key) ||
	       (kind == KEY_PATH_DIRECTORY && span.key.len >= key.len &&
		       memcmp(span.key.p, key.p, key.len) == 0);
}

static void visit_keys(struct search *q, const struct srv_conn *c, struct srv_watcher w)
{
	rt_list_each (&c->keys->watches, link, next) {
		const struct key_watch *watch = rt_list_entry(link, struct key_watch, on_conn);
		const struct keys_span span = watch->node.span;
		const struct key_root root = { watch->root->space.root,
			watch->root->space.dialect == KEYS_DIALECT_ETCD };
		if (!span_reaches(q, root, span))
			continue;
		bool is_single = span.end.len == 0 && span.key.len > 0;
		rt_buf_clear(&q->room);
		if (is_single)
			key_path(root, span.key, &q->room);
		w.port = root.is_slashed ? "etcd" : "consul";
		w.kind = is_single ? "key" : "range";
		w.path = is_single ? rt_buf_view(&q->room) : root.path;
		w.from = is_single ? (struct rt_slice){ 0 } : span.key;
		w.to = span.end;
		q->visit(q->arg, &w);
	}
}

void srv_each_watcher(const struct srv *s, struct rt_slice path, srv_watcher_fn *visit, void *arg)
{
	struct search q = { path, visit, arg, { .max = SIZE_MAX } };
	for (uint32_t i = 0; i < s->conn_cap; i++) {
		const struct srv_conn *c = s->conns[i];
		if (c == NULL)
			continue;
		const struct srv_watcher w = { .session_id = c->session_id,
			.client = c->peer.name,
			.port = c->for_caller ? c->caller.keys_api ?: "http" : "zookeeper",
			.identities = conn_identities(c) };
		visit_nodes(&q, c, w);
		if (c->keys != NULL)
			visit_keys(&q, c, w);
	}
	rt_buf_done(&q.room);
}
