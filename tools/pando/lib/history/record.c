#include "tools/pando/lib/history/record.h"

#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/ask_auto.h"
#include "tools/pando/cli/origin.h"
#include "tools/pando/cli/threaded.h"
#include "tools/pando/lib/history/history_query.h"
#include "tools/pando/lib/tree/subtrees.h"
#include "tools/pando/lib/tree/tree.h"

enum {
	PATIENCE_MS = 3000,
	CHANGE_BYTES = 40,       /* compressed, besides its data */
	SMALL_BYTES = 512 << 10, /* every history can hold this much */
};

/* ---- Whose command it is ---- */

static bool has_identity(const struct pando_reply *me, const char *scheme, const char *id)
{
	for (size_t i = 0; i < me->acl_count; i++)
		if (strcmp(me->acl[i].scheme, scheme) == 0 &&
			(*id == 0 || strcmp(me->acl[i].id, id) == 0))
			return true;
	return false;
}

/* Whether the caller has the author's address and logins, as far as it may see them. */
static bool has_own_author(struct app *a, const struct past_changeset *changeset)
{
	if (changeset->address == NULL)
		return true;
	AUTO(ask_freep) struct ask *k = ask_new_quiet();
	bool is_own = ask_wait(a, k, pando_who_am_i_async(a->main.client, 0, ask_done, k), NULL) ==
			      OK &&
		      has_identity(k->reply, "ip", changeset->address) &&
		      (changeset->identities->scheme != NULL || a->auth == NULL);
	for (const struct pando_acl *one = changeset->identities; is_own && one->scheme != NULL;
		one++)
		is_own = has_identity(k->reply, one->scheme, one->id);
	return is_own;
}

bool record_is_own(struct app *a, const struct past_changeset *changeset)
{
	return changeset->verb != NULL && origin_is_own(a, changeset->origin) &&
	       has_own_author(a, changeset);
}

/* ---- Recording ---- */

bool record_resume(struct app *a, const char *path)
{
	struct pando_stat stat;
	int result;
	if (!(pando_features(a->main.client) & PANDO_COMMANDS) ||
		tree_stat(a, &a->main, path, &result, &stat) != OK || result != PANDO_OK ||
		stat.czxid == 0 || record_capacity(a) == 0)
		return false;
	bool resumes = false;
	struct history_scan scan = { .query = { .path = path,
					     .from = { stat.czxid, 0 },
					     .to = position_after(stat.czxid) },
		.optional = true,
		.is_local = a->other.client != NULL };
	const struct pando_change *change;
	if (history_next(a, &scan, &change) == OK && change != NULL && change->command != NULL) {
		struct past_changeset changeset;
		past_changeset_init(&changeset, past_id_of(change), change);
		resumes = strcmp(changeset.verb, a->doing) == 0 && has_own_author(a, &changeset) &&
			  pando_set_command(a->main.client, a->doing, origin_own(a),
				  change->command) == PANDO_OK;
		past_changeset_done(&changeset);
	}
	history_scan_done(&scan);
	return resumes;
}

/* ---- The id ---- */

size_t record_find_id(struct app *a, const char *path, int64_t after_zxid, struct past_id *ret)
{
	struct history_scan scan = { .query = { .path = path,
					     .scope = PANDO_SCOPE_WRITER,
					     .session_id = pando_session_id(a->main.client),
					     .flags = PANDO_NEWEST_FIRST | PANDO_PARTIAL,
					     .from = position_after(after_zxid),
					     .limit = 2 },
		.optional = true,
		.is_local = true };
	const struct pando_change *change;
	size_t count = 0;
	while (pando_features(a->main.client) & PANDO_COMMANDS && count < 2 &&
		history_next(a, &scan, &change) == OK && change != NULL &&
		past_has_verb(change, a->doing) && (count == 0 || past_id_covers(*ret, change))) {
		*ret = past_id_of(change);
		count++;
	}
	history_scan_done(&scan);
	return count;
}

void record_show_id(struct app *a)
{
	/* If a line of the shell writes nothing, the session's last changes are those of an earlier line. */
	static int64_t seen_zxid = -1;
	if (!a->err.terminal || !a->out.terminal || a->out.json || a->main.client == NULL ||
		record_capacity(a) == 0)
		return;
	AUTO(path_list_done) struct path_list own = subtrees_of_history(a);
	for (size_t i = 0; i <= own.count; i++) {
		struct past_id id;
		if (record_find_id(a, i == 0 ? "/" : own.paths[i - 1], seen_zxid, &id) < 2 ||
			id.after_zxid <= seen_zxid)
			continue;
		seen_zxid = id.after_zxid;
		out_flush(&a->out);
		out_fmt(&a->err, "to undo it, use `pando undo %s`\n", past_id_format(id).text);
		out_flush(&a->err);
	}
}

/* ---- The history's size ---- */

/* A query holds up all later requests of its connection, so this one has a connection of its own. */
int64_t record_capacity(struct app *a)
{
	char member[300];
	const char *servers = a->servers;
	int64_t timeout_ms = a->timeout_ms;
	struct pando *client = NULL;
	struct pando_history *status = NULL;
	if (!(pando_features(a->main.client) & PANDO_HISTORY))
		return 0;
	pando_server(a->main.client, member, sizeof member);
	a->servers = strchr(servers, ',') != NULL ? member : servers;
	a->timeout_ms = PATIENCE_MS;
	a->is_probing = true;
	if (threaded_open(a, &client) == OK)
		(void)pando_history_status(client, -1, PATIENCE_MS, &status);
	a->servers = servers;
	a->timeout_ms = timeout_ms;
	a->is_probing = false;
	app_forget(a);
	int64_t bytes = status != NULL ? status->max_bytes : 0;
	pando_history_free(status);
	pando_close(client);
	return bytes;
}

uint64_t record_bytes(size_t data_len) { return CHANGE_BYTES + (uint64_t)data_len; }

/* The file's index and write-ahead log take up to a quarter of the bound. */
void record_check_size(struct app *a, uint64_t bytes)
{
	uint64_t capacity = bytes > SMALL_BYTES ? (uint64_t)record_capacity(a) : 0;
	if (capacity == 0 || bytes <= capacity / 4 * 3)
		return;
	char needed[32], bound[32];
	text_bytes(needed, bytes);
	text_bytes(bound, capacity);
	app_warn(a,
		"this changes about %s, which a history of %s (history.maxBytes) cannot hold "
		"unless it compresses well, so do not count on `undo`",
		needed, bound);
}
