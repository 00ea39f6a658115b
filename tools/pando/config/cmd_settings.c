/* config: settings in layers. */
#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include <pando/settings.h>

#include "common/secrets/wiped_text.h"
#include "common/settings/settings_render.h"
#include "common/settings/settings_view.h"
#include "common/settings/spring_keys.h"
#include "common/settings/spring_root.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/groups.h"
#include "tools/pando/cli/login_options.h"
#include "tools/pando/cli/threaded.h"
#include "tools/pando/config/clear_copies.h"
#include "tools/pando/config/config_import.h"
#include "tools/pando/config/import_secrets.h"
#include "tools/pando/config/layer_change.h"
#include "tools/pando/config/layer_checks.h"
#include "tools/pando/config/rollback.h"
#include "tools/pando/config/spring_import.h"
#include "tools/pando/lib/config_author.h"
#include "tools/pando/lib/secrets/secrets.h"

enum {
	OPT_WHO = OPT_OWN,
	OPT_LAYER,
	OPT_REPLACE,
	OPT_KEEP,
	OPT_MAX_AGE,
	OPT_ALWAYS,
	OPT_NEVER,
	OPT_SPRING_KEY,
	OPT_SPRING_SALT,
	OPT_SPRING,
	OPT_SEARCH_PATHS,
	OPT_KEEP_CIPHER,
	OPT_ALL,
};
enum { EDITS_MAX = 1000 };

static const char *root_of(const struct call *c)
{
	const char *root = call_value(c, OPT_CONFIG_ROOT);
	return root == NULL ? "/config" : root;
}

static const char *who_of(const struct call *c) { return call_value(c, OPT_WHO) ?: config_author(); }

static bool root_is_valid(const struct call *c)
{
	const char *root = root_of(c);
	return root[0] == '/' && root[strlen(root) - 1] != '/';
}

/* Opens a client for a configuration that should exist. If it does not, a mistyped --root is an error, unless the
 * caller can do without one; that, and the default root, only get a warning. */
static int reader_open(struct app *a, const struct call *c, bool optional, struct pando **ret)
{
	int r = threaded_open(a, ret);
	if (r != OK || !root_is_valid(c)) /* the caller's request will be refused */
		return r;
	size_t size = strlen(root_of(c)) + sizeof "/layers";
	char *layers = rt_alloc(size);
	struct pando_reply *reply = NULL;
	snprintf(layers, size, "%s/layers", root_of(c));
	bool missing = pando_exists(*ret, layers, NULL, (int)a->timeout_ms, &reply) ==
		       PANDO_NO_NODE;
	if (missing && call_has(c, OPT_CONFIG_ROOT) && !optional) {
		r = app_fail(a, NO_NODE,
			"%s holds no configuration: %s does not exist; check --root", root_of(c),
			layers);
		pando_close(*ret);
	} else if (missing) {
		app_warn(a, "%s holds no configuration yet", root_of(c));
	}
	pando_reply_free(reply);
	rt_free(layers);
	return r;
}

/* What a program with these -a, -p and -l sees. OK, and settings_close; or a status after a message. */
struct view {
	struct pando *client;
	struct pando_settings *settings;
	struct keyring ring; /* empty without one */
};

static void view_close(struct app *a, struct view *v)
{
	pando_settings_free(v->settings);
	pando_close(v->client);
	ring_close(a, &v->ring);
}

/* keyring: the file to decrypt with, or NULL. */
static int view_open(struct app *a, const struct call *c, const char *keyring, pando_settings_fn *fn,
	void *arg, struct view *ret)
{
	*ret = (struct view){ .client = NULL };
	struct pando *client;
	const char *profiles[VIEW_PROFILES_MAX + 1];
	char *text = rt_strdup(call_value(c, 'p') ?: "");
	bool fits = view_split_profiles(text, profiles);
	char *label = spring_label_of(call_value(c, 'l'));
	const struct pando_settings_scope scope = {
		.application = call_value(c, 'a'), .profiles = profiles, .label = label
	};
	int r = !fits ? app_fail(a, USAGE, "-p takes at most %d profiles", (int)VIEW_PROFILES_MAX)
			   : ring_open(a, keyring, RING_IF_GIVEN, &ret->ring);
	if (r == OK)
		r = reader_open(a, c, fn != NULL, &client);
	if (r == OK) {
		ret->client = client;
		ret->settings =
			pando_settings_new_with_keyring(client, root_of(c), &scope, keyring, fn, arg);
		int rc = ret->settings == NULL
				 ? PANDO_INVALID
				 : pando_settings_wait(ret->settings, (int)a->timeout_ms);
		if (rc == PANDO_INVALID)
			r = app_fail(a, USAGE,
				"application, profile and label names cannot contain / , "
				"or @, and --root must be a path");
		else if (rc == PANDO_NO_NODE)
			r = app_fail(a, NO_NODE,
				"%s has no branch %s; check -l, or import it with `config import --spring`",
				root_of(c), call_value(c, 'l') ?: SPRING_DEFAULT_BRANCH);
		else if (rc != PANDO_OK)
			r = app_refused(a, rc, root_of(c));
	}
	if (r != OK)
		view_close(a, ret);
	rt_free(label);
	rt_free(text);
	return r;
}

