/* Access control lists: each distinct list is kept once, under a number that is the same on every server
 * (the lowest free one), and nodes hold the number.
 *
 * A1  lists[n]->refs is the number of nodes with that list (plus one for the two fixed lists)
 * A2  no number below free_hint is free */
#include "daemon/core/state/state_txn.h"
#include "schema/runtime/rt_buf.h"
#include "schema/runtime/rt_hash.h"
#include "schema/runtime/rt_mem.h"

#define LOAD_NUMBER_MAX (1u << 28) /* a larger number in a file is damage: memory is spent by it */

static struct acl_list *list_of(const struct acl_table *t, uint32_t number)
{
	ASSERT(number > 0 && number < t->cap);
	ASSERT(t->lists[number] != NULL);
	return t->lists[number];
}

static void grow_to(struct acl_table *t, uint32_t cap)
{
	if (cap <= t->cap)
		return;
	t->lists = rt_realloc(t->lists, cap * sizeof *t->lists);
	memset(t->lists + t->cap, 0, (cap - t->cap) * sizeof *t->lists);
	t->cap = cap;
}

static uint32_t number_new(struct acl_table *t)
{
	uint32_t n = t->free_hint;
	while (n < t->cap && t->lists[n] != NULL)
		n++;
	if (n == t->cap)
		grow_to(t, t->cap * 2);
	t->free_hint = n + 1;
	return n;
}

static uint32_t perms_of_world(struct rt_vec entries)
{
	uint32_t perms = 0;
	struct rt_reader r = rt_reader_of_vec(entries);
	struct wire_acl a;
	while (rt_left(&r) > 0 && wire_acl_decode(&r, &a) == 0)
		if (rt_slice_is(a.id.scheme, "world") && rt_slice_is(a.id.id, "anyone"))
			perms |= (uint32_t)a.perms;
	return perms;
}

/* With its slots in the two tables, and the allocator's overhead. */
static uint64_t list_memory(const struct acl_list *l) { return 2 * sizeof *l + l->entries.bytes; }

static struct acl_list *list_new(struct state *s, uint32_t number, struct rt_vec entries)
{
	struct acl_table *t = &s->acls;
	struct acl_list *l = rt_alloc(sizeof *l);
	*l = (struct acl_list){ .number = number,
		.bytes = rt_blob_new(rt_slice_of(entries.p, entries.bytes)) };
	l->hash = (uint32_t)rt_hash(entries.p, entries.bytes, s->hash_seed);
	l->entries = (struct rt_vec){ l->bytes->bytes, entries.bytes, entries.count };
	l->world_perms = perms_of_world(l->entries);
	t->lists[number] = l;
	s->counts.acl_bytes += list_memory(l);
	rt_set_add(&t->by_bytes, l->hash, l);
	s->digest += digest_of_list(number, l->entries);
	return l;
}

uint32_t acl_intern(struct state *s, struct rt_vec entries)
{
	struct acl_table *t = &s->acls;
	uint32_t hash = (uint32_t)rt_hash(entries.p, entries.bytes, s->hash_seed);
	uint32_t at;
	for (struct acl_list *l = rt_set_first(&t->by_bytes, hash, &at); l != NULL;
		l = rt_set_next(&t->by_bytes, hash, &at)) {
		if (l->entries.bytes == entries.bytes &&
			memcmp(l->entries.p, entries.p, entries.bytes) == 0) {
			l->refs++;
			return l->number;
		}
	}
	struct acl_list *l = list_new(s, number_new(t), entries);
	l->refs = 1;
	touch_list(s, l->number);
	return l->number;
}

static uint32_t intern_world(struct state *s, int32_t perms)
{
	uint8_t bytes[64];
	struct rt_writer w = rt_writer_of(bytes, sizeof bytes);
	struct wire_acl a = { .perms = perms,
		.id = { rt_slice_str("world"), rt_slice_str("anyone") } };
	wire_acl_encode(&w, &a);
	return acl_intern(s, (struct rt_vec){ bytes, (uint32_t)(w.p - bytes), 1 });
}

/* The two fixed lists are held by one reference of the table's own: they are there from the start. */
void acl_init(struct state *s)
{
	s->acls = (struct acl_table){ .free_hint = 1 };
	rt_set_init(&s->acls.by_bytes);
	grow_to(&s->acls, 16);
}

void acl_init_fixed(struct state *s)
{
	uint32_t open = intern_world(s, 31);
	uint32_t read_only = intern_world(s, WIRE_PERM_READ);
	ASSERT(open == ACL_OPEN);
	ASSERT(read_only == ACL_READ_ONLY);
}

