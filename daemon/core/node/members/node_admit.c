#include "daemon/core/node/members/node_admit.h"

#include <string.h>

#include "daemon/base/member.h"
#include "daemon/core/node/members/node_hello.h"
#include "schema/disk_gen.h"
#include "schema/errors_gen.h"

#define GUEST_MS 5000
#define SECOND_MS 4000 /* by then a connection to a machine that has gone is known to be dead */
#define HEARD_MS 3000  /* a server that is not connected counts so long after it last was */
#define REFRESH_MS 250 /* between two looks at whether the hello is still true */
#define ASK_AGAIN_MS 1000
#define ABANDON_MS 10000 /* without a majority, a founding is given up */

void admit_init(struct admit *a, const struct admit_config *config)
{
	ASSERT(config->line_count <= NODE_MEMBERS_MAX);
	*a = (struct admit){
		.config = *config, .meeting_count = config->line_count, .answer = MEET_FEW
	};
	for (uint32_t i = 0; i < config->line_count; i++)
		a->meeting[i] = (struct meet_server){ .server_id = config->lines[i].id,
			.votes = config->lines[i].votes };
}

void admit_event(struct admit *a, const struct node_event *ev)
{
	if (a->node != NULL)
		a->config.hooks.step(a->config.hooks.arg, ev);
}

/* ---- hello ---- */

/* What others are told first from now on; again: also those that know something else. */
static void say_hello(struct admit *a, bool again)
{
	struct node_status st;
	struct rt_buf hello;
	if (a->node != NULL) {
		node_status(a->node, &st);
		a->quorum = st.role != NODE_LOOKING;
	}
	rt_buf_init(&hello, 2 * ADMIT_LINES_BYTES);
	hello_write(a, a->node != NULL ? &st : NULL, &hello);
	a->config.hooks.hello(a->config.hooks.arg, rt_slice_of(hello.p, hello.len), again);
	rt_buf_done(&hello);
}

/* Two quorums meet for certain if both are drawn from this server's voters, and are majorities of them. */
static bool has_other_quorum(
	const struct admit *a, const struct meet_server *s, const struct hello *h)
{
	uint32_t voters = 0;
	for (uint32_t i = 0; i < a->config.line_count; i++)
		voters += a->config.lines[i].votes;
	return h->voters / 2 < voters / 2 || (h->votes && !s->votes);
}

static void note_meeting(struct admit *a, const struct hello *h, bool called, int64_t now_ms)
{
	/* whose log mends has joined one that has a history, whatever it has of that itself */
	bool formed = h->base.formed || h->base.mending;
	uint32_t i = 0;
	while (i < a->meeting_count && a->meeting[i].server_id != h->base.from)
		i++;
	if (i == a->meeting_count) {
		if (!formed || !h->lists_me || i == ADMIT_MEETING_MAX)
			return;
		a->meeting[a->meeting_count++] = (struct meet_server){ .server_id = h->base.from };
	}
	struct meet_server *s = &a->meeting[i];
	s->may_found = h->may_found;
	s->formed = formed;
	s->only_joined = !h->base.formed;
	s->other_quorum = has_other_quorum(a, s, h);
	s->counts_me = h->counts_me;
	s->lists_me = h->lists_me;
	s->claims_me = h->claims_me;
	memcpy(s->ensemble_id, h->base.ensemble_id, sizeof s->ensemble_id);
	struct heard *heard = &a->heard[i];
	heard->life = h->base.life;
	heard->ms = now_ms;
	if (called)
		heard->calling_life = heard->life;
	else
		heard->answering_life = heard->life;
	s->one_way = heard->calling_life != heard->answering_life;
}

/* Who of them is there now. */
static void look_at_meeting(struct admit *a, int64_t now_ms)
{
	const struct admit_hooks *hooks = &a->config.hooks;
	for (uint32_t i = 0; i < a->meeting_count; i++) {
		struct meet_server *s = &a->meeting[i];
		if (s->server_id == a->config.server_id) {
			s->heard = true;
			s->may_found = a->may_found;
			memcpy(s->ensemble_id, a->ensemble_id, sizeof s->ensemble_id);
			continue;
		}
		/* A founder reconnects to announce its id, and must not seem to have gone meanwhile. */
		if (a->heard[i].ms != 0 && hooks->connected(hooks->arg, s->server_id))
			a->heard[i].ms = now_ms;
		s->heard = a->heard[i].ms != 0 && now_ms - a->heard[i].ms < HEARD_MS;
		/* something listens where it should be: it reads its data first */
		s->silent = !s->heard && hooks->answers(hooks->arg, s->server_id);
	}
}

