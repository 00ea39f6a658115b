#include "tools/pando/keyspace/etcd_export.h"

#include <errno.h>
#include <jansson.h>
#include <stdcountof.h>
#include <unistd.h>

#include "common/text/base64.h"
#include "common/text/utf8.h"

enum { CHUNK_BYTES = 256 << 10, VALUE_BYTES_MAX = 16 << 20, END = -1 };

#define REMEDY "export with: etcdctl get --prefix '' -w json"

struct reader {
	struct app *app;
	struct lines *file;
	const struct etcd_export_visitor *visitor;
	int status;      /* of the first failure; the input then seems to end */
	uint64_t offset; /* of the next byte */
	struct rt_buf text, key, value;
	bool has_header;
	uint64_t pairs;
	int64_t count; /* that the export states; -1 for none */
	bool has_more;
};

static void fail(struct reader *r, const char *what)
{
	if (r->status == OK)
		r->status = app_fail(r->app, FAILED, "%s, at byte %llu: %s; " REMEDY, r->file->name,
			(unsigned long long)r->offset, what);
}

/* ---- Bytes ---- */

static void refill(struct reader *r)
{
	struct lines *f = r->file;
	int status = app_turn(r->app, -1, f->fd);
	if (status != OK)
		r->status = app_stopped(r->app, status);
	if (status != OK || !app_readable(f->fd))
		return;
	rt_buf_clear(&f->buf);
	ssize_t n = read(f->fd, rt_buf_grow(&f->buf, CHUNK_BYTES), CHUNK_BYTES);
	f->at = 0;
	f->buf.len = n > 0 ? (size_t)n : 0;
	f->end = n == 0;
	if (n < 0 && errno != EINTR && errno != EAGAIN)
		r->status = app_fail(r->app, FAILED, "%s: %s", f->name, strerror(errno));
}

static int peek(struct reader *r)
{
	struct lines *f = r->file;
	while (r->status == OK && f->at == f->buf.len && !f->end)
		refill(r);
	return r->status == OK && f->at < f->buf.len ? f->buf.p[f->at] : END;
}

static void advance(struct reader *r)
{
	r->file->at++;
	r->offset++;
}

static bool is_blank(int c) { return c == ' ' || c == '\t' || c == '\r' || c == '\n'; }

static int peek_token(struct reader *r)
{
	while (is_blank(peek(r)))
		advance(r);
	return peek(r);
}

static bool take(struct reader *r, int token)
{
	bool is_next = peek_token(r) == token;
	if (is_next)
		advance(r);
	return is_next;
}

static void expect(struct reader *r, int token, const char *otherwise)
{
	if (!take(r, token))
		fail(r, peek(r) == END ? "the file ends early" : otherwise);
}

/* ---- Values ---- */

/* Finds where the next value ends, and leaves its text in r->text. Whether it is valid is for jansson to say. */
static void scan_value(struct reader *r)
{
	bool in_string = false, is_escaped = false;
	size_t depth = 0;
	rt_buf_clear(&r->text);
	for (int c = peek_token(r); c != END && !r->text.overflow; c = peek(r)) {
		bool closes = !in_string && (c == '}' || c == ']');
		if (!in_string && depth == 0 && (closes || c == ',' || c == ':' || is_blank(c)))
			return;
		depth += !in_string && (c == '{' || c == '[');
		depth -= closes;
		in_string ^= c == '"' && !is_escaped;
		is_escaped = in_string && c == '\\' && !is_escaped;
		rt_buf_char(&r->text, (char)c);
		advance(r);
	}
	fail(r, r->text.overflow ? "a value is above 16 MiB" : "the file ends early");
}

/* NULL after a failure. The ids in a header do not fit jansson's integers, so all numbers are real. */
static json_t *read_value(struct reader *r)
{
	scan_value(r);
	if (r->status != OK)
		return NULL;
	json_error_t error;
	json_t *value = json_loadb(r->text.len > 0 ? (const char *)r->text.p : "", r->text.len,
		JSON_DECODE_ANY | JSON_DECODE_INT_AS_REAL | JSON_REJECT_DUPLICATES, &error);
	if (value == NULL)
		fail(r, error.text);
	return value;
}

/* The JSON gateway puts numbers in quotes. One that a double has rounded is taken a little higher. */
static bool take_number(const json_t *value, int64_t *ret)
{
	const double exact_max = 0x1p53, most = 0x1p62;
	if (json_is_string(value))
		return text_number(json_string_value(value), 0, (int64_t)most, ret);
	double number = json_number_value(value);
	if (!json_is_number(value) || number < 0 || number >= most)
		return false;
	*ret = (int64_t)number + (number >= exact_max ? 512 : 0);
	return true;
}

