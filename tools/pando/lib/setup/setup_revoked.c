#include "tools/pando/lib/setup/setup_revoked.h"

#include <dirent.h>
#include <fnmatch.h>
#include <stdlib.h>

#include "common/pki/tls_revoked_key.h"
#include "schema/runtime/rt_auto.h"
#include "tools/pando/lib/setup/setup_certs.h"
#include "tools/pando/lib/setup/setup_trust.h"

struct sweep {
	struct setup_dir *dir;
	struct crl_file *list;
};

int setup_revoked_load(const struct setup_dir *dir, struct crl_file *ret)
{
	int r = crl_file_init(dir->app, ret, setup_path_of(dir, NULL, "crl.pem").text);
	for (int i = 0; r == OK && i < dir->conf.count; i++) {
		const struct setup_host *host = &dir->conf.hosts[i];
		/* Release 0.7.0 kept them in ca.crt. */
		r = crl_file_merge(ret, setup_path_of(dir, host, SETUP_TRUST).text, true)
			    ?: crl_file_merge(ret, setup_path_of(dir, host, "ca.crt").text, true);
	}
	return r;
}

static int revoke_key(const struct setup_dir *dir, struct crl_file *list, X509 *cert)
{
	struct cert_ca ca;
	int r = cert_ca_init(dir->app, &ca, dir->path);
	if (r == OK)
		r = crl_file_revoke(list, &ca, cert);
	cert_ca_done(&ca);
	return r;
}

/* NULL if the file cannot be read, which setup_certs_check reports. The caller frees it. */
static X509 *first_certificate(const char *path, struct tls_error *ret_error)
{
	struct tls_source source = { .path = path, .needs = TLS_CERTIFICATES };
	AUTO(tls_bundle_done) struct tls_bundle bundle = { 0 };
	X509 *cert = tls_bundle_read(&source, &bundle, ret_error)
			     ? sk_X509_shift(bundle.certificates)
			     : NULL;
	return cert;
}

/* A CRL that was made with openssl lists only the certificate, which a renewal would replace. */
static int extend_to_key(void *arg, const struct setup_cert *file)
{
	struct sweep *sweep = arg;
	struct tls_error error;
	X509 *cert = file->kind != SETUP_CERT_CA ? first_certificate(file->path, &error) : NULL;
	int r = cert != NULL && crl_file_lists(sweep->list, cert) &&
				!tls_key_is_revoked(sweep->list->crls, cert)
			? revoke_key(sweep->dir, sweep->list, cert)
			: OK;
	X509_free(cert);
	return r;
}

/* Visits the files in retired/ whose former names match the pattern. */
static int each_retired(
	const struct setup_dir *dir, const char *pattern, setup_cert_visitor *visit, void *arg)
{
	DIR *list = opendir(setup_path_of(dir, NULL, SETUP_RETIRED).text);
	int r = OK;
	for (const struct dirent *entry; r == OK && list != NULL && (entry = readdir(list));) {
		char name[sizeof SETUP_RETIRED + NAME_MAX + 1];
		const char *former = strchr(entry->d_name, '-');
		if (former == NULL || fnmatch(pattern, former + 1, 0) != 0)
			continue;
		(void)snprintf(name, sizeof name, SETUP_RETIRED "/%s", entry->d_name);
		struct setup_path path = setup_path_of(dir, NULL, name);
		r = visit(
			arg, &(struct setup_cert){
				     .kind = SETUP_CERT_CLIENT, .name = name, .path = path.text });
	}
	if (list != NULL)
		closedir(list);
	return r;
}

static bool is_revoked(const struct crl_file *list, const char *path)
{
	struct tls_error error;
	X509 *cert = first_certificate(path, &error);
	bool revoked = cert != NULL &&
		       (crl_file_lists(list, cert) || tls_key_is_revoked(list->crls, cert));
	X509_free(cert);
	return revoked;
}

/* The key goes first, since only the certificate tells the next run that there is work left. */
static int retire_if_revoked(void *arg, const struct setup_cert *file)
{
	struct sweep *sweep = arg;
	char key[NAME_MAX + 1];
	if (file->kind == SETUP_CERT_CA || !is_revoked(sweep->list, file->path))
		return OK;
	(void)snprintf(key, sizeof key, "%.*s.key", (int)(strlen(file->name) - strlen(".crt")),
		file->name);
	int r = setup_dir_retire(sweep->dir, file->host, key);
	if (r == OK)
		r = setup_dir_retire(sweep->dir, file->host, file->name);
	if (r == OK)
		app_warn(sweep->dir->app,
			"%s is revoked; moved it and its key to %s/" SETUP_RETIRED, file->path,
			sweep->dir->path);
	return r;
}

