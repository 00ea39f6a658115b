/* status, sessions, ephemerals: servers, and who uses them. */
#include <stdlib.h>
#include <string.h>

#include "schema/runtime/rt_mem.h"
#include "tools/pando/admin/doctor.h"
#include "tools/pando/admin/end_session.h"
#include "tools/pando/admin/health.h"
#include "tools/pando/admin/links.h"
#include "tools/pando/admin/mismatch.h"
#include "tools/pando/admin/top.h"
#include "tools/pando/admin/voters.h"
#include "tools/pando/admin/watchers.h"
#include "tools/pando/cli/groups.h"
#include "tools/pando/cli/keyspace_list.h"
#include "tools/pando/cli/layout.h"
#include "tools/pando/lib/cons.h"
#include "tools/pando/lib/tree/node.h"
#include "tools/pando/lib/tree/tree.h"
#include "tools/pando/lib/tree/walk.h"

/* ---- status ---- */

struct facts {
	char version[100], zxid[40], latency[60];
	double nodes, connections, waiting;
};

static struct facts facts_of(const struct health *h, int i)
{
	const struct four *f = &h->srvr[i];
	struct facts x;
	four_field(f, "Zookeeper version", x.version, sizeof x.version);
	four_field(f, "Zxid", x.zxid, sizeof x.zxid);
	four_field(f, "Latency min/avg/max", x.latency, sizeof x.latency);
	char average[24] = "";
	if (i < h->mntr_n)
		four_field(&h->mntr[i], "zk_avg_latency", average, sizeof average);
	if (*average != 0) /* pandod's srvr rounds it */
		snprintf(x.latency, sizeof x.latency, "%.0f/%s/%.0f",
			four_number(&h->mntr[i], "zk_min_latency"), average,
			four_number(&h->mntr[i], "zk_max_latency"));
	x.version[strcspn(x.version, ",")] = 0;
	x.nodes = four_number(f, "Node count");
	x.connections = four_number(f, "Connections");
	x.waiting = four_number(f, "Outstanding");
	return x;
}

static void js_known(struct out *o, const char *name, int64_t v)
{
	if (v >= 0)
		js_put_i64(o, name, v);
}

static void status_json(struct out *o, const struct health *h, int i)
{
	const struct health_server *s = &h->servers[i];
	js_open(o, '{');
	js_put_str(o, "server", s->server);
	js_put_bool(o, "serves", s->serves);
	if (!s->serves)
		js_put_str(o, "error", s->trouble);
	if (!s->answers && h->srvr[i].reached && !h->srvr[i].silent)
		js_put_bool(o, "rejects", true);
	if (*s->refusing != 0)
		js_put_str(o, "writesRefused", s->refusing);
	if (s->answers) {
		struct facts x = facts_of(h, i);
		js_put_str(o, "mode", s->mode);
		js_known(o, "id", s->id);
		js_known(o, "leader", s->leader);
		js_known(o, "term", s->term);
		js_known(o, "index", s->index);
		js_known(o, "lag", s->lag);
		if (i < h->mntr_n && four_number(&h->mntr[i], "zk_quorum_size") > 0)
			js_put_i64(o, "voters", (int64_t)four_number(&h->mntr[i], "zk_quorum_size"));
		js_put_str(o, "version", x.version);
		js_put_str(o, "zxid", x.zxid);
		js_put_i64(o, "nodes", (int64_t)x.nodes);
		js_put_i64(o, "connections", (int64_t)x.connections);
		js_put_i64(o, "outstanding", (int64_t)x.waiting);
		js_put_str(o, "latency", x.latency);
	}
	js_close(o, '}');
}

static void known(struct out *o, int width, int64_t v)
{
	if (v >= 0)
		out_fmt(o, "\t  %*lld", width, (long long)v);
	else
		out_fmt(o, "\t  %*s", width, "-");
}

