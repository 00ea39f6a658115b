#include "daemon/backup/backup_thread.h"

#include <errno.h>
#include <sched.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/backup/backup.h"
#include "common/files/durable.h"
#include "daemon/backup/backup_command.h"
#include "daemon/os/os_clock.h"
#include "daemon/os/os_say.h"
#include "daemon/os/os_service.h"
#include "daemon/os/os_thread.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "schema/runtime/rt_text.h"

#define RETRY_MS 60000       /* after a failure, unless the interval is shorter */
#define SERVING_POLL_MS 1000 /* while a backup is due and this server does not serve */
#define FILE_POLL_MS 2000    /* for a new key, and for a request */

#define REQUEST_NAME "backup.request"     /* in dataDir */
#define REQUESTED_NAME "requested.backup" /* in backupDir */

/* A requested backup is no part of the series, so that taking many rotates no older one away. */
enum occasion { PERIODIC, REQUESTED };

struct backup_thread {
	struct backup_thread_options server;
	pthread_t thread;
	struct secret key; /* zeroed: none */
	struct run_mail mail;
	atomic_bool stopping;
	struct backup_client client;
	struct rt_buf newest;   /* the path of the newest backup, with a NUL; empty: none */
	int64_t command_due_ms; /* INT64_MAX: backupCommand has nothing to do */
	bool request_is_stuck;  /* it has been served, but cannot be removed */
	atomic_bool command_failed;
	_Atomic uint32_t key_id;
};

/* ---- one backup ---- */

static void request(struct backup_thread *p, int64_t part)
{
	mail_put(p->server.core_mail, &backup_message_new(&p->client, part)->letter);
}

/* Replaces *inout, which may be NULL, with that part. PANDO_EAGAIN: the server is stopping. */
static int fetch(struct backup_thread *p, int64_t part, struct backup_message **inout,
	struct rt_err *ret_err)
{
	rt_free(*inout);
	*inout = NULL;
	request(p, part);
	while (*inout == NULL && !atomic_load(&p->stopping))
		*inout = (struct backup_message *)mail_wait(&p->mail, INT64_MAX);
	if (*inout == NULL) {
		(void)rt_err_set(ret_err, PANDO_EAGAIN, "the server is stopping");
		return PANDO_EAGAIN;
	}
	if ((*inout)->err != ZK_OK)
		return rt_err_set(ret_err, PANDO_EIO, "it was ended for the reason logged above");
	return 0;
}

static int make_directory(const char *dir, struct rt_err *ret_err)
{
	int rc = durable_mkdir(dir, 0700);
	if (rc == 0 && access(dir, R_OK | W_OK | X_OK) != 0)
		rc = -errno;
	if (rc == 0)
		return 0;
	return rt_err_set(ret_err, PANDO_EIO,
		"backupDir %s: %s; it must be a directory that user %u can write to", dir,
		strerror(-rc), (unsigned)geteuid());
}

/* Backups must never be what fills the disk of the log or the state file. */
static int check_free_space(const struct backup_thread_options *server, struct rt_err *ret_err)
{
	const char *dirs[] = { server->conf->data_dir, server->data->log_dir };
	struct stat backups, data;
	if (stat(server->conf->backup_dir, &backups) != 0)
		return 0; /* the write will say why */
	for (size_t i = 0; i < countof(dirs); i++)
		if (stat(dirs[i], &data) == 0 && data.st_dev == backups.st_dev &&
			!data_has_room(server->data, dirs[i], BACKUP_CHUNK_PAYLOAD_MAX))
			return rt_err_set(ret_err, PANDO_ENOSPC,
				"backupDir %s shares a nearly full filesystem with %s; free some "
				"space, or lower backupRetainCount",
				server->conf->backup_dir, dirs[i]);
	return 0;
}

static void append_path(const char *dir, const struct backup_origin *origin, struct rt_buf *out)
{
	rt_buf_fmt(out, "%s/", dir);
	backup_series_name(origin, out);
}

