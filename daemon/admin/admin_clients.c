/* The commands that list connections, sessions and watches. */
#include "daemon/admin/admin_commands_int.h"

#include <stdlib.h>

#include "daemon/os/os_clock.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"

#define PATHS_A_SESSION 100u /* in a page of several sessions */

/* Adds a member whose items follow as records. `empty` is a new array or object. */
static struct layout_list *add_list(const struct command_input *in, json_t *object, const char *key,
	json_t *empty, layout_item_fn *item)
{
	os_json_set(object, key, empty);
	return layout_list(in->layout, empty, item);
}

static void put_connection(void *lines, const struct srv_conn_info *info)
{
	rt_buf_put(lines, info, sizeof *info);
}

void part_connections(struct srv *shard, struct rt_buf *lines)
{
	srv_each_conn(shard, run_wall_ms(), put_connection, lines);
}

static json_t *connection_json(struct rt_slice record, bool brief)
{
	struct srv_conn_info info;
	const struct srv_conn_info *c = memcpy(&info, record.p, sizeof info);
	json_t *object = json_object();
	os_json_set(object, "remote_socket_address", json_string(c->peer.name));
	set_number(object, "interest_ops", c->session_id != 0);
	set_number(object, "outstanding_requests", c->outstanding);
	set_number(object, "packets_received", c->received);
	set_number(object, "packets_sent", c->sent);
	if (brief)
		return object;
	set_number(object, "session_id", c->session_id);
	os_json_set(object, "last_operation", json_string(c->last_op));
	set_number(object, "established", c->established_wall_ms);
	set_number(object, "session_timeout", c->timeout_ms);
	os_json_set(object, "last_cxid", json_integer(c->last_xid));
	os_json_set(object, "last_zxid", json_integer(c->last_zxid));
	set_number(object, "last_response_time", c->last_response_ms);
	set_number(object, "last_latency", c->latency_last_ms);
	set_number(object, "min_latency", c->latency_min_ms);
	set_number(object, "avg_latency", c->latency_avg_ms);
	set_number(object, "max_latency", c->latency_max_ms);
	if (c->limited_roles[0] != '\0') {
		os_json_set(object, "limited_roles", json_string(c->limited_roles));
		os_json_set(object, "held_back", json_boolean(c->held));
		set_number(object, "delay_ms", c->delay_ms);
	}
	return object;
}

static json_t *full_connection(struct rt_slice record) { return connection_json(record, false); }
static json_t *brief_connection(struct rt_slice record) { return connection_json(record, true); }

static void list_connections(const struct command_input *in, layout_item_fn *item, json_t *reply)
{
	const struct admin_report *r = in->report;
	struct layout_list *plain = add_list(in, reply, "connections", json_array(), item);
	struct layout_list *secure = add_list(in, reply, "secure_connections", json_array(), item);
	for (uint32_t i = 0; i < r->shard_count; i++) {
		const struct srv_conn_info *all = (const void *)r->lines[i].p;
		for (size_t n = 0; n < r->lines[i].len / sizeof *all; n++)
			layout_add(all[n].peer.secure ? secure : plain,
				rt_slice_of(&all[n], sizeof *all));
	}
}

void fill_connections(const struct command_input *in, json_t *reply)
{
	list_connections(in, full_connection, reply);
}

void fill_brief_connections(const struct command_input *in, json_t *reply)
{
	list_connections(in, brief_connection, reply);
}

/* A session is captured as its state_session_info, followed by its account and `listed` paths. */
struct captured_session {
	struct state_session_info info;
	uint32_t listed;
};

struct capture {
	const struct state *state;
	const struct viewer *viewer;
	struct rt_buf *out;
	uint32_t sessions_left, paths_max, paths_left;
};

static void capture_path(void *arg, struct rt_slice path)
{
	struct capture *capture = arg;
	if (capture->paths_left == 0 || !viewer_sees(capture->viewer, capture->state, path))
		return;
	capture->paths_left--;
	put_counted(capture->out, path);
}

