/* GET /v1/config[/ROOT/-]/APP/PROFILES[/LABEL]: the layers of <pando/settings.h>, read as the caller, for Spring Cloud
 * Config clients or resolved into a file. */
#include "daemon/front/v1/api_int.h"

#include <errno.h>
#include <stdlib.h>

#include "common/policy/own_subtree.h"
#include "common/secrets/wiped_text.h"
#include "common/settings/settings_render.h"
#include "common/settings/spring_keys.h"
#include "daemon/front/v1/api_config_json.h"
#include "daemon/front/v1/api_decrypt.h"
#include "schema/runtime/rt_auto.h"

/* These bound the time for which one request can hold its thread. */
enum { LINES_MAX = 20000, EXPANSION_BYTES = 2 * API_PAGE_BYTES };
enum { SCOPE_BYTES = 3072 }; /* which each layer's path repeats */
enum { READS_MAX = 16 };     /* layers that do not change meanwhile take eight at most */

struct config_call {
	struct call call;
	enum { AS_SPRING, AS_JSON, AS_FILE } as;
	enum settings_form form;
	char *scope; /* the URL's end, cut into the following */
	const char *application, *label, *profiles[VIEW_PROFILES_MAX + 1];
	const char *root; /* NULL for the default */
	struct layer_view view;
	unsigned reads;
	size_t denied; /* the layer that could not be read */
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
	view_done(&config->view);
	table_done(&config->table);
	layer_names_free(config->secrets.paths);
	rt_buf_done(&config->text);
}

static const char *root_of(const struct config_call *config) { return config->root ?: "/config"; }

static struct rt_slice layer_path(struct config_call *config, size_t i)
{
	rt_buf_clear(&config->text);
	rt_buf_fmt(&config->text, "%s/%s", config->call.path, config->view.wanted.v[i]);
	rt_buf_char(&config->text, '\0');
	return rt_slice_of(config->text.p, config->text.len - 1);
}

static json_t *text_json(const char *text) { return os_json_text(rt_slice_str(text)); }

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

/* Fails the call, while an error can still be sent, if its connection could not hold the pairs. */
static bool reserve_reply(struct call *call)
{
	return call_reserve(call, port_body_memory(&call->out.body).text_bytes);
}

