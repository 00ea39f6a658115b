#include "daemon/front/consul/consul_parse.h"

#include <errno.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <strings.h>

#include "common/text/base64.h"
#include "common/text/duration.h"
#include "daemon/os/os_json.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"

#define DIGITS "0123456789"
#define UUID_SHAPE "xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx"
#define LONG_NUMBER_DIGITS 19u /* an integer this long may be too large for jansson */
#define TTL_MAX_MS 86400000
#define TTL_FACTOR 2 /* Consul waits twice the TTL, and Patroni counts on that */
#define DEFAULT_LOCK_DELAY_MS 15000
#define LOCK_DELAY_SECONDS_BELOW 1000 /* a smaller number means seconds, a larger one nanoseconds */
#define NS_PER_MS 1000000
#define AGENT_CHECK "serfHealth"

void consul_error_format(
	struct consul_error *ret, int status, const char *format, va_list arguments)
{
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	rt_buf_vfmt(&text, format, arguments);
	ASSERT(text.len > 0);
	*ret = (struct consul_error){ .status = status };
	memcpy(ret->text, text.p, text.len < sizeof ret->text ? text.len : sizeof ret->text - 1);
}

bool consul_fail(struct consul_error *ret_error, int status, const char *format, ...)
{
	va_list arguments;
	va_start(arguments, format);
	consul_error_format(ret_error, status, format, arguments);
	va_end(arguments);
	return false;
}

bool consul_is_default_scope(const char *name)
{
	return name == NULL || *name == '\0' || strcmp(name, "default") == 0;
}

bool consul_parse_number(const char *text, uint64_t *ret)
{
	if (*text == '\0' || text[strspn(text, DIGITS)] != '\0')
		return false;
	errno = 0;
	*ret = strtoull(text, NULL, 10);
	return errno == 0;
}

bool consul_parse_duration(const char *text, int64_t *ret_ms)
{
	if (!duration_parse(text, 0, ret_ms))
		return false;
	if (*ret_ms == 0 && strpbrk(text, "123456789") != NULL)
		*ret_ms = 1;
	return true;
}

bool consul_parse_session_id(const char *text, int64_t *ret_lease)
{
	char halves[2][17] = { "", "" };
	size_t digits = 0;
	if (strlen(text) != strlen(UUID_SHAPE))
		return false;
	for (size_t i = 0; text[i] != '\0'; i++) {
		if (strchr(UUID_SHAPE[i] == '-' ? "-" : DIGITS "abcdefABCDEF", text[i]) == NULL)
			return false;
		if (text[i] != '-') {
			halves[digits / 16][digits % 16] = text[i];
			digits++;
		}
	}
	int64_t lease = (int64_t)strtoull(halves[0], NULL, 16);
	*ret_lease = lease > 0 && strtoull(halves[1], NULL, 16) == 0 ? lease : CONSUL_NO_SUCH_LEASE;
	return true;
}

void consul_format_session_id(int64_t lease, struct rt_buf *out)
{
	uint64_t id = (uint64_t)lease;
	rt_buf_fmt(out, "%08x-%04x-%04x-0000-000000000000", (unsigned)(id >> 32),
		(unsigned)(id >> 16 & 0xffff), (unsigned)(id & 0xffff));
}

void consul_clean_path(const char *path, struct rt_buf *out)
{
	ASSERT(path[0] == '/');
	size_t begin = out->len;
	for (const char *at = path; *at != '\0';) {
		struct rt_slice segment = rt_slice_of(at + 1, strcspn(at + 1, "/"));
		if (rt_slice_is(segment, "..")) {
			while (out->len > begin && out->p[--out->len] != '/')
				continue;
		} else if (segment.len > 0 && !rt_slice_is(segment, ".")) {
			rt_buf_put(out, at, 1 + (size_t)segment.len);
		}
		at += 1 + segment.len;
	}
	if (out->len == begin || path[strlen(path) - 1] == '/')
		rt_buf_char(out, '/');
}

/* ---- JSON ---- */

