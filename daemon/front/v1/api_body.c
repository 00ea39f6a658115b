/* JSON bodies: nodes, ACLs, sessions and transactions. An unknown member is an error, since a
 * misspelt condition must not turn into an unconditional write. */
#include "daemon/front/v1/api_parse.h"

#include <jansson.h>
#include <stdcountof.h>

#include "common/text/base64.h"
#include "common/text/duration.h"
#include "schema/errors_gen.h"
#include "schema/runtime/rt_acl.h"
#include "schema/runtime/rt_array.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"

#define TTL_MAX_MS ((INT64_C(1) << 40) - 1)
#define REFUSE(ret_err, ...) (rt_err_set(ret_err, PANDO_EINVAL, __VA_ARGS__), false)

static const char perm_letters[] = "cdrwa";
static const int32_t perm_bits[] = { WIRE_PERM_CREATE, WIRE_PERM_DELETE, WIRE_PERM_READ,
	WIRE_PERM_WRITE, WIRE_PERM_ADMIN };

/* ---- Nodes ---- */

void api_node_init(struct api_node *node)
{
	*node = (struct api_node){ 0 };
	rt_buf_init(&node->data, SIZE_MAX);
	rt_buf_init(&node->acl, SIZE_MAX);
}

void api_node_done(struct api_node *node)
{
	rt_buf_done(&node->data);
	rt_buf_done(&node->acl);
}

struct rt_slice api_node_data(const struct api_node *node)
{
	if (node->data.len > 0)
		return rt_slice_of(node->data.p, node->data.len);
	return node->null_data ? (struct rt_slice){ 0 } : rt_slice_str("");
}

struct rt_vec api_node_acl(const struct api_node *node)
{
	if (node->acl_count == 0)
		return rt_inherited_acl();
	return (struct rt_vec){ node->acl.p, (uint32_t)node->acl.len, node->acl_count };
}

bool api_node_is_valid(const struct api_node *node, struct rt_err *ret_err)
{
	if (node->ephemeral + node->container + (node->ttl_ms > 0) > 1)
		return REFUSE(ret_err, "ephemeral, container and ttl exclude each other");
	if (node->container && node->sequential)
		return REFUSE(ret_err, "a container cannot be sequential");
	return node->ttl_ms <= TTL_MAX_MS || REFUSE(ret_err, "ttl is longer than 34 years");
}

static int32_t flags_of(const struct api_node *node)
{
	if (node->ttl_ms > 0)
		return node->sequential ? WIRE_CREATE_MODE_PERSISTENT_SEQUENTIAL_WITH_TTL
					: WIRE_CREATE_MODE_PERSISTENT_WITH_TTL;
	return (node->ephemeral ? WIRE_CREATE_MODE_EPHEMERAL : 0) |
	       (node->sequential ? WIRE_CREATE_MODE_PERSISTENT_SEQUENTIAL : 0) |
	       (node->container ? WIRE_CREATE_MODE_CONTAINER : 0);
}

int32_t api_node_encode(struct rt_buf *out, struct rt_slice path, const struct api_node *node)
{
	if (node->ttl_ms > 0) {
		API_PUT(out, create_ttl_request, path, api_node_data(node), api_node_acl(node),
			flags_of(node), node->ttl_ms);
		return WIRE_OP_CREATE_TTL;
	}
	API_PUT(out, create_request, path, api_node_data(node), api_node_acl(node), flags_of(node));
	return node->container ? WIRE_OP_CREATE_CONTAINER : WIRE_OP_CREATE2;
}

int32_t api_node_encode_with_parents(
	struct rt_buf *out, struct rt_slice path, const struct api_node *node)
{
	static const struct api_node parent;
	API_PUT(out, create_parents_request,
		.node = { path, api_node_data(node), api_node_acl(node), flags_of(node),
			node->ttl_ms },
		.parent_data = api_node_data(&parent), .parent_acl = api_node_acl(&parent));
	return WIRE_OP_PANDO_CREATE_PARENTS;
}

