/* What must be true of all servers together. Whoever applies an entry first says what it is; what it does to the tree
 * must be what the model says (sim_model.h), and all other servers have to agree. */
#include "tests/sim/sim.h"

#include "libclient/include/pando/pando.h"
#include "schema/disk_gen.h"
#include "schema/runtime/rt_hash.h"
#include "schema/runtime/rt_mem.h"
#include "tests/sim/sim_consul.h"
#include "tests/sim/sim_keys.h"
#include "tests/sim/sim_queries.h"
#include "tests/sim/sim_recipes.h"
#include "tests/sim/sim_reconfig.h"
#include "tests/sim/sim_roles.h"

struct check_proposal {
	struct check_proposal *next;
	uint64_t term, hash;
	int64_t made_us;
};

/* Clocks differ by 2 in 1000 at most (server_init), several of them are involved, and milliseconds are cut. */
int64_t check_clocks_ms(int32_t timeout_ms) { return (int64_t)timeout_ms * 2 * SIM_PPM_MAX / 1000000 + 3; }

uint64_t check_value(struct rt_slice data)
{
	return data.p != NULL ? rt_hash(data.p, data.len, 1) : 0;
}

void check_init(struct sim *sim)
{
	rt_set_init(&sim->check.sessions);
	rt_buf_init(&sim->check.audit_events, SIZE_MAX);
	model_init(&sim->check.model);
	recipes_check_init(sim);
	sim->check.consul = consul_model_new(sim);
	sim->check.compared = sim->check.model.tree.change_count;
}

void check_done(struct sim *sim)
{
	struct sim_check *k = &sim->check;
	uint32_t at = 0;
	for (void *x = rt_set_each(&k->sessions, &at); x != NULL;
		x = rt_set_each(&k->sessions, &at))
		rt_free(x);
	rt_set_done(&k->sessions);
	safety_done(&k->safety);
	for (uint32_t i = 0; i < k->name_count; i++)
		rt_free(k->names[i].was);
	rt_free(k->names);
	rt_buf_done(&k->audit_events);
	rt_free(k->events);
	for (uint64_t i = 0; i < k->entry_cap; i++) {
		for (struct check_proposal *p; (p = k->entries[i].proposals) != NULL; rt_free(p))
			k->entries[i].proposals = p->next;
	}
	rt_free(k->entries);
	recipes_check_done(sim);
	consul_model_free(k->consul);
	model_done(&k->model);
}

/* ---- entries ---- */

static struct check_entry *entry_at(struct sim_check *k, uint64_t index)
{
	if (index >= k->entry_cap) {
		uint64_t cap = k->entry_cap > 0 ? k->entry_cap : 4096;
		while (cap <= index)
			cap *= 2;
		k->entries = rt_realloc(k->entries, cap * sizeof *k->entries);
		memset(k->entries + k->entry_cap, 0, (cap - k->entry_cap) * sizeof *k->entries);
		k->entry_cap = cap;
	}
	return &k->entries[index];
}

/* Any of them may be committed in the end, not only that of the highest term. The payload is part of the identity,
 * since a sole voter that could not write its term down may lead again in it. */
static const struct check_proposal *proposal_of(struct sim *sim, const struct raft_entry *e)
{
	struct check_entry *x = entry_at(&sim->check, e->index);
	uint64_t hash = check_value(e->payload);
	struct check_proposal *p = x->proposals;
	while (p != NULL && (p->term != e->term || p->hash != hash))
		p = p->next;
	if (p == NULL) {
		p = rt_alloc(sizeof *p);
		*p = (struct check_proposal){ x->proposals, e->term, hash, sim->now_us };
		x->proposals = p;
	}
	return p;
}

void check_logs(struct sim_server *s, const struct raft_entry *e) { (void)proposal_of(s->sim, e); }

static void note_request(struct check_entry *x, struct rt_slice payload)
{
	struct rt_reader r = rt_reader_of(payload.p, payload.len);
	struct disk_entry_header h;
	struct disk_entry_request q;
	int rc = disk_entry_header_decode(&r, &h);
	ASSERT(rc == 0); /* it was applied */
	x->kind = h.kind;
	x->level = h.level;
	x->time_ms = h.time_ms;
	if (h.kind != DISK_ENTRY_KIND_REQUEST && h.kind != DISK_ENTRY_KIND_NUMBERED_REQUEST)
		return;
	rc = disk_entry_request_decode(&r, &q);
	ASSERT(rc == 0);
	x->session_id = q.session_id;
	x->generation = q.generation;
	x->number = q.number;
}

