/* pando bench lock. One thread drives all sessions, so it sees every acquisition and release in
 * order and can check them:
 *
 * B1  nobody is granted the lock while another contender holds it. A holder keeps it at least until
 *     every session that had input at that moment has been served
 * B2  fencing tokens increase, so no contender overtakes one that queued before it */
#include "tools/pando/bench/bench_lock.h"

#include <errno.h>
#include <inttypes.h>
#include <pando/grant.h>
#include <stdio.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/app.h"
#include "tools/pando/cli/login_options.h"

enum {
	HANDSHAKES = 32, /* at once: more would overflow ZooKeeper's listen queue */
	LONE_BATCH = 20, /* lone writes at one server before the next has its turn */
	EVENTS = 256,
	IDLE_MS = 100,
	BREACHES_SHOWN = 5,
};

struct contender {
	struct lock_run *run;
	struct pando *client;
	struct pando_grant *lock;
};

struct lock_run {
	const struct lock_load *load;
	const struct report *report;
	struct result *result;
	int epoll_fd;
	struct pando **clients;
	uint32_t opened, connected;
	struct contender *contenders;
	uint64_t progress_ns; /* when something last happened */

	bool answered; /* the request that call() waits for */
	int answer;

	struct contender *holder;
	uint64_t acquired_ns, released_ns;
	int64_t fence;
	uint64_t asked, released;
	bool measuring;
};

/* --- Sessions ---------------------------------------------------------------------------------- */

__attribute__((noreturn)) static void fail(const struct lock_run *run, int result, const char *path)
{
	char text[1000];
	text_of_result(run->load->app, result, path, text, sizeof text);
	die_with(status_of(result), "%s", result == PANDO_NO_AUTH ? BENCH_DENIED : text);
}

static void check(const struct lock_run *run, int result)
{
	if (result != PANDO_OK)
		fail(run, result, run->load->path);
}

static void check_progress(const struct lock_run *run)
{
	bool opening = run->connected < run->opened;
	int64_t limit_ms = opening ? run->load->app->timeout_ms : run->report->conf->timeout_ms;
	if (run->holder != NULL || now_ns() - run->progress_ns < (uint64_t)limit_ms * 1000000)
		return;
	char why[600] = "";
	for (uint32_t i = 0; i < run->opened && why[0] == '\0'; i++)
		pando_trouble(run->clients[i], why, sizeof why);
	die_with(NO_SERVER, "%s for %.1f s%s%s", opening ? "no session was opened" : "no progress",
		(double)limit_ms / 1000, why[0] != '\0' ? ": " : "", why);
}

/* Serves the sessions that have something to do, after waiting for one for at most timeout_ms. */
static void serve(struct lock_run *run, int timeout_ms)
{
	struct epoll_event events[EVENTS];
	int count = epoll_wait(run->epoll_fd, events, EVENTS, timeout_ms);
	if (count < 0 && errno != EINTR)
		die("epoll_wait: %s", strerror(errno));
	for (int i = 0; i < count; i++) {
		struct pando *client = events[i].data.ptr;
		int result = pando_process(client);
		if (run->connected < run->opened && login_failed(login_options(), client)) {
			int status = login_options_explain(run->load->app, client);
			app_report(run->load->app);
			_exit(status);
		}
		check(run, result);
	}
	check_progress(run);
}

static void on_state(struct pando *client, enum pando_state state, void *arg)
{
	struct lock_run *run = arg;
	if (state == PANDO_STATE_EXPIRED)
		die_with(NO_SERVER, "a session expired; raise --session-timeout");
	if (state == PANDO_STATE_CONNECTED) {
		run->connected++;
		run->progress_ns = now_ns();
	}
}

static void on_login(struct pando *client, const struct pando_reply *reply, void *run)
{
	if (reply->result == PANDO_AUTH_FAILED)
		fail(run, reply->result, "--auth");
}

static void open_session(struct lock_run *run)
{
	const struct conf *conf = run->report->conf;
	const struct server *server = &conf->server[run->opened % conf->servers];
	const char *address = server->name;
	struct pando *client;
	char scheme[SCHEME_SIZE];
	const char *id = NULL;
	int status = app_client(run->load->app, address, &client)
			     ?: app_identity(run->load->app, scheme, &id);
	if (status != OK)
		die_with(status, "cannot open session %u", run->opened + 1);
	check(run, pando_set_session_timeout(client, conf->timeout_ms));
	check(run, pando_set_state_callback(client, on_state, run));
	if (id != NULL)
		check(run, pando_add_auth_async(client, scheme, id, strlen(id), 0, on_login, run));
	check(run, pando_start(client));
	struct epoll_event event = { .events = EPOLLIN, .data.ptr = client };
	if (epoll_ctl(run->epoll_fd, EPOLL_CTL_ADD, pando_fd(client), &event) != 0)
		die("epoll_ctl: %s", strerror(errno));
	run->clients[run->opened++] = client;
}

