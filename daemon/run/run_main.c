/* pandod: start, wait for a signal, end in order. */
#include "daemon/base/minmax.h"
#include "daemon/run/run_int.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <syslog.h>
#include <time.h>
#include <unistd.h>

#include "common/files/revisions.h"
#include "common/pki/secret.h"
#include "config.h"
#include "daemon/front/etcd/etcd.h"
#include "daemon/offline/offline.h"
#include "daemon/os/os_limits.h"
#include "daemon/os/os_service.h"
#include "daemon/run/run_inspect.h"
#include "daemon/run/run_loopback.h"
#include "daemon/run/run_memory.h"
#include "daemon/run/run_notify.h"
#include "daemon/run/run_sandbox.h"
#include "daemon/run/run_secrets.h"
#include "daemon/run/run_unit.h"
#include "schema/runtime/rt_mem.h"

#define FILES_READY 65536     /* half a mebibyte of the kernel's */
#define HAND_OVER_ELECTIONS 2 /* election timeouts */

/* A command on a stopped server's data changes it only at its end, so it can simply give up: with this exit status.
 * 0 for a server. */
static int no_memory_status;

static void on_panic(const char *file, int line, const char *what)
{
	if (strstr(what, "out of memory") != NULL) {
		memory_report_exhausted(file, line);
		inspect_abandon();
		if (no_memory_status != 0)
			_exit(no_memory_status);
		return;
	}
	say_last("assertion failed at %s:%d: %s (this is a bug, please report it)", file, line,
		what);
}

/* One core is left for the core thread and the log: with an I/O thread on each, all of them wait for one another. */
static uint32_t io_threads(const struct run_conf *conf)
{
	long n = conf->io_threads > 0 ? (long)conf->io_threads : (long)os_cpu_count() - 1;
	return n < 1 ? 1 : n > (long)LIMIT_IO_THREADS ? LIMIT_IO_THREADS : (uint32_t)n;
}

/* As many descriptors as the administrator allows: each client is one. */
static void raise_files(void)
{
	struct rlimit l;
	if (getrlimit(RLIMIT_NOFILE, &l) == 0 && l.rlim_cur < l.rlim_max) {
		l.rlim_cur = l.rlim_max;
		setrlimit(RLIMIT_NOFILE, &l);
	}
	/* Once there are threads, each doubling of the kernel's table of them stops whoever accepts for 10 to 20 ms:
	 * eight times while ten thousand clients come from a server that has died. Now it costs nothing. */
	long most = sysconf(_SC_OPEN_MAX);
	int fd = fcntl(STDERR_FILENO, F_DUPFD, (most < FILES_READY ? (int)most : FILES_READY) - 1);
	if (fd >= 0)
		close(fd);
}

static void lock_mutex(void *mutex) { pthread_mutex_lock(mutex); }
static void unlock_mutex(void *mutex) { pthread_mutex_unlock(mutex); }

static void run_init(struct run *r, const struct run_conf *conf)
{
	struct rlimit files = { .rlim_cur = RLIM_INFINITY };
	memset(r, 0, sizeof *r);
	r->conf = conf;
	r->io_count = io_threads(conf);
	r->start_ms = run_now_ms();
	os_rwlock_init(&r->tree);
	pthread_mutex_init(&r->standing.mutex, NULL);
	pthread_condattr_t monotonic;
	pthread_condattr_init(&monotonic);
	pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
	pthread_cond_init(&r->standing.changed, &monotonic);
	pthread_condattr_destroy(&monotonic);
	disk_init(r);
	helper_init(&r->clients.helper);
	pthread_mutex_init(&r->clients.tenants_mutex, NULL);
	r->clients.tenants = tenants_new(
		(struct tenants_lock){ lock_mutex, unlock_mutex, &r->clients.tenants_mutex });
	pthread_mutex_init(&r->clients.gate_mutex, NULL);
	(void)getrlimit(RLIMIT_NOFILE, &files);
	gate_init(&r->clients.gate, (uint64_t)conf->max_cnxns, (uint64_t)conf->max_client_cnxns,
		files.rlim_cur);
}

