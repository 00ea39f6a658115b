/* What the routes that read the history share. The rules of api_int.h apply. */
#ifndef PANDO_API_HISTORY_INT_H
#define PANDO_API_HISTORY_INT_H

#include "common/history/past_touched.h"
#include "common/history/past_undo.h"
#include "daemon/front/v1/api_int.h"

/* What common/history needs to know of each change. */
#define HISTORY_PLAN_FLAGS                                                                         \
	(WIRE_HISTORY_FLAG_KEY_FLAGS | WIRE_HISTORY_FLAG_CONTENDERS | WIRE_HISTORY_FLAG_COMMANDS)

/* A query parameter that names a zxid or a time. */
struct history_point {
	bool given;
	struct past_point as_given;
	int64_t zxid; /* after history_resolve; the present if it was not given */
};

/* What history_read_pair is to read, and its progress. */
struct history_pair {
	const char *path;
	int64_t zxids[2];
	struct past_state *states[2];
	call_step_fn *then;

	/* is_complete: the states have only these paths */
	struct past_touched touched;
	size_t read_count; /* of those paths, in both states */
	struct past_state one;
};

/* The first member of each handler's struct. */
struct history_call {
	struct call call;
	struct history_point from, to;
	/* Every page that was kept. States and changes point into them. */
	struct pando_history **pages;
	size_t page_count;
	size_t extra_bytes; /* that its states may take beyond the usual limit */

	/* The state of the helpers that take several steps. */
	call_step_fn *then;
	const struct pando_history *status; /* the first; one of the pages */
	struct history_point *resolving;
	struct wire_history_nodes_request nodes;
	struct past_state *state;
	struct history_pair pair;
};

static inline struct history_call *history_of(struct call *call)
{
	return (struct history_call *)call;
}

/* ---- api_history_call.c ---- */

/* As call_new. A handler that replaces call.clean calls history_clean too. */
void *history_new(struct api *api, struct http_request *req, size_t size, const char *const *known);
void history_clean(struct call *call);
/* Frees the pages, and with them the status, so that the call can begin again. */
void history_drop_pages(struct call *call);
/* Reads a parameter into a point. */
bool history_take_point(
	struct call *call, const char *name, bool required, struct history_point *ret);
/* Sets *inout to the index of the parameter's value among `names`, which end with NULL. */
bool history_take_choice(struct call *call, const char *name, const char *const *names, int *inout);
/* Reads the status, finds the zxids of `from` and `to`, and calls `then`. */
void history_resolve(struct call *call, call_step_fn *then);
/* The page in a reply with ZK_OK, for rt_free. */
struct pando_history *history_decode(const struct reply *reply);
/* The page in a reply, which the call keeps and counts. After an error it fails the call, and returns NULL. */
const struct pando_history *history_keep(struct call *call, const struct reply *reply);
/* Reads all nodes of a scope at call.path as of a zxid, with data and ACLs, sorts them and calls `then`. The state is
 * empty if the node did not exist. A subtree may have nodes that are marked as unknown; a smaller scope fails instead.
 * The handler frees ret->nodes with rt_free. */
void history_read_state(
	struct call *call, uint8_t scope, int64_t zxid, struct past_state *ret, call_step_fn *then);
/* The same for another path, which must outlive the read. */
void history_read_state_at(struct call *call, const char *path, uint8_t scope, int64_t zxid,
	struct past_state *ret, call_step_fn *then);
/* The most memory that the changes of one undo may take. */
size_t history_undo_bytes(const struct call *call);
/* Answers that the node existed at neither point. */
void history_fail_never_existed(struct call *call);
/* Answers that the subtree is too large. */
void history_fail_too_large(struct call *call);

/* A cursor or an event's id as a position, and back. */
struct wire_history_position history_position_of(struct api_event_id id);
void history_put_position(struct rt_buf *out, struct pando_position position);

/* ---- api_history_pair.c ---- */

/* After history_resolve: reads two states of a subtree for comparing them, each as history_read_state does. Of a large
 * subtree they may have only the paths that past_touched.h describes. */
void history_read_pair(struct call *call, struct history_pair wanted);
void history_pair_done(struct history_pair *pair);

/* ---- api_history_json.c ---- */

/* Adds data, acl and stat, or the error of an unreadable or unknown node. with_data: whether data were asked for. */
void history_json_set_node(json_t *object, const struct pando_past_node *node, bool with_data);
/* Adds such an object as a member, unless the node is NULL. */
void history_json_set_version(
	json_t *object, const char *key, const struct pando_past_node *node, bool with_data);
/* A change without `before` and `after`. */
json_t *history_json_summary(const struct pando_change *change);
json_t *history_json_change(const struct pando_change *change, bool with_data);
json_t *history_json_gap(const struct pando_gap *gap);
/* Adds `authors` and `authorsComplete`. */
void history_json_set_authors(json_t *object, const struct past_authors *authors);

#endif
