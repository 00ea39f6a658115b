/* The state on its way from one server to another: what is copied is one transaction's state, whatever is written
 * meanwhile; what arrives is checked, made the recipient's own, and survives a crash at any point. test_start has the
 * log's part. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "daemon/disk/store/db/store_copy.h"
#include "schema/runtime/rt_mem.h"
#include "tests/lib/c/db_model.h"
#include "tests/lib/c/sim_vfs.h"
#include "tests/unit/unit.h"

#define OK(call) ck_assert_msg((call) == 0, "%s: %s", #call, err.text)
#define FOLDER "/none"
#define PATH FOLDER "/" STORE_DB_NAME

static struct rt_err err;

/* A server's disk with a state file, which is open. */
struct server {
	struct sim_disk disk;
	struct sim_vfs vfs;
	struct store_fs fs;
	struct db_model model;
	struct store_db_options options;
	struct store_db_meta meta;
	struct store_db *db;
};

static void write_some(struct server *s, uint32_t changes)
{
	struct store_cut *cut = db_model_step(&s->model, changes);
	OK(store_db_write(s->db, cut, &err));
	store_cut_free(cut);
}

static void up(struct server *s, uint32_t id)
{
	sim_disk_init(&s->disk);
	sim_vfs_init(&s->vfs, &s->disk);
	s->fs = sim_disk_fs(&s->disk);
	db_model_init(&s->model, id, 6000);
	s->options = (struct store_db_options){
		.create = true, .vfs = s->vfs.name, .ids.server_id = id
	};
	memset(s->options.ids.ensemble_id, 0xe1, sizeof s->options.ids.ensemble_id);
	memset(s->options.ids.folder_id, (int)id, sizeof s->options.ids.folder_id);
	OK(store_db_open(PATH, &s->options, &s->db, &s->meta, &err));
}

static void down(struct server *s)
{
	store_db_close(s->db);
	db_model_done(&s->model);
	sim_vfs_done(&s->vfs);
	sim_disk_done(&s->disk);
}

/* The digest that the rows have, which must be the file's. */
static uint64_t digest_of(struct store_db *db, const struct store_db_meta *meta)
{
	uint64_t digest = 0;
	struct store_db_counts counts;
	OK(store_db_load(db, &db_model_sum, &digest, &counts, &err));
	ck_assert_uint_eq(digest, meta->meta.digest);
	return digest;
}

/* Sends the copy from where the recipient is, a piece of some size at a time; false when it could not take one. */
static bool send(
	struct store_copy *copy, struct store_take *take, struct rt_rand *rnd, uint64_t *at)
{
	static uint8_t bytes[100000];
	struct store_copy_status st;
	store_copy_status(copy, &st);
	size_t n = 1 + rt_rand_below(rnd, sizeof bytes);
	n = n < st.bytes - *at ? n : (size_t)(st.bytes - *at);
	OK(store_copy_read(copy, *at, bytes, n, &err));
	struct store_piece piece = { st.index, *at, rt_slice_of(bytes, n) };
	return store_take_piece(take, &piece, at, &err) == 0;
}

static const struct store_db_options *incoming(struct server *s, struct store_db_options *ret)
{
	*ret = s->options;
	memset(ret->ids.folder_id, 0, sizeof ret->ids.folder_id);
	ret->ids.server_id = 0;
	return ret;
}

