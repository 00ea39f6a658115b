/* How much of the machine this process may use, and how much memory it does use. */
#ifndef PANDO_OS_LIMITS_H
#define PANDO_OS_LIMITS_H

#include <stdint.h>

/* The CPUs that the process can keep busy: its affinity mask, capped by its cgroups' quota. At least 1. */
uint32_t os_cpu_count(void);

/* The tightest CPU quota of its cgroup and that one's ancestors (v1 or v2), in CPUs, rounded up;
 * UINT64_MAX for none. root is put before /proc and /sys: "" except in tests. */
uint64_t os_cgroup_cpus(const char *root);

/* The tightest memory limit of its cgroup and that one's ancestors; UINT64_MAX for none. root: as above. */
uint64_t os_cgroup_memory(const char *root);

/* Opens the file in which the nearest of its cgroups counts socket buffers; -1 for none. The caller closes it. */
int os_cgroup_open_socket_counter(const char *root);
/* What that file says now, on any thread. 0 for -1, and under cgroup v1 unless somebody has limited TCP's memory. */
uint64_t os_cgroup_socket_bytes(int fd);

/* The resident memory that it may have: the machine's RAM, capped by its cgroups. */
uint64_t os_memory_bytes(void);

/* The memory that it may map, touched or not (RLIMIT_DATA, RLIMIT_AS); UINT64_MAX for no limit. */
uint64_t os_mappable_bytes(void);

/* Its resident memory; UINT64_MAX when that is not known. */
uint64_t os_resident_bytes(void);
/* The part of that which no file backs, and which the kernel therefore cannot reclaim; 0 when that is not known. */
uint64_t os_anonymous_bytes(void);

struct os_neighbours {
	int pid;             /* of the largest; 0 if there is none */
	uint64_t free_bytes; /* what they leave of os_memory_bytes */
};
/* The other processes of that name which draw on this one's memory: those of its cgroup if that has a limit, and
 * otherwise all. */
struct os_neighbours os_find_neighbours(const char *name);

/* Makes allocations fail once it has mapped so much more than now (RLIMIT_DATA). A lower limit stays. */
void os_limit_growth(uint64_t bytes);
/* Raises that limit as far as it may. */
void os_allow_growth(void);

#endif
