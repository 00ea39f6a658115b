/* The framing of one request, ahead of evhttp. evhttp 2.1 refuses chunk extensions, takes trailers for
 * headers, and bounds neither the number of headers nor the line with a chunk's size. The framer cuts
 * the input into pieces that evhttp reads correctly and at a bounded cost. Only bytes go in and out. */
#ifndef PANDO_HTTP_FRAME_H
#define PANDO_HTTP_FRAME_H

#include "schema/runtime/rt_buf.h"

#define HTTP_HEADERS_MAX 200u /* lines of a request's head and trailer */

enum http_phase {
	HTTP_PHASE_HEAD,
	HTTP_PHASE_CHUNK_SIZE,
	HTTP_PHASE_CHUNK_DATA,
	HTTP_PHASE_CHUNK_END,
	HTTP_PHASE_TRAILER,
	HTTP_PHASE_REST, /* passed on as it is; evhttp knows where the request ends */
};

/* Zero it and set max_line_bytes for each request. */
struct http_framer {
	size_t max_line_bytes;
	enum http_phase phase;
	size_t head_bytes;
	unsigned lines;
	bool chunked;
	uint64_t chunk_left;
	char size_line[20];
};

struct http_piece {
	size_t consumed;       /* of the input; 0 if more is needed */
	struct rt_slice bytes; /* for evhttp; in the input or the framer, and perhaps empty */
	const char *error;     /* what is wrong with the request (static), or NULL */
};

/* The next piece at the start of the input. None reaches beyond the end of the head. */
struct http_piece http_frame(struct http_framer *framer, struct rt_slice input);

#endif
