#include "daemon/run/run_notify.h"

#include <pthread.h>

#include "daemon/admin/admin_standing.h"
#include "daemon/os/os_service.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_text.h"

#define DAY_US "86400000000"

static bool enabled;

/* The parts of the status line are static texts, so their addresses tell whether it has changed. */
static struct {
	pthread_mutex_t mutex;
	const char *mode, *not_serving, *reload;
	bool sent;
} line = { .mutex = PTHREAD_MUTEX_INITIALIZER, .mode = "starting", .reload = "" };

void notify_init(void) { enabled = os_service_listens(); }

void notify_loading(void) { (void)os_service_notify("EXTEND_TIMEOUT_USEC=" DAY_US, true); }

void notify_ready(void) { (void)os_service_notify("READY=1", true); }

/* The caller holds the mutex. */
static void send_line(void)
{
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	if (line.not_serving != NULL)
		rt_buf_fmt(&text, "STATUS=not serving: %s", line.not_serving);
	else
		rt_buf_fmt(&text, "STATUS=%s", line.mode);
	rt_buf_str(&text, line.reload);
	line.sent = os_service_notify(rt_buf_text(&text), false);
}

void notify_status(const struct node_status *status)
{
	if (!enabled)
		return;
	const char *mode = standing_mode(status);
	pthread_mutex_lock(&line.mutex);
	if (!line.sent || mode != line.mode || status->not_serving != line.not_serving) {
		line.mode = mode;
		line.not_serving = status->not_serving;
		send_line();
	}
	pthread_mutex_unlock(&line.mutex);
}

void notify_reloaded(bool succeeded)
{
	pthread_mutex_lock(&line.mutex);
	line.reload = succeeded ? "; TLS files reloaded"
				: "; TLS reload failed, the previous files stay in use";
	send_line();
	pthread_mutex_unlock(&line.mutex);
}
