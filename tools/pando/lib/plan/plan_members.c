/* Installing all hosts, and applying edited server lines.
 *
 * A member has up to three lines: the wanted one, the one that was last known to be applied, and the one that the
 * ensemble lists. Only a difference between the first two is an edit; any other is somebody else's change.
 *
 * The first plan goes through all edits on a model of the voters, so that whatever would hold up a later one is refused
 * before the first step. Each later plan takes the same path with new facts, as far as its first look. */
#include "tools/pando/lib/plan/plan_int.h"

#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_text.h"

/* In the order in which they are applied: votes are added before any is taken. */
enum edit_kind { EDIT_JOIN, EDIT_VOTER, EDIT_MOVE, EDIT_OBSERVER, EDIT_LEAVE, EDIT_NONE };

struct member {
	int id;
	const struct plan_host *from, *to; /* with the applied and the wanted line, or NULL */
	struct plan_line applied, wanted, listed;
	enum edit_kind edit;
};

struct change {
	struct plan *p;
	const struct plan_facts *f;
	struct survey now;
	struct survey then; /* after the steps that have been planned so far */
	bool is_edited, has_list, by_reconfig;
	int count;
	struct member members[PLAN_IDS];
};

#define FOR_MEMBERS(m, c)                                                                          \
	for (const struct member *(m) = (c)->members; (m) < (c)->members + (c)->count; (m)++)

/* ---- The lines ---- */

static bool same_peer(const struct plan_line *a, const struct plan_line *b)
{
	return a->peer_port == b->peer_port && plan_same_name(a->host, b->host);
}

/* The ensemble writes the other parts of a line in its own way, or hides them. */
static bool agree(const struct plan_line *a, const struct plan_line *b)
{
	return same_peer(a, b) && a->votes == b->votes;
}

static bool is_listed_as_wanted(const struct member *m) { return agree(&m->listed, &m->wanted); }
static bool arrives(const struct member *m) { return m->edit == EDIT_JOIN || m->edit == EDIT_MOVE; }
static bool departs(const struct member *m)
{
	return m->edit == EDIT_LEAVE || m->edit == EDIT_MOVE;
}

static bool keeps_machine(const struct member *m)
{
	return m->edit == EDIT_MOVE &&
	       (m->from == m->to || plan_same_text(m->from->machine, m->to->machine));
}

static struct member member_of(const struct change *c, int id)
{
	struct member m = { .id = id, .edit = EDIT_NONE };
	FOR_HOSTS (h, c->f) {
		if (h->applied.value != NULL && h->applied.id == id) {
			m.from = h;
			m.applied = h->applied;
		}
		if (h->wanted.value != NULL && h->wanted.id == id) {
			m.to = h;
			m.wanted = h->wanted;
		}
	}
	if (c->f->listed_count == 0)
		m.listed = m.applied;
	for (int i = 0; i < c->f->listed_count; i++)
		if (c->f->listed[i].id == id)
			m.listed = c->f->listed[i];
	/* An adopted ensemble may list a member by a wildcard, as that member's own file did. */
	if (m.from != NULL &&
		(rt_slice_is(m.listed.host, "0.0.0.0") || rt_slice_is(m.listed.host, "::")))
		m.listed.host = m.applied.host;
	if (m.from == NULL)
		m.edit = m.to != NULL ? EDIT_JOIN : EDIT_NONE;
	else if (m.to == NULL)
		m.edit = EDIT_LEAVE;
	else if (!same_peer(&m.applied, &m.wanted))
		m.edit = EDIT_MOVE;
	else if (!plan_same_text(m.applied.value, m.wanted.value))
		m.edit = m.wanted.votes ? EDIT_VOTER : EDIT_OBSERVER;
	return m;
}

static void change_init(struct change *c, struct plan *p)
{
	const struct plan_facts *f = p->facts;
	struct id_set ids = { 0 };
	c->p = p;
	c->f = f;
	c->now = survey_of(f, NULL);
	c->has_list = f->has_list && survey_contact(f, &c->now, -1) != NULL;
	c->by_reconfig = f->reconfig && (!c->has_list || f->version != NULL);
	c->is_edited = false;
	c->count = 0;
	FOR_HOSTS (h, f) {
		if (h->applied.value != NULL)
			id_set_put(&ids, h->applied.id, true);
		if (h->wanted.value != NULL)
			id_set_put(&ids, h->wanted.id, true);
	}
	for (int i = 0; i < f->listed_count; i++)
		id_set_put(&ids, f->listed[i].id, true);
	for (int id = 0, count = id_set_common(&ids, &ids); c->count < count; id++)
		if (id_set_has(&ids, id))
			c->members[c->count++] = member_of(c, id);
	FOR_MEMBERS (m, c) {
		c->is_edited |= m->edit != EDIT_NONE;
		if (!c->now.knows_voters)
			id_set_put(&c->now.voters, m->id, m->listed.votes);
	}
	c->then = c->now;
}