void api_format_acl(struct rt_buf *out, const struct wire_acl *entry)
{
	rt_buf_slice(out, entry->id.scheme);
	rt_buf_char(out, ':');
	rt_buf_slice(out, entry->id.id);
	rt_buf_char(out, ':');
	for (size_t i = 0; perm_letters[i] != '\0'; i++)
		if ((entry->perms & perm_bits[i]) != 0)
			rt_buf_char(out, perm_letters[i]);
}

/* ---- Members of objects ---- */

static json_t *load_object(struct rt_slice body, struct rt_err *ret_err)
{
	json_error_t error;
	json_t *value = json_loadb(body.len > 0 ? (const char *)body.p : "", body.len,
		JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL | JSON_DECODE_ANY, &error);
	if (json_is_object(value))
		return value;
	if (value == NULL)
		rt_err_set(ret_err, PANDO_EINVAL, "the body is not JSON: line %d, column %d: %s",
			error.line, error.column, error.text);
	else
		rt_err_set(ret_err, PANDO_EINVAL, "the body is not a JSON object");
	json_decref(value);
	return NULL;
}

/* `known` has a blank before and after each name. */
static bool has_only(json_t *object, const char *known, struct rt_err *ret_err)
{
	const char *key;
	json_t *value;
	json_object_foreach(object, key, value)
	{
		size_t len = strlen(key);
		const char *at = known;
		while (at[1] != '\0' &&
			(strcspn(at + 1, " ") != len || memcmp(at + 1, key, len) != 0))
			at = strchr(at + 1, ' ');
		if (at[1] == '\0')
			return REFUSE(ret_err, "unknown member \"%.*s\"; known here:%.*s",
				(int)(len < 100 ? len : 100), key, (int)strlen(known) - 1, known);
	}
	return true;
}

/* The text of a string without a NUL; NULL for anything else. */
static const char *text_of(const json_t *value)
{
	const char *text = json_string_value(value);
	return text != NULL && strlen(text) == json_string_length(value) ? text : NULL;
}

static bool take_flag(const json_t *object, const char *key, bool *ret, struct rt_err *ret_err)
{
	const json_t *value = json_object_get(object, key);
	*ret = json_is_true(value);
	return value == NULL || json_is_boolean(value) ||
	       REFUSE(ret_err, "\"%s\" must be true or false", key);
}

static bool take_ttl(const json_t *object, int64_t *inout_ms, struct rt_err *ret_err)
{
	const json_t *value = json_object_get(object, "ttl");
	const char *text = text_of(value);
	return value == NULL ||
	       (text != NULL && duration_parse(text, 0, inout_ms) && *inout_ms > 0) ||
	       REFUSE(ret_err, "\"ttl\" must be a duration above zero, such as \"30s\"");
}

static bool take_version(const json_t *object, int32_t *ret, struct rt_err *ret_err)
{
	const json_t *value = json_object_get(object, "version");
	json_int_t version = value != NULL ? json_integer_value(value) : -1;
	*ret = (int32_t)version;
	return value == NULL || (json_is_integer(value) && version == *ret) ||
	       REFUSE(ret_err, "\"version\" must be a node's version, or -1 for any");
}

static bool take_data(const json_t *object, struct api_node *node, struct rt_err *ret_err)
{
	const json_t *text = json_object_get(object, "data");
	const json_t *coded = json_object_get(object, "data64");
	if (text != NULL && coded != NULL)
		return REFUSE(ret_err, "\"data\" and \"data64\" exclude each other");
	if (coded != NULL)
		return (text_of(coded) != NULL &&
			       base64_decode(&node->data, rt_slice_str(text_of(coded)))) ||
		       REFUSE(ret_err, "\"data64\" must be a string in base64, with padding");
	node->null_data = json_is_null(text);
	if (json_is_string(text))
		rt_buf_put(&node->data, json_string_value(text), json_string_length(text));
	return text == NULL || node->null_data || json_is_string(text) ||
	       REFUSE(ret_err, "\"data\" must be a string or null");
}

/* A set that forgets its data must not empty the node. */
static bool has_data(const json_t *object, struct rt_err *ret_err)
{
	return json_object_get(object, "data") != NULL ||
	       json_object_get(object, "data64") != NULL ||
	       REFUSE(ret_err, "\"data\" or \"data64\" is missing");
}