static void status_row(struct out *o, const struct health *h, int i, int width)
{
	const struct health_server *s = &h->servers[i];
	out_fmt(o, "%-*s  \t", width, s->server);
	if (!s->answers) {
		out_in(o, RED, s->trouble);
		out_char(o, '\n');
		return;
	}
	struct facts x = facts_of(h, i);
	char nodes[32];
	text_count(nodes, (uint64_t)x.nodes);
	out_colour(o, s->serves ? GREEN : RED);
	out_fmt(o, "%-10s", *s->mode != 0 ? s->mode : "-");
	out_colour(o, PLAIN);
	if (h->ensemble) {
		known(o, 3, s->id);
		known(o, 5, s->term);
		known(o, 6, s->lag);
	}
	out_fmt(o, "\t  %11s\t  %5.0f\t  %7.0f\t  %-16s\t  %-14s\t  %s\n", nodes, x.connections, x.waiting,
		x.latency, x.zxid, x.version);
}

static void status_table(struct out *o, const struct health *h)
{
	int width = 6;
	for (int i = 0; i < h->n; i++) {
		int len = (int)strlen(h->servers[i].server);
		width = len > width ? len : width;
	}
	struct out table = layout_table_begin(o);
	out_fmt(&table, "%-*s\t  %-10s%s\t  %11s\t  %5s\t  %7s\t  %-16s\t  %-14s\t  %s\n", width, "SERVER", "MODE",
		h->ensemble ? "\t   ID\t   TERM\t     LAG" : "", "NODES", "CONNS", "WAITING",
		"LATENCY ms", "ZXID", "VERSION");
	for (int i = 0; i < h->n; i++)
		status_row(&table, h, i, width);
	layout_table_end(o, &table, h->ensemble ? "l0 l0 r9 r3 r8 r7 r6 r2 l1 l4 l5" : "l0 l0 r7 r6 r2 l1 l4 l5", true);
	for (int i = 0; i < h->n; i++) {
		if (h->servers[i].answers && !h->servers[i].serves) {
			out_fmt(o, "%s: %s\n", h->servers[i].server, h->servers[i].trouble);
			layout_wrap(o, LAYOUT_INDENT);
		}
		if (*h->servers[i].refusing != 0) {
			out_fmt(o, "%s: writes that grow the tree are refused: %s\n",
				h->servers[i].server, h->servers[i].refusing);
			layout_wrap(o, LAYOUT_INDENT);
		}
	}
	char text[200];
	if (health_conflict(h, text, sizeof text))
		out_fmt(o, "%s\n", text);
	for (int at = 0; health_next_trouble(h, &at, text, sizeof text);)
		out_fmt(o, "%s\n", text);
}

static bool warn_of_mismatch(struct app *a, const struct health *h)
{
	struct rt_buf text;
	rt_buf_init(&text, 4096);
	bool mismatch = mismatch_describe(h, &text);
	if (mismatch)
		app_warn(a, "%.*s", (int)text.len, (const char *)text.p);
	rt_buf_done(&text);
	return mismatch;
}

/* Returns whether a quorum may depend on one of them. */
static bool warn_of_links(struct app *a, const struct health *h, bool is_strict)
{
	struct faulty_links links = links_find_faulty(h);
	bool is_unsafe = is_strict && links.has_connecting;
	if (is_unsafe)
		app_warn(a, "servers %d and %d have not connected yet; wait before you stop any member",
			links.connecting.a, links.connecting.b);
	for (size_t i = 0; i < links.count; i++) {
		const struct faulty_link *link = &links.all[i];
		if (!link->is_down)
			continue;
		app_warn(a, LINK_DOWN_FORMAT "%s", link->a, link->b,
			link->has_observer ? LINK_OBSERVER_NOTE : "; repair it before you stop any member");
		is_unsafe |= !link->has_observer;
	}
	rt_free(links.all);
	return is_unsafe;
}