static bool is_promoted(const struct change *c, const struct member *m)
{
	return m->listed.value != NULL && !m->listed.votes && id_set_has(&c->now.voters, m->id);
}

/* A voter that is catching up is an observer only for the moment, but a promoted observer stays a voter. */
void plan_lines(struct plan *p)
{
	static const char role[] = ":observer";
	struct change c;
	change_init(&c, p);
	FOR_MEMBERS (m, &c) {
		const char *value = m->listed.value;
		if (value == NULL || p->facts->listed_count == 0)
			continue;
		const char *at = memmem(value, strlen(value), role, strlen(role));
		if (at != NULL && is_promoted(&c, m))
			plan_addf(p, STEP_PRINT, NULL, "server.%d=%.*s:participant%s", m->id,
				(int)(at - value), value, at + strlen(role));
		else
			plan_addf(p, STEP_PRINT, NULL, "server.%d=%s", m->id, value);
	}
}

/* ---- Refusals ---- */

/* Refuses to begin. Later, the cause may be an election that a step has set off, so that is waited for first. */
__attribute__((format(printf, 2, 3))) static void hold(
	const struct change *c, const char *format, ...)
{
	AUTO(rt_buf_done) struct rt_buf why = { .max = SIZE_MAX };
	va_list arguments;
	va_start(arguments, format);
	rt_buf_vfmt(&why, format, arguments);
	va_end(arguments);
	if (c->f->begun)
		plan_addf(c->p, STEP_WAIT, NULL, "%d %.*s", ELECTION_S, (int)why.len,
			(const char *)why.p);
	else
		plan_refuse(c->p, "Nothing was done: %.*s", (int)why.len, (const char *)why.p);
}

static void check_other_changes(const struct change *c)
{
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	FOR_MEMBERS (m, c) {
		bool differs = !agree(&m->listed, &m->applied) && !is_listed_as_wanted(m);
		if (differs && m->listed.value != NULL)
			rt_buf_fmt(&text, " It has server.%d=%s.", m->id, m->listed.value);
		else if (differs)
			rt_buf_fmt(&text, " server.%d has been removed.", m->id);
		else if (is_promoted(c, m) && !m->wanted.votes && !m->applied.votes)
			rt_buf_fmt(&text, " server.%d has been promoted to a voter.", m->id);
	}
	if (text.len > 0) {
		rt_buf_fmt(&text,
			" Make %s/ensemble.conf agree, or undo that with `pando members`.",
			c->f->place);
		if (c->is_edited)
			hold(c, "the member list has been changed without this directory.%s",
				rt_buf_text(&text));
		else
			plan_addf(c->p, STEP_PRINT, NULL,
				"The member list has been changed without this directory, and is left as it is.%s",
				rt_buf_text(&text));
	}
}

static void check_new_host(const struct change *c, const struct member *m)
{
	const struct plan_host *h = m->to;
	FOR_MEMBERS (other, c)
		if (other != m && other->listed.value != NULL &&
			(plan_same_name(other->listed.host, m->wanted.host) ||
				(other->from != NULL &&
					plan_same_text(other->from->machine, h->machine))))
			hold(c,
				"%s is server %d, and cannot become server %d. Keep its id, or remove it in a step of "
				"its own",
				h->name, other->id, m->id);
	if (h->unreachable)
		hold(c, "%s cannot be reached. Repair it, or correct its server line", h->name);
	/* Without mntr, serving before it is a member is the only sign. */
	if (host_trees_differ(h, c->now.witness) ||
		(h->state == HOST_SERVING && !same_peer(&m->listed, &m->wanted) &&
			!keeps_machine(m) && (h->tree == NULL || h == c->now.witness)))
		hold(c,
			"%s has the tree of another ensemble. Correct its server line, or stop it and quarantine its "
			"data with pandod --set-aside",
			h->name);
	if (!c->f->begun && !c->f->yes && !keeps_machine(m) && !is_listed_as_wanted(m) &&
		(h->state == HOST_UNKNOWN || h->state == HOST_REJECTS))
		hold(c, "%s runs a pandod that may serve another ensemble. Stop it, or add --yes",
			h->name);
}

