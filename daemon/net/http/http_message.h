/* The parser of HTTP/1 requests (RFC 9112). It takes input in any parts, looks at no byte more than a few times, and
 * refuses whatever a proxy in front might frame differently. Only bytes go in and out. */
#ifndef PANDO_HTTP_MESSAGE_H
#define PANDO_HTTP_MESSAGE_H

#include "schema/runtime/rt_buf.h"

#define HTTP_HEADERS_MAX 200u /* lines of a request's head and trailer */

enum http_phase {
	HTTP_PHASE_HEAD,
	HTTP_PHASE_DATA, /* the body, or a chunk of it */
	HTTP_PHASE_CHUNK_SIZE,
	HTTP_PHASE_CHUNK_END,
	HTTP_PHASE_TRAILER,
	HTTP_PHASE_COMPLETE,
	HTTP_PHASE_MALFORMED, /* see `error` */
	HTTP_PHASE_TOO_LARGE, /* its body */
};

struct http_message {
	enum http_phase phase;
	const char *error; /* static */
	/* These are set once the head is complete. Until then the texts are empty. */
	const char *method, *target;
	bool is_1_0, keeps_alive;
	struct rt_buf body; /* without its framing; trailers are dropped */

	/* The rest is private. `head` has the method, the target, and each name and value, each with a NUL. */
	struct rt_buf head;
	struct rt_buf line; /* whose end has not come yet */
	size_t fields_at, max_head_bytes, head_bytes;
	unsigned lines;
	bool chunked;
	uint64_t data_left;
};

/* max_head_bytes is for all lines of the head without their ends, and for each line of a chunked body. */
void http_message_init(struct http_message *m, size_t max_head_bytes, size_t max_body_bytes);
void http_message_done(struct http_message *m);

/* Returns how much of the input it has taken: all, unless the head or the request ends in it, or is refused. The
 * phase must be one before HTTP_PHASE_COMPLETE. */
size_t http_message_parse(struct http_message *m, struct rt_slice input);

/* The most that its body can take, once the head is complete. */
static inline size_t http_message_body_max(const struct http_message *m) { return m->body.max; }

/* The value of the first header of that name, in any case, or NULL. */
const char *http_message_header(const struct http_message *m, const char *name);

#endif
