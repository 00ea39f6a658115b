/* pando bench: the kinds of load; bench.h tells how they are made. */
#include "tools/pando/bench/bench.h"

#include <fcntl.h>
#include <netdb.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include "tools/pando/bench/bench_lock.h"
#include "tools/pando/bench/bench_resume.h"
#include "tools/pando/cli/app.h"
#include "tools/pando/cli/tls_options.h"
#include "tools/pando/lib/four.h"

#define OWN_ROOT "/bench"
#define FILES_BESIDE 64 /* the connections */

struct options {
	struct app *app;
	struct conf conf;
	const char *mode;
	const char *root;
	double seconds; /* negative: not given */
	double warmup;
	uint64_t count; /* 0: not given */
	uint64_t nodes;
	uint64_t fan_out;
	uint32_t read_share;
	uint32_t contenders; /* 0: not given */
	double hold_ms;
	bool keep;
	bool kept;
	bool resume;
	bool json;
	int pids[PIDS_MAX];
	unsigned pids_n;
};

struct mode {
	const char *name;
	uint64_t (*run)(const struct options *o, struct bench *b);
	uint32_t size;
	bool handshakes; /* in-flight counts handshakes: no requests wait on a connection */
};

/* ---- Options ---- */

enum {
	OPT_CONNECTIONS = OPT_OWN,
	OPT_IN_FLIGHT,
	OPT_SIZE,
	OPT_SECONDS,
	OPT_COUNT,
	OPT_RATE,
	OPT_WARMUP,
	OPT_NODES,
	OPT_READ_SHARE,
	OPT_FAN_OUT,
	OPT_ROOT,
	OPT_SESSION,
	OPT_THREADS,
	OPT_PID,
	OPT_KEEP,
	OPT_KEPT,
	OPT_CONTENDERS,
	OPT_HOLD,
	OPT_RESUME,
	OPT_VALUES,
};

static const struct opt bench_opts[] = {
	{ OPT_CONNECTIONS, "connections", "N", "number of sessions, one connection each (64; lock 8)" },
	{ OPT_IN_FLIGHT, "in-flight", "N",
		"requests in flight per connection (32); sessions, idle: handshakes" },
	{ OPT_SIZE, "size", "BYTES", "data size per node (128; create 1024, fill 100)" },
	{ OPT_SECONDS, "seconds", "S", "duration of the measurement (5); idle: time to hold" },
	{ OPT_COUNT, "count", "N", "run N operations instead (fill 1000000); watch: rounds (20)" },
	{ OPT_RATE, "rate", "N", "limit the total operations per second (unlimited)" },
	{ OPT_WARMUP, "warmup", "S", "warm-up time, not measured (1)" },
	{ OPT_NODES, "nodes", "N", "number of nodes for get, set and mixed (1000)" },
	{ OPT_READ_SHARE, "read-share", "P", "percentage of reads in mixed (70)" },
	{ OPT_FAN_OUT, "fan-out", "N", "fill: children per parent (1000)" },
	{ OPT_ROOT, "root", "PATH", "parent of all benchmark nodes (/bench)" },
	{ OPT_SESSION, "session-timeout", "MS", "session timeout to request (30000)" },
	{ OPT_THREADS, "threads", "N", "load generator threads (1)" },
	{ OPT_PID, "pid", "PID[,...]", "report CPU time and memory of these servers" },
	{ OPT_KEEP, "keep", NULL, "do not delete the nodes afterwards" },
	{ OPT_KEPT, "kept", NULL, "get, set, mixed: reuse the nodes of a run with --keep" },
	{ OPT_CONTENDERS, "contenders", "N", "lock: contenders in all (one per session)" },
	{ OPT_HOLD, "hold", "MS", "lock: how long each holder keeps the lock (0)" },
	{ OPT_RESUME, "resume", NULL, "idle: reconnect when a server fails, and count lost sessions" },
	{ OPT_VALUES, "values", "KIND", "what is written: letters, random or json (letters)" },
	{ 0 },
};

