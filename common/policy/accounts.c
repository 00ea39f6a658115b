#include "common/policy/accounts.h"

#include <stdlib.h>

#include "common/policy/policy_int.h"
#include "schema/runtime/rt_hash.h"
#include "schema/runtime/rt_hex.h"
#include "schema/runtime/rt_mem.h"

#define REQUIRED "mode required\n"
#define OPTIONAL "mode optional\n"
#define MODE_BYTES (sizeof REQUIRED - 1)
#define KEY_VERB "key "
#define KEY_CHARS (2 * sizeof(struct accounts_key))
#define KEY_LINE_BYTES (sizeof KEY_VERB + KEY_CHARS)
#define SHORTEST_LINE_BYTES (sizeof "user a 1\n" - 1)

struct accounts {
	bool required;
	uint8_t *text;
	struct account_entry *entries;
	const struct account_entry **sorted; /* by key */
	uint32_t count;
};

/* 0 unless it is a positive number of at most nine digits, without a leading zero. */
static uint32_t parse_number(struct rt_slice text)
{
	uint32_t number = 0;
	for (uint32_t i = 0; i < text.len; i++) {
		if (i == 9 || text.p[i] < (i == 0 ? '1' : '0') || text.p[i] > '9')
			return 0;
		number = number * 10 + (uint32_t)(text.p[i] - '0');
	}
	return number;
}

static bool is_hex(struct rt_slice text, uint32_t len)
{
	return text.len == len && rt_hex_is_lower(text);
}

bool account_name_valid(struct rt_slice name)
{
	return name.len > 0 && name.len <= POLICY_NAME_MAX &&
	       policy_is_alphanumeric_or(name, "._-@");
}

uint32_t account_id_parse(struct rt_slice id, struct rt_slice *ret_name)
{
	struct rt_slice digits = id;
	*ret_name = policy_take_until(&digits, '#');
	if (!account_name_valid(*ret_name) || parse_number(digits) == 1)
		return 0;
	return ret_name->len == id.len ? 1 : parse_number(digits);
}

bool account_id_valid(struct rt_slice id)
{
	struct rt_slice name;
	return account_id_parse(id, &name) != 0;
}

void account_put_id(struct rt_buf *out, const struct account_entry *account)
{
	rt_buf_slice(out, account->key);
	if (account->number > 1)
		rt_buf_fmt(out, "#%u", account->number);
}

/* This function and the parsers below return NULL, or what is wrong. */
static const char *parse_line(struct rt_slice rest, struct account_entry *e)
{
	struct rt_slice verb = policy_take_until(&rest, ' ');
	if (rt_slice_is(verb, "map")) {
		e->kind = ACCOUNT_MAP;
		e->key = rest;
		return rest.len <= POLICY_TARGET_MAX && policy_digest_has_hash(rest)
			       ? NULL
			       : "expected map USER:HASH";
	}
	if (rt_slice_is(verb, "certificate")) {
		e->kind = ACCOUNT_CERTIFICATE;
		e->key = rest;
		return NULL;
	}
	e->key = policy_take_until(&rest, ' ');
	e->detail = rest;
	if (rt_slice_is(verb, "token")) {
		e->kind = ACCOUNT_TOKEN;
		return is_hex(e->key, ACCOUNT_HASH_CHARS) && account_name_valid(rest)
			       ? NULL
			       : "expected token HASH LABEL";
	}
	if (rt_slice_is(verb, "password")) {
		e->kind = ACCOUNT_PASSWORD;
		e->number = parse_number(policy_take_until(&e->detail, ':'));
		bool valid = is_hex(e->key, ACCOUNT_HASH_CHARS) &&
			     is_hex(e->detail, ACCOUNT_SALT_CHARS) && e->number > 0 &&
			     e->number <= ACCOUNT_ITERATIONS_MAX;
		return valid ? NULL : "expected password HASH ITERATIONS:SALT";
	}
	if (!rt_slice_is(verb, "user") && !rt_slice_is(verb, "deleted"))
		return "a line begins with user, deleted, password, token, map or certificate";
	e->kind = rt_slice_is(verb, "user") ? ACCOUNT_USER : ACCOUNT_DELETED;
	e->number = parse_number(rest);
	if (rt_slice_is(e->key, ACCOUNT_TOKEN_USER))
		return "tokens log in with the name " ACCOUNT_TOKEN_USER "; choose another";
	return account_name_valid(e->key) && e->number > 0 ? NULL
							   : "expected a name and a generation";
}

