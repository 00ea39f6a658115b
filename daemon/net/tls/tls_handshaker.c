/* A job passes through the lists in the order of their declaration. It costs no more than its
 * struct until it is started, and started jobs go first, so a storm of connections is completed
 * one after the other instead of all being half done.
 *
 * Waiting jobs are hashed by source address into queues that take turns (stochastic fair queueing),
 * so a flood from a few machines holds up only itself. */
#include "daemon/net/tls/tls_handshaker.h"

#include <errno.h>
#include <netinet/in.h>
#include <poll.h>
#include <pthread.h>
#include <stdcountof.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include "daemon/net/tls/tls_int.h"
#include "daemon/os/os_clock.h"
#include "schema/runtime/rt_hash.h"
#include "schema/runtime/rt_mem.h"

#define EVENTS_A_ROUND 16 /* each can make a handshake large */
#define QUEUES 1024u
#define STARTS_A_ROUND 4
#define STARTED_MAX 1024  /* about 50 KiB each; beyond it the oldest is dropped */
#define LARGE_MAX 8       /* those of them that may take 220 KiB; likewise */
#define PROTECTED_MS 3000 /* a started job is not dropped sooner, or a crowd would finish none */
#define SWEEP_MS 250
#define BACKGROUND_NICENESS 5

struct tls_handshaker {
	struct tls_context *context;
	bool background;
	void (*wake)(void *arg);
	void *wake_arg;
	pthread_t thread;
	int epoll_fd, wake_fd;
	atomic_bool stopping;
	atomic_bool has_finished;

	pthread_mutex_t mutex;         /* guards `submitted` and `finished` */
	struct rt_list submitted;      /* not seen by the thread yet */
	struct rt_list silent;         /* waiting for their first byte */
	struct rt_list queued[QUEUES]; /* waiting for the CPU */
	struct rt_list started;        /* these have a stream */
	struct rt_list finished;
	unsigned started_count, large_count;
	unsigned started_from[QUEUES];
	bool is_saturated; /* the backlog waits for a started job to finish or grow old */
	unsigned turn;     /* the queue that was served last */
	bool backlog;      /* false: all queues are empty */
};

static struct tls_handshake *job_of(struct rt_list *link)
{
	return rt_list_entry(link, struct tls_handshake, link);
}

static void move_to(struct rt_list *list, struct tls_handshake *job)
{
	rt_list_remove(&job->link);
	rt_list_append(list, &job->link);
}

/* An unfinished handshake takes about twice the memory of an established stream, and counts so. */
static void count_started(struct tls_handshaker *h, const struct tls_handshake *job, int change)
{
	h->started_count += (unsigned)change;
	h->started_from[job->queue] += (unsigned)change;
	if (job->https == NULL)
		tls_context_count_stream(h->context, change);
}

static void finish(struct tls_handshaker *h, struct tls_handshake *job, enum tls_outcome outcome)
{
	if (job->watched)
		epoll_ctl(h->epoll_fd, EPOLL_CTL_DEL, job->fd, NULL);
	if (job->stream != NULL)
		count_started(h, job, -1);
	h->large_count -= job->large;
	job->outcome = outcome;
	if (outcome == TLS_ESTABLISHED) {
		if (job->https == NULL)
			tls_context_count_handshake(job->context);
	} else {
		tls_stream_free(job->stream);
		job->stream = NULL;
	}
	if (outcome == TLS_REFUSED) {
		/* Closing with unread input would reset the connection, and might lose the alert. */
		char waste[4096];
		for (int i = 0; i < 8 && recv(job->fd, waste, sizeof waste, MSG_DONTWAIT) > 0; i++)
			continue;
		tls_context_count_failure(job->context, job->refusal.failure);
	}
	pthread_mutex_lock(&h->mutex);
	move_to(&h->finished, job);
	bool announced = atomic_exchange(&h->has_finished, true);
	pthread_mutex_unlock(&h->mutex);
	if (!announced)
		h->wake(h->wake_arg);
}

static void refuse(struct tls_handshaker *h, struct tls_handshake *job, enum tls_failure failure,
	const char *text)
{
	job->refusal = (struct tls_refusal){ .failure = failure };
	memcpy(job->refusal.text, text, strnlen(text, sizeof job->refusal.text - 1));
	finish(h, job, TLS_REFUSED);
}

