/* libpando in a libevent loop; see pando_process(3). Everything is inline: link with libpando and libevent_core. */
#ifndef PANDO_LIBEVENT_H
#define PANDO_LIBEVENT_H

#include <stdlib.h>

#include <event2/event.h>
#include <pando/pando.h>

struct pando_libevent {
	struct pando *client;
	struct event *event;
	int inside; /* in pando_process or pando_close, which run callbacks */
};

static inline void pando_libevent_free_(struct pando_libevent *a)
{
	event_free(a->event);
	free(a);
}

static inline void pando_libevent_ready_(evutil_socket_t fd, short what, void *arg)
{
	struct pando_libevent *a = (struct pando_libevent *)arg;
	(void)fd;
	(void)what;
	a->inside = 1;
	if (pando_process(a->client) == PANDO_CLOSED)
		pando_libevent_free_(a);
	else
		a->inside = 0;
}

/* Lets the loop drive a client that pando_start has started. It returns NULL if memory runs out or libevent refuses the
 * event; the client is then still yours to close. */
static inline struct pando_libevent *pando_libevent_attach(struct pando *c, struct event_base *base)
{
	struct pando_libevent *a = (struct pando_libevent *)calloc(1, sizeof *a);
	if (a == NULL)
		return NULL;
	a->client = c;
	a->event = event_new(base, pando_fd(c), EV_READ | EV_PERSIST, pando_libevent_ready_, a);
	if (a->event == NULL || event_add(a->event, NULL) != 0) {
		if (a->event != NULL)
			event_free(a->event);
		free(a);
		return NULL;
	}
	return a;
}

/* Closes the client and frees the binding, which must not be NULL. It is allowed in the client's callbacks, where
 * pando_close does the same. Elsewhere, pando_close would leave the binding in the loop. */
static inline void pando_libevent_close(struct pando_libevent *a)
{
	if (a->inside) {
		pando_close(a->client); /* the binding goes when the outer call returns */
		return;
	}
	a->inside = 1;
	(void)event_del(a->event);
	pando_close(a->client);
	pando_libevent_free_(a);
}

#endif
