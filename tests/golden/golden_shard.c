/* Scenarios of sessions, logins and refusals at one server. Each command prints all that anybody could observe of it:
 * what the clients receive, the log, the audit log, and the counters that have changed. A client C is a letter.
 *
 *   configure [required=SCHEMES] [names=NAMES] [sasl] [keep-failed-sasl] [identity-bytes=N] [floor=MS] [full]
 *                                         floor: of session timeouts; full: maxSessions is reached
 *   policy LINE... / accounts LINE...     the super user writes that node, or deletes it if there are no lines
 *   connect C [resume=C] [id=N] [passwd=N] [timeout=MS] [seen=ZXID] [subject=X509] [read-only] [extended] [old] [mute]
 *                                         passwd: a wrong one of that length; old: as before ZooKeeper 3.4
 *   hang-up C
 *   raw C BYTES / request C OPCODE [BODY]
 *   get C PATH [watch] / create C PATH [SCHEME ID] / auth C SCHEME CREDENTIAL / sasl C TOKEN / who C / grace C MS
 *   accept [SCHEME ID] [account=HASH] / refuse [delayed]      the driver answers the login that waits
 *   monitor C                             whether the client may run a monitoring command
 *   leader present|lost|stopped [readers] [election=MS]
 *   connections                           as `cons` lists them
 *   level N                               of apply, as far as the shard knows, until the next entry
 *   time MS
 *
 * Indented lines happen together with the command above them, before the server has a turn. */
#include <stdcountof.h>

#include "tests/golden/golden.h"

#include "daemon/core/server/srv_int.h"
#include "schema/runtime/rt_mem.h"
#include "tests/lib/c/inproc.h"
#include "tests/lib/c/make.h"

#define CLIENTS 26
#define S rt_slice_str
#define TEXT(slice) (int)(slice).len, (slice).len > 0 ? (const char *)(slice).p : ""

struct client {
	struct inproc_client *link;
	bool has_handshake;
	int64_t session_id;
	uint8_t passwd[LIMIT_PASSWD_BYTES];
};

struct scenario {
	struct inproc *server;
	struct srv *shard;
	struct client clients[CLIENTS], super_user;
	uint64_t login_conn;
	bool login_is_sasl;
	struct srv_stats shown;
	char required[64], names[64];
	struct rt_buf body, *out;
};

/* ---- what is shown ---- */

static void on_audit(void *arg, const struct audit_event *e)
{
	static const char *const kinds[AUDIT_KINDS] = { "login", "super login", "failed login",
		"denied", "dry run", "failed write", "admin" };
	struct rt_buf *out = ((struct scenario *)arg)->out;
	rt_buf_fmt(out, "audit: %s: %s (%s)\n", kinds[e->kind], e->operation ?: wire_op_name(e->op),
		e->reason ?: zk_err_name(e->err));
}

static void on_message(void *arg, struct srv_message *m)
{
	struct scenario *s = arg;
	if (m->kind != SRV_LOGIN) {
		rt_buf_fmt(s->out, "%s: %.*s\n",
			m->kind == SRV_NOTICE && m->is_warning ? "warning" : "log", TEXT(m->buf));
		return;
	}
	s->login_conn = m->auth.conn;
	s->login_is_sasl = m->auth.sasl;
	rt_buf_fmt(s->out, "driver: check %.*s %.*s%s%s\n", TEXT(m->auth.scheme),
		TEXT(m->auth.credential), m->auth.is_beside_account ? ", beside an account" : "",
		m->auth.state == s ? ", continued" : "");
	if (m->auth.sasl)
		srv_auth_set_state(s->shard, m->auth.conn, s);
}

static bool is_nameless(struct rt_slice id) { return rt_slice_is(id, "password:hash"); }
static void release_login(void *state) {}

static void show_handshake(struct rt_buf *out, struct client *c, struct rt_reader r)
{
	struct wire_connect_response a;
	struct wire_connect_extension more;
	ASSERT(wire_connect_response_decode(&r, &a) == 0);
	/* The low bits of a read-only session are random. */
	bool is_random = (a.session_id >> 55 & 1) != 0;
	rt_buf_fmt(out, "session 0x%llx%s, timeout %d, %s password%s",
		(unsigned long long)(is_random ? a.session_id >> 55 << 3 : a.session_id),
		is_random ? "..." : "", a.timeout_ms,
		rt_load32(a.passwd.p) == 0                             ? "no"
		: memcmp(c->passwd, a.passwd.p, sizeof c->passwd) == 0 ? "same"
								       : "new",
		!a.has_read_only ? ", no read-only byte"
		: a.read_only    ? ", read-only"
				 : "");
	if (a.protocol_version != 0 && wire_connect_extension_decode(&r, &more) == 0)
		rt_buf_fmt(out, ", features 0x%x", more.features);
	ASSERT(rt_left(&r) == 0);
	c->has_handshake = true;
	c->session_id = a.session_id;
	memcpy(c->passwd, a.passwd.p, sizeof c->passwd);
}

