/* PUT and DELETE /v1/nodes. A request may take several writes, but at most one of them is
 * CALL_FINAL and succeeds: that is the one which its Idempotency-Key remembers. */
#include "common/history/past.h"
#include "daemon/core/state/view.h"
#include "daemon/front/v1/api_guard.h"
#include "daemon/front/v1/api_use.h"
#include "schema/keys_gen.h"
#include "schema/runtime/rt_auto.h"

struct write_call {
	struct call call;
	struct api_node node;
	int32_t version;
	bool may_set, may_create, parents, recursive;
	bool acl_only, json, plaintext; /* of a PUT */
	bool stepwise; /* the server could not create the parents, or delete the subtree, at once */
	bool has_new_owner; /* the walk for a delete has met an ephemeral node that the search for locks has not */
	bool by_header; /* its condition is one of HTTP's, which fail with 412 */
	unsigned attempts;
	struct write_guard guard;
	int64_t deadline_ms; /* of call_may_retry */
	struct api_set set;
	call_step_fn *begin; /* once the rules have been applied */
	/* The nodes of a recursive delete, parents first. Each path is followed by its length. */
	struct rt_buf to_delete;
};

static struct write_call *write_of(struct call *call) { return (struct write_call *)call; }

static void clean_write(struct call *call)
{
	api_node_done(&write_of(call)->node);
	rt_buf_done(&write_of(call)->to_delete);
	guard_done(&write_of(call)->guard);
}

static struct write_call *write_new(struct http_request *req, void *api, const char *const *known)
{
	struct write_call *write = call_new(api, req, sizeof *write, known);
	if (write == NULL)
		return NULL;
	api_node_init(&write->node);
	rt_buf_init(&write->to_delete, SIZE_MAX);
	write->version = -1;
	write->guard.is_in_server = call_has_guards(&write->call);
	write->call.clean = clean_write;
	return write;
}

static void fail_contended(struct call *call)
{
	call_fail(call,
		(struct http_error){ .status = 409,
			.code = "contended",
			.message = "others kept changing these nodes, or some cannot be listed",
			.remedy = "try again" });
}

/* False when it has given up. */
static bool try_again(struct write_call *write)
{
	if (++write->attempts < API_ATTEMPTS)
		return true;
	fail_contended(&write->call);
	return false;
}

static void fail_write(struct write_call *write, int32_t err)
{
	struct http_error error = call_error_of(&write->call, err);
	if (err == ZK_NO_NODE && write->may_create) {
		error.message = "the node's parent does not exist";
		error.remedy = "create it first, or add ?parents";
	} else if (write->by_header && (err == ZK_NO_NODE || err == ZK_NODE_EXISTS)) {
		error.status = 412;
	} else if (err == ZK_BAD_ARGUMENTS) {
		call_explain_refusal(&write->call, write->call.path, &error);
	}
	call_fail(&write->call, error);
}

/* An ACL's ETag is the node's czxid and aversion. A bare number matches nothing. */
static bool take_acl_tag(struct write_call *write, const char *condition)
{
	int64_t bare;
	if (!api_parse_etag(condition, &bare))
		return api_parse_acl_etag(condition, &write->call.if_mzxid, &write->version);
	write->version = GUARD_NO_VERSION;
	return true;
}

static bool take_node_tag(struct write_call *write, const char *condition)
{
	write->version = (int32_t)WIRE_VERSION_BY_MZXID;
	return api_parse_etag(condition, &write->call.if_mzxid);
}

/* Reads If-Match and ?version. Every ETag has a zxid, since a version comes round again when a node is
 * deleted and created again. */
static bool take_condition(struct write_call *write, bool of_acl, bool *ret_conditional)
{
	struct call *call = &write->call;
	const char *condition = http_header(call->req, "If-Match");
	int64_t version = -1;
	/* A version wraps around after 2^31 writes. -1 would match any. */
	const char *text = http_query(call->req, "version");
	if (text != NULL && *text == '-' &&
		api_parse_number(text + 1, -(int64_t)INT32_MIN, &version) && version > 1)
		version = -version;
	else if (!call_number(call, "version", 0, INT32_MAX, &version))
		return false;
	*ret_conditional = condition != NULL || text != NULL;
	write->version = (int32_t)version;
	if (condition == NULL)
		return true;
	write->by_header = true;
	if (text != NULL)
		return call_refuse(call, "?version does not go with If-Match");
	return strcmp(condition, "*") == 0 ||
	       (of_acl ? take_acl_tag(write, condition) : take_node_tag(write, condition)) ||
	       call_refuse(call, "If-Match must be * or one ETag, with its quotes");
}