static int status(struct app *a, const struct call *c)
{
	struct health h;
	struct out *o = &a->out;
	int r = call_has(c, 'S') ? voters_ask_all(a, &h) : health_ask(a, &h);
	if (r == OK && o->json) {
		js_open(o, '[');
		for (int i = 0; i < h.n; i++)
			status_json(o, &h, i);
		js_close(o, ']');
		js_end(o);
	} else if (r == OK) {
		status_table(o, &h);
	}
	if (r == OK) {
		bool has_warned = warn_of_mismatch(a, &h);
		has_warned |= warn_of_links(a, &h, call_has(c, 'S'));
		has_warned |= call_has(c, 'S') && health_status(&h) == OK && voters_warn_of_unseen(a, &h);
		r = health_status(&h) ?: has_warned && call_has(c, 'S') ? DEGRADED : OK;
	}
	health_done(&h);
	return r;
}

/* ---- sessions ---- */

static void put_account_json(struct out *o, const struct cons_line *line)
{
	if (line->account[0] != '\0') {
		js_put_str(o, "account", line->account);
		js_put_bool(o, "oldPassword", line->has_old_password);
	}
}

static void end_row(struct out *o, const struct cons_line *line, bool has_accounts)
{
	if (has_accounts) {
		out_str(o, "\t  ");
		cons_show_account(o, line->account, line->has_old_password);
	}
	out_char(o, '\n');
}

static void session_row(struct out *o, const char *server, const struct cons_line *line, bool has_accounts)
{
	char sid[24], when[32] = "";
	snprintf(sid, sizeof sid, "0x%llx", (unsigned long long)line->session_id);
	text_time(when, line->since_ms, o->json);
	if (o->json) {
		js_open(o, '{');
		js_put_str(o, "session", sid);
		js_put_str(o, "client", line->client);
		js_put_str(o, "server", server);
		js_put_str(o, "since", when);
		js_put_i64(o, "timeout", line->timeout_ms);
		js_put_i64(o, "requests", line->received);
		js_put_str(o, "last", line->last_op);
		put_account_json(o, line);
		js_close(o, '}');
		js_end(o);
	} else {
		out_fmt(o, "%-20s\t %-22s\t %-20s\t %8lld\t %10lld\t  %-6s\t %-*s", sid, line->client, when,
			(long long)line->timeout_ms, (long long)line->received, line->last_op,
			has_accounts ? 22 : 0, server);
		end_row(o, line, has_accounts);
	}
}

/* It has no connection, so no server has it more than another, and nothing is counted. */
static void http_session_row(struct out *o, const struct cons_line *line, bool has_accounts)
{
	char sid[24];
	snprintf(sid, sizeof sid, "0x%llx", (unsigned long long)line->session_id);
	if (o->json) {
		js_open(o, '{');
		js_put_str(o, "session", sid);
		js_put_str(o, "client", line->client);
		js_put_str(o, "server", NULL);
		js_put_str(o, "since", NULL);
		js_put_i64(o, "timeout", line->timeout_ms);
		js_put_str(o, "requests", NULL);
		js_put_str(o, "last", NULL);
		put_account_json(o, line);
		js_close(o, '}');
		js_end(o);
	} else {
		out_fmt(o, "%-20s\t %-22s\t %-20s\t %8lld\t %10s\t  %-6s\t %-*s", sid, line->client, "- -",
			(long long)line->timeout_ms, "-", "-", has_accounts ? 22 : 0, "-");
		end_row(o, line, has_accounts);
	}
}

static bool names_accounts(const struct four *list)
{
	struct cons_line line;
	for (size_t at = 0; cons_next(list, &at, &line);)
		if (*line.account != '\0')
			return true;
	return false;
}

/* The answer of the member that knows most, since one may lag or be older. */
static const struct four *longest_answer(const struct four *servers, int n)
{
	const struct four *longest = servers;
	for (int i = 1; i < n; i++)
		longest = servers[i].answer.len > longest->answer.len ? &servers[i] : longest;
	return longest;
}

enum { OPT_END = OPT_OWN, OPT_NOW };

