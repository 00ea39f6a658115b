/* What is served of the Cluster, Maintenance and Auth services. */
#include "daemon/front/etcd/etcd_int.h"

#include <stdcountof.h>

#include "common/policy/accounts.h"
#include "schema/runtime/rt_auto.h"

#define MEMBERS_MAX 256u /* as many as there are server ids */
#define ALARM_KINDS 2u
#define CREDENTIAL_BYTES 4096u /* so that its token fits into a header */

/* Whether the reply to rpc_ask_revision shows that the caller has whatever login the port requires. */
static bool is_logged_in(const struct rpc *call, const struct port_reply *reply)
{
	bool unchecked = reply->err == ZK_CONNECTION_LOSS && call->etcd->options.shard_checks_login;
	return !port_refuses_caller(reply->err) && !unchecked;
}

/* ---- MemberList. Only the peer URLs need a login, since clients use the others to find where to log in. ---- */

struct member_list {
	struct arena *arena;
	Etcdserverpb__MemberListResponse *out;
	bool shows_peers;
};

static char **url_list(struct arena *arena, struct rt_slice url, size_t *ret_count)
{
	char **list = arena_pointers(arena, 1);
	list[0] = arena_text(arena, url);
	*ret_count = url.len > 0;
	return list;
}

static void add_member(void *sink, const struct etcd_member *member)
{
	struct member_list *list = sink;
	Etcdserverpb__Member *out = ARENA_NEW(list->arena, etcdserverpb__member);
	AUTO(rt_buf_done) struct rt_buf name = { .max = SIZE_MAX };
	rt_buf_fmt(&name, "server.%u", member->server_id);
	out->id = etcd_member_id(member->server_id);
	out->name = arena_text(list->arena, rt_slice_of(name.p, name.len));
	out->islearner = member->observer;
	out->clienturls = url_list(list->arena, member->client_url, &out->n_clienturls);
	if (list->shows_peers)
		out->peerurls = url_list(list->arena, member->peer_url, &out->n_peerurls);
	if (list->out->n_members < MEMBERS_MAX)
		list->out->members[list->out->n_members++] = out;
}

/* The shard asks no quorum for a caller without a login, so the member's readiness stands in for that. */
static bool has_quorum(struct rpc *call, const struct port_reply *reply)
{
	return port_refuses_caller(reply->err) ? etcd_node_now(call->etcd)->not_serving == NULL
					       : reply->err == ZK_OK;
}

static void on_members(struct rpc *call, struct arena *arena, struct port_reply *reply)
{
	if (call->needs_quorum && !has_quorum(call, reply)) {
		rpc_finish(call,
			rpc_status_of(call, &(struct port_reply){ .err = ZK_CONNECTION_LOSS }));
		return;
	}
	const struct etcd_options *options = &call->etcd->options;
	Etcdserverpb__MemberListResponse *out =
		ARENA_NEW(arena, etcdserverpb__member_list_response);
	out->header = rpc_header(call, arena, 0);
	out->members = arena_pointers(arena, MEMBERS_MAX);
	options->members(options->arg, call->authority, add_member,
		&(struct member_list){ arena, out, is_logged_in(call, reply) });
	rpc_answer(call, &out->base);
}

void handle_cluster_member_list(struct rpc *call, struct arena *arena, const void *request)
{
	call->needs_quorum = ((const Etcdserverpb__MemberListRequest *)request)->linearizable;
	/* The shard would log a refusal, although the call succeeds. */
	if (call->etcd->options.shard_checks_login && !call->has_credential &&
		!port_client_has_certificate(call->client))
		on_members(call, arena,
			&(struct port_reply){ .err = ZK_SESSION_CLOSED_REQUIRE_SASL_AUTH });
	else
		rpc_ask_revision(call, arena, on_members);
}

/* ---- Status, alarms, metrics and Defragment ---- */

/* These calls are needed most when the member has no leader. They require a login, but no access to any key. */
static bool expect_logged_in(struct rpc *call, const struct port_reply *reply)
{
	return is_logged_in(call, reply) || rpc_expect_ok(call, reply);
}

