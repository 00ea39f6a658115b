/* Searches rolling restarts and edits of the server lines. From each mixture of hosts it installs each edit with each
 * option, and interrupts that after each step, any number of times. Server i begins on host i; the last host is new. */
#include <stdio.h>

#include "tests/unit/plan/search.h"

enum { VOTER, OBSERVER, OTHER_PORT };
enum edit { RESTART, ADD, REMOVE, REMOVE_TWO, REPLACE, MOVE, CHANGE_PORT, DEMOTE, EDITS };
enum reconfig { DISABLED, GRANTED, DENIED, REJECTED, RECONFIG_KINDS };

/* Of one server id. `host` is a mask, which is 0 without a line. */
struct line {
	uint8_t host, variant;
};

struct world {
	struct machines m;
	uint8_t all, reconfig;
	uint8_t has_data, has_new_lines;
	struct line wanted[HOSTS_MAX], applied[HOSTS_MAX], listed[HOSTS_MAX];
};

struct run {
	bool yes, force, begun, is_refused, was_warned_of_outage;
	uint8_t retired, sent;
	enum host_install install[HOSTS_MAX];
};

static char message[600]; /* with which the last run has failed */
static long runs;

static bool mentions(const char *text) { return strstr(message, text) != NULL; }

/* ---- The servers ---- */

static uint8_t hosts_of(const struct line *lines, bool only_voters)
{
	uint8_t hosts = 0;
	for (int id = 0; id < HOSTS_MAX; id++)
		hosts |= only_voters && lines[id].variant == OBSERVER ? 0 : lines[id].host;
	return hosts;
}

static uint8_t ids_of(const struct line *lines, uint8_t hosts)
{
	uint8_t ids = 0;
	for (int id = 0; id < HOSTS_MAX; id++)
		ids |= lines[id].host & hosts ? BIT(id) : 0;
	return ids;
}

/* The members that run at their listed address. */
static uint8_t connected(const struct world *w)
{
	uint8_t hosts = 0;
	for (int id = 0; id < HOSTS_MAX; id++) {
		bool has_moved = w->wanted[id].variant == OTHER_PORT &&
				 (w->has_new_lines & w->listed[id].host);
		hosts |= has_moved == (w->listed[id].variant == OTHER_PORT) ? w->listed[id].host
									    : 0;
	}
	return hosts & w->m.running & (uint8_t)~w->m.foreign;
}

static uint8_t serving(const struct world *w)
{
	uint8_t hosts = connected(w) & w->has_data;
	return is_majority(hosts, hosts_of(w->listed, true)) ? hosts : 0;
}

static void settle(struct world *w)
{
	if (serving(w) == 0)
		return;
	if (w->reconfig == DISABLED && (connected(w) & ~w->has_new_lines) == 0 &&
		is_majority(w->m.running & w->has_new_lines, hosts_of(w->wanted, true)))
		memcpy(w->listed, w->wanted, sizeof w->listed);
	w->has_data |= connected(w);
}

/* ---- The scripts ---- */

static struct plan_line line_on(const struct line *lines, int i)
{
	FOR_EACH (id, ids_of(lines, BIT(i)))
		return line_of(id, i, lines[id].variant);
	return (struct plan_line){ 0 };
}

static void describe_member(const struct world *w, int i, struct plan_host *h)
{
	uint8_t with = serving(w);
	h->state = with & BIT(i) ? HOST_SERVING : w->has_data & BIT(i) ? HOST_WAITING : HOST_EMPTY;
	h->tree = h->state != HOST_EMPTY ? "ours" : NULL;
	if (h->state != HOST_SERVING)
		return;
	uint8_t voters = hosts_of(w->listed, true), leader = BIT(__builtin_ctz(with & voters));
	h->id.bits[0] = ids_of(w->listed, BIT(i));
	h->expendable = !(voters & BIT(i));
	h->voters.bits[0] = ids_of(w->listed, voters);
	h->leads = leader == BIT(i);
	h->synced.bits[0] = ids_of(w->listed, h->leads ? with : leader);
}