static void run_done(struct run *r)
{
	for (uint32_t i = 0; i < r->io_count; i++)
		io_done(&r->ios[i]);
	replica_done(&r->replica);
	logins_free(r->logins);
	backup_thread_free(r->backups);
	data_core_free(r->data_core);
	disk_done(r);
	pr_free(r->pr);
	run_tls_close(&r->tls);
	audit_thread_free(r->audit);
	archive_thread_free(r->archive);
	history_thread_free(r->history);
	helper_done(&r->clients.helper);
	tenants_free(r->clients.tenants);
	pthread_mutex_destroy(&r->clients.tenants_mutex);
	gate_done(&r->clients.gate);
	pthread_mutex_destroy(&r->clients.gate_mutex);
	pthread_mutex_destroy(&r->standing.mutex);
	pthread_cond_destroy(&r->standing.changed);
	os_rwlock_done(&r->tree);
}

/* Reads the data and finds the ensemble, while the client port answers probes. */
static int recover(struct run *r, struct rt_err *ret_err)
{
	static const char loading[] = "the server is starting: it is loading its data";
	struct run_early *early;
	run_starting(r, loading, false);
	int rc = early_start(r, &early, ret_err);
	if (rc != 0)
		return rc;
	rc = http_thread_start(r, ret_err);
	if (rc == 0)
		rc = peers_open(r, ret_err);
	run_starting(r, loading, false); /* it may have waited for its name */
	notify_loading();
	if (rc == 0)
		rc = start_recover(&r->data, ret_err);
	if (rc == 0)
		rc = peers_begin(r, ret_err);
	early_stop(early);
	return rc;
}

/* All that reads files of its own or taps the feed, before the data is loaded. */
static int open_features(struct run *r, struct rt_err *ret_err)
{
	const struct run_conf *conf = r->conf;
	const struct backup_thread_options backups = { .conf = conf,
		.data = &r->data,
		.core_mail = &r->core_mail,
		.serves = &r->replica.serves,
		.audit = &r->recorder };
	if (conf->backup_from_loopback && backup_access(conf) != SRV_BACKUP_LOOPBACK)
		say(RUN_CONF_WARN,
			"backupFromLoopback has no effect, because a super user is configured");
	int rc = run_tls_open(conf, &r->tls, ret_err);
	if (rc == 0)
		rc = backup_thread_open(&backups, &r->backups, ret_err);
	if (rc == 0)
		rc = audit_thread_open(conf, &r->data, &r->core_mail, &r->audit, ret_err);
	if (rc != 0)
		return rc;
	r->recorder = audit_thread_recorder(r->audit);
	r->archive = archive_thread_open(&r->data, archive_reply, archive_tell, r);
	r->history = history_thread_open(conf, &r->data, history_reply, r);
	run_tls_watch(&r->tls, r->recorder);
	return 0;
}

static int serve(struct run *r, struct rt_err *ret_err)
{
	const struct run_conf *conf = r->conf;
	int64_t from_ms = run_now_ms();
	int rc = open_features(r, ret_err);
	if (rc == 0)
		rc = ports_bind(r, ret_err);
	if (rc == 0)
		rc = recover(r, ret_err);
	if (rc != 0)
		return rc;
	audit_thread_identify(r->audit, r->pr == NULL);
	if (r->data.tail.torn_bytes > 0)
		say(RUN_CONF_WARN,
			"truncated a torn write of %llu bytes at the end of the log; it was "
			"never synced, so no acknowledged write is lost",
			(unsigned long long)r->data.tail.torn_bytes);
	if (r->tls.clients != NULL)
		tls_context_limit_streams(r->tls.clients, budget_tls_connections(&r->data.budget));
	core_init(r);
	for (uint32_t i = 0; rc == 0 && i < r->io_count; i++)
		rc = io_init(r, i, ret_err);
	if (rc != 0)
		return rc;
	struct state_counts n;
	state_counts(node_state(r->data.node), &n);
	int64_t zxid = state_zxid(node_state(r->data.node));
	archive_thread_start(r->archive);
	history_thread_start(r->history);
	core_start(r);
	os_thread_start(log_main, r, "log", &r->log_thread);
	logins_start(r->logins, r->recorder, r->data.hash_seed);
	os_thread_start(store_main, r, "store", &r->store_thread);
	os_thread_start(helper_main, &r->clients.helper, "helper", &r->clients.helper_thread);
	ports_listen(r, r->ios[0].loop, false);
	for (uint32_t i = 0; i < r->io_count; i++)
		os_thread_start(io_main, &r->ios[i], "io", &r->ios[i].thread);
	backup_thread_start(r->backups);
	http_thread_started(r);
	struct rt_buf ports;
	rt_buf_init(&ports, 1024);
	ports_describe(r, &ports);
	say(RUN_CONF_INFO,
		"serving on %.*s, data in %s, last zxid 0x%llx, %llu nodes, started in %lld ms",
		(int)ports.len, (const char *)ports.p, conf->data_dir, (unsigned long long)zxid,
		(unsigned long long)n.nodes, (long long)(run_now_ms() - from_ms));
	rt_buf_done(&ports);
	notify_ready();
	data_order(&r->data, DATA_TO_STORE, STORE_SPARE);
	return 0;
}

