/* What is done to the data of a server that is stopped: --set-aside, which only renames, and --new-ensemble.
 *
 * A new ensemble begins from a copy of the state file, to which all is applied that the log has. When that is complete,
 * as FOLDER_ANEW_NAME, the old log and the old state file are put aside, and it takes their place, with an empty log
 * behind it. Up to that name nothing has happened; from then on the same command ends what was interrupted, and a start
 * refuses the folder. */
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

#include "daemon/data/data.h"
#include "daemon/store/db/store_copy.h"
#include "schema/runtime/rt_mem.h"

#define COPY_BYTES (1u << 20)

static char *aside_folder(const char *dir, int number)
{
	struct rt_buf b;
	rt_buf_init(&b, 64u << 10);
	rt_buf_fmt(&b, "%s/aside-%d", dir, number);
	rt_buf_char(&b, '\0');
	return (char *)b.p;
}

/* So that a power loss keeps the order of the moves. 0, or -1 with errno set. */
static int sync_move(const char *to_folder)
{
	const struct store_fs *fs = &store_fs_posix;
	int dir = fs->ops->dir_open(fs->ctx, to_folder, false);
	int rc = dir < 0 ? dir : fs->ops->dir_sync(fs->ctx, dir);
	if (dir >= 0)
		fs->ops->close(fs->ctx, dir);
	if (rc == 0)
		rc = store_file_sync_parents(to_folder);
	errno = -rc;
	return rc == 0 ? 0 : -1;
}

/* Into dir/aside-N, if it is there. */
static int put_aside(const char *dir, const char *name, int number, int *inout_count)
{
	char *to_folder = aside_folder(dir, number), *from = folder_join(dir, name);
	char *to = folder_join(to_folder, name);
	int rc = 0;
	if (access(from, F_OK) == 0) {
		if (mkdir(to_folder, 0700) != 0 && errno != EEXIST)
			rc = -1;
		if (rc == 0)
			rc = rename(from, to);
		if (rc == 0)
			rc = sync_move(to_folder);
		if (rc != 0)
			fprintf(stderr, "pandod: cannot move %s to %s: %s\n", from, to,
				strerror(errno));
		else
			printf("moved %s to %s\n", from, to);
		*inout_count += rc == 0;
	}
	free(to);
	free(from);
	free(to_folder);
	return rc;
}

/* The first number that no folder has, in either place. */
static int aside_number(const struct run_conf *conf)
{
	const char *dirs[2] = { conf->data_dir, run_conf_log_dir(conf) };
	int number = 1;
	for (size_t i = 0; i < 2;) {
		char *path = aside_folder(dirs[i], number);
		bool there = access(path, F_OK) == 0;
		free(path);
		i = there ? 0 : i + 1;
		number += there;
	}
	return number;
}

/* Locks a folder that is there; false, and a word, when it cannot be. */
static bool take_folder(const struct run_conf *conf, int ret_lock_fds[2])
{
	struct rt_err err;
	if (access(conf->data_dir, F_OK) != 0) {
		fprintf(stderr, "pandod: %s: no such data directory\n", conf->data_dir);
		return false;
	}
	if (folder_open(conf, ret_lock_fds, &err) != 0) {
		fprintf(stderr, "pandod: %s\n", err.text);
		return false;
	}
	return true;
}

static bool is_there(const char *dir, const char *name)
{
	char *path = folder_join(dir, name);
	bool there = access(path, F_OK) == 0;
	free(path);
	return there;
}

/* Half of the data would be left, and go on being this server's. */
static bool log_is_elsewhere(const struct run_conf *conf)
{
	const char *dir = conf->data_dir, *log_dir = run_conf_log_dir(conf);
	bool said = conf->data_log_dir != NULL && strcmp(log_dir, dir) == 0;
	if (said || is_there(log_dir, "log") || !is_there(dir, "state.db"))
		return false;
	fprintf(stderr,
		"pandod: %s: no log found, and the log must be quarantined together with the state "
		"file; give its location with --set dataLogDir=DIR, or, if the log is lost, use --set "
		"dataLogDir=%s\n",
		log_dir, dir);
	return true;
}

int set_data_aside(const struct run_conf *conf)
{
	/* the mark last: until then the folder must not serve */
	static const char *const names[] = { "state.db", "state.db-wal", "state.db-journal",
		"state.part", "state.next", FOLDER_ANEW_NAME, FOLDER_CLAIMED_NAME,
		FOLDER_DIFFERS_NAME };
	int lock_fds[2] = { -1, -1 }, count = 0;
	if (log_is_elsewhere(conf) || !take_folder(conf, lock_fds))
		return 1;
	int number = aside_number(conf);
	int rc = put_aside(run_conf_log_dir(conf), "log", number, &count);
	for (size_t i = 0; rc == 0 && i < sizeof names / sizeof names[0]; i++)
		rc = put_aside(conf->data_dir, names[i], number, &count);
	if (rc == 0)
		printf(count == 0
				? "%s: nothing to quarantine\n"
				: "%s: data quarantined; this server will resync from the other "
				  "members at its next start. Delete the quarantined files when you no "
				  "longer need them\n",
			conf->data_dir);
	return rc == 0 ? 0 : 1;
}

