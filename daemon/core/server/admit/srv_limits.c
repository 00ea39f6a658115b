/* The limits of roles in a shard: which tenants (srv_tenants.h) a connection counts against, and
 * what happens to it at their limits.
 *
 * T1  a connection's tenants are among the shard's declared ones, and have its watches
 * T2  a session counts from its handshake or login here until it ends or attaches again, whether
 *     or not it has a connection; so sessions that leak count, and so do those of HTTP callers
 * T3  a connection is in limits.delayed exactly while a tenant counts it as delayed
 * T4  no policy locks the super user out: a session that is over a limit at its handshake may
 *     still log in, and ends with its first other request or its connection
 * T5  a refused session's connection stays open until the session's end is applied; a client that
 *     heard of it earlier would attach at another member first, where it is never refused
 * T6  a session that is only for four-letter commands and whoAmI does not count, so that a team can look at
 *     its usage without changing it; any other request makes it an ordinary new session */
#include "daemon/core/server/srv_int.h"

#include "schema/runtime/rt_array.h"
#include "schema/runtime/rt_mem.h"

/* A request waits for at most this part of the time after which its client would give up, which
 * leaves space for serving it within a third. */
#define DELAY_DIVISOR 4

/* T2 */
struct counted_session {
	int64_t id;
	uint32_t generation;
	uint32_t tenant_count;
	struct tenant *tenants[];
};

static struct tenants *table_of(const struct srv *s) { return s->config.tenants; }

/* ---- sessions ---- */

static uint32_t session_hash(const struct srv *s, int64_t id)
{
	return (uint32_t)rt_hash_u64((uint64_t)id, s->config.hash_seed);
}

static struct counted_session *find_session(const struct srv *s, int64_t id)
{
	uint32_t hash = session_hash(s, id), at;
	struct counted_session *x = rt_set_first(&s->limits.sessions, hash, &at);
	while (x != NULL && x->id != id)
		x = rt_set_next(&s->limits.sessions, hash, &at);
	return x;
}

static struct tenant_list tenants_of(struct counted_session *x)
{
	return (struct tenant_list){ x->tenants, x->tenant_count };
}

static void session_free(struct srv *s, struct counted_session *x)
{
	tenants_add(table_of(s), tenants_of(x), POLICY_SESSIONS, -1);
	rt_free(x);
}

void limits_session_left(struct srv *s, int64_t session_id, uint32_t below_generation)
{
	struct counted_session *x = find_session(s, session_id);
	if (x == NULL || x->generation >= below_generation)
		return;
	rt_set_remove(&s->limits.sessions, session_hash(s, session_id), x);
	session_free(s, x);
}

void limits_forget_sessions(struct srv *s)
{
	uint32_t at = 0;
	for (struct counted_session *x; (x = rt_set_each(&s->limits.sessions, &at)) != NULL;)
		session_free(s, x);
	rt_set_done(&s->limits.sessions);
}

static bool has_tenant(struct tenant_list list, const struct tenant *tenant)
{
	for (uint32_t i = 0; i < list.count; i++)
		if (list.v[i] == tenant)
			return true;
	return false;
}

/* Counts the connection's session against those of its tenants that do not have it yet. False if
 * it is refusable, and one of them is full. */
static bool count_session(struct srv *s, const struct srv_conn *c, bool refusable)
{
	struct counted_session *old = find_session(s, c->session_id);
	struct tenant_list had = old != NULL ? tenants_of(old) : (struct tenant_list){ 0 };
	struct tenant_list has = c->limits.tenants;
	if (has.count == 0 || c->limits.only_words) /* T6 */
		return true;
	struct counted_session *x =
		rt_alloc(sizeof *x + (had.count + has.count) * sizeof(struct tenant *));
	ASSERT(c->session_id != 0);
	*x = (struct counted_session){ c->session_id, c->generation, had.count };
	for (uint32_t i = 0; i < had.count; i++)
		x->tenants[i] = had.v[i];
	for (uint32_t i = 0; i < has.count; i++)
		if (!has_tenant(had, has.v[i]))
			x->tenants[x->tenant_count++] = has.v[i];

	struct tenant_list added = { x->tenants + had.count, x->tenant_count - had.count };
	if (!refusable) {
		tenants_add(table_of(s), added, POLICY_SESSIONS, 1);
	} else if (!tenants_try_add(table_of(s), added, POLICY_SESSIONS)) {
		rt_free(x);
		return false;
	}
	if (old != NULL)
		rt_set_remove(&s->limits.sessions, session_hash(s, x->id), old);
	rt_free(old);
	rt_set_add(&s->limits.sessions, session_hash(s, x->id), x);
	return true;
}

