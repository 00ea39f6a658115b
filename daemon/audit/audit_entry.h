/* What an entry of the feed means to the audit log. */
#ifndef PANDO_AUDIT_ENTRY_H
#define PANDO_AUDIT_ENTRY_H

#include "daemon/audit/audit_format.h"
#include "daemon/base/feed.h"

/* How many lines an entry's changes make. That depends on the Raft log alone, so a replay can take up
 * an entry in the middle. */
uint32_t audit_entry_lines(const struct feed_batch *batch, const struct feed_entry *entry);

/* Appends the fields that the lines from `first` to before `end` share, and the rest of each; every part
 * ends with a newline. Line 0 has to come alone, because only it has long logins in full. */
void audit_entry_put(struct audit_format *f, struct rt_buf *out, const struct feed_batch *batch,
	const struct feed_entry *entry, uint32_t first, uint32_t end);

/* Whether the entry is a write that failed, or that roles would have refused outside a dry run. */
bool audit_entry_event(const struct feed_entry *entry, struct audit_event *ret);

#endif
