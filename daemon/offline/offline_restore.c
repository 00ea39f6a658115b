/* --restore: a new ensemble from a backup file, or from another data directory. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/backup/backup.h"
#include "daemon/base/zxid.h"
#include "daemon/offline/offline.h"
#include "daemon/offline/offline_found.h"
#include "daemon/offline/offline_int.h"
#include "daemon/os/os_clock.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"

/* A clock that is further behind the backup than this is wrong, and would give a zxid floor that is too low. */
#define CLOCK_SKEW_MAX_MS 60000

struct restore {
	const struct run_restore *options;
	const char *name; /* of the backup, for messages */
	struct founding *founding;
	struct backup_origin origin;
	struct state_counts before;
	uint64_t nodes;
	uint64_t zxid; /* after which the new ensemble starts */
	int32_t wait_ms;
	bool has_accounts;
};

static int check_clock(const struct restore *v, struct rt_err *ret_err)
{
	int64_t behind_ms = v->origin.time_ms - run_wall_ms();
	if (behind_ms <= CLOCK_SKEW_MAX_MS || v->options->has_after_zxid)
		return 0;
	return rt_err_set(ret_err, PANDO_EINVAL,
		"%s: by this machine's clock the backup was taken %lld s in the future, and the "
		"clock decides where zxids start; set the clock, or give --after-zxid",
		v->name, (long long)(behind_ms / 1000));
}

static int check_disk_space(const struct restore *v, struct rt_err *ret_err)
{
	const struct data *r = founding_data(v->founding);
	int64_t free_bytes = r->fs->ops->free_bytes(r->fs->ctx, r->conf->data_dir);
	if (free_bytes < 0 || v->origin.state_bytes <= (uint64_t)free_bytes)
		return 0;
	return rt_err_set(ret_err, PANDO_ENOSPC,
		"%s: needs %llu MiB, and the disk of %s has %lld MiB free; free some space",
		v->name, (unsigned long long)(v->origin.state_bytes >> 20), r->conf->data_dir,
		(long long)(free_bytes >> 20));
}

/* Verifies the backup, and stages the state file in it. */
static int stage(struct restore *v, FILE *in, const struct secret *key, struct rt_err *ret_err)
{
	struct backup_reader *reader = NULL;
	int rc = backup_reader_open(in, v->name, key, &reader, ret_err);
	if (rc != 0)
		return rc;
	v->origin = backup_reader_header(reader)->origin;
	if (v->options->allow_expansion)
		backup_reader_allow_expansion(reader);
	rc = check_clock(v, ret_err);
	for (struct rt_slice bytes; rc == 0;) {
		rc = backup_reader_next(reader, &bytes, ret_err);
		if (rc != 0 || bytes.len == 0)
			break;
		if (backup_reader_position(reader)->chunks == 1)
			rc = check_disk_space(v, ret_err);
		if (rc == 0)
			rc = founding_append(v->founding, bytes, ret_err);
	}
	backup_reader_free(reader);
	return rc;
}

static int read_backup(struct restore *v, struct rt_err *ret_err)
{
	const struct run_restore *o = v->options;
	struct secret key = { 0 };
	int rc = o->key_file != NULL ? backup_key_read(o->key_file, "--key-file", &key, ret_err)
				     : 0;
	if (rc != 0)
		return rc;
	FILE *in = strcmp(o->file, "-") == 0 ? stdin : fopen(o->file, "rbe");
	if (in == NULL)
		rc = rt_err_set(
			ret_err, PANDO_EIO, "%s: cannot open: %s", o->file, strerror(errno));
	else
		rc = stage(v, in, o->key_file != NULL ? &key : NULL, ret_err);
	if (in != NULL && in != stdin)
		(void)fclose(in);
	secret_done(&key);
	return rc;
}

/* Ends the sessions and the membership, and moves the staged file to the new first zxid. */
static int leave_ensemble(struct restore *v, struct rt_err *ret_err)
{
	struct data *r = founding_data(v->founding);
	struct state_counts after;
	state_counts(node_state(r->node), &v->before);
	v->has_accounts = state_accounts(node_state(r->node)).p != NULL;
	v->wait_ms =
		founding_wait_ms(r->conf, node_state(r->node), v->origin.max_session_timeout_ms);
	int rc = founding_leave_ensemble(v->founding, v->zxid, v->wait_ms, ret_err);
	state_counts(node_state(r->node), &after);
	v->nodes = after.nodes;
	return rc;
}

/* Takes the next server line from the text of /zookeeper/config. */
static bool next_member(struct rt_slice *rest, uint32_t *ret_id, struct rt_slice *ret_line)
{
	size_t prefix = strlen("server.");
	const uint8_t *end = rest->len > 0 ? memchr(rest->p, '\n', rest->len) : NULL;
	const uint8_t *equals = end != NULL ? memchr(rest->p, '=', (size_t)(end - rest->p)) : NULL;
	if (equals == NULL || equals <= rest->p + prefix ||
		!member_parse_id(
			rt_slice_of(rest->p + prefix, (size_t)(equals - rest->p) - prefix), ret_id))
		return false;
	*ret_line = rt_slice_of(equals + 1, (size_t)(end - equals) - 1);
	*rest = rt_slice_of(end + 1, rest->len - (size_t)(end + 1 - rest->p));
	return true;
}

