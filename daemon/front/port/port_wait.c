#include "daemon/front/port/port_wait.h"

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
	struct port_wait *wait = arg;
	if (wait->is_blocking)
		port_wait_wake(wait, true);
	else if (!wait->is_watched && http_closed(wait->req))
		wait->on_close(wait->req, wait->call);
	else
		port_wait_watch(wait);
}

static void set_timer(struct port_wait *wait, int64_t ms)
{
	struct timeval after = http_timeval(ms);
	MUST(evtimer_add(&wait->timer, &after) == 0);
}

void port_wait_init(struct port_wait *wait, struct event_base *base, struct http_request *req,
	http_handler_fn *on_close, void *call)
{
	*wait = (struct port_wait){ .req = req, .on_close = on_close, .call = call };
	MUST(evtimer_assign(&wait->timer, base, on_timer, wait) == 0);
}

void port_wait_done(struct port_wait *wait)
{
	wait->resume = NULL;
	evtimer_del(&wait->timer);
}

void port_wait_watch(struct port_wait *wait)
{
	if (!wait->is_watched)
		http_on_close(wait->req, wait->on_close, wait->call);
	wait->is_watched = true;
}

void port_wait_watch_after(struct port_wait *wait, int64_t ms)
{
	if (!wait->is_watched)
		set_timer(wait, ms);
}

void port_wait_block(struct port_wait *wait, int64_t ms)
{
	wait->is_blocking = true;
	http_park(wait->req);
	port_wait_watch(wait);
	set_timer(wait, http_closed(wait->req) ? 0 : ms); /* its client may have gone unwatched */
}

void port_wait_sleep(struct port_wait *wait, void (*resume)(void *call))
{
	ASSERT(wait->is_blocking && wait->resume == NULL);
	wait->resume = resume;
	if (wait->is_over)
		port_wait_wake(wait, true);
}

void port_wait_wake(struct port_wait *wait, bool is_final)
{
	void (*resume)(void *call) = wait->resume;
	wait->is_over |= is_final;
	wait->resume = NULL;
	if (resume != NULL)
		resume(wait->call);
}
