/* What the readers of the formats share. A function that returns false has set the error. */
#ifndef PANDO_CONFIG_FILE_INT_H
#define PANDO_CONFIG_FILE_INT_H

#include "schema/runtime/rt_mem.h"
#include "tools/config_file/config_file.h"

struct config_entry {
	char *key, *value;
	unsigned line;
	bool is_typed; /* a number or a boolean, for Spring */
};

struct config_reader {
	const char *name, *layer;
	bool as_spring;
	enum config_format format;
	struct config_file *file;
	struct rt_err *err;
	struct rt_buf key;            /* of the value that is being read */
	struct config_entry *entries; /* of the current document */
	size_t entry_count;
	size_t keys, bytes; /* of all documents */
	unsigned warnings;
};

/* Sets the error, in rt_buf_fmt's format. Returns false. */
__attribute__((format(printf, 3, 4))) bool config_fail(
	struct config_reader *r, unsigned line, const char *format, ...);
/* Adds a warning about the current key, if there is one. */
void config_warn(struct config_reader *r, unsigned line, const char *text);
/* Appends a member's name to the key. The caller restores key.len afterwards. */
bool config_enter(struct config_reader *r, unsigned line, struct rt_slice name);
/* Likewise for a list's index. */
void config_enter_index(struct config_reader *r, size_t index);
/* Whether a structure at that depth, from 0, is allowed. */
bool config_check_depth(struct config_reader *r, unsigned line, unsigned depth);
/* Gives the current key a value. */
bool config_put(struct config_reader *r, unsigned line, struct rt_slice value);
/* Gives the current key Spring's value for null, with a warning. */
bool config_put_null(struct config_reader *r, unsigned line);
/* Takes an empty list or mapping, as Spring does. */
bool config_put_empty(struct config_reader *r, unsigned line, bool list);
/* Moves the document's entries to their layers. */
bool config_end_document(struct config_reader *r);
/* Does config_end_document's work under CONFIG_AS_SPRING. */
bool config_store_for_spring(struct config_reader *r);
/* Whether the key names the profiles that its document is for, alone or as a list's element. */
bool config_selects_profiles(const char *key);
/* Takes a profile off such an entry's value. *inout_at is NULL after the last. */
bool config_next_profile(struct config_reader *r, const struct config_entry *selector,
	const char **inout_at, struct rt_slice *ret);
/* Fails if the entry makes its document depend on anything other than profiles. */
bool config_check_condition(struct config_reader *r, const struct config_entry *e);

/* Reads a whole text of that format, which is UTF-8 with \n for line ends, and followed by a NUL. */
typedef bool config_read_fn(struct config_reader *r, const char *text, size_t len);
config_read_fn config_read_properties, config_read_env, config_read_json, config_read_yaml;

#endif
