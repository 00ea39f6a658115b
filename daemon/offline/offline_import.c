/* pandod --import-zookeeper and --check-zookeeper. */
#include "daemon/offline/offline.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "daemon/disk/data/data.h"
#include "daemon/offline/offline_found.h"
#include "daemon/offline/offline_zookeeper.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_hash.h"

#define IMPORT_LEVEL 2 /* knows containers, TTLs and quotas */
#define NOTES_BYTES (1u << 20)

/* One ZooKeeper server's data, read. */
struct import {
	char *snapshot_dir;
	char *log_dir;
	struct state *state;
	struct zk_history history;
	struct rt_buf notes;
};

static void import_done(struct import *im)
{
	free(im->snapshot_dir);
	free(im->log_dir);
	state_free(im->state);
	rt_buf_done(&im->notes);
}

static bool is_directory(const char *path)
{
	struct stat st;
	return stat(path, &st) == 0 && S_ISDIR(st.st_mode);
}

static bool same_directory(const char *a, const char *b)
{
	struct stat x, y;
	return stat(a, &x) == 0 && stat(b, &y) == 0 && x.st_dev == y.st_dev && x.st_ino == y.st_ino;
}

/* Accepts ZooKeeper's directory or its subdirectory. The caller frees the result. */
static char *files_of(const char *dir)
{
	char *path = folder_join(dir, ZK_SUBDIRECTORY);
	errno = 0; /* a plain file of that name sets none */
	if (!is_directory(path) && errno != EACCES)
		path[strlen(dir)] = '\0';
	return path;
}

/* Without its logs a snapshot would pass for the whole tree, so their absence has to be stated. */
static int find_logs(const struct run_conf *conf, const struct run_conf_zookeeper *from,
	struct import *im, struct rt_err *ret_err)
{
	const struct store_fs *fs = &store_fs_posix;
	char *configured = files_of(run_conf_log_dir(conf));
	char *own = files_of(conf->data_dir);
	bool use_configured = same_directory(own, im->snapshot_dir) && zk_has_logs(fs, configured);
	free(own);
	free(configured);
	im->log_dir = files_of(from->log_dir != NULL ? from->log_dir
			       : use_configured      ? run_conf_log_dir(conf)
						     : from->dir);
	bool stated = from->log_dir != NULL && same_directory(im->log_dir, im->snapshot_dir);
	bool unreadable = access(im->log_dir, R_OK | X_OK) != 0; /* zk_load says why */
	if (stated || unreadable || zk_has_logs(fs, im->log_dir) ||
		!zk_has_snapshots(fs, im->snapshot_dir))
		return 0;
	return rt_err_set(ret_err, PANDO_ENOENT,
		"%s: found no transaction logs, which hold the newest writes; name ZooKeeper's "
		"dataLogDir with --zookeeper-log-dir DIR or, if there really are none, use "
		"--zookeeper-log-dir %s",
		im->log_dir, from->dir);
}

/* Changes whenever a file in the directory does. */
static uint64_t fingerprint(const char *dir)
{
	uint64_t sum = 0;
	DIR *d = opendir(dir);
	if (d == NULL)
		return 0;
	for (const struct dirent *e = readdir(d); e != NULL; e = readdir(d)) {
		struct stat st;
		if (fstatat(dirfd(d), e->d_name, &st, 0) != 0 || !S_ISREG(st.st_mode))
			continue;
		int64_t facts[] = { st.st_size, st.st_mtim.tv_sec, st.st_mtim.tv_nsec };
		sum += rt_hash(facts, sizeof facts, rt_hash(e->d_name, strlen(e->d_name), 0));
	}
	closedir(d);
	return sum;
}

