/* PANDO_AMEND, with which a restore or a move gives a node back its versions and its type.
 *
 * The create or setData before it does the work, and finds it in op_context.amend. So the feed has one change, and no
 * data are copied again, which is why a multi may hold any number of these but only one raise. */
#ifndef PANDO_STATE_AMEND_H
#define PANDO_STATE_AMEND_H

#include "daemon/core/state/state_int.h"

/* Whether the write of this path is amended. A create of parents, or a quota's count, is not. */
static inline bool amend_applies(const struct op_context *c, struct rt_slice path)
{
	return c->amend != NULL && rt_slice_eq(c->amend->path, path);
}

/* block_new for such a write. `written` is what it would give the node by itself. */
struct rt_blob *amend_block(const struct op_context *c, struct rt_slice name, struct rt_slice data,
	struct written written);

/* Makes a container persistent if that is asked for, and returns whether it did. The caller updates the digest. */
bool amend_type(const struct op_context *c, uint32_t handle);

/* Only checks that the amendment was allowed. A refusal rolls the multi back. */
int op_amend(const struct op_context *c, struct write *w);

#endif
