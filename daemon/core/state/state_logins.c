/* The passwords and tokens with which each session has logged in, so that a revocation ends the session wherever its
 * client is. A session without an account has none.
 *
 * Logins are the hashes by which the accounts know those credentials, one after the other. A session also keeps every
 * account, certificate and SASL identity that it has ever had: its owner. session_logins.h has the layout of both.
 *
 * L1  every login of a session that is not terminated is among the accounts */
#include "daemon/core/state/state_int.h"

#include "daemon/base/session_logins.h"
#include "schema/runtime/rt_auto.h"

/* Enough for any identity that a role can be bound to, and an account. */
#define OWNER_BYTES_MAX 1280u
#define LOGINS_BYTES_MAX (DISK_SESSION_LOGINS * ACCOUNT_HASH_CHARS)

static struct session_logins logins_of(const struct session *x)
{
	return session_logins_of(rt_blob_slice(x->logins));
}

static struct rt_slice login_at(struct rt_slice logins, uint32_t offset)
{
	return rt_slice_of(logins.p + offset, ACCOUNT_HASH_CHARS);
}

/* NULL if that login has been revoked. */
static const struct account_entry *account_of(const struct state *s, struct rt_slice login)
{
	const struct account_entry *entry = accounts_find(s->accounts, ACCOUNT_TOKEN, login);
	return entry != NULL ? entry->account : NULL;
}

static bool has_account(
	const struct state *s, struct rt_slice logins, const struct account_entry *account)
{
	for (uint32_t at = 0; at < logins.len; at += ACCOUNT_HASH_CHARS)
		if (account_of(s, login_at(logins, at)) == account)
			return true;
	return false;
}

static bool has_revoked(const struct state *s, struct rt_slice logins)
{
	return has_account(s, logins, NULL);
}

static bool hashes_are_well_formed(struct rt_slice hashes)
{
	return hashes.len % ACCOUNT_HASH_CHARS == 0 && hashes.len <= LOGINS_BYTES_MAX;
}

bool logins_are_well_formed(struct rt_slice logins)
{
	struct session_logins parts = session_logins_of(logins);
	struct rt_reader r = rt_reader_of(parts.owner.p, parts.owner.len);
	for (struct wire_acl a; rt_left(&r) > 0;)
		if (wire_acl_decode(&r, &a) != 0)
			return false;
	return hashes_are_well_formed(parts.hashes) && parts.owner.len <= OWNER_BYTES_MAX;
}

struct rt_slice logins_account(const struct state *s, const struct session *x)
{
	struct rt_slice logins = logins_of(x).hashes;
	const struct account_entry *account = logins.len > 0 ? account_of(s, login_at(logins, 0))
							     : NULL;
	return account != NULL ? account->key : rt_slice_str("");
}

bool logins_have_old_password(const struct state *s, const struct session *x)
{
	struct rt_slice logins = logins_of(x).hashes;
	for (uint32_t at = 0; at < logins.len; at += ACCOUNT_HASH_CHARS)
		if (account_password_is_old(
			    accounts_find(s->accounts, ACCOUNT_TOKEN, login_at(logins, at))))
			return true;
	return false;
}

/* A session from before DISK_SESSION_OWNER_LEVEL is known only by its accounts. */
bool logins_are_owned_by(
	const struct state *s, const struct session *x, const struct access_caller *who)
{
	struct session_logins logins = logins_of(x);
	AUTO(rt_buf_done) struct rt_buf owner = { .max = SIZE_MAX };
	AUTO(rt_buf_done) struct rt_buf id = { .max = SIZE_MAX };
	rt_buf_slice(&owner, logins.owner);
	bool is_known = true;
	for (uint32_t at = 0; at < logins.hashes.len; at += ACCOUNT_HASH_CHARS) {
		const struct account_entry *account = account_of(s, login_at(logins.hashes, at));
		is_known &= account != NULL || logins.owner.len > 0;
		if (account == NULL)
			continue;
		rt_buf_clear(&id);
		account_put_id(&id, account);
		RT_PUT(&owner, wire_acl, 0, { rt_slice_str(ACCOUNT_SCHEME), rt_buf_view(&id) });
	}
	return is_known && access_owns(who, rt_buf_view(&owner));
}

