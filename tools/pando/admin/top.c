/* top: what the servers do, every few seconds: from the difference between two answers to mntr and cons. */
#include "tools/pando/admin/top.h"

#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <termios.h>
#include <unistd.h>

#include "common/policy/policy.h"
#include "schema/runtime/rt_array.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/admin/health.h"
#include "tools/pando/admin/top_roles.h"
#include "tools/pando/cli/layout.h"
#include "tools/pando/cli/tty.h"
#include "tools/pando/lib/cons.h"

#define MIN_CLIENT_ROWS 5

const struct opt top_opts[] = {
	{ 'd', "delay", "TIME", "refresh interval (2s)" },
	{ 'n', "count", "N", "exit after N refreshes" },
	{ 0 },
};

/* What the servers said at one time. */
struct look {
	struct four *mntr, *cons;
	int n, cons_n;
	int64_t at_ms;
};

static int look(struct app *a, struct look *ret)
{
	*ret = (struct look){ .at_ms = app_now() };
	int r = four_ask_figures(a, "mntr", NULL, &ret->mntr, &ret->n);
	bool hides_roles = false;
	for (int i = 0; i < ret->n; i++)
		hides_roles |= four_number(&ret->mntr[i], "zk_pando_access_mode") == (int)POLICY_ENFORCE;
	if (r != OK)
		return r;
	/* A login for each refresh fills the audit log and waits for a quorum. Accounts alone are not worth that. */
	if (!hides_roles)
		return four_ask(a, "cons", ret->mntr, &ret->cons, &ret->cons_n);
	r = four_repeat_with_login(a, "mntr", ret->mntr);
	return r == OK ? four_ask_sessions(a, ret->mntr, &ret->cons, &ret->cons_n) : r;
}

static void look_done(struct look *l)
{
	four_done(l->mntr, l->n);
	four_done(l->cons, l->cons_n);
	*l = (struct look){ 0 };
}

/* A client, and how many requests it has made. */
struct client {
	char address[CONS_CLIENT_SIZE], session[40];
	const char *server;
	double requests, rate;
	char roles[CONS_ROLES_SIZE]; /* that have limits; empty for none */
	char account[POLICY_NAME_MAX + 1];
	bool has_old_password;
	double delay_ms;
	double held_percent; /* of the time, by those */
};

/* How much a counter has grown a second. Nobody knows it of a server that did not answer before, or has begun anew. */
static double rate(const struct four *old, const struct four *now, const char *key, double seconds)
{
	double grown = four_number(now, key) - four_number(old, key);
	return old->answer.len == 0 || grown < 0 ? 0 : grown / seconds;
}

/* The callers of the HTTP ports are known by their host alone. */
static struct client client_of(const struct cons_line *line, const char *server)
{
	struct client x = { .session = "http",
		.server = server,
		.has_old_password = line->has_old_password,
		.requests = (double)line->received,
		.delay_ms = (double)line->delay_ms };
	memcpy(x.address, line->client, sizeof x.address);
	memcpy(x.roles, line->roles, sizeof x.roles);
	memcpy(x.account, line->account, sizeof x.account);
	char *port = strrchr(x.address, ':');
	if (!line->is_http)
		snprintf(x.session, sizeof x.session, "0x%llx", (unsigned long long)line->session_id);
	else if (port != NULL)
		*port = '\0';
	return x;
}

static int by_name(const void *a, const void *b)
{
	const struct client *x = a, *y = b;
	return strcmp(x->address, y->address) ?: strcmp(x->session, y->session);
}

/* One server's clients, by name and each once; *ret is for rt_free. */
static size_t read_clients(const struct four *cons, struct client **ret)
{
	struct client *all = NULL;
	size_t n = 0, kept = 0;
	struct cons_line line;
	for (size_t at = 0; cons_next(cons, &at, &line);) {
		if (line.has_session || line.is_http) {
			all = rt_array_grow(all, n, sizeof *all);
			all[n++] = client_of(&line, cons->server);
		}
	}
	if (n > 0)
		qsort(all, n, sizeof *all, by_name);
	for (size_t i = 0; i < n; i++) {
		if (kept == 0 || by_name(&all[kept - 1], &all[i]) != 0) {
			all[kept++] = all[i];
			continue;
		}
		all[kept - 1].requests += all[i].requests;
		all[kept - 1].delay_ms += all[i].delay_ms;
		if (all[i].roles[0] != '\0')
			memcpy(all[kept - 1].roles, all[i].roles, sizeof all->roles);
	}
	*ret = all;
	return kept;
}

