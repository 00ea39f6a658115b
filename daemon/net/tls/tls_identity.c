#include "daemon/net/tls/tls_identity.h"

#include <stdcountof.h>

#include "daemon/base/limits.h"
#include "daemon/net/tls/tls_int.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_hex.h"

#define QUOTED_SUBJECT_BYTES 150

/* RFC 2253's keywords. Java writes every other attribute, emailAddress too, as a dotted number. */
static const char *keyword_of(int nid)
{
	static const struct {
		int nid;
		const char *keyword;
	} keywords[] = { { NID_commonName, "CN" }, { NID_localityName, "L" },
		{ NID_stateOrProvinceName, "ST" }, { NID_organizationName, "O" },
		{ NID_organizationalUnitName, "OU" }, { NID_countryName, "C" },
		{ NID_streetAddress, "STREET" }, { NID_domainComponent, "DC" },
		{ NID_userId, "UID" } };
	for (size_t i = 0; i < countof(keywords); i++)
		if (keywords[i].nid == nid)
			return keywords[i].keyword;
	return NULL;
}

static bool is_text(int type)
{
	return type == V_ASN1_UTF8STRING || type == V_ASN1_PRINTABLESTRING ||
	       type == V_ASN1_IA5STRING || type == V_ASN1_T61STRING || type == V_ASN1_BMPSTRING;
}

static bool put_text(const ASN1_STRING *value, struct rt_buf *out)
{
	uint8_t *text = NULL;
	int len = ASN1_STRING_to_UTF8(&text, value), begin = 0, end = len;
	while (begin < end && (text[begin] == ' ' || text[begin] == '\r'))
		begin++;
	while (begin < end && (text[end - 1] == ' ' || text[end - 1] == '\r'))
		end--;
	for (int i = 0; i < len; i++) {
		if (text[i] == '\0')
			rt_buf_str(out, "\\00");
		else if (i < begin || i >= end || strchr(",=+<>#;\"\\", text[i]) != NULL)
			rt_buf_fmt(out, "\\%c", text[i]);
		else
			rt_buf_char(out, (char)text[i]);
	}
	OPENSSL_free(text);
	return len >= 0;
}

static bool put_der(const ASN1_STRING *value, struct rt_buf *out)
{
	uint8_t *der = NULL;
	int len = i2d_ASN1_PRINTABLE(value, &der);
	rt_buf_char(out, '#');
	rt_hex_append(out, der, len > 0 ? (size_t)len : 0);
	OPENSSL_free(der);
	return len > 0;
}

static bool put_attribute(const X509_NAME_ENTRY *entry, struct rt_buf *out)
{
	const ASN1_OBJECT *type = X509_NAME_ENTRY_get_object(entry);
	const ASN1_STRING *value = X509_NAME_ENTRY_get_data(entry);
	const char *keyword = keyword_of(OBJ_obj2nid(type));
	char number[128];
	int len = OBJ_obj2txt(number, sizeof number, type, 1);
	if (len <= 0 || len >= (int)sizeof number)
		return false;
	rt_buf_fmt(out, "%s=", keyword != NULL ? keyword : number);
	return keyword != NULL && is_text(ASN1_STRING_type(value)) ? put_text(value, out)
								   : put_der(value, out);
}

static int component_of(const X509_NAME *name, int index)
{
	return X509_NAME_ENTRY_set(X509_NAME_get_entry(name, index));
}

/* Components come last to first, but the attributes within one keep their order. */
bool tls_format_name(const X509_NAME *name, struct rt_buf *out)
{
	for (int end = X509_NAME_entry_count(name); end > 0;) {
		int begin = end - 1;
		while (begin > 0 && component_of(name, begin - 1) == component_of(name, begin))
			begin--;
		for (int i = begin; i < end; i++) {
			if (!put_attribute(X509_NAME_get_entry(name, i), out))
				return false;
			if (i + 1 < end || begin > 0)
				rt_buf_char(out, i + 1 < end ? '+' : ',');
		}
		end = begin;
	}
	return !out->overflow;
}

void tls_quote_subject(const X509 *certificate, struct rt_buf *out)
{
	AUTO(rt_buf_done) struct rt_buf subject = { .max = QUOTED_SUBJECT_BYTES };
	(void)tls_format_name(X509_get_subject_name(certificate), &subject);
	rt_buf_quoted(out, rt_buf_view(&subject));
}

static X509 *verified_certificate(const SSL *ssl)
{
	return SSL_is_init_finished(ssl) && SSL_get_verify_result(ssl) == X509_V_OK
		       ? SSL_get0_peer_certificate(ssl)
		       : NULL;
}

bool tls_peer_subject(const SSL *ssl, struct rt_buf *out)
{
	const X509 *certificate = verified_certificate(ssl);
	return certificate != NULL && tls_format_name(X509_get_subject_name(certificate), out);
}

bool tls_peer_identities(const SSL *ssl, const char *super_user, tls_identity_fn *add, void *arg)
{
	if (verified_certificate(ssl) == NULL)
		return true;
	AUTO(rt_buf_done) struct rt_buf subject = { .max = LIMIT_IDENTITY_BYTES };
	bool good = tls_peer_subject(ssl, &subject);
	if (good) {
		struct rt_slice id = subject.len > 0 ? rt_slice_of(subject.p, subject.len)
						     : rt_slice_str("");
		if (super_user != NULL && id.len > 0 && rt_slice_is(id, super_user))
			good = add(arg, rt_slice_str("super"), id);
		good = good && add(arg, rt_slice_str("x509"), id);
	}
	return good;
}

bool tls_certificate_has_name(X509 *certificate, struct rt_slice host)
{
	char name[256] = "";
	/* To OpenSSL a leading dot would mean any subdomain. */
	if (host.len == 0 || host.len >= sizeof name || host.p[0] == '.')
		return false;
	memcpy(name, host.p, host.len - (host.p[host.len - 1] == '.'));
	name[strcspn(name, "%")] = '\0'; /* an IPv6 zone */
	bool has_alternatives = X509_get_ext_by_NID(certificate, NID_subject_alt_name, -1) >= 0;
	int as_address = X509_check_ip_asc(certificate, name, 0);
	bool is_address = as_address != -2;
	if (is_address && has_alternatives)
		return as_address == 1;
	unsigned flags = is_address ? X509_CHECK_FLAG_NO_WILDCARDS
				    : X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS;
	if (has_alternatives)
		flags |= X509_CHECK_FLAG_NEVER_CHECK_SUBJECT;
	return X509_check_host(certificate, name, 0, flags, NULL) == 1;
}

bool tls_peer_has_name(const SSL *ssl, struct rt_slice host)
{
	X509 *certificate = verified_certificate(ssl);
	return certificate != NULL && tls_certificate_has_name(certificate, host);
}
