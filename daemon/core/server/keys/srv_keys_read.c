/* KEYS_READ: a transaction without writes, evaluated at the revision at which it begins. It is a
 * state machine, so that it can stop wherever its slice ends. The answer grows in its final form.
 * What is long but needs no tree, a sort or a large copy, is done without the lock.
 *
 * A caller can have pairs in key order lent to it (key_loan.h). They then take a pointer each. */
#include "daemon/core/server/keys/srv_keys_int.h"

#include "schema/runtime/rt_mem.h"

/* Sorting or copying more than this does not happen under the lock. */
#define LOCKED_BYTES LIMIT_TURN_REPLY_BYTES
#define LENT_BYTES INT32_MAX /* the longest message of gRPC */

enum read_phase {
	NEXT_COMPARE, /* of a transaction, or of an operation's guards */
	COMPARING,
	NEXT_OP,
	COLLECTING,
	COLLECTED,
	COMPLETE,
	/* In the remaining phases, the read has failed. */
	HAS_STATUS,
	HAS_OUTCOME,
	TOO_LONG,
};

/* A transaction that is being evaluated. */
struct txn_level {
	struct keys_txn txn;
	struct rt_reader ops; /* that are left of the branch */
	size_t result_at;     /* where its txn_result begins in the answer */
};

struct key_read {
	struct keys_txn_request request; /* points into `body` */
	uint32_t restarts;
	enum read_phase phase;
	struct keys_header header;
	enum key_outcome outcome; /* of HAS_OUTCOME */
	uint64_t max_bytes;
	struct rt_buf answer;
	struct rt_buf levels;       /* of txn_level, the innermost last */
	uint8_t answer_storage[64]; /* enough for one range whose pairs are lent */
	struct txn_level level_storage;

	struct rt_reader compares; /* that are left */
	bool in_guards;
	struct keys_compare compare;
	bool compared; /* whether any key has been compared yet */

	struct keys_op op;
	struct keys_range range;
	struct keys_range_result result;
	struct range_collector collector;
	bool has_collector;
	bool filters, has_reported; /* see pass_lists_key */
	struct revision_scan scan;

	bool lends;
	struct keys_lending lending;       /* points into `body` */
	struct key_loan *loan;             /* of the range that is being collected, or NULL */
	struct rt_list loans;              /* of the earlier ones */
	uint64_t lent_bytes, loans_memory; /* of those */
	struct rt_buf skip_key;            /* the last that the scan has skipped to */

	uint32_t body_bytes;
	/* A copy, since the connection's input moves. */
	uint8_t body[] __attribute__((counted_by(body_bytes)));
};

static void drop_collector(struct key_read *read)
{
	if (read->has_collector)
		range_collector_done(&read->collector);
	read->has_collector = false;
	key_loan_free(read->loan);
	read->loan = NULL;
}

void key_read_free(struct key_read *read)
{
	if (read == NULL)
		return;
	drop_collector(read);
	revision_scan_done(&read->scan);
	key_loans_free(&read->loans);
	rt_buf_done(&read->skip_key);
	rt_buf_done(&read->answer);
	rt_buf_done(&read->levels);
	rt_free(read);
}

static size_t loans_memory(const struct key_read *read)
{
	return (size_t)read->loans_memory + (read->loan != NULL ? key_loan_memory(read->loan) : 0);
}

size_t key_read_bytes(const struct key_read *read)
{
	if (read == NULL)
		return 0;
	return sizeof *read + read->body_bytes + read->answer.cap + read->scan.replaced.cap +
	       (size_t)read->scan.paged_bytes +
	       (read->has_collector ? read->collector.pairs.cap : 0) + loans_memory(read);
}

static void fail_with_status(struct key_read *read, uint8_t status)
{
	read->header.status = status;
	read->phase = HAS_STATUS;
}

static void fail_with_outcome(struct key_read *read, enum key_outcome outcome)
{
	read->outcome = outcome;
	read->phase = HAS_OUTCOME;
}

