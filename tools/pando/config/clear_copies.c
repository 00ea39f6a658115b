#include "tools/pando/config/clear_copies.h"

#include <stdlib.h>

#include "common/settings/settings_record.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "tools/config_file/config_file.h"
#include "tools/pando/cli/ask_auto.h"
#include "tools/pando/lib/secrets/secrets.h"
#include "tools/pando/lib/tree/tree.h"
#include "tools/pando/lib/tree/walk_auto.h"

struct property {
	const char *layer, *key;
	struct pairs texts; /* by clear value, so that equal values stay equal for config diff */
};

struct rewrite {
	struct app *app;
	const struct keyring *ring;
	const char *root;
	struct property *properties;
	size_t count;
};

static int encrypt_once(const struct rewrite *w, struct property *p, char *value)
{
	if (pairs_get(&p->texts, value) != NULL)
		return OK;
	char *path = layer_path(w->root, p->layer), *text = NULL;
	MUST(path != NULL);
	AUTO(rt_freep) char *full = full_path(link_chroot(&w->app->main), path);
	struct cipher_error error;
	bool good = cipher_encrypt(w->ring->encrypting, (struct cipher_place){ full, p->key },
		&(struct clear_text){ value, strlen(value) }, &text, &error);
	MUST(!good || pairs_set(&p->texts, value, text));
	free(text);
	free(path);
	return good ? OK : app_fail(w->app, FAILED, "%s", error.text);
}

/* Sets *inout_changed if it has encrypted a value. */
static int encrypt_layers(const struct rewrite *w, struct layer *layers, bool *inout_changed)
{
	for (struct property *p = w->properties; p < w->properties + w->count; p++) {
		struct layer *layer = layer_find(layers, p->layer, strlen(p->layer));
		const struct pair *pair = layer != NULL ? pairs_find(&layer->pairs, p->key) : NULL;
		if (pair == NULL || *pair->value == 0 ||
			strncmp(pair->value, CIPHER_MARK, strlen(CIPHER_MARK)) == 0)
			continue;
		int r = encrypt_once(w, p, pair->value);
		if (r != OK)
			return r;
		MUST(pairs_set(&layer->pairs, p->key, pairs_get(&p->texts, pair->value)));
		*inout_changed = true;
	}
	return OK;
}

static int write_record(struct app *a, const struct walk_node *n, struct layer *layers)
{
	for (struct layer *layer = layers; layer != NULL; layer = layer->next)
		layer->touched = true;
	char *who = note_of(n->data, "who"), *why = note_of(n->data, "why");
	MUST(who != NULL && why != NULL);
	size_t len;
	char *text = record_write(layers, who, why, &len);
	MUST(text != NULL);
	AUTO(ask_freep) struct ask *k = ask_new_quiet();
	int r = ask_wait(a, k,
		pando_set_async(
			a->main.client, n->path, text, len, n->stat->version, 0, ask_done, k),
		n->path);
	if (k->result != PANDO_OK)
		r = k->result == PANDO_NO_NODE ? OK : app_refused(a, k->result, n->path);
	free(text);
	free(why);
	free(who);
	return r;
}

static int rewrite_records(const struct rewrite *w)
{
	struct app *a = w->app;
	AUTO(rt_freep) char *path = full_path(w->root, "/history");
	AUTO(walk_freep) struct walk *walk = walk_new(a, &a->main, path, WALK_DATA, 1);
	const struct walk_node *n;
	int r = OK;
	while (r == OK && (r = walk_next(walk, &n)) == OK && n != NULL) {
		struct layer *layers = NULL;
		bool is_changed = false;
		MUST(n->depth == 0 || n->data == NULL || take_layers(n->data, 0, &layers));
		r = encrypt_layers(w, layers, &is_changed);
		if (r == OK && is_changed)
			r = write_record(a, n, layers);
		layers_free(layers);
	}
	return r;
}

int clear_copies_encrypt(struct app *a, const struct keyring *ring, const char *root,
	const struct pando_settings_edit *edits, size_t count)
{
	struct rewrite w = { a, ring, root, rt_calloc(count + 1, sizeof *w.properties), 0 };
	for (size_t i = 0; i < count; i++)
		if (edits[i].value != NULL &&
			cipher_is_secret(edits[i].value, strlen(edits[i].value)))
			w.properties[w.count++] =
				(struct property){ .layer = edits[i].layer, .key = edits[i].key };
	int r = OK;
	if (w.count > 0 && ring->encrypting != NULL) {
		int64_t zxid; /* the change came from another session, perhaps at another member */
		a->hint =
			"the secret is stored, but the configuration's history may still have clear values";
		r = app_open(a, &a->main, a->servers) ?: tree_zxid(a, &a->main, &zxid);
		r = r ?: rewrite_records(&w);
		a->hint = NULL;
	}
	for (size_t i = 0; i < w.count; i++)
		pairs_done(&w.properties[i].texts);
	rt_free(w.properties);
	return r;
}
