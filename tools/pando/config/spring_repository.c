#include "tools/pando/config/spring_repository.h"

#include <dirent.h>
#include <errno.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "common/settings/spring_root.h"
#include "common/settings/spring_search.h"
#include "common/text/utf8.h"
#include "schema/runtime/rt_array.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_text.h"
#include "tools/pando/config/config_import.h"
#include "tools/pando/config/git_branch.h"
#include "tools/pando/config/spring_unserved.h"

#define LAYERS_MAX 10000u
#define DIRECTORIES_MAX 100000u
#define DEPTH_MAX 16u
#define BLANKS " \t\r\n"

/* Among files with the same stem, a later extension takes precedence. */
static const struct {
	const char *extension;
	enum config_format format;
} kinds[] = { { ".yaml", CONFIG_YAML }, { ".yml", CONFIG_YAML },
	{ ".properties", CONFIG_PROPERTIES } };
enum { KINDS = countof(kinds) };

struct reading {
	struct app *app;
	const char *directory, *label;
	struct spring_repository *out;
	size_t files, directories;
	/* As in spring_search.h, and the depth of the deepest directory that they can match. */
	char search_paths[SPRING_SEARCH_BYTES_MAX + 1];
	size_t depth;
};

struct folder {
	/* The path relative to the repository's top; empty for the top itself. */
	const char *path;
	size_t depth;
	bool is_searched;
};

char *spring_label_of(const char *branch)
{
	if (branch == NULL)
		return NULL;
	char *label = rt_calloc(3 * strlen(branch) + 1, 1), *to = label;
	for (; *branch != '\0'; branch++)
		to = *branch == '/' ? stpcpy(to, SPRING_SLASH) : mempcpy(to, branch, 1);
	return label;
}

struct pairs *spring_repository_layer(struct spring_repository *repository, const char *name)
{
	for (size_t i = repository->count; i > 0; i--)
		if (strcmp(repository->layers[i - 1].name, name) == 0)
			return &repository->layers[i - 1].values;
	repository->layers =
		rt_array_grow(repository->layers, repository->count, sizeof *repository->layers);
	struct config_layer *layer = &repository->layers[repository->count++];
	*layer = (struct config_layer){ .name = strdup(name) };
	MUST(layer->name != NULL);
	return &layer->values;
}

void spring_repository_done(struct spring_repository *repository)
{
	for (size_t i = 0; i < repository->count; i++) {
		free(repository->layers[i].name);
		pairs_done(&repository->layers[i].values);
	}
	rt_free(repository->layers);
	pairs_done(&repository->index);
	rt_free(repository->checkout);
	rt_free(repository->unserved_file);
}

void spring_note_directory(struct pairs *notes, const char *key, const char *folder)
{
	const char *list = pairs_get(notes, key) ?: "", *at = list;
	AUTO(rt_freep) char *item = rt_format("%.*s,", (int)strcspn(folder, ","), folder);
	size_t len = strlen(item);
	while (strchr(at, ',') != NULL && strncmp(at, item, len) < 0)
		at = strchr(at, ',') + 1;
	if (strncmp(at, item, len) != 0) {
		AUTO(rt_freep)
		char *longer = rt_format("%.*s%s%s", (int)(at - list), list, item, at);
		MUST(pairs_set(notes, key, longer));
	}
}

/* ---- Files ---- */

static struct pairs *document(const struct reading *r, const char *stem, size_t number)
{
	char *name = spring_layer_name("", stem, number, r->label);
	MUST(name != NULL);
	struct pairs *layer = spring_repository_layer(r->out, name);
	free(name);
	return layer;
}

/* Takes the values over. False above a limit. */
static bool add_document(const struct reading *r, const char *stem, struct pairs *values)
{
	struct pairs *first = document(r, stem, 0);
	size_t number = first->count > 0 ? spring_document_count(first) : 0;
	if (number == SPRING_DOCUMENTS_MAX || r->out->count > LAYERS_MAX)
		return false;
	char count[24];
	(void)snprintf(count, sizeof count, "%zu", number + 1);
	MUST(number == 0 || pairs_set(first, SPRING_DOCUMENTS, count));
	*document(r, stem, number) = *values;
	*values = (struct pairs){ 0 };
	return true;
}

static bool stem_ok(const char *stem)
{
	for (const char *c = stem; *c != '\0'; c++)
		if ((uint8_t)*c < ' ' || strchr(",@#\x7f", *c) != NULL)
			return false;
	return layer_name_ok(stem) && utf8_valid(stem, strlen(stem));
}

