#include "daemon/admin/admin_monitor.h"

#include <errno.h>
#include <event2/event.h>
#include <stdcountof.h>
#include <stdlib.h>

#include "daemon/admin/admin_commands.h"
#include "daemon/admin/admin_health.h"
#include "daemon/admin/admin_stream.h"
#include "daemon/os/os_clock.h"
#include "daemon/os/os_json.h"
#include "daemon/os/os_say.h"
#include "schema/disk_gen.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_list.h"
#include "schema/runtime/rt_mem.h"

#define PAUSE_FACTOR 3
#define PAUSE_MAX_US 2000000
#define LIST_SHARE 8 /* of httpMaxBufferBytes for what each thread copies of a list */
#define TEXT_BYTES 65536
#define JSON_TYPE "application/json"

enum query_kind { QUERY_PROMETHEUS, QUERY_METRICS_JSON, QUERY_COMMAND };

struct query {
	enum query_kind kind;
	const struct command *command;
	struct command_page page;
	bool without_clients;
	bool only_own; /* known once its report is made */
	/* Set if the reply depends on who asks. Its request owns it. */
	const struct http_caller *caller;
};

struct waiter {
	struct rt_list link;
	struct http_request *req;
	struct query query;
	struct hidden_roles hidden_roles; /* known once its report is made */
};

struct monitor {
	struct monitor_source source;
	struct http_server *server;
	bool started;
	struct rt_list waiting; /* for a later gathering */
	struct rt_list served;  /* by the one under way */
	bool gathering;
	struct query query; /* of that gathering */
	int64_t began_us;
	struct event *pause, *patience;
	struct say_limiter refused;
};

static bool same_query(const struct query *a, const struct query *b)
{
	return a->kind == b->kind && a->command == b->command && a->page.from == b->page.from &&
	       a->page.limit == b->page.limit && a->without_clients == b->without_clients &&
	       a->caller == b->caller;
}

static size_t buffer_bytes(const struct monitor *m) { return http_buffer_limit(m->server); }

static void set_timer(struct event *timer, int64_t us)
{
	evtimer_add(timer, &((struct timeval){ .tv_sec = us / 1000000, .tv_usec = us % 1000000 }));
}

static void put_identity(struct rt_buf *out, struct rt_slice scheme, struct rt_slice id)
{
	struct disk_identity identity = { scheme, id };
	size_t bytes = disk_identity_size(&identity);
	uint8_t *room = rt_buf_grow(out, bytes);
	ASSERT(room != NULL);
	struct rt_writer writer = rt_writer_of(room, bytes);
	disk_identity_encode(&writer, &identity);
}

/* A password counts only if it has been checked, which cannot be done on every port, or without a quorum. Otherwise the
 * caller has its address and certificate, as for a four-letter command. Initialises *ret_encoded. */
static struct rt_vec identities_of(
	const struct monitor *m, const struct http_caller *caller, struct rt_buf *ret_encoded)
{
	rt_buf_init(ret_encoded, TEXT_BYTES);
	if (caller->login.count > 0)
		return m->source.login_identities(m->source.arg, caller, ret_encoded);
	put_identity(ret_encoded, rt_slice_str("ip"), rt_slice_str(caller->address));
	for (size_t i = 0; i < caller->identity_count; i++)
		put_identity(ret_encoded, caller->identities[i].scheme, caller->identities[i].id);
	return (struct rt_vec){ .p = ret_encoded->p,
		.bytes = (uint32_t)ret_encoded->len,
		.count = (int32_t)caller->identity_count + 1 };
}

/* ---- Replies ---- */

/* Takes over the reference. */
static struct shared_reply *render_error(int status, json_t *error)
{
	struct layout layout;
	layout_init(&layout, SIZE_MAX);
	layout_print(&layout, error);
	return shared_reply_new(status, JSON_TYPE, &layout);
}