/* The xid of a request is its opcode. */
static void show_reply(struct rt_buf *out, struct rt_reader r)
{
	struct wire_reply_header h;
	ASSERT(wire_reply_header_decode(&r, &h) == 0);
	rt_buf_fmt(out, "%s %s%s", h.xid == WIRE_XID_NOTIFICATION ? "event" : wire_op_name(h.xid) ?: "reply",
		zk_err_name(h.err), h.zxid == 0 ? ", no zxid" : "");
	int32_t texts = rt_left(&r) == 0            ? 0
			: h.xid == WIRE_OP_WHO_AM_I ? 2 * rt_get_i32(&r)
						    : h.xid == WIRE_OP_SASL;
	for (; texts > 0; texts--) {
		rt_buf_char(out, ' ');
		rt_buf_quoted(out, rt_get_slice(&r));
	}
}

static void show_connection(void *arg, const struct srv_conn_info *c)
{
	struct scenario *s = arg;
	if (c->session_id != 0 && strcmp(c->peer.name, "super") != 0)
		rt_buf_fmt(s->out, "%s: received %d, sent %d, last %s at zxid %d\n", c->peer.name,
			(int)c->received, (int)c->sent, c->last_op, (int)c->last_zxid);
}

static void show_counters(struct scenario *s)
{
#define COUNTER(name)                                                                              \
	{                                                                                          \
		#name, now.name - s->shown.name                                                    \
	}
	struct srv_stats now;
	srv_stats(s->shard, &now);
	const struct {
		const char *name;
		uint64_t added;
	} counters[] = { COUNTER(received), COUNTER(sent), COUNTER(latency_count),
		COUNTER(sessions_refused), COUNTER(closed_ahead), COUNTER(frames_refused),
		COUNTER(undecodable), COUNTER(access_refused), COUNTER(access_would_refuse),
		COUNTER(auth_failed), COUNTER(auth_delayed), COUNTER(auth_missing),
		COUNTER(wrong_ensemble), COUNTER(sessions_over), COUNTER(identities_refused),
		COUNTER(let_go) };
	size_t start = s->out->len;
	for (size_t i = 0; i < countof(counters); i++)
		if (counters[i].added > 0)
			rt_buf_fmt(s->out, "%s %s %d", s->out->len == start ? "  counted:" : ",",
				counters[i].name, (int)counters[i].added);
	rt_buf_str(s->out, s->out->len > start ? "\n" : "");
	s->shown = now;
}

static void show_client(struct rt_buf *out, struct client *c, int name)
{
	for (struct rt_slice frame; inproc_frame(c->link, &frame); rt_buf_char(out, '\n')) {
		rt_buf_fmt(out, "%c: ", name);
		if (c->has_handshake)
			show_reply(out, rt_reader_of(frame.p, frame.len));
		else
			show_handshake(out, c, rt_reader_of(frame.p, frame.len));
	}
	if (c->link->conn != NULL)
		return;
	rt_buf_fmt(out, "%c: closed\n", name);
	c->link = NULL;
}

/* ---- commands ---- */

static int64_t option(const struct golden_line *l, const char *key, int64_t otherwise)
{
	struct rt_slice value = golden_option(l, key);
	return value.p != NULL ? golden_number(value) : otherwise;
}

static const char *keep(char room[64], struct rt_slice text)
{
	ASSERT(text.len < 64);
	memset(room, 0, 64);
	return text.p != NULL ? memcpy(room, text.p, text.len) : NULL;
}

static struct client *client_of(struct scenario *s, struct rt_slice name)
{
	if (name.len != 1 || name.p[0] < 'a' || name.p[0] > 'z')
		golden_bad("no such client", name);
	return &s->clients[name.p[0] - 'a'];
}

static void send_body(struct scenario *s, struct client *c, int32_t op)
{
	make_frame(&c->link->to_server, op, op, make_slice(&s->body));
	rt_buf_clear(&s->body);
}

#define SEND(s, c, op, ...)                                                                        \
	do {                                                                                       \
		MAKE(&(s)->body, __VA_ARGS__);                                                     \
		send_body(s, c, op);                                                               \
	} while (0)

