/* What a request must pass before its handler sees it: framing, the target, the origin, the route
 * and the credentials. Each check finishes the request if it returns false. */
#include "daemon/net/http/http_int.h"

#include <event2/http_struct.h>
#include <event2/keyvalq_struct.h>
#include <strings.h>

#include "daemon/os/os_clock.h"

static bool fail(struct http_request *req, int status, const char *code, const char *message,
	const char *remedy)
{
	http_reply_error(req,
		&(struct http_error){
			.status = status, .code = code, .message = message, .remedy = remedy });
	return false;
}

/* Whatever a proxy in front might read differently than evhttp does. */
static const char *ambiguity(const struct http_request *req)
{
	static const char *const single[] = { "Host", "Origin", "Authorization", "Content-Length",
		"Transfer-Encoding" };
	unsigned seen = 0;
	for (const struct evkeyval *header = evhttp_request_get_input_headers(req->ev)->tqh_first;
		header != NULL; header = header->next.tqe_next) {
		if (strpbrk(header->key, " \t") != NULL)
			return "a header's name contains a blank";
		for (unsigned i = 0; i < sizeof single / sizeof single[0]; i++) {
			if (strcasecmp(header->key, single[i]) != 0)
				continue;
			if (seen & 1u << i)
				return "a header that may appear only once is repeated";
			seen |= 1u << i;
		}
	}
	const char *length = http_header(req, "Content-Length");
	const char *coding = http_header(req, "Transfer-Encoding");
	if (coding != NULL && (length != NULL || strcasecmp(coding, "chunked") != 0))
		return "Transfer-Encoding must be chunked, and excludes Content-Length";
	unsigned bodiless = ~(unsigned)(EVHTTP_REQ_GET | EVHTTP_REQ_POST | EVHTTP_REQ_PUT |
					EVHTTP_REQ_DELETE | EVHTTP_REQ_OPTIONS | EVHTTP_REQ_PATCH);
	if ((evhttp_request_get_command(req->ev) & bodiless) &&
		(coding != NULL || (length != NULL && strcmp(length, "0") != 0)))
		return "this method takes no body";
	return NULL;
}

/* The host in an absolute target replaces the header. evhttp takes such a request for one to a proxy,
 * and would go by Proxy-Connection. */
static void take_absolute_target(struct http_request *req)
{
	struct evkeyvalq *headers = evhttp_request_get_input_headers(req->ev);
	evhttp_remove_header(headers, "Host");
	MUST(evhttp_add_header(headers, "Host", req->target.host) == 0);
	req->ev->flags &= ~EVHTTP_PROXY_REQUEST;
}

static bool check_syntax(struct http_request *req)
{
	const char *bad_target = http_target_parse(evhttp_request_get_uri(req->ev), &req->target);
	const char *ambiguous = ambiguity(req);
	/* evhttp ignores Connection: close in the reply to CONNECT and to a proxy request */
	if (ambiguous != NULL || bad_target != NULL) {
		http_set_header(req, "Connection", "close");
		req->conn->close_when_sent = req->conn->linger = true;
	}
	if (ambiguous != NULL)
		return fail(
			req, 400, "bad_request", ambiguous, "send a well-formed HTTP/1.1 request");
	if (bad_target != NULL)
		return fail(req, 400, "bad_url", bad_target,
			"write the URL in UTF-8, percent-encode %, # and ? in names, and give each "
			"parameter once");
	if (req->target.host != NULL)
		take_absolute_target(req);
	/* Ignoring the header would replace the whole with the part. */
	if (http_method(req) != HTTP_GET && http_header(req, "Content-Range") != NULL)
		return fail(req, 400, "bad_request", "a write cannot have Content-Range",
			"send the whole value in one request");
	return true;
}

