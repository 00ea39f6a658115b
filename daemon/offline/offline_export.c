/* pandod --export-zookeeper. The files are written to a staging directory, which takes its real name when they are
 * all durable. */
#include "daemon/offline/offline.h"

#include <errno.h>
#include <fcntl.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/files/durable.h"
#include "common/policy/policy.h"
#include "daemon/disk/data/data.h"
#include "daemon/offline/offline_int.h"
#include "daemon/offline/offline_zookeeper.h"
#include "schema/runtime/rt_auto.h"

#define STAGING_NAME ZK_SUBDIRECTORY ".part"

struct export
{
	bool drops_roles;
	const char *dir;
	int parent; /* descriptor of dir */
	struct stat owner;
	int staging;
	struct rt_buf snapshot_name;
	int file;
	uint64_t offset;
	struct rt_err err;
};

static const char *const epoch_names[] = { "currentEpoch", "acceptedEpoch" };

static int fail(struct export *x, const char *what, const char *name, int error)
{
	return rt_err_set(&x->err, store_file_code(-error), "%s: cannot %s %s: %s", x->dir, what,
		name, strerror(error));
}

/* What root creates belongs to whoever owns the directory: ZooKeeper's user, as a rule. */
static int finish(struct export *x, int fd, const char *name)
{
	if (geteuid() == 0 && fchown(fd, x->owner.st_uid, x->owner.st_gid) != 0)
		return fail(x, "change the owner of", name, errno);
	return fsync(fd) == 0 ? 0 : fail(x, "sync", name, errno);
}

static int append(void *arg, struct rt_slice bytes)
{
	struct export *x = arg;
	const struct store_fs *fs = &store_fs_posix;
	int rc = fs->ops->pwrite(fs->ctx, x->file, bytes.p, bytes.len, x->offset);
	x->offset += bytes.len;
	return rc == 0 ? 0 : fail(x, "write to", STAGING_NAME, -rc);
}

static int write_epoch(const struct state *s, zk_write_fn *write, void *arg)
{
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	rt_buf_i64(&text, state_zxid(s) >> 32);
	return write(arg, rt_slice_of(text.p, text.len));
}