static int open_file(struct backup_thread *p, enum occasion occasion,
	const struct backup_origin *origin, struct backup_writer **ret, struct rt_err *ret_err)
{
	const char *dir = p->server.conf->backup_dir;
	struct backup_options options = { .compress = true,
		.key = p->key.p != NULL ? &p->key : NULL };
	AUTO(rt_buf_done) struct rt_buf path = { .max = SIZE_MAX };
	int rc = os_service_check_directory("backupDir", dir, ret_err);
	if (rc == 0)
		rc = make_directory(dir, ret_err);
	if (occasion == REQUESTED)
		rt_buf_fmt(&path, "%s/" REQUESTED_NAME "%c", dir, 0);
	else
		append_path(dir, origin, &path);
	if (rc == 0)
		rc = backup_writer_open((const char *)path.p, &options, ret, ret_err);
	return rc;
}

/* An origin that names this server's series, and no backup in it. */
static struct backup_origin own_series(const struct backup_thread_options *server)
{
	struct backup_origin series = { .server_id = (uint32_t)server->conf->server_id };
	memcpy(series.ensemble_id, server->data->tail.ids.ensemble_id, sizeof series.ensemble_id);
	return series;
}

/* A file that cannot be removed is no reason to go without new backups. */
static void prune(const struct run_conf *conf, const struct backup_origin *origin, size_t retain)
{
	struct rt_err err;
	if (backup_series_prune(conf->backup_dir, origin, retain, &err) != 0)
		say(RUN_CONF_WARN, "old backups are piling up: %s", err.text);
}

static int take_backup(struct backup_thread *p, enum occasion occasion, struct rt_err *ret_err)
{
	const struct run_conf *conf = p->server.conf;
	struct backup_message *m = NULL;
	struct backup_writer *w = NULL;
	struct backup_origin origin = own_series(&p->server);
	size_t retain = (size_t)conf->backup_retain_count;
	int64_t part = 0;
	/* Files left by a crash or a higher backupRetainCount may fill the disk. The next backup counts as one. */
	if (access(conf->backup_dir, R_OK | X_OK) == 0)
		prune(conf, &origin, retain + 1);
	int rc = fetch(p, part++, &m, ret_err);
	if (rc == 0)
		rc = backup_origin_of(rt_slice_of(m->bytes, m->len), &origin, ret_err);
	if (rc == 0)
		rc = open_file(p, occasion, &origin, &w, ret_err);
	while (rc == 0) {
		rc = check_free_space(&p->server, ret_err);
		if (rc == 0)
			rc = backup_writer_add(w, rt_slice_of(m->bytes, m->len), ret_err);
		if (rc != 0 || backup_writer_is_complete(w))
			break;
		rc = fetch(p, part++, &m, ret_err);
	}
	if (rc == 0)
		rc = backup_writer_commit(w, ret_err);
	backup_writer_free(w);
	if (rc == 0 && occasion == PERIODIC) {
		rt_buf_clear(&p->newest);
		append_path(conf->backup_dir, &origin, &p->newest);
		p->command_due_ms = 0;
		prune(conf, &origin, retain);
	}
	if (rc == 0)
		rc = fetch(p, part, &m, ret_err); /* confirms that the backup was stored */
	rt_free(m);
	return rc;
}

/* Returns whether it has succeeded. */
static bool take_and_report(struct backup_thread *p, enum occasion occasion)
{
	struct rt_err err;
	int rc = take_backup(p, occasion, &err);
	audit_record(p->server.audit,
		&(struct audit_event){ .kind = AUDIT_ADMIN,
			.operation = occasion == PERIODIC ? "periodicBackup" : "requestedBackup",
			.result = rc != 0 ? "failure" : NULL });
	if (rc == 0)
		return true;
	if (rc != PANDO_EAGAIN && occasion == PERIODIC)
		say(RUN_CONF_ERROR, "the periodic backup failed: %s", err.text);
	else if (rc != PANDO_EAGAIN)
		say(RUN_CONF_ERROR, "the requested backup failed: %s", err.text);
	request(p, BACKUP_ABANDON);
	return false;
}

