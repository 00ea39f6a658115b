#include "daemon/core/node/members/node_list.h"

#include <string.h>

#include "daemon/base/member.h"
#include "schema/runtime/rt_auto.h"

/* The records that follow the first member's extra. */
static void read_made(struct list *l, struct rt_reader *r)
{
	l->made_count = 0;
	while (l->made_count < DISK_CHANGES_MADE_KEPT && rt_left(r) > 0 &&
		disk_change_made_decode(r, &l->made[l->made_count]) == 0)
		l->made_count++;
}

bool list_has_record(const struct list *l, const struct disk_change_made *record)
{
	for (uint32_t i = 0; i < l->made_count; i++)
		if (l->made[i].asker == record->asker && l->made[i].number == record->number)
			return true;
	return false;
}

void list_add_record(struct list *l, const struct disk_change_made *record)
{
	ASSERT(l->made_count <= DISK_CHANGES_MADE_KEPT);
	if (l->made_count == DISK_CHANGES_MADE_KEPT)
		memmove(&l->made[0], &l->made[1], --l->made_count * sizeof l->made[0]);
	l->made[l->made_count++] = *record;
}

bool list_decode(struct rt_slice encoded, struct list *ret)
{
	struct disk_entry_members m;
	struct rt_reader r = rt_reader_of(encoded.p, encoded.len);
	if (disk_entry_members_decode(&r, &m) != 0 || m.members.count > (int32_t)NODE_MEMBERS_MAX)
		return false;
	struct rt_reader each = rt_reader_of_vec(m.members);
	ret->joint = m.joint;
	ret->count = ret->made_count = 0;
	ret->leaves = 0;
	for (int32_t i = 0; i < m.members.count; i++) {
		struct disk_member one;
		struct disk_member_extra *x = &ret->extra[ret->count];
		if (disk_member_decode(&each, &one) != 0)
			return false;
		r = rt_reader_of(one.extra.p, one.extra.len);
		if (disk_member_extra_decode(&r, x) != 0)
			*x = (struct disk_member_extra){ 0 };
		else if (i == 0)
			read_made(ret, &r);
		if (one.votes == RAFT_VOTER_OLD)
			ret->leaves |= UINT64_C(1) << i;
		ret->v[ret->count++] = (struct raft_member){ .id = one.server_id,
			.votes = one.votes & RAFT_VOTER };
	}
	return true;
}

uint32_t list_place(const struct list *l, uint32_t id)
{
	uint32_t i = 0;
	while (i < l->count && l->v[i].id < id)
		i++;
	return i;
}

bool list_has(const struct list *l, uint32_t id)
{
	uint32_t i = list_place(l, id);
	return i < l->count && l->v[i].id == id;
}

void list_remove(struct list *l, uint32_t id)
{
	uint32_t i = list_place(l, id);
	if (!list_has(l, id))
		return;
	l->count--;
	memmove(&l->v[i], &l->v[i + 1], (l->count - i) * sizeof l->v[0]);
	memmove(&l->extra[i], &l->extra[i + 1], (l->count - i) * sizeof l->extra[0]);
}

bool list_put(struct list *l, uint32_t id, uint8_t votes, struct rt_slice line)
{
	uint32_t i = list_place(l, id);
	if (!list_has(l, id)) {
		if (l->count == NODE_MEMBERS_MAX)
			return false;
		memmove(&l->v[i + 1], &l->v[i], (l->count - i) * sizeof l->v[0]);
		memmove(&l->extra[i + 1], &l->extra[i], (l->count - i) * sizeof l->extra[0]);
		l->count++;
		l->extra[i] = (struct disk_member_extra){ 0 };
	}
	l->v[i] = (struct raft_member){ .id = id, .votes = votes };
	l->extra[i].address = line;
	return true;
}

/* Whether ZooKeeper's clients could not parse this line. If so, *ret is the corrected member. */
static bool needs_completion(struct rt_slice line, struct member *ret)
{
	return member_parse(line, ret, NULL) == 0 && member_complete(ret);
}

bool list_needs_completion(const struct list *l)
{
	struct member m;
	for (uint32_t i = 0; i < l->count; i++)
		if (needs_completion(l->extra[i].address, &m))
			return true;
	return false;
}

enum raft_answer list_propose(struct raft *raft, struct list *l)
{
	AUTO(rt_buf_done) struct rt_buf b = { .max = UINT32_MAX / 4 };
	AUTO(rt_buf_done) struct rt_buf line = { .max = LIST_LINE_BYTES };
	ASSERT(l->count <= NODE_MEMBERS_MAX && l->made_count <= DISK_CHANGES_MADE_KEPT);
	size_t at[NODE_MEMBERS_MAX];
	for (uint32_t i = 0; i < l->count; i++) {
		ASSERT(i == 0 || l->v[i - 1].id < l->v[i].id);
		struct disk_member_extra extra = l->extra[i];
		struct member m;
		if (needs_completion(extra.address, &m)) {
			rt_buf_clear(&line);
			member_print(&m, &line);
			extra.address = rt_slice_of(line.p, line.len);
		}
		size_t bytes = disk_member_extra_size(&extra);
		at[i] = b.len;
		uint8_t *p = rt_buf_grow(&b, bytes);
		ASSERT(p != NULL);
		struct rt_writer w = rt_writer_of(p, bytes);
		disk_member_extra_encode(&w, &extra);
		for (uint32_t k = 0; i == 0 && k < l->made_count; k++) {
			p = rt_buf_grow(&b, DISK_CHANGE_MADE_BYTES);
			ASSERT(p != NULL);
			w = rt_writer_of(p, DISK_CHANGE_MADE_BYTES);
			disk_change_made_encode(&w, &l->made[k]);
		}
	}
	for (uint32_t i = 0; i < l->count; i++)
		l->v[i].extra =
			rt_slice_of(b.p + at[i], (i + 1 < l->count ? at[i + 1] : b.len) - at[i]);
	enum raft_answer a = raft_change(raft, l->v, l->count);
	return a;
}