/* A session that has written, here or elsewhere, may hold locks. No limit ends it. */
static bool is_refusable(const struct srv_conn *c)
{
	return c->generation == 1 && c->writes.number == c->auth.entries;
}

static void refuse_session(struct srv *s, struct srv_conn *c)
{
	ASSERT(is_refusable(c)); /* its close is its first write */
	conn_notice(s, c,
		"session refused: a role of this client has reached its limit of sessions; "
		"pando top shows which",
		0, NOTICE_WARN_BARE);
	handshake_close_session(s, c->session_id, c->generation, c->writes.number + 1);
	c->limits.over = false;
	c->limits.refused = true;
	c->phase = CONN_CLOSING; /* T5 */
}

/* For a session whose client is gone, or does not know its password yet. */
static void refuse_session_at_once(struct srv *s, struct srv_conn *c)
{
	refuse_session(s, c);
	conn_forget_session(s, c);
	conn_cut(s, c);
}

bool limits_admit_session(struct srv *s, struct srv_conn *c)
{
	c->limits.over = !count_session(s, c, is_refusable(c));
	if (c->limits.over && c->for_caller) /* a port's caller has logged in already */
		refuse_session_at_once(s, c);
	return c->phase != CONN_FINISHED;
}

bool limits_admit_login(struct srv *s, struct srv_conn *c)
{
	limits_assign(s, c);
	if (conn_by_session(s, c->session_id) != c)
		return true;
	if (srv_conn_is_super(s, c)) {
		c->limits.over = false;
		limits_session_left(s, c->session_id, UINT32_MAX);
	}
	if (!c->limits.over && !count_session(s, c, is_refusable(c)))
		refuse_session(s, c);
	return !c->limits.refused;
}

void limits_conn_closed(struct srv *s, struct srv_conn *c)
{
	if (c->limits.over && c->session_id != 0)
		refuse_session_at_once(s, c);
}

/* ---- watches ---- */

bool limits_admit_watch(struct srv *s, struct srv_conn *c, bool renewed)
{
	ASSERT(has_limits(c));
	/* A client that has moved here has been promised the watches that it brings. */
	if (renewed && c->generation > 1) {
		tenants_add(table_of(s), c->limits.tenants, POLICY_WATCHES, 1);
		return true;
	}
	if (tenants_try_add(table_of(s), c->limits.tenants, POLICY_WATCHES))
		return true;
	conn_notice(s, c,
		"watch refused: a role of this client has reached its limit of watches; "
		"pando top shows which",
		0, NOTICE_WARN_BARE);
	return false;
}

void limits_watch_removed(struct srv *s, const struct srv_conn *c)
{
	tenants_add(table_of(s), c->limits.tenants, POLICY_WATCHES, -1);
}

/* ---- rates ---- */

bool limits_is_delayed(const struct srv_conn *c) { return c->limits.release.at != 0; }

static void end_delay(struct srv *s, struct srv_conn *c)
{
	if (!limits_is_delayed(c))
		return;
	rt_heap_remove(&s->limits.delayed, &c->limits.release); /* T3 */
	ASSERT(c->limits.delayed_by != NULL);                   /* T3 */
	tenants_end_delay(table_of(s), c->limits.delayed_by);
	c->input_us = s->latency.now_us; /* the delay is not the server's latency */
	/* Some clients send nothing while replies keep coming. Our delay must not expire their sessions. */
	srv_heard(s, c);
}

