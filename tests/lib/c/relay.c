#include "tests/lib/c/relay.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { CLIENT, SERVER, LISTENER, CONTROL, FDS };

struct relay {
	int fds[FDS];
	/* The other end of fds[CONTROL], which echoes each mode. */
	int control;
	struct sockaddr_in server;
	char address[32];
	atomic_long sent;
	pthread_t thread;
};

static void require(bool good)
{
	if (good)
		return;
	perror("relay");
	abort();
}

static void hang_up(struct relay *r)
{
	for (int i = CLIENT; i <= SERVER; i++) {
		if (r->fds[i] >= 0)
			close(r->fds[i]);
		r->fds[i] = -1;
	}
}

static void pick_up(struct relay *r)
{
	hang_up(r);
	r->fds[CLIENT] = accept(r->fds[LISTENER], NULL, NULL);
	r->fds[SERVER] = socket(AF_INET, SOCK_STREAM, 0);
	require(connect(r->fds[SERVER], (struct sockaddr *)&r->server, sizeof r->server) == 0);
	for (int i = CLIENT; i <= SERVER; i++)
		setsockopt(r->fds[i], IPPROTO_TCP, TCP_NODELAY, &(int){ 1 }, sizeof(int));
}

static void pass(struct relay *r, int from, int to)
{
	char bytes[1 << 16];
	ssize_t n = read(r->fds[from], bytes, sizeof bytes);
	if (n > 0 && to == SERVER)
		r->sent += n;
	if (n <= 0 || send(r->fds[to], bytes, (size_t)n, MSG_NOSIGNAL) != n)
		hang_up(r);
}

static void *serve(void *arg)
{
	struct relay *r = arg;
	for (char mode = RELAY_OPEN;;) {
		struct pollfd p[FDS];
		for (int i = 0; i < FDS; i++)
			p[i] = (struct pollfd){ mode == RELAY_OPEN || i == CONTROL ? r->fds[i] : -1,
				POLLIN, 0 };
		poll(p, FDS, -1);
		if (p[CONTROL].revents != 0) {
			if (read(r->fds[CONTROL], &mode, 1) != 1)
				return NULL;
			if (mode == RELAY_CUT)
				hang_up(r);
			require(write(r->fds[CONTROL], &mode, 1) == 1);
		} else if (p[SERVER].revents != 0) {
			pass(r, SERVER, CLIENT);
		} else if (p[CLIENT].revents != 0) {
			pass(r, CLIENT, SERVER);
		} else if (p[LISTENER].revents != 0) {
			pick_up(r);
		}
	}
}

struct relay *relay_new(const char *server)
{
	struct relay *r = malloc(sizeof *r);
	struct sockaddr_in own = { .sin_family = AF_INET, .sin_addr = { htonl(INADDR_LOOPBACK) } };
	socklen_t len = sizeof own;
	int pair[2] = { -1, -1 }, listener = socket(AF_INET, SOCK_STREAM, 0);
	require(r != NULL && socketpair(AF_UNIX, SOCK_STREAM, 0, pair) == 0 &&
		bind(listener, (struct sockaddr *)&own, len) == 0 && listen(listener, 64) == 0 &&
		getsockname(listener, (struct sockaddr *)&own, &len) == 0);
	*r = (struct relay){
		.fds = { -1, -1, listener, pair[0] }, .control = pair[1], .server = own
	};
	r->server.sin_port = htons((uint16_t)strtol(strchr(server, ':') + 1, NULL, 10));
	snprintf(r->address, sizeof r->address, "127.0.0.1:%d", ntohs(own.sin_port));
	require(pthread_create(&r->thread, NULL, serve, r) == 0);
	return r;
}

void relay_free(struct relay *r)
{
	close(r->control);
	pthread_join(r->thread, NULL);
	hang_up(r);
	close(r->fds[LISTENER]);
	close(r->fds[CONTROL]);
	free(r);
}

const char *relay_address(const struct relay *r) { return r->address; }
long relay_sent(const struct relay *r) { return r->sent; }

void relay_set(struct relay *r, enum relay_mode mode)
{
	char byte = (char)mode;
	require(write(r->control, &byte, 1) == 1 && read(r->control, &byte, 1) == 1);
}
