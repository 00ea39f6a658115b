#include "common/settings/settings_acl.h"

#include <stdlib.h>

#include "common/policy/acl_list.h"

static size_t count_of(const struct pando_acl *list)
{
	size_t count = 0;
	while (list != NULL && list[count].scheme != NULL)
		count++;
	return count;
}

void common_acl_done(struct common_acl *a)
{
	for (const struct pando_acl *e = a->entries; e != NULL && e->scheme != NULL; e++)
		free((void *)(uintptr_t)e->scheme);
	free(a->entries);
	*a = (struct common_acl){ 0 };
}

/* Appends the entry's identity with those permissions, unless there are none. One allocation has both strings. */
static bool append(struct pando_acl *to, const struct pando_acl *entry, int perms)
{
	if (perms == 0 || (acl_perms_of(to, entry) & perms) == perms)
		return true;
	size_t scheme_bytes = strlen(entry->scheme) + 1, id_bytes = strlen(entry->id) + 1;
	char *text = malloc(scheme_bytes + id_bytes);
	if (text == NULL)
		return false;
	memcpy(text, entry->scheme, scheme_bytes);
	memcpy(text + scheme_bytes, entry->id, id_bytes);
	to[count_of(to)] = (struct pando_acl){ perms, text, text + scheme_bytes };
	return true;
}

bool common_acl_add(struct common_acl *a, const struct pando_acl *list)
{
	if (acl_perms_of(list, NULL) & PANDO_READ)
		return true;
	const struct pando_acl *sides[2] = { a->entries != NULL ? a->entries : list, list };
	struct common_acl both = {
		.entries = calloc(count_of(sides[0]) + count_of(list) + 1, sizeof *both.entries),
		.is_mixed = a->is_mixed || !acl_readers_within(sides[0], list) ||
			    !acl_readers_within(list, sides[0]),
	};
	bool good = both.entries != NULL;
	for (size_t i = 0; i < 2; i++)
		for (const struct pando_acl *e = sides[i]; good && e != NULL && e->scheme != NULL;
			e++)
			good = append(
				both.entries, e, acl_perms_of(sides[0], e) & acl_perms_of(list, e));
	common_acl_done(good ? a : &both);
	if (good)
		*a = both;
	return good;
}

static bool is_masked(const struct pando_acl *entry)
{
	const char *hash = strrchr(entry->id, ':');
	return strcmp(entry->scheme, "digest") == 0 && hash != NULL && strcmp(hash, ":x") == 0;
}

bool acl_is_masked(const struct pando_acl *list)
{
	for (; list != NULL && list->scheme != NULL; list++)
		if (is_masked(list))
			return true;
	return false;
}

struct pando_acl *common_acl_list(const struct common_acl *a, bool has_login)
{
	struct pando_acl *list = calloc(count_of(a->entries) + 2, sizeof *list), *end = list;
	if (list == NULL)
		return NULL;
	for (const struct pando_acl *e = a->entries; e->scheme != NULL; e++)
		if (!is_masked(e))
			*end++ = *e;
	/* With mixed readers, each of several logins may be good for only some of the layers. */
	if (has_login && !a->is_mixed && acl_is_masked(a->entries))
		*end++ = (struct pando_acl){ PANDO_READ | PANDO_WRITE, "auth", "" };
	if (end == list) /* a list must have an entry */
		*end = (struct pando_acl){ 0, "world", "anyone" };
	return list;
}
