#include "daemon/run/run_sandbox.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sysexits.h>
#include <unistd.h>

#include "common/files/dirname.h"
#include "daemon/os/os_service.h"
#include "schema/errors_gen.h"

static int check_directory(const char *key, const char *dir, bool create, struct rt_err *ret_err)
{
	struct stat st;
	if (dir == NULL)
		return 0;
	bool exists = stat(dir, &st) == 0;
	if (!exists && errno == ENOENT && !create && !os_service_is_private(dir))
		return rt_err_set(ret_err, PANDO_ENOENT,
			"%s %s does not exist and datadir.autocreate is off; mount or create it",
			key, dir);
	if (exists && !S_ISDIR(st.st_mode))
		return rt_err_set(
			ret_err, PANDO_EINVAL, "%s %s is not a directory; name another", key, dir);
	return os_service_check_directory(key, dir, ret_err);
}

/* A file that nobody may write is managed by something else, on purpose. */
static bool rewrite_will_fail(const char *file)
{
	char path[PATH_MAX];
	struct stat st;
	return file != NULL && realpath(file, path) != NULL && stat(path, &st) == 0 &&
	       (st.st_mode & 0222) != 0 &&
	       (access(path, W_OK) != 0 || access(dirname(path), W_OK) != 0);
}

bool sandbox_warn(const struct run_conf *conf)
{
	if (!os_is_service())
		return false;
	struct rt_err why;
	bool backups = check_directory("backupDir", conf->backup_dir, true, &why) != 0;
	if (backups)
		say(RUN_CONF_WARN, "periodic backups will fail: %s", why.text);
	bool members = conf->reconfig_enabled && rewrite_will_fail(conf->dynamic_file);
	if (members)
		say(RUN_CONF_WARN,
			"dynamicConfigFile %s: the service cannot rewrite it after a reconfig; keep it in "
			"/var/lib/pando, owned by the service's user",
			conf->dynamic_file);
	/* The Kerberos library silently ignores a krb5.conf that it cannot read. */
	bool kerberos = conf->auth.krb5_conf != NULL && access(conf->auth.krb5_conf, R_OK) != 0;
	if (kerberos)
		say(RUN_CONF_WARN,
			"java.security.krb5.conf %s: the service cannot read it: %s; keep it in /etc",
			conf->auth.krb5_conf, strerror(errno));
	return backups || members || kerberos;
}

int sandbox_check(const struct run_conf *conf, struct rt_err *ret_err)
{
	if (!os_is_service() || conf->inspect)
		return 0;
	int rc = check_directory("dataDir", conf->data_dir, conf->data_dir_autocreate, ret_err);
	if (rc == 0)
		rc = check_directory(
			"dataLogDir", conf->data_log_dir, conf->data_dir_autocreate, ret_err);
	if (rc == 0 && conf->audit.enabled)
		rc = check_directory("audit.dir", conf->audit.dir, true, ret_err);
	return rc;
}

/* Files are read in many places, some inside libraries, and only the text is common to their errors. */
void sandbox_explain(const struct rt_err *err)
{
	if ((strstr(err->text, strerror(EACCES)) != NULL ||
		    strstr(err->text, strerror(ENOENT)) != NULL) &&
		os_service_is_private("/tmp"))
		say(RUN_CONF_WARN,
			"the service runs as user %u and group %u, in a sandbox that hides temporary and home "
			"directories; keep keys in /etc/pando, readable by that group",
			(unsigned)geteuid(), (unsigned)getegid());
}

/* A file or a mount that is missing may yet appear, so only what is invalid ends the restarts. */
int sandbox_exit_status(const struct rt_err *err)
{
	return err->code == PANDO_EINVAL && os_is_service() && os_service_listens() ? EX_CONFIG : 1;
}
