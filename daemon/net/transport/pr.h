/* The connections between the servers of an ensemble: messages of schema/peer.def, in order, each whole or not at all.
 *
 * Every server dials every other one and sends on the connection that it made; what it accepted it only reads. So
 * nobody has to agree on who calls, and each side sees by itself when its own way to the other is broken. The first
 * frame each way is a hello (peer.def), which the driver writes and judges. A frame is a u32 length, the message's
 * CRC-32C (begun with the length), and the message. With the length's highest bit set it is no message but says, in
 * words, why the sender refuses the other's hello.
 *
 *     p = pr_new(&config)                     listens
 *     pr_hello(p, bytes); pr_peer(p, 2, "b:2888"); ...
 *     for (;;) {
 *             pr_wait(p, until_ms)            connects, accepts, reads; calls the hooks
 *             ... pr_send(p, to, bytes) ...
 *             pr_flush(p)                     one write for each connection
 *     }
 *
 * What is sent to a server that is not connected is dropped, and so is what a broken connection had not delivered:
 * the hook `connected` says when a way begins, empty. Names are resolved again at every attempt, never in the way of
 * others (by a thread of its own); only the attempt right after a break goes where the connection went. Attempts begin
 * 50 ms after each other at first, then up to 1 s, with jitter; at once when that server has just connected to this
 * one. A machine that went away without a word is noticed after 2 s when there was something to send, else after 3;
 * once it is back, within 1 s. Behind a proxy it is not: see pr_redial.
 *
 * With TLS the frames are the same, inside it. Handshakes run on two other threads, one for each direction, so that
 * callers cannot delay this server's own attempts. No hook hears a hello before its sender is authenticated.
 *
 * One thread at a time, but for pr_wake and pr_sleep. What a peer sends is input: what cannot be right ends its
 * connection, with a reason. */
#ifndef PANDO_PR_H
#define PANDO_PR_H

#include <stdbool.h>
#include <stdint.h>

#include "daemon/base/member.h"
#include "daemon/net/tls/tls_context.h"
#include "schema/runtime/rt_codec.h"
#include "schema/runtime/rt_err.h"

struct pr;

#define PR_HELLO_BYTES (16u << 10) /* of a hello at most */

struct pr_hooks {
	void *arg;
	/* A hello came: from the server that was dialled (its number in `dialled`), or on an accepted connection
	 * (MEMBER_ID_NONE). True: go on; *ret_from is who it is. False: the connection ends; the reason in
	 * *ret_err is told to `trouble`, rarely enough, and to the other server; PANDO_EAGAIN, of an accepted one:
	 * to nobody, it may be right when it comes again. */
	bool (*hello)(void *arg, uint32_t dialled, struct rt_slice hello, uint32_t *ret_from,
		struct rt_err *ret_err);
	/* The way to a server is open. */
	void (*connected)(void *arg, uint32_t to);
	/* It broke. refused: and the one attempt that was made at once to connect again was refused or reset, as by a
	 * closed port or a firewall. That is told once for each broken connection; the hook may be called twice. */
	void (*lost)(void *arg, uint32_t to, bool refused);
	/* A message, valid during the call. `from` is who said hello on that connection; what the message says of its
	 * sender is the driver's to compare. */
	void (*received)(void *arg, uint32_t from, struct rt_slice message);
	/* Something that an administrator should know: a server that cannot be reached for 5 s, or refuses this
	 * one or is refused, a frame that cannot be right. The same again after ten minutes. peer: 0 when that
	 * is not known. */
	void (*trouble)(void *arg, uint32_t peer, const char *text);
	/* Part of a message has arrived. Its sender is alive, although the heartbeats behind that message are
	 * delayed. Called at most every 20 ms for each server; may be NULL. */
	void (*receiving)(void *arg, uint32_t from);
};

/* Zeroed: no TLS. */
struct pr_tls {
	struct tls_context *context; /* outlives the transport */
	bool dial;                   /* this server's own connections use it */
	bool accept_plain;           /* others need not */
	/* Which server a hello claims to be from, without believing it; false if it is no hello. */
	bool (*sender)(struct rt_slice hello, uint32_t *ret_id);
	/* That server's "host:port" in the configuration, or NULL; arg is that of the hooks. */
	const char *(*configured)(void *arg, uint32_t id);
};

