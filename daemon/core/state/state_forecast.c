/* Tells from an entry, before it is applied, whether it is a mass deletion.
 *
 * An entry of a few bytes can delete 100,000 keys or ephemeral nodes, and the copies for the feed, the history and the
 * state file then take a large part of a small container. A member that knows in time can free that memory first.
 * Every other write is bounded by its own size or by WIRE_TXN_NODES_MAX.
 *
 * Not every reason for a refusal is checked, so the forecast can be too high. Apply does not depend on it. */
#include "daemon/core/state/keys/keyspace_hooks.h"
#include "daemon/core/state/state_int.h"

/* With its answer. Fewer keys that are larger than this can cost as much as many. */
#define TYPICAL_KEY_BYTES 1024u

static struct state_deletions of_session(const struct state *s, int64_t session_id)
{
	const struct session *x = session_find(s, session_id);
	return (struct state_deletions){ .ephemerals = x != NULL ? x->ephemeral_count : 0 };
}

static struct state_deletions of_write(const struct op_context *c, struct rt_vec identities,
	int64_t session_id, int32_t op, struct rt_reader *body)
{
	struct wire_terminate_request terminate;
	if (op == WIRE_OP_CLOSE_SESSION)
		return of_session(c->s, session_id);
	if (op == WIRE_OP_PANDO_TERMINATE_SESSION &&
		wire_terminate_request_decode(body, &terminate) == 0 && terminate.now)
		return of_session(c->s, terminate.session_id);
	return keyspace_forecast_write(c, identities, op, body);
}

static struct state_deletions of_request(
	struct state *s, uint8_t level, struct rt_reader *r, bool is_numbered)
{
	struct disk_entry_request request;
	struct wire_write_number number;
	struct wire_delegation delegation;
	if (disk_entry_request_decode(r, &request) != 0 ||
		(is_numbered && wire_write_number_decode(r, &number) != 0))
		return (struct state_deletions){ 0 };
	struct op_context c = {
		.s = s, .level = level, .session = session_find(s, request.session_id)
	};
	if (c.session == NULL)
		return (struct state_deletions){ 0 };
	if (request.op == WIRE_OP_PANDO_DELEGATED && wire_delegation_decode(r, &delegation) == 0)
		return of_write(&c, request.identities, delegation.session_id, delegation.op, r);
	return of_write(&c, request.identities, request.session_id, request.op, r);
}

static struct state_deletions of_entry(struct state *s, struct rt_slice payload)
{
	struct rt_reader r = rt_reader_of(payload.p, payload.len);
	struct disk_entry_header h;
	struct disk_entry_session_expire session;
	struct disk_entry_lease_expire lease;
	if (disk_entry_header_decode(&r, &h) != 0)
		return (struct state_deletions){ 0 };
	if (h.kind == DISK_ENTRY_KIND_REQUEST || h.kind == DISK_ENTRY_KIND_NUMBERED_REQUEST)
		return of_request(s, h.level, &r, h.kind == DISK_ENTRY_KIND_NUMBERED_REQUEST);
	if (h.kind == DISK_ENTRY_KIND_SESSION_EXPIRE &&
		disk_entry_session_expire_decode(&r, &session) == 0)
		return of_session(s, session.session_id);
	if (h.kind == DISK_ENTRY_KIND_LEASE_EXPIRE &&
		disk_entry_lease_expire_decode(&r, &lease) == 0)
		return keyspace_forecast_lease(keyspace_at(s, lease.keyspace), lease.lease_id);
	return (struct state_deletions){ 0 };
}

struct state_deletions state_forecast_deletions(
	struct state *s, struct rt_slice payload, uint64_t few)
{
	const struct state_deletions none = { 0 };
	if (s->counts.keyspace_keys <= few && s->counts.ephemerals <= few)
		return none;
	struct state_deletions found = of_entry(s, payload);
	bool is_large = found.keys + found.ephemerals > few ||
			found.key_bytes > few * TYPICAL_KEY_BYTES;
	return is_large ? found : none;
}
