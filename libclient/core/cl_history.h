/* History queries in the client's state machine. */
#ifndef PANDO_LIBCLIENT_CL_HISTORY_H
#define PANDO_LIBCLIENT_CL_HISTORY_H

#include "common/history/past_decode.h"
#include "libclient/core/cl.h"
#include "pando/history.h"

/* Each makes a request, as the cl_make_ functions of cl.h do. */
int cl_make_history_status(
	const struct cl_config *config, int64_t time_ms, struct cl_request **ret);
int cl_make_history_changes(const struct cl_config *config, const struct pando_history_query *query,
	struct cl_request **ret);
int cl_make_history_nodes(const struct cl_config *config, const struct pando_history_query *query,
	struct cl_request **ret);
/* Submitting this one only sets the command of later writes. It has no callback. */
int cl_make_command(const struct cl_config *config, const char *verb, uint32_t origin,
	const struct pando_command *resumed, struct cl_request **ret);

/* The result of a query, and with PANDO_OK its answer, for pando_history_free. */
int cl_history_decode(const struct cl_config *config, const struct pando_reply *reply,
	struct pando_history **ret_history);

#endif
