/* The framing of HTTP requests, and the text that evhttp hands on: targets, Authorization, Host and Origin. */
#include "tests/fuzz/fuzz.h"

#include <jansson.h>

#include "daemon/net/http/http_frame.h"
#include "daemon/net/http/http_parse.h"
#include "schema/runtime/rt_assert.h"
#include "schema/runtime/rt_mem.h"

static void check_utf8(const char *text)
{
	json_t *string = json_string(text);
	ASSERT(string != NULL);
	json_decref(string);
}

/* Appends what evhttp gets if the input arrives `step` bytes at a time. False if it is refused. */
static bool frame(struct rt_slice input, size_t step, struct rt_buf *out)
{
	struct http_framer framer = { .max_line_bytes = input.len };
	size_t at = 0, arrived = 0;
	while (at < input.len) {
		struct http_piece piece =
			http_frame(&framer, rt_slice_of(input.p + at, arrived - at));
		if (piece.error != NULL)
			return false;
		ASSERT(piece.consumed <= arrived - at && piece.bytes.len <= piece.consumed + 1);
		rt_buf_slice(out, piece.bytes);
		at += piece.consumed;
		if (piece.consumed == 0 && arrived == input.len)
			break;
		if (piece.consumed == 0)
			arrived = input.len - arrived > step ? arrived + step : input.len;
	}
	return true;
}

static void check_framing(struct rt_slice input)
{
	struct rt_buf whole, dripped;
	rt_buf_init(&whole, SIZE_MAX);
	rt_buf_init(&dripped, SIZE_MAX);
	bool accepted = frame(input, input.len, &whole);
	ASSERT(frame(input, 1, &dripped) == accepted);
	ASSERT(!accepted ||
		rt_slice_eq(rt_slice_of(whole.p, whole.len), rt_slice_of(dripped.p, dripped.len)));
	rt_buf_done(&whole);
	rt_buf_done(&dripped);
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
	ASSERT(!http_origin_listed(text, "https://a.test") ||
		strcasecmp(text, "https://a.test") == 0);
	rt_free(text);
	return 0;
}