/* ---- Spelling and locks ---- */

static void refuse_lock(struct call *call) { call_fail(call, api_lock_error(call->use->lock)); }

static void on_protected(struct call *call)
{
	if (call->use != NULL && call->use->lock != NULL)
		call_refuse_unless_applied(call, refuse_lock);
	else
		write_of(call)->begin(call);
}

static void protect_locks(struct call *call)
{
	api_use_free(call->use);
	call->use = NULL;
	call_protect_locks(call, write_of(call)->recursive, on_protected);
}

static void apply_rules(struct call *call, enum spelling_goal goal, call_step_fn *begin)
{
	write_of(call)->begin = begin;
	call_respell(call, http_subpath(call->req), goal, protect_locks);
}

/* ---- Parents ---- */

static size_t parent_len(const char *path, size_t len)
{
	return (size_t)((const char *)memrchr(path, '/', len) - path);
}

static void make_parent(struct call *call);

/* Tries the deepest parent first, because creating a node that exists takes a permission that the caller may lack. */
static void on_parent(struct call *call, struct reply *reply)
{
	if (reply->err == ZK_NO_NODE && call->parents.steps + 1 == API_PARENTS_MAX) {
		call_fail(call,
			(struct http_error){ .status = 413,
				.code = "too_large",
				.message = "more than 256 of the node's ancestors are missing",
				.remedy = "create some of them first" });
	} else if (reply->err == ZK_NO_NODE) {
		call->parents.len = parent_len(call->path, call->parents.len);
		call->parents.steps++;
		make_parent(call);
	} else if (reply->err != ZK_OK && reply->err != ZK_NODE_EXISTS) {
		call_fail_with(call, reply->err);
	} else if (call->parents.steps == 0) {
		call->parents.then(call);
	} else {
		call->parents.len += 1 + strcspn(call->path + call->parents.len + 1, "/");
		call->parents.steps--;
		make_parent(call);
	}
}

static void make_parent(struct call *call)
{
	ASSERT(call->parents.len > 0); /* the root is always there */
	struct api_node node = { .container = call->parents.containers };
	struct rt_slice path = rt_slice_of(call->path, call->parents.len);
	call_write(call, api_node_encode(call_body(call), path, &node), 0, on_parent);
}

void call_make_path(struct call *call, size_t len, bool containers, call_step_fn *then)
{
	call->parents.len = len;
	call->parents.containers = containers;
	call->parents.steps = 0;
	call->parents.then = then;
	make_parent(call);
}

/* ---- PUT ---- */

static void answer_written(struct call *call, struct reply *reply)
{
	struct wire_create2_response node = { .path = rt_slice_str(call->path) };
	bool created = op_creates(reply->op);
	if (created)
		API_DECODE(reply, create2_response, &node);
	else
		API_DECODE(reply, stat, &node.stat);
	json_t *object = api_json_at(node.path);
	os_json_set(object, "stat", api_json_stat(node.path, &node.stat));
	if (reply->op == WIRE_OP_SET_ACL)
		call_set_acl_etag(call, &node.stat);
	else
		call_set_etag(call, node.stat.mzxid);
	call_set_index(call, reply->zxid);
	call_answer(call, created ? 201 : 200, object);
}

static void set_node(struct call *call);
static void create_node(struct call *call);
static void create_with_parents(struct call *call);

static void on_created(struct call *call, struct reply *reply)
{
	struct write_call *write = write_of(call);
	if (reply->err == ZK_OK) {
		answer_written(call, reply);
	} else if (reply->err == ZK_NODE_EXISTS && write->may_set) {
		if (try_again(write))
			set_node(call);
	} else if (reply->err == ZK_NO_NODE && write->parents && !write->stepwise) {
		create_with_parents(call);
	} else if (reply->err == ZK_NO_NODE && write->parents) {
		if (try_again(write))
			call_make_path(call, parent_len(call->path, strlen(call->path)), false,
				create_node);
	} else {
		fail_write(write, reply->err);
	}
}

