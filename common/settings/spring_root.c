/* The order of documents in a Config Server's reply, and in the application that has loaded them. */
#include "common/settings/spring_root.h"

#include <errno.h>
#include <stdlib.h>

#include "common/settings/spring_search.h"

#define PROFILE_BYTES_MAX 200u

struct search {
	const struct layer_view *view;
	struct pairs *read;
	struct name_list *needed; /* also keeps the first error */
	struct name_list base;    /* the documents that may choose profiles, the strongest first */
	struct pairs none;
	/* The label in the names of the branch's layers, and its `application`. */
	const char *label;
	const struct pairs *notes;
	/* Borrows its lists. Its profiles are those of the request, without groups and includes. */
	struct spring_search directories;
};

/* A file that a request sees in a directory. */
struct found {
	const char *folder;
	size_t rank, file;
};

size_t spring_document_count(const struct pairs *first)
{
	unsigned long count = strtoul(pairs_get(first, SPRING_DOCUMENTS) ?: "1", NULL, 10);
	return count < 1 ? 1 : count > SPRING_DOCUMENTS_MAX ? SPRING_DOCUMENTS_MAX : count;
}

char *spring_layer_name(const char *folder, const char *file, size_t document, const char *label)
{
	size_t len = strcspn(folder, ",");
	char *name, number[24] = "", *prefix = calloc(len + 2, strlen(SPRING_SLASH)), *to = prefix;
	if (prefix == NULL)
		return NULL;
	for (size_t i = 0; len > 0 && i <= len; i++)
		to = i == len || folder[i] == '/' ? mempcpy(to, SPRING_SLASH, strlen(SPRING_SLASH))
						  : mempcpy(to, &folder[i], 1);
	bool has_label = label != NULL && strcmp(label, SPRING_DEFAULT_BRANCH) != 0;
	if (document > 0)
		(void)snprintf(number, sizeof number, "#%zu", document);
	int printed = asprintf(&name, "%s%s%s%s%s", prefix, file, number, has_label ? "@" : "",
		has_label ? label : "");
	free(prefix);
	return printed < 0 ? NULL : name;
}

static void note_error(struct search *s, int error)
{
	s->needed->error = s->needed->error ?: error;
}

static void finish(struct search *s, struct name_list *list)
{
	note_error(s, list->error);
	name_list_done(list);
}

/* The layer is empty if it has not been read yet. */
static struct pairs *layer_called(struct search *s, const char *name)
{
	name_list_add(s->needed, "%s", name);
	size_t at = name_list_find(&s->view->wanted, name);
	return at < s->view->wanted.count ? &s->read[at] : &s->none;
}

/* Also adds its name to `out`, unless that is NULL. */
static const struct pairs *document(struct search *s, const char *folder, const char *file,
	size_t number, struct name_list *out)
{
	char *name = spring_layer_name(folder, file, number, s->label);
	if (name == NULL) {
		note_error(s, ENOMEM);
		return &s->none;
	}
	const struct pairs *layer = layer_called(s, name);
	if (out != NULL)
		name_list_add(out, "%s", name);
	free(name);
	return layer;
}

/* ---- Branches ---- */

static bool select_branch(struct search *s, const char *label)
{
	s->label = label;
	s->notes = document(s, "", LAYER_SHARED, 0, NULL);
	return pairs_get(s->notes, SPRING_BRANCH) != NULL;
}

static bool find_branch(struct search *s)
{
	const char *label = s->view->label ?: SPRING_DEFAULT_BRANCH;
	/* Every reader needs this layer, for the root's mark. */
	const char *checkout = pairs_get(layer_called(s, LAYER_SHARED), SPRING_CHECKOUT);
	if (select_branch(s, label))
		return true;
	if (strcmp(label, SPRING_DEFAULT_BRANCH) == 0)
		return select_branch(s, SPRING_FALLBACK_BRANCH);
	return checkout != NULL && strcmp(checkout, label) == 0 && select_branch(s, NULL);
}

/* ---- Files ---- */

static struct name_list default_profile(void)
{
	static char name[] = SPRING_DEFAULT_PROFILE, *names[] = { name, NULL };
	return (struct name_list){ .v = names, .count = 1 };
}

static void prepare_dirs(struct search *s)
{
	const struct name_list *all = &s->view->applications;
	/* A request does not name the shared application, unless it names no other. */
	size_t implied = all->count > 1;
	s->directories =
		(struct spring_search){ .paths = pairs_get(s->notes, SPRING_SEARCH_PATHS) ?: "",
			.applications = { .v = all->v + implied, .count = all->count - implied },
			.profiles = s->view->is_reply ? s->view->profiles : default_profile(),
			.label = s->view->label ?: SPRING_DEFAULT_BRANCH,
			.steps = SPRING_SEARCH_STEPS };
	if (strlen(s->directories.paths) > SPRING_SEARCH_BYTES_MAX)
		note_error(s, E2BIG);
}

