/* Copies of the hosts' /etc/pando, which wait in DIR/.pull, and the shared settings that follow from them. Functions
 * that return an exit status have printed a message unless it is OK. */
#ifndef PANDO_FETCHED_H
#define PANDO_FETCHED_H

#include <time.h>

#include "tools/pando/lib/setup/setup_dir.h"

struct fetched_host {
	char name[CERT_HOST_BYTES]; /* as ssh was given it */
	bool is_up;                 /* if not, the rest is empty */
	bool is_managed;            /* pando setup has written its pando.conf */
	int id;                     /* -1 if it has none */
	uint64_t revision;
	time_t modified;
	struct rt_buf conf; /* pando.conf, and the lines of its dynamicConfigFile */
};

struct fetched {
	struct setup_dir *dir;
	/* Space for the hosts of an outdated list, and for those of the present one. */
	struct fetched_host hosts[2 * SETUP_HOSTS_MAX];
	int count;
};

/* Call fetched_done even after a failure. It removes the copies. */
[[nodiscard]] int fetched_init(struct fetched *f, struct setup_dir *dir);
void fetched_done(struct fetched *f);

/* Fetches a host's files, unless that has been tried. A host that cannot be read is not a failure. */
[[nodiscard]] int fetched_add(struct fetched *f, const char *name);

struct setup_path fetched_path(
	const struct fetched *f, const struct fetched_host *host, const char *name);

/* The host that was installed last, or NULL if none is up. */
const struct fetched_host *fetched_newest(const struct fetched *f);
/* The copy of that member, or NULL. */
const struct fetched_host *fetched_member(const struct fetched *f, const struct setup_host *member);

/* Appends the text of ensemble.conf: that of the newest host if it is managed, and otherwise what all hosts set,
 * if most have the same value. Some host must be up. */
[[nodiscard]] int fetched_settings(const struct fetched *f, struct rt_buf *out);

/* Appends the running ensemble's server lines, or nothing if they cannot be read. Needs admin.env. */
[[nodiscard]] int fetched_running_members(const struct fetched *f, struct rt_buf *out);

#endif
