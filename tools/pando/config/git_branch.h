/* Which branch a Git checkout has, without running git. */
#ifndef PANDO_GIT_BRANCH_H
#define PANDO_GIT_BRANCH_H

#include <stdbool.h>

/* The branch of the checkout whose top is this directory or, with `or_above`, the nearest one above it; for rt_free.
 * NULL if there is no checkout, or its HEAD names no branch. */
char *git_branch(const char *directory, bool or_above);

#endif
