/* Encrypting a subtree's secrets again with the key that encrypts. Every write is conditional, so none undoes another
 * writer's. A layer is changed through the configuration's history, whose records stay as they are. */
#ifndef PANDO_TOOL_REENCRYPT_H
#define PANDO_TOOL_REENCRYPT_H

#include "common/secrets/keyring.h"
#include "tools/pando/cli/app.h"

struct reencryption {
	const struct keyring *ring;
	const char *top;
	/* NULL: rotates the secrets of other keys. Otherwise the full path that `top` was copied from:
	 * takes the secrets that are bound to the same place below it, and names each. A rotation never changes
	 * a binding, or it would validate a value that somebody has pasted. */
	const char *from;
	bool dry_run;

	size_t changed, failed; /* secrets; each failure has had its message */
	size_t unreadable;      /* nodes */
};

/* OK if it has gone through the subtree, or a status after a message. */
[[nodiscard]] int reencrypt(struct app *a, struct reencryption *job);

#endif