static void look(
	const struct world *w, const struct run *r, enum plan_goal goal, struct plan_facts *f)
{
	memset(f, 0, offsetof(struct plan_facts, listed));
	f->goal = goal;
	f->place = "prod";
	f->yes = r->yes;
	f->force = r->force;
	f->begun = r->begun;
	f->reconfig = w->reconfig != DISABLED;
	f->sent.bits[0] = r->sent;
	f->refused = r->is_refused ? "1" : NULL;
	FOR_EACH (i, w->all) {
		struct plan_host *h = &f->hosts[i];
		if (machines_describe(&w->m, i, f))
			describe_member(w, i, h);
		h->wanted = line_on(w->wanted, i);
		h->applied = line_on(w->applied, i);
		if (h->wanted.value == NULL && h->applied.value == NULL)
			*h = (struct plan_host){ .name = h->name };
		h->install = r->install[i];
		h->retired = r->retired & BIT(i);
		f->has_list |= h->state == HOST_SERVING && !(w->m.foreign & BIT(i));
	}
	if (!f->has_list)
		return;
	f->version = "1";
	f->right = w->reconfig == DENIED ? RIGHT_DENIED : RIGHT_GRANTED;
	FOR_EACH (i, hosts_of(w->listed, false))
		f->listed[f->listed_count++] = line_on(w->listed, i);
}

static bool may_restart(const struct world *w, int i, bool is_confirmed)
{
	static struct plan_facts facts;
	struct plan p;
	look(w, &(struct run){ .yes = is_confirmed }, GOAL_RESTART, &facts);
	facts.hosts[i].target = true;
	plan_init(&p, &facts);
	bool is_safe = strcmp(plan_argument(&p, &p.steps[0]), "--safe") == 0;
	plan_done(&p);
	return is_safe;
}

/* A host's own script. Each host is owed one restart, as for a changed setting. */
static enum host_install install(
	struct world *w, const struct run *r, const struct plan *p, int i, const char *option)
{
	uint8_t before = serving(w), voters = hosts_of(w->listed, true);
	bool runs_now = w->m.running & BIT(i), is_empty = !(w->has_data & BIT(i));
	bool must_start = strcmp(option, "--restart") == 0;
	if (!(w->m.reachable & BIT(i)))
		return INSTALL_UNREACHABLE;
	if (runs_now && (must_start || !(w->has_new_lines & BIT(i)))) {
		if (!r->force && !is_empty && !may_restart(w, i, strcmp(option, "--safe") == 0))
			return INSTALL_POSTPONED;
		w->m.running &= (uint8_t)~BIT(i);
		w->m.silent &= (uint8_t)~BIT(i);
		bool is_inevitable = __builtin_popcount(voters) <= 2 && (voters & ~before) == 0;
		if (before != 0 && serving(w) == 0 && !r->force && !is_inevitable &&
			!(r->yes && r->was_warned_of_outage))
			fail_with_plan(p, "P2: a restart costs the quorum unasked");
	}
	w->has_new_lines |= BIT(i);
	w->m.running |= runs_now || is_empty || must_start ? BIT(i) : 0;
	return INSTALL_DONE;
}

static void reconfig(struct world *w, struct run *r, const struct plan *p, int id)
{
	uint8_t old = w->listed[id].host, new = w->wanted[id].host;
	if (w->reconfig == DENIED)
		fail_with_plan(p, "the right was not checked");
	/* For a host that neither the script nor the leader can tell it about, --yes vouches. */
	uint8_t known = w->m.reachable;
	FOR_EACH (i, serving(w))
		known |= p->facts->hosts[i].leads ? w->all : 0;
	if (new != 0 && new != old && (connected(w) & old & known))
		fail_with_plan(p, "two processes share an id");
	r->is_refused = w->reconfig == REJECTED;
	if (r->is_refused)
		return;
	w->listed[id] = w->wanted[id];
	r->sent |= BIT(id);
}

