/* etcd's v3 API, as pando-etcd(7) describes it: gRPC, and JSON under /v3. It translates calls into
 * requests about a keyspace (docs/internals/keyspaces.md) and decides nothing. Everything here runs on the HTTP
 * thread. */
#ifndef PANDO_ETCD_H
#define PANDO_ETCD_H

#include "common/policy/accounts.h"
#include "daemon/front/etcd/etcd_stats.h"
#include "daemon/front/port/port_conn.h"
#include "daemon/net/http/http_service.h"

struct etcd;

/* This member's status. */
struct etcd_node {
	uint64_t cluster_id;
	uint32_t server_id;
	bool has_leader;
	uint32_t leader_id;
	const char *not_serving; /* why it cannot write, or NULL; static */
	const char *fault;       /* why puts fail although it serves, or NULL; static */
	bool joining;            /* it has yet to catch up with a leader */
	bool withdrawn;          /* its clients have to go to other members */
	bool cut_off; /* it has heard of no leader for longer than an election should take */
	bool stuck;   /* only a restart can help it */
	bool observer;
	bool out_of_space, diverged;
	uint64_t term, committed, applied;
	uint64_t tree_bytes, tree_limit_bytes; /* the limit is 0 if there is none */
};

struct etcd_member {
	uint32_t server_id;
	bool observer;
	struct rt_slice peer_url, client_url; /* empty if unknown */
};

/* The text of the accounts or the roles. */
struct etcd_super_node {
	struct rt_buf text;
	bool exists;
	int32_t version;
};

struct etcd_access {
	struct etcd_super_node accounts, policy;
	bool serves_others; /* the ensemble has sessions, other nodes than etcd's, or Consul's port */
};

/* Takes a member, whose texts are valid for the call. */
typedef void etcd_member_fn(void *sink, const struct etcd_member *member);

/* What it points to must outlive the port. */
struct etcd_options {
	const char *root;
	const char *version;     /* MAJOR.MINOR.PATCH */
	bool requires_login;     /* a password or a certificate */
	bool shard_checks_login; /* so that a connection alone proves nothing */
	uint64_t max_header_bytes;
	int64_t timeout_ms, idle_timeout_ms; /* as in http_options */
	int64_t progress_interval_ms;

	void *arg;
	void (*node)(void *arg, struct etcd_node *ret);
	/* Only after etcd_start. The authority is the address that the client has called, or "". */
	void (*members)(void *arg, const char *authority, etcd_member_fn *add, void *sink);
	/* Only after etcd_start. Whether anonymous callers are shut out, and a number that grows with the accounts. */
	bool (*is_closed)(void *arg, uint64_t *ret_revision);
	/* Only after etcd_start. The caller frees the texts. */
	void (*access)(void *arg, struct etcd_access *ret);
	/* Only after etcd_start. As accounts_text_key. */
	bool (*token_key)(void *arg, struct accounts_key *ret);
	/* Whether `name` is the configured super user and, unless `password` is NULL, whether that is its password. */
	bool (*is_super_user)(void *arg, const char *name, const char *password);
	/* Appends the metrics that have etcd's names, in Prometheus's format. */
	void (*metrics)(void *arg, struct rt_buf *out);
};

/* 0, or PANDO_EINVAL in a build without the port; the other functions then take only NULL. */
__attribute__((warn_unused_result)) int etcd_check_built(struct rt_err *ret_err);

/* Adds the routes. Until etcd_start, calls are unavailable. */
struct etcd *etcd_new(struct http_server *server, const struct etcd_options *options);
/* For http_server_listen_for. */
const struct http_service *etcd_service(const struct etcd *etcd);
/* Call it once the shards are running. The hub must last until etcd_stop. This and all that follow accept NULL. */
void etcd_start(struct etcd *etcd, struct port_hub *hub);
/* For an orderly stop, every few milliseconds: sends clients away and ends their streams, while calls in flight go on.
 * True once no call, connection or clean-up is left. */
bool etcd_drain(struct etcd *etcd);
/* After http_server_close. */
void etcd_stop(struct etcd *etcd);
void etcd_free(struct etcd *etcd);
/* Adds its counters. Any thread may ask, and NULL is fine. */
void etcd_add_stats(const struct etcd *etcd, struct etcd_stats *inout);
/* The calls that have ended, on all threads. Any thread may ask. */
struct etcd_totals etcd_totals(void);

#endif