static bool capture_session(void *arg, const struct state_session_info *info)
{
	struct capture *capture = arg;
	if (!viewer_sees_session(capture->viewer, capture->state, info->id))
		return true;
	bool is_named = viewer_sees_account(capture->viewer, capture->state, info->id);
	struct captured_session session = { .info = *info };
	session.info.has_old_password &= is_named;
	size_t session_at = capture->out->len;
	rt_buf_put(capture->out, &session, sizeof session);
	put_counted(capture->out, is_named ? info->account : rt_slice_str(""));
	capture->paths_left = capture->paths_max;
	state_each_own(capture->state, info->id, capture_path, capture);
	session.listed = capture->paths_max - capture->paths_left;
	if (!capture->out->overflow)
		memcpy(capture->out->p + session_at, &session, sizeof session);
	return --capture->sessions_left > 0 && !capture->out->overflow;
}

void capture_dump(const struct admin_report *r, struct command_page page, struct rt_buf *out)
{
	state_list_sessions(r->state, INT64_MIN, capture_session,
		&(struct capture){ r->state, r->viewer, out, UINT32_MAX, UINT32_MAX, 0 });
}

/* Captures one session more than the page holds. The next page begins with that session. */
void capture_sessions(const struct admin_report *r, struct command_page page, struct rt_buf *out)
{
	state_list_sessions(r->state, page.from, capture_session,
		&(struct capture){ r->state, r->viewer, out, page.limit + 1,
			page.limit == 1 ? UINT32_MAX : PATHS_A_SESSION, 0 });
}

struct listed_session {
	struct state_session_info info;
	struct rt_reader paths;
	struct rt_slice record; /* all that was captured of it */
};

/* False at the end. */
static bool next_session(struct rt_reader *captured, struct listed_session *ret)
{
	struct captured_session session;
	const uint8_t *start = captured->p;
	if (rt_left(captured) == 0)
		return false;
	rt_get_bytes(captured, (uint8_t *)&session, sizeof session);
	ret->info = session.info;
	ret->info.account = rt_get_slice(captured);

	const uint8_t *paths = captured->p;
	for (uint32_t i = 0; i < session.listed; i++)
		(void)rt_get_slice(captured);
	ret->paths = rt_reader_of(paths, (size_t)(captured->p - paths));
	ret->record = rt_slice_of(start, (size_t)(captured->p - start));
	return true;
}

static json_t *hex_id(int64_t id) { return command_text("0x%llx", (unsigned long long)id); }

static json_t *id_item(struct rt_slice record)
{
	int64_t id;
	memcpy(&id, record.p, sizeof id);
	return json_integer(id);
}

static void add_under_number(struct layout_list *list, int64_t number, struct rt_slice record)
{
	char digits[24];
	AUTO(rt_buf_done) struct rt_buf key = { 0 };
	rt_buf_init(&key, sizeof digits);
	rt_buf_borrow(&key, digits, sizeof digits);
	rt_buf_i64(&key, number);
	layout_add_under(list, rt_buf_view(&key), record);
}

struct expiry {
	int64_t ms, session_id;
};

static int by_expiry(const void *a, const void *b)
{
	const struct expiry *x = a, *y = b;
	if (x->ms != y->ms)
		return x->ms < y->ms ? -1 : 1;
	return (x->session_id > y->session_id) - (x->session_id < y->session_id);
}

/* A session's deadline moves with every packet and is not replicated, so each is listed under the
 * latest time at which it would expire if its client fell silent now. */