static int write_file(struct export *x, const char *name, const struct state *s,
	int (*contents)(const struct state *, zk_write_fn *, void *))
{
	x->offset = 0;
	x->file = openat(x->staging, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	if (x->file < 0)
		return fail(x, "create", name, errno);
	int rc = contents(s, append, x);
	if (rc == 0)
		rc = finish(x, x->file, name);
	close(x->file);
	return rc;
}

static void discard_file(void *arg, const char *name)
{
	const struct export *x = arg;
	(void)unlinkat(x->staging, name, 0);
}

static void empty_staging(struct export *x)
{
	(void)store_fs_posix.ops->dir_list(store_fs_posix.ctx, x->staging, discard_file, x);
}

static void discard_staging(struct export *x)
{
	empty_staging(x);
	(void)unlinkat(x->parent, STAGING_NAME, AT_REMOVEDIR);
}

static int write_files(struct export *x, const struct state *s)
{
	if (flock(x->parent, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK)
		return rt_err_set(&x->err, PANDO_EBUSY,
			"%s: another export is writing there; wait for it", x->dir);
	if (mkdirat(x->parent, STAGING_NAME, 0700) != 0 && errno != EEXIST)
		return fail(x, "create", STAGING_NAME, errno);
	x->staging =
		openat(x->parent, STAGING_NAME, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	if (x->staging < 0)
		return fail(x, "open", STAGING_NAME, errno);
	empty_staging(x); /* of what an interrupted export left */
	int rc = write_file(x, (const char *)x->snapshot_name.p, s, zk_write_snapshot);
	for (size_t i = 0; rc == 0 && i < countof(epoch_names); i++)
		rc = write_file(x, epoch_names[i], s, write_epoch);
	if (rc == 0)
		rc = finish(x, x->staging, STAGING_NAME);
	if (rc == 0 && renameat(x->parent, STAGING_NAME, x->parent, ZK_SUBDIRECTORY) != 0)
		rc = fail(x, "rename", STAGING_NAME, errno);
	if (rc != 0)
		discard_staging(x);
	else if (fsync(x->parent) != 0)
		rc = fail(x, "sync", "the directory", errno);
	close(x->staging);
	return rc;
}

static int open_target(struct export *x)
{
	int rc = durable_mkdir(x->dir, 0700);
	if (rc != 0)
		return fail(x, "create", "the directory", -rc);
	x->parent = open(x->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (x->parent < 0 || fstat(x->parent, &x->owner) != 0)
		return fail(x, "open", "the directory", errno);
	return 0;
}

static void print_losses(const struct zk_census *c)
{
	if (c->sessions > c->portable_sessions)
		printf("lost: %llu sessions, whose passwords ZooKeeper will not accept; their "
		       "ephemeral nodes stay until they time out\n",
			(unsigned long long)(c->sessions - c->portable_sessions));
	if (c->has_policy)
		printf("lost: the role policy, because ZooKeeper has no roles; ACLs alone decide "
		       "access from now on\n");
	if (c->has_keyspaces)
		printf("lost: etcd's and Consul's APIs, with %llu leases and Consul's flags; their %llu "
		       "keys become persistent nodes\n",
			(unsigned long long)c->leases, (unsigned long long)c->keys);
	if (c->other_cversions > 0)
		printf("lost: the cversion of %llu nodes, which ZooKeeper derives from their "
		       "sequence counters\n",
			(unsigned long long)c->other_cversions);
	if (c->large_counters > 0)
		printf("lost: the sequence counters of %llu nodes, which overflow ZooKeeper's\n",
			(unsigned long long)c->large_counters);
	if (c->containers > 0)
		printf("note: ZooKeeper 3.4 would delete the containers; use a later release\n");
	if (c->ttl_nodes > 0)
		printf("note: set extendedTypesEnabled=true in ZooKeeper, or it deletes the TTL "
		       "nodes when it starts\n");
	if (c->hard_quotas > 0)
		printf("note: ZooKeeper enforces the hard limits of %llu quotas only with "
		       "enforceQuota=true\n",
			(unsigned long long)c->hard_quotas);
	if (c->largest_data > LIMIT_FRAME_BYTES)
		printf("note: set jute.maxbuffer above %u in ZooKeeper, or it cannot read the "
		       "snapshot\n",
			c->largest_data);
	print_schemes(c, "such entries let nobody in unless ZooKeeper has a provider for it");
}

static int export_state(void *arg, const struct state *s)
{
	struct export *x = arg;
	struct zk_census census;
	const struct policy *policy = state_policy(s);
	if (policy != NULL && policy_mode(policy) == POLICY_ENFORCE && !x->drops_roles) {
		fflush(stdout);
		fprintf(stderr,
			"pandod: roles are enforced, and ZooKeeper has none, so every client could use "
			"the nodes that only roles protect; give those nodes ACLs, and add --drop-roles\n");
		return 1;
	}
	rt_buf_fmt(&x->snapshot_name, "snapshot.%llx%c", (unsigned long long)state_zxid(s), '\0');
	int rc = open_target(x);
	if (rc == 0)
		rc = write_files(x, s);
	if (rc != 0) {
		fflush(stdout);
		fprintf(stderr, "pandod: %s\n", x->err.text);
		return 1;
	}
	zk_count(s, &census);
	print_census(&census);
	print_losses(&census);
	printf("exported to %s/%s/%s; give every ZooKeeper server a copy of %s, and no old logs\n",
		x->dir, ZK_SUBDIRECTORY, (const char *)x->snapshot_name.p, ZK_SUBDIRECTORY);
	return 0;
}

int export_zookeeper(const struct run_conf *conf)
{
	struct export x = { .dir = conf->zookeeper[0].dir,
		.drops_roles = conf->zookeeper_drop_roles,
		.parent = -1 };
	char *target = folder_join(x.dir, ZK_SUBDIRECTORY);
	bool taken = zk_has_snapshots(&store_fs_posix, target) ||
		     zk_has_logs(&store_fs_posix, target);
	if (taken)
		fprintf(stderr,
			"pandod: %s already holds ZooKeeper's data, which this command never "
			"overwrites; move it away, or name another directory\n",
			target);
	free(target);
	if (taken)
		return 1;
	rt_buf_init(&x.snapshot_name, SIZE_MAX);
	int status = with_checked_state(conf, export_state, &x);
	if (x.parent >= 0)
		close(x.parent);
	rt_buf_done(&x.snapshot_name);
	return status == 0 ? 0 : 1;
}
