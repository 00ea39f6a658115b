/* Who a change of the configuration is recorded for. */
#ifndef PANDO_TOOL_CONFIG_AUTHOR_H
#define PANDO_TOOL_CONFIG_AUTHOR_H

#include <pwd.h>
#include <stdlib.h>
#include <unistd.h>

static inline const char *config_author(void)
{
	const char *user = getenv("USER");
	if (user != NULL && *user != 0)
		return user;
	const struct passwd *own = getpwuid(getuid()); /* from cron, say */
	return own != NULL ? own->pw_name : "somebody";
}

#endif