/* ---- --new-ensemble ---- */

/* What is read of the old ensemble. */
struct anew {
	struct data *data;
	struct store_db_meta old;
	struct feed_batch batch;
	struct rt_err *err;
	struct store_log_ids ids; /* of the new one */
	uint64_t index;           /* of the last entry that there is */
	int64_t time_ms;          /* its stamp */
	struct store_log_ids had; /* those that it had */
	bool lacks;               /* entries that it had acknowledged itself */
};

static int read_entry(void *arg, const struct store_log_record *record)
{
	struct anew *a = arg;
	if (record->kind == DISK_RECORD_KIND_RESET)
		node_recover_reset(a->data->node);
	if (record->kind != DISK_RECORD_KIND_ENTRY)
		return 0;
	return node_recover(
		a->data->node, record->index, record->term, record->payload, &a->batch, a->err);
}

static int read_log(struct anew *a)
{
	struct data *r = a->data;
	struct store_log *log;
	struct store_log_tail tail;
	struct store_log_options o = { .segment_bytes = (uint64_t)r->conf->log_segment_bytes,
		.format = store_log_format_for(r->conf->entry_level),
		.begin_index = (uint64_t)r->conf->initial_zxid,
		.visit = read_entry,
		.arg = a };
	if (a->old.found) {
		memcpy(o.ids.ensemble_id, a->old.meta.ensemble_id, sizeof o.ids.ensemble_id);
		memcpy(o.ids.folder_id, a->old.meta.folder_id, sizeof o.ids.folder_id);
		o.have_index = a->old.meta.applied_index;
		o.have_term = a->old.meta.applied_term;
	}
	int rc = store_log_open(r->fs, r->log_dir, &o, &log, &tail, a->err);
	if (rc != 0)
		return rc;
	store_log_close(log);
	a->had = tail.ids;
	a->lacks = tail.hard_state.mend_index != 0;
	return 0;
}

/* Whether this server needs others to decide anything. */
static bool needs_others(const struct anew *a)
{
	struct rt_slice encoded = state_members(node_state(a->data->node), NULL);
	struct rt_reader r = rt_reader_of(encoded.p, encoded.len);
	struct disk_entry_members members;
	struct disk_member m;
	bool others = false;
	if (encoded.p == NULL || disk_entry_members_decode(&r, &members) != 0)
		return a->had.server_id != 0; /* an ensemble that had hardly begun, perhaps */
	struct rt_reader each = rt_reader_of_vec(members.members);
	for (int32_t i = 0; i < members.members.count && disk_member_decode(&each, &m) == 0; i++) {
		struct disk_member_extra x;
		struct rt_reader extra = rt_reader_of(m.extra.p, m.extra.len);
		/* its folder is what it is known by here: nobody may have said its number */
		bool own = disk_member_extra_decode(&extra, &x) == 0 &&
			   memcmp(x.folder_id, a->had.folder_id, sizeof x.folder_id) == 0;
		others = others || (m.votes != 0 && !own);
	}
	return others;
}

static void fold_batch(struct anew *a)
{
	node_seal(a->data->node, &a->batch);
	store_fold_add(a->data->fold, &a->batch);
	a->time_ms = a->batch.mark.time_ms;
	feed_clear(&a->batch);
}

/* The whole state in memory, as it will be; what the state file lacks of it, folded. */
static int read_old(struct anew *a)
{
	struct data *r = a->data;
	struct state *state = NULL;
	int rc = start_open_state(r, NULL, &a->old, a->err);
	if (rc == 0 && a->old.found)
		rc = start_load(r, r->db, &a->old.meta, &state, a->err);
	if (rc != 0)
		return rc;
	if (state == NULL)
		state = state_new(0);
	const struct disk_meta *m = &a->old.meta;
	r->node = node_new(&(struct node_config){ .tick_ms = 1000,
				   .members = rt_slice_str(""), /* entries may be taken back */
				   .applied_term = a->old.found ? m->applied_term : 0,
				   .wall_ms = a->old.found ? m->time_ms : 0,
				   .level = a->old.found ? m->level : 0 },
		state);
	rc = read_log(a);
	for (bool more = true; rc == 0 && more;) {
		rc = node_recover_rest(r->node, LIMIT_APPLY_ENTRIES, &more, &a->batch, a->err);
		if (rc == 0)
			fold_batch(a);
	}
	a->index = node_applied_index(r->node);
	if (rc == 0 && !needs_others(a))
		rc = rt_err_set(a->err, PANDO_EINVAL,
			"%s: this server is already a quorum by itself and does not need "
			"--new-ensemble; start it normally",
			r->conf->data_dir);
	if (rc != 0)
		return rc;
	/* Clients have seen what is lost here: no number of it may come again, so that they come back, and whoever
	 * compares such numbers goes on being right. ZooKeeper's begin a new epoch likewise. */
	node_leave_ensemble(r->node, ((a->index >> 32) + 1) << 32, &a->batch);
	fold_batch(a);
	return 0;
}

