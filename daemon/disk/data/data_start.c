/* A start: the state file's rows, then the log's entries behind them, through the same apply as live ones.
 *
 * First, a snapshot installation that a crash interrupted is finished or discarded. Backpressure bounds the number
 * of entries to replay. They are flushed in several batches, so a server that is killed repeatedly still makes
 * progress. If the start is slow, run_early.c answers four-letter commands meanwhile. */
#include "daemon/disk/data/data_int.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include "daemon/disk/data/data_members.h"
#include "daemon/disk/store/db/store_copy.h"
#include "schema/runtime/rt_mem.h"

#define PROGRESS_MS 2000
#define TICK_MIN_MS 20
_Static_assert(DISK_OLDEST_LEVEL == 11 && DISK_LEVEL == 13,
	"the range and default of the key entryLevel");

static uint32_t stored_id(const struct run_conf *conf)
{
	bool member_zero = conf->server_id == 0 && run_conf_self(conf) != NULL;
	return member_zero ? STORE_MEMBER_ZERO : (uint32_t)conf->server_id;
}
_Static_assert(RUN_CONF_MEMBERS_MAX == NODE_MEMBERS_MAX, "all server lines may be members");

void start_progress(int64_t *said_ms, const char *what, uint64_t n, uint64_t index)
{
	if (run_now_ms() - *said_ms < PROGRESS_MS)
		return;
	*said_ms = run_now_ms();
	say(RUN_CONF_INFO, "%s: %llu so far, at 0x%llx", what, (unsigned long long)n,
		(unsigned long long)index);
}

/* Reading the log back. */
struct recovery {
	struct data *data;
	struct rt_err *ret_err;
	int64_t said_ms;
	uint64_t entries;
	struct feed_batch batch;
	struct data_history history;
};

uint64_t start_count_nodes(const struct state *state)
{
	struct state_counts counts;
	state_counts(state, &counts);
	return counts.nodes;
}

struct store_write *start_cut(struct data *r)
{
	struct store_write *w = rt_calloc(1, sizeof *w);
	w->cut = store_fold_cut(r->fold);
	struct state_counts counts;
	state_counts(node_state(r->node), &counts);
	w->nodes = counts.nodes;
	w->live_bytes = (counts.nodes + counts.sessions + counts.ended) * STORE_DB_ROW_BYTES +
			counts.data_bytes + counts.acl_bytes + counts.result_bytes;
	return w;
}

void start_queue_cut(struct data *r, struct store_write *w)
{
	struct run_recovered *c = &r->recovered;
	c->rows += store_cut_rows(w->cut);
	c->bytes += store_cut_bytes(w->cut);
	c->changes += store_cut_changes(w->cut);
	if (c->last != NULL)
		c->last->letter.next = &w->letter;
	else
		c->first = w;
	c->last = w;
}

struct store_write *start_next_cut(struct data *r)
{
	struct run_recovered *c = &r->recovered;
	struct store_write *w = c->first;
	if (w == NULL)
		return NULL;
	c->first = (struct store_write *)w->letter.next;
	if (c->first == NULL)
		c->last = NULL;
	w->letter.next = NULL;
	c->rows -= store_cut_rows(w->cut);
	c->bytes -= store_cut_bytes(w->cut);
	c->changes -= store_cut_changes(w->cut);
	return w;
}

static void recovery_flush(struct recovery *v)
{
	struct data *r = v->data;
	if (node_applied_index(r->node) == 0)
		return; /* nothing yet: what every new tree has goes with the first entry */
	heap_look();
	node_seal(r->node, &v->batch);
	srv_ring_add(r->ring, &v->batch);
	key_history_add(&r->key_history, &v->batch, node_state(r->node));
	store_fold_add(r->fold, &v->batch);
	taps_consume(r, &v->batch);
	feed_clear(&v->batch);
	data_taps_prepare(r, &v->batch);
	if (store_fold_rows(r->fold) >= flow_cut_rows(&r->limits, r->stored_nodes))
		start_queue_cut(r, start_cut(r));
}

_Static_assert(STORE_LOG_AHEAD <= STATE_EXPECT_MAX, "the node looks for all of them at once");

static void expect_records(void *arg, const struct rt_slice *payloads, uint32_t count)
{
	struct recovery *v = arg;
	data_history_next_batch(&v->history);
	node_expect(v->data->node, payloads, count);
}

