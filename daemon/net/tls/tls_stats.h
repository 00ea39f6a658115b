/* What monitoring is told about TLS on the client ports or on the peer port. */
#ifndef PANDO_TLS_STATS_H
#define PANDO_TLS_STATS_H

#include <stdbool.h>
#include <stdint.h>

/* Why a connection was refused. pando-metrics(7) describes each. */
enum tls_failure {
	TLS_FAIL_PLAINTEXT,
	TLS_FAIL_PROTOCOL,
	TLS_FAIL_NO_CERTIFICATE,
	TLS_FAIL_UNTRUSTED,
	TLS_FAIL_EXPIRED,
	TLS_FAIL_REVOKED,
	TLS_FAIL_CRL,
	TLS_FAIL_PURPOSE,
	TLS_FAIL_NAME,
	TLS_FAIL_SECRET,
	TLS_FAIL_TIMEOUT,
	TLS_FAIL_OVERLOAD,
	TLS_FAIL_ABORTED,
	TLS_FAILURE_KINDS
};

struct tls_stats {
	bool configured;
	uint64_t handshakes; /* completed */
	uint64_t failures[TLS_FAILURE_KINDS];
	uint64_t reloads, reload_failures;
	bool last_reload_failed; /* so the files on disk are not those in use */
	/* Seconds since 1970 at which the first certificate of the server's chain, the first of the trust
	 * store, and the first complete CRL expire; 0 if there is none. */
	uint64_t certificate_expiry_s, ca_expiry_s, crl_expiry_s;
	uint64_t certificate_warning_s, crl_warning_s; /* from when those are due for renewal */
	uint64_t revocations; /* tls_count_revocations of the trust store */
};

#endif
