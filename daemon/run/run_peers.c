/* The other servers: who they are, what they are told first, and how an ensemble begins. All of it in the core's
 * turns, or before there are any. */
#include "daemon/run/run_int.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <time.h>

#include "daemon/base/member.h"
#include "daemon/node/node_meet.h"
#include "schema/peer_gen.h"
#include "schema/runtime/rt_hash.h"
#include "schema/runtime/rt_mem.h"

#define CONNECT_MS 3000
#define LOOK_MS 100
#define FORMER_MS 5000
#define SAY_MS 10000
#define QUEUE_BYTES (64u << 20)
#define SECOND_MS 4000 /* by then a connection to a machine that has gone is known to be dead */

/* ---- hello ---- */

static struct rt_buf line_of(const struct run_conf *conf)
{
	struct rt_buf b;
	rt_buf_init(&b, PR_HELLO_BYTES / 2);
	for (size_t i = 0; i < conf->member_count; i++) {
		const struct run_conf_member *m = &conf->members[i];
		struct peer_server_line line = { m->id, rt_slice_of(m->text, strlen(m->text)) };
		size_t n = peer_server_line_size(&line);
		uint8_t *p = rt_buf_grow(&b, n);
		if (p == NULL)
			break; /* it is there for people who look for a mistake */
		struct rt_writer w = rt_writer_of(p, n);
		peer_server_line_encode(&w, &line);
	}
	return b;
}

void peers_hello(struct run *r, const struct store_log_ids *ids, bool formed, bool again)
{
	struct rt_buf members = line_of(r->conf);
	struct peer_hello h = { .protocol = PEER_HELLO_PROTOCOL,
		.from = (uint32_t)r->conf->server_id,
		.life = rt_hash_u64(r->hash_seed, 2), /* the seed itself is nobody's business */
		.level = (uint32_t)r->conf->entry_level,
		.formed = formed,
		.mending = r->join,
		.members = rt_slice_of(members.p, members.len) };
	memcpy(h.ensemble_id, ids->ensemble_id, sizeof h.ensemble_id);
	memcpy(h.folder_id, ids->folder_id, sizeof h.folder_id);
	r->ids = *ids;
	r->formed = formed;
	size_t n = peer_hello_size(&h);
	uint8_t *p = rt_alloc(n);
	struct rt_writer w = rt_writer_of(p, n);
	peer_hello_encode(&w, &h);
	pr_hello(r->pr, rt_slice_of(p, n), again);
	rt_free(p);
	rt_buf_done(&members);
}

void peers_formed(struct run *r)
{
	struct store_log_ids ids = r->ids;
	peers_hello(r, &ids, true, false);
}

static bool is_none(const uint8_t id[16])
{
	static const uint8_t none[16];
	return memcmp(id, none, sizeof none) == 0;
}

static void note_meeting(struct run *r, const struct peer_hello *h)
{
	for (uint32_t i = 0; i < r->meeting_count; i++) {
		struct meet_server *s = &r->meeting[i];
		if (s->server_id != h->from)
			continue;
		s->heard = true;
		/* whose log mends has joined one that has a history, whatever it has of that itself */
		s->formed = h->formed || h->mending;
		memcpy(s->ensemble_id, h->ensemble_id, sizeof s->ensemble_id);
	}
}

/* The place of what is known of a server; of another one before, when there are very many. */
static struct reached *reached_place(struct run *r, uint32_t id)
{
	for (uint32_t i = 0; i < NODE_MEMBERS_MAX; i++)
		if (r->reached[i].server_id == id || r->reached[i].server_id == 0)
			return &r->reached[i];
	return &r->reached[id % NODE_MEMBERS_MAX];
}

/* Whoever connects has to be the process that answers at that server's address, as long as that does: a second one with
 * its number, be its folder empty or a copy, would take its place, and vote once more. But its machine may have ended
 * without a word, and be back before that was noticed: so it has to come again until that is certain. */
