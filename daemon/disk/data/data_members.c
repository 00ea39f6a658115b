#include "daemon/disk/data/data_members.h"

#include <string.h>

#include "daemon/core/node/members/node_lines.h"
#include "schema/runtime/rt_auto.h"

static struct rt_writer grow(struct rt_buf *b, size_t bytes)
{
	uint8_t *p = rt_buf_grow(b, bytes);
	ASSERT(p != NULL); /* server lines are few and short */
	return rt_writer_of(p, bytes);
}

void data_first_members(const struct run_conf *conf, bool was_standalone, struct rt_buf *out)
{
	struct raft_member members[NODE_MEMBERS_MAX];
	AUTO(rt_buf_done) struct rt_buf extras = { .max = 1u << 20 };
	size_t at[NODE_MEMBERS_MAX + 1] = { 0 };
	for (size_t i = 0; i < conf->member_count; i++) {
		const struct run_conf_member *m = &conf->members[i];
		struct disk_member_extra x = { .address = rt_slice_str(m->text) };
		struct rt_writer w = grow(&extras, disk_member_extra_size(&x));
		disk_member_extra_encode(&w, &x);
		at[i + 1] = extras.len;
		bool votes = was_standalone ? m->id == (uint32_t)conf->server_id : !m->observer;
		members[i] = (struct raft_member){ .id = m->id, .votes = votes ? RAFT_VOTER : 0 };
	}
	for (size_t i = 0; i < conf->member_count; i++)
		members[i].extra = rt_slice_of(extras.p + at[i], at[i + 1] - at[i]);
	raft_members_encode(out, members, (uint32_t)conf->member_count, false);
}

void data_server_lines(const struct run_conf *conf, struct rt_buf *out)
{
	for (size_t i = 0; i < conf->member_count; i++)
		lines_append(out, conf->members[i].id, rt_slice_str(conf->members[i].text));
}

static bool has_own_vote(const struct disk_hard_state *hs, const struct run_conf *conf)
{
	return hs->vote == (uint32_t)conf->server_id + 1 && hs->mend_index == 0;
}

void data_history_next_batch(struct data_history *h) { h->own_vote_term = 0; }

void data_history_add(
	struct data_history *h, const struct run_conf *conf, const struct store_log_record *record)
{
	if (record->kind == DISK_RECORD_KIND_HARD_STATE) {
		struct disk_hard_state hs;
		struct rt_reader r = rt_reader_of(record->payload.p, record->payload.len);
		bool own = disk_hard_state_decode(&r, &hs) == 0 && has_own_vote(&hs, conf);
		h->own_vote_term = own ? hs.term : 0;
		return;
	}
	uint8_t kind = record->payload.len > 0 ? record->payload.p[0] : 0;
	if (record->kind == DISK_RECORD_KIND_RESET || kind == DISK_ENTRY_KIND_MEMBERS)
		h->replicated = true;
	if (record->term == h->term)
		return;
	if (h->term == 0 && kind != DISK_ENTRY_KIND_NOOP) /* with which every term begins */
		h->compacted = true;
	if (record->term == h->own_vote_term)
		h->needed_no_votes = true;
	h->term = record->term;
}

bool data_history_is_standalone(const struct data_history *h, const struct run_conf *conf,
	const struct store_log_tail *tail)
{
	return !h->replicated && !tail->damaged && has_own_vote(&tail->hard_state, conf) &&
	       (h->needed_no_votes || h->compacted);
}
