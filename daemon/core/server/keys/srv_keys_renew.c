/* Renewals that are no log entries, and a lease's remaining time. The shard checks access, and then asks the leader
 * (daemon/core/node/node_renewals.c). The requests stay in the connection's input meanwhile, and one query covers
 * those that are pipelined there.
 *
 * A refusal follows a barrier, since this member may not have applied the lease's grant yet. A success needs none. */
#include "daemon/core/server/keys/srv_keys_int.h"

#include "schema/runtime/rt_mem.h"

/* is_final: the request is answered now, so a refusal is counted and logged. */
static bool may_write(struct key_pass *pass, uint32_t rights, struct rt_slice path,
	const struct znode *n, bool is_final)
{
	struct access access = conn_access(pass->s, pass->c, rights, path);
	bool permits = pass_node_permits(pass, access, n, WIRE_PERM_WRITE);
	if (is_final && access_report(pass->s, pass->c, access.roles, rights, path) && !permits)
		conn_audit_denied(pass->s, pass->c, "acl", path, false);
	return permits;
}

static bool may_read(struct key_pass *pass, const struct znode *lease)
{
	struct access access = conn_access(pass->s, pass->c, POLICY_LOOKUP, pass->space->root);
	return access.roles == POLICY_ALLOWED &&
	       pass_node_permits(pass, access, lease, WIRE_PERM_READ);
}

/* A renewal bypasses every limit, so it looks at one key only: see L2 in keyspace_lease.c. */
static bool may_renew(struct key_pass *pass, int64_t id, bool is_final)
{
	const struct znode *lease = keyspace_lease_node(pass->ks, id);
	if (!keyspace_lease_admits(pass->ks, id, conn_caller(pass->s, pass->c)))
		return false;
	struct keyspace_scan scan;
	keyspace_scan_lease(pass->ks, id, NULL, &scan);
	const struct rt_blob *first = keyspace_scan_next(&scan);
	if (first == NULL && pass->space->dialect == KEYS_DIALECT_ETCD && may_read(pass, lease))
		return true;
	if (!may_write(pass, POLICY_WRITE_WITHIN, pass->space->root, lease, is_final))
		return false;
	if (first == NULL)
		return true;
	struct rt_slice path = pass_path(pass, (struct keys_span){ .key = keyspace_key(first) });
	return may_write(pass, WIRE_PERM_WRITE, path, state_find(pass->view, path), is_final);
}

/* ---- Queries ---- */

/* Adds the requests of that operation which directly follow the one being served. Both operations' records begin with
 * a lease_request. */
static uint32_t add_pipelined(struct key_pass *pass, int32_t op, struct lease_item *items)
{
	const struct srv_conn *c = pass->c;
	struct rt_reader input = rt_reader_of(c->in.p + c->in_at, c->in.len - c->in_at);
	uint32_t count = 1;
	const struct frame_queue *queue = c->frames;
	uint32_t next = queue != NULL ? queue->first + 1 : 0;
	(void)rt_get_slice(&input);
	while (count < LEASE_QUERY_ITEMS && pass->steps-- > 0) {
		if (queue != NULL && next < queue->end) { /* the input then shows only one frame */
			input = rt_reader_of(queue->all[next]->bytes, queue->all[next]->len);
			next++;
		}
		struct rt_slice frame = rt_get_slice(&input);
		struct rt_reader r = rt_reader_of(frame.p, frame.len);
		struct wire_request_header h;
		struct keys_lease_request q;
		if (input.bad || wire_request_header_decode(&r, &h) != 0 || h.op != op ||
			keys_lease_request_decode(&r, &q) != 0 ||
			!rt_slice_eq(q.space.root, pass->space->root) ||
			q.space.dialect != pass->space->dialect ||
			q.space.flags != pass->space->flags)
			break;
		if (keyspace_lease_node(pass->ks, q.id) != NULL &&
			(!items[0].renews || may_renew(pass, q.id, false)))
			items[count++] =
				(struct lease_item){ .lease = keyspace_lease_ref(pass->ks, q.id),
					.renews = items[0].renews,
					.xid = h.xid };
	}
	return count;
}

static void ask_leader(
	struct key_pass *pass, const struct wire_request_header *h, struct lease_ref lease)
{
	struct lease_item items[LEASE_QUERY_ITEMS];
	items[0] = (struct lease_item){
		.lease = lease, .renews = h->op == WIRE_OP_PANDO_KEYS_RENEW, .xid = h->xid
	};
	uint32_t count = add_pipelined(pass, h->op, items);
	struct lease_query *query = rt_alloc(lease_query_bytes(count));
	*query = (struct lease_query){
		.shard = pass->s->config.shard, .conn = conn_token(pass->c), .count = count
	};
	memcpy(query->items, items, count * sizeof *items);
	message_add(pass->s, SRV_LEASES)->leases = query;
	pass->c->keys->asks_leader = true;
	rt_free(pass->c->keys->lease_answers); /* the new query covers those requests again */
	pass->c->keys->lease_answers = NULL;
}

