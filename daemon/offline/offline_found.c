/* See offline_found.h. The staged file goes the way of a snapshot from another member (store_copy.h) until it is
 * complete. Then the old log and the old state file are quarantined, and it takes their place. */
#include "daemon/offline/offline_found.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/files/durable.h"
#include "common/text/key_path.h"
#include "daemon/base/history_query.h"
#include "daemon/disk/store/db/store_copy.h"
#include "daemon/offline/offline_int.h"
#include "schema/runtime/rt_mem.h"

#define CUT_ROWS 32768u /* of one transaction */

struct founding {
	struct data data;
	enum founding_mode mode;
	bool made_placeholder; /* the empty FOLDER_ANEW_NAME */
	int lock_fds[2];
	struct store_log_ids ids;
	struct store_take *take; /* NULL until something is staged */
	uint64_t appended;       /* bytes */
	struct store_db *db;     /* the staged file, or NULL */
};

/* Renames a file in the data directory, durably. */
static int rename_file(struct data *r, const char *from, const char *to, struct rt_err *ret_err)
{
	char *old_path = folder_join(r->conf->data_dir, from);
	char *new_path = folder_join(r->conf->data_dir, to);
	int rc = durable_rename(old_path, new_path);
	free(old_path);
	free(new_path);
	return rc == 0 ? 0
		       : rt_err_set(ret_err, store_file_code(rc), "%s/%s: cannot rename to %s: %s",
				 r->conf->data_dir, from, to, store_file_text(rc));
}

/* Creates an empty log that follows the new state. The old ensemble's log, if it is still there, is quarantined. */
static int begin_log(struct data *r, const struct disk_meta *m, int number, struct rt_err *ret_err)
{
	struct store_log *log;
	struct store_log_tail tail;
	int count = 0;
	struct store_log_options o = { .segment_bytes = (uint64_t)r->conf->log_segment_bytes,
		.format = STORE_LOG_FORMAT,
		.create = true,
		.begin_index = m->applied_index,
		.next_index = m->applied_index,
		.next_term = m->applied_term };
	memcpy(o.ids.ensemble_id, m->ensemble_id, sizeof o.ids.ensemble_id);
	memcpy(o.ids.folder_id, m->folder_id, sizeof o.ids.folder_id);
	if (getrandom(&o.seed, sizeof o.seed, 0) != (ssize_t)sizeof o.seed)
		return rt_err_set(ret_err, PANDO_EIO, "cannot get random bytes from the kernel");
	int rc = store_log_open(r->fs, r->log_dir, &o, &log, &tail, ret_err);
	if (rc == PANDO_EINVAL) {
		if (put_aside(run_conf_log_dir(r->conf), "log", number, &count) != 0)
			return rt_err_set(ret_err, PANDO_EIO,
				"cannot quarantine the old log; fix the error above and run this "
				"command again");
		rc = store_log_open(r->fs, r->log_dir, &o, &log, &tail, ret_err);
	}
	if (rc != 0)
		return rc;
	if (!tail.next_counts) {
		rc = store_log_hard_state(
			log, &(struct disk_hard_state){ .term = m->applied_term });
		if (rc == 0)
			rc = store_log_reset(log, m->applied_index, m->applied_term);
	}
	if (rc == 0)
		rc = store_log_stop(log);
	if (rc != 0)
		*ret_err = *store_log_error(log);
	store_log_close(log);
	return rc;
}