static void create_node(struct call *call)
{
	const struct api_node *node = &write_of(call)->node;
	call_write(call, api_node_encode(call_body(call), rt_slice_str(call->path), node),
		CALL_FINAL | (node->ephemeral ? CALL_SESSION : 0), on_created);
}

static void on_created_with_parents(struct call *call, struct reply *reply)
{
	if (reply->err == ZK_OVER_LIMIT || reply->err == ZK_NO_NODE) {
		write_of(call)->stepwise = true;
		create_node(call);
	} else {
		on_created(call, reply);
	}
}

static void create_with_parents(struct call *call)
{
	const struct api_node *node = &write_of(call)->node;
	call_write(call,
		api_node_encode_with_parents(call_body(call), rt_slice_str(call->path), node),
		CALL_FINAL | (node->ephemeral ? CALL_SESSION : 0), on_created_with_parents);
}

/* ---- Setting the data or the ACL ---- */

static struct api_glance glance(const struct call *call)
{
	return call->api->tree.glance(call->api->tree.arg, call->path);
}

static void put_persisting_set(struct call *call, struct rt_slice data, int32_t version)
{
	struct rt_slice path = rt_slice_str(call->path);
	api_put_multi_op(&call->body, WIRE_OP_SET_DATA);
	API_PUT(&call->body, set_data_request, path, data, version);
	api_put_multi_op(&call->body, WIRE_OP_PANDO_AMEND);
	API_PUT(&call->body, amend_request, .path = path, .persists = true);
}

/* Turns the reply to a multi with a guard or an amend into that of the write which the caller has asked for.
 * Returns whether the first part has failed. */
static bool unwrap_multi(struct write_call *write, struct reply *reply)
{
	size_t index = 0;
	struct wire_multi_header header;
	struct wire_if_response choice = { .err = ZK_OK };
	struct wire_stat stat;
	if (reply->err == ZK_OK && write->acl_only) {
		API_DECODE(reply, multi_header, &header);
		API_DECODE(reply, if_response, &choice);
	}
	reply->err = reply->err ?: api_multi_error(reply->body, &index) ?: choice.err;
	if (reply->err != ZK_OK)
		return index == 0;
	API_DECODE(reply, multi_header, &header);
	if (write->acl_only) {
		API_DECODE(reply, stat, &stat);
		API_DECODE(reply, multi_header, &header); /* of the amend */
		API_DECODE(reply, multi_header, &header);
	}
	reply->op = header.type;
	return false;
}

static call_step_fn write_acl;

static void refuse_exposure(struct call *call)
{
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	call_fail(call, api_exposure_error(&write_of(call)->set.verdict, "?plaintext", &text));
}

static void on_set(struct call *call, struct reply *reply)
{
	struct write_call *write = write_of(call);
	bool is_multi = reply->op == WIRE_OP_MULTI;
	bool is_amended = is_multi && !write->set.verdict.is_in_server;
	bool is_about_data = is_multi ? unwrap_multi(write, reply) : !write->acl_only;
	if (reply->err == ZK_OK) {
		answer_written(call, reply);
	} else if (reply->err == ZK_BAD_VERSION && is_about_data && write->acl_only) {
		if (try_again(write))
			write_acl(call);
	} else if (reply->err == ZK_BAD_VERSION && write->set.verdict.is_retried) {
		if (call_may_retry(call, &write->deadline_ms, "?plaintext"))
			set_node(call);
	} else if (reply->err == ZK_NO_NODE && write->may_create) {
		create_node(call);
	} else if (reply->err == ZK_IS_SECRET) {
		refuse_exposure(call);
	} else if (reply->err == ZK_IS_CONTAINER || (reply->err == ZK_NO_AUTH && is_amended)) {
		call_fail(call, api_container_error(call));
	} else {
		fail_write(write, reply->err);
	}
}

static void send_set(struct call *call)
{
	const struct api_set *set = &write_of(call)->set;
	struct rt_buf *body = call_body(call);
	if (set->verdict.exposes_secret) {
		call_refuse_unless_applied(call, refuse_exposure);
	} else if (set->verdict.is_in_server || set->verdict.persists) {
		if (set->verdict.is_in_server)
			api_put_guarded_set(
				body, rt_slice_str(call->path), set->request.data, &set->verdict);
		else
			put_persisting_set(call, set->request.data, set->verdict.version);
		/* A key may be larger than jute.maxbuffer, if its attributes follow. */
		if (!call_body_fits(call) && glance(call).is_key) {
			api_put_multi_op(body, WIRE_OP_PANDO_KEYS_ATTRIBUTES);
			RT_PUT(body, keys_attributes_request, rt_slice_str(call->path),
				(int64_t)WIRE_OWNER_KEPT, 0);
			call->value_bytes = set->request.data.len;
		}
		api_put_multi_end(body);
		call_write(call, WIRE_OP_MULTI, CALL_FINAL, on_set);
	} else {
		API_PUT(body, set_data_request, rt_slice_str(call->path), set->request.data,
			set->verdict.version);
		call_write(call, WIRE_OP_SET_DATA, CALL_FINAL, on_set);
	}
}

