/* An ask that is freed at the end of its block: AUTO(ask_freep) struct ask *k = ask_new(); */
#ifndef PANDO_ASK_AUTO_H
#define PANDO_ASK_AUTO_H

#include "schema/runtime/rt_auto.h"
#include "tools/pando/cli/app.h"

static inline void ask_freep(struct ask **k) { ask_free(*k); }

#endif
