#include "daemon/front/port/port_log.h"

#include "daemon/os/os_clock.h"
#include "daemon/os/os_say.h"
#include "schema/runtime/rt_auto.h"

#define SHOWN_BYTES 240u

void port_log_refusal(const char *client, const char *api, struct rt_slice what, const char *why)
{
	static _Thread_local struct say_limiter limiter;
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	rt_buf_quoted(&text, rt_slice_of(what.p, what.len < SHOWN_BYTES ? what.len : SHOWN_BYTES));
	rt_buf_str(&text, ": ");
	rt_buf_quoted(&text, rt_slice_of(why, strnlen(why, SHOWN_BYTES)));
	say_limited(&limiter, run_now_ms(), RUN_CONF_WARN, "%s: the %s port refused %.*s", client,
		api, (int)text.len, (const char *)text.p);
}
