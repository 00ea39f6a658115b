/* What pool.c, which keeps the accounts, shares with pool_evict.c. */
#ifndef PANDO_POOL_INT_H
#define PANDO_POOL_INT_H

#include "daemon/base/minmax.h"
#include "daemon/base/pool.h"

#define GRAIN_BYTES (64u << 10)
/* What the process may grow by between two measurements. */
#define MARGIN_BYTES (16u << 20)
/* The kernel's structures for one open socket, which the container pays for, but which no measurement includes. */
#define SOCKET_OVERHEAD_BYTES 4096u

#define LOAD(place) __atomic_load_n(&(place), __ATOMIC_RELAXED)
#define STORE(place, value) __atomic_store_n(&(place), value, __ATOMIC_RELAXED)
#define ADD(place, value) __atomic_add_fetch(&(place), value, __ATOMIC_RELAXED)

static inline uint64_t less(uint64_t bytes, uint64_t taken)
{
	return bytes - min_u64(bytes, taken);
}

static inline uint64_t sum(const uint64_t bytes[POOL_USES])
{
	uint64_t all = 0;
	for (unsigned use = 0; use < POOL_USES; use++)
		all += LOAD(bytes[use]);
	return all;
}

/* M9. The sockets that neither the kernel's sixteenth of the container nor half of the margin pays for. */
static inline uint64_t surplus_sockets(const struct pool *pool)
{
	uint64_t usual =
		(pool->process.limit_bytes / 16 + MARGIN_BYTES / 2) / SOCKET_OVERHEAD_BYTES;
	return pool->process.measure != NULL ? less(LOAD(pool->sockets), usual) : 0;
}

#endif
