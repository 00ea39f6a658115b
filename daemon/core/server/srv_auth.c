/* Logins as a connection sees them: addauth and SASL requests, and the rule that one must come first.
 *
 * A request that the driver has to check stays at the head of the input until it is answered, so it
 * counts against the client's memory and everything behind it waits. */
#include "daemon/core/server/srv_int.h"
#include "daemon/core/server/srv_withheld.h"

/* Whether a list, separated by commas and optional blanks, contains the word. */
static bool list_contains(const char *list, struct rt_slice word)
{
	while (*list != '\0') {
		list += strspn(list, " \t");
		size_t span = strcspn(list, ","), len = span;
		while (len > 0 && (list[len - 1] == ' ' || list[len - 1] == '\t'))
			len--;
		if (len > 0 && rt_slice_eq(rt_slice_of(list, len), word))
			return true;
		list += span + (list[span] == ',');
	}
	return false;
}

bool conn_has_scheme_among(const struct srv_conn *c, const char *schemes)
{
	struct rt_reader r = rt_reader_of_vec(conn_identities(c));
	struct disk_identity who;
	while (rt_left(&r) > 0 && disk_identity_decode(&r, &who) == 0)
		if (list_contains(schemes, who.scheme))
			return true;
	return false;
}

bool srv_conn_is_super(const struct srv *s, const struct srv_conn *c)
{
	return caller_under(s->policy, conn_identities(c)).is_super;
}

/* Whether a port acts in the server's name. A caller who is the super user also has the login that made it so. */
static bool is_server_itself(const struct srv_conn *c)
{
	struct rt_reader r = rt_reader_of_vec(conn_identities(c));
	for (struct disk_identity who; rt_left(&r) > 0 && disk_identity_decode(&r, &who) == 0;)
		if (who.id.len > 0 && !rt_slice_is(who.scheme, "ip")) /* markers have no id */
			return false;
	return c->for_caller && caller_of(conn_identities(c)).is_super;
}

bool auth_is_missing(const struct srv *s, struct srv_conn *c, int32_t op)
{
	const char *required = s->config.auth.required_schemes;
	if (required == NULL || c->auth.logged_in || op_def(op)->route == OP_ROUTE_LOGIN)
		return false;
	/* An account's login is a digest login too, and the super user needs no account. */
	c->auth.logged_in = conn_has_scheme_among(c, required) || is_server_itself(c) ||
			    (list_contains(required, rt_slice_str("digest")) &&
				    conn_has_scheme_among(c, ACCOUNT_SCHEME));
	/* An administrator may cease to be one, so this is not remembered. */
	return !c->auth.logged_in && !(list_contains(required, rt_slice_str(ACCOUNT_SCHEME)) &&
					     conn_caller(s, c)->is_super);
}

/* Despite the error's name, ZooKeeper closes only the connection and lets the session time out. */
void auth_refuse_request(struct srv *s, struct srv_conn *c, const struct wire_request_header *h)
{
	s->stats.auth_missing++;
	conn_audit_denied(s, c, "login_required", (struct rt_slice){ 0 }, false);
	conn_notice(s, c, "connection closed: request before the required login; opcode", h->op,
		NOTICE_WARN);
	reply_begin(s, c, h->xid, 0, ZK_SESSION_CLOSED_REQUIRE_SASL_AUTH, 0);
	conn_finish(s, c);
}

/* Fills in what the request's body says; false if it does not decode. */
static bool decode_login(int32_t op, struct rt_reader *body, struct srv_auth *ret)
{
	struct wire_auth_packet packet;
	struct wire_sasl_request step;
	ret->sasl = op == WIRE_OP_SASL;
	if (ret->sasl) {
		if (wire_sasl_request_decode(body, &step) != 0)
			return false;
		ret->scheme = rt_slice_str("sasl");
		ret->credential = step.token;
		return true;
	}
	if (wire_auth_packet_decode(body, &packet) != 0 || packet.scheme.p == NULL)
		return false;
	ret->scheme = packet.scheme;
	ret->credential = packet.credential;
	return true;
}

/* A wrong name gets no answer: an error would be fatal to the client, which should try its next server. */
static void check_ensemble_name(
	struct srv *s, struct srv_conn *c, int32_t xid, struct rt_slice name)
{
	const char *names = s->config.auth.ensemble_names;
	if (name.len == 0 || *names == '\0' || list_contains(names, name)) {
		reply_begin(s, c, xid, 0, ZK_OK, 0);
		return;
	}
	s->stats.wrong_ensemble++;
	conn_notice(s, c, "connection closed: client expects another ensemble (ensembleAuthName)",
		0, NOTICE_WARN_BARE);
	conn_finish(s, c);
}

