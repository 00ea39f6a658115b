/* --auth-file, the SASL options and their environment variables; and keeping passwords out of process lists. */
#ifndef PANDO_LOGIN_OPTIONS_H
#define PANDO_LOGIN_OPTIONS_H

#include "common/pki/secret.h"
#include "tools/pando/cli/app.h"

/* One set of login options, and the secrets that they name. */
struct login {
	const char *given[OPTS_MAX]; /* by the row of the global option; NULL: not given */
	bool of_source;              /* they are --source-* options, which have no variables */
	bool uses_sasl;              /* known after login_apply */
	bool client_reads_auth;      /* the last client of login_apply needs no pando_add_auth */
	const char *sasl_user;       /* with uses_sasl; NULL for Kerberos */
	const char *service;         /* with Kerberos: SERVICE[/HOST], or NULL */
	struct secret auth, password;
};

/* Returns a copy of the command line to work with, and overwrites the passwords in the original. The
 * copy lasts until login_options_done. */
char **login_options_hide_passwords(int argc, char **argv);
/* Wipes what was read. */
void login_options_done(void);

/* Takes the options that were given. OK, or USAGE after a message. */
[[nodiscard]] int login_options_take(struct app *a, const struct call *c);

/* The login that the global options describe. */
struct login *login_options(void);

/* Sets up a new client's login, and *auth if that comes from a file. The client reads regular files again for each
 * connection; a pipe is read at the first call only. OK, or a status after a message. Main thread only. */
[[nodiscard]] int login_apply(
	struct app *a, struct login *login, const char **auth, struct pando *client);
/* Reads the file that this row's option or variable names, unless *secret has been read already. OK, or
 * USAGE after a message. */
[[nodiscard]] int login_read(
	struct app *a, const struct login *login, int row, struct secret *secret);
/* Wipes the login's secrets. */
void login_done(struct login *login);

/* Whether the client has stopped because its first login failed. */
bool login_failed(const struct login *login, struct pando *client);
/* Prints why the login failed. Returns NOT_ALLOWED. */
[[nodiscard]] int login_options_explain(struct app *a, struct pando *client);

#endif