/* The entry remains that of whoever sent it, since it may end many sessions. */
static void revoke_session(const struct op_context *c, struct session *x)
{
	int64_t sender = c->entry != NULL ? c->entry->session_id : 0;
	session_terminate(c, x);
	if (c->entry != NULL) {
		c->entry->session_id = sender;
		c->entry->revokes = true;
	}
}

static void set_logins(struct state *s, struct session *x, struct session_logins logins)
{
	AUTO(rt_buf_done) struct rt_buf all = { .max = SIZE_MAX };
	rt_buf_slice(&all, logins.hashes);
	if (logins.owner.len > 0)
		rt_buf_char(&all, SESSION_OWNER_MARK);
	rt_buf_slice(&all, logins.owner);
	s->digest -= digest_of_session(x);
	rt_blob_unref(x->logins);
	x->logins = rt_blob_new(rt_buf_view(&all));
	s->digest += digest_of_session(x);
	touch_session(s, x);
}

static bool owner_has(struct rt_slice owner, const struct wire_id *id)
{
	struct rt_reader r = rt_reader_of(owner.p, owner.len);
	for (struct wire_acl a; rt_left(&r) > 0 && wire_acl_decode(&r, &a) == 0;)
		if (rt_slice_eq(a.id.scheme, id->scheme) && rt_slice_eq(a.id.id, id->id))
			return true;
	return false;
}

/* The owner only ever gains identities. A session of the super user, or with too many, is left to administrators. So
 * is one with a password that is no account's, which may be all that tells apart the holders of one certificate. */
static void add_owner(const struct op_context *c, struct session *x, struct rt_vec identities)
{
	const struct wire_acl super = { 0, { rt_slice_str(POLICY_SUPER), rt_slice_str("") } };
	struct session_logins logins = logins_of(x);
	if (c->level < DISK_SESSION_OWNER_LEVEL || owner_has(logins.owner, &super.id))
		return;
	AUTO(rt_buf_done) struct rt_buf owner = { .max = SIZE_MAX };
	rt_buf_slice(&owner, logins.owner);
	bool is_super = false, has_digest = false, has_account = false;
	struct rt_reader r = rt_reader_of_vec(identities);
	for (struct disk_identity one; rt_left(&r) > 0 && disk_identity_decode(&r, &one) == 0;) {
		const struct wire_acl entry = { 0, { one.scheme, one.id } };
		if (caller_is_owner_scheme(one.scheme) &&
			!owner_has(rt_buf_view(&owner), &entry.id))
			RT_APPEND(&owner, wire_acl, &entry);
		is_super |= rt_slice_is(one.scheme, POLICY_SUPER);
		has_digest |= rt_slice_is(one.scheme, "digest");
		has_account |= rt_slice_is(one.scheme, ACCOUNT_SCHEME);
	}
	if (is_super || owner.len > OWNER_BYTES_MAX ||
		(owner.len > 0 && has_digest && !has_account)) {
		rt_buf_clear(&owner);
		RT_APPEND(&owner, wire_acl, &super);
	}
	if (!rt_slice_eq(rt_buf_view(&owner), logins.owner) && owner.len > 0)
		set_logins(c->s, x, (struct session_logins){ logins.hashes, rt_buf_view(&owner) });
}

/* New logins replace the earlier ones of the same accounts, so that a session outlasts a rotation. False if one has
 * been revoked, or there would be too many. */
