/* What a request must pass before its handler sees it: framing, the target, the origin, the route
 * and the credentials. Each check finishes the request if it returns false. */
#include "daemon/net/http/http_int.h"

#include <stdcountof.h>
#include <strings.h>

#include "daemon/base/minmax.h"
#include "daemon/os/os_clock.h"
#include "schema/runtime/rt_auto.h"

#define QUOTED_BYTES 200u /* of a client's text in the log */

static void log_refusal(
	const struct http_request *req, const struct http_error *error, struct rt_slice value)
{
	AUTO(rt_buf_done) struct rt_buf quoted = { .max = SIZE_MAX };
	rt_buf_quoted(&quoted, rt_slice_of(value.p, min_u64(value.len, QUOTED_BYTES)));
	say_limited(&req->server->refused, run_now_ms(), RUN_CONF_WARN,
		"%s: HTTP request refused: %s (%.*s); %s", req->caller.name, error->message,
		(int)quoted.len, (const char *)quoted.p, error->remedy);
}

static void reply_as_text(struct http_request *req, const struct http_error *error)
{
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	rt_buf_fmt(&text, "%s; %s", error->message, error->remedy);
	http_reply(req, error->status, "text/plain; charset=utf-8", rt_slice_of(text.p, text.len));
	json_decref(error->extra);
}

/* A service's clients do not know our errors, and seldom show them. The query may hold a token. */
static bool refuse(struct http_request *req, const struct http_error *error)
{
	const struct http_service *service = http_conn_service(req->conn);
	bool is_clients_fault = service != NULL && error->status < 500;
	if (is_clients_fault)
		log_refusal(req, error, rt_slice_str(http_path(req)));
	/* python-consul knows the statuses up to 404. After another, a put returns the parsed body, which is true. */
	if (is_clients_fault && service->has_text_errors && error->status > 404)
		reply_as_text(req, error);
	else
		http_reply_error(req, error);
	return false;
}

static bool fail(struct http_request *req, int status, const char *code, const char *message,
	const char *remedy)
{
	return refuse(req,
		&(struct http_error){
			.status = status, .code = code, .message = message, .remedy = remedy });
}

/* Makes this the connection's last request, of which no more is read. */
static struct http_request *cut_short(struct http_request *req)
{
	req->message.keeps_alive = false;
	req->conn->linger = true;
	return req;
}

static bool check_framing(struct http_request *req)
{
	if (req->message.phase == HTTP_PHASE_MALFORMED)
		return fail(cut_short(req), 400, "bad_request", req->message.error,
			"send a well-formed HTTP/1.1 request; for TLS, use the HTTPS port");
	if (req->message.phase != HTTP_PHASE_TOO_LARGE)
		return true;
	/* OpenTofu splits its state when it reads "too large". */
	return refuse(cut_short(req),
		&(struct http_error){ .status = 413,
			.code = "body_too_large",
			.message =
				"the body is too large for httpMaxBodyBytes, or its share of the memory budget",
			.remedy =
				"send a smaller body, or raise httpMaxBodyBytes or memoryBudgetBytes",
			.extra = json_pack("{sI}", "limit",
				(json_int_t)req->server->options.max_body_bytes) });
}

/* OPTIONS * asks about the server as a whole. */
static bool is_about_server(const struct http_request *req)
{
	return strcmp(req->message.target, "*") == 0 && strcmp(req->message.method, "OPTIONS") == 0;
}

static bool check_target(struct http_request *req)
{
	const char *name = req->message.method;
	req->method = strcmp(name, "GET") == 0 || strcmp(name, "HEAD") == 0 ? HTTP_GET
		      : strcmp(name, "POST") == 0                           ? HTTP_POST
		      : strcmp(name, "PUT") == 0                            ? HTTP_PUT
		      : strcmp(name, "DELETE") == 0                         ? HTTP_DELETE
									    : 0;
	const char *wrong =
		http_target_parse(is_about_server(req) ? "/" : req->message.target, &req->target);
	if (wrong == NULL && req->target.repeats && http_conn_service(req->conn) == NULL)
		wrong = "the URL repeats a query parameter";
	return wrong == NULL ||
	       fail(cut_short(req), 400, "bad_url", wrong,
		       "write the URL in UTF-8, percent-encode %, # and ? in names, and give each parameter once");
}

