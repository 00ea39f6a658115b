/* Planning a restore. The order of the writes is: deletes, children first; then creates and updates, parents first;
 * then the ACLs that would have forbidden those, or that admit new readers. Any prefix of that leaves a valid tree, in
 * which no value has more readers than it had then or has now, so a plan can be split. A key that is replaced is
 * deleted just before it is created, so that it is never missing between two transactions. */
#include <string.h>

#include "common/history/past.h"
#include "common/policy/acl_list.h"
#include "schema/runtime/rt_array.h"
#include "schema/runtime/rt_mem.h"

enum { MAY_DIFFER_IN_ACL = PAST_DIFF_ACL | PAST_DIFF_HIDDEN };
enum { WRITES = PANDO_WRITE | PANDO_CREATE };
#define NO_PARENT SIZE_MAX

/* A node with the ACL that it has while its data is replaced. */
struct past_interim {
	struct past_interim *next;
	struct pando_past_node node;
	struct pando_acl acl[];
};

/* What is known about one path of the diff. */
struct entry {
	size_t parent;
	bool ignored;    /* a system node, a lease, a lock delay or a job's record */
	bool left;       /* a key that is not written, or a directory that only such keys need */
	bool resets_acl; /* although nothing else of it may be written */
	/* Its old version, if the plan withholds that ACL. */
	const struct pando_past_node *reopened;
	bool has_left_child, has_wanted_child;
	bool pinned;             /* it is ephemeral now, or has an ephemeral descendant */
	bool blocked;            /* it is ephemeral now, or has an ephemeral ancestor */
	bool unknown;            /* it is within a subtree of which the history knows nothing */
	bool frozen;             /* it or its data is unknown, so it is not written */
	bool deleted;            /* by the plan */
	bool created;            /* by the plan */
	bool has_children;       /* after the restore */
	int32_t gained_children; /* by the plan */
};

struct planner {
	struct past_plan *plan;
	unsigned flags;
	bool (*reopens)(void *arg, const char *path); /* or NULL */
	void *arg;
	struct past_difference *diff;
	struct entry *entries;
	size_t count;
};

static bool is_ephemeral(const struct pando_past_node *node)
{
	return node != NULL && node->stat->ephemeral_owner != 0 && node->key_role != PANDO_ROLE_KEY;
}

static bool has_role(const struct pando_past_node *node, enum pando_key_role role)
{
	return node != NULL && node->key_role == role;
}

/* A key that differs only in who has locked it needs no restore. */
static void disregard_lock(struct past_difference *d)
{
	if (!(d->what & PAST_DIFF_ATTRIBUTES) ||
		(node_class_of(d->from) != NODE_LOCKED && node_class_of(d->to) != NODE_LOCKED))
		return;
	struct pando_past_node from = *d->from;
	struct pando_stat stat = *from.stat;
	stat.ephemeral_owner = d->to->stat->ephemeral_owner;
	from.stat = &stat;
	d->what = past_compare(&from, d->to);
}

/* `now` is NULL for a create. */
static bool can_amend(
	unsigned flags, const struct pando_past_node *then, const struct pando_past_node *now)
{
	return flags & PAST_CAN_AMEND && has_role(then, PANDO_ROLE_NONE) &&
	       (now == NULL ||
		       (has_role(now, PANDO_ROLE_NONE) && !then->redacted && !now->redacted));
}

bool past_can_persist(
	unsigned flags, const struct pando_past_node *then, const struct pando_past_node *now)
{
	return can_amend(flags, then, now) && now != NULL && now->stat->container &&
	       !then->stat->container && then->stat->ttl_ms == 0 && !is_ephemeral(then);
}

bool past_has_lower_version(const struct pando_past_node *then, const struct pando_past_node *now)
{
	return has_role(then, PANDO_ROLE_NONE) && has_role(now, PANDO_ROLE_NONE) &&
	       !is_ephemeral(then) && then->stat->czxid != now->stat->czxid &&
	       now->stat->version < then->stat->version;
}

bool past_needs_amend(const struct past_step *step)
{
	if (step->action == PAST_CREATE)
		return step->version > 0 || step->aversion > 0;
	return step->action == PAST_SET_DATA &&
	       (step->persists ||
		       (step->version > 0 && step->version - 1 > step->now->stat->version) ||
		       (step->aversion > 0 && step->aversion > step->now->stat->aversion));
}

