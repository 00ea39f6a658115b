/* The steps of `pando config import`: from a file to the edits of one change. */
#ifndef PANDO_CONFIG_IMPORT_H
#define PANDO_CONFIG_IMPORT_H

#include <pando/settings.h>

#include "tools/config_file/config_file.h"
#include "tools/pando/cli/app.h"

struct config_import {
	struct config_file file;
	struct rt_buf message;                  /* for the history; ends with a NUL */
	struct pairs stored[CONFIG_LAYERS_MAX]; /* what the file's layers held before */
	size_t removed[CONFIG_LAYERS_MAX];
	struct pando_settings_edit *edits;
	size_t edit_count;
};

/* Reads the file and prints its warnings. A format or layer that is NULL follows from the file's
 * name. OK, or a status after a message; *ret needs config_import_done in any case. */
[[nodiscard]] int config_import_read(struct app *a, const char *path, const char *format,
	const char *layer, struct config_import *ret);
/* Fills in the edits, which also remove what is left of lists that the file replaces, or with
 * `replace` all other keys. Returns an enum pando_result. */
int config_import_plan(const struct app *a, struct pando *client, const char *root, bool replace,
	struct config_import *import);
/* Prints a line for each layer. */
void config_import_summarize(struct out *o, const struct config_import *import);
void config_import_done(struct config_import *import);

/* ---- Also for other commands ---- */

/* Reads a file as config_file_parse does, and prints its warnings. OK, or a status after a message. */
[[nodiscard]] int config_import_parse(struct app *a, const char *path, enum config_format format,
	const char *layer, struct config_file *ret);
/* Adds the keys of a stored layer, if it exists. Returns an enum pando_result. */
int config_read_layer(const struct app *a, struct pando *client, const char *root, const char *name,
	struct pairs *ret);
/* Print what a change has done to a layer, unless the output is JSON, and then its number. */
void config_print_layer(struct out *o, const char *name, size_t set, size_t removed);
void config_print_change(struct out *o, int64_t number);

#endif