/* ZooKeeper's reply. The Java client reads a token even after an error, and reconnects for ever if there is none. */
static void decline_sasl(struct srv *s, struct srv_conn *c, int32_t xid)
{
	const struct wire_sasl_response no_token = { 0 };
	conn_notice(s, c,
		"SASL login not possible: java.security.auth.login.config is not set, and accounts do not "
		"work with SASL; for Kafka, use `pando cert issue` and `pando access bind`, as in "
		"docs/operate/security.md",
		0, NOTICE_WARN_BARE);
	struct rt_writer w = reply_begin(s, c, xid, 0, ZK_OK, wire_sasl_response_size(&no_token));
	wire_sasl_response_encode(&w, &no_token);
}

/* Whether the request after the one that is being served is a digest login. */
static bool another_login_follows(const struct srv_conn *c)
{
	struct rt_reader input = rt_reader_of(c->in.p + c->in_at, c->in.len - c->in_at);
	(void)rt_get_slice(&input);
	struct rt_slice frame = rt_get_slice(&input);
	struct rt_reader r = rt_reader_of(frame.p, frame.len);
	struct wire_request_header h;
	struct srv_auth next;
	return !input.bad && wire_request_header_decode(&r, &h) == 0 && h.op == WIRE_OP_AUTH &&
	       decode_login(h.op, &r, &next) && rt_slice_is(next.scheme, "digest");
}

/* YARN adds a login of its own making to the configured one, and Java's client sends them in reverse order. The last
 * of such a run has to be an account's, or the connection ends before any request is served. A watch could
 * fire meanwhile, so there must be none. */
static bool is_beside_account(const struct srv *s, const struct srv_conn *c)
{
	return !c->for_caller &&
	       (conn_has_scheme_among(c, ACCOUNT_SCHEME) ||
		       (accounts_are_required(s->accounts) && c->watches.count == 0 &&
			       c->renew.renewal == NULL && another_login_follows(c)));
}

/* Whether its client is repeating the logins of an earlier connection: see U2 in srv_accounts.c. */
static bool is_resuming(const struct srv *s, const struct srv_conn *c)
{
	return s->accounts != NULL && c->generation > 1 && !c->renew.asked;
}

/* Refuses a login for good. The caller has made sure that this member's accounts are up to date. */
static void refuse_login(struct srv *s, struct srv_conn *c, int32_t xid)
{
	if (is_resuming(s, c)) {
		accounts_end_session(s, c);
	} else {
		reply_begin(s, c, xid, 0, ZK_AUTH_FAILED, 0);
		conn_finish(s, c);
	}
}

enum served auth_serve(struct srv *s, struct srv_conn *c, const struct wire_request_header *h,
	struct rt_reader *body)
{
	struct srv_auth login;
	if (!decode_login(h->op, body, &login)) {
		request_note_undecodable(s, c, h->op);
		reply_error(s, c, h->xid, h->op, ZK_MARSHALLING_ERROR);
	} else if (login.sasl && !s->config.auth.sasl) {
		decline_sasl(s, c, h->xid);
	} else if (rt_slice_is(login.scheme, "ensemble") && s->config.auth.ensemble_names != NULL) {
		check_ensemble_name(s, c, h->xid, login.credential);
	} else if (rt_slice_is(login.scheme, "x509") && conn_has_scheme_among(c, "x509")) {
		reply_begin(s, c, h->xid, 0, ZK_OK, 0); /* the TLS handshake has proved it */
	} else if (!s->policy_known) {
		return WAIT_VIEW;
	} else if (c->auth.doubted &&
		   !sync_passed(s, c, 4 + (size_t)rt_load32(c->in.p + c->in_at))) {
		return WAIT_BARRIER;
	} else if (c->auth.doubted && c->auth.accounts_number == s->accounts_number &&
		   c->auth.is_beside_account == is_beside_account(s, c)) {
		refuse_login(s, c, h->xid);
	} else {
		/* It may be in only one list: S1 in srv_conn.c. */
		ASSERT(c->phase == CONN_OPEN && rt_list_empty(&c->ready));
		c->auth.header = *h;
		c->phase = CONN_AUTH;
		rt_list_append(&s->want_login, &c->ready);
		return WAIT_ANSWER;
	}
	conn_note_latency(s, c, s->now_ms);
	return SERVED;
}