/* Some clients drop a connection whose ping is not answered in time, however many other replies
 * they get. They all match it by its xid, so it may overtake. libpando would take that for a lost
 * reply, and is content with any other. */
void limits_answer_pings(struct srv *s, struct srv_conn *c)
{
	if (c->extended || c->internal || auth_is_missing(s, c, WIRE_OP_PING))
		return;
	uint8_t *input = c->in.p + c->in_at;
	size_t waiting = c->in.len - c->in_at, kept = c->limits.scanned_bytes, at = kept;
	ASSERT(kept <= waiting);
	while (waiting - at >= 4 && rt_load32(input + at) <= waiting - at - 4 &&
		conn_output_bytes(c) <= s->config.unread_bytes) {
		size_t bytes = 4 + (size_t)rt_load32(input + at);
		struct rt_reader r = rt_reader_of(input + at + 4, bytes - 4);
		struct wire_request_header h;
		if (wire_request_header_decode(&r, &h) == 0 && h.op == WIRE_OP_PING &&
			h.xid == WIRE_XID_PING) {
			reply_begin(s, c, h.xid, s->zxid, ZK_OK, 0);
			request_count(s, c, &h);
			if (c->sync.bytes > kept)
				c->sync.bytes -= c->sync.bytes - kept < bytes ? c->sync.bytes - kept
									      : bytes;
		} else {
			if (kept != at)
				memmove(input + kept, input + at, bytes);
			kept += bytes;
		}
		at += bytes;
	}
	if (kept != at)
		memmove(input + kept, input + at, waiting - at);
	c->in.len -= at - kept;
	c->limits.scanned_bytes = kept;
}

/* What keeps a session or a lease alive, or ends a session, is free. */
static bool is_free(const struct op_def *def, int32_t op)
{
	return def->route == OP_ROUTE_PING || def->route == OP_ROUTE_LOGIN ||
	       op == WIRE_OP_CLOSE_SESSION || op == WIRE_OP_PANDO_HANDSHAKE ||
	       op == WIRE_OP_PANDO_KEYS_RENEW;
}

bool limits_delay_request(struct srv *s, struct srv_conn *c, int32_t op, size_t body_bytes)
{
	ASSERT(has_limits(c));
	struct conn_limits *l = &c->limits;
	const struct op_def *def = op_def(op);
	if (l->only_words) { /* T6 */
		if (def->route == OP_ROUTE_LOGIN || def->route == OP_ROUTE_WORD ||
			op == WIRE_OP_WHO_AM_I || op == WIRE_OP_CLOSE_SESSION)
			return false;
		l->only_words = false;
		l->over = !count_session(s, c, is_refusable(c));
	}
	if (l->over && def->route != OP_ROUTE_LOGIN) { /* T4 */
		refuse_session(s, c);
		return true;
	}
	if (!l->charged && !is_free(def, op)) {
		int64_t most_ms = (c->grace.ms != 0 ? c->grace.ms : c->timeout_ms) / DELAY_DIVISOR;
		struct tenant_delay delay = tenants_charge(table_of(s), l->tenants,
			def->route == OP_ROUTE_WRITE ? body_bytes : 0, most_ms, s->now_ms);
		l->charged = true;
		l->delay_ms += (uint64_t)delay.wait_ms;
		l->delayed_by = delay.by;
		if (delay.by != NULL)
			rt_heap_put(&s->limits.delayed, &l->release, s->now_ms + delay.wait_ms);
	}
	if (limits_is_delayed(c))
		limits_answer_pings(s, c);
	return limits_is_delayed(c);
}

static int64_t next_release_ms(const struct srv *s)
{
	return s->limits.delayed.count > 0 ? s->limits.delayed.v[0]->key : INT64_MAX;
}

/* Nothing announces that the history has caught up or is stuck, or that another thread has freed memory. So the
 * requests that wait for either poll. */
