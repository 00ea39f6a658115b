#include "daemon/front/v1/api_line_show.h"

#include <stdlib.h>

#include "daemon/front/v1/api_history_int.h"
#include "daemon/front/v1/api_use.h"
#include "schema/runtime/rt_array.h"

static struct show_call *show_of(struct call *call) { return (struct show_call *)call; }

static void view_done(struct line_view *view)
{
	line_done(&view->line);
	line_done(&view->leases);
	line_done(&view->gate);
	for (size_t i = 0; i < view->listed_count; i++)
		rt_blob_unref(view->listed[i].node);
	rt_free(view->listed);
	*view = (struct line_view){ 0 };
}

void show_clean(struct call *call)
{
	view_done(&show_of(call)->view);
	rt_buf_done(&show_of(call)->path);
}

/* Whether a search passes over this lock, which has then been done. */
static bool passes_over(struct show_call *show, bool is_hidden)
{
	if (!is_hidden || show->then == NULL)
		return false;
	show->view.is_hidden = true;
	show->then(&show->call);
	return true;
}

static call_item_fn contender_json;

static void answer_line(struct show_call *show)
{
	struct call *call = &show->call;
	if (show->then != NULL) {
		show->then(call);
		return;
	}
	call_set_index(call, show->view.line.index);
	if (show->fence >= 0 && !show->fence_found) {
		call_fail(call, (struct http_error){ .status = 409,
					.code = "stale_fence",
					.message = "no present holder has this fencing token",
					.remedy = "refuse the work that came with it" });
		return;
	}
	call_list_begin(call, api_json_at(rt_slice_str(call->path)), "holders");
	call_list_add_items(call, 0, show->view.listed_holders, contender_json);
	call_list_next(call, "waiters");
	call_list_add_items(
		call, show->view.listed_holders, show->view.listed_count, contender_json);
	json_t *object = json_object();
	os_json_set(object, "numWaiters",
		json_integer((json_int_t)(show->view.line.count - show->view.held) +
			     show->view.line.rest.count));
	if (show->view.guess != LOCK_CERTAIN)
		os_json_set(object, "guess", json_string(lock_guess_text(show->view.guess)));
	call_list_answer(call, object);
}

static void read_next(struct show_call *show);

static struct rt_slice lease_id_of(const char *contender)
{
	const char *name = strrchr(contender, '/') + 1;
	return rt_slice_of(name, strlen(name) - 1);
}

/* Why `pando revoke` would refuse to write the node at this place, or NULL. */
static const char *revoke_obstacle(const struct show_call *show, size_t at)
{
	const struct line *line = &show->view.line;
	struct rc_place own = rc_place_of(line->places[at].name);
	if (show->view.keyspace != NULL)
		return "keyspace";
	if (own.mark == RC_OTHER)
		return "recipe";
	if (!rc_is_in_latch_queue(own.family))
		return NULL;
	if (rc_may_be_curators_latch(own.name))
		return "latch";
	for (size_t i = at + 1; i < line->count; i++)
		if (rc_is_in_latch_queue(line->places[i].family))
			return rc_may_be_curators_latch(line->places[i].name) ? "latch" : NULL;
	return line->rest.more ? "latch" : NULL;
}

/* A key's fencing token is a revision. A key that is itself the lock predates its holder, so its last write counts. */
static int64_t fence_of(const struct show_call *show, const struct wire_stat *stat)
{
	if (show->view.keyspace == NULL)
		return stat->czxid;
	return (names_a_key(show->call.path) ? stat->mzxid : stat->czxid) +
	       show->view.keyspace->offset;
}

/* Valid until the next call. */
static struct rt_slice path_at(struct show_call *show, size_t at)
{
	const char *name = show->view.line.places[at].name;
	rt_buf_clear(&show->path);
	if (name[0] == '/')
		rt_buf_str(&show->path, name);
	else if (strncmp(name, RC_KAZOO_GATE "/", strlen(RC_KAZOO_GATE "/")) == 0)
		rt_buf_fmt(&show->path, "%s%s", show->call.path, name);
	else
		line_path(&show->call, name, &show->path);
	return rt_buf_view(&show->path);
}

const char *show_path_of(struct show_call *show, size_t at)
{
	path_at(show, at);
	rt_buf_char(&show->path, '\0');
	return (const char *)show->path.p;
}