static void check_hosts(const struct change *c)
{
	FOR_MEMBERS (m, c) {
		if (arrives(m))
			check_new_host(c, m);
		else if (m->to != NULL && m->to->state == HOST_SERVING &&
			 host_trees_differ(m->to, c->now.witness))
			hold(c,
				"%s and %s serve different trees. Stop the one that has the wrong tree, or correct "
				"its server line",
				c->now.witness->name, m->to->name);
	}
}

/* Until the hosts are installed, they may lack reconfigEnabled, and then tell nothing about the right. */
static void check_right(const struct change *c)
{
	if (c->f->right == RIGHT_DENIED)
		hold(c, "you have no right to change the members. Log in as the super user, for example with "
			"PANDO_AUTH=digest:super:PASSWORD");
	else if (c->f->right == RIGHT_UNKNOWN && c->f->begun)
		hold(c, "the ensemble takes no reconfig: %s", c->f->error ?: "it does not answer");
}

/* Without reconfig, the members that stay learn the new lines by a restart. Returns whether that costs the quorum, as
 * it must when one of three is dead and is to be replaced. */
static bool check_restarts(const struct change *c)
{
	struct survey staying = c->now;
	const struct plan_host *down = NULL;
	bool is_pending = false, costs_quorum = false;
	FOR_MEMBERS (m, c) {
		is_pending |= !is_listed_as_wanted(m);
		if (departs(m) && !is_listed_as_wanted(m))
			id_set_put(&staying.serving, m->id, false);
	}
	if (!is_pending)
		return false;
	if (!survey_has_quorum(&staying))
		hold(c, "without reconfigEnabled, a majority of the voters must stay, and serve. Start those that "
			"are down, or change fewer at once");
	FOR_MEMBERS (m, c) {
		if (m->to == NULL || arrives(m))
			continue;
		bool serves = survey_serves(&c->now, m->to),
		     votes = id_set_has(&c->now.voters, m->id);
		if (serves && m->to->unreachable)
			hold(c, "%s needs the new server lines, but cannot be reached. Repair it",
				m->to->name);
		if (votes && !serves)
			down = m->to;
		costs_quorum |= votes && serves && !survey_can_spare(&c->now, m->id);
	}
	if (costs_quorum && down != NULL && !c->f->force)
		hold(c,
			"without reconfigEnabled, each member needs a restart, which costs the quorum while %s does "
			"not serve. Start it, replace it too, or accept an outage with --force",
			down->name);
	return costs_quorum && !c->f->force;
}

/* P2: a quorum is given up only with consent */
static void ask(const struct change *c, bool has_outage)
{
	bool has_asked = false;
	if (has_outage)
		plan_addf(c->p, STEP_PRINT, NULL,
			"Without reconfigEnabled, each member that stays needs a restart. With a voter down, the "
			"ensemble does not serve during each of these.");
	FOR_MEMBERS (m, c) {
		if (c->f->yes || m->edit == EDIT_NONE || m->from == NULL || is_listed_as_wanted(m))
			continue;
		bool is_unknown = m->from->state == HOST_REJECTS ||
				  (m->from->state == HOST_UNKNOWN && !m->from->unreachable);
		if (!m->listed.votes && !(departs(m) && is_unknown))
			continue;
		if (!has_asked)
			plan_addf(c->p, STEP_ASK, NULL, "--yes Remove");
		plan_append(c->p, "%s %sserver %d at %s", has_asked ? " and" : "",
			m->listed.votes ? "the vote of " : "", m->id, m->from->name);
		if (departs(m) && m->from->unreachable)
			plan_append(c->p, " (which cannot be reached, and must stay down)");
		has_asked = true;
	}
	if (has_asked)
		plan_append(c->p, "%s", has_outage ? ", and accept these outages?" : "?");
	else if (has_outage && !c->f->yes)
		plan_addf(c->p, STEP_ASK, NULL, "--yes Accept these outages?");
}

/* ---- One member ---- */

