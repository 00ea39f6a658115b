#include "daemon/os/os_clock.h"

#include <time.h>

static int64_t clock_us(clockid_t which)
{
	struct timespec ts;
	clock_gettime(which, &ts);
	return (int64_t)ts.tv_sec * 1000000 + ts.tv_nsec / 1000;
}

int64_t run_now_us(void) { return clock_us(CLOCK_BOOTTIME); }
int64_t run_now_ms(void) { return clock_us(CLOCK_BOOTTIME) / 1000; }
int64_t run_wall_ms(void) { return clock_us(CLOCK_REALTIME) / 1000; }
