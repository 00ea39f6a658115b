/* Accounts in a shard: the identities that a login gets, and its end when they change.
 *
 * The shard's accounts follow the feed, as its policy does. So a revoked connection is closed before it can learn of
 * anything that was written after the revocation. Apply ends its session: see state_logins.c.
 *
 * U1  every digest login of a connection that is not FINISHED would get the same identities again now
 * U2  a session is not told that its login has failed once it may hold a lock. Java's client stops then, and Curator
 *     goes on believing that it is connected. The session is terminated instead, which every client understands */
#include "daemon/core/server/srv_int.h"
#include "daemon/core/server/srv_withheld.h"

#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"

enum login_kind {
	LOGIN_ACCOUNT,
	LOGIN_OWN_DIGEST,  /* of an account's password */
	LOGIN_CERTIFICATE, /* its key is the subject */
	LOGIN_UNCHECKED,
	LOGIN_BESIDE_ACCOUNT, /* unchecked too */
};

struct conn_login {
	struct conn_login *next;
	enum login_kind kind;
	uint64_t map_hash; /* of its account */
	uint32_t len;
	/* The hash of an account's password or token; otherwise a digest id. */
	uint8_t key[] __attribute__((counted_by(len)));
};

/* Records a login; false if it is known already. DISK_SESSION_LOGINS and the identities bound their number. */
static bool remember(
	struct srv_conn *c, enum login_kind kind, struct rt_slice key, uint64_t map_hash)
{
	for (const struct conn_login *l = c->auth.logins; l != NULL; l = l->next)
		if (rt_slice_eq(rt_slice_of(l->key, l->len), key))
			return false;
	struct conn_login *login = rt_alloc(sizeof *login + key.len);
	*login = (struct conn_login){
		.next = c->auth.logins, .kind = kind, .map_hash = map_hash, .len = key.len
	};
	memcpy(login->key, key.p, key.len);
	c->auth.logins = login;
	return true;
}

static bool has_space_for(const struct srv_conn *c, struct rt_slice hash)
{
	uint32_t others = 0;
	for (const struct conn_login *l = c->auth.logins; l != NULL; l = l->next)
		others += l->kind == LOGIN_ACCOUNT &&
			  !rt_slice_eq(rt_slice_of(l->key, l->len), hash);
	return others < DISK_SESSION_LOGINS;
}

void accounts_conn_done(struct srv_conn *c)
{
	for (struct conn_login *login; (login = c->auth.logins) != NULL;) {
		c->auth.logins = login->next;
		rt_free(login);
	}
}

static bool add_identities(struct srv *s, struct srv_conn *c, const struct account_entry *account)
{
	struct rt_buf id;
	rt_buf_init(&id, SIZE_MAX);
	account_put_id(&id, account);
	withheld_identity_added(s, c);
	bool fits = conn_add_identity(c, rt_slice_str(ACCOUNT_SCHEME), rt_slice_of(id.p, id.len));
	rt_buf_done(&id);
	for (const struct account_entry *e = account; fits && e < account->end; e++)
		if (e->kind == ACCOUNT_MAP)
			fits = conn_add_identity(c, rt_slice_str("digest"), e->key);
	s->stats.identities_refused += !fits;
	return fits;
}

/* Solr and others put this identity into their ACLs. Its unsalted hash goes into the log with every write, so the
 * ports' callers, who make no such ACLs, do without. So does a connection that has no space for it. */
static void add_own_digest(const struct srv *s, struct srv_conn *c, struct rt_slice digest_id)
{
	if (c->for_caller || accounts_find(s->accounts, ACCOUNT_MAP, digest_id) != NULL)
		return;
	AUTO(rt_buf_done) struct rt_buf marker = { .max = SIZE_MAX };
	rt_buf_str(&marker, CALLER_OWN_DIGEST);
	rt_buf_slice(&marker, digest_id);
	if (conn_add_identity(c, rt_slice_of(marker.p, marker.len), rt_slice_str("")))
		remember(c, LOGIN_OWN_DIGEST, digest_id, 0);
}

enum srv_login srv_auth_add_account(
	struct srv *s, uint64_t conn, struct rt_slice hash, struct rt_slice digest_id)
{
	const struct account_entry *entry = accounts_find(s->accounts, ACCOUNT_TOKEN, hash);
	struct srv_conn *c = conn_by_token(s, conn);
	if (entry == NULL)
		return SRV_LOGIN_REVOKED;
	if (c == NULL || c->phase != CONN_AUTH) /* it has ended since it asked */
		return SRV_LOGIN_ADDED;
	if (!has_space_for(c, hash) || !add_identities(s, c, entry->account))
		return SRV_LOGIN_TOO_MANY;
	c->auth.has_new_login |= remember(c, LOGIN_ACCOUNT, hash, entry->account->map_hash);
	add_own_digest(s, c, digest_id);
	return SRV_LOGIN_ADDED;
}

