/* Reading a secret from a file, standard input or a prompt, without leaving copies in memory or on the screen. */
#ifndef PANDO_TOOL_SECRET_INPUT_H
#define PANDO_TOOL_SECRET_INPUT_H

#include "common/secrets/cipher.h"
#include "tools/pando/cli/app.h"

/* `file` is a name, or - or NULL for standard input. If that is a terminal, it asks twice for the secret of `what`.
 * OK, or a status after a message; *ret needs clear_text_done in any case. */
[[nodiscard]] int secret_input(
	struct app *a, const char *file, const char *what, struct clear_text *ret);

#endif
