#include "daemon/node/node_admit.h"

#include <string.h>

#include "daemon/base/member.h"
#include "schema/errors_gen.h"
#include "schema/peer_gen.h"
#include "schema/runtime/rt_buf.h"
#include "schema/runtime/rt_mem.h"

#define GUEST_MS 5000
#define SECOND_MS 4000 /* by then a connection to a machine that has gone is known to be dead */

void admit_init(struct admit *a, const struct admit_config *config)
{
	ASSERT(config->line_count <= NODE_MEMBERS_MAX);
	*a = (struct admit){ .config = *config };
}

void admit_event(struct admit *a, const struct node_event *ev)
{
	if (a->node != NULL)
		a->config.hooks.step(a->config.hooks.arg, ev);
}

/* ---- hello ---- */

static struct rt_buf line_of(const struct admit_config *config)
{
	struct rt_buf b;
	rt_buf_init(&b, ADMIT_LINES_BYTES);
	for (size_t i = 0; i < config->line_count; i++) {
		struct peer_server_line line = { config->lines[i].id, config->lines[i].text };
		size_t n = peer_server_line_size(&line);
		uint8_t *p = rt_buf_grow(&b, n);
		if (p == NULL)
			break; /* it is there for people who look for a mistake */
		struct rt_writer w = rt_writer_of(p, n);
		peer_server_line_encode(&w, &line);
	}
	return b;
}

/* What others are told first from now on; again: also those that know something else. */
static void say_hello(struct admit *a, bool again)
{
	struct rt_buf members = line_of(&a->config);
	struct peer_hello h = { .protocol = PEER_HELLO_PROTOCOL,
		.from = a->config.server_id,
		.life = a->config.life,
		.level = a->config.level,
		.formed = a->formed,
		.mending = a->join,
		.members = rt_slice_of(members.p, members.len) };
	memcpy(h.ensemble_id, a->ensemble_id, sizeof h.ensemble_id);
	memcpy(h.folder_id, a->folder_id, sizeof h.folder_id);
	size_t n = peer_hello_size(&h);
	uint8_t *p = rt_alloc(n);
	struct rt_writer w = rt_writer_of(p, n);
	peer_hello_encode(&w, &h);
	a->config.hooks.hello(a->config.hooks.arg, rt_slice_of(p, n), again);
	rt_free(p);
	rt_buf_done(&members);
}

static bool is_none(const uint8_t id[16])
{
	static const uint8_t none[16];
	return memcmp(id, none, sizeof none) == 0;
}

static void note_meeting(struct admit *a, const struct peer_hello *h)
{
	for (uint32_t i = 0; i < a->config.line_count; i++) {
		struct meet_server *s = &a->meeting[i];
		if (s->server_id != h->from)
			continue;
		s->heard = true;
		/* whose log mends has joined one that has a history, whatever it has of that itself */
		s->formed = h->formed || h->mending;
		memcpy(s->ensemble_id, h->ensemble_id, sizeof s->ensemble_id);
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
		"there is a second server %u, while the first one runs: stop the wrong one, and "
		"give it a number of its own",
		h->from);
}

static struct caller *caller_place(struct admit *a, uint32_t id)
{
	for (uint32_t i = 0; i < NODE_MEMBERS_MAX; i++)
		if (a->callers[i].server_id == id || a->callers[i].line_bytes == 0)
			return &a->callers[i];
	return &a->callers[id % NODE_MEMBERS_MAX];
}

static void note_caller(struct admit *a, const struct peer_hello *h)
{
	struct rt_reader r = rt_reader_of(h->members.p, h->members.len);
	struct peer_server_line line;
	while (rt_left(&r) > 0 && peer_server_line_decode(&r, &line) == 0) {
		if (line.server_id != h->from || line.address.len == 0 ||
			line.address.len > ADMIT_LINE_BYTES)
			continue;
		struct caller *c = caller_place(a, h->from);
		c->server_id = h->from;
		c->line_bytes = line.address.len;
		memcpy(c->line, line.address.p, line.address.len);
	}
}

