/* Revocation. OpenSSL checks that a CA has a current, properly signed CRL. But it looks a certificate
 * up in only one CRL of its issuer, takes a delta CRL for a complete one, and cannot check a trust
 * anchor or the CAs above one. So every certificate is also looked up here, in every CRL. */
#include "daemon/net/tls/tls_int.h"

#include "common/pki/tls_revoked_key.h"
#include "common/pki/tls_trust.h"
#include "schema/runtime/rt_mem.h"

/* Belongs to an X509_STORE, and does not change. */
struct revocations {
	STACK_OF(X509_CRL) * crls;
	STACK_OF(X509) * anchors; /* trusted certificates that are revoked, or whose CA is */
	STACK_OF(X509) * trusted; /* all of them */
};

static CRYPTO_ONCE index_once = CRYPTO_ONCE_STATIC_INIT;
static int index_in_store = -1;

static void revocations_free(
	void *store, void *p, CRYPTO_EX_DATA *data, int index, long n, void *arg)
{
	struct revocations *revocations = p;
	if (revocations == NULL)
		return;
	sk_X509_CRL_pop_free(revocations->crls, X509_CRL_free);
	sk_X509_pop_free(revocations->anchors, X509_free);
	sk_X509_pop_free(revocations->trusted, X509_free);
	rt_free(revocations);
}

static void make_index(void)
{
	index_in_store = X509_STORE_get_ex_new_index(0, NULL, NULL, NULL, revocations_free);
}

static int revocations_index(void)
{
	bool ran = CRYPTO_THREAD_run_once(&index_once, make_index) == 1;
	ASSERT(ran && index_in_store >= 0);
	return index_in_store;
}

/* ---- The file ---- */

bool tls_crl_is_delta(const X509_CRL *crl)
{
	return X509_CRL_get_ext_by_NID(crl, NID_delta_crl, -1) >= 0;
}

/* False if trusted CAs have the name of the CRL's issuer, and none of them signed it. */
static bool signature_is_plausible(X509_CRL *crl, STACK_OF(X509) * trusted)
{
	bool named = false;
	for (int i = 0; i < sk_X509_num(trusted); i++) {
		X509 *ca = sk_X509_value(trusted, i);
		if (X509_NAME_cmp(X509_get_subject_name(ca), X509_CRL_get_issuer(crl)) != 0)
			continue;
		if (X509_CRL_verify(crl, X509_get0_pubkey(ca)) == 1)
			return true;
		named = true;
	}
	return !named;
}

/* A delta CRL completes a CRL of its issuer that is at least as recent as its base (RFC 5280, 5.2.4). */
static bool has_base(const X509_CRL *delta, STACK_OF(X509_CRL) * crls)
{
	ASN1_INTEGER *base = X509_CRL_get_ext_d2i(delta, NID_delta_crl, NULL, NULL);
	bool found = false;
	for (int i = 0; base != NULL && !found && i < sk_X509_CRL_num(crls); i++) {
		const X509_CRL *crl = sk_X509_CRL_value(crls, i);
		if (tls_crl_is_delta(crl) || X509_CRL_cmp(crl, delta) != 0)
			continue;
		ASN1_INTEGER *number = X509_CRL_get_ext_d2i(crl, NID_crl_number, NULL, NULL);
		found = number != NULL && ASN1_INTEGER_cmp(number, base) >= 0;
		ASN1_INTEGER_free(number);
	}
	ASN1_INTEGER_free(base);
	return found;
}

const char *tls_crls_flaw(STACK_OF(X509_CRL) * crls, STACK_OF(X509) * trusted)
{
	for (int i = 0; i < sk_X509_CRL_num(crls); i++) {
		X509_CRL *crl = sk_X509_CRL_value(crls, i);
		if (!signature_is_plausible(crl, trusted))
			return "has a CRL that the trusted CA of that name did not sign";
		if (tls_crl_is_delta(crl) && !has_base(crl, crls))
			return "has a delta CRL without the complete CRL that it builds on; add the CA's "
			       "latest complete CRL to the file";
	}
	return NULL;
}

/* ---- Looking a certificate up ---- */

enum { NOT_LISTED, LISTED, LISTED_AS_REMOVED }; /* by X509_CRL_get0_by_cert */

enum status { GOOD, RELEASED /* from a hold */, REVOKED };

static bool is_hold(const X509_REVOKED *entry)
{
	ASN1_ENUMERATED *reason = X509_REVOKED_get_ext_d2i(entry, NID_crl_reason, NULL, NULL);
	bool hold = reason != NULL && ASN1_ENUMERATED_get(reason) == CRL_REASON_CERTIFICATE_HOLD;
	ASN1_ENUMERATED_free(reason);
	return hold;
}

