#include "daemon/audit/audit_format.h"

#include <stdcountof.h>
#include <time.h>

#include "daemon/core/state/view.h"
#include "daemon/net/auth/auth_digest.h"
#include "daemon/os/os_json.h"
#include "schema/disk_gen.h"
#include "schema/errors_gen.h"
#include "schema/runtime/rt_hash.h"
#include "schema/wire_gen.h"

#define EVENT_TEXT_BYTES 256u /* anybody can cause an event, so its line stays small */

static const struct {
	const char *event, *result;
} kinds[AUDIT_KINDS] = {
	[AUDIT_LOGIN] = { "login", "success" },
	[AUDIT_SUPER_LOGIN] = { "admin", "success" },
	[AUDIT_LOGIN_FAILED] = { "login", "failure" },
	[AUDIT_DENIED] = { "denied", "failure" },
	[AUDIT_DRY_RUN] = { "denied", "dry_run" },
	[AUDIT_WRITE_FAILED] = { "write", "failure" },
	[AUDIT_ADMIN] = { "admin", "success" },
};

static bool needs_escapes(struct rt_slice text)
{
	for (uint32_t i = 0; i < text.len; i++)
		if (text.p[i] < ' ' || text.p[i] > '~' || text.p[i] == '"' || text.p[i] == '\\')
			return true;
	return false;
}

static void put_string(struct rt_buf *out, struct rt_slice text, size_t limit)
{
	bool cut = text.len > limit;
	if (cut) {
		text.len = (uint32_t)limit;
		for (int i = 0; i < 3 && text.len > 0 && (text.p[text.len] & 0xc0) == 0x80; i++)
			text.len--; /* not within a character */
	}
	if (needs_escapes(text)) {
		os_json_write(os_json_text(text), OS_JSON_ASCII, out);
		out->len--; /* the closing quote */
	} else {
		rt_buf_char(out, '"');
		rt_buf_slice(out, text);
	}
	rt_buf_str(out, cut ? "...\"" : "\"");
}

static void put_key(struct rt_buf *out, const char *key)
{
	rt_buf_str(out, ",\"");
	rt_buf_str(out, key);
	rt_buf_str(out, "\":");
}

void audit_put_text(struct rt_buf *out, const char *key, struct rt_slice text, size_t limit)
{
	if (text.p == NULL)
		return;
	put_key(out, key);
	put_string(out, text, limit);
}

void audit_put_word(struct rt_buf *out, const char *key, const char *word)
{
	if (word != NULL)
		audit_put_text(out, key, rt_slice_str(word), EVENT_TEXT_BYTES);
}

void audit_put_time(struct rt_buf *out, int64_t wall_ms)
{
	wall_ms = wall_ms > 0 ? wall_ms : 0;
	time_t seconds = (time_t)(wall_ms / 1000);
	struct tm t = { 0 };
	(void)gmtime_r(&seconds, &t);
	rt_buf_fmt(out, ",\"time\":\"%04d-%02d-%02dT%02d:%02d:%02d.%03dZ\"", t.tm_year + 1900,
		t.tm_mon + 1, t.tm_mday, t.tm_hour, t.tm_min, t.tm_sec, (int)(wall_ms % 1000));
}

void audit_put_session(struct rt_buf *out, int64_t session_id)
{
	if (session_id != 0)
		rt_buf_fmt(out, ",\"session\":\"0x%llx\"", (unsigned long long)session_id);
}

void audit_put_what(
	struct rt_buf *out, const char *event, const char *operation, const char *result)
{
	audit_put_word(out, "event", event);
	audit_put_word(out, "operation", operation);
	audit_put_word(out, "result", result);
}

void audit_put_kind(struct rt_buf *out, enum audit_kind kind)
{
	audit_put_what(out, kinds[kind].event, NULL, kinds[kind].result);
}

/* ---- Identities ---- */

struct rt_slice audit_address_of(struct rt_vec identities)
{
	struct rt_reader r = rt_reader_of_vec(identities);
	struct disk_identity who;
	while (rt_left(&r) > 0 && disk_identity_decode(&r, &who) == 0)
		if (rt_slice_is(who.scheme, "ip") && who.id.len > 0)
			return who.id;
	return (struct rt_slice){ 0 };
}

/* The id without its hash, if it has one. */
static struct rt_slice public_id(struct audit_format *f, struct rt_slice scheme, struct rt_slice id)
{
	if (!rt_slice_is(scheme, "digest"))
		return id;
	f->names.is_nameless = digest_is_nameless;
	return digest_names_user(&f->names, id);
}

