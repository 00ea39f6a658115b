/* Bootstrap: what an empty server does, given what the others say in their hellos. Pure.
 *
 * B1  a server that hears of an ensemble with a history joins it, and has no vote until its log is
 *     complete: it may have been wiped, and must not vote as if it had never promised anything
 * B2  a founder makes up a new id, and only the processes that it had heard by then may take that
 *     id and vote at once. None of them can have promised anything under it, so an id never gets
 *     a second history
 * B3  a wiped server cannot tell that from a first start, so nobody founds before there was time to
 *     be called by an ensemble that has it as a member
 * B4  an id in which nobody has voted, as far as can be heard, may still have a history at a server
 *     that is away. It is given up only when every voter has been heard
 * B5  until the log names the members, each founder counts votes by its own configuration. So a
 *     founder leaves out servers that would settle for fewer votes than it needs, and a sole voter
 *     never votes under an id that others may have a history for
 * B6  an ensemble that does not claim this server is joined only when the others had time to answer
 * B7  only a server that may found votes at once. A founder goes by hellos that can be outdated, so it
 *     may make up an id after the others have begun without it. That id stays without a history, even
 *     if they are wiped: a majority has used up its initialize files
 * B8  a founder can lose its ensemble in a crash before its first write, after another server has joined it. A joiner
 *     that has never heard of a term has no data and has promised nothing. So it may move to an ensemble that has it
 *     as a member, while it hears nobody with a history under its own id. It never founds, and never votes at once
 * B9  a vote needs a connection in each direction. A founder counts on, and gives way to, only servers with which it
 *     has both. Otherwise its id could take up a majority that elects nobody, while latecomers may not vote (B2)
 * B10 a listed server that rejects this one cannot say whether it has a history, as when it has not been told of a new
 *     member yet. Until it has said hello, this one may not found, even if the other has stopped meanwhile */
#ifndef PANDO_NODE_MEET_H
#define PANDO_NODE_MEET_H

#include <stdbool.h>
#include <stdint.h>

#define MEET_ID_BYTES 16u
/* So long a majority waits for the rest before it begins without them: to begin together is simpler for everybody. */
#define MEET_PATIENCE_MS 2000
/* And so long when something listens at another one's address: it may be reading the only data that there are. */
#define MEET_SILENT_MS 600000

struct meet_server {
	uint32_t server_id;
	bool votes;     /* by the configuration; false for a caller that this does not name */
	bool heard;     /* it is there, and has said hello; true of this server itself */
	bool silent;    /* not heard, but something listens there */
	bool one_way;   /* only one of the two has been able to call the other (B9) */
	bool may_found; /* db.autocreate, or its initialize file, lets it begin a new tree */
	/* What it said last, even if it is gone now: */
	bool formed;       /* its ensemble has a history: somebody has voted in it */
	bool only_joined;  /* but it knows that only from having joined */
	bool other_quorum; /* its configuration allows a quorum that may miss this server's (B5) */
	bool counts_me;    /* it has founded its ensemble with this very process (B2) */
	bool lists_me;     /* its ensemble has this server as a member, or is adding it */
	bool claims_me;    /* its ensemble has a quorum, and this server as a member */
	uint8_t ensemble_id[MEET_ID_BYTES]; /* zeros: it has none yet */
};

enum meet_answer {
	MEET_FOUND = 1, /* make up an id, and begin */
	MEET_BEGIN,     /* as a founder of that ensemble, with a vote */
	MEET_JOIN,      /* an ensemble that exists: without a vote until the log is whole */
	/* All others mean: wait. */
	MEET_SPLIT,      /* others are in different ensembles: a person has to look */
	MEET_FEW,        /* for a majority of the voters */
	MEET_ONE_WAY,    /* for connections in both directions with a majority (B9) */
	MEET_FORBIDDEN,  /* too few of them may found */
	MEET_REJECTED,   /* for a server that rejects this one (B10) */
	MEET_UNFINISHED, /* for all voters (B4) */
	MEET_MISMATCH,   /* for a majority that it can count (B5) */
	MEET_PATIENT,    /* for the time (B3), or for a server that is silent */
	MEET_FOLLOW      /* for the one with the lowest id to found */
};

/* Whether the id is all zeros, which stands for none. */
bool meet_id_is_none(const uint8_t id[MEET_ID_BYTES]);

static inline bool meet_waits(enum meet_answer answer) { return answer >= MEET_SPLIT; }

/* servers: all that the configuration names, this one (server_id) included, and callers that have
 * it as a member. wait_ms: the key bootstrapWaitMs. The id is set for MEET_BEGIN and MEET_JOIN. */
enum meet_answer node_meet(const struct meet_server *servers, uint32_t count, uint32_t server_id,
	int64_t waited_ms, int64_t wait_ms, uint8_t ret_ensemble_id[MEET_ID_BYTES]);

/* B8: for a joiner of that id, a server of the one other ensemble to move to; or NULL. */
const struct meet_server *meet_rescuer(
	const struct meet_server *servers, uint32_t count, const uint8_t joined_id[MEET_ID_BYTES]);
/* In place of node_meet, when such a joiner starts: MEET_JOIN, of the same ensemble or the other, or MEET_PATIENT. */
enum meet_answer meet_again(const struct meet_server *servers, uint32_t count,
	const uint8_t joined_id[MEET_ID_BYTES], int64_t waited_ms,
	uint8_t ret_ensemble_id[MEET_ID_BYTES]);

/* Whether a majority of the voters is heard, and has this id. */
bool meet_has_majority(const struct meet_server *servers, uint32_t count,
	const uint8_t ensemble_id[MEET_ID_BYTES]);

#endif
