/* A trailer is a byte that says which parts there are, the key's length in two bytes, the key, and those parts, as
 * 64-bit numbers. Most keys have only the first. */
#include "daemon/core/state/keys/key_block.h"

#include "daemon/core/state/keys/keyspace_int.h"

enum { CREATED = 1, MODIFIED = 2, LEASED = 4, ATTRIBUTED = 8 };
#define HEAD_BYTES 3u
#define NUMBER_BYTES sizeof(int64_t)
_Static_assert(KEYS_KEY_BYTES <= UINT16_MAX, "its length has two bytes");

/* The size of the numbers that a trailer with these parts holds. */
static uint32_t numbers_bytes(uint32_t parts)
{
	uint32_t singles = (uint32_t)!!(parts & CREATED) + !!(parts & MODIFIED);
	uint32_t doubles = (uint32_t)!!(parts & LEASED) + !!(parts & ATTRIBUTED);
	return (uint32_t)NUMBER_BYTES * (singles + 2 * doubles);
}

static struct rt_slice key_of(const uint8_t *trailer)
{
	return (struct rt_slice){ trailer + HEAD_BYTES, (uint32_t)trailer[1] << 8 | trailer[2] };
}

struct rt_blob *key_block_new(struct rt_slice name, struct rt_slice data,
	const struct written *written, const struct key_fields *f)
{
	ASSERT(f->key.len <= KEYS_KEY_BYTES);
	uint8_t parts = (uint8_t)((f->is_directory ? 0 : CREATED) |
				  (f->mod_revision != f->create_revision ? MODIFIED : 0) |
				  (f->owner != 0 ? LEASED : 0) |
				  (f->user_flags != 0 || f->lock_index != 0 ? ATTRIBUTED : 0));
	uint32_t bytes = HEAD_BYTES + f->key.len + numbers_bytes(parts);
	struct rt_blob *block = block_with_trailer(name, data, written, bytes);
	struct rt_writer w = rt_writer_of(block->bytes + block_trailer_at(block), bytes);
	rt_put_u8(&w, parts);
	rt_put_u16(&w, (uint16_t)f->key.len);
	rt_put_bytes(&w, f->key.p, f->key.len);
	if (parts & CREATED)
		rt_put_i64(&w, f->create_revision);
	if (parts & MODIFIED)
		rt_put_i64(&w, f->mod_revision);
	if (parts & LEASED) {
		rt_put_i64(&w, f->lease);
		rt_put_i64(&w, f->owner);
	}
	if (parts & ATTRIBUTED) {
		rt_put_u64(&w, f->user_flags);
		rt_put_i64(&w, f->lock_index);
	}
	ASSERT(!w.full);
	return block;
}

struct key_fields key_block_fields(const struct rt_blob *block)
{
	const uint8_t *trailer = block->bytes + block_trailer_at(block);
	uint8_t parts = trailer[0];
	struct key_fields f = { .key = key_of(trailer), .is_directory = !(parts & CREATED) };
	struct rt_reader r = rt_reader_of(f.key.p + f.key.len, numbers_bytes(parts));
	f.create_revision = parts & CREATED ? rt_get_i64(&r) : 0;
	f.mod_revision = parts & MODIFIED ? rt_get_i64(&r) : f.create_revision;
	if (parts & LEASED) {
		f.lease = rt_get_i64(&r);
		f.owner = rt_get_i64(&r);
	}
	if (parts & ATTRIBUTED) {
		f.user_flags = rt_get_u64(&r);
		f.lock_index = rt_get_i64(&r);
	}
	return f;
}

bool key_block_is_directory(const struct rt_blob *block)
{
	return !(block->bytes[block_trailer_at(block)] & CREATED);
}

struct rt_slice key_directory(struct rt_slice key)
{
	while (key.len > 0 && key.p[key.len - 1] != '/')
		key.len--;
	return key;
}

void key_block_set_lease(struct rt_blob *block, int64_t lease)
{
	uint8_t *trailer = block->bytes + block_trailer_at(block);
	ASSERT(block->refs == 1 && (trailer[0] & LEASED));
	uint32_t at = HEAD_BYTES + key_of(trailer).len + numbers_bytes(trailer[0] & (LEASED - 1));
	rt_store64(trailer + at, (uint64_t)lease);
}

struct rt_slice keyspace_key(const struct rt_blob *block)
{
	return key_of(block->bytes + block_trailer_at(block));
}

size_t keyspace_block_bytes(const struct rt_blob *block)
{
	size_t at = block_trailer_at(block);
	const uint8_t *trailer = block->bytes + at;
	return sizeof *block + at + HEAD_BYTES + key_of(trailer).len + numbers_bytes(trailer[0]);
}

struct keys_pair keyspace_pair(const struct rt_blob *block)
{
	struct key_fields f = key_block_fields(block);
	return (struct keys_pair){ .key = f.key,
		.value = rt_blob_slice(block),
		.create_revision = f.create_revision,
		.mod_revision = f.mod_revision,
		.version = (int64_t)(uint32_t)block_version(block) + 1,
		.lease = f.lease,
		.user_flags = f.user_flags,
		.lock_index = f.lock_index };
}

struct rt_blob *keyspace_block_new(const struct keys_pair *pair)
{
	return key_block_new(rt_slice_str(""), pair->value,
		&(struct written){ .version = (int32_t)((uint32_t)pair->version - 1) },
		&(struct key_fields){ .key = pair->key,
			.create_revision = pair->create_revision,
			.mod_revision = pair->mod_revision,
			.lease = pair->lease,
			.owner = pair->lease,
			.user_flags = pair->user_flags,
			.lock_index = pair->lock_index });
}

const struct rt_blob *keyspace_node_block(const struct znode *n)
{
	return znode_is_key(n) ? znode_block(n) : NULL;
}

void keyspace_note_flags(const struct rt_blob *block, struct wire_history_version *version)
{
	uint64_t flags = block != NULL ? key_block_fields(block).user_flags : 0;
	if (flags == 0)
		return;
	version->exists = WIRE_HISTORY_PRESENCE_FLAGGED_KEY;
	version->ttl_ms = (int64_t)flags;
}
