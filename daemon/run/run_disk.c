/* The log thread and the store thread: each waits for messages or the time, and gives its worker
 * (daemon/disk/data) a turn. */
#include "daemon/run/run_int.h"

#include <sched.h>
#include <unistd.h>

static void post(void *arg, enum data_queue to, struct run_letter *letter)
{
	struct run *r = arg;
	if (to == DATA_TO_LOG)
		mail_put(&r->log_mail, letter);
	else if (to == DATA_TO_STORE)
		mail_put(&r->store_mail, letter);
	else if (letter->kind == CORE_DURABLE) /* a client is waiting for it */
		core_hand(r, letter);
	else
		mail_put(&r->core_mail, letter);
}

static void rest(void *arg, int64_t us) { usleep((useconds_t)us); }

static struct run_letter *await_store_letters(void *arg, int64_t until_ms)
{
	struct run *r = arg;
	return mail_wait(&r->store_mail, until_ms);
}

void disk_init(struct run *r)
{
	data_init(&r->data, r->conf, &store_fs_posix,
		&(struct data_hooks){ .arg = r,
			.post = post,
			.step = core_step,
			.rest = rest,
			.await_store_letters = await_store_letters,
			.backup_reply = backup_reply });
	mail_init(&r->core_mail, NULL, NULL);
	mail_init(&r->log_mail, NULL, NULL);
	mail_init(&r->store_mail, NULL, NULL);
}

void disk_done(struct run *r)
{
	/* Each worker may have sent messages to the other after the other had stopped. */
	data_letters_free(DATA_TO_LOG, mail_take(&r->log_mail));
	data_letters_free(DATA_TO_STORE, mail_take(&r->store_mail));
	data_letters_free(DATA_TO_CORE, mail_take(&r->core_mail));
	data_done(&r->data);
	mail_done(&r->core_mail);
	mail_done(&r->log_mail);
	mail_done(&r->store_mail);
}

void *log_main(void *arg)
{
	struct run *r = arg;
	struct log_worker *worker = log_worker_new(&r->data);
	struct rt_err err;
	while (!log_worker_stopped(worker)) {
		struct run_letter *letters = mail_wait(&r->log_mail, log_worker_wake_at_ms(worker));
		if (log_worker_turn(worker, letters, &err) != 0)
			run_fatal("%s", err.text);
	}
	log_worker_free(worker);
	return NULL;
}

void *store_main(void *arg)
{
	struct run *r = arg;
	struct store_worker *worker = store_worker_new(&r->data);
	struct rt_err err;
	/* With SCHED_BATCH, this thread does not preempt one that serves clients when it wakes. It is best effort. */
	(void)pthread_setschedparam(pthread_self(), SCHED_BATCH, &(struct sched_param){ 0 });
	while (!store_worker_stopped(worker)) {
		struct run_letter *letters =
			mail_wait(&r->store_mail, store_worker_wake_at_ms(worker));
		if (store_worker_turn(worker, letters, &err) != 0)
			run_fatal("%s", err.text);
	}
	store_worker_free(worker);
	return NULL;
}
