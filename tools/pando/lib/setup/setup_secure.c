#include "tools/pando/lib/setup/setup_secure.h"

#include <stdcountof.h>

#include "common/files/durable.h"
#include "common/text/host_port.h"
#include "schema/runtime/rt_auto.h"
#include "tools/pando/lib/setup/admin_env.h"
#include "tools/pando/lib/setup/host_conf.h"
#include "tools/pando/lib/setup/setup_shell.h"

#define SECRET "members.secret"
#define HTTPS_PORT "8443"

static struct conf_value shared(const struct setup_dir *dir, const char *key)
{
	return conf_text_get(rt_buf_view(&dir->conf.text), key);
}

static bool is_on(const struct setup_dir *dir, const char *key)
{
	return conf_value_is_on(shared(dir, key));
}

static void set_default(struct setup_dir *dir, const char *key, const char *value)
{
	if (!host_conf_any_sets(dir, key))
		conf_text_set(&dir->conf.text, key, value);
}

/* ---- Accepting TLS ---- */

/* A host's own line would override a step, and cut that member off. */
static int check_shared(const struct setup_dir *dir)
{
	static const char *const keys[] = { "sslQuorum", "portUnification",
		"client.portUnification" };
	for (int i = 0; i < dir->conf.count; i++)
		for (size_t k = 0; k < countof(keys); k++)
			if (strcmp(host_conf_get(dir, &dir->conf.hosts[i], keys[k]).text,
				    shared(dir, keys[k]).text) != 0)
				return app_fail(dir->app, FAILED,
					"%s has its own setting %s; move it to ensemble.conf, and install that first",
					dir->conf.hosts[i].name, keys[k]);
	return OK;
}

static bool has_credentials(const struct setup_dir *dir, const char *prefix)
{
	static const char *const signs[] = { "certFile", "keyStore.location", "secretFile" };
	char key[CONF_FIELD_BYTES];
	for (size_t i = 0; i < countof(signs); i++) {
		(void)snprintf(key, sizeof key, "%s%s", prefix, signs[i]);
		if (host_conf_any_sets(dir, key))
			return true;
	}
	return false;
}

static bool suits(const struct setup_dir *dir, const struct setup_host *host)
{
	return setup_dir_has(dir, host, "server.key") &&
	       cert_suits_member(setup_path_of(dir, NULL, "ca.crt").text,
		       setup_path_of(dir, host, "server.crt").text, host->name);
}

/* A certificate that the others reject would show only once that member depends on it. */
static int check_present_files(const struct setup_dir *dir, const struct setup_host *host)
{
	bool has_certificate = setup_dir_has(dir, host, "server.crt");
	if (!setup_dir_has(dir, NULL, "ca.crt") &&
		(has_certificate || setup_dir_has(dir, host, "ca.crt")))
		return app_fail(dir->app, FAILED,
			"%s has files of a CA already; copy that CA's certificate to %s/ca.crt, and run this "
			"again",
			host->name, dir->path);
	if (has_certificate && !suits(dir, host))
		return app_fail(dir->app, FAILED,
			"%s lacks its server.key, or does not suit a member; check it with `pando cert check "
			"--ca %s/ca.crt --member %s`, and replace it",
			setup_path_of(dir, host, "server.crt").text, dir->path, host->name);
	return OK;
}

static int give_certificates(struct setup_dir *dir, const char *prefix)
{
	static const char *const files[][2] = { { "caFile", SETUP_ETC "ca.crt" },
		{ "certFile", SETUP_ETC "server.crt" }, { "keyFile", SETUP_ETC "server.key" } };
	char key[CONF_FIELD_BYTES];
	for (int i = 0; i < dir->conf.count; i++)
		if (check_present_files(dir, &dir->conf.hosts[i]) != OK)
			return FAILED;
	for (size_t i = 0; i < countof(files); i++) {
		(void)snprintf(key, sizeof key, "%s%s", prefix, files[i][0]);
		conf_text_set(&dir->conf.text, key, files[i][1]);
	}
	return setup_dir_has(dir, NULL, "ca.crt") ? OK : cert_create_ca(dir->app, dir->path);
}

static bool all_can_be_certified(const struct setup_dir *dir)
{
	bool all = true;
	for (int i = 0; i < dir->conf.count; i++)
		all &= setup_dir_has(dir, &dir->conf.hosts[i], "server.crt")
			       ? suits(dir, &dir->conf.hosts[i])
			       : setup_dir_has(dir, NULL, "ca.key");
	return all;
}

/* Where clients use another CA, a new one would take its place in ca.crt and admin.env. A secret needs none. */
static int give_secret(struct setup_dir *dir)
{
	conf_text_set(&dir->conf.text, "ssl.quorum.secretFile", SETUP_ETC SECRET);
	return setup_dir_has(dir, NULL, SECRET) ? OK : setup_dir_create_key(dir, SECRET);
}

