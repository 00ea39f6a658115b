/* The port as a whole, and the routes that need no keyspace. */
#include "daemon/front/consul/consul_int.h"

#include <stdcountof.h>

#include "daemon/os/os_json.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "schema/runtime/rt_text.h"

#define VERSION "1.7.3" /* of the Consul whose answers these are compared with */
#define NOT_OFFERED                                                                                \
	"pando serves Consul's KV store and sessions; it has no catalog, health checks, service "  \
	"mesh or ACL API. See pando-consul(7)"

struct peers {
	json_t *all, *leader;
};

static void add_peer(void *sink, struct rt_slice address, bool leads)
{
	struct peers *peers = sink;
	os_json_append(peers->all, os_json_text(address));
	if (leads && peers->leader == NULL)
		peers->leader = os_json_text(address);
}

/* The caller owns both values. */
static struct peers list_peers(const struct consul *consul)
{
	struct peers peers = { json_array(), NULL };
	consul->options.peers(consul->options.arg, add_peer, &peers);
	if (peers.leader == NULL)
		peers.leader = json_string("");
	return peers;
}

/* Consul's users take this for its health check. */
static void serve_leader(struct http_request *req, void *arg)
{
	const struct consul *consul = arg;
	const char *fault = consul->options.fault(consul->options.arg);
	if (fault != NULL) {
		consul_reply_text(req, 500, fault);
		return;
	}
	struct peers peers = list_peers(arg);
	json_decref(peers.all);
	consul_reply_json(req, peers.leader);
}

static void serve_peers(struct http_request *req, void *arg)
{
	struct peers peers = list_peers(arg);
	json_decref(peers.leader);
	consul_reply_json(req, peers.all);
}

/* Typed clients, such as Orbitz's, require these fields. They have a live member's values, though nothing gossips. */
static void add_gossip_fields(json_t *member)
{
	static const struct {
		const char *name;
		int value;
	} fields[] = { { "Port", 0 }, { "Status", 1 }, { "ProtocolMin", 1 }, { "ProtocolMax", 5 },
		{ "ProtocolCur", 2 }, { "DelegateMin", 2 }, { "DelegateMax", 5 },
		{ "DelegateCur", 4 } };
	for (size_t i = 0; i < countof(fields); i++)
		os_json_set(member, fields[i].name, json_integer(fields[i].value));
	os_json_set(member, "Tags", json_object());
}

/* Consul has an agent on each host, so tools compare that name with a lock's to see whether they hold it. */
char *consul_node_of(const struct consul *consul, const struct http_request *req)
{
	const char *address = http_caller(req)->address;
	if (consul->options.is_own_address(address))
		return rt_strdup(consul->options.node_name);
	char *name = rt_format("client-%s", address);
	for (char *at = name; (at = strpbrk(at, ".:")) != NULL;)
		*at = '-';
	return name;
}

/* `consul lock` and `consul watch` read the node's name, Patroni the shortest TTL, and Vault the address. */
static void serve_self(struct http_request *req, void *arg)
{
	const struct consul *consul = arg;
	const struct consul_options *options = &consul->options;
	if (consul->port == NULL) {
		consul_reply_text(req, 500, CONSUL_NO_LEADER);
		return;
	}
	AUTO(rt_buf_done) struct rt_buf host = { .max = SIZE_MAX };
	options->own_host(options->arg, &host);
	AUTO(rt_freep) char *node = consul_node_of(consul, req);
	json_t *config = json_object(), *member = json_object(), *self = json_object();
	os_json_set(config, "Datacenter", os_json_text(rt_slice_str(options->datacenter)));
	os_json_set(config, "NodeName", os_json_text(rt_slice_str(node)));
	os_json_set(config, "Revision", json_string(""));
	os_json_set(config, "Server", json_true());
	os_json_set(config, "Version", json_string(VERSION));
	os_json_set(config, "SessionTTLMin", json_integer(CONSUL_TTL_MIN_MS * INT64_C(1000000)));
	os_json_set(member, "Name", os_json_text(rt_slice_str(node)));
	os_json_set(member, "Addr", os_json_text(rt_buf_view(&host)));
	add_gossip_fields(member);
	os_json_set(self, "Config", config);
	os_json_set(self, "Member", member);
	consul_reply_json(req, self);
}

