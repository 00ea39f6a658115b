/* Four-letter words: what servers say about themselves, each asked on a connection of its own, all at once. */
#ifndef PANDO_FOUR_H
#define PANDO_FOUR_H

#include <sys/socket.h>

#include "tools/pando/cli/app.h"
#include "tools/pando/lib/four_code.h"

struct four {
	char server[300]; /* HOST:PORT as given, or ADDRESS:PORT if the host has several */
	struct rt_buf
		answer; /* ends with a zero, which its length does not count; empty: see trouble */
	char trouble[200];
	bool silent;      /* it was waited for in vain */
	enum word_code code; /* of the answer, also if that was a refusal */
	bool has_expired_certificate; /* one of the two sides */
	bool wants_login;             /* it is to be asked again with one */
	bool takes_own;               /* the caller's own sessions will do for an answer */
	const char *path;             /* that the word is about, or NULL */
	struct word_session *session; /* while it is asked again with a login, or NULL */
	int64_t session_id;           /* of that; 0: none */
	int fd;
	struct tls_stream *tls; /* of fd, or NULL */
	bool reached;           /* it accepted the connection */
	struct four_target {
		int item;       /* of a->servers */
		char host[300]; /* what its certificate must name */
		int lookup_err;
		struct sockaddr_storage address;
		socklen_t len;
	} to;
	bool last; /* of its array */
};

/* Asks each address of a->servers. before: the answers to another word, or NULL; then the same servers are asked, in
 * the same order, and who was silent is not waited for again.
 * A server whose roles refuse the word is asked again with the command's login, if there is one. So is a server
 * that requires a login.
 * OK, or the status of app_error; *ret_servers is for four_done either way. */
int four_ask(struct app *a, const char *word, const struct four *before, struct four **ret_servers,
	int *ret_n);
/* Like four_ask, for cons with what the user may see: with its login, if it has one, and without the right m only its
 * own sessions, which its code then says. */
int four_ask_sessions(struct app *a, const struct four *before, struct four **ret_servers, int *ret_n);
/* The same for hses. Any answer that is not empty has those of the whole ensemble. */
int four_ask_http_sessions(
	struct app *a, const struct four *before, struct four **ret_servers, int *ret_n);
/* Like four_ask, for a word about a path. That always takes a session, with the login if there is one. */
int four_ask_about(
	struct app *a, const char *word, const char *path, struct four **ret_servers, int *ret_n);
/* The addresses that four_ask would ask, for four_done. It asks only if they are of both families. */
int four_find(struct app *a, struct four **ret_servers, int *ret_n);
/* Like four_ask, for srvr or mntr. A server that replies only that it is not serving is then asked diag,
 * whose reply, if there is one, takes the place of the first. */
int four_ask_figures(struct app *a, const char *word, const struct four *before,
	struct four **ret_servers, int *ret_n);
/* For a word whose answer depends on who asks: replaces each answer with the one that the user's login gets, if there
 * is a login and the server takes it. */
int four_repeat_with_login(struct app *a, const char *word, struct four *servers);
static inline bool four_not_serving(const struct four *f) { return f->code == WORD_CODE_NOT_SERVING; }
static inline bool four_not_listed(const struct four *f) { return f->code == WORD_CODE_NOT_LISTED; }
void four_done(struct four *servers, int n);

/* The text behind `key` and separators at the beginning of a line; "" without such a line. Cut to size. */
void four_field(const struct four *f, const char *key, char *ret, size_t size);
double four_number(const struct four *f, const char *key);

/* The values of zk_pando_link_N_state. */
enum { LINK_UP, LINK_CONNECTING, LINK_DOWN };
/* The metric zk_pando_link_ID_`what`. It is 0, and so LINK_UP, if it is missing. */
int64_t four_link(const struct four *f, int id, const char *what);

#endif
