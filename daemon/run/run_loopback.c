#include "daemon/run/run_loopback.h"

#include <poll.h>
#include <strings.h>
#include <sys/eventfd.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "common/text/ip.h"
#include "daemon/net/transport/pr_name.h"
#include "daemon/net/transport/tr.h"
#include "daemon/os/os_clock.h"
#include "daemon/os/os_service.h"
#include "schema/errors_gen.h"

#define LOOKUPS_MS 2000

bool loopback_is_own_host(const struct run_conf *conf)
{
	const struct run_conf_member *self = run_conf_self(conf);
	struct utsname host;
	if (self == NULL || uname(&host) != 0)
		return false;
	size_t label = strcspn(host.nodename, ".");
	return os_is_service() || (label == strcspn(self->host, ".") &&
					  strncasecmp(host.nodename, self->host, label) == 0);
}

enum place { PLACE_UNKNOWN, PLACE_HERE, PLACE_ELSEWHERE };

/* For a name of this host, `ret` is the address at which a port would listen. */
static enum place locate(const char *host, int64_t until_ms, char ret[TR_ADDRESS_BYTES])
{
	struct pollfd wake = { .fd = eventfd(0, EFD_CLOEXEC), .events = POLLIN };
	if (wake.fd < 0)
		return PLACE_UNKNOWN;
	struct pr_name *name = pr_name_new(host, "0", wake.fd);
	const struct addrinfo *found = NULL;
	const char *why;
	while (name != NULL && !pr_name_known(name, &found, &why)) {
		int64_t left_ms = until_ms - run_now_ms();
		if (left_ms <= 0)
			break;
		(void)poll(&wake, 1, (int)left_ms);
	}
	enum place place = PLACE_UNKNOWN;
	if (found != NULL)
		place = tr_local_address(found, ret) ? PLACE_HERE : PLACE_ELSEWHERE;
	pr_name_free(name);
	close(wake.fd);
	return place;
}

static bool is_cut_off(const struct run_conf *conf, char ret[TR_ADDRESS_BYTES])
{
	const struct run_conf_member *self = run_conf_self(conf);
	int64_t until_ms = run_now_ms() + LOOKUPS_MS;
	/* A numeric address or localhost is taken to be deliberate: there may be a proxy in front. */
	if (self == NULL || tr_is_numeric(self->host) || strcasecmp(self->host, "localhost") == 0 ||
		locate(self->host, until_ms, ret) != PLACE_HERE || !ip_is_loopback(ret))
		return false;
	char other[TR_ADDRESS_BYTES];
	for (size_t i = 0; i < conf->member_count; i++)
		if (&conf->members[i] != self &&
			locate(conf->members[i].host, until_ms, other) == PLACE_ELSEWHERE)
			return true;
	return false;
}

static void check_port(const char *port, const char *host, const char *own, const char *address)
{
	if (host != NULL && strcasecmp(host, own) == 0)
		say(RUN_CONF_WARN,
			"%s: %s resolves to %s here, so only local clients can connect; correct /etc/hosts, "
			"or give an address",
			port, host, address);
}

int loopback_check(const struct run_conf *conf, struct rt_err *ret_err)
{
	char address[TR_ADDRESS_BYTES];
	if (!is_cut_off(conf, address))
		return 0;
	const char *own = run_conf_self(conf)->host;
	if (run_conf_has_plain_port(conf))
		check_port("the client port", conf->client_addr, own, address);
	if (conf->secure_port != 0)
		check_port("the secure client port", conf->secure_addr, own, address);
	struct conf_http_port ports[CONF_HTTP_PORTS_MAX];
	for (size_t i = 0, count = run_conf_http_ports(conf, ports); i < count; i++)
		check_port(ports[i].key, ports[i].host, own, address);
	if (conf->peer_host == NULL)
		return 0;
	return rt_err_set(ret_err, PANDO_EINVAL,
		"%s resolves to %s on its own host, where other members cannot connect; correct /etc/hosts, "
		"or set quorumListenOnAllIPs=true",
		own, address);
}
