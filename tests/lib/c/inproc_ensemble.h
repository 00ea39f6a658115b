/* Several whole servers (inproc.h) on a deterministic network that moves in hops: one hop delivers every message in
 * flight, and then lets each server do all that it can, disk included. Hops therefore count message delays. */
#ifndef PANDO_TESTS_INPROC_ENSEMBLE_H
#define PANDO_TESTS_INPROC_ENSEMBLE_H

#include "tests/lib/c/inproc.h"

#define ENSEMBLE_SERVERS_MAX 5u

struct ensemble_message;

struct ensemble_server {
	struct ensemble *ensemble;
	uint32_t id;
	struct inproc *process;
	bool disk_stalled;
	bool deaf;    /* it runs, but no message reaches it */
	bool mute;    /* no message leaves it */
	bool lagging; /* it stays in contact, but appends reach it without their entries */
};

struct ensemble {
	struct ensemble_server servers[ENSEMBLE_SERVERS_MAX + 1]; /* by id, from 1 */
	uint32_t count;
	uint32_t away;                    /* this server is paused and cut off; 0 for none */
	uint64_t sent[UINT8_MAX + 1];     /* messages so far, by kind */
	struct ensemble_message *network; /* in flight, oldest first */
	struct rt_buf members;
};

/* Starts the voters, which get the lowest ids, and the learners, and waits for a leader. */
void ensemble_init(struct ensemble *e, uint32_t voters, uint32_t learners);
void ensemble_done(struct ensemble *e);

/* Tells the leader what hellos would, so that it uses the newest feature version. */
void ensemble_raise_version(struct ensemble *e);

/* Lets every server do what it can without another message. */
void ensemble_work(struct ensemble *e);
/* One message delay. Returns false if nothing was in flight. */
bool ensemble_hop(struct ensemble *e);
/* Runs everything that can happen without time passing. */
void ensemble_settle(struct ensemble *e);
/* Lets time pass, on a network without delay. */
void ensemble_live(struct ensemble *e, int64_t ms);

/* The id of the leader among the servers that are not away; 0 for none. */
uint32_t ensemble_leader(const struct ensemble *e);
/* The server that was away resumes and reconnects. */
void ensemble_heal(struct ensemble *e);

#endif
