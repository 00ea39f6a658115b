/* Which keys a subtree's secrets need, now and for a rollback of its configuration. */
#ifndef PANDO_TOOL_KEY_USAGE_H
#define PANDO_TOOL_KEY_USAGE_H

#include "common/secrets/keyring.h"
#include "tools/pando/cli/app.h"

/* Any writer can make up key names, so their number is bounded. The ring's own names always fit. */
enum { KEY_USAGE_NAMES_MAX = 2 * KEYRING_KEYS_MAX };

struct key_count {
	char name[CIPHER_NAME_MAX + 1];
	size_t secrets; /* in nodes and layers */
	size_t records; /* of the configuration's history */
	size_t last_record;
};

struct key_usage {
	struct key_count keys[KEY_USAGE_NAMES_MAX]; /* the ring's, and then others that occur */
	size_t count;
	size_t records;     /* seen so far */
	bool is_incomplete; /* some node could not be read */
	bool lacks_history; /* because the chroot hides it */
};

/* Counts into a zeroed *ret, as of now. OK, or a status after a message. */
[[nodiscard]] int key_usage_count(
	struct app *a, const char *top, const struct keyring *ring, struct key_usage *ret);
/* Prints a line for each key, or the member "keys" of an open JSON object. */
void key_usage_show(struct out *o, const struct key_usage *usage, const struct keyring *ring);

#endif
