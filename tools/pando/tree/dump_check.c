#include "tools/pando/tree/dump_check.h"

#include <ctype.h>
#include <errno.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tools/pando/cli/text.h"
#include "tools/pando/lib/tree/keyspaces.h"

#define TYPE(t) (1U << (t))

static const struct key {
	const char *name;
	unsigned types;
	const char *expected;
} keys[] = {
	{ "path", TYPE(JSON_STRING), "a string" },
	{ "data", TYPE(JSON_STRING) | TYPE(JSON_NULL), "a string or null" },
	{ "data64", TYPE(JSON_STRING), "a base64 string" },
	{ "acl", TYPE(JSON_ARRAY), "an array of SCHEME:ID:PERMS strings" },
	{ "container", TYPE(JSON_TRUE) | TYPE(JSON_FALSE) | TYPE(JSON_NULL), "true or false" },
	{ "ttl", TYPE(JSON_INTEGER) | TYPE(JSON_REAL) | TYPE(JSON_STRING) | TYPE(JSON_NULL),
		"a whole number of milliseconds" },
	{ "keyspace", TYPE(JSON_STRING), "etcd or consul" },
	{ "revision", TYPE(JSON_INTEGER), "a whole number" },
	{ "flags", TYPE(JSON_STRING), "a string of digits" },
	{ "stat", TYPE(JSON_OBJECT) | TYPE(JSON_NULL), "an object" },
};
enum { KEY_COUNT = countof(keys) };

static const struct key *find_key(const char *name)
{
	for (int i = 0; i < KEY_COUNT; i++) {
		if (strcmp(name, keys[i].name) == 0)
			return &keys[i];
	}
	return NULL;
}

bool dump_key_known(const char *key) { return find_key(key) != NULL; }

/* The missing key that an unknown one was probably meant to be, or NULL. Ignoring "ACL" would leave a node open. */
static const char *intended_key(const json_t *line, const char *name)
{
	char lower[16];
	size_t len = 0;
	for (; *name != 0 && len + 1 < sizeof lower; name++) {
		if (*name != ' ')
			lower[len++] = (char)tolower((unsigned char)*name);
	}
	lower[len] = 0;
	for (int i = 0; i < KEY_COUNT; i++) {
		if (json_object_get(line, keys[i].name) == NULL &&
			text_distance(lower, keys[i].name) <= 1)
			return keys[i].name;
	}
	return NULL;
}

int64_t dump_ttl(const json_t *line)
{
	const json_t *ttl = json_object_get(line, "ttl");
	int64_t ms = 0;
	if (json_is_string(ttl))
		return text_number(json_string_value(ttl), 0, INT64_MAX, &ms) ? ms : -1;
	double value = json_number_value(ttl); /* 0 if there is none */
	if (value < 0 || value > 0x1p53)
		return -1;
	ms = (int64_t)value;
	return (double)ms < value ? -1 : ms;
}

bool dump_flags(const json_t *line, uint64_t *ret)
{
	const char *text = json_string_value(json_object_get(line, "flags"));
	if (text == NULL || !isdigit((unsigned char)*text))
		return false;
	char *end;
	errno = 0;
	*ret = strtoull(text, &end, 10);
	return errno == 0 && *end == '\0';
}

/* What the types alone do not catch; NULL if all is well. */
static const char *check_values(const json_t *line)
{
	const json_t *path = json_object_get(line, "path");
	const json_t *owner = json_object_get(json_object_get(line, "stat"), "ephemeralOwner");
	if (path == NULL)
		return "\"path\" is missing";
	if (json_string_value(path)[0] != '/' ||
		strlen(json_string_value(path)) != json_string_length(path))
		return "\"path\" must begin with / and contain no NUL";
	if (json_is_string(json_object_get(line, "data")) &&
		json_object_get(line, "data64") != NULL)
		return "\"data\" and \"data64\" exclude each other";
	const char *keyspace = json_string_value(json_object_get(line, "keyspace"));
	enum pando_dialect dialect;
	if (keyspace != NULL && !dialect_parse(keyspace, &dialect))
		return "\"keyspace\" must be etcd or consul";
	uint64_t flags;
	if (json_object_get(line, "flags") != NULL && !dump_flags(line, &flags))
		return "\"flags\" must be a number below 2^64, as a string";
	if (dump_ttl(line) < 0)
		return "\"ttl\" must be a whole number of milliseconds";
	if (dump_ttl(line) > 0 && json_is_true(json_object_get(line, "container")))
		return "\"container\" and \"ttl\" exclude each other";
	if (owner != NULL && !json_is_string(owner) &&
		!(json_is_integer(owner) && json_integer_value(owner) == 0))
		return "\"ephemeralOwner\" must be a string, such as \"0x0\"";
	return NULL;
}

bool dump_check(json_t *line, char *ret_error, size_t size)
{
	if (!json_is_object(line)) {
		(void)snprintf(ret_error, size, "expected one JSON object per line");
		return false;
	}
	for (void *at = json_object_iter(line); at != NULL; at = json_object_iter_next(line, at)) {
		const char *name = json_object_iter_key(at);
		const struct key *key = find_key(name);
		const char *intended = key == NULL ? intended_key(line, name) : NULL;
		if (intended != NULL) {
			(void)snprintf(ret_error, size,
				"unknown key \"%.40s\" (did you mean \"%s\"?)", name, intended);
			return false;
		}
		if (key != NULL &&
			(key->types & TYPE(json_typeof(json_object_iter_value(at)))) == 0) {
			(void)snprintf(ret_error, size, "\"%s\" must be %s", name, key->expected);
			return false;
		}
	}
	const char *problem = check_values(line);
	if (problem != NULL)
		(void)snprintf(ret_error, size, "%s", problem);
	return problem == NULL;
}