/* --- reading ---------------------------------------------------------------------------------- */

static void put_value(struct out *o, const char *key, const char *value)
{
	if (o->json) {
		js_open(o, '{');
		js_put_str(o, "key", key);
		js_put_str(o, "value", value);
		js_close(o, '}');
		js_end(o);
	} else {
		out_str(o, value);
		out_char(o, '\n');
	}
}

static int fail_expansion(struct app *a, const char *key)
{
	return app_fail(a, FAILED,
		"%s: its ${references} expand to more than %zu MiB, or %zu MiB with all other values; "
		"look for values that refer to themselves or to each other with `config explain`",
		key, TABLE_VALUE_BUDGET_BYTES >> 20, TABLE_BUDGET_BYTES >> 20);
}

static int config_get(struct app *a, const struct call *c)
{
	struct view v;
	int r = view_open(a, c, ring_file(a, c), NULL, NULL, &v);
	if (r != OK)
		return r;
	for (int i = 0; i < c->n; i++) {
		char *value = pando_settings_text(v.settings, c->args[i]);
		if (value != NULL)
			put_value(&a->out, c->args[i], value);
		else if (errno == E2BIG)
			r = fail_expansion(a, c->args[i]);
		else if (errno == EBADMSG)
			r = app_fail(a, FAILED, "%s", pando_last_error_text());
		else
			r = app_fail(a, NO_NODE,
				"%s: not set in any layer; `config explain` lists the keys",
				c->args[i]);
		wiped_free(value);
	}
	view_close(a, &v);
	return r;
}

static void show_setting(const struct pando_setting *s, void *arg)
{
	struct out *o = arg;
	if (o->json) {
		js_open(o, '{');
		js_put_str(o, "key", s->key);
		js_put_str(o, "value", s->value);
		js_put_str(o, "layer", s->layer);
		js_put_bool(o, "used", s->used);
		js_close(o, '}');
		js_end(o);
		return;
	}
	out_colour(o, s->used ? PLAIN : DIM);
	out_str(o, s->used ? "* " : "  ");
	out_name(o, s->key);
	out_char(o, '=');
	out_masked(o, s->value, strlen(s->value));
	out_fmt(o, "  (%s)", s->layer);
	out_colour(o, PLAIN);
	out_char(o, '\n');
}

static int config_explain(struct app *a, const struct call *c)
{
	struct view v;
	int r = view_open(a, c, NULL, NULL, NULL, &v);
	if (r != OK)
		return r;
	size_t count =
		pando_settings_explain(v.settings, call_arg(c, 0, NULL), show_setting, &a->out);
	if (count == 0)
		r = app_fail(
			a, NO_NODE, "%s: no layer has %s", root_of(c), call_arg(c, 0, "anything"));
	view_close(a, &v);
	return r;
}

/* --- rendering -------------------------------------------------------------------------------- */

static void gather_key(const struct pando_setting *s, void *arg)
{
	struct table *table = arg;
	/* A reference may need a key that is overridden only under another spelling. */
	if (!s->used && (!table->is_spring || table_get(table, s->key, NULL) != NULL))
		return;
	name_list_add(&table->names, "%s", s->layer);
	MUST(table->names.error == 0);
	table->count = table->names.count;
	struct pairs *layer = &table->layers[name_list_find(&table->names, s->layer)];
	layer->keeps_order = table->is_spring;
	MUST(pairs_set(layer, s->key, s->value));
}

static int resolve_all(struct app *a, const struct call *c, const struct view *v, struct pairs *ret)
{
	struct table_secrets secrets = { .ring = &v->ring };
	struct table table = { .layers = calloc(NAME_LIST_MAX, sizeof(struct pairs)),
		.secrets = v->ring.count > 0 ? &secrets : NULL,
		.is_spring = is_spring_root(a, v->client, root_of(c)) };
	MUST(table.layers != NULL);
	pando_settings_explain(v->settings, NULL, gather_key, &table);
	secrets.paths = layer_paths(pando_chroot(v->client), root_of(c), table.names.v);
	MUST(secrets.paths != NULL && (!table.is_spring || spring_merge(&table)));
	const char *key = NULL;
	int rc = table_resolve(&table, TABLE_BUDGET_BYTES, ret, &key);
	MUST(rc != -ENOMEM);
	int r = rc == -EBADMSG ? app_fail(a, FAILED, "%s", secrets.error.text)
		: rc == -ENOKEY ? app_fail(a, FAILED, "%s: " TABLE_NEEDS_RING, key)
		: rc != 0      ? fail_expansion(a, key)
			       : OK;
	table_done(&table);
	layer_names_free(secrets.paths);
	return r;
}

