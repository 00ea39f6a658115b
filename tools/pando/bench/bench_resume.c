/* When a session gives up its server, and when it tries the next. */
#include "tools/pando/bench/bench_resume.h"

#include <poll.h>
#include <stdio.h>
#include <unistd.h>

enum {
	RETRY_MS = 2,    /* between attempts of the probe: the resolution of a failover's time */
	SWEEP_MS = 1000, /* of idle sessions, which would otherwise all come at once */
	TURN_MS = 100,
};

enum input { INPUT_NONE, INPUT_LINE, INPUT_END };

static const uint64_t ms_ns = 1000000;

void resume_enable(struct bench *b, bool on)
{
	uint64_t now = now_ns();
	for (struct worker *w = b->workers; w < b->workers + b->conf.threads; w++) {
		w->resumes = on;
		for (uint32_t i = 0; i < w->conns_n; i++)
			w->conns[i].heard_ns = now;
	}
}

/* A machine that vanishes closes nothing. Leaving after two thirds of the timeout leaves time for
 * more than one handshake. */
static bool is_silent(const struct worker *w, const struct conn *c)
{
	uint64_t timeout_ns = (uint64_t)w->granted_ms * ms_ns;
	return w->now > (c->up ? c->heard_ns + timeout_ns * 2 / 3 : c->opened_ns + timeout_ns / 6);
}

static void service_conn(struct worker *w, struct conn *c)
{
	if (c->fd >= 0 && is_silent(w, c))
		conn_drop(w, c);
	if (c->fd < 0 && w->now >= c->opened_ns + RETRY_MS * ms_ns)
		conn_reopen(w, c);
}

static void check_patience(struct worker *w, uint64_t since_ns)
{
	w->now = now_ns();
	if (w->now - since_ns > (uint64_t)w->conf->timeout_ms * ms_ns)
		die_with(NO_SERVER, "no server has answered for %d ms, the session timeout",
			w->conf->timeout_ms);
}

/* --- Idle sessions ----------------------------------------------------------------------------- */

void resume_some(struct worker *w, uint64_t began_ns, uint64_t *turns)
{
	uint64_t due = (w->now - began_ns) / ms_ns * w->conns_n / SWEEP_MS;
	for (; *turns < due; ++*turns)
		service_conn(w, &w->conns[*turns % w->conns_n]);
}

void resume_all(struct worker *w, uint64_t began_ns, uint64_t *turns)
{
	uint64_t asked_ns = now_ns();
	for (uint32_t i = 0; i < w->conns_n; i++)
		conn_ping(w, &w->conns[i]);
	for (const struct conn *c = w->conns; c < w->conns + w->conns_n; c++) {
		while (!c->up || c->heard_ns < asked_ns) {
			worker_turn(w, TURN_MS);
			check_patience(w, asked_ns);
			resume_some(w, began_ns, turns);
		}
	}
}

void resume_report(struct report *report, uint64_t began_ns, struct result *result)
{
	result->seconds = (double)(now_ns() - began_ns) / 1e9;
	result->own_cpu += own_cpu_seconds();
	report->resumes = true;
	report_print(report, result);
}

/* --- The probe --------------------------------------------------------------------------------- */

/* Returns the nanoseconds from the first attempt to the reply. */
static uint64_t call(struct worker *w, const struct tmpl *request)
{
	struct conn *c = w->conns;
	uint64_t began_ns = now_ns();
	bool sent = false;
	while (!sent || w->outstanding != 0) {
		if (c->up && !c->blocked && !sent) {
			conn_send(w, c, request);
			sent = true;
		}
		worker_turn(w, c->fd < 0 ? RETRY_MS : TURN_MS);
		check_patience(w, began_ns);
		service_conn(w, c);
		sent = sent && c->up;
	}
	return w->now - began_ns;
}

static enum input poll_input(void)
{
	char byte;
	if (poll(&(struct pollfd){ .fd = STDIN_FILENO, .events = POLLIN }, 1, 0) <= 0)
		return INPUT_NONE;
	if (read(STDIN_FILENO, &byte, 1) != 1)
		return INPUT_END;
	return byte == '\n' ? INPUT_LINE : INPUT_NONE;
}

/* The last request begins after the input that ends the period, which therefore covers all of an
 * outage that began in it. */
static enum input probe_period(struct worker *w, const struct tmpl *request, double seconds,
	uint64_t began_ns, struct hist *latencies)
{
	enum input input = INPUT_NONE;
	while (input == INPUT_NONE) {
		if (seconds < 0)
			input = poll_input();
		else if ((double)(now_ns() - began_ns) >= seconds * 1e9)
			input = INPUT_END;
		hist_add(latencies, call(w, request));
	}
	return input;
}

uint64_t resume_probe(
	struct bench *b, const struct tmpl *request, double seconds, struct report *report)
{
	uint64_t failures = 0;
	if (seconds < 0 && isatty(STDIN_FILENO))
		fputs("pando bench: writing; press Enter for a result, or Ctrl-D to end\n", stderr);
	resume_enable(b, true);
	for (enum input input = INPUT_NONE; input != INPUT_END;) {
		struct result result = { .own_cpu = -own_cpu_seconds() };
		struct hist latencies = { 0 };
		uint64_t began_ns = now_ns();
		input = probe_period(b->workers, request, seconds, began_ns, &latencies);
		bench_collect(b, &result);
		result.hist = latencies; /* the worker has timed only handshakes */
		result.done = latencies.n > result.errors ? latencies.n - result.errors : 0;
		resume_report(report, began_ns, &result);
		failures += result.errors + result.sessions_lost;
	}
	resume_enable(b, false);
	return failures;
}