static bool ask_for_body(struct http_request *req)
{
	if (http_conn_is_extra(req->conn)) /* no probe has a body */
		return refuse(cut_short(req), &http_too_many_connections);
	const char *expect = req->message.is_1_0 ? NULL : http_header(req, "Expect");
	if (expect != NULL && strcasecmp(expect, "100-continue") != 0)
		return fail(cut_short(req), 417, "bad_request", "Expect is not 100-continue",
			"leave that header out");
	if (expect != NULL)
		http_conn_write(req->conn, rt_slice_str("HTTP/1.1 100 Continue\r\n\r\n"));
	return true;
}

static bool check_range(struct http_request *req)
{
	/* Ignoring the header would replace the whole with the part. */
	if (http_method(req) != HTTP_GET && http_header(req, "Content-Range") != NULL)
		return fail(req, 400, "bad_request", "a write cannot have Content-Range",
			"send the whole value in one request");
	return true;
}

static bool refuse_foreign(struct http_request *req, const char *code, const char *message,
	const char *remedy, const char *value)
{
	const struct http_error error = {
		.status = 403, .code = code, .message = message, .remedy = remedy
	};
	req->server->shared->foreign_refused++;
	audit_record(
		&req->server->options.audit, &(struct audit_event){ .kind = AUDIT_DENIED,
						     .operation = "request",
						     .reason = code,
						     .address = rt_slice_str(req->caller.address),
						     .http = true });
	log_refusal(req, &error, rt_slice_str(value));
	http_reply_error(req, &error);
	return false;
}

/* The host in an absolute target replaces the header. */
static const char *host_of(const struct http_request *req)
{
	return req->target.host != NULL ? req->target.host : http_header(req, "Host");
}

/* PowerShell's User-Agent begins like a browser's, and ends in PowerShell/7.4 or WindowsPowerShell/5.1. */
static bool is_browser_agent(const char *agent)
{
	return agent != NULL && strncasecmp(agent, "Mozilla/", 8) == 0 &&
	       strstr(agent, "PowerShell/") == NULL;
}

/* A page can leave out Referer and Origin, and in some browsers replace User-Agent. It can change Accept-Language but
 * not remove it. Node's fetch sends that too, but with Sec-Fetch-Mode, which no page can set, and which no browser
 * sends without Sec-Fetch-Site or Origin. */
static bool may_be_browser(const struct http_request *req)
{
	return is_browser_agent(http_header(req, "User-Agent")) ||
	       http_header(req, "Origin") != NULL || http_header(req, "Referer") != NULL ||
	       http_header(req, "Sec-Fetch-Site") != NULL ||
	       (http_header(req, "Accept-Language") != NULL &&
		       http_header(req, "Sec-Fetch-Mode") == NULL);
}

/* A page whose own name was pointed at this server is same-origin to the browser, and only Host
 * gives it away. Over TLS the certificate has ruled that out. Browsers always send Host. */
static bool check_host(struct http_request *req, const struct http_route *route)
{
	const char *host = host_of(req);
	bool monitoring = req->conn->port->flags & HTTP_PORT_MONITORING;
	bool exempt = route != NULL && (route->any_host || (route->scraped && monitoring));
	if (exempt || host == NULL || req->caller.secure ||
		http_host_allowed(host, req->server->options.hosts) ||
		(http_conn_service(req->conn) != NULL && !may_be_browser(req)))
		return true;
	return refuse_foreign(req, "unknown_host", "the Host header is not a name of this server",
		"use the server's address, or add the name to httpAllowedHosts", host);
}

