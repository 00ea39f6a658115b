#include "tools/pando/config/spring_import.h"

#include <stdlib.h>

#include "common/settings/spring_root.h"
#include "schema/runtime/rt_array.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_text.h"
#include "tools/pando/config/clear_copies.h"
#include "tools/pando/config/config_import.h"
#include "tools/pando/config/import_secrets.h"
#include "tools/pando/config/layer_change.h"

/* A layer that changes. */
struct step {
	const char *name;
	const struct pairs *before, *after;
};

struct plan {
	struct app *app;
	const struct spring_import *import;
	struct spring_repository stored; /* the branch's layers, as they are */
	struct step *steps;
	size_t step_count, changes;
	int read_error, copies_status;
};

bool is_spring_root(const struct app *a, struct pando *client, const char *root)
{
	AUTO(pairs_done) struct pairs shared = { 0 };
	return config_read_layer(a, client, root, LAYER_SHARED, &shared) == PANDO_OK &&
	       spring_is_marked(&shared);
}

/* ---- What is there ---- */

static bool is_in_branch(const char *name, const char *label)
{
	const char *at = strchr(name, '@');
	return strcmp(at != NULL ? at + 1 : SPRING_DEFAULT_BRANCH,
		       label ?: SPRING_DEFAULT_BRANCH) == 0;
}

static int read_layer(struct plan *p, const char *name, bool is_marked)
{
	const struct spring_import *import = p->import;
	bool is_ours = is_in_branch(name, import->label);
	if (is_marked && !is_ours)
		return OK;
	struct pairs other = { 0 },
		     *layer = is_ours ? spring_repository_layer(&p->stored, name) : &other;
	int rc = config_read_layer(p->app, import->client, import->root, name, layer), status = OK;
	if (rc != PANDO_OK)
		status = app_refused(p->app, rc, name);
	else if (!is_marked && layer->count > 0 && !spring_is_marked(layer))
		status = app_fail(p->app, FAILED,
			"%s holds ordinary layers, such as %s, whose readers would get other values; "
			"choose another --root",
			import->root, name);
	pairs_done(&other);
	return status;
}

static int read_stored(struct plan *p, bool is_marked)
{
	struct pando_reply *reply = NULL;
	AUTO(rt_freep) char *path = rt_format("%s/layers", p->import->root);
	int rc = pando_children(p->import->client, path, NULL, (int)p->app->timeout_ms, &reply);
	int status = rc == PANDO_OK || rc == PANDO_NO_NODE ? OK : app_refused(p->app, rc, path);
	for (size_t i = 0; rc == PANDO_OK && status == OK && i < reply->names_count; i++)
		status = read_layer(p, reply->names[i], is_marked);
	pando_reply_free(reply);
	return status;
}

/* ---- The branch's notes ---- */

static struct pairs *notes_of(struct spring_repository *repository, const char *label)
{
	char *name = spring_layer_name("", LAYER_SHARED, 0, label);
	MUST(name != NULL);
	struct pairs *notes = spring_repository_layer(repository, name);
	free(name);
	return notes;
}

/* Reads a branch's `application`. False if there is no such branch, or with p->read_error set. */
static bool read_notes(struct plan *p, const char *label, struct pairs *out)
{
	char *name = spring_layer_name("", LAYER_SHARED, 0, label);
	MUST(name != NULL);
	pairs_done(out);
	p->read_error = config_read_layer(p->app, p->import->client, p->import->root, name, out)
				?: p->read_error;
	free(name);
	return pairs_get(out, SPRING_BRANCH) != NULL;
}

