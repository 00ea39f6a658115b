#include "daemon/front/v1/api_use.h"

#include "common/history/past_undo.h"
#include "schema/runtime/rt_array.h"
#include "schema/runtime/rt_auto.h"

enum { OWNER_UNREADABLE = -1 };

/* has_gate is true, so that a node is kept until `classify` has looked for the gate. */
static struct live_node live_node_of(const struct call *call, const char *path, int64_t owner)
{
	return (struct live_node){ .path = path,
		.owner = owner,
		.root = call_keyspace_of(call, path)->root,
		.is_root_hidden = call->keyspaces->is_hidden,
		.has_gate = true };
}

/* Whether the node has the same parent as the one before it in the list, and both or neither need a gate. */
static bool is_like_previous(const struct api_use *use, size_t at, const char *path)
{
	const char *previous = at > 0 ? use->nodes[at - 1].path : NULL;
	return previous != NULL && lock_needs_gate(previous) == lock_needs_gate(path) &&
	       rt_slice_eq(path_parent(rt_slice_str(previous)), path_parent(rt_slice_str(path)));
}

static void classify_next(struct call *call, int64_t lease_czxid)
{
	struct owned_node *node = &call->use->nodes[call->use->classified++];
	struct live_node live = live_node_of(call, node->path, node->owner);
	live.has_gate = call->use->has_gate;
	node->class = live_node_exact_class(&live, lease_czxid);
	node->guess = live_node_guess(&live);
	node->lock_len = live_node_lock_len(&live, node->class, call->path);
	if (!call->use->by_default || live_node_guards_subtree(&live, call->path))
		node->objection = live_node_objection(&live, node->class);
}

static const char *find_lock(const struct api_use *use)
{
	for (size_t i = 0; i < use->count; i++)
		if (use->nodes[i].objection != NULL)
			return use->nodes[i].path;
	return NULL;
}

struct http_error api_lock_error(const char *path)
{
	return (struct http_error){ .status = 409,
		.code = "in_use",
		.path = path,
		.message = "the node is part of a lock that is in use",
		.remedy = "stop its client first, or insist with ?protect=false" };
}

static void refuse_doubtful(struct call *call) { MUST(!call_expect_whole_use(call)); }

/* A branch may delete a page of nodes, but its subtrees can lie within each other, and each is searched whole. */
static size_t most_visits(const struct api_use *use)
{
	return use->is_operation ? 5 * API_PAGE_MAX : API_PAGE_MAX;
}

static bool is_in_doubt(const struct api_use *use)
{
	return use->by_default ? use->is_cut && !use->is_operation : use->has_hidden || use->is_cut;
}

static call_reply_fn on_lease, on_gate;

static void classify(struct call *call)
{
	struct api_use *use = call->use;
	AUTO(rt_buf_done) struct rt_buf lease = { .max = SIZE_MAX };
	while (use->classified < use->count && lease.len == 0) {
		const struct owned_node *node = &use->nodes[use->classified];
		struct live_node live = live_node_of(call, node->path, node->owner);
		if (lock_needs_gate(node->path) &&
			!is_like_previous(use, use->classified, node->path)) {
			rt_buf_fmt(&lease, "%.*s" RC_KAZOO_GATE, (int)lock_path_len(node->path),
				node->path);
			call_read_node(call, WIRE_OP_EXISTS, rt_buf_view(&lease), false, on_gate);
			return;
		}
		if (!live_node_names_lease(&live, &lease))
			classify_next(call, LEASE_MISSING);
	}
	if (lease.len > 0)
		call_read_node(
			call, WIRE_OP_EXISTS, rt_slice_of(lease.p, lease.len - 1), false, on_lease);
	else if (use->refuses_locks && (use->lock = find_lock(use)) == NULL && is_in_doubt(use))
		call_refuse_unless_applied(call, refuse_doubtful);
	else
		use->then(call);
}

static void on_lease(struct call *call, struct reply *reply)
{
	struct wire_stat lease = { .czxid = reply->err == ZK_NO_AUTH ? LEASE_UNREADABLE
								     : LEASE_MISSING };
	if (!call_expect_answer(call, reply))
		return;
	if (reply->err == ZK_OK)
		API_DECODE(reply, stat, &lease);
	classify_next(call, lease.czxid);
	classify(call);
}

static void on_gate(struct call *call, struct reply *reply)
{
	if (!call_expect_answer(call, reply))
		return;
	call->use->has_gate = reply->err == ZK_OK;
	classify_next(call, LEASE_MISSING);
	classify(call);
}

static bool is_wanted(const struct call *call, const struct live_node *node)
{
	const struct api_use *use = call->use;
	bool is_guarded = live_node_guards_subtree(node, call->path);
	/* A contender that the caller may not read is still known by its name. */
	if (node->owner == OWNER_UNREADABLE)
		return is_guarded && !names_a_key(node->path);
	if (node->owner != 0)
		return is_guarded || !use->by_default;
	/* Data can be named like contenders, so one persistent node stands for its siblings. */
	enum lock_guess guess = live_node_guess(node);
	if (guess == LOCK_NONE || (use->by_default && !is_guarded))
		return false;
	return !is_like_previous(use, use->count, node->path) ||
	       use->nodes[use->count - 1].guess != guess;
}