/* before: NULL for a new client. */
static void set_rates(struct client *x, const struct client *before, double seconds)
{
	double requests = x->requests - (before != NULL ? before->requests : 0);
	double ms = x->delay_ms - (before != NULL ? before->delay_ms : 0);
	x->rate = requests > 0 ? requests / seconds : 0;
	x->held_percent = ms <= 0 ? 0 : ms < 1000 * seconds ? ms / 10 / seconds : 100;
}

static int by_rate(const void *a, const void *b)
{
	const struct client *x = a, *y = b;
	int held = (y->held_percent > 0) - (x->held_percent > 0);
	return held != 0 ? held : (x->rate < y->rate) - (x->rate > y->rate);
}

/* The clients of all servers, those held back and the busiest first; *ret is for rt_free. */
static size_t clients(
	const struct look *old, const struct look *now, double seconds, struct client **ret)
{
	size_t n = 0;
	*ret = NULL;
	for (int i = 0; i < now->cons_n; i++) {
		struct client *before, *all;
		size_t known = read_clients(&old->cons[i], &before);
		size_t count = read_clients(&now->cons[i], &all);
		for (size_t k = 0; k < count; k++) {
			const struct client *same =
				known > 0 ? bsearch(&all[k], before, known, sizeof *all, by_name) : NULL;
			if (old->cons[i].answer.len > 0)
				set_rates(&all[k], same, seconds);
			*ret = rt_array_grow(*ret, n, sizeof *all);
			(*ret)[n++] = all[k];
		}
		rt_free(before);
		rt_free(all);
	}
	if (n > 0)
		qsort(*ret, n, sizeof **ret, by_rate);
	return n;
}

/* Whether a pandod says why it does not serve. */
static bool has_reason(const struct four *mntr)
{
	char text[2];
	four_field(mntr, "zk_pando_reason", text, sizeof text);
	return *text != 0;
}

static void server_row(
	struct out *o, const struct look *before, const struct look *at, int i, double seconds)
{
	const struct four *old = &before->mntr[i], *now = &at->mntr[i];
	struct health_server s = { .lag = -1 };
	char nodes[32], data[32], lag[24] = "-";
	out_fmt(o, "%-22s \t", now->server);
	if (now->answer.len == 0 || four_not_serving(now)) {
		out_in(o, RED, now->answer.len == 0 ? now->trouble : "not serving");
		out_char(o, '\n');
		return;
	}
	health_of_mntr(at->mntr, at->n, now, &s);
	if (s.lag >= 0)
		snprintf(lag, sizeof lag, "%lld", (long long)s.lag);
	text_count(nodes, (uint64_t)four_number(now, "zk_znode_count"));
	text_bytes(data, (uint64_t)four_number(now, "zk_approximate_data_size"));
	out_fmt(o, "%-10s\t %6s\t %9.0f\t %9.0f\t %8.2f\t %7.0f\t %6.0f\t %8.0f\t %11s\t %9s\n", s.mode, lag,
		rate(old, now, "zk_packets_received", seconds),
		rate(old, now, "zk_packets_sent", seconds), four_number(now, "zk_avg_latency"),
		four_number(now, "zk_outstanding_requests"),
		four_number(now, "zk_num_alive_connections"), four_number(now, "zk_watch_count"),
		nodes, data);
}

