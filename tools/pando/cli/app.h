/* One run of the command, or of the shell: where it prints, whom it talks to, how it waits and how it fails.
 *
 * There is one thread. Requests are made in libpando's asynchronous form, and whoever has to wait calls app_turn,
 * which lets the clients work. So Ctrl-C ends every wait, events are shown while the shell has its prompt, and
 * thousands of requests can be on the way. For a single request there is `ask`. */
#ifndef PANDO_APP_H
#define PANDO_APP_H

#include <pando/pando.h>

#include "tools/pando/cli/cmd.h"
#include "tools/pando/cli/out.h"

/* A client and what is known of its connection. */
struct link {
	struct pando *client; /* NULL: none */
	char *servers;
	bool up;               /* a server answers */
	int64_t down_since_ms; /* on app_now's clock, while not up */
	struct app *app;
	struct source *source; /* its own credentials; NULL: those of the global options */
	struct link *
		lanes; /* LINK_LANES more to the same servers, once app_lane has made them, or NULL */
	struct keyspaces *keyspaces; /* once keyspaces_load has read them, or NULL */
	unsigned turn; /* whose is next */
	bool has_expired; /* in this turn */
	bool spare;    /* a lane that was never up: nothing waits for it */
};
enum { LINK_LANES = 11 };

struct app {
	struct out out;      /* standard output: results */
	struct out err;      /* standard error: what went wrong, and progress */
	const char *servers; /* HOST:PORT[,...][/chroot] */
	const char *auth;    /* SCHEME:ID, or NULL */
	const char *keyring; /* from --keyring, outside the shell's lines; or NULL */
	int64_t timeout_ms;  /* how long to wait for a server */
	int64_t connect_ms;  /* the limit that the command's --wait puts on connecting; 0: none */
	int64_t began_ms;    /* when the command began, on app_now's clock */
	int64_t session_ms;  /* how long servers keep a session that they do not hear of */
	bool check_session; /* --session was given, and not yet compared with what a server grants */
	bool linearizable;  /* every command; else those that are told so */
	bool read_only;     /* a server that can only read will do */
	const char *doing;  /* the command that runs, for messages */
	const char *hint;   /* what to do when it is interrupted, or NULL */
	struct link main;   /* the servers that -s names */
	struct link other;  /* a second tree, for commands that copy */
	struct shell *shell;  /* NULL: no shell */
	struct lines *script; /* what the shell has read from standard input, or NULL */
	char *own_servers;    /* what servers points to after the shell's `connect` */
	/* The shell's current node. NULL where relative paths are errors: outside it, and in a script before a cd. */
	char *cwd;
	char *own_auth;       /* and auth after its `addauth` */
	bool progress; /* a line on err shows how far it is: it goes before anything else is said there */
	bool idle;         /* nobody waits for the servers: they may be away as long as they like */
	bool is_unparsed; /* the last command line could not be read */
	bool is_quiet;     /* a lock command's -q */
	bool is_probing; /* the command can do without the session that it is opening */
	bool has_reported_wait; /* see app_report_wait */
	bool mute_watches; /* printwatches off */
	struct source *source;  /* the credentials of `other`, if it has its own; else NULL */
	struct {
		enum status status; /* OK: none */
		char text[1200];
	} error; /* see app_error */
	struct prefetch *prefetched; /* see history_prefetch */
	struct waiter *waiters; /* watches that the shell keeps */
};

/* call_parse, and paths are made as servers take them: without a slash at the end, and absolute. Relative ones
 * begin at cwd, or are errors if that is NULL. 0, or -1 with c->error set. */
int app_parse(struct call *c, const char *cwd, char *const *words, int n);

/* Takes over the global options that were given. OK, or USAGE after a message. */
int app_globals(struct app *a, const struct call *c);

/* --- failing --- */

/* Says what is wrong and what to do about it, on standard error, in the form that -o asks for. Returns status. */
__attribute__((format(printf, 3, 4))) int app_fail(
	struct app *a, enum status status, const char *fmt, ...);

/* Prints a warning in the same form. */
__attribute__((format(printf, 2, 3))) void app_warn(struct app *a, const char *fmt, ...);

/* The same for news that is no cause for concern. Only JSON, which has no other key for it, calls it a warning. */
__attribute__((format(printf, 2, 3))) void app_note(struct app *a, const char *fmt, ...);

/* A helper prints no error, since only its caller knows whether it matters. It returns the status of app_error, which
 * keeps the message. A caller that can do without the answer calls app_forget at once. Any other just passes the status
 * on, or goes on: app_report prints the message before the command next waits, asks, says something or ends. */
__attribute__((format(printf, 3, 4))) int app_error(
	struct app *a, enum status status, const char *fmt, ...);
void app_forget(struct app *a);
void app_report(struct app *a);
/* Passes on a status after which the command has to stop. It forgets any other, and returns OK. */
[[nodiscard]] int app_optional(struct app *a, int status);

/* app_fail for an enum pando_result that a request about path (may be NULL) ended with. */
int app_refused(struct app *a, int result, const char *path);
/* The same with app_error. */
int app_refusal(struct app *a, int result, const char *path);
/* app_refused for a request to create or delete path: the ACL that forbids it is that of the node above. */
int app_refused_place(struct app *a, int result, const char *path);
/* app_refusal for a listing without a watch, where the only limit is the size of the reply. */
int app_refused_listing(struct app *a, int result, const char *path);
/* The exit status that belongs to a result. */
enum status status_of(int result);
/* What a result means for a node, and the remedy, in words. */
void text_of_result(const struct app *a, int result, const char *path, char *ret, size_t size);

