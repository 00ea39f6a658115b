/* From any thread to the one that owns the machine, and back for those that wait. */
#include <string.h>

#include "libclient/sync/sy_int.h"
#include "schema/runtime/rt_list.h"

bool owns(const struct pando *c)
{
	return c->cl != NULL && (!c->threaded || pthread_equal(c->thread, pthread_self()));
}

static void add(struct posts *list, struct cl_post *post)
{
	post->next = NULL;
	if (list->first == NULL)
		list->end = &list->first;
	*list->end = post;
	list->end = &post->next;
}

void post_object(struct pando *c, struct cl_post *post, enum post_kind kind)
{
	if (post->posted)
		return; /* it is taken with its newest wishes */
	post->posted = true;
	post->kind = (uint8_t)kind;
	add(&c->objects, post);
	lp_wake(&c->lp);
}

static int post_request(struct pando *c, struct cl_request *r)
{
	if (c->cl != NULL && !cl_admit(c->cl, r)) {
		cl_request_free(r);
		return PANDO_QUEUE_FULL;
	}
	pthread_mutex_lock(&c->lock);
	bool closed = c->closing != CLOSING_NOT;
	bool wake = !closed && c->requests.first == NULL && c->cl != NULL;
	if (!closed) {
		add(&c->requests, cl_request_post(r));
		__atomic_store_n(&c->has_requests, true, __ATOMIC_RELAXED);
	}
	if (wake) /* under the lock: behind it the request may be answered, and the client closed */
		lp_wake(&c->lp);
	pthread_mutex_unlock(&c->lock);
	if (closed)
		cl_request_free(r);
	return closed ? PANDO_CLOSED : 0;
}

int call_start(
	struct pando *c, struct cl_request *r, int timeout_ms, pando_done_fn *done, void *arg)
{
	if (timeout_ms < PANDO_FOREVER) {
		cl_request_free(r);
		return PANDO_INVALID;
	}
	cl_request_set(r, timeout_ms, done, arg);
	bool guarded = cl_request_post(r)->guarded = pando_guard_is_held(c);
	if (guarded) /* a recipe's, which must not fail for the writes of others */
		cl_request_unorder(r);
	if (c->cl == NULL || !(guarded || owns(c)))
		return post_request(c, r);
	GUARD_UNLESS(c, guarded);
	if (cl_over(c->cl)) { /* its last words are sent without the guard */
		cl_request_free(r);
		return PANDO_CLOSED;
	}
	c->guard.loop_has_work = true;
	return cl_submit(c->cl, r, false, lp_now_ms());
}

/* A function that another thread waits for. */
struct errand {
	struct cl_post post;
	pando_run_fn *fn;
	void *arg;
	bool done;
};

static void errand_run(struct pando *c, struct cl_post *post)
{
	struct errand *e = rt_list_entry(post, struct errand, post);
	pando_guard_suspend(c);
	e->fn(e->arg);
	pando_guard_resume(c);
	pthread_mutex_lock(&c->lock);
	e->done = true; /* the last touch of e */
	pthread_cond_broadcast(&c->idle);
	pthread_mutex_unlock(&c->lock);
}

void posts_take_requests(struct pando *c)
{
	if (c->cl == NULL || !__atomic_load_n(&c->has_requests, __ATOMIC_RELAXED))
		return;
	pthread_mutex_lock(&c->lock);
	struct cl_post *post = c->requests.first;
	c->requests.first = NULL;
	__atomic_store_n(&c->has_requests, false, __ATOMIC_RELAXED);
	pthread_mutex_unlock(&c->lock);
	int64_t now_ms = lp_now_ms();
	for (struct cl_post *next; post != NULL; post = next) {
		next = post->next;
		(void)cl_submit(c->cl, cl_request_of_post(post), true, now_ms);
	}
}

/* One at a time: as soon as one is taken it may be posted again. */
static bool take_object(struct pando *c)
{
	pthread_mutex_lock(&c->lock);
	struct cl_post *post = c->objects.first;
	struct cl_post now = { 0 };
	if (post != NULL) {
		c->objects.first = post->next;
		post->posted = false;
		now = *post;
	}
	pthread_mutex_unlock(&c->lock);
	if (post == NULL)
		return false;
	if (now.kind == POST_WATCH) {
		struct pando_watch *w = cl_watch_of_post(post);
		if (now.dead)
			cl_watch_free(c->cl, w);
		else
			cl_watch_join(c->cl, w);
	} else {
		struct pando_timer *t = cl_timer_of_post(post);
		cl_timer_join(c->cl, t);
		if (now.dead)
			cl_timer_free(c->cl, t);
		else
			cl_timer_set(c->cl, t, now.after_ms, lp_now_ms());
	}
	return true;
}