bool acl_load(struct state *s, uint32_t number, struct rt_slice entries)
{
	struct acl_table *t = &s->acls;
	struct rt_reader r = rt_reader_of(entries.p, entries.len);
	struct rt_vec v = { .count = rt_get_i32(&r) };
	v.p = r.p;
	v.bytes = (uint32_t)rt_left(&r);
	struct wire_acl a;
	for (int32_t i = 0; i < v.count; i++)
		if (wire_acl_decode(&r, &a) != 0)
			return false;
	if (r.bad || rt_left(&r) > 0 || v.count <= 0 || number == 0 || number > LOAD_NUMBER_MAX)
		return false;
	while (number >= t->cap)
		grow_to(t, t->cap * 2);
	if (t->lists[number] != NULL)
		return false;
	struct acl_list *l = list_new(s, number, v);
	l->refs = number <= ACL_READ_ONLY ? 1 : 0;
	return true;
}

static void list_free(struct acl_list *l)
{
	rt_blob_unref(l->bytes);
	rt_free(l);
}

void acl_done(struct acl_table *t)
{
	for (uint32_t i = 0; i < t->cap; i++)
		if (t->lists[i] != NULL)
			list_free(t->lists[i]);
	rt_free(t->lists);
	rt_set_done(&t->by_bytes);
}

void acl_ref(struct acl_table *t, uint32_t number) { list_of(t, number)->refs++; }

void acl_unref(struct state *s, uint32_t number)
{
	struct acl_table *t = &s->acls;
	struct acl_list *l = list_of(t, number);
	ASSERT(l->refs > 0); /* A1 */
	if (--l->refs > 0)
		return;
	s->digest -= digest_of_list(number, l->entries);
	touch_list(s, number);
	rt_set_remove(&t->by_bytes, l->hash, l);
	t->lists[number] = NULL;
	s->counts.acl_bytes -= list_memory(l);
	if (number < t->free_hint)
		t->free_hint = number; /* A2 */
	list_free(l);
}

/* user:hash. Colons at the end count for nothing, as in Java's split. */
static bool digest_id_valid(struct rt_slice id)
{
	while (id.len > 0 && id.p[id.len - 1] == ':')
		id.len--;
	const uint8_t *colon = id.len != 0 ? memchr(id.p, ':', id.len) : NULL;
	return colon != NULL && memchr(colon + 1, ':', (size_t)(id.p + id.len - colon - 1)) == NULL;
}

static bool world_id_valid(struct rt_slice id) { return rt_slice_is(id, "anyone"); }

static bool role_id_valid(struct rt_slice id) { return rt_slice_is(id, POLICY_ANY_ROLE); }

static bool ip_id_valid(struct rt_slice id)
{
	struct ip_range range;
	return ip_parse(id, &range);
}

/* Any name without an @, or else a Kerberos principal: NAME[/HOST]@REALM. */
static bool sasl_id_valid(struct rt_slice id)
{
	uint32_t slashes = 0, ats = 0;
	bool slash_in_realm = false;
	for (uint32_t i = 0; i < id.len; i++) {
		slash_in_realm |= id.p[i] == '/' && ats > 0;
		slashes += id.p[i] == '/';
		ats += id.p[i] == '@';
	}
	return ats == 0 || (ats == 1 && slashes <= 1 && !slash_in_realm);
}

/* A distinguished name. It is compared as text, so this only catches a bare user name. */
static bool x509_id_valid(struct rt_slice id)
{
	return id.len > 1 && memchr(id.p + 1, '=', id.len - 1) != NULL;
}

/* What an entry may name; matching compares scheme and id, whatever they are. */
static const struct scheme {
	const char *name;
	bool proved; /* an identity that the client has shown, which `auth` stands for; an address is none */
	bool (*id_valid)(struct rt_slice id);
	uint32_t level; /* of apply, from which on it is known */
} schemes[] = {
	{ "world", false, world_id_valid, 0 },
	{ "ip", false, ip_id_valid, 0 },
	{ "digest", true, digest_id_valid, 0 },
	{ "sasl", true, sasl_id_valid, DISK_SCHEMES_LEVEL },
	{ "x509", true, x509_id_valid, DISK_SCHEMES_LEVEL },
	{ ACCOUNT_SCHEME, true, account_id_valid, ACCOUNTS_LEVEL },
	{ POLICY_ROLE_SCHEME, false, role_id_valid, DISK_ANY_ROLE_LEVEL },
};

