#include "daemon/front/v1/api_guard.h"

static void on_target(struct call *call, struct reply *reply)
{
	struct api_set *set = call->set;
	struct set_target target = { .state = reply->err == ZK_NO_NODE ? TARGET_MISSING
								       : TARGET_UNREADABLE };
	if (!call_expect_answer(call, reply))
		return;
	if (reply->err == ZK_OK) {
		struct wire_get_data_response node = call_decode_node(call, reply, reply->op);
		target = (struct set_target){ TARGET_FOUND, node.data, node.stat.version,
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
	struct api_glance node = call->api->tree.glance(call->api->tree.arg, path);
	if (!node.is_container && !node.has_secret &&
		is_expected(call, set->request.version, &node)) {
		const struct set_target target = { node.exists ? TARGET_FOUND : TARGET_MISSING,
			.version = node.version };
		set->verdict = guard_set(set->guard, &set->request, &target);
		return true;
	}
	call->set = set;
	call->sync = true;
	call_borrow_node(call, WIRE_OP_GET_DATA, rt_slice_str(path), on_target);
	return false;
}

struct http_error api_exposure_error(const char *property, const char *option, struct rt_buf *text)
{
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
