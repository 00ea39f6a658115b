/* The files that TLS is configured with. The input is tried as a key store with the password "word",
 * as a secret file, and as the DER of a certificate's subject. A refusal has to name its source. */
#include "tests/fuzz/fuzz.h"

#include "daemon/net/tls/tls_identity.h"
#include "daemon/net/tls/tls_int.h"
#include "schema/runtime/rt_mem.h"

#define WHAT "the file"

static void check_result(int result, const struct rt_err *err)
{
	ASSERT(result == 0 || strncmp(err->text, WHAT ": ", sizeof WHAT + 1) == 0);
}

static void format_name(const X509_NAME *name)
{
	struct rt_buf text;
	rt_buf_init(&text, 1024);
	if (tls_format_name(name, &text) && X509_NAME_entry_count(name) > 0)
		ASSERT(memchr(text.p, '=', text.len) != NULL &&
			memchr(text.p, '\0', text.len) == NULL);
	rt_buf_done(&text);
}

static void as_trust_store(const struct tls_bundle *bundle)
{
	SSL_CTX *ctx = SSL_CTX_new(TLS_method());
	ASSERT(ctx != NULL);
	if (tls_crls_flaw(bundle->crls, bundle->trusted) == NULL)
		(void)tls_revocation_install(ctx, bundle, bundle);
	SSL_CTX_free(ctx);
	ERR_clear_error();
}

static void as_store(struct rt_slice bytes)
{
	struct tls_bundle bundle;
	struct tls_error error;
	struct tls_source source = { .path = "store",
		.what = WHAT,
		.password = "word",
		.wants = TLS_CERTIFICATES | TLS_KEYS | TLS_CRLS };
	char *copy = rt_alloc((size_t)bytes.len + 1);
	if (bytes.len > 0)
		memcpy(copy, bytes.p, bytes.len);
	if (tls_bundle_decode(&source, copy, bytes.len, &bundle, &error))
		as_trust_store(&bundle);
	else
		ASSERT(strncmp(error.text, WHAT ": ", sizeof WHAT + 1) == 0);
	rt_free(copy);
	ASSERT(ERR_peek_error() == 0);
	for (int i = 0; i < sk_X509_num(bundle.certificates); i++) {
		X509 *certificate = sk_X509_value(bundle.certificates, i);
		format_name(X509_get_subject_name(certificate));
		ASSERT(!tls_certificate_has_name(certificate, rt_slice_str(".example.com")));
		(void)tls_certificate_has_name(certificate, rt_slice_str("zk1.example.com."));
	}
	tls_bundle_done(&bundle);
}

static void as_secrets(struct rt_slice bytes)
{
	struct rt_err err;
	static SSL_CTX *ctx; /* reused, because making one is slow */
	if (ctx == NULL)
		ctx = SSL_CTX_new(TLS_method());
	ASSERT(ctx != NULL);
	int result = tls_psk_install(ctx, bytes, WHAT, &err);
	check_result(result, &err);
	ASSERT(result != 0 || bytes.len >= 32);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t len)
{
	as_store(rt_slice_of(data, len));
	as_secrets(rt_slice_of(data, len));
	X509_NAME *name = d2i_X509_NAME(NULL, &data, (long)len);
	if (name != NULL)
		format_name(name);
	X509_NAME_free(name);
	return 0;
}
