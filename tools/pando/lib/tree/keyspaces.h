/* Requests about keyspaces: opening one, its figures and ACLs, and Consul's flags. */
#ifndef PANDO_TOOL_KEYSPACES_H
#define PANDO_TOOL_KEYSPACES_H

#include "tools/pando/cli/keyspace_list.h"

/* Whether the path is that of a key of Consul's, which has flags. */
bool keyspace_has_flags(const struct link *l, const char *path);
/* pando_keyspace_flags_async for such a path. */
int keyspace_ask_flags(const struct link *l, const char *path, pando_done_fn *done, void *arg);

/* "etcd" or "consul". */
const char *dialect_name(enum pando_dialect dialect);
/* False for any other text. */
bool dialect_parse(const char *text, enum pando_dialect *ret);

/* Says that a node cannot be set because it is missing. Returns a status. */
[[nodiscard]] int keyspace_fail_set(struct app *a, const char *path);
/* After a refused create: names the remedy if the path is the default root of a keyspace that does not exist. */
void keyspace_warn_if_missing(struct app *a, struct link *l, const char *path);

/* pando_keyspace_open, and keyspaces_load. Sets *ret_result, and says nothing of a refusal. OK, or a status after a
 * message. */
[[nodiscard]] int keyspace_open(struct app *a, const char *root, enum pando_dialect dialect,
	int64_t min_revision, int *ret_result);
/* Explains a refusal of keyspace_open, and returns its exit status. */
[[nodiscard]] int keyspace_fail_open(
	struct app *a, const char *root, enum pando_dialect dialect, int result);

/* pando_keyspace_query; *ret is -1 if the caller may not read the keys. OK, or a status after a message. */
[[nodiscard]] int keyspace_figure(struct app *a, struct link *l, const struct keyspace *ks,
	enum pando_keyspace_figure figure, int64_t *ret);

/* Gives every node of the keyspace this ACL, or with NULL an open one. OK, or a status after a message. */
[[nodiscard]] int keyspace_set_acl(
	struct app *a, const char *root, const struct pando_acl *acl, uint64_t *ret_count);

#endif