/* An amend needs a set, even of the same data. */
static void prefer_amend(unsigned flags, struct past_difference *d)
{
	if (past_unknown(d) & (PANDO_UNKNOWN_DATA | PANDO_UNKNOWN_SUBTREE))
		return;
	if (past_can_persist(flags, d->from, d->to))
		d->what = (d->what & ~(unsigned)PAST_DIFF_TYPE) | PAST_DIFF_DATA;
	if (past_has_lower_version(d->from, d->to) && can_amend(flags, d->from, d->to))
		d->what |= PAST_DIFF_DATA;
}

static bool are_keys(const struct pando_past_node *then, const struct pando_past_node *now)
{
	return has_role(then, PANDO_ROLE_KEY) && has_role(now, PANDO_ROLE_KEY);
}

/* To etcd's watchers, a key that was deleted and created again is another object. If they saw an update, Kubernetes
 * would keep the dependants of the newer one. With the same value it is left, so that a restore can be repeated. */
static void prefer_replacement(struct past_difference *d)
{
	if (are_keys(d->from, d->to) && !d->to->is_consul && d->what & PAST_DIFF_DATA &&
		d->from->stat->czxid != d->to->stat->czxid)
		d->what |= PAST_DIFF_TYPE;
}

bool past_replaces_key(const struct past_step *step)
{
	return step->action == PAST_DELETE && are_keys(step->then, step->now);
}

/* Why a key is not written; PAST_ACTIONS if it may be. */
static enum past_action reason_to_leave(const struct past_difference *d)
{
	bool was_key = has_role(d->from, PANDO_ROLE_KEY), is_key = has_role(d->to, PANDO_ROLE_KEY);
	enum node_class then = was_key ? node_class_of(d->from) : NODE_DATA;
	enum node_class now = is_key ? node_class_of(d->to) : NODE_DATA;
	bool differs = d->what & (PAST_DIFF_CREATED | PAST_DIFF_DATA | PAST_DIFF_TYPE);
	int64_t owner = is_key ? d->to->stat->ephemeral_owner : 0;
	if (now == NODE_LOCKED)
		return differs ? PAST_SKIP_HELD : PAST_ACTIONS;
	if (owner != 0 && (d->from == NULL || d->from->stat->ephemeral_owner != owner))
		return PAST_KEEP_LEASED;
	if (was_key && then != NODE_LOCKED && d->from->lease_ended)
		return PAST_SKIP_LEASED;
	if (then == NODE_CONTENDER || now == NODE_CONTENDER)
		return PAST_SKIP_CONTENDER;
	return PAST_ACTIONS;
}

static bool is_wanted(const struct past_difference *d)
{
	return d->from != NULL && !is_ephemeral(d->from);
}

bool past_is_system_node(const char *path)
{
	return path_is_within(rt_slice_str(path), rt_slice_str("/zookeeper"));
}

size_t past_plan_deletes(const struct past_plan *plan)
{
	size_t count = 0;
	for (size_t i = 0; i < plan->write_count; i++) {
		const struct past_step *step = &plan->steps[i];
		count += step->action == PAST_DELETE &&
			 (step->then == NULL || is_ephemeral(step->then)) &&
			 !has_role(step->now, PANDO_ROLE_DIRECTORY);
	}
	return count;
}

bool past_needs_force(const struct past_plan *plan, const char *path)
{
	return plan->deletes_root || (plan->write_count > 0 && strcmp(path, "/") == 0);
}

/* Must be called for a node's children before the node. */
static void link_keyspace_entry(struct planner *p, size_t i)
{
	const struct past_difference *d = &p->diff[i];
	struct entry *e = &p->entries[i];
	e->ignored |= has_role(d->from, PANDO_ROLE_RESERVED) ||
		      has_role(d->to, PANDO_ROLE_RESERVED);
	e->resets_acl = !node_is_durable(node_class_of(d->to)) && !e->frozen &&
			past_differs_only_in_acl(d->from, d->to) && !past_is_masked(d->from) &&
			(!d->to->redacted || has_role(d->to, PANDO_ROLE_RESERVED));
	disregard_lock(&p->diff[i]);
	prefer_replacement(&p->diff[i]);
	e->left = reason_to_leave(d) != PAST_ACTIONS ||
		  (has_role(d->from, PANDO_ROLE_DIRECTORY) && d->to == NULL && e->has_left_child &&
			  !e->has_wanted_child);
	e->pinned |= d->to != NULL && (e->left || has_role(d->to, PANDO_ROLE_RESERVED));
	if (e->parent == NO_PARENT)
		return;
	p->entries[e->parent].has_left_child |= e->left;
	p->entries[e->parent].has_wanted_child |= is_wanted(d) && !e->left;
}

