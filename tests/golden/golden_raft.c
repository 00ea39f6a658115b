/* Scenarios of an ensemble: commands, and what came of them. Nothing happens by itself. After each command stands, for
 * each server, what has changed about it. Servers have numbers from 1 on; ID... is one or more of them.
 *
 *   servers N                   servers 1 to N, who are the voters, with empty logs
 *   disk ID TERM... [term=T] [vote=V] [voters=N]     before its start: its log's entries are of these terms
 *   join ID                     a new server, which knows of no members
 *   start ID...                 from what its disk has
 *   crash ID [whole=N] [part=N] what was not synced is lost, but for so many writes and entries of the next
 *   damage ID FROM [term=T] [silent=1]      of a server that is down: its log from there on, and what it voted;
 *                               silent: as in an old copy of the folder, which looks well
 *   elect ID                    it has waited long enough for a leader, by its own clock
 *   wait ID...                  they have heard of no leader for the shortest timeout: they would vote
 *   time MS                     passes for all; messages wait
 *   run MS                      passes for all, while messages and disks go on
 *   sync ID...                  all that was written
 *   job ID...                   one thing that the log or the state file was asked for
 *   spoil ID...                 the next state that has come whole cannot be installed there
 *   rot ID...                   what their logs have now cannot be read back for others
 *   deliver A>B [N]             the oldest messages (all) of that link, shown
 *   settle                      everything that is on its way arrives, until there is nothing
 *   stuck ID...                 their disks write nothing any more, but for sync
 *   lose A>B                    what is on its way there
 *   cut ID... / heal            nothing passes between these and the others from now on
 *   mute A>B                    what A sends from now on does not reach B
 *   contact                     for how long each server has not been sure of a leader that hears it
 *   propose ID VALUE [bytes=N] [from=ID]    a client's write, made so long; forwarded by that server
 *   far ID...                   they measure a round trip of 10 ms
 *   read ID...                  a read that sees everything
 *   change ID MEMBER...         new members: 1 2 3, 4l learns
 *   transfer ID [TO]            save ID [keep=N]      saves the state and shortens the log
 *   resign ID / stay ID         raft_resign, and its cancellation
 *   hint ID PEER                the connection to that one was refused
 *   say A>B KIND [FIELD=N ...]  a message that nobody sent; KIND in small letters, term, ensemble, entries=TERM,...
 *   logs                        of all servers: index:term of each entry that they have; | behind what is committed
 */
#include "tests/golden/golden.h"

#include <stdlib.h>

#include "schema/disk_gen.h"
#include "schema/peer_gen.h"
#include "schema/runtime/rt_mem.h"
#include "tests/lib/c/raft_world.h"

struct scenario {
	struct world w;
	struct raft_status shown[WORLD_SERVERS];
	bool up[WORLD_SERVERS];
	bool side[WORLD_SERVERS];
	bool stuck[WORLD_SERVERS];
	bool mute[WORLD_SERVERS][WORLD_SERVERS];
	uint64_t answered[WORLD_SERVERS];
	struct rt_buf *out;
};

static void on_sent(struct world *w, struct world_message *m)
{
	const struct scenario *s = (const struct scenario *)w->arg;
	if (m->to < WORLD_SERVERS && s->side[m->from] == s->side[m->to] && !s->mute[m->from][m->to])
		rt_list_append(&w->net, &m->link);
	else
		rt_free(m);
}

static void *begin(void)
{
	struct scenario *s = rt_calloc(1, sizeof *s);
	world_init(&s->w, 1);
	s->w.arg = s;
	s->w.sent = on_sent;
	return s;
}

static void end(void *arg)
{
	struct scenario *s = arg;
	world_done(&s->w);
	rt_free(s);
}

/* ---- what is shown ---- */

static void show_entry(struct rt_buf *out, uint64_t index, uint64_t term, struct rt_slice payload)
{
	rt_buf_fmt(out, " [%llu:%llu", (unsigned long long)index, (unsigned long long)term);
	uint32_t value =
		payload.len > DISK_ENTRY_HEADER_BYTES ? payload.len - DISK_ENTRY_HEADER_BYTES : 0;
	if (value > 0 && payload.p[0] == DISK_ENTRY_KIND_REQUEST)
		rt_buf_fmt(out, " %.*s%s", value < 20 ? (int)value : 1,
			(const char *)payload.p + DISK_ENTRY_HEADER_BYTES, value < 20 ? "" : "...");
	else if (payload.len > 0 && payload.p[0] == DISK_ENTRY_KIND_MEMBERS)
		rt_buf_str(out, " members");
	rt_buf_char(out, ']');
}

