#include "tools/pando/lib/setup/setup_record.h"

#include <dirent.h>
#include <errno.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <openssl/evp.h>
#include <openssl/sha.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "common/files/revisions.h"
#include "common/pki/tls_files.h"
#include "common/text/properties.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_hex.h"

/* In a host's directory; merge_files.sh describes it. */
#define VERSIONS_FILE ".versions"

/* Appends the file, unless it is missing or empty. */
static int append_file(const struct setup_dir *dir, const char *path, struct rt_buf *out)
{
	struct stat st;
	if (stat(path, &st) == 0 ? !S_ISREG(st.st_mode) || st.st_size == 0
				 : errno == ENOENT || errno == ENOTDIR)
		return OK;
	AUTO(tls_file_done) struct tls_file file = { 0 };
	int r = setup_dir_load(dir, path, &file);
	if (r == OK)
		rt_buf_put(out, file.bytes, file.len);
	return r;
}

/* Writes nothing if the settings have no server lines. */
static int write_members(struct setup_dir *dir, const char *name, const struct rt_buf *settings)
{
	static const char prefix[] = "server.";
	AUTO(rt_buf_done) struct rt_buf lines = { .max = SIZE_MAX };
	struct properties reader;
	properties_init(&reader, rt_buf_view(settings), settings->len);
	for (struct property line; properties_next(&reader, &line);)
		if (line.error == PROPERTY_OK && line.key.len > strlen(prefix) &&
			line.value.len > 0 && memcmp(line.key.p, prefix, strlen(prefix)) == 0)
			rt_buf_fmt(&lines, "%.*s=%.*s\n", (int)line.key.len,
				(const char *)line.key.p, (int)line.value.len,
				(const char *)line.value.p);
	properties_done(&reader);
	return lines.len > 0 ? setup_dir_put(dir, NULL, name, rt_buf_view(&lines), 0600) : OK;
}

static int recover_members(struct setup_dir *dir)
{
	int r = OK;
	for (int i = 0;
		r == OK && i < dir->conf.count && !setup_dir_has(dir, NULL, SETUP_MEMBERS_APPLIED);
		i++) {
		AUTO(rt_buf_done) struct rt_buf old = { .max = SIZE_MAX };
		r = append_file(
			dir, setup_path_of(dir, &dir->conf.hosts[i], "pando.conf").text, &old);
		if (r == OK && old.len > 0)
			r = write_members(dir, SETUP_MEMBERS_APPLIED, &old);
	}
	return r;
}

static int is_installed(const struct dirent *entry)
{
	static const char *const others[] = { ".*", "install", "*.deb", "*.tar.gz" };
	for (size_t i = 0; i < countof(others); i++)
		if (fnmatch(others[i], entry->d_name, 0) == 0)
			return false;
	return true;
}

static int by_name(const struct dirent **a, const struct dirent **b)
{
	return strcmp((*a)->d_name, (*b)->d_name);
}

static int hash_and_wipe(
	const struct setup_dir *dir, struct rt_buf *bytes, uint8_t ret[SHA256_DIGEST_LENGTH])
{
	bool ok = EVP_Digest(rt_buf_view(bytes).p, bytes->len, ret, NULL, EVP_sha256(), NULL) == 1;
	if (bytes->len > 0)
		explicit_bzero(bytes->p, bytes->len);
	return ok ? OK
		  : app_fail(dir->app, FAILED, "OpenSSL has no SHA-256; check its configuration");
}

/* The number is part of the digest, so that going back to earlier files makes a new revision. */
static int digest_files(
	const struct setup_dir *dir, const struct setup_host *host, uint64_t number, uint64_t *ret)
{
	struct setup_path path = setup_path_of(dir, host, "");
	struct dirent **names;
	int count = scandir(path.text, &names, is_installed, by_name), r = OK;
	if (count < 0)
		return app_fail(dir->app, FAILED, "cannot list %s: %s", path.text, strerror(errno));
	struct rt_buf all;
	rt_buf_init(&all, SIZE_MAX);
	rt_buf_fmt(&all, "%" PRIu64 "\n", number);
	for (int i = 0; i < count; i++) {
		if (r == OK)
			r = append_file(dir, setup_path_of(dir, host, names[i]->d_name).text, &all);
		rt_buf_fmt(&all, "/%s/%zu\n", names[i]->d_name, all.len);
		free(names[i]);
	}
	free((void *)names);
	uint8_t hash[SHA256_DIGEST_LENGTH] = { 0 };
	r = hash_and_wipe(dir, &all, hash) ?: r;
	rt_buf_done(&all);
	uint64_t digest = 0;
	for (int i = 0; i < REVISION_DIGEST_BYTES; i++)
		digest = digest << 8 | hash[i];
	if (r == OK)
		*ret = digest;
	return r;
}

