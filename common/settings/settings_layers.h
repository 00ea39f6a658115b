/* Layers as text and in memory. A layer is lines of KEY=VALUE; blank lines and those that
 * begin with # are for people. A backslash keeps the next character from meaning anything; \n is a
 * new line. Needs no client, so the server's HTTP API and the pando command use the same code. */
#ifndef PANDO_SETTINGS_LAYERS_H
#define PANDO_SETTINGS_LAYERS_H

#include <stdbool.h>
#include <stdio.h>

#include "common/secrets/cipher.h"
#include "common/settings/name_list.h"

#define LAYER_SHARED "application" /* the layers of all applications */

struct pair {
	char *key;
	char *value;
	size_t position; /* rises in the order in which the keys were added */
};
/* In order of keys, each once. Values are overwritten when they are freed. */
struct pairs {
	struct pair *v;
	size_t count, cap;
	size_t next_position;
	bool keeps_order; /* it is written and served by position, as is every layer with Spring's mark */
};

void pairs_done(struct pairs *p);
const char *pairs_get(const struct pairs *p, const char *key);         /* NULL: it is not there */
const struct pair *pairs_find(const struct pairs *p, const char *key); /* likewise */
/* value NULL takes the key out. False: no memory. */
bool pairs_set(struct pairs *p, const char *key, const char *value);
/* Adds one line of a layer, given without its line ending. Skips it unless it is a pair. False without memory. */
bool pairs_line(struct pairs *p, const char *line, size_t len);
/* Adds all lines of a layer's text. False without memory. */
bool pairs_read(struct pairs *p, const char *text, size_t len);
/* False: no memory. */
bool pairs_write(const struct pairs *p, FILE *out);
/* The pairs in the order in which they are written, for free(); their texts stay p's. NULL: no memory. */
struct pair *pairs_in_order(const struct pairs *p);
/* For qsort. */
int pair_position_order(const void *a, const void *b);
/* Whether they have the same keys and values, and the same positions if they keep their order. */
bool pairs_equal(const struct pairs *a, const struct pairs *b);
/* These remove the keys for which fn is true, and the keys that `other` has. */
void pairs_remove_if(
	struct pairs *p, bool (*fn)(const char *key, const void *arg), const void *arg);
void pairs_subtract(struct pairs *p, const struct pairs *other);

/* Whether the text is valid as a layer's name, and as a key of an ordinary layer. */
bool layer_name_ok(const char *name);
bool key_ok(const char *key);

/* The full paths of the layers, ending with NULL as `names` does. `chroot` may be empty. NULL without memory. */
char **layer_paths(const char *chroot, const char *root, char *const *names);
/* Frees such paths. NULL is fine. */
void layer_names_free(char **names);

/* What a table decrypts with. */
struct table_secrets {
	const struct keyring *ring;
	char **paths;              /* from layer_paths */
	struct cipher_error error; /* of the latest failure */
};

/* The layers that a program sees, the nearest first. */
struct table {
	struct pairs *layers;
	size_t count;
	struct table_secrets *secrets; /* borrowed; NULL leaves encrypted values as they are */
	struct name_list names;
	bool is_spring;
	struct pairs spellings, shadowed; /* see spring_merge */
};
void table_done(struct table *t);
/* The nearest value, and which layer has it (ret_layer may be NULL). NULL if no layer has the key. */
const char *table_get(const struct table *t, const char *key, size_t *ret_layer);
/* References can multiply a text without bound, so expanding them has a budget of bytes to look at: for one value, and
 * for all of a program's. pando-config(1) states both. */
#define TABLE_VALUE_BUDGET_BYTES ((size_t)8 << 20)
#define TABLE_BUDGET_BYTES ((size_t)64 << 20)

#define TABLE_NEEDS_RING                                                                           \
	"its value has a secret inside other text, which needs a key ring; set PANDO_KEYRING"

/* The same with its references expanded and its secrets decrypted, for free. A secret's clear text is not expanded. It
 * takes what it spends from *inout_budget. NULL with errno ENOENT if no layer has the key, E2BIG past that budget or
 * the one for a value, EBADMSG with secrets->error set, ENOKEY if the table has no `secrets` and one would stand inside
 * other text, or ENOMEM. */
char *table_text(const struct table *t, const char *key, size_t *inout_budget);
/* Adds every key with its table_text to *ret, within one budget. 0, -ENOMEM, -EBADMSG, or -E2BIG or -ENOKEY and in
 * *ret_key the table's key at which it stopped. */
int table_resolve(const struct table *t, size_t budget, struct pairs *ret, const char **ret_key);

#endif
