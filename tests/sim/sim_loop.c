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

void lp_close_fds(struct lp *lp)
{
	if (client_of(lp) != NULL)
		slots_close(client_of(lp));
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

void lp_turn(struct lp *lp, struct cl *cl)
{
	struct sim_client *c = client_of(lp);
	for (int i = 0; i < 4 && !cl_over(cl); i++) {
		slots_follow(c, cl, lp_now_ms());
		slots_receive(c, cl, lp_now_ms());
		if (!cl_over(cl))
			cl_tick(cl, lp_now_ms());
		if (!cl_over(cl) && slots_are_current(c, cl)) {
			slots_send(c, cl, lp_now_ms());
			return;
		}
	}
}

int lp_pause_ms(const struct lp *lp, const struct cl *cl)
{
	int64_t due_ms = cl_due_ms(cl), left_ms = due_ms - lp_now_ms();
	if (client_of(lp) != NULL && !slots_are_current(client_of(lp), cl))
		return 0;
	return due_ms == INT64_MAX ? -1 : left_ms > 0 ? (int)left_ms : 0;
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
	if (cl_last_words(cl))
		slots_send(client_of(lp), cl, lp_now_ms());
}

/* The simulated network has no TLS, and a run must not depend on the environment. */
int tls_prepare(struct pando *c) { return 0; }
