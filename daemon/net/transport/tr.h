/* The sockets of one I/O thread: a libevent loop around one shard of the server. Plain events, no
 * bufferevents: bytes go straight from the socket into the shard's buffers and from there back. No locks:
 * everything here belongs to the loop's thread but tr_wake and tr_flush_inline. With TLS, a connection reaches the
 * shard only after its handshake, which another thread does (tls_handshaker.h).
 *
 *     loop = tr_loop_new(...)
 *     for (;;) {
 *             tr_wait(loop, block)      reads what has arrived, accepts; the hooks' `begin` comes first
 *             ... the shard's work ...
 *             tr_flush(loop, watchers)  writes, closes
 *     } */
#ifndef PANDO_TR_H
#define PANDO_TR_H

#include <netdb.h>
#include <netinet/in.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/socket.h>

#include "daemon/core/server/srv.h"
#include "daemon/net/tls/tls_context.h"
#include "schema/runtime/rt_err.h"

struct tr_loop;

struct tr_hooks {
	void *arg;
	/* Before the first input or accept of a wait; sets the shard's time. */
	void (*begin)(void *arg);
	/* A socket was accepted: hand it to some loop's tr_adopt, or close it. */
	void (*accepted)(void *arg, int fd, const struct srv_peer *peer);
	/* A connection of this loop is gone. */
	void (*gone)(void *arg, const char *address);
	/* A connection is closed because it took too long: for its handshake, or to read its last replies. */
	void (*late)(void *arg, const char *address, bool handshake);
	/* Something that an administrator should know, with errno's text in it. */
	void (*trouble)(void *arg, const char *what, int error);
	/* Calls fn with each number below count before it returns, in any order, on any threads. */
	void (*share)(void *arg, void (*fn)(void *fn_arg, size_t i), void *fn_arg, size_t count);
	/* A connection is refused during its TLS handshake; `gone` follows. May be NULL. */
	void (*tls_refused)(void *arg, const struct srv_peer *peer, const char *why);
};

struct tr_options {
	bool keep_alive;
	int64_t handshake_timeout_ms; /* a connection that has no session by then is closed; 0 for never */
	int64_t close_timeout_ms; /* one that is to be closed has so long to read its last replies */
	struct tls_context
		*tls;          /* NULL if no port has TLS; outlives the loop, as does the string */
	bool port_unification; /* the plain port takes TLS too */
	const char *x509_super_user; /* may be NULL */
};

/* 0, PANDO_EIO or PANDO_ELIMIT. */
int tr_loop_new(struct srv *shard, const struct tr_hooks *hooks, const struct tr_options *options,
	struct tr_loop **ret, struct rt_err *ret_err);
/* Closes what is open. NULL is fine. */
void tr_loop_free(struct tr_loop *l);

/* Listens on a socket from tr_bind (owned from now on); its connections go to the hook. Once for
 * the plain port and once for the secure one, at most. */
void tr_listen(struct tr_loop *l, int fd, bool secure);
/* A bound, listening, non-blocking socket. host NULL: all addresses, IPv4 and IPv6. ret_port: the real one.
 * PANDO_EBUSY when the port is taken, PANDO_EACCES, PANDO_EINVAL for a name that is none, PANDO_EIO. */
int tr_bind(const char *host, uint16_t port, int backlog, int *ret_fd, uint16_t *ret_port,
	struct rt_err *ret_err);

/* Whether a host is an address in digits rather than a name. */
bool tr_is_numeric(const char *host);
#define TR_ADDRESS_BYTES 64 /* of one in digits, with an IPv6 zone */
/* The one of a name's addresses (with port 0)
 * that tr_bind would choose, in digits; false when none belongs to this host. */
bool tr_local_address(const struct addrinfo *all, char ret[TR_ADDRESS_BYTES]);

/* A connection for this loop's shard; takes the descriptor. */
void tr_adopt(struct tr_loop *l, int fd, const struct srv_peer *peer);

/* Runs one round of the loop: what is there now, or, with block, what comes first. It reads LIMIT_TURN_CONNS
 * connections at most; the next rounds read the others, and wait for nothing. */
void tr_wait(struct tr_loop *l, bool block);
/* Ends a tr_wait from any thread. */
void tr_wake(struct tr_loop *l);
/* Writes what the shard has for its clients, closes what is finished. Of the connections that have only events, it may
 * stop after `watchers`, and returns false if any are left. */
bool tr_flush(struct tr_loop *l, uint32_t watchers);
/* The same for a few connections, from another thread, while the loop's is in tr_wait and `begin` would not return.
 * False if something is left for tr_flush. */
bool tr_flush_inline(struct tr_loop *l);
/* Asks the kernel about a connection's client. */
struct srv_socket tr_probe_socket(const struct srv_conn *c);
/* Reads and accepts nothing any more. */
void tr_quiesce(struct tr_loop *l);

#endif
