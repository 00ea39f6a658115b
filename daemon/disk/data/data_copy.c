/* The state on its way between servers, on the store thread: pieces of a copy for who asks, and pieces of another
 * server's put together until they are this server's state.
 *
 * There is one copy at a time, which all that need one share. It ends when nobody has asked for COPY_IDLE_MS, or for
 * COPY_IN_USE_MS behind a last piece: while it lasts checkpoints cost more, and a new one costs little.
 *
 * After the last piece, the file's checksums are verified. The core flushes its tree and frees it (CORE_UNLOAD,
 * answered by STORE_LOAD). The file is loaded, which checks its digest, and gets a name of its own. The log begins anew
 * behind it (LOG_RESET, answered by STORE_RESET); it takes the state file's place; the core is given the state.
 *
 * Until LOG_RESET the old state file and log are untouched. So if loading fails, the old tree is read back, and only
 * then does Raft hear of the failure and vote again. */
#include "daemon/disk/data/data_int.h"

#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "daemon/disk/store/db/store_copy.h"
#include "schema/runtime/rt_mem.h"

#define COPY_IDLE_MS 30000
/* What somebody else may still be reading is not ended for another. */
#define COPY_IN_USE_MS 3000
/* Before a state that was refused is asked for again: it may be one that this program is too old for. */
#define REFUSED_PAUSE_MS 2000

struct run_copy {
	struct data *data;
	struct data_backups *backups; /* which give way to it */

	struct store_copy *copy; /* or NULL */
	uint64_t transfer;       /* its number */
	uint32_t peer;           /* that asked last */
	int64_t asked_ms;
	uint32_t readers; /* that have been given a first piece, and no last one; rather too many */

	char *take_dir;
	struct store_take *take;          /* or NULL */
	struct store_db *verified;        /* what it has received, until STORE_LOAD; or NULL */
	uint32_t sender;
	struct core_installed *installed; /* what the core will be told; or NULL */
	int64_t refused_ms;               /* when, if that is a refusal; 0: it is none */
	uint32_t install_count;           /* since this server started */
	struct store_log_ids ids;
	struct say_limiter trouble, refused;
};

struct run_copy *copy_new(struct data *r, struct data_backups *backups)
{
	struct run_copy *c = rt_calloc(1, sizeof *c);
	c->data = r;
	c->backups = backups;
	c->take_dir = folder_for_snapshots(r->conf->data_dir);
	return c;
}

void copy_free(struct run_copy *c)
{
	store_copy_free(c->copy);
	store_db_close(c->verified);
	store_take_free(c->take);
	free(c->take_dir);
	if (c->installed != NULL)
		installed_free(c->installed);
	rt_free(c);
}

void installed_free(struct core_installed *i)
{
	state_free(i->state);
	rt_free(i);
}

/* ---- orders ---- */

void copy_ask(struct data *r, const struct raft_want *want)
{
	struct store_want *q = rt_calloc(1, sizeof *q);
	*q = (struct store_want){ .letter.kind = STORE_WANT, .want = *want };
	data_post(r, DATA_TO_STORE, &q->letter);
}

void copy_arrival(struct data *r, const struct raft_piece *piece, const struct store_log_ids *ids)
{
	struct store_arrival *a = rt_alloc(sizeof *a + piece->bytes.len);
	*a = (struct store_arrival){ .letter.kind = STORE_TAKE, .piece = *piece, .ids = *ids };
	a->piece.members = (struct rt_slice){ 0 };
	if (piece->bytes.len != 0)
		memcpy(a->bytes, piece->bytes.p, piece->bytes.len);
	a->piece.bytes.p = a->bytes;
	data_post(r, DATA_TO_STORE, &a->letter);
}

static void tell_installed(struct run_copy *c, struct core_installed *i)
{
	i->letter.kind = CORE_INSTALLED;
	data_post(c->data, DATA_TO_CORE, &i->letter);
}

/* ---- for others ---- */

static void end_copy(struct run_copy *c)
{
	store_copy_free(c->copy);
	c->copy = NULL;
	c->readers = 0;
}

