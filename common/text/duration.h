/* Durations as people write them, in options, query parameters and configuration files: one or more numbers that are
 * each followed by ms, s, m, h or d, such as 250ms, 1.5s or 1h30m. Fractions of a millisecond are dropped. */
#ifndef PANDO_TEXT_DURATION_H
#define PANDO_TEXT_DURATION_H

#include <stdbool.h>
#include <stdint.h>

/* Longer durations are clamped to this, which the caller's own bound then refuses. */
#define DURATION_MAX_MS INT64_C(9000000000000000000)

/* Reads the duration at the start of the text, and returns what follows it. NULL if there is none. */
const char *duration_read(const char *text, int64_t *ret_ms);

/* Parses the whole text. A bare number is in units of plain_unit_ms; if that is 0, only zero may lack a unit. */
bool duration_parse(const char *text, int64_t plain_unit_ms, int64_t *ret_ms);

#endif