/* The place of what is known of a server; of another one before, when there are very many. */
static struct reached *reached_place(struct admit *a, uint32_t id)
{
	for (uint32_t i = 0; i < NODE_MEMBERS_MAX; i++)
		if (a->reached[i].server_id == id || !a->reached[i].used)
			return &a->reached[i];
	return &a->reached[id % NODE_MEMBERS_MAX];
}

/* Whoever connects has to be the process that answers at that server's address, as long as that does: a second one with
 * its number, be its folder empty or a copy, would take its place, and vote once more. But its machine may have ended
 * without a word, and be back before that was noticed: so it has to come again until that is certain. */
static int is_second(struct admit *a, uint32_t dialled, const struct peer_hello *h, int64_t now_ms,
	struct rt_err *ret_err)
{
	struct reached *at = reached_place(a, h->from);
	if (dialled != MEMBER_ID_NONE) {
		*at = (struct reached){ .used = true, .server_id = h->from, .life = h->life };
		return 0;
	}
	if (!a->config.hooks.connected(a->config.hooks.arg, h->from) || !at->used ||
		at->server_id != h->from || at->life == h->life)
		return 0;
	if (at->other_life != h->life) {
		at->other_life = h->life;
		at->other_ms = now_ms;
	}
	return rt_err_set(ret_err, now_ms - at->other_ms < SECOND_MS ? PANDO_EAGAIN : PANDO_EINVAL,
		"there is a second server %u while the first one is running: stop the wrong one "
		"and give it an id of its own",
		h->from);
}

static struct caller *caller_place(struct admit *a, uint32_t id)
{
	for (uint32_t i = 0; i < NODE_MEMBERS_MAX; i++)
		if (a->callers[i].server_id == id || a->callers[i].line_bytes == 0)
			return &a->callers[i];
	return &a->callers[id % NODE_MEMBERS_MAX];
}

static void note_caller(struct admit *a, const struct hello *h)
{
	if (h->address.len == 0 || h->address.len > ADMIT_LINE_BYTES)
		return;
	struct caller *c = caller_place(a, h->base.from);
	c->server_id = h->base.from;
	c->line_bytes = h->address.len;
	memcpy(c->line, h->address.p, h->address.len);
}

/* A server that was wiped has another directory, and the ensemble notes that in a list of members. Who was away
 * meanwhile knows only the old one: so a caller with a newer list is believed. */
static bool has_other_folder(const struct admit *a, const struct hello *h)
{
	uint8_t folder_id[MEET_ID_BYTES];
	struct node_status st;
	if (h->base.mending || !node_folder_of(a->node, h->base.from, folder_id) ||
		memcmp(folder_id, h->base.folder_id, sizeof folder_id) == 0)
		return false;
	node_status(a->node, &st);
	return h->members_index <= st.members_index;
}

static int admit_fellow(struct admit *a, uint32_t dialled, const struct hello *h, struct rt_err *ret_err)
{
	if (has_other_folder(a, h))
		return rt_err_set(ret_err, PANDO_EINVAL,
			"server %u has a different data directory than the ensemble knows for it: two servers "
			"share that id, or the directory came from elsewhere; stop the wrong server, run "
			"pandod --set-aside on it, and start it again to resync it",
			h->base.from);
	note_caller(a, h);
	admit_event(a, &(struct node_event){ .kind = NODE_MET,
			       .peer = h->base.from,
			       .folder_id = h->base.folder_id,
			       .caller_life = dialled == MEMBER_ID_NONE ? h->base.life : 0,
			       .number = h->base.level,
			       .message = h->base.members });
	return 0;
}

/* Whether a majority of the configured voters has taken this ensemble's id. A server takes that of an unconfirmed tree
 * only as its first. */
static bool majority_has_joined(const struct admit *a)
{
	uint32_t voters = 0, joined = 0;
	for (uint32_t i = 0; i < a->config.line_count; i++) {
		const struct meet_server *s = &a->meeting[i];
		voters += s->votes;
		joined += s->votes &&
			  (s->server_id == a->config.server_id ||
				  memcmp(s->ensemble_id, a->ensemble_id, MEET_ID_BYTES) == 0);
	}
	return joined * 2 > voters;
}

/* K4. Nothing is read from a caller before then, so it cannot catch up and serve in this server's place. */
static int admit_if_confirmed(
	struct admit *a, uint32_t dialled, const struct hello *h, struct rt_err *ret_err)
{
	if (a->config.unconfirmed && !majority_has_joined(a))
		return dialled != MEMBER_ID_NONE
			       ? 0
			       : rt_err_set(ret_err, PANDO_EAGAIN, "too few members have joined");
	a->config.unconfirmed = false;
	return admit_fellow(a, dialled, h, ret_err);
}