static void report_clash(const char *key, const char *other, void *arg)
{
	app_fail(arg, FAILED,
		"the keys %s and %s map to the same variable name; "
		"rename one, or use -f json or -f properties",
		key, other);
}

static int put_file(struct app *a, const struct pairs *values, enum settings_form form)
{
	char *text;
	int rc = settings_render(values, form, report_clash, a, &text);
	MUST(rc != -ENOMEM);
	if (rc != 0)
		return FAILED;
	out_str(&a->out, text);
	wiped_free(text);
	return OK;
}

static void warn_of_secrets(struct app *a, const struct pairs *values)
{
	for (const struct pair *p = values->v; p < values->v + values->count; p++)
		if (cipher_is_secret(p->value, strlen(p->value))) {
			app_warn(a,
				"%s and any other secrets stay encrypted; to decrypt them, give --keyring FILE "
				"or set PANDO_KEYRING",
				p->key);
			return;
		}
}

static int config_render(struct app *a, const struct call *c)
{
	const char *name = call_value(c, 'f');
	name = name == NULL ? (a->out.json ? "json" : "properties") : name;
	enum settings_form form = SETTINGS_PROPERTIES;
	bool json = strcmp(name, "json") == 0;
	if (!json && !settings_form_of(name, &form))
		return app_fail(a, USAGE, "-f %s: expected env, json, properties or yaml", name);
	struct view v;
	struct pairs values = { 0 };
	int r = view_open(a, c, ring_file(a, c), NULL, NULL, &v);
	if (r != OK)
		return r;
	r = resolve_all(a, c, &v, &values);
	if (r == OK && v.ring.count == 0)
		warn_of_secrets(a, &values);
	if (r == OK && json) {
		struct pair *all = pairs_in_order(&values);
		MUST(all != NULL);
		js_open(&a->out, '{');
		for (size_t i = 0; i < values.count; i++)
			js_put_str(&a->out, all[i].key, all[i].value);
		free(all);
		js_close(&a->out, '}');
		js_end(&a->out);
	} else if (r == OK) {
		r = put_file(a, &values, form);
	}
	pairs_done(&values);
	view_close(a, &v);
	return r;
}

/* --- watching --------------------------------------------------------------------------------- */

struct watching {
	struct app *app;
	const char *key; /* NULL: all */
};

/* On the client's thread: while it runs the command's own only waits. */
static void show_changes(struct pando_settings *s, const char *const *keys, size_t count, void *arg)
{
	const struct watching *w = arg;
	struct out *o = &w->app->out;
	for (size_t i = 0; i < count; i++) {
		if (w->key != NULL && strcmp(w->key, keys[i]) != 0)
			continue;
		char *value = pando_settings_text(s, keys[i]);
		if (value == NULL && errno == E2BIG) {
			(void)fail_expansion(w->app, keys[i]);
		} else if (value == NULL && errno == EBADMSG) {
			app_fail(w->app, FAILED, "%s", pando_last_error_text());
		} else if (o->json) {
			put_value(o, keys[i], value);
		} else {
			out_name(o, keys[i]);
			out_str(o, value == NULL ? " was removed" : "=");
			if (value != NULL)
				out_shown(o, value, strlen(value));
			out_char(o, '\n');
		}
		wiped_free(value);
	}
	out_flush(o);
}

static void show_failure(int result, const char *path, void *app)
{
	if (result != PANDO_OK)
		app_warn(app, "%s: %s; retrying", path, pando_text(result));
}

static int config_watch(struct app *a, const struct call *c)
{
	enum { LOGIN_POLL_MS = 1000 };
	struct watching w = { a, call_arg(c, 0, NULL) };
	struct view v;
	app_catch();
	int r = view_open(a, c, ring_file(a, c), show_changes, &w, &v);
	if (r != OK)
		return r;
	(void)pando_settings_on_failure(v.settings, show_failure, a);
	while (r == OK && !pando_login_refused(v.client))
		r = app_turn(a, LOGIN_POLL_MS, -1);
	pando_settings_free(v.settings); /* so that only this thread prints */
	v.settings = NULL;
	if (r == OK)
		r = login_options_explain(a, v.client);
	view_close(a, &v);
	return r == INTERRUPTED ? OK : r;
}

/* --- changing --------------------------------------------------------------------------------- */

static int changed(struct app *a, const struct call *c, struct pando *t, int rc, int64_t number)
{
	int r = OK;
	if (rc == PANDO_INVALID && !root_is_valid(c))
		r = app_fail(a, USAGE,
			"--root %s: expected a path such as /config, with no trailing /",
			root_of(c));
	else if (rc == PANDO_INVALID)
		r = app_fail(a, USAGE,
			"a layer name must be one word without a slash, and a key cannot contain $ { or }");
	else if (rc != PANDO_OK)
		r = app_refused(a, rc, root_of(c));
	else
		config_print_change(&a->out, number);
	pando_close(t);
	return r;
}

