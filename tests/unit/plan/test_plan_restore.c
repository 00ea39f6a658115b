/* Searches restoring, recovering from survivors and rejoining. From each mixture of hosts it runs each command, and
 * interrupts that after each step. One host may then die, or all may boot, and the search goes on from there. */
#include <stdio.h>

#include "tests/unit/plan/search.h"

/* A tree's number is also its zxid. */
enum { NO_TREE, OLD_TREE, TREES = 8 };

struct world {
	struct machines m;
	uint8_t all, pods, enabled;
	uint8_t holders[TREES], voters[TREES];
	uint8_t unconfirmed; /* the trees that wait for a majority of all hosts */
	uint8_t newest;
	uint8_t phase, source, first, lost, zxid; /* the record */
};

struct command {
	enum plan_goal goal;
	uint8_t lost;
	bool yes, again;
};

static struct plan_facts facts;
static char message[400]; /* with which the last run has failed */
static long runs;

/* ---- The servers ---- */

static int tree_of(const struct world *w, int i)
{
	int tree = w->newest;
	while (tree > NO_TREE && !(w->holders[tree] & BIT(i)))
		tree--;
	return tree;
}

static bool has_leader(const struct world *w, int tree)
{
	return is_majority(w->holders[tree] & w->m.running, w->voters[tree]);
}

static uint8_t serving(const struct world *w, int tree)
{
	return has_leader(w, tree) && !(w->unconfirmed & BIT(tree))
		       ? w->holders[tree] & w->m.running
		       : 0;
}

static uint8_t served_trees(const struct world *w)
{
	uint8_t trees = 0;
	for (int tree = OLD_TREE; tree <= w->newest; tree++)
		trees |= serving(w, tree) != 0 ? BIT(tree) : 0;
	return trees;
}

/* Empty members join the oldest tree that has a leader, which is the worst choice. */
static void settle(struct world *w)
{
	for (int tree = OLD_TREE; tree <= w->newest; tree++) {
		if (!has_leader(w, tree))
			continue;
		FOR_EACH (i, w->m.running & ~w->m.foreign)
			if (tree_of(w, i) == NO_TREE)
				w->holders[tree] |= BIT(i);
		w->voters[tree] |= w->holders[tree];
		if (is_majority(w->holders[tree], w->all))
			w->unconfirmed &= (uint8_t)~BIT(tree);
	}
}

static void stop(struct world *w, uint8_t hosts)
{
	w->m.running &= (uint8_t)~hosts;
	w->m.silent &= (uint8_t)~hosts;
	w->enabled &= (uint8_t)~hosts;
}

static void start(struct world *w, uint8_t hosts)
{
	w->m.running |= hosts;
	w->enabled |= hosts;
}

static void erase(struct world *w, int i)
{
	int tree = tree_of(w, i);
	stop(w, BIT(i));
	w->holders[tree] &= (uint8_t)~BIT(i);
	if (w->holders[tree] == 0)
		w->voters[tree] = 0;
}

static void begin_tree(struct world *w, int i)
{
	erase(w, i);
	ASSERT(w->newest + 1 < TREES);
	w->newest++;
	w->holders[w->newest] = w->voters[w->newest] = BIT(i);
}

/* ---- A script ---- */

static void describe_member(const struct world *w, int i, struct plan_host *h, bool answers)
{
	static const char *const names[TREES] = { NULL, "1", "2", "3", "4", "5", "6", "7" };
	int tree = tree_of(w, i);
	if (facts.begun && w->phase == PHASE_STOP && !h->lost && tree != NO_TREE) {
		h->tree = names[tree];
		h->term = 1 + (uint64_t)(i == 1);
		h->index = (uint64_t)tree;
		h->aside = "/aside";
	}
	if (!answers)
		return;
	uint8_t with = serving(w, tree);
	h->state = with != 0                     ? HOST_SERVING
		   : tree == NO_TREE && !w->pods ? HOST_EMPTY
						 : HOST_WAITING;
	if (w->pods)
		return;
	h->tree = names[tree];
	h->id.bits[0] = BIT(i);
	if (with == 0)
		return;
	h->zxid = (uint64_t)tree;
	h->voters.bits[0] = w->voters[tree];
	h->leads = __builtin_ctz(with) == i;
	h->synced.bits[0] = h->leads ? with : BIT(__builtin_ctz(with));
}

