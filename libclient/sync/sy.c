/* The life of a client, and what can be asked of it. */
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include "libclient/sync/sy_int.h"

enum { CLOSE_PATIENCE_MS = 1000 };

/* --- whose process is it */

static unsigned process = 1;
static void forked(void) { process++; }
static void process_watch(void) { (void)pthread_atfork(NULL, NULL, forked); }

int handle_check(const struct pando *c)
{
	if (c == NULL)
		return PANDO_INVALID;
	if (c->process != process)
		return PANDO_FORKED;
	return __atomic_load_n(&c->ended, __ATOMIC_ACQUIRE) ? PANDO_CLOSED : 0;
}

/* --- callbacks that another thread may want to forbid, or wait for */

static bool gate_enter(void *gate, struct cl_post *post)
{
	struct pando *c = gate;
	bool may = true;
	if (post != NULL && c->threaded) {
		pthread_mutex_lock(&c->lock);
		/* a timer that was posted is being set anew, or stopped */
		may = !post->dead && !(post->posted && post->kind == POST_TIMER);
		if (may) {
			c->running_outer = c->running;
			c->running = post;
		}
		pthread_mutex_unlock(&c->lock);
	}
	if (may)
		pando_guard_suspend(c);
	return may;
}

static void gate_leave(void *gate, bool had_post)
{
	struct pando *c = gate;
	if (had_post && c->threaded) {
		pthread_mutex_lock(&c->lock);
		c->running = c->running_outer;
		c->running_outer = NULL;
		c->running_is_stopped = false;
		pthread_cond_broadcast(&c->idle);
		pthread_mutex_unlock(&c->lock);
	}
	pando_guard_resume(c);
}

static void state_changed(struct pando *c, enum pando_state state, void *arg)
{
	(void)arg;
	pthread_mutex_lock(&c->lock);
	if (c->cl != NULL)
		cl_session_passwd(c->cl, c->passwd);
	pthread_mutex_unlock(&c->lock);
	listeners_tell(c, state);
}

/* --- making one */

static int new_failed(int err, const char *text)
{
	pando_set_last_error(err, text);
	return err;
}

int pando_new(const char *servers, struct pando **ret_client)
{
	LP_NO_CANCEL();
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	if (ret_client == NULL)
		return new_failed(PANDO_INVALID, "ret_client is NULL");
	pthread_once(&once, process_watch);
	struct pando *c = cl_alloc0(sizeof *c);
	if (c == NULL)
		return new_failed(PANDO_NO_MEMORY, NULL);
	int err = lp_init(&c->lp, servers, &c->config.chroot);
	if (err != 0) {
		static const char form[] = "servers must be HOST:PORT[,HOST:PORT...][/CHROOT]";
		cl_release(c);
		return new_failed(err, err == PANDO_INVALID ? form : NULL);
	}
	c->process = process;
	c->lp.on_failure = log_failure;
	c->lp.failure_arg = c;
	c->config.handle = c;
	c->config.state_fn = state_changed;
	c->config.servers = c->lp.servers_count;
	c->config.chroot_len = (uint32_t)strlen(c->config.chroot);
	c->config.session_timeout_ms = 10000;
	c->config.request_timeout_ms = PANDO_FOREVER;
	c->config.renew = true;
	c->config.queue_bytes = 64 << 20;
	c->config.request_bytes = 1048575;
	c->config.reply_bytes = CL_REPLY_BYTES_MAX;
	if (getrandom(&c->config.seed, sizeof c->config.seed, GRND_NONBLOCK) < 0)
		c->config.seed = (uint64_t)lp_now_ms() ^ (uint64_t)getpid() << 32;
	c->refs = 1;
	rt_list_init(&c->listeners.live);
	rt_list_init(&c->listeners.dead);
	pthread_mutex_init(&c->guard.mutex, NULL);
	pthread_mutex_init(&c->fd_lock, NULL);
	pthread_mutex_init(&c->lock, NULL);
	pthread_cond_init(&c->idle, NULL);
	pthread_mutexattr_t recursive;
	pthread_mutexattr_init(&recursive);
	pthread_mutexattr_settype(&recursive, PTHREAD_MUTEX_RECURSIVE);
	pthread_mutex_init(&c->alone, &recursive);
	pthread_mutexattr_destroy(&recursive);
	*ret_client = c;
	return 0;
}

static int setting(struct pando *c, bool good)
{
	int err = handle_check(c);
	return err != 0 ? err : c->cl != NULL ? PANDO_WRONG_TIME : good ? 0 : PANDO_INVALID;
}

int pando_set_session_timeout(struct pando *c, int timeout_ms)
{
	int err = setting(c, timeout_ms > 0);
	if (err == 0)
		c->config.session_timeout_ms = timeout_ms;
	return err;
}

