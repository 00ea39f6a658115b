/* How an empty data directory comes to belong to an ensemble. */
#include "daemon/disk/data/data_int.h"

#include <stdlib.h>
#include <string.h>

#include "daemon/disk/store/log/store_log_discard.h"
#include "schema/runtime/rt_hash.h"

/* A server that joins must never vote before its log is complete. Its hard state says so, but is
 * written after the log is created, and a crash between the two would make it look like a founder.
 * So the second half of its directory's id is the first half of the ensemble's. */
#define HALF (STORE_LOG_ID_BYTES / 2)

static bool has_joined(const struct store_log_ids *ids)
{
	return memcmp(ids->folder_id + HALF, ids->ensemble_id, HALF) == 0;
}

bool start_may_found(const struct data *r)
{
	if (r->join)
		return false;
	/* A server with a log has already used up its initialize file, on a bootstrap that did not complete. */
	return r->conf->db_autocreate || r->log != NULL ||
	       folder_has(r->fs, r->conf->data_dir, FOLDER_INITIALIZE_NAME);
}

static bool is_majority_alone(const struct run_conf *conf)
{
	for (size_t i = 0; i < conf->member_count; i++)
		if (!conf->members[i].observer && conf->members[i].id != conf->server_id)
			return false;
	return true;
}

bool start_is_unconfirmed(const struct data *r)
{
	return !is_majority_alone(r->conf) &&
	       folder_has(r->fs, r->conf->data_dir, FOLDER_UNCONFIRMED_NAME);
}

/* A tree that has been served must stay in service when members are added. */
static int confirm_if_alone(const struct data *r, struct rt_err *ret_err)
{
	if (!is_majority_alone(r->conf) ||
		!folder_has(r->fs, r->conf->data_dir, FOLDER_UNCONFIRMED_NAME))
		return 0;
	return folder_unmark(r->fs, r->conf->data_dir, FOLDER_UNCONFIRMED_NAME, ret_err);
}

/* Removes the initialize file, which would otherwise let the next wipe begin a second tree. */
static int use_up_initialize(const struct data *r, struct rt_err *ret_err)
{
	if (r->conf->db_autocreate)
		return 0;
	return folder_unmark(r->fs, r->conf->data_dir, FOLDER_INITIALIZE_NAME, ret_err);
}

/* The state file that is to be made belongs to the log's ensemble. */
static int adopt_state_file(struct data *r, struct rt_err *ret_err)
{
	struct store_db_meta meta;
	store_db_close(r->db);
	r->db = NULL;
	int rc = start_open_state(r, &r->tail.ids, &meta, ret_err);
	return rc != 0 ? rc : use_up_initialize(r, ret_err);
}

static int discard_log(struct data *r, struct rt_err *ret_err)
{
	ASSERT(r->tail.hard_state.term == 0 && r->tail.last_term == 0);
	/* This log is the only trace of the initialize file, and a crash may come before the next log exists. */
	if (!r->join && !r->conf->db_autocreate) {
		int rc = folder_mark(r->fs, r->conf->data_dir, FOLDER_INITIALIZE_NAME, 0, ret_err);
		if (rc != 0)
			return rc;
	}
	store_log_close(r->log);
	r->log = NULL;
	return store_log_discard(r->fs, r->log_dir, ret_err);
}

static int create_log(struct data *r, const uint8_t ensemble_id[STORE_LOG_ID_BYTES], bool join,
	struct rt_err *ret_err)
{
	struct store_log_options o = start_log_options(r->conf);
	o.create = true;
	memcpy(o.ids.ensemble_id, ensemble_id, sizeof o.ids.ensemble_id);
	memcpy(o.ids.folder_id, r->tail.ids.folder_id, sizeof o.ids.folder_id);
	if (join)
		memcpy(o.ids.folder_id + HALF, ensemble_id, HALF);
	int rc = start_random(&o.seed, sizeof o.seed, ret_err);
	return rc != 0 ? rc : store_log_open(r->fs, r->log_dir, &o, &r->log, &r->tail, ret_err);
}

/* An operator who replaces ZooKeeper with pandod and keeps the configuration must not end up serving an empty tree. */
static int refuse_beside_zookeeper(const struct data *r, struct rt_err *ret_err)
{
	if (r->conf->ignore_zookeeper_data || r->log != NULL)
		return 0;
	char *path = folder_of_zookeeper(r->conf);
	if (path == NULL)
		return 0;
	int rc = rt_err_set(ret_err, PANDO_EINVAL,
		"%s holds ZooKeeper's data, which pandod does not read by itself, and it will not "
		"start an empty tree in their place: import them with pandod --import-zookeeper, or "
		"set ignoreZooKeeperData=true",
		path);
	free(path);
	return rc;
}

