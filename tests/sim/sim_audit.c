#include "tests/sim/sim_audit.h"

#include <stdio.h>
#include <stdlib.h>

#include "daemon/audit/audit_queue.h"
#include "daemon/disk/data/data.h"
#include "schema/runtime/rt_hash.h"
#include "schema/runtime/rt_mem.h"
#include "tests/sim/sim_keys.h"
#include "tests/sim/sim_roles.h"

#define AMPLE_BYTES (64U << 20)
#define SMALL_BYTES 4096U

/* The end of the file. */
struct place {
	struct audit_progress progress;
	size_t change; /* the first of the model's that it does not account for */
};

struct sim_audit {
	struct sim_server *server;
	struct rt_rand rand;
	struct place written, kept; /* the latter by a crash */
	int64_t consumed_zxid;      /* a state file that is ahead of this came by a snapshot */
	int64_t excused_zxid;       /* up to here the feed may have skipped entries */

	/* Of the process. */
	struct audit_queue *queue;
	bool is_small, may_be_corrupt, has_started;
};

static bool is_on(const struct sim *sim)
{
	return sim->seed % 3 == 1 || sim->part->scenario != NULL;
}

static bool one_in(struct sim_audit *a, int64_t n) { return sim_draw(&a->rand, n) == 0; }

static struct audit_time time_at(const struct sim_audit *a)
{
	return (struct audit_time){ a->server->p->now_ms, a->server->p->wall_ms };
}

/* ---- lines ---- */

/* The value of a field, without quotes; empty if there is none. Those that are read here need no escapes. */
static struct rt_slice field(const char *line, const char *name)
{
	char key[32];
	int len = snprintf(key, sizeof key, ",\"%s\":", name);
	const char *at = strstr(line, key);
	if (at == NULL)
		return rt_slice_str("");
	at += len + (at[len] == '"');
	return rt_slice_of(at, strcspn(at, "\","));
}

static int64_t number(const char *line, const char *name)
{
	return (int64_t)strtoull((const char *)field(line, name).p, NULL, 0);
}

static _Noreturn void wrong(const struct sim_audit *a, const char *what, const char *line)
{
	sim_fail(a->server->sim, "server %u's audit log %s, at zxid %lld%s", a->server->id, what,
		(long long)a->written.progress.position.zxid, line);
}

/* The model's next change that needs a line, up to that zxid; or NULL. */
static const struct mtree_change *next_due(struct sim_audit *a, int64_t zxid)
{
	const struct mtree *tree = &a->server->sim->check.model.tree;
	for (; a->written.change < tree->change_count; a->written.change++) {
		const struct mtree_change *c = &tree->changes[a->written.change];
		const struct mtree_state *state = &c->path->states[c->index];
		if (state->zxid > 0 && state->event != WIRE_EVENT_CHILDREN_CHANGED)
			return state->zxid <= zxid ? c : NULL;
	}
	return NULL;
}

static void check_complete(struct sim_audit *a, int64_t zxid)
{
	if (!server_is_foreign(a->server) && next_due(a, zxid) != NULL)
		wrong(a, "has left out a change", "");
}

static const char *operation_of(const struct mtree_change *c)
{
	enum wire_event event = c->path->states[c->index].event;
	if (rt_slice_is(c->path->name, ROLES_PATH))
		return event == WIRE_EVENT_DELETED ? "deleteRoles" : "setRoles";
	if (rt_slice_is(c->path->name, ACCOUNTS_PATH))
		return "setAccounts";
	if (event == WIRE_EVENT_CREATED)
		return "create";
	return event == WIRE_EVENT_DELETED ? "delete" : "setData";
}

/* A1 */
static void check_change(struct sim_audit *a, int64_t zxid, const char *shared, const char *line)
{
	struct sim_check *k = &a->server->sim->check;
	check_complete(a, zxid - 1);
	const struct mtree_change *due = next_due(a, zxid);
	if (due == NULL || !rt_slice_eq(field(line, "znode"), due->path->name) ||
		!rt_slice_is(field(line, "operation"), operation_of(due)))
		wrong(a, "has a change that is not the next", line);
	int64_t session_id = k->entries[zxid].session_id;
	if (session_id != 0 && field(shared, "via").len == 0 && field(shared, "cause").len == 0 &&
		(number(shared, "session") ?: number(line, "session")) != session_id)
		wrong(a, "names another session", shared);
	a->written.change++;
	k->audited++;
}

/* A2 */
static void check_gap(struct sim_audit *a, int64_t zxid, const char *line)
{
	if (rt_slice_is(field(line, "reason"), "overflow") ? !a->is_small : zxid > a->excused_zxid)
		wrong(a, "has a gap without a reason", line);
	int64_t first = number(line, "first_zxid");
	check_complete(a, first != 0 ? first - 1 : zxid);
	while (next_due(a, zxid) != NULL)
		a->written.change++;
}

static void check_line(struct sim_audit *a, bool of_entry, const char *shared, const char *line)
{
	int64_t zxid = a->written.progress.position.zxid;
	struct rt_slice path = field(line, "znode");
	if (rt_slice_is(field(line, "operation"), "gap"))
		check_gap(a, zxid, line);
	else if (of_entry && path.len > 0 && !keys_has_path(path) &&
		 rt_slice_is(field(line, "result"), "success") && field(line, "reason").len == 0)
		check_change(a, zxid, shared, line);
}

/* ---- the writer ---- */

static const char *take_line(struct audit_batch *b)
{
	char *line = (char *)b->records.p + b->at;
	char *end = memchr(line, '\n', b->records.len - b->at);
	*end = '\0';
	b->at += (size_t)(end + 1 - line);
	return line;
}

