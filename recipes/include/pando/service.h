/* Services: where they are, and that they are there.
 *
 * The nodes, and the JSON in them, are those of Apache Curator's service discovery (x-discovery),
 * below the same base path: what is registered in one language is found in the other. */
#ifndef PANDO_SERVICE_H
#define PANDO_SERVICE_H

#include <pando/member.h>

#ifdef __cplusplus
extern "C" {
#endif
#ifdef __GNUC__
#pragma GCC visibility push(default)
#endif

struct pando_service {
	const char *name;    /* of the service: one word, no slash */
	const char *id;      /* of this instance; NULL when registering: a random one */
	const char *address; /* NULL when registering: the machine's name */
	int port;
	int tls_port;        /* 0 for none */
	const char *payload; /* what else there is to say: text; NULL for nothing */
	int64_t since; /* when it was registered: milliseconds since 1970; set by registering */
	bool disabled; /* there, but not to be used */
};

/* Registers an instance for as long as the program lives, in every session: pando_member_free ends
 * it. NULL: no memory, or a name or port that is none. fn as for pando_member_new. */
struct pando_member *pando_service_register(struct pando *c, const char *base,
	const struct pando_service *service, pando_member_fn *fn, void *arg);

/* The instances of one service, always up to date. */
struct pando_services;

/* Called when instances came, went or changed. */
typedef void pando_services_fn(struct pando_services *services, void *arg);

struct pando_services *pando_services_new(
	struct pando *c, const char *base, const char *name, pando_services_fn *fn, void *arg);
/* NULL is fine. */
void pando_services_free(struct pando_services *services);

/* Waits until they are known: PANDO_OK, PANDO_TIMED_OUT, or why they cannot be. */
int pando_services_wait(struct pando_services *services, int timeout_ms);

/* As pando_cache_on_failure: an instance cannot be read and is left out, or the whole list is out of date. */
int pando_services_on_failure(struct pando_services *services, pando_failure_fn *fn, void *arg);

/* Calls fn for each that is to be used, in order of their ids; how many there are. fn may be NULL,
 * and must not wait. From any thread. */
typedef void pando_service_fn(const struct pando_service *service, void *arg);
size_t pando_services_each(struct pando_services *services, pando_service_fn *fn, void *arg);

/* The same for one, another each time. False: there is none. */
bool pando_services_pick(struct pando_services *services, pando_service_fn *fn, void *arg);
#ifdef __GNUC__
#pragma GCC visibility pop
#endif
#ifdef __cplusplus
}
#endif
#endif