/* Whether only its Stat tells that the place is a contender's. */
static bool may_be_data(struct show_call *show, size_t at)
{
	return lock_classify_listed(show_path_of(show, at), false) == LOCK_NONE;
}

struct wire_get_data_response show_node_of(const struct show_call *show, size_t index)
{
	const struct rt_blob *blob = show->view.listed[index].node;
	struct rt_reader record = rt_reader_of(blob->bytes, blob->len);
	struct wire_get_data_response node;
	PORT_DECODE(&record, wire_get_data_response, &node);
	node.stat.czxid = fence_of(show, &node.stat);
	if (show->view.keyspace != NULL && names_a_key(show->call.path))
		node.stat.ctime = node.stat.mtime;
	return node;
}

static json_t *contender_json(struct call *call, size_t index)
{
	struct show_call *show = show_of(call);
	struct contender listed = show->view.listed[index];
	struct wire_get_data_response node = show_node_of(show, index);
	const struct rc_place *place = &show->view.line.places[listed.place];
	bool is_key = show->view.keyspace != NULL, is_lock = is_key && names_a_key(call->path);
	json_t *object = line_contender_json(path_at(show, listed.place), place->mark, &node);
	const char *obstacle = listed.place < show->view.held ? revoke_obstacle(show, listed.place)
							      : NULL;
	if (obstacle != NULL)
		os_json_set(object, "irrevocable", json_string(obstacle));
	if (api_owner_of(&node.stat) == 0)
		os_json_set(object, "unowned", json_string(LOCK_UNOWNED_TEXT));
	else if (!is_key &&
		 call->api->tree.is_ending(call->api->tree.arg, node.stat.ephemeral_owner))
		os_json_set(object, "ending", json_true());
	if (is_key && !is_lock)
		os_json_set(object, "lease", os_json_text(lease_id_of(place->name)));
	return object;
}

static void trace_holder(struct show_call *show, struct wire_history_position to);

/* Each write must have made the version that the next one replaced, so nothing that the history lacks or hides can
 * conceal another holder. */
static void on_writes(struct call *call, struct reply *reply)
{
	struct show_call *show = show_of(call);
	struct pando_history *page = reply->err == ZK_OK ? history_decode(reply) : NULL;
	bool is_held = page != NULL;
	for (size_t i = 0; is_held && i < page->change_count; i++) {
		const struct pando_change *c = page->changes[i];
		is_held = c->before != NULL && c->after != NULL &&
			  c->after->stat->mzxid == show->held_since_zxid &&
			  c->before->stat->ephemeral_owner == c->after->stat->ephemeral_owner;
		if (is_held)
			show->held_since_zxid = c->before->stat->mzxid;
	}
	show->fence_found = show->held_since_zxid + show->view.keyspace->offset <= show->fence;
	if (is_held && !show->fence_found && page->stop == PANDO_STOP_MORE)
		trace_holder(
			show, (struct wire_history_position){ page->next.zxid, page->next.index });
	else
		answer_line(show);
	rt_free(page);
}

/* Consul's holder may update the value, and any revision since it acquired the key is its token. */
static void trace_holder(struct show_call *show, struct wire_history_position to)
{
	struct rt_buf *body = call_body(&show->call);
	API_PUT(body, history_changes_request, .scope = WIRE_HISTORY_SCOPE_NODE,
		.flags = WIRE_HISTORY_FLAG_BACKWARDS | WIRE_HISTORY_FLAG_PARTIAL,
		.path = rt_slice_str(show->call.path), .to = to);
	call_read(&show->call, WIRE_OP_PANDO_HISTORY_CHANGES, 0, on_writes);
}

static bool may_be_earlier_token(const struct show_call *show, const struct wire_stat *key)
{
	return show->view.keyspace != NULL && names_a_key(show->call.path) &&
	       key->ephemeral_owner != 0 &&
	       show->fence >= key->czxid + show->view.keyspace->offset &&
	       show->fence < key->mzxid + show->view.keyspace->offset;
}

