/* The state file on a disk that changes what it holds: that is named at the next start, or before
 * anything is written on the strength of it. */
#include <stdio.h>

#include "tests/unit/store/db.h"

/* ---- every byte of a small file, one bit each ---- */

static void flip_all(const char *name, bool wal)
{
	struct sim_disk d;
	struct sim_vfs v;
	make_disk(&d, 4, 3, !wal);
	sim_vfs_init(&v, &d);
	struct store_db_options o = options_of(v.name);
	o.create = false;
	o.read_only = true;
	uint64_t whole = 0, index = 0;
	OK(read_back(PATH, &o, &whole));
	size_t len = 0, found = 0;
	(void)sim_disk_bytes(&d, name, &len);
	ck_assert_uint_gt(len, 8192);
	for (size_t i = unit_part; i < len; i += STEP * unit_parts) {
		unsigned bit = (unsigned)(i * 7 + i / 8) % 8;
		sim_disk_flip(&d, name, i, bit);
		int rc = read_back(PATH, &o, &index);
		/* found, or as it was; the WAL's damage may look like its end, then all of it is an
		 * older state */
		if (rc != 0)
			found++;
		else if (wal)
			ck_assert_uint_le(index, whole);
		else if (index != whole)
			ck_abort_msg("byte %zu: index %llu", i, (unsigned long long)index);
		sim_disk_flip(&d, name, i, bit);
	}
	if (!wal)
		ck_assert_uint_gt(found, len / 8 / STEP / unit_parts);
	sim_vfs_done(&v);
	sim_disk_done(&d);
}

TEST_CASE("rot");

TEST(test_no_flipped_bit_passes) { flip_all(STORE_DB_NAME, false); }

TEST(test_flipped_wal_is_an_older_state) { flip_all(WAL, true); }

/* Pages that lead to others: loading does not see all that is in them, but a write needs it. */
static void write_behind_flip(const struct sim_disk *whole, const struct store_cut *cut, size_t at,
	unsigned bit, size_t *inout_refused)
{
	struct sim_disk d;
	struct sim_vfs v;
	struct store_db_meta meta;
	uint64_t index = 0;
	sim_disk_copy(&d, whole);
	sim_disk_flip(&d, STORE_DB_NAME, at, bit);
	sim_vfs_init(&v, &d);
	struct store_db_options o = options_of(v.name);
	if (read_back(PATH, &o, &index) == 0) {
		struct store_db *db = must_open(PATH, &o, &meta);
		int rc = store_db_write(db, cut, &err);
		if (rc == 0)
			OK(store_db_checkpoint(db, true, &err));
		store_db_close(db);
		if (rc != 0) {
			ck_assert_int_eq(rc, PANDO_ECORRUPT);
			ck_assert_ptr_nonnull(strstr(err.text, "VACUUM"));
			++*inout_refused;
			/* what the message says */
			sql_on(v.name, "VACUUM");
			db = must_open(PATH, &o, &meta);
			OK(store_db_write(db, cut, &err));
			store_db_close(db);
		}
		OK(read_back(PATH, &o, &index));
		ck_assert_uint_eq(index, (uint64_t)store_cut_mark(cut)->zxid);
	}
	sim_vfs_done(&v);
	sim_disk_done(&d);
}

TEST(test_nothing_is_written_behind_a_damaged_page)
{
	struct sim_disk d;
	struct sim_vfs v;
	struct db_model m;
	struct store_db_meta meta;
	sim_disk_init(&d);
	sim_vfs_init(&v, &d);
	db_model_init(&m, 6, DATA);
	struct store_db_options o = options_of(v.name);
	struct store_db *db = must_open(PATH, &o, &meta);
	for (size_t i = 0; i < 10; i++) {
		struct store_cut *cut = db_model_step(&m, 60);
		OK(store_db_write(db, cut, &err));
		store_cut_free(cut);
	}
	OK(store_db_checkpoint(db, true, &err));
	store_db_close(db);
	sim_vfs_done(&v);

	struct store_cut *cut = db_model_step(&m, 60);
	size_t len, refused = 0;
	const uint8_t *file = sim_disk_bytes(&d, STORE_DB_NAME, &len);
	for (size_t page = 4096; page < len; page += 4096) {
		if (file[page] != 5) /* an interior page of a table */
			continue;
		size_t cells = (size_t)file[page + 5] << 8 | file[page + 6];
		size_t pointers = 12 + 2 * ((size_t)file[page + 3] << 8 | file[page + 4]);
		for (size_t i = 0; i < 4096; i = i + 1 == pointers ? cells : i + 1)
			for (unsigned bit = 0; bit < 8; bit++)
				write_behind_flip(&d, cut, page + i, bit, &refused);
	}
	ck_assert_uint_gt(refused, 10);
	store_cut_free(cut);
	db_model_done(&m);
	sim_disk_done(&d);
}

