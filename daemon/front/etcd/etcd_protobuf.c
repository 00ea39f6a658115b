/* Requests from protobuf, by their descriptors. protobuf-c's own decoder copies every value, recurses as deep as
 * its input goes, and allocates tens of bytes for each field of two. The fuzzer compares the two. */
#include "daemon/front/etcd/etcd_codec.h"

#include "common/unpack/unpack.h"

#define MALFORMED                                                                                  \
	ETCD_STATUS(INTERNAL, "grpc: error unmarshalling request: it is not valid protobuf")
#define VARINT_BYTES_MAX 10u

static uint64_t get_varint(struct rt_reader *r)
{
	uint64_t value = 0;
	for (unsigned i = 0; i < VARINT_BYTES_MAX; i++) {
		uint8_t byte = rt_get_u8(r);
		value |= (uint64_t)(byte & 0x7f) << (7 * i);
		if (byte < 0x80)
			return value;
	}
	r->bad = true;
	return 0;
}

struct wire_value {
	unsigned type;
	uint64_t number;       /* of a varint */
	struct rt_slice bytes; /* of one with a length */
};

static struct wire_value get_value(struct rt_reader *r, unsigned type)
{
	struct wire_value value = { .type = type };
	if (type == PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED) {
		uint64_t len = get_varint(r);
		r->bad |= len > rt_left(r);
		if (!r->bad)
			value.bytes = rt_slice_of(rt_take(r, (size_t)len), (size_t)len);
	} else if (type == PROTOBUF_C_WIRE_TYPE_VARINT) {
		value.number = get_varint(r);
	} else if (type == PROTOBUF_C_WIRE_TYPE_64BIT) {
		(void)rt_take(r, 8);
	} else if (type == PROTOBUF_C_WIRE_TYPE_32BIT) {
		(void)rt_take(r, 4);
	} else {
		r->bad = true;
	}
	return value;
}

struct decoder {
	struct arena *arena;
	size_t fields;
	unsigned depth;
};

/* Where the field's next value goes. It is zeroed, unless an earlier one is to be replaced or merged with. */
static void *place_of(struct decoder *d, const ProtobufCFieldDescriptor *field, char *message)
{
	void *member = message + field->offset, *quantifier = message + field->quantifier_offset;
	size_t size = etcd_field_size(field);
	if (field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) {
		*(uint32_t *)quantifier = field->id;
		return memset(member, 0, size);
	}
	if (field->label != PROTOBUF_C_LABEL_REPEATED)
		return member;
	char **list = member;
	size_t count = (*(size_t *)quantifier)++;
	if (count == 0)
		*list = arena_alloc(d->arena, size);
	else if ((count & (count - 1)) == 0) /* a list's capacity is a power of two */
		*list = memcpy(arena_alloc(d->arena, 2 * count * size), *list, count * size);
	return memset(*list + count * size, 0, size);
}

static void set_number(const ProtobufCFieldDescriptor *field, void *to, uint64_t number)
{
	if (etcd_field_size(field) == sizeof number)
		*(uint64_t *)to = number;
	else
		*(uint32_t *)to = field->type == PROTOBUF_C_TYPE_BOOL ? number != 0
								      : (uint32_t)number;
}

static struct etcd_status take_numbers(struct decoder *d, const ProtobufCFieldDescriptor *field,
	struct wire_value value, char *message)
{
	if (value.type == PROTOBUF_C_WIRE_TYPE_VARINT) {
		set_number(field, place_of(d, field, message), value.number);
		return ETCD_OK;
	}
	if (value.bytes.p == NULL || field->label != PROTOBUF_C_LABEL_REPEATED)
		return MALFORMED;
	d->fields += value.bytes.len;
	if (d->fields > ETCD_FIELDS_MAX)
		return ETCD_TOO_LARGE;
	struct rt_reader packed = rt_reader_of(value.bytes.p, value.bytes.len);
	while (!packed.bad && rt_left(&packed) > 0)
		set_number(field, place_of(d, field, message), get_varint(&packed));
	return packed.bad ? MALFORMED : ETCD_OK;
}

static struct etcd_status take_message(
	struct decoder *d, struct rt_slice bytes, ProtobufCMessage *message);

static struct etcd_status take_field(struct decoder *d, const ProtobufCFieldDescriptor *field,
	struct wire_value value, char *message)
{
	if (field->type != PROTOBUF_C_TYPE_BYTES && field->type != PROTOBUF_C_TYPE_STRING &&
		field->type != PROTOBUF_C_TYPE_MESSAGE)
		return take_numbers(d, field, value, message);
	if (value.bytes.p == NULL)
		return MALFORMED;
	void *to = place_of(d, field, message);
	if (field->type == PROTOBUF_C_TYPE_BYTES) {
		*(ProtobufCBinaryData *)to = bytes_of_slice(value.bytes);
		return ETCD_OK;
	}
	if (field->type == PROTOBUF_C_TYPE_STRING) { /* whatever follows a NUL would be lost */
		*(char **)to = arena_text(d->arena, value.bytes);
		return memchr(value.bytes.p, '\0', value.bytes.len) != NULL ? MALFORMED : ETCD_OK;
	}
	ProtobufCMessage **nested = to;
	if (*nested == NULL)
		*nested = arena_message(d->arena, field->descriptor);
	return take_message(d, value.bytes, *nested);
}

static struct etcd_status take_message(
	struct decoder *d, struct rt_slice bytes, ProtobufCMessage *message)
{
	if (++d->depth > ETCD_DEPTH_MAX)
		return ETCD_TOO_DEEP;
	for (struct rt_reader r = rt_reader_of(bytes.p, bytes.len); rt_left(&r) > 0;) {
		uint64_t tag = get_varint(&r);
		struct wire_value value = get_value(&r, tag & 7);
		if (r.bad || tag > UINT32_MAX || tag >> 3 == 0)
			return MALFORMED;
		if (++d->fields > ETCD_FIELDS_MAX)
			return ETCD_TOO_LARGE;
		const ProtobufCFieldDescriptor *field = protobuf_c_message_descriptor_get_field(
			message->descriptor, (unsigned)(tag >> 3));
		struct etcd_status status =
			field != NULL ? take_field(d, field, value, (char *)message) : ETCD_OK;
		if (status.code != GRPC_OK)
			return status;
	}
	d->depth--;
	return ETCD_OK;
}

struct etcd_status etcd_protobuf_decode(struct arena *arena, const ProtobufCMessageDescriptor *type,
	struct rt_slice bytes, ProtobufCMessage **ret)
{
	ProtobufCMessage *message = arena_message(arena, type);
	struct etcd_status status =
		take_message(&(struct decoder){ .arena = arena }, bytes, message);
	if (status.code == GRPC_OK)
		*ret = message;
	return status;
}

struct etcd_status etcd_gunzip(struct rt_slice compressed, struct rt_buf *out)
{
	bool complete = unpack(PACKING_GZIP, compressed, out);
	if (out->overflow)
		return ETCD_STATUS(RESOURCE_EXHAUSTED,
			"grpc: received message after decompression larger than max");
	return complete ? ETCD_OK
			: ETCD_STATUS(INTERNAL, "grpc: failed to decompress the received message");
}