/* Makes the edits from edits[1] on, and closes the client. On a Spring root, edits[0] marks a layer that gets a key. */
static int change_layer(struct app *a, const struct call *c, struct pando *t,
	struct pando_settings_edit *edits, size_t count)
{
	const char *layer = edits[1].layer;
	bool sets = edits[1].value != NULL, marks = sets && is_spring_root(a, t, root_of(c));
	int r = sets ? layer_check_edits(a, &edits[1], count, marks) : OK;
	if (r != OK) {
		pando_close(t);
		return r;
	}
	if (marks && (strchr(layer, ',') != NULL ||
			     strcmp(strchrnul(layer, '@'), "@" SPRING_DEFAULT_BRANCH) == 0)) {
		pando_close(t);
		return app_fail(a, USAGE,
			"%s: the layers of a Spring root are named after files, such as mail-prod, "
			"and without @" SPRING_DEFAULT_BRANCH, layer);
	}
	edits[0] = (struct pando_settings_edit){ layer, SPRING_MARK, SPRING_RULES };
	struct layer_change change = { root_of(c), edits + !marks, count + marks, who_of(c),
		call_value(c, 'm'), .is_plaintext = !sets || call_has(c, OPT_PLAINTEXT) };
	if ((r = layer_change_run(a, t, &change)) != OK) {
		pando_close(t);
		return r;
	}
	if (change.result == PANDO_OK && sets && !marks)
		layer_warn_of_hidden_items(a, t, root_of(c), &edits[1], count);
	return changed(a, c, t, change.result, change.number);
}

/* Words behind the layer: KEY=VALUE to set, KEY to take away. */
static int edit_layer(struct app *a, const struct call *c, bool set)
{
	struct pando_settings_edit edits[1 + EDITS_MAX] = { 0 };
	int count = c->n - 1;
	if (strchr(c->args[0], '=') != NULL)
		return app_fail(a, USAGE,
			"%s: name the layer first, such as application (shared by all programs)",
			c->args[0]);
	if (count > EDITS_MAX)
		return app_fail(a, USAGE, "at most %d keys at a time", (int)EDITS_MAX);
	for (int i = 0; i < count; i++) {
		char *key = c->args[i + 1], *equals = set ? strchr(key, '=') : NULL;
		if (set && equals == NULL)
			return app_fail(a, USAGE,
				"%s: expected KEY=VALUE; use `config unset` to remove a key", key);
		if (set)
			*equals = 0;
		edits[1 + i] = (struct pando_settings_edit){ c->args[0], key, set ? equals + 1 : NULL };
	}
	struct pando *t;
	int r = set ? threaded_open(a, &t) : reader_open(a, c, false, &t);
	if (r != OK)
		return r;
	const char *key = NULL;
	size_t missing = 0;
	if (!set && root_is_valid(c) && layer_name_ok(c->args[0]))
		missing = layer_count_missing(a, t, root_of(c), &edits[1], (size_t)count, &key);
	if (missing < (size_t)count)
		r = change_layer(a, c, t, edits, (size_t)count);
	else
		pando_close(t);
	if (r != OK || missing == 0)
		return r;
	return app_fail(a, NO_NODE, "the layer %s has no key %s; `config explain` shows which layer sets a key",
		c->args[0], key);
}

static int store_secret(
	struct app *a, const struct call *c, const struct keyring *ring, const char *text)
{
	struct pando_settings_edit edits[] = { { 0 }, { c->args[0], c->args[1], text } };
	struct pando *t;
	int r = threaded_open(a, &t);
	if (r == OK)
		r = change_layer(a, c, t, edits, 1);
	return r ?: clear_copies_encrypt(a, ring, root_of(c), &edits[1], 1);
}

/* One key only, since a second word is more likely the secret than a key. */
static int set_secret(struct app *a, const struct call *c)
{
	if (c->n != 2 || strchr(c->args[0], '=') != NULL || strchr(c->args[1], '=') != NULL)
		return app_fail(a, USAGE,
			"--encrypt takes a LAYER and one KEY without a value, which process lists and shell "
			"histories would show; it reads the secret from a prompt, standard input or -f FILE");
	if (!root_is_valid(c) || !layer_name_ok(c->args[0]) || !key_ok(c->args[1]))
		return changed(a, c, NULL, PANDO_INVALID, 0);
	char **path = layer_paths(servers_chroot(a->servers), root_of(c), (char *[]){ c->args[0], NULL });
	char *text = NULL;
	MUST(path != NULL);
	struct keyring ring;
	int r = ring_open(a, ring_file(a, c), RING_TO_ENCRYPT, &ring);
	r = r ?: secret_ask(a, &ring, call_value(c, 'f'), (struct cipher_place){ *path, c->args[1] }, &text);
	r = r ?: store_secret(a, c, &ring, text);
	ring_close(a, &ring);
	free(text);
	layer_names_free(path);
	return r;
}