/* ---- while the file is in use ---- */

#define FRAME (24 + 4096) /* of the WAL: a header and a page */

/* What the place of a page or a frame has, and what it should have. */
struct rot {
	const char *name;
	size_t at;
	size_t len;
	uint8_t good[FRAME];
	uint8_t bad[FRAME];
};

/* A file that is in use: its transactions, of which the first `used` are in it when the rot comes. */
struct use {
	struct sim_disk disk; /* after `made` transactions, checkpointed */
	struct store_cut *cuts[20];
	size_t made;
	size_t used;
	bool checkpointed; /* the last of them too */
	size_t found;
};

static void use_begin(struct use *u, size_t made, size_t used, bool checkpointed)
{
	struct db_model m;
	struct sim_vfs v;
	struct store_db_meta meta;
	*u = (struct use){ .made = made, .used = used, .checkpointed = checkpointed };
	sim_disk_init(&u->disk);
	sim_vfs_init(&v, &u->disk);
	db_model_init(&m, 6, 3000); /* few rows to a page */
	struct store_db_options o = options_of(v.name);
	struct store_db *db = must_open(PATH, &o, &meta);
	for (size_t i = 0; i < sizeof u->cuts / sizeof u->cuts[0]; i++) {
		u->cuts[i] = db_model_step(&m, i < made ? 60 : 8);
		if (i < made)
			OK(store_db_write(db, u->cuts[i], &err));
	}
	OK(store_db_checkpoint(db, true, &err));
	store_db_close(db);
	db_model_done(&m);
	sim_vfs_done(&v);
}

static void use_end(struct use *u)
{
	for (size_t i = 0; i < sizeof u->cuts / sizeof u->cuts[0]; i++)
		store_cut_free(u->cuts[i]);
	sim_disk_done(&u->disk);
}

/* Opens and loads it, as a start does, and writes some. The cache is so small that pages are read again. */
static struct store_db *use_start(struct use *u, struct store_db_options *o)
{
	struct store_db_meta meta;
	struct store_db_counts counts;
	uint64_t digest = 0;
	o->cache_kib = 16;
	struct store_db *db = must_open(PATH, o, &meta);
	OK(store_db_load(db, &db_model_sum, &digest, &counts, &err));
	OK(store_db_checkpoint(db, false, &err));
	for (size_t i = u->made; i < u->used; i++)
		OK(store_db_write(db, u->cuts[i], &err));
	if (u->checkpointed)
		OK(store_db_checkpoint(db, false, &err));
	return db;
}

/* A start after it: whatever it finds, nothing is missing but what the log still has, and with that all is there. */
static void use_go_on(struct use *u, const struct store_db_options *o, uint64_t checkpointed)
{
	size_t last = sizeof u->cuts / sizeof u->cuts[0];
	struct store_db_meta meta;
	uint64_t index = 0;
	OK(read_back(PATH, o, &index));
	ck_assert_uint_ge(index, checkpointed);
	struct store_db *db = must_open(PATH, o, &meta);
	for (size_t i = u->made; i < last; i++)
		if ((uint64_t)store_cut_mark(u->cuts[i])->zxid > index)
			OK(store_db_write(db, u->cuts[i], &err));
	store_db_close(db);
	OK(read_back(PATH, o, &index));
	ck_assert_uint_eq(index, (uint64_t)store_cut_mark(u->cuts[last - 1])->zxid);
}

/* The rot comes between two transactions. It ends the use, with a message, or plays no part in what is written: if the
 * place still has it at the end, and gets back what it should have, then all is well. */