/* Whether the log can still give what comes behind it. */
static bool copy_is_fresh(const struct run_copy *c, const struct raft_want *q)
{
	struct store_copy_status st;
	store_copy_status(c->copy, &st);
	return st.index >= q->index && st.index + 1 >= atomic_load(&c->data->gauges.log_first);
}

static int begin_copy(struct run_copy *c, const struct raft_want *q, struct rt_err *ret_err)
{
	struct data *r = c->data;
	uint64_t transfer = 0;
	struct store_db_status st;
	store_db_status(r->db, &st);
	if (st.written_index < q->index)
		return rt_err_set(ret_err, PANDO_EAGAIN,
			"entry 0x%llx has not been flushed to the state file yet",
			(unsigned long long)q->index);
	if (store_db_is_staged(r->db)) /* a copy would finish the merge, and no flush could pass it */
		return rt_err_set(ret_err, PANDO_EAGAIN, "the state file is still shrinking");
	/* Every page may change meanwhile, but few do as a rule: so it is tried with less. */
	if (!store_has_room(r, st.file_bytes)) {
		backups_release_disk(c->backups);
		store_ask_for_room(r, st.file_bytes);
	}
	if (data_reserve_is_low(r, r->conf->data_dir))
		return rt_err_set(ret_err, PANDO_ENOSPC,
			"not enough free disk space for a snapshot: less than half of the reserve is left");
	while (transfer == 0)
		if (getrandom(&transfer, sizeof transfer, 0) != (ssize_t)sizeof transfer)
			return rt_err_set(ret_err, PANDO_EIO, "cannot get random bytes from the kernel");
	int rc = store_copy_new(r->db, r->fs, r->conf->data_dir, &c->copy, ret_err);
	if (rc == 0)
		c->transfer = transfer;
	return rc;
}

/* A message is no longer than what a log segment holds; only the simulator's are so small that it matters. */
static uint64_t piece_bytes(const struct data *r)
{
	uint64_t most = r->limits.segment_bytes / 4 * 3;
	return most < LIMIT_STATE_PIECE_BYTES ? most : LIMIT_STATE_PIECE_BYTES;
}

static int make_piece(struct run_copy *c, const struct raft_want *q, struct rt_err *ret_err)
{
	struct store_copy_status st;
	uint64_t offset = q->transfer == c->transfer ? q->offset : 0;
	store_copy_status(c->copy, &st);
	offset = offset < st.bytes ? offset : st.bytes;
	uint64_t end = offset + (q->bytes < piece_bytes(c->data) ? q->bytes : piece_bytes(c->data));
	end = end < st.bytes ? end : st.bytes;
	size_t n = (size_t)(end - offset);
	struct core_piece *p = rt_alloc(sizeof *p + n);
	*p = (struct core_piece){ .letter.kind = CORE_PIECE,
		.piece = { .peer = q->peer,
			.transfer = c->transfer,
			.index = st.index,
			.term = st.term,
			.offset = offset,
			.last = end == st.bytes,
			.bytes = rt_slice_of(p->bytes, n) } };
	int rc = store_copy_read(c->copy, offset, p->bytes, n, ret_err);
	if (rc != 0) {
		rt_free(p);
		return rc;
	}
	c->readers += n > 0 && offset == 0;
	c->readers -= n > 0 && end == st.bytes && c->readers > 0;
	data_post(c->data, DATA_TO_CORE, &p->letter);
	return 0;
}

/* It is asked for again. */
static void tell_no_piece(struct run_copy *c, uint32_t peer)
{
	struct core_piece *p = rt_alloc(sizeof *p);
	*p = (struct core_piece){ .letter.kind = CORE_PIECE, .piece.peer = peer };
	data_post(c->data, DATA_TO_CORE, &p->letter);
}

bool copy_is_open(const struct run_copy *c) { return c->copy != NULL; }

bool copy_can_serve(const struct run_copy *c, const struct raft_want *q)
{
	if (c->copy != NULL && copy_is_fresh(c, q))
		return true;
	struct store_db_status st;
	store_db_status(c->data->db, &st);
	return st.written_index >= q->index && store_copy_is_instant(c->data->db);
}