TEST(test_a_state_arrives, .to = 8)
{
	struct server a, b;
	struct rt_rand rnd;
	rt_rand_seed(&rnd, (uint64_t)_i);
	up(&a, 1);
	up(&b, 2);
	for (int i = 0; i < 30; i++)
		write_some(&a, 60);
	write_some(&b, 10);
	uint64_t digest = a.model.mark.digest, index = (uint64_t)a.model.mark.zxid;
	struct store_copy *copy;
	struct store_take *take;
	struct store_copy_status st;
	OK(store_copy_new(a.db, &a.fs, FOLDER, &copy, &err));
	OK(store_take_new(&b.fs, FOLDER, &take, &err));
	store_copy_status(copy, &st);
	ck_assert_uint_eq(st.index, index);
	ck_assert_uint_gt(st.bytes, 128u << 10); /* more than SQLite's files read at once */
	ck_assert(!sim_disk_has(&a.disk, STORE_COPY_NAME));
	uint64_t at = 0;
	while (at < st.bytes) {
		write_some(&a, 20); /* goes on meanwhile */
		if (rt_rand_below(&rnd, 4) == 0)
			OK(store_db_checkpoint(a.db, rt_rand_below(&rnd, 2) == 0, &err));
		/* little is left behind that the log's syncs would have to wait for later */
		ck_assert_uint_le(sim_disk_pending_bytes(&a.disk), DISK_SLICE_BYTES + 8192);
		ck_assert(send(copy, take, &rnd, &at));
		if (rt_rand_below(&rnd, 10) == 0) { /* the same again, or one too far */
			uint64_t kept = at;
			at -= rt_rand_below(&rnd, at);
			ck_assert(at == 0 || send(copy, take, &rnd, &at));
			at = at == 0 ? 0 : kept;
		}
	}
	struct store_db_options o;
	struct store_db_meta meta;
	struct store_db *db;
	OK(store_take_open(take, incoming(&b, &o), &db, &meta, &err));
	ck_assert_uint_eq(digest_of(db, &meta), digest);
	OK(store_take_adopt(take, db, &b.options.ids, &err));
	store_take_free(take);
	store_copy_free(copy);
	ck_assert(sim_disk_has(&b.disk, STORE_TAKE_NEXT));
	ck_assert(!sim_disk_has(&b.disk, STORE_TAKE_PART));
	store_db_close(b.db);
	OK(store_take_install(&b.fs, FOLDER, &err));
	sim_disk_crash(&b.disk, &(struct sim_crash){ .keep = SIM_KEEP_NONE });
	OK(store_db_open(PATH, &b.options, &b.db, &b.meta, &err)); /* whose it is, is compared */
	ck_assert_uint_eq(b.meta.meta.applied_index, index);
	ck_assert_uint_eq(digest_of(b.db, &b.meta), digest);
	down(&a);
	down(&b);
}

struct opener {
	struct server *server;
	struct rt_rand rnd;
	struct store_copy *copy;
	uint64_t digest;
	bool is_checkpointing;
};

static uint32_t open_or_interrupt(void *arg, uint64_t bytes)
{
	struct opener *o = arg;
	struct server *s = o->server;
	if (o->copy == NULL && s->db != NULL && store_copy_is_instant(s->db) &&
		rt_rand_below(&o->rnd, 100) == 0) {
		OK(store_copy_new(s->db, &s->fs, FOLDER, &o->copy, &err));
		o->digest = store_db_written_meta(s->db)->digest;
	}
	return !o->is_checkpointing || rt_rand_below(&o->rnd, 30) != 0;
}

TEST(test_a_copy_begins_in_any_transaction_or_checkpoint, .to = 100)
{
	struct server a, b;
	struct opener o = { .server = &a };
	rt_rand_seed(&o.rnd, (uint64_t)_i);
	up(&a, 1);
	up(&b, 2);
	write_some(&a, 30);
	store_db_close(a.db);
	a.db = NULL;
	a.options.pace = open_or_interrupt;
	a.options.pace_arg = &o;
	a.options.slice_bytes = 8192;
	OK(store_db_open(PATH, &a.options, &a.db, &a.meta, &err));
	if (_i % 4 < 2)
		store_db_continue_wal(a.db);

	struct store_take *take;
	struct store_copy_status st = { .bytes = 1 };
	OK(store_take_new(&b.fs, FOLDER, &take, &err));
	for (uint64_t at = 0; at < st.bytes;) {
		o.is_checkpointing = rt_rand_below(&o.rnd, 2) == 0;
		int rc = o.is_checkpointing ? store_db_checkpoint(a.db, _i % 2, &err) : 0;
		ck_assert(rc == 0 || rc == PANDO_EAGAIN);
		if (!o.is_checkpointing)
			write_some(&a, 30);
		if (o.copy != NULL) {
			store_copy_status(o.copy, &st);
			ck_assert(send(o.copy, take, &o.rnd, &at));
		}
	}
	struct store_db_options options;
	struct store_db *db;
	OK(store_take_open(take, incoming(&b, &options), &db, &b.meta, &err));
	ck_assert_uint_eq(digest_of(db, &b.meta), o.digest);
	store_db_close(db);
	store_take_free(take);
	store_copy_free(o.copy);

	/* Nor do the interrupted checkpoints harm the file itself. */
	store_db_close(a.db);
	sim_disk_crash(&a.disk, &(struct sim_crash){ .keep = SIM_KEEP_NONE });
	a.options.pace = NULL;
	OK(store_db_open(PATH, &a.options, &a.db, &a.meta, &err));
	ck_assert_uint_eq(digest_of(a.db, &a.meta), a.model.mark.digest);
	down(&a);
	down(&b);
}

