/* An I/O thread: the sockets and the mailbox of one shard. */
#include "daemon/run/run_int.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "common/text/ip.h"
#include "schema/runtime/rt_mem.h"

#define STOP_PATIENCE_MS 10000

static void hook_begin(void *arg)
{
	struct run_io *io = arg;
	mail_awake(&io->mail);
	shard_begin(&io->shard);
}

static bool may_connect(struct run_clients *all, int fd, const char *address)
{
	pthread_mutex_lock(&all->gate_mutex);
	const char *why = gate_enter(&all->gate, fd, address);
	if (why != NULL)
		say_limited(&all->gate_limiter, run_now_ms(), RUN_CONF_WARN,
			"%s: connection refused: %s", address, why);
	pthread_mutex_unlock(&all->gate_mutex);
	return why == NULL;
}

static void hook_accepted(void *arg, int fd, const struct srv_peer *from)
{
	struct run_io *io = arg;
	struct run *r = io->run;
	struct srv_peer marked = *from, *peer = &marked;
	peer->loopback = ip_is_loopback(peer->address);
	if (!may_connect(&r->clients, fd, peer->address)) {
		close(fd);
		return;
	}
	struct run_io *to = &r->ios[r->clients.next_io++ % r->io_count];
	if (to == io) {
		tr_adopt(io->loop, fd, peer);
		return;
	}
	struct io_socket *letter = rt_calloc(1, sizeof *letter);
	letter->letter.kind = IO_SOCKET;
	letter->fd = fd;
	letter->peer = *peer;
	mail_put(&to->mail, &letter->letter);
}

static void hook_gone(void *arg, const char *address)
{
	struct run_clients *all = &((struct run_io *)arg)->run->clients;
	pthread_mutex_lock(&all->gate_mutex);
	gate_leave(&all->gate, address);
	pthread_mutex_unlock(&all->gate_mutex);
}

static void hook_late(void *arg, const char *address, bool handshake)
{
	struct run_io *io = arg;
	atomic_fetch_add(
		handshake ? &io->run->counters.late_handshakes : &io->run->counters.late_replies,
		1);
	say_limited(&io->refused, run_now_ms(), RUN_CONF_INFO, "%s: connection closed: %s", address,
		handshake ? "no handshake within handshakeTimeoutMs"
			  : "client did not read its last replies within closeTimeoutMs");
}

static void hook_tls_refused(void *arg, const struct srv_peer *peer, const char *why)
{
	struct run_io *io = arg;
	say_limited(&io->refused, run_now_ms(), RUN_CONF_WARN, "%s: TLS handshake failed: %s",
		peer->name, why);
	audit_record(&io->run->recorder, &(struct audit_event){ .kind = AUDIT_LOGIN_FAILED,
						 .operation = "login",
						 .scheme = "x509",
						 .reason = why,
						 .address = rt_slice_str(peer->address) });
}

static struct srv_closed_root closed_root(
	const struct run_conf *conf, const struct conf_keyspace_port *port)
{
	return (struct srv_closed_root){ run_conf_requires_login(conf, port) ? port->root : NULL,
		port->owner };
}

static void hook_trouble(void *arg, const char *what, int error)
{
	struct run_io *io = arg;
	say_limited(&io->trouble, run_now_ms(), RUN_CONF_ERROR, "%s: %s%s", what, strerror(error),
		error == EMFILE ? "; raise the open file limit (ulimit -n, LimitNOFILE)" : "");
}

static void hook_share(void *arg, void (*fn)(void *, size_t), void *fn_arg, size_t count)
{
	struct run_io *io = arg;
	helper_share(&io->run->clients.helper, fn, fn_arg, count);
}

static void wake_loop(void *arg) { tr_wake(((struct run_io *)arg)->loop); }

static void poke(void *arg) { mail_poke(&((struct run_io *)arg)->mail); }

static void hook_random(void *arg, void *ret, size_t bytes)
{
	struct rt_err err;
	if (start_random(ret, bytes, &err) != 0)
		run_fatal("%s", err.text);
}

