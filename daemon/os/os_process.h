/* What this process uses of the machine. Each is 0 if the system does not say. */
#ifndef PANDO_OS_PROCESS_H
#define PANDO_OS_PROCESS_H

#include <stdint.h>

/* Open descriptors; takes time in proportion to their number. */
uint64_t os_open_files(void);
/* User and system time of all threads. */
uint64_t os_cpu_ms(void);

#endif
