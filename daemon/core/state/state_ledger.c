/* Ledgers: what became of a session's numbered writes, remembered until its client has the answers, so that a write
 * that is sent again is answered again and not done again. When the session ends, its ledger stays for another timeout
 * of it, for the client to ask.
 *
 * Results stand encoded in rows, as the state file has them, and a row is forgotten as a whole: a write costs the
 * copying of its answer, and no memory of its own.
 *
 * An idempotency key is kept in the same way: as the password of an ended session that never was, whose one result is
 * the write's. Keys have a queue and bounds of their own (state_idempotency.c), so neither kind can push the other out.
 *
 * L1  numbers are consecutive, from the first result of the first row to the last one of the last, which is `last`
 * L2  a ledger has a row at any time; it is empty while no numbered write was applied, and only then
 * L3  bytes is the sum of what its rows use */
#include "daemon/core/state/state_int.h"
#include "schema/runtime/rt_buf.h"
#include "schema/runtime/rt_hash.h"
#include "schema/runtime/rt_mem.h"

/* Apply must do the same on every server: another number would need a new level. */
#define FORGET_PER_ENTRY 16

struct results_row {
	struct rt_list link;    /* in ledger.rows */
	struct rt_list touched; /* in state.touched_rows, when a batch must tell of it */
	const struct ledger *ledger;
	int64_t id;
	int64_t first;         /* number of its first result */
	struct rt_blob *bytes; /* with room for more; NULL while empty */
	uint32_t used;
	bool told; /* the feed has told of it */
	uint64_t hash;
};

static struct results_row *row_of(struct rt_list *link)
{
	return rt_list_entry(link, struct results_row, link);
}

static struct results_row *last_row(const struct ledger *l) { return row_of(l->rows.prev); }

/* Number of a row's last result. */
static int64_t row_last(const struct ledger *l, const struct results_row *row)
{
	return row->link.next == &l->rows ? l->last : row_of(row->link.next)->first - 1;
}

static void row_touch(struct state *s, struct results_row *row)
{
	if (rt_list_empty(&row->touched))
		rt_list_append(&s->touched_rows, &row->touched);
}

static struct results_row *row_add(struct ledger *l, int64_t id)
{
	struct results_row *row = rt_alloc(sizeof *row);
	*row = (struct results_row){ .ledger = l, .id = id, .first = l->last + 1 };
	rt_list_init(&row->touched);
	rt_list_append(&l->rows, &row->link);
	return row;
}

static uint64_t row_digest(const struct results_row *row)
{
	return digest_of_results(row->id, row->ledger->session_id, row->hash);
}

static bool is_keyed(const struct ledger *l)
{
	return (uint64_t)l->session_id == DISK_KEYED_SESSION + (uint64_t)l->ended_zxid;
}

/* Room for n more bytes of one result. A key never gets a second. */
static uint8_t *row_grow(struct results_row *row, uint32_t n)
{
	if (row->bytes == NULL)
		row->bytes = rt_blob_room(n > DISK_RESULTS_ROW_BYTES || is_keyed(row->ledger)
						  ? n
						  : DISK_RESULTS_ROW_BYTES);
	ASSERT(n <= row->bytes->len - row->used);
	uint8_t *p = row->bytes->bytes + row->used;
	row->used += n;
	return p;
}

static void row_free(struct results_row *row)
{
	rt_list_remove(&row->link);
	rt_list_remove(&row->touched);
	rt_blob_unref(row->bytes);
	rt_free(row);
}

static void row_drop(const struct op_context *c, struct ledger *l, struct results_row *row)
{
	c->s->digest -= row_digest(row);
	c->s->counts.result_bytes -= row->used;
	l->bytes -= row->used;
	if (row->told) {
		struct change *ch = feed_change(c->fb);
		ch->kind = CHANGE_RESULTS_DROPPED;
		ch->zxid = c->zxid;
		ch->results = (struct change_results){ .id = row->id, .session_id = l->session_id };
	}
	row_free(row);
}

static struct ledger *ledger_empty(int64_t session_id)
{
	struct ledger *l = rt_alloc(sizeof *l);
	*l = (struct ledger){ .session_id = session_id };
	rt_list_init(&l->rows);
	rt_list_init(&l->ended);
	return l;
}

