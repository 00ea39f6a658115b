/* Measures what the server's code costs, without asking that code: the compiler counts the basic
 * blocks that it runs, and the linker routes its allocations through here (see meson.build). */
#ifndef PANDO_TESTS_METER_H
#define PANDO_TESTS_METER_H

#include <stdint.h>

/* The process exits with one of these when it is far beyond any bound. */
enum { METER_RUNAWAY_WORK = 10, METER_RUNAWAY_MEMORY };

/* Basic blocks run in daemon/core/state and daemon/core/server since the last call, and one for
 * every 16 bytes that anybody has copied or compared. */
uint64_t meter_take_work(void);

/* The most that was allocated at one time since the last call, beyond what was allocated then. */
uint64_t meter_take_peak_bytes(void);

#endif
