#include "tools/pando/lib/setup/setup_certs.h"

#include <dirent.h>
#include <errno.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <time.h>

#include "schema/runtime/rt_auto.h"
#include "tools/pando/lib/setup/host_conf.h"

static int is_certificate(const struct dirent *entry)
{
	return fnmatch("*.crt", entry->d_name, FNM_PERIOD) == 0;
}

static enum setup_cert_kind kind_of(const char *name)
{
	if (strcmp(name, "ca.crt") == 0)
		return SETUP_CERT_CA;
	return strcmp(name, "admin.crt") == 0 ? SETUP_CERT_ADMIN : SETUP_CERT_CLIENT;
}

int setup_certs_each(const struct setup_dir *dir, setup_cert_visitor *visit, void *arg)
{
	struct dirent **entries;
	int r = OK, count = scandir(dir->path, &entries, is_certificate, alphasort);
	if (count < 0)
		return app_fail(dir->app, FAILED, "cannot list %s: %s", dir->path, strerror(errno));
	for (int i = 0; i < count + dir->conf.count; i++) {
		struct setup_cert cert = { .kind = SETUP_CERT_HOST, .name = "server.crt" };
		if (i < count) {
			cert.name = entries[i]->d_name;
			cert.kind = kind_of(cert.name);
		} else {
			cert.host = &dir->conf.hosts[i - count];
			if (!setup_dir_certifies_hosts(dir) &&
				!setup_dir_has(dir, cert.host, cert.name))
				continue;
		}
		struct setup_path path = setup_path_of(dir, cert.host, cert.name);
		cert.path = path.text;
		cert.is_renewable = setup_dir_has(dir, NULL, "ca.key");
		int status = visit(arg, &cert);
		r = r != OK ? r : status;
	}
	for (int i = 0; i < count; i++)
		free(entries[i]);
	free(entries);
	return r;
}

const char *setup_cert_remedy(enum setup_cert_kind kind)
{
	if (kind == SETUP_CERT_CA)
		return "see \"Replace the CA\" in docs/operate/security.md";
	if (kind == SETUP_CERT_CLIENT)
		return "run `pando setup DIR --renew` and give it to its client, or delete it if it is unused";
	return "run `pando setup DIR --renew`, and then DIR/install";
}

int setup_certs_names(
	const struct setup_dir *dir, const struct setup_host *host, struct cert_hosts *names)
{
	struct conf_value address = host_conf_get(dir, host, "secureClientPortAddress");
	if (!address.is_set)
		address = host_conf_plain_address(dir, host);
	memcpy(names->host[names->n++], host->name, sizeof host->name);
	bool is_further = !setup_host_like(host, host, address.text).is_set;
	return is_further ? cert_add_hosts(dir->app, "the client address", address.text, names)
			  : OK;
}

static int ask_for(const struct setup_dir *dir, const struct setup_host *host)
{
	struct cert_hosts names = { 0 };
	int r = setup_dir_create_host(dir, host) ?: setup_certs_names(dir, host, &names);
	if (r != OK)
		return r;
	return app_fail(dir->app, FAILED,
		"supply %s and server.key: serverAuth and clientAuth, for %s%s%s",
		setup_path_of(dir, host, "server.crt").text, names.host[0],
		names.n > 1 ? " and " : "", names.host[1]);
}

int setup_certs_require(const struct setup_dir *dir)
{
	static const char key[] = "X509AuthenticationProvider.superUser";
	int r = OK;
	if (!setup_dir_certifies_hosts(dir) || setup_dir_has(dir, NULL, "ca.key"))
		return OK;
	for (int i = 0; i < dir->conf.count; i++)
		if (!setup_dir_has(dir, &dir->conf.hosts[i], "server.crt"))
			r = ask_for(dir, &dir->conf.hosts[i]);
	if (r == OK)
		return OK;
	struct conf_value admin = conf_text_get(rt_buf_view(&dir->conf.text), key);
	if (admin.is_set && !setup_dir_has(dir, NULL, "admin.crt"))
		(void)app_fail(dir->app, FAILED,
			"supply %s/admin.crt and admin.key: clientAuth, for %s or whatever you make %s",
			dir->path, admin.text, key);
	return app_fail(dir->app, r,
		"there is no %s/ca.key to issue them with; get them from the CA, and run this again",
		dir->path);
}

static int renew(void *arg, const struct setup_cert *cert)
{
	struct setup_dir *dir = arg;
	AUTO(rt_buf_done) struct rt_buf pem = { .max = SIZE_MAX };
	if (cert->kind == SETUP_CERT_CA)
		return OK;
	int r = cert_renew(dir->app, dir->path, cert->path, dir->lifetime_s, &pem);
	/* A CRL that this copy of the directory has yet to see may list only the old serial number. */
	if (r == OK && pem.len > 0)
		r = setup_dir_keep(dir, cert->host, cert->name);
	if (r == OK && pem.len > 0)
		r = setup_dir_put(dir, cert->host, cert->name, rt_slice_of(pem.p, pem.len), 0644);
	if (r == OK && pem.len > 0 && cert->kind == SETUP_CERT_CLIENT)
		app_warn(dir->app, "renewed %s; give it to its client, whose key stays the same",
			cert->path);
	return r;
}

int setup_certs_renew(struct setup_dir *dir)
{
	if (!setup_dir_has(dir, NULL, "ca.key"))
		return app_fail(dir->app, FAILED,
			"%s/ca.key is missing, so nothing was renewed; %s", dir->path,
			setup_dir_has(dir, NULL, "ca.crt")
				? "copy the CA's key there, or see \"Replace the CA\" in docs/operate/security.md"
				: "--secure gives an ensemble its first certificates");
	return setup_certs_each(dir, renew, dir);
}

struct setup_cert_advice setup_cert_advise(const struct setup_cert *cert)
{
	struct cert_expiry expiry = cert_expiry_of(cert->path);
	/* No agent renews those of the directory's own CA, and a person needs more notice. */
	expiry.is_near |= cert->is_renewable &&
			  expiry.at_s <= (uint64_t)time(NULL) + 30 * CERT_DAY_S;
	struct setup_cert_advice advice = { expiry, setup_cert_remedy(cert->kind),
		expiry.is_over &&
			(cert->kind == SETUP_CERT_HOST || cert->kind == SETUP_CERT_ADMIN) };
	if (expiry.at_s == 0) {
		advice.remedy = "restore it from a copy";
	} else if (!cert->is_renewable && cert->kind == SETUP_CERT_HOST) {
		advice.remedy = "have its CA renew it, or if that is done on the host, run "
				"`pando setup DIR --pull`";
		advice.is_fatal = false;
	} else if (!cert->is_renewable && cert->kind != SETUP_CERT_CA) {
		advice.remedy = "have its CA renew it";
	}
	return advice;
}

static int check(void *app, const struct setup_cert *cert)
{
	struct setup_cert_advice advice = setup_cert_advise(cert);
	if (advice.is_fatal)
		return app_fail(app, FAILED, "%s; %s", advice.expiry.text, advice.remedy);
	if (advice.expiry.is_near)
		app_warn(app, "%s; %s", advice.expiry.text, advice.remedy);
	return OK;
}

int setup_certs_check(const struct setup_dir *dir)
{
	return setup_certs_each(dir, check, dir->app);
}