/* Ends the job if it is late or no longer wanted. */
static bool give_up(struct tls_handshaker *h, struct tls_handshake *job, int64_t now_ms)
{
	if (now_ms >= job->deadline_ms)
		refuse(h, job, TLS_FAIL_TIMEOUT, "it did not complete the handshake in time");
	else if (atomic_load(&job->cancelled))
		finish(h, job, TLS_ABANDONED);
	else
		return false;
	return true;
}

static void await(struct tls_handshaker *h, struct tls_handshake *job, uint32_t events)
{
	struct epoll_event event = { .events = events | EPOLLONESHOT, .data.ptr = job };
	if (epoll_ctl(h->epoll_fd, job->watched ? EPOLL_CTL_MOD : EPOLL_CTL_ADD, job->fd, &event) ==
		0)
		job->watched = true;
	else
		refuse(h, job, TLS_FAIL_OVERLOAD, "the kernel cannot watch another socket");
}

static void advance(struct tls_handshaker *h, struct tls_handshake *job)
{
	enum tls_step step = tls_handshake_step(job->stream, &job->refusal);
	if (step == TLS_STEP_DONE || step == TLS_STEP_FAILED) {
		finish(h, job, step == TLS_STEP_DONE ? TLS_ESTABLISHED : TLS_REFUSED);
		return;
	}
	if (!job->large && tls_handshake_is_large(job->stream)) {
		job->large = true;
		h->large_count++;
	}
	await(h, job, step == TLS_STEP_READ ? EPOLLIN : EPOLLOUT);
}

/* An IPv6 machine has a whole /64 to choose addresses from. */
static unsigned queue_of(int fd)
{
	union {
		struct sockaddr any;
		struct sockaddr_in v4;
		struct sockaddr_in6 v6;
	} from = { .v6 = { 0 } };
	socklen_t len = sizeof from;
	if (getpeername(fd, &from.any, &len) != 0)
		return 0;
	if (from.any.sa_family == AF_INET)
		return (unsigned)(rt_hash(&from.v4.sin_addr, 4, 0) % QUEUES);
	size_t bytes = IN6_IS_ADDR_V4MAPPED(&from.v6.sin6_addr) ? 16 : 8;
	return (unsigned)(rt_hash(&from.v6.sin6_addr, bytes, 0) % QUEUES);
}

static void enqueue(struct tls_handshaker *h, struct tls_handshake *job)
{
	job->queue = queue_of(job->fd);
	job->queued_ms = run_now_ms();
	move_to(&h->queued[job->queue], job);
	h->backlog = true;
}

/* No plain connection starts with TLS's handshake byte: it would announce a frame of 352 MiB. */
static void inspect_first_byte(struct tls_handshaker *h, struct tls_handshake *job)
{
	uint8_t first = 0;
	ssize_t n = recv(job->fd, &first, 1, MSG_PEEK | MSG_DONTWAIT);
	if (n < 0 && (errno == EAGAIN || errno == EINTR))
		await(h, job, EPOLLIN);
	else if (n <= 0)
		finish(h, job, TLS_ABANDONED);
	else if (first == SSL3_RT_HANDSHAKE)
		enqueue(h, job);
	else if (job->role == TLS_ACCEPT_OR_PLAIN)
		finish(h, job, TLS_PLAIN);
	else
		refuse(h, job, TLS_FAIL_PLAINTEXT,
			"it sent plain text to a port that requires TLS");
}

static void take_submitted(struct tls_handshaker *h)
{
	struct rt_list jobs;
	rt_list_init(&jobs);
	pthread_mutex_lock(&h->mutex);
	rt_list_move(&jobs, &h->submitted);
	pthread_mutex_unlock(&h->mutex);
	while (!rt_list_empty(&jobs)) {
		struct tls_handshake *job = job_of(jobs.next);
		move_to(&h->silent, job);
		if (job->role == TLS_CONNECT)
			enqueue(h, job);
		else
			inspect_first_byte(h, job);
	}
}

/* The job whose turn it is, or NULL. */
static struct tls_handshake *next_queued(struct tls_handshaker *h)
{
	for (unsigned i = 0; i < QUEUES; i++) {
		h->turn = (h->turn + 1) % QUEUES;
		if (!rt_list_empty(&h->queued[h->turn]))
			return job_of(h->queued[h->turn].next);
	}
	h->backlog = false;
	return NULL;
}

/* A queue that has most of the started jobs gets no protection from the others. */
static bool may_displace(const struct tls_handshaker *h, const struct tls_handshake *newcomer,
	const struct tls_handshake *job, int64_t now_ms)
{
	return now_ms - job->started_ms >= PROTECTED_MS ||
	       (job->queue != newcomer->queue && h->started_from[job->queue] > STARTED_MAX / 2);
}

