/* The sequential model; see sim_model.h. The rules for sessions and for writes that are sent twice are those of
 * schema/disk.def and pando-protocol(7); the replies are ZooKeeper's. */
#include "tests/sim/sim_model.h"

#include "common/policy/accounts.h"
#include "schema/errors_gen.h"
#include "schema/runtime/rt_hash.h"
#include "schema/runtime/rt_mem.h"
#include "tests/lib/c/make.h"
#include "tests/sim/sim_queries.h"
#include "tests/sim/sim_roles.h"

#define REPLY_BYTES (1u << 20)

/* Declares `name` and decodes a record into it. A server has applied the entry, so it must be well formed. */
#define DECODE(reader, record, name)                                                               \
	struct record name;                                                                        \
	if (record##_decode(reader, &(name)) != 0)                                                 \
	UNREACHABLE("a committed entry holds no " #record)

void model_init(struct model *m)
{
	*m = (struct model){ 0 };
	mtree_init(&m->tree);
	rt_set_init(&m->sessions);
}

void model_done(struct model *m)
{
	uint32_t at = 0;
	for (struct model_session *s; (s = rt_set_each(&m->sessions, &at)) != NULL;) {
		rt_free(s->numbered);
		rt_free(s);
	}
	rt_set_done(&m->sessions);
	for (int64_t i = 0; i < m->zxid; i++) {
		rt_free(m->entries[i].payload);
		rt_buf_done(&m->entries[i].reply);
	}
	rt_free(m->entries);
	rt_free(m->serials);
	kmodel_done(&m->keys);
	mtree_done(&m->tree);
}

void model_note_id(struct model *m, int64_t id, int64_t serial)
{
	ASSERT(id >= (int64_t)m->serial_count);
	while ((int64_t)m->serial_count <= id) {
		m->serials = rt_array_grow(m->serials, m->serial_count, sizeof *m->serials);
		m->serials[m->serial_count++] = 0;
	}
	m->serials[id] = serial;
}

const struct model_entry *model_entry(const struct model *m, int64_t zxid)
{
	return zxid >= 1 && zxid <= m->zxid ? &m->entries[zxid - 1] : NULL;
}

/* ---- sessions ---- */

static uint32_t hash_of(int64_t session_id)
{
	return (uint32_t)rt_hash_u64((uint64_t)session_id, 1);
}

struct model_session *model_session(const struct model *m, int64_t id)
{
	uint32_t at;
	struct model_session *s = rt_set_first(&m->sessions, hash_of(id), &at);
	while (s != NULL && s->id != id)
		s = rt_set_next(&m->sessions, hash_of(id), &at);
	return s;
}

static struct model_session *live_session(const struct model *m, int64_t id)
{
	struct model_session *s = model_session(m, id);
	return s != NULL && s->ended == 0 ? s : NULL;
}

static void open_session(struct model *m, struct rt_reader *r)
{
	DECODE(r, disk_entry_session_open, q);
	struct model_session *s = rt_alloc(sizeof *s);
	*s = (struct model_session){ .id = (int64_t)q.server_id << 56 | m->zxid,
		.nonce = q.nonce,
		.generation = 1,
		.timeout_ms = q.timeout_ms,
		.first_change = m->tree.change_count };
	memcpy(s->passwd, q.passwd, sizeof s->passwd);
	rt_set_add(&m->sessions, hash_of(s->id), s);
}

static void attach_session(struct model *m, struct rt_reader *r)
{
	DECODE(r, disk_entry_session_attach, q);
	struct model_session *s = live_session(m, q.session_id);
	if (s == NULL || s->terminated != 0 || q.nonce == s->nonce ||
		!rt_slice_eq(q.passwd, rt_slice_of(s->passwd, sizeof s->passwd)))
		return;
	s->nonce = q.nonce;
	s->generation++;
	s->timeout_ms = q.timeout_ms;
	s->sent = 0;
}

/* Deletes its ephemeral nodes, oldest first. */
static void end_session(struct model *m, const struct mtree_txn *txn, struct model_session *s)
{
	s->ended = txn->zxid;
	for (size_t i = s->first_change; i < m->tree.change_count; i++) {
		const struct mtree_path *path = m->tree.changes[i].path;
		const struct mtree_state *then = &path->states[m->tree.changes[i].index];
		if (then->event != WIRE_EVENT_CREATED || then->stat.ephemeral_owner != s->id)
			continue;
		const struct mtree_state *now = mtree_get(&m->tree, path->name, MTREE_NOW);
		if (now != NULL && now->serial == then->serial) {
			int32_t err = mtree_delete(&m->tree, txn, path->name, -1);
			ASSERT(err == ZK_OK);
		}
	}
}

static void expire_session(struct model *m, const struct mtree_txn *txn, struct rt_reader *r)
{
	DECODE(r, disk_entry_session_expire, q);
	struct model_session *s = live_session(m, q.session_id);
	if (s != NULL && s->generation == q.generation)
		end_session(m, txn, s);
}

/* ---- time ---- */

/* Time elapses with the timestamps, but not across a step, and not with raft's own entries. */
static void advance_time(struct model *m, const struct disk_entry_header *h)
{
	bool step = h->flags & DISK_ENTRY_FLAG_CLOCK_STEP;
	if (m->first_step == 0) {
		m->time_ms = m->elapsed_ms = h->time_ms;
		m->first_step = step ? m->zxid : 0;
	} else if (step) {
		m->time_ms = h->time_ms;
	} else if (h->level >= DISK_CLOCK_LEVEL && h->kind != DISK_ENTRY_KIND_MEMBERS &&
		   h->time_ms > m->time_ms) {
		m->elapsed_ms += h->time_ms - m->time_ms;
		m->time_ms = h->time_ms;
	}
}

/* Since that entry. One from before the first step is at least as old as that step, whatever its timestamp says. */
static int64_t age_ms(const struct model *m, int64_t zxid)
{
	int64_t then_ms = model_entry(m, zxid)->elapsed_ms;
	if (zxid < m->first_step && then_ms > model_entry(m, m->first_step)->elapsed_ms)
		then_ms = model_entry(m, m->first_step)->elapsed_ms;
	return m->elapsed_ms - then_ms;
}

/* A container goes once it has had children, and a TTL node once it has not been set for that long; unless the node has
 * children, or was replaced after the leader looked. */
static void expire_node(struct model *m, const struct mtree_txn *txn, struct rt_reader *r)
{
	DECODE(r, disk_entry_node_expire, q);
	const struct mtree_state *n = mtree_get(&m->tree, q.path, MTREE_NOW);
	if (n == NULL)
		return; /* it is gone, or one of Consul's lock delays */
	ASSERT(q.node_id < (int64_t)m->serial_count); /* the leader has applied its creation */
	if (n->serial != m->serials[q.node_id])
		return;
	bool too_old = q.never_used_ms > 0 && age_ms(m, n->stat.czxid) >= q.never_used_ms;
	if (n->container ? n->next_sequence > 0 || too_old
			 : n->ttl_ms > 0 && age_ms(m, n->stat.mzxid) >= n->ttl_ms)
		(void)mtree_delete(&m->tree, txn, q.path, -1);
}

/* ---- writes ---- */

/* A write in progress. */
struct write {
	struct mtree *tree;
	const struct mtree_txn *txn;
	uint8_t level;
	struct rt_reader request;
	struct rt_buf *reply;
	struct rt_vec identities;
	uint8_t needed_level; /* of a multi */
};

static void reply_with_stat(struct write *w, struct rt_slice path)
{
	MAKE(w->reply, wire_stat, mtree_get(w->tree, path, MTREE_NOW)->stat);
}

static int32_t run_create(struct write *w, int32_t op)
{
	DECODE(&w->request, wire_create_request, q);
	int64_t ttl_ms = op == WIRE_OP_CREATE_TTL ? rt_get_i64(&w->request) : 0;
	struct rt_slice path;
	if (q.flags >= WIRE_CREATE_MODE_CONTAINER && w->level < 2)
		return ZK_BAD_ARGUMENTS; /* some member does not know containers and TTLs yet */
	if (rt_slice_is(q.path, ROLES_PATH) && w->level < 4)
		return ZK_INVALID_ACL; /* nor roles */
	if (roles_too_new(q.path, q.data, w->level))
		return ZK_BAD_ARGUMENTS;
	int32_t err = mtree_create(w->tree, w->txn, &q, ttl_ms, &path);
	if (err != ZK_OK)
		return err;
	MAKE(w->reply, wire_create_response, { path });
	if (op != WIRE_OP_CREATE)
		reply_with_stat(w, path);
	return ZK_OK;
}

static int32_t run_create_parents(struct write *w)
{
	DECODE(&w->request, wire_create_parents_request, q);
	struct wire_create_request node = { q.node.path, q.node.data, q.node.acl, q.node.flags };
	struct wire_create_request parent = { .data = q.parent_data, .flags = q.parent_flags };
	struct rt_slice path;
	int32_t err = mtree_create_ancestors(w->tree, w->txn, node.path, &parent);
	if (err == ZK_OK)
		err = mtree_create(w->tree, w->txn, &node, q.node.ttl_ms, &path);
	if (err != ZK_OK)
		return err;
	MAKE(w->reply, wire_create_response, { path });
	reply_with_stat(w, path);
	return ZK_OK;
}

/* A missing node is no failure, but takes the place of the part's header, which is in the reply already. */
static int32_t run_get(struct write *w)
{
	DECODE(&w->request, wire_path_watch_request, q);
	const struct mtree_state *node = mtree_get(w->tree, q.path, MTREE_NOW);
	if (node != NULL) {
		MAKE(w->reply, wire_get_data_response, { node->data, mtree_marked_stat(node) });
		return ZK_OK;
	}
	w->reply->len -= WIRE_MULTI_HEADER_BYTES;
	MAKE(w->reply, wire_multi_header, { .type = WIRE_OP_ERROR, .err = ZK_NO_NODE });
	MAKE(w->reply, wire_error_response, { ZK_NO_NODE });
	return ZK_OK;
}

static void need_level(struct write *w, uint8_t level)
{
	w->needed_level = level > w->needed_level ? level : w->needed_level;
}

static int32_t run_guarded_set(struct write *w)
{
	DECODE(&w->request, wire_guarded_set_request, q);
	const struct mtree_state *node = mtree_get(w->tree, q.set.path, MTREE_NOW);
	bool has_changed = node != NULL && q.guard.mzxid != -1 && q.guard.mzxid != node->stat.mzxid;
	if (roles_refuse_set(w->tree, w->identities, q.set.path))
		return ZK_NO_AUTH;
	int32_t err = mtree_set(w->tree, w->txn, &q.set);
	if (err != ZK_OK || has_changed)
		return err ?: ZK_BAD_VERSION;
	if (q.guard.guards & WIRE_GUARD_CONTAINER)
		mtree_persist(w->tree);
	reply_with_stat(w, q.set.path);
	return ZK_OK;
}

/* What this very transaction has created is its caller's own. */
static int32_t run_guarded_remove(struct write *w)
{
	DECODE(&w->request, wire_guarded_remove_request, q);
	size_t first = w->tree->change_count;
	int32_t err = mtree_delete_subtree(w->tree, w->txn, q.remove.path, q.remove.limit);
	for (size_t i = first; err == ZK_OK && i < w->tree->change_count; i++) {
		const struct mtree_change *change = &w->tree->changes[i];
		const struct wire_stat *was = &change->path->states[change->index - 1].stat;
		if (was->ephemeral_owner != 0 && was->czxid > q.guard.zxid &&
			was->czxid != w->txn->zxid)
			err = ZK_NEW_OWNER;
	}
	return err;
}

static int32_t run_txn_operation(struct write *w, int32_t op)
{
	if (op == WIRE_OP_PANDO_GUARDED_SET || op == WIRE_OP_PANDO_GUARDED_REMOVE) {
		need_level(w, 13);
		return op == WIRE_OP_PANDO_GUARDED_SET ? run_guarded_set(w) : run_guarded_remove(w);
	}
	need_level(w, 5);
	if (op == WIRE_OP_PANDO_CREATE_PARENTS)
		return run_create_parents(w);
	if (op == WIRE_OP_GET_DATA)
		return run_get(w);
	if (op == WIRE_OP_REMOVE_RECURSIVE) {
		DECODE(&w->request, wire_remove_recursive_request, q);
		return mtree_delete_subtree(w->tree, w->txn, q.path, q.limit);
	}
	if (op != WIRE_OP_CHECK_NOT_EXISTS)
		UNREACHABLE("the model does not cover this write");
	DECODE(&w->request, wire_check_version_request, q);
	return mtree_check(w->tree, q.path, q.version) == ZK_OK ? ZK_NODE_EXISTS : ZK_OK;
}

/* Reads one operation from the request and, if it succeeds, appends its part of the reply. */
static int32_t run_operation(struct write *w, int32_t op)
{
	if (op == WIRE_OP_CREATE || op == WIRE_OP_CREATE2 || op == WIRE_OP_CREATE_CONTAINER ||
		op == WIRE_OP_CREATE_TTL)
		return run_create(w, op);
	if (op == WIRE_OP_DELETE) {
		DECODE(&w->request, wire_delete_request, q);
		return mtree_delete(w->tree, w->txn, q.path, q.version);
	}
	if (op == WIRE_OP_CHECK) {
		DECODE(&w->request, wire_check_version_request, q);
		return mtree_check(w->tree, q.path, q.version);
	}
	if (op != WIRE_OP_SET_DATA)
		return run_txn_operation(w, op);
	DECODE(&w->request, wire_set_data_request, q);
	if (roles_refuse_set(w->tree, w->identities, q.path))
		return ZK_NO_AUTH;
	if (queries_deny(q.path, WIRE_PERM_WRITE) && mtree_get(w->tree, q.path, MTREE_NOW) != NULL)
		return ZK_NO_AUTH;
	if (w->level >= 4 && roles_too_new(q.path, q.data, w->level))
		return ZK_BAD_ARGUMENTS;
	int32_t err = mtree_set(w->tree, w->txn, &q);
	if (err == ZK_OK)
		reply_with_stat(w, q.path);
	return err;
}

/* Runs up to `most` operations, and returns the code of the first that fails. Those behind it are run only to find
 * their ends. */
static int32_t run_branch(struct write *w, uint32_t most)
{
	size_t changes_before = w->tree->change_count, reply_before = w->reply->len;
	uint32_t count = 0, failed = 0;
	int32_t result = ZK_OK;
	for (; count < most; count++) {
		DECODE(&w->request, wire_multi_header, h);
		if (h.done)
			break;
		bool as_create2 = h.type == WIRE_OP_CREATE_CONTAINER ||
				  h.type == WIRE_OP_PANDO_CREATE_PARENTS;
		int32_t answered_as = as_create2                            ? WIRE_OP_CREATE2
				      : h.type == WIRE_OP_PANDO_GUARDED_SET ? WIRE_OP_SET_DATA
				      : h.type == WIRE_OP_PANDO_GUARDED_REMOVE
					      ? WIRE_OP_REMOVE_RECURSIVE
					      : h.type;
		MAKE(w->reply, wire_multi_header, { .type = answered_as });
		int32_t err = run_operation(w, h.type);
		if (result == ZK_OK) {
			result = err;
			failed = count;
		}
	}
	if (result != ZK_OK) {
		mtree_roll_back(w->tree, changes_before);
		w->reply->len = reply_before;
		for (uint32_t i = 0; i < count; i++) {
			int32_t err = i > failed    ? ZK_RUNTIME_INCONSISTENCY
				      : i == failed ? result
						    : ZK_OK;
			MAKE(w->reply, wire_multi_header, { .type = WIRE_OP_ERROR, .err = err });
			MAKE(w->reply, wire_error_response, { err });
		}
	}
	return result;
}

/* Clients only ask whether a node still has an mzxid. */
static int32_t run_conditional(struct write *w)
{
	DECODE(&w->request, wire_if_request, q);
	struct rt_reader compares = rt_reader_of_vec(q.compares);
	DECODE(&compares, wire_compare, compare);
	ASSERT(q.compares.count == 1 && compare.target == WIRE_COMPARE_TARGET_MZXID &&
		compare.relation == WIRE_COMPARE_RELATION_EQUAL);
	const struct mtree_state *node = mtree_get(w->tree, compare.path, MTREE_NOW);
	bool holds = node != NULL && node->stat.mzxid == compare.number;
	need_level(w, 5);
	MAKE(w->reply, wire_multi_header, { .type = WIRE_OP_PANDO_IF });
	MAKE(w->reply, wire_if_response, { .first_false = holds ? -1 : 0 });
	size_t changes_before = w->tree->change_count, reply_before = w->reply->len;
	int32_t result = run_branch(w, q.then_count);
	if (!holds) {
		mtree_roll_back(w->tree, changes_before);
		w->reply->len = reply_before;
		result = run_branch(w, UINT32_MAX);
	}
	rt_store32(w->reply->p + reply_before - 4, (uint32_t)result); /* the if_response's err */
	return result;
}

static void run_multi(struct write *w, struct model_entry *e)
{
	size_t changes_before = w->tree->change_count;
	struct rt_reader behind_first = w->request;
	DECODE(&behind_first, wire_multi_header, first);
	if (first.type == WIRE_OP_PANDO_IF) {
		w->request = behind_first;
		e->result = run_conditional(w);
	} else {
		e->result = run_branch(w, UINT32_MAX);
	}
	MAKE(w->reply, wire_multi_header, { .type = -1, .done = true, .err = -1 });
	if (w->level < w->needed_level) {
		mtree_roll_back(w->tree, changes_before);
		rt_buf_clear(w->reply);
		e->err = e->result = ZK_MARSHALLING_ERROR;
	}
}

static void terminate(const struct model *m, struct model_session *s)
{
	s->terminated = s->terminated != 0 ? s->terminated : m->zxid;
	s->generation = UINT32_MAX;
}

static void terminate_revoked(struct model *m)
{
	const struct mtree_state *accounts =
		mtree_get(&m->tree, rt_slice_str(ACCOUNTS_PATH), MTREE_NOW);
	uint32_t at = 0;
	for (struct model_session *s;
		accounts != NULL && (s = rt_set_each(&m->sessions, &at)) != NULL;)
		if (s->ended == 0 && s->login.p != NULL &&
			memmem(accounts->data.p, accounts->data.len, s->login.p, s->login.len) ==
				NULL)
			terminate(m, s);
}

/* Only the super user sends these. */
static int32_t terminate_session(struct model *m, struct write *w, const struct model_session *own)
{
	DECODE(&w->request, wire_terminate_request, q);
	struct model_session *s = live_session(m, q.session_id);
	if (w->level < 6)
		return ZK_MARSHALLING_ERROR;
	if (s == NULL || s == own)
		return s == NULL ? ZK_NO_NODE : ZK_BAD_ARGUMENTS;
	MAKE(w->reply, wire_terminate_response, { s->timeout_ms });
	terminate(m, s);
	s->forced = q.now;
	if (q.now)
		end_session(m, w->txn, s);
	return ZK_OK;
}

static void write_keys(
	struct model *m, const struct mtree_txn *txn, uint8_t level, struct model_entry *e)
{
	struct wire_create_request root = { .path = rt_slice_str(SIM_KEYS_ROOT) };
	struct rt_reader r = rt_reader_of(e->request.p, e->request.len);
	DECODE(&r, keys_space, space);
	if (e->op == WIRE_OP_PANDO_KEYS_WRITE) { /* the member may have added its terms */
		DECODE(&r, keys_txn, sent);
		e->request.len -= (uint32_t)rt_left(&r);
		if (rt_left(&r) > 0) {
			DECODE(&r, keys_terms, terms);
			e->must_not_grow = !terms.may_grow;
		}
	}
	if (space.dialect == KEYS_DIALECT_CONSUL) {
		/* Its first write is a grant, which cannot fail. The rest is for sim_consul_model.c. */
		if (level >= DISK_KEYSPACE_LEVEL)
			(void)mtree_create(&m->tree, txn, &root, 0, &root.path);
		return;
	}
	bool existed = m->keys.exists;
	kmodel_write(&m->keys, m->zxid, e->op, e->request, &e->reply);
	if (m->keys.exists && !existed)
		(void)mtree_create(&m->tree, txn, &root, 0, &root.path);
}

static void expire_lease(struct model *m, struct rt_reader *r)
{
	DECODE(r, disk_entry_lease_expire, q);
	kmodel_expire(&m->keys, m->zxid, q.lease_id, q.renewed_zxid);
}

static void run_write(struct model *m, const struct mtree_txn *txn, uint8_t level,
	struct rt_vec identities, struct model_session *s, struct model_entry *e)
{
	struct write w = { &m->tree, txn, level, rt_reader_of(e->request.p, e->request.len),
		&e->reply, identities, 0 };
	if (e->op == WIRE_OP_CLOSE_SESSION) {
		end_session(m, txn, s);
	} else if (e->op == WIRE_OP_PANDO_TERMINATE_SESSION) {
		e->err = e->result = terminate_session(m, &w, s);
	} else if (kmodel_is_write(e->op)) {
		write_keys(m, txn, level, e);
	} else if (e->op == WIRE_OP_MULTI) {
		run_multi(&w, e);
	} else if (e->op == WIRE_OP_ERROR) {
		DECODE(&w.request, wire_error_response, refusal);
		e->err = e->result = refusal.err;
	} else {
		e->err = e->result = run_operation(&w, e->op);
	}
}

/* Whether the write is the session's next one. If not, sets the reply that says so, if any is due. */
static bool admit(struct model *m, const struct disk_entry_request *q, struct model_entry *e)
{
	struct model_session *s = live_session(m, q->session_id);
	if (s == NULL || s->generation != q->generation) {
		e->has_reply = true;
		e->err = e->result = s == NULL ? ZK_SESSION_EXPIRED : ZK_SESSION_MOVED;
		return false;
	}
	if (q->number != s->sent + 1)
		return false; /* forwarded twice, or ahead of one that was lost */
	s->sent++;
	if (e->number != 0) {
		if (e->number <= (int64_t)s->numbered_count)
			return false; /* retried: the reply is that of the first copy, zxid included */
		if (e->number > (int64_t)s->numbered_count + 1) {
			e->has_reply = true;
			e->err = e->result = ZK_LATER;
			return false;
		}
		s->numbered = rt_array_grow(s->numbered, s->numbered_count, sizeof *s->numbered);
		s->numbered[s->numbered_count++] = m->zxid;
	}
	e->has_reply = true;
	return true;
}

/* Each client has one account. */
static void note_login(struct model *m, const struct disk_entry_request *q, struct rt_reader *r,
	struct model_entry *e)
{
	DECODE(r, disk_entry_logins, logins);
	struct model_session *s = live_session(m, q->session_id);
	if (s != NULL && logins.is_refused)
		terminate(m, s);
	else if (s != NULL && admit(m, q, e))
		s->login = logins.hashes;
	e->has_reply = false;
}

static void apply_request(struct model *m, const struct disk_entry_header *h, struct rt_reader *r,
	struct model_entry *e)
{
	DECODE(r, disk_entry_request, q);
	if (h->kind == DISK_ENTRY_KIND_NUMBERED_REQUEST) {
		DECODE(r, wire_write_number, n);
		e->number = n.number;
	}
	e->session_id = q.session_id;
	e->op = q.op;
	e->request = rt_slice_of(r->p, rt_left(r));
	struct mtree_txn txn = { m->zxid, h->time_ms, q.session_id };
	if (q.op == WIRE_OP_AUTH)
		note_login(m, &q, r, e);
	else if (admit(m, &q, e))
		run_write(m, &txn, h->level, q.identities, model_session(m, q.session_id), e);
	terminate_revoked(m);
}

void model_apply(struct model *m, int64_t zxid, struct rt_slice payload)
{
	ASSERT(zxid == m->zxid + 1);
	m->entries = rt_array_grow(m->entries, (size_t)m->zxid, sizeof *m->entries);
	struct model_entry *e = &m->entries[m->zxid++];
	*e = (struct model_entry){ .payload =
					   memcpy(rt_alloc(payload.len), payload.p, payload.len) };
	rt_buf_init(&e->reply, REPLY_BYTES);
	struct rt_reader r = rt_reader_of(e->payload, payload.len);
	DECODE(&r, disk_entry_header, h);
	struct mtree_txn txn = { .zxid = zxid, .time_ms = h.time_ms };
	advance_time(m, &h);
	e->elapsed_ms = m->elapsed_ms;
	switch (h.kind) {
	case DISK_ENTRY_KIND_SESSION_OPEN:
		open_session(m, &r);
		break;
	case DISK_ENTRY_KIND_SESSION_ATTACH:
		attach_session(m, &r);
		break;
	case DISK_ENTRY_KIND_SESSION_EXPIRE:
		expire_session(m, &txn, &r);
		break;
	case DISK_ENTRY_KIND_NODE_EXPIRE:
		expire_node(m, &txn, &r);
		break;
	case DISK_ENTRY_KIND_LEASE_EXPIRE:
		expire_lease(m, &r);
		break;
	case DISK_ENTRY_KIND_REQUEST:
	case DISK_ENTRY_KIND_NUMBERED_REQUEST:
		apply_request(m, &h, &r, e);
		break;
	case DISK_ENTRY_KIND_NOOP:
	case DISK_ENTRY_KIND_MEMBERS:
		break;
	default:
		UNREACHABLE("the model does not cover this kind of entry");
	}
}
