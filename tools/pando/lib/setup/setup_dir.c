#include "tools/pando/lib/setup/setup_dir.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/files/atomic_file.h"
#include "common/files/durable.h"
#include "common/pki/secret.h"
#include "common/text/properties.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_hash.h"
#include "schema/runtime/rt_hex.h"
#include "tools/pando/lib/setup/admin_env.h"
#include "tools/pando/lib/setup/host_conf.h"
#include "tools/pando/lib/setup/own_settings.h"
#include "tools/pando/lib/setup/setup_certs.h"
#include "tools/pando/lib/setup/setup_record.h"
#include "tools/pando/lib/setup/setup_revoked.h"
#include "tools/pando/lib/setup/setup_scripts.h"
#include "tools/pando/lib/setup/setup_trust.h"

#define UNFINISHED ".unfinished"

enum { KEY_BYTES = 32, DIR_BYTES_MAX = PATH_MAX - 2 * CERT_HOST_BYTES };

struct setup_path setup_path_of(
	const struct setup_dir *dir, const struct setup_host *host, const char *name)
{
	struct setup_path path;
	int len = host != NULL ? snprintf(path.text, PATH_MAX, "%s/hosts/%s/%s", dir->path,
					 host->name, name)
			       : snprintf(path.text, PATH_MAX, "%s/%s", dir->path, name);
	ASSERT(len < PATH_MAX);
	return path;
}

static bool exists(const char *path)
{
	struct stat st;
	return lstat(path, &st) == 0 || errno != ENOENT;
}

bool setup_dir_has(const struct setup_dir *dir, const struct setup_host *host, const char *name)
{
	return exists(setup_path_of(dir, host, name).text);
}

bool setup_dir_names(const struct setup_dir *dir, const char *name)
{
	struct rt_slice rest = rt_buf_view(&dir->conf.text);
	for (struct conf_line line; conf_text_next(&rest, &line);)
		if (strncmp(line.value.text, SETUP_ETC, strlen(SETUP_ETC)) == 0 &&
			strcmp(line.value.text + strlen(SETUP_ETC), name) == 0)
			return true;
	return false;
}

int setup_dir_load(const struct setup_dir *dir, const char *path, struct tls_file *ret)
{
	struct tls_error error;
	if (!tls_file_read(path, path, ret, &error))
		return app_fail(dir->app, FAILED, "%s; restore it from a copy", error.text);
	return OK;
}

static bool holds(const char *path, struct rt_slice bytes)
{
	AUTO(tls_file_done) struct tls_file file = { 0 };
	struct tls_error error;
	return tls_file_read(path, path, &file, &error) &&
	       rt_slice_eq(rt_slice_of(file.bytes, file.len), bytes);
}

bool setup_dir_holds(const struct setup_dir *dir, const struct setup_host *host, const char *name,
	struct rt_slice bytes)
{
	return holds(setup_path_of(dir, host, name).text, bytes);
}

static int begin_change(struct setup_dir *dir, const struct setup_host *host)
{
	struct setup_path marker = setup_path_of(dir, NULL, UNFINISHED);
	dir->changed[host - dir->conf.hosts] = true;
	int rc = exists(marker.text) ? 0 : atomic_file_replace(marker.text, rt_slice_str(""), 0600);
	if (rc != 0)
		return app_fail(
			dir->app, FAILED, "cannot write %s: %s", marker.text, strerror(-rc));
	return OK;
}

int setup_dir_put(struct setup_dir *dir, const struct setup_host *host, const char *name,
	struct rt_slice bytes, mode_t mode)
{
	struct setup_path path = setup_path_of(dir, host, name);
	bool same = holds(path.text, bytes);
	if (host != NULL && !same && begin_change(dir, host) != OK)
		return FAILED;
	/* A run that was killed may have left the right file, but not synced its name. */
	int rc = same ? durable_sync_name(path.text) : atomic_file_replace(path.text, bytes, mode);
	if (rc != 0)
		return app_fail(dir->app, FAILED, "cannot write %s: %s", path.text, strerror(-rc));
	return OK;
}