/* Whether a later CRL ends a hold. Since that lets somebody in, its signature must be right. */
static bool is_released(
	STACK_OF(X509_CRL) * crls, const X509_CRL *hold, X509 *certificate, const X509 *issuer)
{
	for (int i = 0; issuer != NULL && i < sk_X509_CRL_num(crls); i++) {
		X509_CRL *crl = sk_X509_CRL_value(crls, i);
		if (X509_CRL_cmp(crl, hold) != 0 || ASN1_TIME_compare(X509_CRL_get0_lastUpdate(crl),
							    X509_CRL_get0_lastUpdate(hold)) <= 0)
			continue;
		bool covers_all = !tls_crl_is_delta(crl) &&
				  X509_CRL_get_ext_by_NID(crl, NID_issuing_distribution_point, -1) <
					  0;
		int listed = X509_CRL_get0_by_cert(crl, NULL, certificate);
		if ((listed == LISTED_AS_REMOVED || (listed == NOT_LISTED && covers_all)) &&
			X509_CRL_verify(crl, X509_get0_pubkey(issuer)) == 1)
			return true;
	}
	return false;
}

/* issuer is NULL if it is unknown. */
static enum status status_of(STACK_OF(X509_CRL) * crls, X509 *certificate, const X509 *issuer)
{
	enum status status = GOOD;
	if (tls_key_is_revoked(crls, certificate))
		return REVOKED;
	for (int i = 0; i < sk_X509_CRL_num(crls); i++) {
		X509_CRL *crl = sk_X509_CRL_value(crls, i);
		X509_REVOKED *entry;
		if (X509_CRL_get0_by_cert(crl, &entry, certificate) != LISTED)
			continue;
		if (!is_hold(entry) || !is_released(crls, crl, certificate, issuer))
			return REVOKED;
		status = RELEASED;
	}
	return status;
}

/* ---- Trust anchors ---- */

static const X509 *issuer_among(X509 *certificate, STACK_OF(X509) * all)
{
	for (int i = 0; i < sk_X509_num(all); i++)
		if (tls_is_issued_by(certificate, sk_X509_value(all, i)))
			return sk_X509_value(all, i);
	return NULL;
}

static bool has_same_holder(const X509 *certificate, STACK_OF(X509) * all)
{
	for (int i = 0; i < sk_X509_num(all); i++)
		if (tls_is_same_holder(certificate, sk_X509_value(all, i)))
			return true;
	return false;
}

/* Moves the certificates that a CRL lists from `good` to the revoked anchors, and then those that only they vouch
 * for. */
static bool find_revoked_anchors(struct revocations *r, STACK_OF(X509) * good)
{
	for (bool again = sk_X509_CRL_num(r->crls) > 0; again;) {
		again = false;
		for (int i = sk_X509_num(good); i-- > 0;) {
			X509 *anchor = sk_X509_value(good, i);
			const X509 *issuer = issuer_among(anchor, good);
			if (status_of(r->crls, anchor, issuer) != REVOKED &&
				(issuer != NULL || issuer_among(anchor, r->anchors) == NULL))
				continue;
			if (X509_add_cert(r->anchors, anchor, X509_ADD_FLAG_UP_REF) != 1)
				return false;
			(void)sk_X509_delete(good, i);
			again = true;
		}
	}
	return true;
}

/* A revoked anchor stays in the store, so that its chains are refused for the right reason, unless it
 * would hide a good certificate of the same CA. */
static bool add_anchors(X509_STORE *store, struct revocations *r, STACK_OF(X509) * trusted)
{
	STACK_OF(X509) *good = sk_X509_dup(trusted);
	bool ok = good != NULL && find_revoked_anchors(r, good) && tls_trust_all(store, good);
	for (int i = 0; ok && i < sk_X509_num(r->anchors); i++) {
		X509 *anchor = sk_X509_value(r->anchors, i);
		ok = has_same_holder(anchor, good) || X509_STORE_add_cert(store, anchor) == 1;
	}
	sk_X509_free(good);
	return ok;
}

static bool keep_crls(struct revocations *r, const struct tls_bundle *file)
{
	for (int i = 0; i < sk_X509_CRL_num(file->crls); i++) {
		X509_CRL *crl = sk_X509_CRL_value(file->crls, i);
		if (sk_X509_CRL_push(r->crls, crl) <= 0)
			return false;
		bool counted = X509_CRL_up_ref(crl) == 1;
		ASSERT(counted);
	}
	return true;
}

static bool require_crls(SSL_CTX *ctx, STACK_OF(X509_CRL) * crls)
{
	X509_STORE *store = SSL_CTX_get_cert_store(ctx);
	bool ok = X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(ctx),
			  X509_V_FLAG_CRL_CHECK | X509_V_FLAG_CRL_CHECK_ALL) == 1;
	for (int i = 0; ok && i < sk_X509_CRL_num(crls); i++) {
		X509_CRL *crl = sk_X509_CRL_value(crls, i);
		ok = tls_crl_is_delta(crl) || X509_STORE_add_crl(store, crl) == 1;
	}
	return ok;
}