static int add_revision(struct setup_dir *dir, const struct setup_host *host, uint64_t number)
{
	struct setup_path path = setup_path_of(dir, host, REVISIONS_FILE);
	struct revision last = revisions_last(path.text);
	uint64_t digest = 0;
	int r = digest_files(dir, host, last.number, &digest);
	if (r != OK || digest == last.digest)
		return r;
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	r = append_file(dir, path.text, &text);
	if (r == OK)
		r = digest_files(dir, host, number, &digest);
	rt_buf_fmt(&text, "%" PRIu64 " %" PRIu64 "\n", number, digest);
	if (r == OK)
		r = setup_dir_put(dir, host, REVISIONS_FILE, rt_buf_view(&text), 0600);
	return r;
}

/* Appends the revisions of the hosts whose lines are gone. */
static int append_former_revisions(const struct setup_dir *dir, struct rt_buf *out)
{
	struct setup_path path = setup_path_of(dir, NULL, "hosts");
	struct dirent **names;
	int count = scandir(path.text, &names, NULL, by_name), r = OK;
	if (count < 0)
		return app_fail(dir->app, FAILED, "cannot list %s: %s", path.text, strerror(errno));
	for (int i = 0; i < count; i++) {
		struct setup_host former = { 0 };
		size_t len = strlen(names[i]->d_name);
		if (r == OK && len < sizeof former.name && names[i]->d_name[0] != '.' &&
			ensemble_conf_find_host(&dir->conf, names[i]->d_name) == NULL) {
			memcpy(former.name, names[i]->d_name, len);
			r = append_file(dir, setup_path_of(dir, &former, REVISIONS_FILE).text, out);
		}
		free(names[i]);
	}
	free((void *)names);
	return r;
}

static bool has_line(const struct rt_buf *text, const uint8_t *line, size_t len)
{
	return text->len > 0 && memmem(text->p, text->len, line, len) != NULL;
}

/* A machine that gets another name still has the last revision of its former one. */
static int inherit_revisions(
	struct setup_dir *dir, const struct setup_host *host, const struct rt_buf *former)
{
	AUTO(rt_buf_done) struct rt_buf own = { .max = SIZE_MAX };
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	int r = append_file(dir, setup_path_of(dir, host, REVISIONS_FILE).text, &own);
	for (size_t start = 0, end = 0; end < former->len; end++) {
		if (former->p[end] != '\n')
			continue;
		size_t len = end + 1 - start;
		if (!has_line(&own, former->p + start, len) &&
			!has_line(&text, former->p + start, len))
			rt_buf_put(&text, former->p + start, len);
		start = end + 1;
	}
	if (r == OK && text.len > 0) {
		rt_buf_put(&text, own.p, own.len);
		r = setup_dir_put(dir, host, REVISIONS_FILE, rt_buf_view(&text), 0600);
	}
	return r;
}

/* ---- The versions of single files ---- */

struct versions {
	struct rt_buf text;
	size_t saved;
	char revision[sizeof "18446744073709551615"];
};

/* `revision` is the digest for new lines, or NULL if it is unknown. Call versions_done even after a failure. */
static int versions_init(struct versions *v, const struct setup_dir *dir,
	const struct setup_host *host, const uint64_t *revision)
{
	*v = (struct versions){ .revision = "-" };
	if (revision != NULL)
		(void)snprintf(v->revision, sizeof v->revision, "%" PRIu64, *revision);
	rt_buf_init(&v->text, SIZE_MAX);
	int r = append_file(dir, setup_path_of(dir, host, VERSIONS_FILE).text, &v->text);
	v->saved = v->text.len;
	return r;
}

/* Saves them if r is OK, and returns the status. The file is not installed, so the host does not count as changed. */
static int versions_done(
	struct versions *v, struct setup_dir *dir, const struct setup_host *host, int r)
{
	char name[sizeof "hosts//" VERSIONS_FILE + sizeof host->name];
	(void)snprintf(name, sizeof name, "hosts/%s/" VERSIONS_FILE, host->name);
	if (r == OK && v->text.len > v->saved)
		r = setup_dir_put(dir, NULL, name, rt_buf_view(&v->text), 0600);
	rt_buf_done(&v->text);
	return r;
}

