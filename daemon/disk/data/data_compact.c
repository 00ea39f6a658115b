/* Gives back the space that a commit's auto-vacuum does not, in steps between two flushes: that of
 * pages which deletes have left half empty, the free pages of a file from release 0.3.0 or older,
 * and the old extents of a copy-on-write file. On the store thread. Nothing here is needed for
 * correctness, so whatever runs out of space is dropped and tried again later. */
#include <stdlib.h>

#include "daemon/base/minmax.h"
#include "daemon/disk/data/data_int.h"
#include "daemon/disk/store/db/store_convert.h"
#include "schema/runtime/rt_mem.h"

#define WASTE_BYTES_MIN (1u << 20)
/* How long to wait after the tree last shrank. Rows that are about to be deleted are not worth moving. */
#define QUIET_MS 2000
#define RETRY_MS 10000
#define REMIND_MS 600000

struct data_compactor {
	struct data *data;
	int64_t due_ms;      /* INT64_MAX until the first flush */
	bool busy;           /* the last turn took a step */
	uint64_t live_bytes; /* of the state, at the last flush */
	/* The largest state since the last repacking, and the pages in use then. */
	uint64_t peak_live_bytes, peak_used_bytes;
	uint64_t inherited_bytes;      /* that may have been wasted before the start */
	int64_t repack_id;             /* where repacking goes on; 0: none is under way */
	struct store_convert *convert; /* or NULL */
	int64_t remind_ms;             /* when to log again that a conversion lacks space */
	bool has_converted; /* once is enough, even if the filesystem insists on copy-on-write */
	struct say_limiter postponed;
};

struct data_compactor *compactor_new(struct data *r)
{
	struct data_compactor *c = rt_alloc(sizeof *c);
	*c = (struct data_compactor){ .data = r, .due_ms = INT64_MAX };
	return c;
}

void compactor_free(struct data_compactor *c)
{
	store_convert_free(c->convert);
	rt_free(c);
}

void compactor_release_disk(struct data_compactor *c)
{
	store_convert_free(c->convert);
	c->convert = NULL;
	c->busy = false;
	if (c->due_ms != INT64_MAX)
		c->due_ms = run_now_ms() + RETRY_MS;
}

static void postpone(struct data_compactor *c, const struct rt_err *why)
{
	say_limited(&c->postponed, run_now_ms(), RUN_CONF_WARN,
		"cannot shrink the state file yet: %s", why->text);
	compactor_release_disk(c);
}

static uint64_t used_bytes(const struct store_db_status *st)
{
	return st->file_bytes - st->free_bytes;
}

static void note_peak(struct data_compactor *c)
{
	struct store_db_status st;
	store_db_status(c->data->db, &st);
	c->peak_live_bytes = c->live_bytes;
	c->peak_used_bytes = used_bytes(&st);
}

void compactor_flushed(struct data_compactor *c, const struct store_write *w)
{
	struct rt_err err;
	bool first = c->due_ms == INT64_MAX;
	if (first || w->live_bytes < c->live_bytes - c->live_bytes / 64)
		c->due_ms = run_now_ms() + QUIET_MS;
	c->live_bytes = w->live_bytes;
	if (c->live_bytes >= c->peak_live_bytes)
		note_peak(c);
	if (first && c->peak_used_bytes > c->live_bytes)
		c->inherited_bytes = c->peak_used_bytes - c->live_bytes;
	if (c->convert != NULL &&
		store_convert_write(c->convert, w->cut, space_wal_bytes(c->data), &err) != 0)
		postpone(c, &err);
}

static bool is_worth_it(const struct data_compactor *c, uint64_t waste_bytes, uint64_t bytes)
{
	return waste_bytes >= WASTE_BYTES_MIN &&
	       waste_bytes >= bytes / (atomic_load(&c->data->gauges.disk_full) ? 32 : 3);
}

/* Whether the file has shrunk much less than the state. A comparison with the peak, and not with an
 * ideal size, keeps rows that never fill their pages from being repacked again and again. */
static bool is_sparse(const struct data_compactor *c, const struct store_db_status *st)
{
	uint64_t used = used_bytes(st);
	double share = (double)c->live_bytes / (double)c->peak_live_bytes;
	double packed = share * ((double)c->peak_used_bytes - (double)c->inherited_bytes);
	return (double)used > packed && is_worth_it(c, (uint64_t)((double)used - packed), used);
}

static int repack(
	struct data_compactor *c, const struct store_db_status *st, struct rt_err *ret_err)
{
	struct data *r = c->data;
	int rc = store_db_repack(r->db, &c->repack_id, ret_err);
	if (rc == 0 && (c->repack_id == 0 || st->wal_pending_bytes >= space_step_bytes(r)))
		rc = store_db_checkpoint(r->db, c->repack_id == 0, ret_err);
	if (rc == 0 && c->repack_id == 0) {
		c->inherited_bytes = 0;
		note_peak(c);
	}
	return rc;
}

static bool keeps_free_pages(const struct data_compactor *c, const struct store_db_status *st)
{
	return !st->shrinks && is_worth_it(c, st->free_bytes, st->file_bytes);
}

