/* Service discovery that Apache Curator's can share; see pando_service(3). */
#ifndef PANDO_SERVICE_H
#define PANDO_SERVICE_H

#include <pando/member.h>

#ifdef __cplusplus
extern "C" {
#endif
#ifdef __GNUC__
#pragma GCC visibility push(default)
#endif

/* An instance of a service. */
struct pando_service {
	const char *name;    /* the service's name: one word, without a slash */
	const char *id;      /* the instance's id, without a slash; NULL when registering: a random one */
	const char *address; /* NULL when registering: the machine's name */
	int port;
	int tls_port;        /* 0 for none */
	const char *payload; /* any text in UTF-8, or NULL; see pando_service(3) for Spring */
	int64_t since;       /* when it was registered, in milliseconds since 1970; set by the library */
	bool disabled;       /* registered, but not to be used */
};

/* Registers an instance. The registration disappears with the session and is recreated in the next one. Remove it with
 * pando_member_free. `fn` is as for pando_member_new. It returns NULL on failure, as for a name that contains a slash
 * and for an invalid port. */
struct pando_member *pando_service_register(struct pando *c, const char *base,
	const struct pando_service *service, pando_member_fn *fn, void *arg);

struct pando_services;

/* Called once the whole list is known, and then when instances came, went or changed. */
typedef void pando_services_fn(struct pando_services *services, void *arg);

/* Tracks the instances of one service. It returns NULL on failure. */
struct pando_services *pando_services_new(
	struct pando *c, const char *base, const char *name, pando_services_fn *fn, void *arg);
/* Frees the list. NULL is fine. */
void pando_services_free(struct pando_services *services);

/* Waits until the instances are known, with the results of pando_cache_wait. */
int pando_services_wait(struct pando_services *services, int timeout_ms);

/* As pando_cache_on_failure: an instance cannot be read and is left out, or the whole list is out of date. */
int pando_services_on_failure(struct pando_services *services, pando_failure_fn *fn, void *arg);

/* Calls `fn`, unless it is NULL, for each enabled instance in order of id, and returns the count. It may be called from
 * any thread. `fn` must not block or use any cache, service list or settings. */
typedef void pando_service_fn(const struct pando_service *service, void *arg);
size_t pando_services_each(struct pando_services *services, pando_service_fn *fn, void *arg);

/* The same for one instance, a different one each time. It returns false if there is none. */
bool pando_services_pick(struct pando_services *services, pando_service_fn *fn, void *arg);
#ifdef __GNUC__
#pragma GCC visibility pop
#endif
#ifdef __cplusplus
}
#endif
#endif