/* keyspace_txn_check has decoded all of the request once. */
static void decoded(int rc) { ASSERT(rc == 0); }

/* ---- transactions ---- */

static struct txn_level *innermost(const struct key_read *read)
{
	return (struct txn_level *)(void *)(read->levels.p + read->levels.len) - 1;
}

static void begin_compares(struct key_read *read, struct rt_vec compares, bool in_guards)
{
	read->compares = rt_reader_of_vec(compares);
	read->in_guards = in_guards;
	read->phase = NEXT_COMPARE;
}

static void begin_txn(struct key_read *read, const struct keys_txn *txn)
{
	struct txn_level level = { .txn = *txn, .result_at = read->answer.len };
	rt_buf_put(&read->levels, &level, sizeof level);
	begin_compares(read, txn->compares, false);
}

static void choose_branch(struct key_read *read, bool succeeded)
{
	struct txn_level *level = innermost(read);
	struct rt_vec ops = succeeded ? level->txn.success : level->txn.failure;
	level->ops = rt_reader_of_vec(ops);
	/* The results follow one by one. */
	struct keys_txn_result head = { succeeded, { ops.p, 0, ops.count > 0 ? ops.count : 0 } };
	RT_APPEND(&read->answer, keys_txn_result, &head);
	read->phase = NEXT_OP;
}

/* Appends an op_result with an empty body. end_result makes whatever is appended next its body. */
static void begin_result(struct key_read *read, uint8_t failure)
{
	struct keys_op_result head = { read->op.kind, failure, rt_slice_str("") };
	RT_APPEND(&read->answer, keys_op_result, &head);
}

static void end_result(struct key_read *read, size_t body_at)
{
	rt_store32(read->answer.p + body_at - 4, (uint32_t)(read->answer.len - body_at));
}

static void next_op(struct key_read *read)
{
	struct txn_level *level = innermost(read);
	if (rt_left(&level->ops) > 0) {
		decoded(keys_op_decode(&level->ops, &read->op));
		begin_compares(read, read->op.guards, true);
	} else if (read->levels.len > sizeof *level) {
		end_result(read, level->result_at);
		read->levels.len -= sizeof *level;
	} else {
		read->phase = COMPLETE;
	}
}

/* ---- ranges ---- */

static void begin_range(struct key_read *read, struct key_pass *pass)
{
	const struct keys_range *q = &read->range;
	bool is_listing = read->lends && pass_is_listing(pass, q->span);
	read->filters = is_listing && !pass_lists_all(pass, q->span);
	enum key_outcome access = is_listing ? KEY_FOUND : pass_check_span(pass, q->span);
	if (access != KEY_FOUND) {
		fail_with_outcome(read, access);
		return;
	}
	if (q->revision > read->header.revision) {
		fail_with_status(read, KEYS_STATUS_FUTURE_REVISION);
		return;
	}
	if (q->revision > 0 && q->revision < read->header.compacted) {
		fail_with_status(read, KEYS_STATUS_COMPACTED);
		return;
	}
	read->result = (struct keys_range_result){ .revision = read->header.revision };
	if (q->flags & KEYS_RANGE_FLAG_LAST_CHANGE) {
		int64_t last = keyspace_last_change(pass->ks, q->span);
		read->result.last_change = last < read->header.revision ? last
									: read->header.revision;
	}
	uint64_t room = read->answer.len < read->max_bytes ? read->max_bytes - read->answer.len : 0;
	if (q->sort != KEYS_TARGET_KEY && room > LIMIT_KEY_SORT_BYTES)
		room = LIMIT_KEY_SORT_BYTES;
	range_collector_init(&read->collector, q, room);
	read->has_collector = true;
	if (read->lends)
		read->loan = key_loan_new(
			q->flags & KEYS_RANGE_FLAG_KEYS_ONLY ? KEY_LOAN_KEYS : KEY_LOAN_PAIRS);
	revision_scan_begin(&read->scan, q->span,
		q->revision > 0 ? q->revision : read->header.revision, range_is_descending(q),
		(q->flags & KEYS_RANGE_FLAG_COUNT_ONLY) == 0);
	read->scan.skips_denied = is_listing;
	read->scan.needs_no_values = (q->flags & KEYS_RANGE_FLAG_KEYS_ONLY) &&
				     q->sort == KEYS_TARGET_KEY;
	/* One pair beyond the limit shows that there are more. */
	if (q->limit > 0 && !range_examines_all(q))
		read->scan.most_pairs = (uint64_t)q->limit + 1;
	read->phase = COLLECTING;
	struct queue_answer queue;
	if (!read->filters && read->scan.revision == pass->info.revision &&
		keyspace_search_queue(pass->ks, q, &queue)) {
		range_collector_take(&read->collector, &queue);
		pass->steps -= (int64_t)(read->collector.pairs.len / KEY_STEP_BYTES);
		read->scan.count = queue.count;
		read->phase = COLLECTED;
	}
}