static void act_on(
	struct world *w, struct run *r, const struct plan *p, const struct plan_step *step)
{
	const char *argument = plan_argument(p, step);
	int i = (int)(step->host - p->facts->hosts);
	uint8_t before = serving(w), voters = hosts_of(w->listed, true);
	if (w->m.foreign & BIT(i))
		fail_with_plan(p, "a step is for somebody else's host");
	if (step->kind == STEP_INSTALL)
		r->install[i] = install(w, r, p, i, argument);
	else if (!(w->m.reachable & BIT(i)))
		fail_with_plan(p, "a step is for an unreachable host");
	if (step->kind == STEP_RETIRE) {
		w->m.running &= (uint8_t)~BIT(i);
		w->m.silent &= (uint8_t)~BIT(i);
		r->retired |= BIT(i);
	}
	if (step->kind == STEP_START)
		w->m.running |= BIT(i);
	if (step->kind == STEP_RECONFIG) {
		reconfig(w, r, p, *argument - '0');
		w->has_data |= connected(w); /* it gets its vote only then */
	}
	if (!r->yes && ((voters & ~hosts_of(w->listed, true)) || (voters & r->retired)))
		fail_with_plan(p, "P2: a vote is taken unasked");
	settle(w);
	if (before != 0 && serving(w) == 0 && !r->force)
		fail_with_plan(p, "P2: the quorum is lost");
}

static void act(struct world *w, struct run *r, const struct plan *p, const struct plan_step *step)
{
	const char *argument = plan_argument(p, step);
	if (step->host != NULL)
		act_on(w, r, p, step);
	if (step->kind == STEP_ASK || step->kind == STEP_WAIT || step->kind == STEP_FAIL)
		(void)snprintf(message, sizeof message, "%s", argument);
	if (step->kind == STEP_PRINT && strstr(argument, "does not serve during") != NULL)
		r->was_warned_of_outage = true;
	if (step->kind == STEP_PRINT && strstr(argument, "rase it") != NULL &&
		(hosts_in(argument) & (hosts_of(w->listed, false) | w->m.foreign)))
		fail_with_plan(p, "it advises to erase a member, or somebody else's host");
	if (step->kind == STEP_APPLIED)
		w->applied[*argument - '0'] = w->wanted[*argument - '0'];
	if (step->kind == STEP_FAIL && r->is_refused &&
		(r->retired & hosts_of(w->listed, false) & ~w->m.running))
		fail_with_plan(p, "a member stays stopped after a refused reconfig");
}

static struct plan_facts facts;

/* Returns whether it succeeds. Adds the world after each step to `found`, unless that is NULL. */
static bool run(struct world *w, struct run r, struct states *found)
{
	enum step_kind last = STEP_LOOK;
	*message = 0;
	runs++;
	for (int looks = 0; last == STEP_LOOK; looks++, r.begun = true) {
		struct plan p;
		look(w, &r, GOAL_INSTALL, &facts);
		plan_init(&p, &facts);
		if (looks > 20)
			fail_with_plan(&p, "it does not end");
		last = STEP_PRINT;
		for (size_t n = 0; n < p.count && last != STEP_LOOK && *message == 0; n++) {
			last = p.steps[n].kind;
			if (last == STEP_WAIT && n > 0)
				last = STEP_LOOK; /* the steps before it may have helped */
			else
				act(w, &r, &p, &p.steps[n]);
			if (found != NULL && last > STEP_CHECK)
				states_add(found, w);
		}
		if (last != STEP_LOOK && *message == 0 &&
			(w->has_data & hosts_of(w->wanted, false)) &&
			(memcmp(w->listed, w->wanted, sizeof w->listed) != 0 ||
				(hosts_of(w->wanted, false) & ~w->has_new_lines)))
			fail_with_plan(&p, "it succeeds, though the change is not in effect");
		plan_done(&p);
	}
	return *message == 0;
}

/* ---- An administrator ---- */

/* They answer again, and a name that was wrong leads to the member. */
static void repair(struct world *w, uint8_t hosts)
{
	w->has_data |= hosts & hosts_of(w->listed, false);
	w->m.reachable |= hosts;
	w->m.running |= hosts;
	w->m.silent &= (uint8_t)~hosts;
	w->m.foreign &= (uint8_t)~hosts;
}