static struct ledger *ledger_started(const struct op_context *c, int64_t session_id)
{
	struct ledger *l = ledger_empty(session_id);
	struct results_row *row = row_add(l, c->zxid); /* L2 */
	c->s->digest += row_digest(row);
	row_touch(c->s, row);
	return l;
}

void ledger_begin(const struct op_context *c, struct session *x)
{
	if (x->ledger == NULL)
		x->ledger = ledger_started(c, x->id);
}

void ledger_free(struct ledger *l)
{
	if (l == NULL)
		return;
	rt_list_each (&l->rows, link, next)
		row_free(row_of(link));
	rt_free(l);
}

static void ledger_drop(const struct op_context *c, struct ledger *l)
{
	rt_list_each (&l->rows, link, next)
		row_drop(c, l, row_of(link));
	rt_free(l);
}

void ledger_answered(const struct op_context *c, struct ledger *l, int64_t answered)
{
	/* the last row stays: it says which number was the last */
	for (struct results_row *row = row_of(l->rows.next);
		row != last_row(l) && row_last(l, row) < answered; row = row_of(l->rows.next))
		row_drop(c, l, row);
}

void ledger_add(const struct op_context *c, struct ledger *l, const struct wire_write_result *v)
{
	ASSERT(v->number == l->last + 1); /* L1 */
	uint32_t n = (uint32_t)wire_write_result_size(v);
	struct results_row *row = last_row(l);
	if (row->used > 0 && row->used + n > DISK_RESULTS_ROW_BYTES)
		row = row_add(l, c->zxid);
	else
		c->s->digest -= row_digest(row);
	uint8_t *p = row_grow(row, n);
	struct rt_writer w = rt_writer_of(p, n);
	wire_write_result_encode(&w, v);
	ASSERT(!w.full);
	row->hash = rt_hash(p, n, row->hash);
	c->s->digest += row_digest(row);
	c->s->counts.result_bytes += n;
	l->bytes += n;
	l->last = v->number;
	row_touch(c->s, row);
}

/* Walks results from a number on. */
struct walk {
	const struct ledger *l;
	const struct results_row *row; /* NULL at the end */
	struct rt_reader r;
};

/* The next one; false at the end. Its encoding is what lies between the reader's places. */
static bool walk_next(struct walk *w, struct wire_write_result *ret)
{
	while (w->row != NULL && rt_left(&w->r) == 0) {
		const struct rt_list *next = w->row->link.next;
		w->row = next == &w->l->rows ? NULL : row_of((struct rt_list *)(uintptr_t)next);
		if (w->row != NULL && w->row->bytes != NULL)
			w->r = rt_reader_of(w->row->bytes->bytes, w->row->used);
	}
	if (w->row == NULL)
		return false;
	int rc = wire_write_result_decode(&w->r, ret);
	ASSERT(rc == 0); /* encoded here, or looked at when it was loaded */
	return true;
}

static struct walk walk_from(const struct ledger *l, int64_t from)
{
	struct walk w = { .l = l, .row = row_of(l->rows.next) };
	while (w.row != last_row(l) && row_last(l, w.row) < from)
		w.row = row_of(w.row->link.next);
	if (w.row->bytes != NULL)
		w.r = rt_reader_of(w.row->bytes->bytes, w.row->used);
	struct walk before = w;
	struct wire_write_result v;
	while (walk_next(&w, &v) && v.number < from)
		before = w;
	return before;
}

bool ledger_find(const struct op_context *c, const struct ledger *l, int64_t number,
	struct wire_write_result *ret)
{
	struct walk w = walk_from(l, number);
	if (!walk_next(&w, ret) || ret->number != number)
		return false;
	feed_hold(c->fb, w.row->bytes);
	return true;
}

static uint32_t session_hash(const struct state *s, int64_t id)
{
	return (uint32_t)rt_hash_u64((uint64_t)id, s->hash_seed);
}

static struct ledger *ended_find(const struct state *s, int64_t session_id)
{
	uint32_t hash = session_hash(s, session_id), at;
	struct ledger *l = rt_set_first(&s->ended, hash, &at);
	while (l != NULL && l->session_id != session_id)
		l = rt_set_next(&s->ended, hash, &at);
	return l;
}

/* What it counts for in the bound of all ended ones: its overhead too. */
static uint64_t ended_cost(const struct ledger *l) { return l->bytes + DISK_RESULTS_ROW_BYTES; }