/* The old state file as it is, everything in its WAL included. */
static int copy_file(struct anew *a, struct store_take *take)
{
	struct data *r = a->data;
	int rc = store_db_checkpoint(r->db, true, a->err);
	int dir = rc == 0 ? r->fs->ops->dir_open(r->fs->ctx, r->conf->data_dir, false) : -1;
	int file = dir >= 0 ? r->fs->ops->open(r->fs->ctx, dir, STORE_DB_NAME, false) : -1;
	uint8_t *bytes = rt_alloc(COPY_BYTES);
	if (rc == 0 && file < 0)
		rc = rt_err_set(a->err, PANDO_EIO, "%s/%s: cannot open the file for reading", r->conf->data_dir,
			STORE_DB_NAME);
	for (uint64_t offset = 0; rc == 0;) {
		int64_t n = r->fs->ops->pread(r->fs->ctx, file, bytes, COPY_BYTES, offset);
		if (n == 0)
			break;
		if (n < 0)
			rc = rt_err_set(a->err, store_file_code((int)n), "%s/%s: cannot read: %s",
				r->conf->data_dir, STORE_DB_NAME, store_file_text((int)n));
		else
			rc = store_take_piece(take,
				&(struct store_piece){ 1, offset, rt_slice_of(bytes, (size_t)n) },
				&offset, a->err);
	}
	rt_free(bytes);
	if (file >= 0)
		r->fs->ops->close(r->fs->ctx, file);
	if (dir >= 0)
		r->fs->ops->close(r->fs->ctx, dir);
	return rc;
}

/* The new state file, complete and durable under a name of its own. */
static int write_new(struct anew *a)
{
	struct data *r = a->data;
	struct store_take *take = NULL;
	struct store_db *db = NULL;
	struct store_db_meta meta;
	struct store_db_options o = { .create = true, .ids = a->ids };
	char *path = folder_join(r->conf->data_dir, STORE_TAKE_PART);
	int rc = store_take_new(r->fs, r->conf->data_dir, &take, a->err);
	if (rc == 0 && a->old.found) {
		rc = copy_file(a, take);
		if (rc == 0)
			rc = store_take_open(
				take, &(struct store_db_options){ 0 }, &db, &meta, a->err);
	} else if (rc == 0) {
		rc = store_db_open(path, &o, &db, &meta, a->err);
	}
	free(path);
	struct store_cut *cut = store_fold_cut(r->fold);
	if (rc == 0) {
		rc = store_db_write(db, cut, a->err);
		if (rc == 0)
			rc = store_take_adopt(take, db, &a->ids, a->err);
		else
			store_db_close(db);
	}
	store_cut_free(cut);
	store_take_free(take);
	return rc;
}

/* Gives a file of the data folder another name, durably. */
static int rename_file(struct data *r, const char *from, const char *to, struct rt_err *ret_err)
{
	int dir = r->fs->ops->dir_open(r->fs->ctx, r->conf->data_dir, false);
	int rc = dir < 0 ? dir : r->fs->ops->rename(r->fs->ctx, dir, from, to);
	if (rc == 0)
		rc = r->fs->ops->dir_sync(r->fs->ctx, dir);
	if (dir >= 0)
		r->fs->ops->close(r->fs->ctx, dir);
	return rc == 0 ? 0
		       : rt_err_set(ret_err, store_file_code(rc), "%s/%s: cannot rename to %s: %s",
				 r->conf->data_dir, from, to, store_file_text(rc));
}