static int read_documents(
	struct reading *r, const char *path, const char *stem, enum config_format format)
{
	if (!stem_ok(stem))
		return app_fail(r->app, FAILED,
			"%s: a name must be UTF-8 without , @ # [ ] or control characters; "
			"rename the file or its folder",
			path);
	struct config_file file = { 0 };
	int status = config_import_parse(r->app, path, format, CONFIG_AS_SPRING, &file);
	for (size_t i = 0; status == OK && i < file.import_count; i++)
		status = spring_check_import(r->app, r->directory, path, &file.imports[i]);
	for (size_t i = 0; status == OK && i < file.layer_count; i++)
		if (!add_document(r, stem, &file.layers[i].values))
			status = app_fail(r->app, FAILED,
				"%s: more than %u documents under one name, or %u in all; join some",
				path, SPRING_DOCUMENTS_MAX, LAYERS_MAX);
	config_file_done(&file);
	r->files++;
	return status;
}

/* The index in `kinds` of the file's extension, or KINDS if it is not there. */
static size_t kind_of(const char *name)
{
	const char *dot = strrchr(name, '.') ?: "";
	size_t kind = 0;
	while (kind < KINDS && strcmp(dot, kinds[kind].extension) != 0)
		kind++;
	return kind;
}

static int read_config_file(
	struct reading *r, const struct folder *in, const char *path, const char *name)
{
	size_t kind = kind_of(name);
	AUTO(rt_freep)
	char *key = rt_format(SPRING_DIRECTORIES "%.*s",
		(int)(strlen(name) - strlen(kinds[kind].extension)), name);
	const char *stem = key + strlen(SPRING_DIRECTORIES);
	int status = OK;
	if (in->is_searched) {
		char *layer = spring_layer_name(in->path, stem, 0, NULL);
		MUST(layer != NULL);
		status = read_documents(r, path, layer, kinds[kind].format);
		if (in->depth > 0)
			spring_note_directory(&r->out->index, key, in->path);
		free(layer);
	} else if (!r->out->has_search_paths) {
		r->out->unserved_file = r->out->unserved_file ?: rt_strdup(path);
		r->depth = 0; /* one is enough */
	}
	return status;
}

/* ---- Directories ---- */

static int read_directory(struct reading *r, const struct folder *folder, const char *path);

static int read_subfolder(struct reading *r, const struct folder *in, const char *path)
{
	struct folder folder = { .path = path + strlen(r->directory) + 1, .depth = in->depth + 1 };
	struct spring_search search = {
		.paths = r->search_paths, .label = r->label, .steps = SPRING_SEARCH_STEPS
	};
	folder.is_searched = spring_search_rank(&search, folder.path) != SPRING_NOT_SEARCHED;
	if (++r->directories > DIRECTORIES_MAX && !r->out->has_search_paths)
		return OK;
	if (r->out->has_search_paths &&
		(r->directories > DIRECTORIES_MAX || folder.depth > DEPTH_MAX ||
			search.steps == 0 || strlen(folder.path) > SPRING_SEARCH_BYTES_MAX)) {
		/* Ends the walk, which a cycle of links would make endless. */
		r->depth = 0;
		return app_fail(r->app, FAILED,
			"%s: the folders are too deep or too many; narrow --search-paths, or remove a cycle of links",
			path);
	}
	if (folder.is_searched && strchr(folder.path, ',') != NULL)
		return app_fail(
			r->app, FAILED, "%s: a folder's name cannot have a comma; rename it", path);
	return read_directory(r, &folder, path);
}

static int read_entry(
	struct reading *r, const struct folder *in, const char *path, const char *name)
{
	struct stat about;
	bool is_known = stat(path, &about) == 0;
	if (is_known && S_ISDIR(about.st_mode)) {
		size_t files = r->files;
		int status = in->depth < r->depth ? read_subfolder(r, in, path) : OK;
		if (status == OK && in->is_searched && r->files == files)
			app_warn(r->app,
				"%s: skipped; --search-paths selects no file in this folder", path);
		return status;
	}
	if (kind_of(name) < KINDS && (!is_known || S_ISREG(about.st_mode)))
		return read_config_file(r, in, path, name);
	if (!in->is_searched)
		return OK;
	int status = is_known && S_ISREG(about.st_mode) ? spring_check_skipped(r->app, path) : OK;
	if (status == OK)
		app_warn(r->app, "%s: skipped; only .yml, .yaml and .properties files are imported",
			path);
	return status;
}

static int is_visible(const struct dirent *entry) { return entry->d_name[0] != '.'; }

static int weakest_first(const struct dirent **a, const struct dirent **b)
{
	return (int)kind_of((*a)->d_name) - (int)kind_of((*b)->d_name)
		       ?: strcmp((*a)->d_name, (*b)->d_name);
}

static int read_directory(struct reading *r, const struct folder *folder, const char *path)
{
	struct dirent **entries;
	int status = OK, count = scandir(path, &entries, is_visible, weakest_first);
	if (count < 0 && !folder->is_searched &&
		(!r->out->has_search_paths || folder->depth == r->depth))
		return OK;
	if (count < 0)
		return app_fail(r->app, FAILED,
			"%s: %s; --spring takes the readable directory of a repository", path,
			strerror(errno));
	for (int i = 0; i < count; i++) {
		AUTO(rt_freep) char *below = rt_format("%s/%s", path, entries[i]->d_name);
		status = read_entry(r, folder, below, entries[i]->d_name) ?: status;
		free(entries[i]);
	}
	free(entries);
	return status;
}