/* References stay as they are: the client resolves them, also from its own environment. */
static void answer_spring(struct config_call *config)
{
	json_t *object = json_object(), *profiles = json_array();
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
	call_list_begin(&config->call, object, "propertySources");
	if (!config_put_sources(&config->call.out.body, &config->table))
		fail_undecryptable(config);
	else if (reserve_reply(&config->call))
		call_list_answer(&config->call, json_object());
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

static void answer_values(struct call *call, const struct pairs *values)
{
	config_put_values(&call->out.body, values);
	if (reserve_reply(call))
		call_answer_body(call, 200);
}

static void answer_resolved(struct config_call *config)
{
	struct pairs values = { 0 };
	const char *too_long;
	int rc = table_resolve(&config->table, EXPANSION_BYTES, &values, &too_long);
	MUST(rc != -ENOMEM);
	if (rc == -EBADMSG)
		fail_undecryptable(config);
	else if (rc == -ENOKEY)
		fail_unrenderable(&config->call,
			"a value has a secret inside other text, and this server does not decrypt it",
			"use pando config render with a key ring, or see httpDecryptRoots");
	else if (rc != 0)
		fail_unrenderable(&config->call,
			"the values exceed 8 MiB once their ${references} are expanded",
			"look for values that refer to themselves or to each other");
	else if (config->as == AS_JSON)
		answer_values(&config->call, &values);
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
		if (cipher_is_secret(pairs->v[k].value, strlen(pairs->v[k].value)))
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
	config->secrets.paths = layer_paths("", root_of(config), config->table.names.v);
	MUST(config->secrets.paths != NULL);
	enum decrypt_verdict verdict = decrypt_authorize(http_caller(call->req));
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

/* A layer for each name that the view wants. */
struct layers_read {
	struct table table;
	int32_t err; /* of the first that could not be read */
	size_t failed;
};

/* False if the layers are too large. */
static bool decode_layers(struct config_call *config, struct reply *reply, struct layers_read *out)
{
	size_t count = config->view.wanted.count, lines = 0;
	if (rt_left(&reply->body) > API_PAGE_BYTES)
		return false;
	out->table =
		(struct table){ .layers = calloc(count, sizeof(struct pairs)), .count = count };
	MUST(out->table.layers != NULL);
	for (size_t i = 0; i < count; i++) {
		struct wire_get_data_response node;
		int32_t err = take_node(reply, &node);
		if (out->err == ZK_OK && err != ZK_NO_NODE) {
			out->err = err;
			out->failed = i;
		}
		lines += count_lines(node.data);
		if (lines > LINES_MAX)
			return false;
		if (node.data.len > 0)
			MUST(pairs_read(
				&out->table.layers[i], (const char *)node.data.p, node.data.len));
		if (node.stat.mzxid > config->version)
			config->version = node.stat.mzxid;
	}
	return true;
}

/* Overridden values are dropped first, so that they are not decrypted and need no grant. */
static void answer_table(struct config_call *config)
{
	struct table *table = &config->table;
	if (config->as == AS_SPRING && !table->is_spring)
		MUST(spring_separate(&config->view, table));
	for (size_t i = 1; config->as != AS_SPRING && i < table->count; i++) {
		if (!table->is_spring)
			pairs_subtract(&table->layers[i], &table->shadowed);
		for (size_t nearer = 0; nearer < i; nearer++)
			pairs_subtract(&table->layers[i], &table->layers[nearer]);
	}
	if (decrypt_covers(config->call.api->secrets.roots, root_of(config)))
		answer_with_secrets(config);
	else
		answer(config);
}

static const struct http_error view_errors[] = {
	[VIEW_READ_AGAIN] = { .status = 503,
		.code = "overloaded",
		.message = "the layers changed faster than they could be read",
		.remedy = "try again" },
	[VIEW_NO_BRANCH] = { .status = 404,
		.code = "no_node",
		.message = "this root has no such branch",
		.remedy =
			"check the label, or import the branch with pando config import --spring" },
	[VIEW_NEEDS_SPRING] = { .status = 400,
		.code = "bad_request",
		.message = "only a Spring root serves several applications at once",
		.remedy = "name one, or use a root from pando config import --spring" },
	[VIEW_TOO_MANY] = { .status = 422,
		.code = "bad_config",
		.message =
			"these applications and profiles have more than 256 documents or profiles",
		.remedy = "ask for fewer, or join some documents" },
};

static void read_layers(struct call *call);

static void on_own_subtrees(struct call *call, struct reply *reply)
{
	struct config_call *config = config_of(call);
	struct own_subtree own = { .refused = rt_slice_str(root_of(config)) };
	struct wire_who_am_i_response who;
	if (!call_expect_ok(call, reply))
		return;
	API_DECODE(reply, who_am_i_response, &who);
	struct rt_reader all = rt_reader_of_vec(who.client_info);
	for (struct wire_client_info one;
		rt_left(&all) > 0 && wire_client_info_decode(&all, &one) == 0;)
		own_subtree_consider(&own, one.auth_scheme, one.user);
	struct rt_slice home = own_subtree_chosen(&own);
	struct http_error error = call_error_of(call, ZK_NO_AUTH);
	error.path = (const char *)layer_path(config, config->denied).p;
	AUTO(rt_buf_done) struct rt_buf remedy = { .max = SIZE_MAX };
	if (home.len > 0) {
		rt_buf_fmt(&remedy, "your roles cover %.*s; add ?root=%.*s/config%c", (int)home.len,
			(const char *)home.p, (int)home.len, (const char *)home.p, 0);
		error.remedy = (const char *)remedy.p;
	}
	call_fail(call, error);
}

/* The default root lies outside of a team's subtree. */
static void fail_denied(struct call *call)
{
	struct rt_buf *body = call_body(call);
	API_PUT(body, who_am_i_request, .with_subtrees = true);
	call_read(call, WIRE_OP_WHO_AM_I, 0, on_own_subtrees);
}

/* An unreadable layer is an error, or farther ones would show through. */
static void take_layers(struct config_call *config, const struct layers_read *read)
{
	struct call *call = &config->call;
	enum view_verdict verdict = view_take(&config->view, read->table.layers, &config->table);
	MUST(verdict != VIEW_NO_MEMORY);
	if (verdict == VIEW_READ_AGAIN && ++config->reads < READS_MAX) {
		read_layers(call);
	} else if (verdict != VIEW_READ_AGAIN && read->err == ZK_NO_AUTH && config->root == NULL) {
		config->denied = read->failed;
		fail_denied(call);
	} else if (verdict != VIEW_READ_AGAIN && read->err != ZK_OK) {
		struct http_error error = call_error_of(call, read->err);
		error.path = (const char *)layer_path(config, read->failed).p;
		call_fail(call, error);
	} else if (verdict != VIEW_READY) {
		call_fail(call, view_errors[verdict]);
	} else {
		answer_table(config);
	}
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
	if (take_node(reply, &parent) == ZK_NO_NODE && config->root != NULL) {
		struct http_error error = call_error_of(call, ZK_NO_NODE);
		error.message = "this root holds no configuration";
		error.remedy = "check the root in the URL";
		call_fail(call, error);
		return;
	}
	config->version = parent.stat.pzxid; /* so that it also rises when a layer is deleted */
	struct layers_read read = { .err = ZK_OK };
	if (decode_layers(config, reply, &read))
		take_layers(config, &read);
	else
		fail_too_large(call);
	table_done(&read.table);
}

static void read_layers(struct call *call)
{
	struct config_call *config = config_of(call);
	struct rt_buf *body = call_body(call);
	for (size_t i = 0; i <= config->view.wanted.count; i++) {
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

static bool is_file_name(const char *name)
{
	const char *dot = strrchr(name, '.') ?: "";
	return strcmp(dot, ".yml") == 0 || strcmp(dot, ".yaml") == 0 ||
	       strcmp(dot, ".properties") == 0 || strcmp(dot, ".json") == 0;
}

/* Spring's client cannot send a query, so the path may begin with ROOT/-. Returns the rest of the path, or NULL after a
 * refusal. In /APP/-/LABEL, the dash is a profile. */
static char *take_root(struct config_call *config)
{
	struct call *call = &config->call;
	char *rest = config->scope = joined(http_subpath(call->req), ""),
	     *dash = strstr(rest, "/-/");
	config->root = http_query(call->req, "root");
	if (config->root == NULL && dash != NULL && dash > rest &&
		(strchr(dash + 3, '/') != NULL || is_file_name(dash))) {
		*dash = '\0';
		config->root = rest;
		rest = dash + 2;
	}
	call->path = joined(root_of(config), "/layers");
	if (api_path_is_valid(rt_slice_str(call->path), false))
		return rest;
	call_refuse(call, "the root must be a path such as /config, with no trailing /");
	return NULL;
}

/* Refuses, and returns false for, the features of Spring's server that pando does not have. */
static bool check_offered(struct config_call *config, const char *profiles)
{
	struct http_request *req = config->call.req;
	struct http_error error = { .status = 400, .code = "bad_request" };
	if (http_method(req) != HTTP_GET) {
		http_set_header(req, "Allow", "GET, HEAD");
		error = (struct http_error){
			.status = 405,
			.code = "method_not_allowed",
			.message = "this path only reads; there is no /encrypt or /decrypt",
			.remedy =
				"use pando config set --encrypt, and pando config get with the key ring"
		};
	} else if (strchr(config->label ?: "", '/') != NULL ||
		   http_query(req, "useDefaultLabel") != NULL) {
		error.message =
			"plain-text resources are not served, and a label has (_) for each /";
		error.remedy =
			"store the file with pando create PATH -f FILE, and GET /v1/nodes/PATH?raw";
	} else if (profiles == NULL || *profiles == '\0' || is_file_name(profiles)) {
		error.message = "expected /v1/config[/ROOT/-]/APP/PROFILE[/LABEL]";
		error.remedy =
			"for no profile, write default; for a file, add ?format=yaml, properties or json";
	} else {
		return true;
	}
	call_fail(&config->call, error);
	return false;
}

static bool take_scope(struct config_call *config)
{
	struct call *call = &config->call;
	char *rest = take_root(config);
	if (rest == NULL)
		return false;
	strsep(&rest, "/");
	config->application = strsep(&rest, "/");
	char *profiles = strsep(&rest, "/");
	config->label = rest != NULL && *rest != '\0' ? rest : NULL;
	if (!check_offered(config, profiles))
		return false;
	if (strlen(http_subpath(call->req)) + strlen(call->path) > SCOPE_BYTES)
		return call_refuse(call, "the root and the names may have %d bytes together",
			(int)SCOPE_BYTES);
	if (!view_split_profiles(profiles, config->profiles))
		return call_refuse(
			call, "there may be at most %d profiles", (int)VIEW_PROFILES_MAX);
	bool good = view_scope_ok(config->application, config->profiles, config->label);
	if (good && !view_init(config->application, config->profiles, config->label, &config->view))
		return call_refuse(call, "there are too many applications for these profiles");
	config->view.is_reply = config->as == AS_SPRING;
	for (size_t i = 0; good && i < config->view.wanted.count; i++)
		good = api_path_is_valid(layer_path(config, i), false);
	return good ||
	       call_refuse(call, "application, profile and label names cannot be empty, or contain "
				 "/ , @ [ ] or a character that paths cannot have");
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
		"useDefaultLabel", NULL };
	struct config_call *config = call_new(arg, req, sizeof *config, known);
	if (config == NULL)
		return;
	rt_buf_init(&config->text, SIZE_MAX);
	config->call.clean = clean_config;
	if (take_format(config) && take_scope(config) && call_take_consistency(&config->call))
		call_wait_for_change(&config->call, WAIT_TREE, read_layers);
}
