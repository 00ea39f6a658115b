#ifndef PANDO_SIM_LEAKS_H
#define PANDO_SIM_LEAKS_H

#include <stdint.h>

/* Blocks of memory that are allocated and not yet freed; always 0 in builds that do not count them. */
int64_t leaks_live_blocks(void);

#endif