/* The option's number, or otherwise. */
static double number(const struct call *c, int id, double otherwise, double low, double high)
{
	const char *text = call_value(c, id);
	if (text == NULL)
		return otherwise;
	char *end;
	double v = strtod(text, &end);
	if (end == text || *end != 0 || !(v >= low && v <= high)) {
		fprintf(stderr, "pando bench: --%s %s: expected a number from %.0f to %.0f\n",
			bench_opts[id - OPT_OWN].name, text, low, high);
		exit(USAGE);
	}
	return v;
}

static enum value_kind value_kind(const struct call *c)
{
	const char *text = call_value(c, OPT_VALUES);
	if (text == NULL || strcmp(text, "letters") == 0)
		return VALUES_LETTERS;
	if (strcmp(text, "random") == 0)
		return VALUES_RANDOM;
	if (strcmp(text, "json") == 0)
		return VALUES_JSON;
	fprintf(stderr, "pando bench: --values %s: expected letters, random or json\n", text);
	exit(USAGE);
}

static void add_servers(struct conf *c, struct app *a)
{
	struct four *found;
	int n, r = four_find(a, &found, &n);
	app_report(a);
	if (r != OK)
		exit(r);
	if (n > SERVERS_MAX)
		die("more than %d servers", SERVERS_MAX);
	for (int i = 0; i < n; i++) {
		const struct four_target *to = &found[i].to;
		if (to->lookup_err != 0)
			die_with(NO_SERVER, "server %s: %s", to->host, gai_strerror(to->lookup_err));
		struct server *server = &c->server[c->servers++];
		memcpy(&server->address, &to->address, to->len);
		server->address_len = to->len;
		snprintf(server->host, sizeof server->host, "%.255s", to->host);
		snprintf(server->name, sizeof server->name,
			strchr(to->host, ':') != NULL ? "[%.255s]:%u" : "%.255s:%u", to->host,
			ntohs(server->address.v4.sin_port));
	}
	four_done(found, n);
}

static void add_pids(struct options *o, const char *list)
{
	char *end;
	for (const char *p = list; p != NULL && *p != 0; p = *end == ',' ? end + 1 : end) {
		long v = strtol(p, &end, 10);
		if (v <= 0 || (*end != 0 && *end != ',') || o->pids_n == PIDS_MAX) {
			fprintf(stderr, "pando bench: --pid %s: expected at most %d process ids\n",
				list, PIDS_MAX);
			exit(USAGE);
		}
		o->pids[o->pids_n++] = (int)v;
	}
}

static void read_options(struct options *o, struct app *a, const struct call *c)
{
	bool lock = strcmp(c->args[0], "lock") == 0;
	*o = (struct options){
		.app = a,
		.conf = {
			.threads = (unsigned)number(c, OPT_THREADS, 1, 1, THREADS_MAX),
			.connections = (uint32_t)number(c, OPT_CONNECTIONS, lock ? 8 : 64, 1, 1000000),
			.in_flight = (uint32_t)number(c, OPT_IN_FLIGHT, 32, 1, 65536),
			.size = (uint32_t)number(c, OPT_SIZE, UINT32_MAX, 0, 64 << 20),
			.values = value_kind(c),
			.timeout_ms = (int32_t)number(c, OPT_SESSION, 30000, 100, 1e9),
			.rate = (uint64_t)number(c, OPT_RATE, 0, 1, 1e9),
		},
		.mode = c->args[0],
		.root = call_has(c, OPT_ROOT) ? call_value(c, OPT_ROOT) : OWN_ROOT,
		.seconds = number(c, OPT_SECONDS, -1, 0.01, 1e6),
		.warmup = number(c, OPT_WARMUP, 1, 0, 1e6),
		.count = (uint64_t)number(c, OPT_COUNT, 0, 1, NODES_MAX),
		.nodes = (uint64_t)number(c, OPT_NODES, 1000, 1, NODES_MAX),
		.fan_out = (uint64_t)number(c, OPT_FAN_OUT, 1000, 1, NODES_MAX),
		.read_share = (uint32_t)(number(c, OPT_READ_SHARE, 70, 0, 100) * 10),
		.contenders = (uint32_t)number(c, OPT_CONTENDERS, 0, 1, 1000000),
		.hold_ms = number(c, OPT_HOLD, 0, 0, 1e6),
		.keep = call_has(c, OPT_KEEP) || call_has(c, OPT_KEPT),
		.kept = call_has(c, OPT_KEPT),
		.resume = call_has(c, OPT_RESUME),
		.json = a->out.json,
	};
	size_t len = strlen(o->root);
	if (o->root[0] != '/' || len < 2 || len > 200 || o->root[len - 1] == '/' ||
		strchr(o->root, '#') != NULL || strstr(o->root, "//") != NULL) {
		fprintf(stderr, "pando bench: --root %s: expected a path such as /bench\n",
			o->root);
		exit(USAGE);
	}
	if (call_has(c, OPT_PID))
		add_pids(o, call_value(c, OPT_PID));
	add_servers(&o->conf, a);
}

