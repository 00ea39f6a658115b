/* The fields of protoc-c's structs, by their descriptors, for the types that our .proto files use. */
#ifndef PANDO_ETCD_FIELD_H
#define PANDO_ETCD_FIELD_H

#include "daemon/front/etcd/etcd_arena.h"

/* The size of one of the field's values in memory. */
static inline size_t etcd_field_size(const ProtobufCFieldDescriptor *field)
{
	if (field->type == PROTOBUF_C_TYPE_BYTES)
		return sizeof(ProtobufCBinaryData);
	if (field->type == PROTOBUF_C_TYPE_MESSAGE || field->type == PROTOBUF_C_TYPE_STRING)
		return sizeof(void *);
	if (field->type == PROTOBUF_C_TYPE_INT64 || field->type == PROTOBUF_C_TYPE_UINT64)
		return sizeof(int64_t);
	ASSERT(field->type == PROTOBUF_C_TYPE_BOOL || field->type == PROTOBUF_C_TYPE_ENUM ||
		field->type == PROTOBUF_C_TYPE_UINT32);
	return sizeof(int);
}

/* How many values the field has in the message, and where. A default counts as none. */
static inline size_t etcd_field_values(const ProtobufCFieldDescriptor *field,
	const ProtobufCMessage *message, const char **ret_values)
{
	const void *quantifier = (const char *)message + field->quantifier_offset;
	const void *member = (const char *)message + field->offset;
	*ret_values = field->label == PROTOBUF_C_LABEL_REPEATED ? *(const char *const *)member
								: member;
	if (field->label == PROTOBUF_C_LABEL_REPEATED)
		return *(const size_t *)quantifier;
	if (field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF)
		return *(const uint32_t *)quantifier == field->id;
	if (field->type == PROTOBUF_C_TYPE_BYTES)
		return ((const ProtobufCBinaryData *)member)->len > 0;
	if (field->type == PROTOBUF_C_TYPE_STRING)
		return (*(char *const *)member)[0] != '\0';
	if (field->type == PROTOBUF_C_TYPE_MESSAGE)
		return *(void *const *)member != NULL;
	return etcd_field_size(field) == sizeof(int) ? *(const int *)member != 0
						     : *(const int64_t *)member != 0;
}

#endif
