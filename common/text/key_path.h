/* The paths of a keyspace's keys (docs/internals/keyspaces.md). Each key has exactly one path, and no two share one.
 *
 * Apply uses this mapping, so it can change only with a new feature version. */
#ifndef PANDO_TEXT_KEY_PATH_H
#define PANDO_TEXT_KEY_PATH_H

#include "schema/runtime/rt_buf.h"

/* The list of keyspaces: each child has a stored_space of schema/keys.def as its data. */
#define KEYSPACES_PATH "/zookeeper/keyspaces"
/* Children of a root that no key maps to. A lease's name is its id in 16 hexadecimal digits. */
#define KEY_LEASES_NAME "%leases"
#define KEY_DELAYS_NAME "%delays"
#define KEY_DELAY_SLASH "%2F" /* occurs in no key's path */
/* The directory of the keys that lack the usual slash. */
#define KEY_UNSLASHED_NAME "~"

struct key_root {
	struct rt_slice path;
	bool is_slashed; /* keys usually begin with a slash, as etcd's do */
};

/* Appends the path of a key, which is not empty. */
void key_path(struct key_root root, struct rt_slice key, struct rt_buf *out);
/* Appends the path of the directory that holds the key. The key may be only a prefix, or empty. */
void key_directory_path(struct key_root root, struct rt_slice key, struct rt_buf *out);

/* Whether the path is that of the root's leases or lock delays, or of one of them. */
bool key_path_is_reserved(struct rt_slice root, struct rt_slice path);

/* etcd's locks name a key after its lease. Returns the lease id that the path's name spells, or 0 if it spells none. */
int64_t key_path_lease(struct rt_slice path);

enum key_path_kind {
	KEY_PATH_INVALID, /* outside the root, or not what any key maps to */
	KEY_PATH_KEY,
	KEY_PATH_DIRECTORY, /* the root included */
};
/* Appends the key of a path, or what the keys of a directory begin with. After KEY_PATH_INVALID, what it has appended
 * means nothing. */
enum key_path_kind key_of_path(struct key_root root, struct rt_slice path, struct rt_buf *out);

/* Appends the path of the lock delay of the key at `path`. Delays are flat, so that they need no directories: a name is
 * the key's path below the root. */
void key_delay_path(struct rt_slice root, struct rt_slice path, struct rt_buf *out);

#endif