/* The account that is being read. */
struct parser {
	struct account_entry *account;
	uint32_t passwords, maps;
};

static const char *attach(struct parser *q, struct account_entry *e)
{
	if (e->kind == ACCOUNT_USER || e->kind == ACCOUNT_DELETED)
		*q = (struct parser){ .account = e };
	if (q->account == NULL)
		return "this line belongs to no account";
	e->account = q->account;
	q->account->end = e + 1;
	if (e == q->account || e->kind == ACCOUNT_MAP)
		q->account->map_hash = rt_hash(e->line.p, e->line.len, q->account->map_hash);
	else if (q->account->kind == ACCOUNT_DELETED)
		return "a deleted account has no password or token";
	if (e->kind == ACCOUNT_CERTIFICATE && !rt_slice_eq(e->key, q->account->key))
		return "expected certificate NAME, with the account's name";
	if (e->kind == ACCOUNT_PASSWORD && ++q->passwords > ACCOUNT_PASSWORDS_MAX)
		return "an account has at most two passwords; run pando user passwd --drop-old first";
	if (e->kind == ACCOUNT_MAP && ++q->maps > ACCOUNT_MAPS_MAX)
		return "an account has at most " NUMBER(ACCOUNT_MAPS_MAX) " digest identities";
	return NULL;
}

/* Kinds in one class share a namespace of keys. */
static int class_of(enum account_kind kind)
{
	return (int)(kind == ACCOUNT_DELETED    ? ACCOUNT_USER
		     : kind == ACCOUNT_PASSWORD ? ACCOUNT_TOKEN
						: kind);
}

static int order_of(enum account_kind kind, struct rt_slice key, const struct account_entry *e)
{
	int order = class_of(kind) - class_of(e->kind);
	return order != 0 ? order : policy_order(key, e->key);
}

static int by_key(const void *a, const void *b)
{
	const struct account_entry *const *x = a, *const *y = b;
	return order_of((*x)->kind, (*x)->key, *y);
}

static const char *build_index(struct accounts *all)
{
	all->sorted = rt_calloc(all->count + 1, sizeof(const struct account_entry *));
	for (uint32_t i = 0; i < all->count; i++)
		all->sorted[i] = &all->entries[i];
	qsort(all->sorted, all->count, sizeof(const struct account_entry *), by_key);
	for (uint32_t i = 1; i < all->count; i++)
		if (by_key(&all->sorted[i - 1], &all->sorted[i]) == 0)
			return "an account has that name, token or digest identity already; see pando user list";
	return NULL;
}

bool accounts_text_requires(struct rt_slice text)
{
	return text.len >= MODE_BYTES && memcmp(text.p, REQUIRED, MODE_BYTES) == 0;
}

/* NULL unless the second line is a key. */
static const uint8_t *key_digits(struct rt_slice text)
{
	if (text.len < MODE_BYTES + KEY_LINE_BYTES ||
		memcmp(text.p + MODE_BYTES, KEY_VERB, strlen(KEY_VERB)) != 0)
		return NULL;
	const uint8_t *digits = text.p + MODE_BYTES + strlen(KEY_VERB);
	return is_hex(rt_slice_of(digits, KEY_CHARS), KEY_CHARS) && digits[KEY_CHARS] == '\n'
		       ? digits
		       : NULL;
}

bool accounts_text_key(struct rt_slice text, struct accounts_key *ret)
{
	const uint8_t *digits = key_digits(text);
	return digits != NULL && rt_hex_decode(digits, sizeof ret->bytes, ret->bytes);
}

void accounts_put_head(struct rt_buf *out, bool required, const struct accounts_key *key)
{
	rt_buf_str(out, required ? REQUIRED KEY_VERB : OPTIONAL KEY_VERB);
	rt_hex_append(out, key->bytes, sizeof key->bytes);
	rt_buf_char(out, '\n');
}