static void connect_client(
	struct scenario *s, struct client *c, struct rt_slice name, const struct golden_line *l)
{
	static const uint8_t wrong[2 * LIMIT_PASSWD_BYTES];
	struct rt_slice resumed = golden_option(l, "resume"), subject = golden_option(l, "subject");
	*c = resumed.p != NULL ? *client_of(s, resumed)
			       : (struct client){ .session_id = option(l, "id", 0) };
	c->has_handshake = false;
	c->link = inproc_connect(s->server, 0);
	keep(c->link->conn->peer.name, name);
	if (subject.p != NULL)
		srv_conn_add_identity(c->link->conn, S("x509"), subject);
	size_t wrong_bytes = (size_t)option(l, "passwd", 0);
	const struct wire_connect_request q = {
		.protocol_version = golden_flag(l, "extended") ? (int32_t)WIRE_PANDO_PROTOCOL : 0,
		.last_zxid_seen = option(l, "seen", 0),
		.timeout_ms = (int32_t)option(l, "timeout", 30000),
		.session_id = c->session_id,
		.passwd = wrong_bytes > 0 ? rt_slice_of(wrong, wrong_bytes)
					  : rt_slice_of(c->passwd, sizeof c->passwd),
		.read_only = golden_flag(l, "read-only")
	};
	if (!golden_flag(l, "mute"))
		make_connect(&c->link->to_server, &q, !golden_flag(l, "old"));
}

static void create(struct scenario *s, struct client *c, struct wire_create_request q,
	struct rt_slice scheme, struct rt_slice id)
{
	struct make_list acl;
	make_list_init(&acl);
	make_acl(&acl, POLICY_NODE_RIGHTS, scheme, id);
	q.acl = scheme.len > 0 ? make_vec(&acl) : make_open_acl();
	SEND(s, c, WIRE_OP_CREATE, wire_create_request, q);
	rt_buf_done(&acl.bytes);
}

static void write_as_super_user(struct scenario *s, const char *path, const struct golden_line *l)
{
	struct client *c = &s->super_user;
	struct rt_buf text = { .max = SIZE_MAX };
	struct rt_slice reply = { 0 };
	connect_client(s, c, S("super"), &(struct golden_line){ 0 });
	srv_conn_add_identity(c->link->conn, S(POLICY_SUPER), S(""));
	for (size_t i = 1; i < l->count; i++)
		rt_buf_fmt(&text, "%.*s\n", TEXT(l->words[i]));
	if (text.len == 0)
		SEND(s, c, WIRE_OP_DELETE, wire_delete_request, { S(path), -1 });
	else if (state_find(node_state(s->server->node), S(path)) != NULL)
		SEND(s, c, WIRE_OP_SET_DATA, wire_set_data_request,
			{ S(path), make_slice(&text), -1 });
	else
		create(s, c,
			(struct wire_create_request){ .path = S(path), .data = make_slice(&text) },
			S(POLICY_SUPER), S(""));
	rt_buf_done(&text);
	inproc_settle(s->server);
	ASSERT(inproc_frame(c->link, &reply));
	c->has_handshake = true;
	show_client(s->out, c, '#');
	inproc_forget(c->link);
	srv_stats(s->shard, &s->shown);
}

static void answer_login(struct scenario *s, const struct golden_line *l, bool accepted)
{
	struct rt_slice hash = golden_option(l, "account");
	if (hash.p != NULL)
		accepted = srv_auth_add_account(s->shard, s->login_conn, hash, S("token:x")) ==
			   SRV_LOGIN_ADDED;
	else if (l->count > 2)
		accepted = srv_auth_add(s->shard, s->login_conn, l->words[1], l->words[2]);
	srv_auth_count(s->shard, !accepted, golden_flag(l, "delayed"));
	if (s->login_is_sasl)
		srv_sasl_answer(s->shard, s->login_conn, accepted, S("challenge"));
	else if (accepted && hash.p != NULL)
		srv_auth_accept_with_token(s->shard, s->login_conn, S("token"));
	else
		srv_auth_answer(s->shard, s->login_conn, accepted);
}