/* One that has been deleted does come back. */
static bool is_kept_record(const struct planner *p, size_t i)
{
	const char *suffix = strrchr(p->diff[i].path, '.');
	return p->flags & PAST_KEEPS_RUN_RECORDS && i > 0 &&
	       has_role(p->diff[i].to, PANDO_ROLE_NONE) && suffix != NULL &&
	       strcmp(suffix, PAST_RUN_RECORD_SUFFIX) == 0;
}

struct pando_acl *past_step_new_acl(struct past_plan *plan, struct past_step *step, size_t count)
{
	struct past_interim *m = rt_calloc(1, sizeof *m + (count + 1) * sizeof *m->acl);
	m->node = *step->then;
	m->node.acl = m->acl;
	m->next = plan->interims;
	plan->interims = m;
	step->then = &m->node;
	return m->acl;
}

/* Plans as if the node had always had its present ACL, if the old one would open it. */
static void keep_closed(struct planner *p, size_t i)
{
	struct past_difference *d = &p->diff[i];
	struct entry *e = &p->entries[i];
	if (!(p->flags & PAST_KEEPS_CLOSED) || d->from == NULL || d->to == NULL ||
		d->to->acl == NULL || d->to->unreadable || !(d->what & PAST_DIFF_ACL) ||
		acl_within(d->from->acl, d->to->acl) ||
		(p->reopens != NULL && p->reopens(p->arg, d->path)))
		return;
	struct past_interim *m = rt_calloc(1, sizeof *m);
	m->node = *d->from;
	m->node.acl = d->to->acl;
	m->next = p->plan->interims;
	p->plan->interims = m;
	e->reopened = d->from;
	d->from = &m->node;
	d->what &= ~(unsigned)MAY_DIFFER_IN_ACL;
}

static void link_entries(struct planner *p, bool has_system_nodes)
{
	for (size_t i = 0; i < p->count; i++) {
		size_t parent = i > 0 ? i - 1 : NO_PARENT;
		while (parent != NO_PARENT && !path_is_below(p->diff[i].path, p->diff[parent].path))
			parent = p->entries[parent].parent;
		p->entries[i].parent = parent;
		p->entries[i].ignored = has_system_nodes && past_is_system_node(p->diff[i].path);
		keep_closed(p, i);
		prefer_amend(p->flags, &p->diff[i]);
		unsigned unknown = past_unknown(&p->diff[i]);
		p->entries[i].unknown = unknown & PANDO_UNKNOWN_SUBTREE ||
					(parent != NO_PARENT && p->entries[parent].unknown);
		p->entries[i].frozen =
			p->entries[i].unknown ||
			(unknown & PANDO_UNKNOWN_DATA && !is_ephemeral(p->diff[i].from));
	}
	for (size_t i = p->count; i-- > 0;) {
		struct entry *e = &p->entries[i];
		link_keyspace_entry(p, i);
		if (is_kept_record(p, i))
			e->ignored = e->pinned = true;
		e->pinned |= is_ephemeral(p->diff[i].to) || (e->frozen && p->diff[i].to != NULL);
		if (e->parent == NO_PARENT)
			continue;
		p->entries[e->parent].pinned |= e->pinned;
	}
}

/* Unless it can be amended, a node of another type is replaced, and its subtree with it. */
static void decide(struct planner *p, size_t i)
{
	static const struct entry none;
	const struct past_difference *d = &p->diff[i];
	struct entry *e = &p->entries[i];
	const struct entry *parent = e->parent != NO_PARENT ? &p->entries[e->parent] : &none;
	e->blocked = parent->blocked || is_ephemeral(d->to) || e->unknown || e->left ||
		     (e->frozen && d->to == NULL);
	e->deleted = d->to != NULL && !e->pinned &&
		     (!is_wanted(d) || d->what & PAST_DIFF_TYPE || parent->deleted);
	e->created = is_wanted(d) && !e->blocked && (d->to == NULL || e->deleted);
	if (e->parent == NO_PARENT)
		return;
	p->entries[e->parent].has_children |= e->created || (d->to != NULL && !e->deleted);
	p->entries[e->parent].gained_children += e->created;
}

