/* A sketch keeps, in bounded space, an upper bound on the revision at which each key last changed. Where there are too
 * many keys, the longest prefixes that neighbours share stand for them. So a directory of names that never repeat takes
 * one entry, and the idle keys beside it are still known to be idle. Pure. */
#ifndef PANDO_ARCHIVE_SKETCH_H
#define PANDO_ARCHIVE_SKETCH_H

#include "schema/archive_gen.h"
#include "schema/keys_gen.h"
#include "schema/runtime/rt_buf.h"

/* Whether the set has that key, or any key of that span. */
bool key_set_has(struct archive_keys set, struct rt_slice key);
bool key_set_meets(struct archive_keys set, struct keys_span span);

/* Adds a buffer of struct archive_sketch_entry in any order, and frees that. */
void sketch_add(struct rt_buf *sketch, struct rt_buf *entries);
/* Adds what another sketch says about the revisions up to `last`. */
void sketch_merge(struct rt_buf *sketch, struct rt_slice other, int64_t last);
/* Returns a revision after which no key of the span has changed; 0 if none ever has. */
int64_t sketch_last_change(const struct rt_buf *sketch, struct keys_span span);

#endif
