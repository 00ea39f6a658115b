/* Sends one reply to all the requests that have shared a gathering, each at its client's pace. */
#ifndef PANDO_ADMIN_STREAM_H
#define PANDO_ADMIN_STREAM_H

#include "daemon/admin/admin_layout.h"
#include "daemon/net/http/http.h"

struct shared_reply;

/* Takes over the layout's contents. content_type must be static. */
struct shared_reply *shared_reply_new(int status, const char *content_type, struct layout *layout);
/* Takes over the request, and finishes it when its client has read the reply or has gone. */
void shared_reply_send(struct shared_reply *reply, struct http_request *req);
/* Gives up the maker's reference. */
void shared_reply_release(struct shared_reply *reply);

#endif
