#include "tools/pando/cli/default_servers.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/pki/secret.h"

#define SERVERS_FILE "/etc/pando/servers"
#define CA_FILE "/etc/pando/ca.crt"

const char default_servers[] = "127.0.0.1:2181";

/* These options are how a caller reaches a secure member at its loopback address. */
static bool means_loopback(void)
{
	return strcmp(getenv("PANDO_TLS") ?: "", "0") == 0 || getenv("PANDO_TLS_NAME") != NULL ||
	       getenv("PANDO_TLS_ANY_NAME") != NULL;
}

void default_servers_resolve(struct app *a)
{
	struct secret line = { 0 };
	struct rt_err err;
	if (a->servers != default_servers || means_loopback() || access(SERVERS_FILE, R_OK) != 0)
		return;
	/* Through the environment, so that a job under `pando lock` gets the servers along with the CA. */
	if (secret_read(SERVERS_FILE, "the default servers", SECRET_LINE, &line, &err) != 0)
		app_warn(a, "%s; using %s", err.text, default_servers);
	else if (setenv("PANDO_SERVERS", line.p, 1) == 0 && setenv("PANDO_CA", CA_FILE, 0) == 0)
		a->servers = getenv("PANDO_SERVERS");
	secret_done(&line);
}