/* The errands are picked up first, so that each runs after all that its thread has posted. */
void posts_take(struct pando *c)
{
	pthread_mutex_lock(&c->lock);
	struct cl_post *errand = c->errands.first;
	c->errands.first = NULL;
	bool has_objects = c->objects.first != NULL;
	pthread_mutex_unlock(&c->lock);
	while (has_objects)
		has_objects = take_object(c);
	posts_take_requests(c);
	for (struct cl_post *next; errand != NULL; errand = next) {
		next = errand->next;
		errand_run(c, errand);
	}
}

void posts_end(struct pando *c)
{
	while (!c->ended) {
		posts_take(c);
		pthread_mutex_lock(&c->lock);
		if (c->objects.first == NULL && c->errands.first == NULL)
			__atomic_store_n(&c->ended, true, __ATOMIC_RELEASE);
		pthread_cond_broadcast(&c->idle);
		pthread_mutex_unlock(&c->lock);
	}
}

/* False: the client has ended, and nobody would do it. */
static bool errand_post(struct pando *c, struct errand *e)
{
	pthread_mutex_lock(&c->lock);
	bool posted = !c->ended;
	if (posted) {
		add(&c->errands, &e->post);
		lp_wake(&c->lp);
	}
	while (posted && !e->done)
		pthread_cond_wait(&c->idle, &c->lock);
	pthread_mutex_unlock(&c->lock);
	return posted;
}

int pando_run(struct pando *c, pando_run_fn *fn, void *arg)
{
	LP_NO_CANCEL();
	int where = pando_may_wait(c);
	if (where == PANDO_INVALID || where == PANDO_FORKED)
		return where;
	if (where != 0 && where != PANDO_CLOSED) {
		fn(arg);
		return 0;
	}
	struct errand e = { .fn = fn, .arg = arg };
	/* fn may give up the last one, or another thread close the client meanwhile */
	pando_ref(c);
	if (where == PANDO_CLOSED || !errand_post(c, &e)) {
		pthread_mutex_lock(&c->alone);
		fn(arg);
		pthread_mutex_unlock(&c->alone);
	}
	pando_unref(c);
	return 0;
}

/* --- waiting for an answer */

struct wait {
	pthread_mutex_t lock;
	pthread_cond_t answered;
	bool done;
	int result;
	bool wanted;
	size_t block_bytes;
	struct pando_reply *
		reply; /* at first room for it, so that a write's result is told without memory too */
};

static void wait_done(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct wait *w = arg;
	pthread_mutex_lock(&w->lock);
	w->result = reply->result;
	if (w->wanted) {
		w->reply = cl_reply_copy(reply, w->reply, w->block_bytes);
		/* Only a write has room set aside, and PANDO_NO_MEMORY would say that it was not applied. */
		if (w->reply == NULL && reply->result == PANDO_OK)
			w->result = w->block_bytes > 0 ? PANDO_UNKNOWN : PANDO_NO_MEMORY;
	}
	w->done = true;
	pthread_cond_signal(&w->answered);
	pthread_mutex_unlock(&w->lock); /* the last touch of w */
}

int call_wait(struct pando *c, struct cl_request *r, int timeout_ms, struct pando_reply **ret_reply)
{
	LP_NO_CANCEL();
	struct wait w = { .wanted = ret_reply != NULL, .block_bytes = cl_reply_bound(r) };
	int err = pando_may_wait(c);
	if (err == 0 && w.wanted && w.block_bytes > 0) {
		w.reply = cl_alloc(w.block_bytes);
		err = w.reply != NULL ? 0 : PANDO_NO_MEMORY;
	}
	if (err != 0) {
		cl_request_free(r);
		return err;
	}
	cl_request_unorder(r); /* only other threads can write meanwhile */
	pthread_mutex_init(&w.lock, NULL);
	pthread_cond_init(&w.answered, NULL);
	err = call_start(c, r, timeout_ms, wait_done, &w);
	if (err == 0) {
		/* from here on the client may be closed by others: only w is touched */
		pthread_mutex_lock(&w.lock);
		while (!w.done)
			pthread_cond_wait(&w.answered, &w.lock);
		pthread_mutex_unlock(&w.lock);
		err = w.result;
	} else {
		cl_release(w.reply);
		w.reply = NULL;
	}
	pthread_cond_destroy(&w.answered);
	pthread_mutex_destroy(&w.lock);
	if (ret_reply != NULL)
		*ret_reply = w.reply;
	return err;
}