static struct ended_queue *queue_of(struct state *s, const struct ledger *l)
{
	return &s->ended_queues[is_keyed(l) ? ENDED_KEYS : ENDED_SESSIONS];
}

static uint64_t *count_of(struct state *s, const struct ledger *l)
{
	return is_keyed(l) ? &s->counts.keys : &s->counts.ended;
}

static struct ledger *oldest_of(const struct ended_queue *q)
{
	return rt_list_empty(&q->order) ? NULL : rt_list_entry(q->order.next, struct ledger, ended);
}

static uint32_t key_hash(const struct state *s, const uint8_t *key)
{
	return (uint32_t)rt_hash(key, PASSWD_BYTES, s->hash_seed);
}

static void ended_add(struct state *s, struct ledger *l)
{
	if (is_keyed(l))
		rt_set_add(&s->keyed, key_hash(s, l->passwd), l);
	rt_set_add(&s->ended, session_hash(s, l->session_id), l);
	rt_list_append(&queue_of(s, l)->order, &l->ended);
	queue_of(s, l)->cost += ended_cost(l);
	++*count_of(s, l);
	s->digest += digest_of_ended(l);
}

static void ended_remove(struct state *s, struct ledger *l)
{
	rt_set_remove(&s->ended, session_hash(s, l->session_id), l);
	if (is_keyed(l))
		rt_set_remove(&s->keyed, key_hash(s, l->passwd), l);
	rt_list_remove(&l->ended);
	queue_of(s, l)->cost -= ended_cost(l);
	--*count_of(s, l);
	s->digest -= digest_of_ended(l);
}

static struct change *tell_ended(
	const struct op_context *c, enum change_kind kind, const struct ledger *l)
{
	struct change *ch = feed_change(c->fb);
	ch->kind = kind;
	ch->zxid = c->zxid;
	ch->ended = (struct change_ended){
		.id = l->ended_zxid, .session_id = l->session_id, .keep_until_ms = l->keep_until_ms
	};
	memcpy(ch->ended.passwd, l->passwd, PASSWD_BYTES);
	return ch;
}

void ended_forget(const struct op_context *c, struct ledger *l)
{
	if (is_keyed(l))
		keys_leave(c->s, l);
	ended_remove(c->s, l);
	tell_ended(c, CHANGE_ENDED_DROPPED, l);
	ledger_drop(c, l);
}

static void keep_ended(const struct op_context *c, struct ledger *l, const uint8_t *passwd,
	int64_t keep_ms, uint64_t most_cost)
{
	l->ended_zxid = c->zxid;
	l->keep_until_ms = c->elapsed_ms + keep_ms;
	memcpy(l->passwd, passwd, PASSWD_BYTES);
	ended_add(c->s, l);
	tell_ended(c, CHANGE_ENDED, l);
	for (struct ended_queue *q = queue_of(c->s, l); q->cost > most_cost;)
		ended_forget(c, oldest_of(q));
}

void ledger_end(const struct op_context *c, struct session *x, int64_t answered)
{
	struct ledger *l = x->ledger;
	x->ledger = NULL;
	if (l == NULL)
		return;
	if (answered > l->last) {
		ledger_drop(c, l);
		return;
	}
	keep_ended(c, l, x->passwd, x->timeout_ms, DISK_ENDED_RESULTS_BYTES);
}

bool keyed_find(const struct op_context *c, const uint8_t *key, struct wire_write_result *ret)
{
	uint32_t hash = key_hash(c->s, key), at;
	const struct ledger *l = rt_set_first(&c->s->keyed, hash, &at);
	while (l != NULL && memcmp(l->passwd, key, PASSWD_BYTES) != 0)
		l = rt_set_next(&c->s->keyed, hash, &at);
	return l != NULL && ledger_find(c, l, 1, ret);
}

void keyed_add(const struct op_context *c, const uint8_t *key, struct rt_slice answer)
{
	struct ledger *l = ledger_started(c, (int64_t)(DISK_KEYED_SESSION + (uint64_t)c->zxid));
	l->ended_zxid = c->zxid;
	ledger_add(c, l,
		&(struct wire_write_result){ .number = 1, .zxid = c->zxid, .answer = answer });
	bool entered = keys_enter(c->s, l, answer);
	ASSERT(entered);
	keep_ended(c, l, key, DISK_KEYED_RESULTS_MS,
		c->level < DISK_KEY_SHARES_LEVEL ? DISK_KEYED_RESULTS_BYTES : UINT64_MAX);
}

