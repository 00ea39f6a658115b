/* What is answered from the member's status alone, without a login: /version, /health, /livez, /readyz and
 * grpc.health.v1. */
#include "daemon/front/etcd/etcd_int.h"

#include <stdcountof.h>

#include "daemon/os/os_json.h"
#include "schema/runtime/rt_auto.h"

#define TEXT_TYPE "text/plain; charset=utf-8"
#define HEALTH_POLL_MS 500
#define SERVING_STATUS(name) ETCDSERVERPB__HEALTH_CHECK_RESPONSE__SERVING_STATUS__##name

static const char *why_unhealthy(const struct etcd_node *node)
{
	return node->not_serving != NULL ? node->not_serving : node->fault;
}

void probe_serve_version(struct http_request *req, void *etcd)
{
	struct arena arena;
	arena_init(&arena);
	json_t *body = json_object();
	os_json_set(body, "etcdserver", json_string(((struct etcd *)etcd)->options.version));
	os_json_set(body, "etcdcluster", json_string(etcd_cluster_version(etcd, &arena)));
	arena_done(&arena);
	http_reply_json(req, 200, body);
}

/* With ?serializable=true, Kubernetes' liveness probe asks only whether the process answers. */
void probe_serve_health(struct http_request *req, void *etcd)
{
	const char *local = http_query(req, "serializable");
	const char *why = why_unhealthy(etcd_node_now(etcd));
	if (local != NULL && strcmp(local, "true") == 0)
		why = NULL;
	json_t *body = json_object();
	os_json_set(body, "health", json_string(why == NULL ? "true" : "false"));
	os_json_set(body, "reason", json_string(why == NULL ? "" : why));
	http_reply_json(req, why == NULL ? 200 : 503, body);
}

/* ---- /livez and /readyz ---- */

struct check {
	const char *name;    /* etcd's */
	const char *failure; /* NULL if it has passed */
};

/* A path that goes on with a check's name runs only that one. */
static void serve_checks(struct http_request *req, const struct check *checks, size_t count)
{
	const char *only = http_subpath(req);
	bool found = false, failed = false;
	AUTO(rt_buf_done) struct rt_buf body = { .max = SIZE_MAX };
	for (const struct check *check = checks; check < checks + count; check++) {
		if (*only != '\0' && strcmp(only + 1, check->name) != 0)
			continue;
		found = true;
		if (http_query_has(req, "exclude", check->name))
			continue;
		failed |= check->failure != NULL;
		if (check->failure != NULL)
			rt_buf_fmt(&body, "[-]%s failed: %s\n", check->name, check->failure);
		else
			rt_buf_fmt(&body, "[+]%s ok\n", check->name);
	}
	if (!failed && http_query(req, "verbose") == NULL)
		rt_buf_clear(&body);
	if (!failed)
		rt_buf_str(&body, found ? "ok\n" : "no such check; ?verbose lists them\n");
	http_reply(req, failed ? 503 : found ? 200 : 404, TEXT_TYPE, rt_slice_of(body.p, body.len));
}

static struct check liveness(const struct etcd_node *node)
{
	return (struct check){ "serializable_read",
		node->stuck ? "the core thread is stuck; restart the server" : NULL };
}

void probe_serve_livez(struct http_request *req, void *etcd)
{
	struct check check = liveness(etcd_node_now(etcd));
	serve_checks(req, &check, 1);
}

void probe_serve_readyz(struct http_request *req, void *etcd)
{
	const struct etcd_node *node = etcd_node_now(etcd);
	const struct check checks[] = {
		{ "data_corruption", node->diverged ? "this member has diverged" : NULL },
		liveness(node),
		{ "linearizable_read", why_unhealthy(node) },
	};
	serve_checks(req, checks, countof(checks));
}

/* ---- grpc.health.v1. As in etcd, the only service is "", the server as a whole. ---- */

static bool names_the_server(const Etcdserverpb__HealthCheckRequest *request)
{
	return request->service[0] == '\0';
}

/* Sends the status unless it is the last one sent. False if that has ended the call. */
static bool send_health(struct rpc *call, bool is_known)
{
	Etcdserverpb__HealthCheckResponse out;
	etcdserverpb__health_check_response__init(&out);
	out.status = !is_known ? SERVING_STATUS(SERVICE_UNKNOWN)
		     : why_unhealthy(etcd_node(call->etcd)) == NULL ? SERVING_STATUS(SERVING)
								    : SERVING_STATUS(NOT_SERVING);
	if (call->number == out.status || call->congested)
		return true;
	call->number = out.status;
	return rpc_send(call, &out.base);
}

void handle_health_check(struct rpc *call, struct arena *arena, const void *request)
{
	if (!names_the_server(request))
		rpc_finish(call, ETCD_STATUS(NOT_FOUND, "unknown service"));
	else if (send_health(call, true))
		rpc_finish(call, ETCD_OK);
}

static void on_poll(evutil_socket_t fd, short what, void *call) { (void)send_health(call, true); }

static void clean_poll(struct rpc *call) { event_free(call->state); }

void handle_health_watch(struct rpc *call, struct arena *arena, const void *request)
{
	call->on_stop = rpc_send_away;
	if (!send_health(call, names_the_server(request)) || !names_the_server(request))
		return;
	struct timeval every = http_timeval(HEALTH_POLL_MS);
	call->state = event_new(call->etcd->base, -1, EV_PERSIST, on_poll, call);
	call->clean = clean_poll;
	MUST(call->state != NULL && event_add(call->state, &every) == 0);
}