static int is_second(
	struct run *r, uint32_t dialled, const struct peer_hello *h, struct rt_err *ret_err)
{
	struct reached *at = reached_place(r, h->from);
	if (dialled != 0) {
		*at = (struct reached){ .server_id = h->from, .life = h->life };
		return 0;
	}
	if (!pr_connected(r->pr, h->from) || at->server_id != h->from || at->life == h->life)
		return 0;
	if (at->other_life != h->life) {
		at->other_life = h->life;
		at->other_ms = run_now_ms();
	}
	return rt_err_set(ret_err,
		run_now_ms() - at->other_ms < SECOND_MS ? PANDO_EAGAIN : PANDO_EINVAL,
		"there is a second server %u, while the first one runs: stop the wrong one, and "
		"give it a number of its own",
		h->from);
}

static bool on_hello(void *arg, uint32_t dialled, struct rt_slice hello, uint32_t *ret_from,
	struct rt_err *ret_err)
{
	struct run *r = arg;
	struct peer_hello h;
	struct rt_reader rd = rt_reader_of(hello.p, hello.len);
	if (peer_hello_decode(&rd, &h) != 0 || h.protocol != PEER_HELLO_PROTOCOL)
		return rt_err_set(ret_err, PANDO_EPROTO,
			       "what listens there, or connects, is no pandod that this one can talk to; "
			       "look at the ports of the server.N lines") == 0;
	if (dialled != 0 && dialled != h.from)
		return rt_err_set(ret_err, PANDO_EINVAL,
			       "server %u answers where server %u is expected: compare its myid and the "
			       "server.N lines",
			       h.from, dialled) == 0;
	if (h.from == (uint32_t)r->conf->server_id)
		return rt_err_set(ret_err, PANDO_EINVAL,
			       "another server has this one's number, %u: give one of them another myid",
			       h.from) == 0;
	*ret_from = h.from;
	if (r->meeting != NULL) {
		note_meeting(r, &h);
		return true;
	}
	if (is_second(r, dialled, &h, ret_err) != 0)
		return false;
	uint8_t folder_id[16];
	if (is_none(h.ensemble_id))
		return true; /* it has no log yet, and only wants to know who is there */
	if (memcmp(h.ensemble_id, r->ids.ensemble_id, sizeof h.ensemble_id) == 0) {
		if (!h.mending && node_folder_of(r->node, h.from, folder_id) &&
			memcmp(folder_id, h.folder_id, sizeof folder_id) != 0)
			return rt_err_set(ret_err, PANDO_EINVAL,
				       "server %u has another data folder than the one that the ensemble knows of it: "
				       "two servers with one number, or a folder from elsewhere; stop the wrong one, "
				       "move its data folder away, and start it again: the others will fill a new one",
				       h.from) == 0;
		core_step(r, &(struct node_event){ .kind = NODE_MET,
				     .peer = h.from,
				     .folder_id = h.folder_id,
				     .number = h.level });
		return true;
	}
	return rt_err_set(ret_err, PANDO_EINVAL,
		       "the data of servers %u and %u were begun apart, as two ensembles: stop the one whose "
		       "data are wrong, put them aside with pandod --set-aside, and start it again; if empty "
		       "servers have begun while the one with the data was down, the wrong ones are theirs",
		       h.from, (uint32_t)r->conf->server_id) == 0;
}

/* ---- hooks of a serving core ---- */

static void on_connected(void *arg, uint32_t to)
{
	struct run *r = arg;
	if (r->meeting == NULL)
		core_step(r, &(struct node_event){ .kind = NODE_CONNECTED, .peer = to });
}

static void on_lost(void *arg, uint32_t to, bool refused)
{
	struct run *r = arg;
	if (r->meeting == NULL && refused)
		core_step(r, &(struct node_event){ .kind = NODE_LOST, .peer = to });
}

static void on_received(void *arg, uint32_t from, struct rt_slice message)
{
	struct run *r = arg;
	if (r->meeting == NULL)
		core_step(r, &(struct node_event){
				     .kind = NODE_RECEIVED, .peer = from, .message = message });
}

static void on_trouble(void *arg, uint32_t peer, const char *text)
{
	(void)arg;
	(void)peer; /* the text names it */
	say(RUN_CONF_WARN, "%s", text);
}

static void wake_core(void *arg) { pr_wake(arg); }

