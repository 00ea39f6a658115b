#include "tools/pando/admin/voters.h"

#include <stdlib.h>
#include <string.h>

#include "common/text/host_port.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_text.h"
#include "tools/pando/admin/links.h"
#include "tools/pando/cli/ask_auto.h"

enum { VOTERS_BYTES = 512 };

/* Sets `ret` to the voters' ids, as in "v1,2,3", or to "" if they are unknown. */
static void ask_voters(struct app *a, char ret[VOTERS_BYTES])
{
	char server[400];
	const char *all = a->servers;
	struct four *replies;
	int count;
	*ret = 0;
	pando_server(a->main.client, server, sizeof server);
	server[strcspn(server, " ")] = 0;
	if (*server == 0 || pando_features(a->main.client) == 0)
		return;
	a->servers = server;
	int r = four_ask(a, "mntr", NULL, &replies, &count);
	a->servers = all;
	for (int i = 0; r == OK && i < count && *ret == 0; i++)
		four_field(&replies[i], "zk_pando_voters", ret, VOTERS_BYTES);
	four_done(replies, count);
}

static bool is_among(const char *voters, long id)
{
	for (const char *at = voters; at != NULL; at = strchr(at + 1, ','))
		if (strtol(at + 1, NULL, 10) == id)
			return true;
	return false;
}

static void correct_line(struct app *a, const char *voters, const char *line, struct rt_buf *out)
{
	bool is_member = *voters != 0 && strncmp(line, "server.", strlen("server.")) == 0;
	long id = is_member ? strtol(line + strlen("server."), NULL, 10) : -1;
	bool votes = is_member && is_among(voters, id);
	const char *wrong = votes ? ":observer" : ":participant";
	const char *at = is_member ? strstr(line, wrong) : NULL;
	if (at == NULL) {
		rt_buf_str(out, line);
		return;
	}
	rt_buf_fmt(out, "%.*s%s%s", (int)(at - line), line, votes ? ":participant" : ":observer",
		at + strlen(wrong));
	app_warn(a, "server %ld %s", id,
		votes ? "is configured as an observer, but has been promoted"
		      : "is configured as a participant, and gets its vote once it has caught up");
}

void voters_correct_roles(struct app *a, struct rt_slice members, struct rt_buf *out)
{
	char voters[VOTERS_BYTES];
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	if (members.len == 0)
		return;
	ask_voters(a, voters);
	rt_buf_slice(&text, members);
	for (char *rest = rt_buf_text(&text); rest != NULL;) {
		correct_line(a, voters, strsep(&rest, "\n"), out);
		if (rest != NULL)
			rt_buf_char(out, '\n');
	}
}

/* ---- Examining all of them ---- */

static bool is_seen(const struct health *h, long id)
{
	for (int i = 0; i < h->n; i++)
		if (h->servers[i].id == id)
			return true;
	return false;
}

static bool is_unseen(const struct health *h, long id)
{
	bool votes = false;
	for (int i = 0; i < h->n; i++) {
		char voters[VOTERS_BYTES] = "";
		if (h->ensemble && i < h->mntr_n)
			four_field(&h->mntr[i], "zk_pando_voters", voters, sizeof voters);
		votes |= strlen(voters) > 1 && is_among(voters, id);
	}
	return votes && !is_seen(h, id);
}

/* A line is HOST:PORTS...[;[ADDRESS:]PORT]. Without its own client port, a member probably has that of the others. */
static void put_client_address(const struct four *conf, long id, struct rt_buf *out)
{
	char key[32];
	(void)snprintf(key, sizeof key, "\nserver.%ld=", id);
	const char *at = conf->answer.len > 0 ? strstr((const char *)conf->answer.p, key) : NULL;
	if (at == NULL)
		return;
	char line[700];
	at += strlen(key);
	(void)snprintf(line, sizeof line, "%.*s", (int)strcspn(at, "\n"), at);
	const char *own = strchr(line, ';');
	struct host_port peer, client;
	(void)host_port_split_first(rt_slice_str(line), &peer);
	(void)host_port_split(rt_slice_str(own != NULL ? own + 1 : conf->server), &client);
	if (own != NULL && client.port.p == NULL)
		client = (struct host_port){ .port = client.host };
	bool has_address = own != NULL && client.host.len > 0 && !client.has_brackets &&
			   !rt_slice_is(client.host, "0.0.0.0");
	rt_buf_char(out, ',');
	host_put(out, has_address ? client.host : peer.host);
	if (client.port.p != NULL) {
		rt_buf_char(out, ':');
		rt_buf_slice(out, client.port);
	}
}

void voters_put_address(struct app *a, const struct rt_buf *members, long id, struct rt_buf *out)
{
	struct four conf = { .answer = *members };
	pando_server(a->main.client, conf.server, sizeof conf.server);
	conf.server[strcspn(conf.server, " ")] = 0;
	put_client_address(&conf, id, out);
}

int voters_read_members(struct app *a, struct rt_buf *ret)
{
	int r = app_open(a, &a->main, a->servers);
	if (r != OK)
		return r;
	AUTO(ask_freep) struct ask *k = ask_new_quiet();
	r = ask_wait(a, k, pando_config_async(a->main.client, NULL, 0, ask_done, k), NULL);
	if (r == OK) {
		rt_buf_fmt(ret, "\n%s", (const char *)k->reply->data ?: "");
		rt_buf_text(ret);
	}
	return r;
}

/* Those that it has seen get their own addresses too, since a given one may be a load balancer's. */
int voters_ask_all(struct app *a, struct health *ret)
{
	int count = 0, r = links_ask_settled(a, ret);
	bool has_unseen = false;
	for (long id = 0; r == OK && health_status(ret) == OK && id < VOTERS_IDS; id++)
		has_unseen |= is_unseen(ret, id);
	if (!has_unseen)
		return r;
	struct four *conf = NULL;
	AUTO(rt_buf_done) struct rt_buf all = { .max = SIZE_MAX };
	r = four_ask(a, "conf", ret->srvr, &conf, &count);
	/* Where the whitelist lacks conf, a session can read the same lines. */
	if (r == OK && four_not_listed(conf) &&
		voters_read_members(a, &conf->answer) == INTERRUPTED)
		r = INTERRUPTED;
	for (long id = 0; r == OK && id < VOTERS_IDS; id++)
		if (is_seen(ret, id) || is_unseen(ret, id))
			put_client_address(conf, id, &all);
	four_done(conf, count);
	if (r == OK && all.len > 0) {
		const char *given = a->servers;
		health_done(ret);
		a->servers = rt_buf_text(&all) + 1; /* after the first comma */
		r = links_ask_settled(a, ret);
		a->servers = given;
	}
	return r;
}

bool voters_warn_of_unseen(struct app *a, const struct health *h)
{
	bool has_leader = false, has_follower = false;
	for (int i = 0; i < h->n; i++) {
		const char *mode = h->servers[i].mode;
		has_leader |= strcmp(mode, "leader") == 0;
		has_follower |= strcmp(mode, "follower") == 0 || strcmp(mode, "observer") == 0;
	}
	bool has_unseen = has_follower && !has_leader;
	for (long id = 0; id < VOTERS_IDS; id++)
		has_unseen |= is_unseen(h, id);
	if (has_unseen)
		app_warn(a, "not every voter was examined; name them all with -s");
	return has_unseen;
}
