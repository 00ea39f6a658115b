/* What the commands on nodes share: showing a Stat, and reading what a node is to be. */
#ifndef PANDO_TOOL_NODE_H
#define PANDO_TOOL_NODE_H

#include "tools/pando/cli/app.h"

/* A Stat as ZooKeeper's shell shows it, or as a JSON object (without its key). */
void stat_show(struct out *o, const struct pando_stat *s);
void stat_json(struct out *o, const struct pando_stat *s);

/* An ACL: SCHEME:ID:PERMS with commas or newlines between. A list for libpando in one block, for rt_free; NULL when
 * the text is none. PERMS are letters of cdrwa. */
struct pando_acl *acl_read(const char *text);
/* Refuses a digest entry whose id has no hash, since nobody could log in as that. OK, or USAGE after a message. */
int acl_check_digests(struct app *a, const struct pando_acl *acl);
/* Like acl_read, for single entries that a server has shown. Their ids may hold anything, and PERMS may be empty. */
struct pando_acl *acl_of_entries(const struct rt_slice *entries, size_t count);
/* One entry, as acl_read takes it; with `escaped`, control characters cannot break the line. */
void acl_show(struct out *o, const struct pando_acl *one, bool escaped);
/* A JSON array of such texts. */
void acl_json(struct out *o, const struct pando_acl *acl);
/* Whether it is what a node gets when nothing is said: everybody may do everything. */
bool acl_is_open(const struct pando_acl *acl);

/* A node as create's options and arguments describe it. */
struct made {
	const char *path;
	struct pando_node node;
	struct rt_buf file;    /* what -f has read */
	struct pando_acl *acl; /* what node.acl points to */
};

/* OK, or a status after a message. made_done either way. */
int made_read(struct app *a, const struct call *c, struct made *ret);
void made_done(struct made *m);

/* Reads a whole file, or standard input for "-". OK, or a status after a message; *ret needs
 * rt_buf_done in any case. */
int read_file(struct app *a, const char *name, struct rt_buf *ret);
/* The data that `set` and `create` were given: -f, or argument i, or null. */
int data_read(struct app *a, const struct call *c, int i, struct rt_buf *file, const void **ret,
	size_t *ret_len);
/* The same for `set`, which needs some: to forget them must not empty a node. */
int set_read(struct app *a, const struct call *c, struct rt_buf *file, const void **ret,
	size_t *ret_len);

/* Creates the nodes above path that are missing, from the top. OK, or a status after a message. */
int node_parents(struct app *a, struct link *l, const char *path);

/* Whether the server creates parents and deletes subtrees in one request, and takes conditions. */
bool link_has_transactions(struct link *l);

/* What to say when a server has answered one of those with PANDO_UNIMPLEMENTED. */
#define NEEDS_TRANSACTIONS "needs pandod as the server"
/* The same for a recursive delete and PANDO_NOT_EMPTY. */
#define SUBTREE_TOO_LARGE "the subtree is above --limit, or above 10,000 nodes or 4 MiB of paths"

/* delete's --limit; 0 without it. OK, or USAGE after a message. */
int limit_read(struct app *a, const struct call *c, unsigned *ret);

/* -v as a version; PANDO_ANY_VERSION without it. OK, or USAGE after a message. */
int version_read(struct app *a, const struct call *c, int *ret);

#define FORCE_SET_OPTION { OPT_FORCE_SET, "force", NULL, "also if it is part of a lock that is in use" }

/* The options that create, set and delete take, wherever they stand: on a line of a multi, too. */
extern const struct opt node_create_opts[], node_set_opts[], node_delete_opts[], node_check_opts[];

#endif