static void look(const struct world *w, const struct command *c, bool begun)
{
	static const char *const sources[] = {
		[GOAL_RESTORE] = "monday", [GOAL_SURVIVORS] = "survivors", [GOAL_REJOIN] = ""
	};
	memset(&facts, 0, offsetof(struct plan_facts, listed));
	facts.goal = c->goal;
	facts.pods = w->pods;
	facts.place = "prod";
	facts.yes = c->yes;
	facts.again = c->again;
	facts.begun = begun;
	facts.source = sources[c->goal];
	facts.phase = w->phase;
	facts.recorded_source = sources[w->source];
	facts.recorded_zxid = w->zxid;
	FOR_EACH (i, w->all) {
		bool answers = machines_describe(&w->m, i, &facts);
		struct plan_host *h = &facts.hosts[i];
		h->wanted = h->applied = line_of(i, i, 0);
		h->lost = c->lost & BIT(i);
		h->was_lost = w->lost & BIT(i);
		h->first = w->first & BIT(i);
		describe_member(w, i, h, answers);
	}
}

static void record(struct world *w, const char *argument, uint8_t first)
{
	static const char *const phases[] = { "none", "stop", "replace", "start", "serve", "done" };
	for (w->phase = 0; strncmp(argument, phases[w->phase], 4) != 0;)
		w->phase++;
	w->zxid = (uint8_t)strtol(strchr(argument, ' '), NULL, 10);
	w->lost = hosts_in(argument);
	w->first = first;
	if (facts.goal != GOAL_REJOIN)
		w->source = (uint8_t)facts.goal;
}

/* Pods stop and start all at once. */
static void act_on(struct world *w, const struct plan *p, const struct plan_step *step, int i)
{
	enum step_kind kind = step->kind;
	int tree = tree_of(w, i);
	if (kind != STEP_DISCARD && ((w->m.foreign | ~w->m.reachable) & BIT(i)))
		fail_with_plan(p, "a step is for a host that is somebody else's, or unreachable");
	if (kind == STEP_STOP)
		stop(w, w->pods ? w->all : BIT(i));
	if (kind == STEP_QUARANTINE || kind == STEP_DISCARD)
		erase(w, i);
	if (kind == STEP_DISCARD)
		w->m.reachable |= BIT(i);
	if (kind == STEP_RESTORE && tree != NO_TREE)
		fail_with_plan(p, "pandod would refuse to restore over data");
	if (kind == STEP_PROMOTE && tree == NO_TREE) {
		ASSERT(!facts.begun); /* it was replaced between two runs */
		(void)snprintf(
			message, sizeof message, "the step fails, and advises to restore a backup");
		return;
	}
	if (kind == STEP_PROMOTE && facts.hosts[1].term > facts.hosts[i].term)
		fail_with_plan(p, "a survivor has newer data");
	if (kind == STEP_RESTORE || (kind == STEP_PROMOTE && w->voters[tree] != BIT(i)))
		begin_tree(w, i);
	if (kind == STEP_RESTORE)
		w->unconfirmed |= BIT(w->newest);
	if (kind == STEP_START && strcmp(plan_argument(p, step), "alone") == 0)
		w->unconfirmed &= (uint8_t)~BIT(tree);
	if (kind == STEP_START || kind == STEP_INSTALL)
		start(w, w->pods ? w->m.reachable : BIT(i));
	settle(w);
}