int copy_want(struct run_copy *c, const struct raft_want *q, struct rt_err *ret_err)
{
	int64_t now_ms = run_now_ms();
	struct rt_err err;
	int rc = 0;
	if (c->copy != NULL && !copy_is_fresh(c, q)) {
		if (q->peer != c->peer && now_ms - c->asked_ms < COPY_IN_USE_MS) {
			tell_no_piece(c, q->peer);
			return 0;
		}
		end_copy(c);
	}
	if (c->copy == NULL)
		rc = begin_copy(c, q, &err);
	if (rc == 0)
		rc = make_piece(c, q, &err);
	c->peer = q->peer;
	c->asked_ms = run_now_ms();
	if (rc == 0) {
		(void)store_pace(c->data, 0);
		return 0;
	}
	tell_no_piece(c, q->peer);
	end_copy(c);
	if (store_db_error(c->data->db)->code != 0)
		return rt_err_set(ret_err, rc, "cannot read the state file: %s", err.text);
	say_limited(&c->trouble, now_ms, RUN_CONF_WARN,
		"cannot send a snapshot to server %u yet: %s", q->peer, err.text);
	return 0;
}

void copy_release_disk(struct run_copy *c) { end_copy(c); }

bool copy_is_receiving(const struct run_copy *c) { return c->take != NULL || c->installed != NULL; }

/* After a large delete it is cheap to start over, and the receiver may have no space for what is gone. */
static bool copy_is_oversized(const struct run_copy *c)
{
	struct store_copy_status copy;
	struct store_db_status file;
	store_copy_status(c->copy, &copy);
	store_db_status(c->data->db, &file);
	return copy.bytes > 2 * file.file_bytes + LIMIT_STATE_PIECE_BYTES;
}

void copy_tick(struct run_copy *c)
{
	if (c->copy != NULL &&
		(copy_is_oversized(c) || data_reserve_is_low(c->data, c->data->conf->data_dir)))
		end_copy(c);
	if (c->refused_ms != 0 && run_now_ms() - c->refused_ms >= REFUSED_PAUSE_MS) {
		c->refused_ms = 0;
		tell_installed(c, c->installed);
		c->installed = NULL;
	}
	if (c->copy != NULL &&
		run_now_ms() - c->asked_ms > (c->readers > 0 ? COPY_IDLE_MS : COPY_IN_USE_MS))
		end_copy(c);
}

/* ---- from another ---- */

static void tell_taken(struct run_copy *c, uint64_t transfer, uint64_t offset)
{
	struct core_taken *t = rt_calloc(1, sizeof *t);
	*t = (struct core_taken){
		.letter.kind = CORE_TAKEN, .transfer = transfer, .offset = offset
	};
	data_post(c->data, DATA_TO_CORE, &t->letter);
}

static int verify(struct run_copy *c, const struct raft_piece *last, struct rt_err *ret_err)
{
	struct data *r = c->data;
	struct store_db_meta meta;
	struct store_db_options o = {
		.unsafe_no_sync = r->conf->unsafe_no_fsync,
		.vfs = r->vfs,
		.pace = store_pace,
		.pace_arg = r,
	};
	memcpy(o.ids.ensemble_id, c->ids.ensemble_id, sizeof o.ids.ensemble_id);
	int rc = store_take_open(c->take, &o, &c->verified, &meta, ret_err);
	if (rc != 0)
		return rc;
	c->installed->meta = meta.meta;
	if (meta.meta.applied_index != last->index || meta.meta.applied_term != last->term)
		return rt_err_set(ret_err, PANDO_ECORRUPT, "its index or term is not the one announced");
	return 0;
}

static void end_take(struct run_copy *c)
{
	store_db_close(c->verified);
	c->verified = NULL;
	store_take_free(c->take);
	c->take = NULL;
}

/* copy_tick tells the core. */
static void reject(struct run_copy *c, const struct rt_err *why)
{
	end_take(c);
	say_limited(&c->refused, run_now_ms(), RUN_CONF_ERROR,
		"snapshot from server %u rejected: %s; requesting it again", c->sender, why->text);
	state_free(c->installed->state);
	c->installed->state = NULL;
	c->refused_ms = run_now_ms();
}

