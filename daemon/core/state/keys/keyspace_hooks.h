/* What the rest of daemon/core/state calls, so that a keyspace follows whatever happens to its znodes. Unless a
 * function says otherwise, its znode or parent is part of a keyspace (znode_part). Errors are ZK_ codes. */
#ifndef PANDO_STATE_KEYSPACE_HOOKS_H
#define PANDO_STATE_KEYSPACE_HOOKS_H

#include "daemon/core/state/keys/key_block.h"
#include "daemon/core/state/keys/keyspace.h"
#include "daemon/core/state/state_txn.h"

/* --- keyspace_tree.c: the index and the leases follow the tree */

/* A new znode has its ACL and its czxid: gives it its part, and links it. */
void keyspace_enter(struct state *s, uint32_t handle);
/* Enters a znode into its keyspace's indexes, as when a rollback has put it back in the tree. */
void keyspace_link(struct state *s, uint32_t handle);
/* Call it just before the znode leaves the tree. */
void keyspace_unlink(struct state *s, uint32_t handle);
/* Call it when the znode's block, ACL or pzxid has changed. `before`, its old block, is alive and may be the same. */
void keyspace_update(struct state *s, uint32_t handle, const struct rt_blob *before);
/* keyspace_span.c: the znode's counter after a child is created or deleted. Its Stat must not show that change yet. */
int64_t keyspace_next_counter(const struct op_context *c, const struct znode *n, bool came);
/* For change_node.keyspace. */
uint8_t keyspace_number(const struct state *s, const struct znode *n);
/* Describes a key's change for the feed, and advances the revision if that is due. `before` is NULL for a new key. */
const struct change_key *keyspace_note_change(const struct op_context *c, enum change_kind kind,
	const struct znode *n, struct rt_blob *before);
/* Asserts that every keyspace agrees with the tree. */
void keyspaces_check(const struct state *s);

/* --- keyspace_znode.c: what a write of a znode may do */

/* Checks a create that has passed all other checks, and makes its block. is_plain: persistent and not sequential. */
int keyspace_create_block(const struct op_context *c, uint32_t parent, struct rt_slice path,
	struct rt_slice data, bool is_plain, struct rt_blob **ret);
/* The same for a setData. */
int keyspace_set_block(const struct op_context *c, uint32_t handle, struct rt_slice data,
	const struct written *written, struct rt_blob **ret);
/* The block of any znode, with other counters and all else as it is. */
struct rt_blob *keyspace_copy_block(const struct znode *n, const struct written *written);
/* Checks a delete, setACL or raise of any znode. */
int keyspace_judge_op(const struct op_context *c, const struct znode *n, int32_t op);
/* The work is done by the create or setData before it, which finds it in op_context.key_attributes. */
write_fn op_keys_attributes;

/* --- the operations of schema/keys.def */

/* The terms of an entry that states none. */
#define NO_TERMS ((struct keys_terms){ UINT32_MAX, true })

write_fn op_keys_write, op_keys_compact, op_keys_open, op_keys_grant, op_keys_revoke, op_keys_renew;
/* keyspace_lease.c: ends the lease, unless it has been renewed since. */
void keyspace_expire_lease(const struct op_context *c, const struct disk_entry_lease_expire *q);
/* keyspace_lease.c: ends an entry. Each lease that it has emptied comes to admit its caller's roles. */
void keyspaces_hand_over_leases(const struct op_context *c);
/* keyspace_prune.c: applies a PRUNE. */
void keyspaces_prune(const struct op_context *c);
/* keyspace_request.c: adds a KEYS_WRITE to *sum. False if it is malformed. */
bool keyspace_expand_write(struct txn_expansion *sum, const struct keys_txn_request *q);
/* state_entry_path for the body of a KEYS_WRITE, which may be malformed. */
struct rt_slice keyspace_first_put_path(struct rt_reader *body, struct path_scratch *scratch);

/* --- keyspace_forecast.c */

/* The keys that end with that lease; none if it does not exist, or ks is NULL. */
struct state_deletions keyspace_forecast_lease(const struct keyspace *ks, int64_t id);
/* The most keys that any write of a caller may delete; none if it is marked as small. Its body may be malformed. The
 * context needs only the state, which is not changed, the level and the session. */
struct state_deletions keyspace_forecast_write(
	const struct op_context *c, struct rt_vec identities, int32_t op, struct rt_reader *body);

/* --- keyspace_list.c */

/* A new ensemble begins: moves every revision up to this zxid, and compacts all before it. */
void keyspaces_restart(const struct op_context *c);
void keyspaces_free(struct state *s);

/* --- keyspace_load.c */

/* The block for a row below such a parent; NULL if the row is impossible there. written: as for block_new. */
struct rt_blob *keyspace_load_block(struct state *s, uint32_t parent, struct rt_slice path,
	const struct disk_nodes *row, const struct written *written);
/* Whether a child of that name is a key. */
bool keyspace_names_key(const struct znode *parent, struct rt_slice name);
/* Call it for every loaded znode. Gives the znode its part in a keyspace, if any. False if it cannot be valid. */
bool keyspace_load_node(struct state *s, uint32_t handle, struct rt_slice path);
/* The end of loading: builds the indexes. False if something is missing. */
bool keyspaces_loaded(struct state *s);

#endif
