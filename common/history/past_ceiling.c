#include "common/history/past_ceiling.h"

#include "schema/runtime/rt_mem.h"

static bool may_open(const struct past_step *step)
{
	return step->action == PAST_CREATE && past_is_key_write(step) && !step->inherits_acl &&
	       past_is_more_open(step->then->acl, 0);
}

static void note_writes(struct past_ceiling *c, const struct past_plan *plan)
{
	for (const struct past_step *step = plan->steps; step < plan->steps + plan->write_count;
		step++)
		if (step->action == PAST_SET_ACL)
			(void)past_places_add(&c->given_acl, 0, rt_slice_str(step->path));
		else if (step->action == PAST_CREATE &&
			 step->then->key_role == PANDO_ROLE_DIRECTORY)
			(void)past_places_add(&c->created, 0, rt_slice_str(step->path));
}

bool past_ceiling_next(struct past_ceiling *c, struct past_plan *plan)
{
	if (c->asked == NULL)
		note_writes(c, plan);
	for (; c->step < plan->write_count; c->step++) {
		struct past_step *step = &plan->steps[c->step];
		if (!may_open(step))
			continue;
		struct rt_slice directory = path_parent(rt_slice_str(step->path));
		while (past_places_has(&c->created, 0, directory))
			directory = path_parent(directory);
		/* The plan takes that directory back to the time of the key. */
		if (past_places_has(&c->given_acl, 0, directory))
			continue;
		if (c->asked == NULL || !rt_slice_is(directory, c->asked)) {
			rt_free(c->asked);
			rt_free(c->path);
			c->asked = rt_text_of(directory.p, directory.len);
			c->path = rt_strdup(c->asked);
			return true;
		}
		past_step_close(plan, step, c->perms);
	}
	return false;
}

void past_ceiling_done(struct past_ceiling *c)
{
	rt_free(c->path);
	rt_free(c->asked);
	past_places_done(&c->created);
	past_places_done(&c->given_acl);
	*c = (struct past_ceiling){ 0 };
}