int64_t srv_wake_at_ms(const struct srv *s)
{
	enum { HISTORY_POLL_MS = 5 };
	int64_t at_ms = next_release_ms(s);
	if (!rt_list_empty(&s->borrowers) && s->weigh_loans_ms < at_ms)
		at_ms = s->weigh_loans_ms;
	int64_t poll_ms = pool_has_waiters(s->branch)  ? s->now_ms + POOL_POLL_MS
			  : s->given.history_is_behind ? s->now_ms + HISTORY_POLL_MS
						       : INT64_MAX;
	return poll_ms < at_ms ? poll_ms : at_ms;
}

void limits_work(struct srv *s)
{
	while (next_release_ms(s) <= s->now_ms) {
		struct srv_conn *c =
			rt_list_entry(s->limits.delayed.v[0], struct srv_conn, limits.release);
		end_delay(s, c);
		if (c->phase != CONN_FINISHED)
			conn_mark_ready(s, c);
	}
}

/* ---- whose a connection is ---- */

static int64_t watches_of(const struct srv_conn *c)
{
	return (int64_t)c->watches.count + c->watches.key_count;
}

void limits_conn_done(struct srv *s, struct srv_conn *c)
{
	ASSERT(has_limits(c) || !limits_is_delayed(c)); /* T3 */
	if (c->limits.tenants.count == 0)
		return;
	end_delay(s, c);
	tenants_add(table_of(s), c->limits.tenants, POLICY_WATCHES, -watches_of(c));
	rt_free(c->limits.tenants.v);
	c->limits.tenants = (struct tenant_list){ 0 };
}

void limits_assign(struct srv *s, struct srv_conn *c)
{
	limits_conn_done(s, c);
	if (s->limits.declared.count == 0 || policy_mode(s->policy) == POLICY_OFF ||
		(c->internal && !c->for_caller))
		return;
	uint32_t count;
	const struct policy_limits *limits = policy_limits(s->policy, &count);
	const struct access_caller *who = conn_caller(s, c);
	struct tenant_list *list = &c->limits.tenants;
	ASSERT(count == s->limits.declared.count);
	for (uint32_t i = 0; i < count; i++) {
		if (who->is_super || !policy_limits_apply(&limits[i], &who->roles))
			continue;
		list->v = rt_array_grow(list->v, list->count, sizeof(struct tenant *));
		list->v[list->count++] = s->limits.declared.v[i];
	}
	tenants_add(table_of(s), *list, POLICY_WATCHES, watches_of(c)); /* T1 */
}

void limits_policy_changed(struct srv *s)
{
	struct tenant_list old = s->limits.declared;
	if (table_of(s) == NULL)
		return;
	s->limits.declared = tenants_declare(table_of(s), s->policy, s->zxid);
	for (uint32_t i = 0; i < s->conn_cap && old.count + s->limits.declared.count > 0; i++) {
		struct srv_conn *c = s->conns[i];
		if (c == NULL)
			continue;
		if (limits_is_delayed(c) && c->phase != CONN_FINISHED)
			conn_mark_ready(s, c);
		limits_assign(s, c);
		if (conn_by_session(s, c->session_id) != c)
			continue;
		limits_session_left(s, c->session_id, UINT32_MAX);
		c->limits.over = c->limits.over && has_limits(c);
		if (!c->limits.over)
			count_session(s, c, false);
	}
	tenants_release(table_of(s), old);
}

void limits_done(struct srv *s)
{
	ASSERT(s->limits.delayed.count == 0); /* T3: the connections are gone */
	limits_forget_sessions(s);
	if (table_of(s) != NULL)
		tenants_release(table_of(s), s->limits.declared);
	rt_heap_done(&s->limits.delayed);
}

void limits_describe(const struct srv_conn *c, struct srv_conn_info *info)
{
	size_t len = 0;
	for (uint32_t i = 0; i < c->limits.tenants.count; i++) {
		const char *role = tenant_role(c->limits.tenants.v[i]);
		if (len + 1 + strlen(role) >= sizeof info->limited_roles)
			break;
		if (len > 0)
			info->limited_roles[len++] = '+';
		memcpy(info->limited_roles + len, role, strlen(role) + 1);
		len += strlen(role);
	}
	info->delay_ms = c->limits.delay_ms;
	info->held = limits_is_delayed(c);
}
