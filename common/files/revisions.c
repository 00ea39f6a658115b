#include "common/files/revisions.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "schema/runtime/rt_buf.h"
#include "schema/runtime/rt_text.h"

/* Returns the first revision with that digest, or else the last. */
static struct revision read_until(const char *beside, uint64_t digest)
{
	struct revision found = { 0 };
	const char *slash = strrchr(beside, '/');
	struct rt_buf path;
	rt_buf_init(&path, SIZE_MAX);
	rt_buf_fmt(&path, "%.*s" REVISIONS_FILE, slash != NULL ? (int)(slash + 1 - beside) : 0,
		beside);
	FILE *file = fopen(rt_buf_text(&path), "re");
	rt_buf_done(&path);
	if (file == NULL)
		return found;
	for (char line[64]; fgets(line, sizeof line, file) != NULL;) {
		char *rest;
		found.number = strtoull(line, &rest, 10);
		found.digest = strtoull(rest, NULL, 10);
		if (found.digest == digest)
			break;
	}
	(void)fclose(file);
	return found;
}

struct revision revisions_last(const char *beside) { return read_until(beside, UINT64_MAX); }

bool revisions_include(const char *beside, uint64_t digest)
{
	return read_until(beside, digest).digest == digest;
}