static void client_row(struct out *o, const struct client *x, bool has_roles, bool has_accounts)
{
	out_fmt(o, "%-22s\t %-20s\t %9.0f\t %12.0f\t  %-*s", x->address, x->session, x->rate, x->requests,
		x->roles[0] != '\0' ? 22 : 0, x->server);
	if (x->roles[0] != '\0') {
		out_fmt(o, has_roles ? "\t %4.0f%%\t  " : " %4.0f%%  ", x->held_percent);
		out_shown(o, x->roles, strlen(x->roles));
	} else if (has_roles) {
		out_str(o, "\t\t");
	}
	if (has_accounts) {
		out_str(o, "\t  ");
		cons_show_account(o, x->account, x->has_old_password);
	}
	out_char(o, '\n');
}

static void show(struct app *a, const struct look *old, const struct look *now, int rows)
{
	struct out *o = &a->out;
	double seconds = (double)(now->at_ms - old->at_ms) / 1000;
	struct client *all;
	size_t n = clients(old, now, seconds > 0 ? seconds : 1, &all);
	seconds = seconds > 0 ? seconds : 1;
	struct out table = layout_table_begin(o);
	out_colour(&table, BOLD);
	out_fmt(&table, "%-22s\t %-10s\t %6s\t %9s\t %9s\t %8s\t %7s\t %6s\t %8s\t %11s\t %9s\n", "SERVER", "MODE",
		"LAG", "IN/s", "OUT/s", "LAT ms", "WAITING", "CONNS", "WATCHES", "NODES", "DATA");
	out_colour(&table, PLAIN);
	for (int i = 0; i < now->n; i++)
		server_row(&table, old, now, i, seconds);
	layout_table_end(o, &table, "l0 l0 r7 r9 r1 r8 r6 r5 r3 r4 r2", false);
	int role_lines = top_roles_show(o, old->mntr, now->mntr, now->n, seconds);
	rows = rows - role_lines > MIN_CLIENT_ROWS ? rows - role_lines : MIN_CLIENT_ROWS;
	out_char(o, '\n');
	table = layout_table_begin(o);
	out_colour(&table, BOLD);
	bool has_accounts = false;
	for (size_t i = 0; i < n; i++)
		has_accounts |= all[i].account[0] != '\0';
	out_fmt(&table, "%-22s\t %-20s\t %9s\t %12s\t  %s%s\n", "CLIENT", "SESSION", "IN/s", "REQUESTS",
		role_lines > 0 ? "SERVER\t                  HELD\t  ROLES" : "SERVER",
		has_accounts ? "\t  ACCOUNT" : "");
	out_colour(&table, PLAIN);
	for (size_t i = 0; i < n && (int)i < rows; i++)
		client_row(&table, &all[i], role_lines > 0, has_accounts);
	char columns[32];
	(void)snprintf(columns, sizeof columns, "l0 l5 r0 r1 l2%s%s", role_lines > 0 ? " r4 l3" : "",
		has_accounts ? " l1" : "");
	layout_table_end(o, &table, columns, false);
	for (int i = 0; i < now->cons_n; i++)
		if (now->cons[i].answer.len == 0 && now->mntr[i].answer.len > 0)
			out_fmt(o, "%s: %s\n", now->cons[i].server, now->cons[i].trouble);
	rt_free(all);
}

static void show_json(struct app *a, const struct look *old, const struct look *now)
{
	struct out *o = &a->out;
	double seconds = (double)(now->at_ms - old->at_ms) / 1000;
	for (int i = 0; i < now->n; i++) {
		const struct four *f = &now->mntr[i];
		struct health_server s = { .lag = -1 };
		health_of_mntr(now->mntr, now->n, f, &s);
		js_open(o, '{');
		js_put_str(o, "server", f->server);
		js_put_bool(
			o, "serves", f->answer.len > 0 && !four_not_serving(f) && !has_reason(f));
		if (f->answer.len > 0) {
			js_put_str(o, "mode", s.mode);
			if (s.lag >= 0)
				js_put_i64(o, "lag", s.lag);
			js_key(o, "requestsPerSecond");
			js_real(o,
				rate(&old->mntr[i], f, "zk_packets_received",
					seconds > 0 ? seconds : 1),
				1);
			js_key(o, "latencyMs");
			js_real(o, four_number(f, "zk_avg_latency"), 3);
			js_put_i64(o, "outstanding",
				(int64_t)four_number(f, "zk_outstanding_requests"));
			js_put_i64(o, "connections",
				(int64_t)four_number(f, "zk_num_alive_connections"));
			js_put_i64(o, "watches", (int64_t)four_number(f, "zk_watch_count"));
			js_put_i64(o, "nodes", (int64_t)four_number(f, "zk_znode_count"));
			top_roles_json(o, &old->mntr[i], f, seconds > 0 ? seconds : 1);
		} else {
			js_put_str(o, "error", f->trouble);
		}
		js_close(o, '}');
		js_end(o);
	}
}

