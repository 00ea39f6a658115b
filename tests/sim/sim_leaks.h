#ifndef PANDO_SIM_LEAKS_H
#define PANDO_SIM_LEAKS_H

#include <stdbool.h>
#include <stdint.h>

/* Blocks of memory that are allocated and not yet freed; always 0 in builds that do not count them. */
int64_t leaks_live_blocks(void);

/* While leaks_may_refuse is set, each allocation counts leaks_refuse_in down, and the one that brings it to 0 fails.
 * Builds that do not count blocks refuse none. */
extern bool leaks_may_refuse;
extern unsigned leaks_refuse_in;

#endif