static void open_sessions(struct lock_run *run)
{
	uint32_t count = run->report->conf->connections;
	run->progress_ns = now_ns();
	while (run->connected < count) {
		while (run->opened < count && run->opened - run->connected < HANDSHAKES)
			open_session(run);
		serve(run, IDLE_MS);
	}
}

static void on_answer(struct pando *client, const struct pando_reply *reply, void *arg)
{
	struct lock_run *run = arg;
	run->answered = true;
	run->answer = reply->result;
	run->progress_ns = now_ns();
}

/* Waits for a request that was made with on_answer, and returns its result. */
static int call(struct lock_run *run, struct pando *client, int accepted)
{
	check(run, accepted);
	run->answered = false;
	check(run, pando_process(client));
	while (!run->answered)
		serve(run, IDLE_MS);
	return run->answer;
}

/* Whether the node was missing. */
static bool create(struct lock_run *run, const char *path)
{
	struct pando *c = run->clients[0];
	int result = call(run, c, pando_create_async(c, path, NULL, 0, on_answer, run));
	if (result != PANDO_OK && result != PANDO_NODE_EXISTS)
		fail(run, result, path);
	return result == PANDO_OK;
}

/* Leaves a node alone that has children: they belong to another run. */
static void remove_node(struct lock_run *run, const char *path)
{
	struct pando *c = run->clients[0];
	int result =
		call(run, c, pando_delete_async(c, path, PANDO_ANY_VERSION, 0, on_answer, run));
	if (result != PANDO_OK && result != PANDO_NOT_EMPTY && result != PANDO_NO_NODE)
		fail(run, result, path);
}

/* Measures writes per second with one in flight, at each server in turn. A hand-off needs a write, so this bounds
 * it. */
static double lone_write_rate(struct lock_run *run, double seconds)
{
	const struct conf *conf = run->report->conf;
	uint32_t servers = conf->servers < conf->connections ? conf->servers : conf->connections;
	uint64_t began_ns = now_ns(), writes = 0;
	do {
		for (uint32_t i = 0; i < servers * LONE_BATCH; i++, writes++) {
			struct pando *c = run->clients[i / LONE_BATCH];
			int accepted = pando_set_async(
				c, run->load->path, "", 0, PANDO_ANY_VERSION, 0, on_answer, run);
			check(run, call(run, c, accepted));
		}
	} while ((double)(now_ns() - began_ns) < seconds * 1e9);
	return (double)writes * 1e9 / (double)(now_ns() - began_ns);
}

/* --- The lock ---------------------------------------------------------------------------------- */

static void breach(struct lock_run *run, const char *what, int64_t fence)
{
	if (run->result->errors++ < BREACHES_SHOWN)
		fprintf(stderr, "pando bench: %s: fencing token %" PRId64 " after %" PRId64 "\n",
			what, fence, run->fence);
}

static void ask(struct contender *contender)
{
	struct lock_run *run = contender->run;
	if (run->load->count != 0 && run->asked == run->load->count)
		return;
	run->asked++;
	check(run, pando_grant_ask(contender->lock));
}

/* The release and the next request leave in one packet, and can share a commit. */
static void release(struct lock_run *run)
{
	struct contender *holder = run->holder;
	run->holder = NULL;
	run->released++;
	run->progress_ns = run->released_ns = now_ns();
	pando_grant_drop(holder->lock);
	ask(holder);
}

static void on_acquired(struct contender *contender)
{
	struct lock_run *run = contender->run;
	int64_t fence = pando_grant_fence(contender->lock);
	if (run->holder != NULL) { /* B1 */
		breach(run, "two contenders held the lock at once", fence);
		release(run);
	} else if (fence <= run->fence) { /* B2 */
		breach(run, "the lock was granted out of order", fence);
	}
	run->holder = contender;
	run->fence = fence;
	run->acquired_ns = now_ns();
	run->result->done += run->measuring;
	if (run->measuring && run->released > 0)
		hist_add(&run->result->hist, run->acquired_ns - run->released_ns);
}

