/* Serves KEYS_LEASES. A long list is built in slices. Leases have no past revisions, so the list has what was there
 * throughout, and may or may not have what came or went meanwhile. */
#include "daemon/core/server/keys/srv_keys_int.h"

#include "schema/runtime/rt_mem.h"

struct lease_read {
	uint32_t restarts;
	struct rt_buf items; /* encoded: leases, or the keys of one */
	int32_t count;
	bool has_begun; /* the list of leases, at next_lease */
	struct state_place next_lease;
	struct rt_buf last_key;
	int64_t granted; /* the revision of the one lease, since its id can be used again */
	int64_t timed;   /* the same, once the leader has said how long it lasts: */
	int64_t remaining_ms;
};

void lease_read_free(struct lease_read *read)
{
	if (read == NULL)
		return;
	rt_buf_done(&read->items);
	rt_buf_done(&read->last_key);
	rt_free(read);
}

size_t lease_read_bytes(const struct lease_read *read)
{
	return read != NULL ? sizeof *read + read->items.cap + read->last_key.cap : 0;
}

static struct rt_vec items_of(const struct lease_read *read)
{
	return (struct rt_vec){ read->items.p, (uint32_t)read->items.len, read->count };
}

static void restart(struct lease_read *read)
{
	read->restarts++;
	read->count = 0;
	read->has_begun = false;
	rt_buf_clear(&read->items);
	rt_buf_clear(&read->last_key);
}

static uint32_t needed_right(const struct key_pass *pass)
{
	return pass->space->dialect == KEYS_DIALECT_ETCD ? POLICY_LOOKUP : POLICY_WRITE_WITHIN;
}

/* Leases are shown only to those who could use them. */
static bool may_read_node(struct key_pass *pass, const struct znode *n)
{
	struct access access = conn_access(pass->s, pass->c, needed_right(pass), pass->space->root);
	return pass_node_permits(pass, access, n, WIRE_PERM_READ) &&
	       (pass->space->dialect == KEYS_DIALECT_ETCD ||
		       pass_node_permits(pass, access, n, POLICY_WRITE_RIGHTS));
}

static bool admits(struct key_pass *pass, int64_t id)
{
	return keyspace_lease_admits(pass->ks, id, conn_caller(pass->s, pass->c));
}

/* As for a renewal, one key says whose a session is. A caller that has its id from a key may still ask who holds that.
 * etcd lists all ids. */
static bool is_listed(struct key_pass *pass, int64_t id)
{
	struct keyspace_scan scan;
	keyspace_scan_lease(pass->ks, id, NULL, &scan);
	if (scan.left == 0 || pass->space->dialect == KEYS_DIALECT_ETCD)
		return admits(pass, id);
	struct keys_span key = { .key = keyspace_key(keyspace_scan_next(&scan)) };
	struct rt_slice path = pass_path(pass, key);
	return pass_node_permits(pass, conn_access(pass->s, pass->c, WIRE_PERM_WRITE, path),
		state_find(pass->view, path), WIRE_PERM_WRITE);
}

static enum key_outcome list_leases(struct lease_read *read, struct key_pass *pass)
{
	const struct znode *directory = pass->ks != NULL ? keyspace_leases(pass->ks) : NULL;
	if (directory == NULL)
		return KEY_END;
	if (!may_read_node(pass, directory))
		return KEY_DENIED;
	if (read->has_begun && state_child_at(pass->view, read->next_lease) == NULL) {
		if (read->restarts == KEY_RESTARTS)
			return KEY_FORGOTTEN;
		restart(read);
	}
	if (!read->has_begun)
		read->next_lease = state_first_place(pass->view, directory);
	while (read->next_lease.handle != 0) {
		if (pass->steps <= 0 && read->has_begun)
			return KEY_PAUSED;
		const struct znode *n = state_child_at(pass->view, read->next_lease);
		if (!may_read_node(pass, n))
			return KEY_DENIED;
		struct keys_lease_state state =
			keyspace_lease_state(pass->ks, n, pass->s->given.wall_ms);
		if (is_listed(pass, state.lease.id)) {
			RT_APPEND(&read->items, keys_lease_state, &state);
			read->count++;
		}
		read->has_begun = true;
		read->next_lease = state_next_place(pass->view, n);
		pass->steps -= 2 + state.lease.note.len / KEY_STEP_BYTES;
	}
	return KEY_END;
}

static enum key_outcome list_keys(
	struct lease_read *read, struct key_pass *pass, const struct keys_lease_state *state)
{
	if (read->count > 0 && read->granted != state->revision) {
		if (read->restarts == KEY_RESTARTS)
			return KEY_FORGOTTEN;
		restart(read);
	}
	read->granted = state->revision;
	struct rt_slice after = rt_slice_of(read->last_key.p, read->last_key.len);
	struct keyspace_scan scan;
	keyspace_scan_lease(pass->ks, state->lease.id, after.len > 0 ? &after : NULL, &scan);
	for (const struct rt_blob *block; (block = keyspace_scan_next(&scan)) != NULL;) {
		struct rt_slice key = keyspace_key(block);
		if (!pass_roles_allow(pass, (struct keys_span){ .key = key }) ||
			!pass_may_read(pass, key, keyspace_scan_readers(&scan)))
			return KEY_DENIED;
		struct rt_writer w = rt_buf_writer(&read->items, 4 + (size_t)key.len);
		rt_put_slice(&w, key);
		read->count++;
		pass->steps -= 1 + key.len / KEY_STEP_BYTES;
		if (pass->steps <= 0) {
			rt_buf_clear(&read->last_key);
			rt_buf_slice(&read->last_key, key);
			return KEY_PAUSED;
		}
	}
	return KEY_END;
}

