/* The daemon's JSON output: jansson's values, with constructors for bytes that may not be UTF-8.
 *
 * Constructors return a new reference, which os_json_set and os_json_write take over. As with
 * jansson's own, NULL means that memory ran out; those two then end the program. */
#ifndef PANDO_OS_JSON_H
#define PANDO_OS_JSON_H

#include <jansson.h>

#include "schema/runtime/rt_buf.h"

/* A string with one character, U+0000 to U+00FF, for each byte. Any bytes can be written that way,
 * and a reader gets them back by encoding the string as Latin-1. */
json_t *os_json_latin1(struct rt_slice bytes);

/* The text as a string if it is UTF-8, and else as os_json_latin1 has it. */
json_t *os_json_text(struct rt_slice text);

/* Adds a member after those that the object has. */
void os_json_set(json_t *object, const char *key, json_t *value);

/* Adds an element at the end of the array. */
void os_json_append(json_t *array, json_t *value);

enum os_json_charset {
	OS_JSON_UTF8,
	OS_JSON_ASCII, /* other characters as \u escapes */
};

/* Appends the value on one line, without blanks or a newline, and releases it. If it does not fit,
 * out->overflow is set. */
void os_json_write(json_t *value, enum os_json_charset charset, struct rt_buf *out);

/* Appends valid UTF-8 as os_json_write would, but without the quotes. */
void os_json_escape(struct rt_slice text, struct rt_buf *out);

struct os_json_size {
	size_t values;     /* at least as many as a parser makes */
	size_t containers; /* the objects and arrays among them */
	size_t bytes;      /* that jansson takes for them, at most */
};
/* Counts without allocating. The text need not be valid JSON. */
struct os_json_size os_json_measure(struct rt_slice text);

#endif