static void set_node(struct call *call)
{
	struct write_call *write = write_of(call);
	guard_done(&write->guard);
	write->set = (struct api_set){ &write->guard,
		{ call->path, api_node_data(&write->node), write->version, write->plaintext },
		.then = send_set };
	if (call_guard_set(call, &write->set))
		send_set(call);
}

static void put_acl(struct call *call)
{
	struct write_call *write = write_of(call);
	API_PUT(&call->body, set_acl_request, rt_slice_str(call->path), api_node_acl(&write->node),
		write->version);
}

static void send_acl(struct call *call)
{
	(void)call_body(call);
	put_acl(call);
	call_write(call, WIRE_OP_SET_ACL, CALL_FINAL, on_set);
}

/* An amend can only follow a setData, so a container's data is written again. A setACL needs a conditional multi. */
static void on_container_read(struct call *call, struct reply *reply)
{
	struct wire_get_data_response node;
	if (reply->err == ZK_NO_NODE) {
		send_acl(call);
	} else if (call_expect_ok(call, reply)) {
		API_DECODE(reply, get_data_response, &node);
		struct rt_buf *body = call_body(call);
		api_put_multi_op(body, WIRE_OP_PANDO_IF);
		API_PUT(body, if_request, { (const uint8_t *)"", 0, 0 }, 3);
		put_persisting_set(call, node.data, node.stat.version);
		api_put_multi_op(body, WIRE_OP_SET_ACL);
		put_acl(call);
		api_put_multi_end(body);
		call_write(call, WIRE_OP_MULTI, CALL_FINAL, on_set);
	}
}

static void write_acl(struct call *call)
{
	if (glance(call).is_container)
		call_read_node(
			call, WIRE_OP_GET_DATA, rt_slice_str(call->path), false, on_container_read);
	else
		send_acl(call);
}

static void on_synced(struct call *call, struct reply *reply) { write_acl(call); }

/* The write is sent even if it must fail, since its Idempotency-Key may have an earlier reply. */
static void on_acl_read(struct call *call, struct reply *reply)
{
	struct wire_get_acl_response node = { .stat.czxid = -1 };
	if (reply->err == ZK_OK)
		API_DECODE(reply, get_acl_response, &node);
	if (node.stat.czxid != call->if_mzxid)
		write_of(call)->version = GUARD_NO_VERSION;
	write_acl(call);
}

static void set_acl(struct call *call)
{
	static const char *const foreign[] = { "json", "create", "parents", "sequential",
		"ephemeral", "container", "ttl", "plaintext", NULL };
	if (!call_forbid(call, foreign, "?acl"))
		return;
	if (call->if_mzxid < 0 && glance(call).exists) {
		write_acl(call);
		return;
	}
	struct rt_buf *body = call_body(call);
	if (call->if_mzxid < 0) {
		API_PUT(body, sync_request, rt_slice_str(call->path));
		call_read(call, WIRE_OP_SYNC, 0, on_synced);
		return;
	}
	API_PUT(body, get_acl_request, rt_slice_str(call->path));
	call->sync = true;
	call_read(call, WIRE_OP_GET_ACL, 0, on_acl_read);
}

static bool take_node(struct write_call *write, bool acl_only)
{
	struct call *call = &write->call;
	struct api_node *node = &write->node;
	struct rt_err err;
	if (!call_flag(call, "sequential", &node->sequential) ||
		!call_take_path(call, node->sequential) ||
		!call_flag(call, "ephemeral", &node->ephemeral) ||
		!call_flag(call, "container", &node->container) ||
		!call_duration(call, "ttl", 1, INT64_MAX, &node->ttl_ms) ||
		(node->ephemeral && !call_take_session(call)))
		return false;
	if (!write->json)
		rt_buf_slice(&node->data, http_body(call->req));
	return (api_node_is_valid(node, &err) &&
		       (!write->json ||
			       api_parse_node(http_body(call->req), acl_only, node, &err))) ||
	       call_refuse(call, "%s", err.text);
}

