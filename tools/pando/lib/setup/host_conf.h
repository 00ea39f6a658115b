/* A host's pando.conf in a setup directory: its id, ensemble.conf, and then the settings of that host alone.
 *
 * The file of an adopted host stays as it was found, so that installing it changes nothing, for as long as
 * ensemble.conf has the settings of SETUP_ADOPTED. Its own settings are those in which it differs from that file. */
#ifndef PANDO_HOST_CONF_H
#define PANDO_HOST_CONF_H

#include "tools/pando/lib/setup/conf_text.h"
#include "tools/pando/lib/setup/setup_dir.h"

#define SETUP_ADOPTED ".adopted.conf"

/* Splits a pando.conf that pando setup has written. False for any other. */
bool host_conf_split(struct rt_slice text, struct rt_slice *ret_shared, struct rt_slice *ret_own);

/* Whether a key says who the host or the members are, which is never one of a host's own settings. */
bool host_conf_is_identity(const char *key);

/* Appends the host's own settings. Returns an exit status, after a message unless it is OK, as do the next three. */
[[nodiscard]] int host_conf_own(
	const struct setup_dir *dir, const struct setup_host *host, struct rt_buf *out);
/* Writes the file with these own settings. */
[[nodiscard]] int host_conf_put(
	struct setup_dir *dir, const struct setup_host *host, struct rt_slice own);
/* Writes only those, for a host that has no install script yet. The directory stays fit to be installed. */
[[nodiscard]] int host_conf_draft(
	struct setup_dir *dir, const struct setup_host *host, struct rt_slice own);
/* Makes the file agree with dir->conf. */
[[nodiscard]] int host_conf_update(struct setup_dir *dir, const struct setup_host *host);

/* Whether the file stays as it was found. */
bool host_conf_is_as_found(const struct setup_dir *dir, const struct setup_host *host);

/* Whether dir->conf has another value for the key than when the file was written or adopted. */
bool host_conf_is_edited(
	const struct setup_dir *dir, const struct setup_host *host, const char *key);

/* The address of the client port without TLS. Its text is empty if only the port is given. */
struct conf_value host_conf_plain_address(
	const struct setup_dir *dir, const struct setup_host *host);

/* Whether host_conf_get finds the key for some host. */
bool host_conf_any_sets(const struct setup_dir *dir, const char *key);

/* A setting of that host: its own, or else the shared one. */
struct conf_value host_conf_get(
	const struct setup_dir *dir, const struct setup_host *host, const char *key);

#endif
