#include "common/history/past_access.h"

#include "common/history/past_undo.h"
#include "common/policy/acl_list.h"
#include "schema/runtime/rt_mem.h"

static bool is_world(const struct pando_acl *entry) { return strcmp(entry->scheme, "world") == 0; }

/* A caller who may not change an ACL sees its digests as NAME:x. */
static bool may_name(const struct pando_acl *listed, const struct pando_acl *who)
{
	size_t name_len = strcspn(listed->id, ":");
	bool is_masked = strcmp(listed->scheme, "digest") == 0 &&
			 strcmp(listed->id + name_len, ":x") == 0;
	return is_masked ? strcmp(who->scheme, "digest") == 0 &&
				   strncmp(listed->id, who->id, name_len + 1) == 0
			 : acl_same_identity(listed, who);
}

static int perms_by_name(const struct pando_acl *list, const struct pando_acl *who)
{
	int perms = 0;
	for (; list->scheme != NULL; list++)
		perms |= may_name(list, who) ? list->perms : 0;
	return perms;
}

/* Somebody whom only the returning node names has not been removed, even if everybody has. Once the ancestor has been
 * closed in any way, everybody keeps no more than it gives. */
static int perms_left(const struct past_access *a, const struct pando_acl *entry)
{
	int world = acl_perms_of(a->now, NULL);
	int lost = perms_by_name(a->then, entry) & ~perms_by_name(a->now, entry) & ~world;
	return entry->perms & (is_world(entry) && lost != 0 ? world : ~lost);
}

/* Without an owner, a node takes its parent's ACL if that shows no secret: everybody could read it, or it only had the
 * ancestor's ACL. */
static void narrow(struct past_access *a, struct past_plan *plan, struct past_step *step)
{
	const struct pando_acl *old = step->then->acl;
	bool loses = false, world_loses = false, had_owner = false, has_owner = false;
	int all_left = 0;
	size_t count = 0;
	for (; old[count].scheme != NULL; count++) {
		int left = perms_left(a, &old[count]);
		all_left |= left;
		loses |= left != old[count].perms;
		world_loses |= left != old[count].perms && is_world(&old[count]);
		had_owner |= old[count].perms & PANDO_ADMIN && !is_world(&old[count]);
		has_owner |= left & PANDO_ADMIN && !is_world(&old[count]);
	}
	if (!loses)
		return;
	step->inherits_acl = !has_owner && ((world_loses && acl_perms_of(old, NULL) & PANDO_READ) ||
						   acl_equal(old, a->then, ACL_MASKED));
	if (step->inherits_acl)
		return;
	if (((had_owner && !has_owner) || all_left == 0) && a->orphan.path == NULL)
		a->orphan = (struct past_step){ PAST_SKIP_REOPEN, step->path, .then = step->then };
	struct pando_acl *acl = past_step_new_acl(plan, step, count), *to = acl;
	for (; old->scheme != NULL; old++)
		if (perms_left(a, old) != 0)
			*to++ = (struct pando_acl){ perms_left(a, old), old->scheme, old->id };
	if (to == acl) /* a list cannot be empty */
		*to = (struct pando_acl){ 0, "world", "anyone" };
	step->narrows_acl = true;
}

static bool has_lost_nothing(const struct past_access *a, const struct pando_past_node *node)
{
	return node != NULL && ((node->stat->aversion == 0 && node->stat->czxid <= a->since_zxid) ||
				       acl_perms_of(node->acl, NULL) == PANDO_ALL);
}

static void forget_acls(struct past_access *a)
{
	rt_free(a->then);
	rt_free(a->now);
	a->then = a->now = NULL;
}

/* Creates come parents first, so those of one branch follow each other. */
bool past_access_next(struct past_access *a, struct past_plan *plan)
{
	for (size_t i = 0; a->asked == NULL && i < plan->write_count; i++)
		if (plan->steps[i].action == PAST_SET_ACL)
			(void)past_places_add(&a->given_acl, 0, rt_slice_str(plan->steps[i].path));
	for (; a->step < plan->write_count; a->step++) {
		struct past_step *step = &plan->steps[a->step];
		if (step->action != PAST_CREATE || step->now != NULL || step->then->acl == NULL)
			continue;
		if (a->top == NULL || !path_is_below(step->path, a->top->path))
			a->top = step;
		struct rt_slice ancestor = path_parent(rt_slice_str(a->top->path));
		if (ancestor.len == 0 || has_lost_nothing(a, a->top->parent) ||
			past_places_has(&a->given_acl, 0, ancestor))
			continue;
		if (a->asked == NULL || !rt_slice_is(ancestor, a->asked)) {
			forget_acls(a);
			rt_free(a->asked);
			rt_free(a->path);
			a->asked = rt_text_of(ancestor.p, ancestor.len);
			a->path = rt_strdup(a->asked);
			return true;
		}
		if (a->then != NULL && a->now != NULL)
			narrow(a, plan, step);
	}
	if (a->orphan.path != NULL) {
		plan->steps = rt_realloc(plan->steps, (plan->step_count + 1) * sizeof *plan->steps);
		plan->steps[plan->step_count++] = a->orphan;
		plan->conflict_count++;
	}
	return false;
}

/* A node that has been created since counts from its first ACL. */
void past_access_take(struct past_access *a, const struct pando_change *change)
{
	const struct pando_past_node *earliest = change->before ?: change->after;
	if (change->kind == PANDO_CHANGE_DATA || earliest == NULL)
		return;
	if (a->now == NULL && change->after != NULL)
		a->now = past_copy_acl(change->after->acl);
	rt_free(a->then);
	a->then = past_copy_acl(earliest->acl);
}

void past_access_assume(struct past_access *a, int world_perms)
{
	forget_acls(a);
	a->then = past_copy_acl(OPEN_TO_ALL);
	a->now = past_copy_acl((struct pando_acl[]){ { world_perms, "world", "anyone" }, { 0 } });
}

void past_access_done(struct past_access *a)
{
	forget_acls(a);
	rt_free(a->path);
	rt_free(a->asked);
	past_places_done(&a->given_acl);
	*a = (struct past_access){ 0 };
}
