/* One node in the hands of a test, which is its log, its disk, its clock and everybody else. */
#ifndef PANDO_TESTS_ONE_NODE_H
#define PANDO_TESTS_ONE_NODE_H

#include "daemon/core/node/node.h"

#define TICK 100
#define TIMEOUT 4000

extern struct node *n;         /* server 2 */
extern struct node_effects fx; /* of the last step */
extern struct feed_batch fb;   /* what was applied last */
extern struct rt_err err;
extern int64_t now_ms;
extern int64_t wall_ms; /* catches up with now_ms at each step */
extern uint64_t last_write;       /* given to the log */
extern struct raft_hard_state hs; /* likewise */

/* Before and after each test. */
void begin(void);
void end(void);
/* A new node, alone, in n; the one before is the test's to free. */
void fresh(void);

void step(struct node_event ev);
void start(uint64_t index);
/* All that was given to the log is durable; what that commits is applied. */
void commit(void);
/* Proposes an entry for connection 9 of a shard. */
void propose(uint32_t shard, const struct rt_buf *payload);

#endif