/* `complete` is false if a list did not fit its buffer. */
static struct shared_reply *render(const struct monitor *m, const struct query *query,
	struct admin_report *report, struct rt_slice captured, bool complete)
{
	const char *type = JSON_TYPE;
	struct layout layout;
	layout_init(&layout, buffer_bytes(m) / 2);
	report->http = http_server_stats(m->server);
	if (query->kind == QUERY_PROMETHEUS) {
		type = "text/plain; version=0.0.4; charset=utf-8";
		metrics_print_prometheus(report, &layout.text);
	} else if (query->kind == QUERY_METRICS_JSON) {
		os_json_write(metrics_json(report), OS_JSON_UTF8, &layout.text);
		rt_buf_char(&layout.text, '\n');
	} else if (complete) {
		struct command_input input = { report, captured, query->page, &layout,
			query->only_own };
		layout_print(&layout, command_run(query->command, &input));
	}
	if (query->command == NULL || (complete && layout_fits(&layout)))
		return shared_reply_new(200, type, &layout);

	layout_done(&layout);
	return render_error(500,
		command_error(query->command->name,
			"The reply is too long; raise httpMaxBufferBytes or memoryBudgetBytes."));
}

static void send_once(struct http_request *req, struct shared_reply *reply)
{
	shared_reply_send(reply, req);
	shared_reply_release(reply);
}

/* Removes the first waiter and returns its request; NULL if there is none. */
static struct http_request *take_request(struct rt_list *waiters)
{
	if (rt_list_empty(waiters))
		return NULL;
	struct waiter *waiter = rt_list_entry(waiters->next, struct waiter, link);
	struct http_request *req = waiter->req;
	rt_list_remove(&waiter->link);
	rt_free(waiter);
	return req;
}

static void fail_all(struct monitor *m)
{
	rt_list_move(&m->served, &m->waiting);
	for (struct http_request *req; (req = take_request(&m->served)) != NULL;)
		http_reply_error(req,
			&(struct http_error){ .status = 503,
				.code = "stalled",
				.message = "an I/O thread has not answered within httpTimeoutMs",
				.remedy = "try again, and see /livez and the server's log" });
}

/* ---- Gathering ---- */

static void gather(struct monitor *m, const struct query *query)
{
	m->query = *query;
	m->began_us = run_now_us();
	rt_list_each (&m->waiting, link, next) {
		if (same_query(&rt_list_entry(link, struct waiter, link)->query, &m->query)) {
			rt_list_remove(link);
			rt_list_append(&m->served, link);
		}
	}
	m->gathering = true;
	bool with_clients = m->query.command != NULL && !m->query.without_clients;
	set_timer(m->patience, m->source.conf->http.timeout_ms * 1000);
	m->source.gather(m->source.arg, with_clients ? m->query.command->part : NULL,
		buffer_bytes(m) / LIST_SHARE);
}

static bool idle(const struct monitor *m)
{
	return m->started && !m->gathering && !evtimer_pending(m->pause, NULL);
}

static void gather_next(struct monitor *m)
{
	if (idle(m) && !rt_list_empty(&m->waiting))
		gather(m, &rt_list_entry(m->waiting.next, struct waiter, link)->query);
}

static void on_pause_over(evutil_socket_t fd, short what, void *m) { gather_next(m); }
static void on_patience_over(evutil_socket_t fd, short what, void *m) { fail_all(m); }

static void find_hidden_roles(struct monitor *m, const struct admin_report *report)
{
	rt_list_each (&m->served, link, next) {
		struct waiter *waiter = rt_list_entry(link, struct waiter, link);
		const struct http_caller *caller = http_caller(waiter->req);
		AUTO(rt_buf_done) struct rt_buf encoded = { 0 };
		waiter->hidden_roles =
			viewer_hidden_roles(report, identities_of(m, caller, &encoded));
	}
}

/* Answers the first of the served callers, and all that see the same roles. */
static void answer_alike(
	struct monitor *m, struct admin_report *report, struct rt_slice captured, bool complete)
{
	struct rt_list alike;
	rt_list_init(&alike);
	report->hidden_roles = rt_list_entry(m->served.next, struct waiter, link)->hidden_roles;
	rt_list_each (&m->served, link, next) {
		if (memcmp(&rt_list_entry(link, struct waiter, link)->hidden_roles,
			    &report->hidden_roles, sizeof report->hidden_roles) == 0) {
			rt_list_remove(link);
			rt_list_append(&alike, link);
		}
	}
	struct shared_reply *reply = render(m, &m->query, report, captured, complete);
	for (struct http_request *req; (req = take_request(&alike)) != NULL;)
		shared_reply_send(reply, req);
	/* NOLINTNEXTLINE(clang-analyzer-core.StackAddressEscape): the loop has emptied `alike` */
	shared_reply_release(reply);
}

