/* Inside of the connections between servers: pr.c has the loop, pr_conn.c one connection and its frames, pr_dial.c the
 * ways to the others, and what is sent on them, pr_tls.c handshakes and names in certificates. */
#ifndef PANDO_PR_INT_H
#define PANDO_PR_INT_H

#include <stdatomic.h>
#include <sys/epoll.h>
#include <sys/socket.h>

#include "daemon/base/window.h"
#include "daemon/net/tls/tls_handshaker.h"
#include "daemon/net/transport/pr.h"
#include "daemon/net/transport/pr_name.h"
#include "daemon/net/transport/pr_queue.h"
#include "daemon/os/os_socket.h"
#include "schema/runtime/rt_buf.h"
#include "schema/runtime/rt_list.h"
#include "schema/runtime/rt_rand.h"

enum {
	FRAME_HEADER_BYTES = 8,
	PEER_ADDRESSES = 8, /* of one name; the others are not tried */
	PR_TOLD = 32,
	PR_EVENTS = 64, /* of a round */
};
/* In a frame's length: it is no message, but says why the connection ends, in words. */
#define FRAME_REFUSAL (UINT32_C(1) << 31)

enum conn_state { CONN_DIALS, CONN_GREETS, CONN_OPEN, CONN_ENDED };

struct conn {
	struct rt_list link; /* pr.accepted; or pr.ended, where it waits for the end of the round */
	struct pr *pr;
	struct peer *peer; /* that was dialled; NULL for an accepted one */
	uint32_t from;     /* accepted and open: who said hello */
	uint64_t serial;   /* grows with each */
	enum conn_state state;
	int fd;
	struct tls_handshake *handshake; /* while another thread has the socket; in CONN_GREETS */
	struct tls_stream *tls;          /* NULL for a plain one */
	int64_t by_ms; /* to be open; then see conn_is_silent */
	int64_t calm_ms; /* when the kernel was last told not to answer each message */
	int64_t progress_ms; /* when the hook `receiving` was last called */
	struct os_socket_packets packets; /* as of the last pr_sample_loss */
	/* what was read and not handed out is [begin, end) */
	uint8_t *in;
	size_t in_cap, in_begin, in_end;
	char address[64];
};

/* What an administrator was told, so that it is not told again and again. */
struct told {
	int64_t at_ms;
	uint32_t crc;
	uint32_t peer;
};

enum peer_state { PEER_RESTS, PEER_NAMING, PEER_DIALS, PEER_OPEN };

struct peer {
	struct rt_list link;
	struct pr *pr;
	uint32_t id;
	bool gone;       /* until the end of the round */
	bool anew;       /* its connection is to be given up in the next pr_wait */
	bool moved;      /* has another address than the connection that is given up */
	bool overflowed; /* too much waited for it */
	enum peer_state state;
	struct conn *conn; /* in PEER_DIALS and PEER_OPEN */
	char *where;       /* as it was given */
	const char *place; /* in there: what is tried now */
	char *host, *port; /* of that */

	/* the attempt */
	struct pr_name *name; /* being looked up; may outlast an attempt */
	struct sockaddr_storage addresses[PEER_ADDRESSES];
	unsigned address_count, address_first, address_tried;
	bool at_once; /* it follows a break, at the same address; whether it is refused is told */
	int64_t knock_ms; /* when that one begins anew, if not even a kernel has answered; or INT64_MAX */
	bool only_refused; /* by every address up to now */
	int64_t began_ms;
	int64_t next_ms; /* in PEER_RESTS: of the next one; in PEER_NAMING: when old addresses do */
	int64_t pause_ms;   /* until the one after that */
	int64_t open_ms;    /* since when the way is open */
	bool open_at_once;  /* it was opened by an attempt at once */
	int64_t failing_ms; /* since when attempts fail; 0 for not */
	bool rejects;       /* see struct pr_status */
	bool answers;       /* the last attempt to connect succeeded, whatever came of it */
	bool told_away;     /* that it cannot be reached */
	struct rt_err reason;

	struct pr_queue out;
	bool blocked; /* the kernel takes no more for now */

	uint64_t sent_bytes, received_bytes, connects;
	struct window sent_packets, resent_packets, duplicate_packets;
	char address[64]; /* of the last attempt */
};

enum wake_state { PR_AWAKE, PR_ASLEEP, PR_WOKEN };

