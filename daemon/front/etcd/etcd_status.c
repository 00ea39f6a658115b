#include "daemon/front/etcd/etcd_status.h"

#include <stdcountof.h>

#include "schema/keys_gen.h"

struct etcd_status etcd_status_of_error(int32_t err)
{
	switch (err) {
	case ZK_NO_AUTH:
		return ETCD_STATUS(PERMISSION_DENIED, "etcdserver: permission denied");
	case ZK_SESSION_CLOSED_REQUIRE_SASL_AUTH:
		return ETCD_STATUS(INVALID_ARGUMENT, "etcdserver: user name is empty");
	case ZK_AUTH_FAILED:
		return ETCD_INVALID_TOKEN; /* after which clientv3 authenticates again */
	case ZK_THROTTLED_OP:
		return ETCD_TOO_MANY_REQUESTS;
	case ZK_SYSTEM_ERROR:
		return ETCD_STATUS(RESOURCE_EXHAUSTED, "etcdserver: mvcc: database space exceeded");
	case ZK_QUOTA_EXCEEDED:
		return ETCD_STATUS(RESOURCE_EXHAUSTED,
			"pando: the write would exceed a quota; see `pando quota`");
	case ZK_OVER_LIMIT:
		return ETCD_STATUS(RESOURCE_EXHAUSTED,
			"pando: the request would cost too much, its reply would exceed maxReplyBytes, or "
			"the client has too many watches; ask for less at a time");
	default:
		return ETCD_STATUS(INTERNAL, zk_err_text(err));
	}
}

static const struct etcd_status of_keys[] = {
	[KEYS_STATUS_OK] = { GRPC_OK, "" },
	[KEYS_STATUS_COMPACTED] = { GRPC_OUT_OF_RANGE,
		"etcdserver: mvcc: required revision has been compacted" },
	[KEYS_STATUS_FUTURE_REVISION] = { GRPC_OUT_OF_RANGE,
		"etcdserver: mvcc: required revision is a future revision" },
	[KEYS_STATUS_EMPTY_KEY] = { GRPC_INVALID_ARGUMENT, "etcdserver: key is not provided" },
	[KEYS_STATUS_KEY_NOT_FOUND] = { GRPC_INVALID_ARGUMENT, "etcdserver: key not found" },
	[KEYS_STATUS_LEASE_NOT_FOUND] = { GRPC_NOT_FOUND, "etcdserver: requested lease not found" },
	[KEYS_STATUS_LEASE_EXISTS] = { GRPC_FAILED_PRECONDITION,
		"etcdserver: lease already exists" },
	[KEYS_STATUS_TTL_TOO_LARGE] = { GRPC_OUT_OF_RANGE, "etcdserver: too large lease TTL" },
	[KEYS_STATUS_TOO_MANY_OPS] = { GRPC_INVALID_ARGUMENT,
		"etcdserver: too many operations in txn request" },
	[KEYS_STATUS_DUPLICATE_KEY] = { GRPC_INVALID_ARGUMENT,
		"etcdserver: duplicate key given in txn request" },
	[KEYS_STATUS_ROOT_TAKEN] = { GRPC_FAILED_PRECONDITION,
		"pando: etcdRoot is an ordinary znode, is or overlaps a Consul keyspace, or has "
		"no parent; set another etcdRoot, or move an ordinary znode away" },
	[KEYS_STATUS_KEY_TOO_LARGE] = { GRPC_INVALID_ARGUMENT,
		"pando: a key may have at most 32768 bytes and 128 slashes" },
	[KEYS_STATUS_TOO_MANY_KEYS] = { GRPC_RESOURCE_EXHAUSTED,
		"pando: one write may examine or delete at most 100000 keys and 32 MiB; use smaller "
		"ranges, or `pando delete -r`" },
	[KEYS_STATUS_ANSWER_TOO_LARGE] = { GRPC_RESOURCE_EXHAUSTED,
		"pando: the write was not applied, because its reply is too large for the memory "
		"budget; ask for fewer values, or raise memoryBudgetBytes" },
	[KEYS_STATUS_LEASE_FULL] = { GRPC_RESOURCE_EXHAUSTED,
		"pando: a lease may have at most 100000 keys with 32 MiB of paths; use more leases" },
	[KEYS_STATUS_FOREIGN_LEASE] = { GRPC_PERMISSION_DENIED,
		"pando: permission denied: this lease has no key, and belongs to other roles; share a role "
		"with its creator, or have that attach a key which you may write" },
	[KEYS_STATUS_PAST_IN_WRITE] = { GRPC_INVALID_ARGUMENT,
		"pando: a transaction that can write cannot read a past revision; read it separately" },
	[KEYS_STATUS_ROOT_OPEN] = { GRPC_FAILED_PRECONDITION,
		"pando: this port requires a login, but everybody may read etcdRoot; restrict its ACL "
		"as pando-etcd(7) describes" },
	[KEYS_STATUS_NO_OWNER] = { GRPC_FAILED_PRECONDITION,
		"pando: this port requires a login, so its keys need an owner; set etcdOwner, or use "
		"`pando keyspace create --acl`" },
	[KEYS_STATUS_TOO_MANY_LEASES] = { GRPC_RESOURCE_EXHAUSTED,
		"pando: there may be at most 500000 leases, and 10000 for users who may only read; revoke some" },
};

struct etcd_status etcd_status_of_keys(unsigned status)
{
	if (status < countof(of_keys) && of_keys[status].text != NULL)
		return of_keys[status];
	return ETCD_STATUS(INTERNAL, "pando: the request has failed for an unexpected reason");
}

static const struct {
	const char *name;
	int http_status;
	const char *http_phrase;
} codes[] = {
	[GRPC_OK] = { "OK", 200, "OK" },
	[GRPC_CANCELED] = { "Canceled", 408, "Request Timeout" },
	[GRPC_UNKNOWN] = { "Unknown", 500, "Internal Server Error" },
	[GRPC_INVALID_ARGUMENT] = { "InvalidArgument", 400, "Bad Request" },
	[GRPC_DEADLINE_EXCEEDED] = { "DeadlineExceeded", 504, "Gateway Timeout" },
	[GRPC_NOT_FOUND] = { "NotFound", 404, "Not Found" },
	[GRPC_PERMISSION_DENIED] = { "PermissionDenied", 403, "Forbidden" },
	[GRPC_RESOURCE_EXHAUSTED] = { "ResourceExhausted", 429, "Too Many Requests" },
	[GRPC_FAILED_PRECONDITION] = { "FailedPrecondition", 412, "Precondition Failed" },
	[GRPC_OUT_OF_RANGE] = { "OutOfRange", 400, "Bad Request" },
	[GRPC_UNIMPLEMENTED] = { "Unimplemented", 501, "Not Implemented" },
	[GRPC_INTERNAL] = { "Internal", 500, "Internal Server Error" },
	[GRPC_UNAVAILABLE] = { "Unavailable", 503, "Service Unavailable" },
	[GRPC_UNAUTHENTICATED] = { "Unauthenticated", 401, "Unauthorized" },
};

const char *grpc_code_name(enum grpc_code code) { return codes[code].name; }

int grpc_code_http_status(enum grpc_code code) { return codes[code].http_status; }

const char *grpc_code_http_phrase(enum grpc_code code) { return codes[code].http_phrase; }
