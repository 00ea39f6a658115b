/* Random reads and watches of a keyspace against a model that keeps every change and scans them all.
 * Meanwhile there are writes, compactions, changes of ACLs and roles, readers that stall, and
 * restarts, with windows and slices of any size. PANDO_SEED and PANDO_RUNS choose the runs.
 *
 * The model learns each write's revision from its reply, so what readers receive is checked
 * whenever no write is in flight. A revision is a zxid here, so both share one time line. */
#include "tests/unit/server/keys_fixture.h"

enum { KEYS = 18, READERS = 4, WATCHES = 400, CHANGES = 4000, QUEUED = 16, ACTIONS = 400 };

/* In order. */
static const char *const keys[KEYS] = { "/a", "/a/", "/a/0", "/a/1", "/a/2", "/a/3/x", "/a0",
	"/b/0", "/b/1", "/b/2", "/b/3", "/b/4", "/c", "/s/0", "/s/1", "/s/2", "x", "y/z" };
enum { FIRST_SECRET = 13, SECRETS = 3 };

struct version {
	int64_t created, modified, version; /* all 0 for a missing key */
	uint32_t value;
};

struct change_model {
	int key;
	int64_t revision;
	struct version before, after;
};

/* A time during which Eve may not read a znode, or with key -1 anything. */
struct closure {
	int key;
	int64_t created; /* tells its znodes apart */
	int64_t from, to;
};

struct watch_model {
	struct keys_span span;
	uint8_t flags;
	int64_t start;
	int next; /* change */
	int64_t position;
	bool is_live, is_cut;
};

struct read_model {
	int compare_count;
	struct keys_compare compare;
	/* Indexed by branch. The second range of each is in a nested transaction. */
	struct keys_range ranges[2][2];
};

struct request {
	int32_t op;
	int64_t sent_zxid, sent_revision;
	int id;
	struct read_model read;
};

struct reader {
	struct keys_client *client;
	bool is_eve;
	struct request queue[QUEUED];
	int first, count;
	struct watch_model watches[WATCHES];
	int watch_count;
};

struct write_model {
	int32_t op;
	bool deletes[KEYS];
	uint32_t values[KEYS]; /* 0: not put */
};

static struct {
	uint64_t seed;
	struct rt_rand rand;
	bool is_small; /* the window */
	struct change_model changes[CHANGES];
	int change_count;
	struct version now[KEYS];
	int64_t revision, compacted, forgotten;
	uint32_t values;
	struct write_model writes[QUEUED];
	int write_count;
	struct closure closures[ACTIONS];
	int closure_count;
	struct reader readers[READERS];
} m;

static struct {
	uint64_t reads, past_reads, compacted_reads, denied_reads;
	uint64_t events, progress, signals, compacted_watches, denied_watches;
} seen;

