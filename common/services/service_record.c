/* The library links no JSON parser. This one checks the whole text against RFC 8259, and keeps only the few members
 * that matter. Every function that reads takes the position of a token, and returns the one after it, or NULL if the
 * text is invalid there. */
#include "common/services/service_record.h"

#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/text/utf8.h"

#define DEPTH_MAX 256
#define DIGITS "0123456789"

static const char *skip_space(const char *at) { return at + strspn(at, " \t\r\n"); }

static bool is_surrogate(unsigned long code) { return code >= 0xd800 && code <= 0xdfff; }

static const char *read_hex(const char *at, unsigned long *ret)
{
	if (at[0] != '\\' || at[1] != 'u' || strnlen(at, 6) < 6)
		return NULL;
	const char digits[] = { at[2], at[3], at[4], at[5], '\0' };
	*ret = strtoul(digits, NULL, 16);
	return strspn(digits, DIGITS "abcdefABCDEF") == 4 ? at + 6 : NULL;
}

static const char *read_escape(const char *at, unsigned long *ret)
{
	static const char names[] = "nrtbf\"\\/", codes[] = "\n\r\t\b\f\"\\/";
	const char *known = at[1] != '\0' ? strchr(names, at[1]) : NULL;
	if (known != NULL) {
		*ret = (unsigned char)codes[known - names];
		return at + 2;
	}
	unsigned long low = 0;
	at = read_hex(at, ret);
	if (at == NULL || !is_surrogate(*ret))
		return at;
	if (*ret >= 0xdc00 || (at = read_hex(at, &low)) == NULL || low < 0xdc00 || low > 0xdfff)
		return NULL;
	*ret = 0x10000 + ((*ret - 0xd800) << 10) + (low - 0xdc00);
	return at;
}

/* One character of a string. */
static const char *read_character(const char *at, unsigned long *ret)
{
	if (*at == '\\')
		return read_escape(at, ret);
	uint32_t point = 0;
	size_t len = utf8_decode((const uint8_t *)at, strnlen(at, 4), &point);
	*ret = point;
	return len > 0 && point >= ' ' ? at + len : NULL;
}

static char *put_utf8(char *to, unsigned long code)
{
	static const unsigned char marks[] = { 0, 0xc0, 0xe0, 0xf0 };
	unsigned more = (unsigned)((code >= 0x80) + (code >= 0x800) + (code >= 0x10000));
	*to++ = (char)(marks[more] | code >> 6 * more);
	while (more-- > 0)
		*to++ = (char)(0x80 | (code >> 6 * more & 0x3f));
	return to;
}

/* `to` is NULL, or has as much room as the string with its quotes. */
static const char *read_string(const char *at, char *to)
{
	if (*at++ != '"')
		return NULL;
	for (unsigned long code = 0; *at != '"';) {
		if ((at = read_character(at, &code)) == NULL)
			return NULL;
		to = to != NULL ? put_utf8(to, code) : NULL;
	}
	if (to != NULL)
		*to = '\0';
	return at + 1;
}

static const char *read_digits(const char *at)
{
	size_t count = strspn(at, DIGITS);
	return count > 0 ? at + count : NULL;
}

static const char *read_scalar(const char *at)
{
	static const char *const words[] = { "true", "false", "null" };
	if (*at == '"')
		return read_string(at, NULL);
	for (size_t i = 0; i < countof(words); i++)
		if (strncmp(at, words[i], strlen(words[i])) == 0)
			return at + strlen(words[i]);
	at += *at == '-';
	at = *at == '0' ? at + 1 : read_digits(at);
	if (at != NULL && *at == '.')
		at = read_digits(at + 1);
	if (at != NULL && (*at == 'e' || *at == 'E'))
		at = read_digits(at + 1 + (at[1] == '+' || at[1] == '-'));
	return at;
}

/* A valid value as text, for free: a string without its quotes, anything else as it stands, null as NULL. */
static char *value_text(const char *from, const char *end)
{
	char *text = *from == 'n' ? NULL : strndup(from, (size_t)(end - from));
	if (text != NULL && *from == '"')
		read_string(from, text);
	return text;
}

/* Takes over the value. */
typedef void member_fn(void *arg, const char *name, char *value);

