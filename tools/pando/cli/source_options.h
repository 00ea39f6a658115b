/* The --source-* options of `pando import`: credentials for the source that are not the destination's. */
#ifndef PANDO_SOURCE_OPTIONS_H
#define PANDO_SOURCE_OPTIONS_H

#include "tools/pando/cli/login_options.h"

struct source {
	struct login login;
	const char *auth; /* SCHEME:ID, or NULL */
	bool uses_tls;
	struct secret key_password;
};

/* Opens a->other. If the call has any of these options, the link uses them and no other credentials. OK, or a status
 * after a message. source_close must follow in either case, and *ret must last until then. */
[[nodiscard]] int source_open(
	struct app *a, const struct call *c, const char *servers, struct source *ret);
/* Closes a->other, and wipes what was read. */
void source_close(struct app *a, struct source *source);

/* Sets up a new client's TLS and login. OK, or a status after a message. */
[[nodiscard]] int source_apply(struct app *a, struct source *source, struct pando *client);

#endif
