/* A reader-writer lock whose writer never starves behind readers that keep coming. POSIX does not
 * promise that, and only glibc has an option for it. There may be one writer at a time. */
#ifndef PANDO_OS_RWLOCK_H
#define PANDO_OS_RWLOCK_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>

struct os_rwlock {
	pthread_rwlock_t lock;
	pthread_mutex_t turnstile; /* held by a writer that waits; new readers queue on it */
	atomic_bool writer_waits;
};

void os_rwlock_init(struct os_rwlock *l);
void os_rwlock_done(struct os_rwlock *l);

/* Take the lock for reading or writing. The try_ forms return false rather than wait. */
bool os_rwlock_try_read(struct os_rwlock *l);
void os_rwlock_read(struct os_rwlock *l);
bool os_rwlock_try_write(struct os_rwlock *l);
void os_rwlock_write(struct os_rwlock *l);
/* Releases either kind of hold. */
void os_rwlock_unlock(struct os_rwlock *l);

#endif
