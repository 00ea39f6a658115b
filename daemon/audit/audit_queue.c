/* Q1  Every entry up to `progress` has its lines, in the log or in this queue, or is in the open gap.
 * Q2  Nothing is queued while a gap is open, so its line stands where the lost ones would have. */
#include "daemon/audit/audit_queue.h"

#include "daemon/audit/audit_aggregate.h"
#include "daemon/audit/audit_entry.h"
#include "schema/runtime/rt_assert.h"
#include "schema/runtime/rt_mem.h"

#define RESERVE_FROM 8u /* the reserve begins at this fraction of the memory */

struct gap {
	const char *reason; /* NULL: none is open */
	int64_t first_zxid;
	uint64_t writes, events;
	bool uncounted; /* it has entries that this server has never seen */
};

struct audit_queue {
	struct audit_queue_options options;
	struct audit_progress progress;
	struct rt_buf records;
	bool has_work;
	size_t taken_bytes;
	struct gap gap;

	uint32_t epoch; /* grows when the history changes, and old batches' zxids mean nothing */
	int64_t begin_zxid, written_zxid, synced_zxid;

	struct audit_aggregate aggregates[AUDIT_KINDS];
	int64_t period_end_ms;
	struct audit_format format;
	struct rt_buf fields;
	struct audit_stats stats;
};

struct audit_queue *audit_queue_new(const struct audit_queue_options *options)
{
	struct audit_queue *q = rt_calloc(1, sizeof *q);
	q->options = *options;
	q->progress = options->recovered;
	q->written_zxid = q->synced_zxid = audit_covered_zxid(q->progress.position);
	q->period_end_ms = INT64_MAX;
	rt_buf_init(&q->records, SIZE_MAX);
	rt_buf_init(&q->fields, SIZE_MAX);
	for (enum audit_kind kind = 0; kind < AUDIT_KINDS; kind++)
		audit_aggregate_init(&q->aggregates[kind], kind,
			kind == AUDIT_LOGIN ? LIMIT_AUDIT_LOGINS : LIMIT_AUDIT_EVENTS,
			options->hash_seed);
	return q;
}

void audit_queue_free(struct audit_queue *q)
{
	if (q == NULL)
		return;
	for (size_t kind = 0; kind < AUDIT_KINDS; kind++)
		audit_aggregate_done(&q->aggregates[kind]);
	rt_buf_done(&q->records);
	rt_buf_done(&q->fields);
	rt_free(q);
}

/* ---- Records and gaps ---- */

static void begin_record(struct audit_queue *q, uint32_t lines, bool of_entry)
{
	ASSERT(q->gap.reason == NULL); /* Q2 */
	struct audit_record_header header = { q->progress.position, lines, of_entry };
	rt_buf_put(&q->records, &header, sizeof header);
	q->has_work = true;
}

/* The caller appends the other fields, and a newline. */
static void begin_line(struct audit_queue *q, bool of_entry, int64_t wall_ms)
{
	begin_record(q, 1, of_entry);
	audit_put_time(&q->records, wall_ms);
	rt_buf_char(&q->records, '\n');
}

static void open_gap(struct audit_queue *q, const char *reason)
{
	if (q->gap.reason != NULL)
		return;
	q->gap = (struct gap){ .reason = reason,
		.first_zxid = audit_covered_zxid(q->progress.position) + 1 };
	q->stats.gaps++;
	q->has_work = true;
}

static void close_gap(struct audit_queue *q, int64_t wall_ms)
{
	struct gap gap = q->gap;
	if (gap.reason == NULL)
		return;
	q->gap.reason = NULL;
	begin_line(q, false, wall_ms);
	audit_put_what(&q->records, "server", "gap", "failure");
	audit_put_word(&q->records, "reason", gap.reason);
	if (gap.first_zxid <= q->progress.position.zxid)
		rt_buf_fmt(&q->records, ",\"first_zxid\":%lld", (long long)gap.first_zxid);
	if (!gap.uncounted)
		rt_buf_fmt(&q->records, ",\"lost_writes\":%llu,\"lost_events\":%llu",
			(unsigned long long)gap.writes, (unsigned long long)gap.events);
	rt_buf_char(&q->records, '\n');
}

static size_t queued_bytes(const struct audit_queue *q) { return q->records.len + q->taken_bytes; }