static void warn_of_zookeeper(const struct data *r)
{
	char *path = r->conf->ignore_zookeeper_data ? NULL : folder_of_zookeeper(r->conf);
	if (path != NULL)
		say(RUN_CONF_WARN,
			"%s holds ZooKeeper's data; pandod neither reads nor changes them", path);
	free(path);
}

/* No client without a login has ever used such a tree, so the Helm chart may close it however late it gets to that. */
static int record_origin(struct data *r, bool join, struct rt_err *ret_err)
{
	const char *dir = r->conf->data_dir, *name = FOLDER_BEGAN_WITH_LOGINS_NAME;
	bool is_so = !join && !r->conf->db_autocreate && run_conf_required_schemes(r->conf) != NULL;
	if (atomic_exchange(&r->gauges.began_with_logins, is_so) == is_so)
		return 0;
	return is_so ? folder_mark(r->fs, dir, name, 0, ret_err)
		     : folder_unmark(r->fs, dir, name, ret_err);
}

int start_begin(struct data *r, const uint8_t ensemble_id[STORE_LOG_ID_BYTES], bool join,
	struct rt_err *ret_err)
{
	/* the initialize file may have appeared since the start */
	int rc = (join ? 0 : refuse_beside_zookeeper(r, ret_err))
			 ?: record_origin(r, join, ret_err);
	if (rc != 0)
		return rc;
	r->needs_ensemble = false;
	r->join = join;
	if (r->log != NULL && memcmp(ensemble_id, r->tail.ids.ensemble_id, STORE_LOG_ID_BYTES) != 0)
		rc = discard_log(r, ret_err);
	if (rc == 0 && r->log == NULL)
		rc = create_log(r, ensemble_id, join, ret_err);
	return rc != 0 ? rc : adopt_state_file(r, ret_err);
}

static int begin_standalone(struct data *r, struct rt_err *ret_err)
{
	uint8_t ensemble_id[STORE_LOG_ID_BYTES];
	if (!start_may_found(r))
		return rt_err_set(ret_err, PANDO_ENOENT,
			"%s is empty and db.autocreate is false: restore its data, or create the file "
			"%s/%s to start a new tree",
			r->conf->data_dir, r->conf->data_dir, FOLDER_INITIALIZE_NAME);
	int rc = start_random(ensemble_id, sizeof ensemble_id, ret_err);
	return rc != 0 ? rc : start_begin(r, ensemble_id, false, ret_err);
}

int start_settle(struct data *r, bool has_state_file, struct rt_err *ret_err)
{
	const struct store_log_tail *tail = &r->tail;
	bool blank = !has_state_file && tail->hard_state.term == 0 && tail->last_term == 0;
	int rc = start_may_found(r) ? refuse_beside_zookeeper(r, ret_err) : 0;
	if (rc == 0)
		rc = confirm_if_alone(r, ret_err);
	if (rc != 0)
		return rc;
	warn_of_zookeeper(r);
	atomic_store(&r->gauges.began_with_logins,
		folder_has(r->fs, r->conf->data_dir, FOLDER_BEGAN_WITH_LOGINS_NAME));
	r->join = tail->hard_state.mend_index != 0 ||
		  (blank && r->log != NULL && has_joined(&tail->ids));
	/* A joiner that has never heard of a term looks again: what it joined may be gone (B8 in node_meet.h). */
	r->needs_ensemble = r->conf->peer_port != 0 && blank &&
			    (!r->join || has_joined(&tail->ids));
	if (r->needs_ensemble)
		return 0;
	/* the id of an unused log may be that of an ensemble, which has its own history elsewhere */
	if (r->log == NULL || (blank && !r->join))
		return begin_standalone(r, ret_err);
	return has_state_file ? use_up_initialize(r, ret_err) : adopt_state_file(r, ret_err);
}

void start_admit(const struct data *r, const struct admit_hooks *hooks, struct admit *ret)
{
	const struct run_conf *conf = r->conf;
	struct admit_config config = { .server_id = (uint32_t)conf->server_id,
		.life = rt_hash_u64(r->hash_seed, 2), /* the seed itself must stay secret */
		.level = (uint32_t)conf->entry_level,
		.initial_zxid = (uint64_t)conf->initial_zxid,
		.joined = r->log != NULL && has_joined(&r->tail.ids),
		.rejoins = r->needs_ensemble && r->join,
		.unconfirmed = start_is_unconfirmed(r),
		.wait_ms = conf->bootstrap_wait_ms,
		.line_count = (uint32_t)conf->member_count,
		.hooks = *hooks };
	for (size_t i = 0; i < conf->member_count; i++) {
		const struct run_conf_member *m = &conf->members[i];
		config.lines[i] = (struct admit_line){ m->id, !m->observer, rt_slice_str(m->text) };
	}
	admit_init(ret, &config);
}
