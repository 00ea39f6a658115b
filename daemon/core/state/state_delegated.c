/* Delegated writes: an entry of one session, the carrier, that acts for somebody else. It can name
 * the session that it is meant for, a condition on the node's mzxid, and an idempotency key. See
 * daemon/core/server/srv_internal.c for where such entries come from. */
#include "daemon/core/state/state_int.h"

/* Encodes the result as a delegated_response followed by the operation's own answer. */
static void respond(const struct op_context *c, struct result *r, uint8_t outcome, int32_t op,
	struct rt_slice answer)
{
	size_t bytes = WIRE_DELEGATED_RESPONSE_BYTES + (size_t)answer.len;
	struct rt_writer w = rt_writer_of(feed_alloc(c->fb, bytes), bytes);
	r->body = rt_slice_of(w.p, bytes);
	r->encoded = true;
	wire_delegated_response_encode(&w, &(struct wire_delegated_response){ outcome, op });
	rt_put_bytes(&w, answer.p, answer.len);
	ASSERT(!w.full && w.p == w.end);
}

/* Answers from the table of idempotency keys. False if the key is not in it. */
static bool replay(const struct op_context *c, const struct wire_delegation *d, struct result *r)
{
	struct wire_write_result first;
	if (!keyed_find(c, d->key.p, &first))
		return false;
	struct rt_reader reader = rt_reader_of(first.answer.p, first.answer.len);
	struct disk_keyed_answer kept;
	if (disk_keyed_answer_decode(&reader, &kept) != 0 ||
		!rt_slice_eq(kept.fingerprint, d->fingerprint)) {
		respond(c, r, WIRE_OUTCOME_KEY_REUSED, d->op, (struct rt_slice){ 0 });
		return true;
	}
	struct disk_keyed_owner owner;
	bool has_answer = disk_keyed_owner_decode(&reader, &owner) != 0 || owner.has_answer;
	r->reply_zxid = first.zxid;
	respond(c, r, has_answer ? WIRE_OUTCOME_REPLAYED : WIRE_OUTCOME_ANSWER_NOT_KEPT, kept.op,
		kept.answer);
	return true;
}

/* Asked before the write is applied, since afterwards its key must be kept. */
static bool has_space_for_key(const struct op_context *c)
{
	return c->level < DISK_KEY_SHARES_LEVEL ||
	       keys_make_room(c, keys_share_of(c), DISK_KEYED_SHORT_BYTES);
}

static void remember(
	const struct op_context *c, const struct wire_delegation *d, struct rt_slice answer)
{
	ASSERT(d->key.len == PASSWD_BYTES);
	bool shared = c->level >= DISK_KEY_SHARES_LEVEL;
	struct disk_keyed_owner owner = { .share = keys_share_of(c) };
	owner.has_answer = !shared || answer.len <= DISK_KEYED_SHORT_BYTES ||
			   keys_make_room(c, owner.share, answer.len);
	struct disk_keyed_answer kept = { d->fingerprint, d->op,
		owner.has_answer ? answer : rt_slice_str("") };
	size_t bytes = disk_keyed_answer_size(&kept) + (shared ? DISK_KEYED_OWNER_BYTES : 0);
	struct rt_writer w = rt_writer_of(feed_alloc(c->fb, bytes), bytes);
	struct rt_slice encoded = rt_slice_of(w.p, bytes);
	disk_keyed_answer_encode(&w, &kept);
	if (shared)
		disk_keyed_owner_encode(&w, &owner);
	ASSERT(!w.full && w.p == w.end);
	keyed_add(c, d->key.p, encoded);
}

static bool is_valid(const struct wire_delegation *d)
{
	/* A close cannot have an idempotency key: its own results would take the row that the key needs. */
	if (d->op == WIRE_OP_CLOSE_SESSION)
		return d->session_id != 0 && d->key.len == 0;
	return d->op != WIRE_OP_PANDO_DELEGATED && (d->key.len == 0 || d->key.len == PASSWD_BYTES);
}

