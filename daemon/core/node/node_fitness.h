/* What this server knows about each member's fitness to lead, and what it tells them about its own. These are only
 * measurements: node_transfer.c decides. A `place` is an index into the node's list of the other members. */
#ifndef PANDO_NODE_FITNESS_H
#define PANDO_NODE_FITNESS_H

#include "daemon/core/node/node.h"
#include "schema/peer_gen.h"

#define FITNESS_REPORT_MS 1000
/* Smaller differences between two members' times are noise. */
#define FITNESS_MARGIN_MS 50
#define FITNESS_PAD_MIN_BYTES (4U << 10)
#define FITNESS_SAMPLES 15U
/* A voter with a priority follows one leader for this many election timeouts before it applies for leadership. */
#define FITNESS_DELAY_TIMEOUTS 10

struct member_fitness {
	uint32_t server_id;
	/* Its last SPEED message, which is valid until stale_ms. A PRIORITY message sets only the priority. */
	struct peer_speed speed;
	int64_t stale_ms, fit_since_ms;
	/* When it last applied to this server for leadership. */
	uint64_t applied_term;
	int64_t applied_ms;
};

struct node_fitness {
	struct member_fitness members[NODE_MEMBERS_MAX]; /* by place */
	uint64_t term;
	int64_t report_ms; /* when the next report is due */
	/* A follower's last padded probes, and how long their result is valid. */
	uint32_t padded_bytes;
	int64_t padded_until_ms;
	/* A leader's latest round trips to a majority, and when the next sample is due. */
	int64_t trips_ms[FITNESS_SAMPLES], sample_ms;
	uint64_t trip_count;
	/* A follower's own application for leadership. */
	struct application {
		enum { APPLICATION_NONE, APPLICATION_SENT, APPLICATION_CAMPAIGNED } stage;
		int64_t fit_since_ms, send_ms, campaigned_ms;
		uint32_t doublings; /* of the delay */
	} application;
};

/* The next exponent of an exponential backoff. */
static inline uint32_t backoff_next(uint32_t doublings) { return doublings + (doublings < 7); }

static inline bool is_far_slower(int64_t ms, int64_t than_ms)
{
	return ms >= 4 * than_ms + FITNESS_MARGIN_MS;
}

/* Takes the samples and sends the messages that are due. */
void fitness_tick(struct node *n);
/* Takes the body of a SPEED or PRIORITY message. */
void fitness_receive(struct node *n, const struct peer_header *h, struct rt_reader *r);

/* Whether this server votes, and is in a state to lead. */
bool fitness_can_lead(const struct node *n);
/* Whether the member is a voter that has reported the same of itself for at least for_ms. */
bool fitness_is_fit(const struct node *n, uint32_t place, int64_t for_ms);
/* Whether the member is a voter that has caught up, and is asking this leader for leadership. */
bool fitness_is_applicant(const struct node *n, uint32_t place);
/* The sync time of the fastest majority without this server, or else of the fastest other voter; 0 if unknown. */
int64_t fitness_others_sync_ms(const struct node *n);
/* Whether this server's syncs take far longer than those of a majority. */
bool fitness_disk_is_slow(const struct node *n);
/* The median of this leader's latest round trips to a majority. */
int64_t fitness_round_trip_ms(const struct node *n);

#endif
