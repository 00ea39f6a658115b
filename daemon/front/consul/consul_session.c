/* /v1/session. A session is a lease, whose note has what only Consul's clients read. */
#include "daemon/front/consul/consul_int.h"

#include <strings.h>

#include "daemon/os/os_json.h"
#include "schema/runtime/rt_auto.h"

/* Leases cannot be watched, so a blocking query about them is answered after this delay. */
#define POLL_MS 1000
#define NS_PER_MS 1000000

static void copy_text(json_t *to, const json_t *note, const char *name)
{
	json_t *text = json_object_get(note, name);
	os_json_set(to, name, json_is_string(text) ? json_incref(text) : json_string(""));
}

static json_t *id_json(int64_t lease)
{
	AUTO(rt_buf_done) struct rt_buf id = { .max = SIZE_MAX };
	consul_format_session_id(lease, &id);
	json_t *text = os_json_text(rt_buf_view(&id));
	return text;
}

/* NULL unless it is JSON. */
static json_t *note_of(const struct keys_lease *lease)
{
	return json_loadb((const char *)lease->note.p, lease->note.len, 0, NULL);
}

static json_t *session_json(const struct keys_lease_state *state)
{
	const struct keys_lease *lease = &state->lease;
	json_t *note = note_of(lease);
	json_t *session = json_object();
	os_json_set(session, "ID", id_json(lease->id));
	copy_text(session, note, "Name");
	copy_text(session, note, "Node");
	os_json_set(session, "LockDelay", json_integer(lease->lock_delay_ms * NS_PER_MS));
	os_json_set(session, "Behavior", json_string(lease->releases ? "release" : "delete"));
	copy_text(session, note, "TTL");
	os_json_set(session, "NodeChecks", json_array());
	os_json_set(session, "ServiceChecks", json_null());
	os_json_set(session, "CreateIndex", json_integer(state->revision));
	os_json_set(session, "ModifyIndex", json_integer(state->revision));
	json_decref(note);
	return session;
}

static void format_session(void *call, struct rt_reader *states, struct port_body *out)
{
	struct keys_lease_state state;
	PORT_DECODE(states, keys_lease_state, &state);
	os_json_write(session_json(&state), OS_JSON_UTF8, &out->text);
}

static void select_by_node(struct rt_reader states, const char *node, struct rt_buf *out)
{
	while (rt_left(&states) > 0) {
		struct keys_lease_state state;
		PORT_DECODE(&states, keys_lease_state, &state);
		json_t *note = note_of(&state.lease);
		if (strcasecmp(node, json_string_value(json_object_get(note, "Node")) ?: "") == 0)
			RT_APPEND(out, keys_lease_state, &state);
		json_decref(note);
	}
}

/* Answers with the lease_states that the reader has. */
static void reply_sessions(struct consul_call *call, struct rt_reader states)
{
	struct rt_slice records = rt_slice_of(states.p, rt_left(&states));
	AUTO(rt_buf_done) struct rt_buf selected = { .max = SIZE_MAX };
	if (call->node != NULL) {
		select_by_node(states, call->node, &selected);
		records = rt_buf_view(&selected);
	}
	rt_buf_char(&call->out.text, '[');
	port_body_add_records(&call->out, records, format_session, ",");
	rt_buf_char(&call->out.text, ']');
	consul_reply_body(call, 200, CONSUL_JSON);
}

/* ---- Creating ---- */

static void on_created(struct consul_call *call, struct port_reply *reply)
{
	struct keys_lease_state state;
	struct rt_buf body;
	PORT_DECODE(&reply->body, keys_lease_state, &state);
	consul_body_init(call, &body);
	rt_buf_str(&body, "{\"ID\":\"");
	consul_format_session_id(state.lease.id, &body);
	rt_buf_str(&body, "\"}");
	consul_reply(call, 200, CONSUL_JSON, &body);
}

