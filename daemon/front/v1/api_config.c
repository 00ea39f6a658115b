/* GET /v1/config/APP/PROFILES[/LABEL]: the layers of <pando/settings.h>, read in one request as the
 * caller, for Spring Cloud Config clients or resolved into a file. */
#include "daemon/front/v1/api_int.h"

#include <errno.h>
#include <stdlib.h>

#include "common/secrets/wiped_text.h"
#include "common/settings/settings_render.h"
#include "daemon/front/v1/api_decrypt.h"

/* These bound the time for which one request can hold its thread. */
enum { PROFILES_MAX = 16, LINES_MAX = 20000, EXPANSION_BYTES = 2 * API_PAGE_BYTES };

struct config_call {
	struct call call;
	enum { AS_SPRING, AS_JSON, AS_FILE } as;
	enum settings_form form;
	char *scope; /* the URL's end, cut into the following */
	const char *application, *label, *profiles[PROFILES_MAX + 1];
	char **names;
	struct table table;
	struct table_secrets secrets;
	int64_t version;
	struct rt_buf text; /* a layer's path, or a message */
};

static struct config_call *config_of(struct call *call) { return (struct config_call *)call; }

static void clean_config(struct call *call)
{
	struct config_call *config = config_of(call);
	rt_free(config->scope);
	layer_names_free(config->names);
	table_done(&config->table);
	layer_names_free(config->secrets.paths);
	rt_buf_done(&config->text);
}

static const char *root_of(const struct call *call)
{
	const char *root = http_query(call->req, "root");
	return root != NULL ? root : "/config";
}

static bool is_secret(const struct pair *pair)
{
	return cipher_is_secret(pair->value, strlen(pair->value));
}

static bool is_overridden(const struct table *table, size_t layer, const struct pair *pair)
{
	size_t nearest = layer;
	table_get(table, pair->key, &nearest);
	return nearest != layer;
}

static struct rt_slice layer_path(struct config_call *config, size_t i)
{
	rt_buf_clear(&config->text);
	rt_buf_fmt(&config->text, "%s/%s", config->call.path, config->names[i]);
	rt_buf_char(&config->text, '\0');
	return rt_slice_of(config->text.p, config->text.len - 1);
}

static json_t *text_json(const char *text) { return os_json_text(rt_slice_str(text)); }

static void set_pair(json_t *object, const struct pair *pair)
{
	json_t *key = text_json(pair->key);
	MUST(key != NULL);
	os_json_set(object, json_string_value(key), text_json(pair->value));
	json_decref(key);
}

static json_t *pairs_json(const struct pairs *pairs)
{
	json_t *object = json_object();
	for (size_t i = 0; i < pairs->count; i++)
		set_pair(object, &pairs->v[i]);
	return object;
}

/* Spring ranks a source whose name has a comma before a profile above the application's own
 * profile-specific files, and so also above every source without one. That would put
 * `application,prod` above `mail`. The keys for which this matters are therefore sent apart, under a
 * name with a slash, and every key has the same value as for any other reader. */

/* The property that a key belongs to for Spring, which ignores case, dashes and underscores, and takes
 * a whole list from one source. Valid until config.text is used again. */
static const char *property_of(struct config_call *config, const char *key)
{
	rt_buf_clear(&config->text);
	for (; *key != '\0' && !(key[0] == '[' && key[1] >= '0' && key[1] <= '9'); key++)
		if (*key != '-' && *key != '_')
			rt_buf_char(&config->text,
				(char)(*key >= 'A' && *key <= 'Z' ? *key + 32 : *key));
	rt_buf_char(&config->text, '\0');
	return (const char *)config->text.p;
}

static void add_source(json_t *sources, const char *name, json_t *values)
{
	if (json_object_size(values) == 0) {
		json_decref(values);
		return;
	}
	json_t *source = json_object();
	os_json_set(source, "name", text_json(name));
	os_json_set(source, "source", values);
	os_json_append(sources, source);
}

