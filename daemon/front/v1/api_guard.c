#include "daemon/front/v1/api_guard.h"

#include "daemon/os/os_clock.h"
#include "schema/disk_gen.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_text.h"

enum { RETRY_MS = 10000 };

bool call_has_guards(const struct call *call)
{
	return call->api->level.get(call->api->level.arg) >= DISK_GUARD_LEVEL;
}

bool call_may_retry(struct call *call, int64_t *deadline_ms, const char *option)
{
	int64_t now_ms = run_now_ms();
	if (*deadline_ms == 0)
		*deadline_ms = now_ms + RETRY_MS;
	if (now_ms <= *deadline_ms)
		return true;
	AUTO(rt_freep)
	char *remedy = rt_format("try again, or write without the check, with %s", option);
	call_fail(call,
		(struct http_error){ .status = 409,
			.code = "contended",
			.message = "others changed these nodes after every check, for ten seconds",
			.remedy = remedy });
	return false;
}

void api_put_guarded_set(struct rt_buf *out, struct rt_slice path, struct rt_slice data,
	const struct set_verdict *verdict)
{
	api_put_multi_op(out, verdict->is_in_server ? WIRE_OP_PANDO_GUARDED_SET : WIRE_OP_SET_DATA);
	API_PUT(out, set_data_request, path, data, verdict->version);
	if (verdict->is_in_server)
		API_PUT(out, set_guard,
			(verdict->spares_secret ? WIRE_GUARD_SECRET : 0) |
				(verdict->persists ? WIRE_GUARD_CONTAINER : 0),
			verdict->mzxid);
}

void api_put_guarded_delete(
	struct rt_buf *out, struct rt_slice path, unsigned limit, struct delete_verdict verdict)
{
	api_put_multi_op(out,
		verdict.is_in_server ? WIRE_OP_PANDO_GUARDED_REMOVE : WIRE_OP_REMOVE_RECURSIVE);
	API_PUT(out, remove_recursive_request, path, verdict.limit ?: limit);
	if (verdict.is_in_server)
		API_PUT(out, remove_guard, verdict.zxid);
}

void call_explain_refusal(const struct call *call, const char *path, struct http_error *error)
{
	struct api_glance node = call->api->tree.glance(call->api->tree.arg, path);
	if (node.undeletable == NULL && node.unsettable == NULL)
		return;
	error->message = node.undeletable ?: node.unsettable;
	error->remedy = "choose another node";
}

struct http_error api_container_error(const struct call *call)
{
	struct http_error error = call_error_of(call, ZK_NO_AUTH);
	error.remedy =
		"log in as someone with the write and admin permissions, which a container needs to become persistent";
	return error;
}

static void on_target(struct call *call, struct reply *reply)
{
	struct api_set *set = call->set;
	struct set_target target = { .state = reply->err == ZK_NO_NODE ? TARGET_MISSING
								       : TARGET_UNREAD };
	if (!call_expect_answer(call, reply))
		return;
	if (reply->err == ZK_OK) {
		struct wire_get_data_response node = call_decode_node(call, reply, reply->op);
		target = (struct set_target){ TARGET_FOUND, node.data, node.stat.version,
			node.stat.mzxid,
			(uint64_t)node.stat.ephemeral_owner == WIRE_OWNER_CONTAINER };
	}
	set->verdict = guard_set(set->guard, &set->request, &target);
	set->then(call);
}

/* A caller's own condition replaces the guard's, so the glance must have seen the version that it names. */
static bool is_expected(const struct call *call, int32_t version, const struct api_glance *node)
{
	if (call->if_mzxid >= 0)
		return node->exists && node->mzxid == call->if_mzxid;
	return version == GUARD_ANY_VERSION || (node->exists && node->version == version);
}

/* A glance costs no request, but may be out of date and ignores permissions. So it decides only for an ordinary node,
 * where the verdict shows nothing to the caller. */
bool call_guard_set(struct call *call, struct api_set *set)
{
	const char *path = set->request.path;
	if (!guard_needs_read(set->guard, &set->request)) {
		set->verdict = guard_set(
			set->guard, &set->request, &(struct set_target){ .state = TARGET_UNREAD });
		return true;
	}
	struct api_glance node = call->api->tree.glance(call->api->tree.arg, path);
	if (!node.is_container && !node.has_secret &&
		is_expected(call, set->request.version, &node)) {
		const struct set_target target = { node.exists ? TARGET_FOUND : TARGET_MISSING,
			.version = node.version, .mzxid = node.mzxid };
		set->verdict = guard_set(set->guard, &set->request, &target);
		return true;
	}
	call->set = set;
	call->sync = true;
	call_borrow_node(call, WIRE_OP_GET_DATA, rt_slice_str(path), on_target);
	return false;
}

struct http_error api_exposure_error(
	const struct set_verdict *verdict, const char *option, struct rt_buf *text)
{
	const char *property = verdict->property;
	if (verdict->moves_secret) {
		rt_buf_fmt(text,
			"the secret of the property %s would get another name, but decrypts only "
			"under the one that it was encrypted for",
			property);
		rt_buf_put(text, "", 1);
		size_t remedy = text->len;
		rt_buf_fmt(text,
			"use `pando config set --encrypt`, or if the new name is that one, %s%c",
			option, '\0');
		return (struct http_error){ .status = 409,
			.code = "secret_moved",
			.message = (const char *)text->p,
			.remedy = (const char *)text->p + remedy };
	}
	rt_buf_fmt(text, "%s%s is encrypted, and the new value is not%c",
		*property != '\0' ? "the property " : "the stored value", property, '\0');
	size_t remedy = text->len;
	rt_buf_fmt(text,
		"encrypt it with `pando %sset --encrypt`, or store it as plain text with %s%c",
		*property != '\0' ? "config " : "", option, '\0');
	return (struct http_error){ .status = 409,
		.code = "encrypted",
		.message = (const char *)text->p,
		.remedy = (const char *)text->p + remedy };
}
