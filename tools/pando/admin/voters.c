#include "tools/pando/admin/voters.h"

#include <stdlib.h>
#include <string.h>

#include "tools/pando/lib/four.h"

enum { VOTERS_BYTES = 512 };

/* Sets `ret` to the voters' ids, as in "v1,2,3" or release 0.7.0's "[1,2,3]", or to "" if they are unknown. */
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
	struct rt_buf text;
	if (members.len == 0)
		return;
	ask_voters(a, voters);
	rt_buf_init(&text, SIZE_MAX);
	rt_buf_slice(&text, members);
	rt_buf_char(&text, '\0');
	for (char *rest = (char *)text.p; rest != NULL;) {
		correct_line(a, voters, strsep(&rest, "\n"), out);
		if (rest != NULL)
			rt_buf_char(out, '\n');
	}
	rt_buf_done(&text);
}
