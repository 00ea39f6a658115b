/* What stock clients ask in one run of four besides their usual load, and the model of it: getACL,
 * getAllChildrenNumber, getEphemerals, multiRead, pages of children with random filters, and guarded znodes.
 *
 * A guarded znode is "/p0" to "/p7". Its number gives the rights that its ACL grants to everybody, so the model needs
 * no ACLs. No super user takes part in these runs. */
#ifndef PANDO_SIM_QUERIES_H
#define PANDO_SIM_QUERIES_H

#include "schema/runtime/rt_buf.h"
#include "schema/wire_gen.h"

struct sim_client;
struct client_op;

/* Whether the ACL of an existing znode grants none of these rights. */
bool queries_deny(struct rt_slice path, int32_t rights);
/* Now and then appends a request to `body` and describes it. */
bool queries_draw(struct sim_client *c, struct client_op *ret, struct rt_buf *body);
/* Returns the code of the reply that is due as of that zxid, and appends its body. Lists that may be in any order are
 * taken from `reply` if they are right. */
int32_t queries_expect(const struct sim_client *c, int32_t op, struct rt_reader request,
	int64_t zxid, struct rt_slice reply, struct rt_buf *out);

#endif
