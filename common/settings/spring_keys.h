/* Which keys override each other for Spring. It ignores case, dashes and underscores outside brackets, and takes a
 * whole list from one source. */
#ifndef PANDO_SPRING_KEYS_H
#define PANDO_SPRING_KEYS_H

#include "common/settings/settings_view.h"

/* Makes the table what a program sees on a Spring root: without notes, conditions, and the keys that a nearer layer
 * overrides under another name. Such a key stays, as shadowed, if a reference can still reach it. False without
 * memory. */
bool spring_merge(struct table *table);
bool spring_is_shadowed(const struct table *table, const char *key);
/* How a merged table spells the key. Returns `key` itself if the table has that spelling, or lacks the key. */
const char *spring_spelling(const struct table *table, const char *key);
/* The key that ${name} refers to. Only a name in Spring's canonical form, such as max-rows, finds other spellings, so
 * ${PORT} is not the key port. */
const char *spring_referent(const struct table *table, const char *name);

/* On an ordinary root, too, a list comes whole from one layer: this marks the items of farther layers as shadowed.
 * Keys have only one spelling there. False without memory. */
bool ordinary_merge(struct table *table);
/* Makes the layers of an ordinary root into sources that give the table's values however Spring's client ranks them.
 * False without memory. */
bool spring_separate(const struct layer_view *view, struct table *table);

#endif
