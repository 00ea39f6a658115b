/* Comparing two states of a subtree. */
#include <stdlib.h>
#include <string.h>

#include "common/history/past.h"
#include "common/policy/acl_list.h"
#include "schema/runtime/rt_mem.h"

static int by_path(const void *a, const void *b)
{
	const struct pando_past_node *const *x = a, *const *y = b;
	return path_order((*x)->path, (*y)->path);
}

void past_sort(struct past_state *state)
{
	if (state->count > 1)
		qsort(state->nodes, state->count, sizeof(const struct pando_past_node *), by_path);
}

bool past_is_bare_create(const struct pando_change *change)
{
	const struct pando_past_node *node = change->after;
	return change->kind == PANDO_CHANGE_CREATED && node->key_role != PANDO_ROLE_KEY &&
	       node->stat->data_length == 0 && node->stat->ephemeral_owner == 0 &&
	       node->stat->ttl_ms == 0;
}

static bool same_data(const struct pando_past_node *a, const struct pando_past_node *b)
{
	/* A directory has no data. Whether that is null or empty depends on who created it. */
	if (a->key_role == PANDO_ROLE_DIRECTORY && b->key_role == PANDO_ROLE_DIRECTORY)
		return true;
	if (a->data == NULL || b->data == NULL)
		return a->data == b->data;
	return a->data_len == b->data_len && memcmp(a->data, b->data, a->data_len) == 0;
}

static bool is_digest(const struct pando_acl *entry)
{
	return strcmp(entry->scheme, "digest") == 0;
}

bool past_is_masked(const struct pando_past_node *node)
{
	for (const struct pando_acl *e = node->acl; e != NULL && e->scheme != NULL; e++)
		if (node->redacted && is_digest(e))
			return true;
	return false;
}

unsigned past_compare(const struct pando_past_node *from, const struct pando_past_node *to)
{
	if (from == NULL || to == NULL)
		return from == NULL ? PAST_DIFF_CREATED : PAST_DIFF_DELETED;
	if (from->unreadable || to->unreadable)
		return PAST_DIFF_HIDDEN;
	const struct pando_stat *a = from->stat, *b = to->stat;
	bool masked = past_is_masked(from) || past_is_masked(to);
	unsigned what = same_data(from, to) ? 0 : PAST_DIFF_DATA;
	bool are_keys = from->key_role == PANDO_ROLE_KEY && to->key_role == PANDO_ROLE_KEY;
	bool has_other_owner = a->ephemeral_owner != b->ephemeral_owner;
	if (are_keys && (has_other_owner || from->key_flags != to->key_flags))
		what |= PAST_DIFF_ATTRIBUTES | PAST_DIFF_DATA;
	else if (has_other_owner || a->container != b->container || a->ttl_ms != b->ttl_ms)
		what |= PAST_DIFF_TYPE;
	if (!acl_equal(from->acl, to->acl, masked ? ACL_MASKED : ACL_EXACT))
		return what | PAST_DIFF_ACL;
	if (masked && (a->czxid != b->czxid || a->aversion != b->aversion))
		return what | PAST_DIFF_HIDDEN;
	return what;
}

bool past_differs_only_in_acl(const struct pando_past_node *from, const struct pando_past_node *to)
{
	if (from == NULL || to == NULL || from->unreadable || to->unreadable ||
		from->stat->czxid != to->stat->czxid)
		return false;
	unsigned what = past_compare(from, to);
	return what == PAST_DIFF_ACL || what == PAST_DIFF_HIDDEN;
}

unsigned past_unknown(const struct past_difference *d)
{
	return (d->from != NULL ? d->from->unknown : 0) | (d->to != NULL ? d->to->unknown : 0);
}

struct past_difference *past_diff(
	const struct past_state *from, const struct past_state *to, size_t *ret_count)
{
	struct past_difference *all = rt_calloc(from->count + to->count + 1, sizeof *all);
	const char *opaque = NULL;  /* below it, a node that is missing may only be withheld */
	const char *unknown = NULL; /* likewise, unrecorded */
	size_t count = 0;
	for (size_t i = 0, k = 0; i < from->count || k < to->count; count++) {
		int order = i == from->count ? 1 : -1;
		if (i < from->count && k < to->count)
			order = path_order(from->nodes[i]->path, to->nodes[k]->path);
		struct past_difference *d = &all[count];
		d->path = order <= 0 ? from->nodes[i]->path : to->nodes[k]->path;
		d->from = order <= 0 ? from->nodes[i++] : NULL;
		d->to = order >= 0 ? to->nodes[k++] : NULL;
		if (opaque != NULL && !path_is_below(d->path, opaque))
			opaque = NULL;
		d->what = opaque != NULL && order != 0 ? PAST_DIFF_HIDDEN
						       : past_compare(d->from, d->to);
		if (opaque == NULL && order == 0 && (d->from->unreadable || d->to->unreadable))
			opaque = d->path;
		if (unknown == NULL || !path_is_below(d->path, unknown))
			unknown = past_unknown(d) & PANDO_UNKNOWN_SUBTREE ? d->path : NULL;
		if (unknown != NULL || (order == 0 && past_unknown(d) & PANDO_UNKNOWN_DATA))
			d->what = PAST_DIFF_UNKNOWN;
	}
	*ret_count = count;
	return all;
}
