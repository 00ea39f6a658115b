/* Large values, which are stored once and outside the records. A change's old value is the new value of the node's
 * change before it, so both records refer to one row of the table large_values. Its id follows from the value, its
 * path and its mzxid, so finding it needs no index. Its bytes are a blob with the same id, often only a delta.
 *
 * V1  a row counts the records in blocks and the deltas that refer to it, and is deleted with the last of them
 * V2  all of those belong to one path, and none is added while a purge of that path is pending; so a purge deletes the
 *     rows of all the values that it erases
 * V3  a value is at most DEPTH_MAX deltas away from one that has no base */
#include "daemon/history/history_int.h"

#include <stdcountof.h>

#include "daemon/history/history_delta.h"
#include "schema/runtime/rt_hash.h"

#define DEPTH_MAX 32u
#define ID_HASH_BITS 16
/* About what a value's rows take, without a tail. */
#define ROWS_BYTES 100u

/* A stored value; its id is 0 for none. */
struct value {
	int64_t id;
	struct disk_history_value row;
};

void values_trim(struct history *h)
{
	struct rt_buf *buffers[] = { &h->value_scratch, &h->old_value, &h->new_value };
	for (size_t i = 0; i < countof(buffers); i++) {
		rt_buf_done(buffers[i]);
		rt_buf_init(buffers[i], SIZE_MAX);
	}
}

static bool find(struct history *h, int64_t id, struct value *ret)
{
	struct file_row row;
	ret->id = id;
	return file_get(h->file, TABLE_VALUES, SEEK_EXACT, id, &row) &&
	       disk_history_value_decode(&row.head, &ret->row) == 0;
}

/* Fails the file if the row is missing (V1). */
static bool get(struct history *h, int64_t id, struct value *ret)
{
	if (id < INT64_MAX && find(h, id, ret))
		return true;
	file_corrupt(h->file, TABLE_VALUES, id);
	return false;
}

static void put(struct history *h, const struct value *v)
{
	uint8_t head[DISK_HISTORY_VALUE_BYTES];
	disk_history_value_store(head, &v->row);
	file_put(h->file, TABLE_VALUES, v->id, rt_slice_of(head, sizeof head), rt_slice_str(""));
}

/* The seed is secret, so a client cannot make two values collide. */
static uint64_t hash_of(const struct history *h, struct rt_slice path, struct rt_slice data)
{
	return rt_hash(data.p, data.len, rt_hash(path.p, path.len, h->meta.hash_seed));
}

/* Positive, and rising with the mzxid, so that new rows are appended to their tables. */
static int64_t id_of(int64_t mzxid, uint64_t hash)
{
	uint64_t bits = (uint64_t)mzxid << ID_HASH_BITS | hash >> (64 - ID_HASH_BITS);
	return (int64_t)(bits & UINT64_MAX >> 2) + 1;
}

/* ---- writing ---- */

/* Writes a new value's blob, and describes it in v->row. A chain of deltas also ends when they add up to half of the
 * value that it began with, since one surviving record keeps all of them. */
static void write_blob(struct history *h, struct value *v, struct rt_slice data, struct value *base,
	struct rt_slice base_data)
{
	struct disk_history_value *row = &v->row;
	bool may_chain = base->id != 0 && base->row.depth < DEPTH_MAX && base->row.spare_bytes > 0;
	struct rt_slice stored = delta_encode(h->compressor,
		may_chain ? base_data : rt_slice_str(""), data, &h->value_scratch, &row->delta);
	row->stored_bytes = stored.len;
	row->spare_bytes = (int32_t)(stored.len / 2);
	if (delta_has_base(&row->delta)) {
		ASSERT(may_chain); /* V3 */
		row->base_id = base->id;
		row->depth = (uint8_t)(base->row.depth + 1);
		row->spare_bytes = base->row.spare_bytes - (int32_t)stored.len;
		base->row.references++;
		put(h, base);
	}
	size_t tail = blobs_put(&h->blobs, h->file, v->id, stored);
	/* Pages count for a quarter, as they take no space in the write-ahead log. */
	h->uncommitted_bytes += ROWS_BYTES + tail + (stored.len - tail) / 4;
}

/* Adds a reference to the version's value, which is written if it is new. Returns none if the value has to stay in the
 * record: it is small, or another value of the same transaction has its id. */