#define CHECK(condition)                                                                           \
	((condition) ? (void)0                                                                     \
		     : ck_abort_msg("seed %llu: %s", (unsigned long long)m.seed, #condition))

static uint64_t draw(uint64_t n) { return rt_rand_below(&m.rand, n); }

/* ---- the model ---- */

static bool span_has(struct keys_span span, int key)
{
	const char *first = (const char *)span.key.p, *end_key = (const char *)span.end.p;
	if (span.end.len == 0)
		return strcmp(keys[key], first) == 0;
	return strcmp(keys[key], first) >= 0 &&
	       (end_key[0] == '\0' || strcmp(keys[key], end_key) < 0);
}

static struct version version_at(int key, int64_t revision)
{
	struct version v = { 0 };
	for (int i = 0; i < m.change_count && m.changes[i].revision <= revision; i++)
		if (m.changes[i].key == key)
			v = m.changes[i].after;
	return v;
}

/* Some are long enough to fill a connection's output. They are in no particular order. */
static struct rt_slice value_of(uint32_t value)
{
	static uint8_t bytes[40000];
	rt_store32(bytes, value * 2654435761U);
	return rt_slice_of(bytes, value % 23 == 0 ? sizeof bytes : 4);
}

static void put_pair(struct rt_buf *out, int key, struct version v, bool with_value)
{
	MAKE(out, keys_pair,
		{ .key = rt_slice_str(keys[key]),
			.value = with_value ? value_of(v.value) : rt_slice_str(""),
			.create_revision = v.created,
			.mod_revision = v.modified,
			.version = v.version });
}

static void change_key(int key, int64_t revision, uint32_t value)
{
	struct version before = m.now[key], after = { 0 };
	if (value != 0)
		after = (struct version){ before.version > 0 ? before.created : revision, revision,
			before.version + 1, value };
	if (before.version == 0 && value == 0)
		return;
	CHECK(m.change_count < CHANGES);
	m.changes[m.change_count++] = (struct change_model){ key, revision, before, after };
	m.now[key] = after;
	m.revision = revision;
}

/* Whether that znode, or everything, was closed to Eve throughout. */
static bool was_closed(int key, int64_t created, int64_t from, int64_t to)
{
	for (const struct closure *c = m.closures; c < m.closures + m.closure_count; c++)
		if ((c->key < 0 || (c->key == key && c->created == created)) && c->from <= from &&
			c->to > to)
			return true;
	return false;
}

static bool may_deny(const struct reader *r, struct keys_span span, int64_t from, int64_t to)
{
	for (const struct closure *c = m.closures; r->is_eve && c < m.closures + m.closure_count;
		c++)
		if (c->from <= to && (c->key < 0 ? c->to > from : span_has(span, c->key)))
			return true;
	return false;
}

/* ---- reads ---- */

static int64_t number_of(struct version v, uint8_t target)
{
	return target == KEYS_TARGET_VERSION           ? v.version
	       : target == KEYS_TARGET_CREATE_REVISION ? v.created
	       : target == KEYS_TARGET_MOD_REVISION    ? v.modified
						       : (int64_t)(uint32_t)(v.value * 2654435761U);
}

static bool compare_holds(const struct keys_compare *q, int64_t revision)
{
	bool any = false, all = true;
	for (int key = 0; key < KEYS; key++) {
		struct version v = version_at(key, revision);
		if (v.version > 0 && span_has(q->span, key)) {
			any = true;
			all &= number_of(v, q->target) < q->number;
		}
	}
	return any ? all : 0 < q->number;
}

static bool comes_first(const struct keys_range *q, const struct version *at, int a, int b)
{
	int64_t x = q->sort == KEYS_TARGET_KEY ? a : number_of(at[a], q->sort);
	int64_t y = q->sort == KEYS_TARGET_KEY ? b : number_of(at[b], q->sort);
	return x == y ? a < b : (x < y) != ((q->flags & KEYS_RANGE_FLAG_DESCENDING) != 0);
}

struct read_check {
	const struct reader *reader;
	const struct request *request;
	const struct keys_reply *reply;
};

static void put_range(
	struct rt_buf *out, const struct keys_range *q, const struct read_check *check)
{
	int64_t current = check->reply->header.revision;
	struct keys_range_result result = { .revision = current };
	struct version at[KEYS];
	int order[KEYS], count = 0;
	CHECK(q->revision <= current);
	CHECK(q->revision == 0 || q->revision >= check->reply->header.compacted);
	seen.past_reads += q->revision != 0 && q->revision < current;
	for (int key = 0; key < KEYS; key++) {
		at[key] = version_at(key, q->revision > 0 ? q->revision : current);
		if (at[key].version == 0 || !span_has(q->span, key))
			continue;
		CHECK(!check->reader->is_eve ||
			!was_closed(key, at[key].created, check->request->sent_zxid,
				check->reply->zxid));
		result.count++;
		if ((q->flags & KEYS_RANGE_FLAG_COUNT_ONLY) ||
			at[key].modified < q->min_mod_revision)
			continue;
		int place = count++;
		for (; place > 0 && comes_first(q, at, key, order[place - 1]); place--)
			order[place] = order[place - 1];
		order[place] = key;
	}
	result.more = q->limit > 0 && count > q->limit;
	count = result.more ? (int)q->limit : count;
	struct rt_buf pairs = { .max = SIZE_MAX }, body = { .max = SIZE_MAX };
	for (int i = 0; i < count; i++)
		put_pair(&pairs, order[i], at[order[i]], !(q->flags & KEYS_RANGE_FLAG_KEYS_ONLY));
	result.pairs = (struct rt_vec){ pairs.p, (uint32_t)pairs.len, count };
	MAKE(&body, keys_range_result, result);
	MAKE(out, keys_op_result, { KEYS_OP_KIND_RANGE, 0, make_slice(&body) });
	rt_buf_done(&pairs);
	rt_buf_done(&body);
}

static void check_result(const struct read_check *check)
{
	const struct read_model *q = &check->request->read;
	const struct keys_reply *reply = check->reply;
	CHECK(reply->header.revision >= check->request->sent_revision);
	bool holds = q->compare_count == 0 || compare_holds(&q->compare, reply->header.revision);
	struct rt_buf results = { .max = SIZE_MAX }, inner = results, nested = results,
		      all = results;
	put_range(&results, &q->ranges[holds][0], check);
	put_range(&inner, &q->ranges[holds][1], check);
	MAKE(&nested, keys_txn_result, { true, { inner.p, (uint32_t)inner.len, 1 } });
	MAKE(&results, keys_op_result, { KEYS_OP_KIND_TXN, 0, make_slice(&nested) });
	MAKE(&all, keys_txn_result, { holds, { results.p, (uint32_t)results.len, 2 } });
	CHECK(rt_slice_eq(make_slice(&all), reply->body));
	rt_buf_done(&results);
	rt_buf_done(&inner);
	rt_buf_done(&nested);
	rt_buf_done(&all);
	seen.reads++;
}

static void check_read(
	const struct reader *r, const struct request *q, const struct keys_reply *reply)
{
	bool is_denied = q->read.compare_count > 0 &&
			 may_deny(r, q->read.compare.span, q->sent_zxid, reply->zxid);
	bool is_compacted = m.is_small && reply->header.compacted > q->sent_revision;
	for (int i = 0; i < 4; i++) {
		const struct keys_range *one = &q->read.ranges[i / 2][i % 2];
		int64_t from = one->revision > 0 && one->revision < q->sent_zxid ? one->revision
										 : q->sent_zxid;
		is_denied |= may_deny(r, one->span, from, reply->zxid);
		is_compacted |= one->revision > 0 && one->revision < reply->header.compacted;
	}
	if (reply->err != ZK_OK) {
		CHECK(reply->err == ZK_NO_AUTH && is_denied);
		seen.denied_reads++;
	} else if (reply->header.status != KEYS_STATUS_OK) {
		CHECK(reply->header.status == KEYS_STATUS_COMPACTED && is_compacted);
		CHECK(m.is_small || reply->header.compacted <= m.compacted ||
			reply->header.compacted == m.forgotten);
		seen.compacted_reads++;
	} else {
		check_result(&(struct read_check){ r, q, reply });
	}
}

/* ---- watches ---- */

/* NULL if there is none yet. */
static const struct change_model *next_event(struct watch_model *w)
{
	for (; w->next < m.change_count; w->next++) {
		const struct change_model *ch = &m.changes[w->next];
		uint8_t filter = ch->after.version > 0 ? KEYS_WATCH_FLAG_NO_PUTS
						       : KEYS_WATCH_FLAG_NO_DELETES;
		if (ch->revision >= w->start && span_has(w->span, ch->key) && !(w->flags & filter))
			return ch;
	}
	return NULL;
}

static void check_position(struct watch_model *w, int64_t revision)
{
	const struct change_model *next = next_event(w);
	CHECK(revision >= w->position);
	CHECK(next == NULL || next->revision > revision - w->is_cut);
	w->position = revision;
}

static void put_event(struct rt_buf *out, const struct change_model *ch, uint8_t flags)
{
	bool deleted = ch->after.version == 0;
	bool with_previous = ch->before.version > 0 && (flags & KEYS_WATCH_FLAG_PREVIOUS);
	rt_buf_char(out, (char)deleted);
	put_pair(out, ch->key, deleted ? (struct version){ .modified = ch->revision } : ch->after,
		!deleted);
	rt_store32(rt_buf_grow(out, 4), with_previous);
	if (with_previous)
		put_pair(out, ch->key, ch->before, true);
}

static void check_events(
	const struct reader *r, struct watch_model *w, const struct keys_reply *reply)
{
	struct rt_buf expected = { .max = SIZE_MAX };
	CHECK(reply->notice.events.count > 0);
	for (int32_t i = 0; i < reply->notice.events.count; i++, w->next++) {
		const struct change_model *ch = next_event(w);
		CHECK(ch != NULL && ch->revision <= reply->header.revision);
		int64_t created = ch->after.version > 0 ? ch->after.created : ch->before.created;
		CHECK(!r->is_eve || !was_closed(ch->key, created, reply->zxid, reply->zxid));
		put_event(&expected, ch, w->flags);
		seen.events++;
	}
	CHECK(rt_slice_eq(make_slice(&expected),
		rt_slice_of(reply->notice.events.p, reply->notice.events.bytes)));
	rt_buf_done(&expected);
	w->is_cut = reply->notice.more;
	check_position(w, reply->header.revision);
}

static void check_notice(struct reader *r, const struct keys_reply *reply)
{
	const struct keys_notice *notice = &reply->notice;
	if (notice->kind == KEYS_NOTICE_KIND_PROGRESS) {
		for (int id = 0; id < r->watch_count; id++)
			if (r->watches[id].is_live && (notice->id == -1 || notice->id == id))
				check_position(&r->watches[id], reply->header.revision);
		seen.progress++;
		return;
	}
	struct watch_model *w = &r->watches[notice->id];
	CHECK(w->is_live);
	w->is_live = notice->kind == KEYS_NOTICE_KIND_EVENTS &&
		     !(w->flags & KEYS_WATCH_FLAG_SIGNAL);
	if (w->is_live) {
		check_events(r, w, reply);
	} else if (notice->kind == KEYS_NOTICE_KIND_EVENTS) {
		CHECK(next_event(w) != NULL && next_event(w)->revision <= reply->header.revision);
		seen.signals++;
	} else if (notice->kind == KEYS_NOTICE_KIND_DENIED) {
		CHECK(may_deny(r, w->span, w->position < reply->zxid ? w->position : reply->zxid,
			reply->zxid));
		seen.denied_watches++;
	} else {
		CHECK(reply->header.compacted > w->position + 1 - w->is_cut);
		CHECK(m.is_small || reply->header.compacted <= m.compacted ||
			reply->header.compacted == m.forgotten + 1);
		seen.compacted_watches++;
	}
}

static void check_reply(struct reader *r, const struct keys_reply *reply)
{
	CHECK(r->count > 0);
	const struct request *q = &r->queue[r->first];
	struct watch_model *w = &r->watches[q->id];
	r->first = (r->first + 1) % QUEUED;
	r->count--;
	CHECK(reply->op == q->op);
	if (q->op == WIRE_OP_PANDO_KEYS_READ) {
		check_read(r, q, reply);
	} else if (q->op == WIRE_OP_PANDO_KEYS_WATCH && reply->err != ZK_OK) {
		CHECK(reply->err == ZK_NO_AUTH && may_deny(r, w->span, q->sent_zxid, reply->zxid));
	} else if (q->op == WIRE_OP_PANDO_KEYS_WATCH) {
		CHECK(reply->header.status == KEYS_STATUS_OK);
		w->start = w->start > 0 ? w->start : reply->header.revision + 1;
		w->position = w->start - 1;
		w->is_live = true;
	} else if (q->op == WIRE_OP_PANDO_KEYS_UNWATCH) {
		w->is_live = false;
	}
}

/* ---- the run ---- */

static void step(void)
{
	uint64_t who = draw(5);
	if (who < 3)
		inproc_io(p, who % 2);
	else if (who == 3)
		inproc_core(p);
	else
		inproc_sync(p);
}

static void apply_write(const struct write_model *w, const struct keys_reply *reply)
{
	CHECK(reply->err == ZK_OK);
	if (w->op == WIRE_OP_PANDO_KEYS_COMPACT) {
		m.compacted = reply->header.compacted;
		return;
	}
	CHECK(reply->header.status == KEYS_STATUS_OK);
	for (int key = 0; key < KEYS; key++)
		if (w->deletes[key] || w->values[key] != 0)
			change_key(key, reply->header.revision, w->values[key]);
	CHECK(m.revision == reply->header.revision);
}

/* Waits for the writes, and checks what the readers have by then. */
static void catch_up(void)
{
	struct keys_reply reply;
	for (int i = 0; i < m.write_count; i++) {
		while (!keys_next(ann, &reply))
			step();
		apply_write(&m.writes[i], &reply);
	}
	m.write_count = 0;
	for (struct reader *r = m.readers; r < m.readers + READERS; r++) {
		CHECK(r->client->link->conn != NULL);
		while (keys_next(r->client, &reply))
			if (reply.op == 0)
				check_notice(r, &reply);
			else
				check_reply(r, &reply);
	}
}

static struct keys_span draw_span(void)
{
	const char *key = keys[draw(KEYS)];
	switch (draw(5)) {
	case 0:
		return keys_span_of("/", "");
	case 1:
		return keys_span_of(key, keys[draw(KEYS)]);
	case 2:
		return keys_span_of("/b/", "/b0");
	default:
		return keys_span_of(key, NULL);
	}
}

static int64_t draw_revision(void)
{
	int64_t back = (int64_t)draw(draw(3) == 0 ? (uint64_t)m.revision : 8);
	return m.revision > back ? m.revision - back : 1;
}

static void send_write(void)
{
	if (m.write_count == QUEUED)
		catch_up();
	struct write_model *w = &m.writes[m.write_count++];
	*w = (struct write_model){ .op = WIRE_OP_PANDO_KEYS_WRITE };
	if (draw(40) == 0) {
		w->op = WIRE_OP_PANDO_KEYS_COMPACT;
		keys_send_number(ann, w->op, draw_revision());
		return;
	}
	struct make_list ops;
	make_list_init(&ops);
	if (draw(5) == 0) {
		struct keys_span span = draw_span();
		keys_add_delete(&ops, span);
		for (int key = 0; key < KEYS; key++)
			w->deletes[key] = span_has(span, key);
	} else {
		uint64_t stride = draw(4) == 0 ? 3 : KEYS;
		for (uint64_t key = draw(KEYS); key < KEYS; key += stride) {
			w->values[key] = ++m.values;
			keys_add_put(&ops, &(struct keys_put){ .key = rt_slice_str(keys[key]),
						   .value = value_of(m.values) });
		}
	}
	keys_send_ops(ann, w->op, &ops);
}

static struct keys_range draw_range(void)
{
	struct keys_range q = { .span = draw_span() };
	q.revision = draw(3) == 0 ? draw_revision() : 0;
	q.limit = (int64_t)draw(5);
	q.sort = draw(2) == 0 ? KEYS_TARGET_KEY : (uint8_t)draw(5);
	q.flags = (uint8_t)(draw(8) == 0 ? KEYS_RANGE_FLAG_COUNT_ONLY : draw(4));
	q.min_mod_revision = draw(6) == 0 ? draw_revision() : 0;
	return q;
}

static void send_read(struct keys_client *c, struct read_model *q)
{
	struct make_list compares, branches[2], inner;
	make_list_init(&compares);
	q->compare_count = (int)draw(2);
	q->compare = (struct keys_compare){ .span = draw_span(),
		.target = KEYS_TARGET_MOD_REVISION,
		.relation = WIRE_COMPARE_RELATION_LESS };
	q->compare.number = draw_revision();
	if (q->compare_count > 0)
		keys_add_compare(&compares, &q->compare);
	for (int i = 0; i < 2; i++) {
		struct rt_buf nested = { .max = SIZE_MAX };
		make_list_init(&branches[i]);
		make_list_init(&inner);
		q->ranges[i][0] = draw_range();
		q->ranges[i][1] = draw_range();
		keys_add_range(&branches[i], &q->ranges[i][0]);
		keys_add_range(&inner, &q->ranges[i][1]);
		MAKE(&nested, keys_txn, { .success = make_vec(&inner) });
		keys_add_op(
			&branches[i], KEYS_OP_KIND_TXN, (struct rt_vec){ 0 }, make_slice(&nested));
		rt_buf_done(&nested);
		rt_buf_done(&inner.bytes);
	}
	keys_send_txn(c, WIRE_OP_PANDO_KEYS_READ,
		&(struct keys_txn){
			make_vec(&compares), make_vec(&branches[1]), make_vec(&branches[0]) });
	rt_buf_done(&compares.bytes);
	rt_buf_done(&branches[0].bytes);
	rt_buf_done(&branches[1].bytes);
}

static void send_request(struct reader *r)
{
	if (r->count == QUEUED)
		return;
	struct request *q = &r->queue[(r->first + r->count++) % QUEUED];
	*q = (struct request){ .op = WIRE_OP_PANDO_KEYS_READ,
		.sent_zxid = state_zxid(node_state(p->node)),
		.sent_revision = m.revision };
	r->client->space.flags = draw(2) == 0 ? KEYS_SPACE_FLAG_STALE : 0;
	uint64_t what = draw(10);
	if (what < 4) {
		send_read(r->client, &q->read);
	} else if (what < 7 || r->watch_count == 0) {
		struct watch_model *w = &r->watches[r->watch_count];
		q->op = WIRE_OP_PANDO_KEYS_WATCH;
		q->id = r->watch_count++;
		*w = (struct watch_model){ .span = draw_span() };
		w->flags = (uint8_t)draw(draw(3) == 0 ? 16 : 2);
		w->start = draw(3) == 0 ? 0 : draw_revision();
		w->start += draw(8) == 0 ? m.revision / 4 + 1 : 0;
		keys_send_watch(r->client, q->id, w->span, w->start, w->flags);
	} else {
		q->op = what == 7 ? WIRE_OP_PANDO_KEYS_UNWATCH : WIRE_OP_PANDO_KEYS_PROGRESS;
		q->id = (int)draw((uint64_t)r->watch_count);
		keys_send_number(r->client, q->op, what == 9 ? -1 : q->id);
	}
}

/* Unlike as_super_user, it leaves the readers in the middle of things. Returns the zxid. */
static int64_t super_user_writes(int32_t op, struct rt_buf *body)
{
	struct zk_reply reply;
	zk_send(super_user, op, make_slice(body));
	rt_buf_done(body);
	while (!zk_next(super_user, &reply))
		step();
	CHECK(reply.err == ZK_OK);
	return reply.zxid;
}

/* Closes a secret key to Eve, or with key -1 takes her role's rights, or undoes that. */
static void toggle_access(int key)
{
	catch_up();
	int64_t created = key >= 0 ? m.now[key].created : 0;
	if (key >= 0 && created == 0)
		return;
	struct closure *c = m.closures;
	while (c < m.closures + m.closure_count &&
		!(c->key == key && c->created == created && c->to == INT64_MAX))
		c++;
	bool closes = c == m.closures + m.closure_count;
	struct rt_buf body = { .max = SIZE_MAX }, text = body;
	struct make_list acl;
	make_list_init(&acl);
	make_acl(&acl, POLICY_NODE_RIGHTS, rt_slice_str("digest"), rt_slice_str(ANN));
	if (key >= 0) {
		rt_buf_fmt(&text, "/etcd%s=", keys[key]);
		MAKE(&body, wire_set_acl_request,
			{ make_slice(&text), closes ? make_vec(&acl) : make_open_acl(), -1 });
	} else {
		put_policy(&text, closes ? "grant app r /elsewhere\n" : "grant app r /etcd\n");
		MAKE(&body, wire_set_data_request,
			{ rt_slice_str(POLICY_PATH), make_slice(&text), -1 });
	}
	rt_buf_done(&text);
	rt_buf_done(&acl.bytes);
	int64_t zxid = super_user_writes(key >= 0 ? WIRE_OP_SET_ACL : WIRE_OP_SET_DATA, &body);
	if (closes)
		m.closures[m.closure_count++] = (struct closure){ key, created, zxid, INT64_MAX };
	else
		c->to = zxid;
}

static void connect_all(void)
{
	ann = caller("ann", ANN);
	if (super_user != NULL)
		zk_free(super_user);
	super_user = zk_session(p, 0);
	zk_auth(super_user, "digest", "super:x");
	inproc_settle(p);
	(void)zk_told(super_user);
	for (uint32_t i = 0; i < READERS; i++) {
		struct reader *r = &m.readers[i];
		r->is_eve = i >= 2;
		r->count = r->watch_count = 0;
		r->client = keys_client_new(p, i % 2, "reader", r->is_eve ? EVE : ANN);
		callers[caller_count++] = r->client;
	}
}

static void restart(void)
{
	catch_up();
	inproc_restart(p);
	forget_past();
	m.forgotten = m.revision > 1 ? m.revision : 0;
	connect_all();
}

/* Once everybody reads again, nothing may be missing. */
static void drain(void)
{
	for (struct reader *r = m.readers; r < m.readers + READERS; r++)
		r->client->link->reads = true;
	inproc_settle(p);
	catch_up();
	for (struct reader *r = m.readers; r < m.readers + READERS; r++) {
		CHECK(r->count == 0);
		for (struct watch_model *w = r->watches; w < r->watches + r->watch_count; w++)
			CHECK(!w->is_live || next_event(w) == NULL);
	}
}

static void act(void)
{
	struct reader *r = &m.readers[draw(READERS)];
	uint64_t what = draw(200);
	if (what < 80)
		send_write();
	else if (what < 150)
		send_request(r);
	else if (what < 160)
		r->client->link->reads = !r->client->link->reads;
	else if (what < 168)
		toggle_access(FIRST_SECRET + (int)draw(SECRETS));
	else if (what < 170 || (what < 176 && was_closed(-1, 0, INT64_MAX - 1, INT64_MAX - 1)))
		toggle_access(-1);
	else if (what < 196)
		catch_up();
	else if (what < 199)
		drain();
	else
		restart();
	for (uint64_t steps = draw(8); steps > 0; steps--)
		step();
}

static void run(uint64_t seed)
{
	memset(&m, 0, sizeof m);
	m.seed = seed;
	m.revision = 1;
	rt_rand_seed(&m.rand, seed);
	m.is_small = draw(2) == 0;
	struct inproc_config with = { .seed = seed, .shards = 2 };
	with.random = draw(3) == 0;
	with.key_steps = draw(4) == 0 ? 0 : 1 + (uint32_t)draw(12);
	with.key_history_bytes = !m.is_small ? 0 : 1 + draw(draw(2) == 0 ? 3000 : 200000);
	keys_begin_with(with);
	set_policy("grant app r /etcd\n");
	connect_all();
	for (int i = 0; i < ACTIONS; i++)
		act();
	drain();
}

static uint64_t number_from(const char *variable, uint64_t otherwise)
{
	const char *text = getenv(variable);
	return text != NULL ? strtoull(text, NULL, 10) : otherwise;
}

TEST_CASE("all", .setup = keys_begin, .teardown = keys_end);

TEST(test_reads_and_watches_agree_with_the_model)
{
	uint64_t first = number_from("PANDO_SEED", 1), runs = number_from("PANDO_RUNS", 60);
	for (uint64_t seed = first; seed < first + runs; seed++)
		run(seed);
	if (runs < 60)
		return;
	ck_assert(seen.reads > 1000 && seen.past_reads > 300 && seen.events > 10000);
	ck_assert(seen.compacted_reads > 30 && seen.denied_reads > 30 && seen.progress > 300);
	ck_assert(seen.signals > 30 && seen.compacted_watches > 30 && seen.denied_watches > 30);
}