/* ---- What the modes share ---- */

struct path {
	char text[256];
};

/* Below a node that may be somebody else's, names are such as nobody else has. */
static struct path path_of(const struct options *o, const char *below)
{
	struct path p;
	bool plain = *below == 0 || strcmp(o->root, OWN_ROOT) == 0;
	snprintf(p.text, sizeof p.text, "%s%s%s", o->root, plain ? "" : "/bench-",
		plain ? below : below + 1);
	return p;
}

/* Requests of one type on the nodes 0 .. count - 1 of a pattern, as fast as they go, all expected
 * to succeed (or to fail with also_ok). Returns the number that failed with also_ok. */
static uint64_t each_node(const struct options *o, struct bench *b, enum req_type type,
	const char *below, uint64_t count, int32_t also_ok)
{
	struct path path = path_of(o, below);
	struct phase ph = { .share = 1000, .parents = 1, .count = count, .also_ok = also_ok };
	struct result res;
	tmpl_make_write(&ph.t[0], type, path.text, &o->conf);
	bench_run(b, &ph, NULL, 0, &res);
	tmpl_done(&ph.t[0]);
	if (res.errors != 0)
		die("%s %s: %llu of %llu replies were wrong",
			type == REQ_DELETE ? "removing" : "preparing", path.text,
			(unsigned long long)res.errors, (unsigned long long)count);
	return res.exists;
}

/* Whether there was none. */
static bool make_dir(const struct options *o, struct bench *b, const char *below)
{
	struct path path = path_of(o, below);
	struct phase ph = { .share = 1000, .parents = 1, .count = 1, .also_ok = ERR_NODE_EXISTS };
	struct result res;
	tmpl_make(&ph.t[0], REQ_CREATE, path.text, 0, false);
	bench_run(b, &ph, NULL, 0, &res);
	tmpl_done(&ph.t[0]);
	if (res.errors != 0)
		die("cannot create %s", path.text);
	return res.exists == 0;
}

/* Whether it is to go in the end: what --root names and is there already is somebody else's. */
static bool make_root(const struct options *o, struct bench *b)
{
	return make_dir(o, b, "") || strcmp(o->root, OWN_ROOT) == 0;
}

/* Somebody else's nodes may stand beside ours: the root goes only when it is empty. */
static void remove_dir(const struct options *o, struct bench *b, const char *below)
{
	each_node(o, b, REQ_DELETE, below, 1, ERR_NOT_EMPTY);
}

/* Whatever was written is now seen on every connection, also at servers that were behind: what a session wrote
 * itself it sees, and all that came before it. */
static void catch_up(const struct options *o, struct bench *b, const char *dir)
{
	struct path path = path_of(o, dir);
	struct tmpl set;
	tmpl_make(&set, REQ_SET, path.text, 0, false);
	for (unsigned i = 0; i < b->conf.threads; i++) {
		struct worker *w = &b->workers[i];
		w->quiet_since = now_ns();
		for (uint32_t k = 0; k < w->conns_n; k++)
			conn_send(w, &w->conns[k], &set);
		while (w->outstanding != 0)
			worker_turn(w, 1000);
	}
	tmpl_done(&set);
}