static void act(struct world *w, const struct plan *p, const struct plan_step *step)
{
	uint8_t before = served_trees(w);
	int i = step->host != NULL ? (int)(step->host - facts.hosts) : -1;
	if (step->kind == STEP_RECORD)
		record(w, plan_argument(p, step), i >= 0 ? BIT(i) : 0);
	else if (i >= 0)
		act_on(w, p, step, i);
	uint8_t after = served_trees(w), given_up = before & (uint8_t)~after;
	if ((after & ~before) != 0 && __builtin_popcount(after) > 1)
		fail_with_plan(p, "P1: there are two trees");
	/* --rejoin asks to give up the older trees. */
	if (facts.goal == GOAL_REJOIN)
		given_up &= BIT(w->zxid);
	if (given_up != 0 && !facts.yes && !facts.again)
		fail_with_plan(p, "P2: a tree is given up unasked");
}

static void check_result(const struct world *w, const struct plan *p, const struct command *c)
{
	uint8_t expected = w->all & (uint8_t)~(w->lost | c->lost);
	int tree = tree_of(w, __builtin_ctz(w->first));
	FOR_EACH (i, expected)
		if ((c->goal != GOAL_REJOIN || facts.hosts[i].was_lost) &&
			!(serving(w, tree) & BIT(i)))
			fail_with_plan(
				p, "it succeeds, though a member does not serve the new tree");
	if (tree <= OLD_TREE || w->phase != PHASE_DONE)
		fail_with_plan(p, "it succeeds without a new tree");
}

/* Returns whether it succeeds. Adds the world after each step to `found`, unless that is NULL. */
static bool run(struct world *w, const struct command *c, struct states *found)
{
	enum step_kind last = STEP_LOOK;
	*message = 0;
	runs++;
	for (int looks = 0; last == STEP_LOOK; looks++) {
		struct plan p;
		ASSERT(looks < 3);
		look(w, c, looks > 0);
		plan_init(&p, &facts);
		last = STEP_PRINT;
		for (size_t n = 0; n < p.count && last != STEP_LOOK && *message == 0; n++) {
			last = p.steps[n].kind;
			if (last == STEP_ASK || last == STEP_WAIT || last == STEP_FAIL)
				(void)snprintf(message, sizeof message, "%s",
					plan_argument(&p, &p.steps[n]));
			if (last < STEP_CHECK)
				continue;
			act(w, &p, &p.steps[n]);
			if (found != NULL)
				states_add(found, w);
		}
		if (last != STEP_LOOK && *message == 0)
			check_result(w, &p, c);
		plan_done(&p);
	}
	return *message == 0;
}

/* ---- An administrator ---- */

static bool mentions(const char *text) { return strstr(message, text) != NULL; }

static void replace_host(struct world *w, struct command *c)
{
	erase(w, 0);
	w->m.reachable |= BIT(0);
	w->m.foreign &= (uint8_t)~BIT(0);
	c->lost &= (uint8_t)~BIT(0);
}

/* Does what the message says, and no more. False if it gives no advice. */
static bool follow_advice(struct world *w, struct command *c)
{
	uint8_t named = hosts_in(message), one = named & (uint8_t)-named;
	if (mentions("--again")) {
		c->again = true;
	} else if (mentions("--yes ")) {
		c->yes = true;
	} else if (mentions("add --lost") || mentions("with --lost")) {
		stop(w, one & (uint8_t)~w->m.foreign);
		c->lost |= one;
	} else if (mentions("Stop it") || mentions("Stop the one")) {
		stop(w, one);
	} else if (mentions("Leave it out of --lost")) {
		c->lost &= (uint8_t)~named;
	} else if (mentions("restore a backup")) {
		c->goal = GOAL_RESTORE;
	} else if (mentions("Replace one first")) {
		replace_host(w, c);
	} else if (mentions("Start its members")) {
		w->m.reachable |= w->holders[w->zxid];
		start(w, w->holders[w->zxid]);
		c->lost &= (uint8_t)~w->holders[w->zxid];
	} else {
		return false;
	}
	settle(w);
	return true;
}

