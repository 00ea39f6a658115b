#include "tests/lib/c/safety.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "schema/disk_gen.h"
#include "schema/runtime/rt_hash.h"
#include "schema/runtime/rt_mem.h"

/* An entry that some log has, or had. */
struct logged {
	struct logged *next; /* of the same index, and another term */
	uint64_t term;
	uint64_t prev_term;
	uint64_t sum;
	uint32_t only; /* the server that alone has had it; 0 when there were more */
	uint64_t holders; /* all that have had it: a bit for each, by id modulo 64 */
};

struct safety_index {
	struct logged *logged;
	uint64_t sum;     /* of the one that was applied */
	uint64_t by_term; /* in which that was committed, at the latest */
};

__attribute__((format(printf, 1, 2))) static _Noreturn void broken(const char *fmt, ...)
{
	static char what[200];
	va_list ap;
	va_start(ap, fmt);
	vsnprintf(what, sizeof what, fmt, ap);
	va_end(ap);
	rt_panic(__FILE__, __LINE__, what);
}

/* The array, with a place of that number; what is new in it is zeros. */
static void *reach(void *v, uint64_t *inout_cap, uint64_t place, size_t bytes)
{
	if (place < *inout_cap)
		return v;
	uint64_t cap = 2 * place + 64;
	uint8_t *p = rt_realloc(v, cap * bytes);
	memset(p + *inout_cap * bytes, 0, (cap - *inout_cap) * bytes);
	*inout_cap = cap;
	return p;
}

static struct safety_index *index_at(struct safety *k, uint64_t index)
{
	k->indexes = reach(k->indexes, &k->index_cap, index, sizeof *k->indexes);
	return &k->indexes[index];
}

void safety_done(struct safety *k)
{
	for (uint64_t i = 0; i < k->index_cap; i++)
		for (struct logged *x = k->indexes[i].logged, *next; x != NULL; x = next) {
			next = x->next;
			rt_free(x);
		}
	rt_free(k->indexes);
	rt_free(k->leaders);
}

uint64_t safety_sum(const struct raft_entry *e)
{
	return rt_hash(e->payload.p, e->payload.len, rt_hash_u64(e->index, e->term)) | 1;
}

void safety_leads(struct safety *k, uint32_t server, uint64_t term, uint64_t last_index)
{
	for (uint64_t i = k->leader_count; i-- > 0;) {
		if (k->leaders[i].term != term)
			continue;
		if (k->leaders[i].server != server)
			broken("server %u leads in term %" PRIu64 ", and so did server %u", server,
				term, k->leaders[i].server);
		return;
	}
	k->leaders = reach(k->leaders, &k->leader_cap, k->leader_count, sizeof *k->leaders);
	k->leaders[k->leader_count++] = (struct safety_leader){ term, server, last_index };
	k->newest_term = term > k->newest_term ? term : k->newest_term;
	uint64_t owed = k->applied;
	while (owed > 0 && k->indexes[owed].by_term >= term)
		owed--;
	if (last_index < owed)
		broken("server %u leads in term %" PRIu64 " with %" PRIu64
		       " entries, where %" PRIu64 " are committed",
			server, term, last_index, owed);
}

void safety_logs(struct safety *k, uint32_t server, const struct raft_entry *e, uint64_t prev_term)
{
	struct safety_index *at = index_at(k, e->index);
	struct logged *x = at->logged;
	while (x != NULL && x->term != e->term)
		x = x->next;
	if (x == NULL) {
		x = rt_alloc(sizeof *x);
		*x = (struct logged){ .next = at->logged, .term = e->term, .only = server };
		at->logged = x;
	}
	x->holders |= UINT64_C(1) << server % 64;
	/* who is alone, and could not write its term down, may lead again in it, and make others */
	if (x->only == server) {
		x->sum = safety_sum(e);
		x->prev_term = prev_term;
		return;
	}
	x->only = 0;
	if (x->prev_term == SAFETY_UNKNOWN)
		x->prev_term = prev_term;
	if (x->sum != safety_sum(e) || (prev_term != SAFETY_UNKNOWN && prev_term != x->prev_term))
		broken("server %u has entry %" PRIu64 " of term %" PRIu64
		       ", but not the log that others have up to there",
			server, e->index, e->term);
}

/* Leader completeness, for leaders that were elected before the entry was known to be committed. */
static void check_later_leaders(
	const struct safety *k, uint32_t server, uint64_t term, uint64_t index)
{
	for (uint64_t i = 0; term < k->newest_term && i < k->leader_count; i++)
		if (k->leaders[i].term > term && k->leaders[i].last_index < index)
			broken("server %u commits entry %" PRIu64 " in term %" PRIu64
			       ", but the leader of term %" PRIu64 " was elected without it",
				server, index, term, k->leaders[i].term);
}

/* Whether the holders are a majority of that half of the voters, or there is no such half. */
static bool is_majority(struct rt_slice members, uint8_t half, uint64_t holders)
{
	struct disk_entry_members m;
	struct disk_member one;
	struct rt_reader rd = rt_reader_of(members.p, members.len);
	int rc = disk_entry_members_decode(&rd, &m);
	ASSERT(rc == 0);
	uint32_t voters = 0, with = 0;
	rd = rt_reader_of_vec(m.members);
	while (rt_left(&rd) > 0 && disk_member_decode(&rd, &one) == 0) {
		voters += (one.votes & half) != 0;
		with += (one.votes & half) != 0 && (holders >> one.server_id % 64 & 1);
	}
	return voters == 0 || 2 * with > voters;
}

void safety_commits(uint32_t server, uint64_t term, const struct raft_entry *e)
{
	if (e->term != term)
		broken("server %u commits entry %" PRIu64 " of term %" PRIu64
		       " by counting, in term %" PRIu64,
			server, e->index, e->term, term);
}

void safety_has_quorum(
	struct safety *k, uint32_t server, const struct raft_entry *e, struct rt_slice members)
{
	const struct logged *x = index_at(k, e->index)->logged;
	while (x != NULL && x->term != e->term)
		x = x->next;
	if (x == NULL || !is_majority(members, RAFT_VOTER, x->holders) ||
		!is_majority(members, RAFT_VOTER_OLD, x->holders))
		broken("server %u commits entry %" PRIu64 ", which no quorum has on disk", server,
			e->index);
}

bool safety_applies(struct safety *k, uint32_t server, uint64_t term, const struct raft_entry *e)
{
	struct safety_index *at = index_at(k, e->index);
	if (e->index <= k->applied) {
		if (at->sum != safety_sum(e))
			broken("server %u applies another entry %" PRIu64 " (of term %" PRIu64
			       ") than others did",
				server, e->index, e->term);
		return false;
	}
	if (e->index != k->applied + 1)
		broken("server %u applies entry %" PRIu64 ", and nobody the one before", server,
			e->index);
	check_later_leaders(k, server, term, e->index);
	k->applied = e->index;
	at->sum = safety_sum(e);
	at->by_term = term;
	return true;
}