/* state: of the one lease that was asked for, or NULL. */
static void answer(const struct lease_read *read, const struct key_pass *pass, int32_t xid,
	struct keys_lease_state *state)
{
	struct keys_lease_list list = { items_of(read) };
	if (state != NULL) {
		state->keys = list.leases;
		list.leases = (struct rt_vec){ .count = 1 }; /* which follows */
	}
	struct rt_writer w = pass_reply(pass, xid, pass_header(pass, KEYS_STATUS_OK),
		keys_lease_list_size(&list) + (state != NULL ? keys_lease_state_size(state) : 0));
	keys_lease_list_encode(&w, &list);
	if (state != NULL)
		keys_lease_state_encode(&w, state);
}

/* Only the leader knows of renewals. Consul's sessions show no remaining time. */
static enum served find_remaining(struct lease_read *read, struct key_pass *pass,
	const struct wire_request_header *h, struct keys_lease_state *state)
{
	if (pass->space->dialect != KEYS_DIALECT_ETCD ||
		(pass->space->flags & KEYS_SPACE_FLAG_STALE) != 0)
		return SERVED;
	if (read->timed != state->revision) {
		enum served served =
			lease_ask_leader(pass, h, state->lease.id, &read->remaining_ms);
		if (served != SERVED)
			return served;
		read->timed = state->revision;
	}
	state->remaining_ms = read->remaining_ms;
	return SERVED;
}

bool lease_read_is_of_time(struct rt_slice body)
{
	struct rt_reader r = rt_reader_of(body.p, body.len);
	struct keys_leases_request q;
	return keys_leases_request_decode(&r, &q) == 0 && q.space.dialect == KEYS_DIALECT_ETCD &&
	       q.id != 0 && !q.keys;
}

bool lease_read_would_succeed(struct key_pass *pass, struct rt_slice body)
{
	struct rt_reader r = rt_reader_of(body.p, body.len);
	struct keys_leases_request q;
	const struct znode *lease = keys_leases_request_decode(&r, &q) == 0
					    ? keyspace_lease_node(pass->ks, q.id)
					    : NULL;
	return lease != NULL && may_read_node(pass, lease) && admits(pass, q.id);
}

static struct lease_read *lease_read_of(struct conn_keys *keys)
{
	if (keys->lease_read == NULL) {
		keys->lease_read = rt_calloc(1, sizeof *keys->lease_read);
		rt_buf_init(&keys->lease_read->items, SIZE_MAX);
		rt_buf_init(&keys->lease_read->last_key, SIZE_MAX);
	}
	return keys->lease_read;
}

enum served lease_read_serve(
	struct key_pass *pass, const struct wire_request_header *h, struct rt_slice body)
{
	struct rt_reader r = rt_reader_of(body.p, body.len);
	struct keys_leases_request q;
	if (keys_leases_request_decode(&r, &q) != 0) {
		refuse_malformed(pass->s, pass->c, h);
		return SERVED;
	}
	struct lease_read *read = lease_read_of(pass->c->keys);
	pass_begin_slice(pass, read->restarts);
	const struct znode *lease = q.id != 0 ? keyspace_lease_node(pass->ks, q.id) : NULL;
	struct keys_lease_state state = { 0 };
	enum key_outcome outcome = KEY_END;
	if (!access_allows(pass->s, pass->c, needed_right(pass), q.space.root) ||
		(lease != NULL && !(may_read_node(pass, lease) && admits(pass, q.id)))) {
		outcome = KEY_DENIED;
	} else if (q.id == 0) {
		outcome = list_leases(read, pass);
	} else if (lease == NULL) {
		pass_reply(pass, h->xid, pass_header(pass, KEYS_STATUS_LEASE_NOT_FOUND), 0);
		return SERVED;
	} else {
		state = keyspace_lease_state(pass->ks, lease, pass->s->given.wall_ms);
		enum served served = find_remaining(read, pass, h, &state);
		if (served != SERVED || read->remaining_ms == LEASE_UNDECIDED)
			return served;
		if (q.keys)
			outcome = list_keys(read, pass, &state);
	}

	/* Consul leaves out the sessions that a token may not see. */
	if (outcome == KEY_DENIED && q.space.dialect == KEYS_DIALECT_CONSUL)
		pass_reply(pass, h->xid, pass_header(pass, KEYS_STATUS_LEASE_NOT_FOUND), 0);
	else if (outcome == KEY_DENIED)
		pass_refuse(pass, h, outcome);
	else if (outcome == KEY_FORGOTTEN)
		reply_error(pass->s, pass->c, h->xid, h->op, ZK_THROTTLED_OP);
	else if (read->items.len > answer_bytes_max(pass->s))
		refuse_long_answer(pass->s, pass->c, h);
	else if (outcome == KEY_PAUSED)
		return WAIT_VIEW;
	else
		answer(read, pass, h->xid, lease != NULL ? &state : NULL);
	return SERVED;
}
