/* protobuf-c recurses as deep as its input goes, and allocates tens of bytes for each field of two.
 * So a message is first walked here, by its descriptor, and refused if it has too much of either. */
#include "daemon/front/etcd/etcd_codec.h"

#define ZLIB_CONST
#include <zlib.h>

#define MALFORMED                                                                                  \
	ETCD_STATUS(INTERNAL, "grpc: error unmarshalling request: it is not valid protobuf")
#define VARINT_BYTES_MAX 10u
#define GZIP_ONLY 16 /* added to zlib's window bits */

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

/* Skips a field's value, and returns it if it has a length. */
static struct rt_slice get_value(struct rt_reader *r, unsigned wire_type)
{
	if (wire_type == PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED) {
		uint64_t len = get_varint(r);
		r->bad |= len > rt_left(r);
		if (!r->bad)
			return rt_slice_of(rt_take(r, (size_t)len), (size_t)len);
	} else if (wire_type == PROTOBUF_C_WIRE_TYPE_VARINT) {
		(void)get_varint(r);
	} else if (wire_type == PROTOBUF_C_WIRE_TYPE_64BIT) {
		(void)rt_take(r, 8);
	} else if (wire_type == PROTOBUF_C_WIRE_TYPE_32BIT) {
		(void)rt_take(r, 4);
	} else {
		r->bad = true;
	}
	return (struct rt_slice){ 0 };
}

static struct etcd_status check(const ProtobufCMessageDescriptor *type, struct rt_slice bytes,
	unsigned depth, size_t *inout_fields)
{
	if (depth > ETCD_DEPTH_MAX)
		return ETCD_TOO_DEEP;
	for (struct rt_reader r = rt_reader_of(bytes.p, bytes.len); rt_left(&r) > 0;) {
		uint64_t tag = get_varint(&r);
		struct rt_slice value = get_value(&r, tag & 7);
		/* protobuf-c would cut a longer tag, and take it for another field than we do */
		if (r.bad || tag > UINT32_MAX)
			return MALFORMED;
		if (++*inout_fields > ETCD_FIELDS_MAX)
			return ETCD_TOO_LARGE;
		const ProtobufCFieldDescriptor *field =
			value.p == NULL ? NULL
					: protobuf_c_message_descriptor_get_field(
						  type, (unsigned)(tag >> 3));
		if (field == NULL)
			continue;
		if (field->type == PROTOBUF_C_TYPE_MESSAGE) {
			struct etcd_status status =
				check(field->descriptor, value, depth + 1, inout_fields);
			if (status.code != GRPC_OK)
				return status;
		} else if (field->type == PROTOBUF_C_TYPE_STRING) {
			if (memchr(value.p, '\0', value.len) != NULL)
				return MALFORMED; /* the rest would be lost */
		} else if (field->type != PROTOBUF_C_TYPE_BYTES) {
			*inout_fields += value.len; /* packed numbers */
		}
	}
	return *inout_fields > ETCD_FIELDS_MAX ? ETCD_TOO_LARGE : ETCD_OK;
}

static void *allocate(void *arena, size_t bytes) { return arena_alloc(arena, bytes); }

static void release_nothing(void *arena, void *p) {}

struct etcd_status etcd_protobuf_decode(struct arena *arena, const ProtobufCMessageDescriptor *type,
	struct rt_slice bytes, ProtobufCMessage **ret)
{
	size_t fields = 0;
	struct etcd_status status = check(type, bytes, 1, &fields);
	if (status.code != GRPC_OK)
		return status;
	ProtobufCAllocator allocator = { allocate, release_nothing, arena };
	ProtobufCMessage *message = protobuf_c_message_unpack(type, &allocator, bytes.len, bytes.p);
	if (message == NULL)
		return MALFORMED;
	*ret = message;
	return ETCD_OK;
}

struct etcd_status etcd_gunzip(struct rt_slice compressed, struct rt_buf *out)
{
	z_stream z = { .next_in = compressed.p, .avail_in = compressed.len };
	if (inflateInit2(&z, MAX_WBITS + GZIP_ONLY) != Z_OK)
		rt_panic(__FILE__, __LINE__, "out of memory");
	int rc = Z_OK;
	while (rc == Z_OK && !out->overflow) {
		uint8_t piece[16384];
		z.next_out = piece;
		z.avail_out = sizeof piece;
		rc = inflate(&z, Z_NO_FLUSH);
		rt_buf_put(out, piece, sizeof piece - z.avail_out);
	}
	bool complete = rc == Z_STREAM_END && z.avail_in == 0;
	inflateEnd(&z);
	if (out->overflow)
		return ETCD_STATUS(RESOURCE_EXHAUSTED,
			"grpc: received message after decompression larger than max");
	return complete ? ETCD_OK
			: ETCD_STATUS(INTERNAL, "grpc: failed to decompress the received message");
}
