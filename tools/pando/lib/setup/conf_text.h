/* Reads and edits the text of a pando.conf, keeping its comments and layout. As in pandod, the last line with a key
 * counts, and a key may have `zookeeper.` in front. */
#ifndef PANDO_CONF_TEXT_H
#define PANDO_CONF_TEXT_H

#include "schema/runtime/rt_buf.h"

enum { CONF_FIELD_BYTES = 512 };

struct conf_value {
	char text[CONF_FIELD_BYTES]; /* cut if it is longer */
	bool is_set;
};

struct conf_line {
	struct rt_slice raw;        /* with its continuations and its line break, if it has one */
	char key[CONF_FIELD_BYTES]; /* empty for a comment or a blank line */
	struct conf_value value;
};

/* Whether a boolean, whose default is false, is on. */
bool conf_value_is_on(struct conf_value value);

/* Takes the first logical line off *rest. False at the end. */
bool conf_text_next(struct rt_slice *rest, struct conf_line *ret);
/* The same for the first line that counts: no comment, and none whose key comes again. */
bool conf_text_next_setting(struct rt_slice *rest, struct conf_line *ret);

struct conf_value conf_text_get(struct rt_slice text, const char *key);
bool conf_text_is(struct rt_slice text, const char *key, const char *value);
/* Whether the key has the same value in both, or is in neither. */
bool conf_text_agree(struct rt_slice a, struct rt_slice b, const char *key);
/* Whether all keys do. */
bool conf_text_same(struct rt_slice a, struct rt_slice b);

/* Appends a line, with a line break even if it had none. */
void conf_text_append(struct rt_buf *text, struct rt_slice raw);
/* Replaces the lines with that key by one, or appends it. NULL removes them. The value must need no escapes. */
void conf_text_set(struct rt_buf *text, const char *key, const char *value);

#endif
