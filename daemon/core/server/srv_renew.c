/* Watches that a client registers again after a reconnect (setWatches, setWatches2), with the zxid of the last
 * reply that it has. They are armed as of that zxid: first they wait, and what the ring has of the time since runs
 * through the same matcher as what happens now, in order; with the newest change they are live. So nothing is
 * missed, and a node that came and went meanwhile is told too.
 *
 * Clients split large sets into several packets, which name the same zxid; what one of them has told is not told
 * again for the next. The answer to a packet carries that zxid as well: a client takes it for what it has seen, and
 * if its connection broke between two packets, it would otherwise never ask for what the second one is owed.
 *
 * A packet is worked off in slices, while its frame waits in the connection's input:
 *
 *      ARM ─▶ RUN ─▶ done       ARM    a watch for each path; its node's Stat decides whether the past matters
 *             │  ▲              RUN    the ring's changes, except those that its index rules out
 *             ▼  │              CHECK  Stats again, for watches that still wait: when the ring has lost what they
 *            CHECK                     are owed, or when a node that the client believes in never was there */
#include "daemon/core/server/srv_visibility.h"
#include "daemon/core/server/srv_int.h"
#include "daemon/core/server/srv_withheld.h"

#include "schema/runtime/rt_mem.h"

#define STEPS_A_READ 4u   /* of a slice count as much as a read */
#define BYTES_A_STEP 256u /* of paths and ACLs count as a further step */
#define ENTRY_BYTES 64u   /* what reading an entry of the ring's index counts as */

enum step { ARM, RUN, CHECK };
enum list { LIST_DATA, LIST_EXIST, LIST_CHILD, LIST_PERSISTENT, LIST_RECURSIVE, LISTS };

static const enum watch_kind kinds[LISTS] = { WATCH_DATA, WATCH_DATA, WATCH_CHILD, WATCH_PERSISTENT,
	WATCH_RECURSIVE };

static const unsigned scopes[WATCH_KINDS] = {
	[WATCH_DATA] = SRV_RING_NODE,
	[WATCH_CHILD] = SRV_RING_NODE | SRV_RING_CHILDREN,
	[WATCH_PERSISTENT] = SRV_RING_NODE | SRV_RING_CHILDREN,
	[WATCH_RECURSIVE] = SRV_RING_NODE | SRV_RING_DESCENDANTS,
};

/* A vector's strings in the packet, which may move between two slices. */
struct span {
	size_t begin;
	size_t end;
};

/* The judgement of the event that is being replayed, for all its watches. */
struct replay_access {
	uint64_t event_number;
	struct visibility judged;
};

struct renewal {
	/* the client's return */
	int64_t since;      /* that its packets name */
	uint32_t first;     /* the packets from this number on do, with the identities of now */
	uint64_t *told;     /* a set of keys, see told_key; 0 is none */
	uint32_t told_size; /* a power of two, or 0 */
	uint32_t told_count;
	/* the packet that is worked on */
	bool busy;
	enum step step;
	struct span lists[LISTS];
	enum list list; /* where ARM and CHECK are */
	size_t place;   /* the next path there; 0 for the first */
	int64_t from;   /* Stats are compared with it */
	int64_t begun;  /* what the shard had been fed when that began */
	int64_t upto;   /* of the last change that was run */
	bool exact;     /* the ring has everything above `from` */
	bool missed;    /* something may have happened since */
	bool doubtful;  /* a watched node is not there, and may never have been */
	bool refused;   /* a watch of libpando or an HTTP caller, for a limit */
	struct srv_ring_cursor at;
	struct srv_ring_filter *filter; /* NULL if the ring did not reach back far enough */
	const struct state *view; /* while a change is being replayed */
	struct replay_access access;
	uint32_t
		owed; /* watches that may have missed something up to `begun`, and have not fired since */
};

/* One slice of it. */
struct slice {
	struct srv *s;
	struct srv_conn *c;
	struct renewal *r;
	const struct state *view;
	const uint8_t *body;
	uint32_t steps; /* left */
};

bool renew_waits(const struct watch *w)
{
	const struct renewal *r = w->conn->renew.renewal;
	return r != NULL && r->busy && w->packet == w->conn->renew.packets;
}

size_t renew_bytes(const struct srv_conn *c)
{
	return c->renew.renewal != NULL ? c->renew.renewal->told_size * sizeof *c->renew.renewal->told : 0;
}

void renew_identified(struct srv_conn *c)
{
	if (c->renew.renewal != NULL)
		c->renew.renewal->first = c->renew.packets + 1; /* their lasting watches vouch for nothing */
}

