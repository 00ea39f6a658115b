#include "tools/pando/lib/setup/fetched.h"

#include <errno.h>
#include <ftw.h>
#include <stdcountof.h>
#include <strings.h>
#include <sys/stat.h>

#include "common/files/revisions.h"
#include "common/text/host_port.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_text.h"
#include "tools/pando/lib/setup/host_conf.h"
#include "tools/pando/lib/setup/setup_scripts.h"
#include "tools/pando/lib/setup/setup_shell.h"

#define FOLDER ".pull"

enum { OPEN_DIRECTORIES = 4 };

static int remove_entry(const char *path, const struct stat *st, int type, struct FTW *where)
{
	return remove(path);
}

static bool remove_folder(const struct fetched *f)
{
	return nftw(setup_path_of(f->dir, NULL, FOLDER).text, remove_entry, OPEN_DIRECTORIES,
		       FTW_DEPTH | FTW_PHYS) == 0 ||
	       errno == ENOENT;
}

int fetched_init(struct fetched *f, struct setup_dir *dir)
{
	struct setup_path path = setup_path_of(dir, NULL, FOLDER);
	f->dir = dir;
	f->count = 0;
	if (!remove_folder(f) || mkdir(path.text, 0700) != 0)
		return app_fail(
			dir->app, FAILED, "cannot create %s: %s", path.text, strerror(errno));
	return OK;
}

void fetched_done(struct fetched *f)
{
	for (int i = 0; i < f->count; i++)
		rt_buf_done(&f->hosts[i].conf);
	if (!remove_folder(f))
		app_warn(f->dir->app, "remove %s/" FOLDER ", which has private keys", f->dir->path);
}

struct setup_path fetched_path(
	const struct fetched *f, const struct fetched_host *host, const char *name)
{
	char relative[sizeof FOLDER + CERT_HOST_BYTES + NAME_MAX + 2];
	(void)snprintf(relative, sizeof relative, FOLDER "/%s%s%s", host->name,
		*name != 0 ? "/" : "", name);
	return setup_path_of(f->dir, NULL, relative);
}

static int run(const struct fetched *f, const char *verb, const char *path, const char *host)
{
	AUTO(rt_buf_done) struct rt_buf script = { .max = SIZE_MAX };
	rt_buf_slice(&script, setup_script("fetch.sh"));
	return setup_shell(f->dir->app,
		(const char *[]){ "-c", rt_buf_text(&script), "sh", verb, path, host, NULL });
}

/* Appends a file as whole lines, unless it is missing or empty. */
static int append_file(const struct fetched *f, const char *path, struct rt_buf *out)
{
	AUTO(tls_file_done) struct tls_file file = { 0 };
	struct stat st;
	if (lstat(path, &st) != 0 || !S_ISREG(st.st_mode) || st.st_size == 0)
		return OK;
	int r = setup_dir_load(f->dir, path, &file);
	if (r == OK)
		conf_text_append(out, rt_slice_of(file.bytes, file.len));
	return r;
}

static bool is_server_line(const struct conf_line *line)
{
	return strncmp(line->key, "server.", strlen("server.")) == 0;
}

static int count_servers(struct rt_slice text)
{
	int count = 0;
	for (struct conf_line line; conf_text_next(&text, &line);)
		count += is_server_line(&line);
	return count;
}

/* As in pandod: the setting, the file myid, or the only server line. */
static int read_id(const struct fetched *f, struct fetched_host *host)
{
	struct rt_slice conf = rt_buf_view(&host->conf), rest = conf;
	AUTO(rt_buf_done) struct rt_buf ids = { .max = SIZE_MAX };
	int64_t id = -1;
	int r = append_file(f, fetched_path(f, host, ".myid").text, &ids);
	for (struct conf_line line; count_servers(conf) == 1 && conf_text_next(&rest, &line);)
		if (is_server_line(&line))
			(void)text_number(line.key + strlen("server."), 0, SETUP_ID_MAX, &id);
	rest = rt_buf_view(&ids);
	for (struct conf_line line; conf_text_next(&rest, &line);)
		(void)text_number(line.key, 0, SETUP_ID_MAX, &id);
	(void)text_number(conf_text_get(conf, "myid").text, 0, SETUP_ID_MAX, &id);
	(void)text_number(conf_text_get(conf, "serverId").text, 0, SETUP_ID_MAX, &id);
	host->id = (int)id;
	return r;
}

