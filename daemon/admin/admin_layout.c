/* The layout of the replies below /commands. Scripts read them with grep, so it is ZooKeeper's to the
 * byte: one key a line, a blank on either side of its colon, and arrays without line breaks. */
#include "daemon/admin/admin_layout.h"

#include "daemon/admin/admin_commands_int.h"

#define INDENT "  "

void layout_init(struct layout *layout, size_t max_bytes)
{
	*layout = (struct layout){ 0 };
	rt_buf_init(&layout->text, max_bytes);
}

void layout_done(struct layout *layout)
{
	for (size_t i = 0; i < layout->list_count; i++)
		rt_buf_done(&layout->lists[i].records);
	rt_buf_done(&layout->text);
}

bool layout_fits(const struct layout *layout)
{
	for (size_t i = 0; i < layout->list_count; i++)
		if (layout->lists[i].records.overflow)
			return false;
	return !layout->text.overflow && layout_bytes(layout) <= layout->text.max;
}

size_t layout_bytes(const struct layout *layout)
{
	size_t bytes = layout->text.len;
	for (size_t i = 0; i < layout->list_count; i++)
		bytes += layout->lists[i].records.len;
	return bytes;
}

/* ---- Lists ----
 * Each record follows a byte that says whether it begins a new key, and then that key if it does. */

struct layout_list *layout_list(
	struct layout *layout, const json_t *placeholder, layout_item_fn *item)
{
	ASSERT(layout->list_count < LAYOUT_LISTS_MAX);
	struct layout_list *list = &layout->lists[layout->list_count++];
	*list = (struct layout_list){ .item = item, .placeholder = placeholder };
	rt_buf_init(&list->records, layout->text.max);
	return list;
}

static struct rt_reader records_from(const struct layout_list *list, size_t offset)
{
	return rt_reader_of(list->records.p + offset, list->records.len - offset);
}

void layout_add(struct layout_list *list, struct rt_slice record)
{
	rt_buf_char(&list->records, false);
	put_counted(&list->records, record);
}

static bool is_last_key(const struct layout_list *list, struct rt_slice key)
{
	if (list->records.len == 0)
		return false;
	struct rt_reader last = records_from(list, list->last_key);
	return rt_slice_eq(rt_get_slice(&last), key);
}

void layout_add_under(struct layout_list *list, struct rt_slice key, struct rt_slice record)
{
	if (list->records.overflow || is_last_key(list, key)) {
		layout_add(list, record);
		return;
	}
	rt_buf_char(&list->records, true);
	list->last_key = list->records.len;
	put_counted(&list->records, key);
	put_counted(&list->records, record);
}

/* ---- Printing ---- */

static void begin_line(unsigned depth, struct rt_buf *out)
{
	rt_buf_char(out, '\n');
	for (unsigned i = 0; i < depth; i++)
		rt_buf_str(out, INDENT);
}

static void put_key(struct rt_slice key, unsigned depth, struct rt_buf *out)
{
	begin_line(depth + 1, out);
	os_json_write(os_json_text(key), OS_JSON_UTF8, out);
	rt_buf_str(out, " : ");
}

static void end_object(unsigned depth, struct rt_buf *out)
{
	begin_line(depth, out);
	rt_buf_char(out, '}');
}

/* If the value stands for a list, notes where its items go. True if it has any. */
static bool place_list(struct layout *layout, const json_t *value, unsigned depth)
{
	for (size_t i = 0; layout != NULL && i < layout->list_count; i++) {
		struct layout_list *list = &layout->lists[i];
		if (list->placeholder == value) {
			list->placeholder = NULL;
			list->text_offset = layout->text.len;
			list->depth = depth;
			return list->records.len > 0;
		}
	}
	return false;
}

/* depth: how many objects enclose the value. The replies' shapes bound it. `layout` is NULL for a list's item. */
/* NOLINTNEXTLINE(misc-no-recursion) */
static void put_value(struct layout *layout, json_t *value, unsigned depth, struct rt_buf *out)
{
	if (place_list(layout, value, depth)) {
		rt_buf_str(out, " ]");
		if (json_is_object(value))
			end_object(depth, out);
	} else if (json_is_array(value)) {
		rt_buf_char(out, '[');
		for (size_t i = 0; i < json_array_size(value); i++) {
			rt_buf_str(out, i > 0 ? ", " : " ");
			put_value(layout, json_array_get(value, i), depth, out);
		}
		rt_buf_str(out, " ]");
	} else if (json_object_size(value) > 0) {
		char separator = '{';
		for (void *at = json_object_iter(value); at != NULL;
			at = json_object_iter_next(value, at)) {
			rt_buf_char(out, separator);
			separator = ',';
			put_key(rt_slice_str(json_object_iter_key(at)), depth, out);
			put_value(layout, json_object_iter_value(at), depth + 1, out);
		}
		end_object(depth, out);
	} else if (json_is_object(value)) {
		rt_buf_str(out, "{ }");
	} else {
		os_json_write(json_incref(value), OS_JSON_UTF8, out);
	}
}

void layout_print(struct layout *layout, json_t *reply)
{
	put_value(layout, reply, 0, &layout->text);
	rt_buf_char(&layout->text, '\n');
	json_decref(reply);
}

/* Prints the record at that offset, with the brackets that it opens, and returns the next one's offset. */
static size_t put_item(const struct layout_list *list, size_t offset, struct rt_buf *out)
{
	struct rt_reader records = records_from(list, offset);
	bool has_key = rt_get_bool(&records);
	if (has_key) {
		rt_buf_str(out, offset == 0 ? "{" : " ],");
		put_key(rt_get_slice(&records), list->depth, out);
	}
	rt_buf_str(out, has_key || offset == 0 ? "[ " : ", ");

	json_t *item = list->item(rt_get_slice(&records));
	put_value(NULL, item, list->depth, out);
	json_decref(item);
	return list->records.len - rt_left(&records);
}

static void read_text(
	const struct layout *layout, struct layout_cursor *at, size_t end, struct rt_buf *out)
{
	ASSERT(at->text_offset <= end);
	rt_buf_put(out, rt_buf_view(&layout->text).p + at->text_offset, end - at->text_offset);
	at->text_offset = end;
}

bool layout_read(
	const struct layout *layout, struct layout_cursor *at, size_t length, struct rt_buf *out)
{
	for (; at->list < layout->list_count; at->list++, at->record_offset = 0) {
		const struct layout_list *list = &layout->lists[at->list];
		read_text(layout, at, list->text_offset, out);
		while (at->record_offset < list->records.len) {
			if (out->len >= length)
				return false;
			at->record_offset = put_item(list, at->record_offset, out);
		}
	}
	read_text(layout, at, layout->text.len, out);
	return true;
}
