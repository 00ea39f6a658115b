#include "daemon/core/state/keys/key_loan.h"

#include "daemon/core/state/keys/keyspace.h"
#include "schema/runtime/rt_mem.h"

struct key_loan *key_loan_new(enum key_loan_kind kind)
{
	struct key_loan *loan = rt_alloc(sizeof *loan);
	*loan = (struct key_loan){ .kind = kind };
	rt_list_init(&loan->link);
	rt_buf_init(&loan->refs, SIZE_MAX);
	rt_buf_borrow(&loan->refs, &loan->refs_storage, sizeof loan->refs_storage);
	return loan;
}

/* A range may have millions of pairs, so it stores only the first member of each key_ref. */
static size_t ref_bytes(const struct key_loan *loan)
{
	return loan->kind == KEY_LOAN_EVENTS ? sizeof(struct key_ref)
					     : offsetof(struct key_ref, previous);
}

static struct key_ref ref_at(const struct key_loan *loan, size_t index)
{
	ASSERT(index < loan->count);
	const void *stored = loan->refs.p + (loan->popped + index) * ref_bytes(loan);
	return loan->kind == KEY_LOAN_EVENTS
		       ? *(const struct key_ref *)stored
		       : (struct key_ref){ .block = *(const struct rt_blob *const *)stored };
}

static void unpin(struct key_ref ref)
{
	block_unpin(ref.block);
	block_unpin(ref.previous);
}

void key_loan_free(struct key_loan *loan)
{
	if (loan == NULL)
		return;
	for (size_t i = 0; i < loan->count; i++)
		unpin(ref_at(loan, i));
	rt_list_remove(&loan->link);
	rt_buf_done(&loan->refs);
	rt_free(loan);
}

void key_loans_free(struct rt_list *loans)
{
	rt_list_each (loans, link, next)
		key_loan_free(rt_list_entry(link, struct key_loan, link));
}

struct key_loan *key_loans_take(struct rt_list *loans)
{
	if (loans == NULL || rt_list_empty(loans))
		return NULL;
	struct key_loan *loan = rt_list_entry(loans->next, struct key_loan, link);
	rt_list_remove(&loan->link);
	return loan;
}

struct key_item key_item_of(struct key_ref ref, enum key_loan_kind kind)
{
	if (kind == KEY_LOAN_VALUE)
		return (struct key_item){ .pair.value = rt_blob_slice(ref.block) };
	struct key_item item = { .deleted = ref.deleted_revision != 0,
		.has_previous = ref.previous != NULL,
		.pair = keyspace_pair(ref.block) };
	if (item.deleted)
		item.pair = (struct keys_pair){ .key = item.pair.key,
			.mod_revision = ref.deleted_revision };
	if (item.deleted || kind == KEY_LOAN_KEYS)
		item.pair.value = rt_slice_str("");
	if (item.has_previous)
		item.previous = keyspace_pair(ref.previous);
	return item;
}

size_t key_item_bytes(const struct key_item *item)
{
	return keys_pair_size(&item->pair) +
	       (item->has_previous ? keys_pair_size(&item->previous) : 0);
}

static size_t copy_bytes(const struct key_loan *loan, struct key_ref ref)
{
	struct key_item item = key_item_of(ref, loan->kind);
	return loan->kind == KEY_LOAN_VALUE ? item.pair.value.len : key_item_bytes(&item);
}

void key_loan_add(struct key_loan *loan, struct key_ref ref)
{
	ASSERT(loan->kind == KEY_LOAN_EVENTS ||
		(ref.previous == NULL && ref.deleted_revision == 0));
	block_pin(ref.block);
	block_pin(ref.previous);
	rt_buf_put(&loan->refs, &ref, ref_bytes(loan));
	loan->count++;
	loan->bytes += copy_bytes(loan, ref);
}

struct key_item key_loan_at(const struct key_loan *loan, size_t index)
{
	return key_item_of(ref_at(loan, index), loan->kind);
}

void key_loan_pop(struct key_loan *loan, size_t count)
{
	for (size_t i = 0; i < count; i++) {
		loan->bytes -= copy_bytes(loan, ref_at(loan, i));
		unpin(ref_at(loan, i));
	}
	loan->popped += count;
	loan->count -= count;
	loan->pass_at -= count < loan->pass_at ? count : loan->pass_at;
}

void key_loan_move(struct key_loan *to, struct key_loan *from, size_t count)
{
	ASSERT(to->kind == from->kind);
	for (size_t i = 0; i < count; i++)
		key_loan_add(to, ref_at(from, i));
	key_loan_pop(from, count);
}

struct key_loan *key_loan_split(struct key_loan *loan, uint64_t max_bytes)
{
	if (loan->count <= 1 || loan->bytes <= max_bytes)
		return NULL;
	struct key_loan *front = key_loan_new(loan->kind);
	do
		key_loan_move(front, loan, 1);
	while (front->bytes + copy_bytes(loan, ref_at(loan, 0)) <= max_bytes);
	return front;
}

static size_t kept_bytes(const struct key_loan *loan, const struct rt_blob *block)
{
	if (block == NULL)
		return 0;
	return block_pin_share(
		block, loan->kind == KEY_LOAN_VALUE ? block->len : keyspace_block_bytes(block));
}

bool key_loan_weigh(struct key_loan *loan, size_t *inout_steps)
{
	for (; loan->pass_at < loan->count; loan->pass_at++) {
		if (*inout_steps == 0)
			return false;
		--*inout_steps;
		struct key_ref ref = ref_at(loan, loan->pass_at);
		loan->pass_bytes += kept_bytes(loan, ref.block) + kept_bytes(loan, ref.previous);
	}
	loan->kept_bytes = loan->pass_bytes;
	loan->pass_bytes = loan->pass_at = 0;
	return true;
}

size_t key_loan_memory(const struct key_loan *loan)
{
	return sizeof *loan + loan->refs.cap + (size_t)loan->kept_bytes;
}

size_t key_group_bytes(const struct keys_lending *lending, struct rt_slice key)
{
	struct rt_slice separator = lending->separator;
	if (separator.len == 0 || key.len <= lending->prefix_bytes)
		return 0;
	const uint8_t *found = memmem(key.p + lending->prefix_bytes,
		key.len - lending->prefix_bytes, separator.p, separator.len);
	return found != NULL ? (size_t)(found - key.p) + separator.len : 0;
}