void consul_create_session(struct http_request *req, void *arg)
{
	struct consul *consul = arg;
	struct consul_call *call = consul_call_begin(consul, req);
	if (call == NULL || !consul_admit_json(call))
		return;
	AUTO(rt_buf_done) struct rt_buf note = { .max = SIZE_MAX };
	struct rt_buf body;
	struct keys_lease lease;
	struct consul_error error;
	rt_buf_init(&body, SIZE_MAX);
	AUTO(rt_freep) char *node = consul_node_of(consul, req);
	if (consul_session_parse(http_body(req), node, &note, &lease, &error)) {
		RT_PUT(&body, keys_grant_request, port_space(consul->port, false), lease);
		consul_send(call, WIRE_OP_PANDO_KEYS_GRANT, &body, KEYS_STATUS_OK, on_created);
	} else {
		consul_reply_error(call, &error);
	}
}

/* ---- One session ---- */

/* A call for the session that ends the path; NULL if the request has been refused. */
static struct consul_call *begin_with_id(struct http_request *req, struct consul *consul)
{
	struct consul_call *call = consul_call_begin(consul, req);
	if (call == NULL)
		return NULL;
	const char *id = http_subpath(req) + (*http_subpath(req) == '/');
	if (consul_parse_session_id(id, &call->lease)) {
		call->op.session = id;
		return call;
	}
	if (*id == '\0')
		consul_refuse(call, 400, "Missing session");
	else
		consul_refuse(call, 500, "failed session lookup: a session's ID is a UUID");
	return NULL;
}

static void send_about_lease(struct consul_call *call, int32_t op, consul_reply_fn *on_reply)
{
	if (call == NULL)
		return;
	struct rt_buf body;
	rt_buf_init(&body, SIZE_MAX);
	RT_PUT(&body, keys_lease_request, port_space(call->consul->port, false), call->lease);
	consul_send(call, op, &body, KEYS_STATUS_LEASE_NOT_FOUND, on_reply);
}

static void on_renewed(struct consul_call *call, struct port_reply *reply)
{
	if (reply->header.status == KEYS_STATUS_OK)
		reply_sessions(call, reply->body);
	else
		consul_refuse(call, 404, "Session id '%s' not found", call->op.session);
}

void consul_renew_session(struct http_request *req, void *arg)
{
	send_about_lease(begin_with_id(req, arg), WIRE_OP_PANDO_KEYS_RENEW, on_renewed);
}

static void on_destroyed(struct consul_call *call, struct port_reply *reply)
{
	consul_reply_bool(call, true);
}

void consul_destroy_session(struct http_request *req, void *arg)
{
	send_about_lease(begin_with_id(req, arg), WIRE_OP_PANDO_KEYS_REVOKE, on_destroyed);
}

/* ---- Reading ---- */

static void send_list(struct consul_call *call);

/* The keyspace's revision does not move when a session without keys ends, but the zxid does. */
static void on_listed(struct consul_call *call, struct port_reply *reply)
{
	if (consul_query_must_catch_up(&call->query, reply->zxid)) {
		send_list(call);
		return;
	}
	struct keys_lease_list list = { { reply->body.p, 0, 0 } };
	if (reply->header.status == KEYS_STATUS_OK)
		PORT_DECODE(&reply->body, keys_lease_list, &list);
	consul_set_index(call, reply->zxid);
	reply_sessions(call, rt_reader_of_vec(list.leases));
}

static void send_list(struct consul_call *call)
{
	struct rt_buf body;
	rt_buf_init(&body, SIZE_MAX);
	RT_PUT(&body, keys_leases_request, .space = consul_space(call), .id = call->lease);
	consul_send(call, WIRE_OP_PANDO_KEYS_LEASES, &body, KEYS_STATUS_LEASE_NOT_FOUND, on_listed);
}

static void list_when_due(struct consul_call *call)
{
	if (call != NULL && call->query.min_index > 0)
		consul_pause(call, POLL_MS, send_list);
	else if (call != NULL)
		send_list(call);
}

void consul_get_session(struct http_request *req, void *arg)
{
	list_when_due(begin_with_id(req, arg));
}

void consul_list_node_sessions(struct http_request *req, void *arg)
{
	struct consul_call *call = consul_call_begin(arg, req);
	if (call == NULL)
		return;
	call->node = http_subpath(req) + (*http_subpath(req) == '/');
	if (*call->node == '\0')
		consul_refuse(call, 400, "Missing node name");
	else
		list_when_due(call);
}

void consul_list_sessions(struct http_request *req, void *arg)
{
	list_when_due(consul_call_begin(arg, req));
}
