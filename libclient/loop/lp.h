/* The client's input and output: sockets, the names of servers, the clock; it drives the machine of
 * libclient/core. Everything here is for one thread at a time, but lp_wake, lp_now_ms and the texts.
 *
 *     for (;;) {
 *             lp_turn(lp, cl);        all that there is to do, without waiting
 *             lp_set_timer(lp, cl);
 *             lp_wait(lp, -1);
 *     }
 *
 * All that can wake the client is behind one descriptor (lp->poll_fd): the sockets, a wake-up from other
 * threads and a timer. */
#ifndef PANDO_LIBCLIENT_LP_H
#define PANDO_LIBCLIENT_LP_H

#include <pthread.h>
#include <sys/socket.h>

#include "common/pki/file_task.h"
#include "libclient/core/cl.h"
#include "libclient/loop/lp_secret.h"
#include "libclient/tls/tls_connect.h"

enum { LP_ADDRESSES_MAX = 16, LP_TEXT_BYTES = 600 };

/* How the latest attempt at an address ended. */
enum lp_failure { LP_NO_FAILURE, LP_UNREACHABLE, LP_BROKEN, LP_DECLINED, LP_TLS_REJECTED };

struct lp_address {
	struct sockaddr_storage to;
	socklen_t len;
	enum lp_failure failure;
};

/* An item of the connection string. */
struct lp_server {
	const char *host;
	const char *port;
	bool numeric;
	bool rejected; /* by TLS, at all of its addresses that can be reached */
	struct lp_address address[LP_ADDRESSES_MAX]; /* from the last lookup that succeeded */
	uint32_t addresses;
	struct lp_job *lookup;
	int lookup_err; /* of the last one */
};

/* The connection in one of the machine's slots. */
struct lp_link {
	uint32_t id; /* that the machine last asked for */
	int sock;
	struct tls_stream *tls; /* of sock */
	bool connecting, open;
	bool securing;   /* open, and in the TLS handshake */
	bool is_late;    /* and reported as such */
	bool readable;   /* there may be bytes to receive */
	bool wants_room; /* poll_fd is watching the socket for EPOLLOUT */
	bool blocked;    /* the socket takes no more: waiting for room */
	uint32_t server, address; /* that it is about */
	bool is_outdated;         /* the name has lost the address that was dialled */
	bool resolving;           /* it waits for that server's lookup, */
	int64_t resolve_until_ms; /* and then makes do with the old address */
	char peer[64];            /* the address that was dialled, as text */
};

struct lp {
	struct lp_server *servers;
	uint32_t servers_count;
	char *names; /* what they point into */

	int poll_fd, wake_fd, timer_fd;
	struct tls_config *tls_config; /* owned; NULL for plain connections */
	uint32_t rejections;           /* servers that are `rejected`; other threads read it */
	int64_t certificate_refused_ms; /* since when all of them refuse the client's; or 0 */
	bool certificate_is_refused;    /* for CL_REFUSAL_MS; other threads read it */
	bool inherited;   /* this is the child of a fork, and the parent still uses all this */
	int64_t timer_ms; /* for when it is set; INT64_MAX: not */
	struct lp_link links[CL_LINKS];
	uint32_t links_used;     /* the slots from here on have never had a connection */
	uint32_t links_version;  /* that the links follow */
	struct lp_link *current; /* that received last, and so carries any login; or NULL */
	bool failed;             /* some address has a failure */
	struct lp_job *probe;
	struct lp_credentials *credentials; /* owned; NULL without SASL */
	struct lp_secret *sasl_password, *identity; /* owned; NULL unless they come from files */
	struct lp_rotation {
		struct lp_job *proof; /* of the identity in the file, or NULL */
		int64_t look_ms;      /* when the file is read next, or a login stops waiting; or 0 */
		int64_t retry_ms, pause_ms;
		bool is_pandod;  /* the server of the latest session */
		int32_t timeout_ms; /* of that session */
		char name[300];     /* SCHEME:NAME: of the connection's login */
		bool is_awaited; /* a login waits for the proof */
		bool should_move; /* to a new connection, once this one's requests are answered */
	} rotation;
	struct file_task *tls_reload;           /* the latest, or NULL */
	struct lp_exchange *exchange;       /* of this connection's login */
	bool login_starved;                 /* of memory or a thread */

	/* Is told of each failed connection or login. */
	void (*on_failure)(void *arg, const char *text);
	void *failure_arg;

	pthread_mutex_t text_lock;
	char server_text[LP_TEXT_BYTES];
	char trouble[LP_TEXT_BYTES];
	enum pando_reason reason; /* of that; atomic */
};

/* HOST:PORT[,...][/CHROOT]. PANDO_INVALID, PANDO_NO_MEMORY, PANDO_SYSTEM. *ret_chroot points into lp->names.
 * */
int lp_init(struct lp *lp, const char *servers, const char **ret_chroot);
void lp_done(struct lp *lp);
/* Closes the descriptors, and leaves the memory alone. */
void lp_close_fds(struct lp *lp);

