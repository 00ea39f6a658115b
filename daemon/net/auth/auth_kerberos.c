#include "daemon/net/auth/auth_kerberos.h"

#include <gssapi/gssapi_ext.h>
#include <gssapi/gssapi_krb5.h>
#include <krb5.h>

#include "schema/errors_gen.h"
#include "schema/runtime/rt_mem.h"

static char *copy_text(struct rt_slice text)
{
	char *copy = rt_calloc(1, (size_t)text.len + 1);
	if (text.len > 0)
		memcpy(copy, text.p, text.len);
	return copy;
}

static int explain(OM_uint32 major, OM_uint32 minor, const char *principal, const char *keytab,
	struct rt_err *ret_err)
{
	OM_uint32 ignored, more = 0;
	gss_buffer_desc text = GSS_C_EMPTY_BUFFER;
	bool known = gss_display_status(&ignored, minor != 0 ? minor : major,
			     minor != 0 ? GSS_C_MECH_CODE : GSS_C_GSS_CODE, GSS_C_NO_OID, &more,
			     &text) == GSS_S_COMPLETE;
	rt_err_set(ret_err, PANDO_EINVAL,
		"cannot use principal %s from %s: %.*s; check that pandod's user can read the keytab, "
		"and that klist -k lists the principal",
		principal, *keytab != '\0' ? keytab : "the default keytab", (int)text.length,
		known ? (const char *)text.value : "");
	gss_release_buffer(&ignored, &text);
	return PANDO_EINVAL;
}

int kerberos_acquire(struct rt_slice principal, struct rt_slice keytab, gss_cred_id_t *ret,
	struct rt_err *ret_err)
{
	char *name_text = copy_text(principal), *path = copy_text(keytab);
	gss_buffer_desc name_buffer = { principal.len, name_text };
	gss_key_value_element_desc element = { "keytab", path };
	gss_key_value_set_desc store = { 1, &element };
	gss_name_t name = GSS_C_NO_NAME;
	OM_uint32 major = GSS_S_COMPLETE, minor = 0, ignored;
	*ret = GSS_C_NO_CREDENTIAL;
	if (!rt_slice_is(principal, "*"))
		major = gss_import_name(&minor, &name_buffer, GSS_KRB5_NT_PRINCIPAL_NAME, &name);
	if (major == GSS_S_COMPLETE)
		major = gss_acquire_cred_from(&minor, name, GSS_C_INDEFINITE, gss_mech_set_krb5,
			GSS_C_ACCEPT, keytab.len > 0 ? &store : GSS_C_NO_CRED_STORE, ret, NULL,
			NULL);
	int result = major == GSS_S_COMPLETE ? 0 : explain(major, minor, name_text, path, ret_err);
	gss_release_name(&ignored, &name);
	rt_free(name_text);
	rt_free(path);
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
		return copy_text(rt_slice_str(""));
	bool known = krb5_get_default_realm(context, &realm) == 0;
	char *copy = copy_text(rt_slice_str(known ? realm : ""));
	if (known)
		krb5_free_default_realm(context, realm);
	krb5_free_context(context);
	return copy;
}
