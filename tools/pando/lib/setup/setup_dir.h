/* The directory that pando setup keeps; pando-setup(1) lists its files. Functions that return an exit status have
 * printed a message unless it is OK.
 *
 * D1  A key is never lost: one that must give way moves to retired/, or to backup-N.key.
 * D2  ensemble.conf is written last, so a run that failed can be repeated as it was.
 * D3  Once ensemble.conf exists, hosts may be using the CA and the backup key, so neither is made again.
 * D4  From the first change to a host's files until setup_dir_commit, a marker keeps them from being installed. */
#ifndef PANDO_SETUP_DIR_H
#define PANDO_SETUP_DIR_H

#include <limits.h>
#include <sys/types.h>

#include "common/pki/tls_files.h"
#include "tools/pando/lib/setup/ensemble_conf.h"

#define SETUP_ETC "/etc/pando/"
#define SETUP_RETIRED "retired"

struct setup_dir {
	struct app *app;
	const char *path;
	int64_t lifetime_s; /* of new certificates */
	int lock_fd;        /* -1 while the directory does not exist */
	bool is_new;        /* it had no ensemble.conf */
	struct ensemble_conf conf;
	/* Which hosts' files setup_dir_write has changed, in the order of conf.hosts. */
	bool changed[SETUP_HOSTS_MAX];
};

/* Locks the directory and reads its settings, or takes those of a new ensemble. Creates nothing. `path` must outlive
 * dir. Call setup_dir_done even after a failure. */
[[nodiscard]] int setup_dir_init(
	struct app *a, struct setup_dir *dir, const char *path, int64_t lifetime_s);
/* The same without the lock, for a caller that writes nothing. */
[[nodiscard]] int setup_dir_read(struct app *a, struct setup_dir *dir, const char *path);
void setup_dir_done(struct setup_dir *dir);

/* Replaces dir->conf with these settings, which must not point into it. Writes nothing. */
[[nodiscard]] int setup_dir_set_conf(struct setup_dir *dir, struct rt_slice text);

struct setup_path {
	char text[PATH_MAX];
};

/* A file of that host, or with NULL of the administrator. An empty name gives the directory. */
struct setup_path setup_path_of(
	const struct setup_dir *dir, const struct setup_host *host, const char *name);

/* Whether such a file exists. True if in doubt, so that reading it then reports what is wrong. */
bool setup_dir_has(const struct setup_dir *dir, const struct setup_host *host, const char *name);
bool setup_dir_holds(const struct setup_dir *dir, const struct setup_host *host, const char *name,
	struct rt_slice bytes);
/* Reads a file. Call tls_file_done even after a failure. */
[[nodiscard]] int setup_dir_load(
	const struct setup_dir *dir, const char *path, struct tls_file *ret);
/* Whether a shared setting has /etc/pando/NAME for its value. */
bool setup_dir_names(const struct setup_dir *dir, const char *name);

/* Copies such a file, if it exists, to retired/HASH-[HOST-]NAME. setup_dir_retire then removes it. */
[[nodiscard]] int setup_dir_keep(
	struct setup_dir *dir, const struct setup_host *host, const char *name);
[[nodiscard]] int setup_dir_retire(
	struct setup_dir *dir, const struct setup_host *host, const char *name);

/* Creates or replaces such a file atomically and durably, unless it has these bytes already. */
[[nodiscard]] int setup_dir_put(struct setup_dir *dir, const struct setup_host *host,
	const char *name, struct rt_slice bytes, mode_t mode);

/* Create and lock the directory, create that of a host, and write a new random key at the top. */
[[nodiscard]] int setup_dir_create(struct setup_dir *dir);
[[nodiscard]] int setup_dir_create_host(const struct setup_dir *dir, const struct setup_host *host);
[[nodiscard]] int setup_dir_create_key(struct setup_dir *dir, const char *name);

/* Whether a file may be copied to the hosts: not the administrator's keys, nor files that differ by host. */
bool setup_dir_may_share(const char *name);
/* Whether the host gets the shared file of that name, which must then exist. An adopted host may have its own. */
bool setup_dir_shares(const struct setup_dir *dir, const struct setup_host *host, const char *name);
/* Whether the settings give each host a server.crt and a server.key. */
bool setup_dir_certifies_hosts(const struct setup_dir *dir);

/* Checks the administrator's edits, and records what an earlier release has not. Call it before changing any file. */
[[nodiscard]] int setup_dir_prepare(struct setup_dir *dir);
/* Makes all files agree with dir->conf, and issues the certificates that are missing. */
[[nodiscard]] int setup_dir_write(struct setup_dir *dir);
/* Declares the files complete (D4), also if an earlier command left them half-written. */
[[nodiscard]] int setup_dir_commit(const struct setup_dir *dir);

#endif