/* `served` has the notes of what a reader without a label gets; `last` is its branch in Git, or NULL. */
static int check_checkout(
	const struct plan *p, const char *checkout, const struct pairs *served, const char *last)
{
	if (p->import->label != NULL || checkout == NULL)
		return OK;
	if (last != NULL && strcmp(last, checkout) != 0)
		return app_fail(p->app, USAGE,
			"the branch %s is checked out, but applications without a label get %s from %s; "
			"check that out, or add --label to import this branch beside it",
			checkout, last, p->import->root);
	if (last == NULL && pairs_get(served, SPRING_BRANCH) != NULL &&
		strcmp(checkout, SPRING_DEFAULT_BRANCH) != 0)
		app_warn(p->app,
			"from now on, applications without a label get the branch %s from %s; "
			"if that is a mistake, use `config rollback`",
			checkout, p->import->root);
	return OK;
}

/* A branch can be stored with and without a label, and an import renews only one of the two. */
static void warn_of_other_readers(struct plan *p, const char *checkout, const char *last)
{
	const char *label = p->import->label, *branch = label ?: checkout ?: last;
	AUTO(pairs_done) struct pairs notes = { 0 };
	if (branch == NULL)
		return;
	bool is_main = strcmp(branch, SPRING_DEFAULT_BRANCH) == 0,
	     is_last = last != NULL && strcmp(branch, last) == 0;
	if (is_main && last != NULL && !is_last && !read_notes(p, last, &notes))
		app_warn(p->app,
			"this replaces the branch %s; if applications name it, import it with --label",
			last);
	else if (!is_main && (label != NULL ? is_last : read_notes(p, branch, &notes)))
		app_warn(p->app, "%s has a second copy of the branch %s; import it %s --label too",
			p->import->root, branch, label != NULL ? "without" : "with");
}

/* Without its search paths, a service would get only the shared files. A root imported without them needs none. */
static int check_search_paths(const struct plan *p, const struct spring_repository *repository,
	const struct pairs *notes, bool is_marked)
{
	const char *paths = pairs_get(notes, SPRING_SEARCH_PATHS);
	if (paths != NULL && !repository->has_search_paths)
		return app_fail(p->app, USAGE,
			"%s was imported with --search-paths '%s'; give that again, or / for the top alone",
			p->import->root, paths);
	if (!is_marked && repository->unserved_file != NULL)
		return app_fail(p->app, USAGE,
			"%s would not be served; add the Config Server's --search-paths, such as '{application}', "
			"or / for the top alone",
			repository->unserved_file);
	return OK;
}

static int check_import(struct plan *p, const struct spring_repository *repository, bool is_marked)
{
	AUTO(pairs_done) struct pairs served = { 0 };
	bool falls_back = !read_notes(p, NULL, &served) &&
			  read_notes(p, SPRING_FALLBACK_BRANCH, &served);
	const struct pairs *own = notes_of(&p->stored, p->import->label);
	const char *last = pairs_get(&served, SPRING_CHECKOUT);
	int status = p->import->label == NULL && p->read_error != PANDO_OK
			     ? app_refused(p->app, p->read_error, p->import->root)
			     : OK;
	status = status
			 ?: check_checkout(p, repository->checkout, &served,
				    falls_back ? SPRING_FALLBACK_BRANCH : last);
	status = status
			 ?: check_search_paths(p, repository,
				    pairs_get(own, SPRING_BRANCH) != NULL ? own : &served,
				    is_marked);
	if (status == OK)
		warn_of_other_readers(p, repository->checkout, last);
	return status;
}

/* A file that is gone stays in the index, so that a refresh empties its source. */
static void complete_notes(struct plan *p, struct spring_repository *repository)
{
	const char *label = p->import->label;
	const struct pairs *before = notes_of(&p->stored, label);
	struct pairs *after = notes_of(repository, label), *index = &repository->index;
	const char *checkout = repository->checkout ?: pairs_get(before, SPRING_CHECKOUT);
	if (is_in_branch(LAYER_SHARED, label))
		MUST(pairs_set(after, SPRING_CHECKOUT, label ?: checkout));
	for (size_t i = 0; index->count > 0 && i < before->count; i++) {
		const struct pair *note = &before->v[i];
		if (strncmp(note->key, SPRING_DIRECTORIES, strlen(SPRING_DIRECTORIES)) != 0)
			continue;
		for (const char *at = note->value; strchr(at, ',') != NULL;
			at = strchr(at, ',') + 1)
			spring_note_directory(index, note->key, at);
	}
	for (size_t i = 0; i < index->count; i++)
		MUST(pairs_set(after, index->v[i].key, index->v[i].value));
}

