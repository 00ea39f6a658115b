/* Serves queries in turn. Each does a bounded amount of work, and then is answered or waits for the next load. */
#include "daemon/history/history_int.h"

void history_submit(struct history *h, struct history_query *q)
{
	h->queries += !q->is_recheck;
	rt_list_append(&h->ready, &q->link);
}

bool history_has_queries(const struct history *h)
{
	return !rt_list_empty(&h->ready) || !rt_list_empty(&h->waiting);
}

int64_t history_serve_at_ms(const struct history *h)
{
	return rt_list_empty(&h->ready) ? h->wait_until_ms : 0;
}

int64_t query_newest_zxid(const struct history *h, const struct history_query *q)
{
	int64_t applied = h->applied_zxid > q->zxid ? h->applied_zxid : q->zxid;
	return applied < h->meta.zxid ? applied : h->meta.zxid;
}

int64_t query_set_policy(struct history *h, struct history_query *q, int64_t zxid)
{
	struct file_row row;
	rt_buf_clear(&q->policy);
	if (!file_get(h->file, TABLE_POLICIES, SEEK_AT_OR_BEFORE, zxid, &row)) {
		file_corrupt(h->file, TABLE_POLICIES, zxid); /* H4: every zxid has a policy */
		return 0;
	}
	q->has_policy = rt_get_bool(&row.head);
	rt_buf_slice(&q->policy, row.body);
	return row.id;
}

static int32_t answer(struct history *h, struct history_query *q, int64_t now_ms, int64_t wall_ms)
{
	history_query_cut_last_acls(q, 0);
	if (h->file != NULL)
		index_load(h);
	history_check(h);
	if (q->is_recheck) {
		tombstones_recheck(h, q);
		return ZK_OK;
	}
	rt_buf_clear(&q->answer);
	q->recorded_zxid = h->meta.zxid;
	q->unchecked_names_zxid = h->unchecked_names_zxid;
	q->recorded_block = h->meta.next_block;
	h->work_bytes = (int64_t)h->options.work_bytes;
	switch (q->op) {
	case WIRE_OP_PANDO_HISTORY_STATUS:
		return answer_status(h, q, wall_ms);
	case WIRE_OP_PANDO_HISTORY_CHANGES:
		return answer_changes(h, q, now_ms);
	default:
		return answer_nodes(h, q, now_ms);
	}
}

struct history_query *history_serve(struct history *h, int64_t now_ms, int64_t wall_ms)
{
	if (now_ms >= h->wait_until_ms) {
		rt_list_move(&h->ready, &h->waiting);
		h->wait_until_ms = INT64_MAX;
	}
	if (rt_list_empty(&h->ready))
		return NULL;
	struct history_query *q = rt_list_entry(h->ready.next, struct history_query, link);
	rt_list_remove(&q->link);
	if (q->zxid > h->meta.zxid) { /* what its client may have seen is still in the queue */
		rt_list_append(&h->waiting, &q->link);
		return NULL;
	}
	q->err = answer(h, q, now_ms, wall_ms);
	if (!history_check(h)) /* what it asked about is a gap now */
		q->err = answer(h, q, now_ms, wall_ms);
	if (q->err != ZK_LATER)
		return q;
	rt_list_append(&h->waiting, &q->link);
	if (q->wait_until_ms < h->wait_until_ms)
		h->wait_until_ms = q->wait_until_ms;
	return NULL;
}
