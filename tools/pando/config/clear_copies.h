/* The records of a configuration's history keep the values that a property had before it was encrypted. */
#ifndef PANDO_TOOL_CLEAR_COPIES_H
#define PANDO_TOOL_CLEAR_COPIES_H

#include <pando/settings.h>

#include "common/secrets/keyring.h"
#include "tools/pando/cli/app.h"

/* Encrypts those values in place, for each of these applied edits that has set a secret. A rollback still brings them
 * back. OK, or a status after a message. */
[[nodiscard]] int clear_copies_encrypt(struct app *a, const struct keyring *ring, const char *root,
	const struct pando_settings_edit *edits, size_t count);

#endif
