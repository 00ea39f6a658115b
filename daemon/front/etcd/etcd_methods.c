/* etcd's calls, by their paths. */
#include "daemon/front/etcd/etcd_int.h"

#include <stdcountof.h>

#include "schema/runtime/rt_hash.h"

#define SERVED(grpc, gateway, of_kind, type, fn, ...)                                              \
	{ .grpc_path = grpc,                                                                       \
		.gateway_path = gateway,                                                           \
		.kind = METHOD_##of_kind,                                                          \
		.request_type = &type##__descriptor,                                               \
		.handler = fn,                                                                     \
		__VA_ARGS__ }
#define AUTH(grpc, gateway, type, fn)                                                              \
	SERVED("/etcdserverpb.Auth/" grpc, "/auth/" gateway, UNARY,                                \
		etcdserverpb__##type##_request, handle_auth, .auth = (fn))
#define ABSENT(grpc, gateway, text)                                                                \
	{ .grpc_path = (grpc), .gateway_path = (gateway), .instead = "pando: " text }

static const struct method methods[] = {
	SERVED("/etcdserverpb.KV/Range", "/kv/range", UNARY, etcdserverpb__range_request,
		handle_kv_single),
	SERVED("/etcdserverpb.KV/RangeStream", NULL, REPLY_STREAM, etcdserverpb__range_request,
		handle_range_stream),
	SERVED("/etcdserverpb.KV/Put", "/kv/put", UNARY, etcdserverpb__put_request,
		handle_kv_single),
	SERVED("/etcdserverpb.KV/DeleteRange", "/kv/deleterange", UNARY,
		etcdserverpb__delete_range_request, handle_kv_single),
	SERVED("/etcdserverpb.KV/Txn", "/kv/txn", UNARY, etcdserverpb__txn_request, handle_kv_txn),
	SERVED("/etcdserverpb.KV/Compact", "/kv/compaction", UNARY,
		etcdserverpb__compaction_request, handle_kv_compact),
	SERVED("/etcdserverpb.Watch/Watch", "/watch", BIDIRECTIONAL, etcdserverpb__watch_request,
		handle_watch),
	SERVED("/etcdserverpb.Lease/LeaseGrant", "/lease/grant", UNARY,
		etcdserverpb__lease_grant_request, handle_lease_grant),
	SERVED("/etcdserverpb.Lease/LeaseRevoke", "/lease/revoke", UNARY,
		etcdserverpb__lease_revoke_request, handle_lease_revoke),
	SERVED("/etcdserverpb.Lease/LeaseKeepAlive", "/lease/keepalive", BIDIRECTIONAL,
		etcdserverpb__lease_revoke_request, handle_lease_keep_alive),
	SERVED("/etcdserverpb.Lease/LeaseTimeToLive", "/lease/timetolive", UNARY,
		etcdserverpb__lease_time_to_live_request, handle_lease_time_to_live),
	SERVED("/etcdserverpb.Lease/LeaseLeases", "/lease/leases", UNARY,
		etcdserverpb__empty_request, handle_lease_leases),
	SERVED("/v3lockpb.Lock/Lock", "/lock/lock", UNARY, v3lockpb__lock_request, handle_lock),
	SERVED("/v3lockpb.Lock/Unlock", "/lock/unlock", UNARY, v3lockpb__unlock_request,
		handle_unlock),
	SERVED("/v3electionpb.Election/Campaign", "/election/campaign", UNARY,
		v3electionpb__campaign_request, handle_election_campaign),
	SERVED("/v3electionpb.Election/Proclaim", "/election/proclaim", UNARY,
		v3electionpb__proclaim_request, handle_election_proclaim),
	SERVED("/v3electionpb.Election/Resign", "/election/resign", UNARY,
		v3electionpb__resign_request, handle_election_resign),
	SERVED("/v3electionpb.Election/Leader", "/election/leader", UNARY,
		v3electionpb__leader_request, handle_election_leader),
	SERVED("/v3electionpb.Election/Observe", "/election/observe", REPLY_STREAM,
		v3electionpb__leader_request, handle_election_observe),
	SERVED("/etcdserverpb.Cluster/MemberList", "/cluster/member/list", UNARY,
		etcdserverpb__member_list_request, handle_cluster_member_list,
		.login_is_optional = true, .describes_member = true, .needs_authority = true),
	SERVED("/etcdserverpb.Maintenance/Status", "/maintenance/status", UNARY,
		etcdserverpb__empty_request, handle_cluster_status, .describes_member = true),
	SERVED("/etcdserverpb.Maintenance/Alarm", "/maintenance/alarm", UNARY,
		etcdserverpb__alarm_request, handle_cluster_alarm, .describes_member = true),
	SERVED("/etcdserverpb.Maintenance/Defragment", "/maintenance/defragment", UNARY,
		etcdserverpb__empty_request, handle_defragment, .describes_member = true),
	SERVED("/etcdserverpb.Maintenance/HashKV", "/maintenance/hashkv", UNARY,
		etcdserverpb__compaction_request, handle_hash_kv),
	/* Not in the gateway, where an HTTP proxy would pass for a local caller with backupFromLoopback. */
	SERVED("/etcdserverpb.Maintenance/Snapshot", NULL, REPLY_STREAM,
		etcdserverpb__empty_request, handle_snapshot),
	SERVED("/grpc.health.v1.Health/Check", NULL, UNARY, etcdserverpb__health_check_request,
		handle_health_check, .ignores_token = true, .describes_member = true),
	SERVED("/grpc.health.v1.Health/Watch", NULL, REPLY_STREAM,
		etcdserverpb__health_check_request, handle_health_watch, .ignores_token = true,
		.describes_member = true),
	SERVED("/etcdserverpb.Auth/AuthStatus", "/auth/status", UNARY, etcdserverpb__empty_request,
		handle_auth_status),
	SERVED("/etcdserverpb.Auth/Authenticate", "/auth/authenticate", UNARY,
		etcdserverpb__authenticate_request, handle_cluster_authenticate,
		.ignores_token = true),
	AUTH("AuthEnable", "enable", empty, auth_enable),
	AUTH("UserAdd", "user/add", auth_user_add, auth_user_add),
	AUTH("UserChangePassword", "user/changepw", authenticate, auth_user_change_password),
	AUTH("UserDelete", "user/delete", auth_name, auth_user_delete),
	AUTH("UserGet", "user/get", auth_name, auth_user_get),
	AUTH("UserList", "user/list", empty, auth_user_list),
	AUTH("UserGrantRole", "user/grant", auth_user_grant_role, auth_user_grant_role),
	AUTH("UserRevokeRole", "user/revoke", auth_user_revoke_role, auth_user_revoke_role),
	AUTH("RoleAdd", "role/add", auth_name, auth_role_add),
	AUTH("RoleDelete", "role/delete", auth_role, auth_role_delete),
	AUTH("RoleGet", "role/get", auth_role, auth_role_get),
	AUTH("RoleList", "role/list", empty, auth_role_list),
	AUTH("RoleGrantPermission", "role/grant", auth_role_grant_permission, auth_role_grant),
	AUTH("RoleRevokePermission", "role/revoke", auth_role_revoke_permission, auth_role_revoke),

	ABSENT("/etcdserverpb.Maintenance/Hash", "/maintenance/hash",
		"the members' files differ; compare their keys with `etcdctl endpoint hashkv`"),
	ABSENT("/etcdserverpb.Maintenance/MoveLeader", "/maintenance/transfer-leadership",
		"leadership follows leaderPriority, and moves when the leader stops; `pando status` shows it"),
	ABSENT("/etcdserverpb.Maintenance/", "/maintenance/",
		"this maintenance call is not served; see `pando backup`, `pando status` and `pando doctor`"),
	ABSENT("/etcdserverpb.Cluster/", "/cluster/",
		"members are not changed through etcd's API; use `pando members`"),
	ABSENT("/etcdserverpb.Auth/AuthDisable", "/auth/disable",
		"that would open every port; use `pando user mode optional`, `pando access mode off` "
		"and, for etcdRoot, `pando acl set -R ROOT world:anyone:cdrwa`"),
};

#define METHOD_COUNT countof(methods)

static uint32_t hash_of(struct rt_slice path) { return (uint32_t)rt_hash(path.p, path.len, 0); }

void methods_index(struct etcd *etcd)
{
	rt_set_init(&etcd->methods);
	for (size_t i = 0; i < METHOD_COUNT; i++)
		rt_set_add(&etcd->methods, hash_of(rt_slice_str(methods[i].grpc_path)),
			(void *)(uintptr_t)&methods[i]);
}

static const struct method *find(const struct etcd *etcd, struct rt_slice path)
{
	uint32_t hash = hash_of(path), at;
	const struct method *method = rt_set_first(&etcd->methods, hash, &at);
	while (method != NULL && !rt_slice_is(path, method->grpc_path))
		method = rt_set_next(&etcd->methods, hash, &at);
	return method;
}

const struct method *method_for_grpc(const struct etcd *etcd, struct rt_slice path)
{
	const struct method *method = find(etcd, path);
	const uint8_t *slash = method == NULL ? memrchr(path.p, '/', path.len) : NULL;
	return slash != NULL ? find(etcd, rt_slice_of(path.p, (size_t)(slash + 1 - path.p)))
			     : method;
}

const struct method *method_for_gateway(const char *path)
{
	/* Some calls about leases have an older path as well. */
	if (strncmp(path, "/kv/lease/", strlen("/kv/lease/")) == 0)
		path += strlen("/kv");
	for (size_t i = 0; i < METHOD_COUNT; i++) {
		const char *own = methods[i].gateway_path;
		if (own == NULL)
			continue;
		size_t len = strlen(own);
		if (strncmp(path, own, len) == 0 && (path[len] == '\0' || own[len - 1] == '/'))
			return &methods[i];
	}
	return NULL;
}