static bool take_acl_entry(const char *text, struct api_node *node)
{
	const char *id = text != NULL ? strchr(text, ':') : NULL;
	const char *letters = id != NULL ? strrchr(text, ':') : NULL;
	if (id == NULL || id == text || letters == id)
		return false;
	int32_t perms = 0;
	for (const char *p = letters + 1; *p != '\0'; p++) {
		const char *known = strchr(perm_letters, *p);
		if (known == NULL)
			return false;
		perms |= perm_bits[known - perm_letters];
	}
	API_PUT(&node->acl, acl, perms,
		{ rt_slice_of(text, (size_t)(id - text)),
			rt_slice_of(id + 1, (size_t)(letters - id - 1)) });
	node->acl_count++;
	return true;
}

static bool take_acl(const json_t *object, struct api_node *node, struct rt_err *ret_err)
{
	const json_t *list = json_object_get(object, "acl");
	if (list != NULL && json_array_size(list) == 0)
		return REFUSE(ret_err, "\"acl\" must be an array with at least one entry");
	for (size_t i = 0; i < json_array_size(list); i++)
		if (!take_acl_entry(text_of(json_array_get(list, i)), node))
			return REFUSE(ret_err,
				"acl[%zu] must be SCHEME:ID:PERMISSIONS, such as \"world:anyone:r\", "
				"with permissions among %s",
				i, perm_letters);
	return true;
}

bool api_parse_node(
	struct rt_slice body, bool acl_only, struct api_node *node, struct rt_err *ret_err)
{
	json_t *object = load_object(body, ret_err);
	bool good = object != NULL &&
		    has_only(object, acl_only ? " acl " : " data data64 acl ", ret_err) &&
		    take_data(object, node, ret_err) && take_acl(object, node, ret_err) &&
		    (node->acl_count > 0 || (acl_only ? REFUSE(ret_err, "\"acl\" is missing")
						      : has_data(object, ret_err)));
	json_decref(object);
	return good;
}

bool api_parse_session(struct rt_slice body, int64_t *inout_ttl_ms, struct rt_err *ret_err)
{
	if (body.len == 0)
		return true;
	json_t *object = load_object(body, ret_err);
	bool good = object != NULL && has_only(object, " ttl ", ret_err) &&
		    take_ttl(object, inout_ttl_ms, ret_err);
	json_decref(object);
	return good;
}

/* ---- Transactions ---- */

void api_put_multi_op(struct rt_buf *out, int32_t op) { API_PUT(out, multi_header, op, false, -1); }

void api_put_multi_end(struct rt_buf *out) { API_PUT(out, multi_header, -1, true, -1); }

static bool take_kind(const json_t *object, struct api_node *node, struct rt_err *ret_err)
{
	return take_flag(object, "ephemeral", &node->ephemeral, ret_err) &&
	       take_flag(object, "sequential", &node->sequential, ret_err) &&
	       take_flag(object, "container", &node->container, ret_err) &&
	       take_ttl(object, &node->ttl_ms, ret_err) && api_node_is_valid(node, ret_err);
}

void api_put_multi_create(struct rt_buf *out, struct rt_slice path, const struct api_node *node)
{
	size_t header_at = out->len;
	api_put_multi_op(out, WIRE_OP_CREATE2);
	int32_t op = api_node_encode(out, path, node);
	rt_store32(out->p + header_at, (uint32_t)op);
}

static void put_operation(struct rt_buf *out, int32_t op, struct rt_slice path,
	const struct api_node *node, int32_t version)
{
	if (op == WIRE_OP_CREATE2) {
		api_put_multi_create(out, path, node);
		return;
	}
	api_put_multi_op(out, op);
	if (op == WIRE_OP_PANDO_CREATE_PARENTS) {
		api_node_encode_with_parents(out, path, node);
	} else if (op == WIRE_OP_REMOVE_RECURSIVE) {
		API_PUT(out, remove_recursive_request, path, WIRE_TXN_NODES_MAX);
	} else if (op == WIRE_OP_SET_DATA) {
		API_PUT(out, set_data_request, path, api_node_data(node), version);
	} else if (op == WIRE_OP_DELETE) {
		API_PUT(out, delete_request, path, version);
	} else if (op == WIRE_OP_CHECK || op == WIRE_OP_CHECK_NOT_EXISTS) {
		API_PUT(out, check_version_request, path, version);
	} else {
		API_PUT(out, path_watch_request, path, false);
	}
}