/* Nothing passes between two histories, so neither can overwrite the other. */
static int refuse_foreigner(struct admit *a, const struct hello *h, struct rt_err *ret_err)
{
	if (h->lists_me)
		admit_event(a, &(struct node_event){ .kind = NODE_CLAIMED,
				       .peer = h->base.from,
				       .number = h->claims_me });
	return rt_err_set(ret_err, PANDO_EINVAL,
		"servers %u and %u belong to different ensembles, with different histories: stop the one "
		"whose data are wrong, run pandod --set-aside on it, and start it again; if empty servers "
		"bootstrapped while those with the data were down, the wrong data are theirs",
		h->base.from, a->config.server_id);
}

/* Addresses are reused, so an ensemble that calls an empty server may mean a former member. Its lines then have no
 * host in common with this server's. The same holds for renamed hosts, but those answer when they are called.
 * A server that would bootstrap by itself believes every caller, or it might start a second tree (B3). */
static bool is_misdirected(const struct admit *a, const struct hello *h)
{
	bool has_history = h->base.formed || h->base.mending;
	if (a->node != NULL || !a->started_to_join || !has_history || !h->other_hosts)
		return false;
	for (uint32_t i = 0; i < a->meeting_count; i++)
		if (a->meeting[i].server_id == h->base.from)
			return a->heard[i].answering_life != h->base.life;
	return true;
}

int admit_hello(struct admit *a, uint32_t dialled, struct rt_slice hello, int64_t now_ms,
	uint32_t *ret_from, struct rt_err *ret_err)
{
	struct hello h;
	if (!hello_read(a, hello, &h))
		return rt_err_set(ret_err, PANDO_EPROTO,
			"the other end is not a pandod that this one can talk to; "
			"check the ports in the server.N lines");
	uint32_t from = h.base.from;
	if (dialled != MEMBER_ID_NONE && dialled != from)
		return rt_err_set(ret_err, PANDO_EINVAL,
			"server %u answers where server %u is expected: compare its myid and the "
			"server.N lines",
			from, dialled);
	if (from == a->config.server_id)
		return rt_err_set(ret_err, PANDO_EINVAL,
			"another server has this server's id, %u: give one of them another myid",
			from);
	if (h.base.level < DISK_OLDEST_LEVEL)
		return rt_err_set(ret_err, PANDO_EINVAL,
			"server %u is at feature version %u: upgrade all members to 0.13.0 first, without an "
			"entryLevel below 11, or stop them all and upgrade them together",
			from, (unsigned)h.base.level);
	if (dialled == MEMBER_ID_NONE && is_misdirected(a, &h))
		return rt_err_set(ret_err, PANDO_EINVAL,
			"the server.N lines of server %u and of the empty server %u have no host in common: "
			"correct them, unless the address has passed to another ensemble",
			from, a->config.server_id);
	*ret_from = from;
	int rc = a->node != NULL ? is_second(a, dialled, &h.base, now_ms, ret_err) : 0;
	if (rc != 0)
		return rc;
	note_meeting(a, &h, dialled == MEMBER_ID_NONE, now_ms);
	if (a->node == NULL || meet_id_is_none(h.base.ensemble_id))
		return 0; /* one of the two has no log yet, and only wants to know who is there */
	if (memcmp(h.base.ensemble_id, a->ensemble_id, MEET_ID_BYTES) == 0)
		return admit_if_confirmed(a, dialled, &h, ret_err);
	/* whose founding was never completed has no history, and has to hear of this one */
	return h.base.formed || h.base.mending ? refuse_foreigner(a, &h, ret_err) : 0;
}

/* ---- whom to dial ---- */

static void dial(struct admit *a, uint32_t id, struct rt_slice line)
{
	if (id != a->config.server_id)
		a->config.hooks.dial(a->config.hooks.arg, id, line);
}

static bool is_among(const uint32_t *ids, uint32_t count, uint32_t id)
{
	for (uint32_t i = 0; i < count && i < NODE_MEMBERS_MAX; i++)
		if (ids[i] == id)
			return true;
	return false;
}

/* Keeps the connection to a server that is no member for a while longer. False: it was no guest. */
static bool keep_guest(struct admit *a, uint32_t id, int64_t now_ms)
{
	uint32_t i = 0;
	while (i < a->guest_count && a->guests[i].server_id != id)
		i++;
	bool known = i < a->guest_count;
	if (i < NODE_MEMBERS_MAX)
		a->guests[i] = (struct guest){ id, now_ms + GUEST_MS };
	a->guest_count += !known && i < NODE_MEMBERS_MAX;
	return known;
}