/* A host that was a member before has been stopped with its data, and so needs --restart. */
static void install_new_host(struct change *c, const struct member *m)
{
	if (m->to->install == INSTALL_PENDING) {
		plan_addf(c->p, STEP_INSTALL, m->to, "%s",
			host_answers(m->to) && (!keeps_machine(m) || is_listed_as_wanted(m))
				? ""
				: "--restart");
		plan_add(c->p, STEP_LOOK, NULL);
	} else if (m->to->install != INSTALL_DONE) {
		plan_addf(c->p, STEP_FAIL, NULL,
			"Not finished: %s, and the member list. Run this again later.",
			m->to->name);
	}
}

/* Whether the old host is still this member's. If it was removed before this run, it may have another use by now. */
static bool owns_old_host(const struct change *c, const struct member *m)
{
	if (host_trees_differ(m->from, c->now.witness) || host_id(m->from) != m->id)
		return false;
	return !is_listed_as_wanted(m) || id_set_has(&c->f->sent, m->id) || m->from->retired ||
	       (m->from->tree != NULL && m->from->wanted.value == NULL);
}

static bool must_retire(const struct change *c, const struct member *m)
{
	return owns_old_host(c, m) && !m->from->unreachable && !m->from->bare && !m->from->retired;
}

static void check_links_without(const struct change *c, int id)
{
	struct missing_link link;
	if (survey_lacks_link(c->f, &c->then, id, &link) && !link.is_connecting)
		hold(c,
			"the link between servers %d and %d is down, so there is no quorum without server %d. "
			"Repair it",
			link.from, link.to, id);
}

/* For a member that is still listed at its old host. */
static void stop_old_host(struct change *c, const struct member *m)
{
	id_set_put(&c->then.serving, m->id, false);
	if (!survey_has_quorum(&c->then))
		hold(c,
			"the others have no quorum without server %d. Start those that are down, or add the new host "
			"with an id of its own",
			m->id);
	check_links_without(c, m->id);
	if (m->from->unreachable && owns_old_host(c, m) &&
		(host_answers(m->from) || survey_serves(&c->now, m->from)))
		hold(c, "%s cannot be reached, but its pandod runs. Stop it with `systemctl disable --now pandod`",
			m->from->name);
	if (must_retire(c, m))
		plan_add(c->p, STEP_RETIRE, m->from);
}

/* Two processes must not share an id. The old one goes only once the new host is ready, unless that is the same. */
static void begin_move(struct change *c, const struct member *m)
{
	if (!keeps_machine(m))
		install_new_host(c, m);
	stop_old_host(c, m);
}

static void model_edit(struct change *c, const struct member *m)
{
	if (arrives(m))
		id_set_put(&c->then.serving, m->id, true);
	if (m->wanted.votes && !id_set_has(&c->then.voters, m->id) &&
		!id_set_has(&c->then.serving, m->id))
		hold(c, "%s cannot get a vote while it does not serve. Start it", m->to->name);
	id_set_put(&c->then.voters, m->id, m->wanted.votes);
	if (!survey_has_quorum(&c->then))
		hold(c,
			"the other voters have no quorum without server %d. Start those that are down, or remove "
			"them first",
			m->id);
	if (!m->wanted.votes)
		check_links_without(c, m->id);
	if (c->f->dry_run && m->to == NULL)
		plan_addf(c->p, STEP_PRINT, NULL, "server %d: would be removed", m->id);
	else if (c->f->dry_run)
		plan_addf(c->p, STEP_PRINT, NULL, "server %d: would become %s", m->id,
			m->wanted.value);
}

/* Only now that the list no longer has the old host may anybody be told to erase it. */
static void dismiss_old_host(const struct change *c, const struct member *m)
{
	if (must_retire(c, m))
		plan_add(c->p, STEP_RETIRE, m->from);
	if (m->from->unreachable)
		plan_addf(c->p, STEP_PRINT, NULL,
			"%s: cannot be reached; if it comes back, stop its pandod and erase it",
			m->from->name);
	else if (owns_old_host(c, m))
		plan_addf(c->p, STEP_PRINT, NULL,
			"%s: is no longer a member. Erase it, since it has the data and private keys",
			m->from->name);
}