/* An empty log behind the new state; the old ensemble's, if it is still there, goes aside. */
static int begin_log(struct data *r, const struct disk_meta *m, int number, struct rt_err *ret_err)
{
	struct store_log *log;
	struct store_log_tail tail;
	int count = 0;
	struct store_log_options o = { .segment_bytes = (uint64_t)r->conf->log_segment_bytes,
		.format = store_log_format_for(r->conf->entry_level),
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

/* Root may be doing this: what it makes must belong to who runs the server, as the lock does. */
static int give_to_owner(const struct data *r, int lock_fd, struct rt_err *ret_err)
{
	struct stat st;
	if (geteuid() != 0)
		return 0;
	char *file = folder_join(r->conf->data_dir, FOLDER_ANEW_NAME);
	DIR *d = opendir(r->log_dir);
	bool done = d != NULL && fstat(lock_fd, &st) == 0 &&
		    lchown(file, st.st_uid, st.st_gid) == 0;
	/* the folder itself is among its names */
	for (struct dirent *e; done && (e = readdir(d)) != NULL;)
		if (strcmp(e->d_name, "..") != 0)
			done = fchownat(dirfd(d), e->d_name, st.st_uid, st.st_gid,
				       AT_SYMLINK_NOFOLLOW) == 0;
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

/* From the moment that there is a complete new state file: again after a crash at any point. */
static int put_in_place(struct data *r, int lock_fd, struct rt_err *ret_err)
{
	/* the file last: what belongs to it must not meet the new one */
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
		rc = give_to_owner(r, lock_fd, ret_err);
	for (size_t i = 0; rc == 0 && i < sizeof names / sizeof names[0]; i++)
		if (put_aside(r->conf->data_dir, names[i], number, &count) != 0)
			rc = rt_err_set(ret_err, PANDO_EIO,
				"cannot quarantine the old state file; fix the error above and run "
				"this command again");
	return rc != 0 ? rc : rename_file(r, FOLDER_ANEW_NAME, STORE_DB_NAME, ret_err);
}

static void say_what_is_there(const struct anew *a)
{
	char text[32] = "";
	time_t s = (time_t)(a->time_ms / 1000);
	struct tm tm;
	if (gmtime_r(&s, &tm) != NULL)
		strftime(text, sizeof text, "%F %T", &tm);
	printf("this server has entries up to 0x%llx, the last written at %s UTC; all of them are now "
	       "committed\n"
	       "LOST: any later writes that the other members acknowledged without this server%s\n",
		(unsigned long long)a->index, text,
		a->lacks ? ", and entries that this server had lost and not yet resynced" : "");
}

static int make_new(struct data *r, struct rt_err *ret_err)
{
	struct anew a = { .data = r, .err = ret_err };
	if (folder_differs(r->fs, r->conf->data_dir) != 0)
		return rt_err_set(ret_err, PANDO_EINVAL,
			"%s: this server diverged from the majority of its ensemble, so its data "
			"cannot start a new one; use another member's data directory",
			r->conf->data_dir);
	int rc = copy_settle(r, ret_err);
	if (rc != 0)
		return rc;
	if (getrandom(&a.ids.ensemble_id, sizeof a.ids.ensemble_id, 0) !=
			(ssize_t)sizeof a.ids.ensemble_id ||
		getrandom(&a.ids.folder_id, sizeof a.ids.folder_id, 0) !=
			(ssize_t)sizeof a.ids.folder_id)
		return rt_err_set(ret_err, PANDO_EIO, "cannot get random bytes from the kernel");
	r->fold = store_fold_new();
	feed_init(&a.batch);
	rc = read_old(&a);
	if (rc == 0)
		rc = write_new(&a);
	if (rc == 0)
		rc = rename_file(r, STORE_TAKE_NEXT, FOLDER_ANEW_NAME, ret_err);
	if (rc == 0)
		say_what_is_there(&a);
	feed_done(&a.batch);
	store_db_close(r->db); /* it is about to be renamed */
	r->db = NULL;
	return rc;
}

int begin_new_ensemble(const struct run_conf *conf)
{
	struct data data;
	struct rt_err err;
	int lock_fds[2] = { -1, -1 };
	umask(0077); /* as a server's */
	if (!take_folder(conf, lock_fds))
		return 1;
	data_init(&data, conf, &store_fs_posix, NULL);
	int rc = folder_is_anew(conf->data_dir) ? 0 : make_new(&data, &err);
	if (rc == 0)
		rc = put_in_place(&data, lock_fds[0], &err);
	if (rc == 0)
		printf("%s: created a new ensemble with this server as its only member. Start it "
		       "first, then the others with empty data directories; servers with data from the "
		       "old ensemble are rejected\n",
			conf->data_dir);
	else
		fprintf(stderr, "pandod: %s\n", err.text);
	if (rc == PANDO_ECORRUPT)
		fprintf(stderr,
			"If there is no backup: %sstart and stop this server once as a member of its "
			"ensemble, which quarantines the corrupt files, then run this command again\n",
			access(data.log_dir, F_OK) == 0 ? "" : "create the log directory empty, ");
	data_done(&data);
	return rc == 0 ? 0 : 1;
}
