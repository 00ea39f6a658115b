/* Replaces the rest of this directory in a build without nghttp2 or protobuf-c. */
#include "daemon/front/etcd/etcd.h"

int etcd_check_built(struct rt_err *ret_err)
{
	return rt_err_set(ret_err, PANDO_EINVAL,
		"etcdAddress asks for etcd's API, but this pandod was built without it; install "
		"nghttp2 and protobuf-c (libnghttp2-dev, libprotobuf-c-dev, protobuf-c-compiler) and "
		"rebuild with -Detcd=enabled");
}

struct etcd *etcd_new(struct http_server *server, const struct etcd_options *options)
{
	UNREACHABLE("etcd_check_built has failed");
}

const struct http_service *etcd_service(const struct etcd *etcd)
{
	UNREACHABLE("etcd_check_built has failed");
}

void etcd_start(struct etcd *etcd, struct port_hub *hub) { ASSERT(etcd == NULL); }

bool etcd_drain(struct etcd *etcd) { return true; }

void etcd_stop(struct etcd *etcd) { ASSERT(etcd == NULL); }

void etcd_free(struct etcd *etcd) { ASSERT(etcd == NULL); }

struct etcd_totals etcd_totals(void) { return (struct etcd_totals){ 0 }; }

void etcd_add_stats(const struct etcd *etcd, struct etcd_stats *inout) { ASSERT(etcd == NULL); }
