/* The system's clocks: monotonic time (run_now_ms, run_now_us) and time since 1970 (run_wall_ms).
 *
 * Monotonic time is CLOCK_BOOTTIME. CLOCK_MONOTONIC stops while the host is suspended, and a member would wake up
 * believing that it has just heard from its leader. */
#ifndef PANDO_OS_CLOCK_H
#define PANDO_OS_CLOCK_H

#include <stdint.h>
#include <time.h>

int64_t run_now_ms(void);
int64_t run_now_us(void);
int64_t run_wall_ms(void);

/* A time of run_now_ms on CLOCK_MONOTONIC, for condition variables, which cannot wait on CLOCK_BOOTTIME. */
static inline struct timespec run_cond_deadline(int64_t until_ms)
{
	int64_t now_us = run_now_us();
	int64_t left_us = until_ms > now_us / 1000 ? until_ms * 1000 - now_us : 0;
	struct timespec now;
	clock_gettime(CLOCK_MONOTONIC, &now);
	int64_t us = (int64_t)now.tv_sec * 1000000 + now.tv_nsec / 1000 + left_us;
	return (struct timespec){ .tv_sec = us / 1000000, .tv_nsec = us % 1000000 * 1000 };
}

#endif
