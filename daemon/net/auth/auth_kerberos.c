#include "daemon/net/auth/auth_kerberos.h"

#include <gssapi/gssapi_ext.h>
#include <gssapi/gssapi_krb5.h>
#include <krb5.h>
#include <stdio.h>

#include "schema/errors_gen.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "schema/runtime/rt_text.h"

/* One call of kerberos_acquire. */
struct acquisition {
	char *principal, *keytab;
	gss_cred_id_t credential;
	struct rt_err *err;
};

static int explain(const struct acquisition *a, struct rt_slice cause)
{
	return rt_err_set(a->err, PANDO_EINVAL,
		"cannot use principal %s from %s: %.*s; check that pandod's user can read the keytab, "
		"and that klist -k lists the principal",
		a->principal, *a->keytab != '\0' ? a->keytab : "the default keytab", (int)cause.len,
		(const char *)cause.p);
}

/* Accepts tickets for every key in a keytab, or with "" in the default one. */
static int acquire_all(struct acquisition *a, const char *keytab)
{
	gss_key_value_element_desc element = { "keytab", keytab };
	gss_key_value_set_desc store = { 1, &element };
	OM_uint32 minor = 0, ignored, more = 0;
	OM_uint32 major = gss_acquire_cred_from(&minor, GSS_C_NO_NAME, GSS_C_INDEFINITE,
		gss_mech_set_krb5, GSS_C_ACCEPT, *keytab != '\0' ? &store : GSS_C_NO_CRED_STORE,
		&a->credential, NULL, NULL);
	if (major == GSS_S_COMPLETE)
		return 0;
	gss_buffer_desc text = GSS_C_EMPTY_BUFFER;
	bool known = gss_display_status(&ignored, minor != 0 ? minor : major,
			     minor != 0 ? GSS_C_MECH_CODE : GSS_C_GSS_CODE, GSS_C_NO_OID, &more,
			     &text) == GSS_S_COMPLETE;
	int result = explain(a, known ? rt_slice_of(text.value, text.length) : rt_slice_str(""));
	gss_release_buffer(&ignored, &text);
	return result;
}

static krb5_error_code copy_keys(
	krb5_context context, krb5_const_principal principal, krb5_keytab from, krb5_keytab to)
{
	krb5_kt_cursor cursor;
	krb5_keytab_entry entry;
	bool has_any = false;
	krb5_error_code code = krb5_kt_start_seq_get(context, from, &cursor);
	if (code != 0)
		return code;
	while (code == 0 && (code = krb5_kt_next_entry(context, from, &entry, &cursor)) == 0) {
		if (krb5_principal_compare(context, entry.principal, principal)) {
			code = krb5_kt_add_entry(context, to, &entry);
			has_any = true;
		}
		krb5_free_keytab_entry_contents(context, &entry);
	}
	krb5_kt_end_seq_get(context, from, &cursor);
	return code != KRB5_KT_END ? code : has_any ? 0 : KRB5_KT_NOTFOUND;
}

/* Given a name, MIT Kerberos tries only the key with the ticket's version number, which a keytab from ktutil often has
 * wrong. Java accepts such a keytab. Without a name MIT tries every key, so it gets a keytab in memory that has only
 * this principal's. That lives until the credential is released. */
static int acquire_one(struct acquisition *a)
{
	static unsigned long long serial;
	AUTO(rt_freep) char *name = rt_format("MEMORY:pandod-%llu", serial++);
	krb5_context context = NULL;
	krb5_principal principal = NULL;
	krb5_keytab all = NULL, own = NULL;
	krb5_error_code code = krb5_init_context(&context);
	code = code ?: krb5_parse_name(context, a->principal, &principal);
	if (code == 0)
		code = *a->keytab != '\0' ? krb5_kt_resolve(context, a->keytab, &all)
					  : krb5_kt_default(context, &all);
	code = code ?: krb5_kt_resolve(context, name, &own);
	code = code ?: copy_keys(context, principal, all, own);
	const char *cause = krb5_get_error_message(context, code);
	int result = code == 0 ? acquire_all(a, name) : explain(a, rt_slice_str(cause));
	krb5_free_error_message(context, cause);
	if (own != NULL)
		krb5_kt_close(context, own);
	if (all != NULL)
		krb5_kt_close(context, all);
	krb5_free_principal(context, principal);
	krb5_free_context(context);
	return result;
}

int kerberos_acquire(struct rt_slice principal, struct rt_slice keytab, gss_cred_id_t *ret,
	struct rt_err *ret_err)
{
	struct acquisition a = { rt_text_of(principal.p, principal.len),
		rt_text_of(keytab.p, keytab.len), GSS_C_NO_CREDENTIAL, ret_err };
	int result = rt_slice_is(principal, "*") ? acquire_all(&a, a.keytab) : acquire_one(&a);
	*ret = a.credential;
	rt_free(a.principal);
	rt_free(a.keytab);
	return result;
}

void kerberos_release(gss_cred_id_t credential)
{
	OM_uint32 ignored;
	if (credential != GSS_C_NO_CREDENTIAL)
		gss_release_cred(&ignored, &credential);
}

char *kerberos_default_realm(void)
{
	krb5_context context;
	char *realm = NULL;
	if (krb5_init_context(&context) != 0)
		return rt_strdup("");
	bool known = krb5_get_default_realm(context, &realm) == 0;
	char *copy = rt_strdup(known ? realm : "");
	if (known)
		krb5_free_default_realm(context, realm);
	krb5_free_context(context);
	return copy;
}
