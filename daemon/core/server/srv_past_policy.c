#include "daemon/core/server/srv_past_policy.h"

#include "schema/runtime/rt_mem.h"

struct past_policy {
	struct rt_blob *text;
	struct policy *parsed;
};

const struct policy *past_policy_of(struct srv *s, struct rt_slice text, size_t *inout_bytes)
{
	if (s->past_policy == NULL || !rt_slice_eq(text, rt_blob_slice(s->past_policy->text))) {
		past_policy_free(s->past_policy);
		s->past_policy = rt_alloc(sizeof *s->past_policy);
		*s->past_policy =
			(struct past_policy){ rt_blob_new(text), policy_parse(text, NULL) };
		if (inout_bytes != NULL)
			*inout_bytes += text.len;
	}
	return s->past_policy->parsed;
}

void past_policy_free(struct past_policy *past)
{
	if (past == NULL)
		return;
	rt_blob_unref(past->text);
	policy_free(past->parsed);
	rt_free(past);
}
