/* A call that manages users or roles. Like the pando command, it reads both texts, edits them, and writes what has
 * changed with the caller's own login, starting over if somebody else wrote first. */
#include "daemon/front/etcd/etcd_int.h"

#include "schema/runtime/rt_auto.h"

#define REQUEST_BYTES_MAX 4096u
#define WRITES_MAX 100u
#define POLL_MS 10

struct auth_call {
	struct etcd_hasher *hasher;
	struct event poll;
	uint32_t writes;
	bool is_last_write;
	size_t request_bytes;
	uint8_t request[]; /* encoded */
};

static void attempt(struct rpc *call);

static void clean(struct rpc *call)
{
	struct auth_call *state = call->state;
	evtimer_del(&state->poll);
	etcd_hasher_free(state->hasher);
	explicit_bzero(state->request, state->request_bytes);
	rt_free(state);
}

static void poll_soon(struct auth_call *state)
{
	struct timeval after = http_timeval(POLL_MS);
	MUST(evtimer_add(&state->poll, &after) == 0);
}

static void on_poll(evutil_socket_t fd, short what, void *arg)
{
	struct rpc *call = arg;
	struct auth_call *state = call->state;
	const struct rt_buf *line = state->hasher != NULL ? etcd_hasher_result(state->hasher)
							  : NULL;
	if (state->hasher != NULL && line == NULL)
		poll_soon(state);
	else if (line != NULL && line->len == 0)
		rpc_finish(call,
			ETCD_STATUS(INTERNAL,
				"pando: OpenSSL cannot hash the password; check its configuration"));
	else
		attempt(call);
}

static void succeed(struct rpc *call)
{
	struct arena arena;
	arena_init(&arena);
	rpc_answer_with_header(
		call, &arena, &(struct port_reply){ .header.revision = call->etcd->revision });
	arena_done(&arena);
}

static void on_written(struct port_request *request, struct port_reply *reply)
{
	struct rpc *call = rt_list_entry(request, struct rpc, request);
	struct auth_call *state = call->state;
	bool has_raced = reply->err == ZK_BAD_VERSION || reply->err == ZK_NODE_EXISTS ||
			 reply->err == ZK_NO_NODE;
	if (has_raced ? state->writes < WRITES_MAX : reply->err == ZK_OK && !state->is_last_write)
		attempt(call);
	else if (has_raced || reply->err == ZK_BAD_ARGUMENTS || reply->err == ZK_INVALID_ACL)
		rpc_finish(call,
			ETCD_STATUS(FAILED_PRECONDITION,
				"pando: the accounts or roles cannot be written; `pando user` says why"));
	else if (rpc_expect_ok(call, reply))
		succeed(call);
}

struct port_frame auth_write_frame(
	const char *path, const struct etcd_super_node *old, struct rt_slice text)
{
	struct port_frame frame = port_frame_new(text.len);
	struct arena arena;
	arena_init(&arena);
	struct rt_slice acl = ARENA_ENCODE(&arena, wire_acl, POLICY_NODE_RIGHTS,
		{ rt_slice_str(POLICY_SUPER), rt_slice_str("") });
	RT_PUT(&frame.bytes, wire_delegation, .if_mzxid = -1,
		.op = old->exists ? WIRE_OP_SET_DATA : WIRE_OP_CREATE);
	if (old->exists)
		RT_PUT(&frame.bytes, wire_set_data_request, rt_slice_str(path), text, old->version);
	else
		RT_PUT(&frame.bytes, wire_create_request, .path = rt_slice_str(path), .data = text,
			.acl = { acl.p, acl.len, 1 });
	arena_done(&arena);
	return frame;
}

static void write_change(struct rpc *call, struct auth_edit *e, const struct etcd_access *old)
{
	struct auth_call *state = call->state;
	struct policy_error error = { 0 };
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	state->writes++;
	state->is_last_write = !e->changes_roles || !e->changes_users;
	if (e->changes_roles) {
		policy_draft_print(&e->roles, &text);
		policy_free(policy_parse(rt_slice_of(text.p, text.len), &error));
	} else {
		error.what = accounts_draft_print(&e->users, &text);
	}
	if (error.what != NULL) {
		rt_buf_clear(&text);
		rt_buf_fmt(&text, "pando: %s%c", error.what, '\0');
		rpc_finish(call, ETCD_STATUS(FAILED_PRECONDITION, (const char *)text.p));
	} else {
		struct port_frame frame =
			auth_write_frame(e->changes_roles ? POLICY_PATH : ACCOUNTS_PATH,
				e->changes_roles ? &old->policy : &old->accounts,
				rt_slice_of(text.p, text.len));
		call->writing = true;
		port_send_frame(
			call->login, WIRE_OP_PANDO_DELEGATED, frame, &call->request, on_written);
	}
}

