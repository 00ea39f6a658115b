/* A sequential model of one keyspace, by etcd's rules. It knows nothing of znodes, indexes or windows: it keeps every
 * version of every key and lease, and searches them from end to end. sim_model.c feeds it the committed log.
 *
 * It covers what sim_keys.c sends: no access control, no limits, no sorts but by key, and no leases whose id the server
 * chooses. It copies no keys or values, which must outlive it. */
#ifndef PANDO_SIM_KEYS_MODEL_H
#define PANDO_SIM_KEYS_MODEL_H

#include "schema/keys_gen.h"
#include "schema/runtime/rt_buf.h"

#define SIM_KEYS_ROOT "/etcd"
#define KMODEL_NOW INT64_MAX /* as a revision or a zxid: the newest state */

/* A put or a deletion, which has only a key and a mod_revision. */
struct kmodel_event {
	struct keys_pair pair;
	bool deleted;
	bool kept_value;
	size_t before; /* 1 + the index of the key's previous event; 0 for none */
};

struct kmodel_key {
	struct rt_slice name;
	size_t latest; /* 1 + the index of its last event */
};

/* What clients have done to keep a lease, in true time. A renewal need not be an entry. */
struct lease_promise {
	int64_t asked_us;     /* when the last renewal was sent */
	int64_t confirmed_us; /* the same, of those that have been acknowledged */
	int64_t expired_us;   /* when the entry that expired it was made; 0 for none */
};

struct kmodel_lease {
	struct keys_lease granted;
	int64_t granted_zxid, renewed_zxid;
	int64_t ended_zxid; /* 0 while it lives */
	struct lease_promise promise;
};

struct kmodel_compaction {
	int64_t zxid, revision;
};

struct kmodel {
	bool exists; /* the keyspace's root exists */
	struct kmodel_event *events;
	struct kmodel_key *keys; /* all that there have been, in order */
	struct kmodel_lease *leases;
	struct kmodel_compaction *compactions;
	size_t event_count, key_count, lease_count, compaction_count;
};

void kmodel_done(struct kmodel *m);

/* Whether kmodel_write takes this operation. */
bool kmodel_is_write(int32_t op);
/* Applies a request in the entry with that zxid and level, and appends the body of its reply. */
void kmodel_write(
	struct kmodel *m, int64_t zxid, int32_t op, struct rt_slice request, struct rt_buf *reply);
/* The leader has found that a lease was not renewed after renewed_zxid. */
void kmodel_expire(struct kmodel *m, int64_t zxid, int64_t lease_id, int64_t renewed_zxid);

/* The keyspace's revision, and its compacted one, after that entry. */
int64_t kmodel_revision(const struct kmodel *m, int64_t zxid);
int64_t kmodel_compacted(const struct kmodel *m, int64_t zxid);
/* The index of the first event with at least that revision; event_count if there is none. */
size_t kmodel_first_event(const struct kmodel *m, int64_t revision);
/* What the key was before an event; NULL if it did not exist. */
const struct keys_pair *kmodel_previous(const struct kmodel *m, const struct kmodel_event *event);
/* NULL if the key did not exist at that revision. Valid until the next write. */
const struct keys_pair *kmodel_get(const struct kmodel *m, struct rt_slice key, int64_t revision);
/* NULL if there was no such lease after that entry. Valid until the next write. */
struct kmodel_lease *kmodel_lease(const struct kmodel *m, int64_t id, int64_t zxid);
bool kmodel_covers(struct keys_span span, struct rt_slice key);

/* What a transaction that cannot write returns at a revision, if none below `compacted` can be read. Appends its
 * txn_result, unless the status is not OK. */
enum keys_status kmodel_read(const struct kmodel *m, const struct keys_txn *txn, int64_t revision,
	int64_t compacted, struct rt_buf *result);
/* Whether these can be the keys of a lease, read in order between two revisions: all that it had throughout, and none
 * that it never had then. */
bool kmodel_lease_lists(
	const struct kmodel *m, int64_t id, int64_t first, int64_t last, struct rt_vec keys);

#endif