static bool visit(
	struct call *call, struct rt_slice path, const struct wire_get_data_response *node)
{
	struct api_use *use = call->use;
	use->visited++;
	use->seen++;
	use->path_bytes += path.len;
	if (node != NULL && node->stat.pzxid > use->pzxid)
		use->pzxid = node->stat.pzxid;
	use->undo_bytes += past_undo_deletion_bytes(
		path.len, node != NULL ? (size_t)node->stat.data_length : 0);
	if (path_is_within(path, rt_slice_str("/zookeeper")))
		return true;
	/* Above its own subtrees, a role sees Stats of zeros. */
	use->has_hidden |= node == NULL || (node->stat.czxid == 0 && node->stat.num_children == 0);
	struct owned_node owned = { .path = api_text_of(path),
		.owner = node != NULL ? api_owner_of(&node->stat) : OWNER_UNREADABLE,
		.czxid = node != NULL ? node->stat.czxid : 0 };
	struct live_node live = live_node_of(call, owned.path, owned.owner);
	if (!is_wanted(call, &live)) {
		rt_free(owned.path);
		return true;
	}
	owned.guess = live_node_guess(&live);
	use->nodes = rt_array_grow(use->nodes, use->count, sizeof *use->nodes);
	use->nodes[use->count++] = owned;
	call->collected += sizeof *use->nodes + path.len;
	return call->collected < API_PAGE_BYTES && !call_page_is_full(call);
}

static void on_walked(struct call *call, int64_t zxid, struct rt_slice last)
{
	call->use->is_cut = last.p != NULL;
	call->use->zxid = zxid;
	classify(call);
}

static struct walk_options options_of(const struct api_use *use)
{
	size_t most = most_visits(use);
	return (struct walk_options){ .depth = use->depth,
		.limit = use->visited < most ? most - use->visited : 1,
		.may_miss = true,
		.visit = visit,
		.done = on_walked };
}

static void walk(struct call *call)
{
	struct walk_options options = options_of(call->use);
	call_walk(call, &options);
}

/* A refusal is no failure: the whole walk meets it again, or does without. */
static void on_ephemerals(struct call *call, struct reply *reply)
{
	if (reply->err != ZK_OK) {
		walk(call);
		return;
	}
	struct wire_get_ephemerals_response all;
	API_DECODE(reply, get_ephemerals_response, &all);
	struct rt_reader paths = rt_reader_of(all.ephemerals.p, all.ephemerals.bytes);
	char **tops = rt_calloc((size_t)all.ephemerals.count + KEYS_SPACES, sizeof *tops);
	size_t count = 0;
	for (int32_t i = 0; i < all.ephemerals.count; i++) {
		char *path = api_text_of(rt_get_slice(&paths));
		if (call->use->wants_only_locks && lock_classify_listed(path, true) == LOCK_NONE)
			rt_free(path);
		else
			tops[count++] = path;
	}
	size_t ephemerals = count;
	for (size_t i = 0; i < call->keyspaces->count; i++)
		if (path_is_within(call->keyspaces->all[i].root.path, rt_slice_str(call->path)))
			tops[count++] = api_text_of(call->keyspaces->all[i].root.path);
	/* Keyspaces come last in a search for locks, since a large one uses up the limit. */
	qsort(tops, call->use->wants_only_locks ? ephemerals : count, sizeof *tops,
		path_order_of_pointers);
	call->use->skips_durable = true;
	struct walk_options options = options_of(call->use);
	call_walk_parts(call, &options, tops, count);
	for (size_t i = 0; i < count; i++)
		rt_free(tops[i]);
	rt_free(tops);
}

static bool skips_durable(const struct call *call, int64_t nodes)
{
	struct live_node top = live_node_of(call, call->path, 0);
	return live_search_skips_durable(&top, nodes);
}

static void on_counted(struct call *call, struct reply *reply)
{
	struct wire_get_all_children_number_response all = { 0 };
	if (reply->err == ZK_OK)
		API_DECODE(reply, get_all_children_number_response, &all);
	if (!skips_durable(call, all.total_number)) {
		walk(call);
		return;
	}
	struct rt_buf *body = call_body(call);
	API_PUT(body, get_ephemerals_request, rt_slice_str(call->path));
	API_PUT(body, ephemerals_scope, .of_all_sessions = true);
	call_read(call, WIRE_OP_GET_EPHEMERALS, 0, on_ephemerals);
}

static void search(struct call *call)
{
	if (call->use->depth < INT32_MAX || call->use->refuses_locks ||
		!skips_durable(call, SUBTREE_UNCOUNTED)) {
		walk(call);
		return;
	}
	struct rt_buf *body = call_body(call);
	API_PUT(body, get_all_children_number_request, rt_slice_str(call->path));
	call_read(call, WIRE_OP_GET_ALL_CHILDREN_NUMBER, 0, on_counted);
}

