/* A setup directory can be lost, or outdated by a colleague's copy, and installing from it would then undo settings and
 * revocations. The hosts have everything that was installed, so this rebuilds the directory from them. */
#include "tools/pando/lib/setup/setup_pull.h"

#include <dirent.h>
#include <errno.h>
#include <fnmatch.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/files/revisions.h"
#include "common/pki/secret.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/lib/setup/fetched.h"
#include "tools/pando/lib/setup/host_conf.h"
#include "tools/pando/lib/setup/setup_ca.h"
#include "tools/pando/lib/setup/setup_record.h"
#include "tools/pando/lib/setup/setup_revoked.h"
#include "tools/pando/lib/setup/setup_trust.h"

/* ---- Files ---- */

static bool is_file(const char *path)
{
	struct stat st;
	return lstat(path, &st) == 0 && S_ISREG(st.st_mode) && st.st_size > 0;
}

/* P2: what is replaced goes to retired/ first */
static int replace(struct setup_dir *dir, const struct setup_host *host, const char *name,
	struct rt_slice bytes)
{
	if (setup_dir_holds(dir, host, name, bytes))
		return OK;
	if (host == NULL && setup_dir_has(dir, NULL, name))
		app_warn(dir->app, "updated %s/%s; the previous one is in %s/" SETUP_RETIRED,
			dir->path, name, dir->path);
	int r = setup_dir_keep(dir, host, name);
	return r == OK ? setup_dir_put(dir, host, name, bytes, 0600) : r;
}

static int copy(
	struct setup_dir *dir, const char *from, const struct setup_host *host, const char *name)
{
	AUTO(tls_file_done) struct tls_file file = { 0 };
	AUTO(rt_buf_done) struct rt_buf cas = { .max = SIZE_MAX };
	int r = setup_dir_load(dir, from, &file);
	struct rt_slice bytes = rt_slice_of(file.bytes, file.len);
	if (r == OK && host == NULL && strcmp(name, "ca.crt") == 0) {
		crl_file_strip(bytes, &cas);
		bytes = rt_buf_view(&cas);
	}
	if (r == OK)
		r = replace(dir, host, name, bytes);
	return r;
}

/* Not what the administrator's machine would run, nor what editors and dpkg leave behind. */
static int is_wanted(const struct dirent *entry)
{
	static const char *const others[] = { ".*", "install", "*~", "*.dpkg-*", "pando.conf.*",
		"*.deb", "*.tar.gz", "ca.key*", "*[![:graph:]]*" };
	for (size_t i = 0; i < countof(others); i++)
		if (fnmatch(others[i], entry->d_name, 0) == 0)
			return false;
	return true;
}

typedef int file_visitor(const struct fetched *f, const struct fetched_host *from,
	const struct setup_host *to, const char *name);

static int each_file(const struct fetched *f, const struct fetched_host *from,
	const struct setup_host *to, file_visitor *visit)
{
	struct setup_path folder = fetched_path(f, from, "");
	struct dirent **names;
	int r = OK, count = scandir(folder.text, &names, is_wanted, alphasort);
	if (count < 0)
		return app_fail(
			f->dir->app, FAILED, "cannot list %s: %s", folder.text, strerror(errno));
	for (int i = 0; i < count; i++) {
		if (r == OK && is_file(fetched_path(f, from, names[i]->d_name).text))
			r = visit(f, from, to, names[i]->d_name);
		free(names[i]);
	}
	free((void *)names);
	return r;
}

static int copy_own(const struct fetched *f, const struct fetched_host *from,
	const struct setup_host *to, const char *name)
{
	return copy(f->dir, fetched_path(f, from, name).text, to, name);
}

/* A CA's agent may have reached only some of the hosts. */
static int copy_later_crl(const struct fetched *f, const struct fetched_host *from,
	const struct setup_host *unused, const char *name)
{
	struct setup_path own = fetched_path(f, from, name),
			  shared = setup_path_of(f->dir, NULL, name);
	if (!setup_dir_may_share(name) || !crl_file_is_behind(shared.text, own.text) ||
		crl_file_is_behind(own.text, shared.text))
		return OK;
	return copy(f->dir, own.text, NULL, name);
}

