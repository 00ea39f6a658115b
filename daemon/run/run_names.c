/* A member's own name. In Kubernetes and similar systems it appears in DNS only some time after the process has
 * started, and may at first point to the previous instance. So a member waits until the name is one of this host. */
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "daemon/net/transport/pr_name.h"
#include "daemon/run/run_int.h"

#define RETRY_MS 500
#define SIGNAL_CHECK_MS 50
#define FIRST_LOG_MS 1000 /* of a lookup that hangs */
#define LOG_EVERY_MS 10000

struct own_name {
	const char *host;
	const char *purpose;
	int wake_fd;
	struct pr_name *lookup; /* under way; or NULL */
	int64_t retry_ms, log_ms;
	bool logged;
};

static void log_waiting(struct own_name *n, const char *problem, const char *detail)
{
	if (n->logged && run_now_ms() < n->log_ms)
		return;
	n->logged = true;
	n->log_ms = run_now_ms() + LOG_EVERY_MS;
	say(RUN_CONF_WARN, "cannot listen for %s yet: this server's own name %s %s (%s); retrying",
		n->purpose, n->host, problem, detail);
}

/* True when the name has turned out to have an address of this host. */
static bool advance(struct own_name *n, char ret[TR_ADDRESS_BYTES])
{
	const struct addrinfo *found;
	const char *why;
	if (n->lookup == NULL && run_now_ms() >= n->retry_ms) {
		n->retry_ms = run_now_ms() + RETRY_MS;
		n->lookup = pr_name_new(n->host, "0", n->wake_fd);
		if (n->lookup == NULL)
			log_waiting(n, "does not resolve", "cannot start a thread");
	}
	if (n->lookup == NULL)
		return false;
	if (!pr_name_known(n->lookup, &found, &why)) {
		if (run_now_ms() >= n->log_ms)
			log_waiting(n, "does not resolve", "no reply from the resolver");
		return false;
	}
	bool local = found != NULL && tr_local_address(found, ret);
	if (found == NULL)
		log_waiting(n, "does not resolve", why);
	else if (!local)
		log_waiting(n, "resolves to no address of this host",
			"a stale record, or NAT: see quorumListenOnAllIPs and clientPortAddress");
	pr_name_free(n->lookup);
	n->lookup = NULL;
	return local;
}

bool run_told_to_stop(struct run *r)
{
	sigset_t set;
	sigemptyset(&set);
	sigaddset(&set, SIGTERM);
	sigaddset(&set, SIGINT);
	if (sigtimedwait(&set, NULL, &(struct timespec){ 0 }) > 0)
		r->stopped_early = true;
	return r->stopped_early;
}

int names_await(struct run *r, const char *purpose, const char **inout_host,
	char address[TR_ADDRESS_BYTES], struct rt_err *ret_err)
{
	if (r->conf->peer_port == 0 || *inout_host == NULL || tr_is_numeric(*inout_host))
		return 0;
	struct own_name n = { .host = *inout_host,
		.purpose = purpose,
		.wake_fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC),
		.log_ms = run_now_ms() + FIRST_LOG_MS };
	if (n.wake_fd < 0)
		return rt_err_set(
			ret_err, PANDO_EIO, "cannot create an eventfd: %s", strerror(errno));
	int rc = 0;
	while (rc == 0 && !advance(&n, address)) {
		eventfd_t count;
		if (n.logged)
			run_starting(r,
				"the server is starting: it is waiting for its own name to resolve",
				false);
		if (poll(&(struct pollfd){ .fd = n.wake_fd, .events = POLLIN }, 1,
			    SIGNAL_CHECK_MS) > 0)
			(void)eventfd_read(n.wake_fd, &count);
		if (run_told_to_stop(r))
			rc = rt_err_set(ret_err, PANDO_EAGAIN,
				"stopped while waiting for this server's own name; nothing was written");
	}
	pr_name_free(n.lookup);
	close(n.wake_fd);
	if (rc != 0)
		return rc;
	if (n.logged)
		say(RUN_CONF_INFO, "this server's own name %s now resolves to %s", n.host, address);
	*inout_host = address;
	return 0;
}