/* Durably. Returns false with errno set. */
static bool change_owner(int dir, const char *name, const struct stat *like)
{
	int fd = openat(dir, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
	if (fd < 0)
		return false;
	bool done = fchown(fd, like->st_uid, like->st_gid) == 0 &&
		    (fsync(fd) == 0 || errno == EINVAL);
	close(fd);
	return done;
}

/* This may run as root, but the new files must belong to the server's user, who owns the lock file. */
static int give_to_owner(const struct data *r, int lock_fd, struct rt_err *ret_err)
{
	struct stat st;
	if (geteuid() != 0)
		return 0;
	char *file = folder_join(r->conf->data_dir, FOLDER_ANEW_NAME);
	DIR *d = opendir(r->log_dir);
	bool done = d != NULL && fstat(lock_fd, &st) == 0 && change_owner(AT_FDCWD, file, &st);
	/* The entry "." covers the directory itself. */
	for (struct dirent *e; done && (e = readdir(d)) != NULL;)
		if (strcmp(e->d_name, "..") != 0)
			done = change_owner(dirfd(d), e->d_name, &st);
	int rc =
		done ? 0
		     : rt_err_set(ret_err, PANDO_EACCES,
			       "cannot change the owner of %s and the files in %s to the owner of the "
			       "lock file: %s",
			       file, r->log_dir, strerror(errno));
	if (d != NULL)
		closedir(d);
	free(file);
	return rc;
}

static int quarantine_history(const char *dir, int number)
{
	int count = 0;
	int rc = put_aside(dir, HISTORY_FILE_NAME "-wal", number, &count);
	if (rc == 0)
		rc = put_aside(dir, HISTORY_FILE_NAME HISTORY_VALUES_SUFFIX, number, &count);
	return rc != 0 ? rc : put_aside(dir, HISTORY_FILE_NAME, number, &count);
}

/* Installs the complete new state file. It can be run again after a crash at any point. */
static int put_in_place(struct founding *f, struct rt_err *ret_err)
{
	struct data *r = &f->data;
	/* state.db is moved last, so that its WAL or journal is never left beside the new file. */
	static const char *const names[] = { "state.db-wal", "state.db-journal", "state.db" };
	struct store_db *db;
	struct store_db_meta meta;
	struct store_db_options o = { .read_only = true };
	int number = aside_number(r->conf), count = 0;
	char *path = folder_join(r->conf->data_dir, FOLDER_ANEW_NAME);
	int rc = store_db_open(path, &o, &db, &meta, ret_err);
	free(path);
	if (rc != 0)
		return rc;
	store_db_close(db);
	rc = begin_log(r, &meta.meta, number, ret_err);
	if (rc == 0)
		rc = give_to_owner(r, f->lock_fds[0], ret_err);
	if (rc == 0 && f->mode == FOUNDING_REPLACE &&
		quarantine_history(r->conf->data_dir, number) != 0)
		rc = rt_err_set(ret_err, PANDO_EIO,
			"cannot quarantine the old history; fix the error above and run this command again");
	for (size_t i = 0; rc == 0 && i < countof(names); i++)
		if (put_aside(r->conf->data_dir, names[i], number, &count) != 0)
			rc = rt_err_set(ret_err, PANDO_EIO,
				"cannot quarantine the old state file; fix the error above and run "
				"this command again");
	return rc != 0 ? rc : rename_file(r, FOLDER_ANEW_NAME, STORE_DB_NAME, ret_err);
}

static void note_name(void *found, const char *name) { *(bool *)found = true; }

static bool has_log(const struct data *r)
{
	int dir = r->fs->ops->dir_open(r->fs->ctx, r->log_dir, false);
	if (dir < 0)
		return dir != -ENOENT;
	bool found = false;
	int rc = r->fs->ops->dir_list(r->fs->ctx, dir, note_name, &found);
	r->fs->ops->close(r->fs->ctx, dir);
	return found || rc != 0;
}

static int refuse_data(const struct data *r, const char *dir, struct rt_err *ret_err)
{
	return rt_err_set(ret_err, PANDO_EINVAL,
		"%s already holds pando data, which this command never overwrites; use an empty "
		"directory, or quarantine the data first with pandod --set-aside %s",
		dir, r->conf->data_dir);
}

/* Whoever founds an ensemble votes in it, and would go on voting against its configuration. */
static int require_voter(const struct run_conf *conf, struct rt_err *ret_err)
{
	for (size_t i = 0; i < conf->member_count; i++)
		if (conf->members[i].observer && conf->members[i].id == conf->server_id)
			return rt_err_set(ret_err, PANDO_EINVAL,
				"server %lld is an observer, which cannot begin an ensemble; copy the "
				"files to a voting member, and run this command there",
				(long long)conf->server_id);
	return 0;
}

static int require_empty(struct data *r, struct rt_err *ret_err)
{
	static const char *const names[] = { STORE_DB_NAME, STORE_DB_NAME "-wal",
		FOLDER_DIFFERS_NAME, FOLDER_CLAIMED_NAME };
	const char *dir = r->conf->data_dir, *log_dir = run_conf_log_dir(r->conf);
	for (size_t i = 0; i < countof(names); i++)
		if (is_there(dir, names[i]))
			return refuse_data(r, dir, ret_err);
	int count = 0;
	if (folder_is_anew(dir) && put_aside(log_dir, "log", aside_number(r->conf), &count) != 0)
		return rt_err_set(ret_err, PANDO_EIO,
			"cannot quarantine what an interrupted attempt left; fix the error above and run "
			"this command again");
	return has_log(r) ? refuse_data(r, log_dir, ret_err) : 0;
}

static int reserve_empty(struct founding *f, struct rt_err *ret_err)
{
	const char *dir = f->data.conf->data_dir;
	int rc = require_empty(&f->data, ret_err);
	if (rc != 0)
		return rc;
	f->made_placeholder = !folder_is_anew(dir);
	rc = create_marker(dir, FOLDER_ANEW_NAME, ret_err);
	return rc != 0 ? rc : store_take_drop(f->data.fs, dir, ret_err);
}

static int draw_id(uint8_t ret[STORE_LOG_ID_BYTES], struct rt_err *ret_err)
{
	if (getrandom(ret, STORE_LOG_ID_BYTES, 0) == (ssize_t)STORE_LOG_ID_BYTES)
		return 0;
	return rt_err_set(ret_err, PANDO_EIO, "cannot get random bytes from the kernel");
}

int founding_open(const struct run_conf *conf, enum founding_mode mode, struct founding **ret,
	struct rt_err *ret_err)
{
	struct founding *f = rt_calloc(1, sizeof *f);
	f->lock_fds[0] = f->lock_fds[1] = -1;
	f->mode = mode;
	umask(0077);
	data_init(&f->data, conf, &store_fs_posix, NULL);
	f->data.fold = store_fold_new();
	int rc = mode == FOUNDING_EMPTY ? require_voter(conf, ret_err) : 0;
	if (rc == 0)
		rc = folder_open(conf, f->lock_fds, ret_err);
	if (rc == 0 && folder_unfinished_aside(conf->data_dir) != 0)
		rc = folder_require_finished(conf->data_dir, ret_err);
	if (rc == 0 && mode == FOUNDING_EMPTY)
		rc = reserve_empty(f, ret_err);
	if (rc == 0)
		rc = draw_id(f->ids.ensemble_id, ret_err);
	if (rc == 0)
		rc = draw_id(f->ids.folder_id, ret_err);
	if (rc != 0)
		founding_close(f);
	else
		*ret = f;
	return rc;
}

void founding_close(struct founding *f)
{
	if (f == NULL)
		return;
	store_db_close(f->db);
	store_take_free(f->take);
	if (f->made_placeholder && !founding_is_staged(f))
		(void)folder_unmark(f->data.fs, f->data.conf->data_dir, FOLDER_ANEW_NAME, NULL);
	data_done(&f->data);
	for (size_t i = 0; i < 2; i++)
		if (f->lock_fds[i] >= 0)
			close(f->lock_fds[i]);
	rt_free(f);
}

struct data *founding_data(struct founding *f) { return &f->data; }

bool founding_is_staged(const struct founding *f)
{
	struct stat st;
	char *path = folder_join(f->data.conf->data_dir, FOLDER_ANEW_NAME);
	bool is_staged = stat(path, &st) == 0 && st.st_size > 0;
	free(path);
	return is_staged;
}

static int begin_staging(struct founding *f, struct rt_err *ret_err)
{
	if (f->take != NULL)
		return 0;
	return store_take_new(f->data.fs, f->data.conf->data_dir, &f->take, ret_err);
}

int founding_append(struct founding *f, struct rt_slice bytes, struct rt_err *ret_err)
{
	ASSERT(f->db == NULL);
	struct store_piece piece = { .transfer = 1, .offset = f->appended, .bytes = bytes };
	int rc = begin_staging(f, ret_err);
	return rc != 0 ? rc : store_take_piece(f->take, &piece, &f->appended, ret_err);
}

int founding_db(struct founding *f, struct store_db **ret_db, struct store_db_meta *ret_meta,
	struct rt_err *ret_err)
{
	ASSERT(f->db == NULL);
	int rc = begin_staging(f, ret_err);
	if (rc == 0 && f->appended > 0) {
		rc = store_take_open(
			f->take, &(struct store_db_options){ 0 }, &f->db, ret_meta, ret_err);
	} else if (rc == 0) {
		struct store_db_options o = { .create = true, .ids = f->ids };
		char *path = folder_join(f->data.conf->data_dir, STORE_TAKE_PART);
		rc = store_db_open(path, &o, &f->db, ret_meta, ret_err);
		free(path);
	}
	*ret_db = f->db;
	return rc;
}

int founding_write(
	struct founding *f, struct feed_batch *batch, bool is_last, struct rt_err *ret_err)
{
	store_fold_add(f->data.fold, batch);
	feed_clear(batch);
	if (!is_last && store_fold_rows(f->data.fold) < CUT_ROWS)
		return 0;
	struct store_cut *cut = store_fold_cut(f->data.fold);
	int rc = store_db_write(f->db, cut, ret_err);
	store_cut_free(cut);
	return rc != 0 ? rc : store_db_checkpoint(f->db, false, ret_err);
}

int founding_leave_ensemble(
	struct founding *f, uint64_t zxid, int32_t wait_ms, struct rt_err *ret_err)
{
	struct feed_batch batch;
	uint32_t cursor = 0;
	int rc = 0;
	feed_init(&batch);
	for (bool more = true; rc == 0 && more;) {
		more = node_leave_ensemble(f->data.node, zxid, wait_ms, &cursor, &batch);
		node_seal(f->data.node, &batch);
		rc = founding_write(f, &batch, !more, ret_err);
	}
	feed_done(&batch);
	return rc;
}

int founding_commit(struct founding *f, struct rt_err *ret_err)
{
	struct data *r = &f->data;
	store_db_close(r->db);
	r->db = NULL;
	if (f->db != NULL) {
		int rc = store_take_adopt(f->take, f->db, &f->ids, ret_err);
		f->db = NULL;
		if (rc == 0)
			rc = rename_file(r, STORE_TAKE_NEXT, FOLDER_ANEW_NAME, ret_err);
		if (rc != 0)
			return rc;
	}
	ASSERT(founding_is_staged(f));
	return put_in_place(f, ret_err);
}

/* ---- The wait for old lock holders ---- */

/* The default TTL of etcd's locks, which is above that of Consul's. The state need not show any lock. */
#define LOCK_LEASE_MS 60000
/* Longer leases, such as the hour of Kubernetes' events, let data expire, and are not worth an outage. */
#define LOCK_LEASE_MAX_MS 300000

static void note_timeout(void *arg, int64_t id, uint32_t generation, int32_t timeout_ms)
{
	int32_t *longest_ms = arg;
	*longest_ms = timeout_ms > *longest_ms ? timeout_ms : *longest_ms;
}

int32_t founding_wait_ms(
	const struct run_conf *conf, const struct state *state, int32_t old_timeout_ms)
{
	if (conf->restore.no_wait)
		return 0;
	int32_t ms = (int32_t)conf->max_session_timeout_ms;
	note_timeout(&ms, 0, 0, old_timeout_ms);
	state_each_session(state, note_timeout, &ms);
	/* Leases come back, but not the locks that were acquired after this state. */
	if (state_find(state, rt_slice_str(KEYSPACES_PATH)) != NULL)
		note_timeout(&ms, 0, 0, LOCK_LEASE_MS);
	note_timeout(&ms, 0, 0, (int32_t)state_longest_lease_ms(state, LOCK_LEASE_MAX_MS));
	return ms;
}

void founding_describe_wait(int32_t wait_ms, struct rt_buf *out)
{
	if (wait_ms > 0)
		rt_buf_fmt(out,
			"once started, it waits %lld s before it serves, so that the old sessions' "
			"locks lapse\n",
			((long long)wait_ms + 999) / 1000);
}
