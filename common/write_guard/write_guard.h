/* The rules that guard a write, for the command and the HTTP API alike:
 *
 * - A set makes a container persistent, or the server would delete the value with it.
 * - A plain value does not replace a secret.
 * - A recursive delete spares a lock that is in use, as node_use.h recognises one.
 *
 * The caller reads what it is about to write to, and the verdict gives it a condition for the write: the version of a
 * set, or the limit of a delete. So the write fails if the verdict no longer holds, and the caller then reads again.
 * That needs nothing of the server, so the rule for secrets holds on ZooKeeper too.
 *
 * Such a write could fail for ever on a counter that others keep setting, or a subtree that keeps growing. So once it
 * has lost GUARD_ATTEMPTS races, each against a write that left the verdict as it was, it goes without a condition.
 * A set of a node that no rule concerns does so after one race, since each costs the ensemble a write. */
#ifndef PANDO_WRITE_GUARD_H
#define PANDO_WRITE_GUARD_H

#include "common/history/past_survey.h"
#include "common/settings/settings_layers.h"

enum {
	GUARD_ATTEMPTS = 8,
	GUARD_ANY_VERSION = -1,
	GUARD_NO_VERSION = -2, /* a write with it fails, with the errors in their usual order */
	GUARD_PROPERTY_SIZE = 128,
};

/* One try at a write, or at one branch of a transaction. Starts zeroed, except for `attempt`. */
struct write_guard {
	unsigned attempt;           /* from 0 */
	struct past_places earlier; /* what the branch has done so far, which no read shows */
};

/* Take the other operations of a branch, in their order. */
void guard_note_create(struct write_guard *g, const char *path, bool is_container);
void guard_note_delete(struct write_guard *g, const char *path);
/* Also starts another branch. */
void guard_done(struct write_guard *g);

struct guarded_set {
	const char *path;
	struct rt_slice data;
	int32_t version;   /* the caller's own condition, or GUARD_ANY_VERSION */
	bool is_plaintext; /* the caller means to replace a secret with a plain value */
};

/* What the writer has read at that path. Somebody who may not read a node writes it unguarded. */
struct set_target {
	enum { TARGET_UNREADABLE, TARGET_MISSING, TARGET_FOUND } state;
	struct rt_slice data;
	int32_t version;
	bool is_container;
};

struct set_verdict {
	bool exposes_secret;                /* so the set must not be sent */
	char property[GUARD_PROPERTY_SIZE]; /* the start of that secret's name in a layer, or "" */
	bool persists;                      /* an amend must follow the set */
	int32_t version;                    /* to send */
	bool is_retried;                    /* if that version fails, since it is the guard's */
};

struct set_verdict guard_set(
	struct write_guard *g, const struct guarded_set *set, const struct set_target *target);
/* Whether guard_set may object to any set of a node with these data. */
bool guard_sees_secret(const char *path, struct rt_slice data);
/* The rule for one property, whose values may be NULL, and for a layer, of which it returns the first such key. */
bool guard_value_exposes(const char *stored, const char *value);
const char *guard_layer_exposes(const struct pairs *stored, const struct pairs *layer);

/* The limit for a recursive delete in whose subtree `seen` nodes were found, and no lock; 0 for none. A contender that
 * has joined since makes it too large. Call it before guard_note_delete. */
unsigned guard_delete_limit(const struct write_guard *g, const char *path, size_t seen);

#endif
