/* pandod --inspect: an ordinary standalone server on a scratch copy of quarantined data or of a backup. Its conf has
 * `inspect` set, so nothing expires, nothing is written, and only the super user is served, whose password is drawn
 * here. */
#include "daemon/run/run_inspect.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "daemon/disk/data/data.h"
#include "daemon/history/history.h"
#include "daemon/net/auth/auth_digest.h"
#include "daemon/offline/offline.h"
#include "daemon/os/os_say.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_text.h"

#define HISTORY_BYTES (INT64_C(1) << 40) /* so that nothing is pruned */

/* The history's newest zxid. */
static int read_history(const char *scratch, int64_t *ret_zxid, struct rt_err *ret_err)
{
	char *path = folder_join(scratch, HISTORY_FILE_NAME);
	int rc = history_read_zxid(path, ret_zxid, ret_err);
	free(path);
	return rc;
}

static int fill(struct run_conf *conf, const char *scratch, struct rt_err *ret_err)
{
	struct stat st;
	if (stat(conf->data_dir, &st) == 0 && !S_ISDIR(st.st_mode))
		return scratch_restore(conf, scratch, ret_err);
	int64_t zxid = 0, tree_zxid = 0;
	int rc = scratch_copy_history(conf, scratch, ret_err);
	if (rc == 0)
		rc = read_history(scratch, &zxid, ret_err);
	if (rc != 0)
		return rc;
	struct rt_err why;
	if (scratch_copy_tree(conf, scratch, zxid, &tree_zxid, &why) != 0) {
		conf->initial_zxid = zxid;
		say(RUN_CONF_WARN,
			"the tree cannot be read and is served empty, so rely on `pando log` alone: %s",
			why.text);
	} else if (tree_zxid < zxid) {
		say(RUN_CONF_WARN,
			"the tree ends at zxid 0x%llx and the history at 0x%llx, so rely on `pando log` alone",
			(unsigned long long)tree_zxid, (unsigned long long)zxid);
	}
	return 0;
}

/* Makes the conf that of the copy, and prints the login. */
static int configure(struct run_conf *conf, const char *scratch, struct rt_err *ret_err)
{
	unsigned long long secret[2];
	int rc = start_random(secret, sizeof secret, ret_err);
	if (rc != 0)
		return rc;
	AUTO(rt_buf_done) struct rt_buf login = { .max = SIZE_MAX };
	struct rt_buf digest;
	rt_buf_fmt(&login, "super:%016llx%016llx", secret[0], secret[1]);
	rt_buf_init(&digest, SIZE_MAX);
	conf->auth.digest_enabled = true;
	rc = digest_identity(
		run_conf_digest_algorithm(conf), rt_buf_view(&login), &digest, ret_err);
	free(conf->super_digest);
	free(conf->data_dir);
	free(conf->data_log_dir);
	conf->super_digest = rt_buf_text(&digest);
	conf->data_dir = folder_join(scratch, ".");
	conf->data_log_dir = NULL;
	conf->server_id = 0;
	conf->history_enabled = conf->inspect = true;
	conf->history_max_age_ms = 0;
	conf->history_max_bytes = HISTORY_BYTES;
	if (rc == 0 && (printf("export PANDO_AUTH=digest:%.*s\n", (int)login.len,
				(const char *)login.p) < 0 ||
			       fflush(stdout) != 0))
		rc = rt_err_set(ret_err, PANDO_EIO, "standard output: %s", strerror(errno));
	return rc;
}

static const char *scratch_in_use;

void inspect_abandon(void)
{
	if (scratch_in_use != NULL)
		scratch_remove(scratch_in_use);
}

int inspect_data(
	struct run_conf *conf, int (*serve)(struct run_conf *conf, char **argv), char **argv)
{
	const char *parent = getenv("TMPDIR");
	char *scratch = folder_join(parent != NULL ? parent : "/var/tmp", "pando-inspect-XXXXXX");
	struct rt_err err;
	int status = 1;
	if (mkdtemp(scratch) == NULL) {
		say(RUN_CONF_ERROR, "%s: %s; set TMPDIR to a directory with room for a copy",
			scratch, strerror(errno));
	} else {
		scratch_in_use = scratch;
		if (fill(conf, scratch, &err) == 0 && configure(conf, scratch, &err) == 0)
			status = serve(conf, argv);
		else
			say(RUN_CONF_ERROR, "%s", err.text);
		scratch_remove(scratch);
		scratch_in_use = NULL;
	}
	free(scratch);
	return status;
}