struct pr_config {
	uint32_t server_id;
	const char *host;     /* to listen at; NULL: all addresses */
	uint16_t port;        /* 0: the kernel chooses */
	uint32_t frame_bytes; /* of a message that is taken; a longer one ends its connection */
	/* Of small messages queued for one server; above it the connection is dropped and made again. Large messages
	 * are counted separately, and may add two of frame_bytes. */
	uint32_t queue_bytes;
	int64_t connect_ms; /* patience of one attempt, the hello included; and with who connects and says none */
	struct pr_tls tls;
	struct pr_hooks
		hooks; /* only called within pr_wait or pr_work; they may call all of this but those and pr_free */
};

/* 0; PANDO_EBUSY (port taken), PANDO_EACCES, PANDO_EINVAL (no such name), PANDO_EIO, PANDO_ELIMIT. */
__attribute__((warn_unused_result)) int pr_new(
	const struct pr_config *config, struct pr **ret, struct rt_err *ret_err);
/* Closes what is open. NULL is fine. */
void pr_free(struct pr *p);
/* That it really listens at. */
uint16_t pr_port(const struct pr *p);

/* What this server says from the next connection on; copied, at most PR_HELLO_BYTES. Nothing is dialled or accepted
 * before the first one. With `again`, connections that were made before are made anew. */
void pr_hello(struct pr *p, struct rt_slice hello, bool again);

/* A server to keep a connection to, or its new address ("host:port", "[v6]:port"); several, separated by commas, are
 * tried in turn: its hello says who it is. NULL: none any more, connections from it are closed as well, and no hook
 * tells of it. The same address again changes nothing. */
void pr_peer(struct pr *p, uint32_t id, const char *address);

/* Gives up the open connection to that server, and dials again. both_ways: closes the one from it too. */
void pr_redial(struct pr *p, uint32_t id, bool both_ways);

/* For slow networks: waits at least this long for a connection to open, and for what was sent to be acknowledged.
 * Applies to open connections too. It never shortens connect_ms, or the times above. */
void pr_patience(struct pr *p, int64_t ms);

/* Whether the way to it is open. */
bool pr_connected(const struct pr *p, uint32_t id);

/* A message, not empty, copied. It leaves with the next pr_flush, behind those that were given for the same server
 * earlier. */
void pr_send(struct pr *p, uint32_t to, struct rt_slice message);
/* Memory that is lent to the transport, which calls release(owner) when it no longer needs it. */
struct pr_shared {
	struct rt_slice bytes;
	void (*release)(void *owner);
	void *owner;
};
/* Like pr_send, for a message that consists of `head`, which is copied, and a non-empty body, which is not. The body is
 * always released, possibly before this returns. */
void pr_send_shared(struct pr *p, uint32_t to, struct rt_slice head, const struct pr_shared *body);
void pr_flush(struct pr *p);

/* Waits for something to happen, at most until then (a time of run_now_ms; INT64_MAX: for ever), and handles
 * what there is. May come back without anything that the caller sees. */
void pr_wait(struct pr *p, int64_t until_ms);
/* The same in parts, for who lets other threads send meanwhile: pr_sleep, until pr_due_ms at the latest, then pr_work.
 * Only pr_sleep may overlap with other calls, which may move pr_due_ms. */
int64_t pr_due_ms(const struct pr *p);
void pr_sleep(struct pr *p, int64_t until_ms);
void pr_work(struct pr *p);
/* Ends a pr_wait, the present or the next one; from any thread. */
void pr_wake(struct pr *p);

struct pr_status {
	bool connected;
	bool answers; /* something listens there, though it may not have said who it is yet */
	/* Since the way to it was last open, it has refused this server's hello, or TLS between the two has failed. */
	bool rejects;
	uint64_t queued_bytes;
	uint64_t sent_bytes, received_bytes; /* since the start */
	uint64_t connects;
	char address[96]; /* of the last attempt */
};
/* False when there is no peer of that number. */
bool pr_status(const struct pr *p, uint32_t id, struct pr_status *ret);

struct pr_loss {
	uint64_t sent_packets, lost_packets;
};
/* What was sent to that server in the last minute; zeros if it is unknown. Call it about once a second. */
struct pr_loss pr_sample_loss(struct pr *p, uint32_t id, int64_t now_ms);

#endif
