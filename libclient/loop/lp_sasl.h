/* The client's side of a SASL exchange, through Cyrus SASL. Each exchange runs in a thread of its own,
 * because Kerberos waits for its KDC. */
#ifndef PANDO_LIBCLIENT_LP_SASL_H
#define PANDO_LIBCLIENT_LP_SASL_H

#include "libclient/core/cl.h"

/* ZooKeeper's servers have these two built in; DIGEST-MD5 hashes them with the password. */
#define LP_SERVICE "zookeeper"
#define LP_DIGEST_HOST "zk-sasl-md5"

struct lp_exchange;

/* One block of memory. With a password the mechanism is DIGEST-MD5, and otherwise GSSAPI. */
struct lp_credentials {
	size_t bytes;
	const char *user, *password; /* NULL with Kerberos */
	const char *service;
	const char *host; /* of the service's principal; NULL: the server's name */
	char text[];
};

/* Copies the strings, of which all but service may be NULL. NULL without memory. */
struct lp_credentials *lp_credentials_new(
	const char *user, const char *password, const char *service, const char *host);
/* Wipes and frees. NULL is fine. */
void lp_credentials_free(struct lp_credentials *credentials);

/* False in a build without Cyrus SASL, where every exchange fails. */
bool lp_sasl_is_built(void);

/* Starts computing the first token; wake_fd, an eventfd, is signalled whenever there is an outcome.
 * NULL without memory or a thread. */
struct lp_exchange *lp_exchange_new(
	const struct lp_credentials *credentials, const char *server, int wake_fd);
/* May be called while the exchange runs. NULL is fine. */
void lp_exchange_free(struct lp_exchange *exchange);

/* Answers the last outcome with the server's token, which is copied. False without memory. */
bool lp_exchange_continue(struct lp_exchange *exchange, struct rt_slice challenge);

/* Valid until the next call with the exchange. */
struct lp_outcome {
	const char *error; /* NULL unless the exchange has failed */
	struct rt_slice token;
	bool complete; /* the mechanism has nothing more to send after this token */
};
/* True once for each step, when it is done. */
bool lp_exchange_take(struct lp_exchange *exchange, struct lp_outcome *ret);

/* The mechanism itself (lp_cyrus.c, or lp_cyrus_none.c). Every call may block. */
struct lp_mechanism;
enum { LP_ERROR_BYTES = 240 };
/* One step; the first has *inout NULL and no challenge. The token lives until the next call. False
 * with the reason in `error`. */
bool lp_mechanism_step(struct lp_mechanism **inout, const struct lp_credentials *credentials,
	struct rt_slice challenge, struct lp_outcome *ret, char error[LP_ERROR_BYTES]);
/* NULL is fine. */
void lp_mechanism_free(struct lp_mechanism *mechanism);

#endif
