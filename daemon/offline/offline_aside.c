/* What is done to the data of a server that is stopped: --set-aside, which only renames, and --new-ensemble.
 *
 * A new ensemble begins from a copy of the state file, to which all is applied that the log has. offline_found.h puts
 * it in the place of the old data. */
#include "daemon/offline/offline.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "common/files/durable.h"
#include "daemon/base/history_query.h"
#include "daemon/base/zxid.h"
#include "daemon/disk/store/db/store_copy.h"
#include "daemon/offline/offline_found.h"
#include "daemon/offline/offline_int.h"
#include "daemon/os/os_clock.h"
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

int put_aside(const char *dir, const char *name, int number, int *inout_count)
{
	char *to_folder = aside_folder(dir, number), *from = folder_join(dir, name);
	char *to = folder_join(to_folder, name);
	int rc = 0;
	if (access(from, F_OK) == 0) {
		rc = durable_mkdir(to_folder, 0700);
		if (rc == 0)
			rc = durable_rename(from, to);
		if (rc != 0)
			fprintf(stderr, "pandod: cannot move %s to %s: %s\n", from, to,
				strerror(-rc));
		else
			printf("moved %s to %s\n", from, to);
		*inout_count += rc == 0;
	}
	free(to);
	free(from);
	free(to_folder);
	return rc == 0 ? 0 : -1;
}

int aside_number(const struct run_conf *conf)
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

static bool folder_exists(const struct run_conf *conf)
{
	if (access(conf->data_dir, F_OK) == 0)
		return true;
	fprintf(stderr, "pandod: %s: no such data directory\n", conf->data_dir);
	return false;
}

/* Locks a folder that is there; false, and a word, when it cannot be. */
static bool take_folder(const struct run_conf *conf, int ret_lock_fds[2])
{
	struct rt_err err;
	if (!folder_exists(conf))
		return false;
	if (folder_open(conf, ret_lock_fds, &err) != 0) {
		fprintf(stderr, "pandod: %s\n", err.text);
		return false;
	}
	return true;
}

bool is_there(const char *dir, const char *name)
{
	char *path = folder_join(dir, name);
	bool there = access(path, F_OK) == 0;
	free(path);
	return there;
}

int create_marker(const char *dir, const char *name, struct rt_err *ret_err)
{
	char *path = folder_join(dir, name);
	int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	int rc = fd >= 0 || errno == EEXIST ? durable_sync_name(path) : -errno;
	if (fd >= 0)
		close(fd);
	if (rc != 0)
		rc = rt_err_set(ret_err, store_file_code(rc), "%s: cannot create: %s", path,
			store_file_text(rc));
	free(path);
	return rc;
}

static bool lacks_log(const struct run_conf *conf)
{
	return is_there(conf->data_dir, STORE_DB_NAME) && !is_there(run_conf_log_dir(conf), "log");
}

int require_complete_data(const struct run_conf *conf, struct rt_err *ret_err)
{
	int rc = folder_require_finished(conf->data_dir, ret_err);
	if (rc != 0 || conf->data_log_dir != NULL || !lacks_log(conf))
		return rc;
	return rt_err_set(ret_err, PANDO_EINVAL,
		"%s has a state file but no log; if the server has a dataLogDir, add -c FILE or --set "
		"dataLogDir=DIR; if the log is lost, add --set dataLogDir=%s",
		conf->data_dir, conf->data_dir);
}

/* Whether an interrupted --set-aside got as far as the log. */
static bool has_moved_log(const struct run_conf *conf)
{
	int number = folder_unfinished_aside(conf->data_dir);
	char *aside = aside_folder(run_conf_log_dir(conf), number);
	bool has = number != 0 && is_there(aside, "log");
	free(aside);
	return has;
}

/* Half of the data would be left, and go on being this server's. */
static bool log_is_elsewhere(const struct run_conf *conf)
{
	const char *dir = conf->data_dir, *log_dir = run_conf_log_dir(conf);
	bool said = conf->data_log_dir != NULL && strcmp(log_dir, dir) == 0;
	if (said || !lacks_log(conf) || has_moved_log(conf))
		return false;
	fprintf(stderr,
		"pandod: %s: no log found, and the log must be quarantined together with the state "
		"file; give its location with --set dataLogDir=DIR, or, if the log is lost, use --set "
		"dataLogDir=%s\n",
		log_dir, dir);
	return true;
}

/* The marker keeps a server from starting on half of the data, and a repeat from splitting them over two places. */
static int mark_unfinished(const char *dir, int number, bool is_unfinished)
{
	struct rt_buf name;
	struct rt_err err;
	rt_buf_init(&name, 64);
	rt_buf_fmt(&name, "aside-%d" FOLDER_UNFINISHED_SUFFIX "%c", number, 0);
	int rc = is_unfinished ? create_marker(dir, (char *)name.p, &err)
			       : folder_unmark(&store_fs_posix, dir, (char *)name.p, &err);
	if (rc != 0)
		fprintf(stderr, "pandod: %s\n", err.text);
	rt_buf_done(&name);
	return rc;
}

