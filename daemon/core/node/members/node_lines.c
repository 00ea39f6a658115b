#include "daemon/core/node/members/node_lines.h"

#include <string.h>

#include "daemon/base/member.h"
#include "schema/peer_gen.h"
#include "schema/runtime/rt_hash.h"
#include "schema/runtime/rt_mem.h"

#define OUTDATED_KEPT 16u /* of a list's records; the others stay for clients' requests */
#define NO_ASKER 0u

/* Follows the digests of a reconfig. Version 0.1.0 keeps records, but adds no digests. */
static const struct disk_change_made end_of_digests = { NO_ASKER, 0 };

/* ---- parsed lines ---- */

void lines_append(struct rt_buf *lines, uint32_t id, struct rt_slice text)
{
	struct peer_server_line line = { id, text };
	size_t bytes = peer_server_line_size(&line);
	uint8_t *p = rt_buf_grow(lines, bytes);
	ASSERT(p != NULL);
	struct rt_writer w = rt_writer_of(p, bytes);
	peer_server_line_encode(&w, &line);
}

struct roster {
	uint32_t count; /* 0: unknown or malformed */
	uint32_t id[NODE_MEMBERS_MAX];
	struct member line[NODE_MEMBERS_MAX];
};

/* Fills in defaults, so that different spellings of a line compare equal. */
static bool roster_append(struct roster *r, uint32_t id, struct rt_slice text)
{
	if (r->count == NODE_MEMBERS_MAX || (r->count > 0 && id <= r->id[r->count - 1]) ||
		member_parse(text, &r->line[r->count], NULL) != 0)
		return false;
	struct member *m = &r->line[r->count];
	member_complete(m);
	if (m->client_host.p == NULL)
		m->client_host = rt_slice_str("0.0.0.0");
	r->id[r->count++] = id;
	return true;
}

static void roster_of_file(struct rt_slice lines, struct roster *ret)
{
	ret->count = 0;
	if (lines.len == 0)
		return;
	struct rt_reader r = rt_reader_of(lines.p, lines.len);
	struct peer_server_line line;
	while (rt_left(&r) > 0) {
		if (peer_server_line_decode(&r, &line) != 0 || line.server_id > MEMBER_ID_MAX ||
			!roster_append(ret, line.server_id, line.address)) {
			ret->count = 0;
			return;
		}
	}
}

static void roster_of_list(const struct list *l, struct roster *ret)
{
	ret->count = 0;
	for (uint32_t i = 0; i < l->count; i++) {
		if (!roster_append(ret, l->v[i].id, l->extra[i].address)) {
			ret->count = 0;
			return;
		}
	}
}

static const struct member *roster_find(const struct roster *r, uint32_t id)
{
	for (uint32_t i = 0; i < r->count; i++)
		if (r->id[i] == id)
			return &r->line[i];
	return NULL;
}

static bool same_roles(const struct roster *a, const struct roster *b)
{
	if (a->count != b->count)
		return false;
	for (uint32_t i = 0; i < a->count; i++)
		if (a->id[i] != b->id[i] || a->line[i].observer != b->line[i].observer)
			return false;
	return true;
}

static bool addresses_match(const struct member *a, const struct member *b)
{
	return (member_is_anywhere(a) || member_is_anywhere(b) || rt_slice_eq(a->host, b->host)) &&
	       a->peer_port == b->peer_port && a->election_port == b->election_port &&
	       a->client_port == b->client_port && rt_slice_eq(a->client_host, b->client_host);
}

static bool rosters_match(const struct roster *a, const struct roster *b)
{
	bool match = same_roles(a, b);
	for (uint32_t i = 0; match && i < a->count; i++)
		match = addresses_match(&a->line[i], &b->line[i]);
	return match;
}

static void resolve_wildcard(struct member *m, const struct member *other)
{
	if (other != NULL && member_is_anywhere(m) && !member_is_anywhere(other))
		m->host = other->host;
}

/* `to` has had its wildcard resolved, if any file or the list can do that. */
static bool has_moved(const struct member *from, const struct member *to)
{
	return !addresses_match(from, to) || !rt_slice_eq(from->host, to->host);
}

bool lines_differ(struct rt_slice lines, const struct list *members)
{
	struct roster file, now;
	roster_of_file(lines, &file);
	roster_of_list(members, &now);
	return file.count > 0 && now.count > 0 && !rosters_match(&file, &now);
}

bool lines_roster_differs(struct rt_slice lines, const struct list *members)
{
	struct roster file, now;
	roster_of_file(lines, &file);
	roster_of_list(members, &now);
	return !same_roles(&file, &now);
}

