/* Messages to and from JSON, by their descriptors, for the types of field that our .proto files use.
 * Replies are written as text at once, which takes a fraction of the memory of jansson's values. */
#include "daemon/front/etcd/etcd_codec.h"

#include <errno.h>
#include <stdlib.h>

#include "common/text/base64.h"
#include "daemon/os/os_json.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_err.h"

#define EXACT_MAX 0x1p53 /* from here on, a number with a point may have been rounded */
#define NAME_BYTES 32    /* of a field's name with its NUL */

/* ---- Decoding ---- */

static struct etcd_status invalid(struct arena *arena, const char *what, const char *detail)
{
	struct rt_err text;
	rt_err_set(&text, PANDO_EINVAL, "pando: %s %s", what, detail);
	return ETCD_STATUS(INVALID_ARGUMENT, arena_text(arena, rt_slice_str(text.text)));
}

static bool take_number(const json_t *value, int64_t *ret)
{
	const char *text = json_string_value(value);
	if (json_is_real(value)) {
		double real = json_real_value(value);
		*ret = real > -EXACT_MAX && real < EXACT_MAX ? (int64_t)real : 0;
		return (double)*ret == real;
	}
	if (text == NULL) {
		*ret = json_integer_value(value);
		return json_is_integer(value);
	}
	const char *digits = text + (text[0] == '-');
	errno = 0;
	*ret = strtoll(text, NULL, 10);
	return errno == 0 && digits[0] != '\0' && digits[strspn(digits, "0123456789")] == '\0';
}

static bool take_enum(const ProtobufCEnumDescriptor *type, const json_t *value, int *ret)
{
	const ProtobufCEnumValue *named = json_is_string(value)
						  ? protobuf_c_enum_descriptor_get_value_by_name(
							    type, json_string_value(value))
						  : NULL;
	int64_t number = named != NULL ? named->value : 0;
	if (named == NULL && (!take_number(value, &number) || number != (int)number))
		return false;
	*ret = (int)number;
	return true;
}

static bool take_bytes(struct arena *arena, const json_t *value, ProtobufCBinaryData *ret)
{
	if (!json_is_string(value))
		return false;
	size_t len = json_string_length(value), room = (len + 3) / 4 * 3;
	/* The buffer starts at its maximum size, so it is never reallocated. */
	struct rt_buf bytes = { .p = arena_alloc(arena, room), .cap = room, .max = room };
	bool valid = base64_decode_lenient(&bytes, rt_slice_of(json_string_value(value), len));
	*ret = (ProtobufCBinaryData){ bytes.len, bytes.p };
	return valid;
}

/* Returns NULL on success, and otherwise a description of the value that was expected. */
static const char *take_scalar(
	struct arena *arena, const ProtobufCFieldDescriptor *field, const json_t *value, void *to)
{
	if (field->type == PROTOBUF_C_TYPE_BYTES)
		return take_bytes(arena, value, to) ? NULL : "must be a string in base64";
	if (field->type == PROTOBUF_C_TYPE_ENUM)
		return take_enum(field->descriptor, value, to) ? NULL : "has an unknown value";
	if (field->type == PROTOBUF_C_TYPE_BOOL) {
		*(protobuf_c_boolean *)to = json_is_true(value);
		return json_is_boolean(value) ? NULL : "must be true or false";
	}
	if (field->type == PROTOBUF_C_TYPE_STRING) {
		if (!json_is_string(value))
			return "must be a string";
		*(char **)to = arena_text(arena, rt_slice_str(json_string_value(value)));
		return NULL;
	}
	ASSERT(field->type == PROTOBUF_C_TYPE_INT64);
	return take_number(value, to) ? NULL : "must be a 64-bit integer";
}

static struct etcd_status take_message(struct arena *arena, const ProtobufCMessageDescriptor *type,
	const json_t *object, unsigned depth, ProtobufCMessage **ret);

static struct etcd_status take_value(struct arena *arena, const ProtobufCFieldDescriptor *field,
	const json_t *value, unsigned depth, void *to)
{
	if (field->type == PROTOBUF_C_TYPE_MESSAGE)
		return json_is_object(value)
			       ? take_message(arena, field->descriptor, value, depth + 1, to)
			       : invalid(arena, field->name, "must be an object");
	const char *problem = take_scalar(arena, field, value, to);
	return problem == NULL ? ETCD_OK : invalid(arena, field->name, problem);
}

