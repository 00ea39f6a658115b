#include "daemon/conf/conf_int.h"

#include "common/text/host_port.h"
#include "common/text/path.h"
#include "daemon/base/limits.h"
#include "daemon/base/minmax.h"

#include <stdlib.h>

#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_"

static bool take_host(struct rt_slice host, struct conf_http_port *ret)
{
	const char *text = (const char *)host.p;
	size_t len = host.len;
	if (len == 1 && text[0] == '*')
		len = 0;
	if (len >= sizeof ret->host)
		return false;
	memcpy(ret->host, text, len);
	ret->host[len] = '\0';
	return strpbrk(ret->host, " \t[]/") == NULL;
}

bool run_conf_take_address(const char *text, struct conf_http_port *ret)
{
	struct host_port given;
	if (!host_port_split(rt_slice_str(text), &given) || given.port.len == 0)
		return false;
	const char *digits = (const char *)given.port.p;
	long port = strtol(digits, NULL, 10);
	ret->port = (uint16_t)port;
	return strspn(digits, "0123456789") == given.port.len && port <= UINT16_MAX &&
	       take_host(given.host, ret);
}

struct ports {
	struct conf_http_port *all;
	size_t count;
	const struct run_conf *conf;
	struct run_conf_report *report; /* NULL once the configuration is known to be good */
};

static void add_address(struct ports *ports, struct conf_http_port port, const char *text)
{
	if (text == NULL)
		return;
	if (run_conf_take_address(text, &port))
		ports->all[ports->count++] = port;
	else if (ports->report != NULL)
		run_conf_fail(ports->report,
			"%s: %s=%.*s is not an address with a port; expected ADDR:PORT, [V6ADDR]:PORT "
			"or *:PORT, such as 127.0.0.1:8181",
			run_conf_given_at(ports->conf, port.key), port.key, CUT(text));
}

/* Without a host of their own, monitoring ports use the client port's, so as to keep out the same machines. */
static void add_monitoring(
	struct ports *ports, struct conf_http_port port, const char *host_key, const char *host)
{
	const struct run_conf *conf = ports->conf;
	const char *text = host != NULL                    ? host
			   : run_conf_has_plain_port(conf) ? conf->client_addr
							   : conf->secure_addr;
	port.monitoring = true;
	struct host_port given;
	if (text == NULL || (host_port_split(rt_slice_str(text), &given) && given.port.p == NULL &&
				    take_host(given.host, &port)))
		ports->all[ports->count++] = port;
	else if (ports->report != NULL && host != NULL)
		run_conf_fail(ports->report,
			"%s: %s=%.*s is not an IP address or host name; use * for all addresses",
			run_conf_given_at(ports->conf, host_key), host_key, CUT(host));
}

static void add_keyspace(struct ports *ports, const char *key, enum conf_http_service service,
	const struct conf_keyspace_port *port)
{
	add_address(ports,
		(struct conf_http_port){ .key = key,
			.service = service,
			.tls = port->tls,
			.client_auth = port->client_auth },
		port->address);
}

static void list_ports(struct ports *ports)
{
	const struct conf_http *http = &ports->conf->http;
	/* The packages set httpAddress, so it must not be a way around the administrator's own ports. */
	add_address(ports,
		(struct conf_http_port){ .key = "httpAddress",
			.monitoring = run_conf_needs_certificates(ports->conf) },
		http->address);
	add_address(ports,
		(struct conf_http_port){
			.key = "httpsAddress", .tls = true, .client_auth = http->client_auth },
		http->tls_address);
	add_keyspace(ports, "etcdAddress", CONF_SERVICE_ETCD, &http->etcd.port);
	add_keyspace(ports, "consulAddress", CONF_SERVICE_CONSUL, &http->consul.port);
	if (http->admin_enabled && http->admin_port >= 0)
		add_monitoring(ports,
			(struct conf_http_port){ .key = "admin.serverPort",
				.port = (uint16_t)http->admin_port,
				.tls = http->admin_tls },
			"admin.serverAddress", http->admin_host);
	if (http->metrics_port >= 0)
		add_monitoring(ports,
			(struct conf_http_port){ .key = "metricsProvider.httpPort",
				.port = (uint16_t)http->metrics_port },
			"metricsProvider.httpHost", http->metrics_host);
}

