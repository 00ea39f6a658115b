/* The rules that guard a write, for the command and the HTTP API alike:
 *
 * - A set makes a container persistent, or the server would delete the value with it.
 * - A plain value does not replace a secret, and a layer's secret keeps its name, to which it is bound.
 * - A recursive delete spares a lock that is in use, as node_use.h recognises one.
 *
 * A server that has guards (daemon/core/state/state_guard.h) checks them as it writes. So a set needs no read, unless
 * it is of a configuration layer, whose properties only the caller can compare.
 *
 * With ZooKeeper and at older feature versions, the caller reads what it is about to write to, and the verdict gives it
 * a condition for the write: the version of a set, or the limit of a delete. That cannot notice a node that was deleted
 * and created again.
 *
 * Either way the write fails if the verdict no longer holds, and the caller then reads again. It never drops the
 * condition: when its time is up it fails, and names the option that does without. */
#ifndef PANDO_WRITE_GUARD_H
#define PANDO_WRITE_GUARD_H

#include "common/history/past_survey.h"
#include "common/settings/settings_layers.h"

enum {
	GUARD_ANY_VERSION = -1,
	GUARD_NO_VERSION = -2, /* a write with it fails, with the errors in their usual order */
	GUARD_PROPERTY_SIZE = 128,
};

/* One try at a write, or at one branch of a transaction. Starts zeroed, except for `is_in_server`. */
struct write_guard {
	bool is_in_server;          /* the server has guards */
	struct past_places earlier; /* what the branch has done so far, which no read shows */
};

/* What a search of a subtree for locks has found, if it has found none. Zeroed if the delete is not to be guarded. */
struct subtree_check {
	bool is_guarded;
	int64_t zxid;      /* the server had applied this one before the search began */
	size_t nodes;      /* 0 unless it has seen them all */
	size_t path_bytes; /* of those, with any chroot */
	int64_t pzxid;     /* the newest of those */
	/* In a transaction whose last attempt failed at this delete, the `zxid` of that attempt; else 0. */
	int64_t refused_zxid;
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
	enum { TARGET_UNREAD, TARGET_MISSING, TARGET_FOUND } state;
	struct rt_slice data;
	int32_t version;
	int64_t mzxid;
	bool is_container;
};

struct set_verdict {
	bool exposes_secret; /* so the set must not be sent */
	bool moves_secret;   /* with that: the harm is that the secret would get another name */
	char property[GUARD_PROPERTY_SIZE]; /* the start of that secret's name in a layer, or "" */
	int32_t version;                    /* to send */
	bool is_retried; /* after BAD_VERSION, which then comes from the guard's condition */
	/* With is_in_server, these three are sent as the set's guard. Otherwise `persists` says that an amend
	 * must follow. */
	bool is_in_server;
	bool spares_secret, persists;
	int64_t mzxid;
};

/* Whether guard_set needs the target. If not, it takes an unread one. */
bool guard_needs_read(const struct write_guard *g, const struct guarded_set *set);
struct set_verdict guard_set(
	struct write_guard *g, const struct guarded_set *set, const struct set_target *target);
/* Whether guard_set may object to any set of a node with these data. */
bool guard_sees_secret(const char *path, struct rt_slice data);
/* The rule for one property, whose values may be NULL, and for a layer, of which it returns the first such key. */
bool guard_value_exposes(const char *stored, const char *value);
const char *guard_layer_exposes(const struct pairs *stored, const struct pairs *layer);

struct delete_verdict {
	bool is_in_server; /* send `zxid` as the delete's guard, and check again after NEW_OWNER */
	int64_t zxid;
	unsigned limit;  /* or else send this, unless it is 0 */
	bool is_retried; /* after NOT_EMPTY, which may then come from that limit */
};

/* Whether the server lets one transaction delete that much. The paths count with any chroot. */
bool guard_fits_transaction(size_t nodes, size_t path_bytes);

/* Call it before guard_note_delete. */
struct delete_verdict guard_delete(
	const struct write_guard *g, const char *path, struct subtree_check check);

#endif