/* With `only_new`, a line with any other revision will do. */
static int add_version(struct versions *v, const struct setup_dir *dir, const char *path,
	const char *name, bool only_new)
{
	uint8_t hash[SHA256_DIGEST_LENGTH] = { 0 };
	AUTO(rt_buf_done) struct rt_buf file = { .max = SIZE_MAX };
	AUTO(rt_buf_done) struct rt_buf line = { .max = SIZE_MAX };
	int r = append_file(dir, path, &file) ?: hash_and_wipe(dir, &file, hash);
	rt_hex_append(&line, hash, sizeof hash);
	rt_buf_fmt(&line, " %s/", name);
	size_t version_len = line.len;
	rt_buf_fmt(&line, "%s\n", v->revision);
	if (r == OK && !has_line(&v->text, line.p, only_new ? version_len : line.len))
		conf_text_append(&v->text, rt_buf_view(&line));
	return r;
}

/* Files that were edited after the last revision belong to none. */
static int record_versions(struct setup_dir *dir, const struct setup_host *host)
{
	struct setup_path path = setup_path_of(dir, host, "");
	struct revision last = revisions_last(path.text);
	struct versions v;
	struct dirent **names;
	uint64_t digest = 0;
	if (digest_files(dir, host, last.number, &digest) != OK)
		return FAILED;
	int count = scandir(path.text, &names, is_installed, by_name);
	if (count < 0)
		return app_fail(dir->app, FAILED, "cannot list %s: %s", path.text, strerror(errno));
	int r = versions_init(&v, dir, host, digest == last.digest ? &digest : NULL);
	for (int i = 0; i < count; i++) {
		const char *name = names[i]->d_name;
		if (r == OK && strcmp(name, "pando.conf") != 0)
			r = add_version(&v, dir, setup_path_of(dir, host, name).text, name, true);
		free(names[i]);
	}
	free((void *)names);
	return versions_done(&v, dir, host, r);
}

int setup_record_fetched(struct setup_dir *dir, const struct setup_host *host, uint64_t revision,
	const char *path, const char *name)
{
	struct versions v;
	int r = versions_init(&v, dir, host, &revision) ?: add_version(&v, dir, path, name, false);
	return versions_done(&v, dir, host, r);
}

/* ---- Before and after a change ---- */

int setup_record_before(struct setup_dir *dir)
{
	int r = recover_members(dir);
	for (int i = 0; r == OK && i < dir->conf.count; i++)
		if (setup_dir_has(dir, &dir->conf.hosts[i], "pando.conf"))
			r = record_versions(dir, &dir->conf.hosts[i]);
	return r;
}

int setup_record_after(struct setup_dir *dir)
{
	int r = write_members(dir, SETUP_MEMBERS, &dir->conf.text);
	if (r == OK && !setup_dir_has(dir, NULL, SETUP_MEMBERS_APPLIED))
		r = write_members(dir, SETUP_MEMBERS_APPLIED, &dir->conf.text);
	uint64_t highest = 0;
	for (int i = 0; i < dir->conf.count; i++) {
		struct revision last =
			revisions_last(setup_path_of(dir, &dir->conf.hosts[i], "").text);
		if (last.number > highest)
			highest = last.number;
	}
	for (int i = 0; r == OK && i < dir->conf.count; i++)
		r = add_revision(dir, &dir->conf.hosts[i], highest + 1)
			    ?: record_versions(dir, &dir->conf.hosts[i]);
	AUTO(rt_buf_done) struct rt_buf former = { .max = SIZE_MAX };
	if (r == OK)
		r = append_former_revisions(dir, &former);
	for (int i = 0; r == OK && i < dir->conf.count; i++)
		r = inherit_revisions(dir, &dir->conf.hosts[i], &former);
	return r;
}

bool setup_record_has_edits(const struct setup_dir *dir)
{
	struct setup_path paths[] = { setup_path_of(dir, NULL, SETUP_MEMBERS),
		setup_path_of(dir, NULL, SETUP_MEMBERS_APPLIED) };
	AUTO(tls_file_done) struct tls_file wanted = { 0 };
	AUTO(tls_file_done) struct tls_file applied = { 0 };
	struct tls_error error;
	return tls_file_read(paths[0].text, paths[0].text, &wanted, &error) &&
	       tls_file_read(paths[1].text, paths[1].text, &applied, &error) &&
	       !rt_slice_eq(rt_slice_of(wanted.bytes, wanted.len),
		       rt_slice_of(applied.bytes, applied.len));
}
