/* Secret keys. Each has a second key, its name followed by "Path", which names a file with the value; that
 * is ZooKeeper's convention for ssl.keyStore.passwordPath. */
#include "daemon/conf/conf_int.h"

#include "common/pki/secret.h"

struct run_conf_match run_conf_lookup_secret_path(const char *key)
{
	static const char suffix[] = "Path";
	size_t len = strlen(key), suffix_len = sizeof suffix - 1;
	if (len > suffix_len && strcmp(key + len - suffix_len, suffix) == 0) {
		struct run_conf_match match = run_conf_lookup(key, len - suffix_len);
		if (match.row != NULL && match.row->secret)
			return match;
	}
	return (struct run_conf_match){ NULL, 0 };
}

int run_conf_set_from_file(struct run_conf *conf, const struct run_conf_key *row, const char *path,
	const char *where, struct rt_buf *notices, struct rt_err *ret_err)
{
	struct rt_err what;
	struct secret secret;
	rt_err_set(&what, 0, "%s: %sPath", where, row->name);
	int result = secret_read(path, what.text, SECRET_LINE, &secret, ret_err);
	if (result < 0)
		return result;
	if (secret.world_readable)
		run_conf_warn(notices, "%s: every user can read %.*s; restrict it with chmod o-r",
			what.text, CUT(path));
	result = run_conf_set_used(conf, row, secret.p, where, ret_err);
	secret_done(&secret);
	return result;
}
