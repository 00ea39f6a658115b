/* Who must be told what, against a model. Clients behave as ZooKeeper's libraries do: they leave watches of every kind,
 * lose their connections at any moment, come back with what they believe to be watched and the zxid of their last
 * reply, in one packet or several. Meanwhile somebody creates, sets and deletes, alone and in multis, nodes that not
 * everybody may read.
 *
 * The model knows nothing of rings and replays. It has the history of all changes, and for each connection which
 * watches there were, as of which zxid; from that it says which events are owed. Then, for every connection:
 *
 *   - what came is a beginning of what was owed, in its order, and at the very end all of it
 *   - a reply with zxid z came behind everything owed up to z
 *
 * With several packets there is no order between them, but the events are the same ones, each once. */
#include "tests/unit/unit.h"

#include <stdio.h>

#include "schema/runtime/rt_mem.h"
#include "tests/lib/c/zk_client.h"

#define WATCHERS 5
#define ROUNDS 400
#define PATHS 9
#define LOG 30000
#define EVENTS 60000

enum kind { DATA, EXIST, CHILD, PERSISTENT, RECURSIVE, KINDS };

static const char *const paths[PATHS] = { "/", "/a", "/b", "/a/x", "/a/y", "/b/x", "/a/x/1",
	"/a/x/2", "/ab" };

static int parent_of(int path)
{
	static const int parents[PATHS] = { -1, 0, 0, 1, 1, 2, 3, 3, 0 };
	return parents[path];
}

static bool covers(int above, int path)
{
	while (path >= 0 && path != above)
		path = parent_of(path);
	return path >= 0;
}

struct happened {
	int64_t zxid;
	int32_t type;
	int path;
	bool secret; /* only for who has proved to be al */
};

static struct happened history[EVENTS];
static size_t history_count;

/* What a connection saw and did, in order. */
struct entry {
	enum { SAW_EVENT, SAW_REPLY, WATCHES } what;
	int32_t type; /* of the event */
	enum kind kind;
	int path;
	int64_t zxid; /* of the reply; as of which it watches */
};

struct connection {
	struct entry log[LOG];
	size_t count;
	bool several; /* packets */
	bool al;
	struct connection *next;
};

enum doing { READ, CREATE, SET, DELETE, MULTI, RENEW };

struct pending {
	enum doing doing;
	enum kind kind;
	int path;
	bool secret;
	int parts[2]; /* a multi's paths: created and deleted */
};

struct one {
	struct zk_client *c;
	bool al;
	bool watching[KINDS][PATHS]; /* as its library believes */
	int64_t zxid;                /* of its last reply */
	struct pending queue[4096];
	size_t first, last;
	struct connection *now;
};

static struct inproc *p;
static struct rt_rand rnd;
static struct one ones[WATCHERS + 1]; /* the last one writes */
#define WRITER (&ones[WATCHERS])
static struct connection *connections;
static bool secret_nodes[PATHS]; /* as the writer's replies left them */
static int
	secret_top; /* of a subtree that is always secret, so that the past has the same readers as the present */
static uint64_t owed_events;

static uint32_t below(uint32_t n) { return (uint32_t)rt_rand_below(&rnd, n); }

static void note(struct one *o, struct entry e)
{
	ck_assert_uint_lt(o->now->count, LOG);
	o->now->log[o->now->count++] = e;
}

static struct pending *pend(struct one *o, enum doing doing)
{
	ck_assert_uint_lt(o->last - o->first, 4096);
	struct pending *q = &o->queue[o->last++ % 4096];
	*q = (struct pending){ .doing = doing, .path = (int)below(PATHS) };
	return q;
}

/* --- the writer */

static void put_create(struct rt_buf *b, int path, bool secret)
{
	struct make_list acl;
	make_list_init(&acl);
	make_acl(&acl, secret ? 30 : 31, rt_slice_str("world"), rt_slice_str("anyone"));
	make_acl(&acl, 1, rt_slice_str("digest"), rt_slice_str("al:x"));
	MAKE(b, wire_create_request,
		{ .path = rt_slice_str(paths[path]),
			.data = rt_slice_str(""),
			.acl = make_vec(&acl) });
	rt_buf_done(&acl.bytes);
}

static void put_header(struct rt_buf *b, int32_t op, bool done)
{
	MAKE(b, wire_multi_header, { .type = op, .done = done, .err = -1 });
}

