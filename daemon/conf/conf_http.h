/* The keys of the HTTP server; part of struct run_conf. */
#ifndef PANDO_CONF_HTTP_H
#define PANDO_CONF_HTTP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "daemon/base/tls_settings.h"
#include "schema/runtime/rt_buf.h"

enum conf_https_client_auth {
	CONF_HTTPS_AUTH_INHERIT, /* as on the secure client port */
	CONF_HTTPS_AUTH_NONE,
	CONF_HTTPS_AUTH_WANT,
	CONF_HTTPS_AUTH_NEED,
};

/* A port that serves a keyspace: the keys ...Address, ...Root, ...Tls and ...ClientAuth. */
struct conf_keyspace_port {
	char *address; /* ADDR:PORT, or NULL */
	char *root;
	char *owner; /* SCHEME:ID, or NULL */
	bool tls;
	int client_auth; /* enum conf_https_client_auth */
};

struct conf_etcd {
	struct conf_keyspace_port port;
	char *advertise; /* a list; may be NULL */
	char *version;
	int64_t progress_interval_ms;
};

struct conf_consul {
	struct conf_keyspace_port port;
	char *datacenter;
};

struct conf_http {
	char *address, *tls_address;           /* ADDR:PORT, or NULL */
	int client_auth;                       /* enum conf_https_client_auth */
	char *allowed_hosts, *allowed_origins; /* lists; may be NULL */
	int64_t max_connections, max_connections_per_address;
	int64_t max_header_bytes, max_body_bytes, max_buffer_bytes;
	int64_t timeout_ms, idle_timeout_ms;
	char *keyring, *decrypt_roots; /* of /v1/config; may be NULL */

	struct conf_etcd etcd;
	struct conf_consul consul;

	/* ZooKeeper's; a port of -1 is off, and without a host that of the client port is used */
	bool admin_enabled, admin_tls, admin_needs_certificate;
	char *admin_host, *metrics_host;
	int64_t admin_port, metrics_port;
};

#define CONF_HTTP_PORTS_MAX 6u

/* Whose API a port serves. */
enum conf_http_service { CONF_SERVICE_PANDO, CONF_SERVICE_ETCD, CONF_SERVICE_CONSUL };

struct conf_http_port {
	const char *key; /* the configuration key that opens the port; static */
	char host[256];  /* without brackets; "" for all addresses */
	uint16_t port;
	enum conf_http_service service;
	bool tls;
	int client_auth; /* enum conf_https_client_auth; unless it is for monitoring */
	bool monitoring; /* serves nothing else, and may fail to open */
};

struct run_conf;

/* The ports that a finished configuration asks for; returns how many. */
size_t run_conf_http_ports(
	const struct run_conf *conf, struct conf_http_port ret[CONF_HTTP_PORTS_MAX]);

/* The limits in force: those of the keys, or less where the memory budget has no space for them. */
struct conf_http_limits {
	uint64_t body_bytes;
	uint64_t buffer_bytes; /* of one reply */
	uint64_t work_bytes;   /* all requests, what handlers make of them, and replies */
	uint64_t budget_bytes; /* what HTTP takes of the budget; 0 without a port */
	bool reduced;          /* by the budget */
};
struct conf_http_limits run_conf_http_limits(const struct run_conf *conf);

/* Resolves an enum conf_https_client_auth, which may say to inherit. */
enum tls_client_auth run_conf_client_auth(const struct run_conf *conf, int setting);
/* Whether httpsAddress asks for a client certificate, and whether admin.serverPort does. */
enum tls_client_auth run_conf_https_client_auth(const struct run_conf *conf);
enum tls_client_auth run_conf_admin_client_auth(const struct run_conf *conf);

/* The settings with which admin.serverPort serves HTTPS, or NULL if it does not. As in ZooKeeper they are
 * the peers', unless only the clients' have a certificate, or httpsClientAuth applies to the port. */
const struct tls_settings *run_conf_admin_tls(const struct run_conf *conf);

/* Appends httpAllowedHosts and every host that the configuration names, each after a comma. */
void run_conf_http_hosts(const struct run_conf *conf, struct rt_buf *out);

/* Whether the port serves only those who have logged in or shown a certificate. */
bool run_conf_requires_login(const struct run_conf *conf, const struct conf_keyspace_port *port);

/* What is known of where a member serves etcd's API, beside the configuration. */
struct conf_etcd_member {
	uint32_t server_id;
	const char *host; /* for clients, by its server line; "" if that names none */
	bool shares_host; /* with another member, so that they cannot have the same port */
	/* The rest describes this server. */
	uint16_t port;
	const char *authority; /* by which a client has called it, unchecked; or "" */
	const char *own_name;
};
/* Appends the URL that MemberList gives for the member, or nothing if that cannot be determined. */
void run_conf_etcd_url(
	const struct run_conf *conf, const struct conf_etcd_member *member, struct rt_buf *out);

#endif