/* The second look. A new host must also serve, but one that stays may be down while its line changes. */
static void confirm(const struct change *c, const struct member *m)
{
	if (!c->f->begun)
		return;
	FOR_HOSTS (h, c->f)
		if (!c->by_reconfig && !is_listed_as_wanted(m) && h->unreachable &&
			(h != m->from || !departs(m)))
			plan_addf(c->p, STEP_WAIT, NULL,
				"%d the change of server %d is not in effect yet, perhaps because %s runs with the old "
				"lines. Repair it, or stop its pandod",
				CATCH_UP_S, m->id, h->name);
	if (!is_listed_as_wanted(m) || id_set_has(&c->now.voters, m->id) != m->wanted.votes)
		plan_addf(c->p, STEP_WAIT, NULL, "%d the change of server %d is not in effect yet",
			CATCH_UP_S, m->id);
	if (arrives(m) && !survey_serves(&c->now, m->to))
		plan_await(c->p, m->to, CATCH_UP_S);
	if (m->to == NULL)
		plan_addf(c->p, STEP_PRINT, NULL, "server %d: removed", m->id);
	else
		plan_addf(c->p, STEP_PRINT, NULL, "server %d: %s %s", m->id, m->to->name,
			m->wanted.votes ? "votes" : "is an observer");
	if (departs(m) && !keeps_machine(m))
		dismiss_old_host(c, m);
	plan_addf(c->p, STEP_APPLIED, NULL, "%d", m->id);
	plan_add(c->p, STEP_LOOK, NULL);
}

/* The ensemble too gives the list new versions, as when a member gets its vote, so a failure counts only if the
 * version is still the same. */
static void give_up_if_refused(const struct change *c, const struct member *m)
{
	if (!plan_same_text(c->f->refused, c->f->version))
		return;
	if (m->edit == EDIT_MOVE && m->from->retired) {
		if (!keeps_machine(m))
			plan_add(c->p, STEP_RETIRE, m->to);
		plan_add(c->p, STEP_START, m->from);
	}
	plan_addf(c->p, STEP_FAIL, NULL, "Not finished: server %d stays as it was: %s", m->id,
		c->f->error ?: "the reconfig has failed");
}

static void edit_by_reconfig(struct change *c, const struct member *m)
{
	bool is_needed = !is_listed_as_wanted(m) ||
			 (agree(&m->applied, &m->wanted) && !id_set_has(&c->f->sent, m->id));
	if (is_needed) {
		give_up_if_refused(c, m);
		check_right(c);
		if (m->edit == EDIT_JOIN)
			install_new_host(c, m);
		if (m->edit == EDIT_MOVE)
			begin_move(c, m);
	}
	model_edit(c, m);
	if (is_needed) {
		plan_addf(c->p, STEP_RECONFIG, survey_contact(c->f, &c->now, m->id), "%d %s %s",
			m->id, c->f->version, m->wanted.value ?: "");
		plan_add(c->p, STEP_LOOK, NULL);
	}
	if (arrives(m) && (!is_needed || keeps_machine(m)))
		install_new_host(c, m);
	if (!c->f->begun && m->edit == EDIT_LEAVE && must_retire(c, m))
		plan_add(c->p, STEP_RETIRE, m->from);
	confirm(c, m);
}

/* ---- All of them ---- */

static bool is_postponed(const struct change *c)
{
	FOR_HOSTS (h, c->f)
		if (h->install == INSTALL_POSTPONED)
			return true;
	return false;
}

/* Of each kind, members that are down come first, since their votes only raise the quorum. */
static void for_edits(struct change *c, void (*apply)(struct change *, const struct member *))
{
	for (unsigned round = 0; round < 2 * EDIT_NONE; round++)
		FOR_MEMBERS (m, c) {
			/* A new client address goes with the settings that open it. */
			bool must_wait = is_postponed(c) && agree(&m->applied, &m->wanted);
			if (2 * m->edit + id_set_has(&c->now.serving, m->id) == round && !must_wait)
				apply(c, m);
		}
}

static void switch_hosts(struct change *c, const struct member *m)
{
	if (m->edit == EDIT_MOVE && !is_listed_as_wanted(m))
		begin_move(c, m);
	if (m->edit == EDIT_LEAVE && !is_listed_as_wanted(m))
		stop_old_host(c, m);
	if (arrives(m) && (m->edit == EDIT_JOIN || keeps_machine(m) || is_listed_as_wanted(m)))
		install_new_host(c, m);
}

/* Without reconfig, the leader follows the lines once every member that it reaches runs with them. */
static void apply_edits(struct change *c)
{
	if (c->by_reconfig) {
		for_edits(c, edit_by_reconfig);
	} else if (!is_postponed(c)) {
		for_edits(c, switch_hosts);
		c->then = c->now;
		for_edits(c, model_edit);
		FOR_MEMBERS (m, c)
			if (m->edit != EDIT_NONE)
				confirm(c, m);
	}
}