static const char *dirs_with(struct search *s, const char *file)
{
	char *key;
	if (*s->directories.paths == '\0')
		return "";
	if (asprintf(&key, SPRING_DIRECTORIES "%s", file) < 0) {
		note_error(s, ENOMEM);
		return "";
	}
	const char *directories = pairs_get(s->notes, key) ?: "";
	free(key);
	return directories;
}

/* The directories that one wildcard matches are in the order of their paths. */
static int weakest_first(const void *a, const void *b)
{
	const struct found *x = a, *y = b;
	size_t x_len = strcspn(x->folder, ","), y_len = strcspn(y->folder, ",");
	int order = (x->rank > y->rank) - (x->rank < y->rank);
	order = order ?: memcmp(x->folder, y->folder, x_len < y_len ? x_len : y_len);
	order = order ?: (x_len > y_len) - (x_len < y_len);
	return order ?: (x->file > y->file) - (x->file < y->file);
}

/* Returns the number of files found. */
static size_t find_in_dirs(
	struct search *s, const struct name_list *files, struct found ret[NAME_LIST_MAX])
{
	size_t count = 0;
	for (size_t i = 0; i < files->count; i++) {
		const char *at = dirs_with(s, files->v[i]);
		while (*at != '\0' && s->needed->error == 0) {
			size_t len = strcspn(at, ","),
			       rank = spring_search_rank(&s->directories, at);
			if (s->directories.steps == 0 || count == NAME_LIST_MAX ||
				len > SPRING_SEARCH_BYTES_MAX)
				note_error(s, E2BIG);
			else if (rank != SPRING_NOT_SEARCHED)
				ret[count++] = (struct found){ at, rank, i };
			at += len + (at[len] == ',');
		}
	}
	qsort(ret, count, sizeof *ret, weakest_first);
	return count;
}

static void list_file(struct search *s, const char *folder, const char *file, struct name_list *out)
{
	if (s->needed->error != 0)
		return;
	for (size_t n = spring_document_count(document(s, folder, file, 0, NULL)); n > 0; n--)
		(void)document(s, folder, file, n - 1, out);
}

/* Adds the documents of the files for these profiles and for none, the strongest first. The profile decides first,
 * then the directory, of which the top is the weakest, and then the application. */
static void list_documents(
	struct search *s, const struct name_list *profiles, struct name_list *out)
{
	for (size_t p = profiles->count + 1; p > 0 && s->needed->error == 0; p--) {
		struct name_list files = { 0 };
		struct found found[NAME_LIST_MAX];
		for (size_t a = 0; a < s->view->applications.count; a++)
			name_list_add(&files, "%s%s%s", s->view->applications.v[a],
				p > 1 ? "-" : "", p > 1 ? profiles->v[p - 2] : "");
		for (size_t i = find_in_dirs(s, &files, found); i > 0; i--)
			list_file(s, found[i - 1].folder, files.v[found[i - 1].file], out);
		for (size_t i = files.count; i > 0; i--)
			list_file(s, "", files.v[i - 1], out);
		finish(s, &files);
	}
}

/* ---- Profiles ---- */

/* Passes over what cannot be in a layer's name, such as a ${reference}. */
static void split_profiles(const char *text, struct name_list *out, size_t *inout_items)
{
	for (; text != NULL; ++*inout_items) {
		if (*inout_items == NAME_LIST_MAX) {
			out->error = E2BIG;
			return;
		}
		text += strspn(text, " ");
		size_t len = strcspn(text, " ,/@#[]${}\t\n\r");
		const char *end = text + len + strspn(text + len, " "), *comma = strchr(end, ',');
		if (len > 0 && len <= PROFILE_BYTES_MAX && (*end == '\0' || end == comma))
			name_list_add(out, "%.*s", (int)len, text);
		text = comma != NULL ? comma + 1 : NULL;
	}
}

/* Adds the profiles in a key's value, or in its list. False if the layer has neither. */
static bool read_profiles(const struct pairs *layer, const char *key, struct name_list *out)
{
	size_t items = 0;
	split_profiles(pairs_get(layer, key), out, &items);
	for (size_t i = 0; out->error == 0; i++) {
		char element[2 * PROFILE_BYTES_MAX];
		(void)snprintf(element, sizeof element, "%s[%zu]", key, i);
		const char *value = pairs_get(layer, element);
		if (value == NULL)
			break;
		split_profiles(value, out, &items);
	}
	return items > 0;
}