/* In the order of their ends, and a few with each entry, so that none is long: what stays for longer than it was
 * promised to does no harm. */
void ledgers_expire(const struct op_context *c)
{
	for (int i = 0; i < ENDED_QUEUES; i++) {
		for (int n = 0; n < FORGET_PER_ENTRY; n++) {
			struct ledger *l = oldest_of(&c->s->ended_queues[i]);
			if (l == NULL || elapsed_deadline(c->s, l->ended_zxid, l->keep_until_ms) >=
						 c->elapsed_ms)
				break;
			ended_forget(c, l);
		}
	}
}

void ledgers_init(struct state *s)
{
	rt_set_init(&s->ended);
	rt_set_init(&s->keyed);
	for (int i = 0; i < ENDED_QUEUES; i++)
		rt_list_init(&s->ended_queues[i].order);
	for (size_t i = 0; i < DISK_KEYED_SHARES; i++)
		rt_list_init(&s->key_shares[i].keys);
	rt_list_init(&s->touched_rows);
}

void ledgers_done(struct state *s)
{
	for (int i = 0; i < ENDED_QUEUES; i++)
		rt_list_each (&s->ended_queues[i].order, link, next)
			ledger_free(rt_list_entry(link, struct ledger, ended));
	rt_set_done(&s->ended);
	rt_set_done(&s->keyed);
}

void ledgers_seal(struct state *s, struct feed_batch *fb)
{
	rt_list_each (&s->touched_rows, link, next) {
		struct results_row *row = rt_list_entry(link, struct results_row, touched);
		rt_list_remove(link);
		struct change *ch = feed_change(fb);
		ch->kind = CHANGE_RESULTS;
		ch->zxid = s->zxid;
		ch->results = (struct change_results){ .id = row->id,
			.session_id = row->ledger->session_id,
			.bytes = rt_blob_ref(row->bytes),
			.used = row->used,
			.fresh = !row->told };
		row->told = true;
	}
}

bool state_load_ended(struct state *s, const struct disk_ended *row)
{
	if (row->session_id == 0 || session_find(s, row->session_id) != NULL ||
		ended_find(s, row->session_id) != NULL)
		return false;
	struct ledger *l = ledger_empty(row->session_id);
	l->ended_zxid = row->id;
	l->keep_until_ms = row->keep_until_ms;
	memcpy(l->passwd, row->passwd, PASSWD_BYTES);
	ended_add(s, l);
	return true;
}

bool state_load_results(struct state *s, const struct disk_results *row)
{
	struct session *x = session_find(s, row->session_id);
	struct ledger *l = x != NULL ? x->ledger : ended_find(s, row->session_id);
	if (l == NULL && x != NULL)
		l = x->ledger = ledger_empty(x->id);
	bool first = l != NULL && rt_list_empty(&l->rows);
	if (l == NULL || row->results.p == NULL ||
		(!first && (row->results.len == 0 || l->last == 0)))
		return false;
	struct results_row *new = row_add(l, row->id);
	new->told = true;
	struct rt_reader r = rt_reader_of(row->results.p, row->results.len);
	struct wire_write_result v = { 0 };
	while (rt_left(&r) > 0) {
		const uint8_t *from = r.p;
		if (wire_write_result_decode(&r, &v) != 0 || v.number == INT64_MAX)
			return false;
		if (first && from == row->results.p && v.number > 0)
			new->first = v.number;
		else if (v.number != l->last + 1)
			return false;
		l->last = v.number;
		new->hash = rt_hash(from, (size_t)(r.p - from), new->hash);
	}
	if (row->results.len > 0)
		memcpy(row_grow(new, row->results.len), row->results.p, row->results.len);
	l->bytes += new->used;
	if (x == NULL)
		queue_of(s, l)->cost += new->used;
	s->counts.result_bytes += new->used;
	s->digest += row_digest(new);
	return x != NULL || !is_keyed(l) || (first && keys_enter(s, l, v.answer));
}

bool ledgers_loaded(const struct state *s)
{
	for (int i = 0; i < ENDED_QUEUES; i++)
		rt_list_each (&s->ended_queues[i].order, link, next)
			if (rt_list_empty(&rt_list_entry(link, struct ledger, ended)->rows))
				return false;
	return true;
}

