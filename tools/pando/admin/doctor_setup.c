/* The doctor's check of the files on this machine: its certificates, and the setup directory against what runs. */
#include "tools/pando/admin/doctor.h"

#include <fnmatch.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <strings.h>
#include <unistd.h>

#include "common/backup/backup.h"
#include "common/files/dirname.h"
#include "common/files/revisions.h"
#include "common/pki/tls_files.h"
#include "common/text/properties.h"
#include "schema/runtime/rt_auto.h"
#include "tools/pando/lib/setup/host_conf.h"
#include "tools/pando/lib/setup/setup_certs.h"
#include "tools/pando/lib/setup/setup_record.h"
#include "tools/pando/lib/setup/setup_trust.h"

enum { FIELD_BYTES = 512 };

#define INSTALL "run `pando setup DIR`, and then DIR/install"
#define PULL "use the newer copy, or update this one with `pando setup DIR --pull`"

static int note_certificate(void *d, const struct setup_cert *cert)
{
	struct setup_cert_advice advice = setup_cert_advise(cert);
	if (advice.expiry.is_near)
		doctor_note(d, advice.is_fatal ? VERDICT_FAILED : VERDICT_WARNING, -1,
			advice.remedy, "%s", advice.expiry.text);
	return OK;
}

static bool is_count(const char *text)
{
	return text[0] > '0' && text[strspn(text, "0123456789")] == 0;
}

/* A server prints its settings in a form of its own. Switches, positive numbers and addresses have only one. */
static bool differs(const char *key, const char *wanted, const char *running)
{
	if (strcmp(running, "yes") == 0)
		return strcasecmp(wanted, "false") == 0 || strcasecmp(wanted, "no") == 0;
	if (strcmp(running, "no") == 0)
		return strcasecmp(wanted, "true") == 0 || strcasecmp(wanted, "yes") == 0;
	bool comparable = (is_count(wanted) && *running != 0) ||
			  (fnmatch("*Address", key, 0) == 0 && strchr(wanted, ':') != NULL);
	return comparable && strcmp(wanted, running) != 0;
}

/* The last line with a key counts. */
static void find_value(struct rt_slice text, const char *key, char ret[FIELD_BYTES])
{
	struct properties reader;
	properties_init(&reader, text, FIELD_BYTES - 1);
	for (struct property p; properties_next(&reader, &p);)
		if (p.error == PROPERTY_OK && rt_slice_is(p.key, key))
			(void)snprintf(ret, FIELD_BYTES, "%.*s", (int)p.value.len,
				p.value.len > 0 ? (const char *)p.value.p : "");
	properties_done(&reader);
}

static void compare_settings(struct doctor *d, int server, struct rt_slice text)
{
	struct properties reader;
	properties_init(&reader, text, FIELD_BYTES - 1);
	for (struct property p; properties_next(&reader, &p);) {
		char key[FIELD_BYTES], wanted[FIELD_BYTES] = "", running[FIELD_BYTES];
		if (p.error != PROPERTY_OK || p.key.len == 0)
			continue;
		(void)snprintf(key, sizeof key, "%.*s", (int)p.key.len, (const char *)p.key.p);
		find_value(text, key, wanted);
		four_field(&d->conf[server], key, running, sizeof running);
		if (differs(key, wanted, running))
			doctor_note(d, VERDICT_WARNING, server,
				INSTALL "; if this remains, restart it",
				"%s is %s, but %s in the setup directory", key,
				*running != 0 ? running : "unset", wanted);
	}
	properties_done(&reader);
}

static void compare_conf(
	struct doctor *d, int server, const struct setup_dir *dir, const struct setup_host *host)
{
	struct setup_path path = setup_path_of(dir, host, "pando.conf");
	AUTO(tls_file_done) struct tls_file file = { 0 };
	struct tls_error error;
	if (!tls_file_read(path.text, path.text, &file, &error))
		doctor_note(d, VERDICT_WARNING, -1, INSTALL, "%s", error.text);
	else if (!host_conf_is_as_found(dir, host) &&
		 memmem(file.bytes, file.len, dir->conf.text.p, dir->conf.text.len) == NULL)
		doctor_note(d, VERDICT_WARNING, -1, INSTALL,
			"ensemble.conf has changed since pando setup last ran");
	else
		compare_settings(d, server, rt_slice_of(file.bytes, file.len));
}

