/* Consul's KV store and sessions, as pando-consul(7) describes them. It translates HTTP requests
 * into requests about a keyspace (docs/internals/keyspaces.md) and decides nothing. Everything here runs on the
 * HTTP thread. */
#ifndef PANDO_CONSUL_H
#define PANDO_CONSUL_H

#include "daemon/front/port/port_conn.h"
#include "daemon/net/http/http_service.h"

struct consul;

/* Takes a voter's HOST:PORT, which is valid for the call. */
typedef void consul_peer_fn(void *sink, struct rt_slice address, bool leads);

/* What it points to must outlive the port. */
struct consul_options {
	const char *root, *datacenter, *node_name;
	bool requires_login; /* a token or a certificate */

	/* `fault` and `peers` are for probes, and may be called before consul_start. */
	void *arg;
	bool (*has_leader)(void *arg);
	/* How long ago this member last knew of a leader with a quorum; very long if never. */
	int64_t (*since_contact_ms)(void *arg);
	const char *(*fault)(void *arg); /* why the keyspace is unusable (static), or NULL */
	/* Whether an address, in digits, is one of this machine's. */
	bool (*is_own_address)(const char *address);
	/* Appends the name or address of this member. */
	void (*own_host)(void *arg, struct rt_buf *out);
	void (*peers)(void *arg, consul_peer_fn *add, void *sink);
};

/* Adds the routes. Until consul_start they answer that there is no leader. */
struct consul *consul_new(struct http_server *server, const struct consul_options *options);
/* For http_server_listen_for. */
const struct http_service *consul_service(const struct consul *consul);
/* Call it once the shards are running. The hub must last until consul_stop. This and the next two accept NULL. */
void consul_start(struct consul *consul, struct port_hub *hub);
/* For an orderly stop, every few milliseconds: answers blocking queries as if their time were up. True once no request
 * is left. */
bool consul_drain(struct consul *consul);
/* After http_server_close. */
void consul_stop(struct consul *consul);
/* After http_server_free. */
void consul_free(struct consul *consul);

#endif