/* Skips the keys that the one just found represents. False if no key can follow them. */
static bool skip_group(struct key_read *read, struct key_pass *pass, struct rt_slice key)
{
	struct rt_buf *next = &read->skip_key;
	size_t len = key_group_bytes(&read->lending, key);
	if (len == 0 || read->scan.descending)
		return true;
	while (len > 0 && key.p[len - 1] == UINT8_MAX)
		len--;
	if (len == 0)
		return false;
	rt_buf_clear(next);
	rt_buf_put(next, key.p, len);
	next->p[len - 1]++;
	revision_scan_skip(&read->scan, pass, rt_slice_of(next->p, len));
	return true;
}

static void lend(struct key_read *read, struct key_pass *pass, const struct keys_pair *pair)
{
	const struct srv_config *config = &pass->s->config;
	if (!range_collector_lend(&read->collector, pair, read->scan.last_block, read->loan) ||
		!skip_group(read, pass, pair->key))
		read->phase = COLLECTED;
	/* max_bytes has the floor that lets one value through. */
	uint64_t bytes = read->answer.len + read->lent_bytes + read->loan->bytes;
	if (loans_memory(read) > read->max_bytes || bytes > LENT_BYTES ||
		(config->reply_bytes_given && bytes > config->reply_bytes &&
			bytes > read->max_bytes))
		read->phase = TOO_LONG;
}

static void collect(struct key_read *read, struct key_pass *pass, const struct keys_pair *pair)
{
	if (pair != NULL && read->filters &&
		!pass_lists_key(pass, read->range.span, pair->key, &read->has_reported))
		return;
	if (pair != NULL && read->lends && read->range.sort == KEYS_TARGET_KEY) {
		lend(read, pass, pair);
		return;
	}
	size_t before = read->collector.pairs.len;
	if (pair == NULL || !range_collector_add(&read->collector, pair))
		read->phase = COLLECTED;
	/* The buffer shrinks when the collector sorts it and keeps only what its limit allows. */
	size_t after = read->collector.pairs.len;
	pass->steps -= (int64_t)((after >= before ? after - before : before) / KEY_STEP_BYTES);
}

static void finish_range(struct key_read *read)
{
	read->result.pairs = range_collector_finish(&read->collector);
	read->result.more = read->collector.more;
	read->result.count = read->scan.count;
	if (read->collector.too_large) {
		read->phase = TOO_LONG;
		return;
	}
	begin_result(read, KEYS_FAILURE_NONE);
	size_t body_at = read->answer.len;
	RT_APPEND(&read->answer, keys_range_result, &read->result);
	end_result(read, body_at);
	if (read->lends) {
		read->lent_bytes += read->loan->bytes;
		read->loans_memory = loans_memory(read);
		rt_list_append(&read->loans, &read->loan->link);
		read->loan = NULL;
	}
	drop_collector(read);
	read->phase = NEXT_OP;
}

/* ---- comparisons ---- */

