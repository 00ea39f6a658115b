/* Configuration values as files for other programs. Shared by `pando config render` and the
 * server's HTTP API; not part of libpando-recipes. */
#ifndef PANDO_SETTINGS_RENDER_H
#define PANDO_SETTINGS_RENDER_H

#include "common/settings/settings_layers.h"

enum settings_form { SETTINGS_PROPERTIES, SETTINGS_ENV, SETTINGS_YAML };

/* The form called "properties", "env" or "yaml"; false for another name. */
bool settings_form_of(const char *name, enum settings_form *ret);

/* Takes two keys that would be the same environment variable. */
typedef void settings_clash_fn(const char *key, const char *other, void *arg);

/* Returns 0 and a text for free(); -EEXIST after calling on_clash for each clash; or -ENOMEM. */
int settings_render(const struct pairs *values, enum settings_form form,
	settings_clash_fn *on_clash, void *arg, char **ret_text);

#endif