/* Whether the plan would write, delete or overlook something that the caller has not seen. */
static bool depends_on_hidden(const struct past_difference *d, const struct entry *e)
{
	if (e->unknown)
		return false;
	if ((d->from != NULL && d->from->unreadable) || (d->to != NULL && d->to->unreadable))
		return true;
	bool sets_acl = e->created || (is_wanted(d) && !e->blocked && d->what & MAY_DIFFER_IN_ACL);
	return sets_acl && past_is_masked(d->from);
}

/* The version to restore: the old one, unless clients have seen a later one. Then it must be higher than that. */
static int32_t outranking(int32_t least, int32_t then, int32_t seen)
{
	int32_t version = seen > then ? seen + (seen < INT32_MAX) : then;
	return version > least ? version : least;
}

void past_step_outrank(struct past_step *step, const struct pando_stat *deleted)
{
	ASSERT(step->then != NULL &&
		(step->action == PAST_CREATE || step->action == PAST_SET_DATA));
	step->version = outranking(step->version, step->then->stat->version, deleted->version);
	if (has_role(step->then, PANDO_ROLE_NONE))
		step->aversion =
			outranking(step->aversion, step->then->stat->aversion, deleted->aversion);
}

/* cversion counts creates and deletes, and the children are the difference of the two. */
int32_t past_sequence_of(const struct pando_stat *stat)
{
	return (int32_t)(((int64_t)(uint32_t)stat->cversion + stat->num_children) / 2);
}

static void append_counter(struct past_plan *plan, struct past_counter counter)
{
	plan->counters = rt_array_grow(plan->counters, plan->counter_count, sizeof counter);
	struct past_counter *last = &plan->counters[plan->counter_count++];
	*last = counter;
	if (counter.permitted && !plan->counters[0].permitted) {
		*last = plan->counters[0];
		plan->counters[0] = counter;
	}
}

void past_plan_raise(struct past_plan *plan, const struct pando_past_node *node, int32_t sequence)
{
	if (plan->counter_count == 0 || strcmp(plan->counters[0].path, node->path) != 0)
		append_counter(
			plan, (struct past_counter){ node->path, sequence, !node->redacted });
	else if (sequence > plan->counters[0].sequence)
		plan->counters[0].sequence = sequence;
}

/* The node's next sequence number after the writes; INT32_MAX if it is not to be raised. */
static int32_t sequence_reached(const struct planner *p, size_t i)
{
	const struct past_difference *d = &p->diff[i];
	const struct entry *e = &p->entries[i];
	/* An empty container that counts as used is removed at once. */
	if (!is_wanted(d) || !has_role(d->from, PANDO_ROLE_NONE) || e->blocked || e->frozen ||
		(d->from->stat->container && !e->has_children))
		return INT32_MAX;
	int64_t sequence = e->gained_children;
	if (!e->created && d->to != NULL)
		sequence += past_sequence_of(d->to->stat);
	return sequence < INT32_MAX ? (int32_t)sequence : INT32_MAX;
}

/* Any parent may have issued numbers, even one that has no child left to show it. */
static int32_t sequence_needed(const struct planner *p, size_t i)
{
	const struct past_difference *d = &p->diff[i];
	int32_t then = d->from != NULL ? past_sequence_of(d->from->stat) : 0;
	int32_t now = d->to != NULL ? past_sequence_of(d->to->stat) : 0;
	return then > now ? then : now;
}

