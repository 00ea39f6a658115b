/* The system's clocks: monotonic time (run_now_ms, run_now_us) and time since 1970 (run_wall_ms). */
#ifndef PANDO_OS_CLOCK_H
#define PANDO_OS_CLOCK_H

#include <stdint.h>

int64_t run_now_ms(void);
int64_t run_now_us(void);
int64_t run_wall_ms(void);

#endif
