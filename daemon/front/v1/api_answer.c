/* What callers are told: errors, headers and the JSON of nodes. */
#include "daemon/front/v1/api_int.h"

#include <stdcountof.h>

#include "common/history/past.h"
#include "common/lock_guard/node_use.h"
#include "common/text/base64.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_text.h"

static const struct {
	int32_t err;
	int status;
	const char *code, *message, *remedy;
} errors[] = {
	{ ZK_NO_NODE, 404, "no_node", "the node does not exist",
		"check the path, or create the node" },
	{ ZK_NODE_EXISTS, 409, "node_exists", "the node exists already",
		"choose another path, or set the node instead of creating it" },
	{ ZK_NOT_EMPTY, 409, "not_empty", "the node has children",
		"delete them first, or add ?recursive" },
	{ ZK_NO_CHILDREN_FOR_EPHEMERALS, 409, "ephemeral_parent",
		"an ephemeral node cannot have children", "choose a parent that is not ephemeral" },
	{ ZK_BAD_VERSION, 412, "changed", "the node has changed since it was read",
		"read it again, and repeat the write with its new ETag or version" },
	{ ZK_NO_AUTH, 403, "forbidden", "an ACL or the caller's roles do not allow this",
		"check the password and the node's ACL; GET /v1/whoami shows who you are" },
	{ ZK_UNUSABLE_ACL, 403, "forbidden",
		"the parent's ACL would not let the caller change or delete the new node",
		"get those permissions on the parent, or create the first missing node with an acl of its own" },
	{ ZK_AUTH_FAILED, 401, "login_failed", "the server has refused these credentials",
		"check them, and whether the server accepts digest logins" },
	{ ZK_SESSION_CLOSED_REQUIRE_SASL_AUTH, 401, "login_required",
		"this server serves only callers who have logged in",
		"use Basic authentication or a client certificate; HTTP has no SASL, so "
		"enforce.auth.schemes must list user, digest or x509" },
	{ ZK_INVALID_ACL, 400, "bad_acl", "the ACL has an unknown scheme or a malformed id",
		"correct it; the scheme auth also needs a login" },
	{ ZK_BAD_ARGUMENTS, 400, "bad_request", "the server does not allow this on this path",
		"leave / and the nodes under /zookeeper to the server; in a keyspace, write only "
		"plain nodes whose names end in =, as pando-extensions(7) describes" },
	{ ZK_SESSION_EXPIRED, 410, "session_expired",
		"the session has ended, and its ephemeral nodes and locks with it",
		"stop what relied on it, and open another with POST /v1/session" },
	{ ZK_QUOTA_EXCEEDED, 507, "quota_exceeded", "the write would exceed a quota",
		"delete something under the quota's path, or raise the quota" },
	{ ZK_OVER_LIMIT, 413, "too_large",
		"the transaction would create or read more than 10,000 nodes or 4 MiB, "
		"or is over another limit that the server's log names",
		"split it" },
	{ ZK_SYSTEM_ERROR, 507, "limit_reached",
		"the server has reached a limit of its disk, its memory or a reply's size",
		"see the server's log, which names the limit" },
	{ ZK_UNIMPLEMENTED, 501, "ttl_disabled", "nodes with a TTL are switched off",
		"set extendedTypesEnabled=true on all members" },
	{ ZK_HISTORY_OFF, 501, "history_off", "this member keeps no history",
		"ask another member, or switch the history on" },
	{ ZK_HISTORY_PRUNED, 410, "history_pruned",
		"this member's history does not reach back so far",
		"choose a later point; GET /v1/history shows what is kept" },
	{ ZK_HISTORY_GAP, 409, "history_gap", "this member's history has a gap in that range",
		"ask another member; GET /v1/history shows the gaps" },
	{ ZK_HISTORY_AMBIGUOUS, 400, "bad_request",
		"a clock was wrong or was set, so that time does not mean one state",
		"give a zxid instead; /v1/history/changes shows them" },
	{ ZK_HISTORY_AHEAD, 400, "bad_request", "that zxid is in the future",
		"check it; GET /v1/history shows the newest" },
	{ ZK_THROTTLED_OP, 503, "overloaded", "this member has too many such requests in progress",
		"try again, or try another member" },
	{ ZK_NOT_READ_ONLY, 503, "read_only", "this member has no leader and can only read",
		"try another member" },
	{ ZK_CONNECTION_LOSS, 503, "unavailable",
		"this member has no leader, is catching up or has reached a limit",
		"try again, or try another member; /readyz and the server's log say more" },
};

struct http_error call_error_of(const struct call *call, int32_t err)
{
	struct http_error error = { .status = 500,
		.code = "internal",
		.message = "the server has answered with an unexpected error",
		.remedy = "see the server's log" };
	for (size_t i = 0; i < countof(errors); i++)
		if (errors[i].err == err)
			error = (struct http_error){ .status = errors[i].status,
				.code = errors[i].code,
				.message = errors[i].message,
				.remedy = errors[i].remedy };
	/* Many clients send their password only after a 401. */
	const struct http_caller *caller = http_caller(call->req);
	if (err == ZK_NO_AUTH && caller->basic.p == NULL && caller->identity_count == 0) {
		error.status = 401;
		error.remedy = "log in with Basic authentication or a client certificate";
	}
	return error;
}

