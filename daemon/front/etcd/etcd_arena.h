/* Memory for the messages of one step of a call, which is freed all at once. An arena lives on the
 * stack, and has space there for an ordinary request and its translation. */
#ifndef PANDO_ETCD_ARENA_H
#define PANDO_ETCD_ARENA_H

#include <protobuf-c/protobuf-c.h>

#include "schema/runtime/rt_codec.h"

struct arena {
	uint8_t *next;
	size_t left;
	struct arena_block *blocks;
	_Alignas(8) uint8_t first[4096];
};

void arena_init(struct arena *arena);
void arena_done(struct arena *arena);

/* Uninitialised, never NULL, and aligned for pointers and 64-bit numbers. */
void *arena_alloc(struct arena *arena, size_t bytes);
/* Allocates an array of `count` pointers. */
void *arena_pointers(struct arena *arena, size_t count);
/* A copy with a NUL after it. */
char *arena_text(struct arena *arena, struct rt_slice text);
/* A message of that type with its defaults. */
void *arena_message(struct arena *arena, const ProtobufCMessageDescriptor *type);

/* Allocates a message, named by the prefix of protoc-c's functions: ARENA_NEW(arena, mvccpb__event). */
#define ARENA_NEW(arena, prefix) arena_message(arena, &prefix##__descriptor)

/* The encoding of a record of keys.def, given by its initialisers, as a slice. */
#define ARENA_ENCODE(arena, record, ...)                                                           \
	({                                                                                         \
		struct record value_ = { __VA_ARGS__ };                                            \
		size_t bytes_ = record##_size(&value_);                                            \
		uint8_t *buffer_ = arena_alloc(arena, bytes_);                                     \
		struct rt_writer writer_ = rt_writer_of(buffer_, bytes_);                          \
		record##_encode(&writer_, &value_);                                                \
		rt_slice_of(buffer_, bytes_);                                                      \
	})

/* A field's bytes; never null. */
static inline struct rt_slice slice_of_bytes(ProtobufCBinaryData bytes)
{
	return bytes.len > 0 ? rt_slice_of(bytes.data, bytes.len) : rt_slice_str("");
}

/* A field that borrows the slice, for a message that is only read. */
static inline ProtobufCBinaryData bytes_of_slice(struct rt_slice slice)
{
	return (ProtobufCBinaryData){ slice.len, (uint8_t *)(uintptr_t)slice.p };
}

#endif