static bool refuse_foreign(struct http_request *req, const char *code, const char *message,
	const char *remedy, const char *value)
{
	struct rt_buf quoted;
	rt_buf_init(&quoted, 1024);
	rt_buf_quoted(&quoted, rt_slice_of(value, strnlen(value, 200)));
	req->server->stats.foreign_refused++;
	audit_record(
		&req->server->options.audit, &(struct audit_event){ .kind = AUDIT_DENIED,
						     .operation = "request",
						     .reason = code,
						     .address = rt_slice_str(req->caller.address),
						     .http = true });
	say_limited(&req->server->refused, run_now_ms(), RUN_CONF_WARN,
		"%s: HTTP request refused: %s (%.*s); %s", req->caller.name, message,
		(int)quoted.len, (const char *)quoted.p, remedy);
	rt_buf_done(&quoted);
	return fail(req, 403, code, message, remedy);
}

/* A page whose own name was pointed at this server is same-origin to the browser, and only Host
 * gives it away. Over TLS the certificate has ruled that out. Browsers always send Host. */
static bool check_host(struct http_request *req, const struct http_route *route)
{
	const char *host = http_header(req, "Host");
	bool monitoring = req->conn->port->flags & HTTP_PORT_MONITORING;
	bool exempt = route != NULL && (route->any_host || (route->scraped && monitoring));
	if (exempt || host == NULL || req->caller.secure ||
		http_host_allowed(host, req->server->options.hosts))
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
	const char *origin = http_header(req, "Origin"), *host = http_header(req, "Host");
	if (origin != NULL && http_origin_listed(origin, req->server->options.origins)) {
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
	struct rt_buf list;
	rt_buf_init(&list, 64);
	for (unsigned i = 0; i < sizeof names / sizeof names[0]; i++)
		if (methods & 1u << i)
			rt_buf_fmt(&list, "%s%s", list.len > 0 ? ", " : "", names[i]);
	rt_buf_char(&list, '\0');
	http_set_header(req, header, (const char *)list.p);
	rt_buf_done(&list);
}

/* Only a listed origin gets this far with one, and only it gets Access-Control-Allow-Origin. */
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
	const struct http_service *service = req->conn->port->service;
	if (route == NULL && !monitoring && !req->server->started)
		return fail(req, 503, "starting", "the server is starting",
			"try again when /readyz answers 200");
	if (route == NULL)
		return fail(req, 404, "no_route", "nothing is served at this path",
			service != NULL ? service->no_route_remedy
			: monitoring
				? "this port serves only /metrics, /livez, /readyz and /commands; "
				  "the rest is at httpAddress"
				: "see pando-http(7) for the paths");
	if (http_method(req) & route->methods)
		return true;
	if (evhttp_request_get_command(req->ev) == EVHTTP_REQ_OPTIONS &&
		http_header(req, "Origin") != NULL)
		return answer_preflight(req, route);
	list_methods(req, "Allow", route->methods);
	return fail(req, 405, "method_not_allowed", "this path does not take that method",
		"use one of the methods in the Allow header");
}

/* Health checks are answered at once. Other monitoring waits for its figures, and must not pile up
 * behind connections that have made way. */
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
	if (!http_identities_read(&req->identities, req->conn, &req->caller))
		return fail(req, 403, "bad_certificate",
			"the client certificate gives no usable identity",
			"use a certificate with a shorter subject, or raise maxIdentityBytesPerConnection");
	const char *header = http_header(req, "Authorization");
	const struct http_service *service = req->conn->port->service;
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

void http_dispatch(struct evhttp_request *ev, void *arg)
{
	struct http_port *port = arg;
	struct http_request *req = http_request_new(http_conn_serve(port, ev), ev);
	if (http_conn_is_extra(req->conn)) {
		http_set_header(req, "Connection", "close");
		req->conn->linger = true;
	}
	if (!check_syntax(req))
		return;
	const struct http_route *route = http_find_route(port, req->target.path);
	if (!check_host(req, route) || !check_origin(req) || !check_admitted(req, route) ||
		!check_route(req, route) || !check_credentials(req))
		return;
	req->prefix_len = strlen(route->prefix);
	route->handler(req, route->arg);
}
