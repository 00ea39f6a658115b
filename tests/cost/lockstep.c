/* An LD_PRELOAD module that counts what a server's threads do, and makes the counts repeatable.
 *
 * Every thread has a socket to the scheduler in lockstep.py. Where it would block, it reports its
 * counts there and waits to be told to look again. So only one thread of all servers runs at a
 * time, in an order that the scheduler chooses, and nothing here needs a lock. The clocks show the
 * scheduler's time. The module knows nothing of pandod but the framing of its peer messages, so it
 * also works on released binaries. */
#include <dlfcn.h>
#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

#define THREADS_MAX 128
#define FILES_MAX 1024
#define FRAME_HEADER_BYTES 8u /* the length, then a checksum */
#define MS INT64_C(1000000)
#define SECOND (1000 * MS)
#define WALL_OFFSET (INT64_C(1800000000) * SECOND)
#define TRACER 0xa7 /* a value of these bytes has its copies counted */
#define NEVER INT64_MAX

/* Declares wrap_NAME as the symbol NAME, so that its type need not be that of libc's header. */
#define WRAP(type, name, ...)                                                                      \
	__attribute__((visibility("default"))) type wrap_##name(__VA_ARGS__) __asm__(#name);       \
	type wrap_##name(__VA_ARGS__)

/* These two enums and the report are repeated in lockstep.py. */
enum counter {
	CALLS,
	SYNCS,
	MESSAGES,
	MESSAGE_BYTES,
	WAKEUPS,
	LOGGED_BYTES,
	ALLOCATIONS,
	LOCKS,
	THREADS,
	COPIED_BYTES,
	COUNTERS
};
enum waits_for { FOR_ANYTHING, FOR_SIGNAL, FOR_DISK };

struct report {
	int64_t has_run; /* since the last report */
	int64_t waits_for;
	int64_t until_ns;
	int64_t counts[COUNTERS];
};

struct thread {
	pthread_t id;
	int scheduler; /* the socket */
	bool has_ended;
	const pthread_cond_t *awaited; /* until it is signalled */
	void *(*run)(void *);
	void *arg;
	struct report report;
};

struct file {
	enum { FILE_OTHER, FILE_EVENT, FILE_PEER } kind;
	uint32_t header_bytes; /* sent of the current frame */
	uint32_t body_bytes;   /* that are still to come */
};

static struct thread threads[THREADS_MAX];
static size_t thread_count;
static struct file files[FILES_MAX];
static int64_t now_ns;
/* This library's allocations differ between its releases, so they are not counted. */
static struct dl_find_object nghttp2;
/* NULL for a thread that takes no part. */
static __thread struct thread *self __attribute__((tls_model("initial-exec")));

static void count(enum counter counter, int64_t amount)
{
	if (self != NULL)
		self->report.counts[counter] += amount;
}

static struct file *file_of(long fd) { return &files[fd >= 0 && fd < FILES_MAX ? fd : 0]; }

/* ---- taking turns ---- */

static void await_turn(enum waits_for what, int64_t until_ns)
{
	struct report *r = &self->report;
	r->waits_for = what;
	r->until_ns = until_ns;
	if (syscall(SYS_write, self->scheduler, r, sizeof *r) != sizeof *r ||
		syscall(SYS_read, self->scheduler, &now_ns, sizeof now_ns) != sizeof now_ns)
		_exit(1); /* the test has gone */
	*r = (struct report){ 0 };
}

static void resume(void) { self->report.has_run = true; }

static struct thread *thread_add(void)
{
	struct sockaddr_un to = { .sun_family = AF_UNIX };
	const char *path = getenv("LOCKSTEP_SOCKET");
	if (thread_count == THREADS_MAX || path == NULL || strlen(path) >= sizeof to.sun_path)
		abort();
	for (size_t i = 0; path[i] != '\0'; i++) /* memcpy is one of the wrappers */
		to.sun_path[i] = path[i];
	struct thread *t = &threads[thread_count++];
	t->scheduler = (int)syscall(SYS_socket, AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0);
	if (syscall(SYS_connect, t->scheduler, &to, sizeof to) != 0)
		abort();
	return t;
}

static void thread_enter(struct thread *t)
{
	self = t;
	await_turn(FOR_ANYTHING, NEVER);
	resume();
}

static void thread_leave(void)
{
	struct thread *t = self;
	self = NULL;
	t->has_ended = true;
	(void)syscall(SYS_close, t->scheduler);
}

__attribute__((constructor)) static void start(void)
{
	(void)_dl_find_object(dlsym(RTLD_DEFAULT, "nghttp2_version"), &nghttp2);
	thread_enter(thread_add());
}

static void *thread_main(void *arg)
{
	thread_enter(arg);
	void *result = self->run(self->arg);
	if (self != NULL)
		thread_leave();
	return result;
}