/* Ends the oldest started job from the newcomer's queue, or else the oldest of all, if its queue has more. False if
 * both are protected. */
static bool make_way_for(
	struct tls_handshaker *h, const struct tls_handshake *newcomer, int64_t now_ms)
{
	struct rt_list *link = h->started.next;
	while (link != &h->started && job_of(link)->queue != newcomer->queue)
		link = link->next;
	bool has_fewer = h->started_from[newcomer->queue] <
			 h->started_from[job_of(h->started.next)->queue];
	if (link == &h->started || (has_fewer && !may_displace(h, newcomer, job_of(link), now_ms)))
		link = h->started.next;
	if (!may_displace(h, newcomer, job_of(link), now_ms))
		return false;
	if (!give_up(h, job_of(link), now_ms))
		refuse(h, job_of(link), TLS_FAIL_OVERLOAD,
			"it was the oldest of too many unfinished handshakes");
	return true;
}

/* Must not be called during a round of events, which may still name the jobs that this ends. */
static void trim_large(struct tls_handshaker *h)
{
	rt_list_each (&h->started, link, next) {
		if (h->large_count <= LARGE_MAX)
			return;
		if (job_of(link)->large)
			refuse(h, job_of(link), TLS_FAIL_OVERLOAD,
				"it was the oldest of too many unfinished handshakes with a long ClientHello");
	}
}

static bool has_hung_up(int fd)
{
	return poll(&(struct pollfd){ .fd = fd, .events = POLLRDHUP }, 1, 0) > 0;
}

/* Otherwise every job of a crowd would reach the head of its queue just before its deadline, and none would end. */
static void excuse_wait(struct tls_handshake *job, int64_t now_ms)
{
	if (job->deadline_ms != INT64_MAX)
		job->deadline_ms += now_ms - job->queued_ms;
	job->queued_ms = now_ms;
}

static void start_some(struct tls_handshaker *h, int64_t now_ms)
{
	struct tls_handshake *job;
	h->is_saturated = false;
	for (int count = 0, deferred = 0;
		count < STARTS_A_ROUND && (job = next_queued(h)) != NULL;) {
		excuse_wait(job, now_ms);
		if (give_up(h, job, now_ms))
			continue;
		if (job->role != TLS_CONNECT && has_hung_up(job->fd)) {
			refuse(h, job, TLS_FAIL_ABORTED, "the other side closed the connection");
			continue;
		}
		count++;
		bool full = job->https == NULL && tls_context_is_full(h->context);
		if (full && h->started_count == 0) {
			refuse(h, job, TLS_FAIL_OVERLOAD,
				"the memory budget has no room for another TLS connection; "
				"raise memoryBudgetBytes");
			continue;
		}
		if ((full || h->started_count == STARTED_MAX) && !make_way_for(h, job, now_ms)) {
			h->is_saturated = ++deferred == STARTS_A_ROUND;
			continue;
		}
		job->started_ms = now_ms;
		job->stream = tls_handshake_begin(
			job->context, job->fd, job->role == TLS_CONNECT, job->https, job->http2);
		if (job->stream == NULL) {
			refuse(h, job, TLS_FAIL_OVERLOAD, "OpenSSL is out of memory");
			continue;
		}
		count_started(h, job, 1);
		move_to(&h->started, job);
		advance(h, job);
	}
}

static void handle_events(struct tls_handshaker *h)
{
	struct epoll_event events[EVENTS_A_ROUND];
	int timeout_ms = rt_list_empty(&h->silent) && rt_list_empty(&h->started) ? -1 : SWEEP_MS;
	bool can_start = h->backlog && !h->is_saturated;
	int count = epoll_wait(h->epoll_fd, events, EVENTS_A_ROUND, can_start ? 0 : timeout_ms);
	int64_t now_ms = run_now_ms();
	for (int i = 0; i < count; i++) {
		struct tls_handshake *job = events[i].data.ptr;
		if (job == NULL || give_up(h, job, now_ms))
			continue;
		if (job->stream != NULL)
			advance(h, job);
		else
			inspect_first_byte(h, job);
	}
}

static void sweep(struct tls_handshaker *h, struct rt_list *list, int64_t now_ms)
{
	rt_list_each (list, link, next)
		(void)give_up(h, job_of(link), now_ms);
}

