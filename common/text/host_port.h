/* HOST:PORT, with an IPv6 address in brackets. Callers judge the host and the port, and choose defaults. */
#ifndef PANDO_HOST_PORT_H
#define PANDO_HOST_PORT_H

#include <string.h>

#include "schema/runtime/rt_buf.h"

/* The slices point into the text that was split. */
struct host_port {
	struct rt_slice host; /* without brackets */
	struct rt_slice port; /* p is NULL if no colon follows the host */
	bool has_brackets;
};

/* For a host that more than a port may follow, as in a server line: `port` is all after the host's colon, and an IPv6
 * address needs brackets. False if brackets are not closed, or followed by something other than a colon; the whole
 * text is then the host. */
static inline bool host_port_split_first(struct rt_slice text, struct host_port *ret)
{
	*ret = (struct host_port){ .host = text };
	if (text.len == 0)
		return true;
	const uint8_t *end = text.p + text.len, *colon = memchr(text.p, ':', text.len);
	if (text.p[0] == '[') {
		const uint8_t *bracket = memchr(text.p, ']', text.len);
		if (bracket == NULL || (bracket + 1 < end && bracket[1] != ':'))
			return false;
		ret->host = rt_slice_of(text.p + 1, (size_t)(bracket - text.p - 1));
		ret->has_brackets = true;
		colon = bracket + 1 < end ? bracket + 1 : NULL;
	} else if (colon != NULL) {
		ret->host = rt_slice_of(text.p, (size_t)(colon - text.p));
	}
	if (colon != NULL)
		ret->port = rt_slice_of(colon + 1, (size_t)(end - colon - 1));
	return true;
}

/* The same, but empty brackets are wrong too, and a text with several colons and no brackets is an IPv6 address
 * without a port. */
static inline bool host_port_split(struct rt_slice text, struct host_port *ret)
{
	bool is_valid = host_port_split_first(text, ret) &&
			(!ret->has_brackets || ret->host.len > 0);
	bool is_ipv6 = !ret->has_brackets && ret->port.len > 0 &&
		       memchr(ret->port.p, ':', ret->port.len) != NULL;
	if (!is_valid || is_ipv6)
		*ret = (struct host_port){ .host = text };
	return is_valid;
}

/* Appends a host as it stands before a port. */
static inline void host_put(struct rt_buf *out, struct rt_slice host)
{
	bool is_ipv6 = host.len > 0 && memchr(host.p, ':', host.len) != NULL;
	rt_buf_fmt(out, is_ipv6 ? "[%.*s]" : "%.*s", (int)host.len, (const char *)host.p);
}

/* Appends the text that host_port_split would split into these. */
static inline void host_port_put(struct rt_buf *out, struct rt_slice host, uint32_t port)
{
	host_put(out, host);
	rt_buf_fmt(out, ":%u", port);
}

/* The same as a string in `size` bytes, cut off if it is longer. */
static inline void host_port_print(char *ret, size_t size, struct rt_slice host, uint32_t port)
{
	struct rt_buf text;
	rt_buf_init(&text, SIZE_MAX);
	host_port_put(&text, host, port);
	size_t len = text.len < size ? text.len : size - 1;
	memcpy(ret, text.p, len);
	ret[len] = '\0';
	rt_buf_done(&text);
}

#endif