WRAP(int, pthread_create, pthread_t *ret, const pthread_attr_t *attr, void *(*run)(void *),
	void *arg)
{
	int (*real)(pthread_t *, const pthread_attr_t *, void *(*)(void *), void *);
	*(void **)&real = dlsym(RTLD_NEXT, "pthread_create");
	struct thread *t = thread_add();
	t->run = run;
	t->arg = arg;
	if (real(&t->id, attr, thread_main, t) != 0)
		abort();
	count(THREADS, 1);
	*ret = t->id;
	return 0;
}

WRAP(int, pthread_join, pthread_t id, void **ret)
{
	int (*real)(pthread_t, void **);
	*(void **)&real = dlsym(RTLD_NEXT, "pthread_join");
	for (size_t i = 1; i < thread_count; i++)
		while (pthread_equal(threads[i].id, id) && !threads[i].has_ended)
			await_turn(FOR_ANYTHING, NEVER);
	resume();
	return real(id, ret);
}

/* The servers are killed, so this never returns. */
WRAP(int, sigwait, const sigset_t *set, int *ret)
{
	thread_leave();
	for (;;)
		pause();
}

/* Likewise, unless it only looks. */
WRAP(int, sigtimedwait, const sigset_t *set, siginfo_t *ret, const struct timespec *wait)
{
	if (wait->tv_sec > 0 || wait->tv_nsec > 0)
		return wrap_sigwait(set, NULL);
	errno = EAGAIN;
	return -1;
}

/* ---- clocks and waits ---- */

WRAP(int, clock_gettime, clockid_t clock, struct timespec *ret)
{
	bool is_wall = clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE;
	int64_t ns = now_ns + (is_wall ? WALL_OFFSET : 0);
	*ret = (struct timespec){ ns / SECOND, ns % SECOND };
	return 0;
}

WRAP(int, usleep, useconds_t us)
{
	count(CALLS, 1);
	for (int64_t until_ns = now_ns + (int64_t)us * 1000; now_ns < until_ns;)
		await_turn(FOR_SIGNAL, until_ns);
	resume();
	return 0;
}

WRAP(int, epoll_wait, int fd, struct epoll_event *events, int room, int timeout_ms)
{
	int64_t until_ns = timeout_ms < 0 ? NEVER : now_ns + timeout_ms * MS;
	long n;
	count(CALLS, 1);
	do {
		await_turn(FOR_ANYTHING, until_ns);
		n = syscall(SYS_epoll_pwait, fd, events, room, 0, NULL, 0);
	} while (n == 0 && now_ns < until_ns);
	resume();
	return (int)n;
}

WRAP(int, poll, struct pollfd *fds, nfds_t fd_count, int timeout_ms)
{
	int64_t until_ns = timeout_ms < 0 ? NEVER : now_ns + timeout_ms * MS;
	long n;
	count(CALLS, 1);
	do {
		await_turn(FOR_ANYTHING, until_ns);
		n = syscall(SYS_ppoll, fds, fd_count, &(struct timespec){ 0 }, NULL, 0);
	} while (n == 0 && now_ns < until_ns);
	resume();
	return (int)n;
}

WRAP(int, pthread_mutex_lock, pthread_mutex_t *mutex)
{
	count(LOCKS, 1);
	while (pthread_mutex_trylock(mutex) != 0 && self != NULL)
		await_turn(FOR_ANYTHING, NEVER);
	if (self != NULL)
		resume();
	return 0;
}

WRAP(int, sem_wait, sem_t *semaphore)
{
	while (sem_trywait(semaphore) != 0)
		await_turn(FOR_ANYTHING, NEVER);
	resume();
	return 0;
}

/* Going to sleep and waking a sleeper are one futex call each. */
static int await_signal(const pthread_cond_t *cond, pthread_mutex_t *mutex, int64_t until_ns)
{
	count(CALLS, 1);
	self->awaited = cond;
	pthread_mutex_unlock(mutex);
	do
		await_turn(FOR_SIGNAL, until_ns);
	while (self->awaited != NULL && now_ns < until_ns);
	int result = self->awaited == NULL ? 0 : ETIMEDOUT;
	self->awaited = NULL;
	wrap_pthread_mutex_lock(mutex);
	return result;
}

WRAP(int, pthread_cond_wait, pthread_cond_t *cond, pthread_mutex_t *mutex)
{
	return await_signal(cond, mutex, NEVER);
}

WRAP(int, pthread_cond_timedwait, pthread_cond_t *cond, pthread_mutex_t *mutex,
	const struct timespec *until)
{
	int64_t ns = until->tv_sec * SECOND + until->tv_nsec;
	return await_signal(cond, mutex, ns >= WALL_OFFSET ? ns - WALL_OFFSET : ns);
}

static int wake(const pthread_cond_t *cond, size_t most)
{
	size_t woken = 0;
	for (size_t i = 0; i < thread_count && woken < most; i++) {
		if (threads[i].awaited == cond) {
			threads[i].awaited = NULL;
			woken++;
		}
	}
	count(CALLS, woken > 0);
	count(WAKEUPS, (int64_t)woken);
	return 0;
}

