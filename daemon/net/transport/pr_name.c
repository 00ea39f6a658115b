/* Looking up names.
 *
 * N1  the struct has two owners, its maker and its thread; who comes second to `state` frees it */
#include "daemon/net/transport/pr_name.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>
#include <string.h>
#include <unistd.h>

#include "common/net/lookup.h"
#include "schema/runtime/rt_mem.h"

enum name_state { NAME_RUNS, NAME_KNOWN, NAME_FORGOTTEN };

struct pr_name {
	atomic_int state;
	int wake_fd; /* the thread's own */
	int error;   /* getaddrinfo's */
	struct addrinfo *found;
	char *host;
	char *port;
};

static char *copy(const char *s)
{
	size_t n = strlen(s) + 1;
	char *p = rt_alloc(n);
	memcpy(p, s, n);
	return p;
}

static void name_free(struct pr_name *n)
{
	if (n->found != NULL)
		freeaddrinfo(n->found);
	rt_free(n->host);
	rt_free(n->port);
	rt_free(n);
}

static void look_up(struct pr_name *n, bool is_numeric)
{
	struct addrinfo hints = { .ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICHOST | AI_NUMERICSERV };
	n->error = is_numeric ? getaddrinfo(n->host, n->port, &hints, &n->found)
			      : lookup_host(n->host, n->port, &n->found);
	if (n->error != 0)
		n->found = NULL;
}

static void *name_main(void *arg)
{
	struct pr_name *n = arg;
	int wake_fd = n->wake_fd;
	look_up(n, false);
	if (atomic_exchange(&n->state, NAME_KNOWN) == NAME_FORGOTTEN)
		name_free(n); /* N1 */
	uint64_t one = 1;
	ssize_t written = write(wake_fd, &one, sizeof one);
	(void)written; /* a full counter wakes as well */
	close(wake_fd);
	return NULL;
}

struct pr_name *pr_name_new(const char *host, const char *port, int wake_fd)
{
	struct pr_name *n = rt_calloc(1, sizeof *n);
	n->host = copy(host);
	n->port = copy(port);
	look_up(n, true);
	atomic_init(&n->state, n->error == 0 ? NAME_KNOWN : NAME_RUNS);
	if (n->error == 0)
		return n;
	n->wake_fd = dup(wake_fd);
	pthread_attr_t attr;
	pthread_attr_init(&attr);
	pthread_attr_setdetachstate(&attr, PTHREAD_CREATE_DETACHED);
	pthread_t thread;
	bool runs = n->wake_fd >= 0 && pthread_create(&thread, &attr, name_main, n) == 0;
	pthread_attr_destroy(&attr);
	if (runs)
		return n;
	if (n->wake_fd >= 0)
		close(n->wake_fd);
	name_free(n);
	return NULL;
}

void pr_name_free(struct pr_name *n)
{
	if (n != NULL && atomic_exchange(&n->state, NAME_FORGOTTEN) == NAME_KNOWN)
		name_free(n); /* N1 */
}

bool pr_name_known(const struct pr_name *n, const struct addrinfo **ret_found, const char **ret_why)
{
	if (atomic_load(&n->state) != NAME_KNOWN)
		return false;
	*ret_found = n->found;
	*ret_why = n->error == 0 ? "" : gai_strerror(n->error);
	return true;
}