void renew_done(struct srv_conn *c)
{
	if (c->renew.renewal == NULL)
		return;
	rt_free(c->renew.renewal->told);
	rt_free(c->renew.renewal->filter);
	rt_free(c->renew.renewal);
	c->renew.renewal = NULL;
}

/* --- what was told */

/* Stands for an event: a change, and which of its two. 64 keyed bits: nobody can make two that are the same. */
static uint64_t told_key(const struct srv *s, const struct event *e)
{
	uint64_t which = (uint64_t)e->number * 8 + (uint64_t)e->type;
	return rt_hash_u64((uint64_t)e->zxid, rt_hash_u64(which, s->config.hash_seed)) | 1;
}

/* Where the key is, or belongs. */
static uint64_t *told_slot(const struct renewal *r, uint64_t key)
{
	uint32_t i = (uint32_t)(key >> 32) & (r->told_size - 1);
	while (r->told[i] != 0 && r->told[i] != key)
		i = (i + 1) & (r->told_size - 1);
	return &r->told[i];
}

static void told_grow(struct renewal *r)
{
	uint64_t *old = r->told;
	uint32_t n = r->told_size;
	r->told_size = n ? n * 2 : 64;
	r->told = rt_calloc(r->told_size, sizeof *r->told);
	for (uint32_t i = 0; i < n; i++)
		if (old[i] != 0)
			*told_slot(r, old[i]) = old[i];
	rt_free(old);
}

void renew_note(struct srv *s, struct srv_conn *c, const struct event *e, bool past)
{
	struct renewal *r = c->renew.renewal;
	if (r == NULL)
		return;
	r->owed -= past && e->zxid <= r->begun && r->owed > 0;
	if (r->told_count * 2 >= r->told_size)
		told_grow(r);
	uint64_t key = told_key(s, e), *slot = told_slot(r, key);
	r->told_count += *slot == 0;
	*slot = key;
}

bool renew_told(struct srv *s, struct srv_conn *c, const struct event *e)
{
	const struct renewal *r = c->renew.renewal;
	if (r->told_count > 0 && *told_slot(r, told_key(s, e)) != 0)
		return true;
	return r->first < c->renew.packets && watch_covers(s, c, e, r->first, c->renew.packets);
}

/* --- who may be told of the past: srv_visibility.h. The event itself has its node's ACL of that time. */

static void see_ended_acl(void *arg, struct visibility *k, struct srv_way level, const struct base_stat *live)
{
	const struct event *e = arg;
	bool is_known = live->czxid <= e->zxid && (live->aversion == 0 || level.len == e->path.len);
	struct rt_slice ended = srv_ring_ended_acl(k->s->config.ring, level.hash, e->zxid);
	if (!is_known && ended.p != NULL)
		visibility_add_acl(k, level.len, ended);
}

static struct visibility judge_replay(struct srv *s, struct srv_conn *c, struct event e)
{
	struct visibility k = visibility_begin(s, c, c->renew.renewal->view, e.path);
	visibility_add_tree(&k, see_ended_acl, &e);
	if (srv_ring_roles_zxid(s->config.ring) > e.zxid)
		visibility_add_unknown_roles(&k);
	s->turn_bytes += k.work_bytes;
	return k;
}

/* ZooKeeper replays nothing, so its clients take a deletion to mean that the node is missing now, and some act on that
 * without reading it. They still hear of the creation that followed. */
static bool is_outdated_deletion(struct srv *s, struct srv_conn *c, const struct event *e)
{
	const struct state *view = c->renew.renewal->view;
	const struct znode *n = e->type == WIRE_EVENT_DELETED && conn_is_plain(c)
					? read_find(view, e->path)
					: NULL;
	return n != NULL && conn_may(s, c, WIRE_PERM_READ, e->path, state_acl(view, n));
}

bool renew_may_replay(struct srv *s, const struct watch *w, const struct event *e, bool reports)
{
	struct srv_conn *c = w->conn;
	struct renewal *r = c->renew.renewal;
	if (r->access.event_number != s->event_number) {
		r->access = (struct replay_access){ .event_number = s->event_number };
		if (!conn_caller(s, c)->is_super)
			r->access.judged = judge_replay(s, c, *e);
	}
	if (visibility_verdict(&r->access.judged, w->path->len) == VISIBILITY_SHOWN)
		return !is_outdated_deletion(s, c, e);
	struct rt_slice watched = rt_slice_of(w->path->path, w->path->len);
	const struct znode *top = read_find(r->view, watched);
	if (top != NULL && !conn_may(s, c, WIRE_PERM_READ, watched, state_acl(r->view, top)))
		return false;
	struct event reset = { .type = WIRE_EVENT_DATA_CHANGED,
		.zxid = -1 - (int64_t)c->renew.packets,
		.number = w->path->hash,
		.path = rt_slice_of(w->path->path, w->path->len) };
	if (reports && (r->told_count == 0 || *told_slot(r, told_key(s, &reset)) == 0)) {
		renew_note(s, c, &reset, false);
		reset.zxid = -1;
		reply_event(s, c, &reset);
	}
	return false;
}