void call_fail(struct call *call, struct http_error error)
{
	call_error_fn *before_failure = call->before_failure;
	call->before_failure = NULL;
	if (before_failure != NULL) {
		before_failure(call, error);
		return;
	}
	if (call->on_failure != NULL) {
		json_decref(error.extra);
		call->on_failure(call);
		return;
	}
	if (error.path == NULL)
		error.path = call->path;
	if (call->outage_remedy != NULL && (error.status == 503 || error.status == 504))
		error.remedy = call->outage_remedy;
	http_reply_error(call->req, &error);
	call_free(call);
}

bool call_refuse(struct call *call, const char *format, ...)
{
	AUTO(rt_buf_done) struct rt_buf message = { .max = SIZE_MAX };
	va_list args;
	va_start(args, format);
	rt_buf_vfmt(&message, format, args);
	va_end(args);
	call_fail(call, (struct http_error){ .status = 400,
				.code = "bad_request",
				.message = rt_buf_text(&message),
				.remedy = "correct the request; /v1/openapi.yaml describes it" });
	return false;
}

void call_fail_with(struct call *call, int32_t err) { call_fail(call, call_error_of(call, err)); }

bool call_expect_ok(struct call *call, const struct reply *reply)
{
	if (reply->err == ZK_OK)
		return true;
	if (reply->err == ZK_NO_NODE) /* the caller can wait for the node from this index */
		call_set_index(call, reply->zxid);
	call_fail_with(call, reply->err);
	return false;
}

void call_answer(struct call *call, int status, json_t *value)
{
	if (value != NULL)
		http_reply_json(call->req, status, value);
	else
		http_reply(call->req, status, NULL, (struct rt_slice){ 0 });
	call_free(call);
}

static void set_number(struct call *call, const char *header, const char *quote, int64_t number)
{
	AUTO(rt_buf_done) struct rt_buf text = { .max = 64 };
	rt_buf_fmt(&text, "%s%lld%s", quote, (long long)number, quote);
	rt_buf_char(&text, '\0');
	http_set_header(call->req, header, (const char *)text.p);
}

void call_set_index(struct call *call, int64_t index)
{
	set_number(call, "Pando-Index", "", index);
}

void call_set_etag(struct call *call, int64_t tag) { set_number(call, "ETag", "\"", tag); }

void call_set_acl_etag(struct call *call, const struct wire_stat *stat)
{
	AUTO(rt_buf_done) struct rt_buf text = { .max = 64 };
	rt_buf_fmt(&text, "\"%lld-%u\"", (long long)stat->czxid, (unsigned)stat->aversion);
	rt_buf_char(&text, '\0');
	http_set_header(call->req, "ETag", (const char *)text.p);
}

json_t *api_json_at(struct rt_slice path)
{
	json_t *object = json_object();
	os_json_set(object, "path", os_json_text(path));
	return object;
}

json_t *api_json_session(int64_t id)
{
	AUTO(rt_buf_done) struct rt_buf text = { .max = 64 };
	rt_buf_fmt(&text, "0x%llx", (unsigned long long)id);
	json_t *value = json_stringn_nocheck((const char *)text.p, text.len);
	return value;
}

json_t *api_json_identity(struct rt_slice scheme, struct rt_slice id)
{
	json_t *object = json_object();
	os_json_set(object, "scheme", os_json_text(scheme));
	os_json_set(object, "id", os_json_text(id));
	return object;
}

json_t *api_json_node_at(struct rt_slice path)
{
	json_t *object = api_json_at(path);
	if (node_is_ensembles_own(path))
		os_json_set(object, "own", json_true());
	return object;
}

void api_json_mark_leased(json_t *object, struct rt_slice path, int64_t owner)
{
	if (owner == 0)
		return;
	char *text = api_text_of(path);
	if (past_looks_leased(text, owner))
		os_json_set(object, "leased", json_true());
	rt_free(text);
}

json_t *api_json_stat(struct rt_slice path, const struct wire_stat *stat)
{
	uint64_t owner = (uint64_t)stat->ephemeral_owner;
	bool container = owner == WIRE_OWNER_CONTAINER, ttl = owner > WIRE_OWNER_TTL;
	json_t *object = json_object();
	os_json_set(object, "czxid", json_integer(stat->czxid));
	os_json_set(object, "mzxid", json_integer(stat->mzxid));
	os_json_set(object, "ctime", json_integer(stat->ctime));
	os_json_set(object, "mtime", json_integer(stat->mtime));
	os_json_set(object, "version", json_integer(stat->version));
	os_json_set(object, "cversion", json_integer(stat->cversion));
	os_json_set(object, "aversion", json_integer(stat->aversion));
	os_json_set(object, "ephemeralOwner",
		api_json_session(container || ttl ? 0 : stat->ephemeral_owner));
	os_json_set(object, "dataLength", json_integer(stat->data_length));
	os_json_set(object, "numChildren", json_integer(stat->num_children));
	os_json_set(object, "pzxid", json_integer(stat->pzxid));
	api_json_mark_leased(object, path, stat->ephemeral_owner);
	if (container)
		os_json_set(object, "container", json_true());
	if (ttl)
		os_json_set(object, "ttlMs", json_integer((json_int_t)(owner - WIRE_OWNER_TTL)));
	return object;
}

void api_json_set_data(json_t *object, struct rt_slice data)
{
	json_t *text = data.p != NULL ? json_stringn((const char *)data.p, data.len) : json_null();
	if (text != NULL) {
		os_json_set(object, "data", text);
		return;
	}
	AUTO(rt_buf_done) struct rt_buf coded = { .max = SIZE_MAX };
	base64_encode(&coded, data);
	os_json_set(object, "data64", json_stringn_nocheck((const char *)coded.p, coded.len));
}