static struct rt_slice text_of(const struct etcd_super_node *node, const char *empty)
{
	return node->exists ? rt_slice_of(node->text.p, node->text.len) : rt_slice_str(empty);
}

static void attempt(struct rpc *call)
{
	const struct etcd_options *options = &call->etcd->options;
	struct auth_call *state = call->state;
	struct etcd_access old;
	struct arena arena;
	arena_init(&arena);
	options->access(options->arg, &old);
	struct auth_edit e = { .arena = &arena,
		.root = rt_slice_str(options->root),
		.options = options,
		.ensemble = &old,
		.hasher = state->hasher,
		.header = rpc_header(call, &arena, call->etcd->revision) };
	bool parses =
		accounts_draft_init(&e.users, text_of(&old.accounts, ACCOUNTS_EMPTY_TEXT), NULL) &&
		policy_draft_init(&e.roles, text_of(&old.policy, POLICY_EMPTY_TEXT), NULL);
	ASSERT(parses); /* apply has parsed the same */
	ProtobufCMessage *request = NULL;
	struct etcd_status status = etcd_protobuf_decode(&arena, call->method->request_type,
		rt_slice_of(state->request, state->request_bytes), &request);
	if (status.code == GRPC_OK)
		status = call->method->auth(&e, request);
	if (status.code != GRPC_OK) {
		rpc_finish(call, status);
	} else if (e.password != NULL) {
		etcd_hasher_free(state->hasher);
		state->hasher = etcd_hasher_new(e.password, e.account);
		poll_soon(state);
	} else if (e.changes_roles || e.changes_users) {
		write_change(call, &e, &old);
	} else if (e.reply != NULL) {
		rpc_answer(call, e.reply);
	} else {
		succeed(call);
	}
	accounts_draft_done(&e.users);
	policy_draft_done(&e.roles);
	rt_buf_done(&old.accounts.text);
	rt_buf_done(&old.policy.text);
	arena_done(&arena);
}

static void on_synced(struct port_request *request, struct port_reply *reply)
{
	struct rpc *call = rt_list_entry(request, struct rpc, request);
	if (rpc_expect_ok(call, reply))
		attempt(call);
}

/* Clients match etcd's text. But etcd lets an installer begin without a login, so such a caller is told what to do. */
static void refuse_caller(struct rpc *call)
{
	const char *remedy =
		"pando: accounts reach every port, so only the super user of pando.conf(5) "
		"and administrators manage users and roles; log in as one of them";
	struct etcd_status status = rpc_status_of_denial(call);
	if (call->has_credential)
		rpc_log_refusal(call, remedy);
	else if (status.code == GRPC_PERMISSION_DENIED)
		status.text = remedy;
	rpc_finish(call, status);
}

static void on_identified(struct port_request *request, struct port_reply *reply)
{
	struct rpc *call = rt_list_entry(request, struct rpc, request);
	struct wire_who_am_i_response who;
	if (!rpc_expect_ok(call, reply))
		return;
	PORT_DECODE(&reply->body, wire_who_am_i_response, &who);
	bool is_super = false;
	struct rt_reader all = rt_reader_of_vec(who.client_info);
	for (struct wire_client_info one;
		rt_left(&all) > 0 && wire_client_info_decode(&all, &one) == 0;)
		is_super |= rt_slice_is(one.auth_scheme, POLICY_SUPER) ||
			    policy_entry_is_administrator(one.auth_scheme, one.user);
	if (!is_super) {
		refuse_caller(call);
		return;
	}
	struct port_frame frame = port_frame_new(0);
	RT_PUT(&frame.bytes, wire_sync_request, rt_slice_str("/"));
	port_send_frame(call->login, WIRE_OP_SYNC, frame, &call->request, on_synced);
}

void handle_auth(struct rpc *call, struct arena *arena, const void *request)
{
	size_t bytes = protobuf_c_message_get_packed_size(request);
	if (bytes > REQUEST_BYTES_MAX) {
		rpc_finish(call, ETCD_TOO_LARGE);
		return;
	}
	struct auth_call *state = call->state = rt_calloc(1, sizeof *state + bytes);
	state->request_bytes = protobuf_c_message_pack(request, state->request);
	MUST(evtimer_assign(&state->poll, call->etcd->base, on_poll, call) == 0);
	call->clean = clean;
	call->kept_bytes = sizeof *state + bytes;
	call->request.defer_ms = PORT_DEFER_MS;
	port_send(call->login, WIRE_OP_WHO_AM_I, rt_slice_str(""), &call->request, on_identified);
}