void accounts_log_in_certificate(struct srv *s, struct srv_conn *c)
{
	if (!c->peer.logs_in_by_certificate)
		return;
	struct rt_reader r = rt_reader_of_vec(conn_identities(c));
	for (struct disk_identity who; rt_left(&r) > 0 && disk_identity_decode(&r, &who) == 0;) {
		if (!rt_slice_is(who.scheme, "x509"))
			continue;
		const struct account_entry *account = accounts_find_subject(s->accounts, who.id);
		/* An identity that does not fit only leaves the caller with fewer rights. */
		if (account != NULL && remember(c, LOGIN_CERTIFICATE, who.id, account->map_hash))
			(void)add_identities(s, c, account);
		return;
	}
}

static bool admits(const struct srv *s, enum login_kind kind, struct rt_slice digest_id)
{
	if (kind == LOGIN_OWN_DIGEST)
		return accounts_find(s->accounts, ACCOUNT_MAP, digest_id) == NULL;
	return kind == LOGIN_BESIDE_ACCOUNT ? !accounts_reserve(s->accounts, digest_id)
					    : accounts_admit_unchecked(s->accounts, digest_id);
}

enum srv_login srv_auth_add_unchecked(struct srv *s, uint64_t conn, struct rt_slice digest_id)
{
	struct srv_conn *c = conn_by_token(s, conn);
	enum login_kind kind = c != NULL && c->auth.is_beside_account ? LOGIN_BESIDE_ACCOUNT
								      : LOGIN_UNCHECKED;
	if (!admits(s, kind, digest_id))
		return SRV_LOGIN_REVOKED;
	if (!srv_auth_add(s, conn, rt_slice_str("digest"), digest_id))
		return SRV_LOGIN_TOO_MANY;
	if (c != NULL)
		remember(c, kind, digest_id, 0);
	return SRV_LOGIN_ADDED;
}

bool accounts_would_admit(const struct srv *s, const struct srv_conn *c)
{
	if (s->accounts == NULL ||
		(c->auth.logins != NULL && !conn_has_scheme_among(c, ACCOUNT_SCHEME)))
		return false;
	struct access_caller who = caller_under(s->policy, conn_identities(c));
	return who.is_super || who.named_rights != 0 ||
	       access_reaches(s->policy, conn_identities(c), rt_slice_str("/"));
}

struct rt_vec accounts_plain_identities(const struct srv_conn *c, struct rt_buf *room)
{
	int32_t count = 0;
	struct rt_reader r = rt_reader_of_vec(conn_identities(c));
	const uint8_t *from = r.p;
	for (struct disk_identity who; rt_left(&r) > 0 && disk_identity_decode(&r, &who) == 0;
		from = r.p) {
		if (caller_is_own_digest(who.scheme))
			continue;
		rt_buf_put(room, from, (size_t)(r.p - from));
		count++;
	}
	return (struct rt_vec){ room->p, (uint32_t)room->len, count };
}

struct rt_vec accounts_owner_identities(const struct srv_conn *c, struct rt_buf *room)
{
	int32_t count = 0;
	struct rt_reader r = rt_reader_of_vec(conn_identities(c));
	for (struct disk_identity who; rt_left(&r) > 0 && disk_identity_decode(&r, &who) == 0;) {
		if (!caller_is_owner_scheme(who.scheme))
			continue;
		RT_APPEND(room, disk_identity, &who);
		count++;
	}
	return (struct rt_vec){ room->p, (uint32_t)room->len, count };
}

void accounts_put_logins(const struct srv_conn *c, struct rt_buf *out)
{
	for (const struct conn_login *l = c->auth.logins; l != NULL; l = l->next)
		if (l->kind == LOGIN_ACCOUNT)
			rt_buf_put(out, l->key, l->len);
}

static bool can_propose_logins(const struct srv *s, const struct srv_conn *c)
{
	return c->phase != CONN_CLOSING && c->session_id != 0 &&
	       conn_by_session(s, c->session_id) == c;
}

/* Nobody waits for the entry. It takes a write's number, so no later write is applied without it. */
static void propose_logins(struct srv *s, struct srv_conn *c, struct disk_entry_logins logins)
{
	AUTO(rt_buf_done) struct rt_buf hashes = { .max = SIZE_MAX };
	AUTO(rt_buf_done) struct rt_buf identities = { .max = SIZE_MAX };
	accounts_put_logins(c, &hashes);
	logins.hashes = rt_slice_of(hashes.p, hashes.len);
	struct disk_entry_request e = { .session_id = c->session_id,
		.generation = c->generation,
		.number = ++c->writes.number,
		.identities = accounts_plain_identities(c, &identities),
		.op = WIRE_OP_AUTH };
	struct rt_writer w = propose_begin(s, NO_CONN, DISK_ENTRY_KIND_REQUEST,
		disk_entry_request_size(&e) + disk_entry_logins_size(&logins));
	disk_entry_request_encode(&w, &e);
	disk_entry_logins_encode(&w, &logins);
	c->auth.has_new_login = false;
	c->auth.entries++;
}