static int config_set(struct app *a, const struct call *c)
{
	if (call_has(c, OPT_ENCRYPT))
		return set_secret(a, c);
	return call_has(c, 'f') ? app_fail(a, USAGE, "-f needs --encrypt; see also `config import`")
				: edit_layer(a, c, true);
}

static int config_unset(struct app *a, const struct call *c) { return edit_layer(a, c, false); }

static int store_import(
	struct app *a, const struct call *c, const struct keyring *ring, struct config_import *import)
{
	struct pando *t;
	int r = threaded_open(a, &t);
	if (r != OK)
		return r;
	if (is_spring_root(a, t, root_of(c))) {
		pando_close(t);
		return app_fail(a, USAGE,
			"%s is a Spring root; import the whole repository with --spring", root_of(c));
	}
	int rc = root_is_valid(c)
			 ? config_import_plan(a, t, root_of(c), call_has(c, OPT_REPLACE), import)
			 : PANDO_INVALID;
	struct layer_change change = { root_of(c), import->edits, import->edit_count, who_of(c),
		call_value(c, 'm') ?: (const char *)import->message.p, call_has(c, OPT_PLAINTEXT),
		.result = rc };
	if (rc == PANDO_OK && (r = layer_change_run(a, t, &change)) != OK) {
		pando_close(t);
		return r;
	}
	if (change.result == PANDO_OK)
		config_import_summarize(&a->out, import);
	return changed(a, c, t, change.result, change.number)
		       ?: clear_copies_encrypt(a, ring, root_of(c), import->edits, import->edit_count);
}

/* Converts their secrets and, in a dry run, prints them. */
static int prepare_layers(struct app *a, const struct call *c, struct config_layer *layers,
	size_t count, struct keyring *ret_ring)
{
	int r = import_secrets_convert(a,
		&(struct import_secrets){ ring_file(a, c), call_value(c, OPT_SPRING_KEY),
			call_value(c, OPT_SPRING_SALT), root_of(c),
			call_has(c, OPT_SPRING), call_has(c, OPT_KEEP_CIPHER) },
		layers, count, ret_ring);
	for (size_t i = 0; r == OK && call_has(c, 'n') && i < count; i++) {
		struct pair *all = pairs_in_order(&layers[i].values);
		MUST(all != NULL);
		for (const struct pair *p = all; p < all + layers[i].values.count; p++)
			if (!spring_is_note(p->key))
				show_setting(&(struct pando_setting){ layers[i].name, p->key, p->value, true },
					&a->out);
		free(all);
	}
	return r;
}

static int import_repository(struct app *a, const struct call *c)
{
	if (call_has(c, OPT_LAYER) || call_has(c, 'f'))
		return app_fail(a, USAGE, "--spring goes by the files' names; leave out --layer and -f");
	if (!root_is_valid(c))
		return changed(a, c, NULL, PANDO_INVALID, 0);
	char *label = spring_label_of(call_value(c, 'l'));
	struct spring_repository repository = { 0 };
	struct spring_import import = { .root = root_of(c),
		.label = label,
		.who = who_of(c),
		.why = call_value(c, 'm') ?: "import --spring",
		.is_plaintext = call_has(c, OPT_PLAINTEXT),
		.has_new_secrets = call_has(c, OPT_SPRING_KEY) };
	int r = spring_repository_read(a, c->args[0], label, call_value(c, OPT_SEARCH_PATHS), &repository);
	if (r == OK)
		r = prepare_layers(a, c, repository.layers, repository.count, &import.ring);
	if (r == OK && !call_has(c, 'n') && (r = threaded_open(a, &import.client)) == OK) {
		r = spring_import_store(a, &import, &repository);
		pando_close(import.client);
	}
	ring_close(a, &import.ring);
	spring_repository_done(&repository);
	rt_free(label);
	return r;
}

static int config_import(struct app *a, const struct call *c)
{
	if (call_has(c, OPT_SPRING))
		return import_repository(a, c);
	if (call_has(c, 'l'))
		return app_fail(a, USAGE, "--label needs --spring; for one file, use --layer NAME@LABEL");
	if (call_has(c, OPT_SEARCH_PATHS))
		return app_fail(a, USAGE, "--search-paths needs --spring");
	struct config_import import;
	struct keyring ring = { 0 };
	int r = config_import_read(
		a, c->args[0], call_value(c, 'f'), call_value(c, OPT_LAYER), &import);
	if (r == OK)
		r = prepare_layers(a, c, import.file.layers, import.file.layer_count, &ring);
	if (r == OK && !call_has(c, 'n'))
		r = store_import(a, c, &ring, &import);
	ring_close(a, &ring);
	config_import_done(&import);
	return r;
}

