/* The queue of contenders under a lock's node, as the recipes, Curator and kazoo name them. */
#ifndef PANDO_API_LINE_H
#define PANDO_API_LINE_H

#include "common/locks/lock_guess.h"
#include "common/locks/lock_queue.h"
#include "daemon/front/v1/api_int.h"

struct line {
	struct rc_place *places; /* in their order */
	size_t count;
	char *names;  /* what they point into */
	size_t bytes; /* the memory that the line takes */
	int64_t index;
	bool has_others; /* the node has children that are not on this page, nor counted in `rest` */
	bool has_leases;                /* one of the children is RC_LEASES */
	size_t listed;                  /* how many names there are, each ending in a zero */
	bool is_ephemeral, has_content; /* of the node itself, for lock_guess_of_node */
	struct {
		bool more;     /* there is another page */
		int32_t count; /* of the places on the other pages; -1 if the server has not said */
	} rest;
};

/* Replaces the line with that in a reply to getChildren2 or for a page; a missing node has an empty one. False
 * when it has failed the call. */
bool line_take(struct line *line, struct call *call, struct reply *reply);
/* The same for a child of the lock's node, whose name and slash are put before each name. */
bool line_take_below(struct line *line, struct call *call, struct reply *reply, const char *prefix);
/* Replaces the line with the contenders among these encoded names. */
void line_take_names(struct line *line, struct rt_vec names);
void line_done(struct line *line);
/* Reads that page, in sequence order and with these infixes as its marks. */
void line_read(struct call *call, struct wire_children_page_request page,
	const char *const *infixes, call_reply_fn *next);
/* Reads a page of the places that a contender with this mark waits for: the first of the line, or with
 * `before` the nearest before that name. */
void line_read_page(struct call *call, enum rc_mark mark, struct rt_slice before, int32_t limit,
	call_reply_fn *next);
/* Reads a page of the children of `dir` that have these infixes, with their Stats, from the last backwards. */
void line_read_stats(struct call *call, struct rt_slice dir, const char *const *infixes,
	struct rt_slice before, call_reply_fn *next);
/* Replaces `out` with the path of a node in the call's line, and returns it. */
struct rt_slice line_path(const struct call *call, const char *name, struct rt_buf *out);
/* A contender as callers see it. */
json_t *line_contender_json(
	struct rt_slice path, enum rc_mark mark, const struct wire_get_data_response *node);
/* GET of a lock or an election. */
http_handler_fn line_show;

#endif