void check_applies(struct sim_server *s, const struct raft_entry *e)
{
	struct sim_check *k = &s->sim->check;
	struct node_status st = { 0 };
	if (e->index > k->safety.applied)
		node_status(s->p->node, &st);
	if (!safety_applies(&k->safety, s->id, st.term, e))
		return;
	struct check_entry *x = entry_at(k, e->index);
	x->made_us = proposal_of(s->sim, e)->made_us;
	note_request(x, e->payload);
	model_apply(&k->model, (int64_t)e->index, e->payload);
	recipes_check_entry(s->sim);
	k->forbidden += model_entry(&k->model, (int64_t)e->index)->result == ZK_NO_AUTH;
	if (e->payload.p[0] == DISK_ENTRY_KIND_MEMBERS)
		edits_check(s->sim, rt_slice_of(e->payload.p + DISK_ENTRY_HEADER_BYTES,
					    e->payload.len - DISK_ENTRY_HEADER_BYTES));
}

/* ---- what entries do ---- */

struct check_session *check_session(struct sim *sim, int64_t id)
{
	uint32_t hash = (uint32_t)rt_hash_u64((uint64_t)id, 1), at;
	struct check_session *x = rt_set_first(&sim->check.sessions, hash, &at);
	while (x != NULL && x->id != id)
		x = rt_set_next(&sim->check.sessions, hash, &at);
	return x;
}

void check_touch(struct sim *sim, int64_t session_id)
{
	struct check_session *x = check_session(sim, session_id);
	if (x != NULL)
		x->touched_us = sim->now_us;
}

static void session_ends(struct sim *sim, struct check_session *x, int64_t zxid)
{
	const struct check_entry *e = &sim->check.entries[zxid];
	x->closed = zxid;
	terminate_check_end(sim, x);
	if (terminate_was_forced(sim, x->id))
		return;
	for (uint32_t i = 0; i < sim->plan.clients; i++) {
		if (user_believes(&sim->clients[i], x->id) ||
			holder_session_left_ms(&sim->clients[i], x->id) > 0)
			sim_fail(sim, "session %llx ends, and client %u still believes in it",
				(unsigned long long)x->id, i);
		const struct sim_client *c = &sim->clients[i];
		if (holder_has_lock(c) && holder_session(c) == x->id && holder_must_know(c, x->id))
			sim_fail(sim, "session %llx ends before client %u is told that its lock is lost",
				(unsigned long long)x->id, i);
	}
	if (e->kind != DISK_ENTRY_KIND_SESSION_EXPIRE)
		return;
	sim->check.expired++;
	int64_t silent_us = e->made_us - x->touched_us;
	int64_t timeout_us = (x->timeout_ms - check_clocks_ms(x->timeout_ms)) * MS;
	sim_say(sim, "session %llx has expired, %lld ms after its last word",
		(unsigned long long)x->id, (long long)(silent_us / MS));
	if (silent_us < timeout_us && !grace_allows_expiry(sim, x, e->made_us))
		sim_fail(sim,
			"session %llx expires (entry %lld) although it was heard %lld ms before; its "
			"timeout is %d ms",
			(unsigned long long)x->id, (long long)zxid, (long long)(silent_us / MS),
			x->timeout_ms);
}

static void session_change(struct sim *sim, const struct change *ch)
{
	struct check_session *x = check_session(sim, ch->session.id);
	if (ch->kind == CHANGE_SESSION_CLOSED) {
		session_ends(sim, x, ch->zxid);
		return;
	}
	if (ch->kind != CHANGE_SESSION_OPENED && ch->kind != CHANGE_SESSION_ATTACHED)
		return;
	if (x == NULL) {
		x = rt_calloc(1, sizeof *x);
		x->id = ch->session.id;
		rt_set_add(&sim->check.sessions, (uint32_t)rt_hash_u64((uint64_t)x->id, 1), x);
	}
	x->generation = ch->session.generation;
	x->timeout_ms = ch->session.timeout_ms;
	x->number = 0;
	sim_say(sim, "session %llx is at server %u, with a timeout of %d ms", (unsigned long long)x->id,
		ch->session.server_id, x->timeout_ms);
	x->grace_over_us = 0;
	x->touched_us = sim->check.entries[ch->zxid].made_us;
}

/* ---- values ---- */

uint32_t check_name(struct sim *sim)
{
	struct sim_check *k = &sim->check;
	k->names = rt_realloc(k->names, (k->name_count + 1) * sizeof *k->names);
	k->names[k->name_count] = (struct check_name){ 0 };
	return k->name_count++;
}

bool check_was_written(const struct sim *sim, uint32_t name, uint64_t number)
{
	const struct check_name *n = &sim->check.names[name];
	return number < n->was_cap && n->was[number];
}

void check_answered(struct sim *sim, uint32_t name, uint64_t number)
{
	sim->check.names[name].answered = number;
}

