/* A node's block: all that is its own and has no fixed size, in one piece of memory. It begins as the data, a blob that
 * feed and state file share by reference. Behind them, where only the tree looks, stand a byte of flags, the name, and
 * struct written when there is something to tell: most nodes are made and deleted, and never written to. The
 * name's length is in that byte too, or, of a long one, in four behind it. A block that can be pinned
 * (state_pin.h) goes on with the count of its pins, at the next aligned address. The block of a key or its directory
 * ends with a trailer (keys/key_block.c).
 *
 * But for that count, a block does not change. A write makes a new one, which takes the old one's place. */
#include "daemon/core/state/state_int.h"
#include "daemon/core/state/state_pin.h"

enum { NULL_DATA = 1, WRITTEN = 2, LEN_SHIFT = 2, LONG_NAME = 63 };
#define PINS_BYTES (2 * (uint32_t)sizeof(uint32_t) - 1) /* with the most padding */

static uint32_t *pins_at(const uint8_t *p)
{
	return (uint32_t *)((uintptr_t)p + -(uintptr_t)p % sizeof(uint32_t));
}

struct rt_blob *block_with_trailer(struct rt_slice name, struct rt_slice data,
	const struct written *written, uint32_t trailer_bytes)
{
	uint32_t written_bytes = written != NULL ? sizeof *written : 0;
	uint32_t short_len = name.len < LONG_NAME ? name.len : LONG_NAME;
	uint32_t head_bytes = short_len == LONG_NAME ? 5 : 1;
	uint32_t pins_bytes = trailer_bytes > 0 || data.len >= BLOCK_PINNABLE_BYTES ? PINS_BYTES : 0;
	struct rt_blob *b = rt_blob_room(
		data.len + head_bytes + name.len + written_bytes + pins_bytes + trailer_bytes);
	b->len = data.len;
	uint8_t *p = b->bytes;
	if (data.len != 0)
		memcpy(p, data.p, data.len);
	p += data.len;
	*p = (uint8_t)((data.p == NULL ? NULL_DATA : 0) | (written != NULL ? WRITTEN : 0) |
		       short_len << LEN_SHIFT);
	if (short_len == LONG_NAME)
		rt_store32(p + 1, name.len);
	p += head_bytes;
	if (name.len != 0)
		memcpy(p, name.p, name.len);
	if (written != NULL)
		memcpy(p + name.len, written, sizeof *written);
	if (pins_bytes > 0)
		*pins_at(p + name.len + written_bytes) = 0;
	return b;
}

struct rt_blob *block_new(struct rt_slice name, struct rt_slice data, const struct written *written)
{
	return block_with_trailer(name, data, written, 0);
}

static const uint8_t *flags(const struct znode *n)
{
	return znode_block(n)->bytes + znode_block(n)->len;
}

static struct rt_slice name_after(const uint8_t *p)
{
	uint32_t len = *p >> LEN_SHIFT;
	return len != LONG_NAME ? (struct rt_slice){ p + 1, len }
				: (struct rt_slice){ p + 5, rt_load32(p + 1) };
}

struct rt_slice znode_name(const struct znode *n) { return name_after(flags(n)); }

static size_t written_end(const struct rt_blob *block)
{
	const uint8_t *p = block->bytes + block->len;
	struct rt_slice name = name_after(p);
	return (size_t)(name.p - block->bytes) + name.len + (*p & WRITTEN ? sizeof(struct written) : 0);
}

size_t block_trailer_at(const struct rt_blob *block) { return written_end(block) + PINS_BYTES; }

static uint32_t *pins_of(const struct rt_blob *block)
{
	return pins_at(block->bytes + written_end(block));
}

void block_pin(const struct rt_blob *block)
{
	if (rt_blob_ref((struct rt_blob *)(uintptr_t)block) != NULL)
		__atomic_fetch_add(pins_of(block), 1, __ATOMIC_RELAXED);
}

void block_unpin(const struct rt_blob *block)
{
	if (block == NULL)
		return;
	__atomic_fetch_sub(pins_of(block), 1, __ATOMIC_RELAXED);
	rt_blob_unref((struct rt_blob *)(uintptr_t)block);
}

/* Another thread may have changed one of the two counts but not yet the other. The next call corrects that error. */
size_t block_pin_share(const struct rt_blob *block, size_t bytes)
{
	uint32_t pins = __atomic_load_n(pins_of(block), __ATOMIC_RELAXED);
	ASSERT(pins > 0);
	return rt_blob_refs(block) > pins ? 0 : (bytes + pins - 1) / pins;
}

int32_t block_version(const struct rt_blob *block)
{
	struct written w = { 0 };
	if (block->bytes[block->len] & WRITTEN)
		memcpy(&w, block->bytes + written_end(block) - sizeof w, sizeof w);
	return w.version;
}

struct rt_slice znode_data(const struct znode *n)
{
	return (struct rt_slice){ *flags(n) & NULL_DATA ? NULL : znode_block(n)->bytes,
		znode_block(n)->len };
}

struct written znode_written(const struct znode *n)
{
	struct written w = { .mzxid = n->czxid, .mtime_ms = n->ctime_ms };
	if (*flags(n) & WRITTEN) {
		struct rt_slice name = znode_name(n);
		memcpy(&w, name.p + name.len, sizeof w);
	}
	return w;
}

struct rt_blob *znode_share_data(const struct znode *n)
{
	return *flags(n) & NULL_DATA ? NULL : rt_blob_ref(znode_block(n));
}
