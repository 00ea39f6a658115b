/* The API's routes, and its place in the HTTP thread's event loop. */
#include "daemon/front/v1/api_int.h"

#include <stdcountof.h>

#include "common/policy/policy.h"

/* Above the longest delay by a role's rate limit, and below Prometheus's default timeout. */
#define MONITORS_LOGIN_MS 5000

static void serve_nodes(struct http_request *req, void *arg)
{
	if (http_method(req) == HTTP_GET)
		api_get_node(req, arg);
	else if (http_method(req) == HTTP_PUT)
		api_put_node(req, arg);
	else
		api_delete_node(req, arg);
}

static void on_identities(struct call *call, struct reply *reply)
{
	if (!call_expect_ok(call, reply))
		return;
	struct wire_who_am_i_response answer;
	API_DECODE(reply, who_am_i_response, &answer);
	struct rt_reader all = rt_reader_of_vec(answer.client_info);
	struct wire_client_info one;
	json_t *object = json_object(), *list = json_array(), *subtrees = json_array();
	json_t *rights = json_array(), *limits = json_array();
	while (rt_left(&all) > 0 && wire_client_info_decode(&all, &one) == 0)
		if (rt_slice_is(one.auth_scheme, POLICY_SUBTREE))
			os_json_append(subtrees, os_json_text(one.user));
		else if (rt_slice_is(one.auth_scheme, POLICY_OWN_RIGHT))
			os_json_append(rights, os_json_text(one.user));
		else if (rt_slice_is(one.auth_scheme, POLICY_OWN_LIMIT))
			os_json_append(limits, os_json_text(one.user));
		else if (!rt_slice_is(one.auth_scheme, POLICY_MISSING_SUBTREE))
			os_json_append(list, api_json_identity(one.auth_scheme, one.user));
	os_json_set(object, "identities", list);
	os_json_set(object, "subtrees", subtrees);
	os_json_set(object, "rights", rights);
	os_json_set(object, "limits", limits);
	call_answer(call, 200, object);
}

static void serve_whoami(struct http_request *req, void *arg)
{
	static const char *const known[] = { NULL };
	struct call *call = call_new(arg, req, sizeof *call, known);
	if (call == NULL)
		return;
	struct rt_buf *body = call_body(call);
	API_PUT(body, who_am_i_request, .with_subtrees = true);
	call_read(call, WIRE_OP_WHO_AM_I, 0, on_identities);
}

static void pass_on(struct call *call, struct rt_vec login)
{
	http_pass_on(call->req, login);
	call_free(call);
}

static void pass_on_without_login(struct call *call) { pass_on(call, (struct rt_vec){ 0 }); }

static void on_monitors_identities(struct call *call, struct reply *reply)
{
	if (!call_expect_ok(call, reply))
		return;
	struct wire_who_am_i_response answer;
	API_DECODE(reply, who_am_i_response, &answer);
	pass_on(call, answer.client_info);
}

/* Monitoring is needed most when nothing else works, so a login that fails or cannot be checked counts as none. */
static void check_monitors_login(struct http_request *req, void *arg)
{
	struct api *api = arg;
	if (!api->tree.checks_logins(api->tree.arg)) {
		http_pass_on(req, (struct rt_vec){ 0 });
		return;
	}
	struct call *call = call_new(api, req, sizeof *call, NULL);
	if (call == NULL)
		return;
	call->on_failure = pass_on_without_login;
	call_set_timer(call, MONITORS_LOGIN_MS, pass_on_without_login);
	struct rt_buf *body = call_body(call);
	API_PUT(body, who_am_i_request, .with_subtrees = false);
	call_read(call, WIRE_OP_WHO_AM_I, 0, on_monitors_identities);
}

static void serve_limits(struct http_request *req, void *arg)
{
	json_t *object = json_object();
	os_json_set(object, "maxTxnItems", json_integer(API_TXN_OPS));
	http_reply_json(req, 200, object);
}

/* ccache 4.7 overlooks a change to an embedded file, unless the source mentions __TIME__, as this comment does. */
static const uint8_t openapi_text[] = {
#embed "openapi.yaml"
};

static void serve_openapi(struct http_request *req, void *arg)
{
	http_reply(req, 200, "application/yaml", rt_slice_of(openapi_text, sizeof openapi_text));
}