static void set_times(const struct options *o, struct phase *ph)
{
	ph->count = o->count;
	if (ph->count != 0)
		return;
	double seconds = o->seconds > 0 ? o->seconds : 5;
	ph->warm_ns = now_ns() + (uint64_t)(o->warmup * 1e9);
	ph->stop_ns = ph->warm_ns + (uint64_t)(seconds * 1e9);
}

static struct report report_of(const struct options *o, const char *unit)
{
	return (struct report){
		.mode = o->mode,
		.conf = &o->conf,
		.json = o->json,
		.unit = unit,
		.pids = o->pids,
		.pids_n = o->pids_n,
		.rss_before = pids_rss(o->pids, o->pids_n),
	};
}

static void report_end(struct report *r, const struct result *res)
{
	r->rss_after = pids_rss(r->pids, r->pids_n);
	report_print(r, res);
}

static void open_all(const struct options *o, struct bench *b, uint32_t extra)
{
	struct result res;
	(void)o;
	bench_open(b, extra, 32, &res);
}

/* ---- Modes ---- */

/* get, set and mixed: reads and writes at random over a fixed set of nodes. */
static uint64_t run_data(const struct options *o, struct bench *b)
{
	static const char below[] = "/data/n########";
	struct path path = path_of(o, below);
	struct phase ph = { .random = true, .nodes = o->nodes, .parents = 1 };
	struct report rep;
	struct result res;
	open_all(o, b, 0);
	bool own_root = make_root(o, b);
	make_dir(o, b, "/data");
	/* Nodes of a run before may have another size. */
	if (!o->kept && each_node(o, b, REQ_CREATE, below, o->nodes, ERR_NODE_EXISTS) != 0)
		each_node(o, b, REQ_SET, below, o->nodes, 0);
	ph.share = o->read_share;
	if (strcmp(o->mode, "mixed") != 0)
		ph.share = strcmp(o->mode, "get") == 0 ? 1000 : 0;
	tmpl_make(&ph.t[0], REQ_GET, path.text, o->conf.size, false);
	tmpl_make_write(&ph.t[1], REQ_SET, path.text, &o->conf);
	catch_up(o, b, "/data");
	rep = report_of(o, "operations");
	rep.nodes = o->nodes;
	set_times(o, &ph);
	bench_run(b, &ph, o->pids, o->pids_n, &res);
	report_end(&rep, &res);
	if (!o->keep) {
		each_node(o, b, REQ_DELETE, below, o->nodes, 0);
		remove_dir(o, b, "/data");
		if (own_root)
			remove_dir(o, b, "");
	}
	bench_close(b);
	tmpl_done(&ph.t[0]);
	tmpl_done(&ph.t[1]);
	return res.errors;
}

/* create and fill: new nodes in order, spread over `parents` directories. */
static uint64_t run_new(const struct options *o, struct bench *b, const char *dir, uint64_t parents,
	struct phase *ph)
{
	char parent[64], node[80];
	struct report rep;
	struct result res, gone;
	if (parents > PARENTS_MAX)
		parents = PARENTS_MAX;
	snprintf(parent, sizeof parent, "%s/p########", dir);
	snprintf(node, sizeof node, "%s/p0000####/n########", dir);
	struct path path = path_of(o, node);
	open_all(o, b, 0);
	bool own_root = make_root(o, b);
	make_dir(o, b, dir);
	each_node(o, b, REQ_CREATE, parent, parents, ERR_NODE_EXISTS);
	*ph = (struct phase){ .share = 1000, .parents = (uint32_t)parents };
	tmpl_make_write(&ph->t[0], REQ_CREATE, path.text, &o->conf);
	rep = report_of(o, "nodes");
	set_times(o, ph);
	bench_run(b, ph, o->pids, o->pids_n, &res);
	report_end(&rep, &res);
	tmpl_done(&ph->t[0]);
	if (!o->keep && res.errors == 0) {
		struct phase del = { .share = 1000, .parents = (uint32_t)parents, .own = true };
		tmpl_make(&del.t[0], REQ_DELETE, path.text, 0, false);
		bench_run(b, &del, NULL, 0, &gone);
		tmpl_done(&del.t[0]);
		res.errors += gone.errors;
		each_node(o, b, REQ_DELETE, parent, parents, 0);
		remove_dir(o, b, dir);
		if (own_root)
			remove_dir(o, b, "");
	}
	bench_close(b);
	return res.errors;
}