/* `fn` may be NULL. It gets the members if the value is an object. */
/* NOLINTNEXTLINE(misc-no-recursion): DEPTH_MAX bounds it */
static const char *read_value(const char *at, unsigned depth, member_fn *fn, void *arg)
{
	if (*at != '{' && *at != '[')
		return read_scalar(at);
	const char close = *at == '{' ? '}' : ']';
	if (*skip_space(at + 1) == close)
		return skip_space(at + 1) + 1;
	do {
		const char *name = skip_space(at + 1), *name_end = NULL, *value = name;
		if (close == '}') {
			if ((name_end = read_string(name, NULL)) == NULL ||
				*skip_space(name_end) != ':')
				return NULL;
			value = skip_space(skip_space(name_end) + 1);
		}
		if (depth == DEPTH_MAX || (at = read_value(value, depth + 1, NULL, NULL)) == NULL)
			return NULL;
		char *text = fn != NULL && name_end != NULL ? value_text(name, name_end) : NULL;
		if (text != NULL)
			fn(arg, text, value_text(value, at));
		free(text);
		at = skip_space(at);
	} while (*at == ',');
	return *at == close ? at + 1 : NULL;
}

static bool read_object(const char *text, member_fn *fn, void *arg)
{
	const char *at = text != NULL ? skip_space(text) : "";
	return *at == '{' && (at = read_value(at, 0, fn, arg)) != NULL && *skip_space(at) == '\0';
}

static void take_field(void *record, const char *name, char *value)
{
	static const char *const texts[] = { "name", "id", "address", "payload" };
	struct service_record *s = record;
	char **fields[] = { &s->name, &s->id, &s->address, &s->payload };
	for (size_t i = 0; i < countof(texts); i++)
		if (strcmp(name, texts[i]) == 0) {
			free(*fields[i]);
			*fields[i] = value;
			return;
		}
	long long number = value != NULL ? strtoll(value, NULL, 10) : 0;
	int port = number > 0 && number <= UINT16_MAX ? (int)number : 0;
	if (strcmp(name, "port") == 0)
		s->port = port;
	else if (strcmp(name, "sslPort") == 0)
		s->tls_port = port;
	else if (strcmp(name, "registrationTimeUTC") == 0)
		s->since = number;
	else if (strcmp(name, "enabled") == 0)
		s->disabled = value != NULL && strcmp(value, "false") == 0;
	free(value);
}

struct wanted {
	const char *name;
	char *value;
};

static void take_wanted(void *wanted, const char *name, char *value)
{
	struct wanted *w = wanted;
	if (strcmp(name, w->name) != 0) {
		free(value);
		return;
	}
	free(w->value);
	w->value = value;
}

/* A member of the object, which may be NULL, as value_text gives it. */
static char *member_of(const char *object, const char *name)
{
	struct wanted w = { name, NULL };
	if (read_object(object, take_wanted, &w))
		return w.value;
	free(w.value);
	return NULL;
}

/* Spring's load balancer passes over an instance that has any status but UP. */
static bool is_out_of_service(const char *payload)
{
	char *metadata = service_payload_is_springs(payload) ? member_of(payload, "metadata")
							     : NULL;
	char *status = member_of(metadata, "instance_status");
	bool is_out = status != NULL && *skip_space(status) != '\0' &&
		      strcasecmp(status, "UP") != 0;
	free(status);
	free(metadata);
	return is_out;
}

bool service_record_read(const char *text, struct service_record *ret)
{
	*ret = (struct service_record){ 0 };
	text = text != NULL ? text + utf8_bom_len(text, strlen(text)) : NULL;
	bool good = read_object(text, take_field, ret) && ret->name != NULL && ret->id != NULL;
	ret->disabled = ret->disabled || is_out_of_service(ret->payload);
	return good;
}

void service_record_done(struct service_record *s)
{
	free(s->name);
	free(s->id);
	free(s->address);
	free(s->payload);
}

bool service_needs_brackets(const char *address)
{
	return address[0] != '[' && strchr(address, ':') != strrchr(address, ':');
}

static void note_class(void *has_class, const char *name, char *value)
{
	*(bool *)has_class |= strcmp(name, "@class") == 0;
	free(value);
}

bool service_payload_is_typed(const char *payload)
{
	bool has_class = false;
	return read_object(payload, note_class, &has_class) && has_class;
}

bool service_payload_is_springs(const char *payload)
{
	char *class = member_of(payload, "@class");
	bool is_springs = class != NULL && strcmp(class, SERVICE_SPRING_CLASS) == 0;
	free(class);
	return is_springs;
}