void fill_dump(const struct command_input *in, json_t *reply)
{
	struct layout_list *ids =
		add_list(in, reply, "expiry_time_to_session_ids", json_object(), id_item);
	struct layout_list *paths =
		add_list(in, reply, "session_id_to_ephemeral_paths", json_object(), os_json_text);
	struct rt_reader captured = rt_reader_of(in->captured.p, in->captured.len);
	struct expiry *all = NULL;
	size_t count = 0, cap = 0;
	for (struct listed_session s; next_session(&captured, &s);) {
		RT_MAKE_ROOM(all, count, cap, 64);
		all[count++] = (struct expiry){ in->report->now_ms + s.info.timeout_ms, s.info.id };
		while (rt_left(&s.paths) > 0)
			add_under_number(paths, s.info.id, rt_get_slice(&s.paths));
	}

	if (count > 0)
		qsort(all, count, sizeof *all, by_expiry);
	for (size_t i = 0; i < count; i++)
		add_under_number(ids, all[i].ms, rt_slice_of(&all[i].session_id, sizeof(int64_t)));
	rt_free(all);
}

/* Takes over the paths. Ids are text, because JavaScript's numbers cannot hold them. */
static json_t *session_json(const struct state_session_info *s, json_t *paths)
{
	return json_pack("{sosisIsoso*so*so*so*}", "id", hex_id(s->id), "timeout_ms", s->timeout_ms,
		"ephemeral_count", (json_int_t)s->ephemerals, "ephemerals", paths, "terminated",
		s->terminated ? json_true() : NULL, "internal", s->is_carrier ? json_true() : NULL,
		"account", s->account.len > 0 ? os_json_text(s->account) : NULL, "old_password",
		s->has_old_password ? json_true() : NULL);
}

static json_t *session_item(struct rt_slice record)
{
	struct rt_reader captured = rt_reader_of(record.p, record.len);
	struct listed_session s;
	bool is_whole = next_session(&captured, &s) && rt_left(&captured) == 0;
	ASSERT(is_whole);
	json_t *paths = json_array();
	while (rt_left(&s.paths) > 0)
		os_json_append(paths, os_json_text(rt_get_slice(&s.paths)));
	return session_json(&s.info, paths);
}

/* On a page of one session, it is the list of paths that can be long. */
void fill_sessions(const struct command_input *in, json_t *reply)
{
	struct rt_reader captured = rt_reader_of(in->captured.p, in->captured.len);
	struct listed_session s;
	json_t *sessions = json_array();
	if (in->page.limit > 1) {
		struct layout_list *list = layout_list(in->layout, sessions, session_item);
		for (uint32_t i = 0; i < in->page.limit && next_session(&captured, &s); i++)
			layout_add(list, s.record);
	} else if (next_session(&captured, &s)) {
		json_t *paths = json_array();
		struct layout_list *list = layout_list(in->layout, paths, os_json_text);
		while (rt_left(&s.paths) > 0)
			layout_add(list, rt_get_slice(&s.paths));
		os_json_append(sessions, session_json(&s.info, paths));
	}

	set_number(reply, "total", admin_tree_of(in->report).counts.sessions);
	if (in->only_own)
		os_json_set(reply, "only_own", json_true());
	os_json_set(reply, "sessions", sessions);
	os_json_set(reply, "next", next_session(&captured, &s) ? hex_id(s.info.id) : json_null());
}

void fill_watches(const struct command_input *in, json_t *reply)
{
	struct layout_list *list =
		add_list(in, reply, "session_id_to_watched_paths", json_object(), os_json_text);
	struct watch_line *all;
	size_t count = words_watches(in->report, false, &all);
	for (size_t i = 0; i < count; i++)
		add_under_number(list, all[i].session_id, all[i].path);
	rt_free(all);
}

void fill_watches_by_path(const struct command_input *in, json_t *reply)
{
	struct layout_list *list =
		add_list(in, reply, "path_to_session_ids", json_object(), id_item);
	struct watch_line *all;
	size_t count = words_watches(in->report, true, &all);
	for (size_t i = 0; i < count; i++) {
		/* A watch may be set on any bytes, and some parsers refuse a NUL in a key. */
		const char *path = (const char *)all[i].path.p;
		layout_add_under(list, rt_slice_of(path, strnlen(path, all[i].path.len)),
			rt_slice_of(&all[i].session_id, sizeof(int64_t)));
	}
	rt_free(all);
}
