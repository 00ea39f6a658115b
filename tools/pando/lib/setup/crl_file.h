/* A CA directory's crl.pem. Only a CA drops an entry. Functions that return an exit status have printed a message
 * unless it is OK. */
#ifndef PANDO_CRL_FILE_H
#define PANDO_CRL_FILE_H

#include "tools/pando/lib/setup/cert.h"

struct crl_file {
	struct app *app;
	STACK_OF(X509_CRL) * crls;
	bool changed;
};

/* A file that does not exist is empty. Call crl_file_done even after a failure. */
[[nodiscard]] int crl_file_init(struct app *a, struct crl_file *file, const char *path);
void crl_file_done(struct crl_file *file);

/* Adds the CRLs of another file, if it exists, unless they say nothing new, and drops those that they supersede. Of a
 * trust store, it takes only pando's. */
[[nodiscard]] int crl_file_merge(struct crl_file *file, const char *path, bool is_trust_store);

/* Whether it has a CRL that pando has made. */
bool crl_file_has_own(const struct crl_file *file);

/* tls_count_revocations of any file; 0 if it cannot be read. */
uint64_t crl_file_count_own(const char *path);

/* Whether the first file lacks revocations because it has an earlier edition of a CRL in the second. False if either
 * cannot be read, or has no CRLs. */
bool crl_file_is_behind(const char *path, const char *other_path);

/* Whether the certificate itself is listed. tls_key_is_revoked tells whether its key is. */
bool crl_file_lists(const struct crl_file *file, X509 *cert);

/* Replaces the CA's CRLs by one that never expires, and that also revokes the certificate and its key. With NULL, it
 * only makes sure that the CA has a CRL. */
[[nodiscard]] int crl_file_revoke(struct crl_file *file, const struct cert_ca *ca, X509 *cert);

/* Appends the CRLs as PEM: all, or only those that pando has made. */
[[nodiscard]] int crl_file_print(const struct crl_file *file, bool all, struct rt_buf *out);

/* Appends a PEM trust store without the CRLs that pando has made. */
void crl_file_strip(struct rt_slice trust_store, struct rt_buf *out);

#endif
