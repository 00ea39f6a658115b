/* The records of a configuration's history. ROOT/history/change-NNNNNNNNNN begins with notes (`# who: ...`), and then
 * holds each layer that the change touched, whole, under a `[name]` line. The state after a change is therefore, for
 * each layer, in the newest record up to that change that has the layer. */
#ifndef PANDO_SETTINGS_RECORD_H
#define PANDO_SETTINGS_RECORD_H

#include <stdint.h>

#include "common/settings/settings_layers.h"

/* A list of layers in the order of their names. */
struct layer {
	struct layer *next;
	char *name;
	struct pairs pairs;
	int32_t version; /* of its node; -1 if there is none */
	int64_t change;  /* the record that take_layers last found it in */
	bool touched;    /* record_write includes it */
	bool is_saved;   /* in a record of direct edits */
	bool is_closed;  /* not everybody may read it, or the record that it is brought back from */
};

void layers_free(struct layer *first);
/* NULL if the list has no such layer. */
struct layer *layer_find(struct layer *first, const char *name, size_t len);
/* Inserts an empty layer. NULL without memory. */
struct layer *layer_add(struct layer **first, const char *name, size_t len);
/* For free(). NULL without memory. */
char *layer_path(const char *root, const char *name);
/* Replaces layers by those in the record of that change. False without memory. */
bool take_layers(const char *text, int64_t change, struct layer **layers);

/* Writes the touched layers as a record has them after its notes. False without memory. */
bool record_put_layers(const struct layer *layers, FILE *out);
/* A record of the touched layers, for free(). who and why may be NULL. NULL without memory. */
char *record_write(const struct layer *layers, const char *who, const char *why, size_t *ret_len);
/* A note of a record, for free(); "" if it has none of that name. NULL without memory. */
char *note_of(const char *text, const char *name);

/* A base record is what remains of a pruned change when later states still need some of its layers. It is no state of
 * its own. Writes one of the touched layers, as record_write does. */
char *record_write_base(const struct layer *layers, size_t *ret_len);
bool record_is_base(const char *text);

/* The number of the change that a record's name or path stands for. */
int64_t number_of(const char *path);
/* For free(). NULL without memory. */
char *record_path(const char *root, int64_t change);
/* The changes up to `newest` in a listing of ROOT/history, in ascending order, for free(). NULL without memory. */
int64_t *record_numbers(
	const char *const *names, size_t name_count, int64_t newest, size_t *ret_count);

#endif