bool lines_address_differs(struct rt_slice lines, const struct list *members, uint32_t id)
{
	struct roster file, now;
	roster_of_file(lines, &file);
	roster_of_list(members, &now);
	const struct member *a = roster_find(&file, id), *b = roster_find(&now, id);
	return a != NULL && b != NULL && !addresses_match(a, b);
}

/* ---- outdated lines (L2). These digests are stored, so they must never change. ---- */

static uint64_t digest_bytes(uint64_t digest, struct rt_slice bytes)
{
	return bytes.len > 0 ? rt_hash(bytes.p, bytes.len, digest) : digest;
}

static struct disk_change_made record_of_roles(const struct roster *r)
{
	uint64_t digest = 1;
	for (uint32_t i = 0; i < r->count; i++)
		digest = rt_hash_u64(digest, (uint64_t)r->id[i] << 1 | r->line[i].observer);
	return (struct disk_change_made){ NO_ASKER, digest | 1 };
}

static struct disk_change_made record_of_address(uint32_t id, const struct member *m)
{
	uint64_t ports = (uint64_t)m->peer_port << 48 | (uint64_t)m->election_port << 32 |
			 (uint32_t)m->client_port;
	uint64_t digest = rt_hash_u64(rt_hash_u64(2, id), ports);
	digest = digest_bytes(digest_bytes(digest, m->host), m->client_host);
	return (struct disk_change_made){ NO_ASKER, digest | 1 };
}

uint64_t lines_digest(const struct list *members)
{
	uint64_t digest = 3;
	for (uint32_t i = 0; i < members->count; i++)
		digest = digest_bytes(
			rt_hash_u64(digest, members->v[i].id), members->extra[i].address);
	return digest;
}

static uint32_t count_outdated(const struct list *l)
{
	uint32_t count = 0;
	for (uint32_t i = 0; i < l->made_count; i++)
		count += l->made[i].asker == NO_ASKER && l->made[i].number != 0;
	return count;
}

static void remove_record(struct list *l, uint32_t i)
{
	ASSERT(i < l->made_count);
	memmove(&l->made[i], &l->made[i + 1], (--l->made_count - i) * sizeof l->made[0]);
}

/* Keeps the newest digests. */
static void trim_outdated(struct list *l, uint32_t keep)
{
	for (uint32_t i = 0; count_outdated(l) > keep;) {
		if (l->made[i].asker == NO_ASKER && l->made[i].number != 0)
			remove_record(l, i);
		else
			i++;
	}
}

static void make_newest(struct list *l, struct disk_change_made record)
{
	for (uint32_t i = l->made_count; i-- > 0;)
		if (l->made[i].asker == NO_ASKER && l->made[i].number == record.number)
			remove_record(l, i);
	list_add_record(l, &record);
	trim_outdated(l, OUTDATED_KEPT);
	ASSERT(list_has_record(l, &record)); /* L2: outdated lines are never followed */
}

static void note_outdated(struct list *l, const struct roster *now, const struct roster *old)
{
	for (uint32_t i = 0; i < old->count; i++) {
		const struct member *m = roster_find(now, old->id[i]);
		if (m != NULL && !addresses_match(m, &old->line[i]))
			make_newest(l, record_of_address(old->id[i], &old->line[i]));
	}
	if (old->count > 0 && !same_roles(now, old))
		make_newest(l, record_of_roles(old));
}

void lines_note_reconfig(const struct lines_view *view, struct list *after)
{
	struct roster now, old;
	roster_of_list(after, &now);
	roster_of_list(view->members, &old);
	note_outdated(after, &now, &old);
	for (uint32_t i = 0; i < view->count; i++) {
		if (!list_has(view->members, view->servers[i].id))
			continue;
		roster_of_file(view->servers[i].lines, &old);
		note_outdated(after, &now, &old);
	}
	make_newest(after, end_of_digests);
}

static bool lacks_digests(const struct list *l)
{
	return l->made_count > 0 && l->made[l->made_count - 1].asker != NO_ASKER;
}

/* ---- the plan ---- */

struct planner {
	const struct lines_view *view;
	struct roster now;
	struct roster *files; /* one for each of view->servers */
	struct rt_buf *text;
	struct lines_plan *plan;
};

static bool is_voter(const struct list *l, uint32_t id)
{
	return list_has(l, id) && l->v[list_place(l, id)].votes != 0;
}

static bool is_member(const struct planner *p, uint32_t server)
{
	return list_has(p->view->members, p->view->servers[server].id);
}

/* The index in view->servers, or their count. */
static uint32_t find_server(const struct planner *p, uint32_t id)
{
	uint32_t i = 0;
	while (i < p->view->count && p->view->servers[i].id != id)
		i++;
	return i;
}

