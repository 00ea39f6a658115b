/* Watches whose client may not read what they are about. Their events are withheld, but a client that waits for one
 * must not wait for ever. So when a change of the roles, of an ACL or of its identities gives the right back, a
 * one-shot watch fires, and a lasting one gets the event of a gap. Nothing is replayed, and those events have no zxid.
 *
 * A change only marks the connections. The review needs the tree, and runs before any read that could show what the
 * events announce. */
#include "daemon/core/server/srv_withheld.h"

static struct rt_slice path_of(const struct watch *w)
{
	return rt_slice_of(w->path->path, w->path->len);
}

static bool is_refused_by_roles(struct srv *s, const struct watch *w)
{
	return conn_access(s, w->conn, WIRE_PERM_READ, path_of(w)).roles == POLICY_REFUSED;
}

static bool reports_refusals(const struct watch *w)
{
	return w->kind >= WATCH_PERSISTENT && !conn_is_plain(w->conn);
}

static void schedule(struct srv *s, struct srv_conn *c)
{
	c->watches.needs_review = s->reviews_watches = true;
}

/* What the client is owed after one more event. A node that came and went unseen leaves nothing. */
static unsigned owed_after(unsigned owed, int32_t type)
{
	if (type == WIRE_EVENT_DELETED)
		return owed == WIRE_EVENT_CREATED ? 0 : WIRE_EVENT_DELETED;
	return owed != 0 ? owed : (unsigned)type;
}

void withheld_note(struct srv *s, struct watch *w, int32_t type, struct rt_slice path)
{
	w->conn->watches.has_withheld = true;
	if (path.len == w->path->len)
		w->withheld = owed_after(w->withheld, type) & 7;
	else if (w->withheld == 0 && is_refused_by_roles(s, w))
		w->withheld = WIRE_EVENT_DATA_CHANGED;
	else
		w->hides_below = true;
	/* A deleted node's ACL cannot be given back, so its parent's decides. */
	if (w->withheld == WIRE_EVENT_DELETED && w->kind < WATCH_PERSISTENT)
		schedule(s, w->conn);
}

/* Following the ACLs below every renewed watch would cost two checks for each watcher and setACL. */
void withheld_renewed(struct srv *s, struct watch *w, bool is_readable)
{
	w->hides_below |= w->kind == WATCH_RECURSIVE && !is_readable;
	if (reports_refusals(w) && is_refused_by_roles(s, w))
		schedule(s, w->conn);
}

void withheld_identity_added(struct srv *s, struct srv_conn *c)
{
	if (c->watches.has_withheld)
		schedule(s, c);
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

static bool is_reader(
	struct srv *s, const struct watch *w, struct rt_slice path, struct rt_blob *readers)
{
	return conn_may(s, w->conn, WIRE_PERM_READ, path, access_readers(rt_blob_slice(readers)));
}

void withheld_acl_changed(struct srv *s, struct watch *w, const struct change_node *node)
{
	bool is_own = node->path.len == w->path->len;
	if (is_own ? w->withheld == 0 && !reports_refusals(w) : !w->hides_below)
		return;
	bool may_read = is_reader(s, w, node->path, node->readers);
	if (may_read == is_reader(s, w, node->path, node->earlier_readers))
		return;
	if (is_own)
		w->has_lost_acl = !may_read && reports_refusals(w);
	else /* `hides_below` stays, since other nodes may be opened later */
		w->has_opened_below |= may_read;
	schedule(s, w->conn);
}

static uint64_t bit_of(uint32_t path_hash) { return UINT64_C(1) << path_hash % 64; }

void withheld_node_changed(struct srv *s, uint32_t path_hash)
{
	if (s->awaited_paths & bit_of(path_hash))
		s->reviews_deletions = s->reviews_watches = true;
}

/* A lock's waiter lists the parent when its predecessor goes, and Curator's waits for ever if that is refused. A parent
 * that has always had its ACL has taken nothing away, and exists would tell anybody that the node is gone. */
static bool awaits_parent(struct srv *s, const struct state *view, const struct watch *w)
{
	const struct znode *parent = state_find(view, path_parent(path_of(w)));
	struct base_stat stat = { 0 };
	if (parent != NULL)
		state_node_stat(view, parent, &stat);
	return stat.aversion != 0 &&
	       !conn_may(s, w->conn, WIRE_PERM_READ, path_of(w), state_acl(view, parent));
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
	w->has_opened_below = false;
	tell(s, w, exists ? WIRE_EVENT_DATA_CHANGED : WIRE_EVENT_DELETED);
	if (exists && w->kind == WATCH_PERSISTENT)
		tell(s, w, WIRE_EVENT_CHILDREN_CHANGED);
}

static void review(struct srv *s, const struct state *view, struct watch *w)
{
	if (w->withheld == 0 && !w->has_opened_below && !reports_refusals(w))
		return;
	bool is_refused = is_refused_by_roles(s, w);
	if (reports_refusals(w) && (is_refused || w->has_lost_acl))
		tell(s, w, WIRE_EVENT_REFUSED);
	w->has_lost_acl = false;
	if ((w->withheld == 0 && !w->has_opened_below) || is_refused)
		return;
	const struct znode *n = read_find(view, path_of(w));
	if (n == NULL && w->kind < WATCH_PERSISTENT && awaits_parent(s, view, w))
		s->awaited_paths |=
			bit_of(w->path->hash) |
			bit_of(srv_path_hash(path_parent(path_of(w)), s->config.hash_seed));
	else if (n == NULL || w->has_opened_below ||
		 conn_may(s, w->conn, WIRE_PERM_READ, path_of(w), state_acl(view, n)))
		release(s, w, n != NULL);
}

void withheld_review(struct srv *s, const struct state *view)
{
	bool reviews_all = s->reviews_deletions;
	if (reviews_all)
		s->awaited_paths = 0;
	s->reviews_watches = s->reviews_deletions = false;
	for (uint32_t i = 0; i < s->conn_cap; i++) {
		struct srv_conn *c = s->conns[i];
		if (c == NULL ||
			!(c->watches.needs_review || (reviews_all && c->watches.has_withheld)))
			continue;
		c->watches.needs_review = false;
		rt_list_each (&c->watches.list, link, next) {
			review(s, view, rt_list_entry(link, struct watch, on_conn));
			if (c->phase == CONN_FINISHED) /* for what it leaves unread */
				break;
		}
	}
}
