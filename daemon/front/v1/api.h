/* The data API under /v1, which openapi.yaml describes. It is a client of this server: each request
 * gets a connection on the in-process channel, with its caller's address and identities, and speaks
 * the client protocol there. So ACLs, roles, logins, limits and watches are those of the client
 * port. Each HTTP worker has its own. */
#ifndef PANDO_API_H
#define PANDO_API_H

#include "daemon/front/port/port_conn.h"
#include "daemon/net/http/http.h"

struct api;
struct wire_stat;

/* The ensemble's feature version, as far as this member knows. */
struct api_level {
	unsigned (*get)(void *arg);
	void *arg;
};

/* Adds the routes. frame_bytes is jute.maxbuffer, and requires_login whether the shard serves only
 * those who have logged in. The server and the hub must outlive it. */
struct api *api_start(struct http_server *server, struct port_hub *hub, uint32_t frame_bytes,
	bool requires_login, struct api_level level);
/* What /v1/config needs to decrypt secrets. */
struct keyring;
struct api_secrets {
	const char *roots; /* httpDecryptRoots; NULL: nothing is decrypted */
	/* The current keys, for which other threads wait until unlock_ring. */
	const struct keyring *(*lock_ring)(void *arg);
	void (*unlock_ring)(void *arg);
	/* Whether an administrator has granted a caller the secrets of that layer. `shown` are its identities as whoAmI
	 * gives them, and `basic` its credentials, which the shard has accepted. */
	bool (*is_granted)(void *arg, struct rt_vec shown, struct rt_slice basic, const char *path);
	void *arg;
};
/* Switches decryption on. What it points to must outlive the API. */
void api_set_secrets(struct api *api, struct api_secrets secrets);

/* Aborts the requests that are left, and frees it. The server must take no more. NULL is fine. */
void api_stop(struct api *api);
/* Call it every few milliseconds before api_stop. It ends streams, and ends waits as if their time were up. True once
 * no request is left. NULL is fine. */
bool api_drain(struct api *api);

#endif