/* Does what the message says. False if it gives no advice. "Later" does not bring back a host that is to leave. */
static bool follow_advice(struct world *w, struct run *r)
{
	uint8_t named = hosts_in(message), members = hosts_of(w->listed, false);
	uint8_t unwell = (uint8_t)(~serving(w) | w->m.silent | ~w->m.reachable);
	if (mentions("--yes")) {
		r->yes = true;
	} else if (mentions("Log in as the super user") || mentions("stays as it was")) {
		w->reconfig = GRANTED;
	} else if (mentions("orrect its server line") || mentions("Repair it") ||
		   mentions("Start it")) {
		repair(w, named);
	} else if (mentions("Stop it")) {
		w->m.running &= (uint8_t)~named;
	} else if (mentions("that are down") && (members & unwell)) {
		repair(w, members);
	} else if (mentions("change fewer at once") && w->wanted[0].host == 0) {
		w->wanted[0] = w->applied[0];
		w->has_new_lines = 0;
	} else if (mentions("Run this again later")) {
		repair(w, hosts_of(w->wanted, false));
	} else {
		return false;
	}
	settle(w);
	return true;
}

/* P3 and P4 */
static void finish(struct world w)
{
	struct run r = { 0 };
	for (int tries = 0; !run(&w, r, NULL); tries++) {
		struct plan p;
		if (tries < ADVICE_MAX && follow_advice(&w, &r))
			continue;
		plan_init(&p, &facts);
		fail_with_plan(&p, "P4: the advice leads nowhere");
	}
}

/* ---- The search ---- */

static void edit_lines(struct line *lines, enum edit edit, int id, int spare)
{
	if (edit == ADD || edit == REPLACE)
		lines[spare].host = BIT(spare);
	if (edit == REMOVE || edit == REMOVE_TWO || edit == REPLACE)
		lines[id].host = 0;
	if (edit == REMOVE_TWO)
		lines[0].host = 0;
	if (edit == MOVE)
		lines[id].host = BIT(spare);
	if (edit == CHANGE_PORT || edit == DEMOTE)
		lines[id].variant = edit == DEMOTE ? OBSERVER : OTHER_PORT;
}

/* Server 1 is the one edited: it comes after one host and before another, and leads if the first does not serve. */
static void add_beginnings(int members, enum edit edit, uint8_t reconfig_kind, struct states *found)
{
	struct world first = { .reconfig = reconfig_kind };
	for (int id = 0; id < members; id++)
		first.wanted[id].host = first.applied[id].host = first.listed[id].host = BIT(id);
	edit_lines(first.wanted, edit, 1, members);
	first.all = hosts_of(first.wanted, false) | hosts_of(first.applied, false);
	for (int mixture = 0, rest = 0; rest == 0; mixture++) {
		struct world w = first;
		rest = mixture;
		FOR_EACH (i, w.all) {
			enum host_kind kind = (enum host_kind)(rest % KINDS);
			machines_set(&w.m, i, kind);
			w.has_data |= kind != KIND_EMPTY && kind != KIND_FOREIGN ? BIT(i) : 0;
			rest /= KINDS;
		}
		settle(&w);
		states_add(found, &w);
	}
}

static void search(int members, enum edit edit)
{
	struct states found = { .size = sizeof(struct world) };
	/* A refused reconfig does not depend on the number of members. */
	for (int kind = 0; kind < (members > 3 ? DENIED : RECONFIG_KINDS); kind++)
		add_beginnings(members, edit, (uint8_t)kind, &found);
	for (size_t next = 0; next < found.count; next++) {
		struct world w;
		memcpy(&w, found.bytes + next * sizeof w, sizeof w);
		finish(w);
		for (int consent = 0; consent < 3; consent++) {
			struct world copy = w;
			(void)run(&copy, (struct run){ .yes = consent > 0, .force = consent > 1 },
				&found);
		}
	}
	printf("# %d members, edit %u: %zu states, %ld runs\n", members, edit, found.count, runs);
	states_done(&found);
}

TEST(test_three_members, .to = EDITS) { search(3, (enum edit)_i); }

TEST_CASE("release", .is_on_request = true);

TEST(test_five_members, .to = EDITS) { search(5, (enum edit)_i); }
