#include "tests/cost/costly_request.h"

#include <stdio.h>

#include "tests/lib/c/make.h"

#define FIELDS_MAX 1024u

static struct field {
	char record[64];
	char type[64];
	char name[64];
} fields[FIELDS_MAX];
static size_t field_count;

static bool is(const char *a, const char *b) { return strcmp(a, b) == 0; }

void schema_load(const char *wire_def_path)
{
	if (field_count > 0)
		return;
	FILE *file = fopen(wire_def_path, "r");
	ASSERT(file != NULL);
	char line[512];
	struct field next = { 0 };
	while (fgets(line, sizeof line, file) != NULL) {
		const char *optional = strstr(line, "  optional ");
		if (line[0] != ' ') {
			if (sscanf(line, "record %63[^:]", next.record) != 1)
				next.record[0] = '\0';
		} else if (next.record[0] != '\0') {
			int found = sscanf(optional == line ? line + strlen("  optional") : line,
				"%63s %63[^:]", next.type, next.name);
			ASSERT(found == 2 && field_count < FIELDS_MAX);
			fields[field_count++] = next;
		}
	}
	(void)fclose(file);
}

static void put_number(struct rt_buf *out, int64_t value, size_t bytes)
{
	while (bytes-- > 0)
		rt_buf_char(out, (char)((uint64_t)value >> 8 * bytes));
}

static void put_filler(struct rt_buf *out, size_t bytes)
{
	if (bytes > 0)
		memset(rt_buf_grow(out, bytes), 'x', bytes);
}

static void put_path(struct style *style, struct rt_buf *out)
{
	size_t at = out->len;
	put_number(out, 0, 4);
	family_path(style->family, style->count, out);
	if (style->path != PATH_EXISTING)
		rt_buf_fmt(out, "/n%u", style->count);
	if (style->path == PATH_LONG_NAME)
		put_filler(out, 20000);
	for (int i = 0; style->path == PATH_CHAIN && i < 300; i++)
		rt_buf_str(out, "/c");
	rt_store32(out->p + at, (uint32_t)(out->len - at - 4));
	style->count++;
}

static void put_acl(struct style *style, struct rt_buf *out)
{
	uint32_t entries = style->acl == ACL_MANY_IDS    ? DISK_ACL_ENTRIES
			   : style->acl == ACL_MANY_AUTH ? DISK_ACL_ENTRIES / style->identities
							 : 1;
	put_number(out, entries, 4);
	for (uint32_t i = 0; i < entries; i++) {
		struct wire_acl entry = { 31, { rt_slice_str("world"), rt_slice_str("anyone") } };
		if (style->acl != ACL_OPEN_TO_ALL)
			entry.perms |= (int32_t)((style->count * DISK_ACL_ENTRIES + i) << 5);
		if (style->acl == ACL_MANY_IDS)
			entry.id = (struct wire_id){ rt_slice_str("digest"),
				rt_slice_str(COSTLY_USER) };
		else if (style->acl != ACL_OPEN_TO_ALL)
			entry.id = (struct wire_id){ rt_slice_str("auth"), rt_slice_str("") };
		MAKE(out, wire_acl, entry);
	}
}

/* Values that let a request pass its checks, as a rule, and ask for the most. */
static int64_t number_for(const struct field *f, struct style *style)
{
	const char *name = f->name;
	if (strstr(name, "version") != NULL || (is(f->record, "set_guard") && is(name, "mzxid")))
		return -1;
	if (is(f->record, "remove_guard"))
		return INT64_MAX;
	if (is(name, "limit"))
		return INT32_MAX;
	if (is(name, "ttl_ms"))
		return 3600000;
	if (is(name, "flags") && is(f->record, "create_ttl_request"))
		return WIRE_CREATE_MODE_PERSISTENT_WITH_TTL;
	if (strstr(name, "flags") != NULL || is(name, "watch") || is(name, "relative_zxid"))
		return 0;
	return is(name, "mode") ? (int64_t)rt_rand_below(style->rand, 2) : 1;
}

/* 0 unless the type is a number. */
static size_t number_bytes(const char *type)
{
	return is(type, "bool") || is(type, "u8")   ? 1
	       : is(type, "u16")                    ? 2
	       : is(type, "i32") || is(type, "u32") ? 4
	       : is(type, "i64") || is(type, "u64") ? 8
						    : 0;
}

static void put_value(
	const char *type, const struct field *f, struct style *style, struct rt_buf *out)
{
	char element[64];
	if (number_bytes(type) > 0) {
		put_number(out, number_for(f, style), number_bytes(type));
	} else if (is(type, "string") && (strstr(f->name, "path") || strstr(f->name, "watches"))) {
		put_path(style, out);
	} else if (is(type, "string") || is(type, "buffer")) {
		put_number(out, style->buffer_bytes, 4);
		put_filler(out, style->buffer_bytes);
	} else if (is(type, "vector<acl>")) {
		put_acl(style, out);
	} else if (sscanf(type, "vector<%63[^>]", element) == 1) {
		size_t at = out->len;
		uint32_t count = 0;
		for (put_number(out, 0, 4); out->len - at - 4 < style->vector_bytes; count++)
			put_value(element, f, style, out);
		rt_store32(out->p + at, count);
	} else {
		costly_record(type, style, out);
	}
}

void costly_record(const char *record, struct style *style, struct rt_buf *out)
{
	bool found = is(record, "nothing");
	for (const struct field *f = fields; f < fields + field_count; f++)
		if (f->record[0] == record[0] && is(f->record, record)) {
			put_value(f->type, f, style, out);
			found = true;
		}
	if (!found)
		(void)fprintf(stderr, "wire.def has no record %s\n", record);
	ASSERT(found);
}