static int read_host(const struct fetched *f, struct fetched_host *host)
{
	struct setup_path conf = fetched_path(f, host, "pando.conf");
	struct rt_slice shared, own;
	AUTO(rt_buf_done) struct rt_buf dynamic = { .max = SIZE_MAX };
	struct stat st;
	int r = append_file(f, conf.text, &host->conf);
	if (r == OK)
		r = append_file(f, fetched_path(f, host, ".dynamic").text, &dynamic);
	struct rt_slice rest = rt_buf_view(&dynamic);
	for (struct conf_line line; conf_text_next(&rest, &line);)
		if (is_server_line(&line))
			conf_text_append(&host->conf, line.raw);
	host->is_up = host->conf.len > 0;
	host->is_managed = host_conf_split(rt_buf_view(&host->conf), &shared, &own);
	host->revision = revisions_last(conf.text).number;
	host->modified = stat(conf.text, &st) == 0 ? st.st_mtime : 0;
	return r == OK ? read_id(f, host) : r;
}

int fetched_add(struct fetched *f, const char *name)
{
	for (int i = 0; i < f->count; i++)
		if (strcasecmp(f->hosts[i].name, name) == 0)
			return OK;
	if (f->count == countof(f->hosts) || name[0] == '-' || name[0] == '*')
		return app_fail(f->dir->app, USAGE, "%s is not one host, or one too many", name);
	struct fetched_host *host = &f->hosts[f->count++];
	*host = (struct fetched_host){ .id = -1 };
	(void)snprintf(host->name, sizeof host->name, "%s", name);
	rt_buf_init(&host->conf, SIZE_MAX);
	int r = run(f, "files", fetched_path(f, host, "").text, name);
	return r == OK ? read_host(f, host) : r == FAILED ? OK : r;
}

/* A host whose restart was postponed has the newest revision, but older settings; and those of 0.6.0 have none. */
static bool is_newer(const struct fetched_host *a, const struct fetched_host *b)
{
	if (a->is_managed != b->is_managed)
		return a->is_managed;
	if (!a->is_managed)
		return a->id >= 0 && b->id < 0;
	return a->revision != b->revision ? a->revision > b->revision : a->modified > b->modified;
}

const struct fetched_host *fetched_newest(const struct fetched *f)
{
	const struct fetched_host *newest = NULL;
	for (const struct fetched_host *host = f->hosts; host < f->hosts + f->count; host++)
		if (host->is_up && (newest == NULL || is_newer(host, newest)))
			newest = host;
	return newest;
}

static bool is_standalone(const struct fetched_host *host)
{
	return count_servers(rt_buf_view(&host->conf)) == 0;
}

/* A host that has been replaced may still have the id, so the member's own name goes first. */
const struct fetched_host *fetched_member(const struct fetched *f, const struct setup_host *member)
{
	const struct fetched_host *found = NULL, *newest = fetched_newest(f);
	for (const struct fetched_host *host = f->hosts; host < f->hosts + f->count; host++) {
		bool fits = host->is_up &&
			    (is_standalone(host) ? host == newest : host->id == member->id);
		if (fits && strcasecmp(host->name, member->name) == 0)
			return host;
		if (fits && !newest->is_managed)
			found = host;
	}
	return found;
}

/* ---- The settings of hosts that were configured by hand ---- */

/* A machine may have been fetched under two names. */
static bool is_repeat(const struct fetched *f, const struct fetched_host *host)
{
	for (const struct fetched_host *earlier = f->hosts; earlier < host; earlier++)
		if (earlier->is_up && earlier->id == host->id &&
			rt_slice_eq(rt_buf_view(&earlier->conf), rt_buf_view(&host->conf)))
			return true;
	return false;
}

/* The others can override a value, but could not say that they have none. */
static bool is_usual(const struct fetched *f, struct rt_slice conf, const char *key)
{
	int lead = 0;
	for (const struct fetched_host *host = f->hosts; host < f->hosts + f->count; host++) {
		if (!host->is_up || is_repeat(f, host))
			continue;
		if (!conf_text_get(rt_buf_view(&host->conf), key).is_set)
			return false;
		lead += conf_text_agree(conf, rt_buf_view(&host->conf), key) ? 1 : -1;
	}
	return lead > 0;
}

static void append_usual(const struct fetched *f, const char *key, struct rt_buf *out)
{
	for (const struct fetched_host *host = f->hosts; host < f->hosts + f->count; host++) {
		struct rt_slice rest = rt_buf_view(&host->conf);
		if (!is_usual(f, rest, key))
			continue;
		for (struct conf_line line; conf_text_next(&rest, &line);)
			if (strcmp(line.key, key) == 0)
				conf_text_append(out, line.raw);
		return;
	}
}