int peers_open(struct run *r, struct rt_err *ret_err)
{
	const struct run_conf *conf = r->conf;
	if (conf->peer_port == 0)
		return 0; /* a server alone */
	struct pr_config config = {
		.server_id = (uint32_t)conf->server_id,
		.host = conf->peer_host,
		.port = conf->peer_port,
		/* whatever the log can take: the others may let clients send more than this one does */
		.frame_bytes =
			(uint32_t)store_log_payload_max_of((uint64_t)conf->log_segment_bytes),
		.queue_bytes = QUEUE_BYTES,
		.connect_ms = CONNECT_MS,
		.hooks = { r, on_hello, on_connected, on_lost, on_received, on_trouble },
	};
	int rc = pr_new(&config, &r->pr, ret_err);
	if (rc != 0)
		return rc;
	/* the core waits for other servers and for letters in one place */
	mail_done(&r->core_mail);
	mail_init(&r->core_mail, wake_core, r->pr);
	return 0;
}

static void dial(struct run *r, uint32_t id, struct rt_slice line)
{
	struct member m;
	struct rt_err err;
	if (id == (uint32_t)r->conf->server_id)
		return;
	if (member_parse(line, &m, &err) != 0) {
		say(RUN_CONF_WARN, "server %u cannot be reached: %s", id, err.text);
		return;
	}
	struct rt_buf address;
	rt_buf_init(&address, UINT32_MAX / 4);
	bool known = run_conf_reach(r->conf, id, &m, &address);
	rt_buf_char(&address, '\0');
	if (known)
		pr_peer(r->pr, id, (const char *)address.p);
	else
		say(RUN_CONF_WARN,
			"server %u cannot be reached: its line says %.*s, which is every address of a machine; "
			"write one that others can connect to",
			id, (int)m.host.len, (const char *)m.host.p);
	rt_buf_done(&address);
}

static bool is_among(const uint32_t *ids, uint32_t count, uint32_t id)
{
	for (uint32_t i = 0; i < count && i < NODE_MEMBERS_MAX; i++)
		if (ids[i] == id)
			return true;
	return false;
}

void peers_update(struct run *r)
{
	uint32_t id;
	struct rt_slice line;
	uint32_t now[NODE_MEMBERS_MAX], count = 0;
	for (uint32_t i = 0; node_member_at(r->node, i, &id, &line); i++) {
		now[count++] = id;
		if (line.p != NULL)
			dial(r, id, line);
	}
	/* whoever leaves may lead until the others have taken over, and has to be heard so long */
	for (uint32_t i = 0; i < r->dialled_count; i++)
		if (!is_among(now, count, r->dialled[i]) &&
			!is_among(r->former, r->former_count, r->dialled[i])) {
			r->former[r->former_count++ % NODE_MEMBERS_MAX] = r->dialled[i];
			r->former_until_ms = run_now_ms() + FORMER_MS;
		}
	memcpy(r->dialled, now, sizeof now);
	r->dialled_count = count;
}

void peers_let_go(struct run *r)
{
	if (r->former_count == 0 || run_now_ms() < r->former_until_ms)
		return;
	for (uint32_t i = 0; i < r->former_count && i < NODE_MEMBERS_MAX; i++)
		if (!is_among(r->dialled, r->dialled_count, r->former[i]))
			pr_peer(r->pr, r->former[i], NULL);
	r->former_count = 0;
}

static bool has_line(const struct run_conf *conf, uint32_t id)
{
	for (size_t i = 0; i < conf->member_count; i++)
		if (conf->members[i].id == id)
			return true;
	return false;
}

void peers_compare(struct run *r)
{
	for (size_t i = 0; i < r->conf->member_count; i++) {
		const struct run_conf_member *m = &r->conf->members[i];
		bool belongs = false;
		for (uint32_t k = 0; k < r->dialled_count; k++)
			belongs = belongs || r->dialled[k] == m->id;
		if (!belongs)
			say(RUN_CONF_WARN,
				"%s: server.%u does not belong to the ensemble, which was begun without it; add it "
				"with reconfig, or remove the line",
				m->at, m->id);
	}
	for (uint32_t k = 0; k < r->dialled_count; k++)
		if (!has_line(r->conf, r->dialled[k]))
			say(RUN_CONF_INFO,
				"server %u belongs to the ensemble as well, though no line of the configuration names "
				"it",
				r->dialled[k]);
}