/* P3 and P4 */
static void finish(struct world w, enum plan_goal goal)
{
	struct command c = { .goal = goal };
	for (int tries = 0; !run(&w, &c, NULL); tries++) {
		struct plan p;
		if (tries < ADVICE_MAX && follow_advice(&w, &c))
			continue;
		plan_init(&p, &facts);
		fail_with_plan(&p, "P4: the advice leads nowhere");
	}
}

static void try_consents(const struct world *w, struct command c, struct states *found)
{
	for (int consent = 0; consent < 3; consent++) {
		struct world copy = *w;
		c.yes = consent == 1;
		c.again = consent == 2;
		(void)run(&copy, &c, found);
	}
}

static void try_commands(const struct world *w, struct states *found)
{
	enum plan_goal last = w->phase == PHASE_DONE && !w->pods ? GOAL_REJOIN : GOAL_SURVIVORS;
	/* No look can expose a false --lost for a host that is cut off. */
	uint8_t hidden = w->m.running & (uint8_t)~w->m.reachable;
	for (enum plan_goal goal = GOAL_RESTORE; goal <= last; goal++) {
		finish(*w, goal);
		for (uint8_t lost = 0; lost <= w->all; lost++) {
			/* One host that is wrongly named or left out is enough for a refusal. */
			int mistakes =
				__builtin_popcount(lost & w->m.running & ~w->m.foreign) +
				__builtin_popcount(w->all & ~w->m.reachable & ~lost & ~w->lost);
			if (!(lost & hidden) && (mistakes <= 1 || w->pods))
				try_consents(
					w, (struct command){ .goal = goal, .lost = lost }, found);
		}
	}
}

/* ---- The search ---- */

static void add_events(struct world w, struct states *found)
{
	FOR_EACH (i, w.m.reachable & ~w.m.foreign) {
		struct world died = w;
		died.m.reachable &= (uint8_t)~BIT(i);
		died.m.running &= (uint8_t)~BIT(i);
		states_add(found, &died);
	}
	w.m.reachable = w.all;
	w.m.running = w.enabled;
	settle(&w);
	states_add(found, &w);
}

static void add_beginnings(int hosts, bool pods, struct states *found)
{
	for (int mixture = 0, rest = 0; rest == 0; mixture++) {
		struct world w = {
			.all = (uint8_t)(BIT(hosts) - 1), .pods = pods, .newest = OLD_TREE
		};
		w.voters[OLD_TREE] = w.enabled = w.all;
		rest = mixture;
		for (int i = 0, kinds = pods ? KIND_CUT_OFF : KINDS; i < hosts;
			i++, rest /= kinds) {
			enum host_kind kind = (enum host_kind)(rest % kinds);
			machines_set(&w.m, i, kind);
			w.holders[OLD_TREE] |= kind != KIND_EMPTY && kind != KIND_FOREIGN ? BIT(i)
											  : 0;
		}
		settle(&w);
		states_add(found, &w);
	}
}

static void search(int hosts, bool pods, int interruptions)
{
	struct states found = { .size = sizeof(struct world) };
	struct world w;
	size_t next = 0;
	add_beginnings(hosts, pods, &found);
	for (int depth = 0; depth <= interruptions; depth++) {
		for (size_t end = found.count; next < end; next++) {
			memcpy(&w, found.bytes + next * sizeof w, sizeof w);
			try_commands(&w, depth < interruptions ? &found : NULL);
		}
		for (size_t i = next, end = found.count; i < end; i++) {
			memcpy(&w, found.bytes + i * sizeof w, sizeof w);
			add_events(w, &found);
		}
	}
	printf("# %d %s: %zu states, %ld runs\n", hosts, pods ? "pods" : "hosts", found.count,
		runs);
	states_done(&found);
}

TEST(test_three_hosts_or_pods, .to = 2) { search(3, _i == 1, 1); }

TEST_CASE("release", .is_on_request = true);

TEST(test_two_interruptions, .to = 2) { search(3, _i == 1, 2); }
TEST(test_five_hosts_or_pods, .to = 2) { search(5, _i == 1, 1); }
