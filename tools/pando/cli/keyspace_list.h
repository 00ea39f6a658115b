/* The keyspaces of a link's tree (docs/internals/keyspaces.md), which any command needs to explain a refusal.
 *
 * The list is in KEYSPACES_PATH. A chroot or a role can hide that, and the tree then seems to have none. */
#ifndef PANDO_TOOL_KEYSPACE_LIST_H
#define PANDO_TOOL_KEYSPACE_LIST_H

#include "common/text/key_spelling.h"
#include "schema/keys_gen.h"
#include "tools/pando/cli/app.h"

struct keyspace {
	char root[KEYS_ROOT_BYTES + 1];
	enum pando_dialect dialect;
	int64_t offset;    /* a change's revision is its zxid plus this */
	int64_t compacted; /* 0 for none */
	bool is_only_here; /* set by surplus_load_keyspaces */
};

struct keyspaces {
	struct keyspace all[KEYS_SPACES];
	size_t count;
	int result;       /* of the last read; PANDO_NO_NODE or PANDO_OK if the list is complete */
	bool is_denied;   /* the caller may not read the list */
	bool is_chrooted; /* the list is outside its chroot */
};

/* Whether the link's server and ensemble have keyspaces. */
bool link_has_keyspaces(struct link *l);

/* Reads the list into l->keyspaces, where it stays until the command ends. Not for a callback. OK, or a status after a
 * message if the wait ended. */
[[nodiscard]] int keyspaces_load(struct app *a, struct link *l);

/* After keyspaces_load: whether a chroot or a role hides the list. */
bool keyspaces_are_hidden(const struct link *l);

/* The keyspace that the path is part of, among those that have been loaded; or NULL. */
const struct keyspace *keyspace_of(const struct link *l, const char *path);
/* Likewise, one whose root is the path or lies below it. */
const struct keyspace *keyspace_within(const struct link *l, const char *path);
/* Likewise, whether the path is that of a lease or a lock delay, or of their directories. */
bool keyspace_reserves(const struct link *l, const char *path);

static inline struct key_root keyspace_key_root(const struct keyspace *ks)
{
	return (struct key_root){ rt_slice_str(ks->root), ks->dialect == PANDO_DIALECT_ETCD };
}

/* The root of the keyspace that keyspace_of finds; zeroed for none. */
static inline struct key_root keyspace_root_of(const struct link *l, const char *path)
{
	const struct keyspace *ks = keyspace_of(l, path);
	return ks != NULL ? keyspace_key_root(ks) : (struct key_root){ 0 };
}

/* Why a keyspace has refused a write to the path as PANDO_BAD_ARGUMENTS, and the remedy. False outside keyspaces. */
bool keyspace_refusal(const struct link *l, const char *path, char *ret, size_t size);

#endif
