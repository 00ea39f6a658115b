#include "daemon/os/os_rwlock.h"

void os_rwlock_init(struct os_rwlock *l)
{
	pthread_rwlock_init(&l->lock, NULL);
	pthread_mutex_init(&l->turnstile, NULL);
	atomic_init(&l->writer_waits, false);
}

void os_rwlock_done(struct os_rwlock *l)
{
	pthread_mutex_destroy(&l->turnstile);
	pthread_rwlock_destroy(&l->lock);
}

bool os_rwlock_try_read(struct os_rwlock *l)
{
	return !atomic_load(&l->writer_waits) && pthread_rwlock_tryrdlock(&l->lock) == 0;
}

void os_rwlock_read(struct os_rwlock *l)
{
	pthread_mutex_lock(&l->turnstile);
	pthread_mutex_unlock(&l->turnstile);
	pthread_rwlock_rdlock(&l->lock);
}

bool os_rwlock_try_write(struct os_rwlock *l) { return pthread_rwlock_trywrlock(&l->lock) == 0; }

void os_rwlock_write(struct os_rwlock *l)
{
	pthread_mutex_lock(&l->turnstile);
	atomic_store(&l->writer_waits, true);
	pthread_rwlock_wrlock(&l->lock);
	atomic_store(&l->writer_waits, false);
	pthread_mutex_unlock(&l->turnstile);
}

void os_rwlock_unlock(struct os_rwlock *l) { pthread_rwlock_unlock(&l->lock); }
