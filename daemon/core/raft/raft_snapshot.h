/* Snapshot transfer, inside of raft: a stream of bytes from the leader's state file to a member that is behind the log.
 *
 * The receiver acknowledges each chunk as it arrives (STATE_RECEIVED), and says how much more it can queue for its
 * disk. The leader keeps as much in flight as the link carries without building a queue. The receiver answers an
 * empty chunk with the offset that it wants: that is how the leader asks. */
#ifndef PANDO_RAFT_SNAPSHOT_H
#define PANDO_RAFT_SNAPSHOT_H

#include "daemon/core/raft/raft.h"
#include "schema/peer_gen.h"
#include "schema/runtime/rt_blob.h"

struct peer;

/* ---- raft_snapshot_send.c ---- */

#define SNAPSHOT_FLIGHTS_MAX 64U

struct snapshot_sender {
	uint64_t transfer; /* 0 until the driver has begun one */
	uint64_t index;    /* of the snapshot's last entry */

	/* Offsets. */
	uint64_t arrived;
	uint64_t furthest; /* the highest value that `arrived` has had */
	uint64_t sent;
	uint64_t limit; /* of what the receiver can queue; 0: it takes one chunk at a time */
	bool sent_last;

	bool acknowledged;  /* the receiver has answered at all */
	bool expects_chunk; /* what the driver is reading is still of use */
	int64_t retry_ms;   /* the driver is asked for nothing until then */
	int64_t news_ms;    /* when something was last sent or acknowledged */

	struct snapshot_flight {
		uint64_t end;
		int64_t sent_ms;
	} flights[SNAPSHOT_FLIGHTS_MAX]; /* unacknowledged chunks, oldest first */
	uint32_t flight_count;

	uint64_t window_bytes;
	uint64_t peak_bytes; /* in flight, since the window last shrank */
	int64_t base_ms;     /* the round trip without a queue */
};

/* From the start of a snapshot until the member has the entries that were written meanwhile. */
struct catch_up {
	bool active;
	int64_t progress_ms;
	uint64_t goal; /* the log's last index at goal_ms; 0 while the snapshot is sent */
	int64_t goal_ms;
	uint64_t loading;    /* the index of an earlier snapshot that it may be loading, or 0 */
	int64_t load_ms;     /* how long the member may take to load its snapshot */
	uint32_t rejections; /* times that it was sent a whole snapshot, and asked for it again */
};

/* Starts or restarts a snapshot transfer to the member. */
void snapshot_begin(struct raft *r, struct peer *p);
/* The entry that the member must have in order to get the rest from the log. */
uint64_t snapshot_floor(const struct raft *r, const struct peer *p);
/* Asks the driver for what can be sent now. */
void snapshot_effects(struct raft *r, struct peer *p);
/* A member that follows the log has acknowledged more of it. */
void catch_up_note_match(struct raft *r, struct peer *p);
/* The receiver's two kinds of acknowledgement. */
void receive_state_received(
	struct raft *r, const struct peer_header *h, const struct peer_state_received *m);

/* ---- raft_snapshot_receive.c ---- */

/* Adjacent chunks, joined. The slices of `piece` are set when it goes to the driver. */
struct snapshot_part {
	struct raft_piece piece; /* transfer 0: there is none */
	struct rt_blob *members;
	struct rt_buf bytes;
};

struct snapshot_receiver {
	uint64_t transfer;
	uint64_t index;
	uint64_t offset; /* of the next byte that it wants */
	bool has_last;
	struct snapshot_part queued, writing;
};

void snapshot_receiver_done(struct snapshot_receiver *in);
/* Takes a chunk, which is copied and goes to the driver together with adjacent ones. */
void receive_state(struct raft *r, const struct peer_header *h, const struct peer_state *m);

#endif
