#include "daemon/run/run_consul.h"

#include <netdb.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/text/host_port.h"
#include "common/text/ip.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"

static bool has_leader(void *arg)
{
	struct node_status status;
	run_standing(((struct run_consul *)arg)->run, &status);
	return status.not_serving == NULL;
}

static int64_t since_contact_ms(void *arg)
{
	struct node_status status;
	run_standing(((struct run_consul *)arg)->run, &status);
	int64_t now_ms = run_now_ms();
	return status.contact_ms < now_ms ? now_ms - status.contact_ms : 0;
}

static const char *fault(void *arg)
{
	return atomic_load(&((struct run_consul *)arg)->run->standing.consul.fault);
}

/* A standalone server has no address for peers, and is listed with loopback and this port. Scripts expect digits. */
static void each_peer(void *arg, consul_peer_fn *add, void *sink)
{
	const struct run_consul *source = arg;
	if (!http_has_started(source->run))
		return;
	struct node_status status;
	run_standing(source->run, &status);
	struct listed_member *all = rt_calloc(NODE_MEMBERS_MAX, sizeof *all);
	size_t count = run_list_members(source->run, all);
	for (const struct listed_member *member = all; member < all + count; member++) {
		if (member->observer)
			continue;
		const char *host = member->host[0] != '\0' ? member->host : "127.0.0.1";
		AUTO(rt_buf_done) struct rt_buf address = { .max = SIZE_MAX };
		host_port_put(&address, rt_slice_str(host),
			member->peer_port != 0 ? member->peer_port : source->port);
		add(sink, rt_slice_of(address.p, address.len),
			status.not_serving == NULL &&
				(status.role == NODE_ALONE || status.leader == member->server_id));
	}
	rt_free(all);
}

/* Appends this member's host as the other members know it, or else the machine's name. */
static void own_host(void *arg, struct rt_buf *out)
{
	const struct run_consul *source = arg;
	struct listed_member *all = rt_calloc(NODE_MEMBERS_MAX, sizeof *all);
	size_t count = run_list_members(source->run, all);
	const char *host = source->host_name;
	for (size_t i = 0; i < count; i++)
		if (all[i].server_id == source->run->conf->server_id && all[i].host[0] != '\0')
			host = all[i].host;
	rt_buf_str(out, host);
	rt_free(all);
}

/* The kernel sends to an address of its own from that address. Connecting sends no datagram, and unlike a list of the
 * interfaces it works in the unit's sandbox. After an error the caller gets a name of its own, which is safe. */
static bool is_own_address(const char *address)
{
	static const struct addrinfo hints = { .ai_flags = AI_NUMERICHOST,
		.ai_socktype = SOCK_DGRAM };
	struct addrinfo *to;
	if (ip_is_loopback(address))
		return true;
	if (getaddrinfo(address, "9", &hints, &to) != 0)
		return false;
	struct sockaddr_storage from;
	socklen_t len = sizeof from;
	char digits[NI_MAXHOST];
	int fd = socket(to->ai_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	bool is_own = fd >= 0 && connect(fd, to->ai_addr, to->ai_addrlen) == 0 &&
		      getsockname(fd, (struct sockaddr *)&from, &len) == 0 &&
		      getnameinfo((struct sockaddr *)&from, len, digits, sizeof digits, NULL, 0,
			      NI_NUMERICHOST) == 0 &&
		      strcmp(digits, address) == 0;
	if (fd >= 0)
		close(fd);
	freeaddrinfo(to);
	return is_own;
}

struct consul_options run_consul_options(struct run_consul *source)
{
	const struct run_conf *conf = source->run->conf;
	(void)gethostname(source->host_name, sizeof source->host_name - 1);
	return (struct consul_options){ .root = conf->http.consul.port.root,
		.datacenter = conf->http.consul.datacenter != NULL ? conf->http.consul.datacenter
								   : "",
		.node_name = source->host_name,
		.requires_login = run_conf_requires_login(conf, &conf->http.consul.port),
		.arg = source,
		.has_leader = has_leader,
		.since_contact_ms = since_contact_ms,
		.fault = fault,
		.is_own_address = is_own_address,
		.own_host = own_host,
		.peers = each_peer };
}
