/* guest SERVERS CASE: a program that changes the state of its process under both libraries. test_guest.py prepares
 * its directory, its environment and the tree. */
#include "tests/lib/c/client_check.h"

#include <fcntl.h>
#include <locale.h>
#include <poll.h>
#include <signal.h>
#include <stdcountof.h>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <unistd.h>

#include <pando/cache.h>
#include <pando/grant.h>
#include <pando/settings.h>

enum { FDS = 1100 };

static struct count events = COUNT_INIT;
static struct pando *client;
static struct pando_grant *lock;
static bool suspended;

/* The time that a machine spends suspended does not count towards this timeout. */
__attribute__((visibility("default"))) int frozen_wait(
	int fd, struct epoll_event *ready, int size, int timeout_ms) __asm__("epoll_wait");

int frozen_wait(int fd, struct epoll_event *ready, int size, int timeout_ms)
{
	return epoll_pwait(fd, ready, size, suspended && timeout_ms > 0 ? -1 : timeout_ms, NULL);
}

static void count_event(struct pando_grant *grant, enum pando_grant_event event, void *arg)
{
	count_kind(&events, (int)event);
}

static void hold(void)
{
	client = open_client();
	lock = pando_lock_new(client, "/l", &(struct pando_grant_options){ .fn = count_event });
	CHECK_IS(pando_grant_take(lock, PATIENCE), PANDO_OK);
}

/* The test's proxy then cuts all connections. */
static void cut(void) { CHECK(kill(getppid(), SIGUSR1) == 0); }

static void check_reconnected(void)
{
	count_wait_kind(&events, PANDO_GRANT_SURE, 1);
	CHECK(pando_grant_held(lock));
	CHECK_IS(pando_sync(client, "/", PATIENCE), PANDO_OK);
}

static bool readable(int fd, int timeout_ms)
{
	return poll(&(struct pollfd){ .fd = fd, .events = POLLIN }, 1, timeout_ms) == 1;
}

static void run_until(struct pando *c, enum pando_state state)
{
	while (pando_state(c) != state && readable(pando_fd(c), PATIENCE))
		pando_process(c);
	CHECK(pando_state(c) == state);
}

static void idle_worker(void)
{
	struct pando *c;
	CHECK_IS(pando_new(servers, &c), PANDO_OK);
	CHECK_IS(pando_start(c), PANDO_OK);
	run_until(c, PANDO_STATE_CONNECTED);
	pid_t worker = fork();
	if (worker == 0)
		_exit((int)sleep(PATIENCE / 1000));
	cut();
	run_until(c, PANDO_STATE_RECONNECTED);
	int turns = 0;
	for (; turns < 1000 && readable(pando_fd(c), 0); turns++)
		pando_process(c);
	CHECK(turns < 1000);
	/* Nor does the program's own epoll spin on the descriptor of a closed client. */
	int own = epoll_create1(EPOLL_CLOEXEC);
	CHECK(epoll_ctl(own, EPOLL_CTL_ADD, pando_fd(c),
		      &(struct epoll_event){ .events = EPOLLIN }) == 0);
	CHECK_IS(pando_sync_async(c, "/", 0, NULL, NULL), PANDO_OK);
	pando_close(c);
	CHECK(!readable(own, 0));
	CHECK(worker > 0 && kill(worker, SIGKILL) == 0 && waitpid(worker, NULL, 0) == worker);
}

/* Called with the cache's mutex held, as it may be by any thread at the moment of a fork. */
static void fork_and_clean_up(const struct pando_cache_node *node, void *cache)
{
	int status = -1;
	pid_t child = fork();
	if (child == 0) {
		alarm(20);
		CHECK(!pando_grant_held(lock));
		CHECK(pando_cache_each(cache, NULL, NULL) == 0);
		pando_cache_free(cache);
		pando_grant_free(lock);
		pando_close(client);
		_exit(failed);
	}
	CHECK(waitpid(child, &status, 0) == child && status == 0);
}

static void tidy_worker(void)
{
	hold();
	struct pando_cache *cache = pando_cache_new(client, "/l", NULL, NULL);
	CHECK_IS(pando_cache_wait(cache, PATIENCE), PANDO_OK);
	CHECK(pando_cache_get(cache, "/l", fork_and_clean_up, cache) == 1);
	CHECK_IS(pando_exists(client, pando_grant_node(lock), NULL, PATIENCE, NULL), PANDO_OK);
	CHECK(pando_state(client) == PANDO_STATE_CONNECTED);
	pando_cache_free(cache);
}

static int inheritable_fds(void)
{
	int count = 0;
	for (int fd = 0; fd < FDS; fd++)
		count += fcntl(fd, F_GETFD) == 0;
	return count;
}

static void exec(void)
{
	int before = inheritable_fds();
	struct pando *c;
	hold();
	CHECK_IS(pando_new("localhost:1", &c), PANDO_OK);
	CHECK_IS(pando_start(c), PANDO_OK);
	pando_process(c); /* begins a lookup */
	CHECK(inheritable_fds() == before);
	for (char why[9] = ""; *why == 0 && readable(pando_fd(c), PATIENCE);
		pando_trouble(c, why, sizeof why))
		pando_process(c);
	pando_close(c);
}