static bool number_arg(struct app *a, const struct call *c, int i, int64_t low, int64_t *ret)
{
	if (i >= c->n || text_number(c->args[i], low, INT64_MAX, ret))
		return true;
	app_fail(a, USAGE, "%s: expected a change number from `config history`", c->args[i]);
	return false;
}

static int no_change(struct app *a, const struct call *c)
{
	return app_fail(a, NO_NODE, "%s: no such change; see `config history`", root_of(c));
}

/* *arg is the number of the change before a rollback; it is cleared unless that change saved direct edits. */
static void find_saved_edits(const struct pando_settings_past *p, void *arg)
{
	int64_t *number = arg;
	if (p->number == *number && strcmp(p->who, "(direct edit)") != 0)
		*number = 0;
}

static void report_saved_edits(
	struct app *a, const struct call *c, struct pando *t, int64_t rollback)
{
	int64_t saved = rollback - 1;
	if (pando_settings_history(t, root_of(c), (int)a->timeout_ms, find_saved_edits, &saved) ==
			PANDO_OK &&
		saved > 0)
		app_warn(a,
			"layers had been edited directly; those edits were saved as change "
			"%lld and then rolled back too. `config diff %lld` shows what was undone",
			(long long)saved, (long long)saved);
}

static int config_rollback(struct app *a, const struct call *c)
{
	struct pando *t;
	int64_t to = 0, number = 0;
	if (call_has(c, 'a') && call_has(c, OPT_ALL))
		return app_fail(a, USAGE, "give either -a or --all");
	int r = number_arg(a, c, 0, 0, &to) ? reader_open(a, c, false, &t) : USAGE;
	if (r != OK)
		return r;
	struct rollback rollback = { call_value(c, 'a'), call_has(c, OPT_ALL),
		.is_spring = is_spring_root(a, t, root_of(c)) };
	if (rollback.is_spring && rollback.application != NULL) {
		pando_close(t);
		return app_fail(a, USAGE,
			"%s is a Spring root, whose files belong together; to change one application back, "
			"revert its files and import the repository again",
			root_of(c));
	}
	int rc = pando_settings_rollback_some(t, root_of(c), to, rollback_choose, &rollback,
		who_of(c), call_value(c, 'm'), (int)a->timeout_ms, &number);
	if (rc == PANDO_OK) {
		report_saved_edits(a, c, t, number);
		rollback_print(a, &rollback, number);
	} else if (rc == PANDO_BAD_VERSION) {
		r = rollback_fail_several(a, &rollback);
	} else {
		r = rc == PANDO_NO_NODE ? no_change(a, c) : changed(a, c, NULL, rc, 0);
	}
	rollback_done(&rollback);
	pando_close(t);
	return r;
}

static void show_past(const struct pando_settings_past *p, void *arg)
{
	struct out *o = arg;
	char when[32];
	text_time(when, p->time, o->json);
	if (o->json) {
		js_open(o, '{');
		js_put_i64(o, "change", p->number);
		js_put_str(o, "time", when);
		js_put_str(o, "who", p->who);
		js_put_str(o, "why", p->why);
		js_close(o, '}');
		js_end(o);
		return;
	}
	out_fmt(o, "%4lld  %s  ", (long long)p->number, when);
	out_shown(o, p->who, strlen(p->who));
	out_str(o, p->why[0] != 0 ? ": " : "");
	out_shown(o, p->why, strlen(p->why));
	out_char(o, '\n');
}

static int config_history(struct app *a, const struct call *c)
{
	struct pando *t;
	int r = reader_open(a, c, false, &t);
	if (r != OK)
		return r;
	int rc = pando_settings_history(t, root_of(c), (int)a->timeout_ms, show_past, &a->out);
	pando_close(t);
	return rc == PANDO_OK ? OK : app_refused(a, rc, root_of(c));
}

static void put_side(struct out *o, enum colour colour, const struct pando_settings_difference *d,
	const char *value)
{
	if (value == NULL)
		return;
	out_colour(o, colour);
	out_fmt(o, "%c %s: ", colour == RED ? '-' : '+', d->layer);
	out_name(o, d->key);
	out_char(o, '=');
	out_masked(o, value, strlen(value));
	out_colour(o, PLAIN);
	out_char(o, '\n');
}

static void show_difference(const struct pando_settings_difference *d, void *arg)
{
	struct out *o = arg;
	if (o->json) {
		js_open(o, '{');
		js_put_str(o, "layer", d->layer);
		js_put_str(o, "key", d->key);
		js_put_str(o, "before", d->before);
		js_put_str(o, "after", d->after);
		js_close(o, '}');
		js_end(o);
		return;
	}
	put_side(o, RED, d, d->before);
	put_side(o, GREEN, d, d->after);
}

