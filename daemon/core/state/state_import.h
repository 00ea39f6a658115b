/* Builds a state from another system's data, with zxids, versions and sessions as given. No entry does any of this.
 *
 * Life cycle: state_new; the changes below, in any order; state_import_finish; state_import_rows until it returns
 * false; state_free. view.h may be used throughout, but cversions and the digest mean nothing before the finish.
 * Paths are absolute, and have no empty part. */
#ifndef PANDO_STATE_IMPORT_H
#define PANDO_STATE_IMPORT_H

#include "daemon/core/state/state.h"

/* As in the column ttl_ms of the state file. */
#define STATE_TTL_CONTAINER (-1)
#define STATE_TTL_MAX_MS ((INT64_C(1) << 40) - 1)

/* All that is stored of a node. */
struct state_node {
	struct rt_slice data;
	uint32_t acl;          /* from state_import_acl */
	struct base_stat stat; /* cversion, data_bytes and children follow from the rest */
	int64_t created;       /* children ever created: the next sequence number */
	int64_t ttl_ms;        /* up to STATE_TTL_MAX_MS; STATE_TTL_CONTAINER; or 0 */
};

/* Describes a node of any state. The data are valid until the node changes. */
void state_node_describe(const struct state *s, const struct znode *n, struct state_node *ret);
/* Whether n is the list of keyspaces, or a directory of leases or lock delays, which mean nothing to ZooKeeper. */
bool state_serves_keyspaces(const struct znode *n);

/* Whether that path, in any state, has a quota with a hard limit; if so, whether the limit is reached. */
bool state_quota_is_hard(const struct state *s, struct rt_slice path, bool *ret_reached);

/* The number of an ACL with these entries (at least one), whatever schemes they name. The caller holds a reference,
 * which it must release before the finish. */
uint32_t state_import_acl(struct state *s, struct rt_vec entries);
/* Releases the reference from state_import_acl. */
void state_import_acl_release(struct state *s, uint32_t number);

/* Creates a node, in place of whatever is at and below that path, and leaves its parent's Stat alone. The four nodes
 * that every tree has are updated instead. An owner that is no session becomes one with a timeout of 0. False, with
 * nothing changed, if the parent is missing or ephemeral, or no such node can exist. */
bool state_import_create(struct state *s, struct rt_slice path, const struct state_node *node);
/* Changes an existing node. Its czxid, ctime, owner and TTL stay, and so do an ephemeral node's pzxid and counter. */
void state_import_update(struct state *s, struct rt_slice path, const struct state_node *node);
/* Deletes whatever is at and below that path, and raises the parent's pzxid to zxid even if there was nothing. */
void state_import_delete(struct state *s, struct rt_slice path, int64_t zxid);

/* Adds a session, or updates it. */
void state_import_session(
	struct state *s, int64_t id, int32_t timeout_ms, const uint8_t passwd[16]);
/* Whether there is that session, with a timeout above 0. */
bool state_import_has_session(const struct state *s, int64_t id);
/* Removes a session, if it is there, and deletes its ephemeral nodes. */
void state_import_end_session(struct state *s, int64_t id, int64_t zxid);

/* Makes the state valid as of zxid: derives cversions, quota statistics and the digest. */
void state_import_finish(struct state *s, int64_t zxid);
/* Fills and seals an empty batch with the next rows of a state file. *cursor starts at 0. False after the last. */
bool state_import_rows(struct state *s, uint32_t *cursor, struct feed_batch *fb);

#endif
