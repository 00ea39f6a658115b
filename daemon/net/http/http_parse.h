/* Strict decoding of request targets and credentials, and the rules
 * on Host and Origin. Only text goes in and out. */
#ifndef PANDO_HTTP_PARSE_H
#define PANDO_HTTP_PARSE_H

#include "schema/runtime/rt_buf.h"

#define HTTP_QUERY_MAX 32u

struct http_target {
	char *path;       /* owns the text of the host and the parameters too */
	const char *host; /* of an absolute target, with its port; else NULL */
	struct {
		const char *name, *value;
	} query[HTTP_QUERY_MAX];
	size_t query_count;
	bool repeats; /* some parameter occurs more than once */
};

/* Decodes "/path?query", or the same after "http://host". Returns NULL, or what is wrong with it
 * (static). Either way *ret has a path, "" after an error, and needs http_target_done. */
const char *http_target_parse(const char *text, struct http_target *ret);
void http_target_done(struct http_target *target);

/* Appends the "user:password" of an Authorization header; false unless it is well-formed Basic. */
bool http_basic_parse(const char *header, struct rt_buf *out);

/* Whether a Host header is safe from DNS rebinding: an address in digits, localhost, or a name in
 * the list. That is separated by commas or blanks, and may contain *.DOMAIN and *. Ports are
 * ignored. */
bool http_host_allowed(const char *host, const char *list);

/* Whether an Origin header names the server at that Host. Without TLS an https origin counts too,
 * since a proxy may have ended the TLS. */
bool http_origin_is_own(const char *origin, const char *host, bool secure);

/* Whether the word, in any case, is in a list that is separated by commas or blanks. */
bool http_is_listed(const char *word, const char *list);

#endif