/* A server's own line may have a wildcard for its host. */
static bool is_member(const struct run_conf_member *configured, uint32_t id, struct rt_slice line)
{
	struct rt_slice text = rt_slice_str(configured->text);
	struct member own, other;
	return configured->id == id &&
	       (member_same_address(text, line) ||
		       (member_parse(text, &own, NULL) == 0 &&
			       member_parse(line, &other, NULL) == 0 &&
			       (member_is_anywhere(&own) || member_is_anywhere(&other)) &&
			       own.peer_port == other.peer_port));
}

/* A reconfig leaves the configuration file as it was, so its removed members would return and shut out the added ones.
 * Lines that have no member in common with the backup are a move to other hosts. */
static int check_members(const struct restore *v, const struct data *r, struct rt_err *ret_err)
{
	const struct znode *node =
		state_find(node_state(r->node), rt_slice_str("/zookeeper/config"));
	struct rt_slice rest = node != NULL ? state_node_data(node) : (struct rt_slice){ 0 }, line;
	bool is_shared[RUN_CONF_MEMBERS_MAX] = { false }, has_shared = false;
	AUTO(rt_buf_done) struct rt_buf lines = { .max = SIZE_MAX };
	for (uint32_t id; next_member(&rest, &id, &line);) {
		size_t i = 0;
		while (i < r->conf->member_count && !is_member(&r->conf->members[i], id, line))
			i++;
		if (i < r->conf->member_count)
			has_shared = is_shared[i] = true;
		else
			rt_buf_fmt(&lines, "only in the backup: server.%u=%.*s\n", id,
				(int)line.len, (const char *)line.p);
	}
	for (size_t i = 0; i < r->conf->member_count; i++)
		if (!is_shared[i])
			rt_buf_fmt(&lines, "only in the configuration: server.%u=%s\n",
				r->conf->members[i].id, r->conf->members[i].text);
	bool differs = has_shared && lines.len > 0 && !v->options->new_members;
	if (differs)
		(void)fwrite(lines.p, 1, lines.len, stderr);
	return !differs
		       ? 0
		       : rt_err_set(ret_err, PANDO_EINVAL,
				 "%s: has other members than the configuration; put its lines into "
				 "every member's file, or give --new-members to use those that are there",
				 v->name);
}

/* The node has the state that is staged, whose feature version is `level`. */
static int begin_ensemble(struct restore *v, uint32_t level, struct rt_err *ret_err)
{
	struct data *r = founding_data(v->founding);
	if (state_policy(node_state(r->node)) != NULL && r->conf->entry_level < level)
		return rt_err_set(ret_err, PANDO_EINVAL,
			"%s: holds an access policy, which needs entryLevel=%u; raise that key",
			v->name, level);
	v->zxid = zxid_after_restore(
		v->origin.zxid, v->origin.time_ms, run_wall_ms(), (uint64_t)v->options->after_zxid);
	if (v->zxid > INT64_MAX - UINT32_MAX)
		return rt_err_set(
			ret_err, PANDO_ELIMIT, "%s: there are no zxids left after it", v->name);
	return check_members(v, r, ret_err) ?: leave_ensemble(v, ret_err);
}

static int rewrite_state(struct restore *v, struct rt_err *ret_err)
{
	struct data *r = founding_data(v->founding);
	struct store_db *db = NULL;
	struct store_db_meta meta = { 0 };
	struct state *state = NULL;
	struct rt_err why;
	const struct disk_meta *m = &meta.meta;
	int rc = founding_db(v->founding, &db, &meta, &why);
	if (rc == 0 && (m->applied_index != v->origin.zxid || m->applied_term == 0))
		rc = rt_err_set(&why, PANDO_ECORRUPT, "it does not match the header");
	if (rc == 0)
		rc = start_load(r, db, m, &state, &why);
	if (rc != 0)
		return rt_err_set(
			ret_err, rc, "%s: cannot use the state file in it: %s", v->name, why.text);
	r->node = node_new(&(struct node_config){ .tick_ms = 1000,
				   .applied_term = m->applied_term,
				   .wall_ms = m->time_ms,
				   .level = m->level },
		state);
	return begin_ensemble(v, m->level, ret_err);
}

static int require_usable(const struct run_conf *source, struct rt_err *ret_err)
{
	const char *dir = source->data_dir;
	int rc = folder_require_finished(dir, ret_err);
	if (rc == 0 && !is_there(dir, "log"))
		rc = rt_err_set(ret_err, PANDO_EINVAL,
			"%s has no directory log; name a backup or a data directory, and if that had a "
			"dataLogDir, link the log from there into it",
			dir);
	if (rc == 0 && folder_differs(&store_fs_posix, dir) != 0)
		rc = rt_err_set(ret_err, PANDO_EINVAL,
			"%s: this server diverged from the majority of its ensemble; use another "
			"member's data",
			dir);
	return rc;
}

