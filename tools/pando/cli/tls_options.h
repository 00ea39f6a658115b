/* --tls and its companions. Each option sets a variable of pando_set_tls(3), so libpando, this command's own sockets
 * and the programs that it runs all follow the same settings. */
#ifndef PANDO_TLS_OPTIONS_H
#define PANDO_TLS_OPTIONS_H

#include "tools/pando/cli/app.h"

struct tls_config;

/* Moves the TLS options that were given into the environment. OK, or USAGE after a message. */
[[nodiscard]] int tls_options_export(struct app *a, const struct call *c);

/* Makes the file names in those variables absolute, for a program that may change its directory. */
void tls_options_make_absolute(void);

/* The settings, loaded at the first call and kept until exit; *ret is NULL without TLS. OK, or USAGE after a
 * message. Main thread only. */
[[nodiscard]] int tls_options_load(struct app *a, struct tls_config **ret);

/* Says why every server failed the handshake with a client for which pando_tls_rejected holds. Returns NOT_ALLOWED. */
[[nodiscard]] int tls_options_rejected(struct app *a, struct pando *client);

/* What to check when no server responds to that client, which may be NULL. */
const char *tls_options_advice(struct pando *client);

#endif