struct pr {
	struct pr_config config;
	int epoll_fd;
	int wake_fd; /* edge-triggered: nobody has to read it */
	int listen_fd;
	uint16_t port;
	bool accepting;
	atomic_int wake_state;
	struct epoll_event events[PR_EVENTS]; /* between pr_sleep and pr_work */
	int event_count;

	int64_t now_ms;   /* of this round */
	int64_t timer_ms; /* not later than what is due first */
	int64_t accept_again_ms;
	int64_t patience_ms; /* see pr_patience */
	uint64_t serial;
	uint8_t *hello; /* the whole frame; NULL before the first */
	size_t hello_bytes;

	struct rt_list peers;
	struct rt_list accepted;
	struct rt_list ended;
	struct tls_handshaker *accepts, *dials; /* NULL if that direction has no TLS */
	unsigned greeting; /* accepted, and not open yet */
	struct rt_rand rand;
	struct told told[PR_TOLD]; /* the newest */
	unsigned told_next;
};

static inline void pr_due(struct pr *p, int64_t ms)
{
	if (ms < p->timer_ms)
		p->timer_ms = ms;
}

/* How long a connection may take to open. */
static inline int64_t pr_connect_ms(const struct pr *p)
{
	return p->patience_ms > p->config.connect_ms ? p->patience_ms : p->config.connect_ms;
}

/* NULL when there is none, or none any more. */
struct peer *pr_find(const struct pr *p, uint32_t id);
/* Tells an administrator, unless the same was told within ten minutes, or very much in the last one. */
__attribute__((format(printf, 3, 4))) void pr_tell(
	struct pr *p, uint32_t peer, const char *fmt, ...);

/* Writes the 8 bytes before a message; word is its length, perhaps with FRAME_REFUSAL. */
void frame_head(uint8_t *head, uint32_t word, const void *message);

/* A connection of this socket, which it owns; in pr.accepted unless it is a peer's. CONN_ENDED, and errno, when the
 * kernel refuses to watch it. */
struct conn *conn_new(struct pr *p, int fd, struct peer *peer, const struct sockaddr_storage *to);
/* Closes it; the struct lives until the end of the round. */
void conn_end(struct conn *c);
/* Which events its socket is asked for. */
void conn_want(struct conn *c, uint32_t events);
/* Sends this server's hello; false (and errno) when that is not possible. */
bool conn_greet(struct conn *c);
/* Tells the other server why, in words, and ends the connection. */
void conn_refuse(struct conn *c, const char *why);
/* It broke, or said what cannot be right. reason NULL: nothing that anybody has to know. */
void conn_failed(struct conn *c, int error, const char *reason);
/* Reads once, and hands out what is whole. */
void conn_read(struct conn *c);
/* Sets the kernel's timeout, as the connection's state and the patience ask. */
void conn_limit_silence(const struct conn *c);
/* Of an open, dialled one: whether the other kernel has stopped answering. Sets by_ms to when to ask again. */
bool conn_is_silent(struct conn *c);
/* "1.2.3.4" or, with_port, "1.2.3.4:5"; IPv6 in brackets then. */
void conn_address(const struct sockaddr_storage *a, bool with_port, char *ret, size_t room);

/* Starts the handshake threads that the configuration needs: 0 or an error of tls_handshaker_new. */
int pr_tls_start(struct pr *p, struct rt_err *ret_err);
/* Ends them, after all connections have ended. */
void pr_tls_stop(struct pr *p);
/* Goes on with the connections whose handshakes are over. */
void pr_tls_work(struct pr *p);
/* Hands the socket over for a handshake, if its direction has TLS; c->by_ms must be set. */
bool conn_begin_tls(struct conn *c);
/* Whether an accepted connection may be from the server that its hello names. Counts a refusal. */
bool conn_is_authentic(struct conn *c, struct rt_slice hello, struct rt_err *ret_err);

/* The host of the first "host:port" in a list with commas, without brackets. */
struct rt_slice peer_host_of(const char *place);
void peer_free(struct peer *e);
/* A new address: splits it and lets go of what is known about the old one. */
void peer_move(struct peer *e, const char *where);
/* What is due by now. */
void peer_timers(struct peer *e);
/* Its name may be known. */
void peer_named(struct peer *e);
/* Events of the connection that was dialled. */
void peer_event(struct peer *e, uint32_t events);
/* Its connection broke (or could not be made). error: errno's, or 0; reason in e->reason. */
void peer_broke(struct peer *e, int error);
/* An answer to the hello. */
void peer_greeted(struct peer *e, struct rt_slice hello);
/* Sends what may be sent. */
void peer_flush(struct peer *e);

#endif
