/* Runs backupCommand, which takes a finished backup off the host. */
#ifndef PANDO_BACKUP_COMMAND_H
#define PANDO_BACKUP_COMMAND_H

#include <stdbool.h>
#include <stdint.h>

#include "schema/runtime/rt_err.h"

struct backup_command {
	const char *script; /* for /bin/sh */
	int64_t timeout_ms;
	bool (*cancelled)(void *arg); /* asked several times a second */
	void *arg;
};

/* Runs the script with the file as $1 and as its standard input, waits for it, and kills what is left of its process
 * group. Returns 0 if its status was 0, PANDO_EAGAIN if it was cancelled, and otherwise PANDO_EIO with the end of its
 * output in the text. */
int backup_command_run(
	const struct backup_command *command, const char *path, struct rt_err *ret_err);

#endif
