/* A reply of the monitoring routes. Its lists can be long, so they stay records until a client takes them. */
#ifndef PANDO_ADMIN_LAYOUT_H
#define PANDO_ADMIN_LAYOUT_H

#include "daemon/os/os_json.h"

#define LAYOUT_LISTS_MAX 2

/* The item that a record stands for; a new reference. The record need not be aligned. */
typedef json_t *layout_item_fn(struct rt_slice record);

struct layout_list {
	layout_item_fn *item;
	struct rt_buf records;
	size_t last_key; /* its offset in those */
	const json_t *placeholder;
	size_t text_offset; /* where the items go */
	unsigned depth;
};

struct layout {
	struct rt_buf text; /* all but the lists' items; the owner may write it instead */
	struct layout_list lists[LAYOUT_LISTS_MAX];
	size_t list_count;
};

/* max_bytes limits the text and the records together. */
void layout_init(struct layout *layout, size_t max_bytes);
void layout_done(struct layout *layout);

/* Begins a list, which the layout owns. It is printed in place of an empty array or object in the value that
 * layout_print gets. Begin lists in the order in which they are printed. */
struct layout_list *layout_list(
	struct layout *layout, const json_t *placeholder, layout_item_fn *item);
/* Appends a copy of the record to an array. */
void layout_add(struct layout_list *list, struct rt_slice record);
/* The same for an object of arrays of scalars. Equal keys must come one after another. */
void layout_add_under(struct layout_list *list, struct rt_slice key, struct rt_slice record);
/* Completes the layout with the reply, in ZooKeeper's form, and releases that. */
void layout_print(struct layout *layout, json_t *reply);

/* False if it has exceeded max_bytes. */
bool layout_fits(const struct layout *layout);
/* The memory that it holds. */
size_t layout_bytes(const struct layout *layout);

/* A reader's position; all zero at first. */
struct layout_cursor {
	size_t text_offset, list, record_offset;
};
/* Appends the next text, and as many items as give `out` about that length. True once it has read everything. */
bool layout_read(
	const struct layout *layout, struct layout_cursor *at, size_t length, struct rt_buf *out);

#endif