int setup_dir_commit(const struct setup_dir *dir)
{
	struct setup_path marker = setup_path_of(dir, NULL, UNFINISHED);
	int rc = durable_unlink(marker.text);
	if (rc != 0)
		return app_fail(
			dir->app, FAILED, "cannot remove %s: %s", marker.text, strerror(-rc));
	return OK;
}

static int write_file(struct setup_dir *dir, const struct setup_host *host, const char *name,
	struct rt_slice bytes)
{
	return setup_dir_put(dir, host, name, bytes, 0600);
}

/* An administrator may have a script of that name from before pando setup wrote any. */
static int write_script(
	struct setup_dir *dir, const struct setup_host *host, const char *name, const char *source)
{
	static const char mark[] = "pando setup rewrites it.";
	struct setup_path path = setup_path_of(dir, host, name);
	AUTO(tls_file_done) struct tls_file old = { 0 };
	struct tls_error error;
	bool is_foreign = tls_file_read(path.text, path.text, &old, &error) &&
			  memmem(old.bytes, old.len, mark, strlen(mark)) == NULL;
	if (!is_foreign)
		return setup_dir_put(dir, host, name, setup_script(source), 0700);
	app_warn(dir->app, "%s was not written by pando setup; move it away to get pando's script",
		path.text);
	return OK;
}

static int make_directory(const struct setup_dir *dir, const char *path)
{
	int rc = durable_mkdir(path, 0700);
	if (rc != 0)
		return app_fail(dir->app, FAILED, "cannot create %s: %s", path, strerror(-rc));
	return OK;
}

int setup_dir_keep(struct setup_dir *dir, const struct setup_host *host, const char *name)
{
	struct setup_path path = setup_path_of(dir, host, name);
	AUTO(tls_file_done) struct tls_file file = { 0 };
	struct stat st;
	char copy[NAME_MAX];
	if (!exists(path.text) || (stat(path.text, &st) == 0 && st.st_size == 0))
		return OK;
	int r = setup_dir_load(dir, path.text, &file);
	if (r == OK)
		r = make_directory(dir, setup_path_of(dir, NULL, SETUP_RETIRED).text);
	if (r == OK) {
		(void)snprintf(copy, sizeof copy, SETUP_RETIRED "/%016llx-%.80s%s%.128s",
			(unsigned long long)rt_hash(file.bytes, file.len, 0),
			host != NULL ? host->name : "", host != NULL ? "-" : "", name);
		r = write_file(dir, NULL, copy, rt_slice_of(file.bytes, file.len));
	}
	return r;
}

int setup_dir_retire(struct setup_dir *dir, const struct setup_host *host, const char *name)
{
	struct setup_path path = setup_path_of(dir, host, name);
	int r = setup_dir_keep(dir, host, name);
	if (r == OK && host != NULL && exists(path.text))
		r = begin_change(dir, host);
	int rc = r == OK ? durable_unlink(path.text) : 0;
	if (rc != 0)
		return app_fail(dir->app, FAILED, "cannot remove %s: %s", path.text, strerror(-rc));
	return r;
}

