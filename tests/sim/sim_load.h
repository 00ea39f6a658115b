/* The workload of the clients that share registers: which request comes next, independent of how it is sent.
 *
 *     /k0 ... /k3    registers that are created, set and deleted, sometimes as ephemeral, container or TTL nodes
 *     /k4, /k5       the same, with a child "c" that comes and goes
 *     /k6, /k7       the same, with sequential children, persistent and ephemeral
 *     /eNAME.N       ephemeral nodes that stay as long as their session
 *
 * Every value is "name.number" and is written at most once; see struct check_name. */
#ifndef PANDO_SIM_LOAD_H
#define PANDO_SIM_LOAD_H

#include <stdbool.h>
#include <stdint.h>

#define LOAD_OPS 4u
#define LOAD_SUBTREE_LIMIT 4 /* so that some recursive deletes are refused */

struct rt_buf;
struct sim_client;

struct load_op {
	int32_t op; /* enum wire_op; a create is always WIRE_OP_CREATE */
	char path[48];
	char data[32];
	int32_t version;
	bool ephemeral, sequential;
	bool container; /* this and a TTL only outside a multi */
	int64_t ttl_ms;
	bool variant; /* a create with parents, a recursive delete or a check for absence */
	/* Of a set or a recursive delete. Values are never secrets, so a set's guard is for containers alone. */
	bool guarded;
	int64_t guard_zxid;
};

struct load_request {
	int32_t op;     /* WIRE_OP_MULTI, or that of its only operation */
	uint32_t count; /* of operations */
	struct load_op ops[LOAD_OPS];
	uint32_t key;    /* the register that a getData reads */
	bool is_read;    /* getData, exists or getChildren */
	bool fresh;      /* the read must see all that anybody has been told of */
	uint64_t number; /* of the last value that it writes; 0 for none */
	/* Of a multi: it runs only if that register has this mzxid, and otherwise reads it. */
	bool conditional;
	int64_t if_mzxid;
};

/* Draws the client's next request. */
void load_draw(struct sim_client *c, struct load_request *ret);
/* In some runs, turns some of the writes that were drawn into ones that need feature version 5 or 13. */
void load_add_transactions(struct sim_client *c, struct load_request *q);
/* The enum wire_create_mode of a create. */
int32_t load_mode(const struct load_op *o);
/* Appends the operation as a stock client sends it, without a header. `variant` is ignored. */
void load_encode(struct rt_buf *b, const struct load_op *o, bool watch);
/* How many requests to send at once, as the threads of a service do: mostly one. */
uint32_t load_draw_burst(struct sim_client *c);

#endif