static void show_append(struct rt_buf *out, struct rt_reader *rd)
{
	struct peer_append m;
	struct peer_entry e;
	if (peer_append_decode(rd, &m) != 0)
		return;
	rt_buf_fmt(out, "append behind %llu:%llu, committed %llu", (unsigned long long)m.prev_index,
		(unsigned long long)m.prev_term, (unsigned long long)m.committed);
	if (m.round > 0)
		rt_buf_fmt(out, ", round %llu", (unsigned long long)m.round);
	for (uint64_t i = m.prev_index + 1; rt_left(rd) > 0 && peer_entry_decode(rd, &e) == 0; i++)
		show_entry(out, i, e.term, e.payload);
}

#define SHOW(kind)                                                                                 \
	do {                                                                                       \
		struct peer_##kind m;                                                              \
		if (peer_##kind##_decode(&rd, &m) == 0)                                            \
			peer_##kind##_dump(out, &m);                                               \
	} while (0)

/* Without the clocks, which are the scenario's own. */
static void show_appended(struct rt_buf *out, struct rt_reader *rd)
{
	struct peer_appended m;
	if (peer_appended_decode(rd, &m) != 0)
		return;
	peer_appended_dump(out, &m);
	const size_t word = strlen(" clock=");
	for (out->len -= word; memcmp(out->p + out->len, " clock=", word) != 0;)
		out->len--;
	rt_buf_char(out, '}');
}

static void show_message(struct rt_buf *out, const struct world_message *w)
{
	struct peer_header h;
	struct rt_reader rd = rt_reader_of(w->bytes, w->len);
	if (peer_header_decode(&rd, &h) != 0)
		return;
	rt_buf_fmt(out, "%u>%u term %llu: ", w->from, w->to, (unsigned long long)h.term);
	if (h.kind == PEER_MESSAGE_APPEND)
		show_append(out, &rd);
	else if (h.kind == PEER_MESSAGE_VOTE)
		SHOW(vote);
	else if (h.kind == PEER_MESSAGE_VOTED)
		SHOW(voted);
	else if (h.kind == PEER_MESSAGE_APPENDED)
		show_appended(out, &rd);
	else if (h.kind == PEER_MESSAGE_CAMPAIGN)
		SHOW(campaign);
	else if (h.kind == PEER_MESSAGE_STATE_RECEIVED)
		SHOW(state_received);
	else if (h.kind == PEER_MESSAGE_DURABLE)
		SHOW(durable);
	else
		rt_buf_str(out, peer_message_name(h.kind));
	rt_buf_char(out, '\n');
}

static void show_role(struct rt_buf *out, const struct raft_status *now)
{
	if (now->role == RAFT_LEADER)
		rt_buf_str(out, "leads");
	else if (now->role == RAFT_CANDIDATE)
		rt_buf_str(out, "is a candidate");
	else if (now->role == RAFT_PRE_CANDIDATE)
		rt_buf_str(out, "asks whether it would be elected");
	else if (now->has_leader)
		rt_buf_fmt(out, "follows %u", now->leader);
	else
		rt_buf_str(out, "has no leader");
	rt_buf_fmt(out, ", term %llu", (unsigned long long)now->term);
}

static void show_server(struct scenario *s, uint32_t id)
{
	const struct world_server *x = &s->w.servers[id];
	struct raft_status *was = &s->shown[id];
	const struct raft_status *now = &x->status;
	struct rt_buf *out = s->out;
	bool up = x->raft != NULL;
	if (up && (!s->up[id] || was->role != now->role || was->term != now->term ||
			  was->has_leader != now->has_leader || was->leader != now->leader)) {
		rt_buf_fmt(out, "%u: ", id);
		show_role(out, now);
		rt_buf_char(out, '\n');
	}
	if (up && was->committed != now->committed)
		rt_buf_fmt(
			out, "%u: committed up to %llu\n", id, (unsigned long long)now->committed);
	if (up && was->mending != now->mending)
		rt_buf_fmt(out, "%u: its log %s\n", id,
			now->mending ? "mends, it does not vote" : "is whole");
	if (up && was->installing != now->installing)
		rt_buf_fmt(
			out, "%u: %s\n", id, now->installing ? "installs a state" : "installed it");
	if (up && was->strange < now->strange)
		rt_buf_fmt(out, "%u: left alone: %s\n", id, now->strange_why);
	if (x->reads_answered != s->answered[id])
		rt_buf_fmt(out, "%u: reads answered: %llu\n", id,
			(unsigned long long)(x->reads_answered - s->answered[id]));
	s->answered[id] = x->reads_answered;
	s->up[id] = up;
	*was = *now;
}

static void show_logs(struct scenario *s)
{
	for (uint32_t id = 1; id < WORLD_SERVERS; id++) {
		const struct world_server *x = &s->w.servers[id];
		if (!x->exists)
			continue;
		rt_buf_fmt(s->out, "%u:", id);
		if (x->log_index > 0)
			rt_buf_fmt(s->out, " (up to %llu)", (unsigned long long)x->log_index);
		for (uint32_t i = 0; i < x->log_count; i++) {
			uint64_t index = x->log_index + i + 1;
			show_entry(s->out, index, x->log[i].term, rt_blob_slice(x->log[i].payload));
			if (index == x->status.committed)
				rt_buf_str(s->out, " |");
		}
		rt_buf_char(s->out, '\n');
	}
}

/* ---- commands ---- */

static uint32_t server(struct rt_slice word)
{
	int64_t id = golden_number(word);
	if (id < 1 || id >= (int64_t)WORLD_SERVERS)
		golden_bad("no such server", word);
	return (uint32_t)id;
}

static uint64_t option(const struct golden_line *l, const char *key, uint64_t otherwise)
{
	struct rt_slice v = golden_option(l, key);
	return v.p != NULL ? (uint64_t)golden_number(v) : otherwise;
}

static bool is_option(struct rt_slice word) { return memchr(word.p, '=', word.len) != NULL; }

/* A>B */
static void link_of(struct rt_slice word, uint32_t *from, uint32_t *to)
{
	if (word.len != 3 || word.p[1] != '>')
		golden_bad("not A>B", word);
	*from = server(rt_slice_of(word.p, 1));
	*to = server(rt_slice_of(word.p + 2, 1));
}

static uint32_t deliver(struct scenario *s, uint32_t from, uint32_t to, uint64_t most, bool lose)
{
	uint32_t n = 0;
	rt_list_each (&s->w.net, it, next_link) {
		struct world_message *m = rt_list_entry(it, struct world_message, link);
		if (m->from != from || m->to != to || n == most)
			continue;
		n++;
		if (lose) {
			world_drop(m);
			continue;
		}
		show_message(s->out, m);
		world_deliver(&s->w, m);
		next_link = s->w.net.next; /* answers may have come into the list */
	}
	return n;
}

static void settle(struct scenario *s)
{
	bool did = true;
	for (int turns = 0; did; turns++) {
		ASSERT(turns < 100000);
		did = !rt_list_empty(&s->w.net);
		if (did)
			world_deliver(
				&s->w, rt_list_entry(s->w.net.next, struct world_message, link));
		for (uint32_t id = 1; id < WORLD_SERVERS; id++)
			if (s->w.servers[id].raft != NULL) {
				did = (!s->stuck[id] && world_sync(&s->w, id)) || did;
				did = world_job(&s->w, id) || did;
			}
	}
}

static void pass(struct scenario *s, int64_t ms, bool goes_on)
{
	struct world *w = &s->w;
	for (int64_t until = w->now_ms + ms; w->now_ms < until;) {
		w->now_ms += 10;
		for (uint32_t id = 1; id < WORLD_SERVERS; id++) {
			const struct world_server *x = &w->servers[id];
			if (x->raft == NULL || x->wake_ms > world_clock(w, x))
				continue;
			world_begin(w, id);
			world_end(w, id);
		}
		if (goes_on)
			settle(s);
	}
}

static void elect(struct scenario *s, uint32_t id)
{
	struct world_server *x = &s->w.servers[id];
	uint64_t term = x->status.term;
	while (x->status.role == RAFT_FOLLOWER && x->status.term == term &&
		x->wake_ms != INT64_MAX) {
		int64_t now_ms = world_clock(&s->w, x);
		x->clock_ms += x->wake_ms > now_ms ? x->wake_ms - now_ms : 0;
		world_begin(&s->w, id);
		world_end(&s->w, id);
	}
}

static void disk(struct scenario *s, const struct golden_line *l)
{
	struct world_server *x = &s->w.servers[server(golden_word(l, 1))];
	uint64_t last = 0;
	struct rt_buf b;
	rt_buf_init(&b, 1000);
	rt_buf_grow(&b, DISK_ENTRY_HEADER_BYTES);
	memset(b.p, 0, b.len);
	b.p[0] = DISK_ENTRY_KIND_NOOP;
	x->log = rt_realloc(x->log, GOLDEN_WORDS * sizeof *x->log);
	x->log_cap = GOLDEN_WORDS;
	for (size_t i = 2; i < l->count; i++) {
		if (is_option(l->words[i]))
			continue;
		last = (uint64_t)golden_number(l->words[i]);
		x->log[x->log_count++] =
			(struct world_entry){ last, rt_blob_new(rt_slice_of(b.p, b.len)) };
	}
	rt_buf_done(&b);
	x->hard_state.term = option(l, "term", last);
	x->hard_state.vote = (uint32_t)option(l, "vote", UINT32_MAX) + 1;
	x->saved.members = world_voters(1, (uint32_t)option(l, "voters", 3));
	x->exists = true;
}

static void change(struct scenario *s, const struct golden_line *l)
{
	static const char *const answers[] = { "done", "not the leader", "busy", "no quorum",
		"bad" };
	struct raft_member list[GOLDEN_WORDS];
	uint32_t n = 0, id = server(golden_word(l, 1));
	for (size_t i = 2; i < l->count; i++) {
		struct rt_slice word = l->words[i];
		bool learns = word.p[word.len - 1] == 'l';
		word.len -= learns;
		list[n++] = (struct raft_member){ .id = server(word),
			.votes = learns ? 0 : RAFT_VOTER };
	}
	struct raft *r = world_begin(&s->w, id);
	struct rt_slice verb = golden_word(l, 0);
	enum raft_answer a = RAFT_DONE;
	if (rt_slice_is(verb, "transfer"))
		a = raft_transfer(r, n > 0 ? list[0].id : RAFT_ANY_VOTER);
	else if (rt_slice_is(verb, "resign"))
		a = raft_resign(r, 0);
	else if (rt_slice_is(verb, "stay"))
		raft_cancel_resignation(r);
	else
		a = raft_change(r, list, n);
	world_end(&s->w, id);
	if (a != RAFT_DONE)
		rt_buf_fmt(s->out, "%u: %s\n", id, answers[a]);
}

#define FIELD(name) .name = option(l, #name, 0)
#define BODY(kind, ...)                                                                            \
	do {                                                                                       \
		struct peer_##kind m = { __VA_ARGS__ };                                            \
		peer_##kind##_encode(&w, &m);                                                      \
	} while (0)

static void say_body(const struct golden_line *l, struct rt_slice kind, struct rt_writer *to)
{
	struct rt_writer w = *to;
	if (rt_slice_is(kind, "vote"))
		BODY(vote, FIELD(pre), FIELD(handed_over), FIELD(last_index), FIELD(last_term));
	else if (rt_slice_is(kind, "voted"))
		BODY(voted, FIELD(pre), FIELD(granted));
	else if (rt_slice_is(kind, "append"))
		BODY(append, FIELD(prev_index), FIELD(prev_term), FIELD(committed), FIELD(round));
	else if (rt_slice_is(kind, "appended"))
		BODY(appended, FIELD(refused), FIELD(prev_index), FIELD(index), FIELD(term),
			FIELD(round));
	else if (rt_slice_is(kind, "campaign"))
		BODY(campaign, FIELD(last_index));
	else if (rt_slice_is(kind, "state"))
		BODY(state, .transfer = 1, FIELD(index), FIELD(entry_term), .last = true,
			.members = rt_slice_of("\0\0\0\0\1\0\0\0\1\1\377\377\377\377", 14),
			.bytes = rt_slice_str("x"));
	struct rt_slice terms = golden_option(l, "entries");
	while (terms.len > 0) {
		size_t n = 0;
		while (n < terms.len && terms.p[n] != ',')
			n++;
		static const uint8_t noop[DISK_ENTRY_HEADER_BYTES] = { DISK_ENTRY_KIND_NOOP };
		uint64_t term = (uint64_t)golden_number(rt_slice_of(terms.p, n));
		BODY(entry, .term = term, .payload = rt_slice_of(noop, sizeof noop));
		n += n < terms.len;
		terms = rt_slice_of(terms.p + n, terms.len - n);
	}
	*to = w;
}

static void say(struct scenario *s, const struct golden_line *l)
{
	static const char *const kinds[] = { "", "vote", "voted", "append", "appended", "campaign",
		"read", "read_index", "mend", "state", "state_taken" };
	uint32_t from, to;
	uint8_t kind = 0;
	link_of(golden_word(l, 1), &from, &to);
	while (kind < 11 && !rt_slice_is(golden_word(l, 2), kinds[kind]))
		kind++;
	if (kind == 11)
		kind = PEER_MESSAGE_FORWARD - 1; /* raft's, and unknown */
	struct world_message *m = rt_alloc(sizeof *m + 4096);
	*m = (struct world_message){ .from = from, .to = to };
	rt_list_init(&m->link);
	struct rt_writer w = rt_writer_of(m->bytes, 4096);
	struct peer_header h = { .kind = kind,
		.from = (uint32_t)option(l, "from", from),
		.to = (uint32_t)option(l, "to", to),
		.term = option(l, "term", s->w.servers[to].status.term) };
	h.ensemble_id[0] = (uint8_t)option(l, "ensemble", 0);
	peer_header_encode(&w, &h);
	say_body(l, golden_word(l, 2), &w);
	m->len = (uint32_t)(w.p - m->bytes);
	world_deliver(&s->w, m);
}

/* As long as it can without an election of its own. */
static void wait_longer(struct scenario *s, uint32_t id)
{
	struct world_server *x = &s->w.servers[id];
	int64_t left_ms = x->wake_ms - 1 - world_clock(&s->w, x);
	if (x->wake_ms != INT64_MAX && left_ms > 0)
		x->clock_ms += left_ms;
}

/* Commands that do the same to each server named. */
static bool to_each(struct scenario *s, const struct golden_line *l, struct rt_slice verb)
{
	bool start = rt_slice_is(verb, "start"), sync = rt_slice_is(verb, "sync");
	bool job = rt_slice_is(verb, "job"), read = rt_slice_is(verb, "read");
	bool cut = rt_slice_is(verb, "cut"), wait = rt_slice_is(verb, "wait");
	bool stuck = rt_slice_is(verb, "stuck"), spoil = rt_slice_is(verb, "spoil");
	bool rot = rt_slice_is(verb, "rot"), far = rt_slice_is(verb, "far");
	bool any = start || sync || job || read || cut || wait || stuck || spoil || rot || far;
	for (size_t i = 1; i < l->count && any; i++) {
		uint32_t id = server(l->words[i]);
		if (start)
			world_start(&s->w, id);
		else if (job)
			world_job(&s->w, id);
		else if (read)
			world_read(&s->w, id);
		else if (cut)
			s->side[id] = true;
		else if (stuck)
			s->stuck[id] = true;
		else if (spoil)
			s->w.servers[id].spoils_state = true;
		else if (rot)
			s->w.servers[id].rotten = s->w.servers[id].status.durable;
		else if (far)
			raft_round_trip(s->w.servers[id].raft, 10);
		else if (wait)
			wait_longer(s, id);
		while (sync && world_sync(&s->w, id))
			continue;
	}
	return any;
}

static void to_one(struct scenario *s, const struct golden_line *l, struct rt_slice verb)
{
	uint32_t id = server(golden_word(l, 1));
	bool down = rt_slice_is(verb, "join") || rt_slice_is(verb, "damage");
	if ((s->w.servers[id].raft == NULL) != down)
		golden_bad("not with a server in that state", golden_word(l, 1));
	if (rt_slice_is(verb, "join"))
		world_join(&s->w, id);
	else if (rt_slice_is(verb, "crash"))
		world_crash(
			&s->w, id, (uint32_t)option(l, "whole", 0), (uint32_t)option(l, "part", 0));
	else if (rt_slice_is(verb, "damage")) {
		world_damage(&s->w, id, (uint64_t)golden_number(golden_word(l, 2)),
			option(l, "term", UINT64_MAX));
		s->w.servers[id].damaged = option(l, "silent", 0) == 0;
	} else if (rt_slice_is(verb, "elect"))
		elect(s, id);
	else if (rt_slice_is(verb, "save"))
		world_save(&s->w, id, (uint32_t)option(l, "keep", 0));
	else if (rt_slice_is(verb, "propose")) {
		uint8_t value[1000];
		uint64_t bytes = option(l, "bytes", golden_word(l, 2).len);
		memset(value, '.', sizeof value);
		memcpy(value, golden_word(l, 2).p, golden_word(l, 2).len);
		uint32_t from = (uint32_t)option(l, "from", id);
		if (world_forward(&s->w, id, from, rt_slice_of(value, bytes % sizeof value)) == 0)
			rt_buf_fmt(s->out, "%u: takes no proposals\n", id);
	} else if (rt_slice_is(verb, "hint")) {
		raft_disconnected(world_begin(&s->w, id), server(golden_word(l, 2)));
		world_end(&s->w, id);
	} else
		golden_bad("unknown command", verb);
}

static void show_contact(const struct scenario *s)
{
	for (uint32_t id = 1; id < WORLD_SERVERS; id++) {
		const struct world_server *x = &s->w.servers[id];
		if (x->raft != NULL)
			rt_buf_fmt(s->out, "%u: %lld ms\n", id,
				(long long)(world_clock(&s->w, x) - raft_contact_ms(x->raft)));
	}
}

static void run(void *arg, const struct golden_command *c, struct rt_buf *out)
{
	struct scenario *s = arg;
	const struct golden_line *l = c->lines;
	struct rt_slice verb = golden_word(l, 0);
	uint32_t from, to;
	s->out = out;
	if (rt_slice_is(verb, "servers"))
		world_found(&s->w, server(golden_word(l, 1)));
	else if (rt_slice_is(verb, "disk"))
		disk(s, l);
	else if (rt_slice_is(verb, "settle"))
		settle(s);
	else if (rt_slice_is(verb, "time") || rt_slice_is(verb, "run"))
		pass(s, golden_number(golden_word(l, 1)), rt_slice_is(verb, "run"));
	else if (rt_slice_is(verb, "deliver") || rt_slice_is(verb, "lose")) {
		link_of(golden_word(l, 1), &from, &to);
		uint64_t most = l->count > 2 ? (uint64_t)golden_number(golden_word(l, 2))
					     : UINT64_MAX;
		if (deliver(s, from, to, most, rt_slice_is(verb, "lose")) == 0)
			rt_buf_str(out, "nothing is on its way there\n");
	} else if (rt_slice_is(verb, "heal"))
		memset(s->side, 0, sizeof s->side);
	else if (rt_slice_is(verb, "change") || rt_slice_is(verb, "transfer") || rt_slice_is(verb, "resign") ||
		 rt_slice_is(verb, "stay"))
		change(s, l);
	else if (rt_slice_is(verb, "contact"))
		show_contact(s);
	else if (rt_slice_is(verb, "mute")) {
		link_of(golden_word(l, 1), &from, &to);
		s->mute[from][to] = true;
	} else if (rt_slice_is(verb, "say"))
		say(s, l);
	else if (rt_slice_is(verb, "logs"))
		show_logs(s);
	else if (!to_each(s, l, verb))
		to_one(s, l, verb);
	for (uint32_t id = 1; id < WORLD_SERVERS; id++)
		show_server(s, id);
}

int main(int argc, char **argv)
{
	static const struct golden_handler handler = { begin, run, end };
	return golden_main(argc, argv, &handler);
}