/* A copy of fd that is closed on exec and is not 0, 1 or 2: a program that has closed those may still
 * print to them, or replace them. -1 with errno. */
int lp_fd_copy(int fd);
/* The same for a new descriptor, or -1, which it takes over. */
int lp_fd_adopt(int fd);

/* Postpones the calling thread's cancellation to after the enclosing block. It would leave a mutex
 * locked, or the client's thread with a pointer into a dead stack. */
#define LP_NO_CANCEL()                                                                             \
	__attribute__((cleanup(lp_cancel_restore))) int cancel_state;                              \
	pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &cancel_state)
static inline void lp_cancel_restore(const int *state) { pthread_setcancelstate(*state, NULL); }

/* Milliseconds on a clock that goes on while the machine sleeps: a session does not sleep either. */
int64_t lp_now_ms(void);

void lp_turn(struct lp *lp, struct cl *cl);
/* How long lp_wait may wait; -1 for ever. */
int lp_pause_ms(const struct lp *lp, const struct cl *cl);
void lp_wait(struct lp *lp, int timeout_ms);
/* Makes poll_fd readable in time. Unlike the timeout of a wait, this counts a suspend of the machine. */
void lp_set_timer(struct lp *lp, const struct cl *cl);
/* Ends a wait, now or the next one. Any thread. */
void lp_wake(const struct lp *lp);

/* Sends what cl_close has left, and waits until the server has read it, for so long at most. */
void lp_last_words(struct lp *lp, struct cl *cl, int patience_ms);

/* Text that other threads may read: parts, one behind the other, up to a NULL. */
void lp_say(struct lp *lp, char *text, ...) __attribute__((sentinel));
void lp_set_trouble(struct lp *lp, enum pando_reason reason, const char *text);

/* The part of lp_init that reads the text (lp_servers.c); lp_done also frees what a failed one has left. */
int lp_servers_parse(struct lp *lp, const char *text, const char **ret_chroot);

/* --- addresses (lp_names.c) */

/* Reads those that need no name server. */
void lp_names_init(struct lp *lp);
/* What the machine's server of that number is: an index of lp->servers, and one of its addresses. */
uint32_t lp_names_locate(const struct lp *lp, uint32_t number, uint32_t *ret_address);
/* Looks up that server's name again, and all that never were. True if this has started the former. */
bool lp_names_refresh(struct lp *lp, uint32_t server);
/* Takes the results of finished lookups, and keeps the links and the machine in step. */
void lp_names_follow(struct lp *lp, struct cl *cl);

/* --- logins (lp_login.c) */

/* A cl_config's login_fn; arg is the lp. */
void lp_login_event(void *arg, int result, const struct rt_slice *challenge);
/* Its identity_fn. */
const char *lp_identity_event(void *arg, int result);
/* Tells the machine of a step that is done. Only while it still wants this connection. */
void lp_login_follow(struct lp *lp, struct cl *cl);
void lp_login_cancel(struct lp *lp);

/* --- a changed password (lp_rotation.c) */

/* The identity for a login. NULL if the file has changed: then lp_rotation_follow supplies it, after a proof. */
const char *lp_rotation_identity(struct lp *lp);
/* Lets the next login take the file's. */
void lp_rotation_forget(struct lp *lp);
/* Reads the file if that is due, and proves and adopts a change. */
void lp_rotation_follow(struct lp *lp, struct cl *cl);

/* --- what blocks, in a thread of its own (lp_job.c) */

struct lp_job {
	int refs; /* the client's and the thread's: whoever is last frees it */
	bool done;
	int wake_fd; /* a copy, since the client may be gone */
	bool probe;  /* ask the server, instead of looking up its name */
	bool has_succeeded;
	bool is_account; /* the identity that was accepted is an account's, whose password can be revoked */
	bool is_foreign; /* it is of another account than `earlier`, so asking again is of no use */
	char *identity; /* SCHEME:ID, for a probe of whether it accepts that; empty for whether it can write */
	char *earlier;  /* unless it is empty, the probe also asks whether this identity is of the same account */
	struct tls_config *tls_config; /* a reference, for the probe */
	int err; /* of getaddrinfo */
	struct lp_address address[LP_ADDRESSES_MAX];
	uint32_t addresses;
	char *port;
	char host[];
};

/* A lookup, or a probe of that address. NULL without memory or a thread. */
struct lp_job *lp_job_new(const struct lp *lp, const struct lp_server *server,
	const struct lp_address *probe, const char *identity, const char *earlier);
/* Runs a probe, and returns its answer. */
bool lp_ask(struct lp_job *job);
bool lp_job_done(const struct lp_job *job);
/* Also while it runs. NULL is fine. */
void lp_job_free(struct lp_job *job);
/* Looks up without a name server: 0, or an error of getaddrinfo when host is a name. */
int lp_look_up(const char *host, const char *port, bool numeric, struct lp_address *ret,
	uint32_t *ret_count);

#endif
