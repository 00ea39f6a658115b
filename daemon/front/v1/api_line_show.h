/* Reading a lock of any kind: who holds it and who waits. */
#ifndef PANDO_API_LINE_SHOW_H
#define PANDO_API_LINE_SHOW_H

#include "daemon/front/v1/api_line.h"

struct contender {
	size_t place;
	struct rt_blob *node; /* a get_data_response */
};

/* A lock, a semaphore and a lock of keys each become one line of places. */
struct line_view {
	struct line line;
	struct line leases, gate; /* of a semaphore; `line` has copies of their places */
	/* NULL unless the contenders are keys, which are then named by their paths. */
	const struct api_keyspace *keyspace;
	size_t at;    /* the place that is being read */
	size_t held;  /* how many contenders at the front hold the lock */
	size_t bytes; /* of the ids so far */
	struct lock_kinds kinds;
	enum lock_guess guess;
	bool is_hidden; /* it has not been read, since the caller may not; only with show_call.then */
	struct contender *listed; /* the holders first */
	size_t listed_count, listed_holders;
};

struct show_call {
	struct call call;
	struct line_view view;
	int64_t limit; /* of waiters */
	int64_t fence; /* to be checked; -1 for none */
	bool fence_found;
	int64_t held_since_zxid; /* of a key that is the lock: the oldest write that is known to be its holder's */
	struct rt_buf path;
	call_step_fn *then; /* takes the view; NULL to answer with it */
};

/* As call_new, for a struct that begins with a show_call. The call is cleaned by show_clean. */
void *show_new(struct api *api, struct http_request *req, size_t size, const char *const *known);
void show_clean(struct call *call);
/* Replaces the view with that of call.path. */
void show_read(struct call *call);
/* A listed contender as callers see it: with the fencing token as its czxid, and the time of joining as its ctime. */
struct wire_get_data_response show_node_of(const struct show_call *show, size_t index);
/* The path of a place in the line, valid until the next call. */
const char *show_path_of(struct show_call *show, size_t place);

#endif