static void run_op(struct key_read *read, struct key_pass *pass)
{
	struct rt_reader body = rt_reader_of(read->op.body.p, read->op.body.len);
	if (read->op.kind == KEYS_OP_KIND_RANGE) {
		decoded(keys_range_decode(&body, &read->range));
		begin_range(read, pass);
		return;
	}
	begin_result(read, KEYS_FAILURE_NONE);
	read->phase = NEXT_OP;
	if (read->op.kind == KEYS_OP_KIND_TXN) {
		struct keys_txn txn;
		decoded(keys_txn_decode(&body, &txn));
		begin_txn(read, &txn);
	}
}

static void end_compares(struct key_read *read, struct key_pass *pass, bool all_hold)
{
	if (!read->in_guards) {
		choose_branch(read, all_hold);
	} else if (all_hold) {
		run_op(read, pass);
	} else {
		begin_result(read, KEYS_FAILURE_GUARD);
		read->header.status = KEYS_STATUS_FAILED;
		read->phase = NEXT_OP;
	}
}

static void next_compare(struct key_read *read, struct key_pass *pass)
{
	if (rt_left(&read->compares) == 0) {
		end_compares(read, pass, true);
		return;
	}
	decoded(keys_compare_decode(&read->compares, &read->compare));
	enum key_outcome access = pass_check_span(pass, read->compare.span);
	if (access != KEY_FOUND) {
		fail_with_outcome(read, access);
		return;
	}
	revision_scan_begin(&read->scan, read->compare.span, read->header.revision, false, true);
	read->compared = false;
	read->phase = COMPARING;
}

static void compare(struct key_read *read, struct key_pass *pass, const struct keys_pair *pair)
{
	bool holds = (pair == NULL && read->compared) ||
		     keyspace_compare_holds(&read->compare, pair);
	read->compared = true;
	pass->steps -= read->compare.value.len / KEY_STEP_BYTES;
	if (!holds)
		end_compares(read, pass, false);
	else if (pair == NULL)
		read->phase = NEXT_COMPARE;
}

/* ---- slices ---- */

static void start(struct key_read *read, const struct key_pass *pass)
{
	drop_collector(read);
	key_loans_free(&read->loans);
	read->lent_bytes = read->loans_memory = 0;
	rt_buf_clear(&read->answer);
	rt_buf_clear(&read->levels);
	read->header = pass_header(pass, KEYS_STATUS_OK);
	begin_txn(read, &read->request.txn);
}

/* A caller who has named no revision cannot be expected to deal with losing it. */
static void lose_revision(struct key_read *read, struct key_pass *pass)
{
	bool is_named = read->phase == COLLECTING && read->range.revision > 0;
	if (!is_named && read->restarts < KEY_RESTARTS) {
		read->restarts++;
		start(read, pass);
		return;
	}
	pass->s->stats.key_history_misses += read->scan.revision >= pass->info.compacted;
	read->header = pass_header(pass, KEYS_STATUS_COMPACTED);
	if (pass->forgotten > read->header.compacted)
		read->header.compacted = pass->forgotten;
	read->phase = HAS_STATUS;
}

/* False when the slice is used up. */
static bool take_pair(struct key_read *read, struct key_pass *pass)
{
	struct keys_pair pair;
	enum key_outcome outcome = revision_scan_next(&read->scan, pass, &pair);
	if (outcome == KEY_FORGOTTEN)
		lose_revision(read, pass);
	else if (outcome == KEY_TOO_LONG)
		read->phase = TOO_LONG;
	else if (outcome == KEY_ON_DISK)
		fail_with_status(read, KEYS_STATUS_WOULD_BLOCK);
	else if (outcome == KEY_DENIED || outcome == KEY_ELSEWHERE)
		fail_with_outcome(read, outcome);
	else if (outcome == KEY_PAUSED)
		return false;
	else if (read->phase == COMPARING)
		compare(read, pass, outcome == KEY_FOUND ? &pair : NULL);
	else
		collect(read, pass, outcome == KEY_FOUND ? &pair : NULL);
	return true;
}

