/* Applies write_guard.h to the sets of /v1/nodes and /v1/txn. */
#ifndef PANDO_API_GUARD_H
#define PANDO_API_GUARD_H

#include "common/write_guard/write_guard.h"
#include "daemon/front/v1/api_int.h"

#define API_CONTAINER_REMEDY                                                                       \
	"log in as someone with the write and admin permissions, which a container needs to become persistent"

struct api_set {
	struct write_guard *guard;
	struct guarded_set request;
	call_step_fn *then;
	struct set_verdict verdict;
};

/* Sets set->verdict. Returns true if it could do so at once. Otherwise it reads the node and then calls set->then,
 * until when *set and what it points to must last. */
bool call_guard_set(struct call *call, struct api_set *set);
/* The error for a verdict that objects. `option` is what allows the write. Its message is written to *text. */
struct http_error api_exposure_error(const char *property, const char *option, struct rt_buf *text);

#endif
