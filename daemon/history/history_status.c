/* PANDO_HISTORY_STATUS: what the history covers, and the zxid of a time. */
#include "daemon/history/history_int.h"

static bool ends_later(const struct disk_history_block *head, const void *arg)
{
	return head->time_ms > *(const int64_t *)arg;
}

/* The zxid before the first change that is later than the time; INT64_MAX if there is none. */
static int64_t last_zxid_until(struct history *h, int64_t time_ms)
{
	const struct disk_history_meta *m = &h->meta;
	/* Times before a backward step of the clock may occur again after it. The newer ones count. */
	int64_t step = m->step_block > m->first_block ? m->step_block : m->first_block;
	int64_t block = time_ms >= m->step_time_ms
				? block_search(h, step, m->next_block, ends_later, &time_ms)
				: block_search(h, m->first_block, step, ends_later, &time_ms);
	struct rt_reader r;
	if (block == m->next_block || !block_read(h, block, &r))
		return INT64_MAX;
	for (struct record record; record_decode(&r, &record);)
		if (record.change.time_ms > time_ms)
			return record.change.zxid - 1;
	return h->meta.oldest_zxid;
}

static int32_t resolve_time(struct history *h, int64_t time_ms, int64_t newest, int64_t *ret_zxid)
{
	if (time_ms < h->meta.oldest_time_ms)
		return ZK_HISTORY_PRUNED;
	int64_t zxid = last_zxid_until(h, time_ms);
	for (uint32_t i = h->gap_count; i-- > 0 && h->gaps[i].last_time_ms > time_ms;) {
		if (h->gaps[i].after_time_ms <= time_ms)
			return ZK_HISTORY_GAP;
		zxid = zxid < h->gaps[i].after_zxid ? zxid : h->gaps[i].after_zxid;
	}
	zxid = zxid < newest ? zxid : newest;
	*ret_zxid = zxid > h->meta.oldest_zxid ? zxid : h->meta.oldest_zxid;
	return ZK_OK;
}

int32_t answer_status(struct history *h, struct history_query *q, int64_t wall_ms)
{
	struct rt_reader r = rt_reader_of(q->request.p, q->request.len);
	struct wire_history_status_request request;
	if (wire_history_status_request_decode(&r, &request) != 0)
		return ZK_MARSHALLING_ERROR;
	uint8_t gaps[LIMIT_HISTORY_GAPS * WIRE_HISTORY_GAP_BYTES];
	for (uint32_t i = 0; i < h->gap_count; i++)
		wire_history_gap_store(gaps + i * WIRE_HISTORY_GAP_BYTES, &h->gaps[i]);
	struct wire_history_status_response a = {
		.member = h->options.server_id,
		.now_ms = wall_ms,
		.zxid_at = -1,
		.oldest_zxid = h->meta.oldest_zxid,
		.oldest_time_ms = h->meta.oldest_time_ms,
		.newest_zxid = query_newest_zxid(h, q),
		.newest_time_ms = h->meta.time_ms,
		.bytes = (int64_t)h->bytes,
		.max_bytes = (int64_t)h->options.max_bytes,
		.max_age_ms = h->options.max_age_ms,
		.gaps = { gaps, h->gap_count * WIRE_HISTORY_GAP_BYTES, (int32_t)h->gap_count },
	};
	int32_t err = ZK_OK;
	if (request.time_ms >= 0)
		err = resolve_time(h, request.time_ms, a.newest_zxid, &a.zxid_at);
	HISTORY_APPEND(&q->answer, wire_history_status_response, &a);
	return err;
}
