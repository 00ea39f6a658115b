/* A node's data in the form that a person can read. Only for showing and searching it, never for a write. */
#ifndef PANDO_TOOL_DECODE_H
#define PANDO_TOOL_DECODE_H

#include "common/unpack/unpack.h"
#include "tools/pando/cli/app.h"

/* Starts zeroed, and can be used for one value after another. */
struct decoded {
	struct rt_slice data; /* the value itself, or else in `room` with a zero byte after it */
	enum packing packing; /* that it had */
	struct rt_buf room;
};

/* Unpacks the value if it is compressed. OK, or REFUSED after a message if it unpacks to more than the limit. */
[[nodiscard]] int decoded_set(
	struct app *a, struct decoded *d, const char *path, struct rt_slice value);
/* Indents the data if it is a JSON object or array. */
void decoded_indent(struct decoded *d);
void decoded_done(struct decoded *d);

#endif