static json_t *sources_json(struct config_call *config)
{
	json_t *sources = json_array();
	json_t *nearer = json_object(); /* the properties of the layers without a profile so far */
	for (size_t i = 0; i < config->table.count; i++) {
		const struct pairs *layer = &config->table.layers[i];
		char *comma = strchr(config->names[i], ',');
		json_t *values = json_object(), *overridden = json_object();
		for (size_t k = 0; k < layer->count; k++) {
			if (config->table.secrets != NULL && is_secret(&layer->v[k]) &&
				is_overridden(&config->table, i, &layer->v[k]))
				continue; /* it is not decrypted, and Spring must not try to */
			const char *property = property_of(config, layer->v[k].key);
			bool loses = comma != NULL && json_object_get(nearer, property) != NULL;
			set_pair(loses ? overridden : values, &layer->v[k]);
			if (comma == NULL)
				MUST(json_object_set_new_nocheck(nearer, property, json_true()) ==
					0);
		}
		add_source(sources, config->names[i], values);
		if (comma != NULL)
			*comma = '/';
		add_source(sources, config->names[i], overridden);
	}
	json_decref(nearer);
	return sources;
}

static void fail_undecryptable(struct config_call *config)
{
	MUST(!config->secrets.error.no_memory);
	call_fail(&config->call,
		(struct http_error){ .status = 422,
			.code = "undecryptable",
			.message = config->secrets.error.text,
			.remedy =
				"check the value, and the ring that httpKeyring names on this member" });
}

/* Replaces the secrets that are not overridden by their clear text. */
static bool decrypt_layers(struct config_call *config)
{
	for (size_t i = 0; i < config->table.count; i++) {
		struct pairs *layer = &config->table.layers[i];
		for (size_t k = 0; k < layer->count; k++) {
			const struct pair *pair = &layer->v[k];
			if (!is_secret(pair) || is_overridden(&config->table, i, pair))
				continue;
			size_t budget = TABLE_VALUE_BUDGET_BYTES; /* more than all layers have */
			char *clear = table_text(&config->table, pair->key, &budget);
			if (clear == NULL && errno == EBADMSG)
				return false;
			MUST(clear != NULL && pairs_set(layer, pair->key, clear));
			wiped_free(clear);
		}
	}
	return true;
}

/* References stay as they are: the client resolves them, also from its own environment. */
static void answer_spring(struct config_call *config)
{
	if (config->table.secrets != NULL && !decrypt_layers(config)) {
		fail_undecryptable(config);
		return;
	}
	json_t *object = json_object(), *profiles = json_array(), *sources = sources_json(config);
	for (size_t i = 0; config->profiles[i] != NULL; i++)
		os_json_append(profiles, text_json(config->profiles[i]));
	rt_buf_clear(&config->text);
	rt_buf_i64(&config->text, config->version);
	os_json_set(object, "name", text_json(config->application));
	os_json_set(object, "profiles", profiles);
	os_json_set(
		object, "label", config->label != NULL ? text_json(config->label) : json_null());
	os_json_set(object, "version", os_json_text(rt_slice_of(config->text.p, config->text.len)));
	os_json_set(object, "state", json_null());
	os_json_set(object, "propertySources", sources);
	call_answer(&config->call, 200, object);
}

static void fail_unrenderable(struct call *call, const char *message, const char *remedy)
{
	call_fail(call, (struct http_error){ .status = 422,
				.code = "bad_config",
				.message = message,
				.remedy = remedy });
}

static void note_clash(const char *key, const char *other, void *arg)
{
	rt_buf_clear(arg);
	rt_buf_fmt(
		arg, "the keys %.*s and %.*s map to the same variable name", 200, key, 200, other);
	rt_buf_char(arg, '\0');
}

static void answer_file(struct config_call *config, const struct pairs *values)
{
	char *text;
	int rc = settings_render(values, config->form, note_clash, &config->text, &text);
	MUST(rc != -ENOMEM);
	if (rc != 0) {
		fail_unrenderable(&config->call, (const char *)config->text.p,
			"rename one of them, or ask for another format");
		return;
	}
	http_reply(config->call.req, 200,
		config->form == SETTINGS_YAML ? "application/yaml" : "text/plain; charset=utf-8",
		rt_slice_str(text));
	wiped_free(text);
	call_free(&config->call);
}

static void answer_resolved(struct config_call *config)
{
	struct pairs values = { 0 };
	const char *too_long;
	int rc = table_resolve(&config->table, EXPANSION_BYTES, &values, &too_long);
	MUST(rc != -ENOMEM);
	if (rc == -EBADMSG)
		fail_undecryptable(config);
	else if (rc != 0)
		fail_unrenderable(&config->call,
			"the values exceed 8 MiB once their ${references} are expanded",
			"look for values that refer to themselves or to each other");
	else if (config->as == AS_JSON)
		call_answer(&config->call, 200, pairs_json(&values));
	else
		answer_file(config, &values);
	pairs_done(&values);
}