static bool has_caught_up(const struct planner *p, uint32_t id)
{
	uint32_t i = find_server(p, id);
	return i < p->view->count && is_member(p, i) && p->view->servers[i].caught_up;
}

/* Whether a majority of the voters has a line for that server; with MEMBER_ID_NONE, any lines. */
static bool majority_names(const struct planner *p, uint32_t id)
{
	const struct list *l = p->view->members;
	uint32_t voters = 0, naming = 0;
	for (uint32_t i = 0; i < l->count; i++)
		voters += l->v[i].votes != 0;
	for (uint32_t i = 0; i < p->view->count; i++)
		naming += is_voter(l, p->view->servers[i].id) && p->files[i].count > 0 &&
			  (id == MEMBER_ID_NONE || roster_find(&p->files[i], id) != NULL);
	return naming * 2 > voters;
}

static bool is_outdated_move(const struct planner *p, uint32_t id, const struct member *to)
{
	const struct member *from = roster_find(&p->now, id);
	struct disk_change_made record = record_of_address(id, to);
	return from != NULL && has_moved(from, to) && list_has_record(p->view->members, &record);
}

static void put_member(struct planner *p, uint32_t id, bool votes, const struct member *m)
{
	size_t at = p->text->len;
	member_print(m, p->text);
	struct rt_slice line = rt_slice_of(p->text->p + at, p->text->len - at);
	if (list_put(&p->plan->next, id, votes ? RAFT_VOTER : 0, line))
		p->plan->propose = true;
}

static void wait_for(struct planner *p, enum node_lines_wait wait, uint32_t id)
{
	p->plan->status = (struct node_lines_status){ wait, id };
}

/* The addresses that all reachable members' files give for that server, if they name it at all. */
static bool agree_on_address(const struct planner *p, uint32_t id, struct member *ret)
{
	bool named = false;
	for (uint32_t i = 0; i < p->view->count; i++) {
		const struct member *m = roster_find(&p->files[i], id);
		if (m == NULL || !is_member(p, i))
			continue;
		if (named && !addresses_match(ret, m))
			return false;
		if (!named)
			*ret = *m;
		named = true;
		resolve_wildcard(ret, m);
	}
	if (named)
		resolve_wildcard(ret, roster_find(&p->now, id));
	return named;
}

static bool has_duplicate_address(const struct list *l)
{
	for (uint32_t i = 0; i < l->count; i++)
		for (uint32_t k = 0; k < i; k++)
			if (member_same_address(l->extra[i].address, l->extra[k].address))
				return true;
	return false;
}

/* L4: with reconfig, only addresses follow */
static void plan_addresses(struct planner *p)
{
	for (uint32_t i = 0; i < p->now.count; i++) {
		uint32_t id = p->now.id[i];
		struct member m;
		if (!agree_on_address(p, id, &m) || !majority_names(p, id) ||
			!has_moved(&p->now.line[i], &m) || is_outdated_move(p, id, &m))
			continue;
		m.observer = p->now.line[i].observer;
		put_member(p, id, is_voter(p->view->members, id), &m);
	}
	/* L4: with reconfig, only addresses follow */
	ASSERT(p->plan->next.count == p->view->members->count);
	if (p->plan->propose && has_duplicate_address(&p->plan->next))
		p->plan->propose = false;
}

/* Whether the files agree (L1). If not, the status names a member with an unedited file, or else the first other. */
static bool agree_on_roster(struct planner *p, struct roster *ret)
{
	uint32_t other = MEMBER_ID_NONE, unedited = MEMBER_ID_NONE;
	bool edited = false; /* lines that are merely unknown are not worth a report */
	*ret = p->files[0];
	for (uint32_t i = 0; i < p->view->count; i++) {
		if (!is_member(p, i))
			continue;
		if (!rosters_match(&p->files[i], &p->now))
			edited = edited || p->files[i].count > 0;
		else if (unedited == MEMBER_ID_NONE)
			unedited = p->view->servers[i].id;
		if (!rosters_match(ret, &p->files[i])) {
			other = other == MEMBER_ID_NONE ? p->view->servers[i].id : other;
			continue;
		}
		for (uint32_t k = 0; k < ret->count; k++)
			resolve_wildcard(&ret->line[k], &p->files[i].line[k]);
	}
	for (uint32_t k = 0; k < ret->count; k++)
		resolve_wildcard(&ret->line[k], roster_find(&p->now, ret->id[k]));
	if (other != MEMBER_ID_NONE && edited)
		wait_for(p, NODE_LINES_DISAGREE, unedited != MEMBER_ID_NONE ? unedited : other);
	return other == MEMBER_ID_NONE;
}