static void write_lines(struct sim_audit *a)
{
	struct audit_batch b = audit_queue_take(a->queue, time_at(a));
	while (b.at < b.records.len) {
		memcpy(&b.record, b.records.p + b.at, sizeof b.record);
		b.at += sizeof b.record;
		const char *shared = take_line(&b);
		for (uint32_t left = b.record.lines; left > 0; left--) {
			const char *line = take_line(&b);
			a->written.progress = b.progress;
			a->written.progress.position = b.record.position;
			a->written.progress.position.more += left - 1;
			if (!server_is_foreign(a->server))
				check_line(a, b.record.of_entry, shared, line);
			/* Mostly in the middle of an entry, which is the hard case. */
			if (a->written.progress.position.more > 0 || one_in(a, 16))
				a->kept = a->written;
		}
	}
	a->written.progress = b.progress;
	check_complete(a, audit_covered_zxid(b.progress.position));
	audit_queue_written(a->queue, &b);
}

static void tap_begin(void *arg, const struct state *view, int64_t time_ms)
{
	struct sim_audit *a = arg;
	int64_t zxid = state_zxid(view);
	if (zxid > a->excused_zxid && (a->may_be_corrupt || zxid > a->consumed_zxid))
		a->excused_zxid = zxid;
	audit_queue_begin(a->queue, zxid, time_at(a));
}

static void tap_consume(void *arg, const struct feed_batch *fb, const struct state *view)
{
	struct sim_audit *a = arg;
	if (fb->change_count > 0 && fb->changes[0].kind == CHANGE_REPLACED)
		a->excused_zxid = fb->last_zxid;
	a->consumed_zxid = state_zxid(view);
	audit_queue_feed(a->queue, fb, time_at(a));
	if (one_in(a, 4))
		write_lines(a);
}

static bool tap_allows_flush(void *arg, int64_t zxid, bool urgent)
{
	struct sim_audit *a = arg;
	if (!a->has_started || one_in(a, 2)) {
		write_lines(a);
		audit_queue_synced(a->queue);
		a->kept = a->written;
	}
	return audit_queue_synced_zxid(a->queue) >= zxid;
}

/* ---- A3 ---- */

static uint64_t event_key(
	int64_t session_id, enum audit_kind kind, int32_t op, struct rt_slice path)
{
	uint64_t key = rt_hash_u64((uint64_t)session_id, (uint64_t)kind << 32 | (uint32_t)op);
	return path.len > 0 ? rt_hash(path.p, path.len, key) : key;
}

static void record_event(void *arg, const struct audit_event *e)
{
	struct sim_server *s = arg;
	uint64_t key = event_key(e->session_id, e->kind, e->op, e->path);
	rt_buf_put(&s->sim->check.audit_events, &key, sizeof key);
	/* A process that was replaced reports here too, while its successor may be down. */
	if (s->audit->queue != NULL)
		audit_queue_event(s->audit->queue, e, time_at(s->audit));
}

void audit_check_event(
	struct sim *sim, int64_t session_id, enum audit_kind kind, int32_t op, struct rt_slice path)
{
	if (!is_on(sim))
		return;
	struct rt_buf *all = &sim->check.audit_events;
	uint64_t key = event_key(session_id, kind, op, path);
	void *found = all->len > 0 ? memmem(all->p, all->len, &key, sizeof key) : NULL;
	if (found == NULL)
		sim_fail(sim, "operation %d of session %llx on %.*s is missing from the audit log",
			op, (unsigned long long)session_id, (int)path.len, (const char *)path.p);
	all->len -= sizeof key;
	memmove(found, all->p + all->len, sizeof key);
	sim->check.audited++;
}

/* ---- life cycle ---- */

void audit_new(struct sim_server *s)
{
	if (!is_on(s->sim))
		return;
	audit_free(s);
	s->audit = rt_calloc(1, sizeof *s->audit);
	s->audit->server = s;
	rt_rand_seed(&s->audit->rand, rt_hash_u64(~s->sim->seed, s->id));
}

void audit_free(struct sim_server *s)
{
	audit_close(s);
	rt_free(s->audit);
	s->audit = NULL;
}

void audit_open(struct sim_server *s, struct data *data, bool may_be_corrupt)
{
	struct sim_audit *a = s->audit;
	if (a == NULL)
		return;
	a->written = a->kept;
	a->is_small = one_in(a, 4);
	a->may_be_corrupt = may_be_corrupt;
	a->has_started = false;
	a->queue = audit_queue_new(
		&(struct audit_queue_options){ .max_bytes = a->is_small ? SMALL_BYTES : AMPLE_BYTES,
			.period_ms = 1000,
			.recovered = a->kept.progress });
	s->p->config.provenance = true;
	s->p->config.audit = (struct audit_recorder){ record_event, s };
	data_add_tap(data, &(struct data_tap){ a, tap_begin, NULL, tap_consume, tap_allows_flush });
}

void audit_start(struct sim_server *s)
{
	if (s->audit == NULL)
		return;
	const struct data *data = data_enter(s);
	struct audit_history history = { .ensemble_id = data->tail.ids.ensemble_id,
		.applied_zxid = state_zxid(node_state(data->node)),
		.last_zxid = (int64_t)data->tail.last_index };
	s->audit->has_started = true;
	audit_queue_identify(s->audit->queue, &history, time_at(s->audit));
}

void audit_close(struct sim_server *s)
{
	if (s->audit == NULL)
		return;
	audit_queue_free(s->audit->queue);
	s->audit->queue = NULL;
}