static int open_https_on(struct setup_dir *dir, const struct setup_host *host)
{
	struct conf_value address = host_conf_plain_address(dir, host);
	char value[sizeof address.text + sizeof "[]:65535"];
	AUTO(rt_buf_done) struct rt_buf own = { .max = SIZE_MAX };
	struct host_port parts;
	(void)host_port_split(rt_slice_str(*address.text != 0 ? address.text : "*"), &parts);
	host_port_print(value, sizeof value, parts.host, (uint32_t)strtoul(HTTPS_PORT, NULL, 10));
	int r = host_conf_own(dir, host, &own);
	conf_text_set(&own, "httpsAddress", value);
	if (r == OK)
		r = host_conf_put(dir, host, rt_buf_view(&own));
	return r;
}

/* On no more addresses than the client port. A host's own line cannot change at one instant with ensemble.conf, so this
 * waits until that has the certificates. */
static int open_https(struct setup_dir *dir)
{
	bool anywhere = true;
	int r = OK;
	for (int i = 0; i < dir->conf.count; i++)
		anywhere &= setup_address_is_anywhere(
			host_conf_plain_address(dir, &dir->conf.hosts[i]).text);
	if (anywhere)
		set_default(dir, "httpsAddress", "*:" HTTPS_PORT);
	for (int i = 0; r == OK && !anywhere && i < dir->conf.count; i++)
		if (!host_conf_get(dir, &dir->conf.hosts[i], "httpsAddress").is_set)
			r = open_https_on(dir, &dir->conf.hosts[i]);
	return r;
}

static bool clients_can_use_tls(const struct setup_dir *dir)
{
	bool all = true;
	for (int i = 0; i < dir->conf.count; i++)
		all &= admin_env_ports(dir, &dir->conf.hosts[i]).secure != 0;
	return all || is_on(dir, "client.portUnification");
}

static int accept_tls(struct setup_dir *dir)
{
	bool had_certificates = has_credentials(dir, "ssl."), opens = !clients_can_use_tls(dir);
	int r = OK;
	if (opens) {
		conf_text_set(&dir->conf.text, "client.portUnification", "true");
		r = had_certificates ? OK : give_certificates(dir, "ssl.");
		set_default(dir, "ssl.clientAuth", "want");
		/* Another CA may have given that name to anybody. */
		if (!had_certificates || setup_dir_has(dir, NULL, "ca.key"))
			set_default(dir, "X509AuthenticationProvider.superUser", "CN=admin");
	}
	if (r == OK && !is_on(dir, "sslQuorum")) {
		/* A single server has no peers to wait for, and each restart is an outage. */
		conf_text_set(&dir->conf.text,
			dir->conf.count > 1 ? "portUnification" : "sslQuorum", "true");
		if (!has_credentials(dir, "ssl.quorum."))
			r = !had_certificates || all_can_be_certified(dir)
				    ? give_certificates(dir, "ssl.quorum.")
				    : give_secret(dir);
	}
	if (r == OK && opens)
		r = setup_dir_put(dir, NULL, SETUP_SECURING, rt_slice_str("\n"), 0600);
	return r == OK ? setup_dir_write(dir) : r;
}

static int roll_out(struct setup_dir *dir, const char *step)
{
	struct setup_path install = setup_path_of(dir, NULL, "install");
	int r = setup_dir_has(dir, NULL, SETUP_SECURING) && clients_can_use_tls(dir)
			? open_https(dir)
			: OK;
	if (r == OK)
		r = setup_dir_write(dir) ?: setup_dir_commit(dir);
	if (r != OK)
		return r;
	if (!dir->app->out.json)
		out_fmt(&dir->app->out, "%s\n", step);
	/* The script's own pando setup would find the directory locked. */
	r = setup_shell(
		dir->app, (const char *[]){ "-c", "pando_setup_has_run=true exec sh -- \"$0\"",
				  install.text, NULL });
	if (r != FAILED)
		return r;
	return app_fail(dir->app, FAILED,
		"not finished, since each step must reach all members; run this again when the cause "
		"above is gone");
}

static int use_tls_from_now_on(struct setup_dir *dir)
{
	struct setup_path mark = setup_path_of(dir, NULL, SETUP_SECURING);
	int rc = durable_unlink(mark.text);
	if (rc != 0)
		return app_fail(dir->app, FAILED, "cannot remove %s: %s", mark.text, strerror(-rc));
	return setup_dir_write(dir) ?: setup_dir_commit(dir);
}