static struct etcd_status take_field(struct arena *arena, const ProtobufCFieldDescriptor *field,
	const json_t *value, unsigned depth, char *message)
{
	void *quantifier = message + field->quantifier_offset, *member = message + field->offset;
	if (field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF)
		*(uint32_t *)quantifier = field->id;
	if (field->label != PROTOBUF_C_LABEL_REPEATED)
		return take_value(arena, field, value, depth, member);
	if (!json_is_array(value))
		return invalid(arena, field->name, "must be an array");
	size_t count = json_array_size(value);
	char *elements = arena_alloc(arena, count * etcd_field_size(field));
	*(size_t *)quantifier = count;
	*(void **)member = elements;
	struct etcd_status status = ETCD_OK;
	for (size_t i = 0; i < count && status.code == GRPC_OK; i++)
		status = take_value(arena, field, json_array_get(value, i), depth,
			elements + i * etcd_field_size(field));
	return status;
}

/* A field goes by its own name, or by that in lowerCamelCase. */
static const json_t *member_for(const json_t *object, const char *name)
{
	const json_t *value = json_object_get(object, name);
	if (value != NULL || strchr(name, '_') == NULL)
		return value;
	char camel[NAME_BYTES];
	size_t len = 0;
	ASSERT(strlen(name) < sizeof camel);
	for (const char *c = name; *c != '\0'; c++)
		if (*c != '_')
			camel[len++] = (char)(c > name && c[-1] == '_' ? *c - 'a' + 'A' : *c);
	camel[len] = '\0';
	return json_object_get(object, camel);
}

static struct etcd_status take_message(struct arena *arena, const ProtobufCMessageDescriptor *type,
	const json_t *object, unsigned depth, ProtobufCMessage **ret)
{
	if (depth > ETCD_DEPTH_MAX)
		return ETCD_TOO_DEEP;
	void *message = arena_message(arena, type);
	for (unsigned i = 0; i < type->n_fields; i++) {
		const json_t *value = member_for(object, type->fields[i].name);
		if (value == NULL || json_is_null(value))
			continue;
		struct etcd_status status =
			take_field(arena, &type->fields[i], value, depth, message);
		if (status.code != GRPC_OK)
			return status;
	}
	*ret = message;
	return ETCD_OK;
}

struct rt_slice etcd_json_skip_blanks(struct rt_slice text)
{
	while (text.len > 0 && text.p[0] != '\0' && strchr(" \t\r\n", text.p[0]) != NULL)
		text = rt_slice_of(text.p + 1, text.len - 1);
	return text;
}

struct etcd_status etcd_json_decode(struct arena *arena, const ProtobufCMessageDescriptor *type,
	struct rt_slice *inout_text, ProtobufCMessage **ret)
{
	struct rt_slice text = *inout_text;
	json_error_t error;
	json_t *object = json_loadb(
		text.len > 0 ? (const char *)text.p : "", text.len, JSON_DISABLE_EOF_CHECK, &error);
	if (object == NULL) {
		/* The rest of jansson's message quotes the input, which may be a password. */
		char *quote = strstr(error.text, " near ");
		if (quote != NULL)
			*quote = '\0';
		return invalid(arena, "the body is not JSON:", error.text);
	}
	struct etcd_status status = json_is_object(object)
					    ? take_message(arena, type, object, 1, ret)
					    : invalid(arena, "the body", "must be a JSON object");
	json_decref(object);
	size_t used = (size_t)error.position;
	ASSERT(used > 0 && used <= text.len);
	*inout_text = etcd_json_skip_blanks(rt_slice_of(text.p + used, text.len - used));
	return status;
}

/* ---- Encoding. With a NULL `out`, each function only returns the size of what it would append. ---- */

static uint64_t put_slice(struct rt_slice text, struct port_body *out)
{
	if (out != NULL)
		rt_buf_slice(&out->text, text);
	return text.len;
}

static inline uint64_t put_text(const char *text, struct port_body *out)
{
	return put_slice(rt_slice_str(text), out);
}

static uint64_t put_item(const struct key_item *item, bool is_event, struct port_body *out)
{
	struct arena arena;
	arena_init(&arena);
	uint64_t bytes = etcd_json_encode(is_event ? &etcd_event(&arena, item)->base
						   : &etcd_key_value(&arena, &item->pair)->base,
		out);
	arena_done(&arena);
	return bytes;
}

static void format_pair(void *arg, const struct key_item *item, struct port_body *out)
{
	put_item(item, false, out);
}

static void format_event(void *arg, const struct key_item *item, struct port_body *out)
{
	put_item(item, true, out);
}

static uint64_t put_loan(struct key_loan *loan, struct port_body *out)
{
	bool has_events = loan->kind == KEY_LOAN_EVENTS;
	if (out != NULL) {
		port_body_add_loan(out, loan, has_events ? format_event : format_pair, ",");
		return 0;
	}
	uint64_t bytes = loan->count - 1; /* the commas */
	for (size_t i = 0; i < loan->count; i++) {
		struct key_item item = key_loan_at(loan, i);
		bytes += put_item(&item, has_events, NULL);
	}
	return bytes;
}

