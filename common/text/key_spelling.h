/* Keys as their clients spell them. ROOT/KEY may stand for a node whose path has an =, a ~ or escapes. The command and
 * the HTTP API find out which nodes exist, and both decide here.
 *
 * `root` is that of the keyspace around the path, and zeroed outside all keyspaces. */
#ifndef PANDO_KEY_SPELLING_H
#define PANDO_KEY_SPELLING_H

#include "common/text/key_path.h"

/* The path itself; then a key and a directory, with etcd's leading slash and without; and the path with an =. */
enum { SPELLINGS_MAX = 6 };

struct spellings {
	/* The paths are all different. The first is the given one without its trailing slashes. */
	char *path[SPELLINGS_MAX];
	size_t count;
};

static inline bool names_a_key(const char *path)
{
	return path[0] != 0 && path[strlen(path) - 1] == '=';
}

/* The nodes that a path may mean. A slash at its end is part of a key. */
struct spellings key_spellings(struct key_root root, const char *path);
void spellings_done(struct spellings *s);

/* Whether a node can have the path, as far as keyspaces care; and whether it is of an etcd key without a slash. */
bool key_spelling_is_valid(struct key_root root, const char *path);
bool key_spelling_is_unslashed(struct key_root root, const char *path);

/* The path for a new key or directory, for rt_free. One that ends in =, or is in no keyspace, stays as it is. */
char *key_spelling_of_new(struct key_root root, const char *path, bool is_key, bool is_unslashed);

/* Why no client may delete a path of this keyspace, or with `is_set` give it data; NULL if one may. Static. */
const char *key_spelling_refusal(struct key_root root, const char *path, bool is_set);

enum { LEASE_SPELLING_SIZE = 40 };
/* A lease's id as etcdctl writes it, or as Consul writes a session's. */
void key_spelling_of_lease(int64_t id, bool is_session, char ret[LEASE_SPELLING_SIZE]);

/* Indexes of spellings. */
struct spelling_choice {
	size_t meant;       /* 0 if none fits */
	size_t alternative; /* fits as well, so the user has to choose; 0 for none */
};

/* Chooses among those that exist. With wants_key only keys fit. The path as it was given wins, and then a directory. */
struct spelling_choice key_spelling_choose(struct key_root root, const struct spellings *s,
	const bool exists[SPELLINGS_MAX], bool wants_key);

#endif
