/* recipes_careless 127.0.0.1:PORT FIRST_SEED COUNT: runs the programs of careless.h. This file has a program's life
 * cycle: its client, its threads or event loop, its faults, and what must hold at its end. */
#include <pando/libevent.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "tests/lib/c/relay.h"
#include "tests/recipes/careless/careless.h"

enum { THREADS = 4, STEPS = 400, PATIENCE_S = 120, PATIENCE_MS = PATIENCE_S * 1000 };

struct pando *client, *rival;
unsigned seed;
atomic_bool is_closed;
atomic_uint stale_writes;

static const char *server;
static struct relay *relay;
static enum { THREADED, POLLED, LIBEVENT } model;
static struct event_base *base;
static struct pando_libevent *binding;
static atomic_int running_threads, blocks;
static atomic_bool may_close;

/* --- memory. Each recipe holds a reference to its client, so one that leaks shows here too. */

static void *counted_resize(void *p, size_t bytes)
{
	atomic_fetch_add_explicit(&blocks, p == NULL, memory_order_relaxed);
	return realloc(p, bytes);
}

static void *counted_alloc(size_t bytes) { return counted_resize(NULL, bytes); }

static void counted_release(void *p)
{
	atomic_fetch_sub_explicit(&blocks, p != NULL, memory_order_release);
	free(p);
}

/* --- the client */

static void on_state(struct pando *c, enum pando_state state, void *arg) { called_back(NULL); }

atomic_uint overtakings;
atomic_bool may_be_unlogged;

static void on_log(struct pando *c, enum pando_log_level level, const char *message, void *arg)
{
	REQUIRE(!is_closed && message[0] != '\0');
	overtakings += strstr(message, "dropped while its callback ran") != NULL;
	take_mutex_briefly();
}

CALL(pando_set_log_callback, NO_OBJECT, WAITS, client, may_be_unlogged &&draw(2) ? NULL : on_log,
	NULL)

/* After the start, most of these are refused. */
ACTION(configure, NO_OBJECT, ANYWHERE)
{
	pando_set_session_timeout(client, draw(4) ? 4000 : 400);
	pando_set_connect_timeout(client, 1000);
	pando_set_session_grace(client, draw(6) ? 0 : 200);
	pando_set_request_timeout(client, draw(2) ? PANDO_FOREVER : some_ms());
	pando_set_read_only(client, draw(2));
	pando_set_linearizable(client, draw(2));
	pando_set_ordered_reads(client, draw(2));
	pando_set_renew(client, draw(6));
	pando_set_queue_limit(client, draw(4) ? 1 << 20 : 3000);
	pando_set_request_limit(client, draw(4) ? 1 << 20 : 1024);
	pando_set_reply_limit(client, draw(4) ? 1 << 20 : 1024);
	pando_set_state_callback(client, draw(4) ? on_state : NULL, NULL);
	pando_set_tls(client, NULL);
}

static void start_client(void)
{
	REQUIRE(pando_new(relay_address(relay), &client) == PANDO_OK);
	pando_ref(client);
	act_configure(NULL);
	may_be_unlogged = draw(4) == 0;
	act_pando_set_log_callback(NULL);
	REQUIRE((model == THREADED ? pando_start_thread(client) : pando_start(client)) == PANDO_OK);
	if (model == LIBEVENT)
		binding = pando_libevent_attach(client, base);
}

static void close_client(void)
{
	struct pando_libevent *attached = __atomic_exchange_n(&binding, NULL, __ATOMIC_RELAXED);
	if (attached != NULL)
		pando_libevent_close(attached);
	else if (draw(4) > 0)
		pando_close(client);
	else
		pando_leave(client);
	if (!is_in_callback())
		is_closed = true;
}

ACTION(close, NO_OBJECT, WAITS | OFTEN)
{
	if (may_close && draw(4) == 0)
		pando_end(client, some_ms());
	else if (may_close)
		close_client();
}

ACTION(pando_end_async, NO_OBJECT, ANYWHERE)
{
	void *ticket = ticket_new();
	ticket_sent(ticket, may_close ? pando_end_async(client, some_ms(), on_reply, ticket)
				      : PANDO_WRONG_TIME);
}

static void let_client_run(int wait_ms)
{
	struct pollfd p = { model == THREADED ? -1 : pando_fd(client), pando_events(client), 0 };
	poll(&p, 1, pando_timeout(client) == 0 ? 0 : wait_ms);
	if (model == LIBEVENT)
		event_base_loop(base, EVLOOP_NONBLOCK | EVLOOP_ONCE);
	else
		pando_process(client);
}

/* --- faults */

static void expire_session(void)
{
	struct pando *thief;
	char passwd[16];
	pando_session_passwd(client, passwd);
	REQUIRE(pando_new(server, &thief) == PANDO_OK);
	if (pando_set_session(thief, pando_session_id(client), passwd) == PANDO_OK &&
		pando_start_thread(thief) == PANDO_OK)
		pando_end(thief, PATIENCE_MS);
	pando_close(thief);
}

