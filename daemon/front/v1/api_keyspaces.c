#include "daemon/front/v1/api_keyspaces.h"

#include "common/text/path.h"
#include "daemon/front/v1/api_history_int.h"
#include "schema/runtime/rt_auto.h"

/* ---- The list ---- */

static call_reply_fn on_listed;

/* Reads the next keyspace in the list. Their ids count from 0, without gaps. */
static void read_listed(struct call *call)
{
	AUTO(rt_buf_done) struct rt_buf path = { .max = SIZE_MAX };
	rt_buf_fmt(&path, KEYSPACES_PATH "/%zu", call->keyspaces->count);
	call_read_node(call, WIRE_OP_GET_DATA, rt_slice_of(path.p, path.len), false, on_listed);
}

/* False if the data do not describe a keyspace. A tree from ZooKeeper may have anything at that path. */
static bool add_listed(struct api_keyspaces *list, struct reply *reply)
{
	struct wire_get_data_response node;
	API_DECODE(reply, get_data_response, &node);
	if (node.data.len == 0)
		return false;
	struct rt_reader r = rt_reader_of(node.data.p, node.data.len);
	struct keys_stored_space stored;
	if (keys_stored_space_decode(&r, &stored) != 0 || stored.root.len > KEYS_ROOT_BYTES ||
		!state_path_valid(stored.root))
		return false;
	struct api_keyspace *ks = &list->all[list->count++];
	ASSERT(stored.root.p != NULL);
	memcpy(ks->text, stored.root.p, stored.root.len);
	ks->root = (struct key_root){ rt_slice_of(ks->text, stored.root.len),
		stored.dialect == KEYS_DIALECT_ETCD };
	ks->offset = stored.offset;
	return true;
}

static void on_listed(struct call *call, struct reply *reply)
{
	struct api_keyspaces *list = call->keyspaces;
	if (!call_expect_answer(call, reply))
		return;
	list->is_hidden = reply->err == ZK_NO_AUTH;
	if (reply->err == ZK_OK && add_listed(list, reply) && list->count < KEYS_SPACES)
		read_listed(call);
	else
		list->then(call);
}

static void begin_list(struct call *call, call_step_fn *then)
{
	ASSERT(call->keyspaces == NULL);
	call->keyspaces = rt_calloc(1, sizeof *call->keyspaces);
	call->keyspaces->then = then;
}

void call_load_keyspaces(struct call *call, call_step_fn *then)
{
	if (call->keyspaces != NULL) {
		then(call);
		return;
	}
	begin_list(call, then);
	read_listed(call);
}

const struct api_keyspace *call_keyspace_of(const struct call *call, const char *path)
{
	static const struct api_keyspace none;
	for (size_t i = 0; i < call->keyspaces->count; i++)
		if (path_is_within(rt_slice_str(path), call->keyspaces->all[i].root.path))
			return &call->keyspaces->all[i];
	return &none;
}

void api_keyspaces_free(struct api_keyspaces *list)
{
	if (list != NULL)
		spellings_done(&list->spelling.all);
	rt_free(list);
}

/* ---- Short forms ---- */

static void refuse_ambiguous(struct call *call)
{
	char *const *paths = call->keyspaces->spelling.all.path;
	struct spelling_choice choice = call->keyspaces->spelling.ambiguous;
	call_refuse(call, "this could be %s or %s; give one of those", paths[choice.meant],
		paths[choice.alternative]);
}

/* Only the characters remain to be checked, so the laxer rule for a sequential node's path does for all. */
static void end_spelling(struct call *call)
{
	if (api_path_is_valid(rt_slice_str(call->path), true))
		call->keyspaces->spelling.then(call);
	else
		call_fail_bad_path(call);
}