/* ---- The options ---- */

static bool has_only_known_placeholders(const char *name)
{
	for (; (name = strchr(name, '{')) != NULL; name++) {
		struct rt_slice word = rt_slice_of(name, strcspn(name, "}"));
		if (name[word.len] != '}' ||
			!(rt_slice_is(word, "{application") || rt_slice_is(word, "{profile") ||
				rt_slice_is(word, "{label")))
			return false;
	}
	return true;
}

/* Appends the pattern without surrounding blanks and needless slashes and dots. The result is never longer. */
static int add_search_path(struct reading *r, char *pattern)
{
	char *to = strchr(r->search_paths, '\0');
	size_t depth = 0;
	pattern += strspn(pattern, BLANKS);
	for (size_t len = strlen(pattern); len > 0 && strchr(BLANKS, pattern[len - 1]) != NULL;)
		pattern[--len] = '\0';
	for (const char *name; (name = strsep(&pattern, "/")) != NULL;) {
		if (*name == '\0' || strcmp(name, ".") == 0)
			continue;
		if (*name == '.' || !stem_ok(name) || !has_only_known_placeholders(name))
			return app_fail(r->app, USAGE,
				"--search-paths: %s: expected the name of a folder that is not hidden, in which *, ?, "
				"{application}, {profile} and {label} may occur",
				name);
		to = stpcpy(stpcpy(to, depth > 0 ? "/" : to > r->search_paths ? "," : ""), name);
		bool is_deep = strcmp(name, "**") == 0 ||
			       (strstr(name, "{label}") != NULL &&
				       strstr(r->label ?: "", SPRING_SLASH) != NULL);
		depth += is_deep ? DEPTH_MAX + 1 : 1;
	}
	r->depth = depth > r->depth ? depth : r->depth;
	return OK;
}

static int take_search_paths(struct reading *r, const char *given)
{
	r->out->has_search_paths = given != NULL;
	if (given == NULL) {
		r->depth = DEPTH_MAX; /* to find out whether the option may have been forgotten */
		return OK;
	}
	if (strlen(given) > SPRING_SEARCH_BYTES_MAX)
		return app_fail(r->app, USAGE, "--search-paths: more than %u bytes; use a wildcard",
			SPRING_SEARCH_BYTES_MAX);
	AUTO(rt_freep) char *copy = rt_strdup(given);
	int status = OK;
	for (char *rest = copy; status == OK && rest != NULL;)
		status = add_search_path(r, strsep(&rest, ","));
	return status;
}

/* The files are read as they are, so --label must not be taken for a way to select a branch in Git. A directory within
 * a checkout may hold an export of any branch, and there --label is believed. */
static int take_branch(const struct reading *r)
{
	if (r->label != NULL && !stem_ok(r->label))
		return app_fail(r->app, USAGE,
			"--label: expected the name of a branch, without , @ # [ or ]");
	AUTO(rt_freep) char *branch = git_branch(r->directory, r->label == NULL);
	r->out->checkout = spring_label_of(branch);
	int status = OK;
	if (branch != NULL && r->label != NULL && strcmp(r->out->checkout, r->label) != 0)
		status = app_fail(r->app, USAGE,
			"%s has the branch %s checked out; check out the one that --label names, or "
			"detach HEAD to import these files under that label",
			r->directory, branch);
	return status;
}

static void add_notes(const struct reading *r)
{
	struct pairs *shared = document(r, LAYER_SHARED, 0);
	MUST(pairs_set(shared, SPRING_MARK, SPRING_RULES) &&
		pairs_set(shared, SPRING_BRANCH, r->label ?: SPRING_DEFAULT_BRANCH));
	MUST(*r->search_paths == '\0' || pairs_set(shared, SPRING_SEARCH_PATHS, r->search_paths));
}

int spring_repository_read(struct app *a, const char *directory, const char *label,
	const char *search_paths, struct spring_repository *out)
{
	struct reading r = { .app = a, .directory = directory, .label = label, .out = out };
	int status = take_branch(&r) ?: take_search_paths(&r, search_paths);
	if (status != OK)
		return status;
	status = read_directory(&r, &(struct folder){ .path = "", .is_searched = true }, directory);
	if (status != OK)
		return app_fail(a, status, "nothing was changed");
	if (*r.search_paths != '\0' && out->index.count == 0)
		return app_fail(a, FAILED,
			"--search-paths selects no file in the folders of %s; correct it, or give / for the top alone",
			directory);
	if (r.files == 0)
		return app_fail(a, FAILED,
			"%s has no .yml, .yaml or .properties file; nothing was changed",
			directory);
	add_notes(&r);
	return OK;
}
