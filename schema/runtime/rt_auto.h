/* Local variables that are released on every way out of their block:
 *
 *     AUTO(rt_buf_done) struct rt_buf line = { .max = SIZE_MAX };
 *     AUTO(rt_freep) char *path = rt_format("%s/%s", parent, name);
 *
 * `release` gets the variable's address, so a pointer needs a function whose name ends in _freep. Initialise the
 * variable where it is declared. What outlives the block is not AUTO. */
#ifndef PANDO_RT_AUTO_H
#define PANDO_RT_AUTO_H

#include "schema/runtime/rt_mem.h"

#define AUTO(release) [[gnu::cleanup(release)]]

static inline void rt_freep(char **text) { rt_free(*text); }

#endif
