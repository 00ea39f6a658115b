/* libpando's input and output (libclient/loop/lp.h) on the simulated network: above it is the library as programs use
 * it, with an event loop of their own, which is the simulator's. */
#include "tests/sim/sim.h"

#include <stdio.h>
#include <string.h>
#include <sys/random.h>

#include "libclient/loop/lp.h"
#include "libclient/sync/sy_int.h"
#include "recipes/rc_int.h"
#include "schema/runtime/rt_mem.h"

/* Whose code runs: what the library asks of the machine it asks of that client's. */
static struct sim_client *now;

static struct rt_rand *random_bytes;

void loop_random(struct rt_rand *r) { random_bytes = r; }

void loop_enter(struct sim_client *c)
{
	now = c;
	loop_random(&c->sim->load);
}

static struct sim_client *client_of(const struct lp *lp)
{
	return lp->poll_fd > 0 ? &now->sim->clients[lp->poll_fd - 1] : NULL;
}

int64_t lp_now_ms(void)
{
	int64_t ms = now->sim->now_us / MS;
	return now->clock_ms + ms + ms * now->ppm / 1000000;
}

/* Ours instead of the system's: the library asks for its seeds, recipes for names of their own, servers for keys. */
ssize_t getrandom(void *to, size_t len, unsigned flags)
{
	uint8_t *p = to;
	for (size_t i = 0; i < len; i++)
		p[i] = (uint8_t)sim_draw(random_bytes, 256);
	return (ssize_t)len;
}

/* Instead of recipes/rc_system.c. */
void rc_host(char *ret_text, size_t size) { snprintf(ret_text, size, "host%u", now->id); }
void rc_identity(char *ret_text, size_t size) { snprintf(ret_text, size, "client %u", now->name); }
int64_t rc_wall_ms(void) { return SIM_WALL_MS + now->sim->now_us / MS; }

void lp_say(struct lp *lp, char *text, ...) { text[0] = '\0'; }

int lp_init(struct lp *lp, const char *servers, const char **ret_chroot)
{
	*lp = (struct lp){ .poll_fd = (int)now->id + 1 };
	pthread_mutex_init(&lp->text_lock, NULL);
	return lp_servers_parse(lp, servers, ret_chroot);
}

static void hang_up(struct lp *lp)
{
	struct sim_client *c = client_of(lp);
	if (c != NULL && c->conn != NULL)
		net_client_close(c->conn);
	if (c != NULL) {
		c->conn = NULL;
		rt_buf_clear(&c->in);
	}
	lp->open = false;
}

void lp_close_fds(struct lp *lp)
{
	hang_up(lp);
	lp->poll_fd = -1;
}

void lp_done(struct lp *lp)
{
	lp_close_fds(lp);
	cl_release(lp->names);
	cl_release(lp->servers);
	pthread_mutex_destroy(&lp->text_lock);
	*lp = (struct lp){ .poll_fd = -1 };
}

void lp_wake(const struct lp *lp)
{
	struct sim_client *c = client_of(lp);
	if (c != NULL)
		sim_after(c->sim, &c->due, 1);
}

/* ---- turns ---- */

static void link_follow(struct lp *lp, struct cl *cl)
{
	struct sim_client *c = client_of(lp);
	struct cl_link link = cl_link(cl);
	if (link.id == lp->link_id)
		return;
	hang_up(lp);
	lp->link_id = link.id;
	if (!link.wanted)
		return;
	tap_connect(c, c->only != 0 ? c->only : link.server + 1);
	if (c->conn == NULL) {
		cl_lost(cl, lp_now_ms());
	} else if (!c->conn->dead) {
		lp->open = true;
		cl_opened(cl, lp_now_ms());
	}
}

static bool same_link(const struct lp *lp, const struct cl *cl)
{
	return !cl_over(cl) && cl_link(cl).id == lp->link_id;
}

static void receive(struct lp *lp, struct cl *cl)
{
	struct sim_client *c = client_of(lp);
	size_t at = 0;
	while (lp->open && same_link(lp, cl) && at < c->in.len) {
		size_t room, n = c->in.len - at;
		uint8_t *to = cl_room(cl, &room);
		n = n < room ? n : room;
		memcpy(to, c->in.p + at, n);
		at += n;
		cl_received(cl, n, lp_now_ms());
	}
	rt_buf_drop(&c->in, at < c->in.len ? at : c->in.len);
	if (c->ended && c->conn != NULL && same_link(lp, cl)) {
		hang_up(lp);
		cl_lost(cl, lp_now_ms());
	}
	c->ended = false;
}

static void send_all(struct lp *lp, struct cl *cl)
{
	const uint8_t *from;
	size_t len;
	struct sim_client *c = client_of(lp);
	while (lp->open && c->conn != NULL && (len = cl_output(cl, &from, lp_now_ms())) > 0) {
		tap_send(c, rt_slice_of(from, len));
		cl_sent(cl, len);
	}
}

void lp_turn(struct lp *lp, struct cl *cl)
{
	for (int i = 0; i < 4 && !cl_over(cl); i++) {
		link_follow(lp, cl);
		receive(lp, cl);
		if (!cl_over(cl))
			cl_tick(cl, lp_now_ms());
		if (same_link(lp, cl)) {
			send_all(lp, cl);
			return;
		}
	}
}

int lp_pause_ms(const struct lp *lp, const struct cl *cl)
{
	int64_t due_ms = cl_due_ms(cl), left_ms = due_ms - lp_now_ms();
	return cl_link(cl).id != lp->link_id ? 0
	       : due_ms == INT64_MAX         ? -1
	       : left_ms > 0                 ? (int)left_ms
					     : 0;
}

void lp_wait(struct lp *lp, int timeout_ms) {}

void lp_set_timer(struct lp *lp, const struct cl *cl)
{
	struct sim_client *c = client_of(lp);
	int pause_ms = lp_pause_ms(lp, cl);
	if (pause_ms >= 0)
		sim_after(c->sim, &c->due, pause_ms * MS + 1);
}

void lp_last_words(struct lp *lp, struct cl *cl, int patience_ms)
{
	if (cl_link(cl).id == lp->link_id)
		send_all(lp, cl);
}

/* The simulated network has no TLS, and a run must not depend on the environment. */
int tls_prepare(struct pando *c) { return 0; }
