/* What the history says about a lock's present holder. Its node shows only when it joined the queue.
 *
 * Each question has a function that sends it early, so that many share a round trip. The caller then calls
 * history_prefetch_done. None prints anything, since a server without a history has no answer either. */
#ifndef PANDO_TOOL_TENURE_H
#define PANDO_TOOL_TENURE_H

#include "common/history/past_began.h"
#include "tools/pando/cli/app.h"

/* When it began to hold, in milliseconds since 1970, or 0 if that is not known. */
int64_t tenure_began_ms(struct app *a, struct tenure t);
void tenure_prefetch_began(struct app *a, struct tenure t);
/* Adds the key "heldSince" with such a time to a JSON object. */
void tenure_json(struct out *o, int64_t began_ms);

/* Names a holder that has no identifier: by its session and, if the caller may see that, its address. */
void tenure_name(struct app *a, struct tenure t, char *ret_text, size_t size);
void tenure_prefetch_name(struct app *a, struct tenure t);

#endif
