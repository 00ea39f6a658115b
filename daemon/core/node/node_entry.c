/* Entries that lie in memory of their own, such as those that a leader proposes for no client. */
#include "daemon/core/node/node_int.h"

#include "schema/runtime/rt_mem.h"

static void release_own(struct raft_chunk *chunk) { rt_free(chunk); }

struct own_entry *own_new(size_t bytes)
{
	struct own_entry *x = rt_alloc(sizeof *x + bytes);
	x->chunk = (struct raft_chunk){ .refs = 1, .release = release_own };
	x->bytes = (uint32_t)bytes;
	return x;
}

struct own_entry *own_begin(uint8_t kind, size_t bytes, struct rt_writer *ret)
{
	struct own_entry *x = own_new(DISK_ENTRY_HEADER_BYTES + bytes);
	*ret = rt_writer_of(x->payload, x->bytes);
	disk_entry_header_encode(
		ret, &(struct disk_entry_header){ .kind = kind, .level = DISK_LEVEL });
	return x;
}

void own_propose(struct node *n, struct own_entry *x, const struct rt_writer *w)
{
	ASSERT(!w->full);
	ASSERT(w->p == w->end);
	node_propose(
		n, x->payload, x->bytes, &x->chunk, (struct feed_origin){ .shard = FEED_NO_SHARD });
	raft_chunk_unref(&x->chunk);
}