/* How much more space the rest of the conversion needs, including WAL for some steps. A conversion stays clear of the
 * writer's half of the reserve, unless it is small and so soon over. If it is only a precaution, it does not begin at
 * the cost of the archive or the history (node_space.h). */
static uint64_t missing_bytes(
	const struct data_compactor *c, const struct store_db_status *st, uint64_t steps)
{
	const struct data *r = c->data;
	uint64_t copy = used_bytes(st) + used_bytes(st) / 16 + WASTE_BYTES_MIN;
	uint64_t margin = min_u64(copy, space_least_free(r) / 4 * 3);
	if (c->convert == NULL && !keeps_free_pages(c, st) && !atomic_load(&r->gauges.disk_full))
		margin = space_least_free(r) / 2 * 3;
	uint64_t needed = copy + margin + steps * space_step_bytes(r);
	uint64_t copied = c->convert != NULL ? store_convert_bytes(c->convert) : 0;
	uint64_t bytes = space_free(r, r->conf->data_dir);
	return bytes >= needed || bytes + copied >= needed ? 0 : needed - bytes - copied;
}

/* A conversion would replace the link, and so move the state to another disk. */
static bool state_file_is_link(const struct data *r)
{
	char *path = folder_join(r->conf->data_dir, STORE_DB_NAME);
	char *target = folder_resolve(r->conf->data_dir, STORE_DB_NAME);
	bool is_link = strcmp(path, target) != 0;
	free(path);
	free(target);
	return is_link;
}

static bool conversion_is_due(struct data_compactor *c, const struct store_db_status *st)
{
	const struct data *r = c->data;
	if (c->has_converted || !(st->is_copy_on_write || keeps_free_pages(c, st)) ||
		state_file_is_link(r))
		return false;
	uint64_t missing = missing_bytes(c, st, 2);
	if (missing > 0 && run_now_ms() >= c->remind_ms) {
		c->remind_ms = run_now_ms() + REMIND_MS;
		/* the log and the WAL will take some of what is freed */
		missing += 2 * r->limits.segment_bytes;
		say(RUN_CONF_WARN,
			"cannot shrink the state file yet: it is %s, and converting it "
			"needs %llu more bytes in %s; until then %s",
			st->is_copy_on_write ? "copy-on-write" : "from an older release",
			(unsigned long long)missing, r->conf->data_dir,
			st->is_copy_on_write ? "deletes can fail on a full disk"
					     : "new nodes reuse its free pages");
	}
	return missing == 0;
}

static int convert(
	struct data_compactor *c, const struct store_db_status *st, struct rt_err *ret_err)
{
	struct data *r = c->data;
	int rc = 0;
	if (c->convert == NULL)
		rc = store_convert_new(r->db, r->fs, r->conf->data_dir, &c->convert, ret_err);
	else if (missing_bytes(c, st, 0) > 0)
		rc = rt_err_set(ret_err, PANDO_ENOSPC, "the disk filled up during its conversion");
	if (rc == 0)
		rc = store_convert_step(c->convert, space_step_bytes(r), ret_err);
	if (rc == 0 && store_convert_is_complete(c->convert))
		rc = store_convert_finish(c->convert, ret_err);
	return rc;
}

/* Any error is fatal, and leaves no state file open. */
static int install(struct data_compactor *c, uint64_t old_bytes, struct rt_err *ret_err)
{
	struct data *r = c->data;
	struct store_db_meta meta;
	store_db_close(r->db);
	r->db = NULL;
	uint64_t bytes = store_convert_bytes(c->convert);
	int rc = store_convert_install(c->convert, ret_err);
	compactor_release_disk(c);
	c->has_converted = rc == 0;
	if (rc == 0)
		say(RUN_CONF_INFO,
			"converted the state file, from %llu to %llu bytes; it now shrinks with the tree",
			(unsigned long long)old_bytes, (unsigned long long)bytes);
	if (rc == 0 || rc == PANDO_ENOSPC)
		rc = start_open_state(r, NULL, &meta, ret_err);
	return rc == PANDO_ENOSPC ? PANDO_EIO : rc;
}

int compactor_turn(struct data_compactor *c, bool paused, struct rt_err *ret_err)
{
	struct data *r = c->data;
	struct store_db_status st;
	store_db_status(r->db, &st);
	c->busy = false;
	if (paused || run_now_ms() < c->due_ms || store_db_is_staged(r->db))
		return 0;
	if (c->convert == NULL && c->repack_id == 0 && is_sparse(c, &st))
		c->repack_id = INT64_MIN;
	if (c->repack_id == 0 && c->convert == NULL && !conversion_is_due(c, &st))
		return 0;
	c->busy = true;
	if ((c->repack_id != 0 ? repack(c, &st, ret_err) : convert(c, &st, ret_err)) != 0) {
		postpone(c, ret_err);
		return store_db_error(r->db)->code;
	}
	if (c->convert != NULL && store_convert_is_complete(c->convert))
		return install(c, st.file_bytes, ret_err);
	(void)store_pace(r, 0);
	return 0;
}

bool compactor_is_busy(const struct data_compactor *c) { return c->busy; }