size_t run_conf_http_ports(
	const struct run_conf *conf, struct conf_http_port ret[CONF_HTTP_PORTS_MAX])
{
	struct ports ports = { .all = ret, .conf = conf };
	list_ports(&ports);
	return ports.count;
}

/* Whatever the budget, a node of the default size can be written and read. */
#define BUFFER_MIN_BYTES (4u << 20)
/* A body is parsed into three times its size, and its values take some more. */
#define RESERVED_PER_BODY 4u

struct conf_http_limits run_conf_http_limits(const struct run_conf *conf)
{
	struct conf_http_port ports[CONF_HTTP_PORTS_MAX];
	struct conf_http_limits l = { .body_bytes = (uint64_t)conf->http.max_body_bytes,
		.buffer_bytes = (uint64_t)conf->http.max_buffer_bytes };
	size_t count = run_conf_http_ports(conf, ports);
	bool has_api = false;
	for (size_t i = 0; i < count; i++)
		has_api |= !ports[i].monitoring;
	uint64_t parsed_bytes = has_api ? max_u64(l.buffer_bytes, RESERVED_PER_BODY * l.body_bytes)
					: 0;
	uint64_t share = (uint64_t)conf->memory_budget_bytes / LIMIT_HTTP_BUDGET_FRACTION /
			 (has_api ? 1 : 2);
	/* An eighth more is for idle connections, which borrow the rest of what they need. */
	l.budget_bytes = count > 0 ? (l.buffer_bytes + parsed_bytes) / 8 * 9 : 0;
	l.reduced = share > 0 && share < l.budget_bytes;
	if (l.reduced) {
		uint64_t part = max_u64(share / 4 * 3 / (has_api ? 2 : 1), BUFFER_MIN_BYTES);
		parsed_bytes = min_u64(parsed_bytes, part);
		l.buffer_bytes = min_u64(l.buffer_bytes, part);
		l.body_bytes = min_u64(l.body_bytes, l.buffer_bytes / 4 * 3);
		l.budget_bytes = share;
	}
	l.work_bytes = l.buffer_bytes + parsed_bytes;
	return l;
}

enum tls_client_auth run_conf_client_auth(const struct run_conf *conf, int setting)
{
	return setting == CONF_HTTPS_AUTH_INHERIT
		       ? (enum tls_client_auth)conf->client_tls.client_auth
	       : setting == CONF_HTTPS_AUTH_NONE ? TLS_AUTH_NONE
	       : setting == CONF_HTTPS_AUTH_WANT ? TLS_AUTH_WANT
						 : TLS_AUTH_NEED;
}

enum tls_client_auth run_conf_https_client_auth(const struct run_conf *conf)
{
	return run_conf_client_auth(conf, conf->http.client_auth);
}

/* Whether httpsClientAuth covers admin.serverPort. ZooKeeper has no such key, so whoever sets it expects it to. */
static bool admin_follows_https(const struct run_conf *conf)
{
	return conf->http.client_auth != CONF_HTTPS_AUTH_INHERIT &&
	       run_conf_given_at(conf, "admin.needClientAuth") == NULL;
}

enum tls_client_auth run_conf_admin_client_auth(const struct run_conf *conf)
{
	if (admin_follows_https(conf))
		return run_conf_https_client_auth(conf);
	return conf->http.admin_needs_certificate ? TLS_AUTH_NEED : TLS_AUTH_NONE;
}

const struct tls_settings *run_conf_admin_tls(const struct run_conf *conf)
{
	const struct conf_http *http = &conf->http;
	if (!http->admin_enabled || http->admin_port < 0 || !http->admin_tls)
		return NULL;
	if (admin_follows_https(conf) && conf->client_tls.key_store.path != NULL)
		return &conf->client_tls;
	return conf->peer_tls.key_store.path != NULL ? &conf->peer_tls : &conf->client_tls;
}

