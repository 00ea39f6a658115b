/* Making history queries. Their replies reach the callback undecoded, as its data, for past_decode. */
#include "libclient/core/cl_history.h"

#include "libclient/core/cl_int.h"

enum {
	KNOWN_FLAGS = PANDO_WITH_DATA | PANDO_WITH_ACL | PANDO_NEWEST_FIRST | PANDO_PARTIAL |
		      PANDO_WITH_KEYS | PANDO_WITH_CONTENDERS | PANDO_WITH_COMMANDS |
		      PANDO_SKIP_LOCKS
};

static int history_request_new(const struct cl_config *config, int32_t op, size_t len,
	struct cl_request **ret, struct rt_writer *ret_w)
{
	int err = request_new(config, op, len, ret, ret_w);
	if (err != 0)
		return err;
	(*ret)->needs = PANDO_HISTORY;
	if (__atomic_load_n(&config->linearizable, __ATOMIC_RELAXED))
		(*ret)->flags |= REQUEST_AFTER_SYNC;
	return 0;
}

/* A longer struct, from a later header, is fine as long as its new fields are unused. */
static bool is_valid(const struct pando_history_query *q, enum pando_history_scope widest)
{
	if (q == NULL || q->size < sizeof *q)
		return false;
	for (size_t i = sizeof *q; i < q->size; i++)
		if (((const uint8_t *)q)[i] != 0)
			return false;
	return (unsigned)q->scope <= widest && (q->flags & ~KNOWN_FLAGS) == 0 && q->limit >= 0 &&
	       q->wait_ms >= 0 && q->zxid >= 0 && q->from.zxid >= 0 && q->from.index >= 0 &&
	       q->to.zxid >= 0 && q->to.index >= 0;
}

static int32_t limit_of(const struct pando_history_query *q)
{
	const int most = WIRE_HISTORY_PAGE_MAX;
	return q->limit < most ? q->limit : most;
}

/* Pings wait behind a long poll. The server allows for the session timeout, but may not know the grace period yet. */
static int32_t wait_ms_of(const struct cl_config *config, const struct pando_history_query *q)
{
	int32_t most_ms = config->grace_ms / 4;
	return most_ms > 0 && most_ms < q->wait_ms ? most_ms : q->wait_ms;
}

int cl_make_history_status(const struct cl_config *config, int64_t time_ms, struct cl_request **ret)
{
	const struct wire_history_status_request b = { time_ms };
	struct rt_writer w;
	if (time_ms < -1)
		return PANDO_INVALID;
	int err = history_request_new(config, WIRE_OP_PANDO_HISTORY_STATUS,
		wire_history_status_request_size(&b), ret, &w);
	if (err == 0)
		wire_history_status_request_encode(&w, &b);
	return err;
}

int cl_make_history_changes(const struct cl_config *config, const struct pando_history_query *q,
	struct cl_request **ret)
{
	if (!is_valid(q, PANDO_SCOPE_WRITER))
		return PANDO_INVALID;
	struct wire_history_changes_request b = { .scope = (uint8_t)q->scope,
		.flags = (uint8_t)q->flags,
		.path = rt_slice_str(""),
		.session_id = q->session_id,
		.from = { q->from.zxid, q->from.index },
		.to = { q->to.zxid, q->to.index },
		.limit = limit_of(q),
		.wait_ms = wait_ms_of(config, q) };
	if (q->previous != NULL)
		*(q->flags & PANDO_NEWEST_FIRST ? &b.to : &b.from) = (struct wire_history_position){
			q->previous->next.zxid, q->previous->next.index
		};
	struct temp t = { .p = NULL };
	struct rt_writer w;
	bool has_path = q->scope != PANDO_SCOPE_SESSION && q->scope != PANDO_SCOPE_SESSION_ALL;
	int err = has_path ? path_get(&t, config, q->path, &b.path) : 0;
	if (err == 0)
		err = history_request_new(config, WIRE_OP_PANDO_HISTORY_CHANGES,
			wire_history_changes_request_size(&b), ret, &w);
	if (err == 0)
		wire_history_changes_request_encode(&w, &b);
	temp_done(&t);
	return err;
}

int cl_make_history_nodes(const struct cl_config *config, const struct pando_history_query *q,
	struct cl_request **ret)
{
	if (!is_valid(q, PANDO_SCOPE_SUBTREE) || q->flags & PANDO_NEWEST_FIRST ||
		(q->previous != NULL && q->previous->cursor_len == 0))
		return PANDO_INVALID;
	struct wire_history_nodes_request b = { .scope = (uint8_t)q->scope,
		.flags = (uint8_t)q->flags,
		.zxid = q->zxid,
		.cursor = rt_slice_str(""),
		.limit = limit_of(q) };
	if (q->previous != NULL)
		b.cursor = rt_slice_of(q->previous->cursor, q->previous->cursor_len);
	struct temp t;
	struct rt_writer w;
	int err = path_get(&t, config, q->path, &b.path);
	if (err == 0)
		err = history_request_new(config, WIRE_OP_PANDO_HISTORY_NODES,
			wire_history_nodes_request_size(&b), ret, &w);
	if (err == 0)
		wire_history_nodes_request_encode(&w, &b);
	temp_done(&t);
	return err;
}

int cl_history_decode(const struct cl_config *config, const struct pando_reply *reply,
	struct pando_history **ret_history)
{
	if (reply->result != PANDO_OK)
		return reply->result;
	return past_decode((int32_t)reply->number, rt_slice_of(reply->data, reply->data_len),
		rt_slice_of(config->chroot, config->chroot_len), cl_alloc, ret_history);
}

void pando_history_free(struct pando_history *history) { cl_release(history); }
