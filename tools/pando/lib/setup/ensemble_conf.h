/* ensemble.conf: the settings that all members share. Its server lines are pando setup's only list of the hosts.
 * Administrators edit the file, so its comments and layout stay. Functions that return an exit status have printed a
 * message unless it is OK. */
#ifndef PANDO_ENSEMBLE_CONF_H
#define PANDO_ENSEMBLE_CONF_H

#include "tools/pando/lib/setup/cert.h"
#include "tools/pando/lib/setup/conf_text.h"

enum { SETUP_HOSTS_MAX = 64, SETUP_ID_MAX = 255 }; /* pandod's limits */

enum setup_api { SETUP_ETCD, SETUP_CONSUL, SETUP_APIS };

struct setup_host {
	/* A host name or an address, which makes it safe in a path or a command. */
	char name[CERT_HOST_BYTES];
	int id;
	int64_t plain_port, secure_port; /* for clients, from its server line; else 0 */
	bool observer;
	bool added; /* by this run */
};

struct ensemble_conf {
	struct rt_buf text; /* ends with a complete line */
	struct setup_host hosts[SETUP_HOSTS_MAX];
	int count;
	bool serves[SETUP_APIS];
};

/* The settings of a new ensemble, which has no hosts yet. */
struct rt_slice ensemble_conf_template(void);

/* Copies and parses the text of the file `path`. Call ensemble_conf_done even after a failure. */
[[nodiscard]] int ensemble_conf_init(
	struct app *a, struct ensemble_conf *conf, const char *path, struct rt_slice text);
void ensemble_conf_done(struct ensemble_conf *conf);

/* NULL if no server line has that host. */
const struct setup_host *ensemble_conf_find_host(
	const struct ensemble_conf *conf, const char *name);

/* The value of the host's server line. */
struct conf_value ensemble_conf_line(
	const struct ensemble_conf *conf, const struct setup_host *host);

/* Appends server lines for those of these comma-separated hosts that have none. They get the ports and the client
 * addresses that follow from the other lines; if none do, that is a failure. */
[[nodiscard]] int ensemble_conf_add_hosts(
	struct app *a, struct ensemble_conf *conf, const char *list, bool observer);
/* Appends the keys of that port, unless it has an address already. */
void ensemble_conf_add_api(struct ensemble_conf *conf, enum setup_api api);

/* Whether the value of a server line has 0.0.0.0 or [::] for its host. */
bool server_line_is_anywhere(const char *value);
/* What follows the host in such a value, from its colon on, or NULL. */
char *server_line_ports(const char *value);

/* Whether an address without a port is empty or a wildcard. */
bool setup_address_is_anywhere(const char *address);

/* What `host` listens on in order to be like `other`, which listens on ADDRESS, PORT or ADDRESS:PORT. That is the same
 * for a wildcard or loopback, and the host's name for the other's. For any other address it is not set. */
struct conf_value setup_host_like(
	const struct setup_host *host, const struct setup_host *other, const char *listens);

/* Append HOST:PORT, and the server line of an ensemble's first host without its line break. */
void setup_host_address(const struct setup_host *host, int64_t port, struct rt_buf *out);
void setup_host_line(const struct setup_host *host, struct rt_buf *out);

#endif