static void answer_served(struct monitor *m)
{
	const struct command *command = m->query.command;
	struct admin_report report;
	AUTO(rt_buf_done) struct rt_buf captured = { 0 };
	rt_buf_init(&captured, buffer_bytes(m) / LIST_SHARE);
	(void)m->source.lock_tree(m->source.arg);
	m->source.report(m->source.arg, true, &report);
	struct rt_buf identities;
	rt_buf_init(&identities, 0);
	struct viewer viewer = { .lacks_login = true };
	if (m->query.caller != NULL && !rt_list_empty(&m->served))
		viewer = viewer_of(report.conf, report.state,
			identities_of(m, m->query.caller, &identities), false);
	report.viewer = &viewer;
	m->query.only_own = viewer.only_own;
	if (command != NULL && command->capture != NULL)
		command->capture(&report, m->query.page, &captured);
	find_hidden_roles(m, &report);
	report.tree = admin_tree_of(&report);
	report.state = NULL;
	report.viewer = NULL;
	rt_buf_done(&identities);
	m->source.unlock_tree(m->source.arg);
	bool complete = !captured.overflow;
	for (uint32_t i = 0; i < report.shard_count; i++)
		complete = complete && !report.lines[i].overflow;
	while (!rt_list_empty(&m->served))
		answer_alike(m, &report, rt_slice_of(captured.p, captured.len), complete);
}

void monitor_gathered(struct monitor *m)
{
	if (!rt_list_empty(&m->served))
		answer_served(m);
	m->gathering = false;
	evtimer_del(m->patience);
	int64_t pause_us = PAUSE_FACTOR * (run_now_us() - m->began_us);
	set_timer(m->pause, pause_us < PAUSE_MAX_US ? pause_us : PAUSE_MAX_US);
}

static void submit(struct monitor *m, struct http_request *req, struct query query)
{
	if (!m->started) {
		struct admin_report report;
		m->source.report(m->source.arg, false, &report);
		/* The server may be serving already, but this thread cannot read its figures yet. */
		if (report.status.not_serving == NULL)
			report.status.not_serving = "the server is starting";
		report.status.may_read = false;
		send_once(req, render(m, &query, &report, (struct rt_slice){ 0 }, true));
		return;
	}
	struct waiter *waiter = rt_alloc(sizeof *waiter);
	*waiter = (struct waiter){ .req = req, .query = query };
	rt_list_append(&m->waiting, &waiter->link);
	if (m->gathering && !evtimer_pending(m->patience, NULL))
		fail_all(m);
	gather_next(m);
}

/* ---- Who may see paths and sessions ---- */

static void audit_refusal(const struct monitor *m, const struct http_caller *caller,
	const struct word *word, const char *reason, bool dry_run)
{
	AUTO(rt_buf_done) struct rt_buf encoded = { 0 };
	audit_record(&m->source.audit,
		&(struct audit_event){ .kind = dry_run ? AUDIT_DRY_RUN : AUDIT_DENIED,
			.operation = word->name,
			.reason = reason,
			.identities = identities_of(m, caller, &encoded),
			.http = true });
}

static bool has_monitor_right(
	struct monitor *m, const struct http_caller *caller, const struct word *word)
{
	AUTO(rt_buf_done) struct rt_buf encoded = { 0 };
	struct rt_vec identities = identities_of(m, caller, &encoded);
	const struct state *tree = m->source.lock_tree(m->source.arg);
	enum policy_verdict verdict = access_to_monitor(state_policy(tree), identities);
	m->source.unlock_tree(m->source.arg);
	if (verdict == POLICY_ALLOWED)
		return true;
	bool refused = verdict == POLICY_REFUSED;
	audit_refusal(m, caller, word, "role", !refused);
	atomic_fetch_add(refused ? m->source.refused : m->source.would_refuse, 1);
	say_limited(&m->refused, run_now_ms(), RUN_CONF_WARN,
		"%s: access %s: an HTTP command that shows paths, sessions or the digest needs the monitor right",
		caller->name, refused ? "refused" : "would be refused");
	return !refused;
}

