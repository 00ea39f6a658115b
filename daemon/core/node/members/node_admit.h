/* Peer admission and bootstrap: what this server says in its hello, whose hello it accepts, which
 * servers it keeps connections to, and how an empty server finds its ensemble (node_meet.h has that
 * rule). Pure: the driver owns the connections, and is reached through the hooks.
 *
 *     admit_init(&a, &config);
 *     without an ensemble yet: admit_meet_begin, then admit_meet until it is true
 *     admit_start, once the node has been started
 *     in every turn: admit_effects and admit_tick; and admit_hello, admit_event as peers come and go
 *
 * One thread at a time, that of the node. */
#ifndef PANDO_NODE_ADMIT_H
#define PANDO_NODE_ADMIT_H

#include "daemon/core/node/members/node_meet.h"
#include "daemon/core/node/node.h"

#define ADMIT_LINES_BYTES (8u << 10) /* of server lines in a hello */
#define ADMIT_LINE_BYTES 640u        /* of one: two host names of full length, and the rest */
#define ADMIT_MEETING_MAX (2 * NODE_MEMBERS_MAX)

/* A server.N line of the configuration. */
struct admit_line {
	uint32_t id;
	bool votes;
	struct rt_slice text; /* has to outlive the admit */
};

struct admit_hooks {
	void *arg;
	/* What to say from the next connection on; again: existing connections are made again. */
	void (*hello)(void *arg, struct rt_slice hello, bool again);
	/* Keep a connection to that server; line says where it is. */
	void (*dial)(void *arg, uint32_t id, struct rt_slice line);
	/* Close the connections to and from it, and make no more. */
	void (*hang_up)(void *arg, uint32_t id);
	/* Whether the connection to it is open. */
	bool (*connected)(void *arg, uint32_t id);
	/* Whether something listens at its address, though it may not have said hello. */
	bool (*answers)(void *arg, uint32_t id);
	/* Ends this process and starts it again, soon: see admit_tick. */
	void (*restart)(void *arg);
	/* Steps the node, with the time filled in. */
	void (*step)(void *arg, const struct node_event *ev);
	/* Of a connection that is open. */
	void (*redial)(void *arg, const struct node_redial *what);
	/* Whether it has rejected this server since it last said hello; NULL if no server does. */
	bool (*rejects)(void *arg, uint32_t id);
};

struct admit_config {
	uint32_t server_id;
	uint64_t life;         /* random: tells this process from others with the same id */
	uint32_t level;        /* the newest of apply that this server admits to */
	uint64_t initial_zxid; /* the log begins after it */
	int64_t wait_ms;       /* before founding: the key bootstrapWaitMs */
	bool joined;           /* the data directory was empty when it came to its ensemble */
	bool rejoins;          /* and still is, but for that ensemble's id: see B8 in node_meet.h */
	bool unconfirmed;      /* see K4 in node_claims.c */
	struct admit_line lines[NODE_MEMBERS_MAX];
	uint32_t line_count;
	struct admit_hooks hooks;
};

struct admit {
	struct admit_config config;
	const struct node *node; /* NULL until admit_start */

	/* As last said to others. */
	uint8_t ensemble_id[MEET_ID_BYTES];
	uint8_t folder_id[MEET_ID_BYTES];
	bool formed;
	bool join; /* this log is not whole: others have to mend it */

	bool empty_joiner; /* it joined with an empty directory, and had no term at this start */
	bool may_found;
	bool quorum;
	bool stopping;
	uint64_t founders[NODE_MEMBERS_MAX]; /* lives that were heard when this process founded */
	uint32_t founder_count;
	int64_t look_ms; /* when the hello is next brought up to date */

	/* What the others have said: one for each line, then callers that have this server as a member. */
	struct meet_server meeting[ADMIT_MEETING_MAX];
	struct heard {
		uint64_t life;
		int64_t ms; /* of its hello, or when it was last connected; 0: never */
		uint64_t calling_life, answering_life; /* of the last hello in each direction */
	} heard[ADMIT_MEETING_MAX];
	uint32_t meeting_count;
	int64_t meeting_since_ms;
	/* It was started without permission to bootstrap. */
	bool started_to_join;
	enum meet_answer answer; /* the last one */
	int64_t majority_ms; /* when this server's ensemble, without a term so far, last looked viable */

	uint32_t dialled[NODE_MEMBERS_MAX];
	uint32_t dialled_count;
	/* The process that answered at a server's address, by its number. */
	struct reached {
		bool used;
		uint32_t server_id;
		uint64_t life;
		uint64_t
			other_life; /* that has connected while this one was believed to be there */
		int64_t other_ms;   /* since when */
	} reached[NODE_MEMBERS_MAX];
	/* Where those of this ensemble that have connected say that they are. */
	struct caller {
		uint32_t server_id;
		uint32_t line_bytes;
		uint8_t line[ADMIT_LINE_BYTES];
	} callers[NODE_MEMBERS_MAX];
	/* Servers that are dialled for a while, though they are no members as far as this one knows. */
	struct guest {
		uint32_t server_id;
		int64_t until_ms;
	} guests[NODE_MEMBERS_MAX];
	uint32_t guest_count;
};

/* Calls no hook, and owns nothing that would have to be freed. */
void admit_init(struct admit *a, const struct admit_config *config);

/* This server has no log, or one in which it has never voted (then ensemble_id is not zeros): it
 * says so, and dials every server that the configuration names. */
void admit_meet_begin(struct admit *a, const uint8_t ensemble_id[MEET_ID_BYTES],
	const uint8_t folder_id[MEET_ID_BYTES], bool may_found, int64_t now_ms);
/* To be called every ADMIT_LOOK_MS. True when there is an ensemble to belong to. inout_ensemble_id
 * comes with random bytes, which stay if this server founds it. *ret_join: it has a history, which
 * this server has to learn before it votes. */
#define ADMIT_LOOK_MS 100
bool admit_meet(struct admit *a, bool may_found, int64_t now_ms,
	uint8_t inout_ensemble_id[MEET_ID_BYTES], bool *ret_join);
/* What admit_meet waits for, and the remedy, for people. Static. */
const char *admit_waits_for(const struct admit *a);

/* The node has been stepped with this NODE_START; it has to outlive the admit. */
void admit_start(
	struct admit *a, const struct node *node, const struct node_event *start, int64_t now_ms);
/* Before the effects' messages are sent: redials, and follows changes of members and the first vote. */
void admit_effects(struct admit *a, const struct node_effects *fx, int64_t now_ms);
/* Now and then: ends the connections to those that are members no more, and brings the hello up to
 * date. A server whose founding nobody completes restarts: it has promised nothing, and only
 * bootstrap can give it another ensemble. So does a stranded joiner. */
void admit_tick(struct admit *a, int64_t now_ms);
/* The process is shutting down. From now on it is not restarted: the new one would not know that. */
void admit_stop(struct admit *a);

/* A hello came, from the server that was dialled or (MEMBER_ID_NONE) on an accepted connection.
 * 0: go on, *ret_from is who it is. Otherwise the connection has to end, with the reason in
 * *ret_err; PANDO_EAGAIN is one that nobody needs to hear of. */
int admit_hello(struct admit *a, uint32_t dialled, struct rt_slice hello, int64_t now_ms,
	uint32_t *ret_from, struct rt_err *ret_err);
/* NODE_CONNECTED, NODE_LOST or NODE_RECEIVED: goes to the node, once there is one. */
void admit_event(struct admit *a, const struct node_event *ev);

#endif