int admit_hello(struct admit *a, uint32_t dialled, struct rt_slice hello, int64_t now_ms,
	uint32_t *ret_from, struct rt_err *ret_err)
{
	struct peer_hello h;
	struct rt_reader rd = rt_reader_of(hello.p, hello.len);
	if (peer_hello_decode(&rd, &h) != 0 || h.protocol != PEER_HELLO_PROTOCOL)
		return rt_err_set(ret_err, PANDO_EPROTO,
			"what listens there, or connects, is no pandod that this one can talk to; "
			"look at the ports of the server.N lines");
	if (dialled != MEMBER_ID_NONE && dialled != h.from)
		return rt_err_set(ret_err, PANDO_EINVAL,
			"server %u answers where server %u is expected: compare its myid and the "
			"server.N lines",
			h.from, dialled);
	if (h.from == a->config.server_id)
		return rt_err_set(ret_err, PANDO_EINVAL,
			"another server has this one's number, %u: give one of them another myid",
			h.from);
	*ret_from = h.from;
	if (a->node == NULL) {
		note_meeting(a, &h);
		return 0;
	}
	int rc = is_second(a, dialled, &h, now_ms, ret_err);
	if (rc != 0)
		return rc;
	uint8_t folder_id[16];
	if (is_none(h.ensemble_id))
		return 0; /* it has no log yet, and only wants to know who is there */
	if (memcmp(h.ensemble_id, a->ensemble_id, sizeof h.ensemble_id) == 0) {
		if (!h.mending && node_folder_of(a->node, h.from, folder_id) &&
			memcmp(folder_id, h.folder_id, sizeof folder_id) != 0)
			return rt_err_set(ret_err, PANDO_EINVAL,
				"server %u has another data folder than the one that the ensemble knows of it: "
				"two servers with one number, or a folder from elsewhere; stop the wrong one, "
				"move its data folder away, and start it again: the others will fill a new one",
				h.from);
		note_caller(a, &h);
		admit_event(a, &(struct node_event){ .kind = NODE_MET,
				       .peer = h.from,
				       .folder_id = h.folder_id,
				       .number = h.level });
		return 0;
	}
	return rt_err_set(ret_err, PANDO_EINVAL,
		"the data of servers %u and %u were begun apart, as two ensembles: stop the one whose "
		"data are wrong, put them aside with pandod --set-aside, and start it again; if empty "
		"servers have begun while the one with the data was down, the wrong ones are theirs",
		h.from, a->config.server_id);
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

void admit_tick(struct admit *a, int64_t now_ms)
{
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
	if (fx->members_changed)
		update(a, now_ms);
	for (size_t i = 0; i < fx->message_count; i++)
		answer_stranger(a, fx->messages[i].to, now_ms);
	if (a->formed || node_applied_index(a->node) <= a->config.initial_zxid)
		return;
	a->formed = true;
	say_hello(a, false);
}

/* ---- the beginning ---- */

void admit_meet_begin(struct admit *a, const uint8_t ensemble_id[MEET_ID_BYTES],
	const uint8_t folder_id[MEET_ID_BYTES], int64_t now_ms)
{
	memcpy(a->ensemble_id, ensemble_id, MEET_ID_BYTES);
	memcpy(a->folder_id, folder_id, MEET_ID_BYTES);
	a->meeting_since_ms = now_ms;
	say_hello(a, false);
	for (uint32_t i = 0; i < a->config.line_count; i++) {
		const struct admit_line *m = &a->config.lines[i];
		struct meet_server *s = &a->meeting[i];
		*s = (struct meet_server){ .server_id = m->id, .votes = m->votes };
		s->heard = m->id == a->config.server_id;
		if (s->heard)
			memcpy(s->ensemble_id, ensemble_id, MEET_ID_BYTES);
		dial(a, m->id, m->text);
		a->dialled[a->dialled_count++] = m->id; /* until the members are known */
	}
}

bool admit_meet(
	struct admit *a, int64_t now_ms, uint8_t inout_ensemble_id[MEET_ID_BYTES], bool *ret_join)
{
	/* Whether something listens where a server should be that was not heard: it reads its data first. */
	for (uint32_t i = 0; i < a->config.line_count; i++) {
		struct meet_server *s = &a->meeting[i];
		s->silent = !s->heard && a->config.hooks.answers(a->config.hooks.arg, s->server_id);
	}
	a->answer = node_meet(a->meeting, a->config.line_count, a->config.server_id,
		now_ms - a->meeting_since_ms, inout_ensemble_id);
	*ret_join = a->answer == MEET_JOIN;
	return a->answer != MEET_WAIT && a->answer != MEET_SPLIT;
}

void admit_start(
	struct admit *a, const struct node *node, const struct node_event *start, int64_t now_ms)
{
	a->node = node;
	memcpy(a->ensemble_id, start->ensemble_id, MEET_ID_BYTES);
	memcpy(a->folder_id, start->folder_id, MEET_ID_BYTES);
	a->formed = start->index > a->config.initial_zxid;
	a->join = start->damaged;
	say_hello(a, true);
	update(a, now_ms);
}
