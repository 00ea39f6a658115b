/* Which layers a program sees, and in what order. Every reader goes through this.
 *
 * On a Spring root (spring_root.h) that depends on what the layers say. So a reader reads all of view.wanted in one
 * request, and does so again until view_take asks for no others. The table is made from that last request alone, and is
 * therefore one state of the root. An ordinary root takes one request. */
#ifndef PANDO_SETTINGS_VIEW_H
#define PANDO_SETTINGS_VIEW_H

#include "common/settings/settings_layers.h"

struct layer_view {
	struct name_list applications, profiles; /* the one that takes precedence last */
	char *label;                             /* or NULL */
	/* The table is a reply to Spring's client, which merges the layers itself. They keep their notes. */
	bool is_reply;
	struct name_list wanted;
};

enum { VIEW_PROFILES_MAX = 16 };
/* Splits a list in place, at commas and blanks. `ret` ends with NULL. False if there are too many. */
bool view_split_profiles(char *list, const char *ret[VIEW_PROFILES_MAX + 1]);

/* Whether these can be parts of layers' names. Any may be NULL. applications is separated by commas, and profiles ends
 * with NULL. */
bool view_scope_ok(const char *applications, const char *const *profiles, const char *label);
/* The arguments must pass view_scope_ok. False without memory, or for too many names. Always call view_done. */
bool view_init(const char *applications, const char *const *profiles, const char *label,
	struct layer_view *ret);
void view_done(struct layer_view *view);

enum view_verdict {
	VIEW_READY,
	VIEW_READ_AGAIN,
	VIEW_NO_BRANCH,    /* of that label, on a Spring root */
	VIEW_NEEDS_SPRING, /* several applications, on an ordinary root */
	VIEW_TOO_MANY,     /* layers or profiles */
	VIEW_NO_MEMORY,
};

/* Takes a layer for each name in view.wanted, and may empty them. One that could not be read is empty, and the reader
 * must fail for it unless it is to read again. Only VIEW_READ_AGAIN changes view.wanted; only VIEW_READY sets *ret. */
enum view_verdict view_take(struct layer_view *view, struct pairs *read, struct table *ret);

#endif