void apply_delegated(const struct op_context *carrier, struct rt_slice body, struct result *r)
{
	/* A delegated request is never inside a multi or another delegated request. */
	ASSERT(!carrier->undo && carrier->if_mzxid == NULL);
	struct rt_reader reader = rt_reader_of(body.p, body.len);
	struct wire_delegation d;
	if (wire_delegation_decode(&reader, &d) != 0 || !is_valid(&d)) {
		r->err = ZK_MARSHALLING_ERROR;
		return;
	}
	if (d.key.len > 0 && replay(carrier, &d, r))
		return;
	if (d.key.len > 0 && !has_space_for_key(carrier)) {
		respond(carrier, r, WIRE_OUTCOME_NO_ROOM_FOR_KEY, d.op, (struct rt_slice){ 0 });
		return;
	}
	struct op_context c = *carrier;
	c.if_mzxid = d.if_mzxid >= 0 ? &d.if_mzxid : NULL;
	if (d.session_id != 0) {
		if (!state_has_session(c.s, d.session_id, d.passwd) ||
			!logins_of_caller(&c, session_find(c.s, d.session_id))) {
			provenance_cause(&c, WIRE_CAUSE_REQUEST);
			provenance_failure(&c, d.op, (struct rt_slice){ 0 }, ZK_SESSION_EXPIRED);
			respond(&c, r, WIRE_OUTCOME_NO_SESSION, d.op, (struct rt_slice){ 0 });
			return;
		}
		c.session = session_find(c.s, d.session_id);
		ASSERT(c.session != NULL && !session_is_terminated(c.session));
		if (c.entry != NULL)
			c.entry->session_id = d.session_id;
	}

	struct result inner = { .op = d.op };
	apply_operation(&c, d.op, rt_slice_of(reader.p, rt_left(&reader)), &inner);
	r->err = inner.err;
	r->access = inner.access;
	r->limit = inner.limit;
	if (inner.err != ZK_OK)
		return;
	size_t bytes = state_answer_size(&inner);
	struct rt_writer w = rt_writer_of(feed_alloc(c.fb, bytes), bytes);
	struct rt_slice answer = rt_slice_of(w.p, bytes);
	state_answer_encode(&w, &inner);
	ASSERT(!w.full);
	/* What was refused changed nothing, so its retry is simply checked again. */
	if (d.key.len > 0 && !(d.op == WIRE_OP_MULTI && multi_was_refused(answer)))
		remember(&c, &d, answer);
	respond(&c, r, WIRE_OUTCOME_APPLIED, d.op, answer);
}

static void resolve_if_czxid(const struct op_context *c, struct wire_set_acl_request *q)
{
	uint32_t handle = tree_find(c->s, q->path);
	if (handle == 0)
		return;
	struct base_stat stat;
	state_stat_of(c->s, tree_at(c->s, handle), &stat);
	if (stat.czxid != *c->if_mzxid)
		q->version = stat.aversion == 0 ? 1 : 0;
}

void resolve_if_mzxid(const struct op_context *c, struct write *w)
{
	if (w->op == WIRE_OP_SET_ACL && c->level >= DISK_ACL_TAG_LEVEL)
		resolve_if_czxid(c, &w->q.set_acl);
	if (w->op != WIRE_OP_SET_DATA && w->op != WIRE_OP_DELETE)
		return;
	bool set = w->op == WIRE_OP_SET_DATA;
	int32_t *version = set ? &w->q.set.version : &w->q.delete.version;
	uint32_t handle = tree_find(c->s, set ? w->q.set.path : w->q.delete.path);
	if (*version != (int32_t)WIRE_VERSION_BY_MZXID || handle == 0)
		return;
	/* The operation then fails in its usual order, so the condition tells nothing to a caller
	 * who lacks permission. */
	struct written now = znode_written(tree_at(c->s, handle));
	*version = now.mzxid == *c->if_mzxid ? -1 : now.version == 0 ? 1 : 0;
}