static struct run_letter *letter_of(int kind)
{
	struct run_letter *letter = rt_calloc(1, sizeof *letter);
	letter->kind = kind;
	return letter;
}

static void awaited_signals(sigset_t *ret)
{
	sigemptyset(ret);
	sigaddset(ret, SIGTERM);
	sigaddset(ret, SIGINT);
	sigaddset(ret, SIGHUP);
}

/* A leader gives its place to another server first, so that nobody has to notice that it is gone. */
static void hand_over(struct run *r)
{
	if (r->pr == NULL)
		return;
	int64_t until_ms =
		run_now_ms() + HAND_OVER_ELECTIONS * atomic_load(&r->replica.election_ms);
	struct timespec until = run_cond_deadline(until_ms);
	mail_put(&r->core_mail, letter_of(CORE_HAND_OVER));
	pthread_mutex_lock(&r->standing.mutex);
	while ((r->standing.status.role == NODE_LEADER ||
		       r->standing.status.role == NODE_LOOKING) &&
		pthread_cond_timedwait(&r->standing.changed, &r->standing.mutex, &until) == 0)
		continue;
	pthread_mutex_unlock(&r->standing.mutex);
}

static void read_setup_revision(struct run *r)
{
	if (r->conf->file != NULL)
		atomic_store(&r->setup_revision, revisions_last(r->conf->file).digest);
}

/* Waits to be told to stop. Then nothing is read any more, what was read is answered, and the core may end. */
static void *signals_main(void *arg)
{
	struct run *r = arg;
	sigset_t set;
	awaited_signals(&set);
	int sig = 0;
	while ((sig = recent_await_signal(&r->recent, &set)) == SIGHUP) {
		run_tls_reload(&r->tls);
		read_setup_revision(r);
	}
	say(RUN_CONF_INFO,
		"received %s, shutting down: finishing pending requests and accepting no new ones",
		sig == SIGTERM ? "SIGTERM" : "SIGINT");
	hand_over(r);
	http_thread_stop(r);
	atomic_store(&r->data.gauges.stopping, true);
	for (uint32_t i = 0; i < r->io_count; i++)
		mail_put(&r->ios[i].mail, letter_of(IO_STOP));
	for (uint32_t i = 0; i < r->io_count; i++)
		pthread_join(r->ios[i].thread, NULL);
	backup_thread_stop(r->backups);
	mail_put(&r->core_mail, letter_of(CORE_STOP));
	return NULL;
}

/* After the core: the log, with its last mark, and the state file. */
static void stop(struct run *r)
{
	pthread_join(r->signals_thread, NULL);
	logins_stop(r->logins);
	helper_stop(&r->clients.helper);
	pthread_join(r->clients.helper_thread, NULL);
	data_order(&r->data, DATA_TO_LOG, LOG_STOP);
	pthread_join(r->log_thread, NULL);
	data_order(&r->data, DATA_TO_STORE, STORE_STOP);
	pthread_join(r->store_thread, NULL);
	archive_thread_stop(r->archive);
	history_thread_stop(r->history);
	audit_thread_stop(r->audit);
}

static int socket_counter = -1; /* stays open, as every thread may read it until the end */
static uint64_t measure_sockets(void) { return os_cgroup_socket_bytes(socket_counter); }

/* A budget that is set lower stands for a container of that size, but not for one too small for any server. The
 * cgroup's sockets may then be those of other programs. */