static bool header_is(const struct http_request *req, const char *name, const char *value)
{
	const char *found = http_header(req, name);
	return found != NULL && strcmp(found, value) == 0;
}

static void allow_origin(struct http_request *req, const char *origin)
{
	http_set_header(req, "Access-Control-Allow-Origin", origin);
	http_set_header(req, "Access-Control-Expose-Headers", "*");
	http_set_header(req, "Vary", "Origin");
}

static bool check_origin(struct http_request *req)
{
	static const char message[] = "the request comes from a web page of another origin";
	static const char remedy[] = "to trust that page, add its origin to httpAllowedOrigins";
	const char *origin = http_header(req, "Origin"), *host = host_of(req);
	if (origin != NULL && http_is_listed(origin, req->server->options.origins)) {
		allow_origin(req, origin);
		return true;
	}
	if (origin != NULL &&
		(host == NULL || !http_origin_is_own(origin, host, req->caller.secure)))
		return refuse_foreign(req, "foreign_origin", message, remedy, origin);
	/* Images and scripts are fetched without Origin. Following a link shows the page nothing. */
	bool link = header_is(req, "Sec-Fetch-Dest", "document") && http_method(req) == HTTP_GET;
	const char *site = http_header(req, "Sec-Fetch-Site");
	if (site != NULL && strcmp(site, "same-origin") != 0 && strcmp(site, "none") != 0 && !link)
		return refuse_foreign(req, "foreign_origin", message, remedy, site);
	return true;
}

static void list_methods(struct http_request *req, const char *header, unsigned methods)
{
	static const char *const names[] = { "GET, HEAD", "POST", "PUT", "DELETE" };
	AUTO(rt_buf_done) struct rt_buf list = { .max = 64 };
	for (unsigned i = 0; i < countof(names); i++)
		if (methods & 1u << i)
			rt_buf_fmt(&list, "%s%s", list.len > 0 ? ", " : "", names[i]);
	rt_buf_char(&list, '\0');
	http_set_header(req, header, (const char *)list.p);
}

/* Only a listed origin gets this far with a preflight, and only it gets Access-Control-Allow-Origin. */
static bool answer_preflight(struct http_request *req, const struct http_route *route)
{
	const char *headers = http_header(req, "Access-Control-Request-Headers");
	list_methods(req, "Access-Control-Allow-Methods", route->methods);
	if (headers != NULL)
		http_set_header(req, "Access-Control-Allow-Headers", headers);
	http_reply(req, 204, NULL, (struct rt_slice){ 0 });
	return false;
}

static bool check_route(struct http_request *req, const struct http_route *route)
{
	bool monitoring = req->conn->port->flags & HTTP_PORT_MONITORING;
	const struct http_service *service = http_conn_service(req->conn);
	/* A proxy that was given HTTP/1.1 while the member did not serve must not keep that connection. */
	const char *type = route == NULL ? http_header(req, "Content-Type") : NULL;
	if (service != NULL && service->http2 != NULL && type != NULL &&
		strstr(type, "application/grpc") == type)
		return fail(cut_short(req), 503, "needs_http2", "gRPC has arrived over HTTP/1.1",
			"try again, and let any proxy speak HTTP/2 to this port");
	if (route == NULL && !monitoring && !req->server->started)
		return fail(req, 503, "starting", "the server is starting",
			"try again when /readyz answers 200");
	bool is_options = strcmp(req->message.method, "OPTIONS") == 0;
	if (is_options && route != NULL && http_header(req, "Origin") != NULL)
		return answer_preflight(req, route);
	if (is_about_server(req) || (is_options && service != NULL)) { /* proxies' health checks */
		list_methods(req, "Allow", route != NULL ? route->methods : 0);
		http_reply(req, 200, NULL, (struct rt_slice){ 0 });
		return false;
	}
	if (route == NULL)
		return fail(req, 404, "no_route", "nothing is served at this path",
			service != NULL ? service->no_route_remedy
			: monitoring
				? "this port serves only /metrics, /livez, /readyz and /commands; "
				  "the rest is at httpAddress"
				: "see pando-http(7) for the paths");
	if (http_method(req) & route->methods)
		return true;
	list_methods(req, "Allow", route->methods);
	return fail(req, 405, "method_not_allowed", "this path does not take that method",
		"use one of the methods in the Allow header");
}

