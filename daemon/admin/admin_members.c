#include "daemon/admin/admin_members.h"

#include "daemon/os/os_say.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_hash.h"

#define LOG_AFTER_MS 2000
#define LOG_EVERY_MS 60000
#define TEXT_BYTES 4096

void admin_members_put_wait(const struct node_lines_status *s, struct rt_buf *out)
{
	switch (s->wait) {
	case NODE_LINES_NO_WAIT:
		break;
	case NODE_LINES_DISAGREE:
		rt_buf_fmt(out,
			"server %u runs with different server lines than another member; restart it "
			"with the same lines, or stop it if it is being removed",
			s->server_id);
		break;
	case NODE_LINES_NO_MAJORITY:
		rt_buf_str(
			out, "fewer than a majority of the voters run with the new server lines");
		break;
	case NODE_LINES_OUTDATED:
		rt_buf_str(out,
			"the server lines have not been edited since the last reconfig; copy the lines "
			"from `pando members` and restart each member");
		break;
	case NODE_LINES_CATCH_UP:
		rt_buf_fmt(out,
			"a majority of the new voters has to catch up first; server %u has not; start "
			"it with the same server lines",
			s->server_id);
		break;
	case NODE_LINES_AGREED:
		rt_buf_str(out,
			"the members agree on the new server lines; the change follows in a "
			"few seconds");
		break;
	}
}

static void log_roster(struct admin_members_logger *logger, const struct node_status *st)
{
	uint64_t roster = 1;
	for (uint32_t i = 0; i < st->member_count; i++)
		roster = rt_hash_u64(
			(uint64_t)st->members[i].server_id << 1 | st->members[i].votes, roster);
	bool changed = logger->roster != 0 && logger->roster != roster;
	logger->roster = roster;
	if (!changed)
		return;
	AUTO(rt_buf_done) struct rt_buf text = { .max = TEXT_BYTES };
	for (uint32_t i = 0; i < st->member_count; i++)
		rt_buf_fmt(&text, "%s%u%s", i > 0 ? ", " : "", st->members[i].server_id,
			st->members[i].votes ? "" : " (no vote)");
	say(RUN_CONF_INFO, "the members are changing to %.*s", (int)text.len, (const char *)text.p);
}

void admin_members_log(
	struct admin_members_logger *logger, const struct node_status *st, int64_t now_ms)
{
	log_roster(logger, st);
	if (st->lines.wait != logger->lines.wait ||
		st->lines.server_id != logger->lines.server_id) {
		logger->lines = st->lines;
		logger->lines_ms = now_ms + LOG_AFTER_MS;
	}
	if (st->lines.wait == NODE_LINES_NO_WAIT || st->lines.wait == NODE_LINES_AGREED ||
		now_ms < logger->lines_ms)
		return;
	logger->lines_ms = now_ms + LOG_EVERY_MS;
	AUTO(rt_buf_done) struct rt_buf text = { .max = TEXT_BYTES };
	admin_members_put_wait(&st->lines, &text);
	say(RUN_CONF_WARN, "membership change pending: %.*s", (int)text.len, (const char *)text.p);
}
