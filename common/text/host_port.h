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

/* A text with several colons and no brackets is an IPv6 address without a port. False if brackets are empty, not
 * closed, or followed by something other than a port; the whole text is then the host. */
static inline bool host_port_split(struct rt_slice text, struct host_port *ret)
{
	*ret = (struct host_port){ .host = text };
	if (text.len == 0)
		return true;
	const uint8_t *end = text.p + text.len, *colon = memchr(text.p, ':', text.len);
	if (text.p[0] == '[') {
		const uint8_t *bracket = memchr(text.p, ']', text.len);
		if (bracket == NULL || bracket == text.p + 1 ||
			(bracket + 1 < end && bracket[1] != ':'))
			return false;
		ret->host = rt_slice_of(text.p + 1, (size_t)(bracket - text.p - 1));
		ret->has_brackets = true;
		colon = bracket + 1 < end ? bracket + 1 : NULL;
	} else if (colon != NULL && memchr(colon + 1, ':', (size_t)(end - colon - 1)) == NULL) {
		ret->host = rt_slice_of(text.p, (size_t)(colon - text.p));
	} else {
		colon = NULL;
	}
	if (colon != NULL)
		ret->port = rt_slice_of(colon + 1, (size_t)(end - colon - 1));
	return true;
}

/* Appends the text that host_port_split would split into these. */
static inline void host_port_put(struct rt_buf *out, struct rt_slice host, uint32_t port)
{
	bool is_ipv6 = host.len > 0 && memchr(host.p, ':', host.len) != NULL;
	rt_buf_fmt(
		out, is_ipv6 ? "[%.*s]:%u" : "%.*s:%u", (int)host.len, (const char *)host.p, port);
}

#endif