/* Flags have 64 bits and jansson's integers 63, so long integers are put in quotes first. */
static void quote_long_numbers(struct rt_slice text, struct rt_buf *out)
{
	bool in_string = false;
	size_t copied = 0;
	for (size_t i = 0; i < text.len; i++) {
		if (in_string && text.p[i] == '\\')
			i++;
		else if (text.p[i] == '"')
			in_string = !in_string;
		if (in_string || strchr(DIGITS "-", text.p[i]) == NULL || text.p[i] == '\0')
			continue;
		size_t end = i, digits = 0;
		for (; end < text.len && text.p[end] != '\0' && strchr(DIGITS "+-.eE", text.p[end]);
			end++)
			digits += text.p[end] >= '0' && text.p[end] <= '9';
		if (digits == end - i && digits >= LONG_NUMBER_DIGITS) {
			rt_buf_put(out, text.p + copied, i - copied);
			rt_buf_fmt(out, "\"%.*s\"", (int)digits, (const char *)text.p + i);
			copied = end;
		}
		i = end - 1;
	}
	rt_buf_put(out, text.p + copied, text.len - copied);
}

/* NULL after an error, whose text begins with `prefix`. */
static json_t *load(struct rt_slice body, const char *prefix, struct consul_error *ret_error)
{
	if (os_json_measure(body).values > CONSUL_JSON_VALUES_MAX) {
		consul_fail(ret_error, 413, "%s: it has more than %u JSON values", prefix,
			CONSUL_JSON_VALUES_MAX);
		return NULL;
	}
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	json_error_t error;
	quote_long_numbers(body, &text);
	json_t *json = json_loadb(text.len > 0 ? (const char *)text.p : "", text.len,
		JSON_DECODE_ANY | JSON_ALLOW_NUL | JSON_DISABLE_EOF_CHECK, &error);
	if (json != NULL)
		return json;
	/* The rest of jansson's message quotes the input, which must stay out of the log. */
	char *quote = strstr(error.text, " near ");
	if (quote != NULL)
		*quote = '\0';
	consul_fail(ret_error, 400, "%s: line %d: %s", prefix, error.line, error.text);
	return NULL;
}

/* As in Go, names match in any case, and null is the same as absent. */
static json_t *member(json_t *object, const char *name)
{
	json_t *found = NULL;
	for (void *it = json_object_iter(object); it != NULL;
		it = json_object_iter_next(object, it))
		if (strcasecmp(json_object_iter_key(it), name) == 0 &&
			!json_is_null(json_object_iter_value(it)))
			found = json_object_iter_value(it);
	return found;
}

/* Reads the members of one object. After the first wrong one it only gives defaults. */
struct fields {
	json_t *object;
	const char *wrong, *expected;
};

static void note_wrong(struct fields *f, const char *name, const char *expected)
{
	if (f->wrong == NULL)
		*f = (struct fields){ NULL, name, expected };
}

/* The bytes are followed by a NUL. */
static struct rt_slice take_bytes(struct fields *f, const char *name)
{
	json_t *value = member(f->object, name);
	if (json_is_string(value))
		return rt_slice_of(json_string_value(value), json_string_length(value));
	if (value != NULL)
		note_wrong(f, name, "a string");
	return rt_slice_str("");
}

static const char *take_text(struct fields *f, const char *name)
{
	struct rt_slice bytes = take_bytes(f, name);
	if (strlen((const char *)bytes.p) != bytes.len)
		note_wrong(f, name, "a string without NUL");
	return (const char *)bytes.p;
}

static uint64_t take_number(struct fields *f, const char *name)
{
	json_t *value = member(f->object, name);
	uint64_t number = 0;
	if (json_is_integer(value) && json_integer_value(value) >= 0)
		return (uint64_t)json_integer_value(value);
	if (value != NULL && (json_string_length(value) < LONG_NUMBER_DIGITS ||
				     !consul_parse_number(json_string_value(value), &number)))
		note_wrong(f, name, "an integer from 0 to 18446744073709551615");
	return number;
}

/* ---- Operations on keys ---- */

