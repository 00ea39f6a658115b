/* Applies write_guard.h to the sets of /v1/nodes and /v1/txn. */
#ifndef PANDO_API_GUARD_H
#define PANDO_API_GUARD_H

#include "common/write_guard/write_guard.h"
#include "daemon/front/v1/api_int.h"

struct api_set {
	struct write_guard *guard;
	struct guarded_set request;
	call_step_fn *then;
	struct set_verdict verdict;
};

/* Whether the ensemble has guards, for write_guard.is_in_server. */
bool call_has_guards(const struct call *call);
/* Whether a write whose guard has lost a race may be tried again. If not, it fails the call, and names the option that
 * does without the guard. *deadline_ms begins as 0. */
bool call_may_retry(struct call *call, int64_t *deadline_ms, const char *option);
/* Append the operation to a multi, with the verdict's condition. A set is not amended here. */
void api_put_guarded_set(struct rt_buf *out, struct rt_slice path, struct rt_slice data,
	const struct set_verdict *verdict);
void api_put_guarded_delete(
	struct rt_buf *out, struct rt_slice path, unsigned limit, struct delete_verdict verdict);
/* Gives the error for BAD_ARGUMENTS the reason, if that lies in what the node is. */
void call_explain_refusal(const struct call *call, const char *path, struct http_error *error);
/* The error for a container that the caller may not make persistent. */
struct http_error api_container_error(const struct call *call);

/* Sets set->verdict. Returns true if it could do so at once. Otherwise it reads the node and then calls set->then,
 * until when *set and what it points to must last. */
bool call_guard_set(struct call *call, struct api_set *set);
/* The error for a verdict that objects. `option` is what allows the write. Its message is written to *text. */
struct http_error api_exposure_error(
	const struct set_verdict *verdict, const char *option, struct rt_buf *text);

#endif
