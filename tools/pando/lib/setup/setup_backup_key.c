/* See setup_backup_key.h. The new key comes last, so that the directory is usable wherever this is interrupted. */
#include "tools/pando/lib/setup/setup_backup_key.h"

#include <errno.h>
#include <unistd.h>

#include "common/files/durable.h"
#include "common/pki/secret.h"
#include "common/pki/tls_files.h"
#include "schema/runtime/rt_auto.h"
#include "tools/pando/lib/setup/host_conf.h"

#define KEY_NAME "backup.key"

static struct rt_slice bytes_of(const struct tls_file *file)
{
	return rt_slice_of(file->bytes, file->len);
}

/* Whether writing the key there would lose nothing. */
static bool is_free_for(const char *path, struct rt_slice key)
{
	AUTO(tls_file_done) struct tls_file file = { 0 };
	struct tls_error error;
	if (access(path, F_OK) != 0 && errno == ENOENT)
		return true;
	return tls_file_read(path, path, &file, &error) && rt_slice_eq(bytes_of(&file), key);
}

static bool is_free_everywhere(const struct setup_dir *dir, const char *name, struct rt_slice key)
{
	for (int i = 0; i < dir->conf.count; i++)
		if (!is_free_for(setup_path_of(dir, &dir->conf.hosts[i], name).text, key))
			return false;
	return is_free_for(setup_path_of(dir, NULL, name).text, key);
}

static int retire_on_host(
	struct setup_dir *dir, const struct setup_host *host, const char *name, struct rt_slice key)
{
	struct setup_path from = setup_path_of(dir, host, KEY_NAME);
	if (!is_free_for(from.text, key))
		return app_fail(dir->app, FAILED,
			"%s is not the key in %s; move it away, and keep it for the files that it opens",
			from.text, dir->path);
	int rc = durable_rename(from.text, setup_path_of(dir, host, name).text);
	if (rc != 0 && rc != -ENOENT)
		return app_fail(dir->app, FAILED, "cannot rename %s: %s", from.text, strerror(-rc));
	return OK;
}

static int retire(struct setup_dir *dir, struct rt_slice key)
{
	char name[32];
	unsigned number = 0;
	do
		(void)snprintf(name, sizeof name, "backup-%u.key", ++number);
	while (!is_free_everywhere(dir, name, key));
	int r = setup_dir_put(dir, NULL, name, key, 0600);
	for (int i = 0; r == OK && i < dir->conf.count; i++)
		r = retire_on_host(dir, &dir->conf.hosts[i], name, key);
	if (r == OK)
		r = setup_dir_create_key(dir, KEY_NAME);
	if (r == OK && !dir->app->out.json)
		out_fmt(&dir->app->out,
			"%s/" KEY_NAME " is new, and the old key is %s; update your copy of %s\n",
			dir->path, name, dir->path);
	return r;
}

static int replace(struct setup_dir *dir)
{
	struct setup_path path = setup_path_of(dir, NULL, KEY_NAME);
	AUTO(tls_file_done) struct tls_file old = { 0 };
	struct tls_error error;
	return tls_file_read(path.text, path.text, &old, &error)
		       ? retire(dir, bytes_of(&old))
		       : app_fail(dir->app, FAILED, "%s; --new-backup-key needs the present key",
				 error.text);
}

/* The unit's sandbox lets pandod write below its dataDir, and in /var/lib/pando. */
static void turn_on_backups(struct setup_dir *dir)
{
	struct rt_buf *settings = &dir->conf.text;
	struct conf_value data = conf_text_get(rt_buf_view(settings), "dataDir");
	char path[sizeof data.text + sizeof "/backups"];
	bool is_common = data.text[0] == '/' && strchr(data.text, '\\') == NULL;
	for (int i = 0; i < dir->conf.count; i++)
		is_common &= strcmp(host_conf_get(dir, &dir->conf.hosts[i], "dataDir").text,
				     data.text) == 0;
	(void)snprintf(path, sizeof path, "%s/backups", is_common ? data.text : "/var/lib/pando");
	if (!host_conf_any_sets(dir, "backupDir"))
		conf_text_set(settings, "backupDir", path);
	conf_text_set(settings, "backupKeyFile", SETUP_ETC KEY_NAME);
}

static int create_first(struct setup_dir *dir)
{
	int r = setup_dir_create_key(dir, KEY_NAME);
	if (r == OK && !dir->app->out.json)
		out_fmt(&dir->app->out,
			"%s/" KEY_NAME
			" is new, and the members will take backups with it; keep a copy of %s\n",
			dir->path, dir->path);
	return r;
}

int setup_backup_key_replace(struct setup_dir *dir)
{
	for (int i = 0; i < dir->conf.count; i++) {
		struct conf_value file = host_conf_get(dir, &dir->conf.hosts[i], "backupKeyFile");
		if (file.is_set && strcmp(file.text, SETUP_ETC KEY_NAME) != 0)
			return app_fail(dir->app, FAILED,
				"%s has its backup key in %s; copy that to %s/" KEY_NAME
				", set backupKeyFile=" SETUP_ETC KEY_NAME ", and run this again",
				dir->conf.hosts[i].name, file.text, dir->path);
	}
	secret_forbid_core_dumps();
	if (host_conf_any_sets(dir, "backupKeyFile"))
		return replace(dir);
	turn_on_backups(dir);
	return setup_dir_has(dir, NULL, KEY_NAME) ? replace(dir) : create_first(dir);
}