static struct value acquire(struct history *h, struct record *record,
	const struct wire_history_version *version, struct value *base)
{
	if (!value_is_large(version->data))
		return (struct value){ 0 };
	file_add_value_tables(h->file);
	uint64_t hash = hash_of(h, record->change.path, version->data);
	struct value v;
	if (!find(h, id_of(version->stat.mzxid, hash), &v)) {
		v.row = (struct disk_history_value){ .hash = hash };
		write_blob(h, &v, version->data, base, record->change.before.data);
		record->values.added_bytes += ROWS_BYTES + v.row.stored_bytes;
	} else if (v.row.hash != hash) {
		return (struct value){ 0 };
	}
	v.row.references++;
	put(h, &v);
	return v;
}

static struct disk_history_reference refer(const struct value *v, struct rt_slice *data)
{
	if (v->id == 0)
		return (struct disk_history_reference){ 0 };
	struct disk_history_reference reference = { v->id, data->len };
	*data = (struct rt_slice){ 0 };
	return reference;
}

void values_store(struct history *h, struct record *record)
{
	struct wire_history_change *c = &record->change;
	if (purge_is_pending(h, c->path)) /* V2 */
		return;
	struct value before = acquire(h, record, &c->before, &(struct value){ 0 });
	struct value after = acquire(h, record, &c->after, &before);
	record->values.before = refer(&before, &c->before.data);
	record->values.after = refer(&after, &c->after.data);
}

/* ---- deleting ---- */

static uint64_t release(struct history *h, int64_t id)
{
	uint64_t bytes = 0;
	for (struct value v; id != 0 && get(h, id, &v); id = v.row.base_id) {
		if (--v.row.references > 0) {
			put(h, &v);
			break;
		}
		file_delete_range(h->file, TABLE_VALUES, id, id + 1);
		blobs_delete(&h->blobs, h->file, id);
		bytes += ROWS_BYTES + v.row.stored_bytes;
	}
	return bytes;
}

uint64_t values_release(struct history *h, struct record *record)
{
	uint64_t bytes = release(h, record->values.before.id);
	bytes += release(h, record->values.after.id);
	record->values = (struct disk_history_references){ 0 };
	return bytes;
}

uint64_t values_release_block(struct history *h, int64_t block)
{
	uint64_t bytes = 0;
	struct rt_reader r;
	if (!file_has_value_tables(h->file) || block_value_bytes(h, block) == 0 ||
		!block_read(h, block, &r))
		return 0;
	for (struct record record; record_decode(&r, &record);)
		bytes += values_release(h, &record);
	if (r.bad)
		file_corrupt(h->file, TABLE_BLOCKS, block);
	return bytes;
}

/* ---- reading ---- */

/* Turns the value's base, which `out` holds, into the value. */
static bool apply(struct history *h, const struct value *v, struct rt_buf *out)
{
	uint32_t bytes = v->row.stored_bytes;
	rt_buf_clear(&h->value_scratch);
	uint8_t *stored = rt_buf_grow(&h->value_scratch, (size_t)bytes + 1);
	h->work_bytes -= (int64_t)v->row.delta.middle_bytes + ROW_WORK_BYTES;
	return blobs_get(h->file, v->id, bytes, stored) &&
	       delta_decode(h->decompressor, &v->row.delta, rt_slice_of(stored, bytes), out);
}

static bool read_value(struct history *h, struct rt_slice path, int64_t id, struct rt_buf *out)
{
	struct value chain[DEPTH_MAX + 1];
	size_t count = 0;
	do {
		if (count > DEPTH_MAX || !get(h, id, &chain[count])) /* V3 */
			return false;
		id = chain[count++].row.base_id;
	} while (id != 0);
	rt_buf_clear(out);
	while (count > 0)
		if (!apply(h, &chain[--count], out))
			return false;
	return hash_of(h, path, rt_buf_view(out)) == chain[0].row.hash;
}

static bool load(struct history *h, struct rt_slice path, struct disk_history_reference reference,
	struct rt_buf *buffer, struct rt_slice *ret)
{
	if (reference.id == 0)
		return true;
	if (!read_value(h, path, reference.id, buffer) || buffer->len != reference.bytes) {
		file_corrupt_value(h->file, reference.id);
		return false;
	}
	*ret = rt_buf_view(buffer);
	return true;
}

bool values_load_old(struct history *h, const struct record *record, struct rt_slice *ret)
{
	return load(h, record->change.path, record->values.before, &h->old_value, ret);
}

bool values_load_new(struct history *h, const struct record *record, struct rt_slice *ret)
{
	return load(h, record->change.path, record->values.after, &h->new_value, ret);
}