static const struct scheme *scheme_find(const struct op_context *c, struct rt_slice name)
{
	for (size_t i = 0; i < sizeof schemes / sizeof schemes[0]; i++)
		if (rt_slice_is(name, schemes[i].name) && c->level >= schemes[i].level)
			return &schemes[i];
	return NULL;
}

static bool entry_valid(const struct op_context *c, const struct wire_acl *a, bool no_digest)
{
	const struct scheme *scheme = scheme_find(c, a->id.scheme);
	if (scheme == NULL || a->id.id.p == NULL)
		return false;
	if (scheme->id_valid == x509_id_valid && a->id.id.len == 0)
		return c->level >= DISK_EMPTY_X509_LEVEL;
	if (!scheme->id_valid(a->id.id))
		return false;
	if (scheme->id_valid == digest_id_valid && no_digest)
		return false;
	/* level 1 knew IPv4 only */
	return c->level >= 2 || scheme->id_valid != ip_id_valid ||
	       memchr(a->id.id.p, ':', a->id.id.len) == NULL;
}

/* Permissions that `auth` was replaced for. */
struct auth_perms {
	int32_t v[DISK_ACL_ENTRIES];
	uint32_t count;
};

/* False if they are there already. */
static bool auth_perms_add(struct auth_perms *seen, int32_t perms)
{
	for (uint32_t i = 0; i < seen->count; i++)
		if (seen->v[i] == perms)
			return false;
	ASSERT(seen->count < DISK_ACL_ENTRIES);
	seen->v[seen->count++] = perms;
	return true;
}

#define DRAFT_SLOTS (2 * DISK_ACL_ENTRIES)

/* A list in the making. */
struct list_draft {
	struct rt_buf bytes;
	int32_t count;
	enum cost_limit limit; /* that it has run into */
	struct auth_perms auths;
	uint32_t starts[DRAFT_SLOTS]; /* a hash table of its entries: 1 + the offset; 0 for none */
};

static bool too_long(int32_t entries) { return entries > (int32_t)DISK_ACL_ENTRIES; }

/* Adds an entry unless an equal one is there; false when the list is over a limit. */
static bool draft_add(const struct op_context *c, struct list_draft *d, const struct wire_acl *a)
{
	size_t at = d->bytes.len, len = wire_acl_size(a);
	struct rt_writer w = rt_writer_of(rt_buf_grow(&d->bytes, len), len);
	wire_acl_encode(&w, a);
	size_t i = rt_hash(d->bytes.p + at, len, c->s->hash_seed) % DRAFT_SLOTS;
	for (; d->starts[i] != 0; i = (i + 1) % DRAFT_SLOTS) {
		/* An entry holds its own lengths, so it is no prefix of another. */
		if (memcmp(d->bytes.p + d->starts[i] - 1, d->bytes.p + at, len) == 0) {
			d->bytes.len = at;
			return true;
		}
	}
	d->starts[i] = (uint32_t)at + 1;
	if (too_long(++d->count))
		d->limit = COST_ACL_ENTRIES;
	else if (c->level >= DISK_COST_LEVEL && d->bytes.len > WIRE_ACL_BYTES_MAX)
		d->limit = COST_ACL_BYTES;
	return d->limit == COST_WITHIN_LIMITS;
}

/* Charges the entry for one identity that `auth` stands for; false when that is too much. */
static bool charge_auth(const struct op_context *c, struct list_draft *d, size_t bytes)
{
	c->fb->expanded_bytes += bytes;
	if (c->budget == NULL || c->level < DISK_COST_LEVEL)
		return true;
	c->budget->auth_bytes += bytes;
	if (c->budget->auth_bytes > WIRE_AUTH_BYTES_MAX)
		d->limit = COST_AUTH_BYTES;
	return d->limit == COST_WITHIN_LIMITS;
}

/* ZooKeeper: `auth` stands for every identity that the connection has proved; its address is none. */
static bool draft_add_auth(const struct op_context *c, struct list_draft *d, int32_t perms)
{
	if (!auth_perms_add(&d->auths, perms))
		return true; /* hundreds of identities are not looked for once more */
	struct rt_reader r = rt_reader_of_vec(c->caller->identities);
	struct disk_identity who;
	bool any = false;
	while (rt_left(&r) > 0 && disk_identity_decode(&r, &who) == 0) {
		const struct scheme *scheme = scheme_find(c, who.scheme);
		if (scheme == NULL || !scheme->proved)
			continue;
		any = true;
		struct wire_acl entry = { .perms = perms, .id = { who.scheme, who.id } };
		if (!charge_auth(c, d, wire_acl_size(&entry)) || !draft_add(c, d, &entry))
			return false;
	}
	return any;
}

