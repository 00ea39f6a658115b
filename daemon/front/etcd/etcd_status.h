/* How a call ends: gRPC's code, and a text. Clients match etcd's texts, which begin with
 * "etcdserver:", so those must not change. Ours begin with "pando:". */
#ifndef PANDO_ETCD_STATUS_H
#define PANDO_ETCD_STATUS_H

#include <stdint.h>

enum grpc_code {
	GRPC_OK = 0,
	GRPC_CANCELED = 1,
	GRPC_UNKNOWN = 2,
	GRPC_INVALID_ARGUMENT = 3,
	GRPC_DEADLINE_EXCEEDED = 4,
	GRPC_NOT_FOUND = 5,
	GRPC_PERMISSION_DENIED = 7,
	GRPC_RESOURCE_EXHAUSTED = 8,
	GRPC_FAILED_PRECONDITION = 9,
	GRPC_OUT_OF_RANGE = 11,
	GRPC_UNIMPLEMENTED = 12,
	GRPC_INTERNAL = 13,
	GRPC_UNAVAILABLE = 14,
	GRPC_UNAUTHENTICATED = 16,
};

#define GRPC_CODES 17

struct etcd_status {
	enum grpc_code code;
	const char *text; /* borrowed */
};

#define ETCD_STATUS(code, text) ((struct etcd_status){ GRPC_##code, text })

#define ETCD_OK ETCD_STATUS(OK, "")
#define ETCD_TOO_LARGE ETCD_STATUS(INVALID_ARGUMENT, "etcdserver: request is too large")
#define ETCD_TOO_MANY_REQUESTS ETCD_STATUS(RESOURCE_EXHAUSTED, "etcdserver: too many requests")
#define ETCD_NO_LEADER ETCD_STATUS(UNAVAILABLE, "etcdserver: no leader")
#define ETCD_WRITE_LOST                                                                            \
	ETCD_STATUS(UNAVAILABLE, "etcdserver: request timed out, possibly due to connection lost")
#define ETCD_LOGIN_FAILED                                                                          \
	ETCD_STATUS(INVALID_ARGUMENT,                                                              \
		"etcdserver: authentication failed, invalid user ID or password")
#define ETCD_INVALID_TOKEN ETCD_STATUS(UNAUTHENTICATED, "etcdserver: invalid auth token")

/* Translates a ZK_ code in a reply about keys, other than ZK_OK and ZK_CONNECTION_LOSS. */
struct etcd_status etcd_status_of_error(int32_t err);
/* Translates an enum keys_status. */
struct etcd_status etcd_status_of_keys(unsigned status);

/* A code as Go's gRPC prints it. */
const char *grpc_code_name(enum grpc_code code);
/* The HTTP status with which the JSON gateway reports a code. */
int grpc_code_http_status(enum grpc_code code);
/* The reason phrase of that status. */
const char *grpc_code_http_phrase(enum grpc_code code);

#endif
