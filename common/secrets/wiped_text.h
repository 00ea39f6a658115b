/* Text that may hold secrets. Like open_memstream, but no copy is left in memory that it frees. */
#ifndef PANDO_LAYERS_WIPED_TEXT_H
#define PANDO_LAYERS_WIPED_TEXT_H

#include <stdbool.h>
#include <stdio.h>

struct wiped_text {
	FILE *out;
	char *text;
	size_t len, cap;
	bool failed;
	char pending[256]; /* the stream's buffer */
};

/* Opens t->out; *t must then stay where it is until wiped_text_close. False without memory. */
bool wiped_text_open(struct wiped_text *t);
/* Closes the stream and returns all that was written, for free() or wiped_free. NULL without memory. */
char *wiped_text_close(struct wiped_text *t);

/* Overwrites a string and frees it. NULL is fine. */
void wiped_free(char *text);

#endif