static int sessions(struct app *a, const struct call *c)
{
	if (call_has(c, OPT_END))
		return end_session(a, call_value(c, OPT_END), call_has(c, OPT_NOW));
	if (call_has(c, OPT_NOW))
		return app_fail(a, USAGE, "--now goes with --end ID");
	struct four *fs, *https = NULL;
	int n, http_n = 0, r = four_ask_sessions(a, NULL, &fs, &n);
	r = r ?: four_ask_http_sessions(a, fs, &https, &http_n);
	const struct four *http = r == OK ? longest_answer(https, http_n) : NULL;
	bool has_accounts = http != NULL && names_accounts(http), only_own = false;
	for (int i = 0; i < n; i++) {
		has_accounts = has_accounts || names_accounts(&fs[i]);
		only_own |= fs[i].code == WORD_CODE_OWN_SESSIONS;
	}
	struct out table = layout_table_begin(&a->out);
	if (r == OK && !a->out.json)
		out_fmt(&table, "%-20s\t %-22s\t %-20s\t %8s\t %10s\t  %-6s\t %s\n", "SESSION", "CLIENT",
			"SINCE", "TIMEOUT", "REQUESTS", "LAST",
			has_accounts ? "SERVER                \t  ACCOUNT" : "SERVER");
	for (int i = 0; i < n && r != INTERRUPTED; i++) {
		if (fs[i].answer.len == 0)
			r = app_fail(a, NO_SERVER, "%s: %s", fs[i].server, fs[i].trouble);
		struct cons_line each;
		for (size_t at = 0; cons_next(&fs[i], &at, &each);)
			if (each.has_session)
				session_row(&table, fs[i].server, &each, has_accounts);
	}
	struct cons_line line;
	for (size_t at = 0; http != NULL && cons_next(http, &at, &line);)
		http_session_row(&table, &line, has_accounts);
	layout_table_end(&a->out, &table, has_accounts ? "l0 l0 l4 r3 r2 l1 l5 l0" : "l0 l0 l4 r3 r2 l1 l5", true);
	if (only_own)
		app_warn(a, "these are only your own sessions; the others need the right m");
	four_done(https, http_n);
	four_done(fs, n);
	return r;
}

/* ---- ephemerals ---- */

static void show_ephemeral(struct out *o, const char *path, int64_t owner)
{
	char session[24];
	snprintf(session, sizeof session, "0x%llx", (unsigned long long)owner);
	if (o->json) {
		js_open(o, '{');
		js_put_str(o, "path", path);
		js_put_str(o, "session", session);
		js_close(o, '}');
		js_end(o);
	} else {
		out_fmt(o, "%-20s %s\n", session, path);
		layout_wrap(o, 2);
	}
}

static int own_ephemerals(struct app *a, const char *prefix)
{
	struct ask *k = ask_new();
	int r = ask_wait(
		a, k, pando_ephemerals_async(a->main.client, prefix, 0, ask_done, k), prefix);
	for (size_t i = 0; r == OK && i < k->reply->names_count; i++)
		show_ephemeral(&a->out, k->reply->names[i], pando_session_id(a->main.client));
	ask_free(k);
	return r;
}

static int ephemerals(struct app *a, const struct call *c)
{
	const char *path = call_arg(c, 0, "/");
	if (call_has(c, 'o'))
		return own_ephemerals(a, path);
	struct walk *w = NULL;
	const struct walk_node *n;
	int r = keyspaces_load(a, &a->main) ?: walk_new_owned(a, path, &w), hidden = OK;
	while (r == OK && (r = walk_next(w, &n)) == OK && n != NULL && out_pace(&a->out) == 0) {
		if (n->stat->ephemeral_owner != 0)
			show_ephemeral(&a->out, n->path, n->stat->ephemeral_owner);
		hidden = tree_whole(a, n) != OK ? NOT_ALLOWED : hidden;
	}
	walk_free(w);
	return r != OK ? r : hidden;
}