static int recover_record(void *arg, const struct store_log_record *record)
{
	struct recovery *v = arg;
	data_history_add(&v->history, v->data->conf, record);
	if (record->kind == DISK_RECORD_KIND_RESET)
		node_recover_reset(v->data->node);
	if (record->kind != DISK_RECORD_KIND_ENTRY)
		return 0;
	int rc = node_recover(
		v->data->node, record->index, record->term, record->payload, &v->batch, v->ret_err);
	if (rc == 0 && (++v->entries % LIMIT_APPLY_ENTRIES == 0 || feed_is_full(&v->batch))) {
		recovery_flush(v);
		start_progress(
			&v->said_ms, "replaying the log, entries", v->entries, record->index);
	}
	return rc;
}

/* What the last life wrote may have been on its way to the disk when it ended: SQLite reads it back, but a crash of the
 * machine would still lose it. */
static int make_state_durable(void *arg, struct rt_err *ret_err)
{
	const struct recovery *v = arg;
	return store_db_checkpoint(v->data->db, false, ret_err);
}

int start_random(void *p, size_t n, struct rt_err *ret_err)
{
	if (getrandom(p, n, 0) == (ssize_t)n)
		return 0;
	return rt_err_set(
		ret_err, PANDO_EIO, "the kernel gives no random bytes: %s", strerror(errno));
}

/* What was found, without the advice for a server that is alone, which stands behind it. */
static const char *finding(struct rt_err *err)
{
	char *advice = strstr(err->text, ". "), *other = strstr(err->text, "; ");
	if (advice == NULL || (other != NULL && other < advice))
		advice = other;
	if (advice != NULL)
		*advice = '\0';
	return err->text;
}

bool start_has_others(const struct run_conf *conf) { return conf->member_count > 1; }

struct store_log_options start_log_options(const struct run_conf *conf)
{
	return (struct store_log_options){
		.segment_bytes = (uint64_t)conf->log_segment_bytes,
		.format = STORE_LOG_FORMAT,
		.unsafe_no_sync = conf->unsafe_no_fsync,
		.ids.server_id = stored_id(conf),
		.begin_index = (uint64_t)conf->initial_zxid,
		.mend = start_has_others(conf),
	};
}

/* Where there is neither a log nor a state file, r->log stays NULL. */
static int open_log(struct data *r, const struct store_db_meta *state, struct recovery *v,
	struct rt_err *ret_err)
{
	struct store_log_options o = start_log_options(r->conf);
	o.visit = recover_record;
	o.ahead = expect_records;
	o.arg = v;
	if (state->found) {
		memcpy(o.ids.ensemble_id, state->meta.ensemble_id, sizeof o.ids.ensemble_id);
		memcpy(o.ids.folder_id, state->meta.folder_id, sizeof o.ids.folder_id);
		o.have_index = state->meta.applied_index;
		o.have_term = state->meta.applied_term;
		o.before_mending = make_state_durable;
	}
	int rc = start_random(&o.seed, sizeof o.seed, ret_err);
	if (rc != 0)
		return rc;
	rc = store_log_open(r->fs, r->log_dir, &o, &r->log, &r->tail, ret_err);
	if (rc == 0 && r->tail.damaged)
		say(RUN_CONF_ERROR,
			"the log is corrupt; it is truncated after entry 0x%llx and will be repaired from the other "
			"members; the corrupt part is kept as damaged-N in %s: %s",
			(unsigned long long)r->tail.last_index, r->log_dir, finding(ret_err));
	if (rc != PANDO_ENOENT || state->found)
		return rc;
	/* a new server: a folder that is like no other */
	r->tail = (struct store_log_tail){ .ids = o.ids };
	return start_random(r->tail.ids.folder_id, sizeof r->tail.ids.folder_id, ret_err);
}