uint64_t acl_auth_bytes(struct rt_vec acl, struct rt_vec identities)
{
	if (too_long(acl.count))
		return 0; /* apply refuses it at once */
	struct auth_perms seen;
	seen.count = 0;
	struct rt_reader r = rt_reader_of_vec(acl);
	struct wire_acl a;
	while (rt_left(&r) > 0 && wire_acl_decode(&r, &a) == 0)
		if (rt_slice_is(a.id.scheme, "auth"))
			(void)auth_perms_add(&seen, a.perms);
	/* The address and the markers are counted too, which saves a walk and errs by a few bytes. */
	return seen.count * ((uint64_t)identities.bytes + sizeof a.perms * (uint32_t)identities.count);
}

uint32_t acl_intern_request(const struct op_context *c, struct rt_vec acl)
{
	struct state *s = c->s;
	struct list_draft d;
	struct rt_reader r = rt_reader_of_vec(acl);
	struct wire_acl a;
	if (c->marks_policy)
		return acl_intern(s, access_marking_acl());
	if (c->inherited_acl != 0) {
		acl_ref(&s->acls, c->inherited_acl);
		return c->inherited_acl;
	}
	/* what nearly everybody sends */
	const struct rt_vec open = list_of(&s->acls, ACL_OPEN)->entries;
	if (acl.count == 1 && acl.bytes == open.bytes && memcmp(acl.p, open.p, open.bytes) == 0) {
		acl_ref(&s->acls, ACL_OPEN);
		return ACL_OPEN;
	}
	bool valid = acl.count > 0 && !too_long(acl.count);
	bool no_digest = c->level >= DISK_SCHEMES_LEVEL && c->caller->lacks_digest_scheme;
	d.count = 0;
	d.auths.count = 0;
	d.limit = too_long(acl.count) ? COST_ACL_ENTRIES : COST_WITHIN_LIMITS;
	memset(d.starts, 0, sizeof d.starts);
	rt_buf_init(&d.bytes, UINT32_MAX / 2);
	while (valid && rt_left(&r) > 0) {
		valid = wire_acl_decode(&r, &a) == 0;
		if (valid && rt_slice_is(a.id.scheme, "auth"))
			valid = draft_add_auth(c, &d, a.perms);
		else if (valid)
			valid = entry_valid(c, &a, no_digest) && draft_add(c, &d, &a);
	}
	c->fb->lists_refused += d.limit == COST_ACL_ENTRIES;
	if (d.limit != COST_WITHIN_LIMITS)
		*c->limit_note = (uint8_t)d.limit;
	uint32_t number = 0;
	if (valid)
		number =
			acl_intern(s, (struct rt_vec){ d.bytes.p, (uint32_t)d.bytes.len, d.count });
	rt_buf_done(&d.bytes);
	return number;
}

struct access_acl acl_at(const struct state *s, uint32_t number)
{
	const struct acl_list *l = list_of(&s->acls, number);
	return (struct access_acl){ rt_blob_slice(l->bytes), l->world_perms };
}

struct access_acl state_acl(const struct state *s, const struct znode *n) { return acl_at(s, n->acl); }

struct rt_blob *acl_readers(const struct acl_table *t, uint32_t number)
{
	const struct acl_list *l = list_of(t, number);
	return (l->world_perms & WIRE_PERM_READ) != 0 ? NULL : rt_blob_ref(l->bytes);
}

bool op_permitted(const struct op_context *c, const struct znode *n, const struct write *w)
{
	return access_decide(w->access, op_def(w->op)->right, state_acl(c->s, n));
}

void acl_charge_readers(const struct op_context *c, uint32_t number)
{
	if (c->budget == NULL) {
		c->fb->expanded_bytes += list_of(&c->s->acls, number)->entries.bytes;
		return;
	}
	/* Like the multi's own reads, so that it pays for an ACL only once. */
	struct access read = { .caller = c->caller,
		.matches_any_role = policy_mode(c->s->policy) == POLICY_ENFORCE,
		.memo = &c->budget->acls };
	(void)access_decide(&read, WIRE_PERM_READ, acl_at(c->s, number));
}

struct rt_vec state_node_acl(const struct state *s, const struct znode *n)
{
	return list_of(&s->acls, n->acl)->entries;
}