/* --- what a node's Stat shows of the time since */

struct shown {
	const struct znode *node;
	int32_t event;  /* the one that stands for what happened, or NONE */
	int32_t event2; /* of a persistent watch's node: its children changed too */
	bool never; /* what the client believes was not so at that zxid either: no change will tell it */
	bool missed; /* something may have happened */
};

/* Whether a node that is not there was not there at that zxid either, nor between: the nearest node above it has had
 * no child come or go. */
static bool never_there(const struct state *view, struct rt_slice path, int64_t since)
{
	const struct znode *n = state_find_nearest(view, path);
	if (n == NULL)
		return true;
	struct base_stat st;
	state_node_stat(view, n, &st);
	return st.pzxid <= since;
}

static struct shown look(const struct slice *q, enum list list, struct rt_slice path)
{
	const int64_t since = q->r->from;
	struct shown w = { .node = read_find(q->view, path) };
	struct base_stat st;
	if (w.node == NULL) {
		bool believed = list == LIST_DATA || list == LIST_CHILD;
		bool never = never_there(q->view, path, since);
		w.never = never && believed;
		w.missed = !never;
		if (believed || (!never && list != LIST_EXIST))
			w.event = WIRE_EVENT_DELETED;
		return w;
	}
	state_node_stat(q->view, w.node, &st);
	bool came = st.czxid > since, set = st.mzxid > since, children = st.pzxid > since;
	switch (list) {
	case LIST_DATA:
		w.event = set ? WIRE_EVENT_DATA_CHANGED : 0;
		break;
	case LIST_EXIST:
		w.event = WIRE_EVENT_CREATED;
		w.never = !came;
		break;
	case LIST_CHILD:
		w.event = children ? WIRE_EVENT_CHILDREN_CHANGED : 0;
		break;
	case LIST_PERSISTENT:
		w.event = came ? WIRE_EVENT_CREATED : set ? WIRE_EVENT_DATA_CHANGED : 0;
		w.event2 = children && !(came && st.children == 0) ? WIRE_EVENT_CHILDREN_CHANGED
								   : 0;
		break;
	case LIST_RECURSIVE:
		/* nobody knows what happened further down; without a child, nothing did */
		w.event = set || children || st.children > 0 ? WIRE_EVENT_DATA_CHANGED : 0;
		break;
	case LISTS:
		UNREACHABLE("not a list");
	}
	w.missed = w.event != 0 || w.event2 != 0;
	return w;
}

static void tell(const struct slice *q, int32_t type, struct rt_slice path)
{
	if (type != 0)
		reply_event(q->s, q->c, &(struct event){ .type = type, .zxid = -1, .path = path });
}

static void take_step(struct slice *q, size_t bytes)
{
	size_t steps = 1 + bytes / BYTES_A_STEP;
	q->steps -= steps < q->steps ? (uint32_t)steps : q->steps;
}

/* Has RUN visit the changes that the watch can be for. False if the ring has none. */
static bool select_changes(const struct slice *q, enum watch_kind kind, struct rt_slice path)
{
	if (q->r->step != ARM || q->r->filter == NULL)
		return true;
	size_t entries = 0;
	bool found = srv_ring_select(q->s->config.ring, q->r->filter, path, scopes[kind], &entries);
	q->s->turn_bytes += entries * ENTRY_BYTES;
	return found;
}

/* The last connection may have been owed an event from before the client's zxid. */
static void note_unseen(const struct slice *q, enum list list, struct rt_slice path, struct shown now)
{
	int32_t usual = list == LIST_EXIST   ? 0
			: list == LIST_CHILD ? WIRE_EVENT_CHILDREN_CHANGED
					     : WIRE_EVENT_DATA_CHANGED;
	if (now.event != 0 || usual != 0)
		withheld_note(q->s, watch_find(q->s, q->c, kinds[list], path), now.event ?: usual, path);
}