/* Whether no ensemble exists yet, so that the lines are all there is to change. Until the hosts have been installed,
 * one empty member is enough to suppose so. */
static bool is_first_day(const struct change *c)
{
	bool has_empty = false;
	FOR_HOSTS (h, c->f) {
		has_empty |= h->state == HOST_EMPTY;
		if (h->state != HOST_EMPTY &&
			(host_answers(h) || (c->f->begun && h->wanted.value != NULL)))
			return false;
	}
	return has_empty;
}

static bool is_installed_later(const struct change *c, const struct plan_host *host)
{
	FOR_MEMBERS (m, c)
		if (m->to == host)
			return c->has_list && arrives(m);
	return true;
}

static void check_software(const struct change *c)
{
	FOR_HOSTS (h, c->f)
		if (h->wanted.value != NULL && h->bare && !c->f->packages)
			hold(c, "pandod is not installed on %s; name its packages as arguments, or its static archive",
				h->name);
	/* Otherwise each host's own step checks enough: one that fails leaves nothing half-done. */
	if (!c->is_edited && !c->f->packages)
		return;
	FOR_MEMBERS (m, c) {
		if (m->to != NULL && !m->to->unreachable && !c->f->dry_run)
			plan_add(c->p, STEP_CHECK, m->to);
		if (c->has_list && departs(m) && m->from->wanted.value == NULL && must_retire(c, m))
			plan_add(c->p, STEP_CHECK, m->from);
	}
}

/* If no member serves, the hosts are installed all the same, since new files may be the cure. */
static void begin(struct change *c)
{
	bool can_edit = c->is_edited && c->has_list;
	ASSERT(!c->has_list || c->now.witness != NULL);
	if (c->is_edited && !c->has_list && c->now.witness != NULL)
		hold(c, "the member list cannot be read: %s. Repair that, or log in as the super user",
			c->f->error ?: "no member that serves can be reached");
	/* A list that comes from a new host may be somebody else's, which check_hosts explains better. */
	if (can_edit && c->now.witness->applied.value == NULL)
		check_hosts(c);
	check_other_changes(c);
	if (can_edit)
		check_hosts(c);
	FOR_HOSTS (h, c->f)
		if (h->wanted.value != NULL && h->state == HOST_SERVING && host_has_other_id(h))
			hold(c, "%s runs as server %d, and cannot become server %d. Correct its server line",
				h->name, host_id(h), h->wanted.id);
	bool has_outage = can_edit && !c->by_reconfig && check_restarts(c);
	if (c->has_list || (!c->by_reconfig && !is_first_day(c)))
		ask(c, has_outage);
	check_software(c);
	FOR_HOSTS (h, c->f)
		if (!is_installed_later(c, h))
			plan_addf(c->p, STEP_INSTALL, h, "%s", has_outage ? "--safe" : "");
	plan_add(c->p, STEP_LOOK, NULL);
	if (can_edit)
		apply_edits(c);
	else if (c->is_edited && c->f->dry_run)
		plan_addf(c->p, STEP_PRINT, NULL,
			"Not checked: the edited server lines, since no member serves.");
}

static void report_unfinished(const struct change *c)
{
	AUTO(rt_buf_done) struct rt_buf left = { .max = SIZE_MAX };
	FOR_HOSTS (h, c->f)
		if (h->install > INSTALL_DONE)
			rt_buf_fmt(&left, " %s", h->name);
	if (c->is_edited)
		rt_buf_fmt(&left, "%s the member list", left.len > 0 ? ", and" : "");
	if (left.len > 0)
		plan_addf(c->p, STEP_FAIL, NULL, "Not finished:%.*s. Run this again later.",
			(int)left.len, (const char *)left.p);
}

void plan_install(struct plan *p)
{
	struct change c;
	change_init(&c, p);
	if (!c.f->begun) {
		begin(&c);
		return;
	}
	if (c.is_edited && c.has_list) {
		check_other_changes(&c);
		check_hosts(&c);
		ask(&c, false);
		apply_edits(&c);
	} else if (c.is_edited && is_first_day(&c)) {
		FOR_MEMBERS (m, &c)
			if (m->edit != EDIT_NONE)
				plan_addf(p, STEP_APPLIED, NULL, "%d", m->id);
		c.is_edited = false;
	} else if (c.is_edited) {
		hold(&c,
			"the member list cannot be read, so it stays as it is. Start the members that are down");
	}
	report_unfinished(&c);
}