/* ---- What changes ---- */

/* A file keeps its number of documents, so that a refresh empties those that are gone. */
static void keep_documents(const struct pairs *before, struct pairs *after)
{
	if (spring_document_count(before) > spring_document_count(after))
		MUST(pairs_set(after, SPRING_MARK, SPRING_RULES) &&
			pairs_set(after, SPRING_DOCUMENTS, pairs_get(before, SPRING_DOCUMENTS)));
}

/* Sorts by file, with `application` last, since writing that layer makes a new branch visible. */
static int file_order(const char *a, const char *b)
{
	struct rt_slice x = rt_slice_of(a, strcspn(a, "#@")), y = rt_slice_of(b, strcspn(b, "#@"));
	int order = rt_slice_is(x, LAYER_SHARED) - rt_slice_is(y, LAYER_SHARED);
	order = order ?: memcmp(a, b, x.len < y.len ? x.len : y.len);
	return order ?: (x.len > y.len) - (x.len < y.len);
}

static int by_file(const void *a, const void *b)
{
	const struct step *x = a, *y = b;
	return file_order(x->name, y->name) ?: strverscmp(x->name, y->name);
}

static void find_steps(struct plan *p, struct spring_repository *repository)
{
	for (size_t i = 0; i < repository->count; i++)
		(void)spring_repository_layer(&p->stored, repository->layers[i].name);
	for (size_t i = 0; i < p->stored.count; i++)
		keep_documents(&p->stored.layers[i].values,
			spring_repository_layer(repository, p->stored.layers[i].name));
	ASSERT(p->stored.count == repository->count); /* so neither array is reallocated again */
	p->steps = rt_calloc(p->stored.count, sizeof *p->steps);
	for (size_t i = 0; i < p->stored.count; i++) {
		const struct config_layer *old = &p->stored.layers[i];
		struct pairs *after = spring_repository_layer(repository, old->name);
		if (p->import->has_new_secrets)
			import_secrets_keep_unchanged(
				p->app, &p->import->ring, p->import->root, old, after);
		if (!pairs_equal(&old->values, after))
			p->steps[p->step_count++] = (struct step){ old->name, &old->values, after };
	}
	qsort(p->steps, p->step_count, sizeof *p->steps, by_file);
}

/* ---- Writing ---- */

struct edits {
	struct pando_settings_edit *v;
	const char **stored; /* the value that each replaces */
	size_t count;
};

static void add_edit(
	struct edits *edits, const struct step *step, const char *key, const char *value)
{
	edits->v = rt_array_grow(edits->v, edits->count, sizeof *edits->v);
	edits->stored = rt_array_grow(edits->stored, edits->count, sizeof *edits->stored);
	edits->stored[edits->count] = pairs_get(step->before, key);
	edits->v[edits->count++] = (struct pando_settings_edit){ step->name, key, value };
}

/* A key that is only set again would keep its old position. */
static void add_edits(struct edits *edits, const struct step *step)
{
	for (size_t i = step->before->count; i > 0; i--)
		add_edit(edits, step, step->before->v[i - 1].key, NULL);
	struct pair *all = pairs_in_order(step->after);
	MUST(all != NULL);
	for (size_t i = 0; i < step->after->count; i++)
		add_edit(edits, step, all[i].key, all[i].value);
	free(all);
}

/* Counts the keys of `layer` that `except` lacks, other than notes. */
static size_t count_keys(const struct pairs *layer, const struct pairs *except)
{
	size_t count = 0;
	for (size_t i = 0; i < layer->count; i++)
		count += !spring_is_note(layer->v[i].key) &&
			 pairs_get(except, layer->v[i].key) == NULL;
	return count;
}