int setup_secure(struct setup_dir *dir)
{
	int r = check_shared(dir) ?: setup_dir_prepare(dir);
	if (r == OK) /* S1: only after the step before is installed */
		r = roll_out(dir, "Checking that all members have the present settings");
	if (r == OK && (!clients_can_use_tls(dir) ||
			       (!is_on(dir, "sslQuorum") && !is_on(dir, "portUnification"))))
		r = accept_tls(dir) ?: roll_out(dir, "Making the members accept TLS");
	if (r == OK && !is_on(dir, "sslQuorum")) {
		conf_text_set(&dir->conf.text, "sslQuorum", "true");
		r = roll_out(dir, "Making the members connect to each other with TLS");
	}
	if (r == OK)
		r = use_tls_from_now_on(dir);
	if (r == OK && is_on(dir, "portUnification")) {
		conf_text_set(&dir->conf.text, "portUnification", NULL);
		r = roll_out(dir, "Making the members refuse peers without TLS");
	}
	return r;
}

/* ---- Closing the plain ports ---- */

static void close_ports_in(struct rt_buf *settings)
{
	conf_text_set(settings, "clientPort", NULL);
	conf_text_set(settings, "httpAddress", NULL);
}

/* `port` is the one that ensemble.conf will have, or 0. */
static int close_host(struct setup_dir *dir, const struct setup_host *host, int64_t port)
{
	struct client_ports ports = admin_env_ports(dir, host);
	/* The port for TLS must not listen on more addresses than the plain one did. */
	struct conf_value address = host_conf_plain_address(dir, host);
	char number[sizeof "-2147483648"];
	AUTO(rt_buf_done) struct rt_buf own = { .max = SIZE_MAX };
	int r = host_conf_own(dir, host, &own);
	(void)snprintf(number, sizeof number, "%d", (int)ports.plain);
	if (ports.secure == 0 && ports.plain != port)
		conf_text_set(&own, "secureClientPort", number);
	if (ports.secure == 0 && *address.text != 0)
		conf_text_set(&own, "secureClientPortAddress", address.text);
	close_ports_in(&own);
	if (r == OK)
		r = host_conf_put(dir, host, rt_buf_view(&own));
	return r;
}

static void close_server_line(struct setup_dir *dir, const struct setup_host *host)
{
	char key[sizeof "server.-2147483648"];
	struct conf_value line = ensemble_conf_line(&dir->conf, host);
	char *plain = strchr(line.text, ';');
	if (host->plain_port == 0 || plain == NULL)
		return;
	const char *secure = strchr(plain + 1, ';');
	if (secure != NULL)
		memmove(plain + 1, secure, strlen(secure) + 1);
	else
		*plain = 0;
	(void)snprintf(key, sizeof key, "server.%d", host->id);
	conf_text_set(&dir->conf.text, key, line.text);
}

/* A port goes into ensemble.conf only if it came from there, so that a run that was interrupted finds it again. */
static int move_client_port(struct setup_dir *dir)
{
	struct client_ports first = admin_env_ports(dir, &dir->conf.hosts[0]);
	int64_t port = first.secure == 0 ? first.plain : 0;
	for (int i = 0; i < dir->conf.count; i++) {
		const struct setup_host *host = &dir->conf.hosts[i];
		if (host->plain_port == 0 && !shared(dir, "clientPort").is_set)
			port = 0; /* the host's own line has it, and keeps it */
		if (admin_env_ports(dir, host).secure != 0)
			port = 0;
	}
	int r = OK;
	for (int i = 0; r == OK && i < dir->conf.count; i++)
		r = close_host(dir, &dir->conf.hosts[i], port);
	if (port != 0) {
		char number[sizeof "-2147483648"];
		(void)snprintf(number, sizeof number, "%d", (int)port);
		conf_text_set(&dir->conf.text, "secureClientPort", number);
	}
	return r;
}

int setup_secure_close(struct setup_dir *dir)
{
	AUTO(rt_buf_done) struct rt_buf settings = { .max = SIZE_MAX };
	if (!clients_can_use_tls(dir) || setup_dir_has(dir, NULL, SETUP_SECURING))
		return app_fail(dir->app, FAILED,
			"the members do not accept TLS yet; finish `pando setup %s --secure` first",
			dir->path);
	int r = move_client_port(dir);
	for (int i = 0; i < dir->conf.count; i++)
		close_server_line(dir, &dir->conf.hosts[i]);
	close_ports_in(&dir->conf.text);
	conf_text_set(&dir->conf.text, "client.portUnification", NULL);
	if (host_conf_any_sets(dir, "etcdAddress"))
		conf_text_set(&dir->conf.text, "etcdTls", "true");
	if (host_conf_any_sets(dir, "consulAddress"))
		conf_text_set(&dir->conf.text, "consulTls", "true");
	rt_buf_slice(&settings, rt_buf_view(&dir->conf.text));
	if (r == OK)
		r = setup_dir_set_conf(dir, rt_buf_view(&settings));
	return r;
}