static void explain_transfer(struct app *a, int status, int result, const char *id)
{
	if (result == PANDO_BAD_ARGUMENTS)
		app_fail(a, status,
			"server %s is not a voter (see `pando members`), or the leader is ZooKeeper, "
			"which cannot transfer leadership on request",
			id);
	else
		app_fail(a, status,
			"server %s did not take over: it is down or has not caught up; see `pando "
			"status`",
			id);
}

/* The reply to a change shows what was asked for: a new member never has its vote that soon. */
static void print_members(struct app *a, struct rt_slice configured, bool changed)
{
	struct rt_buf current;
	rt_buf_init(&current, SIZE_MAX);
	if (changed)
		rt_buf_slice(&current, configured);
	else
		voters_correct_roles(a, configured, &current);
	if (a->out.json) {
		js_open(&a->out, '{');
		js_data(&a->out, "members", configured.p, configured.len);
		if (!changed && current.len > 0)
			js_data(&a->out, "current", current.p, current.len);
		js_close(&a->out, '}');
		js_end(&a->out);
	} else if (current.len > 0) {
		out_data(&a->out, current.p, current.len);
	} else {
		out_fmt(&a->out, "standalone server, no ensemble\n");
	}
	rt_buf_done(&current);
}

static bool list_contains(const struct ask *k, const char *text)
{
	return k->reply != NULL && k->reply->data_len > 0 &&
	       memmem(k->reply->data, k->reply->data_len, text, strlen(text)) != NULL;
}

/* Sends the change, and warns if Curator cannot learn all members from the resulting list. */
static int change_members(struct app *a, const struct pando_members *m, struct ask *k)
{
	/* Replies come in order, so this one needs no wait of its own. */
	struct ask *before = ask_new();
	if (pando_config_async(a->main.client, NULL, 0, ask_done, before) != PANDO_OK)
		before->answered = true;
	int r = ask_wait(a, k, pando_reconfig_async(a->main.client, m, 0, ask_done, k),
		"/zookeeper/config");
	bool had_ports = list_contains(before, ";") || list_contains(k, ";");
	ask_free(before);
	if (r != OK || !had_ports || !list_contains(k, ":participant\n"))
		return r;
	/* The reply has all client addresses, but Curator reads the node. The change stands even if this read fails. */
	struct ask *shown = ask_new();
	r = ask_wait(a, shown, pando_config_async(a->main.client, NULL, 0, ask_done, shown), NULL);
	app_forget(a);
	if (list_contains(shown, ";"))
		app_warn(a,
			"only some lines have a client port, and Curator will use only those servers; "
			"give one to all or to none");
	else if (r == OK)
		app_warn(a,
			"a participant has no client port, so /zookeeper/config shows none, and Curator keeps the "
			"servers that it has; update the clients' connection strings");
	ask_free(shown);
	return OK;
}