static void arrived(struct run_copy *c, const struct raft_piece *piece)
{
	struct rt_err err;
	c->installed = rt_calloc(1, sizeof *c->installed);
	c->sender = piece->peer;
	if (verify(c, piece, &err) == 0)
		data_order(c->data, DATA_TO_CORE, CORE_UNLOAD);
	else
		reject(c, &err);
}

static int reload(struct run_copy *c, uint64_t index, struct rt_err *ret_err)
{
	struct data *r = c->data;
	const struct disk_meta *meta = store_db_written_meta(r->db);
	struct rt_err err;
	/* A server that stops on a full disk skips its last flushes. */
	int rc = meta->applied_index == index
			 ? start_load(r, r->db, meta, &c->installed->state, &err)
			 : rt_err_set(&err, PANDO_ENOSPC, "the disk had no space for its last changes");
	if (rc != 0)
		return rt_err_set(ret_err, rc,
			"cannot reload the state file after rejecting a snapshot (the next start will retry): %s",
			err.text);
	return 0;
}

int copy_load(struct run_copy *c, const struct store_load *order, struct rt_err *ret_err)
{
	struct core_installed *i = c->installed;
	struct rt_err err;
	ASSERT(c->verified != NULL);
	int rc = start_load(c->data, c->verified, &i->meta, &i->state, &err);
	if (rc == 0) {
		rc = store_take_adopt(c->take, c->verified, &c->ids, &err);
		c->verified = NULL;
	}
	if (rc != 0) {
		reject(c, &err);
		return order->freed_index != 0 ? reload(c, order->freed_index, ret_err) : 0;
	}
	end_take(c);
	struct log_reset *reset = rt_calloc(1, sizeof *reset);
	*reset = (struct log_reset){ .letter.kind = LOG_RESET,
		.index = i->meta.applied_index,
		.term = i->meta.applied_term };
	data_post(c->data, DATA_TO_LOG, &reset->letter);
	return 0;
}

int copy_take(struct run_copy *c, const struct store_arrival *a, struct rt_err *ret_err)
{
	struct data *r = c->data;
	struct rt_err err;
	const struct raft_piece *p = &a->piece;
	uint64_t offset = 0;
	ASSERT(c->installed == NULL); /* raft waits for the answer */
	int rc = c->take != NULL ? 0 : store_take_new(r->fs, c->take_dir, &c->take, &err);
	if (rc == 0)
		rc = store_take_piece(c->take,
			&(struct store_piece){ p->transfer, p->offset, p->bytes }, &offset, &err);
	if (rc != 0) {
		if (rc != PANDO_ENOSPC)
			return rt_err_set(ret_err, rc,
				"cannot write the snapshot from server %u: %s", p->peer,
				err.text);
		say_limited(&c->trouble, run_now_ms(), RUN_CONF_ERROR,
			"snapshot from server %u is waiting for free disk space: %s", p->peer, err.text);
	}
	c->ids = a->ids;
	if (p->last && offset == p->offset + p->bytes.len) {
		arrived(c, p);
		return rc;
	}
	tell_taken(c, p->transfer, offset);
	/* Other members' logs may be on this disk. Chunks are joined meanwhile, so the transfer loses little. */
	(void)store_pace(r, 0);
	return rc;
}

int copy_reset(struct run_copy *c, struct rt_err *ret_err)
{
	struct data *r = c->data;
	struct core_installed *i = c->installed;
	struct store_db_meta meta;
	struct rt_err err;
	end_copy(c);
	store_db_close(r->db);
	r->db = NULL;
	int rc = store_take_install(r->fs, c->take_dir, &err);
	if (rc == 0)
		rc = start_open_state(r, &c->ids, &meta, &err);
	if (rc != 0)
		return rt_err_set(ret_err, rc,
			"cannot install the received snapshot (the next start will retry): %s",
			err.text);
	ASSERT(meta.found && meta.meta.applied_index == i->meta.applied_index);
	c->installed = NULL;
	i->ok = true;
	i->meta = meta.meta; /* with this server's ids */
	/* all segments before this one may go */
	atomic_store(&r->gauges.state_index, i->meta.applied_index);
	data_order(r, DATA_TO_LOG, LOG_RECYCLE);
	say(RUN_CONF_INFO, "installed a snapshot from another server, up to zxid 0x%llx",
		(unsigned long long)i->meta.applied_index);
	if (++c->install_count > 1)
		say(RUN_CONF_WARN,
			"this server has needed %u snapshots since it started: the leader recycles its log "
			"before this server catches up; if this continues, check the leader's free disk space "
			"and the link to it, or raise logRetainBytes on all members",
			c->install_count);
	tell_installed(c, i);
	return 0;
}

