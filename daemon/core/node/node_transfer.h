/* Decides when a leader transfers leadership, and to whom. Raft carries it out. */
#ifndef PANDO_NODE_TRANSFER_H
#define PANDO_NODE_TRANSFER_H

#include "daemon/core/node/node.h"

/* The most urgent first. */
enum transfer_reason {
	TRANSFER_STOPPING,
	TRANSFER_LOG_HANGS,
	TRANSFER_FLUSH_HANGS,
	TRANSFER_SLOW,
	TRANSFER_PRIORITY,
	TRANSFER_REASONS
};

struct node_transfer {
	struct node_handover last;
	/* A server that has handed over for being slow declines leadership until then. */
	int64_t unwilling_until_ms;
	uint32_t unwilling_doublings;
	/* The rest starts afresh whenever this server becomes the leader. */
	struct transfer_retry {
		int64_t at_ms;
		uint32_t attempts;
	} retries[TRANSFER_REASONS];
	struct log_progress {
		int64_t synced_ms;   /* when it last ended a sync, or had none to do */
		int64_t complete_ms; /* when it last had every committed entry */
		int64_t committed_ms, commit_took_ms;
		bool hangs;
	} log;
	struct slowness {
		/* Every review since that time and that count of syncs has found this reason. */
		enum node_slowness reason;
		int64_t since_ms;
		uint64_t since_syncs;
		uint64_t load_bytes;          /* the most in flight to one member meanwhile */
		struct node_handover finding; /* of the last review */
		int64_t review_ms;            /* when the next is due */
	} slow;
};

/* Follows the leader's log after every event. `before` is Raft's status after the previous one. */
void transfer_look(struct node *n, const struct raft_status *before);
/* Starts the most urgent transfer that is due. */
void transfer_tick(struct node *n);
/* Starts a transfer if this server leads, because it is about to stop. */
void transfer_before_stop(struct node *n);
/* Starts the transfer that a client has asked for. False if that voter cannot take over now. */
bool transfer_on_request(struct node *n, uint32_t server_id);
/* The size of the probe that this leader wants that member to time; 0 for none. */
uint64_t transfer_pad_bytes(const struct node *n, uint32_t server_id);

#endif
