#include "tools/pando/config/config_import.h"

#include <stdcountof.h>
#include <strings.h>

#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "schema/runtime/rt_text.h"
#include "tools/pando/lib/tree/node.h"

static const char shared[] = LAYER_SHARED "-";

static bool format_called(const char *name, enum config_format *ret)
{
	static const struct {
		const char *name;
		enum config_format format;
	} formats[] = { { "properties", CONFIG_PROPERTIES }, { "json", CONFIG_JSON },
		{ "yaml", CONFIG_YAML }, { "yml", CONFIG_YAML }, { "env", CONFIG_ENV } };
	for (size_t i = 0; i < countof(formats); i++)
		if (strcasecmp(name, formats[i].name) == 0) {
			*ret = formats[i].format;
			return true;
		}
	return false;
}

/* mail.yml is for mail, and application-prod.yml for application,prod. But order-service.yml may be
 * for order-service or for order,service. */
static bool layer_of_file(const char *base, struct rt_buf *ret)
{
	const char *dot = strrchr(base, '.');
	size_t len = dot != NULL ? (size_t)(dot - base) : 0;
	size_t prefix = strncmp(base, shared, strlen(shared)) == 0 ? strlen(shared) : 0;
	if (len <= prefix || prefix + strcspn(base + prefix, prefix > 0 ? "." : ".-") < len)
		return false;
	rt_buf_put(ret, base, len);
	if (prefix > 0)
		ret->p[prefix - 1] = ',';
	return true;
}

int config_import_parse(struct app *a, const char *path, enum config_format format,
	const char *layer, struct config_file *ret)
{
	AUTO(rt_buf_done) struct rt_buf text = { 0 };
	struct rt_err err;
	int r = read_file(a, path, &text);
	if (r == OK &&
		!config_file_parse(path, rt_slice_of(text.p, text.len), format, layer, ret, &err))
		r = app_fail(a, FAILED, "%s", err.text);
	else if (r == OK && ret->layer_count == 0 && layer != CONFIG_AS_SPRING)
		r = app_fail(a, FAILED, "%s: the file has no keys; nothing was changed", path);
	const char *warnings = (const char *)ret->warnings.p;
	for (size_t at = 0; r == OK && at < ret->warnings.len; at += strlen(warnings + at) + 1)
		app_warn(a, "%s", warnings + at);
	return r;
}

int config_import_read(struct app *a, const char *path, const char *format, const char *layer,
	struct config_import *ret)
{
	const char *slash = strrchr(path, '/'), *base = slash != NULL ? slash + 1 : path;
	const char *dot = strrchr(base, '.');
	*ret = (struct config_import){ 0 };
	rt_buf_init(&ret->message, SIZE_MAX);
	rt_buf_fmt(&ret->message, "import %s", base);
	rt_buf_char(&ret->message, '\0');
	enum config_format known = CONFIG_ENV;
	if (format != NULL && !format_called(format, &known))
		return app_fail(a, USAGE, "-f %s: expected env, json, properties or yaml", format);
	if (format == NULL && (dot == NULL || !format_called(dot + 1, &known)) &&
		strncmp(base, ".env.", 5) != 0)
		return app_fail(a, USAGE,
			"%s: the name does not tell the format; add -f env, json, properties or yaml",
			path);
	AUTO(rt_buf_done) struct rt_buf name = { .max = SIZE_MAX };
	int r = OK;
	if (layer != NULL)
		rt_buf_str(&name, layer);
	else if (!layer_of_file(base, &name))
		r = app_fail(a, USAGE,
			"%s: the name does not tell the layer; add --layer APPLICATION[,PROFILE][@LABEL]",
			path);
	if (r == OK && !layer_name_ok(rt_buf_text(&name)))
		r = app_fail(a, USAGE,
			"a layer's name cannot be empty or contain / [ ]; choose one with --layer");
	if (r == OK)
		r = config_import_parse(a, path, known, rt_buf_text(&name), &ret->file);
	if (r == OK && strncmp(base, shared, strlen(shared)) == 0)
		app_warn(a,
			"%s: an application's own layers override this file, unlike in Spring's Config Server; "
			"`config import --spring DIR` imports a repository with Spring's rules",
			path);
	return r;
}

int config_read_layer(const struct app *a, struct pando *client, const char *root, const char *name,
	struct pairs *ret)
{
	struct pando_reply *reply = NULL;
	AUTO(rt_freep) char *path = rt_format("%s/layers/%s", root, name);
	int rc = pando_get(client, path, NULL, (int)a->timeout_ms, &reply);
	if (rc == PANDO_OK && reply->data != NULL)
		MUST(pairs_read(ret, reply->data, reply->data_len));
	pando_reply_free(reply);
	return rc == PANDO_NO_NODE ? PANDO_OK : rc;
}

/* The key up to its first index, such as hosts for hosts[0].name; for rt_free. */
static char *list_of(const char *key)
{
	size_t len = 0;
	while (key[len] != '\0' && (key[len] != '[' || key[len + 1] < '0' || key[len + 1] > '9'))
		len++;
	return rt_text_of(key, len);
}

static void plan_layer(struct config_import *import, size_t i, bool replace)
{
	const struct config_layer *layer = &import->file.layers[i];
	const struct pairs *stored = &import->stored[i];
	AUTO(pairs_done) struct pairs lists = { 0 };
	import->edits = rt_realloc(import->edits,
		(import->edit_count + layer->values.count + stored->count) * sizeof *import->edits);
	for (size_t k = 0; k < layer->values.count; k++) {
		const struct pair *p = &layer->values.v[k];
		AUTO(rt_freep) char *list = list_of(p->key);
		MUST(pairs_set(&lists, list, ""));
		import->edits[import->edit_count++] =
			(struct pando_settings_edit){ layer->name, p->key, p->value };
	}
	for (size_t k = 0; k < stored->count; k++) {
		const char *key = stored->v[k].key;
		AUTO(rt_freep) char *list = list_of(key);
		if (pairs_get(&layer->values, key) == NULL &&
			(replace || pairs_get(&lists, list) != NULL)) {
			import->edits[import->edit_count++] =
				(struct pando_settings_edit){ layer->name, key, NULL };
			import->removed[i]++;
		}
	}
}

int config_import_plan(const struct app *a, struct pando *client, const char *root, bool replace,
	struct config_import *import)
{
	for (size_t i = 0; i < import->file.layer_count; i++) {
		int rc = config_read_layer(
			a, client, root, import->file.layers[i].name, &import->stored[i]);
		if (rc != PANDO_OK)
			return rc;
		plan_layer(import, i, replace);
	}
	return PANDO_OK;
}

void config_print_layer(struct out *o, const char *name, size_t set, size_t removed)
{
	if (o->json)
		return;
	out_name(o, name);
	out_fmt(o, ": %zu set, %zu removed\n", set, removed);
}

void config_print_change(struct out *o, int64_t number)
{
	if (!o->json) {
		out_fmt(o, "change %lld\n", (long long)number);
		return;
	}
	js_open(o, '{');
	js_put_i64(o, "change", number);
	js_close(o, '}');
	js_end(o);
}

void config_import_summarize(struct out *o, const struct config_import *import)
{
	for (size_t i = 0; i < import->file.layer_count; i++)
		config_print_layer(o, import->file.layers[i].name,
			import->file.layers[i].values.count, import->removed[i]);
}

void config_import_done(struct config_import *import)
{
	for (size_t i = 0; i < import->file.layer_count; i++)
		pairs_done(&import->stored[i]);
	config_file_done(&import->file);
	rt_buf_done(&import->message);
	rt_free(import->edits);
}
