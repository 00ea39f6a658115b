/* Operations that apply runs, alone or inside a multi: their decoders, and the one way to run them. */
#include "daemon/core/state/keys/keyspace_hooks.h"
#include "daemon/core/state/state_amend.h"
#include "daemon/core/state/state_txn.h"

#define DECODER(name, record, member) \
	static bool name(struct rt_reader *r, struct write *w) \
	{ \
		return wire_##record##_decode(r, &w->q.member) == 0; \
	}

DECODER(decode_create, create_request, create)
DECODER(decode_delete, delete_request, delete)
DECODER(decode_set, set_data_request, set)
DECODER(decode_set_acl, set_acl_request, set_acl)
DECODER(decode_check, check_version_request, check)
DECODER(decode_raise, raise_request, raise)
DECODER(decode_amend, amend_request, amend)
DECODER(decode_remove, remove_recursive_request, remove)
DECODER(decode_terminate, terminate_request, terminate)
DECODER(decode_purge, history_purge_request, purge)
DECODER(decode_parents, create_parents_request, parents)

#define KEYS_DECODER(name, record, member) \
	static bool name(struct rt_reader *r, struct write *w) \
	{ \
		return keys_##record##_decode(r, &w->q.member) == 0 && \
		       keyspace_is_valid(&w->q.member.space); \
	}

KEYS_DECODER(decode_keys_txn, txn_request, keys_write.request)
KEYS_DECODER(decode_keys_compact, compact_request, keys_compact)
KEYS_DECODER(decode_keys_open, open_request, keys_open)
KEYS_DECODER(decode_keys_grant, grant_request, keys_grant)
KEYS_DECODER(decode_keys_lease, lease_request, keys_lease)

static bool decode_keys_write(struct rt_reader *r, struct write *w)
{
	w->q.keys_write.terms = NO_TERMS;
	return decode_keys_txn(r, w) &&
	       (rt_left(r) < KEYS_TERMS_BYTES || keys_terms_decode(r, &w->q.keys_write.terms) == 0);
}

static bool decode_keys_attributes(struct rt_reader *r, struct write *w)
{
	return keys_attributes_request_decode(r, &w->q.keys_attributes) == 0;
}

/* createTTL's body is create's with the time behind it. */
static bool decode_create_ttl(struct rt_reader *r, struct write *w)
{
	struct wire_create_ttl_request q;
	if (wire_create_ttl_request_decode(r, &q) != 0)
		return false;
	w->q.create = (struct wire_create_request){ q.path, q.data, q.acl, q.flags };
	w->ttl_ms = q.ttl_ms;
	return true;
}

static bool decode_guarded_set(struct rt_reader *r, struct write *w)
{
	struct wire_guarded_set_request q;
	if (wire_guarded_set_request_decode(r, &q) != 0)
		return false;
	*w = (struct write){ WIRE_OP_SET_DATA, .q.set = q.set, .guard = { true, q.guard.guards, q.guard.mzxid } };
	return (q.guard.guards & ~(WIRE_GUARD_SECRET | WIRE_GUARD_CONTAINER)) == 0;
}

static bool decode_guarded_remove(struct rt_reader *r, struct write *w)
{
	struct wire_guarded_remove_request q;
	if (wire_guarded_remove_request_decode(r, &q) != 0)
		return false;
	*w = (struct write){ WIRE_OP_REMOVE_RECURSIVE, .q.remove = q.remove,
		.guard = { true, .zxid = q.guard.zxid } };
	return true;
}

/* A watch belongs to a connection, of which apply knows nothing. */
static bool decode_read(struct rt_reader *r, struct write *w)
{
	return wire_path_watch_request_decode(r, &w->q.read) == 0 && !w->q.read.watch;
}

static bool decode_if(struct rt_reader *r, struct write *w)
{
	return wire_if_request_decode(r, &w->q.branch) == 0 && compares_valid(w->q.branch.compares);
}

static bool decode_body(struct rt_reader *r, struct write *w)
{
	w->q.body = rt_slice_of(r->p, rt_left(r));
	return true;
}

static const struct {
	bool (*decode)(struct rt_reader *r, struct write *w);
	write_fn *run;
} functions[OP_ROWS] = {
#define APPLY(how, decoder, function, place, version) decoder, function
#define OP(name, request, server, apply, effect, names) [OP_ROW_##name] = { apply },
#include "daemon/core/state/op_table.def"
#undef OP
};

bool write_decode(struct rt_reader *r, struct write *w)
{
	const struct op_def *def = op_def(w->op);
	return def->apply != OP_APPLY_NONE && functions[def->row].decode(r, w) &&
	       (!def->has_path || w->q.path.p != NULL);
}

static void run_step(const struct op_context *c, struct write *w, write_fn *run)
{
	if (c->if_mzxid != NULL)
		resolve_if_mzxid(c, w);
	struct access access;
	if (!access_answers(c, w, &access)) {
		w->err = cost_before_step(c, w);
		if (w->err == ZK_OK)
			w->err = cost_after_step(c, run(c, w));
	}
	w->access = NULL;
	if (w->err != ZK_OK)
		provenance_failure(c, w->op, w->q.path, w->err);
}

static void run_steps(const struct op_context *c, struct write *w, write_fn *run)
{
	ASSERT(c->undo);
	w->err = run(c, w);
	/* A step that failed with the same error has named the node more exactly. */
	if (!txn_failed(w))
		txn_forget_failure(c);
	else if (c->entry != NULL && c->entry->err != w->err)
		provenance_failure(c, w->op, w->q.path, w->err);
}

void write_run(const struct op_context *c, struct write *w)
{
	const struct op_def *def = op_def(w->op);
	write_fn *run = functions[def->row].run;
	ASSERT(run != NULL);
	if (def->apply == OP_APPLY_STEP)
		run_step(c, w, run);
	else if (def->apply == OP_APPLY_WHOLE)
		w->err = run(c, w);
	else
		run_steps(c, w, run);
}