/* Waits for the next look; false when q was pressed or Ctrl-C. */
static bool pause_for(int64_t ms, bool keys)
{
	int64_t end = app_now() + ms;
	for (int64_t left = ms; left > 0 && !app_interrupted(); left = end - app_now()) {
		struct pollfd in = { .fd = keys ? STDIN_FILENO : -1, .events = POLLIN };
		char key;
		if (keys && tty_needs_redraw())
			return true;
		if (poll(&in, 1, (int)left) > 0) {
			if (read(STDIN_FILENO, &key, 1) != 1)
				keys = false;
			else if (key == 'q' || key == 'Q' || key == 4)
				return false;
			else
				return true; /* any other key looks at once */
		}
	}
	return !app_interrupted();
}

static bool same_servers(const struct look *a, const struct look *b)
{
	bool same = a->n == b->n;
	for (int i = 0; same && i < a->n; i++)
		same = strcmp(a->mntr[i].server, b->mntr[i].server) == 0;
	return same;
}

static int looks(struct app *a, int64_t delay_ms, int64_t count, bool live)
{
	struct look old, now;
	int r = look(a, &old);
	bool go_on = r == OK && pause_for(delay_ms < 500 ? delay_ms : 500, live);
	while (go_on && count-- > 0) {
		r = look(a, &now);
		if (r != OK)
			break;
		/* When a name's addresses have changed, the rates begin again. */
		const struct look *base = same_servers(&old, &now) ? &old : &now;
		if (live)
			out_control(&a->out, "\033[H\033[2J");
		if (a->out.json)
			show_json(a, base, &now);
		else
			show(a, base, &now, live ? out_rows(&a->out) - now.n - 5 : 10);
		if (live)
			out_in(&a->out, DIM, "\nq quits; any other key refreshes");
		if (out_flush(&a->out) != 0)
			count = 0;
		look_done(&old);
		old = now;
		go_on = count > 0 && pause_for(delay_ms, live);
	}
	look_done(&old);
	return r;
}

int top(struct app *a, const struct call *c)
{
	int64_t delay_ms = 2000, count = INT64_MAX;
	const char *delay = call_value(c, 'd'), *times = call_value(c, 'n');
	if (delay != NULL && (!duration_parse(delay, 1000, &delay_ms) || delay_ms < 100))
		return app_fail(a, USAGE,
			"-d %s: expected a duration of at least 100ms, such as 5s", delay);
	if (times != NULL && !text_number(times, 1, INT64_MAX, &count))
		return app_fail(a, USAGE, "-n %s: expected a number of refreshes", times);
	struct termios old, raw;
	/* A single frame would vanish with the alternate screen. */
	bool live = count > 1 && a->out.terminal && !a->out.json &&
		    tcgetattr(STDIN_FILENO, &old) == 0;
	if (live) {
		raw = old;
		raw.c_lflag &= ~(tcflag_t)(ICANON | ECHO);
		tcsetattr(STDIN_FILENO, TCSANOW, &raw);
		/* a screen of its own, without a cursor, whose lines do not wrap */
		tty_enter(&old, "\033[?1049h\033[?25l\033[?7l", "\033[?7h\033[?25h\033[?1049l");
	}
	int r = looks(a, delay_ms, count, live);
	if (live) {
		out_flush(&a->out);
		tty_leave();
	}
	if (r == OK && app_interrupted())
		return INTERRUPTED;
	return r;
}
