/* What SASL needs from the Kerberos library itself. */
#ifndef PANDO_AUTH_KERBEROS_H
#define PANDO_AUTH_KERBEROS_H

#include <gssapi/gssapi.h>

#include "schema/runtime/rt_buf.h"
#include "schema/runtime/rt_err.h"

/* The credential with which a server accepts tickets for a principal, or with "*" for any in the
 * keytab. A null keytab is the default one. Asks neither a KDC nor DNS. Returns 0, and then the caller
 * owes kerberos_release; or PANDO_EINVAL. The keys' version numbers do not matter. For one thread at a time. */
__attribute__((warn_unused_result)) int kerberos_acquire(struct rt_slice principal,
	struct rt_slice keytab, gss_cred_id_t *ret, struct rt_err *ret_err);
/* GSS_C_NO_CREDENTIAL is fine. */
void kerberos_release(gss_cred_id_t credential);

/* The default realm of krb5.conf, or "" if there is none. The caller frees it with rt_free. */
char *kerberos_default_realm(void);

#endif
