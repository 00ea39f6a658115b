/* Many writes, with many of them on the way: the other half of walk.h.
 *
 *     struct put *p = put_new(a, &a->main);
 *     struct put_one *o;
 *     while (there is more && (o = put_begin(p, path, 0)) != NULL)
 *             put_sent(o, pando_delete_async(a->main.client, path, PANDO_ANY_VERSION, 0, put_done, o));
 *     r = put_end(p);
 *     put_free(p);
 *
 * The first that fails ends it: put_begin returns NULL then, and put_end says what happened. What is not certain,
 * or was not done because the session expired, is for `judge`. */
#ifndef PANDO_PUT_H
#define PANDO_PUT_H

#include "tools/pando/cli/app.h"

struct put_one {
	struct put *put;
	void *own; /* the caller's, freed with this */
	size_t bytes;
	char path[];
};

/* What to make of an answer: PANDO_OK counts as done; PUT_AGAIN: the function has asked something else with
 * put_done and this same put_one; anything else is a failure. */
enum { PUT_AGAIN = 1 };
typedef int put_judge_fn(struct put_one *o, const struct pando_reply *reply);

struct put {
	struct app *app;
	struct link *link;
	put_judge_fn *judge; /* NULL: the result as it is */
	void *own;           /* the caller's */
	uint64_t done;
	size_t on_way;
	size_t bytes; /* on the way */
	int status;   /* of the first failure, told already; OK so far */
	bool freed;
};

struct put *put_new(struct app *a, struct link *l);
/* Waits until there is room for one more, with so many bytes of data. */
struct put_one *put_begin(struct put *p, const char *path, size_t bytes);
void put_sent(struct put_one *o, int accepted);
void put_done(struct pando *c, const struct pando_reply *reply, void *o);
/* Sends pando_multi_raise for its path, with put_done. Returns whether that was accepted, as libpando does. */
int put_raise(struct put_one *o, int version, int aversion, int sequence);
/* Waits for all answers. OK, or a status after a message. */
int put_end(struct put *p);
/* Also while answers are missing. */
void put_free(struct put *p);

/* For a caller of put_delete that goes on with what is left. */
struct put_rest {
	bool is_allowed;  /* a node may stay, if it has new children or another owner */
	bool is_left;     /* one has */
	uint64_t deleted; /* in all calls */
};
#define PUT_ANY_OWNER INT64_MIN

/* Deletes nodes whose paths stand in one buffer, each with its zero, in the order of a walk: from the end, so that
 * children go first. One that is gone already is fine. Each must still have its owner in `owners`. That and `rest` may
 * be NULL. OK, or a status after a message. */
int put_delete(struct app *a, struct link *l, const struct rt_buf *paths, const int64_t *owners,
	struct put_rest *rest);

#endif