/* ARM and CHECK, of one path. */
static void judge(const struct slice *q, enum list list, struct rt_slice path)
{
	struct renewal *r = q->r;
	enum watch_kind kind = kinds[list];
	bool one_shot = kind < WATCH_PERSISTENT;
	struct watch *w = NULL;
	if (r->step == CHECK) {
		w = watch_find(q->s, q->c, kind, path);
		if (w == NULL || !renew_waits(w) || (r->exact && !one_shot))
			return;
	}
	struct shown now = look(q, list, path);
	r->missed |= now.missed;
	bool shown = now.node == NULL || (one_shot && !q->s->config.exists_needs_read) ||
		     conn_may(q->s, q->c, WIRE_PERM_READ, path, state_acl(q->view, now.node));
	/* Without a role the watch is armed and silent, whether its node exists or not. */
	shown = access_allows(q->s, q->c, WIRE_PERM_READ, path) && shown;
	if (one_shot && shown && now.event != 0 && (now.never || !r->exact)) {
		tell(q, now.event, path);
		if (w != NULL)
			watch_remove(q->s, w);
		return;
	}
	r->doubtful |= r->step == ARM && one_shot && now.event == WIRE_EVENT_DELETED;
	if (!one_shot && shown && !r->exact) {
		tell(q, now.event, path);
		tell(q, now.event2, path);
	}
	r->owed += now.missed && select_changes(q, kind, path);
	if (w != NULL || watch_add(q->s, q->c, kind, path, q->c->renew.packets)) {
		if (!shown)
			note_unseen(q, list, path, now);
		if (kind >= WATCH_PERSISTENT)
			withheld_renewed(q->s, w ?: watch_find(q->s, q->c, kind, path), shown);
		return;
	}
	if (!conn_is_plain(q->c))
		r->refused = true;
	else if (q->c->watches.too_large)
		conn_end_for_watches(q->s, q->c);
	else /* by a role's limit, which spares the watches that the session brings next time */
		conn_cut(q->s, q->c);
}

/* --- the steps */

/* Begins to go through the packet's paths. */
static void judge_all(struct slice *q, enum step step, int64_t from, bool exact)
{
	struct renewal *r = q->r;
	r->step = step;
	r->list = LIST_DATA;
	r->place = 0;
	r->from = from;
	r->exact = exact;
	r->begun = q->s->zxid;
	r->missed = false;
}

static void run_from(struct slice *q, int64_t zxid)
{
	struct renewal *r = q->r;
	r->upto = zxid;
	if (zxid < srv_ring_floor(q->s->config.ring)) {
		judge_all(q, CHECK, zxid, false);
		return;
	}
	r->step = RUN;
	r->at = srv_ring_after(q->s->config.ring, zxid);
}

/* As many of the packet's paths as the slice has steps for; the next step when that was all. */
static void judge_some(struct slice *q)
{
	struct renewal *r = q->r;
	for (; r->list < LISTS; r->list++) {
		const struct span *l = &r->lists[r->list];
		size_t at = r->place != 0 ? r->place : l->begin;
		struct rt_reader in = rt_reader_of(q->body + at, l->end - at);
		while (rt_left(&in) > 0 && q->steps > 0 && q->c->phase == CONN_OPEN) {
			struct rt_slice path = rt_get_slice(&in);
			size_t turn_bytes = q->s->turn_bytes;
			if (path.p != NULL)
				judge(q, r->list, path);
			take_step(q, path.len + q->s->turn_bytes - turn_bytes);
		}
		if (rt_left(&in) > 0) {
			r->place = (size_t)(in.p - q->body);
			return;
		}
		r->place = 0;
	}
	bool past = r->step == ARM && r->exact && r->missed;
	q->s->stats.renewals_past += past;
	q->s->stats.renewals_short += !r->exact && r->missed;
	run_from(q, past ? r->from : r->begun);
}

/* The ring's changes, one by one. True when there is no more: the watches are live. */
static bool run_some(struct slice *q)
{
	struct renewal *r = q->r;
	struct srv_happened h;
	struct srv_ring_room room;
	while (q->steps > 0) {
		if (q->c->phase != CONN_OPEN || conn_output_bytes(q->c) > q->s->config.unread_bytes)
			return false; /* who does not read is told more when it does */
		if (r->owed == 0 && r->upto < r->begun) {
			run_from(q, r->begun); /* the rest of the past concerns none of them */
			return false;
		}
		if (r->filter != NULL)
			srv_ring_skip(q->s->config.ring, r->filter, &r->at);
		if (r->at.zxid > r->upto)
			r->upto = r->at.zxid;
		size_t turn_bytes = q->s->turn_bytes;
		switch (srv_ring_next(q->s->config.ring, &r->at, &room, &h)) {
		case SRV_RING_CHANGE:
			r->view = q->view;
			watch_change(q->s, &h, q->c, false);
			r->view = NULL;
			r->upto = h.zxid;
			take_step(q, (size_t)h.path.len + h.readers.len + h.parent_readers.len +
					     q->s->turn_bytes - turn_bytes);
			break;
		case SRV_RING_LOST:
			/* of the last zxid not everything may have been run */
			judge_all(q, CHECK, r->upto - 1, false);
			return false;
		case SRV_RING_END:
			if (!r->doubtful)
				return true;
			r->doubtful = false;
			judge_all(q, CHECK, q->s->zxid, true);
			return false;
		}
	}
	return false;
}

