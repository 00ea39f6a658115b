/* Accounts in a shard: the identities that a login gets, and its end when they change.
 *
 * The shard's accounts follow the feed, as its policy does. So a revoked connection is closed before it can learn of
 * anything that was written after the revocation.
 *
 * U1  every digest login of a connection that is not FINISHED would get the same identities again now */
#include "daemon/core/server/srv_int.h"

#include "schema/runtime/rt_mem.h"

struct conn_login {
	struct conn_login *next;
	bool is_checked;
	uint64_t map_hash; /* of its account */
	uint32_t len;
	uint8_t key[]; /* the hash of its password or token; the digest id of an unchecked one */
};

/* Their number is bounded by the accounts' size, and by that of the connection's identities. */
static void remember(struct srv_conn *c, struct rt_slice key, const struct account_entry *account)
{
	for (const struct conn_login *l = c->logins; l != NULL; l = l->next)
		if (rt_slice_eq(rt_slice_of(l->key, l->len), key))
			return;
	struct conn_login *login = rt_alloc(sizeof *login + key.len);
	*login = (struct conn_login){ .next = c->logins,
		.is_checked = account != NULL,
		.map_hash = account != NULL ? account->map_hash : 0,
		.len = key.len };
	memcpy(login->key, key.p, key.len);
	c->logins = login;
}

void accounts_conn_done(struct srv_conn *c)
{
	for (struct conn_login *login; (login = c->logins) != NULL;) {
		c->logins = login->next;
		rt_free(login);
	}
}

static bool add_identities(struct srv *s, uint64_t conn, const struct account_entry *account)
{
	struct rt_buf id;
	rt_buf_init(&id, SIZE_MAX);
	account_put_id(&id, account);
	bool fits = srv_auth_add(s, conn, rt_slice_str(ACCOUNT_SCHEME), rt_slice_of(id.p, id.len));
	rt_buf_done(&id);
	for (const struct account_entry *e = account; fits && e < account->end; e++)
		if (e->kind == ACCOUNT_MAP)
			fits = srv_auth_add(s, conn, rt_slice_str("digest"), e->key);
	return fits;
}

enum srv_login srv_auth_add_account(struct srv *s, uint64_t conn, struct rt_slice hash)
{
	const struct account_entry *entry = accounts_find(s->accounts, ACCOUNT_TOKEN, hash);
	struct srv_conn *c = conn_by_token(s, conn);
	if (entry == NULL)
		return SRV_LOGIN_REVOKED;
	if (!add_identities(s, conn, entry->account))
		return SRV_LOGIN_TOO_MANY;
	if (c != NULL)
		remember(c, hash, entry->account);
	return SRV_LOGIN_ADDED;
}

enum srv_login srv_auth_add_unchecked(struct srv *s, uint64_t conn, struct rt_slice digest_id)
{
	struct srv_conn *c = conn_by_token(s, conn);
	if (!accounts_admit_unchecked(s->accounts, digest_id))
		return SRV_LOGIN_REVOKED;
	if (!srv_auth_add(s, conn, rt_slice_str("digest"), digest_id))
		return SRV_LOGIN_TOO_MANY;
	if (c != NULL)
		remember(c, digest_id, NULL);
	return SRV_LOGIN_ADDED;
}

/* A client that loses its connection logs in again, and learns then whether it still may. A port is told at once,
 * unless it would take that for the refusal of a write that may yet be applied. */
static void end_login(struct srv *s, struct srv_conn *c, bool is_revoked)
{
	conn_notice(s, c, "connection closed: its login has been revoked or changed", 0,
		NOTICE_WARN_BARE);
	if (is_revoked && c->for_caller && c->phase == CONN_OPEN && c->writes_count == 0)
		reply_begin(s, c, WIRE_XID_AUTH, 0, ZK_AUTH_FAILED, 0);
	conn_finish(s, c);
}

/* U1 */
static void review(struct srv *s, struct srv_conn *c)
{
	for (const struct conn_login *l = c->logins; l != NULL && c->phase != CONN_FINISHED;
		l = l->next) {
		struct rt_slice key = rt_slice_of(l->key, l->len);
		if (l->is_checked) {
			const struct account_entry *entry =
				accounts_find(s->accounts, ACCOUNT_TOKEN, key);
			if (entry == NULL || entry->account->map_hash != l->map_hash)
				end_login(s, c, entry == NULL);
		} else if (!accounts_admit_unchecked(s->accounts, key)) {
			end_login(s, c, false); /* its password may be the new account's */
		}
	}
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
