/* What would block an event loop: looking up names, and asking a server (lp_ask.c). Each has a
 * thread for as long as it takes. The client may be closed meanwhile; then the thread ends when it is done,
 * and frees what it has. */
#include <netdb.h>
#include <pthread.h>
#include <signal.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "common/net/lookup.h"
#include "libclient/loop/lp.h"

int lp_look_up(const char *host, const char *port, bool numeric, struct lp_address *ret,
	uint32_t *ret_count)
{
	struct addrinfo hints = { .ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICHOST };
	struct addrinfo *list;
	int err = numeric ? getaddrinfo(host, port, &hints, &list) : lookup_host(host, port, &list);
	if (err != 0)
		return err;
	uint32_t n = 0;
	for (const struct addrinfo *a = list; a != NULL && n < LP_ADDRESSES_MAX;
		a = a->ai_next, n++) {
		memcpy(&ret[n].to, a->ai_addr, a->ai_addrlen);
		ret[n].len = a->ai_addrlen;
	}
	freeaddrinfo(list);
	*ret_count = n;
	return 0;
}

static void *job_main(void *arg)
{
	struct lp_job *job = arg;
	if (job->probe)
		job->has_succeeded = lp_ask(job);
	else
		job->err = lp_look_up(job->host, job->port, false, job->address, &job->addresses);
	__atomic_store_n(&job->done, true, __ATOMIC_RELEASE);
	(void)eventfd_write(job->wake_fd, 1);
	lp_job_free(job);
	return NULL;
}

struct lp_job *lp_job_new(const struct lp *lp, const struct lp_server *server,
	const struct lp_address *probe, const char *identity, const char *earlier)
{
	size_t host = strlen(server->host) + 1;
	size_t port = strlen(server->port) + 1;
	size_t len = strlen(identity) + 1;
	struct lp_job *job = cl_alloc0(sizeof *job + host + port + len + strlen(earlier) + 1);
	if (job == NULL)
		return NULL;
	memcpy(job->host, server->host, host);
	job->port = job->host + host;
	memcpy(job->port, server->port, port);
	job->identity = memcpy(job->port + port, identity, len);
	job->earlier = memcpy(job->identity + len, earlier, strlen(earlier) + 1);
	job->refs = 2;
	job->probe = probe != NULL;
	if (job->probe)
		job->address[0] = *probe;
	job->tls_config = probe ? tls_config_ref(lp->tls_config) : NULL;
	job->wake_fd = lp_fd_copy(lp->wake_fd);
	if (job->wake_fd < 0 || !thread_start_detached(job_main, job)) {
		job->refs = 1;
		lp_job_free(job);
		return NULL;
	}
	return job;
}

bool lp_job_done(const struct lp_job *job) { return __atomic_load_n(&job->done, __ATOMIC_ACQUIRE); }

void lp_job_free(struct lp_job *job)
{
	if (job == NULL || __atomic_sub_fetch(&job->refs, 1, __ATOMIC_ACQ_REL) > 0)
		return;
	if (job->wake_fd >= 0)
		close(job->wake_fd);
	tls_config_unref(job->tls_config);
	explicit_bzero(job->identity, strlen(job->identity));
	explicit_bzero(job->earlier, strlen(job->earlier));
	cl_release(job);
}