/* Health checks are answered at once. Other monitoring waits for its figures, and must not pile up behind connections
 * that have been evicted. */
static bool check_admitted(struct http_request *req, const struct http_route *route)
{
	if (!http_conn_is_extra(req->conn) ||
		(route != NULL && route->monitoring &&
			(route->any_host || req->server->orphans < LIMIT_HTTP_EXTRA_CONNECTIONS)))
		return true;
	http_reply_error(req, &http_too_many_connections);
	return false;
}

static bool check_credentials(struct http_request *req)
{
	if (req->is_passed_on)
		return true;
	if (!http_identities_read(&req->identities, req->conn, &req->caller))
		return fail(req, 403, "bad_certificate",
			"the client certificate gives no usable identity",
			"use a certificate with a shorter subject, or raise maxIdentityBytesPerConnection");
	const char *header = http_header(req, "Authorization");
	const struct http_service *service = http_conn_service(req->conn);
	if (header == NULL ||
		(service != NULL && service->has_tokens && strncasecmp(header, "Basic ", 6) != 0))
		return true;
	if (!http_basic_parse(header, &req->basic))
		return fail(req, 401, "bad_credentials",
			"the Authorization header is not valid Basic",
			"use Basic authentication, as with curl -u USER:PASSWORD");
	req->caller.basic = rt_slice_of(req->basic.p, req->basic.len);
	return true;
}

static void serve(struct http_request *req)
{
	req->conn->state = CONN_SERVING;
	http_memory_begin_serving(req);
	evtimer_del(&req->conn->deadline);
	if (http_conn_is_extra(req->conn))
		(void)cut_short(req);
	const struct http_route *route =
		http_find_route(req->server, req->conn->port, req->target.path);
	req->conn->is_monitoring = route != NULL && route->monitoring;
	if (!check_range(req) || !check_host(req, route) || !check_origin(req) ||
		!check_admitted(req, route) || !check_route(req, route) || !check_credentials(req))
		return;
	req->prefix_len = strlen(route->prefix);
	route->handler(req, route->arg);
}

void http_dispatch(struct http_request *req)
{
	struct http_conn *conn = req->conn;
	enum http_phase phase = req->message.phase;
	bool is_new = req->target.path == NULL;
	if ((is_new && phase != HTTP_PHASE_MALFORMED && !check_target(req)) ||
		!check_framing(req) ||
		((is_new || req->is_passed_on) && http_must_move(conn, req->target.path)))
		return;
	if (phase == HTTP_PHASE_COMPLETE)
		serve(req);
	else if (conn->state == CONN_HEAD && ask_for_body(req))
		conn->state = CONN_BODY;
}

void http_pass_on(struct http_request *req, struct rt_vec login)
{
	struct http_conn *conn = req->conn;
	ASSERT(!req->is_passed_on && !req->streaming);
	if (conn == NULL || conn->close_pending) {
		http_abort(req);
		return;
	}
	(void)http_reserve(req, 0);
	http_on_close(req, NULL, NULL);
	rt_buf_clear(&req->headers);
	rt_buf_put(&req->login, login.p, login.bytes);
	req->caller.login = (struct rt_vec){ req->login.p, login.bytes, login.count };
	req->is_passed_on = true;
	conn->state = CONN_HEAD;
	event_active(&conn->more, EV_TIMEOUT, 0);
}
