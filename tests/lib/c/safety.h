/* What raft promises of all servers together (figure 3.2 of the dissertation), held against what they do. Golden
 * scenarios, fuzzers and both simulators have this one judge.
 *
 * What cannot be ends in rt_panic, with words that name servers, entries and terms. One thread. */
#ifndef PANDO_TESTS_SAFETY_H
#define PANDO_TESTS_SAFETY_H

#include "daemon/core/raft/raft.h"

#define SAFETY_UNKNOWN UINT64_MAX

struct safety_leader {
	uint64_t term;
	uint32_t server;
	uint64_t last_index; /* of its log, when it was first seen to lead */
};

/* Zeroed at first. */
struct safety {
	struct safety_index *indexes;
	uint64_t index_cap;
	struct safety_leader *leaders;
	uint64_t leader_cap;
	uint64_t applied;      /* the newest entry, by anybody */
	uint64_t leader_count; /* terms that had one */
	uint64_t newest_term;  /* of those */
};

void safety_done(struct safety *k);

/* What an entry is known by; never 0. */
uint64_t safety_sum(const struct raft_entry *e);

/* The server leads, and its log ends there. Election safety, and leader completeness. */
void safety_leads(struct safety *k, uint32_t server, uint64_t term, uint64_t last_index);
/* It puts the entry into its log, behind one of prev_term, which may be SAFETY_UNKNOWN. Log matching. */
void safety_logs(struct safety *k, uint32_t server, const struct raft_entry *e, uint64_t prev_term);
/* It applies the entry, while it is in that term. State machine safety. True when it is the first to. */
bool safety_applies(struct safety *k, uint32_t server, uint64_t term, const struct raft_entry *e);
/* It is the first to commit up to this entry, while in that term. The entry must be of that term (3.6.2). */
void safety_commits(uint32_t server, uint64_t term, const struct raft_entry *e);
/* A quorum of these entry_members must have logged the entry that the server commits. For callers that report only
 * durable entries to safety_logs. */
void safety_has_quorum(
	struct safety *k, uint32_t server, const struct raft_entry *e, struct rt_slice members);

#endif