static void write_something(void)
{
	struct rt_buf b;
	rt_buf_init(&b, 4096);
	struct pending *q = pend(WRITER, CREATE);
	q->secret = covers(secret_top, q->path) || q->path == PATHS - 1;
	switch (below(6)) {
	case 0:
	case 1:
		put_create(&b, q->path, q->secret);
		zk_send(WRITER->c, WIRE_OP_CREATE, make_slice(&b));
		break;
	case 2:
	case 3:
		q->doing = SET;
		zk_set(WRITER->c, paths[q->path], "x");
		break;
	case 4:
		q->doing = DELETE;
		zk_delete(WRITER->c, paths[q->path]);
		break;
	default:
		/* a node that comes and goes at one zxid, and another that is set */
		q->doing = MULTI;
		put_header(&b, WIRE_OP_CREATE, false);
		put_create(&b, q->path, q->secret);
		put_header(&b, WIRE_OP_SET_DATA, false);
		MAKE(&b, wire_set_data_request, { rt_slice_str("/"), rt_slice_str("y"), -1 });
		put_header(&b, WIRE_OP_DELETE, false);
		MAKE(&b, wire_delete_request, { rt_slice_str(paths[q->path]), -1 });
		put_header(&b, -1, true);
		zk_send(WRITER->c, WIRE_OP_MULTI, make_slice(&b));
		break;
	}
	rt_buf_done(&b);
}

static void happen(int64_t zxid, int32_t type, int path)
{
	ck_assert_uint_lt(history_count, EVENTS);
	history[history_count++] = (struct happened){ zxid, type, path, secret_nodes[path] };
}

static void came(int64_t zxid, const struct pending *q)
{
	secret_nodes[q->path] = q->secret;
	happen(zxid, WIRE_EVENT_CREATED, q->path);
	happen(zxid, WIRE_EVENT_CHILDREN_CHANGED, parent_of(q->path));
}

static void went(int64_t zxid, const struct pending *q)
{
	happen(zxid, WIRE_EVENT_DELETED, q->path);
	happen(zxid, WIRE_EVENT_CHILDREN_CHANGED, parent_of(q->path));
}

static bool multi_failed(const struct zk_reply *m)
{
	struct rt_reader r = rt_reader_of(m->body.p, m->body.len);
	struct wire_multi_header h;
	return wire_multi_header_decode(&r, &h) != 0 || h.type == WIRE_OP_ERROR;
}

static void written(const struct pending *q, const struct zk_reply *m)
{
	if (m->err != 0 || (q->doing == MULTI && multi_failed(m)))
		return;
	if (q->doing == CREATE || q->doing == MULTI)
		came(m->zxid, q);
	if (q->doing == SET)
		happen(m->zxid, WIRE_EVENT_DATA_CHANGED, q->path);
	if (q->doing == MULTI)
		happen(m->zxid, WIRE_EVENT_DATA_CHANGED, 0);
	if (q->doing == DELETE || q->doing == MULTI)
		went(m->zxid, q);
}

/* --- those who watch */

static void read_something(struct one *o)
{
	struct pending *q = pend(o, READ);
	q->kind = (enum kind)below(KINDS + 1);
	struct rt_buf b;
	rt_buf_init(&b, 100);
	switch (q->kind) {
	case DATA:
		zk_get(o->c, paths[q->path], true);
		break;
	case EXIST:
		zk_exists(o->c, paths[q->path], true);
		break;
	case CHILD:
		zk_children(o->c, paths[q->path], true);
		break;
	case PERSISTENT:
	case RECURSIVE:
		MAKE(&b, wire_add_watch_request,
			{ rt_slice_str(paths[q->path]), q->kind == RECURSIVE ? 1 : 0 });
		zk_send(o->c, WIRE_OP_ADD_WATCH, make_slice(&b));
		break;
	case KINDS:
		zk_sync(o->c, "/");
		break;
	}
	rt_buf_done(&b);
}

static void replied(struct one *o, const struct pending *q, const struct zk_reply *m)
{
	if (q->doing == RENEW) {
		ck_assert_int_eq(m->err, 0);
		ck_assert_int_eq(m->zxid, o->zxid); /* so that another break costs nothing */
		return;
	}
	o->zxid = m->zxid;
	note(o, (struct entry){ .what = SAW_REPLY, .zxid = m->zxid });
	enum kind kind = q->kind;
	if (kind == KINDS || (m->err != 0 && kind != EXIST))
		return;
	/* a library keeps the watch of an exists by what the answer was */
	if (kind == EXIST && m->err == 0)
		kind = DATA;
	o->watching[kind][q->path] = true;
	note(o, (struct entry){ .what = WATCHES, .kind = kind, .path = q->path, .zxid = m->zxid });
}

