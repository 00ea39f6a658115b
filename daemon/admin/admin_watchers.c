/* Only the tree knows whose a session is, so the shards list all watches, and the viewer's are chosen afterwards. */
#include "daemon/admin/admin_watchers.h"

#include "common/policy/accounts.h"
#include "daemon/admin/admin_commands_int.h"
#include "daemon/admin/admin_viewer.h"
#include "daemon/core/server/srv_watchers.h"
#include "schema/runtime/rt_auto.h"

/* A watch is recorded as this, followed by its client, identities, path, and the ends of its range. */
struct record {
	int64_t session_id;
	const char *port, *kind;
	int32_t identity_count;
};

static void put_watcher(void *lines, const struct srv_watcher *w)
{
	rt_buf_put(lines, &(struct record){ w->session_id, w->port, w->kind, w->identities.count },
		sizeof(struct record));
	put_counted(lines, rt_slice_str(w->client));
	put_counted(lines, rt_slice_of(w->identities.p, w->identities.bytes));
	put_counted(lines, w->path);
	put_counted(lines, w->from);
	put_counted(lines, w->to);
}

void watchers_gather(struct srv *shard, struct rt_slice path, struct rt_buf *lines)
{
	srv_each_watcher(shard, path, put_watcher, lines);
}

static bool has_identity(const struct access_caller *who, struct caller_identity wanted)
{
	struct rt_reader r = rt_reader_of_vec(who->identities);
	for (struct caller_identity one; caller_next_identity(who, &r, &one);)
		if (rt_slice_eq(one.scheme, wanted.scheme) && rt_slice_eq(one.id, wanted.id))
			return true;
	return false;
}

/* As for a session, the owner has all identities that name the caller. A password counts too unless it is an
 * account's, since it may be all that tells apart the holders of one certificate. */
static bool owns_caller(const struct access_caller *viewer, const struct access_caller *caller)
{
	struct rt_reader r = rt_reader_of_vec(caller->identities);
	for (struct caller_identity one; caller_next_identity(caller, &r, &one);) {
		bool names_it = caller_is_owner_scheme(one.scheme) ||
				(!caller->has_account && rt_slice_is(one.scheme, "digest"));
		if (names_it && !has_identity(viewer, one))
			return false;
	}
	return caller->is_named && !caller->is_super;
}

static json_t *account_json(const struct access_caller *caller)
{
	struct rt_reader r = rt_reader_of_vec(caller->identities);
	for (struct caller_identity one; caller_next_identity(caller, &r, &one);)
		if (rt_slice_is(one.scheme, ACCOUNT_SCHEME))
			return os_json_text(one.id);
	return json_null();
}

static json_t *key_json(struct rt_slice key)
{
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	policy_show_key(&text, key);
	return os_json_text(rt_buf_view(&text));
}

/* Takes over the object. */
static void put_line(struct rt_buf *out, json_t *object)
{
	os_json_write(object, OS_JSON_UTF8, out);
	rt_buf_char(out, '\n');
}

static void print_next(const struct admin_report *r, struct rt_reader *lines, struct rt_buf *out)
{
	struct record w;
	rt_get_bytes(lines, (uint8_t *)&w, sizeof w);
	struct rt_slice client = rt_get_slice(lines), identities = rt_get_slice(lines);
	struct rt_slice path = rt_get_slice(lines), from = rt_get_slice(lines),
			to = rt_get_slice(lines);
	const struct access_caller *viewer = &r->viewer->who;
	const struct access_caller caller =
		caller_of((struct rt_vec){ identities.p, identities.len, w.identity_count });
	if (!r->viewer->sees_accounts &&
		!(w.session_id != 0 ? state_session_is_owned(r->state, w.session_id, viewer)
				    : owns_caller(viewer, &caller)))
		return;
	json_t *object = json_object();
	os_json_set(object, "session",
		w.session_id != 0 ? command_text("0x%llx", (unsigned long long)w.session_id)
				  : json_null());
	os_json_set(object, "account", account_json(&caller));
	os_json_set(object, "client", os_json_text(client));
	os_json_set(object, "port", json_string(w.port));
	os_json_set(object, "kind", json_string(w.kind));
	os_json_set(object, "path", os_json_text(path));
	if (to.len > 0) {
		os_json_set(object, "fromKey", key_json(from));
		os_json_set(object, "toKey", key_json(to));
	}
	put_line(out, object);
}

void watchers_print(const struct admin_report *r, struct rt_buf *out)
{
	bool is_whole = true;
	for (uint32_t i = 0; i < r->shard_count; i++)
		is_whole &= !r->lines[i].overflow;
	json_t *head = json_object();
	set_number(head, "member", (uint64_t)r->conf->server_id);
	os_json_set(head, "onlyOwn", json_boolean(!r->viewer->sees_accounts));
	put_line(out, head);
	for (uint32_t i = 0; is_whole && i < r->shard_count; i++) {
		struct rt_reader lines = rt_reader_of(r->lines[i].p, r->lines[i].len);
		while (rt_left(&lines) > 0 && !out->overflow)
			print_next(r, &lines, out);
	}
}