static int config_diff(struct app *a, const struct call *c)
{
	struct pando *t;
	int64_t from = 0, to = -1;
	int r = number_arg(a, c, 0, 0, &from) && number_arg(a, c, 1, 0, &to)
			? reader_open(a, c, false, &t)
			: USAGE;
	if (r != OK)
		return r;
	int rc = pando_settings_diff(
		t, root_of(c), from, to, (int)a->timeout_ms, show_difference, &a->out);
	pando_close(t);
	return rc == PANDO_OK        ? OK
	       : rc == PANDO_NO_NODE ? no_change(a, c)
				     : app_refused(a, rc, root_of(c));
}

static int prune_limits(struct app *a, const struct call *c, int64_t *ret_keep, int64_t *ret_age_ms)
{
	const char *keep = call_value(c, OPT_KEEP), *age = call_value(c, OPT_MAX_AGE);
	if (call_has(c, OPT_NEVER) == (keep != NULL || age != NULL))
		return app_fail(a, USAGE,
			"give --keep, --max-age or both; or --never alone, to end automatic pruning");
	if (keep != NULL && !text_number(keep, 1, INT64_MAX, ret_keep))
		return app_fail(
			a, USAGE, "--keep %s: expected a number of changes, at least 1", keep);
	/* No default unit: 30 meant as days and read as seconds would wipe the history. */
	if (age != NULL && (!duration_parse(age, 1000, ret_age_ms) || *ret_age_ms <= 0 ||
				   !isalpha((unsigned char)age[strlen(age) - 1])))
		return app_fail(a, USAGE,
			"--max-age %s: expected a duration with a unit, such as 90d", age);
	return OK;
}

static int config_prune(struct app *a, const struct call *c)
{
	struct pando *t;
	int64_t keep = 0, age_ms = 0, count = 0;
	bool dry = call_has(c, 'n'), never = call_has(c, OPT_NEVER);
	int r = prune_limits(a, c, &keep, &age_ms);
	if (r != OK || (r = reader_open(a, c, false, &t)) != OK)
		return r;
	unsigned flags = (dry ? PANDO_PRUNE_DRY_RUN : 0u) |
			 (never || call_has(c, OPT_ALWAYS) ? PANDO_PRUNE_ALWAYS : 0u);
	int rc = pando_settings_prune(
		t, root_of(c), keep, age_ms, flags, (int)a->timeout_ms, &count);
	if (rc != PANDO_OK)
		return changed(a, c, t, rc, 0);
	pando_close(t);
	if (a->out.json) {
		js_open(&a->out, '{');
		js_put_i64(&a->out, "pruned", count);
		js_close(&a->out, '}');
		js_end(&a->out);
	} else if (!never) {
		out_fmt(&a->out, "%s %lld change%s\n", dry ? "would prune" : "pruned",
			(long long)count, count == 1 ? "" : "s");
	}
	return OK;
}

static int config_protect(struct app *a, const struct call *c)
{
	struct pando *t;
	int64_t count = 0;
	int r = reader_open(a, c, false, &t);
	if (r != OK)
		return r;
	int rc = pando_settings_protect(t, root_of(c), (int)a->timeout_ms, &count);
	if (rc == PANDO_NO_AUTH)
		app_warn(a,
			"some records were left as they are; log in with the admin permission on all "
			"layers and records, or as the super user");
	if (rc != PANDO_OK)
		return changed(a, c, t, rc, 0);
	pando_close(t);
	if (a->out.json) {
		js_open(&a->out, '{');
		js_put_i64(&a->out, "protected", count);
		js_close(&a->out, '}');
		js_end(&a->out);
	} else {
		out_fmt(&a->out, "protected %lld record%s\n", (long long)count,
			count == 1 ? "" : "s");
	}
	return OK;
}

#define ROOT_OPT                                                                                   \
	{                                                                                          \
		OPT_CONFIG_ROOT, "root", "PATH", "configuration root (/config)"                           \
	}
#define SCOPE_OPTS                                                                                 \
	{ 'a', "application", "NAME", "application (none: shared layers only)" },                  \
		{ 'p', "profiles", "NAME[,...]", "profiles; later ones take precedence" },         \
		{ 'l', "label", "NAME", "label; labelled layers take precedence" }, ROOT_OPT
#define CHANGE_OPTS                                                                                \
	{ 'm', "message", "TEXT", "message for the history" },                                     \
		{ OPT_WHO, "who", "NAME", "author (the user name)" }, ROOT_OPT

