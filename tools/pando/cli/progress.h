/* A progress line on standard error, if that is a terminal. It is redrawn a few times a second. */
#ifndef PANDO_TOOL_PROGRESS_H
#define PANDO_TOOL_PROGRESS_H

#include "tools/pando/cli/app.h"

struct progress {
	struct app *app;
	const char *what;
	uint64_t total; /* 0: unknown */
	int64_t began_ms, shown_ms;
	bool in_bytes;
	const char *unit; /* what is counted unless in_bytes; "nodes" by default */
};

void progress_begin(struct progress *p, struct app *a, const char *what, uint64_t total);
void progress_show(struct progress *p, uint64_t done);
/* Erases the line. */
void progress_end(struct progress *p);

#endif
