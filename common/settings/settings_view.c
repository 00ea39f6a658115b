#include "common/settings/settings_view.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/settings/spring_keys.h"
#include "common/settings/spring_root.h"

static bool part_ok(const char *part)
{
	return part == NULL || (layer_name_ok(part) && strpbrk(part, ",@") == NULL);
}

static bool list_ok(const char *list)
{
	return list == NULL ||
	       (layer_name_ok(list) && strchr(list, '@') == NULL && list[0] != ',' &&
		       list[strlen(list) - 1] != ',' && strstr(list, ",,") == NULL);
}

bool view_split_profiles(char *list, const char *ret[VIEW_PROFILES_MAX + 1])
{
	size_t count = 0;
	for (char *name; (name = strsep(&list, ", ")) != NULL;) {
		if (*name == '\0')
			continue;
		if (count == VIEW_PROFILES_MAX)
			return false;
		ret[count++] = name;
	}
	ret[count] = NULL;
	return true;
}

bool view_scope_ok(const char *applications, const char *const *profiles, const char *label)
{
	bool good = list_ok(applications) && part_ok(label);
	for (size_t i = 0; profiles != NULL && profiles[i] != NULL; i++)
		good = good && part_ok(profiles[i]);
	return good;
}

/* An application's layers precede shared ones, later profiles earlier ones, and labelled layers plain ones. */
static void ordinary_order(const struct layer_view *view, struct name_list *out)
{
	for (size_t a = view->applications.count; a > 0; a--)
		for (size_t p = view->profiles.count + 1; p > 0; p--) {
			const char *application = view->applications.v[a - 1];
			const char *comma = p > 1 ? "," : "",
				   *profile = p > 1 ? view->profiles.v[p - 2] : "";
			if (view->label != NULL)
				name_list_add(
					out, "%s%s%s@%s", application, comma, profile, view->label);
			name_list_add(out, "%s%s%s", application, comma, profile);
		}
}

static bool recurs(const char *const *profile)
{
	for (size_t i = 1; profile[i] != NULL; i++)
		if (strcmp(profile[i], *profile) == 0)
			return true;
	return false;
}

bool view_init(const char *applications, const char *const *profiles, const char *label,
	struct layer_view *ret)
{
	assert(view_scope_ok(applications, profiles, label));
	*ret = (struct layer_view){ .label = label != NULL ? strdup(label) : NULL };
	name_list_add(&ret->applications, LAYER_SHARED);
	for (const char *at = applications; at != NULL;) {
		size_t len = strcspn(at, ",");
		name_list_add(&ret->applications, "%.*s", (int)len, at);
		at = at[len] == ',' ? at + len + 1 + strspn(at + len + 1, " ") : NULL;
	}
	for (; profiles != NULL && *profiles != NULL; profiles++)
		if (!recurs(profiles))
			name_list_add(&ret->profiles, "%s", *profiles);
	ordinary_order(ret, &ret->wanted);
	return (label == NULL || ret->label != NULL) && ret->applications.error == 0 &&
	       ret->profiles.error == 0 && ret->wanted.error == 0;
}

void view_done(struct layer_view *view)
{
	name_list_done(&view->applications);
	name_list_done(&view->profiles);
	name_list_done(&view->wanted);
	free(view->label);
}

static bool are_same(const struct name_list *a, const struct name_list *b)
{
	bool same = a->count == b->count;
	for (size_t i = 0; same && i < a->count; i++)
		same = strcmp(a->v[i], b->v[i]) == 0;
	return same;
}

/* Moves the layers that the table names into it. False without memory. */
static bool fill(const struct layer_view *view, struct pairs *read, struct table *table)
{
	table->layers = calloc(table->names.count + 1, sizeof *table->layers);
	if (table->layers == NULL)
		return false;
	for (; table->count < table->names.count; table->count++) {
		size_t at = name_list_find(&view->wanted, table->names.v[table->count]);
		assert(at < view->wanted.count);
		table->layers[table->count] = read[at];
		read[at] = (struct pairs){ 0 };
	}
	return view->is_reply || (table->is_spring ? spring_merge : ordinary_merge)(table);
}

enum view_verdict view_take(struct layer_view *view, struct pairs *read, struct table *ret)
{
	size_t shared = name_list_find(&view->wanted, LAYER_SHARED);
	assert(shared < view->wanted.count);
	struct table table = { .is_spring = spring_is_marked(&read[shared]) };
	struct name_list needed = { 0 };
	enum view_verdict verdict = VIEW_READY;
	if (!table.is_spring) {
		ordinary_order(view, &table.names);
		name_list_join(&needed, &table.names);
		verdict = view->applications.count > 2 ? VIEW_NEEDS_SPRING : VIEW_READY;
	} else if (!spring_order(view, read, &needed, &table.names)) {
		verdict = VIEW_NO_BRANCH;
	}
	int error = needed.error ?: table.names.error;
	if (error != 0) {
		verdict = error == E2BIG ? VIEW_TOO_MANY : VIEW_NO_MEMORY;
	} else if (!are_same(&needed, &view->wanted)) {
		struct name_list old = view->wanted;
		view->wanted = needed;
		needed = old;
		verdict = VIEW_READ_AGAIN;
	} else if (verdict == VIEW_READY && !fill(view, read, &table)) {
		verdict = VIEW_NO_MEMORY;
	}
	name_list_done(&needed);
	if (verdict == VIEW_READY)
		*ret = table;
	else
		table_done(&table);
	return verdict;
}