static void put_host(struct rt_buf *out, const char *host)
{
	if (host != NULL)
		rt_buf_fmt(out, ",%s", host);
}

void run_conf_http_hosts(const struct run_conf *conf, struct rt_buf *out)
{
	struct conf_http_port ports[CONF_HTTP_PORTS_MAX];
	put_host(out, conf->http.allowed_hosts);
	put_host(out, conf->client_addr);
	run_conf_etcd_hosts(conf, out);
	for (size_t i = run_conf_http_ports(conf, ports); i-- > 0;)
		put_host(out, ports[i].host);
	for (size_t i = 0; i < conf->member_count; i++)
		if (conf->members[i].host[0] != '*')
			put_host(out, conf->members[i].host);
}

/* An item that could never match would look like a server that ignores the key. */
static void check_list(const struct run_conf *conf, const char *key, const char *list, bool origins,
	struct run_conf_report *report)
{
	for (const char *at = list; at != NULL && *at != '\0';) {
		size_t len = strcspn(at, ", \t");
		size_t scheme = strncmp(at, "https://", 8) == 0  ? 8
				: strncmp(at, "http://", 7) == 0 ? 7
								 : 0;
		size_t star = at[0] == '*' && (len == 1 || at[1] == '.');
		bool good = origins ? scheme > 0 && len > scheme &&
					      scheme + strcspn(at + scheme, "/*") >= len
				    : star + strspn(at + star, NAME_CHARACTERS) >= len;
		if (len > 0 && !good)
			run_conf_fail(report, "%s: %s: %.*s is not %s",
				run_conf_given_at(conf, key), key, (int)(len < 200 ? len : 200), at,
				origins ? "an origin; expected http://HOST[:PORT] or https://HOST[:PORT], "
					  "without a path or a wildcard"
					: "a host name; expected NAME, *.DOMAIN or *, without a port");
		at += len + (at[len] != '\0');
	}
}

void run_conf_check_certificates(const struct run_conf *conf, const char *key, const char *auth_key,
	int client_auth, struct run_conf_report *report)
{
	if (conf->client_tls.key_store.path == NULL)
		run_conf_fail(report,
			"%s: %s needs a certificate; set ssl.certFile and ssl.keyFile, or "
			"ssl.keyStore.location",
			run_conf_given_at(conf, key), key);
	else if (run_conf_client_auth(conf, client_auth) != TLS_AUTH_NONE &&
		 tls_store_for_callers(&conf->client_tls)->path == NULL)
		run_conf_fail(report,
			"%s: %s would ask for client certificates that nothing can verify; set "
			"ssl.caFile, or %s=none",
			run_conf_given_at(conf, key), key, auth_key);
}

static void check_tls(const struct run_conf *conf, struct run_conf_report *report)
{
	const struct conf_http *http = &conf->http;
	if (http->tls_address != NULL)
		run_conf_check_certificates(
			conf, "httpsAddress", "httpsClientAuth", http->client_auth, report);
	if (http->address != NULL && run_conf_needs_certificates(conf))
		run_conf_notice(report->notices,
			"%s: httpAddress serves only probes and metrics, because the client port needs a "
			"certificate; set httpsAddress for the API and the web page",
			run_conf_given_at(conf, "httpAddress"));
	else if (http->address != NULL && !run_conf_has_plain_port(conf))
		run_conf_warn(report->notices,
			"%s: httpAddress serves the tree without TLS, although "
			"the client port needs TLS; use httpsAddress, or admin.serverPort for monitoring",
			run_conf_given_at(conf, "httpAddress"));
}

