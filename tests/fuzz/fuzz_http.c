/* The text of HTTP requests that evhttp hands on: targets, Authorization, Host and Origin. */
#include "tests/fuzz/fuzz.h"

#include <jansson.h>

#include "daemon/http/http_parse.h"
#include "schema/runtime/rt_assert.h"
#include "schema/runtime/rt_mem.h"

static void check_utf8(const char *text)
{
	json_t *string = json_string(text);
	ASSERT(string != NULL);
	json_decref(string);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char *text = rt_calloc(size + 1, 1);
	if (size > 0)
		memcpy(text, data, size);

	struct http_target target;
	ASSERT((http_target_parse(text, &target) == NULL) == (target.path[0] == '/'));
	check_utf8(target.path);
	for (size_t i = 0; i < target.query_count; i++) {
		check_utf8(target.query[i].name);
		check_utf8(target.query[i].value);
	}
	http_target_done(&target);

	struct rt_buf credential;
	rt_buf_init(&credential, size);
	if (http_basic_parse(text, &credential))
		ASSERT(memchr(credential.p, ':', credential.len) != NULL);
	rt_buf_done(&credential);

	/* Without a list, the only name is localhost. */
	if (http_host_allowed(text, ""))
		ASSERT(strncasecmp(text, "localhost", 9) == 0 ||
			strspn(text, "0123456789abcdefABCDEF.:[]") == strlen(text));
	(void)http_host_allowed("a.example.org:80", text);
	ASSERT(!http_origin_is_own(text, "a.test", true) ||
		strcasecmp(text, "https://a.test") == 0);
	ASSERT(!http_origin_listed(text, "https://a.test") ||
		strcasecmp(text, "https://a.test") == 0);
	rt_free(text);
	return 0;
}