static bool needs_login(struct monitor *m, const struct http_caller *caller)
{
	const char *schemes = run_conf_required_schemes(m->source.conf);
	/* A login has passed the client port's own check. */
	if (schemes == NULL || caller->login.count > 0 ||
		(caller->identity_count > 0 && strstr(schemes, "x509") != NULL))
		return false;
	AUTO(rt_buf_done) struct rt_buf encoded = { 0 };
	struct rt_vec identities = identities_of(m, caller, &encoded);
	const struct state *tree = m->source.lock_tree(m->source.arg);
	bool sees_all = viewer_of(m->source.conf, tree, identities, true).sees_all;
	m->source.unlock_tree(m->source.arg);
	return !sees_all;
}

static bool may_own_sessions(struct monitor *m, const struct http_caller *caller)
{
	AUTO(rt_buf_done) struct rt_buf encoded = { 0 };
	return caller_of(identities_of(m, caller, &encoded)).is_named;
}

/* Why the caller could not run the command's four-letter one; NULL if it could. */
static const char *refusal(struct monitor *m, const struct http_caller *caller,
	const struct command *command, const struct word *word)
{
	const struct run_conf *conf = m->source.conf;
	if (!words_allowed(word, conf)) {
		audit_refusal(m, caller, word, "whitelist", false);
		return "Its four-letter command is not in 4lw.commands.whitelist.";
	}
	if (run_conf_needs_certificates(conf) && caller->identity_count == 0) {
		audit_refusal(m, caller, word, "login_required", false);
		return "It needs a client certificate, as the client port does; use httpsAddress.";
	}
	/* before the start there is no policy, and no path or session to show */
	if (m->started && words_reveal(word) != WORD_REVEALS_NOTHING &&
		!(commands_list_own(command) && may_own_sessions(m, caller)) &&
		!has_monitor_right(m, caller, word))
		return "No role of this caller has the monitor right.";
	if (m->started && words_reveal(word) != WORD_REVEALS_NOTHING && needs_login(m, caller)) {
		audit_refusal(m, caller, word, "login_required", false);
		return "It needs a login, because this server requires one, or its four-letter "
		       "command in 4lw.commands.whitelist.";
	}
	return NULL;
}

/* ---- Routes ---- */

static void bad_query(struct http_request *req, const char *remedy)
{
	http_reply_error(
		req, &(struct http_error){ .status = 400,
			     .code = "bad_parameter",
			     .message = "a query parameter has a value that it cannot have",
			     .remedy = remedy });
}

static void serve_metrics(struct http_request *req, void *m)
{
	const char *format = http_query(req, "format");
	if (format == NULL || strcmp(format, "prometheus") == 0)
		submit(m, req, (struct query){ .kind = QUERY_PROMETHEUS });
	else if (strcmp(format, "json") == 0)
		submit(m, req, (struct query){ .kind = QUERY_METRICS_JSON });
	else
		bad_query(req, "use format=json or format=prometheus");
}

/* Leaves *inout as it is if the parameter is absent. */
static bool query_number(
	const struct http_request *req, const char *name, int base, uint64_t *inout)
{
	const char *text = http_query(req, name);
	char *end;
	if (text == NULL)
		return true;
	errno = 0;
	*inout = strtoull(text, &end, base);
	return errno == 0 && end != text && *end == '\0' && strpbrk(text, "+- \t") == NULL;
}

static bool parse_page(const struct http_request *req, struct command_page *ret)
{
	uint64_t from = (uint64_t)INT64_MIN, limit = COMMAND_PAGE_DEFAULT;
	bool good = query_number(req, "from", 16, &from) && query_number(req, "limit", 10, &limit);
	*ret = (struct command_page){ (int64_t)from, (uint32_t)limit };
	return good && limit >= 1 && limit <= COMMAND_PAGE_MAX;
}