struct srv_message *auth_take_login(struct srv *s)
{
	struct srv_message *m = srv_message_new(SRV_LOGIN, s->config.shard);
	struct srv_conn *c = rt_list_entry(s->want_login.next, struct srv_conn, ready);
	rt_list_remove(&c->ready);
	ASSERT(c->phase == CONN_AUTH);
	const uint8_t *frame = c->in.p + c->in_at;
	struct rt_reader body = rt_reader_of(frame + 4 + WIRE_REQUEST_HEADER_BYTES,
		rt_load32(frame) - WIRE_REQUEST_HEADER_BYTES);
	m->auth = (struct srv_auth){ .conn = conn_token(c),
		.peer = &c->peer,
		.state = c->auth.state,
		.accounts = s->accounts,
		.is_of_caller = c->for_caller,
		.is_beside_account = is_beside_account(s, c) };
	c->auth.is_beside_account = m->auth.is_beside_account;
	c->auth.accounts_number = s->accounts_number;
	bool decoded = decode_login(c->auth.header.op, &body, &m->auth);
	ASSERT(decoded); /* auth_serve has seen it */
	return m;
}

void srv_auth_set_state(struct srv *s, uint64_t conn, void *state)
{
	struct srv_conn *c = conn_by_token(s, conn);
	ASSERT(c != NULL);
	c->auth.state = state;
}

/* The connection, unless it has ended since it asked. */
static struct srv_conn *asker(const struct srv *s, uint64_t conn)
{
	struct srv_conn *c = conn_by_token(s, conn);
	return c != NULL && c->phase == CONN_AUTH ? c : NULL;
}

bool srv_auth_add(struct srv *s, uint64_t conn, struct rt_slice scheme, struct rt_slice id)
{
	struct srv_conn *c = asker(s, conn);
	if (c != NULL)
		withheld_identity_added(s, c);
	if (c == NULL || conn_add_identity(c, scheme, id))
		return true;
	s->stats.identities_refused++;
	return false;
}

void srv_auth_count(struct srv *s, bool failed, bool delayed)
{
	s->stats.auth_failed += failed;
	s->stats.auth_delayed += delayed;
}

/* As in ZooKeeper, the reply has zxid 0, and a refusal ends the connection but not the session. */
static void answer(
	struct srv *s, struct srv_conn *c, int32_t err, const struct wire_sasl_response *step)
{
	ASSERT(c->writes.count == 0); /* no reply is overtaken */
	c->phase = CONN_OPEN;
	c->auth.doubted = false;
	conn_served(s, c, &c->auth.header);
	conn_note_latency(s, c, s->now_ms);
	if (err == ZK_OK && !limits_admit_login(s, c))
		return;
	if (err == ZK_OK) {
		accounts_record_logins(s, c);
		renew_identified(c);
	}
	struct rt_writer w = reply_begin(
		s, c, c->auth.header.xid, 0, err, step != NULL ? wire_sasl_response_size(step) : 0);
	if (step != NULL)
		wire_sasl_response_encode(&w, step);
	if (err != ZK_OK)
		conn_finish(s, c);
}

void srv_auth_answer(struct srv *s, uint64_t conn, bool accepted)
{
	struct srv_conn *c = asker(s, conn);
	if (c == NULL)
		return;
	if (!accepted && is_resuming(s, c) && c->auth.doubted) {
		accounts_end_session(s, c);
		return;
	}
	if (!accepted && is_resuming(s, c) && s->given.serves != SRV_ALL) {
		conn_finish(s, c); /* a member with a leader has to decide */
		return;
	}
	if (accepted || s->accounts == NULL || c->auth.doubted || c->read_only ||
		s->given.serves != SRV_ALL) {
		answer(s, c, accepted ? ZK_OK : ZK_AUTH_FAILED, NULL);
		return;
	}
	/* The password may be newer than this member's accounts, and clients take a refusal as final. */
	c->auth.doubted = true;
	c->phase = CONN_OPEN;
	conn_mark_ready(s, c);
}

void srv_auth_accept_with_token(struct srv *s, uint64_t conn, struct rt_slice token)
{
	struct srv_conn *c = asker(s, conn);
	if (c != NULL)
		answer(s, c, ZK_OK, c->for_caller ? &(struct wire_sasl_response){ token } : NULL);
}

void srv_sasl_answer(struct srv *s, uint64_t conn, bool accepted, struct rt_slice token)
{
	const struct srv_auth_policy *policy = &s->config.auth;
	struct srv_conn *c = asker(s, conn);
	if (c == NULL)
		return;
	bool required = policy->required_schemes != NULL &&
			list_contains(policy->required_schemes, rt_slice_str("sasl"));
	int32_t err = ZK_OK;
	if (!accepted && required)
		err = ZK_SESSION_CLOSED_REQUIRE_SASL_AUTH;
	else if (!accepted && !policy->keep_failed_sasl)
		err = ZK_AUTH_FAILED;
	struct wire_sasl_response step = { .token = accepted ? token : (struct rt_slice){ 0 } };
	answer(s, c, err, &step);
}