/* An option that applies only to a new node makes the request a create, so that the option is never ignored. */
static bool take_create_only(struct write_call *write, bool acl_only, bool *ret)
{
	const struct api_node *node = &write->node;
	const char *condition = http_header(write->call.req, "If-None-Match");
	*ret = false;
	if (!call_flag(&write->call, "create", ret))
		return false;
	if (condition != NULL && (acl_only || strcmp(condition, "*") != 0))
		return call_refuse(
			&write->call, "If-None-Match must be *, and only creates a node");
	write->by_header |= condition != NULL;
	*ret |= condition != NULL || node->sequential || node->ephemeral || node->container ||
		node->ttl_ms > 0 || (node->acl_count > 0 && !acl_only);
	return true;
}

static const char *const put_parameters[] = { "acl", "container", "create", "ephemeral", "json",
	"parents", "sequential", "ttl", "version", "short", "protect", "plaintext", NULL };

static void put_node(struct call *call)
{
	struct write_call *write = write_of(call);
	bool acl_only = write->acl_only, conditional, create_only;
	if (!take_node(write, acl_only) || !take_condition(write, acl_only, &conditional) ||
		!take_create_only(write, acl_only, &create_only) ||
		!call_flag(call, "parents", &write->parents) ||
		!call_flag(call, "plaintext", &write->plaintext) ||
		!call_take_key(call, put_parameters))
		return;
	write->may_set = !create_only;
	write->may_create = !conditional && !acl_only;
	if (acl_only)
		apply_rules(call, SPELL_NODE, set_acl);
	else if (create_only && conditional)
		call_refuse(call, "a request that creates a node cannot have If-Match or ?version");
	else
		apply_rules(call, SPELL_KEY, create_only ? create_node : set_node);
}

void api_put_node(struct http_request *req, void *arg)
{
	struct write_call *write = write_new(req, arg, put_parameters);
	if (write == NULL || !call_flag(&write->call, "acl", &write->acl_only) ||
		!call_flag(&write->call, "json", &write->json))
		return;
	write->json |= write->acl_only;
	if (write->json)
		call_admit_json(&write->call, put_node);
	else
		put_node(&write->call);
}

/* ---- DELETE ---- */

int32_t api_multi_error(struct rt_reader body, size_t *ret_index)
{
	struct wire_multi_header header;
	struct wire_error_response error;
	for (*ret_index = 0;
		wire_multi_header_decode(&body, &header) == 0 && !header.done &&
		header.type == WIRE_OP_ERROR && wire_error_response_decode(&body, &error) == 0;
		++*ret_index)
		if (error.err != ZK_OK)
			return error.err;
	return ZK_OK;
}

static void delete_node(struct call *call);

static struct delete_verdict delete_verdict(struct call *call)
{
	return guard_delete(&write_of(call)->guard, call->path, call_subtree_check(call));
}

static void check_again(struct call *call)
{
	if (call_may_retry(call, &write_of(call)->deadline_ms, "?protect=false"))
		protect_locks(call);
}

static void on_subtree_deleted(struct call *call, struct reply *reply)
{
	size_t index;
	int32_t err = reply->err != ZK_OK ? reply->err : api_multi_error(reply->body, &index);
	if (err == ZK_OK) {
		call_set_index(call, reply->zxid);
		call_answer(call, 204, NULL);
	} else if (err == ZK_NEW_OWNER) {
		check_again(call);
	} else if (err != ZK_NO_NODE && err != ZK_NOT_EMPTY) {
		fail_write(write_of(call), err);
	} else if (try_again(write_of(call))) {
		protect_locks(call);
	}
}

static bool note_to_delete(
	struct call *call, struct rt_slice path, const struct wire_get_data_response *node)
{
	struct write_call *write = write_of(call);
	struct subtree_check check = call_subtree_check(call);
	write->has_new_owner |= check.is_guarded && node != NULL &&
				api_owner_of(&node->stat) != 0 && node->stat.czxid > check.zxid;
	rt_buf_slice(&write->to_delete, path);
	rt_store32(rt_buf_grow(&write->to_delete, 4), path.len);
	return write->to_delete.len < call->api->frame_bytes;
}

