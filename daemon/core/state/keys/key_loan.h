/* A loan: the pairs of one range, the events of one notice or a znode's data, as references to their blocks.
 *
 * Blocks are immutable, so a loan shows its revision for as long as it lives, whatever is written or compacted
 * meanwhile, and all readers of a value share the tree's copy. A shard fills a loan under the tree's lock. After
 * that it needs no lock, and may pass to another thread. It is a queue, and releases each block that is popped. */
#ifndef PANDO_STATE_KEY_LOAN_H
#define PANDO_STATE_KEY_LOAN_H

#include "daemon/core/state/state_pin.h"
#include "schema/keys_gen.h"
#include "schema/runtime/rt_blob.h"
#include "schema/runtime/rt_buf.h"
#include "schema/runtime/rt_list.h"

/* A KEY_LOAN_VALUE has one item, of which only pair.value is set. Its block may be any that can be pinned. */
enum key_loan_kind { KEY_LOAN_PAIRS, KEY_LOAN_KEYS, KEY_LOAN_EVENTS, KEY_LOAN_VALUE };

/* What is put into a loan. Only events have more than the block. */
struct key_ref {
	const struct rt_blob *block;    /* of a deletion, the key's last one */
	const struct rt_blob *previous; /* NULL if there is none, or nobody has asked */
	int64_t deleted_revision;       /* 0 for a put */
};

/* What is read from a loan, as in keys.def's event. It points into the blocks. */
struct key_item {
	bool deleted, has_previous;
	struct keys_pair pair, previous;
};

struct key_loan {
	struct rt_list link; /* its owner's */
	size_t offset;       /* in a connection's output */
	size_t count;        /* of its items */
	uint64_t bytes;      /* that a copy of them would take */

	enum key_loan_kind kind;
	struct rt_buf refs;
	struct key_ref refs_storage; /* most loans have one item */
	size_t popped;
	/* The size of the blocks that only loans keep alive, by key_loan_weigh's last and current pass. */
	uint64_t kept_bytes, pass_bytes;
	size_t pass_at;
};

struct key_loan *key_loan_new(enum key_loan_kind kind);
/* Also takes it out of its list. NULL is fine. */
void key_loan_free(struct key_loan *loan);
/* Frees all loans of a list. */
void key_loans_free(struct rt_list *loans);
/* Takes the first loan out of a list; NULL if that is empty or NULL. */
struct key_loan *key_loans_take(struct rt_list *loans);

/* What a reference stands for in a loan of that kind. */
struct key_item key_item_of(struct key_ref ref, enum key_loan_kind kind);
/* The size of its pairs as records of keys.def. */
size_t key_item_bytes(const struct key_item *item);

/* Appends an item, whose blocks something else must keep alive during the call. */
void key_loan_add(struct key_loan *loan, struct key_ref ref);
/* The item at an index below `count`, valid until it is popped. */
struct key_item key_loan_at(const struct key_loan *loan, size_t index);
/* Drops `count` items from the front. */
void key_loan_pop(struct key_loan *loan, size_t count);
/* Moves `count` items from the front to the end of another loan of the same kind. */
void key_loan_move(struct key_loan *to, struct key_loan *from, size_t count);
/* Moves as many items as fit into max_bytes, but at least one, from the front to a new loan. NULL, and no change, if
 * that would be all of them. */
struct key_loan *key_loan_split(struct key_loan *loan, uint64_t max_bytes);

/* Goes on looking for blocks that only loans keep alive, at one step an item. True when a pass is complete. */
bool key_loan_weigh(struct key_loan *loan, size_t *inout_steps);
/* The loan's own memory, plus its share, as of the last pass, of the blocks that only loans keep alive. */
size_t key_loan_memory(const struct key_loan *loan);

/* The length of a key up to the end of the separator; 0 if it has none. */
size_t key_group_bytes(const struct keys_lending *lending, struct rt_slice key);

#endif