/* One tick of the main thread. */
static void cause_faults(void)
{
	unsigned chance = draw(300);
	if (chance < 4)
		relay_set(relay, chance > 0 ? RELAY_CUT : RELAY_SILENT);
	if (chance == 1)
		expire_session();
	if (chance >= 260)
		relay_set(relay, RELAY_OPEN);
	interrupt_a_grant();
}

/* --- a program */

static void take_steps(int count)
{
	for (int i = 0; i < count; i++) {
		if (i == count * 4 / 5 && seed % 2 == 0)
			may_close = true;
		step();
		if (model != THREADED && i % THREADS == 0) {
			cause_faults();
			let_client_run(1);
		}
	}
}

static void *thread_main(void *number)
{
	steps_begin(*(unsigned *)number);
	take_steps(STEPS);
	running_threads--;
	return NULL;
}

static void run_threads(void)
{
	pthread_t threads[THREADS];
	unsigned numbers[THREADS];
	running_threads = THREADS;
	for (unsigned i = 0; i < THREADS; i++) {
		numbers[i] = 2 + i;
		REQUIRE(pthread_create(&threads[i], NULL, thread_main, &numbers[i]) == 0);
	}
	while (running_threads > 0) {
		cause_faults();
		let_client_run(2);
	}
	for (unsigned i = 0; i < THREADS; i++)
		pthread_join(threads[i], NULL);
}

static bool owns_node_below(const char *path, int64_t session_id)
{
	struct pando_reply *reply;
	bool exists = pando_children(rival, path, NULL, 0, &reply) == PANDO_OK;
	bool owns = exists && reply->stat->ephemeral_owner == session_id;
	for (size_t i = 0; exists && !owns && i < reply->names_count; i++) {
		char child[256];
		snprintf(child, sizeof child, "%s/%s", path, reply->names[i]);
		owns = owns_node_below(child, session_id);
	}
	pando_reply_free(reply);
	return owns;
}

static void await_no_contenders(void)
{
	char path[32];
	snprintf(path, sizeof path, "/%u/held", seed);
	int64_t until_ms = pando_now(rival) + PATIENCE_MS / 2;
	while (owns_node_below(path, pando_session_id(client) ?: -1)) {
		if (pando_now(rival) > until_ms)
			fail("a recipe that was freed has left its node behind");
		let_client_run(10);
	}
}

static void end_program(void)
{
	relay_set(relay, RELAY_OPEN);
	if (may_close)
		close_client();
	is_stepping = false;
	for (enum kind kind = WATCH; kind < GRANT; kind++)
		objects_free(kind);
	if (may_close)
		pando_unref(client); /* the recipes have their own references */
	for (enum kind kind = GRANT; kind < KINDS; kind++)
		objects_free(kind);
	if (!may_close) {
		await_no_contenders();
		close_client();
		pando_unref(client);
	}
	REQUIRE(open_tickets == 0);
	pando_close(rival);
	/* A client that a callback has closed is freed by its own thread. */
	for (int ms = 0; blocks != 0; ms++) {
		if (ms == PATIENCE_MS / 4) {
			fprintf(stderr, "%d blocks have leaked\n", blocks);
			client = NULL;
			exit(1); /* ASan lists them */
		}
		poll(NULL, 0, 1);
	}
}

static void run_program(void)
{
	steps_begin(1);
	model = seed % 5 > 0 ? THREADED : seed % 15 > 0 ? POLLED : LIBEVENT;
	is_closed = may_close = false;
	REQUIRE((draw(2) ? pando_connect(server, PATIENCE_MS, &rival)
			 : pando_connect_as(server, NULL, PATIENCE_MS, &rival)) == PANDO_OK);
	const char *const dirs[] = { "", "/node", "/value" };
	for (size_t i = 0; i < countof(dirs); i++) {
		char path[32];
		snprintf(path, sizeof path, "/%u%s", seed, dirs[i]);
		pando_create(rival, path, NULL, 0, NULL);
	}
	relay = relay_new(server);
	is_stepping = true;
	start_client();
	if (model == THREADED)
		run_threads();
	else
		take_steps(THREADS * STEPS);
	end_program();
	relay_free(relay);
}

static void *await_alarm(void *signals)
{
	int number;
	sigwait(signals, &number);
	fail("the program hangs");
}

int main(int argc, char **argv)
{
	REQUIRE(argc == 4);
	static sigset_t signals;
	pthread_t watchdog;
	sigaddset(&signals, SIGALRM);
	pthread_sigmask(SIG_BLOCK, &signals, NULL);
	REQUIRE(pthread_create(&watchdog, NULL, await_alarm, &signals) == 0);
	pando_set_allocator(
		&(struct pando_allocator){ counted_alloc, counted_resize, counted_release });
	server = argv[1];
	base = event_base_new();
	seed = (unsigned)strtoul(argv[2], NULL, 10);
	for (unsigned long left = strtoul(argv[3], NULL, 10); left > 0; left--, seed++) {
		fprintf(stderr, "seed %u\n", seed);
		alarm(PATIENCE_S);
		run_program();
	}
	event_base_free(base);
	printf("%u stale writes were refused\n", stale_writes);
	return 0;
}