static const struct operation {
	const char *name;
	int32_t op;
	const char *members;
	const char *variant; /* the flag that makes it variant_op; NULL for none */
	int32_t variant_op;
} operations[] = {
	{ "create", WIRE_OP_CREATE2,
		" op path data data64 acl ephemeral sequential container ttl parents ", "parents",
		WIRE_OP_PANDO_CREATE_PARENTS },
	{ "set", WIRE_OP_SET_DATA, " op path data data64 version plaintext ", NULL, 0 },
	{ "delete", WIRE_OP_DELETE, " op path version recursive ", "recursive",
		WIRE_OP_REMOVE_RECURSIVE },
	{ "check", WIRE_OP_CHECK, " op path version absent ", "absent", WIRE_OP_CHECK_NOT_EXISTS },
	{ "get", WIRE_OP_GET_DATA, " op path ", NULL, 0 },
	{ "amend", WIRE_OP_PANDO_AMEND, " op path version aversion ", NULL, 0 },
	{ "raise", WIRE_OP_PANDO_RAISE, " op path sequence ", NULL, 0 },
};

static const struct operation *operation_named(const char *name)
{
	for (size_t i = 0; name != NULL && i < countof(operations); i++)
		if (strcmp(name, operations[i].name) == 0)
			return &operations[i];
	return NULL;
}

static bool take_path(const json_t *object, const struct api_txn *txn, bool sequential,
	const char **ret, struct rt_err *ret_err)
{
	*ret = txn->given.replaced != NULL ? txn->given.replaced + txn->paths.len
					   : text_of(json_object_get(object, "path"));
	struct rt_slice path = rt_slice_str(*ret != NULL ? *ret : "");
	path.len -= txn->given.are_short && path.len > 2 && path.p[path.len - 1] == '/';
	return (txn->given.are_short ? api_short_path_is_valid : api_path_is_valid)(
		       path, sequential) ||
	       REFUSE(ret_err, "\"path\" must be the absolute path of a node");
}

/* Call it before the condition or operation is counted. */
static void note_path(struct api_txn *txn, const char *path, struct api_txn_op op)
{
	size_t at = txn->conditions + txn->count;
	txn->ops = rt_array_grow(txn->ops, at, sizeof *txn->ops);
	txn->ops[at] = op;
	rt_buf_put(&txn->paths, path, strlen(path) + 1);
}

static bool take_counter(
	const json_t *object, const char *key, int32_t *ret, struct rt_err *ret_err)
{
	const json_t *value = json_object_get(object, key);
	json_int_t number = json_integer_value(value);
	*ret = (int32_t)number;
	return value == NULL || (json_is_integer(value) && number >= 0 && number <= INT32_MAX) ||
	       REFUSE(ret_err, "\"%s\" must be an integer from 0 to %d", key, INT32_MAX);
}

/* For an amend or a raise. */
static bool put_counters(const json_t *object, struct api_txn *txn, int32_t op,
	struct rt_slice path, struct rt_err *ret_err)
{
	int32_t version, aversion, sequence;
	if (!take_counter(object, "version", &version, ret_err) ||
		!take_counter(object, "aversion", &aversion, ret_err) ||
		!take_counter(object, "sequence", &sequence, ret_err))
		return false;
	if (op == WIRE_OP_PANDO_RAISE && txn->has_raise)
		return REFUSE(ret_err, "a transaction can have only one raise");
	if (op == WIRE_OP_PANDO_AMEND && (txn->written == NULL || !rt_slice_is(path, txn->written)))
		return REFUSE(
			ret_err, "an amend must directly follow a create or set of the same path");
	txn->has_raise |= op == WIRE_OP_PANDO_RAISE;
	txn->written = NULL;
	api_put_multi_op(&txn->body, op);
	if (op == WIRE_OP_PANDO_AMEND)
		API_PUT(&txn->body, amend_request, path, version, aversion, false);
	else
		API_PUT(&txn->body, raise_request, path, 0, 0, sequence);
	return true;
}