static void compare_backup_key(struct doctor *d, int server, const struct setup_dir *dir)
{
	struct setup_path file = setup_path_of(dir, NULL, "backup.key");
	const char *path = file.text;
	struct secret key = { 0 };
	struct rt_err err;
	double id;
	if (!setup_dir_names(dir, "backup.key"))
		return;
	if (backup_key_read(path, "the backup key", &key, &err) != 0)
		doctor_note(d, VERDICT_FAILED, -1, "copy /etc/pando/backup.key from a member", "%s",
			err.text);
	else if (doctor_metric(d, server, "zk_pando_backup_key_id", &id) && id > 0 &&
		 id != backup_key_id(&key))
		doctor_note(d, VERDICT_FAILED, server,
			"keep both keys; copy the right one over the other, or " SEE_INCIDENT(
				"The setup directory is lost"),
			"%s does not open the backups that are being taken", path);
	secret_done(&key);
}

/* Another CA renews certificates on the hosts, and install keeps those. */
static void compare_certificate(
	struct doctor *d, int server, const struct setup_dir *dir, const struct setup_host *host)
{
	double running,
		own = (double)cert_expiry_of(setup_path_of(dir, host, "server.crt").text).at_s;
	if (doctor_metric(d, server, "zk_pando_tls_peer_certificate_expiry", &running) &&
		(running < own || (running > own && setup_dir_has(dir, NULL, "ca.key"))))
		doctor_note(d, VERDICT_WARNING, server, INSTALL,
			"the certificate in use is not the one in the setup directory");
}

/* A setup directory of 0.7.0 keeps the revocations in ca.crt. */
static void compare_revocations(struct doctor *d, int server, const struct setup_dir *dir)
{
	static const char *const ports[][2] = {
		{ "ssl.trustStore.location", "zk_pando_tls_client_revocations" },
		{ "ssl.quorum.trustStore.location", "zk_pando_tls_peer_revocations" },
	};
	double running,
		wanted = (double)crl_file_count_own(setup_path_of(dir, NULL, "crl.pem").text);
	bool lacks = false, is_exposed = false;
	for (size_t i = 0; wanted > 0 && i < countof(ports); i++) {
		char store[FIELD_BYTES];
		four_field(&d->conf[server], ports[i][0], store, sizeof store);
		bool in_ca = strcmp(store, SETUP_ETC "ca.crt") == 0;
		is_exposed |= in_ca;
		lacks |= (in_ca || strcmp(store, SETUP_ETC SETUP_TRUST) == 0) &&
			 doctor_metric(d, server, ports[i][1], &running) && running < wanted;
	}
	if (lacks)
		doctor_note(d, VERDICT_FAILED, server, INSTALL,
			"the member accepts certificates that %s/crl.pem revokes", dir->path);
	else if (is_exposed)
		doctor_note(d, VERDICT_WARNING, server, INSTALL,
			"the revocations depend on " SETUP_ETC
			"ca.crt, and a client's copy of that file undoes them");
}

/* The digest that the member reports, or 0. */
static uint64_t installed_revision(const struct doctor *d, int server)
{
	double digest = 0;
	return doctor_metric(d, server, "zk_pando_setup_revision", &digest) && digest > 0 &&
			       digest < 0x1p63
		       ? (uint64_t)digest
		       : 0;
}

static bool is_outdated(struct doctor *d, int server, const char *path)
{
	uint64_t digest = installed_revision(d, server);
	return digest != 0 && !revisions_include(path, digest);
}

static void compare_revision(struct doctor *d, int server, const char *path)
{
	uint64_t digest = installed_revision(d, server);
	if (digest != 0 && digest != revisions_last(path).digest)
		doctor_note(d, VERDICT_WARNING, server, INSTALL,
			"the setup directory has files that are not installed yet");
}

static const struct setup_host *host_with_id(const struct ensemble_conf *conf, int id)
{
	for (int i = 0; i < conf->count; i++)
		if (conf->hosts[i].id == id)
			return &conf->hosts[i];
	return NULL;
}

