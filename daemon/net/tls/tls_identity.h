/* Who is at the other end of a TLS connection. These functions need only an SSL whose handshake is
 * complete, and may be called on whichever thread owns it. */
#ifndef PANDO_TLS_IDENTITY_H
#define PANDO_TLS_IDENTITY_H

#include <openssl/types.h>

#include "schema/runtime/rt_buf.h"

/* Appends a name as Java's X500Principal.getName() does (RFC 2253), which is ZooKeeper's x509 id.
 * The result is UTF-8 and may have control characters. False if it cannot be encoded or does not
 * fit. */
bool tls_format_name(const X509_NAME *name, struct rt_buf *out);

/* Appends the subject of the other side's certificate. False if there is no verified certificate,
 * or as above. */
bool tls_peer_subject(const SSL *ssl, struct rt_buf *out);

/* Takes one identity, whose slices live for the call. False refuses it. */
typedef bool tls_identity_fn(void *arg, struct rt_slice scheme, struct rt_slice id);

/* Calls add with the x509 identity, and before that with a `super` identity if the subject equals
 * super_user, which may be NULL. A connection without a verified certificate has no identity.
 * As in ZooKeeper, an empty subject gives an empty id. False if the subject is unusable or add
 * refused: close the connection. */
bool tls_peer_identities(const SSL *ssl, const char *super_user, tls_identity_fn *add, void *arg);

/* Whether the other side's verified certificate is for this host name or IP address. The common
 * name counts only if there is no subject alternative name. Never asks the DNS. */
bool tls_peer_has_name(const SSL *ssl, struct rt_slice host);

#endif
