/* HTTP/1 requests, and the text in them: targets, Authorization, Host and Origin. */
#include "tests/fuzz/fuzz.h"

#include <jansson.h>

#include "daemon/base/minmax.h"
#include "daemon/net/http/http_message.h"
#include "daemon/net/http/http_parse.h"
#include "schema/runtime/rt_assert.h"
#include "schema/runtime/rt_mem.h"

#define HEAD_BYTES 512u
#define BODY_BYTES 256u

static void check_utf8(const char *text)
{
	json_t *string = json_string(text);
	ASSERT(string != NULL);
	json_decref(string);
}

/* Parses input that arrives `step` bytes at a time, and returns how much was taken. */
static size_t parse(struct rt_slice input, size_t step, struct http_message *ret)
{
	size_t at = 0;
	http_message_init(ret, HEAD_BYTES, BODY_BYTES);
	while (at < input.len && ret->phase < HTTP_PHASE_COMPLETE) {
		size_t len = min_u64(step, input.len - at);
		size_t taken = http_message_parse(ret, rt_slice_of(input.p + at, len));
		ASSERT(taken > 0 && taken <= len);
		at += taken;
	}
	ASSERT(ret->head.len <= HEAD_BYTES + ret->lines && ret->body.len <= BODY_BYTES);
	return at;
}

static bool is_same(const struct rt_buf *a, const struct rt_buf *b)
{
	return rt_slice_eq(rt_slice_of(a->p, a->len), rt_slice_of(b->p, b->len));
}

static void check_framing(struct rt_slice input)
{
	struct http_message whole, dripped;
	size_t end = parse(input, input.len, &whole), dripped_end = parse(input, 1, &dripped);
	ASSERT(whole.phase == dripped.phase && whole.error == dripped.error);
	ASSERT(is_same(&whole.head, &dripped.head) && is_same(&whole.body, &dripped.body));
	const char *length = http_message_header(&whole, "content-length");
	const char *coding = http_message_header(&whole, "transfer-encoding");
	if (whole.phase == HTTP_PHASE_COMPLETE) {
		ASSERT(end == dripped_end && *whole.method != '\0' && *whole.target != '\0');
		ASSERT(coding != NULL ? length == NULL
				      : whole.body.len ==
						(length != NULL ? strtoull(length, NULL, 10) : 0));
	}
	http_message_done(&whole);
	http_message_done(&dripped);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	check_framing(rt_slice_of(data, size));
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
	ASSERT(!http_is_listed(text, "https://a.test") || strcasecmp(text, "https://a.test") == 0);
	rt_free(text);
	return 0;
}