/* A member's own line has its client port, but may have 0.0.0.0 where the others have its name. */
static int append_server(const struct fetched *f, const struct conf_line *line, struct rt_buf *out)
{
	struct conf_value named = line->value, own = line->value;
	const char *ssh_name = NULL;
	int64_t id = -1;
	(void)text_number(line->key + strlen("server."), 0, SETUP_ID_MAX, &id);
	for (const struct fetched_host *host = f->hosts; host < f->hosts + f->count; host++) {
		struct conf_value value = conf_text_get(rt_buf_view(&host->conf), line->key);
		if (value.is_set && server_line_is_anywhere(named.text))
			named = value;
		if (value.is_set && host->id == id) {
			own = value;
			ssh_name = host->name;
		}
	}
	const char *ports = server_line_ports(own.text), *end = server_line_ports(named.text);
	if (ports == NULL || end == NULL || !server_line_is_anywhere(own.text)) {
		rt_buf_fmt(out, "%s=%s\n", line->key, own.text);
	} else if (!server_line_is_anywhere(named.text)) {
		rt_buf_fmt(
			out, "%s=%.*s%s\n", line->key, (int)(end - named.text), named.text, ports);
	} else if (ssh_name != NULL) {
		rt_buf_fmt(out, "%s=", line->key);
		host_put(out, rt_slice_str(ssh_name));
		rt_buf_fmt(out, "%s\n", ports);
	} else {
		return app_fail(f->dir->app, FAILED,
			"the hosts' files have no name for %s; name all members after --pull",
			line->key);
	}
	return OK;
}

static bool has_other_server(struct rt_slice text, struct rt_slice list)
{
	for (struct conf_line line; conf_text_next(&text, &line);)
		if (is_server_line(&line) && !conf_text_get(list, line.key).is_set)
			return true;
	return false;
}

/* With reconfig the lines may well be stale, and the running ensemble is asked later. */
static int check_one_ensemble(const struct fetched *f, const struct fetched_host *first)
{
	struct rt_slice list = rt_buf_view(&first->conf);
	bool may_differ = conf_value_is_on(conf_text_get(list, "reconfigEnabled"));
	for (const struct fetched_host *host = f->hosts; host < f->hosts + f->count; host++) {
		struct rt_slice conf = rt_buf_view(&host->conf);
		if (!host->is_up || host == first)
			continue;
		if (is_standalone(host) || is_standalone(first) ||
			(!may_differ &&
				(has_other_server(conf, list) || has_other_server(list, conf))))
			return app_fail(f->dir->app, FAILED,
				"%s and %s do not list the same members, so nothing was changed; "
				"name the hosts of one ensemble, and give them the same server lines",
				first->name, host->name);
	}
	return OK;
}

static int append_common(
	const struct fetched *f, const struct fetched_host *first, struct rt_buf *out)
{
	struct rt_slice conf = rt_buf_view(&first->conf), rest = conf;
	int r = check_one_ensemble(f, first);
	for (struct conf_line line; r == OK && conf_text_next(&rest, &line);) {
		bool is_last = !conf_text_get(rest, line.key).is_set;
		if (is_server_line(&line) && is_last)
			r = append_server(f, &line, out);
		else if (host_conf_is_identity(line.key))
			continue;
		else if (!line.value.is_set || is_usual(f, conf, line.key))
			conf_text_append(out, line.raw);
		else if (is_last)
			append_usual(f, line.key, out);
	}
	if (is_standalone(first)) {
		struct setup_host only = { .id = first->id > 0 ? first->id : 1 };
		memcpy(only.name, first->name, sizeof only.name);
		setup_host_line(&only, out);
		rt_buf_char(out, '\n');
	}
	return r;
}

int fetched_settings(const struct fetched *f, struct rt_buf *out)
{
	const struct fetched_host *newest = fetched_newest(f);
	struct rt_slice shared, own;
	if (!host_conf_split(rt_buf_view(&newest->conf), &shared, &own))
		return append_common(f, newest, out);
	rt_buf_slice(out, shared);
	return OK;
}

int fetched_running_members(const struct fetched *f, struct rt_buf *out)
{
	int r = run(f, "members", f->dir->path, NULL);
	return r == OK ? append_file(f, setup_path_of(f->dir, NULL, FOLDER "/.running").text, out)
		       : r;
}