/* Removing the request tells its maker that the backup has ended, whether well or not. */
static void serve_request(struct backup_thread *p)
{
	AUTO(rt_freep) char *path = rt_format("%s/" REQUEST_NAME "", p->server.conf->data_dir);
	bool exists = access(path, F_OK) == 0;
	if (exists && !p->request_is_stuck) {
		if (atomic_load(p->server.serves) == SRV_ALL)
			(void)take_and_report(p, REQUESTED);
		else
			say(RUN_CONF_ERROR,
				"the requested backup failed: this server does not serve");
		exists = remove(path) != 0 && errno != ENOENT;
		if (exists)
			say(RUN_CONF_ERROR,
				"cannot remove %s: %s; remove it before the next request", path,
				strerror(errno));
	}
	p->request_is_stuck = exists;
}

/* ---- the key ---- */

/* Whether the newest backup needs another key than the configured one, which is then logged. */
static bool newest_needs_another_key(const struct backup_thread *p)
{
	const char *path = (const char *)p->newest.p;
	FILE *in = p->newest.len > 0 && p->key.p != NULL ? fopen(path, "rbe") : NULL;
	if (in == NULL)
		return false;
	struct backup_reader *reader = NULL;
	struct rt_err err;
	bool differs = backup_reader_open(in, path, &p->key, &reader, &err) == PANDO_EACCES;
	backup_reader_free(reader);
	(void)fclose(in);
	if (differs)
		say(RUN_CONF_WARN,
			"the key in backupKeyFile does not open %s; taking a new backup; keep the previous "
			"key for the older ones",
			path);
	return differs;
}

/* Returns whether the file has another key now. A pipe cannot be read twice. */
static bool reload_key(struct backup_thread *p)
{
	const char *path = p->server.conf->backup_key_file;
	struct secret key = { 0 };
	struct rt_err err;
	struct stat st;
	if (path == NULL || (stat(path, &st) == 0 && S_ISFIFO(st.st_mode)))
		return false;
	if (backup_key_read(path, "backupKeyFile", &key, &err) != 0) {
		if (atomic_exchange(&p->key_id, 0) != 0)
			say(RUN_CONF_ERROR, "backups use a key that is no longer in its file: %s",
				err.text);
		return false;
	}
	secret_done(&p->key);
	p->key = key;
	uint32_t id = backup_key_id(&key);
	return atomic_exchange(&p->key_id, id) != id;
}

/* ---- the schedule ---- */

/* A restart neither takes an extra backup, which would rotate a useful one away, nor postpones the next. */
static int64_t first_due_ms(struct backup_thread *p)
{
	const struct backup_thread_options *server = &p->server;
	struct backup_origin series = own_series(server);
	int64_t newest_ms = backup_series_newest_ms(server->conf->backup_dir, &series, &p->newest);
	int64_t age_ms = run_wall_ms() - newest_ms;
	if (newest_ms == 0 || age_ms < 0 || newest_needs_another_key(p))
		return 0;
	atomic_store(&server->data->gauges.backup_wall_ms, newest_ms);
	return run_now_ms() + server->conf->backup_interval_ms - age_ms;
}

/* Takes a backup if it can, and returns when the next is due. */
static int64_t run_once(struct backup_thread *p)
{
	int64_t began_ms = run_now_ms(), interval_ms = p->server.conf->backup_interval_ms;
	/* A member that is cut off or has diverged would replace good backups with stale or wrong ones. */
	if (atomic_load(p->server.serves) != SRV_ALL)
		return began_ms + SERVING_POLL_MS;
	if (take_and_report(p, PERIODIC))
		return began_ms + interval_ms;
	return run_now_ms() + (interval_ms < RETRY_MS ? interval_ms : RETRY_MS);
}

static bool is_stopping(void *arg) { return atomic_load(&((struct backup_thread *)arg)->stopping); }

/* Hands the newest backup to backupCommand, and returns when to try again. That is also due at the start, since the
 * last run may have failed or been interrupted. */