/* From now on the install script may replace that version (P2). */
static int note_fetched(const struct fetched *f, const struct fetched_host *from,
	const struct setup_host *to, const char *name)
{
	struct setup_dir *dir = f->dir;
	struct setup_path path = fetched_path(f, from, name);
	AUTO(tls_file_done) struct tls_file file = { 0 };
	if (strcmp(name, "pando.conf") == 0)
		return OK;
	int r = setup_dir_load(dir, path.text, &file);
	bool differs = r == OK && setup_dir_may_share(name) && setup_dir_has(dir, NULL, name) &&
		       !setup_dir_holds(dir, NULL, name, rt_slice_of(file.bytes, file.len));
	if (differs)
		app_warn(dir->app, "%s has another %s than %s; a copy is in %s/" SETUP_RETIRED,
			to->name, name, dir->path, dir->path);
	if (r == OK && (differs || strcmp(name, SETUP_TRUST) == 0))
		r = setup_dir_keep(dir, to, name);
	if (r != OK)
		return r;
	return setup_record_fetched(dir, to, revisions_last(path.text).digest, path.text, name);
}

static bool is_old_backup_key(const char *name) { return fnmatch("backup-*.key", name, 0) == 0; }

/* One member's file, such as a keytab, must not go to the others, so a second host has to confirm it. */
static bool is_same_everywhere(
	const struct fetched *f, const struct fetched_host *newest, const char *name)
{
	AUTO(tls_file_done) struct tls_file file = { 0 };
	int same = 0;
	bool differs = setup_dir_load(f->dir, fetched_path(f, newest, name).text, &file) != OK;
	for (int i = 0; !differs && i < f->dir->conf.count; i++) {
		const struct setup_host *member = &f->dir->conf.hosts[i];
		const struct fetched_host *host = fetched_member(f, member);
		if (host == NULL || (newest->is_managed && host->revision < newest->revision))
			continue;
		differs = !setup_dir_holds(f->dir, member, name, rt_slice_of(file.bytes, file.len));
		same++;
	}
	return !differs && (same > 1 || f->dir->conf.count == 1);
}

static bool is_shared(const struct fetched *f, const struct fetched_host *newest, const char *name)
{
	char path[sizeof "/etc/pando/" + NAME_MAX];
	const struct rt_buf *settings = &f->dir->conf.text;
	(void)snprintf(path, sizeof path, "/etc/pando/%s", name);
	if (!setup_dir_may_share(name) || strcmp(name, "crl.pem") == 0)
		return false;
	bool is_standard = strcmp(name, "ca.crt") == 0 || strcmp(name, "backup.key") == 0 ||
			   is_old_backup_key(name);
	if (!is_standard && memmem(settings->p, settings->len, path, strlen(path)) == NULL)
		return false;
	return (newest->is_managed && (is_standard || setup_dir_has(f->dir, NULL, name))) ||
	       is_same_everywhere(f, newest, name);
}

/* Also to the hosts that are down or behind, whose keys setup_dir_write would not replace. */
static int copy_shared(const struct fetched *f, const struct fetched_host *newest,
	const struct setup_host *unused, const char *name)
{
	struct setup_path path = fetched_path(f, newest, name);
	/* Beside pandod's own trust store, ca.crt is only what somebody has given to clients. */
	bool has_store = setup_trust_is_in(rt_buf_view(&newest->conf));
	if (has_store && strcmp(name, SETUP_TRUST) == 0)
		return copy(f->dir, path.text, NULL, "ca.crt");
	if ((has_store && strcmp(name, "ca.crt") == 0) || !is_shared(f, newest, name) ||
		crl_file_is_behind(path.text, setup_path_of(f->dir, NULL, name).text))
		return OK;
	int r = copy(f->dir, path.text, NULL, name);
	for (int i = 0; r == OK && fnmatch("*.key", name, 0) == 0 && i < f->dir->conf.count; i++)
		r = copy(f->dir, path.text, &f->dir->conf.hosts[i], name);
	return r;
}

