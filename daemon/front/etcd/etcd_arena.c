#include "daemon/front/etcd/etcd_arena.h"

#include "schema/runtime/rt_mem.h"

#define BLOCK_BYTES (32u << 10)
#define ALIGNMENT ((size_t)8)

struct arena_block {
	struct arena_block *next;
	_Alignas(ALIGNMENT) uint8_t bytes[];
};

void arena_init(struct arena *arena)
{
	arena->next = arena->first;
	arena->left = sizeof arena->first;
	arena->blocks = NULL;
}

void arena_done(struct arena *arena)
{
	for (struct arena_block *block = arena->blocks, *next; block != NULL; block = next) {
		next = block->next;
		rt_free(block);
	}
}

static uint8_t *add_block(struct arena *arena, size_t bytes)
{
	struct arena_block *block = rt_alloc(sizeof *block + bytes);
	block->next = arena->blocks;
	arena->blocks = block;
	return block->bytes;
}

void *arena_alloc(struct arena *arena, size_t bytes)
{
	ASSERT(bytes <= SIZE_MAX / 2);
	size_t rounded = (bytes + ALIGNMENT - 1) & ~(ALIGNMENT - 1);
	if (rounded > arena->left) {
		if (rounded > BLOCK_BYTES / 4)
			return add_block(arena, bytes);
		arena->next = add_block(arena, BLOCK_BYTES);
		arena->left = BLOCK_BYTES;
	}
	void *room = arena->next;
	arena->next += rounded;
	arena->left -= rounded;
	return room;
}

void *arena_pointers(struct arena *arena, size_t count)
{
	return arena_alloc(arena, count * sizeof(void *));
}

char *arena_text(struct arena *arena, struct rt_slice text)
{
	char *copy = arena_alloc(arena, (size_t)text.len + 1);
	if (text.len > 0)
		memcpy(copy, text.p, text.len);
	copy[text.len] = '\0';
	return copy;
}

void *arena_message(struct arena *arena, const ProtobufCMessageDescriptor *type)
{
	void *message = arena_alloc(arena, type->sizeof_message);
	protobuf_c_message_init(type, message);
	return message;
}