static void run_client(struct scenario *s, const struct golden_line *l, struct rt_slice verb)
{
	struct client *c = client_of(s, golden_word(l, 1));
	struct rt_slice first = golden_word(l, 2), second = golden_word(l, 3);
	if (rt_slice_is(verb, "connect")) {
		connect_client(s, c, golden_word(l, 1), l);
	} else if (c->link == NULL) {
		golden_bad("not connected", golden_word(l, 1));
	} else if (rt_slice_is(verb, "hang-up")) {
		inproc_hang_up(c->link);
	} else if (rt_slice_is(verb, "raw")) {
		inproc_send(c->link, first);
	} else if (rt_slice_is(verb, "request")) {
		rt_buf_slice(&s->body, second);
		send_body(s, c, (int32_t)golden_number(first));
	} else if (rt_slice_is(verb, "grace")) {
		SEND(s, c, WIRE_OP_PING, wire_ping_request, { (int32_t)golden_number(first) });
	} else if (rt_slice_is(verb, "get")) {
		SEND(s, c, WIRE_OP_GET_DATA, wire_path_watch_request,
			{ first, golden_flag(l, "watch") });
	} else if (rt_slice_is(verb, "create")) {
		create(s, c, (struct wire_create_request){ .path = first }, second,
			golden_word(l, 4));
	} else if (rt_slice_is(verb, "auth")) {
		SEND(s, c, WIRE_OP_AUTH, wire_auth_packet,
			{ .scheme = first, .credential = second });
	} else if (rt_slice_is(verb, "sasl")) {
		SEND(s, c, WIRE_OP_SASL, wire_sasl_request, { first });
	} else if (rt_slice_is(verb, "who")) {
		SEND(s, c, WIRE_OP_WHO_AM_I, wire_who_am_i_request, { true });
	} else if (rt_slice_is(verb, "monitor")) {
		const struct srv_word word = { conn_token(c->link->conn), "dump" };
		rt_buf_str(
			s->out, srv_word_may_monitor(s->shard, node_state(s->server->node), &word)
					? "allowed\n"
					: "refused\n");
	} else {
		golden_bad("unknown command", verb);
	}
}

static void run_line(struct scenario *s, const struct golden_line *l)
{
	struct rt_slice verb = golden_word(l, 0);
	struct inproc *p = s->server;
	if (rt_slice_is(verb, "configure")) {
		s->shard->config.auth = (struct srv_auth_policy){
			.required_schemes = keep(s->required, golden_option(l, "required")),
			.ensemble_names = keep(s->names, golden_option(l, "names")),
			.sasl = golden_flag(l, "sasl"),
			.keep_failed_sasl = golden_flag(l, "keep-failed-sasl"),
			.release = release_login
		};
		s->shard->config.identity_bytes =
			(uint32_t)option(l, "identity-bytes", LIMIT_IDENTITY_BYTES);
		p->given.session_floor_ms = option(l, "floor", 0);
		p->budget.sessions = golden_flag(l, "full") ? 0 : UINT64_MAX;
	} else if (rt_slice_is(verb, "policy") || rt_slice_is(verb, "accounts")) {
		write_as_super_user(
			s, rt_slice_is(verb, "policy") ? POLICY_PATH : ACCOUNTS_PATH, l);
	} else if (rt_slice_is(verb, "accept") || rt_slice_is(verb, "refuse")) {
		answer_login(s, l, rt_slice_is(verb, "accept"));
	} else if (rt_slice_is(verb, "leader")) {
		p->leaderless = !golden_flag(l, "present");
		p->contact_ms = !p->leaderless           ? INT64_MAX
				: golden_flag(l, "lost") ? p->now_ms
							 : -1;
		p->may_read = golden_flag(l, "readers");
		p->given.election_ms = option(l, "election", 0);
	} else if (rt_slice_is(verb, "level")) {
		s->shard->level = (uint8_t)golden_number(golden_word(l, 1));
	} else if (rt_slice_is(verb, "time")) {
		inproc_live(p, golden_number(golden_word(l, 1)));
	} else if (rt_slice_is(verb, "connections")) {
		srv_each_conn(s->shard, p->wall_ms, show_connection, s);
	} else {
		run_client(s, l, verb);
	}
}

static void run(void *arg, const struct golden_command *command, struct rt_buf *out)
{
	struct scenario *s = arg;
	s->out = out;
	for (size_t i = 0; i < command->count; i++)
		run_line(s, &command->lines[i]);
	inproc_settle(s->server);
	for (int i = 0; i < CLIENTS; i++)
		if (s->clients[i].link != NULL)
			show_client(out, &s->clients[i], 'a' + i);
	show_counters(s);
}

static void *begin(void)
{
	struct scenario *s = rt_calloc(1, sizeof *s);
	rt_buf_init(&s->body, SIZE_MAX);
	s->server = inproc_new(&(struct inproc_config){ .seed = 1,
		.keep_asks = true,
		.audit = { on_audit, s },
		.message = on_message,
		.arg = s });
	s->shard = s->server->shards[0];
	s->shard->digest_names.is_nameless = is_nameless;
	return s;
}

static void end(void *arg)
{
	struct scenario *s = arg;
	inproc_free(s->server);
	rt_buf_done(&s->body);
	rt_free(s);
}

int main(int argc, char **argv)
{
	static const struct golden_handler handler = { begin, run, end };
	return golden_main(argc, argv, &handler);
}