/* Whether another line may be queued. If it returns false, a gap is open. */
static bool has_room(struct audit_queue *q)
{
	if (queued_bytes(q) >= q->options.max_bytes)
		open_gap(q, "overflow");
	return q->gap.reason == NULL;
}

/* The entries up to zxid will never be seen. */
static void skip_to(struct audit_queue *q, int64_t zxid, const char *reason, int64_t wall_ms)
{
	if (zxid <= audit_covered_zxid(q->progress.position))
		return;
	bool full = !has_room(q);
	open_gap(q, reason);
	q->gap.uncounted = true;
	q->progress.position = (struct audit_position){ zxid, 0 };
	if (!full)
		close_gap(q, wall_ms);
}

void audit_queue_server(struct audit_queue *q, const char *operation, struct rt_slice fields,
	struct audit_time time)
{
	close_gap(q, time.wall_ms);
	begin_line(q, false, time.wall_ms);
	audit_put_what(&q->records, "server", operation, "success");
	rt_buf_slice(&q->records, fields);
	rt_buf_char(&q->records, '\n');
}

void audit_queue_begin(struct audit_queue *q, int64_t zxid, struct audit_time time)
{
	q->begin_zxid = zxid;
	skip_to(q, zxid, "not_recorded", time.wall_ms);
}

/* A member may have applied entries that its own log then lost in a crash. A standalone server cannot. */
static bool is_other_history(const struct audit_queue *q, const struct audit_history *history)
{
	static const uint8_t unknown[AUDIT_ENSEMBLE_BYTES];
	const struct audit_progress *before = &q->options.recovered;
	bool known = memcmp(before->ensemble_id, unknown, sizeof unknown) != 0;
	bool shorter = history->last_zxid < before->position.zxid &&
		       history->applied_zxid < before->position.zxid;
	if (!known)
		return shorter;
	return memcmp(before->ensemble_id, history->ensemble_id, sizeof unknown) != 0 ||
	       (shorter && history->standalone);
}

void audit_queue_identify(
	struct audit_queue *q, const struct audit_history *history, struct audit_time time)
{
	memcpy(q->progress.ensemble_id, history->ensemble_id, AUDIT_ENSEMBLE_BYTES);
	q->has_work = true;
	if (!is_other_history(q, history))
		return;
	close_gap(q, time.wall_ms);
	if (q->options.recovered.position.zxid > q->begin_zxid) {
		q->epoch++;
		q->progress.position = (struct audit_position){ 0 };
		q->written_zxid = q->synced_zxid = 0;
	}
	audit_queue_server(q, "newData", rt_slice_str(""), time);
	skip_to(q, history->applied_zxid, "not_recorded", time.wall_ms);
}

/* ---- Events ---- */

/* False if there is no space for a line about `count` events. */
static bool admit_events(struct audit_queue *q, uint64_t count)
{
	if (has_room(q))
		return true;
	q->gap.events += count;
	q->stats.dropped += count;
	return false;
}

/* entry_ms: the time of its entry, which is the current one; 0 if it has none. */
static void add_event(struct audit_queue *q, const struct audit_event *event, int64_t entry_ms,
	struct audit_time time)
{
	if (time.now_ms >= q->period_end_ms)
		audit_queue_flush_counts(q, time);
	if (q->period_end_ms == INT64_MAX)
		q->period_end_ms = time.now_ms + q->options.period_ms;
	rt_buf_clear(&q->fields);
	audit_put_session(&q->fields, event->session_id);
	/* A client that fails again and again often has a new session each time. */
	bool succeeded = event->kind == AUDIT_LOGIN || event->kind == AUDIT_SUPER_LOGIN ||
			 event->kind == AUDIT_ADMIN;
	size_t from = succeeded ? 0 : q->fields.len;
	audit_put_event(&q->format, &q->fields, event);
	struct rt_slice address = event->address.p != NULL ? event->address
							   : audit_address_of(event->identities);
	if (!audit_aggregate_add(&q->aggregates[event->kind], address,
		    rt_slice_of(q->fields.p + from, q->fields.len - from))) {
		q->stats.aggregated++;
	} else if (admit_events(q, 1)) {
		begin_line(q, entry_ms != 0, entry_ms != 0 ? entry_ms : time.wall_ms);
		rt_buf_put(&q->records, q->fields.p, q->fields.len);
		rt_buf_char(&q->records, '\n');
	}
}