static void told(struct one *o, const struct wire_watcher_event *e)
{
	int path = 0;
	while (!rt_slice_is(e->path, paths[path]))
		ck_assert_int_lt(++path, PATHS);
	note(o, (struct entry){ .what = SAW_EVENT, .type = e->type, .path = path });
	if (e->type != WIRE_EVENT_CHILDREN_CHANGED)
		o->watching[DATA][path] = o->watching[EXIST][path] = false;
	if (e->type == WIRE_EVENT_CHILDREN_CHANGED || e->type == WIRE_EVENT_DELETED)
		o->watching[CHILD][path] = false;
}

static void listen(struct one *o)
{
	struct zk_reply m;
	while (zk_next(o->c, &m)) {
		if (m.event) {
			told(o, &m.watch);
			continue;
		}
		if (m.xid == WIRE_XID_AUTH)
			continue;
		ck_assert_uint_lt(o->first, o->last);
		const struct pending *q = &o->queue[o->first++ % 4096];
		if (o == WRITER)
			written(q, &m);
		else
			replied(o, q, &m);
	}
}

static void connection_new(struct one *o)
{
	struct connection *n = rt_calloc(1, sizeof *n);
	n->al = o->al;
	n->next = connections;
	connections = o->now = n;
}

/* One packet with what `part` of `parts` has of the watches. */
static void renew(struct one *o, uint32_t part, uint32_t parts)
{
	struct rt_buf b;
	rt_buf_init(&b, 4096);
	uint8_t *zxid = rt_buf_grow(&b, 8);
	rt_store64(zxid, (uint64_t)o->zxid);
	for (int kind = 0; kind < KINDS; kind++) {
		size_t at = b.len;
		uint32_t count = 0;
		rt_buf_grow(&b, 4);
		for (int path = 0; path < PATHS; path++) {
			if (!o->watching[kind][path] || (uint32_t)(kind * 7 + path) % parts != part)
				continue;
			struct rt_slice text = rt_slice_str(paths[path]);
			rt_store32(rt_buf_grow(&b, 4), text.len);
			rt_buf_slice(&b, text);
			count++;
			note(o, (struct entry){ .what = WATCHES,
					.kind = (enum kind)kind,
					.path = path,
					.zxid = o->zxid });
		}
		rt_store32(b.p + at, count);
	}
	pend(o, RENEW);
	zk_send(o->c, WIRE_OP_SET_WATCHES2, make_slice(&b));
	rt_buf_done(&b);
}

/* Cuts the connection, with whatever was on its way, and comes back. */
static void come_back(struct one *o)
{
	inproc_hang_up(o->c->link);
	o->first = o->last;
	zk_reconnect(o->c, p, below(2));
	zk_attach(o->c, o->c);
	connection_new(o);
	if (o->al)
		zk_auth(o->c, "digest", "al:x");
	uint32_t parts = below(2) == 0 ? 1 : 1 + below(4);
	o->now->several = parts > 1;
	for (uint32_t i = 0; i < parts; i++)
		renew(o, i, parts);
}

/* --- what is owed */

struct owed {
	int64_t zxid;
	int32_t type;
	int path;
	bool is_optional; /* the deletion of a node that came back: a replay for a lasting watch leaves it out */
};

static bool comes_back(size_t deletion)
{
	for (size_t i = deletion + 1; i < history_count; i++)
		if (history[i].type == WIRE_EVENT_CREATED && history[i].path == history[deletion].path)
			return true;
	return false;
}

static size_t work_out(const struct connection *n, struct owed *ret)
{
	bool on[KINDS][PATHS] = { 0 };
	size_t count = 0, at = 0;
	for (size_t i = 0; i < history_count; i++) {
		const struct happened *h = &history[i];
		for (; at < n->count && (n->log[at].what != WATCHES || n->log[at].zxid < h->zxid);
			at++)
			if (n->log[at].what == WATCHES)
				on[n->log[at].kind][n->log[at].path] = true;
		bool children = h->type == WIRE_EVENT_CHILDREN_CHANGED, is = false;
		bool *one_shot[3] = { children ? NULL : &on[DATA][h->path],
			children ? NULL : &on[EXIST][h->path],
			children || h->type == WIRE_EVENT_DELETED ? &on[CHILD][h->path] : NULL };
		for (int k = 0; k < 3; k++) {
			if (one_shot[k] == NULL)
				continue;
			is |= *one_shot[k];
			*one_shot[k] = false;
		}
		bool is_optional = !is && h->type == WIRE_EVENT_DELETED && comes_back(i);
		bool may = !h->secret || n->al;
		is |= may && on[PERSISTENT][h->path];
		for (int above = 0; above < PATHS; above++)
			is |= may && !children && on[RECURSIVE][above] && covers(above, h->path);
		if (is)
			ret[count++] = (struct owed){ h->zxid, h->type, h->path, is_optional };
	}
	return count;
}