/* etcd leaves an empty value out of its JSON. */
static bool take_bytes(const json_t *value, struct rt_buf *ret)
{
	rt_buf_clear(ret);
	return value == NULL || json_is_null(value) ||
	       (json_is_string(value) && base64_decode(ret, rt_slice_of(json_string_value(value),
								    json_string_length(value))));
}

/* Ignoring a misspelt member such as "Value" would import the key without its value. */
static bool has_known_members(json_t *pair)
{
	static const char *const known[] = { "key", "value", "lease", "version", "create_revision",
		"mod_revision" };
	size_t count = 0;
	for (size_t i = 0; i < countof(known); i++)
		count += json_object_get(pair, known[i]) != NULL;
	return json_is_object(pair) && count == json_object_size(pair);
}

static const char *fault_of_pair(struct reader *r, json_t *pair)
{
	const json_t *lease = json_object_get(pair, "lease");
	if (!has_known_members(pair))
		return "expected an object of key, value, lease, version, create_revision and mod_revision";
	if (!take_bytes(json_object_get(pair, "key"), &r->key) || r->key.len == 0)
		return "\"key\" must be base64, and not empty";
	if (!take_bytes(json_object_get(pair, "value"), &r->value))
		return "\"value\" must be base64";
	if (lease != NULL && !json_is_null(lease) && !json_is_number(lease) &&
		!json_is_string(lease))
		return "\"lease\" must be a number";
	return NULL;
}

static void read_pair(struct reader *r)
{
	json_t *json = read_value(r);
	const char *fault = json != NULL ? fault_of_pair(r, json) : NULL;
	if (fault != NULL)
		fail(r, fault);
	const json_t *lease = json_object_get(json, "lease");
	const struct etcd_pair pair = { rt_slice_of(r->key.p, r->key.len),
		r->value.len > 0 ? rt_slice_of(r->value.p, r->value.len) : rt_slice_str(""),
		json_is_string(lease) ? strcmp(json_string_value(lease), "0") != 0
				      : json_number_value(lease) != 0 };
	json_decref(json);
	r->pairs++;
	if (r->status == OK)
		r->status = r->visitor->pair(r->visitor->arg, &pair);
}

static void read_pairs(struct reader *r)
{
	expect(r, '[', "\"kvs\" must be an array");
	if (take(r, ']'))
		return;
	do
		read_pair(r);
	while (take(r, ','));
	expect(r, ']', "expected , or ] after a key");
}

static void take_member(struct reader *r, const char *name, const json_t *value)
{
	int64_t revision;
	if (strcmp(name, "count") == 0 && !take_number(value, &r->count))
		fail(r, "\"count\" must be a number");
	r->has_more |= strcmp(name, "more") == 0 && json_is_true(value);
	if (strcmp(name, "header") != 0)
		return;
	if (r->has_header || !take_number(json_object_get(value, "revision"), &revision))
		fail(r, "expected one \"header\", with a \"revision\"");
	else
		r->status = r->visitor->header(r->visitor->arg, revision);
	r->has_header = true;
}

static void read_member(struct reader *r)
{
	if (peek_token(r) != '"' && peek(r) != END)
		fail(r, "expected a name in quotes");
	json_t *name = read_value(r), *value = NULL;
	const char *text = json_string_value(name);
	expect(r, ':', "expected : after a name");
	if (text != NULL && strcmp(text, "kvs") == 0 && peek_token(r) != 'n')
		read_pairs(r);
	else if (text != NULL && (value = read_value(r)) != NULL)
		take_member(r, text, value);
	json_decref(value);
	json_decref(name);
}

static void read_export(struct reader *r)
{
	for (const char *mark = UTF8_BOM; *mark != '\0' && peek(r) == (uint8_t)*mark; mark++)
		advance(r);
	if (peek(r) == 0xff || peek(r) == 0xfe)
		fail(r, "the file is UTF-16, as from PowerShell's >, and must be UTF-8");
	expect(r, '{', "expected a JSON object");
	do
		read_member(r);
	while (take(r, ','));
	expect(r, '}', "expected , or } after a value");
	if (peek_token(r) != END)
		fail(r, "more follows the JSON object");
	if (!r->has_header)
		fail(r, "there is no \"header\"");
	if (r->has_more || (r->count >= 0 && (uint64_t)r->count != r->pairs))
		fail(r, "the keys are not as many as \"count\" says, as after --limit");
}

int etcd_export_read(struct app *a, struct lines *file, const struct etcd_export_visitor *visitor)
{
	struct reader r = { .app = a, .file = file, .visitor = visitor, .count = -1 };
	rt_buf_init(&r.text, VALUE_BYTES_MAX);
	rt_buf_init(&r.key, SIZE_MAX);
	rt_buf_init(&r.value, SIZE_MAX);
	read_export(&r);
	rt_buf_done(&r.text);
	rt_buf_done(&r.key);
	rt_buf_done(&r.value);
	return r.status;
}