static struct span span_of(const uint8_t *body, struct rt_vec v)
{
	size_t at = v.count > 0 ? (size_t)(v.p - body) : 0;
	return (struct span){ at, v.count > 0 ? at + v.bytes : 0 };
}

/* A new packet; false when it cannot be decoded. */
static bool begin(struct slice *q, int32_t op, struct rt_reader *body)
{
	struct wire_set_watches2 m = { 0 };
	struct wire_set_watches old;
	if (op == WIRE_OP_SET_WATCHES2) {
		if (wire_set_watches2_decode(body, &m) != 0)
			return false;
	} else {
		if (wire_set_watches_decode(body, &old) != 0)
			return false;
		m.relative_zxid = old.relative_zxid;
		m.data_watches = old.data_watches;
		m.exist_watches = old.exist_watches;
		m.child_watches = old.child_watches;
	}
	struct srv_conn *c = q->c;
	struct renewal *r = c->renew.renewal;
	c->renew.packets = c->renew.packets % WATCH_PACKETS + 1;
	if (r == NULL) {
		r = c->renew.renewal = rt_calloc(1, sizeof *r);
		r->since = INT64_MAX;
	}
	if (m.relative_zxid < r->since || c->renew.packets < r->first) {
		/* what the earlier ones have told does not reach back so far */
		r->since = m.relative_zxid;
		r->first = c->renew.packets;
	}
	r->busy = true;
	r->owed = 0;
	r->doubtful = r->refused = false;
	r->lists[LIST_DATA] = span_of(q->body, m.data_watches);
	r->lists[LIST_EXIST] = span_of(q->body, m.exist_watches);
	r->lists[LIST_CHILD] = span_of(q->body, m.child_watches);
	r->lists[LIST_PERSISTENT] = span_of(q->body, m.persistent_watches);
	r->lists[LIST_RECURSIVE] = span_of(q->body, m.persistent_recursive_watches);
	int64_t from = m.relative_zxid < q->s->zxid ? m.relative_zxid : q->s->zxid;
	q->r = r;
	bool may_replay = from == q->s->zxid || srv_ring_replays(q->s->config.ring);
	judge_all(q, ARM, from, may_replay && from >= srv_ring_floor(q->s->config.ring));
	r->filter = r->exact ? srv_ring_filter_new(q->s->config.ring, from) : NULL;
	return true;
}

/* What the client may take for seen: see the head of this file. */
static int64_t answer_zxid(const struct srv *s, const struct srv_conn *c)
{
	return c->renew.asked || c->renew.renewal->since > s->zxid ? s->zxid : c->renew.renewal->since;
}

enum served renew_serve(struct srv *s, struct srv_conn *c, const struct wire_request_header *h,
	struct rt_reader *body, const struct state *view)
{
	if (view == NULL)
		return WAIT_VIEW;
	struct slice q = { .s = s,
		.c = c,
		.r = c->renew.renewal,
		.view = view,
		.body = body->p,
		.steps = s->config.renew_steps };
	if ((q.r == NULL || !q.r->busy) && !begin(&q, h->op, body)) {
		s->stats.undecodable++;
		reply_error(s, c, h->xid, h->op, ZK_MARSHALLING_ERROR);
		return SERVED;
	}
	bool done = false;
	while (!done && q.steps > 0 && c->phase == CONN_OPEN &&
		conn_output_bytes(c) <= s->config.unread_bytes) {
		if (q.r->step == RUN)
			done = run_some(&q);
		else
			judge_some(&q);
	}
	s->turn_reads += 1 + (s->config.renew_steps - q.steps) / STEPS_A_READ;
	if (!done && c->phase == CONN_OPEN)
		return WAIT_VIEW;
	q.r->busy = false;
	rt_free(q.r->filter);
	q.r->filter = NULL;
	if (done)
		reply_begin(s, c, h->xid, answer_zxid(s, c), q.r->refused ? ZK_SYSTEM_ERROR : ZK_OK,
			0);
	conn_note_latency(s, c, s->now_ms);
	return SERVED;
}