int io_init(struct run *r, uint32_t number, struct rt_err *ret_err)
{
	const struct run_conf *conf = r->conf;
	struct run_io *io = &r->ios[number];
	io->run = r;
	io->number = number;
	uint64_t all = audit_thread_writes_in_flight(r->audit);
	if (all > (uint64_t)conf->global_outstanding_limit)
		all = (uint64_t)conf->global_outstanding_limit;
	all /= r->io_count;
	struct srv_config config = {
		.hash_seed = r->data.hash_seed,
		.archived_root = r->archive != NULL ? conf->http.etcd.port.root : NULL,
		.tenants = r->clients.tenants,
		.server_id = (uint32_t)conf->server_id,
		.timeout_min_ms = (int32_t)conf->min_session_timeout_ms,
		.timeout_max_ms = (int32_t)conf->max_session_timeout_ms,
		.frame_bytes = (uint32_t)conf->jute_maxbuffer_bytes,
		.reply_bytes = (uint32_t)conf->max_reply_bytes,
		.reply_bytes_given = run_conf_given_at(conf, "maxReplyBytes") != NULL,
		.unread_bytes = (uint32_t)conf->max_unread_bytes,
		.write_bytes_in_flight = (uint32_t)conf->max_outstanding_bytes,
		.watch_bytes = (uint32_t)conf->max_watch_bytes,
		.identity_bytes = (uint32_t)conf->max_identity_bytes,
		.writes_in_flight = (uint32_t)conf->max_outstanding_per_connection,
		.writes_in_flight_all = all > 0 ? (uint32_t)all : 1,
		.renew_steps = LIMIT_RENEW_STEPS,
		.key_steps = LIMIT_KEY_STEPS,
		.auth = logins_policy(conf),
		.closed_roots = { closed_root(conf, &conf->http.etcd.port),
			closed_root(conf, &conf->http.consul.port) },
		.skip_acl = conf->skip_acl,
		.exists_needs_read = conf->exists_needs_read,
		.hide_event_zxid = !conf->watch_event_zxid,
		.reconfig_enabled = conf->reconfig_enabled,
		.backup_access = backup_access(conf),
		.audit = r->recorder,
		.random = hook_random,
		.history = r->history != NULL,
		.inspect = conf->inspect,
		.members_change = r->pr != NULL,
	};
	replica_add_shard(&r->replica, &io->shard, config);
	struct tr_hooks hooks = { io, hook_begin, hook_accepted, hook_gone, hook_late, hook_trouble,
		hook_share, hook_tls_refused };
	struct tr_options options = ports_options(r);
	int rc = tr_loop_new(io->shard.srv, &hooks, &options, &io->loop, ret_err);
	mail_init(&io->mail, wake_loop, io);
	io->logins = logins_attach(r->logins, number, io->shard.srv, &io->mail, IO_LOGIN);
	if (rc == 0 && http_uses_shards(r))
		rc = channel_new(io->shard.srv, r->io_count, poke, io, &io->channel, ret_err);
	return rc;
}

void io_done(struct run_io *io)
{
	/* Answers that came after the thread's end. The other kinds of letter have owners elsewhere. */
	for (struct run_letter *letter = mail_take(&io->mail), *next; letter != NULL; letter = next) {
		next = letter->next;
		if (letter->kind == IO_MESSAGE)
			srv_message_free((struct srv_message *)letter);
	}
	mail_done(&io->mail);
	tr_loop_free(io->loop);
	channel_free(io->channel);
}

static void hook_conditions(struct replica_shard *shard, struct srv_conditions *inout)
{
	struct run *r = ((struct run_io *)shard)->run;
	data_shard_conditions(&r->data, r->io_count, inout);
	inout->wall_ms = run_wall_ms();
	inout->audit_pressure = audit_thread_pressure(r->audit);
	inout->history_is_behind = history_thread_is_behind(r->history);
	inout->tls_connections = tls_context_streams(r->tls.clients);
	inout->tree_bytes = atomic_load(&r->data.gauges.tree_bytes);
}

