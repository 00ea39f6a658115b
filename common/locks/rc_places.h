/* Recognising and ordering a lock's contenders by their names. The recipes and the HTTP API share this code. */
#ifndef PANDO_RC_PLACES_H
#define PANDO_RC_PLACES_H

#include <stdbool.h>
#include <stddef.h>
#include <string.h>

/* What a node under a recipe's path stands for. Curator's and kazoo's names are known. */
enum rc_mark { RC_OTHER, RC_EXCLUSIVE, RC_SHARED, RC_LEASE, RC_SHARD };
/* Kinds of name. Other clients wait only for contenders with their own kind or a universal name; we wait for all. */
enum rc_family { RC_MUTEX, RC_LATCH, RC_READ_WRITE, RC_KAZOO, RC_UNIVERSAL, RC_NO_FAMILY };

/* A universal name is N_c_UUID-N__WRIT__N_w__lock__N, where pandod writes the sequence number N at four places. kazoo
 * and go-zookeeper sort by the last. Curator's read-write lock sorts by what follows __WRIT__ or __READ__. Its mutex
 * and its latch sort a name without their infix as a whole, and so by the first. Programs with a recipe of their own
 * often sort by the text after the last hyphen. */
#define RC_NUMBER_PLACE "##########"
/* The part after the UUID, given the infix with which Curator's recipe would name the contender. Static. */
const char *rc_universal_infix(const char *infix, bool kazoo);
/* Whether a name that is to be created is an election's. It need not end in a zero. */
#define RC_ELECTION_INFIX "elect__WRIT__"
static inline bool rc_is_for_election(const char *name, size_t len)
{
	static const char latch[] = "latch-";
	const size_t latch_len = sizeof latch - 1;
	return (len > latch_len && memcmp(name + len - latch_len, latch, latch_len) == 0) ||
	       /* NOLINTNEXTLINE(clang-analyzer-core.NonNullParamChecker): a name is never NULL */
	       memmem(name, len, RC_ELECTION_INFIX, sizeof RC_ELECTION_INFIX - 1) != NULL;
}
/* Whether a contender of this family may take the lock beside one of ours that came first. */
bool rc_may_ignore(enum rc_family theirs, enum rc_family ours);

/* ZooKeeper's sequence counter stops here. Every further node gets this number again or, while an earlier create is
 * still being committed, a negative one. pandod counts on. */
#define RC_LAST_NUMBER 2147483647LL

/* The children of a semaphore's path: the directory of its holders, and the lock at which the others wait. */
#define RC_LEASES "leases"
#define RC_GATE "locks"
#define RC_COUNT "count" /* its limit, if that is shared */
/* kazoo's Semaphore has its lock beside its path, with this suffix, and never deletes it. */
#define RC_KAZOO_GATE "-__lock__"
/* Whether a name is like those of its leases: a UUID of version 4, without hyphens. Only that lock makes it certain. */
bool rc_is_kazoos_lease(const char *name);

/* A waiter of a semaphore with a fixed limit is named _c_UUID-of-LIMIT-lock-SEQUENCE, and a slot's lease begins
 * likewise. Curator reads only what follows the infix. Returns LIMIT, or 0 for any other name. */
#define RC_LIMIT_PREFIX "of-"
int rc_limit_of(const char *name);

/* A lease with a slot has a name that ends in -slot-N-lease-SEQUENCE. Returns N, or -1 for any other name. */
#define RC_SLOT_PREFIX "slot-"
int rc_slot_of(const char *name);

/* Curator's request to release a lock, which replaces the data of the holder's node. */
#define RC_REVOKE_TEXT "__REVOKE__"
bool rc_is_revoked(const char *data, size_t len);

/* A name begins with _c_ and a UUID. Curator's has version 4, as did ours up to release 0.5; ours has version 8. */
enum { RC_UUID_VERSION_AT = 14, RC_UUID_CURATORS = '4', RC_UUID_OURS = '8' };
enum { RC_PREFIX_BYTES = sizeof "_c_00000000-0000-0000-0000-000000000000-" - 1 };
bool rc_has_uuid(const char *name, char version);
/* A LeaderLatch watches the latch node before its own for one event, and ignores a change of its data. So after a write
 * to that node it never leads. */
bool rc_may_be_curators_latch(const char *name);
/* Whether a LeaderLatch that is next in line would watch a node of this family; and the infixes of all such nodes. */
bool rc_is_in_latch_queue(enum rc_family family);
const char *const *rc_latch_queue_infixes(void);

struct rc_place {
	const char *name;
	enum rc_mark mark;
	enum rc_family family;
	long long number;   /* RC_LAST_NUMBER for a negative one too */
	long long czxid;    /* orders those with RC_LAST_NUMBER; for the caller to fill in */
	long long session;  /* likewise, for lock_arrange */
	size_t index;       /* for the caller, to find its own record after sorting */
	bool foreign;       /* see rc_contender_of */
	bool may_downgrade; /* Curator's write lock */
	bool is_worker;     /* of shards; it contends for nothing */
	int shard;          /* with RC_SHARD, which one it claims; see shard_names.h */
	/* Of readers. kazoo takes a universal one for a writer, unless it has kazoo's infix. */
	bool seems_writer, trusts_seeming;
};
/* What one name stands for; the mark is RC_OTHER if it is not a contender. */
struct rc_place rc_place_of(const char *name);
/* The same, but any other name with a sequence number is foreign and exclusive, as those of ZooKeeper's own recipes
 * are. Such a node is a contender only if it is ephemeral, which the caller has to check. cversion is the parent's, and
 * tells a sequence number from a time or an id; with 0 nothing is foreign, and with -1 any number will do. */
struct rc_place rc_contender_of(const char *name, int cversion);
/* The same for a node that has been listed as a contender, which may be a lease of kazoo's Semaphore. */
struct rc_place rc_listed_place(const char *node);
/* Returns the contenders among the names (see rc_contender_of), for free(). They are sorted by number, and a writer
 * precedes a reader with the same number. NULL if there are none or no memory; *ret_count tells which. */
struct rc_place *rc_places(const char *const *names, size_t count, int cversion, size_t *ret_count);
/* That order, for qsort. */
int rc_place_compare(const void *a, const void *b);
/* Whether a page in sequence order lists all older contenders before this one. If not, it must not take the lock. */
bool rc_place_is_ordered(struct rc_place place);

/* The infixes of the names that a contender with this mark waits for, as the NULL-terminated `marks` of a page. */
const char *const *rc_blocking_infixes(enum rc_mark mark);
/* The same for a contender of the recipes, which may have trusts_seeming. */
const char *const *rc_blocking_infixes_of(struct rc_place place);
/* Likewise, the contenders to look out for: those that might not wait for one of that family, and kazoo's. */
const char *const *rc_foreign_infixes(enum rc_family family);
/* Likewise. The first selects all children except a lock's known contenders, the second all numbered children. */
const char *const *rc_unknown_infixes(void);
const char *const *rc_any_infix(void);
/* The family of a name that has this infix. */
enum rc_family rc_family_of(const char *infix);
/* Who uses a family's names, for messages. */
const char *rc_family_users(enum rc_family family);
/* The infix with which kazoo would name an exclusive or a shared contender. */
const char *rc_kazoo_infix(enum rc_mark mark);

#endif