static void value_written(struct sim *sim, const struct change *ch)
{
	struct rt_slice data = rt_blob_slice(ch->node.data);
	uint64_t part[2] = { 0 };
	if (ch->node.path.len < 3 || (ch->node.path.p[1] != 'k' && ch->node.path.p[1] != 'e'))
		return;
	if (data.len == 0)
		return; /* a keyspace's root, or a register that was created as a parent */
	int parts = 0;
	for (uint32_t i = 0; i < data.len; i++)
		if (data.p[i] == '.')
			parts++;
		else
			part[parts] = part[parts] * 10 + data.p[i] - '0';
	struct check_name *n = &sim->check.names[part[0]];
	uint64_t number = part[1];
	if (number <= n->written || number <= n->answered)
		sim_fail(sim, "entry %lld writes %.*s, after %llu, and after the answer to %llu",
			(long long)ch->zxid, (int)data.len, (const char *)data.p,
			(unsigned long long)n->written, (unsigned long long)n->answered);
	n->written = number;
	if (number >= n->was_cap) {
		uint64_t cap = 2 * number + 64;
		n->was = rt_realloc(n->was, cap);
		memset(n->was + n->was_cap, 0, cap - n->was_cap);
		n->was_cap = cap;
	}
	n->was[number] = 1;
}

/* Nobody has applied this before: so whoever has been told that it has the lock got it by an earlier entry. */
static void fence_written(struct sim *sim, const struct change *ch)
{
	int64_t fence = (int64_t)rt_load64(ch->node.data->bytes);
	if (fence < sim->check.fence)
		sim_fail(sim,
			"entry %lld writes with fencing number %lld, after %lld was given out",
			(long long)ch->zxid, (long long)fence, (long long)sim->check.fence);
}

/* ---- events ---- */

static void event_add(struct sim_check *k, const struct change *ch)
{
	if (k->event_count == k->event_cap) {
		k->event_cap = k->event_cap > 0 ? 2 * k->event_cap : 1024;
		k->events = rt_realloc(k->events, k->event_cap * sizeof *k->events);
	}
	k->events[k->event_count++] = (struct check_event){ .zxid = ch->zxid,
		.type = ch->kind == CHANGE_CREATED   ? PANDO_EVENT_CREATED
			: ch->kind == CHANGE_DELETED ? PANDO_EVENT_DELETED
						     : PANDO_EVENT_CHANGED,
		.path = check_value(ch->node.path) };
}

const struct check_event *check_event(const struct sim *sim, size_t i)
{
	return i < sim->check.event_count ? &sim->check.events[i] : NULL;
}

size_t check_first_event(const struct sim *sim, int64_t zxid)
{
	size_t i = sim->check.event_count;
	while (i > 0 && sim->check.events[i - 1].zxid > zxid)
		i--;
	return i;
}

/* The model's next creation, deletion or set up to that zxid, which it moves past; NULL if there is none. */
static const struct mtree_state *next_in_model(
	struct sim_check *k, int64_t zxid, struct rt_slice *ret_path)
{
	while (k->compared < k->model.tree.change_count) {
		const struct mtree_change *c = &k->model.tree.changes[k->compared];
		const struct mtree_state *state = &c->path->states[c->index];
		if (state->zxid > zxid)
			break;
		k->compared++;
		*ret_path = c->path->name;
		if (state->event != WIRE_EVENT_CHILDREN_CHANGED)
			return state;
	}
	return NULL;
}

/* Finds a wrong write at once, even if its reply is lost and nobody reads the node. */
static void compare_with_model(struct sim *sim, const struct change *ch)
{
	struct rt_slice path = rt_slice_str("nothing");
	const struct mtree_state *due = next_in_model(&sim->check, ch->zxid, &path);
	enum wire_event event = ch->kind == CHANGE_CREATED   ? WIRE_EVENT_CREATED
				: ch->kind == CHANGE_DELETED ? WIRE_EVENT_DELETED
							     : WIRE_EVENT_DATA_CHANGED;
	if (due == NULL)
		sim_fail(sim, "entry %lld changes %.*s, but in the model it does not (code %d)",
			(long long)ch->zxid, (int)ch->node.path.len, (const char *)ch->node.path.p,
			model_entry(&sim->check.model, ch->zxid)->result);
	if (due->event != event || !rt_slice_eq(path, ch->node.path))
		sim_fail(sim, "entry %lld causes event %d at %.*s, but in the model event %d at %.*s",
			(long long)ch->zxid, event, (int)ch->node.path.len,
			(const char *)ch->node.path.p, due->event, (int)path.len,
			(const char *)path.p);
	if (event == WIRE_EVENT_CREATED)
		model_note_id(&sim->check.model, ch->node.id, due->serial);
}