static const struct opt scope_opts[] = { SCOPE_OPTS, { 0 } };
static const struct opt render_opts[] = {
	{ 'f', "form", "env|json|properties|yaml", "output format (properties)" },
	SCOPE_OPTS,
	{ 0 },
};
static const struct opt change_opts[] = { CHANGE_OPTS, { 0 } };
static const struct opt rollback_opts[] = {
	{ 'a', "application", "NAME", "roll back only this application's layers" },
	{ OPT_ALL, "all", NULL, "allow it to change the layers of several applications" },
	CHANGE_OPTS,
	{ 0 },
};
static const struct opt set_opts[] = {
	{ OPT_ENCRYPT, "encrypt", NULL, "encrypt one KEY's value, from a prompt or standard input" },
	{ 'f', "file", "FILE", "with --encrypt: read the secret from a file" },
	PLAINTEXT_OPTION,
	CHANGE_OPTS,
	{ 0 },
};
static const struct opt import_opts[] = {
	{ OPT_LAYER, "layer", "LAYER", "layer to change (by the file's name)" },
	{ 'f', "form", "env|json|properties|yaml", "the file's format (by its name)" },
	{ OPT_REPLACE, "replace", NULL, "remove the keys that the file does not have" },
	{ OPT_SPRING, "spring", NULL, "FILE is the directory of a Config Server's repository" },
	{ 'l', "label", "NAME", "with --spring: the branch that it holds (main)" },
	{ OPT_SEARCH_PATHS, "search-paths", "PATTERN[,...]", "with --spring: the folders to serve as well" },
	{ OPT_SPRING_KEY, "spring-key-file", "FILE", "encrypt.key, to convert Spring's {cipher} values" },
	{ OPT_SPRING_SALT, "spring-salt", "HEX", "encrypt.salt (deadbeef)" },
	{ OPT_KEEP_CIPHER, "keep-cipher", NULL, "leave {cipher} values for applications to decrypt" },
	PLAINTEXT_OPTION,
	{ 'n', "dry-run", NULL, "print the file's keys and change nothing" },
	CHANGE_OPTS,
	{ 0 },
};
static const struct opt prune_opts[] = {
	{ OPT_KEEP, "keep", "COUNT", "keep at most so many changes" },
	{ OPT_MAX_AGE, "max-age", "DURATION", "remove changes that were superseded longer ago" },
	{ OPT_ALWAYS, "always", NULL, "also apply these limits after every later change" },
	{ OPT_NEVER, "never", NULL, "undo --always" },
	{ 'n', "dry-run", NULL, "count the changes and remove nothing" },
	ROOT_OPT,
	{ 0 },
};
static const struct opt root_opts[] = { ROOT_OPT, { 0 } };

static const struct cmd cmds[] = {
	{ "config get", "KEY...", "print effective values", scope_opts, config_get,
		CMD_OFFLINE | CMD_READS,
		.example = "pando config set application a=1; pando config get a" },
	{ "config explain", "[KEY]", "show each layer's value and which one is effective",
		scope_opts, config_explain, CMD_OFFLINE | CMD_READS,
		.example = "pando config set application b=1; pando config explain b" },
	{ "config render", "", "print all values as a file", render_opts, config_render,
		CMD_OFFLINE | CMD_READS,
		.example = "pando config set application c=1; pando config render" },
	{ "config watch", "[KEY]", "print values when they change", scope_opts, config_watch,
		CMD_OFFLINE | CMD_READS | CMD_VARIES,
		.example = "timeout 0.3 pando config watch || [ $? = 124 ]" },
	{ "config set", "LAYER KEY=VALUE...", "set keys in a layer atomically", set_opts,
		config_set, CMD_OFFLINE | CMD_WRITES,
		.example = "pando config set application d=1" },
	{ "config unset", "LAYER KEY...", "remove keys from a layer", change_opts, config_unset,
		CMD_OFFLINE | CMD_WRITES,
		.example = "pando config set application e=1; pando config unset application e" },
	{ "config import", "FILE", "set keys from a properties, JSON, YAML or env file",
		import_opts, config_import, CMD_OFFLINE | CMD_WRITES,
		.example = "echo f=1 >application.properties; "
			   "pando config import application.properties" },
	{ "config history", "", "list changes with time, author and message", root_opts,
		config_history, CMD_OFFLINE | CMD_READS,
		.example = "pando config set application g=1; pando config history" },
	{ "config diff", "[FROM] [TO]", "compare two changes, or one with the current state",
		root_opts, config_diff, CMD_OFFLINE | CMD_READS,
		.example = "pando config set application h=1; pando config diff" },
	{ "config rollback", "NUMBER", "restore the state after an earlier change", rollback_opts,
		config_rollback, CMD_OFFLINE | CMD_WRITES,
		.example = "pando config set --root /demo/config application i=1; "
			   "pando config set --root /demo/config application i=2; "
			   "pando config rollback --root /demo/config 1" },
	{ "config prune", "", "remove old changes from the history", prune_opts, config_prune,
		CMD_OFFLINE | CMD_WRITES,
		.example = "pando config set application j=1; pando config prune --keep 9" },
	{ "config protect", "", "close the history to those who may not read its layers", root_opts,
		config_protect, CMD_OFFLINE | CMD_WRITES,
		.example = "pando config set application k=1; pando config protect" },
	{ 0 },
};

const struct group group_settings = { "Configuration", "pando-config", cmds, NULL };