int pando_set_connect_timeout(struct pando *c, int timeout_ms)
{
	int err = setting(c, timeout_ms > 0);
	if (err == 0)
		c->config.connect_timeout_ms = timeout_ms;
	return err;
}

int pando_set_session_grace(struct pando *c, int grace_ms)
{
	int err = setting(c, grace_ms == 0 || grace_ms >= CL_GRACE_MS_MIN);
	if (err == 0)
		c->config.grace_ms = grace_ms;
	return err;
}

int pando_set_request_timeout(struct pando *c, int timeout_ms)
{
	int err = setting(c, timeout_ms > 0 || timeout_ms == PANDO_FOREVER);
	if (err == 0)
		c->config.request_timeout_ms = timeout_ms;
	return err;
}

int pando_set_read_only(struct pando *c, bool accept)
{
	int err = setting(c, true);
	if (err == 0)
		c->config.read_only = accept;
	return err;
}

int pando_set_linearizable(struct pando *c, bool on)
{
	int err = handle_check(c);
	if (err == 0)
		__atomic_store_n(&c->config.linearizable, on, __ATOMIC_RELAXED);
	return err;
}

int pando_set_ordered_reads(struct pando *c, bool on)
{
	int err = setting(c, true);
	if (err == 0)
		c->config.has_unordered_reads = !on;
	return err;
}

int pando_set_renew(struct pando *c, bool renew)
{
	int err = setting(c, true);
	if (err == 0)
		c->config.renew = renew;
	return err;
}

int pando_set_session(struct pando *c, int64_t id, const void *passwd)
{
	int err = setting(c, id != 0 && passwd != NULL);
	if (err == 0) {
		c->config.session_id = id;
		memcpy(c->config.passwd, passwd, CL_PASSWD_BYTES);
	}
	return err;
}

int pando_set_queue_limit(struct pando *c, size_t bytes)
{
	int err = setting(c, true);
	if (err == 0)
		c->config.queue_bytes = bytes;
	return err;
}

int pando_set_request_limit(struct pando *c, size_t bytes)
{
	int err = setting(c, bytes >= 1024 && bytes <= INT32_MAX / 2);
	if (err == 0) {
		c->config.request_bytes = bytes;
		c->has_request_limit = true;
	}
	return err;
}

int pando_set_reply_limit(struct pando *c, size_t bytes)
{
	int err = setting(c, bytes >= 1024 && bytes <= INT32_MAX);
	if (err == 0)
		c->config.reply_bytes = bytes;
	return err;
}

int pando_set_state_callback(struct pando *c, pando_state_fn *fn, void *arg)
{
	int err = setting(c, true);
	if (err == 0) {
		c->state_fn = fn;
		c->state_arg = arg;
	}
	return err;
}

/* --- the end */

/* Under the guard. Completes everything, and says goodbye to the server. ZooKeeper drops the requests of a connection
 * that has been closed, so even an event loop or a callback waits for the answer if the session may hold a lock. */
static void client_end(struct pando *c, enum closing how, bool may_block)
{
	if (cl_over(c->cl))
		return;
	posts_take_requests(c);
	cl_close(c->cl, how == CLOSING_END);
	bool waits = may_block || (how == CLOSING_END && cl_may_own_nodes(c->cl));
	guard_unlock(c);
	lp_last_words(&c->lp, c->cl, waits ? CLOSE_PATIENCE_MS : 0);
	guard_lock(c);
}

struct pando *pando_ref(struct pando *c)
{
	if (c != NULL)
		__atomic_fetch_add(&c->refs, 1, __ATOMIC_RELAXED);
	return c;
}

/* Watches and timers of a client that was never started, and those made while it ended. */
static void free_objects(struct pando *c)
{
	for (struct cl_post *post = c->objects.first, *next; post != NULL; post = next) {
		next = post->next;
		if (post->kind == POST_WATCH)
			cl_watch_free(c->cl, cl_watch_of_post(post));
		else
			cl_timer_free(c->cl, cl_timer_of_post(post));
	}
}

void pando_unref(struct pando *c)
{
	if (c == NULL || handle_check(c) == PANDO_FORKED ||
		__atomic_sub_fetch(&c->refs, 1, __ATOMIC_ACQ_REL) > 0)
		return;
	free_objects(c);
	cl_free(c->cl);
	lp_done(&c->lp);
	listeners_done(c);
	pthread_mutex_destroy(&c->alone);
	pthread_cond_destroy(&c->idle);
	pthread_mutex_destroy(&c->lock);
	pthread_mutex_destroy(&c->fd_lock);
	pthread_mutex_destroy(&c->guard.mutex);
	cl_release(c);
}