/* A member that was away while others were added does not know them, but one of them may lead now, or need its vote.
 * Answers travel on the connection that the sender makes, so it dials the address that the other gave in its hello. */
static void answer_stranger(struct admit *a, uint32_t to, int64_t now_ms)
{
	if (is_among(a->dialled, a->dialled_count, to))
		return;
	const struct caller *c = caller_place(a, to);
	if (c->line_bytes > 0 && c->server_id == to && !keep_guest(a, to, now_ms))
		dial(a, to, rt_slice_of(c->line, c->line_bytes));
}

/* The members have changed. */
static void update(struct admit *a, int64_t now_ms)
{
	uint32_t id;
	struct rt_slice line;
	uint32_t now[NODE_MEMBERS_MAX], count = 0;
	for (uint32_t i = 0; node_member_at(a->node, i, &id, &line); i++) {
		now[count++] = id;
		if (line.p != NULL)
			dial(a, id, line);
	}
	/* whoever leaves may lead until the others have taken over, and has to be heard so long */
	for (uint32_t i = 0; i < a->dialled_count; i++)
		if (!is_among(now, count, a->dialled[i]))
			keep_guest(a, a->dialled[i], now_ms);
	memcpy(a->dialled, now, sizeof now);
	a->dialled_count = count;
}

static void watch_founding(struct admit *a, int64_t now_ms)
{
	if (a->formed || (a->join && !a->empty_joiner) || a->stopping)
		return;
	look_at_meeting(a, now_ms);
	if (a->join ? meet_rescuer(a->meeting, a->meeting_count, a->ensemble_id) == NULL
		    : meet_has_majority(a->meeting, a->meeting_count, a->ensemble_id))
		a->majority_ms = now_ms;
	if (now_ms - a->majority_ms < ABANDON_MS)
		return;
	a->majority_ms = now_ms;
	a->config.hooks.restart(a->config.hooks.arg);
}

void admit_stop(struct admit *a) { a->stopping = true; }

static void refresh(struct admit *a, int64_t now_ms)
{
	struct node_status st;
	if (now_ms < a->look_ms)
		return;
	a->look_ms = now_ms + REFRESH_MS;
	node_status(a->node, &st);
	if (a->quorum != (st.role != NODE_LOOKING))
		say_hello(a, false);
	watch_founding(a, now_ms);
}

void admit_tick(struct admit *a, int64_t now_ms)
{
	refresh(a, now_ms);
	for (uint32_t i = a->guest_count; i-- > 0;) {
		uint32_t id = a->guests[i].server_id;
		if (now_ms < a->guests[i].until_ms)
			continue;
		a->guests[i] = a->guests[--a->guest_count];
		if (!is_among(a->dialled, a->dialled_count, id))
			a->config.hooks.hang_up(a->config.hooks.arg, id);
	}
}

void admit_effects(struct admit *a, const struct node_effects *fx, int64_t now_ms)
{
	const struct admit_hooks *hooks = &a->config.hooks;
	for (size_t i = 0; i < fx->redial_count; i++)
		if (hooks->connected(hooks->arg, fx->redials[i].peer))
			hooks->redial(hooks->arg, &fx->redials[i]);
	if (fx->members_changed)
		update(a, now_ms);
	for (size_t i = 0; i < fx->message_count; i++)
		answer_stranger(a, fx->messages[i].to, now_ms);
	bool forms = !a->formed && fx->hard_state_dirty && fx->hard_state.term > 0;
	a->formed = a->formed || forms;
	if (forms || fx->members_changed)
		say_hello(a, false);
}

/* ---- the beginning ---- */

void admit_meet_begin(struct admit *a, const uint8_t ensemble_id[MEET_ID_BYTES],
	const uint8_t folder_id[MEET_ID_BYTES], bool may_found, int64_t now_ms)
{
	memcpy(a->ensemble_id, ensemble_id, MEET_ID_BYTES);
	memcpy(a->folder_id, folder_id, MEET_ID_BYTES);
	a->may_found = may_found;
	a->started_to_join = !may_found;
	a->join = a->config.rejoins;
	a->meeting_since_ms = now_ms;
	a->look_ms = now_ms + ASK_AGAIN_MS;
	say_hello(a, false);
	for (uint32_t i = 0; i < a->config.line_count; i++) {
		const struct admit_line *m = &a->config.lines[i];
		dial(a, m->id, m->text);
		a->dialled[a->dialled_count++] = m->id; /* until the members are known */
	}
}