static bool is_heavy(const struct key_read *read)
{
	return (read->phase == COLLECTED && read->collector.pairs.len > LOCKED_BYTES) ||
	       (read->phase == COMPLETE && read->answer.len > LOCKED_BYTES);
}

static void run_slice(struct key_read *read, struct key_pass *pass)
{
	while (read->phase < COMPLETE && !is_heavy(read)) {
		if (read->phase == COMPARING || read->phase == COLLECTING) {
			if (!take_pair(read, pass))
				return;
		} else if (read->phase == COLLECTED) {
			finish_range(read);
		} else if (read->phase == NEXT_OP) {
			next_op(read);
		} else if (pass->steps > 0) {
			next_compare(read, pass);
		} else {
			return;
		}
	}
}

/* Sends the answer. The pass need not have a view. */
static enum served answer(
	struct key_read *read, const struct key_pass *pass, const struct wire_request_header *h)
{
	if (read->phase < COMPLETE)
		return pass->c->keys->pages[PAGE_OF_READ].is_asked ? WAIT_ANSWER : WAIT_VIEW;
	if (read->phase == TOO_LONG) {
		refuse_long_answer(pass->s, pass->c, h);
	} else if (read->phase == HAS_OUTCOME) {
		pass_refuse(pass, h, read->outcome);
	} else {
		size_t bytes = read->phase == COMPLETE ? read->answer.len : 0;
		while (read->phase == COMPLETE && !rt_list_empty(&read->loans))
			pass_lend(pass, key_loans_take(&read->loans));
		struct rt_writer w = pass_reply(pass, h->xid, read->header, bytes);
		rt_put_bytes(&w, read->answer.p, bytes);
	}
	return SERVED;
}

/* NULL if the request is malformed. */
static struct key_read *key_read_new(const struct key_pass *pass, struct rt_slice body)
{
	struct key_read *read = rt_alloc(sizeof *read + body.len);
	*read = (struct key_read){ .max_bytes = answer_bytes_max(pass->s), .body_bytes = body.len };
	memcpy(read->body, body.p, body.len);
	rt_buf_init(&read->answer, SIZE_MAX);
	rt_buf_init(&read->levels, SIZE_MAX);
	rt_buf_borrow(&read->answer, read->answer_storage, sizeof read->answer_storage);
	rt_buf_borrow(&read->levels, &read->level_storage, sizeof read->level_storage);
	rt_buf_init(&read->skip_key, SIZE_MAX);
	rt_list_init(&read->loans);
	struct rt_reader r = rt_reader_of(read->body, body.len);
	struct keyspace_txn_facts facts = { .is_malformed = true };
	if (keys_txn_request_decode(&r, &read->request) == 0)
		facts = keyspace_txn_check(&read->request);
	if (facts.is_malformed || facts.puts + facts.deletes > 0) {
		key_read_free(read);
		return NULL;
	}
	read->lends = pass->c->for_caller && keys_lending_decode(&r, &read->lending) == 0;
	start(read, pass);
	if (facts.status != KEYS_STATUS_OK)
		fail_with_status(read, facts.status);
	return read;
}

enum served key_read_serve(
	struct key_pass *pass, const struct wire_request_header *h, struct rt_slice body)
{
	struct conn_keys *keys = pass->c->keys;
	if (keys->read == NULL)
		keys->read = key_read_new(pass, body);
	struct key_read *read = keys->read;
	if (read == NULL) {
		refuse_malformed(pass->s, pass->c, h);
		return SERVED;
	}
	pass_begin_slice(pass, read->restarts);
	run_slice(read, pass);
	if (!is_heavy(read))
		return answer(read, pass, h);
	conn_mark_ready(pass->s, pass->c);
	return WAIT_ANSWER;
}

enum served key_read_go_on(struct srv *s, struct srv_conn *c, const struct wire_request_header *h)
{
	struct key_read *read = c->keys->read;
	if (read->phase == COLLECTED)
		finish_range(read);
	while (read->phase == NEXT_OP)
		next_op(read);
	return answer(read, &(struct key_pass){ .s = s, .c = c }, h);
}