static void on_contender(struct call *call, struct reply *reply)
{
	struct show_call *show = show_of(call);
	if (passes_over(show, reply->err == ZK_NO_AUTH) ||
		(reply->err != ZK_NO_NODE && !call_expect_ok(call, reply)))
		return;
	if (reply->err == ZK_OK) {
		struct rt_slice record = rt_slice_of(reply->body.p, rt_left(&reply->body));
		struct wire_get_data_response node;
		API_DECODE(reply, get_data_response, &node);
		bool holds = show->view.at < show->view.held;
		if (show->view.listed_count == 0 && show->view.keyspace == NULL &&
			show->view.guess == LOCK_CERTAIN)
			show->view.guess = lock_guess_of_queue(&show->view.kinds,
				lock_classify_listed(show_path_of(show, show->view.at),
					api_owner_of(&node.stat) != 0));
		show->fence_found |= holds && fence_of(show, &node.stat) == show->fence;
		if (show->view.bytes < API_PAGE_BYTES) {
			show->view.listed = rt_array_grow(show->view.listed,
				show->view.listed_count, sizeof *show->view.listed);
			show->view.listed[show->view.listed_count++] =
				(struct contender){ show->view.at, rt_blob_new(record) };
			show->view.listed_holders += holds;
			call->collected +=
				sizeof *show->view.listed + sizeof(struct rt_blob) + record.len;
		}
		show->view.bytes += show->path.len + node.data.len;
		if (holds && may_be_earlier_token(show, &node.stat)) {
			show->held_since_zxid = node.stat.mzxid;
			trace_holder(
				show, (struct wire_history_position){ node.stat.mzxid + 1, 0 });
			return;
		}
	}
	show->view.at++;
	read_next(show);
}

static void read_next(struct show_call *show)
{
	if (show->view.at >= show->view.line.count ||
		show->view.at == show->view.held + (size_t)show->limit) {
		answer_line(show);
		return;
	}
	call_read_node(
		&show->call, WIRE_OP_GET_DATA, path_at(show, show->view.at), false, on_contender);
}

static struct rc_place *add_places(struct line *line, size_t count)
{
	struct rc_place *all = realloc(line->places, (line->count + count + 1) * sizeof *all);
	MUST(all != NULL);
	line->places = all;
	line->count += count;
	return all + line->count - count;
}

/* For a path outside the keyspaces that has no contenders. No token is confirmed on a guess. */
static void show_node(struct show_call *show)
{
	struct line *line = &show->view.line;
	show->view.keyspace = NULL;
	show->view.guess =
		lock_guess_of_node(show->call.path, line->is_ephemeral, line->has_content);
	if (show->view.guess == LOCK_GUESS_OWNER && show->fence < 0) {
		*add_places(line, 1) =
			(struct rc_place){ .name = show->call.path, .mark = RC_EXCLUSIVE };
		show->view.held = 1;
	}
	read_next(show);
}

/* ---- The locks of etcd and Consul ---- */

static void find_key_holders(struct show_call *show, struct rt_slice semaphore)
{
	struct line *line = &show->view.line;
	for (size_t i = 0; i < line->count; i++) {
		struct rc_place *place = &line->places[i];
		bool holds = key_contender_holds(
			show->view.keyspace->root, i, lease_id_of(place->name), semaphore);
		place->number = (long long)(holds ? i : line->count + i);
		place->mark = semaphore.len > 0 ? RC_LEASE : RC_EXCLUSIVE;
		show->view.held += holds;
	}
	qsort(line->places, line->count, sizeof *line->places, rc_place_compare);
	read_next(show);
}

static void on_semaphore_key(struct call *call, struct reply *reply)
{
	struct wire_get_data_response key = { 0 };
	if (passes_over(show_of(call), reply->err == ZK_NO_AUTH) ||
		(reply->err != ZK_NO_NODE && !call_expect_ok(call, reply)))
		return;
	if (reply->err == ZK_OK)
		API_DECODE(reply, get_data_response, &key);
	find_key_holders(show_of(call), key.data);
}