static int write_change(struct plan *p, const struct step *steps, size_t count)
{
	const struct spring_import *import = p->import;
	struct out *out = &p->app->out;
	struct edits edits = { 0 };
	for (size_t i = 0; i < count; i++)
		add_edits(&edits, &steps[i]);
	struct layer_change change = { import->root, edits.v, edits.count, import->who, import->why,
		.is_plaintext = import->is_plaintext, .stored = edits.stored };
	/* A secret that has been set since check_secrets is somebody else's write. */
	int rc = layer_change_run(p->app, import->client, &change) == OK ? change.result
									 : PANDO_BAD_VERSION;
	if (rc == PANDO_OK) {
		for (const struct step *step = steps; step < steps + count; step++)
			config_print_layer(out, step->name,
				count_keys(step->after, &(struct pairs){ 0 }),
				count_keys(step->before, step->after));
		config_print_change(out, change.number);
		p->changes++;
		int r = clear_copies_encrypt(
			p->app, &import->ring, import->root, edits.v, edits.count);
		p->copies_status = p->copies_status ?: r;
	}
	rt_free(edits.v);
	rt_free(edits.stored);
	return rc;
}

/* The first step of a file, near the middle; 0 if all are of one file. */
static size_t find_split(const struct step *steps, size_t count)
{
	size_t split = 0;
	for (size_t i = 1; i < count && (split == 0 || i <= count / 2); i++)
		if (file_order(steps[i - 1].name, steps[i].name) != 0)
			split = i;
	return split;
}

/* Writes the steps as one change if that fits into a request, and otherwise in halves. */
static int write_steps(struct plan *p, const struct step *steps, size_t count)
{
	int rc = write_change(p, steps, count);
	size_t split = rc == PANDO_TOO_LARGE ? find_split(steps, count) : 0;
	if (split > 0)
		return write_steps(p, steps, split) ?: write_steps(p, steps + split, count - split);
	return rc == PANDO_OK ? OK
			      : app_refused(p->app, rc,
					rc == PANDO_TOO_LARGE ? steps->name : p->import->root);
}

/* An import may take several changes, so all are checked before the first. */
static int check_secrets(const struct plan *p)
{
	int r = OK;
	for (size_t i = 0; !p->import->is_plaintext && i < p->step_count; i++) {
		const char *key = guard_layer_exposes(p->steps[i].before, p->steps[i].after);
		if (key != NULL)
			r = exposure_fail(p->app, p->steps[i].name, key);
	}
	return r;
}

static int write_plan(struct plan *p)
{
	if (p->step_count == 0) {
		out_str(&p->app->out, p->app->out.json ? "{\"change\":null}\n" : "no change\n");
		return OK;
	}
	int status = write_steps(p, p->steps, p->step_count);
	if (status != OK && p->changes > 0)
		app_warn(p->app,
			"only some files were imported; correct that, and run the import again");
	else if (p->changes > 1)
		app_warn(p->app, "the files did not fit into one request, so they took %zu changes",
			p->changes);
	return status ?: p->copies_status;
}

int spring_import_store(
	struct app *a, const struct spring_import *import, struct spring_repository *repository)
{
	struct plan p = { .app = a, .import = import };
	bool is_marked = is_spring_root(a, import->client, import->root);
	int status = read_stored(&p, is_marked) ?: check_import(&p, repository, is_marked);
	if (status == OK) {
		complete_notes(&p, repository);
		MUST(is_marked || pairs_set(spring_repository_layer(repository, LAYER_SHARED),
					  SPRING_MARK, SPRING_RULES));
		find_steps(&p, repository);
		status = check_secrets(&p) ?: write_plan(&p);
	}
	rt_free(p.steps);
	spring_repository_done(&p.stored);
	return status;
}