/* import_done must follow, also after an error. */
static int read_zookeeper(const struct run_conf *conf, const struct run_conf_zookeeper *from,
	struct import *im, struct rt_err *ret_err)
{
	*im = (struct import){ .snapshot_dir = files_of(from->dir) };
	rt_buf_init(&im->notes, NOTES_BYTES);
	int rc = find_logs(conf, from, im, ret_err);
	if (rc != 0)
		return rc;
	struct zk_source source = { .fs = &store_fs_posix,
		.snapshot_dir = im->snapshot_dir,
		.log_dir = im->log_dir,
		.tree_bytes = budget_tree_bytes,
		/* The rest of the budget is for writing the state file. */
		.max_bytes = (uint64_t)conf->memory_budget_bytes / 4 * 3,
		.ignore_digest = conf->zookeeper_ignore_digest };
	if (getrandom(&source.hash_seed, sizeof source.hash_seed, 0) !=
		(ssize_t)sizeof source.hash_seed)
		return rt_err_set(ret_err, PANDO_EIO, "cannot get random bytes from the kernel");
	uint64_t before = fingerprint(im->snapshot_dir) + fingerprint(im->log_dir);
	rc = zk_load(&source, &im->state, &im->history, &im->notes, ret_err);
	if (before != fingerprint(im->snapshot_dir) + fingerprint(im->log_dir))
		return rt_err_set(ret_err, PANDO_EBUSY,
			"%s: the files changed while they were read; stop ZooKeeper first",
			from->dir);
	return rc;
}

static void print_notes(const struct rt_buf *notes)
{
	for (size_t at = 0; at < notes->len;) {
		const uint8_t *line = notes->p + at, *end = memchr(line, '\n', notes->len - at);
		size_t len = end != NULL ? (size_t)(end - line) : notes->len - at;
		printf("note: %.*s\n", (int)len, (const char *)line);
		at += len + 1;
	}
}

static void print_history(const struct run_conf *conf, const struct import *im)
{
	const struct zk_history *h = &im->history;
	char when[32];
	struct tm tm;
	time_t seconds = (time_t)(h->last_time_ms / 1000);
	if (h->has_snapshot)
		printf("snapshot: zxid 0x%llx, in %s\n", (unsigned long long)h->snapshot_zxid,
			im->snapshot_dir);
	printf("logs: %llu later transactions, from %u files in %s\n",
		(unsigned long long)h->transactions, h->logs, im->log_dir);
	print_notes(&im->notes);
	if (h->digest_zxid != 0)
		printf("verified: checksums, and ZooKeeper's digest as of zxid 0x%llx\n",
			(unsigned long long)h->digest_zxid);
	else
		printf("verified: checksums; %s\n",
			conf->zookeeper_ignore_digest ? "ZooKeeper's digest was ignored"
						      : "the files carry no digest of this tree");
	printf("position: epoch %lld, zxid 0x%llx", (long long)h->epoch,
		(unsigned long long)h->last_zxid);
	if (h->transactions > 0 && gmtime_r(&seconds, &tm) != NULL &&
		strftime(when, sizeof when, "%F %T", &tm) > 0)
		printf(", written at %s UTC", when);
	printf("\n");
}

static void print_over_limit(const struct zk_census *census)
{
	for (enum cost_limit limit = COST_WITHIN_LIMITS + 1; limit < COST_LIMITS; limit++) {
		const struct zk_over_limit *over = &census->over_limit[limit];
		if (over->nodes == 0)
			continue;
		AUTO(rt_buf_done) struct rt_buf path = { .max = SIZE_MAX };
		rt_buf_quoted(&path, rt_slice_str(over->path));
		printf("note: %s (limit %lld): %llu nodes, such as %.*s; they are kept, but clients "
		       "cannot create more like them\n",
			cost_limit_def(limit)->text, (long long)cost_limit_def(limit)->value,
			(unsigned long long)over->nodes, (int)path.len, (const char *)path.p);
	}
}

static void print_closed_parents(const struct zk_census *census)
{
	for (uint32_t i = 0; i < census->closed_parents; i++) {
		AUTO(rt_buf_done) struct rt_buf path = { .max = SIZE_MAX };
		rt_buf_quoted(&path, rt_slice_str(census->closed_paths[i]));
		printf("note: %.*s is closed to some who may read a child of it; as in ZooKeeper 3.9, their "
		       "exists on it is refused, which stops Curator; let them read it, or set existsNeedsRead=no%s\n",
			(int)path.len, (const char *)path.p,
			i + 1 == ZK_CENSUS_CLOSED ? "; any further ones are not named" : "");
	}
}

