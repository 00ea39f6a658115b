/* Validation of one line of a dump, so that load drops nothing silently. */
#ifndef PANDO_DUMP_CHECK_H
#define PANDO_DUMP_CHECK_H

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* The key of the line that ends a dump which has stopped early. */
#define DUMP_INCOMPLETE "incomplete"

/* Checks the types of the known keys, and that no unknown key looks like a misspelling of one. Returns false and
 * describes the first problem in ret_error. */
bool dump_check(json_t *line, char *ret_error, size_t size);

/* Whether load knows this key. */
bool dump_key_known(const char *key);

/* The TTL of a line in milliseconds, from a number or a string of digits: 0 if it has none, -1 if it is invalid. */
int64_t dump_ttl(const json_t *line);

/* Consul's flags; false if the line has none that are valid. */
bool dump_flags(const json_t *line, uint64_t *ret);

#endif
