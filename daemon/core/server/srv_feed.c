/* The feed: events to watchers and replies to writers, in the order in which things happened. */
#include "daemon/core/server/srv_int.h"

/* Of a light batch: about what a few small writes make. */
#define LIGHT_CHANGES 12u
#define LIGHT_RESULTS 4u
#define LIGHT_WATCHES 4u /* of each change */
#define LIGHT_KEY_WATCHES 256u /* of the shard; the feed only notes a place in each */

static void session_attached(struct srv *s, const struct change_session *x)
{
	limits_session_left(s, x->id, x->generation);
	struct srv_conn *c = conn_by_session(s, x->id);
	if (c == NULL || c->generation >= x->generation)
		return;
	if (x->generation == DISK_TERMINATED_GENERATION) {
		conn_terminate(s, c);
		return;
	}
	/* The session lives on elsewhere: ZooKeeper closes the earlier connection without a word. */
	conn_forget_session(s, c);
	conn_cut(s, c);
}

static void session_closed(struct srv *s, const struct change_session *x)
{
	limits_session_left(s, x->id, UINT32_MAX);
	struct srv_conn *c = conn_by_session(s, x->id);
	if (c == NULL)
		return;
	bool by_itself = c->phase == CONN_CLOSING;
	conn_forget_session(s, c);
	if (c->limits.refused) {
		conn_cut(s, c);
	} else if (!by_itself) {
		conn_notice(s, c, "connection closed: session expired; session", x->id,
			NOTICE_INFO_HEX);
		conn_cut(s, c);
	}
}

/* What became of writes, and what watches missed, nobody can say: all clients come again, and learn it as after any
 * broken connection. */
static void state_replaced(struct srv *s)
{
	s->policy_known = false;
	limits_forget_sessions(s);
	for (uint32_t i = 0; i < s->conn_cap; i++) {
		struct srv_conn *c = s->conns[i];
		if (c == NULL || c->phase == CONN_NEW || c->phase == CONN_WORD ||
			c->phase == CONN_FINISHED)
			continue;
		conn_notice(s, c,
			"connection closed: this server is installing a snapshot; session",
			c->session_id, NOTICE_INFO_HEX);
		if (c->session_id != 0 && conn_by_session(s, c->session_id) == c)
			conn_forget_session(s, c);
		conn_cut(s, c);
	}
}

/* False when it has to be seen again: see watch_change. */
static bool feed_change_seen(struct srv *s, const struct feed_batch *batch, uint32_t number)
{
	const struct change *ch = &batch->changes[number];
	struct srv_happened h;
	switch (ch->kind) {
	case CHANGE_CREATED:
	case CHANGE_DELETED:
	case CHANGE_DATA:
	case CHANGE_ACL:
		if (!s->fed_part) {
			access_change(s, ch);
			listing_change(s, ch);
			if (ch->kind == CHANGE_DELETED)
				full_note_deleted(s, ch);
			if (ch->node.has_new_acl && s->watch_count > 0)
				watch_acl_changed(s, &ch->node);
		}
		if (s->watch_count > 0 && srv_happened_of(batch, number, s->config.hash_seed, &h))
			return watch_change(s, &h, NULL, s->fed_part);
		break;
	case CHANGE_STAT:
	case CHANGE_SESSION_OPENED:
	case CHANGE_SESSION_NUMBER:
	case CHANGE_LIST_ADDED:
	case CHANGE_LIST_DROPPED:
	case CHANGE_RESULTS:
	case CHANGE_RESULTS_DROPPED:
	case CHANGE_ENDED:
	case CHANGE_ENDED_DROPPED:
	case CHANGE_MEMBERS:
	case CHANGE_CLOCK:
	case CHANGE_KEYSPACE:
		break;
	case CHANGE_REPLACED:
		state_replaced(s);
		break;
	case CHANGE_SESSION_ATTACHED:
		session_attached(s, &ch->session);
		break;
	case CHANGE_SESSION_CLOSED:
		session_closed(s, &ch->session);
		break;
	}
	return true;
}

static void reply_write(struct srv *s, struct srv_conn *c, const struct result *r, int32_t xid)
{
	size_t bytes = r->err == ZK_OK ? state_answer_size(r) : 0;
	/* A repeated write weighs no more than its request, however long the remembered answer is. A
	 * client that retries asks for each answer once, so it stays far below this. */
	if (r->reply_zxid != r->zxid &&
		conn_output_bytes(c) > (size_t)2 * DISK_RESULTS_BYTES + s->config.unread_bytes) {
		reply_close_unread(s, c);
		return;
	}
	out_admit_result(c, bytes);
	struct rt_writer w = reply_begin(s, c, xid, r->reply_zxid, r->err, bytes);
	if (r->err == ZK_OK)
		state_answer_encode(&w, r);
}

