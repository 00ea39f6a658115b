/* The writes that a client may send alone or, but for setACL, inside a multi: one decoder and one way to do them. */
#include "daemon/state/state_txn.h"

/* createTTL's body is create's with the time behind it. */
static bool create_ttl_decode(struct rt_reader *r, struct write *w)
{
	struct wire_create_ttl_request q;
	if (wire_create_ttl_request_decode(r, &q) != 0)
		return false;
	w->q.create = (struct wire_create_request){ q.path, q.data, q.acl, q.flags };
	w->ttl_ms = q.ttl_ms;
	return true;
}

bool write_decode(struct rt_reader *r, struct write *w)
{
	switch (w->op) {
	case WIRE_OP_CREATE:
	case WIRE_OP_CREATE2:
	case WIRE_OP_CREATE_CONTAINER:
		return wire_create_request_decode(r, &w->q.create) == 0 &&
		       w->q.create.path.p != NULL;
	case WIRE_OP_CREATE_TTL:
		return create_ttl_decode(r, w) && w->q.create.path.p != NULL;
	case WIRE_OP_DELETE:
		return wire_delete_request_decode(r, &w->q.delete) == 0 &&
		       w->q.delete.path.p != NULL;
	case WIRE_OP_SET_DATA:
		return wire_set_data_request_decode(r, &w->q.set) == 0 && w->q.set.path.p != NULL;
	case WIRE_OP_SET_ACL:
		return wire_set_acl_request_decode(r, &w->q.set_acl) == 0 &&
		       w->q.set_acl.path.p != NULL;
	case WIRE_OP_CHECK:
		return wire_check_version_request_decode(r, &w->q.check) == 0 &&
		       w->q.check.path.p != NULL;
	case WIRE_OP_PANDO_RAISE:
		return wire_raise_request_decode(r, &w->q.raise) == 0 && w->q.raise.path.p != NULL;
	default:
		return state_is_txn_op(w->op) && txn_decode(r, w);
	}
}

static void write_perform(const struct op_context *c, struct write *w)
{
	if (c->if_mzxid != NULL)
		resolve_if_mzxid(c, w);
	if (access_answers(c, w))
		return;
	switch (w->op) {
	case WIRE_OP_DELETE:
		w->err = op_delete(c, &w->q.delete);
		break;
	case WIRE_OP_SET_DATA:
		w->err = op_set(c, &w->q.set, &w->stat);
		break;
	case WIRE_OP_SET_ACL:
		w->err = op_set_acl(c, &w->q.set_acl, &w->stat);
		break;
	case WIRE_OP_CHECK:
		w->err = op_check(c, &w->q.check);
		break;
	case WIRE_OP_PANDO_RAISE:
		w->err = op_raise(c, &w->q.raise, &w->stat);
		break;
	default:
		w->err = op_create(c, w);
		break;
	}
}

void write_run(const struct op_context *c, struct write *w)
{
	write_perform(c, w);
	if (w->err != ZK_OK)
		provenance_failure(c, w->op, write_path(w), w->err);
}

bool state_creates(int32_t op)
{
	return op == WIRE_OP_CREATE || op == WIRE_OP_CREATE2 || op == WIRE_OP_CREATE_CONTAINER ||
	       op == WIRE_OP_CREATE_TTL || op == WIRE_OP_PANDO_CREATE_PARENTS;
}

bool state_answers_stat(int32_t op)
{
	return (state_creates(op) && op != WIRE_OP_CREATE) || op == WIRE_OP_SET_DATA ||
	       op == WIRE_OP_SET_ACL || op == WIRE_OP_PANDO_RAISE;
}

bool write_needs_multi(int32_t op) { return op == WIRE_OP_CHECK || op == WIRE_OP_PANDO_RAISE; }

bool state_decodes(int32_t op, struct rt_slice body)
{
	struct rt_reader r = rt_reader_of(body.p, body.len);
	if (op == WIRE_OP_CLOSE_SESSION)
		return true;
	if (op == WIRE_OP_MULTI)
		return multi_decodes(body);
	return !write_needs_multi(op) && write_decode(&r, &(struct write){ .op = op });
}

bool state_grows(int32_t op, struct rt_slice body)
{
	if (op == WIRE_OP_MULTI)
		return multi_grows(body);
	return state_creates(op) || op == WIRE_OP_SET_DATA || op == WIRE_OP_SET_ACL ||
	       op == WIRE_OP_PANDO_RAISE;
}

struct write_weight state_write_weight(int32_t op, struct rt_slice body, uint32_t data_bytes)
{
	struct txn_expansion sum = { 0 };
	if (op == WIRE_OP_MULTI) {
		multi_expand(&sum, body, data_bytes);
	} else if (state_is_txn_op(op)) {
		struct rt_reader r = rt_reader_of(body.p, body.len);
		struct write w = { .op = op };
		if (write_decode(&r, &w))
			txn_expand(&sum, &w, data_bytes);
	} else {
		return (struct write_weight){ body.len, body.len };
	}
	return txn_weight(&sum, body.len);
}