static void on_status(struct rpc *call, struct arena *arena, struct port_reply *reply)
{
	if (!expect_logged_in(call, reply))
		return;
	struct etcd_node node = *etcd_node_now(call->etcd);
	Etcdserverpb__StatusResponse *out = ARENA_NEW(arena, etcdserverpb__status_response);
	out->header = rpc_header(call, arena, call->etcd->revision);
	out->version = arena_text(arena, rt_slice_str(call->etcd->options.version));
	out->storageversion = etcd_cluster_version(call->etcd, arena);
	out->downgradeinfo = ARENA_NEW(arena, etcdserverpb__downgrade_info);
	/* etcdctl divides by the size. */
	out->dbsize = out->dbsizeinuse = node.tree_bytes > 0 ? (int64_t)node.tree_bytes : 1;
	out->dbsizequota = (int64_t)node.tree_limit_bytes;
	out->leader = node.has_leader ? etcd_member_id(node.leader_id) : 0;
	out->raftindex = node.committed;
	out->raftterm = node.term;
	out->raftappliedindex = node.applied;
	out->islearner = node.observer;
	const char *errors[] = { !node.has_leader ? ETCD_NO_LEADER.text : node.not_serving,
		node.fault, node.out_of_space ? "alarm:NOSPACE" : NULL,
		node.diverged ? "alarm:CORRUPT" : NULL };
	out->errors = arena_pointers(arena, countof(errors));
	for (size_t i = 0; i < countof(errors); i++)
		if (errors[i] != NULL)
			out->errors[out->n_errors++] = arena_text(arena, rt_slice_str(errors[i]));
	rpc_answer(call, &out->base);
}

void handle_cluster_status(struct rpc *call, struct arena *arena, const void *request)
{
	rpc_ask_revision(call, arena, on_status);
}

static void on_alarms(struct rpc *call, struct arena *arena, struct port_reply *reply)
{
	if (!expect_logged_in(call, reply))
		return;
	struct etcd_node node = *etcd_node_now(call->etcd);
	const struct {
		Etcdserverpb__AlarmType type;
		bool active;
	} kinds[ALARM_KINDS] = { { ETCDSERVERPB__ALARM_TYPE__NOSPACE, node.out_of_space },
		{ ETCDSERVERPB__ALARM_TYPE__CORRUPT, node.diverged } };
	Etcdserverpb__AlarmResponse *out = ARENA_NEW(arena, etcdserverpb__alarm_response);
	out->header = rpc_header(call, arena, call->etcd->revision);
	out->alarms = arena_pointers(arena, ALARM_KINDS);
	for (size_t i = 0; i < ALARM_KINDS; i++) {
		if (!kinds[i].active || (call->number != 0 && call->number != kinds[i].type))
			continue;
		Etcdserverpb__AlarmMember *alarm = ARENA_NEW(arena, etcdserverpb__alarm_member);
		alarm->memberid = etcd_member_id(node.server_id);
		alarm->alarm = kinds[i].type;
		out->alarms[out->n_alarms++] = alarm;
	}
	rpc_answer(call, &out->base);
}

void handle_cluster_alarm(struct rpc *call, struct arena *arena, const void *request)
{
	const Etcdserverpb__AlarmRequest *alarm = request;
	call->number = alarm->alarm;
	if (alarm->action == ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__GET)
		rpc_ask_revision(call, arena, on_alarms);
	else
		rpc_finish(call,
			ETCD_STATUS(UNIMPLEMENTED,
				"pando: alarms begin and end with their causes; `pando doctor` shows those"));
}

static void on_metrics(struct rpc *call, struct arena *arena, struct port_reply *reply)
{
	if (!expect_logged_in(call, reply))
		return;
	call->etcd->options.metrics(call->etcd->options.arg, &call->out.text);
	rpc_finish(call, ETCD_OK);
}

void handle_metrics(struct rpc *call, struct arena *arena, const void *request)
{
	rpc_ask_revision(call, arena, on_metrics);
}

/* There is nothing to do: the state file reuses freed space, and shrinks by itself. */
static void on_defragment(struct rpc *call, struct arena *arena, struct port_reply *reply)
{
	if (expect_logged_in(call, reply))
		rpc_answer(call, ARENA_NEW(arena, etcdserverpb__compaction_response));
}