static struct policy_error compile(struct accounts *all, struct rt_slice text)
{
	if (text.len > ACCOUNTS_BYTES_MAX)
		return (struct policy_error){ 0,
			"the accounts have at most " NUMBER(ACCOUNTS_BYTES_MAX) " bytes" };
	all->required = accounts_text_requires(text);
	if (text.len < MODE_BYTES || (!all->required && memcmp(text.p, OPTIONAL, MODE_BYTES) != 0))
		return (struct policy_error){ 1, "expected mode optional, or mode required" };
	if (text.p[text.len - 1] != '\n')
		return (struct policy_error){ 0, "the last line has no end" };
	all->text = memcpy(rt_alloc(text.len), text.p, text.len);
	size_t lines = 1; /* parsing stops at a line that is too short */
	for (uint32_t i = 0; i < text.len && lines <= text.len / SHORTEST_LINE_BYTES; i++)
		lines += text.p[i] == '\n';
	all->entries = rt_calloc(lines, sizeof *all->entries);
	struct parser q = { 0 };
	bool has_key = key_digits(text) != NULL;
	size_t head = MODE_BYTES + (has_key ? KEY_LINE_BYTES : 0);
	for (struct rt_slice rest = rt_slice_of(all->text + head, text.len - head); rest.len > 0;) {
		ASSERT(all->count < lines);
		struct account_entry *e = &all->entries[all->count++];
		struct rt_slice line = policy_take_until(&rest, '\n');
		e->line = rt_slice_of(line.p, line.len + 1);
		const char *wrong = parse_line(line, e);
		if (wrong == NULL)
			wrong = attach(&q, e);
		if (wrong != NULL)
			return (struct policy_error){ all->count + 1 + has_key, wrong };
	}
	return (struct policy_error){ 0, build_index(all) };
}

struct accounts *accounts_parse(struct rt_slice text, struct policy_error *ret_error)
{
	struct accounts *all = rt_calloc(1, sizeof *all);
	struct policy_error error = compile(all, text);
	if (error.what == NULL)
		return all;
	if (ret_error != NULL)
		*ret_error = error;
	accounts_free(all);
	return NULL;
}

void accounts_free(struct accounts *all)
{
	if (all == NULL)
		return;
	rt_free(all->text);
	rt_free(all->entries);
	rt_free(all->sorted);
	rt_free(all);
}

const struct account_entry *accounts_entries(const struct accounts *all, uint32_t *ret_count)
{
	*ret_count = all->count;
	return all->entries;
}

uint32_t accounts_level(const struct accounts *all)
{
	for (uint32_t i = 0; i < all->count; i++)
		if (all->entries[i].kind == ACCOUNT_CERTIFICATE)
			return ACCOUNT_CERTIFICATE_LEVEL;
	return ACCOUNTS_LEVEL;
}

bool accounts_are_required(const struct accounts *all) { return all != NULL && all->required; }

/* The search's timing may reveal the beginning of a hash, which does not help to find the token. */
const struct account_entry *accounts_find(
	const struct accounts *all, enum account_kind kind, struct rt_slice key)
{
	for (uint32_t low = 0, high = all != NULL ? all->count : 0; low < high;) {
		uint32_t middle = low + (high - low) / 2;
		int order = order_of(kind, key, all->sorted[middle]);
		if (order == 0)
			return all->sorted[middle];
		if (order > 0)
			low = middle + 1;
		else
			high = middle;
	}
	return NULL;
}

/* A backslash escapes the next character, so O=x\,CN=app has no common name. An account's name needs no escapes.
 * A subject with several common names has no account. */
const struct account_entry *accounts_find_subject(
	const struct accounts *all, struct rt_slice subject)
{
	const struct account_entry *found = NULL;
	uint32_t names = 0;
	for (uint32_t at = 0, start = 0; subject.len > 0 && at <= subject.len; at++) {
		if (at < subject.len && subject.p[at] != ',' && subject.p[at] != '+') {
			at += subject.p[at] == '\\';
			continue;
		}
		struct rt_slice value = rt_slice_of(subject.p + start, at - start);
		if (rt_slice_is(policy_take_until(&value, '='), "CN")) {
			found = accounts_find(all, ACCOUNT_CERTIFICATE, value);
			names++;
		}
		start = at + 1;
	}
	return found != NULL && names == 1 ? found->account : NULL;
}

/* A mapped identity is refused, or a revoked token would still open the ACLs from before its account. */
bool accounts_reserve(const struct accounts *all, struct rt_slice digest_id)
{
	return accounts_find(all, ACCOUNT_USER, policy_digest_user(digest_id)) != NULL ||
	       accounts_find(all, ACCOUNT_MAP, digest_id) != NULL;
}

bool accounts_admit_unchecked(const struct accounts *all, struct rt_slice digest_id)
{
	return !accounts_are_required(all) && !accounts_reserve(all, digest_id);
}

const struct account_entry *accounts_find_id(const struct accounts *all, struct rt_slice id)
{
	struct rt_slice name;
	uint32_t generation = account_id_parse(id, &name);
	const struct account_entry *e = accounts_find(all, ACCOUNT_USER, name);
	return e != NULL && e->kind == ACCOUNT_USER && e->number == generation ? e : NULL;
}