/* One multi, so that a subtree goes whole or not at all. */
static void delete_subtree(struct call *call, int64_t zxid, struct rt_slice last)
{
	struct write_call *write = write_of(call);
	if (last.p != NULL) {
		call_fail(call,
			(struct http_error){ .status = 413,
				.code = "too_large",
				.message = "the subtree is too large to delete in one transaction",
				.remedy = "delete it in parts, or use pando delete -r" });
		return;
	}
	if (write->has_new_owner) {
		check_again(call);
		return;
	}
	struct rt_buf *body = call_body(call);
	const struct delete_verdict verdict = delete_verdict(call);
	for (size_t end = write->to_delete.len; end > 0;) {
		uint32_t len = rt_load32(write->to_delete.p + end - 4);
		end -= 4 + (size_t)len;
		struct rt_slice path = rt_slice_of(write->to_delete.p + end, len);
		/* A key can become part of a lock under the name that it has. */
		if (verdict.is_in_server && end > 0 && path.p[len - 1] == '=') {
			api_put_guarded_delete(body, path, 1, verdict);
			continue;
		}
		api_put_multi_op(body, WIRE_OP_DELETE);
		API_PUT(body, delete_request, path, end == 0 ? write->version : -1);
	}
	api_put_multi_end(body);
	call_write(call, WIRE_OP_MULTI, CALL_FINAL, on_subtree_deleted);
}

static void on_deleted(struct call *call, struct reply *reply);

/* Takes the reply to the server's own recursive delete, with which other writers cannot interfere. If the subtree
 * is too large for it, this falls back on a walk. */
static void on_removed(struct call *call, struct reply *reply)
{
	struct write_call *write = write_of(call);
	size_t index;
	if (reply->err == ZK_OK && reply->op == WIRE_OP_MULTI)
		reply->err = api_multi_error(reply->body, &index);
	if (reply->err == ZK_NEW_OWNER ||
		(reply->err == ZK_NOT_EMPTY && delete_verdict(call).is_retried)) {
		check_again(call);
	} else if (reply->err == ZK_NOT_EMPTY) {
		write->stepwise = true;
		delete_node(call);
	} else {
		on_deleted(call, reply);
	}
}

static void on_deleted(struct call *call, struct reply *reply)
{
	struct write_call *write = write_of(call);
	if (reply->err == ZK_OK) {
		call_set_index(call, reply->zxid);
		call_answer(call, 204, NULL);
	} else if (reply->err == ZK_NOT_EMPTY && write->recursive) {
		rt_buf_clear(&write->to_delete);
		write->has_new_owner = false;
		call_walk(call, &(struct walk_options){ .depth = INT64_MAX,
					.limit = API_PAGE_MAX,
					.visit = note_to_delete,
					.done = delete_subtree });
	} else {
		fail_write(write, reply->err);
	}
}

static void delete_node(struct call *call)
{
	const struct write_call *write = write_of(call);
	struct rt_buf *body = call_body(call);
	/* The server takes no write of its own nodes inside a multi. */
	bool is_system = past_is_system_node(call->path);
	if (write->recursive && write->version == -1 && !write->stepwise && !is_system) {
		api_put_guarded_delete(
			body, rt_slice_str(call->path), WIRE_TXN_NODES_MAX, delete_verdict(call));
		api_put_multi_end(body);
		call_write(call, WIRE_OP_MULTI, CALL_FINAL, on_removed);
		return;
	}
	API_PUT(body, delete_request, rt_slice_str(call->path), write->version);
	call_write(call, WIRE_OP_DELETE, CALL_FINAL, on_deleted);
}

void api_delete_node(struct http_request *req, void *arg)
{
	static const char *const known[] = { "recursive", "version", "short", "protect", NULL };
	struct write_call *write = write_new(req, arg, known);
	bool conditional;
	if (write == NULL || !call_take_path(&write->call, false) ||
		!call_flag(&write->call, "recursive", &write->recursive) ||
		!take_condition(write, false, &conditional) || !call_take_key(&write->call, known))
		return;
	if (http_header(req, "If-None-Match") != NULL)
		call_refuse(&write->call, "If-None-Match does not go with DELETE");
	else
		apply_rules(
			&write->call, write->recursive ? SPELL_SUBTREE : SPELL_NODE, delete_node);
}
