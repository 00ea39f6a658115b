/* What a command knows about the keyspaces of a tree (docs/internals/keyspaces.md).
 *
 * The list is in KEYSPACES_PATH. A chroot or a role can hide that, and the tree then seems to have none. */
#ifndef PANDO_TOOL_KEYSPACES_H
#define PANDO_TOOL_KEYSPACES_H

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
	bool hides_flags; /* the server hides Consul's flags, and the user has been warned */
};

/* Whether the link's server and ensemble have keyspaces. */
bool link_has_keyspaces(struct link *l);

/* Reads the list into l->keyspaces, where it stays until the command ends. Not for a callback. OK, or a status after a
 * message if the wait ended. */
int keyspaces_load(struct app *a, struct link *l);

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

/* Whether the path is that of a key of Consul's, which has flags. */
bool keyspace_has_flags(const struct link *l, const char *path);
/* pando_keyspace_flags_async for such a path. */
int keyspace_ask_flags(const struct link *l, const char *path, pando_done_fn *done, void *arg);
/* Whether keyspace_ask_flags's result means that the server is too old to report flags. Warns of that once. */
bool keyspace_hides_flags(struct link *l, int result);

/* "etcd" or "consul". */
const char *dialect_name(enum pando_dialect dialect);
/* False for any other text. */
bool dialect_parse(const char *text, enum pando_dialect *ret);

/* Why a keyspace has refused a write to the path as PANDO_BAD_ARGUMENTS, and the remedy. False outside keyspaces. */
bool keyspace_refusal(const struct link *l, const char *path, char *ret, size_t size);

/* Says that a node cannot be set because it is missing. Returns a status. */
int keyspace_fail_set(struct app *a, const char *path);
/* After a refused create: names the remedy if the path is the default root of a keyspace that does not exist. */
void keyspace_warn_if_missing(struct app *a, struct link *l, const char *path);

/* pando_keyspace_open, and keyspaces_load. Sets *ret_result, and says nothing of a refusal. OK, or a status after a
 * message. */
int keyspace_open(struct app *a, const char *root, enum pando_dialect dialect, int64_t min_revision,
	int *ret_result);
/* Explains a refusal of keyspace_open, and returns its exit status. */
int keyspace_fail_open(struct app *a, const char *root, enum pando_dialect dialect, int result);

/* pando_keyspace_query; *ret is -1 if the caller may not read the keys. OK, or a status after a message. */
int keyspace_figure(struct app *a, struct link *l, const struct keyspace *ks,
	enum pando_keyspace_figure figure, int64_t *ret);

/* Gives every node of the keyspace this ACL, or with NULL an open one. OK, or a status after a message. */
int keyspace_set_acl(
	struct app *a, const char *root, const struct pando_acl *acl, uint64_t *ret_count);

#endif