/* --- clients --- */

/* Opens a session with the servers, unless there is one, and waits for it. OK, or the status of app_error. */
int app_open(struct app *a, struct link *l, const char *servers);
/* While a client connects: says once for each command that this takes long. Returns the milliseconds until that is
 * due, or -1. */
int app_report_wait(struct app *a, struct pando *client, int64_t since_ms);
/* Whether its server is pandod rather than ZooKeeper. */
bool link_is_pandod(struct link *l);
/* Its chroot, or "" for none. Lives as long as the link. */
const char *link_chroot(const struct link *l);
/* The same within HOST:PORT[,...][/chroot]. */
const char *servers_chroot(const char *servers);
/* A client for the next of very many reads that need no order among them: the link's own, or with a ZooKeeper,
 * which takes one request at a time from a connection, one of several. None of them shows an older tree than the
 * link's own did when they were made. They are there until the command ends. */
struct pando *app_lane(struct link *l);
/* Ends them sooner; app_lane then makes new ones. */
void app_close_lanes(struct link *l);
/* Ends the session in order. Fine without one. */
void app_close(struct link *l);
/* A client for these servers, not started yet; NULL when there is none. OK, or a status after a message. */
int app_client(struct app *a, const char *servers, struct pando **ret);
/* Warns, once, if this connected client was granted another session timeout than --session asked for. */
void app_check_session(struct app *a, struct pando *client);
/* Who --auth says that this is: a scheme, and an id, which is NULL when it says nothing or the last client of
 * app_client logs in by itself. OK, or a status after a message. */
enum { SCHEME_SIZE = 64 };
int app_identity(struct app *a, char ret_scheme[SCHEME_SIZE], const char **ret_id);

/* --- waiting --- */

/* A monotonic clock. */
int64_t app_now(void);
/* Milliseconds since 1970, by this machine's clock. */
int64_t app_wall_ms(void);

/* Lets the clients work until something has happened, or for timeout_ms (-1: any time). fd: returns as soon as it
 * is readable, too (-1: none). OK; INTERRUPTED after Ctrl-C or SIGTERM; NO_SERVER when one has been away for
 * longer than a->timeout_ms; NOT_ALLOWED while servers refuse the login. Says nothing: app_stopped does. */
int app_turn(struct app *a, int timeout_ms, int fd);

/* What connecting has left of a --wait, but enough for a first attempt. 0 and -1 stay as they are. */
int64_t app_wait_left(const struct app *a, int64_t wait_ms);

/* Whether a read from fd would return at once. */
bool app_readable(int fd);

/* Says why app_turn ended a wait, and returns its status. */
int app_stopped(struct app *a, int status);
/* The same with app_error. */
int app_stop_error(struct app *a, int status);

/* Whether Ctrl-C was pressed, or SIGTERM came, since the last app_calm. Until app_catch they end the process, as
 * usual; then a command ends in order, and nothing of it stays in the tree. SIGHUP counts as SIGTERM. */
bool app_interrupted(void);
void app_calm(void);
void app_catch(void);
/* Whether it was SIGTERM, or another signal that asks the process to exit, ever. */
bool app_told_to_end(void);
/* Records such a signal. Async-signal-safe. */
void app_request_stop(int sig);

/* Records which signals are ignored, before any handler is installed; and whether this one was. */
void app_note_signals(void);
bool app_ignored_at_start(int sig);

/* A shell goes on with its script after Ctrl-C unless the command dies of SIGINT. So app_exit_status does that
 * instead of returning 130, if the signal came from the terminal or app_pass_interrupt_on was called. */
void app_pass_interrupt_on(void);
int app_exit_status(int status);

/* One request that is waited for:
 *
 *     struct ask *k = ask_new();
 *     int r = ask_wait(a, k, pando_get_async(a->main.client, path, NULL, 0, ask_done, k), path);
 *     if (r == OK)
 *             ... k->reply->data ...
 *     ask_free(k);
 *
 * ask_wait returns OK, or the status of app_error. With quiet set before it, what the server refuses has no message;
 * k->result has it. */
struct ask {
	const struct pando_reply
		*reply; /* a copy, until ask_free; nothing is in it before the answer */
	int result;     /* enum pando_result */
	bool quiet;
	bool answered;
	bool left; /* nobody waits any more */
	struct pando_reply *copy;
};

struct ask *ask_new(void);
struct ask *ask_new_quiet(void);
void ask_done(struct pando *c, const struct pando_reply *reply, void *k);
/* For a request that is waited for later: notes whether it was accepted, so that ask_wait can be given PANDO_OK. */
struct ask *ask_sent(struct ask *k, int accepted);
int ask_wait(struct app *a, struct ask *k, int accepted, const char *path);
/* As ask_wait, for a read of the node's ACL. */
int ask_acl(struct app *a, struct ask *k, struct link *l, const char *path);
void ask_free(struct ask *k);
/* After ask_wait: whether a write may or may not have been applied. */
static inline bool ask_is_in_doubt(const struct ask *k) { return !k->answered || k->result == PANDO_UNKNOWN; }

#endif
