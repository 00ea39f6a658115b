/* Guards: conditions of a setData or a recursive delete that apply checks, so that no other write can pass between
 * the check and the write.
 *
 * PANDO_GUARDED_SET and PANDO_GUARDED_REMOVE are decoded as the operations that they guard, with write.guard set. So
 * permissions, quotas, the answer, the history and the audit log treat them as those. A guard refuses only a write that
 * would otherwise have succeeded, and its multi then rolls that back. */
#ifndef PANDO_STATE_GUARD_H
#define PANDO_STATE_GUARD_H

#include "daemon/core/state/state_int.h"

/* write_run for a setData with a guard, inside a multi. */
void guard_run_set(const struct op_context *c, struct write *w);

/* Whether a recursive delete must spare this node: a session or a lease has come to own it after the guard's zxid. */
bool guard_spares(const struct op_context *c, const struct write *w, const struct znode *n);

#endif
