/* Replies as protobuf, by their descriptors. protobuf-c could only pack one whole, with copies of its values. */
#include "daemon/front/etcd/etcd_codec.h"

/* The numbers of the fields in kv.proto, and of the lists in rpc.proto that have those messages. */
enum { KV_KEY = 1, KV_CREATE_REVISION, KV_MOD_REVISION, KV_VERSION, KV_VALUE, KV_LEASE };
enum { EVENT_TYPE = 1, EVENT_KV, EVENT_PREV_KV };
enum { RANGE_KVS = 2, WATCH_EVENTS = 11, LEASE_KEYS = 5, LEASES = 2 };
enum { LEASE_STATUS_ID = 1 };

/* Each of these returns the size of what it appends. With a NULL `out` it only measures. */

static inline uint64_t put_varint(struct port_body *out, uint64_t value)
{
	unsigned len = (unsigned)(70 - __builtin_clzll(value | 1)) / 7;
	uint8_t *to = out != NULL ? rt_buf_grow(&out->text, len) : NULL;
	for (unsigned i = 0; to != NULL && i < len; i++, value >>= 7)
		to[i] = (uint8_t)(i + 1 < len ? value | 0x80 : value);
	return len;
}

static inline uint64_t put_number(struct port_body *out, uint32_t id, int64_t value)
{
	uint64_t tag_bytes = put_varint(out, id << 3 | PROTOBUF_C_WIRE_TYPE_VARINT);
	return tag_bytes + put_varint(out, (uint64_t)value);
}

/* Counts the `len` bytes that the caller appends next. */
static inline uint64_t put_length(struct port_body *out, uint32_t id, uint64_t len)
{
	uint64_t tag_bytes = put_varint(out, id << 3 | PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED);
	return tag_bytes + put_varint(out, len) + len;
}

static inline uint64_t put_bytes(struct port_body *out, uint32_t id, struct rt_slice value)
{
	uint64_t bytes = put_length(out, id, value.len);
	if (out != NULL)
		port_body_add_value(out, value, PORT_RAW);
	return bytes;
}

/* ---- The items of loans, of which there can be millions ---- */

static uint64_t put_pair_fields(struct port_body *out, const struct keys_pair *pair)
{
	uint64_t bytes = put_bytes(out, KV_KEY, pair->key);
	if (pair->create_revision != 0)
		bytes += put_number(out, KV_CREATE_REVISION, pair->create_revision);
	bytes += put_number(out, KV_MOD_REVISION, pair->mod_revision);
	if (pair->version != 0)
		bytes += put_number(out, KV_VERSION, pair->version);
	if (pair->value.len > 0)
		bytes += put_bytes(out, KV_VALUE, pair->value);
	return bytes + (pair->lease != 0 ? put_number(out, KV_LEASE, pair->lease) : 0);
}

static uint64_t put_pair(struct port_body *out, uint32_t id, const struct keys_pair *pair)
{
	uint64_t bytes = put_length(out, id, put_pair_fields(NULL, pair));
	if (out != NULL)
		put_pair_fields(out, pair);
	return bytes;
}

static uint64_t put_event_fields(struct port_body *out, const struct key_item *item)
{
	uint64_t bytes =
		item->deleted ? put_number(out, EVENT_TYPE, MVCCPB__EVENT__EVENT_TYPE__DELETE) : 0;
	bytes += put_pair(out, EVENT_KV, &item->pair);
	return bytes + (item->has_previous ? put_pair(out, EVENT_PREV_KV, &item->previous) : 0);
}

static void format_pair(void *arg, const struct key_item *item, struct port_body *out)
{
	put_pair(out, RANGE_KVS, &item->pair);
}

static void format_event(void *arg, const struct key_item *item, struct port_body *out)
{
	put_length(out, WATCH_EVENTS, put_event_fields(NULL, item));
	put_event_fields(out, item);
}