bool state_results(const struct state *s, const struct wire_results_request *q, size_t max_bytes,
	struct state_results *ret)
{
	const struct session *x = session_find(s, q->session_id);
	const struct ledger *l = x != NULL ? x->ledger : ended_find(s, q->session_id);
	const uint8_t *passwd = x != NULL ? x->passwd : l != NULL ? l->passwd : NULL;
	if (l == NULL || (x == NULL && is_keyed(l)) ||
		!rt_slice_eq(q->passwd, (struct rt_slice){ passwd, PASSWD_BYTES }))
		return false;
	*ret = (struct state_results){ .ended = x == NULL || session_is_terminated(x),
		.last_number = l->last,
		.from = q->from,
		.ledger = l };
	struct walk w = walk_from(l, q->from);
	struct wire_write_result v;
	while (walk_next(&w, &v)) {
		size_t n = wire_write_result_size(&v);
		if (ret->count > 0 && ret->bytes + n > max_bytes)
			break;
		ret->count++;
		ret->bytes += n;
	}
	return true;
}

void state_results_encode(struct rt_writer *out, const struct state_results *r)
{
	struct walk w = walk_from(r->ledger, r->from);
	struct wire_write_result v;
	for (int32_t i = 0; i < r->count && walk_next(&w, &v); i++)
		wire_write_result_encode(out, &v);
}

static uint64_t ledger_check(const struct ledger *l)
{
	uint64_t bytes = 0;
	int64_t number = 0;
	struct wire_write_result v;
	ASSERT(!rt_list_empty(&l->rows)); /* L2 */
	rt_list_each (&l->rows, link, next) {
		ASSERT(row_of(link)->ledger == l);
		ASSERT(row_of(link)->used > 0 || l->last == 0);
		bytes += row_of(link)->used;
	}
	for (struct walk w = walk_from(l, 0); walk_next(&w, &v); number = v.number)
		ASSERT(number == 0 || v.number == number + 1); /* L1 */
	ASSERT(number == l->last);
	ASSERT(bytes == l->bytes); /* L3 */
	return bytes;
}

void ledgers_check(const struct state *s)
{
	uint64_t bytes = 0, ended = 0;
	uint32_t at = 0;
	for (const struct session *x = rt_set_each(&s->sessions, &at); x != NULL;
		x = rt_set_each(&s->sessions, &at))
		bytes += x->ledger != NULL ? ledger_check(x->ledger) : 0;
	for (int i = 0; i < ENDED_QUEUES; i++) {
		uint64_t cost = 0;
		rt_list_each (&s->ended_queues[i].order, link, next) {
			const struct ledger *l = rt_list_entry(link, struct ledger, ended);
			ASSERT(ended_find(s, l->session_id) == l);
			bytes += ledger_check(l);
			cost += ended_cost(l);
			ended++;
		}
		ASSERT(cost == s->ended_queues[i].cost);
	}
	ASSERT(bytes == s->counts.result_bytes);
	ASSERT(ended == s->counts.ended + s->counts.keys);
	keys_check(s);
}

void ledger_dump(const struct ledger *l, struct rt_buf *out)
{
	rt_buf_fmt(out, "  last=%lld rows", (long long)l->last);
	rt_list_each (&l->rows, link, next)
		rt_buf_fmt(out, " %lld:%u", (long long)row_of(link)->id, row_of(link)->used);
	rt_buf_char(out, '\n');
	struct wire_write_result v;
	for (struct walk w = walk_from(l, 0); walk_next(&w, &v);) {
		rt_buf_str(out, "  ");
		wire_write_result_dump(out, &v);
		rt_buf_char(out, '\n');
	}
}

void ledgers_dump_ended(const struct state *s, struct rt_buf *out)
{
	for (int i = 0; i < ENDED_QUEUES; i++) {
		rt_list_each (&s->ended_queues[i].order, link, next) {
			const struct ledger *l = rt_list_entry(link, struct ledger, ended);
			rt_buf_fmt(out, "ended %llx at=%lld until=%lld\n",
				(unsigned long long)l->session_id, (long long)l->ended_zxid,
				(long long)l->keep_until_ms);
			ledger_dump(l, out);
		}
	}
}
