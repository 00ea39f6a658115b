#include "tools/pando/history/unrestored.h"

#include "schema/runtime/rt_auto.h"
#include "tools/pando/lib/cons.h"
#include "tools/pando/lib/history/change.h"
#include "tools/pando/lib/history/history_query.h"
#include "tools/pando/lib/tree/losses.h"

enum { ADDRESS_SIZE = 100 };

/* The replies to cons, once they are needed. */
struct connections {
	struct four *servers;
	int count;
};

/* Finds the address of a session that is older than the history. */
static void find_connection(
	struct app *a, struct connections *all, int64_t id, char ret[ADDRESS_SIZE])
{
	struct cons_line line;
	if (all->servers == NULL)
		(void)four_ask_sessions(a, NULL, &all->servers, &all->count);
	for (int i = 0; i < all->count; i++)
		for (size_t at = 0; cons_next(&all->servers[i], &at, &line);)
			if (line.has_session && line.session_id == id)
				(void)snprintf(ret, ADDRESS_SIZE, "%s", line.client);
}

/* False if the session is known to have ended. The address stays empty if it is unknown. */
static bool find_session(struct app *a, struct connections *all, int64_t id, char ret[ADDRESS_SIZE])
{
	struct history_scan scan = {
		.query = { .scope = PANDO_SCOPE_SESSION,
			.session_id = id,
			.flags = PANDO_NEWEST_FIRST,
			.limit = 1 },
		.optional = true,
	};
	const struct pando_change *last;
	(void)history_next(a, &scan, &last);
	app_forget(a);
	bool lives = last == NULL || last->kind == PANDO_CHANGE_SESSION_OPENED ||
		     last->kind == PANDO_CHANGE_SESSION_ATTACHED;
	if (last != NULL && last->address != NULL)
		(void)snprintf(ret, ADDRESS_SIZE, "%s", last->address);
	else if (lives)
		find_connection(a, all, id, ret);
	app_forget(a);
	history_scan_done(&scan);
	return lives;
}

static void show_loss(struct out *o, const struct past_loss *loss, const char *address)
{
	if (o->json) {
		js_open(o, '{');
		session_json(o, "session", loss->session_id);
		js_put_str(o, "address", *address != 0 ? address : NULL);
		js_put_i64(o, "nodes", (int64_t)loss->node_count);
		js_put_str(o, "path", loss->path);
		js_close(o, '}');
		return;
	}
	out_fmt(o, "session 0x%llx (from ", (unsigned long long)loss->session_id);
	out_name(o, *address != 0 ? address : "an unknown address");
	out_str(o, ") lost ");
	out_name(o, loss->path);
	if (loss->node_count > 1)
		out_fmt(o, " and %zu more", loss->node_count - 1);
	out_char(o, '\n');
}

/* The commands stand apart from the paths, so that nothing from the tree is pasted into a shell with them. */
static void show_sessions(struct app *a, struct out *o, const struct past_survey *survey)
{
	struct connections connections = { 0 };
	AUTO(rt_buf_done) struct rt_buf commands = { .max = SIZE_MAX };
	for (size_t i = 0; i < survey->loss_count; i++) {
		const struct past_loss *loss = &survey->losses[i];
		char address[ADDRESS_SIZE] = "";
		if (!find_session(a, &connections, loss->session_id, address))
			continue;
		show_loss(o, loss, address);
		rt_buf_fmt(&commands, "  pando sessions --end 0x%llx\n",
			(unsigned long long)loss->session_id);
	}
	if (!o->json && survey->loss_count == PAST_LOSSES_MAX)
		out_str(o, "more sessions may have lost nodes; see `log -r`\n");
	if (!o->json && commands.len > 0) {
		out_str(o,
			"ephemeral nodes come back only in a new session, and some applications need a restart; "
			"once the data are back, run as the super user:\n");
		out_bytes(o, commands.p, commands.len);
	}
	four_done(connections.servers, connections.count);
}

void unrestored_show(struct app *a, struct out *o, const struct past_restore *x)
{
	struct losses losses = { .count[LOSS_VERSION] = x->lost_versions,
		.example[LOSS_VERSION] = x->lost_version };
	if (o->json) {
		js_put_i64(o, "lostVersions", (int64_t)x->lost_versions);
		js_key(o, "lostEphemerals");
		js_open(o, '[');
	} else {
		if (x->config.recorded_count > 0)
			out_str(o,
				"`config history` keeps its records, and gets one for this change\n");
		if (x->survey.step_count > 0)
			out_str(o, "not kept: the timestamps and zxids of deleted nodes\n");
		(void)losses_list(&losses, o);
	}
	show_sessions(a, o, &x->survey);
	if (o->json)
		js_close(o, ']');
}