/* It runs before the hosts' files are replaced, since they may be all that is left of a lost crl.pem. */
static int merge_revocations(const struct fetched *f)
{
	const struct fetched_host *newest = fetched_newest(f);
	struct setup_path own = fetched_path(f, newest, "crl.pem");
	struct crl_file list;
	int r = OK;
	/* Byte for byte if possible, so that an adopted host keeps its file. */
	if (!setup_dir_has(f->dir, NULL, "crl.pem") && is_file(own.text))
		r = copy(f->dir, own.text, NULL, "crl.pem");
	if (r != OK)
		return r;
	r = setup_revoked_load(f->dir, &list);
	for (const struct fetched_host *host = f->hosts; host < f->hosts + f->count; host++) {
		if (r == OK && host->is_up)
			r = crl_file_merge(&list, fetched_path(f, host, SETUP_TRUST).text, true);
		if (r == OK && host->is_up)
			r = crl_file_merge(&list, fetched_path(f, host, "ca.crt").text, true);
		if (r == OK && host->is_up)
			r = crl_file_merge(&list, fetched_path(f, host, "crl.pem").text, false);
	}
	if (r == OK)
		r = setup_revoked_save(f->dir, &list);
	crl_file_done(&list);
	return r;
}

static int each_members_file(const struct fetched *f, file_visitor *visit)
{
	int r = OK;
	for (int i = 0; r == OK && i < f->dir->conf.count; i++) {
		const struct fetched_host *host = fetched_member(f, &f->dir->conf.hosts[i]);
		if (host != NULL)
			r = each_file(f, host, &f->dir->conf.hosts[i], visit);
	}
	return r;
}

static int copy_files(const struct fetched *f)
{
	struct setup_dir *dir = f->dir;
	int r = merge_revocations(f);
	for (int i = 0; r == OK && i < dir->conf.count; i++)
		r = setup_dir_create_host(dir, &dir->conf.hosts[i]);
	if (r == OK)
		r = each_members_file(f, copy_own);
	if (r == OK)
		r = each_file(f, fetched_newest(f), NULL, copy_shared);
	if (r == OK)
		r = each_members_file(f, copy_later_crl) ?: each_members_file(f, note_fetched);
	return r == OK ? setup_ca_retire_foreign(dir) : r;
}

static int copy_revisions(const struct fetched *f)
{
	int r = OK;
	for (int i = 0; r == OK && i < f->dir->conf.count; i++) {
		const struct fetched_host *host = fetched_member(f, &f->dir->conf.hosts[i]);
		if (host != NULL && is_file(fetched_path(f, host, REVISIONS_FILE).text))
			r = copy_own(f, host, &f->dir->conf.hosts[i], REVISIONS_FILE);
	}
	return r;
}

/* ---- Settings ---- */

/* The peer address and the role, which a file and the ensemble write alike. */
static bool is_same_member(const char *a, const char *b)
{
	const char *ports = server_line_ports(a);
	size_t len = ports != NULL ? (size_t)(ports - a) + 1 + strspn(ports + 1, "0123456789") : 0;
	return len > 0 &&
	       (server_line_is_anywhere(b) ||
		       (strncasecmp(a, b, len) == 0 && strchr(":;", b[len]) != NULL)) &&
	       (strcasestr(a, ":observer") != NULL) == (strcasestr(b, ":observer") != NULL);
}

/* Returns whether that has changed anything. */
static bool follow_running(struct rt_buf *settings, struct rt_slice running)
{
	bool changed = false;
	for (int id = 0; running.len > 0 && id <= SETUP_ID_MAX; id++) {
		char key[sizeof "server.-2147483648"];
		(void)snprintf(key, sizeof key, "server.%d", id);
		struct conf_value now = conf_text_get(running, key),
				  written = conf_text_get(rt_buf_view(settings), key);
		if (now.is_set ? is_same_member(written.text, now.text) : !written.is_set)
			continue;
		conf_text_set(settings, key, now.is_set ? now.text : NULL);
		changed = true;
	}
	return changed;
}

/* Each round may learn of more members, and one of those may have newer settings. */
static int gather(struct fetched *f, struct rt_slice running)
{
	struct setup_dir *dir = f->dir;
	int r = OK;
	for (int known = 0; r == OK && known < f->count;) {
		struct rt_buf settings;
		known = f->count;
		rt_buf_init(&settings, SIZE_MAX);
		r = fetched_settings(f, &settings);
		(void)follow_running(&settings, running);
		if (r == OK)
			r = setup_dir_set_conf(dir, rt_buf_view(&settings));
		rt_buf_done(&settings);
		for (int i = 0; r == OK && i < dir->conf.count; i++)
			if (fetched_member(f, &dir->conf.hosts[i]) == NULL)
				r = fetched_add(f, dir->conf.hosts[i].name);
	}
	return r;
}