static void use_with_rot(struct use *u, const struct rot *r)
{
	struct sim_disk d;
	struct sim_vfs v;
	struct store_db_status st;
	bool wal = strcmp(r->name, WAL) == 0;
	sim_disk_copy(&d, &u->disk);
	sim_vfs_init(&v, &d);
	struct store_db_options o = options_of(v.name);
	struct store_db *db = use_start(u, &o);
	sim_disk_poke(&d, r->name, r->at, r->bad, r->len);
	int rc = 0;
	for (size_t i = u->used; rc == 0 && i < sizeof u->cuts / sizeof u->cuts[0]; i++) {
		rc = store_db_write(db, u->cuts[i], &err);
		if (rc == 0 && i % 3 == 0)
			rc = store_db_checkpoint(db, false, &err);
	}
	store_db_status(db, &st);
	if (rc != 0) {
		u->found++;
		ck_assert_int_eq(rc, wal ? PANDO_EIO : PANDO_ECORRUPT);
		ck_assert_ptr_nonnull(
			strstr(err.text, wal ? WAL ": data at byte" : STORE_DB_NAME ": data at byte"));
		ck_assert_ptr_nonnull(strstr(err.text, wal ? "nothing is lost" : "--check-data"));
		ck_assert_int_eq(store_db_write(db, u->cuts[19], NULL), rc);
	}
	store_db_close(db);

	uint64_t index = 0;
	struct store_db_options look = o;
	look.read_only = true;
	rc = read_back(PATH, &look, &index);
	if (rc != 0)
		ck_assert_int_eq(rc, PANDO_ECORRUPT); /* named, as at any start */
	ck_assert(rc == 0 || !wal);
	if (rc == 0)
		ck_assert_uint_ge(index, st.checkpointed_index);
	size_t len;
	const uint8_t *now = sim_disk_bytes(&d, r->name, &len);
	if (r->at + r->len <= len && memcmp(now + r->at, r->bad, r->len) == 0)
		sim_disk_poke(&d, r->name, r->at, r->good, r->len);
	use_go_on(u, &o, st.checkpointed_index);
	sim_vfs_done(&v);
	sim_disk_done(&d);
}

/* The file as it is when the rot comes, and as it was before the last transaction or checkpoint. */
static void use_look(struct use *u, struct sim_disk *ret_before, struct sim_disk *ret_now)
{
	for (int i = 0; i < 2; i++) {
		struct sim_disk *d = i == 0 ? ret_before : ret_now;
		struct sim_vfs v;
		sim_disk_copy(d, &u->disk);
		sim_vfs_init(&v, d);
		struct store_db_options o = options_of(v.name);
		struct use w = *u;
		if (i == 0 && w.checkpointed)
			w.checkpointed = false;
		else if (i == 0)
			w.used--;
		store_db_close(use_start(&w, &o));
		sim_vfs_done(&v);
	}
}

/* Every page that the file has by then, or every frame: with some of its bits flipped, as it was before its last write,
 * which was lost, and with a write that was for the one behind it. */
static void rot_in_use(const char *name, bool checkpointed)
{
	struct use u;
	struct sim_disk before, now;
	size_t len, had, lost = 0, places = 0;
	bool wal = strcmp(name, WAL) == 0;
	struct rot r = { .name = name, .at = wal ? 32 : 0, .len = wal ? FRAME : 4096 };
	use_begin(&u, 10, 13, checkpointed);
	use_look(&u, &before, &now);
	const uint8_t *old = sim_disk_bytes(&before, name, &had);
	const uint8_t *bytes = sim_disk_bytes(&now, name, &len);
	for (; r.at + r.len <= len; r.at += r.len, places++) {
		memcpy(r.good, bytes + r.at, r.len);
		for (size_t i = places % 24 + 409 * unit_part; i < r.len; i += unit_parts * 409 * STEP) {
			memcpy(r.bad, r.good, r.len);
			r.bad[i] ^= (uint8_t)(1u << (i + places) % 8);
			use_with_rot(&u, &r);
		}
		memset(r.bad, 0, r.len);
		if (r.at + r.len <= had)
			memcpy(r.bad, old + r.at, r.len);
		if (memcmp(r.bad, r.good, r.len) != 0) {
			use_with_rot(&u, &r);
			lost++;
		}
		if (r.at + 2 * r.len <= len) {
			memcpy(r.bad, bytes + r.at + r.len, r.len);
			use_with_rot(&u, &r);
		}
	}
	ck_assert_uint_gt(places, 20);
	ck_assert_uint_gt(lost, 5);
	ck_assert_uint_gt(u.found, 5 * places / STEP / unit_parts);
	sim_disk_done(&before);
	sim_disk_done(&now);
	use_end(&u);
}

TEST(test_rot_in_use_is_found_or_harmless) { rot_in_use(STORE_DB_NAME, true); }
TEST(test_rot_in_the_wal_in_use_loses_nothing) { rot_in_use(WAL, false); }
