#include "daemon/base/history_query.h"

#include "schema/runtime/rt_array.h"
#include "schema/runtime/rt_mem.h"

struct history_query *history_query_new(int32_t op, struct rt_slice request, int64_t zxid)
{
	struct history_query *q = rt_calloc(1, sizeof *q);
	rt_list_init(&q->link);
	q->op = op;
	q->zxid = zxid;
	q->top_len = UINT32_MAX;
	rt_buf_init(&q->survivor_lens, SIZE_MAX);
	rt_buf_init(&q->session_owner, SIZE_MAX);
	rt_buf_init(&q->request, SIZE_MAX);
	rt_buf_init(&q->live, SIZE_MAX);
	rt_buf_init(&q->live_end, SIZE_MAX);
	rt_buf_init(&q->answer, SIZE_MAX);
	rt_buf_init(&q->policy, SIZE_MAX);
	rt_buf_init(&q->acl_entries, SIZE_MAX);
	rt_buf_slice(&q->request, request);
	return q;
}

void history_query_free(struct history_query *q)
{
	if (q == NULL)
		return;
	rt_list_remove(&q->link);
	rt_buf_done(&q->request);
	rt_buf_done(&q->live);
	rt_buf_done(&q->live_end);
	rt_buf_done(&q->answer);
	rt_buf_done(&q->policy);
	rt_buf_done(&q->acl_entries);
	rt_buf_done(&q->survivor_lens);
	rt_buf_done(&q->session_owner);
	rt_free(q->last_acls);
	rt_free(q->verdicts);
	rt_free(q);
}

size_t history_query_bytes(const struct history_query *q)
{
	return sizeof *q + q->request.cap + q->live.cap + q->live_end.cap + q->answer.cap +
	       q->policy.cap + q->survivor_lens.cap + q->session_owner.cap +
	       history_query_last_acl_bytes(q) + q->verdict_count * sizeof *q->verdicts;
}

void history_query_add_verdict(struct history_query *q, struct history_verdict verdict)
{
	q->verdicts = rt_array_grow(q->verdicts, q->verdict_count, sizeof *q->verdicts);
	q->verdicts[q->verdict_count++] = verdict;
}

void history_query_add_last_acl(
	struct history_query *q, uint32_t item, bool is_own, struct rt_slice entries)
{
	ASSERT(q->last_acl_count == 0 || q->last_acls[q->last_acl_count - 1].item <= item);
	q->last_acls = rt_array_grow(q->last_acls, q->last_acl_count, sizeof *q->last_acls);
	q->last_acls[q->last_acl_count++] = (struct history_last_acl){ item, is_own,
		(uint32_t)q->acl_entries.len, entries.len };
	rt_buf_slice(&q->acl_entries, entries);
}

void history_query_cut_last_acls(struct history_query *q, size_t count)
{
	if (count >= q->last_acl_count)
		return;
	q->acl_entries.len = q->last_acls[count].entries_at;
	q->last_acl_count = count;
}

size_t history_query_last_acl_bytes(const struct history_query *q)
{
	return q->last_acl_count * sizeof *q->last_acls + q->acl_entries.len;
}

struct history_cursor history_cursor_decode(struct rt_slice bytes)
{
	if (bytes.len <= 1)
		return (struct history_cursor){ .path = rt_slice_str("") };
	return (struct history_cursor){ rt_slice_of(bytes.p + 1, bytes.len - 1), bytes.p[0] != 0 };
}

void history_cursor_encode(struct rt_buf *out, struct history_cursor cursor)
{
	rt_buf_char(out, cursor.skips_subtree ? 1 : 0);
	rt_buf_slice(out, cursor.path);
}

int history_cursor_compare(struct history_cursor a, struct history_cursor b)
{
	int order = history_path_compare(a.path, b.path);
	if (order == 0)
		return (int)a.skips_subtree - (int)b.skips_subtree;
	if (a.skips_subtree && path_is_within(b.path, a.path))
		return 1;
	if (b.skips_subtree && path_is_within(a.path, b.path))
		return -1;
	return order;
}

bool history_cursor_precedes(struct history_cursor cursor, struct rt_slice path)
{
	return history_cursor_compare(cursor, (struct history_cursor){ .path = path }) < 0;
}

int history_path_compare(struct rt_slice a, struct rt_slice b)
{
	uint32_t common = a.len < b.len ? a.len : b.len, i = 0;
	while (i < common && a.p[i] == b.p[i])
		i++;
	if (i == common)
		return (a.len > b.len) - (a.len < b.len);
	if (a.p[i] == '/' || b.p[i] == '/')
		return a.p[i] == '/' ? -1 : 1;
	return a.p[i] < b.p[i] ? -1 : 1;
}