/* Who belongs to the ensemble; with options: who shall. */
static int members(struct app *a, const struct call *c)
{
	struct pando_members m = { .joining = call_value(c, 'a'),
		.leaving = call_value(c, 'r'),
		.all = call_value(c, 'l'),
		.version = -1 };
	const char *version = call_value(c, 'v');
	char *end = NULL;
	if (version != NULL)
		m.version = (int64_t)strtoull(version, &end, 16);
	if (version != NULL && (*version == '\0' || *end != '\0'))
		return app_fail(a, USAGE, "%s: expected a version as shown by `members`", version);
	bool change = m.joining != NULL || m.leaving != NULL || m.all != NULL;
	if (m.all != NULL && (m.joining != NULL || m.leaving != NULL))
		return app_fail(a, USAGE, "--all cannot be combined with --add or --remove");
	const char *leader = call_value(c, 'L');
	char transfer[16];
	if (leader != NULL && change)
		return app_fail(a, USAGE, "--leader cannot be combined with a membership change");
	if (leader != NULL) {
		size_t digits = strspn(leader, "0123456789");
		if (digits == 0 || digits > 3 || leader[digits] != '\0')
			return app_fail(a, USAGE, "--leader %s: expected a server id", leader);
		snprintf(transfer, sizeof transfer, "leader=%.3s", leader);
		m.joining = transfer;
		change = true;
	}
	struct ask *k = ask_new_quiet();
	int r = change ? change_members(a, &m, k)
		       : ask_wait(a, k, pando_config_async(a->main.client, NULL, 0, ask_done, k),
				 "/zookeeper/config");
	if (leader != NULL &&
		(k->result == PANDO_BAD_ARGUMENTS || k->result == PANDO_NEW_CONFIG_NO_QUORUM))
		explain_transfer(a, r, k->result, leader);
	else if (k->result == PANDO_BAD_ARGUMENTS)
		app_fail(a, r,
			"the server rejected this membership; expected "
			"server.N=HOST:PORT[:PORT][:ROLE];CLIENTPORT, with unique ids and addresses");
	else if (k->result == PANDO_RECONFIG_DISABLED)
		app_fail(a, r,
			"reconfiguration is disabled; set reconfigEnabled=true on the servers");
	else if (k->result != PANDO_OK)
		app_refused(a, k->result, "/zookeeper/config");
	if (r == OK)
		print_members(a, rt_slice_of(k->reply->data, k->reply->data_len), change);
	ask_free(k);
	return r;
}

static const struct opt members_opts[] = {
	{ 'a', "add", "server.N=LINE", "add members or change their addresses (comma-separated)" },
	{ 'r', "remove", "N", "remove members by server id (comma-separated)" },
	{ 'l', "all", "server.N=LINE,...", "replace the whole membership" },
	{ 'v', "version", "VERSION", "only if the membership has this version" },
	{ 'L', "leader", "ID", "transfer leadership to this voter" },
	{ 0 },
};

static const struct opt status_opts[] = {
	{ 'S', "strict", NULL, "also fail if a link is down, or a member's server lines differ" },
	{ 0 },
};

static const struct opt sessions_opts[] = {
	{ OPT_END, "end", "ID", "disconnect that session for good; it expires after its timeout" },
	{ OPT_NOW, "now", NULL, "with --end: do not wait, at the risk of two holders of its locks" },
	{ 0 },
};

static const struct opt ephemerals_opts[] = {
	{ 'o', "own", NULL, "only this session's, whose paths begin with PATH" },
	{ 0 },
};

static const struct cmd cmds[] = {
	{ "status", "", "check the health of each server and of the ensemble", status_opts, status,
		CMD_OFFLINE | CMD_READS | CMD_VARIES,
		.example = "pando status || [ $? = 11 ]" },
	{ "doctor", "", "look for slow disks, skewed clocks, unsafe settings and more", doctor_opts,
		doctor, CMD_OFFLINE | CMD_READS | CMD_VARIES,
		.example = "pando doctor || [ $? = 11 ]" },
	{ "top", "", "live view of servers, request rates and the busiest clients", top_opts, top,
		CMD_OFFLINE | CMD_VARIES,
		.example = "pando top -n 1 -d 100ms" },
	{ "sessions", "", "list sessions, or end one", sessions_opts, sessions,
		CMD_OFFLINE | CMD_READS | CMD_VARIES, .example = "pando sessions" },
	{ "watchers", "[PATH]", "list who watches a node or a subtree, on all members", NULL,
		watchers_run, CMD_HERE | CMD_SUBTREE | CMD_READS | CMD_VARIES,
		.example = "pando watchers /demo" },
	{ "members", "", "show or change the ensemble's membership", members_opts, members,
		CMD_READS,
		.example = "pando members" },
	{ "ephemerals", "[PATH]", "list ephemeral nodes and the sessions that own them",
		ephemerals_opts, ephemerals, CMD_READS,
		.example = "pando ephemerals /demo" },
	{ 0 },
};

static const struct alias aliases[] = {
	{ "getEphemerals", "ephemerals -o" },
	{ 0 },
};

const struct group group_server = { "Servers", "pando-server", cmds, aliases };
