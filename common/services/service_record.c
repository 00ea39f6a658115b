/* The JSON is a flat object, except that the payload may be any value. The library links no JSON parser, so this
 * looks only for the few names that matter. */
#include "common/services/service_record.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static const char *skip_space(const char *at) { return at + strspn(at, " \t\r\n"); }

/* After a string that begins at `at`; NULL when it has no end. */
static const char *string_end(const char *at)
{
	for (at++; *at != 0 && *at != '"'; at++)
		if (*at == '\\' && at[1] != 0)
			at++;
	return *at == '"' ? at + 1 : NULL;
}

/* After any value; NULL when it has no end. */
static const char *value_end(const char *at)
{
	if (*at == '"')
		return string_end(at);
	for (int depth = 0; at != NULL && *at != 0;) {
		if (*at == '"') {
			at = string_end(at);
			continue;
		}
		if (depth == 0 && (*at == ',' || *at == '}' || *at == ']'))
			return at;
		depth += (*at == '{' || *at == '[') - (*at == '}' || *at == ']');
		at++;
		if (depth == 0 && (at[-1] == '}' || at[-1] == ']'))
			return at;
	}
	return NULL;
}

static char *put_utf8(char *to, unsigned code)
{
	if (code < 0x80) {
		*to++ = (char)code;
	} else if (code < 0x800) {
		*to++ = (char)(0xc0 | code >> 6);
		*to++ = (char)(0x80 | (code & 0x3f));
	} else {
		*to++ = (char)(0xe0 | code >> 12);
		*to++ = (char)(0x80 | (code >> 6 & 0x3f));
		*to++ = (char)(0x80 | (code & 0x3f));
	}
	return to;
}

/* A value as text, for free: a string without its quotes, anything else as it stands, null as NULL. */
static char *value_text(const char *from, const char *end)
{
	size_t len = (size_t)(end - from);
	if (len == 4 && memcmp(from, "null", 4) == 0)
		return NULL;
	if (*from != '"')
		return strndup(from, len);
	char *text = malloc(len), *to = text;
	for (const char *at = from + 1; text != NULL && at < end - 1; at++) {
		static const char names[] = "nrtbf", codes[] = "\n\r\t\b\f";
		const char *known;
		unsigned code;
		if (*at != '\\')
			*to++ = *at;
		else if (*++at == 'u' && end - at > 5 &&
			 sscanf((char[]){ at[1], at[2], at[3], at[4], 0 }, "%4x", &code) == 1)
			to = put_utf8(to, code), at += 4;
		else if ((known = strchr(names, *at)) != NULL && *at != 0)
			*to++ = codes[known - names];
		else
			*to++ = *at;
	}
	if (text != NULL)
		*to = 0;
	return text;
}

void service_record_done(struct service_record *s)
{
	free(s->name);
	free(s->id);
	free(s->address);
	free(s->payload);
}

static void take_field(struct service_record *s, const char *name, char *value)
{
	static const char *const texts[] = { "name", "id", "address", "payload" };
	char **fields[] = { &s->name, &s->id, &s->address, &s->payload };
	for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
		if (strcmp(name, texts[i]) == 0) {
			free(*fields[i]);
			*fields[i] = value;
			return;
		}
	if (value != NULL && strcmp(name, "port") == 0)
		s->port = (int)strtol(value, NULL, 10);
	else if (value != NULL && strcmp(name, "sslPort") == 0)
		s->tls_port = (int)strtol(value, NULL, 10);
	else if (value != NULL && strcmp(name, "registrationTimeUTC") == 0)
		s->since = strtoll(value, NULL, 10);
	else if (value != NULL && strcmp(name, "enabled") == 0)
		s->disabled = strcmp(value, "false") == 0;
	free(value);
}

bool service_record_read(const char *text, struct service_record *ret)
{
	*ret = (struct service_record){ 0 };
	const char *at = text == NULL ? "" : skip_space(text);
	if (*at != '{')
		return false;
	for (at = skip_space(at + 1); *at == '"'; at = skip_space(at + 1)) {
		const char *name_end = string_end(at);
		const char *colon = name_end == NULL ? NULL : skip_space(name_end);
		if (colon == NULL || *colon != ':')
			return false;
		const char *value = skip_space(colon + 1), *end = value_end(value);
		char *name = end == NULL ? NULL : value_text(at, name_end);
		if (name == NULL)
			return false;
		take_field(ret, name, value_text(value, end));
		free(name);
		at = skip_space(end);
		if (*at != ',')
			break;
	}
	return *at == '}' && ret->name != NULL && ret->id != NULL;
}