/* A hello is said once for each connection, and one who has begun does not call again when it has voted. */
static bool may_have_news(const struct admit *a)
{
	for (uint32_t i = 0; i < a->meeting_count; i++)
		if (a->meeting[i].server_id != a->config.server_id && a->meeting[i].heard &&
			!meet_id_is_none(a->meeting[i].ensemble_id))
			return true;
	return false;
}

static bool is_rejected(const struct admit *a)
{
	const struct admit_hooks *hooks = &a->config.hooks;
	for (uint32_t i = 0; hooks->rejects != NULL && i < a->config.line_count; i++)
		if (hooks->rejects(hooks->arg, a->config.lines[i].id))
			return true;
	return false;
}

bool admit_meet(struct admit *a, bool may_found, int64_t now_ms,
	uint8_t inout_ensemble_id[MEET_ID_BYTES], bool *ret_join)
{
	bool rejected = is_rejected(a);
	may_found = may_found && !rejected; /* B10 */
	bool changed = may_found != a->may_found;
	a->may_found = may_found;
	look_at_meeting(a, now_ms);
	int64_t waited_ms = now_ms - a->meeting_since_ms;
	if (a->config.rejoins)
		a->answer = meet_again(
			a->meeting, a->meeting_count, a->ensemble_id, waited_ms, inout_ensemble_id);
	else
		a->answer = node_meet(a->meeting, a->meeting_count, a->config.server_id, waited_ms,
			a->config.wait_ms, inout_ensemble_id);
	if (rejected && meet_waits(a->answer) && a->answer != MEET_SPLIT)
		a->answer = MEET_REJECTED;
	*ret_join = a->answer == MEET_JOIN;
	a->empty_joiner = *ret_join;
	for (uint32_t i = 0; a->answer == MEET_FOUND && i < a->config.line_count; i++)
		if (a->heard[i].ms != 0 && !a->meeting[i].other_quorum)
			a->founders[a->founder_count++] = a->heard[i].life;
	if (!meet_waits(a->answer))
		return true;
	if (changed || (now_ms >= a->look_ms && may_have_news(a))) {
		a->look_ms = now_ms + ASK_AGAIN_MS;
		say_hello(a, true);
	}
	return false;
}

const char *admit_waits_for(const struct admit *a)
{
	switch (a->answer) {
	case MEET_SPLIT:
		return "the data directory is empty, and the other servers belong to different ensembles: "
		       "compare their server.N lines, and run pandod --set-aside on those with the wrong data";
	case MEET_ONE_WAY:
		return "the data directory is empty, and connections with the other servers work in one direction "
		       "only: check the server.N lines, the firewalls, and the address that each peer port listens on";
	case MEET_FORBIDDEN:
		return "the data directory is empty and db.autocreate is false: waiting to join an existing "
		       "ensemble; to bootstrap a new one, create a file named initialize in each server's dataDir";
	case MEET_REJECTED:
		return "the data directory is empty, and a listed server rejects this one, which forbids a "
		       "bootstrap: add this one with `pando members --add`, or correct the TLS fault in the log";
	case MEET_UNFINISHED:
		return "an earlier bootstrap may have completed on a server that is away: waiting for every "
		       "voting member; if one is gone for good, run pandod --set-aside on the others";
	case MEET_MISMATCH:
		return "the data directory is empty, and the other servers have different server.N lines: "
		       "give them all the same ones to bootstrap an ensemble";
	case MEET_PATIENT:
		return "the data directory is empty: waiting a moment for servers that may have the data "
		       "before joining or bootstrapping an ensemble";
	case MEET_FOLLOW:
		return "the data directory is empty: waiting for the server with the lowest id to bootstrap "
		       "the ensemble";
	case MEET_FOUND:
	case MEET_BEGIN:
	case MEET_JOIN:
	case MEET_FEW:
		break;
	}
	return "the data directory is empty: waiting for an ensemble to join, or for a majority of the "
	       "servers to bootstrap one";
}

void admit_start(
	struct admit *a, const struct node *node, const struct node_event *start, int64_t now_ms)
{
	struct node_status st;
	node_status(node, &st);
	a->node = node;
	memcpy(a->ensemble_id, start->ensemble_id, MEET_ID_BYTES);
	memcpy(a->folder_id, start->folder_id, MEET_ID_BYTES);
	a->formed = st.term > 0 || start->index > a->config.initial_zxid;
	a->join = start->damaged;
	a->majority_ms = now_ms;
	say_hello(a, true);
	update(a, now_ms);
}