static uint64_t put_string(const char *value, struct port_body *out)
{
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	os_json_write(os_json_text(rt_slice_str(value)), OS_JSON_UTF8, &text);
	uint64_t bytes = put_slice(rt_buf_view(&text), out);
	return bytes;
}

static uint64_t put_base64(struct rt_slice value, struct port_body *out)
{
	uint64_t bytes = put_text("\"", out) + ((uint64_t)value.len + 2) / 3 * 4;
	if (out != NULL)
		port_body_add_value(out, value, PORT_BASE64);
	return bytes + put_text("\"", out);
}

static uint64_t put_scalar(
	const ProtobufCFieldDescriptor *field, const void *from, struct port_body *out)
{
	uint8_t room[64];
	struct rt_buf text = { .p = room, .cap = sizeof room, .max = sizeof room };
	if (field->type == PROTOBUF_C_TYPE_BOOL) {
		rt_buf_str(&text, *(const protobuf_c_boolean *)from ? "true" : "false");
	} else if (field->type == PROTOBUF_C_TYPE_UINT32) {
		rt_buf_u64(&text, *(const uint32_t *)from);
	} else if (field->type == PROTOBUF_C_TYPE_ENUM) {
		int number = *(const int *)from;
		const ProtobufCEnumValue *value =
			protobuf_c_enum_descriptor_get_value(field->descriptor, number);
		if (value != NULL)
			rt_buf_fmt(&text, "\"%s\"", value->name);
		else
			rt_buf_i64(&text, number);
	} else {
		rt_buf_char(&text, '"');
		if (field->type == PROTOBUF_C_TYPE_UINT64)
			rt_buf_u64(&text, *(const uint64_t *)from);
		else
			rt_buf_i64(&text, *(const int64_t *)from);
		rt_buf_char(&text, '"');
	}
	ASSERT(!text.overflow);
	return put_slice(rt_buf_view(&text), out);
}

static uint64_t put_value(
	const ProtobufCFieldDescriptor *field, const void *from, struct port_body *out)
{
	if (field->type == PROTOBUF_C_TYPE_MESSAGE)
		return etcd_json_encode(*(const ProtobufCMessage *const *)from, out);
	if (field->type == PROTOBUF_C_TYPE_STRING)
		return put_string(*(char *const *)from, out);
	if (field->type == PROTOBUF_C_TYPE_BYTES)
		return put_base64(slice_of_bytes(*(const ProtobufCBinaryData *)from), out);
	return put_scalar(field, from, out);
}

static void format_key(void *arg, struct rt_reader *records, struct port_body *out)
{
	put_base64(rt_get_slice(records), out);
}

static void format_lease(void *arg, struct rt_reader *records, struct port_body *out)
{
	Etcdserverpb__LeaseStatus lease = ETCDSERVERPB__LEASE_STATUS__INIT;
	lease.id = rt_get_i64(records);
	etcd_json_encode(&lease.base, out);
}

static void put_records(const ProtobufCFieldDescriptor *field, const struct rt_slice *records,
	struct port_body *out)
{
	ASSERT(out != NULL); /* only the replies of streams are measured */
	port_record_fn *format = field->type == PROTOBUF_C_TYPE_BYTES ? format_key : format_lease;
	rt_buf_char(&out->text, '[');
	port_body_add_records(out, *records, format, ",");
	rt_buf_char(&out->text, ']');
}

static uint64_t put_field(const ProtobufCFieldDescriptor *field, const char *values, size_t count,
	struct port_body *out)
{
	uint64_t bytes = put_text("\"", out);
	bytes += put_text(field->name, out);
	bytes += put_text("\":", out);
	if (field->label != PROTOBUF_C_LABEL_REPEATED)
		return bytes + put_value(field, values, out);
	if (count == ETCD_RECORDS) {
		put_records(field, (const void *)values, out);
		return 0;
	}
	for (size_t i = 0; i < count && (out == NULL || !out->text.overflow); i++) {
		bytes += put_text(i == 0 ? "[" : ",", out);
		bytes += put_value(field, values + i * etcd_field_size(field), out);
	}
	return bytes + put_text("]", out);
}

uint64_t etcd_json_encode(const ProtobufCMessage *message, struct port_body *out)
{
	const ProtobufCMessageDescriptor *type = message->descriptor;
	if (type == NULL)
		return put_loan(((const struct etcd_lent *)(const void *)message)->loan, out);
	const char *separator = "", *values;
	uint64_t bytes = put_text("{", out);
	for (unsigned i = 0; i < type->n_fields; i++) {
		size_t count = etcd_field_values(&type->fields[i], message, &values);
		if (count == 0)
			continue;
		bytes += put_text(separator, out);
		bytes += put_field(&type->fields[i], values, count, out);
		separator = ",";
	}
	return bytes + put_text("}", out);
}
