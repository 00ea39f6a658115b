/* Requests of the client protocol, for the connections that the command opens without libpando. */
#ifndef PANDO_TOOL_FRAME_H
#define PANDO_TOOL_FRAME_H

#include "schema/runtime/rt_buf.h"
#include "schema/wire_gen.h"

/* Appends a request's length and header. The caller appends a body of that size. */
static inline void frame_begin(struct rt_buf *out, int32_t xid, int32_t op, size_t body_bytes)
{
	struct wire_request_header header = { xid, op };
	rt_store32(rt_buf_grow(out, 4), (uint32_t)(WIRE_REQUEST_HEADER_BYTES + body_bytes));
	RT_APPEND(out, wire_request_header, &header);
}

#endif
