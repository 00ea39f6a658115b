#include "tools/pando/lib/setup/setup_ca.h"

#include <dirent.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/files/durable.h"
#include "schema/runtime/rt_auto.h"
#include "tools/pando/lib/setup/conf_text.h"
#include "tools/pando/lib/setup/setup_certs.h"
#include "tools/pando/lib/setup/setup_revoked.h"

#define NEXT "next-ca"

/* Call tls_bundle_done even after a failure. */
static bool read_part(const char *path, unsigned part, struct tls_bundle *ret)
{
	struct tls_error error;
	*ret = (struct tls_bundle){ 0 };
	return tls_bundle_read(&(struct tls_source){ .path = path, .needs = part }, ret, &error);
}

/* Whether the file has a certificate that none of these CAs has issued. */
static bool is_foreign(const char *path, const struct tls_bundle *cas)
{
	struct tls_bundle file;
	bool foreign = read_part(path, TLS_CERTIFICATES, &file);
	for (int i = 0; foreign && i < sk_X509_num(file.certificates); i++)
		for (int k = 0; foreign && k < sk_X509_num(cas->certificates); k++)
			foreign = !tls_is_issued_by(sk_X509_value(file.certificates, i),
				sk_X509_value(cas->certificates, k));
	tls_bundle_done(&file);
	return foreign;
}

static int trust_and_sign_with(struct setup_dir *dir, struct rt_slice cert, struct rt_slice key)
{
	AUTO(tls_file_done) struct tls_file old = { 0 };
	AUTO(rt_buf_done) struct rt_buf both = { .max = SIZE_MAX };
	int r = setup_dir_load(dir, setup_path_of(dir, NULL, "ca.crt").text, &old);
	if (r == OK && memmem(old.bytes, old.len, cert.p, cert.len) == NULL) {
		rt_buf_put(&both, old.bytes, old.len);
		conf_text_append(&both, cert);
		r = setup_dir_put(dir, NULL, "ca.crt", rt_buf_view(&both), 0644);
	}
	if (r == OK && !setup_dir_holds(dir, NULL, "ca.key", key))
		r = setup_dir_keep(dir, NULL, "ca.key");
	return r == OK ? setup_dir_put(dir, NULL, "ca.key", key, 0600) : r;
}

/* Members that have a crlFile refuse all certificates of a CA without a list there. */
static int give_it_a_list(struct setup_dir *dir)
{
	struct crl_file list;
	struct cert_ca ca = { 0 };
	int r = setup_revoked_load(dir, &list);
	if (r == OK && sk_X509_CRL_num(list.crls) > 0)
		r = cert_ca_init(dir->app, &ca, dir->path) ?: crl_file_revoke(&list, &ca, NULL);
	if (r == OK)
		r = setup_revoked_save(dir, &list);
	cert_ca_done(&ca);
	crl_file_done(&list);
	return r;
}

int setup_ca_add(struct setup_dir *dir)
{
	AUTO(tls_file_done) struct tls_file cert = { 0 };
	AUTO(tls_file_done) struct tls_file key = { 0 };
	if (!setup_dir_has(dir, NULL, "ca.crt"))
		return app_fail(dir->app, FAILED,
			"%s has no CA to replace; --secure creates the first CA", dir->path);
	int r = setup_dir_has(dir, NULL, NEXT "/ca.crt")
			? OK
			: cert_create_ca(dir->app, setup_path_of(dir, NULL, NEXT).text);
	if (r == OK)
		r = setup_dir_load(dir, setup_path_of(dir, NULL, NEXT "/ca.crt").text, &cert);
	if (r == OK)
		r = setup_dir_load(dir, setup_path_of(dir, NULL, NEXT "/ca.key").text, &key);
	if (r == OK)
		r = trust_and_sign_with(
			dir, rt_slice_of(cert.bytes, cert.len), rt_slice_of(key.bytes, key.len));
	return r == OK ? give_it_a_list(dir) : r;
}

struct renewal_check {
	struct app *app;
	struct tls_bundle next;
};

static int check_renewed(void *arg, const struct setup_cert *cert)
{
	struct renewal_check *check = arg;
	if (cert->kind == SETUP_CERT_CA || !is_foreign(cert->path, &check->next))
		return OK;
	if (cert->kind != SETUP_CERT_CLIENT)
		return app_fail(check->app, FAILED, "%s is not from the new CA yet; %s", cert->path,
			setup_cert_remedy(cert->kind));
	app_warn(check->app, "%s is not from the new CA, and will be refused", cert->path);
	return OK;
}

