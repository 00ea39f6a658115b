/* A shard's question about changes that have left the key history, and the archive's answer
 * (daemon/archive/archive.h). It belongs to one thread at a time. */
#ifndef PANDO_KEY_PAGE_H
#define PANDO_KEY_PAGE_H

#include "daemon/core/recent/srv_key_history.h"
#include "schema/keys_gen.h"
#include "schema/runtime/rt_list.h"

enum key_page_status {
	KEY_PAGE_OK,
	KEY_PAGE_PRUNED, /* by a compaction, the retention, a purge or history.exclude */
	KEY_PAGE_MISSED, /* this member never had them, or lost them; another may have them */
};

struct key_page {
	struct rt_list link;
	uint32_t shard;
	uint32_t slot; /* of the connection's */
	uint64_t conn;

	/* The span's changes from `next` on, up to last_revision. */
	struct keys_span span; /* in `bytes` */
	struct key_place next; /* the answer moves it past what it covers, which may be nothing */
	int64_t last_revision;
	bool skips_puts, skips_deletes;
	bool wants_new_values;
	int64_t old_values_until; /* replaced values that were put later are left empty */

	enum key_page_status status;
	int64_t floor;         /* unless OK: the last revision that is missing */
	bool is_cut;           /* the last change's revision goes on */
	struct rt_buf changes; /* of struct key_change, with references */
	uint64_t change_bytes;
	uint8_t bytes[];
};

/* A copy of the question, for key_page_free. */
struct key_page *key_page_new(const struct key_page *question);
/* NULL is fine. */
void key_page_free(struct key_page *page);

/* The change with that index in a buffer of them; NULL behind the last. */
static inline const struct key_change *key_changes_at(const struct rt_buf *changes, size_t index)
{
	const struct key_change *all = (const void *)changes->p;
	return index < changes->len / sizeof *all ? &all[index] : NULL;
}
/* Frees such a buffer, and drops its references. */
void key_changes_done(struct rt_buf *changes);

#endif