static void *handshaker_main(void *arg)
{
	struct tls_handshaker *h = arg;
	int64_t sweep_ms = 0;
	if (h->background) {
		int niceness = nice(BACKGROUND_NICENESS); /* on Linux, of this thread alone */
		(void)niceness;
	}
	while (!atomic_load(&h->stopping)) {
		handle_events(h);
		take_submitted(h);
		int64_t now_ms = run_now_ms();
		start_some(h, now_ms);
		unsigned started = h->started_count;
		trim_large(h);
		if (now_ms >= sweep_ms) {
			sweep_ms = now_ms + SWEEP_MS;
			sweep(h, &h->silent, now_ms);
			sweep(h, &h->started, now_ms);
		}
		h->is_saturated &= h->started_count == started;
	}
	return NULL;
}

int tls_handshaker_new(struct tls_context *context, bool background, void (*wake)(void *arg),
	void *arg, struct tls_handshaker **ret, struct rt_err *ret_err)
{
	struct tls_handshaker *h = rt_alloc(sizeof *h);
	*h = (struct tls_handshaker){ .context = context,
		.background = background,
		.wake = wake,
		.wake_arg = arg,
		.epoll_fd = epoll_create1(EPOLL_CLOEXEC),
		.wake_fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC) };
	pthread_mutex_init(&h->mutex, NULL);
	rt_list_init(&h->submitted);
	rt_list_init(&h->silent);
	for (unsigned i = 0; i < QUEUES; i++)
		rt_list_init(&h->queued[i]);
	rt_list_init(&h->started);
	rt_list_init(&h->finished);
	struct epoll_event event = { .events = EPOLLIN | EPOLLET };
	bool polls = h->epoll_fd >= 0 && h->wake_fd >= 0 &&
		     epoll_ctl(h->epoll_fd, EPOLL_CTL_ADD, h->wake_fd, &event) == 0;
	int error = polls ? pthread_create(&h->thread, NULL, handshaker_main, h) : errno;
	if (error != 0) {
		tls_handshaker_free(h);
		return rt_err_set(ret_err, polls ? PANDO_ELIMIT : PANDO_EIO,
			"cannot start a thread for TLS handshakes: %s", strerror(error));
	}
	pthread_setname_np(h->thread, "tls-handshake");
	*ret = h;
	return 0;
}

void tls_handshaker_stop(struct tls_handshaker *h)
{
	atomic_store(&h->stopping, true);
	(void)eventfd_write(h->wake_fd, 1);
	pthread_join(h->thread, NULL);
	struct rt_list *lists[] = { &h->submitted, &h->silent, &h->started };
	for (struct tls_handshake *job; (job = next_queued(h)) != NULL;)
		finish(h, job, TLS_ABANDONED);
	for (size_t i = 0; i < countof(lists); i++)
		while (!rt_list_empty(lists[i]))
			finish(h, job_of(lists[i]->next), TLS_ABANDONED);
}

void tls_handshaker_free(struct tls_handshaker *h)
{
	if (h == NULL)
		return;
	ASSERT(rt_list_empty(&h->finished));
	if (h->epoll_fd >= 0)
		close(h->epoll_fd);
	if (h->wake_fd >= 0)
		close(h->wake_fd);
	pthread_mutex_destroy(&h->mutex);
	rt_free(h);
}

void tls_handshaker_submit(struct tls_handshaker *h, struct tls_handshake *job)
{
	ASSERT(job->context == NULL || job->https != NULL);
	if (job->context == NULL)
		job->context = h->context;
	pthread_mutex_lock(&h->mutex);
	bool announced = !rt_list_empty(&h->submitted);
	rt_list_append(&h->submitted, &job->link);
	pthread_mutex_unlock(&h->mutex);
	if (!announced)
		(void)eventfd_write(h->wake_fd, 1);
}

void tls_handshake_cancel(struct tls_handshake *job)
{
	atomic_store(&job->cancelled, true);
	shutdown(job->fd, SHUT_RDWR);
}

struct tls_handshake *tls_handshaker_next(struct tls_handshaker *h)
{
	if (!atomic_load(&h->has_finished))
		return NULL;
	pthread_mutex_lock(&h->mutex);
	struct tls_handshake *job = job_of(h->finished.next);
	rt_list_remove(&job->link);
	atomic_store(&h->has_finished, !rt_list_empty(&h->finished));
	pthread_mutex_unlock(&h->mutex);
	return job;
}
