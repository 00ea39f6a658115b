/* The client port before there is a node. A server may read its data for minutes, or wait for other members for ever,
 * and probes have to see that it runs and why it does not serve. So a thread answers four-letter commands, with a shard
 * of its own that disconnects every client.
 *
 * It begins only when the start is slow: until then clients wait in the listen queue, and are served
 * by the real shards instead of being turned away. */
#include "daemon/run/run_int.h"

#include <string.h>
#include <unistd.h>

#include "schema/runtime/rt_mem.h"

#define SLOW_START_MS 250
#define CONNECTIONS_MAX 64u
#define FRAME_BYTES 1024u /* a handshake is shorter */

struct run_early {
	struct replica_shard shard; /* must be the first member */
	struct replica replica;     /* without a core */
	struct run *run;
	pthread_t thread;
	struct run_mail mail; /* is used only for wake-ups */
	atomic_bool stopping;
	struct tr_loop *loop;
	uint32_t connections;
	struct say_limiter refused;
};

static void hook_begin(void *arg) { shard_begin(arg); }
static void hook_conditions(struct replica_shard *shard, struct srv_conditions *inout) {}

static bool hook_flush(struct replica_shard *shard, bool is_inline, uint32_t watchers)
{
	return tr_flush(((struct run_early *)shard)->loop, watchers);
}

/* Drops notices: the log says once why nobody is served. */
static void hook_question(struct replica_shard *shard, struct srv_message *m)
{
	struct run_early *e = (struct run_early *)shard;
	if (m->kind == SRV_WORD)
		words_answer_early(e->run, shard->srv, &m->word, &e->refused);
}

static void hook_accepted(void *arg, int fd, const struct srv_peer *peer)
{
	struct run_early *e = arg;
	if (e->connections == CONNECTIONS_MAX) {
		close(fd);
		return;
	}
	e->connections++;
	tr_adopt(e->loop, fd, peer);
}

static void hook_gone(void *arg, const char *address) { ((struct run_early *)arg)->connections--; }
static void hook_late(void *arg, const char *address, bool handshake) {}
static void hook_trouble(void *arg, const char *what, int error) {}

static void *early_main(void *arg)
{
	struct run_early *e = arg;
	(void)mail_wait(&e->mail, run_now_ms() + SLOW_START_MS);
	if (atomic_load(&e->stopping))
		return NULL;
	ports_listen(e->run, e->loop, true);
	for (bool is_busy = false; !atomic_load(&e->stopping); is_busy = shard_run(&e->shard))
		tr_wait(e->loop, !is_busy);
	return NULL;
}

static void early_free(struct run_early *e)
{
	tr_loop_free(e->loop);
	replica_done(&e->replica);
	mail_done(&e->mail);
	rt_free(e);
}

int early_start(struct run *r, struct run_early **ret, struct rt_err *ret_err)
{
	struct run_early *e = rt_calloc(1, sizeof *e);
	e->run = r;
	static const struct budget unlimited = { .client_bytes = UINT64_MAX };
	e->replica.budget = &unlimited;
	e->replica.contact_ms = -1;
	e->replica.hooks = (struct replica_hooks){ .now_us = core_now_us,
		.conditions = hook_conditions,
		.flush = hook_flush,
		.to_driver = hook_question };
	replica_add_shard(&e->replica, &e->shard,
		(struct srv_config){ .frame_bytes = FRAME_BYTES,
			.audit = r->recorder,
			.reply_bytes = (uint32_t)r->conf->max_reply_bytes,
			.unread_bytes = (uint32_t)r->conf->max_unread_bytes,
			.identity_bytes = (uint32_t)r->conf->max_identity_bytes });
	mail_init(&e->mail, NULL, NULL);
	/* no `share`: there are never enough connections for it */
	struct tr_hooks hooks = { e, hook_begin, hook_accepted, hook_gone, hook_late, hook_trouble,
		NULL, NULL };
	struct tr_options options = ports_options(r);
	int rc = tr_loop_new(e->shard.srv, &hooks, &options, &e->loop, ret_err);
	int error = rc == 0 ? pthread_create(&e->thread, NULL, early_main, e) : 0;
	if (error != 0)
		rc = rt_err_set(
			ret_err, PANDO_ELIMIT, "cannot start a thread: %s", strerror(error));
	if (rc != 0)
		early_free(e);
	else
		*ret = e;
	return rc;
}

void early_stop(struct run_early *e)
{
	atomic_store(&e->stopping, true);
	mail_poke(&e->mail);
	tr_wake(e->loop);
	pthread_join(e->thread, NULL);
	early_free(e);
}