static bool take_operation(
	json_t *object, struct api_txn *txn, struct api_node *node, struct rt_err *ret_err)
{
	const struct operation *kind = operation_named(text_of(json_object_get(object, "op")));
	const char *path;
	int32_t version;
	bool is_plaintext;
	if (kind == NULL)
		return REFUSE(
			ret_err, "\"op\" must be create, set, delete, check, get, amend or raise");
	if (!has_only(object, kind->members, ret_err) || !take_data(object, node, ret_err) ||
		!take_acl(object, node, ret_err) || !take_kind(object, node, ret_err) ||
		!take_version(object, &version, ret_err) ||
		!take_flag(object, "plaintext", &is_plaintext, ret_err) ||
		(kind->op == WIRE_OP_SET_DATA && !has_data(object, ret_err)))
		return false;
	if (!take_path(object, txn, node->sequential, &path, ret_err))
		return false;
	bool variant = false;
	if (kind->variant != NULL && !take_flag(object, kind->variant, &variant, ret_err))
		return false;
	if (variant && version != -1)
		return REFUSE(ret_err, "\"version\" does not go with \"%s\"", kind->variant);
	bool only_reads = kind->op == WIRE_OP_GET_DATA && txn->conditions == 0;
	int32_t multi = only_reads ? WIRE_OP_MULTI_READ : WIRE_OP_MULTI;
	if (txn->count > 0 && multi != txn->op)
		return REFUSE(ret_err, "get cannot be mixed with other operations without \"if\"");
	txn->op = multi;
	txn->has_ephemeral |= node->ephemeral;
	int32_t op = variant ? kind->variant_op : kind->op;
	note_path(
		txn, path, (struct api_txn_op){ op, txn->body.len, node->container, is_plaintext });
	txn->count++;
	if (op == WIRE_OP_PANDO_AMEND || op == WIRE_OP_PANDO_RAISE)
		return put_counters(object, txn, op, rt_slice_str(path), ret_err);
	txn->written = kind->op == WIRE_OP_CREATE2 || op == WIRE_OP_SET_DATA ? path : NULL;
	put_operation(&txn->body, op, rt_slice_str(path), node, version);
	return true;
}

static bool take_operations(const json_t *object, const char *key, size_t min, struct api_txn *txn,
	struct rt_err *ret_err)
{
	const json_t *list = json_object_get(object, key);
	if ((list != NULL && !json_is_array(list)) || json_array_size(list) < min ||
		json_array_size(list) > API_TXN_OPS)
		return REFUSE(ret_err, "\"%s\" must be an array of %zu to %d operations", key, min,
			API_TXN_OPS);
	for (size_t i = 0; i < json_array_size(list); i++) {
		struct api_node node;
		struct rt_err err;
		api_node_init(&node);
		bool good = take_operation(json_array_get(list, i), txn, &node, &err);
		api_node_done(&node);
		if (!good)
			return REFUSE(ret_err, "%s[%zu]: %s", key, i, err.text);
	}
	txn->written = NULL;
	return true;
}

/* By enum wire_compare_target; the names are those of a Stat. */
static const char *const targets[] = { "exists", "data", "version", "cversion", "aversion", "czxid",
	"mzxid", "pzxid", NULL, "numChildren" };
/* By enum wire_compare_relation. */
static const char *const relations[] = { NULL, "<", "=", "<=", ">", "!=", ">=" };

static bool take_relation(const json_t *object, uint8_t *ret, struct rt_err *ret_err)
{
	const json_t *value = json_object_get(object, "is");
	const char *text = value != NULL ? text_of(value) : "=";
	for (size_t i = 1; text != NULL && i < countof(relations); i++)
		if (strcmp(text, relations[i]) == 0) {
			*ret = (uint8_t)i;
			return true;
		}
	return REFUSE(ret_err, "\"is\" must be =, !=, <, <=, > or >=");
}