static void closed_stdin(void)
{
	close(STDIN_FILENO);
	hold();
	cut();
	check_reconnected();
	CHECK(fcntl(STDIN_FILENO, F_GETFD) < 0);
}

static void no_descriptors(void)
{
	struct rlimit old;
	hold();
	CHECK(getrlimit(RLIMIT_NOFILE, &old) == 0);
	CHECK(setrlimit(RLIMIT_NOFILE, &(struct rlimit){ 3, old.rlim_max }) == 0);
	cut();
	for (char why[300] = ""; strstr(why, "Too many open files") == NULL; usleep(1000))
		pando_trouble(client, why, sizeof why);
	CHECK(setrlimit(RLIMIT_NOFILE, &old) == 0);
	check_reconnected();
}

static void ignore(int number) {}

static void signals(void)
{
	signal(SIGPIPE, SIG_DFL);
	signal(SIGCHLD, SIG_IGN);
	sigaction(SIGALRM, &(struct sigaction){ .sa_handler = ignore }, NULL);
	setitimer(ITIMER_REAL, &(struct itimerval){ { 0, 1000 }, { 0, 1000 } }, NULL);
	hold();
	cut();
	for (int i = 0; i < 200; i++)
		CHECK_IS(pando_sync(client, "/", PATIENCE), PANDO_OK);
	check_reconnected();
	alarm(0);
}

static void *wait_cancelled(void *second)
{
	pthread_cancel(pthread_self());
	CHECK_IS(pando_sync(client, "/", PATIENCE), PANDO_OK);
	CHECK_IS(pando_grant_take(second, 50), PANDO_TIMED_OUT);
	pando_grant_free(second);
	struct pando_cache *cache = pando_cache_new(client, "/l", NULL, NULL);
	CHECK_IS(pando_cache_wait(cache, PATIENCE), PANDO_OK);
	pando_cache_free(cache);
	pando_close(open_client());
	return &events;
}

static void cancellation(void)
{
	pthread_t thread;
	void *result;
	hold();
	pthread_create(&thread, NULL, wait_cancelled, pando_lock_new(client, "/l", NULL));
	pthread_join(thread, &result);
	if (!CHECK(result == &events))
		_exit(1); /* the client's mutex may be held for good */
}

static struct pando_settings *open_settings(void)
{
	struct pando_settings *s = pando_settings_new(client, "/config", NULL, NULL, NULL);
	CHECK_IS(pando_settings_wait(s, PATIENCE), PANDO_OK);
	return s;
}

/* Files that were named by relative paths are renewed after a chdir, and without the environment. */
static void directory(void)
{
	struct pando_reply *who;
	hold();
	struct pando_settings *s = open_settings();
	CHECK(rename("new.pem", "client.pem") == 0 && rename("new.ring", "ring") == 0);
	CHECK(chdir("/") == 0 && clearenv() == 0);
	cut();
	check_reconnected();
	CHECK(pando_settings_number(s, "secret", 0) == 42);
	CHECK_IS(pando_who_am_i(client, PATIENCE, &who), PANDO_OK);
	bool renewed = false;
	for (size_t i = 0; i < who->acl_count; i++)
		renewed |= strcmp(who->acl[i].id, "CN=new") == 0;
	CHECK(renewed);
	pando_reply_free(who);
	pando_settings_free(s);
}

static void locale(void)
{
	CHECK(setlocale(LC_NUMERIC, "comma") != NULL && *localeconv()->decimal_point == ',');
	hold();
	struct pando_settings *s = open_settings();
	CHECK(pando_settings_real(s, "ratio", 0) > 1.4);
	pando_settings_free(s);
}

static void count_timer(struct pando *c, void *arg) { count_kind(&events, 0); }

static void suspend(void)
{
	suspended = true;
	hold();
	struct pando_timer *timer = pando_timer_new(client, count_timer, NULL);
	pando_timer_start(timer, 300);
	count_wait_kind(&events, 0, 1);
	/* It was not the server that woke the client. */
	CHECK(pando_state(client) == PANDO_STATE_CONNECTED);
}

int main(int argc, char **argv)
{
	static const struct {
		const char *name;
		void (*run)(void);
	} cases[] = { { "idle-worker", idle_worker }, { "tidy-worker", tidy_worker },
		{ "exec", exec }, { "closed-stdin", closed_stdin },
		{ "no-descriptors", no_descriptors }, { "signals", signals },
		{ "cancellation", cancellation }, { "directory", directory }, { "locale", locale },
		{ "suspend", suspend } };
	if (argc != 3)
		return 2;
	servers = argv[1];
	for (size_t i = 0; i < countof(cases); i++)
		if (strcmp(argv[2], cases[i].name) == 0)
			cases[i].run();
	pando_grant_free(lock);
	pando_close(client);
	return check_sum() || passed == 0;
}
