/* The contenders for a lock or an election of etcd's are the keys NAME/LEASE, with the lease in hexadecimal, and each
 * asks for the one that was created first, or last before itself. A sort for each would make a queue cost the square
 * of its length, so such keys have an index by creation. It answers for a directory that holds nothing else. */
#include "daemon/core/state/keys/keyspace_int.h"

#define NAME_BYTES_MAX 17u /* with a sign */

bool key_is_contender(const struct key_fields *f)
{
	if (f->lease == 0)
		return false;
	for (uint32_t i = 0; i < f->key.len && i <= NAME_BYTES_MAX; i++) {
		uint8_t c = f->key.p[f->key.len - 1 - i];
		if (!(c >= '0' && c <= '9') && !(c >= 'a' && c <= 'f') && c != '-')
			return c == '/';
	}
	return false;
}

static bool is_directory(struct keys_span span)
{
	uint32_t len = span.key.len;
	return len > 0 && span.end.len == len && span.key.p[len - 1] == '/' &&
	       span.end.p[len - 1] == '/' + 1 && memcmp(span.key.p, span.end.p, len - 1) == 0;
}

/* How many contenders come before those of the directory that were created at that revision or later. */
static uint32_t rank_at(const struct keyspace *ks, struct rt_slice directory, int64_t revision)
{
	struct index_place at = { revision, directory, INDEX_DIRECTORY };
	return key_index_summary(&ks->contenders, NULL, &at).item.keys;
}

static const struct rt_blob *contender_at(const struct keyspace *ks, uint32_t rank)
{
	uint32_t slot;
	const struct index_page *leaf = key_index_select(&ks->contenders, rank, &slot);
	return key_index_item(leaf, slot)->block;
}

bool keyspace_search_queue(
	const struct keyspace *ks, const struct keys_range *q, struct queue_answer *ret)
{
	if (ks == NULL || q->sort != KEYS_TARGET_CREATE_REVISION || q->limit != 1 ||
		q->min_mod_revision != 0 || q->max_mod_revision != 0 ||
		q->min_create_revision != 0 || (q->flags & KEYS_RANGE_FLAG_COUNT_ONLY) ||
		!is_directory(q->span))
		return false;
	struct rt_slice directory = q->span.key;
	uint32_t first = rank_at(ks, directory, 0), end = rank_at(ks, directory, INT64_MAX);
	uint32_t count = end - first;
	if (count != keyspace_count(ks, q->span))
		return false;
	if (q->max_create_revision != 0 && q->max_create_revision < INT64_MAX)
		end = rank_at(ks, directory, q->max_create_revision + 1);
	*ret = (struct queue_answer){ .count = count, .more = end > first + 1 };
	if (end == first)
		return true;
	/* Of those that one transaction has created, the least key comes first in either direction. */
	if (q->flags & KEYS_RANGE_FLAG_DESCENDING)
		first = rank_at(
			ks, directory, key_block_fields(contender_at(ks, end - 1)).create_revision);
	ret->block = contender_at(ks, first);
	return true;
}

void range_collector_take(struct range_collector *c, const struct queue_answer *answer)
{
	c->more = answer->more;
	if (answer->block == NULL)
		return;
	struct keys_pair pair = keyspace_pair(answer->block);
	(void)range_collector_add(c, &pair);
}