static void answer(struct config_call *config)
{
	if (config->as == AS_SPRING)
		answer_spring(config);
	else
		answer_resolved(config);
}

/* ---- Secrets ---- */

static bool shows_secret(const struct table *table, size_t layer)
{
	const struct pairs *pairs = &table->layers[layer];
	for (size_t k = 0; k < pairs->count; k++)
		if (is_secret(&pairs->v[k]) && !is_overridden(table, layer, &pairs->v[k]))
			return true;
	return false;
}

static void answer_decrypted(struct config_call *config)
{
	const struct api_secrets *secrets = &config->call.api->secrets;
	config->secrets.ring = secrets->lock_ring(secrets->arg);
	config->table.secrets = &config->secrets;
	answer(config);
	secrets->unlock_ring(secrets->arg);
}

/* Being able to read a layer proves nothing: a stranger may have set its ACL, or created it again from a copy. */
static void on_identities(struct call *call, struct reply *reply)
{
	if (!call_expect_ok(call, reply))
		return;
	struct config_call *config = config_of(call);
	const struct api_secrets *secrets = &call->api->secrets;
	struct wire_who_am_i_response who;
	API_DECODE(reply, who_am_i_response, &who);
	for (size_t i = 0; i < config->table.count; i++) {
		const char *path = config->secrets.paths[i];
		if (!shows_secret(&config->table, i) ||
			secrets->is_granted(
				secrets->arg, who.client_info, http_caller(call->req)->basic, path))
			continue;
		call_fail(call,
			(struct http_error){ .status = 403,
				.code = "forbidden",
				.path = path,
				.message =
					"this layer has secrets, and they have not been granted to this caller",
				.remedy =
					"bind the caller to a role named decrypt that may read it; see pando-key(1)" });
		return;
	}
	answer_decrypted(config);
}

/* A caller who may not see the secrets gets an error: a program would take their encrypted form for the passwords. */
static void answer_with_secrets(struct config_call *config)
{
	struct call *call = &config->call;
	bool any = false;
	for (size_t i = 0; i < config->table.count && !any; i++)
		any = shows_secret(&config->table, i);
	config->secrets.paths = layer_paths("", root_of(call), config->names);
	MUST(config->secrets.paths != NULL);
	enum decrypt_verdict verdict = decrypt_judge(http_caller(call->req));
	if (!any) {
		answer_decrypted(config);
	} else if (verdict == DECRYPT_IF_GRANTED) {
		call_body(call);
		call_read(call, WIRE_OP_WHO_AM_I, 0, on_identities);
	} else {
		call_fail(call, decrypt_refusal(verdict));
	}
}

/* ---- Reading the layers ---- */

static int32_t take_node(struct reply *reply, struct wire_get_data_response *ret)
{
	struct wire_multi_header header;
	struct wire_error_response error = { ZK_OK };
	*ret = (struct wire_get_data_response){ 0 };
	API_DECODE(reply, multi_header, &header);
	if (header.type == WIRE_OP_ERROR)
		API_DECODE(reply, error_response, &error);
	else
		API_DECODE(reply, get_data_response, ret);
	return error.err;
}

static size_t count_lines(struct rt_slice text)
{
	size_t lines = 0;
	for (size_t i = 0; i < text.len; i++)
		lines += text.p[i] == '\n' ||
			 (text.p[i] == '\r' && (i + 1 == text.len || text.p[i + 1] != '\n'));
	return lines;
}

static void fail_too_large(struct call *call)
{
	fail_unrenderable(call, "these layers have more than 4 MiB or 20,000 lines together",
		"make them smaller, or use pando config render");
}

/* False when it has answered. An unreadable layer is an error, or farther ones would show through. */
static bool take_layers(struct config_call *config, struct reply *reply)
{
	bool too_large = rt_left(&reply->body) > API_PAGE_BYTES;
	for (size_t i = 0, lines = 0; i < config->table.count; i++) {
		struct wire_get_data_response node;
		int32_t err = take_node(reply, &node);
		if (err != ZK_OK && err != ZK_NO_NODE) {
			struct http_error error = call_error_of(&config->call, err);
			error.path = (const char *)layer_path(config, i).p;
			call_fail(&config->call, error);
			return false;
		}
		lines += count_lines(node.data);
		if (too_large || lines > LINES_MAX) {
			fail_too_large(&config->call);
			return false;
		}
		if (node.data.len > 0)
			MUST(pairs_read(&config->table.layers[i], (const char *)node.data.p,
				node.data.len));
		if (node.stat.mzxid > config->version)
			config->version = node.stat.mzxid;
	}
	return true;
}