/* q->data points into node. */
static bool take_operand(
	const json_t *object, struct api_node *node, struct wire_compare *q, struct rt_err *ret_err)
{
	size_t found = json_object_get(object, "data64") != NULL;
	q->target = WIRE_COMPARE_TARGET_DATA;
	for (size_t i = 0; i < countof(targets); i++)
		if (targets[i] != NULL && json_object_get(object, targets[i]) != NULL) {
			q->target = (uint8_t)i;
			found++;
		}
	if (found != 1)
		return REFUSE(ret_err, "a condition compares one thing, such as \"version\"");
	const json_t *value = json_object_get(object, targets[q->target]);
	bool good, exists = false;
	if (q->target == WIRE_COMPARE_TARGET_DATA)
		good = take_data(object, node, ret_err);
	else if (q->target == WIRE_COMPARE_TARGET_EXISTS)
		good = take_flag(object, "exists", &exists, ret_err);
	else
		good = json_is_integer(value) ||
		       REFUSE(ret_err, "\"%s\" must be an integer", targets[q->target]);
	q->number = exists ? 1 : json_integer_value(value);
	q->data = api_node_data(node);
	return good;
}

static bool take_condition(
	json_t *object, struct api_txn *txn, struct rt_buf *compares, struct rt_err *ret_err)
{
	const char *path;
	if (!take_path(object, txn, false, &path, ret_err))
		return false;
	struct wire_compare q = { .path = rt_slice_str(path) };
	struct api_node node;
	api_node_init(&node);
	bool good =
		has_only(object,
			" path is exists data data64 version cversion aversion czxid mzxid pzxid "
			"numChildren ",
			ret_err) &&
		take_relation(object, &q.relation, ret_err) &&
		take_operand(object, &node, &q, ret_err);
	if (good) {
		API_PUT(compares, compare, q.path, q.target, q.relation, q.number, q.data);
		note_path(txn, path, (struct api_txn_op){ .op = WIRE_OP_CHECK });
		txn->conditions++;
	}
	api_node_done(&node);
	return good;
}

static bool take_conditions(const json_t *object, struct api_txn *txn, struct rt_err *ret_err)
{
	const json_t *list = json_object_get(object, "if");
	if (list == NULL)
		return json_object_get(object, "else") == NULL ||
		       REFUSE(ret_err, "\"else\" needs \"if\"");
	if (json_array_size(list) == 0 || json_array_size(list) > API_TXN_OPS)
		return REFUSE(
			ret_err, "\"if\" must be an array of 1 to %d conditions", API_TXN_OPS);
	AUTO(rt_buf_done) struct rt_buf compares = { .max = SIZE_MAX };
	struct rt_err err;
	bool good = true;
	while (good && txn->conditions < json_array_size(list))
		good = take_condition(json_array_get(list, txn->conditions), txn, &compares, &err);
	txn->op = WIRE_OP_MULTI;
	api_put_multi_op(&txn->body, WIRE_OP_PANDO_IF);
	API_PUT(&txn->body, if_request,
		{ compares.p, (uint32_t)compares.len, (int32_t)txn->conditions },
		(uint32_t)txn->then_count);
	return good || REFUSE(ret_err, "if[%zu]: %s", txn->conditions, err.text);
}

bool api_parse_txn(struct rt_slice body, struct api_txn_paths paths, struct api_txn *ret,
	struct rt_err *ret_err)
{
	*ret = (struct api_txn){ .given = paths };
	rt_buf_init(&ret->body, SIZE_MAX);
	rt_buf_init(&ret->paths, SIZE_MAX);
	json_t *object = load_object(body, ret_err);
	ret->then_count = json_array_size(json_object_get(object, "ops"));
	bool good = object != NULL && has_only(object, " if ops else ", ret_err) &&
		    take_conditions(object, ret, ret_err);
	good = good && take_operations(object, "ops", ret->conditions > 0 ? 0 : 1, ret, ret_err);
	good = good && take_operations(object, "else", 0, ret, ret_err);
	api_put_multi_end(&ret->body);
	json_decref(object);
	return good;
}

void api_txn_done(struct api_txn *txn)
{
	rt_buf_done(&txn->body);
	rt_buf_done(&txn->paths);
	rt_free(txn->ops);
}