static bool is_retired(const struct accounts *all, struct rt_slice id)
{
	struct rt_slice name;
	uint32_t generation = account_id_parse(id, &name);
	const struct account_entry *account = accounts_find(all, ACCOUNT_USER, name);
	return account != NULL && generation < account->number + (account->kind == ACCOUNT_DELETED);
}

struct rt_vec accounts_effective_acl(
	const struct accounts *all, struct rt_vec acl, struct rt_buf *room)
{
	if (all == NULL || acl.bytes == 0)
		return acl;
	rt_buf_clear(room);
	struct rt_writer w = rt_writer_of(rt_buf_grow(room, acl.bytes), acl.bytes);
	struct rt_reader r = rt_reader_of_vec(acl);
	struct wire_acl entry;
	while (rt_left(&r) > 0 && wire_acl_decode(&r, &entry) == 0) {
		if (rt_slice_is(entry.id.scheme, ACCOUNT_SCHEME) && is_retired(all, entry.id.id))
			entry.perms = 0;
		wire_acl_encode(&w, &entry);
	}
	ASSERT(!w.full && w.p == room->p + acl.bytes);
	return (struct rt_vec){ room->p, acl.bytes, acl.count };
}

static struct rt_slice lines_of(const struct account_entry *account)
{
	if (account == NULL)
		return rt_slice_str("");
	struct rt_slice last = account->end[-1].line;
	return rt_slice_of(account->line.p, (size_t)(last.p + last.len - account->line.p));
}

static void put_change(struct rt_buf *out, const char *verb, const struct account_entry *account)
{
	rt_buf_fmt(out, "%s%s " ACCOUNT_SCHEME ":", out->len > 0 ? ", " : "", verb);
	account_put_id(out, account);
}

/* Names the lines of an account that it lacks in `other`. */
static void put_lines_beyond(struct rt_buf *out, const struct account_entry *account,
	const struct accounts *other, bool are_new)
{
	for (const struct account_entry *e = account + 1; e < account->end; e++) {
		const struct account_entry *same = accounts_find(other, e->kind, e->key);
		if (same != NULL && rt_slice_eq(same->line, e->line) &&
			rt_slice_eq(same->account->key, account->key))
			continue;
		if (e->kind == ACCOUNT_MAP)
			rt_buf_str(
				out, are_new ? " (mapped an identity)" : " (unmapped an identity)");
		else if (e->kind == ACCOUNT_CERTIFICATE)
			rt_buf_str(
				out, are_new ? " (bound certificates)" : " (unbound certificates)");
		else if (e->kind == ACCOUNT_PASSWORD)
			rt_buf_str(out, are_new ? " (new password)" : " (revoked password)");
		else
			rt_buf_fmt(out, " (%s token %.*s)", are_new ? "new" : "revoked",
				(int)e->detail.len, (const char *)e->detail.p);
	}
}

void accounts_describe_change(
	const struct accounts *before, const struct accounts *after, struct rt_buf *out)
{
	if (accounts_are_required(before) != accounts_are_required(after))
		rt_buf_str(out, accounts_are_required(after) ? "mode required" : "mode optional");
	for (uint32_t i = 0; before != NULL && i < before->count; i++) {
		const struct account_entry *e = &before->entries[i];
		if (e == e->account && accounts_find(after, ACCOUNT_USER, e->key) == NULL)
			put_change(out, "deleted", e);
	}
	for (uint32_t i = 0; after != NULL && i < after->count; i++) {
		const struct account_entry *e = &after->entries[i];
		const struct account_entry *old = accounts_find(before, ACCOUNT_USER, e->key);
		if (e != e->account || rt_slice_eq(lines_of(old), lines_of(e)))
			continue;
		if (old != NULL && rt_slice_eq(old->line, e->line)) {
			put_change(out, "changed", e);
			put_lines_beyond(out, e, before, true);
			put_lines_beyond(out, old, after, false);
		} else {
			put_change(out, e->kind == ACCOUNT_USER ? "added" : "deleted", e);
		}
	}
}

bool account_password_is_old(const struct account_entry *entry)
{
	if (entry == NULL || entry->kind != ACCOUNT_PASSWORD)
		return false;
	for (const struct account_entry *e = entry + 1; e < entry->account->end; e++)
		if (e->kind == ACCOUNT_PASSWORD)
			return true;
	return false;
}