/* Nothing calls back any more, and nobody waits for anything. */
static void client_ended(struct pando *c)
{
	posts_end(c);
	/* under the lock: who posts in vain must not wake the next user of the descriptor */
	pthread_mutex_lock(&c->lock);
	pthread_mutex_lock(&c->fd_lock);
	lp_close_fds(&c->lp);
	pthread_mutex_unlock(&c->fd_lock);
	pthread_mutex_unlock(&c->lock);
}

/* Under the guard: all that there is to do. */
static void turn(struct pando *c)
{
	c->guard.loop_sleeps = false;
	log_turn_begins(c);
	posts_take(c);
	if (!cl_over(c->cl))
		lp_turn(&c->lp, c->cl);
	log_turn_ended(c);
	c->guard.loop_sleeps = true;
	c->guard.loop_has_work = false;
}

/* --- the client's own thread */

static void *thread_main(void *arg)
{
	struct pando *c = arg;
	pthread_mutex_lock(&c->lock); /* until c->thread is there */
	enum closing closing = c->closing;
	pthread_mutex_unlock(&c->lock);
	guard_lock(c);
	while (closing == CLOSING_NOT) {
		turn(c);
		if (cl_over(c->cl))
			break;
		bool idle = lp_pause_ms(&c->lp, c->cl) != 0;
		if (idle)
			lp_set_timer(&c->lp, c->cl);
		guard_unlock(c);
		lp_wait(&c->lp, idle ? -1 : 0);
		guard_lock(c);
		pthread_mutex_lock(&c->lock);
		closing = c->closing;
		pthread_mutex_unlock(&c->lock);
	}
	bool awaited = !c->gone; /* whoever closes it waits for this thread, and lets go of it */
	client_end(c, closing, true);
	client_ended(c);
	guard_unlock(c);
	if (!awaited) {
		pthread_detach(pthread_self());
		pando_unref(c);
	}
	return NULL;
}

static int thread_start(struct pando *c)
{
	/* signals are for the program's own threads */
	sigset_t all, before;
	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	pthread_mutex_lock(&c->lock);
	int err = pthread_create(&c->thread, NULL, thread_main, c);
	pthread_mutex_unlock(&c->lock);
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	return err == 0 ? 0 : PANDO_SYSTEM;
}

static int start(struct pando *c, bool threaded)
{
	LP_NO_CANCEL();
	int err = setting(c, true);
	if (err == 0)
		err = tls_prepare(c);
	if (err != 0)
		return err;
	c->config.enter = gate_enter;
	c->config.leave = gate_leave;
	c->config.gate = c;
	c->cl = cl_new(&c->config);
	if (c->cl == NULL)
		return PANDO_NO_MEMORY;
	cl_start(c->cl, lp_now_ms());
	c->threaded = threaded;
	if (threaded)
		err = thread_start(c);
	else
		lp_wake(&c->lp);
	if (err != 0) {
		cl_free(c->cl);
		c->cl = NULL;
	}
	return err;
}

int pando_start(struct pando *c) { return start(c, false); }
int pando_start_thread(struct pando *c) { return start(c, true); }

/* One that was never started. */
static void discard(struct pando *c)
{
	for (struct cl_post *post = c->requests.first, *next; post != NULL; post = next) {
		next = post->next;
		cl_request_refuse(cl_request_of_post(post), c, PANDO_CLOSED);
	}
	c->requests.first = NULL;
	PANDO_GUARD(c);
	state_changed(c, PANDO_STATE_CLOSED, NULL);
	__atomic_store_n(&c->ended, true, __ATOMIC_RELEASE);
	lp_close_fds(&c->lp);
}

/* Several threads and callbacks may close a client at once. True for the first, which gives up the owner's reference.
 * Another thread waits here until the last callback has returned. */
static bool begin_closing(struct pando *c, enum closing how, bool is_foreign)
{
	pthread_mutex_lock(&c->lock);
	bool is_first = c->closing == CLOSING_NOT;
	if (is_first)
		c->closing = how;
	if (is_foreign)
		lp_wake(&c->lp);
	while (is_foreign && !is_first && !c->ended)
		pthread_cond_wait(&c->idle, &c->lock);
	pthread_mutex_unlock(&c->lock);
	return is_first;
}

static void finish(struct pando *c, enum closing how)
{
	LP_NO_CANCEL();
	int err = handle_check(c);
	if (err == PANDO_FORKED) {
		c->lp.inherited = true;
		lp_close_fds(&c->lp); /* everything else may be in the middle of something */
	}
	if (err != 0)
		return;
	bool is_foreign = c->cl != NULL && !owns(c);
	bool is_first = begin_closing(c, how, is_foreign);
	if (owns(c) && (c->threaded || c->busy > 0)) {
		/* in a callback: the rest is done when that has returned */
		PANDO_GUARD(c);
		c->gone |= is_first;
		client_end(c, c->closing, false);
		return;
	}
	if (!is_first)
		return;
	if (c->cl == NULL) {
		discard(c);
	} else if (is_foreign) {
		pthread_join(c->thread, NULL);
	} else {
		PANDO_GUARD(c);
		c->busy++;
		client_end(c, how, false);
		client_ended(c);
	}
	pando_unref(c);
}