/* A JSON array of strings that takes about `left` bytes at most. */
struct list {
	struct rt_buf *out;
	const char *key;
	size_t left;
	size_t count;
	bool ended;
	struct rt_buf item; /* the caller fills it for list_add */
};

static struct list list_begin(struct rt_buf *out, const char *key, size_t limit)
{
	struct list list = { .out = out, .key = key, .left = limit };
	rt_buf_init(&list.item, SIZE_MAX);
	return list;
}

static void list_add(struct list *list)
{
	if (!list->ended) {
		if (list->count == 0)
			put_key(list->out, list->key);
		rt_buf_char(list->out, list->count++ == 0 ? '[' : ',');
		put_string(list->out, rt_slice_of(list->item.p, list->item.len), list->left);
		list->ended = list->item.len > list->left;
		list->left -= list->ended ? list->left : list->item.len;
	}
	rt_buf_clear(&list->item);
}

static void list_end(struct list *list)
{
	if (list->count > 0)
		rt_buf_char(list->out, ']');
	rt_buf_done(&list->item);
}

static void add_users(
	struct audit_format *f, struct list *list, struct rt_vec identities, const char *scheme)
{
	struct rt_reader r = rt_reader_of_vec(identities);
	struct disk_identity who;
	while (rt_left(&r) > 0 && disk_identity_decode(&r, &who) == 0) {
		if (!rt_slice_is(who.scheme, scheme))
			continue;
		rt_buf_str(&list->item, scheme);
		if (strcmp(scheme, "super") != 0) {
			rt_buf_char(&list->item, ':');
			rt_buf_slice(&list->item, public_id(f, who.scheme, who.id));
		}
		list_add(list);
	}
}

void audit_put_users(
	struct audit_format *f, struct rt_buf *out, struct rt_vec identities, size_t limit)
{
	/* Anybody can add digest names, so they come last and cannot push a verified login out. */
	static const char *const schemes[] = { "super", "user", "x509", "sasl", "digest" };
	struct list list = list_begin(out, "user", limit);
	for (size_t i = 0; i < countof(schemes); i++)
		add_users(f, &list, identities, schemes[i]);
	list_end(&list);
}

void audit_put_acl(struct audit_format *f, struct rt_buf *out, struct rt_vec entries, size_t limit)
{
	static const struct {
		int32_t bit;
		char letter;
	} perms[] = { { WIRE_PERM_CREATE, 'c' }, { WIRE_PERM_DELETE, 'd' }, { WIRE_PERM_READ, 'r' },
		{ WIRE_PERM_WRITE, 'w' }, { WIRE_PERM_ADMIN, 'a' } };
	struct list list = list_begin(out, "acl", limit);
	struct rt_reader r = rt_reader_of_vec(entries);
	struct wire_acl entry;
	while (!list.ended && rt_left(&r) > 0 && wire_acl_decode(&r, &entry) == 0) {
		rt_buf_slice(&list.item, entry.id.scheme);
		rt_buf_char(&list.item, ':');
		rt_buf_slice(&list.item, public_id(f, entry.id.scheme, entry.id.id));
		rt_buf_char(&list.item, ':');
		for (size_t i = 0; i < countof(perms); i++)
			if (entry.perms & perms[i].bit)
				rt_buf_char(&list.item, perms[i].letter);
		list_add(&list);
	}
	list_end(&list);
}

/* ---- Events ---- */

void audit_put_event(struct audit_format *f, struct rt_buf *out, const struct audit_event *event)
{
	audit_put_text(out, "ip",
		event->address.p != NULL ? event->address : audit_address_of(event->identities),
		EVENT_TEXT_BYTES);
	audit_put_users(f, out, event->identities, EVENT_TEXT_BYTES);
	audit_put_word(out, "via", event->http ? "http" : event->keys_api);
	audit_put_what(out, kinds[event->kind].event, event->operation, NULL);
	if (event->operation == NULL)
		audit_put_word(out, "operation", op_def(event->op)->audit_name);
	audit_put_word(
		out, "result", event->result != NULL ? event->result : kinds[event->kind].result);
	audit_put_word(out, "scheme", event->scheme);
	audit_put_text(out, "znode", event->path, EVENT_TEXT_BYTES);
	audit_put_word(out, "error", event->err != ZK_OK ? zk_err_name(event->err) : NULL);
	audit_put_word(out, "reason", event->reason);
	audit_put_text(out, "detail", event->detail, EVENT_TEXT_BYTES);
}