static void on_keys(struct call *call)
{
	struct show_call *show = show_of(call);
	struct line *line = &show->view.line;
	bool is_key = names_a_key(call->path);
	for (size_t i = 0; i < call->use->count; i++) {
		const struct owned_node *key = &call->use->nodes[i];
		if (key->class == (is_key ? NODE_LOCKED : NODE_CONTENDER))
			*add_places(line, 1) =
				(struct rc_place){ .name = key->path, .number = key->czxid };
	}
	if (line->count == 0) {
		answer_line(show);
		return;
	}
	/* The holder may be among the rest. */
	if (passes_over(show, call->use->has_hidden || call->use->is_cut) ||
		!call_expect_whole_use(call))
		return;
	qsort(line->places, line->count, sizeof *line->places, rc_place_compare);
	if (is_key || show->view.keyspace->root.is_slashed)
		find_key_holders(show, (struct rt_slice){ 0 });
	else
		call_read_node(call, WIRE_OP_GET_DATA,
			line_path(call, SEMAPHORE_KEY_NAME, &show->path), false, on_semaphore_key);
}

static void on_keyspaces(struct call *call)
{
	struct show_call *show = show_of(call);
	show->view.keyspace = call_keyspace_of(call, call->path);
	if (show->view.keyspace->root.path.len > 0)
		call_read_use(call, 1, on_keys);
	else
		show_node(show);
}

/* ---- Those of ZooKeeper's recipes ---- */

/* Whether the page has all holders and the waiters that were asked for. It has no leases or foreign contenders. */
static bool page_is_enough(const struct show_call *show)
{
	const struct line *line = &show->view.line;
	for (size_t i = 0; line->rest.more && i < line->count; i++)
		if (line->places[i].number == RC_LAST_NUMBER)
			return false; /* an older one may be on a later page */
	/* Behind data that are named like contenders, there may be real ones. */
	if (line->count > 0 && line->rest.more && !lock_is_named_by_recipe(line->places[0].name))
		return false;
	return line->count > 0 && !line->has_others &&
	       (!line->rest.more || (line->rest.count >= 0 &&
					    show->view.held + (size_t)show->limit < line->count));
}

static void break_ties(struct show_call *show);

static void on_tied(struct call *call, struct reply *reply)
{
	struct show_call *show = show_of(call);
	struct wire_stat stat = { .czxid = INT64_MAX };
	struct rc_place *place = &show->view.line.places[show->view.at];
	bool is_hidden = reply->err == ZK_NO_AUTH && may_be_data(show, show->view.at);
	if (passes_over(show, reply->err == ZK_NO_AUTH && !is_hidden) ||
		(reply->err != ZK_NO_NODE && !is_hidden && !call_expect_ok(call, reply)))
		return;
	if (reply->err == ZK_OK)
		API_DECODE(reply, stat, &stat);
	place->czxid = stat.czxid;
	place->session = api_owner_of(&stat);
	if (reply->err == ZK_NO_NODE || (place->session == 0 && may_be_data(show, show->view.at)))
		*place = show->view.line.places[--show->view.line.count];
	else
		show->view.at++;
	break_ties(show);
}

/* Contenders that were imported from ZooKeeper may share its last number. Their creation orders them. A foreign
 * name needs its Stat too, to tell whether it is a contender at all, and beside a semaphore all do. */
static void break_ties(struct show_call *show)
{
	struct line *line = &show->view.line;
	while (show->view.at < line->count && show->view.leases.count == 0 &&
		line->places[show->view.at].number != RC_LAST_NUMBER &&
		!may_be_data(show, show->view.at))
		show->view.at++;
	if (show->view.at < line->count) {
		call_read_node(
			&show->call, WIRE_OP_EXISTS, path_at(show, show->view.at), false, on_tied);
		return;
	}
	show->view.held = lock_arrange(line->places, &line->count);
	show->view.at = 0;
	for (size_t i = 0; i < line->count; i++)
		lock_kinds_add(&show->view.kinds, line->places[i], 1);
	if (line->count > 0)
		read_next(show);
	else if (line->has_content || names_a_key(show->call.path))
		call_load_keyspaces(&show->call, on_keyspaces);
	else
		show_node(show);
}

/* As for the recipes, a directory that the caller may not list has no contenders. False when it has failed the call. */
static bool take_part(struct call *call, struct reply *reply, struct line *part, const char *prefix)
{
	if (reply->err != ZK_NO_AUTH && !line_take_below(part, call, reply, prefix))
		return false;
	if (part->count > 0)
		memcpy(add_places(&show_of(call)->view.line, part->count), part->places,
			part->count * sizeof *part->places);
	call->collected += 2 * part->bytes;
	return true;
}