static void protect_process(struct pool *pool, const struct run_conf *conf)
{
	enum { CONTAINER_MIN_BYTES = 256 << 20 };
	uint64_t budget = (uint64_t)conf->memory_budget_bytes, host = os_memory_bytes(), limit = host;
	if (run_conf_given_at(conf, "memoryBudgetBytes") != NULL)
		limit = min_u64(host, max_u64(budget + budget / 7, CONTAINER_MIN_BYTES));
	if (limit == host || os_cgroup_memory("") == host)
		socket_counter = os_cgroup_open_socket_counter("");
	pool_protect(pool, (struct pool_process){ limit, os_anonymous_bytes, heap_rest, measure_sockets });
}

/* The core has the process's first thread: only that one's heap, in which the tree stands, grows as one likes. */
static int run_server(struct run_conf *conf, char **argv)
{
	static struct run run;
	struct rt_err err;
	int lock_fds[2] = { -1, -1 };
	sigset_t set;
	awaited_signals(&set);
	pthread_sigmask(SIG_BLOCK, &set, NULL); /* threads inherit it; one of them waits */
	signal(SIGPIPE, SIG_IGN);
	/* after a restart through /proc/self/exe, ps and pgrep would know it as "exe" */
	(void)prctl(PR_SET_NAME, program_invocation_short_name);
	raise_files();
	umask(0077); /* passwords of sessions are in these files */
	memory_settle(conf);
	heap_init();
	if (conf->unsafe_no_fsync)
		say(RUN_CONF_WARN,
			"unsafeNoFsync is on: ACKNOWLEDGED WRITES ARE LOST if this machine "
			"crashes or loses power; use it only for tests");
	notify_init();
	if (sandbox_check(conf, &err) != 0) {
		say(RUN_CONF_ERROR, "%s", err.text);
		return sandbox_exit_status(&err);
	}
	struct run_logins *logins = NULL;
	if (logins_open(conf, &logins, &err) != 0 || folder_open(conf, lock_fds, &err) != 0) {
		logins_free(logins);
		sandbox_explain(&err);
		say(RUN_CONF_ERROR, "%s", err.text);
		return 1;
	}
	run_init(&run, conf);
	protect_process(&run.replica.pool, conf);
	run.argv = argv;
	run.logins = logins;
	read_setup_revision(&run);
	if (serve(&run, &err) != 0) {
		http_thread_stop(&run);
		run_tls_unwatch(&run.tls);
		audit_thread_stop(run.audit);
		sandbox_explain(&err);
		say(run.stopped_early ? RUN_CONF_INFO : RUN_CONF_ERROR, "%s", err.text);
		return run.stopped_early ? 0 : 1;
	}
	os_thread_start(signals_main, &run, "signals", &run.signals_thread);
	core_main(&run);
	stop(&run);
	int64_t zxid = state_zxid(node_state(run.data.node));
	run_done(&run);
	for (int i = 0; i < 2; i++)
		if (lock_fds[i] >= 0)
			close(lock_fds[i]);
	say(RUN_CONF_INFO, "stopped, last zxid 0x%llx", (unsigned long long)zxid);
	return 0;
}

static void print_notices(const struct rt_buf *notices)
{
	enum run_conf_level level;
	struct rt_slice text;
	for (size_t at = 0; run_conf_next_notice(notices, &at, &level, &text);)
		say(level, "%.*s", (int)text.len, (const char *)text.p);
}

/* Every error and warning of a rejected configuration. Usage errors are only in `first`. */
static void print_problems(const struct rt_buf *notices, const struct rt_err *first)
{
	enum run_conf_level level;
	struct rt_slice text;
	bool listed = false;
	sandbox_explain(first);
	for (size_t at = 0; run_conf_next_notice(notices, &at, &level, &text);) {
		if (level <= RUN_CONF_WARN)
			fprintf(stderr, "%spandod: %s%.*s\n",
				os_service_priority(level == RUN_CONF_WARN ? LOG_WARNING : LOG_ERR),
				level == RUN_CONF_WARN ? "warning: " : "", (int)text.len,
				(const char *)text.p);
		listed = listed || level == RUN_CONF_ERROR;
	}
	if (!listed)
		fprintf(stderr, "%spandod: %s\n", os_service_priority(LOG_ERR), first->text);
}

