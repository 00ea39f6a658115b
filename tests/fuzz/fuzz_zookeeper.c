/* A ZooKeeper data directory. Whatever loads must be a valid state, and must load again from its own export.
 *
 * The input is a byte of flags, then files: a byte each for the kind, the epoch and the counter in its name, a 16-bit
 * length, and the content. For two kinds the checksums are added here, so that mutations get past them. */
#include <zlib.h>

#include "daemon/offline/zookeeper/zk_data.h"
#include "daemon/offline/zookeeper/zk_int.h"
#include "schema/errors_gen.h"
#include "schema/zookeeper_gen.h"
#include "tests/fuzz/fuzz.h"
#include "tests/lib/c/sim_disk.h"

#define FILES_MAX 6

enum kind { RAW_SNAPSHOT, UNSEALED_SNAPSHOT, RAW_LOG, TRANSACTIONS, EPOCH, KINDS };

static void put_file(struct sim_disk *disk, const char *name, const struct rt_buf *content)
{
	struct store_fs fs = sim_disk_fs(disk);
	int dir = fs.ops->dir_open(fs.ctx, "zk", true);
	int file = fs.ops->create(fs.ctx, dir, name);
	if (file >= 0) {
		int rc = content->len > 0
				 ? fs.ops->pwrite(fs.ctx, file, content->p, content->len, 0)
				 : 0;
		ASSERT(rc == 0);
		fs.ops->close(fs.ctx, file);
	}
	fs.ops->close(fs.ctx, dir);
}

static struct rt_slice take_part(struct rt_reader *r)
{
	size_t bytes = rt_get_u16(r);
	bytes = bytes < rt_left(r) ? bytes : rt_left(r);
	const uint8_t *p = rt_take(r, bytes);
	return rt_slice_of(p, p != NULL ? bytes : 0);
}

static void put_checksum(struct rt_buf *out, struct rt_slice of)
{
	rt_store64(rt_buf_grow(out, sizeof(uint64_t)), adler32(1, of.p, of.len));
}

static void frame_transactions(struct rt_slice all, struct rt_buf *out)
{
	zookeeper_file_header_store(rt_buf_grow(out, ZOOKEEPER_FILE_HEADER_BYTES),
		&(struct zookeeper_file_header){ ZOOKEEPER_LOG_MAGIC, ZOOKEEPER_FORMAT, 0 });
	for (struct rt_reader r = rt_reader_of(all.p, all.len); rt_left(&r) > 2;) {
		struct rt_slice txn = take_part(&r);
		put_checksum(out, txn);
		rt_store32(rt_buf_grow(out, sizeof(uint32_t)), txn.len);
		rt_buf_slice(out, txn);
		rt_buf_char(out, ZOOKEEPER_END_OF_RECORD);
	}
}

static void add_file(struct sim_disk *disk, struct rt_reader *r)
{
	enum kind kind = rt_get_u8(r) % KINDS;
	unsigned long long zxid = (unsigned long long)rt_get_u8(r) << 32;
	zxid |= rt_get_u8(r);
	struct rt_slice part = take_part(r);
	struct rt_buf name, content;
	rt_buf_init(&name, SIM_NAME_BYTES);
	rt_buf_init(&content, SIZE_MAX);
	rt_buf_fmt(&name, "%s.%llx%c", kind < RAW_LOG ? "snapshot" : "log", zxid, '\0');
	if (kind == TRANSACTIONS)
		frame_transactions(part, &content);
	else
		rt_buf_slice(&content, part);
	if (kind == UNSEALED_SNAPSHOT) {
		put_checksum(&content, part);
		rt_buf_put(&content, "\0\0\0\1/", 5);
	}
	put_file(disk, kind == EPOCH ? "currentEpoch" : (const char *)name.p, &content);
	rt_buf_done(&name);
	rt_buf_done(&content);
}

/* NULL if the files are refused. */
static struct state *load(struct sim_disk *disk, bool ignore_digest, struct zk_history *ret)
{
	struct store_fs fs = sim_disk_fs(disk);
	struct state *state = NULL;
	struct rt_buf notes;
	struct rt_err err = { 0 };
	rt_buf_init(&notes, 1u << 16);
	const struct zk_source source = { .fs = &fs,
		.snapshot_dir = "zk",
		.log_dir = "zk",
		.ignore_digest = ignore_digest,
		.hash_seed = 1 };
	int rc = zk_load(&source, &state, ret, &notes, &err);
	rt_buf_done(&notes);
	ASSERT(rc == 0 ? state != NULL : state == NULL && err.code == rc && err.text[0] != '\0');
	if (state != NULL)
		state_check(state);
	return state;
}

static int collect(void *arg, struct rt_slice bytes)
{
	rt_buf_slice(arg, bytes);
	return 0;
}

static void export_and_load(const struct state *state)
{
	struct sim_disk disk;
	struct rt_buf name, content;
	struct zk_history history;
	struct zk_census before, after;
	sim_disk_init(&disk);
	rt_buf_init(&name, SIM_NAME_BYTES);
	rt_buf_init(&content, SIZE_MAX);
	rt_buf_fmt(&name, "snapshot.%llx%c", (unsigned long long)state_zxid(state), '\0');
	int rc = zk_write_snapshot(state, collect, &content);
	ASSERT(rc == 0);
	put_file(&disk, (const char *)name.p, &content);
	struct state *again = load(&disk, false, &history);
	ASSERT(again != NULL);
	ASSERT(zk_tree_digest(again, NULL, ZK_UTF8) == zk_tree_digest(state, NULL, ZK_UTF8));
	zk_count(state, &before);
	zk_count(again, &after);
	ASSERT(before.nodes == after.nodes && before.sessions == after.portable_sessions);
	state_free(again);
	rt_buf_done(&name);
	rt_buf_done(&content);
	sim_disk_done(&disk);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t len)
{
	struct rt_reader r = rt_reader_of(data, len);
	struct sim_disk disk;
	struct zk_history history;
	bool ignore_digest = (rt_get_u8(&r) & 1) != 0;
	sim_disk_init(&disk);
	for (int i = 0; i < FILES_MAX && !r.bad && rt_left(&r) > 0; i++)
		add_file(&disk, &r);
	struct state *state = load(&disk, ignore_digest, &history);
	/* an import raises the zxid, which may then be too high for another */
	if (state != NULL && state_zxid(state) < INT64_MAX / 2)
		export_and_load(state);
	state_free(state);
	sim_disk_done(&disk);
	return 0;
}
