#include "daemon/net/http/http_parse.h"

#include <arpa/inet.h>
#include <strings.h>

#include "common/text/base64.h"
#include "common/text/host_port.h"
#include "common/text/utf8.h"
#include "schema/runtime/rt_hex.h"
#include "schema/runtime/rt_mem.h"

#define SEPARATORS ", \t"

/* Decodes percent escapes in place. */
static const char *decode(char *text, bool plus_is_blank)
{
	char *to = text;
	bool ascii = true;
	for (const char *from = text; *from != '\0'; from++) {
		char c = *from == '+' && plus_is_blank ? ' ' : *from;
		if (c == '%') {
			int high = rt_hex_value(from[1]),
			    low = high < 0 ? -1 : rt_hex_value(from[2]);
			if (low < 0)
				return "a % in the URL is not followed by two hexadecimal digits";
			c = (char)(high << 4 | low);
			from += 2;
		}
		if (c == '\0')
			return "the URL contains %00";
		ascii = ascii && (uint8_t)c < 0x80;
		*to++ = c;
	}
	*to = '\0';
	return ascii || utf8_valid(text, strlen(text)) ? NULL : "the decoded URL is not UTF-8";
}

static const char *parse_parameter(char *text, struct http_target *target)
{
	if (target->query_count == HTTP_QUERY_MAX)
		return "the URL has more than 32 query parameters";
	char *value = text + strcspn(text, "=");
	if (*value == '=')
		*value++ = '\0';
	const char *wrong = decode(value, true);
	if (wrong == NULL)
		wrong = decode(text, true);
	for (size_t i = 0; wrong == NULL && i < target->query_count; i++)
		target->repeats |= strcmp(target->query[i].name, text) == 0;
	target->query[target->query_count].name = text;
	target->query[target->query_count++].value = value;
	return wrong;
}

static const char *parse_target(struct http_target *target)
{
	if (target->path[0] != '/')
		return "the request target is neither a path nor a URL without a user";
	if (strchr(target->path, '#') != NULL)
		return "the URL contains a #";
	char *rest = target->path;
	const char *wrong = decode(strsep(&rest, "?"), false);
	while (wrong == NULL && rest != NULL) {
		char *parameter = strsep(&rest, "&");
		if (*parameter != '\0')
			wrong = parse_parameter(parameter, target);
	}
	return wrong;
}

/* Copies the path and query to target->path, and the host of an absolute target after them. */
static void split_target(const char *text, struct http_target *target)
{
	size_t scheme = strncasecmp(text, "http://", 7) == 0    ? 7
			: strncasecmp(text, "https://", 8) == 0 ? 8
								: 0;
	size_t host_len = scheme > 0 ? strcspn(text + scheme, "/?#@\r") : 0;
	const char *rest = host_len > 0 ? text + scheme + host_len : text;
	char *to = target->path = rt_calloc(strlen(text) + 1, 1); /* the scheme makes space */
	target->host = NULL;
	if (host_len > 0 && (*rest == '\0' || *rest == '?'))
		*to++ = '/';
	to = mempcpy(to, rest, strlen(rest) + 1);
	if (host_len > 0)
		target->host = memcpy(to, text + scheme, host_len);
}

const char *http_target_parse(const char *text, struct http_target *ret)
{
	split_target(text, ret);
	ret->query_count = 0;
	ret->repeats = false;
	const char *wrong = parse_target(ret);
	if (wrong != NULL) {
		ret->path[0] = '\0';
		ret->query_count = 0;
	}
	return wrong;
}

void http_target_done(struct http_target *target) { rt_free(target->path); }

bool http_basic_parse(const char *header, struct rt_buf *out)
{
	if (strncasecmp(header, "Basic ", 6) != 0)
		return false;
	const char *text = header + 6 + strspn(header + 6, " ");
	size_t start = out->len;
	return *text != '\0' && base64_decode(out, rt_slice_str(text)) &&
	       memchr(out->p + start, ':', out->len - start) != NULL;
}

/* Takes the next item off a list; false at its end. */
static bool next_item(const char **list, struct rt_slice *ret)
{
	const char *item = *list + strspn(*list, SEPARATORS);
	size_t len = strcspn(item, SEPARATORS);
	*list = item + len;
	*ret = rt_slice_of(item, len);
	return len > 0;
}

static bool equals(const char *text, size_t len, struct rt_slice item)
{
	return len == item.len && strncasecmp(text, (const char *)item.p, len) == 0;
}

static bool name_listed(const char *name, size_t len, const char *list)
{
	for (struct rt_slice item; next_item(&list, &item);) {
		size_t suffix = item.len - 1;
		if (item.p[0] != '*') {
			if (equals(name, len, item))
				return true;
		} else if (suffix == 0 || (item.p[1] == '.' && len > suffix &&
						  equals(name + len - suffix, suffix,
							  rt_slice_of(item.p + 1, suffix)))) {
			return true;
		}
	}
	return false;
}

static bool is_address(int family, const char *text, size_t len)
{
	char copy[INET6_ADDRSTRLEN] = "";
	struct in6_addr address;
	if (len >= sizeof copy)
		return false;
	memcpy(copy, text, len);
	return inet_pton(family, copy, &address) == 1;
}

bool http_host_allowed(const char *host, const char *list)
{
	struct host_port given;
	if (!host_port_split(rt_slice_str(host), &given) ||
		(given.port.p != NULL &&
			strspn((const char *)given.port.p, "0123456789") != given.port.len))
		return false;
	size_t len = given.host.len;
	if (given.has_brackets)
		return is_address(AF_INET6, host + 1, len);
	if (len > 1 && host[len - 1] == '.')
		len--;
	return is_address(AF_INET, host, len) || name_listed(host, len, "localhost") ||
	       name_listed(host, len, list);
}

bool http_origin_is_own(const char *origin, const char *host, bool secure)
{
	if (strncasecmp(origin, "https://", 8) == 0)
		return strcasecmp(origin + 8, host) == 0;
	return !secure && strncasecmp(origin, "http://", 7) == 0 &&
	       strcasecmp(origin + 7, host) == 0;
}

bool http_is_listed(const char *word, const char *list)
{
	for (struct rt_slice item; next_item(&list, &item);)
		if (equals(word, strlen(word), item))
			return true;
	return false;
}
