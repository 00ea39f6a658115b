/* Since when a lock has been held, for the message of a run that is skipped. */
#ifndef PANDO_HELD_SINCE_H
#define PANDO_HELD_SINCE_H

#include "tools/pando/cli/app.h"

enum { HELD_SINCE_TEXT = 80 };

/* Fills and returns `ret_text` with words that can follow "is held", such as " since 2027-01-06 03:00:00". They are
 * empty if nobody holds the lock, or if the server does not say so quickly. Prints nothing. */
const char *held_since_text(struct app *a, const char *path, char ret_text[HELD_SINCE_TEXT]);

#endif