/* Every byte, one bit each of some: nothing that changed on the way gets in. */
TEST(test_damage_on_the_way)
{
	struct server a, b;
	up(&a, 1);
	up(&b, 2);
	write_some(&a, 5);
	struct store_copy *copy;
	OK(store_copy_new(a.db, &a.fs, FOLDER, &copy, &err));
	struct store_copy_status st;
	store_copy_status(copy, &st);
	uint8_t *bytes = rt_alloc(st.bytes);
	OK(store_copy_read(copy, 0, bytes, st.bytes, &err));
	uint64_t refused = 0;
	for (uint64_t i = 0; i < st.bytes; i += (i < 200 ? 1 : 61) * STEP) {
		struct store_take *take;
		struct store_db_options o;
		struct store_db_meta meta;
		struct store_db *db;
		uint64_t at;
		OK(store_take_new(&b.fs, FOLDER, &take, &err));
		bytes[i] ^= (uint8_t)(1u << i % 8);
		OK(store_take_piece(take,
			&(struct store_piece){ 5, 0, { bytes, (uint32_t)st.bytes } }, &at, &err));
		bytes[i] ^= (uint8_t)(1u << i % 8);
		ck_assert_uint_eq(at, st.bytes);
		int rc = store_take_open(take, incoming(&b, &o), &db, &meta, &err);
		if (rc == 0) { /* where nothing stands */
			ck_assert_uint_eq(digest_of(db, &meta), a.model.mark.digest);
			store_db_close(db);
		} else {
			ck_assert_uint_gt(strlen(err.text), 10);
			refused++;
		}
		store_take_free(take);
		ck_assert(!sim_disk_has(&b.disk, STORE_TAKE_PART));
	}
	ck_assert_uint_gt(refused, 100 / STEP);
	rt_free(bytes);
	store_copy_free(copy);
	down(&a);
	down(&b);
}

/* A page that has changed on the disk since it was written is not sent, and nothing more is written. */
TEST(test_rot_is_not_copied)
{
	struct server a;
	up(&a, 1);
	write_some(&a, 50);
	OK(store_db_checkpoint(a.db, false, &err));
	struct store_copy *copy;
	OK(store_copy_new(a.db, &a.fs, FOLDER, &copy, &err));
	struct store_copy_status st;
	store_copy_status(copy, &st);
	sim_disk_flip(&a.disk, STORE_DB_NAME, st.bytes - 2000, 3);
	uint8_t byte; /* another one of that page */
	ck_assert_int_eq(store_copy_read(copy, st.bytes - 1, &byte, 1, &err), PANDO_ECORRUPT);
	ck_assert_ptr_nonnull(strstr(err.text, STORE_DB_NAME ": data at byte"));
	ck_assert_int_eq(store_db_error(a.db)->code, PANDO_ECORRUPT);
	struct store_cut *cut = db_model_step(&a.model, 5);
	ck_assert_int_eq(store_db_write(a.db, cut, &err), PANDO_ECORRUPT);
	store_cut_free(cut);
	store_copy_free(copy);
	down(&a);
}

/* Each operation of the disk fails once, from the open on. */
TEST(test_no_error_of_the_disk_shortens_a_copy)
{
	for (uint64_t failing = 1, done = 1; failing <= done; failing++) {
		struct server a;
		up(&a, 1);
		write_some(&a, 5);
		OK(store_db_checkpoint(a.db, true, &err));
		store_db_close(a.db);
		a.db = NULL;
		const uint64_t before = a.disk.ops;
		a.disk.fail_at = before + failing;
		a.disk.fail_rc = -EIO;
		struct store_copy *copy = NULL;
		int rc = store_db_open(PATH, &a.options, &a.db, &a.meta, &err);
		if (rc == 0 && store_copy_new(a.db, &a.fs, FOLDER, &copy, &err) == 0) {
			struct store_copy_status st;
			store_copy_status(copy, &st);
			ck_assert_uint_gt(st.bytes, 0);
			ck_assert_int_eq(store_db_error(a.db)->code, 0);
		}
		done = a.disk.ops - before + 1;
		store_copy_free(copy);
		down(&a);
	}
}

