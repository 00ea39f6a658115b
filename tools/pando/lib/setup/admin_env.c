#include "tools/pando/lib/setup/admin_env.h"

#include <errno.h>
#include <stdlib.h>

#include "schema/runtime/rt_auto.h"
#include "tools/pando/lib/setup/host_conf.h"
#include "tools/pando/lib/setup/setup_scripts.h"

enum { DEFAULT_PORT = 2181 };

struct client_ports admin_env_ports(const struct setup_dir *dir, const struct setup_host *host)
{
	struct client_ports ports = { host->plain_port, host->secure_port };
	(void)text_number(host_conf_get(dir, host, "clientPort").text, 0, UINT16_MAX, &ports.plain);
	(void)text_number(
		host_conf_get(dir, host, "secureClientPort").text, 0, UINT16_MAX, &ports.secure);
	if (ports.plain == 0 && ports.secure == 0)
		ports.plain = DEFAULT_PORT;
	return ports;
}

/* Where there is a choice, TLS needs the super user's certificate, since the port may demand one. */
bool admin_env_uses_tls(const struct setup_dir *dir)
{
	bool all_plain = true, all_tls = true;
	for (int i = 0; i < dir->conf.count; i++) {
		const struct setup_host *host = &dir->conf.hosts[i];
		struct client_ports ports = admin_env_ports(dir, host);
		all_plain &= ports.plain != 0;
		all_tls &= ports.secure != 0 ||
			   conf_value_is_on(host_conf_get(dir, host, "client.portUnification"));
	}
	return all_tls && (!all_plain || (setup_dir_has(dir, NULL, "admin.crt") &&
						 !setup_dir_has(dir, NULL, SETUP_SECURING)));
}

void admin_env_servers(const struct setup_dir *dir, struct rt_buf *out)
{
	bool tls = admin_env_uses_tls(dir);
	for (int i = 0; i < dir->conf.count; i++) {
		struct client_ports ports = admin_env_ports(dir, &dir->conf.hosts[i]);
		if (i > 0)
			rt_buf_char(out, ',');
		setup_host_address(&dir->conf.hosts[i],
			(tls && ports.secure != 0) || ports.plain == 0 ? ports.secure : ports.plain,
			out);
	}
}

static void export_path(struct rt_buf *out, const char *variable, const char *dir, const char *name)
{
	rt_buf_fmt(out, "export %s='", variable);
	for (; *dir != 0; dir++) {
		if (*dir == '\'')
			rt_buf_str(out, "'\\'");
		rt_buf_char(out, *dir);
	}
	rt_buf_fmt(out, "/%s'\n", name);
}

/* What the directory lacks, the administrator's shell may have. */
static void export_tls(const struct setup_dir *dir, const char *absolute, struct rt_buf *out)
{
	if (!setup_dir_has(dir, NULL, "ca.crt")) {
		rt_buf_str(out, "export PANDO_TLS=1\n");
		return;
	}
	export_path(out, "PANDO_CA", absolute, "ca.crt");
	if (setup_dir_has(dir, NULL, "admin.crt")) {
		export_path(out, "PANDO_CERT", absolute, "admin.crt");
		export_path(out, "PANDO_KEY", absolute, "admin.key");
	}
	rt_buf_slice(out, setup_script("relocate.sh"));
}

/* Whether admin.env is `text` but for the paths, which begin at `head`. The last one's ending tells which there are. */
static bool has_only_moved(const struct setup_dir *dir, struct rt_slice text, size_t head)
{
	struct setup_path path = setup_path_of(dir, NULL, "admin.env");
	size_t tail = strlen(".key'\n") + setup_script("relocate.sh").len;
	AUTO(tls_file_done) struct tls_file old = { 0 };
	struct tls_error error;
	return text.len > head + tail && tls_file_read(path.text, path.text, &old, &error) &&
	       /* NOLINTNEXTLINE(clang-analyzer-core.NonNullParamChecker): a text with a length has bytes */
	       old.len > head + tail && memcmp(old.bytes, text.p, head) == 0 &&
	       memcmp(old.bytes + old.len - tail, text.p + text.len - tail, tail) == 0;
}

int admin_env_write(struct setup_dir *dir)
{
	char absolute[PATH_MAX];
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	if (realpath(dir->path, absolute) == NULL)
		return app_fail(
			dir->app, FAILED, "cannot resolve %s: %s", dir->path, strerror(errno));
	rt_buf_str(&text,
		"# Source this to act as the super user. pando setup rewrites it.\nexport PANDO_SERVERS='");
	admin_env_servers(dir, &text);
	rt_buf_str(&text, "'\n");
	size_t head = text.len;
	if (admin_env_uses_tls(dir))
		export_tls(dir, absolute, &text);
	else
		rt_buf_str(&text, "unset PANDO_TLS PANDO_CA PANDO_CERT PANDO_KEY\n");
	/* The install scripts set this. They must leave a copy of the directory as it is. */
	bool stays = getenv("pando_setup_has_run") != NULL &&
		     has_only_moved(dir, rt_buf_view(&text), head);
	return stays ? OK : setup_dir_put(dir, NULL, "admin.env", rt_buf_view(&text), 0600);
}