static void serve_index(struct http_request *req)
{
	AUTO(rt_buf_done) struct rt_buf page = { .max = TEXT_BYTES };
	commands_print_index(&page);
	http_reply(req, 200, "text/html; charset=utf-8", rt_buf_view(&page));
}

static void serve_command(struct http_request *req, void *m)
{
	const char *name = http_subpath(req) + (http_subpath(req)[0] == '/');
	struct query query = { .kind = QUERY_COMMAND, .command = commands_find(name) };
	if (*name == '\0') {
		serve_index(req);
		return;
	}
	if (query.command == NULL) { /* with 200, as in ZooKeeper */
		send_once(req, render_error(200, command_unknown(name)));
		return;
	}
	if (!parse_page(req, &query.page)) {
		bad_query(
			req, "give from as a session id in hexadecimal, and limit from 1 to 10000");
		return;
	}
	const struct word *word = query.command->word != NULL ? words_find(query.command->word)
							      : NULL;
	const char *why = word != NULL ? refusal(m, http_caller(req), query.command, word) : NULL;
	query.without_clients = why != NULL;
	if (word != NULL && query.command->capture != NULL)
		query.caller = http_caller(req);
	if (why != NULL && words_reveal(word) != WORD_REVEALS_CLIENTS)
		send_once(req, render_error(403, command_error(query.command->name, why)));
	else
		submit(m, req, query);
}

static int64_t ms_since(int64_t since_us)
{
	return since_us != 0 ? (run_now_us() - since_us) / 1000 : 0;
}

/* Never waits for another thread. */
static void serve_health(struct monitor *m, struct http_request *req,
	json_t *(*judge)(const struct health *health, bool *ret_ok))
{
	struct node_status status;
	m->source.status(m->source.arg, &status);
	struct health health = { .status = &status,
		.audit_unavailable = m->source.audit_unavailable(m->source.arg),
		.started = m->started,
		.core_iteration_ms = ms_since(atomic_load(m->source.iteration_began_us)),
		.io_wait_ms = ms_since(m->started ? m->source.oldest_shard_us(m->source.arg) : 0) };
	bool ok;
	json_t *verdict = judge(&health, &ok);
	http_reply_json(req, ok ? 200 : 503, verdict);
}

static void serve_livez(struct http_request *req, void *m) { serve_health(m, req, health_live); }
static void serve_readyz(struct http_request *req, void *m) { serve_health(m, req, health_ready); }

struct monitor *monitor_new(const struct monitor_source *source, struct http_server *server)
{
	static const struct http_route routes[] = {
		{ .prefix = "/metrics",
			.handler = serve_metrics,
			.exact = true,
			.scraped = true,
			.takes_login = true },
		{ .prefix = "/livez", .handler = serve_livez, .exact = true, .any_host = true },
		{ .prefix = "/readyz", .handler = serve_readyz, .exact = true, .any_host = true },
		{ .prefix = "/commands", .handler = serve_command, .takes_login = true },
	};
	struct monitor *m = rt_alloc(sizeof *m);
	*m = (struct monitor){ .source = *source, .server = server };
	rt_list_init(&m->waiting);
	rt_list_init(&m->served);
	m->pause = evtimer_new(http_event_base(server), on_pause_over, m);
	m->patience = evtimer_new(http_event_base(server), on_patience_over, m);
	if (m->pause == NULL || m->patience == NULL)
		rt_panic(__FILE__, __LINE__, "out of memory");
	for (size_t i = 0; i < countof(routes); i++) {
		struct http_route route = routes[i];
		route.methods = HTTP_GET;
		route.monitoring = true;
		route.arg = m;
		http_add_route(server, &route);
	}
	return m;
}

void monitor_started(struct monitor *m) { m->started = true; }
bool monitor_busy(const struct monitor *m) { return m->gathering; }
void monitor_stop(struct monitor *m) { fail_all(m); }

void monitor_free(struct monitor *m)
{
	if (m == NULL)
		return;
	event_free(m->pause);
	event_free(m->patience);
	rt_free(m);
}
