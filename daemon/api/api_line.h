/* The line of contenders under a lock's node, as the recipes, Curator and kazoo name them. */
#ifndef PANDO_API_LINE_H
#define PANDO_API_LINE_H

#include "daemon/api/api_int.h"
#include "recipes/rc_places.h"

struct line {
	struct rc_place *places; /* in their order */
	size_t count;
	char *names;  /* what they point into */
	size_t bytes; /* that it takes */
	int64_t index;
};

/* Replaces the line with that in a reply to getChildren2; a missing node has an empty one. False
 * when it has failed the call. */
bool line_take(struct line *line, struct call *call, struct reply *reply);
void line_done(struct line *line);
/* The nearest place that place i has to wait for; NULL if it holds the lock. */
const struct rc_place *line_blocker(const struct line *line, size_t i);
/* Replaces `out` with the path of a node in the call's line, and returns it. */
struct rt_slice line_path(const struct call *call, const char *name, struct rt_buf *out);
/* A contender as callers see it. */
json_t *line_contender_json(
	struct rt_slice path, enum rc_mark mark, const struct wire_get_data_response *node);
/* GET of a lock or an election. */
http_handler_fn line_show;

#endif
