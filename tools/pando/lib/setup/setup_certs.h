/* The certificates of a setup directory: when they expire, and their renewal. */
#ifndef PANDO_SETUP_CERTS_H
#define PANDO_SETUP_CERTS_H

#include "tools/pando/lib/setup/setup_dir.h"

enum setup_cert_kind { SETUP_CERT_CA, SETUP_CERT_HOST, SETUP_CERT_ADMIN, SETUP_CERT_CLIENT };

struct setup_cert {
	enum setup_cert_kind kind;
	/* NULL unless it is a host's. */
	const struct setup_host *host;
	const char *name, *path;
	/* Whether the directory has the key of a CA. */
	bool is_renewable;
};

typedef int setup_cert_visitor(void *arg, const struct setup_cert *cert);

/* Visits each host's certificate, and each NAME.crt at the top. Returns the first status that is not OK, if any. */
[[nodiscard]] int setup_certs_each(
	const struct setup_dir *dir, setup_cert_visitor *visit, void *arg);

/* What to do when such a certificate expires. Static. */
const char *setup_cert_remedy(enum setup_cert_kind kind);

/* What to report if expiry.is_near. It is fatal if a host's or the super user's certificate is unusable, except that
 * another CA may have renewed a host's on the host. */
struct setup_cert_advice {
	struct cert_expiry expiry;
	const char *remedy; /* static */
	bool is_fatal;
};
struct setup_cert_advice setup_cert_advise(const struct setup_cert *cert);

/* Appends the names that a host's certificate needs: its own, and those that it serves clients at. Returns an exit
 * status, after a message unless it is OK, as does the next. */
[[nodiscard]] int setup_certs_names(
	const struct setup_dir *dir, const struct setup_host *host, struct cert_hosts *names);

/* Without the CA's key: fails if hosts lack certificates, and says which to supply. */
[[nodiscard]] int setup_certs_require(const struct setup_dir *dir);

/* Renews the certificates that a CA in ca.crt has issued. Returns an exit status, after a message unless it is OK. */
[[nodiscard]] int setup_certs_renew(struct setup_dir *dir);

/* Names the certificates that have expired or soon will. FAILED if that is fatal. */
[[nodiscard]] int setup_certs_check(const struct setup_dir *dir);

#endif
