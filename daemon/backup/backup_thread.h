/* The thread that takes the periodic backups. It asks the core for parts as a client's shard does, so no thread that
 * serves ever waits for the backup directory's disk. Without backupDir the pointer is NULL, and every function here but
 * backup_thread_reply accepts that. */
#ifndef PANDO_BACKUP_THREAD_H
#define PANDO_BACKUP_THREAD_H

#include <stdatomic.h>

#include "common/pki/secret.h"
#include "daemon/base/audit_event.h"
#include "daemon/disk/data/data.h"

struct backup_thread;

/* All of it must outlive the thread. */
struct backup_thread_options {
	const struct run_conf *conf;
	struct data *data;
	struct run_mail *core_mail;
	const atomic_int *serves; /* enum srv_serving */
	const struct audit_recorder *audit;
};

/* Reads backupKeyFile into *ret, which stays zeroed without that key. 0 or PANDO_E... with text. */
int backup_read_key(const struct run_conf *conf, struct secret *ret, struct rt_err *ret_err);

/* 0 or PANDO_E... with text. *ret is untouched without backupDir. */
int backup_thread_open(const struct backup_thread_options *options, struct backup_thread **ret,
	struct rt_err *ret_err);
/* Once the core and the store thread run. */
void backup_thread_start(struct backup_thread *p);
/* Hands over an answer for BACKUP_PERIODIC; from any thread. */
void backup_thread_reply(struct backup_thread *p, struct backup_message *m);
/* Whether the last run of backupCommand failed; from any thread. */
bool backup_thread_command_failed(struct backup_thread *p);
/* backup_key_id of the key in backupKeyFile; 0 if there is none or the file has become unusable. From any thread. */
uint32_t backup_thread_key_id(struct backup_thread *p);
/* Abandons a backup that is under way, and waits for the thread. Before the core ends. */
void backup_thread_stop(struct backup_thread *p);
/* After the store thread has ended. */
void backup_thread_free(struct backup_thread *p);

#endif