static int remove_next(const struct setup_dir *dir)
{
	struct setup_path next = setup_path_of(dir, NULL, NEXT);
	int rc = durable_unlink(setup_path_of(dir, NULL, NEXT "/ca.key").text)
			 ?: durable_unlink(setup_path_of(dir, NULL, NEXT "/ca.crt").text);
	if (rc != 0)
		return app_fail(dir->app, FAILED, "cannot remove %s: %s", next.text, strerror(-rc));
	(void)rmdir(next.text); /* an empty one means nothing */
	return OK;
}

int setup_ca_drop_old(struct setup_dir *dir)
{
	struct setup_path path = setup_path_of(dir, NULL, NEXT "/ca.crt");
	struct renewal_check check = { .app = dir->app };
	AUTO(tls_file_done) struct tls_file cert = { 0 };
	if (!setup_dir_has(dir, NULL, NEXT "/ca.crt")) {
		app_warn(dir->app, "no CA is being replaced, so none was dropped");
		return OK;
	}
	int r = setup_dir_load(dir, path.text, &cert);
	if (r == OK && !read_part(path.text, TLS_CERTIFICATES, &check.next))
		r = app_fail(dir->app, FAILED, "%s is damaged; restore it from a copy", path.text);
	if (r == OK)
		r = setup_certs_each(dir, check_renewed, &check);
	if (r == OK)
		r = setup_dir_keep(dir, NULL, "ca.crt");
	if (r == OK)
		r = setup_dir_put(dir, NULL, "ca.crt", rt_slice_of(cert.bytes, cert.len), 0644);
	tls_bundle_done(&check.next);
	return r == OK ? remove_next(dir) : r;
}

static bool is_key_of(const char *path, const struct tls_bundle *cas)
{
	struct tls_bundle key;
	struct tls_key_pair pair;
	bool fits = read_part(path, TLS_KEYS, &key) && tls_choose_key_pair(cas, &key, 0, &pair);
	tls_bundle_done(&key);
	return fits;
}

static int is_retired_ca_key(const struct dirent *entry)
{
	return fnmatch("*-ca.key", entry->d_name, 0) == 0;
}

/* After a --new-ca that was never installed, the key of the hosts' CA is among the retired files. */
static int recall_key(struct setup_dir *dir, const struct tls_bundle *cas)
{
	struct dirent **names = NULL;
	int r = OK, count = scandir(setup_path_of(dir, NULL, SETUP_RETIRED).text, &names,
			    is_retired_ca_key, alphasort);
	for (int i = 0; i < count; i++) {
		char name[sizeof SETUP_RETIRED "/" + NAME_MAX];
		AUTO(tls_file_done) struct tls_file key = { 0 };
		(void)snprintf(name, sizeof name, SETUP_RETIRED "/%s", names[i]->d_name);
		struct setup_path path = setup_path_of(dir, NULL, name);
		if (r == OK && is_key_of(path.text, cas))
			r = setup_dir_load(dir, path.text, &key)
				    ?: setup_dir_put(dir, NULL, "ca.key",
					       rt_slice_of(key.bytes, key.len), 0600);
		free(names[i]);
	}
	free((void *)names);
	return r;
}

int setup_ca_retire_foreign(struct setup_dir *dir)
{
	struct tls_bundle cas;
	AUTO(tls_bundle_done) struct tls_bundle key = { 0 };
	struct setup_path key_path = setup_path_of(dir, NULL, "ca.key");
	int r = OK;
	bool has_cas = read_part(setup_path_of(dir, NULL, "ca.crt").text, TLS_CERTIFICATES, &cas);
	if (has_cas && read_part(key_path.text, TLS_KEYS, &key) && !is_key_of(key_path.text, &cas))
		r = setup_dir_retire(dir, NULL, "ca.key");
	if (r == OK && has_cas && !setup_dir_has(dir, NULL, "ca.key"))
		r = recall_key(dir, &cas);
	if (r == OK && has_cas && is_foreign(setup_path_of(dir, NULL, "admin.crt").text, &cas))
		r = setup_dir_retire(dir, NULL, "admin.key")
			    ?: setup_dir_retire(dir, NULL, "admin.crt");
	tls_bundle_done(&cas);
	return r;
}