static uint64_t put_lent(struct port_body *out, uint32_t id, struct etcd_lent *lent)
{
	struct key_loan *loan = lent->loan;
	bool has_events = loan->kind == KEY_LOAN_EVENTS, is_measured = lent->bytes > 0;
	ASSERT(id == (has_events ? WATCH_EVENTS : RANGE_KVS));
	for (size_t i = 0; !is_measured && i < loan->count; i++) {
		struct key_item item = key_loan_at(loan, i);
		lent->bytes += put_length(NULL, id,
			has_events ? put_event_fields(NULL, &item)
				   : put_pair_fields(NULL, &item.pair));
	}
	if (out != NULL)
		port_body_add_loan(out, loan, has_events ? format_event : format_pair, "");
	return lent->bytes;
}

void *etcd_lent_list(struct arena *arena, struct key_loan *loan)
{
	struct etcd_lent **list = arena_pointers(arena, 1);
	list[0] = arena_alloc(arena, sizeof **list);
	*list[0] = (struct etcd_lent){ .loan = loan };
	return list;
}

/* ---- Records ---- */

static uint64_t put_record(struct port_body *out, uint32_t id, struct rt_reader *records)
{
	if (id == LEASE_KEYS)
		return put_bytes(out, id, rt_get_slice(records));
	int64_t lease = rt_get_i64(records);
	uint64_t bytes = put_length(out, id, put_number(NULL, LEASE_STATUS_ID, lease));
	put_number(out, LEASE_STATUS_ID, lease);
	return bytes;
}

static void format_key(void *arg, struct rt_reader *records, struct port_body *out)
{
	put_record(out, LEASE_KEYS, records);
}

static void format_lease(void *arg, struct rt_reader *records, struct port_body *out)
{
	put_record(out, LEASES, records);
}

static uint64_t put_records(struct port_body *out, uint32_t id, const struct rt_slice *records)
{
	ASSERT(id == LEASE_KEYS || id == LEASES);
	uint64_t bytes = 0;
	for (struct rt_reader r = rt_reader_of(records->p, records->len); rt_left(&r) > 0;)
		bytes += put_record(NULL, id, &r);
	if (out != NULL)
		port_body_add_records(out, *records, id == LEASES ? format_lease : format_key, "");
	return bytes;
}

/* ---- Messages ---- */

static uint64_t put_value(
	struct port_body *out, const ProtobufCFieldDescriptor *field, const void *from)
{
	if (field->type == PROTOBUF_C_TYPE_BYTES)
		return put_bytes(
			out, field->id, slice_of_bytes(*(const ProtobufCBinaryData *)from));
	if (field->type == PROTOBUF_C_TYPE_STRING)
		return put_bytes(out, field->id, rt_slice_str(*(char *const *)from));
	if (field->type == PROTOBUF_C_TYPE_UINT32)
		return put_number(out, field->id, *(const uint32_t *)from);
	if (field->type != PROTOBUF_C_TYPE_MESSAGE)
		return put_number(out, field->id,
			etcd_field_size(field) == sizeof(int) ? *(const int *)from
							      : *(const int64_t *)from);
	ProtobufCMessage *message = *(ProtobufCMessage *const *)from;
	if (message->descriptor == NULL)
		return put_lent(out, field->id, (struct etcd_lent *)(void *)message);
	uint64_t bytes = put_length(out, field->id, etcd_protobuf_encode(message, NULL));
	if (out != NULL)
		etcd_protobuf_encode(message, out);
	return bytes;
}

uint64_t etcd_protobuf_encode(const ProtobufCMessage *message, struct port_body *out)
{
	const ProtobufCMessageDescriptor *type = message->descriptor;
	uint64_t bytes = 0;
	for (const ProtobufCFieldDescriptor *field = type->fields;
		field < type->fields + type->n_fields; field++) {
		const char *values;
		size_t count = etcd_field_values(field, message, &values);
		if (count == ETCD_RECORDS) {
			bytes += put_records(out, field->id, (const void *)values);
			continue;
		}
		for (size_t i = 0; i < count; i++)
			bytes += put_value(out, field, values + i * etcd_field_size(field));
	}
	return bytes;
}