/* The exit status of --check. */
static int print_check(const struct run_conf *conf, const struct rt_buf *notices)
{
	struct run_tls tls;
	struct rt_err err;
	int rc = run_tls_open(conf, &tls, &err);
	run_tls_close(&tls);
	struct run_logins *logins = NULL;
	if (rc == 0)
		rc = logins_open(conf, &logins, &err);
	logins_free(logins);
	struct secret key = { 0 };
	if (rc == 0)
		rc = backup_read_key(conf, &key, &err);
	secret_done(&key);
	if (rc == 0)
		rc = audit_thread_check(conf, &err);
	if (rc == 0 && conf->http.etcd.port.address != NULL)
		rc = etcd_check_built(&err);
	struct run_secrets secrets = { .run = NULL };
	if (rc == 0)
		rc = secrets_open(conf, &secrets, &err);
	secrets_close(&secrets);
	bool warned = sandbox_warn(conf);
	enum run_conf_level level;
	struct rt_slice text;
	for (size_t at = 0; run_conf_next_notice(notices, &at, &level, &text);)
		warned |= level <= RUN_CONF_WARN;
	if (rc != 0)
		sandbox_explain(&err);
	if (rc == 0)
		rc = sandbox_check(conf, &err);
	if (rc == 0 && loopback_is_own_host(conf))
		rc = loopback_check(conf, &err);
	if (rc != 0) {
		fprintf(stderr, "%spandod: %s\n", os_service_priority(LOG_ERR), err.text);
		return 1;
	}
	printf(warned ? "the server can start, but see the warnings\n"
		      : "the configuration is good\n");
	for (size_t i = 0; i < conf->member_count; i++)
		printf("server.%u=%s%s\n", (unsigned)conf->members[i].id, conf->members[i].text,
			&conf->members[i] == run_conf_self(conf) ? " (this one)" : "");
	return 0;
}

int main(int argc, char **argv)
{
	struct run_conf conf;
	struct rt_buf notices;
	struct rt_err err;
	enum run_conf_todo todo;
	rt_set_panic_hook(on_panic);
	int status = 0;
	if (unit_check(argv, &status))
		return status;
	store_db_set_up();
	rt_buf_init(&notices, 1u << 20);
	run_conf_defaults(&conf);
	if (run_conf_args(argc, argv, &conf, &notices, &todo, &err) != 0) {
		print_problems(&notices, &err);
		status = sandbox_exit_status(&err);
	} else if (todo == RUN_CONF_VERSION) {
		printf("pandod %s\n", PANDO_VERSION);
	} else if (todo == RUN_CONF_HELP) {
		fputs(run_conf_help(), stdout);
	} else {
		char **arguments = run_conf_hide_secrets(argc, argv);
		say_init(
			(enum run_conf_level)conf.log_level, (enum run_conf_format)conf.log_format);
		print_notices(&notices);
		if (todo == RUN_CONF_CHECK_DATA || todo == RUN_CONF_DUMP_DATA)
			no_memory_status = 2; /* 1 would mean that the data are corrupt */
		else if (todo != RUN_CONF_SERVE)
			no_memory_status = 1;
		if (todo == RUN_CONF_IMPORT_ZOOKEEPER || todo == RUN_CONF_CHECK_ZOOKEEPER)
			memory_settle(&conf);
		if (!memory_confine_command(&conf, todo))
			status = no_memory_status;
		else if (todo == RUN_CONF_CHECK)
			status = print_check(&conf, &notices);
		else if (todo == RUN_CONF_SET_ASIDE)
			status = set_data_aside(&conf);
		else if (todo == RUN_CONF_NEW_ENSEMBLE)
			status = begin_new_ensemble(&conf);
		else if (todo == RUN_CONF_INSPECT)
			status = inspect_data(&conf, run_server, arguments);
		else if (todo == RUN_CONF_RESTORE)
			status = restore_backup(&conf);
		else if (todo == RUN_CONF_IMPORT_ZOOKEEPER)
			status = import_zookeeper(&conf);
		else if (todo == RUN_CONF_CHECK_ZOOKEEPER)
			status = check_zookeeper(&conf);
		else if (todo == RUN_CONF_EXPORT_ZOOKEEPER)
			status = export_zookeeper(&conf);
		else if (todo == RUN_CONF_CHECK_DATA)
			status = check_data(&conf);
		else if (todo == RUN_CONF_DUMP_DATA)
			status = dump_data(&conf);
		else
			status = run_server(&conf, arguments);
		rt_free(arguments);
	}
	rt_buf_done(&notices);
	run_conf_done(&conf);
	return status;
}
