/* --auth-file, the SASL options and their environment variables; and keeping passwords out of process lists. */
#ifndef PANDO_LOGIN_OPTIONS_H
#define PANDO_LOGIN_OPTIONS_H

#include "tools/pando/app.h"

/* Returns a copy of the command line to work with, and overwrites the passwords in the original. The
 * copy lasts until login_options_done. */
char **login_options_hide_passwords(int argc, char **argv);
/* Wipes what was read. */
void login_options_done(void);

/* Takes the options that were given. OK, or USAGE after a message. */
int login_options_take(struct app *a, const struct call *c);

/* Sets up a new client's SASL login, and a->auth if that comes from a file. Files are read at the first
 * call only, so they may be pipes. OK, or a status after a message. Main thread only. */
int login_options_apply(struct app *a, struct pando *client);

/* Whether the client has stopped because its SASL login failed. */
bool login_options_failed(struct pando *client);
/* Says why. Returns NOT_ALLOWED. */
int login_options_explain(struct app *a, struct pando *client);

#endif