static void on_gate(struct call *call, struct reply *reply)
{
	if (take_part(call, reply, &show_of(call)->view.gate, RC_GATE "/"))
		break_ties(show_of(call));
}

static void on_leases(struct call *call, struct reply *reply)
{
	struct show_call *show = show_of(call);
	if (!take_part(call, reply, &show->view.leases, RC_LEASES "/"))
		return;
	/* The next contender may have its token already, while its node is still at the gate. */
	if (show->fence >= 0)
		break_ties(show);
	else
		call_read_node(call, WIRE_OP_GET_CHILDREN2, line_path(call, RC_GATE, &show->path),
			false, on_gate);
}

/* Counts the children that are named like leases of kazoo's Semaphore, and if `adds` puts them in the line. */
static size_t kazoos_leases(struct line *line, bool adds)
{
	size_t count = 0;
	const char *name = line->names;
	for (size_t i = 0; i < line->listed; i++, name += strlen(name) + 1) {
		count += rc_is_kazoos_lease(name);
		if (adds && rc_is_kazoos_lease(name))
			*add_places(line, 1) = rc_listed_place(name);
	}
	return count;
}

static void on_kazoos_gate(struct call *call, struct reply *reply)
{
	struct show_call *show = show_of(call);
	if (reply->err == ZK_OK)
		kazoos_leases(&show->view.line, true);
	if (take_part(call, reply, &show->view.gate, RC_KAZOO_GATE "/"))
		break_ties(show);
}

static void read_kazoos_gate(struct show_call *show)
{
	rt_buf_clear(&show->path);
	rt_buf_fmt(&show->path, "%s" RC_KAZOO_GATE, show->call.path);
	call_read_node(&show->call, WIRE_OP_GET_CHILDREN2, rt_buf_view(&show->path), false,
		on_kazoos_gate);
}

static void on_line(struct call *call, struct reply *reply)
{
	struct show_call *show = show_of(call);
	if (passes_over(show, reply->err == ZK_NO_AUTH) ||
		!line_take(&show->view.line, call, reply))
		return;
	call->collected = show->view.line.bytes;
	show->view.held = lock_count_holders(show->view.line.places, show->view.line.count);
	if (reply->op == WIRE_OP_PANDO_CHILDREN_PAGE && !page_is_enough(show))
		call_read_node(
			call, WIRE_OP_GET_CHILDREN2, rt_slice_str(call->path), false, on_line);
	else if (show->view.line.has_leases)
		call_read_node(call, WIRE_OP_GET_CHILDREN2, line_path(call, RC_LEASES, &show->path),
			false, on_leases);
	else if (kazoos_leases(&show->view.line, false) > 0)
		read_kazoos_gate(show);
	else
		break_ties(show);
}

void show_read(struct call *call)
{
	view_done(&show_of(call)->view);
	api_use_free(call->use);
	call->use = NULL;
	/* The three extra are a holder, the read lock of its downgrade, and one that shows whether there are more. */
	int32_t limit = (int32_t)show_of(call)->limit + 3;
	line_read_page(call, RC_EXCLUSIVE, (struct rt_slice){ 0 }, limit, on_line);
}

static void await_line(struct call *call) { call_wait_for_change(call, WAIT_CHILDREN, show_read); }

void *show_new(struct api *api, struct http_request *req, size_t size, const char *const *known)
{
	struct show_call *show = call_new(api, req, size, known);
	if (show != NULL) {
		rt_buf_init(&show->path, SIZE_MAX);
		show->limit = API_PAGE_DEFAULT;
		show->fence = -1;
		show->call.clean = show_clean;
	}
	return show;
}

void line_show(struct http_request *req, void *arg)
{
	static const char *const known[] = { "fence", "limit", "consistency", "index", "wait",
		"short", NULL };
	struct show_call *show = show_new(arg, req, sizeof *show, known);
	if (show == NULL)
		return;
	struct call *call = &show->call;
	if (!call_take_path(call, false) || !call_take_consistency(call) ||
		!call_number(call, "limit", 0, API_PAGE_MAX, &show->limit) ||
		!call_number(call, "fence", 0, INT64_MAX, &show->fence))
		return;
	call->sync |= show->fence >= 0;
	call_respell(call, http_subpath(call->req), SPELL_SUBTREE, await_line);
}