static void on_grant(struct pando_grant *lock, enum pando_grant_event event, void *arg)
{
	struct contender *contender = arg;
	if (event == PANDO_GRANT_TAKEN)
		on_acquired(contender);
	else if (event == PANDO_GRANT_LOST)
		die("a holder lost the lock: %s", pando_text(pando_grant_result(lock)));
	else if (event == PANDO_GRANT_FAILED)
		check(contender->run, pando_grant_result(lock));
}

static void start_contenders(struct lock_run *run)
{
	for (uint32_t i = 0; i < run->load->contenders; i++) {
		struct contender *contender = &run->contenders[i];
		const struct pando_grant_options options = { .fn = on_grant, .arg = contender };
		contender->run = run;
		contender->client = run->clients[i % run->opened];
		contender->lock = pando_lock_new(contender->client, run->load->path, &options);
		if (contender->lock == NULL)
			check(run, pando_last_error());
		ask(contender);
	}
}

/* Serves the sessions once, and releases the lock if its holder's time is up. */
static void step(struct lock_run *run)
{
	uint64_t held_ns = now_ns() - run->acquired_ns, hold_ns = run->load->hold_ns;
	uint64_t left_ms = held_ns < hold_ns ? (hold_ns - held_ns + 999999) / 1000000 : 0;
	serve(run, run->holder != NULL && left_ms < IDLE_MS ? (int)left_ms : IDLE_MS);
	if (run->holder == NULL || now_ns() - run->acquired_ns < hold_ns)
		return;
	struct pando *client = run->holder->client;
	release(run);
	check(run, pando_process(client));
}

static void run_for(struct lock_run *run, double seconds)
{
	for (uint64_t began_ns = now_ns(); (double)(now_ns() - began_ns) < seconds * 1e9;)
		step(run);
}

/* Adds the clocks' readings to the result: with -1 before the measurement, with 1 after it. */
static void read_clocks(struct lock_run *run, int sign)
{
	const struct report *report = run->report;
	run->result->seconds += sign * (double)now_ns() / 1e9;
	run->result->own_cpu += sign * own_cpu_seconds();
	run->result->server_cpu += sign * pids_cpu_seconds(report->pids, report->pids_n);
	run->measuring = sign < 0;
}

/* With a count everything is measured, the contenders' arrival too. */
static void run_counted(struct lock_run *run)
{
	read_clocks(run, -1);
	start_contenders(run);
	while (run->released < run->load->count)
		step(run);
	read_clocks(run, 1);
}

static void run_timed(struct lock_run *run)
{
	start_contenders(run);
	while (run->fence == 0)
		step(run);
	run_for(run, run->load->warmup);
	read_clocks(run, -1);
	run_for(run, run->load->seconds);
	read_clocks(run, 1);
}

static void stop_contenders(struct lock_run *run)
{
	run->holder = NULL;
	for (uint32_t i = 0; i < run->load->contenders; i++)
		pando_grant_free(run->contenders[i].lock);
	/* The end of a session takes its nodes along, even one whose creation is still in flight. */
	for (uint32_t i = 0; i < run->opened; i++) {
		struct pando *c = run->clients[i];
		check(run, call(run, c, pando_end_async(c, 0, on_answer, run)));
		pando_close(c);
		run->clients[i] = NULL;
	}
	run->opened = run->connected = 0;
}

void bench_lock(const struct lock_load *load, struct report *report, struct result *ret)
{
	*ret = (struct result){ 0 };
	struct lock_run run = { .load = load,
		.report = report,
		.result = ret,
		.epoll_fd = epoll_create1(EPOLL_CLOEXEC),
		.clients = rt_calloc(report->conf->connections, sizeof *run.clients),
		.contenders = rt_calloc(load->contenders, sizeof *run.contenders) };
	if (run.epoll_fd < 0)
		die("epoll_create1: %s", strerror(errno));
	open_sessions(&run);
	bool own_root = create(&run, load->root) || load->own_root;
	create(&run, load->path);
	report->contenders = load->contenders;
	if (load->count != 0) {
		run_counted(&run);
	} else {
		report->lone_writes_per_second = lone_write_rate(&run, load->seconds / 2);
		run_timed(&run);
	}
	stop_contenders(&run);
	if (!load->keep) {
		open_session(&run);
		remove_node(&run, load->path);
		if (own_root)
			remove_node(&run, load->root);
		pando_close(run.clients[0]);
	}
	close(run.epoll_fd);
	rt_free(run.clients);
	rt_free(run.contenders);
}
