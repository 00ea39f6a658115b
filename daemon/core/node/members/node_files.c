/* The members' configuration files as the node sees them: collects their server lines, lets the
 * leader follow edits (node_lines.h has the rules), and decides when dynamicConfigFile is stale. */
#include "daemon/base/member.h"
#include "daemon/core/node/members/node_lines.h"
#include "daemon/core/node/node_int.h"
#include "schema/runtime/rt_auto.h"

#define PLAN_EVERY_MS 250
/* Election timeouts for which the conditions must hold before the leader acts, so that a member
 * that is only restarting still has a say. */
#define STEADY_TIMEOUTS 6

static uint32_t find_file(const struct node_files *f, uint32_t id)
{
	uint32_t i = 0;
	while (i < f->count && f->v[i].server_id != id)
		i++;
	return i;
}

static struct rt_slice lines_of(const struct node *n, uint32_t id)
{
	uint32_t i = find_file(&n->files, id);
	return i < n->files.count ? rt_blob_slice(n->files.v[i].lines) : (struct rt_slice){ 0 };
}

static bool is_member(const struct node *n, uint32_t id)
{
	return id == n->config.server_id || members_place(n, id) < n->member_count;
}

/* With reconfig enabled, files are expected to lag; only a member's own address has to be right. */
static void compare(const struct node *n, const struct list *l, struct node_file *file)
{
	struct rt_slice lines = rt_blob_slice(file->lines);
	file->differs = n->members_index != 0 &&
			(n->config.reconfig_enabled
					? lines_address_differs(lines, l, file->server_id)
					: lines_differ(lines, l));
}

void files_note(struct node *n, uint32_t server_id, struct rt_slice lines)
{
	struct node_files *f = &n->files;
	uint32_t i = find_file(f, server_id);
	if (i < f->count && rt_slice_eq(rt_blob_slice(f->v[i].lines), lines))
		return;
	if (i == NODE_MEMBERS_MAX)
		for (i = 0; i < NODE_MEMBERS_MAX && is_member(n, f->v[i].server_id);)
			i++;
	if (i == NODE_MEMBERS_MAX)
		return;
	ASSERT(i <= f->count);
	f->count += i == f->count;
	rt_blob_unref(f->v[i].lines);
	f->v[i] = (struct node_file){ server_id, lines.len > 0 ? rt_blob_new(lines) : NULL, false };
	ASSERT(find_file(f, server_id) == i); /* one place for each server */
	if (is_member(n, server_id))
		f->steady = false;
	struct list l;
	if (n->raft != NULL && list_decode(raft_members(n->raft), &l))
		compare(n, &l, &f->v[i]);
}

void files_done(struct node *n)
{
	for (uint32_t i = 0; i < n->files.count; i++)
		rt_blob_unref(n->files.v[i].lines);
}

void files_learn(struct node *n, const struct list *members)
{
	struct node_files *f = &n->files;
	for (uint32_t i = 0; i < f->count; i++)
		compare(n, members, &f->v[i]);
	if (f->saved_digest == 0)
		f->saved_digest = lines_digest(members);
	f->plan_ms = 0;
}

/* `servers` has space for the members and as many others. */
static struct lines_view view_of(
	const struct node *n, const struct list *members, struct lines_server *servers)
{
	uint32_t count = 0;
	servers[count++] = (struct lines_server){ n->config.server_id, true,
		lines_of(n, n->config.server_id) };
	for (uint32_t i = 0; i < n->member_count; i++) {
		uint32_t id = n->members[i];
		struct raft_peer_status p;
		if (raft_peer_status(n->raft, id, &p) &&
			n->now_ms - p.heard_ms < 2 * n->now.election_ms)
			servers[count++] = (struct lines_server){ id, members_has_caught_up(n, id),
				lines_of(n, id) };
	}
	for (uint32_t i = 0; i < n->files.count; i++) {
		uint32_t id = n->files.v[i].server_id;
		if (!is_member(n, id))
			servers[count++] = (struct lines_server){ id, false, lines_of(n, id) };
	}
	return (struct lines_view){ .members = members,
		.servers = servers,
		.count = count,
		.reconfig_enabled = n->config.reconfig_enabled };
}

void files_note_reconfig(const struct node *n, const struct list *before, struct list *after)
{
	ASSERT(n->leads);
	struct lines_server servers[2 * NODE_MEMBERS_MAX + 1];
	struct lines_view view = view_of(n, before, servers);
	lines_note_reconfig(&view, after);
}

bool files_follow(struct node *n, const struct list *members)
{
	ASSERT(n->leads && members_settled(n) && raft_accepts(n->raft));
	struct node_files *f = &n->files;
	if (f->term != n->now.term) {
		f->term = n->now.term;
		f->steady = false;
		f->plan_ms = 0;
	}
	if (n->now_ms < f->plan_ms)
		return f->status.wait == NODE_LINES_CATCH_UP;
	f->plan_ms = n->now_ms + PLAN_EVERY_MS;
	struct lines_server servers[2 * NODE_MEMBERS_MAX + 1];
	struct lines_view view = view_of(n, members, servers);
	struct lines_plan plan;
	AUTO(rt_buf_done) struct rt_buf text = { .max = LINES_TEXT_BYTES };
	lines_plan(&view, &text, &plan);
	f->status = plan.status;
	bool catching_up = plan.status.wait == NODE_LINES_CATCH_UP;
	if (!f->steady)
		f->steady_since_ms = n->now_ms;
	f->steady = plan.propose || catching_up;
	bool proposed = plan.propose &&
			n->now_ms - f->steady_since_ms >= STEADY_TIMEOUTS * n->now.election_ms &&
			list_propose(n->raft, &plan.next) == RAFT_DONE;
	return proposed || catching_up;
}

/* An unchanged list is saved only over other ids or roles. Other addresses may be an operator's
 * edit, which the leader has yet to follow. */
void files_tick(struct node *n)
{
	struct node_files *f = &n->files;
	struct list l;
	if (!n->config.reconfig_enabled || f->saved_index == n->members_index || !n->arrived ||
		n->leaves || !members_settled(n) || !list_decode(raft_members(n->raft), &l))
		return;
	uint64_t digest = lines_digest(&l);
	bool first = f->saved_index == 0;
	f->save = f->save || digest != f->saved_digest ||
		  (first && lines_roster_differs(lines_of(n, n->config.server_id), &l));
	f->saved_index = n->members_index;
	f->saved_digest = digest;
}

static bool differs(const struct node *n, uint32_t id)
{
	uint32_t i = find_file(&n->files, id);
	return i < n->files.count && n->files.v[i].differs;
}

void files_status(const struct node *n, struct node_status *st)
{
	st->lines_differ = differs(n, n->config.server_id);
	for (uint32_t i = 0; n->leads && i < st->member_count; i++)
		st->members[i].lines_differ = st->members[i].there &&
					      differs(n, st->members[i].server_id);
	if (n->leads && n->files.term == n->now.term)
		st->lines = n->files.status;
}
