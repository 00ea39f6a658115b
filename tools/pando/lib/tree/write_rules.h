/* The rules that every command applies before it writes; pando-keyspace(1) has them as a table. What counts as a lock
 * is decided by node_use.h, and which node a key's spelling means by key_spelling.h.
 *
 * Functions that return a status have printed a message unless that is OK. */
#ifndef PANDO_TOOL_WRITE_RULES_H
#define PANDO_TOOL_WRITE_RULES_H

#include "tools/pando/lib/tree/path_set.h"
#include "tools/pando/lib/tree/transfer.h"
#include "tools/pando/lib/tree/walk.h"

/* Asks for the lease on which the node's exact class depends. NULL if there is none; otherwise for node_class_wait. */
struct ask *node_class_begin(struct app *a, const struct walk_node *n);
/* Sets *ret to that class, and frees `lease`. OK, or a status after a message. */
[[nodiscard]] int node_class_wait(
	struct app *a, const struct walk_node *n, struct ask *lease, enum node_class *ret);

enum write_kind { WRITE_SET, WRITE_DELETE, WRITE_DELETE_SUBTREE };
struct holder_check {
	char *refusal; /* the message, if a lock is in the way and nobody can be asked; for rt_free */
	struct subtree_check subtree; /* zeroed if the user has accepted what is in the way */
};
/* Looks whether a lock or a running client is in the way of a write, and if so asks the user, if there is one. */
[[nodiscard]] int write_examine_holders(
	struct app *a, const char *path, enum write_kind write, struct holder_check *ret);
/* The same, and reports the refusal: OK if the write may go ahead. ret_subtree may be NULL. */
[[nodiscard]] int write_check_holders(
	struct app *a, const char *path, enum write_kind write, struct subtree_check *ret_subtree);
/* The nodes of a walk that may turn out to be leases of kazoo's Semaphore. Starts zeroed. */
struct lease_list {
	struct path_list first; /* of each directory */
	bool has_asked;         /* for the gate of the walk's top */
};
void lease_list_done(struct lease_list *list);
/* As write_check_holders for the next node of a subtree that is deleted node by node. It never asks. */
[[nodiscard]] int write_spare_lock(
	struct app *a, const char *top, const struct walk_node *n, struct lease_list *leases);
/* Reports that a delete has found children, and advises -r only if they are no lock that is in use. */
[[nodiscard]] int write_refuse_parent(struct app *a, const char *path);

/* For a write of a subtree: warns if its path also spells a key, which is not part of it. */
[[nodiscard]] int write_warn_of_key(struct app *a, const char *path);

/* What everybody may do where a copy enters a keyspace. Starts zeroed; rt_free frees `top`. */
struct acl_ceiling {
	char *top; /* of the subtree for which `perms` was read */
	int perms;
};

/* Sets item->inherits_acl if its ACL gives everybody more than its place in a keyspace does, since later keys would
 * inherit that. A copy of a whole keyspace keeps its ACLs. Takes items parents first, after keyspaces_load. */
[[nodiscard]] int write_cap_acl(struct app *a, struct acl_ceiling *ceiling, struct item *item);
/* Fails where write_cap_acl would change an ACL, since an import makes both trees equal. `path` is in a->other, whose
 * keyspaces must be loaded too. */
[[nodiscard]] int write_check_imported_acls(struct app *a, const char *path);

#endif