static bool hook_flush(struct replica_shard *shard, bool is_inline, uint32_t watchers)
{
	struct run_io *io = (struct run_io *)shard;
	shard->ports_are_behind = channel_flush(io->channel, !is_inline && watchers == SRV_ALL_WATCHERS);
	return is_inline ? tr_flush_inline(io->loop) : tr_flush(io->loop, watchers);
}

static void hook_read_lock(struct replica_shard *shard, bool locked)
{
	struct run_io *io = (struct run_io *)shard;
	if (locked)
		run_lock_tree(io->run, false, &io->slow_lock);
	else
		os_rwlock_unlock(&io->run->tree);
}

static void hook_wake(struct replica_shard *shard, bool may_inline)
{
	struct run_io *io = (struct run_io *)shard;
	if (may_inline && mail_stand_in(&io->mail))
		mail_stand_down(&io->mail, shard_run_inline(shard));
	else
		mail_poke(&io->mail);
}

void io_hooks(struct replica_hooks *inout)
{
	inout->conditions = hook_conditions;
	inout->flush = hook_flush;
	inout->read_lock = hook_read_lock;
	inout->wake_shard = hook_wake;
}

static void read_letters(struct run_io *io)
{
	struct run_letter *letter = mail_take(&io->mail);
	while (letter != NULL) {
		struct run_letter *next = letter->next;
		switch ((enum io_letter_kind)letter->kind) {
		case IO_SOCKET:
			if (io->stopping)
				close(((struct io_socket *)letter)->fd);
			else
				tr_adopt(io->loop, ((struct io_socket *)letter)->fd,
					&((struct io_socket *)letter)->peer);
			rt_free(letter);
			break;
		case IO_MESSAGE:
			shard_receive(&io->shard, (struct srv_message *)letter);
			break;
		case IO_GATHER:
			words_part(io, (struct io_gather *)(void *)((char *)letter -
								    io->number * sizeof *letter));
			break;
		case IO_GATHERED:
			run_lock_tree(io->run, false, &io->slow_lock);
			words_finish(io, (struct io_gather *)letter);
			os_rwlock_unlock(&io->run->tree);
			break;
		case IO_LOGIN:
			login_answer(letter);
			break;
		case IO_STOP:
			io->stopping = true;
			io->stop_by_ms = run_now_ms() + STOP_PATIENCE_MS;
			tr_quiesce(io->loop);
			rt_free(letter);
			break;
		}
		letter = next;
	}
}

static void note_slow_turn(struct run_io *io, int64_t now_us)
{
	struct run *r = io->run;
	int64_t ms = (now_us - io->shard.given.now_us) / 1000;
	if (r->conf->slow_turn_ms > 0 && ms >= r->conf->slow_turn_ms) {
		atomic_fetch_add(&r->counters.slow_turns, 1);
		say_limited(&io->slow_turn, run_now_ms(), RUN_CONF_WARN,
			"slow event loop: an iteration of I/O thread %u took %lld ms", io->number, (long long)ms);
	}
}

static bool all_idle(struct run *r)
{
	for (uint32_t i = 0; i < r->io_count; i++)
		if (!atomic_load(&r->ios[i].idle))
			return false;
	return true;
}

void *io_main(void *arg)
{
	struct run_io *io = arg;
	for (bool work_left = true;;) {
		bool block = !io->stopping && !work_left && mail_sleep(&io->mail);
		tr_wait(io->loop, block); /* with hook_begin */
		read_letters(io);
		channel_receive(io->channel);
		work_left = shard_run(&io->shard);
		note_slow_turn(io, run_now_us());
		if (io->stopping) {
			/* others may still need this shard's part of an answer: all end together */
			atomic_store(&io->idle,
				shard_may_stop(&io->shard) || run_now_ms() > io->stop_by_ms);
			if (all_idle(io->run))
				break;
			usleep(200); /* at the very end nobody tells when the others are idle too */
		}
	}
	shard_stop(&io->shard);
	atomic_store(&io->shard.fed, UINT64_MAX); /* the core waits for this shard no more */
	mail_poke(&io->run->core_mail);
	return NULL;
}
