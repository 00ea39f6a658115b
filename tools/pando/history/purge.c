/* history purge */
#include "schema/runtime/rt_auto.h"
#include "tools/pando/cli/ask_auto.h"
#include "tools/pando/cli/confirm.h"
#include "tools/pando/cli/layout.h"
#include "tools/pando/history/cmd_history.h"
#include "tools/pando/lib/keyspace/spelling.h"

static const char *const not_reached[] = {
	"the present values, which the next change would record again",
	"the log and the state file of each member",
	"backups, dumps and quarantined files",
	"the configuration's own history, which is in nodes",
	"etcd's past revisions in memory, which clients can no longer read, until `etcdctl compact`",
	"paths, ACLs and roles",
	"a member whose history is off, until it is switched on",
	NULL,
};

static int explain(struct app *a, int result, const char *path)
{
	switch (result) {
	case PANDO_NO_AUTH:
		return app_fail(a, NOT_ALLOWED,
			"only the super user may purge the history; log in with --auth digest:super:PASSWORD");
	case PANDO_BAD_ARGUMENTS:
		return app_fail(
			a, FAILED, "%s: the path is too long to purge; purge an ancestor", path);
	case PANDO_NODE_EXISTS:
		return app_fail(a, FAILED,
			"a client has created /zookeeper/purges, where the servers keep purges; delete it");
	case PANDO_UNIMPLEMENTED:
		return app_fail(a, FAILED, "purging needs pandod as the server");
	default:
		return app_refused(a, result, path);
	}
}

static void show(struct out *o, const char *path, int64_t zxid, bool is_known)
{
	if (o->json) {
		js_open(o, '{');
		js_put_str(o, "path", path);
		js_put_i64(o, "zxid", zxid);
		js_put_bool(o, "matched", is_known);
		js_key(o, "notReached");
		js_open(o, '[');
		for (const char *const *text = not_reached; *text != NULL; text++)
			js_text(o, *text, strlen(*text));
		js_close(o, ']');
		js_close(o, '}');
		js_end(o);
		return;
	}
	if (!is_known)
		return;
	out_str(o, "purged ");
	out_name(o, path);
	out_fmt(o,
		" at zxid 0x%llx: each member erases the subtree's earlier values from its history,%c"
		"at once or when it is back. A leaked secret still has to be changed. The purge does not reach:\n",
		(unsigned long long)zxid, out_known_columns(o) > 0 ? ' ' : '\n');
	layout_wrap(o, 0);
	for (const char *const *text = not_reached; *text != NULL; text++) {
		out_fmt(o, "  - %s\n", *text);
		layout_wrap(o, 4);
	}
}

static int purge(struct app *a, const char *path, bool is_known)
{
	AUTO(ask_freep) struct ask *k = ask_new();
	k->quiet = true;
	int r = ask_wait(
		a, k, pando_history_purge_async(a->main.client, path, 0, ask_done, k), path);
	if (r == OK)
		show(&a->out, path, k->reply->stat->mzxid, is_known);
	else if (k->answered && k->result != PANDO_OK)
		r = explain(a, k->result, path);
	return r;
}

/* A secret must not survive under another spelling, so every one that matches is purged. */
int purge_command(struct app *a, const struct call *c)
{
	const char *path = c->args[0];
	int r = keyspaces_load(a, &a->main);
	if (r == OK && strcmp(path, "/") == 0 && !call_has(c, 'y') && confirm_is_possible(a))
		r = confirm(
			a, "Erase the past values of all nodes, so that nothing can be undone?");
	AUTO(spellings_done) struct spellings s = spellings_of(&a->main, path);
	bool has_match = false;
	for (size_t i = 0; r == OK && i < s.count; i++) {
		bool is_known;
		r = spelling_is_known(a, s.path[i], true, &is_known);
		if (r == OK && is_known)
			r = purge(a, s.path[i], true);
		has_match |= is_known;
	}
	if (r != OK || has_match)
		return r;
	r = purge(a, path, false);
	if (r == OK)
		app_warn(a,
			"%s matches no node and nothing in this member's history; check the path. "
			"Other members erase what they have at exactly that path",
			path);
	return r;
}
