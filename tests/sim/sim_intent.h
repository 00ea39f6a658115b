/* The tap checks bytes against the model. This covers the rest of the way through libpando: the request in the log is
 * the one that the caller made, and what the caller is handed is what the model's reply says. */
#ifndef PANDO_SIM_INTENT_H
#define PANDO_SIM_INTENT_H

#include "libclient/include/pando/pando.h"
#include "tests/sim/sim_load.h"
#include "tests/sim/sim_model.h"

/* Whether the entry holds this write. */
bool intent_is_logged(const struct load_request *q, const struct model_entry *e);
/* Whether the reply to a write that has succeeded has the entry's paths, data and Stats. */
bool intent_is_reported(const struct pando_reply *reply, const struct model_entry *e);
/* Whether a read's Stat is the node's, in every field. */
bool intent_shows(const struct pando_stat *stat, const struct mtree_state *node);

#endif
