/* pando cert: a small certificate authority, and a checker for anybody's certificates. */
#ifndef PANDO_CERT_H
#define PANDO_CERT_H

#include <openssl/x509v3.h>

#include "common/pki/tls_key_pair.h"
#include "common/pki/tls_trust.h"
#include "tools/pando/cli/app.h"

enum { CERT_LIFETIME = OPT_OWN, CERT_MEMBER, CERT_OUT, CERT_HOST, CERT_VALID_FOR, CERT_NO_CN };
enum { CERT_HOSTS_MAX = 100, CERT_HOST_BYTES = 254, CERT_TIME_BYTES = 32, CERT_DAY_S = 86400 };
enum { CERT_LIFETIME_S = 365 * CERT_DAY_S };
enum { CERT_BACKDATE_S = 3600 }; /* for hosts whose clocks lag */

struct cert_hosts {
	char host[CERT_HOSTS_MAX][CERT_HOST_BYTES];
	int n;
};

[[nodiscard]] int cert_init(struct app *a, const struct call *c);
[[nodiscard]] int cert_issue(struct app *a, const struct call *c);
[[nodiscard]] int cert_check(struct app *a, const struct call *c);

/* The work of cert init and cert issue, for other commands. They print only errors and warnings, overwrite no file,
 * and return an exit status. A certificate without hosts is a client's. */
[[nodiscard]] int cert_create_ca(struct app *a, const char *dir);
[[nodiscard]] int cert_create(struct app *a, const char *ca_dir, const char *name,
	const struct cert_hosts *hosts, int64_t lifetime_s, const char *out_dir);

/* Completes the pair `stem`.crt and `stem`.key in `dir`, if its creation was interrupted after the key. */
[[nodiscard]] int cert_finish(struct app *a, const char *dir, const char *stem);

/* The CA in a directory's ca.crt that belongs to its ca.key. cert and key point into the bundles. */
struct cert_ca {
	X509 *cert;
	EVP_PKEY *key;
	struct tls_bundle certs, keys;
};
/* Returns an exit status, after a message unless it is OK. Call cert_ca_done even after a failure. */
[[nodiscard]] int cert_ca_init(struct app *a, struct cert_ca *ca, const char *dir);
void cert_ca_done(struct cert_ca *ca);

/* The contents of a memory BIO, valid while it is unchanged. */
struct rt_slice cert_pem_view(BIO *pem);

/* Appends, as PEM, the certificate of that file with a new period of validity and the same key. If no CA in the
 * directory's ca.crt has issued it, it appends nothing and warns. Returns an exit status. */
[[nodiscard]] int cert_renew(struct app *a, const char *ca_dir, const char *path,
	int64_t lifetime_s, struct rt_buf *out);

/* When the first certificate of a file expires. A file that cannot be read has at_s 0, and counts as expired. */
struct cert_expiry {
	uint64_t at_s;
	/* is_near: it is due for renewal, or has expired. is_over: it has expired. */
	bool is_near, is_over;
	/* For people; it names the file. */
	char text[512];
};
struct cert_expiry cert_expiry_of(const char *path);

/* Whether peers that trust the CAs in one file would accept the certificate in the other as that host's. */
bool cert_suits_member(const char *ca_path, const char *path, const char *host);

/* Appends the comma-separated names and addresses of an option; list may be NULL. OK, or USAGE after a message. */
[[nodiscard]] int cert_add_hosts(
	struct app *a, const char *option, const char *list, struct cert_hosts *hosts);

/* An option's duration in seconds; plain numbers are days. Leaves *ret_s alone if text is NULL. OK, or USAGE after
 * a message. */
[[nodiscard]] int cert_duration(
	struct app *a, const char *option, const char *text, int64_t *ret_s);

/* As in 2027-01-31T12:00:00Z, or "?" if the time is malformed. Returns ret. */
const char *cert_time(const ASN1_TIME *time, char ret[CERT_TIME_BYTES]);

#endif