static void request_result(struct srv *s, struct srv_conn *c, const struct result *r)
{
	ASSERT(c->writes.count > 0);
	struct inflight one = c->writes.ring[c->writes.first];
	ASSERT((uint32_t)r->number == one.number); /* S2: results come in order, each once */
	c->writes.first = (c->writes.first + 1) & (c->writes.cap - 1);
	c->writes.count--;
	c->writes.bytes -= one.bytes;
	s->in_flight--;
	s->in_flight_bytes -= one.bytes;
	fair_write_ends(s, &one);
	if (c->phase == CONN_FINISHED)
		return;
	ASSERT(one.op == r->op);
	conn_note_latency(s, c, one.since_ms);
	latency_note(&s->latency, one.op, one.input_us);
	s->stats.repeated += r->reply_zxid != r->zxid;
	s->stats.put_off += r->err == ZK_LATER;
	if (r->limit != COST_WITHIN_LIMITS)
		(void)request_refuse_costly(s, c, r->limit);
	full_note_result(s, c, r);
	reply_write(s, c, r, one.xid);
	if (conn_has_deferred(c))
		defer_schedule(s, c);
	if (c->phase == CONN_CLOSING && c->writes.count == 0)
		conn_finish(s, c);
	else if (c->phase == CONN_OPEN && c->in.len > c->in_at)
		conn_mark_ready(s, c);
}

/* False if it is not finished. */
static bool feed_result_seen(struct srv *s, const struct result *r)
{
	struct srv_conn *c = conn_by_token(s, r->conn);
	if (r->access.right != 0 || r->access.changed)
		access_result(s, c, r);
	if (r->kind == RESULT_SESSION)
		handshake_result(s, c, r);
	else if (c != NULL && r->kind == RESULT_READS)
		return defer_result(s, c, r);
	else if (c != NULL)
		request_result(s, c, r);
	return true;
}

/* The changes up to that zxid, as far as clients have room. */
static bool feed_changes(struct srv *s, const struct feed_batch *batch, int64_t zxid)
{
	for (; s->fed_changes < batch->change_count; s->fed_changes++) {
		int64_t of = batch->changes[s->fed_changes].zxid;
		if (of > zxid)
			break;
		s->zxid = of;
		s->fed_part = !feed_change_seen(s, batch, s->fed_changes);
		if (s->fed_part) {
			s->told_bytes = 0;
			return false;
		}
	}
	return true;
}

static bool change_is_light(const struct srv *s, const struct feed_batch *batch, uint32_t number)
{
	const struct change *ch = &batch->changes[number];
	struct srv_happened h;
	if (!change_is_node(ch))
		return ch->kind == CHANGE_SESSION_NUMBER || ch->kind == CHANGE_RESULTS ||
		       ch->kind == CHANGE_RESULTS_DROPPED;
	if (ch->node.has_new_acl && s->watch_count > 0)
		return false;
	if (ch->kind != CHANGE_STAT && (state_change_is_policy(ch) || state_change_is_accounts(ch)))
		return false;
	if (ch->node.key != NULL && s->key_watch_count > LIGHT_KEY_WATCHES)
		return false;
	return s->watch_count == 0 || !srv_happened_of(batch, number, s->config.hash_seed, &h) ||
	       watch_concerns_few(s, &h, LIGHT_WATCHES);
}

bool srv_feed_is_light(const struct srv *s, const struct feed_batch *batch)
{
	const struct feed_results *results = &batch->results[s->config.shard];
	bool light = batch->change_count <= LIGHT_CHANGES && results->count <= LIGHT_RESULTS;
	for (uint32_t i = 0; light && i < results->count; i++)
		light = results->v[i].kind != RESULT_READS;
	for (uint32_t i = 0; light && i < batch->change_count; i++)
		light = change_is_light(s, batch, i);
	return light;
}

bool srv_feed(struct srv *s, const struct feed_batch *batch)
{
	const struct feed_results *results = &batch->results[s->config.shard];
	s->level = batch->mark.level > DISK_OLDEST_LEVEL ? batch->mark.level : DISK_OLDEST_LEVEL;
	listings_answer(s);
	for (; s->fed_results < results->count; s->fed_results++) {
		const struct result *r = &results->v[s->fed_results];
		/* events up to a write's zxid leave before its reply, its own included */
		if (!feed_changes(s, batch, r->zxid))
			return false;
		s->zxid = r->zxid;
		if (!feed_result_seen(s, r))
			return false;
	}
	if (!feed_changes(s, batch, INT64_MAX))
		return false;
	s->fed_changes = s->fed_results = 0;
	if (s->keys != NULL)
		srv_keys_feed(s, batch);
	window_note_log_time(&s->fair.window, batch->last_time_ms);
	if (s->watchers_acls.count > 0)
		acl_memo_clear(&s->watchers_acls);
	s->zxid = batch->last_zxid;
	return true;
}