/* SQLite would say no more than "I/O error". */
static int may_use(const char *path, const char *suffix, struct rt_err *ret_err)
{
	struct rt_buf b;
	rt_buf_init(&b, 64u << 10);
	rt_buf_fmt(&b, "%s%s", path, suffix);
	rt_buf_char(&b, '\0');
	const char *file = (const char *)b.p;
	int rc = 0;
	struct stat st;
	/* who looks with --check-data, perhaps as root, may leave an empty WAL that is not this user's */
	if (*suffix != '\0' && stat(file, &st) == 0 && st.st_size == 0)
		(void)unlink(file);
	if (access(file, F_OK) == 0 && access(file, R_OK | W_OK) != 0)
		rc = rt_err_set(ret_err, PANDO_EACCES,
			"%s: %s; make it readable and writable for user %u, who runs pandod", file,
			strerror(errno), (unsigned)geteuid());
	rt_buf_done(&b);
	return rc;
}

/* Opened only to be read: who it belongs to is known only after the log, when there is no state file yet. */
int start_open_state(struct data *r, const struct store_log_ids *ids, struct store_db_meta *ret,
	struct rt_err *ret_err)
{
	const struct run_conf *conf = r->conf;
	char *path = folder_join(conf->data_dir, STORE_DB_NAME);
	struct store_db_options o = {
		.create = ids != NULL,
		.unsafe_no_sync = conf->unsafe_no_fsync,
		.ids.server_id = stored_id(conf),
		.vfs = r->vfs,
		.pace = store_pace,
		.pace_arg = r,
	};
	if (ids != NULL)
		o.ids = *ids;
	int rc = may_use(path, "", ret_err);
	if (rc == 0)
		rc = may_use(path, "-wal", ret_err);
	if (rc == 0)
		rc = store_db_open(path, &o, &r->db, ret, ret_err);
	free(path);
	return rc;
}

int start_set_aside(struct data *r, struct rt_err *inout_err)
{
	say(RUN_CONF_ERROR,
		"the state file is corrupt and will be rebuilt from the log or the other members; it is kept as "
		"%s: %s",
		STORE_DAMAGED_NAME, finding(inout_err));
	return store_take_aside(r->fs, r->conf->data_dir, inout_err);
}

/* The state file's rows into a new state; a damaged file is as good as none where others have the state. */
static int read_state(struct data *r, struct store_db_meta *ret_meta, struct state **ret_state,
	struct rt_err *ret_err)
{
	int rc = start_open_state(r, NULL, ret_meta, ret_err);
	if (rc == 0 && ret_meta->found)
		rc = start_load(r, r->db, &ret_meta->meta, ret_state, ret_err);
	if (rc == PANDO_ECORRUPT && start_has_others(r->conf)) {
		store_db_close(r->db);
		r->db = NULL;
		atomic_store(&r->gauges.corrupt_files, 1);
		rc = start_set_aside(r, ret_err);
		if (rc == 0)
			rc = start_open_state(r, NULL, ret_meta, ret_err);
	}
	if (rc == 0 && !ret_meta->found)
		*ret_state = state_new(r->hash_seed);
	return rc;
}

struct node_event start_event(const struct data *r)
{
	const struct store_log_tail *tail = &r->tail;
	return (struct node_event){ .kind = NODE_START,
		.ensemble_id = tail->ids.ensemble_id,
		.folder_id = tail->ids.folder_id,
		.damaged = r->join,
		.index = tail->last_index,
		.hs = { tail->hard_state.term, tail->hard_state.vote, tail->hard_state.mend_index,
			tail->hard_state.mend_term } };
}

static void create_node(struct data *r, struct node_config *config,
	const struct store_db_meta *meta, struct state *state)
{
	const struct run_conf *conf = r->conf;
	struct rt_buf members, lines;
	rt_buf_init(&members, 1u << 20);
	rt_buf_init(&lines, 1u << 20);
	int64_t members_zxid;
	config->members = state_members(state, &members_zxid);
	config->members_index = (uint64_t)members_zxid;
	if (config->members.p == NULL && conf->member_count > 0) {
		/* nobody in an ensemble is without a number */
		data_first_members(conf, meta->found && meta->meta.server_id == 0, &members);
		config->members = rt_slice_of(members.p, members.len);
	}
	data_server_lines(conf, &lines);
	config->lines = rt_slice_of(lines.p, lines.len);
	config->reconfig_enabled = conf->reconfig_enabled;
	config->leader_priority = (uint32_t)conf->leader_priority;
	r->node = node_new(config, state);
	rt_buf_done(&members);
	rt_buf_done(&lines);
}

