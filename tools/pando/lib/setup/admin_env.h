/* How the administrator reaches the members of a setup directory, and admin.env, which says so. */
#ifndef PANDO_ADMIN_ENV_H
#define PANDO_ADMIN_ENV_H

#include "tools/pando/lib/setup/setup_dir.h"

/* While this file exists, some members may not accept TLS yet, although the settings say so. */
#define SETUP_SECURING ".securing"

/* A host's client ports; 0 if it has no such port. */
struct client_ports {
	int64_t plain, secure;
};
struct client_ports admin_env_ports(const struct setup_dir *dir, const struct setup_host *host);

bool admin_env_uses_tls(const struct setup_dir *dir);

/* Appends the value of PANDO_SERVERS. */
void admin_env_servers(const struct setup_dir *dir, struct rt_buf *out);

/* Returns an exit status, after a message unless it is OK. */
[[nodiscard]] int admin_env_write(struct setup_dir *dir);

#endif