int setup_revoked_save(struct setup_dir *dir, const struct crl_file *list)
{
	AUTO(rt_buf_done) struct rt_buf pem = { .max = SIZE_MAX };
	if (!list->changed)
		return OK;
	int r = crl_file_print(list, true, &pem);
	if (r == OK)
		r = setup_dir_put(dir, NULL, "crl.pem", rt_buf_view(&pem), 0644);
	return r;
}

int setup_revoked_apply(struct setup_dir *dir, struct crl_file *list)
{
	struct sweep sweep = { dir, list };
	int r = OK;
	if (sk_X509_CRL_num(list->crls) == 0)
		return OK;
	if (setup_dir_has(dir, NULL, "ca.key")) {
		r = setup_certs_each(dir, extend_to_key, &sweep);
		if (r == OK)
			r = each_retired(dir, "*.crt", extend_to_key, &sweep);
	}
	if (r == OK) /* R1: all else follows from crl.pem */
		r = setup_revoked_save(dir, list);
	return r == OK ? setup_certs_each(dir, retire_if_revoked, &sweep)
		       : r; /* R2: no revoked key stays */
}

/* ---- The command ---- */

static int stop_if_revoked(void *arg, const struct setup_cert *file)
{
	return is_revoked(arg, file->path) ? NODE_EXISTS : OK;
}

/* Sets *ret to NULL if only a revoked certificate has had that name. */
static int find(const struct setup_dir *dir, struct crl_file *list, const char *name, X509 **ret)
{
	char own[NAME_MAX / 2], of_host[sizeof "hosts//server.crt" + NAME_MAX];
	char former[NAME_MAX];
	struct tls_error error;
	(void)snprintf(former, sizeof former, "%.80s-server.crt", name);
	(void)snprintf(own, sizeof own, "%s.crt", name);
	(void)snprintf(of_host, sizeof of_host, "hosts/%s/server.crt", name);
	bool is_path = strchr(name, '/') != NULL, is_own = setup_dir_has(dir, NULL, own);
	*ret = NULL;
	if (!is_path && !is_own && !setup_dir_has(dir, NULL, of_host) &&
		(each_retired(dir, own, stop_if_revoked, list) != OK ||
			each_retired(dir, former, stop_if_revoked, list) != OK))
		return OK;
	if (!is_path && !is_own && !setup_dir_has(dir, NULL, of_host))
		return app_fail(dir->app, FAILED,
			"%s has neither %s nor %s; give the name of a client or a host, or the path of a "
			"certificate, with a slash",
			dir->path, own, of_host);
	struct setup_path path = setup_path_of(dir, NULL, is_own ? own : of_host);
	*ret = first_certificate(is_path ? name : path.text, &error);
	if (*ret == NULL)
		return app_fail(dir->app, FAILED, "%s", error.text);
	if (X509_check_ca(*ret) == 1)
		return app_fail(
			dir->app, FAILED, "%s is a CA; %s", name, setup_cert_remedy(SETUP_CERT_CA));
	return OK;
}

static void print_result(struct out *o, const struct setup_dir *dir, const char *name, bool is_news)
{
	struct setup_path list = setup_path_of(dir, NULL, "crl.pem");
	if (o->json) {
		js_open(o, '{');
		js_put_str(o, "revoked", name);
		js_put_str(o, "crl", list.text);
		js_close(o, '}');
		js_end(o);
		return;
	}
	out_fmt(o, "%s %s %s\n", list.text, is_news ? "now revokes" : "already revokes", name);
	if (dir->is_new)
		out_str(o, "Give the servers that file as ssl.crlFile and ssl.quorum.crlFile.\n");
	else
		out_fmt(o,
			"Install the list:\n  %s/install\n"
			"Each member then closes the connections that use the key.\n",
			dir->path);
}

static int revoke_named(struct setup_dir *dir, const char *name)
{
	struct crl_file list;
	X509 *cert = NULL;
	int r = setup_revoked_load(dir, &list);
	if (r == OK)
		r = find(dir, &list, name, &cert);
	bool is_news = r == OK && cert != NULL && !tls_key_is_revoked(list.crls, cert);
	if (is_news)
		r = revoke_key(dir, &list, cert);
	if (r == OK)
		r = setup_revoked_apply(dir, &list);
	if (r == OK && !dir->is_new)
		r = setup_dir_write(dir) ?: setup_dir_commit(dir);
	if (r == OK)
		print_result(&dir->app->out, dir, name, is_news);
	X509_free(cert);
	crl_file_done(&list);
	return r;
}

int cert_revoke(struct app *a, const struct call *c)
{
	struct setup_dir dir;
	int r = setup_dir_init(a, &dir, path_trim(c->args[0]), CERT_LIFETIME_S);
	if (r == OK)
		r = setup_trust_check_revocable(&dir);
	if (r == OK)
		r = setup_dir_prepare(&dir);
	if (r == OK)
		r = revoke_named(&dir, c->args[1]);
	setup_dir_done(&dir);
	return r;
}