static enum consul_verb verb_of(const char *text)
{
	static const char *const names[CONSUL_UNKNOWN_VERB] = { "set", "cas", "lock", "unlock",
		"delete", "delete-cas", "delete-tree", "get", "get-or-empty", "get-tree",
		"check-session", "check-index", "check-not-exists" };
	size_t i = 0;
	while (i < CONSUL_UNKNOWN_VERB && strcmp(names[i], text) != 0)
		i++;
	return (enum consul_verb)i;
}

/* A request for another namespace or partition must not be served from the default one's keys. */
static void check_scope(struct fields *f)
{
	static const char *const names[] = { "Namespace", "Partition" };
	for (size_t i = 0; i < countof(names); i++)
		if (!consul_is_default_scope(take_text(f, names[i])))
			note_wrong(
				f, names[i], "empty, since pando has no namespaces or partitions");
}

/* The value is appended to txn->values, which can still move: the op gets only its length. */
static bool take_op(json_t *element, struct consul_txn *txn, struct consul_error *ret_error)
{
	struct fields f = { .object = member(element, "KV") };
	if (!json_is_object(f.object))
		return consul_fail(ret_error, 400,
			"Failed to parse body: operation %zu has no KV object; pando has no nodes, "
			"services or checks",
			txn->count);
	struct consul_op *op = &txn->ops[txn->count];
	op->verb_text = take_text(&f, "Verb");
	op->verb = verb_of(op->verb_text);
	op->key = take_bytes(&f, "Key");
	op->flags = take_number(&f, "Flags");
	op->index = take_number(&f, "Index");
	op->session = take_text(&f, "Session");
	check_scope(&f);
	size_t begin = txn->values.len;
	struct rt_slice value = take_bytes(&f, "Value");
	if (value.len > 0 && !base64_decode_lenient(&txn->values, value))
		note_wrong(&f, "Value", "base64");
	op->value.len = (uint32_t)(txn->values.len - begin);
	if (f.wrong != NULL)
		return consul_fail(ret_error, 400,
			"Failed to parse body: operation %zu: %s must be %s", txn->count, f.wrong,
			f.expected);
	txn->count++;
	return true;
}

bool consul_txn_parse(struct rt_slice body, struct consul_txn *ret, struct consul_error *ret_error)
{
	*ret = (struct consul_txn){ .json = load(body, "Failed to parse body", ret_error) };
	rt_buf_init(&ret->values, SIZE_MAX);
	if (ret->json == NULL)
		return false;
	if (!json_is_array(ret->json) && !json_is_null(ret->json))
		return consul_fail(
			ret_error, 400, "Failed to parse body: expected an array of operations");
	size_t count = json_array_size(ret->json);
	if (count > KEYS_TXN_OPS)
		return consul_fail(ret_error, 413,
			"Transaction contains too many operations (%zu > %u)", count, KEYS_TXN_OPS);
	ret->ops = rt_calloc(count + 1, sizeof *ret->ops);
	while (ret->count < count)
		if (!take_op(json_array_get(ret->json, ret->count), ret, ret_error))
			return false;
	for (size_t i = 0, at = 0; i < count; at += ret->ops[i++].value.len)
		ret->ops[i].value.p = ret->values.len > 0 ? ret->values.p + at
							  : (const uint8_t *)"";
	return true;
}

void consul_txn_done(struct consul_txn *txn)
{
	json_decref(txn->json);
	rt_buf_done(&txn->values);
	rt_free(txn->ops);
	*txn = (struct consul_txn){ 0 };
}

/* ---- Sessions ---- */

static int64_t take_lock_delay_ms(struct fields *f)
{
	json_t *value = member(f->object, "LockDelay");
	double number = json_number_value(value);
	int64_t ms = DEFAULT_LOCK_DELAY_MS;
	if (json_is_number(value) && number >= 0) {
		number = number < LOCK_DELAY_SECONDS_BELOW ? 1000.0 * (int)number
							   : (number + NS_PER_MS - 1) / NS_PER_MS;
		ms = number < KEYS_LOCK_DELAY_MS ? (int64_t)number : KEYS_LOCK_DELAY_MS;
	} else if (value != NULL &&
		   (!json_is_string(value) ||
			   !consul_parse_duration(json_string_value(value), &ms))) {
		note_wrong(f, "LockDelay", "a duration such as \"15s\"");
	}
	return ms < KEYS_LOCK_DELAY_MS ? ms : KEYS_LOCK_DELAY_MS;
}