static const struct http_route routes[] = {
	{ .prefix = "/v1/nodes",
		.methods = HTTP_GET | HTTP_PUT | HTTP_DELETE,
		.handler = serve_nodes },
	{ .prefix = "/v1/events", .methods = HTTP_GET, .handler = api_get_events },
	{ .prefix = "/v1/txn", .methods = HTTP_POST, .handler = api_post_txn, .exact = true },
	{ .prefix = "/v1/session",
		.methods = HTTP_GET | HTTP_POST | HTTP_PUT | HTTP_DELETE,
		.handler = api_session,
		.exact = true },
	{ .prefix = "/v1/sessions", .methods = HTTP_DELETE, .handler = api_terminate_session },
	{ .prefix = "/v1/locks",
		.methods = HTTP_GET | HTTP_PUT | HTTP_DELETE,
		.handler = api_locks },
	{ .prefix = "/v1/elections",
		.methods = HTTP_GET | HTTP_PUT | HTTP_DELETE,
		.handler = api_election },
	{ .prefix = "/v1/config", .methods = HTTP_GET | HTTP_POST, .handler = api_get_config },
	{ .prefix = "/v1/history", .methods = HTTP_GET, .handler = api_get_history, .exact = true },
	{ .prefix = "/v1/history/changes",
		.methods = HTTP_GET,
		.handler = api_get_history_changes },
	{ .prefix = "/v1/history/sessions",
		.methods = HTTP_GET,
		.handler = api_get_history_session },
	{ .prefix = "/v1/history/nodes", .methods = HTTP_GET, .handler = api_get_history_nodes },
	{ .prefix = "/v1/history/diff", .methods = HTTP_GET, .handler = api_get_history_diff },
	{ .prefix = "/v1/history/locks", .methods = HTTP_GET, .handler = api_get_history_locks },
	{ .prefix = "/v1/history/events", .methods = HTTP_GET, .handler = api_get_history_events },
	{ .prefix = "/v1/history/restore",
		.methods = HTTP_POST,
		.handler = api_post_history_restore },
	{ .prefix = "/v1/history/commands",
		.methods = HTTP_GET,
		.handler = api_get_history_commands },
	{ .prefix = "/v1/history/undo", .methods = HTTP_POST, .handler = api_post_history_undo },
	{ .prefix = "/v1/whoami", .methods = HTTP_GET, .handler = serve_whoami, .exact = true },
	{ .prefix = "/v1/limits", .methods = HTTP_GET, .handler = serve_limits, .exact = true },
	{ .prefix = "/metrics",
		.methods = HTTP_GET,
		.handler = check_monitors_login,
		.exact = true },
	{ .prefix = "/commands", .methods = HTTP_GET, .handler = check_monitors_login },
	{ .prefix = "/v1/openapi.yaml",
		.methods = HTTP_GET,
		.handler = serve_openapi,
		.exact = true },
};

struct api *api_start(struct http_server *server, struct port_hub *hub, uint32_t frame_bytes,
	bool requires_login, struct api_level level)
{
	struct api *api = rt_alloc(sizeof *api);
	*api = (struct api){ .server = server,
		.base = http_event_base(server),
		.hub = hub,
		.scale = port_scale_new(http_event_base(server)),
		.frame_bytes = frame_bytes,
		.requires_login = requires_login,
		.level = level };
	rt_list_init(&api->calls);
	for (size_t i = 0; i < countof(routes); i++) {
		struct http_route route = routes[i];
		route.arg = api;
		http_add_route(server, &route);
	}
	return api;
}

void api_set_secrets(struct api *api, struct api_secrets secrets) { api->secrets = secrets; }

bool api_drain(struct api *api)
{
	if (api == NULL)
		return true;
	rt_list_each (&api->calls, it, next) {
		struct call *call = rt_list_entry(it, struct call, link);
		call_step_fn *on_stop = call->on_stop;
		call->on_stop = NULL;
		if (on_stop != NULL)
			on_stop(call);
	}
	return rt_list_empty(&api->calls);
}

void api_stop(struct api *api)
{
	if (api == NULL)
		return;
	rt_list_each (&api->calls, it, next)
		call_abort(rt_list_entry(it, struct call, link));
	port_scale_free(api->scale);
	for (size_t i = 0; i < API_SHARED_EVENTS; i++)
		rt_buf_done(&api->events[i].bytes);
	rt_free(api);
}

void api_set_tree(struct api *api, struct api_tree tree) { api->tree = tree; }