void pando_close(struct pando *c) { finish(c, CLOSING_END); }
void pando_leave(struct pando *c) { finish(c, CLOSING_LEAVE); }

/* --- somebody else's loop */

int pando_fd(const struct pando *c) { return handle_check(c) == 0 ? c->lp.poll_fd : -1; }

short pando_events(const struct pando *c)
{
	(void)c;
	return POLLIN;
}

int pando_timeout(const struct pando *c)
{
	return handle_check(c) == 0 && c->cl != NULL && !c->threaded ? lp_pause_ms(&c->lp, c->cl)
								     : -1;
}

int pando_process(struct pando *c)
{
	int err = handle_check(c);
	if (err == 0)
		err = c->cl == NULL ? PANDO_WRONG_TIME
		      : c->threaded ? PANDO_NO_THREAD
		      : c->busy > 0 ? PANDO_IN_CALLBACK
				    : 0;
	if (err != 0)
		return err;
	PANDO_GUARD(c);
	c->busy++;
	lp_wait(&c->lp, 0);
	turn(c);
	c->busy--;
	if (c->gone) {
		client_ended(c);
		pando_unref(c);
		return PANDO_CLOSED;
	}
	lp_set_timer(&c->lp, c->cl);
	return 0;
}

/* --- questions */

enum pando_state pando_state(struct pando *c)
{
	int err = handle_check(c);
	return err == PANDO_CLOSED         ? PANDO_STATE_CLOSED
	       : err != 0 || c->cl == NULL ? PANDO_STATE_CONNECTING
					   : cl_state(c->cl);
}

int64_t pando_session_id(struct pando *c)
{
	return handle_check(c) != 0 ? 0
	       : c->cl != NULL      ? cl_session_id(c->cl)
				    : c->config.session_id;
}

void pando_session_passwd(struct pando *c, void *ret_passwd)
{
	memset(ret_passwd, 0, CL_PASSWD_BYTES);
	if (handle_check(c) != 0)
		return;
	pthread_mutex_lock(&c->lock);
	memcpy(ret_passwd, c->passwd, CL_PASSWD_BYTES);
	pthread_mutex_unlock(&c->lock);
}

int pando_session_timeout(struct pando *c)
{
	return handle_check(c) == 0 && c->cl != NULL ? cl_session_timeout_ms(c->cl) : 0;
}

int pando_session_grace(struct pando *c)
{
	return handle_check(c) == 0 && c->cl != NULL ? cl_session_grace_ms(c->cl) : 0;
}

int64_t pando_session_left(struct pando *c)
{
	if (handle_check(c) != 0 || c->cl == NULL)
		return 0;
	int64_t left = cl_session_safe_until_ms(c->cl) - lp_now_ms();
	return left > 0 ? left : 0;
}

int64_t pando_now(struct pando *c)
{
	(void)c;
	return lp_now_ms();
}

unsigned pando_features(struct pando *c)
{
	return handle_check(c) == 0 && c->cl != NULL ? cl_features(c->cl) : 0;
}

static void copy_text(struct pando *c, const char *from, char *to, size_t size)
{
	if (size == 0)
		return;
	pthread_mutex_lock(&c->lp.text_lock);
	size_t n = strnlen(from, size - 1);
	memcpy(to, from, n);
	to[n] = '\0';
	pthread_mutex_unlock(&c->lp.text_lock);
}

const char *pando_chroot(struct pando *c) { return c != NULL ? c->config.chroot : ""; }

void pando_server(struct pando *c, char *ret_text, size_t size)
{
	if (handle_check(c) == 0)
		copy_text(c, c->lp.server_text, ret_text, size);
	else if (size > 0)
		ret_text[0] = '\0';
}

void pando_trouble(struct pando *c, char *ret_text, size_t size)
{
	if (handle_check(c) == 0)
		copy_text(c, c->lp.trouble, ret_text, size);
	else if (size > 0)
		ret_text[0] = '\0';
}

enum pando_reason pando_trouble_reason(struct pando *c)
{
	return handle_check(c) == 0 ? __atomic_load_n(&c->lp.reason, __ATOMIC_ACQUIRE) : PANDO_REASON_NONE;
}

int pando_may_wait(struct pando *c)
{
	int err = handle_check(c);
	if (err != 0)
		return err;
	return c->cl == NULL  ? PANDO_WRONG_TIME
	       : !c->threaded ? PANDO_NO_THREAD
	       : owns(c)      ? PANDO_IN_CALLBACK
			      : 0;
}
