/* The command's login on a connection without libpando: SASL, then an addauth. The caller moves the frames. */
#ifndef PANDO_TOOL_RAW_LOGIN_H
#define PANDO_TOOL_RAW_LOGIN_H

#include "tools/pando/cli/app.h"

/* What the options and variables say. The strings last as long as the command. */
struct raw_credentials {
	const char *auth; /* SCHEME:ID, or NULL */
	bool uses_sasl;
	const char *user, *password; /* NULL with Kerberos */
	const char *service;         /* with Kerberos: SERVICE[/HOST], or NULL */
};

/* Reads and checks them. OK, or a status after a message. Main thread only. */
[[nodiscard]] int raw_credentials_load(struct app *a, struct raw_credentials *ret);

/* All zero before the first step. */
struct raw_login {
	enum { RAW_NEW, RAW_SASL, RAW_LAST_SASL, RAW_AUTH } awaits;
	struct lp_mechanism *mechanism;
};

enum { RAW_ERROR_BYTES = 300 };

/* Takes a reply without its length; the first is that to the handshake with `host`. Appends the next request to `out`,
 * or nothing once the login is complete. False, with the reason in `error`, if it has failed. May wait for a KDC. */
bool raw_login_step(struct raw_login *login, const struct raw_credentials *credentials,
	const char *host, struct rt_slice reply, struct rt_buf *out, char error[RAW_ERROR_BYTES]);

/* Frees what the login holds, and makes it new again. */
void raw_login_done(struct raw_login *login);

#endif
