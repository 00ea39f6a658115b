/* access close: enforces roles and requires accounts, after checking which clients that would shut out. */
#include "schema/runtime/rt_auto.h"
#include "tools/pando/access/team.h"
#include "tools/pando/cli/ask_auto.h"
#include "tools/pando/cli/confirm.h"
#include "tools/pando/lib/access/roles.h"
#include "tools/pando/lib/access/users.h"
#include "tools/pando/lib/cons.h"
#include "tools/pando/lib/tree/path_set.h"

struct survey {
	size_t shut_out;
	bool is_partial;
};

static void show_client(struct out *o, const char *client, const char *server)
{
	if (o->json) {
		js_open(o, '{');
		js_put_str(o, "client", client);
		js_put_str(o, "server", server);
		js_close(o, '}');
		js_end(o);
	} else {
		out_name(o, client);
		out_fmt(o, " at %s would be shut out%s\n", server,
			strcmp(strrchr(client, ':') ?: "", ":0") == 0
				? ": it has made an HTTP call without a role in the last minute"
				: "");
	}
}

/* An HTTP port's client has several lines in cons, and its recent calls have one with the port 0. */
static size_t list_clients(struct app *a, const struct four *server)
{
	struct path_set others;
	rt_set_init(&others.set);
	struct cons_line line;
	for (size_t at = 0; cons_next(server, &at, &line);) {
		/* Skip this command's connections, and the server's own. */
		bool is_own = line.has_session ? line.session_id == pando_session_id(a->main.client)
					       : line.sent == 0;
		if (!is_own && !line.is_admitted && strcmp(line.client, "internal") != 0)
			path_set_add(&others, line.client);
	}
	AUTO(path_list_done) struct path_list clients = path_set_take(&others);
	size_t count = clients.count;
	for (size_t i = 0; i < count; i++)
		show_client(&a->out, clients.paths[i], server->server);
	return count;
}

static int count_members(struct app *a, int *ret)
{
	AUTO(ask_freep) struct ask *k = ask_new();
	int r = ask_wait(a, k, pando_config_async(a->main.client, NULL, 0, ask_done, k), NULL);
	*ret = 0;
	for (const char *at = r == OK ? k->reply->data : NULL; at != NULL; at = strchr(at, '\n')) {
		at += *at == '\n';
		*ret += strncmp(at, "server.", strlen("server.")) == 0;
	}
	return r;
}

static int survey_clients(struct app *a, struct survey *ret)
{
	struct four *servers;
	int count, members = 0, answers = 0;
	int r = four_ask(a, "cons", NULL, &servers, &count) ?: count_members(a, &members);
	for (int i = 0; r == OK && i < count; i++) {
		const struct four *one = &servers[i];
		if (one->answer.len > 0 && one->answer.p[0] == ' ') {
			ret->shut_out += list_clients(a, one);
			answers++;
		} else {
			app_warn(a, "%s does not list its clients: %s", one->server,
				one->trouble[0] != '\0' ? one->trouble : "it is not serving");
		}
	}
	if (r == OK && count < members)
		app_warn(a, "the ensemble has %d members; name them all with -s to see all clients",
			members);
	ret->is_partial = answers == 0 || answers < members;
	four_done(servers, count);
	return r;
}

/* Sets *ret_closed if there is nothing to do. */
static int check_roles(struct app *a, bool *ret_closed)
{
	struct policy_draft roles;
	AUTO(accounts_draft_done) struct accounts_draft users = { 0 };
	int r = roles_read(a, &roles) ?: users_read(a, &users);
	*ret_closed = roles.mode == POLICY_ENFORCE && users.required;
	uint32_t granted = POLICY_NO_ROLE; /* the last role with a right on nodes */
	for (uint32_t i = 0; r == OK && i < roles.count; i++) {
		const struct policy_rule *rule = &roles.rules[i];
		struct rt_slice scheme, id;
		if ((rule->rights & POLICY_NODE_RIGHTS) != 0)
			granted = rule->role_number;
		if (rule->rights != 0 || rule->role_number != granted ||
			!policy_split_identity(rule->target, &scheme, &id))
			continue;
		if (rt_slice_is(scheme, "world"))
			r = app_fail(a, FAILED,
				"everybody would keep a role; first run pando access unbind %.*s world:anyone",
				(int)rule->role.len, (const char *)rule->role.p);
		else if (rt_slice_is(scheme, "ip"))
			app_warn(a, "%.*s: clients at that address need no account",
				(int)rule->line.len, (const char *)rule->line.p);
	}
	policy_draft_done(&roles);
	return r;
}

static int enforce(struct app *a, struct policy_draft *roles, const void *arg)
{
	roles->mode = POLICY_ENFORCE;
	return OK;
}

int access_close(struct app *a, const struct call *c)
{
	struct survey survey = { 0 };
	bool is_closed;
	int r = check_roles(a, &is_closed);
	if (r == OK && !is_closed)
		r = survey_clients(a, &survey);
	if (r != OK || call_has(c, 'n'))
		return r;
	if ((survey.shut_out > 0 || survey.is_partial) && !call_has(c, 'f'))
		r = confirm_is_possible(a)
			    ? confirm(a, "Close the ensemble anyway?")
			    : app_fail(a, FAILED,
				      "nothing was changed; add accounts with pando team add, or use --force");
	if (r == OK && !is_closed)
		r = users_set_mode(a, true) ?: roles_change(a, enforce, NULL, NULL);
	if (r == OK)
		team_create_keyspaces(a);
	if (r == OK && !a->out.json)
		out_str(&a->out, "closed: accounts are required, and roles are enforced\n");
	return r;
}