static void add_step(struct planner *p, enum past_action action, size_t i)
{
	const struct past_difference *d = &p->diff[i];
	ASSERT(p->plan->step_count <= 4 * p->count);
	ASSERT(action != PAST_CREATE || is_wanted(d));
	ASSERT(action != PAST_DELETE || (d->to != NULL && !is_ephemeral(d->to)));
	ASSERT(action < PAST_ACTIONS);
	p->plan->conflict_count += action >= PAST_SKIP_HELD;
	struct past_step *step = &p->plan->steps[p->plan->step_count++];
	*step = (struct past_step){ action, d->path, d->from, .now = d->to };
	if (action != PAST_CREATE && action != PAST_SET_DATA)
		return;
	size_t above = p->entries[i].parent;
	if (above != NO_PARENT &&
		rt_slice_is(path_parent(rt_slice_str(d->path)), p->diff[above].path))
		step->parent = p->diff[above].to;
	step->can_amend = can_amend(p->flags, d->from, action == PAST_CREATE ? NULL : d->to);
	int32_t reached = sequence_reached(p, i), needed = sequence_needed(p, i);
	step->sequence = reached > needed ? reached : needed;
	step->persists = action == PAST_SET_DATA && past_can_persist(p->flags, d->from, d->to);
	if (action == PAST_CREATE || d->from->stat->czxid != d->to->stat->czxid)
		past_step_outrank(
			step, action == PAST_CREATE && d->to != NULL ? d->to->stat : d->from->stat);
}

static bool is_updated(const struct planner *p, size_t i, unsigned what)
{
	const struct entry *e = &p->entries[i];
	if (e->resets_acl)
		return p->diff[i].what & what;
	return p->diff[i].what & what && is_wanted(&p->diff[i]) && !e->ignored && !e->blocked &&
	       !e->deleted && !e->frozen;
}

/* Whether the old ACL has to wait for the other writes: it would show the present data or children to new readers, or
 * it protects nothing and is read-only. */
static bool is_acl_late(const struct past_difference *d)
{
	int world = acl_perms_of(d->from->acl, NULL);
	return !acl_readers_within(d->from->acl, d->to->acl) ||
	       (world & PANDO_READ && (world & WRITES) != WRITES);
}

/* Whether a late ACL needs a temporary one before it. The present ACL will not do if it would show the old data to new
 * readers, or forbid the writes to somebody who may change it. */
static bool needs_interim(const struct planner *p, size_t i)
{
	const struct past_difference *d = &p->diff[i];
	int needed = (is_updated(p, i, PAST_DIFF_DATA) ? PANDO_WRITE : 0) |
		     (p->entries[i].gained_children > 0 ? PANDO_CREATE : 0);
	if (needed == 0 || !is_updated(p, i, MAY_DIFFER_IN_ACL) || !is_acl_late(d))
		return false;
	for (const struct pando_acl *e = d->to->acl; e->scheme != NULL; e++)
		if (e->perms & PANDO_ADMIN && (acl_perms_of(d->to->acl, e) & needed) != needed)
			return true;
	return !acl_readers_within(d->to->acl, d->from->acl);
}

/* Sets the present ACL with only the readers that the old one has too, and with its administrators as writers. */
static void add_interim(struct planner *p, size_t i)
{
	const struct past_difference *d = &p->diff[i];
	size_t count = 0;
	while (d->to->acl[count].scheme != NULL)
		count++;
	add_step(p, PAST_SET_ACL, i);
	struct pando_acl *acl =
		past_step_new_acl(p->plan, &p->plan->steps[p->plan->step_count - 1], count);
	for (size_t k = 0; k < count; k++) {
		struct pando_acl *e = &acl[k];
		*e = d->to->acl[k];
		e->perms &= acl_perms_of(d->from->acl, e) | ~PANDO_READ;
		e->perms |= e->perms & PANDO_ADMIN ? WRITES : 0;
	}
}

static bool is_deleted_late(const struct planner *p, size_t i)
{
	const struct entry *e = &p->entries[i];
	return e->deleted && e->created && are_keys(p->diff[i].from, p->diff[i].to);
}

static void add_writes(struct planner *p)
{
	for (size_t i = p->count; i-- > 0;)
		if (p->entries[i].deleted && !is_deleted_late(p, i))
			add_step(p, PAST_DELETE, i);
	for (size_t i = 0; i < p->count; i++) {
		if (is_deleted_late(p, i))
			add_step(p, PAST_DELETE, i);
		if (p->entries[i].created)
			add_step(p, PAST_CREATE, i);
		if (is_updated(p, i, MAY_DIFFER_IN_ACL) && !is_acl_late(&p->diff[i]))
			add_step(p, PAST_SET_ACL, i);
		if (needs_interim(p, i))
			add_interim(p, i);
		if (is_updated(p, i, PAST_DIFF_DATA))
			add_step(p, PAST_SET_DATA, i);
	}
	for (size_t i = 0; i < p->count; i++) {
		if (!is_updated(p, i, MAY_DIFFER_IN_ACL) || !is_acl_late(&p->diff[i]))
			continue;
		add_step(p, PAST_SET_ACL, i);
		p->plan->steps[p->plan->step_count - 1].follows_interim = needs_interim(p, i);
	}
	p->plan->write_count = p->plan->step_count;
}