static bool is_active(struct search *s, const char *name, const struct name_list *profiles)
{
	struct name_list wanted = { 0 };
	bool active = !read_profiles(layer_called(s, name), SPRING_ON_PROFILE, &wanted);
	for (size_t i = 0; !active && i < wanted.count; i++)
		active = name_list_has(profiles, wanted.v[i]);
	finish(s, &wanted);
	return active;
}

/* Adds the documents that apply to these profiles. */
static void select_documents(
	struct search *s, const struct name_list *profiles, struct name_list *out)
{
	struct name_list all = { 0 };
	list_documents(s, profiles, &all);
	for (size_t i = 0; i < all.count; i++)
		if (is_active(s, all.v[i], profiles))
			name_list_add(out, "%s", all.v[i]);
	finish(s, &all);
}

static void read_strongest(struct search *s, const char *key, struct name_list *out)
{
	for (size_t i = 0; i < s->base.count; i++)
		if (read_profiles(layer_called(s, s->base.v[i]), key, out))
			return;
}

/* Adds each profile, followed by the members of its group. The list's limit bounds the recursion. */
static void expand(struct search *s, const struct name_list *profiles, struct name_list *out)
{
	for (size_t i = 0; i < profiles->count && out->error == 0; i++) {
		if (name_list_has(out, profiles->v[i]))
			continue;
		char key[PROFILE_BYTES_MAX + sizeof "spring.profiles.group."];
		struct name_list members = { 0 };
		name_list_add(out, "%s", profiles->v[i]);
		(void)snprintf(key, sizeof key, "spring.profiles.group.%s", profiles->v[i]);
		read_strongest(s, key, &members);
		expand(s, &members, out);
		finish(s, &members);
	}
}

static void expand_included(struct search *s, struct name_list *out)
{
	struct name_list included = { 0 };
	for (size_t i = 0; i < s->base.count; i++)
		(void)read_profiles(
			layer_called(s, s->base.v[i]), "spring.profiles.include", &included);
	expand(s, &included, out);
	finish(s, &included);
}

/* ---- The two orders ---- */

/* A refresh keeps the sources that have vanished, so a document that does not apply is sent empty. Not so in the first
 * reply, whose empty source would then replace the full one of the second. */
static void order_reply(struct search *s, struct name_list *out)
{
	struct name_list profiles = { 0 };
	expand(s, &s->view->profiles, &profiles);
	expand_included(s, &profiles);
	if (spring_is_first_request(s->view))
		select_documents(s, &profiles, out);
	else
		list_documents(s, &profiles, out);
	for (size_t i = 0; i < out->count; i++)
		if (!is_active(s, out->v[i], &profiles))
			pairs_done(layer_called(s, out->v[i]));
	finish(s, &profiles);
}

static void expand_default(struct search *s, struct name_list *out)
{
	struct name_list profiles = default_profile();
	expand(s, &profiles, out);
}

static void find_active_profiles(struct search *s, struct name_list *out)
{
	struct name_list chosen = { 0 };
	name_list_join(&chosen, &s->view->profiles);
	if (chosen.count == 0)
		read_strongest(s, "spring.profiles.active", &chosen);
	expand_included(s, out);
	expand(s, &chosen, out);
	if (out->count == 0)
		expand_default(s, out);
	finish(s, &chosen);
}

/* An application loads the default profile, and then its active ones. Documents that those add rank above the rest. */
static void order_application(struct search *s, struct name_list *out)
{
	struct name_list initial = { 0 }, active = { 0 }, first = { 0 }, second = { 0 };
	expand_default(s, &initial);
	expand_included(s, &initial);
	select_documents(s, &initial, &first);
	find_active_profiles(s, &active);
	s->directories.profiles = active;
	select_documents(s, &active, &second);
	for (size_t i = 0; i < second.count; i++)
		if (!name_list_has(&first, second.v[i]))
			name_list_add(out, "%s", second.v[i]);
	for (size_t i = 0; i < first.count; i++)
		if (is_active(s, first.v[i], &active))
			name_list_add(out, "%s", first.v[i]);
	finish(s, &initial);
	finish(s, &active);
	finish(s, &first);
	finish(s, &second);
}

bool spring_order(const struct layer_view *view, struct pairs *read, struct name_list *needed,
	struct name_list *order)
{
	struct search s = { .view = view, .read = read, .needed = needed };
	if (!find_branch(&s))
		return false;
	prepare_dirs(&s);
	select_documents(&s, &(struct name_list){ 0 }, &s.base);
	if (view->is_reply)
		order_reply(&s, order);
	else
		order_application(&s, order);
	finish(&s, &s.base);
	return true;
}