static int64_t run_command(struct backup_thread *p)
{
	const struct run_conf *conf = p->server.conf;
	if (conf->backup_command == NULL || p->newest.len == 0)
		return INT64_MAX;
	struct backup_command command = { conf->backup_command, conf->backup_interval_ms,
		is_stopping, p };
	struct rt_err err;
	const char *path = (const char *)p->newest.p;
	int rc = backup_command_run(&command, path, &err);
	atomic_store(&p->command_failed, rc != 0);
	if (rc == 0 || rc == PANDO_EAGAIN)
		return INT64_MAX;
	say(RUN_CONF_ERROR, "backupCommand failed for %s: %s", path, err.text);
	return run_now_ms() + RETRY_MS;
}

static void *backup_main(void *arg)
{
	struct backup_thread *p = arg;
	/* Like the store thread, this one must not preempt a thread that serves clients when it wakes. */
	(void)pthread_setschedparam(pthread_self(), SCHED_BATCH, &(struct sched_param){ 0 });
	for (int64_t due_ms = first_due_ms(p); !atomic_load(&p->stopping);) {
		if (reload_key(p) && newest_needs_another_key(p))
			due_ms = 0;
		serve_request(p);
		int64_t wake_ms = MIN(MIN(due_ms, p->command_due_ms), run_now_ms() + FILE_POLL_MS);
		if (run_now_ms() >= p->command_due_ms)
			p->command_due_ms = run_command(p);
		else if (run_now_ms() >= due_ms)
			due_ms = run_once(p);
		else
			rt_free(mail_wait(&p->mail, wake_ms));
	}
	return NULL;
}

int backup_read_key(const struct run_conf *conf, struct secret *ret, struct rt_err *ret_err)
{
	if (conf->backup_key_file == NULL)
		return 0;
	int rc = backup_key_read(conf->backup_key_file, "backupKeyFile", ret, ret_err);
	if (rc == 0 && ret->world_readable)
		say(RUN_CONF_WARN, "backupKeyFile %s is readable by everyone; chmod o-r it",
			conf->backup_key_file);
	return rc;
}

int backup_thread_open(const struct backup_thread_options *options, struct backup_thread **ret,
	struct rt_err *ret_err)
{
	if (options->conf->backup_dir == NULL)
		return 0;
	struct secret key = { 0 };
	int rc = backup_read_key(options->conf, &key, ret_err);
	if (rc != 0)
		return rc;
	struct backup_thread *p = rt_calloc(1, sizeof *p);
	p->server = *options;
	p->key = key;
	p->key_id = key.p != NULL ? backup_key_id(&key) : 0;
	p->client = (struct backup_client){ .shard = BACKUP_PERIODIC, .name = "backupDir" };
	rt_buf_init(&p->newest, SIZE_MAX);
	mail_init(&p->mail, NULL, NULL);
	*ret = p;
	return 0;
}

void backup_thread_start(struct backup_thread *p)
{
	if (p != NULL)
		os_thread_start(backup_main, p, "backup", &p->thread);
}

void backup_thread_reply(struct backup_thread *p, struct backup_message *m)
{
	mail_put(&p->mail, &m->letter);
}

bool backup_thread_command_failed(struct backup_thread *p)
{
	return p != NULL && atomic_load(&p->command_failed);
}

uint32_t backup_thread_key_id(struct backup_thread *p)
{
	return p != NULL ? atomic_load(&p->key_id) : 0;
}

void backup_thread_stop(struct backup_thread *p)
{
	if (p == NULL)
		return;
	atomic_store(&p->stopping, true);
	mail_poke(&p->mail);
	pthread_join(p->thread, NULL);
}

void backup_thread_free(struct backup_thread *p)
{
	if (p == NULL)
		return;
	for (struct run_letter *letter = mail_take(&p->mail), *next; letter != NULL;
		letter = next) {
		next = letter->next;
		rt_free(letter);
	}
	rt_buf_done(&p->newest);
	mail_done(&p->mail);
	secret_done(&p->key);
	rt_free(p);
}