/* All of it, for the caller to free. */
static struct rt_buf bytes_of(struct store_copy *copy)
{
	struct store_copy_status st;
	struct rt_buf b;
	store_copy_status(copy, &st);
	rt_buf_init(&b, st.bytes);
	OK(store_copy_read(copy, 0, rt_buf_grow(&b, st.bytes), st.bytes, &err));
	return b;
}

/* It writes nothing while the file stays as it is; and a second server that asks, much later, gets the same bytes. */
TEST(test_copies_are_independent)
{
	enum { COPIES = 3 };
	struct server a;
	struct store_copy *copies[COPIES];
	struct store_copy_status st[COPIES];
	uint8_t *was[COPIES], byte;
	up(&a, 1);
	for (int i = 0; i < COPIES; i++) {
		for (int k = 0; k < 10; k++)
			write_some(&a, 60);
		OK(store_copy_new(a.db, &a.fs, FOLDER, &copies[i], &err));
		store_copy_status(copies[i], &st[i]);
		was[i] = rt_alloc(st[i].bytes);
		OK(store_copy_read(copies[i], 0, was[i], st[i].bytes, &err));
	}
	store_copy_free(copies[1]);
	write_some(&a, 600);
	OK(store_db_checkpoint(a.db, false, &err));
	for (int i = 0; i < COPIES; i += 2) {
		uint8_t *is = rt_alloc(st[i].bytes);
		OK(store_copy_read(copies[i], 0, is, st[i].bytes, &err));
		ck_assert_mem_eq(is, was[i], st[i].bytes);
		rt_free(is);
	}
	down(&a);
	for (int i = 0; i < COPIES; i += 2) {
		ck_assert_int_eq(store_copy_read(copies[i], 0, &byte, 1, &err), PANDO_EAGAIN);
		store_copy_free(copies[i]);
	}
	for (int i = 0; i < COPIES; i++)
		rt_free(was[i]);
}

TEST(test_only_what_changes_is_put_aside)
{
	struct server a;
	struct store_copy *copy;
	up(&a, 1);
	write_some(&a, 2000);
	OK(store_copy_new(a.db, &a.fs, FOLDER, &copy, &err));
	a.disk.full = true;
	struct rt_buf first = bytes_of(copy);
	a.disk.full = false;
	for (int i = 0; i < 10; i++) {
		write_some(&a, 5u << i);
		OK(store_db_checkpoint(a.db, i % 2 == 0, &err));
		ck_assert_uint_le(sim_disk_pending_bytes(&a.disk), DISK_SLICE_BYTES + 8192);
		struct rt_buf again = bytes_of(copy);
		ck_assert_mem_eq(again.p, first.p, first.len);
		rt_buf_done(&again);
	}
	rt_buf_done(&first);
	store_copy_free(copy);
	down(&a);
}

/* The copy has no room: that harms nobody. */
TEST(test_no_room_for_a_copy)
{
	struct server a;
	uint8_t byte;
	up(&a, 1);
	write_some(&a, 50);
	struct store_copy *copy;
	struct sim_disk other;
	sim_disk_init(&other);
	struct store_fs fs = sim_disk_fs(&other);
	OK(store_copy_new(a.db, &fs, FOLDER, &copy, &err));
	write_some(&a, 50);
	other.full = true;
	OK(store_db_checkpoint(a.db, false, &err));
	ck_assert_int_eq(store_copy_read(copy, 0, &byte, 1, &err), PANDO_ENOSPC);
	store_copy_free(copy);
	sim_disk_done(&other);
	write_some(&a, 50);

	OK(store_copy_new(a.db, &a.fs, FOLDER, &copy, &err));
	store_db_close(a.db);
	ck_assert_int_eq(store_copy_read(copy, 0, &byte, 1, &err), PANDO_EAGAIN);
	store_copy_free(copy);
	OK(store_db_open(PATH, &a.options, &a.db, &a.meta, &err));
	down(&a);
}