static bool merge_logins(struct state *s, struct session *x, struct rt_slice logins)
{
	struct rt_slice earlier = logins_of(x).hashes;
	if (logins.len == 0 || rt_slice_eq(logins, earlier))
		return true; /* L1 */
	if (!hashes_are_well_formed(logins) || has_revoked(s, logins))
		return false;
	uint8_t merged[LOGINS_BYTES_MAX];
	struct rt_writer w = rt_writer_of(merged, sizeof merged);
	rt_put_bytes(&w, logins.p, logins.len);
	for (uint32_t at = 0; at < earlier.len; at += ACCOUNT_HASH_CHARS)
		if (!has_account(s, logins, account_of(s, login_at(earlier, at))))
			rt_put_bytes(&w, earlier.p + at, ACCOUNT_HASH_CHARS);
	if (!w.full)
		set_logins(s, x,
			(struct session_logins){
				rt_slice_of(merged, (size_t)(w.p - merged)), logins_of(x).owner });
	return !w.full;
}

static bool add_logins(const struct op_context *c, struct session *x, struct rt_slice logins)
{
	ASSERT(!session_is_terminated(x));
	if (c->level < DISK_REVOCATION_LEVEL || merge_logins(c->s, x, logins))
		return true;
	revoke_session(c, x);
	return false;
}

bool logins_of_handshake(const struct op_context *c, struct session *x, struct rt_reader rest)
{
	struct disk_entry_client client;
	struct disk_entry_logins logins;
	struct disk_entry_identities owner;
	if (disk_entry_client_decode(&rest, &client) != 0 ||
		disk_entry_logins_decode(&rest, &logins) != 0)
		return true;
	if (disk_entry_identities_decode(&rest, &owner) == 0)
		add_owner(c, x, owner.identities);
	return c->s->accounts == NULL || add_logins(c, x, logins.hashes);
}

bool logins_of_caller(const struct op_context *c, struct session *x)
{
	if (c->caller->is_named)
		add_owner(c, x, c->caller->identities);
	return c->caller->logins.len == 0 || add_logins(c, x, c->caller->logins);
}

void logins_apply(struct op_context *c, const struct disk_entry_request *q, struct rt_reader body)
{
	struct session *x = session_find(c->s, q->session_id);
	struct disk_entry_logins logins;
	if (x == NULL || session_is_terminated(x) || disk_entry_logins_decode(&body, &logins) != 0)
		return;
	/* A refusal counts whatever its generation, since the client may have resumed the session once more. */
	if (!logins.is_refused) {
		if (q->generation != x->generation || q->number != x->number + 1)
			return;
		session_set_number(c->s, x, q->number);
		add_owner(c, x, q->identities);
		if (merge_logins(c->s, x, logins.hashes))
			return;
	}
	c->session = x;
	op_set_caller(c, q->identities);
	provenance_request(c);
	revoke_session(c, x);
	provenance_result(c, WIRE_OP_PANDO_TERMINATE_SESSION, &(struct result){ 0 });
	if (logins.lacks_watch)
		provenance_cause(c, WIRE_CAUSE_WATCH_REFUSED);
}

static void review_session(void *arg, int64_t id, uint32_t generation, int32_t timeout_ms)
{
	const struct op_context *c = arg;
	struct session *x = session_find(c->s, id);
	if (!session_is_terminated(x) && has_revoked(c->s, logins_of(x).hashes))
		revoke_session(c, x);
}

static bool loses_credentials(const struct accounts *before, const struct accounts *after)
{
	uint32_t count = 0;
	const struct account_entry *all = before != NULL ? accounts_entries(before, &count) : NULL;
	for (uint32_t i = 0; i < count; i++)
		if ((all[i].kind == ACCOUNT_PASSWORD || all[i].kind == ACCOUNT_TOKEN) &&
			accounts_find(after, ACCOUNT_TOKEN, all[i].key) == NULL)
			return true;
	return false;
}

void logins_set_accounts(const struct op_context *c, struct accounts *next)
{
	bool revokes = loses_credentials(c->s->accounts, next);
	accounts_free(c->s->accounts);
	c->s->accounts = next;
	struct op_context context = *c;
	if (revokes)
		state_each_session(c->s, review_session, &context); /* L1 */
}
