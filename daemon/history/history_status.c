/* PANDO_HISTORY_STATUS: what the history covers, and the zxid of a time. */
#include "daemon/history/history_int.h"

#include "schema/runtime/rt_auto.h"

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
	int32_t err = request.time_ms >= 0 ? time_resolve(h, request.time_ms, &a.zxid_at) : ZK_OK;
	a.zxid_at = a.zxid_at < a.newest_zxid ? a.zxid_at : a.newest_zxid;
	RT_APPEND(&q->answer, wire_history_status_response, &a);
	AUTO(rt_buf_done) struct rt_buf subtrees = { .max = SIZE_MAX };
	subtree_gaps_encode(&h->subtree_gaps, &subtrees);
	struct wire_history_subtree_gaps more = { { subtrees.p, (uint32_t)subtrees.len,
		(int32_t)h->subtree_gaps.count } };
	RT_APPEND(&q->answer, wire_history_subtree_gaps, &more);
	return err;
}
