/* Timers: a place in the heap of deadlines, and a callback. */
#include "libclient/core/cl_int.h"

struct pando_timer *cl_timer_new(struct pando *handle, pando_timer_fn *fn, void *arg)
{
	struct pando_timer *t = cl_alloc0(sizeof *t);
	if (t == NULL)
		return NULL;
	t->handle = handle;
	t->fn = fn;
	t->arg = arg;
	t->due.kind = DUE_TIMER;
	rt_list_init(&t->all);
	return t;
}

struct pando *cl_timer_handle(const struct pando_timer *t) { return t->handle; }
struct cl_post *cl_timer_post(struct pando_timer *t) { return &t->post; }

struct pando_timer *cl_timer_of_post(struct cl_post *post)
{
	return rt_list_entry(post, struct pando_timer, post);
}

void cl_timer_join(struct cl *cl, struct pando_timer *t)
{
	rt_list_remove(&t->all);
	rt_list_append(&cl->timers, &t->all);
}

void cl_timer_free(struct cl *cl, struct pando_timer *t)
{
	if (t->due.set)
		due_remove(&cl->due, &t->due);
	rt_list_remove(&t->all);
	cl_release(t);
}

void cl_timer_set(struct cl *cl, struct pando_timer *t, int64_t after_ms, int64_t now_ms)
{
	due_remove(&cl->due, &t->due);
	if (after_ms < 0 || cl->over)
		return;
	due_add(&cl->due, &t->due, after_ms < INT64_MAX - now_ms ? now_ms + after_ms : INT64_MAX);
}

void timer_fire(struct cl *cl, struct pando_timer *t)
{
	const struct cl_config *c = &cl->config;
	due_remove(&cl->due, &t->due);
	bool gated = is_gated(cl, &t->post);
	if (t->fn == NULL || (gated && !c->enter(c->gate, &t->post)))
		return;
	t->fn(t->handle, t->arg);
	if (gated)
		c->leave(c->gate, true); /* t may be gone */
}