void srv_lease_answer(struct srv *s, struct lease_query *query)
{
	struct srv_conn *c = conn_by_token(s, query->conn);
	if (c == NULL || c->phase == CONN_FINISHED) {
		rt_free(query);
		return;
	}
	ASSERT(c->keys->asks_leader && c->keys->lease_answers == NULL);
	c->keys->asks_leader = false;
	c->keys->lease_answers = query;
	c->keys->next_answer = 0;
	conn_mark_ready(s, c);
}

/* Uses up the answers up to that request's; all of them if it has none. */
static bool take_answer(struct conn_keys *keys, int32_t xid, struct lease_item *ret)
{
	while (keys->lease_answers != NULL) {
		struct lease_item item = keys->lease_answers->items[keys->next_answer++];
		if (keys->next_answer == keys->lease_answers->count) {
			rt_free(keys->lease_answers);
			keys->lease_answers = NULL;
		}
		if (item.xid == xid) {
			*ret = item;
			return true;
		}
	}
	return false;
}

bool barrier_has_passed(struct key_pass *pass)
{
	struct srv_conn *c = pass->c;
	return sync_passed(pass->s, c, 4 + (size_t)rt_load32(c->in.p + c->in_at));
}

enum served lease_ask_leader(struct key_pass *pass, const struct wire_request_header *h, int64_t id,
	int64_t *ret_remaining_ms)
{
	struct lease_ref lease = keyspace_lease_ref(pass->ks, id);
	struct lease_item answer;
	if (pass->c->keys->asks_leader)
		return WAIT_ANSWER;
	if (!take_answer(pass->c->keys, h->xid, &answer) ||
		answer.lease.granted_zxid != lease.granted_zxid) {
		ask_leader(pass, h, lease);
		return WAIT_ANSWER;
	}
	if (answer.remaining_ms == LEASE_UNDECIDED && pass_is_nonblocking(pass)) {
		pass_reply(pass, h->xid, pass_header(pass, KEYS_STATUS_WOULD_BLOCK), 0);
	} else if (answer.remaining_ms < 0) {
		pass->c->sync.bytes = 0; /* an earlier barrier may precede the lease's end */
		(void)barrier_has_passed(pass);
		return WAIT_BARRIER;
	}
	*ret_remaining_ms = answer.remaining_ms;
	return SERVED;
}

/* ---- KEYS_RENEW ---- */

enum served lease_renew_serve(
	struct key_pass *pass, const struct wire_request_header *h, struct rt_slice body)
{
	struct rt_reader r = rt_reader_of(body.p, body.len);
	struct keys_lease_request q;
	if (keys_lease_request_decode(&r, &q) != 0) {
		refuse_malformed(pass->s, pass->c, h);
		return SERVED;
	}
	pass_begin_slice(pass, 0);
	const struct znode *lease = keyspace_lease_node(pass->ks, q.id);
	int64_t remaining_ms = LEASE_UNCONFIRMED;
	enum served served = SERVED;
	if (lease != NULL && may_renew(pass, q.id, false))
		served = lease_ask_leader(pass, h, q.id, &remaining_ms);
	else if (!barrier_has_passed(pass))
		served = WAIT_BARRIER;
	if (served != SERVED || remaining_ms == LEASE_UNDECIDED)
		return served;

	if (lease == NULL) {
		pass_reply(pass, h->xid, pass_header(pass, KEYS_STATUS_LEASE_NOT_FOUND), 0);
	} else if (q.space.dialect == KEYS_DIALECT_ETCD &&
		   !keyspace_lease_admits(pass->ks, q.id, conn_caller(pass->s, pass->c))) {
		pass_reply(pass, h->xid, pass_header(pass, KEYS_STATUS_FOREIGN_LEASE), 0);
	} else if (!may_renew(pass, q.id, true)) {
		pass_refuse(pass, h, KEY_DENIED);
	} else {
		ASSERT(remaining_ms >= 0);
		struct keys_lease_state state =
			keyspace_lease_state(pass->ks, lease, pass->s->given.wall_ms);
		state.remaining_ms = remaining_ms;
		struct rt_writer w = pass_reply(pass, h->xid, pass_header(pass, KEYS_STATUS_OK),
			keys_lease_state_size(&state));
		keys_lease_state_encode(&w, &state);
	}
	return SERVED;
}