/* Clients name the agent's own check without meaning anything by it: it is the default. */
static bool names_a_check(struct fields *f, const char *name)
{
	json_t *checks = member(f->object, name);
	if (checks != NULL && !json_is_array(checks))
		note_wrong(f, name, "an array");
	for (size_t i = 0; i < json_array_size(checks); i++) {
		const char *check = json_string_value(json_array_get(checks, i));
		if (check == NULL || strcmp(check, AGENT_CHECK) != 0)
			return true;
	}
	return false;
}

static bool take_ttl(const char *text, struct keys_lease *lease, struct consul_error *ret_error)
{
	int64_t ms = 0;
	if (*text != '\0' && !consul_parse_duration(text, &ms))
		return consul_fail(ret_error, 500,
			"Session TTL '%s' invalid: expected a duration such as 15s", text);
	if (ms != 0 && (ms < CONSUL_TTL_MIN_MS || ms > TTL_MAX_MS))
		return consul_fail(ret_error, 500,
			"Invalid Session TTL '%lld000000', must be between [10s=24h0m0s]",
			(long long)ms);
	lease->ttl_ms = TTL_FACTOR * ms;
	return true;
}

static bool take_session(json_t *object, const char *default_node, struct rt_buf *note,
	struct keys_lease *ret, struct consul_error *ret_error)
{
	struct fields f = { .object = object };
	const char *name = take_text(&f, "Name"), *node = take_text(&f, "Node");
	const char *ttl = take_text(&f, "TTL"), *behaviour = take_text(&f, "Behavior");
	*ret = (struct keys_lease){ .releases = strcmp(behaviour, "delete") != 0,
		.lock_delay_ms = take_lock_delay_ms(&f) };
	bool has_checks = names_a_check(&f, "Checks") || names_a_check(&f, "NodeChecks") ||
			  names_a_check(&f, "ServiceChecks");
	check_scope(&f);
	if (f.wrong != NULL)
		return consul_fail(ret_error, 400, "Request decode failed: %s must be %s", f.wrong,
			f.expected);
	if (has_checks)
		return consul_fail(ret_error, 400,
			"The session names a health check, and pando has none; give it a TTL instead");
	if (ret->releases && *behaviour != '\0' && strcmp(behaviour, "release") != 0)
		return consul_fail(ret_error, 500, "Invalid Behavior setting '%s'", behaviour);
	if (!take_ttl(ttl, ret, ret_error))
		return false;
	json_t *fields = json_object();
	os_json_set(fields, "Name", json_string(name));
	os_json_set(
		fields, "Node", os_json_text(rt_slice_str(*node != '\0' ? node : default_node)));
	os_json_set(fields, "TTL", json_string(ttl));
	size_t begin = note->len;
	os_json_write(fields, OS_JSON_UTF8, note);
	ret->note = rt_slice_of(note->p + begin, note->len - begin);
	return ret->note.len <= KEYS_LEASE_NOTE_BYTES ||
	       consul_fail(ret_error, 400,
		       "The session's Name and Node are too long: together about %u bytes fit",
		       KEYS_LEASE_NOTE_BYTES - 40);
}

bool consul_session_parse(struct rt_slice body, const char *default_node, struct rt_buf *note,
	struct keys_lease *ret, struct consul_error *ret_error)
{
	json_t *json = body.len > 0 ? load(body, "Request decode failed", ret_error) : json_null();
	bool good = json != NULL;
	if (good && !json_is_object(json) && !json_is_null(json))
		good = consul_fail(ret_error, 400, "Request decode failed: expected an object");
	good = good && take_session(json, default_node, note, ret, ret_error);
	json_decref(json);
	return good;
}
