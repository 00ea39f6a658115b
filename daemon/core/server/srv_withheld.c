/* Watches whose client may not read what they are about. Their events are withheld, but a client that waits for one
 * must not wait for ever. So when a change of the roles or of an ACL gives the right back, a one-shot watch fires, and a
 * lasting one gets the event of a gap. Nothing is replayed, and those events have no zxid.
 *
 * A change only marks the connections. The review needs the tree, and runs before any read that could show what the
 * events announce. */
#include "daemon/core/server/srv_int.h"

static struct rt_slice path_of(const struct watch *w)
{
	return rt_slice_of(w->path->path, w->path->len);
}

static bool is_refused_by_roles(struct srv *s, const struct watch *w)
{
	return conn_access(s, w->conn, WIRE_PERM_READ, path_of(w)).roles == POLICY_REFUSED;
}

static void schedule(struct srv *s, struct srv_conn *c)
{
	c->watches.needs_review = s->reviews_watches = true;
}

void withheld_note(struct srv *s, struct watch *w, int32_t type, struct rt_slice path)
{
	w->conn->watches.has_withheld = true;
	/* A deleted node's ACL cannot be given back, and exists would tell anybody that it is gone. */
	if (type == WIRE_EVENT_DELETED && w->kind < WATCH_PERSISTENT)
		schedule(s, w->conn);
	if (w->withheld != 0)
		return;
	if (path.len == w->path->len || is_refused_by_roles(s, w))
		w->withheld = (unsigned)type & 7;
	else
		w->hides_below = true;
}

void withheld_roles_changed(struct srv *s)
{
	for (uint32_t i = 0; i < s->conn_cap; i++) {
		struct srv_conn *c = s->conns[i];
		if (c != NULL && c->watches.count > 0 &&
			(c->watches.has_withheld || !conn_is_plain(c)))
			schedule(s, c);
	}
}

void withheld_acl_changed(struct srv *s, struct watch *w, const struct change_node *node)
{
	struct srv_conn *c = w->conn;
	bool is_own = node->path.len == w->path->len;
	bool may_lose = is_own && w->kind >= WATCH_PERSISTENT && !conn_is_plain(c);
	if (!may_lose && !w->hides_below && !(is_own && w->withheld != 0))
		return;
	bool may_read = conn_may(
		s, c, WIRE_PERM_READ, node->path, access_readers(rt_blob_slice(node->readers)));
	/* The mark stays, since other nodes may still be hidden, and be opened later. */
	if (may_read && w->hides_below)
		w->withheld = WIRE_EVENT_DATA_CHANGED;
	w->has_lost_acl = !may_read && may_lose;
	if (may_read ? w->withheld != 0 : may_lose)
		schedule(s, c);
}

static void tell(struct srv *s, const struct watch *w, int32_t type)
{
	reply_event(s, w->conn, &(struct event){ .type = type, .zxid = -1, .path = path_of(w) });
}

static void release(struct srv *s, struct watch *w, bool exists)
{
	if (w->kind < WATCH_PERSISTENT) {
		tell(s, w, w->withheld);
		watch_remove(s, w);
		return;
	}
	w->withheld = 0;
	tell(s, w, exists ? WIRE_EVENT_DATA_CHANGED : WIRE_EVENT_DELETED);
	if (exists && w->kind == WATCH_PERSISTENT)
		tell(s, w, WIRE_EVENT_CHILDREN_CHANGED);
}

/* An ACL that has always refused the watched node is no loss: the nodes below it may be open. */
static void review(struct srv *s, const struct state *view, struct watch *w)
{
	bool reports = w->kind >= WATCH_PERSISTENT && !conn_is_plain(w->conn);
	if (w->withheld == 0 && !reports)
		return;
	bool is_refused = is_refused_by_roles(s, w);
	if (reports && (is_refused || w->has_lost_acl))
		tell(s, w, WIRE_EVENT_REFUSED);
	w->has_lost_acl = false;
	if (w->withheld == 0 || is_refused)
		return;
	const struct znode *n = read_find(view, path_of(w));
	if (n == NULL || conn_may(s, w->conn, WIRE_PERM_READ, path_of(w), state_acl(view, n)))
		release(s, w, n != NULL);
}

void withheld_review(struct srv *s, const struct state *view)
{
	s->reviews_watches = false;
	for (uint32_t i = 0; i < s->conn_cap; i++) {
		struct srv_conn *c = s->conns[i];
		if (c == NULL || !c->watches.needs_review)
			continue;
		c->watches.needs_review = false;
		rt_list_each (&c->watches.list, link, next) {
			review(s, view, rt_list_entry(link, struct watch, on_conn));
			if (c->phase == CONN_FINISHED) /* for what it leaves unread */
				break;
		}
	}
}