static void choose_spelling(struct call *call)
{
	struct api_keyspaces *list = call->keyspaces;
	struct spellings *all = &list->spelling.all;
	struct key_root root = call_keyspace_of(call, call->path)->root;
	enum spelling_goal goal = list->spelling.goal;
	struct spelling_choice choice = key_spelling_choose(
		root, all, list->spelling.exists, goal == SPELL_NODE || goal == SPELL_KEY);
	if (choice.alternative != 0) {
		list->spelling.ambiguous = choice;
		call_refuse_unless_applied(call, refuse_ambiguous);
		return;
	}
	rt_free(call->path);
	if (choice.meant == 0 &&
		(goal == SPELL_KEY || (goal == SPELL_NODE && !list->spelling.exists[0]) ||
			!state_path_valid(rt_slice_str(all->path[0])))) {
		call->path = key_spelling_of_new(root, list->spelling.given, true, false);
	} else {
		call->path = all->path[choice.meant];
		all->path[choice.meant] = NULL;
	}
	end_spelling(call);
}

static void try_spelling(struct call *call);

static void note_spelling(struct call *call, bool exists)
{
	struct api_keyspaces *list = call->keyspaces;
	list->spelling.exists[list->spelling.at++] = exists;
	try_spelling(call);
}

/* If the history cannot be read, the request itself will say so. */
static void on_past(struct call *call, struct reply *reply)
{
	struct pando_history *page = reply->err == ZK_OK ? history_decode(reply) : NULL;
	bool has_past = page != NULL && (page->change_count > 0 || page->hidden_count > 0);
	rt_free(page);
	note_spelling(call, has_past);
}

static void on_spelling(struct call *call, struct reply *reply)
{
	struct api_keyspaces *list = call->keyspaces;
	if (!call_expect_answer(call, reply))
		return;
	if (reply->err != ZK_NO_NODE || list->spelling.goal != SPELL_PAST) {
		note_spelling(call, reply->err == ZK_OK);
		return;
	}
	struct rt_buf *body = call_body(call);
	API_PUT(body, history_changes_request, .scope = WIRE_HISTORY_SCOPE_SUBTREE,
		.flags = WIRE_HISTORY_FLAG_BACKWARDS | WIRE_HISTORY_FLAG_PARTIAL,
		.path = rt_slice_str(list->spelling.all.path[list->spelling.at]), .limit = 1);
	call_read(call, WIRE_OP_PANDO_HISTORY_CHANGES, 0, on_past);
}

static void try_spelling(struct call *call)
{
	const struct spellings *all = &call->keyspaces->spelling.all;
	size_t at = call->keyspaces->spelling.at;
	if (at == all->count)
		choose_spelling(call);
	else if (state_path_valid(rt_slice_str(all->path[at])))
		call_read_node(
			call, WIRE_OP_EXISTS, rt_slice_str(all->path[at]), false, on_spelling);
	else
		note_spelling(call, false);
}

static void list_spellings(struct call *call)
{
	struct api_keyspaces *list = call->keyspaces;
	spellings_done(&list->spelling.all);
	list->spelling.at = 0;
	list->spelling.all =
		key_spellings(call_keyspace_of(call, call->path)->root, list->spelling.given);
	call->collected += SPELLINGS_MAX * strlen(call->path);
	(list->spelling.all.count > 1 ? try_spelling : end_spelling)(call);
}

void call_respell(struct call *call, const char *given, enum spelling_goal goal, call_step_fn *then)
{
	bool is_short = false;
	if (!call_flag(call, "short", &is_short))
		return;
	if (!is_short) {
		then(call);
		return;
	}
	bool has_list = call->keyspaces != NULL;
	if (!has_list)
		begin_list(call, list_spellings);
	call->keyspaces->spelling.given = given;
	call->keyspaces->spelling.goal = goal;
	call->keyspaces->spelling.then = then;
	/* A member that lags must not make a write choose another key. */
	call->sync |= !has_list && http_method(call->req) != HTTP_GET;
	(has_list ? list_spellings : read_listed)(call);
}