static void add_note(struct planner *p, size_t i)
{
	const struct past_difference *d = &p->diff[i];
	const struct entry *e = &p->entries[i];
	bool is_below_unknown = e->parent != NO_PARENT && p->entries[e->parent].unknown;
	if (is_below_unknown || e->resets_acl)
		return;
	if (e->frozen || past_unknown(d) & PANDO_UNKNOWN_CHILDREN) {
		add_step(p, PAST_SKIP_UNKNOWN, i);
		p->plan->unknown_count++;
	} else if (!(d->what & (PAST_DIFF_DATA | PAST_DIFF_TYPE)) && !e->created &&
		   past_has_lower_version(d->from, d->to))
		add_step(p, PAST_KEEP_VERSION, i);
	else if (d->what == 0 || (e->left && has_role(d->from, PANDO_ROLE_DIRECTORY)))
		return;
	else if (e->left)
		add_step(p, reason_to_leave(d), i);
	else if (e->blocked && is_wanted(d))
		add_step(p, PAST_SKIP_BLOCKED, i);
	else if (is_ephemeral(d->to))
		add_step(p, PAST_KEEP_EPHEMERAL, i);
	else if (e->pinned && (!is_wanted(d) || d->what & PAST_DIFF_TYPE))
		add_step(p, PAST_KEEP_PARENT, i);
	else if (is_ephemeral(d->from))
		add_step(p, PAST_SKIP_EPHEMERAL, i);
}

/* Only where the old ACL would have been written. */
static void add_reopening(struct planner *p, size_t i)
{
	const struct past_difference *d = &p->diff[i];
	const struct entry *e = &p->entries[i];
	if (e->reopened == NULL || e->frozen ||
		!((is_wanted(d) && !e->blocked) || past_differs_only_in_acl(e->reopened, d->to)))
		return;
	add_step(p, PAST_SKIP_REOPEN, i);
	p->plan->steps[p->plan->step_count - 1].then = e->reopened;
}

static void add_counter(struct planner *p, size_t i)
{
	if (sequence_needed(p, i) > sequence_reached(p, i))
		past_plan_raise(p->plan, p->diff[i].from, sequence_needed(p, i));
}

void past_plan_init(struct past_plan *plan, const struct past_state *then,
	const struct past_state *now, unsigned flags)
{
	past_plan_init_except(plan, then, now, flags, NULL, NULL);
}

void past_plan_init_except(struct past_plan *plan, const struct past_state *then,
	const struct past_state *now, unsigned flags, bool (*reopens)(void *arg, const char *path),
	void *arg)
{
	struct planner p = { .plan = plan, .flags = flags, .reopens = reopens, .arg = arg };
	p.diff = past_diff(then, now, &p.count);
	p.entries = rt_calloc(p.count + 1, sizeof *p.entries);
	*plan = (struct past_plan){ 0 };
	link_entries(&p, flags & PAST_HAS_SYSTEM_NODES);
	for (size_t i = 0; i < p.count && plan->hidden == NULL; i++) {
		if (p.entries[i].ignored)
			continue;
		decide(&p, i);
		if (depends_on_hidden(&p.diff[i], &p.entries[i]))
			plan->hidden = p.diff[i].path;
	}
	if (plan->hidden == NULL) {
		plan->steps = rt_calloc(4 * p.count + 1, sizeof *plan->steps);
		add_writes(&p);
		plan->deletes_root = plan->write_count > 0 && !is_wanted(&p.diff[0]);
	}
	for (size_t i = 0; i < p.count && plan->hidden == NULL; i++) {
		if (p.entries[i].ignored)
			continue;
		add_note(&p, i);
		add_reopening(&p, i);
		add_counter(&p, i);
	}
	rt_free(p.entries);
	rt_free(p.diff);
}

void past_plan_done(struct past_plan *plan)
{
	for (struct past_interim *m; (m = plan->interims) != NULL; rt_free(m))
		plan->interims = m->next;
	rt_free(plan->steps);
	rt_free(plan->counters);
}