/* Only its log tells that a server with an id has been standalone. */
static void grow_if_standalone(struct data *r, const struct data_history *history)
{
	if (!start_has_others(r->conf) || state_members(node_state(r->node), NULL).p != NULL ||
		!data_history_is_standalone(history, r->conf, &r->tail))
		return;
	struct rt_buf members;
	rt_buf_init(&members, 1u << 20);
	data_first_members(r->conf, true, &members);
	node_recover_members(r->node, rt_slice_of(members.p, members.len));
	rt_buf_done(&members);
	say(RUN_CONF_INFO, "this server has been standalone; it is the only voter until the other "
			   "members have caught up");
}

int start_recover(struct data *r, struct rt_err *ret_err)
{
	const struct run_conf *conf = r->conf;
	struct node_config config = {
		.server_id = (uint32_t)conf->server_id,
		.tick_ms = conf->tick_time_ms / 10 < TICK_MIN_MS
				   ? TICK_MIN_MS
				   : (uint32_t)(conf->tick_time_ms / 10),
		.heartbeat_ms = conf->heartbeat_interval_ms,
		.election_ms = conf->election_timeout_ms,
		.budget = r->budget,
		.level_max = (uint32_t)conf->entry_level,
		.entry_flags = (uint16_t)((conf->ttl_nodes ? DISK_ENTRY_FLAG_TTL : 0) |
					  (conf->enforce_quota ? DISK_ENTRY_FLAG_QUOTA : 0)),
		.expire_every_ms = conf->container_check_interval_ms,
		.expire_per_minute = conf->container_max_per_minute,
		.never_used_ms = conf->container_max_never_used_ms,
		.never_expires = conf->inspect,
		.differs_index = folder_differs(r->fs, conf->data_dir),
		.displaced = folder_has(r->fs, conf->data_dir, FOLDER_CLAIMED_NAME),
		.unconfirmed = start_is_unconfirmed(r),
	};
	for (size_t i = 0; i < conf->member_count; i++)
		config.configured_voters += !conf->members[i].observer;
	struct store_db_meta meta;
	struct state *state = NULL;
	int rc = start_random(&r->hash_seed, sizeof r->hash_seed, ret_err);
	config.hash_seed = r->hash_seed;
	if (rc == 0)
		rc = folder_require_finished(conf->data_dir, ret_err);
	if (rc == 0)
		rc = copy_settle(r, ret_err);
	if (rc == 0)
		rc = read_state(r, &meta, &state, ret_err);
	if (rc != 0)
		return rc;
	r->stored_nodes = meta.found ? start_count_nodes(state) : 0;
	config.level = meta.found ? meta.meta.level : 0;
	config.wall_ms = meta.found ? meta.meta.time_ms : 0;
	config.applied_term = meta.found ? meta.meta.applied_term : 0;
	create_node(r, &config, &meta, state);
	r->fold = store_fold_new();
	r->ring = srv_ring_new(
		r->budget.watch_history_bytes, r->hash_seed, (int64_t)node_applied_index(r->node));
	key_history_init(&r->key_history, r->budget.key_history_bytes, node_state(r->node));
	struct recovery v = { .data = r, .ret_err = ret_err, .said_ms = run_now_ms() };
	feed_init(&v.batch);
	taps_begin(r, config.wall_ms);
	data_taps_prepare(r, &v.batch);
	rc = open_log(r, &meta, &v, ret_err);
	if (rc == PANDO_ECORRUPT && !meta.found) {
		struct rt_err log_err = *ret_err;
		rt_err_set(ret_err, rc, "%s (there is no state.db in %s, or an empty one)",
			log_err.text, conf->data_dir);
	}
	if (rc == 0) {
		/* A server that finds the damage while it runs sets the file aside, and ends. Its log stays. */
		if (!meta.found && r->tail.last_index > 0 &&
			folder_has(r->fs, conf->data_dir, STORE_DAMAGED_NAME))
			atomic_store(&r->gauges.corrupt_files, 1);
		atomic_fetch_add(&r->gauges.corrupt_files, r->tail.damaged);
		recovery_flush(&v);
		grow_if_standalone(r, &v.history);
	}
	feed_done(&v.batch);
	return rc != 0 ? rc : start_settle(r, meta.found, ret_err);
}
