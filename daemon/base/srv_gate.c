/* How many connections may be served: in all (maxCnxns), from one address (maxClientCnxns), and by the system's limit
 * of open files, of which some are kept: without one for its next segment the log would end the server. */
#include "daemon/base/srv_gate.h"

#include <limits.h>
#include <string.h>

#include "daemon/base/limits.h"
#include "schema/runtime/rt_assert.h"
#include "schema/runtime/rt_hash.h"
#include "schema/runtime/rt_mem.h"

struct run_gate_entry {
	uint32_t count;
	uint32_t hash;
	char address[48];
};

void gate_init(
	struct run_gate *g, uint64_t max_cnxns, uint64_t max_client_cnxns, uint64_t max_files)
{
	*g = (struct run_gate){
		.max_cnxns = max_cnxns, .max_client_cnxns = max_client_cnxns, .fd_end = INT_MAX
	};
	if (max_files < INT_MAX)
		g->fd_end =
			(int)(max_files - (max_files / 4 < LIMIT_FILES_KEPT ? max_files / 4
									    : LIMIT_FILES_KEPT));
	rt_set_init(&g->by_address);
}

void gate_done(struct run_gate *g)
{
	uint32_t at = 0;
	for (void *e = rt_set_each(&g->by_address, &at); e != NULL;
		e = rt_set_each(&g->by_address, &at))
		rt_free(e);
	rt_set_done(&g->by_address);
}

static struct run_gate_entry *find(const struct run_gate *g, const char *address, uint32_t hash)
{
	uint32_t at;
	struct run_gate_entry *e = rt_set_first(&g->by_address, hash, &at);
	while (e != NULL && strcmp(e->address, address) != 0)
		e = rt_set_next(&g->by_address, hash, &at);
	return e;
}

static uint32_t hash_of(const char *address)
{
	return (uint32_t)rt_hash(address, strlen(address), 0);
}

const char *gate_enter(struct run_gate *g, int fd, const char *address)
{
	uint32_t hash = hash_of(address);
	const char *why = NULL;
	struct run_gate_entry *e = find(g, address, hash);
	if (g->max_cnxns > 0 && g->total >= g->max_cnxns)
		why = "too many connections (maxCnxns)";
	else if (g->max_client_cnxns > 0 && e != NULL && e->count >= g->max_client_cnxns)
		why = "too many connections from this address (maxClientCnxns)";
	else if (fd >= g->fd_end) /* the kernel gives the lowest number that is free */
		why = "the open file limit is nearly reached; raise it (ulimit -n, LimitNOFILE)";
	if (why == NULL) {
		if (e == NULL) {
			e = rt_calloc(1, sizeof *e);
			e->hash = hash;
			memcpy(e->address, address, strnlen(address, sizeof e->address - 1));
			rt_set_add(&g->by_address, hash, e);
		}
		e->count++;
		g->total++;
	} else {
		g->refused++;
	}
	return why;
}

void gate_leave(struct run_gate *g, const char *address)
{
	uint32_t hash = hash_of(address);
	struct run_gate_entry *e = find(g, address, hash);
	ASSERT(e != NULL);
	g->total--;
	if (--e->count == 0) {
		rt_set_remove(&g->by_address, hash, e);
		rt_free(e);
	}
}