static void compare_members(struct doctor *d, int server, const struct setup_dir *dir)
{
	const struct ensemble_conf *conf = &dir->conf;
	bool edited = setup_record_has_edits(dir);
	for (int id = 0; id <= SETUP_ID_MAX; id++) {
		const struct setup_host *host = host_with_id(conf, id);
		char key[32], line[FIELD_BYTES], wanted[FIELD_BYTES] = "";
		(void)snprintf(key, sizeof key, "server.%d", id);
		four_field(&d->conf[server], key, line, sizeof line);
		if (host == NULL && *line != 0)
			doctor_note(d, VERDICT_WARNING, -1,
				edited ? INSTALL
				       : "remove it with `pando members --remove`, or put its line back",
				"server %d is a member, but not in ensemble.conf", id);
		if (host == NULL || (strcasestr(line, host->name) != NULL &&
					    host->observer == (strstr(line, ":observer") != NULL)))
			continue;
		find_value(rt_slice_of(conf->text.p, conf->text.len), key, wanted);
		doctor_note(d, VERDICT_WARNING, -1,
			edited ? INSTALL
			       : "pass that line to `pando members --add`, or correct ensemble.conf",
			"the member list lacks %s=%s", key, wanted);
	}
}

static void compare_ensembles(struct doctor *d, int one, int other)
{
	double a, b;
	if (doctor_metric(d, one, "zk_pando_ensemble_id", &a) &&
		doctor_metric(d, other, "zk_pando_ensemble_id", &b) && a != b)
		doctor_note(d, VERDICT_FAILED, other, TWO_TREES_REMEDY,
			"the tree is not that of %s", d->health.servers[one].server);
}

static void compare_directory(struct doctor *d, const struct setup_dir *dir)
{
	size_t before = d->count;
	int first = -1, compared = 0;
	(void)setup_certs_each(dir, note_certificate, d);
	for (int i = 0; i < d->health.n; i++) {
		const struct setup_host *host =
			ensemble_conf_find_host(&dir->conf, d->health.srvr[i].to.host);
		if (host == NULL || !d->health.servers[i].serves)
			continue;
		if (d->conf[i].answer.len == 0 || four_not_serving(&d->conf[i])) {
			doctor_note_no_reply(d, i, "conf");
			continue;
		}
		struct setup_path conf = setup_path_of(dir, host, "pando.conf");
		/* The other findings would advise installing it. */
		if (is_outdated(d, i, conf.text)) {
			doctor_note(d, VERDICT_FAILED, i, PULL,
				"%s is outdated: the member has files from another copy of it",
				dir->path);
			compare_backup_key(d, i, dir);
			continue;
		}
		if (compared++ == 0) {
			first = i;
			compare_members(d, i, dir);
		}
		compare_ensembles(d, first, i);
		compare_revision(d, i, conf.text);
		compare_conf(d, i, dir, host);
		if (setup_dir_certifies_hosts(dir))
			compare_certificate(d, i, dir, host);
		compare_revocations(d, i, dir);
		compare_backup_key(d, i, dir);
	}
	if (d->count == before && compared > 0)
		doctor_note(d, VERDICT_OK, -1, NULL, "%d of %d hosts agree with %s", compared,
			dir->conf.count, dir->path);
}

void check_setup(struct doctor *d)
{
	const char *ca = getenv("PANDO_CA") ?: "", *own = getenv("PANDO_CERT") ?: "";
	char copy[PATH_MAX], conf[PATH_MAX];
	(void)snprintf(copy, sizeof copy, "%s", ca);
	const char *path = dirname(copy);
	(void)snprintf(conf, sizeof conf, "%s/ensemble.conf", path);
	if (*ca != 0 && access(conf, R_OK) == 0) {
		struct setup_dir dir;
		if (setup_dir_read(d->app, &dir, path) == OK)
			compare_directory(d, &dir);
		else
			doctor_note(d, VERDICT_WARNING, -1, "`pando setup DIR` names the fault",
				"%s cannot be used", conf);
		setup_dir_done(&dir);
	}
	/* A certificate file that needs a password cannot be read here. */
	if (*own != 0 && cert_expiry_of(own).at_s != 0)
		(void)note_certificate(
			d, &(struct setup_cert){ .kind = SETUP_CERT_ADMIN, .path = own });
}