void accounts_record_logins(struct srv *s, struct srv_conn *c)
{
	AUTO(rt_buf_done) struct rt_buf room = { .max = SIZE_MAX };
	int32_t count = accounts_owner_identities(c, &room).count;
	/* A password that is no account's takes a session from its owner; see add_owner in state_logins.c. */
	count += count > 0 && conn_has_scheme_among(c, "digest") &&
		 !conn_has_scheme_among(c, ACCOUNT_SCHEME) &&
		 !conn_has_scheme_among(c, POLICY_SUPER);
	/* A session that has only the super user's password belongs to administrators without an entry. */
	c->auth.has_new_login |= count != c->auth.owner_count &&
				 (count > 1 || !conn_has_scheme_among(c, POLICY_SUPER));
	c->auth.owner_count = count;
	if (c->auth.has_new_login && can_propose_logins(s, c))
		propose_logins(s, c, (struct disk_entry_logins){ 0 });
}

/* Terminates the session (U2). Apply cannot do that by itself if the login was no account's, or was never recorded. */
void accounts_end_session(struct srv *s, struct srv_conn *c)
{
	if (can_propose_logins(s, c)) {
		conn_notice(s, c, "session ended: its login is no longer valid; session",
			c->session_id, NOTICE_WARN_HEX);
		propose_logins(s, c, (struct disk_entry_logins){ .is_refused = true });
	}
	conn_finish(s, c);
}

/* Curator's recipes ignore the error, and would go on without the node and its watch. After a mere disconnect they ask
 * for the same again, so the client would never work, but keep its locks. The session expires after its timeout and
 * not at once, because the client may not hear of this. */
void conn_end_for_watches(struct srv *s, struct srv_conn *c)
{
	ASSERT(c->refused_by != NULL);
	if (can_propose_logins(s, c)) {
		conn_notice(s, c, "session ended: a limit has refused its watches; session",
			c->session_id, NOTICE_WARN_HEX);
		propose_logins(s, c,
			(struct disk_entry_logins){
				.is_refused = true, .has_lacks_watch = true, .lacks_watch = true });
	}
	conn_finish(s, c);
}

/* A client whose identities have only changed logs in again. A port is told of a revocation at once, unless it would
 * mistake that for the refusal of a write that may yet be applied. */
static void end_login(struct srv *s, struct srv_conn *c, bool is_revoked)
{
	conn_notice(s, c, "connection closed: its login has been revoked or changed", 0,
		NOTICE_WARN_BARE);
	if (is_revoked && c->for_caller && c->phase == CONN_OPEN && c->writes.count == 0)
		reply_begin(s, c, WIRE_XID_AUTH, 0, ZK_AUTH_FAILED, 0);
	conn_finish(s, c);
}

/* U1 */
static void review(struct srv *s, struct srv_conn *c)
{
	bool is_revoked = false, has_changed = false;
	for (const struct conn_login *l = c->auth.logins; l != NULL; l = l->next) {
		struct rt_slice key = rt_slice_of(l->key, l->len);
		if (l->kind == LOGIN_ACCOUNT) {
			const struct account_entry *entry =
				accounts_find(s->accounts, ACCOUNT_TOKEN, key);
			is_revoked |= entry == NULL;
			has_changed |= entry == NULL || entry->account->map_hash != l->map_hash;
		} else if (l->kind == LOGIN_CERTIFICATE) {
			const struct account_entry *account =
				accounts_find_subject(s->accounts, key);
			has_changed |= account == NULL || account->map_hash != l->map_hash;
		} else {
			/* The login's password may be that of the new account. */
			has_changed |= !admits(s, l->kind, key);
		}
	}
	if (has_changed && c->phase != CONN_FINISHED)
		end_login(s, c, is_revoked);
	else
		accounts_log_in_certificate(s, c);
}

void accounts_set(struct srv *s, struct rt_slice text)
{
	if (text.p == NULL && s->accounts == NULL)
		return;
	accounts_free(s->accounts);
	s->accounts = text.p != NULL ? accounts_parse(text, NULL) : NULL;
	ASSERT(text.p == NULL || s->accounts != NULL); /* apply has parsed the same */
	s->accounts_number++;
	for (uint32_t i = 0; i < s->conn_cap; i++)
		if (s->conns[i] != NULL)
			review(s, s->conns[i]);
}