/* Under a directory of this run's own, so that what an interrupted run left is not in the way. */
static uint64_t run_create(const struct options *o, struct bench *b)
{
	struct phase ph;
	char dir[32];
	snprintf(dir, sizeof dir, "/create-%d", (int)getpid());
	return run_new(o, b, dir, 64, &ph);
}

static uint64_t run_fill(const struct options *o, struct bench *b)
{
	struct options fill = *o;
	struct phase ph;
	if (fill.count == 0)
		fill.count = 1000000;
	return run_new(&fill, b, "/fill", (fill.count + fill.fan_out - 1) / fill.fan_out, &ph);
}

/* New sessions; or those that there are, anew. */
static void open_reported(const struct options *o, struct bench *b)
{
	struct report rep = report_of(o, "sessions");
	struct result res;
	double before = pids_cpu_seconds(o->pids, o->pids_n);
	if (b->workers == NULL)
		bench_open(b, 0, o->conf.in_flight, &res);
	else
		bench_move(b, o->conf.in_flight, &res);
	res.server_cpu = pids_cpu_seconds(o->pids, o->pids_n) - before;
	report_end(&rep, &res);
}

static uint64_t run_sessions(const struct options *o, struct bench *b)
{
	open_reported(o, b);
	bench_close(b);
	return 0;
}

static void *idle_until(void *arg)
{
	struct bench *b = arg;
	bench_hold(b);
	return NULL;
}

static uint64_t run_idle(const struct options *o, struct bench *b)
{
	pthread_t hold;
	uint64_t end = o->seconds > 0 ? now_ns() + (uint64_t)(o->seconds * 1e9) : UINT64_MAX;
	open_reported(o, b);
	struct result res = { .own_cpu = -own_cpu_seconds() };
	uint64_t began = now_ns();
	resume_enable(b, o->resume);
	if (pthread_create(&hold, NULL, idle_until, b) != 0)
		die("cannot create a thread");
	/* With a time given, standard input does not matter: it may be /dev/null. */
	while (now_ns() < end) {
		struct pollfd in = { .fd = o->seconds > 0 ? -1 : STDIN_FILENO, .events = POLLIN };
		char sink[4096];
		if (poll(&in, 1, 100) > 0 && read(STDIN_FILENO, sink, sizeof sink) <= 0)
			break;
	}
	atomic_store(&b->end, true);
	pthread_join(hold, NULL);
	if (o->resume) {
		struct report rep = {
			.mode = o->mode, .conf = &o->conf, .json = o->json, .unit = "reconnections"
		};
		bench_collect(b, &res);
		resume_report(&rep, began, &res);
	}
	bench_close(b);
	return res.sessions_lost;
}

/* All sessions are at the first server. When that has gone they move to the others; if there are none, they come back
 * to it at once. */
static uint64_t run_reconnect(const struct options *o, struct bench *b)
{
	struct conf *c = &b->conf;
	c->servers = 1;
	open_all(o, b, 0);
	if (o->conf.servers > 1) {
		fprintf(stderr, "pando bench: all sessions are open; stop the first server now\n");
		bench_await_loss(b, c->timeout_ms / 3);
		c->servers = o->conf.servers - 1;
		memmove(c->server, c->server + 1, c->servers * sizeof c->server[0]);
	}
	return run_idle(o, b);
}

/* One round: every connection asks for the node with a watch, one more writes it, and the time runs
 * from that write to the last connection that has heard of it. */
static uint64_t watch_round(struct worker *w, const struct tmpl *get, const struct tmpl *set)
{
	uint32_t watchers = w->conns_n - 1;
	w->events = 0;
	w->quiet_since = now_ns();
	for (uint32_t i = 0; i < watchers; i++)
		conn_send(w, &w->conns[i], get);
	while (w->outstanding != 0)
		worker_turn(w, 1000);
	if (w->events != 0)
		die("%llu events before anything changed", (unsigned long long)w->events);
	uint64_t ns = worker_await_all(w, set);
	while (w->outstanding != 0 || w->events < watchers)
		worker_turn(w, 1000);
	if (w->events != watchers)
		die("%llu events for %u watchers", (unsigned long long)w->events, watchers);
	return ns;
}