int set_data_aside(const struct run_conf *conf)
{
	/* the mark last: until then the folder must not serve */
	static const char *const names[] = { "state.db", "state.db-wal", "state.db-journal",
		HISTORY_FILE_NAME HISTORY_VALUES_SUFFIX, HISTORY_FILE_NAME "-wal",
		HISTORY_FILE_NAME, "state.part", "state.next", RESTORE_COPY_NAME, FOLDER_ANEW_NAME,
		FOLDER_BEGAN_WITH_LOGINS_NAME, FOLDER_CLAIMED_NAME, FOLDER_UNCONFIRMED_NAME, FOLDER_DIFFERS_NAME };
	int lock_fds[2] = { -1, -1 }, count = 0;
	if (log_is_elsewhere(conf) || !take_folder(conf, lock_fds))
		return 1;
	int resumed = folder_unfinished_aside(conf->data_dir);
	int number = resumed != 0 ? resumed : aside_number(conf);
	int rc = mark_unfinished(conf->data_dir, number, true);
	/* A repeated bootstrap leaves this file, which would let the emptied server start a second tree. */
	if (rc == 0)
		rc = put_aside(conf->data_dir, FOLDER_INITIALIZE_NAME, number, &count);
	if (rc == 0)
		rc = put_aside(run_conf_log_dir(conf), "log", number, &count);
	for (size_t i = 0; rc == 0 && i < sizeof names / sizeof names[0]; i++)
		rc = put_aside(conf->data_dir, names[i], number, &count);
	if (rc == 0)
		rc = mark_unfinished(conf->data_dir, number, false);
	if (rc == 0)
		printf(count == 0 && resumed == 0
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
	uint64_t index;           /* of the last entry that there is */
	uint64_t max_index;       /* later ones are not applied */
	int64_t time_ms;          /* its stamp */
	struct store_log_ids had; /* those that it had */
	bool lacks;               /* entries that it had acknowledged itself */
	int32_t wait_ms;
	struct store_db *staged; /* after stage_file */
};

static int read_entry(void *arg, const struct store_log_record *record)
{
	struct anew *a = arg;
	if (record->kind == DISK_RECORD_KIND_RESET)
		node_recover_reset(a->data->node);
	if (record->kind != DISK_RECORD_KIND_ENTRY || record->index > a->max_index)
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
		.format = STORE_LOG_FORMAT,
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
				   .never_starts = true,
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
	return rc;
}

/* The old state file as it is, everything in its WAL included. */
static int copy_file(struct anew *a, struct founding *f)
{
	struct data *r = a->data;
	int rc = store_db_checkpoint(r->db, true, a->err);
	int dir = rc == 0 ? r->fs->ops->dir_open(r->fs->ctx, r->conf->data_dir, false) : -1;
	int file = dir >= 0 ? r->fs->ops->open(r->fs->ctx, dir, STORE_DB_NAME, false) : -1;
	uint8_t *bytes = rt_alloc(COPY_BYTES);
	if (rc == 0 && file < 0)
		rc = rt_err_set(a->err, PANDO_EIO, "%s/%s: cannot open the file for reading",
			r->conf->data_dir, STORE_DB_NAME);
	for (uint64_t offset = 0; rc == 0;) {
		int64_t n = r->fs->ops->pread(r->fs->ctx, file, bytes, COPY_BYTES, offset);
		if (n == 0)
			break;
		if (n < 0)
			rc = rt_err_set(a->err, store_file_code((int)n), "%s/%s: cannot read: %s",
				r->conf->data_dir, STORE_DB_NAME, store_file_text((int)n));
		else
			rc = founding_append(f, rt_slice_of(bytes, (size_t)n), a->err);
		offset += (uint64_t)n;
	}
	rt_free(bytes);
	if (file >= 0)
		r->fs->ops->close(r->fs->ctx, file);
	if (dir >= 0)
		r->fs->ops->close(r->fs->ctx, dir);
	return rc;
}

static int stage_file(struct anew *a, struct founding *f)
{
	struct store_db_meta meta;
	int rc = a->old.found ? copy_file(a, f) : 0;
	return rc != 0 ? rc : founding_db(f, &a->staged, &meta, a->err);
}

static int leave_ensemble(struct anew *a, struct founding *f)
{
	struct data *r = a->data;
	if (!needs_others(a))
		return rt_err_set(a->err, PANDO_EINVAL,
			"%s: this server is already a quorum by itself and does not need "
			"--new-ensemble; start it normally",
			r->conf->data_dir);
	int rc = stage_file(a, f);
	if (rc != 0)
		return rc;
	a->wait_ms = founding_wait_ms(r->conf, node_state(r->node), 0);
	/* Clients have seen what is lost here: no number of it may come again, so that they come back, and whoever
	 * compares such numbers goes on being right. ZooKeeper's begin a new epoch likewise. */
	return founding_leave_ensemble(
		f, zxid_after_new_ensemble(a->index, run_wall_ms()), a->wait_ms, a->err);
}

static int write_new(struct anew *a, struct founding *f)
{
	struct store_cut *cut = store_fold_cut(a->data->fold);
	int rc = stage_file(a, f);
	if (rc == 0 && cut != NULL)
		rc = store_db_write(a->staged, cut, a->err);
	store_cut_free(cut);
	return rc;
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
	struct rt_buf out;
	rt_buf_init(&out, SIZE_MAX);
	rt_buf_str(&out, "passwords and tokens that those writes revoked work again\n");
	founding_describe_wait(a->wait_ms, &out);
	(void)fwrite(out.p, 1, out.len, stdout);
	rt_buf_done(&out);
}

static int make_new(struct founding *f, struct rt_err *ret_err)
{
	struct data *r = founding_data(f);
	struct anew a = { .data = r, .err = ret_err, .max_index = UINT64_MAX };
	if (folder_differs(r->fs, r->conf->data_dir) != 0)
		return rt_err_set(ret_err, PANDO_EINVAL,
			"%s: this server diverged from the majority of its ensemble, so its data "
			"cannot start a new one; use another member's data directory",
			r->conf->data_dir);
	int rc = require_complete_data(r->conf, ret_err);
	if (rc == 0)
		rc = copy_settle(r, ret_err);
	if (rc != 0)
		return rc;
	feed_init(&a.batch);
	rc = read_old(&a);
	if (rc == 0)
		rc = leave_ensemble(&a, f);
	if (rc == 0)
		say_what_is_there(&a);
	feed_done(&a.batch);
	return rc;
}

/* Initializes a->data and a->batch, even if it fails. */
static int read_copy(struct anew *a, const struct run_conf *from)
{
	data_init(a->data, from, &store_fs_posix, NULL);
	a->data->fold = store_fold_new();
	feed_init(&a->batch);
	int rc = copy_settle(a->data, a->err);
	return rc != 0 ? rc : read_old(a);
}

int stage_data(const struct run_conf *from, struct founding *f, struct staged_data *ret,
	struct rt_err *ret_err)
{
	struct data old;
	struct anew a = { .data = &old, .err = ret_err, .max_index = UINT64_MAX };
	int rc = read_copy(&a, from);
	if (rc == 0)
		node_seal(old.node, &a.batch);
	if (rc == 0 && a.batch.mark.term == 0)
		rc = rt_err_set(ret_err, PANDO_EINVAL, "its server never had a tree");
	if (rc == 0)
		rc = write_new(&a, f);
	if (rc == 0) {
		uint32_t id = a.had.server_id == STORE_MEMBER_ZERO ? 0 : a.had.server_id;
		*ret = (struct staged_data){
			.origin = { .server_id = id, .zxid = a.index, .time_ms = a.time_ms },
			.level = a.batch.mark.level
		};
		founding_data(f)->node = old.node;
		old.node = NULL;
	}
	feed_done(&a.batch);
	data_done(&old);
	return rc;
}

int found_standalone(const struct run_conf *from, const struct run_conf *to, int64_t zxid,
	int64_t *ret_zxid, struct rt_err *ret_err)
{
	struct data old;
	struct founding *f = NULL;
	struct anew a = { .data = &old, .err = ret_err, .max_index = (uint64_t)zxid };
	int rc = read_copy(&a, from);
	if (rc == 0)
		rc = founding_open(to, FOUNDING_EMPTY, &f, ret_err);
	if (rc == 0) {
		node_forget_members(
			old.node, (a.index > a.max_index ? a.index : a.max_index) + 1, &a.batch);
		fold_batch(&a);
		rc = write_new(&a, f);
	}
	if (rc == 0)
		rc = founding_commit(f, ret_err);
	if (rc == 0)
		*ret_zxid = (int64_t)a.index;
	founding_close(f);
	feed_done(&a.batch);
	data_done(&old);
	return rc;
}

int begin_new_ensemble(const struct run_conf *conf)
{
	struct founding *f = NULL;
	struct rt_err err;
	if (!folder_exists(conf))
		return 1;
	int rc = founding_open(conf, FOUNDING_REPLACE, &f, &err);
	if (rc == 0 && !founding_is_staged(f))
		rc = make_new(f, &err);
	if (rc == 0)
		rc = founding_commit(f, &err);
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
			is_there(run_conf_log_dir(conf), "log")
				? ""
				: "create the log directory empty, ");
	founding_close(f);
	return rc == 0 ? 0 : 1;
}