void past_plan_append(struct past_plan *sum, const struct past_plan *part)
{
	const size_t size = sizeof *sum->steps;
	size_t notes = sum->step_count - sum->write_count;
	sum->steps = rt_realloc(sum->steps, (sum->step_count + part->step_count + 1) * size);
	struct past_step *end = sum->steps + sum->write_count;
	memmove(end + part->step_count, end, notes * size);
	memcpy(end, part->steps, part->step_count * size);
	sum->write_count += part->write_count;
	sum->step_count += part->step_count;
	sum->conflict_count += part->conflict_count;
	sum->unknown_count += part->unknown_count;
	for (size_t i = 0; i < part->counter_count; i++)
		append_counter(sum, part->counters[i]);
}

bool past_is_key_write(const struct past_step *step)
{
	if (step->action == PAST_SET_DATA)
		return has_role(step->now, PANDO_ROLE_KEY);
	return step->action == PAST_CREATE && !has_role(step->then, PANDO_ROLE_NONE);
}

int64_t past_key_owner(const struct pando_past_node *then)
{
	return node_class_of(then) == NODE_LEASED ? then->stat->ephemeral_owner : 0;
}

const char *past_step_reason(const struct past_step *step)
{
	static const char *const reasons[PAST_ACTIONS] = {
		[PAST_SKIP_LEASED] = "not restored, because its lease has ended",
		[PAST_KEEP_LEASED] =
			"left as it is, because a lease holds it that it did not have then",
		[PAST_SKIP_CONTENDER] = "not restored, because it is part of a lock",
		[PAST_SKIP_CHANGED] = "somebody else has changed it since, or deleted its parent",
		[PAST_KEEP_VERSION] =
			"it has its old value, but its version stays lower than it was",
		[PAST_KEEP_ACL] =
			"it was created since, and keeps the ACL that it inherited; see `acl set -R`",
		[PAST_SKIP_HELD] = "conflict: a session has locked it",
		[PAST_SKIP_REOPEN] =
			"conflict: it has been closed to somebody since, and its old ACL would reopen it",
	};
	if (step->inherits_acl)
		return "it gets its parent's ACL, since its old one is more open";
	if (step->narrows_acl)
		return "it gives somebody less than before, since an ancestor does";
	if (past_is_consumed(step))
		return "it was moved here, and somebody has since deleted it or moved it on";
	if (step->action == PAST_KEEP_PARENT && step->then == NULL)
		return "it has a descendant that stays";
	if (step->action != PAST_KEEP_PARENT || step->then == NULL || step->now == NULL ||
		is_ephemeral(step->then))
		return reasons[step->action];
	return step->now->stat->container || step->now->stat->ttl_ms > 0
		       ? "its type stays, so the server deletes it after its last child; give it a lasting one"
		       : "it stays persistent";
}

const char *past_lease_refusal(const struct past_step *step, int result)
{
	if (result != PANDO_BAD_ARGUMENTS || !past_is_key_write(step) ||
		past_key_owner(step->then) == 0)
		return NULL;
	return "its lease has just ended or is full, or its lock delay is not over";
}

const char *past_action_name(enum past_action action)
{
	static const char *const names[] = {
		[PAST_DELETE] = "delete",
		[PAST_CREATE] = "create",
		[PAST_SET_DATA] = "set",
		[PAST_SET_ACL] = "set-acl",
		[PAST_SKIP_EPHEMERAL] = "skip-ephemeral",
		[PAST_KEEP_EPHEMERAL] = "keep-ephemeral",
		[PAST_KEEP_PARENT] = "keep-parent",
		[PAST_SKIP_BLOCKED] = "skip-blocked",
		[PAST_SKIP_UNKNOWN] = "skip-unknown",
		[PAST_SKIP_CHANGED] = "skip-changed",
		[PAST_SKIP_LEASED] = "skip-leased",
		[PAST_KEEP_LEASED] = "keep-leased",
		[PAST_SKIP_CONTENDER] = "skip-contender",
		[PAST_KEEP_VERSION] = "keep-version",
		[PAST_KEEP_ACL] = "keep-acl",
		[PAST_SKIP_HELD] = "skip-held",
		[PAST_SKIP_REOPEN] = "skip-reopen",
	};
	return names[action];
}