static void node_change(struct sim *sim, const struct change *ch)
{
	struct sim_check *k = &sim->check;
	const struct change_node *n = &ch->node;
	if (ch->kind != CHANGE_CREATED && ch->kind != CHANGE_DATA && ch->kind != CHANGE_DELETED)
		return;
	if (keys_has_path(n->path)) {
		if (keys_check_change(sim, ch))
			value_written(sim, ch);
		event_add(k, ch);
		return;
	}
	if (!rt_slice_is(n->path, "/zookeeper/config")) /* the model leaves membership out */
		compare_with_model(sim, ch);
	else
		reconfig_note_members(sim, ch);
	if (ch->kind != CHANGE_DELETED)
		value_written(sim, ch);
	else
		time_check_expiry(sim, ch);
	if (ch->kind == CHANGE_DATA && rt_slice_is(n->path, SIM_FENCED))
		fence_written(sim, ch);
	if (rt_slice_is(n->path, ROLES_PATH))
		k->policies++; /* no watcher may see it */
	else if (!rt_slice_is(n->path, ACCOUNTS_PATH) && !queries_deny(n->path, WIRE_PERM_READ))
		event_add(k, ch);
}

/* A session's writes come in its order, none left out. */
static void request_done(struct sim *sim, uint64_t index)
{
	const struct check_entry *e = &sim->check.entries[index];
	struct check_session *x = check_session(sim, e->session_id);
	if (e->session_id == 0 || x == NULL || e->generation != x->generation)
		return;
	if (e->level < sim->check.level)
		sim_fail(sim, "entry %llu is of level %u, after one of level %u",
			(unsigned long long)index, e->level, sim->check.level);
	sim->check.level = e->level;
	if (e->number > x->number + 1)
		sim_fail(sim,
			"entry %llu: write %llu of session %llx is applied after its write %llu",
			(unsigned long long)index, (unsigned long long)e->number,
			(unsigned long long)x->id, (unsigned long long)x->number);
	x->number = e->number > x->number ? e->number : x->number;
}

void check_applied(struct sim_server *s, const struct feed_batch *fb)
{
	struct sim *sim = s->sim;
	struct sim_check *k = &sim->check;
	struct check_entry *last = &k->entries[fb->last_zxid];
	if (last->digest == 0)
		last->digest = fb->mark.digest;
	else if (last->digest != fb->mark.digest)
		sim_fail(sim, "server %u has another state after entry %lld than others had", s->id,
			(long long)fb->last_zxid);
	if (fb->change_count > 0 && fb->changes[0].kind == CHANGE_REPLACED) {
		sim_say(sim, "server %u has taken over the state after entry %lld", s->id,
			(long long)fb->last_zxid);
		k->installs++;
		return;
	}
	uint32_t at = 0;
	while (at < fb->change_count && fb->changes[at].zxid <= (int64_t)k->applied)
		at++;
	while ((int64_t)k->applied < fb->last_zxid) {
		uint64_t index = ++k->applied;
		k->entries[index].applied_us = sim->now_us;
		/* a new leader's clock may be behind */
		if (k->entries[index].time_ms > k->time_ms)
			k->time_ms = k->entries[index].time_ms;
		for (; at < fb->change_count && fb->changes[at].zxid == (int64_t)index; at++) {
			const struct change *ch = &fb->changes[at];
			if (change_is_node(ch))
				node_change(sim, ch);
			else if (change_is_session(ch))
				session_change(sim, ch);
		}
		struct rt_slice path;
		if (next_in_model(k, (int64_t)index, &path) != NULL)
			sim_fail(sim, "entry %llu leaves %.*s alone, but in the model it changes it",
				(unsigned long long)index, (int)path.len, (const char *)path.p);
		keys_check_entry(sim, (int64_t)index);
		if (consul_is_on(sim))
			consul_check_entry(sim, (int64_t)index);
		request_done(sim, index);
		plan_committed(sim);
	}
}

/* ---- what clients ask ---- */

int64_t check_changed(struct sim *sim, uint32_t path, int64_t after)
{
	const char name[] = { '/', 'k', (char)('0' + path) };
	return mtree_next_change(&sim->check.model.tree, rt_slice_of(name, sizeof name), after);
}

bool check_sessions_over(struct sim *sim)
{
	uint32_t at = 0;
	for (struct check_session *x = rt_set_each(&sim->check.sessions, &at); x != NULL;
		x = rt_set_each(&sim->check.sessions, &at)) {
		bool alive = keys_is_carrier(sim, x->id);
		for (uint32_t i = 0; i < sim->plan.clients; i++)
			alive = alive || client_session(&sim->clients[i]) == x->id;
		alive = alive && model_session(&sim->check.model, x->id)->terminated == 0;
		if (!alive && x->closed == 0) {
			sim_say(sim, "session %llx is still there", (unsigned long long)x->id);
			return false;
		}
	}
	return true;
}