void audit_queue_event(
	struct audit_queue *q, const struct audit_event *event, struct audit_time time)
{
	add_event(q, event, 0, time);
}

struct counting {
	struct audit_queue *q;
	int64_t wall_ms;
};

static void add_count(void *arg, struct rt_slice fields, uint64_t count)
{
	const struct counting *counting = arg;
	struct audit_queue *q = counting->q;
	if (!admit_events(q, count))
		return;
	begin_line(q, false, counting->wall_ms);
	rt_buf_slice(&q->records, fields);
	rt_buf_fmt(&q->records, ",\"count\":%llu\n", (unsigned long long)count);
}

void audit_queue_flush_counts(struct audit_queue *q, struct audit_time time)
{
	for (size_t kind = 0; kind < AUDIT_KINDS; kind++)
		audit_aggregate_flush(
			&q->aggregates[kind], add_count, &(struct counting){ q, time.wall_ms });
	q->period_end_ms = INT64_MAX;
}

int64_t audit_queue_due_ms(const struct audit_queue *q) { return q->period_end_ms; }

/* ---- The feed ---- */

static void add_entry(struct audit_queue *q, const struct feed_batch *batch,
	const struct feed_entry *entry, struct audit_time time)
{
	struct audit_position before = q->progress.position;
	if (entry->zxid <= audit_covered_zxid(before))
		return;
	uint32_t all = audit_entry_lines(batch, entry);
	uint32_t lines = entry->zxid == before.zxid && before.more < all ? before.more : all;
	bool room = lines == 0 || has_room(q);
	q->progress.position = (struct audit_position){ entry->zxid, 0 };
	q->has_work = true;
	if (!room) {
		q->gap.writes += lines;
		q->stats.dropped += lines;
	} else {
		for (uint32_t line = all - lines, end; line < all; line = end) {
			end = line == 0 ? 1 : all;
			q->progress.position.more = all - end;
			begin_record(q, end - line, true);
			audit_entry_put(&q->format, &q->records, batch, entry, line, end);
		}
	}
	struct audit_event event;
	if (audit_entry_event(entry, &event))
		add_event(q, &event, entry->time_ms, time);
}

void audit_queue_feed(struct audit_queue *q, const struct feed_batch *batch, struct audit_time time)
{
	if (batch->change_count > 0 && batch->changes[0].kind == CHANGE_REPLACED)
		skip_to(q, batch->mark.zxid, "snapshot", time.wall_ms);
	for (uint32_t i = 0; i < batch->entry_count; i++)
		add_entry(q, batch, &batch->entries[i], time);
}

/* ---- The writer's side ---- */

bool audit_queue_has_work(const struct audit_queue *q) { return q->has_work; }

struct audit_batch audit_queue_take(struct audit_queue *q, struct audit_time time)
{
	ASSERT(q->taken_bytes == 0);
	close_gap(q, time.wall_ms); /* Q1: the batch's progress covers it */
	struct audit_batch batch = {
		.records = q->records, .progress = q->progress, .epoch = q->epoch
	};
	q->taken_bytes = q->records.len;
	q->has_work = false;
	rt_buf_init(&q->records, SIZE_MAX);
	return batch;
}

void audit_queue_written(struct audit_queue *q, struct audit_batch *batch)
{
	if (batch->epoch == q->epoch)
		q->written_zxid = audit_covered_zxid(batch->progress.position);
	q->taken_bytes = 0;
	rt_buf_done(&batch->records);
}

void audit_queue_synced(struct audit_queue *q) { q->synced_zxid = q->written_zxid; }
int64_t audit_queue_synced_zxid(const struct audit_queue *q) { return q->synced_zxid; }

bool audit_queue_is_backlogged(const struct audit_queue *q)
{
	return queued_bytes(q) > q->options.max_bytes / RESERVE_FROM;
}

void audit_queue_stats(const struct audit_queue *q, struct audit_stats *inout)
{
	inout->zxid = (uint64_t)q->synced_zxid;
	inout->queued_bytes = queued_bytes(q);
	inout->aggregated = q->stats.aggregated;
	inout->gaps = q->stats.gaps;
	inout->dropped = q->stats.dropped;
}