static int note_adoption(const struct fetched *f)
{
	bool any = false;
	for (int i = 0; i < f->dir->conf.count; i++) {
		const struct fetched_host *host = fetched_member(f, &f->dir->conf.hosts[i]);
		any |= host != NULL && !host->is_managed;
	}
	if (!any || (fetched_newest(f)->is_managed && setup_dir_has(f->dir, NULL, SETUP_ADOPTED)))
		return OK;
	return setup_dir_put(f->dir, NULL, SETUP_ADOPTED, rt_buf_view(&f->dir->conf.text), 0600);
}

static int forget_edits(struct setup_dir *dir)
{
	AUTO(tls_file_done) struct tls_file lines = { 0 };
	int r = setup_dir_load(dir, setup_path_of(dir, NULL, SETUP_MEMBERS).text, &lines);
	if (r == OK)
		r = setup_dir_put(dir, NULL, SETUP_MEMBERS_APPLIED,
			rt_slice_of(lines.bytes, lines.len), 0600);
	return r;
}

static int update(struct fetched *f, struct rt_slice running)
{
	struct setup_dir *dir = f->dir;
	int r = gather(f, running);
	if (r == OK)
		r = note_adoption(f);
	if (r == OK)
		r = copy_files(f);
	if (r == OK)
		r = replace(dir, NULL, "ensemble.conf", rt_buf_view(&dir->conf.text));
	if (r != OK)
		return r;
	dir->is_new = false;
	r = copy_revisions(f); /* P3: the revisions come last */
	if (r == OK)
		r = setup_dir_write(dir);
	return r == OK ? forget_edits(dir) : r;
}

/* After a reconfig, the hosts' files have an old list. */
static int update_members(struct fetched *f)
{
	AUTO(rt_buf_done) struct rt_buf running = { .max = SIZE_MAX };
	AUTO(rt_buf_done) struct rt_buf settings = { .max = SIZE_MAX };
	if (!conf_value_is_on(conf_text_get(rt_buf_view(&f->dir->conf.text), "reconfigEnabled")))
		return OK;
	rt_buf_slice(&settings, rt_buf_view(&f->dir->conf.text));
	int r = fetched_running_members(f, &running);
	if (r == OK && running.len == 0)
		app_warn(f->dir->app,
			"`pando members` fails, so the member list is that of the hosts' files");
	if (r == OK && follow_running(&settings, rt_buf_view(&running)))
		r = update(f, rt_buf_view(&running));
	return r;
}

static int check_complete(const struct fetched *f)
{
	int r = OK;
	for (int i = 0; i < f->dir->conf.count; i++)
		if (fetched_member(f, &f->dir->conf.hosts[i]) == NULL)
			r = app_fail(f->dir->app, FAILED,
				"%s is down, or is not set up as server %d. The other members are done; "
				"run this again when it is back",
				f->dir->conf.hosts[i].name, f->dir->conf.hosts[i].id);
	return r;
}

int setup_pull(struct setup_dir *dir, const struct cert_hosts *names)
{
	if (names->n == 0 && dir->is_new)
		return app_fail(dir->app, USAGE,
			"%s is not a setup directory yet; name a member after --pull", dir->path);
	secret_forbid_core_dumps();
	int r = setup_dir_create(dir) ?: setup_record_before(dir);
	if (r != OK)
		return r;
	struct fetched *f = rt_alloc(sizeof *f);
	r = fetched_init(f, dir);
	for (int i = 0; r == OK && i < (names->n ?: dir->conf.count); i++)
		r = fetched_add(f, names->n > 0 ? names->host[i] : dir->conf.hosts[i].name);
	if (r == OK && fetched_newest(f) == NULL)
		r = app_fail(dir->app, FAILED,
			"no host could be read, so nothing was changed; name a member that you can reach "
			"with ssh and sudo");
	if (r == OK)
		r = update(f, rt_slice_str(""));
	if (r == OK)
		r = update_members(f);
	if (r == OK)
		r = setup_dir_commit(dir);
	if (r == OK)
		r = check_complete(f);
	fetched_done(f);
	rt_free(f);
	if (dir->is_new)
		(void)rmdir(dir->path); /* if nothing was written */
	return r;
}