static void read_use(struct call *call, struct api_use use)
{
	use.visited = call->use != NULL && !use.wants_only_locks ? call->use->visited : 0;
	api_use_free(call->use);
	call->use = rt_alloc(sizeof *call->use);
	*call->use = use;
	call_load_keyspaces(call, search);
}

void call_read_use(struct call *call, int64_t depth, call_step_fn *then)
{
	read_use(call, (struct api_use){ .depth = depth, .then = then });
}

void call_find_locks(struct call *call, call_step_fn *then)
{
	read_use(call,
		(struct api_use){ .depth = INT64_MAX, .wants_only_locks = true, .then = then });
}

static void protect(struct call *call, bool recursive, bool is_operation, call_step_fn *then)
{
	bool protects = recursive;
	if (!call_flag(call, "protect", &protects))
		return;
	if (!protects) {
		then(call);
		return;
	}
	call->sync |= call->use == NULL;
	read_use(call, (struct api_use){ .depth = recursive ? INT64_MAX : 0,
			       .refuses_locks = true,
			       .is_operation = is_operation,
			       .by_default = http_query(call->req, "protect") == NULL,
			       .then = then });
}

void call_protect_locks(struct call *call, bool recursive, call_step_fn *then)
{
	protect(call, recursive, false, then);
}

void call_protect_operation(struct call *call, bool recursive, call_step_fn *then)
{
	protect(call, recursive, true, then);
}

struct subtree_check call_subtree_check(const struct call *call)
{
	const struct api_use *use = call->use;
	if (use == NULL)
		return (struct subtree_check){ 0 };
	return (struct subtree_check){ .is_guarded = true,
		.zxid = use->zxid,
		.nodes = !use->is_cut && !use->has_hidden ? use->seen : 0,
		.path_bytes = use->path_bytes,
		.pzxid = use->pzxid };
}

void api_use_free(struct api_use *use)
{
	if (use == NULL)
		return;
	for (size_t i = 0; i < use->count; i++)
		rt_free(use->nodes[i].path);
	rt_free(use->nodes);
	rt_free(use);
}

static json_t *owned_json(struct call *call, size_t index)
{
	const struct owned_node *node = &call->use->nodes[index];
	struct rt_slice path = rt_slice_str(node->path);
	json_t *object = api_json_at(path);
	if (node->owner != 0)
		os_json_set(object, "owner",
			json_string(
				past_looks_leased(node->path, node->owner) ? "lease" : "session"));
	if (node->owner != 0 && node->owner != OWNER_UNREADABLE)
		os_json_set(object, "ephemeralOwner", api_json_session(node->owner));
	if (node->objection != NULL)
		os_json_set(object, "lock",
			os_json_text(node->class == NODE_CONTENDER ? path_parent(path) : path));
	if (node->objection != NULL && lock_guess_text(node->guess) != NULL)
		os_json_set(object, "guess", json_string(lock_guess_text(node->guess)));
	return object;
}

static bool is_listed(const struct owned_node *node, bool is_owned)
{
	return is_owned ? node->owner != 0 && node->class != NODE_OWN
			: node->owner == 0 && node->objection != NULL;
}

static void list_nodes(struct call *call, bool is_owned)
{
	const struct api_use *use = call->use;
	for (size_t first = 0, end = 0; end <= use->count; end++) {
		if (end < use->count && is_listed(&use->nodes[end], is_owned))
			continue;
		call_list_add_items(call, first, end, owned_json);
		first = end + 1;
	}
}

void call_answer_use(struct call *call)
{
	const struct api_use *use = call->use;
	call_list_begin(call, api_json_at(rt_slice_str(call->path)), "owned");
	list_nodes(call, true);
	call_list_next(call, "unowned");
	list_nodes(call, false);
	json_t *tail = json_object(), *roots = json_array();
	for (size_t i = 0; i < call->keyspaces->count; i++)
		os_json_append(roots, os_json_text(call->keyspaces->all[i].root.path));
	os_json_set(tail, "keyspaces", roots);
	os_json_set(tail, "keyspacesHidden", json_boolean(call->keyspaces->is_hidden));
	struct api_glance node = call->api->tree.glance(call->api->tree.arg, call->path);
	if (node.undeletable != NULL)
		os_json_set(tail, "undeletable", json_string(node.undeletable));
	if (node.unsettable != NULL)
		os_json_set(tail, "unsettable", json_string(node.unsettable));
	os_json_set(tail, "more", json_boolean(use->is_cut));
	os_json_set(tail, "hidden", json_boolean(use->has_hidden));
	if (!use->is_cut && !use->skips_durable)
		os_json_set(tail, "undoBytes", json_integer((json_int_t)use->undo_bytes));
	call_list_answer(call, tail);
}

bool call_expect_whole_use(struct call *call)
{
	if (call->use->has_hidden)
		call_fail_with(call, ZK_NO_AUTH);
	else if (call->use->is_cut)
		call_fail(call,
			(struct http_error){ .status = 413,
				.code = "too_large",
				.message = "there are too many nodes to search for locks",
				.remedy = "name a smaller subtree, or use the pando command" });
	else
		return true;
	return false;
}