static uint64_t run_watch(const struct options *o, struct bench *b)
{
	uint64_t rounds = o->count != 0 ? o->count : 20;
	struct path path = path_of(o, "/watched");
	struct tmpl get, set;
	struct report rep;
	struct result res = { 0 };
	b->conf.threads = 1;
	open_all(o, b, 1);
	struct worker *w = &b->workers[0];
	bool own_root = make_root(o, b);
	make_dir(o, b, "/watched");
	catch_up(o, b, "/watched");
	tmpl_make(&get, REQ_GET, path.text, 0, true);
	get.reply_len = 0;
	tmpl_make_write(&set, REQ_SET, path.text, &o->conf);
	watch_round(w, &get, &set);
	rep = report_of(o, "events");
	memset(&w->hist, 0, sizeof w->hist);
	res.own_cpu = -own_cpu_seconds();
	res.server_cpu = -pids_cpu_seconds(o->pids, o->pids_n);
	struct hist told = { 0 };
	bool timed = o->count == 0 && o->seconds > 0;
	uint64_t end = timed ? now_ns() + (uint64_t)(o->seconds * 1e9) : 0;
	do {
		uint64_t ns = watch_round(w, &get, &set);
		hist_add(&told, ns);
		res.seconds += (double)ns / 1e9;
		res.done += w->events;
	} while (timed ? now_ns() < end : told.n < rounds);
	rep.events = &w->hist;
	res.own_cpu += own_cpu_seconds();
	res.server_cpu += pids_cpu_seconds(o->pids, o->pids_n);
	res.errors = w->errors;
	res.hist = told;
	if (!o->json)
		printf("%llu rounds; from write to one event: p50 %.1f "
		       "p99 %.1f max %.1f µs; until all %u are notified:\n",
			(unsigned long long)told.n, (double)hist_at(&w->hist, 0.5) / 1e3,
			(double)hist_at(&w->hist, 0.99) / 1e3, (double)w->hist.max / 1e3,
			o->conf.connections);
	report_end(&rep, &res);
	w->errors = 0;
	if (!o->keep) {
		remove_dir(o, b, "/watched");
		if (own_root)
			remove_dir(o, b, "");
	}
	bench_close(b);
	tmpl_done(&get);
	tmpl_done(&set);
	return res.errors;
}

/* Under a name of this run's own, so that two runs do not contend with each other. */
static uint64_t run_lock(const struct options *o, struct bench *b)
{
	char name[32];
	snprintf(name, sizeof name, "/lock-%d", (int)getpid());
	struct path path = path_of(o, name);
	const struct lock_load load = { .app = o->app,
		.root = o->root,
		.path = path.text,
		.own_root = strcmp(o->root, OWN_ROOT) == 0,
		.keep = o->keep,
		.contenders = o->contenders != 0 ? o->contenders : o->conf.connections,
		.hold_ns = (uint64_t)(o->hold_ms * 1e6),
		.count = o->count,
		.warmup = o->warmup,
		.seconds = o->seconds > 0 ? o->seconds : 5 };
	struct report rep = report_of(o, "hand-offs");
	struct result res;
	bench_lock(&load, &rep, &res);
	report_end(&rep, &res);
	return res.errors;
}

static uint64_t run_probe(const struct options *o, struct bench *b)
{
	char name[32];
	snprintf(name, sizeof name, "/probe-%d", (int)getpid());
	struct path path = path_of(o, name);
	struct report rep = { .mode = o->mode, .conf = &b->conf, .json = o->json, .unit = "writes" };
	struct tmpl set;
	b->conf.connections = b->conf.threads = b->conf.in_flight = 1;
	open_all(o, b, 0);
	bool own_root = make_root(o, b);
	make_dir(o, b, name);
	tmpl_make_write(&set, REQ_SET, path.text, &o->conf);
	uint64_t failures = resume_probe(b, &set, o->seconds, &rep);
	tmpl_done(&set);
	if (!o->keep) {
		remove_dir(o, b, name);
		if (own_root)
			remove_dir(o, b, "");
	}
	bench_close(b);
	return failures;
}