/* ---- the beginning ---- */

static bool told_to_stop(void)
{
	sigset_t set;
	sigemptyset(&set);
	sigaddset(&set, SIGTERM);
	sigaddset(&set, SIGINT);
	return sigtimedwait(&set, NULL, &(struct timespec){ 0 }) > 0;
}

static void say_who_is_missing(const struct run *r, enum meet_answer answer)
{
	struct rt_buf b;
	rt_buf_init(&b, 4096);
	for (uint32_t i = 0; i < r->meeting_count; i++)
		if (!r->meeting[i].heard)
			rt_buf_fmt(&b, "%s%u", b.len > 0 ? ", " : "", r->meeting[i].server_id);
	rt_buf_char(&b, '\0');
	if (answer == MEET_SPLIT)
		say(RUN_CONF_ERROR,
			"not serving: this server's data folder is empty, and the others belong to different "
			"ensembles: compare their server.N lines, and move away the data folders that are wrong");
	else
		say(RUN_CONF_INFO,
			"not serving: this server's data folder is empty, and it waits for the others to begin "
			"with, or to learn from; not heard of: %s",
			b.len > 1 ? (const char *)b.p : "nobody (the lowest of them begins)");
	rt_buf_done(&b);
}

/* Whether something listens where a server should be that was not heard: it reads its data first. */
static void note_silent(struct run *r)
{
	for (uint32_t i = 0; i < r->meeting_count; i++) {
		struct meet_server *s = &r->meeting[i];
		struct pr_status st;
		s->silent = !s->heard && pr_status(r->pr, s->server_id, &st) && st.answers;
	}
}

int peers_meet(struct run *r, struct store_log_ids *ids, bool *ret_join, struct rt_err *ret_err)
{
	const struct run_conf *conf = r->conf;
	struct meet_server servers[NODE_MEMBERS_MAX] = { 0 };
	r->meeting = servers;
	r->meeting_count = (uint32_t)conf->member_count;
	peers_hello(r, ids, false, false);
	for (size_t i = 0; i < conf->member_count; i++) {
		const struct run_conf_member *m = &conf->members[i];
		servers[i] = (struct meet_server){ .server_id = m->id, .votes = !m->observer };
		servers[i].heard = m->id == (uint32_t)conf->server_id;
		if (servers[i].heard)
			memcpy(servers[i].ensemble_id, ids->ensemble_id, sizeof ids->ensemble_id);
		dial(r, m->id, rt_slice_of(m->text, strlen(m->text)));
		r->dialled[r->dialled_count++] = m->id; /* until the members are known */
	}
	int64_t from_ms = run_now_ms(), said_ms = from_ms;
	enum meet_answer answer;
	int rc = 0;
	while (rc == 0 && ((answer = node_meet(servers, (uint32_t)conf->member_count,
				    (uint32_t)conf->server_id, run_now_ms() - from_ms,
				    ids->ensemble_id)) == MEET_WAIT ||
				  answer == MEET_SPLIT)) {
		pr_flush(r->pr);
		pr_wait(r->pr, run_now_ms() + LOOK_MS);
		note_silent(r);
		if (run_now_ms() - said_ms >= SAY_MS) {
			said_ms = run_now_ms();
			say_who_is_missing(r, answer);
		}
		if (told_to_stop())
			rc = rt_err_set(ret_err, PANDO_EAGAIN,
				"stopped before the ensemble began: nothing was written");
	}
	if (rc == 0 && answer == MEET_FOUND &&
		getrandom(ids->ensemble_id, sizeof ids->ensemble_id, 0) !=
			(ssize_t)sizeof ids->ensemble_id)
		rc = rt_err_set(ret_err, PANDO_EIO, "the kernel gives no random bytes: %s",
			strerror(errno));
	*ret_join = answer == MEET_JOIN;
	r->meeting = NULL;
	return rc;
}