void handle_defragment(struct rpc *call, struct arena *arena, const void *request)
{
	rpc_ask_revision(call, arena, on_defragment);
}

/* ---- Auth ---- */

static void on_auth_status(struct rpc *call, struct arena *arena, struct port_reply *reply)
{
	if (!expect_logged_in(call, reply))
		return;
	const struct etcd_options *options = &call->etcd->options;
	Etcdserverpb__AuthStatusResponse *out =
		ARENA_NEW(arena, etcdserverpb__auth_status_response);
	out->header = rpc_header(call, arena, call->etcd->revision);
	out->enabled = options->is_closed(options->arg, &out->authrevision);
	rpc_answer(call, &out->base);
}

void handle_auth_status(struct rpc *call, struct arena *arena, const void *request)
{
	rpc_ask_revision(call, arena, on_auth_status);
}

static void wipe(struct rt_buf *secret)
{
	if (secret->len > 0)
		explicit_bzero(secret->p, secret->len);
	rt_buf_done(secret);
}

static void clean_credential(struct rpc *call)
{
	wipe(call->state);
	rt_free(call->state);
}

/* The call's state is its credential. */
static bool put_token(const struct rpc *call, struct rt_buf *out)
{
	const struct etcd_options *options = &call->etcd->options;
	const char *of_account = port_login_token(call->login);
	struct rt_buf *credential = call->state;
	if (*of_account != '\0') {
		wipe(credential);
		rt_buf_init(credential, CREDENTIAL_BYTES);
		rt_buf_fmt(credential, ACCOUNT_TOKEN_USER ":%s", of_account);
		return etcd_format_token(credential, NULL, out);
	}
	struct accounts_key key;
	bool good = etcd_format_token(
		credential, options->token_key(options->arg, &key) ? &key : NULL, out);
	explicit_bzero(&key, sizeof key);
	return good;
}

static void answer_with_token(struct rpc *call)
{
	struct rt_buf token;
	rt_buf_init(&token, SIZE_MAX);
	if (!put_token(call, &token)) {
		rpc_finish(call,
			ETCD_STATUS(INTERNAL,
				"pando: OpenSSL cannot encrypt the token; check its configuration"));
		return;
	}
	struct arena arena;
	arena_init(&arena);
	Etcdserverpb__AuthenticateResponse *out =
		ARENA_NEW(&arena, etcdserverpb__authenticate_response);
	out->header = rpc_header(call, &arena, call->etcd->revision);
	out->token = arena_text(&arena, rt_slice_of(token.p, token.len));
	wipe(&token);
	rpc_answer(call, &out->base);
	arena_done(&arena);
}

static void on_logged_in(struct rpc *call, struct arena *arena, struct port_reply *reply)
{
	if (port_refuses_caller(reply->err)) {
		rpc_finish(call, ETCD_LOGIN_FAILED);
		return;
	}
	if (reply->err == ZK_CONNECTION_LOSS && !rpc_expect_ok(call, reply))
		return;
	if (*port_login_token(call->login) != '\0' || token_key_is_known(call->etcd))
		answer_with_token(call);
	else
		token_key_await(call, true, answer_with_token);
}

void handle_cluster_authenticate(struct rpc *call, struct arena *arena, const void *request)
{
	const Etcdserverpb__AuthenticateRequest *login = request;
	if (login->name[0] == '\0' || strchr(login->name, ':') != NULL ||
		strlen(login->name) + strlen(login->password) >= CREDENTIAL_BYTES) {
		rpc_finish(call, ETCD_LOGIN_FAILED);
		return;
	}
	struct rt_buf *credential = call->state = rt_alloc(sizeof *credential);
	rt_buf_init(credential, CREDENTIAL_BYTES);
	rt_buf_fmt(credential, "%s:%s", login->name, login->password);
	call->clean = clean_credential;
	call->kept_bytes = credential->len;
	call->login = port_login_get(call->client, rt_slice_of(credential->p, credential->len));
	if (call->login != NULL)
		rpc_ask_revision(call, arena, on_logged_in);
	else
		rpc_finish(call, ETCD_TOO_MANY_REQUESTS);
}