static void on_layers(struct call *call, struct reply *reply)
{
	struct config_call *config = config_of(call);
	if (reply->err == ZK_OVER_LIMIT) {
		fail_too_large(call);
		return;
	}
	if (!call_expect_ok(call, reply))
		return;
	call_set_index(call, reply->zxid);
	struct wire_get_data_response parent;
	if (take_node(reply, &parent) == ZK_NO_NODE && http_query(call->req, "root") != NULL) {
		struct http_error error = call_error_of(call, ZK_NO_NODE);
		error.message = "this root holds no configuration";
		error.remedy = "check ?root";
		call_fail(call, error);
		return;
	}
	config->version = parent.stat.pzxid; /* so that it also rises when a layer is deleted */
	if (!take_layers(config, reply))
		return;
	if (decrypt_covers(call->api->secrets.roots, root_of(call)))
		answer_with_secrets(config);
	else
		answer(config);
}

static void read_layers(struct call *call)
{
	struct config_call *config = config_of(call);
	struct rt_buf *body = call_body(call);
	for (size_t i = 0; i <= config->table.count; i++) {
		struct rt_slice path = i == 0 ? rt_slice_str(call->path)
					      : layer_path(config, i - 1);
		api_put_multi_op(body, WIRE_OP_GET_DATA);
		API_PUT(body, path_watch_request, path, false);
	}
	api_put_multi_end(body);
	call_read(call, WIRE_OP_MULTI_READ, 0, on_layers);
}

static char *joined(const char *a, const char *b)
{
	size_t len = strlen(a), size = strlen(b) + 1;
	char *text = rt_alloc(len + size);
	memcpy(mempcpy(text, a, len), b, size);
	return text;
}

static bool take_scope(struct config_call *config)
{
	struct call *call = &config->call;
	call->path = joined(root_of(call), "/layers");
	if (!api_path_is_valid(rt_slice_str(call->path), false))
		return call_refuse(
			call, "?root must be a path such as /config, with no trailing /");
	char *rest = config->scope = joined(http_subpath(call->req), "");
	strsep(&rest, "/");
	config->application = strsep(&rest, "/");
	char *profiles = strsep(&rest, "/");
	config->label = rest != NULL && *rest != '\0' ? rest : NULL;
	if (profiles == NULL || *profiles == '\0')
		return call_refuse(call,
			"expected /v1/config/APP/PROFILE[/LABEL]; for no profile, write default");
	for (size_t i = 0; i < PROFILES_MAX && profiles != NULL; i++)
		config->profiles[i] = strsep(&profiles, ",");
	if (profiles != NULL)
		return call_refuse(call, "there may be at most %d profiles", (int)PROFILES_MAX);
	char **names = config->names =
		layer_names(config->application, config->profiles, config->label);
	size_t count = 0;
	while (names != NULL && names[count] != NULL &&
		api_path_is_valid(layer_path(config, count), false))
		count++;
	if (count == 0 || names[count] != NULL)
		return call_refuse(call,
			"application, profile and label names cannot be empty, or contain "
			"/ , @ [ ] or a character that paths cannot have");
	config->table = (struct table){ calloc(count, sizeof(struct pairs)), count, NULL };
	MUST(config->table.layers != NULL);
	return true;
}

static bool take_format(struct config_call *config)
{
	const char *format = http_query(config->call.req, "format");
	config->as = format == NULL || strcmp(format, "spring") == 0 ? AS_SPRING
		     : strcmp(format, "json") == 0                   ? AS_JSON
								     : AS_FILE;
	return config->as != AS_FILE || settings_form_of(format, &config->form) ||
	       call_refuse(&config->call, "?format must be spring, json, properties, yaml or env");
}

void api_get_config(struct http_request *req, void *arg)
{
	static const char *const known[] = { "format", "root", "consistency", "index", "wait",
		NULL };
	struct config_call *config = call_new(arg, req, sizeof *config, known);
	if (config == NULL)
		return;
	rt_buf_init(&config->text, SIZE_MAX);
	config->call.clean = clean_config;
	if (take_format(config) && take_scope(config) && call_take_consistency(&config->call))
		call_wait_for_change(&config->call, WAIT_TREE, read_layers);
}