/* The source stays as it is. It may be any server's. */
static int read_directory(struct restore *v, char *source, char *copy, struct rt_err *ret_err)
{
	struct run_conf from = *founding_data(v->founding)->conf;
	struct staged_data staged;
	struct rt_err why;
	from.data_dir = source;
	from.data_log_dir = NULL;
	from.server_id = 0;
	from.member_count = 0;
	int rc = require_usable(&from, ret_err);
	if (rc != 0)
		return rc;
	int lock_fd = folder_look(&from, ret_err);
	if (lock_fd < 0)
		return PANDO_EBUSY;
	rc = scratch_copy_data(&from, copy, ret_err);
	close(lock_fd);
	if (rc != 0)
		return rc;
	from.data_dir = copy;
	rc = stage_data(&from, v->founding, &staged, &why);
	if (rc != 0)
		return rt_err_set(ret_err, rc, "%s: cannot use these data: %s", v->name, why.text);
	v->origin = staged.origin;
	rc = check_clock(v, ret_err);
	return rc != 0 ? rc : begin_ensemble(v, staged.level, ret_err);
}

static int read_source(struct restore *v, struct rt_err *ret_err)
{
	const struct run_restore *o = v->options;
	char *copy = folder_join(founding_data(v->founding)->conf->data_dir, RESTORE_COPY_NAME);
	int rc;
	scratch_remove(copy); /* of an attempt that was interrupted */
	if (strcmp(o->file, "-") == 0 || !is_there(o->file, ".")) {
		rc = read_backup(v, ret_err);
		rc = rc != 0 ? rc : rewrite_state(v, ret_err);
	} else if (o->key_file != NULL) {
		rc = rt_err_set(ret_err, PANDO_EINVAL,
			"%s is a directory, so the key cannot vouch for it; leave out --key-file",
			v->name);
	} else {
		char *source = rt_strdup(o->file);
		rc = read_directory(v, source, copy, ret_err);
		rt_free(source);
	}
	scratch_remove(copy);
	free(copy);
	return rc;
}

static int restore(struct restore *v, const struct run_conf *conf, struct rt_err *ret_err)
{
	v->options = &conf->restore;
	v->name = strcmp(conf->restore.file, "-") == 0 ? "standard input" : conf->restore.file;
	int rc = founding_open(conf, FOUNDING_EMPTY, &v->founding, ret_err);
	if (rc == 0)
		rc = read_source(v, ret_err);
	if (rc == 0) /* the operator may have restored on other members too */
		rc = folder_mark(
			&store_fs_posix, conf->data_dir, FOLDER_UNCONFIRMED_NAME, 0, ret_err);
	if (rc == 0)
		rc = founding_commit(v->founding, ret_err);
	founding_close(v->founding);
	return rc;
}

static void report(const struct restore *v, const struct run_conf *conf)
{
	AUTO(rt_buf_done) struct rt_buf out = { .max = SIZE_MAX };
	rt_buf_fmt(&out, "restored %llu nodes into %s from ", (unsigned long long)v->nodes,
		conf->data_dir);
	backup_origin_print(&v->origin, &out);
	rt_buf_fmt(&out, "\nsessions ended: %llu; ephemeral nodes deleted: %llu\n",
		(unsigned long long)v->before.sessions, (unsigned long long)v->before.ephemerals);
	rt_buf_fmt(&out,
		"zxids start above 0x%llx; versions and sequence numbers are those of the backup\n",
		(unsigned long long)v->zxid);
	if (v->has_accounts)
		rt_buf_str(&out,
			"passwords, tokens and accounts that were revoked after the backup are valid again; "
			"revoke them once more\n"
			"passwords, tokens and accounts that were added after the backup are gone; "
			"add them again, or their clients cannot log in\n");
	founding_describe_wait(v->wait_ms, &out);
	if (conf->member_count > 1)
		rt_buf_str(&out,
			"start this server first, then the others with empty data directories\n");
	(void)fwrite(out.p, 1, out.len, stdout);
}

int restore_backup(const struct run_conf *conf)
{
	struct restore v = { 0 };
	struct rt_err err;
	if (restore(&v, conf, &err) != 0) {
		fprintf(stderr, "pandod: %s\n", err.text);
		return 1;
	}
	report(&v, conf);
	return 0;
}

int scratch_restore(const struct run_conf *conf, const char *scratch, struct rt_err *ret_err)
{
	struct run_conf to = *conf;
	to.restore.file = conf->data_dir;
	/* Nobody holds a lock on this copy, or compares its zxids. */
	to.restore.no_wait = to.restore.has_after_zxid = to.restore.new_members = true;
	to.data_dir = folder_join(scratch, ".");
	to.data_log_dir = NULL;
	int rc = restore(&(struct restore){ 0 }, &to, ret_err);
	free(to.data_dir);
	return rc;
}