bool tls_revocation_install(
	SSL_CTX *ctx, const struct tls_bundle *trust_store, const struct tls_bundle *crl_file)
{
	X509_STORE *store = SSL_CTX_get_cert_store(ctx);
	struct revocations *r = rt_alloc(sizeof *r);
	*r = (struct revocations){ sk_X509_CRL_new_null(), sk_X509_new_null(),
		X509_chain_up_ref(trust_store->trusted) };
	bool attached = X509_STORE_set_ex_data(store, revocations_index(), r) == 1;
	ASSERT(attached && r->crls != NULL && r->anchors != NULL && r->trusted != NULL);
	return keep_crls(r, trust_store) &&
	       (crl_file == NULL ||
		       (keep_crls(r, crl_file) && require_crls(ctx, crl_file->crls))) &&
	       add_anchors(store, r, trust_store->trusted);
}

/* ---- Verification ---- */

static enum status status_at(const X509_STORE *store, STACK_OF(X509) * chain, int depth)
{
	const struct revocations *r = X509_STORE_get_ex_data(store, revocations_index());
	X509 *certificate = sk_X509_value(chain, depth);
	if (r == NULL || certificate == NULL)
		return GOOD;
	if (depth + 1 < sk_X509_num(chain))
		return status_of(r->crls, certificate, sk_X509_value(chain, depth + 1));
	for (int i = 0; i < sk_X509_num(r->anchors); i++)
		if (X509_cmp(certificate, sk_X509_value(r->anchors, i)) == 0)
			return REVOKED;
	return GOOD;
}

/* A connection's chain ends at what was trusted when it opened. The store may have dropped that CA since, so that it is
 * none of the revoked anchors. */
static bool is_dropped_and_revoked(const X509_STORE *store, X509 *last)
{
	const struct revocations *r = X509_STORE_get_ex_data(store, revocations_index());
	if (r == NULL || last == NULL || has_same_holder(last, r->trusted))
		return false;
	const X509 *issuer = issuer_among(last, r->trusted);
	return status_of(r->crls, last, issuer) == REVOKED;
}

static enum status status_in_chain(X509_STORE_CTX *check, int depth)
{
	return status_at(X509_STORE_CTX_get0_store(check), X509_STORE_CTX_get0_chain(check), depth);
}

bool tls_chain_is_revoked(const X509_STORE *store, STACK_OF(X509) * chain)
{
	for (int depth = 0; depth < sk_X509_num(chain); depth++)
		if (status_at(store, chain, depth) == REVOKED)
			return true;
	return is_dropped_and_revoked(store, sk_X509_value(chain, sk_X509_num(chain) - 1));
}

/* Whether an error of OpenSSL's does not count. Only the CA that issued the other side's own
 * certificate must have a CRL. And OpenSSL takes a trust anchor for its own issuer, so it holds the
 * real issuer's CRL against the wrong key. */
static bool is_excused(X509_STORE_CTX *check)
{
	int depth = X509_STORE_CTX_get_error_depth(check);
	bool is_anchor = depth == sk_X509_num(X509_STORE_CTX_get0_chain(check)) - 1;
	switch (X509_STORE_CTX_get_error(check)) {
	case X509_V_ERR_UNABLE_TO_GET_CRL:
		return depth > 0 || is_anchor;
	case X509_V_ERR_UNABLE_TO_GET_CRL_ISSUER:
	case X509_V_ERR_CRL_SIGNATURE_FAILURE:
	case X509_V_ERR_KEYUSAGE_NO_CRL_SIGN:
		return is_anchor;
	case X509_V_ERR_CERT_REVOKED:
		return status_in_chain(check, depth) == RELEASED;
	default:
		return false;
	}
}

int tls_revocation_verify(int good, X509_STORE_CTX *check)
{
	if (!good && !is_excused(check))
		return 0;
	X509_STORE_CTX_set_error(check, X509_V_OK);
	STACK_OF(X509) *chain = X509_STORE_CTX_get0_chain(check);
	/* The last call of a verification is for depth 0. */
	int count = X509_STORE_CTX_get_error_depth(check) == 0 ? sk_X509_num(chain) : 0;
	for (int depth = 0; depth < count; depth++) {
		if (status_in_chain(check, depth) != REVOKED)
			continue;
		X509_STORE_CTX_set_error(check, X509_V_ERR_CERT_REVOKED);
		X509_STORE_CTX_set_error_depth(check, depth);
		X509_STORE_CTX_set_current_cert(check, sk_X509_value(chain, depth));
		return 0;
	}
	return 1;
}