WRAP(int, pthread_cond_signal, pthread_cond_t *cond) { return wake(cond, 1); }
WRAP(int, pthread_cond_broadcast, pthread_cond_t *cond) { return wake(cond, THREADS_MAX); }

/* Nothing has to be durable here. The scheduler ends a sync when no other thread can run. */
WRAP(int, fdatasync, int fd)
{
	count(CALLS, 1);
	count(SYNCS, 1);
	await_turn(FOR_DISK, NEVER);
	resume();
	return 0;
}

WRAP(int, fsync, int fd) { return wrap_fdatasync(fd); }

/* ---- calls whose arguments matter ---- */

static long call(long number, long a, long b, long c, long d)
{
	count(CALLS, 1);
	return syscall(number, a, b, c, d, 0L, 0L);
}

WRAP(int, eventfd, unsigned value, int flags)
{
	long fd = call(SYS_eventfd2, value, flags, 0, 0);
	file_of(fd)->kind = FILE_EVENT;
	return (int)fd;
}

/* A member sends its messages on the connections that it has dialled. */
WRAP(int, connect, int fd, const struct sockaddr *to, socklen_t len)
{
	file_of(fd)->kind = FILE_PEER;
	return (int)call(SYS_connect, fd, (long)to, len, 0);
}

WRAP(int, close, int fd)
{
	*file_of(fd) = (struct file){ 0 };
	return (int)call(SYS_close, fd, 0, 0, 0);
}

WRAP(ssize_t, write, int fd, const void *bytes, size_t len)
{
	count(WAKEUPS, file_of(fd)->kind == FILE_EVENT);
	return call(SYS_write, fd, (long)bytes, (long)len, 0);
}

WRAP(int, eventfd_write, int fd, uint64_t value)
{
	return wrap_write(fd, &value, sizeof value) < 0 ? -1 : 0;
}

WRAP(ssize_t, pwrite64, int fd, const void *bytes, size_t len, int64_t offset)
{
	count(LOGGED_BYTES, (int64_t)len);
	return call(SYS_pwrite64, fd, (long)bytes, (long)len, offset);
}

static void count_frames(struct file *f, const uint8_t *bytes, long len)
{
	for (long i = 0; i < len; i++) {
		if (f->header_bytes < sizeof f->body_bytes)
			f->body_bytes = f->body_bytes << 8 | bytes[i];
		if (f->header_bytes < FRAME_HEADER_BYTES) {
			f->header_bytes++;
		} else if (--f->body_bytes == 0) {
			f->header_bytes = 0;
			count(MESSAGES, 1);
		}
		count(MESSAGE_BYTES, 1);
	}
}

WRAP(ssize_t, send, int fd, const void *bytes, size_t len, int flags)
{
	long sent = call(SYS_sendto, fd, (long)bytes, (long)len, flags);
	if (file_of(fd)->kind == FILE_PEER)
		count_frames(file_of(fd), bytes, sent);
	return sent;
}

WRAP(void *, memmove, void *to, const void *from, size_t len)
{
	static void *(*real)(void *, const void *, size_t);
	if (real == NULL)
		*(void **)&real = dlsym(RTLD_NEXT, "memmove");
	for (size_t i = 0; i < len; i++)
		count(COPIED_BYTES, ((const uint8_t *)from)[i] == TRACER);
	return real(to, from, len);
}

WRAP(void *, memcpy, void *to, const void *from, size_t len) { return wrap_memmove(to, from, len); }

WRAP(void *, __memcpy_chk, void *to, const void *from, size_t len, size_t room)
{
	if (len > room)
		abort();
	return wrap_memmove(to, from, len);
}

/* ---- calls that are only counted ---- */

static bool is_in_nghttp2(const void *code)
{
	return code >= nghttp2.dlfo_map_start && code < nghttp2.dlfo_map_end;
}

/* Integers and pointers travel in the same registers whatever their type, so one signature passes
 * them all on. `real` is the name under which libc has the function. */
#define FORWARD(counter, name, real)                                                               \
	WRAP(long, name, long a, long b, long c, long d, long e, long f)                           \
	{                                                                                          \
		static long (*next)(long, long, long, long, long, long);                           \
		if (next == NULL)                                                                  \
			*(void **)&next = dlsym(RTLD_NEXT, real);                                  \
		count(counter, !is_in_nghttp2(__builtin_return_address(0)));                       \
		return next(a, b, c, d, e, f);                                                     \
	}

#define ALLOCATES(name, real) FORWARD(ALLOCATIONS, name, real)
#define LOCK(name) FORWARD(LOCKS, name, #name)
#define CALL(name) FORWARD(CALLS, name, #name)

#include "tests/cost/lockstep_calls.def"