/* ---- a start ---- */

static int meta_of(struct data *r, const char *folder, const char *name, struct store_db_meta *ret,
	struct rt_err *ret_err)
{
	struct store_db_options o = { .read_only = true, .vfs = r->vfs };
	struct store_db *db;
	char *path = folder_join(folder, name);
	int rc = store_db_open(path, &o, &db, ret, ret_err);
	free(path);
	if (rc == 0)
		store_db_close(db);
	return rc;
}

static int read_log(struct data *r, const struct disk_meta *have, const struct disk_meta *next,
	struct store_log_tail *ret, struct rt_err *ret_err)
{
	struct store_log *log;
	struct store_log_options o = {
		.segment_bytes = (uint64_t)r->conf->log_segment_bytes,
		.unsafe_no_sync = r->conf->unsafe_no_fsync,
		.have_index = have->applied_index,
		.have_term = have->applied_term,
		.next_index = next->applied_index,
		.next_term = next->applied_term,
	};
	int rc = store_log_open(r->fs, r->log_dir, &o, &log, ret, ret_err);
	if (rc == 0)
		store_log_close(log);
	return rc;
}

/* Whether the log was begun anew behind the state that has come. */
static int ask_log(struct data *r, const struct disk_meta *next, bool *ret, struct rt_err *ret_err)
{
	struct store_db_meta old;
	struct store_log_tail tail;
	struct rt_err err; /* of two damages the first counts */
	int rc = meta_of(r, r->conf->data_dir, STORE_DB_NAME, &old, ret_err);
	if (rc == 0)
		rc = read_log(r, &old.meta, next, &tail, ret_err);
	if (rc == 0)
		*ret = tail.next_counts;
	/* The old one's WAL goes first. Without it that file may be nothing, or so old that it needs a part of the log
	 * which has rotted since: then the log has to fit the new one. */
	if (rc != PANDO_ECORRUPT)
		return rc;
	int next_rc = read_log(r, next, next, &tail, &err);
	*ret = next_rc == 0 && tail.first_index == next->applied_index + 1;
	/* a disk that does not answer is no reason to throw the new one away */
	if (next_rc != 0 && next_rc != PANDO_ECORRUPT)
		return rt_err_set(ret_err, next_rc, "%s", err.text);
	return *ret ? 0 : rc;
}

static int settle_in(struct data *r, const char *folder, struct rt_err *ret_err)
{
	struct store_db_meta next;
	bool there = false, counts = false;
	int rc = store_take_find(r->fs, folder, &there, ret_err);
	if (rc == 0 && there)
		rc = meta_of(r, folder, STORE_TAKE_NEXT, &next, ret_err);
	if (rc == 0 && there && next.found)
		rc = ask_log(r, &next.meta, &counts, ret_err);
	if (rc == PANDO_ECORRUPT && start_has_others(r->conf))
		rc = 0; /* they send it again, if it is needed */
	if (rc != 0)
		return rc;
	if (counts) {
		say(RUN_CONF_INFO,
			"finishing the installation of a received snapshot, up to zxid 0x%llx",
			(unsigned long long)next.meta.applied_index);
		rc = store_take_install(r->fs, folder, ret_err);
	}
	return rc == 0 ? store_take_drop(r->fs, folder, ret_err) : rc;
}

int copy_settle(struct data *r, struct rt_err *ret_err)
{
	int rc = settle_in(r, r->conf->data_dir, ret_err);
	char *folder = folder_for_snapshots(r->conf->data_dir);
	if (rc == 0 && strcmp(folder, r->conf->data_dir) != 0)
		rc = settle_in(r, folder, ret_err);
	free(folder);
	return rc;
}