static void print_contents(const struct run_conf *conf, const struct import *im)
{
	struct zk_census census;
	print_history(conf, im);
	zk_count(im->state, &census);
	print_census(&census);
	if (census.ttl_nodes > 0 && !conf->ttl_nodes)
		printf("note: TTL nodes will expire, but with extendedTypesEnabled=false no new "
		       "ones can be created\n");
	if (census.hard_quotas > 0 && conf->enforce_quota)
		printf("note: %llu quotas have a hard limit, and %llu have reached it; pandod refuses "
		       "writes beyond one, as ZooKeeper did only with enforceQuota=true; to allow "
		       "them, set enforceQuota=false\n",
			(unsigned long long)census.hard_quotas,
			(unsigned long long)census.reached_quotas);
	if (census.largest_data > conf->jute_maxbuffer_bytes)
		printf("note: a node has %u bytes; set jute.maxbuffer above that, or clients cannot "
		       "write such data again\n",
			census.largest_data);
	if (conf->exists_needs_read)
		print_closed_parents(&census);
	print_over_limit(&census);
	print_schemes(&census, "such entries let nobody in until pandod authenticates that scheme");
}

static void print_error(const struct rt_err *err)
{
	fflush(stdout);
	fprintf(stderr, "pandod: %s\n", err->text);
	if (err->code == PANDO_ECORRUPT)
		fprintf(stderr,
			"Nothing was imported. Use another member that is as new, or let this one "
			"resync with its ensemble. If only the newest snapshot is damaged, an older one "
			"and the logs may do: import a copy of the directory without it.\n");
}

static int write_state(
	const struct run_conf *conf, struct state *s, struct founding *f, struct rt_err *ret_err)
{
	struct feed_batch batch;
	uint32_t cursor = 0;
	int rc = 0;
	feed_init(&batch);
	for (bool more = true; rc == 0 && more;) {
		more = state_import_rows(s, &cursor, &batch);
		batch.mark.term = 1;
		batch.mark.level = IMPORT_LEVEL;
		rc = founding_write(f, &batch, !more, ret_err);
	}
	feed_done(&batch);
	return rc;
}

static int found(
	const struct run_conf *conf, struct founding *f, struct state *s, struct rt_err *ret_err)
{
	struct store_db *db = NULL;
	struct store_db_meta meta;
	int rc = founding_db(f, &db, &meta, ret_err);
	if (rc == 0)
		rc = write_state(conf, s, f, ret_err);
	if (rc == 0)
		rc = folder_mark(
			&store_fs_posix, conf->data_dir, FOLDER_UNCONFIRMED_NAME, 0, ret_err);
	return rc != 0 ? rc : founding_commit(f, ret_err);
}

int import_zookeeper(const struct run_conf *conf)
{
	struct founding *f = NULL;
	struct import im;
	struct rt_err err;
	int rc = founding_open(conf, FOUNDING_EMPTY, &f, &err);
	if (rc != 0) {
		fprintf(stderr, "pandod: %s\n", err.text);
		return 1;
	}
	rc = read_zookeeper(conf, &conf->zookeeper[0], &im, &err);
	if (rc == 0) {
		print_contents(conf, &im);
		rc = found(conf, f, im.state, &err);
	}
	founding_close(f);
	if (rc == 0)
		printf("imported into %s; new zxids start above 0x%llx\n%s\n", conf->data_dir,
			(unsigned long long)state_zxid(im.state),
			conf->member_count > 1
				? "Start all members now, the others without pando data. Do not import on them too."
				: "Start the server now.");
	else
		print_error(&err);
	import_done(&im);
	return rc == 0 ? 0 : 1;
}

/* As ZooKeeper's election ranks its servers. */
static bool is_newer(const struct zk_history *a, const struct zk_history *b)
{
	return a->epoch != b->epoch ? a->epoch > b->epoch : a->last_zxid > b->last_zxid;
}

int check_zookeeper(const struct run_conf *conf)
{
	struct zk_history best = { 0 };
	const char *newest = NULL;
	size_t failed = 0;
	for (size_t i = 0; i < conf->zookeeper_count; i++) {
		struct import im;
		struct rt_err err;
		if (conf->zookeeper_count > 1)
			printf("%s:\n", conf->zookeeper[i].dir);
		int rc = read_zookeeper(conf, &conf->zookeeper[i], &im, &err);
		if (rc == 0) {
			print_contents(conf, &im);
		} else {
			fflush(stdout);
			fprintf(stderr, "pandod: %s\n", err.text);
			failed++;
		}
		if (rc == 0 && (newest == NULL || is_newer(&im.history, &best))) {
			newest = conf->zookeeper[i].dir;
			best = im.history;
		}
		import_done(&im);
	}
	if (conf->zookeeper_count > 1 && newest != NULL)
		printf("newest%s: %s\n", failed > 0 ? " of those that could be read" : "", newest);
	return failed == 0 ? 0 : 1;
}