/* ---- The command ---- */

static const struct mode modes[] = {
	{ "get", run_data, 128, false },
	{ "set", run_data, 128, false },
	{ "mixed", run_data, 128, false },
	{ "create", run_create, 1024, false },
	{ "fill", run_fill, 100, false },
	{ "sessions", run_sessions, 0, true },
	{ "idle", run_idle, 0, true },
	{ "reconnect", run_reconnect, 0, true },
	{ "watch", run_watch, 128, false },
	{ "lock", run_lock, 0, false },
	{ "probe", run_probe, 128, false },
	{ 0 },
};

static void raise_files(uint32_t connections, uint32_t files)
{
	struct rlimit r;
	rlim_t want = (rlim_t)files + FILES_BESIDE;
	if (getrlimit(RLIMIT_NOFILE, &r) != 0 || r.rlim_cur >= want)
		return;
	if (r.rlim_max < want)
		r.rlim_max = want; /* root may */
	r.rlim_cur = r.rlim_max;
	if (setrlimit(RLIMIT_NOFILE, &r) != 0)
		die("%u connections exceed the open file limit (ulimit -Hn)", connections);
}

/* With threads, the kernel takes 10 to 20 ms each time that it doubles its table of open files: that would be counted
 * as the server's. */
static void make_room_for_files(uint32_t files)
{
	int fd = fcntl(STDERR_FILENO, F_DUPFD, (int)files + FILES_BESIDE - 1);
	if (fd >= 0)
		close(fd);
}

static int bench(struct app *a, const struct call *c)
{
	struct options o;
	static struct bench b;
	const struct mode *m = modes;
	while (m->name != NULL && strcmp(m->name, c->args[0]) != 0)
		m++;
	if (m->name == NULL)
		return app_fail(a, USAGE,
			"%s: unknown workload; expected get, set, mixed, "
			"create, fill, sessions, idle, reconnect, watch, lock or probe",
			c->args[0]);
	read_options(&o, a, c);
	if (o.resume && m->run != run_idle)
		return app_fail(a, USAGE, "--resume is only for idle; probe writes through a failover");
	if (m->run == run_probe && (call_has(c, OPT_CONNECTIONS) || call_has(c, OPT_IN_FLIGHT) ||
					   o.count != 0 || o.conf.rate != 0 || o.pids_n != 0))
		return app_fail(a, USAGE,
			"probe takes no --connections, --in-flight, --count, --rate or --pid; set does");
	if (raw_credentials_load(a, &o.conf.credentials) != OK || tls_options_load(a, &o.conf.tls) != OK)
		return USAGE;
	if (o.conf.size == UINT32_MAX)
		o.conf.size = m->size;
	if (o.conf.values == VALUES_JSON && o.conf.size < JSON_BYTES_MIN)
		return app_fail(a, USAGE, "--values json needs a --size of at least %d", JSON_BYTES_MIN);
	if (o.conf.threads > o.conf.connections)
		o.conf.threads = o.conf.connections;
	uint32_t files = o.conf.connections * (m->run == run_lock ? LOCK_FILES_PER_SESSION : 1);
	if (m->run == run_lock)
		o.conf.threads = o.conf.in_flight = 1;
	raise_files(o.conf.connections, files);
	make_room_for_files(files);
	b.conf = o.conf;
	if (m->handshakes)
		b.conf.in_flight = 1; /* no rings of slots for connections that send nothing */
	return m->run(&o, &b) == 0 ? OK : FAILED;
}

static const struct cmd cmds[] = {
	{ "bench", "LOAD",
		"benchmark: get, set, mixed, create, fill, sessions, idle, reconnect, watch, lock, probe",
		bench_opts, bench, CMD_OFFLINE | CMD_NO_SHELL | CMD_VARIES,
		.example = "pando bench get --root /demo --connections 1 --nodes 2 --count 10 --warmup 0" },
	{ 0 },
};

const struct group group_bench = { "Benchmarks", "pando-bench", cmds, NULL };