/* Some network file systems have no such locks, which is no reason to refuse. */
static int lock(struct setup_dir *dir)
{
	dir->lock_fd = open(dir->path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (dir->lock_fd < 0)
		return app_fail(dir->app, FAILED, "cannot open %s: %s", dir->path, strerror(errno));
	if (flock(dir->lock_fd, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK)
		return app_fail(
			dir->app, FAILED, "another command is writing to %s; try again", dir->path);
	return OK;
}

static int load(struct app *a, struct setup_dir *dir, const char *path, bool locked)
{
	*dir = (struct setup_dir){ .app = a, .path = path, .lock_fd = -1 };
	if (*path == 0 || strlen(path) > DIR_BYTES_MAX)
		return app_fail(a, USAGE, "the name of the directory is empty or too long");
	if (locked && exists(path) && lock(dir) != OK)
		return FAILED;
	struct setup_path conf = setup_path_of(dir, NULL, "ensemble.conf");
	dir->is_new = !exists(conf.text);
	if (dir->is_new)
		return ensemble_conf_init(a, &dir->conf, conf.text, ensemble_conf_template());
	AUTO(tls_file_done) struct tls_file file = { 0 };
	int r = setup_dir_load(dir, conf.text, &file);
	if (r == OK)
		r = ensemble_conf_init(a, &dir->conf, conf.text, rt_slice_of(file.bytes, file.len));
	return r;
}

int setup_dir_init(struct app *a, struct setup_dir *dir, const char *path, int64_t lifetime_s)
{
	int r = load(a, dir, path, true);
	dir->lifetime_s = lifetime_s;
	return r;
}

int setup_dir_read(struct app *a, struct setup_dir *dir, const char *path)
{
	return load(a, dir, path, false);
}

int setup_dir_set_conf(struct setup_dir *dir, struct rt_slice text)
{
	ensemble_conf_done(&dir->conf);
	return ensemble_conf_init(dir->app, &dir->conf, "the hosts' settings", text);
}

void setup_dir_done(struct setup_dir *dir)
{
	ensemble_conf_done(&dir->conf);
	if (dir->lock_fd >= 0)
		close(dir->lock_fd);
}

int setup_dir_create(struct setup_dir *dir)
{
	int r = make_directory(dir, dir->path);
	if (r != OK || dir->lock_fd >= 0)
		return r;
	r = lock(dir);
	if (r == OK && setup_dir_has(dir, NULL, "ensemble.conf"))
		r = app_fail(dir->app, FAILED, "another command has just created %s; try again",
			dir->path);
	return r;
}

int setup_dir_create_key(struct setup_dir *dir, const char *name)
{
	uint8_t key[KEY_BYTES];
	char line[2 * KEY_BYTES + 1];
	if (getrandom(key, sizeof key, 0) != sizeof key)
		return app_fail(dir->app, FAILED, "no random numbers: %s", strerror(errno));
	*rt_hex_encode(key, sizeof key, line) = '\n';
	int r = write_file(dir, NULL, name, rt_slice_of(line, sizeof line));
	explicit_bzero(key, sizeof key);
	explicit_bzero(line, sizeof line);
	return r;
}

static int create_shared_keys(struct setup_dir *dir)
{
	ASSERT(dir->is_new); /* D3: hosts may be using the present one */
	int r = setup_dir_create(dir);
	if (r == OK && !exists(setup_path_of(dir, NULL, "ca.crt").text))
		r = cert_create_ca(dir->app, dir->path);
	if (r == OK && !exists(setup_path_of(dir, NULL, "backup.key").text))
		r = setup_dir_create_key(dir, "backup.key");
	return r;
}

/* A host's subject is never its name, or a host called admin would be the super user. */
static int ensure_certificate(struct setup_dir *dir, const struct setup_host *host)
{
	struct setup_path cert =
		setup_path_of(dir, host, host != NULL ? "server.crt" : "admin.crt");
	struct setup_path key = setup_path_of(dir, host, host != NULL ? "server.key" : "admin.key");
	struct cert_hosts names = { 0 };
	const char *stem = host != NULL ? "server" : "admin";
	if (cert_finish(dir->app, setup_path_of(dir, host, "").text, stem) != OK)
		return FAILED;
	if (exists(cert.text) != exists(key.text)) /* D1: no key is lost */
		return app_fail(dir->app, FAILED,
			"one of %s and %s is missing; restore it, or remove the other to get new ones",
			cert.text, key.text);
	if (exists(cert.text))
		return OK;
	if (host != NULL) {
		if (setup_certs_names(dir, host, &names) != OK || begin_change(dir, host) != OK)
			return FAILED;
	}
	return cert_create(dir->app, dir->path, stem, &names, dir->lifetime_s,
		setup_path_of(dir, host, "").text);
}

static int copy_to_host(
	struct setup_dir *dir, const struct setup_host *host, const char *name, bool is_key)
{
	struct setup_path from = setup_path_of(dir, NULL, name),
			  to = setup_path_of(dir, host, name);
	AUTO(tls_file_done) struct tls_file file = { 0 };
	int r = setup_dir_load(dir, from.text, &file);
	struct rt_slice bytes = rt_slice_of(file.bytes, file.len);
	if (r == OK && is_key && exists(to.text) && !holds(to.text, bytes)) /* D1: no key is lost */
		r = app_fail(dir->app, FAILED,
			"%s differs from %s; move it away, and keep it for the files that it opens",
			to.text, from.text);
	if (r == OK && crl_file_is_behind(from.text, to.text))
		app_warn(dir->app, "%s lacks revocations, so the later %s stays; copy that over it",
			from.text, to.text);
	else if (r == OK)
		r = write_file(dir, host, name, bytes);
	return r;
}

bool setup_dir_may_share(const char *name)
{
	static const char *const patterns[] = { "", ".*", "ca.key*", "admin.*", "server*",
		"pando.conf", "install", "bootstrap", "restore", "ensemble.conf", "hosts",
		"next-ca", SETUP_RETIRED, SETUP_TRUST };
	for (size_t i = 0; i < countof(patterns); i++)
		if (fnmatch(patterns[i], name, 0) == 0)
			return false;
	return true;
}

/* Copies DIR/NAME, if it exists, for each /etc/pando/NAME in the value of a setting. */
static int copy_named_files(
	struct setup_dir *dir, const struct setup_host *host, struct rt_slice value)
{
	static const char etc[] = SETUP_ETC;
	int r = OK;
	for (const uint8_t *at; r == OK && value.len > 0 &&
				(at = memmem(value.p, value.len, etc, strlen(etc))) != NULL;) {
		char name[NAME_MAX / 2];
		at += strlen(etc);
		value = rt_slice_of(at, value.len - (size_t)(at - value.p));
		(void)snprintf(name, sizeof name, "%.*s", (int)value.len, (const char *)at);
		name[strcspn(name, " \t\"';|&)")] = 0;
		if (strchr(name, '/') == NULL && setup_dir_may_share(name) &&
			strcmp(name, "ca.crt") != 0 && exists(setup_path_of(dir, NULL, name).text))
			r = copy_to_host(dir, host, name, fnmatch("*.key", name, 0) == 0);
	}
	return r;
}

bool setup_dir_shares(const struct setup_dir *dir, const struct setup_host *host, const char *name)
{
	return setup_dir_has(dir, NULL, name) ||
	       (setup_dir_names(dir, name) && !(setup_dir_has(dir, NULL, SETUP_ADOPTED) &&
						      setup_dir_has(dir, host, name)));
}

/* A power failure can leave them, and a host's would be installed. */
static void remove_partial_files(const char *path)
{
	DIR *list = opendir(path);
	for (const struct dirent *entry; list != NULL && (entry = readdir(list)) != NULL;)
		if (fnmatch("*" ATOMIC_FILE_INFIX "??????", entry->d_name, 0) == 0)
			(void)unlinkat(dirfd(list), entry->d_name, 0);
	if (list != NULL)
		closedir(list);
}

int setup_dir_create_host(const struct setup_dir *dir, const struct setup_host *host)
{
	int r = make_directory(dir, setup_path_of(dir, NULL, "hosts").text);
	return r == OK ? make_directory(dir, setup_path_of(dir, host, "").text) : r;
}

static int write_host_keys(
	struct setup_dir *dir, const struct setup_host *host, const struct crl_file *revoked)
{
	int r = setup_dir_create_host(dir, host);
	remove_partial_files(setup_path_of(dir, host, "").text);
	if (r == OK)
		r = setup_trust_write(dir, host, revoked);
	if (r == OK && setup_dir_shares(dir, host, "backup.key"))
		r = copy_to_host(dir, host, "backup.key", true);
	struct properties reader;
	properties_init(
		&reader, rt_slice_of(dir->conf.text.p, dir->conf.text.len), dir->conf.text.len);
	for (struct property line; r == OK && properties_next(&reader, &line);)
		r = copy_named_files(dir, host, line.value);
	properties_done(&reader);
	return r == OK && setup_dir_certifies_hosts(dir) ? ensure_certificate(dir, host) : r;
}

bool setup_dir_certifies_hosts(const struct setup_dir *dir)
{
	return setup_dir_names(dir, "server.crt") && setup_dir_names(dir, "server.key");
}

static bool certifies_admin(const struct setup_dir *dir)
{
	return setup_dir_has(dir, NULL, "ca.key") &&
	       (!setup_dir_has(dir, NULL, SETUP_ADOPTED) ||
		       conf_text_is(rt_buf_view(&dir->conf.text),
			       "X509AuthenticationProvider.superUser", "CN=admin"));
}

static int write_keys(struct setup_dir *dir)
{
	struct crl_file revoked;
	remove_partial_files(dir->path);
	int r = setup_revoked_load(dir, &revoked);
	if (r == OK)
		r = setup_revoked_apply(dir, &revoked);
	if (r == OK)
		r = setup_certs_require(dir);
	if (r == OK)
		r = setup_trust_move_settings(dir, &revoked);
	for (int i = 0; r == OK && i < dir->conf.count; i++)
		r = write_host_keys(dir, &dir->conf.hosts[i], &revoked);
	crl_file_done(&revoked);
	return r == OK && certifies_admin(dir) ? ensure_certificate(dir, NULL) : r;
}

/* With the file `servers`, pando on that host connects with TLS and /etc/pando/ca.crt. */
static int write_host_files(struct setup_dir *dir, const struct setup_host *host)
{
	AUTO(rt_buf_done) struct rt_buf servers = { .max = SIZE_MAX };
	admin_env_servers(dir, &servers);
	rt_buf_char(&servers, '\n');
	int r = host_conf_update(dir, host);
	if (r == OK && !host_conf_is_as_found(dir, host) && admin_env_uses_tls(dir) &&
		setup_dir_has(dir, host, "ca.crt"))
		r = write_file(dir, host, "servers", rt_buf_view(&servers));
	return r == OK ? write_script(dir, host, "install", "install_host.sh") : r;
}

/* DIR/install must pass over a host whose line is gone. Its keys stay (D1). */
static int retire_hosts(const struct setup_dir *dir)
{
	struct setup_path hosts = setup_path_of(dir, NULL, "hosts");
	DIR *list = opendir(hosts.text);
	if (list == NULL)
		return app_fail(
			dir->app, FAILED, "cannot list %s: %s", hosts.text, strerror(errno));
	int r = OK;
	for (const struct dirent *entry; r == OK && (entry = readdir(list)) != NULL;) {
		const struct setup_host *host = ensemble_conf_find_host(&dir->conf, entry->d_name);
		char name[PATH_MAX + NAME_MAX + sizeof "/install"];
		if (entry->d_name[0] == '.' ||
			(host != NULL && strcmp(host->name, entry->d_name) == 0))
			continue;
		(void)snprintf(name, sizeof name, "%s/%s/install", hosts.text, entry->d_name);
		int rc = durable_unlink(name);
		if (rc != 0 && rc != -ENOTDIR)
			r = app_fail(dir->app, FAILED, "cannot remove %s: %s", name, strerror(-rc));
	}
	closedir(list);
	return r;
}

int setup_dir_prepare(struct setup_dir *dir)
{
	if (dir->is_new)
		return OK;
	return setup_record_before(dir) ?: own_settings_check_edits(dir) ?: own_settings_complete(dir);
}

int setup_dir_write(struct setup_dir *dir)
{
	const struct ensemble_conf *conf = &dir->conf;
	ASSERT(conf->count > 0);
	secret_forbid_core_dumps();
	int r = dir->is_new ? create_shared_keys(dir) : OK;
	/* Keys first: no configuration may list a host that got no certificate. */
	if (r == OK)
		r = write_keys(dir);
	for (int i = 0; r == OK && i < conf->count; i++)
		r = write_host_files(dir, &conf->hosts[i]);
	if (r == OK)
		r = setup_record_after(dir);
	if (r == OK)
		r = retire_hosts(dir);
	if (r == OK)
		r = write_script(dir, NULL, "install", "install_all.sh");
	if (r == OK)
		r = write_script(dir, NULL, "bootstrap", "bootstrap.sh");
	if (r == OK)
		r = write_script(dir, NULL, "restore", "restore.sh");
	if (r == OK)
		r = admin_env_write(dir);
	if (r == OK) /* D2: ensemble.conf comes last */
		r = write_file(
			dir, NULL, "ensemble.conf", rt_slice_of(conf->text.p, conf->text.len));
	return r;
}