static bool is_outdated(const struct planner *p, const struct roster *target)
{
	struct disk_change_made roles = record_of_roles(target);
	bool outdated = !same_roles(target, &p->now) && list_has_record(p->view->members, &roles);
	for (uint32_t i = 0; i < target->count; i++)
		outdated = outdated || is_outdated_move(p, target->id[i], &target->line[i]);
	return outdated;
}

/* L3: adds the new voters that have connected, so that they can catch up. */
static void plan_learners(struct planner *p, const struct roster *target)
{
	uint32_t missing = MEMBER_ID_NONE;
	for (uint32_t i = target->count; i-- > 0;) {
		uint32_t id = target->id[i], at = find_server(p, id);
		if (target->line[i].observer || has_caught_up(p, id))
			continue;
		missing = id;
		if (at < p->view->count && !is_member(p, at) &&
			rosters_match(target, &p->files[at]))
			put_member(p, id, false, &target->line[i]);
	}
	wait_for(p, NODE_LINES_CATCH_UP, missing);
}

static void plan_change(struct planner *p, const struct roster *target)
{
	ASSERT(majority_names(p, MEMBER_ID_NONE)); /* L1: a majority has these lines */
	ASSERT(!is_outdated(p, target));           /* L2: outdated lines are never followed */
	ASSERT(!p->view->reconfig_enabled);        /* L4: with reconfig, only addresses follow */
	uint32_t voters = 0, ready = 0;
	for (uint32_t i = 0; i < target->count; i++) {
		voters += !target->line[i].observer;
		ready += !target->line[i].observer && has_caught_up(p, target->id[i]);
	}
	if (ready * 2 <= voters) {
		plan_learners(p, target);
		return;
	}
	for (uint32_t i = 0; i < p->now.count; i++)
		if (roster_find(target, p->now.id[i]) == NULL)
			list_remove(&p->plan->next, p->now.id[i]);
	for (uint32_t i = 0; i < target->count; i++) {
		uint32_t id = target->id[i];
		bool able = is_voter(p->view->members, id) || has_caught_up(p, id);
		put_member(p, id, able && !target->line[i].observer, &target->line[i]);
	}
	trim_outdated(&p->plan->next, 0);
	ASSERT(p->plan->next.count == target->count);
	wait_for(p, NODE_LINES_AGREED, 0);
}

static void plan_members(struct planner *p)
{
	struct roster target;
	if (!agree_on_roster(p, &target))
		return;
	bool changes = !same_roles(&target, &p->now);
	for (uint32_t i = 0; !changes && i < target.count; i++)
		changes = has_moved(&p->now.line[i], &target.line[i]);
	if (!majority_names(p, MEMBER_ID_NONE)) {
		wait_for(p, changes ? NODE_LINES_NO_MAJORITY : NODE_LINES_NO_WAIT, 0);
	} else if (!changes) {
		/* The files are up to date, so whatever they say next is an edit. */
		p->plan->propose = count_outdated(&p->plan->next) > 0;
		trim_outdated(&p->plan->next, 0);
	} else if (is_outdated(p, &target)) {
		wait_for(p, NODE_LINES_OUTDATED, 0);
	} else {
		plan_change(p, &target);
	}
}

void lines_plan(const struct lines_view *view, struct rt_buf *text, struct lines_plan *ret)
{
	ASSERT(view->count > 0);
	ASSERT(text->len == 0);
	*ret = (struct lines_plan){ .next = *view->members };
	struct planner p = { .view = view, .text = text, .plan = ret };
	roster_of_list(view->members, &p.now);
	p.files = rt_alloc(view->count * sizeof *p.files);
	for (uint32_t i = 0; i < view->count; i++)
		roster_of_file(view->servers[i].lines, &p.files[i]);
	bool reserved = rt_buf_reserve(text, LINES_TEXT_BYTES); /* the lines must not move */
	ASSERT(reserved);
	if (p.now.count == 0 || p.files[0].count == 0) {
		/* there is nothing to compare */
	} else if (lacks_digests(view->members)) {
		/* Nobody knows what the files said at the last reconfig: assume what they say now. */
		ret->propose = majority_names(&p, MEMBER_ID_NONE);
		lines_note_reconfig(view, &ret->next);
		ASSERT(!lacks_digests(&ret->next)); /* or the leader would propose this for ever */
	} else if (view->reconfig_enabled) {
		plan_addresses(&p);
	} else {
		plan_members(&p);
	}
	rt_free(p.files);
}
