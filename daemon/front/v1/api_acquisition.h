/* An acquisition is a place in a lock's line that has a session to itself. One request opens the session, waits and
 * hands out a token, with which later requests renew the session or close it. No member keeps anything about it between
 * requests, and to every other contender it is an ordinary ephemeral node. */
#ifndef PANDO_API_ACQUISITION_H
#define PANDO_API_ACQUISITION_H

#include "daemon/front/v1/api_line.h"

#define ACQUISITION_HEADER "Pando-Lock"

/* Opens a session as call.token, and calls `then`. The session is renewed for as long as the call lasts, and closed
 * before the call fails. */
void acquisition_open(struct call *call, int64_t ttl_ms, call_step_fn *then);
/* Answers with `holder`, which it releases, and with the token. `name` is what the holder's node was created with. */
void acquisition_grant(struct call *call, json_t *holder, struct rt_slice name);
/* Serves a PUT or a DELETE that has the header ACQUISITION_HEADER. It takes the query parameters in `known`, so that
 * a client can use one URL throughout, but only ?ttl has an effect. */
void acquisition_serve(struct http_request *req, struct api *api, const char *const *known);
/* NULL is fine. */
void acquisition_free(struct acquisition *acquisition);

#endif