static void check_admin_tls(const struct run_conf *conf, struct run_conf_report *report)
{
	const struct conf_http *http = &conf->http;
	const struct tls_settings *tls = run_conf_admin_tls(conf);
	const char *need_at = run_conf_given_at(conf, "admin.needClientAuth");
	if (tls == NULL) {
		if (http->admin_needs_certificate && http->admin_enabled && http->admin_port >= 0)
			run_conf_warn(report->notices,
				"%s: admin.needClientAuth has no effect without admin.forceHttps=true",
				need_at);
	} else if (tls->key_store.path == NULL) {
		run_conf_fail(report,
			"%s: admin.forceHttps needs a certificate; set ssl.quorum.keyStore.location or "
			"ssl.keyStore.location",
			run_conf_given_at(conf, "admin.forceHttps"));
	} else if (run_conf_admin_client_auth(conf) == TLS_AUTH_NEED &&
		   tls_store_for_callers(tls)->path == NULL) {
		const char *key = need_at != NULL ? "admin.needClientAuth" : "httpsClientAuth";
		run_conf_fail(report, "%s: %s needs a CA; set %scaFile",
			run_conf_given_at(conf, key), key,
			tls == &conf->peer_tls ? "ssl.quorum." : "ssl.");
	} else if (http->client_auth == CONF_HTTPS_AUTH_NEED &&
		   run_conf_admin_client_auth(conf) != TLS_AUTH_NEED) {
		run_conf_warn(report->notices,
			"%s: admin.needClientAuth=false exempts admin.serverPort from httpsClientAuth=need; "
			"remove it to require certificates there too",
			need_at);
	}
}

static void check_decryption(const struct run_conf *conf, struct run_conf_report *report)
{
	const struct conf_http *http = &conf->http;
	bool has_roots = http->decrypt_roots != NULL &&
			 http->decrypt_roots[strspn(http->decrypt_roots, ", \t")] != '\0';
	if (http->keyring != NULL && !has_roots)
		run_conf_fail(report,
			"%s: httpKeyring needs httpDecryptRoots; list the roots to decrypt, such as /config",
			run_conf_given_at(conf, "httpKeyring"));
	if (http->keyring == NULL && has_roots)
		run_conf_fail(report, "%s: httpDecryptRoots needs a key ring; set httpKeyring",
			run_conf_given_at(conf, "httpDecryptRoots"));
	for (const char *at = http->decrypt_roots; at != NULL && *at != '\0';) {
		size_t len = strcspn(at, ", \t");
		if (len > 0 && !state_path_valid(rt_slice_of(at, len)))
			run_conf_fail(report,
				"%s: httpDecryptRoots: %.*s is not a path such as /config, with no trailing /",
				run_conf_given_at(conf, "httpDecryptRoots"),
				(int)(len < 200 ? len : 200), at);
		at += len + (at[len] != '\0');
	}
}

void run_conf_finish_http(struct run_conf *conf, struct run_conf_report *report)
{
	const struct conf_http *http = &conf->http;
	struct conf_http_port all[CONF_HTTP_PORTS_MAX];
	list_ports(&(struct ports){ .all = all, .conf = conf, .report = report });
	check_tls(conf, report);
	check_admin_tls(conf, report);
	run_conf_finish_keyspaces(conf, report);
	run_conf_finish_etcd(conf, report);
	check_decryption(conf, report);
	check_list(conf, "httpAllowedHosts", http->allowed_hosts, false, report);
	check_list(conf, "httpAllowedOrigins", http->allowed_origins, true, report);
	if (http->max_buffer_bytes < 2 * http->max_body_bytes)
		run_conf_fail(report,
			"httpMaxBufferBytes=%ld is too small for httpMaxBodyBytes=%ld; it must be at "
			"least twice that",
			(long)http->max_buffer_bytes, (long)http->max_body_bytes);
	const char *enabled_at = run_conf_given_at(conf, "admin.enableServer");
	if (enabled_at != NULL && http->admin_enabled && http->admin_port < 0)
		run_conf_notice(report->notices,
			"%s: admin.enableServer has no effect without admin.serverPort, which has no "
			"default here",
			enabled_at);
}