static void reply_services(struct consul_call *call)
{
	consul_set_index(call, 1);
	rt_buf_str(&call->out.text, "{\"consul\":[]}");
	consul_reply_body(call, 200, CONSUL_JSON);
}

/* Spring's health check. No client can register a service, so the list never changes. */
static void serve_services(struct http_request *req, void *arg)
{
	const struct consul *consul = arg;
	struct consul_call *call = consul_call_begin(arg, req);
	if (call == NULL)
		return;
	if (!call->query.allows_stale && !consul->options.has_leader(consul->options.arg))
		consul_refuse(call, 500, CONSUL_NO_LEADER);
	else if (call->query.min_index > 0)
		consul_pause(call, call->wait_ms, reply_services);
	else
		reply_services(call);
}

/* Scripts wait for this to succeed. */
static void serve_root(struct http_request *req, void *arg)
{
	consul_reply_text(req, 200, "Consul Agent");
}

static void serve_other(struct http_request *req, void *arg)
{
	consul_reply_text(req, 501, NOT_OFFERED);
}

static void add_routes(struct consul *consul)
{
	static const struct {
		const char *prefix;
		http_handler_fn *handler;
		unsigned methods;
		bool exact;
	} routes[] = {
		{ "/v1/kv", consul_serve_kv, HTTP_GET | HTTP_PUT | HTTP_DELETE, false },
		{ "/v1/txn", consul_serve_txn, HTTP_PUT, true },
		{ "/v1/session/create", consul_create_session, HTTP_PUT, true },
		{ "/v1/session/renew", consul_renew_session, HTTP_PUT, false },
		{ "/v1/session/destroy", consul_destroy_session, HTTP_PUT, false },
		{ "/v1/session/info", consul_get_session, HTTP_GET, false },
		{ "/v1/session/list", consul_list_sessions, HTTP_GET, true },
		{ "/v1/session/node", consul_list_node_sessions, HTTP_GET, false },
		{ "/v1/catalog/services", serve_services, HTTP_GET, true },
		{ "/v1/status/leader", serve_leader, HTTP_GET, true },
		{ "/v1/status/peers", serve_peers, HTTP_GET, true },
		{ "/v1/agent/self", serve_self, HTTP_GET, true },
		{ "/", serve_root, HTTP_GET, true },
		{ "/v1", serve_other, HTTP_GET | HTTP_POST | HTTP_PUT | HTTP_DELETE, false },
	};
	for (size_t i = 0; i < countof(routes); i++)
		http_add_route(
			consul->server, &(struct http_route){ .prefix = routes[i].prefix,
						.methods = routes[i].methods,
						.handler = routes[i].handler,
						.arg = consul,
						.exact = routes[i].exact,
						.monitoring = routes[i].handler == serve_leader,
						.service = &consul->service });
}

struct consul *consul_new(struct http_server *server, const struct consul_options *options)
{
	struct consul *consul = rt_alloc(sizeof *consul);
	*consul = (struct consul){ .server = server,
		.options = *options,
		.service = { .no_route_remedy = NOT_OFFERED,
			.has_tokens = true,
			.has_text_errors = true } };
	rt_list_init(&consul->calls);
	add_routes(consul);
	return consul;
}

const struct http_service *consul_service(const struct consul *consul) { return &consul->service; }

void consul_start(struct consul *consul, struct port_hub *hub)
{
	if (consul == NULL)
		return;
	struct keys_space space = { .root = rt_slice_str(consul->options.root),
		.dialect = KEYS_DIALECT_CONSUL,
		.flags = consul->options.requires_login ? KEYS_SPACE_FLAG_CLOSED : 0 };
	consul->port = port_new(hub, space);
}

void consul_stop(struct consul *consul)
{
	if (consul == NULL)
		return;
	rt_list_each (&consul->calls, link, next)
		consul_call_abort(rt_list_entry(link, struct consul_call, link));
	port_free(consul->port);
	consul->port = NULL;
}

void consul_free(struct consul *consul) { rt_free(consul); }
