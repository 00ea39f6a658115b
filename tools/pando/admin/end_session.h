/* sessions --end: ending another client's session. */
#ifndef PANDO_END_SESSION_H
#define PANDO_END_SESSION_H

#include "tools/pando/cli/app.h"

/* Ends the session with the id in `text`, and says when it expires. An exit status. */
[[nodiscard]] int end_session(struct app *a, const char *text, bool now);

#endif
