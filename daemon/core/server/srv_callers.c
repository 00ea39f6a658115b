#include "daemon/core/server/srv_int.h"

#include "common/text/host_port.h"

#define LISTED_MS 60000

void callers_add(
	struct srv_callers *callers, const struct srv_conn *c, bool is_admitted, int64_t now_ms)
{
	struct srv_caller *found = NULL, *idlest = callers->all;
	for (size_t i = 0; i < SRV_CALLERS_MAX && found == NULL; i++) {
		struct srv_caller *one = &callers->all[i];
		if (one->until_ms > now_ms && strcmp(one->peer.address, c->peer.address) == 0)
			found = one;
		else if (one->until_ms < idlest->until_ms)
			idlest = one;
	}
	if (found == NULL) {
		found = idlest;
		*found = (struct srv_caller){ .peer = c->peer };
	}
	found->received += c->stats.received;
	found->sent += c->stats.sent;
	found->until_ms = now_ms + LISTED_MS;
	found->is_http |= c->for_caller;
	if (c->refused_by != NULL) {
		found->refused_by = c->refused_by;
		found->refused_until_ms = found->until_ms;
	}
	if (!is_admitted)
		found->stranger_until_ms = found->until_ms;
}

void callers_list(const struct srv_callers *callers, int64_t now_ms, struct rt_buf *out)
{
	for (size_t i = 0; i < SRV_CALLERS_MAX; i++) {
		const struct srv_caller *one = &callers->all[i];
		if (one->until_ms <= now_ms)
			continue;
		rt_buf_str(out, " /");
		host_port_put(out, rt_slice_str(one->peer.address), 0);
		rt_buf_fmt(out, "[0](queued=0,recved=%llu,sent=%llu)%s%s",
			(unsigned long long)one->received, (unsigned long long)one->sent,
			one->is_http ? " http" : "",
			one->stranger_until_ms <= now_ms ? " admitted" : "");
		if (one->refused_until_ms > now_ms)
			rt_buf_fmt(out, " refused=%s", one->refused_by);
		rt_buf_char(out, '\n');
	}
}
