/* What the recipes ask of the machine that they run on. The simulator has its own answers instead of this file. */
#include "recipes/rc_int.h"

#include <stdio.h>
#include <time.h>
#include <unistd.h>

void rc_host(char *ret_text, size_t size)
{
	ret_text[size - 1] = 0;
	if (gethostname(ret_text, size - 1) != 0 || ret_text[0] == 0)
		snprintf(ret_text, size, "localhost");
}

void rc_identity(char *ret_text, size_t size)
{
	char host[65];
	rc_host(host, sizeof host);
	snprintf(ret_text, size, "%s:%ld", host, (long)getpid());
}

int64_t rc_wall_ms(void)
{
	struct timespec now;
	clock_gettime(CLOCK_REALTIME, &now);
	return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}