static bool is_event(const struct owed *o, const struct entry *e)
{
	return o->type == e->type && o->path == e->path;
}

/* With several packets, events may come in any order. */
static size_t find_unordered(const struct owed *owed, const bool *had, size_t count, const struct entry *e)
{
	for (int optional = 0; optional < 2; optional++)
		for (size_t at = 0; at < count; at++)
			if (!had[at] && owed[at].is_optional == optional && is_event(&owed[at], e))
				return at;
	return count;
}

static void judge(const struct connection *n, bool to_the_end)
{
	static struct owed owed[EVENTS];
	static bool had[EVENTS];
	size_t count = work_out(n, owed), events = 0, next = 0, up_to = 0, due = 0;
	memset(had, 0, sizeof had);
	for (size_t i = 0; i < n->count; i++) {
		const struct entry *e = &n->log[i];
		if (e->what == SAW_EVENT) {
			while (next < count && owed[next].is_optional && !is_event(&owed[next], e))
				next++;
			size_t at = n->several ? find_unordered(owed, had, count, e) : next++;
			ck_assert_uint_lt(at, count);
			ck_assert(is_event(&owed[at], e));
			had[at] = true;
			events += !owed[at].is_optional;
		} else if (e->what == SAW_REPLY) {
			for (; up_to < count && owed[up_to].zxid <= e->zxid; up_to++)
				due += !owed[up_to].is_optional;
			ck_assert_uint_ge(events, due);
		}
	}
	for (size_t at = 0; to_the_end && at < count; at++)
		ck_assert(had[at] || owed[at].is_optional);
	owed_events += events;
}

/* --- */

static void begin(uint64_t seed)
{
	history_count = 0;
	owed_events = 0;
	secret_top = 2 + (int)(seed % 5);
	memset(secret_nodes, 0, sizeof secret_nodes);
	rt_rand_seed(&rnd, seed + 1);
	/* a slice of three steps: nearly every return takes several turns, in which more happens; and short
	 * replies: what is told of a change has to be sent in the middle of it */
	p = inproc_new(&(struct inproc_config){ .shards = 2,
		.seed = seed,
		.random = true,
		.reply_bytes = seed % 2 == 0 ? 0 : 150,
		.renew_steps = seed % 3 == 0 ? 0 : 3 });
	for (int i = 0; i <= WATCHERS; i++) {
		ones[i] = (struct one){ .c = zk_session(p, (uint32_t)i % 2), .al = i % 2 == 0 };
		ones[i].zxid = state_zxid(node_state(p->node));
		connection_new(&ones[i]);
		if (ones[i].al)
			zk_auth(ones[i].c, "digest", "al:x");
	}
}

TEST(test_everybody_is_told_what_is_owed_over_any_number_of_reconnects, .to = 12)
{
	begin((uint64_t)_i);
	for (int round = 0; round < ROUNDS; round++) {
		for (uint32_t n = below(8); n > 0; n--)
			write_something();
		for (int i = 0; i < WATCHERS; i++) {
			for (uint32_t n = below(10) < 2 ? below(5) : 0; n > 0; n--)
				read_something(&ones[i]);
			if (below(12) == 0 && ones[i].c->answered)
				come_back(&ones[i]);
		}
		for (uint32_t n = below(12); n > 0; n--) {
			uint32_t what = below(4);
			if (what < 2)
				inproc_io(p, what);
			else if (what == 2)
				inproc_core(p);
			else
				inproc_sync(p);
		}
		for (int i = 0; i <= WATCHERS; i++)
			listen(&ones[i]);
	}
	inproc_settle(p);
	for (int i = 0; i <= WATCHERS; i++) {
		listen(&ones[i]);
		ck_assert_uint_eq(ones[i].first, ones[i].last);
	}
	while (connections != NULL) {
		struct connection *n = connections;
		bool last = false;
		for (int i = 0; i < WATCHERS; i++)
			last |= ones[i].now == n;
		if (n != WRITER->now)
			judge(n, last);
		connections = n->next;
		rt_free(n);
	}
	ck_assert_uint_gt(owed_events, 300);
	ck_assert(p->config.reply_bytes == 0 || p->feed_parts > 50);
	for (int i = 0; i <= WATCHERS; i++)
		zk_free(ones[i].c);
	inproc_free(p);
}
