/* The client port before there is a node. A server may read its data for minutes, or wait for other
 * members for ever, and probes have to see that it runs and why it does not serve. So a thread
 * answers four-letter commands, with a shard of its own that lets every client go.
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
	struct run *run;
	pthread_t thread;
	struct run_mail mail; /* is only poked */
	atomic_bool stopping;
	struct srv *srv;
	struct tr_loop *loop;
	uint32_t connections;
	struct say_limiter refused;
};

static void hook_begin(void *arg)
{
	struct run_early *e = arg;
	srv_turn(e->srv, run_now_ms());
	srv_contact(e->srv, -1, SRV_NOBODY);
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
	struct srv_word word;
	struct srv_notice notice;
	(void)mail_wait(&e->mail, run_now_ms() + SLOW_START_MS);
	if (atomic_load(&e->stopping))
		return NULL;
	ports_listen(e->run, e->loop, true);
	while (!atomic_load(&e->stopping)) {
		tr_wait(e->loop, !srv_has_work(e->srv));
		srv_work(e->srv, NULL);
		while (srv_next_word(e->srv, &word))
			words_answer_early(e->run, e->srv, &word, &e->refused);
		while (srv_next_notice(e->srv, &notice))
			continue; /* the log says once why nobody is served */
		tr_flush(e->loop);
	}
	return NULL;
}

static void early_free(struct run_early *e)
{
	tr_loop_free(e->loop);
	srv_free(e->srv);
	mail_done(&e->mail);
	rt_free(e);
}

int early_start(struct run *r, struct run_early **ret, struct rt_err *ret_err)
{
	struct run_early *e = rt_calloc(1, sizeof *e);
	e->run = r;
	e->srv = srv_new(&(struct srv_config){ .frame_bytes = FRAME_BYTES,
		.audit = r->recorder,
		.reply_bytes = (uint32_t)r->conf->max_reply_bytes,
		.unread_bytes = (uint32_t)r->conf->max_unread_bytes,
		.identity_bytes = (uint32_t)r->conf->max_identity_bytes });
	mail_init(&e->mail, NULL, NULL);
	/* no `share`: there are never enough connections for it */
	struct tr_hooks hooks = { e, hook_begin, hook_accepted, hook_gone, hook_late, hook_trouble,
		NULL, NULL };
	struct tr_options options = ports_options(r);
	int rc = tr_loop_new(e->srv, &hooks, &options, &e->loop, ret_err);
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
