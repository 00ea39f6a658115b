#include "daemon/os/os_mail.h"

#include <stddef.h>
#include <time.h>

#include "daemon/os/os_clock.h"

void mail_init(struct run_mail *m, void (*wake)(void *arg), void *wake_arg)
{
	*m = (struct run_mail){ .last = &m->first, .wake = wake, .wake_arg = wake_arg };
	pthread_mutex_init(&m->mutex, NULL);
	pthread_condattr_t attr;
	pthread_condattr_init(&attr);
	pthread_condattr_setclock(&attr, CLOCK_MONOTONIC);
	pthread_cond_init(&m->arrived, &attr);
	pthread_condattr_destroy(&attr);
	pthread_cond_init(&m->vacated, NULL);
}

void mail_done(struct run_mail *m)
{
	pthread_cond_destroy(&m->vacated);
	pthread_cond_destroy(&m->arrived);
	pthread_mutex_destroy(&m->mutex);
}

/* Of several senders only one pays for the system call. Which, is settled under the mutex: later, a reader may have
 * said that it sleeps and not wait yet. It would miss the signal, and no sender would give another. */
static void unlock_and_rouse(struct run_mail *m)
{
	bool sleeping = m->sleeping;
	m->sleeping = false;
	pthread_mutex_unlock(&m->mutex);
	if (!sleeping)
		return;
	if (m->wake != NULL)
		m->wake(m->wake_arg);
	else
		pthread_cond_signal(&m->arrived);
}

void mail_put(struct run_mail *m, struct run_letter *letter)
{
	letter->next = NULL;
	pthread_mutex_lock(&m->mutex);
	*m->last = letter;
	m->last = &letter->next;
	unlock_and_rouse(m);
}

void mail_poke(struct run_mail *m)
{
	pthread_mutex_lock(&m->mutex);
	m->poked = true;
	unlock_and_rouse(m);
}

static struct run_letter *take_locked(struct run_mail *m)
{
	struct run_letter *first = m->first;
	m->first = NULL;
	m->last = &m->first;
	return first;
}

struct run_letter *mail_take(struct run_mail *m)
{
	pthread_mutex_lock(&m->mutex);
	struct run_letter *first = take_locked(m);
	pthread_mutex_unlock(&m->mutex);
	return first;
}

static bool is_empty(const struct run_mail *m) { return m->first == NULL && !m->poked; }

static void awake_locked(struct run_mail *m)
{
	m->sleeping = false;
	while (m->stood_in)
		pthread_cond_wait(&m->vacated, &m->mutex);
	m->poked = false;
}

struct run_letter *mail_wait(struct run_mail *m, int64_t until_ms)
{
	pthread_mutex_lock(&m->mutex);
	while (is_empty(m)) {
		m->sleeping = true;
		if (until_ms == INT64_MAX) {
			pthread_cond_wait(&m->arrived, &m->mutex);
		} else {
			struct timespec ts = run_cond_deadline(until_ms);
			if (pthread_cond_timedwait(&m->arrived, &m->mutex, &ts) != 0)
				break;
		}
	}
	awake_locked(m);
	struct run_letter *first = take_locked(m);
	pthread_mutex_unlock(&m->mutex);
	return first;
}

bool mail_sleep(struct run_mail *m)
{
	pthread_mutex_lock(&m->mutex);
	bool empty = m->sleeping = is_empty(m);
	pthread_mutex_unlock(&m->mutex);
	return empty;
}

void mail_awake(struct run_mail *m)
{
	pthread_mutex_lock(&m->mutex);
	awake_locked(m);
	pthread_mutex_unlock(&m->mutex);
}

bool mail_stand_in(struct run_mail *m)
{
	pthread_mutex_lock(&m->mutex);
	bool may = m->sleeping && !m->stood_in;
	m->stood_in = m->stood_in || may;
	pthread_mutex_unlock(&m->mutex);
	return may;
}

void mail_stand_down(struct run_mail *m, bool work_left)
{
	pthread_mutex_lock(&m->mutex);
	m->stood_in = false;
	pthread_cond_signal(&m->vacated);
	pthread_mutex_unlock(&m->mutex);
	if (work_left)
		mail_poke(m);
}
